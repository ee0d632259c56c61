//! Chain sync for nodes without Raft (full and light nodes).
//!
//! Headers and data arrive from DA and from peers in any order. Each header or data item is called a *piece*.
//! Pieces are validated and buffered, and complete blocks enter the store in height order. Each block is
//! checked against the stored chain and against the state root computed by this node's engine.
//!
//! The inputs are `Offer` and `GetSyncView`. The outputs are `Applied`, `ForkFound` and `ReportPeer`.
//!
//! The buffer is held in memory only. The DA cursor is stored together with the blocks and marks the DA
//! height from which a restarted node reads the buffered pieces again.

pub mod forks;
mod headers;
mod judging;
mod metrics;

use std::sync::Arc;
use std::time::Duration;

use actix::{
    ActorFutureExt, AsyncContext, Context, Handler, MessageResult, Recipient, ResponseFuture, WrapFuture,
};
use baton_messages::chain::{Block, Data, SignedHeader};
use baton_messages::command::{BlockEntry, Command, ForcedPosition, HeaderSignature, Lane, Verdict};
use baton_messages::follow::{DaHint, DaRead, ForkFound, GetSyncView, Offer, Origin, SyncView, Taken};
use baton_messages::mutation::{Mutation, planted};
use baton_messages::p2p::{Offence, PeerId, ReportPeer};
use baton_messages::raft::Applied;
use baton_messages::types::{DaHeight, Height, StateRoot, Term, Timestamp, Tip};
use baton_messages::wire::validate::{Invalid, MAX_DRIFT, NotNext};
use baton_storage::{Base, FollowError, FollowRecord, Store, StoreError, Writer};
use bytes::Bytes;
use tokio::sync::oneshot;
use tokio::time::Instant;
use tracing::{info, trace, warn};

use super::candidates::{Candidates, Limits, Ready};
use super::catch_up::{CatchUp, Change, Glance};
use super::inclusion::Inclusion;
use super::{Error, Syncer, forced, rules};
use crate::log_throttle::LogThrottle;
use crate::world::World;

pub use metrics::{Metrics, Refused, Source};

/// Settings for following a chain.
#[derive(Clone, Debug)]
pub struct Config {
    /// Limits of the piece buffer.
    pub limits: Limits,
    /// Maximum number of stored blocks that were seen on DA but are not yet recorded as included.
    pub most_unincluded: usize,
    /// Interval between progress logs during a catch-up.
    pub log_every: Duration,
    /// Delay before the store is reopened after a failure.
    pub reopen_after: Duration,
    /// Whether to store only headers, as a light node does.
    pub headers_only: bool,
}

/// Rejection reason for data at the next height that does not link to the tip's data.
const UNLINKED: &str = "the data does not follow the data of the previous block";

impl Default for Config {
    fn default() -> Self {
        Self {
            limits: Limits::default(),
            most_unincluded: 200_000,
            log_every: Duration::from_secs(5),
            reopen_after: Duration::from_millis(500),
            headers_only: false,
        }
    }
}

/// Recipients of the messages sent while following a chain.
#[derive(Clone, Debug)]
pub struct Links {
    /// Notified when a block is stored.
    pub applied: Vec<Recipient<Applied>>,
    /// Notified when the proposer has signed two conflicting chains.
    pub forks: Vec<Recipient<ForkFound>>,
    /// Receives the DA heights at which peers claim that blocks are posted. `None` if the node does not read
    /// DA.
    pub hint: Option<Recipient<DaHint>>,
    /// Receives reports about peers that sent useless data. `None` if the node reads only DA.
    pub report: Option<Recipient<ReportPeer>>,
}

