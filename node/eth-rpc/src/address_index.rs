//! Storage layout of the optional index by address.
//!
//! All keys are in `Family::KvState` and begin with `x`. The engine never reads them, snapshots omit them, and the
//! installation of a snapshot deletes them with the rest of the state. `rpc::addresses` maintains the index.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Bound, RangeInclusive};

use alloy_primitives::{Address, B256};
use alloy_rlp::{RlpDecodable, RlpEncodable};
use baton_evm_engine::execution::machine::mint;
use baton_evm_engine::state::tables::{self, damaged};
use baton_storage::{Backend, Batch, Direction, Family, StoreError};
use bytes::Bytes;
use serde::Serialize;

const PREFIX: u8 = b'x';

/// The version of this layout. An index with another version is rebuilt.
const VERSION: [u8; 1] = [1];

/// The ways in which an address must take part in a transaction to be indexed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Scope {
    /// As sender, sponsor, recipient, created contract or emitter of a log. This needs no state.
    Transactions,
    /// Also as either side of an internal call, creation, self-destruction, mint or burn.
    /// This needs the parent block's state.
    Calls,
}

#[derive(Clone, Copy, Debug)]
enum Key {
    /// The version, written once when the index is created. It is the lowest key, so an index that has it was not
    /// deleted by a snapshot, even if a write raced with the deletion.
    Version,
    Coverage,
    /// The last block that was indexed by a version that records the holders of minted and burnt coins.
    LastWithHolders,
    /// The undo record of a block with transactions.
    Undo(u64),
    /// An address that takes part in the transaction at a block number and index. The value is empty.
    Party(Address, u64, u32),
    /// The hash of the transaction with this sender and nonce.
    Nonce(Address, u64),
    Creation(Address),
}

impl Key {
    fn bytes(self) -> Bytes {
        let key = |kind: u8, parts: &[&[u8]]| [&[PREFIX, kind][..], &parts.concat()].concat().into();
        match self {
            Self::Version => key(0, &[]),
            Self::Coverage => key(1, &[]),
            Self::LastWithHolders => key(2, &[]),
            Self::Undo(number) => key(b'u', &[&number.to_be_bytes()]),
            Self::Party(address, number, index) => {
                key(b'p', &[address.as_slice(), &number.to_be_bytes(), &index.to_be_bytes()])
            }
            Self::Nonce(address, nonce) => key(b'n', &[address.as_slice(), &nonce.to_be_bytes()]),
            Self::Creation(address) => key(b'c', &[address.as_slice()]),
        }
    }

    fn read<T: alloy_rlp::Decodable>(self, backend: &dyn Backend) -> Result<Option<T>, StoreError> {
        let bytes = backend.get(Family::KvState, &self.bytes())?;
        bytes.map(|bytes| tables::decode("the address index", &bytes)).transpose()
    }
}

/// The range of indexed blocks. It is empty if `first` is above `last`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, RlpEncodable, RlpDecodable)]
pub(crate) struct Coverage {
    pub(crate) first: u64,
    /// The block from which internal calls are indexed too.
    pub(crate) calls_from: u64,
    pub(crate) last: u64,
    /// The hash of block `last`, or zero while rolled-back blocks are being removed.
    pub(crate) last_hash: B256,
    /// A counter that rises whenever blocks are removed from the top.
    pub(crate) revision: u64,
}

impl Coverage {
    /// Reads the coverage. Returns `None` if the store has no usable index.
    pub(crate) fn read(backend: &dyn Backend) -> Result<Option<Self>, StoreError> {
        if backend.get(Family::KvState, &Key::Version.bytes())?.is_some_and(|found| found == VERSION[..]) {
            Key::Coverage.read::<Self>(backend)?.map(|stored| stored.with_holders(backend)).transpose()
        } else {
            Ok(None)
        }
    }

    /// Excludes the calls of the mint precompile that an earlier version has indexed, so that they are traced again.
    fn with_holders(self, backend: &dyn Backend) -> Result<Self, StoreError> {
        let from = self.calls_from.max(Key::LastWithHolders.read::<u64>(backend)?.map_or(0, |last| last + 1));
        let newest = places(backend, mint::ADDRESS, from..=self.last, Direction::Reverse, 1)?;
        Ok(Self { calls_from: newest.first().map_or(self.calls_from, |(number, _)| number + 1), ..self })
    }

    pub(crate) fn write(&self, batch: &mut Batch) {
        batch.put(Family::KvState, Key::LastWithHolders.bytes(), tables::encode(&self.last));
        batch.put(Family::KvState, Key::Coverage.bytes(), tables::encode(self));
    }

    /// Returns the lowest block from which the index is complete for `scope`.
    pub(crate) const fn first_for(&self, scope: Scope) -> u64 {
        match scope {
            Scope::Transactions => self.first,
            Scope::Calls => self.calls_from,
        }
    }
}

/// Replaces the index by an empty one. The caller adds the coverage.
pub(crate) fn reset(batch: &mut Batch) {
    batch.delete_range(Family::KvState, vec![PREFIX], vec![PREFIX + 1]);
    batch.put(Family::KvState, Key::Version.bytes(), VERSION.to_vec());
}

/// The origin of a contract.
#[derive(Clone, Copy, Debug, PartialEq, Eq, RlpEncodable, RlpDecodable, Serialize)]
pub(crate) struct Creation {
    /// The hash of the transaction.
    pub(crate) hash: B256,
    /// The transaction's sender, or the factory contract.
    pub(crate) creator: Address,
}

/// The index entries of one block.
#[derive(Debug, Default)]
pub(crate) struct Entries {
    /// Addresses, each with the index of a transaction in which it takes part.
    pub(crate) parties: BTreeSet<(Address, u32)>,
    /// Transaction hashes by sender and nonce.
    pub(crate) nonces: BTreeMap<(Address, u64), B256>,
    pub(crate) creations: BTreeMap<Address, Creation>,
}

