//! The replay window: an index of the transactions in recent blocks, used to detect duplicates (P3).
//!
//! The window depends only on the chain, so all members build the same window. A follower therefore already
//! has the window when it becomes leader.

use std::collections::VecDeque;
use std::hash::BuildHasher;

use baton_messages::chain::Block;
use baton_messages::types::{Hash, Height, Place};
use hashbrown::hash_table::Entry;
use hashbrown::{DefaultHashBuilder, HashMap, HashTable};

/// Maximum number of transactions in the window. Each takes about 60 bytes of memory. If blocks are full,
/// this limit is reached first, and the window holds fewer blocks than configured.
pub const MAX_TXS: usize = 1_000_000;

/// A block in the window, with its transaction hashes.
#[derive(Debug)]
struct WindowBlock {
    height: Height,
    header_hash: Hash,
    txs: Vec<Hash>,
}

/// A hash table entry: the position of a transaction in the window.
///
/// The entry omits the full hash to keep the table small. Lookups are random memory accesses, so they are
/// faster in a smaller table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Slot {
    /// A keyed digest of the transaction hash. When the table grows, it rehashes its entries from this tag
    /// and does not have to read the blocks.
    tag: u32,
    /// The low 32 bits of the height.
    height: u32,
    index: u32,
}

impl Slot {
    fn block(self, blocks: &VecDeque<WindowBlock>) -> &WindowBlock {
        &blocks[self.height.wrapping_sub(blocks[0].height.0 as u32) as usize]
    }

    fn holds(self, tag: u32, hash: &Hash, blocks: &VecDeque<WindowBlock>) -> bool {
        self.tag == tag && self.block(blocks).txs[self.index as usize] == *hash
    }
}

/// Builds a hash for the table by repeating `tag` in both halves of a `u64`. Both halves must be filled,
/// because the table uses the high bits of a hash as well as the low bits.
const fn spread(tag: u32) -> u64 {
    (tag as u64) << 32 | tag as u64
}

/// An index of the transactions in the most recent blocks.
#[derive(Debug)]
pub(crate) struct Window {
    max_blocks: usize,
    max_txs: usize,
    remembered: VecDeque<WindowBlock>,
    /// A keyed hasher, so that senders cannot choose transactions that collide in the table.
    hasher: DefaultHashBuilder,
    /// First position of each transaction.
    places: HashTable<Slot>,
    /// Last position of each transaction that occurs more than once. Forced inclusion can put a transaction
    /// into the chain more than once.
    repeated: HashMap<Hash, Slot>,
}

impl Window {
    /// Creates an empty window for up to `blocks` blocks and `max_txs` transactions. The transaction limit
    /// never evicts the newest block.
    #[must_use]
    pub(crate) fn new(blocks: usize, max_txs: usize) -> Self {
        Self {
            max_blocks: blocks,
            max_txs,
            remembered: VecDeque::new(),
            hasher: DefaultHashBuilder::default(),
            places: HashTable::new(),
            repeated: HashMap::default(),
        }
    }

    /// Returns the number of distinct transactions in the window.
    #[must_use]
    pub(crate) fn len(&self) -> usize {
        self.places.len()
    }

    /// Returns the number of blocks in the window.
    #[must_use]
    pub(crate) fn blocks(&self) -> usize {
        self.remembered.len()
    }

    /// Returns the lowest height in the window, or `None` if it has no blocks.
    #[must_use]
    pub(crate) fn first(&self) -> Option<Height> {
        self.remembered.front().map(|block| block.height)
    }

    fn tag(&self, hash: &Hash) -> u32 {
        self.hasher.hash_one(hash) as u32
    }

    /// Returns the position of a transaction in the chain.
    #[must_use]
    pub(crate) fn place(&self, hash: &Hash) -> Option<Place> {
        let tag = self.tag(hash);
        let slot = self.places.find(spread(tag), |slot| slot.holds(tag, hash, &self.remembered))?;
        let block = slot.block(&self.remembered);
        Some(Place { height: block.height, index: slot.index, header_hash: block.header_hash })
    }

    /// Adds the next block with its transaction hashes, and evicts the oldest blocks as needed.
    ///
    /// Returns whether the transaction limit caused an eviction.
    pub(crate) fn push(&mut self, block: &Block, txs: Vec<Hash>) -> bool {
        let height = block.height();
        let header_hash = block.hash();
        self.remembered.push_back(WindowBlock { height, header_hash, txs });
        let blocks = &self.remembered;
        for (index, hash) in (0..).zip(&blocks[blocks.len() - 1].txs) {
            let here = Slot { tag: self.tag(hash), height: height.0 as u32, index };
            let is_same = |slot: &Slot| slot.holds(here.tag, hash, blocks);
            if let Entry::Vacant(free) = self.places.entry(spread(here.tag), is_same, |slot| spread(slot.tag))
            {
                free.insert(here);
            } else {
                self.repeated.insert(*hash, here);
            }
        }
        while self.remembered.len() > self.max_blocks {
            self.forget_oldest();
        }
        let blocks = self.remembered.len();
        while self.places.len() > self.max_txs && self.remembered.len() > 1 {
            self.forget_oldest();
        }
        self.remembered.len() < blocks
    }