/// The part of the syncer's state that only full and light nodes have.
pub struct Following {
    config: Config,
    links: Links,
    metrics: Metrics,
    world: World,
    store: Store,
    writer: Writer,
    record: FollowRecord,
    candidates: Candidates,
    inclusion: Inclusion,
    catch_up: CatchUp,
    read: Option<DaRead>,
    highest: Height,
    /// Height of the highest header that is valid except that its timestamp is ahead of the local clock.
    future: Height,
    /// Height of the lowest known fork. No block at or above this height may become final.
    forked_at: Option<Height>,
    /// Cached height and data hash of the tip.
    last_data: Option<(Height, Bytes)>,
    /// The next block, checked as far as possible while the engine executes its parent.
    prepared: Option<Prepared>,
    /// DA height from which to read again, because pieces at or above it were lost, did not fit, or arrived
    /// too early.
    restart: Option<DaHeight>,
    /// Offers whose reply is delayed until the buffer has room.
    waiting: Vec<DelayedOffer>,
    /// The last stored height sent to subscribers.
    notified_height: Height,
    began: Instant,
    logged: Instant,
    reopening: bool,
    /// The forced inclusion check. `None` if it is not configured.
    pub(super) check: Option<forced::Check>,
    /// Whether signed data on DA has confirmed the data hash links since the last snapshot.
    links_proven: bool,
    /// The DA cursor, saved just before a snapshot import completes.
    ///
    /// From then on, blocks below the snapshot are skipped on DA. If the snapshot is rejected, DA is read
    /// again from this height.
    held: Option<DaHeight>,
}

/// An offer whose reply is delayed until the buffer has room.
struct DelayedOffer {
    /// Whether the offer comes from the sequential DA read. Only that read can be rewound.
    reads: bool,
    reply: oneshot::Sender<Option<DaHeight>>,
}

impl std::fmt::Debug for Following {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Following").field("record", &self.record).finish_non_exhaustive()
    }
}

impl Following {
    /// Initializes the store for a full or light node, or resumes from its existing state.
    ///
    /// # Errors
    ///
    /// Returns an error if the store belongs to another kind of node, or if the store fails.
    pub async fn begin(
        config: Config,
        links: Links,
        metrics: Metrics,
        world: World,
        store: Store,
    ) -> Result<Self, FollowError> {
        let writer = store.writer(Box::new(|_| {}));
        let reader = store.reader();
        let from = reader.genesis().da_start_height;
        let record = match config.headers_only {
            true => writer.begin_follow_headers(from).await?,
            false => writer.begin_follow(from).await?,
        };
        let forked_at = reader.evidence().iter().map(|evidence| evidence.height).min();
        let now = Instant::now();
        metrics.forks.set(i64::try_from(reader.evidence().len()).unwrap_or(i64::MAX));
        metrics.seconds_left.set(-1);
        Ok(Self {
            candidates: Candidates::new(config.limits),
            inclusion: Inclusion::new(config.most_unincluded),
            config,
            links,
            metrics,
            world,
            store,
            writer,
            record,
            catch_up: CatchUp::default(),
            read: None,
            highest: reader.tip().height,
            future: Height(0),
            forked_at,
            last_data: None,
            prepared: None,
            restart: None,
            waiting: vec![],
            notified_height: reader.tip().height,
            began: now,
            logged: now,
            reopening: false,
            check: None,
            links_proven: false,
            held: None,
        })
    }

    /// Enables the forced inclusion check. The node accepts no further blocks after a violation, even one
    /// that was found before a restart.
    ///
    /// # Errors
    ///
    /// Returns an error if the store cannot be read.
    pub fn checking(mut self, config: forced::Config, links: forced::Links) -> Result<Self, StoreError> {
        let reader = self.store.reader();
        if let Some(left_out) = reader.left_out() {
            self.count_left_out(left_out.count);
        }
        self.check = Some(forced::Check::new(config, links, &reader)?);
        Ok(self)
    }

    pub(super) fn count_left_out(&self, txs: u64) {
        self.metrics.left_out.inc_by(txs);
    }

    pub(super) fn writer(&self) -> Writer {
        self.writer.clone()
    }

    /// Returns the height of the highest header received from the proposer.
    pub(super) const fn highest(&self) -> Height {
        self.highest
    }

    /// Saves the DA cursor before a snapshot import completes, in case the snapshot is rejected.
    pub(super) fn hold_cursor(&mut self) {
        if self.held.is_none() {
            self.held = Some(self.update_record().cursor);
        }
    }

    /// Releases the saved DA cursor. If the snapshot was rejected, DA is read again from that height.
    pub(super) fn release_cursor(&mut self, refused: bool) {
        let held = self.held.take();
        if refused {
            self.restart = self.restart.into_iter().chain(held).min();
        }
    }

    /// Returns whether the store is being reopened after a failure.
    pub(super) const fn is_reopening(&self) -> bool {
        self.reopening
    }

    pub(super) const fn reopen_after(&self) -> Duration {
        self.config.reopen_after
    }

