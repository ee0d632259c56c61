//! Stores the guard in a small file next to the key.

use std::fs::{File, OpenOptions, TryLockError};
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use super::files::{self, Overwrite};
use super::guard::{GuardIo, GuardStore};
use super::slot::{SLOT_BYTES, Slots};

/// A guard file that is locked against other processes.
///
/// The file has two slots at fixed offsets, each with room for one guard record. The space is allocated when
/// the file is created, so later writes succeed even on a full disk.
#[derive(Debug)]
pub struct FileGuard {
    path: PathBuf,
    file: Option<File>,
    // Lock file, held while the guard is open. The lock needs a separate file, because recreating the guard
    // replaces the guard file, and a lock does not pass to the replacement.
    lock: File,
}

impl Drop for FileGuard {
    /// Releases the lock explicitly. Closing the file is not enough, because a forked child process shares
    /// the descriptor and its lock until it calls `exec`.
    fn drop(&mut self) {
        let _ = self.lock.unlock();
    }
}

impl FileGuard {
    /// Locks the guard at `path`. The guard file need not exist yet.
    ///
    /// # Errors
    ///
    /// Returns an error if another process holds the lock or the directory is not writable.
    pub fn open(path: &Path) -> Result<Self, GuardIo> {
        files::create_directory(files::parent(path)).map_err(|error| GuardIo(error.to_string()))?;
        let mut lock_path = path.as_os_str().to_owned();
        lock_path.push(".lock");
        let lock_path = PathBuf::from(lock_path);
        let mut options = OpenOptions::new();
        let lock = options.write(true).create(true).truncate(false).mode(0o600).open(&lock_path);
        let lock = lock.map_err(|error| failure("open", &lock_path, &error))?;
        match lock.try_lock() {
            Ok(()) => Ok(Self { path: path.to_path_buf(), file: None, lock }),
            Err(TryLockError::WouldBlock) => Err(in_use(path)),
            Err(TryLockError::Error(error)) => Err(failure("lock", &lock_path, &error)),
        }
    }

    /// Reads the slots without taking the lock, to inspect a guard that is in use. A slot that is being
    /// written may appear torn.
    ///
    /// # Errors
    ///
    /// Returns an error if the file cannot be read.
    pub fn peek(path: &Path) -> Result<Slots, GuardIo> {
        let bytes = match files::read_public(path, 2 * SLOT_BYTES as u64) {
            Ok(bytes) => bytes,
            Err(files::FileError::Missing { .. }) => return Ok(Slots::Missing),
            // An oversized file is not a valid guard, so treat both slots as damaged.
            Err(files::FileError::TooLarge { .. }) => vec![],
            Err(error) => return Err(GuardIo(error.to_string())),
        };
        let (first, second) = bytes.split_at(bytes.len().min(SLOT_BYTES));
        Ok(Slots::Present([first.to_vec(), second.to_vec()]))
    }
}

fn in_use(path: &Path) -> GuardIo {
    GuardIo(format!("another process uses the guard {}; stop that process first", path.display()))
}

fn removed(path: &Path) -> GuardIo {
    GuardIo(format!("the guard {} was removed or replaced", path.display()))
}

fn failure(action: &str, path: &Path, error: &std::io::Error) -> GuardIo {
    GuardIo(format!("cannot {action} {}: {error}", path.display()))
}

impl GuardStore for FileGuard {
    fn read(&mut self) -> Result<Slots, GuardIo> {
        self.file = match OpenOptions::new().read(true).write(true).open(&self.path) {
            Ok(file) => Some(file),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => None,
            Err(error) => return Err(failure("open", &self.path, &error)),
        };
        match &self.file {
            None => return Ok(Slots::Missing),
            Some(file) => files::remove_group_access(&self.path, file),
        }
        Self::peek(&self.path)
    }

