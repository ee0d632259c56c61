//! The RocksDB backend. All column families share one write-ahead log, which is never disabled (P4).

mod reclaim;
mod synced;
pub(crate) mod tables;
mod tuning;

use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::ops::{Bound, ControlFlow, Deref};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{self, Receiver, Sender};

use baton_messages::sync::{Mutex, RwLock};
use bytes::Bytes;
use fail::fail_point;
use rocksdb::checkpoint::Checkpoint;
use rocksdb::perf::{PerfStatsLevel, set_perf_stats};
use rocksdb::{
    Cache, ColumnFamily, DB, Error, ErrorKind, IngestExternalFileOptions, IteratorMode, Options, ReadOptions,
    ReadTier, Snapshot, SstFileWriter, WriteBatch, WriteOptions,
};

use self::reclaim::Reclaimer;
use self::synced::SyncCounter;
use self::tuning::{Tuning, family_options};
use crate::backend::{
    Backend, Batch, Direction, Family, Ingest, Operation, ReadMeta, ReadView, StoreError, View, Visit,
};
pub use crate::budget::max_open_files;
use crate::memory::is_empty;
use crate::stats::Usage;

const MIB: usize = 1 << 20;

/// The name of a marker file that exists while the database is being created.
const UNFINISHED: &str = "UNFINISHED";

/// The name of the table file that `put_large` writes.
const INCOMING: &str = "INCOMING";

/// Number of attempts to read a database whose files another process replaces.
const READ_ATTEMPTS: usize = 8;

/// Number of deleted or overwritten keys after which a search in memory gives up.
const MAX_SKIPPED_KEYS: u64 = 64;

/// The width of RocksDB's sequence numbers.
const SEQUENCE_BITS: u32 = 56;

thread_local! {
    static FROM_ANYWHERE: ReadOptions = read_options(ReadTier::All);
    static FROM_MEMORY: ReadOptions = read_options(ReadTier::BlockCache);
}

/// Returns options for this thread's reads, and switches off its counters of each step, which nothing reads.
fn read_options(tier: ReadTier) -> ReadOptions {
    set_perf_stats(PerfStatsLevel::Disable);
    let mut options = ReadOptions::default();
    options.set_read_tier(tier);
    options
}

/// A RocksDB database in a directory.
pub struct Rocks {
    /// The database; `None` after closing and during a reopen. Never do slow work under this lock, because
    /// readers run on threads that must not block.
    db: RwLock<Option<Arc<InUse>>>,
    /// Serializes `close` and `reopen`. The channel disconnects when the [`InUse`] is dropped.
    lifecycle_lock: Mutex<Receiver<()>>,
    /// Serializes the uses of [`INCOMING`].
    incoming_lock: Mutex<()>,
    /// Whether the backend is closed permanently.
    closed: AtomicBool,
    path: PathBuf,
    tuning: Tuning,
    /// The number of reopens. Changes only while `db` is write-locked.
    generation: AtomicU64,
}

/// The treatment of writes.
#[derive(Clone)]
enum Access {
    ReadWrite(Arc<SyncCounter>),
    /// Writes are discarded. They do not fail, because the store and the engines record their start.
    ReadOnly,
}

impl std::fmt::Debug for Rocks {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Rocks").finish_non_exhaustive()
    }
}

impl Rocks {
    /// Opens the database in a directory and takes its lock. Creates the database and its column families if
    /// they are missing.
    ///
    /// # Errors
    ///
    /// Returns an error if the database cannot be opened. If another process has it open, the error is `Io`
    /// (see `is_lock_error`).
    pub fn open(path: &Path) -> Result<Self, StoreError> {
        let tuning = Tuning::new();
        let mut create = tuning.options.clone();
        create.create_if_missing(true);
        let (db, access) = open(path, &create, &tuning)?;
        Self::of(db, path, access, tuning)
    }

    /// Opens an existing database without its lock, and changes no file.
    pub(crate) fn open_read_only(path: &Path) -> Result<Self, StoreError> {
        synced::verify(path)?;
        let tuning = Tuning::new();
        let db = DB::open_cf_descriptors_read_only(&tuning.options, path, tuning.families(), false);
        Self::of(db.map_err(|error| store_error(&error))?, path, Access::ReadOnly, tuning)
    }

