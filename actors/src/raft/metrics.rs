//! Prometheus metrics of the Raft actor.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use prometheus_client::registry::{Registry, Unit};
use tokio::time::Instant;
use tracing::error;

use crate::members::admit::Denial;
use crate::members::disk_rollback::Lost;
use crate::members::transport::{CallError, Class};

/// Minimum interval between log lines about the same member's disk rollback.
const ROLLBACK_LOG_INTERVAL: Duration = Duration::from_secs(60);

/// Log message for a member whose disk has lost log entries.
pub const REVERTED: &str = "a member's disk was restored to an earlier state: ignoring its votes and replies";

/// Labels of per-member metrics.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct Peer {
    /// The member's name.
    pub member: String,
}

/// Labels of failed calls to a member.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct Failure {
    /// The member's name.
    pub member: String,
    /// The transport class of the call.
    pub class: &'static str,
    /// The cause of the failure.
    pub cause: &'static str,
}

/// Labels of incoming calls that this node denied.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct Refused {
    pub cause: &'static str,
}

/// The Raft actor's metrics.
#[derive(Clone, Debug)]
pub struct Metrics {
    /// The last log index.
    pub last_log: Gauge,
    /// The last committed index.
    pub committed: Gauge,
    /// The last applied index.
    pub applied: Gauge,
    /// The last purged index.
    pub purged: Gauge,
    pub voters: Gauge,
    pub learners: Gauge,
    /// The active log entry version.
    pub command_version: Gauge,
    /// Proposals refused before the append, because their term had ended or there was no quorum.
    pub fenced: Counter,
    /// Proposals refused by the state machine.
    pub refused: Counter,
    /// Number of times that the store was reopened.
    pub reopened: Counter,
    /// Restarts of the openraft instance without reopening the store, after a failed transfer or failed
    /// elections.
    pub rebuilt: Counter,
    /// Factor applied to the configured election timeouts.
    pub patience: Gauge,
    /// Elections that this node started.
    pub elections: Counter,
    /// Changes of leader that this node observed.
    pub leader_changes: Counter,
    /// Snapshots sent to members that need purged log entries.
    pub snapshots_sent: Counter,
    /// Snapshots installed from a leader.
    pub snapshots_installed: Counter,
    /// The last index covered by the newest installed snapshot.
    pub snapshot_index: Gauge,
    /// Transactions forwarded to a leader.
    pub forwarded: Counter,
    /// Forwarded transactions that this node accepted as leader.
    pub forwarded_here: Counter,
    /// Blocks served to other members.
    pub blocks_served: Counter,
    /// Status reports dropped because the previous one was still in flight or the recipient was busy.
    pub conditions_dropped: Counter,
    /// Time from a proposal to its verdict: one quorum round trip, fsync and apply.
    pub commit: Histogram,
    /// Time from commit to apply on this node.
    pub apply: Histogram,
    /// Time from sending entries to a member until they are durable there.
    pub append: Family<Peer, Histogram, fn() -> Histogram>,
    /// Number of log entries that each member lags this leader.
    pub lag: Family<Peer, Gauge>,
    /// The last log index replicated to each member.
    pub matched: Family<Peer, Gauge>,
    /// Seconds since the last message from each member.
    pub last_contact: Family<Peer, Gauge<f64, AtomicU64>>,
    /// Failed calls to members.
    pub failures: Family<Failure, Counter>,
    /// Incoming calls that this node denied.
    pub denied: Family<Refused, Counter>,
    /// Ignored messages of members whose disk was restored to an earlier state.
    pub reverted: Family<Peer, Counter>,
    contacts: Arc<Mutex<BTreeMap<String, Instant>>>,
    /// The time when each member's disk rollback was last logged.
    rollback_logged_at: Arc<Mutex<BTreeMap<String, Instant>>>,
}

fn latency() -> Histogram {
    Histogram::new(exponential_buckets(0.0001, 2.0, 18))
}

