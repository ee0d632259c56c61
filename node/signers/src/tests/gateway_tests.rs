//! Runs every provider through the replies of a gateway. A permanent error would end a node's start for good.

use std::sync::Arc;
use std::time::Duration;

use baton_transport::cluster::issuing::{Pair, Validity, make_authority, make_client, make_node};
use gateway::{Gateway, table};
use signer_fixtures::write_secret;
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};

use super::*;
use crate::external::create_backend;
use crate::{Grpc, Vault};

const VALIDITY: Validity = Validity { from: 1, to: 1 << 33 };

fn run(test: impl Future<Output = ()>) {
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(test);
}

/// Requires a transient error from each call, for every reply to the requests whose path contains `path`.
async fn assert_only_outages(gateway: &Gateway, path: &'static str, provider: Provider) {
    let has_token = matches!(provider, Provider::Vault(_));
    let limits = Limits { timeout: Duration::from_secs(60), max_retries: 0 };
    let backend = create_backend(&Settings { provider, limits }).unwrap();
    let (before, mut believed) = (gateway.injected(), vec![]);
    for reply in table() {
        gateway.inject_with(move |request| request.path.contains(path).then_some(reply));
        let mut all = vec![
            ("public key", backend.public_key().await.map(drop)),
            ("sign", backend.sign(&[0; 32], Bytes::from_static(b"m"), Urgency::Header).await.map(drop)),
        ];
        if has_token {
            all.push(("token", backend.token_deadlines(0).await.map(drop)));
        }
        all.retain(|(_, outcome)| !outcome.as_ref().is_err_and(Error::is_transient));
        believed.extend(all.iter().map(|(call, outcome)| format!("{reply}: {call}: {outcome:?}")));
    }
    assert!(believed.is_empty(), "{believed:#?}");
    assert!(gateway.injected() - before >= table().len());
}

#[test]
fn no_gateway_reply_is_a_verdict_of_vault() {
    isolated(|| {
        let gateway = Gateway::start();
        set_env([("VAULT_TOKEN", "token")]);
        let vault = Vault {
            address: Some(gateway.url()),
            mount: "transit".into(),
            key: "k".into(),
            ..Vault::default()
        };
        run(assert_only_outages(&gateway, "/", Provider::Vault(vault)));
    });
}

/// Ends TLS in front of the gateway, and returns the address.
async fn terminate_tls(gateway: &Gateway, own: &Pair) -> String {
    #[allow(deprecated, reason = "the other provider needs a large C library")]
    let mut config = ServerConfig::builder_with_provider(Arc::new(baton_ports::tls::provider()))
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(
            vec![CertificateDer::from_pem_slice(own.cert.as_bytes()).unwrap()],
            PrivateKeyDer::from_pem_slice(own.key.as_bytes()).unwrap(),
        )
        .unwrap();
    config.alpn_protocols = vec![b"h2".to_vec()];
    let acceptor = TlsAcceptor::from(Arc::new(config));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (address, behind) = (listener.local_addr().unwrap(), gateway.address());
    tokio::spawn(async move {
        while let Ok((socket, _)) = listener.accept().await {
            socket.set_nodelay(true).unwrap();
            let handshake = acceptor.accept(socket);
            tokio::spawn(async move {
                let mut inner = TcpStream::connect(behind).await?;
                inner.set_nodelay(true)?;
                tokio::io::copy_bidirectional(&mut handshake.await?, &mut inner).await
            });
        }
    });
    address.to_string()
}

#[tokio::test]
async fn no_gateway_reply_is_a_verdict_of_a_signer_service() {
    let (gateway, directory) = (Gateway::start(), tempfile::tempdir().unwrap());
    let authority = make_authority(VALIDITY).unwrap();
    let server = make_node(&authority, "signer", &["127.0.0.1".into()], VALIDITY).unwrap();
    let client = make_client(&authority, "n1", VALIDITY).unwrap();
    let [ca_file, cert_file, key_file] = ["ca", "cert", "key"].map(|name| directory.path().join(name));
    write_secret(&ca_file, &authority.cert);
    write_secret(&cert_file, &client.cert);
    write_secret(&key_file, &client.key);
    let address = terminate_tls(&gateway, &server).await;
    assert_only_outages(&gateway, "/", Provider::Grpc(Grpc { address, ca_file, cert_file, key_file })).await;
}

#[cfg(feature = "kms")]
mod kms {
    use signer_fixtures::{AwsKms, Fake, GcpKms};

    use super::*;
    use crate::{Aws, Gcp};

    fn before(kms: &Fake) -> Gateway {
        Gateway::before(kms.endpoint().trim_start_matches("http://").parse().unwrap())
    }

    fn aws(endpoint: String) -> Provider {
        Provider::Aws(Aws { key_id: AwsKms::ARN.into(), endpoint: Some(endpoint), ..Aws::default() })
    }

    fn gcp(kms: &GcpKms, endpoint: String) -> Provider {
        Provider::Gcp(Gcp {
            key_name: GcpKms::KEY_NAME.into(),
            credentials_file: Some(kms.credentials_file()),
            endpoint: Some(endpoint),
        })
    }

    #[test]
    fn no_gateway_reply_is_a_verdict_of_aws() {
        isolated(|| {
            let (kms, gateway) = (AwsKms::start(), Gateway::start());
            set_env(kms.env());
            run(assert_only_outages(&gateway, "/", aws(gateway.url())));
        });
    }

    #[test]
    fn no_gateway_reply_is_a_verdict_on_an_aws_role() {
        isolated(|| {
            let kms = AwsKms::start();
            let gateway = before(&kms);
            set_env(kms.env());
            let role = format!("{}/credentials", gateway.url());
            set_env([("AWS_ACCESS_KEY_ID", ""), ("AWS_CONTAINER_CREDENTIALS_FULL_URI", &role)]);
            run(assert_only_outages(&gateway, "/credentials", aws(kms.endpoint())));
        });
    }

    #[test]
    fn no_gateway_reply_is_a_verdict_of_gcp() {
        isolated(|| {
            let (kms, gateway) = (GcpKms::start(), Gateway::start());
            run(assert_only_outages(&gateway, "/", gcp(&kms, gateway.url())));
        });
    }

    #[test]
    fn no_gateway_reply_is_a_verdict_on_a_gcp_account() {
        isolated(|| {
            let kms = GcpKms::start();
            let gateway = before(&kms);
            let account = std::fs::read_to_string(kms.credentials_file()).unwrap();
            write_secret(&kms.credentials_file(), &account.replace(&kms.endpoint(), &gateway.url()));
            run(assert_only_outages(&gateway, "/token", gcp(&kms, kms.endpoint())));
        });
    }
}
