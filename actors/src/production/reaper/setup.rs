//! The reaper's dependencies.

use super::{Config, Links, Metrics};

/// Everything that a reaper needs.
#[derive(Clone, Debug)]
pub struct Setup {
    pub config: Config,
    pub links: Links,
    pub metrics: Metrics,
}
