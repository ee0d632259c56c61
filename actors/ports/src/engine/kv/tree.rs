//! The hash tree over the key-value state (ADR 0004).
//!
//! The tree is sparse, has a fan-out of 16, and is indexed by the SHA-256 of each key. A subtree with one key
//! is stored as a leaf inside its parent, so the depth grows only with the number of keys. A node's hash is
//! the SHA-256 of its stored bytes.
//!
//! The tree's shape depends only on the set of keys. The root therefore depends only on the current state,
//! not on the order of past changes.

use baton_messages::types::Hash;
use baton_storage::backend::{Backend, Batch, Family, StoreError};
use bytes::{BufMut, Bytes, BytesMut};
use hashbrown::HashMap;

const FAN_OUT: usize = 16;
/// Maximum depth: the number of nibbles in a SHA-256 digest.
const MAX_DEPTH: usize = 64;

/// The hash of a key and the hash of its new value. `None` removes the key.
pub(super) type Change = (Hash, Option<Hash>);

/// Returns the root of the empty tree.
pub(super) fn empty_root() -> Hash {
    Node::default().hash()
}

/// Returns whether the store holds the tree with this root.
pub(super) fn has(backend: &dyn Backend, root: Hash) -> Result<bool, StoreError> {
    let stored = || backend.get(Family::KvTree, &Path::default().stored());
    Ok(root == empty_root() || stored()?.is_some_and(|node| Hash::of(&node) == root))
}

/// Adds the changed nodes to the batch and returns the new root. `changes` must be sorted by key and free of
/// duplicates.
///
/// Each ancestor of a changed leaf costs one write, plus one read if it is below the cached upper levels.
///
/// # Errors
///
/// Returns `StoreError::Corrupt` if a stored node is missing or does not match the hash in its parent.
pub(super) fn update(
    backend: &dyn Backend,
    upper: &mut UpperCache,
    batch: &mut Batch,
    root: Hash,
    changes: &[Change],
) -> Result<Hash, StoreError> {
    assert!(changes.is_sorted_by(|a, b| a.0 < b.0), "changes are sorted by key, each key once");
    if changes.is_empty() {
        return Ok(root);
    }
    let mut update = Update { backend, upper, batch, loaded: HashMap::new() };
    let path = Path::default();
    let node = if root == empty_root() { Node::default() } else { update.take(path, root, changes)? };
    let node = update.apply(path, node, changes)?;
    Ok(update.store(path, node))
}

/// A child of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Child {
    /// The only key of its subtree.
    Leaf { key: Hash, value: Hash },
    /// The hash of a node whose subtree has at least two keys.
    Branch(Hash),
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Node {
    children: Box<[Option<Child>; FAN_OUT]>,
}

impl Node {
    /// Encodes the node as a bitmap of leaves, a bitmap of branches, and the children in order.
    fn encode(&self) -> Bytes {
        let (mut leaves, mut branches) = (0_u16, 0_u16);
        let mut body = BytesMut::with_capacity(4 + self.children.iter().flatten().count() * 64);
        body.put_u32(0);
        for (nibble, child) in self.children.iter().enumerate() {
            match child {
                Some(Child::Leaf { key, value }) => {
                    leaves |= 1 << nibble;
                    body.put_slice(&key.0);
                    body.put_slice(&value.0);
                }
                Some(Child::Branch(hash)) => {
                    branches |= 1 << nibble;
                    body.put_slice(&hash.0);
                }
                None => {}
            }
        }
        body[..2].copy_from_slice(&leaves.to_be_bytes());
        body[2..4].copy_from_slice(&branches.to_be_bytes());
        body.freeze()
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let (leaves, rest) = bytes.split_first_chunk::<2>()?;
        let (branches, mut rest) = rest.split_first_chunk::<2>()?;
        let (leaves, branches) = (u16::from_be_bytes(*leaves), u16::from_be_bytes(*branches));
        if leaves & branches != 0 {
            return None;
        }
        let mut next = || {
            let (hash, after) = rest.split_first_chunk::<32>()?;
            rest = after;
            Some(Hash(*hash))
        };
        let mut node = Self::default();
        for (nibble, child) in node.children.iter_mut().enumerate() {
            if leaves >> nibble & 1 == 1 {
                *child = Some(Child::Leaf { key: next()?, value: next()? });
            } else if branches >> nibble & 1 == 1 {
                *child = Some(Child::Branch(next()?));
            }
        }
        rest.is_empty().then_some(node)
    }

