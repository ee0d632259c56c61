//! Turns the flags of `baton init` into the text of an Ethereum genesis.

mod admins;

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use alloy_primitives::Address;
use baton_base::exit::ExitError;
use baton_base::logging::note;
use baton_evm_engine::rules::chain::{Dumps, ImportedAccounts};
use baton_evm_engine::rules::fees::units::{GWEI, parse_address, parse_fee};
use baton_evm_engine::rules::fees::{Change, DEFAULT_GAS_PER_BYTE, PRECOMPILE};
use baton_evm_engine::rules::genesis::standard::{self, Contract};
use baton_evm_engine::rules::genesis::{self, Fund};
use baton_messages::text::{decode, decode_lossy};
use baton_ports::signer::files::read_public;
use flate2::read::GzDecoder;
use serde_json::{Map, Value, json};

use crate::config::{Settings, table};
use crate::init::args::InitArgs;
use crate::init::ethereum::{DEFAULT_MIN_BASE_FEE, EthereumArgs};

/// Maximum size of a file of accounts, in bytes.
const MAX_IMPORT_BYTES: u64 = 256 << 20;

/// The flag that installs Multicall3 and Permit2 from Optimism's package.
pub(super) const CONTRACTS_FLAG: &str =
    r#"--standard-contracts "$(npm pack --silent @eth-optimism/contracts-bedrock@0.17.3)""#;

/// Returns the genesis that the flags describe, for the chain `id`.
pub(super) fn text(settings: &Settings, args: &InitArgs, id: u64) -> Result<String, ExitError> {
    let (of_safe, of_others): (Vec<_>, Vec<_>) =
        args.fund.iter().partition(|fund| admins::safe_amount(fund).is_some());
    let funds = of_others.iter().map(|fund| fund.parse::<Fund>()).collect::<Result<Vec<_>, _>>();
    let mut funds = funds.map_err(invalid("--fund"))?;
    if args.fund_dev_accounts {
        let is_unlisted = |dev: &Fund| funds.iter().all(|fund| fund.address != dev.address);
        let unlisted: Vec<_> = genesis::dev_accounts().into_iter().filter(is_unlisted).collect();
        funds.extend(unlisted);
    }
    let mut file: Value = serde_json::from_str(&genesis::new(id, &funds)).map_err(ExitError::other)?;
    if args.ethereum.amsterdam {
        genesis::add_amsterdam(&mut file, 0);
    }
    let mut holders = import(&mut file["alloc"], &args.ethereum.import_accounts, &funds)?;
    if funds.is_empty() && holders.is_empty() && !begins_free(args)? {
        return Err(ExitError::usage(
            "no account has ether, so no transaction could be paid for: set --fund ADDRESS=ETHER, once per account, or \
             --fund-dev-accounts for the known accounts of development tools",
        ));
    }
    if !args.ethereum.no_standard_contracts {
        let supplied =
            args.ethereum.standard_contracts.as_deref().map(|path| read_contracts(path, id)).transpose()?;
        let built_in = standard::built_in(&settings.value(table::ETH_COIN_SYMBOL));
        for contract in built_in.into_iter().chain(supplied.into_iter().flatten()) {
            install(&mut file["alloc"], &contract);
        }
    }
    let safe = admins::preinstall(&mut file["alloc"], id, args)?;
    admins::fund_safe(&mut file["alloc"], safe.as_ref(), &of_safe)?;
    let mut flags =
        safe.as_ref().map_or_else(|| args.ethereum.clone(), |safe| admins::with_safe(&args.ethereum, safe));
    let configured = configured_recipient(settings).map_err(ExitError::config)?;
    let sender_list = admins::sender_list(&args.ethereum, safe.as_ref())?;
    let min_base_fee = min_base_fee(args)?;
    if min_base_fee.is_some() && flags.min_base_fee.is_none() {
        holders.extend(funds.iter().filter(|fund| !fund.balance.is_zero()).map(|fund| fund.address));
        admins::name_owner(&mut flags, configured, &holders)?;
    }
    add_rules(&mut file, &flags, min_base_fee, configured, sender_list)?;
    if let Some(safe) = safe {
        let initial = fee("--initial-base-fee", flags.initial_base_fee.as_deref())?.unwrap_or(GWEI);
        safe.add_to(&mut file, id, initial.max(min_base_fee.unwrap_or(0)));
    }
    // The precompile keeps its values in this account, so an import could bring another chain's admin.
    let parameters = &file["alloc"][PRECOMPILE.to_string()];
    if flags.parameter_admin.is_some() && !(parameters["code"].is_null() && parameters["storage"].is_null()) {
        return Err(invalid("--import-accounts")(format!(
            "account {PRECOMPILE} holds the values of --parameter-admin: remove it from the file"
        )));
    }
    Ok(serde_json::to_string_pretty(&file).map_err(ExitError::other)? + "\n")
}

