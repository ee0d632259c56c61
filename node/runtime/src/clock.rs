//! The system clock.

use std::time::Duration;

use baton_messages::types::Timestamp;
use baton_ports::world::Clock;

/// The system's wall clock, plus an offset in nanoseconds that tests can set.
pub struct SystemClock(pub i64);

impl Clock for SystemClock {
    #[allow(clippy::disallowed_methods)] // The only place that reads the wall clock.
    fn now(&self) -> Timestamp {
        let since = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
        let now = since.map_or(0, |since| u64::try_from(since.as_nanos()).unwrap_or(u64::MAX));
        Timestamp(now.saturating_add_signed(self.0))
    }

    fn elapsed(&self) -> Option<Duration> {
        let mut now = libc::timespec { tv_sec: 0, tv_nsec: 0 };
        #[allow(unsafe_code)]
        // SAFETY: the call only writes to the struct it is given.
        let status = unsafe { libc::clock_gettime(libc::CLOCK_BOOTTIME, &raw mut now) };
        let seconds = u64::try_from(now.tv_sec).ok().filter(|_| status == 0)?;
        Some(Duration::new(seconds, u32::try_from(now.tv_nsec).ok()?))
    }
}
