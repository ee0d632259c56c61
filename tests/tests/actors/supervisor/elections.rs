//! Tests status reports, when a node starts an election, and how leader changes are recorded in the audit
//! log.

use super::*;

#[test]
fn a_node_reports_its_condition_per_heartbeat_and_on_change() {
    sim_run(1, || async {
        let rig = Rig::new(vec![]).of_three();
        pass(305).await;
        let reported = rig.reported.take();
        assert!((10..=12).contains(&reported.len()), "{} in ten heartbeats", reported.len());
        assert!(
            reported.iter().all(|reported| !reported.0.is_eligible()),
            "the engine has not said where it is"
        );
        rig.supervisor.do_send(caught_up());
        pass(1).await;
        let reported = rig.reported.take();
        assert!(reported.len() == 1 && reported[0].0.is_eligible(), "{reported:?}");
        let trouble = Some("x".repeat(1_000));
        rig.supervisor.do_send(EngineHealthChanged { trouble });
        pass(1).await;
        let reported = rig.reported.take();
        assert_eq!(reported[0].0.reasons[0].to_string().len(), 200, "bounded");
    });
}

#[test]
fn a_caught_up_member_reports_at_once_to_a_waiting_leader() {
    sim_run(1, || async {
        let rig = Rig::new(vec![]).following();
        rig.supervisor.do_send(caught_up());
        rig.advance(60, &[Condition { producing: true, ..fit(2) }]).await;
        pass(5).await;
        let _ = rig.reported.take();
        rig.supervisor.do_send(ConditionReceived { condition: fit(2), leads: true });
        pass(1).await;
        assert_eq!(rig.reported.count(), 1, "L4: the leader waits for it");
    });
}

/// Member 2 was the leader. It has lost committed entries in a restart, and no longer leads. openraft still
/// reports member 2 as the leader, because the stored vote names it.
///
/// The node under test is ineligible, but must start an election anyway. If it wins, it becomes a caretaker:
/// a leader that cannot produce, and leads only until an eligible member can take over.
#[test]
fn a_returned_former_leader_does_not_prevent_a_caretaker() {
    sim_run(1, || async {
        let rig = Rig::new(vec![]).of_three();
        rig.engine_trouble(Some("away"));
        rig.supervisor.do_send(follows(1, 2));
        rig.advance(900, &[fit(2)]).await;
        assert_eq!(rig.stand.count(), 0, "it is heard as a leader");
        for _ in 0..60 {
            rig.supervisor.do_send(ConditionReceived { condition: fit(2), leads: false });
            pass(30).await;
        }
        assert!(rig.stand.count() >= 1, "P6: a cluster without a leader helps nobody");
    });
}

#[test]
fn an_ineligible_node_campaigns_only_if_no_leader_appears() {
    sim_run(1, || async {
        let rig = Rig::new(vec![]).following();
        rig.advance(3_000, &[fit(2), fit(3)]).await;
        assert_eq!(rig.campaign.take(), [Campaign { allowed: false }]);
        assert_eq!(rig.stand.count(), 0);
        // The leader is gone, and the other voter starts no election.
        rig.advance(300, &[fit(3)]).await;
        assert_eq!(rig.stand.count(), 0, "it is fit, and may win");
        rig.advance(600, &[fit(3)]).await;
        assert!(rig.stand.count() > 0);
    });
}

#[test]
fn each_change_of_leader_is_audited_once_with_its_cause() {
    sim_run(1, || async {
        let rig = Rig::new(vec![]).following();
        rig.advance(90, &[Condition { producing: true, ..fit(2) }]).await;
        rig.supervisor.do_send(follows(1, 2));
        pass(500).await;
        rig.supervisor.do_send(LeadershipChanged {
            term: Term(2),
            role: Role::Candidate,
            leader: None,
            handed_over: false,
        });
        rig.supervisor.do_send(leads(2));
        pass(1).await;
        let audited: Vec<_> =
            rig.audited.take().iter().map(|line| (line.term.0, line.leader.0, line.cause)).collect();
        assert_eq!(audited, [(1, 2, "start"), (2, 1, "lost")]);
        rig.supervisor.do_send(Applied { tip: Tip { term: Term(2), ..Tip::default() } });
        let last = rig.view().await.last_failover.expect("there was a first block");
        assert_eq!((last.term, last.cause), (Term(2), "lost"));
        assert!((400..=600).contains(&last.took_ms), "{last:?}");
    });
}
