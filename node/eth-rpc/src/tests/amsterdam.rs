//! Tests the answers of a chain that takes Amsterdam in block 2.

use std::sync::Arc;

use alloy_consensus::TxEip1559;
use alloy_eips::eip7702::Authorization;
use alloy_primitives::{Address, B256, Bytes, TxKind, U64, U256, hex, keccak256};
use baton_evm_engine::Chain;
use baton_evm_engine::dev::Key;
use baton_evm_engine::dev::blocks::{CHAIN_ID, funds};
use baton_evm_engine::rules::genesis::{self, AMSTERDAM_CONTRACTS};
use baton_messages::types::Tx;
use revm::primitives::eip7708::ETH_TRANSFER_LOG_ADDRESS;
use serde_json::{Value, json};

use super::addresses::indexed;
use super::budgets::{AMPLE, limited};
use super::calls::{TARGET, get, number, plain, signed};
use super::{Node, time};
use crate::address_index::Scope;
use crate::{Api, CallLimits};

/// The state gas of a new account, and of a new slot.
const ACCOUNT_GAS: u128 = 183_600;
const SLOT_GAS: u128 = 97_920;

/// The most gas that a transaction can use for execution.
const CAP: u128 = 1 << 24;

/// A contract that sets the slot of the block's slot number.
const WRITER: Address = Address::repeat_byte(0xb1);

/// A contract that calls `TARGET`, and uses 21 000 gas together with its transaction.
const CALLER: Address = Address::repeat_byte(0xb2);

/// Returns a node with the last block before the fork.
fn before_fork() -> Node {
    let mut file: Value = serde_json::from_str(&genesis::new(CHAIN_ID, &funds())).unwrap();
    genesis::add_amsterdam(&mut file, time(2).0 / 1_000_000_000);
    let caller = format!("0x5f5f5f5f5f73{TARGET:x}5ff1{}", "5b".repeat(2_985));
    for (address, code) in [(WRITER, "0x60014b55"), (CALLER, caller.as_str())] {
        file["alloc"][address.to_string()] = json!({ "balance": "0x0", "code": code });
    }
    let mut node = Node::of(Arc::new(Chain::read(&file.to_string()).unwrap()));
    node.execute(vec![]);
    node
}

/// Returns a node whose block 2, the first of Amsterdam, has these transactions.
fn forked(txs: Vec<Tx>) -> Node {
    let mut node = before_fork();
    node.execute(txs);
    node
}

fn payment(nonce: u64, to: Address, gas_limit: u64) -> Tx {
    signed(0, TxEip1559 { value: U256::from(5), gas_limit, ..plain(nonce, to.into(), &[]) })
}

fn write(nonce: u64) -> Tx {
    signed(0, plain(nonce, WRITER.into(), &[]))
}

fn with_code(code: &str) -> Value {
    json!({ TARGET.to_string(): { "code": code } })
}

async fn trace(api: &Api, code: &str, tracer: &str) -> Value {
    let options = json!({ "tracer": tracer, "stateOverrides": with_code(code) });
    get(api, "debug_traceCall", json!([{ "to": TARGET }, "latest", options])).await
}

#[tokio::test]
async fn headers_have_the_new_fields_from_the_fork_on() {
    let api = forked(vec![]).reads();
    for method in ["eth_getBlockByNumber", "eth_getHeaderByNumber"] {
        let (old, new) = (get(&api, method, json!(["0x1"])).await, get(&api, method, json!(["0x2"])).await);
        assert_eq!((old.get("slotNumber"), old.get("blockAccessListHash")), (None, None));
        assert_eq!((&new["slotNumber"], new["blockAccessListHash"].is_string()), (&json!("0x2"), true));
    }
}

#[tokio::test]
async fn the_config_names_the_new_contracts_before_the_fork() {
    let config = get(&before_fork().reads(), "eth_config", json!([])).await;
    let (current, next) = (&config["current"], &config["next"]);
    for (name, (address, _)) in ["DEPOSIT", "EXIT"].into_iter().zip(AMSTERDAM_CONTRACTS) {
        let name = format!("BUILDER_{name}_CONTRACT_ADDRESS");
        assert_eq!(
            (current["systemContracts"].get(&name), &next["systemContracts"][&name]),
            (None, &json!(address))
        );
    }
    assert_ne!(current["forkId"], next["forkId"]);
    assert_eq!(&get(&forked(vec![]).reads(), "eth_config", json!([])).await["current"], next);
}

