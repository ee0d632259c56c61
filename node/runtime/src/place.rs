//! Locates the home directory of a command, and gives access to the files of a stopped node.

pub mod republished;

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use baton_base::exit::ExitError;
use baton_base::genesis;
use baton_base::home::Home;
pub use baton_base::home::open_options;
use baton_messages::genesis::Genesis;
use baton_ports::signer::files::{self, Overwrite};
use baton_storage::Store;
use baton_storage::rocks::retry_while_changing;
use clap::Args;

use crate::config::signer::is_path;
use crate::config::{Env, Flags, Settings, config_file, table, text};
use crate::keys;

/// The node's home directory and settings.
#[derive(Clone, Debug, Args)]
pub struct NodeArgs {
    /// The home directory [env: BATON_HOME] [default: ~/.baton].
    #[arg(long, value_name = "DIR")]
    pub home: Option<PathBuf>,

    /// Settings.
    #[command(flatten)]
    pub flags: Flags,
}

/// Returns the home directory: `--home`, else `BATON_HOME`, else `~/.baton`. The path is absolute, so that
/// paths in messages work from any directory.
///
/// # Errors
///
/// Returns an error if the flag or the variable is empty, or if neither is set and there is no `HOME`.
pub fn home(flag: Option<&Path>) -> Result<PathBuf, ExitError> {
    let environment = std::env::var_os("BATON_HOME");
    let home = chosen(flag, environment.as_deref().map(Path::new), std::env::home_dir().as_deref())?;
    // A value from an environment file may contain `~/` or quotes, because no shell has processed it.
    let home = home.to_str().map_or_else(|| home.clone(), text::path);
    std::path::absolute(&home)
        .map_err(|error| ExitError::usage(format!("the home {}: {error}", home.display())))
}

/// Returns the home directory for a command that writes to it.
///
/// # Errors
///
/// Returns an error if `home` fails, or if root runs the command in another user's home. That user could not
/// read the files that root creates.
pub fn home_to_write(flag: Option<&Path>) -> Result<PathBuf, ExitError> {
    let home = home(flag)?;
    if let Ok(metadata) = std::fs::metadata(&home) {
        refuse_root(&home, metadata.uid(), rustix::process::geteuid().as_raw())?;
    }
    Ok(home)
}

fn refuse_root(home: &Path, owner: u32, user: u32) -> Result<(), ExitError> {
    if user != 0 || owner == 0 {
        return Ok(());
    }
    Err(ExitError::usage(format!(
        "{} belongs to user {owner}, who could not read files that root creates there: run this command as that user \
         (`sudo -u '#{owner}' baton …`)",
        home.display()
    )))
}

fn chosen(
    flag: Option<&Path>,
    environment: Option<&Path>,
    of_user: Option<&Path>,
) -> Result<PathBuf, ExitError> {
    let is_empty = |path: &&Path| path.as_os_str().is_empty();
    match (flag, environment, of_user.filter(|path| !is_empty(path))) {
        (Some(home), ..) if is_empty(&home) => Err(ExitError::usage("--home is empty")),
        (Some(home), ..) => Ok(home.to_owned()),
        (None, Some(home), _) if is_empty(&home) => {
            Err(ExitError::usage("BATON_HOME is empty: unset it or name a directory"))
        }
        (None, Some(home), _) => Ok(home.to_owned()),
        (None, None, Some(home)) => Ok(home.join(".baton")),
        (None, None, None) => Err(ExitError::usage("HOME is not set: add --home DIR")),
    }
}

/// The files and settings of a stopped node.
#[derive(Clone, Debug)]
pub struct StoppedNode {
    pub files: Home,
    /// The settings, including those from the configuration file if it exists.
    pub settings: Settings,
}

impl StoppedNode {
    /// Locates the home and reads its settings.
    ///
    /// Each value is validated, but combinations are not, so that tools also work on a node that would refuse
    /// to start.
    ///
    /// # Errors
    ///
    /// Returns an error if the file cannot be read, a key is unknown or a value is invalid.
    pub fn of(args: &NodeArgs) -> Result<Self, ExitError> {
        Self::at(&home(args.home.as_deref())?, args)
    }

    /// Like `of`, for a command that writes to the home.
    ///
    /// # Errors
    ///
    /// Returns an error if `of` or `home_to_write` would fail.
    pub fn to_write(args: &NodeArgs) -> Result<Self, ExitError> {
        Self::at(&home_to_write(args.home.as_deref())?, args)
    }

    fn at(root: &Path, args: &NodeArgs) -> Result<Self, ExitError> {
        let file = config_file(root);
        let file = file.exists().then_some(file);
        let settings =
            Settings::gather(file.as_deref(), &args.flags, &Env::of_process())?.with_inferred_engine(root);
        Ok(Self { files: settings.files(root), settings })
    }

    /// Loads the genesis.
    ///
    /// # Errors
    ///
    /// Returns an error if the genesis is missing or invalid.
    pub fn genesis(&self) -> Result<Genesis, ExitError> {
        if !self.files.root().exists()
            && std::env::var_os("BATON_REMOTE").is_some_and(|urls| !urls.is_empty())
        {
            return Err(ExitError::config(format!(
                "{} does not exist, and this command needs a node's files, not BATON_REMOTE: set --home, or put \
                 `sh cluster/host.sh HOST` before it",
                self.files.root().display()
            )));
        }
        let file = genesis::load(&self.files.genesis())?;
        Ok(republished::in_force(file, &self.files.store(), &self.files, &self.settings))
    }