    fn of(db: DB, path: &Path, access: Access, tuning: Tuning) -> Result<Self, StoreError> {
        let (user, users) = mpsc::channel();
        Ok(Self {
            db: RwLock::new(Some(InUse::new(db, access, user)?)),
            lifecycle_lock: Mutex::new(users),
            incoming_lock: Mutex::default(),
            closed: AtomicBool::default(),
            path: path.to_owned(),
            tuning,
            generation: AtomicU64::default(),
        })
    }

    /// Returns `true` if the directory holds a fully created database.
    #[must_use]
    pub fn exists(path: &Path) -> bool {
        path.join("CURRENT").exists() && !path.join(UNFINISHED).exists()
    }

    /// Refuses a database that has lost the file `CURRENT`. RocksDB would create a new one over its tables.
    pub(crate) fn expect_no_remains(path: &Path) -> Result<(), StoreError> {
        let has = |name: &str| path.join(name).exists();
        if has("IDENTITY") && !has("CURRENT") && !has(UNFINISHED) {
            return Err(StoreError::Corrupt(format!("{} is missing", path.join("CURRENT").display())));
        }
        Ok(())
    }

    /// Reads one value in read-only mode. The database may be in use by another process.
    ///
    /// # Errors
    ///
    /// Returns an error if the directory does not hold a readable database.
    pub fn peek(path: &Path, family: Family, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        let db = DB::open_cf_for_read_only(&Options::default(), path, [family.name()], false);
        get(&db.map_err(|error| store_error(&error))?, family, key)
    }

    /// Durably marks the database in a directory as being created. `exists` returns `false` until `finish` is
    /// called.
    ///
    /// # Errors
    ///
    /// Returns an error if the marker file cannot be written.
    pub fn begin(path: &Path) -> io::Result<()> {
        File::create(path.join(UNFINISHED))?.sync_all()?;
        synced::forget(path)?;
        File::open(path)?.sync_all()
    }

    /// Durably marks the database as fully created.
    ///
    /// # Errors
    ///
    /// Returns an error if the marker file cannot be removed.
    pub fn finish(path: &Path) -> io::Result<()> {
        std::fs::remove_file(path.join(UNFINISHED))?;
        File::open(path)?.sync_all()
    }

    /// Borrows the database for one call.
    fn db(&self) -> Result<Arc<InUse>, StoreError> {
        let db = self.db.read();
        db.clone().ok_or_else(|| self.unavailable_error())
    }

    /// Returns the error for a call made while `db` is `None`.
    fn unavailable_error(&self) -> StoreError {
        if self.closed.load(Ordering::Relaxed) { StoreError::closed() } else { StoreError::reopening() }
    }

    /// Closes the database after the calls in progress have finished. The directory lock is released on
    /// return.
    fn close_db(&self, users: &Receiver<()>) {
        let before = self.db.write().take();
        if let Some(in_use) = before {
            let db = Arc::clone(&in_use.db);
            let reclaimer = in_use.reclaimer.clone();
            drop(in_use);
            users.recv().expect_err("nothing is sent");
            drop(reclaimer);
            db.cancel_all_background_work(true);
        }
    }
}

/// A handle that keeps the database open during a call. It is no lock, so a scan's visitor may make further calls.
struct InUse {
    // This field is dropped first, so `close_db` holds the last reference once the channel has disconnected.
    db: Arc<DB>,
    access: Access,
    /// `None` if the database is read-only.
    reclaimer: Option<Arc<Reclaimer>>,
    _user: Sender<()>,
}

impl InUse {
    fn new(db: DB, access: Access, user: Sender<()>) -> Result<Arc<Self>, StoreError> {
        let db = Arc::new(db);
        let reclaimer =
            matches!(access, Access::ReadWrite(_)).then(|| Reclaimer::start(db.clone())).transpose();
        let reclaimer =
            reclaimer.map_err(|error| StoreError::Io(format!("cannot start a thread: {error}")))?;
        Ok(Arc::new(Self { db, access, reclaimer: reclaimer.map(Arc::new), _user: user }))
    }
}

impl Deref for InUse {
    type Target = DB;

    fn deref(&self) -> &DB {
        &self.db
    }
}

fn open(path: &Path, options: &Options, tuning: &Tuning) -> Result<(DB, Access), StoreError> {
    synced::verify(path)?;
    let db =
        DB::open_cf_descriptors(options, path, tuning.families()).map_err(|error| store_error(&error))?;
    let counter = SyncCounter::open(&db)?;
    Ok((db, Access::ReadWrite(Arc::new(counter))))
}

