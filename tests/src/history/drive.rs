//! Runs a history in virtual time.
//!
//! The driver applies each deed when it is due, and runs the clients and the operator in between. After
//! `span_ms` it ends all faults, and checks that the cluster recovers. A failed check panics, and the driver
//! converts the panic into an `Outcome`.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use baton_messages::command::COMMAND_VERSION;
use baton_messages::types::{Hash, Height};
use baton_storage::runtime::seed_rng;
use baton_wiring::wiring::Wiring;

use super::aims::Aims;
use super::clients::Clients;
use super::deeds::{Action, HandingOff};
use super::draw::SeededRng;
use super::faults::variant_name;
use super::full::FullFaults;
use super::invalid_requests::{PendingVerdicts, Refusals};
use super::operator::Operator;
use super::rewind::Rewound;
use super::triggers::Triggers;
use super::{
    Broken, Coverage, Deed, EventKind, Form, History, Left, Outcome, Situation, What, forced, panics,
};
use crate::app::{ChainApp, SimPools};
use crate::cluster::{ALARM, AdjustFull, AdjustNode, Cluster, ClusterPlan, Readers};
use crate::key::KeyPlan;
use crate::net::Weather;
use crate::p2p_net::P2pNet;
use crate::rate::Rate;
use crate::vote_store::FakeVoteStore;

/// Limit on the real time that one history may take.
pub(super) const LIMIT: Duration = Duration::from_secs(300);

/// A function that changes a member's wiring before each start.
type AdjustMember = Box<dyn Fn(usize, &mut Wiring) + Send>;

/// The functions with which a test replaces actors in a history.
#[derive(Default)]
pub(super) struct Adjust {
    pub(super) member: Option<AdjustMember>,
    pub(super) full: Option<AdjustFull>,
}

pub(super) fn run(history: &History, app: ChainApp, adjust: Adjust) -> Outcome {
    let history = history.clone();
    let ended = crate::deadline::within(LIMIT, move || {
        seed_rng(Some(history.seed));
        panics::start_capture();
        in_thread(&history, app, adjust)
    });
    match ended {
        Some(Ok(outcome)) => outcome,
        Some(Err(_)) => lost("panic: the cluster was not built".to_owned()),
        None => lost(format!("progress: it did not end within {LIMIT:?}")),
    }
}

fn in_thread(history: &History, app: ChainApp, adjust: Adjust) -> Outcome {
    let mut drive = Driver::new(history, app, adjust);
    let ended = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| drive.go(history)));
    let at = drive.cluster.elapsed();
    let broken = ended.err().map(|_| broken(at));
    let (events, mut coverage) = drive.cluster.notes().take();
    coverage.merge(&drive.coverage);
    for event in &events {
        if let EventKind::Done { what } = &event.what {
            coverage.injected(&variant_name(what));
        }
    }
    drive.pools.iter().for_each(|pools| coverage.merge(&pools.coverage()));
    let net = drive.cluster.net().clone();
    net.note(format!("{events:?} {broken:?}").as_bytes());
    // Destructors may panic again after a failure. Only the first panic matters.
    let _ = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| drop(drive)));
    Outcome { broken, trace: net.trace().0, coverage, events, virtual_time: at }
}

pub(super) fn lost(text: String) -> Outcome {
    let promise = text.split(':').next().unwrap_or_default().to_owned();
    Outcome {
        broken: Some(Broken { promise, at_ms: 0, text }),
        trace: Hash::default(),
        coverage: Coverage::default(),
        events: vec![],
        virtual_time: Duration::ZERO,
    }
}

/// Describes the run's first panic. The message of a failed check begins with the ID of its promise.
pub(super) fn broken(at: Duration) -> Broken {
    let text = panics::first().unwrap_or_else(|| "a panic without words".to_owned());
    let message = text.strip_prefix("assertion `left == right` failed: ").unwrap_or(&text);
    let promise = match message.split_once(':') {
        Some((promise, _)) if promise.len() <= 20 && !promise.contains('(') => promise.to_owned(),
        _ if text.starts_with("no progress") => "progress".to_owned(),
        _ if text.contains(ALARM) => "alarm".to_owned(),
        _ => "panic".to_owned(),
    };
    let promise = if promise.starts_with("no progress") { "progress".to_owned() } else { promise };
    Broken { promise, at_ms: millis(at), text }
}

pub(crate) fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

