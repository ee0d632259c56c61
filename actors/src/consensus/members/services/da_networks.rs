//! Finds the DA network that the voters agree on (ADR 66).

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

/// Time for which the first record waits for a majority. Then the voters that have a DA node decide.
const MAJORITY_WITHIN: Duration = Duration::from_secs(10);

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
    poll.own.lock().clone_from(&own);
    own.and_then(|_| poll.turn.take())
}

pub(crate) async fn answer(services: &Services) -> Option<String> {
    // A request for the head renews the id, at the latest for the next poll.
    da_heads::answer(services).await;
    services.load.da_network.own.lock().clone()
}

/// Returns the network that the voters with an engine choose. It may differ from this leader's.
pub(crate) async fn agreed(services: &Services, view: &View, seen: &DaNetworkSeen) -> Option<String> {
    let shared = &services.cluster;
    let membership = view.membership_config.membership();
    let waited = {
        let mut began = services.load.da_network.began.lock();
        began.take_if(|(term, _)| *term != view.current_term);
        began.get_or_insert((view.current_term, Instant::now())).1.elapsed()
    };
    let others =
        membership.voter_ids().filter(|id| *id != shared.id()).filter_map(|id| membership.get_node(&id));
    let others: Vec<_> = others.filter(|member| !member.witness && !member.is_record()).collect();
    let voters = others.len() + 1;
    let votes = join_all(others.into_iter().map(|voter| vote(services, voter))).await;
    let votes: Vec<_> = votes.into_iter().flatten().chain([seen.id.clone()]).collect();
    let falls_back = seen.standing == Standing::Unknown && waited >= MAJORITY_WITHIN;
    winner(&votes, if falls_back { votes.len() } else { voters })
}

/// Requests a voter's network. Returns `None` if the voter or its DA node is away.
async fn vote(services: &Services, voter: &Member) -> Option<String> {
    let id = services.cluster.ask(voter, &question::da_network()).await.ok()?;
    id.filter(|id| id.len() <= MAX_NETWORK_ID_BYTES)
}

/// Returns the network with more than half of `counted` votes.
fn winner(votes: &[String], counted: usize) -> Option<String> {
    votes.iter().find(|vote| votes.iter().filter(|other| other == vote).count() > counted / 2).cloned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_network_needs_more_than_half_of_the_votes() {
        let votes = ["mocha-4", "celestia", "celestia"].map(str::to_owned);
        assert_eq!(winner(&votes[..2], 2), None);
        assert_eq!(winner(&votes, 4), None);
        assert_eq!(winner(&votes, 3).as_deref(), Some("celestia"));
    }
}
