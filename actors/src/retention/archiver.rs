//! The archiver copies signed blocks and snapshots to the [archive].
//!
//! Every member reads the head once a round, and prunes only blocks that it has read back (`release`). The leader uploads
//! new blocks (`upload`). Beside the rounds it rereads the archive (`checking`), and runs one *chore* at a time: a
//! snapshot's upload, or the removal of old objects. All progress is in the archive, so a failover needs no hand-over,
//! and no actor waits for this one.
//!
//! Two writers do no harm. So if the archive stands still, a follower uploads until another member writes again.

mod beginning;
mod checking;
mod chores;
mod cold;
mod idle;
mod release;
mod repair;
mod reporting;
mod retention;
mod upload;

use std::sync::Arc;
use std::time::Duration;

use actix::{
    Actor, ActorFutureExt, AsyncContext, Context, Handler, MailboxError, MessageResult, Recipient,
    SpawnHandle, WrapFuture,
};
use baton_messages::archive::{GetArchiveView, LimitPruning};
use baton_messages::chain::Signer;
use baton_messages::cluster::GetCluster;
use baton_messages::raft::GetRaftView;
use baton_messages::reason::ReasonsFound;
use baton_messages::supervisor::GetSupervisorView;
use baton_messages::types::{Height, MemberId, Role};
use baton_ports::world::World;
use baton_storage::snapshots::SnapshotError;
use baton_storage::{Reader, Snapshots, StoreError};
use bytes::Bytes;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use tokio::time::Instant;
use tracing::{info, warn};

use self::release::Release;
pub use self::retention::Retention;
use self::upload::Upload;
use crate::retention::archive::{self, Archive, Head, Listed};
use crate::support::log_throttle::LogThrottle;

const REPLY_WITHIN: Duration = Duration::from_secs(5);
/// Interval at which the metrics and the limit on pruning are renewed, also while a request hangs.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);
/// Number of rounds after which a failed chore is repeated.
const CHORE_RETRY_ROUNDS: u32 = 10;
/// Number of rounds without progress after which a follower uploads, and after which a leader that has pruned the next
/// block concludes that every member has.
const HELP_AFTER_ROUNDS: u32 = 8;
const SKIP_AFTER_ROUNDS: u32 = 90;
/// Number of rounds for which an object outlives its entry in the head. The round of a second writer may have read the
/// head before, and then lists the object again.
const SWEEP_AFTER_ROUNDS: u32 = 10;
/// Number of rounds between two spot checks.
const SPOT_CHECK_ROUNDS: u32 = 30;

/// Returns the chain's profile and the engine's file, or the reason why this member has none to publish.
pub(crate) type Profile = Arc<dyn Fn() -> Result<(String, Vec<Bytes>), String> + Send + Sync>;

/// The settings and external dependencies of an archiver.
#[derive(Clone)]
pub struct Setup {
    pub archive: Archive,
    /// Time between two rounds.
    pub interval: Duration,
    /// Time for which empty blocks may wait if the store keeps versions.
    pub idle_interval: Duration,
    /// Chain time between two uploaded snapshots.
    pub snapshot_interval: Duration,
    /// Time between the starts of two whole checks, and the bytes per second that one reads.
    pub check_interval: Duration,
    pub check_rate: u64,
    pub retention: Retention,
    pub profile: Profile,
    /// Returns the value for [`Head::moved`].
    pub moved: Arc<dyn Fn() -> Vec<String> + Send + Sync>,
    pub metrics: Metrics,
}

baton_ports::debug_with!(Setup { interval, retention });

/// The archiver's outgoing messages.
#[derive(Clone, Debug)]
pub struct Links {
    /// Tells whether this member leads.
    pub raft: Recipient<GetRaftView>,
    /// Reports the executed height: only executed blocks leave the cluster (P10).
    pub supervisor: Recipient<GetSupervisorView>,
    pub pruning: Recipient<LimitPruning>,
    /// Receives the problems, so that every member's status shows them.
    pub reasons: Recipient<ReasonsFound>,
    /// Reports the other members' first blocks. The member with the oldest blocks makes the first upload.
    pub cluster: Recipient<GetCluster>,
}