    fn hash(&self) -> Hash {
        Hash::of(&self.encode())
    }
}

/// The position of a node: the nibble prefix shared by all keys below it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Path {
    depth: usize,
    prefix: [u8; 32],
}

impl Path {
    fn child(mut self, nibble: usize) -> Self {
        let shift = if self.depth.is_multiple_of(2) { 4 } else { 0 };
        self.prefix[self.depth / 2] |= u8::try_from(nibble << shift).expect("a nibble fits into a byte");
        self.depth += 1;
        self
    }

    /// Returns the nibble of `key` that selects a child of this node.
    fn nibble(&self, key: &Hash) -> usize {
        let byte = key.0[self.depth / 2];
        usize::from(if self.depth.is_multiple_of(2) { byte >> 4 } else { byte & 0x0f })
    }

    /// Groups the sorted changes below this node by child.
    fn split(self, changes: &[Change]) -> impl Iterator<Item = (usize, &[Change])> {
        let groups = changes.chunk_by(move |a, b| self.nibble(&a.0) == self.nibble(&b.0));
        groups.map(move |group| (self.nibble(&group[0].0), group))
    }

    /// Returns the node's storage key: the depth, then the prefix. Nodes of the same level are adjacent in
    /// the store.
    fn stored(&self) -> Bytes {
        let mut key = BytesMut::with_capacity(33);
        key.put_u8(u8::try_from(self.depth).expect("at most 64 levels"));
        key.put_slice(&self.prefix[..self.depth.div_ceil(2)]);
        key.freeze()
    }
}

/// Number of levels cached in memory. When full, they take 4.6 MB.
const UPPER_LEVELS: usize = 4;

/// Cache of the nodes in the upper levels, with their hashes.
///
/// A cached node is used only if it matches the hash in its parent. Otherwise the node is stale, and is read
/// from the store. Rollbacks and failed writes therefore need no explicit invalidation.
#[derive(Debug, Default)]
pub(super) struct UpperCache(HashMap<Path, (Hash, Node)>);

impl UpperCache {
    fn take(&mut self, path: Path, expected: Hash) -> Option<Node> {
        let (hash, node) = self.0.remove(&path)?;
        (hash == expected).then_some(node)
    }

    fn keep(&mut self, path: Path, hash: Hash, node: Node) {
        if path.depth < UPPER_LEVELS {
            self.0.insert(path, (hash, node));
        }
    }
}

/// Maximum number of changes whose nodes are prefetched together. This bounds memory use: the prefetched
/// nodes take up to a kilobyte per change and tree level.
const MAX_PREFETCH_CHANGES: usize = 1024;

/// Decodes a stored node after checking it against the hash in its parent.
fn checked(path: Path, expected: Hash, bytes: Option<Bytes>) -> Result<Node, StoreError> {
    let damaged =
        |what: &str| StoreError::Corrupt(format!("tree node {} {what}", hex::encode(path.stored())));
    let bytes = bytes.ok_or_else(|| damaged("is missing"))?;
    if Hash::of(&bytes) != expected {
        return Err(damaged("does not have its hash"));
    }
    Node::decode(&bytes).ok_or_else(|| damaged("is malformed"))
}

struct Update<'a> {
    backend: &'a dyn Backend,
    upper: &'a mut UpperCache,
    batch: &'a mut Batch,
    /// Prefetched nodes, already checked against their hashes.
    loaded: HashMap<Path, Node>,
}

