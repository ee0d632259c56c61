//! Celestia's rules for the simulated DA layer: tokens, a gas limit, and a mempool that expires by height.
//!
//! The test makes each block, so the network halts when it makes none.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::time::Duration;

use baton_messages::da::{Blob, DaError, Namespace};
use baton_messages::types::{DaHeight, Hash};
use baton_ports::da_cost::Pricing;
use uuid::Uuid;

use super::Ledger;

#[derive(Debug, Default)]
pub(super) struct Mempool {
    ttl_blocks: u64,
    max_gas: u64,
    read_only: BTreeSet<Uuid>,
    /// Number of blocks that pass over a new submission.
    delay_blocks: u64,
    /// By submission number: the heights that may include it, its poster and its blobs.
    waiting: BTreeMap<u64, (RangeInclusive<u64>, Uuid, Vec<Blob>)>,
    /// The submission number of each transaction with a timeout height.
    transactions: BTreeMap<Hash, u64>,
}

impl Ledger {
    /// Makes submissions of at most `max_gas` wait for [`Self::seal_block`], for up to `ttl_blocks` blocks.
    pub fn use_mempool(&self, ttl_blocks: u64, max_gas: u64) {
        self.lock().mempool = Some(Mempool { ttl_blocks, max_gas, ..Mempool::default() });
    }

    /// Sets the machines whose tokens may not post to the mempool, by their storage UUIDs.
    pub fn set_read_only(&self, machines: impl IntoIterator<Item = Uuid>) {
        if let Some(mempool) = &mut self.lock().mempool {
            mempool.read_only = machines.into_iter().collect();
        }
    }

    /// Appends a block with all waiting submissions that have not expired. A congested block has none.
    pub fn seal_block(&self, is_congested: bool) {
        let inner = &mut *self.lock();
        let (height, mut block) = (inner.blocks.len() as u64 + 1, vec![]);
        let Some(Mempool { waiting, .. }) = &mut inner.mempool else { return };
        waiting.retain(|_, (heights, ..)| *heights.end() >= height);
        let (due, later): (BTreeMap<_, _>, BTreeMap<_, _>) = std::mem::take(waiting)
            .into_iter()
            .partition(|(_, (heights, ..))| !is_congested && heights.contains(&height));
        *waiting = later;
        for (number, (_, poster, blobs)) in due {
            blobs.iter().for_each(|blob| inner.check_blob(poster, blob));
            block.extend(blobs);
            inner.included.insert(number, DaHeight(height));
        }
        inner.blocks.push(block);
    }

    /// Makes this number of blocks pass over each new submission.
    pub(crate) fn delay_inclusion(&self, blocks: u64) {
        if let Some(mempool) = &mut self.lock().mempool {
            mempool.delay_blocks = blocks;
        }
    }

    /// Returns the id of the transaction with these blobs and this timeout height.
    pub(crate) fn tx_id(blobs: &[Blob], timeout_height: DaHeight) -> Hash {
        let mut bytes = timeout_height.0.to_be_bytes().to_vec();
        for blob in blobs {
            bytes.extend_from_slice(&blob.data);
        }
        Hash::of(&bytes)
    }

    /// Returns the block that includes a transaction.
    pub(crate) fn tx_height(&self, id: Hash) -> Option<DaHeight> {
        let inner = self.lock();
        let number = inner.mempool.as_ref()?.transactions.get(&id)?;
        inner.included.get(number).copied()
    }

    /// Drops all waiting submissions.
    pub fn evict(&self) {
        if let Some(mempool) = &mut self.lock().mempool {
            mempool.waiting.clear();
        }
    }

    /// Returns the DA heights of each header or data blob that was included, and so paid for, more than once.
    #[must_use]
    pub fn paid_twice(&self) -> Vec<Vec<DaHeight>> {
        let mut places: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (blob, place) in
            ["headers", "data"].into_iter().flat_map(|name| self.places_of(Namespace::of(name)))
        {
            places.entry(Hash::of(&blob)).or_default().push(place);
        }
        places.into_values().filter(|places| places.len() > 1).collect()
    }

    /// Returns the number of submissions in the mempool.
    pub(crate) fn waiting(&self) -> usize {
        self.lock().mempool.as_ref().map_or(0, |mempool| mempool.waiting.len())
    }

    /// Admits a submission, and waits until it is included or expires. Fails with `NotIncluded` only if it is too late
    /// to be admitted.
    pub(super) async fn broadcast(
        &self,
        poster: Uuid,
        blobs: &[Blob],
        timeout_height: Option<DaHeight>,
    ) -> Result<DaHeight, DaError> {
        let number = {
            let (inner, pricing) = (&mut *self.lock(), Pricing::default());
            let mempool = inner.mempool.as_mut().expect("the caller has checked");
            let gas = pricing.submission_gas()
                + blobs.iter().map(|blob| pricing.blob_gas(blob.data.len())).sum::<u64>();
            if mempool.read_only.contains(&poster) {
                return Err(DaError::Rejected(
                    "missing permission to invoke 'Submit' (need 'write')".to_owned(),
                ));
            } else if gas > mempool.max_gas {
                return Err(DaError::TooBig("not enough gas to pay for blobs".to_owned()));
            }
            let head = inner.blocks.len() as u64;
            let last = timeout_height.map_or(u64::MAX, |height| height.0);
            if last <= head {
                return Err(DaError::NotIncluded("tx timeout height".to_owned()));
            }
            inner.submissions += 1;
            if let Some(timeout_height) = timeout_height {
                mempool.transactions.insert(Self::tx_id(blobs, timeout_height), inner.submissions);
            }
            let heights = head + 1 + mempool.delay_blocks..=last.min(head + mempool.ttl_blocks);
            mempool.waiting.insert(inner.submissions, (heights, poster, blobs.to_vec()));
            inner.submissions
        };
        while self.lock().mempool.as_ref().is_some_and(|mempool| mempool.waiting.contains_key(&number)) {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        self.lock().included.get(&number).copied().ok_or_else(|| DaError::Other("it was evicted".to_owned()))
    }
}