#[tokio::test]
async fn the_estimate_of_a_payment_depends_on_its_recipient() {
    // The next block is the first of the fork.
    let api = before_fork().reads();
    let from = Key::of(0).address();
    let request = |to: Address| json!([{ "from": from, "to": to, "value": "0x1" }]);
    assert_eq!(number(&get(&api, "eth_estimateGas", request(from)).await), 12_000);
    assert_eq!(number(&get(&api, "eth_estimateGas", request(Key::of(1).address())).await), 21_000);
    let gas = number(&get(&api, "eth_estimateGas", request(TARGET)).await);
    assert!((21_000 + ACCOUNT_GAS..211_000).contains(&gas), "{gas}");
    assert_eq!(number(&get(&api, "eth_fillTransaction", request(TARGET)).await["tx"]["gas"]), gas);
}

#[tokio::test]
async fn an_estimate_exceeds_the_cap_only_for_new_state() {
    let api = forked(vec![]).reads();
    let params = |code| json!([{ "to": TARGET }, "latest", with_code(code)]);
    let fills_200_slots = "0x60c85b808055600190038060025700";
    let gas = number(&get(&api, "eth_estimateGas", params(fills_200_slots)).await);
    assert!(gas > CAP, "{gas}");
    // 3.2 MB of memory cost 20 million gas.
    let computes = "0x6230d40051";
    assert_eq!(get(&api, "eth_call", params(computes)).await, "0x");
    let error = api.answer("eth_estimateGas", params(computes)).await.unwrap_err();
    assert!(error.message.starts_with("gas required exceeds allowance"), "{error}");
    assert_eq!(get(&api, "eth_createAccessList", params(computes)).await["error"], "out of gas");
}

#[tokio::test]
async fn a_call_to_a_precompile_keeps_the_reservoir() {
    // With this timeout, the budget lowers the precompile's gas.
    let limits = CallLimits { timeout: std::time::Duration::from_millis(1_400), ..AMPLE };
    let api = limited(forked(vec![]).reads(), limits);
    tokio::time::pause();
    let params = json!([{ "to": TARGET }, "latest", with_code("0x5f5f5f5f60045afa")]);
    let gas = number(&get(&api, "eth_createAccessList", params).await["gasUsed"]);
    assert!(gas < 16_000, "{gas}");
}

#[tokio::test]
async fn a_simulated_block_equals_the_real_one() {
    let node = forked(vec![payment(0, TARGET, 300_000), write(1)]);
    let api = node.reads();
    let real = get(&api, "eth_getBlockByNumber", json!(["0x2", true])).await;
    let call = |tx: &Value| {
        let fields = ["from", "to", "value", "gas", "maxFeePerGas", "maxPriorityFeePerGas"];
        fields.into_iter().map(|field| (field, tx[field].clone())).collect::<Value>()
    };
    let calls: Vec<Value> = real["transactions"].as_array().unwrap().iter().map(call).collect();
    let block = json!({ "blockOverrides": { "time": real["timestamp"] }, "calls": calls });
    let request = json!({ "blockStateCalls": [block, {}], "validation": true, "traceTransfers": true });
    let blocks = get(&api, "eth_simulateV1", json!([request, "0x1"])).await;
    for field in ["gasUsed", "slotNumber", "blockAccessListHash", "stateRoot", "receiptsRoot"] {
        assert_eq!(blocks[0][field], real[field], "{field}");
    }
    assert_eq!(number(&real["gasUsed"]), ACCOUNT_GAS + SLOT_GAS);
    let logs = blocks[0]["calls"][0]["logs"].as_array().unwrap();
    assert_eq!((logs.len(), &logs[0]["address"]), (1, &json!(ETH_TRANSFER_LOG_ADDRESS)));
    assert_eq!(blocks[1]["slotNumber"], "0x3");
}

#[tokio::test]
async fn a_simulated_block_has_a_limit_for_each_kind_of_gas() {
    let api = forked(vec![]).reads();
    let request = |gas: u128| {
        let calls = json!([{ "to": WRITER }, { "to": TARGET, "gas": U64::from(gas) }]);
        json!([{ "blockStateCalls": [{ "blockOverrides": { "gasLimit": U64::from(200_000) }, "calls": calls }] }])
    };
    get(&api, "eth_simulateV1", request(200_000 - SLOT_GAS)).await;
    assert_eq!(api.answer("eth_simulateV1", request(200_001 - SLOT_GAS)).await.unwrap_err().code, -38015);
}

