//! A simulated node: real actors on a machine that can lose power. Also contains the final checks of the
//! stored chain.

mod claims;
pub(crate) mod scratch;
pub(crate) mod settings;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use actix::{Actor, Context, Handler, Recipient};
use baton_actors::consensus::raft;
use baton_actors::consensus::raft::transport::{NoTransport, Transport};
use baton_actors::execution::engine;
use baton_actors::execution::engine::Execution;
use baton_actors::leadership::tip_verifier;
use baton_actors::retention::archiver;
use baton_actors::signing::signer::audit::{Event, MemoryAudit};
use baton_actors::signing::signer::guard::{Guard, Progress};
use baton_actors::signing::signer::{self, MemoryGuard};
use baton_messages::chain::Signer;
use baton_messages::command::COMMAND_VERSION;
use baton_messages::genesis::Genesis;
use baton_messages::sequencer::{AwaitTx, Level, Outcome, Receipt, SubmitError, SubmitTxs};
use baton_messages::supervisor::{GetSupervisorView, IntegrityStop, SupervisorView};
use baton_messages::types::{DaHeight, Hash, Height, Member, Place, Timestamp, Tip, Tx};
use baton_ports::da::DaLayer;
use baton_ports::key::Key;
use baton_ports::signer::slot::ChainId;
use baton_ports::world::{Clock, World};
use baton_storage::memory::{Disk, Effect, EffectOutcome, Hook, Keep};
use baton_storage::raft_types::Vote;
use baton_storage::snapshots::MemoryFiles;
use baton_storage::{Completion, OpenError, OpenOptions, Reader, Snapshots, Stats, Store};
use baton_wiring::wiring::{self, Parts, Threads, Wiring};
use bytes::Bytes;
use parking_lot::Mutex;

use self::claims::Claims;
use crate::app::ChainApp;
use crate::client::{Ack, Oracle};
use crate::cluster::Executions;
use crate::da::{FakeDa, Ledger};
use crate::key::{KeyPlan, KeyService, Keys, SimKey, rotating};
use crate::net::SeenLives;
use crate::p2p_net::Peering;
use crate::power::Power;
use crate::rate::Rate;
use crate::run::SimClock;

/// All state that survives a crash: disks, guard, DA layer, audit log and the clients' records.
#[derive(Clone, Debug)]
pub struct Machine {
    /// The store's disk.
    pub disk: Disk,
    /// The disk of an engine that stores its state separately (see `FakeEngine`).
    pub engine_disk: Disk,
    /// The guard file.
    pub guard: MemoryGuard,
    /// Snapshot files of the engine's state.
    pub snapshots: MemoryFiles,
    /// The DA layer.
    pub ledger: Ledger,
    /// The audit log of every signature made on this machine.
    pub audit: MemoryAudit,
    /// The replies that clients have received.
    pub oracle: Oracle,
    /// The chain's genesis.
    pub genesis: Genesis,
    /// The app that executes the chain.
    pub app: ChainApp,
    /// The storage UUID, which identifies the store.
    pub storage: uuid::Uuid,
    /// The latest boot of each peer that this machine has seen.
    pub lives: SeenLives,
    /// The chain's keys.
    pub keys: Arc<Keys>,
    /// The machine's access to the keys.
    pub key_service: KeyService,
    seed: u64,
    key: SimKey,
    /// Shared by all machines of the chain.
    lookout: Arc<Mutex<Option<tip_verifier::Setup>>>,
    archiver: Arc<Mutex<Option<archiver::Setup>>>,
    ends_archive: Arc<Mutex<bool>>,
    prunes_headers: Arc<Mutex<bool>>,
    claims: Claims,
    /// The progress of the engine, during one boot in a cluster.
    pub(crate) executions: Option<Executions>,
}

