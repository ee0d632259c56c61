#![allow(clippy::disallowed_methods, reason = "Vault runs in real time")]

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::time::Duration;

use baton_transport::cluster::issuing::{Validity, make_authority, make_client, make_node};
use serde_json::json;
use signer_fixtures::{Vault as Server, write_secret};

use super::*;
use crate::{Vault, open, public_key};

fn named(key: &str) -> Vault {
    Vault { mount: "transit".into(), key: key.into(), ..Vault::default() }
}

fn at(server: &Server, key: &str) -> Vault {
    Vault { address: Some(server.address()), token_file: Some(server.token_file()), ..named(key) }
}

fn settings(vault: Vault) -> Settings {
    with_one_retry(Provider::Vault(vault))
}

#[test]
fn vault_signs_with_the_known_version_of_a_suitable_key() {
    isolated(|| {
        let Some(server) = Server::start() else { return skip("vault") };
        let version = |key_version| settings(Vault { key_version, ..at(&server, "k") });
        let first = server.create_key("k");
        let key = open(&version(None), first).unwrap();
        assert_signs(&key);
        key.try_sign(&vec![1; key.max_message_bytes().unwrap()]).unwrap();

        // Version 10 precedes version 9 in the order of JSON keys.
        let later: Vec<_> = (2..=10).map(|_| server.rotate("k")).collect();
        assert_signs(&key);
        assert_signs(&open(&version(None), first).unwrap());
        assert_eq!(public_key(&version(None)), Ok(later[8]));
        assert_eq!(public_key(&version(Some(1))), Ok(first));
        assert_fails(public_key(&version(Some(11))), Error::Refused, "no version 11");
        assert_fails(
            open(&version(Some(2)), first).unwrap().try_sign(b"m"),
            Error::Refused,
            "this node expects",
        );
        assert_fails(
            open(&version(None), [7; 32]).unwrap().try_sign(b"m"),
            Error::Refused,
            "no available version",
        );
        server.write("transit/keys/k/config", &json!({ "min_encryption_version": 2 }));
        assert_fails(key.try_sign(b"m"), Error::Refused, "min_encryption_version");

        server.write("transit/keys/aes", &json!({}));
        server.write("transit/keys/child", &json!({ "type": "ed25519", "derived": true }));
        for (name, cause) in [("aes", "aes256-gcm96"), ("child", "derived=false"), ("none", "does not exist")]
        {
            assert_fails(public_key(&settings(at(&server, name))), Error::Refused, cause);
        }
    });
}

#[test]
fn vault_may_be_down_sealed_or_throttled() {
    isolated(|| {
        let Some(mut server) = Server::start() else { return skip("vault") };
        let public = server.create_key("k");
        let untrusted = Vault { address: Some(server.tls_address()), ..at(&server, "k") };
        assert_fails(public_key(&settings(untrusted.clone())), Error::Unavailable, "UnknownIssuer");
        let tls = settings(Vault { ca_file: Some(server.ca_file()), ..untrusted });
        let early = open(&tls, public).unwrap();
        assert_signs(&early);

        server.kill();
        let late = open(&tls, public).unwrap();
        assert_fails(late.try_sign(b"m"), Error::Unavailable, "cannot reach");
        server.restart();
        assert_signs(&early);
        assert_signs(&late);

        server.write("sys/seal", &json!({}));
        assert_fails(early.try_sign(b"m"), Error::Unavailable, "Vault is sealed");
        server.unseal();
        assert_signs(&early);

        server
            .write("sys/quotas/rate-limit/low", &json!({ "path": "transit/", "rate": 1, "interval": "1h" }));
        assert_fails(early.try_sign(b"m").and_then(|_| early.try_sign(b"m")), Error::Throttled, "quota");
    });
}

#[test]
fn vault_tokens_are_read_again_and_renewed() {
    isolated(|| {
        let Some(server) = Server::start() else { return skip("vault") };
        std::fs::remove_file(server.token_file()).unwrap();
        let key = open(&settings(at(&server, "k")), server.create_key("k")).unwrap();
        assert_fails(key.try_sign(b"m"), Error::Settings, "`token_file`");
        write_secret(&server.token_file(), "hvs.expired");
        let text = assert_fails(key.try_sign(b"m"), Error::Refused, "`read` on transit/keys/k");
        assert!(!text.contains("hvs.expired"));

        let token = server.create_token("6s");
        write_secret(&server.token_file(), &format!("\u{feff}{token}\r\n"));
        assert_signs(&key);
        // Without renewals, the token expires and the lookup fails.
        let mut renewals = BTreeSet::new();
        while renewals.len() < 2 {
            let found = server.write("auth/token/lookup", &json!({ "token": token }));
            renewals.extend(found["data"]["last_renewal_time"].as_u64());
            std::thread::sleep(Duration::from_millis(200));
        }

        set_env([("VAULT_ADDR", server.address().as_str()), ("VAULT_TOKEN", &token)]);
        assert_eq!(public_key(&settings(named("k"))), Ok(key.public()));
    });
}

