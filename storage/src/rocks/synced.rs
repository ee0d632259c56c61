//! Detects the loss of synced writes. See `docs/adr/0077-checks-run-the-start.md`.
//!
//! RocksDB replays its write-ahead log up to the first bad record, and cannot tell damage from a write that a power
//! cut has torn. So each sync is numbered: in the log before the sync, and in a file after it. The file may lag, but
//! it is ahead of the log only if synced writes are lost.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

use baton_messages::sync::Mutex;
use rocksdb::DB;
use tracing::debug;

use super::{Rocks, family_handle, get, retry_while_changing};
use crate::backend::{Family, StoreError};
use crate::records::key_number;

/// The file with the number of a completed sync, and its complement; both big-endian.
const FILE: &str = "SYNCED";
/// The key in [`Family::Meta`] with the number of the last sync that has begun.
const KEY: &[u8] = b"sync_number";

/// Numbers the syncs of an open database.
pub(super) struct SyncCounter {
    file: File,
    last: Mutex<Numbered>,
}

/// The last number in the log.
struct Numbered {
    number: u64,
    /// RocksDB's sequence number, as long as no other write follows.
    sequence: u64,
}

impl SyncCounter {
    pub(super) fn open(db: &DB) -> Result<Self, StoreError> {
        let path = db.path().join(FILE);
        let file = File::options().write(true).create(true).truncate(false).open(&path);
        let file = file.map_err(|error| io_error(&path, &error))?;
        let number = logged(get(db, Family::Meta, KEY)?.as_deref())?;
        Ok(Self { file, last: Mutex::new(Numbered { number, sequence: db.latest_sequence_number() }) })
    }

    /// Makes all earlier writes durable.
    pub(super) fn sync(&self, db: &DB) -> Result<(), rocksdb::Error> {
        let number = self.number_writes(db)?;
        db.flush_wal(true)?;
        // An outdated file refuses no store, so this write needs no sync, and may fail.
        if let Err(error) = self.file.write_all_at([number, !number].map(u64::to_be_bytes).as_flattened(), 0)
        {
            debug!(%error, "cannot record a sync");
        }
        Ok(())
    }

    /// Returns a number that follows all earlier writes in the log.
    fn number_writes(&self, db: &DB) -> Result<u64, rocksdb::Error> {
        let mut last = self.last.lock();
        let sequence = db.latest_sequence_number();
        if sequence != last.sequence {
            let number = last.number + 1;
            db.put_cf(family_handle(db, Family::Meta), KEY, number.to_be_bytes())?;
            *last = Numbered { number, sequence: sequence + 1 };
        }
        Ok(last.number)
    }
}

/// Fails if the database in `directory` has lost synced writes. Changes no file, whereas opening it discards the log.
pub(super) fn verify(directory: &Path) -> Result<(), StoreError> {
    let path = directory.join(FILE);
    let Some(completed) = completed(&path).map_err(|error| io_error(&path, &error))? else { return Ok(()) };
    retry_while_changing(directory, || {
        let found = logged(Rocks::peek(directory, Family::Meta, KEY)?.as_deref())?;
        if found >= completed {
            return Ok(());
        }
        Err(StoreError::Corrupt(format!(
            "its write-ahead log ends after sync {found} of {completed}, so accepted transactions, blocks or votes are \
             lost. Nothing was changed. Replace a member of a cluster. On any other node, remove {} to continue without \
             them: see \"The store is damaged\" in docs/operate/failures.md",
            path.display()
        )))
    })
}

/// Removes the file of an earlier database.
pub(super) fn forget(directory: &Path) -> io::Result<()> {
    match std::fs::remove_file(directory.join(FILE)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

/// Reads the file. Returns `None` if it is missing or torn.
fn completed(path: &Path) -> io::Result<Option<u64>> {
    let mut bytes = [[0; 8]; 2];
    match File::open(path).and_then(|file| file.read_exact_at(bytes.as_flattened_mut(), 0)) {
        Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::UnexpectedEof) => {
            return Ok(None);
        }
        read => read?,
    }
    let [number, complement] = bytes.map(u64::from_be_bytes);
    Ok((number == !complement).then_some(number))
}

fn logged(value: Option<&[u8]>) -> Result<u64, StoreError> {
    value.map_or(Ok(0), |bytes| key_number("sync number", bytes))
}

fn io_error(path: &Path, error: &io::Error) -> StoreError {
    StoreError::Io(format!("{}: {error}", path.display()))
}