impl Machine {
    /// Creates a machine for a new chain, with an empty store and a key derived from `seed`.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        let key = SimKey::of(seed);
        let genesis = Genesis {
            chain_id: "simulated".to_owned(),
            start_time: START,
            initial_height: Height(1),
            proposer_address: Signer::ed25519(&key.public()).address,
            da_start_height: DaHeight(1),
            da_epoch_forced_inclusion: 50,
        };
        Self {
            disk: Disk::new(),
            engine_disk: Disk::new(),
            guard: MemoryGuard::default(),
            snapshots: MemoryFiles::default(),
            ledger: Ledger::default(),
            audit: MemoryAudit::default(),
            oracle: Oracle::default(),
            keys: Arc::new(Keys::new(seed, KeyPlan::default(), &genesis)),
            key_service: KeyService::default(),
            genesis,
            app: ChainApp::default(),
            storage: uuid::Uuid::from_u64_pair(seed, 1),
            lives: SeenLives::default(),
            seed,
            key,
            lookout: Arc::new(Mutex::new(Some(settings::recommended().tip_verifier()))),
            archiver: Arc::default(),
            ends_archive: Arc::default(),
            prunes_headers: Arc::default(),
            claims: Claims::default(),
            executions: None,
        }
    }

    /// Makes the nodes of this chain trust their disks, from their next start on. No setting of the binary does that.
    pub fn omit_lookout(&self) {
        *self.lookout.lock() = None;
    }

    /// Sets whether the nodes of this chain confirm their tips, which they do by default, and sets `node.trust_tip`.
    /// Both apply from their next start on.
    pub fn confirm_tips(&self, is_enabled: bool, trusted_tip: &str) {
        let setup =
            tip_verifier::Setup { trusted_tip: trusted_tip.to_owned(), ..tip_verifier::Setup::default() };
        *self.lookout.lock() = is_enabled.then_some(setup);
    }

    /// Makes the chain's members write an archive from their next start on, and its full nodes read it.
    pub fn use_archive(&self, setup: archiver::Setup) {
        *self.archiver.lock() = Some(setup);
    }

    /// Removes the archive from the nodes of this chain, from their next start on. `is_ended` is `archive.ended`.
    pub fn drop_archive(&self, is_ended: bool) {
        *self.archiver.lock() = None;
        *self.ends_archive.lock() = is_ended;
    }

    /// Sets `node.prune_headers` for the nodes of this chain, from their next start on.
    pub fn prune_headers(&self) {
        *self.prunes_headers.lock() = true;
    }

    pub(crate) fn prunes_headers(&self) -> bool {
        *self.prunes_headers.lock()
    }

    pub(crate) fn archiver(&self) -> Option<archiver::Setup> {
        self.archiver.lock().clone()
    }

    /// Gives a new chain the keys of `plan`. Its genesis must be complete, because it determines the data key.
    pub fn plan_keys(&mut self, plan: KeyPlan) {
        self.keys = Arc::new(Keys::new(self.seed, plan, &self.genesis));
        self.ledger.expect_signers(self.keys.clone());
    }

    /// Opens the chain's engine on the node's store.
    ///
    /// # Panics
    ///
    /// Panics if the engine's state cannot be read.
    #[must_use]
    pub fn open_engine(&self, store: &Store) -> Box<dyn Execution> {
        rotating(self.app.open(store.backend()).expect("the app's state opens"), &self.keys)
    }

    /// Returns the identity of the first key that this machine holds.
    fn own_signer(&self) -> Signer {
        Signer::ed25519(&self.key_service.held(&self.keys)[0].public())
    }

    /// Creates another machine for the same chain. It has its own disks and guard, and shares the key, DA
    /// layer and clients.
    #[must_use]
    pub fn another(&self, number: usize) -> Self {
        let storage = uuid::Uuid::from_u64_pair(self.seed ^ ((number as u64 + 1) << 32), number as u64 + 1);
        Self {
            disk: Disk::new(),
            engine_disk: Disk::new(),
            guard: MemoryGuard::default(),
            snapshots: MemoryFiles::default(),
            audit: MemoryAudit::default(),
            storage,
            key_service: KeyService::default(),
            lives: SeenLives::default(),
            ..self.clone()
        }
    }

    /// Creates a duplicate of this machine that uses `disk`. It has the same storage UUID and a copy of the
    /// guard.
    #[must_use]
    pub fn twin(&self, disk: Disk) -> Self {
        let twin = Self {
            disk,
            engine_disk: Disk::new(),
            guard: MemoryGuard::default(),
            snapshots: MemoryFiles::default(),
            audit: MemoryAudit::default(),
            key_service: KeyService::default(),
            lives: SeenLives::default(),
            ..self.clone()
        };
        twin.guard.replace(self.guard.slots());
        twin
    }

    /// Returns this machine, connected to a different DA layer.
    #[must_use]
    pub fn beside(&self, ledger: Ledger) -> Self {
        Self { ledger, ..self.clone() }
    }

    /// Returns this machine after a disk loss: with empty disks and a new storage UUID. The guard file
    /// survives, because it is stored with the key.
    #[must_use]
    pub fn wiped(&self, times: u64) -> Self {
        let (first, second) = self.storage.as_u64_pair();
        let storage = uuid::Uuid::from_u64_pair((first << 16 >> 16) | (times << 48), second);
        let snapshots = MemoryFiles::default();
        Self { disk: Disk::new(), engine_disk: Disk::new(), snapshots, storage, ..self.clone() }
    }

    /// Crashes the store's disk. `keep` selects the unsynced writes that survive.
    pub fn lose_power(&self, keep: Keep) {
        self.disk.set_hook(None);
        self.disk.set_sync_wait(None);
        self.disk.crash(keep);
    }

    /// Returns the genesis proposer.
    #[must_use]
    pub fn signer(&self) -> Signer {
        Signer::ed25519(&self.key.public())
    }

    /// Returns the genesis proposer's key.
    #[must_use]
    pub const fn key(&self) -> &SimKey {
        &self.key
    }

    /// Signs `payload` with the chain's key, bypassing the guard.
    ///
    /// # Panics
    ///
    /// Panics if signing fails, which cannot happen with a `SimKey`.
    #[must_use]
    pub fn sign(&self, payload: &[u8]) -> Bytes {
        self.key.sign(payload).expect("a key in memory signs")
    }

    pub(crate) fn options(&self) -> OpenOptions {
        OpenOptions {
            path: PathBuf::from("memory"),
            chain_id: self.genesis.chain_id.clone(),
            genesis: self.genesis.clone(),
            completion: Completion::Inline,
        }
    }

    /// Opens the store, creating it if necessary.
    ///
    /// # Panics
    ///
    /// Panics if the store on disk is damaged or belongs to another chain.
    #[must_use]
    pub fn open(&self) -> Store {
        self.open_knowing(COMMAND_VERSION)
    }

    /// Like `open`, but acts as a release that supports log entries only up to `version`.
    ///
    /// # Panics
    ///
    /// Panics if the store on disk is damaged or belongs to another chain.
    #[must_use]
    pub fn open_knowing(&self, version: u8) -> Store {
        self.try_open(version).unwrap_or_else(|error| panic!("the store does not open again: {error}"))
    }

    /// Fallible version of `open_knowing`.
    ///
    /// # Errors
    ///
    /// Returns an error if the store on disk is damaged or belongs to another chain.
    pub fn try_open(&self, version: u8) -> Result<Store, OpenError> {
        match Store::in_memory_knowing(&self.disk, self.options(), version) {
            Err(OpenError::NotInitialised(_)) => {
                let store = Store::create_in_memory(&self.disk, self.options(), self.storage)?;
                store.pretend_to_know(version);
                Ok(store)
            }
            opened => opened,
        }
    }
}

