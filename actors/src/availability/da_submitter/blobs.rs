//! Builds and signs the blobs of one submission.
//!
//! An external signer is slow, and may fail or charge for any request. Several signatures are therefore
//! requested at once, and kept for the next attempt.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use actix::MailboxError;
use baton_messages::chain::{Block, DaHeaderEnvelope, SignedData, SignedHeader, Signer};
use baton_messages::command::Lane;
use baton_messages::signer::{SignData, SignEnvelope, SignError};
use baton_messages::types::Height;
use baton_ports::key::{Key, data_key};
use baton_storage::StoreError;
use bytes::Bytes;
use futures::future::join_all;

use super::posting::{Error, Item, Posting};
use crate::support::blocking::blocking;

/// Maximum number of heights in one range. Bounds the work in the data lane when most blocks are empty.
const MAX_HEIGHTS: usize = 10_000;
/// Maximum number of heights that are signed at once.
const WINDOW_HEIGHTS: usize = 16;
/// Transaction bytes at which a window ends. The signer hashes them on its thread, where a header may wait.
const WINDOW_BYTES: usize = 64 << 10;

/// The signatures of the blobs that each lane posts next. Clones share the cache.
#[derive(Clone, Debug, Default)]
pub(super) struct SignatureCache(Rc<RefCell<BTreeMap<(Lane, Height), Bytes>>>);

/// The content of a blob, before it is signed.
enum Unsigned {
    Header(Arc<SignedHeader>),
    /// A block and its proposer.
    Data(Arc<Block>, Signer),
}

impl Posting {
    /// Builds the blobs of the signed blocks in `first..=last`, up to the limits of one submission. Also returns
    /// whether a limit was reached.
    pub(super) async fn blobs(&self, first: Height, last: Height) -> Result<(Vec<Item>, bool), Error> {
        let reachable = first.0..first.0.saturating_add(MAX_HEIGHTS as u64);
        self.signatures
            .0
            .borrow_mut()
            .retain(|(lane, height), _| *lane != self.lane || reachable.contains(&height.0));
        let mut height = first;
        let mut items = Vec::new();
        let mut blobs = 0;
        let mut bytes = 0;
        while height <= last {
            let room = (self.max_blobs - blobs).min(MAX_HEIGHTS - items.len());
            if room == 0 {
                return Ok((items, true));
            }
            let window = self.window(height, last, room.min(WINDOW_HEIGHTS))?;
            if window.is_empty() {
                break;
            }
            for blob in join_all(window.into_iter().map(|unsigned| self.blob(unsigned))).await {
                let blob = blob?;
                if let Some(blob) = &blob {
                    if blobs > 0 && bytes + blob.len() > self.max_bytes {
                        return Ok((items, true));
                    }
                    blobs += 1;
                    bytes += blob.len();
                }
                items.push((height, blob));
                height = height.next();
            }
        }
        Ok((items, false))
    }

    /// Reads up to `count` consecutive blocks, until one lacks its signature or its proposer's public key.
    fn window(&self, first: Height, last: Height, count: usize) -> Result<Vec<Unsigned>, StoreError> {
        let mut window = Vec::new();
        let mut bytes = 0;
        for height in (first.0..=last.0).take(count).map(Height) {
            let signed = self.reader.signed_header(height, &self.config.signer)?;
            let Some(signed) = signed.filter(|signed| !signed.signer.pub_key.is_empty()) else { break };
            window.push(match self.lane {
                Lane::Header => Unsigned::Header(Arc::new(signed)),
                Lane::Data => {
                    let missing = || StoreError::Corrupt(format!("the body of block {height} is missing"));
                    let block = self.reader.block(height)?.ok_or_else(missing)?;
                    bytes += block.tx_bytes();
                    Unsigned::Data(block, signed.signer)
                }
            });
            if bytes >= WINDOW_BYTES {
                break;
            }
        }
        Ok(window)
    }

    /// Signs and encodes a blob. An empty block has no data blob.
    async fn blob(&self, unsigned: Unsigned) -> Result<Option<Bytes>, Error> {
        let reply_timeout = self.config.reply_within;
        let encoded = match unsigned {
            Unsigned::Header(signed) => {
                let request = || {
                    self.links
                        .sign_envelope
                        .send(SignEnvelope { signed: signed.clone() })
                        .timeout(reply_timeout)
                };
                let envelope_signature = self.signature(signed.header.height, request).await?;
                DaHeaderEnvelope { signed: Arc::unwrap_or_clone(signed), envelope_signature }.encode()
            }
            Unsigned::Data(block, _) if block.txs().is_empty() => return Ok(None),
            Unsigned::Data(block, proposer)
                if self.config.data_key_from.is_some_and(|from| block.height() >= from) =>
            {
                let key = data_key(self.reader.genesis());
                // ev-node before 1.2 compares the address with the proposer's, but not with the key.
                let signer = Signer { address: proposer.address, ..Signer::ed25519(&key.public()) };
                let sign = move || {
                    let signature = key.sign(&block.data().encode()).expect("a key in memory always signs");
                    SignedData { data: block.data().clone(), signature, signer }.encode()
                };
                blocking(self.reader.completion(), sign).await
            }
            Unsigned::Data(block, signer) => {
                let request =
                    || self.links.sign_data.send(SignData { block: block.clone() }).timeout(reply_timeout);
                let signature = self.signature(block.height(), request).await?;
                SignedData { data: block.data().clone(), signature, signer }.encode()
            }
        };
        Ok(Some(encoded.into()))
    }

    /// Returns the cached signature of this lane's blob at `height`, or requests it.
    async fn signature<F>(&self, height: Height, request: impl FnOnce() -> F) -> Result<Bytes, Error>
    where
        F: Future<Output = Result<Result<Bytes, SignError>, MailboxError>>,
    {
        if let Some(signature) = self.signatures.0.borrow().get(&(self.lane, height)) {
            return Ok(signature.clone());
        }
        let signature = request().await.map_err(|source| Error::NoReply { callee: "signer", source })??;
        self.signatures.0.borrow_mut().insert((self.lane, height), signature.clone());
        Ok(signature)
    }
}
