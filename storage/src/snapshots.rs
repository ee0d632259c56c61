//! The snapshots of the engine's state that a node keeps: its own, and one that it fetches.
//!
//! A snapshot is a folder: `manifest`, numbered chunks, and `next`, the signed header that commits to the state. It
//! is written from a view of the store, on a thread of its own, so blocks go on. `next` comes last, once the
//! snapshot's block is final: a folder without it is no snapshot yet.

mod directory;
mod memory;

use std::io;
use std::ops::ControlFlow;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use baton_messages::chain::{SignedHeader, Signer};
use baton_messages::codec;
use baton_messages::engine::EnginePosition;
use baton_messages::mutation::{Mutation, planted};
use baton_messages::snapshot::{Manifest, Offer};
use baton_messages::types::{Hash, Height};
use bytes::Bytes;

pub use directory::{Directory, Folder};
pub use memory::MemoryFiles;

use crate::backend::{Backend, StoreError};
use crate::jobs::Completion;
use crate::reader::Reader;
use crate::state::{ChunkWriter, StateExport};

/// A chunk is written once it has so many bytes. One record may make it larger.
const CHUNK: usize = 1 << 20;

const MANIFEST: &str = "manifest";
const NEXT: &str = "next";

/// Where snapshots are kept: a folder of named files for each height.
pub trait SnapshotFiles: Send + Sync + 'static {
    /// The heights that have a folder, ascending.
    ///
    /// # Errors
    ///
    /// The system's.
    fn heights(&self) -> io::Result<Vec<Height>>;

    /// A file; `None` when there is none.
    ///
    /// # Errors
    ///
    /// The system's.
    fn read(&self, height: Height, name: &str) -> io::Result<Option<Bytes>>;

    /// Writes a file whole or not at all. Durable when it returns, with every file of the folder before it.
    ///
    /// # Errors
    ///
    /// The system's; `StorageFull` also while little room is left.
    fn write(&self, height: Height, name: &str, bytes: &[u8]) -> io::Result<()>;

    /// Removes a folder, if it is there.
    ///
    /// # Errors
    ///
    /// The system's.
    fn remove(&self, height: Height) -> io::Result<()>;
}

/// Why there is no snapshot.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotError {
    /// The files cannot be read or written.
    #[error("snapshot files: {0}")]
    Files(#[from] io::Error),
    /// The store cannot be read.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// One is being written, or waits until its block is final.
    #[error("the snapshot at height {0} is not complete yet")]
    Pending(Height),
    /// What is in a folder contradicts itself or the chain.
    #[error("invalid snapshot at height {height}: {reason}")]
    Wrong {
        height: Height,
        /// What is wrong.
        reason: String,
    },
}

/// How far the newest snapshot is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Making {
    /// Nothing is on its way.
    #[default]
    Idle,
    /// The state at this height is being written.
    Writing(Height),
    /// It is written and waits until its block is final.
    Written(Height),
}

/// Called with the outcome of a snapshot, on the thread that wrote it.
pub type Written = Box<dyn FnOnce(Result<Manifest, SnapshotError>) + Send>;

/// A snapshot on this node's disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Kept {
    /// What it holds.
    pub manifest: Manifest,
    /// Its block is final, and the header that commits to its state is with it.
    pub is_complete: bool,
}

/// The snapshots of a node. Clones are the same.
#[derive(Clone)]
pub struct Snapshots {
    files: Arc<dyn SnapshotFiles>,
    genesis: Hash,
    keep: usize,
    chunk: usize,
    making: Arc<Mutex<Making>>,
    /// The height of the newest complete one.
    newest: Arc<AtomicU64>,
}

impl std::fmt::Debug for Snapshots {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Snapshots").field("making", &*self.making()).finish_non_exhaustive()
    }
}

impl Snapshots {
    /// Snapshots of the chain with this genesis, of which so many complete ones are kept.
    ///
    /// # Errors
    ///
    /// The system's, when they cannot be listed.
    pub fn open(files: Arc<dyn SnapshotFiles>, genesis: Hash, keep: usize) -> io::Result<Self> {
        let newest = Arc::default();
        let (keep, making) = (keep.max(1), Arc::default());
        let snapshots = Self { files, genesis, keep, chunk: CHUNK, making, newest };
        for height in snapshots.files.heights()? {
            let is_written = snapshots.files.read(height, MANIFEST)?.is_some();
            match snapshots.files.read(height, NEXT)? {
                Some(_) => snapshots.newest.store(height.0, Ordering::Relaxed),
                None if is_written => *snapshots.making() = Making::Written(height),
                None => {}
            }
        }
        Ok(snapshots)
    }

