//! Tests of reading genesis files.

mod changes;
mod dumps;
mod extensions;
mod fingerprint;
mod fuzz;
mod halts;

use std::collections::BTreeMap;

use alloy_eips::eip7002::WITHDRAWAL_REQUEST_PREDEPLOY_ADDRESS;
use alloy_evm::eth::eip6110::MAINNET_DEPOSIT_CONTRACT_ADDRESS;
use serde_json::{Value, json};

use super::reading::legacy;
use super::*;
use crate::dev::evnode;
use crate::rules::genesis;

const ACCOUNT: &str = "0xabababababababababababababababababababab";

/// Returns a small file. `top` and `config` are further fields, each followed by a comma.
fn file(top: &str, config: &str, account: &str) -> String {
    format!(
        r#"{{{top} "gasLimit": "0x3938700", "alloc": {{"{ACCOUNT}": {{{account}}}}}, "config": {{{config}
        "chainId": 4242, "londonBlock": 0, "terminalTotalDifficulty": 0, "shanghaiTime": 0, "cancunTime": 0,
        "pragueTime": 0}}}}"#
    )
}

fn with_top(fields: &str) -> String {
    file(fields, "", r#""balance": "0x1""#)
}

fn with_config(fields: &str) -> String {
    file("", fields, r#""balance": "0x1""#)
}

fn with_account(fields: &str) -> String {
    file("", "", fields)
}

/// Returns the small file with `old` replaced by `new`.
fn edited(old: &str, new: &str) -> String {
    assert!(with_top("").contains(old), "{old}");
    with_top("").replace(old, new)
}

fn marked_legacy(text: &str) -> String {
    text.replace(r#""config": {"#, r#""config": {"legacyReading": true,"#)
}

fn account_of(fields: &str) -> GenesisAccount {
    Chain::read(&with_account(fields)).unwrap().genesis.alloc[&ACCOUNT.parse::<Address>().unwrap()].clone()
}

/// Asserts that two readings build the same blocks and pass each other's comparisons.
#[track_caller]
fn assert_same(one: &Chain, other: &Chain, text: &str) {
    let facts = |chain: &Chain| {
        let blobs: Vec<_> = chain.fork_times().into_iter().map(|time| chain.blob_params(time)).collect();
        (chain.fingerprint(), chain.schedule(), chain.forks(), chain.deposit_contract_address(), blobs)
    };
    assert_eq!(facts(one), facts(other), "{text}");
}

/// Asserts that an empty store refuses `text` because of `field`, and returns the message.
#[track_caller]
fn refusal(text: &str, field: &str) -> String {
    let message = Chain::read(text).map(|chain| chain.summary()).expect_err(text).to_string();
    assert!(message.starts_with(&format!("{field}: ")), "{message}");
    message
}

/// Returns files that earlier versions accepted and an empty store refuses, with the field at fault.
fn slips() -> Vec<(String, String)> {
    let code_at = |address: Address| {
        with_account(r#""balance": 0, "code": "0x5f5ffd""#).replace(ACCOUNT, &address.to_string())
    };
    let delegation = format!(r#""balance": 0, "code": "0xef0100{}""#, &ACCOUNT[2..]);
    let osaka =
        r#""osakaTime": 0, "blobSchedule": {"osaka": {"target": 1, "max": 2, "baseFeeUpdateFraction": 9}},"#;
    let slot_twice = r#""balance": 0, "nonce": 1, "storage": {"0x01": "0x0a", "0x0001": "0x0b"}"#;
    let slips = [
        (edited("chainId", "chainID"), "config.chainID"),
        (edited(r#""chainId": 4242,"#, ""), "config.chainId"),
        (edited("4242", r#"4242, "chainid": 5"#), "config.chainid"),
        (edited("gasLimit", "gaslimit"), "gaslimit"),
        (edited(r#""gasLimit": "0x3938700","#, ""), "gasLimit"),
        (edited("0x3938700", "0x0"), "gasLimit"),
        (edited("0x3938700", "20999"), "gasLimit"),
        (edited("0x3938700", "0x8000000000000000"), "gasLimit"),
        (edited("0x3938700", "60_000_000"), "gasLimit"),
        (edited("alloc", "accounts"), "alloc"),
        (edited("alloc", "Alloc"), "Alloc"),
        (edited("pragueTime", "praguetime"), "config.praguetime"),
        (edited("pragueTime", "osakaTime"), "config.osakaTime"),
        (edited(r#""pragueTime": 0"#, r#""pragueTime": 9, "osakaTime": 8"#), "config.osakaTime"),
        (with_top(r#""extradata": "0x1234","#), "extradata"),
        (with_top(r#""timestamp": 1790000000000,"#), "timestamp"),
        (with_top(r#""gasUsed": "0x1","#), "gasUsed"),
        (with_top(r#""baseFeePerGas": "0x10000000000000000","#), "baseFeePerGas"),
        (with_top(r#""basefeepergas": 7,"#), "basefeepergas"),
        (with_config(r#""berlinBlock": 5,"#), "config.berlinBlock"),
        (with_config(r#""eip170Time": 5,"#), "config.eip170Time"),
        (with_config(r#""binaryTrieTime": 5,"#), "config.binaryTrieTime"),
        (file(r#""excessBlobGas": 9000000,"#, osaka, r#""balance": 1"#), "config.blobSchedule.osaka"),
        (code_at(MAINNET_DEPOSIT_CONTRACT_ADDRESS), "config.depositContractAddress"),
    ];
    let mut slips: Vec<_> = slips.into_iter().map(|(text, field)| (text, field.to_owned())).collect();
    let (address, requests): (Address, _) = (ACCOUNT.parse().unwrap(), WITHDRAWAL_REQUEST_PREDEPLOY_ADDRESS);
    slips.extend([
        (with_account(slot_twice), format!("alloc.{ACCOUNT}.storage")),
        (code_at(requests), format!("alloc.{requests}.code")),
        (
            with_account(&delegation).replace(r#""pragueTime": 0"#, r#""pragueTime": 9"#),
            format!("alloc.{address}.code"),
        ),
    ]);
    slips
}

#[test]
fn an_empty_store_refuses_slips_by_field_name() {
    for (text, field) in slips() {
        refusal(&text, &field);
    }
}

#[test]
fn an_existing_chain_keeps_its_reading_with_a_warning() {
    for (text, field) in slips() {
        let reading = Reading::for_existing_chain(&text).unwrap();
        assert_same(&reading.chain, &legacy(&text).unwrap(), &text);
        assert!(matches!(&reading.warnings[..], [warning] if warning.contains(&field)), "{reading:?}");
    }
}

#[test]
fn the_legacy_field_joins_any_existing_chain() {
    for (text, _) in slips() {
        assert_same(&Chain::read(&marked_legacy(&text)).unwrap(), &legacy(&text).unwrap(), &text);
    }
}

/// The legacy reader is a dependency, so its defaults are pinned here.
#[test]
fn the_legacy_reader_keeps_its_defaults() {
    assert_eq!(legacy(&edited("chainId", "chainID")).unwrap().id(), 1);
    assert_eq!(legacy(&edited("gasLimit", "gaslimit")).unwrap().genesis.gas_limit, 0);
    assert_eq!(legacy(&edited("alloc", "Alloc")).unwrap().genesis.alloc, BTreeMap::new());
    assert_eq!(legacy(&with_top(r#""extradata": "0x12","#)).unwrap().genesis.extra_data.len(), 0);
    let fee = with_top(r#""baseFeePerGas": "0x10000000000000000","#);
    assert_eq!(legacy(&fee).unwrap().first_base_fee(), 1_000_000_000);
}

#[test]
fn a_refusal_shows_how_to_write_each_reading() {
    let text = edited("chainId", "chainID");
    assert_eq!(
        refusal(&text, "config.chainID"),
        "config.chainID: geth reads it as \"chainId\", and earlier versions of Baton ignore it. For geth's \
         reading, write only \"chainId\": 4242. To join a chain that an earlier version of Baton began with this \
         file, remove \"chainID\" and write \"chainId\": 1"
    );
    assert_eq!(Chain::read(&with_top("")).unwrap().id(), 4242);
    assert_same(&Chain::read(&edited("4242", "1")).unwrap(), &legacy(&text).unwrap(), &text);

    let text = with_top(r#""extradata": "0x1234","#);
    let message = refusal(&text, "extradata");
    assert!(message.contains(r#""extraData": "0x1234""#) && message.ends_with(r#"remove "extradata""#));
    assert_same(&Chain::read(&with_top("")).unwrap(), &legacy(&text).unwrap(), &text);

    let message = refusal(&edited("0x3938700", "0x0"), "gasLimit");
    assert!(message.contains(r#""gasLimit": 4712388"#) && message.contains("legacyReading"), "{message}");
}

#[test]
fn another_letter_case_is_read_where_it_changes_nothing() {
    let zero = B256::ZERO;
    let text = with_top(&format!(r#""mixhash": "{zero}", "parenthash": "{zero}", "extradata": "0x","#));
    assert_same(&Chain::read(&text).unwrap(), &legacy(&text).unwrap(), &text);
    // The legacy reader refuses these, so no existing chain depends on them.
    for (old, new) in [("londonBlock", "londonblock"), ("config", "Config"), ("balance", "Balance")] {
        let text = edited(old, new);
        assert!(legacy(&text).is_err());
        assert_same(&Chain::read(&text).unwrap(), &Chain::read(&with_top("")).unwrap(), &text);
    }
}

#[test]
fn accounts_are_read_as_other_tools_write_them() {
    let ether = U256::from(10).pow(U256::from(18));
    assert_eq!(account_of(r#""balance": "0x1", "comment": "treasury""#).balance, U256::ONE);
    assert_eq!(
        account_of(r#""balance": 1000000000000000000001"#).balance,
        ether * U256::from(1000) + U256::ONE
    );
    assert_eq!(account_of(&format!(r#""balance": {}"#, U256::MAX)).balance, U256::MAX);
    assert_eq!(account_of(r#""balance": "010""#).balance, U256::from(10));
    assert_eq!(account_of(r#""balance": "0X0A""#).balance, U256::from(10));
    assert_eq!(account_of(r#""balance": "", "nonce": null, "storage": null"#), GenesisAccount::default());
    let account = account_of(r#""balance": 0, "nonce": 1, "storage": {"0x0": "0x1", "10": "0x123"}"#);
    let slots = [(0, 1), (0x10, 0x123)].map(|(slot, value)| (B256::with_last_byte(slot), U256::from(value)));
    assert_eq!(account.storage_slots().collect::<Vec<_>>(), slots);
    let unprefixed = Chain::read(&edited(ACCOUNT, &ACCOUNT[2..])).unwrap();
    assert_same(&unprefixed, &Chain::read(&with_top("")).unwrap(), "");
}

#[test]
fn malformed_values_are_refused_by_their_path() {
    let too_large = format!(r#""balance": "0x1{}""#, "0".repeat(64));
    for (fields, name) in [
        (r#""nonce": 1"#, "balance"),
        (r#""balance": -1"#, "balance"),
        (r#""balance": 1e21"#, "balance"),
        (&too_large, "balance"),
        (r#""balance": 1, "balance": 2"#, "balance"),
        (r#""balance": 1, "nonce": "0x10000000000000000""#, "nonce"),
        (r#""balance": 1, "code": "0x123""#, "code"),
        (r#""balance": 1, "code": "0x0x12""#, "code"),
        (r#""balance": 1, "storage": []"#, "storage"),
        (r#""balance": 1, "storage": {"100": "0x1"}"#, "storage.100"),
        (r#""balance": 1, "storage": {"0x1": 1}"#, "storage.0x1"),
    ] {
        refusal(&with_account(fields), &format!("alloc.{ACCOUNT}.{name}"));
    }
    refusal(&edited(ACCOUNT, "0xab"), "alloc.0xab");
    refusal(&with_top(r#""coinbase": "0x12","#), "coinbase");
    refusal(&with_config(r#""bogotaTime": 0,"#), "config.bogotaTime");
    refusal(&with_config(r#""blobSchedule": {"cancun": {"max": 6}},"#), "config.blobSchedule.cancun");
    assert!(matches!(Chain::read("{\"config\": "), Err(GenesisError::Malformed(_))));
    let neither = Reading::for_existing_chain(&with_account(r#""balance": -1"#));
    assert!(matches!(neither, Err(GenesisError::Invalid { .. })), "{neither:?}");
}

#[test]
fn ignored_fields_and_distant_forks_are_warnings() {
    let text = file(r#""name": "x","#, r#""osakaTme": 5,"#, r#""balance": 1, "comment": """#);
    let warnings = Reading::for_empty_store(&text).unwrap().warnings;
    assert_eq!(warnings, [format!("ignored config.osakaTme, alloc.{ACCOUNT}.comment, name")]);
    let warnings = Reading::for_empty_store(&with_config(r#""osakaTime": 1790000000000,"#)).unwrap().warnings;
    assert_eq!(warnings, ["config.osakaTime is in the year 58692: times are in seconds"]);

    let mut many: Value = serde_json::from_str(&with_top("")).unwrap();
    (0..12).for_each(|number| many[format!("field{number}")] = json!(0));
    assert!(Reading::for_empty_store(&many.to_string()).unwrap().warnings[0].ends_with(" and 2 more"));
    for text in [genesis::new(7, &genesis::dev_accounts()), evnode::genesis()] {
        assert_eq!(Reading::for_empty_store(&text).unwrap().warnings, [""; 0]);
    }
}

#[test]
fn the_summary_shows_what_was_understood() {
    let account = r#""balance": 1500000000000000000, "code": "0x00""#;
    let chain = Chain::read(&file("", r#""osakaTime": 1790000000,"#, account)).unwrap();
    let expected = format!(
        "chain id 4242, gas limit 60000000, base fee 1000000000 wei, timestamp 0 (year 1970), prague from block \
         0, osaka at 1790000000 (year 2026), 1 accounts (1 with code) holding 1.5 ether, tips to {}, \
         fingerprint {}",
        Address::ZERO,
        chain.fingerprint()
    );
    assert_eq!(chain.summary(), expected);
}
