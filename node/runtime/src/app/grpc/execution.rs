//! Implements `Execution` over gRPC: sends committed blocks to an external engine and receives state roots.
//!
//! If a response is lost, the adapter never guesses the outcome of the call. On every new connection, it
//! first determines the engine's position, which is the last executed height and its state root (module
//! `position`). Only then does it send the next block.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use baton_messages::chain::Block;
use baton_messages::engine::{
    EngineError, EnginePosition, Executed, ExecutionInfo, FilterStatus, FilterTxs, InitChain, PendingTxs,
};
use baton_messages::types::{Hash, Height, StateRoot, Tx};
use baton_messages::wire::executor::{
    ExecuteTxsRequest, ExecuteTxsResponse, FilterTxsRequest, FilterTxsResponse, GetExecutionInfoResponse,
    GetTxsResponse, RollbackRequest, SetFinalRequest, TxBatch,
};
use baton_messages::wire::rpc::Empty;
use baton_messages::wrong_roots::WrongRoots;
use baton_ports::engine::{Activity, BlockTimeout, Execution};
use baton_storage::Backend;
use tonic::Code;
use tracing::{error, info};

use super::connection::{Address, CallError, Connection, LONGEST_ANSWER};
use super::link::{EXECUTION_INFO, Link};
use super::proposer::{self, ReadBlock};
use super::record::{self, Head, Position, Records, Sent};

/// Maximum size of a response with pending transactions, in bytes.
const LONGEST_POOL: usize = 64 << 20;
/// Maximum size of a state root, in bytes. It is limited because every header contains a root.
const LONGEST_ROOT: usize = 1 << 20;

/// Settings of the connection to the engine.
#[derive(Clone, Debug)]
pub(crate) struct Config {
    /// The engine's listen address.
    pub address: Address,
    /// Timeout of one call.
    pub within: Duration,
    /// Maximum bytes of transactions per block, including forced transactions.
    pub block_bytes: usize,
    /// The genesis parameters, kept to initialise the engine again if it loses its state.
    pub genesis: InitChain,
}

/// A connection to an engine whose position is known.
#[derive(Clone, Debug)]
pub(super) struct Session {
    pub(super) connection: Link,
    /// The state root before the first block.
    pub(super) first_root: StateRoot,
    /// Whether the engine reports its position and can roll back.
    pub(super) reports: bool,
    /// The engine's current position.
    pub(super) at: Position,
    /// The gas limit of a block.
    pub(super) max_gas: u64,
}

/// The adapter for an external gRPC engine.
pub(crate) struct Remote {
    pub(super) config: Config,
    pub(super) records: Records,
    /// Whether the records of pruned blocks are deleted. Otherwise they verify an engine that was restored from a
    /// backup of any age.
    pub(super) prunes_records: bool,
    /// The blocks whose root may differ from the next header's, and from the recorded one.
    pub(super) wrong_roots: WrongRoots,
    pub(super) session: Option<Session>,
    pub(super) blocks: ReadBlock,
    pub(super) activity: Activity,
    pub(super) block_timeout: BlockTimeout,
}

pub(super) fn unavailable(reason: impl ToString) -> EngineError {
    EngineError::Unavailable(reason.to_string())
}

/// Returns a default response if the engine does not implement an optional method.
fn optional<T: Default>(answer: Result<T, CallError>) -> Result<T, CallError> {
    match answer {
        Err(error) if error.is_unimplemented() => Ok(T::default()),
        answer => answer,
    }
}

/// Formats a state root for messages, and abbreviates it if it is long.
pub(super) fn shown(root: &StateRoot) -> String {
    match root.0.len() {
        0 => "(empty)".to_owned(),
        length if length > 64 => {
            format!("{}… ({length} bytes)", StateRoot(root.0.slice(..32)))
        }
        _ => root.to_string(),
    }
}

/// Converts `bytes` to a state root, unless it is too long for a header.
pub(super) fn root(bytes: bytes::Bytes) -> Result<StateRoot, EngineError> {
    match bytes.len() {
        length if length > LONGEST_ROOT => Err(unavailable(format!(
            "the engine's state root has {length} bytes, but a header holds at most {LONGEST_ROOT}"
        ))),
        _ => Ok(StateRoot(bytes)),
    }
}

impl Remote {
    /// Creates the adapter. It connects on the first request.
    #[must_use]
    pub(crate) fn new(config: Config, store: Arc<dyn Backend>) -> Self {
        Self {
            config,
            records: Records::new(store),
            prunes_records: false,
            wrong_roots: WrongRoots::NONE,
            session: None,
            blocks: Box::new(|_| Ok(None)),
            activity: Activity::default(),
            block_timeout: BlockTimeout::default(),
        }
    }

