//! Definitions of the command-line arguments.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use baton_devtools::dev_da::{DEFAULT_BALANCE_UTIA, DevDaConfig, StrictConfig};
use baton_devtools::{devnet, load};
use baton_messages::types::Hash;
use baton_runtime::init::args::InitArgs;
use baton_runtime::keys::parse_address;
use baton_runtime::place::NodeArgs;
use baton_tools::backup::BackupArgs;
use baton_tools::chain_tool::ChainArgs;
use baton_tools::doctor::DoctorArgs;
use baton_tools::import::ImportArgs;
use baton_tools::keys::AddArgs;
use baton_tools::recover::RecoverArgs;
use baton_tools::replay::ReplayArgs;
use baton_tools::signer_service::args::SignerArgs;
use baton_tools::store_tool::GenerateArgs;
use baton_tools::tls_tool::TlsCommand;
use clap::{Args, Parser, Subcommand};
use clap_complete::Shell;

use crate::cli::bundle::BundleArgs;
use crate::cli::cluster::{ClusterArgs, HandOffArgs, LogLevelArgs, PauseArgs, StopArgs};
use crate::cli::da::DaCommand;
use crate::cli::force::ForceArgs;
use crate::cli::net_info::NetInfoArgs;
use crate::cli::profile::ProfileArgs;
use crate::cli::prove::ProveArgs;
use crate::cli::queue::QueueArgs;
use crate::cli::resume::ResumeArgs;
use crate::cli::rotation::RotationCommand;
use crate::cli::snapshot::SnapshotArgs;

/// A highly available sequencer node.
#[derive(Clone, Debug, Parser)]
#[command(name = "baton", version = crate::cli::version(), arg_required_else_help = true)]
pub(crate) struct Cli {
    /// The home directory, before the command instead of after it.
    #[arg(long = "home", id = "home_before", value_name = "DIR", hide = true)]
    pub home: Option<PathBuf>,

    /// The subcommand.
    #[command(subcommand)]
    pub command: Command,
}

/// The subcommand.
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum Command {
    /// Create a home: configuration, keys, genesis, guard and store, for a cluster of one.
    Init(Box<InitArgs>),
    /// Continue the chain of an ev-node sequencer: create a home from its home, follow the chain, and take over
    /// once that sequencer has stopped.
    Import(Box<ImportArgs>),
    /// Recover a cluster that has permanently lost its majority, from the member in this home.
    Recover(Box<RecoverArgs>),
    /// Run the node.
    #[command(aliases = ["node", "run"])]
    Start(Box<NodeArgs>),
    /// Check this machine before the node starts: settings, secrets, disk, ports, peers, DA, engine and clock.
    Doctor(Box<DoctorArgs>),
    /// Execute a node's recent Ethereum blocks again with this program, and compare the results. The node may run.
    Replay(Box<ReplayArgs>),
    /// Hand leadership to another voter without missing a block.
    Handoff(HandOffArgs),
    /// Stop a running node, unless this halts the chain.
    Stop(StopArgs),
    /// Pause block production in the whole cluster until `resume`.
    Pause(PauseArgs),
    /// Resume block production.
    Resume(ResumeArgs),
    /// Show or change the log level of a running node, without a restart.
    LogLevel(LogLevelArgs),
    /// Show the peers of a running node.
    NetInfo(Box<NetInfoArgs>),
    /// Print the hash of the genesis files and settings that new nodes take from a running node.
    Profile(Box<ProfileArgs>),
    /// Post transactions to DA, so that the sequencer must include them.
    Force(Box<ForceArgs>),
    /// Show and change the gas limit and the fees of an Ethereum chain.
    Chain(ChainArgs),
    /// Show the cluster of a running node, and change its membership.
    Cluster(ClusterArgs),
    /// Run a development DA server with Celestia's JSON-RPC, post blocks to DA again, move a chain to other namespaces, or manage the DA account.
    Da(DaArgs),
    /// Start a development DA server and nodes as child processes.
    Devnet(devnet::Args),
    /// Post transactions and measure throughput and latency.
    Load(load::Args),
    /// Print the version.
    Version,
    /// List, add, rotate, retire, export and import keys; show and set the double-sign guard.
    Keys(KeysArgs),
    /// Run a service that holds the sequencer's key and signs for the members, with a double-sign guard of its own.
    Signer(Box<SignerArgs>),
    /// Show, check and document the configuration.
    Config(ConfigArgs),
    /// Inspect the store of a stopped node, or fill one for tests.
    Store(StoreArgs),
    /// Take, list and restore snapshots of the engine's state.
    Snapshot(SnapshotArgs),
    /// Create, verify and restore a backup of everything that is needed to rebuild the chain.
    Backup(BackupArgs),
    /// Collect status, events, warnings and settings of all nodes into one file, without secrets.
    Bundle(Box<BundleArgs>),
    /// List, export, import and drop accepted transactions that wait for a block.
    Queue(QueueArgs),
    /// Create certificates for a cluster: an authority, and one for each node and operator.
    Tls(TlsArgs),
    /// Roll the engine of a stopped node back; the next start replays the blocks.
    Rollback(Box<RollbackArgs>),
    /// Remove the store of a stopped node. The guard stays.
    UnsafeClean(Box<CleanArgs>),
    /// Print a completion script for a shell.
    Completions {
        /// The shell.
        shell: Shell,
    },
}

