//! Tests the moment at which a node reports its start to systemd.

use sim::process::{Child, PATIENCE, Site};
use tokio::net::UnixDatagram;

/// Starts the node, and returns when `systemctl start` would.
async fn start_as_service(site: &Site) -> Child {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let path = directory.path().join("notify");
    let systemd = UnixDatagram::bind(&path).expect("the path is free");
    let node = site.start(&[("NOTIFY_SOCKET", path.display().to_string())]);
    let mut message = [0; 256];
    let length =
        tokio::time::timeout(PATIENCE, systemd.recv(&mut message)).await.expect("the start completes");
    assert_eq!(&message[..length.expect("the socket works")], b"READY=1\n");
    node
}

#[tokio::test(flavor = "multi_thread")]
async fn a_started_single_node_accepts_a_transaction() {
    let site = Site::new(&[]).await;
    for start in 0..3 {
        let node = start_as_service(&site).await;
        let (code, reply) = site.post(&format!("start={start}"), "accepted").await;
        assert!((200..300).contains(&code), "{code}: {reply}");
        node.kill().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_start_completes_during_an_outage_of_da() {
    let mut site = Site::new(&[]).await;
    site.started().await.kill().await;
    site.take_da().kill().await;
    let _node = start_as_service(&site).await;
    let reasons = site.unready().await;
    assert!(reasons.contains("takeover"), "{reasons}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_running_node_sends_its_status_and_watchdog_pings() {
    let site = Site::new(&[]).await;
    let directory = tempfile::tempdir().expect("a temporary directory");
    let path = directory.path().join("notify");
    let systemd = UnixDatagram::bind(&path).expect("the path is free");
    let _node =
        site.start(&[("NOTIFY_SOCKET", path.display().to_string()), ("WATCHDOG_USEC", "200000".to_owned())]);
    let mut received = String::new();
    let receive = async {
        while received.matches("WATCHDOG=1\n").count() < 2 || !received.contains("STATUS=") {
            let mut message = [0; 4096];
            let length = systemd.recv(&mut message).await.expect("the socket works");
            received.push_str(&String::from_utf8_lossy(&message[..length]));
        }
    };
    tokio::time::timeout(PATIENCE, receive).await.expect("the node keeps reporting");
    assert!(received.starts_with("READY=1\n"), "{received}");
}
