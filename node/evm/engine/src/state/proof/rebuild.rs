//! Rebuilds one trie of an earlier block.
//!
//! Without a cached trie: base -> revert -> block. With one: base -> revert -> the entry's base -> add the entry's
//! nodes -> revert or replay -> block. Each step ends with a check of the root.

use std::rc::Rc;
use std::sync::Arc;

use alloy_primitives::Address;
use alloy_trie::EMPTY_ROOT_HASH;
use baton_storage::StoreError;

use super::cache::{Rebuilt, Version};
use super::changes::Changes;
use super::{Allow, Overlay, Trees, changed};
use crate::state::tables::damaged;
use crate::state::{self, records};

impl<'a> Trees<'a> {
    /// Rebuilds the account trie, or the storage trie of `owner`.
    pub(super) fn rebuild(
        &self,
        owner: Option<Address>,
        allow: Allow<'_>,
    ) -> Result<Overlay<'a>, StoreError> {
        let (version, base) = (self.version(owner, self.number)?, self.version(owner, self.base_number)?);
        if version.root == base.root {
            return Ok(Overlay::new(self.base, owner, base.root));
        }
        let nearest = self.cache.and_then(|cache| cache.nearest(owner, version.number, base.number));
        // The entry may be of a replaced or pruned block. If the budget is spent instead, the next step fails too.
        let resumed = nearest.as_ref().and_then(|entry| self.resume(owner, entry, base, version, allow).ok());
        let trie = match resumed {
            Some(trie) => trie,
            None => self.shift(Overlay::new(self.base, owner, base.root), base, version, allow)?,
        };
        let nodes = trie.rebuilt_nodes();
        if let Some(cache) = self.cache
            && nearest.is_none_or(|entry| !Arc::ptr_eq(&entry.nodes, &nodes))
        {
            cache.insert(owner, Rebuilt { version, base, nodes });
        }
        Ok(trie)
    }

    /// Returns the root of a trie after block `number`.
    fn version(&self, owner: Option<Address>, number: u64) -> Result<Version, StoreError> {
        let backend = self.base.backend;
        let root = match owner {
            Some(address) => state::account_at(backend, address, number)?
                .map_or(EMPTY_ROOT_HASH, |account| account.storage_root),
            None if number == self.number => self.state_root,
            None => {
                let block = records::block_record(backend, number)?;
                block.ok_or_else(|| damaged("a block", &"missing"))?.header.state_root
            }
        };
        Ok(Version { number, root })
    }

    /// Rebuilds `version` from `base` by way of a cached trie. Fails if that trie is not of this chain.
    fn resume(
        &self,
        owner: Option<Address>,
        entry: &Rebuilt,
        base: Version,
        version: Version,
        allow: Allow<'_>,
    ) -> Result<Overlay<'a>, StoreError> {
        for cached in [entry.version, entry.base] {
            if self.version(owner, cached.number)?.root != cached.root {
                return Err(changed("the chain"));
            }
        }
        let mut trie = self.shift(Overlay::new(self.base, owner, base.root), base, entry.base, allow)?;
        trie.add_nodes(entry.version.root, &entry.nodes, allow)?;
        self.shift(trie, entry.version, version, allow)
    }

    /// Turns `trie`, which is at version `from`, into an earlier or a later version.
    fn shift(
        &self,
        mut trie: Overlay<'a>,
        from: Version,
        to: Version,
        allow: Allow<'_>,
    ) -> Result<Overlay<'a>, StoreError> {
        if from.root == to.root {
            return Ok(trie);
        }
        let (backend, owner) = (self.base.backend, trie.owner());
        let leaves = if to.number < from.number {
            self.changes_between(to.number, from.number, allow)?.leaves_before(backend, owner, allow)?
        } else {
            self.changes_between(from.number, to.number, allow)?
                .leaves_after(backend, owner, to.number, allow)?
        };
        trie.apply(leaves, allow)?;
        if trie.root() == to.root {
            Ok(trie)
        } else {
            Err(changed(if owner.is_some() { "the storage" } else { "the state" }))
        }
    }

    /// Returns the changes after block `earlier` up to block `later`. They are read once for all tries.
    pub(super) fn changes_between(
        &self,
        earlier: u64,
        later: u64,
        allow: Allow<'_>,
    ) -> Result<Rc<Changes>, StoreError> {
        if let Some(changes) = self.changes.borrow().get(&(earlier, later)) {
            return Ok(Rc::clone(changes));
        }
        let changes = Rc::new(Changes::read(self.base.backend, earlier + 1..=later, allow)?);
        self.changes.borrow_mut().insert((earlier, later), Rc::clone(&changes));
        Ok(changes)
    }
}
