//! The interface through which the Celestia client posts from the node's own account.

use std::time::Duration;

use async_trait::async_trait;
use baton_messages::da::{Blob, DaError, DaReceipt, SubmitFailure};
use baton_messages::types::{DaHeight, Hash};
use futures::future::LocalBoxFuture;

use super::funds::{Balance, Source};

/// The DA blocks that may include a submission.
#[derive(Clone, Debug)]
pub struct Window {
    /// The network of the DA node from which the caller reads.
    pub network: String,
    /// That node's newest block.
    pub head: DaHeight,
    pub timeout_height: DaHeight,
}

/// An account that signs and submits its own transactions.
#[async_trait(?Send)]
pub trait TxSigner: Send + Sync {
    /// Gets the blobs included at most once, and only within the window. Fails once `deadline` completes.
    async fn post(
        &self,
        blobs: &[Blob],
        window: &Window,
        deadline: LocalBoxFuture<'_, ()>,
    ) -> Result<DaReceipt, SubmitFailure>;

    /// Returns the amount that the account can spend on fees in this network, in utia.
    async fn balance(&self, network: &str) -> Result<u64, DaError>;

    /// Like [`TxSigner::balance`], with the account or grant that sets the limit.
    async fn funds(&self, network: &str) -> Result<Balance, DaError> {
        Ok(Balance { utia: self.balance(network).await?, source: Source::Unnamed })
    }

    /// Returns the gas price of the next transaction in utia, if it is known.
    async fn gas_price(&self, _network: &str) -> Option<f64> {
        None
    }

    /// Records the DA node's newest block. Replies from a state far below it are stale.
    fn observe_head(&self, _head: DaHeight) {}

    /// Returns the network's block time, or zero if it is unknown.
    fn block_time(&self) -> Duration {
        Duration::ZERO
    }

    /// Returns the tracker of this account's transactions.
    fn tracker(&self) -> Option<&dyn TxTracker> {
        None
    }
}

/// Follows transactions beyond the call that has sent them.
#[async_trait(?Send)]
pub trait TxTracker {
    /// Returns the id of the newest transaction, if it has exactly these blobs and this timeout height.
    fn tx_id(&self, blobs: &[Blob], timeout_height: DaHeight) -> Option<Hash>;

    /// Returns the block that includes a transaction. `None` proves nothing: the network's node may be down or lag.
    async fn tx_height(&self, network: &str, id: Hash) -> Option<DaHeight>;

    /// Returns the fees in utia that the account has paid since the last call. Each transaction counts once.
    async fn take_fees(&self, network: &str) -> u64;
}
