//! Creates and stores snapshots of the engine's state, including snapshots fetched from peers.
//!
//! A snapshot holds the state after one block, called the snapshot's block. It is a folder that contains
//! numbered chunks, a `manifest` file and a `next` file. `next` is the signed header of the following block.
//! That header contains the snapshot's state root. A dedicated thread writes the chunks from a point-in-time
//! view of the store, so block execution can continue meanwhile.
//!
//! A new snapshot is in the state `Writing` until its chunks and manifest are on disk. It then stays in the
//! state `Written` until its block is final. In both states, the snapshot is called *pending*. Finally,
//! `next` is written, which completes the snapshot. A folder without `next` is incomplete. A snapshot that cannot be
//! read never hides the others (`damage`).

mod damage;
mod directory;
mod memory;
#[cfg(test)]
mod tests;
mod transfers;
mod uploads;

use std::collections::BTreeSet;
use std::io;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use baton_messages::chain::{SignedHeader, Signer};
use baton_messages::codec;
use baton_messages::engine::EnginePosition;
use baton_messages::holds::{self, Transfers};
use baton_messages::mutation::{Mutation, planted};
use baton_messages::snapshot::{Manifest, Offer};
use baton_messages::sync::{Mutex, MutexGuard};
use baton_messages::types::{Hash, Height};
use bytes::Bytes;
use tracing::{info, warn};

pub use directory::{Directory, Folder};
pub use memory::MemoryFiles;

use crate::backend::{Backend, StoreError};
use crate::jobs::Completion;
use crate::reader::Reader;
use crate::state::{ChunkWriter, StateExport};

/// Default chunk size in bytes. A chunk may be larger, because its last record is never split.
const CHUNK: usize = 1 << 20;

const MANIFEST: &str = "manifest";
const NEXT: &str = "next";

/// File storage for snapshots, with one folder per height.
pub trait SnapshotFiles: Send + Sync + 'static {
    /// Returns the heights that have a folder, in ascending order.
    ///
    /// # Errors
    ///
    /// Returns an error if the folders cannot be listed.
    fn heights(&self) -> io::Result<Vec<Height>>;

    /// Reads a file. Returns `None` if it does not exist.
    ///
    /// # Errors
    ///
    /// Returns an error if the file cannot be read.
    fn read(&self, height: Height, name: &str) -> io::Result<Option<Bytes>>;

    /// Writes a file atomically. On return, this file and all earlier files in the folder are durable.
    ///
    /// # Errors
    ///
    /// Returns an error if the file cannot be written, or `StorageFull` if free space is low.
    fn write(&self, height: Height, name: &str, bytes: &[u8]) -> io::Result<()>;

    /// Removes a folder, if it exists.
    ///
    /// # Errors
    ///
    /// Returns an error if the folder cannot be removed.
    fn remove(&self, height: Height) -> io::Result<()>;
}

/// An error from creating or reading a snapshot.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotError {
    /// The files cannot be read or written.
    #[error("snapshot files: {0}")]
    Files(#[from] io::Error),
    /// The store cannot be read.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// Another snapshot is being written or is waiting for its block to become final.
    #[error("the snapshot at height {0} is not complete yet")]
    Pending(Height),
    /// The snapshot is inconsistent or conflicts with the chain.
    #[error("invalid snapshot at height {height}: {reason}")]
    Wrong {
        height: Height,
        /// A description of the problem.
        reason: String,
    },
}

/// The state of the snapshot being created.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum CreationState {
    /// No snapshot is in progress.
    #[default]
    Idle,
    /// The snapshot at this height is being written.
    Writing(Height),
    /// The snapshot is written and is waiting for its block to become final.
    Written(Height),
}

/// A callback that receives the result of writing a snapshot. It runs on the writing thread.
pub(crate) type Written = Box<dyn FnOnce(Result<Manifest, SnapshotError>) + Send>;

