//! The supervisor decides whether this node produces blocks and which member should lead.
//!
//! It is the only actor that starts and stops the producers (DA submitter, executor and reaper). Its inputs
//! are leadership changes, the health of this node's components, and each member's periodic status report (a
//! `Condition`). Its outputs are grants for the producers, commands for Raft, and this node's own status
//! report.
//!
//! The rules are in submodules: the choice of leader and voters in `policy`, grants in [`plan`], candidacy in
//! [`election`], hand-offs in [`handoff`], and stall detection in `duty` and [`watchdog`].
//! Losing leadership never ends the process (P8).

mod control;
pub mod da;
mod duty;
pub mod election;
pub mod eligibility_log;
mod handlers;
pub mod handoff;
mod leading;
mod metrics;
mod pace;
pub mod peers;
pub mod plan;
mod policy;
mod roster;
mod settings;
mod spans;
mod standing;
mod takeover;
pub mod timeline;
mod verdict;
pub mod watchdog;

#[doc(hidden)]
pub use self::eligibility_log as outlook;

use std::time::Duration;

use actix::{Actor, ActorFutureExt, AsyncContext, Context, Recipient, WrapFuture};
use baton_messages::cluster::{
    BroadcastCondition, Campaign, CollectDaHeads, Condition, HandOffError, HandedOff, Heartbeats,
    StartElection, TransferLeadership,
};
use baton_messages::da::CollectDaReadings;
use baton_messages::engine::Work;
use baton_messages::mutation::{Mutation, planted};
use baton_messages::reason::Kind;
use baton_messages::settings::{ClusterSettings, Conflict};
use baton_messages::signer::GetSignerView;
use baton_messages::supervisor::{CheckAgain, IntegrityStop, LeadershipAudited, StartProducing};
use baton_messages::tips::TipDoubted;
use baton_messages::types::{Grant, Hash, Height, LogIndex, MemberId, Role, Term, Timestamp};
pub use baton_ports::health::{Check, Checked, NOT_A_VOTER};
use baton_storage::{Reader, Store};
use tokio::sync::oneshot;
use tokio::time::Instant;
use tracing::{Span, debug, error, info, warn};

use crate::leadership::child::Child;
use crate::support::log_throttle::LogThrottle;
use crate::world::World;
use da::DaWatch;
use election::Gate;
use eligibility_log::{EligibilityChange, EligibilityLog};
use handoff::HandOver;
pub use metrics::{ByCause, ByMember, ByOutcome, ByPart, ByStage, Metrics};
use peers::{Moment, Peers, Position, Times};
use plan::{Action, Part, Plan};
pub use takeover::Takeover;
use takeover::takeover_obstacle;
use timeline::Timeline;
use watchdog::{ABDICATION_PAUSE, HeartbeatPause, StallWatch, StorageWatch};

/// A named factory for an actor that runs only while this node holds a grant.
pub struct Producer {
    name: &'static str,
    start: Box<dyn Fn(StartProducing) -> Child>,
}

impl Producer {
    /// Creates a producer. For each grant, the supervisor calls `start` on the supervisor's thread.
    pub fn new(name: &'static str, start: impl Fn(StartProducing) -> Child + 'static) -> Self {
        Self { name, start: Box::new(start) }
    }
}

baton_ports::debug_with!(Producer { name });