/// Limit on how far a node's block timestamps can jump ahead when its wall clock jumps (hazard A19).
pub const MAX_CLOCK_DRIFT: Duration = Duration::from_secs(5);

/// Default size of the replay window, in blocks.
pub(crate) const REPLAY_WINDOW: usize = 500;
/// Default capacity of the queue, in transactions.
pub(crate) const QUEUE_TXS: usize = 1_000;
/// Capacity of the queue, in bytes.
pub(crate) const QUEUE_BYTES: usize = 1 << 20;

/// The genesis time of simulated chains.
pub(crate) const START: Timestamp = Timestamp(1_700_000_000_000_000_000);

/// A factory that creates an engine for a node's store.
pub type MakeEngine = Box<dyn Fn(&Store) -> Box<dyn Execution>>;

/// A callback that changes a node's wiring before the node starts.
pub type Adjust = Box<dyn Fn(&mut Wiring)>;

/// Snapshot chunk size in bytes. It is small so that even the tiny simulated states span several chunks.
pub(crate) const CHUNK: usize = 256;

/// Start-up options of a simulated node.
pub struct Plan {
    /// The machine to run on.
    pub machine: Machine,
    /// The machine's power switch.
    pub power: Power,
    /// Time between two blocks.
    pub block_time: Duration,
    /// Whether block production waits for transactions.
    pub lazy: bool,
    /// Maximum number of blocks waiting for DA.
    pub max_da_backlog: u64,
    /// Latency of each DA request.
    pub da_latency: Duration,
    /// Whether the node is disconnected from DA.
    pub da_cut: Arc<AtomicBool>,
    /// Initial offset of the wall clock from the genesis time, in nanoseconds.
    pub clock_offset: i64,
    /// Speed of the node's clocks.
    pub rate: Rate,
    /// An engine to use instead of the machine's app.
    pub execution: Option<MakeEngine>,
    /// Whether to run the reaper, which drains the app's own transaction pool.
    pub pool: bool,
    /// A callback that changes the wiring before the node starts.
    pub adjust: Option<Adjust>,
    /// The node's identity in a cluster. `None` for a single node.
    pub member: Option<Member>,
    /// How the node obtains its initial membership.
    pub bootstrap: raft::Bootstrap,
    /// The transport to other members.
    pub transport: Option<Arc<dyn Transport>>,
    /// Number of log entries between Raft snapshots.
    pub snapshot_after: u64,
    /// Number of log entries that are kept after a Raft snapshot has covered them.
    pub keep_entries: u64,
    /// Whether the node is a witness, which has no engine, key or DA connection.
    pub witness: bool,
    /// Whether transactions can be forced through DA.
    pub forced: bool,
    /// Size of the replay window, in blocks.
    pub replay_window: usize,
    /// Capacity of the queue, in transactions.
    pub queue_txs: usize,
    /// The node's identity and seed peers in the simulated network, if it runs a peer-to-peer actor.
    pub peering: Option<Peering>,
    /// Number of blocks between snapshots of the engine's state. With `None`, snapshots are neither taken nor
    /// served.
    pub snapshots_every: Option<u64>,
    /// Number of recent blocks to keep. `None` keeps all blocks.
    pub keep_blocks: Option<u64>,
}

