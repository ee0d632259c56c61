//! Creates, opens and reopens a store. `Store` provides the handles for the log, the chain and the queue.
//!
//! The first error puts the store into a failed state, in which writes fail. `Store::reopen` clears that
//! state. `Store::close` is final.

use std::ops::Bound;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use baton_messages::codec::encode;
use baton_messages::command::{COMMAND_VERSION, Lane};
use baton_messages::genesis::Genesis;
use baton_messages::mutation::{Mutation, planted};
use baton_messages::sync::{Mutex, RwLock};
use baton_messages::types::{Hash, Height, MemberId, Term};
use bytes::Bytes;
use uuid::Uuid;

use crate::backend::{Backend, Batch, Direction, Family, FillState, ReadMeta, ReadView, StoreError};
use crate::chain::Chain;
use crate::checkpoint::CHECKPOINT_MARK;
use crate::filler::Filler;
use crate::jobs::{Completion, Jobs, Kind};
use crate::log::Log;
use crate::log_store::LogStore;
use crate::memory::Disk;
use crate::migrate::{self, FORMAT, STEPS, Step};
use crate::queue::{QueueStore, Sequence};
use crate::raft_types::{LogId, StoredMembership};
use crate::reader::Reader;
use crate::records::{
    IdentityRecord, RangeRecord, VoteRecord, decode, key_number, meta, number_key, range_key,
};
use crate::rocks::tables::Area;
use crate::rocks::{Rocks, is_lock_error};
use crate::staging::{self, Staging};
use crate::state_machine::StateMachine;
use crate::stats::{Stats, Usage};
use crate::writer::{Notify, Writer};

/// Options for opening or creating a store.
#[derive(Clone, Debug)]
pub struct OpenOptions {
    /// The RocksDB directory. Ignored by in-memory stores.
    pub path: PathBuf,
    /// The expected chain ID.
    pub chain_id: String,
    /// The expected genesis.
    pub genesis: Genesis,
    /// Whether storage jobs run on a dedicated thread or inline.
    pub completion: Completion,
}

/// An error from opening or creating a store.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OpenError {
    /// The directory holds no store. Opening never creates a store. This keeps a node with an empty directory
    /// from forming a new cluster.
    #[error("there is no store in {0}: run `baton init` first")]
    NotInitialised(PathBuf),
    /// A store cannot be created because one already exists.
    #[error("a store already exists in {0}: nothing was changed")]
    AlreadyInitialised(PathBuf),
    /// The store belongs to another chain.
    #[error("the store belongs to {found}, not to {wanted}: check the genesis file and the data directory")]
    OtherChain {
        /// The chain that the store belongs to.
        found: String,
        /// The configured chain.
        wanted: String,
    },
    /// The store was written by a newer version of baton.
    #[error(
        "the store has format {found}, this version of baton reads up to {known}: start the newer version"
    )]
    NewerFormat {
        /// The store's format version.
        found: u32,
        /// The newest format version that this binary supports.
        known: u32,
    },
    /// The log has entries that this version of baton cannot apply.
    #[error("a newer version of baton is required: {0}")]
    NewerEntries(String),
    /// Another process has the store open.
    #[error("the store in {0} is in use by another process: stop that one first")]
    InUse(PathBuf),
    /// The stored data is inconsistent.
    #[error("the store is damaged: {0}")]
    Damaged(String),
    /// The device or file system failed.
    #[error("the store cannot be opened: {0}")]
    Io(String),
    /// The directory was copied from a backup. Its vote and log are outdated.
    #[error(
        "{0} is the store of a backup, on which a node could vote or sign twice: use `baton backup restore`"
    )]
    Checkpoint(PathBuf),
}

impl From<StoreError> for OpenError {
    fn from(error: StoreError) -> Self {
        match error {
            StoreError::Corrupt(reason) => Self::Damaged(reason),
            StoreError::Newer(reason) => Self::NewerEntries(reason),
            StoreError::Io(_) | StoreError::Down(_) | StoreError::Full(_) => Self::Io(error.to_string()),
        }
    }
}

