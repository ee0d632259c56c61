//! State roots compatible with testapp, ev-node's example application. Needed if testapp started the chain,
//! or if the chain's full nodes run testapp.
//!
//! Every assignment creates an entry `/height/<height>/<key>`. The root is the concatenation of
//! `<entry>:<value>;` for all entries in sorted order. The root grows with the chain and is held in memory,
//! so this mode only suits experiments with ev-node.

use std::collections::BTreeMap;
use std::ops::Bound;

use baton_messages::codec;
use baton_messages::types::{Hash, Height, StateRoot};
use baton_storage::KeyRange;
use baton_storage::backend::{Backend, Batch, Direction, Family, StoreError};
use bytes::{Bytes, BytesMut};

use super::tx::Assignment;

/// Entries per scan.
const PAGE: usize = 1024;

/// The undo record of a block: the entries that it set, with their previous values.
type Before = Vec<(Bytes, Option<Bytes>)>;

/// An in-memory copy of all entries.
#[derive(Clone, Debug, Default)]
pub(super) struct Testapp {
    entries: BTreeMap<Bytes, Bytes>,
}

/// Returns the entry name for a key set at `height`. The name is normalised like a path, as in Go's
/// datastore.
fn entry(height: Height, key: &[u8]) -> Bytes {
    let mut parts: Vec<&[u8]> = vec![];
    let number = height.to_string();
    for part in std::iter::once(number.as_bytes()).chain(key.split(|byte| *byte == b'/')) {
        match part {
            b"" | b"." => {}
            b".." => drop(parts.pop()),
            part => parts.push(part),
        }
    }
    let mut entry = BytesMut::from(&b"/height"[..]);
    for part in parts {
        entry.extend_from_slice(b"/");
        entry.extend_from_slice(part);
    }
    entry.freeze()
}

/// Returns the key of a block's undo record. It cannot collide with entries, which begin with a slash.
fn undo_key(height: Height) -> Bytes {
    [&[0xff], &height.0.to_be_bytes()[..]].concat().into()
}

/// Start of the entries' key range: every entry begins with a slash.
const FIRST: &[u8] = b"/";
const END: &[u8] = b"0";

impl Testapp {
    /// Returns the key range that holds the entries.
    pub(super) fn entries() -> KeyRange {
        let (from, to) = (Bytes::from_static(FIRST), Some(Bytes::from_static(END)));
        KeyRange { family: Family::KvTree, from, to }
    }

    /// Returns whether `key` is in the entries' key range.
    pub(super) fn is_entry(key: &[u8]) -> bool {
        (FIRST..END).contains(&key)
    }

    /// Reads all entries.
    pub(super) fn load(backend: &dyn Backend) -> Result<Self, StoreError> {
        let mut entries = BTreeMap::new();
        let mut from = Bound::Included(Bytes::from_static(FIRST));
        let to = Bound::Excluded(END);
        loop {
            let page = {
                let from = match &from {
                    Bound::Included(key) => Bound::Included(&key[..]),
                    Bound::Excluded(key) => Bound::Excluded(&key[..]),
                    Bound::Unbounded => Bound::Unbounded,
                };
                backend.scan(Family::KvTree, (from, to), Direction::Forward, PAGE)?
            };
            let Some((last, _)) = page.last() else { return Ok(Self { entries }) };
            from = Bound::Excluded(last.clone());
            entries.extend(page);
        }
    }

