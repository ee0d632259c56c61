//! Checks that all members derive the same state from the log (P5).
//!
//! States are compared after each log entry and in each snapshot. It must not matter whether a member applied
//! the earlier entries or installed a snapshot.

use std::collections::BTreeMap;

use baton_messages::types::{LogIndex, Term};
use baton_storage::{Head, Replicated};
use bytes::Bytes;

use crate::cluster::host::Host;

/// The expected states. The first member that reaches a state defines what is expected, and its node index is
/// stored with that state.
#[derive(Debug, Default)]
pub(super) struct States {
    /// The state after each log entry.
    after: BTreeMap<LogIndex, (usize, Replicated)>,
    /// The contents of each Raft snapshot, by the last log index that the snapshot covers.
    heads: BTreeMap<u64, (usize, Head)>,
}

/// The state of one member at its last check.
#[derive(Debug, Default)]
pub(super) struct MemberState {
    applied: Option<(LogIndex, Term)>,
    snapshot: Option<Bytes>,
}

impl States {
    /// Compares a member's state with the expected state, if the member has applied entries since the last
    /// check.
    pub(super) fn step(&mut self, host: &Host, tracked: &mut MemberState) {
        let Some(node) = host.node() else { return };
        let applied = node.reader().applied();
        if applied == tracked.applied {
            return;
        }
        tracked.applied = applied;
        let Some((index, _)) = applied else { return };
        let (own, state) = (host.index(), node.reader().replicated());
        match self.after.get(&index) {
            Some((other, expected)) => {
                let difference = expected.difference(&state);
                assert!(
                    difference.is_none(),
                    "P5: after entry {index}, n{other} and n{own} have different states: {}",
                    difference.unwrap_or_default()
                );
            }
            None => drop(self.after.insert(index, (own, state))),
        }
        self.snapshot(host, tracked);
    }

    fn snapshot(&mut self, host: &Host, tracked: &mut MemberState) {
        let stored = host.with_machine(|machine| machine.disk.snapshot());
        if stored == tracked.snapshot {
            return;
        }
        let head = stored.as_ref().and_then(|bytes| Head::decode(bytes).ok());
        tracked.snapshot = stored;
        let Some(head) = head else { return };
        let Some(covered) = head.log_id().map(|last| last.index) else { return };
        let own = host.index();
        match self.heads.get(&covered) {
            Some((other, expected)) => assert!(
                head.agrees_with(expected),
                "P5: n{other} and n{own} have different snapshots up to entry {covered}: {expected:?} and {head:?}"
            ),
            None => drop(self.heads.insert(covered, (own, head))),
        }
    }
}
