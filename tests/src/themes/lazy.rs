//! Histories of deeds on an Ethereum chain in lazy mode.

use std::time::Duration;

use crate::evm::{self, EvmChain};
use crate::history::faults::Faults;

pub(super) fn play(seed: u64, faults: &mut Faults) {
    let mut history = evm::history(seed);
    history
        .deeds
        .retain(|deed| faults.inject(Duration::from_millis(deed.at_ms), "deed", format!("{:?}", deed.what)));
    // Empty blocks alone reach the rate that a history demands.
    let interval = Duration::from_millis(history.shape.block_time_ms) * 3 / 4;
    let outcome = history.run_app_with(EvmChain, move |_, wiring| {
        let executor = &mut wiring.settings.executor;
        executor.lazy = true;
        executor.lazy_interval = interval;
        executor.block_time = interval / 4;
    });
    faults.adopt(outcome);
}
