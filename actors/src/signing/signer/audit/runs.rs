//! An audit log in which a *run* of consecutive empty blocks shares one line.
//!
//! The line is the `signed` line of the run's last block, with the additional field `from`. Each header contains its
//! parent's hash, so the last hash identifies every header of the run.
//!
//! Until the run ends, its line is in the *run file* beside the log, and is overwritten before each signature is
//! released. A crash therefore loses no signature. A crash at the end of a run can repeat its line.

use std::fs::{File, OpenOptions};
use std::io::{self, Read};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use baton_messages::types::{Hash, Height, Term};
use serde::{Deserialize, Serialize};

use super::{Audit, AuditIo, Event, FileAudit, Line, failure};

/// Size of the run file. Every write replaces all of it, and spaces pad the line.
const RUN_FILE_BYTES: usize = 256;

/// The signatures from height `from` up to the one in `last`.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Run {
    #[serde(flatten)]
    pub(super) last: Line,
    from: Height,
}

/// A file audit log that writes one line per run.
#[derive(Debug)]
pub struct RunAudit {
    log: FileAudit,
    blocks_per_line: u64,
    /// The run file, once this process has written to it.
    run_file: Option<File>,
    open_run: Option<Run>,
    /// The header in the last record, if that record is a signature.
    last_signed: Option<(Hash, Term)>,
}

impl RunAudit {
    /// Wraps a log. Runs end at the multiples of `blocks_per_line`, so 1 gives every block its own line. An open
    /// run of the previous process is appended before the next line.
    ///
    /// # Errors
    ///
    /// Returns an error if the run file exists and cannot be read.
    pub fn open(log: FileAudit, blocks_per_line: u64) -> Result<Self, AuditIo> {
        let open_run = read_open_run(log.0.path())?;
        Ok(Self { log, blocks_per_line, run_file: None, open_run, last_signed: None })
    }

    fn close_run(&mut self) -> Result<(), AuditIo> {
        let Some(run) = &self.open_run else { return Ok(()) };
        self.log.append(run)?;
        self.open_run = None;
        self.write_run_file(None)
    }

    fn write_run_file(&mut self, run: Option<&Run>) -> Result<(), AuditIo> {
        let path = run_path(self.log.0.path());
        let mut write = || -> io::Result<()> {
            let mut bytes = run.map(serde_json::to_vec).transpose()?.unwrap_or_default();
            bytes.resize(RUN_FILE_BYTES - 1, b' ');
            bytes.push(b'\n');
            let open = || OpenOptions::new().write(true).create(true).truncate(false).mode(0o600).open(&path);
            let file = self.run_file.take().map_or_else(open, Ok)?;
            self.run_file.insert(file).write_all_at(&bytes, 0)
        };
        write().map_err(|error| failure(&path, &error))
    }
}

impl Audit for RunAudit {
    fn record(&mut self, line: &Line) -> Result<(), AuditIo> {
        self.last_signed = None;
        self.close_run()?;
        self.log.record(line)?;
        if let Event::Signed { hash, term, .. } = line.event {
            self.last_signed = Some((hash, term));
        }
        Ok(())
    }

    fn record_empty_block(&mut self, line: &Line, parent: &[u8]) -> Result<(), AuditIo> {
        let Event::Signed { height, hash, term } = line.event else { return self.record(line) };
        let continues =
            self.last_signed.is_some_and(|(last, last_term)| last.0 == parent && last_term == term);
        if !continues || self.blocks_per_line <= 1 {
            return self.record(line);
        }
        let run = Run { last: line.clone(), from: self.open_run.as_ref().map_or(height, |run| run.from) };
        self.write_run_file(Some(&run))?;
        self.open_run = Some(run);
        self.last_signed = Some((hash, term));
        if height.0.is_multiple_of(self.blocks_per_line) { self.close_run() } else { Ok(()) }
    }
}

fn run_path(log: &Path) -> PathBuf {
    let mut name = log.as_os_str().to_owned();
    name.push(".run");
    name.into()
}

/// Returns the line in the run file of `log`, if there is a valid one.
pub(super) fn read_open_run(log: &Path) -> Result<Option<Run>, AuditIo> {
    let path = run_path(log);
    let mut bytes = vec![];
    match File::open(&path).and_then(|file| file.take(RUN_FILE_BYTES as u64).read_to_end(&mut bytes)) {
        Ok(_) => Ok(serde_json::from_slice(&bytes).ok()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(failure(&path, &error)),
    }
}

#[cfg(test)]
mod tests {
    use baton_messages::types::Timestamp;
    use serde_json::Value;

    use super::super::read;
    use super::*;

    fn hash(height: u64) -> Hash {
        Hash::of(&height.to_be_bytes())
    }

    fn line(height: u64, term: u64) -> Line {
        let event = Event::Signed { height: Height(height), hash: hash(height), term: Term(term) };
        Line { time: Timestamp(1_735_787_046_123_456_789), event }
    }

    fn open(path: &Path, blocks_per_line: u64) -> RunAudit {
        RunAudit::open(FileAudit::open(path).unwrap(), blocks_per_line).unwrap()
    }

    fn sign(audit: &mut RunAudit, heights: impl IntoIterator<Item = u64>, term: u64) {
        for height in heights {
            audit.record_empty_block(&line(height, term), &hash(height - 1).0).unwrap();
            assert_eq!(
                read(audit.log.0.path()).unwrap().0.last(),
                Some(&line(height, term)),
                "it is in a file"
            );
        }
    }

    /// Returns the heights of each line in the log.
    fn ranges(path: &Path) -> String {
        let range = |line: Value| match line.get("from") {
            Some(from) => format!("{from}-{}", line["height"]),
            None => line["height"].to_string(),
        };
        let text = std::fs::read_to_string(path).unwrap();
        text.lines().map(|line| range(serde_json::from_str(line).unwrap())).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn a_run_has_only_linked_empty_blocks_of_one_term() {
        let home = tempfile::tempdir().unwrap();
        let path = home.path().join("audit.jsonl");
        let mut audit = open(&path, 10);
        sign(&mut audit, 1..=12, 1);
        audit.record(&line(13, 1)).unwrap();
        sign(&mut audit, 14..=15, 1);
        sign(&mut audit, [16, 17, 18, 18, 25], 2);
        assert_eq!(ranges(&path), "1 2-10 11-12 13 14-15 16 17-18 18 25");
    }

    #[test]
    fn an_open_run_survives_a_crash_and_a_changed_setting() {
        let home = tempfile::tempdir().unwrap();
        let path = home.path().join("audit.jsonl");
        sign(&mut open(&path, 10), 1..=4, 1);
        sign(&mut open(&path, 10), 5..=7, 1);
        sign(&mut open(&path, 1), 8..=9, 1);
        assert_eq!(ranges(&path), "1 2-4 5 6-7 8 9");
        sign(&mut open(&path, 10), u64::MAX - 2..=u64::MAX, u64::MAX);
    }

    #[test]
    fn an_unwritable_run_file_withholds_the_signature() {
        let home = tempfile::tempdir().unwrap();
        let path = home.path().join("audit.jsonl");
        let mut audit = open(&path, 10);
        sign(&mut audit, [1], 1);
        std::fs::create_dir(run_path(&path)).unwrap();
        assert_eq!(audit.record_empty_block(&line(2, 1), &hash(1).0).unwrap_err().path, run_path(&path));
    }
}
