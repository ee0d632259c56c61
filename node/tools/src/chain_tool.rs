//! `baton chain`: shows and changes the parameters of an Ethereum chain, through its JSON-RPC.

#[cfg(feature = "evm")]
mod accept;
#[doc(hidden)]
pub mod added;
#[cfg(feature = "evm")]
mod multisig;
#[cfg(feature = "evm")]
pub mod proposer;
#[cfg(feature = "evm")]
mod send;
#[cfg(feature = "evm")]
mod senders;
#[cfg(feature = "evm")]
mod set;
#[cfg(feature = "evm")]
mod show;

use std::path::PathBuf;
use std::time::Duration;

use clap::{ArgGroup, Args, Subcommand};

use crate::config::value::parse_duration;
use crate::exit::ExitError;

/// Arguments of `chain`.
#[derive(Clone, Debug, Args)]
pub struct ChainArgs {
    /// The subcommand.
    #[command(subcommand)]
    pub command: ChainCommand,

    /// The Ethereum JSON-RPC of any node of the chain [default: `eth.address` of the home].
    #[arg(long, global = true, value_name = "URL")]
    pub rpc_url: Option<String>,

    /// The home directory of a node.
    #[arg(long, global = true, value_name = "DIR")]
    pub home: Option<PathBuf>,
}

/// Subcommands of `chain`.
#[derive(Clone, Debug, Subcommand)]
pub enum ChainCommand {
    /// Print the gas limit, fees, fee recipient and admins of the next block.
    Show {
        /// Print the result of `baton_getChainParameters`.
        #[arg(long)]
        json: bool,
    },
    /// Change parameters by a transaction from the admin. They apply from the next block.
    Set(Box<SetArgs>),
}

/// Arguments of `chain set`.
#[derive(Clone, Debug, Args)]
#[command(
    group(ArgGroup::new("change").required(true).multiple(true)),
    group(ArgGroup::new("delivery").required(true))
)]
pub struct SetArgs {
    /// The gas limit of a block.
    #[arg(long, value_name = "GAS", group = "change")]
    pub gas_limit: Option<u64>,

    /// The minimum base fee, in wei or like `4.5gwei`.
    #[arg(long, value_name = "FEE", group = "change")]
    pub min_base_fee: Option<String>,

    /// The least gas that a transaction pays for each byte of its data.
    #[arg(long, value_name = "GAS", group = "change")]
    pub gas_per_byte: Option<u64>,

    /// The account that receives base fees and tips.
    #[arg(long, value_name = "ADDRESS", group = "change")]
    pub fee_recipient: Option<String>,

    /// Name the next admin, which takes over with `--accept-admin`. The zero address withdraws a proposal.
    #[arg(long, value_name = "ADDRESS", group = "change", conflicts_with_all = PARAMETER_FLAGS)]
    pub propose_admin: Option<String>,

    /// Take over as the proposed admin.
    #[arg(long, group = "change", conflicts_with_all = PARAMETER_FLAGS, conflicts_with = "propose_admin")]
    pub accept_admin: bool,

    /// A file with the admin's private key in hex, readable by its owner only; `-`: stdin. Omit it for a Safe.
    #[arg(long, value_name = "FILE", group = "delivery")]
    pub key_file: Option<PathBuf>,

    /// Print the calldata instead of sending it, for a multisig or a hardware wallet.
    #[arg(long, group = "delivery")]
    pub calldata: bool,

    /// The time to wait for the transaction's receipt.
    #[arg(long, value_name = "D", default_value = "60s", value_parser = parse_duration)]
    pub timeout: Duration,
}

/// The ids of the flags that change a parameter.
const PARAMETER_FLAGS: [&str; 4] = ["gas_limit", "min_base_fee", "gas_per_byte", "fee_recipient"];

/// Runs a subcommand.
///
/// # Errors
///
/// Returns an error if an argument is invalid, the node does not reply, or the chain refuses a change.
#[cfg(feature = "evm")]
pub async fn run(args: &ChainArgs) -> Result<(), ExitError> {
    match &args.command {
        ChainCommand::Show { json } => show::run(args, *json).await,
        ChainCommand::Set(set) => set::run(args, set).await,
    }
}

/// Refuses every subcommand, because this build has no EVM.
///
/// # Errors
///
/// Always returns an error.
#[cfg(not(feature = "evm"))]
pub fn run(_: &ChainArgs) -> impl Future<Output = Result<(), ExitError>> {
    std::future::ready(Err(ExitError::usage("`baton chain` needs a build with the feature `evm`")))
}
