//! Ethereum's Merkle Patricia trie, with path-based storage.
//!
//! Keys have 64 nibbles. Nodes are loaded into memory on first access. Each node is stored under its path, so
//! a new version overwrites the old one and no stale nodes remain.

use alloy_primitives::{B256, keccak256};
use alloy_rlp::{Decodable, Encodable};
use alloy_trie::nodes::{BranchNodeRef, ExtensionNodeRef, LeafNodeRef, RlpNode, TrieNode};
use alloy_trie::{EMPTY_ROOT_HASH, Nibbles, TrieMask};
use baton_storage::StoreError;
use bytes::Bytes;

mod range;
#[cfg(test)]
mod tests;
mod update;

/// Source of the stored nodes of one trie.
pub(crate) trait Nodes {
    /// Returns the encoded node at `path`, if any.
    ///
    /// # Errors
    ///
    /// Returns an error if the store cannot be read.
    fn node(&self, path: &Nibbles) -> Result<Option<Bytes>, StoreError>;

    /// Returns the encoded node at `path`, whose parent refers to it by `hash`.
    ///
    /// # Errors
    ///
    /// Returns an error if the store cannot be read, or does not have that node.
    fn verified_node(&self, path: &Nibbles, hash: B256) -> Result<Bytes, StoreError> {
        let bytes = self.node(path)?.ok_or_else(|| damaged(path, &"missing"))?;
        if keccak256(&bytes) == hash { Ok(bytes) } else { Err(damaged(path, &format!("it is not {hash}"))) }
    }
}

/// Updates to the stored nodes. Apply the removals before the writes.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Changes {
    /// Paths of the nodes to delete.
    pub removed: Vec<Nibbles>,
    /// Paths and encodings of the nodes to write.
    pub written: Vec<(Nibbles, Vec<u8>)>,
}

/// A lazily loaded trie.
#[derive(Debug)]
pub(crate) struct Trie {
    root: Link,
    removed: Vec<Nibbles>,
}

/// A pointer to a node that is in memory, on disk, or both.
#[derive(Debug)]
struct Link {
    /// The reference that the parent stores for this node. It is the node's hash, or the node's whole
    /// encoding if the encoding is shorter than 32 bytes. `None` if the node has uncommitted changes.
    reference: Option<RlpNode>,
    /// The node, or `None` if it is not loaded.
    node: Option<Node>,
    /// Whether the node was accessed since the last `forget_below`.
    used: bool,
}

#[derive(Debug)]
enum Node {
    Empty,
    Leaf { rest: Nibbles, value: Vec<u8> },
    Extension { rest: Nibbles, child: Box<Link> },
    Branch(Box<[Option<Link>; 16]>),
}

fn damaged(path: &Nibbles, what: &dyn std::fmt::Display) -> StoreError {
    StoreError::Corrupt(format!("the state tree's node at {path:?}: {what}"))
}

/// Returns the path of the child at `nibble`.
fn below(path: &Nibbles, nibble: u8) -> Nibbles {
    let mut path = *path;
    path.push(nibble);
    path
}

impl Link {
    const fn changed(node: Node) -> Self {
        Self { reference: None, node: Some(node), used: true }
    }

    const fn stored(reference: RlpNode) -> Self {
        Self { reference: Some(reference), node: None, used: false }
    }

    /// Returns the node, loading it first if necessary.
    fn load(&mut self, nodes: &dyn Nodes, path: &Nibbles) -> Result<&mut Node, StoreError> {
        self.used = true;
        if self.node.is_none() {
            let reference = self.reference.as_ref().expect("a link has a node or a reference to one");
            let bytes = match reference.as_hash() {
                None => Bytes::copy_from_slice(reference),
                Some(hash) => nodes.verified_node(path, hash)?,
            };
            self.node = Some(Node::decode(&bytes).map_err(|error| damaged(path, &error))?);
        }
        Ok(self.node.as_mut().expect("it was loaded"))
    }

    fn take(&mut self) -> Node {
        self.reference = None;
        self.node.take().expect("it was loaded")
    }
}

