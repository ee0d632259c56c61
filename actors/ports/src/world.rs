//! The node's sources of time and randomness.
//!
//! Storage, network, DA, engine and signer are injected through their own traits. A simulation replaces those
//! and `World`, so that a whole node runs deterministically on one thread from one seed.

mod pace;

use std::sync::Arc;
use std::time::Duration;

use baton_messages::sync::Mutex;
use baton_messages::types::Timestamp;
use rand::SeedableRng;
use rand::rngs::StdRng;
use tokio::time::Instant;

use pace::Pace;

/// A wall clock, the source of block timestamps. Timers and timeouts use tokio's clock instead.
pub trait Clock: Send + Sync + 'static {
    /// Returns the nanoseconds since the Unix epoch.
    fn now(&self) -> Timestamp;

    /// Returns the time on a monotonic clock that keeps running while the machine is suspended.
    ///
    /// The default, `None`, selects tokio's clock.
    fn elapsed(&self) -> Option<Duration> {
        None
    }
}

/// A node's clock and random seed.
#[derive(Clone)]
pub struct World {
    clock: Arc<dyn Clock>,
    seed: u64,
    started: Instant,
    /// Clock state shared by all clones. The lock is never held across an await.
    pace: Arc<Mutex<Pace>>,
}

crate::debug_with!(World { seed });

impl World {
    /// Creates a world with this clock. All randomness derives from `seed`.
    #[must_use]
    pub fn new(clock: Arc<dyn Clock>, seed: u64) -> Self {
        Self::bounded(clock, seed, Duration::MAX)
    }

    /// Like `new`, but a forward jump of the wall clock moves [`World::now`] by only about `limit` at once
    /// (hazard A19). All clones share the state that tracks such jumps.
    #[must_use]
    pub fn bounded(clock: Arc<dyn Clock>, seed: u64, limit: Duration) -> Self {
        let pace = Pace::new(limit, clock.now(), clock.elapsed().unwrap_or_default());
        Self { clock, seed, started: Instant::now(), pace: Arc::new(Mutex::new(pace)) }
    }

    /// Returns the timestamp for a new block. This is normally the wall clock time. After the wall clock has
    /// jumped forward, the timestamp stays behind it and catches up gradually. Other clocks can overrule the wall
    /// clock: see [`World::correct`].
    #[must_use]
    pub fn now(&self) -> Timestamp {
        self.with_pace(Pace::bounded)
    }

    /// Returns the unadjusted wall clock time.
    #[must_use]
    pub fn wall(&self) -> Timestamp {
        self.clock.now()
    }

    /// Returns the time on a monotonic clock.
    #[must_use]
    pub fn elapsed(&self) -> Duration {
        self.clock.elapsed().unwrap_or_else(|| self.started.elapsed())
    }

    /// Returns the tolerated clock skew. With a larger skew, the node logs a warning and keeps its block
    /// timestamps behind a fast wall clock.
    #[must_use]
    pub fn limit(&self) -> Duration {
        self.with_pace(|pace, _, _| pace.limit())
    }

    /// Returns how far [`World::now`] is behind the wall clock.
    #[must_use]
    pub fn held_back(&self) -> Duration {
        self.with_pace(Pace::held_back)
    }

    /// Checks the wall clock against `chain`, the chain's current time as estimated from newly produced
    /// blocks.
    ///
    /// If the wall clock is more than the limit ahead of `chain`, `World::now` is set back to at most `chain`
    /// plus the limit. If the wall clock differs by at most half the limit, `World::now` returns the wall clock
    /// time again.
    pub fn follow(&self, chain: Timestamp) {
        self.with_pace(|pace, wall, elapsed| pace.follow(chain, wall, elapsed));
    }

    /// Returns whether the wall clock has neither jumped by more than the limit nor been overruled.
    #[must_use]
    pub fn is_steady(&self) -> bool {
        self.with_pace(Pace::is_steady)
    }

    /// Makes [`World::now`] continue from `time` until the wall clock is set, or with `None` from the wall clock.
    /// A step forward is gradual, unless [`World::confirm`] follows.
    pub fn correct(&self, time: Option<Timestamp>) {
        self.with_pace(|pace, wall, elapsed| pace.correct(time, wall, elapsed));
    }

    /// Ends the gradual approach to a time that an independent clock has confirmed.
    pub fn confirm(&self) {
        self.with_pace(Pace::confirm);
    }

    /// Records the timestamp of a committed block. [`World::now`] is not held back below it.
    pub fn allow(&self, committed: Timestamp) {
        self.with_pace(|pace, _, _| pace.allow(committed));
    }

    fn with_pace<T>(&self, read: impl FnOnce(&mut Pace, Timestamp, Duration) -> T) -> T {
        let mut pace = self.pace.lock();
        read(&mut pace, self.clock.now(), self.elapsed())
    }

    /// Returns a random number generator for the named component. The same name and seed yield the same
    /// sequence.
    #[must_use]
    pub fn generator(&self, name: &str) -> StdRng {
        let digest = baton_messages::types::Hash::of(name.as_bytes()).0;
        let mut seed = digest;
        for (byte, of_seed) in seed.iter_mut().zip(self.seed.to_le_bytes()) {
            *byte ^= of_seed;
        }
        StdRng::from_seed(seed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::Rng;

    struct Stopped;

    impl Clock for Stopped {
        fn now(&self) -> Timestamp {
            Timestamp(7)
        }
    }

    #[test]
    fn name_and_seed_determine_the_random_sequence() {
        let world = World::new(Arc::new(Stopped), 1);
        let other = World::new(Arc::new(Stopped), 2);
        let draw = |world: &World, name| world.generator(name).next_u64();
        assert_eq!(draw(&world, "a"), draw(&world, "a"));
        assert_ne!(draw(&world, "a"), draw(&world, "b"));
        assert_ne!(draw(&world, "a"), draw(&other, "a"));
        assert_eq!(world.now(), Timestamp(7));
    }
}
