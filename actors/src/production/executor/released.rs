//! The constructor and builder methods of releases up to 0.4. Baton's own code uses [`Setup`] instead.

use actix::Recipient;
use baton_messages::chain::Signer;
use baton_messages::clock::CheckClock;
use baton_messages::da_limit::GetDaLimit;
use baton_messages::engine::GetExecutionInfo;
use baton_messages::sequencer::CheckBacklog;
use baton_messages::types::Grant;
use baton_storage::Reader;

use super::{Config, Executor, KeyLimits, Links, Metrics, Setup};
use crate::support::patience::Patience;
use crate::world::World;

impl Executor {
    /// Creates an executor for one grant, without the optional parts of a [`Setup`].
    #[must_use]
    pub fn new(
        config: Config,
        links: Links,
        metrics: Metrics,
        world: World,
        reader: Reader,
        grant: Grant,
        signer: Signer,
    ) -> Self {
        Self::from_setup(Setup::new(config, links, metrics, world, reader, signer), grant)
    }

    /// Adds the links that only the built-in engine actor offers.
    #[doc(hidden)]
    #[must_use]
    pub fn with_engine(self, patience: Patience, info: Option<Recipient<GetExecutionInfo>>) -> Self {
        Self { patience, info, ..self }
    }

    /// Keeps blocks small enough for these keys.
    #[doc(hidden)]
    #[must_use]
    pub fn with_key_limits(self, key_limits: KeyLimits) -> Self {
        Self { key_limits, ..self }
    }

    /// Enables the check of the clock before the first block.
    #[must_use]
    pub fn checking_clock(self, check_clock: Recipient<CheckClock>) -> Self {
        Self { check_clock: Some(check_clock), ..self }
    }

    /// Sets the pool that reports whether its backlog waits for empty blocks.
    #[must_use]
    pub fn with_pool(self, check_backlog: Option<Recipient<CheckBacklog>>) -> Self {
        Self { check_backlog, ..self }
    }

    /// Makes blocks follow the DA layer's rate.
    #[doc(hidden)]
    #[must_use]
    pub fn with_da_limit(self, da_limit: Option<Recipient<GetDaLimit>>) -> Self {
        Self { da_limit, ..self }
    }
}
