//! Tests the S3 client against a fake on loopback, which also replaces the metadata service.

use http::{HeaderMap, StatusCode, Uri};

use super::*;
use crate::config::{Env, Flags};

const KEYS: [(&str, &str); 2] = [("archive.access_key_id", "id"), ("archive.secret_access_key", "secret")];
const DENIED: (u16, &str) = (403, "<Error><Code>AccessDenied</Code></Error>");

/// Maps the path and headers of a request to a status and a body.
type Reply = fn(&str, &HeaderMap) -> (u16, &'static str);

async fn fake(given: &[(&'static str, &str)], has_no_role: bool, reply: Reply) -> Arc<dyn Objects> {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let router: axum::Router = axum::Router::new().fallback(
        move |method: axum::http::Method, uri: Uri, headers: HeaderMap| async move {
            let (status, body) = reply(uri.path(), &headers);
            let version =
                if uri.path().ends_with("versioned") || (uri.path().ends_with("r2") && method == "PUT") {
                    "7"
                } else {
                    "null"
                };
            (StatusCode::from_u16(status).unwrap(), [("etag", "1"), ("x-amz-version-id", version)], body)
        },
    );
    tokio::spawn(async move { axum::serve(listener, router).await.unwrap() });
    let mut flags = Flags(given.iter().map(|&(key, value)| (key, value.to_owned())).collect());
    flags.0.insert("archive.endpoint", url.clone());
    let settings = Settings::gather(None, &flags, &Env::default()).unwrap();
    let variables = AmazonS3Builder::new()
        .with_config(Key::MetadataEndpoint, url)
        .with_config(Key::Checksum, "sha256")
        .with_config("aws_server_side_encryption".parse().unwrap(), "AES256")
        .with_token("foreign");
    bucket(&settings, "bucket".to_owned(), &Path::from("chain"), variables, has_no_role).unwrap().0
}

fn has(headers: &HeaderMap, name: &str, part: &str) -> bool {
    headers.get(name).is_some_and(|value| value.to_str().unwrap().contains(part))
}

/// Issues a role, which may write only the object `private`. Anonymous requests may write only the others.
fn role_for_private(path: &str, headers: &HeaderMap) -> (u16, &'static str) {
    const ROLE: &str =
        r#"{"AccessKeyId":"ROLE","SecretAccessKey":"s","Token":"t","Expiration":"2100-01-01T00:00:00Z"}"#;
    match path {
        "/latest/meta-data/iam/security-credentials/name" => (200, ROLE),
        _ if path.starts_with("/latest/") => (200, "name"),
        _ if has(headers, "authorization", "=ROLE/") == path.ends_with("private") => (200, ""),
        _ => DENIED,
    }
}

#[test]
fn an_error_keeps_the_code_of_a_reply_and_not_the_quoted_request() {
    let reply = "403 Forbidden: <?xml?><Error><Code>InvalidToken</Code><Token-0>secret</Token-0></Error>";
    assert_eq!(cause(io::Error::other(reply)).to_string(), "403 Forbidden: InvalidToken");
}

#[tokio::test]
async fn an_upload_has_checksum_encryption_agent_and_cache_rule() {
    let reply: Reply = |path, headers| {
        let is_right = headers.contains_key("x-amz-checksum-sha256")
            && has(headers, "x-amz-server-side-encryption", "AES256")
            && has(headers, "authorization", "=id/")
            && !headers.contains_key("x-amz-security-token")
            && has(headers, "user-agent", "baton/")
            && has(headers, "cache-control", "no-cache") != path.ends_with("/1");
        if is_right { (200, "") } else { DENIED }
    };
    let objects = fake(&KEYS, true, reply).await;
    for name in [HEAD, HEAD_COPY, NEWEST, PROFILE, "blocks/0/1"] {
        objects.put(name, Bytes::from_static(b"content")).await.expect(name);
    }
}

#[tokio::test]
async fn only_a_reader_takes_a_denied_block_for_missing() {
    let reader = fake(&[("node.aggregator", "false")], true, |_, _| DENIED).await;
    assert!(reader.get("blocks/0/1", 1).await.unwrap().is_none());
    assert_eq!(reader.get(HEAD, 1).await.unwrap_err().kind(), io::ErrorKind::PermissionDenied);
    let member = fake(&[("node.aggregator", "true")], true, |_, _| DENIED).await;
    assert!(member.get("blocks/0/1", 1).await.is_err());
}

#[tokio::test]
async fn an_outage_differs_from_a_refusal() {
    let objects = fake(&KEYS, true, |_, _| (503, "")).await;
    assert_eq!(objects.delete(HEAD).await.unwrap_err().kind(), io::ErrorKind::ResourceBusy);
    assert_eq!(cause(io::Error::from(io::ErrorKind::ConnectionRefused)).kind(), io::ErrorKind::ResourceBusy);
}

#[tokio::test]
async fn an_endpoint_gets_the_role_only_if_it_needs_one() {
    for has_no_role in [true, false] {
        let objects = fake(&[], has_no_role, role_for_private).await;
        objects.put("public", Bytes::from_static(b"content")).await.unwrap();
        assert_eq!(objects.put("private", Bytes::from_static(b"content")).await.is_err(), has_no_role);
    }
}

#[tokio::test]
async fn a_cold_object_differs_from_a_refusal() {
    let objects = fake(&KEYS, true, |_, _| (403, "<Error><Code>InvalidObjectState</Code></Error>")).await;
    assert_eq!(
        Archive(objects).get("blocks/0/1", 1).await,
        Err(archive::Error::Cold("blocks/0/1".to_owned()))
    );
}

#[tokio::test]
async fn an_upload_shows_whether_the_bucket_keeps_versions() {
    let objects = fake(&KEYS, true, |_, _| (200, "")).await;
    for (name, keeps_versions) in [("versioned", true), ("suspended", false)] {
        objects.put(name, Bytes::from_static(b"content")).await.unwrap();
        assert_eq!(objects.keeps_versions(), keeps_versions);
    }
    let objects = fake(&KEYS, true, |_, _| (200, "")).await;
    objects.put("r2", Bytes::from_static(b"content")).await.unwrap();
    assert!(!objects.keeps_versions(), "its downloads name no version");
}

#[tokio::test]
async fn only_no_such_key_shows_a_missing_object() {
    let objects = fake(&KEYS, true, |_, _| (404, "<Error><Code>NoSuchKey</Code></Error>")).await;
    assert!(objects.get(HEAD, 1).await.unwrap().is_none());
    objects.delete(HEAD).await.unwrap();
    let objects = fake(&KEYS, true, |_, _| (404, "<Error><Code>NoSuchBucket</Code></Error>")).await;
    assert!(objects.get(HEAD, 1).await.is_err() && objects.delete(HEAD).await.is_err());
}

#[tokio::test]
async fn a_static_page_with_an_etag_is_no_object_or_upload() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let page = || async { ([("etag", "1")], axum::response::Html("<html>Maintenance</html>")) };
    let router: axum::Router = axum::Router::new().fallback(page);
    tokio::spawn(axum::serve(listener, router).into_future());
    let settings =
        Settings::gather(None, &Flags([("archive.endpoint", url)].into()), &Env::default()).unwrap();
    let archive =
        bucket(&settings, "bucket".to_owned(), &Path::from("chain"), AmazonS3Builder::new(), true).unwrap();
    for max_bytes in [1, 99] {
        assert!(matches!(archive.get(HEAD, max_bytes).await, Err(archive::Error::Unavailable { .. })));
    }
    assert!(archive.put(HEAD, Bytes::from_static(b"content")).await.is_err());
}

#[tokio::test]
async fn a_denied_role_gives_way_to_anonymous_requests() {
    let objects = fake(&[], false, role_for_private).await;
    for (name, is_done) in [("private", true), ("public", false), ("public", true)] {
        assert_eq!(objects.put(name, Bytes::from_static(b"content")).await.is_ok(), is_done, "{name}");
    }
}
