//! `baton backup`: copies everything that is needed to rebuild a chain, checks such a copy, and makes a home from it.
//!
//! ```text
//! manifest.json    format version, summary, and the size and checksum of every other file
//! config/          genesis files, settings, guard and, on request, the keys
//! store/           a checkpoint of the store
//! ```
//!
//! A restored home never continues as the member that was backed up:
//! see `docs/adr/0017-catching-up-before-producing.md`.

mod account;
mod archived;
mod create;
mod download;
pub mod drill;
mod manifest;
mod record;
mod rehearsal;
mod restore;
mod settings;
mod transfer;
mod trial;
mod verify;

use std::path::PathBuf;

use baton_base::exit::ExitError;
use baton_runtime::place::NodeArgs;
use clap::{Args, Subcommand};

#[cfg(feature = "evm")]
pub(crate) use self::archived::url as archive_url;
pub use self::download::download;

/// Returns whether a directory is a finished backup.
#[cfg(feature = "evm")]
pub(crate) fn is_backup(directory: &std::path::Path) -> bool {
    directory.join(manifest::MANIFEST).is_file()
}

/// Arguments of `backup`.
#[derive(Clone, Debug, Args)]
pub struct BackupArgs {
    /// The subcommand.
    #[command(subcommand)]
    pub command: BackupCommand,
}

/// Subcommands of `backup`.
#[derive(Clone, Debug, Subcommand)]
pub enum BackupCommand {
    /// Copy genesis files, settings, guard and store of a running or stopped node into a new directory.
    Create(Box<CreateArgs>),
    /// Rehearse a restore from the archive beside a running node, and compare the state root. Signs and posts nothing.
    Drill(Box<drill::DrillArgs>),
    /// Check every file of a backup and the chain in its store, and rehearse its restore. Changes nothing.
    Verify {
        /// The backup, or an archive. A bucket's settings come from the environment, such as `BATON_ARCHIVE_ENDPOINT`.
        #[arg(value_name = "DIR|URL")]
        backup: PathBuf,
    },
    /// Make a new home from a backup or an archive, after every member is lost. The node catches up before it produces.
    Restore(Box<RestoreArgs>),
}

/// Arguments of `backup create`.
#[derive(Clone, Debug, Args)]
pub struct CreateArgs {
    /// The directory to create.
    #[arg(value_name = "DIR")]
    pub backup: PathBuf,

    /// Include the encrypted key files and the peer-to-peer key. The passphrase is never included.
    #[arg(long)]
    pub with_key: bool,

    /// The node's home directory and settings.
    #[command(flatten)]
    pub node: NodeArgs,

    /// Fetch the backup, without private keys, from the control API at one of these URLs [env: BATON_REMOTE].
    #[arg(long, value_name = "URL[,URL…]", conflicts_with = "home")]
    pub remote: Option<String>,

    /// The directory with ca.pem, client.pem and client.key, from `baton tls client` [env: BATON_REMOTE_TLS].
    #[arg(long, value_name = "DIR")]
    pub remote_tls: Option<PathBuf>,
}

/// Arguments of `backup restore`.
#[derive(Clone, Debug, Args)]
pub struct RestoreArgs {
    /// The backup, or an archive.
    #[arg(value_name = "DIR|URL")]
    pub backup: PathBuf,

    /// The directory with the key files, if the backup has none. A newer guard beside it is used too.
    #[arg(long, value_name = "DIR")]
    pub signer_from: Option<PathBuf>,

    /// Confirm that no other node with the sequencer's key will ever run again.
    #[arg(long)]
    pub others_are_gone: bool,

    /// The new home, and settings that replace those in the backup.
    #[command(flatten)]
    pub node: NodeArgs,
}

/// Runs `baton backup` on local files; [`download()`] runs `create --remote`. `home` is the `--home` flag before the subcommand.
///
/// # Errors
///
/// Returns an error with exit code 70 if a backup is damaged. Other errors name the file or setting at fault.
pub fn run(command: BackupCommand, home: Option<PathBuf>) -> Result<(), ExitError> {
    match command {
        BackupCommand::Create(mut args) => {
            args.node.home = args.node.home.or(home);
            create::run(&args)
        }
        BackupCommand::Drill(args) => drill::run(*args, home),
        BackupCommand::Verify { backup } => {
            archived::url(&backup).map_or_else(|| verify::run(&backup), archived::verify)
        }
        BackupCommand::Restore(mut args) => {
            args.node.home = args.node.home.or(home);
            archived::url(&args.backup)
                .map_or_else(|| restore::run(&args), |url| archived::restore(url, &args))
        }
    }
}
