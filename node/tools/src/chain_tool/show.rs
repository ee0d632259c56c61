//! `baton chain show`, and the connection to a node.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use alloy_primitives::Address;
use baton_base::exit::ExitError;
use baton_base::logging::print;
use baton_evm_engine::remote::client::{CallError, Client, code};
use baton_evm_engine::rules::fees::Report;
use baton_evm_engine::rules::fees::units::format_exact_fee;
use baton_runtime::config::value::reachable;
use baton_runtime::config::{Flags, table};
use baton_runtime::place::{NodeArgs, StoppedNode};
use serde::{Deserialize, Serialize};

use super::ChainArgs;

/// Timeout of one request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// The JSON-RPC error of a node that cannot answer at the moment.
const UNAVAILABLE: i64 = -32002;

/// The result of `baton_getChainParameters`.
#[derive(Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Parameters {
    #[serde(flatten)]
    pub(super) report: Report,
    /// `allow` or `deny`, on a chain with a list of senders.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) sender_list_mode: Option<String>,
    /// The current admins, by their keys in the genesis.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) admins: BTreeMap<String, Address>,
}

pub(super) fn client(args: &ChainArgs) -> Result<Client, ExitError> {
    client_at(args.rpc_url.as_deref(), args.home.as_deref())
}

/// Creates a client for the given URL, or for the node in the home.
pub(super) fn client_at(rpc_url: Option<&str>, home: Option<&Path>) -> Result<Client, ExitError> {
    let url = match rpc_url {
        Some(url) if url.starts_with("http://") || url.starts_with("https://") => url.to_owned(),
        Some(_) => return Err(ExitError::usage("--rpc-url must begin with http:// or https://")),
        None => {
            let node =
                StoppedNode::of(&NodeArgs { home: home.map(Path::to_owned), flags: Flags::default() })?;
            let has_server = node.settings.value(table::ENGINE_KIND) == "evm";
            let address =
                node.settings.non_empty(table::ETH_ADDRESS).filter(|_| has_server).ok_or_else(|| {
                    let home = node.files.root().display();
                    ExitError::usage(format!(
                        "{home} is not the home of an evm node with eth.address: set --rpc-url"
                    ))
                })?;
            format!("http://{}", reachable(&address))
        }
    };
    Client::new(&url, None, REQUEST_TIMEOUT).map_err(ExitError::other)
}

/// Returns whether a request may succeed if it is repeated.
pub(super) fn is_temporary(error: &CallError) -> bool {
    matches!(
        error,
        CallError::NoAnswer { .. }
            | CallError::Http { status: 429 | 500.., .. }
            | CallError::Rpc { code: UNAVAILABLE, .. }
    )
}

/// Converts a failed request into the command's error.
pub(super) fn failed(error: CallError) -> ExitError {
    match &error {
        CallError::Rpc { code: code::NO_METHOD, .. } => ExitError::other(format!(
            "{error}; use a node of this version with engine.kind evm, whose eth.namespaces include eth and baton"
        )),
        // The error's own advice is about the Engine API.
        CallError::Http { url, status: status @ ..429, .. } => {
            ExitError::other(format!("{url} replies with HTTP status {status}"))
        }
        _ if is_temporary(&error) => ExitError::retry_later(error),
        _ => ExitError::other(error),
    }
}

pub(super) async fn parameters(node: &Client) -> Result<Parameters, ExitError> {
    node.call("baton_getChainParameters", [(); 0]).await.map_err(failed)
}

pub(super) async fn run(args: &ChainArgs, is_json: bool) -> Result<(), ExitError> {
    let parameters = parameters(&client(args)?).await?;
    if is_json {
        print(&(serde_json::to_string_pretty(&parameters).map_err(ExitError::other)? + "\n"))
    } else {
        print(&text(&parameters))
    }
}

/// Explains the mode of a list of senders.
pub(super) fn list_mode(mode: &str) -> String {
    match mode {
        "allow" => "allow: only listed accounts may send".to_owned(),
        "deny" => "deny: listed accounts may not send".to_owned(),
        other => other.escape_debug().to_string(),
    }
}

/// Formats the parameters as a table.
pub(super) fn text(Parameters { report, sender_list_mode, admins }: &Parameters) -> String {
    let account =
        |address: Option<Address>, none: &str| address.map_or_else(|| none.to_owned(), |one| one.to_string());
    let mut rows = vec![
        ("chain id", report.chain_id.to_string()),
        ("next block", report.block_number.to_string()),
        ("gas limit", report.gas_limit.to_string()),
        ("base fee", format_exact_fee(report.base_fee)),
        ("minimum base fee", format_exact_fee(report.min_base_fee)),
        ("gas per byte", report.gas_per_byte.to_string()),
        ("tips to", report.fee_recipient.to_string()),
        ("base fees to", account(report.base_fee_recipient, "none: they are burnt")),
        ("admin", account(report.admin, "none: the values are fixed")),
    ];
    rows.extend(report.pending_admin.map(|admin| ("proposed admin", admin.to_string())));
    let scheduled = report.fee_rules_from.filter(|from| *from > report.block_number);
    rows.extend(scheduled.map(|from| ("fee rules", format!("from block {from}"))));
    rows.extend(sender_list_mode.as_deref().map(|mode| ("sender list", list_mode(mode))));
    for (key, name) in [
        ("senderListAdmin", "sender list admin"),
        ("proposerControlAdmin", "proposer admin"),
        ("mintAdmin", "mint admin"),
        ("deployAllowlistAdmin", "deploy admin"),
    ] {
        rows.extend(admins.get(key).map(|admin| (name, admin.to_string())));
    }
    rows.iter().map(|(name, value)| format!("{name:<17} {value}\n")).collect::<Vec<_>>().concat()
}
