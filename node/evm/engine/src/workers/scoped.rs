//! Runs parts of a computation on threads that outlast the call.
//!
//! Each calling thread has its own workers, as many as it has used at once, and they end with it. They inherit its
//! name, by which the engine's CPU time is observed, and its priority. A block never waits behind a client's
//! signatures (P11).

use std::cell::RefCell;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};

type Job<'a> = Box<dyn FnOnce() + Send + 'a>;

thread_local! {
    static IDLE: RefCell<Vec<Worker>> = const { RefCell::new(Vec::new()) };
}

/// A thread that runs one job at a time.
struct Worker {
    jobs: SyncSender<Job<'static>>,
    /// Receives one message per job, after the job has returned.
    done: Receiver<()>,
}

impl Worker {
    /// Returns `None` if the system refuses another thread.
    fn start() -> Option<Self> {
        let (jobs, received) = sync_channel::<Job<'static>>(1);
        let (report, done) = sync_channel(1);
        let run = move || {
            for job in received {
                job();
                let _ = report.send(());
            }
        };
        std::thread::Builder::new().spawn(run).ok()?;
        Some(Self { jobs, done })
    }
}

/// Runs two functions, the second on another thread. A panic of either continues once both have ended.
pub(crate) fn both<A, B: Send>(first: impl FnOnce() -> A, second: impl FnOnce() -> B + Send) -> (A, B) {
    const ALIVE: &str = "a job catches its panic, so the worker outlives it";
    let Some(worker) = IDLE.with_borrow_mut(Vec::pop).or_else(Worker::start) else {
        return (first(), second());
    };
    let mut result = None;
    let job: Job<'_> = Box::new(|| result = Some(catch_unwind(AssertUnwindSafe(second))));
    #[allow(unsafe_code)]
    // SAFETY: only the lifetime changes, and the job is gone before this function returns or unwinds. A failed `send`
    // drops it here. Otherwise nothing unwinds before `recv`, which waits until the worker has consumed the job. No
    // earlier message can end that wait, because a worker becomes idle only after its `recv`.
    let job = unsafe { std::mem::transmute::<Job<'_>, Job<'static>>(job) };
    worker.jobs.send(job).expect(ALIVE);
    let first = catch_unwind(AssertUnwindSafe(first));
    worker.done.recv().expect(ALIVE);
    IDLE.with_borrow_mut(|idle| idle.push(worker));
    match (first, result.expect("the job has run")) {
        (Ok(first), Ok(second)) => (first, second),
        (Err(panic), _) | (_, Err(panic)) => resume_unwind(panic),
    }
}

/// Applies `work` to each item on a thread of its own, and returns the results in order. The first item uses the
/// calling thread.
pub(crate) fn each<T: Send, R: Send>(
    items: impl IntoIterator<Item = T>,
    work: impl Fn(T) -> R + Sync,
) -> Vec<R> {
    spread(items.into_iter().collect::<Vec<T>>(), &work)
}

fn spread<T: Send, R: Send>(mut items: Vec<T>, work: &(impl Fn(T) -> R + Sync)) -> Vec<R> {
    let Some(last) = items.pop() else { return Vec::new() };
    if items.is_empty() {
        return vec![work(last)];
    }
    let (mut results, last) = both(move || spread(items, work), move || work(last));
    results.push(last);
    results
}

#[cfg(test)]
mod tests {
    use std::sync::Barrier;
    use std::thread::current;

    use super::*;

    #[test]
    fn items_run_at_once_and_on_the_same_threads_again() {
        let barrier = Barrier::new(4);
        let meet = |item: u8| {
            barrier.wait();
            (item, current().id())
        };
        let results = each(0..4_u8, meet);
        assert!(results.iter().map(|result| result.0).eq(0..4_u8));
        assert_eq!(results[0].1, current().id());
        assert_eq!(each(0..4_u8, meet), results);
    }

    /// The simulation depends on this.
    #[test]
    fn a_single_item_starts_no_thread() {
        let before = IDLE.with_borrow(Vec::len);
        assert_eq!(each([()], |()| current().id()), [current().id()]);
        assert_eq!(IDLE.with_borrow(Vec::len), before);
    }

    #[test]
    fn a_panic_waits_for_the_other_side_and_spares_the_worker() {
        fn fail() {
            panic!("scripted");
        }
        let ((), worker) = both(|| (), || current().id());
        let mut ran = 0;
        assert!(catch_unwind(AssertUnwindSafe(|| both(fail, || ran += 1))).is_err());
        assert!(catch_unwind(AssertUnwindSafe(|| both(|| ran += 1, fail))).is_err());
        assert_eq!(both(|| ran, || current().id()), (2, worker));
    }
}
