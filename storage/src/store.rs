//! Opening a store, and the handle everything else is reached through.

use std::ops::Bound;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError, RwLock};

use baton_messages::codec::encode;
use baton_messages::command::{COMMAND_VERSION, Lane};
use baton_messages::genesis::Genesis;
use baton_messages::mutation::{Mutation, planted};
use baton_messages::types::{Hash, Height, MemberId, Term};
use bytes::Bytes;
use uuid::Uuid;

use crate::backend::{Backend, Batch, Direction, Family, ReadMeta, ReadView, StoreError};
use crate::chain::Chain;
use crate::filler::Filler;
use crate::jobs::{Completion, Jobs, Kind};
use crate::log::Log;
use crate::log_store::LogStore;
use crate::memory::Disk;
use crate::migrate::{self, FORMAT, STEPS, Step};
use crate::queue::{QueueStore, Sequence};
use crate::raft_types::{LogId, StoredMembership};
use crate::reader::Reader;
use crate::records::{Identified, RangeRecord, VoteRecord, decode, key_number, meta, number_key, range_key};
use crate::rocks::{Rocks, is_lock_error};
use crate::staging::{self, Staging};
use crate::state_machine::StateMachine;
use crate::stats::Stats;
use crate::writer::{Notify, Writer};

/// What to open, and for which chain.
#[derive(Clone, Debug)]
pub struct OpenOptions {
    /// The RocksDB directory; not used in memory.
    pub path: PathBuf,
    /// The chain's name.
    pub chain_id: String,
    /// What the chain begins with.
    pub genesis: Genesis,
    /// How storage jobs complete.
    pub completion: Completion,
}

/// Why a store was not opened.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OpenError {
    /// There is no store. An empty directory never forms a cluster by itself.
    #[error("there is no store in {0}: run `baton init` first")]
    NotInitialised(PathBuf),
    /// There is a store already, where one should be made.
    #[error("a store already exists in {0}: nothing was changed")]
    AlreadyInitialised(PathBuf),
    /// The store belongs to another chain.
    #[error("the store belongs to {found}, not to {wanted}: check the genesis file and the data directory")]
    OtherChain {
        /// Whose it is.
        found: String,
        /// Whose it should be.
        wanted: String,
    },
    /// A newer version of baton wrote it.
    #[error(
        "the store has format {found}, this version of baton reads up to {known}: start the newer version"
    )]
    NewerFormat {
        /// Its format.
        found: u32,
        /// The newest known format.
        known: u32,
    },
    /// Its log has entries that this version cannot apply.
    #[error("a newer version of baton is required: {0}")]
    NewerEntries(String),
    /// Somebody has it open.
    #[error("the store in {0} is in use by another process: stop that one first")]
    InUse(PathBuf),
    /// What is stored contradicts itself.
    #[error("the store is damaged: {0}")]
    Damaged(String),
    /// The device or file system failed.
    #[error("the store cannot be opened: {0}")]
    Io(String),
}

impl From<StoreError> for OpenError {
    fn from(error: StoreError) -> Self {
        match error {
            StoreError::Corrupt(reason) => Self::Damaged(reason),
            StoreError::Newer(reason) => Self::NewerEntries(reason),
            StoreError::Io(_) | StoreError::Full(_) => Self::Io(error.to_string()),
        }
    }
}

/// Why a store did not become part of a cluster. Nothing was changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ClusterError {
    /// It belongs to another one.
    #[error("this store belongs to cluster {here} and cannot join cluster {asked}")]
    Other {
        /// Its cluster.
        here: Uuid,
        /// The other one.
        asked: Uuid,
    },
    /// A leader added this node, so its cluster exists even if none of its members replies.
    #[error(
        "this node was added to cluster {0} and cannot form another one: if all members of that cluster are lost, \
         give this node a new home"
    )]
    Given(Uuid),
    /// The store failed.
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// Whose store this is, and which of its lives.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    /// Random, made with the store, never changed.
    pub storage: Uuid,
    /// How often the store was opened; this opening is counted durably.
    pub boot: u64,
    /// The chain's name.
    pub chain_id: String,
    /// The genesis' hash.
    pub genesis_hash: Hash,
}

