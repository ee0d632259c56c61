//! Threads for work beside the engine and the actors.

use std::sync::LazyLock;

use tokio::runtime::{Builder, Runtime};

/// The threads that verify new transactions. Each weighs a sixth of an ordinary thread, so that an overloaded node
/// slows down its intake and not its blocks.
pub static INTAKE: LazyLock<Runtime> = LazyLock::new(|| with_lower_priority("eth-intake", 8));

/// The threads for searches, calls and notifications. All twelve together weigh a third of an ordinary thread.
pub static BACKGROUND: LazyLock<Runtime> = LazyLock::new(|| with_lower_priority("eth-execute", 16));

/// Creates a pool of blocking threads. It cannot be shared, because an unprivileged thread cannot raise its priority
/// again.
fn with_lower_priority(name: &str, niceness: i32) -> Runtime {
    let lower_priority = move || {
        // On Linux, the nice value belongs to the thread.
        if let Err(error) = rustix::process::nice(niceness) {
            tracing::debug!(%error, "cannot lower the priority of a thread");
        }
    };
    let runtime = Builder::new_current_thread().thread_name(name).on_thread_start(lower_priority).build();
    runtime.expect("a runtime without drivers needs no system resources")
}

/// Applies `work` to each item on a thread of its own, and returns the results in order. The first item uses the
/// calling thread.
pub(crate) fn each<T: Send, R: Send>(
    items: impl IntoIterator<Item = T>,
    work: impl Fn(T) -> R + Sync,
) -> Vec<R> {
    let (mut items, work) = (items.into_iter(), &work);
    let first = items.next();
    std::thread::scope(|scope| {
        let others: Vec<_> = items.map(|item| scope.spawn(move || work(item))).collect();
        first.map(work).into_iter().chain(others.into_iter().map(join)).collect()
    })
}

/// Runs two functions, the second on another thread.
pub(crate) fn both<A, B: Send>(first: impl FnOnce() -> A, second: impl FnOnce() -> B + Send) -> (A, B) {
    std::thread::scope(|scope| {
        let second = scope.spawn(second);
        (first(), join(second))
    })
}

fn join<T>(thread: std::thread::ScopedJoinHandle<'_, T>) -> T {
    thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}
