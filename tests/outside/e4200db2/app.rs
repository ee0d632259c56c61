//! An app that uses every part of the guide "An app of your own".

use std::sync::Arc;

use async_trait::async_trait;
use axum::Router;
use axum::routing::get;
use baton::actors::engine::kv::{self, Kv};
use baton::actors::engine::{Execution, ImportProgress, ImportStep, Sharing};
use baton::app::{App, Intake, Opened, Site};
use baton::exit::ExitError;
use baton::explorer::{Explorer, Sheet};
use baton::messages::chain::Block;
use baton::messages::cluster::ForwardedTxs;
use baton::messages::engine::{BlockExecuted, BuildBlock, Built, ExecutionInfo};
use baton::messages::history::{EngineHistory, VerifiedHistory};
use baton::messages::reads::Stage;
use baton::messages::relay::AdmitPosts;
use baton::messages::sequencer::{
    DropTxs, HoldTxs, NextBatch, PostEach, PostTxs, QueueChanged, Receipt, SubmitError, SubmitTxs,
};
use baton::messages::types::{Hash, Tx};
use baton::profile::ChainFile;
use baton::storage::{Backend, StateExport};
use baton::wiring::{Pool, PoolLinks};
use futures::future::BoxFuture;
use sim::prelude::*;
use sim::{Sender, SimApp};

/// An engine that implements every method.
struct Wrapped(Kv);

#[async_trait(?Send)]
impl Execution for Wrapped {
    async fn init_chain(&mut self, genesis: InitChain) -> Result<StateRoot, EngineError> {
        self.0.init_chain(genesis).await
    }

    async fn pending_txs(&mut self, request: PendingTxs) -> Result<Vec<Tx>, EngineError> {
        self.0.pending_txs(request).await
    }

    async fn filter_txs(&mut self, request: FilterTxs) -> Result<Vec<FilterStatus>, EngineError> {
        self.0.filter_txs(request).await
    }

    async fn execute_block(&mut self, block: Arc<Block>) -> Result<Executed, EngineError> {
        self.0.execute_block(block).await
    }

    async fn next_proposer(&mut self, height: Height) -> Result<Option<Hash>, EngineError> {
        self.0.next_proposer(height).await
    }

    async fn set_final(&mut self, height: Height) -> Result<(), EngineError> {
        self.0.set_final(height).await
    }

    async fn execution_info(&mut self) -> Result<ExecutionInfo, EngineError> {
        self.0.execution_info().await
    }

    async fn position(&mut self) -> Result<EnginePosition, EngineError> {
        self.0.position().await
    }

    async fn rollback(&mut self, height: Height) -> Result<EnginePosition, EngineError> {
        self.0.rollback(height).await
    }

    async fn prune(&mut self, height: Height) -> Result<(), EngineError> {
        self.0.prune(height).await
    }

    async fn export_state(&mut self) -> Result<StateExport, EngineError> {
        self.0.export_state().await
    }

    async fn import_state(
        &mut self,
        store: &dyn Backend,
        step: ImportStep,
    ) -> Result<ImportProgress, EngineError> {
        self.0.import_state(store, step).await
    }

    async fn store_history(&mut self, verified: VerifiedHistory) -> Result<(), EngineError> {
        self.0.store_history(verified).await
    }

    async fn build_block(&mut self, request: BuildBlock) -> Result<Built, EngineError> {
        Ok(Built { statuses: self.0.filter_txs(request.candidates).await?, is_executed: false })
    }

    async fn finish_build(&mut self) {}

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
        self.0.execute_block(block).await
    }

    async fn submit_txs(&mut self, txs: Vec<Tx>) -> Result<Vec<Receipt>, SubmitError> {
        self.0.submit_txs(txs).await
    }

    fn history(&self) -> Option<Arc<dyn EngineHistory>> {
        self.0.history()
    }
}

/// A pool that handles exactly the messages that this release requires. It is never started.
struct OwnPool;

impl Actor for OwnPool {
    type Context = Context<Self>;
}

macro_rules! handle {
    ($($message:ty),*) => {$(
        impl Handler<$message> for OwnPool {
            type Result = actix::ResponseFuture<<$message as actix::Message>::Result>;

            fn handle(&mut self, _: $message, _: &mut Context<Self>) -> Self::Result {
                Box::pin(std::future::pending())
            }
        }
    )*};
}
handle!(SubmitTxs, PostTxs, PostEach, ForwardedTxs, AdmitPosts);
handle!(NextBatch, HoldTxs, DropTxs, QueueChanged, BlockExecuted);

struct Notes;

impl Explorer for Notes {
    fn sheet<'a>(&'a self, _: &'a [Vec<u8>]) -> BoxFuture<'a, Option<Sheet>> {
        Box::pin(async { None })
    }
}

fn routes(intake: &Intake) -> Router {
    let reads = intake.reads.clone();
    Router::new()
        .route("/fresh", get(move || async move { reads.wait(Stage::Executed).await.is_ok().to_string() }))
}

impl App for Notes {
    fn name(&self) -> &'static str {
        "notes"
    }

    fn open(&self, site: &Site<'_>) -> Result<Opened, ExitError> {
        let engine = Wrapped(Kv::open(Arc::clone(&site.store), kv::Config::default())?);
        Ok(Opened {
            server: Some(("127.0.0.1:0".to_owned(), Box::new(routes))),
            agreement: "notes 1".to_owned(),
            rules: Default::default(),
            explorer: Some(Box::new(|_| Arc::new(Notes))),
            shares_builds: true,
            pool: Some(Pool::new(|_: Option<PoolLinks>| OwnPool)),
            ..Opened::engine(engine).with_routes(routes)
        })
    }

    fn chain_file(&self) -> Option<&dyn ChainFile> {
        None
    }
}

impl SimApp for Notes {
    fn open(&self, state: Arc<dyn Backend>) -> Result<Box<dyn Execution>, EngineError> {
        Ok(Box::new(Wrapped(Kv::open(state, kv::Config::default()).unwrap())))
    }

    fn tx(&self, _: Sender, _: u64, text: String) -> Tx {
        Tx(Bytes::from(text))
    }
}

#[test]
fn an_app_is_registered_and_keeps_the_promises() {
    baton::app::register(vec![Box::new(Notes)]);
    assert!(baton::app::find("notes").is_some());
    assert_eq!(crate::calm().run_app(Notes).broken, None);
}
