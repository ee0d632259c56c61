//! An accountant who reads only the public RPC arrives at every balance, on random chains with every extension.
//!
//! `BATON_SEED` sets the first seed.

use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::{Address, B256, TxKind, U64, U256, hex, keccak256};
use alloy_sol_types::SolCall;
use baton_evm_engine::dev::Key;
use baton_evm_engine::dev::blocks::creation;
use baton_evm_engine::execution::machine::mint::{self, INativeToken};
use baton_evm_engine::fixtures::extensions::{
    CLEARS_SLOT, MINIMUM, NO_CHANGE, PAYEE, PENNILESS, RECIPIENT, REVERTS, SINK, batch, call, extended, set,
    single, unsigned,
};
use baton_evm_engine::rules::ev_tx::{Call, EvTx};
use baton_evm_engine::rules::fees::Change;
use baton_evm_engine::rules::proposer;
use baton_messages::types::Tx;
use serde_json::{Value, json};

use super::Node;
use super::addresses::indexed;
use super::calls::{get, number, signed};
use super::parity::column;
use crate::Api;
use crate::address_index::Scope;

const SEEDS: u64 = 8;
const BLOCKS: u64 = 12;

/// The keys that send a transaction in each block. The first is the admin of everything.
const SENDERS: [u64; 6] = [0, 1, 2, 3, 4, PENNILESS];

/// A relay calls the address in the first word of its input with the rest, and ignores the result.
const RELAY_START: &[u8] = &hex!("60203603" "8060205f37" "5f5f825f");

/// The relays use `CALL`, `CALL` and then `REVERT`, `DELEGATECALL`, `CALLCODE` and `STATICCALL`.
const RELAY_ENDS: [&[u8]; 5] = [
    &hex!("345f355af1"),
    &hex!("345f355af15f5ffd"),
    &hex!("5f355af4"),
    &hex!("345f355af2"),
    &hex!("5f355afa"),
];

fn relay(index: u64) -> Address {
    Key::of(0).address().create(index)
}

fn holders() -> [Address; 6] {
    [PAYEE, SINK, RECIPIENT, Address::ZERO, Key::of(1).address(), Key::of(PENNILESS).address()]
}

fn deployment(input: impl Into<alloy_primitives::Bytes>, value: u64) -> Call {
    Call { to: TxKind::Create, value: U256::from(value), input: input.into() }
}

/// A seeded generator of chains.
struct Draw(B256);

impl Draw {
    fn below(&mut self, bound: u64) -> u64 {
        self.0 = keccak256(self.0);
        (U256::from_be_bytes(self.0.0) % U256::from(bound)).to()
    }

    fn holder(&mut self) -> Address {
        holders()[self.below(6) as usize]
    }

    /// Returns `config.evolve`. The rules that move coins begin at random heights.
    fn rules(&mut self) -> Value {
        let admin = Key::of(0).address();
        json!({
            "baseFeeSink": SINK, "baseFeeRedirectActivationHeight": self.below(4),
            "mintAdmin": admin, "mintPrecompileActivationHeight": self.below(5),
            "minBaseFee": MINIMUM, "gasPerByte": 100, "feeRecipient": RECIPIENT, "parameterAdmin": admin,
            "feeRulesActivationHeight": 4 + self.below(4),
            "strictPrecompiles": self.below(2) == 0, "evReth05Batches": self.below(2) == 0,
            "baseFeeMaxChangeDenominator": 100, "contractSizeLimit": 30_000, "proposerControlAdmin": admin,
            "deployAllowlist": [admin, Key::of(1).address(), Key::of(2).address()],
        })
    }

    fn call(&mut self) -> Call {
        let (holder, amount, value) = (self.holder(), U256::from(self.below(1_000)), self.below(3) * 100);
        let mut inner = match self.below(12) {
            0..3 => call(mint::ADDRESS, value, INativeToken::mintCall { to: holder, amount }.abi_encode()),
            3..5 => call(mint::ADDRESS, value, INativeToken::burnCall { from: holder, amount }.abi_encode()),
            5 => call(REVERTS, value, []),
            6 => call(CLEARS_SLOT, value, []),
            7 => call(proposer::PRECOMPILE, value, proposer::admin()),
            _ => call(holder, value, vec![0_u8; self.below(2) as usize * 500]),
        };
        for _ in 0..self.below(3) {
            let input = [&inner.to.to().unwrap().into_word()[..], &inner.input[..]].concat();
            inner = call(relay(self.below(8).saturating_sub(3)), value, input);
        }
        inner
    }

