//! Storage layout and record encodings of the EVM engine.
//!
//! The engine uses the four column families that the store reserves for engines:
//!
//! - `KvState`: current and historical state, blocks, receipts and indexes, including those of the JSON-RPC
//!   server
//! - `KvTree`: trie nodes
//! - `KvUndo`: the accounts and slots that each block changed, and [trie checkpoints](super::checkpoints)
//! - `KvMeta`: the engine's progress, such as its last executed block (`Head`)

use alloy_consensus::Header;
use alloy_primitives::{Address, B256, Log, U256};
use alloy_rlp::{Decodable, Encodable, RlpDecodable, RlpEncodable};
use alloy_trie::{EMPTY_ROOT_HASH, KECCAK_EMPTY, Nibbles, TrieAccount};
use baton_storage::StoreError;
use bytes::Bytes;

/// A key in `Family::KvState`.
#[derive(Clone, Copy, Debug)]
pub enum Key {
    /// The current value of an account.
    Account(Address),
    /// The current value of a storage slot.
    Slot(Address, U256),
    /// Code by its hash.
    Code(B256),
    /// The value of an account before the given block changed it.
    AccountBefore(Address, u64),
    /// The value of a slot before the given block changed it.
    SlotBefore(Address, U256, u64),
    Block(u64),
    /// The receipts of a block.
    Receipts(u64),
    /// The number of the block with this hash.
    Number(B256),
    /// The location of the transaction with this hash.
    Place(B256),
    /// A mark without a value for a transaction of a pruned block. The key has the first eight bytes of its hash.
    Pruned(B256),
}

impl Key {
    /// Encodes the key.
    #[must_use]
    pub fn bytes(&self) -> Bytes {
        let mut key = Vec::new();
        let mut put = |kind: u8, parts: &[&[u8]]| {
            // `Bytes` needs a second allocation for a vector with spare capacity.
            key.reserve_exact(1 + parts.iter().map(|part| part.len()).sum::<usize>());
            key.push(kind);
            parts.iter().for_each(|part| key.extend_from_slice(part));
        };
        match self {
            Self::Account(address) => put(b'a', &[address.as_slice()]),
            Self::Slot(address, slot) => put(b's', &[address.as_slice(), &slot.to_be_bytes::<32>()]),
            Self::Code(hash) => put(b'c', &[hash.as_slice()]),
            Self::AccountBefore(address, number) => {
                put(b'A', &[address.as_slice(), &number.to_be_bytes()]);
            }
            Self::SlotBefore(address, slot, number) => {
                put(b'S', &[address.as_slice(), &slot.to_be_bytes::<32>(), &number.to_be_bytes()]);
            }
            Self::Block(number) => put(b'b', &[&number.to_be_bytes()]),
            Self::Receipts(number) => put(b'r', &[&number.to_be_bytes()]),
            Self::Number(hash) => put(b'n', &[hash.as_slice()]),
            Self::Place(hash) => put(b't', &[hash.as_slice()]),
            Self::Pruned(hash) => put(b'h', &[&hash[..8]]),
        }
        key.into()
    }
}

/// Returns the key of a trie node in `Family::KvTree`. `owner` is the account whose storage trie holds the
/// node, or `None` for a node of the account trie.
#[must_use]
pub(crate) fn node_key(owner: Option<Address>, path: &Nibbles) -> Bytes {
    let mut key = Vec::with_capacity(owner.map_or(1, |owner| 1 + owner.len()) + path.len());
    match owner {
        None => key.push(b'a'),
        Some(owner) => {
            key.push(b's');
            key.extend_from_slice(owner.as_slice());
        }
    }
    key.extend((0..path.len()).map(|at| path.get_unchecked(at)));
    key.into()
}

/// Returns a corruption error for the record named `what`.
#[must_use]
pub fn damaged(what: &str, error: &dyn std::fmt::Display) -> StoreError {
    StoreError::Corrupt(format!("{what}: {error}"))
}

/// Decodes an RLP record.
///
/// # Errors
///
/// Returns an error that names `what` if the bytes are malformed or have trailing data.
pub fn decode<T: Decodable>(what: &str, mut bytes: &[u8]) -> Result<T, StoreError> {
    let value = T::decode(&mut bytes).map_err(|error| damaged(what, &error))?;
    if bytes.is_empty() { Ok(value) } else { Err(damaged(what, &format!("{} bytes too many", bytes.len()))) }
}

