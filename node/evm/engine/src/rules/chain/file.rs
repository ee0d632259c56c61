//! Parses a genesis file as geth does.
//!
//! Wherever this reader and the legacy reader both accept a file, they produce the same chain and the same
//! fingerprint. An optional field therefore stays `None` unless the file has it under its exact name.

use std::collections::BTreeMap;

use alloy_eips::eip7840::BlobParams;
use alloy_genesis::{ChainConfig, Genesis, GenesisAccount};
use alloy_primitives::{Address, B256, U256};

use super::json::{self, Field, Object};
use super::{GenesisError, INITIAL_BASE_FEE, extensions};
use crate::rules::genesis::safe::{self, SafeCreation};

/// The field of `config` that selects the legacy reader.
const LEGACY_FIELD: &str = "legacyReading";

/// Instruction for a legacy reading that no value of a field can express.
pub(super) const USE_LEGACY: &str = "add \"legacyReading\": true to \"config\" and change nothing else";

/// Forks up to London. They apply from block 0.
const EARLY_FORKS: [&str; 12] = [
    "homesteadBlock",
    "daoForkBlock",
    "eip150Block",
    "eip155Block",
    "eip158Block",
    "eip170Block",
    "byzantiumBlock",
    "constantinopleBlock",
    "petersburgBlock",
    "istanbulBlock",
    "muirGlacierBlock",
    "berlinBlock",
];

/// Fields of `config` that geth knows, and that have no effect on a chain without mining.
const WITHOUT_EFFECT: [&str; 6] =
    ["daoForkSupport", "arrowGlacierBlock", "grayGlacierBlock", "mergeNetsplitBlock", "ethash", "clique"];

/// Forks that have an entry in `blobSchedule`.
const BLOB_FORKS: [&str; 8] = ["cancun", "prague", "osaka", "bpo1", "bpo2", "bpo3", "bpo4", "bpo5"];

/// The result of parsing a file.
pub(super) enum Parsed {
    /// The genesis, and the paths of the fields that were ignored.
    Genesis(Box<Genesis>, Vec<String>),
    /// The file selects the legacy reader.
    Legacy,
}

/// Parses a file. Fails on malformed fields, and on fields that geth and the legacy reader read differently.
pub(super) fn parse(text: &str) -> Result<Parsed, GenesisError> {
    let (mut file, mut ignored) = (Field::root(text)?, vec![]);
    let config = file.any_case("config", Field::object)?;
    let mut config = config.ok_or_else(|| invalid("config", "the field is missing"))?;
    if config.any_case(LEGACY_FIELD, Field::boolean)? == Some(true) {
        return Ok(Parsed::Legacy);
    }
    file.require("gasLimit")?;
    file.require("alloc")?;
    if file.any_case("gasUsed", Field::number::<u64>)?.is_some_and(|gas| gas != 0) {
        let rule = "it must be 0, because block 0 has no transactions. Earlier versions of Baton read any \
                    value as 0";
        return Err(invalid("gasUsed", rule));
    }
    let timestamp = file.exact("timestamp", Some(0), Field::number)?.unwrap_or(0);
    let no_accounts = Some(BTreeMap::new());
    let genesis = Genesis {
        config: chain_config(config, timestamp, &mut ignored)?,
        nonce: file.exact("nonce", Some(0), Field::number)?.unwrap_or(0),
        timestamp,
        extra_data: file.exact("extraData", Some(vec![]), Field::bytes)?.unwrap_or_default().into(),
        gas_limit: file.exact("gasLimit", Some(0), Field::number)?.unwrap_or(0),
        difficulty: file.exact("difficulty", Some(U256::ZERO), Field::number)?.unwrap_or_default(),
        mix_hash: file.exact("mixHash", Some(B256::ZERO), Field::fixed)?.unwrap_or_default(),
        coinbase: file.exact("coinbase", Some(Address::ZERO), address)?.unwrap_or_default(),
        alloc: file
            .exact("alloc", no_accounts, |field| accounts_in(&field.object()?, &mut ignored))?
            .unwrap_or_default(),
        base_fee_per_gas: file.exact("baseFeePerGas", Some(INITIAL_BASE_FEE.into()), Field::number)?,
        excess_blob_gas: file.exact("excessBlobGas", Some(0), Field::number)?,
        blob_gas_used: file.exact("blobGasUsed", Some(0), Field::number)?,
        slot_number: file.exact("slotNumber", Some(0), Field::number)?,
        number: file.exact("number", Some(0), Field::number)?,
        parent_hash: file.exact("parentHash", Some(B256::ZERO), Field::fixed)?,
    };
    file.finish(&mut ignored);
    Ok(Parsed::Genesis(Box::new(genesis), ignored))
}

