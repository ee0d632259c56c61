//! Tests forced inclusion across leader changes (hazards E7, B8, B9, I8).
//!
//! Each forced transaction must enter the chain exactly once, in DA order, and before its deadline.

use std::collections::BTreeMap;
use std::time::Duration;

use baton_messages::command::FORCED_VERSION;
use baton_messages::da::{Blob, Namespace};
use baton_messages::epoch::Epoch;
use baton_messages::types::{DaHeight, Height, Tx};
use baton_storage::Reader;
use baton_storage::memory::Keep;
use bytes::Bytes;
use sim::{Cluster, ClusterPlan, Cut, HEARTBEAT, Machine, cluster_run, listed_seeds};

/// DA blocks per epoch. The simulated DA layer makes one block per submission, and up to 20 blocks per
/// second. So an epoch can pass within a second. The nodes poll the DA head five times per second.
const EPOCH: u64 = 20;

/// Starts a cluster and waits until forced inclusion is active.
fn started(seed: u64) -> Cluster {
    let mut cluster = Cluster::start_with(3, seed, plan());
    cluster.reach_everywhere(3);
    cluster.until("entries that can say the position", |cluster| {
        (0..3).all(|index| cluster.reader(index).command_version() >= FORCED_VERSION)
    });
    cluster
}

fn plan() -> ClusterPlan {
    ClusterPlan { forced_epoch: Some(EPOCH), ..ClusterPlan::default() }
}

/// The forced transactions posted to DA, in DA order.
#[derive(Default)]
struct Users {
    posted: Vec<Tx>,
}

impl Users {
    /// Posts `count` transactions in one DA block.
    fn post(&mut self, machine: &Machine, count: usize) {
        let sizes = [0, 40, 3_000];
        let blobs = (0..count).map(|_| {
            let number = self.posted.len();
            let text = format!("forced{number}={}", "x".repeat(sizes[number % sizes.len()]));
            let tx = Tx(Bytes::from(text));
            machine.oracle.attempt(&tx);
            self.posted.push(tx.clone());
            Blob { namespace: Namespace::of("forced"), data: tx.0 }
        });
        machine.ledger.append(blobs.collect());
    }

    /// Returns the heights of the posted transactions that are in the chain. Asserts that they are unique and
    /// in order.
    fn places(&self, reader: &Reader) -> Vec<Height> {
        let mut found: BTreeMap<Tx, Vec<(Height, usize)>> = BTreeMap::new();
        for height in (1..=reader.tip().height.0).map(Height) {
            let Some(block) = reader.block(height).expect("readable") else { continue };
            for (index, tx) in block.txs().iter().enumerate() {
                found.entry(tx.clone()).or_default().push((height, index));
            }
        }
        let mut places = vec![];
        for tx in &self.posted {
            match found.get(tx).map(Vec::as_slice) {
                Some([place]) => places.push(*place),
                Some(places) => panic!("E7: {tx:?} was forced {} times: {places:?}", places.len()),
                None => {}
            }
        }
        assert!(places.is_sorted(), "E7: forced transactions are not in the order of DA: {places:?}");
        places.into_iter().map(|(height, _)| height).collect()
    }

    fn are_in(&self, reader: &Reader) -> bool {
        self.places(reader).len() == self.posted.len()
    }
}

/// Waits until every posted transaction is in the chain.
fn wait_for_inclusion(cluster: &mut Cluster, users: &Users) {
    // An epoch's transactions are included only after the epoch has ended. The test need not add DA blocks to
    // end the epoch, because the leader's own submissions add them.
    for _ in 0..400 {
        cluster.pass(HEARTBEAT * 10);
        let leader = cluster.wait_for_leader();
        if users.are_in(&cluster.reader(leader)) {
            return;
        }
    }
    let leader = cluster.wait_for_leader();
    let reader = cluster.reader(leader);
    let (places, position) = (users.places(&reader), reader.forced());
    panic!("E7: {} of {} are in the chain, which is at {position:?}", places.len(), users.posted.len());
}

/// Checks the deadline of each forced transaction, as a full node does.
///
/// The grace period of a transaction is the epoch after the one in which it was posted. The deadline is the
/// first block that reaches DA after the grace period. The transaction must be in that block or in an earlier
/// block.
fn check_deadlines(machine: &Machine, reader: &Reader, users: &Users) {
    let mut places: BTreeMap<Tx, Height> = BTreeMap::new();
    for (tx, height) in users.posted.iter().zip(users.places(reader)) {
        places.insert(tx.clone(), height);
    }
    let headers = machine.ledger.header_places();
    for (tx, da) in machine.ledger.places_of(Namespace::of("forced")) {
        let epoch = Epoch::of(da, DaHeight(1), EPOCH);
        let height = places[&Tx(tx)];
        let late = headers.iter().find(|(block, at)| **block < height && at.0 > epoch.end.0 + EPOCH);
        assert!(late.is_none(), "forced at DA height {da} and in block {height}, behind {late:?}");
    }
}