/// Runs `read`, which opens a database without its lock. Repeats it if it fails while the directory's files change,
/// because the owner of the lock removes logs and tables at any time.
pub fn retry_while_changing<T, E>(directory: &Path, mut read: impl FnMut() -> Result<T, E>) -> Result<T, E> {
    let names = || -> BTreeSet<_> {
        std::fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.file_name()).collect()
    };
    for _ in 1..READ_ATTEMPTS {
        let before = names();
        let result = read();
        if result.is_ok() || names() == before {
            return result;
        }
    }
    read()
}

fn store_error(error: &Error) -> StoreError {
    let text = error.to_string();
    if text.contains("No space left") || text.contains("Disk quota exceeded") {
        return StoreError::Full(text);
    }
    match error.kind() {
        // RocksDB reports an I/O error during its options check as an invalid argument.
        ErrorKind::InvalidArgument if text.contains("IO error:") => StoreError::Io(text),
        ErrorKind::Corruption | ErrorKind::InvalidArgument | ErrorKind::NotSupported => {
            StoreError::Corrupt(text)
        }
        _ => StoreError::Io(text),
    }
}

/// Returns `true` if the error means that this or another process already has the database open.
#[must_use]
pub(crate) fn is_lock_error(error: &StoreError) -> bool {
    matches!(error, StoreError::Io(text) if text.contains("LOCK") && text.to_lowercase().contains("lock "))
}

fn get(db: &DB, family: Family, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
    let value = FROM_ANYWHERE.with(|options| db.get_pinned_cf_opt(family_handle(db, family), key, options));
    Ok(value.map_err(|error| store_error(&error))?.as_deref().map(Bytes::copy_from_slice))
}

/// Returns an upper bound for an operation's size in a write batch. The bound is used to preallocate the
/// batch. Growing the batch later could copy a whole block body.
fn bytes_of(operation: &Operation) -> usize {
    const FRAME: usize = 24;
    match operation {
        Operation::Put(_, first, second) | Operation::DeleteRange(_, first, second) => {
            FRAME + first.len() + second.len()
        }
        Operation::Delete(_, key) => FRAME + key.len(),
    }
}

fn family_handle(db: &DB, family: Family) -> &ColumnFamily {
    db.cf_handle(family.name()).expect("every family was opened with the database")
}

impl Backend for Rocks {
    fn get(&self, family: Family, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        let db = self.db()?;
        get(&db, family, key)
    }

    fn get_from_memory(&self, family: Family, key: &[u8], max_bytes: usize) -> Option<Option<Bytes>> {
        let db = self.db().ok()?;
        // RocksDB fails with `Incomplete` where it would have to read a file.
        let value = FROM_MEMORY
            .with(|options| db.get_pinned_cf_opt(family_handle(&db, family), key, options))
            .ok()?;
        match value.as_deref() {
            Some(bytes) if bytes.len() > max_bytes => None,
            bytes => Some(bytes.map(Bytes::copy_from_slice)),
        }
    }

    fn first_from_memory(
        &self,
        family: Family,
        range: (Bound<&[u8]>, Bound<&[u8]>),
        max_bytes: usize,
    ) -> Option<Option<(Bytes, Bytes)>> {
        let db = self.db().ok()?;
        if is_empty(&range) {
            return Some(None);
        }
        let mut read = within(&range);
        read.set_read_tier(ReadTier::BlockCache);
        read.set_max_skippable_internal_keys(MAX_SKIPPED_KEYS);
        // Otherwise the last user of a compacted table deletes its file.
        read.set_background_purge_on_iterator_cleanup(true);
        let mut pairs = db.raw_iterator_cf_opt(family_handle(&db, family), read);
        pairs.seek_to_first();
        pairs.status().ok()?;
        match pairs.item() {
            Some((_, value)) if value.len() > max_bytes => None,
            pair => {
                Some(pair.map(|(key, value)| (Bytes::copy_from_slice(key), Bytes::copy_from_slice(value))))
            }
        }
    }

    /// A reopened database can use the sequence numbers of lost writes again.
    fn version(&self) -> Option<u64> {
        let db = self.db.read();
        db.as_ref().map(|db| self.generation() << SEQUENCE_BITS | db.latest_sequence_number())
    }

    fn get_many(&self, family: Family, keys: &[Bytes]) -> Result<Vec<Option<Bytes>>, StoreError> {
        if keys.is_empty() {
            return Ok(vec![]);
        }
        let db = self.db()?;
        let found = db.batched_multi_get_cf(family_handle(&db, family), keys, false);
        let copied = found.into_iter().map(|value| Ok(value?.as_deref().map(Bytes::copy_from_slice)));
        copied.collect::<Result<_, Error>>().map_err(|error| store_error(&error))
    }

