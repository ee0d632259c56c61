//! Tests nodes that restore the engine's state from a snapshot instead of replaying the chain.
//!
//! In this file, "snapshot" means a state snapshot, unless a comment names a Raft snapshot.

use std::time::Duration;

use baton_messages::cluster::MemberChange;
use baton_messages::snapshot::{SnapshotAnswer, SnapshotRequest};
use baton_messages::types::Height;
use baton_storage::Snapshots;
use baton_storage::snapshots::SnapshotFiles;
use bytes::Bytes;
use sim::{Cluster, ClusterPlan, KeyPlan, P2pNet, Rotation, Sources, cluster_run, name};

use super::highest_tip;
use super::restore::end_chain;

/// Returns a plan in which members keep only a short log. A new member therefore cannot get the old blocks
/// from log entries. It receives a Raft snapshot instead, which contains the tip.
fn plan() -> ClusterPlan {
    ClusterPlan { snapshot_after: 20, keep_entries: 10, snapshots_every: Some(40), ..ClusterPlan::default() }
}

/// Returns the height of the newest snapshot that a machine offers.
fn newest(cluster: &Cluster, index: usize) -> Option<Height> {
    let machine = cluster.machine(index);
    let files = std::sync::Arc::new(machine.snapshots.clone());
    let snapshots = Snapshots::open(files, machine.genesis.hash(), 2).expect("memory can be read");
    let offers = snapshots.offers(Height(0)).expect("they are whole");
    offers.first().map(|offer| offer.manifest.height)
}

/// Submits transactions until every member offers a snapshot at `height` or above.
fn grow(cluster: &mut Cluster, height: u64) {
    let mut number = 0;
    while (0..3).any(|index| newest(cluster, index) < Some(Height(height))) {
        let leader = cluster.wait_for_leader();
        cluster.submit(leader, &format!("key{}=value{number}", number % 50));
        cluster.pass(Duration::from_millis(40));
        number += 1;
    }
}

/// Adds a member, and waits until it runs and knows the tip.
fn join(cluster: &mut Cluster) -> usize {
    let late = cluster.join();
    cluster.until("the new member to run", |cluster| cluster.heights()[late] > Height(0));
    late
}

fn taken(cluster: &Cluster, index: usize) -> u64 {
    cluster.metrics(index).syncer.snapshot.taken.get()
}

#[test]
fn a_member_joins_through_a_snapshot_while_leaders_die() {
    cluster_run(41, |seed| {
        let mut cluster = Cluster::start_with(3, seed, plan());
        grow(&mut cluster, 160);
        let late = join(&mut cluster);
        for _ in 0..3 {
            let leader = cluster.wait_for_leader();
            cluster.kill(leader);
            cluster.pass(Duration::from_millis(350));
            cluster.restart(leader);
            cluster.pass(Duration::from_millis(350));
        }
        cluster.until("the new member to continue from a snapshot", |cluster| taken(cluster, late) > 0);
        let height = highest_tip(&cluster);
        cluster.until("the new member to follow", |cluster| {
            let executed = cluster.metrics(late).engine.height.get();
            executed >= i64::try_from(height.0 + 10).expect("small")
        });
        let (executed, tip) = (cluster.metrics(late).engine.blocks.get(), cluster.heights()[late]);
        assert!(
            executed < tip.0 / 2,
            "it executed {executed} of {tip} blocks, most of them are in the snapshot"
        );
        assert!(newest(&cluster, late).is_some(), "it offers the snapshot to others, too");
        cluster.come_to_rest();
    });
}

/// Downloaded chunks stay on disk, and the download resumes after the restart.
#[test]
fn a_member_resumes_its_snapshot_download_after_a_crash() {
    cluster_run(42, |seed| {
        let mut cluster = Cluster::start_with(3, seed, plan());
        grow(&mut cluster, 120);
        let late = join(&mut cluster);
        for _ in 0..6 {
            cluster.kill(late);
            cluster.restart(late);
            cluster.pass(Duration::from_millis(60));
        }
        let height = highest_tip(&cluster);
        cluster.until("the new member to follow", |cluster| {
            cluster.metrics(late).engine.height.get() >= i64::try_from(height.0 + 10).expect("small")
        });
        cluster.come_to_rest();
    });
}

