//! Read access to the store for the RPC services, including signatures and DA heights.

use std::fmt::Display;
use std::sync::Arc;

use baton_messages::chain::{Block, Header, SignedHeader, Signer};
use baton_messages::command::{DaProgress, Lane};
use baton_messages::signer::MAX_UNSIGNED_TAIL;
use baton_messages::types::{DaHeight, Hash, Height, Tip};
use baton_storage::{Reader, StoreError};
use connectrpc::ConnectError;
use prost::bytes::Bytes;

use super::index::Index;

/// A view of the store for the duration of one call.
#[derive(Debug)]
pub(super) struct View {
    pub(super) reader: Reader,
    pub(super) signer: Signer,
}

impl View {
    pub(super) fn tip(&self) -> Tip {
        self.reader.tip()
    }

    pub(super) fn is_headers_only(&self) -> bool {
        self.reader.is_headers_only()
    }

    pub(super) fn da_progress(&self) -> DaProgress {
        self.reader.da_progress()
    }

    pub(super) fn header(&self, height: Height) -> Result<Option<Header>, ConnectError> {
        self.reader.header(height).map_err(failed)
    }

    pub(super) fn block(&self, height: Height) -> Result<Option<Arc<Block>>, ConnectError> {
        self.reader.block(height).map_err(failed)
    }

    pub(super) fn signed_header(&self, height: Height) -> Result<Option<SignedHeader>, ConnectError> {
        match self.reader.signed_header(height, &self.signer).map_err(failed)? {
            // A witness knows the genesis's proposer by address only, and serves its blocks in that form.
            Some(signed) if signed.signer == self.signer => Ok(Some(signed)),
            Some(signed) if signed.signer.pub_key.is_empty() => Err(ConnectError::unavailable(format!(
                "this node does not know the public key of {}, which signed block {height}: try another node",
                hex::encode(&signed.signer.address)
            ))),
            signed => Ok(signed),
        }
    }

    /// Returns the proposer of the tip. A node that knows only the key of the genesis replies without its disk.
    pub(super) fn tip_proposer(&self) -> Result<Bytes, ConnectError> {
        self.reader.tip_proposer().or_else(|error| {
            let first = &self.reader.genesis().proposer_address;
            let is_only_key = self.reader.signers().iter().all(|known| known.address == first);
            if is_only_key { Ok(first.clone()) } else { Err(failed(error)) }
        })
    }

    /// Returns the height of the newest block whose signature is in the store.
    pub(super) fn newest_signed(&self) -> Result<Option<Height>, ConnectError> {
        let tip = self.tip().height.0;
        for height in (tip.saturating_sub(MAX_UNSIGNED_TAIL).max(1)..=tip).rev().map(Height) {
            if self.reader.signature(height).map_err(failed)?.is_some() {
                return Ok(Some(height));
            }
        }
        Ok(None)
    }

    /// Finds a block by its header hash or by ev-node's index hash, which is the hash of the encoded signed
    /// header. Only recent blocks can be found by index hash.
    pub(super) fn height_of(&self, hash: Hash, index: &mut Index) -> Result<Option<Height>, ConnectError> {
        if let Some(height) = self.reader.height_of(&hash).map_err(failed)? {
            return Ok(Some(height));
        }
        let Some(newest) = self.newest_signed()? else { return Ok(None) };
        index.find(hash, newest, |height| {
            let signed = self.signed_header(height)?;
            Ok(signed.map(|signed| Hash::of(&signed.encode())))
        })
    }

    /// Returns the DA heights of a block's header and data. Both are `None` until the block is included.
    ///
    /// An empty block has no data on DA. As in ev-node, the header's DA height is then returned for both.
    pub(super) fn da_heights(
        &self,
        height: Height,
    ) -> Result<(Option<DaHeight>, Option<DaHeight>), ConnectError> {
        if height > self.da_progress().included {
            return Ok((None, None));
        }
        let Some(block) = self.block(height)? else { return Ok((None, None)) };
        let header = self.reader.da_height(Lane::Header, height).map_err(failed)?;
        if block.txs().is_empty() {
            return Ok((header, header));
        }
        Ok((header, self.reader.da_height(Lane::Data, height).map_err(failed)?))
    }
}

/// Converts a store error. I/O errors and a full disk map to `unavailable`, because a retry may succeed.
fn failed(error: StoreError) -> ConnectError {
    match error {
        StoreError::Io(_) | StoreError::Down(_) | StoreError::Full(_) => {
            ConnectError::unavailable(error.to_string())
        }
        StoreError::Corrupt(_) | StoreError::Newer(_) => retrieve(error),
    }
}

/// Builds the error that ev-node returns for any missing block data.
pub(super) fn retrieve(error: impl Display) -> ConnectError {
    ConnectError::internal(format!("failed to retrieve block data: {error}"))
}