/// Arguments of `da`.
#[derive(Clone, Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct DaArgs {
    /// A subcommand to run instead of the server.
    #[command(subcommand)]
    pub command: Option<DaCommand>,

    /// The listen address.
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:7980")]
    pub listen: SocketAddr,

    /// The directory of the block file [default: keep blocks in memory].
    #[arg(long, value_name = "DIR")]
    pub home: Option<PathBuf>,

    /// The time between empty blocks.
    #[arg(long, value_name = "D", default_value = "1s", value_parser = humantime::parse_duration)]
    pub block_time: Duration,

    /// The maximum size of a blob. Not with `--strict`, which has the limit of Celestia.
    #[arg(long, value_name = "BYTES", default_value_t = 7 << 20, conflicts_with = "strict")]
    pub max_blob_size: usize,

    /// The mean delay of each request.
    #[arg(long, value_name = "D", default_value = "0s", value_parser = humantime::parse_duration)]
    pub latency: Duration,

    /// The share of requests that fail, from 0 to 1.
    #[arg(long, value_name = "SHARE", default_value_t = 0.0)]
    pub error_rate: f64,

    /// The seed for delays and failures; the same seed and order of requests repeats them.
    #[arg(long, value_name = "N", default_value_t = 0)]
    pub seed: u64,

    /// The balance of each account at every start. Submissions cost as much as on Celestia.
    #[arg(long, value_name = "UTIA", default_value_t = DEFAULT_BALANCE_UTIA)]
    pub balance: u64,

    #[command(flatten, next_help_heading = "Strict mode")]
    pub mode: StrictConfig,
}

impl From<DaArgs> for DevDaConfig {
    fn from(args: DaArgs) -> Self {
        let DaArgs {
            command: _,
            listen,
            home,
            block_time,
            max_blob_size,
            latency,
            error_rate,
            seed,
            balance,
            mode,
        } = args;
        Self {
            listen,
            home,
            block_time,
            max_blob_size,
            latency,
            error_rate,
            seed,
            balance_utia: balance,
            mode,
        }
    }
}

/// Arguments of `keys`.
#[derive(Clone, Debug, Args)]
pub(crate) struct KeysArgs {
    /// The subcommand.
    #[command(subcommand)]
    pub command: KeysCommand,
}

