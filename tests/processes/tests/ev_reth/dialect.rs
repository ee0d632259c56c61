//! The behaviour of ev-reth's payload builder that the node relies on, and that the stand-in must share.

use alloy_primitives::{Address, B256, Bytes, U256};
use baton_evm_engine::dev::Key;
use baton_evm_engine::dev::blocks::{CHAIN_ID, funds};
use baton_evm_engine::fixtures::extensions::FEE;
use baton_evm_engine::remote::client;
use baton_evm_engine::remote::payload::BlockAttributes;
use baton_evm_engine::rules::genesis;
use serde_json::{Value, json};

use crate::engine_api::{Client, config, evolve_urls};

const NO_METHOD: i64 = -32_601;
const UNKNOWN_PAYLOAD: i64 = -38_001;
const UNSUPPORTED_FORK: i64 = -38_005;

pub(super) async fn check(program: &Client) {
    let home = tempfile::tempdir().expect("a temporary directory");
    let process = program.started(home.path(), &genesis::new(CHAIN_ID, &funds())).await;
    let (config, (eth, url)) =
        (config(&process, None, &process.hash(0).await.expect("block 0")), evolve_urls(&process).await);
    let engine =
        client::Client::new(&url, Some((config.secret, config.clock)), config.within).expect("a client");
    let eth = client::Client::new(&eth, None, config.within).expect("a client");
    let forks = eth.call::<Value>("eth_config", [(); 0]).await;
    assert_eq!(forks.map_err(|error| error.code()), Err(Some(NO_METHOD)));
    let parent = config.genesis;
    let wanted = BlockAttributes {
        number: 1,
        time: 1_700_000_000,
        parent,
        gas_limit: 60_000_000,
        fee_recipient: Address::ZERO,
    };
    // The label changes the id of the payload.
    let build = async |version: u8, label: u8, txs: &[Bytes]| {
        let mut attributes = wanted.evolve_attributes(txs);
        attributes["parentBeaconBlockRoot"] = json!(B256::with_last_byte(label));
        let state = json!({ "headBlockHash": parent, "safeBlockHash": parent, "finalizedBlockHash": parent });
        let updated: Value =
            engine.call("engine_forkchoiceUpdatedV3", (state, attributes)).await.expect("a job");
        let built =
            engine.call::<Value>(&format!("engine_getPayloadV{version}"), [&updated["payloadId"]]).await;
        built.map(|built| built["executionPayload"].clone()).map_err(|error| error.code())
    };
    let transfer = |nonce, value| Key::of(0).transfer(CHAIN_ID, nonce, Address::ZERO, value, FEE);
    let valid = [transfer(0, U256::ONE)];
    let first = build(5, 0, &valid).await;
    assert_eq!(first.as_ref().expect("a payload")["transactions"], json!(valid));
    assert_ne!(build(5, 0, &[]).await, first, "a new job replaces a fetched payload with the same id");
    let mixed = [Bytes::from_static(&[0xc0, 1]), transfer(9, U256::ONE), valid[0].clone()];
    assert_eq!(build(5, 1, &mixed).await, first, "the label and invalid transactions leave no trace");
    assert_eq!(build(4, 2, &valid).await, Err(Some(UNSUPPORTED_FORK)));
    assert_eq!(build(5, 2, &[]).await, first, "a job that was not fetched keeps its transactions");
    let mut without_sender = valid[0].to_vec();
    without_sender.iter_mut().rev().take(32).for_each(|byte| *byte = 0xff);
    assert_eq!(build(5, 3, &[without_sender.into()]).await, Err(Some(UNKNOWN_PAYLOAD)));
    assert_eq!(build(5, 4, &[transfer(0, U256::MAX)]).await, Err(Some(UNKNOWN_PAYLOAD)));
}