/// Supervisor settings.
#[derive(Clone, Debug)]
pub struct Config {
    /// Interval between checks of whether a producer has terminated and whether the signer is healthy.
    pub look_after: Duration,
    /// Raft's heartbeat interval and election timeouts.
    pub times: Times,
    /// Whether this node is a witness, which never produces blocks.
    pub witness: bool,
    /// Height and hash of the last block of an imported chain that this cluster continues. Production waits
    /// until this block is stored.
    pub begins_after: Option<(Height, Hash)>,
    /// RPC address advertised to the other members.
    pub rpc: String,
    /// Transaction intake address advertised to the other members.
    pub intake: String,
    /// This node's values of the settings that must be equal on all members.
    pub settings: ClusterSettings,
    /// Maximum duration of one storage operation before the disk counts as stalled (hazard E3).
    pub disk_limit: Duration,
    /// Maximum time that a due block may remain unproduced before the leader counts as stalled (hazard L3).
    pub stalled_after: Duration,
    /// Time without DA progress after which the leader polls the other members for their DA heights.
    pub da_limit: Duration,
    /// Interval between those polls.
    pub da_every: Duration,
    /// Timeout for preparing a hand-off, up to the transfer request to Raft.
    pub hand_over_within: Duration,
    /// Timeout for a producer to finish its last block. The same timeout then applies to its termination.
    pub stop_within: Duration,
    /// Timeout for replies from other actors.
    pub reply_within: Duration,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            look_after: Duration::from_millis(500),
            times: Times::default(),
            witness: false,
            begins_after: None,
            rpc: String::new(),
            intake: String::new(),
            settings: ClusterSettings::default(),
            disk_limit: Duration::from_millis(500),
            stalled_after: Duration::from_secs(5),
            da_limit: Duration::from_secs(60),
            da_every: Duration::from_secs(6),
            hand_over_within: Duration::from_secs(5),
            stop_within: Duration::from_secs(2),
            reply_within: Duration::from_secs(5),
        }
    }
}

/// State that the supervisor reads directly, without messages.
pub struct Sources {
    pub member: MemberId,
    /// The store's boot counter, which rises with each restart.
    pub boot: u64,
    /// Highest command version that this node can apply.
    pub command_version: u8,
    /// Read access to the chain and the log position.
    pub reader: Reader,
    /// Returns the duration of the storage thread's current operation, or `None` if the thread is idle.
    pub busy_for: Box<dyn Fn() -> Option<Duration>>,
    /// Returns the timestamp that a block would get now.
    pub now: Box<dyn Fn() -> Timestamp>,
}

impl Sources {
    /// Creates the sources from a store and a clock.
    #[must_use]
    pub fn of(store: &Store, world: World) -> Self {
        let identity = store.identity();
        let busy = store.clone();
        Self {
            member: MemberId::of(identity.storage),
            boot: identity.boot,
            command_version: store.known_command_version(),
            reader: store.reader(),
            busy_for: Box::new(move || busy.stats().busy_since.map(|since| since.elapsed())),
            now: Box::new(move || world.now()),
        }
    }
}

baton_ports::debug_with!(Sources { member, boot });

/// The supervisor's outgoing messages to Raft.
#[derive(Clone, Debug)]
pub struct ClusterLinks {
    /// Sends this node's status report to the other members.
    pub tell: Recipient<BroadcastCondition>,
    /// Sets whether an election timeout makes this node a candidate.
    pub campaign: Recipient<Campaign>,
    /// Starts an election immediately.
    pub stand: Recipient<StartElection>,
    /// Enables or disables heartbeats.
    pub heartbeats: Recipient<Heartbeats>,
    /// Transfers leadership to another voter.
    pub transfer: Recipient<TransferLeadership>,
    /// Polls the members for their DA heights.
    pub ask_da: Recipient<CollectDaHeads>,
}

/// The supervisor's outgoing messages. Producers are not listed, because the supervisor starts them itself.
#[derive(Clone, Debug)]
pub struct Links {
    /// Ends the process when manual intervention is required.
    pub integrity_stop: Recipient<IntegrityStop>,
    /// Messages to Raft.
    pub cluster: ClusterLinks,
    /// Reports whether the guard refuses to sign. `None` on a witness.
    pub signer_view: Option<Recipient<GetSignerView>>,
    /// Recipients that record leadership changes.
    pub audit: Vec<Recipient<LeadershipAudited>>,
}

