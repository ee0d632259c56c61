//! The manifest of a backup. It is written last, so a directory without it is not a backup.

use std::fmt;
use std::path::Path;

use baton_base::exit::ExitError;
use baton_messages::text::decode;
use baton_ports::signer::files::{self, FileError, Overwrite};
pub(super) use baton_runtime::backup::{CONFIG, GENESIS, GUARD, SETTINGS, SIGNER, STORE};
use serde::{Deserialize, Serialize};

/// The format version of backups that this program writes and reads.
pub(super) const FORMAT: u32 = 1;

pub(super) const MANIFEST: &str = "manifest.json";

/// Maximum size of a manifest, in bytes.
const MAX_BYTES: u64 = 64 << 20;

/// The contents of `manifest.json`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Manifest {
    pub(super) format: u32,
    /// The time of the checkpoint, in RFC 3339.
    pub(super) created: String,
    /// The version of the program that wrote the backup.
    pub(super) baton: String,
    pub(super) summary: Summary,
    pub(super) files: Vec<Listed>,
}

/// The contents of a backup's store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Summary {
    pub(super) chain_id: String,
    /// The height of the last block.
    pub(super) height: u64,
    /// The header hash of the last block, in hex.
    pub(super) hash: String,
    /// Number of accepted transactions that are in no block.
    pub(super) queued: usize,
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { chain_id, height, hash, queued } = self;
        write!(f, "chain {chain_id} up to block {height} ({hash}), with {queued} queued transactions")
    }
}

/// A file of a backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Listed {
    /// The path in the backup: `config/NAME`, `config/keys/ADDRESS/NAME` or `store/NAME`.
    pub(super) path: String,
    #[serde(flatten)]
    pub(super) digest: Digest,
}

/// The size and checksum of a file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Digest {
    pub(super) bytes: u64,
    /// The SHA-256 hash in hex.
    pub(super) sha256: String,
}

impl Listed {
    /// Returns whether the file belongs to a sequencer key.
    pub(super) fn is_key(&self) -> bool {
        is_key(&self.path)
    }

    /// Returns the file's name if it is in `directory`.
    pub(super) fn name_in(&self, directory: &str) -> Option<&str> {
        name_in(&self.path, directory)
    }
}

fn is_key(path: &str) -> bool {
    path.strip_prefix("config/").is_some_and(baton_runtime::keys::layout::is_name)
}

fn name_in<'a>(path: &'a str, directory: &str) -> Option<&'a str> {
    let name = path.strip_prefix(directory)?.strip_prefix('/')?;
    (!matches!(name, "" | "." | "..") && !name.contains('/')).then_some(name)
}

/// Returns whether a backup can have a file at this path.
pub(super) fn is_path(path: &str) -> bool {
    name_in(path, CONFIG).or(name_in(path, STORE)).is_some() || is_key(path)
}

impl Manifest {
    pub(super) fn has(&self, path: &str) -> bool {
        self.files.iter().any(|file| file.path == path)
    }

    pub(super) fn write(&self, backup: &Path) -> Result<(), ExitError> {
        let text = serde_json::to_string_pretty(self).expect("texts and numbers are valid JSON") + "\n";
        files::write_private(&backup.join(MANIFEST), text.as_bytes(), Overwrite::Refuse)
            .map_err(ExitError::other)
    }

    pub(super) fn read(backup: &Path) -> Result<Self, ExitError> {
        let path = backup.join(MANIFEST);
        let bytes = files::read_public(&path, MAX_BYTES).map_err(|error| match error {
            FileError::Missing { .. } if backup.is_dir() => {
                ExitError::integrity(format!("{error}: the directory is not a backup, or an unfinished one"))
            }
            error => ExitError::config(error),
        })?;
        Self::parse(&bytes)
            .map_err(|error| ExitError::new(error.code, format!("{}: {}", path.display(), error.message)))
    }

    fn parse(bytes: &[u8]) -> Result<Self, ExitError> {
        #[derive(Deserialize)]
        struct Versioned {
            format: u32,
        }
        let damaged =
            |why: &dyn fmt::Display| ExitError::integrity(format!("the manifest is damaged: {why}"));
        let text = decode(bytes).map_err(|error| damaged(&error))?;
        // Read the version first, because another format may have other fields.
        let Versioned { format } = serde_json::from_str(&text).map_err(|error| damaged(&error))?;
        if format != FORMAT {
            return Err(ExitError::config(format!(
                "the backup has format {format}, but this program reads format {FORMAT}: use the version of baton that wrote it"
            )));
        }
        let manifest: Self = serde_json::from_str(&text).map_err(|error| damaged(&error))?;
        if let Some(file) = manifest.files.iter().find(|file| !is_path(&file.path)) {
            return Err(damaged(&format!("{:?} is not a path in a backup", file.path)));
        }
        match [SETTINGS, GENESIS, "store/CURRENT"].into_iter().find(|path| !manifest.has(path)) {
            Some(path) => Err(damaged(&format!("it does not list {path}"))),
            None => Ok(manifest),
        }
    }
}

#[cfg(test)]
mod tests {
    use baton_base::exit::ExitCode;

    use super::*;

    const GOLDEN: &str = concat!(
        r#"{"format":1,"created":"2025-01-02T03:04:05Z","baton":"0.1.0","#,
        r#""summary":{"chain_id":"c","height":9,"hash":"ab","queued":2},"files":["#,
        r#"{"path":"config/evnode.yaml","bytes":1,"sha256":"01"},{"path":"config/genesis.json","bytes":2,"sha256":"02"},"#,
        r#"{"path":"store/CURRENT","bytes":3,"sha256":"03"}]}"#
    );

    #[test]
    fn the_encoding_of_a_manifest_is_stable() {
        assert_eq!(serde_json::to_string(&Manifest::parse(GOLDEN.as_bytes()).unwrap()).unwrap(), GOLDEN);
    }

    #[test]
    fn a_damaged_or_newer_manifest_is_refused() {
        for (text, code, words) in [
            (r#"{"format":2}"#.to_owned(), ExitCode::Config, "format 2"),
            (GOLDEN[..90].to_owned(), ExitCode::Integrity, "damaged"),
            (
                GOLDEN.replace("store/CURRENT", "store/LOG"),
                ExitCode::Integrity,
                "does not list store/CURRENT",
            ),
            (GOLDEN.replace("store/CURRENT", "store/../x"), ExitCode::Integrity, "not a path"),
            (GOLDEN.replace("store/CURRENT", "/store/x"), ExitCode::Integrity, "not a path"),
        ] {
            let error = Manifest::parse(text.as_bytes()).unwrap_err();
            assert!(error.code == code && error.message.contains(words), "{text}: {error}");
        }
    }
}
