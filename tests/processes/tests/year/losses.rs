//! Checks that no block, receipt or transaction is lost, against the year's own record of what the nodes have served.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::{B256, keccak256};
use serde_json::{Value, json};

use crate::clients::{self, FORCER, Nonces};
use crate::endurance::FAULTS_PER_HOUR;
use crate::hosts::{Host, Role};
use crate::progress::{first_block, transfer_hold};
use crate::script::Feature;
use crate::settings::ARCHIVE;
use crate::year::Year;

/// A check reads every new block again, and one in this many of the older ones.
const SAMPLE_INTERVAL_BLOCKS: u64 = 8;
/// Limits that sample on a long chain.
const MAX_SAMPLED_BLOCKS: u64 = 256;
const MAX_BATCH_REQUESTS: usize = 200;
/// The JSON-RPC error for a block that the node has removed.
const PRUNED: i64 = 4444;

#[derive(Clone, Debug, PartialEq, Eq)]
struct Block {
    hash: String,
    txs: Vec<B256>,
}

impl Block {
    fn of(reply: &Value) -> Option<Self> {
        let txs = serde_json::from_value(reply["transactions"].clone()).ok()?;
        Some(Self { hash: reply["hash"].as_str()?.to_owned(), txs })
    }
}

/// The heights that a node had at the last check.
#[derive(Clone, Copy)]
pub struct Served {
    pub first: u64,
    pub last: u64,
    /// The height from which a transfer has held the blocks.
    pub held_from: Option<u64>,
}

#[derive(Default)]
pub struct Ledger {
    /// The final Ethereum blocks.
    blocks: RefCell<BTreeMap<u64, Block>>,
    txs: RefCell<BTreeSet<B256>>,
    /// The number of each account's transfers that were found in `txs`.
    found_transfers: RefCell<BTreeMap<usize, u64>>,
    /// A host's entry ends with its disk.
    pub served: RefCell<BTreeMap<Host, Served>>,
    /// The `node.keep_blocks` at the last check.
    checked_keep_blocks: Cell<Option<u64>>,
}

impl Ledger {
    fn observe(&self, host: Host, height: u64, block: &Block) {
        let mut blocks = self.blocks.borrow_mut();
        if let Some(known) = blocks.get(&height) {
            assert!(known == block, "P13: {host} serves {block:?} at {height}, where {known:?} was served");
            return;
        }
        for tx in &block.txs {
            assert!(self.txs.borrow_mut().insert(*tx), "P3: {tx} is mined again in block {height}");
        }
        blocks.insert(height, block.clone());
    }
}

impl Year {
    /// Checks that every node serves the blocks and receipts up to `height` that it has served or claims, and should keep.
    pub async fn check_blocks(&self, height: u64) {
        // A node may have pruned by the former retention until its restart.
        let former = self.ledger.checked_keep_blocks.replace(Some(self.keep_blocks));
        let keep_blocks = former.unwrap_or(self.keep_blocks).min(self.keep_blocks);
        for host in self.hosts().into_iter().filter(|host| host.role != Role::Witness) {
            self.check_blocks_of(host, height, self.prunes(host).then_some(keep_blocks)).await;
        }
    }

    async fn check_blocks_of(&self, host: Host, height: u64, keep_blocks: Option<u64>) {
        let must_have_all = host.role == Role::Full && keep_blocks.is_none() && !self.is_explorer(host);
        let is_complete = |status: &Value| {
            let wanted = if must_have_all { Some(1) } else { status["history"]["wanted"].as_u64() };
            first_block(status).is_some_and(|first| Some(first) <= wanted)
        };
        let status = self.expect(host, "fetch the blocks that it should keep", is_complete).await;
        let claimed = first_block(&status).expect("the history is complete").max(1);
        let before = self.ledger.served.borrow().get(&host).copied();
        let before = before.unwrap_or(Served { first: claimed, last: 0, held_from: None });
        let kept_from = |tip: u64| keep_blocks.map_or(1, |blocks| tip.saturating_sub(blocks) + 1);
        let first = claimed.min(before.first).max(kept_from(height));
        let interval = SAMPLE_INTERVAL_BLOCKS.max(height.saturating_sub(first) / MAX_SAMPLED_BLOCKS);
        let is_sampled = |number: &u64| {
            *number == first || *number > before.last || (*number + self.step as u64).is_multiple_of(interval)
        };
        let mut missing = self.read_blocks(host, (first..=height).filter(is_sampled).collect()).await;
        // The node has continued to prune during the reads.
        let owed_from = kept_from(self.height(host).await);
        missing.retain(|number| *number >= owed_from);
        if let Some((lowest, highest)) = missing.first().zip(missing.last()) {
            self.fail(host, &format!("serve its blocks and receipts from {lowest} to {highest}")).await;
        }
        let served = Served { first: claimed, last: height, held_from: transfer_hold(&status) };
        self.ledger.served.borrow_mut().insert(host, served);
    }

