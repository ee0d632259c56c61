//! The state of an app's transaction pool, for `/status`, the page and `baton cluster status`.
//!
//! Any user can create a nonce gap or underpay, so the pool's state never affects readiness or eligibility.

use std::time::Duration;

use baton_messages::status::NodeStatus;
use baton_messages::types::Role;
use prometheus_client::metrics::gauge::Gauge;
use serde::{Deserialize, Serialize};

/// Number of stuck senders that causes a warning. A public chain nearly always has a few.
const MANY_STUCK_SENDERS: u64 = 5;

/// A ready transaction is late once it has waited both this time and this number of block times.
const LATE_AFTER: Duration = Duration::from_secs(60);
const LATE_AFTER_BLOCKS: u32 = 5;

/// The gauges that a pool keeps up to date. See [`PoolStatus`] for their meaning.
#[derive(Clone, Debug, Default)]
pub struct PoolGauges {
    pub ready_txs: Gauge,
    pub waiting_txs: Gauge,
    pub oldest_ready_seconds: Gauge,
    pub stuck_senders: Gauge,
}

/// A reading of this node's pool.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PoolStatus {
    /// Number of transactions that a block can take.
    pub ready_txs: u64,
    /// Number of transactions that wait for an earlier nonce, funds or a lower base fee.
    pub waiting_txs: u64,
    /// Age of the oldest ready transaction.
    pub oldest_ready_seconds: u64,
    /// Number of senders that have waited a minute for a missing nonce.
    pub stuck_senders: u64,
    /// Conditions that an operator should check.
    pub warnings: Vec<String>,
}

impl PoolGauges {
    /// Reads the gauges. The node's role determines what a nonce gap means.
    #[must_use]
    pub(crate) fn read(&self, node: &NodeStatus, block_time: Duration) -> PoolStatus {
        let read = |gauge: &Gauge| u64::try_from(gauge.get()).unwrap_or(0);
        let (oldest, stuck) = (read(&self.oldest_ready_seconds), read(&self.stuck_senders));
        let mut warnings = vec![];
        if Duration::from_secs(oldest) >= LATE_AFTER.max(block_time.saturating_mul(LATE_AFTER_BLOCKS)) {
            warnings.push(format!("a ready transaction has waited {oldest} s for a block"));
        }
        if stuck >= MANY_STUCK_SENDERS {
            // Only the leader receives the transactions of all members.
            let is_leader = node.raft.as_ref().is_some_and(|raft| raft.role == Role::Leader);
            let doubt = if is_leader { "" } else { " on this node; the leader may have the missing nonces" };
            warnings.push(format!("{stuck} senders are stuck at a nonce gap{doubt}"));
        }
        PoolStatus {
            ready_txs: read(&self.ready_txs),
            waiting_txs: read(&self.waiting_txs),
            oldest_ready_seconds: oldest,
            stuck_senders: stuck,
            warnings,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::admin::show;
    use crate::admin::status::tests::node_status;
    use crate::admin::status::{Status, behind, status};

    const SECOND: Duration = Duration::from_secs(1);

    fn gauges(oldest: i64, stuck: i64) -> PoolGauges {
        let gauges = PoolGauges::default();
        gauges.oldest_ready_seconds.set(oldest);
        gauges.stuck_senders.set(stuck);
        gauges
    }

    #[test]
    fn a_few_gaps_and_a_short_wait_cause_no_warning() {
        assert_eq!(gauges(59, 4).read(&node_status(), SECOND).warnings, [""; 0]);
        assert_eq!(gauges(299, 0).read(&node_status(), 60 * SECOND).warnings, [""; 0]);
    }

    #[test]
    fn a_follower_reports_that_the_leader_may_fill_its_gaps() {
        let mut node = node_status();
        node.raft.as_mut().unwrap().role = Role::Follower;
        assert!(
            gauges(0, 8).read(&node, SECOND).warnings[0].ends_with("the leader may have the missing nonces")
        );
    }

    #[test]
    fn cluster_status_warns_and_the_member_stays_eligible() {
        let node = node_status();
        let status = Status { pool: Some(gauges(60, 8).read(&node, SECOND)), ..status("n1", &node) };
        let page = show::bare_page(&status);
        assert!(page.contains("\npool     0 ready (oldest 60 s), 0 waiting, 8 stuck senders\n"), "{page}");
        assert!(page.contains("\nn1: a ready transaction has waited 60 s for a block\n"), "{page}");
        assert!(page.contains("\nn1: 8 senders are stuck at a nonce gap\n"), "{page}");
        assert_eq!(behind(&status), None);
    }
}