impl Node {
    fn decode(mut bytes: &[u8]) -> Result<Self, alloy_rlp::Error> {
        Ok(match TrieNode::decode(&mut bytes)? {
            TrieNode::EmptyRoot => Self::Empty,
            TrieNode::Leaf(leaf) => Self::Leaf { rest: leaf.key, value: leaf.value },
            TrieNode::Extension(extension) => {
                Self::Extension { rest: extension.key, child: Box::new(Link::stored(extension.child)) }
            }
            TrieNode::Branch(branch) => {
                let mut children = [const { None }; 16];
                for (nibble, reference) in branch.state_mask.iter().zip(branch.stack) {
                    children[usize::from(nibble)] = Some(Link::stored(reference));
                }
                Self::Branch(Box::new(children))
            }
        })
    }
}

impl Trie {
    /// Opens the trie with the given root.
    #[must_use]
    pub(crate) fn new(root: B256) -> Self {
        let root = if root == EMPTY_ROOT_HASH {
            Link { reference: Some(RlpNode::word_rlp(&root)), node: Some(Node::Empty), used: false }
        } else {
            Link::stored(RlpNode::word_rlp(&root))
        };
        Self { root, removed: vec![] }
    }

    /// Sets the value of a key.
    ///
    /// # Errors
    ///
    /// Returns an error if a node cannot be read or is corrupt.
    pub(crate) fn set(&mut self, nodes: &dyn Nodes, key: B256, value: Vec<u8>) -> Result<(), StoreError> {
        set(&mut self.root, nodes, &Nibbles::default(), &Nibbles::unpack(key), value)
    }

    /// Removes a key, if present.
    ///
    /// # Errors
    ///
    /// Returns an error if a node cannot be read or is corrupt.
    pub(crate) fn remove(&mut self, nodes: &dyn Nodes, key: B256) -> Result<(), StoreError> {
        let key = Nibbles::unpack(key);
        remove(&mut self.root, nodes, &mut self.removed, &Nibbles::default(), &key).map(drop)
    }

    /// Returns the encoded nodes on the path to `key`, which prove its value or its absence. All changes must
    /// have been committed.
    ///
    /// # Errors
    ///
    /// Returns an error if a node cannot be read or is corrupt.
    pub(crate) fn prove(&mut self, nodes: &dyn Nodes, key: B256) -> Result<Vec<Bytes>, StoreError> {
        self.lookup(nodes, key).map(|(proof, _)| proof)
    }

    /// Like `prove`, but also returns the proved value.
    pub(crate) fn lookup(
        &mut self,
        nodes: &dyn Nodes,
        key: B256,
    ) -> Result<(Vec<Bytes>, Option<Vec<u8>>), StoreError> {
        let (mut proof, key) = (vec![], Nibbles::unpack(key));
        let (mut link, mut path) = (&mut self.root, Nibbles::default());
        loop {
            link.load(nodes, &path)?;
            let node = link.node.as_mut().expect("it was loaded");
            let mut encoded = vec![];
            let reference = encode(node, &mut encoded);
            if reference.is_hash() || path.is_empty() {
                proof.push(Bytes::from(encoded));
            }
            link = match node {
                Node::Leaf { rest, value } if path.join(rest) == key => {
                    return Ok((proof, Some(value.clone())));
                }
                Node::Empty | Node::Leaf { .. } => return Ok((proof, None)),
                Node::Extension { rest, child } => {
                    let next = path.join(rest);
                    if !key.starts_with(&next) {
                        return Ok((proof, None));
                    }
                    path = next;
                    child
                }
                Node::Branch(children) => {
                    let Some(nibble) = key.get(path.len()) else { return Ok((proof, None)) };
                    path = below(&path, nibble);
                    match &mut children[usize::from(nibble)] {
                        Some(child) => child,
                        None => return Ok((proof, None)),
                    }
                }
            };
        }
    }

    /// Hashes the changed nodes. Returns the new root, and the `Changes` that the caller must write to the
    /// store. Loaded nodes stay in memory.
    pub(crate) fn commit(&mut self) -> (B256, Changes) {
        let mut changes = Changes { removed: std::mem::take(&mut self.removed), written: vec![] };
        let root = commit(&mut self.root, &mut changes, &Nibbles::default());
        (root.as_hash().unwrap_or_else(|| keccak256(&root)), changes)
    }

