//! A full or light node on its own machine, which follows the cluster through peers, DA or both.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use baton_actors::execution::driver::Restore;
use baton_actors::signing::signer::guard::Guard;
use baton_messages::types::{Hash, Height, Term, Tip};
use baton_ports::key::Key;
use baton_ports::signer::guard::GuardStore;
use baton_ports::signer::slot::ChainId;
use baton_storage::memory::Keep;
use baton_storage::{Continuation, LeftOut};
use baton_wiring::following::Following;
use futures::executor::block_on;
use futures::future::LocalBoxFuture;
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;
use tokio::time::Instant;
use uuid::Uuid;

use super::{Cluster, HostRuntime, member, name};
use crate::following::{FollowPlan, FollowingNode};
use crate::node::Machine;
use crate::p2p_net::{P2pNet, Peering};
use crate::power::{Power, Touched};

/// The node index of the full node.
pub(crate) const FULL: usize = 200;
/// The peer name of the full node.
pub(crate) const FULL_NAME: &str = "full";

/// The sources from which a full node gets blocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sources {
    /// Whether the node gets blocks from peers, by gossip and by request.
    pub peers: bool,
    /// Whether the node reads blocks from DA.
    pub da: bool,
}

/// A function that changes the full node's wiring before each start.
pub(crate) type AdjustFull = Box<dyn Fn(&mut Following) + Send>;

/// A task to run on the full node.
type Job = Box<dyn FnOnce(Rc<FollowingNode>) -> LocalBoxFuture<'static, ()>>;

/// The full node's host, which persists across restarts.
pub(crate) struct Full {
    /// The peer name.
    name: String,
    machine: Machine,
    sources: Sources,
    net: Option<P2pNet>,
    /// Whether the node verifies forced inclusion.
    forced: bool,
    /// Whether the node follows only headers.
    light: bool,
    /// Number of blocks between two snapshots of the engine state. `None` disables these snapshots.
    snapshots_every: Option<u64>,
    /// The peers that the node dials.
    dials: Vec<String>,
    started: Instant,
    touched: Touched,
    power: RefCell<Power>,
    node: RefCell<Option<Rc<FollowingNode>>>,
    jobs: RefCell<Option<mpsc::UnboundedSender<Job>>>,
    up: Cell<bool>,
    starts: Cell<u64>,
    da_cut: Arc<AtomicBool>,
    /// The last known tip.
    last: Cell<Tip>,
    adjust: Option<AdjustFull>,
    /// Set if the node is a restored sequencer.
    restore: Option<Restore>,
}

impl Full {
    pub(crate) const fn sources(&self) -> Sources {
        self.sources
    }

    pub(crate) const fn machine(&self) -> &Machine {
        &self.machine
    }

    /// Returns whether the node verifies forced inclusion.
    pub(crate) const fn judges_forced(&self) -> bool {
        self.forced
    }

    pub(crate) const fn is_light(&self) -> bool {
        self.light
    }

    pub(crate) fn is_up(&self) -> bool {
        self.up.get()
    }

    pub(crate) fn node(&self) -> Option<Rc<FollowingNode>> {
        self.node.borrow().clone()
    }

    /// Runs the app's own check on the node's state. The node must be stopped.
    pub(crate) fn check_app(&self) {
        // A node that never started has no store.
        if !self.light && self.starts.get() > 0 {
            self.machine.app.check(Arc::new(self.machine.disk.attach()), &self.machine.open().reader());
        }
    }

    pub(crate) fn power(&self) -> Power {
        self.power.borrow().clone()
    }

    /// Returns the number of times that the node was started.
    pub(super) fn starts(&self) -> u64 {
        self.starts.get()
    }

    /// Returns the node's tip, or its last known tip if the node is down.
    pub(crate) fn tip(&self) -> Tip {
        if let Some(node) = self.node() {
            self.last.set(node.tip());
        }
        self.last.get()
    }

    /// Returns the height up to which the node has found every block on DA.
    pub(crate) fn included(&self) -> Height {
        self.node().map_or(Height(0), |node| node.reader().da_progress().included)
    }

    /// Returns the omission of forced transactions that the node has detected, if any.
    pub(crate) fn left_out(&self) -> Option<LeftOut> {
        self.node().and_then(|node| node.reader().left_out())
    }

