//! Tracks the queue entries that the leader has proposed, until their results are handled in order.

use std::collections::VecDeque;

use baton_messages::types::Hash;
use baton_storage::SharedTx;
use hashbrown::HashSet;
use tokio::time::Instant;

use crate::support::send_window::{SendWindow, Turn};

/// The reason why an entry has not been confirmed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Failure {
    /// A block or another entry has overtaken it. It has changed nothing.
    Overtaken,
    /// It may still be committed.
    Unknown(String),
}

/// The content of an entry, as far as the submissions depend on it.
#[derive(Debug, Default)]
pub(super) struct Plan {
    /// The submitted transactions that the entry adds, until they are in the queue.
    pub(super) submitted: HashSet<Hash>,
    /// Size of the added transactions, in bytes.
    pub(super) bytes: usize,
    /// Number of waiting submissions that the entry completes.
    pub(super) covered: usize,
    /// The `added_before` of an entry that follows this one. `None` if none may follow before the result, because this
    /// one drops transactions, shares local ones, or ends within a submission.
    pub(super) next_position: Option<u64>,
}

/// A proposed entry.
#[derive(Debug)]
pub(super) struct Round {
    id: u64,
    began: Instant,
    pub(super) plan: Plan,
    /// Number and size of the transactions that are in the queue already, although their submissions are still waiting.
    pub(super) counted_twice: (usize, usize),
    result: Option<Result<(), Failure>>,
}

/// The proposed entries, in the order of the log. Together they cover the first waiting submissions.
#[derive(Debug, Default)]
pub(super) struct Rounds {
    rounds: VecDeque<Round>,
    last_id: u64,
    window: SendWindow,
}

impl Rounds {
    pub(super) fn is_empty(&self) -> bool {
        self.rounds.is_empty()
    }

    /// Returns whether the quorum is so far away that entries overlap.
    pub(super) fn is_distant(&self) -> bool {
        self.window.is_distant()
    }

    /// Returns to one entry at a time.
    pub(super) fn reset_window(&mut self) {
        self.window.reset();
    }

    /// Returns the turn and the `added_before` of an entry that follows those in flight, or `None` if none may.
    pub(super) fn successor(&self) -> Option<(Turn, u64)> {
        let position = self.rounds.back()?.plan.next_position?;
        if self.rounds.iter().any(|round| matches!(round.result, Some(Err(_)))) {
            return None;
        }
        Some((self.window.turn(self.rounds.iter().map(|round| round.plan.bytes)), position))
    }

    /// Records a proposal, and returns its id.
    pub(super) fn begin(&mut self, plan: Plan) -> u64 {
        self.last_id += 1;
        let id = self.last_id;
        self.rounds.push_back(Round { id, began: Instant::now(), plan, counted_twice: (0, 0), result: None });
        self.window.begin_interval();
        id
    }

    /// Lets the last entry complete further submissions, whose transactions are all stored or in flight.
    pub(super) fn cover(&mut self, submissions: usize) {
        if let Some(last) = self.rounds.back_mut() {
            last.plan.covered += submissions;
        }
    }

    /// Records the result of a proposal.
    pub(super) fn end(&mut self, id: u64, result: Result<(), Failure>) {
        let Some(round) = self.rounds.iter_mut().find(|round| round.id == id) else { return };
        match &result {
            Ok(()) => self.window.record_reply(round.began.elapsed()),
            Err(Failure::Overtaken) => {}
            // The undecided entry could take the position that a successor of the next one expects.
            Err(Failure::Unknown(_)) => self.window.reset(),
        }
        round.result = Some(result);
    }

    /// Removes the first entry if it is committed.
    pub(super) fn take_committed(&mut self) -> Option<Round> {
        if self.rounds.front()?.result == Some(Ok(())) { self.rounds.pop_front() } else { None }
    }

    /// Removes all entries if the first has failed and the others have a result. Returns the gravest failure.
    pub(super) fn take_failed(&mut self) -> Option<Failure> {
        let has_failed = matches!(self.rounds.front()?.result, Some(Err(_)));
        if !has_failed || self.rounds.iter().any(|round| round.result.is_none()) {
            return None;
        }
        let mut failures = self.rounds.drain(..).filter_map(|round| round.result?.err());
        Some(failures.find(|failure| *failure != Failure::Overtaken).unwrap_or(Failure::Overtaken))
    }

    /// Records that the log has added transactions to the queue.
    pub(super) fn mirrored(&mut self, txs: &[SharedTx]) {
        for added in txs {
            for round in &mut self.rounds {
                if round.plan.submitted.remove(&added.hash) {
                    round.counted_twice.0 += 1;
                    round.counted_twice.1 += added.tx.0.len();
                    break;
                }
            }
        }
    }

    /// Returns the number of waiting submissions that the entries complete.
    pub(super) fn covered(&self) -> usize {
        self.rounds.iter().map(|round| round.plan.covered).sum()
    }

    /// Returns the number and size of the transactions that are both queued and part of a waiting submission.
    pub(super) fn counted_twice(&self) -> (usize, usize) {
        let counts = self.rounds.iter().map(|round| round.counted_twice);
        counts.fold((0, 0), |sum, (txs, bytes)| (sum.0 + txs, sum.1 + bytes))
    }

    /// Returns the submitted transactions that the entries have yet to add.
    pub(super) fn pending(&self) -> impl Iterator<Item = Hash> {
        self.rounds.iter().flat_map(|round| round.plan.submitted.iter().copied())
    }

    pub(super) fn is_pending(&self, hash: &Hash) -> bool {
        self.rounds.iter().any(|round| round.plan.submitted.contains(hash))
    }

    /// Returns the number and size of the transactions that the entries have yet to add.
    pub(super) fn pending_size(&self) -> (usize, usize) {
        self.rounds.iter().fold((0, 0), |(txs, bytes), round| {
            (txs + round.plan.submitted.len(), bytes + round.plan.bytes.saturating_sub(round.counted_twice.1))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Proposes entries that cover one, two and three submissions.
    fn three_rounds() -> (Rounds, [u64; 3]) {
        let mut rounds = Rounds::default();
        let ids = [1, 2, 3]
            .map(|covered| rounds.begin(Plan { covered, next_position: Some(9), ..Plan::default() }));
        (rounds, ids)
    }

    fn committed(rounds: &mut Rounds) -> Vec<usize> {
        std::iter::from_fn(|| rounds.take_committed()).map(|round| round.plan.covered).collect()
    }

    #[test]
    fn results_are_handled_in_the_order_of_the_log() {
        let (mut rounds, [first, second, _]) = three_rounds();
        rounds.end(second, Ok(()));
        assert!(committed(&mut rounds).is_empty());
        rounds.end(first, Ok(()));
        assert_eq!(committed(&mut rounds), [1, 2]);
        assert_eq!((rounds.covered(), rounds.take_failed()), (3, None));
    }

    #[test]
    fn no_entry_behind_a_failed_one_is_acknowledged() {
        let unknown = Failure::Unknown("no quorum".to_owned());
        for (last, expected) in [(Ok(()), Failure::Overtaken), (Err(unknown.clone()), unknown)] {
            let (mut rounds, [first, second, third]) = three_rounds();
            rounds.end(first, Ok(()));
            rounds.end(second, Err(Failure::Overtaken));
            assert_eq!(committed(&mut rounds), [1]);
            assert_eq!((rounds.successor(), rounds.take_failed()), (None, None), "the third has no result");
            rounds.end(third, last);
            assert!(committed(&mut rounds).is_empty());
            assert_eq!(rounds.take_failed(), Some(expected));
            assert!(rounds.is_empty());
        }
    }
}
