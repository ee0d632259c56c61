//! Tests that a minority of wrong engines neither decides the state nor stops the chain (P17).
//!
//! The cluster's checks fail if a committed header has a wrong root, or a member in a dispute answers a read.

mod old_voters;
mod ties;

use std::time::Duration;

use baton_messages::reason::Kind;
use baton_messages::types::{Height, Tx};
use sim::themes::firewall::Voters;
use sim::themes::roots::{App, Site};
use sim::{CALLS, RootFault, cluster_run, name};

const BLOCK_TIME: Duration = Duration::from_millis(100);
const SECOND: Duration = Duration::from_secs(1);

fn on_both_engines(voters: Voters, scenario: impl Fn(Site) + Copy + Send + 'static) {
    for (seed, app) in [(1, App::KeyValue), (2, App::Ethereum)] {
        cluster_run(seed, move |seed| scenario(Site::start(seed, voters, app)));
    }
}

/// Returns whether a member's own status report has the warning `unchecked`.
fn is_unchecked(site: &mut Site, index: usize) -> bool {
    let own = site.cluster.view(index).members.into_iter().find(|line| line.member.name == name(index));
    own.and_then(|line| line.condition).expect("it reports").kinds().any(|kind| kind == Kind::Unchecked)
}

fn is_mined(site: &mut Site, tx: &Tx, from: Height) -> bool {
    let reader = site.cluster.reader(0);
    let mut blocks =
        (from.0..=reader.tip().height.0).filter_map(|height| reader.block(Height(height)).ok()?);
    blocks.any(|block| block.txs().contains(tx))
}

fn assert_gap_below(site: &mut Site, limit: Duration) {
    let gap = site.take_longest_gap();
    assert!(gap < limit, "no block for {gap:?}");
}

#[test]
fn a_leader_with_one_wrong_root_hands_over_and_repairs_itself() {
    on_both_engines(Voters::Three, |mut site| {
        let height = site.next_height();
        site.strike(&[0], RootFault::Once);
        assert_ne!(site.await_health(), 0);
        assert_eq!(site.cluster.script(0).rolled_back(), [height.previous()]);
        assert_eq!(site.cluster.metrics(0).roots.disputes.get(), 1);
        assert!(site.cluster.script(1).rolled_back().is_empty());
        assert_gap_below(&mut site, BLOCK_TIME * 3);
        site.cluster.elect(0);
        assert_eq!(site.await_health(), 0);
        site.finish();
    });
}

#[test]
fn a_lasting_wrong_root_costs_the_lead_and_then_the_vote() {
    on_both_engines(Voters::Three, |mut site| {
        site.strike(&[0], RootFault::Lasting);
        site.await_blocks(3);
        site.require_outvoted(0);
        assert_eq!(site.cluster.script(0).wrong_executions(), 2, "the block is repeated once");
        assert_gap_below(&mut site, BLOCK_TIME * 3);

        let leader = site.cluster.wait_for_leader();
        assert!((0..20).any(|_| site.cluster.transfer(leader, 0).is_ok()), "Raft ignores the engine");
        site.require_outvoted(0);
        // The wrong member's vote is half of the quorum.
        let leader = site.cluster.wait_for_leader();
        site.cluster.kill(leader);
        site.await_blocks(3);
        site.cluster.restart(leader);

        let spare = site.cluster.join();
        site.await_blocks(10);
        site.cluster.edit_roster(&["members n0 n1 n2 n3", "repair-after 2s"]).expect("a roster");
        site.until("the spare's vote", |site| site.cluster.votes(spare) && !site.cluster.votes(0));
        site.repair(0);
        site.finish();
    });
}

#[test]
fn a_followers_wrong_root_delays_no_block() {
    on_both_engines(Voters::Three, |mut site| {
        site.strike(&[1], RootFault::Once);
        site.await_health();
        // This member learns of the difference from the next header.
        site.delay_reports(&[2]);
        site.strike(&[2], RootFault::Once);
        site.await_health();
        site.strike(&[1], RootFault::Lasting);
        site.await_blocks(3);
        site.require_outvoted(1);
        assert_eq!(site.cluster.leader(), Some(0));
        assert_eq!(site.cluster.metrics(0).roots.disputes.get(), 0);
        assert_gap_below(&mut site, BLOCK_TIME * 3 / 2);
        site.repair(1);
        site.finish();
    });
}

#[test]
fn an_engine_that_builds_wrongly_still_follows() {
    on_both_engines(Voters::Three, |mut site| {
        site.strike(&[0], RootFault::WhileBuilding);
        assert_ne!(site.await_health(), 0);
        site.pass(SECOND * 2);
        assert_eq!(site.cluster.script(0).wrong_executions(), 1);
        assert_gap_below(&mut site, BLOCK_TIME * 3);
        site.finish();
    });
}

