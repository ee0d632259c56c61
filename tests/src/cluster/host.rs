//! One machine of a simulated cluster. A host persists across the restarts of its node.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use actix::Addr;
use baton_actors::consensus::raft::Bootstrap;
use baton_actors::leadership::supervisor::ByPart;
use baton_messages::command::COMMAND_VERSION;
use baton_messages::engine::EngineError;
use baton_messages::reason::Kind;
use baton_messages::types::{Member, MemberId, Tip};
use baton_ports::signer::slot::Slots;
use baton_ports::world::World;
use baton_storage::memory::Disk;
use baton_storage::raft_types::Vote;
use baton_storage::{OpenError, Store};
use baton_wiring::wiring::{Metrics, Wiring};
use futures::future::LocalBoxFuture;
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::faults::FIRST_GUEST;
use super::gate::SyncGate;
use super::observe::{Delays, Executions, Observers, adjust_history};
use super::relay::{HoldBack, Relay};
use super::{ClusterPlan, Way, member, name, readers, tcp};
use crate::engine::{FakeEngine, Script};
use crate::history::Port;
use crate::net::Net;
use crate::node::{Machine, Node, Plan, START};
use crate::p2p_net::Peering;
use crate::power::{Power, Touched};
use crate::rate::Rate;
use crate::run::SimClock;

/// A task to run on a node.
pub(super) type Job = Box<dyn FnOnce(Rc<Node>) -> LocalBoxFuture<'static, ()>>;

pub(crate) struct Host {
    index: usize,
    machine: RefCell<Machine>,
    bootstrap: Bootstrap,
    net: Net,
    plan: ClusterPlan,
    power: RefCell<Power>,
    node: RefCell<Option<Rc<Node>>>,
    jobs: RefCell<Option<mpsc::UnboundedSender<Job>>>,
    /// The jobs that were sent since the start, until the node's task first runs.
    early_jobs: RefCell<Option<mpsc::UnboundedReceiver<Job>>>,
    registered: Cell<bool>,
    up: Cell<bool>,
    /// The last known tip.
    last: Cell<Tip>,
    wiped: Cell<u64>,
    /// The newest command version that the node supports. `None` selects the version of this build.
    command_version: Cell<Option<u8>>,
    /// The cluster's creation time, if the hosts share one clock.
    started: Option<Instant>,
    touched: Touched,
    /// Controls the duration of disk syncs.
    gate: SyncGate,
    /// Injects faults into the engine, if `ClusterPlan::observed` is set.
    script: Script,
    /// Whether the connection to DA is cut.
    da_cut: Arc<AtomicBool>,
    /// Offset of the wall clock, in nanoseconds.
    skew: Cell<i64>,
    /// Whether the wall clock has been corrected and no longer drifts.
    disciplined: Cell<bool>,
    /// The metrics of the current boot.
    metrics: RefCell<Option<Rc<Metrics>>>,
    /// The progress of the engine, whichever engine is wired in.
    executions: Executions,
    delays: Delays,
    /// Whether the node uses the built-in sequencer, which keeps its queue in the store.
    uses_stored_queue: Cell<bool>,
    /// Number of blocks in the node's replay window. A test may have changed the number from the plan's
    /// value.
    replay_window: Cell<u64>,
    /// Number of clients that wait for an outcome in this boot.
    open_waits: RefCell<Rc<Cell<usize>>>,
    /// The relay that can delay Raft's leadership notifications to the supervisor.
    relay: Rc<RefCell<Option<Addr<Relay>>>>,
    starts: Cell<u64>,
    /// Number of audit lines that earlier boots have written.
    audited_before: Cell<usize>,
    /// Number of damaged records that earlier boots have read.
    damage_before: Cell<u64>,
    /// The store's boot counter at the most recent start.
    boot: Cell<u64>,
    /// Whether the store may be damaged. If so, the checks allow the node to refuse to start, or to require
    /// manual intervention.
    damage_expected: Cell<bool>,
    refused_to_start: Cell<bool>,
    /// A copy of the disk from before the current boot.
    image: RefCell<Option<Disk>>,
    /// The index of another node whose name this node uses.
    named_as: Option<usize>,
    /// Whether the node starts as a standalone node.
    standalone: Cell<bool>,
}

