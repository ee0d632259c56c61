//! A cluster under load, one of whose voters is in trouble for a while.

use std::rc::Rc;
use std::time::Duration;

use baton_storage::memory::Keep;
use baton_web::admin::protocol::{Answer, Command};
use baton_wiring::wiring::Wiring;

use crate::cluster::MAX_OUTAGE;
use crate::history::Verdict;
use crate::themes::firewall::Voters;
use crate::{CALLS, Cluster, ClusterPlan, FakeVoteStore};

/// The block time, and the interval between the operator's questions.
const TICK: Duration = Duration::from_millis(100);
/// Time in which the members notice a fault. An earlier verdict cannot allow for it.
const NOTICE_TICKS: u32 = 25;
/// Time limit for a verdict, and for a recovery.
const WITHIN: Duration = Duration::from_secs(60);
/// A member that is far behind has missed this number of full blocks. Its link needs over twice [`MAX_OUTAGE`] for them.
const MISSED_BLOCKS: u32 = 90;
const FULL_TX_BYTES: usize = 9_000;
const THIN_LINK_BYTES_PER_SECOND: u64 = 70_000;

/// A fault of one voter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Trouble {
    /// It has returned after many full blocks, and catches up over a thin link.
    FarBehind,
    Down,
    Isolated,
    HungDisk,
    NoEngine,
}

pub(super) struct Site {
    pub(super) cluster: Cluster,
    pub(super) voters: Voters,
    /// The machines that have a vote.
    pub(super) members: Vec<usize>,
    /// The voter in trouble.
    pub(super) sick: Option<(usize, Trouble)>,
    /// The time at which the fault ends, if the operator is still waiting for a verdict.
    cured_at: Duration,
    txs: u64,
}

impl Site {
    /// Starts a cluster, and waits until it could lose any machine.
    pub(super) fn start(seed: u64, voters: Voters, has_short_log: bool) -> Self {
        let mut plan = ClusterPlan {
            observed: true,
            witness: (voters == Voters::Witness).then_some(2),
            vote_store: (voters == Voters::Record).then(FakeVoteStore::default),
            ..ClusterPlan::recommended()
        };
        if !has_short_log {
            plan.snapshot_after = 10_000;
            plan.keep_entries = 10_000;
            plan.adjust = Some(Rc::new(|_, wiring: &mut Wiring| wiring.settings.raft.keep_bytes = 64 << 20));
        }
        let mut cluster = Cluster::start_initialised(voters.machines(), seed, plan);
        cluster.reach_everywhere(if voters == Voters::Record { 30 } else { 5 });
        let members = Vec::from_iter(0..voters.machines());
        Self { cluster, voters, members, sick: None, cured_at: Duration::ZERO, txs: 0 }
    }

    /// Passes one block time, with a transaction of about this size.
    fn tick_with(&mut self, bytes: usize) {
        self.txs += 1;
        if let Some(leader) = self.cluster.leader().filter(|leader| self.has_engine(*leader)) {
            self.cluster.submit(leader, &format!("key={}{}", self.txs, "v".repeat(bytes)));
        }
        self.cluster.advance(TICK);
    }

    pub(super) fn tick(&mut self) {
        self.tick_with(0);
    }

    /// Passes the time in which the members notice a fault.
    pub(super) fn settle(&mut self) {
        for _ in 0..NOTICE_TICKS {
            self.tick();
        }
    }

    pub(super) fn has_engine(&self, index: usize) -> bool {
        !self.cluster.host(index).is_witness()
    }

    /// Puts a voter into trouble, which `lasts` at least this long once the members have noticed it.
    pub(super) fn afflict(&mut self, index: usize, trouble: Trouble, lasts: Duration) {
        match trouble {
            Trouble::FarBehind => {
                self.cluster.kill(index);
                return self.return_far_behind(index, lasts);
            }
            Trouble::Down => self.cluster.crash(index, Keep::None),
            Trouble::Isolated => self.cluster.partition(&[index]),
            Trouble::HungDisk => self.cluster.hang_disk(index),
            Trouble::NoEngine => self.cluster.script(index).unavailable(&CALLS),
        }
        self.settle();
        self.require_blocks("L3: one voter is in trouble");
        self.sick = Some((index, trouble));
        self.cured_at = self.cluster.elapsed() + lasts;
    }