    fn scan(
        &self,
        family: Family,
        range: (Bound<&[u8]>, Bound<&[u8]>),
        direction: Direction,
        limit: usize,
    ) -> Result<Vec<(Bytes, Bytes)>, StoreError> {
        let db = self.db()?;
        if is_empty(&range) {
            return Ok(vec![]);
        }
        let read = within(&range);
        let mode = match direction {
            Direction::Forward => IteratorMode::Start,
            Direction::Reverse => IteratorMode::End,
        };
        let mut found = Vec::new();
        for item in db.iterator_cf_opt(family_handle(&db, family), read, mode).take(limit) {
            let (key, value) = item.map_err(|error| store_error(&error))?;
            found.push((Bytes::from(key), Bytes::from(value)));
        }
        Ok(found)
    }

    fn write(&self, batch: Batch) -> Result<(), StoreError> {
        let db = self.db()?;
        if matches!(db.access, Access::ReadOnly) {
            return Ok(());
        }
        if batch.only_in.is_some_and(|generation| generation != self.generation()) {
            return Err(StoreError::reopened());
        }
        let mut write = WriteBatch::with_capacity_bytes(batch.operations.iter().map(bytes_of).sum());
        let mut handles = [None; Family::ALL.len()];
        let mut handle = |family| *handles[family as usize].get_or_insert_with(|| family_handle(&db, family));
        let mut deleted = vec![];
        for operation in batch.operations {
            match operation {
                Operation::Put(family, key, value) => write.put_cf(handle(family), key, value),
                Operation::Delete(family, key) => write.delete_cf(handle(family), key),
                Operation::DeleteRange(family, from, to) => {
                    write.delete_range_cf(handle(family), &from, &to);
                    deleted.push((family, from, to));
                }
            }
        }
        let mut options = WriteOptions::default();
        options.set_sync(false);
        options.disable_wal(false);
        db.write_opt(write, &options).map_err(|error| store_error(&error))?;
        if let Some(reclaimer) = &db.reclaimer {
            for (family, from, to) in deleted {
                reclaimer.record_deleted(family, &from, to);
            }
        }
        Ok(())
    }

    /// Adds the value as a table file. In the write-ahead log, it would hold up Raft's appends for seconds.
    fn put_large(&self, family: Family, key: Bytes, value: Bytes) -> Result<(), StoreError> {
        let (db, path) = (self.db()?, self.path.join(INCOMING));
        if matches!(db.access, Access::ReadOnly) {
            return Ok(());
        }
        let _lock = self.incoming_lock.lock();
        // A crash may have left this name as a second link to a live table, which must not be overwritten.
        if let Some(error) =
            std::fs::remove_file(&path).err().filter(|error| error.kind() != io::ErrorKind::NotFound)
        {
            return Err(StoreError::Io(format!("{}: {error}", path.display())));
        }
        let (options, mut moving) =
            (family_options(family, &Cache::new_lru_cache(0)), IngestExternalFileOptions::default());
        moving.set_move_files(true);
        let mut table = SstFileWriter::create(&options);
        let written = table.open(&path).and_then(|()| table.put(key, value)).and_then(|()| table.finish());
        written
            .and_then(|()| db.ingest_external_file_cf_opts(family_handle(&db, family), &moving, vec![&path]))
            .map_err(|error| store_error(&error))
    }

    fn table_files(&self) -> Option<&dyn Ingest> {
        if self.db().is_ok_and(|db| matches!(db.access, Access::ReadOnly)) { None } else { Some(self) }
    }

    fn sync(&self) -> Result<(), StoreError> {
        let db = self.db()?;
        match &db.access {
            Access::ReadWrite(counter) => counter.sync(&db).map_err(|error| store_error(&error)),
            Access::ReadOnly => Ok(()),
        }
    }

    /// The copy includes the write-ahead log, so it is a prefix of all writes across the column families (P4).
    fn checkpoint(&self, to: &Path) -> Result<(), StoreError> {
        let db = self.db()?;
        let written = Checkpoint::new(&db).and_then(|checkpoint| checkpoint.create_checkpoint(to));
        written.map_err(|error| match store_error(&error) {
            // RocksDB reports an existing directory as an invalid argument.
            StoreError::Corrupt(text) if error.kind() != ErrorKind::Corruption => StoreError::Io(text),
            other => other,
        })
    }

