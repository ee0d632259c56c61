//! A cluster of real nodes that runs in one thread, on virtual time, from one seed.
//!
//! Each node runs on its own simulated host, and a crash drops all tasks of that host. The actors, openraft
//! and the storage logic are real. The disk and the network are fakes: the disk can lose unsynced writes, and
//! the network can delay or drop messages. Baton's promises (`docs/internals/promises.md`) are checked
//! on all nodes at every step.
//!
//! ```
//! use sim::{Cluster, cluster_run};
//!
//! cluster_run(7, |seed| {
//!     let mut cluster = Cluster::start(3, seed);
//!     cluster.reach(5);
//!     let leader = cluster.leader().expect("somebody leads");
//!     cluster.kill(leader);
//!     cluster.reach(10);
//!     cluster.restart(leader);
//!     cluster.come_to_rest();
//! });
//! ```

mod admin;
mod answers;
mod balancer;
mod checks;
mod da_nodes;
mod faults;
mod full;
mod gate;
mod host;
mod observe;
mod proposals;
mod readers;
mod relay;
mod roster;
mod shared_runtime;
mod tcp;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use baton_actors::consensus::raft::{Bootstrap, Peer};
use baton_actors::signing::signer::audit::MemoryAudit;
use baton_messages::cluster::{
    ChangeError, ChangeMembers, ClusterView, GetCluster, MemberChange, TransferError, TransferLeadership,
};
use baton_messages::command::Command;
use baton_messages::raft::{ProposeError, Record};
use baton_messages::sequencer::GetQueueView;
use baton_messages::supervisor::{GetSupervisorView, SupervisorView};
use baton_messages::types::{Grant, Height, LogIndex, Member, MemberId, Term, Tx};
use baton_storage::Reader;
use baton_storage::memory::Keep;
use baton_storage::runtime::{keep_to_task_sets, seed_rng};
use baton_wiring::wiring::Metrics;
use bytes::Bytes;

use crate::app::{ChainApp, SimPools};
use crate::history::Tuning;
use crate::key::KeyPlan;
use crate::net::{Net, Weather};
use crate::node::{Machine, Node, QUEUE_TXS, REPLAY_WINDOW, StoredChain, check_machines};
use crate::p2p_net::P2pNet;
use crate::power::{Cut, Power, Touched};
use crate::vote_store::FakeVoteStore;

pub(crate) use answers::Accepting;
pub(crate) use balancer::MAX_OUTAGE;
pub(crate) use checks::ALARM;
use checks::{Checks, Recorder};
pub use da_nodes::{DaCall, DaCluster, DaState, Hardship, Mishap};
pub use full::Sources;
pub(crate) use full::{AdjustFull, FULL, FULL_NAME, Full};
pub(crate) use host::Host;
pub(crate) use observe::{Executions, forge_body};
pub use readers::{Readers, Reading};
pub(crate) use shared_runtime::ENDED_AT;
use shared_runtime::SharedRuntime;
pub use shared_runtime::log_position;

/// Heartbeat interval in simulated clusters.
pub const HEARTBEAT: Duration = Duration::from_millis(30);

/// Limit for every wait, in virtual time.
const WAIT_LIMIT: Duration = Duration::from_secs(120);

/// Runs a cluster test in a new thread, and seeds openraft's randomness with `seed`.
///
/// The new thread ensures that no thread-local state remains from an earlier run.
///
/// # Panics
///
/// Panics if `check` panics, or takes 15 minutes of real time.
pub fn cluster_run<T: Send + 'static>(seed: u64, check: impl FnOnce(u64) -> T + Send + 'static) -> T {
    crate::deadline::scenario(move || {
        seed_rng(Some(seed));
        check(seed)
    })
}

/// A function that changes a node's wiring before the node starts.
pub type AdjustNode = Rc<dyn Fn(usize, &mut baton_wiring::wiring::Wiring)>;

/// The transport between members.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Way {
    /// In-memory calls that can be delayed or lost. They are fast to simulate, and a link can be cut in only
    /// one direction.
    #[default]
    Calls,
    /// The real transport over simulated TCP.
    Tcp,
}

