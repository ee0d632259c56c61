//! Refuses well-formed values with which a new chain would not work, or would differ from geth's.
//!
//! The legacy reader accepts all of them, so every error also shows how to join such a chain.

use alloy_eips::eip7702::constants::EIP7702_DELEGATION_DESIGNATOR;
use alloy_eips::{eip7002, eip7251};
use alloy_evm::eth::eip6110::MAINNET_DEPOSIT_CONTRACT_ADDRESS;
use alloy_genesis::Genesis;
use alloy_hardforks::EthereumHardforks;
use alloy_primitives::{Address, Bytes};

use super::file::USE_LEGACY;
use super::{Chain, GenesisError};
use crate::rules::genesis::AMSTERDAM_CONTRACTS;

/// The gas limit that geth substitutes for 0.
const GETH_GAS_LIMIT: u64 = 4_712_388;

/// Gas of the cheapest transaction.
pub(crate) const TRANSFER_GAS: u64 = 21_000;

/// Highest gas limit of a valid Ethereum block.
const MAX_GAS_LIMIT: u64 = u64::MAX >> 1;

/// Highest plausible time in seconds, in the year 5138. Every time in milliseconds since 1974 is higher.
pub(super) const MAX_SECONDS: u64 = 100_000_000_000;

/// Length of the code that delegates an account under EIP-7702, in bytes.
const DELEGATION_BYTES: usize = 23;

/// Checks a chain that has no blocks on this node.
pub(super) fn check(chain: &Chain) -> Result<(), GenesisError> {
    header(chain.genesis())?;
    forks(chain)?;
    blob_fees(chain)?;
    contracts(chain)
}

fn refuse(field: &str, rule: &str) -> Result<(), GenesisError> {
    let rule =
        format!("{rule}. To join a chain that an earlier version of Baton began with it, {USE_LEGACY}");
    Err(GenesisError::Invalid { field: field.to_owned(), rule })
}

fn ambiguous(field: &str, cause: String, geth: String) -> Result<(), GenesisError> {
    Err(GenesisError::Ambiguous { field: field.to_owned(), cause, geth, legacy: USE_LEGACY.to_owned() })
}

fn header(genesis: &Genesis) -> Result<(), GenesisError> {
    if genesis.gas_limit == 0 {
        let cause = format!("geth replaces 0 by {GETH_GAS_LIMIT}, and earlier versions of Baton keep it");
        return ambiguous("gasLimit", cause, format!("write \"gasLimit\": {GETH_GAS_LIMIT}"));
    }
    if !(TRANSFER_GAS..=MAX_GAS_LIMIT).contains(&genesis.gas_limit) {
        return refuse("gasLimit", "it must be from 21000, the gas of a transfer, to 2^63 - 1");
    }
    if genesis.timestamp > MAX_SECONDS {
        let year = super::summary::year(genesis.timestamp);
        return refuse("timestamp", &format!("it is in the year {year}: write seconds, not milliseconds"));
    }
    if genesis.base_fee_per_gas.is_some_and(|fee| u64::try_from(fee).is_err()) {
        return refuse("baseFeePerGas", "it must be below 2^64 wei");
    }
    Ok(())
}

pub(super) fn forks(chain: &Chain) -> Result<(), GenesisError> {
    let forks = chain.forks();
    let scheduled: Vec<(&str, u64)> =
        forks.iter().filter_map(|(name, time)| Some((*name, (*time)?))).collect();
    for ((before, earlier), (name, time)) in scheduled.iter().zip(scheduled.iter().skip(1)) {
        // The order of forks that are active in block 0 has no effect.
        if time < earlier && *earlier > chain.genesis().timestamp {
            return refuse(&format!("config.{name}Time"), &format!("it must not be before {before}Time"));
        }
    }
    // A fork that only changes the blob parameters can be left out.
    let mut required = forks.iter().take_while(|(name, _)| !name.starts_with("bpo"));
    if let Some(gap) = required.position(|(_, time)| time.is_none())
        && let Some((name, _)) = forks[gap..].iter().find(|(_, time)| time.is_some())
    {
        return refuse(&format!("config.{name}Time"), &format!("it requires {}Time", forks[gap].0));
    }
    Ok(())
}

/// Without blob transactions, blob parameters affect blocks only if the genesis has blob gas.
fn blob_fees(chain: &Chain) -> Result<(), GenesisError> {
    let (genesis, blobs) = (chain.genesis(), &chain.blobs);
    let has_blob_gas = [genesis.excess_blob_gas, genesis.blob_gas_used].iter().flatten().any(|gas| *gas > 0);
    let [prague, osaka] = [blobs.prague, blobs.osaka]
        .map(|params| (params.target_blob_count, params.max_blob_count, params.update_fraction));
    if has_blob_gas && genesis.config.osaka_time.is_some() && prague != osaka {
        let cause = "geth keeps Prague's parameters, and earlier versions of Baton use this entry".to_owned();
        return ambiguous("config.blobSchedule.osaka", cause, "remove the entry".to_owned());
    }
    Ok(())
}

pub(super) fn contracts(chain: &Chain) -> Result<(), GenesisError> {
    let genesis = chain.genesis();
    let code_of = |address: &Address| genesis.alloc.get(address).and_then(|account| account.non_empty_code());
    let is_delegation =
        |code: &Bytes| code.len() == DELEGATION_BYTES && code.starts_with(&EIP7702_DELEGATION_DESIGNATOR);
    if !chain.is_prague_active_at_timestamp(genesis.timestamp)
        && let Some(address) =
            genesis.alloc.keys().find(|address| code_of(address).is_some_and(is_delegation))
    {
        return refuse(
            &format!("alloc.{address}.code"),
            "a delegation (EIP-7702) requires Prague in block 0",
        );
    }
    if genesis.config.prague_time.is_none() {
        return Ok(());
    }
    // Every block calls these contracts, and is invalid if a call fails.
    let mut called = vec![
        (7002, eip7002::WITHDRAWAL_REQUEST_PREDEPLOY_ADDRESS, &eip7002::WITHDRAWAL_REQUEST_PREDEPLOY_CODE),
        (
            7251,
            eip7251::CONSOLIDATION_REQUEST_PREDEPLOY_ADDRESS,
            &eip7251::CONSOLIDATION_REQUEST_PREDEPLOY_CODE,
        ),
    ];
    if genesis.config.amsterdam_time.is_some() {
        called.extend(AMSTERDAM_CONTRACTS.map(|(address, code)| (8282, address, code)));
    }
    for (eip, address, standard) in called {
        if code_of(&address).is_some_and(|code| code != standard) {
            let rule = format!("it must be the code of EIP-{eip}, because a failure would halt the chain");
            return refuse(&format!("alloc.{address}.code"), &rule);
        }
    }
    let defaults = [Address::ZERO, MAINNET_DEPOSIT_CONTRACT_ADDRESS];
    if genesis.config.deposit_contract_address.is_none() && defaults.iter().any(|at| code_of(at).is_some()) {
        let [geth, legacy] = defaults;
        let cause = format!(
            "the field is missing, so geth uses {geth} and earlier versions of Baton use {legacy}; one of \
             these accounts has code"
        );
        let geth = format!("write \"depositContractAddress\": \"{geth}\"");
        return ambiguous("config.depositContractAddress", cause, geth);
    }
    Ok(())
}
