//! Tests the engine actor with a scripted adapter: ordering, caching, timeouts, health and hints.

use std::cell::Cell;
use std::sync::atomic::{AtomicU64, Ordering};

use actix::{Addr, Handler};
use async_trait::async_trait;
use baton_messages::chain::{Block, Data, Header};
use baton_messages::engine::{
    ExecuteBlock, ExecutionInfo, FilterStatus, FilterTxs, GetExecutionInfo, GetPosition, InitChain,
    PendingTxs, Prune, Rollback, SetFinal,
};
use baton_messages::hint::{BuildHint, HintShared};
use baton_messages::history::{HistoryError, HistoryRange, OldBlock, VerifiedHistory};
use baton_messages::raft::LeadershipChanged;
use baton_messages::sequencer::{SubmitError, SubmitTxs};
use baton_messages::supervisor::Shutdown;
use baton_messages::types::{Hash, MemberId, Role, StateRoot, Term, Tx};
use bytes::Bytes;
use prometheus_client::registry::Registry;
use tokio::sync::Notify;
use tokio::task::LocalSet;

use super::*;

/// An adapter whose behaviour the test controls.
#[derive(Clone, Default)]
struct Script(Rc<ScriptState>);

#[derive(Default)]
struct ScriptState {
    /// While this flag is set, each call blocks until the test notifies `permit`.
    hang: Cell<bool>,
    permit: Notify,
    /// Errors that the next calls return.
    failures: RefCell<VecDeque<EngineError>>,
    /// Names of the calls, in order.
    calls: RefCell<Vec<&'static str>>,
    busy: Cell<bool>,
    height: Cell<Height>,
    /// The hint passed with each block.
    hints: RefCell<Vec<Option<Bytes>>>,
    history: Option<Arc<PrunedUpTo>>,
}

/// A history of 1 000 blocks, without those up to this height.
#[derive(Debug, Default)]
struct PrunedUpTo(AtomicU64);

impl EngineHistory for PrunedUpTo {
    fn range(&self) -> Result<HistoryRange, EngineError> {
        let first = Height(self.0.load(Ordering::Relaxed) + 1);
        Ok(HistoryRange { stored: first, first, last: Height(1_000) })
    }

    fn record(&self, _: Height) -> Result<Option<Bytes>, EngineError> {
        unreachable!("pruning reads no record")
    }

    fn verify(&self, _: &[OldBlock]) -> Result<VerifiedHistory, HistoryError> {
        unreachable!("pruning verifies no record")
    }
}

impl Script {
    async fn enter(&self, call: &'static str) -> Result<(), EngineError> {
        assert!(!self.0.busy.replace(true), "one call at a time");
        self.0.calls.borrow_mut().push(call);
        if self.0.hang.get() {
            self.0.permit.notified().await;
        }
        // Leaves time for other requests to arrive during the call.
        tokio::time::sleep(Duration::from_millis(10)).await;
        self.0.busy.set(false);
        self.0.failures.borrow_mut().pop_front().map_or(Ok(()), Err)
    }
}

#[async_trait(?Send)]
impl Execution for Script {
    async fn init_chain(&mut self, _: InitChain) -> Result<StateRoot, EngineError> {
        self.enter("init_chain").await?;
        Ok(StateRoot(Bytes::from_static(b"genesis")))
    }

    async fn pending_txs(&mut self, _: PendingTxs) -> Result<Vec<Tx>, EngineError> {
        self.enter("pending_txs").await?;
        Ok(vec![])
    }

    async fn filter_txs(&mut self, _: FilterTxs) -> Result<Vec<FilterStatus>, EngineError> {
        self.enter("filter_txs").await?;
        Ok(vec![FilterStatus::Ok])
    }

    async fn execute_block(&mut self, block: Arc<Block>) -> Result<Executed, EngineError> {
        self.enter("execute_block").await?;
        self.0.height.set(block.height());
        let results = block.txs().iter().map(|tx| TxResult::Applied(tx.0.clone())).collect();
        let root = StateRoot(block.hash().to_bytes());
        Ok(Executed { height: block.height(), hash: block.hash(), root, results: Arc::new(results) })
    }

