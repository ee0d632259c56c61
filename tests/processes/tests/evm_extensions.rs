//! Tests `config.evolve` in running nodes.

use std::path::Path;

use alloy_primitives::{Address, U256, b256};
use baton_evm_engine::Chain;
use baton_evm_engine::dev::Key;
use baton_evm_engine::rules::protections;
use serde_json::json;
use sim::process::{CALM_FLAGS, Eth, EthCluster, Follower, Site, Wish, baton, free_ports, quantity};

/// The hashes were computed from the files by a separate program, and have not been compared with the live chains.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn edens_genesis_files_start_with_their_hashes() {
    let Some(directory) = std::env::var_os("BATON_EDEN") else {
        let reason = "BATON_EDEN does not name the directory with Eden's genesis files";
        return sim::skip("edens_genesis_files_start_with_their_hashes", "eden", reason);
    };
    for (network, hash) in [
        ("mainnet", b256!("0x3847d64000fab3d4f5c9cbe0257a73d88f8bb38e625fcee3ca0e266f53101795")),
        ("testnet", b256!("0x915128c096aac37917bd6b987190ee22d9f1c8421b990c5896a6b300795fab90")),
    ] {
        let text = std::fs::read_to_string(Path::new(&directory).join(network).join("ev-reth.genesis.json"));
        let text = text.expect("the file is there");
        // A new chain needs the protective rules, which do not affect block 0.
        let missing = Chain::read(&text).expect("it is valid").missing_protections();
        let file = tempfile::NamedTempFile::new().expect("a temporary file");
        std::fs::write(&file, protections::add(&text, &missing).expect("it is valid"))
            .expect("it is written");
        let eth = Eth::new(free_ports(1));
        let (genesis, address) =
            (format!("--eth.genesis={}", file.path().display()), format!("--eth.address={}", eth.server()));
        let site = Site::made_with(
            &["--engine.kind=evm", "--evnode.node.block_time=100ms", &genesis, &address],
            &["--fund-dev-accounts"],
        )
        .await;
        let node = site.started().await;
        let has_child = || async {
            let block = eth.ask("eth_getBlockByNumber", json!(["0x1", false])).await;
            block.is_ok_and(|block| block.is_object())
        };
        site.until("block 1", has_child).await;
        assert_eq!([&eth.block(0).await["hash"], &eth.block(1).await["parentHash"]], [&json!(hash); 2]);
        node.terminate().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_without_a_scheduled_rule_stops_before_it() {
    let (sender, sink) = (Key::of(0), Address::repeat_byte(0x51));
    let mut genesis = EthCluster::genesis([sender.address()]);
    let wish = Wish::of(3, &[&CALM_FLAGS[..], &["--evnode.node.block_time", "100ms"]].concat());
    let mut cluster = EthCluster::start(wish, &genesis, &[]).await;
    // During the pause, the height stays ahead of the chain however long the restarts take.
    cluster.pause().await;
    let ((forgotten, _), first) = (cluster.leader().await, cluster.members.height().await + 5);
    let updated = [(forgotten + 1) % 3, (forgotten + 2) % 3];
    genesis["config"]["evolve"] = json!({ "activationHeight": first, "baseFeeSink": sink });
    let [_, flag, _] = cluster.full_node_flags().0;
    std::fs::write(flag.trim_start_matches("--eth.genesis="), genesis.to_string())
        .expect("a file is written");
    for number in updated {
        cluster.members.terminate(number).await;
        cluster.members.start(number, &[]);
        let replies = || async { cluster.members.status(number).await.is_some() };
        cluster.members.until("a restarted member", replies).await;
    }
    let (members, named) = (&cluster.members, format!("from block {first} is unset"));
    let is_named = || async { members.command(updated[0], &["cluster", "status"]).await.1.contains(&named) };
    members.until("a status that names the rule", is_named).await;
    cluster.resume().await;

    let (eth, stopped) = (&cluster.eth[updated[0]], &cluster.eth[forgotten]);
    let has_fees = async |eth: &Eth| {
        let balance = eth.ask("eth_getBalance", json!([sink, "latest"])).await;
        balance.is_ok_and(|balance| quantity::<u128>(&balance) > 0)
    };
    let is_active = || async {
        eth.ask("eth_blockNumber", json!([])).await.is_ok_and(|height| quantity::<u64>(&height) >= first)
    };
    members.until("the activation height", is_active).await;
    let tx = sender.transfer(EthCluster::CHAIN_ID, 0, Address::ZERO, U256::ONE, 10_000_000_000);
    let is_paid = || async {
        // A repetition is refused, and so is a transaction during an election.
        let _ = eth.ask("eth_sendRawTransaction", json!([tx])).await;
        has_fees(eth).await
    };
    members.until("fees in the sink", is_paid).await;
    let reports_rule = || async {
        let status = members.answer(forgotten, "/status").await;
        status.is_some_and(|(_, status)| status.contains("lacks the cluster's rule"))
    };
    members.until("the rule in the forgotten member's status", reports_rule).await;

    // It has executed no block under the wrong rules, so it needs no rollback.
    cluster.members.terminate(forgotten).await;
    cluster.members.start(forgotten, &[]);
    cluster.members.until("the repaired member", || has_fees(stopped)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_running_chain_reports_and_schedules_a_missing_protection() {
    let mut genesis = EthCluster::genesis([]);
    genesis["config"]["evolve"] =
        json!({ "mintAdmin": Key::of(0).address(), "strictPrecompiles": false, "batchTransactions": false });
    let directory = tempfile::tempdir().expect("a temporary directory");
    let file = directory.path().join("eth-genesis.json");
    std::fs::write(&file, genesis.to_string()).expect("a file is written");
    let path = format!("--eth.genesis={}", file.display());
    let site =
        Site::new(&["--engine.kind=evm", "--eth.address=", "--evnode.node.block_time=100ms", &path]).await;
    let missing = async || site.scrape().await.value("evnode_eth_missing_protections");
    let node = site.started().await;
    site.until("three blocks", || async { site.height().await >= 3 }).await;
    assert_eq!(missing().await, Some(1.0));

    let protect = |height: &str| {
        let mut command = std::process::Command::new(baton());
        command.args(["chain", "protect", "--height", height, "--home"]).arg(site.home.root());
        command.output().expect("it runs").status.code()
    };
    assert_eq!([protect("2"), protect("1000000")], [Some(64), Some(0)]);
    site.until("the protection", || async { missing().await == Some(0.0) }).await;
    node.terminate().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_full_node_names_the_change_behind_a_snapshot() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let [mut unchanged, mut changed] = [(); 2].map(|()| EthCluster::genesis([]));
    let change =
        json!({ "height": 2, "accounts": { Address::repeat_byte(7).to_string(): { "balance": 1 } } });
    changed["config"]["evolve"] = json!({ "batchTransactions": false, "stateChanges": [change] });
    let hash = Chain::read(&changed.to_string()).expect("it is valid").state_changes()[0].hash().to_string();
    let write = |name: &str, genesis: &serde_json::Value| {
        let path = directory.path().join(name);
        std::fs::write(&path, genesis.to_string()).expect("a file is written");
        format!("--eth.genesis={}", path.display())
    };
    let common =
        ["--engine.kind=evm", "--eth.address=", "--snapshot.interval=10", "--snapshot.join_blocks=5"];
    let own = write("chain.json", &changed);
    let site = Site::new(&[&common[..], &[&own, "--node.block_time=50ms"]].concat()).await;
    let node = site.started().await;
    let has_snapshots = || async {
        site.status().await.is_some_and(|status| status["retention"]["snapshot"].as_u64() >= Some(20))
    };
    site.until("two snapshots", has_snapshots).await;

    unchanged["config"]["evolve"] = json!({ "batchTransactions": false });
    let (own, peers) = (write("full.json", &unchanged), site.peer_address().await);
    let place =
        [("--da.namespace", "chaos-headers"), ("--da.data_namespace", "chaos-data"), ("--p2p.peers", &peers)];
    let mut full = Follower::of(&site.home.genesis(), &place, &[&common[..], &[&own]].concat()).await;
    full.start();
    let log = || std::fs::read_to_string(full.log()).expect("the log exists");
    let names_change = |line: &str| line.contains("a peer reports") && line.contains(&hash);
    full.until("the change in the log", || async { log().lines().any(names_change) }).await;
    // Only that peer has the header which announces the change.
    let stops_at_change = || async { full.status().await.to_string().contains("block 2 has a state change") };
    full.until("the block of the change", stops_at_change).await;
    assert!(!log().contains("wrong snapshot"), "{}", full.tail());
    full.terminate().await;

    write("full.json", &changed);
    full.start();
    full.execute(30).await;
    full.terminate().await;
    node.terminate().await;
}