/// The supervisor actor.
#[derive(Debug)]
pub struct Supervisor {
    config: Config,
    links: Links,
    metrics: Metrics,
    sources: Sources,
    /// Producers in start order. The producer that handles a block last is started first.
    producers: Vec<Producer>,
    running: Vec<Child>,
    began: Instant,
    plan: Plan,
    /// The kinds that the metrics show.
    exported: Option<Vec<Kind>>,
    duty: duty::Duty,
    pace: Option<pace::Pace>,
    peers: Peers,
    gate: Gate,
    storage: StorageWatch,
    stall: StallWatch,
    da: DaWatch,
    posting: da::Posting,
    collect_readings: Option<Recipient<CollectDaReadings>>,
    roster: roster::Upkeep,
    silence: HeartbeatPause,
    /// The disk space that the disk watch last reported.
    space: baton_messages::cluster::DiskSpace,
    timeline: Timeline,
    /// Tracing span of the failover in progress.
    failover: Span,
    leader: Option<MemberId>,
    /// The settings hash that a leader last reported. `None` if it was a witness, or if this node has led since.
    leader_settings: Option<Hash>,
    /// The difference between this node's rules and the record.
    conflict: Option<Conflict>,
    /// The lookout's last verdict.
    doubt: TipDoubted,
    hand_over: Option<HandOver>,
    /// Number of hand-offs started, used to ignore replies that belong to an earlier hand-off.
    hand_overs: u64,
    /// Reply channel for the operator's hand-off request.
    hand_off_reply: Option<oneshot::Sender<Result<HandedOff, HandOffError>>>,
    /// Progress of the last block before a hand-off:
    ///
    /// - `None`: the producers have not been asked to finish.
    /// - `Some(None)`: they are still working on the block.
    /// - `Some(Some(finished))`: the wait is over, and `finished` is true if they completed the block in
    ///   time.
    finishing: Option<Option<bool>>,
    /// Time since which this node has been leader without being eligible.
    unfit_since: Option<Moment>,
    /// Reason why this ineligible leader cannot hand off.
    waits_for: Option<String>,
    /// Throttles the warning that no member can take over.
    obstacle_log: LogThrottle,
    /// Decides when to log changes of this node's eligibility.
    eligibility_log: EligibilityLog,
    /// Summary of the last status report sent to the other members.
    last_summary: Option<StatusSummary>,
    /// Reason why the executor is paused.
    pause: Option<String>,
    /// The slow block on which the engine is working.
    work: Option<Work>,
    /// Whether a block is due, as reported by the executor.
    due: bool,
    /// Name of a member that considers this node removed from the cluster.
    stranger_to: Option<String>,
    /// Term in which a quorum stopped acknowledging this leader.
    lapsed: Option<Term>,
    da_trouble: Option<String>,
    /// The DA layer's limit on transaction bytes per block. Set only if it is lower than the configured
    /// limit.
    max_block_bytes: Option<usize>,
    last_seen: Option<(Term, Role)>,
    /// Term and leader of the last log line about leadership.
    logged_leader: Option<(Term, MemberId)>,
    /// Reply channels of pending shutdown requests.
    shutdown: Vec<oneshot::Sender<()>>,
    closing: bool,
}

/// The parts of the status report that are urgent. When one of them changes, a report is sent immediately.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct StatusSummary {
    eligible: bool,
    producing: bool,
    closing: bool,
    silent: bool,
    /// Whether the leader has stopped producing. The leader may then be waiting to hand off to this node,
    /// once this node has caught up.
    leader_stopped: bool,
    /// This node's last log index. Set only if the leader has stopped producing and this node has executed
    /// the tip. A leader that is handing off thus learns immediately that this node has caught up.
    caught_up_at: Option<LogIndex>,
}

impl Supervisor {
    /// Creates a supervisor. `producers` is in start order: the producer that handles a block last comes
    /// first.
    #[must_use]
    pub fn new(
        config: Config,
        links: Links,
        metrics: Metrics,
        sources: Sources,
        producers: Vec<Producer>,
    ) -> Self {
        let times = config.times;
        let mut plan = Plan::new();
        if config.witness {
            plan.health_changed(Part::Witness, Some("this node has no engine and no key".to_owned()));
        }
        if let Some(waits) = takeover_obstacle(config.begins_after, &sources.reader) {
            plan.health_changed(Part::Takeover, Some(waits.to_string()));
        }
        Self {
            links,
            metrics,
            sources,
            producers,
            running: Vec::new(),
            began: Instant::now(),
            plan,
            exported: None,
            duty: duty::Duty::default(),
            pace: None,
            peers: Peers::default(),
            gate: Gate::new(times),
            storage: StorageWatch::new(config.disk_limit),
            stall: StallWatch::new(config.stalled_after, times.election_max * ABDICATION_PAUSE),
            da: DaWatch::new(config.da_limit, config.da_every),
            posting: da::Posting::default(),
            collect_readings: None,
            roster: roster::Upkeep::default(),
            silence: HeartbeatPause::new(times),
            space: baton_messages::cluster::DiskSpace::Enough,
            timeline: Timeline::default(),
            failover: Span::none(),
            leader: None,
            leader_settings: None,
            conflict: None,
            doubt: TipDoubted::default(),
            hand_over: None,
            hand_overs: 0,
            hand_off_reply: None,
            finishing: None,
            unfit_since: None,
            waits_for: None,
            obstacle_log: LogThrottle::default(),
            eligibility_log: EligibilityLog::default(),
            last_summary: None,
            pause: None,
            due: true,
            work: None,
            lapsed: None,
            stranger_to: None,
            da_trouble: None,
            max_block_bytes: None,
            last_seen: None,
            logged_leader: None,
            shutdown: Vec::new(),
            closing: false,
            config,
        }
    }

