//! The counter, with every part that the prose of `docs/extend/your-app.md` adds.

use std::path::PathBuf;
use std::sync::atomic::{AtomicUsize, Ordering};

use baton::actors::execution::engine::{Activity, ImportProgress, ImportStep, Sharing};
use baton::app::{ChainFile, Intake, Stage};
use baton::config::{Settings, table};
use baton::explorer::Explorer;
use baton::home::Home;
use baton::messages::chain::Header;
use baton::messages::engine::{BlockExecuted, BuildBlock, Built};
use baton::messages::history::{EngineHistory, VerifiedHistory};
use baton::messages::relay::AdmitPosts;
use baton::messages::sequencer::{HoldTxs, PostEach, QueueChanged, Receipt};
use baton::storage::{Reader, StateExport};
use baton::wiring::{Pool, PoolLinks};
use sim::history::History;
use sim::prelude::{
    Actor, Context, DropTxs, ForwardedTxs, Handler, NextBatch, PostTxs, SubmitError, SubmitTxs,
};
use sim::{Sender, SimApp};

use super::*;

/// An engine that wraps another one, and so forwards every method.
struct Wrapper {
    inner: Box<dyn Execution>,
    activity: Option<Activity>,
}

impl Wrapper {
    fn of(inner: Box<dyn Execution>) -> Self {
        Self { inner, activity: None }
    }
}

#[async_trait(?Send)]
impl Execution for Wrapper {
    async fn init_chain(&mut self, genesis: InitChain) -> Result<StateRoot, EngineError> {
        self.inner.init_chain(genesis).await
    }

    async fn pending_txs(&mut self, request: PendingTxs) -> Result<Vec<Tx>, EngineError> {
        self.inner.pending_txs(request).await
    }

    async fn filter_txs(&mut self, request: FilterTxs) -> Result<Vec<FilterStatus>, EngineError> {
        self.inner.filter_txs(request).await
    }

    async fn build_block(&mut self, request: BuildBlock) -> Result<Built, EngineError> {
        self.inner.build_block(request).await
    }

    async fn finish_build(&mut self) {
        self.inner.finish_build().await
    }

    async fn execute_block(&mut self, block: Arc<Block>) -> Result<Executed, EngineError> {
        let _working =
            self.activity.as_ref().map(|activity| activity.begin(block.height(), || async { true }));
        self.inner.execute_block(block).await
    }

    async fn execute_shared(
        &mut self,
        block: Arc<Block>,
        sharing: &mut Sharing,
    ) -> Result<Executed, EngineError> {
        if sharing.is_wanted() {
            sharing.share(block.hash().to_bytes());
        } else if sharing.hint().is_some() {
            sharing.used();
        }
        self.execute_block(block).await
    }

    async fn next_proposer(&mut self, height: Height) -> Result<Option<Hash>, EngineError> {
        self.inner.next_proposer(height).await
    }

    async fn set_final(&mut self, height: Height) -> Result<(), EngineError> {
        self.inner.set_final(height).await
    }

    async fn execution_info(&mut self) -> Result<ExecutionInfo, EngineError> {
        self.inner.execution_info().await
    }

    async fn position(&mut self) -> Result<EnginePosition, EngineError> {
        self.inner.position().await
    }

    async fn rollback(&mut self, height: Height) -> Result<EnginePosition, EngineError> {
        self.inner.rollback(height).await
    }

    async fn prune(&mut self, height: Height) -> Result<(), EngineError> {
        self.inner.prune(height).await
    }

    async fn durable_height(&mut self) -> Result<Option<Height>, EngineError> {
        self.inner.durable_height().await
    }

    async fn resume_before(&mut self, next: &Header) -> Result<(), EngineError> {
        self.inner.resume_before(next).await
    }

    async fn submit_txs(&mut self, txs: Vec<Tx>) -> Result<Vec<Receipt>, SubmitError> {
        self.inner.submit_txs(txs).await
    }

    async fn export_state(&mut self) -> Result<StateExport, EngineError> {
        self.inner.export_state().await
    }

    async fn import_state(
        &mut self,
        store: &dyn Backend,
        step: ImportStep,
    ) -> Result<ImportProgress, EngineError> {
        self.inner.import_state(store, step).await
    }

    async fn try_import(
        &mut self,
        store: &dyn Backend,
        next: &Block,
    ) -> Result<Option<StateRoot>, EngineError> {
        self.inner.try_import(store, next).await
    }

    fn report_activity(&mut self, activity: Activity) {
        self.activity = Some(activity.clone());
        self.inner.report_activity(activity);
    }

    fn history(&self) -> Option<Arc<dyn EngineHistory>> {
        self.inner.history()
    }

    async fn store_history(&mut self, verified: VerifiedHistory) -> Result<(), EngineError> {
        self.inner.store_history(verified).await
    }
}

