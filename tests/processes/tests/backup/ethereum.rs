//! Rebuilds an Ethereum cluster from a backup.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use alloy_primitives::{Address, Bytes, U256, keccak256};
use baton_evm_engine::dev::Key;
use sim::process::{Eth, EthCluster, Follower};

use super::*;

pub(super) fn transfer(sender: u64, nonce: u64) -> Bytes {
    Key::of(sender).transfer(EthCluster::CHAIN_ID, nonce, Address::ZERO, U256::ONE, 10_000_000_000)
}

pub(super) async fn cluster() -> EthCluster {
    let genesis = EthCluster::genesis((0..2).map(|number| Key::of(number).address()));
    EthCluster::start(three_members(&["--eth.client_rate=0", "--eth.min_tip=0"]), &genesis, &[]).await
}

pub(super) async fn mined(members: &Members, eth: &Eth, tx: &Bytes) {
    let has_receipt = || async {
        eth.ask("eth_getTransactionReceipt", json!([keccak256(tx)]))
            .await
            .is_ok_and(|receipt| receipt["status"] == "0x1")
    };
    members.until("a receipt", has_receipt).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_destroyed_cluster_continues_its_chain_from_a_backup() {
    let (mut cluster, directory) = (cluster().await, tempfile::tempdir().expect("a temporary directory"));
    let (backup, leader) = (directory.path().join("backup"), cluster.leader().await.0);
    let (members, eth) = (&cluster.members, &cluster.eth[leader]);
    let (flags, public) = cluster.full_node_flags();
    let peers = format!("--p2p.peers={}", members.peer_address(leader).await);
    let flags =
        [&flags.each_ref().map(String::as_str)[..], &[&peers, "--eth.client_rate=0"], &FAST[..2]].concat();
    let mut full = Follower::new(&members.home(0).genesis(), &members.da_url(), &flags).await;
    full.start();

    // This transfer waits for an earlier nonce, so only the queue has it.
    eth.get("eth_sendRawTransaction", json!([transfer(1, 1)])).await;
    let (sent, is_done) = (AtomicU64::new(0), AtomicBool::new(false));
    let load = async {
        while !is_done.load(Ordering::Relaxed) {
            let nonce = sent.load(Ordering::Relaxed);
            let refusal = eth.ask("eth_sendRawTransaction", json!([transfer(0, nonce)])).await.err();
            // An attempt that has timed out can still succeed.
            if refusal.is_none_or(|refusal| ["already known", "nonce too low"].contains(&refusal.kind())) {
                sent.store(nonce + 1, Ordering::Relaxed);
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    let back_up = async {
        mined(members, eth, &transfer(0, 5)).await;
        run_in(members.home(leader).root(), 0, &["backup", "create", show(&backup), "--with-key"]).await;
        mined(members, eth, &transfer(0, sent.load(Ordering::Relaxed) + 5)).await;
        is_done.store(true, Ordering::Relaxed);
    };
    tokio::join!(load, back_up);
    let sent = sent.into_inner();
    mined(members, eth, &transfer(0, sent - 1)).await;
    cluster.pause().await;
    let tip = eth.height().await;
    let last = eth.block(tip).await;
    full.execute(tip).await;
    let manifest: Value =
        serde_json::from_slice(&fs::read(backup.join("manifest.json")).expect("a file")).expect("JSON");
    assert!(manifest["summary"]["height"].as_u64().is_some_and(|height| height < tip), "{manifest}");
    let audit = fs::read_to_string(members.home(leader).events()).expect("an audit log");
    assert!(audit.contains("wrote a checkpoint") && !members.home(leader).checkpoint().exists());
    run(0, &["backup", "verify", show(&backup)]).await;

    // A paused cluster makes no blocks, so a restored sequencer would take it for lost.
    let peers = format!("--p2p.peers={}", full.peer_address());
    let restore = ["backup", "restore", show(&backup), &peers, "--others-are-gone"];
    run_in(&directory.path().join("too-early"), 78, &restore).await.reports("still replies");
    assert!(!directory.path().join("too-early").exists());

    let home = cluster.members.home(leader).clone();
    for number in 0..3 {
        cluster.members.kill(number).await;
        fs::remove_dir_all(cluster.members.home(number).root()).expect("the home exists");
    }
    run_in(home.root(), 0, &restore).await;
    // Files that lack a fork of the chain, as those of an older backup do, are refused by comparison with the peer.
    let file = home.root().join("config/eth-genesis.json");
    let complete = fs::read(&file).expect("the backup has the Ethereum genesis");
    let mut outdated: Value = serde_json::from_slice(&complete).expect("JSON");
    outdated["config"]["osakaTime"] = Value::Null;
    fs::write(&file, outdated.to_string()).expect("a file is written");
    run_in(home.root(), 78, &["start"]).await.reports(&full.peer_address());
    fs::write(&file, complete).expect("a file is written");
    let restored = start(home.root(), &cluster.members.log(leader));
    let (members, eth) = (&cluster.members, &cluster.eth[leader]);
    members.until("a block of the restored node", || async { members.height_of(leader).await > tip }).await;
    assert_eq!(eth.block(tip).await, last);
    // The backup's queue runs only on request.
    assert_eq!(eth.get("eth_getTransactionByHash", json!([keccak256(transfer(1, 1))])).await, Value::Null);
    let queue = home.root().join("restored-queue.txt");
    run_in(home.root(), 0, &["queue", "import", show(&queue)]).await.reports("1 queued");
    eth.get("eth_sendRawTransaction", json!([transfer(1, 0)])).await;
    eth.get("eth_sendRawTransaction", json!([transfer(0, sent)])).await;
    for node in [eth, &public] {
        for tx in [transfer(0, 0), transfer(0, sent), transfer(1, 1)] {
            mined(members, node, &tx).await;
        }
    }
    assert_eq!(restored.terminate().await, Some(0));

    // The node grows into a cluster again.
    let (members, other) = (&mut cluster.members, (leader + 1) % 3);
    let address = format!("--eth.address={}", eth.server());
    members.set_flags(leader, &["--node.catchup_timeout=0s", "--raft.enable", &address]);
    members.start(leader, &[]);
    let (joiner, config) = (members.home(other).root().to_owned(), home.root().join("config"));
    let settings = fs::read_to_string(home.config()).expect("a file");
    let passphrase = joiner.with_file_name("passphrase");
    assert!(settings.contains(show(&passphrase)) && settings.contains("genesis: \"\""), "{settings}");
    let genesis = home.genesis();
    let chain = ["--genesis", show(&genesis), "--signer-from", show(&config), "--da.namespace=chaos-headers"];
    let init = ["init", "--member", "--engine.kind=evm", "--signer.passphrase_file", show(&passphrase)];
    run_in(&joiner, 0, &[&init[..], &chain].concat()).await;
    let (join, address) =
        (members.cluster_address(leader), format!("--eth.address={}", cluster.eth[other].server()));
    members.set_flags(other, &["--raft.peers=", "--raft.join", &join, &address]);
    members.start(other, &[]);
    mined(members, &cluster.eth[other], &transfer(0, sent)).await;
}