    pub(super) fn wall(&self) -> Timestamp {
        self.world.wall()
    }

    /// Returns the DA height at which reading resumes.
    #[must_use]
    pub const fn cursor(&self) -> DaHeight {
        self.record.cursor
    }

    /// Returns the DA height at which the proposer began to sign header envelopes, if known.
    #[must_use]
    pub const fn strict_from(&self) -> Option<DaHeight> {
        self.record.strict_from
    }

    /// Returns the recipient of DA height hints.
    pub(super) const fn hint(&self) -> Option<&Recipient<DaHint>> {
        self.links.hint.as_ref()
    }

    fn tip(&self) -> Tip {
        self.store.reader().tip()
    }

    /// Returns the hash of the tip's data. The next block's data must reference this hash.
    fn last_data_hash(&mut self) -> Result<Bytes, StoreError> {
        let tip = self.tip().height;
        if let Some((height, hash)) = &self.last_data
            && *height == tip
        {
            return Ok(hash.clone());
        }
        let block = self.store.reader().block(tip)?;
        let hash = block.map(|block| block.data().hash().to_bytes()).unwrap_or_default();
        self.last_data = Some((tip, hash.clone()));
        Ok(hash)
    }

    /// Returns the commands that record DA inclusion, up to the tip and below any fork.
    fn inclusions(&mut self, tip: Height) -> Vec<Command> {
        let up_to = self.forked_at.map_or(tip, |fork| tip.min(fork.previous()));
        let progress = self.store.reader().da_progress();
        let up_to = match &mut self.check {
            Some(check) => check.up_to(&self.inclusion, progress.included, up_to),
            None => up_to,
        };
        self.inclusion.take(&progress, up_to)
    }

    /// Updates the DA cursor in the follow record and returns a copy of the record.
    fn update_record(&mut self) -> FollowRecord {
        if let Some(read) = self.read {
            let unrecorded = self.candidates.lowest_da().into_iter().chain(self.inclusion.lowest_da());
            let unrecorded = unrecorded.chain(self.restart).chain(self.held).min();
            let unrecorded = unrecorded.filter(|_| !planted(Mutation::CursorAhead));
            self.record.cursor = unrecorded.map_or(read.next, |lowest| lowest.min(read.next));
            self.record.strict_from = self.record.strict_from.into_iter().chain(read.strict_from).min();
        }
        self.metrics.cursor.set(i64::try_from(self.record.cursor.0).unwrap_or(i64::MAX));
        self.record.clone()
    }

    /// Stores the DA inclusion progress and the DA cursor if either has changed.
    fn record_progress(&mut self) -> Result<(), StoreError> {
        let commands = self.inclusions(self.tip().height);
        let before = self.record.clone();
        let record = self.update_record();
        if commands.is_empty() && record == before {
            // Report a failure caused by another write too, so that the store is reopened.
            return self.store.trouble().map_or(Ok(()), Err);
        }
        self.writer.follow(&commands, &record).map(|_| ())
    }

    /// Returns the block after the tip if both its header and its data are buffered.
    fn next(&mut self) -> Result<Option<Ready>, StoreError> {
        let next = self.next_height();
        if !self.candidates.settle(next) {
            return Ok(None);
        }
        let last = self.last_data_hash()?;
        let ready = self.candidates.ready(next, &last);
        if self.knows_links() {
            return Ok(ready);
        }
        // The data of a snapshot's base block cannot be derived locally, even if it is empty, because it
        // contains the hash of the previous data. Prefer received data for that block.
        let (unlinked, is_base) =
            (self.candidates.ready_unlinked(next), self.store.reader().expected_base().is_some());
        Ok(if is_base { unlinked.or(ready) } else { ready.or(unlinked) })
    }

    /// Returns whether the data hash that the next block must reference is known. After a snapshot, the hash
    /// is unconfirmed until data signed by the proposer is found on DA.
    fn knows_links(&self) -> bool {
        let reader = self.store.reader();
        reader.expected_base().is_none() && !reader.has_unproven_links()
    }

    /// Returns the height just below the next expected block. This is normally the tip.
    fn floor(&self) -> Height {
        self.next_height().previous()
    }

    fn next_height(&self) -> Height {
        self.store.reader().next_height()
    }