    /// Returns the height before the first block.
    pub(super) const fn before_first(&self) -> Height {
        self.config.genesis.initial_height.previous()
    }

    /// Returns the current session. If there is none, connects and determines the engine's position.
    async fn session(&mut self) -> Result<Session, EngineError> {
        if let Some(session) = &self.session {
            return Ok(session.clone());
        }
        let session = self.open().await?;
        info!(address = %self.config.address, height = session.at.height.0, reports = session.reports, "connected to the engine");
        self.session = Some(session.clone());
        Ok(session)
    }

    async fn open(&self) -> Result<Session, EngineError> {
        let mut connection =
            Connection::open(&self.config.address, self.config.within).await.map_err(unavailable)?;
        connection.block_timeout = self.block_timeout.clone();
        let connection = Link::new(connection, self.init_request());
        let first_root = self.begin(&connection).await?;
        self.check_request_size(&connection).await?;
        let max_gas = execution_info(&connection).await?;
        let (reports, at) = match self.reported(&connection, &first_root).await? {
            Some(at) => (true, at),
            None => (false, self.probe_position(&connection, &first_root).await?),
        };
        Ok(Session { connection, first_root, reports, at, max_gas })
    }

    /// Checks that the engine can receive a block of the maximum size, by sending it a test request of that
    /// size. The check finds a low message limit before the first large block halts the chain.
    async fn check_request_size(&self, connection: &Link) -> Result<(), EngineError> {
        // Leave room for the message framing and a state root.
        let bytes = self.config.block_bytes.saturating_add(64 << 10);
        let request = FilterTxsRequest {
            max_bytes: bytes as u64,
            tx_batch: Some(TxBatch::of(&[Tx(vec![0; bytes].into())])),
            ..FilterTxsRequest::default()
        };
        let filter = "/evnode.v1.ExecutorService/FilterTxs";
        match connection.call::<_, FilterTxsResponse>(filter, request, LONGEST_ANSWER).await {
            Err(error) if error.code() == Some(Code::ResourceExhausted) => Err(unavailable(format!(
                "{error}: a block may have {bytes} bytes. Raise the engine's limit for received messages \
                 (Go: grpc.MaxRecvMsgSize, Python: grpc.max_receive_message_length)"
            ))),
            // The test request contains no valid transaction, so the engine may refuse it. The arm above
            // handles a refusal because of the size. Any other refusal shows that the engine received the
            // request.
            Ok(_) | Err(CallError::Refused { .. }) => Ok(()),
            Err(error) => Err(unavailable(error)),
        }
    }

    /// Drops the session if `error` shows that the connection is lost. After other errors the session is
    /// kept. An unbroken connection is the only evidence that the engine process has not restarted.
    fn drop_session_if_lost(&mut self, error: &CallError) {
        if matches!(error, CallError::NoConnection { .. } | CallError::Lost { .. }) {
            self.session = None;
        }
    }

    fn head_at(&self, session: &Session) -> Head {
        Head {
            chain_id: self.config.genesis.chain_id.clone(),
            first_root: session.first_root.0.clone(),
            height: session.at.height.0,
            root: session.at.root.0.clone(),
            finalized: session.at.finalized.0,
            must_be_empty: false,
        }
    }

    pub(super) async fn execute(&mut self, block: &Block) -> Result<Executed, EngineError> {
        let generation = self.records.generation();
        let (height, hash, mut session) = (block.height(), block.hash(), self.session().await?);
        let recorded = self.records.executed(height)?;
        let at = &session.at;
        // In place of a wrong root, the engine receives its own.
        let before = self.wrong_roots.root_before(block.header()).unwrap_or_else(|| at.root.clone());
        // The engine may already have executed this block. Normally the node then has a record of the
        // execution. A missing record means that a crash lost the engine's response. In that case the block
        // is sent again below, and the engine returns the same root.
        let is_last = height == at.height && height > self.before_first();
        match recorded {
            Some(recorded) if is_last && recorded.block == hash => {
                return Ok(Executed { height, hash, root: at.root.clone(), results: Arc::default() });
            }
            Some(recorded) if is_last => {
                return Err(EngineError::OtherBlock { height, executed: recorded.block, asked: hash });
            }
            _ if !is_last && height != at.height.next() => {
                return Err(EngineError::NotNext { asked: height, at: at.height });
            }
            _ if !is_last && before != at.root => {
                return Err(unavailable(format!(
                    "block {height} builds on state root {}, but the engine's root after height {2} is {1}",
                    shown(&before),
                    shown(&at.root),
                    at.height
                )));
            }
            _ => {}
        }
        let request = ExecuteTxsRequest {
            block_height: height.0,
            timestamp: Some(block.header().time.into()),
            prev_state_root: before.0,
            tx_batch: Some(TxBatch::of(block.txs())),
        };
        if !session.reports {
            let sent = Sent { block: hash.to_bytes(), request: Some(request.clone()) };
            self.records.put_sent(generation, height, &sent)?;
        }
        let connection = session.connection.clone();
        let replies = move || {
            let connection = connection.clone();
            async move { execution_info(&connection).await.is_ok() }
        };
        let _working = (!block.txs().is_empty()).then(|| self.activity.begin(height, replies));
        let (next_proposer, root) = match send(&session.connection, request).await {
            Ok(answer) => (proposer::named(&answer)?, root(answer.updated_state_root)?),
            Err(error) => {
                // The engine may or may not have executed the block. If the engine can report its position,
                // drop the session. The next call then reconnects and requests the position.
                self.drop_session_if_lost(&error);
                self.session = self.session.take().filter(|session| !session.reports);
                return Err(unavailable(error));
            }
        };
        let finalized = session.at.finalized.min(height);
        session.at = Position { height, root: root.clone(), finalized };
        if let Some(recorded) =
            recorded.filter(|recorded| recorded.block == hash && !recorded.has_root(&root))
            && !self.wrong_roots.contains(height)
        {
            self.session = None;
            return Err(self.root_mismatch(&session.first_root, height, &root, recorded, session.reports)?);
        }
        let executed = record::Executed::of(hash, &root, next_proposer);
        self.records.put(generation, &self.head_at(&session), Some(executed))?;
        self.session = Some(session);
        Ok(Executed { height, hash, root, results: Arc::default() })
    }

