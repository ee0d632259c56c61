//! Exports and imports the key-value app's state for snapshots.
//!
//! A snapshot holds the keys, the values and the `Head` record, which names the last executed block. The
//! snapshot omits the hash tree over the keys and values. The importing node rebuilds the tree and thereby
//! verifies the root.

use std::ops::Bound;

use baton_messages::engine::{EngineError, EnginePosition};
use baton_messages::types::{Hash, StateRoot};
use baton_storage::backend::{Backend, Batch, Direction, Family, StoreError};
use baton_storage::{KeyRange, Record, StateExport};

use super::head::{HEAD, Head};
use super::testapp::Testapp;
use super::{Kv, Roots, tree};
use crate::engine::{ImportProgress, ImportStep};

/// Prefix of the storage keys of imported leaves that are not yet in the tree.
///
/// The storage key of a tree node begins with the node's depth, which is at most 64. So the two kinds of keys
/// cannot collide.
///
/// The prefix is followed by the hash of the leaf's key, so the store sorts the leaves by that hash. The
/// import inserts the leaves in this order, and therefore writes each tree node about once, regardless of the
/// number of keys.
const UNSORTED: u8 = 0xfe;

/// Number of leaves inserted into the tree per import step.
const LEAVES_PER_STEP: usize = 16_384;

fn refused(reason: impl Into<String>) -> EngineError {
    EngineError::Corrupt(reason.into())
}

impl Kv {
    /// Selects the state for a snapshot. Resets the node-specific fields of the `Head` record, so that all
    /// nodes export the same bytes.
    pub(super) fn exported(&mut self) -> Result<StateExport, EngineError> {
        let head = self.head()?;
        let (final_height, oldest) = (head.mark.height, head.mark.height);
        let mut batch = Batch::default();
        Head { final_height, oldest, ..head }.store(&mut batch);
        let mut ranges = vec![KeyRange::all(Family::KvState)];
        if self.config.roots == Roots::Testapp {
            ranges.push(Testapp::entries());
        }
        let records = batch.operations.into_iter().filter_map(|operation| match operation {
            baton_storage::backend::Operation::Put(family, key, value) => Some(Record { family, key, value }),
            _ => None,
        });
        Ok(StateExport { ranges, records: records.collect() })
    }

    pub(super) fn import(
        &mut self,
        store: &dyn Backend,
        step: ImportStep,
    ) -> Result<ImportProgress, EngineError> {
        match step {
            ImportStep::Begin => self.imported = tree::empty_root(),
            ImportStep::Records(records) => self.import_records(store, records)?,
            ImportStep::Finish => {
                if self.config.roots == Roots::Tree && self.grow_tree(store)? {
                    return Ok(ImportProgress::More);
                }
                return self.imported_position(store).map(|position| ImportProgress::Done(Some(position)));
            }
        }
        Ok(ImportProgress::More)
    }

    fn import_records(&self, store: &dyn Backend, records: Vec<Record>) -> Result<(), EngineError> {
        let mut batch = Batch::default();
        for Record { family, key, value } in records {
            match family {
                Family::KvState if self.config.roots == Roots::Tree => {
                    let unsorted = [&[UNSORTED][..], &Hash::of(&key).0].concat();
                    batch.put(Family::KvTree, unsorted, Hash::of(&value).to_bytes());
                }
                Family::KvState => {}
                // The `Head` record adds no leaf, because the state root does not cover it.
                Family::KvMeta if &key[..] == HEAD => {}
                Family::KvTree if self.config.roots == Roots::Testapp && Testapp::is_entry(&key) => {}
                _ => {
                    return Err(refused(format!(
                        "the key-value app has no such records in {}",
                        family.name()
                    )));
                }
            }
            batch.put(family, key, value);
        }
        store.write(batch).map_err(EngineError::from)
    }

    /// Inserts the next batch of imported leaves into the tree. Returns whether more may remain.
    fn grow_tree(&mut self, store: &dyn Backend) -> Result<bool, StoreError> {
        let range = (Bound::Included(&[UNSORTED][..]), Bound::Unbounded);
        let next = store.scan(Family::KvTree, range, Direction::Forward, LEAVES_PER_STEP)?;
        let hash = |bytes: &[u8]| {
            let malformed = || StoreError::Corrupt("a hash of a value has another length".into());
            bytes.try_into().map(Hash).map_err(|_| malformed())
        };
        let mut batch = Batch::default();
        let mut changes = Vec::with_capacity(next.len());
        for (key, value) in &next {
            changes.push((hash(&key[1..])?, Some(hash(value)?)));
            batch.delete(Family::KvTree, key.clone());
        }
        let root = tree::update(store, &mut self.upper, &mut batch, self.imported, &changes)?;
        store.write(batch)?;
        self.imported = root;
        Ok(!next.is_empty())
    }

    fn imported_position(&self, store: &dyn Backend) -> Result<EnginePosition, EngineError> {
        let head = Head::load(store)?.ok_or_else(|| refused("it has no position"))?;
        let (hash, root) = match self.config.roots {
            Roots::Tree => (self.imported, StateRoot(self.imported.to_bytes())),
            Roots::Testapp => {
                let testapp = Testapp::load(store)?;
                (testapp.hash(), testapp.root())
            }
        };
        let own = self.head.as_ref().map(|head| (&head.chain_id, head.initial_height));
        if head.mark.root != hash || own.is_some_and(|own| own != (&head.chain_id, head.initial_height)) {
            return Err(refused(format!("its position has root {}, its values give {hash}", head.mark.root)));
        }
        if head.oldest != head.mark.height || head.final_height != head.mark.height {
            return Err(refused("its position refers to undo records that it does not contain"));
        }
        let Head { mark, final_height, .. } = head;
        Ok(EnginePosition { height: mark.height, hash: mark.hash, root, final_height })
    }
}
