//! Threads for work beside the engine and the actors.

mod scoped;

use std::sync::LazyLock;

use tokio::runtime::{Builder, Runtime};

pub(crate) use self::scoped::{both, each};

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
