//! Tests the archive through failovers, late writes, outages and damage. A full node without peers and DA reads it.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, Context, Handler, Recipient};
use baton_actors::retention::archive::{HEAD, Head, PROFILE};
use baton_actors::retention::archiver::{Retention, Setup};
use baton_messages::archive::LimitPruning;
use baton_messages::command::Command;
use baton_messages::reason::Kind;
use baton_messages::types::{Hash, Height};
use baton_storage::Snapshots;
use baton_wiring::wiring::{Between, Wiring};
use sim::{
    Bucket, Cluster, ClusterPlan, FollowPlan, FollowingNode, Machine, Power, cluster_run, listed_seeds,
    sim_run,
};

use super::highest_tip;

const FIRST_RUN: &str = "blocks/000000/000000000001";

fn plan(keep_blocks: Option<u64>) -> ClusterPlan {
    ClusterPlan {
        snapshots_every: Some(40),
        keep_blocks,
        replay_window: 10,
        snapshot_after: 20,
        keep_entries: 10,
        ..ClusterPlan::default()
    }
}

pub(super) fn start(seed: u64, keep_blocks: Option<u64>, blocks: u64) -> (Cluster, Bucket) {
    start_with(seed, plan(keep_blocks), blocks)
}

fn start_with(seed: u64, plan: ClusterPlan, blocks: u64) -> (Cluster, Bucket) {
    let keep_blocks = plan.keep_blocks;
    let (cluster, bucket) = (Cluster::start_with(3, seed, plan), Bucket::default());
    cluster.machine(0).use_archive(bucket.setup(Retention {
        snapshots: 2,
        blocks,
        member_blocks: keep_blocks.unwrap_or(0),
    }));
    (cluster, bucket)
}

/// Makes the keeper ignore the archive's hold, as version 0.6.0 does on a low disk.
struct Hasty {
    keeper: Recipient<LimitPruning>,
    ignores_hold: Rc<Cell<bool>>,
}

impl Actor for Hasty {
    type Context = Context<Self>;
}

impl Handler<LimitPruning> for Hasty {
    type Result = ();

    fn handle(&mut self, limit: LimitPruning, _: &mut Context<Self>) {
        let unlimited = LimitPruning(Height(u32::MAX.into()));
        self.keeper.do_send(if self.ignores_hold.get() { unlimited } else { limit });
    }
}

/// Makes a member prune blocks that the archive lacks, while `ignores_hold` is set.
pub(super) fn prune_unarchived(wiring: &mut Wiring, ignores_hold: Rc<Cell<bool>>) {
    wiring.pruning_limit =
        Some(Between::new(move |keeper| Hasty { keeper, ignores_hold }.start().recipient()));
}

/// Starts a cluster that prunes. Its first `count` members ignore the archive's hold once the returned flag is set.
fn start_hasty(seed: u64, count: usize) -> (Cluster, Bucket, Rc<Cell<bool>>) {
    let ignores_hold = Rc::new(Cell::new(false));
    let flag = ignores_hold.clone();
    let plan = ClusterPlan {
        adjust: Some(Rc::new(move |index, wiring| {
            if index < count {
                prune_unarchived(wiring, flag.clone());
            }
        })),
        ..plan(Some(30))
    };
    let (cluster, bucket) = start_with(seed, plan, 0);
    (cluster, bucket, ignores_hold)
}

/// Waits until the archive has `more` blocks above the current tip.
pub(super) fn archive(cluster: &mut Cluster, bucket: &Bucket, more: u64) {
    let (goal, deadline) = (highest_tip(cluster).0 + more, cluster.elapsed() + Duration::from_secs(120));
    while bucket.head().last.0 < goal {
        assert!(cluster.elapsed() < deadline, "{:?}", bucket.head());
        let leader = cluster.wait_for_leader();
        cluster.submit(leader, &format!("key={:?}", cluster.elapsed()));
        cluster.pass(Duration::from_millis(250));
    }
}