#[test]
fn two_of_five_with_the_same_wrong_root_are_outvoted() {
    on_both_engines(Voters::Five, |mut site| {
        site.delay_reports(&[2, 3, 4]);
        site.strike(&[0, 1], RootFault::Lasting);
        site.await_blocks(3);
        for index in [0, 1] {
            site.require_outvoted(index);
        }
        assert_gap_below(&mut site, SECOND);
        site.repair(0);
        site.repair(1);
        site.finish();
    });
}

#[test]
fn an_engine_without_rollback_stays_outvoted_and_running() {
    cluster_run(3, |seed| {
        let mut site = Site::start(seed, Voters::Three, App::KeyValue);
        site.cluster.script(0).refuse_rollback(true);
        site.strike(&[0], RootFault::Once);
        site.await_blocks(3);
        site.require_outvoted(0);
        assert_eq!(site.cluster.script(0).rolled_back().len(), 1);
        assert_gap_below(&mut site, BLOCK_TIME * 3);
        site.cluster.script(0).refuse_rollback(false);
        site.repair(0);
        site.finish();
    });
}

#[test]
fn a_transaction_that_a_wrong_state_rejects_is_not_dropped() {
    on_both_engines(Voters::Three, |mut site| {
        site.delay_reports(&[1, 2]);
        site.strike(&[0], RootFault::Once);
        let first = site.next_height();
        let tx = site.post(0);
        site.await_health();
        assert!(site.cluster.script(0).wrong_rejections() > 0, "the leader has built on its wrong state");
        assert!(is_mined(&mut site, &tx, first));
        site.finish();
    });
}

#[cfg(feature = "evm")]
#[test]
fn a_transaction_whose_nonce_only_a_wrong_state_has_used_is_not_dropped() {
    cluster_run(2, |seed| {
        let mut site = Site::start(seed, Voters::Three, App::Ethereum);
        let wrong = site.next_height();
        site.delay_reports(&[1, 2]);
        site.cluster.script(0).slow_block(Some((wrong, BLOCK_TIME)));
        site.cluster.script(0).miscalculate(Some((RootFault::Once, wrong)));
        site.until("the block that the leader executes wrongly", |site| site.tip() >= wrong);
        // The wrong execution uses this sender's first nonce.
        let tx = site.cluster.machine(0).app.tx(sim::Sender::Refused, 0, "right=1".to_owned());
        site.cluster.submit_tx(0, tx.clone());
        site.await_health();
        assert_eq!(site.cluster.script(0).wrong_executions(), 1);
        assert!(is_mined(&mut site, &tx, wrong));
        site.finish();
    });
}

#[test]
fn a_leader_is_unchecked_only_while_no_other_engine_works() {
    cluster_run(4, |seed| {
        let mut site = Site::start(seed, Voters::Three, App::KeyValue);
        site.cluster.script(1).unavailable(&CALLS);
        site.await_blocks(5);
        assert!(!is_unchecked(&mut site, 0));

        site.cluster.script(2).unavailable(&CALLS);
        site.await_blocks(5);
        assert!(is_unchecked(&mut site, 0));
        assert_gap_below(&mut site, BLOCK_TIME * 3);

        site.cluster.script(2).unavailable(&[]);
        site.await_blocks(5);
        assert!(!is_unchecked(&mut site, 0));

        // An engine that hangs reports no failure at first, and costs one wait.
        site.cluster.script(2).hang();
        site.await_blocks(2);
        assert_gap_below(&mut site, SECOND * 5 / 2);
        site.await_blocks(5);
        assert!(is_unchecked(&mut site, 0));
        assert_gap_below(&mut site, BLOCK_TIME * 2);

        site.cluster.script(1).unavailable(&[]);
        site.cluster.script(2).release();
        assert_eq!(site.await_health(), 0);
        assert!(!is_unchecked(&mut site, 0));
        site.strike(&[0], RootFault::Once);
        site.finish();
    });
}

#[test]
fn a_network_outage_ends_no_check() {
    for seed in 0..4 {
        cluster_run(seed, |seed| {
            let mut site = Site::start(seed, Voters::Three, App::KeyValue);
            site.delay_reports(&[1, 2]);
            site.strike(&[0], RootFault::Lasting);
            site.cluster.partition(&[0]);
            site.cluster.partition(&[1]);
            site.pass(SECOND * 3 + BLOCK_TIME * u32::try_from(seed).expect("a small seed"));
            site.cluster.heal();
            site.await_blocks(3);
            site.require_outvoted(0);
        });
    }
}