    /// Stores the next block if it is complete and valid. `root` is the engine's state root after the tip.
    fn enter(&mut self, root: &StateRoot) -> Result<Option<Tip>, Stop> {
        let Some(ready) = self.next()? else { return Ok(None) };
        let header = &ready.signed.header;
        let height = header.height;
        let tip = self.tip();
        if let Some(base) = self.store.reader().expected_base() {
            return self.enter_base(ready, base);
        }
        match rules::next(self.store.reader().genesis(), &tip, root, header) {
            Ok(()) => {}
            Err(not_next @ NotNext::Parent { .. }) => {
                let (second, from) = (ready.signed, ready.from);
                return Err(Stop::Parent { second, from, tip, reason: not_next.to_string() });
            }
            Err(NotNext::StateRoot { .. }) => {
                let chain = StateRoot(header.app_hash.clone());
                return Err(Stop::Root { height: tip.height, own: root.clone(), chain });
            }
            Err(not_next) => {
                warn!(%not_next, height = height.0, from = %ready.from, "discarding a header: it does not extend the chain");
                self.metrics.refuse("invalid");
                self.candidates.reject(height);
                return Ok(None);
            }
        }
        let prepared = self.prepared.take().filter(|prepared| prepared.is_of(&ready));
        let prepared = prepared.map_or_else(|| Prepared::of(&ready), Ok);
        let Prepared { block, last_data, .. } = match prepared {
            Ok(prepared) => prepared,
            Err(wrong) => {
                self.reject(&ready, &wrong);
                return Ok(None);
            }
        };
        let signature =
            HeaderSignature { height, hash: ready.hash, signature: ready.signed.signature.clone() };
        let entry =
            BlockEntry { term: Term(0), block, tail: Some(signature), forced: ForcedPosition::default() };
        if self.record.signer.pub_key.is_empty() {
            self.record.signer = ready.signed.signer.clone();
        }
        self.saw_on_da(&ready);
        self.candidates.passed(height);
        let mut commands = vec![Command::Block(entry)];
        commands.extend(self.inclusions(height));
        let record = self.update_record();
        let verdicts = self.writer.follow(&commands, &record)?;
        match verdicts.first() {
            Some(Verdict::Committed(tip)) => {
                self.drop_unlinked(height.next(), &last_data);
                self.last_data = Some((height, last_data));
                let source = if ready.from.da().is_some() { "da" } else { "p2p" };
                self.metrics.blocks.get_or_create(&Source { source }).inc();
                // Use trace level, because the engine already logs every block.
                trace!(height = height.0, hash = %ready.hash, txs = ready.data.txs.len(), from = %ready.from, "followed");
                Ok(Some(*tip))
            }
            Some(verdict) => Err(Stop::Store(StoreError::Corrupt(format!("block {height} was {verdict}")))),
            None => Err(Stop::Store(StoreError::Corrupt("no result for a block".to_owned()))),
        }
    }

    /// Stores the base block, which is the last block covered by an imported snapshot. The chain continues
    /// from there.
    fn enter_base(&mut self, ready: Ready, base: Base) -> Result<Option<Tip>, Stop> {
        let height = base.height;
        if ready.hash != base.hash {
            warn!(height = height.0, hash = %ready.hash, from = %ready.from, "discarding a block: it is not the block of the snapshot");
            self.metrics.refuse("foreign");
            self.candidates.reject(height);
            return Ok(None);
        }
        let Prepared { block, last_data, .. } = match Prepared::of(&ready) {
            Ok(prepared) => prepared,
            Err(wrong) => {
                self.reject(&ready, &wrong);
                return Ok(None);
            }
        };
        if self.record.signer.pub_key.is_empty() {
            self.record.signer = ready.signed.signer.clone();
        }
        self.saw_on_da(&ready);
        self.candidates.passed(height);
        let record = self.update_record();
        let tip = self.writer.follow_base(&block, ready.signed.signature.clone(), &record)?;
        self.last_data = Some((height, last_data));
        info!(height = height.0, "the chain continues from the snapshot: older blocks count as pruned");
        Ok(Some(tip))
    }