impl Entries {
    /// Returns the indices of the transactions in which `address` takes part, in ascending order.
    pub(crate) fn indices(&self, address: Address) -> Vec<u32> {
        self.parties.range((address, 0)..=(address, u32::MAX)).map(|(_, index)| *index).collect()
    }

    /// Adds the entries and their undo record to `batch`.
    pub(crate) fn write(&self, batch: &mut Batch, number: u64, hash: B256) {
        let mut keys = Vec::new();
        let mut put = |key: Key, value: Bytes| {
            let key = key.bytes();
            batch.put(Family::KvState, key.clone(), value);
            keys.push(key.into());
        };
        for (address, index) in &self.parties {
            put(Key::Party(*address, number, *index), Bytes::new());
        }
        for ((sender, nonce), tx) in &self.nonces {
            put(Key::Nonce(*sender, *nonce), tables::encode(tx));
        }
        for (contract, creation) in &self.creations {
            put(Key::Creation(*contract), tables::encode(creation));
        }
        if !keys.is_empty() {
            let undo = Undo { number, hash, keys };
            batch.put(Family::KvState, Key::Undo(number).bytes(), tables::encode(&undo));
        }
    }
}

/// The keys of a block's entries. They can be deleted after the block itself was pruned or rolled back.
#[derive(Debug, RlpEncodable, RlpDecodable)]
pub(crate) struct Undo {
    pub(crate) number: u64,
    pub(crate) hash: B256,
    keys: Vec<alloy_primitives::Bytes>,
}

impl Undo {
    /// Reads the first record within `blocks`.
    pub(crate) fn find(
        backend: &dyn Backend,
        blocks: RangeInclusive<u64>,
        direction: Direction,
    ) -> Result<Option<Self>, StoreError> {
        let found = scan(backend, Key::Undo(*blocks.start()), Key::Undo(*blocks.end()), direction, 1)?;
        found.first().map(|(_, value)| tables::decode("the address index", value)).transpose()
    }

    /// Deletes the block's entries and this record.
    pub(crate) fn apply(self, batch: &mut Batch) {
        self.keys.into_iter().for_each(|key| batch.delete(Family::KvState, key.0));
        batch.delete(Family::KvState, Key::Undo(self.number).bytes());
    }
}

fn scan(
    backend: &dyn Backend,
    from: Key,
    to: Key,
    direction: Direction,
    limit: usize,
) -> Result<Vec<(Bytes, Bytes)>, StoreError> {
    let (from, to) = (from.bytes(), to.bytes());
    if from > to {
        return Ok(vec![]);
    }
    backend.scan(Family::KvState, (Bound::Included(&from[..]), Bound::Included(&to[..])), direction, limit)
}

/// Returns the block number and the index of up to `limit` transactions in which `address` takes part.
pub(crate) fn places(
    backend: &dyn Backend,
    address: Address,
    blocks: RangeInclusive<u64>,
    direction: Direction,
    limit: usize,
) -> Result<Vec<(u64, u32)>, StoreError> {
    let (from, to) = (Key::Party(address, *blocks.start(), 0), Key::Party(address, *blocks.end(), u32::MAX));
    let place = |key: &[u8]| {
        let (rest, index) = key.split_last_chunk()?;
        Some((u64::from_be_bytes(*rest.last_chunk()?), u32::from_be_bytes(*index)))
    };
    let places: Option<_> =
        scan(backend, from, to, direction, limit)?.iter().map(|(key, _)| place(key)).collect();
    places.ok_or_else(|| damaged("the address index", &"a key is too short"))
}

/// Looks up a transaction hash by sender and nonce.
pub(crate) fn sent(backend: &dyn Backend, sender: Address, nonce: u64) -> Result<Option<B256>, StoreError> {
    Key::Nonce(sender, nonce).read(backend)
}

/// Looks up the origin of a contract.
pub(crate) fn creation(backend: &dyn Backend, contract: Address) -> Result<Option<Creation>, StoreError> {
    Key::Creation(contract).read(backend)
}

#[cfg(test)]
mod tests {
    use alloy_primitives::hex;
    use baton_storage::backend::Operation;

    use super::*;

    #[test]
    fn the_stored_encoding_is_stable() {
        let (address, hash) = (Address::repeat_byte(0xaa), B256::repeat_byte(0xbb));
        let entries = Entries {
            parties: [(address, 2)].into(),
            nonces: [((address, 3), hash)].into(),
            creations: [(address, Creation { hash, creator: address })].into(),
        };
        let mut batch = Batch::default();
        reset(&mut batch);
        entries.write(&mut batch, 7, hash);
        Coverage { first: 1, calls_from: 5, last: 7, last_hash: hash, revision: 4 }.write(&mut batch);
        let text = |operation: &Operation| match operation {
            Operation::Put(_, one, other) | Operation::DeleteRange(_, one, other) => {
                let text = format!("{} {}", hex::encode(one), hex::encode(other));
                text.replace(&hex::encode(address), "A").replace(&hex::encode(hash), "H")
            }
            Operation::Delete(..) => unreachable!("nothing is undone"),
        };
        let golden = [
            "78 79",
            "7800 01",
            "7870A000000000000000700000002 ",
            "786eA0000000000000003 a0H",
            "7863A f6a0H94A",
            "78750000000000000007 f87d07a0Hf859a27870A0000000000000007000000029e786eA0000000000000003967863A",
            "7802 07",
            "7801 e5010507a0H04",
        ];
        assert_eq!(batch.operations.iter().map(text).collect::<Vec<_>>(), golden);
    }
}
