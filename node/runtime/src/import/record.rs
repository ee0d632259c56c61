//! The import record, `config/import.json`. It names the old home, and the block at which the chain was taken
//! over.
//!
//! The record is kept next to the key instead of in the store, so that it survives if the store is removed or
//! restored.

use std::path::{Path, PathBuf};

use baton_base::exit::ExitError;
use baton_base::home::Home;
use baton_messages::types::{Hash, Height};
use baton_ports::signer::files::{self, FileError, Overwrite};
use serde::{Deserialize, Serialize};

use crate::keys::KeysError;

/// Maximum size of the record file, in bytes.
const LIMIT: u64 = 64 << 10;

/// The last block of the old sequencer, after which Baton continues the chain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Finished {
    /// The height of the old chain's last block.
    pub height: Height,
    pub hash: Hash,
}

/// The record of an import.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// The old home.
    pub from: PathBuf,
    pub chain_id: String,
    /// The genesis hash in hex.
    pub genesis: String,
    /// The address of the old sequencer's RPC server.
    pub old_rpc: String,
    /// The old sequencer's databases. A running sequencer holds a lock on one of them.
    pub old_data: Vec<PathBuf>,
    /// The old sequencer's key file.
    pub old_key: PathBuf,
    /// The block at which the chain was taken over; `None` while the node is still following.
    pub finished: Option<Finished>,
}

#[derive(Serialize, Deserialize)]
struct FinishedJson {
    height: u64,
    hash: String,
}

#[derive(Serialize, Deserialize)]
struct RecordJson {
    from: PathBuf,
    chain_id: String,
    genesis: String,
    old_rpc: String,
    old_data: Vec<PathBuf>,
    old_key: PathBuf,
    finished: Option<FinishedJson>,
}

impl Record {
    /// Reads the record of a home, or returns `None` if it has none.
    ///
    /// # Errors
    ///
    /// Returns an error if the record is unreadable or damaged.
    pub fn read(files: &Home) -> Result<Option<Self>, ExitError> {
        Self::read_file(&files.import_record())
    }

    /// Reads the record in `directory` or in its `config` subdirectory.
    ///
    /// # Errors
    ///
    /// Returns an error if the record is unreadable or damaged.
    pub fn read_beside(directory: &Path) -> Result<Option<Self>, ExitError> {
        for place in [directory.join("import.json"), directory.join("config/import.json")] {
            if let Some(record) = Self::read_file(&place)? {
                return Ok(Some(record));
            }
        }
        Ok(None)
    }

    fn read_file(path: &Path) -> Result<Option<Self>, ExitError> {
        let damaged = |reason: String| {
            ExitError::config(format!(
                "{} is damaged: {reason}. It records where the chain continues: restore it from a backup, do not remove it",
                path.display()
            ))
        };
        if !path.exists() {
            return Ok(None);
        }
        let bytes = files::read_public(path, LIMIT).map_err(KeysError::from)?;
        let json: RecordJson = serde_json::from_slice(&bytes).map_err(|error| damaged(error.to_string()))?;
        let finished = match json.finished {
            None => None,
            Some(FinishedJson { height, hash }) => {
                let hash = parse_hash(&hash).ok_or_else(|| damaged(format!("{hash:?} is not a hash")))?;
                Some(Finished { height: Height(height), hash })
            }
        };
        let RecordJson { from, chain_id, genesis, old_rpc, old_data, old_key, .. } = json;
        Ok(Some(Self { from, chain_id, genesis, old_rpc, old_data, old_key, finished }))
    }

    /// Writes the record. It is durable when this returns.
    ///
    /// # Errors
    ///
    /// Returns an error if the file cannot be written.
    pub fn write(&self, files: &Home, overwrite: Overwrite) -> Result<(), ExitError> {
        let json = RecordJson {
            from: self.from.clone(),
            chain_id: self.chain_id.clone(),
            genesis: self.genesis.clone(),
            old_rpc: self.old_rpc.clone(),
            old_data: self.old_data.clone(),
            old_key: self.old_key.clone(),
            finished: self
                .finished
                .map(|finished| FinishedJson { height: finished.height.0, hash: finished.hash.to_string() }),
        };
        let text = serde_json::to_string_pretty(&json).map_err(ExitError::other)? + "\n";
        match files::write_private(&files.import_record(), text.as_bytes(), overwrite) {
            Ok(()) => Ok(()),
            Err(FileError::Exists { path }) => Err(ExitError::config(format!(
                "another process has just created {}: run this command again",
                path.display()
            ))),
            Err(error) => Err(KeysError::from(error).into()),
        }
    }
}

/// Parses a hash from 64 hex digits.
#[must_use]
pub(crate) fn parse_hash(text: &str) -> Option<Hash> {
    let mut bytes = [0; 32];
    hex::decode_to_slice(text.trim(), &mut bytes).ok()?;
    Some(Hash(bytes))
}

/// Parses the optional value of `--hash`.
///
/// # Errors
///
/// Returns an error if the value is not 64 hex digits.
pub fn parse_hash_flag(text: Option<&str>) -> Result<Option<Hash>, ExitError> {
    let parse = |text| {
        parse_hash(text).ok_or_else(|| ExitError::usage(format!("--hash {text} must be 64 hex digits")))
    };
    text.map(parse).transpose()
}

#[cfg(test)]
mod tests {
    use baton_base::exit::ExitCode;

    use super::*;

    fn record(finished: Option<Finished>) -> Record {
        Record {
            from: PathBuf::from("/old"),
            chain_id: "chain-1".to_owned(),
            genesis: Hash::of(b"genesis").to_string(),
            old_rpc: "127.0.0.1:7331".to_owned(),
            old_data: vec![PathBuf::from("/old/data/testapp")],
            old_key: PathBuf::from("/old/config/signer.json"),
            finished,
        }
    }

    #[test]
    fn a_record_comes_back_as_it_was_written() {
        let dir = tempfile::tempdir().unwrap();
        let files = Home::new(dir.path());
        assert_eq!(Record::read(&files).unwrap(), None);
        record(None).write(&files, Overwrite::Refuse).unwrap();
        assert_eq!(Record::read(&files).unwrap(), Some(record(None)));
        let finished = record(Some(Finished { height: Height(7), hash: Hash::of(b"seven") }));
        assert!(finished.write(&files, Overwrite::Refuse).is_err());
        assert_eq!(Record::read(&files).unwrap(), Some(record(None)), "what is there stays");
        finished.write(&files, Overwrite::Replace).unwrap();
        assert_eq!(Record::read(&files).unwrap(), Some(finished.clone()));
        assert_eq!(Record::read_beside(dir.path()).unwrap(), Some(finished.clone()));
        assert_eq!(Record::read_beside(&dir.path().join("config")).unwrap(), Some(finished));
    }

    #[test]
    fn a_damaged_record_is_an_error() {
        let dir = tempfile::tempdir().unwrap();
        let files = Home::new(dir.path());
        record(None).write(&files, Overwrite::Refuse).unwrap();
        let path = files.import_record();
        for damage in ["", "{}", "{\"finished\": 3}"] {
            std::fs::write(&path, damage).unwrap();
            let refusal = Record::read(&files).unwrap_err();
            assert!(refusal.code == ExitCode::Config && refusal.message.contains("import.json"), "{refusal}");
        }
    }
}
