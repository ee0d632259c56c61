//! Reads and writes Baton's genesis file, and checks it against the signing key.

use std::path::{Path, PathBuf};

use baton_messages::genesis::{Genesis, GenesisError, repeated_keys};
use baton_messages::text::{NotText, decode};
use baton_messages::types::Hash;
use baton_ports::signer::files::{self, FileError, Overwrite};

use crate::exit::ExitError;

/// Maximum size of a genesis file. Real ones are about a page of text.
const LIMIT: u64 = 1024 * 1024;

/// Reason why a genesis file cannot be loaded, written or used.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The file does not exist.
    #[error(
        "{} does not exist: copy the chain's genesis there, or start a new chain with `baton init`",
        path.display()
    )]
    Missing { path: PathBuf },
    /// Reading or writing the file failed.
    #[error(transparent)]
    File(FileError),
    /// The file has malformed bytes.
    #[error("{} is {source}", path.display())]
    NotText { path: PathBuf, source: NotText },
    /// A field has an invalid value.
    #[error("{}: {source}", path.display())]
    Invalid {
        path: PathBuf,
        /// The field and the rule that it violates.
        source: GenesisError,
    },
    /// The genesis names a proposer other than this node's key.
    #[error(
        "{} has proposer_address {proposer}, but the key {} has address {address}: genesis and key must be of the same chain",
        path.display(),
        key.display()
    )]
    OtherProposer {
        /// The genesis file.
        path: PathBuf,
        /// The proposer address in the genesis, in hex.
        proposer: String,
        /// The key file.
        key: PathBuf,
        /// The key's address.
        address: Hash,
    },
}

impl From<Error> for ExitError {
    fn from(error: Error) -> Self {
        Self::config(error)
    }
}

/// Reads and validates a genesis file.
///
/// # Errors
///
/// Returns an error if the file is missing, unreadable or invalid. The error names the file and any invalid
/// field.
pub fn load(path: &Path) -> Result<Genesis, Error> {
    Genesis::from_json(&read(path)?).map_err(|source| Error::Invalid { path: path.to_path_buf(), source })
}

/// Returns a warning for each key that a genesis file repeats.
#[must_use]
pub fn repeats(path: &Path) -> Vec<String> {
    let keys = repeated_keys(&read(path).unwrap_or_default()).into_iter();
    keys.map(|(key, value)| {
        format!("{} repeats {key}: reading the last value, {value}, as ev-node does", path.display())
    })
    .collect()
}

fn read(path: &Path) -> Result<String, Error> {
    let bytes = files::read_public(path, LIMIT).map_err(|error| match error {
        FileError::Missing { path } => Error::Missing { path },
        other => Error::File(other),
    })?;
    let text = decode(&bytes).map_err(|source| Error::NotText { path: path.to_path_buf(), source })?;
    Ok(text.into_owned())
}

/// Writes a genesis file atomically and durably.
///
/// # Errors
///
/// Returns an error if the genesis is invalid, the file exists and may not be overwritten, or the write
/// fails.
pub fn write(path: &Path, genesis: &Genesis, overwrite: Overwrite) -> Result<(), Error> {
    let json = genesis.to_json().map_err(|source| Error::Invalid { path: path.to_path_buf(), source })?;
    files::write_private(path, json.as_bytes(), overwrite).map_err(Error::File)
}

/// Checks that the key belongs to the chain's proposer.
///
/// # Errors
///
/// Returns an error if `address` differs from the proposer address in the genesis.
pub fn check_proposer(path: &Path, genesis: &Genesis, key: &Path, address: Hash) -> Result<(), Error> {
    if genesis.proposer_address == address.0.as_slice() {
        return Ok(());
    }
    let proposer = hex::encode(&genesis.proposer_address);
    Err(Error::OtherProposer { path: path.to_path_buf(), proposer, key: key.to_path_buf(), address })
}