/// An error from joining or forming a cluster. The store is unchanged.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ClusterError {
    /// The store already belongs to a different cluster.
    #[error("this store belongs to cluster {here} and cannot join cluster {asked}")]
    Other {
        /// The store's cluster.
        here: Uuid,
        /// The requested cluster.
        asked: Uuid,
    },
    /// This node cannot form a cluster, because a leader has already added it to an existing cluster. The
    /// rule holds even if all members of that cluster are unreachable.
    #[error(
        "this node was added to cluster {0} and cannot form another one: if all members of that cluster are lost, \
         give this node a new home"
    )]
    Given(Uuid),
    /// The store failed.
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// The identity of a store and the number of its current boot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    /// A random ID, assigned when the store is created and never changed.
    pub storage: Uuid,
    /// Number of times the store has been opened, including this time. The count is durable.
    pub boot: u64,
    /// The chain ID.
    pub chain_id: String,
    /// The hash of the genesis.
    pub genesis_hash: Hash,
}

/// The state shared by all handles of a store.
pub(crate) struct Inner {
    pub(crate) backend: Arc<dyn Backend>,
    pub(crate) jobs: Jobs,
    pub(crate) chain: RwLock<Chain>,
    pub(crate) log: Log,
    pub(crate) sequence: Sequence,
    pub(crate) genesis: Genesis,
    pub(crate) identity: Identity,
    /// Serializes changes to the chain.
    pub(crate) chain_lock: Mutex<()>,
    /// Serializes changes that await the disk, such as snapshot installation and backfill.
    pub(crate) maintenance_lock: tokio::sync::Mutex<()>,
    /// The newest command version that this node can apply.
    pub(crate) known: AtomicU8,
    /// The cluster this store belongs to.
    pub(crate) cluster: Mutex<Option<Uuid>>,
    /// The roster that is in force until the log has one.
    pub(crate) first_roster: std::sync::OnceLock<baton_messages::roster::Roster>,
    /// The operator's list of wrong state roots, which is not stored.
    pub(crate) wrong_roots: std::sync::OnceLock<baton_messages::wrong_roots::WrongRoots>,
    /// Set by a takeover, which converts a full node's store into a cluster member's. `Writer::follow` fails
    /// afterwards.
    pub(crate) taken_over: AtomicBool,
    /// Incremented whenever the engine's state is cleared or replaced.
    pub(crate) engine_generation: AtomicU64,
    /// The files of the staging area, if it has any. The backend from `Staging::begin` owns them.
    pub(crate) staged_files: Mutex<Option<Weak<Area>>>,
    pub(crate) path: Option<PathBuf>,
}

impl Inner {
    /// Passes `result` through, and marks the store as failed if `result` is an error.
    ///
    /// An error that a reopen caused does not mark the store as failed. The failure that triggered the reopen
    /// is already known. Also, the reopen may have succeeded by now, so the store may be healthy again.
    pub(crate) fn report_err<T>(&self, result: Result<T, StoreError>) -> Result<T, StoreError> {
        if let Err(error) = &result
            && !error.is_reopening()
        {
            self.jobs.report(error);
        }
        result
    }

    /// Checks that a reopened database is still this store, and not a different volume or an older copy.
    fn verify_identity(&self, read: &ReadMeta<'_>) -> Result<(), StoreError> {
        let found =
            read(meta::IDENTITY)?.map(|bytes| decode::<IdentityRecord>("identity", &bytes)).transpose()?;
        let boot = read(meta::BOOT)?.map(|bytes| key_number("boot counter", &bytes)).transpose()?;
        let is_own = found.is_some_and(|found| found.storage == self.identity.storage);
        if is_own && boot.is_some_and(|boot| boot >= self.identity.boot) {
            Ok(())
        } else {
            Err(StoreError::replaced())
        }
    }

    /// Returns the recorded range of blocks that contains `height` in `lane`. The blocks of a range were
    /// posted at the same DA height.
    pub(crate) fn range_with(&self, lane: Lane, height: Height) -> Result<Option<RangeRecord>, StoreError> {
        let (from, to) = (range_key(lane, height), range_key(lane, Height(u64::MAX)));
        let range = (Bound::Included(&from[..]), Bound::Included(&to[..]));
        let found = self.backend.scan(Family::DaHeights, range, Direction::Forward, 1)?;
        let Some((_, bytes)) = found.first() else { return Ok(None) };
        let record: RangeRecord = decode("range on DA", bytes)?;
        Ok(Some(record).filter(|record| record.from <= height))
    }

    /// Returns `true` if this node is a member in `membership`.
    pub(crate) fn is_member_of(&self, membership: &StoredMembership) -> bool {
        membership.membership().get_node(&MemberId::of(self.identity.storage)).is_some()
    }

