//! Tests log queries, filters and subscriptions on a node that has its whole history.

use std::time::Duration;

use alloy_consensus::TxEip1559;
use alloy_primitives::{Address, B256, TxKind, U64, U256};
use alloy_rpc_types_eth::Log;
use baton_evm_engine::dev::Key;
use baton_evm_engine::dev::blocks::CHAIN_ID;
use baton_messages::types::{Height, Tx};
use baton_ports::engine::Execution;
use futures::FutureExt;
use serde_json::{Value, json};

use super::Node;
use super::limits::as_client;
use crate::error::RpcError;
use crate::filters::Criteria;
use crate::log_query::LogQuery;
use crate::params::Params;
use crate::subscriptions::Feed;
use crate::{Api, Config, Server};

/// Returns a transaction that emits `count` logs, each with `bytes` bytes of data.
pub(super) fn emit(nonce: u64, count: u16, bytes: u16) -> Tx {
    let ([count_high, count_low], [bytes_high, bytes_low]) = (count.to_be_bytes(), bytes.to_be_bytes());
    // PUSH2 count; loop: PUSH2 bytes, PUSH0, LOG0; decrement; repeat unless zero.
    let head = [0x61, count_high, count_low, 0x5b, 0x61, bytes_high, bytes_low, 0x5f, 0xa0];
    let input = [head, [0x60, 0x01, 0x90, 0x03, 0x80, 0x60, 0x03, 0x57, 0x00]].concat().into();
    let gas_limit = 100_000 + u64::from(count) * (420 + 8 * u64::from(bytes));
    let (chain_id, max_fee_per_gas, to) = (CHAIN_ID, 10_000_000_000, TxKind::Create);
    Tx(Key::of(0)
        .raw(TxEip1559 { chain_id, nonce, gas_limit, max_fee_per_gas, to, input, ..Default::default() })
        .0)
}

/// Returns a read-only API with modified settings.
pub(super) fn configured(node: &Node, change: impl FnOnce(&mut Config)) -> Api {
    let api = node.reads();
    let mut config = Config::clone(&api.config);
    change(&mut config);
    Api { config: config.into(), ..api }
}

pub(super) fn query(criteria: Value) -> LogQuery {
    serde_json::from_value(criteria).unwrap()
}

pub(super) fn range(from: u64, to: u64) -> Value {
    json!({ "fromBlock": U64::from(from), "toBlock": U64::from(to) })
}

pub(super) fn subscribe(api: &Api, params: Value) -> Result<Feed, RpcError> {
    api.subscription(Params::new(params).unwrap())
}

pub(super) async fn install(api: &Api, criteria: Criteria) -> Result<U256, RpcError> {
    Server::Embedded(api.clone()).install_filter(criteria).await
}

pub(super) fn logs_of(criteria: Value) -> Criteria {
    Criteria::Logs(Box::new(query(criteria)))
}

pub(super) async fn changes(api: &Api, id: U256) -> Result<Value, RpcError> {
    api.answer("eth_getFilterChanges", json!([id])).await
}

/// Polls a log filter, and returns the block number and log index of each log.
pub(super) async fn poll(api: &Api, id: U256) -> Result<Vec<(u64, u64)>, RpcError> {
    let logs: Vec<Log> = serde_json::from_value(changes(api, id).await?).unwrap();
    Ok(logs.iter().map(|log| (log.block_number.unwrap(), log.log_index.unwrap())).collect())
}

/// Returns the given field of each notification in the feed's next chunk.
pub(super) async fn next_numbers(feed: &mut Feed, field: &str) -> Vec<u64> {
    let chunk = tokio::time::timeout(Duration::from_secs(60), feed.next()).await.unwrap().unwrap();
    let results = chunk.iter().map(|result| serde_json::from_str::<Value>(result.get()).unwrap());
    results.map(|result| serde_json::from_value::<U64>(result[field].clone()).unwrap().to()).collect()
}

/// Creates a chain whose blocks contain the given numbers of logs.
fn chain(counts: &[u16], bytes: u16) -> Node {
    let mut node = Node::at(0);
    (0..).zip(counts).for_each(|(nonce, count)| node.execute(vec![emit(nonce, *count, bytes)]));
    node
}

