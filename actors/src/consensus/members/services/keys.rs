//! Collects the state of the members' signing keys, and the public keys that they know.

use std::time::Duration;

use baton_messages::chain::Signer;
use baton_messages::cluster::MemberKeys;
use baton_messages::signer::{GetSignerView, KeyView};
use baton_messages::types::{Member, MemberId};
use futures::future::join_all;

use super::Services;
use crate::consensus::members::question;

/// Timeout for a signer's view, kept short because an operator is waiting.
const VIEW_TIMEOUT: Duration = Duration::from_secs(1);

pub(crate) async fn survey(services: &Services) -> Vec<MemberKeys> {
    let Some(view) = services.cluster.view() else { return vec![] };
    let membership = view.membership_config.membership();
    let members = membership.nodes().filter(|(_, member)| !member.is_record());
    let is_voter = |id: MemberId| membership.voter_ids().any(|voter| voter == id);
    join_all(members.map(|(id, member)| keys_of(services, member, is_voter(*id)))).await
}

async fn keys_of(services: &Services, member: &Member, is_voter: bool) -> MemberKeys {
    let shared = &services.cluster;
    let id = MemberId::of(member.storage);
    let question = question::keys().within(VIEW_TIMEOUT * 2);
    let answer = match shared.report_age(id) {
        _ if member.witness => Ok((Some(vec![]), vec![])),
        _ if id == shared.id() => Ok(answer(services).await),
        None => Err("it has sent no status report".to_owned()),
        Some(_) => shared.ask(member, &question).await.map_err(|error| error.to_string()),
    };
    let (keys, known) = match answer {
        Ok((keys, known)) => (keys.ok_or_else(|| "its signer does not respond".to_owned()), known),
        Err(reason) => (Err(reason), vec![]),
    };
    MemberKeys { member: member.name.clone(), is_voter, keys, known }
}

/// Serves a request for this node's keys.
pub(crate) async fn answer(services: &Services) -> (Option<Vec<KeyView>>, Vec<Signer>) {
    let keys = own_keys(services).await;
    let mut known = services.cluster.reader().signers();
    for key in keys.iter().flatten() {
        if !key.signer.pub_key.is_empty() && !known.contains(&key.signer) {
            known.push(key.signer.clone());
        }
    }
    (keys, known)
}

async fn own_keys(services: &Services) -> Option<Vec<KeyView>> {
    let view = services.links.keys.send(GetSignerView).timeout(VIEW_TIMEOUT).await.ok()?;
    // A guard that refuses blocks every key.
    let with_guard = |key: KeyView| KeyView { trouble: key.trouble.or_else(|| view.refusal.clone()), ..key };
    Some(view.keys.into_iter().map(with_guard).collect())
}
