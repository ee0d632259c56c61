//! Sends build hints from the leader to the other members.
//!
//! A hint contains the block that the leader's engine built, so that other engines can verify it instead of
//! building it again.

use std::time::Duration;

use baton_messages::hint::{BuildHint, HintShared};
use baton_messages::types::MemberId;
use openraft::ServerState;

use super::Services;
use crate::consensus::members::question::{self, Question};

/// Timeout for sending a hint. A hint that arrives later is useless.
const HINT_TIMEOUT: Duration = Duration::from_secs(2);

/// A larger hint would not fit into an urgent call, and would delay heartbeats.
const MAX_URGENT_BYTES: usize = 32 << 10;

fn notice(hint: BuildHint) -> Question<()> {
    let ask = if hint.bytes() > MAX_URGENT_BYTES { question::large_hint } else { question::hint };
    ask(hint).within(HINT_TIMEOUT)
}

pub(crate) fn share(services: &Services, hint: BuildHint) {
    let shared = &services.cluster;
    let others = shared.others();
    if others.is_empty() || shared.view().is_none_or(|view| view.state != ServerState::Leader) {
        return;
    }
    let notice = notice(hint);
    for member in others {
        let Some(slot) = services.load.hints.take() else { return };
        shared.notify(member, &notice, move |_| drop(slot));
    }
}

/// Forwards a hint to the engine. The hint is dropped if its sender is not the leader or the engine is busy.
pub(crate) fn receive(services: &Services, by: MemberId, hint: BuildHint) {
    if let Some(link) = &services.links.hints
        && services.cluster.is_active_leader(by)
    {
        let _ = link.try_send(HintShared(hint));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::consensus::members::transport::Class;
    use crate::consensus::members::wire::{self, Request};

    #[test]
    fn a_hint_with_an_access_list_arrives_whole_beside_the_heartbeats() {
        for (bytes, class) in [(2_000, Class::Urgent), (2_000_000, Class::Bulk)] {
            let sent = notice(BuildHint { built: Some(vec![7; bytes].into()), ..BuildHint::default() });
            let Ok(Request::Hint(received)) = wire::request(&sent.request) else { panic!("not a hint") };
            assert_eq!((received.bytes(), sent.class), (bytes, class));
        }
    }
}