    fn now(&self) -> Moment {
        self.began.elapsed()
    }

    fn position(&self) -> Position {
        let last_log = self.sources.reader.last_log().unwrap_or_default();
        Position { last_log, tip: self.sources.reader.tip().height }
    }

    /// Returns the current term if this node is the leader.
    fn leads(&self) -> Option<Term> {
        let (term, role) = self.plan.role();
        (role == Role::Leader).then_some(term)
    }

    /// Returns whether this node leads but no quorum acknowledges it.
    fn lease_lapsed(&self) -> bool {
        self.lapsed.is_some() && self.lapsed == self.leads()
    }

    fn act(&mut self, actions: Vec<Action>, ctx: &mut Context<Self>) {
        for action in actions {
            match action {
                Action::StartProducers(grant) => self.start_producers(grant),
                Action::StopProducers(reason) => self.begin_stop(&reason.to_string(), ctx),
            }
        }
    }

    fn start_producers(&mut self, grant: Grant) {
        self.pause = None;
        self.due = true;
        self.finishing = None;
        self.metrics.grants.inc();
        self.metrics.producing.set(1);
        let granted = self.timeline.granted(self.now(), grant.term);
        self.failover.clone().in_scope(|| {
            info!(term = grant.term.0, "starting to produce blocks");
            self.end_stage(granted);
        });
        // Start the producers inside the failover span, so that their work is traced to this failover.
        let failover = self.failover.clone();
        let message = StartProducing { grant };
        let start = || self.producers.iter().map(|producer| (producer.start)(message)).collect();
        self.running = failover.in_scope(start);
        if self.max_block_bytes.is_some() {
            self.notify_producers();
        }
    }

    /// Stops the producers. The plan issues no new grant until they have all terminated.
    fn begin_stop(&mut self, reason: &str, ctx: &mut Context<Self>) {
        info!(%reason, "stopping block production");
        if planted(Mutation::ExitOnDemotion) {
            self.links.integrity_stop.do_send(IntegrityStop { reason: reason.to_owned() });
        }
        self.metrics.stops.inc();
        self.metrics.producing.set(0);
        let children = std::mem::take(&mut self.running);
        self.wait_for_end(children, ctx);
    }

    fn wait_for_end(&mut self, children: Vec<Child>, ctx: &mut Context<Self>) {
        let limit = self.config.stop_within;
        let stopping = futures::future::join_all(children.into_iter().map(|child| child.stop_within(limit)));
        ctx.spawn(stopping.into_actor(self).map(move |ends, this, ctx| {
            let left: Vec<Child> = ends.into_iter().filter_map(Result::err).collect();
            if left.is_empty() {
                return this.end_stop(ctx);
            }
            for child in &left {
                this.metrics.slow_stops.inc();
                error!(
                    producer = child.name(),
                    ?limit,
                    "a producer has not stopped: this node produces no blocks until it has"
                );
            }
            this.wait_for_end(left, ctx);
        }));
    }

    fn end_stop(&mut self, ctx: &mut Context<Self>) {
        debug!("the producers have stopped");
        // The DA submitter has stopped, so its last report is stale.
        self.da_trouble = None;
        let actions = self.plan.producers_ended();
        self.act(actions, ctx);
        self.end_close(ctx);
        self.end_shutdown(ctx);
        self.review(ctx);
    }

