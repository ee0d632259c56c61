//! Checkpoints, which are consistent copies of a store, and their conversion into a store that is safe to start.
//!
//! A checkpoint has the identity, vote and log that its member had at one moment. A node on it could vote twice in a
//! term (hazard A11), so [`Store::open`] refuses a checkpoint. [`Store::leave_cluster`] converts a copy into the store
//! of a full node, which has none of these.

use std::fs::File;
use std::path::Path;
use std::sync::Arc;

use baton_messages::chain::Signer;
use baton_messages::codec::encode;
use baton_messages::command::{COMMAND_VERSION, ForcedPosition, HeaderSignature, Lane};
use baton_messages::types::{DaHeight, Hash, Height};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::backend::{Backend, Batch, Family, StoreError};
use crate::follow::{self, FollowRecord};
use crate::jobs::Kind;
use crate::log::block_of;
use crate::migrate::{self, FORMAT, STEPS};
use crate::raft_types::Entry;
use crate::records::{Applied, IdentityRecord, body_key, decode, meta, number_key};
use crate::rocks::Rocks;
use crate::store::{OpenError, OpenOptions, Store, open_rocks};
use crate::writer::put_signature;

/// The name of the file that marks a directory as a checkpoint.
pub(crate) const CHECKPOINT_MARK: &str = "CHECKPOINT";

/// The records that tie a store to a cluster and its log.
const CLUSTER_RECORDS: &[&[u8]] = &[
    meta::BOOT,
    meta::VOTE,
    meta::COMMITTED,
    meta::PURGED,
    meta::MEMBERSHIP,
    meta::SNAPSHOT,
    meta::CLUSTER,
    meta::MADE_CLUSTER,
    meta::COMMAND_VERSION,
    meta::PAUSE,
    meta::BELONGED,
    meta::OTHERS_SIGN,
    meta::DA_NOTES,
    meta::LEFT_NAMESPACES,
    meta::SHARED_QUEUE,
    meta::SETTINGS,
    meta::KEYS,
    meta::FACTS,
];

/// Number of DA blocks that a converted store reads again. Submissions run concurrently, so the blobs of a later block
/// may have a slightly lower DA height.
const DA_OVERLAP_BLOCKS: u64 = 16;

/// The state of a backup's cluster that blocks do not record. The default is the state before the first block.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestorePoint {
    /// The backup's last block.
    pub height: Height,
    /// The forced-inclusion position after that block.
    pub forced: ForcedPosition,
    /// The operator's reason for pausing production.
    pub pause: Option<String>,
}

impl RestorePoint {
    /// Returns the backup's pause, unless a chain that ends at `tip` must have been resumed. One block can be in
    /// flight when a pause begins.
    #[must_use]
    pub fn pause_at(&self, tip: Height) -> Option<String> {
        if tip <= self.height.next() { self.pause.clone() } else { None }
    }
}

fn io_error(path: &Path, error: &std::io::Error) -> StoreError {
    StoreError::Io(format!("{}: {error}", path.display()))
}

fn write_checkpoint(backend: &dyn Backend, to: &Path) -> Result<(), StoreError> {
    backend.checkpoint(to)?;
    let mark = to.join(CHECKPOINT_MARK);
    File::create(&mark).map(drop).map_err(|error| io_error(&mark, &error))
}

impl Store {
    /// Writes a checkpoint into the new directory `to`, while the store stays in use. Blocks until it is written.
    ///
    /// On the store's file system, the checkpoint consists mostly of hard links.
    ///
    /// # Errors
    ///
    /// Returns an error if `to` exists or cannot be written. The store is not marked as failed.
    pub fn checkpoint(&self, to: &Path) -> Result<(), StoreError> {
        self.trouble().map_or_else(|| write_checkpoint(&*self.inner.backend, to), Err)
    }

    /// Like [`Store::checkpoint`], for the closed store in `from`. This does not count as a boot.
    ///
    /// # Errors
    ///
    /// Returns an error if the store is missing or in use, or if `to` cannot be written.
    pub fn checkpoint_closed(from: &Path, to: &Path) -> Result<(), OpenError> {
        if !Rocks::exists(from) {
            return Err(OpenError::NotInitialised(from.to_owned()));
        }
        let backend = open_rocks(from)?;
        let written = write_checkpoint(&backend, to);
        backend.close();
        Ok(written?)
    }

    /// Opens a closed store or a checkpoint without changing a file. All writes are discarded.
    ///
    /// # Errors
    ///
    /// Fails like [`Store::open`], and if the store needs a migration. A store in use is not detected.
    pub fn open_read_only(options: OpenOptions) -> Result<Self, OpenError> {
        if !Rocks::exists(&options.path) {
            return Err(OpenError::NotInitialised(options.path));
        }
        let backend = Rocks::open_read_only(&options.path)?;
        if let Some(format) = migrate::format(&backend)?.filter(|format| *format < FORMAT) {
            return Err(OpenError::Io(format!(
                "it has format {format}: use the version of baton that wrote it"
            )));
        }
        Self::start(Arc::new(backend), options, true, STEPS, COMMAND_VERSION)
    }

