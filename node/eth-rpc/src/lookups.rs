//! Decides between `null` and error 4444 for a transaction hash that the stored blocks lack.
//!
//! `null` states that the transaction is not mined, and tools then forget a deployment or pay again. Wallets give up
//! after an error, so the node returns `null` whenever it has evidence:
//!
//! - It has a mark for every pruned transaction, and none for this hash.
//! - Or the cluster's pool knows the transaction as pending or dropped.
//!
//! A node lacks marks for the blocks before its snapshot, and for those that version 0.6.0 has pruned.

use alloy_primitives::B256;
use baton_evm_engine::pool::Fate;
use baton_evm_engine::state::records;
use futures::FutureExt;
use futures::future::BoxFuture;
use serde_json::json;

use super::capacity::Cost;
use super::error::RpcError;
use super::params::Params;
use super::pending::TransactionStatus;
use super::table::{Answer, to_raw};
use super::{Api, Server};

const RECEIPT: &str = "eth_getTransactionReceipt";

impl Api {
    /// Returns an error if a transaction that no stored block has may be in a block that this node lacks.
    pub(super) fn expect_unmined(&self, hash: &B256) -> Result<(), RpcError> {
        self.position()?;
        let backend = self.backend.as_ref();
        if !records::has_all_hashes(backend)? {
            return self.expect_full_index();
        }
        if records::is_pruned(backend, hash)? { Err(RpcError::pruned(self.first_block()?)) } else { Ok(()) }
    }

    /// Runs a lookup by hash. Its error 4444 becomes `None` if the cluster's pool shows that the transaction is new.
    pub(super) async fn look_up<T: Send + 'static>(
        &self,
        hash: B256,
        lookup: fn(&Self, &B256) -> Result<Option<T>, RpcError>,
    ) -> Result<Option<T>, RpcError> {
        let head = self.head();
        // The pool is read first, because a transaction that is executed meanwhile leaves it.
        let was_pending = self.shared.pool.get(&hash).is_some();
        let error = match self.run_lookups(move |api| lookup(api, &hash)).await {
            Err(error) if error.code == RpcError::PRUNED => error,
            found => return found,
        };
        // A wallet that has sent through this node can keep waiting while no member replies.
        if was_pending {
            return Ok(None);
        }
        let is_new = match self.status_in_cluster(hash).await {
            Ok(TransactionStatus::Ready { .. } | TransactionStatus::Waiting { .. }) => true,
            // After a snapshot, the transaction itself may have used the nonce.
            Ok(TransactionStatus::Dropped { cause, .. }) => cause != Fate::NonceUsed.cause(),
            Ok(TransactionStatus::Mined { block_number }) => block_number.to::<u64>() > head,
            Ok(TransactionStatus::Unknown) | Err(_) => false,
        };
        if is_new { Ok(None) } else { Err(error) }
    }

    async fn status_in_cluster(&self, hash: B256) -> Result<TransactionStatus, RpcError> {
        if let Some(members) = self.members() {
            return self.request(members, "baton_getTransactionStatus", json!([hash])).await;
        }
        self.shared.pool.settled().await;
        self.run(Cost::Read, move |api| api.transaction_status(&hash)).await
    }

    /// Returns whether a request needs [`awaited_receipt`] in place of its faster handler in the method table.
    pub(super) fn awaits_receipt(&self, method: &str) -> bool {
        // This thread must not wait for the disk. The slower handler is right on any node.
        method == RECEIPT && records::has_all_hashes(self.in_memory().backend.as_ref()) != Ok(true)
    }
}

/// Handles `eth_getTransactionReceipt` with [`Api::look_up`].
pub(super) fn awaited_receipt(
    server: Server,
    mut params: Params,
) -> Result<BoxFuture<'static, Answer>, RpcError> {
    let hash: B256 = params.argument()?;
    let Server::Embedded(api) = server else { return Err(RpcError::no_method(RECEIPT)) };
    Ok(async move { to_raw(&api.look_up(hash, Api::transaction_receipt).await?) }.boxed())
}
