//! Reads state changes, and refuses those that could halt a chain or corrupt a precompile.

use std::collections::BTreeMap;

use alloy_eips::{eip2935, eip4788, eip7002, eip7251};
use alloy_primitives::{Address, U256};

use super::{Extensions, active};
use crate::rules::chain::GenesisError;
use crate::rules::chain::json::{self, Field, Object};
use crate::rules::genesis::AMSTERDAM_CONTRACTS;
use crate::rules::state_change::{Effects, MAX_FILE_BYTES, Patch, Role, StateChange};
use crate::rules::{deployers, fees, proposer, sender_list};

/// Maximum number of changes in a genesis file. Each takes one of the names that the settings record has room for.
pub(crate) const MAX_CHANGES: usize = 24;

/// Maximum number of accounts, slots and list entries in one change.
const MAX_WRITES: usize = 10_000;

/// Maximum size of one account's code, and of all code in one change, in bytes.
const MAX_CODE_BYTES: usize = 128 << 10;
const MAX_TOTAL_CODE_BYTES: usize = 1 << 20;

/// The first byte that no contract's code may have (EIP-3541).
const RESERVED_PREFIX: u8 = 0xef;

/// The highest address that Ethereum and its rollups reserve for precompiles.
const LAST_STANDARD_PRECOMPILE: u64 = 0x1ff;

/// The address of the mint precompile.
const MINT: u64 = 0xf100;

impl StateChange {
    /// Reads one change. The checks against a chain's other rules run when it is added to the chain.
    ///
    /// # Errors
    ///
    /// Returns an error if the file is malformed or too large, or if the change could halt a chain.
    pub fn read(text: &str) -> Result<Self, GenesisError> {
        let invalid = |rule: String| GenesisError::Invalid { field: "the state change".to_owned(), rule };
        if text.len() > MAX_FILE_BYTES {
            return Err(invalid(format!("the file has {} bytes, and may have {MAX_FILE_BYTES}", text.len())));
        }
        let raw = serde_json::from_str(text);
        let raw = raw.map_err(|error| invalid(format!("it is not valid JSON: {error}")))?;
        change(&Field::at("change", raw))
    }
}

/// Reads `stateChanges`, and returns the changes by height.
pub(super) fn list(field: &Field<'_>) -> Result<Vec<StateChange>, GenesisError> {
    let items = field.list()?;
    if items.len() > MAX_CHANGES {
        return Err(field.invalid(format!("it has {} changes, and may have {MAX_CHANGES}", items.len())));
    }
    let mut changes = items.iter().map(change).collect::<Result<Vec<_>, _>>()?;
    changes.sort_by_key(StateChange::height);
    match changes.windows(2).find(|pair| pair[0].height() == pair[1].height()) {
        Some(pair) => Err(field.invalid(format!("two changes have height {}: keep one", pair[0].height()))),
        None => Ok(changes),
    }
}

/// Checks that each change finds the rules that it refers to.
pub(in crate::rules::chain) fn check(extensions: &Extensions) -> Result<(), GenesisError> {
    for change in extensions.state_changes.iter() {
        let height = change.height();
        let refuse = |rule: String| {
            let rule = format!("the change at height {height} {rule}");
            Err(GenesisError::Refused { field: "config.evolve.stateChanges", rule })
        };
        if height < extensions.from {
            return refuse(format!("must not be below activationHeight, {}", extensions.from));
        }
        let has_list = active(&extensions.sender_list, height).is_some();
        if !change.effects.senders.is_empty() && !has_list {
            return refuse(format!(
                "needs a list of senders, which this chain lacks: remove \"senders\", or add senderListAdmin, \
                 senderListMode and \"senderListActivationHeight\": {height} to the file, under config.evolve"
            ));
        }
        for role in change.effects.admins.keys() {
            let exists = match role {
                Role::Mint => active(&extensions.mint_admin, height).is_some(),
                Role::Parameters => {
                    active(&extensions.fee_rules, height).is_some_and(|rules| rules.admin.is_some())
                }
                Role::Proposer => active(&extensions.proposer_control, height).is_some(),
                Role::Deployers => active(&extensions.deploy_admin, height).is_some(),
                Role::Senders => has_list,
            };
            if !exists {
                return refuse(format!(
                    "replaces {}, which the chain does not have at that height",
                    role.key()
                ));
            }
        }
    }
    Ok(())
}

