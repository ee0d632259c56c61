//! Builds the next block from the inbox's and the sequencer's transactions, filtered by the engine.

use std::sync::Arc;
use std::time::Duration;

use actix::{MailboxError, Recipient};
use baton_messages::chain::{Block, Header, Signer};
use baton_messages::command::{FORCED_VERSION, ForcedPosition};
use baton_messages::da_limit::DaLimit;
use baton_messages::engine::{
    BuildBlock, Built, EngineError, FilterStatus, FilterTxs, GetExecutionInfo, GetNextProposer, GetPosition,
};
use baton_messages::epoch::Epochs;
use baton_messages::forced::{Forced, ForcedTx, NextForced, OWED_BYTES};
use baton_messages::forced_network::{self, ForcedNetwork};
use baton_messages::mutation::{Mutation, planted};
use baton_messages::raft::ProposeError;
use baton_messages::roots::{ConfirmRoot, Unconfirmed};
use baton_messages::sequencer::{Batch as QueuedBatch, DropTxs, HoldTxs, NextBatch};
use baton_messages::settings::Rules;
use baton_messages::types::{Height, StateRoot, Timestamp, Tx};
use baton_messages::wire::p2p::MAX_TXS;
use baton_ports::world::World;
use baton_storage::Reader;
use bytes::Bytes;
use tokio::time::Instant;
use tracing::warn;

use super::backlog::{self, ForcedBacklog};
use super::{Config, Error, Links, Metrics, Proposal, build, signable};
use crate::support::patience::Patience;

/// The inputs for building one block, copied so that the future does not borrow the executor.
pub(super) struct BlockBuilder {
    pub(super) config: Config,
    /// Maximum transaction bytes. A single larger transaction gets a block of its own.
    pub(super) max_bytes: usize,
    /// The time that the engine may spend on executing candidates.
    pub(super) budget: Duration,
    /// The byte budget of the queued transactions, while DA does not keep up.
    pub(super) da_limit: Option<DaLimit>,
    /// Whether the engine may be given that budget. Other engines may remove a transaction that exceeds their limit, so
    /// their choice is cut afterwards.
    pub(super) has_ethereum_pool: bool,
    pub(super) links: Links,
    /// The bytes of queued transactions that the quorum's links and the disk allow. The first transaction is exempt.
    pub(super) queued_bytes: Option<usize>,
    pub(super) metrics: Metrics,
    pub(super) world: World,
    pub(super) reader: Reader,
    /// The public keys of this node's signer.
    pub(super) keys: Arc<[Signer]>,
    pub(super) executed: Option<(Height, StateRoot)>,
    pub(super) may_be_empty: bool,
    pub(super) patience: Patience,
    pub(super) confirm_root: Option<Recipient<ConfirmRoot>>,
    pub(super) info: Option<Recipient<GetExecutionInfo>>,
    pub(super) backlog: Option<ForcedBacklog>,
    pub(super) key_limits: signable::KeyLimits,
    pub(super) rules: Arc<Rules>,
}

impl BlockBuilder {
    /// Builds the block after the tip. Returns `None` if the block would be empty and no empty block is
    /// needed.
    pub(super) async fn next_block(self) -> Result<Option<Proposal>, Error> {
        let tip = self.reader.tip();
        let parent =
            if tip.height < self.reader.initial_height() { None } else { self.reader.block(tip.height)? };
        let height = parent.as_ref().map_or(self.reader.initial_height(), |parent| parent.height().next());
        let root = self.root_before(height).await?;
        let proposer = self.proposer_after(parent.as_deref()).await?;
        let room = self.key_limits.room(&proposer, height, self.reader.chain_id());
        // Read before the engine chooses transactions, so that the log refuses a block that an amendment overtakes.
        let notice = self.reader.amendments().notice(&self.rules, height);
        let Batch { txs, forced, advances_forced, time, backlog } =
            self.batch(height, parent.as_deref(), &root, room).await?;
        // An announced rule can change the state, so lazy mode must not delay its block.
        if txs.is_empty() && !self.may_be_empty && !advances_forced && backlog.is_none() && notice.is_empty()
        {
            return Ok(None);
        }
        let genesis = self.reader.genesis();
        let now = time.unwrap_or_else(|| self.time_after(parent.as_deref()));
        let began = Instant::now();
        let mut block = build::next_block(genesis, parent.as_deref(), &root, &proposer, now, txs);
        if !notice.is_empty() {
            let header = Header { validator_hash: notice, ..block.header().clone() };
            block = Block::committing(header, block.data().clone());
        }
        self.metrics.took("block_encode", began);
        self.confirm(height, &root).await?;
        Ok(Some(Proposal { block: Arc::new(block), forced, backlog }))
    }