/// Reads the blocks `1..=last` as a client that follows the ranges in errors. Returns each response's length.
fn follow_suggestions(api: &Api, last: u64) -> Vec<usize> {
    let (mut from, mut lengths) = (1, vec![]);
    while from <= last {
        let Err(error) = api.find_logs(&query(range(from, last))).map(|logs| lengths.push(logs.len())) else {
            break;
        };
        let data = error.data.unwrap();
        let to: u64 = serde_json::from_value::<U64>(data["to"].clone()).unwrap().to();
        assert_eq!(data["from"], json!(U64::from(from)));
        assert!(error.message.ends_with(&format!("[{from:#x}, {to:#x}].")), "{}", error.message);
        lengths.push(api.find_logs(&query(range(from, to))).unwrap().len());
        from = to + 1;
    }
    lengths
}

#[tokio::test]
async fn a_log_range_beyond_the_head_is_an_error() {
    let api = chain(&[1, 1], 0).reads();
    let logs = async |criteria| api.answer("eth_getLogs", json!([criteria])).await;
    assert_eq!(logs(range(1, 2)).await.unwrap().as_array().unwrap().len(), 2);
    for beyond in [range(1, 3), range(0xff_ffff, 0xff_ffff), range(0, u64::MAX >> 1)] {
        let error = logs(beyond).await.unwrap_err();
        assert_eq!((error.code, &*error.message), (-32602, "block range extends beyond current head block"));
    }
    assert_eq!(logs(json!({ "fromBlock": "0x3" })).await.unwrap_err().code, -32602);
    let id = install(&api, logs_of(range(1, 3))).await.unwrap();
    assert_eq!(api.answer("eth_getFilterLogs", json!([id])).await.unwrap_err().code, -32602);
}

#[test]
fn each_log_limit_names_a_range_that_works() {
    let node = chain(&[4, 4, 4, 30, 1], 1_000);
    let lengths = |change: fn(&mut Config)| follow_suggestions(&configured(&node, change), 5);
    assert_eq!(lengths(|_| {}), [43]);
    assert_eq!(lengths(|config| config.logs = 8), [8, 4, 30, 1]);
    assert_eq!(lengths(|config| config.answer_bytes = 20_000), [8, 4, 30, 1]);
    assert_eq!(lengths(|config| config.log_blocks = 1), [8, 34, 1]);
    assert_eq!(lengths(|config| config.history.search_timeout = Duration::ZERO), [4, 4, 4, 30, 1]);
}

#[tokio::test]
async fn a_block_above_all_limits_is_readable_in_every_way() {
    let mut node = Node::at(0);
    let api = configured(&node, |config| (config.logs, config.answer_bytes) = (1_000, 2_000_000));
    let filter = install(&api, logs_of(json!({}))).await.unwrap();
    let mut feed = subscribe(&api, json!(["logs"])).unwrap();
    node.execute(vec![emit(0, 4_998, 0), emit(1, 2, 60_000)]);

    let (mut notified, mut polled) = (vec![], vec![]);
    while notified.len() < 5_000 {
        let chunk = next_numbers(&mut feed, "logIndex").await;
        assert!((1..200).contains(&chunk.len()), "{}", chunk.len());
        notified.extend(chunk);
    }
    assert!(notified.into_iter().eq(0..5_000));
    for _ in 0..5 {
        polled.extend(poll(&api, filter).await.unwrap());
    }
    assert!(polled.into_iter().eq((0..5_000).map(|index| (1, index))));
    assert_eq!(poll(&api, filter).await, Ok(vec![]));

    let logs = api.find_logs(&query(range(0, 1))).unwrap();
    let receipts = api.receipts(&api.stored_block(1).unwrap()).unwrap();
    assert!(logs.iter().eq(receipts.iter().flat_map(|receipt| receipt.inner.logs())));
    let last = api.transaction_receipt(&logs[4_999].transaction_hash.unwrap()).unwrap().unwrap();
    assert_eq!(last.inner.logs(), &logs[4_998..]);
}

