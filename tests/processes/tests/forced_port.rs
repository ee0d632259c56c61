//! Tests `baton force --listen` with real processes: a wallet, a full node, and a sequencer that is away.

use alloy_primitives::{Address, U256, keccak256};
use baton_evm_engine::dev::Key;
use reqwest::Method;
use serde_json::json;
use sim::process::{Child, Eth, EthCluster, Follower, Site, free_ports, quantity};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_wallet_forces_txs_while_the_sequencer_is_away() {
    let (key, first_port) = (Key::of(0), free_ports(3));
    let [member, upstream, wallet] = [0, 1, 2].map(|offset| Eth::new(first_port + offset));
    let directory = tempfile::tempdir().unwrap();
    let (genesis, log) = (directory.path().join("genesis.json"), directory.path().join("log"));
    std::fs::write(&genesis, EthCluster::genesis([key.address()]).to_string()).unwrap();
    let chain = [
        "--engine.kind=evm",
        "--eth.min_tip=1",
        &format!("--eth.genesis={}", genesis.display()),
        "--da.block_time=100ms",
        "--da.forced_inclusion_namespace=forced",
    ];
    let own = [&format!("--eth.address={}", member.server()), "--node.block_time=100ms"];
    let site = Site::made_with(&[&chain[..], &own].concat(), &["--forced-inclusion-epoch=20"]).await;
    let node = site.started().await;
    let own: [&str; 2] = [
        &format!("--eth.address={}", upstream.server()),
        &format!("--eth.forward=http://{}", member.server()),
    ];
    let mut full = Follower::new(&site.home.genesis(), &site.da_url(), &[&chain[..], &own].concat()).await;
    full.start();
    full.execute(1).await;
    node.kill().await;

    // The upstream and the DA settings come from the full node's home.
    let args = [
        "force".to_owned(),
        format!("--home={}", full.home.root().display()),
        format!("--listen={}", wallet.server()),
        "--origin=https://app.example/swap".to_owned(),
    ];
    let port = Child::start("force", &args, &[], &log);
    site.until("the port", || async { wallet.ask("eth_chainId", json!([])).await.is_ok() }).await;
    let mut hashes = Vec::new();
    for _ in 0..2 {
        let nonce = wallet.nonce(key.address(), "pending").await;
        let price: u128 = quantity(&wallet.get("eth_gasPrice", json!([])).await);
        let call = json!([{ "from": key.address(), "to": Address::ZERO, "value": "0x1" }]);
        assert_eq!(wallet.get("eth_estimateGas", call).await, "0x5208");
        let raw = key.transfer(EthCluster::CHAIN_ID, nonce, Address::ZERO, U256::ONE, 2 * price);
        for _ in 0..2 {
            assert_eq!(wallet.get("eth_sendRawTransaction", json!([raw])).await, json!(keccak256(&raw)));
        }
        assert!(wallet.knows(keccak256(&raw)).await);
        hashes.push(keccak256(&raw));
    }

    let (http, url) =
        (baton_ports::http::bare().no_proxy().build().unwrap(), format!("http://{}", wallet.server()));
    let (app, extension, json) = ("https://app.example", "chrome-extension://abc", "application/json");
    for (method, origin, kind, bytes, status) in [
        (Method::OPTIONS, app, json, 0, 204),
        (Method::POST, app, json, 2, 200),
        (Method::POST, extension, json, 2, 200),
        (Method::POST, app, "text/plain", 2, 415),
        (Method::POST, app, json, (1 << 20) + 1, 413),
        (Method::OPTIONS, "https://other.example", json, 0, 403),
        (Method::POST, "https://other.example", json, 2, 403),
        (Method::POST, "null", json, 2, 403),
    ] {
        let request = http.request(method, &url).header("origin", origin).header("content-type", kind);
        let response = request.body(" ".repeat(bytes)).send().await.unwrap();
        let allowed =
            response.headers().get("access-control-allow-origin").is_some_and(|name| name == origin);
        assert_eq!((response.status().as_u16(), allowed), (status, status != 403), "{origin}");
    }

    let _node = site.started().await;
    for hash in &hashes {
        let has_run =
            || async { wallet.get("eth_getTransactionReceipt", json!([hash])).await["status"] == "0x1" };
        site.until("the forced transaction", has_run).await;
    }
    assert_eq!(port.terminate().await, Some(0));
    let text = std::fs::read_to_string(&log).unwrap();
    assert_eq!(text.matches("forced a transaction").count(), 2, "{text}");

    // This budget would pay for one more transfer, but the two payments still count.
    let _port = Child::start("force", &[&args[..], &["--budget=0.0009".to_owned()]].concat(), &[], &log);
    site.until("the port", || async { wallet.ask("eth_chainId", json!([])).await.is_ok() }).await;
    let raw = key.transfer(EthCluster::CHAIN_ID, 2, Address::ZERO, U256::ONE, 10_000_000_000);
    let error = wallet.ask("eth_sendRawTransaction", json!([raw])).await.unwrap_err();
    assert!(error.to_string().contains("what is left"), "{error}");
}
