//! Tests a leader whose engine, disk or production fails.

use super::*;

#[test]
fn a_leader_with_an_unresponsive_engine_transfers_leadership() {
    sim_run(1, || async {
        let log = Log::default();
        let rig = Rig::new(vec![logging("a", &log)]).leading();
        rig.advance(60, &[unfit(2, "disk: full"), fit(3)]).await;
        rig.engine_trouble(Some("silent"));
        rig.advance(60, &[unfit(2, "disk: full"), fit(3)]).await;
        assert_eq!(*log.borrow(), ["start a", "gone a"]);
        let to_three = transfer_to(3);
        assert_eq!(rig.transfers.take(), [to_three], "E18");
    });
}

#[test]
fn without_an_eligible_member_the_leader_stays_as_caretaker() {
    sim_run(1, || async {
        let log = Log::default();
        let rig = Rig::new(vec![logging("a", &log)]).leading();
        let ill = [unfit(2, "engine: away"), unfit(3, "engine: away")];
        rig.advance(60, &ill).await;
        rig.engine_trouble(Some("away"));
        rig.advance(3_000, &ill).await;
        let view = rig.view().await;
        assert!(view.caretaker);
        let pause = view.pause.expect("it says what it waits for");
        assert!(pause.starts_with("engine: away; "), "{pause}");
        assert!(pause.ends_with(": n2: engine: away; n3: engine: away"), "{pause}");
        assert_eq!((rig.transfers.count(), rig.heartbeats.count()), (0, 0), "S5: the leader stays");
        rig.engine_trouble(None);
        pass(1).await;
        assert!(rig.view().await.grant.is_some());
        assert_eq!(*log.borrow(), ["start a", "gone a", "start a"]);
    });
}

#[test]
fn a_caretaker_transfers_only_after_the_target_has_caught_up() {
    sim_run(1, || async {
        let config = supervisor::Config { witness: true, ..supervisor::Config::default() };
        let rig = Rig::with(config, vec![]).of_three();
        rig.supervisor.do_send(leads(1));
        let behind = Condition { tip: Height(7), executed: Height(5), ..fit(2) };
        rig.advance(600, std::slice::from_ref(&behind)).await;
        assert_eq!(rig.transfers.count(), 0, "F2");
        assert!(rig.view().await.hand_over.is_some_and(|waits| waits.contains("n2")));
        rig.advance(60, &[Condition { executed: Height(7), ..behind }]).await;
        assert_eq!(rig.transfers.take(), [transfer_to(2)]);
    });
}

#[test]
fn a_leader_with_a_hung_disk_and_no_transfer_stops_heartbeats() {
    sim_run(1, || async {
        let log = Log::default();
        let rig = Rig::new(vec![logging("a", &log)]).leading();
        *rig.answer.borrow_mut() = Err(TransferError::NoSuccessor(300));
        let others = [fit(2), fit(3)];
        rig.advance(60, &others).await;
        rig.busy.set(Some(Duration::from_secs(1)));
        rig.advance(90, &others).await;
        let to_two = transfer_to(2);
        assert_eq!(rig.transfers.take(), [to_two], "F1: one in a term");
        let stopped = [Heartbeats { enabled: false }];
        assert_eq!(rig.heartbeats.take(), stopped, "E3");
        assert!(rig.reported.take().last().is_some_and(|reported| reported.0.silent));
        let hangs = Stuck::Disk(supervisor::Config::default().disk_limit);
        assert_eq!(rig.view().await.silent, Some(format!("storage: {hangs}")));
        rig.busy.set(None);
        rig.advance(1_000, &others).await;
        assert_eq!(rig.heartbeats.count(), 0, "S6: well for a moment is not well");
        rig.advance(1_200, &others).await;
        assert_eq!(rig.heartbeats.take(), [Heartbeats { enabled: true }]);
    });
}

#[test]
fn a_sole_voter_whose_disk_hangs_only_pauses() {
    sim_run(1, || async {
        let log = Log::default();
        let rig = Rig::new(vec![logging("a", &log)]);
        rig.voters(1);
        elect(&rig.supervisor, 1);
        pass(60).await;
        rig.busy.set(Some(Duration::from_secs(1)));
        pass(1_000).await;
        assert_eq!(*log.borrow(), ["start a", "gone a"]);
        assert_eq!((rig.transfers.count(), rig.heartbeats.count()), (0, 0));
        // Client load keeps the slow disk busy, with only short idle periods. Production must restart anyway,
        // and must then keep running.
        for busy in [Some(Duration::from_millis(450)), None].repeat(10) {
            rig.busy.set(busy);
            pass(300).await;
        }
        assert_eq!(*log.borrow(), ["start a", "gone a", "start a"]);
    });
}

#[test]
fn a_stalled_leader_transfers_leadership_but_not_repeatedly() {
    sim_run(1, || async {
        let log = Log::default();
        let config =
            supervisor::Config { stalled_after: Duration::from_secs(1), ..supervisor::Config::default() };
        let rig = Rig::with(config, vec![finishing(&log, 60_000)]).leading();
        *rig.answer.borrow_mut() = Err(TransferError::Target("scripted".to_owned()));
        rig.advance(900, &[fit(2)]).await;
        assert_eq!(rig.transfers.count(), 0);
        rig.advance(2_600, &[fit(2)]).await;
        assert_eq!(rig.transfers.take().len(), 1, "L3: its producers do not answer, and are dropped");
        assert!(rig.view().await.grant.is_some(), "a leader without anybody better tries on");
        let before = rig.transfers.count();
        rig.advance(600, &[fit(2)]).await;
        assert_eq!(rig.transfers.count(), before, "S6");
    });
}

#[test]
fn a_leader_waiting_for_transactions_does_not_count_as_stalled() {
    sim_run(1, || async {
        let rig = Rig::new(vec![]).leading();
        pass(10).await;
        rig.supervisor.do_send(ProductionChanged { term: Term(1), pause: None, due: false });
        rig.advance(20_000, &[fit(2)]).await;
        assert_eq!((rig.transfers.count(), rig.heartbeats.count()), (0, 0));
        assert!(rig.view().await.eligibility.reasons.is_empty());
    });
}

#[test]
fn a_stall_gives_each_member_one_turn() {
    sim_run(1, || async {
        let config =
            supervisor::Config { stalled_after: Duration::from_secs(1), ..supervisor::Config::default() };
        let rig = Rig::with(config, vec![]).leading();
        rig.advance(3_000, &[unfit(2, "stalled: x"), unfit(3, "stalled: x")]).await;
        assert_eq!((rig.transfers.count(), rig.heartbeats.count()), (0, 0));
        rig.advance(90, &[unfit(2, "stalled: x"), fit(3)]).await;
        assert_eq!(rig.transfers.take(), [transfer_to(3)]);
        rig.supervisor.do_send(follows(2, 3));
        rig.advance(3_000, &[fit(3)]).await;
        assert_eq!(
            rig.view().await.eligibility.reasons,
            ["stalled: it produced no block after 0"].map(Reason::decode)
        );
        rig.supervisor.do_send(Applied { tip: Tip { height: Height(1), ..Tip::default() } });
        rig.advance(60, &[fit(3)]).await;
        assert_eq!(rig.view().await.eligibility.reasons, []);
    });
}