#[cfg(test)]
mod tests {
    use baton_messages::types::{DaHeight, Height, Timestamp};

    use super::*;

    fn genesis() -> Genesis {
        Genesis {
            chain_id: "chain-1".into(),
            start_time: Timestamp(1_735_787_046_123_456_789),
            initial_height: Height(1),
            proposer_address: Hash::of(b"key").to_bytes(),
            da_start_height: DaHeight(3),
            da_epoch_forced_inclusion: 50,
        }
    }

    #[test]
    fn a_written_genesis_loads_and_is_not_overwritten_by_default() {
        let home = tempfile::tempdir().unwrap();
        let path = home.path().join("config/genesis.json");
        write(&path, &genesis(), Overwrite::Refuse).unwrap();
        assert_eq!(load(&path).unwrap(), genesis());
        let again = write(&path, &genesis(), Overwrite::Refuse);
        assert!(matches!(again, Err(Error::File(FileError::Exists { .. }))));
    }

    #[test]
    fn a_genesis_that_breaks_a_rule_is_not_written() {
        let home = tempfile::tempdir().unwrap();
        let path = home.path().join("genesis.json");
        let nameless = Genesis { chain_id: String::new(), ..genesis() };
        assert!(matches!(write(&path, &nameless, Overwrite::Refuse), Err(Error::Invalid { .. })));
        assert!(!path.exists());
    }

    #[test]
    fn errors_name_the_file_the_field_and_the_rule() {
        let home = tempfile::tempdir().unwrap();
        let path = home.path().join("genesis.json");
        assert!(load(&path).unwrap_err().to_string().contains("baton init"));
        for (from, to, expected) in [
            ("\"chain-1\"", "\"\"", GenesisError::NoChainId.to_string()),
            ("\"initial_height\": 1", "\"initial_height\": 0", GenesisError::InitialHeight.to_string()),
            ("\"initial_height\": 1", "\"initial_height\": \"x\"", "\"x\"".to_owned()),
            ("\"chain_id\"", "\"chain\"", "chain".to_owned()),
        ] {
            let json = genesis().to_json().unwrap().replace(from, to);
            files::write_private(&path, json.as_bytes(), Overwrite::Replace).unwrap();
            let error = load(&path).unwrap_err().to_string();
            assert!(error.contains(&path.display().to_string()) && error.contains(&expected), "{error}");
        }
        for garbage in [&b""[..], b"{", b"\xff\xfe", b"[]", b"null"] {
            files::write_private(&path, garbage, Overwrite::Replace).unwrap();
            assert!(load(&path).unwrap_err().to_string().contains(&path.display().to_string()));
        }
    }

    #[test]
    fn a_genesis_is_read_as_people_save_it() {
        let home = tempfile::tempdir().unwrap();
        let path = home.path().join("genesis.json");
        let marked = format!("\u{feff}{}", genesis().to_json().unwrap().replace('\n', "\r\n"));
        let utf16: Vec<u8> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for saved in [marked.as_bytes(), &utf16[..]] {
            files::write_private(&path, saved, Overwrite::Replace).unwrap();
            assert_eq!(load(&path).unwrap(), genesis());
        }
        files::write_private(&path, b"{\"chain_id\": \"caf\xe9\"}", Overwrite::Replace).unwrap();
        assert!(load(&path).unwrap_err().to_string().ends_with("is not UTF-8 text"));
    }

    #[test]
    fn another_key_than_the_proposers_is_refused() {
        let (path, key) = (Path::new("genesis.json"), Path::new("signer.json"));
        assert!(check_proposer(path, &genesis(), key, Hash::of(b"key")).is_ok());
        let refused = check_proposer(path, &genesis(), key, Hash::of(b"other")).unwrap_err().to_string();
        assert!(refused.contains(&Hash::of(b"key").to_string()), "{refused}");
        assert!(refused.contains(&Hash::of(b"other").to_string()), "{refused}");
    }
}
