//! Tests how the executor finishes its last block when it is stopped.

use super::*;

#[test]
fn a_stop_during_the_wait_for_a_signature_completes_the_due_block() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        rig.config.block_time = Duration::from_millis(1);
        rig.links.sign = SlowSigner { slow: 0..=0, others: 4 }.start().recipient();
        let (executor, _child) = rig.start_at(world());
        let mut made = 0;
        while made < 10 {
            pass(1).await;
            made = rig.proposed.count();
        }
        // The next block is due in 1 ms, but the previous block's signature takes another 3 ms. So the stop
        // below arrives while a block is due and the executor is waiting for that signature.
        pass(1).await;
        assert_eq!(rig.proposed.count(), made);
        executor.send(stop_request()).timeout(REPLY).await.expect("it answers");
        assert_eq!(rig.proposed.count(), made + 1);
    });
}

#[test]
fn a_stop_right_after_a_block_ends_production_at_once() {
    sim_run(1, || async {
        let rig = Rig::new();
        let (executor, _child) = rig.start_at(clock_after_blocks(0));
        pass(205).await;
        let made = rig.proposed.count();
        let began = tokio::time::Instant::now();
        executor.send(stop_request()).timeout(REPLY).await.expect("between two blocks nothing is on its way");
        assert_eq!(began.elapsed(), Duration::ZERO);
        pass(1_000).await;
        assert_eq!(rig.proposed.count(), made);
        assert_eq!(rig.executed.count(), made);
    });
}

#[test]
fn a_stop_shortly_before_a_block_completes_exactly_that_block() {
    sim_run(1, || async {
        let rig = Rig::new();
        let (executor, _child) = rig.start_at(clock_after_blocks(0));
        pass(270).await;
        let made = rig.proposed.count();
        executor.send(stop_request()).timeout(REPLY).await.expect("it answers");
        assert_eq!(rig.proposed.count(), made + 1, "whoever takes over has most of a block time");
        assert_eq!(rig.executed.count(), made + 1, "the last block is executed");
        pass(1_000).await;
        assert_eq!(rig.proposed.count(), made + 1);
    });
}

/// The supervisor gives the executor only two seconds to stop, regardless of the block time. So the executor
/// must not wait for the next block, which is due in five seconds here.
#[test]
fn a_stop_long_before_a_block_does_not_wait_for_it() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        rig.config.block_time = Duration::from_secs(12);
        let (executor, _child) = rig.start_at(clock_after_blocks(0));
        pass(12_000 + 7_000).await;
        let (made, began) = (rig.proposed.count(), tokio::time::Instant::now());
        executor.send(stop_request()).timeout(REPLY).await.expect("it answers");
        assert_eq!((began.elapsed(), rig.proposed.count()), (Duration::ZERO, made));
    });
}

#[test]
fn a_stop_waits_for_the_outcome_of_an_undecided_block() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        let decided = Rc::new(Cell::new(false));
        let (committing, known) = (rig.stage.clone(), decided.clone());
        let (propose, proposed) = probe(move |asked: &ProposeBlock| {
            if known.get() {
                Ok(committing.committed(&asked.block))
            } else {
                Err(ProposeError::Unknown("scripted".to_owned()))
            }
        });
        rig.links.propose = propose;
        let (executor, _child) = rig.start_at(clock_after_blocks(0));
        pass(50).await;
        let stop = executor.send(stop_request()).timeout(REPLY);
        let answered = Rc::new(Cell::new(false));
        let seen = answered.clone();
        tokio::task::spawn_local(async move {
            stop.await.expect("answered in the end");
            seen.set(true);
        });
        pass(1_000).await;
        assert!(!answered.get(), "F3: it may be in the chain or not");
        decided.set(true);
        pass(200).await;
        assert!(answered.get());
        let hashes: Vec<Hash> = proposed.take().iter().map(|asked| asked.block.hash()).collect();
        assert!(hashes.windows(2).all(|pair| pair[0] == pair[1]), "A6: never a sibling");
        assert_eq!(rig.stage.tip().height, Height(1));
    });
}

#[test]
fn a_stopped_executor_appends_nothing_to_the_log() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        let (record, recorded) = probe(|_: &Record| Ok(()));
        rig.links.record = record;
        let (executor, _child) = rig.start_at(clock_after_blocks(0));
        pass(205).await;
        executor.send(stop_request()).timeout(REPLY).await.expect("it answers");
        let before = recorded.count();
        pass(2_000).await;
        assert_eq!(recorded.count(), before, "whoever takes over has matched the last entry");
    });
}
