//! `baton backup create`.
//!
//! A running node writes a checkpoint next to its store, which takes a moment. This process copies the checkpoint into
//! a temporary directory, opens the copy, writes the manifest, and gives the directory its name.

use std::collections::BTreeSet;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use baton_base::exit::{ExitCode, ExitError};
use baton_base::home::Home;
use baton_base::logging::{note, print};
use baton_messages::control::Options;
use baton_ports::signer::files::{self, Overwrite};
use baton_runtime::backup::{CheckpointLock, sources};
use baton_runtime::config::template::template;
use baton_runtime::config::{Env, Flags, Settings, table};
use baton_runtime::keys::layout;
use baton_runtime::place::{StoppedNode, home_to_write};
use baton_runtime::this_thread;
use baton_storage::{OpenError, Store};
use baton_web::admin::client;
use baton_web::admin::protocol::{Answer, Command, Kind};

use super::manifest::{CONFIG, FORMAT, Listed, MANIFEST, Manifest, SETTINGS};
use super::verify::Contents;
use super::{CreateArgs, rehearsal, transfer};

pub(super) fn run(args: &CreateArgs) -> Result<(), ExitError> {
    let place = StoppedNode::of(&args.node)?;
    place.genesis()?;
    assemble(&args.backup, |to| copy_home(&place, args, to))
}

/// The files that were copied into a backup, and a note on those that were left out.
pub(super) type Copied = (Vec<Listed>, Option<String>);

/// Creates a backup of the files that `copy` writes into the directory that it is given.
pub(super) fn assemble(
    backup: &Path,
    copy: impl FnOnce(&Path) -> Result<Copied, ExitError>,
) -> Result<(), ExitError> {
    let backup = std::path::absolute(backup).map_err(|error| ExitError::usage(format!("DIR: {error}")))?;
    let is_empty = transfer::names(&backup)?.iter().all(|name| name == "lost+found");
    let (Some(name), true) = (backup.file_name(), is_empty) else {
        return Err(ExitError::usage(format!("{} is not empty: name a new directory", backup.display())));
    };
    let partial = format!("{}.partial-{}", name.to_string_lossy(), std::process::id());
    // An existing directory may be a mount point, or the only place where this user can write.
    let is_prepared = backup.is_dir();
    let partial = if is_prepared { backup.join(partial) } else { backup.with_file_name(partial) };
    if partial.exists() {
        return Err(ExitError::usage(format!(
            "{} is left from an interrupted backup: remove it",
            partial.display()
        )));
    }
    files::create_directory(&partial).map_err(ExitError::other)?;
    let created = jiff::Timestamp::now().to_string();
    let written = copy(&partial).and_then(|copied| complete(&partial, created, copied)).and_then(|written| {
        let moved =
            if is_prepared { move_up(&partial, &backup) } else { transfer::rename(&partial, &backup) };
        moved.map(|()| written)
    });
    let (manifest, omissions) = written.inspect_err(|_| {
        // The first error is the one to report.
        let _ = transfer::remove(&partial);
    })?;
    let bytes: u64 = manifest.files.iter().map(|file| file.digest.bytes).sum();
    note(&format!("backed up {}: {bytes} bytes", manifest.summary));
    omissions.iter().for_each(|omission| note(omission));
    print(&format!("{}\n", backup.display()))
}

/// Moves a complete backup into the directory that contains it. The manifest goes last, so no part passes for a backup.
fn move_up(partial: &Path, backup: &Path) -> Result<(), ExitError> {
    // Only the owner can change the mode, and the files are private anyway.
    let _ = std::fs::set_permissions(backup, std::fs::Permissions::from_mode(0o700));
    let mut names = transfer::names(partial)?;
    names.sort_by_key(|name| name == MANIFEST);
    names.iter().try_for_each(|name| transfer::rename(&partial.join(name), &backup.join(name)))?;
    transfer::remove(partial)
}

/// Writes the settings of the backup in `to`.
pub(super) fn write_settings(to: &Path, settings: &str) -> Result<Listed, ExitError> {
    files::write_private(&to.join(SETTINGS), settings.as_bytes(), Overwrite::Refuse)
        .map_err(ExitError::other)?;
    Ok(Listed { path: SETTINGS.to_owned(), digest: transfer::digest(&to.join(SETTINGS))? })
}

