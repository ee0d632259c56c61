//! The client against the server, over TLS on loopback.

use std::path::Path;
use std::sync::mpsc;
use std::time::Duration;

use baton_messages::chain::{Data, Header, Metadata, SignedHeader};
use baton_messages::codec::MAX_BLOCK_BYTES;
use baton_messages::types::{Height, Timestamp, Tx};
use baton_ports::key::{FileKey, PROBE, chain_probe};
use baton_ports::signer::files::{Overwrite, write_private};
use baton_transport::cluster::issuing::{Pair, Validity, make_authority, make_client, make_node};
use baton_transport::cluster::tls::Files;
use tempfile::TempDir;
use tokio::io::AsyncReadExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;
use tokio::task::JoinHandle;
use tokio::time::timeout;
use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::{TlsConnector, rustls};
use tokio_util::sync::CancellationToken;

use super::guard::{GuardPath, History};
use super::*;
use crate::backend::Backend;
use crate::grpc::Client;
use crate::{Error, Grpc};

pub(super) const CHAIN: &str = "test-chain";
const PATIENCE: Duration = Duration::from_secs(60);
const VALIDITY: Validity = Validity { from: 1, to: 1 << 33 };

pub(super) fn key() -> FileKey {
    FileKey::from_seed(&[7; 32])
}

pub(super) fn header(height: u64, fork: u8) -> Header {
    Header {
        height: Height(height),
        time: Timestamp(1),
        last_header_hash: vec![fork; 32].into(),
        proposer_address: key().address().to_bytes(),
        chain_id: CHAIN.into(),
        ..Header::default()
    }
}

pub(super) fn signed(header: &Header) -> SignedHeader {
    let signature = key().sign(&header.encode()).unwrap();
    SignedHeader { header: header.clone(), signature, signer: Signer::ed25519(&key().public()) }
}

pub(super) fn data(chain_id: &str, txs: &[&[u8]]) -> Data {
    let metadata = Metadata { chain_id: chain_id.into(), height: Height(5), ..Metadata::default() };
    Data { metadata: Some(metadata), txs: txs.iter().map(|tx| Tx(Bytes::copy_from_slice(tx))).collect() }
}

fn write_files(directory: &Path, trusted: &Pair, own: &Pair) -> Files {
    let [ca, cert, key] =
        [("ca", &trusted.cert), ("cert", &own.cert), ("key", &*own.key)].map(|(name, text)| {
            write_private(&directory.join(name), text.as_bytes(), Overwrite::Replace).unwrap();
            directory.join(name)
        });
    Files { ca, cert, key }
}

/// A service that allows the client `n1`.
struct Rig {
    directory: TempDir,
    ca: Pair,
    address: String,
    running: Option<(CancellationToken, JoinHandle<()>)>,
}

impl Rig {
    async fn new(key: impl Key + Sync) -> Self {
        let (directory, ca) = (tempfile::tempdir().unwrap(), make_authority(VALIDITY).unwrap());
        let mut rig = Self { directory, ca, address: "127.0.0.1:0".into(), running: None };
        rig.guard().lock().unwrap().create_with_slots(History::default(), 64).unwrap();
        rig.start(key).await;
        rig
    }

    fn guard(&self) -> GuardPath {
        GuardPath::new(self.directory.path().join("guard"), CHAIN, key().address())
    }

    async fn start(&mut self, key: impl Key + Sync) {
        let own = make_node(&self.ca, "signer", &["127.0.0.1".into()], VALIDITY).unwrap();
        let tls = write_files(self.directory.path(), &self.ca, &own);
        let config =
            Config { listen: self.address.clone(), metrics_listen: None, tls, allowed: vec!["n1".into()] };
        let key = GuardedKey::new(CHAIN.into(), Box::new(key), self.guard().lock().unwrap().open().unwrap());
        let (server, stop) = (Server::bind(config, key).await.unwrap(), CancellationToken::new());
        self.address = server.local_addr().to_string();
        self.running = Some((stop.clone(), tokio::spawn(server.serve(stop.cancelled_owned()))));
    }

    async fn stop(&mut self) {
        let (stop, task) = self.running.take().unwrap();
        stop.cancel();
        task.await.unwrap();
    }

