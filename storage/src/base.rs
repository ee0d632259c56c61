//! Lets a full node resume from a state snapshot without the blocks below it.
//!
//! The *base* is the last block that the snapshot's state includes. The store first records the base's height
//! and hash as the *expected base*. When the block itself arrives, it becomes the tip, and all bodies below
//! it count as pruned.
//!
//! The expected base is written before the engine's state is replaced. After a crash, the store therefore has
//! either the old state with the old tip, or the new state with a record of its base.

use std::sync::Arc;

use baton_messages::chain::Block;
use baton_messages::codec::encode;
use baton_messages::types::{Hash, Height, LogIndex, Term, Tip};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::backend::{Batch, Family, StoreError};
use crate::follow::{self, FollowRecord};
use crate::jobs::Kind;
use crate::reader::Reader;
use crate::records::{HeaderRecord, body_key, meta, number_key};
use crate::verdict;
use crate::writer::{AppliedEvent, Writer, put_signature};

/// The last block that a state snapshot includes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Base {
    pub height: Height,
    /// The block's header hash.
    pub hash: Hash,
}

/// Returns the newest base if it is above the tip. That base must be the next block applied.
pub(crate) fn expected(bases: &[Base], tip: Height) -> Option<Base> {
    bases.last().copied().filter(|base| base.height > tip)
}

impl Reader {
    /// Returns the base that must be the next block applied, or `None` if no base is pending.
    #[must_use]
    pub fn expected_base(&self) -> Option<Base> {
        self.with_bases(expected)
    }

    /// Returns the first block that this node executes after its last snapshot, or `None` if it has taken none. The
    /// state below that block rests on the proposer's signature alone.
    #[must_use]
    pub fn first_verified(&self) -> Option<Height> {
        self.chain().last_base.map(Height::next)
    }

    /// Returns `true` if the store resumed from a base and the links between its blocks are still unverified.
    ///
    /// Each block's data includes the hash of the previous block's data. That hash is called a *link*. A node
    /// that resumes from a base lacks the data of the lower blocks, so it cannot verify the first link. The
    /// links become trusted once the data of a later block matches data that the proposer signed.
    #[must_use]
    pub fn has_unproven_links(&self) -> bool {
        self.with_bases(|bases, tip| bases.last().is_some_and(|base| base.height <= tip))
    }

    /// Returns the height of the next block that a full or light node can apply.
    #[must_use]
    pub fn next_height(&self) -> Height {
        match (self.expected_base(), self.tip().height) {
            (Some(base), _) => base.height,
            (None, Height(0)) => self.initial_height(),
            (None, tip) => tip.next(),
        }
    }
}

impl Writer {
    /// Durably records `base` as the expected base. Call this before the engine loads the snapshot. Does
    /// nothing if `base` is not above the tip.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails.
    pub async fn expect_base(&self, base: Base) -> Result<(), StoreError> {
        self.change_bases(|bases, tip| {
            if base.height > tip && bases.last() != Some(&base) {
                bases.push(base);
            }
        })
        .await
    }

    /// Durably discards each expected base whose snapshot the engine does not hold.
    ///
    /// `engine` is the height of the engine's state. The engine holds the snapshot of a base at that height,
    /// so that base is kept.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails.
    pub async fn settle_base(&self, engine: Height) -> Result<(), StoreError> {
        self.change_bases(|bases, tip| bases.retain(|base| base.height == engine || base.height <= tip)).await
    }

    /// Records that a block above the base matches the data that the proposer signed. From now on, each
    /// block's link to the previous block's data is checked (see `Reader::has_unproven_links`).
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails.
    pub async fn prove_links(&self) -> Result<(), StoreError> {
        self.change_bases(|bases, tip| bases.retain(|base| base.height > tip)).await
    }

