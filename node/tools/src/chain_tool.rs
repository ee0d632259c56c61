//! `baton chain`: shows and changes the parameters, the senders and the state of an Ethereum chain.

#[cfg(feature = "evm")]
mod accept;
#[cfg(feature = "evm")]
mod execute;
#[cfg(feature = "evm")]
mod follower;
#[cfg(feature = "evm")]
mod multisig;
#[cfg(feature = "evm")]
pub mod proposer;
#[cfg(feature = "evm")]
mod public_keys;
#[cfg(feature = "evm")]
mod schedule;
#[cfg(feature = "evm")]
mod send;
#[cfg(feature = "evm")]
mod senders;
#[cfg(feature = "evm")]
mod set;
#[cfg(feature = "evm")]
mod show;

use std::path::{Path, PathBuf};
use std::time::Duration;

use baton_base::exit::ExitError;
use baton_runtime::config::value::parse_duration;
use baton_web::admin::protocol::{Answer, Command};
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
    /// Show a file that a command printed for a Safe, check the owners' signatures, and send the transaction.
    Execute(ExecuteArgs),
    /// Amend the chain's state or rules, on a cluster or a full node. It can alter any account.
    Accept(AcceptArgs),
    /// Withdraw an amendment that has not run.
    Withdraw(WithdrawArgs),
    /// Schedule the protective rules that the chain lacks.
    Protect(ProtectArgs),
    /// Schedule a fork for a date, or rules for a height. Deploys the system contracts of Amsterdam.
    Schedule(ScheduleArgs),
    /// Print the cluster's amendments, as a file that `accept` takes on a full node.
    Amendments {
        /// Use the control API at these URLs instead of a home [env: BATON_REMOTE].
        #[arg(long, value_name = "URL[,URL…]")]
        remote: Option<String>,

        /// The directory with ca.pem, client.pem and client.key, from `baton tls client` [env: BATON_REMOTE_TLS].
        #[arg(long, value_name = "DIR")]
        remote_tls: Option<PathBuf>,
    },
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

    /// Allow a lower price than DA costs if a coin is worth one TIA.
    #[arg(long)]
    pub allow_low_fee: bool,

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

/// Arguments of `chain execute`.
#[derive(Clone, Debug, Args)]
pub struct ExecuteArgs {
    /// The output of `chain set`, `chain senders` or `keys rotate`.
    #[arg(value_name = "FILE")]
    pub file: PathBuf,

    /// Files with the owners' signatures, as from `cast wallet sign --data --from-file FILE`.
    #[arg(value_name = "SIGNATURE")]
    pub signatures: Vec<PathBuf>,

    /// A file with the private key of any funded account, which sends; `-`: stdin. An owner's key also signs.
    #[arg(long, value_name = "FILE")]
    pub key_file: Option<PathBuf>,

    /// Print the calldata for the Safe instead of sending it, for a hardware wallet.
    #[arg(long, conflicts_with = "key_file")]
    pub calldata: bool,

    /// The time to wait for the transaction's receipt.
    #[arg(long, value_name = "D", default_value = "60s", value_parser = parse_duration)]
    pub timeout: Duration,
}

/// The arguments of every command that amends the chain.
#[derive(Clone, Debug, Default, Args)]
pub struct AmendArgs {
    /// Also update this plan and its full nodes.
    #[arg(long, value_name = "FILE")]
    pub plan: Option<PathBuf>,

    /// The plan's directory [default: the plan's file without its extension].
    #[arg(long, value_name = "DIR", requires = "plan")]
    pub out: Option<PathBuf>,

    /// Withdraw the waiting amendments with the same subject.
    #[arg(long)]
    pub replace: bool,

    /// Check and print the amendment, but change nothing.
    #[arg(long)]
    pub dry_run: bool,

    /// The reason, shown in the audit events.
    #[arg(long, value_name = "TEXT")]
    pub reason: Option<String>,

    /// Use the control API at these URLs instead of a home [env: BATON_REMOTE].
    #[arg(long, value_name = "URL[,URL…]")]
    pub remote: Option<String>,

    /// The directory with ca.pem, client.pem and client.key, from `baton tls client` [env: BATON_REMOTE_TLS].
    #[arg(long, value_name = "DIR")]
    pub remote_tls: Option<PathBuf>,
}

impl AmendArgs {
    /// Returns whether the command uses the control API. A `home` flag takes precedence over `BATON_REMOTE`.
    #[must_use]
    pub fn is_remote(&self, home: Option<&Path>) -> bool {
        let is_set = std::env::var("BATON_REMOTE").is_ok_and(|urls| !urls.trim().is_empty());
        self.remote.is_some() || (home.is_none() && is_set)
    }
}

/// Sends a command to the leader, through the node of a home or through the control API.
pub type Sender = fn(Option<&Path>, &AmendArgs, Command) -> Result<Answer, ExitError>;

/// Arguments of `chain accept`.
#[derive(Clone, Debug, Args)]
pub struct AcceptArgs {
    /// The amendment, in JSON; `-`: stdin.
    #[arg(value_name = "FILE")]
    pub file: PathBuf,

    /// The block of a change of state whose file has none [default: the next block of the paused chain].
    #[arg(long, value_name = "HEIGHT")]
    pub height: Option<u64>,

    #[command(flatten)]
    pub amend: AmendArgs,

    /// Allow a role for a development account, as for a trial. Its key is public. Nothing is funded.
    #[arg(long)]
    pub fund_dev_accounts: bool,