    /// Returns `true` if `membership` has a voter other than this node.
    pub(crate) fn has_other_voters(&self, membership: &StoredMembership) -> bool {
        let own = MemberId::of(self.identity.storage);
        membership.membership().voter_ids().any(|voter| voter != own)
    }

    /// Returns `true` if the last stored vote shows that this member was the leader in `term`.
    pub(crate) fn led_in(&self, term: Term) -> bool {
        let own = MemberId::of(self.identity.storage);
        let vote = self.log.lock().vote.map(VoteRecord::from);
        vote.is_some_and(|vote| vote.committed && vote.term == term.0 && vote.voted_for == own)
    }

    /// Adds the `BELONGED` marker to `batch` if this node is a member in `membership`.
    pub(crate) fn mark_if_member(&self, membership: &StoredMembership, batch: &mut Batch) {
        if self.is_member_of(membership) {
            batch.put(Family::Meta, meta::BELONGED, vec![]);
        }
    }

    /// Syncs all earlier writes. This makes an installed Raft snapshot durable, so that the member can resume
    /// from it after a crash (hazard B13).
    pub(crate) async fn make_head_durable(&self) -> Result<(), StoreError> {
        let durable = !planted(Mutation::HeadWithoutSync);
        self.jobs.run(Kind::Other, Batch::default(), durable).await
    }
}

/// An open store. Clones share the same store, which closes on `close` or when its last handle is dropped.
#[derive(Clone)]
pub struct Store {
    pub(crate) inner: Arc<Inner>,
}

impl std::fmt::Debug for Store {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Store").field("identity", &self.inner.identity).finish_non_exhaustive()
    }
}

impl Store {
    /// Creates a store in a directory and opens it. The store is durable on return.
    ///
    /// If an earlier creation was interrupted, the store is created again. `storage` is a random ID, chosen
    /// by the caller, that identifies the store permanently.
    ///
    /// # Errors
    ///
    /// Returns `AlreadyInitialised` if a store exists. Otherwise fails like `open`.
    pub fn create(options: OpenOptions, storage: Uuid) -> Result<Self, OpenError> {
        let path = &options.path;
        let failed = |error: std::io::Error| OpenError::Io(format!("{}: {error}", path.display()));
        std::fs::create_dir_all(path).map_err(failed)?;
        if Rocks::exists(path) {
            return Err(OpenError::AlreadyInitialised(path.clone()));
        }
        Rocks::expect_no_remains(path)?;
        Rocks::begin(path).map_err(failed)?;
        let backend = open_rocks(path)?;
        write_identity(&backend, &options, storage)?;
        Rocks::finish(path).map_err(failed)?;
        Self::start(Arc::new(backend), options, true, STEPS, COMMAND_VERSION)
    }

    /// Opens the store in a directory and durably increments its boot counter.
    ///
    /// # Errors
    ///
    /// Returns an error if the store is missing, in use, corrupt, too new or from another chain, or if the
    /// device fails.
    pub fn open(options: OpenOptions) -> Result<Self, OpenError> {
        expect_startable(&options.path)?;
        let backend = open_rocks(&options.path)?;
        Self::start(Arc::new(backend), options, true, STEPS, COMMAND_VERSION)
    }

    /// Returns the genesis of the store in a directory, without changing the store. Returns `None` if it is unreadable.
    #[must_use]
    pub fn peek_genesis(path: &Path) -> Option<Genesis> {
        if !Rocks::exists(path) {
            return None;
        }
        let bytes = Rocks::peek(path, Family::Meta, meta::IDENTITY).ok()??;
        decode::<IdentityRecord>("identity", &bytes).ok().map(|identity| identity.genesis)
    }

    /// Creates a store on an in-memory disk and opens it. The store is durable on return.
    ///
    /// # Errors
    ///
    /// Fails like `create`.
    pub fn create_in_memory(disk: &Disk, options: OpenOptions, storage: Uuid) -> Result<Self, OpenError> {
        let backend = disk.attach();
        if migrate::format(&backend)?.is_some() {
            return Err(OpenError::AlreadyInitialised(options.path));
        }
        write_identity(&backend, &options, storage)?;
        Self::start(Arc::new(backend), options, false, STEPS, COMMAND_VERSION)
    }

