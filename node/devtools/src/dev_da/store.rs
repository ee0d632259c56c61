//! The append-only block file of the dev DA server.
//!
//! The file holds a magic number, followed by one frame per block in height order (see `frame` for the
//! format). Only the position of each frame is kept in memory.
//!
//! A crash may leave the last frame incomplete. Opening the file removes that frame. If a corrupt frame is
//! followed by a valid one, opening fails instead, because truncating the file there would lose blobs.

use std::fs::{File, OpenOptions};
use std::io::{self, BufReader, Read, Seek, SeekFrom};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use baton_messages::sync::{Mutex, MutexGuard, RwLock};
use tokio::sync::broadcast;
use tracing::warn;

use super::DevDaError;
use super::frame::{self, StoredBlob};

const MAGIC: &[u8; 8] = b"batonDA1";
/// The name of the block file in the home directory.
const FILE: &str = "da-blocks";
/// The name of the file with the network's id.
const ID_FILE: &str = "da-network";
/// Number of blocks by which a subscriber may lag before it loses events. ev-node's DA server `local-da` has
/// the same limit.
const EVENTS: usize = 64;

/// The notification of a new block.
#[derive(Clone, Debug)]
pub(crate) struct NewBlock {
    pub height: u64,
    /// The namespaces of the block's blobs.
    pub namespaces: Vec<[u8; 29]>,
}

#[derive(Clone, Copy)]
struct FramePosition {
    offset: u64,
    length: u32,
    empty: bool,
}

/// The block file and an index of its frames.
pub(crate) struct Store {
    /// The chain id in headers. Each new block file gets its own, so that nodes can tell servers apart.
    pub network: String,
    file: File,
    path: PathBuf,
    /// The offset of the next frame. The lock is held throughout an append, so notifications are sent in
    /// height order.
    end: Mutex<u64>,
    places: RwLock<Vec<FramePosition>>,
    blocks: broadcast::Sender<NewBlock>,
}

impl Drop for Store {
    /// Releases the file lock explicitly. Closing the file is not enough, because a forked child process
    /// shares the descriptor and its lock until it calls `exec`.
    fn drop(&mut self) {
        let _ = self.file.unlock();
    }
}

impl Store {
    /// Opens the block file in `home`, creating the directory and the file if needed. Without `home`, uses a
    /// temporary file that disappears when the process exits.
    pub(crate) fn open(home: Option<&Path>) -> Result<Self, DevDaError> {
        let (path, temporary) = match home {
            Some(home) => (home.join(FILE), false),
            None => (std::env::temp_dir().join(format!("{FILE}-{}", uuid::Uuid::new_v4())), true),
        };
        let at = |source| DevDaError::Store { path: path.clone(), source };
        if let Some(home) = home {
            std::fs::create_dir_all(home).map_err(at)?;
        }
        let file = OpenOptions::new()
            .read(true)
            .write(true)
            .create(true)
            .create_new(temporary)
            .truncate(false)
            .open(&path)
            .map_err(at)?;
        if temporary {
            std::fs::remove_file(&path).map_err(at)?;
        }
        if file.try_lock().is_err() {
            return Err(DevDaError::InUse { path });
        }
        let network = network_id(home, file.metadata().map_err(at)?.len() == 0).map_err(at)?;
        let (places, end) = read_places(&file, &path)?;
        if let Some(home) = home {
            File::open(home).and_then(|directory| directory.sync_all()).map_err(at)?;
        }
        let places = RwLock::new(places);
        Ok(Self { network, file, path, end: Mutex::new(end), places, blocks: broadcast::Sender::new(EVENTS) })
    }

    /// Returns the height of the latest block, or zero if there is none.
    pub(crate) fn height(&self) -> u64 {
        self.places.read().len() as u64
    }

    /// Subscribes to new blocks.
    pub(crate) fn subscribe(&self) -> broadcast::Receiver<NewBlock> {
        self.blocks.subscribe()
    }

    /// Appends a block and returns its height.
    ///
    /// A block with blobs is synced to disk before this returns. An empty block is not synced, so a machine
    /// crash may lose it.
    pub(crate) fn append(&self, now: u64, blobs: &[StoredBlob]) -> io::Result<u64> {
        let mut end = self.lock_end();
        let height = self.height() + 1;
        let newest = self.time(height - 1)?.unwrap_or(0);
        let frame = frame::encode(height, now.max(newest + 1), blobs)?;
        let written = self
            .file
            .write_all_at(&frame, *end)
            .and_then(|()| if blobs.is_empty() { Ok(()) } else { self.file.sync_data() });
        if let Err(error) = written {
            // Remove the partial frame. If truncating fails too, the next append overwrites it.
            let _ = self.file.set_len(*end);
            return Err(error);
        }
        let length = u32::try_from(frame.len()).expect("the codec bounds frames far below 4 GiB");
        let place = FramePosition { offset: *end, length, empty: blobs.is_empty() };
        self.places.write().push(place);
        *end += u64::from(length);
        let namespaces = blobs.iter().map(|blob| blob.namespace).collect();
        // Sending fails only if there are no subscribers.
        let _ = self.blocks.send(NewBlock { height, namespaces });
        Ok(height)
    }

