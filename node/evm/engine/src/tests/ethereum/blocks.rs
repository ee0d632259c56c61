//! Runs Ethereum's blockchain tests, which contain both valid and invalid blocks.
//!
//! The engine only builds blocks and cannot import them. The runner therefore rebuilds each block of a
//! fixture from the block's transactions. A valid block must be reproduced exactly. An invalid block must not
//! be reproduced.

use std::collections::BTreeMap;

use alloy_consensus::Header;
use alloy_eips::eip4895::Withdrawal;
use alloy_evm::eth::NextEvmEnvAttributes;
use alloy_genesis::Genesis;
use alloy_primitives::{B256, Bytes};
use alloy_rlp::Decodable;
use serde::Deserialize;

use super::rig::{Accounts, BLOBS, Built, Config, ONLY_STORAGE, Rig, chain, is_blob, text};
use super::{Outcome, Report, outcome};
use crate::execution::block::Context;

/// Validation errors that some fixtures expect, but that this engine deliberately does not raise. Tests that
/// expect one of these errors are skipped. Each entry holds the error's name and the skip reason.
const TOLERATED_EXCEPTIONS: [(&str, &str); 3] = [
    ("INVALID_GASLIMIT", "gas limits that differ from the parent's, which a chain of Baton does not have"),
    ("SYSTEM_CONTRACT_EMPTY", "Prague without its contracts, which is allowed, as ev-reth allows it"),
    ("BLOCK_ACCESS_LIST_GAS_LIMIT_EXCEEDED", "the size limit of access lists, which could halt a chain"),
];

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Test {
    network: String,
    config: Config,
    #[serde(rename = "genesisRLP")]
    genesis_rlp: Bytes,
    pre: Accounts,
    blocks: Vec<TestBlock>,
    lastblockhash: B256,
    post_state: Option<Accounts>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct TestBlock {
    rlp: Bytes,
    expect_exception: Option<String>,
}

/// A decoded fixture block.
struct Parts {
    header: Header,
    /// Transactions in their EIP-2718 encoding.
    txs: Vec<Bytes>,
    withdrawals: Vec<Withdrawal>,
}

impl Parts {
    fn read(mut block: &[u8]) -> alloy_rlp::Result<Self> {
        let mut block = alloy_rlp::Header::decode_bytes(&mut block, true)?;
        let header = Header::decode(&mut block)?;
        let (mut list, mut txs) = (alloy_rlp::Header::decode_bytes(&mut block, true)?, vec![]);
        while !list.is_empty() {
            let from = list;
            // Legacy transactions are RLP lists, and typed transactions are RLP strings.
            let is_list = alloy_rlp::Header::decode(&mut &*from)?.list;
            let payload = alloy_rlp::Header::decode_bytes(&mut list, is_list)?;
            let tx = if is_list { &from[..from.len() - list.len()] } else { payload };
            txs.push(Bytes::copy_from_slice(tx));
        }
        alloy_rlp::Header::decode_bytes(&mut block, true)?;
        Ok(Self { header, txs, withdrawals: Vec::decode(&mut block)? })
    }
}

pub(crate) fn run(text: &str, report: &mut Report<'_>) {
    let tests: BTreeMap<String, Test> = serde_json::from_str(text).unwrap();
    for (name, test) in &tests {
        if test.config.of(&test.network).is_some() {
            report(&test.network, name, outcome(|| run_one(test)));
        }
    }
}

fn run_one(test: &Test) -> Result<Outcome, String> {
    let first = Parts::read(&test.genesis_rlp).map_err(text)?.header;
    let genesis = Genesis {
        config: test.config.of(&test.network).ok_or("an unknown fork")?,
        nonce: first.nonce.into(),
        timestamp: first.timestamp,
        extra_data: first.extra_data.clone(),
        gas_limit: first.gas_limit,
        difficulty: first.difficulty,
        mix_hash: first.mix_hash,
        coinbase: first.beneficiary,
        alloc: test.pre.clone(),
        base_fee_per_gas: first.base_fee_per_gas.map(u128::from),
        excess_blob_gas: first.excess_blob_gas,
        blob_gas_used: first.blob_gas_used,
        parent_hash: Some(first.parent_hash),
        slot_number: first.slot_number,
        ..Genesis::default()
    };
    let Some(chain) = chain(genesis)? else { return Ok(Outcome::Skipped(ONLY_STORAGE)) };
    let mut rig = Rig::new(chain)?;
    equal(&rig.last().header, &first)?;
    for block in &test.blocks {
        let parts = match (Parts::read(&block.rlp), &block.expect_exception) {
            (Ok(parts), _) => parts,
            (Err(_), Some(_)) => continue,
            (Err(error), None) => return Err(format!("a valid block cannot be read: {error}")),
        };
        if parts.txs.iter().any(is_blob) {
            return Ok(Outcome::Skipped(BLOBS));
        }
        match &block.expect_exception {
            None => take(&mut rig, parts)?,
            Some(exception) => match TOLERATED_EXCEPTIONS.iter().find(|(built, _)| exception.contains(built))
            {
                Some((_, reason)) => return Ok(Outcome::Skipped(reason)),
                None => refuse(&mut rig, &parts, exception)?,
            },
        }
    }
    if rig.last().hash != test.lastblockhash {
        return Err(format!("the last block is {}, not {}", rig.last().hash, test.lastblockhash));
    }
    rig.compare(test.post_state.as_ref().unwrap_or(&Accounts::new()))?;
    rig.take_back()?;
    Ok(Outcome::Passed)
}

/// Builds a block from the transactions in `parts`, on top of the latest block. The engine computes the base
/// fee, blob fee and roots itself.
fn build(rig: &mut Rig, parts: &Parts) -> Result<Built, String> {
    let (header, parent) = (&parts.header, rig.last());
    let attributes = NextEvmEnvAttributes {
        timestamp: header.timestamp,
        suggested_fee_recipient: header.beneficiary,
        prev_randao: header.mix_hash,
        gas_limit: header.gas_limit,
        slot_number: header.slot_number,
    };
    let env = rig.chain.child_env(&parent.header, attributes);
    let context = Context {
        parent_hash: parent.hash,
        parent_beacon_block_root: header.parent_beacon_block_root,
        ommers: &[],
        withdrawals: Some(parts.withdrawals.clone().into()),
        extra_data: header.extra_data.clone(),
        tx_count_hint: None,
        slot_number: header.slot_number,
    };
    rig.build(env, context, &parts.txs).map_err(text)
}

fn take(rig: &mut Rig, parts: Parts) -> Result<(), String> {
    let built = build(rig, &parts)?;
    if let Some(refusal) = built.ran.skipped.iter().flatten().next() {
        return Err(format!("a transaction of block {} is refused: {refusal}", parts.header.number));
    }
    equal(&built.record.header, &parts.header)?;
    rig.take(built)
}

/// Checks that the engine does not reproduce an invalid block. `exception` is the validation error that the
/// fixture expects.
///
/// For a `BlockException`, the build must fail or produce a different header. For a `TransactionException`,
/// the engine must skip a transaction.
fn refuse(rig: &mut Rig, parts: &Parts, exception: &str) -> Result<(), String> {
    let Ok(built) = build(rig, parts) else {
        return if exception.contains("BlockException") {
            Ok(())
        } else {
            Err(format!("no block can be built because of {exception}"))
        };
    };
    let refused = exception.contains("TransactionException") && built.ran.skipped.iter().any(Option::is_some);
    let differs = exception.contains("BlockException") && built.record.header != parts.header;
    if refused || differs { Ok(()) } else { Err(format!("the engine builds a block with {exception}")) }
}

/// Compares two headers. The error lists the fields that differ.
fn equal(ours: &Header, theirs: &Header) -> Result<(), String> {
    if ours == theirs {
        return Ok(());
    }
    let fields = |header: &Header| {
        let text = format!("{header:#?}");
        text.lines().map(|line| line.trim().to_owned()).collect::<Vec<_>>()
    };
    let differ = fields(ours).into_iter().zip(fields(theirs)).filter(|(ours, theirs)| ours != theirs);
    let differ: Vec<String> = differ.map(|(ours, theirs)| format!("{ours} instead of {theirs}")).collect();
    Err(format!("block {}: {}", theirs.number, differ.join(" ")))
}
