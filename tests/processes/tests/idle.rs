//! Tests `rpc.idle_timeout`.

use std::time::Duration;

use sim::process::{Site, free_ports};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout};

#[tokio::test(flavor = "multi_thread")]
async fn each_port_closes_idle_connections_as_configured() {
    let eth = format!("127.0.0.1:{}", free_ports(1));
    let flags = ["--rpc.idle_timeout=1s", "--engine.kind=evm", "--eth.address", &eth];
    let site = Site::made_with(&flags, &["--fund-dev-accounts"]).await;
    let _node = site.started().await;
    let is_closed = async |url: String| {
        let began = Instant::now();
        let mut stream = TcpStream::connect(url.trim_start_matches("http://")).await.unwrap();
        stream.write_all(b"GET /health/live HTTP/1.1\r\nHost: localhost\r\n\r\n").await.unwrap();
        // The default is two minutes.
        let bytes = timeout(Duration::from_secs(90), stream.read_to_end(&mut vec![])).await.unwrap().unwrap();
        assert!(bytes > 0 && began.elapsed() > Duration::from_millis(900), "{url}");
    };
    tokio::join!(is_closed(eth), is_closed(site.rpc_url()), is_closed(site.kv_url()));
}
