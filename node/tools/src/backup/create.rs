//! `baton backup create`.
//!
//! A running node writes a checkpoint next to its store, which takes a moment. This process copies the checkpoint into
//! a temporary directory, opens the copy, writes the manifest, and gives the directory its name.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use baton_actors::signer::files::{self, Overwrite};
use baton_runtime::backup::CheckpointLock;
use baton_storage::{OpenError, Store};

use super::CreateArgs;
use super::manifest::{CONFIG, FORMAT, GENESIS, GUARD, Listed, Manifest, SETTINGS, SIGNER, STORE};
use super::transfer;
use super::verify::Contents;
use crate::admin::client;
use crate::admin::protocol::{Answer, Command, Kind};
use crate::config::template::template;
use crate::config::{Env, Flags, Settings, table};
use crate::exit::ExitError;
use crate::home::Home;
use crate::keys::layout;
use crate::logging::{note, print};
use crate::place::{StoppedNode, home_to_write};
use crate::{app, this_thread};

pub(super) fn run(args: &CreateArgs) -> Result<(), ExitError> {
    let place = StoppedNode::of(&args.node)?;
    place.genesis()?;
    let backup =
        std::path::absolute(&args.backup).map_err(|error| ExitError::usage(format!("DIR: {error}")))?;
    let (Some(name), true) = (backup.file_name(), transfer::names(&backup)?.is_empty()) else {
        return Err(ExitError::usage(format!("{} is not empty: name a new directory", backup.display())));
    };
    let partial = backup.with_file_name(format!("{}.partial-{}", name.to_string_lossy(), std::process::id()));
    if partial.exists() {
        return Err(ExitError::usage(format!(
            "{} is left from an interrupted backup: remove it",
            partial.display()
        )));
    }
    files::create_directory(&partial).map_err(ExitError::other)?;
    let written = write(&place, args, &partial)
        .and_then(|written| transfer::rename(&partial, &backup).map(|()| written));
    let (manifest, omissions) = written.inspect_err(|_| {
        // The first error is the one to report.
        let _ = transfer::remove(&partial);
    })?;
    let bytes: u64 = manifest.files.iter().map(|file| file.digest.bytes).sum();
    note(&format!("backed up {}: {bytes} bytes", manifest.summary));
    omissions.iter().for_each(|omission| note(omission));
    print(&format!("{}\n", backup.display()))
}

/// Writes a backup into `to`. Returns its manifest, and notes on what it lacks.
fn write(place: &StoppedNode, args: &CreateArgs, to: &Path) -> Result<(Manifest, Vec<String>), ExitError> {
    if !place.files.store().exists() {
        return Err(OpenError::NotInitialised(place.files.store()).into());
    }
    let lock = CheckpointLock::take(&place.files)?;
    let settings = checkpoint(place)?;
    let created = jiff::Timestamp::now().to_string();
    files::write_private(&to.join(SETTINGS), settings.as_bytes(), Overwrite::Refuse)
        .map_err(ExitError::other)?;
    let settings = Settings::gather(Some(&to.join(SETTINGS)), &Flags::default(), &Env::default())?;
    if settings.value(table::RAFT_WITNESS) {
        return Err(ExitError::usage("a witness has no engine and no key: back up another member"));
    }
    let mut sources = home_files(&settings.files(place.files.root()), &settings, args.with_key)?;
    let left_out = left_out(&place.files, &sources)?;
    let store = transfer::names(&lock.path)?;
    sources.extend(store.iter().map(|name| (format!("{STORE}/{name}"), lock.path.join(name))));
    let mut files = vec![Listed { path: SETTINGS.to_owned(), digest: transfer::digest(&to.join(SETTINGS))? }];
    for (path, from) in sources {
        files.push(Listed { digest: transfer::copy(&from, &to.join(&path))?, path });
    }
    drop(lock);
    let directories: BTreeSet<_> =
        files.iter().flat_map(|file| Path::new(&file.path).ancestors().skip(1)).collect();
    directories.into_iter().try_for_each(|directory| transfer::sync_directory(&to.join(directory)))?;
    let contents = Contents::open(to)?;
    let manifest =
        Manifest { format: FORMAT, created, baton: crate::version(), summary: contents.check_tip()?, files };
    manifest.write(to)?;
    Ok((manifest, contents.omissions().into_iter().chain(left_out).collect()))
}

/// Writes a checkpoint of the store, and returns the node's settings as a configuration file.
fn checkpoint(place: &StoppedNode) -> Result<String, ExitError> {
    let files = &place.files;
    match this_thread()?.block_on(client::ask(files.root(), &files.admin_socket(), Command::Checkpoint)) {
        Ok(Answer::Checkpoint { settings }) if files.checkpoint().exists() => Ok(settings),
        Ok(Answer::Checkpoint { .. }) => Err(ExitError::usage(format!(
            "the node wrote its checkpoint outside {}: set --db_path as for `baton start`",
            files.data().display()
        ))),
        Ok(Answer::Refused(refusal)) if refusal.kind == Kind::BadRequest => Err(ExitError::usage(
            "the node runs an earlier version without backups: upgrade it, or stop it first",
        )),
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

/// Returns the files to copy beside store and settings: the path of each in the backup, and in the home.
fn home_files(home: &Home, settings: &Settings, with_key: bool) -> Result<Vec<(String, PathBuf)>, ExitError> {
    let in_config =
        |path: PathBuf| (format!("{CONFIG}/{}", path.file_name().unwrap_or_default().display()), path);
    let produces = settings.value(table::NODE_AGGREGATOR);
    // The guard is first, so that it is hardly newer than the checkpoint.
    let mut optional = vec![(GUARD.to_owned(), home.guard()), in_config(home.import_record())];
    let mut required = vec![(GENESIS.to_owned(), home.genesis())];
    if with_key {
        optional.extend([home.node_key(), home.old_node_key()].map(in_config));
        optional.extend((!produces).then(|| (SIGNER.to_owned(), home.signer())));
    }
    if produces {
        // The public key and the settings of an external key are no secret.
        let names = layout::names(home, settings)?.into_iter();
        let names = names.filter(|name| with_key || !name.ends_with(layout::KEY_FILE));
        required.extend(names.map(|name| (format!("{CONFIG}/{name}"), home.signer_directory().join(name))));
    }
    let app = app::find(&settings.value(table::ENGINE_KIND)).filter(|_| !settings.value(table::NODE_LIGHT));
    if let Some(file) = app.and_then(app::App::chain_file) {
        let defaults =
            Settings::gather(None, &Flags::default(), &Env::default()).expect("the defaults are valid");
        required.push((in_config(file.path(home, &defaults)).0, file.path(home, settings)));
    }
    optional.retain(|(_, path)| path.exists());
    Ok([optional, required].concat())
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
