//! `baton chain set`: turns flags into a call of the parameters' precompile, and prints or sends it.

use std::path::Path;

use alloy_primitives::{Address, B256, Bytes, U64};
use baton_base::exit::ExitError;
use baton_base::logging::{note, print};
use baton_evm_engine::dev::Key;
use baton_evm_engine::remote::client::Client;
use baton_evm_engine::rules::admin_call::AdminCall;
use baton_evm_engine::rules::fees::units::{
    DA_COVERING_FEE, format_exact_fee, format_fee, parse_address, parse_fee,
};
use baton_evm_engine::rules::fees::{Change, PRECOMPILE, Report, abi};
use baton_messages::text::decode;
use baton_runtime::keys;
use zeroize::Zeroizing;

use super::multisig::Calls;
use super::{ChainArgs, SetArgs, public_keys, send, show};

/// The least gas that Ethereum charges for a byte of calldata (EIP-7623).
const MIN_GAS_PER_BYTE: u64 = 10;

/// The call that the flags describe.
#[derive(Debug, PartialEq, Eq)]
enum Wanted {
    Call(Bytes),
    /// Two or three values, for which the precompile has no function.
    Several(Change),
}

impl Wanted {
    /// Returns the calls for another signer. They may run much later, so they repeat no current value.
    fn calls(&self) -> Vec<Bytes> {
        match self {
            Self::Call(data) => vec![data.clone()],
            Self::Several(change) => change.calls(),
        }
    }
}

pub(super) async fn run(chain: &ChainArgs, args: &SetArgs) -> Result<(), ExitError> {
    let wanted = wanted(args)?;
    public_keys::check_set(chain, args).await?;
    let key = args.key_file.as_deref().map(read_key).transpose()?;
    if args.calldata {
        check_price(args, None)?;
        return wanted.calls().iter().try_for_each(|data| print_call(PRECOMPILE, data));
    }
    let node = show::client(chain)?;
    if let (Wanted::Several(_), Some(key)) = (&wanted, &key) {
        check_idle(&node, key.address()).await?;
    }
    let report = show::parameters(&node).await?.report;
    let admin = check_admin(&report)?;
    check_price(args, Some((report.min_base_fee, report.gas_per_byte)))?;
    let Some(key) = key else {
        let admin = report.pending_admin.filter(|_| args.accept_admin).unwrap_or(admin);
        return Calls::new(admin, PRECOMPILE, &wanted.calls()).print(&node).await;
    };
    let data = match wanted {
        Wanted::Call(data) => data,
        // One transaction makes the whole change or none of it.
        Wanted::Several(change) => {
            let all = Change::from(change.applied_to(report.parameters()));
            all.calldata().expect("all four values have a call")
        }
    };
    let Report { chain_id, base_fee, .. } = report;
    let target = send::Target { to: PRECOMPILE, chain_id, base_fee, shown_by: "baton chain show" };
    send::call(&node, target, &key, data, args.timeout).await?;
    // The change is made, so a failure to show it is not an error.
    match show::parameters(&node).await {
        Ok(parameters) => print(&show::text(&parameters)),
        Err(error) => {
            note(&format!("warning: cannot show the new values: {error}"));
            Ok(())
        }
    }
}

/// Refuses a sender with a pending transaction. That could be a change which a call of all four values would undo.
async fn check_idle(node: &Client, sender: Address) -> Result<(), ExitError> {
    let mined: U64 = node.call("eth_getTransactionCount", (sender, "latest")).await.map_err(show::failed)?;
    let next: U64 = node.call("eth_getTransactionCount", (sender, "pending")).await.map_err(show::failed)?;
    if next > mined {
        return Err(ExitError::retry_later(format!(
            "{sender} has a pending transaction, whose effect this change could undo: wait for its receipt, or set \
             one value at a time"
        )));
    }
    Ok(())
}