    /// Records the DA heights of the header and data of a block that is being stored.
    fn saw_on_da(&mut self, ready: &Ready) {
        let (height, empty) = (ready.signed.header.height, ready.data.txs.is_empty());
        for (lane, at) in [(Lane::Header, ready.header_da), (Lane::Data, ready.data_da)] {
            if let Some(at) = at.filter(|_| lane == Lane::Header || !empty) {
                self.inclusion.saw(lane, height, at, empty);
            }
        }
    }

    /// Discards data that does not match its header.
    fn reject(&mut self, ready: &Ready, wrong: &Invalid) {
        let height = ready.signed.header.height;
        warn!(%wrong, height = height.0, from = %ready.data_from, "discarding data: it does not match its header");
        self.metrics.refuse("foreign");
        match ready.data.txs.is_empty() {
            // Empty data is derived from the header, so the header is the invalid piece.
            true => self.candidates.reject(height),
            false => self.candidates.reject_data(height, &ready.data_from),
        }
    }

    /// Checks the next block while the engine executes its parent.
    fn prepare(&mut self) {
        if let Ok(Some(ready)) = self.next() {
            // An invalid block is reported later, by the attempt to store it.
            self.prepared = Prepared::of(&ready).ok();
        }
    }

    /// Returns whether subscribers are notified of this height. During a catch-up, they are notified only
    /// once per `NOTIFY_BATCH` blocks and at the highest known block.
    pub(super) const fn should_notify(&self, height: Height) -> bool {
        !self.catch_up.is_on() || height.0.is_multiple_of(NOTIFY_BATCH) || height.0 >= self.highest.0
    }

    /// Updates the catch-up state after a block or header was stored, and optionally notifies subscribers.
    fn entered(&mut self, tip: Tip, notify: bool) {
        if self.catch_up.is_on() && tip.height >= self.highest {
            self.update_catch_up(Glance::Meanwhile);
        }
        if notify {
            self.notify(tip);
        }
    }

    fn notify(&mut self, tip: Tip) {
        self.notified_height = tip.height;
        for link in &self.links.applied {
            link.do_send(Applied { tip });
        }
    }

    /// Sends any notification that batching delayed, once the node has caught up. Returns whether it has
    /// caught up.
    fn flush_notifications(&mut self) -> bool {
        let caught_up = !self.catch_up.is_on();
        let tip = self.tip();
        if caught_up && tip.height > self.notified_height {
            self.notify(tip);
        }
        caught_up
    }

    /// Drops peer data at `height` that does not link to the new tip's data, and reports the senders.
    fn drop_unlinked(&mut self, height: Height, last_data: &Bytes) {
        if !self.knows_links() {
            return;
        }
        for origin in self.candidates.drop_unlinked(height, last_data) {
            self.metrics.refuse("foreign");
            if let (Origin::Peer(peer), Some(report)) = (origin, &self.links.report) {
                // This is only a minor offence, because an honest peer may have accepted the data from
                // another node.
                let (peer, offence, reason) = (PeerId(peer), Offence::Useless, UNLINKED.to_owned());
                report.do_send(ReportPeer { peer, offence, reason });
            }
        }
    }

    fn update_metrics(&self) {
        let whole = |number: u64| i64::try_from(number).unwrap_or(i64::MAX);
        self.metrics.pending.set(whole(self.candidates.len() as u64));
        self.metrics.pending_bytes.set(whole(self.candidates.bytes() as u64));
        self.metrics.highest.set(whole(self.highest.0));
        let view = self.catch_up.view();
        self.metrics.blocks_left.set(whole(view.map_or(0, |view| view.blocks_left)));
        self.metrics.da_left.set(whole(view.map_or(0, |view| view.da_left)));
        let seconds = view.map_or(Some(0), |view| view.seconds_left);
        self.metrics.seconds_left.set(seconds.map_or(-1, whole));
    }

    /// Updates the catch-up state, and reports it in the log and the metrics.
    fn update_catch_up(&mut self, glance: Glance) {
        let now = Instant::now();
        let tip = self.tip().height;
        let since = now.duration_since(self.began);
        match self.catch_up.look(glance, since, (tip, self.highest), self.read) {
            Change::None => {}
            Change::Began => {
                self.logged = now;
                let view = self.catch_up.view().unwrap_or_default();
                info!(tip = tip.0, blocks_left = view.blocks_left, da_left = view.da_left, "catching up");
            }
            Change::Done(blocks, spent) => {
                let blocks_per_second = Change::rate(blocks, spent);
                info!(tip = tip.0, blocks, ?spent, blocks_per_second, "caught up");
            }
        }
        if let Some(view) = self.catch_up.view()
            && now.duration_since(self.logged) >= self.config.log_every
        {
            self.logged = now;
            info!(
                tip = tip.0,
                blocks_left = view.blocks_left,
                da_left = view.da_left,
                blocks_per_second = view.milliblocks_per_second / 1000,
                seconds_left = view.seconds_left,
                "catching up"
            );
        }
        self.update_metrics();
    }

