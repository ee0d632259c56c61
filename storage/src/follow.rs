//! Storage for full and light nodes, which *follow* a chain without taking part in Raft.
//!
//! Besides the chain, such a node stores its DA read position, the chain's signer, and evidence of
//! misbehaviour by the proposer. It has no Raft log. The syncer verifies the blocks from DA and from peers,
//! and applies them through the `Writer`.

use baton_messages::chain::{SignedHeader, Signer};
use baton_messages::codec::encode;
use baton_messages::command::{BlockEntry, Command, Verdict};
use baton_messages::types::{DaHeight, Hash, Height, Timestamp};
use bytes::Bytes;
use fail::fail_point;
use serde::{Deserialize, Serialize};

use crate::backend::{Backend, Batch, Direction, Family, StoreError};
use crate::jobs::Kind;
use crate::records::{Applied, decode, key_number, meta, number_key};
use crate::writer::Writer;

/// The sync progress of a full or light node, also called the *follow record*.
///
/// It is written in the same batch as the blocks, so a crash cannot keep the progress and lose the blocks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FollowRecord {
    /// The DA height at which to resume reading. The store has recorded all blobs below this height.
    pub cursor: DaHeight,
    /// The signer of the first stored block, or empty until then. Later keys are in the table of keys.
    pub signer: Signer,
    /// The DA height of the first header envelope, or `None` if none has been seen. An envelope is a blob
    /// format that adds a second signature to a header. Headers posted above this height must use that
    /// format.
    ///
    /// The value is stored under a separate key.
    #[serde(skip)]
    pub strict_from: Option<DaHeight>,
    /// Whether the node stores only headers. Stored under a separate key and never changed.
    #[serde(skip)]
    pub headers_only: bool,
}

/// Two conflicting signed headers, which prove a fork.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Evidence {
    /// The height at which the chain forks.
    pub height: Height,
    /// The header that this node received first.
    pub first: SignedHeader,
    /// The source of the first header.
    pub first_from: String,
    /// The conflicting header.
    pub second: SignedHeader,
    /// The source of the conflicting header.
    pub second_from: String,
    /// The local time of detection.
    pub found: Timestamp,
}

/// A record of forced transactions that were posted to DA but that the proposer omitted from the chain.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeftOut {
    /// The first DA height of the epoch in which the transactions were posted.
    pub from: DaHeight,
    /// The last DA height of that epoch.
    pub to: DaHeight,
    /// The height of the last block that could have included the transactions on time.
    pub height: Height,
    /// The DA height of that block.
    pub da_height: DaHeight,
    /// The number of omitted transactions.
    pub count: u64,
    /// The hashes of the first omitted transactions, at most [`MAX_EVIDENCE`].
    pub txs: Vec<Hash>,
    /// The local time of detection.
    pub found: Timestamp,
}

/// Maximum number of stored evidence records. One record is enough to prove a fork.
pub const MAX_EVIDENCE: usize = 16;

/// The reason why a store cannot be used by a full or light node.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FollowError {
    /// The store has a Raft log.
    #[error(
        "this store belongs to a node that produces blocks: set node.aggregator to true, or make another home for a \
         node that follows"
    )]
    HasLog,
    /// A full node tried to use a light node's store.
    #[error(
        "this store belongs to a light node and holds headers only: set node.light to true, or make another home for a node \
         that follows whole blocks"
    )]
    HeadersOnly,
    /// A light node tried to use a full node's store.
    #[error(
        "this store belongs to a node that follows whole blocks: set node.light to false, or make another home for a light \
         node"
    )]
    WholeBlocks,
    /// The store failed.
    #[error(transparent)]
    Store(#[from] StoreError),
}

fn evidence_key(number: u8) -> Bytes {
    [meta::EVIDENCE, &[number]].concat().into()
}

/// Loads all evidence records.
pub(crate) fn load_evidence(backend: &dyn Backend) -> Result<Vec<Evidence>, StoreError> {
    use std::ops::Bound;
    let (from, to) = (evidence_key(0), evidence_key(u8::MAX));
    let range = (Bound::Included(&from[..]), Bound::Included(&to[..]));
    let found = backend.scan(Family::Meta, range, Direction::Forward, MAX_EVIDENCE)?;
    found.iter().map(|(_, bytes)| decode("evidence", bytes)).collect()
}

