//! The follower stores and executes the chain on a node without Raft: a full node, a light node or a restored sequencer.
//!
//! Headers and data arrive from DA and from peers in any order. Each header or data item is called a *piece*.
//! Pieces are validated and buffered, and complete blocks enter the store in height order. Each block is
//! checked against the stored chain and against the state root computed by this node's engine.
//!
//! The inputs are `Offer`, `Gossiped`, `DaPruned` and `GetSyncView`. The outputs are `Applied`, `ForkFound` and `ReportPeer`.
//!
//! The submodules are:
//!
//! - `stepping` runs the steps of the engine's [driver](crate::execution::driver).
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
//! - `lacking_rule` compares this node's rules with its peers' if it cannot catch up.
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
mod lacking_rule;
mod metrics;
mod missing;
mod offers;
mod progress;
mod proposer;
pub mod runner;
mod runs;
mod setup;
mod skipped;
mod stepping;
mod storing;
mod stranding;
mod validation;

use std::time::Duration;

use actix::{Actor, ActorFutureExt, AsyncContext, Context, Handler, ResponseFuture, WrapFuture};
use baton_messages::follow::DaRead;
use baton_messages::supervisor::Shutdown;
use baton_messages::types::{DaHeight, Height, Timestamp, Tip};
use baton_ports::world::World;
use baton_storage::{Evidence, FollowRecord, Store, StoreError, Writer};
use bytes::Bytes;
use tokio::time::Instant;
use tracing::{info, warn};

pub use self::metrics::{Metrics, Refused, Source};
use self::offers::DelayedOffer;
use self::proposer::Proposer;
pub use self::setup::{Config, Links, Setup, prepare_store};
use self::storing::Prepared;
use crate::execution::driver::{Driver, Drives, Restore};
use crate::following::candidates::Candidates;
use crate::following::catch_up::CatchUp;
use crate::following::inclusion::Inclusion;
use crate::following::standby::{DataSearch, Standby};

/// Rejection reason for data at the next height that does not link to the tip's data.
const UNLINKED: &str = "the data does not follow the data of the previous block";

/// Interval at which the follower reports and stores its progress.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

pub struct Follower {
    config: Config,
    links: Links,
    metrics: Metrics,
    world: World,
    store: Store,
    writer: Writer,
    driver: Driver,
    restore: Option<Restore>,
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
    is_asking_for_rules: bool,
}

baton_ports::debug_with!(Follower { record });

impl Follower {
    /// Creates a follower. It does no work until the actor is started.
    ///
    /// # Errors
    ///
    /// Returns an error if the store cannot be read.
    pub fn from_setup(setup: Setup) -> Result<Self, StoreError> {
        let Setup { config, links, metrics, world, store, record, driver, forced, restore } = setup;
        let writer = store.writer(Box::new(|_| {}));
        let reader = store.reader();
        let check = forced.map(|setup| forced::Check::new(setup, &reader)).transpose()?;
        if check.is_some()
            && let Some(left_out) = reader.left_out()
        {
            metrics.left_out.inc_by(left_out.count);
        }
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
            driver: Driver::new(driver, Some(writer.clone())),
            writer,
            restore,
            record,
            catch_up: CatchUp::default(),
            read: None,
            highest: reader.tip().height,
            highest_future: Height(0),
            forked_at,
            last_data: None,
            prepared: None,
            run: None,
            reread_from: None,
            waiting: vec![],
            notified_height: reader.tip().height,
            began: now,
            logged: now,
            reopening: false,
            check,
            links_proven: false,
            held_cursor: None,
            gap: None,
            base_link,
            flushing: flushing::State::default(),
            stranding: stranding::State::default(),
            chain_end: chain_end::ChainEnd::default(),
            is_asking_for_rules: false,
        })
    }

    /// Returns whether the node has a block that was made after its start.
    fn has_reached_live_chain(&self) -> bool {
        let tip = self.tip();
        tip.height >= self.store.reader().initial_height() && tip.time > self.started_at
    }

    /// Returns whether DA cannot supply the next block: the node reads none, the block may be pruned there, or the read
    /// has reached the head.
    fn da_lacks_next_block(&self) -> bool {
        self.links.hint.is_none()
            || self.may_be_in_gap(self.next_height())
            || self.read.is_some_and(|read| read.next > read.head)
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

    /// Reopens the store and resumes from the state that survived.
    fn begin_reopen(&mut self, ctx: &mut Context<Self>) {
        // A run still writes. Its end finds the failure again.
        if self.run.is_some() || std::mem::replace(&mut self.reopening, true) {
            return;
        }
        let store = self.store.clone();
        let pause = self.config.reopen_after;
        let reopened = async move {
            tokio::time::sleep(pause).await;
            store.reopen().await
        };
        ctx.spawn(reopened.into_actor(self).map(|reopened, this, ctx| {
            this.reopening = false;
            match reopened {
                Ok(()) => {
                    info!("reopened the store");
                    this.reset();
                    this.driver.position = None;
                    this.begin_step(ctx);
                }
                Err(error) => {
                    warn!(%error, "failed to reopen the store: retrying");
                    this.begin_reopen(ctx);
                }
            }
        }));
    }

    /// Starts any work that has become possible: the next step, a forced inclusion check, or delayed replies to `Offer`
    /// messages.
    fn resume(&mut self, ctx: &mut Context<Self>) {
        if !self.driver.has_error {
            self.begin_step(ctx);
        }
        self.begin_epoch_check(ctx);
        self.release_offers();
    }
}

impl Actor for Follower {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        self.driver.start(ctx);
        self.begin_step(ctx);
        ctx.run_interval(self.driver.config.review_interval(), Self::review);
        ctx.run_interval(PROGRESS_INTERVAL, Self::on_progress_tick);
    }
}

impl Handler<Shutdown> for Follower {
    type Result = ResponseFuture<()>;

    fn handle(&mut self, _: Shutdown, _: &mut Context<Self>) -> Self::Result {
        self.driver.close()
    }
}
