//! Finds out which other voters can post to DA.

use std::collections::BTreeMap;

use baton_messages::da::{DaTrial, TryPosting};
use baton_messages::types::MemberId;

use super::{Services, da_heads};
use crate::consensus::members::question;

pub(crate) async fn collect(services: &Services) -> BTreeMap<MemberId, DaTrial> {
    let replies = services.cluster.ask_all(da_heads::other_voters(services), &question::da_trial()).await;
    replies.filter_map(|(voter, trial)| Some((MemberId::of(voter.storage), trial?))).collect()
}

/// Serves the leader's request. It does not wait for DA: a later request gets the result.
pub(crate) async fn answer(services: &Services) -> Option<DaTrial> {
    let Some(da) = &services.links.da_trials else { return Some(DaTrial::Untested) };
    let _slot = services.load.da_queries.take()?;
    da.send(TryPosting).timeout(services.cluster.times.request_timeout / 2).await.ok()
}
