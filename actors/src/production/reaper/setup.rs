//! The reaper's dependencies.

use super::{Config, Links, Metrics};

/// Everything that a reaper needs.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Setup {
    pub config: Config,
    pub links: Links,
    pub metrics: Metrics,
}

impl Setup {
    /// Creates a setup.
    #[must_use]
    pub fn new(config: Config, links: Links, metrics: Metrics) -> Self {
        Self { config, links, metrics }
    }
}
