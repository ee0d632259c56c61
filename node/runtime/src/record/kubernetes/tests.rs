//! Tests the replies that a real API server does not give on demand. `tests/processes/tests/two_machines` uses a real one.

use std::path::Path;

use axum::Router;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Redirect};
use axum::routing::get;
use baton_transport::cluster::issuing::{Validity, make_authority};
use tokio::net::TcpListener;

use super::api::{MAX_REPLY_BYTES, interpret};
use super::*;

const PATH: &str = "/apis/coordination.k8s.io/v1/namespaces/ns/leases/l";
const EMPTY: &str = r#"{"kind":"Lease","metadata":{"uid":"u","resourceVersion":"7"}}"#;
const UNAUTHORIZED: &str = r#"{"kind":"Status","status":"Failure","reason":"Unauthorized","code":401}"#;

/// Serves `routes`, and returns a client with a service account in `directory`.
async fn client_of(routes: Router, directory: &Path) -> Lease {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let server = format!("http://{}", listener.local_addr().unwrap()).parse().unwrap();
    tokio::spawn(axum::serve(listener, routes).into_future());
    std::fs::write(directory.join("ca.crt"), make_authority(Validity::days(0, 1)).unwrap().cert).unwrap();
    std::fs::write(directory.join("token"), "old").unwrap();
    let name = LeaseName { namespace: "ns".to_owned(), name: "l".to_owned() };
    Lease::new(name, Source::ServiceAccount { directory: directory.to_owned(), server })
}

/// Reads until the outcome is not a timeout, which a busy machine can cause.
async fn read(lease: &Lease) -> Result<Option<Stored>, VoteStoreError> {
    for _ in 0..60 {
        match lease.read().await {
            Err(VoteStoreError::Unavailable(_)) => {}
            outcome => return outcome,
        }
    }
    lease.read().await
}

#[tokio::test]
async fn a_rotated_token_is_used_without_a_failed_call() {
    let reply = |headers: HeaderMap| async move {
        let is_new = headers["authorization"] == "Bearer new";
        if is_new { EMPTY.into_response() } else { (StatusCode::UNAUTHORIZED, UNAUTHORIZED).into_response() }
    };
    let directory = tempfile::tempdir().unwrap();
    let lease = client_of(Router::new().route(PATH, get(reply)), directory.path()).await;
    assert!(matches!(read(&lease).await, Err(VoteStoreError::Denied(_))));
    std::fs::write(directory.path().join("token"), "new\n").unwrap();
    let stored = Stored { value: String::new(), version: "7".to_owned(), uid: "u".to_owned() };
    assert_eq!(read(&lease).await, Ok(Some(stored)));
}

#[tokio::test]
async fn redirects_and_endless_replies_are_refused() {
    let redirect = Router::new().route(PATH, get(Redirect::temporary("/other"))).route("/other", get(EMPTY));
    let long = Router::new().route(PATH, get(EMPTY.to_owned() + &" ".repeat(MAX_REPLY_BYTES)));
    for routes in [redirect, long] {
        let directory = tempfile::tempdir().unwrap();
        let outcome = read(&client_of(routes, directory.path()).await).await;
        assert!(matches!(outcome, Err(VoteStoreError::Invalid(_))), "{outcome:?}");
    }
}

#[test]
fn only_the_api_server_can_report_a_missing_lease() {
    let status = br#"{"kind":"Status","details":{"kind":"leases"}}"#;
    assert_eq!(interpret(StatusCode::NOT_FOUND, status), Ok(None));
    assert_eq!(interpret(StatusCode::CONFLICT, status), Err(VoteStoreError::Conflict));
    for code in [StatusCode::NOT_FOUND, StatusCode::CONFLICT] {
        assert!(matches!(interpret(code, b"<html>"), Err(VoteStoreError::Invalid(_))));
    }
    for code in [StatusCode::TOO_MANY_REQUESTS, StatusCode::GATEWAY_TIMEOUT] {
        assert!(matches!(interpret(code, status), Err(VoteStoreError::Unavailable(_))));
    }
}

#[test]
fn a_reply_without_version_or_uid_is_not_a_lease() {
    for text in [
        "null",
        r#"{"kind":"Lease","metadata":{"uid":"u","resourceVersion":""}}"#,
        r#"{"kind":"Lease","metadata":{"resourceVersion":"7"}}"#,
        r#"{"kind":"Lease","metadata":{"uid":"u","resourceVersion":"7","annotations":[]}}"#,
    ] {
        assert!(Object::parse(serde_json::from_str(text).unwrap()).is_err(), "{text}");
    }
}
