//! Measures the progress of a snapshot import, for the log and the status.

use std::time::Duration;

use baton_messages::holds::{ImportPhase, ImportView};
use baton_messages::snapshot::Manifest;
use baton_messages::types::Height;
use tokio::time::Instant;
use tracing::info;

use crate::support::progress::seconds_left;

/// Interval between progress logs.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// The progress of one import. It is readable while a step runs.
#[derive(Debug)]
pub(crate) struct Tracker {
    height: Height,
    chunks: u64,
    /// The time that the engine may take without a completed step.
    allowance: Duration,
    phase: ImportPhase,
    /// The completed chunks of the phase, or the completed steps of the installation.
    done: u64,
    /// The start of the period whose rate the estimate assumes, and the value of `done` then.
    mark: (Instant, u64),
    logged: Instant,
}

impl Tracker {
    pub(crate) fn new(manifest: &Manifest) -> Self {
        Self {
            height: manifest.height,
            chunks: manifest.chunks.len() as u64,
            allowance: manifest.import_allowance(),
            phase: ImportPhase::Download,
            done: 0,
            mark: (Instant::now(), 0),
            logged: Instant::now(),
        }
    }

    /// Records the position after a step.
    pub(crate) fn record(&mut self, phase: ImportPhase, done: u64) {
        let is_new_period = phase != self.phase || done < self.done;
        self.phase = phase;
        self.done = done;
        if is_new_period {
            self.restart_rate();
        }
    }

    /// Leaves the work so far out of the rate.
    pub(crate) fn restart_rate(&mut self) {
        self.mark = (Instant::now(), self.done);
    }

    pub(crate) fn view(&self) -> ImportView {
        let (since, from) = self.mark;
        let download_steps = self.chunks;
        let load_steps = self.chunks;
        let (done, steps) = match self.phase {
            ImportPhase::Download => (self.done, self.done),
            ImportPhase::Load => (self.done, download_steps + self.done),
            ImportPhase::Install => {
                // The installation may be one long call, so the wait for it counts as one step per second.
                let waiting_steps = since.elapsed().min(self.allowance).as_secs();
                (self.chunks, download_steps + load_steps + self.done + waiting_steps)
            }
        };
        let seconds_left = if self.phase == ImportPhase::Install {
            None
        } else {
            seconds_left(since, done.saturating_sub(from), self.chunks.saturating_sub(done))
        };
        ImportView { height: self.height, phase: self.phase, done, chunks: self.chunks, seconds_left, steps }
    }

    pub(crate) fn log_if_due(&mut self) {
        if self.logged.elapsed() < LOG_INTERVAL {
            return;
        }
        self.logged = Instant::now();
        let ImportView { height: Height(height), done, chunks, seconds_left, .. } = self.view();
        match self.phase {
            ImportPhase::Download => info!(height, done, chunks, seconds_left, "downloading a snapshot"),
            ImportPhase::Load => {
                info!(height, done, chunks, seconds_left, "loading a snapshot into the engine")
            }
            ImportPhase::Install => {
                info!(
                    height,
                    seconds = self.mark.0.elapsed().as_secs(),
                    "verifying and installing a snapshot"
                );
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use baton_messages::types::{Hash, StateRoot};
    use tokio::time::advance;

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn tracker() -> Tracker {
        Tracker::new(&Manifest {
            genesis: Hash::default(),
            height: Height(40),
            hash: Hash::default(),
            root: StateRoot::default(),
            chunks: vec![Hash::default(); 100],
            bytes: 100 << 20,
            records: 1_000_000,
        })
    }

    #[tokio::test(start_paused = true)]
    async fn the_time_left_follows_the_rate_of_the_phase() {
        let mut tracker = tracker();
        tracker.record(ImportPhase::Download, 50);
        tracker.restart_rate();
        assert_eq!(tracker.view().seconds_left, None, "chunks from the disk show no rate");
        advance(SECOND * 20).await;
        tracker.record(ImportPhase::Download, 60);
        assert_eq!(tracker.view().seconds_left, Some(80));
        tracker.record(ImportPhase::Load, 0);
        advance(SECOND).await;
        tracker.record(ImportPhase::Load, 25);
        assert_eq!((tracker.view().seconds_left, tracker.view().steps), (Some(3), 125));
    }

    #[tokio::test(start_paused = true)]
    async fn a_silent_last_step_is_progress_for_a_bounded_time() {
        let mut tracker = tracker();
        tracker.record(ImportPhase::Install, 0);
        for steps in [260, 300, 300] {
            advance(SECOND * 60).await;
            assert_eq!(tracker.view().steps, steps);
        }
        tracker.record(ImportPhase::Install, 1);
        assert_eq!(tracker.view().steps, 301);
    }
}