    /// Waits until other engines have confirmed `root` as the state before block `height`.
    async fn confirm(&self, height: Height, root: &StateRoot) -> Result<(), Error> {
        let Some(verifier) = &self.confirm_root else { return Ok(()) };
        if !self.reader.has_other_engines() || planted(Mutation::UnconfirmedRoot) {
            return Ok(());
        }
        let request = verifier.send(ConfirmRoot { height: height.previous(), root: root.clone() });
        let reply = request.timeout(self.config.reply_within).await;
        match reply.map_err(|source| Error::NoReply { callee: "root verifier", source })? {
            Err(Unconfirmed::NoQuorum) => Err(ProposeError::NoQuorum.into()),
            confirmed => Ok(confirmed?),
        }
    }

    /// Waits for a reply of the engine.
    async fn reply<T>(
        &self,
        request: impl Future<Output = Result<Result<T, EngineError>, MailboxError>>,
    ) -> Result<T, Error> {
        let reply = self.patience.wait(request, self.config.reply_within).await;
        Ok(reply.map_err(|source| Error::NoReply { callee: "engine", source })??)
    }

    /// Returns the address of the key that must sign the child of `parent`, which the engine has executed.
    ///
    /// Fails if this node lacks the key. The chain may then belong to another sequencer, so that a block committed
    /// here could never be published.
    async fn proposer_after(&self, parent: Option<&Block>) -> Result<Bytes, Error> {
        let mut proposer = match parent {
            Some(parent) => parent.header().proposer_address.clone(),
            None => self.reader.genesis().proposer_address.clone(),
        };
        if let Some((parent, engine)) = parent.zip(self.links.next_proposer.as_ref()) {
            let next = self.reply(engine.send(GetNextProposer { after: parent.height() })).await?;
            if let Some(next) = next
                && !planted(Mutation::OldKeyAfterRotation)
            {
                proposer = next.to_bytes();
            }
        }
        let key = self.keys.iter().find(|key| key.address == proposer);
        key.map(|key| key.address.clone()).ok_or_else(|| Error::MissingKey(hex::encode(proposer)))
    }

    /// Returns the timestamp of a block that is built now.
    fn time_after(&self, parent: Option<&Block>) -> Timestamp {
        let now = match parent {
            Some(parent) if self.config.rising_seconds => {
                self.world.now().max(build::next_second(parent.header().time))
            }
            Some(_) | None => self.world.now(),
        };
        build::time_after(self.reader.genesis(), parent, now)
    }

    /// Lets the engine choose among the candidates.
    async fn choose(&self, candidates: FilterTxs, time: Timestamp) -> Result<Built, Error> {
        let Some(build) = &self.links.build else {
            let statuses = self.reply(self.links.filter.send(candidates)).await?;
            return Ok(Built { statuses, is_executed: false });
        };
        self.reply(build.send(BuildBlock { candidates, time, budget: self.budget })).await
    }

    async fn root_before(&self, height: Height) -> Result<StateRoot, Error> {
        if let Some((at, root)) = &self.executed
            && at.next() == height
        {
            return Ok(root.clone());
        }
        let position = self.reply(self.links.position.send(GetPosition)).await?;
        if position.height.next() != height {
            return Err(Error::EngineNotLevel { engine: position.height, tip: height.previous() });
        }
        Ok(position.root)
    }

