//! Detects copied or restored disks by recording the latest boot of each peer's storage.
//!
//! A *storage* is a node's database, identified by a UUID. Its *boot counter* increases each time the storage
//! is opened. Each process also has a random *run id*.
//!
//! A restarted node normally reports a higher boot counter than the one that its peers have recorded. A node
//! on a restored disk reports the recorded counter or a lower one. Two processes on copies of one disk report
//! the same boot counter, but different run ids.
//!
//! With a restored or copied disk, a member could vote twice in one term (hazard A11). The transport
//! therefore accepts only one process per storage: the one with the latest boot.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use baton_messages::sync::Mutex;
use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::cluster::hello::{Cause, Hello, Refusal};

/// Maximum number of recorded storages. The records grow slowly, because a new storage appears only when a
/// node starts on a new disk.
pub(super) const MAX_STORAGES: usize = 4096;
/// Maximum size of the file, in bytes.
const MAX_FILE_BYTES: u64 = 4 << 20;

/// One boot of a storage.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Boot {
    /// The boot counter.
    pub boot: u64,
    /// The random id of the process that opened the storage.
    pub run: Uuid,
}

/// The latest boot of each storage, by storage UUID.
pub type BootRecords = BTreeMap<Uuid, Boot>;

/// A store that keeps the boot records across restarts.
pub trait BootStore: Send + Sync + 'static {
    /// Loads the saved records. The result is empty if none have been saved.
    ///
    /// # Errors
    ///
    /// Returns an error if saved records exist but cannot be read.
    fn load(&self) -> io::Result<BootRecords>;

    /// Saves the records durably and atomically.
    fn save(&self, seen: BootRecords) -> BoxFuture<'static, io::Result<()>>;
}

/// Checks a peer's boot against the records. Returns `true` if the boot is new and should be recorded.
///
/// # Errors
///
/// Returns an error in these cases:
///
/// - The boot is older than the recorded one.
/// - Another process has the same boot counter.
/// - The storage is unknown, and the records have no room for it.
pub fn judge(seen: &BootRecords, peer: &Hello) -> Result<bool, Refusal> {
    let Hello { name, storage, boot, run, .. } = peer;
    let Some(life) = seen.get(storage) else {
        if seen.len() < MAX_STORAGES {
            return Ok(true);
        }
        let reason = format!(
            "the refusing node knows {MAX_STORAGES} storages, the maximum: remove its config/lives.json"
        );
        return Err(Refusal::new(Cause::TooMany, reason));
    };
    if *boot < life.boot {
        let reason = format!(
            "{name} runs storage {storage} (start {boot}), but start {} is known: the disk was copied or restored; \
             wipe it and add the node anew",
            life.boot
        );
        return Err(Refusal::new(Cause::OlderBoot, reason));
    }
    if *boot == life.boot && *run != life.run {
        let reason = format!(
            "{name} runs storage {storage} (start {boot}), and so does another process: the disk was copied; \
             stop both nodes and wipe the copy"
        );
        return Err(Refusal::new(Cause::Clone, reason));
    }
    Ok(*boot > life.boot)
}

/// An in-memory store, lost when the process exits.
#[derive(Debug, Default)]
pub struct MemoryBootStore(Mutex<BootRecords>);

impl BootStore for MemoryBootStore {
    fn load(&self) -> io::Result<BootRecords> {
        Ok(self.0.lock().clone())
    }

    fn save(&self, seen: BootRecords) -> BoxFuture<'static, io::Result<()>> {
        *self.0.lock() = seen;
        Box::pin(std::future::ready(Ok(())))
    }
}

/// A store backed by a file, normally `config/lives.json` in the home directory.
#[derive(Clone, Debug)]
pub struct FileBootStore {
    path: PathBuf,
}

impl FileBootStore {
    /// Creates a store at `path`. The file does not need to exist yet.
    #[must_use]
    pub fn new(path: impl Into<PathBuf>) -> Self {
        Self { path: path.into() }
    }
}

impl BootStore for FileBootStore {
    fn load(&self) -> io::Result<BootRecords> {
        let path = &self.path;
        match std::fs::metadata(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(BootRecords::new()),
            Err(error) => return Err(error),
            Ok(file) if file.len() > MAX_FILE_BYTES => {
                return Err(io::Error::new(
                    io::ErrorKind::InvalidData,
                    format!("the file has {} bytes, the limit is {MAX_FILE_BYTES}", file.len()),
                ));
            }
            Ok(_) => {}
        }
        serde_json::from_slice(&std::fs::read(path)?)
            .map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
    }

