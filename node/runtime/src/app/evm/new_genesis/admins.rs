//! The Safe and the list of senders of a new chain.

use std::collections::BTreeSet;

use alloy_primitives::Address;
use baton_base::exit::ExitError;
use baton_base::logging::note;
use baton_evm_engine::rules::genesis::preinstalled::{Error, Preinstalled};
use baton_evm_engine::rules::genesis::safe::NewSafe;
use baton_evm_engine::rules::genesis::{Fund, has_public_key};
use serde_json::{Value, json};

use super::{account, install, invalid, read_package};
use crate::app::evm::public_keys;
use crate::init::args::InitArgs;
use crate::init::ethereum::EthereumArgs;

/// The word that stands for the Safe's address in other flags.
const SAFE: &str = "safe";

/// Adds the contracts of `--preinstall` to `alloc`, and returns the Safe that they will create.
pub(super) fn preinstall(
    alloc: &mut Value,
    chain_id: u64,
    args: &InitArgs,
) -> Result<Option<NewSafe>, ExitError> {
    let mut preinstalled = Preinstalled::new(chain_id);
    for path in &args.ethereum.preinstall {
        let refuse = |why: String| ExitError::usage(format!("--preinstall {}: {why}", path.display()));
        let names = preinstalled.add(&read_package(path).map_err(refuse)?);
        let names =
            names.map_err(|error| refuse(format!("{error}; see docs/ethereum/genesis.md for a source")))?;
        note(&format!("read {} from {}", names.join(", "), path.display()));
    }
    let safe = try_safe(&preinstalled, &args.ethereum, args.fund_dev_accounts)?;
    let taken = |address: Address, name: &str| {
        invalid("--import-accounts")(format!("account {address} belongs to {name}: remove it from the file"))
    };
    for contract in preinstalled.contracts() {
        // Other code may give the Safe any owners.
        let imported = alloc[contract.address.to_string()].get("code").filter(|code| *code != "0x");
        if imported.is_some_and(|code| *code != json!(contract.account.code)) {
            return Err(taken(contract.address, contract.name));
        }
        install(alloc, &contract);
    }
    if let Some(safe) = &safe
        && let Some(account) = alloc.get(safe.address.to_string())
    {
        // Code or a nonce at its address would make the creation fail.
        let has = |field, empty| account.get(field).is_some_and(|value| value != empty);
        if has("code", "0x") || has("nonce", "0x0") {
            return Err(taken(safe.address, "the Safe"));
        }
    }
    Ok(safe)
}

fn try_safe(
    preinstalled: &Preinstalled,
    args: &EthereumArgs,
    allows_public_keys: bool,
) -> Result<Option<NewSafe>, ExitError> {
    let threshold = match (args.safe_owners.is_empty(), args.safe_threshold) {
        (true, None) => return Ok(None),
        (false, Some(threshold)) => threshold,
        _ => return Err(ExitError::usage("a Safe needs both --safe-owners and --safe-threshold")),
    };
    let owners = args.safe_owners.iter().map(|text| account("--safe-owners", text));
    let owners = owners.collect::<Result<Vec<_>, _>>()?;
    if !allows_public_keys && let Some(owner) = owners.iter().find(|owner| has_public_key(**owner)) {
        return Err(ExitError::usage(public_keys::refusal(*owner, "an owner of the Safe")));
    }
    let safe = preinstalled.try_safe(&owners, threshold).map_err(|error| match error {
        Error::NoSafe => ExitError::usage(format!(
            "{error}: name the file of `npm pack @safe-global/safe-contracts@1.4.1` in --preinstall"
        )),
        Error::Threshold(_) => invalid("--safe-threshold")(error.to_string()),
        _ => invalid("--safe-owners")(error.to_string()),
    })?;
    note(&format!("the Safe is {}, and needs {threshold} of its {} owners", safe.address, owners.len()));
    Ok(Some(safe))
}

/// Returns the flags with the Safe in place of the word `safe`, and as the admin of fees and keys by default.
pub(super) fn with_safe(args: &EthereumArgs, safe: &NewSafe) -> EthereumArgs {
    let resolved = |value: &Option<String>| value.as_ref().map(|text| resolve(text, safe));
    let admin = |given: &Option<String>| Some(resolve(given.as_deref().unwrap_or(SAFE), safe));
    EthereumArgs {
        parameter_admin: admin(&args.parameter_admin),
        proposer_admin: admin(&args.proposer_admin),
        mint_admin: resolved(&args.mint_admin),
        fee_recipient: resolved(&args.fee_recipient),
        base_fee_sink: resolved(&args.base_fee_sink),
        ..args.clone()
    }
}