/// No member has the old blocks. The new member can lead with only the snapshot and the later blocks.
#[test]
fn a_member_joins_a_cluster_whose_old_blocks_are_pruned() {
    cluster_run(44, |seed| {
        let plan = ClusterPlan { keep_blocks: Some(60), ..plan() };
        let mut cluster = Cluster::start_with(3, seed, plan);
        grow(&mut cluster, 200);
        cluster.until("old blocks to go", |cluster| {
            (0..3).all(|index| cluster.reader(index).pruned() > Height(100))
        });
        assert_eq!(cluster.reader(0).block(Height(50)), Ok(None));
        let late = join(&mut cluster);
        cluster.until("the new member to be complete", |cluster| {
            let reader = cluster.reader(late);
            taken(cluster, late) > 0 && reader.missing() == Ok(None) && reader.pruned() > Height(100)
        });
        cluster.change_at_leader(&MemberChange::Promote(vec![name(late)]));
        cluster.elect(late);
        let height = highest_tip(&cluster);
        cluster.reach_everywhere(height.0 + 20);
    });
}

#[test]
fn a_witness_joins_a_cluster_that_has_pruned() {
    cluster_run(42, |seed| {
        let plan = ClusterPlan { keep_blocks: Some(60), witness: Some(3), ..plan() };
        let mut cluster = Cluster::start_with(3, seed, plan);
        grow(&mut cluster, 200);
        cluster.until("old blocks to go", |cluster| {
            (0..3).all(|index| cluster.reader(index).pruned() > Height(100))
        });
        let late = join(&mut cluster);
        cluster.until("the witness to be complete", |cluster| cluster.reader(late).missing() == Ok(None));
        cluster.change_at_leader(&MemberChange::Promote(vec![name(late)]));
        assert!(cluster.reader(late).pruned() > Height(100));
    });
}

/// Every member's newest snapshot is corrupt. The joining member must skip any data that does not match its
/// hash, and must still catch up.
#[test]
fn a_joining_member_catches_up_despite_corrupt_snapshots() {
    cluster_run(43, |seed| {
        let mut cluster = Cluster::start_with(3, seed, plan());
        grow(&mut cluster, 120);
        for index in 0..3 {
            for pick in 0..8 {
                cluster.machine(index).snapshots.damage(pick);
            }
        }
        let late = join(&mut cluster);
        let height = highest_tip(&cluster);
        cluster.until("the new member to follow", |cluster| {
            cluster.metrics(late).engine.height.get() >= i64::try_from(height.0 + 10).expect("small")
        });
        cluster.come_to_rest();
    });
}

/// Starts a cluster with gossip, and produces blocks until every member offers a snapshot at height `blocks`
/// or above. Then starts a full node.
fn beside_a_full_node(seed: u64, blocks: u64, prepare: impl FnOnce(&P2pNet)) -> (Cluster, P2pNet) {
    let net = P2pNet::new(seed);
    let mut cluster = Cluster::start_with(3, seed, ClusterPlan { p2p: Some(net.clone()), ..plan() });
    grow(&mut cluster, blocks);
    prepare(&net);
    cluster.add_full(Sources { peers: true, da: true }, false);
    cluster.start_full();
    (cluster, net)
}

/// Returns the numbers of snapshots that the full node has installed and refused.
fn taken_by_full(cluster: &Cluster) -> (u64, u64) {
    let count = |node: std::rc::Rc<sim::FollowingNode>| {
        let metrics = &node.metrics.driver.snapshot;
        (metrics.taken.get(), metrics.refused.get())
    };
    cluster.full_node().map_or((0, 0), count)
}