fn has(bucket: &Bucket, prefix: &str) -> bool {
    bucket.lock().objects.keys().any(|name| name.starts_with(prefix))
}

/// Returns the first and the last block that a new node gets from the archive alone.
fn read(chain: &Machine, takes_snapshots: bool) -> (Height, Height) {
    let plan = FollowPlan {
        reads_da: false,
        snapshots_every: takes_snapshots.then_some(40),
        clock_offset: 1_000_000_000_000,
        ..FollowPlan::on(chain.another(9), Power::default())
    };
    sim_run(1, move || async move {
        let node = FollowingNode::start(&plan).await.expect("on");
        tokio::time::sleep(Duration::from_secs(30)).await;
        assert_eq!(node.alarms(), [""; 0]);
        (node.reader().first_height_with_body(), node.tip().height)
    })
}

#[test]
fn failovers_and_late_writes_leave_no_hole() {
    listed_seeds("failovers_and_late_writes_leave_no_hole", 4, |seed| {
        let (chain, bucket) = cluster_run(seed, |seed| {
            let (mut cluster, bucket) = start(seed, Some(30), 0);
            for draw in Hash::of(&seed.to_le_bytes()).0.map(u64::from).into_iter().take(10) {
                let leader = cluster.wait_for_leader();
                bucket.lock().delays_after = Some(draw % 8);
                cluster.pass(Duration::from_millis(draw * 4));
                if draw % 3 == 0 {
                    cluster.partition(&[leader])
                } else {
                    cluster.kill(leader)
                }
                cluster.pass(Duration::from_secs(1));
                if draw % 3 == 0 {
                    cluster.heal()
                } else {
                    cluster.restart(leader)
                }
                archive(&mut cluster, &bucket, draw / 8);
                bucket.land();
            }
            archive(&mut cluster, &bucket, 50);
            assert!(highest_tip(&cluster).0 - bucket.head().last.0 <= 10, "a round and one block");
            (cluster.machine(0), bucket)
        });
        let head = bucket.head();
        let (first, last) = read(&chain, false);
        assert!(
            (first, head.first) == (Height(1), Height(1)) && last >= head.last,
            "{first} to {last}: {head:?}"
        );
        assert_eq!(read(&chain, true), (head.snapshots[head.snapshots.len() - 1].height, last));
    });
}

#[test]
fn an_outage_delays_no_block_and_holds_pruning() {
    let (chain, bucket) = cluster_run(2, |seed| {
        let (mut cluster, bucket, ignores_hold) = start_hasty(seed, 3);
        let outage = |cluster: &mut Cluster| {
            let (before, time) = (highest_tip(cluster), ClusterPlan::default().block_time * 150);
            bucket.lock().hangs = true;
            cluster.pass(time);
            assert!(highest_tip(cluster).0 >= before.0 + 149);
            bucket.lock().hangs = false;
            (0..3).map(|index| cluster.reader(index).pruned() > before).collect::<Vec<_>>()
        };
        archive(&mut cluster, &bucket, 70);
        assert_eq!(outage(&mut cluster), [false; 3]);
        archive(&mut cluster, &bucket, 150);
        assert!(bucket.head().first == Height(1) && cluster.reader(0).pruned() > Height(200));
        ignores_hold.set(true);
        assert_eq!(outage(&mut cluster), [true; 3]);
        let before_the_loss = bucket.lock().objects[HEAD].clone();
        archive(&mut cluster, &bucket, 0);
        // The same state follows a round that fails between the newest blocks and the head.
        let written = bucket.head();
        cluster.until("a round", |_| bucket.head() != written);
        bucket.lock().objects.insert(HEAD.to_owned(), before_the_loss);
        archive(&mut cluster, &bucket, 0);
        assert!(bucket.head().lost().is_some(), "{:?}", bucket.head());
        archive(&mut cluster, &bucket, 60);
        (cluster.machine(0), bucket)
    });
    assert!(bucket.head().first > Height(300) && read(&chain, true).1 >= bucket.head().last);
}