    async fn change_bases(&self, change: impl FnOnce(&mut Vec<Base>, Height)) -> Result<(), StoreError> {
        let inner = &*self.inner;
        let _maintenance = inner.maintenance_lock.lock().await;
        let (before, tip) = {
            let chain = inner.chain.read();
            (chain.bases.clone(), chain.tip().height)
        };
        let mut bases = before.clone();
        change(&mut bases, tip);
        if bases == before {
            return Ok(());
        }
        let mut batch = Batch::default();
        put(&mut batch, &bases);
        inner.jobs.run(Kind::Other, batch, true).await?;
        self.chain().bases = bases;
        Ok(())
    }

    /// Applies the expected base as the new tip.
    ///
    /// The engine's state already includes the block's transactions. All lower blocks count as pruned. They
    /// also count as included in DA, because a snapshot is completed only after its block is final.
    ///
    /// As in [`Writer::follow`], the block and the sync progress in `record` are written in one batch, which
    /// is visible on return but not synced.
    ///
    /// # Errors
    ///
    /// Returns `Corrupt` if the block is not the expected base. Also returns an error if the device fails.
    /// The block is not applied after an error.
    pub fn follow_base(
        &self,
        block: &Arc<Block>,
        signature: Bytes,
        record: &FollowRecord,
    ) -> Result<Tip, StoreError> {
        let inner = &*self.inner;
        let chain_lock = inner.chain_lock.lock();
        let written = self.write_base(block, signature, record);
        let tip = written.inspect_err(|error| inner.jobs.report(error))?;
        drop(chain_lock);
        let blocks = vec![(LogIndex(0), tip)];
        (self.notify)(AppliedEvent { tip, index: LogIndex(0), term: Term(0), blocks, refused: vec![] });
        Ok(tip)
    }

    fn write_base(
        &self,
        block: &Arc<Block>,
        signature: Bytes,
        record: &FollowRecord,
    ) -> Result<Tip, StoreError> {
        let inner = &*self.inner;
        if let Some(trouble) = inner.jobs.trouble() {
            return Err(trouble);
        }
        let (height, hash) = (block.height(), block.hash());
        let (mut applied, pruned, base) = {
            let chain = inner.chain.read();
            (chain.applied, chain.pruned, expected(&chain.bases, chain.tip().height))
        };
        if base != Some(Base { height, hash }) || !verdict::agrees_with_itself(block) {
            return Err(StoreError::Corrupt(format!("block {height} is not the one to continue from")));
        }
        let below = height.previous();
        let tip = Tip { height, hash, time: block.header().time, term: Term(0) };
        applied.tip = tip;
        applied.da.headers = applied.da.headers.max(below);
        applied.da.data = applied.da.data.max(below);
        applied.da.included = applied.da.included.max(below);
        let mut batch = Batch::default();
        batch.delete_range(
            Family::Bodies,
            body_key(pruned, Hash::default()),
            body_key(height, Hash::default()),
        );
        let header = HeaderRecord { hash, header: block.header().clone() };
        batch.put(Family::Headers, number_key(height.0), encode(&header));
        batch.put(Family::Index, hash.to_bytes(), encode(&tip));
        batch.put(Family::Bodies, body_key(height, hash), encode(block.data()));
        put_signature(&mut batch, height, hash, signature);
        batch.put(Family::Meta, meta::PRUNED_BODIES, number_key(below.0));
        batch.put(Family::Meta, meta::LAST_BASE, number_key(height.0));
        follow::write(inner.backend.as_ref(), batch, &applied, Some(record))?;
        let mut chain = self.chain();
        chain.applied = applied;
        chain.pruned = below;
        chain.last_base = Some(height);
        chain.follow = Some(record.clone());
        chain.recent.insert(block.clone());
        Ok(tip)
    }
}

fn put(batch: &mut Batch, bases: &[Base]) {
    if bases.is_empty() {
        batch.delete(Family::Meta, meta::BASES)
    } else {
        batch.put(Family::Meta, meta::BASES, encode(&bases))
    }
}

#[cfg(test)]
mod tests {
    use baton_messages::chain::{Data, Header, Metadata};
    use baton_messages::types::{DaHeight, Timestamp};
    use uuid::Uuid;

    use super::*;
    use crate::Store;
    use crate::memory::{Disk, Keep, options};
    use crate::records::decode;

