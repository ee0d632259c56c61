//! A geth without the chain's state executes a node's blocks from `debug_executionWitness`.

use alloy_consensus::{Header, TxEip1559};
use alloy_primitives::{Address, B256, Bytes, U64, hex};
use alloy_rlp::RlpEncodable;
use baton_evm_engine::dev::Key;
use baton_evm_engine::dev::blocks::{Blocks, CHAIN_ID, funds};
use baton_evm_engine::rules::genesis;
use serde_json::{Value, json};
use sim::process::{Eth, Site, free_ports, quantity};

use super::Geth;

/// Clears the slot in its input, and logs the hash of the fifth last block and the code size of `OTHER`.
const SWEEPER: Address = Address::repeat_byte(0xaa);
const SWEEPER_CODE: &[u8] = &hex!("5f5f3555" "6005430340" "60bb3b" "5f5fa2");
const OTHER: Address = Address::with_last_byte(0xbb);

/// Number of rounds of transactions. Each clears one of the sweeper's slots, until none is left.
const ROUNDS: u8 = 20;

/// A witness as geth's Engine API takes it.
#[derive(RlpEncodable)]
struct Witness {
    headers: Vec<Header>,
    codes: Vec<Bytes>,
    state: Vec<Bytes>,
    keys: Vec<Bytes>,
}

async fn witness(eth: &Eth, number: u64) -> Witness {
    let answer = eth.get("debug_executionWitness", json!([U64::from(number)])).await;
    let [headers, codes, state, keys] = ["headers", "codes", "state", "keys"]
        .map(|name| serde_json::from_value::<Vec<Bytes>>(answer[name].clone()).unwrap());
    let headers = headers.iter().map(|header| alloy_rlp::decode_exact(header).unwrap()).collect();
    Witness { headers, codes, state, keys }
}

/// Returns geth's answer as an error, unless geth computes the block's roots.
async fn execute(geth: &Geth, eth: &Eth, number: u64, witness: &Witness) -> Result<(), String> {
    let block = eth.get("eth_getBlockByNumber", json!([U64::from(number), false])).await;
    let mut payload = block.clone();
    for (name, source) in [
        ("feeRecipient", "miner"),
        ("prevRandao", "mixHash"),
        ("blockNumber", "number"),
        ("blockHash", "hash"),
    ] {
        payload[name] = block[source].clone();
    }
    for tx in payload["transactions"].as_array_mut().unwrap() {
        *tx = eth.get("eth_getRawTransactionByHash", json!([tx])).await;
    }
    let roots = ["stateRoot", "receiptsRoot"];
    roots.iter().for_each(|root| payload[root] = json!(B256::ZERO));
    let params = json!([payload, [], B256::ZERO, [], Bytes::from(alloy_rlp::encode(witness))]);
    let status = geth.ask(&geth.engine, "engine_executeStatelessPayloadV4", params).await?;
    if roots.iter().all(|root| status[root] == block[root]) { Ok(()) } else { Err(status.to_string()) }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn geth_executes_blocks_from_their_witnesses_alone() {
    let Some(program) = sim::process::Geth::program() else {
        return sim::skip(
            "geth_executes_blocks_from_their_witnesses_alone",
            "geth",
            "BATON_GETH does not name geth",
        );
    };
    let (home, key, eth) = (tempfile::tempdir().unwrap(), Key::of(900), Eth::new(free_ports(1)));
    let mut file: Value = serde_json::from_str(&genesis::new(CHAIN_ID, &funds())).unwrap();
    let storage: Value = (0..ROUNDS).map(|slot| (format!("{slot:#x}"), "0x1")).collect();
    file["alloc"][SWEEPER.to_string()] =
        json!({ "balance": 0, "code": hex::encode(SWEEPER_CODE), "storage": storage });
    file["alloc"][OTHER.to_string()] = json!({ "balance": 0, "code": "0x5b5b00" });
    file["alloc"][key.address().to_string()] = json!({ "balance": u64::MAX });
    let path = home.path().join("ours.json");
    std::fs::write(&path, file.to_string()).unwrap();
    let (path, address) =
        (format!("--eth.genesis={}", path.display()), format!("--eth.address={}", eth.server()));
    let flags = [
        "--engine.kind=evm",
        "--node.block_time=100ms",
        "--eth.call_timeout=1m",
        "--eth.min_tip=0",
        &path,
        &address,
    ];
    let geth = Geth::start(program, home.path(), &genesis::new(CHAIN_ID, &[])).await;
    let site = Site::new(&flags).await;
    let node = site.started().await;

    let mut last = 0;
    for (round, txs) in (0..ROUNDS).zip(Blocks::default()) {
        for tx in txs {
            eth.get("eth_sendRawTransaction", json!([tx])).await;
        }
        let sweep = key.raw(TxEip1559 {
            chain_id: CHAIN_ID,
            nonce: round.into(),
            gas_limit: 100_000,
            max_fee_per_gas: 10_000_000_000,
            max_priority_fee_per_gas: 1_000_000,
            to: SWEEPER.into(),
            input: B256::with_last_byte(round).into(),
            ..TxEip1559::default()
        });
        let receipt = eth.get("eth_sendRawTransactionSync", json!([sweep, 60_000])).await;
        assert_eq!(receipt["status"], "0x1");
        last = quantity::<u64>(&receipt["blockNumber"]);
    }
    for number in 1..=last {
        assert_eq!(
            execute(&geth, &eth, number, &witness(&eth, number).await).await,
            Ok(()),
            "block {number}"
        );
    }

    let cuts: [fn(&mut Witness); 3] = [
        |witness| witness.state.retain(|node| node.len() > 200),
        |witness| witness.codes.retain(|code| code.len() > 3),
        |witness| drop(witness.headers.drain(..3)),
    ];
    for cut in cuts {
        let mut partial = witness(&eth, last).await;
        cut(&mut partial);
        assert!(execute(&geth, &eth, last, &partial).await.is_err(), "geth depends on the witness");
    }
    node.terminate().await;
}
