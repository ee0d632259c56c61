//! Tests the index by address: searches, and its repair after pruning, rollbacks and snapshots.

use std::ops::Bound;

use alloy_primitives::{Address, U64, U256};
use baton_evm_engine::dev::Key;
use baton_evm_engine::dev::blocks::{CHAIN_ID, funds};
use baton_evm_engine::execution::machine::mint;
use baton_evm_engine::fixtures::ev_tx::{sign, transfer};
use baton_evm_engine::fixtures::extensions::{self, call, single};
use baton_evm_engine::rules::ev_tx::{Call, EvTx};
use baton_evm_engine::rules::genesis;
use baton_evm_engine::state::records;
use baton_evm_engine::{Chain, Evm};
use baton_messages::history::OldBlock;
use baton_messages::types::{Height, Tx};
use baton_ports::engine::{Execution, ImportStep};
use baton_storage::{Batch, Direction, Family, Record};
use bytes::Bytes;
use serde_json::{Value, json};

use super::Node;
use super::calls::get;
use super::parity::{HEIR, PAYEE, Scene, column, paying, scene};
use crate::address_index::Scope;
use crate::addresses::Progress;
use crate::{Api, Config};

fn with_scope(node: &Node, scope: Scope) -> Api {
    let api = node.reads();
    let mut config = Config::clone(&api.config);
    config.history.address_index = Some(scope);
    Api { config: config.into(), ..api }
}

/// Brings the index up to date, and returns an API that reads it.
pub(super) fn indexed(node: &Node, scope: Scope) -> Api {
    let api = with_scope(node, scope);
    while api.index_step(scope).unwrap() == Progress::Partial {}
    api
}

fn scan(node: &Node, from: &[u8], to: &[u8]) -> Vec<(Bytes, Bytes)> {
    let range = (Bound::Included(from), Bound::Excluded(to));
    node.store.backend().scan(Family::KvState, range, Direction::Forward, usize::MAX).unwrap()
}

/// Returns the index without its version and coverage.
fn entries(node: &Node) -> Vec<(Bytes, Bytes)> {
    scan(node, b"xa", b"y")
}

/// Returns a page as `[blocks, firstPage, lastPage]`, or the error code.
async fn page(api: &Api, side: &str, address: Address, base: u64, size: u64) -> Value {
    match api.answer(&format!("ots_searchTransactions{side}"), json!([address, base, size])).await {
        Ok(page) => {
            assert_eq!(column(&page["txs"], "/hash"), column(&page["receipts"], "/transactionHash"));
            assert!(page["receipts"].as_array().unwrap().iter().all(|receipt| receipt["timestamp"].is_u64()));
            let blocks: Vec<U64> = serde_json::from_value(column(&page["txs"], "/blockNumber")).unwrap();
            let blocks: Vec<u64> = blocks.iter().map(|number| number.to()).collect();
            json!([blocks, page["firstPage"], page["lastPage"]])
        }
        Err(error) => error.code.into(),
    }
}

/// Appends block 5 with two transfers to `PAYEE`, and block 6 with a call to the factory.
fn extend(node: &mut Node, factory: Address) {
    node.execute(vec![paying(2, PAYEE), paying(3, PAYEE)]);
    node.execute(vec![paying(4, factory)]);
}

/// Executes an empty block, and prunes the states of all earlier ones.
async fn forget_states(node: &mut Node) {
    let config = baton_evm_engine::Config { keep_states: 1 };
    node.engine = Evm::open(node.store.backend(), node.shared.clone(), config).unwrap();
    node.engine.set_final(Height(u64::MAX)).await.unwrap();
    node.execute(vec![]);
}