    fn block(height: u64) -> Arc<Block> {
        let (chain_id, height, time) = ("chain".to_owned(), Height(height), Timestamp(height * 10));
        let metadata = Metadata { chain_id: chain_id.clone(), height, time, last_data_hash: Bytes::new() };
        let data = Data { metadata: Some(metadata), txs: vec![] };
        let data_hash = data.commitment().to_bytes();
        Block::shared(Header { height, time, chain_id, data_hash, ..Header::default() }, data)
    }

    fn base(height: u64) -> Base {
        Base { height: Height(height), hash: block(height).hash() }
    }

    async fn store(disk: &Disk) -> (Store, Writer) {
        let store = Store::create_in_memory(disk, options("chain"), Uuid::nil()).expect("an empty disk");
        let writer = store.writer(Box::new(|_| {}));
        writer.begin_follow(DaHeight(0)).await.expect("an empty store");
        (store, writer)
    }

    /// If this test fails, the store format has changed, and the change needs a migration step.
    #[test]
    fn the_encoding_of_bases_is_stable() {
        let bases = vec![Base { height: Height(300), hash: Hash([7; 32]) }];
        let bytes = encode(&bases);
        let golden = [&[1, 1, 0xfb, 0x2c, 1][..], &[7; 32]].concat();
        assert_eq!(bytes, golden);
        assert_eq!(decode::<Vec<Base>>("golden", &bytes), Ok(bases));
    }

    #[tokio::test]
    async fn a_store_continues_from_the_expected_block_only() {
        let disk = Disk::new();
        let (store, writer) = store(&disk).await;
        let (reader, record) = (store.reader(), FollowRecord::default());
        assert_eq!((reader.expected_base(), reader.next_height()), (None, Height(1)));
        writer.expect_base(base(40)).await.expect("no hook");
        assert_eq!(reader.next_height(), Height(40));
        disk.crash(Keep::None);
        let store = Store::in_memory(&disk, options("chain")).expect("it opens again");
        let reader = store.reader();
        assert_eq!(reader.expected_base(), Some(base(40)), "it is durable");
        assert_eq!(reader.first_verified(), None);
        let writer = store.writer(Box::new(|_| {}));
        let tip =
            writer.follow_base(&block(40), Bytes::from_static(&[1]), &record).expect("the expected one");
        assert_eq!((tip.height, reader.tip(), reader.expected_base()), (Height(40), tip, None));
        assert_eq!((reader.pruned(), reader.first_height_with_body()), (Height(39), Height(40)));
        assert_eq!(reader.da_progress().included, Height(39));
        assert!(reader.has_unproven_links());
        writer.prove_links().await.expect("no hook");
        assert!(!reader.has_unproven_links());
        assert_eq!(reader.first_verified(), Some(Height(41)));
        disk.crash(Keep::None);
        let store = Store::in_memory(&disk, options("chain")).expect("it opens again");
        assert_eq!(store.reader().first_verified(), Some(Height(41)));
    }

    #[tokio::test]
    async fn a_block_other_than_the_expected_base_is_refused() {
        let (store, writer) = store(&Disk::new()).await;
        writer.expect_base(base(40)).await.expect("no hook");
        let refused = writer.follow_base(&block(41), Bytes::new(), &FollowRecord::default());
        assert!(matches!(refused, Err(StoreError::Corrupt(_))), "{refused:?}");
        assert_eq!(store.reader().tip(), Tip::default());
    }

    #[tokio::test]
    async fn settling_keeps_only_the_base_at_the_engines_height() {
        let (store, writer) = store(&Disk::new()).await;
        writer.expect_base(base(40)).await.expect("no hook");
        writer.expect_base(base(80)).await.expect("no hook");
        assert_eq!(store.reader().expected_base(), Some(base(80)));
        writer.settle_base(Height(40)).await.expect("no hook");
        assert_eq!(store.reader().expected_base(), Some(base(40)), "the engine has that state");
        writer.settle_base(Height(0)).await.expect("no hook");
        assert_eq!((store.reader().expected_base(), store.reader().next_height()), (None, Height(1)));
    }
}
