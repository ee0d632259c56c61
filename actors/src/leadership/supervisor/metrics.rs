//! Prometheus metrics of the supervisor.

use std::time::Duration;

use baton_messages::reason::Kind;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;

use super::timeline::Ended;

baton_ports::metrics! {
    /// Supervisor metrics.
    pub struct Metrics {
        prefix "failover" {
            pub producing: Gauge => "producing", "1 while this node holds a grant";
            pub leader: Gauge => "leader", "1 while this node leads";
            pub caretaker: Gauge => "caretaker", "1 while this node leads but cannot produce blocks";
            pub silent: Gauge
                => "silent", "1 while this leader pauses heartbeats so that another member is elected";
            pub paused: Gauge => "paused", "1 on every member while an operator pauses production";
            pub term: Gauge => "term", "The Raft term";
            pub leadership_changes: Counter => "leadership_changes", "Changes of this node's term or role";
            pub transitions: Family<ByCause, Counter> => "transitions", "New leaders, by cause";
            pub stages: Family<ByStage, Histogram> = Family::new_with_constructor(seconds)
                => "stage_seconds", "Duration of each stage of a failover, by cause";
            pub grants: Counter => "grants", "Grants given to the producers";
            pub stops: Counter => "stops", "Times the producers were stopped";
            pub slow_stops: Counter => "slow_stops", "Producers that did not stop in time";
            pub ineligible: Family<ByPart, Gauge>
                => "ineligible", "1 for each kind of reason why this node cannot or should not lead";
            pub rules_differ: Gauge => "rules_differ",
                "1 while this node's rules or fork schedule differ from the cluster's, even before that matters";
            pub unchecked: Gauge => "unchecked", "1 while no other voter's engine checks this leader's state roots";
            pub abdications: Family<ByPart, Counter> => "abdications",
                "Times this leader handed over or paused heartbeats because it was unhealthy, by part";
            pub hand_overs: Family<ByOutcome, Counter> => "hand_overs", "Hand-offs by reason and outcome";
            pub da_questions: Counter => "da_questions",
                "Requests of this leader for the DA heights of members, because blocks did not reach DA";
            pub heard: Family<ByMember, Gauge>
                => "heard_ms", "Milliseconds since the last status report of each other member";
        }
    }
}

/// Label for a leader change.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(crate) struct ByCause {
    /// Cause of the leader change.
    pub cause: &'static str,
}

/// Labels for a failover stage.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(crate) struct ByStage {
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
pub(crate) struct ByOutcome {
    /// Reason for the hand-off.
    pub why: &'static str,
    /// `done`, `aborted` or `failed`.
    pub outcome: &'static str,
}

/// Label for a member.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(crate) struct ByMember {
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

impl Metrics {
    pub(super) fn ended(&self, ended: &Ended) {
        let by = ByStage { stage: ended.stage.name(), cause: ended.cause.name() };
        self.stages.get_or_create(&by).observe(ended.took.as_secs_f64());
    }

    pub(super) fn set_reasons(&self, kinds: &[Kind]) {
        self.unchecked.set(i64::from(kinds.contains(&Kind::Unchecked)));
        for kind in Kind::ALL.iter().filter(|kind| !kind.is_warning()) {
            self.ineligible.get_or_create(&ByPart { part: kind.name() }).set(i64::from(kinds.contains(kind)));
        }
    }

    pub(super) fn abdicates(&self, kinds: impl Iterator<Item = Kind>) {
        for kind in kinds.filter(|kind| !kind.is_warning()) {
            self.abdications.get_or_create(&ByPart { part: kind.name() }).inc();
        }
    }

    pub(super) fn set_contact_ages(&self, ages: impl Iterator<Item = (String, Option<Duration>)>) {
        for (member, age) in ages {
            let Some(age) = age else { continue };
            let age = i64::try_from(age.as_millis()).unwrap_or(i64::MAX);
            self.heard.get_or_create(&ByMember { member }).set(age);
        }
    }
}
