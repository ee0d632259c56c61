//! The reads that wait at the barrier, and the rules by which they pass. This module does no I/O.

use std::time::Duration;

use baton_messages::reads::{ReadError, Stage};
use baton_messages::types::{Height, LogIndex};
use tokio::time::Instant;

/// This node's progress.
#[derive(Clone, Copy, Debug)]
pub(super) struct Progress {
    pub(super) applied: LogIndex,
    pub(super) tip: Height,
    pub(super) executed: Height,
    /// Whether this node is the only member.
    pub(super) is_alone: bool,
}

/// The next event that a read waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    /// The success of the round with this number, or of a later one.
    Round(u64),
    Apply(LogIndex),
    /// The execution of `tip`, which was the tip when `index` had been applied. Later blocks do not delay the read.
    Execute {
        index: LogIndex,
        tip: Height,
    },
}

/// A waiting read.
#[derive(Debug)]
pub(super) struct Waiter<C> {
    pub(super) stage: Stage,
    pub(super) arrived: Instant,
    pub(super) caller: C,
    /// Whether this node was the only member when the read's block was determined.
    pub(super) was_alone: bool,
    step: Step,
}

impl<C> Waiter<C> {
    /// Advances the read, and returns whether it may pass.
    fn advance(&mut self, progress: Progress) -> bool {
        if let Step::Apply(index) = self.step
            && index <= progress.applied
        {
            self.step = Step::Execute { index, tip: progress.tip };
            self.was_alone = progress.is_alone;
        }
        matches!(self.step, Step::Execute { .. }) && self.obstacle(progress).is_none()
    }

    /// Returns the progress that the read lacks. `None` if it lacks nothing, or has no index yet.
    fn obstacle(&self, Progress { applied, executed, .. }: Progress) -> Option<ReadError> {
        match self.step {
            // A reopened store may have lost entries that it had applied.
            Step::Apply(index) | Step::Execute { index, .. } if applied < index => {
                Some(ReadError::NotApplied { applied: applied.0, committed: index.0 })
            }
            Step::Execute { tip, .. } if self.stage == Stage::Executed && executed < tip => {
                Some(ReadError::NotExecuted { executed, tip })
            }
            Step::Round(_) | Step::Apply(_) | Step::Execute { .. } => None,
        }
    }
}

/// The waiting reads, in order of arrival.
#[derive(Debug)]
pub(super) struct Waiters<C>(Vec<Waiter<C>>);

