//! The async runtime for openraft: tokio with a random number generator that can be seeded.
//!
//! openraft randomizes its election timeouts. Simulations seed the generator to make runs reproducible.

use std::cell::Cell;
use std::convert::Infallible;
use std::time::Duration;

use openraft_rt::{AsyncRuntime, OptionalSend};
use openraft_rt_tokio::TokioRuntime;
use rand::rngs::{SmallRng, ThreadRng};
use rand::{SeedableRng, TryRng};

thread_local! {
    /// The seed for the next generator on this thread. `None` selects system entropy.
    static SEED: Cell<Option<u64>> = const { Cell::new(None) };
    /// Whether tasks are spawned on the current `LocalSet`.
    static TASK_SETS: Cell<bool> = const { Cell::new(false) };
}

/// Makes openraft spawn its tasks on this thread's current `LocalSet`, so that they end when the set is
/// dropped.
///
/// Simulations use this to crash one of several nodes that share a runtime.
pub fn keep_to_task_sets(keep: bool) {
    TASK_SETS.set(keep);
}

/// Seeds openraft's random numbers on this thread. `None` restores system entropy.
///
/// Intended for simulations, which run all nodes on one thread.
pub fn seed_rng(seed: Option<u64>) {
    SEED.set(seed);
}

/// The tokio runtime, adapted for openraft.
#[derive(Debug)]
pub struct Runtime(TokioRuntime);

/// A source of random numbers.
#[derive(Debug)]
enum Source {
    Seeded(Box<SmallRng>),
    Entropy(ThreadRng),
}

/// The random number generator for openraft.
#[derive(Debug)]
pub struct SeedableRandom(Source);

impl SeedableRandom {
    #[allow(clippy::disallowed_methods, reason = "the machine's entropy, where no seed is set")]
    fn next() -> Self {
        match SEED.get() {
            Some(seed) => {
                // Advance the seed so that the next generator gets a different one. The increment is the
                // usual golden-ratio constant, which visits all `u64` values before a seed repeats.
                SEED.set(Some(seed.wrapping_add(0x9e37_79b9_7f4a_7c15)));
                Self(Source::Seeded(Box::new(SmallRng::seed_from_u64(seed))))
            }
            None => Self(Source::Entropy(rand::rng())),
        }
    }
}

impl TryRng for SeedableRandom {
    type Error = Infallible;

    fn try_next_u32(&mut self) -> Result<u32, Infallible> {
        match &mut self.0 {
            Source::Seeded(generator) => generator.try_next_u32(),
            Source::Entropy(generator) => generator.try_next_u32(),
        }
    }

    fn try_next_u64(&mut self) -> Result<u64, Infallible> {
        match &mut self.0 {
            Source::Seeded(generator) => generator.try_next_u64(),
            Source::Entropy(generator) => generator.try_next_u64(),
        }
    }

    fn try_fill_bytes(&mut self, bytes: &mut [u8]) -> Result<(), Infallible> {
        match &mut self.0 {
            Source::Seeded(generator) => generator.try_fill_bytes(bytes),
            Source::Entropy(generator) => generator.try_fill_bytes(bytes),
        }
    }
}

impl AsyncRuntime for Runtime {
    type JoinError = <TokioRuntime as AsyncRuntime>::JoinError;
    type JoinHandle<T: OptionalSend + 'static> = <TokioRuntime as AsyncRuntime>::JoinHandle<T>;
    type Sleep = <TokioRuntime as AsyncRuntime>::Sleep;
    type Instant = <TokioRuntime as AsyncRuntime>::Instant;
    type TimeoutError = <TokioRuntime as AsyncRuntime>::TimeoutError;
    type Timeout<R, T: Future<Output = R> + OptionalSend> = <TokioRuntime as AsyncRuntime>::Timeout<R, T>;
    type ThreadLocalRng = SeedableRandom;
    type Mpsc = <TokioRuntime as AsyncRuntime>::Mpsc;
    type Watch = <TokioRuntime as AsyncRuntime>::Watch;
    type Oneshot = <TokioRuntime as AsyncRuntime>::Oneshot;
    type Mutex<T: OptionalSend + 'static> = <TokioRuntime as AsyncRuntime>::Mutex<T>;

    fn spawn<T>(future: T) -> Self::JoinHandle<T::Output>
    where
        T: Future + OptionalSend + 'static,
        T::Output: OptionalSend + 'static,
    {
        if TASK_SETS.get() { tokio::task::spawn_local(future) } else { TokioRuntime::spawn(future) }
    }

    fn sleep(duration: Duration) -> Self::Sleep {
        TokioRuntime::sleep(duration)
    }

    fn sleep_until(deadline: Self::Instant) -> Self::Sleep {
        TokioRuntime::sleep_until(deadline)
    }

    fn timeout<R, F: Future<Output = R> + OptionalSend>(
        duration: Duration,
        future: F,
    ) -> Self::Timeout<R, F> {
        TokioRuntime::timeout(duration, future)
    }

    fn timeout_at<R, F: Future<Output = R> + OptionalSend>(
        deadline: Self::Instant,
        future: F,
    ) -> Self::Timeout<R, F> {
        TokioRuntime::timeout_at(deadline, future)
    }

    fn is_panic(error: &Self::JoinError) -> bool {
        TokioRuntime::is_panic(error)
    }

    fn thread_rng() -> Self::ThreadLocalRng {
        SeedableRandom::next()
    }

    fn new(threads: usize) -> Self {
        Self(TokioRuntime::new(threads))
    }

    fn block_on<F, T>(&mut self, future: F) -> T
    where
        F: Future<Output = T>,
    {
        self.0.block_on(future)
    }
}

#[cfg(test)]
mod tests {
    use rand::Rng;

    use super::*;

    #[test]
    fn the_same_seed_repeats_the_same_random_sequence() {
        let draws = |seed| {
            seed_rng(Some(seed));
            let drawn: Vec<u64> = (0..4).map(|_| Runtime::thread_rng().next_u64()).collect();
            seed_rng(None);
            drawn
        };
        let first = draws(7);
        assert_eq!(first, draws(7));
        assert_ne!(first, draws(8));
        assert!(first.windows(2).all(|pair| pair[0] != pair[1]), "{first:?}");
    }
}