    /// Applies a block's assignments to the batch and to memory. Returns the hash of the new root.
    pub(super) fn execute(&mut self, batch: &mut Batch, height: Height, sets: &[Assignment<'_>]) -> Hash {
        let mut before: BTreeMap<Bytes, Option<Bytes>> = BTreeMap::new();
        for set in sets {
            let (key, value) = (entry(height, set.key), Bytes::copy_from_slice(set.value));
            batch.put(Family::KvTree, key.clone(), value.clone());
            let old = self.entries.insert(key.clone(), value);
            before.entry(key).or_insert(old);
        }
        if !before.is_empty() {
            let before: Before = before.into_iter().collect();
            batch.put(Family::KvTree, undo_key(height), codec::encode(&before));
        }
        self.hash()
    }

    /// Reverts a block's assignments in the batch and in memory. Returns the hash of the restored root.
    pub(super) fn step_back(
        &mut self,
        backend: &dyn Backend,
        batch: &mut Batch,
        height: Height,
    ) -> Result<Hash, StoreError> {
        let Some(bytes) = backend.get(Family::KvTree, &undo_key(height))? else { return Ok(self.hash()) };
        let before: Before = codec::decode(&bytes)
            .map_err(|error| StoreError::Corrupt(format!("the entries of height {height}: {error}")))?;
        for (key, old) in before {
            match old {
                Some(value) => {
                    batch.put(Family::KvTree, key.clone(), value.clone());
                    self.entries.insert(key, value);
                }
                None => {
                    batch.delete(Family::KvTree, key.clone());
                    self.entries.remove(&key);
                }
            }
        }
        batch.delete(Family::KvTree, undo_key(height));
        Ok(self.hash())
    }

    /// Returns the state root: the full text of all entries.
    pub(super) fn root(&self) -> StateRoot {
        let size = self.entries.iter().map(|(key, value)| key.len() + value.len() + 2).sum();
        let mut root = BytesMut::with_capacity(size);
        for (key, value) in &self.entries {
            root.extend_from_slice(key);
            root.extend_from_slice(b":");
            root.extend_from_slice(value);
            root.extend_from_slice(b";");
        }
        StateRoot(root.freeze())
    }

    /// Returns the hash of the root. The app's `Head` record stores this hash instead of the root's full
    /// text.
    pub(super) fn hash(&self) -> Hash {
        Hash::of(&self.root().0)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use baton_storage::memory::Disk;

    use super::*;

    fn set(key: &'static str, value: &'static str) -> Assignment<'static> {
        Assignment { key: key.as_bytes(), value: value.as_bytes() }
    }

    #[test]
    fn entry_names_are_normalised_like_go_datastore_keys() {
        let clean = |key: &str| String::from_utf8(entry(Height(7), key.as_bytes()).to_vec()).expect("text");
        assert_eq!(clean("a"), "/height/7/a");
        assert_eq!(clean("/a//b/./c/"), "/height/7/a/b/c");
        assert_eq!(clean("a/../b"), "/height/7/b");
        assert_eq!(clean("../x"), "/height/x");
        assert_eq!(clean(".."), "/height");
    }

    #[test]
    fn the_root_is_the_text_of_all_entries_and_is_empty_at_first() {
        let mut app = Testapp::default();
        assert_eq!(app.root(), StateRoot::default());
        let mut batch = Batch::default();
        app.execute(&mut batch, Height(2), &[set("k", "1"), set("a", "2"), set("k", "3")]);
        app.execute(&mut batch, Height(10), &[set("k", "4")]);
        assert_eq!(&app.root().0[..], b"/height/10/k:4;/height/2/a:2;/height/2/k:3;");
    }

    #[test]
    fn entries_are_persisted_and_can_be_rolled_back() {
        let backend: Arc<dyn Backend> = Arc::new(Disk::new().attach());
        let mut app = Testapp::default();
        let mut root = vec![app.hash()];
        for height in 1..=3 {
            let mut batch = Batch::default();
            root.push(app.execute(&mut batch, Height(height), &[set("k", "v"), set("../shared", "w")]));
            backend.write(batch).expect("the memory takes it");
        }
        let mut again = Testapp::load(&*backend).expect("readable");
        assert_eq!(again.root(), app.root());
        for height in (1..=3).rev() {
            let mut batch = Batch::default();
            let back = again.step_back(&*backend, &mut batch, Height(height)).expect("readable");
            assert_eq!(back, root[usize::try_from(height - 1).expect("small")]);
            backend.write(batch).expect("the memory takes it");
        }
        assert_eq!(Testapp::load(&*backend).expect("readable").root(), StateRoot::default());
    }
}