/// Returns the value of `evm.fee_recipient`, unless it is empty or zero.
pub(super) fn configured_recipient(settings: &Settings) -> Result<Option<Address>, String> {
    let text = settings.non_empty(table::EVM_FEE_RECIPIENT);
    let address = text.as_deref().map(parse_address).transpose();
    Ok(address
        .map_err(|error| format!("{}: {error}", table::EVM_FEE_RECIPIENT))?
        .filter(|one| !one.is_zero()))
}

fn invalid(flag: &'static str) -> impl Fn(String) -> ExitError {
    move |error| ExitError::usage(format!("{flag}: {error}"))
}

/// Parses an account. The zero address would switch the rule off.
fn account(flag: &'static str, text: &str) -> Result<Address, ExitError> {
    match parse_address(text).map_err(invalid(flag))? {
        Address::ZERO => Err(invalid(flag)("it must not be the zero address".to_owned())),
        address => Ok(address),
    }
}

fn fee(flag: &'static str, text: Option<&str>) -> Result<Option<u64>, ExitError> {
    text.map(parse_fee).transpose().map_err(invalid(flag))
}

fn begins_free(args: &InitArgs) -> Result<bool, ExitError> {
    Ok(fee("--initial-base-fee", args.ethereum.initial_base_fee.as_deref())? == Some(0))
}

/// Returns the minimum base fee, unless the chain is free. A fee deters nobody if the keys of funded accounts are public.
fn min_base_fee(args: &InitArgs) -> Result<Option<u64>, ExitError> {
    Ok(match fee("--min-base-fee", args.ethereum.min_base_fee.as_deref())? {
        Some(0) => None,
        Some(given) => Some(given),
        None if begins_free(args)? || args.fund_dev_accounts => None,
        None => Some(DEFAULT_MIN_BASE_FEE),
    })
}

