//! Finds the DA network that the voters agree on (ADR 66).

use std::sync::PoisonError;
use std::time::Duration;

use baton_messages::da_network::{DaNetworkSeen, MAX_NETWORK_ID_BYTES, Standing};
use baton_messages::sync::Mutex;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::Instant;

use super::{Services, Slots, da_heads};
use crate::members::question;
use crate::members::shared::View;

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
    let (poll, own) =
        (&services.load.da_network, (seen.standing != Standing::Foreign).then(|| seen.id.clone()));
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
    let (shared, membership) = (&services.cluster, view.membership_config.membership());
    let waited = {
        let mut began = services.load.da_network.began.lock().unwrap_or_else(PoisonError::into_inner);
        began.take_if(|(term, _)| *term != view.current_term);
        began.get_or_insert((view.current_term, Instant::now())).1.elapsed()
    };
    let others =
        membership.voter_ids().filter(|id| *id != shared.id()).filter_map(|id| membership.get_node(&id));
    let others: Vec<_> = others.filter(|it| !it.witness && !it.is_record()).cloned().collect();
    let voters = others.len() + 1;
    let replies = shared.ask_all(others, &question::da_network()).await;
    let ids = replies.filter_map(|(_, id)| id).filter(|id| id.len() <= MAX_NETWORK_ID_BYTES);
    let ids: Vec<_> = ids.chain([seen.id.clone()]).collect();
    let counted =
        if seen.standing == Standing::Unknown && waited >= MAJORITY_WITHIN { ids.len() } else { voters };
    ids.iter().find(|id| ids.iter().filter(|other| other == id).count() > counted / 2).cloned()
}
