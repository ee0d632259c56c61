//! `baton keys prove`. It is no `KeysCommand`, because other programs match that enum exhaustively.

use baton_messages::types::Hash;
use clap::{ArgMatches, Args, FromArgMatches};

use crate::cli::place::NodeArgs;
use crate::exit::ExitError;
use crate::keys::parse_address;

#[derive(Clone, Debug, Args)]
#[cfg_attr(not(feature = "evm"), allow(dead_code, reason = "only an Ethereum chain has the call"))]
pub(super) struct ProveArgs {
    /// The address of a key of the home.
    #[arg(value_parser = parse_address)]
    address: Hash,

    /// The Ethereum JSON-RPC of any node of the chain [default: `eth.address` of the home].
    #[arg(long, value_name = "URL")]
    rpc_url: Option<String>,

    #[command(flatten)]
    node: NodeArgs,
}

/// Adds the command to `baton keys`.
pub(super) fn add_to(baton: clap::Command) -> clap::Command {
    let about =
        "Print the call with which another operator's admin hands the chain over to a key of this home";
    let prove = ProveArgs::augment_args(clap::Command::new("prove")).about(about);
    baton.mut_subcommand("keys", |keys| keys.subcommand(prove))
}

/// Runs the command, if it is this one.
pub(super) fn run(matches: &ArgMatches) -> Option<Result<(), ExitError>> {
    let mut args =
        ProveArgs::from_arg_matches(matches.subcommand_matches("keys")?.subcommand_matches("prove")?).ok()?;
    args.node.home = args.node.home.or_else(|| matches.get_one("home_before").cloned());
    Some(prove(&args))
}

#[cfg(feature = "evm")]
fn prove(args: &ProveArgs) -> Result<(), ExitError> {
    crate::chain_tool::proposer::prove(args.address, args.rpc_url.as_deref(), &args.node)
}

#[cfg(not(feature = "evm"))]
fn prove(_: &ProveArgs) -> Result<(), ExitError> {
    Err(ExitError::usage("this build lacks the feature `evm`"))
}