fn change(field: &Field<'_>) -> Result<StateChange, GenesisError> {
    let mut fields = field.object()?;
    let height = fields.remove("height")?;
    let effects = Effects {
        accounts: optional(&mut fields, "accounts", accounts)?.unwrap_or_default(),
        admins: optional(&mut fields, "admins", admins)?.unwrap_or_default(),
        senders: optional(&mut fields, "senders", senders)?.unwrap_or_default(),
    };
    refuse_unknown(&fields, "height, accounts, admins, senders")?;
    let height = height.ok_or_else(|| field.invalid("it needs a height"))?;
    let number = height.number::<u64>()?;
    if number == 0 {
        return Err(height.invalid("it must be above 0, because block 0 is not executed"));
    }
    if effects == Effects::default() {
        return Err(field.invalid("it changes nothing: add accounts, admins or senders"));
    }
    let patches = effects.accounts.values();
    let writes = effects.senders.len() + patches.clone().map(|patch| 1 + patch.storage.len()).sum::<usize>();
    if writes > MAX_WRITES {
        return Err(
            field.invalid(format!("it has {writes} accounts, slots and senders, and may have {MAX_WRITES}"))
        );
    }
    let bytes: usize = patches.filter_map(|patch| patch.code.as_ref()).map(|code| code.len()).sum();
    if bytes > MAX_TOTAL_CODE_BYTES {
        return Err(
            field.invalid(format!("it has {bytes} bytes of code, and may have {MAX_TOTAL_CODE_BYTES}"))
        );
    }
    Ok(StateChange::new(number, effects))
}

fn optional<'a, T>(
    fields: &mut Object<'a>,
    name: &str,
    read: impl FnOnce(&Field<'a>) -> Result<T, GenesisError>,
) -> Result<Option<T>, GenesisError> {
    fields.remove(name)?.filter(|field| !field.is_null()).map(|field| read(&field)).transpose()
}

fn refuse_unknown(fields: &Object<'_>, known: &str) -> Result<(), GenesisError> {
    match fields.fields().next() {
        Some((_, field)) => Err(field.invalid(format!("unknown key: this version of baton knows {known}"))),
        None => Ok(()),
    }
}

/// Parses an address. A change is written in a hurry and cannot be undone, so a mixed-case one needs its checksum.
fn address(text: &str, field: &Field<'_>) -> Result<Address, GenesisError> {
    let address =
        json::fixed(text).map(Address).ok_or_else(|| field.invalid("an address has 40 hex digits"))?;
    let digits = &text[text.len() - 40..];
    let is_mixed = digits != digits.to_lowercase() && digits != digits.to_uppercase();
    if is_mixed && !address.to_checksum(None).ends_with(digits) {
        return Err(field.invalid("the address has a wrong checksum (EIP-55): check it for a typo"));
    }
    Ok(address)
}

fn nonzero_address(field: &Field<'_>) -> Result<Address, GenesisError> {
    let address = address(&field.text().unwrap_or_default(), field)?;
    if address.is_zero() { Err(field.invalid("it must not be the zero address")) } else { Ok(address) }
}

/// Returns whether every block calls this account, or a precompile owns it.
fn is_reserved(address: Address) -> bool {
    let number = u64::try_from(U256::from_be_slice(address.as_slice())).unwrap_or(u64::MAX);
    let others = [
        eip4788::SYSTEM_ADDRESS,
        eip4788::BEACON_ROOTS_ADDRESS,
        eip2935::HISTORY_STORAGE_ADDRESS,
        eip7002::WITHDRAWAL_REQUEST_PREDEPLOY_ADDRESS,
        eip7251::CONSOLIDATION_REQUEST_PREDEPLOY_ADDRESS,
        proposer::PRECOMPILE,
        deployers::PRECOMPILE,
        fees::PRECOMPILE,
        sender_list::PRECOMPILE,
    ];
    (1..=LAST_STANDARD_PRECOMPILE).contains(&number)
        || number == MINT
        || others.contains(&address)
        || AMSTERDAM_CONTRACTS.iter().any(|(contract, _)| *contract == address)
}