fn invalid(field: &str, rule: &str) -> GenesisError {
    GenesisError::Invalid { field: field.to_owned(), rule: rule.to_owned() }
}

fn address(field: &Field<'_>) -> Result<Address, GenesisError> {
    field.fixed().map(Address)
}

fn chain_config(
    mut fields: Object<'_>,
    timestamp: u64,
    ignored: &mut Vec<String>,
) -> Result<ChainConfig, GenesisError> {
    fields.require("chainId")?;
    refuse_unsupported(&mut fields, timestamp)?;
    let passed = fields.any_case("terminalTotalDifficultyPassed", Field::boolean)?;
    let schedule = fields.exact("blobSchedule", None, |field| blob_schedule(field, ignored))?;
    let mut config = ChainConfig {
        chain_id: fields.exact("chainId", Some(1), Field::number)?.unwrap_or(1),
        london_block: fields.any_case("londonBlock", Field::number)?,
        terminal_total_difficulty: fields.any_case("terminalTotalDifficulty", Field::number)?,
        terminal_total_difficulty_passed: passed.unwrap_or(false),
        shanghai_time: fields.any_case("shanghaiTime", Field::number)?,
        cancun_time: fields.any_case("cancunTime", Field::number)?,
        prague_time: fields.exact("pragueTime", None, Field::number)?,
        osaka_time: fields.exact("osakaTime", None, Field::number)?,
        bpo1_time: fields.exact("bpo1Time", None, Field::number)?,
        bpo2_time: fields.exact("bpo2Time", None, Field::number)?,
        bpo3_time: fields.exact("bpo3Time", None, Field::number)?,
        bpo4_time: fields.exact("bpo4Time", None, Field::number)?,
        bpo5_time: fields.exact("bpo5Time", None, Field::number)?,
        amsterdam_time: fields.any_case("amsterdamTime", Field::number)?,
        bogota_time: fields.any_case("bogotaTime", Field::number)?,
        deposit_contract_address: fields.exact("depositContractAddress", Some(Address::ZERO), address)?,
        blob_schedule: schedule.unwrap_or_default(),
        ..ChainConfig::default()
    };
    // `Chain::new` reads the parsed value, in which a repeated key no longer shows.
    if let Some(field) = fields.remove("evolve")? {
        extensions::parse::read(&field)?;
        config.extra_fields.insert("evolve".to_owned(), field.value()?);
    }
    if let Some(field) = fields.remove(safe::FIELD)? {
        let value = field.value()?;
        serde_json::from_value::<SafeCreation>(value.clone())
            .map_err(|error| field.invalid(error.to_string()))?;
        config.extra_fields.insert(safe::FIELD.to_owned(), value);
    }
    for name in WITHOUT_EFFECT {
        fields.any_case(name, |_| Ok(()))?;
    }
    fields.finish(ignored);
    Ok(config)
}

/// Refuses forks that geth would schedule and that the legacy reader disregards.
fn refuse_unsupported(fields: &mut Object<'_>, timestamp: u64) -> Result<(), GenesisError> {
    let at_most = |limit: u64| {
        move |field: &Field<'_>| {
            if field.number::<u64>()? <= limit {
                Ok(())
            } else {
                Err(field.invalid("it must be 0: every version of Baton applies this fork from block 0"))
            }
        }
    };
    for name in EARLY_FORKS {
        fields.any_case(name, at_most(0))?;
    }
    fields.any_case("eip170Time", at_most(timestamp))?;
    let rule = "not supported: remove the field, which earlier versions of Baton ignore";
    fields.any_case("binaryTrieTime", |field| Err::<(), _>(field.invalid(rule)))?;
    Ok(())
}

