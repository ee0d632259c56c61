//! Members and commands that sign their own transactions, against `baton da --strict`.

use std::process::Stdio;
use std::sync::Arc;

use serde_json::json;
use sim::process::{DaNetwork, Members, baton};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{JoinHandle, JoinSet};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::pki_types::PrivateKeyDer;

use super::{FUNDS_UTIA, finalize, wish};

/// Forwards connections to the network after a handshake. Returns the address, and the task that owns all sockets.
async fn relay<F, S>(
    network: &DaNetwork,
    handshake: impl Fn(TcpStream) -> F + Send + 'static,
) -> (String, JoinHandle<()>)
where
    F: Future<Output = std::io::Result<S>> + Send + 'static,
    S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
{
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("an address").to_string();
    let upstream = network.url.trim_start_matches("http://").to_owned();
    let task = tokio::spawn(async move {
        let mut connections = JoinSet::new();
        while let Ok((socket, _)) = listener.accept().await {
            socket.set_nodelay(true).expect("an open socket");
            let client = handshake(socket);
            let server = TcpStream::connect(upstream.clone());
            connections.spawn(async move {
                let mut server = server.await?;
                server.set_nodelay(true)?;
                tokio::io::copy_bidirectional(&mut client.await?, &mut server).await
            });
        }
    });
    (address, task)
}

/// Returns the address of a proxy that terminates TLS, as a provider's does, and its certificate.
async fn tls_proxy(network: &DaNetwork) -> (String, String) {
    let identity = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).expect("a certificate");
    let key = PrivateKeyDer::Pkcs8(identity.signing_key.serialize_der().into());
    #[allow(deprecated, reason = "the other provider needs a large C library")]
    let mut config = ServerConfig::builder_with_provider(Arc::new(baton_ports::tls::provider()))
        .with_safe_default_protocol_versions()
        .expect("the default versions")
        .with_no_client_auth()
        .with_single_cert(vec![identity.cert.der().clone()], key)
        .expect("a matching key");
    config.alpn_protocols = vec![b"h2".to_vec()];
    let acceptor = TlsAcceptor::from(Arc::new(config));
    let (address, _) = relay(network, move |socket| acceptor.accept(socket)).await;
    (address, identity.cert.pem())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_and_its_commands_post_through_tls() {
    let network = DaNetwork::strict().await;
    let (untrusted, _) = tls_proxy(&network).await;
    let (trusted, certificate) = tls_proxy(&network).await;
    let roots = network.root().join("roots.pem");
    std::fs::write(&roots, certificate).expect("a file");
    let endpoints = format!("--da.tx_signer.grpc_address={untrusted},{trusted}");
    let mut wish = wish(&network, 1, &["--da.tx_signer.enabled", &endpoints]);
    wish.env.push(("SSL_CERT_FILE".to_owned(), roots.display().to_string()));
    let mut members = Members::on(&network, wish).await;
    let expect = async |members: &Members, words: &[&str], code: i32, text: &str| {
        let (exit, output) = members.command(0, words).await;
        assert!(exit == Some(code) && output.contains(text), "{words:?}: {exit:?}: {output}");
        output
    };
    expect(&members, &["start"], 78, "baton da account create").await;
    let created = expect(&members, &["da", "account", "create", "--insecure-fast-kdf"], 0, "celestia1").await;
    let address = created.trim();
    expect(&members, &["doctor"], 78, &format!("account {address} not found")).await;
    network.fund(address, FUNDS_UTIA).await;
    let report = expect(&members, &["doctor"], 0, "can spend 100.00 TIA").await;
    assert!(report.contains(&format!("{untrusted}: TLS failed")), "{report}");
    assert!(!report.contains("a full block"), "{report}");
    let (narrow, _) = relay(&network, |socket| {
        let (reader, writer) = socket.into_split();
        std::future::ready(Ok(tokio::io::join(reader.take(1 << 20), writer)))
    })
    .await;
    let narrow = format!("--da.tx_signer.grpc_address=http://{narrow}");
    let (_, report) = members.command(0, &["doctor", &narrow, "--da.request_timeout=10s"]).await;
    assert!(report.contains("a full block"), "{report}");

    network.get("dev.Evict", json!([2])).await;
    network.get("dev.LoseReplies", json!([3])).await;
    members.set_flags(0, &["--da.auth_token", &network.read_token]);
    members.start_all().await;
    finalize(&members).await;
    members.terminate(0).await;
    let force =
        ["force", "a=1", "--da.forced_inclusion_namespace=forced", "--da.auth_token", &network.read_token];
    expect(&members, &force, 0, "at DA height").await;

    let [headers, _] = network.blobs().await;
    let distinct: std::collections::BTreeSet<_> = headers.iter().collect();
    assert_eq!(distinct.len(), headers.len(), "a header was paid twice");
    let paid = network.get("dev.Transactions", json!([])).await;
    let paid = paid.as_array().expect("a list");
    assert!(paid.len() >= 2, "{paid:?}");
    assert!(paid.iter().all(|tx| tx["signer"] == address && tx["timeout_height"] != 0), "{paid:?}");
}

