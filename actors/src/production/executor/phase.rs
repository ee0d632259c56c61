//! The phases of an executor.
//!
//! `Starting -> Scheduled -> Building -> Proposing -> Executing -> Scheduled`. A round that fails returns to
//! `Scheduled` or `Waiting`. Signing runs beside all phases.

use crate::support::timer::Timer;

/// The executor's current step.
pub(super) enum Phase {
    /// Waits until earlier proposals are decided, and checks the guard.
    Starting,
    /// Between rounds. The next round starts at its slot, after a retry delay, or when transactions arrive.
    Scheduled,
    /// Between rounds. The next round starts on `CheckAgain` or a signature, or at the latest by this timer.
    Waiting(Timer),
    /// Collects candidates and lets the engine choose.
    Building,
    /// Waits for Raft's verdict on a block.
    Proposing,
    /// Waits until the engine has stored the results of the committed block.
    Executing,
    /// `StopProducing` has been acknowledged. No further round starts.
    Closed,
}

impl Phase {
    /// Moves to the next phase. A closed executor stays closed.
    pub(super) fn enter(&mut self, next: Self) {
        if !self.is_closed() {
            *self = next;
        }
    }

    /// Leaves `Waiting` and returns its timer. Returns `None` in any other phase.
    pub(super) fn end_waiting(&mut self) -> Option<Timer> {
        match std::mem::replace(self, Self::Scheduled) {
            Self::Waiting(timer) => Some(timer),
            other => {
                *self = other;
                None
            }
        }
    }

    pub(super) const fn is_closed(&self) -> bool {
        matches!(self, Self::Closed)
    }

    pub(super) const fn is_between_rounds(&self) -> bool {
        matches!(self, Self::Starting | Self::Scheduled | Self::Waiting(_))
    }
}
