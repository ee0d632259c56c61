//! Periodic reports of a running node: a summary in the log every minute, and status updates to systemd.

use std::sync::Arc;
use std::time::Duration;

use baton_ports::engine;
use tokio::task::AbortHandle;
use tracing::info;

use crate::admin::status::status as cluster_status;
use crate::rpc::{Condition, Report};
use crate::service::{Manager, await_confirmation};

/// Interval between summaries in the log.
const SUMMARY_INTERVAL: Duration = Duration::from_secs(60);

/// Handles to the reporting tasks.
#[derive(Debug)]
pub struct Reports {
    manager: Option<Arc<Manager>>,
    tasks: Vec<AbortHandle>,
}

impl Reports {
    /// Starts the reporting tasks and signals readiness to systemd. Call this once the node serves its ports.
    pub fn begin(node: &str, condition: &Condition, engine: engine::Metrics) -> Self {
        let (name, source) = (node.to_owned(), condition.clone());
        let mut tasks = vec![tokio::spawn(log(name, source, engine)).abort_handle()];
        let manager = Manager::of_process().map(Arc::new);
        if let Some(manager) = manager.clone() {
            let (name, source) = (node.to_owned(), condition.clone());
            let watch = async move {
                await_confirmation(&name, &source).await;
                manager.ready();
                manager.watch(&name, &source).await;
            };
            tasks.push(tokio::spawn(watch).abort_handle());
        }
        Self { manager, tasks }
    }

    /// Stops the reporting tasks and notifies systemd of the shutdown.
    pub fn stop(self) {
        self.tasks.iter().for_each(AbortHandle::abort);
        if let Some(manager) = self.manager {
            manager.stopping();
        }
    }
}

/// Logs a summary every minute.
async fn log(node: String, condition: Condition, engine: engine::Metrics) {
    let mut tick = tokio::time::interval(SUMMARY_INTERVAL);
    let mut before = None;
    loop {
        tick.tick().await;
        let Some(report) = condition.ask().await else { continue };
        let now =
            Sample { height: report.status.tip.height.0, txs: engine.applied.get() + engine.skipped.get() };
        if let Some(before) = before.replace(now) {
            let Minute { blocks, txs, lag, waits_for_da, leader } = minute(&node, &report, before, now);
            // The line of the start may have been rotated away.
            let version = env!("CARGO_PKG_VERSION");
            info!(
                height = now.height,
                leader, lag, waits_for_da, version, "{blocks} blocks, {txs} transactions in a minute"
            );
        }
    }
}

/// A sample of the chain height and the transaction counter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Sample {
    height: u64,
    txs: u64,
}

/// The summary of one minute.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Minute {
    blocks: u64,
    txs: u64,
    /// Number of blocks behind the highest known block.
    lag: Option<u64>,
    /// Number of blocks not yet included on DA. `None` on a full or light node.
    waits_for_da: Option<u64>,
    leader: Option<String>,
}

fn minute(node: &str, report: &Report, before: Sample, now: Sample) -> Minute {
    let (blocks, txs) = (now.height.saturating_sub(before.height), now.txs.saturating_sub(before.txs));
    if let Some(follow) = &report.status.follow {
        let lag = follow.sync.as_ref().map(|sync| sync.highest.0.saturating_sub(now.height));
        return Minute { blocks, txs, lag, waits_for_da: None, leader: None };
    }
    let status = cluster_status(node, &report.status);
    let lag = status.members.iter().find(|line| line.name == node).and_then(|line| line.lag);
    let leader = status.leader.map(|leader| leader.name);
    Minute { blocks, txs, lag, waits_for_da: Some(status.da.waiting), leader }
}

#[cfg(test)]
mod tests {
    use baton_messages::follow::{FollowView, SyncView};
    use baton_messages::types::Height;

    use super::*;
    use crate::admin::status::tests::node_status;

    const BEFORE: Sample = Sample { height: 5, txs: 10 };
    const NOW: Sample = Sample { height: 9, txs: 40 };

    #[test]
    fn a_members_summary_shows_blocks_transactions_lag_and_da() {
        let report = Report { status: node_status(), reasons: vec![] };
        let leader = Some("n1".to_owned());
        let expected = Minute { blocks: 4, txs: 30, lag: Some(0), waits_for_da: Some(9), leader };
        assert_eq!(minute("n1", &report, BEFORE, NOW), expected);
    }

    #[test]
    fn a_full_nodes_summary_shows_its_lag() {
        let mut report = Report { status: node_status(), reasons: vec![] };
        let sync = Some(SyncView { highest: Height(12), ..SyncView::default() });
        report.status.follow = Some(FollowView { sync, ..FollowView::default() });
        let expected = Minute { blocks: 4, txs: 30, lag: Some(3), waits_for_da: None, leader: None };
        assert_eq!(minute("n1", &report, BEFORE, NOW), expected);
    }
}