    /// Returns the session with a refreshed position, because the engine may have restarted since the last
    /// request.
    async fn refresh_session(&mut self) -> Result<Session, EngineError> {
        let is_new = self.session.is_none();
        let mut session = self.session().await?;
        if is_new {
            return Ok(session);
        }
        let refreshed = if session.reports {
            self.reported(&session.connection, &session.first_root).await
        } else {
            execution_info(&session.connection).await.map(|_| Some(session.at.clone()))
        };
        match refreshed {
            Ok(Some(at)) => {
                session.at = at;
                self.session = Some(session.clone());
                Ok(session)
            }
            // Reconnect, which determines the position from scratch.
            Ok(None) | Err(_) => {
                self.session = None;
                self.session().await
            }
        }
    }

    fn position_of(&self, session: &Session) -> Result<EnginePosition, EngineError> {
        let Position { height, root, finalized } = session.at.clone();
        let recorded = self.records.executed(height)?;
        let hash = recorded.filter(|recorded| recorded.has_root(&root)).map(|recorded| recorded.block);
        Ok(EnginePosition { height, hash, root, final_height: finalized })
    }

    async fn roll_back_to(&mut self, height: Height) -> Result<EnginePosition, EngineError> {
        let (generation, mut session) = (self.records.generation(), self.refresh_session().await?);
        let at = session.at.height;
        if height > at {
            return Err(EngineError::NotNext { asked: height, at });
        }
        if height == at {
            return self.position_of(&session);
        }
        let cannot = EngineError::CannotRollBack { asked: height, oldest: at };
        if !session.reports {
            error!(
                address = %self.config.address, height = at.0, asked = height.0,
                "cannot roll the engine back: it does not serve baton.v1.EngineService; start it with an empty state"
            );
            return Err(cannot);
        }
        let request = RollbackRequest { height: if height > self.before_first() { height.0 } else { 0 } };
        let path = "/baton.v1.EngineService/Rollback";
        if let Err(error) = session.connection.call::<_, Empty>(path, request, LONGEST_ANSWER).await {
            self.session = None;
            let refuses =
                [Code::FailedPrecondition, Code::InvalidArgument, Code::OutOfRange, Code::Unimplemented];
            return Err(match error.code() {
                Some(code) if refuses.contains(&code) => {
                    error!(%error, "the engine refused to roll back: start it with an empty state");
                    cannot
                }
                _ => unavailable(error),
            });
        }
        // The engine's position is unknown until the engine reports it again.
        self.session = None;
        let new_position = self.reported(&session.connection, &session.first_root).await?;
        session.at = new_position.ok_or_else(|| unavailable("the engine no longer reports its position"))?;
        self.records.put(generation, &self.head_at(&session), None)?;
        let position = self.position_of(&session);
        self.session = Some(session);
        position
    }
}

/// Sends a block to the engine for execution.
pub(super) async fn send(link: &Link, request: ExecuteTxsRequest) -> Result<ExecuteTxsResponse, CallError> {
    let mut link = link.clone();
    link.connection.within = link.connection.block_timeout.current(link.connection.within);
    let answer = link.call("/evnode.v1.ExecutorService/ExecuteTxs", request, LONGEST_ANSWER).await;
    if matches!(answer, Err(CallError::Late { .. })) {
        link.connection.block_timeout.expired();
    }
    answer
}

