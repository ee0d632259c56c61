//! Tests one URL in front of a cluster: HAProxy with `contrib/haproxy.cfg`, and the devnet's own proxy.

use std::cell::Cell;

use alloy_primitives::{Address, U256};
use baton_evm_engine::dev::{FIRST_KEY, Key};
use futures::future::{join_all, select_all};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use sim::process::{
    CALM_FLAGS, Devnet, Eth, EthCluster, EthSocket, Haproxy, PATIENCE, Wish, free_ports, quantity,
};
use tokio::time::timeout;

const MAX_FEE: u128 = 10_000_000_000;

/// Sends a transfer once, and expects its receipt.
async fn transfer(eth: &Eth, chain: u64, key: &Key, nonce: u64) {
    let raw = key.transfer(chain, nonce, Address::ZERO, U256::ONE, MAX_FEE);
    assert_eq!(eth.get("eth_sendRawTransactionSync", json!([raw, "0xea60"])).await["status"], "0x1");
}

/// Requests a path under a name that is not in `eth.hosts`, and returns the status code.
async fn status_code(eth: &Eth, path: &str) -> u16 {
    let client = baton_ports::http::bare().no_proxy().build().expect("a client");
    let request = client.get(format!("http://{}{path}", eth.server())).header("host", "balancer.example");
    request.send().await.expect("the node answers").status().as_u16()
}

async fn heads(eth: &Eth) -> EthSocket {
    let mut socket = eth.socket().await.expect("a web socket");
    socket.subscribe(&json!(["newHeads"])).await.expect("a subscription");
    socket
}

/// Waits until HAProxy passes web sockets to these members. Returns the number of their state changes so far.
async fn until_up(cluster: &EthCluster, proxy: &Haproxy, members: &[usize]) -> usize {
    let total = Cell::new(0);
    let are_up = || async {
        let changes: Vec<_> = members.iter().map(|member| proxy.socket_state_changes(*member)).collect();
        total.set(changes.iter().sum());
        changes.iter().all(|count| count.is_multiple_of(2))
    };
    cluster.members.until("members that HAProxy considers up", are_up).await;
    total.get()
}

/// Polls a block filter until it has reported `height`, and checks that it reports consecutive blocks.
async fn follow(eth: &Eth, filter: &Value, last: &mut Option<u64>, height: u64) {
    while last.is_none_or(|last| last < height) {
        for hash in eth.get("eth_getFilterChanges", json!([filter])).await.as_array().expect("a list") {
            let number = loop {
                // A member that reads locally may not have executed the block yet.
                match eth.get("eth_getBlockByHash", json!([hash, false])).await {
                    Value::Null => {}
                    block => break quantity(&block["number"]),
                }
            };
            assert_eq!(last.map_or(number, |last| last + 1), number, "a block is missing or repeated");
            *last = Some(number);
        }
        tokio::time::sleep(std::time::Duration::from_millis(20)).await;
    }
}

