//! Chain sync for nodes without Raft (full and light nodes).
//!
//! Headers and data arrive from DA and from peers in any order. Each header or data item is called a *piece*.
//! Pieces are validated and buffered, and complete blocks enter the store in height order. Each block is
//! checked against the stored chain and against the state root computed by this node's engine.
//!
//! The inputs are `Offer` and `GetSyncView`. The outputs are `Applied`, `ForkFound` and `ReportPeer`.
//!
//! The submodules are:
//!
//! - `hooks` lists the calls from the rest of the syncer into this module.
//! - `offers` and `gossip` receive pieces, and `validation` checks them.
//! - `candidates` buffers them. `standby` buffers those that cannot be authenticated yet.
//! - `storing` stores blocks. On a light node, `headers` stores headers instead.
//! - `flushing` syncs the store at intervals.
//! - `runs` and `runner` store and execute many blocks in one step.
//! - `cursor` tracks the DA height from which a restarted node reads again. This is needed because a restart
//!   loses the buffer.
//! - `inclusion` tracks the stored blocks that are on DA, and `forced` checks them for forced transactions.
//! - `missing` reads DA again for a piece that a wrongly empty reply has hidden.
//! - `stranding` detects that no source has the next block.
//! - `gap` continues finality above the blocks that DA has pruned.
//! - `proposer` follows rotations of the proposer's key.
//! - `forks` handles conflicting headers, and `skipped` those below a snapshot.
//! - `base_link` fetches what a restored sequencer needs beside its snapshot.
//! - `chain_end` records when a source last confirmed that the tip is the chain's last block.
//! - `progress` reports the sync state, with the estimates of `catch_up`.

mod base_link;
mod chain_end;
mod cursor;
mod flushing;
pub mod forced;
pub mod forks;
mod gap;
mod gossip;
mod headers;
mod hooks;
mod metrics;
mod missing;
mod offers;
mod progress;
mod proposer;
pub mod runner;
mod runs;
mod skipped;
mod storing;
mod stranding;
mod validation;

use std::time::Duration;

use actix::{ActorFutureExt, AsyncContext, Context, Recipient, WrapFuture};
use baton_messages::engine::GetNextProposer;
use baton_messages::follow::{DaGapChanged, DaHint, DaRead, ForkFound, RotationSuspected};
use baton_messages::p2p::{FetchTrustedData, ReportPeer};
use baton_messages::raft::Applied;
use baton_messages::types::{DaHeight, Hash, Height, Timestamp, Tip};
use baton_ports::world::World;
use baton_storage::{Evidence, Filler, FollowError, FollowRecord, Store, StoreError, Writer};
use bytes::Bytes;
use tokio::time::Instant;
use tracing::{info, warn};