    fn tx(&mut self, sender: u64, nonce: u64) -> Tx {
        let mut calls = vec![match self.below(12) {
            0 => deployment(creation(&[0]), 11),
            // Destroys itself in favour of a holder.
            1 => deployment([&[0x73], self.holder().as_slice(), &[0xff]].concat(), 13),
            2..6 if sender == 0 => set(Change { fee_recipient: Some(self.holder()), ..NO_CHANGE }),
            _ => self.call(),
        }];
        calls.extend((0..self.below(4).saturating_sub(1)).map(|_| self.call()));
        let max_priority_fee_per_gas = self.below(2_000_000_000).into();
        let tx = EvTx { gas_limit: 1_000_000, max_priority_fee_per_gas, ..unsigned(nonce, &calls) };
        match self.below(3) {
            0 => batch(sender, Some(self.below(3)), tx),
            1 if calls.len() == 1 => signed(sender, tx.terms()),
            _ => batch(sender, None, tx),
        }
    }

    async fn chain(&mut self) -> Node {
        let mut node = Node::of(extended(self.rules()));
        let deploy = |(nonce, end): (u64, &[u8])| {
            single(0, nonce, deployment(creation(&[RELAY_START, end].concat()), 0))
        };
        node.execute((0..).zip(RELAY_ENDS).map(deploy).collect());
        let allow = |index| {
            call(mint::ADDRESS, 0, INativeToken::addToAllowListCall { account: relay(index) }.abi_encode())
        };
        for height in 2..=BLOCKS {
            let (api, mut txs) = (node.reads(), vec![]);
            for sender in SENDERS {
                let nonce = get(&api, "eth_getTransactionCount", json!([Key::of(sender).address()])).await;
                let nonce = number(&nonce) as u64;
                txs.push(match (sender, height) {
                    (0, 4) => batch(0, None, unsigned(nonce, &[0, 1, 2, 3, 4].map(allow))),
                    _ => self.tx(sender, nonce),
                });
            }
            node.execute(txs);
        }
        node
    }
}

/// A payer, a payee and an amount.
type Payment = (Address, Address, u128);

fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

fn address(value: &Value) -> Option<Address> {
    serde_json::from_value(value.clone()).unwrap()
}

fn payment(from: &Value, to: &Value, amount: &Value) -> Option<Payment> {
    (number(amount) > 0).then(|| (address(from).unwrap(), address(to).unwrap(), number(amount)))
}

/// Returns the payments in a transaction's traces of Parity's format.
fn in_traces(traces: &Value) -> Vec<Payment> {
    let failed = || list(traces).iter().filter(|trace| trace["error"].is_string());
    let stands = |trace: &&Value| {
        !failed().any(|failed| list(&trace["traceAddress"]).starts_with(list(&failed["traceAddress"])))
    };
    let paid = |trace: &Value| match (trace["type"].as_str().unwrap(), &trace["action"]) {
        ("create", action) => payment(&action["from"], &trace["result"]["address"], &action["value"]),
        ("suicide", action) => payment(&action["address"], &action["refundAddress"], &action["balance"]),
        (_, action) if action["callType"] == "call" => {
            payment(&action["from"], &action["to"], &action["value"])
        }
        _ => None,
    };
    list(traces).iter().filter(stands).filter_map(paid).collect()
}

/// Returns the payments below a frame of `callTracer`.
fn below_frame(frame: &Value) -> Vec<Payment> {
    let mut all = vec![];
    for call in
        list(&frame["calls"]).iter().filter(|call| frame["error"].is_null() && call["error"].is_null())
    {
        if !matches!(call["type"].as_str().unwrap(), "DELEGATECALL" | "CALLCODE" | "STATICCALL") {
            all.extend(payment(&call["from"], &call["to"], &call["value"]));
        }
        all.extend(below_frame(call));
    }
    all
}

/// Returns the payments of a transaction, and asserts that all ways to find them agree.
async fn payments(api: &Api, tx: &Value, receipt: &Value) -> Vec<Payment> {
    let (hash, config) = (&tx["hash"], json!({ "includePrecompiles": true }));
    let traced = async |tracer: &str| {
        get(api, "debug_traceTransaction", json!([hash, { "tracer": tracer, "tracerConfig": config }])).await
    };
    let all = in_traces(&get(api, "trace_transaction", json!([hash])).await);
    assert_eq!(in_traces(&traced("flatCallTracer").await), all, "{tx}");

    // A deposit scanner adds the internal transfers to the transaction's own value.
    let to = if tx["to"].is_null() { &receipt["contractAddress"] } else { &tx["to"] };
    let own = (receipt["status"] == "0x1").then(|| payment(&tx["from"], to, &tx["value"])).flatten();
    let operations = get(api, "ots_getInternalOperations", json!([hash])).await;
    let operations =
        list(&operations).iter().filter_map(|one| payment(&one["from"], &one["to"], &one["value"]));
    for internal in [below_frame(&traced("callTracer").await), operations.collect()] {
        assert_eq!([own.as_slice(), &internal[..]].concat(), all, "{tx}");
    }
    all
}

