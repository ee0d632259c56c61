//! Tests that the inbox offers forced transactions in order and never skips a DA height.

use baton_actors::production::inbox::{self, Inbox};
use baton_messages::command::{BlockEntry, ForcedPosition};
use baton_messages::da::{Blob, DaError, DaHead, GetBlobs, GetDaHead, Namespace};
use baton_messages::forced::{AwaitForced, Forced, NextForced};

use super::*;

/// A scripted DA layer: its head, its blobs by height, and its failures.
#[derive(Clone, Default)]
struct Layer {
    head: Rc<Cell<u64>>,
    /// Age of the newest DA block, in seconds. With `None`, the DA layer reports no block time.
    age: Rc<Cell<Option<u64>>>,
    away: Rc<Cell<bool>>,
    unreadable: Rc<Cell<u64>>,
    /// The lowest height that is not pruned, and the operator's `da.start_height`.
    tail: Rc<Cell<u64>>,
    start: u64,
    blobs: Rc<RefCell<Vec<(u64, &'static str)>>>,
}

struct Rig {
    stage: Stage,
    layer: Layer,
    inbox: Addr<Inbox>,
    read: Probe<GetBlobs>,
    metrics: inbox::Metrics,
}

const NAMESPACE: &str = "forced";

impl Rig {
    /// Starts an inbox on a chain whose epochs span 50 DA heights, starting at DA height 1.
    fn start(layer: Layer) -> Self {
        let stage = Stage::new();
        let from = layer.clone();
        let (get, read) = probe(move |request: &GetBlobs| {
            let height = request.height.0;
            if from.away.get() || from.unreadable.get() == height {
                return Err(DaError::Unavailable("scripted".to_owned()));
            }
            if height < from.tail.get() {
                return Err(DaError::Pruned(height.to_string()));
            }
            if height > from.head.get() {
                return Err(DaError::FromTheFuture(height.to_string()));
            }
            let namespace = Namespace::of(NAMESPACE);
            let all = from.blobs.borrow();
            let here = all.iter().filter(|(at, _)| *at == height);
            Ok(here.map(|(_, text)| Blob { namespace, data: tx(text).0 }).collect())
        });
        let from = layer.clone();
        let (head, _) = probe(move |_: &GetDaHead| {
            if from.away.get() {
                Err(DaError::Unavailable("scripted".to_owned()))
            } else {
                let made = |age| Timestamp(FrozenClock.now().0 - age * 1_000_000_000);
                let time = from.age.get().map_or(Timestamp(0), made);
                Ok(DaHead { height: DaHeight(from.head.get()), time })
            }
        });
        let config = inbox::Config {
            namespace: Namespace::of(NAMESPACE),
            max_tx_bytes: 100,
            max_bytes: 1_000,
            max_txs: 100,
            da_block_time: Duration::from_secs(1),
            reply_within: REPLY,
        };
        let metrics = inbox::Metrics::default();
        let links = inbox::Links { get, head };
        let inbox =
            Inbox::new(config, links, metrics.clone(), world(), stage.reader(), DaHeight(layer.start))
                .start();
        Self { stage, layer, inbox, read, metrics }
    }

    async fn next(&self) -> Forced {
        self.inbox.send(NextForced { max_bytes: 1_000 }).await.expect("the inbox answers")
    }

