//! On-disk snapshot storage. The layout is `snapshots/<height>/<file>`, so a snapshot can be copied as a
//! plain folder.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use baton_messages::snapshot::Offer;
use baton_messages::types::Height;
use bytes::Bytes;

use super::{MANIFEST, NEXT, SnapshotError, SnapshotFiles, chunk_name, read};

/// The extension of a file that is still being written. The file is renamed when it is complete.
const UNFINISHED: &str = "part";

/// A directory with one folder per snapshot.
#[derive(Clone, Debug)]
pub struct Directory {
    path: PathBuf,
    /// Minimum number of bytes to leave free on the file system.
    min_free: u64,
}

impl Directory {
    /// Creates a snapshot storage under `path`, which need not exist yet. Writing a chunk fails if it would leave
    /// less than `min_free` bytes on the file system.
    #[must_use]
    pub fn new(path: impl Into<PathBuf>, min_free: u64) -> Self {
        Self { path: path.into(), min_free }
    }

    fn folder(&self, height: Height) -> PathBuf {
        self.path.join(height.0.to_string())
    }

    fn expect_room(&self, folder: &Path, bytes: usize) -> io::Result<()> {
        let stat = rustix::fs::statvfs(folder)?;
        let free = stat.f_bavail.saturating_mul(stat.f_frsize);
        if free < self.min_free.saturating_add(bytes as u64) {
            let text = format!("{free} bytes are free, and a snapshot leaves {} free", self.min_free);
            return Err(io::Error::new(io::ErrorKind::StorageFull, text));
        }
        Ok(())
    }
}

/// Returns a function that adds `path` to an error, and keeps its kind.
fn at(path: &Path) -> impl Fn(io::Error) -> io::Error {
    move |error| io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}

fn read_file(path: &Path) -> io::Result<Bytes> {
    fs::read(path).map(Bytes::from).map_err(at(path))
}

fn sync_directory(path: &Path) -> io::Result<()> {
    File::open(path).and_then(|directory| directory.sync_all()).map_err(at(path))
}

fn absent<T>(found: io::Result<T>) -> io::Result<Option<T>> {
    match found {
        Ok(found) => Ok(Some(found)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

impl SnapshotFiles for Directory {
    fn heights(&self) -> io::Result<Vec<Height>> {
        let Some(folders) = absent(fs::read_dir(&self.path).map_err(at(&self.path)))? else {
            return Ok(vec![]);
        };
        let mut heights = vec![];
        for folder in folders {
            let folder = folder.map_err(at(&self.path))?;
            // Ignore entries with non-numeric names, because baton did not create them.
            heights.extend(folder.file_name().to_str().and_then(|name| name.parse().ok()).map(Height));
        }
        heights.sort_unstable();
        Ok(heights)
    }

    fn read(&self, height: Height, name: &str) -> io::Result<Option<Bytes>> {
        absent(read_file(&self.folder(height).join(name)))
    }

    fn write(&self, height: Height, name: &str, bytes: &[u8]) -> io::Result<()> {
        let folder = self.folder(height);
        if !folder.exists() {
            fs::create_dir_all(&folder).map_err(at(&folder))?;
            sync_directory(&self.path)?;
        }
        // These two small files complete a snapshot, which lets pruning free space.
        if name != MANIFEST && name != NEXT {
            self.expect_room(&folder, bytes.len()).map_err(at(&folder))?;
        }
        let (path, part) = (folder.join(name), folder.join(format!("{name}.{UNFINISHED}")));
        let mut file = File::create(&part).map_err(at(&part))?;
        file.write_all(bytes).and_then(|()| file.sync_all()).map_err(at(&part))?;
        fs::rename(&part, &path).map_err(at(&path))?;
        sync_directory(&folder)
    }

    fn remove(&self, height: Height) -> io::Result<()> {
        let folder = self.folder(height);
        // After a crash in between, the remaining chunks must not count as a snapshot.
        for name in [MANIFEST, NEXT] {
            absent(fs::remove_file(folder.join(name))).map_err(at(&folder))?;
        }
        absent(fs::remove_dir_all(&folder)).map(drop).map_err(at(&folder))
    }
}

/// A complete snapshot in a folder at any path, such as a copy from another node.
#[derive(Clone, Debug)]
pub struct Folder {
    path: PathBuf,
    offer: Offer,
}

impl Folder {
    /// Reads two files of a snapshot folder: the manifest, and the signed header that contains the snapshot's
    /// state root. Does not read the chunks.
    ///
    /// # Errors
    ///
    /// Returns an error if either file is missing, unreadable or corrupt.
    pub fn open(path: &Path) -> Result<Self, SnapshotError> {
        let file = |name: &str| fs::read(path.join(name)).map_err(at(Path::new(name)));
        let manifest = read(Height(0), MANIFEST, &file(MANIFEST)?)?;
        let next = read(Height(0), NEXT, &file(NEXT)?)?;
        Ok(Self { path: path.to_owned(), offer: Offer { manifest, next } })
    }

    /// Returns the snapshot's manifest and signed header, unverified.
    #[must_use]
    pub const fn offer(&self) -> &Offer {
        &self.offer
    }

    /// Reads a chunk without verifying its hash.
    ///
    /// # Errors
    ///
    /// Returns an error if the file cannot be read.
    pub fn chunk(&self, index: usize) -> io::Result<Bytes> {
        let index = u32::try_from(index).map_err(io::Error::other)?;
        read_file(&self.path.join(chunk_name(index)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shortage_of_space_refuses_chunks_but_completes_a_snapshot() {
        let root = tempfile::tempdir().expect("a directory");
        let directory = Directory::new(root.path(), u64::MAX);
        let write = |name: &str| directory.write(Height(1), name, b"x").map_err(|error| error.kind());
        assert_eq!(write(&chunk_name(0)), Err(io::ErrorKind::StorageFull));
        assert_eq!([MANIFEST, NEXT].map(write), [Ok(()), Ok(())]);
    }

    #[test]
    fn a_file_error_has_its_path_and_its_kind() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        let directory = Directory::new(file.path(), 0);
        for result in [
            directory.heights().map(drop),
            directory.read(Height(1), NEXT).map(drop),
            directory.write(Height(1), NEXT, b""),
            directory.remove(Height(1)),
        ] {
            let error = result.expect_err("a file is not a directory");
            assert_eq!(error.kind(), io::ErrorKind::NotADirectory);
            assert!(error.to_string().starts_with(&file.path().display().to_string()), "{error}");
        }
    }
}
