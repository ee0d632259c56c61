//! Tests that the reaper moves transactions from the engine's pool to the sequencer's queue.

use baton_actors::production::reaper::{self, Reaper};

use super::*;

fn config() -> reaper::Config {
    reaper::Config {
        interval: Duration::from_secs(1),
        longest_pause: Duration::from_secs(8),
        reply_within: REPLY,
        max_bytes: 1_000,
    }
}

fn start(pending_txs: Recipient<PendingTxs>, submit_txs: Recipient<SubmitTxs>) -> Child {
    let links = reaper::Links { pending_txs, submit_txs };
    let setup = reaper::Setup { config: config(), links, metrics: reaper::Metrics::default() };
    child::spawn("reaper", |_| Reaper::from_setup(setup)).1
}

#[test]
fn pending_txs_are_submitted_in_pool_order_in_every_round() {
    sim_run(1, || async {
        let (pending, asked) = probe(|_: &PendingTxs| Ok(vec![tx("b=1"), tx("a=1")]));
        let (submit, submitted) = probe(|_: &SubmitTxs| Ok(vec![]));
        let _reaper = start(pending, submit);
        pass(2_500).await;
        let submitted = submitted.take();
        assert_eq!(submitted.len(), 3);
        assert!(submitted.iter().all(|round| round.txs == [tx("b=1"), tx("a=1")]));
        assert!(asked.take().iter().all(|asked| asked.max_bytes == 1_000));
    });
}

#[test]
fn the_pool_is_told_which_txs_are_already_in_the_chain() {
    sim_run(1, || async {
        let place = Place { height: Height(7), index: 0, header_hash: Hash::of(b"7") };
        let (pending, asked) = probe(|_: &PendingTxs| Ok(vec![tx("a=1"), tx("b=1")]));
        let receipts = vec![Receipt::InChain(tx("a=1").hash(), place), Receipt::Queued(tx("b=1").hash())];
        let (submit, _) = probe(move |_: &SubmitTxs| Ok(receipts.clone()));
        let _reaper = start(pending, submit);
        pass(1_500).await;
        let asked: Vec<_> = asked.take().into_iter().map(|asked| asked.in_chain).collect();
        assert_eq!(asked, [vec![], vec![(tx("a=1").hash(), place)]]);
    });
}

#[test]
fn an_empty_pool_submits_nothing_and_a_full_queue_backs_off() {
    sim_run(1, || async {
        let full = Rc::new(Cell::new(false));
        let is_full = full.clone();
        let (pending, asked) =
            probe(move |_: &PendingTxs| if is_full.get() { Ok(vec![tx("a=1")]) } else { Ok(vec![]) });
        let (submit, submitted) = probe(|_: &SubmitTxs| Err(SubmitError::QueueFull { txs: 1, bytes: 1 }));
        let _reaper = start(pending, submit);
        pass(3_500).await;
        assert_eq!((asked.take().len(), submitted.count()), (4, 0));
        full.set(true);
        pass(60_000).await;
        assert!((8..=10).contains(&submitted.count()), "pauses double: {}", submitted.count());
    });
}
