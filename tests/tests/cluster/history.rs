//! Tests that nodes of an Ethereum chain fetch the history below their snapshot.

mod forged;
mod large;
mod restored;

use std::sync::Arc;
use std::time::Duration;

use baton_actors::retention::history::Metrics;
use baton_messages::cluster::{MemberChange, Pause, Resume};
use baton_messages::history::{CompareHistory, HistoryItem};
use baton_messages::snapshot::SnapshotAnswer;
use baton_messages::types::Height;
use baton_storage::Snapshots;
use sim::evm::EvmChain;
use sim::{ChainApp, Cluster, ClusterPlan, KeyPlan, P2pNet, Rotation, Sender, Sources, cluster_run, name};

/// Height of the first snapshot. It leaves out blocks 1 to 24.
const SNAPSHOT: u64 = 280;

/// Starts three members with one transfer in an early block, and waits until all offer a snapshot.
fn with_a_snapshot(seed: u64, plan: ClusterPlan) -> Cluster {
    with_a_snapshot_of(ChainApp::new(EvmChain), seed, plan)
}

fn with_a_snapshot_of(app: ChainApp, seed: u64, plan: ClusterPlan) -> Cluster {
    let tx = app.tx(Sender::Sitting(0), 0, String::new());
    let plan = ClusterPlan {
        app,
        block_time: Duration::from_millis(20),
        snapshot_after: 20,
        keep_entries: 10,
        snapshots_every: Some(SNAPSHOT),
        ..plan
    };
    let mut cluster = Cluster::start_with(3, seed, plan);
    cluster.reach_everywhere(1);
    let leader = cluster.wait_for_leader();
    cluster.submit_tx(leader, tx);
    cluster.reach(SNAPSHOT);
    cluster.until("a snapshot on every member", |cluster| {
        (0..3).map(|index| cluster.machine(index)).all(|machine| {
            let snapshots = Snapshots::open(Arc::new(machine.snapshots.clone()), machine.genesis.hash(), 2);
            snapshots.is_ok_and(|snapshots| snapshots.newest().is_some())
        })
    });
    cluster
}

/// Adds a member, and waits until it has imported a snapshot.
fn join(cluster: &mut Cluster) -> usize {
    let late = cluster.join();
    cluster.until("the new member to run", |cluster| cluster.heights()[late] > Height(0));
    cluster.until("an imported snapshot", |cluster| cluster.metrics(late).syncer.snapshot.taken.get() > 0);
    late
}

/// Waits until a member has fetched all history.
fn wait_for_history(cluster: &mut Cluster, index: usize) {
    cluster.until("fetched history", |cluster| is_complete(&cluster.metrics(index).history));
}

fn is_complete(metrics: &Metrics) -> bool {
    metrics.blocks.get() > 0 && (metrics.first.get(), metrics.left.get()) == (1, 0)
}

/// The final check of the app reads every block record and index entry on every machine.
#[test]
fn history_outlives_the_members_that_executed_it() {
    cluster_run(51, |seed| {
        let mut cluster = with_a_snapshot(seed, ClusterPlan::default());
        for (old, successor) in [(0, 1), (1, 3), (2, 3)] {
            let new = join(&mut cluster);
            wait_for_history(&mut cluster, new);
            cluster.elect(successor);
            cluster.change_at_leader(&MemberChange::Replace { old: name(old), new: name(new) });
            cluster.kill(old);
        }
        let last = join(&mut cluster);
        wait_for_history(&mut cluster, last);
        let views =
            cluster.ask(last, |node| async move { node.ports().compare_history.send(CompareHistory).await });
        assert_eq!(views.expect("it runs").expect("raft replies")[&name(last)].first, Height(1));
        cluster.check();
    });
}

#[test]
fn a_returning_member_keeps_its_receipts() {
    cluster_run(53, |seed| {
        let mut cluster = with_a_snapshot(seed, ClusterPlan::default());
        cluster.elect(0);
        cluster.kill(2);
        cluster.reach(2 * SNAPSHOT + 100);
        cluster.restart(2);
        let goal = (2 * SNAPSHOT + 100).cast_signed();
        cluster.until("the member to run", |cluster| cluster.heights()[2] > Height(2 * SNAPSHOT));
        cluster.until("its execution", |cluster| cluster.metrics(2).syncer.height.get() > goal);
        assert_eq!(cluster.metrics(2).syncer.snapshot.taken.get(), 0);
    });
}

