//! Tests responses on nodes that lag, lack old history, or change their store during a request.

use std::ops::Bound;
use std::sync::Arc;

use actix::{Actor, Context, Handler, MessageResult};
use alloy_primitives::{Address, B256, U64, U256, keccak256};
use baton_evm_engine::dev::Key;
use baton_evm_engine::dev::blocks::CHAIN_ID;
use baton_evm_engine::state::tables::Key as StoreKey;
use baton_messages::command::Command;
use baton_messages::facts::Fact;
use baton_messages::floor::Floor;
use baton_messages::follow::{FollowView, SyncView};
use baton_messages::status::{GetNodeStatus, NodeStatus};
use baton_messages::sync::Mutex;
use baton_messages::types::{Height, Tx};
use baton_ports::engine::Execution;
use baton_storage::raft_types::{Entry, Payload, log_id};
use baton_storage::{Backend, Batch, Direction, Family, StoreError};
use bytes::Bytes;
use futures::FutureExt;
use futures::executor::block_on;
use serde_json::{Value, json};

use super::events::{
    changes, configured, emit, install, logs_of, next_numbers, poll, query, range, subscribe,
};
use super::forced::Away;
use super::{Forward, LocalMember, Node, Submission};
use crate::Api;
use crate::filters::Criteria;

const LOOKUPS: [&str; 3] =
    ["eth_getTransactionReceipt", "eth_getTransactionByHash", "eth_getRawTransactionByHash"];

type Action = Box<dyn FnOnce() -> Result<(), StoreError> + Send>;

/// A store that runs an action once, just before `key` is read.
struct Interrupted {
    inner: Arc<dyn Backend>,
    key: Bytes,
    action: Mutex<Option<Action>>,
}

impl Backend for Interrupted {
    fn get(&self, family: Family, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        let action = self.action.lock().take_if(|_| key == self.key);
        action.map_or(Ok(()), |action| action())?;
        self.inner.get(family, key)
    }

    fn scan(
        &self,
        family: Family,
        range: (Bound<&[u8]>, Bound<&[u8]>),
        direction: Direction,
        limit: usize,
    ) -> Result<Vec<(Bytes, Bytes)>, StoreError> {
        self.inner.scan(family, range, direction, limit)
    }

    fn freeze(&self, read: &mut baton_storage::backend::ReadView<'_>) -> Result<(), StoreError> {
        self.inner.freeze(read)
    }

    fn write(&self, _: Batch) -> Result<(), StoreError> {
        unreachable!("the API only reads")
    }

    fn sync(&self) -> Result<(), StoreError> {
        unreachable!("the API only reads")
    }
}

/// Returns a copy of `api` that runs `action` just before its first read of `key`.
pub(super) fn interrupted(
    api: &Api,
    key: StoreKey,
    action: impl FnOnce() -> Result<(), StoreError> + Send + 'static,
) -> Api {
    let action = Mutex::new(Some(Box::new(action) as Action));
    let backend = Arc::new(Interrupted { inner: Arc::clone(&api.backend), key: key.bytes(), action });
    Api { backend, ..api.clone() }
}

fn hash(tx: &Tx) -> B256 {
    keccak256(&tx.0)
}

/// Executes blocks `1..=count`, each with one log.
fn grow(node: &mut Node, count: u64) {
    (0..count).for_each(|nonce| node.execute(vec![emit(nonce, 1, 0)]));
}

/// Executes 4 blocks with logs, and enough final blocks after them for the first 3 to be prunable.
fn grow_prunable(node: &mut Node) {
    grow(node, 4);
    (4..259).for_each(|_| node.execute(vec![]));
    block_on(node.engine.set_final(Height(259))).unwrap();
}

/// Executes the stored blocks `from..=to` again, after a rollback.
fn replay(node: &mut Node, from: u64, to: u64) {
    for height in from..=to {
        let block = node.store.reader().block(Height(height)).unwrap().unwrap();
        block_on(node.engine.execute_block(block)).unwrap();
    }
}

async fn code(api: &Api, method: &str, params: Value) -> Option<i64> {
    api.answer(method, params).await.err().map(|error| error.code)
}

