//! Detects that this node has been removed from the cluster.
//!
//! A removed node is not notified, because the removal entry is replicated only to the remaining members.
//! However, the node keeps sending status reports. The members now reject these
//! reports because the sender is not a member. The node infers its removal from these rejections.
//!
//! While a leader is active, only that leader's rejection counts. Other members may reject this node just
//! because they have not yet received the entry that *added* it.

use std::collections::BTreeMap;
use std::time::Duration;

use baton_messages::mutation::{Mutation, planted};
use baton_messages::types::MemberId;
use tokio::time::Instant;

/// Tracks which members reject this node as a non-member.
#[derive(Debug, Default)]
pub(crate) struct Removal {
    /// Members whose latest reply was a rejection, each with its name and the time of the reply.
    denied: BTreeMap<MemberId, (String, Instant)>,
}

impl Removal {
    /// Records a member's reply. `denied` is true if the member rejected this node as a non-member.
    pub(crate) fn answered(&mut self, by: MemberId, name: &str, denied: bool, now: Instant) {
        if denied && !planted(Mutation::DeafToDenial) {
            self.denied.insert(by, (name.to_owned(), now));
        } else {
            self.denied.remove(&by);
        }
    }

    /// Discards the replies of former members.
    pub(crate) fn retain(&mut self, is_member: impl Fn(MemberId) -> bool) {
        self.denied.retain(|member, _| is_member(*member));
    }

    /// Returns the name of a member whose rejection is credible, if any.
    ///
    /// `led_by` is the last leader that contacted this node, and the time of that contact.
    ///
    /// - If no leader has made contact, every rejection is credible.
    /// - A rejection that is older than the contact is never credible.
    /// - A newer rejection from that leader is credible at once.
    /// - A newer rejection from another member is credible once `longest` has elapsed since the contact.
    #[must_use]
    pub(crate) fn by(
        &self,
        led_by: Option<(MemberId, Instant)>,
        now: Instant,
        longest: Duration,
    ) -> Option<&str> {
        let is_credible = |(member, (_, received_at)): &(&MemberId, &(String, Instant))| match led_by {
            None => true,
            Some((leader, last_contact)) => {
                *received_at > last_contact
                    && (**member == leader || now.saturating_duration_since(last_contact) >= longest)
            }
        };
        self.denied.iter().find(is_credible).map(|(_, (name, _))| name.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEADER: MemberId = MemberId(1);
    const OTHER: MemberId = MemberId(2);
    const LONGEST: Duration = Duration::from_millis(250);

    fn at(since: Instant, millis: u64) -> Instant {
        since + Duration::from_millis(millis)
    }

    #[test]
    fn a_rejection_by_a_follower_counts_only_without_an_active_leader() {
        let start = Instant::now();
        let last_contact = Some((LEADER, start));
        let mut removal = Removal::default();
        removal.answered(OTHER, "other", true, at(start, 10));
        assert_eq!(
            removal.by(last_contact, at(start, 249), LONGEST),
            None,
            "it may lag what added this node"
        );
        assert_eq!(removal.by(last_contact, at(start, 250), LONGEST), Some("other"));
        assert_eq!(removal.by(None, at(start, 10), LONGEST), Some("other"), "no leader since the start");
        removal.answered(LEADER, "leader", true, at(start, 20));
        assert_eq!(removal.by(last_contact, at(start, 20), LONGEST), Some("leader"));
    }

    #[test]
    fn a_later_contact_from_a_leader_invalidates_earlier_rejections() {
        let start = Instant::now();
        let mut removal = Removal::default();
        removal.answered(LEADER, "leader", true, start);
        removal.answered(OTHER, "other", true, start);
        let last_contact = Some((LEADER, at(start, 5)));
        assert_eq!(removal.by(last_contact, at(start, 5), LONGEST), None);
        assert_eq!(
            removal.by(last_contact, at(start, 900), LONGEST),
            None,
            "what was said before it spoke is old"
        );
        assert_eq!(removal.by(Some((OTHER, at(start, 5))), at(start, 6), LONGEST), None, "another leader");
    }

    #[test]
    fn a_rejection_is_dropped_if_its_sender_accepts_later_or_leaves() {
        let start = Instant::now();
        let mut removal = Removal::default();
        removal.answered(OTHER, "other", true, start);
        removal.answered(OTHER, "other", false, start);
        assert_eq!(removal.by(None, start, LONGEST), None);
        removal.answered(OTHER, "other", true, start);
        removal.retain(|member| member != OTHER);
        assert_eq!(removal.by(None, start, LONGEST), None);
    }
}