/// Loads the record of omitted forced transactions, if any.
pub(crate) fn load_left_out(backend: &dyn Backend) -> Result<Option<LeftOut>, StoreError> {
    let found = backend.get(Family::Meta, meta::LEFT_OUT)?;
    found.map(|bytes| decode("what was left out", &bytes)).transpose()
}

/// Loads the follow record. Returns `None` on a cluster member.
pub(crate) fn load(backend: &dyn Backend) -> Result<Option<FollowRecord>, StoreError> {
    let Some(bytes) = backend.get(Family::Meta, meta::FOLLOW)? else { return Ok(None) };
    let mut record: FollowRecord = decode("follow record", &bytes)?;
    if let Some(bytes) = backend.get(Family::Meta, meta::STRICT_FROM)? {
        record.strict_from = Some(DaHeight(key_number("strict_from", &bytes)?));
    }
    record.headers_only = backend.get(Family::Meta, meta::HEADERS_ONLY)?.is_some();
    Ok(Some(record))
}

/// Writes `batch` atomically with the applied state and, if given, the follow record.
pub(crate) fn write(
    backend: &dyn Backend,
    mut batch: Batch,
    applied: &Applied,
    record: Option<&FollowRecord>,
) -> Result<(), StoreError> {
    batch.put(Family::Meta, meta::APPLIED, encode(applied));
    if let Some(record) = record {
        put(&mut batch, record);
    }
    fail_point!("storage.before_follow");
    backend.write(batch)?;
    fail_point!("storage.after_follow");
    Ok(())
}

pub(crate) fn put(batch: &mut Batch, record: &FollowRecord) {
    batch.put(Family::Meta, meta::FOLLOW, encode(record));
    if let Some(height) = record.strict_from {
        batch.put(Family::Meta, meta::STRICT_FROM, number_key(height.0));
    }
    if record.headers_only {
        batch.put(Family::Meta, meta::HEADERS_ONLY, Bytes::new());
    }
}

impl Writer {
    /// Durably marks the store as a full node's, with `from` as its DA read position. If the store is already
    /// marked, returns the existing record.
    ///
    /// # Errors
    ///
    /// Returns `HasLog` if the store has a Raft log or a membership, `HeadersOnly` if it belongs to a light
    /// node, or `Store` if the device fails.
    pub async fn begin_follow(&self, from: DaHeight) -> Result<FollowRecord, FollowError> {
        self.begin(from, false).await
    }

    /// Like [`Writer::begin_follow`], but for a light node.
    ///
    /// # Errors
    ///
    /// Returns `HasLog` if the store has a Raft log or a membership, `WholeBlocks` if it belongs to a full
    /// node, or `Store` if the device fails.
    pub async fn begin_follow_headers(&self, from: DaHeight) -> Result<FollowRecord, FollowError> {
        self.begin(from, true).await
    }

    async fn begin(&self, from: DaHeight, headers_only: bool) -> Result<FollowRecord, FollowError> {
        let inner = &*self.inner;
        if let Some(record) = self.follow_record() {
            return match (record.headers_only, headers_only) {
                (true, false) => Err(FollowError::HeadersOnly),
                (false, true) => Err(FollowError::WholeBlocks),
                (true, true) | (false, false) => Ok(record),
            };
        }
        let has_log = {
            let chain = inner.chain.read();
            chain.applied.log.is_some() || chain.membership.log_id().is_some()
        };
        if has_log || inner.log.lock().last.is_some() {
            return Err(FollowError::HasLog);
        }
        let record = FollowRecord { cursor: from, headers_only, ..FollowRecord::default() };
        let mut batch = Batch::default();
        put(&mut batch, &record);
        inner.jobs.run(Kind::Other, batch, true).await?;
        inner.chain.write().follow = Some(record.clone());
        Ok(record)
    }

    fn follow_record(&self) -> Option<FollowRecord> {
        self.inner.chain.read().follow.clone()
    }

    /// Applies the blocks, signatures and DA progress that a full node has received.
    ///
    /// The changes and the follow record are written in one batch, which is visible on return but not synced.
    /// After a crash, the node resumes reading from the record that survived. A block may have the same
    /// timestamp as its parent, because ev-node allows that.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails. No command is applied in that case.
    pub fn follow(&self, commands: &[Command], record: &FollowRecord) -> Result<Vec<Verdict>, StoreError> {
        self.apply_followed(commands, Some(record))
    }

