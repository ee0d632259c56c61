//! Tests the floor: the height from which a cluster has every block.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use baton_actors::consensus::raft::Bootstrap;
use baton_messages::cluster::MemberChange;
use baton_messages::types::Height;
use baton_storage::memory::Keep;
use baton_storage::{Namespaces, Reader, Snapshots};
use futures::executor::block_on;
use sim::{Cluster, ClusterPlan, KeyPlan, P2pNet, Rotation, address, cluster_run, name};

use super::highest_tip;

const SECOND: Duration = Duration::from_secs(1);

pub(super) fn plan() -> ClusterPlan {
    ClusterPlan {
        snapshots_every: Some(20),
        keep_blocks: Some(24),
        replay_window: 10,
        snapshot_after: 20,
        keep_entries: 10,
        ..ClusterPlan::default()
    }
}

pub(super) fn until_all(cluster: &mut Cluster, what: &str, holds: impl Fn(&Reader) -> bool) {
    cluster.pass(SECOND);
    cluster.until(what, |cluster| cluster.up().all(|index| holds(&cluster.reader(index))));
}

/// Gives the vote of `n2` to a new member, which then produces blocks.
fn replace_and_lead(cluster: &mut Cluster) -> usize {
    cluster.kill(2);
    let new = cluster.join();
    let tip = highest_tip(cluster).0.cast_signed();
    cluster.pass(SECOND);
    cluster.until("the new member to execute", |cluster| cluster.metrics(new).syncer.height.get() > tip);
    cluster.change_at_leader(&MemberChange::Replace { old: name(2), new: name(new) });
    cluster.elect(new);
    let tip = highest_tip(cluster);
    cluster.until("finality", |cluster| cluster.reader(new).da_progress().included.0 > tip.0 + 5);
    assert_eq!(cluster.leader(), Some(new));
    new
}

#[test]
fn a_raised_retention_strands_no_new_member() {
    cluster_run(1, |seed| {
        let keep = Rc::new(Cell::new(24));
        let kept = keep.clone();
        let plan = ClusterPlan {
            adjust: Some(Rc::new(move |_, wiring| wiring.settings.keep_blocks = Some(kept.get()))),
            ..plan()
        };
        let mut cluster = Cluster::start_with(3, seed, plan);
        until_all(&mut cluster, "pruning", |reader| reader.pruned() > Height(30));
        keep.set(100_000);
        (0..3).for_each(|index| cluster.kill(index));
        (0..3).for_each(|index| cluster.restart(index));
        cluster.pass(SECOND * 5);
        let new = replace_and_lead(&mut cluster);
        until_all(&mut cluster, "the end of the backfill", |reader| reader.gaps().is_empty());
        assert_eq!(cluster.reader(new).first_height_with_body(), cluster.reader(0).floor());
    });
}

#[test]
fn a_displaced_floor_is_recorded_again() {
    cluster_run(1, |seed| {
        let mut cluster = Cluster::start_with(3, seed, super::unfinalized(plan()));
        until_all(&mut cluster, "a floor", |reader| reader.floor() > Height(30));
        cluster.displace_keys();
        until_all(&mut cluster, "a new record", |reader| reader.floor() > Height(30));
    });
}

#[test]
fn a_new_member_keeps_the_signatures_of_a_key_that_it_never_had() {
    cluster_run(1, |seed| {
        let rotations = vec![Rotation { from: 5, key: 1 }, Rotation { from: 10, key: 2 }];
        let keys = KeyPlan { rotations, ..KeyPlan::default() };
        let mut cluster = Cluster::start_with(3, seed, ClusterPlan { keys, keep_blocks: None, ..plan() });
        cluster.reach(60);
        let new = cluster.add_machine(Bootstrap::Join((0..3).map(address).collect()));
        cluster.machine(new).key_service.hold_only(&[2]);
        cluster.restart(new);
        cluster.until("the backfill", |cluster| {
            cluster.heights()[new] > Height(0) && cluster.reader(new).gaps().is_empty()
        });
        // A later repair would come too late for blocks that are due for pruning.
        for height in (1..10).map(Height) {
            assert_eq!(
                cluster.reader(new).signature(height),
                cluster.reader(0).signature(height),
                "{height}"
            );
        }
    });
}

#[test]
fn every_member_prunes_after_a_move_to_another_namespace() {
    cluster_run(2, |seed| {
        let mut cluster = Cluster::start_with(3, seed, plan());
        until_all(&mut cluster, "pruning", |reader| reader.pruned() > Height(0));
        cluster.elect(2);
        for index in 0..3 {
            cluster.kill(index);
            let store = cluster.machine(index).open();
            for text in ["first", "second"] {
                let names = Namespaces { header: text.to_owned(), data: text.to_owned(), forced: None };
                block_on(store.use_namespaces(&names)).expect("the disk works");
            }
            let pruned = store.reader().pruned();
            drop(store);
            cluster.restart(index);
            cluster.pass(SECOND * 4);
            assert!(index == 2 || cluster.reader(index).pruned() == pruned, "the leader has not moved yet");
        }
        let tip = highest_tip(&cluster);
        until_all(&mut cluster, "further pruning", |reader| reader.pruned() > tip);
    });
}