    /// Clears all buffered state and schedules a DA reread from the stored cursor.
    fn start_over(&mut self) {
        self.candidates = Candidates::new(self.config.limits);
        self.inclusion = Inclusion::new(self.config.most_unincluded);
        self.last_data = None;
        self.prepared = None;
        self.record = self.store.reader().follow().unwrap_or_else(|| self.record.clone());
        self.restart = Some(self.record.cursor);
        self.read = None;
        if let Some(check) = &mut self.check
            && let Err(error) = check.start_over(&self.store.reader())
        {
            warn!(%error, "failed to reset the check of forced inclusion: it continues from its previous position");
        }
    }

    /// Schedules a DA reread if a piece that was not kept is now needed. The reread also covers all later DA
    /// heights.
    ///
    /// If the next block's timestamp is in the future, the DA read normally stays at that block until its
    /// time arrives. The exception is when stored blocks still wait for pieces at later DA heights. Stopping
    /// there would keep those blocks from becoming final (hazard H22).
    fn schedule_reread(&mut self) {
        let (tip, now) = (self.floor(), self.world.wall());
        let reader = self.store.reader();
        let included = reader.da_progress().included.max(reader.initial_height().previous());
        let nothing_above = self.is_headers_only() || included >= tip;
        let early = self.candidates.reread_early(tip, nothing_above, now.plus(MAX_DRIFT));
        let wanted = self.candidates.reread(tip).into_iter().chain(early).chain(self.inclusion.reread());
        // Hints can deliver pieces from DA heights that the sequential read has not reached. Never jump
        // forward to such a height, because that would skip the heights before it.
        let behind = |from: &DaHeight| self.read.is_none_or(|read| *from < read.next);
        self.restart = wanted.filter(behind).chain(self.restart).min();
        // Rewind the read position now, so that a crash before the reread does not skip these heights.
        if let (Some(read), Some(from)) = (&mut self.read, self.restart) {
            read.next = read.next.min(from);
        }
    }

    /// Records the progress of the DA read. A pending reread stays in effect until the reader has rewound.
    fn has_read(&mut self, read: DaRead) {
        self.restart.take_if(|from| read.next.0 <= from.0.saturating_add(1));
        if self.restart.is_none() {
            self.read = Some(read);
        }
    }

    fn release(&mut self) {
        if self.waiting.is_empty() {
            return;
        }
        let (reading, others): (Vec<_>, Vec<_>) =
            std::mem::take(&mut self.waiting).into_iter().partition(|waiting| waiting.reads);
        for waiting in others {
            // The sender of the offer may have stopped waiting.
            let _ = waiting.reply.send(None);
        }
        if !reading.is_empty() {
            self.schedule_reread();
        }
        for waiting in reading {
            // The receiver may be gone or may ignore the reply, so `restart` stays set.
            let _ = waiting.reply.send(self.restart);
        }
    }
}

/// A block whose data matches its header. It has not been checked against the tip yet.
struct Prepared {
    signed: Arc<SignedHeader>,
    data: Arc<Data>,
    block: Arc<Block>,
    last_data: Bytes,
}

impl Prepared {
    fn of(ready: &Ready) -> Result<Self, Invalid> {
        let (signed, data) = (ready.signed.clone(), ready.data.clone());
        signed.header.validate_data(&data)?;
        let block = Block::shared(signed.header.clone(), Data::clone(&data));
        let last_data = data.hash().to_bytes();
        Ok(Self { signed, data, block, last_data })
    }

    fn is_of(&self, ready: &Ready) -> bool {
        // Compare the data by value, because an empty block's data is rebuilt on every call.
        Arc::ptr_eq(&self.signed, &ready.signed) && self.data == ready.data
    }
}

