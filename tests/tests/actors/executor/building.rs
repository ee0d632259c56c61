//! Tests the contents of the executor's blocks.

use super::*;

#[test]
fn each_block_holds_the_next_batch_and_the_previous_state_root() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        rig.links.next_batch = probe(|asked: &NextBatch| Batch {
            txs: vec![tx(&format!("h{}=v", asked.height))],
            current: true,
        })
        .0;
        let _executor = rig.start();
        pass(1_000).await;
        let proposed = rig.proposed.take();
        assert!(proposed.len() > 5);
        for (index, proposal) in proposed.iter().enumerate() {
            let height = Height(index as u64 + 1);
            let header = proposal.block.header();
            assert_eq!(header.height, height);
            assert_eq!(header.app_hash, root_of(height.previous()).0);
            assert_eq!(proposal.block.txs(), [tx(&format!("h{height}=v"))]);
            assert_eq!(proposal.grant, GRANT);
        }
        // The newest blocks may still be unsigned. A signature reaches the log inside a later proposal, and
        // up to two signatures can be waiting for such a proposal.
        assert!(rig.signed.count() + 3 >= proposed.len(), "each is signed once it is committed");
    });
}

/// A log writer that collects its output in memory.
#[derive(Clone, Default)]
struct Logged(Arc<Mutex<Vec<u8>>>);

impl std::io::Write for Logged {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.0.lock().write(bytes)
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

#[test]
fn what_is_logged_about_a_block_names_its_height_and_term() {
    // This test runs in its own process, so that it can install a global log subscriber. A thread-local
    // subscriber would lose events whenever other tests add or drop their subscribers.
    if !is_alone("actors::executor::building::what_is_logged_about_a_block_names_its_height_and_term") {
        return;
    }
    let logged = Logged::default();
    let writer = logged.clone();
    let subscriber = tracing_subscriber::fmt().with_ansi(false).with_max_level(tracing::Level::TRACE);
    let subscriber = subscriber.with_writer(move || writer.clone()).finish();
    tracing::subscriber::set_global_default(subscriber).expect("the only one of this process");
    sim_run(1, || async {
        let rig = Rig::new();
        let _executor = rig.start();
        pass(1_000).await;
    });
    let text = String::from_utf8(logged.0.lock().clone()).expect("text");
    let is_made = |line: &&str| {
        line.contains(" TRACE ") && line.contains("baton_actors::production::executor::proposing: ")
    };
    let made: Vec<_> = text.lines().filter(|line| is_made(line) && line.contains(" root=")).collect();
    let term = GRANT.term.0;
    for (height, line) in (1..=3).zip(&made) {
        assert!(line.contains(&format!("block{{height={height} term={term}}}")), "{line}");
    }
    assert!(made.len() >= 3, "{text}");
}

#[test]
fn blocks_respect_the_da_size_limit() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        let large = "l".repeat(500);
        let waits = Rc::new(RefCell::new(vec![tx("small=1"), tx(&large), tx("small=2")]));
        let queue = waits.clone();
        rig.links.next_batch = probe(move |asked: &NextBatch| {
            let mut room = asked.max_bytes;
            let fits = |tx: &&Tx| {
                let left = room.checked_sub(tx.encoded_len());
                room = left.unwrap_or_default();
                left.is_some()
            };
            Batch { txs: queue.borrow().iter().take_while(fits).cloned().collect(), current: true }
        })
        .0;
        let (executor, _child) = rig.start_at(world());
        executor.do_send(CheckAgain { max_block_bytes: Some(300) });
        for expected in [vec![tx("small=1")], vec![tx(&large)], vec![tx("small=2")]] {
            let _ = rig.proposed.take();
            pass(150).await;
            let block = rig.proposed.take().pop().expect("one each block time").block;
            assert_eq!(block.txs(), expected, "what is larger goes alone, and is not stuck");
            waits.borrow_mut().remove(0);
        }
    });
}

#[test]
fn the_engines_verdicts_decide_what_the_block_holds() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        rig.links.next_batch = probe(|_: &NextBatch| {
            let txs = ["a=1", "removed=1", "b=1", "postponed=1", "c=1"].map(tx).to_vec();
            Batch { txs, current: true }
        })
        .0;
        rig.links.filter = probe(|asked: &FilterTxs| {
            let verdict = |tx: &Tx| match &tx.0[..1] {
                b"r" => FilterStatus::Remove,
                b"p" => FilterStatus::Postpone,
                _ => FilterStatus::Ok,
            };
            Ok(asked.txs.iter().map(verdict).collect())
        })
        .0;
        let _executor = rig.start();
        pass(50).await;
        let proposed = rig.proposed.take();
        assert_eq!(proposed[0].block.txs(), [tx("a=1"), tx("b=1")], "nothing overtakes the postponed");
        assert_eq!(rig.dropped.take()[0].hashes, [tx("removed=1").hash()]);
    });
}

#[test]
fn no_block_is_proposed_until_the_sequencer_has_seen_the_tip() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        let asked = Cell::new(0);
        rig.links.next_batch = probe(move |_: &NextBatch| {
            asked.set(asked.get() + 1);
            Batch { txs: vec![], current: asked.get() > 5 }
        })
        .0;
        let _executor = rig.start();
        pass(3).await;
        assert_eq!(rig.proposed.count(), 0, "B3: a batch that may repeat the last block is not proposed");
        pass(50).await;
        assert_eq!(rig.proposed.count(), 1);
        assert_eq!(rig.paused.count(), 0, "that is nothing to tell");
    });
}

#[test]
fn a_pause_is_reported_if_the_sequencer_stays_behind_the_tip() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        let behind = Rc::new(Cell::new(true));
        let reads = behind.clone();
        rig.links.next_batch = probe(move |_: &NextBatch| Batch { txs: vec![], current: !reads.get() }).0;
        let _executor = rig.start();
        pass(500).await;
        let reported = rig.paused.take();
        assert_eq!(reported.len(), 1, "once");
        let pause = reported[0].pause.as_deref();
        assert!(pause.is_some_and(|why| why.contains("sequencer") && why.contains("height 0")), "{pause:?}");
        assert!(reported[0].due, "another leader might make the block");
        behind.set(false);
        pass(50).await;
        assert_eq!(rig.paused.take().pop().map(|reported| reported.pause), Some(None));
    });
}