impl Default for Metrics {
    fn default() -> Self {
        Self {
            last_log: Gauge::default(),
            committed: Gauge::default(),
            applied: Gauge::default(),
            purged: Gauge::default(),
            voters: Gauge::default(),
            learners: Gauge::default(),
            command_version: Gauge::default(),
            fenced: Counter::default(),
            refused: Counter::default(),
            reopened: Counter::default(),
            rebuilt: Counter::default(),
            patience: Gauge::default(),
            elections: Counter::default(),
            leader_changes: Counter::default(),
            snapshots_sent: Counter::default(),
            snapshots_installed: Counter::default(),
            snapshot_index: Gauge::default(),
            forwarded: Counter::default(),
            forwarded_here: Counter::default(),
            blocks_served: Counter::default(),
            conditions_dropped: Counter::default(),
            commit: latency(),
            apply: latency(),
            append: Family::new_with_constructor(latency),
            lag: Family::default(),
            matched: Family::default(),
            last_contact: Family::default(),
            failures: Family::default(),
            denied: Family::default(),
            reverted: Family::default(),
            contacts: Arc::default(),
            rollback_logged_at: Arc::default(),
        }
    }
}

impl Metrics {
    /// Registers the metrics with the prefix `raft`.
    pub fn register(&self, registry: &mut Registry) {
        let registry = registry.sub_registry_with_prefix("raft");
        registry.register("last_log_index", "Last log index", self.last_log.clone());
        registry.register("committed_index", "Last committed index", self.committed.clone());
        registry.register("applied_index", "Last applied index", self.applied.clone());
        registry.register("purged_index", "Last purged index", self.purged.clone());
        registry.register("voters", "Voters in the membership", self.voters.clone());
        registry.register("learners", "Learners in the membership", self.learners.clone());
        registry.register("command_version", "Version of log entries in force", self.command_version.clone());
        registry.register(
            "fenced",
            "Proposals refused before the append, because the term had ended or there was no quorum",
            self.fenced.clone(),
        );
        registry.register(
            "refused",
            "Proposals refused when their log entry was applied",
            self.refused.clone(),
        );
        registry.register("reopened", "Times the store was reopened after a failure", self.reopened.clone());
        registry.register(
            "reverted",
            "Ignored messages of members whose disk was restored to an earlier state",
            self.reverted.clone(),
        );
        registry.register(
            "rebuilt",
            "Restarts of the Raft instance, after a failed leadership transfer or repeated failed elections",
            self.rebuilt.clone(),
        );
        registry.register(
            "election_timeout_factor",
            "Factor on the configured election time-outs, raised after repeated failed elections",
            self.patience.clone(),
        );
        registry.register(
            "elections",
            "Elections that this node started as a candidate",
            self.elections.clone(),
        );
        registry.register(
            "leader_changes",
            "Changes of leader that this node observed",
            self.leader_changes.clone(),
        );
        registry.register("snapshots_sent", "Snapshots sent to members", self.snapshots_sent.clone());
        registry.register(
            "snapshots_installed",
            "Snapshots installed from a leader",
            self.snapshots_installed.clone(),
        );
        registry.register(
            "snapshot_index",
            "Last log index in the newest snapshot from a leader",
            self.snapshot_index.clone(),
        );
        registry.register("txs_forwarded", "Transactions forwarded to a leader", self.forwarded.clone());
        registry.register(
            "txs_forwarded_here",
            "Transactions accepted from other members while leading",
            self.forwarded_here.clone(),
        );
        registry.register("blocks_served", "Blocks served to other members", self.blocks_served.clone());
        registry.register(
            "conditions_dropped",
            "State reports dropped because the previous one was still in flight",
            self.conditions_dropped.clone(),
        );
        let seconds = Unit::Seconds;
        registry.register_with_unit(
            "commit",
            "From a proposal to its result: one quorum round trip, sync and apply",
            seconds.clone(),
            self.commit.clone(),
        );
        registry.register_with_unit("apply", "From commit to apply", seconds.clone(), self.apply.clone());
        registry.register_with_unit(
            "append",
            "From sending log entries to a member until they are durable there",
            seconds.clone(),
            self.append.clone(),
        );
        registry.register("member_lag", "Log entries that a member is behind this leader", self.lag.clone());
        registry.register(
            "member_matched_index",
            "Last log index that a member shares with this leader",
            self.matched.clone(),
        );
        registry.register_with_unit(
            "member_last_contact",
            "Time since a member's last message",
            seconds,
            self.last_contact.clone(),
        );
        registry.register("call_failures", "Calls to members that failed", self.failures.clone());
        registry.register("calls_denied", "Calls of other nodes that this node denied", self.denied.clone());
        for denial in Denial::ALL {
            drop(self.denied.get_or_create(&Refused { cause: denial.name() }));
        }
    }