impl Host {
    pub(super) fn new(
        index: usize,
        machine: Machine,
        bootstrap: Bootstrap,
        net: Net,
        plan: ClusterPlan,
        started: Option<Instant>,
        touched: Touched,
    ) -> Self {
        let gate = SyncGate::new(machine.storage.as_u64_pair().0, plan.fsync);
        let command_version = Cell::new(plan.command_versions.get(&index).copied());
        Self {
            index,
            machine: RefCell::new(machine),
            bootstrap,
            net,
            plan,
            power: RefCell::default(),
            node: RefCell::default(),
            jobs: RefCell::default(),
            early_jobs: RefCell::default(),
            registered: Cell::new(false),
            up: Cell::new(false),
            last: Cell::default(),
            wiped: Cell::new(0),
            command_version,
            started,
            touched,
            gate,
            script: Script::default(),
            da_cut: Arc::default(),
            skew: Cell::new(0),
            disciplined: Cell::new(false),
            metrics: RefCell::default(),
            executions: Executions::default(),
            delays: Delays::default(),
            uses_stored_queue: Cell::new(true),
            replay_window: Cell::new(0),
            open_waits: RefCell::default(),
            relay: Rc::default(),
            starts: Cell::new(0),
            audited_before: Cell::new(0),
            damage_before: Cell::new(0),
            boot: Cell::new(0),
            damage_expected: Cell::new(false),
            refused_to_start: Cell::new(false),
            image: RefCell::default(),
            named_as: None,
            standalone: Cell::new(false),
        }
    }

    /// Sets whether the node starts as a standalone node, with the default name and no cluster address.
    pub(super) fn set_standalone(&self, standalone: bool) {
        self.standalone.set(standalone);
    }

    /// Makes this host use the name of the node `index`.
    pub(super) fn named_as(self, index: usize) -> Self {
        Self { named_as: Some(index), ..self }
    }

    /// Returns a copy of the disk from before the current boot.
    pub(crate) fn image(&self) -> Option<Disk> {
        self.image.borrow().as_ref().map(Disk::copy)
    }

    /// Returns the virtual time since the cluster was created. Must be called inside the host's runtime.
    fn elapsed(&self) -> Duration {
        match self.started {
            Some(started) => started.elapsed(),
            None => turmoil::sim_elapsed().unwrap_or_default(),
        }
    }

    pub(crate) const fn index(&self) -> usize {
        self.index
    }

    pub(crate) fn machine(&self) -> Machine {
        self.machine.borrow().clone()
    }

    pub(crate) fn power(&self) -> Power {
        self.power.borrow().clone()
    }

    pub(super) fn registered(&self) -> bool {
        self.registered.replace(true)
    }

    pub(crate) fn is_up(&self) -> bool {
        self.up.get()
    }

    pub(crate) fn node(&self) -> Option<Rc<Node>> {
        self.node.borrow().clone()
    }

    pub(crate) fn id(&self) -> MemberId {
        MemberId::of(self.machine.borrow().storage)
    }

    pub(crate) fn vote(&self) -> Option<Vote> {
        self.node.borrow().as_ref()?.vote()
    }

    pub(crate) fn tip(&self) -> Tip {
        if let Some(node) = &*self.node.borrow() {
            self.last.set(node.tip());
        }
        self.last.get()
    }