#[test]
fn vault_gets_the_current_client_certificate() {
    isolated(|| {
        let Some(mut server) = Server::start() else { return skip("vault") };
        let public = server.create_key("k");
        assert_fails(
            public_key(&settings(Vault { token_file: None, ..at(&server, "k") })),
            Error::Refused,
            "VAULT_TOKEN",
        );
        let validity = Validity::days(jiff::Timestamp::now().as_second().unsigned_abs(), 1);
        let ca = make_authority(validity).unwrap();
        let tls = settings(Vault {
            address: Some(server.tls_address()),
            ca_file: Some(server.ca_file()),
            ..at(&server, "k")
        });
        server.require_clients_of(&ca.cert, &ca.cert, &ca.key);
        assert_fails(public_key(&tls), Error::Unavailable, "basicConstraints=CA:FALSE");

        let own = make_node(&ca, "vault", &["127.0.0.1".into()], validity).unwrap();
        server.require_clients_of(&ca.cert, &own.cert, &own.key);
        assert!(public_key(&tls).is_err());
        let [cert, private] = ["client.pem", "client.key"].map(|name| server.ca_file().with_file_name(name));
        set_env([
            ("VAULT_CLIENT_CERT", cert.to_str().unwrap()),
            ("VAULT_CLIENT_KEY", private.to_str().unwrap()),
        ]);
        let issue = |validity| {
            let client = make_client(&ca, "n1", validity).unwrap();
            write_secret(&cert, &client.cert);
            write_secret(&private, &client.key);
        };
        issue(Validity { from: 1, to: 2 });
        let key = open(&tls, public).unwrap();
        assert!(key.try_sign(b"m").is_err());
        issue(validity);
        assert_signs(&key);

        assert!(key.confirmed_at().is_some());
        server.write("sys/seal", &json!({}));
        assert!(key.try_sign(b"m").is_err() && key.confirmed_at().is_none());
    });
}

#[test]
fn a_standby_is_retried_and_its_redirect_is_not_followed() {
    isolated(|| {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = Some(format!("http://{}/", listener.local_addr().unwrap()));
        let standby = std::thread::spawn(move || {
            [(); 2].map(|()| {
                let (mut stream, _) = listener.accept().unwrap();
                let lines = BufReader::new(&stream).lines().map(Result::unwrap);
                let head: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
                stream
                    .write_all(b"HTTP/1.1 307 Moved\r\nlocation: /active\r\nconnection: close\r\n\r\n")
                    .unwrap();
                head.join("\n")
            })
        });
        set_env([("VAULT_TOKEN", "t")]);
        let vault = Vault {
            address,
            namespace: Some("team/a".into()),
            mount: "/chain/transit/".into(),
            ..named("k")
        };
        assert_fails(public_key(&settings(vault)), Error::Unavailable, "standby");
        let [first, second] = standby.join().unwrap();
        assert!(
            first.contains("x-vault-namespace: team/a") && !first.contains("connection: close"),
            "{first}"
        );
        assert!(
            second.starts_with("GET /v1/chain/transit/keys/k ") && second.contains("connection: close"),
            "{second}"
        );
    });
}

#[test]
fn open_checks_the_settings_and_does_not_connect() {
    isolated(|| {
        // Keys are opened and dropped inside the node's runtime.
        tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
            let listener = TcpListener::bind("127.0.0.1:0").unwrap();
            let host = listener.local_addr().unwrap();
            let valid = || Vault {
                address: Some(format!("http://{host}")),
                token_file: Some("hvs.hunter2".into()),
                ..named("k")
            };
            for (vault, cause) in [
                (Vault { address: None, ..valid() }, "VAULT_ADDR"),
                (Vault { address: Some(host.to_string()), ..valid() }, "`address`"),
                (Vault { address: Some(format!("http://user:hunter2@{host}")), ..valid() }, "`address`"),
                (Vault { address: Some(format!("http://{host}/v1/")), ..valid() }, "without /v1"),
                (Vault { key: "transit/keys/k".into(), ..valid() }, "`key`"),
                (Vault { mount: String::new(), ..valid() }, "`mount`"),
                (
                    Vault { token_file: None, address: Some("https://vault.invalid".into()), ..valid() },
                    "VAULT_TOKEN",
                ),
                (Vault { ca_file: Some("Cargo.toml".into()), ..valid() }, "no PEM certificate"),
            ] {
                assert!(
                    !assert_fails(open(&settings(vault), [0; 32]), Error::Settings, cause)
                        .contains("hunter2")
                );
            }
            let key = open(&settings(valid()), [0; 32]).unwrap();
            assert!(!assert_fails(key.try_sign(b"m"), Error::Settings, "does not exist").contains("hunter2"));
            listener.set_nonblocking(true).unwrap();
            assert!(listener.accept().is_err());
        });
    });
}