/// Runs `fault` while each key sends transfers through `eth`, none of which may fail.
async fn under_load(eth: &Eth, keys: &[Key], nonces: &mut [u64], fault: impl Future<Output = ()>) {
    let is_over = &Cell::new(false);
    let senders = keys.iter().zip(nonces).map(|(key, nonce)| async move {
        while !is_over.get() {
            transfer(eth, EthCluster::CHAIN_ID, key, *nonce).await;
            *nonce += 1;
        }
    });
    let fault = async {
        timeout(PATIENCE, fault).await.expect("the cluster recovers");
        is_over.set(true);
    };
    tokio::join!(join_all(senders), fault);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn haproxy_hides_a_killed_leader_and_a_frozen_member() {
    let Some(program) = Haproxy::program() else {
        return sim::skip(
            "haproxy_hides_a_killed_leader_and_a_frozen_member",
            "haproxy",
            "HAProxy is not installed",
        );
    };
    let keys: Vec<Key> = (0..6).map(Key::of).collect();
    let wish = Wish::of(3, &[&CALM_FLAGS[..], &["--evnode.node.block_time", "200ms"]].concat());
    let settings = ["--eth.proxies=127.0.0.1", "--eth.client_filters=2", "--eth.hosts=rpc.example"];
    let mut cluster =
        EthCluster::start(wish, &EthCluster::genesis(keys.iter().map(Key::address)), &settings).await;
    let (direct, mut nonces) = (cluster.eth.clone(), vec![0; keys.len()]);
    for (number, eth) in direct.iter().enumerate() {
        let is_ready = || async {
            let node = cluster.members.get(number, "/raft/node").await.unwrap_or_default();
            node["command_version"].as_u64() >= Some(4) && status_code(eth, "/health/ready").await == 200
        };
        cluster.members.until("a ready member", is_ready).await;
        assert_eq!([status_code(eth, "/health/live").await, status_code(eth, "/").await], [200, 403]);
    }
    let proxy = Haproxy::start(&program, &direct).await;
    let eth = &proxy.eth;

    // Members limit each client, and not the proxy.
    let installed = eth.with_source(7).batch("eth_newBlockFilter", &vec![json!([]); 3]).await;
    assert_eq!(installed.iter().map(Result::is_ok).collect::<Vec<_>>(), [true, true, false]);
    for client in 8..11 {
        eth.with_source(client).get("eth_newBlockFilter", json!([])).await;
    }

    // Each member gets one web socket, unless it fails a health check meanwhile. Only HAProxy can close that of a
    // frozen member.
    let mut sockets = loop {
        let (changes, mut sockets) = (until_up(&cluster, &proxy, &[0, 1, 2]).await, vec![]);
        for _ in &direct {
            sockets.push(heads(eth).await);
        }
        if until_up(&cluster, &proxy, &[0, 1, 2]).await == changes {
            break sockets;
        }
    };
    let frozen = (cluster.leader().await.0 + 1) % direct.len();
    under_load(eth, &keys, &mut nonces, async {
        cluster.members.signal(frozen, Signal::STOP);
        select_all(
            sockets.iter_mut().map(|socket| Box::pin(async { while socket.receive().await.is_ok() {} })),
        )
        .await;
    })
    .await;
    cluster.members.signal(frozen, Signal::CONT);
    let height = cluster.members.height().await;
    let has_caught_up = || async {
        status_code(&direct[frozen], "/health/ready").await == 200
            && cluster.members.height_of(frozen).await > height
    };
    cluster.members.until("a member that has caught up", has_caught_up).await;

    let leader = cluster.leader().await.0;
    let survivor = &direct[(leader + 1) % direct.len()];
    let orphan = direct[leader].get("eth_newBlockFilter", json!([])).await;
    let installed_by = direct[leader].height().await;
    let (filter, mut last) = (survivor.get("eth_newBlockFilter", json!([])).await, None);
    under_load(eth, &keys, &mut nonces, async {
        follow(eth, &filter, &mut last, survivor.height().await + 3).await;
        let height = survivor.height().await + 5;
        tokio::join!(follow(eth, &filter, &mut last, height), cluster.members.kill(leader));
    })
    .await;
    // A slow election takes the survivors out of the rotation for web sockets.
    until_up(&cluster, &proxy, &[1, 2].map(|offset| (leader + offset) % direct.len())).await;
    // The filter of the dead member continues from its copy.
    let missed = eth.get("eth_getFilterChanges", json!([orphan])).await;
    let first = eth.get("eth_getBlockByNumber", json!([format!("{:#x}", installed_by + 1), false])).await;
    assert!(missed.as_array().expect("a list").contains(&first["hash"]), "{missed}");
    for _ in &direct {
        heads(eth).await.notification().await.expect("a new block");
    }
    // A repeat of a mined transaction is no error.
    let first = keys[0].transfer(EthCluster::CHAIN_ID, 0, Address::ZERO, U256::ONE, MAX_FEE);
    assert_eq!(
        eth.get("eth_sendRawTransaction", json!([first])).await,
        json!(alloy_primitives::keccak256(&first))
    );

    // The last member has no quorum.
    cluster.members.kill((leader + 2) % direct.len()).await;
    for eth in [survivor, eth] {
        cluster
            .members
            .until("a failing check", || async { status_code(eth, "/health/ready").await == 503 })
            .await;
    }
    assert_eq!(status_code(survivor, "/health/live").await, 200);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_devnets_url_survives_the_kill_that_it_suggests() {
    let (directory, port) = (tempfile::tempdir().expect("a temporary directory"), free_ports(40));
    let flags = ["--engine", "evm", "--nodes", "3", "--sample"];
    let mut devnet = Devnet::start(&directory.path().join("net"), port, &flags);
    let (announced, eth) = (devnet.event("url").await, Eth::new(port + 1));
    let url = format!("http://{}", eth.server());
    assert_eq!([&announced["url"], &announced["ws"]], [&url, &format!("ws://{}", eth.server())]);
    let sample = devnet.event("sample").await;
    assert!(sample["curl"].as_str().is_some_and(|curl| curl.ends_with(&url)), "{sample}");

    let client = baton_ports::http::bare().no_proxy().build().expect("a client");
    let get = async |path: &str| {
        let response = client.get(format!("{url}{path}")).send().await.expect("the devnet answers");
        response.text().await.expect("text")
    };
    // While both followers lag, the proxy prefers the leader, whose sockets end with it.
    let reaches_a_follower = async || get("/raft/node").await.contains(r#""role":"follower""#);
    let on_a_follower = async {
        loop {
            while !reaches_a_follower().await {}
            let opened = (heads(&eth).await, eth.get("eth_newBlockFilter", json!([])).await);
            if reaches_a_follower().await {
                break opened;
            }
        }
    };
    let (mut socket, filter) = timeout(PATIENCE, on_a_follower).await.expect("a follower is ready");
    let mut last = None;

    let leader = sample["kill"].as_str().and_then(|kill| kill.strip_prefix("kill -9 ")?.parse().ok());
    kill_process(leader.and_then(Pid::from_raw).expect("a kill is suggested"), Signal::KILL)
        .expect("it runs");
    let key = Key::new(FIRST_KEY).expect("a constant is a key");
    transfer(&eth, baton_devtools::devnet::plan::ETH_CHAIN_ID, &key, 1).await;
    let height = eth.height().await + 1;
    while quantity::<u64>(&socket.notification().await.expect("the socket stays open")["number"]) < height {}
    timeout(PATIENCE, follow(&eth, &filter, &mut last, height)).await.expect("the filter continues");
    assert!(get("/").await.contains("<html"));

    devnet.signal(Signal::TERM);
    assert_eq!(devnet.end().await.1.code(), Some(0));
}
