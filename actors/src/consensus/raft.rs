//! The Raft actor, which owns openraft, its store and its transport.
//!
//! The actor replicates the proposals of the producers (the actors that run only on the leader). It notifies
//! other actors of applied entries and leadership changes.
//!
//! Each proposal carries the term of its grant. If that term has ended, openraft refuses the proposal and
//! does not append it. The state machine checks the term again when it applies the entry.
//!
//! A storage error stops the openraft instance, but not the process. The actor then reopens the store with
//! exponential backoff and starts a new instance (P8).

pub mod bootstrap;
mod change;
mod coalescing;
mod delegating;
mod election_backoff;
mod finalization;
mod handlers;
mod held_records;
mod joining;
mod maintenance;
pub mod membership;
pub mod network;
mod notify;
mod opening;
mod pipeline;
mod probing;
mod proposing;
mod quorum_log;
mod release_check;
mod report_pace;
mod requests;
pub mod retention;
mod roster;
mod round_trips;
mod serve;
mod settings_record;
mod setup;
mod silence;
mod state_watch;
mod succession;
mod third_vote;
mod trailing;
mod transfer;

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::rc::{self, Rc};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use actix::{
    Actor, ActorFutureExt, AsyncContext, Context, Handler, MessageResult, Recipient, ResponseFuture,
    WrapFuture,
};
use baton_messages::chain::Block;
use baton_messages::cluster::{MemberSettings, MembersChanged, MembershipDenialChanged};
use baton_messages::raft::{
    Applied, BlocksApplied, GetRaftView, LeadershipChanged, LeaseChanged, RaftHealthChanged, RaftView,
    TermApplied,
};
use baton_messages::supervisor::{IntegrityStop, Shutdown};
use baton_messages::types::{Hash, LogIndex, Member, MemberId, Term};
pub use baton_ports::transport;
use baton_storage::backend::StoreError;
use baton_storage::raft_types::TypeConfig;
use baton_storage::{OpenError, Store};
pub use bootstrap::{Bootstrap, Peer};
pub use metrics::Metrics;
use network::{Network, Pulse};
use notify::role;
use opening::{open, released};
use openraft::async_runtime::WatchReceiver;
use openraft::errors::Fatal;
pub use setup::Setup;
pub use silence::silence_limit;
use tracing::{debug, error, warn};
use uuid::Uuid;

use crate::consensus::members::process_voter::Calls;
use crate::consensus::members::protocol::Protocol;
use crate::consensus::members::services::Services;
use crate::consensus::members::shared::{ClusterState, Openraft};
pub use crate::consensus::members::{admit, metrics, removal, validate, wire};

/// Raft settings. The node checks that the durations are consistent with each other when it validates its
/// configuration.
#[derive(Clone, Debug)]
pub struct Config {
    /// This node's entry in the membership.
    pub member: Member,
    /// The settings that this node shares with other members.
    pub settings: MemberSettings,
    /// Interval between heartbeats.
    pub heartbeat_interval: Duration,
    /// Minimum election timeout.
    pub election_timeout_min: Duration,
    /// Maximum election timeout, which is also the duration of the leader's lease.
    pub election_timeout_max: Duration,
    /// Number of log entries between snapshots.
    pub snapshot_after: u64,
    /// Number of log entries that are retained even though the last snapshot covers them.
    pub keep_entries: u64,
    /// Maximum size of the retained log records, in bytes. Block bodies do not count and are not purged.
    pub keep_bytes: u64,
    /// Time after which the leader finalizes an upgrade, if no voter restarts meanwhile.
    pub finalize_after: Duration,
    /// How this node forms or joins a cluster if it has no membership.
    pub bootstrap: Bootstrap,
    /// Random cluster id, used only if this node forms a new cluster.
    pub fresh_cluster: Uuid,
    /// Timeout for requests to other members, such as block fetches, snapshots and forwarded transactions.
    pub question_within: Duration,
    /// Initial delay before the store is reopened. Doubles after each failure, up to `longest_pause`.
    pub reopen_after: Duration,
    pub longest_pause: Duration,
}

/// Recipients of the Raft actor's outgoing messages.
#[derive(Clone, Debug)]
pub struct Links {
    /// Notified of leadership changes.
    pub leadership: Vec<Recipient<LeadershipChanged>>,
    /// Notified when this leader has applied the first entry of its term.
    pub term_applied: Vec<Recipient<TermApplied>>,
    /// Notified when this leader gains or loses its lease.
    pub lease: Recipient<LeaseChanged>,
    /// Notified when log entries have been applied.
    pub applied: Vec<Recipient<Applied>>,
    /// Notified when Raft stops or resumes.
    pub health: Recipient<RaftHealthChanged>,
    /// Notified of membership changes.
    pub members: Vec<Recipient<MembersChanged>>,
    /// Recipients that keep a record of applied blocks, such as the journal. If a recipient's mailbox is
    /// full, the message is dropped, which leaves a gap in that record.
    pub blocks: Vec<Recipient<BlocksApplied>>,
    /// Notified when other members start or stop rejecting this node as a non-member.
    pub standing: Vec<Recipient<MembershipDenialChanged>>,
    /// Ends the process when manual intervention is required.
    pub integrity_stop: Recipient<IntegrityStop>,
}