/// Returns the amount of a `--fund safe=ETHER`.
pub(super) fn safe_amount(fund: &str) -> Option<&str> {
    let (account, amount) = fund.split_once('=')?;
    account.trim().eq_ignore_ascii_case(SAFE).then_some(amount)
}

/// Gives the Safe its balance. Its creation in block 1 keeps that.
pub(super) fn fund_safe(
    alloc: &mut Value,
    safe: Option<&NewSafe>,
    funds: &[&String],
) -> Result<(), ExitError> {
    let refuse = invalid("--fund");
    let (fund, safe) = match (funds, safe) {
        ([], _) => return Ok(()),
        (_, None) => return Err(refuse("`safe` needs --safe-owners".to_owned())),
        ([fund], Some(safe)) if alloc.get(safe.address.to_string()).is_none() => (fund, safe),
        (_, Some(_)) => return Err(refuse("the Safe is listed twice: give it one amount".to_owned())),
    };
    let fund: Fund =
        format!("{}={}", safe.address, safe_amount(fund).unwrap_or_default()).parse().map_err(refuse)?;
    alloc[safe.address.to_string()] = json!({ "balance": fund.balance });
    Ok(())
}

fn resolve(text: &str, safe: &NewSafe) -> String {
    if text.eq_ignore_ascii_case(SAFE) { safe.address.to_string() } else { text.to_owned() }
}

/// Makes the chain's owner the recipient and the admin of the default fee, unless the flags name others.
///
/// The owner is the account that has one of these roles, or else the only account in `holders`. Several holders may
/// include users, so none of them is chosen.
pub(super) fn name_owner(
    flags: &mut EthereumArgs,
    configured_recipient: Option<Address>,
    holders: &BTreeSet<Address>,
) -> Result<(), ExitError> {
    let recipient = flags.fee_recipient.clone().or_else(|| flags.base_fee_sink.clone());
    let recipient = recipient.or_else(|| configured_recipient.map(|address| address.to_string()));
    let only_holder = holders.first().filter(|_| holders.len() == 1).map(Address::to_string);
    let Some(owner) = flags.parameter_admin.clone().or_else(|| recipient.clone()).or(only_holder) else {
        return Err(ExitError::usage(
            "no single account has all ether, so the fees have no owner: set --fee-recipient to your own account, which \
             then receives the fees and can change them",
        ));
    };
    if recipient.is_none() {
        flags.fee_recipient = Some(owner.clone());
    }
    flags.parameter_admin = Some(owner);
    Ok(())
}

/// Returns the keys of `config.evolve` for the list of senders.
pub(super) fn sender_list(
    args: &EthereumArgs,
    safe: Option<&NewSafe>,
) -> Result<Vec<(&'static str, Value)>, ExitError> {
    let mode = match args.sender_list.as_deref() {
        Some(mode @ ("allow" | "deny")) => mode,
        Some(_) => return Err(invalid("--sender-list")("it must be allow or deny".to_owned())),
        None if args.sender_list_admin.is_none() && args.listed_senders.is_empty() => return Ok(vec![]),
        None => return Err(invalid("--sender-list")("it is missing: choose allow or deny".to_owned())),
    };
    let admin = match (safe, args.sender_list_admin.as_deref()) {
        (Some(safe), given) => resolve(given.unwrap_or(SAFE), safe),
        (None, Some(given)) => given.to_owned(),
        (None, None) => return Err(ExitError::usage("a list of senders needs --sender-list-admin")),
    };
    let admin = account("--sender-list-admin", &admin)?;
    let listed = args.listed_senders.iter().map(|text| account("--listed-senders", text));
    let mut listed = listed.collect::<Result<BTreeSet<_>, _>>()?;
    // A Safe acts only through another account's transaction.
    if let Some(safe) = safe.filter(|_| mode == "allow") {
        listed.extend(&safe.owners);
    }
    let mut keys = vec![("senderListAdmin", json!(admin)), ("senderListMode", json!(mode))];
    if !listed.is_empty() {
        keys.push(("senderList", json!(listed)));
    }
    Ok(keys)
}