    /// Wakes paused producers, because the cause of the pause may have ended.
    fn check_again(&self) {
        if self.pause.is_some() {
            self.notify_producers();
        }
    }

    fn notify_producers(&self) {
        let message = CheckAgain { max_block_bytes: self.max_block_bytes };
        self.running.iter().for_each(|child| child.check_again(message));
    }

    fn check_producers(&mut self, ctx: &mut Context<Self>) {
        if let Some(ended) = self.running.iter().find(|child| child.has_ended()) {
            error!(producer = ended.name(), "a producer stopped unexpectedly: restarting all producers");
            let reason = format!("the {} stopped unexpectedly", ended.name());
            self.plan.producers_stopping();
            self.begin_stop(&reason, ctx);
        }
    }

    fn health(&mut self, part: Part, trouble: Option<String>, ctx: &mut Context<Self>) {
        self.found(part.kind(), trouble, ctx);
    }

    /// Applies a watchdog's result if it reports a change.
    fn health_if_changed(&mut self, part: Part, change: watchdog::Change, ctx: &mut Context<Self>) {
        if let Some(trouble) = change {
            self.health(part, trouble.map(|trouble| trouble.to_string()), ctx);
        }
    }

    /// Reads the operator's pause from the applied log and updates the plan.
    fn follow_pause(&mut self) {
        let pause = self.sources.reader.pause();
        if self.plan.pause() == pause.as_deref() {
            return;
        }
        match pause.as_deref() {
            Some(reason) => info!(reason, "an operator paused block production"),
            None => info!("an operator resumed block production"),
        }
        self.metrics.paused.set(i64::from(pause.is_some()));
        self.plan.pause_changed(pause.as_deref().map(str::to_owned));
    }

    /// Re-evaluates elections, hand-offs and eligibility after a state change.
    fn review(&mut self, ctx: &mut Context<Self>) {
        self.review_election();
        self.review_hand_over(ctx);
        self.review_fitness(ctx);
        self.report_if_changed();
    }

    /// Runs the periodic health checks and sends a status report, once per heartbeat interval.
    fn tick(&mut self, ctx: &mut Context<Self>) {
        let now = self.now();
        if self.leads().is_some() {
            self.timeline.sign(now);
        }
        // A newly installed Raft snapshot may have set or cleared the operator's pause.
        self.follow_pause();
        if self.plan.pause().is_some() && self.timeline.expects_no_block() {
            // End the failover now, without a first block, so that the pause does not count as failover time.
            self.failover = Span::none();
        }
        let busy_for = (self.sources.busy_for)();
        let mut hangs = self.storage.look(now, busy_for);
        let is_recovering = hangs.is_none() && self.storage.is_in_trouble();
        if is_recovering && self.leads().is_some() && self.best(handoff::Why::Unfit).is_err() {
            hangs = self.storage.answers(busy_for);
        }
        self.health_if_changed(Part::Storage, hangs, ctx);
        self.review_duty(ctx);
        let lacks = self.sources.reader.complete_from() > self.sources.reader.initial_height();
        let lacks =
            lacks.then(|| format!("fetching old blocks: {} left", self.sources.reader.bodies_missing()));
        let outside = self.leads().is_some() && self.peers.own().is_some() && !self.peers.is_voter();
        let outside = outside.then(|| "this leader is no longer a voter".to_owned());
        let stranger = self.stranger_to.as_ref().map(|by| format!("{NOT_A_VOTER}, according to {by}"));
        let outside = outside.or(stranger);
        if outside.is_some() != self.plan.parts().any(|part| part == Part::Vote) {
            self.health(Part::Vote, outside, ctx);
        }
        match lacks {
            Some(lacks) if self.plan.trouble(Part::Bodies).is_some() => {
                self.plan.describe(Part::Bodies, &lacks)
            }
            None if self.plan.trouble(Part::Bodies).is_none() => {}
            lacks => self.health(Part::Bodies, lacks, ctx),
        }
        self.review_takeover(ctx);
        self.review_settings(ctx);
        self.export_kinds();
        self.log_eligibility(now);
        self.metrics.set_contact_ages(self.peers.ages(now));
        self.review_da(ctx);
        self.review_pace(ctx);
        self.review_roster(ctx);
        self.review(ctx);
        self.report_status();
    }

