//! Collects the settings of all members, so that an operator can compare them.
//!
//! The settings are requested on demand and are not cached. A member whose version does not support the
//! request is omitted from the result.

use std::collections::BTreeMap;
use std::time::Duration;

use actix::{Context, Handler, ResponseFuture};
use baton_messages::cluster::{CompareSettings, MemberSettings};
use baton_messages::types::Member;
use futures::future::join_all;

use crate::members::shared::ClusterState;
use crate::members::transport::Class;
use crate::members::wire::{Answer, Request};
use crate::raft::Raft;

/// Request timeout, kept short because an operator is waiting. Slower members are omitted from the result.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

impl Handler<CompareSettings> for Raft {
    type Result = ResponseFuture<BTreeMap<String, MemberSettings>>;

    fn handle(&mut self, _: CompareSettings, _: &mut Context<Self>) -> Self::Result {
        let shared = self.shared.clone();
        Box::pin(async move { settings(&shared).await })
    }
}

async fn settings(shared: &ClusterState) -> BTreeMap<String, MemberSettings> {
    let own = (shared.own.name.clone(), shared.settings.clone());
    let Some(view) = shared.view() else { return BTreeMap::from([own]) };
    let members = view.membership_config.membership().nodes().filter(|(id, _)| **id != shared.id());
    let members: Vec<Member> = members.map(|(_, member)| member.clone()).collect();
    let pending = members.into_iter().map(|member| async move {
        let name = member.name.clone();
        match shared
            .send_request(
                member,
                Class::Bulk,
                &Request::Settings,
                REQUEST_TIMEOUT.min(shared.times.request_timeout),
            )
            .await
        {
            Ok(Answer::Settings(settings)) => Some((name, settings)),
            Ok(_) | Err(_) => None,
        }
    });
    join_all(pending).await.into_iter().flatten().chain([own]).collect()
}
