//! The trie nodes that a block has read.
//!
//! A block reads most nodes that it replaces. [Checkpoints](super::checkpoints) save those nodes, and take them from
//! here instead of reading them again.

use alloy_primitives::Address;
use alloy_primitives::map::HashMap;
use alloy_trie::Nibbles;
use baton_messages::sync::{Mutex, MutexGuard};
use baton_storage::{Backend, Family, StoreError};
use bytes::Bytes;

use super::tables;
use super::trie::Nodes;

/// Maximum number of nodes that are kept. They take at most 24 MiB.
const MAX_NODES: usize = 1 << 15;

/// Stored nodes by their keys. They are valid until the block's batch is written.
#[derive(Debug, Default)]
pub(crate) struct ReadNodes(Mutex<HashMap<Bytes, Bytes>>);

impl ReadNodes {
    fn lock(&self) -> MutexGuard<'_, HashMap<Bytes, Bytes>> {
        self.0.lock()
    }

    fn keep(&self, found: impl IntoIterator<Item = (Bytes, Bytes)>) {
        let mut nodes = self.lock();
        let room = MAX_NODES - nodes.len();
        nodes.extend(found.into_iter().take(room));
    }

    /// Returns the stored nodes with these keys, and reads only those that are not kept.
    pub(super) fn into_stored(
        self,
        backend: &dyn Backend,
        keys: &[Bytes],
    ) -> Result<Vec<Option<Bytes>>, StoreError> {
        let mut kept = std::mem::take(&mut *self.lock());
        let mut nodes: Vec<Option<Bytes>> = keys.iter().map(|key| kept.remove(key)).collect();
        let unknown = keys.iter().zip(&nodes).filter(|(_, node)| node.is_none());
        let unknown: Vec<Bytes> = unknown.map(|(key, _)| key.clone()).collect();
        let stored = backend.get_many(Family::KvTree, &unknown)?;
        for (node, stored) in nodes.iter_mut().filter(|node| node.is_none()).zip(stored) {
            *node = stored;
        }
        Ok(nodes)
    }
}

/// A reader for the stored nodes of one trie, which adds them to `read`.
pub(super) struct Recorder<'a> {
    pub(super) backend: &'a dyn Backend,
    /// The account that owns the storage trie, or `None` for the account trie.
    pub(super) owner: Option<Address>,
    pub(super) read: &'a ReadNodes,
}

impl Nodes for Recorder<'_> {
    fn node(&self, path: &Nibbles) -> Result<Option<Bytes>, StoreError> {
        let key = tables::node_key(self.owner, path);
        let node = self.backend.get(Family::KvTree, &key)?;
        self.read.keep(node.clone().map(|node| (key, node)));
        Ok(node)
    }
}

#[cfg(test)]
mod tests {
    use baton_storage::Batch;
    use baton_storage::memory::Disk;

    use super::*;

    #[test]
    fn nodes_beyond_the_limit_are_read_from_the_store() {
        let (read, backend, mut batch) = (ReadNodes::default(), Disk::new().attach(), Batch::default());
        let mut keys: Vec<Bytes> =
            (0..MAX_NODES + 3).map(|number| Bytes::copy_from_slice(&number.to_be_bytes())).collect();
        read.keep(keys.iter().map(|key| (key.clone(), Bytes::from("kept"))));
        assert_eq!(read.lock().len(), MAX_NODES);
        keys.drain(1..MAX_NODES);
        keys.swap(0, 2);
        for key in &keys[1..] {
            batch.put(Family::KvTree, key.clone(), "stored");
        }
        backend.write(batch).unwrap();
        let expected = [None, Some("stored"), Some("kept"), Some("stored")].map(|node| node.map(Bytes::from));
        assert_eq!(read.into_stored(&backend, &keys).unwrap(), expected);
    }
}