    /// Compares blocks and their receipts with the ledger. Returns the heights at which the node lacks either.
    async fn read_blocks(&self, host: Host, heights: Vec<u64>) -> BTreeSet<u64> {
        let mut missing = BTreeSet::new();
        let mut txs: Vec<(u64, String, B256)> = vec![];
        let requests: Vec<_> = heights.iter().map(|height| json!([format!("{height:#x}"), false])).collect();
        let replies = self.look_up(host, "eth_getBlockByNumber", &requests).await;
        for (height, reply) in heights.into_iter().zip(replies) {
            let Some(block) = Block::of(&reply) else {
                missing.insert(height);
                continue;
            };
            self.ledger.observe(host, height, &block);
            txs.extend(block.txs.iter().map(|tx| (height, block.hash.clone(), *tx)));
        }
        let requests: Vec<_> = txs.iter().map(|(_, _, tx)| json!([tx])).collect();
        let receipts = self.look_up(host, "eth_getTransactionReceipt", &requests).await;
        for ((height, hash, tx), receipt) in txs.into_iter().zip(receipts) {
            if receipt.is_null() {
                missing.insert(height);
            } else {
                assert!(receipt["blockHash"] == hash, "P12: {tx} is in {hash}, but {host} serves {receipt}");
            }
        }
        missing
    }

    /// Returns one result per request, or null where the node reports that it lacks the data.
    async fn look_up(&self, host: Host, method: &str, requests: &[Value]) -> Vec<Value> {
        let (eth, mut results) = (self.network.eth(host), vec![]);
        for batch in requests.chunks(MAX_BATCH_REQUESTS) {
            let ask = async || {
                let replies = eth.batch(method, batch).await.into_iter().map(|reply| match reply {
                    Err(error) if error.code == PRUNED => Some(Value::Null),
                    reply => reply.ok(),
                });
                replies.collect::<Option<Vec<_>>>()
            };
            results.extend(self.wait_for(&format!("{host} to answer {method}"), ask).await);
        }
        results
    }

    /// Checks that the ledger has these transfers and all forced ones. It refuses a second copy itself.
    pub fn check_transactions(&self, acknowledged: Nonces) {
        let mined = self.ledger.txs.borrow();
        for (account, count) in acknowledged.into_iter().enumerate().chain([(FORCER, self.forced_txs)]) {
            let found = self.ledger.found_transfers.borrow_mut().insert(account, count);
            for nonce in found.unwrap_or(0)..count {
                let hash = keccak256(clients::transfer(account, nonce));
                assert!(mined.contains(&hash), "P3: transfer {nonce} of account {account} is in no block");
            }
        }
    }

    /// Returns the archive's head, or null while there is no archive or it is away.
    pub fn archive_head(&self) -> Value {
        let text = std::fs::read(self.sh.path(ARCHIVE).join("head.json")).unwrap_or_default();
        serde_json::from_slice(&text).unwrap_or_default()
    }

    /// Checks that the archive has every block up to `height`.
    pub async fn check_archive(&self, height: u64) {
        if !self.script.has(Feature::Archive) {
            return;
        }
        let is_whole = |_: &Value| {
            let head = self.archive_head();
            head["first"] == 1 && head["last"].as_u64() >= Some(height)
        };
        self.expect(self.leader().await, "bring all blocks into the archive", is_whole).await;
        // The command reads the whole chain, which a run of days cannot afford every minute.
        if self.step < FAULTS_PER_HOUR || self.step.is_multiple_of(FAULTS_PER_HOUR) {
            self.insist(&format!("baton backup verify {ARCHIVE}")).await;
        }
    }
}
