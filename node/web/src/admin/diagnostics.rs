//! Reports what only the running process knows, for `baton bundle`: its build, settings and latest warnings.
//!
//! It involves no actor, so a node answers without a quorum and with a stalled store.

use std::sync::{Arc, OnceLock};

use serde::{Deserialize, Serialize};
use tokio::sync::Semaphore;

use crate::admin::protocol::{Kind, Refusal};

/// The route on the control API. It requires the role `operator`.
pub(crate) const PATH: &str = "/diagnostics";

/// A process's report, without secrets.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// The release, and the commit if the build recorded one.
    pub version: String,
    /// The effective settings, as `baton config show` prints them.
    pub settings: String,
    /// The latest warnings and errors as log lines, the oldest first.
    pub warnings: Vec<String>,
}

/// Builds the report. It may block on a disk.
pub(crate) type Source = Arc<dyn Fn() -> Report + Send + Sync>;

/// Like the log, it belongs to the process.
static SOURCE: OnceLock<Source> = OnceLock::new();
/// Bounds the threads that a hung disk can hold.
static SLOTS: Semaphore = Semaphore::const_new(2);

/// Sets the source of this process's reports. Only the first call has an effect.
pub fn offer(source: Source) {
    SOURCE.get_or_init(|| source);
}

pub(super) async fn report() -> Result<Report, Refusal> {
    let source = SOURCE.get().cloned();
    let source = source.ok_or_else(|| Refusal::new(Kind::Unavailable, "this process has no diagnostics"))?;
    let slot =
        SLOTS.try_acquire().map_err(|_| Refusal::new(Kind::Busy, "earlier reports are not finished"))?;
    #[allow(clippy::disallowed_methods, reason = "diagnostics are no part of the simulation")]
    let task = tokio::task::spawn_blocking(move || {
        let _slot = slot;
        source()
    });
    task.await.map_err(|error| Refusal::new(Kind::Unavailable, error))
}