    /// Writes chunks of about so many bytes. Nodes with other sizes have other manifests.
    #[must_use]
    pub fn in_chunks_of(mut self, bytes: usize) -> Self {
        self.chunk = bytes;
        self
    }

    fn making(&self) -> MutexGuard<'_, Making> {
        self.making.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The height of the newest complete snapshot; `None` before the first.
    #[must_use]
    pub fn newest(&self) -> Option<Height> {
        Some(Height(self.newest.load(Ordering::Relaxed))).filter(|height| *height > Height(0))
    }

    /// Removes the oldest complete snapshot: the store needs the room. Returns its height; `None`: there is none.
    ///
    /// # Errors
    ///
    /// The system's.
    pub fn make_room(&self) -> io::Result<Option<Height>> {
        let pending = self.pending();
        let complete = self.files.heights()?.into_iter().find(|height| Some(*height) != pending);
        let Some(height) = complete else { return Ok(None) };
        let _ = self.newest.compare_exchange(height.0, 0, Ordering::Relaxed, Ordering::Relaxed);
        self.files.remove(height)?;
        Ok(Some(height))
    }

    /// The height of a snapshot that is not complete yet.
    #[must_use]
    pub fn pending(&self) -> Option<Height> {
        match *self.making() {
            Making::Idle => None,
            Making::Writing(height) | Making::Written(height) => Some(height),
        }
    }