    /// Returns the path of the passphrase file.
    ///
    /// # Errors
    ///
    /// Returns an error if `signer.passphrase_file` is not set.
    pub fn passphrase_file(&self) -> Result<PathBuf, ExitError> {
        self.settings.passphrase_file().ok_or_else(|| {
            ExitError::config(
                "signer.passphrase_file is not set: set --signer.passphrase_file to a file, or to - for stdin",
            )
        })
    }

    /// Opens the store.
    ///
    /// # Errors
    ///
    /// Returns an error if `Store::open` fails.
    pub fn open_store(&self, genesis: &Genesis) -> Result<Store, ExitError> {
        Ok(Store::open(open_options(&self.files, genesis))?)
    }

    /// Reads the store without a lock, so the node may run. If that removes a file in use, `read` is called again with
    /// a later state.
    ///
    /// # Errors
    ///
    /// Returns an error if [`Store::rehearse_open`] or `read` fails.
    pub fn read_store<T>(
        &self,
        mut read: impl FnMut(&Store) -> Result<T, ExitError>,
    ) -> Result<T, ExitError> {
        let genesis = self.genesis()?;
        retry_while_changing(&self.files.store(), || {
            let store = Store::rehearse_open(open_options(&self.files, &genesis))?;
            let result = read(&store);
            store.close();
            result
        })
    }

    /// Lists the home's keys.
    ///
    /// # Errors
    ///
    /// Returns an error if [`keys::Keyring::of`] fails.
    pub fn keyring(&self) -> Result<keys::Keyring, ExitError> {
        keys::Keyring::of(&self.files, &self.settings)
    }

    /// Reads the passphrase and decrypts the key.
    ///
    /// # Errors
    ///
    /// Returns an error if either file is missing or accessible to other users, or if the passphrase is
    /// wrong.
    pub fn key(&self) -> Result<baton_ports::key::FileKey, ExitError> {
        let passphrase = keys::read_passphrase(&self.passphrase_file()?)?;
        Ok(keys::open(&self.files, &passphrase)?)
    }
}

/// Converts the paths of secret files in `flags` to absolute paths, so that they stay valid in another
/// working directory.
pub fn absolute_paths(flags: &mut Flags) -> Result<(), ExitError> {
    // A signer's file is relative to the home, unless the working directory has it.
    let of_signer = flags.0.iter().filter(|(name, path)| is_path(name) && text::path(path).exists());
    let of_signer: Vec<_> = of_signer.map(|(name, _)| *name).collect();
    for key in
        of_signer.into_iter().chain([table::SIGNER_PASSPHRASE_FILE.name, table::EVM_JWT_SECRET_FILE.name])
    {
        if let Some(file) = flags.0.get_mut(key).filter(|file| !matches!(file.as_str(), "" | "-")) {
            let absolute = std::path::absolute(text::path(file))
                .map_err(|error| ExitError::config(format!("{key} {file}: {error}")))?;
            *file = absolute.display().to_string();
        }
    }
    Ok(())
}

/// Writes a new file. An existing file with the same contents is accepted, because an interrupted `init` may
/// have left it.
pub fn put_file(to: &Path, bytes: &[u8], from: &Path) -> Result<(), ExitError> {
    if std::fs::read(to).is_ok_and(|there| there == bytes) {
        return Ok(());
    }
    match files::write_private(to, bytes, Overwrite::Refuse) {
        Err(files::FileError::Exists { path }) => Err(ExitError::config(format!(
            "{} already exists and differs from {}: remove the wrong one",
            path.display(),
            from.display()
        ))),
        written => Ok(written.map_err(keys::KeysError::from)?),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn root_may_not_write_to_the_home_of_another_user() {
        let refused = refuse_root(Path::new("/var/lib/baton"), 997, 0).unwrap_err();
        assert!(refused.to_string().contains("sudo -u '#997' baton"), "{refused}");
        for (owner, user) in [(0, 0), (997, 997), (997, 1000)] {
            assert_eq!(refuse_root(Path::new("/h"), owner, user), Ok(()), "{owner} {user}");
        }
    }

    #[test]
    fn the_home_flag_overrides_the_environment_and_the_default() {
        let path = |text: &'static str| Some(Path::new(text));
        let home = |flag, environment, of_user| chosen(flag, environment, of_user).ok();
        assert_eq!(home(path("/b"), path("/a"), path("/u")), Some("/b".into()));
        assert_eq!(home(None, path("/a"), path("/u")), Some("/a".into()));
        assert_eq!(home(None, None, path("/u")), Some("/u/.baton".into()));
        assert_eq!(home(None, None, path("")), None);
        let empty = chosen(None, path(""), path("/u")).unwrap_err();
        assert!(empty.to_string().contains("BATON_HOME"), "{empty}");
        assert!(chosen(path(""), path("/a"), path("/u")).unwrap_err().to_string().contains("--home"));
    }
}
