//! Tests when a leader with DA trouble transfers leadership.

use super::*;

fn da_heads(heads: &[(u64, u64)]) -> BTreeMap<MemberId, DaHeight> {
    heads.iter().map(|(id, height)| (MemberId(*id), DaHeight(*height))).collect()
}

/// Returns a configuration in which a leader may go an hour without a block before it counts as stalled.
/// These tests are shorter, so only DA trouble can cause a leadership transfer.
fn no_stall_detection() -> supervisor::Config {
    supervisor::Config { stalled_after: Duration::from_secs(3_600), ..supervisor::Config::default() }
}

/// Simulates a minute in which the leader cannot reach DA. Asserts that the leader requests the other
/// members' DA heads only at the end of that minute.
async fn without_da(rig: &Rig, others: &[Condition]) {
    rig.advance(60, others).await;
    let trouble = Some("the DA layer is not available: connection refused".to_owned());
    rig.supervisor.do_send(DaStateChanged { trouble, included: Height(0), max_block_bytes: None });
    rig.advance(59_000, others).await;
    assert_eq!((rig.da_questions.count(), rig.transfers.count()), (0, 0), "S6: DA comes back mostly");
    rig.advance(2_000, others).await;
    assert_eq!(rig.da_questions.take().len(), 1);
}

#[test]
fn a_leader_without_da_access_transfers_to_a_member_with_it() {
    sim_run(1, || async {
        let log = Log::default();
        let rig = Rig::with(no_stall_detection(), vec![finishing(&log, 5)]).leading();
        *rig.da.borrow_mut() = da_heads(&[(3, 7)]);
        without_da(&rig, &[fit(2), fit(3)]).await;
        assert_eq!(rig.transfers.take(), [transfer_to(3)], "P7");
        assert_eq!(
            *log.borrow(),
            ["start finishing", "last block", "gone finishing"],
            "it made blocks until then"
        );
        let view = rig.view().await;
        assert_eq!(
            view.eligibility.reasons,
            ["da_node: this member's DA node does not respond"].map(Reason::decode)
        );
        assert!(!view.caretaker);
        rig.supervisor.do_send(follows(2, 3));
        *rig.da.borrow_mut() = da_heads(&[(1, 7), (3, 7)]);
        rig.advance(7_000, &[fit(2), fit(3)]).await;
        assert_eq!(rig.view().await.eligibility.reasons, [], "the reason ends with its cause");
    });
}

#[test]
fn a_leader_with_a_stalled_da_node_transfers_leadership() {
    sim_run(1, || async {
        let rig = Rig::with(no_stall_detection(), vec![]).leading();
        *rig.da.borrow_mut() = da_heads(&[(1, 100), (2, 110), (3, 111)]);
        without_da(&rig, &[fit(2), fit(3)]).await;
        assert_eq!(rig.transfers.take(), [transfer_to(3)]);
    });
}

#[test]
fn if_no_member_reaches_da_the_leader_stays_and_keeps_polling() {
    sim_run(1, || async {
        let rig = Rig::with(no_stall_detection(), vec![]).leading();
        let others = [fit(2), fit(3)];
        without_da(&rig, &others).await;
        rig.advance(60_000, &others).await;
        let asked = rig.da_questions.take().len();
        assert!((9..=10).contains(&asked), "asked {asked} times in a minute");
        // Members that reach DA but cannot lead are not transfer targets.
        *rig.da.borrow_mut() = da_heads(&[(2, 7), (4, 7)]);
        rig.advance(20_000, &[unfit(2, "engine: away"), fit(3)]).await;
        assert_eq!((rig.transfers.count(), rig.heartbeats.count()), (0, 0), "S5");
        assert!(rig.view().await.grant.is_some());
        rig.advance(12_000, &others).await;
        assert_eq!(rig.transfers.take(), [transfer_to(2)]);
    });
}

#[test]
fn a_leader_waiting_for_da_polls_members_but_not_while_paused() {
    sim_run(1, || async {
        let rig = Rig::new(vec![]).leading();
        *rig.da.borrow_mut() = da_heads(&[(1, 7), (2, 7), (3, 7)]);
        let others = [fit(2), fit(3)];
        pass(10).await;
        let waits =
            |pause: &str| ProductionChanged { term: Term(1), pause: Some(pause.to_owned()), due: false };
        rig.pause(Some("a look"));
        rig.supervisor.do_send(waits("operator: paused: a look"));
        rig.advance(70_000, &others).await;
        assert_eq!(rig.da_questions.count(), 0);
        rig.pause(None);
        rig.supervisor.do_send(waits("DA heights 1 to 50 may hold forced transactions and are not read"));
        rig.advance(61_000, &others).await;
        assert_eq!(rig.da_questions.take().len(), 1);
        assert_eq!(rig.transfers.count(), 0, "its own DA layer answers, and is as far as theirs");
    });
}

#[test]
fn only_a_lasting_pause_is_reported_and_the_leader_stays() {
    sim_run(1, || async {
        let rig = Rig::with(no_stall_detection(), vec![]).leading();
        let others = [fit(2), fit(3)];
        pass(10).await;
        for (pause, lasts, reasons) in [
            (Some("unread"), 4_000, vec![]),
            (None, 1_000, vec![]),
            (Some("unread"), 4_000, vec![]),
            (Some("unread"), 20_000, vec!["held_back: unread"]),
            (None, 1_000, vec![]),
        ] {
            let pause = pause.map(str::to_owned);
            rig.supervisor.do_send(ProductionChanged { term: Term(1), pause, due: false });
            rig.advance(lasts, &others).await;
            let reasons: Vec<_> = reasons.into_iter().map(Reason::decode).collect();
            assert_eq!(rig.reported.take().last().expect("a report").0.reasons, reasons);
        }
        assert_eq!(rig.transfers.count(), 0);
    });
}

#[test]
fn intermittent_da_outages_cause_no_leadership_transfer() {
    sim_run(1, || async {
        let rig = Rig::with(no_stall_detection(), vec![]).leading();
        *rig.da.borrow_mut() = da_heads(&[(2, 7), (3, 7)]);
        let others = [fit(2), fit(3)];
        for _ in 0..5 {
            for (trouble, lasts) in [(Some("away".to_owned()), 58_000), (None, 1_000)] {
                rig.supervisor.do_send(DaStateChanged {
                    trouble,
                    included: Height(0),
                    max_block_bytes: None,
                });
                rig.advance(lasts, &others).await;
            }
        }
        assert_eq!((rig.da_questions.count(), rig.transfers.count()), (0, 0), "S6");
    });
}