/// Refuses a change that lowers the price of a byte below its likely cost on DA. `current` has the chain's minimum base
/// fee and gas per byte, if a node was asked.
fn check_price(args: &SetArgs, current: Option<(u64, u64)>) -> Result<(), ExitError> {
    let price = |(fee, gas): (u64, u64)| fee.saturating_mul(gas.max(MIN_GAS_PER_BYTE));
    let covering = (DA_COVERING_FEE, 0);
    let before = current.unwrap_or(covering);
    let fee = args.min_base_fee.as_deref().map_or(Ok(before.0), parse_fee).map_err(ExitError::usage)?;
    let gas = args.gas_per_byte.unwrap_or(before.1);
    if args.allow_low_fee || price((fee, gas)) >= price(before).min(price(covering)) {
        return Ok(());
    }
    Err(ExitError::usage(format!(
        "a minimum base fee of {} may not cover DA, which takes about {} if a coin is worth one TIA: write a unit, as \
         in --min-base-fee 5gwei, or confirm the fee with --allow-low-fee",
        format_exact_fee(fee),
        format_fee(price(covering) / gas.max(MIN_GAS_PER_BYTE))
    )))
}

fn wanted(args: &SetArgs) -> Result<Wanted, ExitError> {
    let invalid = |flag: &'static str| move |error: String| ExitError::usage(format!("{flag}: {error}"));
    if args.accept_admin {
        return Ok(Wanted::Call(abi::accept_admin()));
    }
    if let Some(admin) = &args.propose_admin {
        return Ok(Wanted::Call(abi::propose_admin(
            parse_address(admin).map_err(invalid("--propose-admin"))?,
        )));
    }
    let min_base_fee = args.min_base_fee.as_deref().map(parse_fee).transpose();
    let fee_recipient = args.fee_recipient.as_deref().map(parse_address).transpose();
    let change = Change {
        gas_limit: args.gas_limit,
        min_base_fee: min_base_fee.map_err(invalid("--min-base-fee"))?,
        gas_per_byte: args.gas_per_byte,
        fee_recipient: fee_recipient.map_err(invalid("--fee-recipient"))?,
    };
    if change.fee_recipient.is_some_and(|recipient| recipient.is_zero()) {
        return Err(invalid("--fee-recipient")("fees paid to the zero address are lost".to_owned()));
    }
    change.check().map_err(ExitError::usage)?;
    Ok(change.calldata().map_or(Wanted::Several(change), Wanted::Call))
}

/// Returns the admin. Refuses a chain without the precompile, where the call would succeed and change nothing.
fn check_admin(report: &Report) -> Result<Address, ExitError> {
    match (report.admin, report.fee_rules_from.filter(|from| *from > report.block_number)) {
        (Some(admin), _) => Ok(admin),
        (None, Some(from)) => Err(ExitError::other(format!("the chain's fee rules begin with block {from}"))),
        (None, None) => Err(ExitError::other(
            "the chain has no admin, so its parameters are fixed: see config.evolve.parameterAdmin in \
             docs/ethereum/fees.md",
        )),
    }
}

pub(super) fn read_key(file: &Path) -> Result<Key, ExitError> {
    // The errors below show the path, which must not be a key, even a mistyped one.
    let has_key = file.to_string_lossy().split(|c: char| !c.is_ascii_hexdigit()).any(|run| run.len() > 40);
    if has_key && !file.exists() {
        return Err(ExitError::usage(
            "--key-file names no file: give a path, or - for stdin, not the key itself",
        ));
    }
    let bytes = keys::read_private_hex(file)?;
    let text = decode(&bytes).ok().map(|text| Zeroizing::new(text.into_owned()));
    let key = text.and_then(|text| text.trim().parse::<B256>().ok()).and_then(Key::new);
    key.ok_or_else(|| {
        ExitError::usage(format!("--key-file {}: expected a private key of 64 hex digits", file.display()))
    })
}

