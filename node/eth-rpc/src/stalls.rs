//! Ends subscriptions on a node that has stopped following the chain, so that their clients reconnect elsewhere.
//!
//! Silence alone proves nothing, because the chain may be lazy or paused.

use std::time::Duration;

use actix::Recipient;
use alloy_primitives::U64;
use baton_messages::status::{GetNodeStatus, NodeStatus};
use serde_json::json;
use tokio::time::Instant;

use super::Server;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Time for which a node must be out of touch and without a new block. An election takes less.
const PATIENCE: Duration = Duration::from_secs(10);

/// Time without a block that is normal for any full node, because DA delivers blocks in batches.
const FULL_NODE_SILENCE: Duration = Duration::from_secs(60);

impl Server {
    /// Returns a task that closes subscribers' connections while this node does not follow the chain.
    pub fn track_stalls(&self, status: Recipient<GetNodeStatus>) -> impl Future<Output = ()> + Send + use<> {
        let (server, heads) = (self.clone(), self.heads());
        async move {
            let (mut last, mut moved_at, mut in_touch_at) = (0, Instant::now(), Instant::now());
            while status.connected() {
                tokio::time::sleep(POLL_INTERVAL).await;
                let head = *heads.borrow();
                if std::mem::replace(&mut last, head) != head {
                    (moved_at, in_touch_at) = (Instant::now(), Instant::now());
                    continue;
                }
                let report = status.send(GetNodeStatus).timeout(PATIENCE).await.unwrap_or_default();
                if server.is_in_touch(&report, head, moved_at.elapsed()).await {
                    in_touch_at = Instant::now();
                } else if in_touch_at.elapsed() >= PATIENCE {
                    server.capacity().stalled().notify_waiters();
                }
            }
        }
    }

    /// Returns whether the chain can be assumed to end at `head`, which has not changed for the time `silence`.
    async fn is_in_touch(&self, status: &NodeStatus, head: u64, silence: Duration) -> bool {
        let Some(follow) = &status.follow else { return is_member_in_touch(status, head) };
        if silence < FULL_NODE_SILENCE.max(Duration::from_secs(follow.readiness_window)) {
            return true;
        }
        if let Self::Embedded(api) = self
            && let Some(members) = api.members()
            && let Ok(tip) = api.request::<U64>(members, "eth_blockNumber", json!([])).await
        {
            return tip.to::<u64>() <= head;
        }
        let may_rest = follow.readiness_window == 0 || follow.is_tip_confirmed();
        may_rest && follow.sync.as_ref().is_some_and(|sync| sync.highest.0 <= head)
    }
}

fn is_member_in_touch(status: &NodeStatus, head: u64) -> bool {
    let members = status.cluster.iter().flat_map(|cluster| &cluster.members);
    let tips = members.filter_map(|member| Some(member.condition.as_ref()?.tip));
    status.raft.as_ref().is_some_and(|raft| raft.leader.is_some())
        && status.supervisor.as_ref().is_none_or(|supervisor| !supervisor.lease_lapsed)
        && tips.chain([status.tip.height]).all(|tip| tip.0 <= head)
}