/// The configuration of a simulated cluster.
#[derive(Clone)]
pub struct ClusterPlan {
    /// The transport between members.
    pub way: Way,
    /// Time between two blocks.
    pub block_time: Duration,
    /// Delay and loss rates of the network.
    pub weather: Weather,
    /// Number of log entries between two Raft snapshots.
    pub snapshot_after: u64,
    /// Number of log entries that are kept after a Raft snapshot has covered them.
    pub keep_entries: u64,
    /// A function that changes each node's wiring before the node starts.
    pub adjust: Option<AdjustNode>,
    /// Maximum duration of an fsync of the store.
    pub fsync: Duration,
    /// Index of the initial member that is a witness.
    pub witness: Option<usize>,
    /// Whether the nodes get the instrumentation that histories need. A `Script` can then inject faults into
    /// each engine. Proposals and Raft acknowledgements are checked, and each disk is copied whenever its
    /// node starts.
    pub observed: bool,
    /// The newest command version that each node supports, by node index. This simulates other releases of
    /// Baton.
    pub command_versions: BTreeMap<usize, u8>,
    /// Time after which an upgrade is finalized. It is short, so that faults meet the activation.
    pub finalize_after: Duration,
    /// Number of DA blocks per forced inclusion epoch. `None` disables forced inclusion.
    pub forced_epoch: Option<u64>,
    /// Number of blocks in the replay window.
    pub replay_window: usize,
    /// Maximum number of transactions in a node's queue.
    pub queue_txs: usize,
    /// Clock drift of each initial member, in parts per million.
    pub rates_ppm: Vec<i64>,
    /// The app that executes the chain.
    pub app: ChainApp,
    /// The app's pools, if it has any.
    pub pools: Option<Rc<dyn SimPools>>,
    /// The peer-to-peer network on which members gossip blocks, if any. A witness does not gossip.
    pub p2p: Option<P2pNet>,
    /// Whether a partition also cuts the isolated members off from full nodes.
    pub partitions_cut_peers: bool,
    /// Number of blocks between two snapshots of the engine state. `None` disables these snapshots.
    pub snapshots_every: Option<u64>,
    /// Number of recent blocks that each member keeps. `None` keeps all blocks. Pruning needs `snapshots_every`.
    pub keep_blocks: Option<u64>,
    /// Settings that select rarely used code paths in all members.
    pub tuning: Tuning,
    /// Whether replies of Raft and the signer can be delayed.
    pub delays_replies: bool,
    /// Clients that check the reads of every member.
    pub readers: Option<Readers>,
    /// The store of the vote record. If there is one, every member is configured to use it.
    pub vote_store: Option<FakeVoteStore>,
    /// The chain's keys and rotations.
    pub keys: KeyPlan,
}

impl Default for ClusterPlan {
    fn default() -> Self {
        Self {
            way: Way::Calls,
            block_time: Duration::from_millis(100),
            weather: Weather::default(),
            snapshot_after: 50,
            keep_entries: 20,
            adjust: None,
            fsync: Duration::ZERO,
            witness: None,
            observed: false,
            command_versions: BTreeMap::new(),
            finalize_after: Duration::from_secs(1),
            forced_epoch: None,
            replay_window: REPLAY_WINDOW,
            queue_txs: QUEUE_TXS,
            rates_ppm: vec![],
            app: ChainApp::default(),
            pools: None,
            p2p: None,
            partitions_cut_peers: false,
            snapshots_every: None,
            keep_blocks: None,
            tuning: Tuning::default(),
            delays_replies: false,
            readers: None,
            vote_store: None,
            keys: KeyPlan::default(),
        }
    }
}

impl ClusterPlan {
    /// Returns the default plan, with clients that check the reads of every member.
    #[must_use]
    pub fn recommended() -> Self {
        Self { readers: Some(Readers::every(Duration::from_secs(1))), ..Self::default() }
    }
}

/// The runtime that drives the hosts.
enum HostRuntime {
    /// One tokio runtime for all hosts.
    Shared(SharedRuntime),
    /// One turmoil runtime per host, which simulated TCP requires.
    Turmoil(Box<turmoil::Sim<'static>>),
}

/// A simulated cluster that a test drives from outside. Virtual time advances only inside its methods.
pub struct Cluster {
    runtime: HostRuntime,
    net: Net,
    plan: ClusterPlan,
    hosts: Vec<Rc<Host>>,
    /// Machines that are not members. They simulate operator mistakes, such as starting a copy of a member.
    guests: BTreeMap<usize, Rc<Host>>,
    /// The full node, if any.
    full: Option<Rc<Full>>,
    /// Further full nodes, by node index, while they run.
    followers: BTreeMap<usize, Rc<Full>>,
    /// Former members, which the final checks skip.
    left_out: BTreeSet<usize>,
    checks: Checks,
    seed: u64,
}

impl std::fmt::Debug for Cluster {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Cluster").field("heights", &self.heights()).finish_non_exhaustive()
    }
}