#[tokio::test]
async fn readers_of_pruned_history_get_code_4444() {
    let mut node = Node::at(0);
    let api = node.reads();
    let filters = [install(&api, Criteria::Blocks).await, install(&api, logs_of(json!({}))).await];
    let feeds = ["newHeads", "logs"].map(|kind| subscribe(&api, json!([kind])).unwrap());
    grow_prunable(&mut node);
    let (block, tx) = (api.stored_block(2).unwrap().hash, hash(&emit(1, 1, 0)));
    assert!(api.transaction_receipt(&tx).unwrap().is_some(), "this read fills the cache");
    block_on(node.engine.prune(Height(3))).unwrap();

    for (method, params) in [
        ("eth_getBlockByNumber", json!(["0x2", false])),
        ("eth_getBlockByHash", json!([block, false])),
        ("eth_getHeaderByHash", json!([block])),
        ("eth_getBlockTransactionCountByNumber", json!(["0x2"])),
        ("eth_getTransactionByBlockHashAndIndex", json!([block, "0x0"])),
        ("eth_getRawTransactionByBlockNumberAndIndex", json!(["0x2", "0x0"])),
        ("eth_getBlockReceipts", json!(["0x2"])),
        ("eth_getLogs", json!([range(3, 4)])),
        ("eth_getLogs", json!([{ "fromBlock": "0x0" }])),
        ("eth_getLogs", json!([{ "fromBlock": "earliest", "toBlock": "0x2" }])),
        ("eth_getLogs", json!([{ "blockHash": block }])),
        ("eth_feeHistory", json!(["0x3", "0x5", []])),
        ("eth_getBalance", json!([Address::ZERO, "0x2"])),
        // BLOCKHASH(2), on a state that is kept.
        ("eth_call", json!([{ "input": "0x600240" }, "0x5"])),
        ("debug_getRawHeader", json!([block])),
        ("debug_getRawBlock", json!(["0x2"])),
        ("debug_getRawReceipts", json!([block])),
        ("debug_traceTransaction", json!([tx])),
    ] {
        assert_eq!(code(&api, method, params.clone()).await, Some(4444), "{method} {params}");
    }
    for filter in filters.map(Result::unwrap) {
        assert_eq!(changes(&api, filter).await.unwrap_err().code, 4444);
        assert_eq!(changes(&api, filter).await.unwrap_err().message, "filter not found");
    }
    for mut feed in feeds {
        assert_eq!(feed.next().await.unwrap_err().code, 4444);
    }
    assert_eq!(api.find_logs(&query(range(4, 259))).unwrap().len(), 1);

    for method in LOOKUPS {
        assert_eq!(code(&api, method, json!([tx])).await, Some(4444));
        assert_eq!(code(&api, method, json!([hash(&emit(3, 1, 0))])).await, None);
        assert_eq!(api.answer(method, json!([B256::ZERO])).await, Ok(Value::Null));
    }

    let windowed = configured(&node, |config| config.history.keep_blocks = 200);
    let resource = |oldest: u64, window: u64| {
        let strategy = json!({ "type": "window", "retentionBlocks": U64::from(window) });
        json!({ "disabled": false, "oldestBlock": U64::from(oldest), "deleteStrategy": strategy })
    };
    let expected = json!({
        "head": { "number": "0x103", "hash": api.stored_block(259).unwrap().hash },
        "state": resource(4, 256), "logs": resource(4, 256), "stateproofs": resource(4, 256),
        "tx": resource(4, 200), "receipts": resource(4, 200), "blocks": resource(4, 200),
    });
    assert_eq!(windowed.answer("eth_capabilities", json!([])).await, Ok(expected));
}

#[tokio::test]
async fn earliest_is_the_first_block_that_a_node_has() {
    let mut node = Node::at(0);
    grow_prunable(&mut node);
    let api = node.reads();
    let everything = json!([{ "fromBlock": "earliest" }]);
    for (first, logs) in [("0x0", 4), ("0x4", 1)] {
        let block = api.answer("eth_getBlockByNumber", json!(["earliest", true])).await.unwrap();
        let fees = api.answer("eth_feeHistory", json!(["0x5", "earliest", []])).await.unwrap();
        let recent = api.answer("eth_feeHistory", json!(["0x200", "latest", []])).await.unwrap();
        assert_eq!([&block["number"], &fees["oldestBlock"], &recent["oldestBlock"]], [first; 3]);
        let found = api.answer("eth_getLogs", everything.clone()).await.unwrap();
        assert_eq!(found.as_array().unwrap().len(), logs);
        block_on(node.engine.prune(Height(3))).unwrap();
    }
}

