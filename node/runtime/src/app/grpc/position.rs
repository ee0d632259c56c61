//! Determines the position of a gRPC engine: its last executed height and the state root after it.
//!
//! An engine that serves `baton.v1.EngineService` reports its position. For any other engine, the node
//! resends the last block that it has recorded as executed. There are three outcomes:
//!
//! - The engine returns the recorded root, so it is at that block.
//! - The engine refuses the block, so it is either one block ahead or empty. An empty engine executes the
//!   chain again from the first block.
//! - The engine returns a different root, so its state is unusable.

use baton_messages::engine::EngineError;
use baton_messages::types::{Hash, Height, StateRoot};
use baton_messages::wire::executor::{GetPositionResponse, InitChainRequest, InitChainResponse};
use baton_messages::wire::rpc::Empty;
use tonic::Code;
use tracing::{info, warn};

use super::connection::{CallError, LONGEST_ANSWER};
use super::execution::{Remote, root, send, shown, unavailable};
use super::link::{INIT_CHAIN, Link};
use super::proposer;
use super::record::{Executed, Head, Position};

/// The outcome of resending a block to an engine that does not report its position.
enum Repeated {
    /// The state root and the next proposer.
    Root(StateRoot, Option<Hash>),
    Refused(CallError),
    /// The request for the block is not recorded, so nothing was sent.
    Unknown,
}

impl Remote {
    pub(super) fn init_request(&self) -> InitChainRequest {
        let genesis = &self.config.genesis;
        InitChainRequest {
            genesis_time: Some(genesis.time.into()),
            initial_height: genesis.initial_height.0,
            chain_id: genesis.chain_id.clone(),
        }
    }

    /// Calls `InitChain`, which also reinitialises an engine that lost its state. Returns the root before the
    /// first block.
    pub(super) async fn begin(&self, connection: &Link) -> Result<StateRoot, EngineError> {
        let (generation, genesis) = (self.records.generation(), &self.config.genesis);
        let answer =
            connection.call::<_, InitChainResponse>(INIT_CHAIN, self.init_request(), LONGEST_ANSWER).await;
        let first = root(answer.map_err(unavailable)?.state_root)?;
        match self.records.head()? {
            Some(head) if head.chain_id != genesis.chain_id => Err(EngineError::Corrupt(format!(
                "the store's record of the engine is for chain {}, not {}",
                head.chain_id, genesis.chain_id
            ))),
            Some(head) if head.first_root != first.0 => Err(unavailable(format!(
                "the engine's InitChain returned state root {}, but {} when the chain began: it must always return the root \
                 before the first block",
                shown(&first),
                shown(&StateRoot(head.first_root))
            ))),
            Some(_) => Ok(first),
            None => {
                let head = Head {
                    chain_id: genesis.chain_id.clone(),
                    first_root: first.0.clone(),
                    height: self.before_first().0,
                    root: first.0.clone(),
                    ..Head::default()
                };
                self.records.put(generation, &head, None)?;
                Ok(first)
            }
        }
    }

    fn first(&self, first_root: &StateRoot) -> Position {
        Position { height: self.before_first(), root: first_root.clone(), finalized: Height(0) }
    }

    /// Requests the engine's position. Returns `None` if the engine does not implement the method.
    pub(super) async fn reported(
        &self,
        connection: &Link,
        first_root: &StateRoot,
    ) -> Result<Option<Position>, EngineError> {
        let path = "/baton.v1.EngineService/GetPosition";
        let answer = match connection.call::<_, GetPositionResponse>(path, Empty {}, LONGEST_ANSWER).await {
            Err(error) if error.is_unimplemented() => return Ok(None),
            answer => answer.map_err(unavailable)?,
        };
        let (height, root) = (Height(answer.height), root(answer.state_root)?);
        if height <= self.before_first() {
            if root != *first_root {
                return Err(unavailable(format!(
                    "the engine reports state root {} before the first block, but its InitChain returned {}",
                    shown(&root),
                    shown(first_root)
                )));
            }
            return Ok(Some(self.first(first_root)));
        }
        match self.records.executed(height)? {
            Some(recorded) if !recorded.has_root(&root) => {
                Err(self.root_mismatch(first_root, height, &root, recorded, true)?)
            }
            _ => Ok(Some(Position { height, root, finalized: Height(answer.final_height).min(height) })),
        }
    }

