//! Tests the Celestia client's handling of addresses and tokens.

use super::*;
use baton_ports::http::is_local;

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
fn only_local_addresses_bypass_the_proxy() {
    let local = |address: &str| is_local(&Url::parse(address).unwrap());
    assert!(local("http://localhost:1") && local("http://127.0.0.1:1") && local("http://[::1]:1"));
    assert!(!local("http://da.example:1") && !local("http://10.0.0.1:1"));
}