/// What every handle shares.
pub(crate) struct Inner {
    pub(crate) backend: Arc<dyn Backend>,
    pub(crate) jobs: Jobs,
    pub(crate) chain: RwLock<Chain>,
    pub(crate) log: Log,
    pub(crate) sequence: Sequence,
    pub(crate) genesis: Genesis,
    pub(crate) identity: Identity,
    /// Changes of the chain come one after another.
    pub(crate) turn: Mutex<()>,
    /// So do installing a head and filling in bodies, which wait for the disk.
    pub(crate) repair: tokio::sync::Mutex<()>,
    /// The newest version of log entries that can be applied.
    pub(crate) known: AtomicU8,
    /// The cluster this store belongs to.
    pub(crate) cluster: Mutex<Option<Uuid>>,
    /// It was made a cluster's store while it was open: nothing follows into it any more.
    pub(crate) taken_over: AtomicBool,
    /// How often the engine's state was replaced.
    pub(crate) states: AtomicU64,
    path: Option<PathBuf>,
}

impl Inner {
    /// Remembers an error before it is handed on: a store that fails to read is in trouble. One that
    /// is being opened again was in trouble before, and may be open by now.
    pub(crate) fn seen<T>(&self, result: Result<T, StoreError>) -> Result<T, StoreError> {
        if let Err(error) = &result
            && !error.is_reopening()
        {
            self.jobs.report(error);
        }
        result
    }

    /// What is opened again must be what was open: another volume, or an older copy, may be in its place.
    fn expect_own(&self, read: &ReadMeta<'_>) -> Result<(), StoreError> {
        let found =
            read(meta::IDENTITY)?.map(|bytes| decode::<Identified>("identity", &bytes)).transpose()?;
        let boot = read(meta::BOOT)?.map(|bytes| key_number("boot counter", &bytes)).transpose()?;
        let is_own = found.is_some_and(|found| found.storage == self.identity.storage);
        match is_own && boot.is_some_and(|boot| boot >= self.identity.boot) {
            true => Ok(()),
            false => Err(StoreError::replaced()),
        }
    }

    /// The recorded range that holds a height of a lane.
    pub(crate) fn range_with(&self, lane: Lane, height: Height) -> Result<Option<RangeRecord>, StoreError> {
        let (from, to) = (range_key(lane, height), range_key(lane, Height(u64::MAX)));
        let range = (Bound::Included(&from[..]), Bound::Included(&to[..]));
        let found = self.backend.scan(Family::DaHeights, range, Direction::Forward, 1)?;
        let Some((_, bytes)) = found.first() else { return Ok(None) };
        let record: RangeRecord = decode("range on DA", bytes)?;
        Ok(Some(record).filter(|record| record.from <= height))
    }

    /// Whether a membership names this store.
    pub(crate) fn is_named_by(&self, membership: &StoredMembership) -> bool {
        membership.membership().get_node(&MemberId::of(self.identity.storage)).is_some()
    }

    /// Whether a membership has other voters than this store.
    pub(crate) fn others_vote_in(&self, membership: &StoredMembership) -> bool {
        let own = MemberId::of(self.identity.storage);
        membership.membership().voter_ids().any(|voter| voter != own)
    }

    /// Whether this member led in a term, as far as its last vote says.
    pub(crate) fn led_in(&self, term: Term) -> bool {
        let own = MemberId::of(self.identity.storage);
        let vote = self.log.lock().vote.map(VoteRecord::from);
        vote.is_some_and(|vote| vote.committed && vote.term == term.0 && vote.voted_for == own)
    }

    /// Writes down that this store belonged to its cluster once a membership names it.
    pub(crate) fn note_belonging(&self, membership: &StoredMembership, batch: &mut Batch) {
        if self.is_named_by(membership) {
            batch.put(Family::Meta, meta::BELONGED, vec![]);
        }
    }

    /// Makes durable what was written before: a head that a member goes on from (B13).
    pub(crate) async fn make_head_durable(&self) -> Result<(), StoreError> {
        let durable = !planted(Mutation::HeadWithoutSync);
        self.jobs.run(Kind::Other, Batch::default(), durable).await
    }
}