/// Failure to start an openraft instance.
#[derive(Debug, thiserror::Error)]
enum Error {
    #[error("raft cannot start: {0}")]
    Start(String),
    #[error("the store cannot be opened: {0}")]
    Open(#[from] OpenError),
}

/// The Raft actor.
#[derive(Debug)]
pub struct Raft {
    config: Config,
    links: Links,
    metrics: Metrics,
    store: Store,
    shared: Arc<ClusterState>,
    services: Arc<Services>,
    raft: Option<Openraft>,
    /// Token that shows whether a state machine is still alive. Each state machine holds a clone of the
    /// token.
    ///
    /// A state machine may still apply entries after its openraft instance has shut down. The next instance
    /// therefore waits until the old state machine has dropped its clone.
    machine: Arc<()>,
    /// The reason why no instance is running.
    stop_reason: Option<String>,
    failures: u32,
    /// Generation number of the openraft instance, used to ignore events from earlier instances.
    instance: u64,
    /// Start time of the current instance.
    opened_at: Option<tokio::time::Instant>,
    notified_leadership: Option<LeadershipChanged>,
    notified_term: Option<Term>,
    notified_members: Option<MembersChanged>,
    /// Scales the election timeouts. Preserved across instances.
    backoff: election_backoff::ElectionBackoff,
    /// Whether this node may start an election after an election timeout. Preserved across instances.
    may_campaign: bool,
    /// Whether heartbeats are enabled. Preserved across instances.
    heartbeats: bool,
    /// Whether this leader currently withholds both heartbeats and log entries.
    appends_paused: Arc<AtomicBool>,
    /// Liveness signal of this node's actors.
    pulse: Arc<Pulse>,
    /// The members that get queue entries with the next block.
    trailing: tokio::sync::watch::Sender<trailing::Trailing>,
    lease_held: bool,
    quorum_log: quorum_log::QuorumLog,
    /// The task that runs an early election after the loss of the leader.
    succession: Option<actix::SpawnHandle>,
    /// `None` if only the election timeouts detect a vanished leader.
    silence: silence::SilenceWatch,
    /// The term that this node leads, and the time when it first observed its leadership.
    leads_since: Option<(Term, tokio::time::Instant)>,
    maintenance: maintenance::Maintenance,
    finalization: finalization::Finalization,
    probing: probing::Probing,
    release_checks: release_check::ReleaseChecks,
    /// Members that have not yet replied to this node's last status report.
    reports_in_flight: BTreeSet<MemberId>,
    /// State of the rounds that determine the commit index for reads.
    read_rounds: requests::read_index::ReadRounds,
    /// State of the record of the cluster's settings.
    settings_recorder: settings_record::SettingsRecorder,
    record: third_vote::RecordKeeper,
    /// Tracks which members reject this node as a non-member.
    removal: removal::Removal,
    /// The last `MembershipDenialChanged` notification.
    notified_denial: MembershipDenialChanged,
    /// Names of the voters that are low on disk space. Set only if the remaining voters are too few for a
    /// quorum.
    full: Option<String>,
    /// Hash of the last proposed block.
    appended: Option<Hash>,
    /// The last proposed block, unless its proposal has failed.
    proposed: Rc<RefCell<Option<Arc<Block>>>>,
    /// The last entry that adds to the shared queue: its term, the position at which it ends, and a token that lives
    /// until it is decided.
    adding: Option<(Term, u64, rc::Weak<()>)>,
    proposing: Rc<Cell<bool>>,
    /// Wakes the tasks that wait for the current proposal to finish.
    settled: Rc<tokio::sync::Notify>,
    held_records: held_records::HeldRecords,
    closing: bool,
}

impl Raft {
    /// Creates the actor. openraft starts when the actor starts.
    #[must_use]
    pub fn from_setup(setup: Setup) -> Self {
        let Setup { config, links, metrics, store, protocol, third_vote } = setup;
        let Protocol { services, record_jobs } = protocol;
        let shared = services.cluster.clone();
        let backoff =
            election_backoff::ElectionBackoff::new(config.election_timeout_min, config.election_timeout_max);
        let silence = silence::SilenceWatch::new(&config);
        let finalization =
            finalization::Finalization::new(store.reader().command_version(), config.finalize_after);
        metrics.patience.set(1);
        let mut raft = Self {
            config,
            links,
            metrics,
            store,
            shared,
            services,
            machine: Arc::default(),
            raft: None,
            stop_reason: None,
            failures: 0,
            instance: 0,
            opened_at: None,
            notified_leadership: None,
            notified_term: None,
            notified_members: None,
            backoff,
            may_campaign: true,
            heartbeats: true,
            appends_paused: Arc::default(),
            pulse: Arc::default(),
            trailing: tokio::sync::watch::Sender::default(),
            lease_held: false,
            quorum_log: quorum_log::QuorumLog::default(),
            succession: None,
            silence,
            leads_since: None,
            maintenance: maintenance::Maintenance::default(),
            finalization,
            probing: probing::Probing::default(),
            release_checks: release_check::ReleaseChecks::default(),
            reports_in_flight: BTreeSet::new(),
            read_rounds: requests::read_index::ReadRounds::default(),
            settings_recorder: settings_record::SettingsRecorder::default(),
            record: third_vote::RecordKeeper::new(record_jobs),
            removal: removal::Removal::default(),
            notified_denial: MembershipDenialChanged { stranger_to: None },
            full: None,
            appended: None,
            proposed: Rc::default(),
            adding: None,
            proposing: Rc::default(),
            settled: Rc::default(),
            held_records: held_records::HeldRecords::default(),
            closing: false,
        };
        raft.set_third_vote(third_vote);
        raft
    }

