//! Checks the clock, from which the leader takes block times. No time server is contacted.

use std::sync::Arc;
use std::time::Duration;

use baton_base::failpoints;
use baton_messages::genesis::Genesis;
use baton_messages::types::Timestamp;
use baton_ports::world::World;
use baton_runtime::clock::SystemClock;

use super::finding::Finding;

const CHECK: &str = "clock";
const USE_NTP: &str = "synchronise the clock, for example with `timedatectl set-ntp true`";

/// Time by which a DA block may be ahead of the clock. It equals the default of `node.max_clock_drift`.
const MAX_AHEAD: Duration = Duration::from_secs(5);
/// Age that the newest DA block may have, unless ten DA block times are longer.
const MAX_AGE: Duration = Duration::from_secs(60);

/// Returns the source of time that a node would use.
pub(super) fn world() -> World {
    World::new(Arc::new(SystemClock(failpoints::clock_offset())), 0)
}

/// Asks the kernel whether a time service keeps the clock synchronised.
pub(super) fn synchronisation() -> Finding {
    #[allow(unsafe_code)]
    // SAFETY: `timex` consists of integers, so zeroes are valid. With `modes` zero, the call only writes to it.
    let state = unsafe {
        let mut status: libc::timex = std::mem::zeroed();
        libc::adjtimex(&raw mut status)
    };
    match state {
        -1 => Finding::skipped(CHECK, format!("cannot read its state: {}", std::io::Error::last_os_error())),
        libc::TIME_ERROR => {
            Finding::warning(CHECK, "the kernel reports that it is not synchronised", USE_NTP)
        }
        _ => Finding::ok(CHECK, "the kernel reports that it is synchronised"),
    }
}

/// Warns if the chain begins in the future.
pub(super) fn genesis(genesis: &Genesis) -> Option<Finding> {
    let ahead = later_by(genesis.start_time, world().now());
    (ahead > MAX_AHEAD).then(|| {
        let found = format!("the genesis time is {} s in the future", ahead.as_secs());
        Finding::warning(CHECK, found, format!("unless the chain is meant to begin later, {USE_NTP}"))
    })
}

/// Compares the clock with the time of the newest DA block.
pub(super) fn against_da(now: Timestamp, block: Timestamp, da_block_time: Duration) -> Finding {
    let (ahead, age) = (later_by(block, now), later_by(now, block));
    if ahead > MAX_AHEAD {
        Finding::warning(CHECK, format!("{} s behind the newest DA block", ahead.as_secs()), USE_NTP)
    } else if age > MAX_AGE.max(da_block_time.saturating_mul(10)) {
        let remedy = format!("check that the DA node has caught up; if it has, {USE_NTP}");
        Finding::warning(CHECK, format!("the newest DA block is {} s old", age.as_secs()), remedy)
    } else {
        Finding::ok(CHECK, "agrees with the newest DA block")
    }
}

const fn later_by(time: Timestamp, other: Timestamp) -> Duration {
    Duration::from_nanos(time.0.saturating_sub(other.0))
}

#[cfg(test)]
mod tests {
    use super::super::finding::Level;
    use super::*;

    #[test]
    fn a_da_block_from_the_future_or_long_ago_is_a_warning() {
        let at = |seconds: u64| Timestamp(seconds * 1_000_000_000);
        for (block, da_block_time, level) in [
            (1005, 6, Level::Ok),
            (1006, 6, Level::Warning),
            (940, 1, Level::Ok),
            (939, 1, Level::Warning),
            (880, 12, Level::Ok),
        ] {
            let finding = against_da(at(1000), at(block), Duration::from_secs(da_block_time));
            assert_eq!(finding.level, level, "{finding:?}");
        }
    }
}