impl Default for Plan {
    fn default() -> Self {
        Self::on(Machine::new(1), Power::default())
    }
}

impl Plan {
    /// Returns the default plan for `machine`.
    #[must_use]
    pub fn on(machine: Machine, power: Power) -> Self {
        Self {
            machine,
            power,
            block_time: Duration::from_millis(100),
            lazy: false,
            max_da_backlog: 100,
            da_latency: Duration::from_millis(20),
            da_cut: Arc::default(),
            clock_offset: 0,
            rate: Rate::default(),
            execution: None,
            pool: false,
            adjust: None,
            member: None,
            bootstrap: raft::Bootstrap::Sole,
            transport: None,
            snapshot_after: 50,
            keep_entries: 20,
            witness: false,
            forced: false,
            replay_window: REPLAY_WINDOW,
            queue_txs: QUEUE_TXS,
            peering: None,
            snapshots_every: None,
            keep_blocks: None,
        }
    }
}

/// Records the reasons of integrity stops, which require manual intervention.
struct AlarmRecorder(Rc<std::cell::RefCell<Vec<String>>>, Power);

impl Actor for AlarmRecorder {
    type Context = Context<Self>;
}

impl Handler<IntegrityStop> for AlarmRecorder {
    type Result = ();

    fn handle(&mut self, message: IntegrityStop, _: &mut Context<Self>) {
        self.0.borrow_mut().push(message.reason);
        self.1.touch();
    }
}

/// A running node.
pub struct Node {
    wired: wiring::Node,
    machine: Machine,
    power: Power,
    alarms: Rc<std::cell::RefCell<Vec<String>>>,
    announced: std::cell::RefCell<Vec<String>>,
    clock: SimClock,
    store: Store,
}

impl Node {
    /// Starts a node, which runs until the simulation ends.
    #[must_use]
    pub fn start(plan: &Plan) -> Self {
        let store = plan.machine.open();
        Self::start_over(plan, store)
    }