    /// Evicts the nodes deeper than `depth` from memory. Visits only subtrees that were accessed since the
    /// last call. All changes must have been committed.
    pub(crate) fn forget_below(&mut self, depth: usize) {
        forget_below(&mut self.root, depth);
    }
}

fn set(
    link: &mut Link,
    nodes: &dyn Nodes,
    path: &Nibbles,
    key: &Nibbles,
    value: Vec<u8>,
) -> Result<(), StoreError> {
    match link.load(nodes, path)? {
        Node::Leaf { rest, value: held } if rest == key => {
            if *held != value {
                *held = value;
                link.reference = None;
            }
            return Ok(());
        }
        Node::Branch(children) => {
            let nibble = key.get(0).ok_or_else(|| damaged(path, &"a branch below a whole key"))?;
            let (path, key) = (below(path, nibble), key.slice(1..));
            match &mut children[usize::from(nibble)] {
                Some(child) => set(child, nodes, &path, &key, value)?,
                none => *none = Some(Link::changed(Node::Leaf { rest: key, value })),
            }
            link.reference = None;
            return Ok(());
        }
        Node::Extension { rest, child } if key.starts_with(rest) => {
            set(child, nodes, &path.join(rest), &key.slice(rest.len()..), value)?;
            link.reference = None;
            return Ok(());
        }
        Node::Empty | Node::Leaf { .. } | Node::Extension { .. } => {}
    }
    // The key diverges from this node's path. Insert a branch that holds both the existing node and the new
    // leaf.
    let leaf = |rest: Nibbles, value| Link::changed(Node::Leaf { rest, value });
    let mut children = [const { None }; 16];
    let common = match link.take() {
        Node::Empty => {
            *link = leaf(*key, value);
            return Ok(());
        }
        Node::Leaf { rest, value: held } => {
            let common = rest.common_prefix_length(key);
            children[usize::from(rest.get_unchecked(common))] = Some(leaf(rest.slice(common + 1..), held));
            common
        }
        Node::Extension { rest, child } => {
            let common = rest.common_prefix_length(key);
            let left = rest.slice(common + 1..);
            children[usize::from(rest.get_unchecked(common))] = Some(if left.is_empty() {
                *child
            } else {
                Link::changed(Node::Extension { rest: left, child })
            });
            common
        }
        Node::Branch(_) => unreachable!("a branch has a place for every key"),
    };
    children[usize::from(key.get_unchecked(common))] = Some(leaf(key.slice(common + 1..), value));
    let branch = Link::changed(Node::Branch(Box::new(children)));
    *link = match common {
        0 => branch,
        _ => Link::changed(Node::Extension { rest: key.slice(..common), child: Box::new(branch) }),
    };
    Ok(())
}

/// Removes `key` from the subtree, and returns whether it was present.
fn remove(
    link: &mut Link,
    nodes: &dyn Nodes,
    removed: &mut Vec<Nibbles>,
    path: &Nibbles,
    key: &Nibbles,
) -> Result<bool, StoreError> {
    match link.load(nodes, path)? {
        Node::Leaf { rest, .. } if rest == key => {
            removed.push(*path);
            *link = Link::changed(Node::Empty);
            return Ok(true);
        }
        Node::Empty | Node::Leaf { .. } => return Ok(false),
        Node::Extension { rest, child } => {
            if !key.starts_with(rest) {
                return Ok(false);
            }
            let at = path.join(rest);
            if !remove(child, nodes, removed, &at, &key.slice(rest.len()..))? {
                return Ok(false);
            }
            if !matches!(child.node, Some(Node::Branch(_))) {
                removed.push(at);
                let joined = join(*rest, child.take());
                *link = Link::changed(joined);
            }
        }
        Node::Branch(children) => {
            let nibble = key.get(0).ok_or_else(|| damaged(path, &"a branch below a whole key"))?;
            let Some(child) = &mut children[usize::from(nibble)] else { return Ok(false) };
            if !remove(child, nodes, removed, &below(path, nibble), &key.slice(1..))? {
                return Ok(false);
            }
            if matches!(child.node, Some(Node::Empty)) {
                children[usize::from(nibble)] = None;
            }
            let mut left = (0..16u8).filter(|nibble| children[usize::from(*nibble)].is_some());
            if let (Some(last), None) = (left.next(), left.next()) {
                // Collapse a branch that has only one child left.
                let at = below(path, last);
                let mut child = children[usize::from(last)].take().expect("it was counted");
                child.load(nodes, &at)?;
                let rest = Nibbles::from_nibbles([last]);
                *link = Link::changed(match child.node {
                    Some(Node::Branch(_)) => Node::Extension { rest, child: Box::new(child) },
                    _ => {
                        removed.push(at);
                        join(rest, child.take())
                    }
                });
            }
        }
    }
    link.reference = None;
    Ok(true)
}