fn add_rules(
    file: &mut Value,
    args: &EthereumArgs,
    min_base_fee: Option<u64>,
    configured: Option<Address>,
    sender_list: Vec<(&'static str, Value)>,
) -> Result<(), ExitError> {
    let optional = |flag, text: &Option<String>| text.as_deref().map(|text| account(flag, text)).transpose();
    let gas_per_byte = args.gas_per_byte;
    let (admin, sink) = (
        optional("--parameter-admin", &args.parameter_admin)?,
        optional("--base-fee-sink", &args.base_fee_sink)?,
    );
    let fee_recipient =
        optional("--fee-recipient", &args.fee_recipient)?.or(configured.filter(|_| sink.is_none()));
    // Only a gas limit that the admin can change has these bounds.
    let gas_limit = args.gas_limit.filter(|_| admin.is_some());
    Change { gas_limit, min_base_fee, gas_per_byte, fee_recipient }.check().map_err(ExitError::usage)?;
    if let Some(gas) = args.gas_limit {
        file["gasLimit"] = json!(format!("{gas:#x}"));
    }
    if let Some(fee) = fee("--initial-base-fee", args.initial_base_fee.as_deref())?
        .or(min_base_fee.filter(|fee| *fee > GWEI))
    {
        file["baseFeePerGas"] = json!(format!("{fee:#x}"));
    }
    let is_free = file["baseFeePerGas"] == "0x0" && min_base_fee.is_none();
    let deployers = args.deploy_allowlist.iter().map(|text| account("--deploy-allowlist", text));
    let deployers = Some(deployers.collect::<Result<Vec<_>, _>>()?).filter(|list| !list.is_empty());
    let rules = [
        ("minBaseFee", json!(min_base_fee)),
        ("gasPerByte", json!(gas_per_byte)),
        ("freeGas", json!(is_free.then_some(true))),
        ("feeRecipient", json!(fee_recipient)),
        ("parameterAdmin", json!(admin)),
        ("baseFeeSink", json!(sink)),
        ("baseFeeMaxChangeDenominator", json!(args.base_fee_max_change_denominator)),
        ("baseFeeElasticityMultiplier", json!(args.base_fee_elasticity_multiplier)),
        ("contractSizeLimit", json!(args.contract_size_limit)),
        ("deployAllowlist", json!(deployers)),
        ("mintAdmin", json!(optional("--mint-admin", &args.mint_admin)?)),
        ("proposerControlAdmin", json!(optional("--proposer-admin", &args.proposer_admin)?)),
        ("provenRotations", json!(args.proposer_admin.as_ref().map(|_| true))),
        ("pendingRotations", json!(args.proposer_admin.as_ref().map(|_| true))),
    ];
    let given = rules.into_iter().chain(sender_list).filter(|(_, value)| !value.is_null());
    let mut evolve: Map<String, Value> = given.map(|(key, value)| (key.to_owned(), value)).collect();
    if args.evolve || !evolve.is_empty() {
        evolve.insert("strictPrecompiles".to_owned(), json!(true));
        evolve.insert("batchTransactions".to_owned(), json!(args.evolve));
        file["config"]["evolve"] = evolve.into();
    }
    Ok(())
}

/// Refuses two amounts for one account, of which only the last would count.
pub(super) fn refuse_repeated_funds(funds: &[String]) -> Result<(), ExitError> {
    let mut seen = BTreeSet::new();
    let repeated = funds.iter().flat_map(|fund| fund.parse::<Fund>()).find(|fund| !seen.insert(fund.address));
    repeated.map_or(Ok(()), |fund| {
        Err(invalid("--fund")(format!("{} is listed twice: give it one amount", fund.address)))
    })
}

/// Returns whether the flags that give `text` gave `existing`, in this release or in one with other defaults.
pub(super) fn describes(text: &str, existing: &str) -> bool {
    let mut implied: Value = serde_json::from_str(text).unwrap_or_default();
    if let Some(Value::Object(evolve)) = implied.pointer_mut("/config/evolve") {
        evolve.retain(|key, value| key != "batchTransactions" || *value == false);
    }
    let mut proven = implied.clone();
    if let Some(Value::Object(evolve)) = proven.pointer_mut("/config/evolve") {
        evolve.remove("pendingRotations");
    }
    let mut unproven = proven.clone();
    if let Some(Value::Object(evolve)) = unproven.pointer_mut("/config/evolve") {
        evolve.remove("provenRotations");
    }
    let mut earlier = unproven.clone();
    if let Some(Value::Object(evolve)) = earlier.pointer_mut("/config/evolve") {
        evolve.remove("batchTransactions");
        if evolve.contains_key("minBaseFee") {
            evolve.entry("gasPerByte").or_insert(json!(DEFAULT_GAS_PER_BYTE));
        }
    }
    text == existing
        || serde_json::from_str(existing)
            .is_ok_and(|existing: Value| [implied, proven, unproven, earlier].contains(&existing))
}

/// Adds the accounts in these files to `alloc`. Returns those that have a balance.
fn import(alloc: &mut Value, paths: &[PathBuf], funds: &[Fund]) -> Result<BTreeSet<Address>, ExitError> {
    let (mut seen, mut dumps, mut holders) = (BTreeMap::new(), Dumps::default(), BTreeSet::new());
    for path in paths {
        let refuse = |why: String| ExitError::usage(format!("--import-accounts {}: {why}", path.display()));
        for (address, mut account) in read_accounts(path, &mut dumps).map_err(refuse)?.accounts {
            if let Some(fund) = funds.iter().rfind(|fund| fund.address == address) {
                account.balance = fund.balance;
            }
            if !account.balance.is_zero() {
                holders.insert(address);
            }
            let (entry, account) = (&mut alloc[address.to_string()], json!(account));
            if let Some(other) = seen.insert(address, path).filter(|_| *entry != account) {
                return Err(refuse(format!("account {address} differs from that in {}", other.display())));
            }
            if entry.get("code").is_some_and(|code| *code != account["code"]) {
                return Err(refuse(format!("account {address} is a preinstalled contract with other code")));
            }
            *entry = account;
        }
    }
    dumps.check().map_err(|error| ExitError::usage(format!("--import-accounts: {error}")))?;
    Ok(holders)
}

fn read_accounts(path: &Path, dumps: &mut Dumps) -> Result<ImportedAccounts, String> {
    let bytes = read_public(path, MAX_IMPORT_BYTES).map_err(|error| error.to_string())?;
    let text = decode(&bytes).map_err(|error| error.to_string())?;
    let imported = dumps.read(&text).map_err(|error| error.to_string())?;
    if imported.accounts.is_empty() {
        return Err("the file has no accounts".to_owned());
    }
    note(&format!("read {} accounts from {}", imported.accounts.len(), path.display()));
    if let Some(first) = imported.ignored.first() {
        note(&format!("  warning: ignored {} fields, such as {first}", imported.ignored.len()));
    }
    Ok(imported)
}

fn read_contracts(path: &Path, chain_id: u64) -> Result<[Contract; 2], ExitError> {
    let refuse = |why: String| ExitError::usage(format!("--standard-contracts {}: {why}", path.display()));
    standard::supplied(&read_package(path).map_err(refuse)?, chain_id)
        .map_err(|error| refuse(format!("{error}; see docs/ethereum/genesis.md for a source")))
}

/// Reads a text file or an npm package. A package has binary parts, and the callers verify code by its hash.
fn read_package(path: &Path) -> Result<Vec<u8>, String> {
    let bytes = read_public(path, MAX_IMPORT_BYTES).map_err(|error| error.to_string())?;
    let bytes = unpacked(bytes).map_err(|error| error.to_string())?;
    Ok(decode_lossy(&bytes).into_owned().into_bytes())
}

/// Decompresses gzip up to the size limit, and returns other bytes unchanged. A tar archive holds its files verbatim.
fn unpacked(bytes: Vec<u8>) -> io::Result<Vec<u8>> {
    if !bytes.starts_with(&[0x1f, 0x8b]) {
        return Ok(bytes);
    }
    let mut text = Vec::new();
    GzDecoder::new(&bytes[..]).take(MAX_IMPORT_BYTES).read_to_end(&mut text)?;
    Ok(text)
}

/// Adds a contract to `alloc`, and keeps the account's balance. Imported code at its address takes precedence.
fn install(alloc: &mut Value, Contract { name, address, account }: &Contract) {
    let (entry, mut account) = (&mut alloc[address.to_string()], json!(account));
    match entry.get("code").filter(|code| *code != "0x") {
        Some(code) if *code == account["code"] => {}
        Some(_) => note(&format!("warning: the imported contract at {address} takes the place of {name}")),
        None => {
            if let Some(balance) = entry.get("balance") {
                account["balance"] = balance.clone();
            }
            *entry = account;
        }
    }
}

#[cfg(test)]
mod tests {
    use baton_evm_engine::Chain;
    use baton_messages::types::Hash;
    use clap::Parser;

    use super::*;
    use crate::config::Env;

    const ONE: Address = Address::repeat_byte(0x11);

    #[derive(Parser)]
    struct Init {
        #[command(flatten)]
        args: InitArgs,
    }

    fn created(flags: &str) -> Result<String, String> {
        let Init { args } = Init::parse_from(format!("init {flags}").split_whitespace());
        let settings = Settings::gather(None, &args.node.flags, &Env::default()).unwrap();
        text(&settings, &args, 7).map_err(|error| error.message)
    }

    fn chain(flags: &str) -> Chain {
        Chain::read(&created(flags).unwrap()).unwrap()
    }

    #[test]
    fn without_the_flags_the_genesis_is_plain_ethereum() {
        let plain = genesis::new(7, &genesis::dev_accounts());
        let mut file: Value = serde_json::from_str(&plain).unwrap();
        assert_eq!(created("--fund-dev-accounts --no-standard-contracts"), Ok(plain));
        for contract in standard::built_in("ETH") {
            file["alloc"][contract.address.to_string()] = json!(contract.account);
        }
        assert_eq!(serde_json::from_str::<Value>(&created("--fund-dev-accounts").unwrap()).unwrap(), file);
    }

    #[test]
    fn a_free_chain_needs_no_funded_account() {
        assert_eq!(chain("--initial-base-fee 0").lockouts(), []);
    }

    #[test]
    fn a_standard_contract_replaces_no_balance_and_no_code() {
        let coin = standard::WRAPPED_COIN;
        let account = |flags: String| chain(&flags).genesis().alloc[&coin].clone();
        let funded = account(format!("--fund {coin}=0.000000000000000005 --eth.coin_symbol TIA"));
        assert_eq!(funded.balance.to::<u64>(), 5);
        assert!(funded.storage.unwrap().values().any(|word| word.starts_with(b"WTIA")));

        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, json!({ coin.to_string(): { "balance": "1", "code": "0x00" } }).to_string())
            .unwrap();
        let path = file.path().display();
        let imported = account(format!("--import-accounts {path}"));
        assert_eq!((imported.storage_slots().count(), imported.code.map(|code| code.len())), (0, Some(1)));
        let error = created(&format!("--fund {ONE} --standard-contracts {path}")).unwrap_err();
        assert!(error.contains("does not contain the deployed code of Multicall3"), "{error}");
    }

    #[test]
    fn every_flag_writes_a_key_that_the_chain_reads() {
        let flags = format!(
            "--fund {ONE} --min-base-fee 2gwei --parameter-admin {ONE} --gas-limit 9000000 --base-fee-sink {ONE} \
             --base-fee-max-change-denominator 50 --base-fee-elasticity-multiplier 4 --contract-size-limit 50000 \
             --gas-per-byte 100 --deploy-allowlist {ONE} --mint-admin {ONE} --proposer-admin {ONE} \
             --sender-list allow --sender-list-admin {ONE} --listed-senders {ONE}"
        );
        let file: Value = serde_json::from_str(&created(&flags).unwrap()).unwrap();
        let evolve = json!({
            "minBaseFee": 2 * GWEI, "gasPerByte": 100, "parameterAdmin": ONE, "baseFeeSink": ONE, "mintAdmin": ONE,
            "proposerControlAdmin": ONE, "provenRotations": true, "pendingRotations": true,
            "baseFeeMaxChangeDenominator": 50, "baseFeeElasticityMultiplier": 4, "contractSizeLimit": 50_000,
            "deployAllowlist": [ONE], "strictPrecompiles": true, "batchTransactions": false,
            "senderListMode": "allow", "senderListAdmin": ONE, "senderList": [ONE],
        });
        assert_eq!(file["config"]["evolve"], evolve);
        let mut earlier = file.clone();
        for key in ["pendingRotations", "provenRotations"] {
            earlier["config"]["evolve"].as_object_mut().unwrap().remove(key);
            assert!(describes(&file.to_string(), &earlier.to_string()), "{key}");
        }
        let batched = chain(&format!("{flags} --batch-transactions"));
        assert!(batched.missing_protections().is_empty() && !batched.summary().contains("batchTransactions"));
        let first = chain(&flags).first_header(Default::default());
        assert_eq!((first.gas_limit, first.base_fee_per_gas), (9_000_000, Some(2 * GWEI)));
    }

    #[test]
    fn a_chain_that_begins_free_has_the_rule_to_stay_so() {
        let text = created(&format!("--fund {ONE} --initial-base-fee 0")).unwrap();
        let file: Value = serde_json::from_str(&text).unwrap();
        let evolve = json!({ "freeGas": true, "strictPrecompiles": true, "batchTransactions": false });
        assert_eq!(file["config"]["evolve"], evolve);
    }

    #[test]
    fn a_package_of_contracts_is_unpacked_unless_it_is_cut() {
        let mut packed = Vec::new();
        flate2::read::GzEncoder::new(&b"6080"[..], flate2::Compression::fast())
            .read_to_end(&mut packed)
            .unwrap();
        assert!(unpacked(packed[..12].to_vec()).is_err());
        assert_eq!(unpacked(packed).unwrap(), b"6080");
    }

    #[test]
    fn the_setting_is_the_default_fee_recipient() {
        let rules = chain(&format!("--fund {ONE} --evm.fee_recipient {ONE}")).fee_rules_at(0);
        assert_eq!(rules.unwrap().fee_recipient, Some(ONE));
    }

    #[test]
    fn fees_cover_da_unless_the_chain_is_free() {
        let paid = chain(&format!("--fund {ONE}"));
        assert_eq!(paid.fee_rules_at(0).unwrap().min_base_fee, 4_500_000_000);
        assert_eq!(paid.first_header(Default::default()).base_fee_per_gas, Some(4_500_000_000));
        for free in ["--min-base-fee 0", "--fund-dev-accounts"] {
            assert_eq!(chain(&format!("--fund {ONE} {free}")).extensions(), None, "{free}");
        }
    }

    #[test]
    fn the_default_fee_has_a_recipient_and_an_admin() {
        let two = Address::repeat_byte(0x22);
        for (flags, recipient, admin) in [
            (String::new(), Some(ONE), Some(ONE)),
            (format!("--fund {two}=0"), Some(ONE), Some(ONE)),
            (format!("--fund {two} --fee-recipient {two}"), Some(two), Some(two)),
            (format!("--fund {two} --evm.fee_recipient {two}"), Some(two), Some(two)),
            (format!("--fund {two} --parameter-admin {two}"), Some(two), Some(two)),
            (format!("--fee-recipient {two} --parameter-admin {ONE}"), Some(two), Some(ONE)),
            (format!("--base-fee-sink {two}"), None, Some(two)),
            ("--min-base-fee 5gwei".to_owned(), None, None),
        ] {
            let rules = chain(&format!("--fund {ONE} {flags}")).fee_rules_at(0).unwrap();
            assert_eq!((rules.fee_recipient, rules.admin), (recipient, admin), "{flags}");
        }
        let error = created(&format!("--fund {ONE} --fund {two}")).unwrap_err();
        assert!(error.contains("--fee-recipient"), "{error}");
    }

    #[test]
    fn an_invalid_value_names_its_flag() {
        for (flags, reason) in [
            ("--min-base-fee 0.5".to_owned(), "--min-base-fee: "),
            ("--gas-per-byte 1001".to_owned(), "at most 1000"),
            (format!("--proposer-admin {}", Address::ZERO), "--proposer-admin: "),
            (format!("--parameter-admin {}", Address::ZERO), "--parameter-admin: "),
            (format!("--parameter-admin {ONE} --gas-limit 100000"), "the gas limit must be from"),
            ("--evm.fee_recipient owner".to_owned(), "evm.fee_recipient: "),
            ("--sender-list deny".to_owned(), "needs --sender-list-admin"),
            (format!("--sender-list block --sender-list-admin {ONE}"), "allow or deny"),
            (format!("--listed-senders {ONE}"), "--sender-list: it is missing"),
            ("--sender-list deny --sender-list-admin safe".to_owned(), "--sender-list-admin: "),
            (format!("--safe-owners {ONE}"), "both --safe-owners and --safe-threshold"),
            (format!("--safe-owners {ONE} --safe-threshold 2"), "--safe-threshold: "),
            (format!("--safe-owners {ONE} --safe-threshold 1"), "npm pack @safe-global"),
            ("--preinstall Cargo.toml".to_owned(), "neither Safe 1.4.1 nor"),
        ] {
            let error = created(&format!("--fund {ONE} {flags}")).unwrap_err();
            assert!(error.contains(reason), "{flags}: {error}");
        }
    }

    #[test]
    fn accounts_are_imported_unless_they_conflict() {
        let directory = tempfile::tempdir().unwrap();
        let flag = |name: &str, text: String| {
            std::fs::write(directory.path().join(name), text).unwrap();
            format!("--import-accounts {}", directory.path().join(name).display())
        };
        let account = json!({ "balance": "5", "code": "0x00", "storage": { "0x1": "0x2" }, "secretKey": Hash::of(b"").to_string() });
        let bare = flag("bare", format!("\u{feff}{}\r\n", json!({ ONE.to_string(): account })));
        let dump = flag("dump", json!({ "accounts": { ONE.to_string(): account } }).to_string());
        let whole = flag("whole", genesis::new(1, &genesis::dev_accounts()));
        let imported = chain(&format!("{bare} {dump} {whole} --fee-recipient {ONE}"));
        let (alloc, plain) = (&imported.genesis().alloc, chain("--fund-dev-accounts"));
        assert_eq!(alloc.len(), plain.genesis().alloc.len() + 1);
        assert_eq!((alloc[&ONE].balance.to::<u64>(), alloc[&ONE].storage_slots().count()), (5, 1));
        assert_eq!(alloc[&ONE].private_key, None);
        let funded = chain(&format!("{bare} --fund {ONE}=0 --fee-recipient {ONE}"));
        assert!(
            funded.genesis().alloc[&ONE].balance.is_zero() && funded.genesis().alloc[&ONE].code.is_some()
        );

        let poor = flag("poor", json!({ ONE.to_string(): { "balance": "0" } }).to_string());
        let factory = json!({ "0x4e59b44847b379578588920cA78FbF26c0B4956C": account });
        let parameters = flag("parameters", json!({ PRECOMPILE.to_string(): account }).to_string());
        for (flags, reason) in [
            (format!("{parameters} --parameter-admin {ONE}"), "holds the values of --parameter-admin"),
            (format!("{bare} {poor}"), "differs from that in"),
            (poor, "no account has ether"),
            (flag("factory", factory.to_string()), "preinstalled contract"),
            (flag("address", json!({ "0x12": account }).to_string()), "40 hex digits"),
            (
                flag(
                    "page",
                    json!({ "root": "11".repeat(32), "accounts": { ONE.to_string(): account } }).to_string(),
                ),
                "the dump is incomplete",
            ),
            (flag("empty", "{}".to_owned()), "no accounts"),
        ] {
            let error = created(&flags).unwrap_err();
            assert!(error.contains(reason), "{flags}: {error}");
        }
    }

    #[test]
    fn flags_describe_the_genesis_that_an_earlier_release_made_of_them() {
        let file = |evolve: Value| json!({ "config": { "evolve": evolve } }).to_string();
        let text = file(json!({ "minBaseFee": 7, "batchTransactions": false }));
        assert!(describes(&text, &text));
        assert!(describes(&text, &file(json!({ "minBaseFee": 7, "gasPerByte": 100 }))));
        assert!(!describes(&text, &file(json!({ "minBaseFee": 8, "gasPerByte": 100 }))));
    }
}