#[test]
fn a_search_from_earliest_outlasts_pruning() {
    let mut node = Node::at(0);
    grow_prunable(&mut node);
    let api = interrupted(&node.reads(), StoreKey::Block(4), move || {
        block_on(node.engine.prune(Height(3))).unwrap();
        Ok(())
    });
    let logs = api.find_logs(&query(json!({ "fromBlock": "earliest" }))).unwrap();
    assert_eq!(logs.iter().map(|log| log.block_number).collect::<Vec<_>>(), [Some(4)]);
}

#[tokio::test]
async fn a_node_with_all_history_reports_unknown_hashes_as_null() {
    let api = Node::at(1).reads();
    for method in ["eth_getTransactionReceipt", "eth_getTransactionByHash", "eth_getHeaderByHash"] {
        assert_eq!(api.answer(method, json!([B256::ZERO])).await, Ok(Value::Null));
    }
    let capabilities = api.answer("eth_capabilities", json!([])).await.unwrap();
    assert_eq!(capabilities["receipts"], json!({ "disabled": false, "oldestBlock": "0x0" }));
    let block = api.answer("eth_getBlockByNumber", json!(["0x1", false])).await.unwrap();
    assert_eq!(api.answer("eth_coinbase", json!([])).await.unwrap(), block["miner"]);
}

/// A snapshot contains the records of recent blocks, but not their bodies.
#[tokio::test]
async fn blocks_without_bodies_serve_logs_but_no_receipts() {
    let mut node = Node::at(0);
    grow(&mut node, 4);
    // Push the blocks out of the store's cache of recent blocks, and remove the bodies of the first 3.
    (0..64).for_each(|_| node.execute(vec![]));
    assert_eq!(node.store.filler().prune(Height(3)).await, Ok(Height(3)));
    let (api, tx) = (node.reads(), hash(&emit(1, 1, 0)));
    for (method, params) in [
        ("eth_getTransactionReceipt", json!([tx])),
        ("eth_getTransactionByHash", json!([tx])),
        ("eth_getRawTransactionByHash", json!([tx])),
        ("eth_getTransactionByBlockNumberAndIndex", json!(["0x2", "0x0"])),
        ("eth_getBlockByNumber", json!(["0x2", true])),
        ("eth_getBlockReceipts", json!(["0x2"])),
        ("eth_feeHistory", json!(["0x2", "0x3", [50]])),
        ("debug_getRawBlock", json!(["0x2"])),
        ("debug_traceTransaction", json!([tx])),
    ] {
        let error = api.answer(method, params).await.unwrap_err();
        assert!(error.code == 4444 && error.message.ends_with("from 4 on"), "{method}: {error}");
    }
    assert_eq!(api.find_logs(&query(range(0, 68))).unwrap().len(), 4);
    assert_eq!(code(&api, "eth_getBlockByNumber", json!(["0x2", false])).await, None);
    assert_eq!(code(&api, "eth_gasPrice", json!([])).await, None);
    let earliest = api.answer("eth_getBlockByNumber", json!(["earliest", true])).await.unwrap();
    assert_eq!(earliest["number"], "0x4");
    let capabilities = api.answer("eth_capabilities", json!([])).await.unwrap();
    assert_eq!(["logs", "receipts"].map(|kind| &capabilities[kind]["oldestBlock"]), ["0x0", "0x4"]);
}

#[tokio::test]
async fn a_node_that_installs_a_snapshot_answers_with_errors() {
    let mut node = Node::at(0);
    grow(&mut node, 2);
    node.store.staging().begin_replacing().unwrap();
    for (method, params) in [
        ("eth_getTransactionReceipt", json!([hash(&emit(1, 1, 0))])),
        ("eth_getBlockByNumber", json!(["0x1", false])),
        ("eth_getHeaderByHash", json!([B256::ZERO])),
        ("eth_getLogs", json!([range(1, 2)])),
        ("eth_getBalance", json!([Key::of(0).address()])),
    ] {
        assert_eq!(code(&node.reads(), method, params).await, Some(-32002), "{method}");
    }
}

