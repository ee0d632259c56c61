//! Prometheus metrics of the supervisor.

use std::time::Duration;

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::Registry;

use super::plan::Part;
use super::timeline::Ended;

/// Supervisor metrics.
#[derive(Clone, Debug)]
pub struct Metrics {
    /// 1 while this node holds a grant.
    pub producing: Gauge,
    /// 1 while this node is the leader.
    pub leader: Gauge,
    /// 1 while this node leads but is ineligible and holds no grant.
    pub caretaker: Gauge,
    /// 1 while this node leads with heartbeats paused.
    pub silent: Gauge,
    /// 1 while an operator has paused production.
    pub paused: Gauge,
    /// The Raft term.
    pub term: Gauge,
    /// Changes of this node's term or role.
    pub leadership_changes: Counter,
    /// New leaders, by cause.
    pub transitions: Family<ByCause, Counter>,
    /// Duration of each failover stage, in seconds.
    pub stages: Family<ByStage, Histogram>,
    /// Grants issued to the producers.
    pub grants: Counter,
    /// Times production was stopped.
    pub stops: Counter,
    /// Producers that did not stop within the timeout.
    pub slow_stops: Counter,
    /// 1 for each unhealthy component.
    pub ineligible: Family<ByPart, Gauge>,
    /// Hand-offs and heartbeat pauses caused by an unhealthy component, by component.
    pub abdications: Family<ByPart, Counter>,
    /// Finished hand-offs, by reason and outcome.
    pub hand_overs: Family<ByOutcome, Counter>,
    /// Polls of the members' DA heights.
    pub da_questions: Counter,
    /// Milliseconds since each member's last status report.
    pub heard: Family<ByMember, Gauge>,
}

/// Label for a leader change.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct ByCause {
    /// Cause of the leader change.
    pub cause: &'static str,
}

/// Labels for a failover stage.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct ByStage {
    /// Name of the stage.
    pub stage: &'static str,
    /// Cause of the leader change.
    pub cause: &'static str,
}

/// Label for an unhealthy component.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct ByPart {
    /// Name of the component.
    pub part: &'static str,
}

/// Labels for a hand-off.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct ByOutcome {
    /// Reason for the hand-off.
    pub why: &'static str,
    /// `done`, `aborted` or `failed`.
    pub outcome: &'static str,
}

/// Label for a member.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct ByMember {
    /// Name of the member.
    pub member: String,
}

/// Creates a histogram with buckets from 1 ms to 30 s.
fn seconds() -> Histogram {
    Histogram::new([
        0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.15, 0.2, 0.25, 0.3, 0.4, 0.5, 0.75, 1.0, 2.0, 5.0,
        30.0,
    ])
}

impl Default for Metrics {
    fn default() -> Self {
        Self {
            producing: Gauge::default(),
            leader: Gauge::default(),
            caretaker: Gauge::default(),
            silent: Gauge::default(),
            paused: Gauge::default(),
            term: Gauge::default(),
            leadership_changes: Counter::default(),
            transitions: Family::default(),
            stages: Family::new_with_constructor(seconds),
            grants: Counter::default(),
            stops: Counter::default(),
            slow_stops: Counter::default(),
            ineligible: Family::default(),
            abdications: Family::default(),
            hand_overs: Family::default(),
            da_questions: Counter::default(),
            heard: Family::default(),
        }
    }
}

impl Metrics {
    /// Registers the metrics with the prefix `failover`.
    pub fn register(&self, registry: &mut Registry) {
        let registry = registry.sub_registry_with_prefix("failover");
        registry.register("producing", "1 while this node holds a grant", self.producing.clone());
        registry.register("leader", "1 while this node leads", self.leader.clone());
        let caretaker = "1 while this node leads but cannot produce blocks";
        registry.register("caretaker", caretaker, self.caretaker.clone());
        let silent = "1 while this leader pauses heartbeats so that another member is elected";
        registry.register("silent", silent, self.silent.clone());
        let paused = "1 on every member while an operator pauses production";
        registry.register("paused", paused, self.paused.clone());
        registry.register("term", "The Raft term", self.term.clone());
        registry.register(
            "leadership_changes",
            "Changes of this node's term or role",
            self.leadership_changes.clone(),
        );
        registry.register("transitions", "New leaders, by cause", self.transitions.clone());
        let stages = "Duration of each stage of a failover, by cause";
        registry.register("stage_seconds", stages, self.stages.clone());
        registry.register("grants", "Grants given to the producers", self.grants.clone());
        registry.register("stops", "Times the producers were stopped", self.stops.clone());
        registry.register("slow_stops", "Producers that did not stop in time", self.slow_stops.clone());
        registry.register(
            "ineligible",
            "1 for each part because of which this node cannot take over",
            self.ineligible.clone(),
        );
        let abdications =
            "Times this leader handed over or paused heartbeats because it was unhealthy, by part";
        registry.register("abdications", abdications, self.abdications.clone());
        registry.register("hand_overs", "Hand-offs by reason and outcome", self.hand_overs.clone());
        let da_questions =
            "Requests of this leader for the DA heights of members, because blocks did not reach DA";
        registry.register("da_questions", da_questions, self.da_questions.clone());
        let heard = "Milliseconds since the last status report of each other member";
        registry.register("heard_ms", heard, self.heard.clone());
    }

    pub(super) fn ended(&self, ended: &Ended) {
        let by = ByStage { stage: ended.stage.name(), cause: ended.cause.name() };
        self.stages.get_or_create(&by).observe(ended.took.as_secs_f64());
    }

    pub(super) fn in_trouble(&self, parts: impl Iterator<Item = Part>) {
        let parts: Vec<Part> = parts.collect();
        for part in Part::ALL {
            let in_trouble = i64::from(parts.contains(&part));
            self.ineligible.get_or_create(&ByPart { part: part.name() }).set(in_trouble);
        }
    }

    pub(super) fn abdicates(&self, parts: impl Iterator<Item = Part>) {
        for part in parts {
            self.abdications.get_or_create(&ByPart { part: part.name() }).inc();
        }
    }

    pub(super) fn heard(&self, ages: impl Iterator<Item = (String, Option<Duration>)>) {
        for (member, age) in ages {
            let Some(age) = age else { continue };
            let age = i64::try_from(age.as_millis()).unwrap_or(i64::MAX);
            self.heard.get_or_create(&ByMember { member }).set(age);
        }
    }
}