fn accounts(field: &Field<'_>) -> Result<BTreeMap<Address, Patch>, GenesisError> {
    let mut accounts = BTreeMap::new();
    for (key, field) in field.object()?.fields() {
        let address = address(key, &field)?;
        if is_reserved(address) {
            return Err(
                field.invalid("a precompile or system contract cannot be changed: that could halt the chain")
            );
        }
        if accounts.insert(address, patch(&field)?).is_some() {
            return Err(field.invalid("the account appears twice"));
        }
    }
    Ok(accounts)
}

fn patch(field: &Field<'_>) -> Result<Patch, GenesisError> {
    let mut fields = field.object()?;
    let patch = Patch {
        code: optional(&mut fields, "code", code)?.map(Into::into),
        balance: optional(&mut fields, "balance", balance)?,
        storage: optional(&mut fields, "storage", storage)?.unwrap_or_default(),
    };
    refuse_unknown(&fields, "code, balance, storage")?;
    if patch == Patch::default() {
        return Err(field.invalid("it changes nothing: add code, balance or storage"));
    }
    Ok(patch)
}

/// Refuses an empty string, which a script writes if its variable is unset.
fn require_text(field: &Field<'_>, remedy: &str) -> Result<(), GenesisError> {
    if field.text().is_some_and(|text| text.is_empty()) {
        return Err(field.invalid(format!("it is empty: {remedy}")));
    }
    Ok(())
}

fn code(field: &Field<'_>) -> Result<Vec<u8>, GenesisError> {
    require_text(field, "write \"0x\" to remove the code")?;
    let code = field.bytes()?;
    if code.len() > MAX_CODE_BYTES {
        return Err(field.invalid(format!("it has {} bytes, and may have {MAX_CODE_BYTES}", code.len())));
    }
    if code.first() == Some(&RESERVED_PREFIX) {
        return Err(field.invalid("code must not begin with 0xef (EIP-3541)"));
    }
    Ok(code)
}

/// Reads a balance. It has at most 128 bits, so that no sum of balances overflows.
fn balance(field: &Field<'_>) -> Result<U256, GenesisError> {
    require_text(field, "write \"0\" to remove the balance")?;
    field.number::<u128>().map(U256::from)
}

fn storage(field: &Field<'_>) -> Result<BTreeMap<U256, U256>, GenesisError> {
    // Without the prefix, "10" could be meant as a decimal number.
    let word = |text: &str| json::short_word(text).filter(|_| text.starts_with("0x"));
    let mut slots = BTreeMap::new();
    for (key, field) in field.object()?.fields() {
        let (Some(slot), Some(value)) = (word(key), word(&field.text().unwrap_or_default())) else {
            return Err(field.invalid("a slot and its value are strings with 0x and at most 64 hex digits"));
        };
        if slots.insert(U256::from_be_slice(&slot), U256::from_be_slice(&value)).is_some() {
            return Err(field.invalid("the slot appears twice"));
        }
    }
    Ok(slots)
}

fn admins(field: &Field<'_>) -> Result<BTreeMap<Role, Address>, GenesisError> {
    let mut fields = field.object()?;
    let mut admins = BTreeMap::new();
    for role in Role::ALL {
        if let Some(admin) = optional(&mut fields, role.key(), nonzero_address)? {
            admins.insert(role, admin);
        }
    }
    refuse_unknown(&fields, &Role::ALL.map(Role::key).join(", "))?;
    Ok(admins)
}

fn senders(field: &Field<'_>) -> Result<BTreeMap<Address, bool>, GenesisError> {
    let mut fields = field.object()?;
    let mut senders = BTreeMap::new();
    for (key, is_listed) in [("add", true), ("remove", false)] {
        for item in optional(&mut fields, key, Field::list)?.unwrap_or_default() {
            if senders.insert(nonzero_address(&item)?, is_listed).is_some() {
                return Err(item.invalid("the address appears twice"));
            }
        }
    }
    refuse_unknown(&fields, "add, remove")?;
    Ok(senders)
}
