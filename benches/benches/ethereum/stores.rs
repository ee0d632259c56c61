//! Keeps prepared stores. Measurements run on copies, so every round and binary starts from the same files.

use std::path::{Path, PathBuf};
use std::time::Instant;
use std::{fs, io};

use baton_benches::place;
use tempfile::TempDir;

pub enum Stores {
    Kept(PathBuf),
    Temporary(TempDir),
}

impl Stores {
    pub fn new(directory: Option<PathBuf>) -> Self {
        directory.map_or_else(|| Self::Temporary(place::directory()), Self::Kept)
    }

    /// Returns the directory of a store. If it is missing, `prepare` first fills an empty directory.
    pub fn get(&self, name: &str, prepare: impl FnOnce(&Path)) -> PathBuf {
        let parent = match self {
            Self::Kept(path) => std::path::absolute(path).expect("the working directory exists"),
            Self::Temporary(directory) => directory.path().to_owned(),
        };
        let path = parent.join(name);
        if !path.exists() {
            eprintln!("{name}: preparing");
            let partial =
                fs::create_dir_all(&parent).and_then(|()| TempDir::with_prefix_in("partial-", &parent));
            let (partial, since) = (partial.expect("STORES is writable"), Instant::now());
            prepare(partial.path());
            fs::rename(partial.keep(), &path).expect("STORES is writable");
            eprintln!("{name}: prepared in {:.1?}", since.elapsed());
        }
        path
    }
}

pub fn temporary_copy(store: &Path) -> TempDir {
    let directory = place::directory();
    copy(store, directory.path()).expect("the disk has room");
    directory
}

/// Copies a directory's contents. Table files are immutable, so they are linked where possible.
pub fn copy(from: &Path, to: &Path) -> io::Result<()> {
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let (source, target, metadata) = (entry.path(), to.join(entry.file_name()), entry.metadata()?);
        if metadata.is_dir() {
            fs::create_dir(&target)?;
            fs::set_permissions(&target, metadata.permissions())?;
            copy(&source, &target)?;
        } else if metadata.is_file() {
            let is_table = source.extension().is_some_and(|extension| extension == "sst");
            if !is_table || fs::hard_link(&source, &target).is_err() {
                fs::copy(&source, &target)?;
            }
        }
    }
    Ok(())
}
