//! Checks Raft's safety properties on the logs of all members.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use baton_messages::command::Command;
use baton_messages::types::{Hash, MemberId, Tx};
use baton_storage::FIRST_SHARED;
use baton_storage::raft_types::{Entry as RaftEntry, Payload};
use bytes::Bytes;
use futures::FutureExt;
use openraft::storage::RaftLogReader;

use crate::cluster::host::Host;

/// The term and the encoded record of a log entry.
type Entry = (u64, Bytes);

/// Every entry that has appeared in any member's log.
#[derive(Debug, Default)]
pub(super) struct Logs {
    /// Maps an entry's index and term to two values: the entry's encoded record, and the term of the entry
    /// before it.
    entries: BTreeMap<(u64, u64), (Bytes, Option<u64>)>,
    /// The committed entry at each index.
    decided: BTreeMap<u64, Entry>,
    /// The index of the last committed membership entry, and the state of each host when that entry was
    /// committed. A host's state is its number of starts and whether it was running.
    changing: Option<(u64, Vec<(u64, bool)>)>,
    /// The committed entries whose drops the oracle does not know yet.
    unread: Vec<u64>,
    /// Members whose disks are lost.
    pub(super) lost: BTreeSet<MemberId>,
}

/// The state of one member's log at its last check.
#[derive(Debug, Default)]
pub(super) struct LogState {
    /// The term of each entry, by index.
    terms: BTreeMap<u64, u64>,
    applied: u64,
    /// The disk's write count at the last check.
    writes: Option<u64>,
    may_go_back: bool,
}

impl LogState {
    /// Resets the state after a restart, in which unsynced entries may have been lost.
    pub(super) fn restarted(&mut self) {
        self.may_go_back = true;
        self.writes = None;
        self.terms.clear();
    }
}

impl Logs {
    pub(super) fn step(&mut self, host: &Host, hosts: &[Rc<Host>], tracked: &mut LogState) {
        let Some(node) = host.node() else { return };
        let writes = host.with_machine(|machine| machine.disk.writes());
        if tracked.writes == Some(writes) {
            return;
        }
        tracked.writes = Some(writes);
        let reader = node.reader();
        if let Some((_, last)) = reader.last_log() {
            self.matching(host, last.0, tracked);
        }
        if let Some((applied, term)) = reader.applied() {
            let entry = host.with_machine(|machine| machine.disk.entry(applied.0, false));
            if entry.is_some_and(|entry| entry.0 == term.0) {
                self.applied(host, hosts, applied.0, tracked);
            } else {
                // The applied entry is not in the log, so the member has installed a snapshot. The applied
                // state does not come from any entries that are left in the log, so they are not checked.
                tracked.applied = applied.0;
            }
        }
    }

    /// Checks log matching: entries with the same index and term are equal, and so are all earlier entries.
    fn matching(&mut self, host: &Host, last: u64, tracked: &mut LogState) {
        tracked.terms.split_off(&(last + 1));
        let entry = |index| host.with_machine(|machine| machine.disk.entry(index, false));
        let mut index = last;
        // Skip entries that exist only in memory so far.
        let mut found = entry(index);
        while found.is_none() && index > 0 && !tracked.terms.contains_key(&index) && last - index < 64 {
            index -= 1;
            found = entry(index);
        }
        while let Some((term, record)) = found {
            if tracked.terms.insert(index, term) == Some(term) {
                return;
            }
            let before = index.checked_sub(1).and_then(entry);
            let previous = before.as_ref().map(|(term, _)| *term);
            let known = self.entries.entry((index, term)).or_insert_with(|| (record.clone(), previous));
            assert!(
                known.0 == record,
                "log matching: n{} holds another entry {index} of term {term}",
                host.index()
            );
            if let (Some(known), Some(previous)) = (known.1, previous) {
                assert_eq!(known, previous, "log matching: below entry {index} of term {term}");
            }
            known.1 = known.1.or(previous);
            index = index.saturating_sub(1);
            found = before;
        }
    }

    /// Checks that a committed entry never changes, and that a quorum has durably stored it. A member's
    /// applied index may decrease only after a restart.
    fn applied(&mut self, host: &Host, hosts: &[Rc<Host>], applied: u64, tracked: &mut LogState) {
        let Some(node) = host.node() else { return };
        if applied < tracked.applied {
            assert!(tracked.may_go_back, "n{} applied {} and now {applied}", host.index(), tracked.applied);
            tracked.applied = applied;
        }
        tracked.may_go_back = false;
        for index in tracked.applied + 1..=applied {
            let Some(entry) = host.with_machine(|machine| machine.disk.entry(index, false)) else { continue };
            match self.decided.get(&index) {
                Some(before) => {
                    assert!(
                        *before == entry,
                        "I2: entry {index} was decided otherwise, n{} says, which has applied {:?}",
                        host.index(),
                        node.reader().applied()
                    );
                }
                None => {
                    self.durable(host, hosts, index, &entry);
                    self.decided.insert(index, entry);
                    self.unread.extend(host.has_pools().then_some(index));
                }
            }
        }
        self.unread.retain(|index| *index > applied || Self::note_drops(host, *index).is_none());
        tracked.applied = applied;
    }

    /// Notes the drops that a written-off member applies. It may lead, and pass them on only in a snapshot.
    pub(super) fn follow_drops(host: &Host, tracked: &mut LogState) {
        let applied = host.node().filter(|_| host.has_pools()).and_then(|node| node.reader().applied());
        let Some((applied, _)) = applied else { return };
        for index in std::mem::replace(&mut tracked.applied, applied.0) + 1..=applied.0 {
            Self::note_drops(host, index);
        }
    }

