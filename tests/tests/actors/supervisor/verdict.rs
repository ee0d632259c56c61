//! Tests how the periodic checks enter the verdict.

use super::*;

#[test]
fn failed_checks_do_not_move_or_stop_a_leader() {
    sim_run(1, || async {
        let rig = Rig::new(vec![]).leading();
        for check in [Kind::Connections, Kind::Da, Kind::Deadline] {
            rig.supervisor.do_send(check.found(["x".to_owned()]));
        }
        rig.advance(900, &[fit(2), fit(3)]).await;
        let view = rig.view().await;
        assert_eq!(view.eligibility.reasons, ["connections: x", "deadline: x"].map(Reason::decode));
        assert!(view.grant.is_some() && rig.transfers.count() == 0);

        let stop = PrepareStop { force: false };
        assert_eq!(rig.supervisor.send(stop).await.unwrap(), Ok(()));
        rig.advance(60, &[fit(2), unfit(3, "connections: x")]).await;
        assert!(rig.supervisor.send(stop).await.unwrap().is_err());
    });
}

#[test]
fn a_follower_without_da_is_eligible_if_no_other_voter_is() {
    sim_run(1, || async {
        let rig = Rig::new(vec![]).following();
        rig.supervisor.do_send(caught_up());
        rig.supervisor.do_send(Kind::Da.found(["x".to_owned()]));
        rig.advance(60, &[fit(2), unfit(3, "da: x")]).await;
        assert_eq!(rig.view().await.eligibility.reasons, ["da: x"].map(Reason::decode));
        rig.advance(60, &[unfit(2, "engine: x"), unfit(3, "da: x")]).await;
        assert!(rig.view().await.eligibility.reasons.is_empty());
    });
}

#[test]
fn voters_that_need_the_leader_allow_a_hand_off_but_no_stop() {
    sim_run(1, || async {
        let rig = Rig::new(vec![]).leading();
        let others = [2, 3].map(|id| unfit(id, "majority: x"));
        rig.advance(60, &others).await;
        assert!(rig.supervisor.send(PrepareStop { force: false }).await.unwrap().is_err());
        rig.hand_off(Some("n2"));
        rig.advance(90, &others).await;
        assert_eq!(rig.transfers.count(), 1);
    });
}
