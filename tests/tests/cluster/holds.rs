//! Tests that pruning never removes the last way back (P15).

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use baton_actors::retention::archiver::{Retention, Setup};
use baton_messages::cluster::{ChangeError, MemberChange};
use baton_messages::holds::{Holder, RetentionView};
use baton_messages::types::Height;
use baton_storage::snapshots::SnapshotFiles;
use sim::{Bucket, Cluster, ClusterPlan, cluster_run, name};
use tokio::sync::watch;

use super::archive::prune_unarchived;
use super::floor::{plan, until_all};
use super::highest_tip;

const SECOND: Duration = Duration::from_secs(1);

#[test]
fn a_witness_keeps_the_blocks_that_an_absent_voter_needs() {
    cluster_run(1, |seed| {
        let (feed, status) = watch::channel(RetentionView::default());
        let plan = ClusterPlan {
            witness: Some(2),
            adjust: Some(Rc::new(move |index, wiring| {
                if index == 2 {
                    wiring.retention.feed = feed.clone();
                }
            })),
            ..plan()
        };
        let mut cluster = Cluster::start_with(3, seed, plan);
        cluster.machine(0).prune_headers();
        until_all(&mut cluster, "pruning", |reader| reader.pruned() > Height(0));
        cluster.elect(0);
        let last = cluster.reader(1).tip().height;
        cluster.kill(1);
        cluster.until("a long outage", |cluster| cluster.reader(0).pruned().0 > last.0 + 60);
        let view = status.borrow().clone();
        assert_eq!(view.limit.map(|hold| hold.holder), Some(Holder::Member), "{view:?}");
        assert!(view.first_block <= last && view.pruning_stalled_seconds > 0, "{view:?}");

        let end = highest_tip(&cluster);
        cluster.kill(0);
        cluster.restart(1);
        cluster.reach(end.0 + 20);
        cluster.restart(0);
        until_all(&mut cluster, "further pruning", |reader| reader.pruned() > end);
    });
}

/// Returns a plan in which only n2 keeps the old blocks, because n0 and n1 do not wait for the archive.
fn plan_with_one_copy() -> ClusterPlan {
    ClusterPlan {
        adjust: Some(Rc::new(|index, wiring| {
            wiring.settings.keep_blocks = (index != 2).then_some(24);
            if index < 2 {
                prune_unarchived(wiring, Rc::new(Cell::new(true)));
            }
        })),
        ..plan()
    }
}

#[test]
fn no_change_of_members_loses_blocks_that_the_archive_lacks() {
    cluster_run(2, |seed| {
        let (mut cluster, bucket) = (Cluster::start_with(3, seed, plan_with_one_copy()), Bucket::default());
        cluster.machine(0).use_archive(bucket.setup(Retention::default()));
        cluster.reach_everywhere(5);
        bucket.lock().fails = true;
        cluster.elect(0);
        cluster.until("pruning", |cluster| (0..2).all(|index| cluster.reader(index).pruned() > Height(150)));
        let removal = cluster.change(0, MemberChange::Remove(name(2)), false);
        assert!(
            matches!(&removal, Err(ChangeError::Refused(reason)) if reason.contains("the archive still lacks")),
            "{removal:?}"
        );

        // The new member's gap leaves its retention while no member can fill it.
        cluster.kill(2);
        let new = cluster.join();
        cluster.pass(SECOND * 15);
        assert!(cluster.reader(new).bodies_missing() > 0 && cluster.reader(new).pruned() == Height(0));
        cluster.restart(2);
        cluster.until("the backfill", |cluster| cluster.reader(new).gaps().is_empty());
        assert_eq!(cluster.reader(new).first_height_with_body(), Height(1));
        cluster.change_at_leader(&MemberChange::Replace { old: name(2), new: name(new) });
    });
}

