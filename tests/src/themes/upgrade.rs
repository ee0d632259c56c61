//! Histories of an upgrade in two steps (ADR 113): members upgrade and go back, and then the upgrade is finalized. An
//! operator changes the roster, the pause and the record of the archive throughout.
//!
//! - **Always (A25).** The log keeps the previous formats until an operator finalizes, or until all voters have run this
//!   release for [`WAIT`] without a restart. A restored cluster is new, and does not wait.
//! - **After each step (P5).** Every member has the facts that the operator has last written.

use std::collections::BTreeSet;
use std::time::Duration;

use baton_messages::cluster::MemberChange;
use baton_messages::command::{COMMAND_VERSION, Command, PREVIOUS_VERSION};
use baton_messages::control::WriteKey;
use baton_messages::facts::{Fact, Paused};
use baton_messages::pause::PauseKind;
use baton_messages::raft::Record;
use baton_messages::roster::Admission;
use baton_messages::types::{Grant, Term};
use baton_storage::Continuation;
use baton_storage::memory::Keep;
use baton_web::admin::protocol::{self, Answer};
use futures::executor::block_on;
use uuid::Uuid;

use crate::cluster::{member, name};
use crate::history::SeededRng;
use crate::history::faults::{Faults, variant_name};
use crate::{Cluster, ClusterPlan};

const WAIT: Duration = Duration::from_secs(6);
const TICK: Duration = Duration::from_millis(250);
const WITHIN: Duration = Duration::from_secs(30);

#[derive(Clone, Copy, Debug)]
enum Step {
    /// A member restarts with the other release.
    Switch,
    PowerLoss,
    /// A member is down until it needs a Raft snapshot.
    Outage,
    Revoke,
    /// The operator pauses the chain, or resumes it.
    Pause,
    /// The log records an archive, or its end.
    Archive,
    /// Operators' commands fill the table of idempotency keys.
    Displace,
}

/// The way in which the upgrade is finalized.
#[derive(Clone, Copy, Debug)]
enum Ending {
    Time,
    Command,
    /// Members lose power within the round of the activation.
    Blow,
    /// A follower misses the activation, and installs a Raft snapshot.
    Absence,
}

/// The loss of a cluster, before or after the finalization.
#[derive(Clone, Copy, Debug)]
enum Loss {
    Recover,
    Restore,
}

pub(super) fn play(seed: u64, faults: &mut Faults) {
    let mut history = Driver::start(seed);
    let any = [Step::PowerLoss, Step::Outage, Step::Revoke, Step::Pause, Step::Archive, Step::Displace];
    history.take_steps(&[&any[..], &[Step::Switch; 4]].concat(), 5, faults);
    history.upgrade_all();

    let loss = history.rng.pick(&[None, Some(Loss::Recover), Some(Loss::Restore)]);
    let loss = loss.filter(|loss| faults.inject(history.cluster.elapsed(), &variant_name(loss), ""));
    let is_lost_first = history.rng.percent(50);
    if is_lost_first {
        history = history.lose(loss);
    }
    let ending =
        history.rng.pick(&[Ending::Time, Ending::Command, Ending::Blow, Ending::Blow, Ending::Absence]);
    let is_injected = faults.inject(history.cluster.elapsed(), &variant_name(&ending), "finalizes");
    history.finalize(if is_injected { ending } else { Ending::Time });
    if !is_lost_first {
        history = history.lose(loss);
    }
    history.take_steps(&any, 2, faults);
    if history.pause.is_some() {
        history.take(Step::Pause, 0);
    }
    if matches!(loss, Some(Loss::Restore)) {
        // The final checks of `settle` need the audit logs of the lost machines.
        history.cluster.reach_everywhere(history.cluster.highest_tip().0 + 10);
        history.cluster.empty_queues();
        history.cluster.check_places();
    } else {
        history.cluster.settle();
    }
}

