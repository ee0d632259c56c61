//! Measures the longest block that the Ethereum chain's gas limit allows on this machine.

use std::time::Duration;

use baton_evm_engine::dev::slowest::Slowest;
use baton_messages::genesis::Genesis;

use super::clock;
use super::finding::Finding;
use crate::advice::Edition;
use crate::app;
use crate::config::{Config, table};
use crate::profile::Role;

const CHECK: &str = "worst block";

/// The pause above which wallets give up on a receipt.
const TOLERABLE_PAUSE: Duration = Duration::from_secs(60);

pub(super) fn check(config: &Config, genesis: &Genesis) -> Option<Finding> {
    if config.settings.value(table::ENGINE_KIND) != "evm" || !Role::of(config).has_engine() {
        return None;
    }
    let chain = app::evm::chain_of(&config.files, &config.settings).ok()?;
    let slowest = Slowest::measure(&chain, clock::world().now().0 / 1_000_000_000);
    let tx_gas = match config.settings.value(table::ETH_MAX_TX_GAS) {
        0 => slowest.tx_gas,
        cap => slowest.tx_gas.min(cap),
    };
    let (block, tx) = (slowest.time(slowest.block_gas), slowest.time(tx_gas));
    let found = format!(
        "{} takes {block:.1?} for the genesis' {} gas of a block, and {tx:.1?} for the {tx_gas} of a queued transaction",
        slowest.name, slowest.block_gas
    );
    let blocks = u32::try_from(genesis.da_epoch_forced_inclusion).unwrap_or(u32::MAX);
    let epoch = config.da.forced_namespace.as_ref().map(|_| config.da.block_time.saturating_mul(blocks));
    Some(match remedy(block, tx, epoch) {
        Some(remedy) => Finding::advice(Edition::Second, CHECK, found, remedy),
        None => Finding::ok(CHECK, found),
    })
}

/// `epoch` is `None` without forced inclusion. A block then ends after its first slow transaction.
fn remedy(block: Duration, tx: Duration, epoch: Option<Duration>) -> Option<&'static str> {
    if epoch.is_some_and(|epoch| block > epoch / 4) {
        Some(
            "forced transactions can miss their deadline: the genesis needs less gas, or epochs of four such blocks",
        )
    } else if epoch.is_some() && block > TOLERABLE_PAUSE {
        Some("forced transactions can pause the chain for a whole block: the genesis needs less gas")
    } else {
        (tx > TOLERABLE_PAUSE).then_some("lower eth.max_tx_gas on every member, or schedule Osaka")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_whole_block_counts_only_with_forced_inclusion() {
        for (block, tx, epoch, word) in [
            (4, 1, Some(300), None),
            (900, 7, None, None),
            (900, 900, None, Some("eth.max_tx_gas")),
            (4, 1, Some(12), Some("deadline")),
            (900, 7, Some(7_200), Some("pause")),
        ] {
            let found =
                remedy(Duration::from_secs(block), Duration::from_secs(tx), epoch.map(Duration::from_secs));
            assert_eq!(found.is_some(), word.is_some(), "{block} {tx} {epoch:?}");
            assert!(found.unwrap_or_default().contains(word.unwrap_or_default()), "{found:?}");
        }
    }
}