    /// Starts a node on its machine's store, which is already open.
    #[must_use]
    pub fn start_over(plan: &Plan, store: Store) -> Self {
        let machine = plan.machine.clone();
        let switch = plan.power.clone();
        machine.disk.set_hook(Some(hook(&switch)));
        let clock =
            SimClock::showing(Timestamp(START.0.saturating_add_signed(plan.clock_offset))).at(plan.rate);
        let alarms: Rc<std::cell::RefCell<Vec<String>>> = Rc::default();
        let integrity_stop: Recipient<IntegrityStop> =
            AlarmRecorder(alarms.clone(), plan.power.clone()).start().recipient();
        let parts = parts(plan, &machine, &store, &clock);
        let options = settings::options(plan);
        let settings = plan.rate.settings(settings::derive(&options, plan, &store));
        let mut wiring = Wiring::new(settings, parts, integrity_stop);
        options.apply(&mut wiring);
        wiring.tip_verifier = machine.lookout.lock().clone();
        wiring.ends_archive = *machine.ends_archive.lock();
        wiring.archiver = machine.archiver();
        wiring.scratch = Some(Arc::new(scratch::MemoryScratch::beside(&machine)));
        if let Some(adjust) = &plan.adjust {
            adjust(&mut wiring);
        }
        if wiring.parts.execution.is_none() {
            wiring.archiver = None;
        }
        if let Some(setup) = &mut wiring.archiver {
            setup.archive =
                machine.claims.watch(setup.archive.clone(), clock.clone(), machine.executions.clone());
        }
        let announced = std::cell::RefCell::default();
        let wired = wiring.start();
        Self { wired, machine, power: plan.power.clone(), alarms, announced, clock, store }
    }

    /// Returns the stored Raft vote.
    #[must_use]
    pub fn vote(&self) -> Option<Vote> {
        self.store.log().vote()
    }

    /// Returns the store's statistics.
    #[must_use]
    pub fn stats(&self) -> Stats {
        self.store.stats()
    }

    /// Returns the store's current error, if any.
    #[must_use]
    pub fn trouble(&self) -> Option<String> {
        self.store.trouble().map(|trouble| trouble.to_string())
    }

    /// Returns the last purged log index.
    #[must_use]
    pub fn purged(&self) -> u64 {
        self.store.log().newest_within(0).0
    }

    #[must_use]
    pub const fn store(&self) -> &Store {
        &self.store
    }

    /// Makes the node support log entries up to `version`, regardless of the version that the node has
    /// reported to the other members.
    pub fn pretend_to_know(&self, version: u8) {
        self.store.pretend_to_know(version);
    }

    /// Marks integrity stops whose reason contains `words` as expected.
    pub fn announce_alarm(&self, words: &str) {
        self.announced.borrow_mut().push(words.to_owned());
    }

    /// Returns the texts passed to `announce_alarm`.
    #[must_use]
    pub fn announced_alarms(&self) -> Vec<String> {
        self.announced.borrow().clone()
    }

    /// Returns the ports of the node's actors.
    #[must_use]
    pub const fn ports(&self) -> &wiring::Node {
        &self.wired
    }

    /// Returns a reader for the node's chain.
    #[must_use]
    pub const fn reader(&self) -> &Reader {
        &self.wired.reader
    }

    #[must_use]
    pub fn tip(&self) -> Tip {
        self.wired.reader.tip()
    }

    #[must_use]
    pub const fn clock(&self) -> &SimClock {
        &self.clock
    }

    /// Returns the reasons of the node's integrity stops.
    #[must_use]
    pub fn alarms(&self) -> Vec<String> {
        self.alarms.borrow().clone()
    }

    /// Returns the supervisor's current state.
    ///
    /// # Panics
    ///
    /// Panics if the supervisor does not reply.
    pub async fn supervisor(&self) -> SupervisorView {
        self.wired.supervisor.send(GetSupervisorView).await.expect("the supervisor answers in every state")
    }

    /// Submits a transaction and waits until it is *accepted*.
    ///
    /// # Errors
    ///
    /// Returns an error if the sequencer refuses the transaction or does not reply within ten seconds.
    pub async fn submit(&self, text: &str) -> Result<Hash, SubmitError> {
        let tx = Tx(Bytes::copy_from_slice(text.as_bytes()));
        self.machine.oracle.attempt(&tx);
        let submit = self.wired.sequencer.submit_txs.send(SubmitTxs { txs: vec![tx.clone()] });
        let reply = submit.timeout(Duration::from_secs(10)).await;
        let receipts = reply.map_err(|error| SubmitError::NotReady(error.to_string()))??;
        if !self.power.is_off() {
            match receipts[..] {
                [Receipt::Queued(_)] => self.machine.oracle.told(&tx, Ack::Accepted),
                [Receipt::InChain(_, place)] => self.machine.oracle.told(&tx, Ack::Committed(place)),
                _ => panic!("one transaction, {} receipts", receipts.len()),
            }
        }
        Ok(tx.hash())
    }

