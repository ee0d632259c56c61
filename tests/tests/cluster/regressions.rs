//! Regression tests for bugs that randomised histories found.
//!
//! Each test's name starts with the ID of the promise or hazard that the bug violated. The test replays the
//! shortest known history that triggered the bug. That history is usually the output of `make shrink`.

use sim::history::{Deed, DiskFault, History, Left, What, Who};
use sim::story;

fn holds(written: &str) {
    nothing_breaks(&serde_json::from_str(written).expect("as `make shrink` wrote it"));
}

fn nothing_breaks(history: &History) {
    let outcome = history.run();
    assert_eq!(outcome.broken, None, "{}", story::story(history, &outcome));
}

/// Seed 1079, hazard H22: a leader's clock jumped ahead, so the newest block had a future timestamp. A full
/// node came back online at that time. It accepted no block from its peers, not even an older one, until its
/// own clock reached that timestamp.
#[test]
fn l1_a_full_node_accepts_blocks_below_one_with_a_future_timestamp() {
    holds(include_str!("regressions/l1_below_the_future.json"));
}

/// Seed 2676, hazard H22: a full node stopped reading DA at the first block with a future timestamp. The node
/// had already received other blocks from its peers. Their blobs were on DA beyond the point where the node
/// had stopped reading, so these blocks did not become final.
#[test]
fn l1_blocks_of_a_full_node_become_final_despite_future_ones() {
    holds(include_str!("regressions/l1_final_below_the_future.json"));
}

/// Seed 530, hazard B13: a member with a hung disk received the same snapshot twice. It acknowledged the
/// second request while it was still writing the snapshot for the first request.
#[test]
fn b13_a_snapshot_is_acknowledged_only_after_it_is_written() {
    holds(include_str!("regressions/b13_a_snapshot_being_written.json"));
}

/// Seed 557: a partitioned leader added a new member, and crashed before the change reached the other voters.
/// So the change was lost. But the new node's own log still listed it as a member, so it never asked to join
/// again. It ended up in no cluster.
#[test]
fn l1_a_node_whose_join_was_lost_in_a_failover_joins_again() {
    let crash = What::Crash { node: Who::Leader, left: Left::Nothing, down_ms: 4_000 };
    let deeds = [(1_000, What::Apart { for_ms: 1_300 }), (1_010, What::Join), (1_600, crash)];
    let deeds = deeds.map(|(at_ms, what)| Deed { at_ms, what });
    nothing_breaks(&History { deeds: deeds.into(), ..History::calm(557) });
}

/// Seed 5404: during cluster formation, a node cast its first vote, and then its store failed. The leader had
/// not sent the membership to this node yet. After reopening the store, the node found no membership and
/// formed its own cluster. From then on, the leader always refused the node.
#[test]
fn l1_a_node_that_has_only_voted_does_not_form_its_own_cluster() {
    holds(include_str!("regressions/l1_who_has_only_voted.json"));
}

/// Seed 10972: a stalled leader stopped its heartbeats to trigger an election. But only this leader had the
/// final entry of a membership change. Without that entry, the other members could not elect a successor.
///
/// Shortened histories do not reproduce the bug, so this test runs the full history. It also ends with two checks of a
/// resume at once, which must not cancel each other's reads of DA on a follower.
#[test]
fn l1_a_leader_resumes_heartbeats_if_no_successor_is_elected() {
    nothing_breaks(&History::of(10972));
}

/// Hazard A15: member A was the leader, and crashed during a change that made A the sole voter. Member B
/// became leader, completed the change, and signed a block. As the sole voter, A then assumed that it had
/// made that signature itself. A's guard had no record of the signature, so A concluded that its guard was an
/// outdated copy.
#[test]
fn l1_a_member_that_becomes_the_only_voter_keeps_signing() {
    holds(include_str!("regressions/l1_the_only_voter_signs_on.json"));
}

/// Seed 46612, hazard E4: a new node had already voted for the leader of the existing cluster, but lost that
/// vote in a disk failure. The disks of both other members failed at the same time. While these members
/// reopened their stores, they looked like empty nodes. So the new node formed a second cluster.
#[test]
fn e4_a_member_reopening_its_store_does_not_appear_empty() {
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

/// Seed 404: after clock jumps, the last block's timestamp was ahead of the new leader's clock. The new
/// leader waited a full block time before its first block. The hand-off had already taken half a block time,
/// so that block came too late.
#[test]
fn l4_a_new_leader_does_not_wait_for_a_future_block_time() {
    nothing_breaks(&History::of(404));
}

/// Seed 57044, hazard D13: two members lost their disks. Both fetched block 18 again, and received it without
/// its signature. Afterwards no member had that signature. A full node that synced only from peers could
/// therefore not get past block 17.
#[test]
fn l1_a_signature_that_all_members_lost_is_recreated() {
    holds(include_str!("regressions/l1_a_signature_no_member_has.json"));
}