#[tokio::test]
async fn a_simulated_error_does_not_depend_on_the_previous_call() {
    let payment = json!({ "from": Key::of(0).address(), "to": Address::repeat_byte(0xcc), "value": "0x1", "gas": "0x5208" });
    let block = json!({ "stateOverrides": with_code("0x5f5ff3"), "calls": [{ "to": TARGET }, payment] });
    let blocks =
        get(&forked(vec![]).reads(), "eth_simulateV1", json!([{ "blockStateCalls": [block] }])).await;
    assert_eq!(blocks[0]["calls"][1]["error"]["message"], "out of gas");
}

#[actix::test]
async fn the_pending_block_counts_gas_like_a_real_one() {
    let node = forked(vec![]);
    let api = limited(node.member(10).await.0, AMPLE);
    get(&api, "eth_sendRawTransaction", json!([Bytes::from(write(0).0)])).await;
    let block = get(&api, "eth_getBlockByNumber", json!(["pending", false])).await;
    assert_eq!((number(&block["gasUsed"]), &block["slotNumber"]), (SLOT_GAS, &json!("0x3")));
    assert_eq!(block["blockAccessListHash"], json!(B256::ZERO));
}

#[tokio::test]
async fn call_frames_show_both_kinds_of_gas() {
    let api = forked(vec![]).reads();
    // Without input, the contract fills a slot and calls itself. With input, it clears the slot.
    let root = trace(&api, "0x3660115760015f555f5f60015f5f305af15b5f5f55", "callTracer").await;
    assert_eq!(
        (&root["stateGasUsed"], &root["regularGasUsed"]),
        (&json!("0x0"), &json!(U64::from(number(&root["gasUsed"]) + number(&root["gasRefund"]))))
    );
    assert_eq!(root["calls"][0]["stateGasUsed"], format!("-{SLOT_GAS:#x}"));
    // Without input, the contract calls itself. With input, it fills a slot and reverts.
    let root = trace(&api, "0x36600e575f5f60015f5f305af1005b60015f555f5ffd", "callTracer").await;
    let reverted = &root["calls"][0];
    assert_eq!(
        (&reverted["stateGasUsed"], &reverted["gasUsed"]),
        (&json!("0x0"), &reverted["regularGasUsed"])
    );
    assert!(number(&reverted["gasUsed"]) < SLOT_GAS, "{reverted}");
    assert_eq!(trace(&before_fork().reads(), "0x00", "callTracer").await.get("stateGasUsed"), None);
}

#[tokio::test]
async fn steps_show_state_gas_apart_from_their_cost() {
    let large = signed(0, TxEip1559 { gas_limit: (1 << 24) + 1_000, ..plain(0, WRITER.into(), &[]) });
    let api = forked(vec![large.clone()]).reads();
    let steps = get(&api, "debug_traceTransaction", json!([keccak256(&large.0)])).await;
    let (store, stop) = (&steps["structLogs"][2], &steps["structLogs"][3]);
    assert_eq!((&store["stateGasCost"], &store["stateGasReservoir"]), (&json!(SLOT_GAS), &json!(1_000)));
    let spent = store["gas"].as_u64().unwrap() - stop["gas"].as_u64().unwrap();
    assert_eq!(store["gasCost"], json!(u128::from(spent) + 1_000 - SLOT_GAS));
    assert_eq!((&steps["stateGasUsed"], stop.get("stateGasReservoir")), (&json!(SLOT_GAS), None));
}

#[tokio::test]
async fn steps_change_their_form_only_at_the_fork() {
    let code = "0x60015f555f5f5544";
    let (old, new) =
        (trace(&before_fork().reads(), code, "").await, trace(&forked(vec![]).reads(), code, "").await);
    let (old, new) = (&old["structLogs"], &new["structLogs"]);
    assert_eq!((&old[6]["op"], &new[6]["op"]), (&json!("DIFFICULTY"), &json!("PREVRANDAO")));
    assert_eq!([&old[5], &new[5], &new[6]].map(|step| step["refund"].is_u64()), [true, false, true]);
}