/// The member on which the archiver runs.
#[derive(Clone, Debug)]
pub struct Host {
    pub id: MemberId,
    /// The member's public key.
    pub signer: Signer,
    /// The number of blocks that the member keeps. With `None`, no block is released for pruning.
    pub keep_blocks: Option<u64>,
    pub snapshots: Option<Snapshots>,
}

baton_ports::metrics! {
    /// Metrics of the archiver. All are zero without an archive.
    pub struct Metrics {
        prefix "archive" {
            pub height: Gauge => "height", "The last block in the archive";
            pub lag: Gauge => "lag_seconds", "Age of the oldest block that the archive lacks";
            pub snapshot: Gauge => "snapshot_height", "The newest snapshot in the archive";
            pub failing: Gauge => "failing", "1 while this member cannot read or write the archive";
            pub check_age: Gauge => "check_age_seconds", "Time since the last complete check of the archive began, or the first one";
            pub lost: Gauge => "lost_blocks", "Length of the range in which the archive has lost blocks that the leader cannot replace";
            pub repaired: Counter => "repairs", "Lost or damaged parts of the archive that this member has replaced";
        }
    }
}

#[derive(Debug, thiserror::Error)]
enum Error {
    #[error("no reply: {0}")]
    NoReply(#[from] MailboxError),
    #[error(transparent)]
    Archive(#[from] archive::Error),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    Snapshot(#[from] SnapshotError),
    #[error("the snapshot at height {0} is damaged, or was removed for space during its upload")]
    SnapshotGone(Height),
    #[error("cannot archive the chain's profile: {0}")]
    Profile(String),
    #[error("the archive has block {0}, which this member lacks: nothing is uploaded")]
    Ahead(Height),
    #[error("the archive waits for block {0}, whose body or signature this member lacks")]
    Lacks(Height),
    #[error("the empty archive waits for block {0}, which another member has")]
    Older(Height),
    #[error(
        "the archive has another block {0}, so the key signed two: keep it as evidence, and set a new archive.url"
    )]
    Fork(Height),
}

/// The inputs of a round or a chore.
#[derive(Clone, Debug)]
struct Task {
    setup: Setup,
    reader: Reader,
    /// This node's public key. The store has those of other proposers.
    signer: Signer,
    snapshots: Option<Snapshots>,
    own: MemberId,
    /// The source of the other members' first blocks.
    cluster: Recipient<GetCluster>,
}

enum Round {
    /// Another member uploads. The archive may be empty.
    Watched(Box<Option<Head>>),
    Uploaded(Box<Upload>),
}

/// The state of the work beside the rounds. A chore begins only in `Idle`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Chore {
    Idle,
    Running,
    /// The last chore failed less than [`CHORE_RETRY_ROUNDS`] ago.
    BackingOff,
}

/// A change of the head that a chore or a check requests.
#[derive(Clone, Debug)]
enum Done {
    /// An uploaded snapshot, and the last block for which its retention was checked.
    Snapshot(Listed, Height),
    LostSnapshot(Height),
    Check(Box<checking::Step>),
}

/// A problem that lasts until the same work succeeds.
#[derive(Debug, Default)]
struct LastError {
    message: Option<String>,
    throttle: LogThrottle,
}

impl LastError {
    fn set(&mut self, error: Option<&Error>) {
        // The node is stopping, which is no failure of the archive.
        if matches!(error, Some(Error::Store(error)) if error.is_closed())
            || matches!(error, Some(Error::NoReply(MailboxError::Closed)))
        {
            return;
        }
        match (std::mem::replace(&mut self.message, error.map(Error::to_string)), &self.message) {
            (_, Some(error)) if self.throttle.should_log("failed") => {
                warn!(%error, "cannot use the archive: retrying")
            }
            (Some(_), None) => info!("the archive works again"),
            _ => {}
        }
    }
}

