//! Tests a leader that owes a block and makes none, for no known reason.

use baton_messages::raft::LeaseChanged;
use baton_messages::reason::Kind;

use super::*;

fn leader() -> Rig {
    let config =
        supervisor::Config { stalled_after: Duration::from_secs(1), ..supervisor::Config::default() };
    Rig::with(config, vec![]).leading()
}

#[test]
fn a_leader_without_blocks_never_reports_producing() {
    for held in [true, false] {
        sim_run(1, move || async move {
            let rig = leader();
            rig.supervisor.do_send(LeaseChanged { term: Term(1), held });
            rig.advance(1_200, &[unfit(2, "stalled: x")]).await;
            assert!(rig.view().await.pause.is_some());
            let report = rig.reported.take().pop().expect("a report").0;
            assert!(report.kinds().any(|kind| kind == Kind::HeldBack), "{report:?}");
        });
    }
}

#[test]
fn a_flapping_lease_does_not_hide_a_stall() {
    sim_run(1, || async {
        let rig = leader();
        for (held, lasts, transfers) in [(true, 600, 0), (false, 3_000, 0), (true, 600, 1)] {
            rig.supervisor.do_send(LeaseChanged { term: Term(1), held });
            rig.advance(lasts, &[fit(2)]).await;
            assert_eq!(rig.transfers.count(), transfers);
        }
    });
}

#[test]
fn a_new_term_does_not_hide_a_stall() {
    sim_run(1, || async {
        let rig = leader();
        rig.advance(600, &[fit(2)]).await;
        rig.supervisor.do_send(follows(2, 2));
        rig.advance(300, &[fit(2)]).await;
        elect(&rig.supervisor, 3);
        rig.advance(600, &[fit(2)]).await;
        assert_eq!(rig.transfers.count(), 1);
    });
}

#[test]
fn a_leader_that_gets_no_grant_gives_way() {
    sim_run(1, || async {
        let rig = leader();
        rig.supervisor.do_send(leads(2));
        rig.advance(1_200, &[fit(2)]).await;
        assert_eq!(rig.transfers.count(), 1);
    });
}

#[test]
fn each_further_turn_at_one_height_waits_twice_as_long() {
    sim_run(1, || async {
        let rig = leader();
        for (term, memory) in [(2, 10_000), (4, 20_000)] {
            rig.advance(1_200, &[unfit(2, "stalled: x")]).await;
            rig.supervisor.do_send(follows(term, 2));
            rig.advance(memory - 1_000, &[fit(2)]).await;
            assert_eq!(rig.view().await.eligibility.reasons.len(), 1);
            rig.advance(2_000, &[fit(2)]).await;
            assert_eq!(rig.view().await.eligibility.reasons, []);
            elect(&rig.supervisor, term + 1);
        }
    });
}
