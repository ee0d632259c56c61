//! Decides when a leader asks the record. This module does no I/O.
//!
//! The record stores a position, but no entries. Whenever it is ahead of the other machine, that machine cannot take
//! over. The leader therefore asks the record only while the machines alone do not commit within an election
//! timeout, and stops as soon as they do again.

use std::collections::BTreeSet;
use std::time::Duration;

use baton_messages::types::MemberId;
use baton_storage::LogIdRecord;
use tokio::time::Instant;

/// What the voters that are machines achieve without the record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Machines {
    /// Whether a quorum has replied within an election timeout.
    pub(crate) reply: bool,
    /// The highest log index that a quorum stores.
    pub(crate) stored: u64,
}

/// Returns the highest value that a majority of every voter set reaches.
pub(crate) fn of_quorum<T: Ord + Default>(voters: &[BTreeSet<MemberId>], value: impl Fn(MemberId) -> T) -> T {
    let of_majority = |set: &BTreeSet<MemberId>| {
        let mut values: Vec<T> = set.iter().map(|id| value(*id)).collect();
        values.sort_unstable();
        values.into_iter().rev().nth(set.len() / 2).unwrap_or_default()
    };
    voters.iter().map(of_majority).min().unwrap_or_default()
}

/// Measures, during one term, whether the machines keep pace with the leader.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReplicationProgress {
    /// The leader's last index at `since`.
    target: u64,
    since: Instant,
    is_kept: bool,
}

impl ReplicationProgress {
    pub(crate) const fn new(now: Instant) -> Self {
        Self { target: 0, since: now, is_kept: true }
    }

    /// Updates the measurement, and returns whether the leader must ask the record. `last` is its last log index.
    ///
    /// A machine that is catching up replies, but the chain must not wait for it. It keeps pace once it stores
    /// within `timeout` what the leader had at the start of that time.
    pub(crate) fn needs_record(
        &mut self,
        now: Instant,
        machines: Machines,
        last: u64,
        timeout: Duration,
    ) -> bool {
        let is_reached = machines.stored >= self.target;
        if is_reached || now - self.since >= timeout {
            *self = Self { target: last, since: now, is_kept: is_reached };
        }
        !(machines.reply && self.is_kept)
    }
}

/// A leader's need for the record.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Need {
    /// The term that this node leads, or zero.
    pub(crate) term: u64,
    /// The last committed entry.
    pub(crate) committed: Option<LogIdRecord>,
    /// Whether the machines alone do not commit.
    pub(crate) is_asked: bool,
}

/// The record's response to an append.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Response {
    /// Wait until the machines have committed the entries, or fail to.
    Wait,
    /// Acknowledge without a request to the store. The entries are committed, so this decides nothing.
    Skip,
    /// Acknowledge once the record names this leader and covers this entry.
    Store(Option<LogIdRecord>),
}

impl Need {
    /// Returns the response to an append that ends with `end`.
    pub(crate) fn response(&self, end: Option<LogIdRecord>) -> Response {
        // Raft never commits an entry of an earlier term by counting its acknowledgements.
        let open = end.filter(|end| end.term == self.term && Some(*end) > self.committed);
        match (self.is_asked, open) {
            (true, open) => Response::Store(open),
            (false, Some(_)) => Response::Wait,
            (false, None) => Response::Skip,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the decisions for a series of `(milliseconds, machines reply, stored index, last index)`.
    fn asked<const N: usize>(steps: [(u64, bool, u64, u64); N]) -> [bool; N] {
        let start = Instant::now();
        let mut pace = ReplicationProgress::new(start);
        steps.map(|(ms, reply, stored, last)| {
            let now = start + Duration::from_millis(ms);
            pace.needs_record(now, Machines { reply, stored }, last, Duration::from_millis(150))
        })
    }

    #[test]
    fn a_machine_that_trails_briefly_keeps_pace() {
        let steps = [(0, true, 9, 10), (100, true, 10, 12), (200, true, 12, 14), (340, true, 13, 20)];
        assert_eq!(asked(steps), [false; 4]);
    }

    #[test]
    fn a_silent_machine_is_replaced_even_without_entries() {
        assert_eq!(asked([(0, true, 9, 9), (150, false, 9, 9), (900, true, 9, 9)]), [false, true, false]);
    }

    #[test]
    fn the_record_is_asked_until_a_machine_has_caught_up() {
        let steps = [(0, true, 1, 90), (150, true, 40, 92), (250, true, 80, 93), (290, true, 92, 94)];
        assert_eq!(asked(steps), [false, true, true, false]);
    }

    #[test]
    fn only_open_entries_of_the_term_need_the_store() {
        let at = |term, index| Some(LogIdRecord { term, index });
        for (end, spare, asked) in [
            (None, Response::Skip, Response::Store(None)),
            (at(3, 10), Response::Skip, Response::Store(None)),
            (at(3, 11), Response::Wait, Response::Store(at(3, 11))),
        ] {
            let response = |is_asked| Need { term: 3, committed: at(3, 10), is_asked }.response(end);
            assert_eq!([response(false), response(true)], [spare, asked], "{end:?}");
        }
        let new_leader = Need { term: 4, committed: at(3, 10), is_asked: false };
        assert_eq!(new_leader.response(at(3, 11)), Response::Skip);
    }

    #[test]
    fn a_joint_change_needs_both_majorities() {
        let set = |ids: &[u64]| ids.iter().map(|id| MemberId(*id)).collect::<BTreeSet<_>>();
        assert_eq!(of_quorum(&[set(&[1, 5, 9])], |id| id.0), 5);
        assert_eq!(of_quorum(&[set(&[1, 5, 9]), set(&[2, 9])], |id| id.0), 2);
        assert_eq!(of_quorum(&[], |id| id.0), 0);
    }
}
