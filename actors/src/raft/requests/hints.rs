//! Sends build hints from the leader to the other members.
//!
//! A hint contains the block that the leader's engine built, so that other engines can verify it instead of
//! building it again. A member whose version does not support hints denies them, and the leader then skips
//! that member for a while.

use std::collections::BTreeMap;
use std::time::Duration;

use actix::{ActorFutureExt, AsyncContext, Context, Handler, WrapFuture};
use baton_messages::hint::ShareHint;
use baton_messages::types::{MemberId, Role};
use tokio::time::Instant;
use tracing::debug;

use crate::members::transport::{CallError, Class};
use crate::members::wire::Request;
use crate::raft::Raft;

/// Timeout for sending a hint. A hint that arrives later is useless.
const HINT_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum number of hints in flight. Further hints are dropped.
const MAX_IN_FLIGHT: usize = 64;
/// Time for which a member is skipped after it denied a hint. The leader then tries again, because the member
/// may have been upgraded.
const SKIP_AFTER_DENIAL: Duration = Duration::from_secs(30);

/// The number of hints in flight, and the members that recently denied a hint.
#[derive(Debug, Default)]
pub(crate) struct Hints {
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

impl Handler<ShareHint> for Raft {
    type Result = ();

    fn handle(&mut self, ShareHint(hint): ShareHint, ctx: &mut Context<Self>) {
        if self.notified_leadership.as_ref().is_none_or(|notified| notified.role != Role::Leader) {
            return;
        }
        let (Some(view), own) = (self.shared.view(), self.shared.id()) else { return };
        let request = Request::Hint(hint);
        for (id, member) in view.membership_config.membership().nodes().filter(|(id, _)| **id != own) {
            if !self.hints.begins(*id, Instant::now()) {
                continue;
            }
            let (shared, id, member, request) = (self.shared.clone(), *id, member.clone(), request.clone());
            let sent =
                async move { shared.send_request(member, Class::Urgent, &request, HINT_TIMEOUT).await };
            ctx.spawn(sent.into_actor(self).map(move |answer, this, _| {
                let refused = matches!(answer, Err(CallError::Denied(_)));
                if refused {
                    debug!(member = %id, ?answer, "a member takes no hints");
                }
                this.hints.ended(id, refused, Instant::now());
            }));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_that_denies_hints_is_skipped_for_a_while() {
        let (mut hints, start) = (Hints::default(), Instant::now());
        let at = |seconds| start + Duration::from_secs(seconds);
        let (old, new) = (MemberId(1), MemberId(2));
        assert!(hints.begins(old, at(0)) && hints.begins(new, at(0)));
        hints.ended(old, true, at(1));
        hints.ended(new, false, at(1));
        assert!(!hints.begins(old, at(2)) && hints.begins(new, at(2)));
        assert!(hints.begins(old, at(31)), "it may know them by now");
    }

    #[test]
    fn hints_in_flight_are_limited() {
        let (mut hints, now) = (Hints::default(), Instant::now());
        let begun = (0..1_000).filter(|_| hints.begins(MemberId(1), now)).count();
        assert_eq!(begun, MAX_IN_FLIGHT);
        hints.ended(MemberId(1), false, now);
        assert!(hints.begins(MemberId(1), now));
    }
}
