//! Collects the state of the members' signing keys, and the public keys that they know.

use std::time::Duration;

use actix::{Context, Handler, Recipient, ResponseFuture};
use baton_messages::cluster::{MemberKeys, SurveyKeys};
use baton_messages::command::SHARED_VERSION;
use baton_messages::signer::{GetSignerView, KeyView};
use baton_messages::types::{Member, MemberId};
use futures::future::join_all;

use crate::members::shared::ClusterState;
use crate::members::transport::Class;
use crate::members::wire::{Answer, Request};
use crate::raft::Raft;

/// Timeout for a signer's view, kept short because an operator is waiting.
const VIEW_TIMEOUT: Duration = Duration::from_secs(1);

impl Raft {
    /// Enables reporting this node's keys to other members.
    #[must_use]
    pub fn serving_keys(self, view: Recipient<GetSignerView>) -> Self {
        self.shared.keys.get_or_init(|| view);
        self
    }
}

impl Handler<SurveyKeys> for Raft {
    type Result = ResponseFuture<Vec<MemberKeys>>;

    fn handle(&mut self, _: SurveyKeys, _: &mut Context<Self>) -> Self::Result {
        let shared = self.shared.clone();
        Box::pin(async move {
            let Some(view) = shared.view() else { return vec![] };
            let membership = view.membership_config.membership();
            let members = membership.nodes().filter(|(_, member)| !member.is_record());
            let is_voter = |id: MemberId| membership.voter_ids().any(|voter| voter == id);
            join_all(members.map(|(id, member)| keys_of(&shared, member, is_voter(*id)))).await
        })
    }
}

async fn keys_of(shared: &ClusterState, member: &Member, is_voter: bool) -> MemberKeys {
    let id = MemberId::of(member.storage);
    let answer = match shared.conditions().get(&id).map(|(condition, _)| condition.command_version) {
        _ if member.witness => Ok(Answer::Keys { keys: Some(vec![]), known: vec![] }),
        _ if id == shared.id() => Ok(answer(shared).await),
        None => Err("it has sent no status report".to_owned()),
        Some(version) if version < SHARED_VERSION => Err("its release has no key rotation".to_owned()),
        Some(_) => {
            let answer =
                shared.send_request(member.clone(), Class::Bulk, &Request::Keys, VIEW_TIMEOUT * 2).await;
            answer.map_err(|error| error.to_string())
        }
    };
    let (keys, known) = match answer {
        Ok(Answer::Keys { keys, known }) => {
            (keys.ok_or_else(|| "its signer does not respond".to_owned()), known)
        }
        Ok(_) => (Err("it sent an unexpected reply".to_owned()), vec![]),
        Err(reason) => (Err(reason), vec![]),
    };
    MemberKeys { member: member.name.clone(), is_voter, keys, known }
}

/// Serves a request for this node's keys.
pub(crate) async fn answer(shared: &ClusterState) -> Answer {
    let (keys, mut known) = (own_keys(shared).await, shared.reader().signers());
    for key in keys.iter().flatten() {
        if !key.signer.pub_key.is_empty() && !known.contains(&key.signer) {
            known.push(key.signer.clone());
        }
    }
    Answer::Keys { keys, known }
}

async fn own_keys(shared: &ClusterState) -> Option<Vec<KeyView>> {
    let view = shared.keys.get()?.send(GetSignerView).timeout(VIEW_TIMEOUT).await.ok()?;
    // A guard that refuses blocks every key.
    let with_guard = |key: KeyView| KeyView { trouble: key.trouble.or_else(|| view.refusal.clone()), ..key };
    Some(view.keys.into_iter().map(with_guard).collect())
}