impl Update<'_> {
    /// Returns the node at `path`, and prefetches the descendants that `changes` affect.
    fn take(&mut self, path: Path, expected: Hash, changes: &[Change]) -> Result<Node, StoreError> {
        if !self.loaded.contains_key(&path) {
            self.load(path, expected, if changes.len() <= MAX_PREFETCH_CHANGES { changes } else { &[] })?;
        }
        Ok(self.loaded.remove(&path).expect("it was loaded"))
    }

    /// Loads a node and the descendants that `changes` affect, with one batched read per level.
    fn load(&mut self, path: Path, expected: Hash, changes: &[Change]) -> Result<(), StoreError> {
        let mut level = vec![(path, expected, changes, self.upper.take(path, expected))];
        while !level.is_empty() {
            let unknown = level.iter().filter(|(.., cached)| cached.is_none());
            let keys: Vec<Bytes> = unknown.map(|(path, ..)| path.stored()).collect();
            let mut stored = self.backend.get_many(Family::KvTree, &keys)?.into_iter();
            for (path, expected, changes, cached) in std::mem::take(&mut level) {
                let node = cached.map_or_else(|| checked(path, expected, stored.next().flatten()), Ok)?;
                for (nibble, group) in path.split(changes) {
                    if let Some(Child::Branch(hash)) = node.children[nibble] {
                        let child = path.child(nibble);
                        level.push((child, hash, group, self.upper.take(child, hash)));
                    }
                }
                self.loaded.insert(path, node);
            }
        }
        Ok(())
    }

    fn store(&mut self, path: Path, node: Node) -> Hash {
        let bytes = node.encode();
        let hash = Hash::of(&bytes);
        self.upper.keep(path, hash, node);
        self.batch.put(Family::KvTree, path.stored(), bytes);
        hash
    }

    /// Applies changes below a node. Writes the changed descendants, but not the node itself.
    fn apply(&mut self, path: Path, mut node: Node, changes: &[Change]) -> Result<Node, StoreError> {
        assert!(path.depth < MAX_DEPTH, "different keys differ in a nibble");
        for (nibble, group) in path.split(changes) {
            let child = node.children[nibble].take();
            node.children[nibble] = self.apply_child(path.child(nibble), child, group)?;
        }
        Ok(node)
    }

    fn apply_child(
        &mut self,
        path: Path,
        child: Option<Child>,
        changes: &[Change],
    ) -> Result<Option<Child>, StoreError> {
        let node = match child {
            Some(Child::Branch(hash)) => self.take(path, hash, changes)?,
            None | Some(Child::Leaf { .. }) => return self.build_child(path, child, changes),
        };
        let node = self.apply(path, node, changes)?;
        let mut children = node.children.iter().flatten();
        let only = match (children.next(), children.next()) {
            (None, _) => None,
            (Some(leaf @ Child::Leaf { .. }), None) => Some(*leaf),
            (Some(_), _) => return Ok(Some(Child::Branch(self.store(path, node)))),
        };
        // Fewer than two keys remain, so the node collapses into its parent.
        self.batch.delete(Family::KvTree, path.stored());
        Ok(only)
    }

    /// Builds a subtree from the changes and from the leaf that was at `path`, if any.
    fn build_child(
        &mut self,
        path: Path,
        before: Option<Child>,
        changes: &[Change],
    ) -> Result<Option<Child>, StoreError> {
        let mut leaves: Vec<Change> = changes.iter().filter(|change| change.1.is_some()).copied().collect();
        if let Some(Child::Leaf { key, value }) = before
            && changes.binary_search_by_key(&key, |change| change.0).is_err()
        {
            let at = leaves.partition_point(|leaf| leaf.0 < key);
            leaves.insert(at, (key, Some(value)));
        }
        match leaves[..] {
            [] => Ok(None),
            [(key, Some(value))] => Ok(Some(Child::Leaf { key, value })),
            _ => {
                let node = self.apply(path, Node::default(), &leaves)?;
                Ok(Some(Child::Branch(self.store(path, node))))
            }
        }
    }
}
