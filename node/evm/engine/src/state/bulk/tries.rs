//! Builds trie nodes from a sorted sequence of leaves, without reading the store.
//!
//! A part is any slice of that sequence. A subtree is complete if the part has items on both sides of it. The part
//! builds these subtrees, and leaves one item for each. The few items that all parts leave form a sorted sequence
//! again, from which the same function builds the nodes above them.

use alloy_primitives::{Address, B256, keccak256};
use alloy_rlp::Encodable;
use alloy_trie::nodes::{BranchNodeRef, ExtensionNodeRef, LeafNodeRef, RlpNode};
use alloy_trie::{EMPTY_ROOT_HASH, Nibbles, TrieMask};
use baton_storage::backend::Table;
use bytes::Bytes;

use super::sort::Leaf;
use crate::state::tables::node_key;

/// A leaf, or a subtree that has been built.
#[derive(Clone, Debug)]
pub(super) struct Item {
    owner: Option<Address>,
    /// The hashed key of the leaf, or of any leaf of the subtree.
    key: B256,
    node: Node,
}

#[derive(Clone, Debug)]
enum Node {
    Leaf(Vec<u8>),
    /// A branch whose path has `depth` nibbles. Unlike a leaf or an extension, it does not depend on its parent.
    Branch {
        depth: usize,
        reference: RlpNode,
    },
}

impl From<Leaf> for Item {
    fn from(Leaf { owner, key, value }: Leaf) -> Self {
        Self { owner, key, node: Node::Leaf(value) }
    }
}

impl Item {
    fn nibble(&self, depth: usize) -> u8 {
        let byte = self.key[depth / 2];
        if depth.is_multiple_of(2) { byte >> 4 } else { byte & 0xf }
    }
}

/// The sides on which further items may adjoin a slice.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Open {
    pub(super) left: bool,
    pub(super) right: bool,
}

const CLOSED: Open = Open { left: false, right: false };

/// Splits `items` into groups of neighbours. Only the first and the last group can be open.
fn groups(
    items: &[Item],
    open: Open,
    is_same: impl FnMut(&Item, &Item) -> bool,
) -> impl Iterator<Item = (&[Item], Open)> {
    let mut end = 0;
    items.chunk_by(is_same).map(move |group| {
        let left = open.left && end == 0;
        end += group.len();
        (group, Open { left, right: open.right && end == items.len() })
    })
}

/// Returns the number of nibbles that the keys of at least two items share.
fn common_depth(items: &[Item]) -> usize {
    Nibbles::unpack(items[0].key).common_prefix_length(&Nibbles::unpack(items[items.len() - 1].key))
}

/// The result of building a slice.
#[derive(Debug, Default)]
pub(super) struct Built {
    /// The nodes by their keys in the store. `None` if only the root is wanted.
    nodes: Option<Vec<(Bytes, Vec<u8>)>>,
    /// The roots of the complete tries, by owner.
    pub(super) roots: Vec<(Option<Address>, B256)>,
    /// The leaves and subtrees of incomplete tries, in order.
    pub(super) unfinished: Vec<Item>,
}

/// Returns the root of the trie with these leaves, in any order.
pub(super) fn root(mut items: Vec<Item>) -> B256 {
    items.sort_unstable_by_key(|item| item.key);
    if items.is_empty() { EMPTY_ROOT_HASH } else { Built::default().trie(&items) }
}

impl Built {
    /// Builds all complete subtrees of strictly ascending items.
    pub(super) fn of(items: &[Item], open: Open) -> Self {
        let mut built = Self { nodes: Some(vec![]), ..Self::default() };
        for (trie, open) in groups(items, open, |one, other| one.owner == other.owner) {
            if open == CLOSED {
                let root = built.trie(trie);
                built.roots.push((trie[0].owner, root));
            } else {
                built.reduce(trie, open);
            }
        }
        built
    }

    /// Removes the nodes, and returns them as a table.
    pub(super) fn take_table(&mut self) -> Table {
        let (mut nodes, mut table) = (self.nodes.take().unwrap_or_default(), Table::default());
        nodes.sort_unstable();
        nodes.into_iter().for_each(|(key, node)| table.push(&key, &node));
        table
    }

    fn trie(&mut self, items: &[Item]) -> B256 {
        let root = self.subtree(items, 0);
        root.as_hash().unwrap_or_else(|| keccak256(&root))
    }

    /// Replaces each complete subtree among the items of one trie by a single item.
    fn reduce(&mut self, items: &[Item], open: Open) {
        if let [item] = items {
            self.unfinished.push(item.clone());
        } else if open == CLOSED {
            let (depth, reference) = self.branch(items);
            let node = Node::Branch { depth, reference };
            self.unfinished.push(Item { owner: items[0].owner, key: items[0].key, node });
        } else {
            let depth = common_depth(items);
            for (child, open) in groups(items, open, |one, other| one.nibble(depth) == other.nibble(depth)) {
                self.reduce(child, open);
            }
        }
    }

    /// Builds a complete subtree whose path has `depth` nibbles, and returns the reference to it.
    fn subtree(&mut self, items: &[Item], depth: usize) -> RlpNode {
        let (first, key) = (&items[0], Nibbles::unpack(items[0].key));
        let (below, reference) = match (&first.node, items.len()) {
            (Node::Leaf(value), 1) => {
                return self.store(first, depth, &LeafNodeRef::new(&key.slice(depth..), value));
            }
            (Node::Branch { depth, reference }, 1) => (*depth, reference.clone()),
            _ => self.branch(items),
        };
        if below == depth {
            return reference;
        }
        self.store(first, depth, &ExtensionNodeRef::new(&key.slice(depth..below), &reference))
    }

    /// Builds the branch at which at least two items part, and returns its depth and the reference to it.
    fn branch(&mut self, items: &[Item]) -> (usize, RlpNode) {
        let depth = common_depth(items);
        let (mut mask, mut stack) = (TrieMask::default(), Vec::with_capacity(16));
        for child in items.chunk_by(|one, other| one.nibble(depth) == other.nibble(depth)) {
            mask.set_bit(child[0].nibble(depth));
            stack.push(self.subtree(child, depth + 1));
        }
        (depth, self.store(&items[0], depth, &BranchNodeRef::new(&stack, mask)))
    }

    /// Encodes the node at `depth` on the path to `item`.
    fn store(&mut self, item: &Item, depth: usize, node: &impl Encodable) -> RlpNode {
        let mut encoded = Vec::with_capacity(node.length());
        node.encode(&mut encoded);
        let reference = RlpNode::from_rlp(&encoded);
        // As in `trie.rs`, a short node is part of its parent, unless it is the root.
        if let Some(nodes) = &mut self.nodes
            && (reference.is_hash() || depth == 0)
        {
            nodes.push((node_key(item.owner, &Nibbles::unpack(item.key).slice(..depth)), encoded));
        }
        reference
    }
}
