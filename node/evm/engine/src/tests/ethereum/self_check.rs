//! Tests the code that runs Ethereum's test fixtures: correct fixtures pass, and fixtures with a changed
//! value fail.

use std::collections::BTreeMap;

use alloy_consensus::{Block, BlockBody, Header, TxEnvelope};
use alloy_eips::eip2718::Decodable2718;
use alloy_eips::eip4895::Withdrawals;
use alloy_genesis::{ChainConfig, Genesis, GenesisAccount};
use alloy_primitives::{Bytes, U256, address, hex, keccak256};
use serde_json::{Value, json};

use super::rig::{Config, Rig};
use super::{Outcome, Run, blocks, states};
use crate::Chain;
use crate::dev::Key;
use crate::dev::blocks::{Blocks, CHAIN_ID, funds};
use crate::execution::block;
use crate::rules::genesis;

/// Number of blocks in the blockchain fixture.
const BLOCKS: usize = 12;

/// Returns a blockchain fixture whose blocks match those built by geth.
fn blockchain_test() -> Value {
    let chain = Chain::read(&genesis::new(CHAIN_ID, &funds())).unwrap();
    let accounts = chain.genesis().alloc.clone();
    let mut rig = Rig::new(chain).unwrap();
    let encode = |header: &Header, txs: &[Bytes]| {
        let transactions = txs.iter().map(|tx| TxEnvelope::decode_2718_exact(tx).unwrap()).collect();
        let body = BlockBody { transactions, ommers: vec![], withdrawals: Some(Withdrawals::default()) };
        hex::encode_prefixed(alloy_rlp::encode(Block::new(header.clone(), body)))
    };
    let first = encode(&rig.last().header, &[]);
    let mut blocks = vec![];
    let theirs = include_str!("../geth-1.17.11.txt").lines().skip(1);
    for ((number, txs), theirs) in (1..).zip(Blocks::default()).zip(theirs).take(BLOCKS) {
        let parent = rig.last();
        let env = rig.chain.next(&parent.header, 1_700_000_000 + number);
        let built = rig.build(env, block::after(parent.hash), &txs).unwrap();
        assert_eq!(built.record.hash.to_string(), theirs, "block {number}");
        blocks.push(json!({ "rlp": encode(&built.record.header, &txs) }));
        rig.take(built).unwrap();
    }
    json!({
        "network": "Osaka",
        "config": { "chainid": format!("{CHAIN_ID:#x}") },
        "genesisRLP": first,
        "pre": accounts,
        "blocks": blocks,
        "lastblockhash": rig.last().hash,
    })
}

/// Returns a state fixture for one transfer. The expected accounts are spelled out, and the state root is
/// derived from them.
fn state_test() -> Value {
    let (from, to) = (Key::of(1), address!("0x00000000000000000000000000000000000000aa"));
    let ether = U256::from(10).pow(U256::from(18));
    let account =
        |balance: U256, nonce: u64| GenesisAccount::default().with_balance(balance).with_nonce(Some(nonce));
    // The base fee is burnt, and the tip of 1 000 000 wei goes to the block's beneficiary.
    let (base_fee, gas, tip) = (U256::from(7), U256::from(21_000), U256::from(1_000_000));
    let beneficiary = address!("0x00000000000000000000000000000000000000bb");
    let pre = BTreeMap::from([(from.address(), account(ether, 0))]);
    let post = BTreeMap::from([
        (from.address(), account(ether - U256::from(5) - gas * (base_fee + tip), 1)),
        (to, account(U256::from(5), 0)),
        (beneficiary, account(gas * tip, 0)),
    ]);
    let after = Genesis { config: rules(), alloc: post.clone(), ..Genesis::default() };
    json!({
        "config": { "chainid": "0x01" },
        "env": {
            "currentCoinbase": beneficiary,
            "currentGasLimit": "0x1000000",
            "currentNumber": "0x01",
            "currentTimestamp": "0x03e8",
            "currentBaseFee": base_fee,
        },
        "pre": pre,
        "post": { "Osaka": [{
            "hash": Rig::new(Chain::new(after).unwrap()).unwrap().last().header.state_root,
            // The hash of an empty log list.
            "logs": keccak256([0xc0]),
            "txbytes": from.transfer(1, 0, to, U256::from(5), 2_000_000),
            "state": post,
        }] },
    })
}

fn rules() -> ChainConfig {
    let config: Config = serde_json::from_value(json!({ "chainid": "0x01" })).unwrap();
    config.of("Osaka").unwrap()
}

fn outcome(run: Run, test: &Value) -> Outcome {
    let mut outcomes = vec![];
    run(&json!({ "ours": test }).to_string(), &mut |fork, name, outcome| {
        assert_eq!((fork, name), ("Osaka", "ours"));
        outcomes.push(outcome);
    });
    assert_eq!(outcomes.len(), 1, "{outcomes:?}");
    outcomes.remove(0)
}

#[test]
fn correct_fixtures_pass_and_modified_fixtures_fail() {
    let (chain, state) = (blockchain_test(), state_test());
    assert_eq!(outcome(blocks::run, &chain), Outcome::Passed);
    assert_eq!(outcome(states::run, &state), Outcome::Passed);
    let unknown_address = "0x00000000000000000000000000000000000000aa";
    let rich = json!({ unknown_address: { "balance": "0x1" } });
    let changes = [
        ("/lastblockhash", json!(format!("0x{}", "11".repeat(32)))),
        ("/blocks/3/expectException", json!("TransactionException.NONCE_MISMATCH_TOO_LOW")),
        ("/blocks/3/expectException", json!("BlockException.INVALID_BASEFEE_PER_GAS")),
        ("/blocks/3", chain["blocks"][4].clone()),
        ("/postState", rich.clone()),
        ("/pre", rich.clone()),
    ];
    for (place, value) in changes {
        let changed = outcome(blocks::run, &with(&chain, place, value));
        assert!(matches!(changed, Outcome::Failed(_)), "{place}: {changed:?}");
    }
    let changes = [
        ("/post/Osaka/0/hash", json!(format!("0x{}", "11".repeat(32)))),
        ("/post/Osaka/0/logs", json!(format!("0x{}", "11".repeat(32)))),
        ("/post/Osaka/0/expectException", json!("TransactionException.NONCE_MISMATCH_TOO_LOW")),
        ("/post/Osaka/0/state", rich),
        ("/env/currentBaseFee", json!("0xffffffffffff")),
    ];
    for (place, value) in changes {
        let changed = outcome(states::run, &with(&state, place, value));
        assert!(matches!(changed, Outcome::Failed(_)), "{place}: {changed:?}");
    }
}

#[test]
fn amsterdam_follows_the_second_change_of_blob_parameters() {
    let config: Config = serde_json::from_value(json!({ "chainid": "0x01" })).unwrap();
    for (network, amsterdam) in
        [("BPO2", None), ("Amsterdam", Some(0)), ("BPO2ToAmsterdamAtTime15k", Some(15_000))]
    {
        let rules = config.of(network).unwrap();
        assert_eq!((rules.bpo2_time, rules.bpo3_time, rules.amsterdam_time), (Some(0), None, amsterdam));
    }
}

/// Returns a copy of `test` with `value` at the JSON pointer `place`.
fn with(test: &Value, place: &str, value: Value) -> Value {
    let (mut test, (parent, name)) = (test.clone(), place.rsplit_once('/').unwrap());
    match test.pointer_mut(parent).unwrap() {
        Value::Array(list) => list[name.parse::<usize>().unwrap()] = value,
        parent => parent[name] = value,
    }
    test
}
