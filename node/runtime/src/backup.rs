//! The checkpoint directory and the list of a backup's files, which a node and `baton backup` share.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use baton_base::exit::ExitError;
use baton_base::home::Home;
use baton_base::logging::note;
use baton_web::control::download;
use rustix::fs::{FlockOperation, flock};
use tracing::warn;

use crate::app;
use crate::config::settings::Setting;
use crate::config::template::partial_template;
use crate::config::{Config, Env, Flags, Settings, table};
use crate::keys::layout;

// Paths in a backup.
pub const SETTINGS: &str = "config/evnode.yaml";
pub const GENESIS: &str = "config/genesis.json";
pub const GUARD: &str = "config/guard";
pub const SIGNER: &str = "config/signer.json";
pub const DA_ACCOUNT: &str = "config/da-account.json";
pub const MOVED: &str = "config/moved.json";
pub const CONFIG: &str = "config";
pub const STORE: &str = "store";

/// A full node with this file in its home reads the archive as a restored sequencer does.
pub const DRILL_MARK: &str = "drill.mark";
/// The file in a restored home with the id of the only snapshot that the node takes from the archive.
pub const SNAPSHOT_PIN: &str = "snapshot.pin";

/// The exclusive right to a home's checkpoint directory, which is removed on drop.
#[derive(Debug)]
pub struct CheckpointLock {
    pub path: PathBuf,
    _data: File,
}

impl CheckpointLock {
    /// Takes the lock, and removes the checkpoint of an interrupted backup.
    pub fn take(files: &Home) -> Result<Self, ExitError> {
        let data = File::open(files.data()).map_err(failed("open", files.data()))?;
        flock(&data, FlockOperation::NonBlockingLockExclusive).map_err(|error| {
            ExitError::retry_later(format!(
                "cannot lock {} ({error}): another backup is running",
                files.data().display()
            ))
        })?;
        let lock = Self { path: files.checkpoint(), _data: data };
        lock.clear()?;
        Ok(lock)
    }

    fn clear(&self) -> Result<(), ExitError> {
        // RocksDB assembles a checkpoint under this name.
        remove(&self.path.with_extension("tmp"))?;
        remove(&self.path)
    }
}

impl Drop for CheckpointLock {
    fn drop(&mut self) {
        if let Err(error) = self.clear() {
            note(&format!("warning: {error}"));
        }
    }
}

/// Removes the checkpoint of an interrupted backup, because it keeps the store's obsolete files on disk.
pub(crate) fn remove_stale_checkpoint(files: &Home) {
    if files.checkpoint().exists()
        && let Err(error) = CheckpointLock::take(files)
    {
        warn!(%error, "keeping the checkpoint of a backup");
    }
}

/// Returns the files to copy beside the settings: the path of each in the backup, and in the home.
pub fn sources(
    home: &Home,
    settings: &Settings,
    with_key: bool,
) -> Result<Vec<(String, PathBuf)>, ExitError> {
    let in_config =
        |path: PathBuf| (format!("{CONFIG}/{}", path.file_name().unwrap_or_default().display()), path);
    let produces = settings.value(table::NODE_AGGREGATOR);
    // The guard is first, so that it is hardly newer than the checkpoint.
    let mut optional = vec![(GUARD.to_owned(), home.guard()), in_config(home.import_record())];
    optional.push((MOVED.to_owned(), crate::namespaces::signpost::path(home)));
    let mut required = vec![(GENESIS.to_owned(), home.genesis())];
    if with_key {
        optional.push((DA_ACCOUNT.to_owned(), crate::da_account::file(home.root(), settings)));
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
    let store = names(&home.checkpoint())?;
    required.extend(store.iter().map(|name| (format!("{STORE}/{name}"), home.checkpoint().join(name))));
    Ok([optional, required].concat())
}

/// A member's home, as the control API serves it: without private keys and credentials.
pub(crate) struct ServedHome(pub(crate) Config);

impl download::Source for ServedHome {
    fn lock(&self) -> Result<Box<dyn Send>, ExitError> {
        Ok(Box::new(CheckpointLock::take(&self.0.files)?))
    }

    fn files(&self) -> Result<Vec<(String, PathBuf)>, ExitError> {
        let files = sources(&self.0.files, &self.0.settings, false)?;
        for (name, path) in files.iter().filter(|(name, _)| name.ends_with(layout::SETTINGS_FILE)) {
            let location = Settings::gather(Some(path), &Flags::default(), &Env::default())?;
            if let Some(secret) = location.iter().find(|one| !is_public(one)) {
                return Err(ExitError::config(format!(
                    "{} in {name} holds a credential, which is never sent: create the backup on the machine",
                    secret.key.name
                )));
            }
        }
        Ok(files)
    }

    fn settings(&self) -> (String, Vec<String>) {
        let withheld =
            self.0.settings.iter().filter(|one| !is_public(one)).map(|one| one.key.name.to_owned());
        (partial_template(&self.0.settings, is_public), withheld.collect())
    }
}

fn is_public(setting: &Setting) -> bool {
    setting.shown() == setting.value.to_string()
}

/// Returns the sorted names in a directory, or none if it does not exist.
pub fn names(directory: &Path) -> Result<Vec<String>, ExitError> {
    let entries = match fs::read_dir(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(vec![]),
        entries => entries.map_err(failed("list", directory))?,
    };
    let names = entries.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()));
    let mut names = names.collect::<io::Result<Vec<_>>>().map_err(failed("list", directory))?;
    names.sort();
    Ok(names)
}

/// Returns a function that describes a failed operation on `path`.
pub fn failed(action: &'static str, path: &Path) -> impl Fn(io::Error) -> ExitError {
    move |error| ExitError::other(format!("cannot {action} {}: {error}", path.display()))
}

/// Removes a file or a directory, if it exists.
pub fn remove(path: &Path) -> Result<(), ExitError> {
    match if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) } {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed.map_err(failed("remove", path)),
    }
}