#[test]
fn a_wrapped_engine_keeps_the_promises() {
    let outcome = crate::calm().run_with(|_, wiring| {
        if let Some(make) = wiring.parts.execution.take() {
            wiring.parts.execution = Some(Box::new(move || Box::new(Wrapper::of(make()))));
        }
    });
    assert_eq!(outcome.broken, None);
}

/// The counter in the simulation. It counts the transactions whose effect it has checked.
struct Simulated(Arc<AtomicUsize>);

impl SimApp for Simulated {
    fn open(&self, store: Arc<dyn Backend>) -> Result<Box<dyn Execution>, EngineError> {
        Ok(Box::new(Sums { store }))
    }

    fn tx(&self, _: Sender, _: u64, text: String) -> Tx {
        let unique = Hash::of(text.as_bytes()).0[..8].try_into().map(u64::from_be_bytes).unwrap();
        Tx(Bytes::from(unique.to_string()))
    }

    fn check(&self, state: Arc<dyn Backend>, chain: &Reader) {
        let sum_at = |height| if height == 0 { 0 } else { Record::read(state.as_ref(), height).unwrap().sum };
        for height in chain.first_height_with_body().0..=last(state.as_ref()).unwrap().height {
            let block = chain.block(Height(height)).unwrap().unwrap();
            let sum = block.txs().iter().filter_map(number).fold(sum_at(height - 1), u64::wrapping_add);
            assert_eq!(sum_at(height), sum, "the sum after block {height}");
            self.0.fetch_add(block.txs().len(), Ordering::Relaxed);
        }
    }
}

#[test]
fn the_counter_keeps_the_promises_and_its_sum() {
    let checked = Arc::new(AtomicUsize::new(0));
    let calm = crate::calm().run_app(Simulated(checked.clone()));
    assert_eq!(calm.broken, None);
    assert_ne!(checked.load(Ordering::Relaxed), 0);

    let faulty = History { span_ms: 2_000, ..History::of(7) }.run_app(Simulated(checked));
    assert_eq!(faulty.broken, None);
}

// The rest needs a running node, which only `baton::run_with` provides. It only has to compile.

/// The counter with each optional part of an app.
struct Complete;

fn run_both() {
    baton::run_with(vec![Box::new(Counter), Box::new(Complete)]);
}

impl App for Complete {
    fn name(&self) -> &'static str {
        "complete"
    }

    fn open(&self, site: &Site<'_>) -> Result<Opened, ExitError> {
        let options: String = site.settings.value(table::ENGINE_OPTIONS);
        if options != site.settings.text("engine.options") {
            return Err(ExitError::config("the two lookups differ"));
        }
        let _generation: u64 = site.store.generation();
        for family in [Family::KvState, Family::KvTree, Family::KvUndo, Family::KvMeta] {
            site.store.get(family, b"key")?;
        }

        let mut opened = Opened::engine(Sums { store: Arc::clone(&site.store) }).with_routes(routes);
        opened.server = Some(("127.0.0.1:0".to_owned(), Box::new(routes)));
        opened.pool = Some(Pool::new(|_: Option<PoolLinks>| OwnPool));
        opened.rules.fixed.insert("options".to_owned(), options.clone());
        opened.agreement = options;
        opened.explorer = Some(Box::new(|_| Arc::new(Complete)));
        opened.shares_builds = true;
        Ok(opened)
    }

    fn opens_without_effects(&self) -> bool {
        true
    }

    fn chain_file(&self) -> Option<&dyn ChainFile> {
        Some(self)
    }
}

fn routes(intake: &Intake) -> Router {
    let (reader, writer) = (intake.clone(), intake.clone());
    let read = move || async move { reader.reads.wait(Stage::Executed).await.is_ok().to_string() };
    let write = move || async move {
        let post = PostTxs { txs: vec![Tx(Bytes::from("1"))], since: None };
        writer.post.send(post).await.is_ok().to_string()
    };
    Router::new().route("/fresh", get(read)).route("/one", get(write))
}

impl Explorer for Complete {}

impl ChainFile for Complete {
    fn name(&self) -> &'static str {
        "the first sum"
    }

    fn path(&self, _: &Home, _: &Settings) -> PathBuf {
        PathBuf::from("sum.txt")
    }

    fn has_secret(&self, _: &[u8]) -> bool {
        false
    }

    fn check(&self, _: &[u8]) -> Result<(), String> {
        Ok(())
    }

    fn difference(&self, own: &[u8], chain: &[u8]) -> Option<String> {
        (own != chain).then(|| "another sum".to_owned())
    }
}

/// A pool that handles exactly the messages that 0.6.0 requires.
struct OwnPool;

impl Actor for OwnPool {
    type Context = Context<Self>;
}

crate::actors::never_replies!(OwnPool: SubmitTxs, PostTxs, PostEach, ForwardedTxs, AdmitPosts);
crate::actors::never_replies!(OwnPool: NextBatch, HoldTxs, DropTxs, QueueChanged, BlockExecuted);
