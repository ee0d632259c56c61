//! Tests hand-offs on command and at shutdown.

use baton_messages::engine::{EngineWorked, Work};

use super::*;

#[test]
fn a_hand_off_completes_the_last_block_and_transfers_leadership() {
    sim_run(1, || async {
        let log = Log::default();
        let rig = Rig::new(vec![logging("submitter", &log), finishing(&log, 5)]).leading();
        rig.advance(60, &[fit(2), fit(3)]).await;
        let end = rig.hand_off(Some("n3"));
        rig.advance(60, &[fit(2), fit(3)]).await;
        let gone: Vec<String> = log.borrow()[2..].to_vec();
        assert_eq!(gone[0], "last block", "{gone:?}");
        assert_eq!(gone.len(), 3, "{gone:?}");
        let transfers = rig.transfers.take();
        assert_eq!(transfers, [transfer_to(3)]);
        assert!(
            matches!(&*end.borrow(), Some(Ok(done)) if done.to == "n2" && done.term == Term(2)),
            "{end:?}"
        );
        // Raft has not reported the new leader yet, so the supervisor still sees itself as the leader of the
        // old term. It must not restart its producers in that term.
        rig.advance(300, &[fit(2), fit(3)]).await;
        assert_eq!(rig.view().await.grant, None);
        assert_eq!(log.borrow().len(), 5);
    });
}

#[test]
fn a_failed_transfer_resumes_production_in_the_same_term() {
    sim_run(1, || async {
        let log = Log::default();
        let rig = Rig::new(vec![finishing(&log, 5)]).leading();
        *rig.answer.borrow_mut() = Err(TransferError::Target("it does not answer".to_owned()));
        rig.advance(60, &[fit(2)]).await;
        let end = rig.hand_off(None);
        rig.advance(60, &[fit(2)]).await;
        assert!(matches!(&*end.borrow(), Some(Err(HandOffError::Aborted(_)))), "{end:?}");
        let expected = ["start finishing", "last block", "gone finishing", "start finishing"];
        assert_eq!(*log.borrow(), expected, "F4");
        assert_eq!(rig.view().await.grant.map(|grant| grant.term), Some(Term(1)));
    });
}

#[test]
fn a_target_lost_during_the_last_block_aborts_the_hand_off() {
    sim_run(1, || async {
        let log = Log::default();
        let rig = Rig::new(vec![finishing(&log, 400)]).leading();
        rig.advance(60, &[fit(2)]).await;
        let end = rig.hand_off(None);
        // The target stops sending status reports, so the leader considers it unreachable.
        pass(1_000).await;
        assert!(matches!(&*end.borrow(), Some(Err(HandOffError::Aborted(_)))), "{end:?}");
        assert_eq!(rig.transfers.count(), 0);
        assert_eq!(log.borrow()[..3], ["start finishing", "gone finishing", "start finishing"], "F4");
        assert!(rig.view().await.grant.is_some());
    });
}

#[test]
fn a_last_block_that_is_not_decided_in_time_aborts_the_hand_off() {
    sim_run(1, || async {
        let log = Log::default();
        let rig = Rig::new(vec![finishing(&log, 60_000)]).leading();
        rig.advance(60, &[fit(2)]).await;
        let end = rig.hand_off(None);
        rig.advance(3_000, &[fit(2)]).await;
        assert!(matches!(&*end.borrow(), Some(Err(HandOffError::Aborted(_)))), "{end:?}");
        assert_eq!(*log.borrow(), ["start finishing", "gone finishing", "start finishing"]);
        assert_eq!(rig.transfers.count(), 0, "F3");
    });
}

#[test]
fn a_second_hand_off_is_refused_while_one_is_in_progress() {
    sim_run(1, || async {
        let log = Log::default();
        let rig = Rig::new(vec![finishing(&log, 50)]).leading();
        rig.advance(60, &[fit(2), fit(3)]).await;
        let first = rig.hand_off(Some("n2"));
        pass(1).await;
        let second = rig.hand_off(Some("n2"));
        let third = rig.hand_off(Some("n3"));
        rig.advance(300, &[fit(2), fit(3)]).await;
        assert_eq!(*second.borrow(), Some(Err(HandOffError::InProgress)), "F1");
        assert_eq!(*third.borrow(), Some(Err(HandOffError::InProgress)));
        assert!(matches!(&*first.borrow(), Some(Ok(_))), "{first:?}");
        assert_eq!(rig.transfers.count(), 1, "F1");
    });
}

