//! Counts the store reads of repeated requests, and tests that no cache outlives its blocks.

use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use alloy_primitives::Address;
use baton_evm_engine::state::tables::Key;
use baton_messages::types::Height;
use baton_ports::engine::Execution;
use baton_storage::{Backend, Batch, Direction, Family, StoreError};
use bytes::Bytes;
use serde_json::json;

use super::Node;
use super::events::{emit, next_numbers, subscribe};
use super::history::interrupted;
use crate::Api;

/// A store that has all values in memory, and counts the reads that could wait for a disk.
pub(super) struct Counted {
    inner: Arc<dyn Backend>,
    reads: AtomicUsize,
}

impl Counted {
    /// Returns the number of reads since the last call.
    pub(super) fn take_reads(&self) -> usize {
        self.reads.swap(0, Ordering::Relaxed)
    }
}

impl Backend for Counted {
    fn get(&self, family: Family, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.reads.fetch_add(1, Ordering::Relaxed);
        self.inner.get(family, key)
    }

    fn get_from_memory(&self, family: Family, key: &[u8], max_bytes: usize) -> Option<Option<Bytes>> {
        let value = self.inner.get(family, key).ok()?;
        value.as_ref().is_none_or(|value| value.len() <= max_bytes).then_some(value)
    }

    fn first_from_memory(
        &self,
        family: Family,
        range: (Bound<&[u8]>, Bound<&[u8]>),
        max_bytes: usize,
    ) -> Option<Option<(Bytes, Bytes)>> {
        let first = self.inner.scan(family, range, Direction::Forward, 1).ok()?.pop();
        first.as_ref().is_none_or(|(_, value)| value.len() <= max_bytes).then_some(first)
    }

    fn scan(
        &self,
        family: Family,
        range: (Bound<&[u8]>, Bound<&[u8]>),
        direction: Direction,
        limit: usize,
    ) -> Result<Vec<(Bytes, Bytes)>, StoreError> {
        self.reads.fetch_add(1, Ordering::Relaxed);
        self.inner.scan(family, range, direction, limit)
    }

    fn write(&self, _: Batch) -> Result<(), StoreError> {
        unreachable!("the API only reads")
    }

    fn sync(&self) -> Result<(), StoreError> {
        unreachable!("the API only reads")
    }
}

pub(super) fn counted(node: &Node) -> (Api, Arc<Counted>) {
    let store = Arc::new(Counted { inner: node.store.backend(), reads: AtomicUsize::new(0) });
    (Api { backend: store.clone(), ..node.reads() }, store)
}

/// Replaces the executed blocks of `node` with those of `other`.
async fn replace_chain(node: &mut Node, other: &Node) {
    node.engine.rollback(Height(0)).await.unwrap();
    for height in 1..=other.reads().head() {
        let block = other.store.reader().block(Height(height)).unwrap().unwrap();
        node.engine.execute_block(block).await.unwrap();
    }
}

#[tokio::test]
async fn a_repeated_fee_history_takes_three_store_reads() {
    let node = Node::at(10);
    let (api, store) = counted(&node);
    for percentiles in [json!([]), json!([20])] {
        api.answer("eth_feeHistory", json!([10, "latest", percentiles])).await.unwrap();
        assert!(store.take_reads() > 20);
    }
    for params in [json!([10, "latest", [20]]), json!([5, "0x9", [0, 33.3, 100]]), json!([1, "0xa"])] {
        let uncached = node.reads().answer("eth_feeHistory", params.clone()).await.unwrap();
        assert_eq!(api.answer("eth_feeHistory", params).await.unwrap(), uncached);
        assert_eq!(store.take_reads(), 3, "two for the first kept block, one for the newest hash");
    }
}

#[tokio::test]
async fn the_fee_history_forgets_replaced_blocks() {
    let mut node = Node::at(3);
    let mut other = Node::at(0);
    (0..3).for_each(|_| other.execute(vec![]));
    let history = async |api: &Api| api.answer("eth_feeHistory", json!([3, "0x3", [50]])).await.unwrap();
    let api = node.reads();
    let expected = history(&other.reads()).await;
    assert_ne!(history(&api).await, expected);
    replace_chain(&mut node, &other).await;
    assert_eq!(history(&api).await, expected);
}

#[tokio::test]
async fn the_fee_history_forgets_pruned_blocks() {
    let mut node = Node::at(0);
    node.execute(vec![emit(0, 1, 0)]);
    (1..259).for_each(|_| node.execute(vec![]));
    let api = node.reads();
    let code = async |percentiles: &[u8]| {
        api.answer("eth_feeHistory", json!([5, "0x5", percentiles])).await.err().map(|error| error.code)
    };
    assert_eq!(code(&[50]).await, None);
    node.store.filler().prune(Height(3)).await.unwrap();
    assert_eq!([code(&[50]).await, code(&[]).await], [Some(4444), None]);
    node.engine.set_final(Height(259)).await.unwrap();
    node.engine.prune(Height(3)).await.unwrap();
    assert_eq!(code(&[]).await, Some(4444));
}

#[tokio::test]
async fn prices_and_estimates_do_not_read_the_newest_block() {
    let api = Node::at(1).reads();
    api.answer("eth_gasPrice", json!([])).await.unwrap();
    let api = interrupted(&api, Key::Block(1), || Err(StoreError::Io("unexpected read".to_owned())));
    for method in ["eth_gasPrice", "eth_maxPriorityFeePerGas", "eth_baseFee", "eth_estimateGas"] {
        api.answer(method, json!([{}])).await.expect(method);
    }
}

#[tokio::test]
async fn equal_subscriptions_read_a_block_once() {
    let mut node = Node::at(0);
    let (api, store) = counted(&node);
    let pairs = [("newHeads", "stateRoot"), ("logs", "logIndex"), ("transactionReceipts", "status")]
        .map(|(kind, field)| (field, [(); 2].map(|()| subscribe(&api, json!([kind])).unwrap())));
    node.execute(vec![emit(0, 2, 0)]);
    for (field, [mut first, mut second]) in pairs {
        let expected = json!(first.next().await.unwrap());
        assert!(expected.to_string().contains(field) && store.take_reads() > 0);
        assert_eq!(json!(second.next().await.unwrap()), expected);
        assert_eq!(store.take_reads(), 0, "{field}");
    }
}

#[tokio::test]
async fn a_subscription_skips_a_block_by_its_bloom() {
    let mut node = Node::at(0);
    let (api, store) = counted(&node);
    let second_emitter: Address = baton_evm_engine::dev::Key::of(0).address().create(1);
    let mut feed = subscribe(&api, json!(["logs", { "address": second_emitter }])).unwrap();
    node.execute(vec![emit(0, 1, 0)]);
    assert!(feed.read().await.unwrap().is_empty());
    assert_eq!(store.take_reads(), 0);
    node.execute(vec![emit(1, 1, 0)]);
    node.execute(vec![]);
    assert_eq!(next_numbers(&mut feed, "blockNumber").await, [2]);
}

#[tokio::test]
async fn subscriptions_share_no_chunk_of_a_replaced_block() {
    let [mut node, mut other] = [Node::at(0), Node::at(0)];
    let api = node.reads();
    let [mut early, mut late] = [(); 2].map(|()| subscribe(&api, json!(["logs"])).unwrap());
    node.execute(vec![emit(0, 1, 0)]);
    other.execute(vec![emit(0, 2, 0)]);
    assert_eq!(next_numbers(&mut early, "logIndex").await, [0]);
    replace_chain(&mut node, &other).await;
    assert_eq!(next_numbers(&mut late, "logIndex").await, [0, 1]);
}