/// Waits until the full node has installed a snapshot and caught up.
fn follow_from_a_snapshot(cluster: &mut Cluster) {
    cluster.until("the full node to continue from a snapshot", |cluster| taken_by_full(cluster).0 > 0);
    let height = highest_tip(cluster);
    cluster.until("the full node to follow", |cluster| {
        cluster.full_node().is_some_and(|node| {
            let reader = node.reader();
            reader.tip().height > Height(height.0 + 10) && reader.da_progress().included >= height
        })
    });
}

#[test]
fn a_full_node_joins_through_a_snapshot_of_its_peers() {
    cluster_run(45, |seed| {
        let (mut cluster, _) = beside_a_full_node(seed, 160, |_| {});
        follow_from_a_snapshot(&mut cluster);
        let node = cluster.full_node().expect("it runs");
        let (executed, reader) = (node.metrics.engine.blocks.get(), node.reader());
        let tip = reader.tip().height;
        assert!(executed < tip.0 / 2, "it executed {executed} of {tip} blocks");
        assert!(reader.pruned() >= Height(119), "older blocks count as removed: {}", reader.pruned());
        assert_eq!(reader.block(Height(50)), Ok(None));
        cluster.until("proven links", |cluster| {
            cluster.full_node().is_some_and(|node| !node.reader().has_unproven_links())
        });
        cluster.come_to_rest();
    });
}

#[test]
fn a_full_node_takes_only_snapshots_of_the_trusted_key() {
    // Each case has the first height of the second key, whether the node trusts that key, and the result.
    for (from, trusts_second, imports) in [(10, true, true), (10, false, false), (9_000, true, false)] {
        cluster_run(45, move |seed| {
            let keys = KeyPlan { rotations: vec![Rotation { from, key: 1 }], ..KeyPlan::default() };
            let (net, sources) = (P2pNet::new(seed), Sources { peers: true, da: false });
            let mut cluster =
                Cluster::start_with(3, seed, ClusterPlan { p2p: Some(net.clone()), keys, ..plan() });
            grow(&mut cluster, 40);
            if trusts_second {
                cluster.add_trusting_full(sources, Height(from));
            } else {
                cluster.add_full(sources, false);
            }
            cluster.start_full();
            cluster
                .until("a block", |cluster| cluster.full_node().is_some_and(|node| node.tip().height.0 > 45));
            let first = cluster.full_node().expect("it runs").reader().header(Height(1)).expect("readable");
            assert_eq!(first.is_none(), imports, "from {from}, trusted: {trusts_second}");
            assert_eq!(net.bans(), []);
        });
    }
}

#[test]
fn a_full_node_that_has_passed_its_trusted_key_trusts_the_successor() {
    cluster_run(45, |seed| {
        let keys = KeyPlan { rotations: vec![Rotation { from: 4, key: 1 }], ..KeyPlan::default() };
        let plan = ClusterPlan { p2p: Some(P2pNet::new(seed)), keys, keep_blocks: Some(60), ..plan() };
        let mut cluster = Cluster::start_with(3, seed, plan);
        cluster.add_trusting_full(Sources { peers: true, da: false }, Height(1));
        cluster.start_full();
        // With a longer history, the node would keep its blocks and wait for a source (P15).
        cluster.until("the rotation", |cluster| cluster.full_is_level(Height(6)));
        let first_verified =
            |cluster: &Cluster| cluster.full_node().expect("it runs").reader().first_verified();
        assert_eq!(first_verified(&cluster), None);
        cluster.crash_full(baton_storage::memory::Keep::All);

        // Only the second key has signed the remaining snapshots, and no peer has the blocks before them.
        grow(&mut cluster, 200);
        cluster.until("pruning", |cluster| (0..3).all(|index| cluster.reader(index).pruned() > Height(100)));
        cluster.start_full();
        cluster.until("the full node to continue from a snapshot", |cluster| taken_by_full(cluster).0 > 0);
        // Without DA, the node's blocks do not become final.
        let height = Height(highest_tip(&cluster).0 + 10);
        cluster.until("the full node to follow", |cluster| {
            cluster.full_node().is_some_and(|node| node.reader().tip().height > height)
        });
        assert!(first_verified(&cluster) > Some(Height(100)));
    });
}

