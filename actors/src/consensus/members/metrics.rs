//! Prometheus metrics of the Raft actor.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use baton_messages::sync::Mutex;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use tokio::time::Instant;
use tracing::error;

use super::denial::Denial;
use super::disk_rollback::Rollback;
use super::transport::{CallError, Class};

/// Minimum interval between log lines about the same member's disk rollback.
const ROLLBACK_LOG_INTERVAL: Duration = Duration::from_secs(60);

/// Log message for a member whose disk has lost log entries.
pub(crate) const REVERTED: &str =
    "a member's disk was restored to an earlier state: ignoring its votes and replies";

/// Labels of per-member metrics.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct Peer {
    /// The member's name.
    pub member: String,
}

/// Labels of failed calls to a member.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(crate) struct Failure {
    /// The member's name.
    pub member: String,
    /// The transport class of the call.
    pub class: &'static str,
    /// The cause of the failure.
    pub cause: &'static str,
}

/// Labels of incoming calls that this node denied.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(crate) struct Refused {
    pub cause: &'static str,
}

baton_ports::metrics! {
    /// The Raft actor's metrics.
    pub struct Metrics {
        prefix "raft" {
            pub last_log: Gauge => "last_log_index", "Last log index";
            pub committed: Gauge => "committed_index", "Last committed index";
            pub applied: Gauge => "applied_index", "Last applied index";
            pub purged: Gauge => "purged_index", "Last purged index";
            pub voters: Gauge => "voters", "Voters in the membership";
            pub learners: Gauge => "learners", "Learners in the membership";
            pub command_version: Gauge => "command_version", "Version of log entries in force";
            pub fenced: Counter => "fenced",
                "Proposals refused before the append, because the term had ended or there was no quorum";
            pub refused: Counter => "refused", "Proposals refused when their log entry was applied";
            pub reopened: Counter => "reopened", "Times the store was reopened after a failure";
            pub reverted: Family<Peer, Counter>
                => "reverted", "Ignored messages of members whose disk was restored to an earlier state";
            pub rebuilt: Counter => "rebuilt",
                "Restarts of the Raft instance, after a failed leadership transfer or repeated failed elections";
            pub patience: Gauge => "election_timeout_factor",
                "Factor on the configured election timeouts, raised after repeated failed elections";
            pub elections: Counter => "elections", "Elections that this node started as a candidate";
            pub leader_silences: Counter
                => "leader_silences", "Times the leader sent this voter no data for the silence limit";
            pub silence_limit: Gauge<f64, AtomicU64> => "silence_limit" in Seconds,
                "Silence of the leader after which this voter supports an election; 0 if it observes no beacons";
            pub leader_changes: Counter => "leader_changes", "Changes of leader that this node observed";
            pub snapshots_sent: Counter => "snapshots_sent", "Snapshots sent to members";
            pub snapshots_installed: Counter => "snapshots_installed", "Snapshots installed from a leader";
            pub snapshot_index: Gauge
                => "snapshot_index", "Last log index in the newest snapshot from a leader";
            pub forwarded: Counter => "txs_forwarded", "Transactions forwarded to a leader";
            pub forwarded_here: Counter
                => "txs_forwarded_here", "Transactions accepted from other members while leading";
            pub blocks_served: Counter => "blocks_served", "Blocks served to other members";
            /// Also counts status reports that were dropped because the receiving actor was busy. The help
            /// text below omits this case.
            pub conditions_dropped: Counter
                => "conditions_dropped", "State reports dropped because the previous one was still in flight";
            pub record_usable: Gauge => "record_usable", "1 if the vote record is a voter that this node can use";
            pub record_asked: Gauge
                => "record_asked", "1 if this leader commits with the vote record instead of the other machine";
            pub record_writes: Counter => "record_writes", "Writes of the vote record";
            pub record_failures: Counter => "record_failures", "Requests for the vote record that failed";
            pub commit: Histogram = latency() => "commit" in Seconds,
                "From a proposal to its result: one quorum round trip, sync and apply";
            pub apply: Histogram = latency() => "apply" in Seconds, "From commit to apply";
            pub append: Family<Peer, Histogram, fn() -> Histogram> = Family::new_with_constructor(latency)
                => "append" in Seconds, "From sending log entries to a member until they are durable there";
            round_trip: Family<Peer, Histogram, fn() -> Histogram> = Family::new_with_constructor(latency)
                => "member_round_trip" in Seconds, "Time from a status report to a member's reply, or to its timeout on a slow link";
            pub lag: Family<Peer, Gauge> => "member_lag", "Log entries that a member is behind this leader";
            pub matched: Family<Peer, Gauge>
                => "member_matched_index", "Last log index that a member shares with this leader";
            pub last_contact: Family<Peer, Gauge<f64, AtomicU64>>
                => "member_last_contact" in Seconds, "Time since a member's last message";
            pub failures: Family<Failure, Counter> => "call_failures", "Calls to members that failed";
            pub denied: Family<Refused, Counter> = denials()
                => "calls_denied", "Calls of other nodes that this node denied";
        }
        unregistered {
            contacts: Arc<Mutex<BTreeMap<String, Instant>>>;
            /// The time when each member's disk rollback was last logged.
            rollback_logged_at: Arc<Mutex<BTreeMap<String, Instant>>>;
        }
    }
}

fn latency() -> Histogram {
    Histogram::new(exponential_buckets(0.0001, 2.0, 18))
}

/// Creates a counter for each cause, so that all causes are exported from the start.
fn denials() -> Family<Refused, Counter> {
    let denied = Family::<Refused, Counter>::default();
    for denial in Denial::ALL {
        drop(denied.get_or_create(&Refused { cause: denial.name() }));
    }
    denied
}

impl Metrics {
    /// Counts a failed call to a member.
    pub(crate) fn call_failed(&self, member: &str, class: Class, error: &CallError) {
        let cause = match error {
            CallError::Unreachable(_) => "unreachable",
            CallError::TimedOut(_) => "timed_out",
            CallError::Refused(_) | CallError::Outlived(_) => "refused",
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
    pub(crate) fn found_reverted(&self, member: &str, lost: &Rollback) {
        self.reverted.get_or_create(&Peer { member: member.to_owned() }).inc();
        let mut rollback_logged_at = self.rollback_logged_at.lock();
        if rollback_logged_at.get(member).is_none_or(|at| at.elapsed() >= ROLLBACK_LOG_INTERVAL) {
            rollback_logged_at.insert(member.to_owned(), Instant::now());
            // Operators' log filters name this target.
            error!(target: "baton_actors::consensus::raft::metrics", member, reason = %lost, "{REVERTED}");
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

    /// Records a round trip on the link to a member.
    pub(crate) fn record_round_trip(&self, member: &str, took: Duration) {
        self.round_trip.get_or_create(&Peer { member: member.to_owned() }).observe(took.as_secs_f64());
    }

    fn contacts(&self) -> baton_messages::sync::MutexGuard<'_, BTreeMap<String, Instant>> {
        self.contacts.lock()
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
                self.round_trip.remove(&peer);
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
