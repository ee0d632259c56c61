//! Sorts the leaves of all tries by their hashed keys, with an external merge sort.
//!
//! A run on disk is a sequence of leaves: whether it has an owner, the owner, the key, the value's length, the value.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::ops::Range;

use alloy_primitives::{Address, B256, keccak256};
use baton_storage::{Backend, StoreError};

use crate::workers;

/// Size of an encoded leaf without its value, and with the longest one.
const HEAD_BYTES: usize = 1 + 20 + 32 + 1;
const MAX_LEAF_BYTES: usize = HEAD_BYTES + u8::MAX as usize;

/// The amount of each run that a merge holds in memory.
const READ_BYTES: u64 = 32 << 10;

/// Minimum number of leaves that are worth a thread.
const MIN_LEAVES_PER_THREAD: usize = 1024;

/// A leaf of any trie. Leaves are ordered like the keys of their nodes in the store.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Leaf {
    /// The account of the storage trie, or `None` for the account trie.
    pub(super) owner: Option<Address>,
    /// The slot or the padded address, and its hash once the leaf is sorted.
    pub(super) key: B256,
    pub(super) value: Vec<u8>,
}

impl Leaf {
    fn hash_key(&mut self) {
        self.key = match self.owner {
            Some(_) => keccak256(self.key),
            None => keccak256(Address::from_word(self.key)),
        };
    }

    fn encode(&self, out: &mut Vec<u8>) {
        out.push(u8::from(self.owner.is_some()));
        out.extend_from_slice(self.owner.unwrap_or_default().as_slice());
        out.extend_from_slice(self.key.as_slice());
        out.push(u8::try_from(self.value.len()).expect("an account has at most 110 bytes"));
        out.extend_from_slice(&self.value);
    }

    /// Decodes the leaf at the start of `bytes`.
    fn decode(bytes: &[u8]) -> Option<Self> {
        let (head, rest) = bytes.split_at_checked(HEAD_BYTES)?;
        Some(Self {
            owner: (head[0] != 0).then(|| Address::from_slice(&head[1..21])),
            key: B256::from_slice(&head[21..53]),
            value: rest.get(..usize::from(head[53]))?.to_vec(),
        })
    }
}

/// The file is this node's own, so its damage must not be blamed on a snapshot.
fn damaged_run() -> StoreError {
    StoreError::Io("the temporary file of the state import is damaged".into())
}

/// A sorted sequence of leaves.
#[derive(Debug)]
enum Run {
    InMemory(std::vec::IntoIter<Leaf>),
    Spilled { unread: Range<u64>, buffer: Vec<u8>, consumed: usize },
}

impl Run {
    fn pop(&mut self, store: &dyn Backend) -> Result<Option<Leaf>, StoreError> {
        let (unread, buffer, consumed) = match self {
            Self::InMemory(leaves) => return Ok(leaves.next()),
            Self::Spilled { unread, buffer, consumed } => (unread, buffer, consumed),
        };
        if buffer.len() - *consumed < MAX_LEAF_BYTES && unread.start < unread.end {
            buffer.drain(..std::mem::take(consumed));
            let (kept, length) = (buffer.len(), READ_BYTES.min(unread.end - unread.start));
            buffer.reserve_exact(length as usize);
            buffer.resize(kept + length as usize, 0);
            store.bulk().ok_or_else(damaged_run)?.read_spilled(unread.start, &mut buffer[kept..])?;
            unread.start += length;
        }
        if *consumed == buffer.len() {
            return Ok(None);
        }
        let leaf = Leaf::decode(&buffer[*consumed..]).ok_or_else(damaged_run)?;
        *consumed += HEAD_BYTES + leaf.value.len();
        Ok(Some(leaf))
    }
}

/// Collects leaves with plain keys into runs.
#[derive(Debug)]
pub(super) struct Sorter {
    threads: usize,
    run_leaves: usize,
    unsorted: Vec<Leaf>,
    runs: Vec<Run>,
}

impl Sorter {
    pub(super) const fn new(threads: usize, run_leaves: usize) -> Self {
        Self { threads, run_leaves, unsorted: Vec::new(), runs: Vec::new() }
    }

    pub(super) fn push(&mut self, store: &dyn Backend, leaf: Leaf) -> Result<(), StoreError> {
        self.unsorted.push(leaf);
        if self.unsorted.len() < self.run_leaves {
            return Ok(());
        }
        let Some(bulk) = store.bulk() else { return Ok(()) };
        self.sort();
        let size = self.unsorted.iter().map(|leaf| HEAD_BYTES + leaf.value.len()).sum();
        let mut bytes = Vec::with_capacity(size);
        self.unsorted.drain(..).for_each(|leaf| leaf.encode(&mut bytes));
        let start = bulk.spill(&bytes)?;
        self.runs.push(Run::Spilled {
            unread: start..start + bytes.len() as u64,
            buffer: vec![],
            consumed: 0,
        });
        Ok(())
    }

    fn sort(&mut self) {
        let share = self.unsorted.len().div_ceil(self.threads).max(MIN_LEAVES_PER_THREAD);
        workers::each(self.unsorted.chunks_mut(share), |leaves: &mut [Leaf]| {
            leaves.iter_mut().for_each(Leaf::hash_key);
            leaves.sort_unstable();
        });
        // The stable sort detects the sorted shares, and only merges them.
        self.unsorted.sort();
    }

    /// Hands over all leaves.
    pub(super) fn finish(&mut self, store: &dyn Backend) -> Result<Merge, StoreError> {
        self.sort();
        let mut runs = std::mem::take(&mut self.runs);
        runs.push(Run::InMemory(std::mem::take(&mut self.unsorted).into_iter()));
        let mut heads = BinaryHeap::with_capacity(runs.len());
        for (index, run) in runs.iter_mut().enumerate() {
            heads.extend(run.pop(store)?.map(|leaf| Reverse((leaf, index))));
        }
        Ok(Merge { runs, heads, last: None })
    }
}

/// Yields the leaves of all runs in strictly ascending order.
#[derive(Debug, Default)]
pub(super) struct Merge {
    runs: Vec<Run>,
    /// The next leaf of each run, with the run's index.
    heads: BinaryHeap<Reverse<(Leaf, usize)>>,
    last: Option<(Option<Address>, B256)>,
}

impl Merge {
    pub(super) fn is_empty(&self) -> bool {
        self.heads.is_empty()
    }

    /// Returns the next leaves, at most `limit`.
    pub(super) fn take<T: From<Leaf>>(
        &mut self,
        store: &dyn Backend,
        limit: usize,
    ) -> Result<Vec<T>, StoreError> {
        let mut leaves = vec![];
        while leaves.len() < limit
            && let Some(Reverse((leaf, index))) = self.heads.pop()
        {
            let place = Some((leaf.owner, leaf.key));
            if place <= self.last {
                return Err(damaged_run());
            }
            self.last = place;
            leaves.push(T::from(leaf));
            if let Some(next) = self.runs[index].pop(store)? {
                self.heads.push(Reverse((next, index)));
            }
        }
        if self.heads.is_empty() {
            self.runs = vec![];
        }
        Ok(leaves)
    }
}