#[test]
fn every_member_learns_of_an_outage_and_stays_eligible() {
    cluster_run(2, |seed| {
        let (mut cluster, bucket) = start(seed, None, 0);
        archive(&mut cluster, &bucket, 5);
        for (hangs, expected) in [(true, 3), (false, 0)] {
            bucket.lock().hangs = hangs;
            cluster.pass(Duration::from_secs(30));
            let reports: Vec<_> =
                cluster.view(0).members.into_iter().filter_map(|line| line.condition).collect();
            let failing = reports.iter().filter(|report| report.kinds().any(|kind| kind == Kind::Archive));
            assert_eq!(failing.count(), expected, "{reports:?}");
            assert!(reports.iter().all(|report| report.is_eligible()), "{reports:?}");
        }
    });
}

#[test]
fn members_without_the_archive_prune_nothing_until_it_is_ended() {
    cluster_run(7, |seed| {
        let (mut cluster, bucket) = start(seed, Some(30), 0);
        archive(&mut cluster, &bucket, 20);
        let restart_all = |cluster: &mut Cluster, is_ended| {
            cluster.machine(0).drop_archive(is_ended);
            (0..3).for_each(|index| cluster.kill(index));
            (0..3).for_each(|index| cluster.restart(index));
            cluster.pass(Duration::from_secs(5));
            cluster.reach_everywhere(highest_tip(cluster).0 + 150);
            let reports = cluster.view(0).members.into_iter().filter_map(|line| line.condition);
            let warnings = reports.filter(|report| report.kinds().any(|kind| kind == Kind::Archive)).count();
            (warnings, (0..3).filter(|index| cluster.reader(*index).pruned() > bucket.head().last).count())
        };
        assert_eq!(restart_all(&mut cluster, false), (3, 0));
        assert_eq!(restart_all(&mut cluster, true), (0, 3));
        assert_eq!(restart_all(&mut cluster, false), (0, 3), "the end is in the log");
    });
}

#[test]
fn followers_upload_what_the_leader_has_pruned() {
    cluster_run(6, |seed| {
        let (mut cluster, bucket, ignores_hold) = start_hasty(seed, 1);
        archive(&mut cluster, &bucket, 20);
        cluster.machine(0).use_archive(bucket.setup(Retention::default()));
        cluster.kill(0);
        ignores_hold.set(true);
        bucket.lock().hangs = true;
        cluster.restart(0);
        cluster.reach_everywhere(highest_tip(&cluster).0 + 120);
        cluster.elect(0);
        assert!(cluster.reader(0).pruned() > bucket.head().last);
        bucket.lock().hangs = false;
        archive(&mut cluster, &bucket, 20);
        assert_eq!((bucket.head().first, cluster.leader()), (Height(1), Some(0)));
    });
}

#[test]
fn old_objects_are_removed_and_a_broken_snapshot_is_passed_over() {
    let (chain, bucket) = cluster_run(3, |seed| {
        let (mut cluster, bucket) = start(seed, None, 50);
        bucket.lock().objects.insert("snapshots/7/000000".to_owned(), "of a killed upload".into());
        archive(&mut cluster, &bucket, 430);
        // Objects outlive their entries.
        cluster.pass(Duration::from_secs(5));
        (cluster.machine(0), bucket)
    });
    let head = bucket.head();
    let removed = ["blocks/0", "snapshots/7/", "snapshots/40/"];
    assert!(head.first == Height(256) && !removed.iter().any(|prefix| has(&bucket, prefix)), "{head:?}");
    let [.., older, newest] = &head.snapshots[..] else { panic!("{head:?}") };
    bucket.lock().objects.insert(format!("snapshots/{}/000000", newest.height), "damaged".into());
    let (first, last) = read(&chain, true);
    assert!(first == older.height && last >= head.last, "{first} to {last}");
}

