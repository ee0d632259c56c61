//! The committed entries for which other members' clients wait. The leader announces those commits at once.

use std::collections::BTreeMap;

use baton_messages::types::MemberId;
use tokio::sync::watch;

/// The highest awaited log index of each member.
pub(crate) type Indexes = BTreeMap<MemberId, u64>;

#[derive(Debug, Default)]
pub(crate) struct Awaited(watch::Sender<Indexes>);

impl Awaited {
    /// Records that a member has been given this index in a reply.
    pub(crate) fn note(&self, member: MemberId, index: u64) {
        self.0.send_if_modified(|all| {
            let known = all.entry(member).or_default();
            std::mem::replace(known, index.max(*known)) < index
        });
    }

    pub(crate) fn watch(&self) -> watch::Receiver<Indexes> {
        self.0.subscribe()
    }

    pub(crate) fn retain(&self, is_member: impl Fn(&MemberId) -> bool) {
        self.0.send_modify(|all| all.retain(|member, _| is_member(member)));
    }
}