    /// Determines the position of an engine that does not report it.
    pub(super) async fn probe_position(
        &self,
        connection: &Link,
        first_root: &StateRoot,
    ) -> Result<Position, EngineError> {
        let head = self.records.head()?.unwrap_or_default();
        let height = Height(head.height);
        if height <= self.before_first() || head.must_be_empty {
            return Ok(self.first(first_root));
        }
        let recorded = self.records.executed(height)?;
        let recorded = recorded.ok_or_else(|| {
            EngineError::Corrupt(format!("the record of block {height} in the engine is missing"))
        })?;
        match self.repeat(connection, height).await? {
            Repeated::Root(root, _) if recorded.has_root(&root) => {
                Ok(Position { height, root, finalized: Height(head.finalized) })
            }
            Repeated::Root(root, _) => Err(self.root_mismatch(first_root, height, &root, recorded, false)?),
            Repeated::Unknown => {
                self.require_empty(first_root)?;
                Err(unavailable(
                    "the engine no longer serves baton.v1.EngineService, so its height is unknown: start it with an empty state",
                ))
            }
            Repeated::Refused(error) => {
                info!(%error, height = height.0, "the engine refused its last executed block: checking whether it is ahead or lost its state");
                self.locate_after_refusal(connection, &head, first_root).await
            }
        }
    }

    /// Determines the position of an engine that refused the last executed block. Either the engine has
    /// executed the next block and the response was lost, or the engine is empty.
    async fn locate_after_refusal(
        &self,
        connection: &Link,
        head: &Head,
        first_root: &StateRoot,
    ) -> Result<Position, EngineError> {
        let (generation, next) = (self.records.generation(), Height(head.height).next());
        if let Repeated::Root(root, next_proposer) = self.repeat(connection, next).await?
            && let Some(sent) = self.records.sent(next)?
            && let Ok(block) = <[u8; 32]>::try_from(sent.block.as_ref())
        {
            let head = Head { height: next.0, root: root.0.clone(), ..head.clone() };
            self.records.put(generation, &head, Some(Executed::of(Hash(block), &root, next_proposer)))?;
            return Ok(Position { height: next, root, finalized: Height(head.finalized) });
        }
        warn!("the engine lost its state: executing all blocks again, from the first");
        Ok(self.first(first_root))
    }

    /// Resends the recorded request for the block at `height`.
    async fn repeat(&self, connection: &Link, height: Height) -> Result<Repeated, EngineError> {
        let sent = self.records.sent(height)?;
        let Some(request) = sent.and_then(|sent| sent.request) else { return Ok(Repeated::Unknown) };
        match send(connection, request).await {
            Ok(answer) => {
                Ok(Repeated::Root(root(answer.updated_state_root.clone())?, proposer::named(&answer)?))
            }
            Err(error) => match error.code() {
                Some(Code::FailedPrecondition | Code::InvalidArgument | Code::OutOfRange) => {
                    Ok(Repeated::Refused(error))
                }
                _ => Err(unavailable(error)),
            },
        }
    }

    /// Records that the engine must restart with an empty state. On later connections, the node assumes that
    /// the engine is empty and sends it the first block. The resulting state root shows whether the engine
    /// really was empty.
    fn require_empty(&self, first_root: &StateRoot) -> Result<(), EngineError> {
        let head = self.records.head()?.unwrap_or_default();
        let first_root = first_root.0.clone();
        let head = Head { first_root, must_be_empty: true, ..head };
        self.records.put(self.records.generation(), &head, None).map_err(EngineError::from)
    }

    /// Builds the error for a state root that differs from the root recorded for the same block. If the
    /// engine cannot report its position, also records that it must be restarted with an empty state.
    pub(super) fn root_mismatch(
        &self,
        first_root: &StateRoot,
        height: Height,
        now: &StateRoot,
        recorded: Executed,
        reports: bool,
    ) -> Result<EngineError, EngineError> {
        if !reports {
            self.require_empty(first_root)?;
        }
        Ok(unavailable(format!(
            "the engine's state root after height {height} is {}, but it was another one (SHA-256 {}) when the engine first \
             executed block {}: start the engine with an empty state, or restore it",
            shown(now),
            recorded.root,
            recorded.block
        )))
    }
}
