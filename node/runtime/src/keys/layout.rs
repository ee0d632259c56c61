//! The files of a home's keys, below `signer.signer_path`.
//!
//! ```text
//! signer.json                the configured key, if it is a file
//! signer.pub                 its public key, if it is external or retired
//! keys/ADDRESS/signer.json   an added key file, or:
//! keys/ADDRESS/signer.pub    the public key of an added external key
//! keys/ADDRESS/signer.yaml   its settings; written last
//! ```

use std::fmt::Write;
use std::io;
use std::path::{Path, PathBuf};

use baton_actors::signing::key_tracker::StoredKeys;
use baton_actors::signing::signer::key_file;
use baton_base::exit::ExitError;
use baton_base::home::Home;
use baton_messages::text::decode;
use baton_messages::types::Hash;
use baton_ports::signer::files::{self, FileError, Overwrite};
use serde::{Deserialize, Serialize};

use super::{KeysError, is_external, parse_address};
use crate::config::template::yaml;
use crate::config::{Settings, signer};
use crate::place::put_file;

pub const KEY_FILE: &str = "signer.json";
pub const PUBLIC_FILE: &str = "signer.pub";
pub const SETTINGS_FILE: &str = "signer.yaml";
pub const ADDED: &str = "keys";

/// Maximum size of each file, in bytes.
pub const MAX_BYTES: u64 = 64 << 10;

/// The contents of `signer.pub`, as JSON.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PublicRecord {
    #[serde(with = "hex_key")]
    pub public_key: [u8; 32],
    /// The settings that named the key when its public key was read; empty for a key file.
    pub name: String,
    /// Whether the node ignores the key, although the settings still name it.
    pub retired: bool,
}

mod hex_key {
    use serde::de::Error;
    use serde::{Deserialize, Deserializer, Serializer};

    pub(super) fn serialize<S: Serializer>(key: &[u8; 32], serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&hex::encode(key))
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<[u8; 32], D::Error> {
        hex::FromHex::from_hex(String::deserialize(deserializer)?).map_err(D::Error::custom)
    }
}

impl PublicRecord {
    pub fn read(directory: &Path) -> Result<Option<Self>, ExitError> {
        let path = directory.join(PUBLIC_FILE);
        let bytes = match files::read_public(&path, MAX_BYTES) {
            Err(FileError::Missing { .. }) => return Ok(None),
            bytes => bytes.map_err(KeysError::from)?,
        };
        let damaged = |why: &dyn std::fmt::Display| {
            ExitError::config(format!("{} is damaged ({why}): copy it from another member", path.display()))
        };
        let text = decode(&bytes).map_err(|error| damaged(&error))?;
        serde_json::from_str(&text).map(Some).map_err(|error| damaged(&error))
    }

    pub fn write(&self, directory: &Path) -> Result<(), ExitError> {
        let json = serde_json::to_string(self).map_err(ExitError::other)? + "\n";
        write(&directory.join(PUBLIC_FILE), json.as_bytes())
    }
}

pub fn write(path: &Path, bytes: &[u8]) -> Result<(), ExitError> {
    Ok(files::write_private(path, bytes, Overwrite::Replace).map_err(KeysError::from)?)
}

/// Writes the `signer.yaml` of an added key.
pub fn write_location(home: &Home, address: Hash, settings: &Settings) -> Result<(), ExitError> {
    let mut text = "# The location of an added key. The node reads this file when it starts.\n".to_owned();
    for setting in signer::location(settings) {
        let _ = writeln!(text, "{}: {}", setting.key.name, yaml(&setting.value));
    }
    write(&added_directory(home, address).join(SETTINGS_FILE), text.as_bytes())
}

/// Removes a file or a directory durably, if it exists.
pub fn remove(path: &Path) -> Result<(), ExitError> {
    let removed = if path.is_dir() { std::fs::remove_dir_all(path) } else { std::fs::remove_file(path) };
    match removed.and_then(|()| std::fs::File::open(path.with_file_name("."))?.sync_all()) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            Err(ExitError::other(format!("cannot remove {}: {error}", path.display())))
        }
        _ => Ok(()),
    }
}

/// Returns the public key of the key file in `directory`.
pub(super) fn file_public(directory: &Path) -> Result<[u8; 32], ExitError> {
    Ok(key_file::read_public(&directory.join(KEY_FILE)).map_err(KeysError::from)?)
}

/// Returns whether `directory` has a key file with this address.
pub fn has_file_of(directory: &Path, address: Hash) -> bool {
    file_public(directory).is_ok_and(|public| Hash::of(&public) == address)
}

pub fn added_directory(home: &Home, address: Hash) -> PathBuf {
    home.signer_directory().join(ADDED).join(address.to_string())
}

/// Returns the sorted addresses of the added keys. The remains of an interrupted command do not count.
pub fn added(home: &Home) -> Result<Vec<Hash>, ExitError> {
    let path = home.signer_directory().join(ADDED);
    if !path.is_dir() {
        return Ok(vec![]);
    }
    let failed = |error| ExitError::config(format!("cannot list {}: {error}", path.display()));
    let mut addresses = vec![];
    for entry in std::fs::read_dir(&path).map_err(failed)? {
        let Ok(address) = parse_address(&entry.map_err(failed)?.file_name().to_string_lossy()) else {
            continue;
        };
        let has = |name| added_directory(home, address).join(name).try_exists().map_err(failed);
        if has(KEY_FILE)? || has(SETTINGS_FILE)? {
            addresses.push(address);
        }
    }
    addresses.sort_by_key(|address| address.0);
    Ok(addresses)
}

