//! `baton keys status` and `baton keys rotate`, which work on a running cluster.

#[cfg(feature = "evm")]
mod ethereum;

use std::path::PathBuf;
use std::time::Duration;

use baton_base::exit::ExitError;
use baton_base::logging::{note, print};
use baton_messages::types::Hash;
use baton_runtime::config::value::parse_duration;
use baton_runtime::keys::parse_address;
use baton_web::admin::keys::{KeysStatus, NotReady};
use baton_web::admin::protocol::{Answer, Command};
use clap::{Args, Subcommand};

use crate::cli::remote::RemoteArgs;
use crate::cli::running::{RunningNodeArgs, ask, unexpected_reply};

/// Subcommands of `keys` that need a running member.
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum RotationCommand {
    /// Show the proposer, the members that can sign with each key, and whether an old key is still needed.
    Status {
        /// Print JSON.
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        member: MemberArgs,
    },
    /// Make another key the proposer, if a majority of the voters can sign with it.
    Rotate(Box<RotateArgs>),
}

/// The location of a running member.
#[derive(Clone, Debug, Args)]
pub(crate) struct MemberArgs {
    /// The home directory of a running member [env: BATON_HOME] [default: ~/.baton].
    #[arg(long, value_name = "DIR")]
    pub home: Option<PathBuf>,

    #[command(flatten)]
    pub remote: RemoteArgs,
}

/// Arguments of `keys rotate`.
#[derive(Clone, Debug, Args)]
pub(crate) struct RotateArgs {
    /// The address of the new key, as `baton keys add` prints it.
    #[arg(value_parser = parse_address)]
    pub address: Hash,

    /// A file with the proposer admin's private key in hex, readable by its owner only; `-`: stdin. Do not store it on a member. Omit it for a Safe.
    #[arg(long, value_name = "FILE", group = "delivery")]
    pub key_file: Option<PathBuf>,

    /// Check members and chain, then print the calldata instead of sending it, for a multisig or a hardware wallet.
    #[arg(long, group = "delivery")]
    pub calldata: bool,

    /// Only check the members, for an engine with its own way to name the proposer.
    #[arg(long, group = "delivery", conflicts_with = "rpc_url")]
    pub check: bool,

    /// The Ethereum JSON-RPC of a member [default: `eth.address` of the home].
    #[arg(long, value_name = "URL")]
    pub rpc_url: Option<String>,

    /// The time to wait for the transaction's receipt, and again for the new key's first signature.
    #[arg(long, value_name = "D", default_value = "60s", value_parser = parse_duration)]
    pub timeout: Duration,

    #[command(flatten)]
    pub member: MemberArgs,
}

impl RotationCommand {
    pub(super) fn home_mut(&mut self) -> &mut Option<PathBuf> {
        match self {
            Self::Status { member, .. } => &mut member.home,
            Self::Rotate(args) => &mut args.member.home,
        }
    }
}

pub(super) async fn run(command: RotationCommand) -> Result<(), ExitError> {
    let locate = |member: &MemberArgs| RunningNodeArgs::at(member.home.clone(), member.remote.clone());
    match command {
        RotationCommand::Status { json, member } => {
            let status = survey(&locate(&member)).await?;
            if json {
                print(&(serde_json::to_string_pretty(&status).map_err(ExitError::other)? + "\n"))
            } else {
                #[cfg(feature = "evm")]
                if locate(&member).client()?.is_none()
                    && let Some(signed) = &status.signing.signed
                {
                    ethereum::warn_of_pending(member.home.as_deref(), signed).await;
                }
                print(&status.to_string())
            }
        }
        RotationCommand::Rotate(args) if args.check => {
            check_members(&survey(&locate(&args.member)).await?, args.address)?;
            print(&format!(
                "a majority can sign for {}: the engine may name it as the next proposer\n",
                args.address
            ))
        }
        #[cfg(feature = "evm")]
        RotationCommand::Rotate(args) => ethereum::rotate(&locate(&args.member), &args).await,
        #[cfg(not(feature = "evm"))]
        RotationCommand::Rotate(_) => {
            Err(ExitError::usage("this build lacks the feature `evm`: use --check"))
        }
    }
}

async fn survey(node: &RunningNodeArgs) -> Result<KeysStatus, ExitError> {
    match ask(node, Command::Keys).await? {
        Answer::Keys(status) => Ok(*status),
        other => Err(unexpected_reply(&other)),
    }
}

/// Applies the majority rule, and warns of each member that cannot sign.
fn check_members(status: &KeysStatus, address: Hash) -> Result<(), ExitError> {
    let unable = status.check_rotation(&address.0).map_err(|error| match error {
        NotReady::Unstable => ExitError::retry_later(error),
        NotReady::Minority { .. } => ExitError::usage(error),
    })?;
    for member in unable {
        note(&format!(
            "warning: {member}; after the rotation it cannot lead until it can sign with the new key"
        ));
    }
    Ok(())
}
