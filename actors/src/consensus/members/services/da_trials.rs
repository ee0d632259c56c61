//! Finds out which other voters can post to DA.

use std::collections::BTreeMap;

use baton_messages::da::{DaTrial, TryPosting};
use baton_messages::types::MemberId;
use futures::future::join_all;

use super::{Services, da_heads};
use crate::consensus::members::question;
use crate::consensus::members::transport::CallError;

pub(crate) async fn collect(services: &Services) -> BTreeMap<MemberId, DaTrial> {
    let voters = da_heads::other_voters(services);
    let question = question::da_trial();
    let replies = join_all(voters.iter().map(|voter| services.cluster.ask(voter, &question))).await;
    let mut trials = BTreeMap::new();
    for (voter, reply) in voters.iter().zip(replies) {
        let trial = match reply {
            Ok(trial) => trial,
            Err(CallError::Denied(_)) => Some(DaTrial::Untested),
            Err(_) => None,
        };
        trials.extend(trial.map(|trial| (MemberId::of(voter.storage), trial)));
    }
    trials
}

/// Serves the leader's request. It does not wait for DA: a later request gets the result.
pub(crate) async fn answer(services: &Services) -> Option<DaTrial> {
    let Some(da) = services.registered.da_trials.get() else { return Some(DaTrial::Untested) };
    let _slot = services.load.da_queries.take()?;
    da.send(TryPosting).timeout(services.cluster.times.request_timeout / 2).await.ok()
}
