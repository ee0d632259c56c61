//! Private directories that last for one run: the copy of the plan for a rehearsal, and the sockets of `ssh`.

use std::fs::{self, DirBuilder, File};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use baton_base::exit::ExitError;
use baton_runtime::backup::failed;
use uuid::Uuid;

use crate::plan::names_in;
use crate::plan::services::HAPROXY_FILE;

const PREFIX: &str = ".baton-run-";

/// A directory that is removed on drop.
pub(super) struct Scratch {
    pub(super) path: PathBuf,
    /// Marks the directory as in use.
    _lock: File,
}

impl Scratch {
    pub(super) fn new(parent: &Path) -> Result<Self, ExitError> {
        let path = parent.join(format!("{PREFIX}{:.13}", Uuid::new_v4().to_string()));
        DirBuilder::new().mode(0o700).create(&path).map_err(failed("create", &path))?;
        let lock = File::open(&path).map_err(failed("open", &path))?;
        lock.lock().map_err(failed("lock", &path))?;
        Ok(Self { path, _lock: lock })
    }

    /// Copies a plan's directory to [`Self::plan`]. The secrets stay on their file system, unless it is read-only.
    pub(super) fn copy_of(out: &Path) -> Result<Self, ExitError> {
        let scratch = Self::new(out).or_else(|_| Self::new(&std::env::temp_dir()))?;
        for name in ["chain", "ca", "ca.next", "hosts", "operators", HAPROXY_FILE] {
            copy(&out.join(name), &scratch.plan().join(name))?;
        }
        Ok(scratch)
    }

    pub(super) fn plan(&self) -> PathBuf {
        self.path.join("plan")
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        // `sweep` removes a copy that is left.
        let _ = fs::remove_dir_all(&self.path);
    }
}

/// Removes the copies that killed runs have left in a plan's directory, as far as it is writable.
pub(super) fn sweep(out: &Path) {
    for path in names_in(out).iter().filter(|name| name.starts_with(PREFIX)).map(|name| out.join(name)) {
        // An empty directory may be about to be locked.
        if !names_in(&path).is_empty() && File::open(&path).is_ok_and(|lock| lock.try_lock().is_ok()) {
            let _ = fs::remove_dir_all(path);
        }
    }
}

/// Follows links, so that a write to the copy cannot reach the original.
fn copy(from: &Path, to: &Path) -> Result<(), ExitError> {
    if from.is_file() {
        fs::copy(from, to).map_err(failed("copy", from))?;
    } else if from.is_dir() {
        DirBuilder::new().mode(0o700).recursive(true).create(to).map_err(failed("create", to))?;
        names_in(from).iter().try_for_each(|name| copy(&from.join(name), &to.join(name)))?;
    }
    Ok(())
}
