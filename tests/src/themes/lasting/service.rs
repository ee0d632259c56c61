//! A cluster with a full node, as its operator and its users handle it. Every wait has a bound.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use baton_messages::sequencer::PostTxs;
use baton_messages::types::{Height, Tx};
use baton_wiring::wiring::Wiring;

use super::settings::File;
use crate::evm::EvmChain;
use crate::evm::plain::{PlainPools, first_call};
use crate::{ChainApp, ClusterPlan, DaCluster, P2pNet, Sender, Sources};

/// The bound on each wait. It covers a timeout of DA, a hand-over, and the largest burst on the thinnest link.
const WITHIN: Duration = Duration::from_secs(45);
/// The bound for the full node, which may have to notice dead connections first.
const FOLLOWS_WITHIN: Duration = Duration::from_secs(100);
const EPOCH: u64 = 20;
const LARGE_BYTES: usize = 100_000;
/// The age of an old chain. Reading that many DA blocks takes longer than any bound.
const OLD_BLOCKS: Height = Height(300);
const OLD_DA_BLOCKS: u64 = 30_000;

#[derive(Clone, Copy, Debug)]
pub(super) struct Shape {
    pub(super) voters: usize,
    pub(super) is_ethereum: bool,
    /// Whether all members have consistent reads throughout the history.
    pub(super) checks_reads: bool,
}

pub(super) struct Service {
    pub(super) sim: DaCluster,
    pub(super) peers: P2pNet,
    /// The file that each member reads at its next start.
    files: Rc<RefCell<Vec<File>>>,
    is_ethereum: bool,
    /// Number of transactions so far. Each has its own sender.
    sent: usize,
}

impl Service {
    pub(super) fn start(seed: u64, shape: Shape, file: &File) -> Self {
        let files = Rc::new(RefCell::new(vec![file.clone(); shape.voters]));
        let peers = P2pNet::new(seed);
        let for_actors = files.clone();
        let mut plan = ClusterPlan {
            adjust: Some(Rc::new(move |index: usize, wiring: &mut Wiring| {
                for_actors.borrow()[index].apply(wiring)
            })),
            fsync: Duration::from_millis(2),
            forced_epoch: Some(EPOCH),
            snapshots_every: Some(100),
            replay_window: file.options.replay_window,
            p2p: Some(peers.clone()),
            ..ClusterPlan::recommended()
        };
        if !shape.checks_reads {
            plan.readers = None;
        }
        if shape.is_ethereum {
            let for_pools = files.clone();
            plan.app = ChainApp::new(EvmChain);
            plan.pools = Some(Rc::new(PlainPools(move |index: usize| for_pools.borrow()[index].pool())));
        }
        let mut sim = DaCluster::start_with(shape.voters, seed, true, plan);
        sim.cluster.add_full(Sources { peers: true, da: false }, false);
        sim.cluster.start_full();
        Self { sim, peers, files, is_ethereum: shape.is_ethereum, sent: 0 }
    }

    /// Makes the chain long enough for pruning, and far older on DA.
    pub(super) fn age(&mut self) {
        let usual = self.files.borrow()[0].clone();
        let mut quick = usual.clone();
        quick.options.block_time = Duration::from_millis(20);
        quick.options.lazy_mode = false;
        self.roll_out(&quick);
        // With forced inclusion, a real chain would have read those DA blocks one by one.
        if usual.options.forced_namespace.is_none() {
            self.sim.make_blocks(OLD_DA_BLOCKS);
        }
        self.until("L1: the chain does not grow", WITHIN, |sim| sim.tip() >= OLD_BLOCKS);
        self.roll_out(&usual);
    }

    pub(super) fn fail(&mut self, problem: &str) {
        let state = self.sim.cluster.describe();
        panic!("{problem}; {state}; {}", self.sim.cluster.obstacles());
    }

    fn until(&mut self, problem: &str, within: Duration, mut holds: impl FnMut(&mut DaCluster) -> bool) {
        let deadline = self.sim.cluster.elapsed() + within;
        while !holds(&mut self.sim) {
            if self.sim.cluster.elapsed() >= deadline {
                self.fail(&format!("{problem} within {within:?}"));
            }
            self.sim.pass(1);
        }
    }

