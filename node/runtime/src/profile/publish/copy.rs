//! Keeps the engine's file as of the node's start, without holding a large one in memory.

use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::FileExt;
use std::path::Path;

use bytes::Bytes;
use tracing::warn;

/// Size from which the copy is kept on disk.
const MIN_DISK_BYTES: usize = 1 << 20;

/// The name that the copy has until it is open.
const NAME: &str = "chain-file.tmp";

/// The contents of a file at one moment.
pub(super) enum FileCopy {
    InMemory(Bytes),
    /// A file without a name, which ends with the process.
    OnDisk {
        file: File,
        length: usize,
    },
}

impl FileCopy {
    /// Keeps `bytes`. Large ones go to the file system of `directory`, if it has room.
    pub(super) fn new(bytes: Vec<u8>, directory: &Path) -> Self {
        if bytes.len() >= MIN_DISK_BYTES {
            match write_unnamed(&directory.join(NAME), &bytes) {
                Ok(file) => return Self::OnDisk { file, length: bytes.len() },
                Err(error) => warn!(%error, "cannot copy the engine's file: keeping it in memory"),
            }
        }
        Self::InMemory(bytes.into())
    }

    /// Returns at most `limit` bytes from `offset` on.
    pub(super) fn read(&self, offset: usize, limit: usize) -> Result<Bytes, String> {
        let within = |length: usize| offset.min(length)..offset.saturating_add(limit).min(length);
        match self {
            Self::InMemory(bytes) => Ok(bytes.slice(within(bytes.len()))),
            Self::OnDisk { file, length } => {
                let range = within(*length);
                let mut bytes = vec![0; range.len()];
                file.read_exact_at(&mut bytes, range.start as u64)
                    .map_err(|error| format!("cannot read the copy of the engine's file: {error}"))?;
                Ok(bytes.into())
            }
        }
    }
}

fn write_unnamed(path: &Path, bytes: &[u8]) -> io::Result<File> {
    let mut file = File::options().read(true).write(true).create(true).truncate(true).open(path)?;
    std::fs::remove_file(path)?;
    file.write_all(bytes)?;
    Ok(file)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_copy_is_read_from_a_file_without_a_name() {
        let directory = tempfile::tempdir().unwrap();
        for length in [300, MIN_DISK_BYTES] {
            let bytes: Vec<u8> = (0..=250).cycle().take(length).collect();
            let copy = FileCopy::new(bytes.clone(), directory.path());
            assert_eq!(matches!(copy, FileCopy::OnDisk { .. }), length == MIN_DISK_BYTES);
            assert!(copy.read(0, usize::MAX).unwrap() == bytes);
            assert_eq!(copy.read(length - 3, 9).unwrap(), bytes[length - 3..]);
            assert!(copy.read(usize::MAX, 9).unwrap().is_empty());
        }
        assert_eq!(std::fs::read_dir(directory.path()).unwrap().count(), 0);
    }
}
