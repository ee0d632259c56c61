//! `eth_syncing`: compares the last executed block with the highest block that the node knows of.
//!
//! A member learns that height from the status reports of the other members. A full node learns it from the
//! signed headers that it receives from peers and from DA.

use std::time::Duration;

use actix::Recipient;
use alloy_primitives::U64;
use baton_messages::status::{GetNodeStatus, NodeStatus};
use baton_ports::health::CAUGHT_UP_DA_LAG;
use serde::{Serialize, Serializer};

use super::Api;

/// Interval between requests for the node's status.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The interval on a member that has a leader and is caught up. Each request wakes most of the node's actors.
const STEADY_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Maximum lag of a member that is not syncing, in blocks. Matches the default for full nodes.
const MEMBER_MAX_LAG_BLOCKS: u64 = 15;

/// The node's knowledge of the end of the chain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Horizon {
    /// The highest block that is known to exist.
    highest: u64,
    /// Whether the node has yet to find the end of the chain, so that `highest` may be far too low.
    is_searching: bool,
    /// Maximum lag at which the node counts as caught up, in blocks.
    max_lag: u64,
    /// The head when the node started or was last caught up.
    starting: u64,
}

impl Default for Horizon {
    fn default() -> Self {
        Self { highest: 0, is_searching: false, max_lag: MEMBER_MAX_LAG_BLOCKS, starting: 0 }
    }
}

impl Horizon {
    /// Applies a status report. A part that is missing because its actor was busy changes nothing.
    fn updated(mut self, status: &NodeStatus, head: u64) -> Self {
        if self.progress(head, 0).is_none() {
            self.starting = head;
        }
        if let Some(cluster) = &status.cluster {
            let tips = cluster.members.iter().filter_map(|member| Some(member.condition.as_ref()?.tip.0));
            self.highest = tips.max().unwrap_or(0);
            // A member that has just started cannot know its lag before the leader has reported. A later
            // election does not count, or load balancers would drop all members at once.
            let leader = cluster.leader.as_ref().map(|leader| leader.id);
            let leader = cluster.members.iter().find(|member| Some(member.id) == leader);
            self.is_searching &= leader.is_none_or(|leader| leader.condition.is_none());
        }
        if let Some(follow) = &status.follow
            && let Some(sync) = &follow.sync
        {
            (self.highest, self.max_lag) = (sync.highest.0, follow.max_behind);
            // Without peers, each unread DA block may contain any number of further blocks. A few unread DA
            // blocks are normal, but a node that has fallen behind must read all of them.
            let unread = sync.read.map(|read| read.head.0.saturating_add(1).saturating_sub(read.next.0));
            let max_unread = if self.is_searching { 0 } else { CAUGHT_UP_DA_LAG };
            self.is_searching = follow.mode == "da" && unread.is_none_or(|unread| unread > max_unread);
        }
        self
    }

    fn poll_interval(&self, status: &NodeStatus, head: u64) -> Duration {
        let is_led = status.cluster.as_ref().is_some_and(|cluster| cluster.leader.is_some());
        if is_led && self.progress(head, 0).is_none() { STEADY_POLL_INTERVAL } else { POLL_INTERVAL }
    }

    /// Returns the progress, or `None` if the node is caught up. `tip` is the node's last stored block.
    fn progress(&self, head: u64, tip: u64) -> Option<SyncProgress> {
        let highest = self.highest.max(tip).max(head);
        (self.is_searching || highest - head > self.max_lag).then(|| SyncProgress {
            starting_block: U64::from(self.starting.min(head)),
            current_block: U64::from(head),
            highest_block: U64::from(highest),
        })
    }
}

/// The progress of a node that is behind the chain.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct SyncProgress {
    starting_block: U64,
    current_block: U64,
    highest_block: U64,
}

/// The result of `eth_syncing`: the progress, or `false`.
#[derive(Clone, Copy, Debug)]
pub(super) struct SyncStatus(Option<SyncProgress>);

impl Serialize for SyncStatus {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match &self.0 {
            Some(progress) => progress.serialize(serializer),
            None => serializer.serialize_bool(false),
        }
    }
}

impl Api {
    /// Handles `eth_syncing`, from memory.
    pub(super) fn syncing(&self) -> SyncStatus {
        SyncStatus(self.sync_progress())
    }

