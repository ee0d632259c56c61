//! Copies and hashes the files of a backup. Only their owner can access the copies.

use std::fs::{self, File};
use std::io::{Read, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use baton_base::exit::ExitError;
use baton_ports::signer::files::create_directory;
pub(super) use baton_runtime::backup::{failed, names, remove};
use sha2::{Digest as _, Sha256};

use super::manifest::Digest;

/// Size of one read, in bytes.
const BUFFER_BYTES: usize = 256 << 10;

fn read(path: &Path, mut take: impl FnMut(&[u8]) -> Result<(), ExitError>) -> Result<Digest, ExitError> {
    let mut file = File::open(path).map_err(failed("open", path))?;
    let (mut hasher, mut bytes, mut buffer) = (Sha256::new(), 0, vec![0; BUFFER_BYTES]);
    loop {
        let count = file.read(&mut buffer).map_err(failed("read", path))?;
        if count == 0 {
            return Ok(Digest { bytes, sha256: hex::encode(hasher.finalize()) });
        }
        hasher.update(&buffer[..count]);
        bytes += count as u64;
        take(&buffer[..count])?;
    }
}

pub(super) fn digest(path: &Path) -> Result<Digest, ExitError> {
    read(path, |_| Ok(()))
}

/// Creates a file, and its directory.
pub(super) fn create(path: &Path) -> Result<File, ExitError> {
    path.parent().map_or(Ok(()), create_directory).map_err(ExitError::other)?;
    File::options().write(true).create_new(true).mode(0o600).open(path).map_err(failed("create", path))
}

/// Copies a file to the new path `to`, and syncs its contents. Returns the digest of the copied bytes.
pub(super) fn copy(from: &Path, to: &Path) -> Result<Digest, ExitError> {
    let mut file = create(to)?;
    let digest = read(from, |bytes| file.write_all(bytes).map_err(failed("write", to)))?;
    file.sync_all().map_err(failed("sync", to))?;
    Ok(digest)
}

pub(super) fn sync_directory(path: &Path) -> Result<(), ExitError> {
    File::open(path).and_then(|directory| directory.sync_all()).map_err(failed("sync", path))
}

/// Renames a directory durably.
pub(super) fn rename(from: &Path, to: &Path) -> Result<(), ExitError> {
    fs::rename(from, to).map_err(failed("create", to))?;
    to.parent().map_or(Ok(()), sync_directory)
}