#[tokio::test]
async fn an_imported_key_keeps_its_address_and_is_not_replaced() {
    const ADDRESS: &str = "celestia1l3e9pgs3mmwuwrh95fecme0s0qtn2880cqrtn5";
    let home = tempfile::tempdir().expect("a directory");
    let passphrase = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(&passphrase, "right").expect("a passphrase");
    let key = "11".repeat(32);
    let pasted = format!("0x{key}\r\n");
    for (words, input, code, text) in [
        ("show", "", 78, "does not exist"),
        ("import", "twelve words", 78, "64 hex digits"),
        ("import --da.tx_signer.passphrase_file=-", "", 64, "--key-file"),
        ("import --insecure-fast-kdf", pasted.as_str(), 0, ADDRESS),
        ("create", "", 78, "may have funds"),
        ("create --if-missing", "", 0, ADDRESS),
        ("show", "", 0, ADDRESS),
        ("export --da.tx_signer.passphrase_file=-", "wrong", 78, "wrong passphrase"),
        ("export", "", 0, key.as_str()),
    ] {
        let mut command = tokio::process::Command::new(baton());
        command.arg("--home").arg(home.path()).args(["da", "account"]).args(words.split(' '));
        command.arg("--signer.passphrase_file").arg(passphrase.path());
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().expect("the program runs");
        child.stdin.take().expect("a pipe").write_all(input.as_bytes()).await.expect("the input is read");
        let output = child.wait_with_output().await.expect("the program ends");
        let printed = String::from_utf8_lossy(if code == 0 { &output.stdout } else { &output.stderr });
        assert!(output.status.code() == Some(code) && printed.contains(text), "{words}: {output:?}");
    }
    let audit = std::fs::read_to_string(home.path().join("audit.jsonl")).expect("an audit file");
    let lines = audit.lines().map(|line| serde_json::from_str::<serde_json::Value>(line).expect("JSON"));
    let events: Vec<_> = lines.map(|line| json!([line["event"], line["account"]])).collect();
    assert_eq!(events, [json!(["key_imported", ADDRESS]), json!(["key_exported", ADDRESS])]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_whose_consensus_node_is_down_hands_over() {
    let network = DaNetwork::strict().await;
    let endpoint = format!("--da.tx_signer.grpc_address={}", network.url);
    let flags = ["--da.tx_signer.enabled", endpoint.as_str(), "--da.request_timeout=3s"];
    let mut members = Members::on(&network, wish(&network, 3, &flags)).await;
    let mut relays = vec![];
    for number in 0..members.count() {
        let (_, address) = members.command(number, &["da", "account", "create", "--insecure-fast-kdf"]).await;
        network.fund(address.trim(), FUNDS_UTIA).await;
        let (address, task) = relay(&network, |socket| std::future::ready(Ok(socket))).await;
        members.set_flags(number, &["--da.tx_signer.grpc_address", &format!("http://{address}")]);
        relays.push(task);
    }
    members.start_all().await;
    finalize(&members).await;
    let first = members.leader().await;
    relays[first].abort();
    finalize(&members).await;
    assert_ne!(members.leader().await, first);
}
