//! The signer's audit log of signed headers, refusals and key operations, with one JSON object per line.
//!
//! The logs of all runs and members, taken together, must show at most one signed header per height (hazard
//! I1). Each line is written before the signer hands out the signature. A line survives a process crash, but
//! may be lost in a power failure. Only the guard is guaranteed to survive a power failure.
//!
//! The file is rotated when it grows large. An operator may also move the file while the node is stopped, or
//! copy and truncate it at any time.

mod runs;

use std::fs::File;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use baton_messages::sync::Mutex;
use baton_messages::types::{Hash, Height, Term, Timestamp};
use baton_ports::serde_formats::{hex_hash, rfc3339};
use serde::{Deserialize, Serialize};

pub use self::runs::RunAudit;
use crate::support::record_file::{RecordFile, Rotation};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Line {
    /// The time of the event, written in RFC 3339 format.
    #[serde(with = "rfc3339")]
    pub time: Timestamp,
    #[serde(flatten)]
    pub event: Event,
}

/// An event that concerns the key or its guard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "snake_case")]
pub enum Event {
    /// A header was signed.
    Signed {
        height: Height,
        #[serde(with = "hex_hash")]
        hash: Hash,
        /// The term of the grant.
        term: Term,
    },
    /// A header below the guard's height was signed again, because its signature was lost.
    SignedAgain {
        height: Height,
        #[serde(with = "hex_hash")]
        hash: Hash,
    },
    /// A request was refused. Consecutive identical refusals are written once.
    Refused {
        /// The kind of request: `header`, `again`, `envelope`, `data` or `note`.
        what: String,
        height: Height,
        /// The header's hash.
        #[serde(with = "hex_hash")]
        hash: Hash,
        /// The reason for the refusal.
        reason: String,
    },
    /// The guard advanced to a header that another member signed.
    Noted {
        height: Height,
        /// The header's hash.
        #[serde(with = "hex_hash")]
        hash: Hash,
    },
    /// The guard was created for a chain without blocks.
    GuardCreated {
        /// The initial guarded height, which is one below the height of the first block.
        height: Height,
    },
    /// An operator set the guard.
    GuardSet {
        /// The new guarded height.
        height: Height,
        /// The new guarded hash.
        #[serde(with = "hex_hash")]
        hash: Hash,
        /// Description of the previous guard.
        before: String,
    },
    /// An operator imported a key.
    KeyImported {
        /// The key's address.
        #[serde(with = "hex_hash")]
        address: Hash,
    },
    /// An operator added a key.
    KeyAdded {
        /// The key's address.
        #[serde(with = "hex_hash")]
        address: Hash,
    },
    /// An operator retired a key.
    KeyRetired {
        /// The key's address.
        #[serde(with = "hex_hash")]
        address: Hash,
    },
    /// An operator exported the key.
    KeyExported {
        /// The key's address.
        #[serde(with = "hex_hash")]
        address: Hash,
    },
}

/// Failure to read or write the audit log.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("audit log {}: {reason}", path.display())]
pub struct AuditIo {
    pub path: PathBuf,
    pub reason: String,
}

/// A destination for audit log lines.
pub trait Audit: Send + 'static {
    /// Writes a line. Once this returns, the line survives a process crash.
    ///
    /// # Errors
    ///
    /// Returns an error if the line cannot be written. The signature must not be released in that case.
    fn record(&mut self, line: &Line) -> Result<(), AuditIo>;

    /// Like `record`, for the signature of a block without transactions. `parent` is the previous header's hash.
    ///
    /// # Errors
    ///
    /// Returns the errors of `record`.
    fn record_empty_block(&mut self, line: &Line, parent: &[u8]) -> Result<(), AuditIo> {
        let _ = parent;
        self.record(line)
    }
}

/// An audit log that appends to a file.
#[derive(Debug)]
pub struct FileAudit(RecordFile);

impl FileAudit {
    /// Opens the file without rotation, creating it with mode 0600 if necessary.
    ///
    /// # Errors
    ///
    /// Returns an error if the file cannot be opened or created.
    pub fn open(path: &Path) -> Result<Self, AuditIo> {
        Self::open_rotating(path, Rotation::NEVER)
    }

    /// Opens the file like `open`, but rotates it when it grows large.
    ///
    /// # Errors
    ///
    /// Returns an error if the file cannot be opened or created.
    pub fn open_rotating(path: &Path, rotation: Rotation) -> Result<Self, AuditIo> {
        RecordFile::open(path, rotation).map(Self).map_err(|error| failure(path, &error))
    }