/// Prepends `before` to the path of a leaf or extension.
fn join(before: Nibbles, node: Node) -> Node {
    match node {
        Node::Leaf { rest, value } => Node::Leaf { rest: before.join(&rest), value },
        Node::Extension { rest, child } => Node::Extension { rest: before.join(&rest), child },
        Node::Empty | Node::Branch(_) => unreachable!("only what has a path of its own is joined"),
    }
}

/// Encodes a node. Its children must already be committed, because the encoding contains their references.
fn encode(node: &Node, out: &mut Vec<u8>) -> RlpNode {
    const REFERRED: &str = "children are committed before their parents";
    match node {
        Node::Empty => {
            out.push(alloy_rlp::EMPTY_STRING_CODE);
            RlpNode::from_rlp(out)
        }
        Node::Leaf { rest, value } => encode_exactly(&LeafNodeRef::new(rest, value), out),
        Node::Extension { rest, child } => {
            encode_exactly(&ExtensionNodeRef::new(rest, child.reference.as_ref().expect(REFERRED)), out)
        }
        Node::Branch(children) => {
            let mut mask = TrieMask::default();
            let mut stack = Vec::with_capacity(16);
            for (nibble, child) in (0..16).zip(children.iter()) {
                if let Some(child) = child {
                    mask.set_bit(nibble);
                    stack.push(child.reference.clone().expect(REFERRED));
                }
            }
            encode_exactly(&BranchNodeRef::new(&stack, mask), out)
        }
    }
}

/// Leaves `out` without spare capacity, so that it becomes `Bytes` without another allocation.
fn encode_exactly(node: &impl Encodable, out: &mut Vec<u8>) -> RlpNode {
    out.reserve_exact(node.length());
    node.encode(out);
    RlpNode::from_rlp(out)
}

fn commit(link: &mut Link, changes: &mut Changes, path: &Nibbles) -> RlpNode {
    if let Some(reference) = &link.reference {
        return reference.clone();
    }
    let node = link.node.as_mut().expect("what was changed is in memory");
    match node {
        Node::Empty | Node::Leaf { .. } => {}
        Node::Extension { rest, child } => {
            commit(child, changes, &path.join(rest));
        }
        Node::Branch(children) => {
            for (nibble, child) in (0..16).zip(children.iter_mut()) {
                if let Some(child @ Link { reference: None, .. }) = child {
                    commit(child, changes, &below(path, nibble));
                }
            }
        }
    }
    let mut encoded = Vec::new();
    let reference = encode(node, &mut encoded);
    // Nodes shorter than 32 bytes are inlined in their parent. The root has no parent, so it is stored at any
    // size.
    if (reference.is_hash() || path.is_empty()) && !matches!(node, Node::Empty) {
        changes.written.push((*path, encoded));
    } else {
        changes.removed.push(*path);
    }
    link.reference = Some(reference.clone());
    reference
}

fn forget_below(link: &mut Link, depth: usize) {
    // Skip a subtree that has not been accessed since the last call, because that call already evicted its
    // deep nodes. The cost then depends on the number of changes, not on the size of the trie.
    if link.reference.is_none() || !std::mem::take(&mut link.used) {
        return;
    }
    match &mut link.node {
        None | Some(Node::Empty) => {}
        // Evict only nodes referenced by hash. Inlined nodes stay with their parent.
        Some(_) if depth == 0 && link.reference.as_ref().is_some_and(RlpNode::is_hash) => link.node = None,
        Some(Node::Extension { child, .. }) => forget_below(child, depth.saturating_sub(1)),
        Some(Node::Branch(children)) => {
            children.iter_mut().flatten().for_each(|child| forget_below(child, depth.saturating_sub(1)));
        }
        Some(Node::Leaf { .. }) => {}
    }
}