pub use self::metrics::{Metrics, Refused, Source};
use self::offers::DelayedOffer;
use self::proposer::Proposer;
use self::storing::Prepared;
use super::Syncer;
use crate::following::candidates::{Candidates, Limits};
use crate::following::catch_up::CatchUp;
use crate::following::inclusion::Inclusion;
use crate::following::standby::{DataSearch, Standby};
use crate::retention::keeping::Released;
pub use crate::support::proofs::Proofs;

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
    /// The address of the only key whose snapshots count. `None` selects the proposer after this node's tip.
    pub trusted_proposer: Option<Hash>,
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
            trusted_proposer: None,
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
    /// Notified when a light node finds that the proposer's key may have changed.
    pub rotation: Recipient<RotationSuspected>,
    /// Receives the DA heights at which blocks were posted, according to peers. `None` if the node does not
    /// read DA.
    pub hint: Option<Recipient<DaHint>>,
    /// Receives reports about peers that sent useless data. `None` if the node reads only DA.
    pub report: Option<Recipient<ReportPeer>>,
    /// Receives the reason why pruned DA blocks make the node unready.
    pub gaps: Recipient<DaGapChanged>,
    /// Whether an archive is among the node's sources.
    pub has_archive: bool,
    /// A restored sequencer takes unsigned metadata only from the first of these that has it. `None` on other nodes.
    pub trusted: Option<Vec<Recipient<FetchTrustedData>>>,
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
    proposer: Proposer,
    candidates: Candidates,
    standby: Standby,
    /// The searches on DA for the data of the next block to store, and of the next block to include.
    searches: [DataSearch; 2],
    /// The search for a piece that the DA read has passed without seeing it.
    search: missing::Search,
    /// The height and the DA height of a light node's last header from DA. Its store records no DA heights.
    last_da_header: Option<(Height, DaHeight)>,
    /// The DA node's oldest height, or zero if it has reported no pruning.
    da_tail: DaHeight,
    /// Conflicting headers of the expected key, lowest first, until that key is confirmed for their height.
    conflicts: Vec<Evidence>,
    skipped: skipped::Skipped,
    /// DA height of pieces that are needed again after a change of the proposer. It moves into `reread_from`.
    rewind: Option<DaHeight>,
    inclusion: Inclusion,
    catch_up: CatchUp,
    read: Option<DaRead>,
    highest: Height,
    /// Height of the highest header whose only fault is a timestamp ahead of the local clock.
    highest_future: Height,
    /// Height of the lowest known fork. No block at or above this height may become final.
    forked_at: Option<Height>,
    /// Cached height and data hash of the tip.
    last_data: Option<(Height, Bytes)>,
    /// The next block, checked as far as possible while the engine executes its parent.
    prepared: Option<Prepared>,
    runner: Option<Recipient<runner::ExecuteRun>>,
    run: Option<runs::Run>,
    /// DA height from which to read again, because pieces at or above it were lost, did not fit, or arrived
    /// too early.
    reread_from: Option<DaHeight>,
    /// Offers whose reply is delayed until the buffer has room.
    waiting: Vec<DelayedOffer>,
    /// The last stored height sent to subscribers.
    notified_height: Height,
    began: Instant,
    logged: Instant,
    reopening: bool,
    /// The forced inclusion check. `None` if it is not configured.
    check: Option<forced::Check>,
    /// Whether the data stored since the last snapshot has just been confirmed. The next periodic progress
    /// update records the confirmation in the store.
    ///
    /// Each block's data contains the hash of the previous block's data. After a snapshot, the node cannot
    /// verify that hash. The hash is confirmed once data signed by the proposer is found on DA.
    links_proven: bool,
    /// The DA cursor, saved just before a snapshot import completes.
    ///
    /// Once the import is complete, the node ignores the blocks on DA that are older than the snapshot. If
    /// the snapshot is then rejected, those blocks are needed after all, so DA is read again from the saved
    /// height.
    held_cursor: Option<DaHeight>,
    gap: Option<gap::Gap>,
    /// `None` unless this is a restored sequencer, or its drill.
    base_link: Option<base_link::BaseLink>,
    flushing: flushing::State,
    stranding: stranding::State,
    chain_end: chain_end::ChainEnd,
    /// The wall time of the start.
    started_at: Timestamp,
}