/// The reason why no further block can be stored.
#[derive(Debug)]
pub(super) enum Stop {
    /// The parent of the next header is not the tip.
    Parent { second: Arc<SignedHeader>, from: Origin, tip: Tip, reason: String },
    /// The state root in the next header differs from the engine's root.
    Root { height: Height, own: StateRoot, chain: StateRoot },
    /// The store failed.
    Store(StoreError),
}

impl From<StoreError> for Stop {
    fn from(error: StoreError) -> Self {
        Self::Store(error)
    }
}

/// Stores evidence against the proposer and sends the notification.
///
/// Retries until the evidence is durable, because this node may hold the only copy. The syncer reopens a
/// failed store in the meantime.
pub(super) async fn persist_evidence(
    keep: impl AsyncFn() -> Result<(), StoreError>,
    notify: impl FnOnce(),
    pause: Duration,
) {
    let mut kept = keep().await;
    // Notify even if the write failed, because the operator must still intervene.
    notify();
    let mut throttle = LogThrottle::default();
    while let Err(error) = kept {
        if throttle.says(&error.to_string()) {
            warn!(%error, "failed to store the evidence of a fork: retrying");
        }
        tokio::time::sleep(pause).await;
        kept = keep().await;
    }
}

/// Number of blocks per notification during a catch-up. Each notification wakes another thread.
const NOTIFY_BATCH: u64 = 32;
/// Number of included blocks that are finalized together while more blocks wait for execution.
const FINALITY_BATCH: u64 = 64;

impl Syncer {
    /// Configures the syncer to follow the chain through DA and peers instead of Raft.
    #[must_use]
    pub fn following(mut self, following: Following) -> Self {
        self.follow = Some(following);
        // There is no Raft log to apply, so the stored tip is already up to date.
        self.tip_is_known = true;
        self
    }

    /// Stores the next block if the engine has executed the tip. Returns `false` after a failure, in which
    /// case the caller must not start a step.
    pub(super) fn enter_next(&mut self, ctx: &mut Context<Self>) -> bool {
        let Some((at, root)) = self.position.clone().filter(|_| self.follow.is_some()) else { return true };
        let included = self.reader.da_progress().included.min(at);
        let (tip, final_height) = (self.reader.tip().height, self.final_height);
        let Some(follow) = &mut self.follow else { return true };
        let finality_is_due = included.0.saturating_sub(final_height.0) >= FINALITY_BATCH;
        if at < tip || finality_is_due || self.recheck || follow.reopening {
            return !follow.reopening;
        }
        if follow.check.as_ref().is_some_and(forced::Check::is_halted) {
            return true;
        }
        loop {
            match follow.enter(&root) {
                Ok(Some(tip)) => {
                    follow.entered(tip, follow.should_notify(tip.height));
                    // Continue after a snapshot's base block, because the engine's state already covers it.
                    if tip.height > at {
                        return true;
                    }
                }
                Ok(None) => return true,
                Err(stop) => {
                    self.end_entering(stop, ctx);
                    return false;
                }
            }
        }
    }

    /// Handles a failure that blocks the sync until its cause is fixed.
    fn end_entering(&mut self, stop: Stop, ctx: &mut Context<Self>) {
        match stop {
            Stop::Root { height, own, chain } => {
                self.end_in_trouble(&Error::OtherRoot { height, own, chain });
            }
            Stop::Parent { second, from, tip, reason } => {
                self.end_at_fork(&second, &from, tip, reason, ctx);
            }
            Stop::Store(error) => {
                self.end_in_trouble(&Error::Store(error));
                self.begin_reopen(ctx);
            }
        }
    }

    /// Reopens the store and resumes from the state that survived.
    pub(super) fn begin_reopen(&mut self, ctx: &mut Context<Self>) {
        let Some(follow) = &mut self.follow else { return };
        if std::mem::replace(&mut follow.reopening, true) {
            return;
        }
        let (store, pause) = (follow.store.clone(), follow.config.reopen_after);
        let reopened = async move {
            tokio::time::sleep(pause).await;
            store.reopen().await
        };
        ctx.spawn(reopened.into_actor(self).map(|reopened, this, ctx| {
            let Some(follow) = &mut this.follow else { return };
            follow.reopening = false;
            match reopened {
                Ok(()) => {
                    info!("reopened the store");
                    follow.start_over();
                    this.position = None;
                    this.begin_step(ctx);
                }
                Err(error) => {
                    warn!(%error, "failed to reopen the store: retrying");
                    this.begin_reopen(ctx);
                }
            }
        }));
    }

