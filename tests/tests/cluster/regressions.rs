//! Regression tests for bugs that randomised histories found.
//!
//! Each test is named after the broken promise. It replays the shortest known failing history, usually the
//! output of `make shrink`.

use sim::history::{Deed, DiskFault, History, Left, What, Who};
use sim::story;

fn holds(written: &str) {
    nothing_breaks(&serde_json::from_str(written).expect("as `make shrink` wrote it"));
}

fn nothing_breaks(history: &History) {
    let outcome = history.run();
    assert_eq!(outcome.broken, None, "{}", story::story(history, &outcome));
}

/// Seed 1079, hazard H22: a leader's clock jumped ahead. A full node that had been offline then accepted no
/// block from peers until the newest block's timestamp had passed.
#[test]
fn l1_a_full_node_takes_what_is_due_below_blocks_of_the_future() {
    holds(include_str!("regressions/l1_below_the_future.json"));
}

/// Seed 2676, hazard H22: a full node stopped reading DA at the first block with a future timestamp. Blocks
/// from peers did not become final, although DA held them.
#[test]
fn l1_blocks_of_a_full_node_become_final_despite_future_ones() {
    holds(include_str!("regressions/l1_final_below_the_future.json"));
}

/// Seed 530, hazard B13: a member with a hung disk acknowledged a snapshot that an earlier call was still
/// writing.
#[test]
fn b13_a_snapshot_is_acknowledged_only_after_it_is_written() {
    holds(include_str!("regressions/b13_a_snapshot_being_written.json"));
}

/// Seed 557: a partitioned leader added a new member, and crashed before the change reached the other voters.
/// The new node had that leader's log, so it never requested to join again and belonged to no cluster.
#[test]
fn l1_who_was_left_out_by_a_change_of_leader_asks_to_join_again() {
    let crash = What::Crash { node: Who::Leader, left: Left::Nothing, down_ms: 4_000 };
    let deeds = [(1_000, What::Apart { for_ms: 1_300 }), (1_010, What::Join), (1_600, crash)];
    let deeds = deeds.map(|(at_ms, what)| Deed { at_ms, what });
    nothing_breaks(&History { deeds: deeds.into(), ..History::calm(557) });
}

/// Seed 5404: during cluster formation, a node's store failed after the node's first vote. The leader had not
/// sent the membership yet. After reopening the store, the node formed its own cluster, and the leader
/// refused it permanently.
#[test]
fn l1_who_has_only_voted_makes_no_cluster_of_its_own() {
    holds(include_str!("regressions/l1_who_has_only_voted.json"));
}

/// Seed 10972: a stalled leader stopped its heartbeats to trigger an election. The other members could not
/// elect a leader without the final entry of a membership change, which only the stalled leader had.
/// Shortened histories do not reproduce the bug, so this test runs the full history.
#[test]
fn l1_a_silent_leader_speaks_again_when_nobody_can_succeed_it() {
    nothing_breaks(&History::of(10972));
}

/// Hazard A15: a leader crashed while making itself the only voter. Another leader completed the change and
/// signed a block. The remaining voter took that signature for its own. Its guard had no record of the
/// signature, so the voter concluded that the guard was an outdated copy.
#[test]
fn l1_who_becomes_the_only_voter_signs_on() {
    holds(include_str!("regressions/l1_the_only_voter_signs_on.json"));
}

/// Seed 46612, hazard E4: a new node knew its cluster, but lost its stored vote for the leader in a disk
/// failure. The disks of both other members failed at the same time. These members appeared empty while they
/// reopened their stores, so the new node formed a new cluster.
#[test]
fn e4_who_is_opening_its_store_does_not_pass_for_an_empty_node() {
    let disk = |node, fault, for_ms| What::Disk { node: Who::Node(node), fault, for_ms };
    let deeds = [
        (1_000, What::Wipe { node: Who::Node(0), down_ms: 50 }),
        (1_100, disk(0, DiskFault::Sync, 900)),
        (1_700, disk(1, DiskFault::Write, 2_500)),
        (1_700, disk(2, DiskFault::Write, 2_500)),
    ];
    let deeds = deeds.map(|(at_ms, what)| Deed { at_ms, what });
    nothing_breaks(&History { deeds: deeds.into(), span_ms: 5_000, ..History::calm(7) });
}

/// Seed 404: after clock jumps, the last block's timestamp was in the next leader's future. That leader
/// waited a full block time, although the hand-off had already taken half a block time.
#[test]
fn l4_a_new_leader_does_not_wait_for_a_future_block_time() {
    nothing_breaks(&History::of(404));
}

/// Seed 57044, hazard D13: two members lost their disks, and each fetched block 18 from a member that lacked
/// its signature. No member had the signature afterwards, so a full node that synced only from peers stalled
/// below that block.
#[test]
fn l1_a_signature_that_no_member_has_any_more_is_made_again() {
    holds(include_str!("regressions/l1_a_signature_no_member_has.json"));
}