    /// Returns a block's time in nanoseconds since the Unix epoch, or `None` if the block does not exist.
    pub(crate) fn time(&self, height: u64) -> io::Result<Option<u64>> {
        let Some(place) = self.place(height) else { return Ok(None) };
        let mut start = [0; frame::START];
        self.file.read_exact_at(&mut start, place.offset)?;
        Ok(Some(frame::time(&start)))
    }

    /// Returns a block's blobs in submission order. The list is empty if the block does not exist.
    pub(crate) fn blobs(&self, height: u64) -> io::Result<Vec<StoredBlob>> {
        let Some(place) = self.place(height).filter(|place| !place.empty) else { return Ok(Vec::new()) };
        let mut bytes = vec![0; place.length as usize];
        self.file.read_exact_at(&mut bytes, place.offset)?;
        frame::decode(&bytes).ok_or_else(|| {
            let words = format!("block {height} in {} is damaged", self.path.display());
            io::Error::new(io::ErrorKind::InvalidData, words)
        })
    }

    fn place(&self, height: u64) -> Option<FramePosition> {
        let index = usize::try_from(height.checked_sub(1)?).ok()?;
        self.places.read().get(index).copied()
    }

    fn lock_end(&self) -> MutexGuard<'_, u64> {
        self.end.lock()
    }
}

/// Returns the stored id, or durably creates one for a new block file.
fn network_id(home: Option<&Path>, is_new: bool) -> io::Result<String> {
    let id = format!("local-da-{:08x}", uuid::Uuid::new_v4().as_fields().0);
    let Some(path) = home.map(|home| home.join(ID_FILE)) else { return Ok(id) };
    if is_new {
        std::fs::write(&path, id).and_then(|()| File::open(&path)?.sync_all())?;
    }
    // Block files of earlier versions keep their id.
    if path.exists() { std::fs::read_to_string(path) } else { Ok("local-da".to_owned()) }
}

/// Scans the file and truncates an incomplete last frame. Returns the frame positions and the end offset.
fn read_places(file: &File, path: &Path) -> Result<(Vec<FramePosition>, u64), DevDaError> {
    let at = |source| DevDaError::Store { path: path.to_owned(), source };
    let length = file.metadata().map_err(at)?.len();
    let mut reader = BufReader::new(file);
    let mut magic = Vec::new();
    reader.by_ref().take(MAGIC.len() as u64).read_to_end(&mut magic).map_err(at)?;
    if !MAGIC.starts_with(&magic) {
        return Err(DevDaError::NotOurs { path: path.to_owned() });
    }
    if magic.len() < MAGIC.len() {
        file.write_all_at(MAGIC, 0).and_then(|()| file.sync_all()).map_err(at)?;
        return Ok((Vec::new(), MAGIC.len() as u64));
    }
    let mut places = Vec::new();
    let mut end = MAGIC.len() as u64;
    while let Some(place) = next_place(&mut reader, end, places.len() as u64 + 1, length).map_err(at)? {
        end += u64::from(place.length);
        places.push(place);
    }
    if end < length {
        if is_followed_by_a_block(&mut reader, end, length).map_err(at)? {
            return Err(DevDaError::Damaged { path: path.to_owned(), offset: end });
        }
        let bytes = length - end;
        warn!(path = %path.display(), bytes, "removed an incomplete block at the end of the block file");
        file.set_len(end).and_then(|()| file.sync_all()).map_err(at)?;
    }
    Ok((places, end))
}

/// Returns the position of the frame at `offset`, or `None` if the frame is incomplete or corrupt.
fn next_place(
    reader: &mut impl Read,
    offset: u64,
    height: u64,
    end: u64,
) -> io::Result<Option<FramePosition>> {
    let Some(bytes) = read_frame(reader, end - offset)? else { return Ok(None) };
    let Some(empty) = frame::check(&bytes, Some(height)) else { return Ok(None) };
    let length = u32::try_from(bytes.len()).expect("the codec bounds frames far below 4 GiB");
    Ok(Some(FramePosition { offset, length, empty }))
}

/// Returns whether a valid frame follows the corrupt frame at `offset`. An interrupted write damages only the
/// last frame, so a valid frame after it proves that the damage has another cause.
fn is_followed_by_a_block(reader: &mut (impl Read + Seek), offset: u64, end: u64) -> io::Result<bool> {
    reader.seek(SeekFrom::Start(offset))?;
    let Some(damaged) = read_frame(reader, end - offset)? else { return Ok(false) };
    let rest = end - offset - damaged.len() as u64;
    Ok(read_frame(reader, rest)?.is_some_and(|next| frame::check(&next, None).is_some()))
}

