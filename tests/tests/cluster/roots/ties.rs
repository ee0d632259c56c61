//! Tests engines that differ without a majority.

use baton_messages::reason::Kind;
use baton_messages::roots::TrustError;
use baton_messages::types::Height;
use sim::themes::firewall::Voters;
use sim::themes::roots::{App, Site};
use sim::{RootFault, cluster_run};

use super::{SECOND, assert_gap_below, is_unchecked, on_both_engines};

/// Waits until `n0` and `n1` report a tie, and returns the disputed height.
fn await_tie(site: &mut Site) -> Height {
    site.until("a tie", |site| site.has(0, Kind::RootTie) && site.has(1, Kind::RootTie));
    site.tip()
}

/// Checks that no block follows `height`, for longer than the leader waits for any report.
fn assert_stopped(site: &mut Site, height: Height) {
    site.pass(SECOND * 4);
    assert_eq!(site.tip(), height);
}

#[test]
fn a_second_execution_ends_a_tie_beside_a_witness() {
    on_both_engines(Voters::Witness, |mut site| {
        for is_leader in [true, false] {
            let leader = site.await_health();
            let victim = if is_leader { leader } else { 1 - leader };
            site.strike(&[victim], RootFault::Once);
            site.await_health();
            assert_gap_below(&mut site, SECOND);
        }
        site.finish();
    });
}

#[test]
fn the_right_side_of_a_tie_checks_the_next_block() {
    cluster_run(10, |seed| {
        let mut site = Site::start(seed, Voters::Witness, App::KeyValue);
        // The second execution of `n1` is slow too, and outlasts the leader's next block.
        site.delay_reports(&[1]);
        site.strike(&[0], RootFault::WhileBuilding);
        site.await_blocks(5);
        site.finish();
    });
}

#[test]
fn a_lasting_tie_outlasts_crashes_until_one_side_is_trusted() {
    // The trusted member is the leader once, and the follower once.
    for (app, wrong, last_leader) in [(App::KeyValue, 0, 0), (App::KeyValue, 1, 0), (App::Ethereum, 0, 1)] {
        cluster_run(5, move |seed| {
            let right = 1 - wrong;
            let mut site = Site::start(seed, Voters::Witness, app);
            assert_eq!(site.trust(right), Err(TrustError::NoTie));
            site.strike(&[wrong], RootFault::Lasting);
            let height = await_tie(&mut site);
            assert_stopped(&mut site, height);
            assert_eq!(site.trust(2), Err(TrustError::NoTie), "a witness has no root");

            for index in [wrong, right] {
                site.cluster.elect(index);
                site.cluster.kill(index);
                assert_stopped(&mut site, height);
                site.cluster.restart(index);
                assert_eq!(await_tie(&mut site), height);
            }

            site.cluster.elect(last_leader);
            assert_stopped(&mut site, height);
            assert_eq!(site.trust(right).map(|report| report.height), Ok(height));
            site.within(SECOND, "a block", |site| site.tip() > height);
            site.await_blocks(3);
            site.require_outvoted(wrong);
            assert_eq!(site.trust(wrong), Err(TrustError::Outvoted(height)));
            assert!(is_unchecked(&mut site, right));
            site.repair(wrong);
            site.finish();
        });
    }
}

#[test]
fn an_operator_ends_a_tie_of_engines_without_rollback() {
    cluster_run(6, |seed| {
        let mut site = Site::start(seed, Voters::Record, App::KeyValue);
        for index in [0, 1] {
            site.cluster.script(index).refuse_rollback(true);
        }
        site.strike(&[0], RootFault::Once);
        let height = await_tie(&mut site);
        assert_stopped(&mut site, height);
        site.trust(1).expect("it is in a tie");
        site.await_blocks(3);
        site.require_outvoted(0);
        site.cluster.script(0).refuse_rollback(false);
        site.repair(0);
        site.finish();
    });
}

#[test]
fn a_returning_voter_ends_a_tie() {
    cluster_run(7, |seed| {
        let mut site = Site::start(seed, Voters::Three, App::KeyValue);
        site.cluster.kill(2);
        site.await_blocks(10);
        site.strike(&[0], RootFault::Lasting);
        let height = await_tie(&mut site);
        assert_stopped(&mut site, height);
        site.cluster.restart(2);
        site.await_blocks(3);
        site.require_outvoted(0);
        site.repair(0);
        site.finish();
    });
}
