//! Tests that concurrent transactions and the notes on DA share quorum rounds, and that nothing waits for long.

use std::time::Duration;

use alloy_primitives::{Address, U256};
use baton_evm_engine::dev::Key;
use baton_messages::cluster::Pause;
use baton_messages::command::Command;
use baton_messages::raft::Record;
use baton_messages::sequencer::{PostTxs, Receipt};
use baton_messages::types::{Grant, Height, Tx};
use sim::evm::EvmChain;
use sim::history::History;
use sim::{ChainApp, Cluster, ClusterPlan, SimApp, cluster_run};

const MS: Duration = Duration::from_millis(1);

/// Starts an Ethereum chain whose log does not grow. Also returns its leader.
fn paused(seed: u64) -> (Cluster, usize) {
    let mut plan = ClusterPlan {
        app: ChainApp::new(EvmChain),
        pools: EvmChain.pools(&History::calm(seed)),
        ..ClusterPlan::default()
    };
    plan.weather.max_ms = 1;
    let mut cluster = Cluster::start_with(3, seed, plan);
    cluster.reach_everywhere(5);
    let (leader, pause) = (cluster.wait_for_leader(), Pause { reason: "scripted".to_owned() });
    let paused = cluster.ask(leader, |node| async move { node.ports().pause.send(pause).await });
    paused.expect("it runs").expect("raft replies").expect("it leads");
    cluster.pass(Duration::from_secs(3));
    (cluster, leader)
}

/// Posts pairs of transfers to each of `members`, each pair after the reply to the last.
fn post_pairs(cluster: &mut Cluster, members: &[usize], pairs: u64) {
    let mut clients = Vec::new();
    for &member in members {
        let key = Key::of(member.try_into().expect("it is small"));
        let transfer = |nonce| Tx(key.transfer(31_337, nonce, Address::ZERO, U256::ONE, 100_000_000_000).0);
        let txs: Vec<Tx> = (0..2 * pairs).map(transfer).collect();
        txs.iter().for_each(|tx| cluster.machine(member).oracle.attempt(tx));
        clients.push(cluster.begin(member, |node| async move {
            for pair in txs.chunks(2) {
                let post = PostTxs { txs: pair.to_vec(), since: None };
                let reply = node.ports().sequencer.post_txs.send(post).await.expect("the member runs");
                let queued = pair.iter().map(|tx| Receipt::Queued(tx.hash())).collect();
                assert_eq!(reply.map(|posted| posted.receipts), Ok(queued));
            }
        }));
    }
    cluster.until("all replies", |_| clients.iter().all(|client| client.borrow().is_some()));
}

#[test]
fn the_clients_of_three_members_share_log_entries() {
    cluster_run(1, |seed| {
        let (mut cluster, leader) = paused(seed);
        let applied = |cluster: &Cluster| cluster.reader(leader).applied().expect("it has a log").0.0;
        let before = applied(&cluster);
        post_pairs(&mut cluster, &[0, 1, 2], 20);
        let entries = applied(&cluster) - before;
        assert!(entries <= 20 + 4, "{entries} entries for 20 posts from each member");
    });
}

#[test]
fn a_result_of_da_waits_for_another_entry_only_after_a_transaction() {
    cluster_run(1, |seed| {
        let (mut cluster, leader) = paused(seed);
        post_pairs(&mut cluster, &[leader], 1);
        for expected in [MS * 40..MS * 65, Duration::ZERO..MS * 15] {
            let began = cluster.elapsed();
            cluster.record(leader, Command::Included(Height(1))).expect("it is recorded");
            let took = cluster.elapsed() - began;
            assert!(expected.contains(&took), "{took:?} instead of {expected:?}");
        }
    });
}

#[test]
fn an_empty_block_takes_one_round_with_the_notes_on_da() {
    cluster_run(1, |seed| {
        let mut cluster = Cluster::start(3, seed);
        cluster.reach_everywhere(20);
        let leader = cluster.wait_for_leader();
        let (syncs, first) = (cluster.machine(leader).disk.syncs(), cluster.heights()[leader].0);
        cluster.reach(first + 100);
        let syncs = cluster.machine(leader).disk.syncs() - syncs;
        assert!(syncs <= 120, "{syncs} syncs for 100 blocks");
        let included = cluster.reader(leader).da_progress().included;
        assert!(included.0 >= first + 85, "DA has block {included} of {}", first + 100);
    });
}

#[test]
fn a_held_note_is_dropped_if_its_sender_stops_waiting() {
    for (patience, entries) in [(MS * 10, 0), (MS * 100, 1)] {
        cluster_run(1, move |seed| {
            let (mut cluster, leader) = paused(seed);
            post_pairs(&mut cluster, &[leader], 1);
            let (applied, term) = cluster.reader(leader).applied().expect("it has a log");
            let record = Record { grant: Grant { term }, command: Command::Included(Height(1)) };
            cluster.begin(leader, move |node| async move {
                node.ports().raft.record.send(record).timeout(patience).await.is_ok()
            });
            cluster.pass(Duration::from_secs(1));
            assert_eq!(cluster.reader(leader).applied().map(|(index, _)| index.0), Some(applied.0 + entries));
        });
    }
}
