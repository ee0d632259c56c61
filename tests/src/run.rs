//! Runs a simulation in a fresh thread and runtime, on virtual time, from one seed. Also provides seed
//! selection and the simulated wall clock.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::time::Duration;

use baton_messages::types::Timestamp;
use baton_ports::world::Clock;
use tokio::runtime::{Builder, RngSeed};
use tokio::task::LocalSet;

use crate::deadline;
use crate::rate::Rate;

/// Runs a future in a new thread, on virtual time, with a seeded tokio runtime.
///
/// When the future completes, all tasks that it spawned are dropped at their current await point. This
/// simulates a crash.
///
/// # Panics
///
/// Propagates a panic of the future, and panics after 15 minutes of real time.
pub fn sim_run<F, Fut, T>(seed: u64, make: F) -> T
where
    F: FnOnce() -> Fut + Send + 'static,
    Fut: Future<Output = T>,
    T: Send + 'static,
{
    deadline::scenario(move || block_on(seed, make))
}

pub(crate) fn block_on<Fut: Future>(seed: u64, make: impl FnOnce() -> Fut) -> Fut::Output {
    let runtime = Builder::new_current_thread()
        .enable_all()
        .start_paused(true)
        .rng_seed(RngSeed::from_bytes(&seed.to_le_bytes()))
        .build()
        .expect("a runtime without i/o can be built");
    let local = LocalSet::new();
    let mut future = Box::pin(make());
    let checked = std::future::poll_fn(move |cx| {
        deadline::check();
        future.as_mut().poll(cx)
    });
    let result = local.block_on(&runtime, checked);
    {
        // Destructors may create timers, which requires a runtime context.
        let _entered = runtime.enter();
        drop(local);
    }
    drop(runtime);
    result
}

/// Runs `check` for each seed.
///
/// # Panics
///
/// Propagates a panic of `check`, after printing the failing seed to stderr.
pub fn seeds(range: impl IntoIterator<Item = u64>, check: impl Fn(u64)) {
    for seed in range {
        let run = std::panic::AssertUnwindSafe(|| check(seed));
        if let Err(panic) = std::panic::catch_unwind(run) {
            eprintln!("seed {seed} failed; run it alone with BATON_SEED={seed}");
            std::panic::resume_unwind(panic);
        }
    }
}

/// Runs `check` for the seeds that `tests/seeds.txt` lists for `test`, then for the seeds `0..usual`.
///
/// `BATON_SEEDS` overrides `usual`, and `BATON_SEED` selects a single seed. Long runs print their progress.
///
/// # Panics
///
/// Panics if `check` panics or the list is malformed.
pub fn listed_seeds(test: &str, usual: u64, check: impl Fn(u64)) {
    let number = |name: &str| {
        let text = std::env::var(name).ok()?;
        Some(text.parse::<u64>().unwrap_or_else(|error| panic!("{name}={text} is no number: {error}")))
    };
    if let Some(seed) = number("BATON_SEED") {
        return seeds([seed], check);
    }
    let count = number("BATON_SEEDS").unwrap_or(usual);
    seeds(listed(test), &check);
    seeds(0..count, |seed| {
        if seed > 0 && seed.is_multiple_of(PROGRESS_EVERY) {
            eprintln!("{test}: {seed} of {count} seeds");
        }
        check(seed);
    });
}

/// Returns how many seeds of a plain range to run: all, or one if [`is_sampling`].
#[must_use]
pub fn sample(all: u64) -> u64 {
    if is_sampling() { all.min(1) } else { all }
}

/// Returns whether plain ranges of seeds are shortened. `make test` and `.ci/run` set `BATON_SAMPLE` for that. A
/// sample need not reach every situation.
#[must_use]
pub fn is_sampling() -> bool {
    std::env::var_os("BATON_SAMPLE").is_some() && std::env::var_os("BATON_SEEDS").is_none()
}

/// Returns the seeds that `tests/seeds.txt` lists for `test`. If [`is_sampling`], only the known failures are listed.
///
/// # Panics
///
/// Panics if the list is malformed.
#[must_use]
pub fn listed(test: &str) -> Vec<u64> {
    if is_sampling() && !test.starts_with("known/") {
        return vec![];
    }
    regressions(include_str!("../seeds.txt"), test)
}

