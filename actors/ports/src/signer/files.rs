//! Reads and writes small secret files. Reads check the permissions, and writes are atomic.

use std::fs::File;
use std::io::{Read, Write};
use std::path::{Path, PathBuf};

use tracing::info;
use zeroize::Zeroizing;

use super::access::{self, Facts, Process, Verdict};

/// Failure to read or write a file.
#[derive(Debug, thiserror::Error)]
pub enum FileError {
    /// The file does not exist.
    #[error("{} does not exist", path.display())]
    Missing { path: PathBuf },
    /// The file already exists and must not be replaced.
    #[error("{} already exists; to overwrite it, use --force", path.display())]
    Exists { path: PathBuf },
    /// The path is not a regular file.
    #[error("{} is not a file", path.display())]
    NotAFile { path: PathBuf },
    /// Other users can read or write the file.
    #[error("{} contains a secret, and other users can access it (mode {mode:04o}); {remedy}", path.display())]
    Permissions {
        path: PathBuf,
        /// The file's permission bits.
        mode: u32,
        /// Advice for the operator.
        remedy: String,
    },
    /// The file belongs to another user, or only another user can read it.
    #[error(
        "{} belongs to user {owner} (mode {mode:04o}), this process runs as user {user}; {remedy}",
        path.display()
    )]
    Owner {
        path: PathBuf,
        /// The file's permission bits.
        mode: u32,
        /// The owner's user id.
        owner: u32,
        /// The user id of this process.
        user: u32,
        /// Advice for the operator.
        remedy: String,
    },
    /// The file exceeds the size limit for its content.
    #[error("{} is larger than {limit} bytes", path.display())]
    TooLarge {
        path: PathBuf,
        /// The size limit in bytes.
        limit: u64,
    },
    /// An operating system call failed.
    #[error("cannot {action} {}: {source}", path.display())]
    Io {
        /// The operation that failed.
        action: &'static str,
        path: PathBuf,
        source: std::io::Error,
    },
}

impl FileError {
    fn io(action: &'static str, path: &Path, source: std::io::Error) -> Self {
        let path = path.to_path_buf();
        if source.kind() == std::io::ErrorKind::NotFound {
            return Self::Missing { path };
        }
        Self::Io { action, path, source }
    }
}

/// The behaviour of a write if the file already exists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Overwrite {
    /// Keep the existing file and fail.
    Refuse,
    /// Replace the existing file atomically.
    Replace,
}

/// Reads a secret file after checking its permissions. The returned buffer is zeroed on drop.
///
/// Symbolic links are followed, and the checks apply to the opened file.
///
/// If this user owns the file and the file's group has access, this function removes the group's access
/// instead of failing. The reason is that Kubernetes adds such access whenever it mounts a volume with an
/// `fsGroup`.
///
/// # Errors
///
/// Returns an error if the file is missing, is accessible to other users, belongs to a user other than this
/// one or root, or is longer than `limit` bytes.
pub fn read_private(path: &Path, limit: u64) -> Result<Zeroizing<Vec<u8>>, FileError> {
    let file = open(path)?;
    check_private(path, &file)?;
    read_limited(path, file, limit)
}

/// Reads a file without checking its permissions.
///
/// # Errors
///
/// Returns an error if the file is missing or longer than `limit` bytes.
pub fn read_public(path: &Path, limit: u64) -> Result<Vec<u8>, FileError> {
    read_limited(path, open(path)?, limit).map(|mut bytes| std::mem::take(&mut *bytes))
}

fn open(path: &Path) -> Result<File, FileError> {
    let refused = |source: std::io::Error| {
        if source.kind() == std::io::ErrorKind::PermissionDenied
            && let Ok(metadata) = std::fs::metadata(path)
        {
            return owner_error(path, &Facts::at(path, &metadata), &Process::this());
        }
        FileError::io("open", path, source)
    };
    File::open(path).map_err(refused)
}