    /// Opens a copy of a checkpoint for [`Store::leave_cluster`], and applies the rest of its committed log.
    ///
    /// `signed` is a header that the key has signed. Its block is committed (P2), even if the log does not show that.
    ///
    /// # Errors
    ///
    /// Fails like [`Store::open`].
    pub fn open_checkpoint(options: OpenOptions, signed: Option<Hash>) -> Result<Self, OpenError> {
        if !Rocks::exists(&options.path) {
            return Err(OpenError::NotInitialised(options.path));
        }
        Self::start_checkpoint(Arc::new(open_rocks(&options.path)?), options, true, signed)
    }

    pub(crate) fn start_checkpoint(
        backend: Arc<dyn Backend>,
        options: OpenOptions,
        on_disk: bool,
        signed: Option<Hash>,
    ) -> Result<Self, OpenError> {
        let store = Self::start(backend, options, on_disk, STEPS, COMMAND_VERSION)?;
        let entries = store.unapplied()?;
        let committed = store.inner.log.lock().committed.map(|id| id.index);
        let is_committed = |entry: &Entry| {
            Some(entry.log_id.index) <= committed
                || block_of(entry).is_some_and(|block| Some(block.hash()) == signed)
        };
        let count = entries.iter().rposition(is_committed).map_or(0, |last| last + 1);
        store.writer(Box::new(|_| {})).commit(&entries[..count])?;
        Ok(store)
    }

    /// Returns the state that [`Store::leave_cluster`] has kept for the takeover, or the default without one.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails or the record is damaged.
    pub fn restore_point(&self) -> Result<RestorePoint, StoreError> {
        let bytes = self.inner.backend.get(Family::Meta, meta::RESTORE_POINT)?;
        bytes.map_or_else(|| Ok(RestorePoint::default()), |bytes| decode("restore point", &bytes))
    }

    /// Returns the log entries that are not applied.
    pub(crate) fn unapplied(&self) -> Result<Vec<Entry>, StoreError> {
        let from = self.reader().applied().map_or(0, |(index, _)| index.0 + 1);
        self.inner.log.read(&*self.inner.backend, from, u64::MAX, usize::MAX)
    }

    /// Converts a checkpoint into the store of a full node, with the new identity `storage`, and closes it.
    ///
    /// Blocks, the engine's state and accepted transactions stay. Log, vote and membership are removed. `signatures`
    /// are those that the last blocks lack, and `signer` identifies their key. The change is durable on return.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails. The directory then remains a checkpoint.
    pub async fn leave_cluster(
        self,
        storage: Uuid,
        signer: Signer,
        signatures: Vec<HeaderSignature>,
    ) -> Result<(), StoreError> {
        let (inner, reader) = (&*self.inner, self.reader());
        let mut batch = Batch::default();
        for key in CLUSTER_RECORDS {
            batch.delete(Family::Meta, *key);
        }
        batch.put(
            Family::Meta,
            meta::IDENTITY,
            encode(&IdentityRecord { storage, genesis: inner.genesis.clone() }),
        );
        batch.delete_range(Family::Log, number_key(0), number_key(u64::MAX));
        for block in self.unapplied()?.iter().filter_map(block_of) {
            if reader.hash(block.height())? != Some(block.hash()) {
                batch.delete(Family::Bodies, body_key(block.height(), block.hash()));
            }
        }
        for HeaderSignature { height, hash, signature } in signatures {
            put_signature(&mut batch, height, hash, signature);
        }
        if let Some(roster) = reader.roster() {
            batch.put(Family::Meta, meta::RESTORED_ROSTER, encode(&roster));
        }
        if let Some(id) = reader.logged_da_network() {
            batch.put(Family::Meta, meta::DA_NETWORK, encode(&id));
        }
        self.accepted()?.replace_queue(&mut batch);
        if reader.follow().is_none() {
            let (tip, da) = (reader.tip(), reader.da_progress());
            let pause = reader.pause().map(String::from);
            let point = RestorePoint { height: tip.height, forced: reader.forced(), pause };
            batch.put(Family::Meta, meta::RESTORE_POINT, encode(&point));
            batch.put(
                Family::Meta,
                meta::APPLIED,
                encode(&Applied { log: None, tip, da, forced: ForcedPosition::default() }),
            );
            follow::put(
                &mut batch,
                &FollowRecord { cursor: self.da_cursor()?, signer, ..FollowRecord::default() },
            );
        }
        let written = inner.jobs.run(Kind::Other, batch, true).await;
        self.close();
        written?;
        let Some(path) = &inner.path else { return Ok(()) };
        let unmarked =
            std::fs::remove_file(path.join(CHECKPOINT_MARK)).and_then(|()| File::open(path)?.sync_all());
        unmarked.map_err(|error| io_error(path, &error))
    }

    /// Returns a DA height below which DA has no blob of a block that is not recorded as included.
    fn da_cursor(&self) -> Result<DaHeight, StoreError> {
        let reader = self.reader();
        let progress = reader.da_progress();
        let mut lowest = reader.last_da_height()?;
        for lane in [Lane::Header, Lane::Data] {
            for height in [progress.included, progress.included.next()] {
                lowest = reader.da_height(lane, height)?.map_or(lowest, |at| at.min(lowest));
            }
        }
        Ok(DaHeight(lowest.0.saturating_sub(DA_OVERLAP_BLOCKS)).max(reader.first_da_height()?))
    }
}
