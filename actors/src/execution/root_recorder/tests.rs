//! Tests the root recorder with a scripted engine and scripted members.

use actix::{Addr, MessageResult};
use baton_messages::chain::Block;
use baton_messages::engine::EngineError;
use baton_messages::history::{
    FetchedHistory, HistoryError, HistoryItem, HistoryRange, OldBlock, VerifiedHistory,
};
use baton_messages::sync::Mutex;
use baton_messages::types::{Hash, StateRoot};
use baton_storage::Completion;
use tokio::sync::mpsc;
use tokio::task::LocalSet;

use super::*;
use crate::test_chain::TestChain;

/// An engine whose record of any block is one text.
#[derive(Debug)]
struct TextHistory(Mutex<&'static str>);

impl EngineHistory for TextHistory {
    fn range(&self) -> Result<HistoryRange, EngineError> {
        unreachable!("the recorder needs no range")
    }

    fn record(&self, _: Height) -> Result<Option<Bytes>, EngineError> {
        Ok(Some(Bytes::from(*self.0.lock())))
    }

    fn verify(&self, _: &[OldBlock]) -> Result<VerifiedHistory, HistoryError> {
        unreachable!("the recorder verifies no record")
    }

    fn describe_difference(&self, _: &Block, own: &[u8], other: &[u8]) -> Option<String> {
        Some(format!("{} against {}", own.escape_ascii(), other.escape_ascii()))
    }
}

/// The engine, the other members and the journal.
struct Surroundings {
    history: Option<Arc<TextHistory>>,
    /// The record of each other member. Without a member, a request gets no reply.
    records: Vec<String>,
    events: mpsc::UnboundedSender<RootDisputeAudited>,
}

impl Actor for Surroundings {
    type Context = Context<Self>;
}

impl Handler<GetEngineHistory> for Surroundings {
    type Result = MessageResult<GetEngineHistory>;

    fn handle(&mut self, _: GetEngineHistory, _: &mut Context<Self>) -> Self::Result {
        MessageResult(self.history.clone().map(|history| history as Arc<dyn EngineHistory>))
    }
}

impl Handler<FetchHistory> for Surroundings {
    type Result = ResponseFuture<Option<FetchedHistory>>;

    fn handle(&mut self, message: FetchHistory, _: &mut Context<Self>) -> Self::Result {
        let Some(index) = (message.attempt as usize).checked_rem(self.records.len()) else {
            return Box::pin(std::future::pending());
        };
        let items = vec![HistoryItem { record: self.records[index].clone().into(), block: None }];
        let source = HistorySource::Member(format!("n{index}"));
        Box::pin(std::future::ready(Some(FetchedHistory { source, items })))
    }
}

impl Handler<RootDisputeAudited> for Surroundings {
    type Result = ();

    fn handle(&mut self, event: RootDisputeAudited, _: &mut Context<Self>) {
        self.events.send(event).unwrap();
    }
}

struct Stage {
    recorder: Addr<RootRecorder>,
    history: Arc<TextHistory>,
    /// The hash of block 1, which is disputed.
    hash: Hash,
    events: mpsc::UnboundedReceiver<RootDisputeAudited>,
    _chain: TestChain,
}

fn root(text: &'static str) -> StateRoot {
    StateRoot(text.into())
}

impl Stage {
    /// Starts a recorder whose engine has the record `wrong`.
    async fn start(has_history: bool, records: &[&str]) -> Self {
        let chain = TestChain::new(Completion::Inline);
        let hash = chain.commit(&root("genesis"), vec![]).hash();
        let history = Arc::new(TextHistory(Mutex::new("wrong")));
        let (sender, events) = mpsc::unbounded_channel();
        let surroundings = Surroundings {
            history: has_history.then(|| history.clone()),
            records: records.iter().map(ToString::to_string).collect(),
            events: sender,
        }
        .start();
        let links = Links {
            history: Some(surroundings.clone().recipient()),
            fetch: surroundings.clone().recipient(),
            journal: surroundings.recipient(),
        };
        let recorder = RootRecorder::new(links, chain.store.reader()).start();
        sleep(Duration::from_millis(1)).await;
        Self { recorder, history, hash, events, _chain: chain }
    }

    /// Reports a dispute, and checks that the rollback waits for no other member.
    async fn dispute(&self) {
        let before = Instant::now();
        let evidence = KeepEvidence { height: Height(1), own: root("a"), others: vec![root("b")] };
        self.recorder.send(evidence).await.unwrap();
        assert_eq!(before.elapsed(), Duration::ZERO);
    }

    /// Returns the difference in the next event, which must have the block and both roots.
    async fn difference(&mut self) -> String {
        let event = tokio::time::timeout(2 * SEARCH_TIMEOUT, self.events.recv()).await.unwrap().unwrap();
        assert_eq!((event.height, event.hash), (Height(1), Some(self.hash)));
        assert_eq!((event.own, event.others), (root("a"), vec![root("b")]));
        event.difference
    }
}

fn run(test: impl Future<Output = ()>) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
    LocalSet::new().block_on(&runtime.unwrap(), test);
}

fn unknown(error: &Error) -> String {
    format!("unknown: {error}")
}

#[test]
fn the_first_execution_is_compared_with_a_member_that_differs() {
    run(async {
        let mut stage = Stage::start(true, &["wrong", "right"]).await;
        stage.dispute().await;
        *stage.history.0.lock() = "right";
        assert_eq!(stage.difference().await, "compared with n1: wrong against right");
    });
}

#[test]
fn the_roots_are_recorded_without_a_receipt_too() {
    for (has_history, records, error) in [
        (false, &["right"][..], Error::NoHistory),
        (true, &["wrong"], Error::NoOtherRecord),
        (true, &[], Error::NoOtherRecord),
    ] {
        run(async {
            let mut stage = Stage::start(has_history, records).await;
            stage.dispute().await;
            assert_eq!(stage.difference().await, unknown(&error));
        });
    }
}

#[test]
fn only_one_comparison_runs_at_a_time() {
    run(async {
        let mut stage = Stage::start(true, &["wrong", "right"]).await;
        stage.dispute().await;
        stage.dispute().await;
        assert_eq!(stage.difference().await, unknown(&Error::Busy));
        let compared = stage.difference().await;
        stage.dispute().await;
        assert_eq!(stage.difference().await, compared);
    });
}

#[test]
fn a_long_description_is_cut() {
    run(async {
        let mut stage = Stage::start(true, &[&"x".repeat(1 << 20)]).await;
        stage.dispute().await;
        assert_eq!(stage.difference().await.len(), "compared with n0: ".len() + MAX_DESCRIPTION_BYTES);
    });
}