    /// Makes full blocks, and then starts a stopped member behind a thin link.
    pub(super) fn return_far_behind(&mut self, index: usize, lasts: Duration) {
        for _ in 0..MISSED_BLOCKS {
            self.tick_with(FULL_TX_BYTES);
        }
        self.cluster.limit_bandwidth(index, Some(THIN_LINK_BYTES_PER_SECOND));
        self.cluster.restart(index);
        // A member takes no request until its boot has begun.
        self.cluster.step();
        self.sick = Some((index, Trouble::FarBehind));
        self.cured_at = self.cluster.elapsed() + lasts;
    }

    fn cure(&mut self) {
        let Some((index, trouble)) = self.sick.take() else { return };
        match trouble {
            Trouble::FarBehind => self.cluster.limit_bandwidth(index, None),
            Trouble::Down if self.members.contains(&index) => self.cluster.restart(index),
            Trouble::Down => {}
            Trouble::Isolated => self.cluster.heal(),
            Trouble::HungDisk => self.cluster.release_disk(index),
            Trouble::NoEngine => self.cluster.script(index).unavailable(&[]),
        }
    }

    /// Ends the trouble, starts all members, and waits until each has caught up.
    pub(super) fn recover(&mut self) {
        self.cure();
        for index in self.members.clone() {
            if !self.cluster.is_up(index) {
                self.cluster.restart(index);
            }
        }
        self.require_blocks("L1: all faults have ended");
        for index in self.members.clone() {
            self.await_verdict(Verdict::CaughtUp, |_| Some((index, Command::Status)));
        }
    }

    /// Sends a command to a member until the answer has the verdict. `question` selects both for each attempt.
    ///
    /// The trouble ends only between two attempts, so it outlasts the action that follows a verdict.
    pub(super) fn await_verdict(
        &mut self,
        verdict: Verdict,
        question: impl Fn(&Self) -> Option<(usize, Command)>,
    ) -> Answer {
        let deadline = self.cluster.elapsed() + WITHIN;
        loop {
            let answer = question(self).and_then(|(index, command)| self.cluster.command(index, command));
            match answer {
                Some(answer) if Verdict::given_by(&answer).contains(&verdict) => {
                    tracing::info!(?verdict, answer = answer.words(), "a member has given a verdict");
                    return answer;
                }
                answer if self.cluster.elapsed() >= deadline => {
                    self.fail(&format!("L1: {verdict:?} is never given: {answer:?}"))
                }
                Some(_) | None => {}
            }
            if self.cluster.elapsed() >= self.cured_at {
                self.cure();
            }
            self.tick();
        }
    }

    /// Requires new blocks within [`MAX_OUTAGE`]. The first may have been in flight.
    pub(super) fn require_blocks(&mut self, premise: &str) {
        let goal = self.cluster.highest_tip().0 + 3;
        self.require(&format!("{premise}, but no block follows"), |site| {
            site.cluster.highest_tip().0 >= goal
        });
    }

    /// Requires that a condition holds within [`MAX_OUTAGE`].
    pub(super) fn require(&mut self, problem: &str, mut holds: impl FnMut(&mut Self) -> bool) {
        let deadline = self.cluster.elapsed() + MAX_OUTAGE;
        while !holds(self) {
            if self.cluster.elapsed() >= deadline {
                self.fail(problem);
            }
            self.tick();
        }
    }

    pub(super) fn fail(&mut self, problem: &str) -> ! {
        let state = self.cluster.describe();
        panic!("{problem}; in trouble: {:?}; {state}; {}", self.sick, self.cluster.obstacles());
    }
}
