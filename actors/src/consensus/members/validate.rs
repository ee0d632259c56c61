//! Checks that the Raft calls of other members follow the protocol.
//!
//! A damaged or incompatible member must not stop the other members (P9). openraft does not validate its
//! input, so an invalid call could do the following harm:
//!
//! - It could fail an assertion in openraft, which ends the process.
//! - It could leave a gap in the log, which openraft detects only in debug builds.
//! - It could make openraft store a term near `u64::MAX`. That term would overflow at the next election, and
//!   again after every restart.

use baton_storage::{LogIdRecord, VoteRecord};

use super::wire::{Append, Ballot, Call};

/// Maximum number of terms that a member may be ahead of this node. No real cluster reaches this many terms.
const MAX_AHEAD: u64 = 1 << 32;
/// Upper bound on log indexes. No real log reaches it.
const MAX_INDEX: u64 = 1 << 60;

/// The local state that calls are checked against.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Known {
    pub term: u64,
    /// The last entry that this node knows to be committed.
    pub committed: Option<LogIdRecord>,
}

/// A protocol violation in a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Fault {
    /// The term is implausibly high.
    #[error("term {term} cannot be reached from term {known}")]
    Term {
        /// The term in the call.
        term: u64,
        /// The term of this node.
        known: u64,
    },
    /// A candidate's vote is marked as committed. In openraft, a vote is committed only once a quorum has
    /// granted it.
    #[error("a candidate's vote cannot be committed yet")]
    Elected,
    /// The sender acts as leader, but its vote is not committed.
    #[error("no quorum elected the sender as leader of term {0}")]
    NotElected(u64),
    /// The entry indexes are not consecutive.
    #[error("entry {found} instead of entry {expected}")]
    Gap {
        /// The index in the call.
        found: u64,
        /// The expected index.
        expected: u64,
    },
    /// An entry has a lower term than its predecessor.
    #[error("entry {0} has an earlier term than the entry before it")]
    TermFalls(u64),
    /// An entry has a higher term than its sender.
    #[error("{entry} has term {term}, but the sender is in term {sender}")]
    FutureTerm {
        /// Description of the entry.
        entry: &'static str,
        term: u64,
        /// The sender's term.
        sender: u64,
    },
    /// The index is implausibly high.
    #[error("{entry} has index {index}, which no log reaches")]
    Index {
        /// Description of the entry.
        entry: &'static str,
        index: u64,
    },
    /// A snapshot or an append conflicts with a committed entry.
    #[error("the sender has entry {} of term {}, but entry {} of term {} is committed here", .covered.index, .covered.term, .committed.index, .committed.term)]
    Contradiction {
        /// The sender's entry.
        covered: LogIdRecord,
        /// This node's last committed entry.
        committed: LogIdRecord,
    },
}

/// Validates a call. For a snapshot call, this checks only the vote; `snapshot` checks the last log entry
/// that the snapshot covers.
///
/// # Errors
///
/// Returns an error if the call violates the protocol.
pub fn call(call: &Call, known: &Known) -> Result<(), Fault> {
    match call {
        Call::Vote(ballot) | Call::PreVote(ballot) => candidate(ballot, known),
        Call::Append(append) => entries(append, known),
        Call::Snapshot { vote, .. } | Call::SnapshotPart { vote, .. } => leader(vote, known),
        Call::Transfer { from, last, .. } => {
            leader(from, known)?;
            position("the last entry", *last, from.term)
        }
    }
}

/// Checks that this node can adopt the vote in a request or a reply.
///
/// # Errors
///
/// Returns an error if the vote's term is implausibly far ahead of `term`.
pub(crate) fn vote(vote: &VoteRecord, term: u64) -> Result<(), Fault> {
    if vote.term > term.saturating_add(MAX_AHEAD) {
        return Err(Fault::Term { term: vote.term, known: term });
    }
    Ok(())
}

/// Checks that a snapshot which ends at the log entry `covered` is plausible for the leader that sent `vote`.
///
/// # Errors
///
/// Returns an error if `covered` has a higher term than the leader, has an implausible index, or conflicts
/// with a committed entry.
pub(crate) fn snapshot(vote: &VoteRecord, covered: Option<LogIdRecord>, known: &Known) -> Result<(), Fault> {
    position("the end of the snapshot", covered, vote.term)?;
    agrees(covered, known)
}