#[tokio::test]
async fn pruning_during_a_request_fails_the_request() {
    let mut node = Node::at(0);
    grow_prunable(&mut node);
    let (api, node, sender) = (node.reads(), Arc::new(Mutex::new(node)), Key::of(0).address());
    for (height, key, method, params) in [
        (1, StoreKey::Account(sender), "eth_getTransactionCount", json!([sender, "0x1"])),
        (2, StoreKey::Receipts(2), "eth_getTransactionReceipt", json!([hash(&emit(1, 1, 0))])),
        (3, StoreKey::Block(3), "eth_getLogs", json!([range(3, 4)])),
    ] {
        let node = Arc::clone(&node);
        let api = interrupted(&api, key, move || {
            block_on(node.lock().engine.prune(Height(height))).unwrap();
            Ok(())
        });
        assert_eq!(code(&api, method, params).await, Some(4444), "{method}");
    }
}

#[tokio::test]
async fn a_rollback_during_a_request_fails_the_request() {
    let sender = Key::of(0).address();
    for (key, method, params, replays) in [
        (StoreKey::Account(sender), "eth_getTransactionCount", json!([sender, "0x3"]), false),
        (StoreKey::Account(sender), "eth_call", json!([{ "from": sender, "to": sender }, "0x3"]), true),
        (StoreKey::Block(2), "eth_getLogs", json!([range(1, 3)]), false),
        (StoreKey::Receipts(3), "eth_getBlockReceipts", json!(["0x3"]), false),
    ] {
        let mut node = Node::at(0);
        grow(&mut node, 3);
        let api = interrupted(&node.reads(), key, move || {
            block_on(node.engine.rollback(Height(1))).unwrap();
            replay(&mut node, 2, if replays { 3 } else { 1 });
            Ok(())
        });
        assert_eq!(code(&api, method, params).await, Some(-32002), "{method}");
    }
}

#[tokio::test]
async fn failed_and_concurrent_polls_deliver_each_event_once() {
    let mut node = Node::at(0);
    let api = configured(&node, |config| config.logs = 2);
    let filter = install(&api, logs_of(json!({}))).await.unwrap();
    grow(&mut node, 3);
    let failing = interrupted(&api, StoreKey::Block(2), || Err(StoreError::Io("no disk".to_owned())));
    assert_eq!(poll(&failing, filter).await.unwrap_err().code, -32603);
    let (first, second) = tokio::join!(poll(&api, filter), poll(&api, filter));
    let mut logs = [first, second, poll(&api, filter).await].map(Result::unwrap).concat();
    logs.sort_unstable();
    assert_eq!(logs, [(1, 0), (2, 0), (3, 0)]);
}

#[tokio::test]
async fn events_continue_after_a_rollback_on_the_same_chain() {
    let mut node = Node::at(0);
    let api = node.reads();
    grow(&mut node, 2);
    let filter = install(&api, logs_of(json!({}))).await.unwrap();
    let mut feed = subscribe(&api, json!(["newHeads"])).unwrap();
    block_on(node.engine.rollback(Height(0))).unwrap();
    assert_eq!(poll(&api, filter).await, Ok(vec![]));
    assert!(feed.next().now_or_never().is_none());
    replay(&mut node, 1, 2);
    node.execute(vec![emit(2, 1, 0)]);
    assert_eq!(poll(&api, filter).await, Ok(vec![(3, 0)]));
    assert_eq!(next_numbers(&mut feed, "number").await, [3]);
}

#[tokio::test]
async fn a_filter_fails_if_reported_blocks_were_replaced() {
    let (mut node, mut other) = (Node::at(0), Node::at(0));
    let api = node.reads();
    let filter = install(&api, logs_of(json!({}))).await.unwrap();
    grow(&mut node, 1);
    assert_eq!(poll(&api, filter).await, Ok(vec![(1, 0)]));
    (0..2).for_each(|nonce| other.execute(vec![emit(nonce, 2, 0)]));
    block_on(node.engine.rollback(Height(0))).unwrap();
    for height in [1, 2] {
        let block = other.store.reader().block(Height(height)).unwrap().unwrap();
        block_on(node.engine.execute_block(block)).unwrap();
    }
    assert!(poll(&api, filter).await.unwrap_err().message.contains("replaced blocks"));
    assert_eq!(poll(&api, filter).await.unwrap_err().message, "filter not found");
    let logs = api.find_logs(&query(range(1, 1))).unwrap();
    assert_eq!(logs.len(), 2, "the cache does not serve the replaced block");
}

/// The status board of a full node that has received the header of block 5.
struct Board;

impl Actor for Board {
    type Context = Context<Self>;
}

