//! Tests how the executor signs committed blocks and checks the guard.

use super::*;

#[test]
fn a_refusing_guard_pauses_production_with_a_reason() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        rig.links.check_guard =
            probe(|_: &CheckGuard| Err(SignError::Refused("the guard is missing".to_owned()))).0;
        let _executor = rig.start();
        pass(1_000).await;
        assert_eq!(rig.proposed.count(), 0);
        assert_eq!(rig.signed.count(), 0);
        let reported = rig.paused.take();
        assert!(reported[0].pause.as_ref().is_some_and(|pause| pause.contains("missing")));
    });
}

#[test]
fn a_signer_that_fails_pauses_production_and_recovers() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        let fails = Rc::new(Cell::new(true));
        let failing = fails.clone();
        rig.links.sign = probe(move |_: &SignHeader| {
            if failing.get() {
                Err(SignError::Guard("no space left".to_owned()))
            } else {
                Ok(Bytes::from(vec![9; 64]))
            }
        })
        .0;
        let _executor = rig.start();
        pass(5_000).await;
        let stuck = rig.proposed.take().len();
        assert!(stuck < 8, "{stuck} blocks without a signature");
        let pauses = rig.paused.take();
        let why = pauses.iter().filter_map(|change| change.pause.as_deref()).next_back();
        assert!(why.is_some_and(|why| why.contains("no space left")), "{why:?}");
        fails.set(false);
        pass(2_000).await;
        assert!(rig.proposed.count() > 10, "production goes on");
    });
}

#[test]
fn each_proposal_carries_the_previous_blocks_signature() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        rig.config.block_time = Duration::from_millis(1);
        rig.links.sign = SlowSigner { slow: 0..=0, others: 1 }.start().recipient();
        let (executor, _child) = rig.start_at(world());
        pass(100).await;
        let stop = StopProducing { reason: "test".to_owned() };
        executor.send(stop).await.expect("it runs");
        let proposed = rig.proposed.take();
        assert!(proposed.len() > 20, "{} blocks", proposed.len());
        for pair in proposed.windows(2) {
            let tail = pair[1].tail.as_ref().map(|signature| signature.height);
            assert_eq!(tail, Some(pair[0].block.height()));
        }
    });
}

#[test]
fn signing_ahead_overlaps_commits_and_needs_no_extra_log_entries() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        (rig.config.block_time, rig.config.signs_ahead) = (Duration::from_millis(1), true);
        // A commit and a signature each take 2 ms.
        rig.links.sign = SlowSigner { slow: 0..=0, others: 2 }.start().recipient();
        rig.links.propose = SlowRaft(rig.links.propose.clone()).start().recipient();
        let records;
        (rig.links.record, records) = probe(|_: &Record| Ok(()));
        let _executor = rig.start();
        pass(400).await;
        let proposed = rig.proposed.take();
        assert!(proposed.len() >= 195, "{} blocks", proposed.len());
        for asked in &proposed[2..] {
            let tail = asked.tail.as_ref().map(|signature| signature.height.0 + 2);
            assert_eq!(tail, Some(asked.block.height().0));
        }
        assert_eq!(records.count(), 0);
    });
}

/// Delays each proposal by 2 ms.
struct SlowRaft(Recipient<ProposeBlock>);

impl Actor for SlowRaft {
    type Context = Context<Self>;
}

impl Handler<ProposeBlock> for SlowRaft {
    type Result = ResponseFuture<<ProposeBlock as actix::Message>::Result>;

    fn handle(&mut self, message: ProposeBlock, _: &mut Context<Self>) -> Self::Result {
        let raft = self.0.clone();
        Box::pin(async move {
            pass(2).await;
            raft.send(message).await.expect("the probe runs")
        })
    }
}

#[test]
fn unlogged_signatures_are_limited_to_one_or_two_if_signing_ahead() {
    sim_run(1, || async {
        for (signs_ahead, most) in [(false, 1), (true, 2)] {
            let mut rig = Rig::new();
            rig.config.signs_ahead = signs_ahead;
            rig.stage.grow(5);
            rig.links.record = probe(|_: &Record| Err(ProposeError::NoQuorum)).0;
            let _executor = rig.start();
            pass(2_000).await;
            assert_eq!(rig.signed.count(), most);
        }
    });
}

#[test]
fn the_parent_of_the_guarded_block_is_signed_again() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        rig.stage.grow(5);
        rig.stage.sign(2);
        rig.links.signer_view = guard_at(&rig.stage, Some(4));
        let again;
        (rig.links.sign_again, again) = probe(|_: &SignAgain| Ok(Bytes::from(vec![3; 64])));
        let _executor = rig.start();
        pass(2_000).await;
        let heights = rig.signed_heights();
        assert_eq!(heights[..3], [4, 4, 5]);
        let pairs: Vec<_> =
            again.take().iter().map(|it| (it.header.height.0, it.child.header.height.0)).collect();
        assert_eq!(pairs, [(3, 4)]);
        assert_eq!(rig.stage.reader().signature(Height(3)), Ok(Some(vec![3; 64].into())));
    });
}

/// Regression test: with short block times, one slow guard sync stalled the leader for a full retry interval.
#[test]
fn a_slow_signature_delays_blocks_only_for_its_own_duration() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        rig.config.block_time = Duration::from_millis(1);
        rig.config.retry_after = Duration::from_secs(60);
        rig.links.sign = SlowSigner { slow: 10..=12, others: 1 }.start().recipient();
        let _executor = rig.start();
        pass(300).await;
        let made = rig.proposed.count();
        assert!(made > 50, "{made} blocks in the 200 ms that are left");
        assert!(rig.paused.take().iter().all(|change| change.pause.is_none()), "that is no pause");
    });
}

