//! `baton chain`: shows and changes the parameters, the senders and the state of an Ethereum chain.

#[cfg(feature = "evm")]
mod accept;
#[cfg(feature = "evm")]
mod genesis_file;
#[cfg(feature = "evm")]
mod multisig;
#[cfg(feature = "evm")]
pub mod proposer;
#[cfg(feature = "evm")]
mod protect;
#[cfg(feature = "evm")]
mod public_keys;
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

use baton_base::exit::ExitError;
use baton_runtime::config::value::parse_duration;
use clap::{ArgGroup, Args, Subcommand};

#[cfg(feature = "evm")]
pub use self::accept::identify;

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
    /// Show or change the list of accounts that may, or may not, send transactions.
    #[command(subcommand)]
    Senders(SendersCommand),
    /// Add a change of state at a height to the Ethereum genesis of a home or a plan. It can alter any account.
    Accept(AcceptArgs),
    /// Schedule the protective rules that the Ethereum genesis of a home or a plan lacks.
    Protect(ProtectArgs),
}

/// Arguments of `chain set`.
#[derive(Clone, Debug, Args)]
#[command(group(ArgGroup::new("change").required(true).multiple(true)))]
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

    /// Print the calldata instead of sending it, one call per line, for a multisig or a hardware wallet.
    #[arg(long, group = "delivery")]
    pub calldata: bool,

    /// Allow a role for a development account, as for a trial. Its key is public. Nothing is funded.
    #[arg(long)]
    pub fund_dev_accounts: bool,

    /// The time to wait for the transaction's receipt.
    #[arg(long, value_name = "D", default_value = "60s", value_parser = parse_duration)]
    pub timeout: Duration,
}

/// The ids of the flags that change a parameter.
const PARAMETER_FLAGS: [&str; 4] = ["gas_limit", "min_base_fee", "gas_per_byte", "fee_recipient"];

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

/// Arguments of `chain accept`.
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

    /// Allow a role for a development account, as for a trial. Its key is public. Nothing is funded.
    #[arg(long)]
    pub fund_dev_accounts: bool,

    /// FILE is open as stdin. Root passes it to the home's owner in this way.
    #[arg(long, hide = true)]
    pub stdin: bool,
}

/// Arguments of `chain protect`.
#[derive(Clone, Debug, Args)]
pub struct ProtectArgs {
    /// The first block with the rules. Give every node the same one, and restart all before it.
    #[arg(long, value_name = "HEIGHT")]
    pub height: u64,

    /// Change the genesis of this plan instead of a home's.
    #[arg(long, value_name = "FILE")]
    pub plan: Option<PathBuf>,

    /// The plan's directory [default: the plan's file without its extension].
    #[arg(long, value_name = "DIR", requires = "plan")]
    pub out: Option<PathBuf>,

    /// Print the rules, but write nothing.
    #[arg(long)]
    pub dry_run: bool,
}

/// Runs a subcommand.
///
/// # Errors
///
/// Returns an error if an argument is invalid, the node does not reply, or the chain refuses a change.
#[cfg(feature = "evm")]
pub fn run(args: &ChainArgs) -> Result<(), ExitError> {
    use baton_runtime::this_thread;

    match &args.command {
        ChainCommand::Show { json } => this_thread()?.block_on(show::run(args, *json)),
        ChainCommand::Set(set) => this_thread()?.block_on(set::run(args, set)),
        ChainCommand::Senders(command) => this_thread()?.block_on(senders::run(args, command)),
        ChainCommand::Accept(accept) => accept::run(args, accept),
        ChainCommand::Protect(protect) => protect::run(args, protect),
    }
}

/// Refuses every subcommand, because this build has no EVM.
///
/// # Errors
///
/// Always returns an error.
#[cfg(not(feature = "evm"))]
pub fn run(_: &ChainArgs) -> Result<(), ExitError> {
    Err(ExitError::usage("`baton chain` needs a build with the feature `evm`"))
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