/// Encodes an RLP record.
#[must_use]
pub fn encode(value: &impl Encodable) -> Bytes {
    alloy_rlp::encode(value).into()
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Account {
    /// Number of transactions sent or contracts created.
    pub nonce: u64,
    /// Balance in wei.
    pub balance: U256,
    pub storage_root: B256,
    pub code_hash: B256,
}

impl Account {
    /// An account without code and storage.
    pub const EMPTY: Self =
        Self { nonce: 0, balance: U256::ZERO, storage_root: EMPTY_ROOT_HASH, code_hash: KECCAK_EMPTY };

    /// Encodes the account as a leaf of the account trie.
    #[must_use]
    pub fn leaf(&self) -> Vec<u8> {
        alloy_rlp::encode(self.in_trie())
    }

    /// Converts the account to Ethereum's standard trie representation.
    #[must_use]
    pub(crate) const fn in_trie(&self) -> TrieAccount {
        TrieAccount::new(self.nonce, self.balance, self.storage_root, self.code_hash)
    }

    /// Decodes an account that was encoded by `Account::bytes`. Returns `None` for empty input.
    ///
    /// # Errors
    ///
    /// Returns an error if the record is malformed.
    pub(crate) fn read(bytes: &[u8]) -> Result<Option<Self>, StoreError> {
        if bytes.is_empty() {
            return Ok(None);
        }
        let slim: SlimAccount = decode("an account", bytes)?;
        let hash = |bytes: &[u8], empty: B256| match bytes.len() {
            0 => Ok(empty),
            32 => Ok(B256::from_slice(bytes)),
            other => Err(damaged("an account", &format!("a hash of {other} bytes"))),
        };
        Ok(Some(Self {
            nonce: slim.nonce,
            balance: slim.balance,
            storage_root: hash(&slim.storage_root, EMPTY_ROOT_HASH)?,
            code_hash: hash(&slim.code_hash, KECCAK_EMPTY)?,
        }))
    }

    /// Encodes the account for storage, omitting the hashes of empty storage and empty code.
    #[must_use]
    pub(crate) fn bytes(&self) -> Bytes {
        let hash = |hash: B256, empty: B256| {
            if hash == empty {
                Default::default()
            } else {
                alloy_primitives::Bytes::copy_from_slice(hash.as_slice())
            }
        };
        encode(&SlimAccount {
            nonce: self.nonce,
            balance: self.balance,
            storage_root: hash(self.storage_root, EMPTY_ROOT_HASH),
            code_hash: hash(self.code_hash, KECCAK_EMPTY),
        })
    }
}

#[derive(RlpEncodable, RlpDecodable)]
struct SlimAccount {
    nonce: u64,
    balance: U256,
    storage_root: alloy_primitives::Bytes,
    code_hash: alloy_primitives::Bytes,
}

/// Encodes a slot value without leading zeros. Zero becomes an empty byte string.
#[must_use]
pub(crate) fn slot_bytes(value: U256) -> Bytes {
    Bytes::from(value.to_be_bytes_trimmed_vec())
}

/// Decodes the output of `slot_bytes`.
///
/// # Errors
///
/// Returns an error if the input is longer than 32 bytes.
pub(crate) fn read_slot(bytes: &[u8]) -> Result<U256, StoreError> {
    U256::try_from_be_slice(bytes).ok_or_else(|| damaged("a storage slot", &"it is too long"))
}

/// An executed block.
#[derive(Clone, Debug, PartialEq, Eq, RlpEncodable, RlpDecodable)]
pub struct BlockRecord {
    /// The Ethereum header.
    pub header: Header,
    pub hash: B256,
    /// Hash of the Baton header at the same height. Zero for the genesis.
    pub chain_hash: B256,
    /// The position of each executed transaction in the Baton block. Skipped transactions are not listed.
    pub included: Vec<u64>,
    /// Hashes of the executed transactions.
    pub txs: Vec<B256>,
    /// Senders of the executed transactions.
    pub senders: Vec<Address>,
    /// Size of the RLP-encoded Ethereum block, in bytes.
    pub size: u64,
}

/// A stored receipt, without the fields that can be derived from the transaction.
#[derive(Clone, Debug, PartialEq, Eq, RlpEncodable, RlpDecodable)]
pub struct ReceiptRecord {
    /// The EIP-2718 transaction type.
    pub kind: u8,
    /// Whether the transaction succeeded.
    pub success: bool,
    /// Gas used in the block up to and including this transaction.
    pub cumulative_gas_used: u64,
    pub logs: Vec<Log>,
}

/// The location of an executed transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, RlpEncodable, RlpDecodable)]
pub struct PlaceRecord {
    /// The block number.
    pub number: u64,
    /// Index among the block's executed transactions.
    pub index: u64,
}

/// The accounts and slots that a block changed. Their previous values are stored under `Key::AccountBefore`
/// and `Key::SlotBefore`.
#[derive(Clone, Debug, Default, PartialEq, Eq, RlpEncodable, RlpDecodable)]
pub struct UndoRecord {
    pub accounts: Vec<Address>,
    pub slots: Vec<SlotName>,
}

/// Identifies a storage slot of an account.
#[derive(Clone, Copy, Debug, PartialEq, Eq, RlpEncodable, RlpDecodable)]
pub struct SlotName {
    pub address: Address,
    pub slot: U256,
}

/// The engine's stored progress, and the identity of its chain.
#[derive(Clone, Debug, PartialEq, Eq, RlpEncodable, RlpDecodable)]
pub struct Head {
    /// The chain id from Baton's genesis.
    pub chain_id: String,
    /// Fingerprint of the Ethereum genesis.
    pub genesis: B256,
    /// Hash of the fork rules up to the last executed block.
    pub rules: B256,
    /// The last executed block.
    pub number: u64,
    /// The last final block.
    pub finalized: u64,
    /// The oldest block whose state is retained.
    pub oldest: u64,
}
