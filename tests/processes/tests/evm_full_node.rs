//! Tests an Ethereum full node as a public endpoint that forwards transactions to a member.

use alloy_primitives::{Address, U256};
use baton_evm_engine::dev::{FIRST_KEY, Key};
use baton_evm_engine::rules::genesis::{self, dev_accounts};
use reqwest::header::{HOST, HeaderMap, HeaderName, HeaderValue};
use serde_json::{Value, json};
use sim::process::{Follower, Site, free_ports};

const CHAIN: u64 = 4_343;

/// Sends a JSON-RPC request with these headers, and returns the status and the body.
async fn ask(url: &str, headers: HeaderMap, method: &str, params: Value) -> (u16, Value) {
    let request = json!({ "jsonrpc": "2.0", "id": 1, "method": method, "params": params });
    let client = baton_ports::http::bare().no_proxy().build().expect("a client");
    let answer = client.post(url).headers(headers).json(&request).send().await.expect("the node answers");
    (answer.status().as_u16(), answer.json().await.unwrap_or_default())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_node_forwards_txs_to_the_first_member_that_replies() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let rules = directory.path().join("eth-genesis.json");
    std::fs::write(&rules, genesis::new(CHAIN, &dev_accounts())).expect("a file is written");
    let (rules, port) = (rules.display().to_string(), free_ports(3));
    let address = |offset: u16| format!("127.0.0.1:{}", port + offset);
    let (member, follower, nobody) = (address(0), address(1), address(2));
    let evm = ["--engine.kind", "evm", "--eth.genesis", &rules, "--eth.address"];
    let own = [&evm[..], &[&member, "--evnode.node.block_time", "100ms"]].concat();
    let site = Site::made_with(&own, &["--fund-dev-accounts"]).await;
    let node = site.started().await;
    let members = format!("http://{nobody},http://{member}");
    let peer = site.peer_address().await;
    let flags = ["--eth.forward", &members, "--eth.hosts", "rpc.example", "--p2p.peers", &peer];
    let flags = [&evm[..], &[&follower], &flags].concat();
    let mut full = Follower::of(&site.home.genesis(), &[], &flags).await;
    full.start();
    full.execute(1).await;

    let (url, key) = (format!("http://{follower}"), Key::new(FIRST_KEY).expect("a constant is a key"));
    let ask = async |method: &str, params| ask(&url, HeaderMap::new(), method, params).await.1;
    for nonce in 0..3 {
        let raw = key.transfer(CHAIN, nonce, Address::ZERO, U256::ONE, 10_000_000_000);
        let receipt = ask("eth_sendRawTransactionSync", json!([raw, "0x7530"])).await;
        assert_eq!(receipt["result"]["status"], "0x1", "{receipt}\n{}", full.tail());
        // The next read from the full node must already reflect the transaction.
        for tag in ["latest", "pending"] {
            let count = ask("eth_getTransactionCount", json!([key.address(), tag])).await;
            assert_eq!(count["result"], format!("{:#x}", nonce + 1), "{tag}");
        }
    }
    let old = key.transfer(CHAIN, 0, Address::ZERO, U256::from(2), 10_000_000_000);
    let refused = ask("eth_sendRawTransaction", json!([old])).await;
    assert_eq!(refused["error"]["message"], "nonce too low: next nonce 3, tx nonce 0");

    // The header `baton-forwarded` counts the full nodes that have forwarded a request.
    for (hops, cause) in [("1", "nonce too low"), ("4", "eth.forward")] {
        let header = (HeaderName::from_static("baton-forwarded"), HeaderValue::from_static(hops));
        let (_, refused) =
            self::ask(&url, HeaderMap::from_iter([header]), "eth_sendRawTransaction", json!([old])).await;
        assert!(refused["error"]["message"].as_str().is_some_and(|why| why.contains(cause)), "{refused}");
    }
    let names_cause = async || {
        let trouble = full.status().await["follow"]["forward_trouble"].to_string();
        trouble.contains(&nobody) && trouble.contains("refused") && !trouble.contains(&member)
    };
    full.until("the status names the URL that fails", names_cause).await;
    for (host, status) in [("evil.example", 403), ("rpc.example:8545", 200), ("localhost", 200)] {
        let host = HeaderMap::from_iter([(HOST, HeaderValue::from_static(host))]);
        assert_eq!(self::ask(&url, host, "eth_chainId", json!([])).await.0, status);
    }
    let probe = async || {
        let client = baton_ports::http::bare().no_proxy().build().expect("a client");
        let answer = client.get(format!("{url}/health/ready")).header(HOST, "balancer.example").send().await;
        answer.expect("the node answers").status().is_success()
    };
    full.until("a passing health check on the Ethereum port", probe).await;
    full.terminate().await;
    node.terminate().await;
}
