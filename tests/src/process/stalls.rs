//! Measures stalls of the whole machine, such as those caused by CPU overload.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

/// A background task that sleeps repeatedly, and records each late wake-up as a stall.
#[derive(Debug)]
pub struct Stalls(tokio::task::JoinHandle<()>, Arc<Mutex<Vec<(Instant, Duration)>>>);

impl Stalls {
    /// Starts measuring.
    #[must_use]
    pub fn watch() -> Self {
        let seen: Arc<Mutex<Vec<(Instant, Duration)>>> = std::sync::Arc::default();
        let found = seen.clone();
        let step = Duration::from_millis(5);
        let task = tokio::spawn(async move {
            loop {
                let began = Instant::now();
                sleep(step).await;
                let late = began.elapsed().saturating_sub(step);
                if late > Duration::from_millis(10) {
                    found.lock().push((began, late));
                }
            }
        });
        Self(task, seen)
    }

    /// Returns the total duration of the stalls since `then`.
    #[must_use]
    pub fn since(&self, then: Instant) -> Duration {
        let seen = self.1.lock();
        seen.iter().filter(|(at, _)| *at >= then).map(|(_, late)| *late).sum()
    }
}

impl Drop for Stalls {
    fn drop(&mut self) {
        self.0.abort();
    }
}