    /// Opens the store on an in-memory disk.
    ///
    /// # Errors
    ///
    /// Fails like `open`.
    pub fn in_memory(disk: &Disk, options: OpenOptions) -> Result<Self, OpenError> {
        Self::in_memory_knowing(disk, options, COMMAND_VERSION)
    }

    /// Like `in_memory`, but supports command versions only up to `known`. Used to simulate rolling upgrades.
    ///
    /// # Errors
    ///
    /// Fails like `open`.
    pub fn in_memory_knowing(disk: &Disk, options: OpenOptions, known: u8) -> Result<Self, OpenError> {
        Self::start(Arc::new(disk.attach()), options, false, STEPS, known)
    }

    pub(crate) fn start(
        backend: Arc<dyn Backend>,
        options: OpenOptions,
        on_disk: bool,
        steps: &[Step],
        known: u8,
    ) -> Result<Self, OpenError> {
        let identified = migrate_and_verify(&*backend, &options, steps)?;
        let genesis = identified.genesis;
        staging::recover(&*backend)?;
        let chain = Chain::load(&*backend, &genesis)?;
        chain.expect_known(known)?;
        let boot = count_boot(&*backend)?;
        let log = Log::load(&*backend)?;
        let sequence = Sequence::load(&*backend)?;
        let jobs = Jobs::start(backend.clone(), options.completion)
            .map_err(|error| OpenError::Io(format!("no storage thread: {error}")))?;
        let identity = Identity {
            storage: identified.storage,
            boot,
            chain_id: genesis.chain_id.clone(),
            genesis_hash: genesis.hash(),
        };
        let path = on_disk.then_some(options.path);
        let chain = RwLock::new(chain);
        let chain_lock = Mutex::default();
        let maintenance_lock = tokio::sync::Mutex::default();
        let cluster = Mutex::new(read_cluster(&*backend)?);
        let known = AtomicU8::new(known);
        let inner = Inner {
            backend,
            jobs,
            chain,
            log,
            sequence,
            genesis,
            identity,
            chain_lock,
            maintenance_lock,
            known,
            cluster,
            first_roster: std::sync::OnceLock::new(),
            wrong_roots: std::sync::OnceLock::new(),
            taken_over: AtomicBool::default(),
            engine_generation: AtomicU64::default(),
            staged_files: Mutex::default(),
            path,
        };
        Ok(Self { inner: Arc::new(inner) })
    }

    /// Returns the store's identity and boot counter.
    #[must_use]
    pub fn identity(&self) -> Identity {
        self.inner.identity.clone()
    }

    /// Returns the ID of the store's cluster, or `None` if it has not joined or formed one.
    #[must_use]
    pub fn cluster(&self) -> Option<Uuid> {
        *self.inner.cluster.lock()
    }

    /// Binds the store to a cluster permanently. The change is durable on return.
    ///
    /// # Errors
    ///
    /// Returns `Other` if the store already belongs to a different cluster, or `Store` if the device fails.
    pub async fn join_cluster(&self, cluster: Uuid) -> Result<(), ClusterError> {
        match self.cluster() {
            Some(here) if here == cluster => Ok(()),
            Some(here) => Err(ClusterError::Other { here, asked: cluster }),
            None => Ok(self.enter_cluster(cluster, Batch::default()).await?),
        }
    }

    /// Binds the store permanently to a cluster that this node forms, and returns the cluster's ID. The
    /// change is durable on return.
    ///
    /// Normally the argument `fresh` becomes the cluster's ID. If this node already started forming a cluster
    /// before a crash, the earlier ID is kept instead.
    ///
    /// # Errors
    ///
    /// Returns `Given` if the store belongs to a cluster that another node formed, or `Store` if the device
    /// fails.
    pub async fn make_cluster(&self, fresh: Uuid) -> Result<Uuid, ClusterError> {
        match self.cluster() {
            Some(here) if self.was_given()? => Err(ClusterError::Given(here)),
            Some(here) => Ok(here),
            None => {
                let mut batch = Batch::default();
                batch.put(Family::Meta, meta::MADE_CLUSTER, vec![]);
                self.enter_cluster(fresh, batch).await?;
                Ok(fresh)
            }
        }
    }

    /// Returns `true` if the store belongs to a cluster that another node formed.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails.
    pub fn was_given(&self) -> Result<bool, StoreError> {
        let made = self.inner.backend.get(Family::Meta, meta::MADE_CLUSTER);
        Ok(self.inner.report_err(made)?.is_none() && self.cluster().is_some())
    }

