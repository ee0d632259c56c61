//! The DA batching that `baton init` and a plan give a new chain. The defaults of its keys are those of ev-node.

use std::time::Duration;

use crate::config::{Settings, table};

/// The keys and their values. Blocks share the fixed cost of a submission, and finality takes that much longer.
pub const NEW_CHAIN: [(&str, &str); 2] =
    [(table::DA_BATCHING_STRATEGY.name, "adaptive"), (table::DA_BATCH_MAX_DELAY.name, "30s")];

/// Returns whether a DA block time is that of a development server, on which batching saves nothing. Such a server has
/// 1 s by default, and tests choose 500 ms or less. The values between are left for a faster Celestia.
pub(super) fn is_development(da_block_time: Duration) -> bool {
    da_block_time == Duration::from_secs(1) || da_block_time <= Duration::from_millis(500)
}

/// Returns whether the node posts to a public DA layer.
#[must_use]
pub fn pays_for_da(settings: &Settings) -> bool {
    settings.value(table::NODE_AGGREGATOR)
        && !settings.value(table::RAFT_WITNESS)
        && !is_development(settings.value(table::DA_BLOCK_TIME))
}

/// Returns the entries of [`NEW_CHAIN`] that this node needs, and that no flag, variable or file sets.
#[must_use]
pub fn unset(settings: &Settings) -> Vec<(&'static str, &'static str)> {
    NEW_CHAIN.into_iter().filter(|(key, _)| pays_for_da(settings) && !settings.get(key).is_set()).collect()
}