    /// Prepares the host for the next boot.
    pub(super) fn prepare(&self, power: Power) {
        *self.power.borrow_mut() = power.watched(&self.touched);
        if self.plan.observed {
            *self.image.borrow_mut() = Some(self.machine.borrow().disk.copy());
        }
        let (jobs, waiting) = mpsc::unbounded_channel();
        *self.jobs.borrow_mut() = Some(jobs);
        *self.early_jobs.borrow_mut() = Some(waiting);
        self.up.set(true);
    }

    /// Marks the node as stopped, and drops the handles of its boot. Also cuts the power, so that the boot
    /// can no longer write or sign anything.
    pub(super) fn ended(&self) {
        let _ = self.tip();
        self.report_drops();
        self.power.borrow().cut();
        self.up.set(false);
        *self.node.borrow_mut() = None;
        *self.jobs.borrow_mut() = None;
        *self.metrics.borrow_mut() = None;
        self.open_waits.take();
    }

    /// Returns whether the chain's app has a pool.
    pub(super) fn has_pools(&self) -> bool {
        self.plan.pools.is_some()
    }

    /// Brings the oracle up to date with the transactions that the node's pool has dropped.
    pub(super) fn report_drops(&self) {
        if let Some(pools) = &self.plan.pools {
            pools.report_drops(self.index);
        }
    }

    pub(super) fn storage(&self) -> uuid::Uuid {
        self.machine.borrow().storage
    }

    pub(super) fn with_machine<T>(&self, look: impl FnOnce(&Machine) -> T) -> T {
        look(&self.machine.borrow())
    }

    pub(super) const fn gate(&self) -> &SyncGate {
        &self.gate
    }

    pub(super) const fn script(&self) -> &Script {
        &self.script
    }

    /// Cuts or restores the connection to DA.
    pub(super) fn cut_da(&self, cut: bool) {
        self.da_cut.store(cut, Ordering::Relaxed);
    }

    pub(crate) fn metrics(&self) -> Option<Rc<Metrics>> {
        self.metrics.borrow().clone()
    }

    /// Returns whether the node runs, and its supervisor reports this reason, which must not be a warning.
    pub(crate) fn has_reason(&self, kind: Kind) -> bool {
        self.metrics().is_some_and(|metrics| {
            metrics
                .supervisor
                .ineligible
                .get(&ByPart { part: kind.name() })
                .is_some_and(|gauge| gauge.get() != 0)
        })
    }

    pub(crate) const fn executions(&self) -> &Executions {
        &self.executions
    }

    /// Returns whether the node's signer uses the guard file of the simulated machine. A test may replace the
    /// signer with one that keeps its guard elsewhere.
    pub(super) fn uses_machine_guard(&self) -> bool {
        self.plan.adjust.is_none() || self.machine.borrow().guard.slots() != Slots::Missing
    }

    /// Returns whether this node contacts `address` to join its cluster.
    pub(crate) fn has_contact(&self, address: &str) -> bool {
        match &self.bootstrap {
            Bootstrap::Peers(peers) => peers.iter().any(|peer| peer.address == address),
            Bootstrap::Join(addresses) => addresses.iter().any(|contact| contact == address),
            Bootstrap::Sole => false,
        }
    }

    pub(super) fn replay_window(&self) -> u64 {
        self.replay_window.get()
    }

    pub(super) fn uses_stored_queue(&self) -> bool {
        self.uses_stored_queue.get()
    }

    /// Returns the counter of clients that wait for an outcome in this boot.
    pub(crate) fn open_waits(&self) -> Rc<Cell<usize>> {
        self.open_waits.borrow().clone()
    }

    /// Delays the replies of a port from now on. Works only if `ClusterPlan::delays_replies` is set.
    pub(crate) fn delay(&self, port: Port, by: Duration) {
        self.delays.of(port).set(by);
    }

    pub(super) fn boot(&self) -> u64 {
        self.boot.get()
    }

    pub(super) fn expect_damage(&self, expected: bool) {
        self.damage_expected.set(expected);
        self.refused_to_start.set(false);
        if let Some(node) = self.node().filter(|_| expected) {
            announce_damage(&node);
        }
    }

