//! Transfers an engine's history between members, and compares its extent.

use std::collections::BTreeMap;
use std::time::Duration;

use baton_messages::history::{
    FetchHistory, FetchedHistory, GetHistoryView, HistoryItem, HistorySource, HistoryView, ReadHistory,
};
use baton_messages::snapshot::MAX_SNAPSHOT_ANSWER;
use baton_messages::types::{Member, MemberId};
use baton_ports::transport::transfer_time;
use tracing::debug;

use super::Services;
use crate::consensus::members::question;
use crate::consensus::members::shared::ClusterState;
use crate::support::history_pieces;

/// Timeout for a member's view, kept short because an operator is waiting.
const VIEW_TIMEOUT: Duration = Duration::from_secs(1);

/// Returns the other members that have an engine, and have sent a status report.
fn servers(shared: &ClusterState) -> Vec<Member> {
    let has_reported = |member: &Member| shared.report_age(MemberId::of(member.storage)).is_some();
    shared.others().into_iter().filter(|member| !member.witness && has_reported(member)).collect()
}

pub(crate) async fn fetch(shared: &ClusterState, message: FetchHistory) -> Option<FetchedHistory> {
    let within = shared.times.request_timeout + transfer_time(MAX_SNAPSHOT_ANSWER);
    for member in &shared.ranked(servers(shared), message.attempt, |_| true) {
        let ask = |wanted| async move {
            let reply = shared.ask(member, &question::history(wanted).within(within)).await;
            reply.inspect_err(|error| debug!(name = member.name, %error, "a member sent no history")).ok()
        };
        if let Some(items) = history_pieces::fetch(message.wanted, ask).await {
            return Some(FetchedHistory { source: HistorySource::Member(member.name.clone()), items });
        }
    }
    None
}

pub(crate) async fn compare(services: &Services) -> BTreeMap<String, HistoryView> {
    let shared = &services.cluster;
    let own = view(services).await;
    // All members with an engine have the same kind, so the others keep no history either.
    if own.is_none() && !shared.own.witness {
        return BTreeMap::new();
    }
    let views = shared.ask_all(servers(shared), &question::history_view().within(VIEW_TIMEOUT)).await;
    views.chain([(shared.own.clone(), own)]).filter_map(|(member, view)| Some((member.name, view?))).collect()
}

/// Returns the extent of this node's history.
pub(crate) async fn view(services: &Services) -> Option<HistoryView> {
    services.links.history.view.send(GetHistoryView).timeout(VIEW_TIMEOUT).await.ok()?
}

/// Serves a request for history.
pub(crate) async fn read(services: &Services, wanted: ReadHistory) -> Vec<HistoryItem> {
    let history = &services.links.history;
    history.read.send(wanted).timeout(services.cluster.times.request_timeout).await.unwrap_or_default()
}
