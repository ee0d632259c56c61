//! A trie whose changes stay in memory, on top of the stored nodes.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;

use alloy_primitives::{Address, B256, U256};
use alloy_trie::{EMPTY_ROOT_HASH, Nibbles};
use baton_storage::{Backend, StoreError};
use bytes::Bytes;

use super::base::Base;
use super::changes::Leaf;
use super::{Allow, changed, charge, slot_key};
use crate::state::trie::{Nodes, Trie};
use crate::state::{StoredNodes, slot_leaf};

/// Memory per encoded node in a collection, excluding the encoding.
pub(super) const NODE_BYTES: usize = 128;

/// Number of keys after which decoded nodes are dropped. A decoded branch takes about 2 KiB.
const STEP_KEYS: usize = 256;

/// Encoded nodes. A path that the trie no longer has may keep a node.
pub(super) type NodesByPath = BTreeMap<Nibbles, Bytes>;

/// The sources of an overlay's nodes, in the order in which they are tried.
struct Layers<'a> {
    reverted: Arc<NodesByPath>,
    base: Base<'a>,
    /// The account of a storage trie.
    owner: Option<Address>,
    /// The nodes that have been loaded, while a witness is recorded.
    loaded: Option<RefCell<Vec<Bytes>>>,
}

impl Nodes for Layers<'_> {
    fn node(&self, path: &Nibbles) -> Result<Option<Bytes>, StoreError> {
        let stored = StoredNodes { backend: self.base.backend, owner: self.owner };
        self.reverted.get(path).map_or_else(|| stored.node(path), |node| Ok(Some(node.clone())))
    }

    fn verified_node(&self, path: &Nibbles, hash: B256) -> Result<Bytes, StoreError> {
        let node = match self.reverted.get(path) {
            Some(node) => node.clone(),
            None => self.base.node(self.owner, path, hash)?,
        };
        if let Some(loaded) = &self.loaded {
            loaded.borrow_mut().push(node.clone());
        }
        Ok(node)
    }
}

/// A trie whose changes stay in memory. Its methods fail if a node cannot be read.
pub struct Overlay<'a> {
    trie: Trie,
    nodes: Layers<'a>,
}

impl<'a> Overlay<'a> {
    /// Opens the stored trie with this root.
    pub(super) fn new(base: Base<'a>, owner: Option<Address>, root: B256) -> Self {
        Self { trie: Trie::new(root), nodes: Layers { reverted: Arc::default(), base, owner, loaded: None } }
    }

    /// Creates an empty storage trie.
    pub fn empty(backend: &'a dyn Backend, owner: Address) -> Self {
        Self::new(Base { backend, view: None, checkpoint: None }, Some(owner), EMPTY_ROOT_HASH)
    }

    /// Returns the account of a storage trie.
    pub(super) const fn owner(&self) -> Option<Address> {
        self.nodes.owner
    }

    /// Returns the nodes that `apply` and `add_nodes` have put over the stored ones.
    pub(super) fn rebuilt_nodes(&self) -> Arc<NodesByPath> {
        Arc::clone(&self.nodes.reverted)
    }

    /// Becomes the trie with `root`, which differs from this one in `nodes`.
    pub(super) fn add_nodes(
        &mut self,
        root: B256,
        nodes: &Arc<NodesByPath>,
        allow: Allow<'_>,
    ) -> Result<(), StoreError> {
        // The map is copied now, or by the next change.
        charge(allow, nodes.len() * NODE_BYTES)?;
        if self.nodes.reverted.is_empty() {
            self.nodes.reverted = Arc::clone(nodes);
        } else {
            Arc::make_mut(&mut self.nodes.reverted).append(&mut NodesByPath::clone(nodes));
        }
        self.trie = Trie::new(root);
        Ok(())
    }

