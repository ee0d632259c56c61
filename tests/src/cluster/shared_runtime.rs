//! Runs all hosts on one tokio runtime, with one virtual clock.
//!
//! Each host has its own task set. A crash drops the set, which cancels every task at its current await
//! point. A suspended host is not polled, but its timers still expire, as under SIGSTOP. The clock jumps to
//! the next timer of any host, so idle time costs nothing to simulate.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::task::Poll;
use std::time::Duration;

use tokio::runtime::{Builder, RngSeed, Runtime, UnhandledPanic};
use tokio::task::LocalSet;
use tokio::time::{Instant, sleep_until};

use crate::history::panics::set_current_node;
use crate::power::Touched;

struct Host {
    tasks: LocalSet,
    asleep: bool,
}

pub(super) struct SharedRuntime {
    runtime: Option<Runtime>,
    started: Instant,
    hosts: BTreeMap<usize, Host>,
    touched: Touched,
}

impl SharedRuntime {
    pub(super) fn new(seed: u64) -> Self {
        let runtime = Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .unhandled_panic(UnhandledPanic::ShutdownRuntime)
            .rng_seed(RngSeed::from_bytes(&seed.to_le_bytes()))
            .build()
            .expect("a runtime without i/o can be built");
        let started = {
            let _entered = runtime.enter();
            Instant::now()
        };
        Self { runtime: Some(runtime), started, hosts: BTreeMap::new(), touched: Touched::default() }
    }

    pub(super) fn runtime(&self) -> &Runtime {
        self.runtime.as_ref().expect("it is there until the end")
    }

    pub(super) fn touched(&self) -> Touched {
        self.touched.clone()
    }

    pub(super) const fn started(&self) -> Instant {
        self.started
    }

    pub(super) fn elapsed(&self) -> Duration {
        let _entered = self.runtime().enter();
        self.started.elapsed()
    }

    /// Starts a new boot of a host, and drops any tasks of the previous boot.
    pub(super) fn start(&mut self, index: usize, node_task: impl Future<Output = ()> + 'static) {
        let mut tasks = LocalSet::new();
        tasks.unhandled_panic(UnhandledPanic::ShutdownRuntime);
        tasks.spawn_local(node_task);
        self.end(index);
        self.hosts.insert(index, Host { tasks, asleep: false });
    }

    /// Drops all tasks of a host.
    pub(super) fn end(&mut self, index: usize) {
        let host = self.hosts.remove(&index);
        let _entered = self.runtime().enter();
        drop(host);
    }

    /// Suspends or resumes a host.
    pub(super) fn sleep(&mut self, index: usize, asleep: bool) {
        if let Some(host) = self.hosts.get_mut(&index) {
            host.asleep = asleep;
        }
    }

    /// Runs all hosts until the next effect or the time `until`. Returns whether that time was reached.
    ///
    /// # Panics
    ///
    /// Panics if a task of a host panics.
    pub(super) fn run(&mut self, until: Duration) -> bool {
        let Self { runtime, started, hosts, touched } = self;
        let runtime = runtime.as_ref().expect("it is there until the end");
        let deadline = *started + until;
        STARTED.set(Some(*started));
        runtime.block_on(async move {
            let mut time = pin!(sleep_until(deadline));
            let came = poll_fn(|cx| {
                crate::deadline::check();
                for (index, host) in hosts.iter_mut().filter(|(_, host)| !host.asleep) {
                    set_current_node(Some(*index));
                    // The result is ignored, because a host stays registered after its tasks have finished.
                    let _ = Pin::new(&mut host.tasks).poll(cx);
                }
                set_current_node(None);
                if touched.take() {
                    return Poll::Ready(false);
                }
                time.as_mut().poll(cx).map(|()| true)
            })
            .await;
            // When a task yields, tokio defers its wake-up. Deferred wake-ups are lost when `block_on`
            // returns, so yield once more to deliver them first.
            tokio::task::yield_now().await;
            came
        })
    }
}

/// Returns the virtual time and the node of the log line that is being written.
#[must_use]
pub fn log_position() -> String {
    match STARTED.get().zip(crate::history::panics::current_node()) {
        Some((started, node)) => format!("{:>7} n{node}", started.elapsed().as_millis()),
        None => String::new(),
    }
}

thread_local! {
    /// The start of the cluster that this thread runs.
    static STARTED: Cell<Option<Instant>> = const { Cell::new(None) };
    /// The virtual time at which this thread's last cluster ended, also by a panic.
    pub(crate) static ENDED_AT: Cell<Duration> = const { Cell::new(Duration::ZERO) };
}

impl Drop for SharedRuntime {
    fn drop(&mut self) {
        ENDED_AT.set(self.elapsed());
        let hosts = std::mem::take(&mut self.hosts);
        if let Some(runtime) = self.runtime.take() {
            {
                // Destructors may create timers, which requires the runtime context.
                let _entered = runtime.enter();
                drop(hosts);
            }
            drop(runtime);
        }
    }
}