/// The state of a running history.
pub(super) struct Driver {
    pub(super) cluster: Cluster,
    pub(super) coverage: Coverage,
    pub(super) rng: SeededRng,
    pub(super) clients: Clients,
    pub(super) users: forced::Users,
    pub(super) pools: Option<Rc<dyn SimPools>>,
    pub(super) operator: Operator,
    pub(super) triggers: Triggers,
    pub(super) aims: Aims,
    pub(super) rewound: Option<Rewound>,
    pub(super) usual: Weather,
    /// Scheduled actions, keyed by due time and insertion order.
    pub(super) scheduled: BTreeMap<(u64, u64), Action>,
    order: u64,
    /// Nodes with a scheduled power failure. Each value holds the unsynced writes that will survive, and the
    /// downtime in milliseconds.
    pub(super) pending_crashes: BTreeMap<usize, (Left, u64)>,
    pub(super) handing_off: Vec<HandingOff>,
    pub(super) pending_verdicts: Vec<PendingVerdicts>,
    pub(super) refusals: Refusals,
    /// The active faults of the full node.
    pub(super) full_faults: FullFaults,
    /// The rate of the slowest clock.
    slowest: Rate,
    /// Whether a test changes the members' wiring. A replaced clock, DA layer or executor need not keep time.
    pub(super) is_adjusted: bool,
    pub(super) voters: usize,
    /// The newest command version that each node supports. A change takes effect at the node's next start.
    /// The map is empty unless the history mixes versions.
    pub(super) command_versions: BTreeMap<usize, u8>,
    /// The command version of an upgraded node.
    pub(super) newer_version: u8,
    /// Number of machines that have joined.
    pub(super) joined: usize,
}

impl Driver {
    fn new(history: &History, app: ChainApp, adjust: Adjust) -> Self {
        let shape = &history.shape;
        let usual = shape.weather.weather();
        let newer_version = COMMAND_VERSION;
        let command_versions: BTreeMap<usize, u8> = if shape.older.is_empty() {
            BTreeMap::new()
        } else {
            (0..16).map(|index| (index, newer_version - u8::from(shape.older.contains(&index)))).collect()
        };
        let p2p = shape.full.filter(|full| full.sources.peers).map(|_| {
            let net = P2pNet::new(history.seed ^ 0x7065_6572_7300);
            net.lose(shape.weather.lost as f64 / 1_000.0);
            net
        });
        let is_adjusted = adjust.member.is_some();
        let pools = app.pools(history);
        let plan = ClusterPlan {
            block_time: Duration::from_millis(shape.block_time_ms),
            weather: usual,
            snapshot_after: shape.snapshot_after,
            keep_entries: shape.keep_entries,
            fsync: Duration::from_millis(shape.fsync_ms),
            witness: shape.witness.then(|| shape.voters.saturating_sub(1)),
            observed: true,
            keys: if adjust.member.is_some() { KeyPlan::default() } else { shape.keys.clone() },
            adjust: adjust.member.map(|adjust| Rc::new(adjust) as AdjustNode),
            command_versions: command_versions.clone(),
            rates_ppm: shape.rates_ppm.clone(),
            app,
            pools: pools.clone(),
            p2p: p2p.clone(),
            // In half of the histories, the full node can still reach members that a partition has isolated.
            partitions_cut_peers: SeededRng::new(history.seed ^ 0x7061_7274_6564).percent(50),
            snapshots_every: (shape.snapshots_every > 0).then_some(shape.snapshots_every),
            forced_epoch: (shape.forced_ms > 0).then_some(shape.limits.epoch),
            replay_window: usize::try_from(shape.limits.replay_window).unwrap_or(usize::MAX),
            queue_txs: usize::try_from(shape.limits.queue_txs).unwrap_or(usize::MAX),
            tuning: shape.tuning,
            readers: (shape.read_ms > 0).then(|| Readers::every(Duration::from_millis(shape.read_ms))),
            delays_replies: history.deeds.iter().any(|deed| matches!(deed.what, What::Delay { .. })),
            vote_store: (history.form == Form::RECORD).then(FakeVoteStore::default),
            ..ClusterPlan::default()
        };
        let mut cluster = Cluster::of(shape.voters, history.seed, plan);
        cluster.notes().begin();
        if !is_adjusted {
            cluster.verify_inclusions();
        }
        for index in 0..shape.voters {
            cluster.restart(index);
        }
        if let Some(full) = shape.full {
            // Half of the full nodes take snapshots from the second proposer, and not from the first.
            let rotation = cluster.machine(0).keys.plan().rotations.first().copied();
            match rotation.filter(|_| !full.light && history.seed.is_multiple_of(2)) {
                Some(rotation) => cluster.add_trusting_full(full.sources, Height(rotation.from)),
                None => cluster.add_adjusted_full(full.sources, full.light, adjust.full),
            }
        }
        let full_faults = FullFaults::new(history.seed, cluster.machine(0).keys, p2p);
        Self {
            cluster,
            coverage: Coverage::default(),
            rng: SeededRng::new(history.seed ^ 0x6472_6976_6500),
            clients: Clients::new(shape.clients, shape.client_ms),
            users: forced::Users::new(shape.forced_ms),
            pools,
            operator: Operator::default(),
            triggers: Triggers::default(),
            aims: Aims::new(history, is_adjusted),
            rewound: None,
            usual,
            scheduled: BTreeMap::new(),
            order: 0,
            pending_crashes: BTreeMap::new(),
            handing_off: vec![],
            pending_verdicts: vec![],
            refusals: Refusals::default(),
            slowest: Rate { ppm: shape.rates_ppm.iter().copied().min().unwrap_or_default().min(0) },
            full_faults,
            is_adjusted,
            voters: shape.voters,
            command_versions,
            newer_version,
            joined: 0,
        }
    }

