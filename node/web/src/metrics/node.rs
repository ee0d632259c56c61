//! Exports the node's status as gauges at scrape time.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use baton_messages::sync::Mutex;
use baton_messages::types::Role;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;
use prometheus_client::metrics::MetricType;

use crate::rpc::{Report, is_eligible};

/// The node's status at the latest scrape, or `None` if the query for the status got no reply.
#[derive(Clone, Debug, Default)]
pub(super) struct Snapshot(Arc<Mutex<Option<Report>>>);

impl Snapshot {
    pub(super) fn set(&self, report: Option<Report>) {
        *self.0.lock() = report;
    }

    fn get(&self) -> Option<Report> {
        self.0.lock().clone()
    }
}

/// Encodes a sequence of gauges. An unknown value is replaced with `fallback`. If `fallback` is `None`, the
/// gauge is skipped.
struct Gauges<'a> {
    encoder: DescriptorEncoder<'a>,
    fallback: Option<u64>,
}

impl Gauges<'_> {
    fn put(&mut self, name: &str, help: &str, value: Option<u64>) -> fmt::Result {
        match value.or(self.fallback) {
            Some(value) => {
                self.encoder.encode_descriptor(name, help, None, MetricType::Gauge)?.encode_gauge(&value)
            }
            None => Ok(()),
        }
    }

    /// Encodes the `ready` gauge and one `unready` series per reason.
    fn ready(&mut self, reasons: &[String]) -> fmt::Result {
        self.put("ready", "1 while /health/ready returns 200", Some(reasons.is_empty().into()))?;
        let labels: BTreeSet<String> = reasons.iter().map(|reason| without_numbers(reason)).collect();
        let labels: Vec<String> = labels.into_iter().collect();
        self.put_labelled(
            "unready",
            "Reasons why this node is not ready, one series each, without numbers",
            "reason",
            &labels,
        )
    }

    /// Encodes one series with the value 1 for each label value in `words`.
    fn put_labelled(&mut self, name: &str, help: &str, label: &str, words: &[String]) -> fmt::Result {
        let mut metric = self.encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
        for word in words {
            metric.encode_family(&[(label, word.as_str())])?.encode_gauge(&1_u64)?;
        }
        Ok(())
    }
}

/// Replaces the numbers in a readiness reason with an ellipsis.
///
/// The reason is used as a label value, and each distinct value creates a new series. Removing the numbers
/// keeps the number of series small.
fn without_numbers(reason: &str) -> String {
    let word = |word: &str| {
        if word.starts_with(|first: char| first.is_ascii_digit()) { "…" } else { word }.to_owned()
    };
    let mut words: Vec<String> = reason.split(' ').map(word).collect();
    words.dedup();
    words.join(" ")
}

/// A collector for the node's status.
#[derive(Debug)]
pub(super) struct Node {
    snapshot: Snapshot,
    /// The value exported in place of an unknown one.
    fallback: Option<u64>,
}

impl Node {
    pub(super) fn new(snapshot: Snapshot) -> Self {
        Self { snapshot, fallback: None }
    }

    /// Creates a collector that exports every gauge, to generate the documentation of the metrics.
    pub(super) fn placeholder() -> Self {
        let snapshot = Snapshot::default();
        snapshot.set(Some(Report::default()));
        Self { snapshot, fallback: Some(0) }
    }
}

