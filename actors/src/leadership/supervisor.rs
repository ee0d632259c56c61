//! The supervisor decides whether this node produces blocks and which member should lead.
//!
//! It is the only actor that starts and stops the producers (DA submitter, executor and reaper). Its inputs
//! are leadership changes, the health of this node's components, and each member's periodic status report (a
//! `Condition`). Its outputs are grants for the producers, commands for Raft, and this node's own status
//! report.
//!
//! The rules are in submodules: the choice of leader and voters in `policy`, grants in [`plan`], candidacy in
//! [`election`], hand-offs in [`handoff`], and stall detection in `duty` and [`watchdog`].
//! `role`, `producers`, `leading` and `step_down` carry out their decisions.
//! Losing leadership never ends the process (P8).

mod candidate;
mod checks;
mod control;
pub mod da;
mod duty;
pub mod election;
pub(crate) mod eligibility_log;
mod failover_trace;
mod handlers;
pub mod handoff;
mod leading;
mod log_target;
mod metrics;
mod pace;
pub mod peers;
pub mod plan;
mod policy;
mod producers;
mod report;
mod role;
mod roster;
mod settings;
mod setup;
mod shutdown;
mod step_down;
mod takeover;
pub mod timeline;
mod verdict;
pub mod watchdog;

use std::time::Duration;

use actix::{Actor, AsyncContext, Context, Recipient};
use baton_messages::cluster::{
    BroadcastCondition, Campaign, CollectDaHeads, Heartbeats, StartElection, TransferLeadership,
};
use baton_messages::da::{CollectDaReadings, CollectDaTrials};
use baton_messages::pace::SurveyStepTimes;
use baton_messages::repair::RepairMembers;
use baton_messages::settings::ClusterSettings;
use baton_messages::signer::GetSignerView;
use baton_messages::supervisor::{IntegrityStop, LeadershipAudited, StartProducing};
use baton_messages::tips::TipDoubted;
use baton_messages::types::{Hash, Height, MemberId, Timestamp};
use baton_ports::health::Part;
use baton_ports::world::World;
use baton_storage::{Reader, Store};
use tokio::time::Instant;
use tracing::info;