    fn log_eligibility(&mut self, now: Moment) {
        if self.closing {
            return;
        }
        let Some(news) = self.eligibility_log.look(now, self.plan.parts()) else { return };
        let reasons = self.plan.reasons().join("; ");
        match news {
            // Removal from the cluster is logged separately.
            EligibilityChange::Unfit { .. } if self.stranger_to.is_some() => {}
            EligibilityChange::Unfit { .. } if self.leads().is_some() && self.differs_in_settings_only() => {
                info!("this leader produces blocks until a member with the cluster's settings can: {reasons}")
            }
            EligibilityChange::Unfit { .. } if self.plan.grant().is_some() => {
                warn!("this leader is not eligible, and hands over if another member is: {reasons}")
            }
            EligibilityChange::Unfit { .. } if self.leads().is_some() => {
                warn!("this leader cannot produce blocks: {reasons}")
            }
            EligibilityChange::Unfit { by_itself: true } => {
                info!("this node cannot take over leadership yet: {reasons}")
            }
            EligibilityChange::Unfit { by_itself: false } => {
                warn!("this node cannot take over leadership: {reasons}")
            }
            EligibilityChange::Fit => info!("this node can take over leadership"),
        }
    }

    fn condition(&self) -> Condition {
        let (term, _) = self.plan.role();
        let position = self.position();
        // Report only log entries that survive a power loss. Other members remember the reported end of the
        // log. They treat a shorter log in a later report as proof that this node's disk was rolled back.
        let (last_log_term, last_log) = self.sources.reader.durable_log().unwrap_or_default();
        let mut reasons = self.reasons();
        reasons.truncate(MAX_REASONS);
        reasons.iter_mut().for_each(verdict::shorten);
        Condition {
            member: self.sources.member,
            boot: self.sources.boot,
            term,
            reasons,
            witness: self.config.witness,
            closing: self.closing,
            silent: self.silence.is_on(),
            producing: self.plan.grant().is_some(),
            tip: position.tip,
            executed: self.plan.executed(),
            last_log,
            last_log_term,
            first_body: self.sources.reader.complete_from(),
            command_version: self.sources.command_version,
            config: self.reported_settings(),
            rpc: self.config.rpc.clone(),
            intake: self.config.intake.clone(),
            space: self.space,
            has_ended: false,
        }
    }

    fn summary(&self) -> StatusSummary {
        let within = self.config.times.election_max;
        let leader = self.leader.filter(|leader| *leader != self.sources.member);
        let report = leader.and_then(|leader| self.peers.recent(leader, self.now(), within));
        let leader_stopped = report.is_some_and(|report| !report.producing);
        let position = self.position();
        let is_caught_up = leader_stopped && self.plan.executed() == position.tip;
        StatusSummary {
            eligible: self.is_in_order(),
            producing: self.plan.grant().is_some(),
            closing: self.closing,
            silent: self.silence.is_on(),
            leader_stopped,
            caught_up_at: is_caught_up.then_some(position.last_log.1),
        }
    }

    fn report_if_changed(&mut self) {
        if self.last_summary != Some(self.summary()) {
            self.report_status();
        }
    }

    fn report_status(&mut self) {
        self.last_summary = Some(self.summary());
        // If the mailbox is full, drop the report. The next one follows after a heartbeat interval.
        let _ = self.links.cluster.tell.try_send(BroadcastCondition(self.condition()));
    }
}

#[doc(hidden)]
pub use self::NOT_A_VOTER as NO_SAY;

/// Ineligibility reason for a member whose settings differ from the cluster's. `baton cluster status` shows
/// the differences.
pub const DIFFERS: &str = "this node's settings differ from the cluster's";

#[doc(hidden)]
pub use baton_ports::health::NEEDS_LEADER;

/// Maximum number of reasons in a status report.
const MAX_REASONS: usize = 8;
const MAX_REASON_BYTES: usize = 200;

impl Actor for Supervisor {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        self.follow_pause();
        self.review_settings(ctx);
        ctx.run_interval(self.config.look_after, |this, ctx| {
            this.check_producers(ctx);
            this.begin_signer_check(ctx);
        });
        ctx.run_interval(self.config.times.heartbeat, Self::tick);
    }
}