impl Cluster {
    /// Starts a new cluster of `count` voters.
    #[must_use]
    pub fn start(count: usize, seed: u64) -> Self {
        Self::start_with(count, seed, ClusterPlan::default())
    }

    /// Like `start`, with a custom plan.
    #[must_use]
    pub fn start_with(count: usize, seed: u64, plan: ClusterPlan) -> Self {
        let mut cluster = Self::of(count, seed, plan);
        for index in 0..count {
            cluster.restart(index);
        }
        cluster
    }

    /// Like `start_with`, for members that post only to the ledger.
    pub(crate) fn start_initialised(count: usize, seed: u64, plan: ClusterPlan) -> Self {
        let mut cluster = Self::start_with(count, seed, plan);
        cluster.verify_inclusions();
        cluster
    }

    /// Like `start`, but calls `adjust` on a node's wiring each time the node starts.
    #[must_use]
    pub fn swapped(
        count: usize,
        seed: u64,
        adjust: impl Fn(usize, &mut baton_wiring::wiring::Wiring) + 'static,
    ) -> Self {
        let plan = ClusterPlan { adjust: Some(Rc::new(adjust)), ..ClusterPlan::default() };
        Self::start_with(count, seed, plan)
    }

    /// Creates the machines for a cluster of `count` voters without starting them.
    #[must_use]
    pub fn of(count: usize, seed: u64, plan: ClusterPlan) -> Self {
        let runtime = match plan.way {
            Way::Calls => HostRuntime::Shared(SharedRuntime::new(seed)),
            Way::Tcp => HostRuntime::Turmoil(Box::new(turmoil_of(seed, plan.weather))),
        };
        keep_to_task_sets(plan.way == Way::Calls);
        let net = Net::new(seed, plan.weather);
        let mut cluster = Self {
            runtime,
            net,
            plan,
            hosts: vec![],
            guests: BTreeMap::new(),
            full: None,
            followers: BTreeMap::new(),
            left_out: BTreeSet::new(),
            checks: Checks::default(),
            seed,
        };
        if cluster.plan.keep_blocks.is_some() {
            cluster.record_places();
        }
        let peer = |index| Peer { name: name(index), address: address(index) };
        let peers: Vec<Peer> = (0..count).map(peer).collect();
        let bootstrap = if count == 1 { Bootstrap::Sole } else { Bootstrap::Peers(peers) };
        for _ in 0..count {
            cluster.add_machine(bootstrap.clone());
        }
        cluster
    }

    /// Replaces all machines with one that continues the chain from a backup, and starts it.
    #[must_use]
    pub fn restored(mut self, machine: Machine) -> Self {
        let checks = std::mem::take(&mut self.checks).after_restore();
        let (seed, plan, elapsed) = (self.seed, self.plan.clone(), self.elapsed());
        // A thread has only one runtime at a time.
        drop(self);
        let mut cluster = Self::of(1, seed, plan);
        cluster.advance(elapsed);
        cluster.remount(0, machine);
        cluster.checks = checks;
        cluster.restart(0);
        cluster
    }

    /// Adds an empty machine without starting it, and returns its index.
    pub fn add_machine(&mut self, bootstrap: Bootstrap) -> usize {
        let index = self.hosts.len();
        let machine = match self.hosts.first() {
            Some(first) => first.machine().another(index),
            None => {
                let mut machine = Machine::new(self.seed);
                machine.app = self.plan.app.clone();
                machine.genesis.da_epoch_forced_inclusion = self.plan.forced_epoch.unwrap_or(50);
                if self.plan.keys != KeyPlan::default() {
                    machine.plan_keys(self.plan.keys.clone());
                }
                machine
            }
        };
        let host = self.make_host(index, machine, bootstrap);
        self.hosts.push(Rc::new(host));
        index
    }

    fn make_host(&self, index: usize, machine: Machine, bootstrap: Bootstrap) -> Host {
        let started = match &self.runtime {
            HostRuntime::Shared(shared) => Some(shared.started()),
            HostRuntime::Turmoil(_) => None,
        };
        let touched = match &self.runtime {
            HostRuntime::Shared(shared) => shared.touched(),
            HostRuntime::Turmoil(_) => Touched::default(),
        };
        Host::new(index, machine, bootstrap, self.net.clone(), self.plan.clone(), started, touched)
    }

