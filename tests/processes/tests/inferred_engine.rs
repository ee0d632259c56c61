//! Tests sequencers that are set up like ev-node's, without `engine.kind`.

#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::fs;
use std::path::Path;

use sim::process::{EthCluster, Site, free_ports};

/// Returns the variables that name an Ethereum client, which does not run.
fn client(secret: &Path) -> [(&'static str, String); 4] {
    let url = format!("http://127.0.0.1:{}", free_ports(1));
    fs::write(secret, "ab".repeat(32)).unwrap();
    [
        ("BATON_EVM_ETH_URL", url.clone()),
        ("BATON_EVM_ENGINE_URL", url),
        ("BATON_EVM_JWT_SECRET_FILE", secret.display().to_string()),
        ("BATON_EVM_GENESIS_HASH", format!("0x{}", "cd".repeat(32))),
    ]
}

/// Starts and stops the node, and returns its engine.
async fn engine(site: &Site, env: &[(&str, String)]) -> String {
    let node = site.start(env);
    site.until("a status", || async { site.status().await.is_some_and(|status| status["app"].is_string()) })
        .await;
    let status = site.status().await.unwrap();
    node.terminate().await;
    status["app"].as_str().unwrap().to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_chain_uses_the_client_that_its_start_names() {
    let site = Site::new(&["--eth.address="]).await;
    let env = client(&site.home.root().join("jwt"));
    for _ in 0..2 {
        assert_eq!(engine(&site, &env).await, "engine-api");
    }
    assert_eq!(site.command("start", &[]).await, Some(78));
    assert!(site.tail().contains("began with engine-api"), "{}", site.tail());
}

#[tokio::test(flavor = "multi_thread")]
async fn an_existing_chain_keeps_its_engine_and_warns() {
    for kind in ["kv", "evm"] {
        let site = Site::new(&["--eth.address=", "--node.block_time=100ms"]).await;
        if kind == "evm" {
            fs::write(site.home.root().join("config/eth-genesis.json"), EthCluster::genesis([]).to_string())
                .unwrap();
        }
        let node = site.started().await;
        site.until("blocks", || async { site.height().await > 1 }).await;
        node.kill().await;
        let env = client(&site.home.root().join("jwt"));
        assert_eq!(engine(&site, &env).await, kind);
        let log = fs::read_to_string(site.log()).unwrap();
        for (name, _) in env {
            assert!(log.contains(&format!("{name}) has no effect: engine.kind is {kind}")), "{log}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn init_infers_the_client_from_a_secret_that_windows_wrote() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let digits = "aB".repeat(32);
    let marked = format!("\u{feff}0x{digits}\r\n");
    fs::write(&file, &marked).unwrap();
    let flags = ["--evm.jwt-secret-file", file.path().to_str().unwrap(), "--evm.genesis-hash", &digits];
    let site = Site::made_with(&[], &flags).await;
    assert!(fs::read_to_string(site.home.config()).unwrap().contains("kind: \"engine-api\""));
    for (secret, code) in [
        (marked.encode_utf16().flat_map(u16::to_le_bytes).collect(), 0),
        (format!("\"0X{digits}\"\u{200b}\n").into_bytes(), 0),
        (format!("{marked}00").into_bytes(), 78),
    ] {
        fs::write(&file, secret).unwrap();
        assert_eq!(site.command("config check", &[]).await, Some(code), "{}", site.tail());
    }
}