/// Refuses an entry of a later term in the place of a committed one. Only a majority on old disks can write it.
fn agrees(covered: Option<LogIdRecord>, known: &Known) -> Result<(), Fault> {
    let (Some(covered), Some(committed)) = (covered, known.committed) else { return Ok(()) };
    if covered.term > committed.term && covered.index <= committed.index {
        return Err(Fault::Contradiction { covered, committed });
    }
    Ok(())
}

fn candidate(ballot: &Ballot, known: &Known) -> Result<(), Fault> {
    if ballot.vote.committed {
        return Err(Fault::Elected);
    }
    vote(&ballot.vote, known.term)?;
    position("the last entry", ballot.last, ballot.vote.term)
}

fn leader(leader: &VoteRecord, known: &Known) -> Result<(), Fault> {
    if !leader.committed {
        return Err(Fault::NotElected(leader.term));
    }
    vote(leader, known.term)
}

/// Checks that the entries are consecutive, and that their terms neither decrease nor exceed the leader's
/// term.
fn entries(append: &Append, known: &Known) -> Result<(), Fault> {
    let term = append.vote.term;
    leader(&append.vote, known)?;
    position("the previous entry", append.previous, term)?;
    position("the last committed entry", append.committed, term)?;
    // A deposed leader may have such entries. Raft refuses it, and tells it the new term.
    let committed = if term >= known.term { known.committed } else { None };
    let known = &Known { committed, ..*known };
    agrees(append.previous, known)?;
    agrees(append.committed, known)?;
    let mut previous = append.previous;
    for entry in &append.entries {
        let expected = previous.map_or(0, |previous| previous.index + 1);
        if entry.id.index != expected {
            return Err(Fault::Gap { found: entry.id.index, expected });
        }
        if previous.is_some_and(|previous| entry.id.term < previous.term) {
            return Err(Fault::TermFalls(entry.id.index));
        }
        position("an entry", Some(entry.id), term)?;
        agrees(Some(entry.id), known)?;
        previous = Some(entry.id);
    }
    Ok(())
}

