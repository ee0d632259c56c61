//! Timeouts that count from a transfer's last progress. See `docs/adr/0073-slow-links.md`.

use std::pin::pin;
use std::time::Duration;

use tokio::time::{Instant, timeout};

/// Time after which a frame that is still arriving counts as a slow transfer, and the interval of its reports.
pub const PROGRESS_INTERVAL: Duration = Duration::from_millis(50);

/// Time after which progress no longer extends a timeout, so that a lost call ends even on a busy connection.
///
/// An actor that waits for a transfer adds this time to its own timeout.
pub const LONGEST_TRANSFER: Duration = Duration::from_secs(600);

/// Minimum wait after progress. It covers TCP's retransmission of a lost packet.
const MIN_GRACE: Duration = Duration::from_secs(1);

/// Runs `work`. Returns `None` once `limit` has passed since both the start and the last progress.
pub async fn unless_stalled<T>(
    limit: Duration,
    last_progress: impl Fn() -> Option<Instant>,
    work: impl Future<Output = T>,
) -> Option<T> {
    let began = Instant::now();
    let mut work = pin!(work);
    let mut left = limit;
    loop {
        if let Ok(output) = timeout(left, &mut work).await {
            return Some(output);
        }
        let progressed = last_progress().filter(|time| *time > began)?;
        left = limit.max(MIN_GRACE).saturating_sub(progressed.elapsed());
        if left.is_zero() || began.elapsed() >= LONGEST_TRANSFER {
            return None;
        }
    }
}