fn blob_schedule(
    field: &Field<'_>,
    ignored: &mut Vec<String>,
) -> Result<BTreeMap<String, BlobParams>, GenesisError> {
    let (mut forks, mut schedule) = (field.object()?, BTreeMap::new());
    for fork in BLOB_FORKS {
        if let Some(params) = forks.exact(fork, None, |field| blob_params(field, ignored))? {
            schedule.insert(fork.to_owned(), params);
        }
    }
    forks.finish(ignored);
    Ok(schedule)
}

fn blob_params(field: &Field<'_>, ignored: &mut Vec<String>) -> Result<BlobParams, GenesisError> {
    let mut fields = field.object()?;
    let target = fields.any_case("target", Field::number)?.unwrap_or(0);
    let max = fields.any_case("max", Field::number)?.unwrap_or(0);
    let update_fraction = fields.any_case("baseFeeUpdateFraction", Field::number)?.unwrap_or(0);
    if update_fraction == 0 || target > max {
        return Err(field.invalid("baseFeeUpdateFraction must be above 0, and target at most max"));
    }
    fields.finish(ignored);
    Ok(BlobParams {
        target_blob_count: target,
        max_blob_count: max,
        max_blobs_per_tx: max,
        update_fraction,
        ..BlobParams::cancun()
    })
}

pub(super) fn accounts_in(
    entries: &Object<'_>,
    ignored: &mut Vec<String>,
) -> Result<BTreeMap<Address, GenesisAccount>, GenesisError> {
    // Insertions leave a third of a map unused, whereas `append` fills its nodes.
    let (mut accounts, mut recent) = (BTreeMap::new(), BTreeMap::new());
    for (key, field) in entries.fields() {
        let address = json::fixed(key).map(Address);
        let address = address.ok_or_else(|| field.invalid("an address has 40 hex digits"))?;
        if recent.insert(address, account(&field, ignored)?).is_some() || accounts.contains_key(&address) {
            ignored.push(format!("an earlier entry for alloc.{key}"));
        }
        if recent.len() > accounts.len() / 8 {
            accounts.append(&mut recent);
        }
    }
    accounts.append(&mut recent);
    Ok(accounts)
}

fn account(field: &Field<'_>, ignored: &mut Vec<String>) -> Result<GenesisAccount, GenesisError> {
    let mut fields = field.object()?;
    fields.require("balance")?;
    let account = GenesisAccount {
        balance: fields.any_case("balance", Field::number)?.unwrap_or_default(),
        nonce: fields.any_case("nonce", Field::number)?,
        code: fields.any_case("code", Field::bytes)?.map(Into::into),
        storage: fields.any_case("storage", storage)?,
        // The key has no effect on the state, but a well-formed one is part of the fingerprint.
        private_key: fields.any_case("secretKey", |field| Ok(field.fixed().ok()))?.flatten(),
    };
    fields.finish(ignored);
    Ok(account)
}

fn storage(field: &Field<'_>) -> Result<BTreeMap<B256, B256>, GenesisError> {
    let mut entries = Vec::new();
    for (key, field) in field.object()?.fields() {
        let slot = json::short_word(key);
        let slot = slot.ok_or_else(|| field.invalid("a slot has 0x and at most 64 hex digits"))?;
        entries.push((slot, field.word()?));
    }
    // Collecting sorts once, which is several times faster than insertions. It keeps any of a slot's entries.
    let padded = || entries.iter().map(|(slot, value)| (B256::left_padding_from(slot), *value));
    let mut slots: BTreeMap<B256, B256> = padded().collect();
    if slots.len() == entries.len() {
        return Ok(slots);
    }
    slots.extend(padded());
    let mut by_spelling = BTreeMap::new();
    by_spelling.extend(entries);
    // A slot can appear twice with different padding. geth uses the last entry in the file, and the legacy
    // reader the last in the byte order of the spellings.
    let mut legacy = BTreeMap::new();
    for (slot, value) in by_spelling {
        legacy.insert(B256::left_padding_from(&slot), value);
    }
    match slots.iter().zip(legacy.values()).find(|((_, geth), legacy)| geth != legacy) {
        None => Ok(slots),
        Some(((slot, geth), legacy)) => Err(GenesisError::Ambiguous {
            field: field.path().to_owned(),
            cause: format!("slot {slot} appears twice"),
            geth: format!("keep only the value {geth}"),
            legacy: format!("keep only the value {legacy}"),
        }),
    }
}