#[test]
fn a_full_node_passes_over_peers_with_false_history() {
    // The last byte belongs to the receipts.
    passes_over(|item| item.record = [&item.record[..item.record.len() - 1], &[0xc1]].concat().into());
}

#[test]
fn a_full_node_passes_over_peers_with_false_signatures() {
    passes_over(|item| item.block.iter_mut().for_each(|block| block.signature = Some(vec![7; 64].into())));
}

#[test]
fn a_full_node_learns_earlier_keys_with_the_history() {
    cluster_run(54, |seed| {
        let rotations = vec![Rotation { from: 10, key: 1 }, Rotation { from: 100, key: 2 }];
        let (net, keys) = (P2pNet::new(seed), KeyPlan { rotations, ..KeyPlan::default() });
        let mut cluster =
            with_a_snapshot(seed, ClusterPlan { p2p: Some(net.clone()), keys, ..ClusterPlan::default() });
        cluster.add_trusting_full(Sources { peers: true, da: false }, Height(SNAPSHOT));
        cluster.start_full();
        cluster.until("fetched history", |cluster| {
            cluster.full_node().is_some_and(|node| is_complete(&node.metrics.history))
        });
        let reader = cluster.full_node().expect("it runs").reader();
        for height in [1, 9, 10, 99, 100].map(Height) {
            let signed =
                reader.signed_header(height, &Default::default()).expect("readable").expect("stored");
            cluster.machine(0).keys.check_header(&signed, "in the history");
        }
        assert_eq!(net.bans(), []);
    });
}

/// One peer forges history, one has none, and the third serves it only after the first is banned.
fn passes_over(forge: fn(&mut HistoryItem)) {
    cluster_run(53, move |seed| {
        let net = P2pNet::new(seed);
        let mut cluster =
            with_a_snapshot(seed, ClusterPlan { p2p: Some(net.clone()), ..ClusterPlan::default() });
        net.meddle(&name(0), move |_, mut answer| {
            if let SnapshotAnswer::History(items) = &mut answer {
                items.iter_mut().for_each(forge);
            }
            Some(answer)
        });
        for index in [1, 2] {
            net.meddle(&name(index), |_, answer| match answer {
                SnapshotAnswer::History(_) => Some(SnapshotAnswer::History(vec![])),
                answer => Some(answer),
            });
        }
        // The full node would otherwise skip ahead to each later snapshot.
        cluster.reach(SNAPSHOT + 20);
        let (leader, pause) = (cluster.wait_for_leader(), Pause { reason: "one snapshot".to_owned() });
        let reply = cluster.ask(leader, |node| async move { node.ports().pause.send(pause).await });
        assert!(matches!(reply, Some(Ok(Ok(_)))), "{reply:?}");
        cluster.add_full(Sources { peers: true, da: true }, false);
        cluster.start_full();
        let banned = || net.bans().into_iter().map(|(_, peer)| peer.to_string()).collect::<Vec<_>>();
        cluster.until("a ban", |_| !banned().is_empty());
        net.meddle(&name(2), |_, answer| Some(answer));
        cluster.until("fetched history", |cluster| {
            cluster.full_node().is_some_and(|node| is_complete(&node.metrics.history))
        });
        assert_eq!(banned(), [name(0)]);
        let reader = cluster.full_node().expect("it runs").reader().clone();
        assert_eq!(reader.pruned(), Height(0));
        for height in (1..SNAPSHOT).map(Height) {
            assert_eq!(reader.block(height), cluster.reader(1).block(height));
            assert_eq!(reader.signature(height), cluster.reader(1).signature(height));
        }
        cluster.until("blocks beyond the snapshot", |cluster| cluster.full_is_level(Height(SNAPSHOT + 10)));
        let reply = cluster.ask(leader, |node| async move { node.ports().resume.send(Resume).await });
        assert!(matches!(reply, Some(Ok(Ok(_)))), "{reply:?}");
        cluster.come_to_rest();
    });
}