    /// Commits a block that records `forced` as the position on DA of the next forced transaction to include.
    fn take(&self, forced: ForcedPosition) {
        let block = self.stage.next_block(&root_of(self.stage.tip().height), &[]);
        let entry = BlockEntry { term: GRANT.term, block, tail: None, forced };
        self.stage.apply(Command::Block(entry));
    }
}

fn texts(forced: &Forced) -> Vec<String> {
    forced.txs.iter().map(|forced| String::from_utf8_lossy(&forced.tx.0).into_owned()).collect()
}

#[test]
fn a_finished_epoch_is_offered_until_the_log_records_it() {
    sim_run(1, || async {
        let layer = Layer::default();
        layer.head.set(49);
        layer.blobs.borrow_mut().extend([(3, "a=1"), (3, "b=1"), (50, "c=1"), (51, "d=1")]);
        let rig = Rig::start(layer);
        pass(5_000).await;
        let early = rig.next().await;
        assert_eq!((texts(&early), early.behind), (vec![], None), "the epoch goes on");
        rig.layer.head.set(60);
        pass(5_000).await;
        for _ in 0..3 {
            let shown = rig.next().await;
            assert_eq!(
                (texts(&shown), &shown.behind),
                (vec!["a=1".into(), "b=1".into(), "c=1".into()], &None)
            );
            assert_eq!(shown.end, ForcedPosition { da_height: DaHeight(51), tx_index: 0 });
        }
        rig.take(rig.next().await.after(2));
        assert_eq!(texts(&rig.next().await), ["c=1"]);
        rig.take(rig.next().await.end);
        assert_eq!(texts(&rig.next().await), [""; 0]);
        let heights: Vec<u64> = rig.read.take().iter().map(|request| request.height.0).collect();
        assert_eq!(heights, (1..=60).collect::<Vec<_>>(), "each DA height is read once");
        assert_eq!(rig.metrics.position.get(), 51);
    });
}

#[test]
fn an_unreadable_da_height_blocks_later_ones_and_is_reported() {
    sim_run(2, || async {
        let layer = Layer::default();
        layer.head.set(55);
        layer.unreadable.set(7);
        layer.blobs.borrow_mut().extend([(6, "a=1"), (7, "b=1"), (8, "c=1")]);
        let rig = Rig::start(layer);
        pass(5_000).await;
        let shown = rig.next().await;
        assert_eq!(
            (texts(&shown), &shown.behind),
            (vec!["a=1".into()], &None),
            "what comes before it is shown"
        );
        assert!(shown.end.da_height <= DaHeight(7));
        rig.layer.head.set(80);
        // The inbox does not query the DA head while it has unread heights, so it does not see the new head.
        // It estimates the head from the elapsed time instead. Wait until that estimate is high enough for
        // the inbox to report that it is behind.
        pass(25_000).await;
        let late = rig.next().await;
        assert!(late.behind.as_deref().is_some_and(|why| why.contains("scripted")), "{late:?}");
        assert_eq!(texts(&late), ["a=1"]);
        assert_eq!(rig.metrics.behind.get(), 1);
        rig.layer.unreadable.set(0);
        pass(5_000).await;
        let healed = rig.next().await;
        assert_eq!((texts(&healed), healed.behind), (vec!["a=1".into(), "b=1".into(), "c=1".into()], None));
    });
}

#[test]
fn while_the_da_layer_does_not_answer_its_height_is_estimated() {
    sim_run(3, || async {
        let layer = Layer::default();
        layer.head.set(45);
        let rig = Rig::start(layer);
        pass(2_000).await;
        rig.layer.away.set(true);
        pass(25_000).await;
        assert_eq!(rig.next().await.behind, None, "about 70: the epoch to 50 is over, and not due yet");
        pass(8_000).await;
        assert!(rig.next().await.behind.is_some(), "about 78");
        rig.layer.away.set(false);
        pass(3_000).await;
        assert_eq!(rig.next().await.behind, None, "it is at 45 still");
    });
}

/// A DA node that has lost its peers keeps reporting the same head, without an error. Meanwhile, forced
/// transactions can still reach DA through other DA nodes. So the inbox must estimate the real head from the
/// age of the reported block, and must report that it is behind.
#[test]
fn a_head_that_stands_still_is_as_old_as_its_block() {
    sim_run(5, || async {
        let layer = Layer::default();
        layer.head.set(45);
        layer.age.set(Some(2));
        let rig = Rig::start(layer);
        pass(2_000).await;
        assert_eq!(rig.next().await.behind, None);
        pass(32_000).await;
        let behind = rig.next().await.behind.expect("it answers, and no block comes");
        let numbers = behind.split(|letter: char| !letter.is_ascii_digit());
        let numbers: Vec<u64> = numbers.filter_map(|number| number.parse().ok()).collect();
        let is_estimated = numbers.iter().any(|height| (70..80).contains(height));
        assert!(is_estimated && numbers.contains(&45), "{behind}");
        let waits = rig.inbox.send(AwaitForced);
        rig.layer.head.set(46);
        pass(2_000).await;
        waits.await.expect("told once it goes on");
        assert_eq!(rig.next().await.behind, None);
    });
}

#[test]
fn a_da_head_below_a_recorded_submission_counts_as_stale() {
    sim_run(6, || async {
        let layer = Layer::default();
        layer.head.set(45);
        layer.age.set(Some(10));
        let rig = Rig::start(layer);
        rig.stage.grow(1);
        pass(2_000).await;
        assert_eq!(rig.next().await.behind, None);
        let (from, to) = (Height(1), Height(1));
        let taken = Submitted { lane: Lane::Header, from, to, da_height: DaHeight(99) };
        rig.stage.apply(Command::Submitted(taken));
        pass(3_000).await;
        assert!(rig.next().await.behind.is_some(), "a block of this chain is at 99");
        rig.layer.age.set(Some(0));
        rig.layer.head.set(46);
        pass(2_000).await;
        assert_eq!(rig.next().await.behind, None, "a new block: this DA layer began anew");
    });
}

#[test]
fn the_inbox_is_behind_until_the_first_da_reply() {
    sim_run(4, || async {
        let layer = Layer::default();
        layer.away.set(true);
        let rig = Rig::start(layer);
        pass(3_000).await;
        assert!(rig.next().await.behind.is_some());
    });
}

#[test]
fn pruned_epochs_are_given_up_only_if_they_have_expired_or_the_operator_says_so() {
    // The first hour of a whole window also counts as pruned.
    for (head, start, kept, skips) in
        [(2_000, 0, 1_560, false), (2_000, 120, 1_560, true), (600_000, 0, 3_710, true)]
    {
        sim_run(1, move || async move {
            let rig = Rig::start(Layer { start, ..Layer::default() });
            rig.take(ForcedPosition { da_height: DaHeight(51), tx_index: 0 });
            rig.layer.blobs.borrow_mut().extend([(60, "lost=1"), (kept, "kept=1")]);
            rig.layer.tail.set(120);
            rig.layer.head.set(head);
            rig.layer.unreadable.set(kept + 91);
            pass(9_000).await;
            let shown = rig.next().await;
            assert_eq!(texts(&shown), Vec::from_iter(skips.then_some("kept=1")), "{head}, {start}");
            assert!(skips || shown.behind.is_some_and(|reason| reason.contains("its oldest is 120")));
        });
    }
}

#[test]
fn the_used_grace_rises_while_a_forced_transaction_is_not_on_da() {
    sim_run(1, || async {
        let rig = Rig::start(Layer::default());
        rig.layer.blobs.borrow_mut().push((3, "a=1"));
        for (head, percent) in [(50, 0), (60, 20), (80, 60)] {
            rig.layer.head.set(head);
            pass(3_000).await;
            assert_eq!(rig.metrics.grace_used.get(), percent);
            rig.take(rig.next().await.end);
        }
    });
}