/// A snapshot stored on this node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredSnapshot {
    /// The description of the snapshot's contents.
    pub manifest: Manifest,
    /// Whether the snapshot's block is final and the next block's signed header is stored with the snapshot.
    pub is_complete: bool,
}

/// A handle to a node's state snapshots. Clones share the same state.
#[derive(Clone)]
pub struct Snapshots {
    files: Arc<dyn SnapshotFiles>,
    genesis: Hash,
    keep: usize,
    chunk: usize,
    /// Whether the newest complete snapshot stays on a full disk.
    is_newest_held: bool,
    creation: Arc<Mutex<CreationState>>,
    /// The height of the newest complete snapshot, or zero if there is none.
    newest: Arc<AtomicU64>,
    transfers: Arc<Mutex<Transfers>>,
    /// The snapshot of each running upload.
    uploads: Arc<Mutex<Vec<Height>>>,
    /// The snapshots that are [set aside](Self::set_aside).
    unusable: Arc<Mutex<BTreeSet<Height>>>,
}

impl std::fmt::Debug for Snapshots {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Snapshots").field("making", &*self.creation()).finish_non_exhaustive()
    }
}

impl Snapshots {
    /// Opens the snapshots of the chain with this genesis hash. `keep` is the number of complete snapshots to
    /// retain, at least one.
    ///
    /// # Errors
    ///
    /// Returns an error if the existing snapshots cannot be listed.
    pub fn open(files: Arc<dyn SnapshotFiles>, genesis: Hash, keep: usize) -> io::Result<Self> {
        let snapshots = Self {
            files,
            genesis,
            keep: keep.max(1),
            chunk: CHUNK,
            is_newest_held: false,
            creation: Arc::default(),
            newest: Arc::default(),
            transfers: Arc::default(),
            uploads: Arc::default(),
            unusable: Arc::default(),
        };
        for height in snapshots.files.heights()? {
            damage::or_skip(height, snapshots.restore(height));
        }
        Ok(snapshots)
    }

    /// Records the state of a folder from an earlier run.
    fn restore(&self, height: Height) -> Result<(), SnapshotError> {
        if self.offer(height)?.is_some() {
            self.newest.store(height.0, Ordering::Relaxed);
            self.restore_transfer(height)?;
        } else if self.files.read(height, NEXT)?.is_none() && self.files.read(height, MANIFEST)?.is_some() {
            *self.creation() = CreationState::Written(height);
        }
        Ok(())
    }

    /// Sets the approximate chunk size in bytes. Nodes with different chunk sizes produce different
    /// manifests.
    #[must_use]
    pub fn in_chunks_of(mut self, bytes: usize) -> Self {
        self.chunk = bytes;
        self
    }

