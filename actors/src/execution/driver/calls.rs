//! The engine calls of each kind of step.

use std::sync::Arc;
use std::time::Duration;

use actix::MailboxError;
use baton_messages::chain::Block;
use baton_messages::engine::{
    EngineError, EnginePosition, ExecuteBlock, GetPosition, InitChain, Rollback, SetFinal,
};
use baton_messages::floor::ResumeBefore;
use baton_messages::settings::Conflict;
use baton_messages::types::{Height, StateRoot};
use baton_storage::{Reader, Writer};
use tracing::warn;

use super::{Driver, Error, Links, Step};
use crate::support::patience::Patience;

/// The engine calls of one step. Owns copies of its inputs so that the future does not borrow the actor.
pub(super) struct EngineCalls {
    links: Links,
    pub(super) reader: Reader,
    reply_timeout: Duration,
    patience: Patience,
    tip_is_known: bool,
    /// The store's writer. Only set on a node outside a cluster.
    writer: Option<Writer>,
}

impl EngineCalls {
    pub(super) fn of(driver: &Driver) -> Self {
        Self {
            links: driver.links.clone(),
            reader: driver.reader.clone(),
            reply_timeout: driver.config.reply_within,
            patience: driver.patience.clone(),
            tip_is_known: driver.tip_is_known,
            writer: driver.writer.clone(),
        }
    }

    async fn reply<T>(
        &self,
        request: impl Future<Output = Result<Result<T, EngineError>, MailboxError>>,
    ) -> Result<T, Error> {
        Ok(self.patience.wait(request, self.reply_timeout).await??)
    }

    /// Reads the engine's position, and rolls the engine back if it is not on the stored chain.
    pub(super) async fn locate(self) -> Result<Step, Error> {
        let genesis = self.reader.genesis();
        let init = InitChain {
            time: genesis.start_time,
            initial_height: genesis.initial_height,
            chain_id: genesis.chain_id.clone(),
        };
        self.reply(self.links.init_chain.send(init)).await?;
        let mut position = self.reply(self.links.position.send(GetPosition)).await?;
        position = self.pass_pruned_blocks(position).await?;
        if let Some(writer) = &self.writer {
            // A snapshot import first records the snapshot's block in the store, and then replaces the
            // engine's state. If the import was interrupted between these two steps, clear that record.
            writer.settle_base(position.height).await?;
        }
        let base = self.reader.expected_base();
        if base.is_some_and(|base| position.hash.is_none_or(|hash| hash == base.hash)) {
            // The engine holds a snapshot's state, and the store will continue from that snapshot's block.
            return Ok(Step::Located(position));
        }
        loop {
            // An engine that has executed nothing reports the height just below the initial height, which can
            // be far above zero. Raise the tip to that height, so that such an engine does not count as
            // ahead.
            let tip = self.reader.tip().height.max(genesis.initial_height.previous());
            if position.height > tip {
                if !self.tip_is_known {
                    return Err(Error::Ahead { engine: position.height, tip });
                }
                warn!(
                    engine = position.height.0,
                    tip = tip.0,
                    "the engine is ahead of the chain: rolling it back"
                );
                position = self.roll_back(tip).await?;
                continue;
            }
            if position.height < genesis.initial_height {
                break;
            }
            let ours = self.reader.hash(position.height)?;
            if position.hash.is_none() || position.hash == ours {
                break;
            }
            if ours.is_none() && position.height <= self.reader.pruned() {
                // The header will never arrive. The next block checks the root, or a snapshot replaces the state.
                break;
            }
            if ours.is_none() {
                // The header is not stored yet. Backfill fetches it together with the body.
                return Err(Error::NoBody { left: self.reader.bodies_missing() });
            }
            warn!(
                height = position.height.0,
                "the engine executed a block that is not in the chain: rolling it back"
            );
            position = self.roll_back(position.height.previous()).await?;
        }
        Ok(Step::Located(position))
    }

    /// Moves an external engine whose next block is pruned to the first stored block, if its data reaches that far.
    async fn pass_pruned_blocks(&self, position: EnginePosition) -> Result<EnginePosition, Error> {
        let Some(resume_before) = &self.links.resume_before else { return Ok(position) };
        let pruned = self.reader.pruned();
        if position.height >= pruned {
            return Ok(position);
        }
        if let Some(next) = self.reader.header(pruned.next())? {
            self.reply(resume_before.send(ResumeBefore(next))).await?;
        }
        let position = self.reply(self.links.position.send(GetPosition)).await?;
        if position.height < pruned {
            return Err(Error::NoBody { left: self.reader.bodies_missing() });
        }
        Ok(position)
    }

    /// Compares the engine's position with the last known one. If the engine has lost blocks, locates it
    /// again.
    pub(super) async fn recheck(self, at: Height, root: StateRoot) -> Result<Step, Error> {
        let position = self.reply(self.links.position.send(GetPosition)).await?;
        // The executor may have advanced the engine in the meantime.
        if position.height > at || (position.height == at && position.root == root) {
            return Ok(Step::Rechecked);
        }
        let ours = self.reader.header(at)?.map(|header| header.hash());
        let same_block = position.height == at && (position.hash.is_none() || position.hash == ours);
        if same_block && at >= self.reader.initial_height() {
            return Err(Error::ChangedRoot { height: at, before: root, now: position.root });
        }
        // The engine lost executed blocks, and possibly its `InitChain` state too.
        warn!(was = at.0, now = position.height.0, "the engine lost executed blocks: executing them again");
        self.locate().await
    }

    /// Rolls the engine back and verifies the height that it reports afterwards (hazard C6).
    pub(super) async fn roll_back(&self, height: Height) -> Result<EnginePosition, Error> {
        let back = self.reply(self.links.rollback.send(Rollback { height })).await?;
        if back.height > height {
            return Err(Error::NotRolledBack { asked: height, now: back.height });
        }
        Ok(back)
    }

    pub(super) async fn execute_after(
        self,
        at: Height,
        root: StateRoot,
        conflict: Option<Conflict>,
    ) -> Result<Step, Error> {
        let at = at.max(self.reader.initial_height().previous());
        let next = at.next();
        let missing = || Error::NoBody { left: self.reader.bodies_missing() };
        let block: Arc<Block> = self.reader.block(next)?.ok_or_else(missing)?;
        if let Some(Conflict { difference, .. }) =
            conflict.filter(|conflict| conflict.affects(block.header().time))
        {
            return Err(Error::OtherRules { height: next, difference });
        }
        let chain = StateRoot(block.header().app_hash.clone());
        if self.reader.wrong_roots().contradicts(block.header(), &root) {
            return Err(Error::OtherRoot { height: at, own: root, chain });
        }
        Ok(Step::Executed(self.reply(self.links.execute.send(ExecuteBlock { block })).await?))
    }

    pub(super) async fn finalize(self, height: Height) -> Result<Step, Error> {
        self.reply(self.links.set_final.send(SetFinal { height })).await?;
        Ok(Step::Final(height))
    }
}
