//! Applies a block's changes to a trie, with the subtrees of the root divided among threads.

use alloy_primitives::B256;
use alloy_trie::Nibbles;
use baton_storage::StoreError;

use super::{Changes, Link, Node, Nodes, Trie, commit, set};
use crate::workers;

/// Minimum number of leaves that are worth a thread.
const MIN_LEAVES_PER_THREAD: usize = 128;

/// A child of the root, with its new leaves.
struct Subtree<'a> {
    path: Nibbles,
    link: &'a mut Option<Link>,
    leaves: Vec<(B256, Vec<u8>)>,
}

impl Subtree<'_> {
    fn update(&mut self, nodes: &dyn Nodes, changes: &mut Changes) -> Result<(), StoreError> {
        for (key, value) in self.leaves.drain(..) {
            let link = self.link.get_or_insert_with(|| Link::changed(Node::Empty));
            set(link, nodes, &self.path, &Nibbles::unpack(key).slice(1..), value)?;
        }
        if let Some(link) = self.link {
            commit(link, changes, &self.path);
        }
        Ok(())
    }
}

impl Trie {
    /// Sets or removes the values of distinct keys, and commits. The result does not depend on `threads`.
    ///
    /// # Errors
    ///
    /// Returns an error if a node cannot be read or is corrupt.
    pub(crate) fn update(
        &mut self,
        nodes: &(dyn Nodes + Sync),
        values: Vec<(B256, Option<Vec<u8>>)>,
        threads: usize,
    ) -> Result<(B256, Changes), StoreError> {
        let mut leaves = Vec::with_capacity(values.len());
        for (key, value) in values {
            match value {
                Some(value) => leaves.push((key, value)),
                // A removal can change the shape of the root.
                None => self.remove(nodes, key)?,
            }
        }
        // Neighbouring keys share nodes in the processor's and the store's caches.
        leaves.sort_unstable_by_key(|(key, _)| *key);
        let threads = threads.min(leaves.len() / MIN_LEAVES_PER_THREAD);
        let (2.., Node::Branch(children)) = (threads, self.root.load(nodes, &Nibbles::default())?) else {
            leaves.into_iter().try_for_each(|(key, value)| self.set(nodes, key, value))?;
            return Ok(self.commit());
        };
        let subtree =
            |(nibble, link)| Subtree { path: Nibbles::from_nibbles([nibble]), link, leaves: Vec::new() };
        let mut subtrees: Vec<Subtree<'_>> = (0..16u8).zip(children.iter_mut()).map(subtree).collect();
        leaves.into_iter().for_each(|leaf| subtrees[usize::from(leaf.0[0] >> 4)].leaves.push(leaf));
        let parts = workers::each(subtrees.chunks_mut(16usize.div_ceil(threads)), |subtrees| {
            let mut changes = Changes::default();
            subtrees.iter_mut().try_for_each(|subtree| subtree.update(nodes, &mut changes)).map(|()| changes)
        });
        let parts = parts.into_iter().collect::<Result<Vec<_>, _>>()?;
        self.root.reference = None;
        let (root, mut changes) = self.commit();
        for Changes { removed, written } in parts {
            changes.removed.extend(removed);
            changes.written.extend(written);
        }
        Ok((root, changes))
    }
}
