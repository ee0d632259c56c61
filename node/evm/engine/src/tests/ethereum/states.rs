//! Runs Ethereum's state tests, each of which checks the state and logs after one transaction.

use std::collections::BTreeMap;

use alloy_consensus::Header;
use alloy_genesis::Genesis;
use alloy_primitives::{Address, B256, Bytes, Log, U256, keccak256};
use serde::Deserialize;

use super::rig::{Accounts, BLOBS, Config, ONLY_STORAGE, Rig, chain, is_blob, text};
use super::{Outcome, Report, outcome};
use crate::execution::block;

#[derive(Debug, Deserialize)]
struct Test {
    config: Config,
    env: Env,
    pre: Accounts,
    /// Expected results, by fork.
    post: BTreeMap<String, Vec<Expected>>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Env {
    current_coinbase: Address,
    current_gas_limit: U256,
    current_number: U256,
    current_timestamp: U256,
    current_base_fee: Option<U256>,
    current_random: Option<B256>,
    current_excess_blob_gas: Option<U256>,
    slot_number: Option<U256>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Expected {
    /// The state root.
    hash: B256,
    /// The hash of the logs.
    logs: B256,
    txbytes: Bytes,
    expect_exception: Option<String>,
    state: Accounts,
}

pub(crate) fn run(text: &str, report: &mut Report<'_>) {
    let tests: BTreeMap<String, Test> = serde_json::from_str(text).unwrap();
    for (name, test) in &tests {
        for (fork, expected) in &test.post {
            for expected in expected {
                if test.config.of(fork).is_some() {
                    report(fork, name, outcome(|| run_one(test, fork, expected)));
                }
            }
        }
    }
}

fn run_one(test: &Test, fork: &str, expected: &Expected) -> Result<Outcome, String> {
    if is_blob(&expected.txbytes) {
        return Ok(Outcome::Skipped(BLOBS));
    }
    let config = test.config.of(fork).ok_or("an unknown fork")?;
    let Some(chain) = chain(Genesis { config, alloc: test.pre.clone(), ..Genesis::default() })? else {
        return Ok(Outcome::Skipped(ONLY_STORAGE));
    };
    let mut rig = Rig::new(chain)?;
    let env = &test.env;
    let header = Header {
        number: env.current_number.to(),
        timestamp: env.current_timestamp.to(),
        beneficiary: env.current_coinbase,
        gas_limit: env.current_gas_limit.to(),
        base_fee_per_gas: env.current_base_fee.map(|fee| fee.to()),
        mix_hash: env.current_random.unwrap_or_default(),
        excess_blob_gas: Some(env.current_excess_blob_gas.map_or(0, |gas| gas.to())),
        slot_number: env.slot_number.map(|slot| slot.to()),
        ..Header::default()
    };
    let (env, context) = (rig.chain.env_of(&header), block::after(rig.last().hash));
    let built = rig.build(env, context, std::slice::from_ref(&expected.txbytes));
    let built = built.map_err(text)?;
    match (&expected.expect_exception, &built.ran.skipped[0]) {
        (Some(exception), None) => return Err(format!("the transaction ran, expected was {exception}")),
        (None, Some(refusal)) => return Err(format!("the transaction is refused: {refusal}")),
        (Some(_), Some(_)) | (None, None) => {}
    }
    let logs: Vec<Log> = built.ran.receipts.iter().flat_map(|receipt| receipt.logs().to_vec()).collect();
    let (root, logs) = (built.record.header.state_root, keccak256(alloy_rlp::encode(logs)));
    rig.take(built)?;
    rig.compare(&expected.state)?;
    if root != expected.hash {
        return Err(format!("the state root is {root}, not {}", expected.hash));
    }
    if logs != expected.logs {
        return Err(format!("the hash of the logs is {logs}, not {}", expected.logs));
    }
    rig.take_back()?;
    Ok(Outcome::Passed)
}
