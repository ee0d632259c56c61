//! Finds the DA network that the voters agree on (ADR 66).

use std::sync::PoisonError;
use std::time::Duration;

use baton_messages::da_network::{DaNetworkSeen, MAX_NETWORK_ID_BYTES, Standing};
use baton_messages::sync::Mutex;
use baton_messages::types::Member;
use futures::future::join_all;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::Instant;

use super::{Services, Slots, da_heads};
use crate::consensus::members::question;
use crate::consensus::members::shared::View;
use crate::consensus::members::transport::CallError;

/// Time for which the first record waits for a majority. Then the voters that have a DA node decide.
const MAJORITY_WITHIN: Duration = Duration::from_secs(10);
/// Maximum distance between the heads of two DA nodes that count as one network's, if one of them has no id.
const MAX_HEAD_DISTANCE: u64 = 100;

#[derive(Default)]
pub(super) struct Poll {
    /// This member's network, unless the chain must not use it.
    own: Mutex<Option<String>>,
    /// The term and time of this leader's first poll.
    began: Mutex<Option<(u64, Instant)>>,
    turn: Slots<1>,
}

/// Notes this member's network. Returns the permit to poll and record, unless that is in progress.
pub(crate) fn note(services: &Services, seen: &DaNetworkSeen) -> Option<OwnedSemaphorePermit> {
    let poll = &services.load.da_network;
    let own = (seen.standing != Standing::Foreign).then(|| seen.id.clone());
    poll.own.lock().unwrap_or_else(PoisonError::into_inner).clone_from(&own);
    own.and_then(|_| poll.turn.take())
}

pub(crate) async fn answer(services: &Services) -> Option<String> {
    // A request for the head renews the id, at the latest for the next poll.
    da_heads::answer(services).await;
    services.load.da_network.own.lock().unwrap_or_else(PoisonError::into_inner).clone()
}

/// Returns the network that the voters with an engine choose. It may differ from this leader's.
pub(crate) async fn agreed(services: &Services, view: &View, seen: &DaNetworkSeen) -> Option<String> {
    let shared = &services.cluster;
    let membership = view.membership_config.membership();
    let waited = {
        let mut began = services.load.da_network.began.lock().unwrap_or_else(PoisonError::into_inner);
        began.take_if(|(term, _)| *term != view.current_term);
        began.get_or_insert((view.current_term, Instant::now())).1.elapsed()
    };
    let others =
        membership.voter_ids().filter(|id| *id != shared.id()).filter_map(|id| membership.get_node(&id));
    let others: Vec<_> = others.filter(|member| !member.witness && !member.is_record()).collect();
    let voters = others.len() + 1;
    let votes = join_all(others.into_iter().map(|voter| vote(services, voter, seen))).await;
    let votes: Vec<_> = votes.into_iter().flatten().chain([Vote::For(seen.id.clone())]).collect();
    let falls_back = seen.standing == Standing::Unknown && waited >= MAJORITY_WITHIN;
    winner(&votes, if falls_back { votes.len() } else { voters })
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Vote {
    For(String),
    /// The voter cannot name its network, which may be any other.
    Against,
}

/// Requests a voter's network. Returns `None` if the voter or its DA node is away.
async fn vote(services: &Services, voter: &Member, seen: &DaNetworkSeen) -> Option<Vote> {
    match services.cluster.ask(voter, &question::da_network()).await {
        Ok(id) => id.filter(|id| id.len() <= MAX_NETWORK_ID_BYTES).map(Vote::For),
        // An earlier release knows no ids, but two networks are unlikely to have the same height.
        Err(CallError::Denied(_)) if seen.standing == Standing::Unknown => {
            let theirs = services.cluster.ask(voter, &question::da_head()).await.ok().flatten();
            let heads = theirs.zip(da_heads::own(services).await);
            let is_near = heads.is_some_and(|(theirs, own)| theirs.0.abs_diff(own.0) <= MAX_HEAD_DISTANCE);
            Some(if is_near { Vote::For(seen.id.clone()) } else { Vote::Against })
        }
        Err(_) => None,
    }
}

/// Returns the network with more than half of `counted` votes.
fn winner(votes: &[Vote], counted: usize) -> Option<String> {
    votes.iter().find_map(|vote| match vote {
        Vote::For(id) if votes.iter().filter(|other| *other == vote).count() > counted / 2 => {
            Some(id.clone())
        }
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn voters_of_an_earlier_release_outvote_a_leader() {
        let own = || Vote::For("mocha-4".to_owned());
        assert_eq!(winner(&[Vote::Against, Vote::Against, own()], 3), None);
        assert_eq!(winner(&[Vote::Against, own()], 2), None);
        assert_eq!(winner(&[Vote::Against, own(), own()], 3).as_deref(), Some("mocha-4"));
    }
}
