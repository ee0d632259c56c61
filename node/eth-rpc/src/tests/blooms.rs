//! Compares log queries that use the bloom index with a plain scan of the receipts.

use std::ops::Bound;

use alloy_consensus::TxEip1559;
use alloy_primitives::{B256, TxKind, keccak256};
use alloy_rpc_types_eth::Filter;
use baton_evm_engine::dev::Key;
use baton_evm_engine::dev::blocks::CHAIN_ID;
use baton_evm_engine::state::records::FIRST_VERIFIED;
use baton_evm_engine::state::tables::Key as StoreKey;
use baton_messages::types::{Height, Tx};
use baton_ports::engine::Execution;
use baton_storage::{Batch, Direction, Family, StoreError};
use bytes::Bytes;
use futures::executor::block_on;
use serde_json::json;

use super::Node;
use super::events::{query, range};
use super::history::interrupted;
use crate::Api;
use crate::blooms::Candidates;
use crate::blooms::follow::Indexer;
use crate::blooms::section::SECTION_BLOCKS;

/// The head of the test chains, which have three full sections.
const HEAD: u64 = 3 * SECTION_BLOCKS + 12;

/// Creates a chain in which about every third block has a log with two topics.
fn chain(seed: u8) -> Node {
    let (mut node, mut nonces, mut random) = (Node::at(0), 0.., B256::repeat_byte(seed));
    for _ in 0..HEAD {
        random = keccak256(random);
        let tx = (random[0] < 85).then(|| {
            // PUSH1 topic, PUSH1 topic, PUSH0, PUSH0, LOG2.
            let input = [0x60, random[1] % 6, 0x60, random[2] % 6, 0x5f, 0x5f, 0xa2].into();
            let (chain_id, max_fee_per_gas, to) = (CHAIN_ID, 10_000_000_000, TxKind::Create);
            let (nonce, gas_limit) = (nonces.next().unwrap(), 100_000);
            TxEip1559 { chain_id, nonce, gas_limit, max_fee_per_gas, to, input, ..Default::default() }
        });
        node.execute(tx.into_iter().map(|tx| Tx(Key::of(0).raw(tx).0)).collect());
    }
    node
}

/// Replaces the executed blocks by those of another chain.
fn replace(node: &mut Node, other: &Node) {
    block_on(node.engine.rollback(Height(0))).unwrap();
    for height in 1..=HEAD {
        let block = other.store.reader().block(Height(height)).unwrap().unwrap();
        block_on(node.engine.execute_block(block)).unwrap();
    }
}

fn catch_up(api: &Api, indexer: Indexer) -> Indexer {
    match indexer.step(api).unwrap() {
        (indexer, true) => catch_up(api, indexer),
        (indexer, false) => indexer,
    }
}

/// Returns the blocks that a query for an unused topic has to read.
fn unindexed(api: &Api) -> Vec<u64> {
    let mut candidates = Candidates::new(api, &query(json!({ "topics": [B256::repeat_byte(9)] })));
    (0..=api.head()).filter(|block| candidates.seek(*block).unwrap() == *block).collect()
}

fn keys(api: &Api) -> Vec<Bytes> {
    let range = (Bound::Included(&b"l"[..]), Bound::Excluded(&b"m"[..]));
    let stored = api.backend.scan(Family::KvState, range, Direction::Forward, usize::MAX).unwrap();
    stored.into_iter().map(|(key, _)| key).collect()
}

/// Checks seeded queries within the blocks `first..=HEAD`.
fn assert_equals_scan(api: &Api, first: u64) {
    let mut all = vec![];
    for number in first..=HEAD {
        let receipts = baton_evm_engine::state::records::receipts(api.backend.as_ref(), number).unwrap();
        all.extend(receipts.into_iter().flatten().flat_map(|receipt| receipt.logs).map(|log| (number, log)));
    }
    let mut matches = 0;
    for seed in 0..60 {
        let random = keccak256([seed]);
        let (from, to) = (first + u64::from(random[0] % 40), HEAD - u64::from(random[1] % 20));
        let some = |at: usize| random[at + 1..].iter().take(usize::from(random[at] % 3));
        let topics = |at| some(at).map(|byte| B256::with_last_byte(byte % 7)).collect::<Vec<_>>();
        let mut criteria = range(from, to);
        criteria["topics"] = json!([topics(2), topics(5)]);
        criteria["address"] =
            some(8).map(|byte| json!(all[usize::from(*byte) % all.len()].1.address)).collect();
        let filter: Filter = serde_json::from_value(criteria.clone()).unwrap();
        let mut expected = all.clone();
        expected.retain(|(number, log)| (from..=to).contains(number) && filter.matches(log));
        let found = api.find_logs(&query(criteria)).unwrap().into_iter();
        let found: Vec<_> = found.map(|log| (log.block_number.unwrap(), log.inner)).collect();
        assert_eq!(found, expected, "seed {seed}");
        matches += found.len();
    }
    assert!(matches > 20, "{matches}");
}

