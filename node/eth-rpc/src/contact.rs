//! Refuses reads of the newest state on a full node that reaches neither a peer nor DA.
//!
//! Such a node cannot know whether its last block is still the chain's. The age of that block proves nothing, because
//! the chain may be lazy or paused. A member has the read barrier instead.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use actix::Recipient;
use baton_messages::follow::FollowView;
use baton_messages::p2p::GetNetInfo;
use baton_messages::status::GetNodeStatus;
use tokio::time::Instant;

use super::error::RpcError;
use super::freshness::reads_state;
use super::message::Request;
use super::{Server, settled};

const POLL_INTERVAL: Duration = Duration::from_secs(1);
const REPLY_TIMEOUT: Duration = Duration::from_secs(5);

/// Time without any source after which a node is cut off, unless its readiness window is longer.
const MIN_SILENCE: Duration = Duration::from_secs(15);

/// A full node's contact with the chain. Clones share their state.
#[derive(Clone, Debug, Default)]
pub(crate) struct Contact {
    is_lost: Arc<AtomicBool>,
}

impl Server {
    /// Returns a task that watches a full node's sources of blocks. On a member, it ends at the first status.
    ///
    /// `net_info` is `None` if the node uses no peers.
    pub fn track_contact(
        &self,
        status: Recipient<GetNodeStatus>,
        net_info: Option<Recipient<GetNetInfo>>,
    ) -> impl Future<Output = ()> + Send + use<> {
        let contact = self.contact().clone();
        async move {
            let mut seen_at = Instant::now();
            // The status board bounds its own wait for the actors, so the request needs no timeout.
            while let Ok(report) = status.send(GetNodeStatus).await {
                let Some(follow) = report.follow else { return };
                if reads_da(&follow) || has_peer(net_info.clone()).await {
                    seen_at = Instant::now();
                }
                let window = MIN_SILENCE.max(Duration::from_secs(follow.readiness_window));
                contact.is_lost.store(seen_at.elapsed() >= window, Ordering::Relaxed);
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        }
    }

    /// Returns an error if this node is cut off, and a block that it has missed could change the answer.
    pub(super) fn check_contact(&self, request: &Request) -> Result<(), RpcError> {
        let is_lost = self.contact().is_lost.load(Ordering::Relaxed);
        if is_lost && reads_state(&request.method) && !settled::has_anchor(request) {
            return Err(RpcError::unavailable(
                "this node reaches neither a peer nor DA, so its latest block may be outdated: use another node",
            ));
        }
        Ok(())
    }

    const fn contact(&self) -> &Contact {
        match self {
            Self::Embedded(api) => &api.contact,
            Self::External(gateway) => &gateway.contact,
        }
    }
}

fn reads_da(follow: &FollowView) -> bool {
    follow.mode != "p2p" && follow.observer.as_ref().is_some_and(|observer| observer.da_trouble.is_none())
}

/// Returns whether a peer of this chain is connected.
async fn has_peer(net_info: Option<Recipient<GetNetInfo>>) -> bool {
    let Some(net_info) = net_info else { return false };
    let view = net_info.send(GetNetInfo).timeout(REPLY_TIMEOUT).await.unwrap_or_default();
    view.peers.iter().any(|peer| peer.serves || peer.subscribed)
}
