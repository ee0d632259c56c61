//! An append-only file of lines, with size-based rotation.
//!
//! Each append is a single write, so lines are never interleaved. If the disk accepts only part of an append,
//! that part is removed again. Writes are not synced: they survive a process crash, but a power loss may
//! truncate the last line.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use tracing::warn;

/// Rotation settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rotation {
    /// File size at which the file is rotated. It is renamed with the suffix `.1`, the previous `.1` becomes
    /// `.2`, and so on.
    pub max_bytes: u64,
    /// Number of rotated files to keep.
    pub keep: u32,
}

impl Rotation {
    /// Disables rotation.
    pub const NEVER: Self = Self { max_bytes: u64::MAX, keep: 1 };
}

/// A file to which lines are appended.
#[derive(Debug)]
pub struct RecordFile {
    path: PathBuf,
    rotation: Rotation,
    file: File,
    /// Whether the file ends in a partial line, for example after a power loss.
    torn: bool,
}

impl RecordFile {
    /// Opens the file, creating it with mode 0600 if necessary.
    ///
    /// # Errors
    ///
    /// Returns an error if the file cannot be opened, created or read.
    pub fn open(path: &Path, rotation: Rotation) -> io::Result<Self> {
        let (file, torn) = open(path)?;
        Ok(Self { path: path.to_path_buf(), rotation, file, torn })
    }

    /// Returns the file's path.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Appends lines, each of which must end in a line feed. Once this returns, they survive a process crash.
    ///
    /// # Errors
    ///
    /// Returns an error if the file's size cannot be read or the write fails. None of the lines is then
    /// appended.
    pub fn append(&mut self, lines: &[u8]) -> io::Result<()> {
        self.append_with(lines, |mut file, bytes| file.write(bytes))
    }

    fn append_with(
        &mut self,
        lines: &[u8],
        mut write: impl FnMut(&File, &[u8]) -> io::Result<usize>,
    ) -> io::Result<()> {
        // Read the length from the file system, because other processes may append too.
        let length = self.file.metadata()?.len();
        if length > 0 && length.saturating_add(lines.len() as u64) > self.rotation.max_bytes {
            // If rotation fails, keep appending to the current file so that no line is lost.
            if let Err(error) = self.rotate() {
                warn!(path = %self.path.display(), %error, "cannot rotate this file: it keeps growing");
            }
        }
        let mut bytes = if self.torn { b"\n".to_vec() } else { vec![] };
        bytes.extend_from_slice(lines);
        // Write all bytes at once, so that they do not interleave with the lines of other processes.
        let mut written = 0;
        while written < bytes.len() {
            let error = match write(&self.file, &bytes[written..]) {
                Ok(0) => io::ErrorKind::WriteZero.into(),
                Ok(count) => {
                    written += count;
                    continue;
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                Err(error) => error,
            };
            if written > 0 && !self.remove_end(&bytes[..written]).unwrap_or(false) {
                self.torn = true;
            }
            return Err(error);
        }
        self.torn = false;
        Ok(())
    }

    /// Removes `partial` from the end of the file, which needs no free space. Returns `false` if the file ends
    /// differently, because another process has changed it.
    fn remove_end(&self, partial: &[u8]) -> io::Result<bool> {
        let Some(start) = self.file.metadata()?.len().checked_sub(partial.len() as u64) else {
            return Ok(false);
        };
        let mut end = vec![0; partial.len()];
        self.file.read_exact_at(&mut end, start)?;
        if end == partial {
            self.file.set_len(start)?;
        }
        Ok(end == partial)
    }

    /// Rotates the files. The new file is created before any existing file is renamed.
    fn rotate(&mut self) -> io::Result<()> {
        let mut next = self.path.as_os_str().to_owned();
        next.push(".next");
        let (file, torn) = open(Path::new(&next))?;
        if self.path.exists() {
            for number in (1..self.rotation.keep).rev() {
                rename_if_exists(&numbered(&self.path, number), &numbered(&self.path, number + 1))?;
            }
            fs::rename(&self.path, numbered(&self.path, 1))?;
        }
        fs::rename(&next, &self.path)?;
        self.file = file;
        self.torn = torn;
        Ok(())
    }
}

fn open(path: &Path) -> io::Result<(File, bool)> {
    let mut file = OpenOptions::new().read(true).append(true).create(true).mode(0o600).open(path)?;
    let mut last = *b"\n";
    if file.metadata()?.len() > 0 {
        file.seek(SeekFrom::End(-1))?;
        file.read_exact(&mut last)?;
    }
    Ok((file, last != *b"\n"))
}

/// Returns the path of the rotated file with this number.
#[must_use]
pub fn numbered(path: &Path, number: u32) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(format!(".{number}"));
    PathBuf::from(name)
}

fn rename_if_exists(from: &Path, to: &Path) -> io::Result<()> {
    match fs::rename(from, to) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        moved => moved,
    }
}