    pub(super) fn refused_to_start(&self) -> bool {
        self.refused_to_start.get()
    }

    /// Returns the number of times that the node was started.
    pub(crate) fn starts(&self) -> u64 {
        self.starts.get()
    }

    /// Returns the number of audit lines that earlier boots have written.
    pub(super) fn audited_before(&self) -> usize {
        self.audited_before.get()
    }

    /// Returns whether the node has read a damaged record since its most recent start.
    pub(crate) fn has_read_damage(&self) -> bool {
        self.machine().disk.damage_seen() > self.damage_before.get()
    }

    pub(super) const fn vote_store(&self) -> Option<&crate::vote_store::FakeVoteStore> {
        self.plan.vote_store.as_ref()
    }

    pub(crate) fn is_witness(&self) -> bool {
        self.plan.witness == Some(self.index)
    }

    /// Returns the node's peer-to-peer settings. Witnesses and guests (machines that are not members) have
    /// none.
    fn peering(&self) -> Option<Peering> {
        let net = self.plan.p2p.clone().filter(|_| !self.is_witness())?;
        let Bootstrap::Peers(members) = &self.bootstrap else {
            // Dial all nodes with a lower index. A node that founds the cluster alone therefore dials no
            // peer.
            let dials = (0..self.index).map(name).collect();
            return (self.index < FIRST_GUEST).then(|| Peering { net, id: name(self.index), dials });
        };
        let others = members.iter().map(|member| member.name.clone());
        let dials = others.filter(|other| *other != name(self.index)).collect();
        Some(Peering { net, id: name(self.index), dials })
    }

    /// Shifts the wall clock. The offset persists across restarts.
    pub(super) fn jump(&self, nanoseconds: i64) {
        self.skew.set(self.skew.get().saturating_add(nanoseconds));
        if let Some(node) = self.node() {
            node.clock().jump(nanoseconds);
        }
    }

    /// Returns the maximum number of transactions in the queue.
    pub(super) fn queue_limit(&self) -> i64 {
        i64::try_from(self.plan.queue_txs).unwrap_or(i64::MAX)
    }

    /// Counts the node's state as shown to clients.
    pub(super) fn show(&self) {
        if let Some((readers, node)) = self.plan.readers.as_ref().zip(self.node()) {
            readers.show(self, &node);
        }
    }

    /// Returns the rate of the host's clocks.
    fn rate(&self) -> Rate {
        Rate { ppm: self.plan.rates_ppm.get(self.index).copied().unwrap_or_default() }
    }

    /// Returns the rate of the wall clock, which `set_clock` may have corrected.
    fn wall_rate(&self) -> Rate {
        if self.disciplined.get() { Rate::default() } else { self.rate() }
    }

    /// Corrects the wall clock and stops its drift, as NTP would. `elapsed` is the time since the cluster was
    /// created.
    pub(super) fn set_clock(&self, elapsed: Duration) {
        self.jump(self.skew.get().saturating_neg());
        let rate = self.rate();
        if self.disciplined.replace(true) || rate == Rate::default() {
            return;
        }
        let nanoseconds = |time: Duration| i64::try_from(time.as_nanos()).unwrap_or(i64::MAX);
        if let Some(node) = self.node() {
            if let Some(started) = self.started {
                node.clock().run_true(started + elapsed);
            }
            node.clock().jump(nanoseconds(elapsed) - nanoseconds(rate.counted(elapsed)));
        }
    }

    /// Replaces the machine's disk with `disk`.
    pub(super) fn replace_disk(&self, disk: Disk) {
        self.machine.borrow_mut().disk = disk;
    }