    async fn enter_cluster(&self, cluster: Uuid, mut batch: Batch) -> Result<(), StoreError> {
        batch.put(Family::Meta, meta::CLUSTER, encode(&cluster));
        self.inner.jobs.run(Kind::Other, batch, true).await?;
        *self.inner.cluster.lock() = Some(cluster);
        Ok(())
    }

    /// Waits until all earlier writes are durable.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails.
    pub async fn sync(&self) -> Result<(), StoreError> {
        self.inner.jobs.run(Kind::Other, Batch::default(), true).await
    }

    /// Makes a write without effect and waits until it is durable, which takes as long as a small append. Unlike
    /// `sync`, it reaches the device even if the store is idle.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails.
    pub async fn probe_sync(&self) -> Result<(), StoreError> {
        let mut batch = Batch::default();
        batch.delete(Family::Meta, meta::SYNC_PROBE);
        self.inner.jobs.run(Kind::Other, batch, true).await
    }

    /// Returns `true` if the log has been applied up to the index of `id`. Before returning `true`, it syncs
    /// the store, so that the applied state survives a crash.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails.
    pub async fn rests_on(&self, id: LogId) -> Result<bool, StoreError> {
        let applied = self.inner.chain.read().applied.log;
        if applied.is_none_or(|applied| applied.index < id.index) {
            return Ok(false);
        }
        self.inner.make_head_durable().await?;
        Ok(true)
    }

    /// Overrides the newest supported command version. Used to simulate rolling upgrades.
    pub fn pretend_to_know(&self, version: u8) {
        self.inner.known.store(version, Ordering::Relaxed);
    }

    /// Returns the newest command version that this node can apply.
    #[must_use]
    pub fn known_command_version(&self) -> u8 {
        self.inner.known.load(Ordering::Relaxed)
    }

    /// Returns the log storage for openraft.
    #[must_use]
    pub fn log(&self) -> LogStore {
        LogStore::new(self.inner.clone())
    }

    /// Returns a writer, the only handle that adds blocks to the chain.
    ///
    /// `notify` is called on the applying thread after each applied batch. It must not block or call the
    /// writer.
    #[must_use]
    pub fn writer(&self, notify: Notify) -> Writer {
        Writer::new(self.inner.clone(), notify)
    }

    /// Returns a restricted writer for backfilling missing block bodies.
    #[must_use]
    pub fn filler(&self) -> Filler {
        Filler::new(self.writer(Box::new(|_| {})))
    }

    /// Returns the state machine for openraft, which wraps a writer.
    #[must_use]
    pub fn state_machine(&self, notify: Notify) -> StateMachine {
        StateMachine::new(self.writer(notify))
    }

    /// Returns a read-only handle to the chain.
    #[must_use]
    pub fn reader(&self) -> Reader {
        Reader::new(self.inner.clone())
    }

    /// Returns the queue of accepted transactions.
    #[must_use]
    pub fn queue(&self) -> QueueStore {
        QueueStore::new(self.inner.clone())
    }

    /// Returns the underlying key-value store, for access to the engine's column families. Any error from it
    /// marks this store as failed.
    #[must_use]
    pub fn backend(&self) -> Arc<dyn Backend> {
        Arc::new(ReportingBackend(self.inner.clone()))
    }

    /// Returns the staging area, where a state snapshot is assembled before it replaces the engine's state.
    #[must_use]
    pub fn staging(&self) -> Staging {
        Staging::new(self.inner.clone())
    }

    /// Returns the statistics of the storage jobs.
    #[must_use]
    pub fn stats(&self) -> Stats {
        self.reader().stats()
    }

    /// Returns the statistics of the database.
    #[must_use]
    pub fn usage(&self) -> Usage {
        self.inner.backend.usage()
    }

    /// Returns the error that put the store into the failed state, if any. All writes fail with this error
    /// until the store is reopened.
    #[must_use]
    pub fn trouble(&self) -> Option<StoreError> {
        self.inner.jobs.trouble()
    }

    /// Returns whether blocking work runs on dedicated threads or, in a simulation, inline.
    #[must_use]
    pub fn completion(&self) -> Completion {
        self.inner.jobs.completion()
    }

