//! Collects the DA height that each voter sees.
//!
//! The leader requests the heights only when its blocks do not reach the DA layer. A member whose version
//! does not support the request is omitted from the result.

use std::collections::BTreeMap;
use std::time::Duration;

use actix::{Context, Handler, ResponseFuture};
use baton_messages::cluster::CollectDaHeads;
use baton_messages::da::GetDaHead;
use baton_messages::types::{DaHeight, Member, MemberId};
use futures::future::join_all;

use crate::members::shared::ClusterState;
use crate::members::transport::Class;
use crate::members::wire::{Answer, Request};
use crate::raft::Raft;

impl Handler<CollectDaHeads> for Raft {
    type Result = ResponseFuture<BTreeMap<MemberId, DaHeight>>;

    fn handle(&mut self, _: CollectDaHeads, _: &mut Context<Self>) -> Self::Result {
        let shared = self.shared.clone();
        Box::pin(async move { heads(&shared).await })
    }
}

async fn heads(shared: &ClusterState) -> BTreeMap<MemberId, DaHeight> {
    let Some(view) = shared.view() else { return BTreeMap::new() };
    let membership = view.membership_config.membership();
    let others = membership.voter_ids().filter(|id| *id != shared.id());
    let others: Vec<(MemberId, Member)> =
        others.filter_map(|id| Some((id, membership.get_node(&id)?.clone()))).collect();
    let pending = others.into_iter().map(|(id, member)| async move {
        match shared.send_request(member, Class::Bulk, &Request::DaHead, shared.times.request_timeout).await {
            Ok(Answer::DaHead(head)) => Some((id, head?)),
            Ok(_) | Err(_) => None,
        }
    });
    let mut heads: BTreeMap<MemberId, DaHeight> = join_all(pending).await.into_iter().flatten().collect();
    // Query this node's DA height last. A DA outage that affects all members may end while the requests are
    // running. An earlier query could return a height from during the outage. This node would then wrongly
    // seem to be behind the other members.
    heads.extend(own(shared, answer_within(shared)).await.map(|head| (shared.id(), head)));
    heads
}

/// Serves another member's request for the DA height. Returns `None` if this node is already serving such a
/// request.
pub(crate) async fn answer(shared: &ClusterState) -> Option<DaHeight> {
    let _one = shared.da_query_permit.try_acquire().ok()?;
    own(shared, answer_within(shared)).await
}

/// Returns the timeout for the DA query, which must end before the requesting member's timeout.
fn answer_within(shared: &ClusterState) -> Duration {
    shared.times.request_timeout / 2
}

async fn own(shared: &ClusterState, within: Duration) -> Option<DaHeight> {
    let pending = shared.da.as_ref()?.send(GetDaHead).timeout(within).await;
    Some(pending.ok()?.ok()?.height)
}
