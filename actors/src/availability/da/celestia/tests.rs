//! Tests the Celestia client's handling of addresses, tokens and HTTP statuses.

use super::*;

fn client(address: &str) -> Result<Celestia, ConfigError> {
    Celestia::new(Config::at(address))
}

#[test]
fn the_scheme_chooses_between_http_and_web_socket() {
    for (address, http, socket) in [
        ("http://localhost:7980", "http://localhost:7980/", false),
        ("https://da.example/rpc", "https://da.example/rpc", false),
        ("ws://127.0.0.1:26658", "http://127.0.0.1:26658/", true),
        ("wss://da.example", "https://da.example/", true),
    ] {
        let client = client(address).unwrap();
        assert_eq!(client.url.as_str(), http);
        assert_eq!(client.socket.is_some(), socket, "{address}");
    }
}

#[test]
fn an_address_that_cannot_be_used_is_refused_with_advice() {
    for address in ["", "localhost", "localhost:7980", "ftp://localhost", "http://", "http://host:99999"] {
        let error = client(address).unwrap_err().to_string();
        assert!(error.contains(address) && error.contains("http://host:port"), "{error}");
    }
    for address in ["http://user:secret@host", "http://host:99999/secret", "host?token=secret"] {
        let error = client(address).unwrap_err().to_string();
        assert!(!error.contains("secret") && error.contains("host"), "{error}");
    }
}

#[test]
fn the_token_is_trimmed_checked_and_never_shown() {
    let mut config = Config::at("ws://localhost:1");
    config.auth_token = Some(AuthToken::new("s3cret\n"));
    assert!(!format!("{config:?}").contains("s3cret"));
    assert_eq!(bearer(&AuthToken::new("s3cret\n")).unwrap().as_bytes(), b"Bearer s3cret");
    assert!(!format!("{:?}", Celestia::new(config.clone()).unwrap()).contains("s3cret"));
    config.auth_token = Some(AuthToken::new("two\nlines"));
    assert!(matches!(Celestia::new(config), Err(ConfigError::AuthToken)));
}

#[test]
fn http_statuses_map_to_da_errors() {
    let fate = |status: u16, body: &str| {
        let status = StatusCode::from_u16(status).unwrap();
        check_status(status, body.as_bytes(), None).map_err(|error| error.reason())
    };
    assert_eq!(fate(200, ""), Ok(()));
    assert_eq!(fate(400, "{}"), Ok(()));
    assert_eq!(fate(500, " {}"), Ok(()));
    assert_eq!(fate(500, "<html>"), Err("timeout"));
    assert_eq!(fate(503, "{}"), Err("timeout"));
    assert_eq!(fate(429, ""), Err("timeout"));
    assert!(matches!(check_status(StatusCode::TOO_MANY_REQUESTS, b"", None), Err(DaError::NotSent(_))));
    assert_eq!(fate(413, ""), Err("too_big"));
    assert_eq!(fate(401, ""), Err("unauthorized"));
    assert_eq!(fate(403, ""), Err("unauthorized"));
    assert_eq!(fate(307, ""), Err("unknown"));
    assert_eq!(fate(404, ""), Err("unknown"));
}

#[test]
fn only_local_addresses_bypass_the_proxy() {
    let local = |address: &str| is_local(&Url::parse(address).unwrap());
    assert!(local("http://localhost:1") && local("http://127.0.0.1:1") && local("http://[::1]:1"));
    assert!(!local("http://da.example:1") && !local("http://10.0.0.1:1"));
}

#[test]
fn only_the_503_of_celestia_node_has_a_known_outcome() {
    let fate = |body: &str| check_status(StatusCode::SERVICE_UNAVAILABLE, body.as_bytes(), None);
    assert!(matches!(fate("server busy, try again later\n"), Err(DaError::NotSent(_))));
    assert!(matches!(fate("upstream connect error or disconnect"), Err(DaError::Unavailable(_))));
}