baton_ports::debug_with!(Following { record });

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
        let from =
            if reader.moved_after()?.is_some() { DaHeight(0) } else { reader.genesis().da_start_height };
        let record = if config.headers_only {
            writer.begin_follow_headers(from).await?
        } else {
            writer.begin_follow(from).await?
        };
        let forked_at = reader.evidence().iter().map(|evidence| evidence.height).min();
        let now = Instant::now();
        metrics.forks.set(i64::try_from(reader.evidence().len()).unwrap_or(i64::MAX));
        metrics.seconds_left.set(-1);
        let base_link = links.trusted.clone().map(base_link::BaseLink::new);
        Ok(Self {
            proposer: Proposer::new(reader.tip_proposer()?),
            candidates: Candidates::new(config.limits),
            standby: Standby::new(config.limits),
            searches: Default::default(),
            search: missing::Search::default(),
            last_da_header: None,
            da_tail: DaHeight(0),
            conflicts: vec![],
            skipped: Default::default(),
            rewind: None,
            inclusion: Inclusion::new(config.most_unincluded),
            started_at: world.wall(),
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
            highest_future: Height(0),
            forked_at,
            last_data: None,
            prepared: None,
            runner: None,
            run: None,
            reread_from: None,
            waiting: vec![],
            notified_height: reader.tip().height,
            began: now,
            logged: now,
            reopening: false,
            check: None,
            links_proven: false,
            held_cursor: None,
            gap: None,
            base_link,
            flushing: flushing::State::default(),
            stranding: stranding::State::default(),
            chain_end: chain_end::ChainEnd::default(),
        })
    }

    /// Connects the engine, which a light node lacks. It names the next proposer, and its runner executes runs of blocks.
    pub fn connect_engine(
        &mut self,
        next_proposer: Recipient<GetNextProposer>,
        runner: Recipient<runner::ExecuteRun>,
    ) {
        self.proposer.link = Some(next_proposer);
        self.runner = Some(runner);
    }

    /// Enables the forced inclusion check. Once the check has found a violation, the node accepts no further
    /// blocks. This also holds after a restart.
    ///
    /// # Errors
    ///
    /// Returns an error if the store cannot be read.
    pub fn checking(mut self, config: forced::Config, links: forced::Links) -> Result<Self, StoreError> {
        let reader = self.store.reader();
        if let Some(left_out) = reader.left_out() {
            self.metrics.left_out.inc_by(left_out.count);
        }
        self.check = Some(forced::Check::new(config, links, &reader)?);
        Ok(self)
    }

    pub(super) const fn highest_seen(&self) -> Height {
        self.highest
    }

    pub(super) fn filler(&self) -> Filler {
        self.store.filler()
    }

    /// Returns the function that limits pruning to the blocks whose forced transactions are checked.
    pub(super) fn released_by_check(&self) -> Option<Released> {
        self.check.as_ref().map(|_| forced::Check::released as Released)
    }

    pub(super) const fn has_archive(&self) -> bool {
        self.links.has_archive
    }

    /// Returns whether the node has a block that was made after its start.
    pub(super) fn has_reached_live_chain(&self) -> bool {
        let tip = self.tip();
        tip.height >= self.store.reader().initial_height() && tip.time > self.started_at
    }

    /// Returns whether DA cannot supply the next block: the node reads none, the block may be pruned there, or the read
    /// has reached the head.
    pub(super) fn da_lacks_next_block(&self) -> bool {
        self.links.hint.is_none()
            || self.may_be_in_gap(self.next_height())
            || self.read.is_some_and(|read| read.next > read.head)
    }

    /// Returns whether a snapshot may skip blocks that the check of forced inclusion would read: if DA has pruned
    /// their epochs, or if a new node starts from an archive. It never skips a known omission.
    pub(super) fn may_skip_blocks(&self, is_new: bool) -> bool {
        let is_needed = self.gap.is_some() || (self.links.has_archive && is_new);
        self.check.is_none() || (is_needed && self.store.reader().held_by().is_none())
    }

    pub(super) fn writer(&self) -> Writer {
        self.writer.clone()
    }

    pub(super) fn wall(&self) -> Timestamp {
        self.world.wall()
    }

    /// Returns the last stored block, not counting those of a run in progress.
    fn tip(&self) -> Tip {
        self.run.as_ref().map_or_else(|| self.store.reader().tip(), |run| run.after)
    }

    /// Returns the height just below the next expected block. This is normally the tip.
    fn floor(&self) -> Height {
        self.next_height().previous()
    }

    fn next_height(&self) -> Height {
        self.run.as_ref().map_or_else(|| self.store.reader().next_height(), |run| run.after.height.next())
    }

    /// Clears all buffered state and schedules a DA reread from the stored cursor.
    fn reset(&mut self) {
        self.candidates = Candidates::new(self.config.limits);
        self.inclusion = Inclusion::new(self.config.most_unincluded);
        self.standby = Standby::new(self.config.limits);
        self.searches = Default::default();
        self.proposer.confirmed = None;
        self.last_data = None;
        self.prepared = None;
        self.record = self.store.reader().follow().unwrap_or_else(|| self.record.clone());
        self.reread_from = Some(self.record.cursor);
        self.read = None;
        if let Some(check) = &mut self.check
            && let Err(error) = check.reset(&self.store.reader())
        {
            warn!(%error, "failed to reset the check of forced inclusion: it continues from its previous position");
        }
    }
}

impl Syncer {
    /// Reopens the store and resumes from the state that survived.
    fn begin_reopen(&mut self, ctx: &mut Context<Self>) {
        let Some(follow) = &mut self.follow else { return };
        // A run still writes. Its end finds the failure again.
        if follow.run.is_some() || std::mem::replace(&mut follow.reopening, true) {
            return;
        }
        let store = follow.store.clone();
        let pause = follow.config.reopen_after;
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
                    follow.reset();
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

    /// Starts any work that has become possible: the syncer's next step, a forced inclusion check, or delayed
    /// replies to `Offer` messages.
    fn resume(&mut self, ctx: &mut Context<Self>) {
        if !self.has_error {
            self.begin_step(ctx);
        }
        self.begin_epoch_check(ctx);
        self.release_offers();
    }
}
