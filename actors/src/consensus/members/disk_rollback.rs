//! Detects members whose disk was restored to an earlier state, for example from a VM snapshot or a copy.
//!
//! Such a member has lost log entries that it had acknowledged, but still votes and replies. A committed
//! entry could then be missing on a majority (hazard A11). Every node therefore records a *watermark* for
//! each member: a committed entry that the member is known to have stored. No leader ever removes a committed
//! entry. So if a restarted member's log ends below its watermark, its disk has been rolled back. The
//! member's votes and replies are then ignored until it has caught up.
//!
//! The watermark advances when a member reports the last entry of its durable log. If that entry has the
//! term of a committed entry, one leader wrote both. The earlier of the two is then committed and in the member's
//! log, and becomes the new watermark.
//!
//! A *boot* is one run of a member's process. Boot counters increase with each restart.

use std::collections::BTreeMap;
use std::fmt;

use baton_messages::sync::{Mutex, MutexGuard};
use baton_messages::types::MemberId;
use baton_storage::LogIdRecord;

/// A detected rollback: the member lacks log entries that it had before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Rollback {
    /// The boot in which the loss was detected.
    pub boot: u64,
    /// The log index that the member had reached before.
    pub had: u64,
}

impl fmt::Display for Rollback {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "since start {} its storage lacks log entries up to {} that it had before: stop the node, wipe its disk, \
             and add it as a new member",
            self.boot, self.had
        )
    }
}

/// The recorded state of one member.
#[derive(Clone, Copy, Debug)]
struct MemberState {
    boot: u64,
    /// The watermark: a committed entry that the member is known to have stored.
    at: Option<LogIdRecord>,
    /// The highest term that the member has reported.
    term: u64,
    /// The highest term that the member reported before its latest restart. The member may already have voted
    /// in that term.
    before: u64,
    lost: Option<Rollback>,
    /// The member's highest acknowledgement to this node as leader.
    acknowledged: Option<Acknowledged>,
}

/// A log position that a member acknowledged while this node was the leader.
///
/// A leader never truncates entries during its own term. So if the member restarts within that term and then
/// lacks the acknowledged entries, its disk has lost them.
#[derive(Clone, Copy, Debug)]
struct Acknowledged {
    boot: u64,
    term: u64,
    index: u64,
}

/// The rollback detector for all members. Its state is kept in memory only, and is empty after a restart.
#[derive(Debug, Default)]
pub(crate) struct RollbackDetector(Mutex<BTreeMap<MemberId, MemberState>>);

/// Returns a key that orders logs by term, then by index.
fn order(at: Option<LogIdRecord>) -> Option<(u64, u64)> {
    at.map(|at| (at.term, at.index))
}

impl MemberState {
    /// Checks the log end that the member reported in the given boot against the watermark.
    fn check_log_end(&mut self, boot: u64, end: Option<LogIdRecord>) -> Result<(), Rollback> {
        if let Some(lost) = self.lost.filter(|lost| boot >= lost.boot) {
            return Err(lost);
        }
        match self.at {
            Some(at) if boot > self.boot && order(end) < order(self.at) => {
                let lost = Rollback { boot, had: at.index };
                self.lost = Some(lost);
                Err(lost)
            }
            Some(_) | None => Ok(()),
        }
    }
}