#[tokio::test]
async fn a_payment_without_gas_for_its_account_has_a_trace() {
    let tx = payment(0, TARGET, 21_000);
    let (api, hash) = (forked(vec![tx.clone()]).reads(), keccak256(&tx.0));
    let root = get(&api, "debug_traceTransaction", json!([hash, { "tracer": "callTracer" }])).await;
    assert_eq!(
        (&root["to"], &root["error"], number(&root["gasUsed"])),
        (&json!(TARGET), &json!("out of gas"), 21_000)
    );
    assert_eq!(get(&api, "trace_transaction", json!([hash])).await[0]["error"], "Out of gas");
    assert_eq!(get(&api, "trace_filter", json!([{ "toAddress": [TARGET] }])).await[0]["error"], "Out of gas");
    assert_eq!(get(&api, "ots_traceTransaction", json!([hash])).await[0]["value"], "0x5");
}

#[tokio::test]
async fn stack_instructions_fail_with_geths_messages() {
    let (old, new) = (before_fork().reads(), forked(vec![]).reads());
    for (api, code, message) in [
        (&old, "0x5f81", "stack underflow (1 <=> 2)"),
        (&old, "0x5f5b80600156", "stack limit reached 1024 (1023)"),
        (&old, "0x5fe680", "invalid opcode: DUPN"),
        (&new, "0x5fe680", "stack underflow (1 <=> 17)"),
        (&new, "0x5fe65b", "invalid opcode: DUPN (operand: 0x5b)"),
        (&new, "0x5fe780", "stack underflow (1 <=> 2)"),
        (&new, "0x5f5fe780", "stack underflow (2 <=> 18)"),
        (&new, "0x5f5fe88e", "stack underflow (2 <=> 3)"),
    ] {
        let error = api.answer("eth_call", json!([{ "to": TARGET }, "latest", with_code(code)])).await;
        assert_eq!(error.unwrap_err().message, message);
    }
}

#[tokio::test]
async fn a_block_access_list_is_recomputed() {
    let api = forked(vec![payment(0, TARGET, 300_000), write(1)]).reads();
    let list = get(&api, "eth_getBlockAccessList", json!(["0x2"])).await;
    let of = |address: Address| {
        list.as_array().unwrap().iter().find(|account| account["address"] == json!(address))
    };
    let writer = json!({
        "address": WRITER,
        "storageChanges": [{ "slot": "0x2", "slotChanges": [{ "blockAccessIndex": "0x2", "postValue": "0x1" }] }],
        "storageReads": [], "balanceChanges": [], "nonceChanges": [], "codeChanges": [],
    });
    assert_eq!(of(WRITER), Some(&writer));
    assert_eq!(
        of(TARGET).unwrap()["balanceChanges"],
        json!([{ "blockAccessIndex": "0x1", "postBalance": "0x5" }])
    );
    assert_eq!(api.answer("eth_getBlockAccessList", json!(["0x1"])).await.unwrap_err().code, -32001);
    for absent in ["0x3", "pending"] {
        assert_eq!(get(&api, "eth_getBlockAccessList", json!([absent])).await, Value::Null);
    }
}

#[tokio::test]
async fn a_witness_has_the_new_system_contracts() {
    let witness = get(&forked(vec![]).reads(), "debug_executionWitness", json!(["0x2"])).await;
    for (_, code) in AMSTERDAM_CONTRACTS {
        assert!(witness["codes"].as_array().unwrap().contains(&json!(code)));
    }
}

#[tokio::test]
async fn percentiles_of_tips_refer_to_the_headers_gas() {
    let dear = TxEip1559 { max_priority_fee_per_gas: 2_000_000_000, ..plain(1, TARGET.into(), &[]) };
    let api = forked(vec![write(0), signed(0, dear)]).reads();
    // The first transaction alone has paid for more gas than the header counts.
    let history = get(&api, "eth_feeHistory", json!([1, "0x2", [100]])).await;
    assert_eq!(number(&history["reward"][0][0]), 1_000_000_000);
}

#[tokio::test]
async fn the_index_has_cheap_calls_but_no_transfer_logs() {
    let mut node = forked(vec![signed(0, plain(0, CALLER.into(), &[]))]);
    node.execute(vec![payment(1, Key::of(1).address(), 21_000)]);
    let api = indexed(&node, Scope::Calls);
    assert_eq!(number(&get(&api, "eth_getHeaderByNumber", json!(["0x2"])).await["gasUsed"]), 21_000);
    for (address, count) in [(TARGET, 1), (Key::of(1).address(), 1), (ETH_TRANSFER_LOG_ADDRESS, 0)] {
        let page = get(&api, "ots_searchTransactionsBefore", json!([address, 0, 10])).await;
        assert_eq!(page["txs"].as_array().unwrap().len(), count, "{address}");
    }
}