/// The keys that a home has on disk.
#[derive(Debug)]
pub(crate) struct HomeKeys(pub(crate) Home);

impl StoredKeys for HomeKeys {
    fn contains(&self, address: Hash) -> bool {
        let (added, directory) = (added_directory(&self.0, address), self.0.signer_directory());
        if added.join(KEY_FILE).exists() || added.join(SETTINGS_FILE).exists() {
            return true;
        }
        match PublicRecord::read(directory) {
            Ok(Some(record)) if Hash::of(&record.public_key) == address => !record.retired,
            _ => has_file_of(directory, address),
        }
    }
}

/// Returns whether the home's files have this key or its location. No service is contacted.
pub fn holds(home: &Home, address: Hash) -> bool {
    HomeKeys(home.clone()).contains(address)
}

/// Returns whether the configured key is a key file that is not retired.
pub(super) fn uses_key_file(home: &Home, settings: &Settings) -> Result<bool, ExitError> {
    if is_external(settings) {
        return Ok(false);
    }
    let directory = home.signer_directory();
    Ok(match PublicRecord::read(directory)?.filter(|record| record.retired) {
        Some(retired) => home.signer().exists() && file_public(directory)? != retired.public_key,
        None => true,
    })
}

/// Returns the files that the home's keys consist of, relative to `signer.signer_path`.
pub fn names(home: &Home, settings: &Settings) -> Result<Vec<String>, ExitError> {
    let mut names = vec![];
    names.extend(uses_key_file(home, settings)?.then(|| KEY_FILE.to_owned()));
    names.extend(home.signer_directory().join(PUBLIC_FILE).exists().then(|| PUBLIC_FILE.to_owned()));
    for address in added(home)? {
        let is_service = added_directory(home, address).join(SETTINGS_FILE).exists();
        let files: &[&str] = if is_service { &[PUBLIC_FILE, SETTINGS_FILE] } else { &[KEY_FILE] };
        names.extend(files.iter().map(|name| format!("{ADDED}/{address}/{name}")));
    }
    Ok(names)
}

/// Returns whether [`names`] can contain this name.
pub fn is_name(name: &str) -> bool {
    match name.split('/').collect::<Vec<_>>()[..] {
        [KEY_FILE | PUBLIC_FILE] => true,
        [ADDED, address, KEY_FILE | PUBLIC_FILE | SETTINGS_FILE] => parse_address(address).is_ok(),
        _ => false,
    }
}

/// Returns the paths of the key files in use. The list is empty if it cannot be determined: reading the keys
/// reports the reason.
pub fn key_files(home: &Home, settings: &Settings) -> Vec<PathBuf> {
    let names = names(home, settings).unwrap_or_default().into_iter();
    names.filter(|name| name.ends_with(KEY_FILE)).map(|name| home.signer_directory().join(name)).collect()
}

/// Returns whether the home has a key file, or the public key of an external or retired key.
#[must_use]
pub fn has_key(home: &Home) -> bool {
    home.signer().exists() || home.signer_directory().join(PUBLIC_FILE).exists()
}

/// Copies all keys of a home, without the guard. An interrupted copy can be repeated.
///
/// # Errors
///
/// Returns an error if a file cannot be read or written, or if `to` has another key file.
pub fn copy_keys(from: &Home, to: &Home, settings: &Settings) -> Result<(), ExitError> {
    for name in names(from, settings)? {
        let (from, to) = (from.signer_directory().join(&name), to.signer_directory().join(&name));
        if name.ends_with(KEY_FILE) {
            put_file(&to, &files::read_private(&from, MAX_BYTES).map_err(KeysError::from)?, &from)?;
        } else if !to.exists() {
            write(&to, &files::read_public(&from, MAX_BYTES).map_err(KeysError::from)?)?;
        }
    }
    Ok(())
}

/// Returns `home` with the keys of `directory`, which is another home or its directory of keys.
pub fn with_keys_of(home: &Home, directory: &Path) -> Result<Home, ExitError> {
    let shown = directory.display();
    let directory =
        std::path::absolute(directory).map_err(|error| ExitError::usage(format!("{shown}: {error}")))?;
    let places =
        [directory.clone(), directory.join("config")].map(|place| home.clone().with_signer_path(place));
    places.into_iter().find(has_key).ok_or_else(|| {
        ExitError::usage(format!("neither {shown} nor {shown}/config has a signer.json or a signer.pub"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_encoding_of_a_public_record_is_stable() {
        let record = PublicRecord { public_key: [0xab; 32], name: "k=v".to_owned(), retired: true };
        let json = format!(r#"{{"public_key":"{}","name":"k=v","retired":true}}"#, "ab".repeat(32));
        assert_eq!(serde_json::to_string(&record).unwrap(), json);
        assert_eq!(serde_json::from_str::<PublicRecord>(&json).unwrap(), record);
    }

    #[test]
    fn no_name_leaves_the_directory_of_keys() {
        assert!(is_name(&format!("keys/{}/signer.yaml", Hash::default())) && is_name("signer.pub"));
        assert!(!is_name("keys/../signer.json") && !is_name("/signer.json") && !is_name("guard"));
    }
}
