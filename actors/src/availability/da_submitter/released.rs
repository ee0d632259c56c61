//! The constructor and builder methods of releases up to 0.4. Baton's own code uses [`Setup`] instead.

use actix::Recipient;
use baton_messages::da::{HasMempool, MempoolWaitChanged, SubmitUntil};
use baton_messages::da_limit::GetDaLimit;
use baton_messages::types::Grant;
use baton_storage::Reader;

use super::{Config, DaSubmitter, Links, Metrics, Setup, fees};
use crate::support::patience::Patience;
use crate::world::World;

impl DaSubmitter {
    /// Creates a submitter for this grant, without the optional parts of a [`Setup`].
    #[must_use]
    pub fn new(
        config: Config,
        links: Links,
        metrics: Metrics,
        world: World,
        reader: Reader,
        grant: Grant,
    ) -> Self {
        Self::from_setup(Setup::new(config, links, metrics, world, reader), grant)
    }

    /// Lets posting continue while the engine works on a slow block.
    #[doc(hidden)]
    #[must_use]
    pub fn with_patience(self, patience: Patience) -> Self {
        Self { patience, ..self }
    }

    /// Lets the submitter tell a halted network from a server that makes blocks only for submissions.
    #[doc(hidden)]
    #[must_use]
    pub fn with_mempool(self, mempool: Option<Recipient<HasMempool>>) -> Self {
        Self { mempool, ..self }
    }

    /// Gives every submission a timeout height, and counts its fee. `submit_until` is `None` unless the DA layer
    /// enforces that height.
    #[doc(hidden)]
    #[must_use]
    pub fn with_timeouts(
        self,
        submit_until: Option<Recipient<SubmitUntil>>,
        fee_metrics: fees::Metrics,
    ) -> Self {
        Self { submit_until, fee_metrics, ..self }
    }

    /// Suspends the batching of data, and shortens its submissions, while DA's rate limits blocks.
    #[doc(hidden)]
    #[must_use]
    pub fn with_da_limit(self, da_limit: Option<Recipient<GetDaLimit>>) -> Self {
        Self { da_limit, ..self }
    }

    /// Reports when posting only waits for DA's mempool.
    #[doc(hidden)]
    #[must_use]
    pub fn with_wait_reports(self, wait_changed: Recipient<MempoolWaitChanged>) -> Self {
        Self { wait_changed: Some(wait_changed), ..self }
    }
}