impl RollbackDetector {
    fn known(&self) -> MutexGuard<'_, BTreeMap<MemberId, MemberState>> {
        self.0.lock()
    }

    /// Checks a member's status report and advances its watermark.
    ///
    /// `end` is the end of the member's durable log. `committed` is the last entry that this node knows to be
    /// committed.
    ///
    /// # Errors
    ///
    /// Returns an error if the member has lost entries and has not caught up since.
    pub(crate) fn on_status(
        &self,
        member: MemberId,
        boot: u64,
        term: u64,
        end: Option<LogIdRecord>,
        committed: Option<LogIdRecord>,
    ) -> Result<(), Rollback> {
        let mut all = self.known();
        let first = MemberState { boot, at: None, term, before: 0, lost: None, acknowledged: None };
        let known = all.entry(member).or_insert(first);
        if order(end) >= order(known.at) {
            // The member has caught up.
            known.lost = None;
        }
        known.check_log_end(boot, end)?;
        if boot < known.boot {
            return Ok(());
        }
        if boot > known.boot {
            known.boot = boot;
            known.before = known.before.max(known.term);
        }
        known.term = known.term.max(term);
        let stored = end.zip(committed).filter(|(end, committed)| end.term == committed.term);
        let stored = stored.map(|(end, committed)| if end.index < committed.index { end } else { committed });
        if order(stored) > order(known.at) {
            known.at = stored;
        }
        Ok(())
    }

    /// Checks the log end in a member's vote request or vote reply.
    ///
    /// # Errors
    ///
    /// Returns an error if the member has lost entries.
    pub(crate) fn on_vote(
        &self,
        member: MemberId,
        boot: u64,
        end: Option<LogIdRecord>,
    ) -> Result<(), Rollback> {
        self.known().get_mut(&member).map_or(Ok(()), |known| known.check_log_end(boot, end))
    }

    /// Returns whether the vote that a member casts in `term` counts. `boot` is the member's current boot.
    /// The vote is ignored if the member may already have voted in `term` during an earlier boot.
    pub(crate) fn may_vote(&self, member: MemberId, boot: u64, term: u64) -> bool {
        self.known().get(&member).is_none_or(|known| {
            let before = if boot > known.boot { known.term } else { known.before };
            term > before
        })
    }

    /// Records that a member acknowledged entries up to `index` to this node, the leader of `term`.
    pub(crate) fn acknowledged(&self, member: MemberId, boot: u64, term: u64, index: u64) {
        let mut all = self.known();
        let Some(known) = all.get_mut(&member) else { return };
        let before = known.acknowledged.filter(|before| (before.term, before.index) >= (term, index));
        known.acknowledged = before.or(Some(Acknowledged { boot, term, index }));
    }

    /// Checks a conflict reply that a member sent to this node, the leader of `term`. The reply means that
    /// the member lacks `entry`, which is the entry just before the appended ones.
    ///
    /// # Errors
    ///
    /// Returns an error if the member had that entry in an earlier boot, or if a loss was already detected.
    pub(crate) fn on_conflict(
        &self,
        member: MemberId,
        boot: u64,
        term: u64,
        entry: Option<LogIdRecord>,
    ) -> Result<(), Rollback> {
        let mut all = self.known();
        let Some(known) = all.get_mut(&member) else { return Ok(()) };
        let Some(entry) = entry else { return Ok(()) };
        let committed = if boot > known.boot { known.at.map(|at| at.index) } else { None };
        let acknowledged = known.acknowledged.filter(|one| boot > one.boot && term == one.term);
        let had = committed.max(acknowledged.map(|one| one.index));
        if let Some(had) = had.filter(|had| entry.index <= *had) {
            known.lost.get_or_insert(Rollback { boot, had });
        }
        refuse(known, boot)
    }

    /// Checks for a previously detected rollback.
    ///
    /// # Errors
    ///
    /// Returns an error if this boot of the member is known to have lost entries.
    pub(crate) fn check(&self, member: MemberId, boot: u64) -> Result<(), Rollback> {
        self.known().get(&member).map_or(Ok(()), |known| refuse(known, boot))
    }

    /// Discards the state of former members.
    pub(crate) fn retain(&self, is_member: impl Fn(MemberId) -> bool) {
        self.known().retain(|member, _| is_member(*member));
    }
}

fn refuse(known: &MemberState, boot: u64) -> Result<(), Rollback> {
    known.lost.filter(|lost| boot >= lost.boot).map_or(Ok(()), Err)
}

#[cfg(test)]
mod tests {
    use super::*;

    const M: MemberId = MemberId(7);

    fn at(term: u64, index: u64) -> Option<LogIdRecord> {
        Some(LogIdRecord { term, index })
    }

    /// Returns a detector with the watermark at entry 9 of term 3, for a member in its first boot.
    fn caught_up() -> RollbackDetector {
        let detector = RollbackDetector::default();
        assert_eq!(detector.on_status(M, 1, 3, at(3, 10), at(3, 9)), Ok(()));
        detector
    }