impl Handler<GetNodeStatus> for Board {
    type Result = MessageResult<GetNodeStatus>;

    fn handle(&mut self, _: GetNodeStatus, _: &mut Context<Self>) -> Self::Result {
        let sync = Some(SyncView { highest: Height(5), ..SyncView::default() });
        let follow = Some(FollowView { mode: "p2p", sync, max_behind: 2, ..FollowView::default() });
        MessageResult(NodeStatus { follow, ..NodeStatus::default() })
    }
}

#[actix::test]
async fn a_lagging_full_node_reports_that_it_syncs() {
    let mut node = Node::at(1);
    let api = node.reads();
    let mut feed = subscribe(&api, json!(["syncing"])).unwrap();
    let mut notified = async || serde_json::from_str::<Value>(feed.next().await.unwrap()[0].get()).unwrap();
    actix::spawn(api.track_sync(Board.start().recipient()));
    api.horizon.subscribe().changed().await.unwrap();
    node.execute(vec![]);
    let progress = json!({ "startingBlock": "0x1", "currentBlock": "0x2", "highestBlock": "0x5" });
    assert_eq!(api.answer("eth_syncing", json!([])).await.unwrap(), progress);
    assert_eq!(notified().await, json!({ "syncing": true, "status": progress }));
    node.execute(vec![]);
    assert_eq!(api.answer("eth_syncing", json!([])).await.unwrap(), false);
    assert_eq!(notified().await, false);
}

/// Returns a node with one block of `count` transfers, and the hash of the last transfer.
fn transfers(count: u64) -> (Node, B256) {
    let (mut node, key) = (Node::at(0), Key::of(0));
    let transfer = |nonce| Tx(key.transfer(CHAIN_ID, nonce, Address::ZERO, U256::ONE, 2_000_000_000).0);
    node.execute((0..count).map(transfer).collect());
    (node, hash(&transfer(count - 1)))
}

#[test]
fn later_lookups_in_a_block_do_not_read_the_block_again() {
    let (node, last) = transfers(3);
    let api = node.reads();
    let first = api.stored_block(1).unwrap().txs[0];
    assert_eq!(api.transaction_receipt(&first).unwrap().unwrap().transaction_index, Some(0));
    for key in [StoreKey::Block(1), StoreKey::Receipts(1)] {
        let api = interrupted(&api, key, || Err(StoreError::Io("unexpected read".to_owned())));
        let receipt = api.transaction_receipt(&last).unwrap().unwrap();
        assert_eq!((receipt.transaction_index, receipt.gas_used), (Some(2), 21_000));
        assert_eq!(api.transaction(&last).unwrap().unwrap().transaction_index, Some(2));
    }
}

#[tokio::test]
async fn history_that_is_still_fetched_gets_code_4444() {
    let mut node = Node::at(0);
    grow(&mut node, 4);
    // This is the state after a snapshot of block 2, whose records are stored but not verified.
    let mut batch = Batch::default();
    batch.put(Family::KvMeta, baton_evm_engine::state::records::FIRST_VERIFIED, 3_u64.to_be_bytes().to_vec());
    node.store.backend().write(batch).unwrap();
    let api = node.reads();
    for (method, params) in [
        ("eth_getTransactionReceipt", json!([B256::ZERO])),
        ("eth_getTransactionByHash", json!([B256::ZERO])),
        ("eth_getTransactionReceipt", json!([hash(&emit(1, 1, 0))])),
        ("eth_getBlockByNumber", json!(["0x2", false])),
        ("eth_getLogs", json!([range(2, 4)])),
        ("eth_getLogs", json!([{ "fromBlock": "earliest" }])),
    ] {
        assert_eq!(code(&api, method, params).await, Some(4444), "{method}");
    }
    assert_eq!(api.find_logs(&query(range(3, 4))).unwrap().len(), 2);
    // The blocks that a node does not fetch may have the transaction too.
    let at_its_limit = configured(&node, |config| config.history.keep_blocks = 2);
    assert_eq!(code(&at_its_limit, "eth_getTransactionReceipt", json!([B256::ZERO])).await, Some(4444));

    // The backfill also ends at the cluster's floor, whatever the retention.
    let floor = Floor { height: Height(3), ..Floor::default() };
    let command = node.store.reader().in_active_version(Command::Fact(Fact::Floor(floor)));
    let entry = Entry { log_id: log_id(1, 5), payload: Payload::Normal(command) };
    node.store.writer(Box::new(|_| {})).import(&[entry]).unwrap();
    assert_eq!(code(&api, "eth_getTransactionReceipt", json!([B256::ZERO])).await, Some(4444));
    assert_eq!(api.find_logs(&query(json!({ "fromBlock": "earliest" }))).unwrap().len(), 2);
}

