//! `baton force` posts transactions directly to DA, which obliges the sequencer to include them.

pub(super) mod port;

use std::path::PathBuf;
use std::time::Duration;

use baton_actors::availability::da::celestia::{self, AuthToken, Celestia};
use baton_base::exit::ExitError;
use baton_base::logging::print;
use baton_messages::da::{Blob, DaError, Namespace};
use baton_messages::text::decode;
use baton_messages::types::{DaHeight, Hash};
use baton_runtime::config::key::TypedKey;
use baton_runtime::config::rules::submit_options;
use baton_runtime::config::{Settings, table};
use baton_runtime::place::{NodeArgs, StoppedNode};
use baton_runtime::{da, da_account};
use bytes::Bytes;
use clap::Args;

use self::port::PortArgs;

/// Arguments of `force`.
#[derive(Clone, Debug, Args)]
pub(crate) struct ForceArgs {
    /// Transactions, in order: `0x` and hex digits, or text such as `key=value` for the key-value app.
    #[arg(value_name = "TX", required_unless_present_any = ["file", "listen"])]
    pub txs: Vec<String>,

    /// A file with one more transaction, as bytes or as `0x` and hex digits.
    #[arg(long, value_name = "FILE")]
    pub file: Option<PathBuf>,

    /// The DA settings, from a home directory or as flags: `da.address`,
    /// `da.forced_inclusion_namespace`, and `da.auth_token` if the DA node requires one.
    #[command(flatten)]
    pub node: NodeArgs,

    #[command(flatten)]
    pub port: PortArgs,
}

/// Posts the transactions, and prints the hash and DA height of each.
///
/// # Errors
///
/// Returns an error if a required setting is missing, the DA node is on another network, or the submission fails.
pub(crate) async fn run(args: ForceArgs) -> Result<(), ExitError> {
    let place = StoppedNode::of(&args.node)?;
    let blobs = blobs(&args, namespace(&place.settings)?)?;
    let layer = connect(&place)?.layer();
    if let Some((chain, destination)) = network_of_home(&args.node, &place)
        && layer.head().await.is_ok()
        && let Some(id) = layer.network()
    {
        check_network(&id, &chain, destination.as_deref())?;
    }
    let posted = layer.submit(&blobs).await.map_err(refused)?;
    print(&format_posted(&blobs, posted))
}

fn namespace(settings: &Settings) -> Result<Namespace, ExitError> {
    Ok(Namespace::of(&setting(settings, table::DA_FORCED_INCLUSION_NAMESPACE)?))
}

/// Returns a DA client that pays from the home's account, if the home has one.
fn connect(place: &StoppedNode) -> Result<da::Client, ExitError> {
    da::Client::new(&place.settings, || {
        let layer = Celestia::new(config(&place.settings)?).map_err(ExitError::config)?;
        da_account::attach(layer, place.files.root(), &place.settings)
    })
}

/// With the namespace as a flag, the default home may belong to another chain.
fn uses_home(node: &NodeArgs) -> bool {
    node.home.is_some() || !node.flags.0.contains_key(table::DA_FORCED_INCLUSION_NAMESPACE.name)
}

/// Returns the DA network of the home's chain, and the destination of a move.
fn network_of_home(node: &NodeArgs, place: &StoppedNode) -> Option<(String, Option<String>)> {
    if !uses_home(node) {
        return None;
    }
    baton_storage::Store::peek_da_network(&place.files.store())
}

/// Refuses a network that is neither the chain's nor the destination of `baton da move`.
fn check_network(id: &str, chain: &str, destination: Option<&str>) -> Result<(), ExitError> {
    if id == chain || destination == Some(id) {
        return Ok(());
    }
    Err(ExitError::config(format!(
        "nothing was posted: the DA node is on the network {id:?}, but the chain is on {chain:?}; correct da.address"
    )))
}

fn setting(settings: &Settings, key: TypedKey<String>) -> Result<String, ExitError> {
    let text = settings.value(key);
    if text.is_empty() {
        Err(ExitError::config(format!("{key} is not set: set --{key} to the chain's value")))
    } else {
        Ok(text)
    }
}

pub(super) fn config(settings: &Settings) -> Result<celestia::Config, ExitError> {
    let options = submit_options(settings);
    let options = if options.trim().is_empty() { "{}" } else { options.trim() };
    let submit_options = serde_json::from_str(options).map_err(|error| {
        ExitError::config(format!("da.submit_options has an unknown option or a wrong value: {error}"))
    })?;
    Ok(celestia::Config {
        address: setting(settings, table::DA_ADDRESS)?,
        auth_token: settings.non_empty(table::DA_AUTH_TOKEN).map(|text| AuthToken::new(&text)),
        request_timeout: REQUEST_TIMEOUT,
        submit_options,
        signing_addresses: vec![],
        submits_per_account: 1,
        max_answer: 1 << 20,
    })
}

