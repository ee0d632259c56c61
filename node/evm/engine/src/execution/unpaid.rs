//! Bounds the time that a leader spends on rotations which it executes and then leaves out.
//!
//! Only the admin can authorise one. But anyone can wrap a multisig's signed call in a slow transaction, from ever new
//! accounts, and only execution reveals that. Such time does not count against a block's budget. Once it reaches a
//! budget of its own, transactions of that size pause.

use std::time::Duration;

use tokio::time::Instant;

/// The length of a pause, in multiples of the unpaid time.
const PAUSE_FACTOR: u32 = 9;

/// The gas of a plain transfer, which runs no code and never pauses.
const TRANSFER_GAS: u64 = 21_000;

/// The unpaid work of a leader.
#[derive(Debug, Default)]
pub(crate) struct Unpaid {
    /// The unpaid time in the block that is being built.
    time: Duration,
    /// The end of the pause, and the highest gas limit that still runs.
    pause: Option<(Instant, u64)>,
}

impl Unpaid {
    pub(crate) fn begin_block(&mut self, now: Instant) {
        self.time = Duration::ZERO;
        self.pause.take_if(|(until, _)| *until <= now);
    }

    pub(crate) const fn time(&self) -> Duration {
        self.time
    }

    pub(crate) fn pauses(&self, gas_limit: u64) -> bool {
        self.pause.is_some_and(|(_, most)| gas_limit > most)
    }

    /// Records a transaction that has used `gas` between `began` and `now`.
    pub(crate) fn add(&mut self, gas: u64, began: Instant, now: Instant, budget: Duration) {
        self.time += now - began;
        if self.time >= budget {
            let until = now + self.time * PAUSE_FACTOR;
            // Each further one halves the limit, so that all of them use less gas than the first.
            let most = (gas / 2).max(TRANSFER_GAS);
            self.pause = Some((self.pause.map_or(until, |(end, _)| end.max(until)), most));
        }
    }
}
