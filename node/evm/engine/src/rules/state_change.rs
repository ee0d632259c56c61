//! A change of state at a height: code, balances, slots, admins and entries of the list of senders.
//!
//! `file -> baton chain accept -> amendment in the log -> the block's header -> execution`.
//! A genesis can have changes too. `chain/extensions/changes.rs` reads a change, and `execution/state_change.rs` applies it before the block's system
//! calls. See `docs/adr/0104-answer-to-an-exploit.md`.

use std::collections::BTreeMap;
use std::fmt;

use alloy_primitives::utils::format_ether;
use alloy_primitives::{Address, B256, Bytes, Keccak256, U256, keccak256};
use serde_json::{Value, json};

/// Maximum size of a file with one change, in bytes.
pub const MAX_FILE_BYTES: usize = 4 << 20;

/// The key of a change among the rules that nodes compare.
pub(crate) const RULE: &str = "stateChange";

/// An admin that a change can replace. The discriminants are part of the change's hash.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Role {
    Mint = 0,
    Parameters = 1,
    Proposer = 2,
    Deployers = 3,
    Senders = 4,
}

impl Role {
    pub(crate) const ALL: [Self; 5] =
        [Self::Mint, Self::Parameters, Self::Proposer, Self::Deployers, Self::Senders];

    /// Returns the key that names the admin, in a change and in `config.evolve`.
    pub(crate) const fn key(self) -> &'static str {
        match self {
            Self::Mint => "mintAdmin",
            Self::Parameters => "parameterAdmin",
            Self::Proposer => "proposerControlAdmin",
            Self::Deployers => "deployAllowlistAdmin",
            Self::Senders => "senderListAdmin",
        }
    }
}

/// New values for parts of an account.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Patch {
    pub(crate) code: Option<Bytes>,
    /// In wei.
    pub(crate) balance: Option<U256>,
    pub(crate) storage: BTreeMap<U256, U256>,
}

/// The effects of a change.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Effects {
    pub(crate) accounts: BTreeMap<Address, Patch>,
    pub(crate) admins: BTreeMap<Role, Address>,
    /// Whether each account is on the list of senders afterwards.
    pub(crate) senders: BTreeMap<Address, bool>,
}

/// One value that a change sets.
#[derive(Clone, Debug)]
pub(crate) enum Entry {
    Code(Address, Bytes),
    Balance(Address, U256),
    /// An account, a slot, and its value.
    Slot(Address, U256, U256),
    Admin(Role, Address),
    /// An account, and whether it is on the list of senders.
    Sender(Address, bool),
}

impl fmt::Display for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Code(address, code) => write!(f, "{address}: {}", show_code(code)),
            Self::Balance(address, wei) => write!(f, "{address}: balance {}", show_wei(*wei)),
            Self::Slot(address, slot, value) => write!(f, "{address}: slot {slot:#x} = {value:#x}"),
            Self::Admin(role, admin) => write!(f, "{}: {admin}", role.key()),
            Self::Sender(account, true) => write!(f, "list of senders: add {account}"),
            Self::Sender(account, false) => write!(f, "list of senders: remove {account}"),
        }
    }
}

pub(crate) fn show_code(code: &[u8]) -> String {
    if code.is_empty() {
        return "no code".to_owned();
    }
    format!("code of {} bytes, hash {}", code.len(), keccak256(code))
}

pub(crate) fn show_wei(wei: U256) -> String {
    format!("{wei} wei ({} coins)", format_ether(wei).trim_end_matches('0').trim_end_matches('.'))
}

/// A valid change of state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StateChange {
    height: u64,
    hash: B256,
    pub(crate) effects: Effects,
}

impl StateChange {
    pub(crate) fn new(height: u64, effects: Effects) -> Self {
        Self { height, hash: hash(height, &effects), effects }
    }

    /// Returns the block that begins with this change.
    #[must_use]
    pub const fn height(&self) -> u64 {
        self.height
    }

    /// Returns the hash of the height and the effects. It does not depend on the file's spelling.
    #[must_use]
    pub const fn hash(&self) -> B256 {
        self.hash
    }

    pub(crate) fn entries(&self) -> Vec<Entry> {
        let mut entries = Vec::new();
        for (&address, patch) in &self.effects.accounts {
            entries.extend(patch.code.clone().map(|code| Entry::Code(address, code)));
            entries.extend(patch.balance.map(|wei| Entry::Balance(address, wei)));
            entries.extend(patch.storage.iter().map(|(slot, value)| Entry::Slot(address, *slot, *value)));
        }
        let Effects { admins, senders, .. } = &self.effects;
        entries.extend(admins.iter().map(|(role, admin)| Entry::Admin(*role, *admin)));
        entries.extend(senders.iter().map(|(account, is_listed)| Entry::Sender(*account, *is_listed)));
        entries
    }

    /// Returns one line per effect.
    #[must_use]
    pub fn summary(&self) -> Vec<String> {
        self.entries().iter().map(Entry::to_string).collect()
    }

    /// Returns the change as an element of `config.evolve.stateChanges`. Large numbers are strings.
    #[must_use]
    pub(crate) fn to_json(&self) -> Value {
        let mut change = json!({ "height": self.height });
        for (address, patch) in &self.effects.accounts {
            let account = &mut change["accounts"][address.to_string()];
            if let Some(code) = &patch.code {
                account["code"] = json!(code);
            }
            if let Some(balance) = patch.balance {
                account["balance"] = json!(balance.to_string());
            }
            for (slot, value) in &patch.storage {
                account["storage"][B256::from(*slot).to_string()] = json!(B256::from(*value));
            }
        }
        for (role, admin) in &self.effects.admins {
            change["admins"][role.key()] = json!(admin.to_string());
        }
        for (key, wanted) in [("add", true), ("remove", false)] {
            let entries = self.effects.senders.iter().filter(|(_, is_listed)| **is_listed == wanted);
            let accounts: Vec<String> = entries.map(|(account, _)| account.to_string()).collect();
            if !accounts.is_empty() {
                change["senders"][key] = json!(accounts);
            }
        }
        change
    }
}

/// Hashes one record per effect, each with a tag and a fixed length. Headers hold the result, so **the encoding must
/// never change**.
fn hash(height: u64, effects: &Effects) -> B256 {
    let mut hasher = Keccak256::new();
    let mut record = |tag: u8, address: &Address, value: &[u8]| {
        hasher.update([tag]);
        hasher.update(address);
        hasher.update(value);
    };
    record(b'h', &Address::ZERO, &height.to_be_bytes());
    for (address, patch) in &effects.accounts {
        if let Some(code) = &patch.code {
            record(b'c', address, keccak256(code).as_slice());
        }
        if let Some(balance) = patch.balance {
            record(b'b', address, &balance.to_be_bytes::<32>());
        }
        for (slot, value) in &patch.storage {
            record(b's', address, &[slot.to_be_bytes::<32>(), value.to_be_bytes::<32>()].concat());
        }
    }
    for (role, admin) in &effects.admins {
        record(b'a', admin, &[*role as u8]);
    }
    for (account, is_listed) in &effects.senders {
        record(b'l', account, &[u8::from(*is_listed)]);
    }
    hasher.finalize()
}
