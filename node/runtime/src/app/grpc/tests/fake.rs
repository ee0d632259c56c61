//! A fake gRPC engine for tests.
//!
//! Its state is the set of executed transactions, and its state root is that set as comma-separated text. It
//! runs on its own runtime, so that a test can kill it.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use baton_messages::sync::{Mutex, MutexGuard};
use baton_messages::types::{Hash, Tx};
use baton_messages::wire::executor::*;
use baton_messages::wire::rpc::Empty;
use bytes::Bytes;
use connectrpc::dispatcher::{
    RequestStream, StreamingResult, UnaryResult, unimplemented_streaming, unimplemented_unary,
};
use connectrpc::{
    CodecFormat, ConnectError, ConnectRpcService, Dispatcher, EncodedBody, MethodDescriptor, Payload,
    RequestContext, Response,
};
use prost::Message;
use tempfile::TempDir;
use tokio::net::UnixListener;
use tokio::runtime::{Builder, Runtime};

use crate::app::grpc::connection::Address;

/// The engine names `PROPOSER` in its response to the block at height `ROTATION`.
const ROTATION: u64 = 3;
pub(super) const PROPOSER: Hash = Hash([7; 32]);

/// The capabilities of the fake engine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// Serves `baton.v1.EngineService` and the optional methods for filtering, pooling and finality.
    Reports,
    /// Serves only the required methods, and refuses a block that does not build on its state.
    Compares,
    /// Executes every block without checks.
    Careless,
}

/// A fault to inject.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    None,
    Refuses,
    LosesAnswers,
    WrongRoots,
    SmallMessageLimit,
    WrongSizes,
    ShortProposer,
}

/// The engine's state. It keeps the transaction set after each height, starting at height 0, so that it can
/// roll back.
struct State {
    after: Vec<(u64, BTreeSet<Bytes>)>,
    executed: usize,
    fault: Fault,
}

impl State {
    fn new() -> Self {
        Self { after: vec![(0, BTreeSet::new())], executed: 0, fault: Fault::None }
    }

    fn root(&self) -> Bytes {
        let txs: Vec<&[u8]> = self.after.last().unwrap().1.iter().map(AsRef::as_ref).collect();
        let lie: &[u8] = if self.fault == Fault::WrongRoots && !txs.is_empty() { b"!" } else { b"" };
        [&txs.join(&b","[..]), lie].concat().into()
    }
}

#[derive(Clone)]
struct Engine {
    kind: Kind,
    state: Arc<Mutex<State>>,
}

/// A running fake engine, which simulates a separate process.
pub(super) struct Fake {
    engine: Engine,
    directory: TempDir,
    runtime: Option<Runtime>,
}

fn read<Q: Message + Default>(body: &Bytes) -> Q {
    Q::decode(body.clone()).unwrap()
}

impl Engine {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    fn execute(&self, request: ExecuteTxsRequest) -> Result<ExecuteTxsResponse, ConnectError> {
        let mut state = self.state();
        if state.fault == Fault::Refuses {
            return Err(ConnectError::internal("no space left"));
        }
        let (last, mut txs) = state.after.last().unwrap().clone();
        let is_careful = self.kind != Kind::Careless;
        if !is_careful || request.block_height != last {
            if is_careful && request.prev_state_root != state.root() {
                return Err(ConnectError::failed_precondition("another state root"));
            }
            txs.extend(request.tx_batch.unwrap_or_default().txs().unwrap().into_iter().map(|tx| tx.0));
            state.after.push((request.block_height, txs));
            state.executed += 1;
        }
        let length = if state.fault == Fault::ShortProposer { 20 } else { 32 };
        let named = if request.block_height == ROTATION { &PROPOSER.0[..length] } else { &[] };
        let next_proposer_address = Bytes::copy_from_slice(named);
        Ok(ExecuteTxsResponse { updated_state_root: state.root(), max_bytes: 0, next_proposer_address })
    }

    fn filter(&self, request: &FilterTxsRequest) -> Result<FilterTxsResponse, ConnectError> {
        if self.state().fault == Fault::SmallMessageLimit {
            return Err(ConnectError::resource_exhausted("received message larger than max"));
        }
        let status = |tx: Tx| match tx.0.as_ref() {
            b"remove" => 1,
            b"postpone" => 2,
            _ => 0,
        };
        let txs = request.tx_batch.clone().unwrap_or_default().txs().unwrap();
        Ok(FilterTxsResponse { statuses: txs.into_iter().map(status).collect() })
    }

