//! Access to stored history, and the errors for history that this node lacks.
//!
//! Readers take no lock, so the engine can prune, roll back or install a snapshot during a request. A missing
//! record is therefore never treated as an empty one. The reader determines the cause instead: code 4444 for
//! removed history, and code -32002 for a change that a retry will get past.

use std::sync::Arc;
use std::time::Duration;

use alloy_consensus::{Header, Sealed};
use alloy_eips::BlockNumHash;
use alloy_primitives::B256;
use alloy_rlp::Decodable;
use baton_evm_engine::state::records;
use baton_evm_engine::state::tables::{BlockRecord, Head, Key, damaged};
use baton_messages::sync::Mutex;
use baton_storage::Family;

use super::Api;
use super::address_index::Scope;
use super::error::RpcError;

/// The code of the error for removed history (EIP-4444).
pub(super) const PRUNED: i64 = 4444;

/// Settings for queries of blocks, receipts and logs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Config {
    /// Time limit of a log search.
    pub search_timeout: Duration,
    /// Maximum number of installed filters per client address. Zero disables the limit.
    pub filters_per_client: usize,
    /// Number of recent blocks that the node keeps, as reported to clients. Zero means all.
    pub keep_blocks: u64,
    /// Number of states before the latest that the engine keeps, as reported to clients. Zero means all.
    pub keep_states: u64,
    /// The scope of the index by address, or `None` if it is off. [`Api::maintain_address_index`] must be running.
    pub address_index: Option<Scope>,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            search_timeout: Duration::from_secs(10),
            filters_per_client: 0,
            keep_blocks: 0,
            keep_states: baton_evm_engine::Config::default().keep_states,
            address_index: None,
        }
    }
}

/// The blocks whose states one request has opened. Empty outside [`Api::consistently`].
#[derive(Clone, Debug, Default)]
pub(super) struct OpenedStates(Option<Arc<Mutex<Vec<BlockNumHash>>>>);

/// Creates the error for a request that overlapped with a rollback or the installation of a snapshot.
pub(super) fn chain_changed() -> RpcError {
    RpcError::unavailable("the node rolled back or replaced its blocks during the request: try again")
}

impl Api {
    /// Runs `read`, and discards its result if a state that it opened was pruned or rolled back meanwhile.
    ///
    /// Historical state is read through the undo log. After a block's undo log has been deleted, such a read
    /// does not fail: it returns the value of another block.
    pub(super) fn consistently<T>(
        &self,
        read: impl FnOnce(&Self) -> Result<T, RpcError>,
    ) -> Result<T, RpcError> {
        let (opened, rollbacks) = (Arc::<Mutex<Vec<BlockNumHash>>>::default(), self.shared.rollbacks());
        let result = read(&Self { opened_states: OpenedStates(Some(Arc::clone(&opened))), ..self.clone() });
        for block in opened.lock().iter() {
            self.expect_state(block.number)?;
            // The counter reveals a block that was rolled back and then executed again.
            if !self.is_canonical(&block.hash)? || self.shared.rollbacks() != rollbacks {
                return Err(chain_changed());
            }
        }
        result
    }

    /// Checks that the state after a block is available, and records the block for [`Api::consistently`].
    pub(super) fn open_state(&self, header: &Header, hash: B256) -> Result<(), RpcError> {
        let number = header.number;
        let oldest = self.position()?.oldest;
        if number < oldest {
            return Err(no_state(&header.state_root, oldest));
        }
        if let Some(opened) = &self.opened_states.0 {
            opened.lock().push(BlockNumHash::new(number, hash));
        }
        Ok(())
    }

    fn expect_state(&self, number: u64) -> Result<(), RpcError> {
        let oldest = self.position()?.oldest;
        if number < oldest { Err(no_state(&self.stored_header(number)?.state_root, oldest)) } else { Ok(()) }
    }

    /// Returns the engine's stored position.
    pub(super) fn position(&self) -> Result<Head, RpcError> {
        let missing = || RpcError::unavailable("the node is starting or installing a snapshot: try again");
        records::head(self.backend.as_ref())?.ok_or_else(missing)
    }

    /// Returns the oldest block from which this node has all headers and logs.
    pub(super) fn first_block(&self) -> Result<u64, RpcError> {
        Ok(records::first_complete(self.backend.as_ref())?)
    }

