//! The constructor of releases up to 0.4. Baton's own code uses [`Setup`](super::Setup) instead.

use super::{Config, Links, Metrics, Reaper};

impl Reaper {
    /// Creates a reaper. Its first round begins when the actor starts.
    #[must_use]
    pub const fn new(config: Config, links: Links, metrics: Metrics) -> Self {
        // A `const fn` cannot take a `Setup` apart.
        Self { config, links, metrics, failures: 0, in_chain: Vec::new() }
    }
}
