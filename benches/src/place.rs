//! Chooses the directory for the benchmarks' files.

use std::path::PathBuf;

use tempfile::TempDir;

/// Creates a temporary directory on the disk under test. The parent directory is `BATON_BENCH_DIR` if that is
/// set, and otherwise the directory of the benchmark's executable.
///
/// The system's temporary directory is unsuitable, because it is often in memory, where an fsync costs
/// nothing.
///
/// # Panics
///
/// Panics if the parent directory does not exist or is not writable.
#[must_use]
pub fn directory() -> TempDir {
    let parent = std::env::var_os("BATON_BENCH_DIR").map_or_else(beside_the_executable, PathBuf::from);
    let made = tempfile::Builder::new().prefix("baton-bench-").tempdir_in(&parent);
    made.unwrap_or_else(|error| panic!("no directory in {}: {error}", parent.display()))
}

fn beside_the_executable() -> PathBuf {
    let mut path = std::env::current_exe().expect("the operating system knows what it runs");
    path.pop();
    path
}