/// Number of seeds between progress lines.
const PROGRESS_EVERY: u64 = 250;

/// Returns the seeds for `test` from a list whose lines have the form `test seed comment`.
fn regressions(list: &str, test: &str) -> Vec<u64> {
    let lines = list.lines().filter(|line| !line.starts_with('#') && !line.trim().is_empty());
    lines
        .filter_map(|line| {
            let mut words = line.split_whitespace();
            let (name, seed) = (words.next()?, words.next());
            let seed = seed.and_then(|seed| seed.parse().ok());
            let seed = seed.unwrap_or_else(|| panic!("tests/seeds.txt: no seed in {line:?}"));
            (name == test).then_some(seed)
        })
        .collect()
}

/// A wall clock on virtual time. It can jump, can run fast or slow, and keeps running while its node is down.
#[derive(Clone, Debug)]
pub struct SimClock {
    base: Arc<AtomicU64>,
    /// Rate deviation of the wall clock. `run_true` resets it to zero.
    ppm: Arc<AtomicI64>,
    /// Rate of the monotonic clock, which is never corrected.
    rate: Rate,
    started: tokio::time::Instant,
}

impl SimClock {
    /// Creates a clock that currently reads `now`.
    #[must_use]
    pub fn showing(now: Timestamp) -> Self {
        Self {
            base: Arc::new(AtomicU64::new(now.0)),
            ppm: Arc::default(),
            rate: Rate::default(),
            started: tokio::time::Instant::now(),
        }
    }

    /// Sets the clock's rate.
    #[must_use]
    pub fn at(self, rate: Rate) -> Self {
        self.ppm.store(rate.ppm, Ordering::Relaxed);
        Self { rate, ..self }
    }

    fn wall_rate(&self) -> Rate {
        Rate { ppm: self.ppm.load(Ordering::Relaxed) }
    }

    /// Makes the wall clock run at the true rate from now on, without changing its current reading.
    ///
    /// The caller passes `now`, because virtual time cannot be read outside the simulation's runtime.
    pub fn run_true(&self, now: tokio::time::Instant) {
        let (elapsed, rate) = (now.duration_since(self.started), self.wall_rate());
        self.ppm.store(0, Ordering::Relaxed);
        let nanoseconds = |time: Duration| i64::try_from(time.as_nanos()).unwrap_or(i64::MAX);
        self.jump(nanoseconds(rate.counted(elapsed)) - nanoseconds(elapsed));
    }

    /// Moves the clock forwards or backwards.
    pub fn jump(&self, nanoseconds: i64) {
        let base = self.base.load(Ordering::Relaxed);
        self.base.store(base.saturating_add_signed(nanoseconds), Ordering::Relaxed);
    }
}

impl Clock for SimClock {
    fn now(&self) -> Timestamp {
        Timestamp(self.base.load(Ordering::Relaxed)).plus(self.wall_rate().counted(self.started.elapsed()))
    }

    fn elapsed(&self) -> Option<Duration> {
        (self.rate != Rate::default()).then(|| self.rate.counted(self.started.elapsed()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn correcting_a_clocks_rate_does_not_change_its_reading() {
        let shown = sim_run(1, || async {
            let clock = SimClock::showing(Timestamp(5_000_000_000)).at(Rate { ppm: 100_000 });
            tokio::time::sleep(Duration::from_secs(10)).await;
            let fast = clock.now();
            clock.run_true(tokio::time::Instant::now());
            let same = clock.now();
            tokio::time::sleep(Duration::from_secs(10)).await;
            [fast, same, clock.now()].map(|time| time.0 / 1_000_000_000)
        });
        assert_eq!(shown, [16, 16, 26]);
    }

    #[test]
    fn listed_seeds_are_selected_by_test_name() {
        let list = "# a comment\n\none 7 why\nother 8\none 9\n";
        assert_eq!(regressions(list, "one"), [7, 9]);
        assert_eq!(regressions(list, "none"), Vec::<u64>::new());
    }
}