    /// Returns the oldest block from which this node also has all transactions.
    ///
    /// Bodies are pruned before the engine's records, and a snapshot contains no bodies.
    pub(super) fn first_body(&self) -> Result<u64, RpcError> {
        Ok(self.first_block()?.max(self.reader.first_height_with_body().0))
    }

    /// Returns whether the block with this hash is still part of the stored chain.
    pub(super) fn is_canonical(&self, hash: &B256) -> Result<bool, RpcError> {
        Ok(self.number_by_hash(hash)?.is_some())
    }

    /// Reads a block that this node has executed, or has verified since a snapshot.
    pub(super) fn stored_block(&self, number: u64) -> Result<BlockRecord, RpcError> {
        self.expect_verified(number)?;
        records::block_record(self.backend.as_ref(), number)?.ok_or_else(|| self.missing_block(number))
    }

    /// Returns an error for a block that came with a snapshot and is not verified yet.
    pub(super) fn expect_verified(&self, number: u64) -> Result<(), RpcError> {
        match records::first_verified(self.backend.as_ref())? {
            Some(first) if (1..first).contains(&number) => Err(self.missing_block(number)),
            _ => Ok(()),
        }
    }

    /// Reads the header of a block that this node has executed, without decoding its transaction lists.
    pub(super) fn stored_header(&self, number: u64) -> Result<Sealed<Header>, RpcError> {
        let bytes = self.backend.get(Family::KvState, &Key::Block(number).bytes())?;
        let bytes = bytes.ok_or_else(|| self.missing_block(number))?;
        Ok(leading_header(&bytes).map_err(|error| damaged("a block", &error))?)
    }

    /// Returns the error for an executed block whose records are not stored.
    pub(super) fn missing_block(&self, number: u64) -> RpcError {
        match self.first_block() {
            Ok(first) if (1..first).contains(&number) => RpcError::pruned(first),
            Ok(_) => chain_changed(),
            Err(error) => error,
        }
    }

    /// Returns the error for an executed block whose body is not stored.
    pub(super) fn missing_body(&self, number: u64) -> RpcError {
        if number > self.reader.tip().height.0 {
            return RpcError::unavailable(format!("the node has not received block {number} yet: try again"));
        }
        // The store deletes bodies before it raises its watermark, so the watermark can be too low.
        self.first_body().map_or_else(|error| error, |first| RpcError::pruned(first.max(number + 1)))
    }

    /// Returns an error if an unknown hash may belong to history that this node lacks.
    ///
    /// The hash indexes are removed with their blocks, so the node cannot distinguish a removed hash from one
    /// that never existed.
    pub(super) fn expect_full_index(&self) -> Result<(), RpcError> {
        self.position()?;
        match self.first_block()? {
            ..=1 => Ok(()),
            first => {
                let RpcError { code, message, .. } = RpcError::pruned(first);
                Err(RpcError::new(code, format!("{message}, and the hash is not in them")))
            }
        }
    }

    /// Returns whether a snapshot has left out blocks that the backfill still fetches. The backfill ends at the
    /// retention limit or at the cluster's floor, whichever is higher.
    fn is_fetching_history(&self) -> Result<bool, RpcError> {
        let Some(first) = records::first_verified(self.backend.as_ref())? else { return Ok(false) };
        let retained = match self.config.history.keep_blocks {
            0 => 1,
            keep => self.reader.tip().height.0.saturating_sub(keep) + 1,
        };
        Ok(first > retained.max(self.reader.floor().0))
    }

    /// Resolves the tag `earliest` for data that this node has from block `first` on.
    ///
    /// While the node fetches history, the tag remains block 0. A search from there then fails, instead of
    /// omitting blocks that the node is expected to have.
    pub(super) fn earliest(&self, first: u64) -> Result<u64, RpcError> {
        if first <= 1 || self.is_fetching_history()? { Ok(0) } else { Ok(first.min(self.head())) }
    }
}

fn no_state(root: &B256, oldest: u64) -> RpcError {
    RpcError::server(format!(
        "historical state {root} is not available: this node keeps states from block {oldest} on"
    ))
}

/// Decodes the first two fields of an encoded [`BlockRecord`].
fn leading_header(mut record: &[u8]) -> alloy_rlp::Result<Sealed<Header>> {
    let mut fields = alloy_rlp::Header::decode_bytes(&mut record, true)?;
    Ok(Sealed::new_unchecked(Header::decode(&mut fields)?, B256::decode(&mut fields)?))
}
