//! The arguments of `chain senders` and `chain accept`. The released `ChainCommand` cannot get another variant.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};

use crate::config::value::parse_duration;
#[cfg(not(feature = "evm"))]
use crate::exit::ExitError;

/// Show or change the list of accounts that may, or may not, send transactions.
#[derive(Clone, Debug, Args)]
pub struct SendersArgs {
    #[command(subcommand)]
    pub command: SendersCommand,

    #[arg(from_global)]
    pub rpc_url: Option<String>,

    #[arg(from_global)]
    pub home: Option<PathBuf>,
}

/// Subcommands of `chain senders`.
#[derive(Clone, Debug, Subcommand)]
pub enum SendersCommand {
    /// Put accounts on the list, by a transaction from its admin.
    Add(EditArgs),
    /// Take accounts off the list, by a transaction from its admin.
    Remove(EditArgs),
    /// Print the list's mode and admin, and whether these accounts may send.
    Show {
        /// The accounts to look up.
        #[arg(value_name = "ADDRESS")]
        accounts: Vec<String>,
    },
}

/// Arguments of `chain senders add` and `remove`.
#[derive(Clone, Debug, Args)]
pub struct EditArgs {
    /// The accounts. Each takes one call.
    #[arg(value_name = "ADDRESS", required = true)]
    pub accounts: Vec<String>,

    /// A file with the admin's private key in hex, readable by its owner only; `-`: stdin. Omit it for a Safe.
    #[arg(long, value_name = "FILE")]
    pub key_file: Option<PathBuf>,

    /// Print the calldata instead of sending it, one call per line, for a multisig or a hardware wallet.
    #[arg(long, conflicts_with = "key_file")]
    pub calldata: bool,

    /// The time to wait for each transaction's receipt.
    #[arg(long, value_name = "D", default_value = "60s", value_parser = parse_duration)]
    pub timeout: Duration,
}

/// Add a change of state at a height to the Ethereum genesis of a home or a plan. It can alter any account.
#[derive(Clone, Debug, Args)]
pub struct AcceptArgs {
    /// The change, in JSON.
    #[arg(value_name = "FILE")]
    pub file: PathBuf,

    /// Change the genesis of this plan instead of a home's.
    #[arg(long, value_name = "FILE")]
    pub plan: Option<PathBuf>,

    /// The plan's directory [default: the plan's file without its extension].
    #[arg(long, value_name = "DIR", requires = "plan")]
    pub out: Option<PathBuf>,

    /// Withdraw any other change for this height or a later one.
    #[arg(long)]
    pub replace: bool,

    /// Check the change and print it, but write nothing.
    #[arg(long)]
    pub dry_run: bool,

    /// FILE is open as stdin. Root passes it to the home's owner in this way.
    #[arg(long, hide = true)]
    pub stdin: bool,

    #[arg(from_global)]
    pub rpc_url: Option<String>,

    #[arg(from_global)]
    pub home: Option<PathBuf>,
}

#[cfg(feature = "evm")]
pub use super::{accept::identify, accept::run as accept, senders::run as senders};

/// Refuses the command, because this build has no EVM.
///
/// # Errors
///
/// Always returns an error.
#[cfg(not(feature = "evm"))]
pub fn accept(_: &AcceptArgs) -> Result<(), ExitError> {
    Err(ExitError::usage("`baton chain` needs a build with the feature `evm`"))
}

/// Refuses the command, because this build has no EVM.
///
/// # Errors
///
/// Always returns an error.
#[cfg(not(feature = "evm"))]
pub fn senders(_: &SendersArgs) -> impl Future<Output = Result<(), ExitError>> {
    std::future::ready(Err(ExitError::usage("`baton chain` needs a build with the feature `evm`")))
}

/// Refuses the file, because this build has no EVM.
///
/// # Errors
///
/// Always returns an error.
#[cfg(not(feature = "evm"))]
pub fn identify(_: &std::path::Path) -> Result<(u64, String), ExitError> {
    Err(ExitError::usage("a change of state needs a build with the feature `evm`"))
}