/// Lets a full node follow a new chain, and checks that it has every block after an `outage`.
fn keeps_its_blocks_after(sources: Sources, outage: fn(&mut Cluster, &P2pNet)) {
    cluster_run(49, move |seed| {
        let net = P2pNet::new(seed);
        let mut cluster = Cluster::start_with(3, seed, ClusterPlan { p2p: Some(net.clone()), ..plan() });
        cluster.add_full(sources, false);
        cluster.start_full();
        cluster.until("some history", |cluster| cluster.full_is_level(Height(60)));
        outage(&mut cluster, &net);
        let height = highest_tip(&cluster);
        cluster.start_full();
        cluster.until("the full node to follow", |cluster| cluster.full_is_level(height));
        let reader = cluster.full_node().expect("it runs").reader().clone();
        assert_eq!((taken_by_full(&cluster).0, reader.pruned()), (0, Height(0)));
        assert!(matches!(reader.block(Height(50)), Ok(Some(_))), "no block was removed");
        cluster.come_to_rest();
    });
}

#[test]
fn a_full_node_with_stored_blocks_does_not_skip_to_a_snapshot() {
    keeps_its_blocks_after(Sources { peers: true, da: true }, |cluster, _| {
        cluster.crash_full(baton_storage::memory::Keep::All);
        grow(cluster, 160);
    });
}

#[test]
fn a_power_cut_does_not_make_a_full_node_new() {
    keeps_its_blocks_after(Sources { peers: true, da: false }, |cluster, _| {
        cluster.crash_full(baton_storage::memory::Keep::None);
        grow(cluster, 160);
    });
}

#[test]
fn a_full_node_on_the_live_chain_is_no_longer_new() {
    keeps_its_blocks_after(Sources { peers: true, da: false }, |cluster, net| {
        net.set_away("full", true);
        grow(cluster, 160);
        net.set_away("full", false);
    });
}

#[test]
fn a_full_node_that_joined_by_a_snapshot_keeps_its_blocks() {
    cluster_run(45, |seed| {
        let (mut cluster, _) = beside_a_full_node(seed, 160, |_| {});
        follow_from_a_snapshot(&mut cluster);
        let height = Height(highest_tip(&cluster).0 + 50);
        cluster.until("some history", |cluster| cluster.full_is_level(height));
        let pruned = |cluster: &Cluster| cluster.full_node().expect("it runs").reader().pruned();
        let before = pruned(&cluster);
        cluster.crash_full(baton_storage::memory::Keep::All);
        grow(&mut cluster, height.0 + 120);
        let height = highest_tip(&cluster);
        cluster.start_full();
        cluster.until("the full node to follow", |cluster| cluster.full_is_level(height));
        assert!(before > Height(0) && pruned(&cluster) == before, "P15: it had the blocks above {before}");
    });
}

#[test]
fn an_outage_erases_no_history_however_short() {
    cluster_run(49, move |seed| {
        let net = P2pNet::new(seed);
        let mut cluster = Cluster::start_with(3, seed, ClusterPlan { p2p: Some(net), ..plan() });
        cluster.add_full(Sources { peers: true, da: false }, false);
        cluster.start_full();
        cluster.until("a state", |cluster| cluster.full_is_level(Height(3)));
        cluster.crash_full(baton_storage::memory::Keep::All);
        grow(&mut cluster, 80);
        let height = highest_tip(&cluster);
        cluster.start_full();
        cluster.until("the full node to follow", |cluster| cluster.full_is_level(height));
        assert_eq!(taken_by_full(&cluster), (0, 0));
    });
}