    /// Replaces the certificate files of all clients, and returns a new client.
    fn client_with(&self, address: &str, trusted: &Pair, own: &Pair) -> Client {
        let Files { ca, cert, key } = write_files(&self.directory.path().join("client"), trusted, own);
        Client::new(&Grpc { address: address.into(), ca_file: ca, cert_file: cert, key_file: key }, PATIENCE)
            .unwrap()
    }

    fn client(&self) -> Client {
        self.client_with(&self.address, &self.ca, &node(&self.ca, "n1"))
    }
}

fn node(ca: &Pair, name: &str) -> Pair {
    make_node(ca, name, &[], VALIDITY).unwrap()
}

async fn sign(client: &Client, message: &[u8]) -> Result<Bytes, Error> {
    let message = Bytes::copy_from_slice(message);
    timeout(PATIENCE, client.sign(&key().public(), message, Urgency::Header)).await.unwrap()
}

#[track_caller]
fn assert_refused(result: Result<Bytes, Error>, reason: &str) {
    assert!(matches!(&result, Err(Error::Refused(text)) if text.contains(reason)), "{reason}: {result:?}");
}

#[tokio::test]
async fn a_probe_fails_if_the_chains_next_header_would() {
    let mut rig = Rig::new(key()).await;
    rig.stop().await;
    rig.guard().lock().unwrap().create_with_slots(History::above(Height(50)), 64).unwrap();
    rig.start(key()).await;
    let client = rig.client();
    assert_refused(sign(&client, &chain_probe("typo", Height(51))).await, "typo");
    assert_refused(sign(&client, &chain_probe(CHAIN, Height(49))).await, "above 50");
    assert!(sign(&client, &chain_probe(CHAIN, Height(51))).await.is_ok());
}

#[tokio::test]
async fn the_service_signs_its_chain_while_it_has_a_guard() {
    let rig = Rig::new(key()).await;
    let (client, first) = (rig.client(), header(1, 0));
    assert_eq!(client.public_key().await, Ok(key().public()));
    for message in [first.encode(), signed(&first).encode(), data(CHAIN, &[b"a"]).encode(), PROBE.to_vec()] {
        assert_eq!(sign(&client, &message).await, Ok(key().sign(&message).unwrap()));
    }
    let challenge = baton_messages::key_proof::message(first.hash());
    assert_eq!(sign(&client, &challenge).await, Ok(key().sign(&challenge).unwrap()));
    assert_refused(sign(&client, b"anything").await, "InvalidArgument");
    std::fs::remove_file(rig.directory.path().join("guard")).unwrap();
    assert_refused(sign(&client, PROBE).await, "DataLoss");
    assert_refused(sign(&client, &header(2, 0).encode()).await, "DataLoss");
}

#[tokio::test]
async fn one_of_concurrent_conflicting_headers_is_signed() {
    let rig = Rig::new(key()).await;
    let (client, headers) = (rig.client(), Vec::from_iter((0..16).map(|fork| header(1, fork).encode())));
    let mut results = futures::future::join_all(headers.iter().map(|header| sign(&client, header))).await;
    results.retain(Result::is_err);
    assert_eq!(results.len(), 15);
    results.into_iter().for_each(|result| assert_refused(result, "AlreadyExists"));
}

#[tokio::test]
async fn a_wrong_certificate_is_refused_until_it_is_replaced() {
    let rig = Rig::new(key()).await;
    let (ca, other) = (&rig.ca, &make_authority(VALIDITY).unwrap());
    let cases = [
        (ca, node(ca, "witness"), "--allow"),
        (ca, make_client(ca, "alice", VALIDITY).unwrap(), "--allow"),
        (ca, node(other, "n1"), "cert_file"),
        (ca, make_client(ca, "n1", Validity { from: 1, to: 2 }).unwrap(), "CertificateExpired"),
        (other, node(ca, "n1"), "ca_file"),
    ];
    for (trusted, own, reason) in cases {
        let client = rig.client_with(&rig.address, trusted, &own);
        assert_refused(sign(&client, &header(1, 1).encode()).await, reason);
        rig.client();
        sign(&client, &header(1, 0).encode()).await.unwrap();
    }
    let other_host = rig.client_with(&rig.address.replace("127.0.0.1", "localhost"), ca, &node(ca, "n1"));
    assert_refused(sign(&other_host, PROBE).await, "--address");
}

