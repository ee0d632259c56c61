//! Fetches, verifies and stores one batch of old blocks, newest first.
//!
//! The sources are the members, then the archive, then peers. Each block is verified against the parent hash in the
//! block above it.

use std::sync::Arc;
use std::time::Duration;

use actix::{MailboxError, Recipient};
use baton_messages::chain::Block;
use baton_messages::cluster::{FetchBlocks, FetchError, FetchedBlock};
use baton_messages::types::{Hash, Height};
use baton_storage::{Backfill, BackfillError, Filler, Reader, StoreError, verdict};

use super::signatures;
use crate::retention::keeping::BackfillLinks;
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
        blocks.truncate(linked(&blocks, (from, hash), down_to, above));
        if blocks.is_empty() {
            return Err(Error::Other(from));
        }
        let (count, reader, completion) = (blocks.len(), self.reader.clone(), self.reader.completion());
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

/// Returns the length of the valid prefix of `blocks`.
///
/// The prefix starts with the `wanted` block and continues through its ancestors, down to height `down_to` at
/// most. Each block's data must match that block's header. The data must also match the data hash recorded in
/// the next higher block.
fn linked(
    blocks: &[FetchedBlock],
    wanted: (Height, Hash),
    down_to: Height,
    mut above: Option<Arc<Block>>,
) -> usize {
    let mut wanted = Some(wanted);
    let fits = |fetched: &&FetchedBlock| {
        let block = &fetched.block;
        let Some((height, hash)) = wanted else { return false };
        let fits = block.height() == height && block.hash() == hash && height >= down_to;
        let parent = <[u8; 32]>::try_from(&block.header().last_header_hash[..]).ok();
        wanted = if height > down_to { parent.map(|parent| (height.previous(), Hash(parent))) } else { None };
        let agrees = above.as_ref().is_none_or(|above| verdict::agrees_with_above(block, above));
        above = Some(block.clone());
        fits && agrees && verdict::agrees_with_itself(block)
    };
    blocks.iter().take_while(fits).count()
}

#[cfg(test)]
mod tests {
    use baton_messages::chain::{Data, Header, Metadata};
    use baton_messages::types::Tx;
    use bytes::Bytes;

    use super::*;

    /// Builds a chain of linked blocks, newest first.
    fn chain(heights: std::ops::RangeInclusive<u64>) -> Vec<FetchedBlock> {
        let mut blocks = Vec::new();
        let mut parent = Hash::of(b"below");
        let mut last_data_hash = Bytes::new();
        for height in heights {
            let height = Height(height);
            let metadata = Some(Metadata { height, last_data_hash, ..Metadata::default() });
            let data = Data { metadata, txs: vec![Tx(Bytes::from_static(b"a=1"))] };
            let last_header_hash = parent.to_bytes();
            let data_hash = data.commitment().to_bytes();
            let header = Header { height, last_header_hash, data_hash, ..Header::default() };
            let block = Arc::new(Block::new(header, data));
            parent = block.hash();
            last_data_hash = block.data().hash().to_bytes();
            blocks.insert(0, FetchedBlock { block, signature: None, da: None });
        }
        blocks
    }

    #[test]
    fn only_the_requested_block_and_its_ancestors_are_accepted() {
        let blocks = chain(3..=7);
        let wanted = (Height(7), blocks[0].block.hash());
        assert_eq!(linked(&blocks, wanted, Height(1), None), 5);
        assert_eq!(linked(&blocks, wanted, Height(6), None), 2, "nobody asked for what is below");
        assert_eq!(linked(&blocks, (Height(7), Hash::of(b"other")), Height(1), None), 0);
        assert_eq!(linked(&blocks, (Height(6), blocks[1].block.hash()), Height(1), None), 0);
        let mut skips = blocks.clone();
        skips.remove(2);
        assert_eq!(linked(&skips, wanted, Height(1), None), 2);
        let mut forged = blocks;
        forged[1] = chain(6..=6).remove(0);
        assert_eq!(linked(&forged, wanted, Height(1), None), 1, "what is before the forged one is good");
        let mut hollow = forged;
        hollow[0].block = Arc::new(Block::new(hollow[0].block.header().clone(), Data::default()));
        assert_eq!(linked(&hollow, wanted, Height(1), None), 0, "the right header over other data");
        assert_eq!(linked(&[], wanted, Height(1), None), 0);
    }

    /// No header commits to a body's `last_data_hash` field. A block with a forged `last_data_hash` therefore
    /// still has the correct block hash. The forgery must be detected through the data hash recorded in the
    /// next block.
    #[test]
    fn a_fetched_body_must_match_the_data_hash_in_the_next_block() {
        let blocks = chain(3..=7);
        let wanted = (Height(6), blocks[1].block.hash());
        let above = Some(blocks[0].block.clone());
        let mut below = blocks[1..].to_vec();
        let linked = |below: &[FetchedBlock], above| super::linked(below, wanted, Height(1), above);
        assert_eq!(linked(&below, above.clone()), 4);
        for forged in [0, 2] {
            let mut blocks = below.clone();
            let block = &blocks[forged].block;
            let metadata = block.data().metadata.clone().expect("it has some");
            let metadata = Metadata { last_data_hash: Bytes::from_static(&[1; 32]), ..metadata };
            let data = Data { metadata: Some(metadata), txs: block.txs().to_vec() };
            let body = Arc::new(Block::new(block.header().clone(), data));
            assert_eq!(body.hash(), block.hash(), "the header is the same");
            blocks[forged].block = body;
            assert_eq!(linked(&blocks, above.clone()), forged);
        }
        below.truncate(1);
        assert_eq!(linked(&below, None), 1, "nothing is known of what is above");
    }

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