    pub(super) fn sync_progress(&self) -> Option<SyncProgress> {
        let horizon = *self.horizon.borrow();
        // Read the tip first, so that blocks that arrive between the two reads do not count as lag.
        let tip = self.reader.tip().height.0;
        horizon.progress(self.head(), tip)
    }

    /// Returns a task that keeps `eth_syncing` up to date until the node stops. The node reports itself as
    /// syncing until the first status arrives.
    ///
    /// The task polls at its own rate, so that clients cannot put load on the actors.
    pub fn track_sync(&self, status: Recipient<GetNodeStatus>) -> impl Future<Output = ()> + Send + use<> {
        let (horizon, head) = (self.horizon.clone(), self.shared.head.subscribe());
        horizon.send_replace(Horizon { is_searching: true, starting: self.head(), ..Horizon::default() });
        async move {
            // The status board bounds its own wait for the actors, so the request needs no timeout.
            while let Ok(status) = status.send(GetNodeStatus).await {
                let head = *head.borrow();
                horizon.send_if_modified(|horizon| {
                    let updated = horizon.updated(&status, head);
                    std::mem::replace(horizon, updated) != updated
                });
                let interval = horizon.borrow().poll_interval(&status, head);
                tokio::time::sleep(interval).await;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use baton_messages::cluster::{ClusterView, Condition, MemberView};
    use baton_messages::follow::{DaRead, FollowView, SyncView};
    use baton_messages::types::{DaHeight, Height};

    use super::*;

    const STARTING: Horizon = Horizon { highest: 0, is_searching: true, max_lag: 15, starting: 0 };

    fn numbers(horizon: Horizon, head: u64) -> Option<[u64; 3]> {
        let SyncProgress { starting_block, current_block, highest_block } = horizon.progress(head, 0)?;
        Some([starting_block, current_block, highest_block].map(|number| number.to()))
    }

    #[test]
    fn a_member_syncs_while_it_lags_behind_another() {
        let member = |tip: u64| {
            let condition = Some(Condition { tip: Height(tip), ..Condition::default() });
            MemberView { condition, ..MemberView::default() }
        };
        let status = |has_leader: bool, tips: [u64; 2]| {
            let (leader, members) = (has_leader.then(Default::default), tips.map(member).to_vec());
            let cluster = Some(ClusterView { leader, members, ..ClusterView::default() });
            NodeStatus { cluster, ..NodeStatus::default() }
        };
        assert_eq!(numbers(STARTING.updated(&status(false, [5, 0]), 5), 5), Some([0, 5, 5]));
        let caught_up = STARTING.updated(&status(true, [5, 20]), 5);
        assert_eq!(numbers(caught_up, 5), None);
        assert_eq!(numbers(caught_up.updated(&status(false, [5, 20]), 5), 5), None, "during an election");
        let behind = caught_up.updated(&status(true, [7, 900]), 7);
        assert_eq!(numbers(behind.updated(&NodeStatus::default(), 100), 100), Some([7, 100, 900]));
        assert_eq!(numbers(behind, 885), None);
        assert_eq!(caught_up.poll_interval(&status(true, [5, 20]), 5), STEADY_POLL_INTERVAL);
        assert_eq!(caught_up.poll_interval(&status(false, [5, 20]), 5), POLL_INTERVAL);
        assert_eq!(behind.poll_interval(&status(true, [7, 900]), 7), POLL_INTERVAL);
    }

    #[test]
    fn a_da_backlog_counts_only_without_peers() {
        let syncs = |was_searching: bool, mode, unread: Option<u64>| {
            let read =
                unread.map(|unread| DaRead { next: DaHeight(1), head: DaHeight(unread), strict_from: None });
            let sync = Some(SyncView { highest: Height(9), read, ..SyncView::default() });
            let follow = Some(FollowView { mode, sync, ..FollowView::default() });
            let before = Horizon { is_searching: was_searching, ..STARTING };
            numbers(before.updated(&NodeStatus { follow, ..NodeStatus::default() }, 9), 9).is_some()
        };
        assert!(syncs(false, "da", Some(4)) && syncs(true, "da", Some(1)) && syncs(true, "da", None));
        assert!(!syncs(false, "da", Some(3)) && !syncs(true, "da", Some(0)));
        assert!(!syncs(true, "full", Some(500)) && !syncs(true, "p2p", None));
    }
}