#[test]
fn a_double_sign_refusal_raises_an_integrity_alarm() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        rig.links.sign = probe(|asked: &SignHeader| {
            let (height, asked) = (asked.block.height(), asked.block.hash());
            Err(SignError::DoubleSign { height, guarded: Hash::of(b"other"), asked })
        })
        .0;
        let _executor = rig.start();
        pass(50).await;
        assert_eq!(rig.alarms.count(), 1);
    });
}

/// The leader is deposed and does not know it yet. Its successor signs a block that the old leader left
/// unsigned. The old leader's notary finds the successor's signatures in the log, and advances the guard past
/// that block. The old leader's executor then requests a signature for the block, and the signer refuses.
///
/// The block already has a signature, so this refusal must raise no alarm.
#[test]
fn what_another_leader_has_signed_meanwhile_needs_no_person() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        let stage = rig.stage.clone();
        rig.links.sign = probe(move |asked: &SignHeader| {
            let height = asked.block.height();
            if height != Height(1) {
                return Ok(Bytes::from(vec![9; 64]));
            }
            stage.sign(1);
            Err(SignError::BelowGuard { asked: height, guarded: height.next() })
        })
        .0;
        let _executor = rig.start();
        pass(1_000).await;
        assert_eq!(rig.alarms.count(), 0);
        assert!(rig.proposed.count() > 5, "it goes on");
        let signed = rig.stage.reader().signature(Height(3)).expect("readable");
        assert!(signed.is_some(), "and so does the signing");
    });
}

#[test]
fn an_unsigned_block_below_the_guard_raises_an_integrity_alarm() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        rig.links.sign = probe(|asked: &SignHeader| {
            let asked = asked.block.height();
            Err(SignError::BelowGuard { asked, guarded: asked.next() })
        })
        .0;
        let _executor = rig.start();
        pass(50).await;
        assert_eq!(rig.alarms.count(), 1);
    });
}

#[test]
fn unsigned_blocks_of_earlier_terms_are_signed_first_in_order() {
    sim_run(1, || async {
        let rig = Rig::new();
        rig.stage.grow(5);
        rig.stage.sign(2);
        let _executor = rig.start();
        pass(2_000).await;
        let heights = rig.signed_heights();
        assert_eq!(heights[..3], [3, 4, 5]);
    });
}

#[test]
fn the_guard_learns_the_last_signature_before_it_is_checked() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        rig.stage.grow(5);
        rig.stage.sign(3);
        let order: Rc<RefCell<Vec<String>>> = Rc::default();
        let (of_note, of_check) = (order.clone(), order.clone());
        rig.links.note_signed = probe(move |asked: &NoteSigned| {
            of_note.borrow_mut().push(format!("note {}", asked.signed.header.height));
            Ok(())
        })
        .0;
        rig.links.check_guard = probe(move |asked: &CheckGuard| {
            let signed = asked.last_signed.map(|(height, _)| height.0);
            of_check.borrow_mut().push(format!("check {signed:?}"));
            Ok(())
        })
        .0;
        let _executor = rig.start();
        pass(20).await;
        assert_eq!(*order.borrow(), ["note 3", "check Some(3)"]);
    });
}

/// A guard whose check takes one second.
struct SlowGuard;

impl Actor for SlowGuard {
    type Context = Context<Self>;
}

impl Handler<CheckGuard> for SlowGuard {
    type Result = ResponseFuture<Result<(), SignError>>;

    fn handle(&mut self, _: CheckGuard, _: &mut Context<Self>) -> Self::Result {
        Box::pin(async {
            pass(1_000).await;
            Ok(())
        })
    }
}

/// Regression test: the executor requested a signature before the guard had been compared with the chain. The
/// guard was still behind the chain, so the signer refused. The refusal ended the process and required manual
/// intervention.
#[test]
fn nothing_is_signed_before_the_guard_was_compared() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        rig.stage.grow(5);
        rig.stage.sign(3);
        rig.links.check_guard = SlowGuard.start().recipient();
        let _executor = rig.start();
        pass(900).await;
        assert_eq!(rig.signed.count(), 0);
        pass(500).await;
        let heights = rig.signed_heights();
        assert_eq!(heights[..2], [4, 5]);
    });
}

#[test]
fn the_guard_of_a_sole_voter_is_not_advanced_from_the_log() {
    sim_run(1, || async {
        let rig = Rig::new();
        rig.stage.vote_alone();
        rig.stage.grow(5);
        rig.stage.sign(3);
        let _executor = rig.start();
        pass(20).await;
        assert_eq!(rig.noted.count(), 0, "A15: a guard that is behind is an old copy");
    });
}

#[test]
fn no_block_is_committed_for_a_key_that_the_node_lacks() {
    use baton_messages::engine::GetNextProposer;
    use baton_messages::types::Hash;

    sim_run(1, || async {
        let (mut rig, other) = (Rig::new(), Hash::of(b"another key"));
        let next = move |request: &GetNextProposer| Ok((request.after >= Height(2)).then_some(other));
        rig.links.next_proposer = Some(probe(next).0);
        let _executor = rig.start();
        pass(1_000).await;
        assert_eq!((rig.stage.reader().tip().height, rig.signed_heights()), (Height(2), vec![1, 2]));
        let pause = rig.paused.take().pop().and_then(|changed| changed.pause).expect("a reason");
        assert!(pause.contains(&other.to_string()), "{pause}");
    });
}