#[tokio::test]
async fn searches_page_by_whole_blocks_in_both_directions() {
    let Scene { mut node, factory, .. } = scene();
    let api = indexed(&node, Scope::Calls);
    extend(&mut node, factory);
    // The first round reads blocks 5 and 6 above the index.
    for last in ["0x4", "0x6"] {
        assert_eq!(get(&api, "baton_getAddressIndex", json!([])).await["lastBlock"], last);
        for (side, base, size, expected) in [
            ("Before", 0, 25, json!([[6, 5, 5, 3], true, true])),
            ("Before", 0, 2, json!([[6, 5, 5], true, false])),
            ("Before", 5, 1, json!([[3], false, true])),
            ("Before", 1, 1, json!([[], false, true])),
            ("Before", u64::MAX, 1, json!([[6], false, false])),
            ("After", 0, 2, json!([[5, 5, 3], false, true])),
            ("After", 5, 1, json!([[6], true, false])),
            ("After", u64::MAX, 1, json!([[], true, false])),
            ("After", 0, 0, json!(-32602)),
        ] {
            assert_eq!(page(&api, side, PAYEE, base, size).await, expected, "{side} {base} {size}");
        }
        assert_eq!(page(&api, "Before", HEIR, 0, 25).await, json!([[6, 3], true, true]));
        for mut query in
            [json!({ "toAddress": [HEIR, factory.create(1)] }), json!({ "fromAddress": [factory] })]
        {
            query["fromBlock"] = 0.into();
            let replayed = get(&node.reads(), "trace_filter", json!([query])).await;
            assert_eq!(get(&api, "trace_filter", json!([query])).await, replayed);
        }
        indexed(&node, Scope::Calls);
    }
}

#[tokio::test]
async fn the_task_builds_the_index_only_if_it_is_on() {
    let Scene { node, .. } = scene();
    let before = scan(&node, b"", b"z");
    node.reads().maintain_address_index().await;
    assert_eq!(scan(&node, b"", b"z"), before);

    let api = with_scope(&node, Scope::Calls);
    assert_eq!(page(&api, "Before", PAYEE, 0, 25).await, -32002);
    api.index_step(Scope::Calls).unwrap();
    assert_eq!(page(&api, "Before", PAYEE, 0, 25).await, -32002, "the index is empty");
    let task = tokio::spawn(api.maintain_address_index());
    while page(&api, "After", PAYEE, 0, 25).await != json!([[3], true, true]) {
        assert!(!task.is_finished());
    }
    task.abort();
    assert_eq!(scan(&node, b"", b"x"), before);
}

#[tokio::test]
async fn indexed_origins_and_calls_outlive_the_states() {
    let Scene { mut node, factory, made, .. } = scene();
    assert_eq!(
        page(&indexed(&node, Scope::Transactions), "Before", PAYEE, 0, 25).await,
        json!([[], true, true])
    );
    let api = indexed(&node, Scope::Calls);
    forget_states(&mut node).await;
    assert_eq!(page(&api, "Before", PAYEE, 0, 25).await, json!([[3], true, true]));
    let requests = [
        ("ots_getContractCreator", json!([factory.create(1)]), json!({ "creator": factory, "hash": made })),
        ("ots_getTransactionBySenderAndNonce", json!([Key::of(0).address(), 1]), json!(made)),
        ("ots_getTransactionBySenderAndNonce", json!([factory, 1]), Value::Null),
        ("trace_filter", json!([{ "fromBlock": 1, "toAddress": [Address::ZERO] }]), json!([])),
    ];
    for (method, params, expected) in requests {
        assert_eq!(get(&api, method, params.clone()).await, expected);
        assert!(node.reads().answer(method, params).await.is_err(), "{method}");
    }
}

#[tokio::test]
async fn calls_that_were_never_traced_are_not_passed_over() {
    let Scene { mut node, factory, .. } = scene();
    forget_states(&mut node).await;
    node.execute(vec![paying(2, factory)]);
    let api = indexed(&node, Scope::Calls);
    assert_eq!(page(&api, "Before", PAYEE, 0, 25).await, json!([[6], true, false]));
    assert_eq!(page(&api, "Before", PAYEE, 6, 25).await, 4444);
    assert_eq!(page(&api, "After", PAYEE, 2, 25).await, 4444);
    assert_eq!(page(&api, "After", PAYEE, 3, 25).await, json!([[6], true, false]));
    assert_eq!(
        api.answer("ots_getContractCreator", json!([factory.create(1)])).await.unwrap_err().code,
        4444
    );
    assert_eq!(
        get(&api, "ots_getContractCreator", json!([factory])).await["creator"],
        json!(Key::of(0).address())
    );
    let api = indexed(&node, Scope::Transactions);
    assert_eq!(page(&api, "Before", factory, 0, 25).await, json!([[6, 3, 1], true, true]));
}

