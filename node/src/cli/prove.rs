//! `baton keys prove`.

use std::path::PathBuf;

use baton_messages::types::Hash;
use clap::Args;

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

pub(super) fn run(mut args: ProveArgs, before: Option<PathBuf>) -> Result<(), ExitError> {
    args.node.home = args.node.home.or(before);
    prove(&args)
}

#[cfg(feature = "evm")]
fn prove(args: &ProveArgs) -> Result<(), ExitError> {
    crate::chain_tool::proposer::prove(args.address, args.rpc_url.as_deref(), &args.node)
}

#[cfg(not(feature = "evm"))]
fn prove(_: &ProveArgs) -> Result<(), ExitError> {
    Err(ExitError::usage("this build lacks the feature `evm`"))
}
