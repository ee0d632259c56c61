//! The timestamps of a sandbox's blocks, in seconds since the Unix epoch.

use baton_eth_rpc::error::RpcError;

pub(crate) const NANOS_PER_SECOND: u64 = 1_000_000_000;

/// The latest time of a header, in the year 2262.
const MAX_SECONDS: u64 = i64::MAX.unsigned_abs() / NANOS_PER_SECOND;

/// A clock that tests can move. `wall` is the machine's time in each method.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Time {
    /// The time of the last block.
    last: u64,
    /// The lead over the machine's time.
    offset: i64,
    /// The time that the next block must have.
    exact: Option<u64>,
    /// A fixed distance between blocks.
    pub(crate) interval: Option<u64>,
}

impl Time {
    /// Returns the machine's time, unless the last block is later.
    pub(crate) fn after(last: u64, wall: u64) -> Self {
        Self { last, offset: lead(last, wall).max(0), exact: None, interval: None }
    }

    pub(crate) fn now(&self, wall: u64) -> u64 {
        wall.saturating_add_signed(self.offset)
    }

    pub(crate) fn of_next_block(&self, wall: u64) -> u64 {
        let spaced = self.interval.map(|interval| self.last.saturating_add(interval));
        self.exact.or(spaced).unwrap_or(self.now(wall)).clamp(self.last, MAX_SECONDS.max(self.last))
    }

    /// Records a block. The clock continues from an exact time.
    pub(crate) fn mined(&mut self, time: u64, wall: u64) {
        if self.exact.take().is_some() {
            self.offset = lead(time, wall);
        }
        self.last = time;
    }

    /// Moves the clock forward, and returns its lead over the machine's.
    pub(crate) fn increase(&mut self, seconds: u64, wall: u64) -> Result<i64, RpcError> {
        self.offset = lead(in_range(self.now(wall).saturating_add(seconds))?, wall);
        Ok(self.offset)
    }

    /// Sets the clock, and returns the seconds by which it has moved forward.
    pub(crate) fn set(&mut self, time: u64, wall: u64) -> Result<u64, RpcError> {
        // As in anvil, a higher number is in milliseconds.
        let time = if time > 1_000_000_000_000 { time / 1_000 } else { time };
        let before = self.now(wall);
        self.offset = lead(self.checked(time)?, wall);
        self.exact = None;
        Ok(time.saturating_sub(before))
    }

    pub(crate) fn set_next_block(&mut self, time: u64) -> Result<(), RpcError> {
        self.exact = Some(self.checked(time)?);
        Ok(())
    }

    fn checked(&self, time: u64) -> Result<u64, RpcError> {
        if time < self.last {
            return Err(RpcError::params(format!(
                "{time} is lower than the previous block's timestamp {}",
                self.last
            )));
        }
        in_range(time)
    }
}

fn in_range(time: u64) -> Result<u64, RpcError> {
    if time > MAX_SECONDS {
        return Err(RpcError::params(format!("the time {time} is after the year 2262: write seconds")));
    }
    Ok(time)
}

fn lead(time: u64, wall: u64) -> i64 {
    time.checked_signed_diff(wall).unwrap_or(i64::MAX)
}
