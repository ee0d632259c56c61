//! Clients open more connections than a node with a low limit of open files can hold (P8, P11).

use std::os::unix::fs::PermissionsExt;

use serde_json::json;
use sim::process::{EthCluster, PATIENCE, Scrape, Wish, baton};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

/// The node's limit, and the number of web sockets that clients attempt.
const OPEN_FILES: usize = 256;

/// More connections than a port admits at this limit.
const CONNECTIONS_PER_PORT: usize = 40;

/// Sends a request on a new connection, and returns the response.
async fn get(address: &str, path: &str) -> String {
    let mut stream = TcpStream::connect(address).await.expect("the port is open");
    let request = format!("GET {path} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await.expect("a few bytes");
    let mut response = Vec::new();
    // A refusal may end with a reset.
    let _ = timeout(PATIENCE, stream.read_to_end(&mut response)).await.expect("a response or a refusal");
    String::from_utf8_lossy(&response).into_owned()
}

/// Opens connections that stay open after one request, as far as the port admits them.
async fn occupy(address: &str) -> Vec<TcpStream> {
    let mut streams = Vec::new();
    for _ in 0..CONNECTIONS_PER_PORT {
        let mut stream = TcpStream::connect(address).await.expect("the port is open");
        stream.write_all(b"GET /none HTTP/1.1\r\nhost: localhost\r\n\r\n").await.expect("a few bytes");
        let _ = timeout(PATIENCE, stream.read_u8()).await.expect("a response or a refusal");
        streams.push(stream);
    }
    streams
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_cannot_take_the_files_of_the_node() {
    let directory = tempfile::tempdir().unwrap();
    let limited = directory.path().join("limited");
    let script = format!("#!/bin/sh\nulimit -n {OPEN_FILES}\nexec '{}' \"$@\"\n", baton().display());
    std::fs::write(&limited, script).unwrap();
    std::fs::set_permissions(&limited, std::fs::Permissions::from_mode(0o755)).unwrap();
    let mut cluster = EthCluster::new(Wish::of(3, &[]), &EthCluster::genesis([]), &[]).await;
    cluster.members.set_program(0, Some(&limited));
    cluster.start_all().await;

    let mut sockets = Vec::new();
    for user in 0..OPEN_FILES {
        let client = cluster.eth[0].with_source(u8::try_from(2 + user % 250).unwrap());
        match timeout(PATIENCE, client.socket()).await.expect("a web socket or a refusal") {
            Ok(socket) => sockets.push(socket),
            Err(error) => assert!(error.message.contains("503"), "{error:?}"),
        }
    }
    let (_, metrics) = cluster.members.answer(0, "/metrics").await.unwrap();
    let metrics = Scrape::parse(&metrics).unwrap();
    assert!(metrics.value("evnode_client_files_open").unwrap() > sockets.len() as f64);
    assert!(
        metrics.value("evnode_client_files_refused_total").unwrap() >= (OPEN_FILES - sockets.len()) as f64
    );

    let [rpc, kv] =
        [cluster.members.rpc_url(0), cluster.members.kv_url(0)].map(|url| url.replace("http://", ""));
    let eth = cluster.eth[0].server().to_string();
    let held = [occupy(&kv).await, occupy(&rpc).await, occupy(&eth).await];
    for port in [&rpc, &eth] {
        let refusal = get(port, "/status").await;
        assert!(
            refusal.starts_with("HTTP/1.1 503 ") && refusal.ends_with("too many connections\n"),
            "{refusal}"
        );
        let health = get(port, "/health/live").await;
        assert!(health.starts_with("HTTP/1.1 200 "), "{health}");
    }

    // The quorum now needs the full member, and a new connection to it.
    cluster.members.kill(1).await;
    cluster.members.kill(2).await;
    cluster.members.start(1, &[]);
    let (members, other) = (&cluster.members, &cluster.eth[1]);
    members
        .until("a restarted member", || async { other.ask("eth_blockNumber", json!([])).await.is_ok() })
        .await;
    let height = members.height_of(1).await;
    members.until("new blocks", || async { members.height_of(1).await > height + 5 }).await;
    let (code, output) = members.command(0, &["cluster", "status"]).await;
    assert!(output.contains(members.name(0)), "{code:?}: {output}");
    let log = std::fs::read_to_string(members.log(0)).unwrap();
    assert!(log.contains("refusing clients") && !log.contains("Too many open files"), "{log}");

    drop((held, sockets));
    members.until("room for clients", || async { cluster.eth[0].socket().await.is_ok() }).await;
}