    /// Selects the block's transactions: first forced ones, then queued ones. Together they never exceed `room`.
    async fn batch(
        &self,
        height: Height,
        parent: Option<&Block>,
        root: &StateRoot,
        room: usize,
    ) -> Result<Batch, Error> {
        let began = Instant::now();
        let mut forced = self.forced().await?;
        signable::shorten(&mut forced, room);
        let trimmed_backlog = self.shed_or_yield(height, &mut forced).await?;
        let trimmed_backlog = trimmed_backlog.or(self.trim_to_block(&mut forced).await?);
        // A backlog outlasts a block that happens to be small, or its sender could restart the time for the surplus.
        let is_in_epoch = forced.end.tx_index > 0;
        let carried_backlog = if is_in_epoch { trimmed_backlog.or(self.backlog) } else { trimmed_backlog };
        let reply_timeout = self.config.reply_within;
        let bytes: usize = forced.txs.iter().map(|forced| forced.tx.encoded_len()).sum();
        let mut max_bytes = self.max_bytes.min(room).max(bytes);
        // While an overdraft is repaid, a pool offers the small transactions behind the large ones.
        let repaying = self.da_limit.filter(|limit| limit.credit_bytes == 0);
        let wanted = repaying.map_or(usize::MAX, |limit| limit.assured_bytes);
        let mut batch = self.next_queued(height, wanted.min(max_bytes - bytes)).await?;
        if batch.txs.is_empty() && bytes == 0 && repaying.is_none() && self.max_bytes < self.config.max_bytes
        {
            // The size limit was lowered because DA refused a block. The next queued transaction may exceed
            // the lowered limit, and would then hold up the queue forever. So fetch that transaction under
            // the configured limit, and give it a block of its own.
            max_bytes = self.config.max_bytes;
            batch = self.next_queued(height, max_bytes).await?;
            batch.txs.truncate(1);
        }
        if let Some(reason) = &forced.behind
            && forced.txs.is_empty()
            && trimmed_backlog.is_none()
        {
            return Err(Error::ForcedInclusion(reason.clone()));
        }
        let mut queued = if forced.behind.is_some() { vec![] } else { batch.txs };
        if let Some(queued_bytes) = self.queued_bytes {
            queued.truncate(signable::fitting(queued.iter(), queued_bytes).max(1));
        }
        queued.truncate(MAX_TXS.saturating_sub(forced.txs.len()));
        queued.truncate(signable::fitting(queued.iter(), room.saturating_sub(bytes)));
        if self.has_ethereum_pool
            && let Some(limit) = self.da_limit
        {
            max_bytes = max_bytes.min(bytes.saturating_add(limit.room(queued.iter().map(Tx::encoded_len))));
        }
        let txs = build::batch(&forced, queued);
        self.metrics.took("block_choose", began);
        if txs.is_empty() {
            return Ok(Batch {
                txs,
                forced: forced.end,
                advances_forced: false,
                time: None,
                backlog: carried_backlog,
            });
        }
        let began = Instant::now();
        let candidates = FilterTxs { txs: txs.clone(), max_bytes, forced: forced.txs.len() };
        let time = self.time_after(parent);
        let mut built = self.choose(candidates, time).await?;
        let is_crowded = backlog::consumed(&built.statuses, forced.txs.len()) < forced.txs.len()
            || bytes > self.max_bytes / 2
            || (is_in_epoch && bytes > 0);
        let backlog =
            if is_crowded { self.update_backlog(began, &forced, &mut built).await? } else { carried_backlog };
        let Built { statuses, is_executed } = built;
        let mut filtered = build::filtered(txs, &statuses, forced.txs.len());
        if let Some(limit) = self.da_limit {
            let (exempt, queued) = filtered.take.split_at(filtered.forced - filtered.forced_out);
            let room = limit.room(queued.iter().map(Tx::encoded_len));
            let count = exempt.len() + signable::fitting(queued.iter(), room);
            filtered.take.truncate(count);
        }
        let mut consumed = forced.txs.iter().zip(&statuses).take(filtered.forced);
        if let Some((first, _)) = consumed.find(|(_, status)| **status == FilterStatus::Remove) {
            warn!(
                txs = filtered.forced_out,
                first = %first.tx.hash(),
                epoch_start = first.after.da_height.0,
                "dropping forced transactions that are invalid, or exceed what their epoch owes"
            );
        }
        if !filtered.hold.is_empty() {
            let held = self.links.hold_txs.send(HoldTxs(filtered.hold)).timeout(reply_timeout).await;
            held.map_err(|source| Error::NoReply { callee: "sequencer", source })?;
        }
        if !filtered.remove.is_empty() {
            // A wrong state may reject valid transactions.
            self.confirm(height, root).await?;
            let drop = DropTxs { hashes: filtered.remove, reason: "rejected by the engine".to_owned() };
            let dropped = self.links.drop_txs.send(drop).timeout(reply_timeout).await;
            dropped.map_err(|source| Error::NoReply { callee: "sequencer", source })?;
        }
        self.metrics.took("block_filter", began);
        let advances_forced = filtered.forced_out > 0;
        Ok(Batch {
            txs: filtered.take,
            forced: forced.after(filtered.forced),
            advances_forced,
            time: is_executed.then_some(time),
            backlog,
        })
    }

