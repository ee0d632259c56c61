//! The interface through which the Celestia client posts from the node's own account.

use async_trait::async_trait;
use baton_messages::da::{Blob, DaError, DaReceipt, SubmitFailure};
use baton_messages::types::DaHeight;
use futures::future::LocalBoxFuture;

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

    /// Records the DA node's newest block. Replies from a state far below it are stale.
    fn observe_head(&self, _head: DaHeight) {}
}
