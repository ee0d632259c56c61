//! A restricted `Writer` for maintaining blocks that are already committed.

use baton_messages::chain::Signer;
use baton_messages::command::HeaderSignature;
use baton_messages::types::Height;

use crate::backend::StoreError;
use crate::writer::{Backfill, BackfillError, Writer};

/// A handle that backfills and prunes the bodies of committed blocks and stores their signatures.
///
/// On a cluster member, the Raft state machine holds the `Writer` and the keeper holds a `Filler`. Both use
/// the same locks, but a `Filler` cannot commit entries or install a snapshot.
#[derive(Clone, Debug)]
pub struct Filler {
    pub(crate) writer: Writer,
}

impl Filler {
    pub(crate) const fn new(writer: Writer) -> Self {
        Self { writer }
    }

    /// Stores missing blocks, highest first, after checking their hashes. The write is atomic and durable on
    /// return. See `Writer::backfill`.
    ///
    /// # Errors
    ///
    /// Returns an error if a block is not the next missing block or the store fails.
    pub async fn backfill(&self, blocks: &[Backfill]) -> Result<(), BackfillError> {
        self.writer.backfill(blocks).await.map(|_| ())
    }

    /// Permanently removes the block bodies up to a height. See `Writer::prune`.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails.
    pub async fn prune(&self, up_to: Height) -> Result<Height, StoreError> {
        self.writer.prune(up_to).await
    }

    /// Stores pruned blocks again, highest first. Returns `false` if they do not adjoin the stored ones. See
    /// `Writer::restore`.
    ///
    /// # Errors
    ///
    /// Returns an error if a block is not the parent of the block above it, or the store fails.
    pub fn restore(&self, blocks: &[Backfill]) -> Result<bool, BackfillError> {
        self.writer.restore(blocks)
    }

    /// Adds a public key to the table of keys. See `Writer::note_signer`.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails.
    pub fn note_signer(&self, signer: &Signer) -> Result<(), StoreError> {
        self.writer.note_signer(signer)
    }

    /// Durably stores the signature of a committed header. See `Writer::note_signature`.
    ///
    /// # Errors
    ///
    /// Returns an error if the signature is for a different header or the store fails.
    pub async fn sign(&self, signature: &HeaderSignature) -> Result<(), BackfillError> {
        self.writer.note_signature(signature).await
    }
}
