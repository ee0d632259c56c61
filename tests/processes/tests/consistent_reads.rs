//! Tests consistent reads on a cluster of processes, as `baton init` configures it.

use std::path::PathBuf;

use alloy_primitives::{Address, U256};
use baton_evm_engine::dev::{FIRST_KEY, Key};
use serde_json::{Value, json};
use sim::process::{CALM_FLAGS, EthCluster, Members, Wish, quantity};

fn three_members() -> Wish {
    Wish::of(3, &[&CALM_FLAGS[..], &["--evnode.node.block_time=100ms"]].concat())
}

async fn until_consistent(members: &Members) {
    // A member also reports consistent reads until it has applied its first membership.
    members.reach_everywhere(1).await;
    for number in 0..members.count() {
        let is_consistent =
            || async { members.status(number).await.is_some_and(|s| s["reads"] == "consistent") };
        members.until("consistent reads", is_consistent).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_member_has_a_receipt_that_the_leader_has_shown() {
    let key = Key::new(FIRST_KEY).expect("a constant is a key");
    let cluster = EthCluster::start(three_members(), &EthCluster::genesis([key.address()]), &[]).await;
    until_consistent(&cluster.members).await;
    for nonce in 0..15 {
        let (leader, _) = cluster.leader().await;
        let raw = key.transfer(EthCluster::CHAIN_ID, nonce, Address::ZERO, U256::ONE, 10_000_000_000);
        let receipt = &cluster.eth[leader].get("eth_sendRawTransactionSync", json!([raw, "0x7530"])).await;
        let sender = key.address();
        let checks = cluster.eth.iter().map(|eth| async move {
            let (found, height, count) = tokio::join!(
                eth.get("eth_getTransactionReceipt", json!([receipt["transactionHash"]])),
                eth.height(),
                eth.nonce(sender, "latest"),
            );
            assert_eq!((&found, count), (receipt, nonce + 1));
            assert!(height >= quantity::<u64>(&receipt["blockNumber"]));
        });
        futures::future::join_all(checks).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_a_quorum_reads_fail_and_status_answers() {
    let mut members = Members::new(three_members()).await;
    members.start_all().await;
    until_consistent(&members).await;
    let http = baton_ports::http::bare().no_proxy().build().expect("a client");
    let reply = async |request: reqwest::RequestBuilder| {
        let response = request.send().await.expect("the member answers");
        (response.status().as_u16(), response.text().await.expect("the body arrives"))
    };
    let leader = members.leader().await;
    let (follower, other) = ((leader + 1) % 3, (leader + 2) % 3);
    let (kv, rpc) = (members.kv_url(follower), members.rpc_url(follower));
    let get = |path: &str| http.get(format!("{kv}{path}"));
    let call = |method: &str, body: Value| http.post(format!("{rpc}/evnode.v1.{method}")).json(&body);
    for round in 0..5 {
        let post = http.post(format!("{}/tx?wait=executed", members.kv_url(leader)));
        assert_eq!(reply(post.body(format!("k={round}"))).await.0, 200);
        assert_eq!(reply(get("/kv?key=k")).await, (200, round.to_string()));
    }
    let is_shown = || async {
        members.command(follower, &["cluster", "status"]).await.1.contains("\nreads    consistent\n")
    };
    members.until("the read mode in `baton cluster status`", is_shown).await;

    // In this order, the follower cannot win an election between the kills.
    members.kill(other).await;
    members.kill(leader).await;
    let reads = [
        get("/kv?key=k"),
        get("/store"),
        get("/stats"),
        call("StoreService/GetState", json!({})),
        call("StoreService/GetBlock", json!({ "height": "0" })),
    ];
    for (code, body) in futures::future::join_all(reads.map(&reply)).await {
        assert!(code == 503 && body.contains("may be outdated"), "{code} {body}");
    }
    let is_unready = || async {
        members.answer(follower, "/health/ready").await.is_some_and(|(_, why)| why.contains("reads fail: "))
    };
    members.until("a member that is not ready", is_unready).await;
    assert_eq!(members.complete_status(follower).await["supervisor"]["eligible"], true);
    assert_eq!(reply(call("HealthService/Livez", json!({}))).await.0, 200);
    let (_, metrics) = members.answer(follower, "/metrics").await.expect("it answers");
    assert!(metrics.contains("evnode_reads_failures_total{"), "{metrics}");

    members.start(other, &[]);
    let is_ready =
        || async { members.answer(follower, "/health/ready").await.is_some_and(|(code, _)| code == 200) };
    members.until("a ready member", is_ready).await;
    assert_eq!(reply(get("/kv?key=k")).await, (200, "4".to_owned()));
}

/// With `BATON_OLD`, the first member runs that earlier release.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_weaker_member_shows_everywhere_and_can_lead() {
    let program = std::env::var_os("BATON_OLD").map(PathBuf::from);
    let mut members = Members::new(Wish { program, ..three_members() }).await;
    members.set_program(1, None);
    members.set_program(2, None);
    members.set_flags(2, &["--rpc.reads=local"]);
    members.start_all().await;
    for number in 0..members.count() {
        let is_shown = || async {
            let (_, page) = members.command(number, &["cluster", "status"]).await;
            let shows =
                |key| page.lines().any(|line| line.contains(key) && line.contains(r#""local" on n2"#));
            shows("rpc.reads is") && !page.contains("n2 cannot take over")
        };
        members.until("the weaker member in `baton cluster status`", is_shown).await;
    }
    let leads = || async {
        members.command(members.leader().await, &["handoff", "--to", "n2"]).await;
        members.granted().await == Some(2)
    };
    members.until("the weaker member as leader", leads).await;
    members.reach_everywhere(members.height().await + 5).await;
    assert_eq!(members.complete_status(2).await["supervisor"]["eligible"], true);
}