    /// Starts any work that has become possible: the next step, a forced inclusion check, or replies to
    /// delayed offers.
    pub(super) fn resume(&mut self, ctx: &mut Context<Self>) {
        if !self.in_trouble {
            self.begin_step(ctx);
        }
        self.begin_judging(ctx);
        self.make_room();
    }

    /// Checks the next block while the engine is busy.
    pub(super) fn begin_preparing(&mut self, ctx: &mut Context<Self>) {
        if self.follow.is_none() {
            return;
        }
        // Spawn this work so that it runs after the engine call has been sent.
        let deferred = std::future::ready(()).into_actor(self);
        ctx.spawn(deferred.map(|(), this, _| this.follow.as_mut().map_or((), Following::prepare)));
    }

    /// Replies to delayed offers if the buffer has room, or if no running step would free any.
    pub(super) fn make_room(&mut self) {
        let busy = self.busy && !self.in_trouble;
        let Some(follow) = &mut self.follow else { return };
        if !busy || !follow.candidates.is_full() {
            follow.release();
        }
    }

    /// Reports progress, and stores any progress that was not written together with a block. Runs once per
    /// second.
    pub(super) fn on_progress_tick(&mut self, ctx: &mut Context<Self>) {
        let Some(follow) = &mut self.follow else { return };
        follow.update_catch_up(Glance::Now);
        let proven = std::mem::take(&mut follow.links_proven).then(|| follow.writer());
        if follow.flush_notifications() {
            self.flush_notifications();
        }
        if let Some(writer) = proven {
            let recorded = async move { writer.prove_links().await };
            ctx.spawn(recorded.into_actor(self).map(|recorded, _, _| {
                if let Err(error) = recorded {
                    // The next data on DA confirms the links again, which repeats this write.
                    warn!(%error, "failed to record that the blocks since the last snapshot are verified");
                }
            }));
        }
        self.write_progress(ctx);
        self.resume(ctx);
    }

    pub(super) fn write_progress(&mut self, ctx: &mut Context<Self>) {
        // Write nothing after shutdown, because the store may already belong to a cluster.
        if self.closing.is_some() {
            return;
        }
        let Some(follow) = &mut self.follow else { return };
        if follow.reopening {
            return;
        }
        if let Err(error) = follow.record_progress() {
            self.end_in_trouble(&Error::Store(error));
            self.begin_reopen(ctx);
        }
    }
}

impl Handler<Offer> for Syncer {
    type Result = ResponseFuture<Taken>;

    fn handle(&mut self, offer: Offer, ctx: &mut Context<Self>) -> Self::Result {
        let Offer { candidates, read } = offer;
        let judged = self.judge(candidates, ctx);
        let reads = read.is_some();
        if let (Some(follow), Some(read)) = (&mut self.follow, read) {
            follow.has_read(read);
        }
        if let Some(follow) = &mut self.follow {
            // Update the catch-up state before storing anything. The whole offer may be stored before the
            // next periodic update.
            follow.update_catch_up(Glance::Meanwhile);
        }
        self.write_progress(ctx);
        let (reply, released) = oneshot::channel();
        let highest = self.follow.as_ref().map_or(Height(0), |follow| follow.highest);
        if let Some(follow) = &mut self.follow {
            follow.waiting.push(DelayedOffer { reads, reply });
        }
        self.resume(ctx);
        Box::pin(async move {
            // If the syncer has stopped, do not request a reread.
            let reread = released.await.unwrap_or_default();
            Taken { judged, reread, highest }
        })
    }
}

impl Handler<GetSyncView> for Syncer {
    type Result = MessageResult<GetSyncView>;

    fn handle(&mut self, _: GetSyncView, _: &mut Context<Self>) -> Self::Result {
        let Some(follow) = &self.follow else { return MessageResult(SyncView::default()) };
        MessageResult(SyncView {
            highest: follow.highest.max(follow.future).max(self.reader.tip().height),
            pending: follow.candidates.len(),
            pending_bytes: follow.candidates.bytes(),
            read: follow.read,
            catch_up: follow.catch_up.view(),
            evidence: self.reader.evidence().len(),
        })
    }
}