struct Driver {
    rng: SeededRng,
    cluster: Cluster,
    /// The members with the previous release.
    old: BTreeSet<usize>,
    last_start: Duration,
    /// Whether the upgrade may be finalized without the wait.
    is_requested: bool,
    revoked: BTreeSet<String>,
    pause: Option<Paused>,
    has_archive: bool,
}

impl Driver {
    fn start(seed: u64) -> Self {
        let plan = ClusterPlan {
            snapshot_after: 20,
            keep_entries: 5,
            finalize_after: WAIT,
            ..ClusterPlan::default()
        };
        let mut driver = Self {
            rng: SeededRng::new(seed ^ 0x0075_7067_7261_6465),
            cluster: Cluster::of(3, seed, plan),
            old: (0..3).collect(),
            last_start: Duration::ZERO,
            is_requested: false,
            revoked: BTreeSet::new(),
            pause: None,
            has_archive: false,
        };
        driver.cluster.record_places();
        (0..3).for_each(|index| driver.restart(index));
        driver.cluster.reach_everywhere(5);
        driver.cluster.edit_roster(&["admission auto"]).expect("A25: the previous release takes no roster");
        driver
    }

    fn members(&self) -> Vec<usize> {
        self.cluster.up().collect()
    }

    fn restart(&mut self, index: usize) {
        self.cluster.restart_knowing(
            index,
            if self.old.contains(&index) { PREVIOUS_VERSION } else { COMMAND_VERSION },
        );
        self.last_start = self.cluster.elapsed();
    }

    fn is_finalized(&self) -> bool {
        self.cluster.up().any(|index| self.cluster.reader(index).is_finalized())
    }

    /// Passes time under load, and checks that the upgrade is not finalized early.
    fn pass(&mut self, time: Duration) {
        let until = self.cluster.elapsed() + time;
        while self.cluster.elapsed() < until {
            if let Some(leader) = self.cluster.leader().filter(|_| self.pause.is_none()) {
                let text = format!("at{}=1", self.cluster.elapsed().as_millis());
                self.cluster.submit(leader, &text);
            }
            self.cluster.advance(TICK);
            if self.is_finalized() && !self.is_requested {
                let waited = self.cluster.elapsed() - self.last_start;
                assert!(
                    self.old.is_empty() && waited >= WAIT,
                    "A25: finalized {waited:?} after the start of a voter"
                );
                self.is_requested = true;
            }
        }
    }

    fn until(&mut self, problem: &str, mut holds: impl FnMut(&mut Self) -> bool) {
        let deadline = self.cluster.elapsed() + WITHIN;
        while !holds(self) {
            assert!(self.cluster.elapsed() < deadline, "{problem}; {}", self.cluster.describe());
            self.pass(TICK);
        }
    }

    /// Waits until every member has applied the leader's log and has the operator's facts.
    fn require_facts(&mut self) {
        self.pass(TICK * 4);
        let leader = self.cluster.wait_for_leader();
        let goal = self.cluster.reader(leader).applied();
        self.until("P5: a member lacks a fact that the operator has written", |driver| {
            driver.cluster.up().map(|index| driver.cluster.reader(index)).all(|reader| {
                let facts = reader.facts();
                reader.applied() >= goal
                    && reader.gaps().is_empty()
                    && (facts.roster.admission, &facts.roster.revoked) == (Admission::Auto, &driver.revoked)
                    && facts.pause == driver.pause
                    && facts.has_archive.unwrap_or(false) == driver.has_archive
            })
        });
    }

    fn take_steps(&mut self, steps: &[Step], count: usize, faults: &mut Faults) {
        for _ in 0..count {
            let (step, members) = (self.rng.pick(steps), self.members());
            let victim = self.rng.pick(&members);
            if faults.inject(self.cluster.elapsed(), &variant_name(&step), format!("n{victim}")) {
                self.take(step, victim);
                self.require_facts();
            }
        }
    }

