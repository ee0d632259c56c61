//! Range queries over a trie, in key order.

use alloy_primitives::B256;
use alloy_trie::Nibbles;
use baton_storage::StoreError;

use super::{Link, Node, Nodes, Trie, below};

impl Trie {
    /// Returns up to `most` entries in key order, beginning at `start`. All changes must have been committed.
    ///
    /// # Errors
    ///
    /// Returns an error if a node cannot be read or is corrupt.
    pub(crate) fn range(
        &mut self,
        nodes: &dyn Nodes,
        start: B256,
        most: usize,
    ) -> Result<Vec<(B256, Vec<u8>)>, StoreError> {
        let mut range = Range { nodes, start: Nibbles::unpack(start), most, found: vec![] };
        range.read(&mut self.root, &Nibbles::default())?;
        Ok(range.found)
    }
}

struct Range<'a> {
    nodes: &'a dyn Nodes,
    start: Nibbles,
    most: usize,
    found: Vec<(B256, Vec<u8>)>,
}

impl Range<'_> {
    fn read(&mut self, link: &mut Link, path: &Nibbles) -> Result<(), StoreError> {
        // Skip a subtree whose keys are all less than `start`.
        let is_before = *path < self.start.slice(..path.len());
        if is_before || self.found.len() >= self.most {
            return Ok(());
        }
        match link.load(self.nodes, path)? {
            Node::Empty => {}
            Node::Leaf { rest, value } => {
                let key = path.join(rest);
                if key >= self.start {
                    self.found.push((B256::from_slice(&key.pack()), value.clone()));
                }
            }
            Node::Extension { rest, child } => self.read(child, &path.join(rest))?,
            Node::Branch(children) => {
                for (nibble, child) in (0..16).zip(children.iter_mut()) {
                    if let Some(child) = child {
                        self.read(child, &below(path, nibble))?;
                    }
                }
            }
        }
        Ok(())
    }
}
