//! A cluster under load whose engines can compute wrong states. Histories and scenarios share it.

use std::time::Duration;

use baton_messages::reads::Stage;
use baton_messages::reason::Kind;
use baton_messages::roots::{RootReport, TrustError, TrustRoot};
use baton_messages::types::{Height, Tx};

use crate::themes::firewall::Voters;
use crate::{Cluster, ClusterPlan, FakeVoteStore, RootFault, Sender};

/// Interval between the clients' transactions, and between DA blocks.
const LOAD_INTERVAL: Duration = Duration::from_millis(100);
/// Interval at which a condition is evaluated.
const POLL_INTERVAL: Duration = Duration::from_millis(4);
/// Limit for a wait that no promise bounds.
const WAIT_LIMIT: Duration = Duration::from_secs(30);
/// Duration of a slow block. It outlasts several block times, but not the leader's wait for reports.
const SLOW_BLOCK: Duration = Duration::from_millis(450);
/// Maximum number of transactions. Each has a sender of its own, so a refused one leaves no nonce gap.
const MAX_TXS: u64 = 900;

/// The engine of a chain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum App {
    KeyValue,
    /// The embedded EVM with its pools. Without the feature `evm`, this is the key-value app.
    Ethereum,
}

/// A cluster whose clients post and read while time passes. Its methods panic if a promise is broken.
#[derive(Debug)]
pub struct Site {
    pub cluster: Cluster,
    txs: u64,
    next_load: Duration,
    /// The highest tip, and the time at which it was first seen.
    last_block: (Height, Duration),
    longest_gap: Duration,
}

impl Site {
    /// Starts a healthy cluster that `n0` leads. A witness is `n2`.
    #[must_use]
    pub fn start(seed: u64, voters: Voters, app: App) -> Self {
        Self::start_with(seed, voters, app, ClusterPlan::recommended())
    }

    /// Like [`Self::start`], with the other settings of `plan`.
    #[must_use]
    pub fn start_with(seed: u64, voters: Voters, app: App, plan: ClusterPlan) -> Self {
        let witness = (voters == Voters::Witness).then_some(2);
        let vote_store = (voters == Voters::Record).then(FakeVoteStore::default);
        let plan = ClusterPlan { witness, vote_store, observed: true, ..plan };
        let plan = match app {
            #[cfg(feature = "evm")]
            App::Ethereum => ClusterPlan {
                app: crate::ChainApp::new(crate::evm::EvmChain),
                pools: Some(std::rc::Rc::new(crate::evm::WalletPools::default())),
                ..plan
            },
            _ => plan,
        };
        let mut cluster = Cluster::start_initialised(voters.machines(), seed, plan);
        cluster.reach_everywhere(if voters == Voters::Record { 30 } else { 3 });
        cluster.elect(0);
        let last_block = (cluster.highest_tip(), cluster.elapsed());
        let mut site =
            Self { cluster, txs: 0, next_load: Duration::ZERO, last_block, longest_gap: Duration::ZERO };
        site.await_health();
        site.take_longest_gap();
        site
    }

    /// Returns the running members that have an engine.
    #[must_use]
    pub fn engines(&self) -> Vec<usize> {
        self.cluster.up().filter(|index| !self.cluster.host(*index).is_witness()).collect()
    }

    /// Returns whether a member runs and has this reason, which must not be a warning.
    #[must_use]
    pub fn has(&self, index: usize, kind: Kind) -> bool {
        self.cluster.host(index).has_reason(kind)
    }

    /// Returns the highest tip of any member.
    #[must_use]
    pub fn tip(&self) -> Height {
        self.cluster.highest_tip()
    }

    /// Returns the first block that no engine can have begun to execute.
    #[must_use]
    pub fn next_height(&self) -> Height {
        self.tip().next()
    }

    /// Returns the longest time without a new block since the last call.
    pub fn take_longest_gap(&mut self) -> Duration {
        std::mem::take(&mut self.longest_gap)
    }

    /// Posts a new transaction to a member, and returns it.
    pub fn post(&mut self, index: usize) -> Tx {
        self.txs += 1;
        let text = format!("key{}={}", self.txs % 7, self.txs);
        let tx = self.cluster.machine(index).app.tx(Sender::Sitting(self.txs), 0, text);
        self.cluster.submit_tx(index, tx.clone());
        tx
    }

    fn step(&mut self) {
        if self.cluster.elapsed() >= self.next_load {
            self.next_load = self.cluster.elapsed() + LOAD_INTERVAL;
            self.cluster.ledger().make_block();
            let engines = self.engines();
            if self.txs < MAX_TXS && !engines.is_empty() {
                self.post(engines[usize::try_from(self.txs).unwrap_or_default() % engines.len()]);
            }
        }
        self.cluster.advance(POLL_INTERVAL);
        self.longest_gap = self.longest_gap.max(self.cluster.elapsed() - self.last_block.1);
        if self.tip() > self.last_block.0 {
            self.last_block = (self.tip(), self.cluster.elapsed());
        }
    }

    /// Lets time pass under load.
    pub fn pass(&mut self, time: Duration) {
        let until = self.cluster.elapsed() + time;
        while self.cluster.elapsed() < until {
            self.step();
        }
    }