fn read_limited(path: &Path, file: File, limit: u64) -> Result<Zeroizing<Vec<u8>>, FileError> {
    // Allocate the full size up front, because a growing vector leaves copies of the secret in memory.
    let length = file.metadata().map_or(0, |metadata| metadata.len()).min(limit);
    let mut bytes = Zeroizing::new(Vec::with_capacity(usize::try_from(length).unwrap_or(0) + 1));
    let mut bounded = file.take(limit + 1);
    bounded.read_to_end(&mut bytes).map_err(|source| FileError::io("read", path, source))?;
    if bytes.len() as u64 > limit {
        return Err(FileError::TooLarge { path: path.to_path_buf(), limit });
    }
    Ok(bytes)
}

fn check_private(path: &Path, file: &File) -> Result<(), FileError> {
    let metadata = file.metadata().map_err(|source| FileError::io("examine", path, source))?;
    if metadata.is_dir() {
        return Err(FileError::NotAFile { path: path.to_path_buf() });
    }
    let (facts, process) = (Facts::of(file, &metadata), Process::this());
    match access::judge(&facts, &process) {
        Verdict::Private => Ok(()),
        Verdict::Narrow => {
            // Continue even if the mode cannot be changed. The mode is then imposed by the environment, such
            // as a Kubernetes volume. The group's access is acceptable, because this process is itself a
            // member of that group.
            let done = access::narrow(file, &facts);
            info!(path = %path.display(), mode = format!("{:04o}", facts.mode), done, "removing the group's access to a secret");
            Ok(())
        }
        Verdict::Open => {
            let remedy = access::remedy(path, &facts, &process);
            Err(FileError::Permissions { path: path.to_path_buf(), mode: facts.mode, remedy })
        }
        Verdict::Foreign => Err(owner_error(path, &facts, &process)),
    }
}

fn owner_error(path: &Path, facts: &Facts, process: &Process) -> FileError {
    let Facts { mode, owner, .. } = *facts;
    let remedy = access::remedy(path, facts, process);
    FileError::Owner { path: path.to_path_buf(), mode, owner, user: process.user, remedy }
}

/// Removes the group's access to a file that this user owns, as `read_private` does.
pub(super) fn remove_group_access(path: &Path, file: &File) {
    let Ok(metadata) = file.metadata() else { return };
    let facts = Facts::of(file, &metadata);
    if access::judge(&facts, &Process::this()) == Verdict::Narrow {
        let done = access::narrow(file, &facts);
        info!(path = %path.display(), mode = format!("{:04o}", facts.mode), done, "removing the group's access to a file");
    }
}

/// Atomically writes a file with mode 0600, and creates missing directories with mode 0700. The content and
/// the file name are durable on return.
///
/// # Errors
///
/// Returns an error if the file exists and must not be replaced, or an I/O operation fails. An existing file
/// is never left partly overwritten.
pub fn write_private(path: &Path, bytes: &[u8], overwrite: Overwrite) -> Result<(), FileError> {
    let directory = parent(path);
    create_directory(directory)?;
    // Mode 0600 is tempfile's default.
    let mut temporary =
        tempfile::NamedTempFile::new_in(directory).map_err(|source| FileError::io("create", path, source))?;
    temporary.write_all(bytes).map_err(|source| FileError::io("write", path, source))?;
    temporary.as_file().sync_all().map_err(|source| FileError::io("sync", path, source))?;
    match overwrite {
        Overwrite::Replace => temporary.persist(path),
        Overwrite::Refuse => temporary.persist_noclobber(path),
    }
    .map_err(|refused| match refused.error.kind() {
        std::io::ErrorKind::AlreadyExists => FileError::Exists { path: path.to_path_buf() },
        _ => FileError::io("rename a new file to", path, refused.error),
    })?;
    sync_directory(directory)
}

/// Returns the directory that contains `path`.
pub(super) fn parent(path: &Path) -> &Path {
    match path.parent() {
        Some(parent) if !parent.as_os_str().is_empty() => parent,
        _ => Path::new("."),
    }
}

/// Creates a directory and its missing parents with mode 0700.
///
/// # Errors
///
/// Returns an error if a directory cannot be created.
pub fn create_directory(directory: &Path) -> Result<(), FileError> {
    use std::os::unix::fs::DirBuilderExt;
    std::fs::DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(directory)
        .map_err(|source| FileError::io("create the directory", directory, source))
}

