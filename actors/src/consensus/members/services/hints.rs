//! Sends build hints from the leader to the other members.
//!
//! A hint contains the block that the leader's engine built, so that other engines can verify it instead of
//! building it again.

use std::time::Duration;

use baton_messages::hint::{BuildHint, HintShared};
use baton_messages::types::MemberId;
use openraft::ServerState;

use super::Services;
use crate::consensus::members::question;

/// Timeout for sending a hint. A hint that arrives later is useless.
const HINT_TIMEOUT: Duration = Duration::from_secs(2);

pub(crate) fn share(services: &Services, hint: BuildHint) {
    let shared = &services.cluster;
    let others = shared.others();
    if others.is_empty() || shared.view().is_none_or(|view| view.state != ServerState::Leader) {
        return;
    }
    let notice = question::hint(hint).within(HINT_TIMEOUT);
    for member in others {
        let Some(slot) = services.load.hints.take() else { return };
        shared.notify(member, &notice, move |_| drop(slot));
    }
}

/// Forwards a hint to the engine. The hint is dropped if its sender is not the leader or the engine is busy.
pub(crate) fn receive(services: &Services, by: MemberId, hint: BuildHint) {
    if let Some(link) = &services.hints
        && services.cluster.is_active_leader(by)
    {
        let _ = link.try_send(HintShared(hint));
    }
}
