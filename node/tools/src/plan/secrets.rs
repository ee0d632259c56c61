//! Changes the passphrase in a plan's directory `chain`, and records there what is no longer trusted.

use std::collections::BTreeSet;
use std::path::Path;

use baton_actors::signing::signer::key_file::{self, Kdf};
use baton_base::exit::ExitError;
use baton_base::home::Home;
use baton_messages::types::Hash;
use baton_ports::signer::files::{self, FileError, Overwrite};
use baton_runtime::backup::failed;
use baton_runtime::config::Settings;
use baton_runtime::keys::{self, Keyring, KeysError, Source, layout};
use rand::RngExt;
use zeroize::Zeroizing;

use super::update;

pub(super) const PASSPHRASE: &str = "passphrase";
/// The new passphrase, while some key files may still have the old one.
pub(super) const NEXT_PASSPHRASE: &str = "passphrase.next";
/// The list of stolen hosts and operators.
pub(super) const STOLEN: &str = "stolen";
/// The list with a line `key ADDRESS` for each retired key, and `passphrase SHA256` for each former passphrase.
pub(super) const WITHDRAWN: &str = "withdrawn";

const MAX_BYTES: u64 = 1 << 20;

/// Returns the lines of a list. A missing one is empty.
pub(super) fn list(chain: &Path, name: &str) -> Result<BTreeSet<String>, ExitError> {
    let bytes = match files::read_public(&chain.join(name), MAX_BYTES) {
        Err(FileError::Missing { .. }) => vec![],
        bytes => bytes.map_err(ExitError::config)?,
    };
    let text = String::from_utf8_lossy(&bytes).to_lowercase();
    Ok(text.lines().map(str::trim).filter(|line| !line.is_empty()).map(str::to_owned).collect())
}

pub(super) fn add(chain: &Path, name: &str, line: String) -> Result<(), ExitError> {
    let mut lines = list(chain, name)?;
    lines.insert(line);
    update(&chain.join(name), lines.into_iter().map(|line| line + "\n").collect::<String>().as_bytes())
        .map(drop)
}

pub(super) fn create_passphrase(path: &Path) -> Result<(), ExitError> {
    let passphrase = Zeroizing::new(hex::encode(keys::system_random().random::<[u8; 32]>()));
    update(path, passphrase.as_bytes()).map(drop)
}

/// Refuses a passphrase that does not open every key file, because no host could start with it.
pub(super) fn check_passphrase(chain: &Path, ring: &Keyring) -> Result<(), ExitError> {
    let path = chain.join(PASSPHRASE);
    for entry in ring.entries().iter().filter(|entry| entry.source == Source::File) {
        entry.open(Some(&keys::read_passphrase(&path)?)).map_err(|error| {
            ExitError::config(format!(
                "{} does not open {entry} ({error}): restore it; `rotate.sh --keep-key` changes the passphrase", path.display()
            ))
        })?;
    }
    Ok(())
}

/// If there is a next passphrase, encrypts every key file with it, and puts it in place. It can be repeated after a crash.
pub(super) fn complete_change(home: &Home, settings: &Settings, kdf: Kdf) -> Result<(), ExitError> {
    let (current, next) = (home.root().join(PASSPHRASE), home.root().join(NEXT_PASSPHRASE));
    if !next.exists() {
        return Ok(());
    }
    let (old, new) = (keys::read_passphrase(&current)?, keys::read_passphrase(&next)?);
    super::accounts::reencrypt(home.root(), &old, &new, kdf)?;
    for name in layout::names(home, settings)?.iter().filter(|name| name.ends_with(layout::KEY_FILE)) {
        let path = home.signer_directory().join(name);
        let key =
            key_file::read(&path, &old).or_else(|_| key_file::read(&path, &new)).map_err(KeysError::from)?;
        key_file::write(&path, &key, &new, kdf, Overwrite::Replace, &mut keys::system_random())
            .map_err(KeysError::from)?;
    }
    let former = Hash::of(&files::read_private(&current, MAX_BYTES).map_err(KeysError::from)?);
    add(home.root(), WITHDRAWN, format!("passphrase {former}"))?;
    std::fs::rename(&next, &current).map_err(failed("replace", &current))
}