impl Collector for Node {
    fn encode(&self, encoder: DescriptorEncoder) -> fmt::Result {
        let mut gauges = Gauges { encoder, fallback: self.fallback };
        let Some(Report { status, reasons }) = self.snapshot.get() else {
            return gauges.ready(&Report::silent().reasons);
        };
        gauges.ready(&reasons)?;
        gauges.put(
            "store_trouble",
            "1 while the store has an error",
            Some(status.store_trouble.is_some().into()),
        )?;
        gauges.put("tip_height", "Height of the last applied block", Some(status.tip.height.0))?;
        gauges.put(
            "da_headers_height",
            "All headers up to this height are on the DA layer",
            Some(status.da.headers.0),
        )?;
        gauges.put(
            "da_data_height",
            "All data up to this height is on the DA layer",
            Some(status.da.data.0),
        )?;
        gauges.put(
            "da_included_height",
            "Headers and data up to this height are on the DA layer, as recorded in the log",
            Some(status.da.included.0),
        )?;

        let raft = status.raft.as_ref();
        let lapsed = status.supervisor.as_ref().is_some_and(|supervisor| supervisor.lease_lapsed);
        let leads = raft.map(|raft| (raft.role == Role::Leader && !lapsed).into());
        gauges.put("leader", "1 on the leader while a quorum confirms it", leads)?;
        gauges.put(
            "leader_known",
            "1 while a leader is known",
            raft.map(|raft| raft.leader.is_some().into()),
        )?;
        gauges.put("term", "Raft term", raft.map(|raft| raft.term.0))?;
        gauges.put(
            "raft_last_log",
            "Last index in this node's Raft log",
            raft.map(|raft| raft.last_log.0),
        )?;
        gauges.put(
            "raft_committed",
            "Last log index that this node knows to be committed",
            raft.map(|raft| raft.committed.0),
        )?;
        gauges.put("raft_applied", "Last log index applied on this node", raft.map(|raft| raft.applied.0))?;
        gauges.put("raft_voters", "Number of voters", raft.map(|raft| raft.voters.len() as u64))?;
        gauges.put("raft_learners", "Number of learners", raft.map(|raft| raft.learners.len() as u64))?;

        let observer = status.follow.as_ref().and_then(|follow| follow.observer.as_ref());
        gauges.put(
            "forced_left_out",
            "1 while missing forced transactions stop finality on this full node",
            observer.map(|view| view.left_out.is_some().into()),
        )?;
        if let Some(observer) = observer {
            gauges.put("executed_height", "Height of the last executed block", Some(observer.executed.0))?;
            gauges.put(
                "da_trouble",
                "1 while the DA layer has an error",
                Some(observer.da_trouble.is_some().into()),
            )?;
        }
        let supervisor = status.supervisor.as_ref();
        let producing = supervisor.map(|view| view.grant.is_some() && view.pause.is_none());
        gauges.put(
            "executed_height",
            "Height of the last executed block",
            supervisor.map(|view| view.executed.0),
        )?;
        gauges.put(
            "eligible",
            "1 while this node could take over",
            supervisor.map(|view| is_eligible(view).into()),
        )?;
        gauges.put("producing", "1 while this node produces blocks", producing.map(u64::from))?;
        gauges.put(
            "da_trouble",
            "1 while the DA layer has an error",
            supervisor.map(|view| view.da_trouble.is_some().into()),
        )?;
        gauges.put(
            "record_trouble",
            "1 while this node has a vote record that gives no vote, or is not a voter yet",
            status.cluster.as_ref().map(|view| view.record_trouble.is_some().into()),
        )?;

        let failover = supervisor.and_then(|view| view.last_failover.as_ref());
        if let Some(took_ms) = failover.map(|failover| failover.took_ms).or(self.fallback) {
            let help = "Time without a leader at the last failover, up to the first block of the new one";
            let metric =
                gauges.encoder.encode_descriptor("last_failover_seconds", help, None, MetricType::Gauge);
            metric?.encode_gauge(&Duration::from_millis(took_ms).as_secs_f64())?;
        }

        let queue = status.queue.as_ref();
        gauges.put("queue_txs", "Transactions in the queue", queue.map(|queue| queue.txs as u64))?;
        gauges.put(
            "queue_bytes",
            "Bytes of transactions in the queue",
            queue.map(|queue| queue.bytes as u64),
        )?;
        gauges.put(
            "queue_max_txs",
            "Maximum transactions in the queue",
            queue.map(|queue| queue.max_txs as u64),
        )?;
        gauges.put(
            "queue_max_bytes",
            "Maximum bytes of transactions in the queue",
            queue.map(|queue| queue.max_bytes as u64),
        )?;
        gauges.put(
            "queue_waiting",
            "Client requests waiting for the outcome of a transaction",
            queue.map(|queue| queue.waiting as u64),
        )?;
        gauges.put(
            "replay_window_txs",
            "Transactions in the replay window",
            queue.map(|queue| queue.window as u64),
        )?;

        let guarded = status.signer.as_ref().and_then(|signer| signer.guarded);
        gauges.put(
            "guarded_height",
            "Last height recorded in the double-sign guard",
            guarded.map(|(height, _)| height.0),
        )
    }
}

#[cfg(test)]
mod tests {
    use baton_messages::follow::{FollowView, ObserverView};
    use baton_messages::status::NodeStatus;
    use prometheus_client::encoding::text::encode;
    use prometheus_client::registry::Registry;

    use super::*;

    #[test]
    fn a_node_whose_actors_do_not_answer_is_not_ready() {
        let mut registry = Registry::default();
        registry.register_collector(Box::new(Node::new(Snapshot::default())));
        let mut text = String::new();
        encode(&mut text, &registry).unwrap();
        assert!(text.contains("\nready 0\n"), "an alarm on a value needs one: {text}");
        let series = format!("unready{{reason=\"{}\"}} 1", Report::silent().reasons[0]);
        assert!(text.contains(&series), "{text}");
    }

    #[test]
    fn an_omission_is_exported_only_while_it_lasts() {
        let (mut registry, snapshot) = (Registry::default(), Snapshot::default());
        registry.register_collector(Box::new(Node::new(snapshot.clone())));
        for (left_out, value) in [(Some("late".to_owned()), 1), (None, 0)] {
            let observer = Some(ObserverView { left_out, ..ObserverView::default() });
            let follow = Some(FollowView { observer, ..FollowView::default() });
            let status = NodeStatus { follow, ..NodeStatus::default() };
            snapshot.set(Some(Report { status, reasons: vec![] }));
            let mut text = String::new();
            encode(&mut text, &registry).unwrap();
            assert!(text.contains(&format!("\nforced_left_out {value}\n")), "{text}");
        }
    }
}
