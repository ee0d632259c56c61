//! Tests restores and new full nodes that begin with a snapshot of an Ethereum chain, and the return of its history.

use alloy_eips::eip2935::HISTORY_STORAGE_ADDRESS;
use alloy_primitives::U256;
use baton_actors::execution::engine::Execution;
use baton_actors::retention::archiver::Retention;
use baton_evm_engine::dev::Key;
use baton_evm_engine::rules::genesis;
use baton_evm_engine::{Chain, Config, Evm, EvmHandle};
use baton_messages::engine::EngineError;
use baton_messages::types::Tx;
use baton_storage::Backend;
use serde_json::Value;
use sim::{Bucket, SimApp};

use super::super::restore::{end_chain, imports, wait_for_restore};
use super::*;

fn plan(app: ChainApp, snapshots_every: u64) -> ClusterPlan {
    ClusterPlan {
        app,
        block_time: Duration::from_millis(20),
        snapshots_every: Some(snapshots_every),
        replay_window: 10,
        snapshot_after: 20,
        keep_entries: 10,
        ..ClusterPlan::default()
    }
}

/// The final check of the app compares every receipt with those of the lost member.
#[test]
fn a_restore_produces_first_and_rebuilds_its_history_later() {
    const WINDOW: u64 = 200;
    cluster_run(55, |seed| {
        let app = ChainApp::new(EvmChain);
        let tx = app.tx(Sender::Sitting(0), 0, String::new());
        let (mut cluster, bucket) =
            (Cluster::start_with(1, seed, plan(app.clone(), SNAPSHOT)), Bucket::default());
        cluster.machine(0).use_archive(bucket.setup(Retention::default()));
        cluster.reach(1);
        cluster.submit_tx(0, tx);
        cluster.reach(SNAPSHOT + 10);
        let tip = end_chain(&mut cluster);
        cluster.until("the upload", |_| bucket.head().last == tip && !bucket.head().snapshots.is_empty());
        let lost = cluster.machine(0);
        let stored = |cluster: &Cluster| -> Vec<_> {
            let reader = cluster.reader(0);
            (1..=tip.0)
                .map(|height| (reader.block(Height(height)), reader.signature(Height(height))))
                .collect()
        };
        let before = stored(&cluster);

        cluster.start_restore(Sources { peers: false, da: true }, vec![], WINDOW);
        wait_for_restore(&mut cluster, tip, WINDOW);
        let executed = cluster.full_node().expect("it runs").metrics.engine.blocks.get();
        // It reads the first blocks from DA until it finds the snapshot.
        assert!(imports(&cluster) == 1 && executed < tip.0 / 4, "it has executed {executed} of {tip} blocks");

        let mut cluster = cluster.finish_restore(Some(Height(1)));
        cluster.reach(tip.0 + 1);
        assert!(!is_complete(&cluster.metrics(0).history));
        end_chain(&mut cluster);
        wait_for_history(&mut cluster, 0);
        assert!(stored(&cluster) == before, "the blocks or their signatures differ");
        cluster.kill(0);
        for machine in [lost, cluster.machine(0)] {
            app.check(Arc::new(machine.disk.attach()), &machine.open().reader());
        }
    });
}

#[test]
fn a_full_node_rebuilds_its_history_from_the_archive() {
    cluster_run(55, |seed| {
        let app = ChainApp::new(EvmChain);
        let tx = app.tx(Sender::Sitting(0), 0, String::new());
        let (mut cluster, bucket) = (Cluster::start_with(1, seed, plan(app, SNAPSHOT)), Bucket::default());
        cluster.machine(0).use_archive(bucket.setup(Retention::default()));
        cluster.reach(1);
        cluster.submit_tx(0, tx);
        cluster.reach(SNAPSHOT + 10);
        let tip = end_chain(&mut cluster);
        cluster.until("the upload", |_| bucket.head().last == tip && !bucket.head().snapshots.is_empty());

        cluster.add_full(Sources { peers: false, da: false }, false);
        cluster.start_full();
        cluster.until("all receipts", |cluster| {
            cluster.full_node().is_some_and(|node| is_complete(&node.metrics.history))
        });
        assert_eq!(imports(&cluster), 1);
        let (own, member) = (cluster.full_node().expect("it runs").reader(), cluster.reader(0));
        for height in (1..SNAPSHOT).map(Height) {
            assert_eq!(own.block(height), member.block(height));
            assert_eq!(own.signature(height), member.signature(height));
        }
    });
}