#[test]
fn forced_txs_come_first_in_da_order_after_their_epoch_ends() {
    cluster_run(61, |seed| {
        let mut cluster = started(seed);
        let mut users = Users::default();
        let machine = cluster.machine(0);
        for round in 0..6 {
            users.post(&machine, round % 4 + 1);
            cluster.submit(round % 3, &format!("queued{round}=v"));
            cluster.pass(Duration::from_millis(700));
        }
        wait_for_inclusion(&mut cluster, &users);
        let leader = cluster.wait_for_leader();
        let reader = cluster.reader(leader);
        for height in users.places(&reader) {
            let block = reader.block(height).expect("readable").expect("there");
            let forced: Vec<bool> = block.txs().iter().map(|tx| users.posted.contains(tx)).collect();
            assert!(forced.is_sorted_by(|before, after| before >= after), "{height}: {forced:?}");
        }
        check_deadlines(&machine, &reader, &users);
        cluster.come_to_rest();
    });
}

#[test]
fn forced_txs_that_exceed_one_block_continue_in_the_next_blocks() {
    cluster_run(62, |seed| {
        let mut cluster = started(seed);
        let mut users = Users::default();
        users.post(&cluster.machine(0), 40);
        wait_for_inclusion(&mut cluster, &users);
        let leader = cluster.wait_for_leader();
        let mut heights = users.places(&cluster.reader(leader));
        heights.dedup();
        assert!(heights.len() > 3, "40 KB in blocks of 10 KB: {heights:?}");
        cluster.come_to_rest();
    });
}

#[test]
fn leader_crashes_neither_repeat_nor_skip_forced_transactions() {
    let test = "leader_crashes_neither_repeat_nor_skip_forced_transactions";
    listed_seeds(test, 24, leaders_die);
}

/// Posts forced transactions while leaders crash and restart.
fn leaders_die(seed: u64) {
    cluster_run(seed, move |seed| {
        let mut cluster = started(seed);
        let mut users = Users::default();
        let machine = cluster.machine(0);
        for round in 0..8 {
            let number = seed + round;
            users.post(&machine, number as usize % 3 + 1);
            cluster.submit(number as usize % 3, &format!("queued{round}=v"));
            cluster.pass(HEARTBEAT * (4 + number as u32 % 7));
            let leader = cluster.wait_for_leader();
            cluster.crash(leader, if seed % 2 == 0 { Keep::None } else { Keep::All });
            // In every other round, the restarted node loses power again after `effects` I/O operations, such
            // as disk writes and syncs.
            let effects = 40 + (seed * 13 + round * 29) % 60;
            cluster.restart_with(leader, if round % 2 == 0 { Cut::AtEffect(effects) } else { Cut::Never });
            cluster.pass(HEARTBEAT * 20);
            for index in cluster.lost_power() {
                cluster.crash(index, Keep::All);
                cluster.restart(index);
            }
        }
        wait_for_inclusion(&mut cluster, &users);
        let leader = cluster.wait_for_leader();
        check_deadlines(&machine, &cluster.reader(leader), &users);
        cluster.come_to_rest();
    });
}

/// Baton records in the log how far the forced transactions on DA have been included. This test plants a bug
/// that makes each node track that position locally, as ev-node does. The scenario `leaders_die` must detect
/// the bug.
#[cfg(feature = "mutations")]
#[test]
fn the_planted_bug_of_a_per_node_forced_position_is_detected() {
    use baton_messages::mutation::{Mutation, plant};
    plant(Some(Mutation::LocalForcedPosition));
    let found = (0..10).find(|seed| std::panic::catch_unwind(|| leaders_die(*seed)).is_err());
    plant(None);
    assert!(found.is_some(), "ten seeds did not show it");
}

#[test]
fn a_leader_from_a_snapshot_continues_at_the_forced_position() {
    cluster_run(63, |seed| {
        let plan = ClusterPlan { snapshot_after: 20, keep_entries: 5, ..plan() };
        let mut cluster = Cluster::start_with(3, seed, plan);
        let mut users = Users::default();
        let machine = cluster.machine(0);
        cluster.reach_everywhere(5);
        cluster.elect(0);
        cluster.kill(2);
        for _ in 0..10 {
            users.post(&machine, 2);
            cluster.pass(Duration::from_secs(1));
        }
        wait_for_inclusion(&mut cluster, &users);
        cluster.restart(2);
        let height = cluster.reader(0).tip().height.0;
        cluster.reach_everywhere(height + 5);
        assert!(cluster.reader(2).forced().da_height > DaHeight(EPOCH), "it came with the snapshot");
        users.post(&machine, 3);
        cluster.elect(2);
        wait_for_inclusion(&mut cluster, &users);
        cluster.come_to_rest();
    });
}

#[test]
fn without_da_production_stops_before_forced_txs_are_overdue() {
    cluster_run(64, |seed| {
        let mut cluster = started(seed);
        let mut users = Users::default();
        let machine = cluster.machine(0);
        users.post(&machine, 2);
        cluster.pass(Duration::from_secs(1));
        machine.ledger.set_away(true);
        users.post(&machine, 3);
        // Without DA, the leader can only estimate when the epoch ends. It stops producing half an epoch
        // after the estimated end, so wait for that long.
        cluster.pass(Duration::from_secs(7));
        let before = cluster.heights().into_iter().max();
        cluster.pass(Duration::from_secs(5));
        assert_eq!(
            cluster.heights().into_iter().max(),
            before,
            "a block was made that may leave something out"
        );
        machine.ledger.set_away(false);
        wait_for_inclusion(&mut cluster, &users);
        cluster.come_to_rest();
    });
}
