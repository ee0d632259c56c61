//! Tests the supervisor during an operator's pause.

use super::*;

#[test]
fn a_leader_paused_by_an_operator_keeps_leadership_and_grant() {
    sim_run(1, || async {
        let log = Log::default();
        let rig = Rig::new(vec![logging("a", &log)]).leading();
        rig.advance(60, &[fit(2)]).await;
        rig.pause(Some("upgrade of DA"));
        rig.advance(3_000, &[fit(2)]).await;
        assert_eq!(rig.transfers.count(), 0);
        let view = rig.view().await;
        assert_eq!(view.pause, Some(Halt::Paused("upgrade of DA".to_owned()).to_string()));
        assert_eq!(view.paused.clone().map(String::from).as_deref(), Some("upgrade of DA"));
        assert!(view.eligibility.reasons.is_empty(), "it is no fault of the node");
        assert_eq!(view.grant.map(|grant| grant.term), Some(Term(1)), "P7: the tail goes to DA under it");
        rig.pause(None);
        pass(1).await;
        let view = rig.view().await;
        assert_eq!((view.pause, view.paused), (None, None));
        assert_eq!(*log.borrow(), ["start a"], "its producers are never stopped for it");
    });
}

#[test]
fn a_pause_in_the_log_applies_from_startup_and_in_every_term() {
    sim_run(1, || async {
        let rig = Rig::new(vec![]).of_three();
        // Store the pause without notifying the supervisor. The same happens in a real node when a pause
        // arrives in a snapshot.
        rig.stage.apply(Command::Pause(Some("a look".to_owned())));
        rig.advance(60, &[fit(2)]).await;
        for term in 1..4 {
            elect(&rig.supervisor, term);
            rig.advance(60, &[fit(2)]).await;
            let view = rig.view().await;
            assert_eq!(view.grant.map(|grant| grant.term), Some(Term(term)), "P7: the tail goes to DA");
            assert_eq!(view.pause, Some(Halt::Paused("a look".to_owned()).to_string()));
            assert_eq!(view.paused.clone().map(String::from).as_deref(), Some("a look"));
        }
        // A paused leader still hands off at shutdown. The next leader finds the pause in the log.
        rig.supervisor.do_send(Shutdown);
        rig.advance(60, &[fit(2)]).await;
        assert_eq!(rig.transfers.count(), 1);
    });
}
