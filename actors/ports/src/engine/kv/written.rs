//! Cache of recently written values.
//!
//! When a block overwrites a key, the block's undo record needs the key's old value. If that value is cached,
//! it need not be read from the store.

use baton_messages::types::Hash;
use bytes::Bytes;
use hashbrown::HashMap;

const MAX_BYTES: usize = 4 << 20;
/// Memory overhead of an entry, in addition to its key and value.
const ENTRY_BYTES: usize = 160;

/// Cached values, tagged with the hash of the last executed block.
///
/// The caller of `get` passes the hash of the last executed block too. If that hash differs from the tag, the
/// lookup misses. Rollbacks, snapshot imports and failed writes therefore need no explicit invalidation.
#[derive(Debug, Default)]
pub(super) struct WriteCache {
    after: Option<Hash>,
    values: HashMap<Bytes, Bytes>,
    bytes: usize,
}

impl WriteCache {
    /// Returns the value of `key` in the state after block `after`, if it is cached.
    pub(super) fn get(&self, after: Option<Hash>, key: &[u8]) -> Option<&Bytes> {
        if self.after != after {
            return None;
        }
        self.values.get(key)
    }

    /// Records all values that a block has changed.
    pub(super) fn executed(&mut self, parent: Option<Hash>, block: Hash, values: Vec<(Bytes, Bytes)>) {
        if self.after.replace(block) != parent {
            self.clear();
        }
        for (key, value) in values {
            let around = key.len() + ENTRY_BYTES;
            self.bytes += around + value.len();
            self.bytes -= self.values.insert(key, value).map_or(0, |old| around + old.len());
            if self.bytes > MAX_BYTES {
                self.clear();
            }
        }
    }

    fn clear(&mut self) {
        self.values.clear();
        self.bytes = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_of_another_state_are_never_used() {
        let ([one, two, three], mut written) =
            ([1, 2, 3].map(|byte| Hash([byte; 32])), WriteCache::default());
        written.executed(None, one, vec![("a".into(), "1".into())]);
        written.executed(Some(one), two, vec![("b".into(), "2".into())]);
        assert_eq!(written.get(Some(two), b"a"), Some(&"1".into()));
        assert_eq!(written.get(Some(one), b"b"), None, "block two was rolled back");
        written.executed(Some(one), three, vec![]);
        assert_eq!(written.get(Some(three), b"b"), None);
    }

    #[test]
    fn a_value_too_large_to_keep_removes_the_old_one() {
        let ([one, two], mut written) = ([1, 2].map(|byte| Hash([byte; 32])), WriteCache::default());
        written.executed(None, one, vec![("a".into(), "1".into())]);
        written.executed(Some(one), two, vec![("a".into(), vec![0; MAX_BYTES].into())]);
        assert_eq!((written.get(Some(two), b"a"), written.bytes), (None, 0));
    }
}
