//! The command-line arguments of `baton signer`.

use std::net::SocketAddr;
use std::path::PathBuf;

use baton_runtime::place::NodeArgs;
use clap::builder::NonEmptyStringValueParser;
use clap::{Arg, Args, Subcommand};

/// Arguments of `signer`.
#[derive(Clone, Debug, Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub struct SignerArgs {
    /// A subcommand to run instead of the service.
    #[command(subcommand)]
    pub command: Option<SignerCommand>,

    /// The arguments of the service.
    #[command(flatten)]
    pub serve: ServeArgs,
}

/// Arguments of `signer` without a subcommand.
#[derive(Clone, Debug, Args)]
#[command(mut_args = hide_unused)]
pub struct ServeArgs {
    /// The listen address for gRPC.
    #[arg(long, value_name = "IP:PORT", default_value = "127.0.0.1:7340")]
    pub listen: SocketAddr,

    /// The common names or SHA-256 fingerprints of the certificates that may sign: those of the members.
    #[arg(long, value_name = "NAME,…", value_delimiter = ',', value_parser = client, required = true)]
    pub allow: Vec<String>,

    /// The authority of the clients' certificates, relative to the home.
    #[arg(long, value_name = "FILE", default_value = "config/tls/ca.pem")]
    pub tls_ca: PathBuf,

    /// The service's certificate, relative to the home.
    #[arg(long, value_name = "FILE", default_value = "config/tls/node.pem")]
    pub tls_cert: PathBuf,

    /// The key of that certificate, relative to the home.
    #[arg(long, value_name = "FILE", default_value = "config/tls/node.key")]
    pub tls_key: PathBuf,

    /// Serve /metrics, /health/live and /health/ready at this address, without TLS.
    #[arg(long, value_name = "IP:PORT")]
    pub metrics_listen: Option<SocketAddr>,

    /// The service's home directory and settings.
    #[command(flatten)]
    pub node: NodeArgs,
}

/// Subcommands of `signer`.
#[derive(Clone, Debug, Subcommand)]
pub enum SignerCommand {
    /// Create the service's home with a new or an existing key, and print the key's address.
    #[command(mut_args = hide_unused)]
    Init(InitArgs),
    /// Print the service's double-sign guard.
    #[command(mut_args = hide_unused)]
    Guard(NodeArgs),
    /// Set the guard of a stopped service if it is lost, damaged, or ahead of the chain. Recorded in the audit file.
    ///
    /// The guard forgets all headers above the height, so the key can sign those heights again. First remove any
    /// client that has requested wrong headers.
    #[command(mut_args = hide_unused)]
    SetGuard {
        /// The chain's last signed block: one below the height that the leader logs as `not signed`.
        #[arg(long)]
        height: u64,
        /// Confirm the operation.
        #[arg(long)]
        yes: bool,
        /// The service's home directory and settings.
        #[command(flatten)]
        node: NodeArgs,
    },
}

/// Arguments of `signer init`.
#[derive(Clone, Debug, Args)]
pub struct InitArgs {
    /// The chain to sign for [default: the chain of the guard in --signer-from].
    #[arg(long = "chain_id", alias = "chain-id", value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    pub chain_id: Option<String>,

    /// Copy the key (`signer.json`) from this home or `config` directory, and continue the guard beside it.
    #[arg(long, value_name = "DIR")]
    pub signer_from: Option<PathBuf>,

    /// For an existing key without a guard: the last height that it has signed, or 0.
    #[arg(long)]
    pub height: Option<u64>,

    /// Use a fast, insecure key derivation for `signer.json`. For tests only.
    #[arg(long, hide = true)]
    pub insecure_fast_kdf: bool,

    /// The home, and settings for its new configuration.
    #[command(flatten)]
    pub node: NodeArgs,
}

impl SignerArgs {
    /// Returns the home and settings of the selected command.
    pub const fn node_mut(&mut self) -> &mut NodeArgs {
        match &mut self.command {
            None => &mut self.serve.node,
            Some(
                SignerCommand::Init(InitArgs { node, .. })
                | SignerCommand::Guard(node)
                | SignerCommand::SetGuard { node, .. },
            ) => node,
        }
    }
}

/// Returns whether a setting is in a section that the service reads.
pub(super) fn is_used(setting: &str) -> bool {
    ["signer.", "log."].iter().any(|section| setting.starts_with(section))
}

fn hide_unused(arg: Arg) -> Arg {
    let name = arg.get_id().as_str();
    if baton_runtime::config::table::find(name).is_some() && !is_used(name) { arg.hide(true) } else { arg }
}

fn client(name: &str) -> Result<String, &'static str> {
    Some(name.trim().to_owned()).filter(|name| !name.is_empty()).ok_or("a name must not be empty")
}
