//! The values that the last blocks wrote. A block that overwrites them needs no read for its undo record.

use baton_messages::types::Hash;
use bytes::Bytes;
use hashbrown::HashMap;

const MAX_BYTES: usize = 4 << 20;
/// What an entry takes beside its key and value.
const ENTRY_BYTES: usize = 160;

/// Some values of the state after one block. They are used for that block's child only, so roll-backs, snapshots and
/// failed writes need not be reported here.
#[derive(Debug, Default)]
pub(super) struct Written {
    after: Option<Hash>,
    values: HashMap<Bytes, Bytes>,
    bytes: usize,
}

impl Written {
    /// The value of a key after this block, if it is known.
    pub(super) fn get(&self, after: Option<Hash>, key: &[u8]) -> Option<&Bytes> {
        self.values.get(key).filter(|_| self.after == after)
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
        let ([one, two, three], mut written) = ([1, 2, 3].map(|byte| Hash([byte; 32])), Written::default());
        written.executed(None, one, vec![("a".into(), "1".into())]);
        written.executed(Some(one), two, vec![("b".into(), "2".into())]);
        assert_eq!(written.get(Some(two), b"a"), Some(&"1".into()));
        assert_eq!(written.get(Some(one), b"b"), None, "block two was rolled back");
        written.executed(Some(one), three, vec![]);
        assert_eq!(written.get(Some(three), b"b"), None);
    }

    #[test]
    fn a_value_too_large_to_keep_removes_the_old_one() {
        let ([one, two], mut written) = ([1, 2].map(|byte| Hash([byte; 32])), Written::default());
        written.executed(None, one, vec![("a".into(), "1".into())]);
        written.executed(Some(one), two, vec![("a".into(), vec![0; MAX_BYTES].into())]);
        assert_eq!((written.get(Some(two), b"a"), written.bytes), (None, 0));
    }
}