fn copy_home(place: &StoppedNode, args: &CreateArgs, to: &Path) -> Result<Copied, ExitError> {
    if !place.files.store().exists() {
        return Err(OpenError::NotInitialised(place.files.store()).into());
    }
    let _lock = CheckpointLock::take(&place.files)?;
    let mut files = vec![write_settings(to, &checkpoint(place)?)?];
    let settings = Settings::gather(Some(&to.join(SETTINGS)), &Flags::default(), &Env::default())?;
    if settings.value(table::RAFT_WITNESS) {
        return Err(ExitError::usage("a witness has no engine and no key: back up another member"));
    }
    let sources = sources(&settings.files(place.files.root()), &settings, args.with_key)?;
    let left_out = left_out(&place.files, &sources)?;
    for (path, from) in sources {
        files.push(Listed { digest: transfer::copy(&from, &to.join(&path))?, path });
    }
    Ok((files, left_out))
}

/// Checks the copied files, and writes their manifest. Returns it with notes on what the backup lacks.
fn complete(
    to: &Path,
    created: String,
    (files, left_out): Copied,
) -> Result<(Manifest, Vec<String>), ExitError> {
    let directories: BTreeSet<_> =
        files.iter().flat_map(|file| Path::new(&file.path).ancestors().skip(1)).collect();
    directories.into_iter().try_for_each(|directory| transfer::sync_directory(&to.join(directory)))?;
    let contents = Contents::open(to)?;
    let manifest = Manifest {
        format: FORMAT,
        created,
        baton: baton_runtime::version(),
        summary: contents.check_tip()?,
        files,
    };
    let omissions = rehearsal::omissions(&contents)?;
    // A restore can correct the settings with flags, so the backup is worth keeping.
    let warning = match rehearsal::check_start(&contents) {
        Ok(_) => None,
        Err(error) if error.code == ExitCode::Integrity => return Err(error),
        Err(error) => Some(format!("warning: {error}")),
    };
    manifest.write(to)?;
    Ok((manifest, omissions.into_iter().chain(left_out).chain(warning).collect()))
}

/// Writes a checkpoint of the store, and returns the node's settings as a configuration file.
fn checkpoint(place: &StoppedNode) -> Result<String, ExitError> {
    let files = &place.files;
    match this_thread()?.block_on(client::ask(
        files.root(),
        &files.admin_socket(),
        Command::Checkpoint,
        Options::default(),
    )) {
        Ok(Answer::Checkpoint { settings }) if files.checkpoint().exists() => Ok(settings),
        Ok(Answer::Checkpoint { .. }) => Err(ExitError::usage(format!(
            "the node wrote its checkpoint outside {}: set --db_path as for `baton start`",
            files.data().display()
        ))),
        Ok(Answer::Refused(refusal)) if matches!(refusal.kind, Kind::Refused | Kind::Forbidden) => {
            Err(ExitError::usage(refusal.message))
        }
        Ok(answer) => Err(ExitError::retry_later(answer.words())),
        Err(client::Error::NotRunning { .. }) => {
            // Opening the store writes files.
            home_to_write(Some(files.root()))?;
            Store::checkpoint_closed(&files.store(), &files.checkpoint()).map_err(|error| match error {
                OpenError::InUse(_) => ExitError::retry_later(
                    "the store is in use, but the node has no admin socket: wait until it has started, or stop it if it is a \
                     full or light node",
                ),
                error => error.into(),
            })?;
            Ok(template(&place.settings))
        }
        Err(error @ client::Error::Forbidden { .. }) => Err(ExitError::usage(error)),
        Err(error) => Err(ExitError::retry_later(error)),
    }
}

/// Names the files in the home's `config` that the backup omits, unless a restored node needs none of them.
fn left_out(home: &Home, copied: &[(String, PathBuf)]) -> Result<Option<String>, ExitError> {
    let (config, known) = (
        home.root().join(CONFIG),
        [
            home.config(),
            home.lives(),
            home.signer(),
            home.signer_directory().join(layout::ADDED),
            home.node_key(),
            home.guard().with_extension("lock"),
        ],
    );
    let mut names = transfer::names(&config)?;
    names.retain(|name| {
        !known.iter().chain(copied.iter().map(|(_, path)| path)).any(|path| *path == config.join(name))
    });
    Ok((!names.is_empty()).then(|| format!("not included: {} in {}", names.join(", "), config.display())))
}