#[test]
fn the_late_head_of_a_second_writer_lists_no_removed_object() {
    cluster_run(3, |seed| {
        let (mut cluster, bucket) = start(seed, None, 50);
        let mut late = bucket.head();
        cluster.until("the retirement of the first blocks", |_| {
            let head = bucket.head();
            let is_retired = head.first > Height(1);
            if !is_retired {
                late = head;
            }
            is_retired
        });
        cluster.pass(Duration::from_secs(2));
        let oldest = format!("snapshots/{}/", late.snapshots[0].height);
        assert_ne!(bucket.head().snapshots[0], late.snapshots[0]);
        bucket.lock().objects.insert(HEAD.to_owned(), serde_json::to_vec(&late).expect("a head").into());
        assert_eq!((has(&bucket, &oldest), has(&bucket, FIRST_RUN)), (true, true), "{late:?}");
        cluster.until("the removal", |_| !has(&bucket, &oldest) && !has(&bucket, FIRST_RUN));
    });
}

#[test]
fn a_deleted_head_makes_the_leader_replace_lost_objects() {
    for repairs in [false, true] {
        let chain = cluster_run(4, move |seed| {
            let (mut cluster, bucket) = start(seed, None, 0);
            archive(&mut cluster, &bucket, 70);
            bucket
                .lock()
                .objects
                .insert("blocks/000000/000000000016".to_owned(), "damaged".into())
                .expect("a run");
            bucket.lock().objects.remove("blocks/000000/000000000032").expect("a run");
            // Between two rounds.
            let written = bucket.head();
            cluster.until("a round", |_| bucket.head() != written);
            bucket.lock().objects.retain(|name, _| !repairs || name != HEAD);
            archive(&mut cluster, &bucket, 30);
            cluster.machine(0)
        });
        let (_, last) = read(&chain, false);
        assert!(if repairs { last >= Height(100) } else { last == Height(15) }, "{last}");
    }
}

#[test]
fn a_repair_gives_up_what_is_pruned_and_uploads_a_new_snapshot() {
    for (lost, first) in [("snapshots/40/000000", 1), ("blocks/000000/000000000064", 128)] {
        let (chain, bucket) = cluster_run(4, move |seed| {
            let (mut cluster, bucket) = start(seed, Some(30), 0);
            let snapshot_interval = Duration::from_secs(3_600);
            cluster.machine(0).use_archive(Setup { snapshot_interval, ..bucket.setup(Retention::default()) });
            archive(&mut cluster, &bucket, 300);
            bucket.lock().objects.remove(lost).expect("an object");
            let written = bucket.head();
            cluster.until("a round", |_| bucket.head() != written);
            bucket.lock().objects.remove(HEAD);
            archive(&mut cluster, &bucket, 100);
            (cluster.machine(0), bucket)
        });
        let (head, (from, to)) = (bucket.head(), read(&chain, true));
        assert_eq!((head.first.0, head.snapshots.len(), head.repair_from), (first, 1, None), "{head:?}");
        assert!(from > Height(200) && to >= head.last, "{from} to {to}: {head:?}");
    }
}

#[test]
fn snapshots_are_uploaded_although_each_round_finds_a_newer_one() {
    cluster_run(7, |seed| {
        let (mut cluster, bucket) = start(seed, None, 0);
        let interval = ClusterPlan::default().block_time * 40;
        cluster.machine(0).use_archive(Setup { interval, ..bucket.setup(Retention::default()) });
        archive(&mut cluster, &bucket, 400);
        let head = bucket.head();
        assert!(head.snapshots.last().is_some_and(|it| it.height.0 + 160 >= head.last.0), "{head:?}");
    });
}

#[test]
fn a_second_history_of_the_chain_overwrites_nothing() {
    let bucket = cluster_run(5, |seed| {
        let (mut cluster, bucket) = start(seed, None, 0);
        archive(&mut cluster, &bucket, 20);
        bucket
    });
    cluster_run(5, move |seed| {
        let (mut cluster, before) = (Cluster::start(3, seed), bucket.lock().objects.clone());
        let setup = bucket.setup(Retention::default());
        cluster.machine(0).use_archive(setup.clone());
        // A start that can read the archive refuses to begin a second history.
        bucket.lock().fails = true;
        cluster.reach_everywhere(1);
        bucket.lock().fails = false;
        cluster.reach_everywhere(60);
        assert!(setup.metrics.height.get() < 60 && bucket.lock().objects == before);
    });
}

