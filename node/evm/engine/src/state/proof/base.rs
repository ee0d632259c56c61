//! The stored tries from which a proof starts: those of a checkpoint, or of the last executed block.

use std::ops::{Bound, ControlFlow};

use alloy_primitives::{Address, B256, keccak256};
use alloy_trie::Nibbles;
use baton_storage::{Backend, Direction, Family, StoreError, View};
use bytes::Bytes;

use crate::state::checkpoints::saved_key;
use crate::state::tables::{self, damaged};

/// Reads the first value in `from..=to` from a view of the store.
pub(super) fn first(
    view: &dyn View,
    family: Family,
    from: &[u8],
    to: &[u8],
) -> Result<Option<Bytes>, StoreError> {
    let mut found = None;
    view.each(family, (Bound::Included(from), Bound::Included(to)), &mut |_, value| {
        found = Some(Bytes::copy_from_slice(value));
        ControlFlow::Break(())
    })?;
    Ok(found)
}

/// The source of the nodes of one block's tries.
#[derive(Clone, Copy)]
pub(super) struct Base<'a> {
    pub(super) backend: &'a dyn Backend,
    /// A view is slow for single keys, so it serves only the nodes that newer blocks have replaced or pruned.
    pub(super) view: Option<&'a dyn View>,
    /// The block, if it is a checkpoint.
    pub(super) checkpoint: Option<u64>,
}

impl Base<'_> {
    /// Returns the node with this hash. `owner` is the account of a storage trie.
    pub(super) fn node(
        &self,
        owner: Option<Address>,
        path: &Nibbles,
        hash: B256,
    ) -> Result<Bytes, StoreError> {
        let (key, is_wanted) = (tables::node_key(owner, path), |node: &Bytes| keccak256(node) == hash);
        // The current node comes first: a block that replaces it saves it in the same batch.
        if let Some(node) = self.backend.get(Family::KvTree, &key)?.filter(is_wanted) {
            return Ok(node);
        }
        let saved = self.checkpoint.map(|number| (saved_key(&key, number + 1), saved_key(&key, u64::MAX)));
        if let Some((from, to)) = &saved {
            let range = (Bound::Included(&from[..]), Bound::Included(&to[..]));
            let found = self.backend.scan(Family::KvUndo, range, Direction::Forward, 1)?.pop();
            if let Some(node) = found.map(|(_, node)| node).filter(is_wanted) {
                return Ok(node);
            }
        }
        if let Some(view) = self.view {
            let saved = saved.as_ref().map(|(from, to)| (Family::KvUndo, from, to));
            for (family, from, to) in [(Family::KvTree, &key, &key)].into_iter().chain(saved) {
                if let Some(node) = first(view, family, from, to)?.filter(is_wanted) {
                    return Ok(node);
                }
            }
        }
        Err(damaged("a tree", &format!("node {hash} at {path:?} is missing")))
    }
}
