//! `baton keys prove`.

use baton_base::exit::ExitError;
use baton_messages::types::Hash;
use baton_runtime::keys::parse_address;
use baton_runtime::place::NodeArgs;
use clap::Args;

#[derive(Clone, Debug, Args)]
#[cfg_attr(not(feature = "evm"), allow(dead_code, reason = "only an Ethereum chain has the call"))]
pub(crate) struct ProveArgs {
    /// The address of a key of the home.
    #[arg(value_parser = parse_address)]
    address: Hash,

    /// The Ethereum JSON-RPC of any node of the chain [default: `eth.address` of the home].
    #[arg(long, value_name = "URL")]
    rpc_url: Option<String>,

    #[command(flatten)]
    pub node: NodeArgs,
}

#[cfg(feature = "evm")]
pub(super) fn run(args: &ProveArgs) -> Result<(), ExitError> {
    baton_tools::chain_tool::proposer::prove(args.address, args.rpc_url.as_deref(), &args.node)
}

#[cfg(not(feature = "evm"))]
pub(super) fn run(_: &ProveArgs) -> Result<(), ExitError> {
    Err(ExitError::usage("this build lacks the feature `evm`"))
}