    async fn execute_shared(
        &mut self,
        block: Arc<Block>,
        sharing: &mut Sharing,
    ) -> Result<Executed, EngineError> {
        let hint = sharing.hint();
        if hint.is_some() {
            sharing.used();
        }
        self.0.hints.borrow_mut().push(hint);
        if !block.txs().is_empty() {
            sharing.share(block.hash().to_bytes());
        }
        self.execute_block(block).await
    }

    async fn set_final(&mut self, _: Height) -> Result<(), EngineError> {
        self.enter("set_final").await
    }

    async fn execution_info(&mut self) -> Result<ExecutionInfo, EngineError> {
        self.enter("execution_info").await?;
        Ok(ExecutionInfo { max_gas: 7 })
    }

    async fn position(&mut self) -> Result<EnginePosition, EngineError> {
        self.enter("position").await?;
        Ok(EnginePosition { height: self.0.height.get(), ..EnginePosition::default() })
    }

    async fn rollback(&mut self, height: Height) -> Result<EnginePosition, EngineError> {
        self.enter("rollback").await?;
        self.0.height.set(height);
        Ok(EnginePosition { height, ..EnginePosition::default() })
    }

    async fn prune(&mut self, height: Height) -> Result<(), EngineError> {
        if let Some(history) = &self.0.history {
            history.0.fetch_max(height.0, Ordering::Relaxed);
        }
        self.enter("prune").await
    }

    fn history(&self) -> Option<Arc<dyn EngineHistory>> {
        self.0.history.clone().map(|history| history as Arc<dyn EngineHistory>)
    }
}

/// Records the actor's outgoing messages.
#[derive(Clone, Default)]
struct Recorder {
    executed: Rc<RefCell<Vec<Executed>>>,
    health: Rc<RefCell<Vec<Option<String>>>>,
    shared: Rc<RefCell<Vec<BuildHint>>>,
}

impl Actor for Recorder {
    type Context = Context<Self>;
}

impl Handler<BlockExecuted> for Recorder {
    type Result = ();

    fn handle(&mut self, message: BlockExecuted, _: &mut Self::Context) {
        self.executed.borrow_mut().push(message.0);
    }
}

impl Handler<EngineHealthChanged> for Recorder {
    type Result = ();

    fn handle(&mut self, message: EngineHealthChanged, _: &mut Self::Context) {
        self.health.borrow_mut().push(message.trouble);
    }
}

impl Handler<ShareHint> for Recorder {
    type Result = ();

    fn handle(&mut self, message: ShareHint, _: &mut Self::Context) {
        self.shared.borrow_mut().push(message.0);
    }
}

struct Fixture {
    script: Script,
    recorder: Recorder,
    engine: Addr<Engine>,
    metrics: Metrics,
}

impl Fixture {
    fn new() -> Self {
        Self::sharing(false)
    }

    /// Starts the actor with hints enabled or disabled.
    fn sharing(hints: bool) -> Self {
        Self::of(Script::default(), hints)
    }

    fn of(script: Script, hints: bool) -> Self {
        let recorder = Recorder::default();
        let metrics = Metrics::default();
        let recorder_addr = recorder.clone().start();
        let links = Links {
            executed: vec![recorder_addr.clone().recipient()],
            health: recorder_addr.clone().recipient(),
            hints: hints.then(|| recorder_addr.recipient()),
            timed: None,
        };
        let config = Config { call_timeout: Duration::from_secs(1), max_waiting: 4, results_kept: 2, hints };
        let engine =
            Engine::new(Box::new(script.clone()), config, links, metrics.clone(), Patience::default(), None)
                .start();
        Self { script, recorder, engine, metrics }
    }

    async fn execute(&self, block: &Arc<Block>) -> Result<Executed, EngineError> {
        self.engine.send(ExecuteBlock { block: Arc::clone(block) }).await.unwrap()
    }

    async fn position(&self) -> Result<EnginePosition, EngineError> {
        self.engine.send(GetPosition).await.unwrap()
    }

    fn calls(&self) -> Vec<&'static str> {
        std::mem::take(&mut self.script.0.calls.borrow_mut())
    }

    fn health(&self) -> Vec<Option<String>> {
        self.recorder.health.borrow().clone()
    }

    fn notified_heights(&self) -> Vec<Height> {
        self.recorder.executed.borrow().iter().map(|executed| executed.height).collect()
    }
}

