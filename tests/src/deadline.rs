//! Runs a simulation in a thread of its own, and ends that thread at a limit in real time.

use std::cell::OnceCell;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use baton_messages::mutation::inherit;

/// Limit on the real time that one scenario may take.
const SCENARIO_LIMIT: Duration = Duration::from_secs(900);

thread_local! {
    /// Whether the caller has stopped waiting for this thread.
    static IS_LATE: OnceCell<Arc<AtomicBool>> = const { OnceCell::new() };
}

/// Unwinds a thread that has exceeded its limit. The simulation's runtimes call this between polls.
pub(crate) fn check() {
    let is_late = IS_LATE.with(|flag| flag.get().is_some_and(|flag| flag.load(Ordering::Relaxed)));
    assert!(!is_late || std::thread::panicking(), "progress: the simulation has exceeded its time limit");
}

/// Returns the result or the panic of `run`, or `None` after `limit`. The thread then ends at its next [`check`].
#[allow(clippy::disallowed_methods, reason = "a new thread has no thread-local state from an earlier run")]
pub(crate) fn within<T: Send + 'static>(
    limit: Duration,
    run: impl FnOnce() -> T + Send + 'static,
) -> Option<std::thread::Result<T>> {
    let (running, ended) = mpsc::channel::<()>();
    let is_late = Arc::new(AtomicBool::new(false));
    let (flag, inherit) = (is_late.clone(), inherit());
    let thread = std::thread::spawn(move || {
        let _running = running;
        inherit();
        IS_LATE.with(|own| own.set(flag)).expect("the thread is new");
        run()
    });
    if ended.recv_timeout(limit) == Err(RecvTimeoutError::Timeout) {
        is_late.store(true, Ordering::Relaxed);
        return None;
    }
    Some(thread.join())
}

/// Runs a scenario, and panics if it panics or exceeds its limit.
pub(crate) fn scenario<T: Send + 'static>(run: impl FnOnce() -> T + Send + 'static) -> T {
    within(SCENARIO_LIMIT, run)
        .unwrap_or_else(|| panic!("progress: the scenario did not end within {SCENARIO_LIMIT:?}"))
        .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn assert_ends(endless: fn()) {
        let (running, ended) = mpsc::channel::<()>();
        let result = within(Duration::from_millis(50), move || {
            let _running = running;
            endless();
        });
        assert!(result.is_none());
        assert_eq!(ended.recv_timeout(SCENARIO_LIMIT), Err(RecvTimeoutError::Disconnected));
    }

    #[test]
    fn an_endless_cluster_gives_its_thread_back() {
        assert_ends(|| crate::Cluster::start(1, 1).pass(Duration::from_secs(1 << 30)));
    }

    #[test]
    fn a_task_that_stops_virtual_time_gives_its_thread_back() {
        assert_ends(|| {
            crate::run::block_on(1, || async {
                tokio::task::spawn_local(async {
                    loop {
                        tokio::task::yield_now().await;
                    }
                });
                std::future::pending().await
            })
        });
    }
}