    fn take(&mut self, step: Step, victim: usize) {
        match step {
            // One member stays behind, so that the time does not run out before another one goes back.
            Step::Switch if self.old.iter().eq([&victim]) => {}
            Step::Switch => {
                self.cluster.kill(victim);
                if !self.old.remove(&victim) {
                    self.old.insert(victim);
                }
                self.restart(victim);
            }
            Step::PowerLoss => {
                self.cluster.crash(victim, Keep::None);
                self.restart(victim);
            }
            Step::Outage => {
                self.cluster.kill(victim);
                self.pass(TICK * 16);
                self.restart(victim);
            }
            Step::Revoke => {
                self.revoked.insert(format!("label{}", self.revoked.len()));
                self.write_roster();
            }
            Step::Pause => {
                let paused = Paused { kind: PauseKind::Ordinary, reason: "an upgrade".to_owned() };
                self.pause = if self.pause.is_some() { None } else { Some(paused) };
                self.write(&Fact::Pause(self.pause.clone()));
            }
            Step::Archive => {
                self.has_archive = !self.has_archive;
                self.write(&Fact::Archive(self.has_archive));
            }
            Step::Displace => self.cluster.displace_keys(),
        }
    }

    fn write(&mut self, fact: &Fact) {
        self.until("L1: a fact is not recorded", |driver| {
            let leader = driver.cluster.wait_for_leader();
            driver.cluster.record(leader, Command::Fact(fact.clone())).is_ok()
        });
    }

    fn statements(&self) -> Vec<String> {
        self.revoked.iter().map(|label| format!("revoke {label}")).collect()
    }

    fn write_roster(&mut self) {
        let statements = self.statements();
        let statements: Vec<&str> = statements.iter().map(String::as_str).collect();
        self.until("L1: the roster is not recorded", |driver| {
            driver.cluster.edit_roster(&statements).is_ok()
        });
    }

    /// Upgrades the remaining members. A follower then returns for a moment, during which no report of it arrives.
    fn upgrade_all(&mut self) {
        let leader = self.cluster.wait_for_leader();
        if !self.old.contains(&leader) {
            let answer = self.cluster.command(leader, protocol::Command::Finalize);
            assert!(
                matches!(answer, Some(Answer::Refused(_))),
                "A25: beside {:?}, finalize gets {answer:?}",
                self.old
            );
        }
        while let Some(index) = self.old.pop_first() {
            self.cluster.kill(index);
            self.restart(index);
            self.require_facts();
        }
        self.pass(WAIT / 3);
        let follower = (self.cluster.wait_for_leader() + 1) % 3;
        self.cluster.kill(follower);
        self.restart(follower);
        self.pass(WAIT * 2 / 3);
        for index in self.members() {
            let left = self.cluster.view(index).upgrade.and_then(|upgrade| upgrade.seconds_left);
            assert!(matches!(left, Some(1..=2)), "P14: the status of n{index} shows {left:?} of 2 seconds");
        }
    }

    fn finalize(&mut self, ending: Ending) {
        let (leader, members) = (self.cluster.wait_for_leader(), self.members());
        self.is_requested |= !matches!(ending, Ending::Time);
        match ending {
            Ending::Time => {}
            Ending::Command => self.until("L1: finalize is refused", |driver| {
                let leader = driver.cluster.wait_for_leader();
                driver.cluster.command(leader, protocol::Command::Finalize) == Some(Answer::Finalized)
            }),
            Ending::Blow => self.activate_and_crash(leader),
            Ending::Absence => {
                let absent = members.iter().copied().find(|index| *index != leader);
                absent.inspect(|index| self.cluster.kill(*index));
                self.cluster.record(leader, Command::Activate(COMMAND_VERSION)).expect("L1: a majority runs");
                self.take(Step::Revoke, leader);
                self.take(Step::Displace, leader);
                self.pass(TICK * 8);
                absent.inspect(|index| self.restart(*index));
            }
        }
        self.require_finalization();
    }

    fn require_finalization(&mut self) {
        self.pass(TICK);
        self.until("L1: the upgrade is not finalized", |driver| {
            driver.cluster.up().all(|index| driver.cluster.reader(index).is_finalized())
        });
        self.is_requested = true;
        self.require_facts();
    }