async fn execution_info(connection: &Link) -> Result<u64, EngineError> {
    let answer =
        connection.call::<_, GetExecutionInfoResponse>(EXECUTION_INFO, Empty {}, LONGEST_ANSWER).await;
    Ok(optional(answer).map_err(unavailable)?.max_gas)
}

fn status(status: i32) -> Result<FilterStatus, EngineError> {
    match status {
        0 => Ok(FilterStatus::Ok),
        1 => Ok(FilterStatus::Remove),
        2 => Ok(FilterStatus::Postpone),
        other => Err(unavailable(format!("the engine's FilterTxs returned the unknown status {other}"))),
    }
}

#[async_trait(?Send)]
impl Execution for Remote {
    async fn init_chain(&mut self, genesis: InitChain) -> Result<StateRoot, EngineError> {
        self.config.genesis = genesis;
        Ok(self.session().await?.first_root)
    }

    async fn pending_txs(&mut self, request: PendingTxs) -> Result<Vec<Tx>, EngineError> {
        let session = self.session().await?;
        let path = "/evnode.v1.ExecutorService/GetTxs";
        let answer =
            optional(session.connection.call::<_, GetTxsResponse>(path, Empty {}, LONGEST_POOL).await);
        let GetTxsResponse { txs, tx_batch } = answer.map_err(|error| {
            self.drop_session_if_lost(&error);
            unavailable(error)
        })?;
        let batched = tx_batch.unwrap_or_default().txs();
        let batched =
            batched.map_err(|error| unavailable(format!("the engine's GetTxs returned a {error}")))?;
        let mut left = request.max_bytes;
        let txs = txs.into_iter().map(Tx).chain(batched).filter(|tx| !tx.0.is_empty());
        Ok(txs
            .take_while(|tx| {
                let fits = tx.0.len() <= left;
                left = left.saturating_sub(tx.0.len());
                fits
            })
            .collect())
    }

    async fn filter_txs(&mut self, request: FilterTxs) -> Result<Vec<FilterStatus>, EngineError> {
        let session = self.session().await?;
        let filter = FilterTxsRequest {
            max_bytes: request.max_bytes as u64,
            max_gas: session.max_gas,
            has_force_included_transaction: request.forced > 0,
            tx_batch: Some(TxBatch::of(&request.txs)),
        };
        let path = "/evnode.v1.ExecutorService/FilterTxs";
        match session.connection.call::<_, FilterTxsResponse>(path, filter, LONGEST_ANSWER).await {
            Ok(answer) => answer.statuses.into_iter().map(status).collect(),
            Err(error) if error.is_unimplemented() => Ok(vec![FilterStatus::Ok; request.txs.len()]),
            Err(error) => {
                self.drop_session_if_lost(&error);
                Err(unavailable(error))
            }
        }
    }

    async fn execute_block(&mut self, block: Arc<Block>) -> Result<Executed, EngineError> {
        self.execute(&block).await
    }

    fn report_activity(&mut self, activity: Activity) {
        self.activity = activity;
    }

    async fn next_proposer(&mut self, height: Height) -> Result<Option<Hash>, EngineError> {
        self.recorded_proposer(height).await
    }

    async fn set_final(&mut self, height: Height) -> Result<(), EngineError> {
        let (generation, mut session) = (self.records.generation(), self.session().await?);
        let finalized = height.min(session.at.height);
        if finalized <= session.at.finalized {
            return Ok(());
        }
        let path = "/evnode.v1.ExecutorService/SetFinal";
        let request = SetFinalRequest { block_height: finalized.0 };
        if let Err(error) = optional(session.connection.call::<_, Empty>(path, request, LONGEST_ANSWER).await)
        {
            self.drop_session_if_lost(&error);
            return Err(unavailable(error));
        }
        session.at.finalized = finalized;
        self.records.put(generation, &self.head_at(&session), None)?;
        self.session = Some(session);
        Ok(())
    }

    async fn execution_info(&mut self) -> Result<ExecutionInfo, EngineError> {
        Ok(ExecutionInfo { max_gas: self.session().await?.max_gas })
    }

    async fn position(&mut self) -> Result<EnginePosition, EngineError> {
        let session = self.refresh_session().await?;
        self.position_of(&session)
    }

    async fn durable_height(&mut self) -> Result<Option<Height>, EngineError> {
        // An engine that does not report its position can recover only from the first block.
        let session = self.refresh_session().await?;
        Ok(session.reports.then_some(session.at.finalized))
    }

    async fn rollback(&mut self, height: Height) -> Result<EnginePosition, EngineError> {
        self.roll_back_to(height).await
    }

    async fn prune(&mut self, height: Height) -> Result<(), EngineError> {
        if self.prunes_records {
            self.records.delete_below(height)?;
        }
        Ok(())
    }
}