/// Books a block, and compares the result with the balances. Returns each payment with its transaction's hash.
async fn audit(api: &Api, height: u64) -> Vec<(Payment, Value)> {
    let (parent, tag) = (U64::from(height - 1), U64::from(height));
    let block = get(api, "eth_getBlockByNumber", json!([tag, true])).await;
    let receipts = get(api, "eth_getBlockReceipts", json!([tag])).await;
    let sink = address(&get(api, "baton_getChainParameters", json!([parent])).await["baseFeeRecipient"]);
    // The undo log only adds accounts to the comparison, so that no change escapes it.
    let changed = baton_evm_engine::state::undo(api.backend.as_ref(), height).unwrap().accounts;
    let mut books: BTreeMap<Address, i128> = changed.into_iter().map(|account| (account, 0)).collect();
    let mut book = |from: Address, to: Option<Address>, amount: u128| {
        *books.entry(from).or_default() -= amount as i128;
        if let Some(to) = to {
            *books.entry(to).or_default() += amount as i128;
        }
    };
    let mut all = vec![];
    for (tx, receipt) in list(&block["transactions"]).iter().zip(list(&receipts)) {
        let payer = address(&receipt["feePayer"]).or(address(&receipt["from"])).unwrap();
        let [gas, price, base_fee] =
            [&receipt["gasUsed"], &receipt["effectiveGasPrice"], &block["baseFeePerGas"]].map(number);
        book(payer, sink, gas * base_fee);
        book(payer, address(&block["miner"]), gas * (price - base_fee));
        for (from, to, amount) in payments(api, tx, receipt).await {
            book(from, Some(to), amount);
            all.push(((from, to, amount), tx["hash"].clone()));
        }
    }
    // The precompile stands for the supply.
    books.remove(&mint::ADDRESS);
    for (account, booked) in books {
        let balance =
            async |tag: U64| number(&get(api, "eth_getBalance", json!([account, tag])).await) as i128;
        assert_eq!(booked, balance(tag).await - balance(parent).await, "{account} in block {height}");
    }
    all
}

#[tokio::test]
async fn an_accountant_arrives_at_every_balance() {
    let first: u64 = std::env::var("BATON_SEED").map_or(0, |seed| seed.parse().unwrap());
    let mut parties = BTreeSet::new();
    for seed in first..first + SEEDS {
        println!("seed {seed}");
        let node = Draw(keccak256(seed.to_be_bytes())).chain().await;
        let (api, mut paid, mut traces) = (indexed(&node, Scope::Calls), vec![], vec![]);
        for height in 1..=BLOCKS {
            paid.extend(audit(&api, height).await);
            traces.extend_from_slice(list(&get(&api, "trace_block", json!([height])).await));
        }
        for holder in holders() {
            let page = get(&api, "ots_searchTransactionsBefore", json!([holder, 0, 1_000])).await;
            let listed = column(&page["txs"], "/hash");
            for (payment, hash) in paid.iter().filter(|((from, to, _), _)| [*from, *to].contains(&holder)) {
                assert!(list(&listed).contains(hash), "{holder} lacks {payment:?}");
            }
            let is_received = |trace: &&Value| {
                ["to", "refundAddress"].iter().any(|to| trace["action"][to] == json!(holder))
            };
            let found = get(&api, "trace_filter", json!([{ "fromBlock": 0, "toAddress": [holder] }])).await;
            assert_eq!(found, traces.iter().filter(is_received).cloned().collect::<Value>());
        }
        parties.extend(paid.iter().map(|((from, to, _), _)| (*from, *to)));
    }
    let [minted, burnt] = [true, false].map(|is_mint| {
        let pair = |holder| if is_mint { (mint::ADDRESS, holder) } else { (holder, mint::ADDRESS) };
        holders()[..4].iter().any(|holder| parties.contains(&pair(*holder)))
    });
    assert!(minted && burnt, "the chains must mint and burn");
}