    fn forget_oldest(&mut self) {
        let Some(block) = self.remembered.pop_front() else { return };
        for (index, hash) in (0..).zip(&block.txs) {
            let here = Slot { tag: self.tag(hash), height: block.height.0 as u32, index };
            let Ok(first) = self.places.find_entry(spread(here.tag), |slot| *slot == here) else { continue };
            match self.repeated.remove(hash) {
                Some(last) => *first.into_mut() = last,
                None => _ = first.remove(),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use baton_messages::chain::{Data, Header};
    use baton_messages::types::Tx;
    use bytes::Bytes;

    use super::*;

    fn block(height: u64, txs: &[u8]) -> Block {
        let header = Header { height: Height(height), ..Header::default() };
        let txs = txs.iter().map(|byte| Tx(Bytes::copy_from_slice(&[*byte]))).collect();
        Block::new(header, Data { metadata: None, txs })
    }

    fn push(window: &mut Window, block: &Block) {
        window.push(block, block.txs().iter().map(Tx::hash).collect());
    }

    fn heights(window: &Window) -> Vec<Option<u64>> {
        let place = |byte: u8| window.place(&Hash::of(&[byte])).map(|place| place.height.0);
        (1..=5).map(place).collect()
    }

    #[test]
    fn the_window_evicts_blocks_beyond_its_length() {
        let mut window = Window::new(2, 100);
        for height in 1..=3 {
            push(&mut window, &block(height, &[u8::try_from(height).expect("small")]));
        }
        assert_eq!(heights(&window), [None, Some(2), Some(3), None, None]);
        assert_eq!(window.place(&Hash::of(&[3])).expect("there").header_hash, block(3, &[3]).hash());
    }

    #[test]
    fn a_repeated_tx_stays_until_its_last_occurrence_is_evicted() {
        let mut window = Window::new(2, 100);
        push(&mut window, &block(1, &[1, 1]));
        push(&mut window, &block(2, &[1]));
        assert_eq!(heights(&window)[0], Some(1), "the first is the answer");
        push(&mut window, &block(3, &[2]));
        assert_eq!(heights(&window)[0], Some(2));
        push(&mut window, &block(4, &[]));
        assert_eq!((heights(&window)[0], window.len()), (None, 1));
    }

    #[test]
    fn the_transaction_limit_shortens_the_window() {
        let mut window = Window::new(10, 3);
        push(&mut window, &block(7, &[1, 2]));
        push(&mut window, &block(8, &[3, 4]));
        assert_eq!(heights(&window), [None, None, Some(8), Some(8), None]);
        assert_eq!((window.len(), window.blocks()), (2, 1));
    }

    #[test]
    fn transactions_with_colliding_tags_are_distinguished() {
        let mut window = Window::new(1, 100);
        let mut by_tag = HashMap::new();
        let mut hashes = (0_u64..).map(|number| Hash::of(&number.to_le_bytes()));
        let (one, other) =
            hashes.find_map(|hash| Some((by_tag.insert(window.tag(&hash), hash)?, hash))).unwrap();
        window.push(&block(1, &[]), vec![one]);
        assert_eq!(window.place(&other), None);
        window.push(&block(2, &[]), vec![other]);
        assert_eq!(
            (window.place(&one), window.place(&other).map(|place| place.height)),
            (None, Some(Height(2)))
        );
    }

    proptest::proptest! {
        #[test]
        fn the_window_finds_exactly_the_transactions_of_recent_blocks(
            blocks in proptest::collection::vec(proptest::collection::vec(0..12_u8, 0..6), 1..20),
        ) {
            // Start just below the point where the 32-bit height wraps.
            let mut window = Window::new(3, 100);
            let first = u64::from(u32::MAX) - 5;
            for (at, txs) in blocks.iter().enumerate() {
                push(&mut window, &block(first + at as u64, txs));
                for tx in 0..12 {
                    let is_held = blocks[at.saturating_sub(2)..=at].iter().any(|txs| txs.contains(&tx));
                    let there = |place: Place| blocks[(place.height.0 - first) as usize][place.index as usize];
                    assert_eq!(window.place(&Hash::of(&[tx])).map(there), is_held.then_some(tx));
                }
            }
        }
    }
}