    /// Lets the test adjust the wiring, then attaches the checks to the result.
    fn wire(&self, wiring: &mut Wiring) {
        if self.plan.tuning.signs_ahead {
            crate::sign_ahead(wiring);
        }
        if let Some(store) = &self.plan.vote_store {
            wiring.third_vote = store.access(self.index, self.machine.borrow().disk.clone());
        }
        wiring.settings.reads = Some(readers::BARRIER);
        wiring.settings.raft.finalize_after = self.plan.finalize_after;
        match &self.plan.adjust {
            Some(adjust) if self.plan.observed => adjust_history(wiring, |wiring| adjust(self.index, wiring)),
            Some(adjust) => adjust(self.index, wiring),
            None => {}
        }
        *self.metrics.borrow_mut() = Some(Rc::new(wiring.metrics.clone()));
        self.uses_stored_queue.set(wiring.sequencer.is_none());
        self.replay_window.set(wiring.settings.sequencer.replay_window as u64);
        let observers = Observers {
            index: self.index,
            power: self.power(),
            disk: self.machine.borrow().disk.clone(),
            executions: self.executions.clone(),
            audit: self.machine.borrow().audit.clone(),
            oracle: self.machine.borrow().oracle.clone(),
            relay: self.relay.clone(),
        };
        observers.attach(wiring);
        if self.plan.delays_replies {
            self.delays.attach(wiring);
        }
        if self.plan.observed {
            // The clients of other apps make larger entries of the shared queue than the reduced limit allows.
            let append_bytes = self.plan.tuning.append_bytes.filter(|_| self.plan.app.is_key_value());
            let append_bytes = append_bytes.and_then(|bytes| usize::try_from(bytes).ok());
            observers.intercept(wiring, append_bytes);
        }
    }

    /// Starts or stops holding back the leadership notifications to the supervisor. When the hold ends, only
    /// the last notification is delivered.
    pub(super) fn hold_leadership_events(&self, late: bool) {
        if let Some(relay) = &*self.relay.borrow() {
            relay.do_send(HoldBack(late));
        }
    }

    /// Replaces the disk with an empty disk that has a new identity. The guard file and the key remain.
    pub(super) fn wipe(&self) {
        self.wiped.set(self.wiped.get() + 1);
        let wiped = self.machine.borrow().wiped(self.wiped.get());
        *self.machine.borrow_mut() = wiped;
    }

    pub(super) fn replace_machine(&self, machine: Machine) {
        *self.machine.borrow_mut() = machine;
    }

    pub(super) fn set_command_version(&self, version: u8) {
        self.command_version.set(Some(version));
    }

    pub(super) fn send(&self, job: Job) {
        if let Some(jobs) = &*self.jobs.borrow() {
            // A stopping node drops the job.
            let _ = jobs.send(job);
        }
    }

    pub(super) fn describe(&self) -> String {
        let state = if self.is_up() { "up" } else { "down" };
        let node = self.node();
        let trouble =
            node.and_then(|node| node.trouble()).map_or_else(String::new, |text| format!(" ({text})"));
        let vote = self.vote().map_or_else(|| "no vote".to_owned(), |vote| vote.to_string());
        format!("n{} {} {state} at {}, {vote}{trouble}", self.index, self.id(), self.tip())
    }
}

fn announce_damage(node: &Node) {
    node.announce_alarm("damaged");
    node.announce_alarm("checksum");
}