    /// Reports to the oracle the transactions that an applied entry has dropped from the shared queue. Returns `None`
    /// if this member cannot tell.
    fn note_drops(host: &Host, index: u64) -> Option<()> {
        let node = host.node()?;
        let entries = node.store().log().try_get_log_entries(index..=index).now_or_never()?.ok()?;
        if let Payload::Normal(Command::Queue(entry)) = &entries.first()?.payload
            && !entry.dropped.is_empty()
        {
            // The state machine may have refused the entry.
            let queued = node.store().queue().load().ok()?;
            let shared = queued.iter().filter(|(number, _)| *number >= FIRST_SHARED);
            let kept: BTreeSet<Hash> = shared.map(|(_, tx)| tx.hash()).collect();
            for (hash, _) in entry.dropped.iter().filter(|(hash, _)| !kept.contains(hash)) {
                host.with_machine(|machine| machine.oracle.drop_committed(hash));
            }
        }
        Some(())
    }

    /// Returns whether a quorum of disks holds an entry with this transaction. The record of a block has none.
    pub(super) fn is_on_quorum(&self, tx: &Tx, hosts: &[Rc<Host>]) -> bool {
        let has_tx =
            |record: &Bytes| record.windows(tx.0.len()).any(|part| part[0] == tx.0[0] && *part == tx.0);
        // `durable` has counted the disks of each decided entry. It does not see what a written-off member applies.
        let is_unseen = |index| {
            let lost =
                hosts.iter().filter(|host| self.lost.contains(&host.id())).filter_map(|host| host.node());
            lost.filter_map(|node| node.reader().applied()).any(|(applied, _)| applied.0 >= index)
        };
        self.decided.values().rev().any(|(_, record)| has_tx(record))
            || is_unseen(self.decided.last_key_value().map_or(0, |(index, _)| index + 1))
    }

    fn durable(&mut self, host: &Host, hosts: &[Rc<Host>], index: u64, entry: &Entry) {
        let Some(node) = host.node() else { return };
        let membership = node.reader().membership();
        if membership.log_id().is_some_and(|log| log.index > index) {
            // The entry was committed under an earlier membership. The member no longer knows those voters,
            // so the quorum cannot be checked.
            return;
        }
        let holds = |id: &MemberId| {
            if membership.membership().get_node(id).is_some_and(|member| member.is_record()) {
                return host.vote_store().is_some_and(|store| store.has_covered(entry.0, index));
            }
            let member = hosts.iter().find(|host| host.id() == *id);
            member.is_none_or(|member| {
                self.lost.contains(id) || member.with_machine(|machine| machine.disk.holds(index, entry))
            })
        };
        let sets = membership.membership().get_joint_config();
        let held: Vec<(usize, usize)> =
            sets.iter().map(|voters| (voters.iter().filter(|id| holds(id)).count(), voters.len())).collect();
        let decided = |(held, of): &(usize, usize)| held * 2 > *of;
        // I12: a membership change has two log entries, a joint membership and a final one. The joint
        // membership needs quorums of both the old and the new voters. The new voters suffice once the final
        // entry is in any log, even if this member has not applied it yet.
        let since = membership.log_id().map_or(0, |log| log.index);
        let starts: Vec<(u64, bool)> = hosts.iter().map(|host| (host.starts(), host.is_up())).collect();
        if since == index {
            self.changing = Some((index, starts.clone()));
        }
        // The checks may have missed the final entry: a host may have held it only in memory, and then
        // stopped. So if any host has stopped or restarted since the joint entry, a quorum of the new voters
        // alone is accepted.
        let is_known = self.changing.as_ref() == Some(&(since, starts));
        let may_be_over = index > since && (!is_known || Self::is_change_over(hosts, since));
        let enough = held.iter().all(decided) || (held.last().is_some_and(decided) && may_be_over);
        assert!(
            enough,
            "P3: n{} applied entry {index} of term {}; so many of so many voters hold it durably: {held:?} ({membership})",
            host.index(),
            entry.0,
        );
    }

    /// Returns whether any log contains the final entry of the membership change that began at index `begun`.
    /// The entry need not be on disk yet.
    fn is_change_over(hosts: &[Rc<Host>], begun: u64) -> bool {
        let is_end = |entry: &RaftEntry| match &entry.payload {
            Payload::Membership(membership) => membership.get_joint_config().len() == 1,
            Payload::Blank | Payload::Normal(_) => false,
        };
        hosts.iter().filter_map(|host| host.node()).any(|node| {
            let mut log = node.store().log();
            let later = log.try_get_log_entries(begun + 1..).now_or_never();
            later.and_then(Result::ok).is_some_and(|entries| entries.iter().any(is_end))
        })
    }

    pub(super) fn holds_decided(&self, host: &Host) -> bool {
        let Some((index, decided)) = self.decided.last_key_value() else { return true };
        host.with_machine(|machine| machine.disk.holds(*index, decided))
    }

    /// Checks leader completeness: the leader of the newest term has every committed entry.
    pub(super) fn complete(&self, host: &Host) {
        let Some((index, decided)) = self.decided.last_key_value() else { return };
        let Some(node) = host.node() else { return };
        let last = node.reader().last_log().map_or(0, |(_, last)| last.0);
        assert!(
            last >= *index,
            "leader completeness: n{} leads with {last} entries, {index} are decided",
            host.index()
        );
        let own = host.with_machine(|machine| machine.disk.entry(*index, false));
        assert!(
            own.is_none_or(|own| own == *decided),
            "leader completeness: n{} leads with another entry {index}",
            host.index()
        );
    }
}