    /// Submits a transaction like a client that repeats it while the node is not ready, as after a start.
    ///
    /// # Errors
    ///
    /// Returns the last refusal after ten seconds, and any other error at once.
    pub async fn submit_when_ready(&self, text: &str) -> Result<Hash, SubmitError> {
        let deadline = tokio::time::Instant::now() + Duration::from_secs(10);
        loop {
            match self.submit(text).await {
                Err(SubmitError::NotReady(_)) if tokio::time::Instant::now() < deadline => {}
                outcome => return outcome,
            }
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    }

    /// Submits a transaction and waits until it reaches `level`. Returns `None` on an error or a timeout.
    pub async fn submit_and_wait(&self, text: &str, level: Level) -> Option<Outcome> {
        let hash = self.submit(text).await.ok()?;
        let wait = self.wired.sequencer.await_tx.send(AwaitTx { hash, level });
        let outcome = wait.timeout(Duration::from_secs(30)).await.ok()?.ok()?;
        if !self.power.is_off() {
            let tx = Tx(Bytes::copy_from_slice(text.as_bytes()));
            self.machine.oracle.told(&tx, Ack::Committed(outcome.place));
        }
        Some(outcome)
    }

    /// Waits until `holds` returns `true`. Returns `false` if the power fails first.
    ///
    /// # Panics
    ///
    /// Panics after ten minutes of virtual time.
    pub async fn until(&self, what: &str, mut holds: impl FnMut(&Self) -> bool) -> bool {
        for _ in 0..600_000 {
            if self.power.is_off() {
                return false;
            }
            if holds(self) {
                return true;
            }
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        panic!("no progress: waited ten minutes for {what}; {:?}, {:?}", self.tip(), self.supervisor().await);
    }

    /// Waits until the tip reaches `height`. Returns `false` if the power fails first.
    pub async fn reach(&self, height: u64) -> bool {
        self.until("a height", |node| node.tip().height >= Height(height)).await
    }

    /// Waits until all blocks up to the current tip are recorded as included. Returns `false` if the power
    /// fails first.
    pub async fn drain(&self) -> bool {
        let height = self.tip().height;
        self.until("inclusion on DA", |node| node.reader().da_progress().included >= height).await
    }
}

/// Returns a disk hook that passes every disk effect through the power switch.
pub(crate) fn hook(power: &Power) -> Hook {
    let switch = power.clone();
    Arc::new(move |effect| {
        let name = match effect {
            Effect::BeforeWrite => "disk.write",
            Effect::AfterWrite => "disk.written",
            Effect::BeforeSync => "disk.sync",
            Effect::AfterSync => "disk.synced",
        };
        match (switch.failure(name), switch.effect(name)) {
            (_, false) => EffectOutcome::PowerOff,
            (Some(error), true) => EffectOutcome::Fail(error),
            (None, true) => EffectOutcome::Continue,
        }
    })
}

fn parts(plan: &Plan, machine: &Machine, store: &Store, clock: &SimClock) -> Parts {
    let execution: Box<dyn Execution> = match &plan.execution {
        Some(make) => make(store),
        None => machine.open_engine(store),
    };
    let execution = SendOnSameThread(execution);
    Parts {
        world: World::bounded(Arc::new(clock.clone()), machine.seed, MAX_CLOCK_DRIFT),
        store: store.clone(),
        transport: plan.transport.clone().unwrap_or_else(|| Arc::new(NoTransport)),
        execution: (!plan.witness)
            .then(|| -> wiring::Make<Box<dyn Execution>> { Box::new(move || execution.take()) }),
        da: (!plan.witness).then(|| -> Rc<dyn DaLayer> {
            let da = FakeDa::new(machine.ledger.clone(), plan.power.clone(), plan.da_latency);
            Rc::new(da.by(machine.storage).over(plan.da_cut.clone()))
        }),
        signer: (!plan.witness).then(|| signer_parts(&plan.power, machine, clock)),
        progress: Progress { last_block: store.reader().tip().height, last_signed: None },
        threads: Threads::Shared,
        p2p: plan.peering.as_ref().map(Peering::join),
        snapshots: plan.snapshots_every.filter(|_| !plan.witness).map(|every| {
            let files = Arc::new(machine.snapshots.clone());
            let snapshots = Snapshots::open(files, machine.genesis.hash(), 2).expect("memory can be read");
            let snapshots = snapshots.in_chunks_of(CHUNK).with_newest_held(plan.keep_blocks.is_some());
            engine::SnapshotPlan::new(snapshots, store.clone(), machine.own_signer(), every)
        }),
    }
}

/// Returns the signer's key, guard and audit log for a machine.
pub(crate) fn signer_parts(power: &Power, machine: &Machine, clock: &SimClock) -> signer::Parts {
    let mut keys = machine.key_service.open(&machine.keys, power);
    let (power, now) = (power.clone(), clock.clone());
    let effects: signer::Effects = Arc::new(move |name| power.effect(name));
    signer::Parts {
        key: keys.remove(0),
        other_keys: keys,
        guard: Box::new(machine.guard.restart(effects)),
        audit: Box::new(machine.audit.clone()),
        now: Arc::new(move || now.now()),
        metrics: signer::Metrics::default(),
    }
}

/// Marks an engine as `Send`. The wiring requires this bound, although a simulation creates and uses the
/// engine on one thread.
pub(crate) struct SendOnSameThread(pub(crate) Box<dyn Execution>);

#[allow(unsafe_code)]
// SAFETY: with `Threads::Shared`, the wiring calls the engine's factory on the thread that created the
// factory.
unsafe impl Send for SendOnSameThread {}

impl SendOnSameThread {
    pub(crate) fn take(self) -> Box<dyn Execution> {
        self.0
    }
}

/// Checks a machine at the end of a run:
///
/// - The chain has no gaps.
/// - Every acknowledged transaction is in the chain exactly once.
/// - DA matches the store.
/// - At most one header was signed per height.
/// - The guard is not behind the last signature.
///
/// # Panics
///
/// Panics if a promise is broken.
pub fn check_chain(machine: &Machine) {
    check_chains(std::slice::from_ref(machine), std::slice::from_ref(&machine.audit));
}

/// Like `check_chain`, but for all machines of a cluster.
///
/// The machines must have the same block at every common height, and must not have signed conflicting
/// headers. `audits` holds the audit logs of all members, including former members.
///
/// # Panics
///
/// Panics if a promise is broken.
pub fn check_chains(machines: &[Machine], audits: &[MemoryAudit]) {
    let machines: Vec<_> = machines.iter().map(|machine| (machine.clone(), true)).collect();
    check_machines(&machines, audits, &StoredChain::default());
}

/// Like [`check_chains`]. Each machine comes with a flag that is set if its guard is to be checked.
///
/// `observed` supplies the blocks that the machines have pruned.
pub(crate) fn check_machines(machines: &[(Machine, bool)], audits: &[MemoryAudit], observed: &StoredChain) {
    let mut signed: BTreeMap<Height, Hash> = BTreeMap::new();
    for line in audits.iter().flat_map(MemoryAudit::lines) {
        if let Event::Signed { height, hash, .. } | Event::SignedAgain { height, hash } = line.event {
            let before = signed.insert(height, hash);
            assert!(before.is_none_or(|before| before == hash), "I1: two headers of height {height} signed");
        }
    }
    let mut chains: Vec<StoredChain> = vec![];
    for (machine, _) in machines {
        machine.disk.set_hook(None);
        chains.push(check_one(machine).with_older_blocks(observed));
    }
    // The longest chain is complete. The other machines may hold only a part of it.
    let Some(longest) = chains.iter().max_by_key(|stored| stored.hashes.len()) else { return };
    for ((machine, has_guard), stored) in machines.iter().zip(&chains) {
        for (height, hash) in &stored.hashes {
            let whole = longest.hashes.get(height);
            assert!(whole.is_none_or(|whole| whole == hash), "I2: two blocks at height {height}");
        }
        if *has_guard {
            check_guard(machine, &longest.hashes);
        }
    }
    for (height, hash) in &signed {
        let committed = longest.hashes.get(height);
        assert_eq!(committed, Some(hash), "P2: a header was signed that is not committed");
    }
    let (machine, _) = &machines[0];
    machine.oracle.check(&longest.places);
    for (height, hash) in machine.ledger.headers() {
        assert_eq!(longest.hashes.get(&height), Some(&hash), "P7: DA holds a header the chain does not");
        assert!(signed.contains_key(&height), "P7: DA holds a header nobody signed");
    }
}

/// The block hashes and transaction positions in one machine's store.
#[derive(Default)]
pub(crate) struct StoredChain {
    pub(crate) hashes: BTreeMap<Height, Hash>,
    pub(crate) places: BTreeMap<Hash, Vec<Place>>,
}

impl StoredChain {
    /// Adds the blocks of `other` that precede this chain's first one.
    fn with_older_blocks(mut self, other: &Self) -> Self {
        let Some(&first) = self.hashes.keys().next() else { return self };
        self.hashes.extend(other.hashes.range(..first));
        for (hash, places) in &other.places {
            for place in places.iter().rev().filter(|place| place.height < first) {
                self.places.entry(*hash).or_default().insert(0, *place);
            }
        }
        self
    }
}

/// Checks one machine's chain and compares it with DA. If the member was restored from a snapshot, the blocks
/// before the snapshot are skipped.
fn check_one(machine: &Machine) -> StoredChain {
    // Accept log entries of any version.
    let reader = machine.open_knowing(u8::MAX).reader();
    let tip = reader.tip().height;
    let first = reader.first_height_with_body();
    let mut places: BTreeMap<Hash, Vec<Place>> = BTreeMap::new();
    let mut hashes: BTreeMap<Height, Hash> = BTreeMap::new();
    let mut parent: Option<Arc<baton_messages::chain::Block>> = None;
    for height in first.0.max(1)..=tip.0 {
        let height = Height(height);
        let block = reader.block(height).expect("readable").expect("P1: heights have no gap");
        assert_eq!(block.height(), height);
        if let Some(parent) = &parent {
            assert_eq!(block.header().last_header_hash, parent.hash().to_bytes(), "I6: the parent is linked");
            assert!(block.header().time > parent.header().time, "I6: time rises");
        }
        for (index, tx) in block.txs().iter().enumerate() {
            let index = u32::try_from(index).expect("small");
            let place = Place { height, index, header_hash: block.hash() };
            places.entry(tx.hash()).or_default().push(place);
        }
        if *machine.keys.plan() != KeyPlan::default()
            && let Ok(Some(signed)) = reader.signed_header(height, &machine.keys.proposer_at(height))
        {
            machine.keys.check_header(&signed, "in a member's store");
        }
        hashes.insert(height, block.hash());
        parent = Some(block);
    }
    let on_da = machine.ledger.data();
    for height in first.0.max(1)..=reader.da_progress().included.0 {
        let height = Height(height);
        assert!(machine.ledger.headers().contains_key(&height), "P7: header {height} is not on DA");
        let block = reader.block(height).expect("readable").expect("there");
        let data = on_da.get(&height).map(|signed| &signed.data);
        assert_eq!(data.is_some(), !block.txs().is_empty(), "P7: data of {height} on DA");
        assert!(data.is_none_or(|data| data == block.data()), "P7: DA holds other data of {height}");
    }
    StoredChain { hashes, places }
}

/// Checks that the guard is at or above this machine's last signature, and that it records a header of the
/// chain.
fn check_guard(machine: &Machine, hashes: &BTreeMap<Height, Hash>) {
    let own = machine.audit.lines().into_iter().filter_map(|line| match line.event {
        Event::Signed { height, .. } => Some(height),
        _ => None,
    });
    let Some(last) = own.max() else { return };
    let chain = ChainId { name: machine.genesis.chain_id.clone(), genesis: machine.genesis.hash() };
    let guard = Guard::open(&machine.guard.slots(), &chain).expect("the guard is readable");
    let (height, hash) = guard.and_then(|guard| guard.guarded()).expect("P2: signed without a guard");
    assert!(height >= last, "P2: the guard is at {height}, but {last} was signed");
    assert_eq!(hashes.get(&height), Some(&hash), "P2: the guard holds a header that is not in the chain");
}