/// Timeout for requests to the DA node, as in ev-node's forced-inclusion server.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);

fn blobs(args: &ForceArgs, namespace: Namespace) -> Result<Vec<Blob>, ExitError> {
    let mut all: Vec<Bytes> = args.txs.iter().map(|text| Bytes::from(text.clone().into_bytes())).collect();
    if let Some(path) = &args.file {
        let bytes = std::fs::read(path)
            .map_err(|error| ExitError::usage(format!("cannot read {}: {error}", path.display())))?;
        all.push(bytes.into());
    }
    let all = all.into_iter().map(decoded).collect::<Result<Vec<_>, _>>()?;
    if all.iter().any(Bytes::is_empty) {
        return Err(ExitError::usage("TX must not be empty: no sequencer includes an empty transaction"));
    }
    Ok(all.into_iter().map(|data| Blob { namespace, data }).collect())
}

/// Decodes a transaction that is written in hex, as wallets print it. Other input stays as it is.
fn decoded(input: Bytes) -> Result<Bytes, ExitError> {
    let is_padding = |letter: char| letter.is_whitespace() || letter == '"';
    let text = decode(&input).unwrap_or_default();
    let text = text.trim_matches(is_padding);
    match text.strip_prefix("0x").filter(|digits| digits.bytes().all(|byte| byte.is_ascii_alphanumeric())) {
        Some(digits) => hex::decode(digits)
            .map(Bytes::from)
            .map_err(|error| ExitError::usage(format!("TX begins with 0x, but is not hex: {error}"))),
        None => Ok(input),
    }
}

fn refused(error: DaError) -> ExitError {
    match error {
        DaError::TooBig(_)
        | DaError::Pruned(_)
        | DaError::Rejected(_)
        | DaError::NotCalled { .. }
        | DaError::Other(_)
        | DaError::StaleGrant(_) => ExitError::other(error),
        DaError::AlreadyInMempool(_)
        | DaError::NotIncluded(_)
        | DaError::AccountSequence(_)
        | DaError::FromTheFuture(_)
        | DaError::Unavailable(_)
        | DaError::NotSent(_) => ExitError::retry_later(format!(
            "{error}; the transaction may still reach DA: check before you post it again, or it is included twice"
        )),
    }
}

fn format_posted(blobs: &[Blob], at: DaHeight) -> String {
    let line = |blob: &Blob| format!("{} at DA height {at}\n", Hash::of(&blob.data));
    blobs.iter().map(line).collect()
}

#[cfg(test)]
mod tests {
    use baton_runtime::config::Flags;

    use super::*;

    fn args(txs: &[&str]) -> ForceArgs {
        let node = NodeArgs { home: None, flags: Flags::default() };
        ForceArgs {
            txs: txs.iter().map(|text| (*text).to_owned()).collect(),
            file: None,
            node,
            port: PortArgs::default(),
        }
    }

    #[test]
    fn each_transaction_is_a_blob_of_its_own_in_order() {
        let blobs = blobs(&args(&["a=1", "b=2"]), Namespace::of("forced")).unwrap();
        assert_eq!(blobs.iter().map(|blob| &blob.data[..]).collect::<Vec<_>>(), [b"a=1", b"b=2"]);
        let output = format_posted(&blobs, DaHeight(7));
        assert!(output.starts_with(&format!("{} at DA height 7\n", Hash::of(b"a=1"))), "{output}");
    }

    #[test]
    fn another_network_is_refused() {
        assert_eq!(["a", "b", "c"].map(|id| check_network(id, "a", Some("b")).is_ok()), [true, true, false]);
    }

    #[test]
    fn hex_is_decoded_or_refused() {
        let posted =
            |text| blobs(&args(&[text]), Namespace::of("forced")).ok().map(|blobs| blobs[0].data.to_vec());
        assert_eq!(
            ["0x02f8", "\u{feff}\"0x02F8\"\r\n"].map(posted),
            [Some(vec![2, 0xf8]), Some(vec![2, 0xf8])]
        );
        let utf16 = "\u{feff}0x02f8\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
        assert_eq!(decoded(utf16).unwrap(), vec![2, 0xf8]);
        assert_eq!(["0x02f", "0x0g", "0x"].map(posted), [None, None, None]);
        assert_eq!(posted("0x02=a"), Some(b"0x02=a".to_vec()));
    }

    #[test]
    fn an_empty_transaction_is_refused_before_it_is_paid_for() {
        assert!(blobs(&args(&["a=1", ""]), Namespace::of("forced")).is_err());
    }
}
