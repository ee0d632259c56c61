//! Peers forge the last Ethereum header of a snapshot, which the snapshot's state root does not cover.

use alloy_consensus::Header;
use alloy_primitives::B256;
use baton_evm_engine::state::tables::{self, BlockRecord, Key};
use baton_messages::snapshot::{Offer, SnapshotRequest};
use baton_messages::types::Hash;
use baton_storage::state::records_in;
use bytes::Bytes;

use super::*;

const HEIGHT: Height = Height(30);

/// Returns the offer of a snapshot with a changed last header, and the changed chunk.
fn forged(snapshots: &Snapshots, forge: fn(&mut Header)) -> (Offer, Bytes) {
    let mut offer = snapshots.offer(HEIGHT).expect("readable").expect("complete");
    let chunk = (0..).zip(&mut offer.manifest.chunks).find_map(|(index, hash)| {
        let chunk = snapshots.chunk(HEIGHT, index, *hash).expect("readable")?;
        let mut records = records_in(&chunk).expect("valid").into_iter();
        let real = records.find(|record| record.key == Key::Block(HEIGHT.0).bytes())?.value;
        let mut block: BlockRecord = tables::decode("a block", &real).expect("valid");
        forge(&mut block.header);
        block.hash = block.header.hash_slow();
        let (at, mut chunk) = (chunk.windows(real.len()).position(|bytes| bytes == real)?, chunk.to_vec());
        chunk[at..at + real.len()].copy_from_slice(&tables::encode(&block));
        *hash = Hash::of(&chunk);
        Some(chunk.into())
    });
    (offer, chunk.expect("it has its last block"))
}

/// Two of three peers offer the forgery, so the full node tries it first.
fn is_refused(forge: fn(&mut Header), has_txs: bool) {
    cluster_run(55, move |seed| {
        let (net, app) = (P2pNet::new(seed), ChainApp::new(EvmChain));
        let plan = ClusterPlan {
            app: app.clone(),
            p2p: Some(net.clone()),
            snapshots_every: Some(HEIGHT.0),
            ..ClusterPlan::default()
        };
        let mut cluster = Cluster::start_with(3, seed, plan);
        cluster.reach(HEIGHT.0);
        let (leader, machine) = (cluster.wait_for_leader(), cluster.machine(0));
        if has_txs {
            cluster.submit_tx(leader, app.tx(Sender::Sitting(0), 0, String::new()));
        }
        cluster.reach(HEIGHT.0 + 15);
        let next = cluster.reader(leader).block(HEIGHT.next()).expect("readable").expect("stored");
        assert_eq!(next.txs().len(), usize::from(has_txs));
        let snapshots = Snapshots::open(Arc::new(machine.snapshots.clone()), machine.genesis.hash(), 2)
            .expect("readable");
        for index in 0..2 {
            let (offer, chunk) = forged(&snapshots, forge);
            net.meddle(&name(index), move |request, answer| {
                Some(match request {
                    SnapshotRequest::Offers { .. } => SnapshotAnswer::Offers(vec![offer.clone()]),
                    SnapshotRequest::Chunk { hash, .. } if hash == Hash::of(&chunk) => {
                        SnapshotAnswer::Chunk(Some(chunk.clone()))
                    }
                    _ => answer,
                })
            });
        }
        cluster.add_full(Sources { peers: true, da: false }, false);
        cluster.start_full();
        cluster.until("the full node", |cluster| cluster.full_is_level(Height(HEIGHT.0 + 20)));
        let metrics = cluster.full_node().expect("it runs").metrics.driver.snapshot.clone();
        assert!(metrics.refused.get() == 1 && metrics.taken.get() > 0, "{metrics:?}");
        let banned: Vec<_> = net.bans().into_iter().map(|(_, peer)| peer.to_string()).collect();
        assert_eq!(banned, [name(0), name(1)]);
    });
}

#[test]
fn a_snapshot_with_a_forged_last_header_is_refused() {
    is_refused(|header| header.timestamp += 1, false);
    is_refused(|header| header.transactions_root = B256::ZERO, true);
}

#[test]
fn a_full_node_executes_the_blocks_after_its_only_snapshot_is_refused() {
    cluster_run(57, |seed| {
        let net = P2pNet::new(seed);
        let plan = ClusterPlan {
            app: ChainApp::new(EvmChain),
            p2p: Some(net.clone()),
            snapshots_every: Some(HEIGHT.0),
            ..ClusterPlan::default()
        };
        let mut cluster = Cluster::start_with(3, seed, plan);
        cluster.reach(HEIGHT.0 + 15);
        let machine = cluster.machine(0);
        let snapshots = Snapshots::open(Arc::new(machine.snapshots.clone()), machine.genesis.hash(), 2)
            .expect("readable");
        for index in 0..3 {
            let (offer, chunk) = forged(&snapshots, |header| header.timestamp += 1);
            let offers = Vec::from_iter((index == 0).then_some(offer));
            net.meddle(&name(index), move |request, answer| {
                Some(match request {
                    SnapshotRequest::Offers { .. } => SnapshotAnswer::Offers(offers.clone()),
                    SnapshotRequest::Chunk { hash, .. } if hash == Hash::of(&chunk) => {
                        SnapshotAnswer::Chunk(Some(chunk.clone()))
                    }
                    _ => answer,
                })
            });
        }
        cluster.add_full(Sources { peers: true, da: false }, false);
        cluster.start_full();
        cluster.until("execution past the snapshot", |cluster| {
            cluster.full_node().is_some_and(|node| node.metrics.driver.height.get() > HEIGHT.0.cast_signed())
        });
        let node = cluster.full_node().expect("it runs");
        let metrics = &node.metrics.driver.snapshot;
        assert_eq!((metrics.refused.get(), metrics.taken.get(), node.reader().pruned()), (1, 0, Height(0)));
    });
}

#[test]
fn a_snapshot_without_a_trial_gives_way_to_an_older_one() {
    cluster_run(56, |seed| {
        // The root after the newer snapshot's next block has the signature of a key that the node cannot trust yet.
        let keys =
            KeyPlan { rotations: vec![Rotation { from: 2 * HEIGHT.0 + 2, key: 1 }], ..KeyPlan::default() };
        let (net, app) = (P2pNet::new(seed), ChainApp::new(EvmChain));
        let plan = ClusterPlan {
            app,
            keys,
            p2p: Some(net.clone()),
            snapshots_every: Some(HEIGHT.0),
            ..ClusterPlan::default()
        };
        let mut cluster = Cluster::start_with(3, seed, plan);
        cluster.reach(2 * HEIGHT.0 + 20);
        // A third snapshot would replace the older one.
        let (leader, pause) = (cluster.wait_for_leader(), Pause { reason: "two snapshots".to_owned() });
        let reply = cluster.ask(leader, |node| async move { node.ports().pause.send(pause).await });
        assert!(matches!(reply, Some(Ok(Ok(_)))), "{reply:?}");
        cluster.add_full(Sources { peers: true, da: false }, false);
        cluster.start_full();
        cluster.until("the full node", |cluster| cluster.full_is_level(Height(2 * HEIGHT.0 + 15)));
        let metrics = cluster.full_node().expect("it runs").metrics.clone();
        assert!(metrics.engine.blocks.get() > HEIGHT.0 + 10);
        assert_eq!((metrics.driver.snapshot.taken.get(), net.bans()), (1, vec![]));
    });
}
