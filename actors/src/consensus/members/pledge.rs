//! Limits each election to one candidate.
//!
//! In Raft, a pre-vote promises nothing, so several voters can win one at the same time. They then split the
//! vote, or the slower one deposes the winner. Here, a granted pre-vote is a *pledge*: the voter refuses all
//! other candidates of that term, itself included. Two quorums overlap, so only one candidate can collect
//! enough pledges. A candidate that has not started its election yields to a higher-ranked one.
//!
//! * In an *early* election (see `succession`), a pledge outlasts the candidate's attempt. It ends sooner if
//!   the candidate withdraws or its process ends.
//! * After an election timeout, openraft runs the pre-vote and withdraws nothing. Such a pledge lasts only
//!   one heartbeat interval, so a candidate that cannot win does not block the other voters.
//!
//! Pledges are kept in memory and can only refuse pre-votes. Raft's safety does not depend on them.

use std::cmp::Reverse;
use std::time::Duration;

use baton_messages::sync::{Mutex, MutexGuard};
use baton_messages::types::MemberId;
use tokio::time::Instant;

use super::wire::Ballot;

/// Returns whether `ballot` takes precedence over `other`. The more recent log wins, then the lower id.
fn outranks(ballot: &Ballot, other: &Ballot) -> bool {
    (ballot.last, Reverse(ballot.vote.voted_for)) > (other.last, Reverse(other.vote.voted_for))
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// This node supports another candidate.
    Supporting,
    /// This node collects pledges, and may still yield.
    Collecting,
    /// This node has started its election.
    Standing,
}

#[derive(Clone, Copy, Debug)]
struct Pledge {
    ballot: Ballot,
    stage: Stage,
    expires_at: Instant,
}

/// This voter's pledge, shared by the request handlers and by this node's own candidacy.
#[derive(Debug)]
pub(crate) struct Pledges {
    early_lifetime: Duration,
    normal_lifetime: Duration,
    pledge: Mutex<Option<Pledge>>,
}

/// Returns the pledge if it applies to an election in `term`.
fn binding(pledge: Option<Pledge>, term: u64) -> Option<Pledge> {
    pledge.filter(|pledge| pledge.ballot.vote.term >= term && Instant::now() < pledge.expires_at)
}

impl Pledges {
    /// Creates the state, with the lifetimes of pledges in early and in normal elections.
    pub(crate) const fn new(early_lifetime: Duration, normal_lifetime: Duration) -> Self {
        Self { early_lifetime, normal_lifetime, pledge: Mutex::new(None) }
    }

    fn lock(&self) -> MutexGuard<'_, Option<Pledge>> {
        self.pledge.lock()
    }

    /// Pledges this node to `ballot`, unless it holds a pledge that `gives_way` keeps. Returns whether it did.
    fn pledge(&self, ballot: &Ballot, stage: Stage, gives_way: impl FnOnce(Pledge) -> bool) -> bool {
        let mut pledge = self.lock();
        // A normal election never interrupts an early one.
        let is_free = binding(*pledge, ballot.vote.term)
            .is_none_or(|held| (ballot.transfer || !held.ballot.transfer) && gives_way(held));
        if is_free {
            let lifetime = if ballot.transfer { self.early_lifetime } else { self.normal_lifetime };
            *pledge = Some(Pledge { ballot: *ballot, stage, expires_at: Instant::now() + lifetime });
        }
        is_free
    }

    /// Handles another candidate's pre-vote, and returns whether to grant it. `is_valid` is the result of
    /// Raft's rules for log, term and lease.
    ///
    /// A pre-vote that is not valid releases the pledge to its sender.
    pub(crate) fn on_pre_vote(&self, ballot: &Ballot, is_valid: bool) -> bool {
        let candidate = ballot.vote.voted_for;
        if !is_valid {
            self.release(candidate);
            return false;
        }
        self.pledge(ballot, Stage::Supporting, |held| match held.stage {
            Stage::Supporting => held.ballot.vote.voted_for == candidate,
            Stage::Collecting => outranks(ballot, &held.ballot),
            Stage::Standing => false,
        })
    }

    /// Ends the pledge to `candidate`, if there is one.
    pub(crate) fn release(&self, candidate: MemberId) {
        self.lock().take_if(|pledge| pledge.ballot.vote.voted_for == candidate);
    }

    /// Pledges this node to its own `ballot`. Returns `false` if it supports another candidate or is in another
    /// election.
    pub(crate) fn collect(&self, ballot: &Ballot) -> bool {
        let is_same =
            |held: Pledge| held.stage == Stage::Collecting && held.ballot.transfer == ballot.transfer;
        self.pledge(ballot, Stage::Collecting, is_same)
    }

    /// Returns whether this node still collects pledges for its early election in `term`.
    pub(crate) fn is_collecting(&self, term: u64) -> bool {
        binding(*self.lock(), term)
            .is_some_and(|held| held.stage == Stage::Collecting && held.ballot.transfer)
    }

    /// Makes this node's early candidacy final. Returns `false` if it has yielded or has already done so.
    pub(crate) fn stand(&self, term: u64) -> bool {
        let mut pledge = self.lock();
        let own =
            binding(*pledge, term).filter(|held| held.stage == Stage::Collecting && held.ballot.transfer);
        let Some(own) = own else { return false };
        let expires_at = Instant::now() + self.early_lifetime;
        *pledge = Some(Pledge { stage: Stage::Standing, expires_at, ..own });
        true
    }

    /// Returns whether this node must give up `own`, its ballot in a normal election.
    pub(crate) fn has_yielded(&self, own: &Ballot) -> bool {
        binding(*self.lock(), own.vote.term).is_some_and(|held| held.ballot != *own)
    }
}

