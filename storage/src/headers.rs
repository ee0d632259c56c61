//! The write path of a light node, which stores signed headers but no block bodies.
//!
//! A header must extend the tip under the same rules as a full block (see `verdict`). Only the checks that
//! need a body are skipped. Readers see all bodies up to the tip as missing.

use std::sync::Arc;

use baton_messages::chain::SignedHeader;
use baton_messages::codec::encode;
use baton_messages::types::{Hash, LogIndex, Term, Tip};

use crate::backend::{Batch, Family, StoreError};
use crate::chain::all_missing;
use crate::follow::{self, FollowRecord};
use crate::records::{HeaderRecord, number_key};
use crate::verdict::{self, Decision};
use crate::writer::{AppliedEvent, Writer, put_signature};

impl Writer {
    /// Atomically appends signed headers, each paired with its hash. The caller must have verified the
    /// signatures.
    ///
    /// As in [`Writer::follow`], the headers and the sync progress in `record` are written in one batch,
    /// which is visible on return but not synced. Headers lost in a crash are fetched again.
    ///
    /// # Errors
    ///
    /// Returns `Corrupt` if a header does not extend the chain or the store is not a light node's. Also
    /// returns an error if the device fails. No header is applied after an error.
    pub fn follow_headers(
        &self,
        headers: &[(Arc<SignedHeader>, Hash)],
        record: &FollowRecord,
    ) -> Result<Tip, StoreError> {
        let inner = &*self.inner;
        let chain_lock = inner.chain_lock.lock();
        let tips = self.write_headers(headers, record).inspect_err(|error| inner.jobs.report(error))?;
        drop(chain_lock);
        let tip = inner.chain.read().tip();
        let blocks = tips.into_iter().map(|tip| (LogIndex(0), tip)).collect();
        (self.notify)(AppliedEvent { tip, index: LogIndex(0), term: Term(0), blocks, refused: vec![] });
        Ok(tip)
    }

    fn write_headers(
        &self,
        headers: &[(Arc<SignedHeader>, Hash)],
        record: &FollowRecord,
    ) -> Result<Vec<Tip>, StoreError> {
        let inner = &*self.inner;
        if let Some(trouble) = inner.jobs.trouble() {
            return Err(trouble);
        }
        let mut applied = {
            let chain = inner.chain.read();
            if !record.headers_only || !chain.follow.as_ref().is_some_and(|follow| follow.headers_only) {
                return Err(StoreError::Corrupt(
                    "this store has whole blocks and cannot continue with headers only".into(),
                ));
            }
            chain.applied
        };
        let (mut batch, mut tips) = (Batch::default(), Vec::with_capacity(headers.len()));
        for (signed, hash) in headers {
            let header = &signed.header;
            let tip = match verdict::followed_header(&inner.genesis, &applied.tip, header, *hash) {
                Decision::Commit(tip) | Decision::Standing(tip) => tip,
                Decision::Refuse(refusal) => {
                    let reason =
                        format!("header {} does not continue {}: {refusal:?}", header.height, applied.tip);
                    return Err(StoreError::Corrupt(reason));
                }
            };
            let kept = HeaderRecord { hash: *hash, header: header.clone() };
            batch.put(Family::Headers, number_key(tip.height.0), encode(&kept));
            batch.put(Family::Index, hash.to_bytes(), encode(&tip));
            put_signature(&mut batch, tip.height, *hash, signed.signature.clone());
            applied.tip = tip;
            tips.push(tip);
        }
        follow::write(inner.backend.as_ref(), batch, &applied, Some(record))?;
        let mut chain = self.chain();
        chain.applied = applied;
        chain.follow = Some(record.clone());
        chain.missing = all_missing(&inner.genesis, applied.tip.height);
        Ok(tips)
    }
}