    /// `close` and `reopen` wait until the view is released. To keep that wait short, the view checks for a
    /// pending close every `CLOSE_CHECK_INTERVAL_KEYS` keys, and fails if there is one.
    fn freeze(&self, read: &mut ReadView<'_>) -> Result<(), StoreError> {
        let db = self.db()?;
        read(&Frozen { rocks: self, db: &db, snapshot: db.snapshot() })
    }

    /// While reopening, RocksDB replays the write-ahead log and writes the recovered data to synced table
    /// files. All data that is visible after the reopen is therefore durable, even if the last sync failed.
    fn reopen(&self, is_ours: &dyn Fn(&ReadMeta<'_>) -> Result<(), StoreError>) -> Result<(), StoreError> {
        let mut users = self.lifecycle_lock.lock();
        if self.closed.load(Ordering::Relaxed) {
            return Err(self.unavailable_error());
        }
        self.close_db(&users);
        fail_point!("storage.reopening");
        if !Self::exists(&self.path) {
            return Err(StoreError::missing(&self.path));
        }
        let (opened, access) = open(&self.path, &self.tuning.options, &self.tuning)?;
        is_ours(&|key| get(&opened, Family::Meta, key))?;
        let (user, next_users) = mpsc::channel();
        let opened = InUse::new(opened, access, user)?;
        let mut db = self.db.write();
        *db = Some(opened);
        *users = next_users;
        self.generation.fetch_add(1, Ordering::Relaxed);
        Ok(())
    }

    fn generation(&self) -> u64 {
        self.generation.load(Ordering::Relaxed)
    }

    fn usage(&self) -> Usage {
        self.tuning.usage()
    }

    fn close(&self) {
        let users = self.lifecycle_lock.lock();
        self.closed.store(true, Ordering::Relaxed);
        self.close_db(&users);
    }
}

/// A point-in-time view of the database.
struct Frozen<'a> {
    rocks: &'a Rocks,
    db: &'a DB,
    snapshot: Snapshot<'a>,
}

/// Number of keys that a view visits between checks for a pending close.
const CLOSE_CHECK_INTERVAL_KEYS: usize = 256;

impl View for Frozen<'_> {
    fn each(
        &self,
        family: Family,
        range: (Bound<&[u8]>, Bound<&[u8]>),
        visit: &mut Visit<'_>,
    ) -> Result<(), StoreError> {
        if is_empty(&range) {
            return Ok(());
        }
        let mut read = within(&range);
        // Keep this scan out of the block cache, so that it does not evict data needed for client requests
        // and block production.
        read.fill_cache(false);
        read.set_readahead_size(MIB);
        let mut keys = self.snapshot.raw_iterator_cf_opt(family_handle(self.db, family), read);
        keys.seek_to_first();
        let mut visited = 0;
        while let Some((key, value)) = keys.item() {
            if visit(key, value) == ControlFlow::Break(()) {
                return Ok(());
            }
            visited += 1;
            if visited % CLOSE_CHECK_INTERVAL_KEYS == 0 && self.rocks.db.read().is_none() {
                return Err(self.rocks.unavailable_error());
            }
            keys.next();
        }
        keys.status().map_err(|error| store_error(&error))
    }
}

/// Returns read options that restrict an iterator to `range`.
fn within(range: &(Bound<&[u8]>, Bound<&[u8]>)) -> ReadOptions {
    let mut read = ReadOptions::default();
    match range.0 {
        Bound::Included(from) => read.set_iterate_lower_bound(from),
        Bound::Excluded(from) => read.set_iterate_lower_bound(successor(from)),
        Bound::Unbounded => {}
    }
    match range.1 {
        Bound::Included(to) => read.set_iterate_upper_bound(successor(to)),
        Bound::Excluded(to) => read.set_iterate_upper_bound(to),
        Bound::Unbounded => {}
    }
    read
}

/// Returns the smallest key greater than `key`.
fn successor(key: &[u8]) -> Vec<u8> {
    let mut next = key.to_vec();
    next.push(0);
    next
}

#[cfg(all(test, feature = "failpoints"))]
#[allow(clippy::disallowed_methods, reason = "a thread beside the one that opens is what is shown")]
mod tests {
    use std::sync::mpsc::{RecvTimeoutError, channel};
    use std::time::Duration;

    use super::*;

    /// Serializes the tests, because fail points are global to the process.
    static TEST_LOCK: Mutex<()> = Mutex::new(());