#[derive(Debug)]
pub struct Archiver {
    task: Task,
    links: Links,
    world: World,
    began: Instant,
    /// The newest head that was read or written.
    head: Option<Head>,
    /// The leader's position, between two successful rounds.
    upload: Option<Box<Upload>>,
    /// The results of at most one chore and one check, until the head has them.
    done: Vec<Done>,
    release: Release,
    /// The release of blocks and the check, while they run.
    reading: Option<SpawnHandle>,
    spot_checked: Instant,
    /// The newest snapshot of the head whose old objects were removed last.
    swept: Option<Height>,
    /// The head whose old objects are removed next, and the earliest time for that.
    next_sweep: Option<(Head, Instant)>,
    /// The block for which a reachable archive waits, and the number of rounds since.
    stuck_at: Option<Height>,
    stuck_rounds: u32,
    chore: Chore,
    round_error: LastError,
    chore_error: LastError,
    reading_error: LastError,
    /// The problems that the supervisor has received.
    reported: Vec<String>,
}

impl Archiver {
    /// Creates the actor. It reads the store, so it belongs on a thread of its own.
    #[must_use]
    pub fn new(setup: Setup, links: Links, world: World, reader: Reader, host: Host) -> Self {
        let Host { id, signer, keep_blocks, snapshots } = host;
        Self {
            task: Task { setup, reader, signer, snapshots, own: id, cluster: links.cluster.clone() },
            links,
            world,
            began: Instant::now(),
            head: None,
            upload: None,
            done: vec![],
            release: Release::new(keep_blocks),
            reading: None,
            spot_checked: Instant::now(),
            swept: None,
            next_sweep: None,
            stuck_at: None,
            stuck_rounds: 0,
            chore: Chore::Idle,
            round_error: LastError::default(),
            chore_error: LastError::default(),
            reading_error: LastError::default(),
            reported: vec![],
        }
    }

    fn begin_round(&mut self, ctx: &mut Context<Self>) {
        let task = self.task.clone();
        let links = self.links.clone();
        let upload = self.upload.take();
        let done = self.done.clone();
        let began = Instant::now();
        let stuck_rounds = self.stuck_rounds;
        let results = done.len();
        let owed_from = self.head.as_ref().map(Head::owed_from);
        let now = self.world.now();
        let round = async move {
            let role = links.raft.send(GetRaftView).timeout(REPLY_WITHIN).await?.role;
            let view = links.supervisor.send(GetSupervisorView).timeout(REPLY_WITHIN).await?;
            let leads = role == Role::Leader && !view.lease_lapsed;
            if !leads {
                let head = match task.setup.archive.head().await {
                    Err(archive::Error::Missing(_)) => None,
                    head => Some(head?.of(task.reader.genesis())?),
                };
                let wrote_last = upload.as_ref().is_some_and(|upload| Some(&upload.head) == head.as_ref());
                if !wrote_last && stuck_rounds < HELP_AFTER_ROUNDS {
                    return Ok(Round::Watched(Box::new(head)));
                }
            }
            let may_skip = leads && stuck_rounds >= SKIP_AFTER_ROUNDS;
            Ok(Round::Uploaded(task.upload(upload, view.executed, done, owed_from, may_skip, now).await?))
        };
        ctx.spawn(round.into_actor(self).map(move |round: Result<Round, Error>, this, ctx| {
            this.done.drain(..if round.is_ok() { results } else { 0 });
            this.end_round(round, began, ctx);
        }));
    }

    fn end_round(&mut self, round: Result<Round, Error>, began: Instant, ctx: &mut Context<Self>) {
        self.round_error.set(round.as_ref().err());
        let mut pause = self.task.setup.interval.saturating_sub(began.elapsed());
        let mut next = None;
        match round {
            Ok(Round::Watched(head)) => {
                let head = *head;
                next = Some(head.as_ref().map_or(Height(0), |head| head.last).next());
                self.head = head;
                self.chore_error.message = None;
            }
            Ok(Round::Uploaded(upload)) => {
                self.head = Some(upload.head.clone()).filter(|head| head.last > Height(0));
                if upload.has_backlog {
                    pause = Duration::ZERO;
                } else {
                    self.begin_chore(ctx);
                }
                self.upload = Some(upload);
            }
            Err(Error::Lacks(height)) => next = Some(height),
            // The wait continues while the other members' first blocks move.
            Err(Error::Older(_)) => next = Some(Height(1)),
            Err(_) => {}
        }
        if self.round_error.message.is_none() {
            self.begin_reading(ctx);
        } else if let Some(reading) = self.reading.take() {
            // The request for a large object would outlast the outage by minutes.
            ctx.cancel_future(reading);
        }
        if self.head.as_ref().is_some_and(|head| self.task.is_idle(head, self.world.now())) {
            next = None;
        }
        let next = next.filter(|next| *next < self.task.reader.tip().height);
        let is_stuck = next.is_some() && std::mem::replace(&mut self.stuck_at, next) == next;
        self.stuck_rounds = if is_stuck { self.stuck_rounds.saturating_add(1) } else { 0 };
        ctx.run_later(pause, Self::begin_round);
    }

