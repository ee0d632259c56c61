//! Three members and a full node schedule Amsterdam while they run. They cross it under load, and lose their leader.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use alloy_consensus::TxEip1559;
use alloy_primitives::{Address, Bytes, U256, keccak256};
use baton_evm_engine::dev::Key;
use baton_evm_engine::rules::genesis::add_amsterdam;
use serde_json::{Value, json};
use sim::process::{CALM_FLAGS, Eth, EthCluster, Follower, PATIENCE, Wish, quantity};
use tokio::time::{Instant, sleep};

const SENDERS: u64 = 4;

/// The number of transactions that a sender has in flight.
const WINDOW: u64 = 10;

/// The time for the restarts, and for some load after them. On a slower machine, the fork comes with the next block.
const NOTICE: Duration = Duration::from_secs(8);

/// The time before the fork at which the leader is killed. An election takes longer.
const KILL_AHEAD: Duration = Duration::from_millis(300);

fn now() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).expect("the clock is set")
}

/// Returns a transfer to a new account, with enough gas under both rules.
fn transfer(sender: u64, nonce: u64) -> Bytes {
    Key::of(sender).raw(TxEip1559 {
        chain_id: EthCluster::CHAIN_ID,
        nonce,
        gas_limit: 250_000,
        max_fee_per_gas: 100_000_000_000,
        max_priority_fee_per_gas: 1_000_000_000,
        to: Address::from_word(keccak256(format!("{sender} {nonce}"))).into(),
        value: U256::ONE,
        ..TxEip1559::default()
    })
}

/// Sends transfers to the members in turn, and repeats them until they are mined. Returns their number.
async fn send(sender: u64, members: &[Eth], is_done: &Cell<bool>) -> u64 {
    let (mut mined, mut deadline) = (0, Instant::now() + 4 * PATIENCE);
    for member in members.iter().cycle() {
        for nonce in mined..mined + WINDOW {
            // The member may be down, or already have the transaction.
            member.ask("eth_sendRawTransaction", json!([transfer(sender, nonce)])).await.ok();
        }
        sleep(Duration::from_millis(150)).await;
        let nonce = member.ask("eth_getTransactionCount", json!([Key::of(sender).address(), "latest"])).await;
        if nonce.is_ok_and(|nonce| quantity::<u64>(&nonce) == mined + WINDOW) {
            mined += WINDOW;
            deadline = Instant::now() + 4 * PATIENCE;
            if is_done.get() {
                break;
            }
        }
        assert!(Instant::now() < deadline, "the transfers of sender {sender} are not mined");
    }
    mined
}

async fn has_transfers_in_amsterdam(node: &Eth) -> bool {
    let block = node.ask("eth_getBlockByNumber", json!(["latest", false])).await;
    block.is_ok_and(|block| block["slotNumber"].is_string() && block["gasUsed"] != "0x0")
}

/// Restarts every node with the fork, and kills the leader just before it. Returns the time of the fork.
async fn cross(cluster: &mut EthCluster, full: &mut Follower, mut genesis: Value) -> u64 {
    let has_load = || async { cluster.eth[0].nonce(Key::of(0).address(), "latest").await > 0 };
    cluster.members.until("transfers before the fork", has_load).await;
    // During the pause, the fork stays ahead of the chain however long the restarts take.
    cluster.pause().await;
    let fork = (now() + NOTICE).as_secs();
    genesis["config"]["amsterdamTime"] = json!(fork);
    let [_, flag, _] = cluster.full_node_flags().0;
    std::fs::write(flag.trim_start_matches("--eth.genesis="), genesis.to_string())
        .expect("a file is written");
    for number in 0..3 {
        cluster.members.terminate(number).await;
        cluster.members.start(number, &[]);
        let replies = || async { cluster.members.status(number).await.is_some() };
        cluster.members.until("a restarted member", replies).await;
    }
    full.terminate().await;
    full.start();
    cluster.resume().await;

    sleep((Duration::from_secs(fork) - KILL_AHEAD).saturating_sub(now())).await;
    let (leader, _) = cluster.leader().await;
    cluster.members.kill(leader).await;
    let survivor = &cluster.eth[(leader + 1) % 3];
    cluster.members.until("transfers after the fork", || has_transfers_in_amsterdam(survivor)).await;
    cluster.members.start(leader, &[]);
    fork
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_crosses_amsterdam_through_a_failover() {
    let mut genesis = EthCluster::genesis((0..SENDERS).map(|sender| Key::of(sender).address()));
    add_amsterdam(&mut genesis, 0);
    genesis["config"]["amsterdamTime"] = Value::Null;
    let wish = Wish::of(3, &[&CALM_FLAGS[..], &["--node.block_time=100ms"]].concat());
    let mut cluster = EthCluster::start(wish, &genesis, &["--eth.client_rate=0"]).await;
    let (flags, reader) = cluster.full_node_flags();
    let flags =
        [&flags.each_ref().map(String::as_str)[..], &["--eth.client_rate=0", "--da.block_time=100ms"]]
            .concat();
    let mut full = Follower::new(&cluster.members.home(0).genesis(), &cluster.members.da_url(), &flags).await;
    full.start();
    full.execute(1).await;

    let (members, is_done) = (cluster.eth.clone(), Cell::new(false));
    let load = futures::future::join_all((0..SENDERS).map(|sender| send(sender, &members, &is_done)));
    let (sent, fork) = tokio::join!(load, async {
        let fork = cross(&mut cluster, &mut full, genesis).await;
        is_done.set(true);
        fork
    });

    let height = cluster.members.height().await;
    full.execute(height).await;
    let last = reader.block(height).await;
    for member in &members {
        let agrees = || async {
            let block = member.ask("eth_getBlockByNumber", json!([last["number"], false])).await;
            block.is_ok_and(|block| block["hash"] == last["hash"])
        };
        cluster.members.until("the full node's block on every member", agrees).await;
    }
    let (mut mined, mut rules) = (0, BTreeSet::new());
    for number in 1..=height {
        let block = reader.block(number).await;
        let is_amsterdam = quantity::<u64>(&block["timestamp"]) >= fork;
        assert_eq!(block["slotNumber"] == block["number"], is_amsterdam, "block {number}");
        let receipts = reader.get("eth_getBlockReceipts", json!([block["number"]])).await;
        for receipt in receipts.as_array().expect("a list") {
            let found =
                (quantity::<u64>(&receipt["gasUsed"]), receipt["logs"].as_array().expect("a list").len());
            assert_eq!(found, if is_amsterdam { (204_600, 1) } else { (21_000, 0) }, "{receipt}");
            mined += 1;
            rules.insert(is_amsterdam);
        }
    }
    assert_eq!((mined, rules.len()), (sent.iter().sum::<u64>(), 2));
}