    /// Runs `job` on the node. Does nothing if the node is down.
    pub(crate) fn send<Fut>(&self, job: impl FnOnce(Rc<FollowingNode>) -> Fut + 'static)
    where
        Fut: Future<Output = ()> + 'static,
    {
        if let Some(jobs) = &*self.jobs.borrow() {
            // A stopping node drops the job.
            let _ = jobs.send(Box::new(move |node| Box::pin(job(node))));
        }
    }

    fn plan(&self) -> FollowPlan {
        let elapsed = i64::try_from(self.started.elapsed().as_nanos()).unwrap_or(i64::MAX);
        let peering =
            self.net.clone().map(|net| Peering { net, id: self.name.clone(), dials: self.dials.clone() });
        FollowPlan {
            reads_da: self.sources.da,
            da_cut: self.da_cut.clone(),
            peering,
            clock_offset: elapsed,
            forced: self.forced,
            light: self.light,
            snapshots_every: self.snapshots_every,
            ..FollowPlan::on(self.machine.clone(), self.power())
        }
    }

    fn ended(&self) {
        let _ = self.tip();
        self.power.borrow().cut();
        self.up.set(false);
        *self.node.borrow_mut() = None;
        *self.jobs.borrow_mut() = None;
    }

    pub(super) fn describe(&self) -> String {
        let state = if self.is_up() { "up" } else { "down" };
        format!("full {state} at {}, included {}", self.tip(), self.included())
    }
}

/// Runs one boot of the full node, until it crashes.
async fn run_node(full: Rc<Full>) {
    let (jobs, mut waiting) = mpsc::unbounded_channel::<Job>();
    *full.jobs.borrow_mut() = Some(jobs);
    full.starts.set(full.starts.get() + 1);
    // The start fails if the node loses power. The caller detects that through `Full::power`.
    let adjust = |following: &mut Following| full.adjust.iter().for_each(|adjust| adjust(following));
    let plan = full.plan();
    let started = FollowingNode::start_restoring(&plan, full.restore, adjust).await;
    let Some(node) = started else { return };
    let node = Rc::new(node);
    *full.node.borrow_mut() = Some(node.clone());
    full.touched.touch();
    while let Some(job) = waiting.recv().await {
        tokio::task::spawn_local(job(node.clone()));
    }
}

impl Cluster {
    /// Adds a machine for a full node without starting it.
    ///
    /// # Panics
    ///
    /// Panics if the cluster uses simulated TCP or has no member yet.
    pub fn add_full(&mut self, sources: Sources, light: bool) {
        self.add_adjusted_full(sources, light, None);
    }

    /// Like [`Self::add_full`], for a node that accepts only the snapshots of the key that proposes block `height`.
    pub fn add_trusting_full(&mut self, sources: Sources, height: Height) {
        let key = Hash::of(&self.hosts[0].machine().keys.due(height).public());
        let trust = move |node: &mut Following| node.settings.follow.trusted_proposer = Some(key);
        self.add_adjusted_full(sources, false, Some(Box::new(trust)));
    }

    /// Like [`Self::add_full`], with a function that changes the node's wiring before each start.
    pub(crate) fn add_adjusted_full(&mut self, sources: Sources, light: bool, adjust: Option<AdjustFull>) {
        let machine = self.hosts[0].machine().another(FULL);
        self.full = Some(Rc::new(self.make_full(FULL_NAME.to_owned(), machine, sources, light, adjust)));
    }

    /// Starts a restored sequencer in the place of the full node. `peers` is its `p2p.peers`.
    pub fn start_restore(&mut self, sources: Sources, peers: Vec<String>, replay_window: u64) {
        let machine = self.hosts[0].machine().another(FULL);
        let full = self.make_full(FULL_NAME.to_owned(), machine, sources, false, None);
        let restore = Some(Restore { replay_window, executed_blocks: None, trusts_peers: true });
        self.full = Some(Rc::new(Full { dials: peers, restore, ..full }));
        self.start_full();
    }

    /// Ends all members, and returns the cluster of the restored sequencer, which fetches the blocks from
    /// `refetches_from` again. The checks of the old cluster continue.
    ///
    /// # Panics
    ///
    /// Panics if no restore has started, or if its store refuses the takeover.
    #[must_use]
    pub fn finish_restore(mut self, refetches_from: Option<Height>) -> Self {
        let votes = self.hosts.iter().filter_map(|host| host.vote());
        let term = Term(votes.map(|vote| vote.leader_id.term).max().unwrap_or(0));
        for index in self.up().collect::<Vec<_>>() {
            self.kill(index);
        }
        self.crash_full(Keep::All);
        let machine = self.full.take().expect("a restore has started").machine.clone();
        machine.disk.set_hook(None);
        let store = machine.open();
        let Tip { height, hash, .. } = store.reader().tip();
        let chain = ChainId { name: machine.genesis.chain_id.clone(), genesis: machine.genesis.hash() };
        let guard = Guard::at(&chain, height, hash, term).expect("the chain's name is short");
        machine.guard.clone().create(&guard.record().encode()).expect("the disk works");
        let continuation = Continuation { refetches_from, ..Continuation::default() };
        let writer = store.writer(Box::new(|_| {}));
        let own = member(0, &machine);
        block_on(writer.take_over(height, hash, own, Uuid::from_u128(7), term, continuation))
            .expect("the store has a signed tip");
        drop((writer, store));
        self.restored(machine)
    }