    #[test]
    fn a_rolled_back_disk_is_detected_in_every_kind_of_message() {
        let lost = Err(Rollback { boot: 2, had: 9 });
        assert_eq!(caught_up().on_status(M, 2, 3, at(3, 8), at(3, 9)), lost, "in what it tells");
        assert_eq!(caught_up().on_status(M, 2, 2, None, at(3, 9)), lost, "with an empty log too");
        assert_eq!(caught_up().on_vote(M, 2, at(3, 8)), lost, "in an election");
        assert_eq!(caught_up().on_vote(M, 2, at(2, 50)), lost, "with a longer log of an older term too");
        assert_eq!(caught_up().on_conflict(M, 2, 3, at(3, 9)), lost, "in an answer to entries");
    }

    #[test]
    fn a_report_behind_the_commit_advances_the_watermark() {
        let detector = caught_up();
        assert_eq!(detector.on_status(M, 1, 3, at(3, 50), at(3, 52)), Ok(()));
        assert_eq!(detector.on_vote(M, 2, at(3, 50)), Ok(()));
        assert_eq!(detector.on_vote(M, 2, at(3, 49)), Err(Rollback { boot: 2, had: 50 }));
    }

    #[test]
    fn acknowledged_entries_cannot_be_missing_within_the_same_term() {
        let detector = caught_up();
        detector.acknowledged(M, 1, 3, 12);
        assert_eq!(detector.on_conflict(M, 1, 3, at(3, 13)), Ok(()));
        assert_eq!(detector.on_conflict(M, 2, 4, at(3, 12)), Ok(()), "another leader may have taken it back");
        assert_eq!(detector.on_conflict(M, 2, 3, at(3, 12)), Err(Rollback { boot: 2, had: 12 }));
    }

    #[test]
    fn losing_uncommitted_entries_is_not_a_rollback() {
        // Entry 10 was written but not committed, so another leader may have truncated it.
        for end in [at(3, 9), at(3, 10), at(4, 10)] {
            assert_eq!(caught_up().on_status(M, 2, 4, end, at(3, 9)), Ok(()));
            assert_eq!(caught_up().on_vote(M, 2, end), Ok(()));
        }
        assert_eq!(caught_up().on_conflict(M, 2, 4, at(3, 10)), Ok(()));
        // The member's log ends in term 2, so it need not contain the committed entry of term 3. The member
        // therefore gets no watermark, and its shorter log after the restart is no rollback.
        let detector = RollbackDetector::default();
        detector.on_status(M, 1, 3, at(2, 50), at(3, 9)).unwrap();
        assert_eq!(detector.on_status(M, 2, 3, at(2, 5), at(3, 9)), Ok(()));
    }

    #[test]
    fn late_reports_of_the_same_or_an_older_boot_are_no_rollback() {
        let detector = caught_up();
        assert_eq!(detector.on_vote(M, 1, at(3, 4)), Ok(()), "said before, heard later");
        assert_eq!(detector.on_status(M, 2, 4, at(3, 12), at(3, 11)), Ok(()));
        assert_eq!(detector.on_status(M, 1, 3, at(3, 4), at(3, 11)), Ok(()));
        assert_eq!(detector.on_status(M, 3, 4, at(3, 10), at(3, 11)), Err(Rollback { boot: 3, had: 11 }));
    }

    #[test]
    fn a_rolled_back_member_stays_refused_until_it_has_caught_up() {
        let detector = caught_up();
        detector.on_vote(M, 2, at(3, 5)).unwrap_err();
        assert!(detector.check(M, 2).is_err() && detector.check(M, 3).is_err());
        assert!(detector.check(M, 1).is_ok(), "the life that had it has it");
        assert!(detector.on_status(M, 3, 4, at(3, 8), at(4, 20)).is_err());
        assert_eq!(detector.on_status(M, 3, 4, at(4, 20), at(4, 20)), Ok(()));
        assert_eq!(detector.check(M, 3), Ok(()));
        detector.retain(|_| false);
        assert_eq!(detector.on_vote(M, 4, None), Ok(()), "no member any more");
    }

    #[test]
    fn after_a_restart_a_vote_counts_only_in_a_later_term() {
        let detector = caught_up();
        assert!(detector.may_vote(M, 1, 3), "the same life knows what it did");
        assert!(!detector.may_vote(M, 2, 3) && detector.may_vote(M, 2, 4));
        detector.on_status(M, 2, 3, at(3, 10), at(3, 10)).unwrap();
        assert!(!detector.may_vote(M, 2, 3) && detector.may_vote(M, 2, 4), "also once it was heard");
        assert!(detector.may_vote(MemberId(8), 1, 1), "nothing is known of somebody else");
    }
}