/// Reads the next frame. Returns `None` if its length is invalid or exceeds the `available` bytes.
fn read_frame(reader: &mut impl Read, available: u64) -> io::Result<Option<Vec<u8>>> {
    if available < frame::START as u64 {
        return Ok(None);
    }
    let mut bytes = vec![0; frame::START];
    reader.read_exact(&mut bytes)?;
    let Some(length) = frame::length(&bytes).filter(|length| *length as u64 <= available) else {
        return Ok(None);
    };
    bytes.resize(length, 0);
    reader.read_exact(&mut bytes[frame::START..])?;
    Ok(Some(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn blob(byte: u8, length: usize) -> StoredBlob {
        let data = vec![byte; length];
        StoredBlob { namespace: [byte; 29], data, share_version: 0, commitment: [byte; 32], signer: None }
    }

    /// Writes three blocks with one, zero and two blobs, closes the store and returns the file's path.
    fn three_blocks(home: &Path) -> PathBuf {
        let store = Store::open(Some(home)).unwrap();
        assert_eq!(store.append(100, &[blob(1, 10)]).unwrap(), 1);
        assert_eq!(store.append(50, &[]).unwrap(), 2);
        assert_eq!(store.append(200, &[blob(2, 20), blob(3, 30)]).unwrap(), 3);
        home.join(FILE)
    }

    #[test]
    fn blocks_are_there_after_a_restart() {
        let home = tempfile::tempdir().unwrap();
        three_blocks(home.path());
        let store = Store::open(Some(home.path())).unwrap();
        assert_eq!(store.height(), 3);
        assert_eq!(store.blobs(1).unwrap(), [blob(1, 10)]);
        assert_eq!(store.blobs(2).unwrap(), []);
        assert_eq!(store.blobs(3).unwrap(), [blob(2, 20), blob(3, 30)]);
        assert_eq!(store.blobs(4).unwrap(), []);
        assert_eq!(store.blobs(0).unwrap(), []);
        let times: Vec<Option<u64>> = (0..5).map(|height| store.time(height).unwrap()).collect();
        assert_eq!(
            times,
            [None, Some(100), Some(101), Some(200), None],
            "times rise also when the clock does not"
        );
        assert_eq!(store.append(0, &[]).unwrap(), 4);
    }

    #[test]
    fn a_truncated_last_block_is_dropped_and_earlier_blocks_are_kept() {
        let home = tempfile::tempdir().unwrap();
        let file = three_blocks(home.path());
        let whole = std::fs::read(&file).unwrap();
        let second = Store::open(Some(home.path())).unwrap().place(3).unwrap().offset;
        for end in usize::try_from(second).unwrap()..whole.len() {
            std::fs::write(&file, &whole[..end]).unwrap();
            let store = Store::open(Some(home.path())).unwrap();
            assert_eq!(store.height(), 2, "cut at {end}");
            assert_eq!(store.append(300, &[blob(4, 5)]).unwrap(), 3);
            drop(store);
            let store = Store::open(Some(home.path())).unwrap();
            assert_eq!((store.height(), store.blobs(3).unwrap()), (3, vec![blob(4, 5)]));
        }
    }

    #[test]
    fn a_tail_of_zeroes_or_noise_is_cut_off() {
        let home = tempfile::tempdir().unwrap();
        let file = three_blocks(home.path());
        let whole = std::fs::read(&file).unwrap();
        for tail in [vec![0; 100], vec![255; 100], vec![7; 3]] {
            std::fs::write(&file, [whole.clone(), tail].concat()).unwrap();
            assert_eq!(Store::open(Some(home.path())).unwrap().height(), 3);
            assert_eq!(std::fs::read(&file).unwrap(), whole);
        }
    }

    #[test]
    fn damage_before_the_last_block_is_an_error_and_nothing_is_cut() {
        let home = tempfile::tempdir().unwrap();
        let file = three_blocks(home.path());
        let mut bytes = std::fs::read(&file).unwrap();
        bytes[MAGIC.len() + frame::START + 5] ^= 1;
        std::fs::write(&file, &bytes).unwrap();
        let error = Store::open(Some(home.path())).err().unwrap();
        assert!(matches!(error, DevDaError::Damaged { offset: 8, .. }), "{error}");
        assert_eq!(std::fs::read(&file).unwrap(), bytes);
    }

    #[test]
    fn a_foreign_file_and_a_locked_file_are_refused() {
        let home = tempfile::tempdir().unwrap();
        std::fs::write(home.path().join(FILE), b"something else").unwrap();
        assert!(matches!(Store::open(Some(home.path())), Err(DevDaError::NotOurs { .. })));
        let home = tempfile::tempdir().unwrap();
        let _first = Store::open(Some(home.path())).unwrap();
        assert!(matches!(Store::open(Some(home.path())), Err(DevDaError::InUse { .. })));
    }

    #[test]
    fn a_store_without_a_home_leaves_no_file() {
        let store = Store::open(None).unwrap();
        assert_eq!(store.append(1, &[blob(9, 9)]).unwrap(), 1);
        assert_eq!(store.blobs(1).unwrap(), [blob(9, 9)]);
        assert!(!store.path.exists());
    }
}