#[tokio::test]
async fn a_batch_is_found_by_its_sponsor_and_every_callee() {
    let mut genesis: Value = serde_json::from_str(&genesis::new(CHAIN_ID, &funds())).unwrap();
    genesis["config"]["evolve"] = json!({});
    let mut node = Node::of(Chain::read(&genesis.to_string()).unwrap().into());
    let calls = [PAYEE, HEIR].map(|to| Call { to: to.into(), value: U256::ONE, ..Call::default() }).to_vec();
    let (sender, sponsor) = (Key::of(0), Key::of(1));
    let raw = sign(EvTx { calls, ..transfer(CHAIN_ID, 0, 0) }, &sender, Some(&sponsor)).encoded();
    let predicted = get(&node.reads(), "trace_rawTransaction", json!([raw, ["trace", "vmTrace"]])).await;
    assert_eq!(column(&predicted["trace"], "/action/to"), json!([sender.address(), PAYEE, HEIR]));
    assert_eq!(column(&predicted["vmTrace"]["ops"], "/sub/ops"), json!([[], []]));
    node.execute(vec![Tx(raw.0)]);
    for scope in [Scope::Transactions, Scope::Calls] {
        for address in [sponsor.address(), PAYEE, HEIR] {
            assert_eq!(
                page(&indexed(&node, scope), "Before", address, 0, 25).await,
                json!([[1], true, true])
            );
        }
    }
}

#[tokio::test]
async fn rolled_back_blocks_leave_the_index() {
    let Scene { mut node, factory, .. } = scene();
    indexed(&node, Scope::Calls);
    let short = entries(&node);
    extend(&mut node, factory);
    let api = indexed(&node, Scope::Calls);

    // This store has the same index, but other blocks from 5 on: they were replaced while the index was off.
    let (mut other, mut batch) = (scene().node, Batch::default());
    (5..=7).for_each(|_| other.execute(vec![]));
    scan(&node, b"x", b"y").into_iter().for_each(|(key, value)| batch.put(Family::KvState, key, value));
    other.store.backend().write(batch).unwrap();
    assert_eq!(page(&with_scope(&other, Scope::Calls), "Before", PAYEE, 0, 25).await, -32002);
    assert_eq!(page(&indexed(&other, Scope::Calls), "Before", PAYEE, 0, 25).await, json!([[3], true, true]));
    assert_eq!(entries(&other), short);

    let index = api.address_index().unwrap();
    node.engine.rollback(Height(4)).await.unwrap();
    indexed(&node, Scope::Calls);
    assert_eq!(entries(&node), short);
    assert_eq!(index.confirm(1).unwrap_err().code, -32002, "this request overlapped with the rollback");
    node.engine.rollback(Height(0)).await.unwrap();
    indexed(&node, Scope::Calls);
    assert_eq!(entries(&node), []);
}

#[tokio::test]
async fn pruned_blocks_leave_the_index() {
    let Scene { mut node, factory, .. } = scene();
    extend(&mut node, factory);
    (7..=262).for_each(|_| node.execute(vec![]));
    indexed(&node, Scope::Calls);
    node.engine.set_final(Height(262)).await.unwrap();
    node.engine.prune(Height(3)).await.unwrap();
    let api = indexed(&node, Scope::Calls);
    assert_eq!(page(&api, "Before", PAYEE, 0, 25).await, json!([[6, 5, 5], true, false]));
    assert_eq!(page(&api, "Before", PAYEE, 5, 25).await, 4444);
    assert_eq!(page(&api, "After", PAYEE, 0, 25).await, 4444);
    assert_eq!(scan(&node, b"xu", b"xv").len(), 2);
    node.engine.prune(Height(6)).await.unwrap();
    indexed(&node, Scope::Calls);
    assert_eq!(entries(&node), []);
}