    /// Counts a failed call to a member.
    pub(crate) fn call_failed(&self, member: &str, class: Class, error: &CallError) {
        let cause = match error {
            CallError::Unreachable(_) => "unreachable",
            CallError::TimedOut(_) => "timed_out",
            CallError::Refused(_) => "refused",
            CallError::Denied(_) => "denied",
            CallError::TooLarge { .. } => "too_large",
        };
        let label = Failure { member: member.to_owned(), class: class.name(), cause };
        self.failures.get_or_create(&label).inc();
    }

    /// Counts a denied incoming call.
    pub(crate) fn deny(&self, denial: Denial) {
        self.denied.get_or_create(&Refused { cause: denial.name() }).inc();
    }

    /// Counts a message from a member whose disk was rolled back. Logs an error at most once a minute per
    /// member.
    pub(crate) fn found_reverted(&self, member: &str, lost: &Lost) {
        self.reverted.get_or_create(&Peer { member: member.to_owned() }).inc();
        let mut rollback_logged_at = self.rollback_logged_at.lock().unwrap_or_else(PoisonError::into_inner);
        if rollback_logged_at.get(member).is_none_or(|at| at.elapsed() >= ROLLBACK_LOG_INTERVAL) {
            rollback_logged_at.insert(member.to_owned(), Instant::now());
            error!(member, reason = %lost, "{REVERTED}");
        }
    }

    /// Records the time of a message from a member.
    pub(crate) fn record_contact(&self, member: &str) {
        self.contacts().insert(member.to_owned(), Instant::now());
    }

    /// Records the latency of an append to a member.
    pub(crate) fn appended(&self, member: &str, took: Duration) {
        self.append.get_or_create(&Peer { member: member.to_owned() }).observe(took.as_secs_f64());
    }

    fn contacts(&self) -> std::sync::MutexGuard<'_, BTreeMap<String, Instant>> {
        self.contacts.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Updates the time since the last contact with each member, and removes the gauges of former members.
    pub(crate) fn age_contacts(&self, is_member: impl Fn(&str) -> bool) {
        self.contacts().retain(|name, at| {
            let peer = Peer { member: name.clone() };
            let kept = is_member(name);
            if kept {
                self.last_contact.get_or_create(&peer).set(at.elapsed().as_secs_f64());
            } else {
                self.last_contact.remove(&peer);
                self.lag.remove(&peer);
                self.matched.remove(&peer);
            }
            kept
        });
    }

    /// Records a member's replication progress.
    pub(crate) fn progress(&self, member: &str, matched: u64, last: u64) {
        let gauge = |value: u64| i64::try_from(value).unwrap_or(i64::MAX);
        let peer = Peer { member: member.to_owned() };
        self.matched.get_or_create(&peer).set(gauge(matched));
        self.lag.get_or_create(&peer).set(gauge(last.saturating_sub(matched)));
    }

    /// Clears the replication progress, which only a leader knows.
    pub(crate) fn forget_progress(&self) {
        self.matched.clear();
        self.lag.clear();
    }
}
