//! Tests the executor during an operator's pause and under DA backpressure.

use super::*;

#[test]
fn with_forced_inclusion_production_waits_for_da_submission() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        rig.config.max_da_bytes = 10;
        let four_bytes =
            |asked: &NextBatch| Batch { txs: vec![tx(&format!("h{}=v", asked.height))], current: true };
        rig.links.next_batch = probe(four_bytes).0;
        let _executor = rig.start();
        pass(2_000).await;
        assert_eq!(rig.proposed.count(), 3);
        let changes = rig.paused.take();
        let why = changes.last().and_then(|change| change.pause.clone()).expect("it says why");
        assert!(why.starts_with("12 bytes of transactions wait for the DA layer"), "{why}");
        let (from, to) = (Height(1), Height(2));
        let submitted = Submitted { lane: Lane::Data, from, to, da_height: DaHeight(1) };
        rig.stage.apply(Command::Submitted(submitted));
        pass(2_000).await;
        assert_eq!(rig.proposed.count(), 5, "room for two more");
    });
}

#[test]
fn paused_production_resumes_at_once_on_check_again() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        rig.config.retry_after = Duration::from_secs(60);
        rig.config.max_da_backlog = 3;
        let (executor, _child) = rig.start_at(world());
        pass(1_000).await;
        assert_eq!(rig.proposed.count(), 3);
        for lane in [Lane::Header, Lane::Data] {
            let submitted = Submitted { lane, from: Height(1), to: Height(2), da_height: DaHeight(1) };
            rig.stage.apply(Command::Submitted(submitted));
        }
        rig.stage.apply(Command::Included(Height(2)));
        executor.do_send(CheckAgain::default());
        pass(1).await;
        assert_eq!(rig.proposed.count(), 4, "with the event");
        pass(1_000).await;
        rig.stage.apply(paused(Some("a look")));
        pass(1_000).await;
        rig.stage.apply(Command::Included(Height(2)));
        rig.stage.apply(paused(None));
        executor.do_send(CheckAgain::default());
        executor.do_send(CheckAgain::default());
        pass(1).await;
        assert_eq!(rig.proposed.count(), 5, "and the limit holds");
    });
}

#[test]
fn in_a_pause_no_block_is_built_but_existing_ones_are_signed() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        let fails = Rc::new(Cell::new(true));
        let failing = fails.clone();
        let (sign, signed) = probe(move |_: &SignHeader| {
            if failing.get() {
                Err(SignError::Guard("no space left".to_owned()))
            } else {
                Ok(Bytes::from(vec![9; 64]))
            }
        });
        rig.links.sign = sign;
        let _executor = rig.start();
        pass(250).await;
        rig.stage.apply(paused(Some("a look")));
        pass(200).await;
        let (made, tip) = (rig.proposed.count(), rig.stage.tip());
        assert!(made > 2, "{made}");
        pass(3_000).await;
        assert_eq!((rig.proposed.count(), rig.stage.tip()), (made, tip), "an operator said no");
        assert_eq!(rig.executed.count(), made);
        let reported = rig.paused.take().pop().expect("it says why");
        assert_eq!(
            (reported.pause.clone(), reported.due),
            (Some(Halt::Paused("a look".to_owned()).to_string()), false)
        );
        fails.set(false);
        pass(2_000).await;
        assert_eq!(signed.take().last().map(|asked| asked.block.height()), Some(tip.height));
        assert!(matches!(rig.stage.reader().signature(tip.height), Ok(Some(_))), "P7: it can go to DA");
        rig.stage.apply(paused(None));
        pass(500).await;
        assert!(rig.proposed.count() > made + 2, "it goes on by itself");
        assert_eq!(rig.paused.take().pop().map(|reported| reported.pause), Some(None));
    });
}

#[test]
fn a_pause_during_block_building_prevents_that_block() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        let stage = rig.stage.clone();
        rig.links.next_batch = probe(move |asked: &NextBatch| {
            if asked.height == Height(3) && stage.reader().pause().is_none() {
                stage.apply(paused(Some("a look")));
            }
            Batch { txs: vec![], current: true }
        })
        .0;
        let _executor = rig.start();
        pass(2_000).await;
        assert_eq!(rig.stage.tip().height, Height(2));
    });
}

#[test]
fn an_undecided_block_waits_out_a_pause_and_is_then_reproposed() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        let (decided, stage) = (Rc::new(Cell::new(false)), rig.stage.clone());
        let known = decided.clone();
        let (propose, proposed) = probe(move |asked: &ProposeBlock| {
            if known.get() {
                Ok(stage.committed(&asked.block))
            } else {
                Err(ProposeError::Unknown("scripted".to_owned()))
            }
        });
        rig.links.propose = propose;
        let number = Cell::new(0);
        rig.links.next_batch = probe(move |_: &NextBatch| {
            number.set(number.get() + 1);
            Batch { txs: vec![tx(&format!("n{}=v", number.get()))], current: true }
        })
        .0;
        let (executor, _child) = rig.start_at(clock_after_blocks(0));
        pass(50).await;
        let before = proposed.take();
        rig.stage.apply(paused(Some("a look")));
        decided.set(true);
        pass(3_000).await;
        assert_eq!(proposed.count(), 0, "it would be a block that an operator does not want");
        assert_eq!((rig.signed.count(), rig.executed.count()), (0, 0));
        rig.stage.apply(paused(None));
        pass(150).await;
        let after = proposed.take();
        assert_eq!(after[0].block.hash(), before[0].block.hash(), "A6: never a sibling");
        drop(executor);
    });
}

#[test]
fn an_undecided_block_committed_before_a_pause_is_executed() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        let stage = rig.stage.clone();
        let (propose, proposed) = probe(move |asked: &ProposeBlock| {
            stage.committed(&asked.block);
            stage.apply(paused(Some("a look")));
            Err(ProposeError::Unknown("the answer was lost".to_owned()))
        });
        rig.links.propose = propose;
        let _executor = rig.start();
        pass(2_000).await;
        assert_eq!((proposed.count(), rig.executed.count(), rig.signed.count()), (1, 1, 1));
        assert_eq!(rig.stage.tip().height, Height(1));
        let reported = rig.paused.take().pop().and_then(|reported| reported.pause);
        assert_eq!(reported, Some(Halt::Paused("a look".to_owned()).to_string()));
    });
}

#[test]
fn a_stop_during_a_pause_does_not_wait_for_an_undecided_block() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        let (propose, proposed) = probe(|_: &ProposeBlock| Err(ProposeError::Unknown("scripted".to_owned())));
        rig.links.propose = propose;
        let (executor, _child) = rig.start_at(clock_after_blocks(0));
        pass(50).await;
        rig.stage.apply(paused(Some("a look")));
        pass(200).await;
        let asked = proposed.count();
        executor.send(stop_request()).timeout(REPLY).await.expect("what was on its way is decided");
        assert_eq!((proposed.count(), rig.stage.tip().height), (asked, Height(0)));
    });
}
