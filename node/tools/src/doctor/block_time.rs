//! Measures the longest block that the Ethereum chain's gas limit allows on this machine, and checks that the gas limits
//! leave room for deployments.

use std::time::Duration;

use baton_evm_engine::dev::slowest::Slowest;
use baton_messages::genesis::Genesis;
use baton_runtime::app;
use baton_runtime::config::{Config, table};
use baton_runtime::profile::Role;

use super::clock;
use super::finding::Finding;

const CHECK: &str = "worst block";

/// The pause above which wallets give up on a receipt.
const TOLERABLE_PAUSE: Duration = Duration::from_secs(60);

/// Amsterdam's price of a byte of deployed code.
const GAS_PER_CODE_BYTE: u64 = 1_530;

/// The gas for the largest contract that earlier forks allow, at Amsterdam's prices.
const LARGE_DEPLOYMENT_GAS: u64 = 40_000_000;

pub(super) fn check(config: &Config, genesis: &Genesis) -> Vec<Finding> {
    if config.settings.value(table::ENGINE_KIND) != "evm" || !Role::of(config).has_engine() {
        return vec![];
    }
    let Ok(chain) = app::evm::chain_of(&config.files, &config.settings) else { return vec![] };
    let slowest = Slowest::measure(&chain, clock::world().now().0 / 1_000_000_000);
    let cap = match config.settings.value(table::ETH_MAX_TX_GAS) {
        0 => u64::MAX,
        cap => cap,
    };
    let tx_gas = slowest.tx_gas.min(cap);
    let (block, tx) = (slowest.time(slowest.block_gas), slowest.time(tx_gas));
    let found = format!(
        "{} takes {block:.1?} for the genesis' {} gas of a block, and {tx:.1?} for the {tx_gas} of a queued transaction",
        slowest.name, slowest.block_gas
    );
    let blocks = u32::try_from(genesis.da_epoch_forced_inclusion).unwrap_or(u32::MAX);
    let epoch = config.da.forced_namespace.as_ref().map(|_| config.da.block_time.saturating_mul(blocks));
    let mut findings = vec![match remedy(block, tx, epoch) {
        Some(remedy) => Finding::warning(CHECK, found, remedy),
        None => Finding::ok(CHECK, found),
    }];
    if chain.genesis().config.amsterdam_time.is_some() {
        let limits = [
            (table::ETH_MAX_TX_GAS.name, cap),
            (table::ETH_CALL_GAS.name, config.settings.value(table::ETH_CALL_GAS)),
            ("the genesis' gas limit", slowest.block_gas),
        ];
        findings.extend(limits.into_iter().filter_map(|(name, gas)| deployments(name, gas)));
    }
    findings
}

/// Returns advice if a limit of this much gas refuses contracts that earlier forks allow.
fn deployments(limit: &str, gas: u64) -> Option<Finding> {
    if gas >= LARGE_DEPLOYMENT_GAS {
        return None;
    }
    let found = format!(
        "{limit} is {gas}, which from Amsterdam on pays for less than {} bytes of a contract",
        gas / GAS_PER_CODE_BYTE
    );
    let remedy = format!("a contract of 24 KiB needs a limit of {LARGE_DEPLOYMENT_GAS}");
    Some(Finding::note("deployments", found, remedy))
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
