//! The signed headers on both sides of each key rotation, which outlast the other headers.
//!
//! A node on an old disk trusts only the key of its next block. The last header of that key proves to it that the
//! chain has continued (P13).

use baton_messages::chain::{SignedHeader, Signer};
use baton_messages::codec::encode;

use crate::backend::{Batch, Family, StoreError};
use crate::filler::Filler;
use crate::jobs::Kind;
use crate::reader::Reader;
use crate::records::{HeaderRecord, decode, meta};
use crate::signers::MAX_SIGNERS;

/// Maximum number of kept headers. A further one replaces the oldest.
const MAX_KEPT: usize = 2 * MAX_SIGNERS;

/// Adds the write that keeps the rotations among these ascending headers.
pub(crate) fn keep_among(
    reader: &Reader,
    records: &[HeaderRecord],
    batch: &mut Batch,
) -> Result<(), StoreError> {
    let changes =
        records.windows(2).filter(|pair| pair[0].header.proposer_address != pair[1].header.proposer_address);
    let mut found = vec![];
    for record in changes.flatten() {
        found.extend(reader.signed_header(record.header.height, &Signer::default())?);
    }
    if !found.is_empty() {
        put(batch, reader.rotations()?, found);
    }
    Ok(())
}

fn put(batch: &mut Batch, mut kept: Vec<SignedHeader>, more: Vec<SignedHeader>) {
    kept.extend(more);
    kept.sort_by_key(|signed| signed.header.height);
    kept.dedup_by_key(|signed| signed.header.height);
    kept.drain(..kept.len().saturating_sub(MAX_KEPT));
    batch.put(Family::Meta, meta::ROTATIONS, encode(&kept));
}

impl Reader {
    /// Returns the headers that were kept for their key rotations, in ascending order. A public key is empty if this
    /// node does not know it.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails or the data is corrupt.
    pub fn rotations(&self) -> Result<Vec<SignedHeader>, StoreError> {
        let found = self.inner.report_err(self.inner.backend.get(Family::Meta, meta::ROTATIONS))?;
        let Some(bytes) = found else { return Ok(vec![]) };
        let mut kept: Vec<SignedHeader> = self.inner.report_err(decode("key rotations", &bytes))?;
        for signed in &mut kept {
            if let Some(signer) = self.signer_of(&signed.header.proposer_address) {
                signed.signer = signer;
            }
        }
        Ok(kept)
    }
}

impl Filler {
    /// Adds another member's [`Reader::rotations`], except headers with an invalid signature. The write is not synced.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails or the data is corrupt.
    pub async fn keep_rotations(&self, mut headers: Vec<SignedHeader>) -> Result<(), StoreError> {
        let inner = &self.writer.inner;
        let _maintenance = inner.maintenance_lock.lock().await;
        let reader = Reader::new(inner.clone());
        let kept = reader.rotations()?;
        headers.truncate(MAX_KEPT);
        headers.retain(|signed| {
            kept.binary_search_by_key(&signed.header.height, |known| known.header.height).is_err()
                && signed.header.chain_id == reader.chain_id()
                && signed.verify_signer().is_ok()
        });
        if headers.is_empty() {
            return Ok(());
        }
        let mut batch = Batch::default();
        put(&mut batch, kept, headers);
        inner.jobs.run(Kind::Other, batch, false).await
    }
}