    /// Records an event of the key of a Celestia account. The line also has that account's address.
    ///
    /// # Errors
    ///
    /// Returns an error if the line cannot be written.
    pub fn record_for_account(&mut self, line: &Line, account: &str) -> Result<(), AuditIo> {
        #[derive(Serialize)]
        struct AccountLine<'a> {
            #[serde(flatten)]
            line: &'a Line,
            account: &'a str,
        }
        self.append(&AccountLine { line, account })
    }

    fn append(&mut self, line: &impl Serialize) -> Result<(), AuditIo> {
        let Self(file) = self;
        let mut bytes = serde_json::to_vec(line).map_err(|error| failure(file.path(), &error))?;
        bytes.push(b'\n');
        file.append(&bytes).map_err(|error| failure(file.path(), &error))
    }
}

fn failure(path: &Path, error: &dyn std::error::Error) -> AuditIo {
    AuditIo { path: path.to_path_buf(), reason: error.to_string() }
}

impl Audit for FileAudit {
    fn record(&mut self, line: &Line) -> Result<(), AuditIo> {
        self.append(line)
    }
}

/// Reads an audit log. Returns the valid lines and the number of invalid ones, such as truncated lines. A
/// missing file counts as empty. The line of an open run (see [`RunAudit`]) comes last.
///
/// # Errors
///
/// Returns an error if the file cannot be read.
pub fn read(path: &Path) -> Result<(Vec<Line>, usize), AuditIo> {
    let file = match File::open(path) {
        Ok(file) => file,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok((vec![], 0)),
        Err(error) => return Err(failure(path, &error)),
    };
    let mut lines = vec![];
    let mut unreadable = 0;
    for bytes in BufReader::new(file).split(b'\n') {
        let bytes = bytes.map_err(|error| failure(path, &error))?;
        match serde_json::from_slice(&bytes) {
            Ok(line) => lines.push(line),
            Err(_) if bytes.is_empty() => {}
            Err(_) => unreadable += 1,
        }
    }
    lines.extend(runs::read_open_run(path)?.map(|run| run.last));
    Ok((lines, unreadable))
}

/// An in-memory audit log for tests. Clones share the same lines.
#[derive(Clone, Debug, Default)]
pub struct MemoryAudit(Arc<Mutex<Vec<Line>>>);

impl MemoryAudit {
    /// Returns all recorded lines.
    #[must_use]
    pub fn lines(&self) -> Vec<Line> {
        self.0.lock().clone()
    }

    /// Returns the lines after the first `seen` lines.
    #[must_use]
    pub fn since(&self, seen: usize) -> Vec<Line> {
        let lines = self.0.lock();
        lines.get(seen..).unwrap_or_default().to_vec()
    }
}

impl Audit for MemoryAudit {
    fn record(&mut self, line: &Line) -> Result<(), AuditIo> {
        self.0.lock().push(line.clone());
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(height: u64) -> Line {
        let event = Event::Signed { height: Height(height), hash: Hash([7; 32]), term: Term(3) };
        Line { time: Timestamp(1_735_787_046_123_456_790), event }
    }

    #[test]
    fn a_line_looks_as_documented() {
        let seven = "07".repeat(32);
        assert_eq!(
            serde_json::to_string(&line(8)).unwrap(),
            format!(
                r#"{{"time":"2025-01-02T03:04:06.12345679Z","event":"signed","height":8,"hash":"{seven}","term":3}}"#
            )
        );
    }

    #[test]
    fn the_line_of_an_account_reads_as_that_of_a_key() {
        let home = tempfile::tempdir().unwrap();
        let path = home.path().join("audit.jsonl");
        let line = Line { event: Event::KeyExported { address: Hash([7; 32]) }, ..line(1) };
        FileAudit::open(&path).unwrap().record_for_account(&line, "celestia1a").unwrap();
        let end =
            format!(r#""event":"key_exported","address":"{}","account":"celestia1a"}}"#, "07".repeat(32));
        assert!(std::fs::read_to_string(&path).unwrap().trim_end().ends_with(&end));
        assert_eq!(read(&path), Ok((vec![line], 0)));
    }

    #[test]
    fn lines_from_several_runs_are_read_in_order() {
        let home = tempfile::tempdir().unwrap();
        let path = home.path().join("audit.jsonl");
        assert_eq!(read(&path), Ok((vec![], 0)));
        for run in 0..3 {
            let mut audit = FileAudit::open(&path).unwrap();
            audit.record(&line(2 * run)).unwrap();
            audit.record(&line(2 * run + 1)).unwrap();
        }
        assert_eq!(read(&path), Ok(((0..6).map(line).collect(), 0)));
    }

    #[test]
    fn a_truncated_line_does_not_corrupt_other_lines() {
        let home = tempfile::tempdir().unwrap();
        let path = home.path().join("audit.jsonl");
        FileAudit::open(&path).unwrap().record(&line(1)).unwrap();
        let whole = std::fs::read(&path).unwrap();
        std::fs::write(&path, [&whole[..], &whole[..20]].concat()).unwrap();
        FileAudit::open(&path).unwrap().record(&line(2)).unwrap();
        assert_eq!(read(&path), Ok((vec![line(1), line(2)], 1)));
    }
}