#[test]
fn a_hand_off_without_a_target_or_without_leadership_says_why() {
    sim_run(1, || async {
        let rig = Rig::new(vec![]).of_three();
        rig.advance(60, &[Condition { rpc: "10.0.0.2:7331".to_owned(), ..fit(2) }]).await;
        rig.supervisor.do_send(follows(1, 2));
        let end = rig.hand_off(None);
        pass(1).await;
        let hint = match &*end.borrow() {
            Some(Err(HandOffError::NotLeader(Some(hint)))) => hint.clone(),
            end => panic!("{end:?}"),
        };
        assert_eq!((hint.name.as_str(), hint.rpc.as_str()), ("n2", "10.0.0.2:7331"));
        elect(&rig.supervisor, 2);
        rig.advance(60, &[unfit(2, "engine: away")]).await;
        let nobody = format!("n2: engine: away; n3: {}", Unfit::Unreachable);
        for (to, why) in [(None, nobody), (Some("n9"), format!("n9: {}", Unfit::NotVoter))] {
            let end = rig.hand_off(to);
            pass(1).await;
            assert_eq!(*end.borrow(), Some(Err(HandOffError::NoTarget(why))));
        }
    });
}

#[test]
fn a_stopping_leader_transfers_leadership_and_never_campaigns() {
    sim_run(1, || async {
        let log = Log::default();
        let rig = Rig::new(vec![finishing(&log, 5)]).leading();
        rig.advance(60, &[fit(2)]).await;
        let (ended, supervisor) = (Rc::new(Cell::new(false)), rig.supervisor.clone());
        let seen = ended.clone();
        tokio::task::spawn_local(async move {
            supervisor.send(Shutdown).await.expect("answered at the end");
            seen.set(true);
        });
        rig.advance(90, &[fit(2)]).await;
        assert!(ended.get());
        assert_eq!(rig.transfers.count(), 1);
        assert_eq!(*log.borrow(), ["start finishing", "last block", "gone finishing"]);
        assert!(rig.reported.take().last().is_some_and(|reported| reported.0.closing));
        assert_eq!(rig.campaign.take().last(), Some(&Campaign { allowed: false }), "F7");
    });
}

#[test]
fn a_leader_that_shuts_down_with_nobody_to_take_over_just_stops() {
    sim_run(1, || async {
        let log = Log::default();
        let rig = Rig::new(vec![logging("a", &log)]).leading();
        rig.advance(60, &[unfit(2, "engine: away")]).await;
        rig.supervisor.send(Shutdown).await.expect("answered at the end");
        assert_eq!(*log.borrow(), ["start a", "gone a"]);
        assert_eq!(rig.transfers.count(), 0);
    });
}

#[test]
fn an_unforced_stop_is_refused_if_the_cluster_needs_the_node() {
    sim_run(1, || async {
        let rig = Rig::new(vec![]).leading();
        rig.advance(60, &[fit(2)]).await;
        let ask = |force| rig.supervisor.send(PrepareStop { force });
        let needed = StopRefused::NoQuorum { left: 1, voters: 3, quorum: 2 };
        assert_eq!(ask(false).await, Ok(Err(needed)), "F8");
        assert_eq!(ask(true).await, Ok(Ok(())));
        rig.advance(60, &[fit(2), fit(3)]).await;
        assert_eq!(ask(false).await, Ok(Ok(())));
        for (seconds, may_stop) in [(2, false), (1, true)] {
            rig.supervisor.do_send(EngineWorked(Some(Work::new(
                Height(1),
                None,
                Duration::from_secs(seconds),
            ))));
            assert_eq!(
                ask(false).await.map(|verdict| verdict.is_ok()),
                Ok(may_stop),
                "in a block of {seconds} s"
            );
        }
        rig.advance(60, &[unfit(2, "engine: away"), unfit(3, "disk: full")]).await;
        assert!(matches!(ask(false).await, Ok(Err(StopRefused::NobodyProduces(_)))));
    });
}
