//! Collects the DA height that each voter sees.
//!
//! A member requests the heights only while it has trouble with the DA layer.

use std::collections::BTreeMap;
use std::time::Duration;

use baton_messages::da::GetDaHead;
use baton_messages::types::{DaHeight, Member, MemberId};

use super::Services;
use crate::consensus::members::question;

pub(crate) async fn collect(services: &Services) -> BTreeMap<MemberId, DaHeight> {
    let shared = &services.cluster;
    let replies = shared.ask_all(other_voters(services), &question::da_head()).await;
    let mut heads: BTreeMap<_, _> =
        replies.filter_map(|(member, head)| Some((MemberId::of(member.storage), head?))).collect();
    // Query this node's DA height last. A DA outage that affects all members may end while the requests are
    // running. An earlier query could return a height from during the outage. This node would then wrongly
    // seem to be behind the other members.
    //
    // Allow more time than the others had, or chance would decide which member misses the reply of a slow DA node that
    // all share. The supervisor waits for two request timeouts in total.
    let within = shared.times.request_timeout * 9 / 10;
    heads.extend(own_within(services, within).await.map(|head| (shared.id(), head)));
    heads
}

pub(super) fn other_voters(services: &Services) -> Vec<Member> {
    let Some(view) = services.cluster.view() else { return vec![] };
    let mut voters = services.cluster.others();
    voters.retain(|member| {
        view.membership_config.membership().voter_ids().any(|id| id == MemberId::of(member.storage))
    });
    voters
}

/// Serves another member's request for the DA height. Returns `None` if this node is serving too many.
pub(crate) async fn answer(services: &Services) -> Option<DaHeight> {
    let _slot = services.load.da_queries.take()?;
    own(services).await
}

pub(super) async fn own(services: &Services) -> Option<DaHeight> {
    // The query must end before the requesting member's timeout.
    own_within(services, services.cluster.times.request_timeout / 2).await
}

async fn own_within(services: &Services, within: Duration) -> Option<DaHeight> {
    Some(services.links.da_head.as_ref()?.send(GetDaHead).timeout(within).await.ok()?.ok()?.height)
}