    fn begin_open(&mut self, ctx: &mut Context<Self>) {
        let opening = self.opening();
        ctx.spawn(opening.into_actor(self).map(|raft, this, ctx| this.end_open(raft, ctx)));
    }

    /// Returns a future that waits until the previous openraft instance has released the store, and then
    /// starts a new instance.
    fn opening(&self) -> impl Future<Output = Result<Openraft, Error>> + use<> {
        let calls = Calls {
            transport: self.shared.transport.clone(),
            store: self.store.clone(),
            metrics: self.metrics.clone(),
            rollbacks: self.shared.rollbacks.clone(),
            moved: self.shared.moved.clone(),
            outdated: self.shared.outdated.clone(),
            links: self.shared.links.clone(),
            append_within: self.config.election_timeout_max,
            snapshot_within: self.config.question_within,
        };
        let network = Network {
            calls,
            record: self.shared.record.clone(),
            own: self.shared.id(),
            pledges: self.shared.pledges.clone(),
            awaited: self.shared.awaited.watch(),
            trailing: self.trailing.subscribe(),
            heartbeat: self.config.heartbeat_interval,
            appends_paused: self.appends_paused.clone(),
            pulse: self.pulse.clone(),
        };
        open(
            self.config.clone(),
            (self.links.applied.clone(), self.links.blocks.clone()),
            self.shared.clone(),
            network,
            self.machine.clone(),
        )
    }

    fn end_open(&mut self, raft: Result<Openraft, Error>, ctx: &mut Context<Self>) {
        match raft {
            Ok(raft) if self.closing => {
                ctx.spawn(async move { drop(raft.shutdown().await) }.into_actor(self));
            }
            Ok(raft) => {
                debug!(member = %raft.node_id(), "raft runs");
                let changes = state_watch::spawn(raft.metrics(), self.metrics.clone());
                self.run(raft, ctx);
                self.opened_at = Some(tokio::time::Instant::now());
                if self.stop_reason.take().is_some() {
                    self.links.health.do_send(RaftHealthChanged { trouble: None });
                }
                self.observe(changes, self.instance, ctx);
            }
            Err(error) => self.begin_reopen(error.to_string(), ctx),
        }
    }

    /// Makes `raft` the current instance.
    fn run(&mut self, raft: Openraft, ctx: &mut Context<Self>) {
        self.instance += 1;
        raft.runtime_config().elect(self.may_campaign);
        raft.runtime_config().heartbeat(self.heartbeats);
        self.shared.set_raft(Some(raft.clone()));
        self.raft = Some(raft.clone());
        self.begin_joining(raft, ctx);
    }

    fn end_in_fatal(&mut self, fatal: &Fatal<TypeConfig>, ctx: &mut Context<Self>) {
        if self.closing {
            return;
        }
        error!(%fatal, "raft stopped");
        self.begin_reopen(fatal.to_string(), ctx);
    }

    /// Reopens the store if it has failed.
    ///
    /// This check is needed because openraft notices a store failure only when it writes. While the node
    /// waits to join a cluster, openraft writes nothing.
    fn check_store(&mut self, ctx: &mut Context<Self>) {
        if self.raft.is_some()
            && let Some(cause) = self.store.trouble()
        {
            error!(trouble = %cause, "the store failed: stopping raft");
            self.begin_reopen(cause.to_string(), ctx);
        }
    }