/// Replaces the engine's state by a snapshot of itself, and returns the history that the backfill would fetch.
async fn install_snapshot(node: &mut Node) -> Vec<OldBlock> {
    let (export, history) = (node.engine.export_state().await.unwrap(), node.engine.history().unwrap());
    let old = |number| {
        let header = records::block_record(node.store.backend().as_ref(), number).unwrap().unwrap().header;
        OldBlock {
            block: node.store.reader().block(Height(number)).unwrap().unwrap(),
            root: Some(records::root(header.state_root)),
            record: history.record(Height(number)).unwrap().unwrap(),
        }
    };
    let old = (1..=node.store.reader().tip().height.0).rev().map(old).collect();
    let found = export.ranges.iter().flat_map(|range| scan(node, &range.from, range.to.as_ref().unwrap()));
    let records = found.map(|(key, value)| Record { family: Family::KvState, key, value });
    let records: Vec<Record> = records.chain(export.records.clone()).collect();
    let staging = node.store.staging();
    let staged = staging.begin().unwrap();
    for step in [ImportStep::Begin, ImportStep::Records(records), ImportStep::Finish] {
        node.engine.import_state(staged.as_ref(), step).await.unwrap();
    }
    let mut left = Some(staging.begin_replacing().unwrap());
    while let Some(at) = left {
        left = staging.replace(at).unwrap();
    }
    old
}

#[tokio::test]
async fn after_a_snapshot_the_index_follows_the_backfill() {
    let Scene { mut node, factory, .. } = scene();
    indexed(&node, Scope::Transactions);
    let old = install_snapshot(&mut node).await;
    assert_eq!(entries(&node), []);
    node.execute(vec![paying(2, factory)]);
    let api = indexed(&node, Scope::Transactions);
    assert_eq!(page(&api, "Before", factory, 0, 25).await, json!([[5], true, false]));
    assert_eq!(page(&api, "After", factory, 0, 25).await, 4444);

    let verified = node.engine.history().unwrap().verify(&old).unwrap();
    node.engine.store_history(verified).await.unwrap();
    assert_eq!(page(&api, "After", factory, 0, 25).await, -32002);
    indexed(&node, Scope::Transactions);
    assert_eq!(page(&api, "After", factory, 0, 25).await, json!([[5, 3, 1], true, true]));
    assert_eq!(page(&indexed(&node, Scope::Calls), "Before", HEIR, 0, 25).await, json!([[5], true, false]));
}

#[tokio::test]
async fn an_earlier_versions_index_gains_minted_coins() {
    let (mut node, holder) = (super::extensions::node(), extensions::PAYEE);
    node.execute(vec![single(0, 0, call(mint::ADDRESS, 0, super::extensions::minting(5)))]);
    node.execute(vec![]);
    let (api, whole) = (indexed(&node, Scope::Calls), entries(&node));

    let mut batch = Batch::default();
    batch.delete(Family::KvState, b"x\x02".to_vec());
    for (key, _) in whole.iter().filter(|(key, _)| key[2..].starts_with(holder.as_slice())) {
        batch.delete(Family::KvState, key.clone());
    }
    node.store.backend().write(batch).unwrap();
    assert_eq!(page(&api, "Before", holder, 0, 25).await, -32002);
    assert!(api.previous_match(holder, 2).await.is_err());
    let found = get(&api, "trace_filter", json!([{ "fromBlock": 0, "toAddress": [holder] }])).await;
    assert_eq!(column(&found, "/action/value"), json!(["0x5"]));

    indexed(&node, Scope::Calls);
    assert_eq!(entries(&node), whole);
    assert_eq!(page(&api, "Before", holder, 0, 25).await, json!([[1], true, true]));
    assert_eq!(api.previous_match(holder, u64::MAX).await, Ok((1, vec![0])));
}
