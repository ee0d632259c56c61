//! Sends build hints from the leader to the other members.
//!
//! A hint contains the block that the leader's engine built, so that other engines can verify it instead of
//! building it again. A member whose version does not support hints denies them, and the leader then skips
//! that member for a while.

use std::collections::BTreeMap;
use std::sync::{Arc, PoisonError};
use std::time::Duration;

use baton_messages::hint::{BuildHint, HintShared};
use baton_messages::sync::MutexGuard;
use baton_messages::types::MemberId;
use openraft::ServerState;
use tokio::time::Instant;
use tracing::debug;

use super::Services;
use crate::consensus::members::question;
use crate::consensus::members::transport::CallError;

/// Timeout for sending a hint. A hint that arrives later is useless.
const HINT_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum number of hints in flight. Further hints are dropped.
const MAX_IN_FLIGHT: usize = 64;
/// Time for which a member is skipped after it denied a hint. The leader then tries again, because the member
/// may have been upgraded.
const SKIP_AFTER_DENIAL: Duration = Duration::from_secs(30);

/// The number of hints in flight, and the members that recently denied a hint.
#[derive(Debug, Default)]
pub(super) struct Hints {
    in_flight: usize,
    refused: BTreeMap<MemberId, Instant>,
}

impl Hints {
    fn begins(&mut self, member: MemberId, now: Instant) -> bool {
        self.refused.retain(|_, at| now - *at < SKIP_AFTER_DENIAL);
        let begins = self.in_flight < MAX_IN_FLIGHT && !self.refused.contains_key(&member);
        self.in_flight += usize::from(begins);
        begins
    }

    fn ended(&mut self, member: MemberId, refused: bool, now: Instant) {
        self.in_flight -= 1;
        if refused {
            self.refused.insert(member, now);
        }
    }
}

fn state(services: &Services) -> MutexGuard<'_, Hints> {
    services.load.hints.lock().unwrap_or_else(PoisonError::into_inner)
}

pub(crate) fn share(services: &Arc<Services>, hint: BuildHint) {
    let shared = &services.cluster;
    let others = services.cluster.others();
    if others.is_empty() || shared.view().is_none_or(|view| view.state != ServerState::Leader) {
        return;
    }
    let notice = question::hint(hint).within(HINT_TIMEOUT);
    for member in others {
        let services = services.clone();
        let id = MemberId::of(member.storage);
        if !state(&services).begins(id, Instant::now()) {
            continue;
        }
        shared.notify(member, &notice, move |answer| {
            let refused = matches!(answer, Err(CallError::Denied(_)));
            if refused {
                debug!(member = %id, ?answer, "a member takes no hints");
            }
            state(&services).ended(id, refused, Instant::now());
        });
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_that_denies_hints_is_skipped_for_a_while() {
        let mut hints = Hints::default();
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let old = MemberId(1);
        let new = MemberId(2);
        assert!(hints.begins(old, at(0)) && hints.begins(new, at(0)));
        hints.ended(old, true, at(1));
        hints.ended(new, false, at(1));
        assert!(!hints.begins(old, at(2)) && hints.begins(new, at(2)));
        assert!(hints.begins(old, at(31)), "it may know them by now");
    }

    #[test]
    fn hints_in_flight_are_limited() {
        let mut hints = Hints::default();
        let now = Instant::now();
        let begun = (0..1_000).filter(|_| hints.begins(MemberId(1), now)).count();
        assert_eq!(begun, MAX_IN_FLIGHT);
        hints.ended(MemberId(1), false, now);
        assert!(hints.begins(MemberId(1), now));
    }
}