    /// Takes forced candidates out of a backlog: its surplus by bytes, or all if this block is the queue's. Returns the
    /// new backlog if it has done so.
    async fn shed_or_yield(
        &self,
        height: Height,
        forced: &mut Forced,
    ) -> Result<Option<ForcedBacklog>, Error> {
        if forced.txs.is_empty() {
            return Ok(None);
        }
        let Some(backlog) = self.backlog else { return Ok(None) };
        if backlog.should_shed(self.reader.last_da_height()?) {
            let txs = backlog.shed_by_bytes(forced);
            if txs > 0 {
                warn!(txs, "dropping forced transactions beyond the bytes that their epoch owes");
            }
            return Ok((txs > 0).then_some(backlog));
        }
        let Some(yielded) = backlog.yield_to_queue() else { return Ok(None) };
        if forced.behind.is_some() || self.next_queued(height, self.max_bytes).await?.txs.is_empty() {
            return Ok(None);
        }
        *forced = Forced { from: forced.from, end: forced.from, ..Forced::default() };
        Ok(Some(yielded))
    }

    /// Cuts a backlog's candidates to the size of a block, and drops invalid ones on the way, so that they take no room.
    /// Returns the backlog if it has dropped any.
    async fn trim_to_block(&self, forced: &mut Forced) -> Result<Option<ForcedBacklog>, Error> {
        if self.backlog.is_none() {
            return Ok(None);
        }
        let all = std::mem::take(&mut forced.txs);
        let mut rest = &all[..];
        while !rest.is_empty() && backlog::fitting(&forced.txs, self.max_bytes) == forced.txs.len() {
            let (part, later) = rest.split_at(backlog::fitting(rest, self.max_bytes));
            // An engine may remove a transaction above the limit, although a forced one gets a block of its own.
            let statuses = self.filter(part, self.config.max_bytes.max(part[0].tx.encoded_len())).await?;
            let is_valid = |index: &usize| statuses.get(*index) != Some(&FilterStatus::Remove);
            forced.txs.extend((0..part.len()).filter(is_valid).map(|index| part[index].clone()));
            rest = later;
        }
        let count = backlog::fitting(&forced.txs, self.max_bytes);
        forced.end = forced.after(count);
        forced.txs.truncate(count);
        let txs = all.partition_point(|tx| tx.after <= forced.end).saturating_sub(count);
        if txs == 0 {
            return Ok(None);
        }
        warn!(txs, "dropping invalid forced transactions");
        Ok(self.backlog)
    }

    async fn filter(&self, forced: &[ForcedTx], max_bytes: usize) -> Result<Vec<FilterStatus>, Error> {
        let txs = forced.iter().map(|forced| forced.tx.clone()).collect();
        self.reply(self.links.filter.send(FilterTxs { txs, max_bytes, forced: forced.len() })).await
    }

