//! `eth_config`: reports the chain's forks and their parameters (EIP-7910).

use alloy_eips::{eip2935, eip4788, eip7002, eip7251, eip8282};
use alloy_evm::precompiles::Precompile;
use alloy_hardforks::EthereumHardforks;
use alloy_primitives::{Address, B256, Bytes, U64};
use baton_evm_engine::Chain;
use baton_evm_engine::execution::machine;
use serde_json::{Map, Value, json};

use super::Api;
use super::error::RpcError;

/// EIP-7910 names of the precompiles in address order, grouped into Cancun, Prague and Osaka.
const CANCUN: [&str; 10] = [
    "ECREC",
    "SHA256",
    "RIPEMD160",
    "ID",
    "MODEXP",
    "BN254_ADD",
    "BN254_MUL",
    "BN254_PAIRING",
    "BLAKE2F",
    "KZG_POINT_EVALUATION",
];
const PRAGUE: [&str; 7] = [
    "BLS12_G1ADD",
    "BLS12_G1MSM",
    "BLS12_G2ADD",
    "BLS12_G2MSM",
    "BLS12_PAIRING_CHECK",
    "BLS12_MAP_FP_TO_G1",
    "BLS12_MAP_FP2_TO_G2",
];
const OSAKA: (&str, u64) = ("P256VERIFY", 0x100);

impl Api {
    /// Returns the configurations of three forks: the current one, the next one, and the last one that is
    /// scheduled.
    pub(super) fn fork_config(&self) -> Result<Value, RpcError> {
        let genesis = self.stored_header(0)?;
        let head = self.block_with_state(None)?.header;
        let now = head.timestamp;
        let chain = &self.shared.chain();
        let times = chain.fork_times();
        let config = |time: &u64| config(chain, genesis.hash(), *time, head.number);
        let current = times.iter().rfind(|time| **time <= now).map(config);
        let next = times.iter().find(|time| **time > now).map(config);
        let last = next.is_some().then(|| times.last().map(config));
        Ok(json!({ "current": current, "next": next, "last": last.flatten() }))
    }
}

/// Describes the fork at `time`. Extensions do not follow forks, so it has the precompiles that they add to block `number`.
fn config(chain: &Chain, genesis: B256, time: u64, number: u64) -> Value {
    let blobs = chain.blob_params(time);
    json!({
        "activationTime": if time <= chain.genesis().timestamp { 0 } else { time },
        "blobSchedule": {
            "target": blobs.target_blob_count,
            "max": blobs.max_blob_count,
            "baseFeeUpdateFraction": u64::try_from(blobs.update_fraction).unwrap_or(u64::MAX),
        },
        "chainId": U64::from(chain.id()),
        "forkId": fork_id(chain, genesis, time),
        "precompiles": precompiles(chain, time, number),
        "systemContracts": system_contracts(chain, time),
    })
}

fn precompiles(chain: &Chain, time: u64, block: u64) -> Map<String, Value> {
    let mut names = CANCUN.to_vec();
    if chain.is_prague_active_at_timestamp(time) {
        names.extend(PRAGUE);
    }
    let mut all: Vec<(&str, u64)> = names.into_iter().zip(1..).collect();
    if chain.is_osaka_active_at_timestamp(time) {
        all.push(OSAKA);
    }
    let address = |number: u64| json!(Address::left_padding_from(&number.to_be_bytes()));
    let added = machine::precompiles::added(chain, block).into_iter();
    let added =
        added.map(|(address, precompile)| (precompile.precompile_id().name().to_owned(), json!(address)));
    all.into_iter().map(|(name, number)| (name.to_owned(), address(number))).chain(added).collect()
}

fn system_contracts(chain: &Chain, time: u64) -> Value {
    if !chain.is_prague_active_at_timestamp(time) {
        return json!({ "BEACON_ROOTS_ADDRESS": eip4788::BEACON_ROOTS_ADDRESS });
    }
    let mut contracts = json!({
        "BEACON_ROOTS_ADDRESS": eip4788::BEACON_ROOTS_ADDRESS,
        "CONSOLIDATION_REQUEST_PREDEPLOY_ADDRESS": eip7251::CONSOLIDATION_REQUEST_PREDEPLOY_ADDRESS,
        "DEPOSIT_CONTRACT_ADDRESS": chain.genesis().config.deposit_contract_address.unwrap_or_default(),
        "HISTORY_STORAGE_ADDRESS": eip2935::HISTORY_STORAGE_ADDRESS,
        "WITHDRAWAL_REQUEST_PREDEPLOY_ADDRESS": eip7002::WITHDRAWAL_REQUEST_PREDEPLOY_ADDRESS,
    });
    if chain.is_amsterdam_active_at_timestamp(time) {
        contracts["BUILDER_DEPOSIT_CONTRACT_ADDRESS"] = json!(eip8282::BUILDER_DEPOSIT_CONTRACT_ADDRESS);
        contracts["BUILDER_EXIT_CONTRACT_ADDRESS"] = json!(eip8282::BUILDER_EXIT_CONTRACT_ADDRESS);
    }
    contracts
}

/// Returns the EIP-6122 fork hash: a checksum over the genesis hash and the activation times of forks. It
/// covers the forks that activate after the genesis, up to and including `time`.
fn fork_id(chain: &Chain, genesis: B256, time: u64) -> Bytes {
    let mut sum = crc32(u32::MAX, genesis.as_slice());
    let first = chain.genesis().timestamp;
    for fork in chain.fork_times().into_iter().filter(|fork| (first + 1..=time).contains(fork)) {
        sum = crc32(sum, &fork.to_be_bytes());
    }
    Bytes::copy_from_slice(&(!sum).to_be_bytes())
}

/// Updates a running CRC-32 with `bytes`. The caller applies the final inversion.
fn crc32(sum: u32, bytes: &[u8]) -> u32 {
    bytes.iter().fold(sum, |sum, byte| {
        let sum = sum ^ u32::from(*byte);
        (0..8).fold(sum, |sum, _| (sum >> 1) ^ (0xedb8_8320 & (sum & 1).wrapping_neg()))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn crc32_matches_the_standard_check_value() {
        assert_eq!(!crc32(u32::MAX, b"123456789"), 0xcbf4_3926);
        let in_parts = crc32(crc32(u32::MAX, b"1234"), b"56789");
        assert_eq!(!in_parts, 0xcbf4_3926);
    }
}