#[tokio::test]
async fn a_filter_reports_only_new_logs_within_its_bounds() {
    let mut node = chain(&[1], 0);
    let api = node.reads();
    let mut filters = vec![];
    for (criteria, expected) in [
        (range(0, 1), vec![]),
        (range(0, 2), vec![(2, 0)]),
        (range(3, 3), vec![(3, 0)]),
        (json!({ "fromBlock": "0x0" }), vec![(2, 0), (3, 0), (4, 0)]),
        (json!({ "address": Address::ZERO }), vec![]),
    ] {
        filters.push((install(&api, logs_of(criteria)).await.unwrap(), expected));
    }
    let finalized = install(&api, logs_of(json!({ "toBlock": "finalized" }))).await.unwrap();
    (1..4).for_each(|nonce| node.execute(vec![emit(nonce, 1, 0)]));
    for (filter, expected) in filters {
        assert_eq!(poll(&api, filter).await, Ok(expected));
    }
    assert_eq!(poll(&api, finalized).await, Ok(vec![]));
    futures::executor::block_on(node.engine.set_final(Height(3))).unwrap();
    assert_eq!(poll(&api, finalized).await, Ok(vec![(2, 0), (3, 0)]));
    assert_eq!(install(&api, logs_of(range(9, 8))).await.unwrap_err().code, -32602);
}

#[tokio::test]
async fn a_backlog_of_blocks_comes_in_bounded_parts() {
    let mut node = Node::at(0);
    let api = configured(&node, |config| config.logs = 25);
    let filter = install(&api, Criteria::Blocks).await.unwrap();
    let mut feed = subscribe(&api, json!(["newHeads"])).unwrap();
    assert!(feed.next().now_or_never().is_none());
    (0..40).for_each(|_| node.execute(vec![]));
    let hashes: Vec<B256> = (1..=40).map(|number| api.stored_block(number).unwrap().hash).collect();
    for part in hashes.chunks(25) {
        assert_eq!(changes(&api, filter).await, Ok(json!(part)));
    }
    let mut numbers = next_numbers(&mut feed, "number").await;
    assert!(numbers.len() < 40);
    while numbers.len() < 40 {
        numbers.extend(next_numbers(&mut feed, "number").await);
    }
    assert!(numbers.into_iter().eq(1..=40));
}

#[tokio::test(start_paused = true)]
async fn filters_are_limited_per_client_until_they_expire() {
    let api = configured(&Node::at(0), |config| config.history.filters_per_client = 2);
    let limited = as_client(&Server::Embedded(api.clone()), 1);
    let first = limited.install_filter(Criteria::Blocks).await.unwrap();
    let polled = limited.install_filter(Criteria::Pending { full: false }).await.unwrap();
    assert_eq!(limited.install_filter(logs_of(json!({}))).await.unwrap_err().code, -32005);
    assert!(as_client(&Server::Embedded(api.clone()), 2).install_filter(Criteria::Blocks).await.is_ok());
    assert_eq!(api.answer("eth_uninstallFilter", json!([first])).await, Ok(json!(true)));
    let idle = limited.install_filter(Criteria::Blocks).await.unwrap();
    for _ in 0..2 {
        tokio::time::advance(Duration::from_secs(200)).await;
        assert!(changes(&api, polled).await.is_ok());
    }
    assert!(
        limited.install_filter(Criteria::Blocks).await.is_ok()
            && limited.install_filter(Criteria::Blocks).await.is_err()
    );
    assert_eq!(changes(&api, idle).await.unwrap_err().message, "filter not found");
    for _ in 0..3 {
        assert!(install(&api, Criteria::Blocks).await.is_ok(), "the node itself is exempt");
    }
}

#[tokio::test]
async fn criteria_are_limited_per_filter_and_in_total() {
    let api = Node::at(0).reads();
    let words = |count: u64| (0..count).map(|number| B256::from(U256::from(number))).collect::<Vec<_>>();
    let addresses = |count| words(count).into_iter().map(Address::from_word).collect::<Vec<_>>();
    for large in [json!({ "address": addresses(1_001) }), json!({ "topics": [null, words(1_001)] })] {
        let error = install(&api, logs_of(large.clone())).await.unwrap_err();
        assert_eq!(error.message, "exceed max addresses or topics per search position");
        assert_eq!(subscribe(&api, json!(["logs", large])).unwrap_err(), error);
    }
    let largest = query(json!({ "address": addresses(1_000), "topics": vec![words(1_000); 4] }));
    let largest = || Criteria::Logs(Box::new(largest.clone()));
    let mut installed: Vec<U256> = vec![];
    for _ in 0..300 {
        installed.extend(install(&api, largest()).await.ok());
    }
    assert_eq!(installed.len(), 200);
    assert!(install(&api, logs_of(json!({ "address": addresses(16) }))).await.is_ok());
    assert_eq!(api.answer("eth_uninstallFilter", json!([installed[0]])).await, Ok(json!(true)));
    assert!(install(&api, largest()).await.is_ok());
}