    fn pool(&self) -> GetTxsResponse {
        let mut batch = TxBatch::of(&["new", "more"].map(|tx| Tx(Bytes::from_static(tx.as_bytes()))));
        if self.state().fault == Fault::WrongSizes {
            batch.tx_sizes[0] += 2;
        }
        GetTxsResponse { txs: vec![Bytes::from_static(b"old")], tx_batch: Some(batch) }
    }

    fn position(&self) -> GetPositionResponse {
        let state = self.state();
        let height = state.after.last().unwrap().0;
        GetPositionResponse { height, state_root: state.root(), final_height: height.min(2) }
    }

    fn roll_back(&self, request: RollbackRequest) -> Empty {
        self.state().after.retain(|(height, _)| *height <= request.height);
        Empty {}
    }

    async fn answer(self, method: &str, body: Bytes) -> Result<Vec<u8>, ConnectError> {
        let is_whole = self.kind == Kind::Reports;
        Ok(match method {
            "InitChain" => InitChainResponse { state_root: Bytes::new() }.encode_to_vec(),
            "ExecuteTxs" => {
                let answer = self.execute(read(&body))?;
                if self.state().fault == Fault::LosesAnswers {
                    std::future::pending::<()>().await;
                }
                answer.encode_to_vec()
            }
            "FilterTxs" if is_whole => self.filter(&read(&body))?.encode_to_vec(),
            "GetTxs" if is_whole => self.pool().encode_to_vec(),
            "GetPosition" if is_whole => self.position().encode_to_vec(),
            "Rollback" if is_whole => self.roll_back(read(&body)).encode_to_vec(),
            "SetFinal" if is_whole => vec![],
            _ => return Err(ConnectError::unimplemented("not here")),
        })
    }
}

impl Dispatcher for Engine {
    fn lookup(&self, _: &str) -> Option<MethodDescriptor> {
        Some(MethodDescriptor::unary(false))
    }

    fn call_unary(&self, path: &str, _: RequestContext, request: Payload, _: CodecFormat) -> UnaryResult {
        let (this, method) = (self.clone(), path.rsplit('/').next().unwrap().to_owned());
        Box::pin(async move {
            let answer = this.answer(&method, request.encoded()?).await?;
            Ok(Response::new(EncodedBody::from(Bytes::from(answer))))
        })
    }

    fn call_server_streaming(
        &self,
        path: &str,
        _: RequestContext,
        _: Bytes,
        _: CodecFormat,
    ) -> StreamingResult {
        unimplemented_streaming(path)
    }

    fn call_client_streaming(
        &self,
        path: &str,
        _: RequestContext,
        _: RequestStream,
        _: CodecFormat,
    ) -> UnaryResult {
        unimplemented_unary(path)
    }

    fn call_bidi_streaming(
        &self,
        path: &str,
        _: RequestContext,
        _: RequestStream,
        _: CodecFormat,
    ) -> StreamingResult {
        unimplemented_streaming(path)
    }
}

impl Fake {
    /// Starts an engine and waits until it is listening.
    pub(super) async fn start(kind: Kind) -> Self {
        let engine = Engine { kind, state: Arc::new(Mutex::new(State::new())) };
        let mut fake = Self { engine, directory: tempfile::tempdir().unwrap(), runtime: None };
        fake.listen().await;
        fake
    }

    async fn listen(&mut self) {
        let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        let service = ConnectRpcService::new(self.engine.clone());
        let routes = Router::new().fallback_service(service);
        let socket = self.directory.path().join("engine.sock");
        let _none = std::fs::remove_file(&socket);
        let (ready, is_ready) = tokio::sync::oneshot::channel();
        runtime.spawn(async move {
            let listener = UnixListener::bind(socket).unwrap();
            ready.send(()).unwrap();
            axum::serve(listener, routes).await.unwrap();
        });
        is_ready.await.unwrap();
        self.runtime = Some(runtime);
    }

    /// Kills and restarts the engine. If `is_empty` is true, the engine loses its state.
    pub(super) async fn restart(&mut self, is_empty: bool) {
        self.runtime.take().unwrap().shutdown_timeout(Duration::ZERO);
        if is_empty {
            *self.engine.state() = State::new();
        }
        self.listen().await;
    }

    pub(super) fn address(&self) -> Address {
        Address::Unix(self.directory.path().join("engine.sock"))
    }

    pub(super) fn inject(&self, fault: Fault) {
        self.engine.state().fault = fault;
    }

    /// Returns the number of blocks that the engine has applied since it last started with an empty state.
    pub(super) fn executed(&self) -> usize {
        self.engine.state().executed
    }

    pub(super) fn root(&self) -> String {
        String::from_utf8(self.engine.state().root().to_vec()).unwrap()
    }
}

impl Drop for Fake {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}