    fn begin_reading(&mut self, ctx: &mut Context<Self>) {
        let is_busy = self.reading.is_some() || self.done.iter().any(|done| matches!(done, Done::Check(_)));
        if is_busy {
            return;
        }
        let Some(head) = self.head.clone() else { return };
        let task = self.task.clone();
        let mut release = self.release;
        let now = self.world.now();
        let checks = self.upload.is_some();
        let spots = checks && self.spot_checked.elapsed() >= task.setup.interval * SPOT_CHECK_ROUNDS;
        let reading = async move {
            let released = task.release(&mut release, &head).await;
            (release, released, if checks { task.check(head, now, spots).await } else { Ok(None) })
        };
        self.reading =
            Some(ctx.spawn(reading.into_actor(self).map(move |(release, released, step), this, _| {
                this.reading_error.set(released.as_ref().err().or(step.as_ref().err()));
                this.release = release;
                this.reading = None;
                if spots && step.is_ok() {
                    this.spot_checked = Instant::now();
                }
                this.done.extend(step.ok().flatten().map(|step| Done::Check(Box::new(step))));
            })));
    }

    fn begin_chore(&mut self, ctx: &mut Context<Self>) {
        if self.chore != Chore::Idle || self.done.iter().any(|done| !matches!(done, Done::Check(_))) {
            return;
        }
        let Some(head) = self.head.clone() else { return };
        let newest = |head: &Head| head.snapshots.last().map(|listed| listed.height);
        let now = Instant::now();
        if self.next_sweep.is_none() && self.swept != newest(&head) {
            self.next_sweep = Some((head.clone(), now + self.task.setup.interval * SWEEP_AFTER_ROUNDS));
        }
        let earlier = self.next_sweep.clone().filter(|(_, due)| *due <= now).map(|(earlier, _)| earlier);
        let sweeps = earlier.is_some();
        let task = self.task.clone();
        let has_failed = self.chore_error.message.is_some();
        self.chore = Chore::Running;
        let chore = async move {
            // A removal that fails must not keep new snapshots out.
            match (task.upload_due_snapshot(&head, has_failed).await?, earlier) {
                (None, Some(earlier)) => task.sweep(&head, &earlier).await,
                (done, _) => Ok(done),
            }
        };
        ctx.spawn(chore.into_actor(self).map(move |done: Result<_, Error>, this, ctx| {
            this.chore_error.set(done.as_ref().err());
            this.chore = if done.is_ok() { Chore::Idle } else { Chore::BackingOff };
            match done {
                Ok(Some(done)) => this.done.push(done),
                Ok(None) if sweeps => {
                    this.swept = this.next_sweep.take().and_then(|(earlier, _)| newest(&earlier));
                }
                Ok(None) => {}
                Err(_) => {
                    ctx.run_later(this.task.setup.interval * CHORE_RETRY_ROUNDS, |this, _| {
                        this.chore = Chore::Idle;
                    });
                }
            }
        }));
    }
}

impl Actor for Archiver {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        self.begin_round(ctx);
        ctx.run_interval(REPORT_INTERVAL, Self::report);
    }
}

impl Handler<GetArchiveView> for Archiver {
    type Result = MessageResult<GetArchiveView>;

    fn handle(&mut self, _: GetArchiveView, _: &mut Context<Self>) -> Self::Result {
        MessageResult(self.view())
    }
}