    fn save(&self, seen: BootRecords) -> BoxFuture<'static, io::Result<()>> {
        let path = self.path.clone();
        Box::pin(async move {
            let bytes = serde_json::to_vec_pretty(&seen)?;
            #[allow(clippy::disallowed_methods, reason = "it is waited for, alone")]
            let replaced = tokio::task::spawn_blocking(move || replace(&path, &bytes)).await;
            replaced.map_err(io::Error::other)?
        })
    }
}

/// Replaces a file atomically: writes a temporary file, syncs it and renames it.
///
/// Uses `std::fs` because tokio completes writes in the background, where their errors can be lost.
fn replace(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let directory = path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let temporary = path.with_extension("json.new");
    let mut file = File::create(&temporary)?;
    file.write_all(bytes)?;
    file.sync_all()?;
    drop(file);
    std::fs::rename(&temporary, path)?;
    File::open(directory)?.sync_all()
}

#[cfg(test)]
mod tests {
    use baton_messages::types::Hash;

    use super::*;

    fn peer(boot: u64, run: u128) -> Hello {
        Hello {
            chain_id: String::new(),
            genesis: Hash::default(),
            cluster: None,
            name: "n2".to_owned(),
            storage: Uuid::from_u128(2),
            boot,
            run: Uuid::from_u128(run),
            class: 1,
        }
    }

    fn seen(boot: u64, run: u128) -> BootRecords {
        BootRecords::from([(Uuid::from_u128(2), Boot { boot, run: Uuid::from_u128(run) })])
    }

    #[test]
    fn only_the_latest_boot_of_a_storage_is_accepted() {
        let cause = |seen: &BootRecords, peer: &Hello| judge(seen, peer).map_err(|refusal| refusal.cause);
        assert_eq!(cause(&BootRecords::new(), &peer(1, 1)), Ok(true));
        assert_eq!(cause(&seen(5, 1), &peer(5, 1)), Ok(false), "the same process again");
        assert_eq!(cause(&seen(5, 1), &peer(6, 2)), Ok(true), "restarted");
        assert_eq!(cause(&seen(5, 1), &peer(4, 2)), Err(Cause::OlderBoot));
        assert_eq!(cause(&seen(5, 1), &peer(4, 1)), Err(Cause::OlderBoot));
        assert_eq!(cause(&seen(5, 1), &peer(5, 2)), Err(Cause::Clone));
    }

    #[test]
    fn a_new_storage_is_refused_when_the_boot_records_are_full() {
        let full: BootRecords = (100..100 + MAX_STORAGES as u128)
            .map(|storage| (Uuid::from_u128(storage), Boot { boot: 1, run: Uuid::nil() }))
            .collect();
        assert_eq!(judge(&full, &peer(1, 1)).unwrap_err().cause, Cause::TooMany);
    }

    #[tokio::test]
    async fn boot_records_are_persisted_in_the_file() {
        let home = tempfile::tempdir().unwrap();
        let path = home.path().join("lives.json");
        let lives = FileBootStore::new(&path);
        assert_eq!(lives.load().unwrap(), BootRecords::new());
        for boot in 1..4 {
            lives.save(seen(boot, 9)).await.unwrap();
        }
        assert_eq!(FileBootStore::new(&path).load().unwrap(), seen(3, 9));
        assert_eq!(std::fs::read_dir(home.path()).unwrap().count(), 1, "no temporary file is left");
        std::fs::write(&path, "{").unwrap();
        assert_eq!(lives.load().unwrap_err().kind(), io::ErrorKind::InvalidData);
    }

    /// Every write to `/dev/full` fails with `ENOSPC`, which simulates a full disk.
    #[tokio::test]
    async fn a_save_on_a_full_disk_keeps_the_previous_records() {
        let home = tempfile::tempdir().unwrap();
        let path = home.path().join("lives.json");
        let lives = FileBootStore::new(&path);
        lives.save(seen(1, 9)).await.unwrap();
        std::os::unix::fs::symlink("/dev/full", path.with_extension("json.new")).unwrap();
        let refused = lives.save(seen(2, 9)).await.unwrap_err();
        assert_eq!(refused.kind(), io::ErrorKind::StorageFull);
        assert_eq!(lives.load().unwrap(), seen(1, 9));
    }

    #[tokio::test]
    async fn a_failed_save_keeps_the_previous_records() {
        let home = tempfile::tempdir().unwrap();
        let path = home.path().join("lives.json");
        let lives = FileBootStore::new(&path);
        lives.save(seen(1, 9)).await.unwrap();
        std::fs::create_dir(path.with_extension("json.new")).unwrap();
        assert!(lives.save(seen(2, 9)).await.is_err());
        assert_eq!(lives.load().unwrap(), seen(1, 9));
    }
}