/// Subcommands of `keys`.
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum KeysCommand {
    /// Print the address and public key of the sequencer's key.
    Show(Box<NodeArgs>),
    /// Print the address and location of every key of this node.
    List {
        /// Print JSON.
        #[arg(long)]
        json: bool,
        /// The node's home directory and settings.
        #[command(flatten)]
        node: Box<NodeArgs>,
    },
    /// Add a key for a rotation: a key file, or the external key that `--signer.*` flags name. The next start loads it.
    Add {
        /// The source of a key file.
        #[command(flatten)]
        key: AddArgs,
        /// The node's home directory and settings.
        #[command(flatten)]
        node: Box<NodeArgs>,
    },
    /// Subcommands for a running cluster.
    #[command(flatten)]
    Rotation(RotationCommand),
    /// Remove a key that this node no longer needs, and delete its key file.
    Retire {
        /// The key's address in hex.
        #[arg(value_parser = parse_address)]
        address: Hash,
        /// The node's home directory and settings.
        #[command(flatten)]
        node: Box<NodeArgs>,
    },
    /// Print the private key in hex. Recorded in the audit file.
    Export(Box<NodeArgs>),
    /// Print the call with which another operator's admin hands the chain over to a key of this home.
    Prove(Box<ProveArgs>),
    /// Encrypt a private key, given in hex, and store it. Recorded in the audit file.
    Import {
        /// A file with the key, readable by its owner only; `-`: stdin.
        file: PathBuf,
        /// Replace an existing key.
        #[arg(long)]
        force: bool,
        /// The node's home directory and settings.
        #[command(flatten)]
        node: Box<NodeArgs>,
    },
    /// Print the double-sign guard: the last height and header that the key signed.
    Guard(Box<NodeArgs>),
    /// Set a lost or damaged guard of a stopped node from its store.
    GuardFromCommitted {
        /// Confirm the operation.
        #[arg(long)]
        yes: bool,
        /// The node's home directory and settings.
        #[command(flatten)]
        node: Box<NodeArgs>,
    },
}

/// Arguments of `config`.
#[derive(Clone, Debug, Args)]
pub(crate) struct ConfigArgs {
    /// The subcommand.
    #[command(subcommand)]
    pub command: ConfigCommand,
}

/// Subcommands of `config`.
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum ConfigCommand {
    /// Print every value and its source, without secrets.
    Show(Box<NodeArgs>),
    /// Open settings, genesis, keys, store and engine as `baton start` does, and change nothing.
    Check(Box<NodeArgs>),
    /// Print the documentation of all settings, as in docs/reference/config.md.
    Reference,
    /// Print the documentation of all metrics, as in docs/reference/metrics.md.
    Metrics,
}

/// Arguments of `store`.
#[derive(Clone, Debug, Args)]
pub(crate) struct StoreArgs {
    /// The subcommand.
    #[command(subcommand)]
    pub command: StoreCommand,
}

/// Subcommands of `store`.
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum StoreCommand {
    /// Print what the store holds, as JSON.
    Inspect(Box<NodeArgs>),
    /// Fill a new store with a valid chain, signed and executed, for tests.
    Generate(Box<GenerateArgs>),
}

/// Arguments of `tls`.
#[derive(Clone, Debug, Args)]
pub(crate) struct TlsArgs {
    /// The subcommand.
    #[command(subcommand)]
    pub command: TlsCommand,
}

/// Arguments of `rollback`.
#[derive(Clone, Debug, Args)]
pub(crate) struct RollbackArgs {
    /// The height to roll back to [default: the last block before a missed fork, or else one below the engine's].
    #[arg(long, value_name = "HEIGHT")]
    pub height: Option<u64>,

    /// The node's home directory and settings.
    #[command(flatten)]
    pub node: NodeArgs,
}

/// Arguments of `unsafe-clean`.
#[derive(Clone, Debug, Args)]
pub(crate) struct CleanArgs {
    /// Confirm the operation.
    #[arg(long)]
    pub yes: bool,

    /// The node's home directory and settings.
    #[command(flatten)]
    pub node: NodeArgs,
}

impl KeysCommand {
    /// Applies `change` to the subcommand's node arguments.
    #[must_use]
    pub(crate) fn map_node(mut self, change: &dyn Fn(NodeArgs) -> NodeArgs) -> Self {
        match &mut self {
            Self::Show(node)
            | Self::List { node, .. }
            | Self::Add { node, .. }
            | Self::Retire { node, .. }
            | Self::Export(node)
            | Self::Guard(node)
            | Self::Import { node, .. }
            | Self::GuardFromCommitted { node, .. } => **node = change((**node).clone()),
            Self::Prove(args) => args.node = change(args.node.clone()),
            Self::Rotation(command) => {
                let home = command.home_mut();
                *home = change(NodeArgs { home: home.take(), flags: Default::default() }).home;
            }
        }
        self
    }
}

impl ConfigCommand {
    /// Applies `change` to the subcommand's node arguments, if it has any.
    #[must_use]
    pub(crate) fn map_node(mut self, change: &dyn Fn(NodeArgs) -> NodeArgs) -> Self {
        if let Self::Show(node) | Self::Check(node) = &mut self {
            **node = change((**node).clone());
        }
        self
    }
}