    pub(super) fn leader(&mut self) -> usize {
        self.until("L1: no leader", WITHIN, |sim| sim.cluster.leader().is_some());
        self.sim.cluster.leader().expect("the wait has ended")
    }

    fn next_tx(&mut self, bytes: usize) -> Tx {
        self.sent += 1;
        if self.is_ethereum {
            first_call(Sender::Sitting(self.sent as u64), bytes)
        } else {
            Tx(format!("key={}{}", self.sent, "x".repeat(bytes)).into())
        }
    }

    /// Requires that a plain transfer is mined. Returns the member that received it, and its block.
    fn transfer(&mut self) -> (usize, Height) {
        let tx = self.next_tx(0);
        let entry = self.sent % self.sim.cluster.len();
        let place = self.sim.cluster.serve(entry, tx);
        self.until(&format!("L1: a transfer to n{entry} is not mined"), WITHIN, |_| place.borrow().is_some());
        (entry, place.take().expect("the wait has ended").height)
    }

    /// Requires that a plain transfer is mined and becomes final. The members take turns to receive it.
    pub(super) fn require_service(&mut self) {
        let (entry, height) = self.transfer();
        // The operator has chosen to post nothing before this many blocks have transactions.
        let min_items = self.files.borrow()[0].options.batching.min_items;
        for _ in 1..min_items {
            self.transfer();
        }
        self.until(&format!("P7: block {height} is not final"), WITHIN, |sim| {
            sim.cluster.host(entry).executions().finalized() >= height
        });
    }

    /// Pauses the chain, and posts large transactions. The cluster may refuse or drop them.
    pub(super) fn hold_large_transactions(&mut self, count: u64) {
        self.sim.pause();
        for _ in 0..count {
            let tx = self.next_tx(LARGE_BYTES);
            let leader = self.leader();
            self.sim.cluster.machine(leader).oracle.attempt(&tx);
            let post = PostTxs { txs: vec![tx], since: None };
            let reply =
                self.sim.cluster.begin(leader, async |node| node.ports().sequencer.post_txs.send(post).await);
            self.until("P9: a large transaction gets no reply", WITHIN, |_| reply.borrow().is_some());
        }
    }

    pub(super) fn resume(&mut self) {
        self.until("L1: the pause does not end", WITHIN, |sim| {
            sim.request_resume();
            sim.cluster.leader().is_some_and(|leader| sim.cluster.reader(leader).pause().is_none())
        });
    }

    /// Kills a member, starts it, and waits until it has caught up.
    pub(super) fn restart(&mut self, index: usize) {
        self.sim.cluster.kill(index);
        self.sim.pass(2);
        self.sim.cluster.restart(index);
        self.sim.pass(4);
        let goal = self.sim.tip();
        self.until(&format!("L1: n{index} does not catch up"), WITHIN, |sim| {
            sim.cluster.host(index).executions().reached() >= goal
        });
    }

    /// Gives one member after the other a new file, and a clean restart.
    pub(super) fn roll_out(&mut self, file: &File) {
        for index in 0..self.sim.cluster.len() {
            self.files.borrow_mut()[index] = file.clone();
            let stopped = self.sim.cluster.begin_shutdown(index);
            self.until(&format!("P8: n{index} does not stop"), WITHIN, |_| stopped.borrow().is_some());
            self.restart(index);
        }
    }

    /// Requires that the full node follows, and checks the stored chains. `may_be_stranded` is set after an outage of the
    /// full node.
    pub(super) fn finish(&mut self, may_be_stranded: bool) {
        let goal = self.sim.tip();
        self.until("L1: the full node does not follow", FOLLOWS_WITHIN, |sim| {
            {
                // It reads no DA and keeps its whole history, so it cannot follow once every member has pruned its next block.
                let cluster = &sim.cluster;
                let own = cluster.full().map_or(Height(0), |full| full.tip().height);
                cluster.full_is_level(goal)
                    || (may_be_stranded && cluster.up().all(|index| cluster.reader(index).pruned() > own))
            }
        });
        // The final check needs the whole chain on the member with the highest tip.
        let cluster = &mut self.sim.cluster;
        if cluster.up().all(|index| cluster.reader(index).first_height_with_body() <= Height(1)) {
            cluster.check();
        }
    }
}
