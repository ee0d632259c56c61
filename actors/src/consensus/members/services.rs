//! The traffic between members that is not consensus, one kind per module.
//!
//! Each module has the function that sends a local actor's request, and the one that serves it on the receiver.

pub(crate) mod app_calls;
pub(crate) mod blocks;
pub(crate) mod clocks;
pub(crate) mod compare_settings;
pub(crate) mod da_heads;
pub(crate) mod da_networks;
pub(crate) mod da_reads;
pub(crate) mod da_trials;
pub(crate) mod forwarding;
pub(crate) mod fresh_evidence;
pub(crate) mod hints;
pub(crate) mod history;
pub(crate) mod holdings;
pub(crate) mod keys;
pub(crate) mod peer_addresses;
pub(crate) mod reporting;
pub(crate) mod roots;
pub(crate) mod snapshots;
pub(crate) mod step_times;
pub(crate) mod timing;
pub(crate) mod tips;

use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, OnceLock};

use baton_messages::app_calls::AppHandler;
use baton_messages::cluster::MemberSettings;
use baton_messages::sync::Mutex;
use baton_storage::Completion;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::denial::Denial;
use super::recipients::Recipients;
use super::shared::ClusterState;

/// The parts of this node that other members can reach.
pub(crate) struct Services {
    pub(crate) cluster: Arc<ClusterState>,
    pub(crate) settings: MemberSettings,
    pub(crate) links: Recipients,
    /// The handlers of the two servers, which register after the actors have started.
    pub(crate) app: OnceLock<AppHandler>,
    pub(crate) control: OnceLock<AppHandler>,
    pub(crate) load: Load,
}

/// The bounds on the work in flight. Work beyond them is denied or dropped.
#[derive(Default)]
pub(crate) struct Load {
    da_network: da_networks::Poll,
    holdings: Mutex<holdings::State>,
    da_queries: Slots<4>,
    da_reads: Slots<4>,
    da_reports: Slots<32>,
    disk_reads: Slots<2>,
    measurements: Slots<1>,
    hints: Slots<64>,
    /// Size of the largest block fetched from another member, in bytes.
    largest_fetched: AtomicUsize,
}

struct Slots<const N: usize>(Arc<Semaphore>);

impl<const N: usize> Default for Slots<N> {
    fn default() -> Self {
        Self(Arc::new(Semaphore::new(N)))
    }
}

impl<const N: usize> Slots<N> {
    fn take(&self) -> Option<OwnedSemaphorePermit> {
        self.0.clone().try_acquire_owned().ok()
    }
}

impl Services {
    /// Reads for another member on a blocking thread, so that a slow disk does not delay heartbeats.
    async fn read_disk<T: Send + 'static>(
        &self,
        read: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Denial> {
        let slot = self.load.disk_reads.take().ok_or(Denial::Busy)?;
        let read = move || {
            // Hold the slot until the read ends, even if the request is cancelled.
            let _slot = slot;
            read()
        };
        match self.cluster.store.completion() {
            Completion::Inline => Ok(read()),
            #[allow(clippy::disallowed_methods, reason = "a simulation does not come here")]
            Completion::Thread => tokio::task::spawn_blocking(read).await.map_err(|_| Denial::Stopped),
        }
    }
}

baton_ports::debug_with!(Services {});
