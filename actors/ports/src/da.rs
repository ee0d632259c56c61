//! The interface of a data availability layer, and the JSON formats and credentials of Celestia's API.

pub mod credentials;
pub mod funds;
pub mod json;
pub mod signer;

use async_trait::async_trait;
use baton_messages::da::{Blob, DaError, DaHead, DaReceipt, Namespace, SubmitFailure};
use baton_messages::types::{DaHeight, Hash};

/// The operations that a sequencer needs from a data availability layer.
///
/// Heights begin at 1, and a block never changes. Return `DaError::FromTheFuture` for a block that does not exist yet,
/// and `DaError::Unavailable` for a failure that may be temporary.
///
/// The blobs may have been stored even if [`DaLayer::submit`] returns an error (hazard D4).
#[async_trait(?Send)]
pub trait DaLayer {
    /// Submits blobs atomically. Returns the height of the DA block that includes them.
    async fn submit(&self, blobs: &[Blob]) -> Result<DaHeight, DaError>;

    /// Returns whether the network enforces the timeout height of [`DaLayer::submit_until`]. The answer must not
    /// change while the node runs. A layer that wraps another forwards both methods.
    fn enforces_timeout(&self) -> bool {
        false
    }

    /// Like [`DaLayer::submit`], but no DA block above `timeout_height` may include the blobs.
    ///
    /// The caller posts the blobs again once it has searched up to that height. An implementation must therefore never
    /// raise the height, and must get the blobs included at most once per call. Calls may overlap, and may be dropped.
    ///
    /// A submission that fails only because its timeout height has passed returns [`DaError::NotIncluded`]. The caller
    /// then allows more DA blocks.
    ///
    /// The default refuses, for a layer that cannot enforce a timeout.
    async fn submit_until(
        &self,
        _blobs: &[Blob],
        timeout_height: DaHeight,
    ) -> Result<DaReceipt, SubmitFailure> {
        let text = format!("this DA layer cannot end a submission at height {timeout_height}");
        Err(SubmitFailure::settled(DaError::NotSent(text)))
    }

    /// Returns the tracker of the transactions that this layer signs. A layer that wraps another forwards it.
    fn tracker(&self) -> Option<&dyn signer::TxTracker> {
        None
    }

    /// Returns all blobs of the given namespaces at a height, in order. The list may be empty. A height that
    /// does not exist yet is an error, and so is a pruned one.
    ///
    /// Without namespaces, an empty list is always a valid result. If this method or [`DaLayer::header`] then reports
    /// a pruned height, the node finds the oldest block without downloading blobs.
    async fn get_all(&self, height: DaHeight, namespaces: &[Namespace]) -> Result<Vec<Blob>, DaError>;

    /// Returns the blob with this commitment, or `None` if it is not at that height. A node does not call this.
    async fn get(
        &self,
        height: DaHeight,
        namespace: Namespace,
        commitment: Hash,
    ) -> Result<Option<Blob>, DaError> {
        let blobs = self.get_all(height, &[namespace]).await?;
        Ok(blobs.into_iter().find(|blob| blob.commitment() == commitment))
    }

    /// Returns a blob's inclusion proof, or `None` if the blob is not at that height. A node does not call this.
    async fn proof(
        &self,
        _height: DaHeight,
        _namespace: Namespace,
        _commitment: Hash,
    ) -> Result<Option<Proof>, DaError> {
        Err(no_proofs())
    }

    /// Returns whether the DA node accepts an inclusion proof. A node does not call this.
    async fn included(
        &self,
        _height: DaHeight,
        _namespace: Namespace,
        _proof: &Proof,
        _commitment: Hash,
    ) -> Result<bool, DaError> {
        Err(no_proofs())
    }

    /// Returns the newest block of the DA network.
    async fn head(&self) -> Result<DaHead, DaError>;

    /// Returns the header of the DA block at `height`.
    async fn header(&self, height: DaHeight) -> Result<DaHead, DaError>;

    /// Waits until the DA layer announces its next block. A block is announced even if it has no blobs in
    /// `namespace`. A limited number of announcements is buffered between calls.
    ///
    /// Returns `DaError::Other` if the DA layer does not support announcements.
    async fn announced(&self, namespace: Namespace) -> Result<DaHead, DaError> {
        Err(DaError::Other(format!("this DA layer does not announce blocks of {namespace}")))
    }

    /// Returns whether the last head came from a network that makes blocks by itself, and keeps submissions in a
    /// mempool while it halts. A development server may make a block only for a submission.
    fn has_mempool(&self) -> bool {
        false
    }

    /// Returns the funds for submissions, if they are known. A layer that wraps another forwards it.
    async fn budget(&self) -> Option<funds::Budget> {
        None
    }

    /// Returns the id of the network that the last head came from, such as Celestia's chain id. A member uses only
    /// the network that holds its chain. A layer without ids is not checked.
    fn network(&self) -> Option<String> {
        None
    }
}

fn no_proofs() -> DaError {
    DaError::Other("this DA layer has no inclusion proofs".to_owned())
}

/// An inclusion proof. Opaque to Baton: only the DA node that issued it interprets it.
#[derive(Clone, Debug, PartialEq)]
pub struct Proof(pub serde_json::Value);