/// Prunes the transaction of block 1 as version 0.6.0 does.
pub(super) fn prune_without_marks(node: &Node) {
    let mut batch = Batch::default();
    batch.put(Family::KvMeta, &b"evm_first_block"[..], 2_u64.to_be_bytes().to_vec());
    batch.delete(Family::KvState, StoreKey::Place(hash(&emit(0, 1, 0))).bytes());
    node.store.backend().write(batch).unwrap();
}

#[tokio::test]
async fn later_pruning_does_not_hide_a_gap_in_the_marks() {
    let mut node = Node::at(0);
    grow_prunable(&mut node);
    prune_without_marks(&node);
    block_on(node.engine.prune(Height(3))).unwrap();
    for method in LOOKUPS {
        assert_eq!(code(&node.reads(), method, json!([hash(&emit(0, 1, 0))])).await, Some(4444), "{method}");
    }
}

#[actix::test]
async fn a_wallet_can_wait_at_a_node_that_lacks_marks() {
    let nodes = [(); 2].map(|()| {
        let mut node = Node::at(0);
        grow(&mut node, 2);
        prune_without_marks(&node);
        node
    });
    let (member, _queue) = nodes[0].member(10).await;
    let full = nodes[1].full_node(vec![Box::new(LocalMember(member.clone()))]).await;
    let raw = Key::of(0).transfer(CHAIN_ID, 2, Address::ZERO, U256::ONE, 2_000_000_000);
    let sent = member.answer("eth_sendRawTransaction", json!([raw])).await.unwrap();
    for api in [&member, &full] {
        assert_eq!(api.answer("eth_getTransactionReceipt", json!([sent])).await, Ok(Value::Null));
        assert_eq!(api.answer("eth_getTransactionByHash", json!([sent])).await.unwrap()["hash"], sent);
        assert_eq!(code(api, "eth_getTransactionReceipt", json!([hash(&emit(0, 1, 0))])).await, Some(4444));
    }
}

#[actix::test]
async fn a_wallet_can_wait_at_a_full_node_that_lacks_marks_and_loses_its_members() {
    let nodes = [(); 2].map(|()| {
        let mut node = Node::at(0);
        grow(&mut node, 2);
        prune_without_marks(&node);
        node
    });
    let (member, _queue) = nodes[0].member(10).await;
    let full = nodes[1].full_node(vec![Box::new(LocalMember(member))]).await;
    let raw = Key::of(0).transfer(CHAIN_ID, 2, Address::ZERO, U256::ONE, 2_000_000_000);
    let sent = full.answer("eth_sendRawTransaction", json!([raw])).await.unwrap();

    let alone = nodes[1].api(Submission::Forward(Forward::new(vec![Box::new(Away)])));
    assert_eq!(alone.answer("eth_getTransactionReceipt", json!([sent])).await, Ok(Value::Null));
    assert_eq!(code(&alone, "eth_getTransactionReceipt", json!([hash(&emit(0, 1, 0))])).await, Some(4444));
}

#[tokio::test]
async fn a_new_block_does_not_change_an_open_state() {
    let (mut node, sender) = (Node::at(0), Key::of(0).address());
    grow(&mut node, 1);
    let api = interrupted(&node.reads(), StoreKey::Account(sender), move || {
        node.execute(vec![emit(1, 1, 0)]);
        Ok(())
    });
    for nonce in ["0x1", "0x2"] {
        assert_eq!(api.answer("eth_getTransactionCount", json!([sender, "latest"])).await.unwrap(), nonce);
    }
}

#[test]
fn each_node_reads_code_from_its_store_once() {
    let (api, contract) = (Node::at(0).reads(), alloy_eips::eip4788::BEACON_ROOTS_ADDRESS);
    let code = api.code(contract, None).unwrap();
    let key = StoreKey::Code(keccak256(&code));
    let read =
        |api: &Api| interrupted(api, key, || Err(StoreError::Io("no disk".into()))).code(contract, None);
    assert_eq!(read(&api), Ok(code));
    assert!(read(&Node::at(0).reads()).is_err());
}