#[test]
fn a_full_node_passes_over_a_snapshot_that_no_source_can_serve() {
    cluster_run(47, |seed| {
        let net = P2pNet::new(seed);
        let plan = ClusterPlan { p2p: Some(net.clone()), keep_blocks: Some(100), ..plan() };
        let mut cluster = Cluster::start_with(3, seed, plan);
        grow(&mut cluster, 160);
        cluster.reach_everywhere(highest_tip(&cluster).0 + 5);
        let tip = end_chain(&mut cluster);
        let newest = newest(&cluster, 0).expect("it has one");
        for index in 0..3 {
            cluster.machine(index).snapshots.write(newest, "000000", b"damaged").expect("memory takes it");
        }
        cluster.add_full(Sources { peers: true, da: false }, false);
        cluster.start_full();
        cluster.until("the full node to follow", |cluster| cluster.full_is_level(tip));
        assert_eq!((taken_by_full(&cluster), net.bans()), ((1, 0), vec![]));
        assert!(cluster.full_node().expect("it runs").reader().pruned() < newest);
    });
}

/// Returns the peers that the full node has banned.
fn banned(net: &P2pNet) -> Vec<String> {
    let bans = net.bans().into_iter().filter(|(by, _)| &*by.0 == "full");
    bans.map(|(_, peer)| peer.to_string()).collect()
}

#[test]
fn a_peer_that_sends_a_wrong_snapshot_chunk_is_banned() {
    cluster_run(46, |seed| {
        let (mut cluster, net) = beside_a_full_node(seed, 160, |net| {
            for index in 0..2 {
                net.meddle(&name(index), |_, answer| match answer {
                    SnapshotAnswer::Chunk(Some(_)) => {
                        Some(SnapshotAnswer::Chunk(Some(Bytes::from_static(b"garbage"))))
                    }
                    answer => Some(answer),
                });
            }
        });
        follow_from_a_snapshot(&mut cluster);
        let banned = banned(&net);
        assert!(banned.contains(&name(0)) || banned.contains(&name(1)), "{banned:?}");
        assert_eq!(taken_by_full(&cluster), (1, 0));
        cluster.come_to_rest();
    });
}

/// Two of three peers offer a snapshot with a forged state. The header in their offer is genuine and signed
/// by the proposer.
#[test]
fn a_full_node_refuses_a_forged_snapshot_and_bans_its_senders() {
    cluster_run(48, |seed| {
        let (mut cluster, net) = beside_a_full_node(seed, 160, |net| {
            for index in 0..2 {
                net.meddle(&name(index), |_, answer| match answer {
                    SnapshotAnswer::Offers(mut offers) => {
                        for offer in &mut offers {
                            offer.manifest.chunks.pop();
                        }
                        Some(SnapshotAnswer::Offers(offers))
                    }
                    answer => Some(answer),
                });
            }
        });
        follow_from_a_snapshot(&mut cluster);
        let (taken, refused) = taken_by_full(&cluster);
        assert!(taken == 1 && refused > 0, "{taken} taken, {refused} refused");
        assert_eq!(banned(&net).len(), 2);
        cluster.come_to_rest();
    });
}

/// Downloaded chunks are kept, so the download resumes with another peer and after a restart.
#[test]
fn a_snapshot_download_resumes_after_peer_and_node_failures() {
    for seed in 0..3 {
        cluster_run(seed, |seed| {
            // The third peer serves chunks only after the crashes, so that they all interrupt the download.
            let (mut cluster, net) = beside_a_full_node(seed, 160, |net| {
                for index in 0..3 {
                    let mut left = if index < 2 { 2 } else { 0 };
                    net.meddle(&name(index), move |request, answer| match request {
                        SnapshotRequest::Offers { .. }
                        | SnapshotRequest::History(_)
                        | SnapshotRequest::Rules => Some(answer),
                        SnapshotRequest::Chunk { .. } if left > 0 => {
                            left -= 1;
                            Some(answer)
                        }
                        SnapshotRequest::Chunk { .. } => None,
                    });
                }
            });
            for _ in 0..5 {
                cluster.pass(Duration::from_millis(300));
                cluster.crash_full(baton_storage::memory::Keep::None);
                cluster.start_full();
            }
            net.meddle(&name(2), |_, answer| Some(answer));
            follow_from_a_snapshot(&mut cluster);
            cluster.come_to_rest();
        });
    }
}
