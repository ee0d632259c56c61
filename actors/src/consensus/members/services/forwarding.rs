//! Carries the transactions of a follower's local queue to the leader's sequencer.

use baton_messages::cluster::{ForwardError, ForwardTxs, ForwardedTxs};
use baton_messages::sequencer::Receipt;
use baton_ports::transport::CallError;

use super::Services;
use crate::consensus::members::ask::LeaderError;
use crate::consensus::members::question;
use crate::consensus::members::shared::ClusterState;

pub(crate) async fn send(shared: &ClusterState, batch: ForwardTxs) -> Result<Vec<Receipt>, ForwardError> {
    let count = batch.txs.len() as u64;
    // Another leader has not received the preceding batches, and this batch would overtake them (hazard B7).
    match shared.ask_leader(Some(batch.leader), &question::forward(batch.txs, batch.checked)).await {
        Ok(taken) => taken.inspect(|_| _ = shared.metrics.forwarded.inc_by(count)),
        Err(LeaderError::Call(_, error @ CallError::TooLarge { .. })) => {
            Err(ForwardError::Refused(error.to_string()))
        }
        Err(error) => Err(ForwardError::NoLeader(error.to_string())),
    }
}

/// Passes another member's batch to the sequencer, if this node leads.
pub(crate) async fn answer(
    services: &Services,
    leads: bool,
    batch: ForwardedTxs,
) -> Result<Vec<Receipt>, ForwardError> {
    let shared = &services.cluster;
    let count = batch.txs.len() as u64;
    if !leads {
        let leader = shared
            .hint()
            .map_or_else(|| "no leader is known".to_owned(), |hint| format!("the leader is {}", hint.name));
        return Err(ForwardError::NoLeader(format!("{} is not the leader: {leader}", shared.own.name)));
    }
    let taken = services.links.forwarded.send(batch).timeout(shared.times.request_timeout).await;
    let receipts =
        taken.map_err(|error| ForwardError::NoLeader(format!("the leader's sequencer: {error}")))??;
    shared.metrics.forwarded_here.inc_by(count);
    Ok(receipts)
}