    fn write(&mut self, slot: usize, bytes: &[u8]) -> Result<(), GuardIo> {
        let Some(file) = &self.file else {
            return Err(GuardIo(format!("the guard {} is not open", self.path.display())));
        };
        let named = file.metadata().map_err(|error| failure("examine", &self.path, &error))?;
        if named.nlink() == 0 {
            return Err(removed(&self.path));
        }
        fail::fail_point!("guard.write_failed", |_| Err(GuardIo("failpoint guard.write_failed".into())));
        let offset = (slot * SLOT_BYTES) as u64;
        file.write_all_at(bytes, offset).map_err(|error| failure("write", &self.path, &error))
    }

    fn sync(&mut self) -> Result<(), GuardIo> {
        let Some(file) = &self.file else {
            return Err(GuardIo(format!("the guard {} is not open", self.path.display())));
        };
        fail::fail_point!("guard.before_sync");
        // The file size never changes, so syncing the data is enough.
        file.sync_data().map_err(|error| failure("sync", &self.path, &error))
    }

    fn create(&mut self, slot: &[u8]) -> Result<(), GuardIo> {
        let mut bytes = slot.to_vec();
        bytes.resize(2 * SLOT_BYTES, 0);
        files::write_private(&self.path, &bytes, Overwrite::Replace)
            .map_err(|error| GuardIo(error.to_string()))?;
        let reopened = OpenOptions::new().read(true).write(true).open(&self.path);
        self.file = Some(reopened.map_err(|error| failure("open", &self.path, &error))?);
        Ok(())
    }

    fn place(&self) -> String {
        self.path.display().to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::super::slot::tests::record;
    use super::super::slot::{Verdict, judge};
    use super::*;

    fn ruling(guard: &mut FileGuard) -> u64 {
        match judge(&guard.read().unwrap()) {
            Verdict::Rules { record, torn: None } => record.height.0,
            other => panic!("nothing rules: {other:?}"),
        }
    }

    #[test]
    fn written_records_survive_a_reopen() {
        let home = tempfile::tempdir().unwrap();
        let path = home.path().join("config/guard");
        let mut guard = FileGuard::open(&path).unwrap();
        assert_eq!(guard.read(), Ok(Slots::Missing));
        guard.create(&record(0, 4).encode()).unwrap();
        for (sequence, height) in [(1, 5), (2, 6), (3, 7)] {
            guard.write(record(sequence, height).slot(), &record(sequence, height).encode()).unwrap();
            assert_eq!(ruling(&mut guard), height);
        }
        drop(guard);
        assert_eq!(ruling(&mut FileGuard::open(&path).unwrap()), 7);
        let metadata = std::fs::metadata(&path).unwrap();
        assert_eq!((metadata.len(), metadata.mode() & 0o777), (2 * SLOT_BYTES as u64, 0o600));
    }

    #[test]
    fn a_locked_guard_cannot_be_opened_again() {
        let home = tempfile::tempdir().unwrap();
        let path = home.path().join("guard");
        let first = FileGuard::open(&path).unwrap();
        assert_eq!(FileGuard::open(&path).unwrap_err(), in_use(&path));
        drop(first);
        assert!(FileGuard::open(&path).is_ok());
    }

    #[test]
    fn a_guard_file_deleted_while_open_refuses_further_writes() {
        let home = tempfile::tempdir().unwrap();
        let path = home.path().join("guard");
        let mut guard = FileGuard::open(&path).unwrap();
        guard.create(&record(0, 4).encode()).unwrap();
        std::fs::remove_file(&path).unwrap();
        assert_eq!(guard.write(1, &record(1, 5).encode()), Err(removed(&path)));
    }

    #[test]
    fn a_guard_file_of_the_wrong_size_counts_as_damaged() {
        let home = tempfile::tempdir().unwrap();
        let path = home.path().join("guard");
        let mut guard = FileGuard::open(&path).unwrap();
        for content in [vec![], vec![1; 100], vec![0; 2 * SLOT_BYTES + 1]] {
            std::fs::write(&path, content).unwrap();
            assert!(matches!(judge(&guard.read().unwrap()), Verdict::Damaged(_)));
        }
    }
}
