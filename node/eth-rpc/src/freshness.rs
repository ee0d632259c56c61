//! Delays requests that read chain state until this member has caught up with the cluster.
//!
//! All requests of a message share one pass of the read barrier. So do the messages that have arrived together on
//! a WebSocket connection.

use baton_messages::reads::Stage;

use super::Server;
use super::capacity::may_be_named_in;
use super::error::RpcError;
use super::message::Request;

/// The result of the read barrier for requests that had all arrived before it began. Empty until one needs it.
#[derive(Debug, Default)]
pub(super) struct Pass {
    result: Option<Result<(), RpcError>>,
    has_waited: bool,
}

impl Pass {
    /// Returns whether the barrier was involved, so that this node may just have applied another member's entries.
    pub(super) const fn has_waited(&self) -> bool {
        self.has_waited
    }
}

/// Returns whether a request depends on pending transactions. It must then wait until the pool has the applied entries.
/// Other reads do not, because a flood of transactions would delay them.
pub(super) fn reads_pool(request: &Request) -> bool {
    let method = request.method.as_str();
    method.starts_with("txpool_")
        || request.params.as_deref().is_some_and(|params| may_be_named_in(params.get()))
        || matches!(
            method,
            "eth_getTransactionCount"
                | "eth_getTransactionByHash"
                | "eth_getTransactionBySenderAndNonce"
                | "eth_getRawTransactionByHash"
                | "eth_pendingTransactions"
                | "eth_fillTransaction"
                | "baton_getTransactionStatus"
        )
}

/// Returns whether the answer to a method may depend on the chain or the pool. This holds for unknown methods.
pub(super) fn reads_state(method: &str) -> bool {
    match method.split_once('_') {
        Some(("net" | "web3" | "rpc", _)) => false,
        // `eth_syncing` reports this node's own progress, so it must answer while the node is behind.
        Some((
            "eth",
            "chainId" | "syncing" | "accounts" | "coinbase" | "unsubscribe" | "uninstallFilter",
        )) => false,
        Some(("eth", name)) => !name.starts_with("send") && !name.starts_with("sign"),
        _ => true,
    }
}

impl Server {
    /// Waits until this member has executed every block that was committed before the first use of `pass`.
    ///
    /// # Errors
    ///
    /// Returns an error if the member has not caught up in time.
    pub(super) async fn pass_barrier(&self, pass: &mut Pass) -> Result<(), RpcError> {
        if let Some(result) = &pass.result {
            return result.clone();
        }
        pass.has_waited = self.config().reads.must_wait();
        let result = self.config().reads.wait(Stage::Executed).await;
        pass.result.insert(result.map_err(|error| RpcError::unavailable(error.for_client()))).clone()
    }
}