    /// Scales a duration to the time that it takes on the slowest clock.
    pub(super) fn slowed(&self, ms: u64) -> u64 {
        millis(self.slowest.takes(Duration::from_millis(ms)))
    }

    pub(super) fn now_ms(&self) -> u64 {
        millis(self.cluster.elapsed())
    }

    pub(super) fn note(&mut self, node: Option<usize>, what: EventKind) {
        self.cluster.notes().note(node, || what);
    }

    pub(super) fn reached(&mut self, situation: Situation) {
        self.coverage.reached(situation);
    }

    pub(super) fn schedule(&mut self, in_ms: u64, action: Action) {
        let at_ms = self.now_ms().saturating_add(in_ms);
        self.order += 1;
        self.scheduled.insert((at_ms, self.order), action);
    }

    fn go(&mut self, history: &History) {
        if !history.shape.rates_ppm.is_empty() {
            self.reached(Situation::ClocksApart);
        }
        for _ in 0..history.shape.learners {
            self.deed(&What::Join);
        }
        if let Some(full) = history.shape.full {
            self.schedule(full.from_ms, Action::FullStarts);
        }
        self.begin_aims(history);
        let mut deeds = history.deeds.iter().peekable();
        while self.now_ms() < history.span_ms {
            self.turn(&mut deeds, history.span_ms);
        }
        self.note(None, EventKind::RestBegins);
        self.recover(history);
        self.note(None, EventKind::RestEnds);
    }

    /// Applies all due deeds and calls `run_background_work`. Then advances time until more work is due, or
    /// until a node has an effect such as a disk write or a signature.
    pub(super) fn turn(&mut self, deeds: &mut std::iter::Peekable<std::slice::Iter<'_, Deed>>, end_ms: u64) {
        let now = self.now_ms();
        while let Some(deed) = deeds.next_if(|deed| deed.at_ms <= now) {
            self.deed(&deed.what);
        }
        let next = deeds.peek().map_or(u64::MAX, |deed| deed.at_ms);
        self.run_background_work();
        let next = next.min(end_ms).min(self.next_background_work());
        self.cluster.run_until(Duration::from_millis(next.max(now + 1)));
    }

    /// Returns the next time at which a scheduled action, the operator, a client or a forcing user is due.
    fn next_background_work(&self) -> u64 {
        let later = self.scheduled.first_key_value().map_or(u64::MAX, |((at, _), _)| *at);
        let operator = if self.operator.is_busy() { self.operator.next_ms() } else { u64::MAX };
        let pools = self.pools.as_ref().map_or(u64::MAX, |pools| pools.next_ms());
        later.min(operator).min(pools).min(self.clients.next_ms()).min(self.users.next_ms())
    }

    /// Runs the background work that is due. It crashes nodes whose power has failed, applies faults that
    /// events have triggered, and runs scheduled actions. It then processes replies, and lets the clients and
    /// the operator act.
    pub(super) fn run_background_work(&mut self) {
        for index in self.cluster.lost_power() {
            if let Some((left, down_ms)) = self.pending_crashes.remove(&index) {
                self.crash(index, left, down_ms, "power lost at an effect");
            }
        }
        self.crash_full_if_unpowered();
        self.fire_triggers();
        self.strike_hits();
        let now = self.now_ms();
        while let Some(entry) = self.scheduled.first_entry().filter(|entry| entry.key().0 <= now) {
            let action = entry.remove();
            self.run_action(action);
        }
        self.answers();
        self.refusals.check(&self.cluster);
        let Self { cluster, clients, users, pools, operator, rng, .. } = self;
        if users.step(now, cluster) {
            self.coverage.reached(Situation::ForcedAcrossFailover);
        }
        clients.step(now, cluster, rng);
        pools.iter().for_each(|pools| pools.step(now, cluster));
        operator.step(now, cluster);
    }
}