#[tokio::test]
async fn each_deployment_succeeds_with_its_estimate() {
    let (mut node, from, code) = (forked(vec![]), Key::of(0).address(), hex!("60645ff3"));
    for nonce in 0..3 {
        let request = json!([{ "from": from, "data": Bytes::from(code) }]);
        let gas_limit = number(&get(&node.reads(), "eth_estimateGas", request).await) as u64;
        let tx = signed(0, TxEip1559 { gas_limit, ..plain(nonce, TxKind::Create, &code) });
        node.execute(vec![tx.clone()]);
        let receipt = get(&node.reads(), "eth_getTransactionReceipt", json!([keccak256(&tx.0)])).await;
        assert_eq!(receipt["status"], "0x1", "deployment {nonce}");
    }
}

#[tokio::test]
async fn the_estimate_of_a_later_nonce_pays_for_its_own_account() {
    let from = Key::of(0).address();
    let api = forked(vec![payment(0, from.create(1), 300_000)]).reads();
    let estimate = async |nonce: &str| {
        number(&get(&api, "eth_estimateGas", json!([{ "from": from, "data": "0x00", "nonce": nonce }])).await)
    };
    assert!(estimate("0x1").await < ACCOUNT_GAS && estimate("0x2").await > ACCOUNT_GAS);
}

#[actix::test]
async fn an_idle_member_accepts_its_own_estimate_after_the_fork() {
    let node = before_fork();
    let (api, to) = (limited(node.member(10).await.0, AMPLE), Key::of(1).address());
    let gas = get(&api, "eth_estimateGas", json!([{ "from": Key::of(0).address(), "to": to }])).await;
    assert_eq!(number(&gas), 15_000);
    let tx = signed(0, TxEip1559 { gas_limit: 15_000, ..plain(0, to.into(), &[]) });
    get(&api, "eth_sendRawTransaction", json!([Bytes::from(tx.0)])).await;
}

#[tokio::test]
async fn a_validated_simulation_has_the_chains_cap_on_gas() {
    let api = before_fork().reads();
    let simulate = async |base: &str, gas: Option<u128>| {
        let call = json!({ "from": Key::of(0).address(), "to": TARGET, "maxFeePerGas": "0xffffffff", "gas": gas.map(U64::from) });
        let request = json!({ "blockStateCalls": [{ "calls": [call] }], "validation": true });
        let answer = api.answer("eth_simulateV1", json!([request, base])).await;
        answer.err().map(|error| error.message)
    };
    assert_eq!([simulate("0x0", None).await, simulate("0x0", Some(CAP)).await], [None, None]);
    let refusal = simulate("0x0", Some(CAP + 1)).await;
    assert_eq!(refusal.as_deref(), Some("transaction gas limit too high (cap: 16777216, tx: 16777217)"));
    assert_eq!(simulate("0x1", Some(CAP + 1)).await, None, "Amsterdam lifts it");
}

#[tokio::test]
async fn a_diff_shows_a_cleared_delegation() {
    let wallet = Key::of(1);
    let clearing = Authorization { chain_id: U256::ZERO, address: Address::ZERO, nonce: 0 };
    let signature = wallet.sign_hash(clearing.signature_hash());
    let call = json!({ "to": TARGET, "authorizationList": [clearing.into_signed(signature)] });
    let options = json!({
        "tracer": "prestateTracer",
        "tracerConfig": { "diffMode": true },
        "stateOverrides": { wallet.address().to_string(): { "code": format!("0xef0100{WRITER:x}") } },
    });
    let diff = get(&forked(vec![]).reads(), "debug_traceCall", json!([call, "latest", options])).await;
    assert_eq!(diff["post"][format!("{:#x}", wallet.address())]["code"], "0x", "{diff}");
}

#[tokio::test]
async fn no_estimate_exceeds_the_target_that_keeps_a_chain_free() {
    for has_rule in [false, true] {
        let mut file: Value = serde_json::from_str(&genesis::new(CHAIN_ID, &funds())).unwrap();
        genesis::add_amsterdam(&mut file, 0);
        file["baseFeePerGas"] = json!("0x0");
        file["config"]["evolve"] = json!({ "freeGas": has_rule });
        let api = Node::of(Arc::new(Chain::read(&file.to_string()).unwrap())).reads();
        // The code of 20 000 bytes takes more than half of a block's gas.
        let estimate = api.answer("eth_estimateGas", json!([{ "data": "0x614e205ff3" }])).await;
        assert_eq!(estimate.is_ok(), has_rule, "{estimate:?}");
    }
}