    /// Reopens the store in place after a failure. Existing handles work again afterwards.
    ///
    /// Stop Raft first: no existing log store or state machine may be in use. Writes that were not synced
    /// before the failure may be lost. All data visible after the reopen is durable.
    ///
    /// # Errors
    ///
    /// Returns an error if the device still fails or the data is corrupt. The call can be retried.
    pub async fn reopen(&self) -> Result<(), OpenError> {
        let store = self.clone();
        match self.inner.jobs.completion() {
            Completion::Inline => store.reopen_now(),
            Completion::Thread => {
                let (sender, receiver) = tokio::sync::oneshot::channel();
                let thread = std::thread::Builder::new().name("reopen".into());
                let spawned = thread.spawn(move || {
                    // The caller may have dropped the receiver.
                    let _ = sender.send(store.reopen_now());
                });
                spawned.map_err(|error| OpenError::Io(error.to_string()))?;
                let gone = || OpenError::Io("the thread that opened the store is gone".into());
                receiver.await.unwrap_or_else(|_| Err(gone()))
            }
        }
    }

    fn reopen_now(&self) -> Result<(), OpenError> {
        let inner = &self.inner;
        let _lock = inner.chain_lock.lock();
        // Make concurrent writes fail before they reach the device.
        inner.jobs.report(&StoreError::reopening());
        inner.backend.reopen(&|read| inner.verify_identity(read))?;
        staging::abandon_unfinished(&*inner.backend)?;
        let chain = Chain::load(&*inner.backend, &inner.genesis)?;
        chain.expect_known(self.known_command_version())?;
        inner.log.reload(&*inner.backend)?;
        *inner.cluster.lock() = read_cluster(&*inner.backend)?;
        *inner.chain.write() = chain;
        inner.jobs.clear_failure();
        Ok(())
    }

    /// Returns the bytes available to this process on the store's file system, or `None` for an in-memory
    /// store.
    ///
    /// # Errors
    ///
    /// Returns `Io` if the file system cannot be queried.
    pub fn free_space(&self) -> Result<Option<u64>, StoreError> {
        let Some(path) = &self.inner.path else { return Ok(None) };
        let stat = rustix::fs::statvfs(path)
            .map_err(|error| StoreError::Io(format!("{}: {error}", path.display())))?;
        Ok(Some(stat.f_bavail.saturating_mul(stat.f_frsize)))
    }

    /// Finishes and syncs the queued jobs, stops the storage thread and releases the directory lock.
    ///
    /// Blocks until done. All later calls on any handle fail.
    pub fn close(&self) {
        self.inner.jobs.close();
    }
}

/// The backend handed to code outside this crate. It marks the store as failed on any error, which triggers a
/// reopen.
struct ReportingBackend(Arc<Inner>);

impl Backend for ReportingBackend {
    fn version(&self) -> Option<u64> {
        self.0.backend.version()
    }

    fn get_from_memory(&self, family: Family, key: &[u8], max_bytes: usize) -> Option<Option<Bytes>> {
        self.0.backend.get_from_memory(family, key, max_bytes)
    }

    fn first_from_memory(
        &self,
        family: Family,
        range: (Bound<&[u8]>, Bound<&[u8]>),
        max_bytes: usize,
    ) -> Option<Option<(Bytes, Bytes)>> {
        self.0.backend.first_from_memory(family, range, max_bytes)
    }

    fn get(&self, family: Family, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.0.report_err(self.0.backend.get(family, key))
    }

    fn get_many(&self, family: Family, keys: &[Bytes]) -> Result<Vec<Option<Bytes>>, StoreError> {
        self.0.report_err(self.0.backend.get_many(family, keys))
    }

    fn scan(
        &self,
        family: Family,
        range: (Bound<&[u8]>, Bound<&[u8]>),
        direction: Direction,
        limit: usize,
    ) -> Result<Vec<(Bytes, Bytes)>, StoreError> {
        self.0.report_err(self.0.backend.scan(family, range, direction, limit))
    }

    fn write(&self, mut batch: Batch) -> Result<(), StoreError> {
        if let Some(generation) = batch.only_in {
            if generation & !REOPEN_MASK != self.generation() & !REOPEN_MASK {
                return Err(StoreError::reopened());
            }
            batch.only_in = Some(generation & REOPEN_MASK);
        }
        self.0.report_err(self.0.backend.write(batch))
    }