    /// Reads on another thread until the database is unavailable, and returns the resulting error.
    fn refused_elsewhere(rocks: &Arc<Rocks>) -> Result<StoreError, RecvTimeoutError> {
        let (sender, receiver) = channel();
        let rocks = rocks.clone();
        std::thread::spawn(move || {
            loop {
                match rocks.get(Family::Meta, b"key") {
                    Ok(_) => std::thread::yield_now(),
                    Err(refused) => return sender.send(refused),
                }
            }
        });
        receiver.recv_timeout(Duration::from_secs(10))
    }

    #[test]
    fn a_large_value_keeps_its_order_among_other_writes() {
        let directory = tempfile::tempdir().expect("a directory");
        let rocks = Rocks::open(directory.path()).expect("it opens");
        let write = |operation| rocks.write(Batch { operations: vec![operation], only_in: None });
        let large = Bytes::from(vec![7; 3 * MIB]);
        std::fs::write(directory.path().join(INCOMING), "left by a crash").expect("it is written");
        for key in ["kept", "removed"] {
            write(Operation::Delete(Family::KvState, key.into())).expect("it takes writes");
            rocks.put_large(Family::KvState, key.into(), large.clone()).expect("it takes the value");
        }
        write(Operation::Delete(Family::KvState, "removed".into())).expect("it takes writes");
        rocks.close();
        let rocks = Rocks::open(directory.path()).expect("it opens again");
        assert!(rocks.get(Family::KvState, b"kept") == Ok(Some(large)));
        assert_eq!(rocks.get(Family::KvState, b"removed"), Ok(None));
    }

    #[test]
    fn a_frozen_view_allows_further_calls() {
        let directory = tempfile::tempdir().expect("a directory");
        let rocks = Rocks::open(directory.path()).expect("it opens");
        assert_eq!(rocks.freeze(&mut |_| rocks.get(Family::Meta, b"key").map(drop)), Ok(()));
    }

    /// One call hangs on the device while an unrelated failure triggers a reopen. New reads must fail instead
    /// of blocking.
    #[test]
    fn reads_fail_at_once_while_a_reopen_waits_for_a_hung_call() {
        let _lock = TEST_LOCK.lock();
        let directory = tempfile::tempdir().expect("a directory");
        let rocks = Arc::new(Rocks::open(directory.path()).expect("it opens"));
        let hangs = rocks.db().expect("it is open");
        let opening = rocks.clone();
        let opening = std::thread::spawn(move || opening.reopen(&|_| Ok(())));
        let refused = refused_elsewhere(&rocks);
        assert_eq!(rocks.generation(), 0, "what has begun is finished before");
        drop(hangs);
        opening.join().expect("no panic").expect("it opens again");
        assert_eq!(refused.expect("P8: nobody waits"), StoreError::reopening());
        assert_eq!(rocks.generation(), 1);
    }

    /// Replaying the write-ahead log can take a long time. Reads from actor threads must not block during the
    /// replay.
    #[test]
    fn nobody_waits_for_a_store_that_is_being_opened_again() {
        let _lock = TEST_LOCK.lock();
        let directory = tempfile::tempdir().expect("a directory");
        let rocks = Arc::new(Rocks::open(directory.path()).expect("it opens"));
        let mut batch = Batch::default();
        batch.put(Family::Meta, &b"key"[..], &b"value"[..]);
        rocks.write(batch).expect("it takes writes");
        rocks.sync().expect("it syncs");
        let (arrived, here) = channel();
        let (go, on) = channel::<()>();
        let on = baton_messages::sync::Mutex::new(on);
        let pause = move || {
            let _ = arrived.send(());
            let _ = on.lock().recv();
        };
        fail::cfg_callback("storage.reopening", pause).expect("the place can be armed");
        let opening = rocks.clone();
        let opening = std::thread::spawn(move || opening.reopen(&|_| Ok(())));
        here.recv().expect("it is being opened");
        let refused = refused_elsewhere(&rocks);
        go.send(()).expect("it waits");
        fail::remove("storage.reopening");
        opening.join().expect("no panic").expect("it opens again");
        assert_eq!(refused.expect("P8: nobody waits"), StoreError::reopening());
        assert_eq!(rocks.get(Family::Meta, b"key"), Ok(Some(Bytes::from_static(b"value"))));
        assert_eq!(rocks.generation(), 1);
        rocks.close();
        let closed = rocks.reopen(&|_| Ok(())).expect_err("closed for ever");
        assert!(!closed.is_reopening(), "{closed}");
    }
}