impl<C> Default for Waiters<C> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<C> Waiters<C> {
    pub(super) const fn len(&self) -> usize {
        self.0.len()
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn has(&self, stage: Stage) -> bool {
        self.0.iter().any(|waiter| waiter.stage == stage)
    }

    /// Adds a read. `next_round` is the number of the first round that has not begun yet.
    pub(super) fn push(&mut self, stage: Stage, next_round: u64, arrived: Instant, caller: C) {
        self.0.push(Waiter { stage, arrived, caller, was_alone: false, step: Step::Round(next_round) });
    }

    /// Returns the lowest number of a round that would serve all reads, or `None` if all have an index.
    pub(super) fn needed_round(&self) -> Option<u64> {
        match self.0.last()?.step {
            Step::Round(round) => Some(round),
            Step::Apply(_) | Step::Execute { .. } => None,
        }
    }

    /// Returns the number of reads that have no index yet. They are the newest ones.
    pub(super) fn without_index(&self) -> usize {
        self.0.len() - self.0.partition_point(|waiter| !matches!(waiter.step, Step::Round(_)))
    }

    /// Gives a round's index to the reads that arrived before the round began.
    pub(super) fn on_round(&mut self, round: u64, index: LogIndex) {
        for waiter in &mut self.0 {
            if matches!(waiter.step, Step::Round(needed) if needed <= round) {
                waiter.step = Step::Apply(index);
            }
        }
    }

    /// Removes and returns the reads that may pass.
    pub(super) fn take_passed(&mut self, progress: Progress) -> Vec<Waiter<C>> {
        self.0.extract_if(.., |waiter| waiter.advance(progress)).collect()
    }

    /// Removes the reads that have timed out. Returns each with the progress that it lacks, or with `None` if no
    /// round has succeeded for it.
    pub(super) fn take_expired(
        &mut self,
        now: Instant,
        timeout: Duration,
        progress: Progress,
    ) -> Vec<(C, Option<ReadError>)> {
        let count = self.0.partition_point(|waiter| waiter.arrived + timeout <= now);
        let with_obstacle = |waiter: Waiter<C>| {
            let obstacle = waiter.obstacle(progress);
            (waiter.caller, obstacle)
        };
        self.0.drain(..count).map(with_obstacle).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn at(applied: u64, tip: u64, executed: u64) -> Progress {
        Progress { applied: LogIndex(applied), tip: Height(tip), executed: Height(executed), is_alone: false }
    }

    fn passed(waiters: &mut Waiters<char>, progress: Progress) -> String {
        waiters.take_passed(progress).into_iter().map(|waiter| waiter.caller).collect()
    }

    fn waiting(reads: &[(char, Stage, u64)], arrived: Instant) -> Waiters<char> {
        let mut waiters = Waiters::default();
        reads.iter().for_each(|(name, stage, round)| waiters.push(*stage, *round, arrived, *name));
        waiters
    }

    #[test]
    fn a_read_ignores_rounds_that_began_before_it_arrived() {
        let reads = [('a', Stage::Applied, 0), ('b', Stage::Applied, 1), ('c', Stage::Applied, 2)];
        let mut waiters = waiting(&reads, Instant::now());
        assert_eq!(passed(&mut waiters, at(9, 9, 9)), "");
        waiters.on_round(1, LogIndex(9));
        assert_eq!((passed(&mut waiters, at(9, 9, 9)), waiters.needed_round()), ("ab".to_owned(), Some(2)));
        waiters.on_round(0, LogIndex(9));
        assert_eq!(passed(&mut waiters, at(9, 9, 9)), "");
        waiters.on_round(2, LogIndex(10));
        assert_eq!(waiters.needed_round(), None);
    }

    #[test]
    fn a_read_waits_for_its_own_block_but_not_for_later_ones() {
        let mut waiters = waiting(&[('e', Stage::Executed, 0), ('a', Stage::Applied, 0)], Instant::now());
        waiters.on_round(0, LogIndex(7));
        for (progress, expected) in
            [(at(6, 3, 3), ""), (at(7, 4, 3), "a"), (at(6, 3, 4), ""), (at(9, 6, 3), ""), (at(9, 6, 4), "e")]
        {
            assert_eq!(passed(&mut waiters, progress), expected, "{progress:?}");
        }
    }

    #[test]
    fn a_read_that_times_out_reports_what_it_lacks() {
        let start = Instant::now();
        let timeout = Duration::from_secs(1);
        let reads = [('a', Stage::Executed, 0), ('b', Stage::Executed, 1), ('c', Stage::Executed, 2)];
        let mut waiters = waiting(&reads, start);
        waiters.push(Stage::Executed, 2, start + timeout / 2, 'd');
        waiters.on_round(0, LogIndex(7));
        waiters.on_round(1, LogIndex(8));
        assert_eq!(passed(&mut waiters, at(7, 4, 3)), "");
        assert_eq!(waiters.take_expired(start + timeout / 2, timeout, at(7, 4, 3)), []);
        let expected = [
            ('a', Some(ReadError::NotExecuted { executed: Height(3), tip: Height(4) })),
            ('b', Some(ReadError::NotApplied { applied: 7, committed: 8 })),
            ('c', None),
        ];
        assert_eq!(waiters.take_expired(start + timeout, timeout, at(7, 4, 3)), expected);
        assert_eq!(waiters.len(), 1);
    }
}