    /// FILE is open as stdin. Root passes it to the home's owner in this way.
    #[arg(long, hide = true)]
    pub stdin: bool,
}

impl AcceptArgs {
    /// Returns whether the amendment is on stdin.
    #[must_use]
    pub fn reads_stdin(&self) -> bool {
        self.stdin || self.file.as_os_str() == "-"
    }
}

/// Arguments of `chain withdraw`.
#[derive(Clone, Debug, Args)]
#[command(mut_arg("replace", |flag| flag.hide(true)))]
pub struct WithdrawArgs {
    /// The amendment's hash, as `baton cluster status` shows it.
    #[arg(value_name = "HASH")]
    pub hash: String,

    #[command(flatten)]
    pub amend: AmendArgs,
}

/// Arguments of `chain protect`.
#[derive(Clone, Debug, Args)]
pub struct ProtectArgs {
    /// The first block with the rules. Every full node needs the same one before that block.
    #[arg(long, value_name = "HEIGHT")]
    pub height: u64,

    #[command(flatten)]
    pub amend: AmendArgs,
}

/// Arguments of `chain schedule`.
#[derive(Clone, Debug, Args)]
#[command(group(ArgGroup::new("start").required(true)))]
pub struct ScheduleArgs {
    /// Forks like `amsterdam`, or keys of `config.evolve` like `freeGas` and `contractSizeLimit=65536`.
    #[arg(value_name = "NAME[=VALUE]", required = true)]
    pub names: Vec<String>,

    /// The time of the forks: a day in UTC like `2030-03-01`, a time like `2030-03-01T12:00Z`, or Unix seconds.
    #[arg(long, value_name = "DATE", group = "start")]
    pub at: Option<String>,

    /// The first block with the rules.
    #[arg(long, value_name = "HEIGHT", group = "start")]
    pub height: Option<u64>,

    /// A file with the private key of any funded account, which deploys the missing contracts; `-`: stdin.
    #[arg(long, value_name = "FILE", conflicts_with = "height")]
    pub key_file: Option<PathBuf>,

    /// Only deploy the contracts. A plan's script does so on the machine with the key, and schedules on a member.
    #[arg(long, hide = true, requires = "key_file")]
    pub contracts_only: bool,

    /// The time to wait for each deployment's receipt.
    #[arg(long, value_name = "D", default_value = "60s", value_parser = parse_duration)]
    pub timeout: Duration,

    #[command(flatten)]
    pub amend: AmendArgs,

    /// The key file is open as stdin. Root passes it to the home's owner in this way.
    #[arg(long, hide = true)]
    pub stdin: bool,
}

impl ChainCommand {
    /// Returns the shared arguments of a command that amends the chain.
    #[must_use]
    pub const fn amend_args(&self) -> Option<&AmendArgs> {
        match self {
            Self::Schedule(ScheduleArgs { contracts_only: true, .. }) => None,
            Self::Accept(AcceptArgs { amend, .. })
            | Self::Withdraw(WithdrawArgs { amend, .. })
            | Self::Schedule(ScheduleArgs { amend, .. })
            | Self::Protect(ProtectArgs { amend, .. }) => Some(amend),
            Self::Show { .. }
            | Self::Set(_)
            | Self::Senders(_)
            | Self::Execute(_)
            | Self::Amendments { .. } => None,
        }
    }
}

/// Runs a subcommand.
///
/// # Errors
///
/// Returns an error if an argument is invalid, the node does not reply, or the chain refuses a change.
#[cfg(feature = "evm")]
pub fn run(args: &ChainArgs, send: Sender) -> Result<(), ExitError> {
    use baton_messages::amendment::Request;
    use baton_runtime::this_thread;

    match &args.command {
        ChainCommand::Show { json } => this_thread()?.block_on(show::run(args, *json)),
        ChainCommand::Set(set) => this_thread()?.block_on(set::run(args, set)),
        ChainCommand::Senders(command) => this_thread()?.block_on(senders::run(args, command)),
        ChainCommand::Execute(execute) => this_thread()?.block_on(execute::run(args, execute)),
        ChainCommand::Accept(accept) => accept::run(args, accept, send),
        ChainCommand::Schedule(schedule) => schedule::run(args, schedule, send),
        ChainCommand::Amendments { remote, remote_tls } => {
            let (remote, remote_tls) = (remote.clone(), remote_tls.clone());
            accept::list(args, &AmendArgs { remote, remote_tls, ..AmendArgs::default() }, send)
        }
        ChainCommand::Withdraw(WithdrawArgs { hash, amend }) => {
            accept::request(args, amend, Request::Withdraw { hash: hash.to_lowercase() }, send)
        }
        ChainCommand::Protect(ProtectArgs { height, amend }) => {
            accept::submit(args, amend, &serde_json::json!({ "protect": height }).to_string(), send)
        }
    }
}

/// Refuses every subcommand, because this build has no EVM.
///
/// # Errors
///
/// Always returns an error.
#[cfg(not(feature = "evm"))]
pub fn run(_: &ChainArgs, _: Sender) -> Result<(), ExitError> {
    Err(ExitError::usage("`baton chain` needs a build with the feature `evm`"))
}

/// Refuses the file, because this build has no EVM.
///
/// # Errors
///
/// Always returns an error.
#[cfg(not(feature = "evm"))]
pub fn identify(_: &Path, _: u64) -> Result<(u64, String), ExitError> {
    Err(ExitError::usage("a change of state needs a build with the feature `evm`"))
}
