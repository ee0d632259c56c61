//! Fetches, verifies and stores one batch of old blocks, newest first.
//!
//! The sources are the members, then the archive, then peers. Each block is verified against the parent hash in the
//! block above it.

use std::sync::Arc;
use std::time::Duration;

use actix::{MailboxError, Recipient};
use baton_messages::chain::Block;
use baton_messages::cluster::{FetchBlocks, FetchError, FetchedBlock};
use baton_messages::types::Height;
use baton_storage::{Backfill, BackfillError, Filler, Reader, StoreError};

use super::signatures;
use crate::retention::keeping::BackfillLinks;
use crate::retention::old_blocks::{DataLink, linked};
use crate::support::blocking::blocking;
use crate::support::planner;
use crate::support::proofs::Proofs;

/// Maximum number of blocks in one request to peers.
const PEER_BATCH_BLOCKS: u64 = 32;

/// The reason why a backfill attempt failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum Error {
    #[error("no reply from raft: {0}")]
    NoReply(#[from] MailboxError),
    #[error(transparent)]
    Fetch(#[from] FetchError),
    #[error("no peer serves block {0}")]
    NoPeer(Height),
    #[error("no member serves block {0}, and the archive cannot be read")]
    ArchiveAway(Height),
    #[error("a source sent another block in place of block {0}: discarded it")]
    Other(Height),
    #[error(transparent)]
    Backfill(#[from] BackfillError),
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl Error {
    pub(super) const fn cause(&self) -> &'static str {
        match self {
            Self::NoReply(_) | Self::ArchiveAway(_) => "no_reply",
            Self::Fetch(_) | Self::NoPeer(_) => "nobody_has_it",
            Self::Other(_)
            | Self::Backfill(
                BackfillError::NotLinked { .. } | BackfillError::Contradiction(_) | BackfillError::Complete,
            ) => "other_block",
            Self::Backfill(BackfillError::Store(_)) | Self::Store(_) => "store",
        }
    }

    /// Returns whether the store contradicts the committed chain, which requires manual intervention.
    pub(super) const fn is_integrity(&self) -> bool {
        matches!(
            self,
            Self::Backfill(BackfillError::Store(StoreError::Corrupt(_)))
                | Self::Store(StoreError::Corrupt(_))
        )
    }
}

/// A source of old blocks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Origin {
    #[default]
    Members,
    Archive,
    Peers,
}

/// The place of the wanted blocks in the store.
pub(super) enum Target {
    /// A member's gap, which is recorded on disk.
    Gap(BackfillLinks),
    /// Below a restored sequencer's first block.
    Window(Filler),
}

/// One attempt. Owns copies of its inputs so that the future does not borrow the actor.
pub(super) struct Batch {
    pub(super) reader: Reader,
    pub(super) target: Target,
    pub(super) archive: Option<Recipient<FetchBlocks>>,
    /// The peers, and the lowest block to request from them.
    pub(super) peers: Option<(Proofs, Height)>,
    pub(super) request: FetchBlocks,
    pub(super) within: Duration,
}

impl Batch {
    /// Returns the number of stored blocks, and their source.
    pub(super) async fn fill(self) -> Result<(usize, Origin), Error> {
        let FetchBlocks { from, hash, down_to, .. } = self.request;
        let above = self.reader.block(from.next())?;
        let (mut blocks, origin) = self.fetch(above.clone()).await?;
        let sent = blocks.iter().map(|fetched| &*fetched.block);
        let (count, _) = linked(sent, (from, hash), down_to, above.as_deref(), DataLink::Agreeing);
        blocks.truncate(count);
        if blocks.is_empty() {
            return Err(Error::Other(from));
        }
        let (reader, completion) = (self.reader.clone(), self.reader.completion());
        match self.target {
            Target::Gap(members) => {
                let filler = members.filler.clone();
                let check = move |FetchedBlock { block, signature, da }: FetchedBlock| {
                    let is_valid =
                        |signature: &_| signatures::is_valid(&members, &reader, block.header(), signature);
                    Backfill { signature: signature.filter(is_valid), block, da }
                };
                // This member may already lead, and a thousand signatures would delay its next block.
                let blocks: Vec<Backfill> =
                    blocking(completion, move || blocks.into_iter().map(check).collect()).await;
                filler.backfill(&blocks).await?;
            }
            Target::Window(filler) => {
                let keep = |FetchedBlock { block, signature, da }| Backfill { block, signature, da };
                let blocks: Vec<Backfill> = blocks.into_iter().map(keep).collect();
                // An import may have moved the first block meanwhile.
                if !blocking(completion, move || filler.restore(&blocks)).await? {
                    return Err(Error::Other(from));
                }
            }
        }
        Ok((count, origin))
    }

    /// Returns the reply of the first source that has the block below `above`.
    async fn fetch(&self, above: Option<Arc<Block>>) -> Result<(Vec<FetchedBlock>, Origin), Error> {
        let from = self.request.from;
        let mut error = Error::NoPeer(from);
        if let Target::Gap(members) = &self.target {
            match members.fetch.send(self.request).timeout(self.within).await? {
                Ok(blocks) => return Ok((blocks, Origin::Members)),
                Err(refusal) => error = refusal.into(),
            }
        }
        if let Some(archive) = &self.archive {
            match archive.send(self.request).timeout(self.within).await {
                Ok(Ok(blocks)) => return Ok((blocks, Origin::Archive)),
                Ok(Err(FetchError::Missing(_))) => {}
                Ok(Err(FetchError::Nobody(_))) | Err(_) => error = Error::ArchiveAway(from),
            }
        }
        let (Some((peers, lowest)), Some(above)) = (&self.peers, above) else { return Err(error) };
        let lowest = planner::first_of_last(PEER_BATCH_BLOCKS, from, *lowest);
        let Some(sent) = peers.blocks_below(above, lowest, self.reader.completion()).await else {
            return Err(error);
        };
        let mut blocks = vec![];
        for (block, signature, signer) in sent {
            if let Target::Window(filler) = &self.target
                && self.reader.signer_of(&signer.address).is_none()
            {
                filler.note_signer(&signer)?;
            }
            blocks.push(FetchedBlock { block, signature: Some(signature), da: None });
        }
        Ok((blocks, Origin::Peers))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_store_corruption_is_an_integrity_error_in_backfill() {
        let other = Error::Other(Height(3));
        assert_eq!((other.cause(), other.is_integrity()), ("other_block", false));
        let nobody = Error::Fetch(FetchError::Nobody(Height(3)));
        assert_eq!((nobody.cause(), nobody.is_integrity()), ("nobody_has_it", false));
        let damaged = Error::Store(StoreError::Corrupt("bits".to_owned()));
        assert_eq!((damaged.cause(), damaged.is_integrity()), ("store", true));
    }
}