#[cfg(test)]
mod tests {
    use baton_storage::{LogIdRecord, VoteRecord};
    use tokio::time::advance;

    use super::*;

    const EARLY: Duration = Duration::from_millis(250);
    const NORMAL: Duration = Duration::from_millis(50);

    fn early(id: u64, term: u64, last: u64) -> Ballot {
        let vote = VoteRecord { term, voted_for: MemberId(id), committed: false };
        Ballot { vote, last: Some(LogIdRecord { term: 3, index: last }), transfer: true }
    }

    fn normal(id: u64, term: u64) -> Ballot {
        Ballot { transfer: false, ..early(id, term, 10) }
    }

    #[tokio::test(start_paused = true)]
    async fn a_voter_supports_one_candidate_per_term() {
        let pledges = Pledges::new(EARLY, NORMAL);
        assert!(!pledges.on_pre_vote(&early(1, 4, 9), false));
        assert!(pledges.on_pre_vote(&early(2, 4, 10), true));
        assert!(pledges.on_pre_vote(&early(2, 4, 10), true), "a repeated request");
        assert!(!pledges.on_pre_vote(&early(1, 4, 11), true), "the candidate may already stand");
        assert!(!pledges.on_pre_vote(&normal(1, 4), true));
        assert!(!pledges.collect(&early(5, 4, 10)));
        assert!(pledges.has_yielded(&normal(5, 4)));
        assert!(pledges.on_pre_vote(&normal(1, 5), true), "a later term");
    }

    #[tokio::test(start_paused = true)]
    async fn a_pledge_ends_by_withdrawal_exit_or_timeout() {
        let pledges = Pledges::new(EARLY, NORMAL);
        assert!(pledges.on_pre_vote(&early(1, 4, 10), true));
        pledges.on_pre_vote(&early(2, 3, 10), false);
        assert!(!pledges.on_pre_vote(&early(2, 4, 10), true), "another candidate withdrew");
        pledges.on_pre_vote(&early(1, 3, 10), false);
        assert!(pledges.on_pre_vote(&early(2, 4, 10), true));
        pledges.release(MemberId(2));
        assert!(pledges.on_pre_vote(&early(3, 4, 10), true));
        advance(EARLY).await;
        assert!(pledges.on_pre_vote(&early(4, 4, 10), true));
    }

    #[tokio::test(start_paused = true)]
    async fn a_candidate_yields_by_rank_until_it_stands() {
        for (rival, yields) in [(early(1, 4, 10), true), (early(3, 4, 10), false), (early(3, 4, 11), true)] {
            let pledges = Pledges::new(EARLY, NORMAL);
            assert!(pledges.collect(&early(2, 4, 10)));
            assert_eq!(pledges.on_pre_vote(&rival, true), yields);
            assert_eq!((pledges.is_collecting(4), pledges.stand(4)), (!yields, !yields));
            assert!(!pledges.on_pre_vote(&early(4, 4, 12), true));
            assert!(!pledges.stand(4) && !pledges.collect(&early(2, 4, 10)));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_pledge_in_a_normal_election_is_brief() {
        let pledges = Pledges::new(EARLY, NORMAL);
        let own = normal(2, 4);
        assert!(pledges.collect(&own) && pledges.collect(&own), "once per voter");
        assert!(!pledges.on_pre_vote(&normal(3, 4), true) && !pledges.has_yielded(&own));
        assert!(pledges.on_pre_vote(&normal(1, 4), true) && pledges.has_yielded(&own));
        assert!(!pledges.collect(&own));
        advance(NORMAL).await;
        assert!(pledges.on_pre_vote(&normal(3, 4), true));
    }

    #[tokio::test(start_paused = true)]
    async fn a_normal_election_does_not_interrupt_an_early_one() {
        let pledges = Pledges::new(EARLY, NORMAL);
        assert!(pledges.collect(&early(2, 4, 10)));
        assert!(!pledges.on_pre_vote(&normal(1, 4), true) && !pledges.collect(&normal(2, 4)));
        assert!(pledges.stand(4));
    }
}
