//! `eth_sendRawTransactionSync` (EIP-7966): submits a transaction, and waits for its receipt.
//!
//! The receipt exists once this node has executed the block, which implies that a quorum has stored the block.

use std::time::Duration;

use alloy_primitives::{B256, Bytes};
use serde_json::value::RawValue;
use tokio::sync::watch;
use tokio::time::timeout;

use super::Server;
use super::error::RpcError;
use super::freshness::Pass;
use super::table::{Answer, to_raw};

/// Default and maximum timeout of a request.
const DEFAULT_WAIT: Duration = Duration::from_secs(20);
const MAX_WAIT: Duration = Duration::from_secs(60);

/// Time for which a member expects the receipt from the next block, before it follows the transaction in its pool.
const NEXT_BLOCK_WAIT: Duration = Duration::from_millis(100);

impl Server {
    /// Handles a request. `millis` is the client's timeout.
    pub(super) async fn send_and_wait(&self, raw: Bytes, millis: Option<u64>) -> Answer {
        let wait =
            millis.filter(|millis| *millis > 0).map_or(DEFAULT_WAIT, Duration::from_millis).min(MAX_WAIT);
        let heads = self.heads();
        let hash = self.send(raw).await?;
        timeout(wait, self.await_receipt(hash, heads)).await.unwrap_or_else(|_| {
            let message =
                format!("The transaction was added to the transaction pool but wasn't processed in {wait:?}");
            Err(RpcError { data: Some(hash.to_string().into()), ..RpcError::new(4, message) })
        })
    }

    /// Waits for an accepted transaction. `heads` must be from before its submission.
    async fn await_receipt(&self, hash: B256, mut heads: watch::Receiver<u64>) -> Answer {
        // A follower has replied on the leader's word, so its pool may lack the transaction, or know an earlier fate.
        let mut is_pool_current = !self.config().reads.must_wait();
        while !is_pool_current {
            if let Ok(executed) = timeout(NEXT_BLOCK_WAIT, next_block(&mut heads)).await {
                executed?;
            }
            // An error means nothing yet: a node without old blocks reports an unknown hash as pruned.
            if let Ok(Some(receipt)) = self.executed_receipt(hash).await {
                return Ok(receipt);
            }
            // The transaction outlasts a failover, so the wait does too.
            if self.pass_barrier(&mut Pass::default()).await.is_ok() {
                self.pool().settled().await;
                is_pool_current = true;
            }
        }
        let fate = self.pool().departure(hash).await?;
        // Without a fate, the transaction was mined, or a full node's pool had no room to show it.
        loop {
            heads.borrow_and_update();
            if let Some(receipt) = self.executed_receipt(hash).await? {
                return Ok(receipt);
            }
            if let Some(fate) = &fate {
                return Err(RpcError {
                    data: Some(hash.to_string().into()),
                    ..RpcError::server(self.visibility().redact(fate.to_string()))
                });
            }
            next_block(&mut heads).await?;
        }
    }

    /// Returns a transaction's receipt, on this thread if it is in memory.
    async fn executed_receipt(&self, hash: B256) -> Result<Option<Box<RawValue>>, RpcError> {
        if let Self::Embedded(api) = self
            && let Ok(receipt) = api.in_memory().consistently(|api| api.transaction_receipt(&hash))
        {
            return receipt.map(|receipt| to_raw(&receipt)).transpose();
        }
        let params = to_raw(&[hash])?;
        let receipt = self.call("eth_getTransactionReceipt", Some(&params)).await?;
        Ok((receipt.get() != "null").then_some(receipt))
    }
}

async fn next_block(heads: &mut watch::Receiver<u64>) -> Result<(), RpcError> {
    heads.changed().await.map_err(|_| RpcError::server("the node is stopping: the transaction stays queued"))
}