    fn creation(&self) -> MutexGuard<'_, CreationState> {
        self.creation.lock()
    }

    /// Returns the height of the newest complete snapshot, if any.
    #[must_use]
    pub fn newest(&self) -> Option<Height> {
        Some(Height(self.newest.load(Ordering::Relaxed))).filter(|height| *height > Height(0))
    }

    /// Sets whether the newest complete snapshot stays on a full disk, because it replaces pruned blocks (P15).
    #[must_use]
    pub fn with_newest_held(mut self, is_held: bool) -> Self {
        self.is_newest_held = is_held;
        self
    }

    /// Frees disk space by removing the oldest snapshot that is neither pending nor held. Returns its height, or
    /// `None` if there is no such snapshot. A transfer or an upload only lets other snapshots go first.
    ///
    /// # Errors
    ///
    /// Returns an error if the snapshots cannot be listed or removed.
    pub fn make_room(&self) -> io::Result<Option<Height>> {
        self.remove_expendable(self.is_newest_held)
    }

    /// Writes a chunk of a new snapshot. Earlier ones make room for it, except the newest, because this one may fail.
    fn write_chunk(&self, height: Height, index: u32, chunk: &[u8]) -> io::Result<()> {
        loop {
            let error = match self.files.write(height, &chunk_name(index), chunk) {
                Err(error) if error.kind() == io::ErrorKind::StorageFull => error,
                result => return result,
            };
            let Some(removed) = self.remove_expendable(true)? else { return Err(error) };
            info!(height = removed.0, "removed a snapshot early, to make room for the next one");
        }
    }

    fn remove_expendable(&self, is_newest_held: bool) -> io::Result<Option<Height>> {
        let mut stored = self.files.heights()?;
        let pending = self.pending();
        stored.retain(|height| Some(*height) != pending);
        stored.sort_by_cached_key(|height| self.is_being_copied(*height));
        let mut failure = None;
        while let Some(height) = holds::expendable_snapshot(&stored, self.newest(), is_newest_held) {
            let _ = self.newest.compare_exchange(height.0, 0, Ordering::Relaxed, Ordering::Relaxed);
            match self.remove_folder(height) {
                Ok(()) => {
                    self.transfers().forget(height);
                    return Ok(Some(height));
                }
                Err(error) => failure = Some(error),
            }
            stored.retain(|other| *other != height);
        }
        failure.map_or(Ok(None), Err)
    }

    /// Returns the height of the snapshot that is being written or is waiting for its block to become final.
    #[must_use]
    pub fn pending(&self) -> Option<Height> {
        match *self.creation() {
            CreationState::Idle => None,
            CreationState::Writing(height) | CreationState::Written(height) => Some(height),
        }
    }

    /// Starts writing a snapshot of the engine's current state in `store`.
    ///
    /// Returns once a point-in-time view of the state exists. Block execution may resume at that point.
    /// `written` is called when the write ends.
    ///
    /// # Errors
    ///
    /// Returns `Pending` if another snapshot is incomplete, or `Files` if the thread cannot be spawned.
    pub fn begin(
        &self,
        store: Arc<dyn Backend>,
        completion: Completion,
        export: StateExport,
        at: EnginePosition,
        written: Written,
    ) -> Result<Height, SnapshotError> {
        let height = if planted(Mutation::SnapshotMisnamed) { at.height.next() } else { at.height };
        let at = EnginePosition { height, ..at };
        {
            let mut creation = self.creation();
            if let CreationState::Writing(pending) | CreationState::Written(pending) = *creation {
                return Err(SnapshotError::Pending(pending));
            }
            *creation = CreationState::Writing(height);
        }
        let snapshots = self.clone();
        let write = move |view_ready: &mut dyn FnMut()| {
            let made = snapshots.write(store.as_ref(), &export, &at, view_ready);
            *snapshots.creation() =
                if made.is_ok() { CreationState::Written(height) } else { CreationState::Idle };
            written(made);
        };
        match completion {
            Completion::Inline => write(&mut || {}),
            Completion::Thread => {
                let (view_ready, is_view_ready) = std::sync::mpsc::channel();
                let thread = std::thread::Builder::new().name("snapshot".into());
                let spawned = thread.spawn(move || {
                    write(&mut || {
                        // The send cannot fail, because the caller is still waiting on the receiver.
                        let _ = view_ready.send(());
                    });
                });
                if let Err(error) = spawned {
                    *self.creation() = CreationState::Idle;
                    return Err(error.into());
                }
                // Ignore a receive error. It means that the thread ended before the view existed. In that
                // case, the thread has already passed its own error to the `written` callback.
                let _ = is_view_ready.recv();
            }
        }
        Ok(height)
    }

    fn write(
        &self,
        store: &dyn Backend,
        export: &StateExport,
        at: &EnginePosition,
        view_ready: &mut dyn FnMut(),
    ) -> Result<Manifest, SnapshotError> {
        let height = at.height;
        self.remove_folder(height)?;
        let mut chunks = Chunks {
            snapshots: self,
            limit: self.chunk,
            height,
            next: ChunkWriter::new(),
            written: vec![],
            bytes: 0,
            records: 0,
        };
        let mut failed = None;
        store.freeze(&mut |view| {
            view_ready();
            for range in &export.ranges {
                view.each(range.family, range.bounds(), &mut |key, value| match chunks.push(
                    range.family,
                    key,
                    value,
                ) {
                    Ok(()) => ControlFlow::Continue(()),
                    Err(error) => {
                        failed = Some(error);
                        ControlFlow::Break(())
                    }
                })?;
                if failed.is_some() {
                    break;
                }
            }
            Ok(())
        })?;
        let finished = failed.map_or(Ok(()), Err).and_then(|()| {
            for record in &export.records {
                chunks.push(record.family, &record.key, &record.value)?;
            }
            chunks.end()
        });
        if let Err(error) = finished {
            // Remove the partial snapshot, which is useless and may be filling the disk.
            self.files.remove(height)?;
            return Err(error.into());
        }
        let Chunks { written, bytes, records, .. } = chunks;
        let manifest = Manifest {
            genesis: self.genesis,
            height,
            hash: at.hash.unwrap_or_default(),
            root: at.root.clone(),
            chunks: written,
            bytes,
            records,
        };
        self.files.write(height, MANIFEST, &codec::encode(&manifest))?;
        Ok(manifest)
    }

    /// Completes the written snapshot, if its block is final and the next block's signed header is available.
    ///
    /// Returns the manifest of the completed snapshot. Also removes the old snapshots beyond the retention
    /// limit.
    ///
    /// # Errors
    ///
    /// Returns `Wrong` and removes the snapshot if the chain commits to a different state. Also returns an
    /// error if the files or the store cannot be accessed.
    pub fn complete(&self, reader: &Reader, signer: &Signer) -> Result<Option<Manifest>, SnapshotError> {
        let CreationState::Written(height) = *self.creation() else { return Ok(None) };
        if reader.wrong_roots().contains(height) {
            // No header can vouch for this state.
            self.remove(height)?;
            return Ok(None);
        }
        if reader.da_progress().included < height {
            return Ok(None);
        }
        let next = reader.signed_header(height.next(), signer)?;
        if next.is_none() && height < reader.pruned() {
            // The header will never arrive, and a pending snapshot prevents all later ones.
            self.remove(height)?;
        }
        // Without the public key, no other node could verify the header.
        let Some(next) = next.filter(|next| !next.signer.pub_key.is_empty()) else { return Ok(None) };
        let Some(manifest) = self.unless_damaged(height, self.manifest(height))? else {
            self.remove(height)?;
            return Ok(None);
        };
        if !manifest.precedes(&next.header) {
            self.remove(height)?;
            let reason = format!("its state root {} differs from the chain's", manifest.root);
            return Err(SnapshotError::Wrong { height, reason });
        }
        self.files.write(height, NEXT, &codec::encode(&next))?;
        // In this order, a shortage of space always sees the snapshot as pending or as the newest.
        self.newest.fetch_max(height.0, Ordering::Relaxed);
        *self.creation() = CreationState::Idle;
        self.remove_old()?;
        Ok(Some(manifest))
    }

    fn manifest(&self, height: Height) -> Result<Option<Manifest>, SnapshotError> {
        let Some(bytes) = self.files.read(height, MANIFEST)? else { return Ok(None) };
        read(height, MANIFEST, &bytes).map(Some)
    }

    /// Returns the snapshot at a height, if its manifest has been written.
    ///
    /// # Errors
    ///
    /// Returns an error if the snapshot's files cannot be read.
    pub fn kept(&self, height: Height) -> Result<Option<StoredSnapshot>, SnapshotError> {
        let Some(manifest) = self.manifest(height)? else { return Ok(None) };
        let is_complete = self.files.read(height, NEXT)?.is_some();
        Ok(Some(StoredSnapshot { manifest, is_complete }))
    }

    /// Returns the snapshots that have a manifest, in ascending order of height. An unreadable one has its error.
    ///
    /// # Errors
    ///
    /// Returns an error if the folders cannot be listed.
    pub fn list(&self) -> io::Result<Vec<(Height, Result<StoredSnapshot, SnapshotError>)>> {
        let read = |height| {
            let stored = self.read_offer(height).and_then(|_| self.kept(height));
            Some((height, stored.transpose()?))
        };
        Ok(self.files.heights()?.into_iter().filter_map(read).collect())
    }

    /// Returns the heights of partially fetched snapshots.
    ///
    /// # Errors
    ///
    /// Returns an error if the folders cannot be listed.
    pub fn begun(&self) -> io::Result<Vec<Height>> {
        let pending = self.pending();
        let mut heights = self.files.heights()?;
        heights.retain(|height| {
            Some(*height) != pending && matches!(self.files.read(*height, MANIFEST), Ok(None))
        });
        Ok(heights)
    }

    /// Returns the complete, readable snapshots at or above `from`, newest first.
    ///
    /// # Errors
    ///
    /// Returns an error if the folders cannot be listed.
    pub fn offers(&self, from: Height) -> Result<Vec<Offer>, SnapshotError> {
        let heights = self.files.heights()?.into_iter().rev().filter(|height| *height >= from);
        Ok(heights.filter_map(|height| damage::or_skip(height, self.offer(height)).flatten()).collect())
    }

    /// Returns the snapshot at a height, if it is complete and not set aside. A damaged one is set aside.
    ///
    /// # Errors
    ///
    /// Returns an error if the snapshot's files cannot be read.
    pub fn offer(&self, height: Height) -> Result<Option<Offer>, SnapshotError> {
        if self.is_set_aside(height) {
            return Ok(None);
        }
        self.unless_damaged(height, self.read_offer(height))
    }

    fn read_offer(&self, height: Height) -> Result<Option<Offer>, SnapshotError> {
        let Some(next) = self.files.read(height, NEXT)? else { return Ok(None) };
        let Some(manifest) = self.manifest(height)? else { return Ok(None) };
        if manifest.genesis != self.genesis || manifest.height != height {
            let reason = "it belongs to another chain or height".to_owned();
            return Err(SnapshotError::Wrong { height, reason });
        }
        let next: SignedHeader = read(height, NEXT, &next)?;
        Ok(Some(Offer { manifest, next }))
    }

    /// Reads a chunk. Returns `None` if the chunk is missing or does not match `hash`.
    ///
    /// # Errors
    ///
    /// Returns an error if the file cannot be read.
    pub fn chunk(&self, height: Height, index: u32, hash: Hash) -> io::Result<Option<Bytes>> {
        let found = self.files.read(height, &chunk_name(index))?;
        Ok(found.filter(|chunk| Hash::of(chunk) == hash))
    }

    /// Reads a chunk for a copy, like [`chunk`](Self::chunk). If a complete snapshot's own manifest shows that the chunk
    /// is damaged, removes that snapshot, so that an intact one is offered.
    ///
    /// # Errors
    ///
    /// Returns an error if a file cannot be read or removed.
    pub fn checked_chunk(&self, height: Height, index: u32, hash: Hash) -> io::Result<Option<Bytes>> {
        let is_listed = |offer: Offer| offer.manifest.chunks.get(index as usize) == Some(&hash);
        let chunk = self.chunk(height, index, hash)?;
        // A download may have stored the chunk and completed in between, so read it again.
        if chunk.is_none()
            && self.offer(height).is_ok_and(|offer| offer.is_some_and(is_listed))
            && self.chunk(height, index, hash)?.is_none()
        {
            warn!(
                height = height.0,
                chunk = index,
                "a snapshot is damaged: removing it; check this node's disk"
            );
            self.remove(height)?;
        }
        Ok(chunk)
    }

    /// Stores a chunk of a snapshot that is being fetched.
    ///
    /// # Errors
    ///
    /// Returns an error if the file cannot be written.
    pub fn keep_chunk(&self, height: Height, index: u32, chunk: &[u8]) -> io::Result<()> {
        self.files.write(height, &chunk_name(index), chunk)
    }

    /// Marks a fully fetched and verified snapshot as complete, so that this node also offers it to peers.
    ///
    /// # Errors
    ///
    /// Returns an error if the files cannot be written or old snapshots cannot be removed.
    pub fn adopt(&self, offer: &Offer) -> Result<(), SnapshotError> {
        let height = offer.manifest.height;
        self.files.write(height, MANIFEST, &codec::encode(&offer.manifest))?;
        self.files.write(height, NEXT, &codec::encode(&offer.next))?;
        self.unusable.lock().remove(&height);
        self.newest.fetch_max(height.0, Ordering::Relaxed);
        self.remove_old()
    }

    /// Removes a snapshot.
    ///
    /// # Errors
    ///
    /// Returns an error if the folder cannot be removed.
    pub fn remove(&self, height: Height) -> io::Result<()> {
        self.transfers().forget(height);
        self.demote(height);
        let mut creation = self.creation();
        if *creation == CreationState::Written(height) {
            *creation = CreationState::Idle;
        }
        self.remove_folder(height)
    }

    /// Removes a partially fetched snapshot. Any other snapshot at that height stays.
    ///
    /// # Errors
    ///
    /// Returns an error if the folder cannot be read or removed.
    pub fn remove_download(&self, height: Height) -> io::Result<()> {
        // The lock keeps this node from beginning a snapshot in the same folder.
        let creation = self.creation();
        if *creation == CreationState::Writing(height) || self.files.read(height, MANIFEST)?.is_some() {
            return Ok(());
        }
        self.files.remove(height)
    }

    /// Returns whether a transfer or an upload holds a snapshot.
    fn is_being_copied(&self, height: Height) -> bool {
        self.held_by_transfers().contains(&height) || self.uploads().contains(&height)
    }

    /// Removes old and incomplete snapshots. Keeps the newest `keep` complete snapshots, those that are being copied,
    /// the pending snapshot, and a download above the newest one. An unreadable snapshot does not count towards `keep`.
    fn remove_old(&self) -> Result<(), SnapshotError> {
        let mut newer = 0;
        for height in self.files.heights()?.into_iter().rev() {
            let offer = self.offer(height);
            let is_old = match offer {
                Ok(None) => newer > 0,
                // A read may fail only once.
                Ok(Some(_)) | Err(_) => newer >= self.keep && !self.is_being_copied(height),
            };
            newer += usize::from(matches!(offer, Ok(Some(_))));
            // Check `pending` for each folder, because a new snapshot may start during the loop.
            if is_old
                && Some(height) != self.pending()
                && let Err(error) = self.remove_folder(height)
            {
                warn!(%error, height = height.0, "cannot remove an old snapshot");
            }
        }
        Ok(())
    }
}