    /// Returns the backlog after a block that forced transactions crowd, and sheds its surplus by gas if that is due.
    async fn update_backlog(
        &self,
        began: Instant,
        forced: &Forced,
        Built { statuses, is_executed }: &mut Built,
    ) -> Result<Option<ForcedBacklog>, Error> {
        let Some((info, inbox)) = self.info.as_ref().zip(self.links.inbox.as_ref()) else { return Ok(None) };
        if self.backlog.is_none() && self.reply(info.send(GetExecutionInfo)).await?.max_gas == 0 {
            return Ok(None);
        }
        let da_height = self.reader.last_da_height()?;
        let epoch = self.reader.genesis().da_epoch_forced_inclusion;
        let epochs = ForcedNetwork::of(forced.from, Epochs::of(self.reader.genesis())).epochs;
        // The last submission may be old, but DA has reached the end of the epoch that is being consumed.
        let reached = da_height.max(epochs.at(forced_network::da_height(forced.from)).end);
        let mut backlog =
            self.backlog.unwrap_or_else(|| ForcedBacklog::new(began, reached, epoch, inbox.every));
        let count = forced.txs.len();
        let first = backlog::first_epoch(&forced.txs);
        let mut owed = vec![];
        if backlog.should_shed(da_height) && backlog::consumed(statuses, count) < first.len() {
            owed = self.filter(first, OWED_BYTES).await?;
            if !backlog.defers_shedding(first, &owed, backlog::consumed(statuses, count)) {
                backlog::shed(statuses, count, &owed);
            }
        }
        // An engine that does not execute its choice may list malformed transactions.
        let is_well_formed = |index: &usize| {
            (*is_executed && statuses[*index] == FilterStatus::Ok)
                || owed.get(*index) == Some(&FilterStatus::Postpone)
        };
        let consumed = (0..backlog::consumed(statuses, count)).filter(is_well_formed);
        Ok(Some(backlog.after(consumed.map(|index| &forced.txs[index]))))
    }

    async fn next_queued(&self, height: Height, max_bytes: usize) -> Result<QueuedBatch, Error> {
        let request = NextBatch { height, max_bytes };
        let batch = self.links.next_batch.send(request).timeout(self.config.reply_within).await;
        let batch = batch.map_err(|source| Error::NoReply { callee: "sequencer", source })?;
        if !batch.current {
            return Err(Error::SequencerBehind(height.previous()));
        }
        Ok(batch)
    }

    /// Returns the next forced transactions: one block of them, or during a backlog all that the inbox holds.
    ///
    /// Returns none if this node has no inbox, or the log has not activated its version yet.
    async fn forced(&self) -> Result<Forced, Error> {
        let is_supported = self.reader.command_version() >= FORCED_VERSION;
        let inbox = match &self.links.inbox {
            Some(inbox) if is_supported => inbox,
            Some(_) | None => {
                let position = crate::production::forced_switch::position_while_off(&self.reader);
                return Ok(Forced { from: position, end: position, ..Forced::default() });
            }
        };
        let max_bytes = if self.backlog.is_some() { usize::MAX } else { self.max_bytes };
        let request = NextForced { max_bytes };
        let forced = inbox.next.send(request).timeout(self.config.reply_within).await;
        forced.map_err(|source| Error::NoReply { callee: "inbox", source })
    }
}

/// The transactions of a block, and its forced inclusion position. The position states how far the chain has
/// consumed the forced transactions on DA, including this block.
struct Batch {
    txs: Vec<Tx>,
    forced: ForcedPosition,
    /// Whether the engine permanently rejected forced transactions.
    ///
    /// If so, a block is produced even if it is empty. Only a block can move the position past the rejected
    /// transactions. The position must move, because later forced transactions have an inclusion deadline.
    advances_forced: bool,
    /// The timestamp with which the engine has executed the transactions, if it has.
    time: Option<Timestamp>,
    /// The backlog after this block. While there is one, even an empty block is produced.
    backlog: Option<ForcedBacklog>,
}