#[test]
fn an_empty_archive_begins_with_the_oldest_block_of_any_member() {
    for is_away in [false, true] {
        cluster_run(4, move |seed| {
            let plan = plan_with_one_copy();
            let (mut cluster, bucket) = (Cluster::start_with(3, seed, plan), Bucket::default());
            let setup = bucket.setup(Retention::default());
            cluster.machine(0).use_archive(Setup { interval: SECOND / 10, ..setup });
            bucket.lock().fails = true;
            cluster.reach_everywhere(5);
            cluster.elect(0);
            cluster.until("pruning", |cluster| cluster.reader(0).pruned() > Height(70));
            if is_away {
                cluster.kill(2);
            }
            bucket.lock().fails = false;
            cluster.until("the first upload", |_| bucket.head().last > Height(0));
            // The blocks of an absent member count as lost, so that it uploads them when it returns.
            let head = bucket.head();
            assert_eq!(head.lost().map(|(from, _)| from), is_away.then_some(Height(1)), "{head:?}");
            assert_eq!(head.first == Height(1), !is_away, "{head:?}");
        });
    }
}

#[test]
fn members_without_blocks_and_snapshot_take_one_at_once() {
    cluster_run(3, |seed| {
        let interval = Rc::new(Cell::new(20));
        let every = interval.clone();
        let plan = ClusterPlan {
            adjust: Some(Rc::new(move |_, wiring| {
                if let Some(snapshots) = &mut wiring.parts.snapshots {
                    snapshots.every = every.get();
                }
            })),
            ..plan()
        };
        let mut cluster = Cluster::start_with(3, seed, plan);
        until_all(&mut cluster, "pruning", |reader| reader.pruned() > Height(100));
        // A restored backup has no snapshots.
        interval.set(1_000_000);
        for index in 0..3 {
            cluster.kill(index);
            let files = cluster.machine(index).snapshots;
            for height in files.heights().expect("memory can be read") {
                files.remove(height).expect("memory can be written");
            }
        }
        (0..3).for_each(|index| cluster.restart(index));
        cluster.pass(SECOND * 3);
        let tip = highest_tip(&cluster).0.cast_signed();
        let new = cluster.join();
        cluster.pass(SECOND);
        cluster.until("the new member to execute", |cluster| cluster.metrics(new).syncer.height.get() > tip);
    });
}

/// The byte budget of a block on the nearly full disks.
const DISK_BUDGET: usize = 1_000;

/// Submits a transaction above the budget among smaller ones, and checks that blocks take all within the budget.
fn mine_within_the_disk_budget(cluster: &mut Cluster, leader: usize) {
    let (reader, first) = (cluster.reader(leader), highest_tip(cluster).next());
    let sizes = [300, 300, 300, 300, 5 * DISK_BUDGET, 300, 300, 300, 300];
    for (number, size) in sizes.into_iter().enumerate() {
        cluster.submit(leader, &format!("key{first}-{number}={}", "x".repeat(size)));
    }
    let blocks = || -> Vec<Vec<usize>> {
        let block = |height| reader.block(Height(height)).expect("readable").expect("it is held");
        let sizes = |height| block(height).data().txs.iter().map(|tx| tx.0.len()).collect();
        (first.0..=reader.tip().height.0).map(sizes).collect()
    };
    cluster.until("all transactions", |_| blocks().concat().len() == sizes.len());
    for block in blocks() {
        assert!(block.len() == 1 || block.iter().sum::<usize>() <= DISK_BUDGET, "{block:?}");
    }
}

#[test]
fn every_leader_on_a_low_disk_shrinks_blocks_but_starves_no_transaction() {
    cluster_run(5, |seed| {
        let plan = ClusterPlan {
            adjust: Some(Rc::new(|_, wiring| {
                wiring.retention.has_room = Some(Arc::new(|| false));
                wiring.retention.free_bytes = Some(Arc::new(|| Some(4_096 * DISK_BUDGET as u64)));
            })),
            ..plan()
        };
        let (mut cluster, bucket) = (Cluster::start_with(3, seed, plan), Bucket::default());
        cluster.machine(0).use_archive(bucket.setup(Retention::default()));
        bucket.lock().fails = true;
        cluster.reach_everywhere(5);
        cluster.elect(0);
        // Pruning counts as stalled once the archive lacks a whole run of blocks.
        cluster.reach_everywhere(400);
        mine_within_the_disk_budget(&mut cluster, 0);

        cluster.kill(0);
        let leader = cluster.wait_for_leader();
        mine_within_the_disk_budget(&mut cluster, leader);
        assert!(cluster.up().all(|index| cluster.reader(index).pruned() == Height(0)));
    });
}