#[tokio::test]
async fn a_client_without_a_certificate_is_refused() {
    let rig = Rig::new(key()).await;
    let mut roots = rustls::RootCertStore::empty();
    roots.add(CertificateDer::from_pem_slice(rig.ca.cert.as_bytes()).unwrap()).unwrap();
    #[allow(deprecated, reason = "the other provider needs a large C library")]
    let builder = rustls::ClientConfig::builder_with_provider(baton_ports::tls::provider().into());
    let config = builder.with_safe_default_protocol_versions().unwrap().with_root_certificates(roots);
    let tls = TlsConnector::from(Arc::new(config.with_no_client_auth()));
    let socket = TcpStream::connect(&rig.address).await.unwrap();
    let error = tls.connect("signer".try_into().unwrap(), socket).await.unwrap().read_u8().await.unwrap_err();
    let alert = rustls::Error::AlertReceived(rustls::AlertDescription::CertificateRequired);
    assert_eq!(error.downcast::<rustls::Error>().unwrap(), alert);
}

#[tokio::test]
async fn the_client_reconnects_after_a_restart() {
    let mut rig = Rig::new(key()).await;
    let client = rig.client();
    let signature = sign(&client, &header(1, 0).encode()).await.unwrap();
    rig.stop().await;
    assert!(sign(&client, PROBE).await.unwrap_err().is_transient());
    rig.start(key()).await;
    assert_refused(sign(&client, &header(1, 1).encode()).await, "AlreadyExists");
    assert_eq!(sign(&client, &header(1, 0).encode()).await, Ok(signature));
}

#[tokio::test]
async fn the_client_replaces_a_frozen_connection() {
    let rig = Rig::new(key()).await;
    let proxy = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let client = rig.client_with(&proxy.local_addr().unwrap().to_string(), &rig.ca, &node(&rig.ca, "n1"));
    let mut frozen = vec![];
    for _ in 0..2 {
        let forward = async {
            frozen.push((proxy.accept().await.unwrap().0, TcpStream::connect(&rig.address).await.unwrap()));
            let (near, far) = frozen.last_mut().unwrap();
            tokio::io::copy_bidirectional(near, far).await
        };
        tokio::select! {
            biased;
            signature = sign(&client, PROBE) => assert_eq!(signature, Ok(key().sign(PROBE).unwrap())),
            ended = forward => panic!("{ended:?}"),
        }
        assert!(timeout(Duration::from_millis(20), sign(&client, PROBE)).await.is_err());
    }
    assert_eq!(frozen.len(), 2);
}

/// A key that blocks on the largest block until it is released, and signs the length of each message.
struct SlowKey {
    entered: Arc<Notify>,
    released: Mutex<mpsc::Receiver<()>>,
}

impl Key for SlowKey {
    fn public(&self) -> [u8; 32] {
        key().public()
    }

    fn sign(&self, message: &[u8]) -> Result<Bytes, KeyFailure> {
        if message.len() > MAX_BLOCK_BYTES {
            self.entered.notify_one();
            self.released.lock().recv().unwrap();
        }
        key().sign(&message.len().to_be_bytes())
    }
}

#[tokio::test]
async fn the_largest_block_does_not_delay_a_header() {
    let (entered, (release, released)) = (Arc::new(Notify::new()), mpsc::channel());
    let rig = Rig::new(SlowKey { entered: entered.clone(), released: released.into() }).await;
    let (client, public) = (rig.client(), key().public());
    let block = data(CHAIN, &[&vec![0; MAX_BLOCK_BYTES]]).encode();
    let expected = key().sign(&block.len().to_be_bytes()).unwrap();
    let overtake = async {
        entered.notified().await;
        sign(&client, &header(1, 0).encode()).await.map(|_| release.send(()).unwrap())
    };
    let both = tokio::try_join!(client.sign(&public, block.into(), Urgency::Background), overtake);
    assert_eq!(both, Ok((expected, ())));
}