/// Runs one boot of a node, until it crashes.
pub(super) async fn run_node(host: Rc<Host>) {
    let mut waiting = host.early_jobs.take().expect("a host is prepared for each start");
    let mut machine = host.machine();
    machine.executions = Some(host.executions.clone());
    host.starts.set(host.starts.get() + 1);
    host.audited_before.set(machine.audit.lines().len());
    host.damage_before.set(machine.disk.damage_seen());
    machine.disk.set_sync_wait(host.gate.wait());
    // The real node also refuses to start if its engine finds damage in the store.
    let has_damaged_engine = |store: &Store| {
        host.damage_expected.get()
            && host.plan.snapshots_every.is_some()
            && !host.is_witness()
            && matches!(machine.app.open(store.backend()), Err(EngineError::Corrupt(_)))
    };
    let store = match machine.try_open(host.command_version.get().unwrap_or(COMMAND_VERSION)) {
        Ok(store) if !has_damaged_engine(&store) => store,
        Ok(_) | Err(OpenError::Damaged(_)) if host.damage_expected.get() => {
            host.refused_to_start.set(true);
            host.touched.touch();
            return;
        }
        opened => panic!("the store does not open again: {:?}", opened.err()),
    };
    let mut member = Member { witness: host.is_witness(), ..member(host.index, &machine) };
    if let Some(named_as) = host.named_as {
        member.name = name(named_as);
    }
    let identity = store.identity();
    host.boot.set(identity.boot);
    let clock = SimClock::showing(START.plus(host.elapsed()));
    let transport = match host.plan.way {
        Way::Calls => {
            let chain = (identity.chain_id.as_str(), identity.genesis_hash);
            host.net.attach(&member, chain, identity.boot, machine.lives.clone())
        }
        Way::Tcp => {
            let seed = identity.storage.as_u64_pair().0 ^ identity.boot;
            tcp::transport(&store, &member, World::new(Arc::new(clock), seed)).await
        }
    };
    let counted = host.wall_rate().counted(host.elapsed());
    let elapsed = i64::try_from(counted.as_nanos()).unwrap_or(i64::MAX);
    let clock_offset = elapsed.saturating_add(host.skew.get());
    let (pool, settings) = (Cell::new(None), Cell::new(None));
    if let Some(pools) = host.plan.pools.as_ref().filter(|_| !host.is_witness()) {
        settings.set(pools.rule_files().map(|files| files.load(host.index, store.reader())));
        let (app, started) = pools.start(host.index, &machine);
        machine.app = app;
        pool.set(Some(started));
    }
    let wired_host = host.clone();
    let adjust = move |wiring: &mut Wiring| {
        wiring.pool = pool.take();
        if let Some(settings) = settings.take() {
            wiring.settings.supervisor.settings = settings;
        }
        wired_host.wire(wiring);
    };
    if host.standalone.get() {
        (member.name, member.address) = ("baton".to_owned(), String::new());
    }
    host.script.belongs_to(host.index);
    let execution = host.plan.observed.then(|| match host.plan.snapshots_every {
        None => FakeEngine::by(&machine, &host.script),
        Some(_) => FakeEngine::in_store(&machine, &host.script),
    });
    let plan = Plan {
        block_time: host.plan.block_time,
        clock_offset,
        rate: host.rate(),
        member: Some(member),
        bootstrap: host.bootstrap.clone(),
        transport: Some(transport),
        snapshot_after: host.plan.snapshot_after,
        keep_entries: host.plan.keep_entries,
        adjust: Some(Box::new(adjust)),
        execution,
        da_cut: host.da_cut.clone(),
        witness: host.is_witness(),
        forced: host.plan.forced_epoch.is_some(),
        replay_window: host.plan.replay_window,
        queue_txs: host.plan.queue_txs,
        peering: host.peering(),
        snapshots_every: host.plan.snapshots_every,
        keep_blocks: host.plan.keep_blocks,
        ..Plan::on(machine, host.power())
    };
    let node = Rc::new(Node::start_over(&plan, store));
    if host.disciplined.get() {
        node.clock().run_true(Instant::now());
    }
    if host.damage_expected.get() {
        announce_damage(&node);
    }
    *host.node.borrow_mut() = Some(node.clone());
    // A guest may be on another chain.
    if let Some(readers) = host.plan.readers.as_ref().filter(|_| host.index < FIRST_GUEST) {
        readers.start(&host, &node);
    }
    while let Some(job) = waiting.recv().await {
        tokio::task::spawn_local(job(node.clone()));
    }
}