/// Reads at most `limit` bytes from the end of a file, starting at a line boundary.
///
/// The result is empty if the file does not exist.
///
/// # Errors
///
/// Returns an error if the file cannot be read.
pub(crate) fn tail(path: &Path, limit: u64) -> io::Result<Vec<u8>> {
    let mut file = match File::open(path) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(vec![]),
        Err(error) => return Err(error),
    };
    let length = file.metadata()?.len();
    let from = length.saturating_sub(limit);
    file.seek(SeekFrom::Start(from))?;
    let mut bytes = vec![];
    file.take(limit).read_to_end(&mut bytes)?;
    if from > 0 {
        let line = bytes.iter().position(|byte| *byte == b'\n').map_or(bytes.len(), |at| at + 1);
        bytes.drain(..line);
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn place() -> (tempfile::TempDir, PathBuf) {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("record.jsonl");
        (directory, path)
    }

    #[test]
    fn a_full_file_is_rotated_and_the_oldest_is_deleted() {
        let (_directory, path) = place();
        let mut file = RecordFile::open(&path, Rotation { max_bytes: 8, keep: 2 }).unwrap();
        for line in ["one\n", "two\n", "three\n", "four\n", "longer than it may be\n", "six\n"] {
            file.append(line.as_bytes()).unwrap();
        }
        let read = |path: &Path| fs::read_to_string(path).unwrap();
        assert_eq!(read(&path), "six\n");
        assert_eq!(read(&numbered(&path, 1)), "longer than it may be\n");
        assert_eq!(read(&numbered(&path, 2)), "four\n");
        assert!(!numbered(&path, 3).exists());
    }

    #[test]
    fn no_line_is_lost_if_rotation_fails() {
        let (_directory, path) = place();
        let mut file = RecordFile::open(&path, Rotation { max_bytes: 8, keep: 2 }).unwrap();
        file.append(b"one\n").unwrap();
        file.append(b"two 2\n").unwrap();
        let in_the_way = path.with_extension("jsonl.next");
        fs::create_dir(&in_the_way).unwrap();
        for line in ["three\n", "four\n", "five\n"] {
            file.append(line.as_bytes()).unwrap();
        }
        let read = |path: &Path| fs::read_to_string(path).unwrap();
        assert_eq!(
            (read(&path), read(&numbered(&path, 1))),
            ("two 2\nthree\nfour\nfive\n".into(), "one\n".into())
        );
        fs::remove_dir(&in_the_way).unwrap();
        file.append(b"six\n").unwrap();
        assert_eq!((read(&path), read(&numbered(&path, 2))), ("six\n".into(), "one\n".into()));
    }

    #[test]
    fn a_partial_line_is_terminated_before_the_next_append() {
        let (_directory, path) = place();
        fs::write(&path, "whole\ncut o").unwrap();
        RecordFile::open(&path, Rotation::NEVER).unwrap().append(b"next\n").unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), "whole\ncut o\nnext\n");
    }

    /// Returns a write function for a disk with `free` bytes left.
    fn disk_with(mut free: usize) -> impl FnMut(&File, &[u8]) -> io::Result<usize> {
        move |mut file, bytes| match std::mem::take(&mut free).min(bytes.len()) {
            0 => Err(io::ErrorKind::StorageFull.into()),
            count => file.write(&bytes[..count]),
        }
    }

    #[test]
    fn a_full_disk_leaves_no_partial_or_empty_line() {
        for (before, after) in [("", "next\n"), ("one\n", "one\nnext\n"), ("cut o", "cut o\nnext\n")] {
            let (_directory, path) = place();
            fs::write(&path, before).unwrap();
            let mut file = RecordFile::open(&path, Rotation::NEVER).unwrap();
            for free in 0..10 {
                let error = file.append_with(b"two\nthree\n", disk_with(free)).unwrap_err();
                assert_eq!(error.kind(), io::ErrorKind::StorageFull);
                assert_eq!(fs::read_to_string(&path).unwrap(), before, "{free} bytes free");
            }
            file.append(b"next\n").unwrap();
            assert_eq!(fs::read_to_string(&path).unwrap(), after);
        }
    }

    #[test]
    fn a_failed_append_keeps_the_lines_of_other_processes() {
        let (_directory, path) = place();
        let mut file = RecordFile::open(&path, Rotation::NEVER).unwrap();
        let mut disk = disk_with(2);
        let interleaved = |mut file: &File, bytes: &[u8]| {
            disk(file, bytes).inspect_err(|_| file.write_all(b"other\n").unwrap())
        };
        file.append_with(b"mine\n", interleaved).unwrap_err();
        assert_eq!(fs::read_to_string(&path).unwrap(), "miother\n");
    }

    #[test]
    fn the_tail_starts_at_a_line_boundary() {
        let (_directory, path) = place();
        assert_eq!(tail(&path, 10).unwrap(), b"");
        fs::write(&path, "first\nsecond\nthird\n").unwrap();
        assert_eq!(tail(&path, 10).unwrap(), b"third\n");
        assert_eq!(tail(&path, 100).unwrap(), b"first\nsecond\nthird\n");
        assert_eq!(tail(&path, 3).unwrap(), b"");
    }
}