fn chunk_name(index: u32) -> String {
    format!("{index:06}")
}

fn read<T: serde::de::DeserializeOwned>(
    height: Height,
    name: &str,
    bytes: &[u8],
) -> Result<T, SnapshotError> {
    codec::decode(bytes)
        .map_err(|error| SnapshotError::Wrong { height, reason: format!("{name} is damaged: {error}") })
}

/// Packs records into chunks and writes each chunk to a file.
struct Chunks<'a> {
    snapshots: &'a Snapshots,
    limit: usize,
    height: Height,
    next: ChunkWriter,
    written: Vec<Hash>,
    bytes: u64,
    records: u64,
}

impl Chunks<'_> {
    fn push(&mut self, family: crate::Family, key: &[u8], value: &[u8]) -> io::Result<()> {
        self.next.push(family, key, value);
        self.records += 1;
        if self.next.len() >= self.limit { self.end() } else { Ok(()) }
    }

    fn end(&mut self) -> io::Result<()> {
        if self.next.is_empty() {
            return Ok(());
        }
        let chunk = self.next.take();
        let index = u32::try_from(self.written.len()).map_err(io::Error::other)?;
        self.snapshots.write_chunk(self.height, index, &chunk)?;
        self.written.push(Hash::of(&chunk));
        self.bytes += chunk.len() as u64;
        Ok(())
    }
}