    fn put_large(&self, family: Family, key: Bytes, value: Bytes) -> Result<(), StoreError> {
        self.0.report_err(self.0.backend.put_large(family, key, value))
    }

    fn replace_state(&self, fill: &mut FillState<'_>) -> Result<bool, StoreError> {
        if self.0.backend.table_files().is_none() {
            return Ok(false);
        }
        Staging::new(self.0.clone()).replace_with(fill).map(|()| true)
    }

    fn sync(&self) -> Result<(), StoreError> {
        self.0.report_err(self.0.backend.sync())
    }

    fn freeze(&self, read: &mut ReadView<'_>) -> Result<(), StoreError> {
        self.0.report_err(self.0.backend.freeze(read))
    }

    /// The generation changes on each reopen, and also when a snapshot replaces the engine's state.
    fn generation(&self) -> u64 {
        self.0.engine_generation.load(Ordering::Relaxed) << REOPEN_MASK.count_ones()
            | self.0.backend.generation() & REOPEN_MASK
    }
}

/// Mask for the low half of a generation, which counts reopens of the backend.
const REOPEN_MASK: u64 = u32::MAX as u64;

/// Refuses a directory without a store, or with a backup's.
pub(crate) fn expect_startable(path: &Path) -> Result<(), OpenError> {
    Rocks::expect_no_remains(path)?;
    if !Rocks::exists(path) {
        return Err(OpenError::NotInitialised(path.to_owned()));
    }
    if path.join(CHECKPOINT_MARK).exists() {
        return Err(OpenError::Checkpoint(path.to_owned()));
    }
    Ok(())
}

pub(crate) fn open_rocks(path: &Path) -> Result<Rocks, OpenError> {
    Rocks::open(path)
        .map_err(|error| if is_lock_error(&error) { OpenError::InUse(path.to_owned()) } else { error.into() })
}

/// Writes the identity of a new store.
fn write_identity(backend: &dyn Backend, options: &OpenOptions, storage: Uuid) -> Result<(), OpenError> {
    let mut batch = Batch::default();
    migrate::set_format(&mut batch, FORMAT);
    batch.put(
        Family::Meta,
        meta::IDENTITY,
        encode(&IdentityRecord { storage, genesis: options.genesis.clone() }),
    );
    backend.write(batch)?;
    Ok(backend.sync()?)
}

/// Migrates the store to the current format and checks that it belongs to the configured chain.
fn migrate_and_verify(
    backend: &dyn Backend,
    options: &OpenOptions,
    steps: &[Step],
) -> Result<IdentityRecord, OpenError> {
    let format = migrate::format(backend)?.ok_or_else(|| OpenError::NotInitialised(options.path.clone()))?;
    if format > FORMAT {
        return Err(OpenError::NewerFormat { found: format, known: FORMAT });
    }
    migrate::migrate(backend, format, FORMAT, steps)?;
    let bytes = backend
        .get(Family::Meta, meta::IDENTITY)?
        .ok_or_else(|| OpenError::Damaged("the store has no identity".into()))?;
    let found: IdentityRecord = decode("identity", &bytes)?;
    let wanted = &options.genesis;
    if found.genesis.hash() != wanted.hash() || options.chain_id != found.genesis.chain_id {
        let name = |chain_id: &str, genesis: &Genesis, other: &Genesis| {
            let mut parts = vec![format!("genesis {}", genesis.hash())];
            parts.extend(genesis.fields_unlike(other));
            format!("chain {chain_id:?} ({})", parts.join(", "))
        };
        return Err(OpenError::OtherChain {
            found: name(&found.genesis.chain_id, &found.genesis, wanted),
            wanted: name(&options.chain_id, wanted, &found.genesis),
        });
    }
    Ok(found)
}

fn read_cluster(backend: &dyn Backend) -> Result<Option<Uuid>, StoreError> {
    let found = backend.get(Family::Meta, meta::CLUSTER)?;
    found.map(|bytes| decode("the cluster's identity", &bytes)).transpose()
}

fn count_boot(backend: &dyn Backend) -> Result<u64, StoreError> {
    let before = match backend.get(Family::Meta, meta::BOOT)? {
        Some(bytes) => key_number("boot counter", &bytes)?,
        None => 0,
    };
    let mut batch = Batch::default();
    batch.put(Family::Meta, meta::BOOT, number_key(before + 1));
    backend.write(batch)?;
    backend.sync()?;
    Ok(before + 1)
}