    /// Stops the instance and reopens the store after a delay. The node reports no leader in the meantime.
    fn begin_reopen(&mut self, cause: String, ctx: &mut Context<Self>) {
        if self.closing {
            return;
        }
        let raft = self.raft.take();
        self.instance += 1;
        self.shared.set_raft(None);
        // Reset the backoff only after a stable run, because a store may open and then fail again at once.
        if self.opened_at.take().is_some_and(|at| at.elapsed() > self.config.longest_pause) {
            self.failures = 0;
        }
        self.failures += 1;
        self.notified_term = None;
        self.notify_no_leader();
        let cause = self.store.trouble().map_or(cause, |cause| cause.to_string());
        self.links.health.do_send(RaftHealthChanged { trouble: Some(cause.clone()) });
        self.stop_reason = Some(cause);
        if let Some(cause @ (StoreError::Corrupt(_) | StoreError::Newer(_))) = self.store.trouble() {
            // Do not reopen the store. A reopen can hide corruption. It also cannot make data from a newer
            // version of Baton readable.
            let reason = match cause {
                StoreError::Corrupt(reason) => reason,
                other => other.to_string(),
            };
            return self.links.integrity_stop.do_send(IntegrityStop { reason });
        }
        let pause =
            (self.config.reopen_after * 2u32.pow(self.failures.min(16) - 1)).min(self.config.longest_pause);
        warn!(?pause, "reopening the store after a pause");
        let store = self.store.clone();
        let machine = self.machine.clone();
        let reopened = async move {
            if let Some(raft) = raft {
                let _ = raft.shutdown().await;
            }
            tokio::time::sleep(pause).await;
            released(&machine).await;
            store.reopen().await
        };
        ctx.spawn(reopened.into_actor(self).map(|reopened, this, ctx| match reopened {
            Ok(()) if this.closing => {}
            Ok(()) => {
                this.metrics.reopened.inc();
                this.begin_open(ctx);
            }
            Err(OpenError::Damaged(reason) | OpenError::NewerEntries(reason)) => {
                this.links.integrity_stop.do_send(IntegrityStop { reason });
            }
            Err(error) => this.begin_reopen(error.to_string(), ctx),
        }));
    }
}

impl Actor for Raft {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        if let Some(cluster) = self.store.cluster() {
            self.shared.transport.belongs_to(cluster);
        }
        let shared = Arc::downgrade(&self.shared);
        self.shared.transport.know(Some(Arc::new(move |storage| shared.upgrade()?.name_of(storage))));
        self.shared.transport.serve(Some(serve::serve(&self.services)));
        self.shared.transport.watch(Some(succession::watch(&self.shared, ctx)));
        self.begin_open(ctx);
        ctx.run_interval(self.config.heartbeat_interval, |this, ctx| {
            this.pulse.beat();
            this.check_store(ctx);
            this.check_lease();
            this.log_quorum();
            this.adjust_election_timeouts(ctx);
            this.review_releases(ctx);
            this.run_maintenance(ctx);
            this.maintain_silence_watch(ctx);
            this.review_links(ctx);
        });
    }
}

impl Handler<Shutdown> for Raft {
    type Result = ResponseFuture<()>;

    /// Shuts openraft down, which must happen before the store is closed.
    fn handle(&mut self, _: Shutdown, _: &mut Context<Self>) -> Self::Result {
        self.closing = true;
        self.shared.transport.serve(None);
        self.shared.stop();
        let raft = self.raft.take();
        Box::pin(async move {
            if let Some(raft) = raft {
                let _ = raft.shutdown().await;
            }
        })
    }
}

impl Handler<GetRaftView> for Raft {
    type Result = MessageResult<GetRaftView>;

    fn handle(&mut self, _: GetRaftView, _: &mut Context<Self>) -> Self::Result {
        let id = MemberId::of(self.config.member.storage);
        let Some(raft) = &self.raft else {
            return MessageResult(RaftView { id, ..RaftView::default() });
        };
        let watch = raft.metrics();
        let metrics = watch.borrow_watched().clone();
        let membership = metrics.membership_config.membership();
        let known = |id: MemberId| (id, membership.get_node(&id).cloned().unwrap_or_default());
        let index = |id: Option<_>| LogIndex(id.map_or(0, |id: baton_storage::raft_types::LogId| id.index));
        MessageResult(RaftView {
            id,
            role: role(metrics.state),
            term: Term(metrics.current_term),
            leader: self.shared.live_leader(&metrics).map(known),
            last_log: LogIndex(metrics.last_log_index.unwrap_or(0)),
            committed: index(metrics.local_committed),
            applied: index(metrics.last_applied),
            voters: membership.voter_ids().map(known).collect(),
            learners: membership.non_write_voter_ids().map(known).collect(),
        })
    }
}