    /// Starts a new machine that joins the cluster as a learner, and returns its index.
    pub fn join(&mut self) -> usize {
        let addresses = (0..self.hosts.len()).map(address).collect();
        let index = self.add_machine(Bootstrap::Join(addresses));
        self.restart(index);
        index
    }

    /// Returns the network between the members.
    #[must_use]
    pub const fn net(&self) -> &Net {
        &self.net
    }

    pub(crate) fn vote_store(&self) -> Option<FakeVoteStore> {
        self.plan.vote_store.clone()
    }

    /// Returns the number of machines.
    #[must_use]
    pub fn len(&self) -> usize {
        self.hosts.len()
    }

    /// Returns whether the cluster has no machines.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.hosts.is_empty()
    }

    /// Returns a node's machine, which holds the state that survives a crash.
    #[must_use]
    pub fn machine(&self, index: usize) -> Machine {
        self.hosts[index].machine()
    }

    /// Returns the virtual time since the cluster was created.
    #[must_use]
    pub fn elapsed(&self) -> Duration {
        match &self.runtime {
            HostRuntime::Shared(shared) => shared.elapsed(),
            HostRuntime::Turmoil(sim) => sim.elapsed(),
        }
    }

    /// Advances time by one millisecond and checks every promise.
    ///
    /// # Panics
    ///
    /// Panics if a promise is broken or a node requires manual intervention.
    pub fn step(&mut self) {
        match &mut self.runtime {
            HostRuntime::Shared(shared) => {
                let until = shared.elapsed() + Duration::from_millis(1);
                loop {
                    let reached = shared.run(until);
                    let now = u64::try_from(shared.elapsed().as_millis()).unwrap_or(u64::MAX);
                    if reached {
                        self.checks.notes.now_ms = now;
                        return;
                    }
                    self.checks.step(now, &self.hosts);
                    self.checks.full(self.full.as_deref(), &self.hosts);
                    self.checks.followers(&self.followers, &self.hosts);
                }
            }
            HostRuntime::Turmoil(sim) => {
                crate::deadline::check();
                if let Err(error) = sim.step() {
                    panic!("a node ended: {error}");
                }
            }
        }
        let now = u64::try_from(self.elapsed().as_millis()).unwrap_or(u64::MAX);
        self.checks.step(now, &self.hosts);
    }

    /// Advances virtual time by `time`.
    pub fn pass(&mut self, time: Duration) {
        let until = self.elapsed() + time;
        while self.elapsed() < until {
            self.step();
        }
    }

    /// Advances time until `holds` returns true. `what` names the condition in the panic message.
    ///
    /// # Panics
    ///
    /// Panics if the condition does not hold within two virtual minutes.
    pub fn until(&mut self, what: &str, mut holds: impl FnMut(&Self) -> bool) {
        let since = self.elapsed();
        while !holds(self) {
            let waited = self.elapsed() - since;
            if waited >= WAIT_LIMIT {
                let views = self.supervisors();
                panic!("no progress: waited {waited:?} for {what}: {}; {views:?}", self.describe());
            }
            self.step();
        }
    }

    /// Waits until any node has reached `height`.
    pub fn reach(&mut self, height: u64) {
        self.until(&format!("height {height}"), |cluster| {
            cluster.heights().into_iter().max().unwrap_or_default() >= Height(height)
        });
    }

    /// Waits until every running node has reached `height`.
    pub fn reach_everywhere(&mut self, height: u64) {
        self.until(&format!("height {height} everywhere"), |cluster| {
            cluster.up().all(|index| cluster.hosts[index].tip().height >= Height(height))
        });
    }

    /// Returns the height of every node. For a stopped node, this is its last known height.
    #[must_use]
    pub fn heights(&self) -> Vec<Height> {
        self.hosts.iter().map(|host| host.tip().height).collect()
    }

    /// Returns the highest tip of any member.
    pub(crate) fn highest_tip(&self) -> Height {
        self.heights().into_iter().max().unwrap_or_default()
    }

    /// Returns the indices of the running nodes.
    pub fn up(&self) -> impl Iterator<Item = usize> + '_ {
        self.hosts.iter().filter(|host| host.is_up()).map(|host| host.index())
    }

    /// Returns a reader for a node's store.
    ///
    /// # Panics
    ///
    /// Panics if the node is down.
    #[must_use]
    pub fn reader(&self, index: usize) -> Reader {
        self.node(index).reader().clone()
    }

    /// Returns a running node.
    ///
    /// # Panics
    ///
    /// Panics if the node is down.
    #[must_use]
    pub fn node(&self, index: usize) -> Rc<Node> {
        self.hosts[index].node().unwrap_or_else(|| panic!("node {index} is down"))
    }

    /// Returns a node's metrics.
    ///
    /// # Panics
    ///
    /// Panics if the node is down.
    #[must_use]
    pub fn metrics(&self, index: usize) -> Rc<Metrics> {
        self.hosts[index].metrics().unwrap_or_else(|| panic!("node {index} is down"))
    }

    /// Returns the current leader, if it is running. The leader is taken from the newest vote that a running
    /// node has stored.
    #[must_use]
    pub fn leader(&self) -> Option<usize> {
        let votes = self.up().filter_map(|index| Some((index, self.hosts[index].vote()?)));
        let (_, newest) = votes.max_by_key(|(_, vote)| (vote.leader_id.term, vote.committed))?;
        let leads = |index: &usize| self.hosts[*index].id() == newest.leader_id.voted_for;
        let runs = |index: &usize| self.hosts[*index].node().is_some();
        self.up().find(leads).filter(runs).filter(|_| newest.committed)
    }

    /// Waits until the cluster has a leader, and returns its index.
    pub fn wait_for_leader(&mut self) -> usize {
        // Until a founder has committed the first entry, the others lack the membership and cannot replace it.
        let has_formed = |cluster: &Self, leader| cluster.reader(leader).applied().is_some();
        self.until("a leader", |cluster| cluster.leader().is_some_and(|leader| has_formed(cluster, leader)));
        self.leader().unwrap_or_default()
    }

    /// Transfers leadership until the node `index` is the leader.
    pub fn elect(&mut self, index: usize) {
        self.until("the wanted leader", |cluster| cluster.leader().is_some());
        for _ in 0..20 {
            let leader = self.wait_for_leader();
            if leader == index {
                return;
            }
            let _ = self.transfer(leader, index);
            self.pass(HEARTBEAT * 5);
        }
        panic!("node {index} does not become the leader: {}", self.describe());
    }

    /// Kills a node like `kill -9`: all its writes survive.
    pub fn kill(&mut self, index: usize) {
        self.crash(index, Keep::All);
    }

    /// Crashes a node like a power loss. `keep` selects the unsynced writes that survive.
    pub fn crash(&mut self, index: usize, keep: Keep) {
        let host = self.hosts[index].clone();
        host.ended();
        host.gate().forget();
        match &mut self.runtime {
            HostRuntime::Shared(shared) => shared.end(index),
            HostRuntime::Turmoil(sim) => sim.crash(name(index)),
        }
        // The operating system closes the connections of a killed process. A machine that loses power closes
        // no connections.
        if matches!(keep, Keep::All) {
            self.net.close(&address(index));
        }
        self.net.gone(&address(index));
        if let Some(p2p) = &self.plan.p2p {
            p2p.leave(&name(index));
        }
        host.machine().lose_power(keep);
    }

    /// Resets the connections between two nodes. Both nodes keep running.
    pub fn break_line(&self, a: usize, b: usize) {
        self.net.reset(&address(a), &address(b));
    }

    /// Starts a node as a standalone node without a cluster address. A later `restart` gives the node its
    /// name and address, so that other members can join.
    pub fn start_alone(&mut self, index: usize) {
        self.hosts[index].set_standalone(true);
        self.restart(index);
        self.pass(HEARTBEAT);
        self.hosts[index].set_standalone(false);
    }

    /// Starts or restarts a node.
    pub fn restart(&mut self, index: usize) {
        self.restart_with(index, Cut::Never);
    }

    /// Like `restart`, but schedules a power failure for the node. The power fails just before the effect
    /// that `cut` selects, such as a disk write. From then on, `lost_power` lists the node.
    pub fn restart_with(&mut self, index: usize, cut: Cut) {
        let host = self.hosts[index].clone();
        host.prepare(Power::new(cut));
        match &mut self.runtime {
            HostRuntime::Shared(shared) => shared.start(index, host::run_node(host)),
            HostRuntime::Turmoil(sim) if host.registered() => sim.bounce(name(index)),
            HostRuntime::Turmoil(sim) => sim.host(name(index), move || {
                let node_task = host::run_node(host.clone());
                async move {
                    node_task.await;
                    Ok(())
                }
            }),
        }
    }

    /// Returns the nodes whose power has failed, but on which `crash` has not been called yet.
    #[must_use]
    pub fn lost_power(&self) -> Vec<usize> {
        self.up().filter(|index| self.hosts[*index].power().is_off()).collect()
    }

    /// Replaces the disk of a stopped node with an empty disk.
    pub fn wipe(&mut self, index: usize) {
        self.hosts[index].wipe();
    }

    /// Cuts the nodes in `away` off from all other nodes, in both directions.
    pub fn partition(&mut self, away: &[usize]) {
        self.cut_from_peers(away, true);
        for inside in away {
            for outside in (0..self.hosts.len()).filter(|other| !away.contains(other)) {
                self.net.cut(&address(*inside), &address(outside));
                if let HostRuntime::Turmoil(sim) = &self.runtime {
                    // TCP retransmits lost segments, so the data arrives once the link is restored.
                    sim.hold(name(*inside), name(outside));
                }
            }
        }
    }

    /// Drops all messages from `from` to `to`.
    pub fn cut_one_way(&mut self, from: usize, to: usize) {
        self.net.cut_one_way(&address(from), &address(to));
    }

    /// Restores every link.
    pub fn heal(&mut self) {
        self.net.heal();
        self.cut_from_peers(&(0..self.hosts.len()).collect::<Vec<_>>(), false);
        if let HostRuntime::Turmoil(sim) = &self.runtime {
            for (one, other) in (0..self.hosts.len()).flat_map(|one| (0..one).map(move |other| (one, other)))
            {
                sim.release(name(one), name(other));
            }
        }
    }

    /// Runs `question` on a node, and advances time until it completes. Returns `None` if the node stops or
    /// the wait times out.
    pub fn ask<T, Fut>(&mut self, index: usize, question: impl FnOnce(Rc<Node>) -> Fut + 'static) -> Option<T>
    where
        T: 'static,
        Fut: Future<Output = T> + 'static,
    {
        let answer = self.begin(index, question);
        let since = self.elapsed();
        while answer.borrow().is_none() && self.hosts[index].is_up() && self.elapsed() - since < WAIT_LIMIT {
            self.step();
        }
        answer.borrow_mut().take()
    }

    /// Starts `question` on a node without advancing time. The returned cell receives the result.
    pub fn begin<T, Fut>(
        &mut self,
        index: usize,
        question: impl FnOnce(Rc<Node>) -> Fut + 'static,
    ) -> Rc<RefCell<Option<T>>>
    where
        T: 'static,
        Fut: Future<Output = T> + 'static,
    {
        let answer: Rc<RefCell<Option<T>>> = Rc::default();
        let slot = answer.clone();
        self.hosts[index].send(Box::new(move |node| {
            Box::pin(async move {
                let found = question(node).await;
                *slot.borrow_mut() = Some(found);
            })
        }));
        answer
    }

    /// Returns each running node's reasons for being ineligible or for not producing. The text is for failure
    /// messages. Advances virtual time.
    pub(crate) fn obstacles(&mut self) -> String {
        let ask = |node: Rc<Node>| async move { node.ports().supervisor.send(GetSupervisorView).await };
        let up: Vec<usize> = self.up().collect();
        let replies: Vec<_> = up.into_iter().map(|index| (index, self.begin(index, ask))).collect();
        self.pass(HEARTBEAT);
        let describe =
            |(index, reply): (usize, Rc<RefCell<Option<Result<SupervisorView, _>>>>)| match reply.take() {
                Some(Ok(view)) => format!("n{index}: {:?}, production: {:?}", view.eligibility, view.pause),
                _ => format!("n{index}: no reply"),
            };
        replies.into_iter().map(describe).collect::<Vec<_>>().join("; ")
    }

    /// Describes the supervisor state of each running node, for failure messages.
    fn supervisors(&mut self) -> Vec<String> {
        let up: Vec<usize> = self.up().collect();
        let views = up.into_iter().map(|index| {
            let reply = self
                .begin(index, |node| async move { node.ports().supervisor.send(GetSupervisorView).await });
            self.pass(HEARTBEAT);
            let answer = reply.borrow_mut().take();
            format!("n{index}: {answer:?}")
        });
        views.collect()
    }

    /// Returns a node's view of the cluster.
    ///
    /// # Panics
    ///
    /// Panics if the node's Raft actor does not reply.
    pub fn view(&mut self, index: usize) -> ClusterView {
        let reply = self.ask(index, |node| async move { node.ports().cluster.view.send(GetCluster).await });
        reply.expect("the node runs").expect("raft answers in every state")
    }

    /// Requests a membership change from a node.
    ///
    /// # Errors
    ///
    /// Returns an error if Raft refuses the change or does not confirm it.
    pub fn change(
        &mut self,
        index: usize,
        change: MemberChange,
        force: bool,
    ) -> Result<LogIndex, ChangeError> {
        let reply = self.ask(index, move |node| async move {
            let message = ChangeMembers { change, version: None, force };
            node.ports().cluster.change.send(message).timeout(Duration::from_secs(20)).await
        });
        match reply {
            Some(Ok(changed)) => changed,
            Some(Err(error)) => Err(ChangeError::Unconfirmed(error.to_string())),
            None => Err(ChangeError::Unconfirmed("the node went down".to_owned())),
        }
    }

    /// Requests a membership change from the current leader, and retries until the change succeeds.
    ///
    /// # Panics
    ///
    /// Panics if all 100 attempts fail.
    pub fn change_at_leader(&mut self, change: &MemberChange) {
        let mut last = None;
        for _ in 0..100 {
            let leader = self.wait_for_leader();
            match self.change(leader, change.clone(), false) {
                Ok(_) => return,
                Err(error) => last = Some(error),
            }
            self.pass(HEARTBEAT * 4);
        }
        panic!("{change:?} is never done: {last:?}; {}", self.describe());
    }

    /// Transfers leadership from `from` to `to`.
    ///
    /// # Errors
    ///
    /// Returns an error if Raft reports a failed transfer or does not reply.
    pub fn transfer(&mut self, from: usize, to: usize) -> Result<(Term, MemberId), TransferError> {
        let reply = self.begin_transfer(from, to);
        let since = self.elapsed();
        while reply.borrow().is_none() && self.hosts[from].is_up() && self.elapsed() - since < WAIT_LIMIT {
            self.step();
        }
        let reply = reply.borrow_mut().take();
        match reply {
            Some(Ok(transferred)) => transferred,
            Some(Err(error)) => Err(TransferError::Stopped(error.to_string())),
            None => Err(TransferError::Stopped("the node went down".to_owned())),
        }
    }

    /// Like `transfer`, but does not wait for the outcome.
    pub fn begin_transfer(&mut self, from: usize, to: usize) -> Transferring {
        let term = Term(self.hosts[from].vote().map_or(0, |vote| vote.leader_id.term));
        let to = self.hosts[to].id();
        self.begin(from, move |node| async move {
            let message = TransferLeadership { term, to };
            node.ports().cluster.transfer.send(message).timeout(Duration::from_secs(20)).await
        })
    }

    /// Proposes `command` as a log entry on a node.
    ///
    /// # Errors
    ///
    /// Returns an error if Raft refuses the proposal or its outcome is unknown.
    pub fn record(&mut self, index: usize, command: Command) -> Result<(), ProposeError> {
        let term = Term(self.hosts[index].vote().map_or(0, |vote| vote.leader_id.term));
        let reply = self.ask(index, move |node| async move {
            let message = Record { grant: Grant { term }, command };
            node.ports().raft.record.send(message).timeout(Duration::from_secs(20)).await
        });
        match reply {
            Some(Ok(recorded)) => recorded,
            Some(Err(error)) => Err(ProposeError::Unknown(error.to_string())),
            None => Err(ProposeError::Unknown("the node went down".to_owned())),
        }
    }

    /// Like `restart`, but simulates a release of Baton that supports log entries up to `version`.
    pub fn restart_knowing(&mut self, index: usize, version: u8) {
        self.hosts[index].set_command_version(version);
        self.restart(index);
    }

    /// Posts a transaction to a node, and waits for its outcome in the background. The replies are recorded
    /// for the final checks.
    pub fn submit(&mut self, index: usize, text: &str) {
        self.submit_tx(index, Tx(Bytes::copy_from_slice(text.as_bytes())));
    }

    /// Like [`Self::submit`], for a transaction that is not text.
    pub fn submit_tx(&mut self, index: usize, tx: Tx) {
        drop(self.post_tracked(index, tx, None, None));
    }

    /// Ends all faults, and checks that the cluster recovers.
    ///
    /// Every link is restored and every stopped node is restarted. All nodes must then agree on one growing
    /// chain, and every promise must hold. All nodes are stopped afterwards.
    ///
    /// # Panics
    ///
    /// Panics if the cluster does not recover or a promise is broken.
    pub fn come_to_rest(&mut self) {
        self.heal();
        self.net.set_weather(Weather::default());
        for host in &self.hosts {
            host.power().disarm();
        }
        for index in self.lost_power() {
            self.crash(index, Keep::All);
        }
        for index in 0..self.hosts.len() {
            if !self.hosts[index].is_up() {
                self.restart(index);
            }
        }
        self.settle();
    }

    /// Waits until the running nodes have ten more blocks and empty queues. Then stops all nodes and runs the
    /// final checks.
    pub(crate) fn settle(&mut self) {
        let height = self.heights().into_iter().max().unwrap_or_default();
        self.reach_everywhere(height.0 + 10);
        self.empty_queues();
        self.check();
    }

    /// Waits until every accepted transaction is committed.
    ///
    /// # Panics
    ///
    /// Panics if a queue is still not empty after two virtual minutes.
    pub fn empty_queues(&mut self) {
        let since = self.elapsed();
        loop {
            let up: Vec<usize> = self.up().collect();
            let mut waiting = 0;
            for index in up {
                let reply = self
                    .ask(index, |node| async move { node.ports().sequencer.view.send(GetQueueView).await });
                waiting += reply.and_then(Result::ok).map_or(0, |view| view.txs);
            }
            if waiting == 0 {
                return;
            }
            assert!(self.elapsed() - since < WAIT_LIMIT, "{waiting} transactions are never committed");
            self.pass(HEARTBEAT * 4);
        }
    }

    /// Stops all nodes, and compares their stores with each other, with DA and with the replies to clients.
    ///
    /// # Panics
    ///
    /// Panics if a promise is broken.
    pub fn check(&mut self) {
        for index in 0..self.hosts.len() {
            let host = self.hosts[index].clone();
            if host.is_up() {
                self.crash(index, Keep::All);
            }
        }
        self.crash_full(Keep::All);
        if let Some(full) = &self.full {
            self.checks.full_node_disk(full);
        }
        let belong = self.hosts.iter().filter(|host| !self.left_out.contains(&host.index()));
        let machines: Vec<(Machine, bool)> =
            belong.map(|host| (host.machine(), host.uses_machine_guard())).collect();
        let all: Vec<MemoryAudit> = self.hosts.iter().map(|host| host.machine().audit).collect();
        let observed = match self.plan.keep_blocks {
            Some(_) => self.checks.observed_chain(),
            None => StoredChain::default(),
        };
        check_machines(&machines, &all, &observed);
        if self.checks.notes.is_on() {
            machines.iter().for_each(|(machine, _)| checks::check_da_heights(machine));
        }
        self.check_apps();
    }

    /// Runs the app's own check on the state of every node. The nodes must be stopped.
    fn check_apps(&self) {
        let executes = |host: &&Rc<Host>| !self.left_out.contains(&host.index()) && !host.is_witness();
        for machine in self.hosts.iter().filter(executes).map(|host| host.machine()) {
            let is_apart = self.plan.observed && self.plan.snapshots_every.is_none();
            let state = if is_apart { &machine.engine_disk } else { &machine.disk };
            machine.app.check(Arc::new(state.attach()), &machine.open().reader());
        }
        if let Some(full) = &self.full {
            full.check_app();
        }
    }

    /// Describes the state of every node, for failure messages.
    #[must_use]
    pub fn describe(&self) -> String {
        let hosts = self.hosts.iter().map(|host| host.describe());
        let full = self.full.iter().map(|full| full.describe());
        format!("at {:?}: {}", self.elapsed(), hosts.chain(full).collect::<Vec<_>>().join("; "))
    }
}

fn turmoil_of(seed: u64, weather: Weather) -> turmoil::Sim<'static> {
    turmoil::Builder::new()
        .rng_seed(seed)
        .epoch(std::time::UNIX_EPOCH)
        .tick_duration(Duration::from_millis(1))
        .min_message_latency(Duration::from_millis(weather.min_ms))
        .max_message_latency(Duration::from_millis(weather.max_ms))
        .tcp_capacity(4096)
        .simulation_duration(Duration::from_secs(1 << 32))
        .build()
}

/// A cell that receives the outcome of a leadership transfer.
pub type Transferring =
    Rc<RefCell<Option<Result<Result<(Term, MemberId), TransferError>, actix::MailboxError>>>>;

/// Returns the name of a node.
#[must_use]
pub fn name(index: usize) -> String {
    format!("n{index}")
}

/// Returns the cluster address of a node.
#[must_use]
pub fn address(index: usize) -> String {
    format!("n{index}:7000")
}

/// Returns the membership entry of a node.
#[must_use]
pub fn member(index: usize, machine: &Machine) -> Member {
    Member { name: name(index), address: address(index), storage: machine.storage, witness: false }
}