/// An Ethereum chain with a genesis of its own.
struct OwnGenesis(Arc<Chain>);

impl SimApp for OwnGenesis {
    fn open(&self, state: Arc<dyn Backend>) -> Result<Box<dyn Execution>, EngineError> {
        let evm = Evm::open(state, EvmHandle::new(self.0.clone()), Config::default());
        Ok(Box::new(evm.map_err(|error| EngineError::Corrupt(error.to_string()))?))
    }

    fn tx(&self, sender: Sender, number: u64, text: String) -> Tx {
        EvmChain.tx(sender, number, text)
    }
}

fn app_with_eip_2935(has_contract: bool) -> ChainApp {
    let funds = [genesis::Fund { address: Key::of(0).address(), balance: U256::from(u128::MAX) }];
    let mut file: Value = serde_json::from_str(&genesis::new(31_337, &funds)).expect("a genesis is JSON");
    if !has_contract {
        let alloc = file["alloc"].as_object_mut().expect("a genesis has accounts");
        alloc.remove(&HISTORY_STORAGE_ADDRESS.to_string()).expect("a new genesis has the contract");
    }
    ChainApp::new(OwnGenesis(Arc::new(Chain::read(&file.to_string()).expect("a valid genesis"))))
}

#[test]
fn a_full_node_takes_a_peers_snapshot_only_with_eip_2935() {
    for has_contract in [true, false] {
        cluster_run(56, move |seed| {
            let app = app_with_eip_2935(has_contract);
            let plan = ClusterPlan { p2p: Some(P2pNet::new(seed)), ..plan(app, 100) };
            let mut cluster = Cluster::start_with(1, seed, plan);
            cluster.reach(110);
            let tip = end_chain(&mut cluster);
            cluster.add_full(Sources { peers: true, da: false }, false);
            cluster.start_full();
            cluster.until("the full node", |cluster| cluster.full_is_level(tip));
            assert_eq!(imports(&cluster), u64::from(has_contract));
        });
    }
}

#[test]
fn a_restore_takes_a_peers_snapshot_only_with_eip_2935() {
    for has_contract in [true, false] {
        cluster_run(56, move |seed| {
            let app = app_with_eip_2935(has_contract);
            let tx = app.tx(Sender::Sitting(0), 0, String::new());
            let plan = ClusterPlan { p2p: Some(P2pNet::new(seed)), keep_blocks: Some(40), ..plan(app, 20) };
            let mut cluster = Cluster::start_with(1, seed, plan);
            cluster.reach(1);
            // The headers of empty blocks would suffice without a snapshot.
            cluster.submit_tx(0, tx);
            cluster.until("the transfer", |cluster| {
                let reader = cluster.reader(0);
                let block = |height| reader.block(Height(height)).expect("the disk works");
                (1..=reader.tip().height.0).filter_map(block).any(|block| !block.txs().is_empty())
            });
            let mined = cluster.reader(0).tip().height;
            cluster.until("pruning", |cluster| cluster.reader(0).pruned() > mined);
            let tip = end_chain(&mut cluster);
            // The store's cache still has the pruned blocks.
            cluster.kill(0);
            cluster.restart(0);
            cluster.start_restore(Sources { peers: true, da: false }, vec![name(0)], 30);
            cluster.pass(Duration::from_secs(15));
            assert_eq!(imports(&cluster), u64::from(has_contract));
            if has_contract {
                wait_for_restore(&mut cluster, tip, 30);
            }
        });
    }
}
