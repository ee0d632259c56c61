//! Loads the paths to many keys level by level, with one request to the store per level.

use alloy_primitives::B256;
use alloy_trie::Nibbles;
use baton_storage::StoreError;

use super::{Link, Node, Nodes, below, damaged};

/// A leaf's whole key, and its new value.
pub(super) type Leaf = (Nibbles, Vec<u8>);

/// A node, with the leaves whose keys begin with its path.
struct Visit<'a> {
    link: &'a mut Link,
    path: Nibbles,
    leaves: &'a [Leaf],
}

impl Link {
    /// Returns the node's hash, if the node must be read from the store.
    fn missing(&self) -> Option<B256> {
        if self.node.is_some() { None } else { self.reference.as_ref()?.as_hash() }
    }
}

impl<'a> Visit<'a> {
    /// Adds the node's children that lie on a key's path to `next`.
    fn descend(self, nodes: &dyn Nodes, next: &mut Vec<Visit<'a>>) -> Result<(), StoreError> {
        let Self { link, path, leaves } = self;
        match link.load(nodes, &path)? {
            Node::Empty | Node::Leaf { .. } => {}
            Node::Extension { rest, child } => {
                let path = path.join(rest);
                let is_below = |leaf: &Leaf| leaf.0.starts_with(&path);
                let mut runs = leaves.chunk_by(|one, other| is_below(one) == is_below(other));
                if let Some(leaves) = runs.find(|run| is_below(&run[0])) {
                    next.push(Visit { link: child, path, leaves });
                }
            }
            Node::Branch(children) => {
                let nibble_of = |leaf: &Leaf| leaf.0.get(path.len());
                let mut children = (0..16u8).zip(children.iter_mut());
                for leaves in leaves.chunk_by(|one, other| nibble_of(one) == nibble_of(other)) {
                    let wanted = nibble_of(&leaves[0]);
                    if let Some((nibble, Some(link))) = children.find(|(nibble, _)| Some(*nibble) == wanted) {
                        next.push(Visit { link, path: below(&path, nibble), leaves });
                    }
                }
            }
        }
        Ok(())
    }
}

/// Loads the nodes on the way to `leaves`, whose keys ascend and begin with `path`.
pub(super) fn preload(
    link: &mut Link,
    nodes: &dyn Nodes,
    path: &Nibbles,
    leaves: &[Leaf],
) -> Result<(), StoreError> {
    let mut level = vec![Visit { link, path: *path, leaves }];
    while !level.is_empty() {
        let wanted: Vec<(Nibbles, B256)> =
            level.iter().filter_map(|visit| Some((visit.path, visit.link.missing()?))).collect();
        if !wanted.is_empty() {
            let missing = level.iter_mut().filter(|visit| visit.link.missing().is_some());
            for (visit, bytes) in missing.zip(nodes.verified_nodes(&wanted)?) {
                visit.link.node = Some(Node::decode(&bytes).map_err(|error| damaged(&visit.path, &error))?);
            }
        }
        let mut next = Vec::with_capacity(leaves.len());
        for visit in level {
            visit.descend(nodes, &mut next)?;
        }
        level = next;
    }
    Ok(())
}