pub(super) fn until(cluster: &mut Cluster, bucket: &Bucket, what: &str, holds: impl Fn(&Head) -> bool) {
    let deadline = cluster.elapsed() + Duration::from_secs(60);
    while !holds(&bucket.head()) {
        assert!(cluster.elapsed() < deadline, "waited for {what}: {:?}", bucket.head());
        cluster.pass(Duration::from_millis(100));
    }
}

#[test]
fn expired_objects_are_replaced_or_reported_until_given_up() {
    cluster_run(8, |seed| {
        let (mut cluster, bucket) = start(seed, Some(30), 0);
        let setup = bucket.setup(Retention::default());
        cluster.machine(0).use_archive(setup.clone());
        archive(&mut cluster, &bucket, 120);
        for name in [PROFILE, "blocks/000000/000000000001", "blocks/000000/000000000008"] {
            bucket.lock().objects.remove(name).expect("an object");
        }
        until(&mut cluster, &bucket, "the loss", |head| head.lost() == Some((Height(1), Height(15))));
        cluster.pass(Duration::from_secs(2));
        assert!(bucket.lock().objects.contains_key(PROFILE));
        assert_eq!((setup.metrics.lost.get(), setup.metrics.repaired.get()), (15, 1));
        assert!((1..6).contains(&setup.metrics.check_age.get()), "{:?}", setup.metrics.check_age);
        let written = bucket.head();
        cluster.until("a round", |_| bucket.head() != written);
        bucket.lock().objects.remove(HEAD);
        until(&mut cluster, &bucket, "the end of the alert", |head| {
            head.first.0 == 16 && head.lost().is_none()
        });
    });
}

#[test]
fn a_follower_replaces_blocks_that_the_leader_has_pruned() {
    cluster_run(9, |seed| {
        let plan = ClusterPlan {
            adjust: Some(Rc::new(|index, wiring| wiring.settings.keep_blocks = (index != 2).then_some(30))),
            ..plan(Some(30))
        };
        let (mut cluster, bucket) = (Cluster::start_with(3, seed, plan), Bucket::default());
        cluster.machine(0).use_archive(Setup {
            check_interval: Duration::from_secs(3),
            ..bucket.setup(Retention::default())
        });
        cluster.reach_everywhere(1);
        cluster.elect(0);
        // The cache of recent blocks outlasts the pruning.
        cluster.until("pruning", |cluster| {
            cluster.reader(0).block(Height(31)).is_ok_and(|it| it.is_none())
                && cluster.reader(0).pruned() > Height(31)
        });
        bucket.lock().objects.remove("blocks/000000/000000000016").expect("a run");
        until(&mut cluster, &bucket, "the loss", |head| head.first.0 == 32);
        until(&mut cluster, &bucket, "the repair", |head| head.first.0 == 1 && head.lost().is_none());
    });
}

#[test]
fn a_check_keeps_its_rate_and_continues_after_a_failover() {
    cluster_run(10, |seed| {
        let (mut cluster, bucket) = start(seed, None, 0);
        // One object a second.
        let (check_interval, check_rate) = (Duration::from_secs(7), 64 << 10);
        cluster.machine(0).use_archive(Setup {
            check_interval,
            check_rate,
            ..bucket.setup(Retention::default())
        });
        let is_midway =
            |head: &Head| head.check.pass.as_ref().is_some_and(|it| it.until.0 >= 64 && it.block.0 <= 8);
        until(&mut cluster, &bucket, "a pass", is_midway);
        let (began, at) = (bucket.head().check.pass.map(|pass| pass.began), cluster.elapsed());
        let leader = cluster.wait_for_leader();
        cluster.kill(leader);
        until(&mut cluster, &bucket, "the end of that pass", |head| head.check.completed == began);
        assert!(cluster.elapsed() - at >= Duration::from_secs(4), "runs 8, 16, 32 and 64");
    });
}