#[test]
fn queries_equal_a_scan_in_every_state_of_the_index() {
    let node = chain(1);
    let api = node.reads();
    let (indexer, _) = Indexer::default().step(&api).unwrap();
    assert_equals_scan(&api, 0);
    catch_up(&api, indexer);
    assert!(unindexed(&api).is_empty());
    assert_equals_scan(&api, 0);
    assert_eq!(unindexed(&node.reads()), Vec::from_iter(3 * SECTION_BLOCKS..=HEAD), "after a restart");

    let empty = (1..).find(|number| api.stored_block(*number).unwrap().txs.is_empty()).unwrap();
    let failing = interrupted(&api, StoreKey::Block(empty), || Err(StoreError::Io("unexpected read".into())));
    assert!(failing.find_logs(&query(range(0, HEAD))).is_ok());

    let mut batch = Batch::default();
    keys(&api).into_iter().skip(1).step_by(2).for_each(|key| batch.delete(Family::KvState, key));
    api.backend.write(batch).unwrap();
    assert_equals_scan(&api, 0);
}

#[test]
fn sections_of_replaced_blocks_are_ignored_and_rebuilt() {
    let (mut node, other) = (chain(2), chain(3));
    let api = node.reads();
    let indexer = catch_up(&api, Indexer::default());
    catch_up(&other.reads(), Indexer::default());
    let expected = keys(&other.reads());
    let first = api.find_logs(&query(range(0, HEAD))).unwrap()[0].block_number.unwrap();
    let racing = interrupted(&api, StoreKey::Block(first), move || {
        replace(&mut node, &other);
        Ok(())
    });
    assert_eq!(racing.find_logs(&query(range(0, HEAD))).unwrap_err().code, -32002);
    assert_equals_scan(&api, 0);
    catch_up(&api, indexer);
    assert!(unindexed(&api).is_empty());
    assert_eq!(keys(&api), expected);
    assert_equals_scan(&api, 0);
}

#[test]
fn the_index_follows_new_blocks_and_pruning() {
    let (mut node, first) = (chain(4), SECTION_BLOCKS + 4);
    let api = node.reads();
    let indexer = catch_up(&api, Indexer::default());
    (HEAD..first + 256).for_each(|_| node.execute(vec![]));
    block_on(node.engine.set_final(Height(HEAD))).unwrap();
    block_on(node.engine.prune(Height(first - 1))).unwrap();
    assert_eq!(api.find_logs(&query(range(first - 1, HEAD))).unwrap_err().code, 4444);
    catch_up(&api, indexer);
    assert_eq!(keys(&api)[0][1..], 1_u64.to_be_bytes());
    assert_eq!(unindexed(&api), Vec::from_iter(0..SECTION_BLOCKS));
    assert_equals_scan(&api, first);
}

#[test]
fn the_index_follows_the_backfill_after_a_snapshot() {
    let api = chain(5).reads();
    let mut indexer = catch_up(&api, Indexer::default());
    let mut batch = Batch::default();
    keys(&api).into_iter().for_each(|key| batch.delete(Family::KvState, key));
    for (first, sections) in [(HEAD, 3), (SECTION_BLOCKS + 1, 2), (1, 0)] {
        batch.put(Family::KvMeta, FIRST_VERIFIED, first.to_be_bytes().to_vec());
        api.backend.write(std::mem::take(&mut batch)).unwrap();
        indexer = catch_up(&api, indexer);
        assert_eq!(unindexed(&api), Vec::from_iter(0..sections * SECTION_BLOCKS));
    }
    assert_equals_scan(&api, 0);
}