pub(super) fn print_call(to: Address, data: &Bytes) -> Result<(), ExitError> {
    if let Some(effect) = (AdminCall { to, data: data.clone() }).effect() {
        note(&effect);
    }
    note(&format!("send this calldata to {to}, as a plain call without value"));
    print(&format!("{data}\n"))
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Set {
        #[command(flatten)]
        args: SetArgs,
    }

    fn parsed(flags: &str) -> Result<Wanted, String> {
        let set =
            Set::try_parse_from(format!("set {flags}").split(' ')).map_err(|error| error.to_string())?;
        wanted(&set.args).map_err(|error| error.message)
    }

    #[test]
    fn a_key_in_place_of_its_file_is_not_echoed() {
        let error = read_key(Path::new(&format!("0x{}", "ab".repeat(32)))).err().unwrap().message;
        assert!(error.contains("--key-file") && !error.contains("abab"), "{error}");
    }

    #[test]
    fn only_two_or_three_values_lack_a_single_call() {
        let fee = Change { min_base_fee: Some(500_000_000), ..Change::default() };
        assert_eq!(parsed("--calldata --min-base-fee 0.5gwei"), Ok(Wanted::Call(fee.calldata().unwrap())));
        let both = parsed("--calldata --min-base-fee 0.5gwei --gas-per-byte 0");
        assert_eq!(both, Ok(Wanted::Several(Change { gas_per_byte: Some(0), ..fee })));
        assert_eq!(parsed("--key-file - --accept-admin"), Ok(Wanted::Call(abi::accept_admin())));
        assert_eq!(parsed("--accept-admin"), Ok(Wanted::Call(abi::accept_admin())), "a Safe has no key");
    }

    #[test]
    fn printed_calls_set_only_the_given_values() {
        let calls = |flags: &str| parsed(&format!("--calldata {flags}")).unwrap().calls();
        let (fee, gas) = ("--min-base-fee 5gwei", "--gas-limit 9000000");
        assert_eq!(calls(&format!("{fee} {gas}")), [calls(gas), calls(fee)].concat());
        let recipient = Address::repeat_byte(1);
        assert_eq!(calls(&format!("{fee} {gas} --gas-per-byte 0 --fee-recipient {recipient}")).len(), 1);
    }

    #[test]
    fn only_a_cut_below_the_cost_of_da_needs_the_flag() {
        let (usual, floored, free) = (Some((4_500_000_000, 0)), Some((450_000_000, 100)), Some((0, 0)));
        for (flags, current, is_allowed) in [
            ("--min-base-fee 5", usual, false),
            ("--min-base-fee 5", None, false),
            ("--min-base-fee 0", usual, false),
            ("--min-base-fee 5 --allow-low-fee", usual, true),
            ("--min-base-fee 4gwei", usual, true),
            ("--min-base-fee 0.45gwei --gas-per-byte 100", usual, true),
            ("--gas-per-byte 0", floored, false),
            ("--gas-per-byte 0 --min-base-fee 4.5gwei", floored, true),
            ("--min-base-fee 5", free, true),
            ("--gas-limit 9000000", free, true),
            ("--gas-limit 9000000", None, true),
        ] {
            let set = Set::parse_from(format!("set {flags}").split(' '));
            assert_eq!(check_price(&set.args, current).is_ok(), is_allowed, "{flags} after {current:?}");
        }
    }

    #[test]
    fn invalid_flags_are_refused_before_any_request() {
        for (flags, reason) in [
            ("--calldata", "--gas-limit"),
            ("--gas-limit 9000000 --calldata --key-file x", "cannot be used with"),
            ("--gas-limit 9000000 --calldata --accept-admin", "cannot be used with"),
            ("--gas-limit 21000 --calldata", "the gas limit must be from 5000000"),
            ("--min-base-fee 0.5 --calldata", "--min-base-fee: "),
            ("--fee-recipient 0x12 --calldata", "--fee-recipient: "),
            ("--fee-recipient 0x0000000000000000000000000000000000000000 --calldata", "zero address"),
        ] {
            let error = parsed(flags).unwrap_err();
            assert!(error.contains(reason), "{flags}: {error}");
        }
    }
}