    fn make_full(
        &self,
        peer_name: String,
        machine: Machine,
        sources: Sources,
        light: bool,
        adjust: Option<AdjustFull>,
    ) -> Full {
        let HostRuntime::Shared(shared) = &self.runtime else { panic!("full nodes run on the common clock") };
        Full {
            name: peer_name,
            machine,
            sources,
            net: self.plan.p2p.clone().filter(|_| sources.peers),
            forced: sources.da && !light && self.plan.forced_epoch.is_some(),
            light,
            snapshots_every: self.plan.snapshots_every.filter(|_| !light),
            dials: (0..self.hosts.len()).map(name).collect(),
            started: shared.started(),
            touched: shared.touched(),
            power: RefCell::default(),
            node: RefCell::default(),
            jobs: RefCell::default(),
            up: Cell::new(false),
            starts: Cell::new(0),
            da_cut: Arc::default(),
            last: Cell::default(),
            adjust,
            restore: None,
        }
    }

    /// Starts a further full node with all sources. `index` must be above [`FULL`]. The caller keeps the machine, so
    /// that it can outlast the cluster.
    pub(crate) fn start_follower(&mut self, index: usize, machine: Machine, adjust: AdjustFull) {
        let sources = Sources { peers: true, da: true };
        let follower = Rc::new(self.make_full(name(index), machine, sources, false, Some(adjust)));
        self.followers.insert(index, follower.clone());
        self.boot_full(index, follower);
    }

    /// Returns a further full node if it is running.
    pub(crate) fn follower(&self, index: usize) -> Option<Rc<FollowingNode>> {
        self.followers.get(&index)?.node()
    }

    /// Like [`Self::crash_full`], for a further full node.
    pub(crate) fn crash_follower(&mut self, index: usize, keep: Keep) {
        let Some(follower) = self.followers.remove(&index) else { return };
        self.checks.forget_follower(index);
        self.end_full(index, &follower, keep);
    }

    /// Returns the full node's host, if any.
    pub(crate) fn full(&self) -> Option<Rc<Full>> {
        self.full.clone()
    }

    /// Returns the full node if it is running.
    #[must_use]
    pub fn full_node(&self) -> Option<Rc<FollowingNode>> {
        self.full()?.node()
    }

    /// Starts the full node, if it exists and is down.
    pub fn start_full(&mut self) {
        let Some(full) = self.full().filter(|full| !full.is_up()) else { return };
        self.boot_full(FULL, full);
    }

    fn boot_full(&mut self, index: usize, full: Rc<Full>) {
        *full.power.borrow_mut() = Power::default().watched(&full.touched);
        full.up.set(true);
        if let HostRuntime::Shared(shared) = &mut self.runtime {
            shared.start(index, run_node(full));
        }
    }

    /// Crashes the full node like a power loss. `keep` selects the unsynced writes that survive.
    pub fn crash_full(&mut self, keep: Keep) {
        let Some(full) = self.full().filter(|full| full.is_up()) else { return };
        self.end_full(FULL, &full, keep);
    }

    fn end_full(&mut self, index: usize, full: &Full, keep: Keep) {
        full.ended();
        if let HostRuntime::Shared(shared) = &mut self.runtime {
            shared.end(index);
        }
        if let Some(net) = &full.net {
            net.leave(&full.name);
        }
        full.machine.lose_power(keep);
    }

    /// Suspends or resumes the full node, like SIGSTOP and SIGCONT.
    pub(crate) fn freeze_full(&mut self, frozen: bool) {
        if let HostRuntime::Shared(shared) = &mut self.runtime {
            shared.sleep(FULL, frozen);
        }
    }

    /// Cuts or restores the full node's connections to the given sources.
    pub(crate) fn cut_full(&self, ways: Sources, cut: bool) {
        let Some(full) = &self.full else { return };
        if ways.da {
            full.da_cut.store(cut, Ordering::Relaxed);
        }
        if let Some(net) = full.net.as_ref().filter(|_| ways.peers) {
            net.set_away(FULL_NAME, cut);
        }
    }

    /// Returns whether the full node has caught up to `goal`. If the node reads DA, it must also have found
    /// the block `goal` on DA.
    ///
    /// A node that has found an omitted forced transaction counts as caught up, because it may hold finality for good.
    pub fn full_is_level(&self, goal: Height) -> bool {
        let Some(full) = &self.full else { return true };
        if full.left_out().is_some() {
            return true;
        }
        let executed = full.node().map_or(0, |node| node.metrics.engine.height.get());
        let has_executed = u64::try_from(executed).is_ok_and(|executed| executed >= goal.0);
        let final_here = if full.light {
            // A light node cannot confirm that a block's data is on DA. It only has to read DA up to the DA
            // block that contains the header of `goal`.
            let place = full.machine.ledger.header_places().get(&goal).copied();
            let follow = full.node().and_then(|node| node.reader().follow());
            place.is_none_or(|place| follow.is_some_and(|follow| follow.cursor >= place))
        } else {
            full.included() >= goal
        };
        full.tip().height >= goal && (full.light || has_executed) && (!full.sources.da || final_here)
    }
}
