//! Transfers an engine's history between members, and compares its extent.
//!
//! Members whose version does not have these requests receive none.

use std::collections::BTreeMap;
use std::time::Duration;

use actix::{Context, Handler, ResponseFuture};
use baton_messages::command::SHARED_VERSION;
use baton_messages::history::{
    CompareHistory, FetchHistory, FetchedHistory, GetHistoryView, HistorySource, HistoryView, ReadHistory,
};
use baton_messages::snapshot::MAX_SNAPSHOT_ANSWER;
use baton_messages::types::{Member, MemberId};
use futures::future::join_all;
use tracing::debug;

use crate::members::history::ServedHistory;
use crate::members::shared::ClusterState;
use crate::members::transport::Class;
use crate::members::transport::transfer_time;
use crate::members::wire::{Answer, Request};
use crate::raft::Raft;

/// Timeout for a member's view, kept short because an operator is waiting.
const VIEW_TIMEOUT: Duration = Duration::from_secs(1);

impl Raft {
    /// Enables serving this node's history to other members.
    #[must_use]
    pub fn serving_history(self, history: ServedHistory) -> Self {
        self.shared.history.get_or_init(|| history);
        self
    }
}

/// Returns the other members that have an engine and support the requests, in the order to try them.
fn sources(shared: &ClusterState, attempt: u32) -> Vec<Member> {
    let conditions = shared.conditions();
    let is_source = |member: &Member| {
        let reported = conditions.get(&MemberId::of(member.storage));
        !member.witness && reported.is_some_and(|(condition, _)| condition.command_version >= SHARED_VERSION)
    };
    shared.ranked(shared.others().into_iter().filter(is_source).collect(), attempt, |_| true)
}

impl Handler<FetchHistory> for Raft {
    type Result = ResponseFuture<Option<FetchedHistory>>;

    fn handle(&mut self, message: FetchHistory, _: &mut Context<Self>) -> Self::Result {
        let shared = self.shared.clone();
        Box::pin(async move { fetch(&shared, message).await })
    }
}

async fn fetch(shared: &ClusterState, message: FetchHistory) -> Option<FetchedHistory> {
    let within = shared.times.request_timeout + transfer_time(MAX_SNAPSHOT_ANSWER);
    let (request, members) = (Request::History(message.wanted), sources(shared, message.attempt));
    for member in members {
        let name = member.name.clone();
        match shared.send_request(member, Class::Bulk, &request, within).await {
            Ok(Answer::History(items)) if !items.is_empty() => {
                return Some(FetchedHistory { source: HistorySource::Member(name), items });
            }
            Ok(_) => debug!(%name, from = message.wanted.from.0, "a member lacks this history"),
            Err(error) => debug!(%name, %error, "cannot fetch history from a member"),
        }
    }
    None
}

impl Handler<CompareHistory> for Raft {
    type Result = ResponseFuture<BTreeMap<String, HistoryView>>;

    fn handle(&mut self, _: CompareHistory, _: &mut Context<Self>) -> Self::Result {
        let shared = self.shared.clone();
        Box::pin(async move { compare(&shared).await })
    }
}

async fn compare(shared: &ClusterState) -> BTreeMap<String, HistoryView> {
    let own = view(shared).await;
    // All members with an engine have the same kind, so the others keep no history either.
    if own.is_none() && !shared.own.witness {
        return BTreeMap::new();
    }
    let pending = sources(shared, 0).into_iter().map(|member| async move {
        let name = member.name.clone();
        match shared.send_request(member, Class::Bulk, &Request::HistoryView, VIEW_TIMEOUT).await {
            Ok(Answer::HistoryView(view)) => Some((name, view?)),
            Ok(_) | Err(_) => None,
        }
    });
    join_all(pending)
        .await
        .into_iter()
        .flatten()
        .chain(own.map(|own| (shared.own.name.clone(), own)))
        .collect()
}

/// Returns the extent of this node's history.
pub(crate) async fn view(shared: &ClusterState) -> Option<HistoryView> {
    shared.history.get()?.view.send(GetHistoryView).timeout(VIEW_TIMEOUT).await.ok()?
}

/// Serves a request for history.
pub(crate) async fn read(shared: &ClusterState, wanted: ReadHistory) -> Answer {
    let Some(history) = shared.history.get() else { return Answer::History(vec![]) };
    Answer::History(history.read.send(wanted).timeout(shared.times.request_timeout).await.unwrap_or_default())
}
