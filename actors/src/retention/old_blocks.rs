//! Verifies old blocks downwards from a committed one, for the keeper and the history actor.

use baton_messages::chain::{Block, Header, SignedHeader, Signer};
use baton_messages::types::{Hash, Height};
use baton_storage::{Reader, verdict};
use bytes::Bytes;

use crate::support::rules;

/// The check of a block's data against the hash in the next block's data, which no header covers.
#[derive(Clone, Copy, Debug)]
pub(super) enum DataLink {
    /// For a node whose own first block may have a false link.
    Unchecked,
    /// See [`verdict::agrees_with_above`].
    Agreeing,
    /// The hash must match, even for an empty block.
    Exact,
}

/// The reason why a block is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Flaw {
    /// Its data link is false. The sender may be honest, and have begun with a snapshot itself.
    Link,
    /// It is not the wanted block, or its data does not match its header.
    Block(Height),
}

pub(super) fn parent_hash(header: &Header) -> Option<Hash> {
    <[u8; 32]>::try_from(&header.last_header_hash[..]).ok().map(Hash)
}

/// Returns the length of the valid prefix of `blocks`, and the flaw of the block that ends it.
///
/// The prefix starts with the `wanted` block, which is the parent of `above`. It continues through that block's
/// ancestors, down to height `down_to` at most.
pub(super) fn linked<'a>(
    blocks: impl IntoIterator<Item = &'a Block>,
    wanted: (Height, Hash),
    down_to: Height,
    mut above: Option<&'a Block>,
    link: DataLink,
) -> (usize, Option<Flaw>) {
    let mut wanted = Some(wanted);
    let mut count = 0;
    for block in blocks {
        let has_link = above.is_none_or(|above| match link {
            DataLink::Unchecked => true,
            DataLink::Agreeing => verdict::agrees_with_above(block, above),
            DataLink::Exact => rules::is_linked(block, above),
        });
        if !has_link {
            return (count, Some(Flaw::Link));
        }
        let height = block.height();
        if wanted != Some((height, block.hash())) || height < down_to || !verdict::agrees_with_itself(block) {
            return (count, Some(Flaw::Block(height)));
        }
        wanted = parent_hash(block.header()).map(|parent| (height.previous(), parent));
        above = Some(block);
        count += 1;
    }
    (count, None)
}

/// Returns the public key of a header's proposer, if it is `own` or in the store's table of keys.
pub(super) fn signer_of(own: &Signer, reader: &Reader, header: &Header) -> Option<Signer> {
    if own.address == header.proposer_address && !own.pub_key.is_empty() {
        return Some(own.clone());
    }
    reader.signer_of(&header.proposer_address)
}

/// Returns whether the proposer's key is known, and has not made this signature.
pub(super) fn is_forged(own: &Signer, reader: &Reader, header: &Header, signature: &Bytes) -> bool {
    let Some(signer) = signer_of(own, reader, header) else { return false };
    let signed = SignedHeader { header: header.clone(), signature: signature.clone(), signer };
    signed.verify_signature().is_err()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use baton_messages::chain::{Data, Metadata};
    use baton_messages::cluster::FetchedBlock;
    use baton_messages::types::Tx;

    use super::*;

    fn linked(
        blocks: &[FetchedBlock],
        wanted: (Height, Hash),
        down_to: Height,
        above: Option<Arc<Block>>,
    ) -> usize {
        let blocks = blocks.iter().map(|fetched| &*fetched.block);
        super::linked(blocks, wanted, down_to, above.as_deref(), DataLink::Agreeing).0
    }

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
        let linked = |below: &[FetchedBlock], above| linked(below, wanted, Height(1), above);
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
    fn a_false_link_is_told_apart_from_a_false_block() {
        let blocks = chain(3..=5);
        let [above, top, lowest] = [0, 1, 2].map(|index| &*blocks[index].block);
        let walk = |second: &Block, link| {
            super::linked([top, second], (top.height(), top.hash()), Height(1), Some(above), link)
        };
        assert_eq!(walk(lowest, DataLink::Exact), (2, None));

        let mut data = lowest.data().clone();
        data.metadata.as_mut().expect("it has some").last_data_hash = Bytes::from_static(&[1; 32]);
        let relinked = Block::new(lowest.header().clone(), data);
        assert_eq!(walk(&relinked, DataLink::Exact), (1, Some(Flaw::Link)));
        assert_eq!(walk(&relinked, DataLink::Unchecked), (2, None));

        let header = Header { app_hash: Bytes::from_static(b"other"), ..lowest.header().clone() };
        let forged = Block::new(header, lowest.data().clone());
        for link in [DataLink::Unchecked, DataLink::Agreeing, DataLink::Exact] {
            assert_eq!(walk(&forged, link), (1, Some(Flaw::Block(Height(3)))));
        }
    }
}