    /// Proposes the activation, and behind it a roster in the earlier form.
    fn activate_and_crash(&mut self, leader: usize) {
        self.revoked.insert(format!("label{}", self.revoked.len()));
        let roster = self.cluster.reader(leader).facts().roster.clone().edited(&self.statements());
        let write = WriteKey::Roster(roster.expect("valid statements"));
        let record =
            Record { grant: Grant { term: self.term(leader) }, command: Command::Activate(COMMAND_VERSION) };
        let written = self.cluster.begin(leader, |node| async move {
            let ports = node.ports();
            futures::join!(ports.raft.record.send(record), ports.control.write_key.send(write)).1
        });
        self.cluster.advance(Duration::from_micros(self.rng.below(8_000)));
        let is_confirmed = matches!(written.take(), Some(Ok(Ok(None))));
        let victims = if self.rng.percent(50) { vec![leader] } else { self.members() };
        for index in &victims {
            self.cluster.crash(*index, self.rng.pick(&[Keep::None, Keep::All, Keep::Torn(1)]));
        }
        victims.into_iter().for_each(|index| self.restart(index));
        if !is_confirmed {
            self.pass(TICK);
            self.write_roster();
        }
    }

    fn term(&self, index: usize) -> Term {
        Term(self.cluster.node(index).vote().map_or(0, |vote| vote.leader_id.term))
    }

    /// Stops all members of a paused chain, and continues from the leader's disk.
    fn lose(mut self, loss: Option<Loss>) -> Self {
        let Some(loss) = loss else { return self };
        if self.pause.is_none() {
            self.take(Step::Pause, 0);
        }
        self.pass(TICK * 4);
        let leader = self.cluster.wait_for_leader();
        let (term, was_finalized) = (self.term(leader), self.is_finalized());
        self.members().into_iter().for_each(|index| self.cluster.kill(index));
        match loss {
            Loss::Recover => {
                block_on(self.cluster.machine(leader).open().go_on_alone(Uuid::from_u128(7)))
                    .expect("a recovery");
                self.restart(leader);
                self.require_facts();
                assert!(self.is_finalized() || !was_finalized, "A25: a recovery undoes the finalization");
            }
            Loss::Restore => return self.restore(leader, term),
        }
        self
    }

    fn restore(mut self, from: usize, term: Term) -> Self {
        let old = self.cluster.machine(from);
        let mut machine = old.another(0);
        machine.disk = old.disk.copy();
        machine.guard.replace(old.guard.slots());
        let store = machine.open();
        let tip = store.reader().tip();
        block_on(store.leave_cluster(machine.storage, machine.keys.proposer_at(tip.height), vec![]))
            .expect("a backup");
        let store = machine.open();
        store.begin_roster(None).expect("the disk works");
        let roster = store.reader().roster().expect("P13: a restore loses the roster").to_string();
        let pause = store.restore_point().expect("the disk works").pause_at(tip.height);
        let continuation = Continuation { pause, ..Continuation::default() };
        let (writer, founder) = (store.writer(Box::new(|_| {})), member(0, &machine));
        block_on(writer.take_over(tip.height, tip.hash, founder, Uuid::from_u128(7), term, continuation))
            .expect("a restore");
        drop((writer, store));

        self.cluster = self.cluster.restored(machine);
        self.is_requested = true;
        // A backup has the archive in its settings, which these members lack.
        self.has_archive = false;
        self.pass(WAIT / 2);
        assert!(self.is_finalized(), "A25: a restored cluster does not begin finalized");
        self.cluster
            .edit_roster(&roster.lines().collect::<Vec<_>>())
            .expect("L1: a sole voter takes no roster");
        let learners = vec![name(self.cluster.join()), name(self.cluster.join())];
        self.require_finalization();
        self.cluster.change_at_leader(&MemberChange::Promote(learners));
        self
    }
}