    /// Sets or removes leaves, in the order of their keys. Afterwards no node is decoded.
    pub(super) fn apply(&mut self, mut leaves: Vec<Leaf>, allow: Allow<'_>) -> Result<(), StoreError> {
        leaves.sort_unstable_by_key(|(key, _)| *key);
        for step in leaves.chunks_mut(STEP_KEYS) {
            step.iter_mut().try_for_each(|(key, leaf)| self.set(*key, leaf.take()))?;
            let (root, changes) = self.trie.commit();
            charge(allow, changes.written.iter().map(|(_, node)| NODE_BYTES + node.len()).sum())?;
            let written = changes.written.iter().map(|(path, node)| (*path, Bytes::copy_from_slice(node)));
            Arc::make_mut(&mut self.nodes.reverted).extend(written);
            self.trie = Trie::new(root);
        }
        Ok(())
    }

    /// Sets or removes a leaf.
    pub fn set(&mut self, key: B256, leaf: Option<Vec<u8>>) -> Result<(), StoreError> {
        match leaf {
            Some(leaf) => self.trie.set(&self.nodes, key, leaf),
            None => self.trie.remove(&self.nodes, key),
        }
    }

    /// Sets a slot in a storage trie. A zero value removes the slot.
    pub fn set_slot(&mut self, slot: U256, value: U256) -> Result<(), StoreError> {
        self.set(slot_key(slot), (!value.is_zero()).then(|| slot_leaf(value)))
    }

    /// Hashes the changes, and returns the root.
    pub fn root(&mut self) -> B256 {
        self.trie.commit().0
    }

    /// Returns the nodes on the path to `key`. An empty trie has none.
    pub fn prove(&mut self, key: B256) -> Result<Vec<Bytes>, StoreError> {
        if self.root() == EMPTY_ROOT_HASH { Ok(vec![]) } else { self.trie.prove(&self.nodes, key) }
    }

    /// Like `prove`, but fails unless the nodes prove `leaf`. Values are read from the undo log, which pruning or a
    /// rollback can change during a request (P12).
    pub(super) fn prove_leaf(&mut self, key: B256, leaf: Option<Vec<u8>>) -> Result<Vec<Bytes>, StoreError> {
        let (nodes, proved) = if self.root() == EMPTY_ROOT_HASH {
            (vec![], None)
        } else {
            self.trie.lookup(&self.nodes, key)?
        };
        if proved == leaf { Ok(nodes) } else { Err(changed("a value")) }
    }

    /// Returns up to `most` leaves whose keys are at least `from`.
    pub fn range(&mut self, from: B256, most: usize) -> Result<Vec<(B256, Vec<u8>)>, StoreError> {
        self.root();
        self.trie.range(&self.nodes, from, most)
    }

    /// Returns the nodes that are needed to read, write and remove `keys`, each given with whether it is removed.
    /// No node may have been loaded yet.
    ///
    /// A removal can merge a branch with its last child, which is on no key's path. Removals without the insertions
    /// merge the most branches, so the result suffices for every order of the changes.
    pub(super) fn witness(
        mut self,
        keys: &[(B256, bool)],
        allow: Allow<'_>,
    ) -> Result<Vec<Bytes>, StoreError> {
        /// Memory per loaded node, decoded and encoded.
        const LOADED_BYTES: usize = 2_048;
        let mut all = vec![];
        // Proofs need a trie without changes, so the removals come last.
        let (removed, kept): (Vec<_>, Vec<_>) = keys.iter().copied().partition(|(_, is_removed)| *is_removed);
        for (key, is_removed) in kept.into_iter().chain(removed) {
            self.nodes.loaded = Some(RefCell::default());
            if is_removed {
                self.set(key, None)?;
            } else {
                drop(self.prove(key)?);
            }
            let loaded = self.nodes.loaded.take().unwrap_or_default().into_inner();
            charge(allow, loaded.len() * LOADED_BYTES)?;
            all.extend(loaded);
        }
        Ok(all)
    }
}