    /// Begins to write the state that the engine has in the store now. Returns when that state is held: blocks may
    /// be executed from then on. `written` is called at the end.
    ///
    /// # Errors
    ///
    /// `Pending` while another one is not complete; when no thread can be started.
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
            let mut making = self.making();
            if let Making::Writing(pending) | Making::Written(pending) = *making {
                return Err(SnapshotError::Pending(pending));
            }
            *making = Making::Writing(height);
        }
        let snapshots = self.clone();
        let write = move |held: &mut dyn FnMut()| {
            let made = snapshots.write(store.as_ref(), &export, &at, held);
            *snapshots.making() = if made.is_ok() { Making::Written(height) } else { Making::Idle };
            written(made);
        };
        match completion {
            Completion::Inline => write(&mut || {}),
            Completion::Thread => {
                let (held, is_held) = std::sync::mpsc::channel();
                let thread = std::thread::Builder::new().name("snapshot".into());
                let spawned = thread.spawn(move || {
                    write(&mut || {
                        // Whoever waits for it is still there.
                        let _ = held.send(());
                    });
                });
                if let Err(error) = spawned {
                    *self.making() = Making::Idle;
                    return Err(error.into());
                }
                // A thread that ended without it has reported why.
                let _ = is_held.recv();
            }
        }
        Ok(height)
    }

    fn write(
        &self,
        store: &dyn Backend,
        export: &StateExport,
        at: &EnginePosition,
        held: &mut dyn FnMut(),
    ) -> Result<Manifest, SnapshotError> {
        let height = at.height;
        self.files.remove(height)?;
        let mut chunks = Chunks {
            files: &*self.files,
            limit: self.chunk,
            height,
            next: ChunkWriter::new(),
            written: vec![],
            bytes: 0,
            records: 0,
        };
        let mut failed = None;
        store.freeze(&mut |view| {
            held();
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
            // The disk may be full: what is there already is of no use.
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

    /// Completes the snapshot that is written once its block is final and the chain has the header that commits to
    /// it. Removes those that are too many. Returns the new one.
    ///
    /// # Errors
    ///
    /// `Wrong` when the chain commits to another state: the snapshot is removed.
    pub fn complete(&self, reader: &Reader, signer: &Signer) -> Result<Option<Manifest>, SnapshotError> {
        let Making::Written(height) = *self.making() else { return Ok(None) };
        if reader.da_progress().included < height {
            return Ok(None);
        }
        let Some(next) = reader.signed_header(height.next(), signer)? else { return Ok(None) };
        let Some(manifest) = self.manifest(height)? else {
            *self.making() = Making::Idle;
            return Ok(None);
        };
        if !manifest.precedes(&next.header) {
            self.remove(height)?;
            let reason = format!("its state root {} differs from the chain's", manifest.root);
            return Err(SnapshotError::Wrong { height, reason });
        }
        self.files.write(height, NEXT, &codec::encode(&next))?;
        *self.making() = Making::Idle;
        self.newest.fetch_max(height.0, Ordering::Relaxed);
        self.remove_old()?;
        Ok(Some(manifest))
    }

    fn manifest(&self, height: Height) -> Result<Option<Manifest>, SnapshotError> {
        let Some(bytes) = self.files.read(height, MANIFEST)? else { return Ok(None) };
        read(height, MANIFEST, &bytes).map(Some)
    }

    /// The snapshot at a height, once it is written.
    ///
    /// # Errors
    ///
    /// When its files cannot be read.
    pub fn kept(&self, height: Height) -> Result<Option<Kept>, SnapshotError> {
        let Some(manifest) = self.manifest(height)? else { return Ok(None) };
        let is_complete = self.files.read(height, NEXT)?.is_some();
        Ok(Some(Kept { manifest, is_complete }))
    }

    /// All snapshots that are written, by height.
    ///
    /// # Errors
    ///
    /// When the files cannot be read.
    pub fn list(&self) -> Result<Vec<Kept>, SnapshotError> {
        let heights = self.files.heights()?.into_iter();
        heights.filter_map(|height| self.kept(height).transpose()).collect()
    }

    /// The heights of snapshots of which some chunks were fetched.
    ///
    /// # Errors
    ///
    /// The system's.
    pub fn begun(&self) -> io::Result<Vec<Height>> {
        let pending = self.pending();
        let mut begun = vec![];
        for height in self.files.heights()?.into_iter().filter(|height| Some(*height) != pending) {
            if self.files.read(height, MANIFEST)?.is_none() {
                begun.push(height);
            }
        }
        Ok(begun)
    }

    /// The complete snapshots from a height on, the newest first.
    ///
    /// # Errors
    ///
    /// When the files cannot be read.
    pub fn offers(&self, from: Height) -> Result<Vec<Offer>, SnapshotError> {
        let heights = self.files.heights()?.into_iter().rev().filter(|height| *height >= from);
        let mut offers = vec![];
        for height in heights {
            if let Some(offer) = self.offer(height)? {
                offers.push(offer);
            }
        }
        Ok(offers)
    }

    /// The complete snapshot at a height.
    ///
    /// # Errors
    ///
    /// When its files cannot be read.
    pub fn offer(&self, height: Height) -> Result<Option<Offer>, SnapshotError> {
        let Some(next) = self.files.read(height, NEXT)? else { return Ok(None) };
        let Some(manifest) = self.manifest(height)? else { return Ok(None) };
        if manifest.genesis != self.genesis || manifest.height != height {
            let reason = "it belongs to another chain or height".to_owned();
            return Err(SnapshotError::Wrong { height, reason });
        }
        let next: SignedHeader = read(height, NEXT, &next)?;
        Ok(Some(Offer { manifest, next }))
    }

    /// A chunk; `None` when it is not here or not what its hash says.
    ///
    /// # Errors
    ///
    /// The system's.
    pub fn chunk(&self, height: Height, index: u32, hash: Hash) -> io::Result<Option<Bytes>> {
        let found = self.files.read(height, &chunk_name(index))?;
        Ok(found.filter(|chunk| Hash::of(chunk) == hash))
    }

    /// Keeps a chunk of a snapshot that is being fetched.
    ///
    /// # Errors
    ///
    /// The system's.
    pub fn keep_chunk(&self, height: Height, index: u32, chunk: &[u8]) -> io::Result<()> {
        self.files.write(height, &chunk_name(index), chunk)
    }

    /// A fetched snapshot is whole and was checked: from now on this node offers it, too.
    ///
    /// # Errors
    ///
    /// The system's.
    pub fn adopt(&self, offer: &Offer) -> Result<(), SnapshotError> {
        let height = offer.manifest.height;
        self.files.write(height, MANIFEST, &codec::encode(&offer.manifest))?;
        self.files.write(height, NEXT, &codec::encode(&offer.next))?;
        self.newest.fetch_max(height.0, Ordering::Relaxed);
        self.remove_old()
    }

    /// Removes a snapshot.
    ///
    /// # Errors
    ///
    /// The system's.
    pub fn remove(&self, height: Height) -> io::Result<()> {
        let mut making = self.making();
        if *making == Making::Written(height) {
            *making = Making::Idle;
        }
        self.files.remove(height)
    }

    /// Keeps the newest complete ones and what is being made; the rest is older, or was never finished.
    fn remove_old(&self) -> Result<(), SnapshotError> {
        let mut complete = 0;
        for height in self.files.heights()?.into_iter().rev() {
            let is_complete = self.files.read(height, NEXT)?.is_some();
            complete += usize::from(is_complete);
            // The next snapshot may have begun meanwhile.
            if Some(height) != self.pending() && (!is_complete || complete > self.keep) {
                self.files.remove(height)?;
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

/// Writes records as chunks.
struct Chunks<'a> {
    files: &'a dyn SnapshotFiles,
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
        self.files.write(self.height, &chunk_name(index), &chunk)?;
        self.written.push(Hash::of(&chunk));
        self.bytes += chunk.len() as u64;
        Ok(())
    }
}