    /// Like [`Writer::follow`] for one block, but leaves the follow record unchanged.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails. The block is not stored in that case.
    pub fn follow_block(&self, entry: BlockEntry) -> Result<Verdict, StoreError> {
        let mut verdicts = self.apply_followed(&[Command::Block(entry)], None)?;
        Ok(verdicts.pop().expect("each command has a verdict"))
    }

    /// Durably stores a pair of conflicting headers. Does nothing if the pair is already stored or
    /// `MAX_EVIDENCE` is reached.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails.
    pub async fn keep_evidence(&self, evidence: Evidence) -> Result<(), StoreError> {
        let inner = &*self.inner;
        // Serialize concurrent calls, so that each record gets its own index.
        let _maintenance = inner.maintenance_lock.lock().await;
        let number = {
            let chain = inner.chain.read();
            let known = |kept: &Evidence| kept.first == evidence.first && kept.second == evidence.second;
            if chain.evidence.len() >= MAX_EVIDENCE || chain.evidence.iter().any(known) {
                return Ok(());
            }
            chain.evidence.len()
        };
        let mut batch = Batch::default();
        let number = u8::try_from(number).unwrap_or(u8::MAX);
        batch.put(Family::Meta, evidence_key(number), encode(&evidence));
        inner.jobs.run(Kind::Other, batch, true).await?;
        inner.chain.write().evidence.push(evidence);
        Ok(())
    }
}

impl Writer {
    /// Durably stores a record of omitted forced transactions. The store keeps only one such record. An
    /// existing record is replaced only if the new record names a higher block.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails.
    pub async fn keep_left_out(&self, left_out: LeftOut) -> Result<(), StoreError> {
        let inner = &*self.inner;
        let known = inner.chain.read().left_out.as_ref().map(|known| known.height);
        if known.is_some_and(|known| known >= left_out.height) {
            return Ok(());
        }
        let mut batch = Batch::default();
        batch.put(Family::Meta, Bytes::from_static(meta::LEFT_OUT), encode(&left_out));
        inner.jobs.run(Kind::Other, batch, true).await?;
        inner.chain.write().left_out = Some(left_out);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use baton_messages::chain::Header;

    use super::*;

    fn hex(bytes: &[u8]) -> String {
        bytes.iter().map(|byte| format!("{byte:02x}")).collect()
    }

    /// If this test fails, the store format has changed, and the change needs a migration step.
    #[test]
    fn the_encoding_of_a_full_nodes_records_is_stable() {
        let signer = Signer { address: Bytes::from_static(&[1, 2]), pub_key: Bytes::from_static(&[3]) };
        let record = FollowRecord { cursor: DaHeight(7), signer: signer.clone(), ..FollowRecord::default() };
        let bytes = encode(&record);
        assert_eq!(hex(&bytes), "01070201020103");
        assert_eq!(decode::<FollowRecord>("golden", &bytes), Ok(record));

        let header = Header { height: Height(9), chain_id: "c".into(), ..Header::default() };
        let first = SignedHeader { header, signature: Bytes::from_static(&[5]), signer };
        let second = SignedHeader { signature: Bytes::from_static(&[6]), ..first.clone() };
        let evidence = Evidence {
            height: Height(9),
            first,
            first_from: "a".into(),
            second,
            second_from: "b".into(),
            found: Timestamp(4),
        };
        let bytes = encode(&evidence);
        let signed = |signature: &str| format!("000009000000000000016300{signature}0201020103");
        let golden = format!("0109{}0161{}016204", signed("0105"), signed("0106"));
        assert_eq!(hex(&bytes), golden);
        assert_eq!(decode::<Evidence>("golden", &bytes), Ok(evidence));

        let left_out = LeftOut {
            from: DaHeight(5),
            to: DaHeight(8),
            height: Height(9),
            da_height: DaHeight(13),
            count: 2,
            txs: vec![Hash([7; 32])],
            found: Timestamp(4),
        };
        let bytes = encode(&left_out);
        assert_eq!(hex(&bytes), format!("010508090d0201{}04", "07".repeat(32)));
        assert_eq!(decode::<LeftOut>("golden", &bytes), Ok(left_out));
    }
}