#[test]
fn a_member_prunes_again_after_an_outage_that_began_at_a_snapshot() {
    cluster_run(7, |seed| {
        let mut cluster = Cluster::start_with(3, seed, plan());
        cluster.elect(0);
        cluster.until("a snapshot without its next header", |cluster| {
            let machine = cluster.machine(2);
            let snapshots = Snapshots::open(Arc::new(machine.snapshots.clone()), machine.genesis.hash(), 2);
            snapshots.expect("memory can be read").pending() == Some(cluster.reader(2).tip().height)
        });
        cluster.kill(2);
        let tip = highest_tip(&cluster);
        until_all(&mut cluster, "pruning", |reader| reader.floor().0 > tip.0 + 100);
        cluster.restart(2);
        let tip = highest_tip(&cluster);
        until_all(&mut cluster, "further pruning", |reader| reader.pruned().0 > tip.0 + 100);
    });
}

#[test]
fn a_member_leads_while_it_fetches_older_blocks() {
    cluster_run(3, |seed| {
        let plan = ClusterPlan { keep_blocks: None, ..plan() };
        let mut cluster = Cluster::start_with(3, seed, plan);
        cluster.reach_everywhere(1);
        let absent = cluster.join();
        cluster.reach_everywhere(200);
        cluster.kill(absent);
        // The members cannot serve the first blocks, as if the chain were too long to fetch.
        for index in 0..3 {
            cluster.kill(index);
            block_on(cluster.machine(index).open().filler().prune(Height(50))).expect("the disk works");
            cluster.restart(index);
        }
        cluster.pass(SECOND * 3);
        let new = replace_and_lead(&mut cluster);
        assert_eq!(
            cluster.reader(new).gaps(),
            [(Height(1), Height(50))],
            "the absent learner holds the floor"
        );
        cluster.change_at_leader(&MemberChange::Remove(name(absent)));
        until_all(&mut cluster, "the floor", |reader| {
            reader.floor() == Height(51) && reader.gaps().is_empty()
        });
    });
}

#[test]
fn a_repair_keeps_the_disk_with_the_last_copy() {
    cluster_run(4, |seed| {
        let plan = ClusterPlan {
            adjust: Some(Rc::new(|index, wiring| wiring.settings.keep_blocks = (index != 2).then_some(24))),
            ..plan()
        };
        let mut cluster = Cluster::start_with(3, seed, plan);
        cluster.reach_everywhere(150);
        cluster.elect(0);
        cluster.edit_roster(&["members n0 n1 n2", "repair-after 2s"]).expect("a roster");
        let disks = |cluster: &Cluster| cluster.reader(0).membership().nodes().count();
        for (index, remaining) in [(1, 3), (2, 4)] {
            cluster.kill(index);
            cluster.wipe(index);
            cluster.restart(index);
            cluster.until("the empty disk to vote", |cluster| cluster.votes(index));
            cluster.pass(SECOND * 10);
            assert_eq!((disks(&cluster), cluster.reader(0).floor()), (remaining, Height(1)), "n{index}");
        }
        cluster.change_at_leader(&MemberChange::Remove(name(2)));
        until_all(&mut cluster, "the floor", |reader| reader.floor() > Height(1) && reader.gaps().is_empty());
    });
}

#[test]
fn only_the_setting_deletes_headers_and_a_witnesss_blocks() {
    cluster_run(5, |seed| {
        let mut cluster = Cluster::start_with(3, seed, ClusterPlan { witness: Some(2), ..plan() });
        cluster.reach_everywhere(350);
        assert!(
            (0..3).all(|index| cluster.reader(index).header(Height(1)).is_ok_and(|header| header.is_some()))
        );
        assert_eq!(cluster.reader(2).pruned(), Height(0));
        cluster.machine(0).prune_headers();
        (0..3).for_each(|index| cluster.kill(index));
        (0..3).for_each(|index| cluster.restart(index));
        until_all(&mut cluster, "the deletion", |reader| reader.header(Height(90)) == Ok(None));
        assert!(cluster.reader(2).pruned() < cluster.reader(2).floor());
    });
}

#[test]
fn peers_refute_a_disk_from_before_the_floor_and_a_rotation() {
    cluster_run(6, |seed| {
        let keys = KeyPlan { rotations: vec![Rotation { from: 40, key: 1 }], ..KeyPlan::default() };
        let mut cluster =
            Cluster::start_with(3, seed, ClusterPlan { keys, p2p: Some(P2pNet::new(seed)), ..plan() });
        cluster.machine(0).prune_headers();
        cluster.reach_everywhere(20);
        let image = cluster.machine(2).twin(cluster.machine(2).disk.after_crash(Keep::All));
        until_all(&mut cluster, "the deletion", |reader| reader.first_header() > Height(41));

        // The old disk reaches neither DA nor the cluster's port of a member.
        cluster.kill(2);
        cluster.restore_image(2, image);
        cluster.partition(&[2]);
        cluster.cut_da(2, true);
        cluster.restart(2);
        cluster.pass(SECOND * 10);
        let view = cluster.ask(2, async |node| node.supervisor().await).expect("it runs");
        assert!(
            view.eligibility.reasons.iter().any(|reason| reason.to_string().contains("a peer has block 39,")),
            "{view:?}"
        );
    });
}