    /// Waits under load until `holds` is true.
    ///
    /// # Panics
    ///
    /// Panics with `problem` after `limit`.
    pub fn within(&mut self, limit: Duration, problem: &str, holds: impl Fn(&Self) -> bool) {
        let deadline = self.cluster.elapsed() + limit;
        while !holds(self) {
            if self.cluster.elapsed() >= deadline {
                panic!(
                    "{problem} after {limit:?}; {}; {}",
                    self.cluster.describe(),
                    self.cluster.obstacles()
                );
            }
            self.step();
        }
    }

    /// Like [`Self::within`], with a generous limit.
    pub fn until(&mut self, what: &str, holds: impl Fn(&Self) -> bool) {
        self.within(WAIT_LIMIT, what, holds);
    }

    /// Waits for this many new blocks.
    pub fn await_blocks(&mut self, count: u64) {
        let goal = self.tip().0 + count;
        self.until("P17: no new blocks", |site| site.tip().0 >= goal);
    }

    /// Waits until each running engine has executed new blocks, has the right state and could lead. Returns the leader.
    pub fn await_health(&mut self) -> usize {
        let goal = Height(self.tip().0 + 3);
        self.until("P17: a member does not recover", |site| {
            let is_healthy = |index: usize| {
                site.cluster.host(index).executions().reached() >= goal.max(site.tip().previous())
                    && !site.cluster.script(index).has_wrong_state()
                    && site.cluster.is_eligible(index)
                    && !site.has(index, Kind::RootTie)
            };
            site.cluster.leader().is_some() && site.engines().into_iter().all(is_healthy)
        });
        self.await_blocks(2);
        self.cluster.wait_for_leader()
    }

    /// Makes these members report the next block's root late, so that the leader builds on its own root first.
    pub fn delay_reports(&self, members: &[usize]) {
        for index in members {
            self.cluster.script(*index).slow_block(Some((self.next_height(), SLOW_BLOCK)));
        }
    }

    /// Gives the engines of `victims` a fault, and waits until one of them has computed a wrong state.
    pub fn strike(&mut self, victims: &[usize], fault: RootFault) {
        let count = |site: &Self| -> u64 {
            victims.iter().map(|index| site.cluster.script(*index).wrong_executions()).sum()
        };
        let before = count(self);
        for index in victims {
            self.cluster.script(*index).miscalculate(Some((fault, self.next_height())));
        }
        self.until("no progress: the fault does not strike", |site| count(site) > before);
    }

    /// Checks for two seconds that a member with a wrong state does not produce, and that its reads fail.
    ///
    /// # Panics
    ///
    /// Panics if the member produces or answers a read, or if no block is committed.
    pub fn require_outvoted(&mut self, index: usize) {
        let reads = [Stage::Executed, Stage::Applied].map(|stage| self.cluster.begin_read(index, stage));
        let tip = self.tip();
        let imports = self.cluster.metrics(index).syncer.snapshot.taken.clone();
        let imported = imports.get();
        for _ in 0..20 {
            self.pass(LOAD_INTERVAL);
            // Another member's snapshot can replace the wrong state.
            if imports.get() > imported {
                return;
            }
            assert!(self.has(index, Kind::WrongRoot), "P17: n{index} no longer reports its wrong root");
            let produces = self.cluster.metrics(index).supervisor.producing.get() == 1;
            assert!(!produces, "P17: n{index} produces with a wrong state");
        }
        assert!(self.tip() > tip && self.cluster.leader() != Some(index), "P17: n{index} holds up the chain");
        for read in reads.map(|read| read.take()) {
            assert!(matches!(read, Some(Err(_))), "P17: n{index} is outvoted, and its read gave {read:?}");
        }
    }

    /// Ends the fault of a member's engine and restarts the member, as an operator would.
    pub fn repair(&mut self, index: usize) {
        self.cluster.kill(index);
        self.cluster.script(index).miscalculate(None);
        self.cluster.restart(index);
    }

    /// Names a member's root as the right one.
    ///
    /// # Errors
    ///
    /// Returns the member's refusal.
    ///
    /// # Panics
    ///
    /// Panics if the member does not reply.
    pub fn trust(&mut self, index: usize) -> Result<RootReport, TrustError> {
        let reply =
            self.cluster.ask(index, |node| async move { node.ports().trust_root.send(TrustRoot).await });
        reply.expect("the member runs").expect("its root verifier replies")
    }

    pub(super) fn trust_if_tied(&mut self, index: usize) {
        if self.has(index, Kind::RootTie) {
            let reply = self.trust(index);
            assert!(reply.is_ok(), "P14: n{index} reports a tie, but refuses the choice: {reply:?}");
        }
    }

    /// Ends all faults, and checks that each acknowledged transaction is in the one chain, and each state is right.
    pub fn finish(mut self) {
        for index in 0..self.cluster.len() {
            self.cluster.script(index).miscalculate(None);
            if !self.cluster.is_up(index) {
                self.cluster.restart(index);
            }
        }
        self.await_health();
        self.cluster.come_to_rest();
    }
}