/// Makes a directory's entries durable.
pub(super) fn sync_directory(directory: &Path) -> Result<(), FileError> {
    File::open(directory)
        .and_then(|directory| directory.sync_all())
        .map_err(|source| FileError::io("sync the directory", directory, source))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{MetadataExt, PermissionsExt};

    use super::*;

    fn chmod(path: &Path, mode: u32) {
        std::fs::set_permissions(path, std::fs::Permissions::from_mode(mode)).unwrap();
    }

    #[test]
    fn a_written_file_is_private_and_can_be_read_back() {
        let home = tempfile::tempdir().unwrap();
        let path = home.path().join("config/secret");
        write_private(&path, b"abc", Overwrite::Refuse).unwrap();
        assert_eq!(std::fs::metadata(&path).unwrap().mode() & 0o7777, 0o600);
        assert_eq!(std::fs::metadata(path.parent().unwrap()).unwrap().mode() & 0o7777, 0o700);
        assert_eq!(*read_private(&path, 3).unwrap(), b"abc");
    }

    #[test]
    fn a_readable_secret_is_refused_with_the_chmod_command_to_run() {
        let home = tempfile::tempdir().unwrap();
        let path = home.path().join("secret");
        for mode in [0o604, 0o644, 0o646, 0o602] {
            std::fs::write(&path, "abc").unwrap();
            chmod(&path, mode);
            let refused = read_private(&path, 10).unwrap_err();
            assert!(matches!(refused, FileError::Permissions { mode: seen, .. } if seen == mode));
            assert!(refused.to_string().contains(&format!("chmod 600 '{}'", path.display())), "{refused}");
            assert_eq!(std::fs::metadata(&path).unwrap().mode() & 0o7777, mode, "it is left as it was");
        }
        chmod(&path, 0o400);
        assert_eq!(*read_private(&path, 10).unwrap(), b"abc");
    }

    /// Each time Kubernetes mounts a volume, it makes all files in it accessible to the pod's `fsGroup`. Such
    /// a file must be accepted and made private again.
    #[test]
    fn reading_an_owned_file_removes_its_groups_access() {
        let home = tempfile::tempdir().unwrap();
        let path = home.path().join("secret");
        for (widened, closed) in [(0o660, 0o600), (0o640, 0o600), (0o2770, 0o700), (0o440, 0o400)] {
            std::fs::write(&path, "abc").unwrap();
            chmod(&path, widened);
            assert_eq!(*read_private(&path, 10).unwrap(), b"abc", "{widened:o}");
            assert_eq!(std::fs::metadata(&path).unwrap().mode() & 0o7777, closed);
            std::fs::remove_file(&path).unwrap();
        }
    }

    #[test]
    fn an_existing_file_is_replaced_only_on_request() {
        let home = tempfile::tempdir().unwrap();
        let path = home.path().join("secret");
        write_private(&path, b"old", Overwrite::Refuse).unwrap();
        assert!(matches!(write_private(&path, b"new", Overwrite::Refuse), Err(FileError::Exists { .. })));
        assert_eq!(*read_private(&path, 10).unwrap(), b"old");
        write_private(&path, b"new", Overwrite::Replace).unwrap();
        assert_eq!(*read_private(&path, 10).unwrap(), b"new");
        assert_eq!(std::fs::read_dir(home.path()).unwrap().count(), 1, "no temporary file is left");
    }

    #[test]
    fn missing_files_oversized_files_and_directories_have_distinct_errors() {
        let home = tempfile::tempdir().unwrap();
        let path = home.path().join("secret");
        assert!(matches!(read_private(&path, 10), Err(FileError::Missing { .. })));
        write_private(&path, b"abcd", Overwrite::Refuse).unwrap();
        assert!(matches!(read_private(&path, 3), Err(FileError::TooLarge { limit: 3, .. })));
        chmod(home.path(), 0o700);
        assert!(matches!(read_private(home.path(), 3), Err(FileError::NotAFile { .. })));
    }
}