pub use self::metrics::{ByPart, Metrics};
use self::peers::{Moment, Peers, Position, Times};
use self::plan::Plan;
pub use self::setup::Setup;
pub use self::takeover::Takeover;
use self::takeover::takeover_obstacle;
use crate::leadership::child::Child;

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

    /// Starts the actor for a grant, on the caller's thread.
    #[must_use]
    pub fn start(&self, message: StartProducing) -> Child {
        (self.start)(message)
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
        let busy = store.reader();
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
    /// Compares what the members can read from DA.
    pub collect_da_readings: Recipient<CollectDaReadings>,
    /// Finds a member that can post, if DA refuses the leader.
    pub collect_da_trials: Recipient<CollectDaTrials>,
    /// Collects the times that the other members take for a block.
    pub survey_times: Recipient<SurveyStepTimes>,
    /// Carries out the repairs that a roster requires.
    pub repair: Recipient<RepairMembers>,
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

/// The supervisor actor. The state of each job is private to the module that does the job.
#[derive(Debug)]
pub struct Supervisor {
    config: Config,
    links: Links,
    metrics: Metrics,
    sources: Sources,
    began: Instant,
    plan: Plan,
    peers: Peers,
    /// The tip verifier's last verdict.
    doubt: TipDoubted,
    role: role::RoleState,
    producers: producers::Producers,
    hand_offs: leading::HandOffs,
    step_down: step_down::StepDown,
    shutdown: shutdown::ShutdownState,
    roster: roster::RosterState,
    /// The number of recent blocks that a leader reads.
    replay_window: u64,
    duty: duty::Duty,
    da: da::DaHealth,
    settings_check: settings::SettingsCheck,
    failover: failover_trace::FailoverTrace,
    reporting: report::Reporting,
    pace: pace::SpeedCheck,
}

impl Supervisor {
    /// Creates a supervisor.
    #[must_use]
    pub fn from_setup(setup: Setup) -> Self {
        let Setup {
            config,
            links,
            metrics,
            sources,
            producers,
            block_time,
            lazy_interval,
            repair_audit,
            replay_window,
            hold_queue,
            verifies_tip,
        } = setup;
        let mut plan = Plan::new();
        if config.witness {
            plan.health_changed(Part::Witness, Some("this node has no engine and no key".to_owned()));
        }
        if let Some(waits) = takeover_obstacle(config.begins_after, &sources.reader) {
            plan.health_changed(Part::Takeover, Some(waits.to_string()));
        }
        let survey = links.cluster.survey_times.clone();
        let mut supervisor = Self {
            links,
            metrics,
            sources,
            began: Instant::now(),
            plan,
            peers: Peers::default(),
            doubt: TipDoubted::default(),
            role: role::RoleState::new(config.times),
            producers: producers::Producers::new(producers),
            hand_offs: leading::HandOffs::new(hold_queue),
            step_down: step_down::StepDown::new(config.disk_limit, config.times),
            shutdown: shutdown::ShutdownState::default(),
            roster: roster::RosterState::new(repair_audit),
            replay_window: replay_window as u64,
            duty: duty::Duty::new(&config, block_time, lazy_interval),
            da: da::DaHealth::new(config.da_limit, config.da_every),
            settings_check: settings::SettingsCheck::default(),
            failover: failover_trace::FailoverTrace::new(),
            reporting: report::Reporting::default(),
            pace: pace::SpeedCheck::new(block_time, config.times, survey),
            config,
        };
        if verifies_tip {
            supervisor.await_tip_verdict();
        }
        supervisor
    }

    fn now(&self) -> Moment {
        self.began.elapsed()
    }

    fn position(&self) -> Position {
        let last_log = self.sources.reader.last_log().unwrap_or_default();
        Position { last_log, tip: self.sources.reader.tip().height }
    }

    fn set_health(&mut self, part: Part, error: Option<String>, ctx: &mut Context<Self>) {
        self.set_reasons(part.kind(), error, ctx);
    }

    /// Applies a watchdog's result if it reports a change.
    fn set_health_if_changed(&mut self, part: Part, change: watchdog::Change, ctx: &mut Context<Self>) {
        if let Some(error) = change {
            self.set_health(part, error.map(|error| error.to_string()), ctx);
        }
    }

    /// Reads the operator's pause from the applied log and updates the plan.
    fn follow_pause(&mut self) {
        let pause = self.sources.reader.pause();
        if self.plan.pause() == pause.as_ref() {
            return;
        }
        match &pause {
            Some(pause) => info!(reason = pause.to_string(), "an operator paused block production"),
            None => info!("an operator resumed block production"),
        }
        self.metrics.paused.set(i64::from(pause.is_some()));
        self.plan.pause_changed(pause);
    }

    /// Re-evaluates elections, hand-offs and eligibility after a state change.
    fn review(&mut self, ctx: &mut Context<Self>) {
        self.review_election();
        self.review_hand_off(ctx);
        self.review_fitness(ctx);
        self.report_if_changed();
    }

    /// Runs once per heartbeat interval.
    fn tick(&mut self, ctx: &mut Context<Self>) {
        let now = self.now();
        self.detect(now, ctx);
        self.decide(ctx);
        self.report(now);
    }

    /// Updates the reasons why this node should not lead. A changed reason takes effect immediately.
    fn detect(&mut self, now: Moment, ctx: &mut Context<Self>) {
        if self.leads().is_some() {
            self.failover.on_leader_activity(now);
        }
        // A newly installed Raft snapshot may have set or cleared the operator's pause.
        self.follow_pause();
        if self.plan.pause().is_some() {
            self.failover.on_pause();
        }

        // Problems that this node can find on its own.
        self.check_storage(now, ctx);
        self.review_duty(ctx);
        self.check_vote_and_bodies(ctx);
        self.review_takeover(ctx);
        self.review_settings(ctx);
        self.log_eligibility(now);

        // Problems that only a poll of the other members can show.
        self.review_da(ctx);
        self.review_pace(ctx);
    }

    /// Starts or advances repairs, elections and hand-offs.
    fn decide(&mut self, ctx: &mut Context<Self>) {
        self.review_roster(ctx);
        self.review(ctx);
    }

    /// Updates the metrics, and sends a status report to the other members.
    fn report(&mut self, now: Moment) {
        self.export_kinds();
        self.metrics.set_contact_ages(self.peers.ages(now));
        self.report_status();
    }
}

/// Ineligibility reason for a member whose settings differ from the cluster's. `baton cluster status` shows
/// the differences.
pub const DIFFERS: &str = "this node's settings differ from the cluster's";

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