fn block(height: u64, text: &'static str) -> Arc<Block> {
    let header = Header {
        height: Height(height),
        data_hash: Hash::of(text.as_bytes()).to_bytes(),
        ..Header::default()
    };
    Block::shared(header, Data { metadata: None, txs: vec![Tx(Bytes::from_static(text.as_bytes()))] })
}

fn unavailable<T>(answer: &Result<T, EngineError>) -> bool {
    matches!(answer, Err(EngineError::Unavailable(_)))
}

async fn local(test: impl Future<Output = ()>) {
    LocalSet::new().run_until(test).await;
}

#[tokio::test(start_paused = true)]
async fn calls_run_one_at_a_time_in_the_order_of_asking() {
    local(async {
        let fixture = Fixture::new();
        let first = block(1, "a");
        let second = block(2, "b");
        let third = fixture.position();
        let (one, two, position) = tokio::join!(fixture.execute(&first), fixture.execute(&second), third);
        assert_eq!((one.unwrap().height, two.unwrap().height), (Height(1), Height(2)));
        assert_eq!(position.unwrap().height, Height(2));
        assert_eq!(fixture.calls(), ["execute_block", "execute_block", "position"]);
        assert_eq!(fixture.notified_heights(), [Height(1), Height(2)]);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn two_requests_for_one_block_share_a_single_execution() {
    local(async {
        let fixture = Fixture::new();
        let first = block(1, "a");
        let (one, two) = tokio::join!(fixture.execute(&first), fixture.execute(&first));
        assert_eq!(one, two);
        assert_eq!(one.unwrap().results[..], [TxResult::Applied(Bytes::from_static(b"a"))]);
        assert_eq!(fixture.calls(), ["execute_block"]);
        assert_eq!(fixture.notified_heights(), [Height(1)], "notified once");
        let other = block(1, "b");
        let refused =
            EngineError::OtherBlock { height: Height(1), executed: first.hash(), asked: other.hash() };
        assert_eq!(fixture.execute(&other).await, Err(refused));
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn the_result_cache_is_bounded_and_a_rollback_invalidates_it() {
    local(async {
        let fixture = Fixture::new();
        let blocks = [block(1, "a"), block(2, "b"), block(3, "c")];
        for block in &blocks {
            fixture.execute(block).await.unwrap();
        }
        fixture.calls();
        fixture.execute(&blocks[1]).await.unwrap();
        assert_eq!(fixture.calls(), [""; 0], "from memory");
        fixture.execute(&blocks[0]).await.unwrap();
        assert_eq!(fixture.calls(), ["execute_block"], "the engine decides");
        let back = fixture.engine.send(Rollback { height: Height(2) }).await.unwrap().unwrap();
        assert_eq!(back.height, Height(2));
        let other = block(3, "d");
        assert_eq!(fixture.execute(&other).await.unwrap().hash, other.hash());
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_hung_call_is_reported_and_requests_are_refused_until_it_ends() {
    local(async {
        let fixture = Fixture::new();
        fixture.script.0.hang.set(true);
        let first = block(1, "a");
        let (executed, waiting) = tokio::join!(fixture.execute(&first), fixture.position());
        assert!(unavailable(&executed) && unavailable(&waiting), "{executed:?} {waiting:?}");
        let health = fixture.health();
        let [Some(reason)] = &health[..] else { panic!("{health:?}") };
        assert!(reason.starts_with("the engine has not responded to execute_block "), "{reason}");
        assert_eq!(fixture.metrics.healthy.get(), 0);

        assert_eq!(fixture.position().await, Err(EngineError::Unavailable(reason.clone())), "at once");
        assert_eq!(fixture.calls(), ["execute_block"], "nothing was queued");

        fixture.script.0.hang.set(false);
        fixture.script.0.permit.notify_one();
        tokio::time::sleep(Duration::from_secs(1)).await;
        assert_eq!(fixture.health().last(), Some(&None));
        assert_eq!(fixture.notified_heights(), [Height(1)], "the late execution counts");
        assert_eq!(fixture.execute(&first).await.unwrap().hash, first.hash());
        assert_eq!(fixture.calls(), [""; 0], "and is not repeated");
        assert_eq!(fixture.metrics.healthy.get(), 1);
    })
    .await;
}

/// A clean stop must not log an error if the store closes during the last call.
#[tokio::test(start_paused = true)]
async fn after_a_shutdown_nothing_is_called_or_reported() {
    local(async {
        let fixture = Fixture::new();
        fixture.script.0.failures.borrow_mut().push_back(EngineError::Unavailable("closed".into()));
        let (running, waiting, stopped) = tokio::join!(fixture.position(), fixture.position(), async {
            fixture.engine.send(Shutdown).await
        });
        assert!(unavailable(&running) && unavailable(&waiting) && stopped.is_ok());
        assert_eq!(fixture.position().await, Err(EngineError::Unavailable("this node is stopping".into())));
        assert_eq!((fixture.calls(), fixture.health()), (vec!["position"], vec![]));
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn more_requests_than_the_limit_are_refused() {
    local(async {
        let fixture = Fixture::new();
        let answers = futures::future::join_all((0..8).map(|_| fixture.position())).await;
        let refused = answers.iter().filter(|answer| unavailable(answer)).count();
        assert_eq!(refused, 3, "one runs, four wait");
        assert_eq!(fixture.metrics.refused.get(), 3);
        assert_eq!(fixture.calls().len(), 5);
        assert_eq!(fixture.health(), [], "being busy is not being ill");
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn client_submissions_cannot_fill_the_whole_queue() {
    local(async {
        let fixture = Fixture::new();
        let submit = || async { fixture.engine.send(SubmitTxs { txs: vec![] }).await.unwrap() };
        let submitted = futures::future::join_all((0..8).map(|_| submit()));
        let positions = futures::future::join_all((0..2).map(|_| fixture.position()));
        let (submitted, positions) = futures::future::join(submitted, positions).await;
        let busy = EngineError::Unavailable(busy(2)).to_string();
        let is_busy = |answer: &&Result<_, SubmitError>| {
            matches!(answer, Err(SubmitError::NotReady(reason)) if *reason == busy)
        };
        assert_eq!(submitted.iter().filter(is_busy).count(), 5, "one runs, two wait");
        assert!(!positions.iter().any(unavailable), "a client kept the node from its engine");
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_poison_block_keeps_the_engine_unhealthy_until_a_rollback() {
    local(async {
        let fixture = Fixture::new();
        let first = block(1, "a");
        let poison =
            EngineError::Poison { height: Height(1), index: Some(0), reason: "divides by zero".into() };
        fixture.script.0.failures.borrow_mut().push_back(poison.clone());
        assert_eq!(fixture.execute(&first).await, Err(poison.clone()));
        fixture.position().await.unwrap();
        assert_eq!(fixture.health(), [Some(poison.to_string())], "other calls do not cure it");
        assert_eq!(fixture.notified_heights(), []);
        fixture.engine.send(Rollback { height: Height(0) }).await.unwrap().unwrap();
        assert_eq!(fixture.health().last(), Some(&None));
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn an_unavailable_engine_is_unhealthy_until_a_call_succeeds() {
    local(async {
        let fixture = Fixture::new();
        let away = EngineError::Unavailable("connection refused".into());
        fixture.script.0.failures.borrow_mut().extend([away.clone(), away.clone()]);
        assert_eq!(fixture.position().await, Err(away.clone()));
        assert_eq!(fixture.position().await, Err(away.clone()));
        fixture.position().await.unwrap();
        assert_eq!(fixture.health(), [Some(away.to_string()), None]);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_missing_rule_is_reported_once_until_its_block_runs() {
    local(async {
        let fixture = Fixture::new();
        let validator_hash = Bytes::from_static(b"baton rules\na rule");
        let block =
            Block::shared(Header { validator_hash, ..block(1, "a").header().clone() }, Data::default());
        let lacking = EngineError::Unavailable("this node lacks a rule".into());
        for _ in 0..3 {
            fixture.script.0.failures.borrow_mut().extend([lacking.clone()]);
            assert_eq!(fixture.execute(&block).await, Err(lacking.clone()));
            fixture.position().await.unwrap();
        }
        fixture.execute(&block).await.unwrap();
        fixture.position().await.unwrap();
        assert_eq!(fixture.health(), [Some(lacking.to_string()), None]);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn every_request_reaches_the_engine() {
    local(async {
        let Fixture { engine, script, .. } = Fixture::new();
        let genesis = InitChain {
            time: baton_messages::types::Timestamp(1),
            initial_height: Height(1),
            chain_id: "chain".into(),
        };
        let root = engine.send(genesis).await.unwrap().unwrap();
        assert_eq!(root, StateRoot(Bytes::from_static(b"genesis")));
        assert_eq!(engine.send(PendingTxs::default()).await.unwrap(), Ok(vec![]));
        let filter =
            |count| FilterTxs { txs: vec![Tx(Bytes::from_static(b"a")); count], max_bytes: 10, forced: 0 };
        assert_eq!(engine.send(filter(1)).await.unwrap(), Ok(vec![FilterStatus::Ok]));
        assert!(unavailable(&engine.send(filter(2)).await.unwrap()), "one status for two transactions");
        assert_eq!(engine.send(GetExecutionInfo).await.unwrap(), Ok(ExecutionInfo { max_gas: 7 }));
        assert_eq!(engine.send(SetFinal { height: Height(1) }).await.unwrap(), Ok(()));
        assert_eq!(engine.send(Prune { height: Height(1) }).await.unwrap(), Ok(()));
        let submitted = engine.send(SubmitTxs { txs: vec![] }).await.unwrap();
        assert!(matches!(submitted, Err(SubmitError::NotReady(_))), "it has no pool");
        let calls = ["init_chain", "pending_txs", "filter_txs", "filter_txs", "execution_info", "set_final"];
        assert_eq!(script.0.calls.borrow()[..6], calls);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_receiver_with_a_full_mailbox_still_learns_of_every_block() {
    /// A receiver that stops reading its mailbox for a while after each message.
    #[derive(Default)]
    struct Slow(Rc<RefCell<Vec<Height>>>);

    impl Actor for Slow {
        type Context = Context<Self>;

        fn started(&mut self, ctx: &mut Self::Context) {
            ctx.set_mailbox_capacity(1);
        }
    }

    impl Handler<BlockExecuted> for Slow {
        type Result = ();

        fn handle(&mut self, message: BlockExecuted, ctx: &mut Self::Context) {
            self.0.borrow_mut().push(message.0.height);
            ctx.wait(tokio::time::sleep(Duration::from_millis(50)).into_actor(self));
        }
    }

    local(async {
        let heights = Rc::new(RefCell::new(vec![]));
        let slow = Slow(Rc::clone(&heights)).start();
        let health = Recorder::default().start().recipient();
        let links = Links { executed: vec![slow.recipient()], health, hints: None, timed: None };
        let script = Box::new(Script::default());
        let config = Config { call_timeout: Duration::from_secs(5), ..Config::default() };
        let engine =
            Engine::new(script, config, links, Metrics::default(), Patience::default(), None).start();
        for height in 1..=12 {
            engine.send(ExecuteBlock { block: block(height, "a") }).await.unwrap().unwrap();
        }
        tokio::time::sleep(Duration::from_secs(2)).await;
        let mut heights = heights.borrow().clone();
        heights.sort_unstable();
        assert_eq!(heights, (1..=12).map(Height).collect::<Vec<_>>());
    })
    .await;
}

#[test]
fn every_metric_is_registered_once_under_the_engine() {
    let mut registry = Registry::default();
    Metrics::default().register(&mut registry);
    let mut text = String::new();
    prometheus_client::encoding::text::encode(&mut text, &registry).unwrap();
    assert!(text.contains("engine_execute_seconds_bucket"), "{text}");
    assert!(text.contains("engine_healthy 1"), "{text}");
    let helps: Vec<&str> = text.lines().filter(|line| line.starts_with("# HELP")).collect();
    assert_eq!(helps.len(), 14);
    assert!(helps.iter().all(|help| help.starts_with("# HELP engine_")));
}

/// Builds a `LeadershipChanged` with this node's role and the leader's id.
fn led(role: Role, leader: Option<u64>) -> LeadershipChanged {
    LeadershipChanged { term: Term(1), role, leader: leader.map(MemberId), handed_over: false }
}

fn hint(block: &Arc<Block>) -> HintShared {
    let built = Some(Bytes::from_static(b"built"));
    HintShared(BuildHint { height: block.height(), block: block.hash(), built })
}

#[tokio::test(start_paused = true)]
async fn a_leader_shares_the_blocks_that_its_engine_builds() {
    local(async {
        let fixture = Fixture::sharing(true);
        fixture.engine.send(led(Role::Leader, Some(1))).await.unwrap();
        let first = block(1, "a");
        let empty = Block::shared(block(2, "").header().clone(), Data::default());
        fixture.execute(&first).await.unwrap();
        // The repeated request is served from the cache.
        fixture.execute(&first).await.unwrap();
        fixture.execute(&empty).await.unwrap();
        tokio::time::sleep(Duration::from_millis(1)).await;
        let shared = fixture.recorder.shared.take();
        let shared: Vec<_> = shared.iter().map(|hint| (hint.height.0, hint.built.clone())).collect();
        assert_eq!(
            shared,
            [(1, Some(first.hash().to_bytes())), (2, None)],
            "or that there is nothing to wait for"
        );
        assert_eq!(fixture.script.0.hints.take(), [None, None]);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_block_waits_for_its_hint_and_never_for_long() {
    local(async {
        let fixture = Fixture::sharing(true);
        let blocks: Vec<_> = (0..8).map(|height| block(height, "a")).collect();
        fixture.engine.send(led(Role::Follower, Some(1))).await.unwrap();
        let took = async |height: usize| {
            let began = Instant::now();
            fixture.execute(&blocks[height]).await.unwrap();
            began.elapsed().as_millis()
        };
        let after = async |millis: u64, height: usize| {
            tokio::time::sleep(Duration::from_millis(millis)).await;
            fixture.engine.send(hint(&blocks[height])).await.unwrap();
        };
        // Each call to the scripted adapter takes 10 ms.
        assert_eq!(took(1).await, 10, "nobody knows whether this leader sends hints");
        after(0, 1).await;
        assert_eq!(tokio::join!(took(2), after(50, 2)).0, 60);
        // Other requests do not wait.
        let position = async {
            let began = Instant::now();
            fixture.position().await.unwrap();
            began.elapsed().as_millis()
        };
        assert_eq!(tokio::join!(took(3), position), (2_010, 10), "the hint is lost");
        assert_eq!(took(4).await, 10, "and the next one is not waited for");
        after(0, 4).await;
        let change = async {
            tokio::time::sleep(Duration::from_millis(200)).await;
            fixture.engine.send(led(Role::Candidate, None)).await.unwrap();
        };
        assert_eq!(tokio::join!(took(5), change).0, 210, "no hint comes from a leader that is gone");
        let hinted: Vec<bool> = fixture.script.0.hints.take().iter().map(Option::is_some).collect();
        assert_eq!(hinted, [false, true, false, false, false]);
        assert_eq!((fixture.metrics.hints_used.get(), fixture.metrics.hints_missing.get()), (1, 4));
        assert!(fixture.recorder.shared.take().is_empty(), "only the leader shares");
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_long_pruning_lets_blocks_pass_and_ends_by_itself() {
    let test = async {
        let pruned = Arc::new(PrunedUpTo::default());
        let state = ScriptState { history: Some(pruned.clone()), ..ScriptState::default() };
        let fixture = Fixture::of(Script(Rc::new(state)), false);
        assert_eq!(fixture.engine.send(Prune { height: Height(100) }).await.unwrap(), Ok(()));
        fixture.execute(&block(1, "a")).await.unwrap();
        assert_eq!(pruned.0.load(Ordering::Relaxed), 1, "the block has waited for one slice");
        tokio::time::sleep(Duration::from_secs(60)).await;
        assert_eq!(pruned.0.load(Ordering::Relaxed), 100);
        assert_eq!(fixture.calls().len(), 101, "slow slices stay small, and none follows the last");
    };
    LocalSet::new().run_until(test).await;
}