#[test]
fn a_false_head_neither_releases_nor_removes_blocks() {
    cluster_run(11, |seed| {
        let (mut cluster, bucket) = start(seed, Some(100), 1_000);
        archive(&mut cluster, &bucket, 70);
        let (written, lost) = (bucket.head(), "blocks/000000/000000000008");
        cluster.until("a round", |_| bucket.head() != written);
        let mut head = bucket.head();
        head.first = Height(64);
        bucket.lock().objects.insert(HEAD.to_owned(), serde_json::to_vec(&head).expect("JSON").into());
        bucket.lock().objects.remove(lost).expect("a run");
        cluster.until("pruning", |cluster| cluster.reader(0).pruned() > Height(15));
        archive(&mut cluster, &bucket, 50);
        assert!(
            [lost, "blocks/000000/000000000001"].iter().all(|name| bucket.lock().objects.contains_key(*name))
        );
    });
}

#[test]
fn retention_removes_no_block_for_a_damaged_snapshot() {
    cluster_run(12, |seed| {
        let (mut cluster, bucket) = start(seed, None, 50);
        // The first snapshot that would let the archive begin at block 256.
        until(&mut cluster, &bucket, "the snapshot", |head| {
            head.snapshots.iter().any(|it| it.height.0 == 280)
        });
        bucket.lock().objects.remove("snapshots/280/000000").expect("a chunk");
        until(&mut cluster, &bucket, "the removal", |head| head.first.0 == 256);
        let oldest = bucket.head().snapshots[0].height;
        assert!(bucket.lock().objects.contains_key(&format!("snapshots/{oldest}/000000")), "{oldest}");
    });
}

#[test]
fn a_new_member_imports_the_snapshot_that_only_the_archive_has() {
    cluster_run(13, |seed| {
        let (mut cluster, bucket) = start(seed, Some(30), 60);
        cluster.until("an archive without the first blocks", |_| {
            bucket.head().first > Height(1) && !has(&bucket, FIRST_RUN)
        });
        let leader = cluster.wait_for_leader();
        cluster.record(leader, Command::Pause(Some("no more snapshots".to_owned()))).expect("it leads");
        cluster.pass(Duration::from_secs(5));
        for index in 0..3 {
            let machine = cluster.machine(index);
            let own = Snapshots::open(Arc::new(machine.snapshots.clone()), machine.genesis.hash(), 2);
            let own = own.expect("memory can be read");
            for offer in own.offers(Height(0)).expect("they are whole") {
                own.remove(offer.manifest.height).expect("memory can be written");
            }
        }
        let (late, tip) = (cluster.join(), highest_tip(&cluster));
        cluster.until("the new member to run", |cluster| cluster.heights()[late] > Height(0));
        cluster
            .until("its engine", |cluster| cluster.metrics(late).engine.height.get() >= tip.0.cast_signed());
        assert_eq!(cluster.metrics(late).syncer.snapshot.taken.get(), 1);
    });
}

#[test]
fn a_new_member_gets_the_blocks_that_only_the_archive_has() {
    cluster_run(13, |seed| {
        let plan = ClusterPlan {
            adjust: Some(Rc::new(|index, wiring| wiring.settings.keep_blocks = (index < 3).then_some(30))),
            ..plan(Some(30))
        };
        let (mut cluster, bucket) = (Cluster::start_with(3, seed, plan), Bucket::default());
        cluster.machine(0).use_archive(bucket.setup(Retention::default()));
        archive(&mut cluster, &bucket, 150);
        cluster.until("pruning", |cluster| {
            (0..3).all(|index| cluster.reader(index).block(Height(20)) == Ok(None))
        });
        let late = cluster.join();
        cluster.until("the new member to run", |cluster| cluster.heights()[late] > Height(0));
        cluster.until("every block", |cluster| cluster.reader(late).first_height_with_body() == Height(1));
    });
}
