//! `baton replay`: executes a node's recent blocks again with this program, and compares the results (ADR 116).

#[cfg(feature = "evm")]
mod findings;

use baton_base::exit::ExitError;
use baton_runtime::config::table;
use baton_runtime::place::{NodeArgs, StoppedNode};
use clap::Args;

/// Arguments of `replay`.
#[derive(Clone, Debug, Args)]
pub struct ReplayArgs {
    /// Go back until the blocks have this many transactions.
    #[arg(long, value_name = "N", default_value = "10000")]
    pub transactions: std::num::NonZeroUsize,

    /// The node's home directory and settings.
    #[command(flatten)]
    pub node: NodeArgs,
}

/// Runs the command.
///
/// # Errors
///
/// Returns exit code 70 if a result differs, and 75 if no transaction was tested. No other error has these codes.
pub fn run(args: &ReplayArgs) -> Result<(), ExitError> {
    let node = StoppedNode::of(&args.node)?;
    if !node.files.genesis().exists() {
        return Err(ExitError::config(format!(
            "{} has no genesis.json: set --home to a node's home (in a devnet: DIRECTORY/node1)",
            node.files.root().display()
        )));
    }
    match node.settings.value(table::ENGINE_KIND).as_str() {
        #[cfg(feature = "evm")]
        "evm" => findings::collect(&node, args.transactions.get())?.report(),
        kind => Err(ExitError::config(format!(
            "{} has the engine {kind}, for which this program has no replay: use `baton backup drill`",
            node.files.root().display()
        ))),
    }
}