/// An open store. Clones are the same store; it closes with `close` or its last handle.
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
    /// Makes a store in a directory and opens it. Durable when it returns. One that was cut short is made anew.
    ///
    /// `storage` is its random identity; it is chosen by the caller and never changes.
    ///
    /// # Errors
    ///
    /// `AlreadyInitialised` when there is one; otherwise as `open`.
    pub fn create(options: OpenOptions, storage: Uuid) -> Result<Self, OpenError> {
        let path = &options.path;
        let failed = |error: std::io::Error| OpenError::Io(format!("{}: {error}", path.display()));
        std::fs::create_dir_all(path).map_err(failed)?;
        if Rocks::exists(path) {
            return Err(OpenError::AlreadyInitialised(path.clone()));
        }
        Rocks::begin(path).map_err(failed)?;
        let backend = open_rocks(path)?;
        identify(&backend, &options, storage)?;
        Rocks::finish(path).map_err(failed)?;
        Self::start(Arc::new(backend), options, true, STEPS, COMMAND_VERSION)
    }

    /// Opens the store in a directory. The boot counter is durable when it returns.
    ///
    /// # Errors
    ///
    /// `OpenError`, saying what to do.
    pub fn open(options: OpenOptions) -> Result<Self, OpenError> {
        if !Rocks::exists(&options.path) {
            return Err(OpenError::NotInitialised(options.path));
        }
        let backend = open_rocks(&options.path)?;
        Self::start(Arc::new(backend), options, true, STEPS, COMMAND_VERSION)
    }

    /// Makes a store on an in-memory disk and opens it. Durable when it returns.
    ///
    /// # Errors
    ///
    /// As `create`.
    pub fn create_in_memory(disk: &Disk, options: OpenOptions, storage: Uuid) -> Result<Self, OpenError> {
        let backend = disk.attach();
        if migrate::format(&backend)?.is_some() {
            return Err(OpenError::AlreadyInitialised(options.path));
        }
        identify(&backend, &options, storage)?;
        Self::start(Arc::new(backend), options, false, STEPS, COMMAND_VERSION)
    }

    /// Opens the store on an in-memory disk.
    ///
    /// # Errors
    ///
    /// As `open`.
    pub fn in_memory(disk: &Disk, options: OpenOptions) -> Result<Self, OpenError> {
        Self::in_memory_knowing(disk, options, COMMAND_VERSION)
    }

    /// As `in_memory`, as a version of baton that knows log entries up to this version: for
    /// simulations of rolling upgrades.
    ///
    /// # Errors
    ///
    /// As `open`.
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
        let identified = admit(&*backend, &options, steps)?;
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
        let turn = Mutex::default();
        let repair = tokio::sync::Mutex::default();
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
            turn,
            repair,
            known,
            cluster,
            taken_over: AtomicBool::default(),
            states: AtomicU64::default(),
            path,
        };
        Ok(Self { inner: Arc::new(inner) })
    }

    /// Whose store this is, and which of its lives.
    #[must_use]
    pub fn identity(&self) -> Identity {
        self.inner.identity.clone()
    }

    /// The cluster this store belongs to; `None` before it belongs to one.
    #[must_use]
    pub fn cluster(&self) -> Option<Uuid> {
        *self.inner.cluster.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// From now on this store belongs to a cluster, for ever. Durable when it returns.
    ///
    /// # Errors
    ///
    /// `Other` when it belongs to another one already; `Store` when the device fails.
    pub async fn join_cluster(&self, cluster: Uuid) -> Result<(), ClusterError> {
        match self.cluster() {
            Some(here) if here == cluster => Ok(()),
            Some(here) => Err(ClusterError::Other { here, asked: cluster }),
            None => Ok(self.enter_cluster(cluster, Batch::default()).await?),
        }
    }

    /// The cluster that this store makes, and belongs to for ever: a new one, or the one that it was making
    /// before a crash. Durable when it returns.
    ///
    /// # Errors
    ///
    /// `Given` when it belongs to a cluster that it did not make; `Store` when the device fails.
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

    /// Whether this store belongs to a cluster that it did not make.
    ///
    /// # Errors
    ///
    /// `StoreError` when the device fails.
    pub fn was_given(&self) -> Result<bool, StoreError> {
        let made = self.inner.backend.get(Family::Meta, meta::MADE_CLUSTER);
        Ok(self.inner.seen(made)?.is_none() && self.cluster().is_some())
    }

    async fn enter_cluster(&self, cluster: Uuid, mut batch: Batch) -> Result<(), StoreError> {
        batch.put(Family::Meta, meta::CLUSTER, encode(&cluster));
        self.inner.jobs.run(Kind::Other, batch, true).await?;
        *self.inner.cluster.lock().unwrap_or_else(PoisonError::into_inner) = Some(cluster);
        Ok(())
    }

    /// Waits until everything that was written so far is durable.
    ///
    /// # Errors
    ///
    /// `StoreError` when the device fails.
    pub async fn sync(&self) -> Result<(), StoreError> {
        self.inner.jobs.run(Kind::Other, Batch::default(), true).await
    }

    /// Whether what is applied covers this entry of the log. If so, it is durable when it returns.
    ///
    /// # Errors
    ///
    /// `StoreError` when the device fails.
    pub async fn rests_on(&self, id: LogId) -> Result<bool, StoreError> {
        let applied = self.inner.chain.read().unwrap_or_else(PoisonError::into_inner).applied.log;
        if applied.is_none_or(|applied| applied.index < id.index) {
            return Ok(false);
        }
        self.inner.make_head_durable().await?;
        Ok(true)
    }

    /// From now on behaves like a version of baton that knows log entries up to this version: for
    /// simulations of rolling upgrades.
    pub fn pretend_to_know(&self, version: u8) {
        self.inner.known.store(version, Ordering::Relaxed);
    }

    /// The newest version of log entries that can be applied here.
    #[must_use]
    pub fn known_command_version(&self) -> u8 {
        self.inner.known.load(Ordering::Relaxed)
    }

    /// openraft's log.
    #[must_use]
    pub fn log(&self) -> LogStore {
        LogStore::new(self.inner.clone())
    }

    /// The one way into the chain. `notify` is called after every batch that is applied, on
    /// the thread that applies; it must not block and must not call the writer.
    #[must_use]
    pub fn writer(&self, notify: Notify) -> Writer {
        Writer::new(self.inner.clone(), notify)
    }

    /// The writer's entrance for missing bodies, for who fetches them.
    #[must_use]
    pub fn filler(&self) -> Filler {
        Filler::new(self.writer(Box::new(|_| {})))
    }

    /// openraft's state machine, around a writer.
    #[must_use]
    pub fn state_machine(&self, notify: Notify) -> StateMachine {
        StateMachine::new(self.writer(notify))
    }

    /// The chain, for reading.
    #[must_use]
    pub fn reader(&self) -> Reader {
        Reader::new(self.inner.clone())
    }

    /// The queue of accepted transactions.
    #[must_use]
    pub fn queue(&self) -> QueueStore {
        QueueStore::new(self.inner.clone())
    }

    /// The key-value store underneath, for the families of the key-value engine. What fails there is a failure of
    /// this store.
    #[must_use]
    pub fn backend(&self) -> Arc<dyn Backend> {
        Arc::new(Reporting(self.inner.clone()))
    }

    /// Where a snapshot is put together before it becomes the state of the engine.
    #[must_use]
    pub fn staging(&self) -> Staging {
        Staging::new(self.inner.clone())
    }

    /// What the storage jobs are doing.
    #[must_use]
    pub fn stats(&self) -> Stats {
        self.inner.jobs.counters().view()
    }

    /// The first error of the store, if there was one. Every later change fails with it until
    /// the store is closed and opened again.
    #[must_use]
    pub fn trouble(&self) -> Option<StoreError> {
        self.inner.jobs.trouble()
    }

    /// Whether blocking work goes on threads of its own, or inline in a simulation.
    #[must_use]
    pub fn completion(&self) -> Completion {
        self.inner.jobs.completion()
    }

    /// Opens the store again in place after a failure: every handle works again, and sees what
    /// survived. No log store or state machine of before may be in use (stop Raft first).
    ///
    /// What was not synced before the failure may be gone; what is visible afterwards is durable.
    ///
    /// # Errors
    ///
    /// `OpenError` when the device still fails, or what it holds is damaged. Try again later.
    pub async fn reopen(&self) -> Result<(), OpenError> {
        let store = self.clone();
        match self.inner.jobs.completion() {
            Completion::Inline => store.reopen_now(),
            Completion::Thread => {
                let (sender, receiver) = tokio::sync::oneshot::channel();
                let thread = std::thread::Builder::new().name("reopen".into());
                let spawned = thread.spawn(move || {
                    // Whoever asked may have gone away.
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
        let _turn = inner.turn.lock().unwrap_or_else(PoisonError::into_inner);
        // What is asked of the store meanwhile fails before it reaches the device.
        inner.jobs.report(&StoreError::reopening());
        inner.backend.reopen(&|read| inner.expect_own(read))?;
        staging::recover(&*inner.backend)?;
        let chain = Chain::load(&*inner.backend, &inner.genesis)?;
        chain.expect_known(self.known_command_version())?;
        inner.log.reload(&*inner.backend)?;
        *inner.cluster.lock().unwrap_or_else(PoisonError::into_inner) = read_cluster(&*inner.backend)?;
        *inner.chain.write().unwrap_or_else(PoisonError::into_inner) = chain;
        inner.jobs.forgive();
        Ok(())
    }

    /// Bytes that are free for this process on the store's file system; `None` in memory.
    ///
    /// # Errors
    ///
    /// `Io` when the file system does not answer.
    pub fn free_space(&self) -> Result<Option<u64>, StoreError> {
        let Some(path) = &self.inner.path else { return Ok(None) };
        let stat = rustix::fs::statvfs(path)
            .map_err(|error| StoreError::Io(format!("{}: {error}", path.display())))?;
        Ok(Some(stat.f_bavail.saturating_mul(stat.f_frsize)))
    }

    /// Finishes and syncs what is queued, ends the storage thread and releases the lock of the
    /// directory. Blocks until then. Every later call on any handle fails.
    pub fn close(&self) {
        self.inner.jobs.close();
    }
}

/// The backend for who is outside of the store: its failures are reported, so that the store is opened again.
struct Reporting(Arc<Inner>);

impl Backend for Reporting {
    fn get(&self, family: Family, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.0.seen(self.0.backend.get(family, key))
    }

    fn get_many(&self, family: Family, keys: &[Bytes]) -> Result<Vec<Option<Bytes>>, StoreError> {
        self.0.seen(self.0.backend.get_many(family, keys))
    }

    fn scan(
        &self,
        family: Family,
        range: (Bound<&[u8]>, Bound<&[u8]>),
        direction: Direction,
        limit: usize,
    ) -> Result<Vec<(Bytes, Bytes)>, StoreError> {
        self.0.seen(self.0.backend.scan(family, range, direction, limit))
    }

    fn write(&self, mut batch: Batch) -> Result<(), StoreError> {
        if let Some(generation) = batch.only_in {
            if generation & !DEVICE != self.generation() & !DEVICE {
                return Err(StoreError::reopened());
            }
            batch.only_in = Some(generation & DEVICE);
        }
        self.0.seen(self.0.backend.write(batch))
    }

    fn sync(&self) -> Result<(), StoreError> {
        self.0.seen(self.0.backend.sync())
    }

    fn freeze(&self, read: &mut ReadView<'_>) -> Result<(), StoreError> {
        self.0.seen(self.0.backend.freeze(read))
    }

    /// Another one also when a snapshot took the place of the engine's state.
    fn generation(&self) -> u64 {
        self.0.states.load(Ordering::Relaxed) << DEVICE.count_ones() | self.0.backend.generation() & DEVICE
    }
}

/// The part of a generation that counts how often the device was opened again.
const DEVICE: u64 = u32::MAX as u64;

fn open_rocks(path: &Path) -> Result<Rocks, OpenError> {
    Rocks::open(path)
        .map_err(|error| if is_lock_error(&error) { OpenError::InUse(path.to_owned()) } else { error.into() })
}

/// Writes the identity of a new store.
fn identify(backend: &dyn Backend, options: &OpenOptions, storage: Uuid) -> Result<(), OpenError> {
    let mut batch = Batch::default();
    migrate::set_format(&mut batch, FORMAT);
    batch.put(
        Family::Meta,
        meta::IDENTITY,
        encode(&Identified { storage, genesis: options.genesis.clone() }),
    );
    backend.write(batch)?;
    Ok(backend.sync()?)
}

/// Checks that the store is one of ours, migrated, and of the wanted chain.
fn admit(backend: &dyn Backend, options: &OpenOptions, steps: &[Step]) -> Result<Identified, OpenError> {
    let format = migrate::format(backend)?.ok_or_else(|| OpenError::NotInitialised(options.path.clone()))?;
    if format > FORMAT {
        return Err(OpenError::NewerFormat { found: format, known: FORMAT });
    }
    migrate::migrate(backend, format, FORMAT, steps)?;
    let bytes = backend
        .get(Family::Meta, meta::IDENTITY)?
        .ok_or_else(|| OpenError::Damaged("the store has no identity".into()))?;
    let found: Identified = decode("identity", &bytes)?;
    let wanted = &options.genesis;
    if found.genesis.hash() != wanted.hash() || options.chain_id != found.genesis.chain_id {
        let name =
            |chain_id: &str, genesis: &Genesis| format!("chain {chain_id:?} (genesis {})", genesis.hash());
        return Err(OpenError::OtherChain {
            found: name(&found.genesis.chain_id, &found.genesis),
            wanted: name(&options.chain_id, wanted),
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
