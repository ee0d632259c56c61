//! The service's double-sign guard.
//!
//! A node's guard holds one header. The service has several clients whose requests repeat and overtake each
//! other, so its guard holds a window of headers. A new header costs one write and one sync. A full file is
//! replaced atomically by one with the higher half of its records.

mod format;
mod history;

use std::fs::{File, Metadata};
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::PathBuf;

use baton_messages::types::{Hash, Height};
use baton_ports::signer::FileGuard;
use baton_ports::signer::files::{self, FileError, Overwrite};
use baton_ports::signer::guard::GuardIo;

pub use self::format::Defect;
use self::format::{Content, SLOT_BYTES, offset};
pub(crate) use self::history::HeaderId;
pub use self::history::History;

/// Number of slots in a guard file. At least half as many headers are remembered.
const SLOTS: usize = 1 << 17;

/// The reason why the guard does not permit a signature.
#[derive(Debug, thiserror::Error)]
pub enum GuardError {
    #[error(
        "header {requested} conflicts with header {signed}, which the service has signed at height {height}"
    )]
    Conflict { height: Height, signed: Hash, requested: Hash },
    #[error(
        "the service's guard has no record of height {height}, and permits new headers only above {floor}; if this \
         stops the chain, see `baton signer set-guard --help`"
    )]
    BelowFloor { height: Height, floor: Height },
    #[error("the guard {} {defect}: see `baton signer set-guard --help`", path.display())]
    Unusable { path: PathBuf, defect: Defect },
    /// The lock is held by another process, or cannot be created.
    #[error(transparent)]
    Lock(#[from] GuardIo),
    #[error(transparent)]
    File(#[from] FileError),
}

/// The location of a guard, and the key and chain that it belongs to.
#[derive(Clone, Debug)]
pub struct GuardPath {
    path: PathBuf,
    owner: Hash,
}

impl GuardPath {
    /// Names the guard at `path`, for the key with this address.
    #[must_use]
    pub fn new(path: PathBuf, chain_id: &str, address: Hash) -> Self {
        Self { path, owner: Hash::of(&[&address.0[..], chain_id.as_bytes()].concat()) }
    }

    /// Reads the guard without locking it.
    ///
    /// # Errors
    ///
    /// Returns an error if the file is missing, unreadable, damaged, or for another key or chain.
    pub fn peek(&self) -> Result<History, GuardError> {
        // A read that overlaps two writes can see a gap.
        Ok(self.read().or_else(|_| self.read())?.history)
    }

    /// Locks the guard against other processes. The file need not exist.
    ///
    /// # Errors
    ///
    /// Returns an error if another process holds the lock, or the directory is not writable.
    pub fn lock(&self) -> Result<GuardLock, GuardError> {
        Ok(GuardLock { _lock: FileGuard::open(&self.path)?, location: self.clone() })
    }

    fn read(&self) -> Result<Content, GuardError> {
        let content = match files::read_public(&self.path, offset(SLOTS)) {
            Ok(bytes) => format::decode(&bytes, self.owner),
            Err(FileError::Missing { .. }) => Err(Defect::Missing),
            Err(FileError::TooLarge { .. }) => Err(Defect::Size),
            Err(error) => return Err(error.into()),
        };
        content.map_err(|defect| GuardError::Unusable { path: self.path.clone(), defect })
    }

    fn open_file(&self) -> Result<File, GuardError> {
        File::options().read(true).write(true).open(&self.path).map_err(self.failed("open"))
    }

    fn failed(&self, action: &'static str) -> impl Fn(io::Error) -> GuardError {
        move |source| FileError::Io { action, path: self.path.clone(), source }.into()
    }
}

/// Exclusive access to a guard file.
#[derive(Debug)]
pub struct GuardLock {
    location: GuardPath,
    _lock: FileGuard,
}

impl GuardLock {
    /// Opens the existing guard.
    ///
    /// # Errors
    ///
    /// Returns the errors of [`GuardPath::peek`], or an error if the file cannot be synced.
    pub fn open(self) -> Result<Guard, GuardError> {
        let (content, file) = (self.location.read()?, self.location.open_file()?);
        // The previous process may have ended before its last write or rename was durable. After a failed
        // sync, the kernel stores a page only if it is written again.
        let make_durable = || {
            let (mut slot, last) = ([0; SLOT_BYTES], offset(content.used.saturating_sub(1)));
            file.read_exact_at(&mut slot, last)?;
            file.write_all_at(&slot, last)?;
            file.sync_data()?;
            File::open(self.location.path.with_file_name("."))?.sync_all()
        };
        make_durable().map_err(self.location.failed("sync"))?;
        Ok(Guard { lock: self, content, file: Some(file) })
    }

    /// Creates or replaces the guard atomically.
    ///
    /// # Errors
    ///
    /// Returns an error if the file cannot be written.
    pub fn create(self, history: History) -> Result<Guard, GuardError> {
        self.create_with_slots(history, SLOTS)
    }

    pub(super) fn create_with_slots(self, history: History, slots: usize) -> Result<Guard, GuardError> {
        let content = Content { owner: self.location.owner, history, slots, used: 0 };
        let mut guard = Guard { lock: self, content, file: None };
        guard.rewrite()?;
        Ok(guard)
    }
}

/// An open guard.
#[derive(Debug)]
pub struct Guard {
    lock: GuardLock,
    content: Content,
    /// `None` after a failed write, which leaves the file in an unknown state.
    file: Option<File>,
}

impl Guard {
    /// Returns the remembered headers.
    #[must_use]
    pub const fn history(&self) -> &History {
        &self.content.history
    }

    /// Permits a header once it is durably recorded.
    pub(super) fn authorize(&mut self, header: HeaderId) -> Result<(), GuardError> {
        self.check()?;
        let Some((height, hash)) = self.content.history.decide(header)? else { return Ok(()) };
        let file = self.file.take().expect("the check has opened the file");
        let written = file.write_all_at(&format::encode_slot(height, hash), offset(self.content.used));
        written.and_then(|()| file.sync_data()).map_err(self.lock.location.failed("write"))?;
        self.content.history.signed.insert(height, hash);
        self.content.used += 1;
        self.file = Some(file);
        Ok(())
    }

    /// Ensures that the next header can be recorded in the file that a restart would read.
    pub(super) fn check(&mut self) -> Result<(), GuardError> {
        let Some(file) = &self.file else { return self.rewrite() };
        let location = &self.lock.location;
        let open = file.metadata().map_err(location.failed("examine"))?;
        let expected = (open.dev(), open.ino(), offset(self.content.slots));
        let is_same = |named: Metadata| (named.dev(), named.ino(), named.len()) == expected;
        if !location.path.metadata().is_ok_and(is_same) {
            return Err(GuardError::Unusable { path: location.path.clone(), defect: Defect::Replaced });
        }
        if self.content.used == self.content.slots { self.rewrite() } else { Ok(()) }
    }

    /// Replaces the file with one that is at most half full.
    fn rewrite(&mut self) -> Result<(), GuardError> {
        self.file = None;
        self.content.history.trim(self.content.slots / 2);
        self.content.used = self.content.history.signed.len();
        files::write_private(&self.lock.location.path, &format::encode(&self.content), Overwrite::Replace)?;
        self.file = Some(self.lock.location.open_file()?);
        Ok(())
    }
}

#[cfg(test)]
mod tests;