fn position(entry: &'static str, id: Option<LogIdRecord>, sender: u64) -> Result<(), Fault> {
    let Some(id) = id else { return Ok(()) };
    if id.term > sender {
        return Err(Fault::FutureTerm { entry, term: id.term, sender });
    }
    if id.index > MAX_INDEX {
        return Err(Fault::Index { entry, index: id.index });
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use baton_messages::types::MemberId;
    use bytes::Bytes;

    use super::super::wire::{Content, Record};
    use super::*;

    const KNOWN: Known = Known { term: 3, committed: Some(LogIdRecord { term: 2, index: 10 }) };

    const fn id(term: u64, index: u64) -> LogIdRecord {
        LogIdRecord { term, index }
    }

    const fn elected(term: u64) -> VoteRecord {
        VoteRecord { term, voted_for: MemberId(7), committed: true }
    }

    const fn asked(term: u64) -> VoteRecord {
        VoteRecord { committed: false, ..elected(term) }
    }

    fn append(previous: Option<LogIdRecord>, ids: &[LogIdRecord]) -> Call {
        let entries = ids.iter().map(|id| Record { id: *id, content: Content::Blank }).collect();
        Call::Append(Append { vote: elected(3), previous, committed: Some(id(2, 10)), entries })
    }

    fn refused(sent: &Call) -> Fault {
        call(sent, &KNOWN).expect_err("it contradicts the protocol")
    }

    const fn future(entry: &'static str, term: u64, sender: u64) -> Fault {
        Fault::FutureTerm { entry, term, sender }
    }

    #[test]
    fn valid_calls_are_accepted() {
        assert_eq!(call(&append(Some(id(2, 10)), &[id(2, 11), id(3, 12)]), &KNOWN), Ok(()));
        assert_eq!(call(&append(None, &[id(0, 0), id(1, 1)]), &KNOWN), Ok(()), "from the beginning");
        assert_eq!(call(&append(None, &[]), &KNOWN), Ok(()), "a heartbeat");
        assert_eq!(call(&Call::Snapshot { vote: elected(4), head: Bytes::new() }, &KNOWN), Ok(()));
        let transfer = Call::Transfer { from: elected(3), to: MemberId(1), last: Some(id(3, 12)) };
        assert_eq!(call(&transfer, &KNOWN), Ok(()));
        let ballot = Ballot { vote: asked(4), last: Some(id(3, 12)), transfer: false };
        assert_eq!(call(&Call::Vote(ballot), &KNOWN), Ok(()));
        assert_eq!(call(&Call::PreVote(ballot), &KNOWN), Ok(()));
    }

    #[test]
    fn no_leader_replaces_a_committed_entry() {
        for sent in [append(Some(id(2, 8)), &[id(3, 9)]), append(Some(id(3, 9)), &[])] {
            assert_eq!(refused(&sent), Fault::Contradiction { covered: id(3, 9), committed: id(2, 10) });
            assert_eq!(call(&sent, &Known { term: 4, ..KNOWN }), Ok(()));
        }
    }

    #[test]
    fn entries_with_gaps_or_falling_or_future_terms_are_refused() {
        let gap = |found, expected| Fault::Gap { found, expected };
        assert_eq!(refused(&append(Some(id(2, 10)), &[id(3, 12)])), gap(12, 11));
        assert_eq!(refused(&append(Some(id(2, 10)), &[id(3, 11), id(3, 13)])), gap(13, 12));
        assert_eq!(refused(&append(Some(id(2, 10)), &[id(3, 10)])), gap(10, 11));
        assert_eq!(refused(&append(None, &[id(3, 1)])), gap(1, 0));
        assert_eq!(refused(&append(Some(id(2, 10)), &[id(3, 11), id(2, 12)])), Fault::TermFalls(12));
        assert_eq!(refused(&append(Some(id(2, 10)), &[id(4, 11)])), future("an entry", 4, 3));
        assert_eq!(refused(&append(Some(id(4, 10)), &[])), future("the previous entry", 4, 3));
        let high = Fault::Index { entry: "the previous entry", index: u64::MAX };
        assert_eq!(refused(&append(Some(id(2, u64::MAX)), &[id(2, 0)])), high);
    }

    #[test]
    fn an_impossible_term_is_refused_in_every_call() {
        for sent in [
            Call::Vote(Ballot { vote: asked(u64::MAX), last: Some(id(3, 12)), transfer: false }),
            Call::PreVote(Ballot { vote: asked(u64::MAX), last: None, transfer: true }),
            Call::Append(Append {
                vote: elected(u64::MAX),
                previous: None,
                committed: None,
                entries: vec![],
            }),
            Call::Snapshot { vote: elected(u64::MAX), head: Bytes::new() },
            Call::Transfer { from: elected(u64::MAX), to: MemberId(1), last: None },
        ] {
            assert_eq!(refused(&sent), Fault::Term { term: u64::MAX, known: 3 }, "{sent:?}");
        }
        assert_eq!(vote(&elected(MAX_AHEAD), 0), Ok(()), "a joining node starts with term 0");
        assert!(vote(&asked(u64::MAX), u64::MAX).is_ok(), "no overflow");
    }

    #[test]
    fn calls_that_contradict_the_senders_vote_are_refused() {
        let ballot = Ballot { vote: elected(4), last: None, transfer: false };
        assert_eq!(refused(&Call::Vote(ballot)), Fault::Elected);
        let ballot = Ballot { vote: asked(4), last: Some(id(5, 1)), transfer: false };
        assert_eq!(refused(&Call::PreVote(ballot)), future("the last entry", 5, 4));
        let candidate = Append { vote: asked(3), previous: None, committed: None, entries: vec![] };
        assert_eq!(refused(&Call::Append(candidate)), Fault::NotElected(3));
        let last = Some(id(4, 1));
        let transfer = Call::Transfer { from: elected(3), to: MemberId(1), last };
        assert_eq!(refused(&transfer), future("the last entry", 4, 3));
    }

    #[test]
    fn a_snapshot_must_fit_the_leaders_term_and_the_committed_log() {
        assert_eq!(snapshot(&elected(3), Some(id(3, 50)), &KNOWN), Ok(()));
        assert_eq!(snapshot(&elected(3), Some(id(2, 9)), &KNOWN), Ok(()), "an old one: openraft ignores it");
        assert_eq!(snapshot(&elected(3), None, &KNOWN), Ok(()));
        assert!(snapshot(&elected(3), Some(id(4, 50)), &KNOWN).is_err());
        let contradiction = Fault::Contradiction { covered: id(3, 10), committed: id(2, 10) };
        assert_eq!(snapshot(&elected(3), Some(id(3, 10)), &KNOWN), Err(contradiction));
        assert!(snapshot(&elected(3), Some(id(3, u64::MAX)), &KNOWN).is_err());
    }
}
