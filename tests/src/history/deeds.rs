//! Applies deeds (faults and operator actions) to the cluster, and ends each fault when its time is up.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use actix::MailboxError;
use baton_messages::cluster::{HandOff, HandOffError, HandedOff, MemberChange, Pause, Resume};
use baton_messages::types::{Height, Term, Tx};
use baton_storage::backend::StoreError;
use baton_storage::memory::Keep;

use super::drive::Driver;
use super::forgeries::Lie;
use super::rewind::{self, Rewound};
use super::triggers::Armed;
use super::{Among, DaFault, DiskFault, EngineFault, EventKind, Left, Port, Situation, What, Who};
use crate::cluster::{Sources, address, name};
use crate::engine::{CALLS, REJECTED};
use crate::moments::{self, Aim};
use crate::power::Power;

/// A cell that receives the reply to a hand-off request.
type HandOffAnswer = Rc<RefCell<Option<Result<Result<HandedOff, HandOffError>, MailboxError>>>>;

/// A hand-off request that awaits its reply.
pub(super) struct HandingOff {
    to: usize,
    /// The term at the time of the request.
    term: Term,
    /// The number of times that the target had been started at the time of the request.
    starts: u64,
    answer: HandOffAnswer,
}

/// A cell that receives the result of a node's shutdown.
type Stopping = Rc<RefCell<Option<Result<(), MailboxError>>>>;

/// Interval at which the operator repeats a resume request that had no effect.
pub(super) const RESUME_AGAIN_MS: u64 = 200;

/// A scheduled action, usually the end of a fault.
pub(super) enum Action {
    /// Applies a fault that an event has triggered (`What::On`).
    Deed(What),
    Arm(Aim),
    /// Begins a read on every member.
    Read,
    /// Makes the next block take this long on every engine.
    SlowBlock(Duration),
    /// Gives a member the keys that it lacks.
    AddKeys,
    /// See `Driver::watch_keys`.
    WatchKeys {
        index: usize,
        executed: Height,
        strikes: u32,
    },
    Rewind(rewind::Step),
    /// Ends the delay of a node's port.
    Delay(usize, Port),
    /// Reports that a node has enough free space again.
    SpaceFreed(usize),
    /// Restarts a node.
    Start(usize),
    /// Reinstalls a node whose disk is lost, damaged or outdated.
    Reinstall(usize),
    Rejoin(Vec<usize>),
    RejoinOneWay(usize, usize),
    Release(usize, usize),
    Weather,
    Thaw(usize),
    Disk(usize, DiskFault),
    Engine(usize),
    Da,
    DaOf(usize),
    Guard(usize),
    Key(usize),
    /// Ends a fault of the vote record for one node, or for all nodes.
    Record(Option<usize>),
    Resume,
    /// Polls a node's shutdown. Once the shutdown is complete, the node stays down. The last field is the
    /// downtime in milliseconds.
    Stopped(usize, Stopping, u64),
    Guest(usize),
    WrongCluster(usize),
    FullStarts,
    FullThaws,
    FullDisk,
    /// Restores the full node's connections to these sources.
    FullJoins(Sources),
    /// Sends a hostile peer's next forged messages, and repeats until `until_ms`.
    Lie {
        id: String,
        lie: Lie,
        until_ms: u64,
    },
}

/// Converts `Left` to the equivalent setting of the simulated disk.
pub(super) fn keep(left: Left) -> Keep {
    match left {
        Left::All => Keep::All,
        Left::Nothing => Keep::None,
        Left::Prefix(count) => Keep::Prefix(count),
        Left::Torn(count) => Keep::Torn(count),
    }
}

/// Makes disk operations fail as `fault` specifies. Hanging and slow disks are handled by the caller.
pub(super) fn fail(power: &Power, fault: DiskFault) {
    let io = || StoreError::Io("scripted".to_owned());
    match fault {
        DiskFault::Full => power.fail("disk.write", StoreError::Full("scripted".to_owned())),
        DiskFault::Write => power.fail("disk.write", io()),
        DiskFault::Written => power.fail("disk.written", io()),
        DiskFault::Sync => power.fail("disk.sync", io()),
        DiskFault::Synced => power.fail("disk.synced", io()),
        DiskFault::Hang | DiskFault::Slow(_) => {}
    }
}

/// Maximum number of machines that join during a history.
const MAX_JOINED: usize = 2;
/// Time from the start of a node with a damaged or outdated disk until the operator reinstalls the node.
const REINSTALL_AFTER_MS: u64 = 1_200;

/// Approximate size of a guard record.
const GUARD_RECORD_BYTES: u64 = 160;

impl Driver {
    pub(super) fn who(&self, who: Who) -> Option<usize> {
        let leader = self.cluster.leader();
        let found = match who {
            Who::Node(index) => Some(index),
            Who::Leader => leader,
            Who::Follower(number) => {
                let others: Vec<usize> = self.cluster.up().filter(|index| Some(*index) != leader).collect();
                (!others.is_empty()).then(|| others[number % others.len()])
            }
        };
        found.filter(|index| *index < self.cluster.len())
    }

    fn up(&self, who: Who) -> Option<usize> {
        self.who(who).filter(|index| self.cluster.is_up(*index))
    }

    /// Returns the node if it is running and accepts transactions.
    fn serving(&self, who: Who) -> Option<usize> {
        self.up(who).filter(|index| !self.cluster.host(*index).is_witness())
    }

    /// Returns the node if the cluster can afford to lose its disk, and no reinstallation or membership
    /// change is pending.
    fn spare(&self, who: Who) -> Option<usize> {
        let index = self.up(who)?;
        let pending = self.scheduled.values().any(|action| matches!(action, Action::Reinstall(_)));
        let all = !self.operator.is_busy() && !pending && self.cluster.can_spare(index);
        all.then_some(index)
    }

    pub(super) fn crash(&mut self, index: usize, left: Left, down_ms: u64, reason: &str) {
        if !self.cluster.is_up(index) {
            return;
        }
        self.record_crash_situations(index);
        let before = self.cluster.machine(index).disk.losses();
        self.pending_crashes.remove(&index);
        self.cluster.crash(index, keep(left));
        let machine = self.cluster.machine(index);
        let after = machine.disk.losses();
        if after.0 > before.0 {
            self.reached(Situation::TornWrite);
        }
        if after.1 > before.1 {
            self.reached(Situation::LostWrites);
        }
        // The engine is a separate process on the same machine, so a power loss also affects its disk.
        machine.engine_disk.crash(match left {
            Left::All => Keep::All,
            _ => Keep::Prefix(self.rng.index(12)),
        });
        self.clients.gone(index);
        self.note(Some(index), EventKind::Ended { reason: reason.to_owned() });
        self.schedule(down_ms, Action::Start(index));
    }

    /// Records the situations that a crash of this node reaches, such as a leader's crash between commit and
    /// signature.
    fn record_crash_situations(&mut self, index: usize) {
        if self.cluster.host(index).power().last() == Some("guard.tear") {
            self.reached(Situation::TornGuard);
        }
        if self.cluster.leader() != Some(index) {
            return;
        }
        let (tip, signed) = self.cluster.reached_heights();
        if tip > signed {
            self.reached(Situation::CrashBetweenCommitAndSign);
        }
        let posted = self.cluster.ledger().tip();
        if signed > posted {
            self.reached(Situation::CrashBetweenSignAndDa);
        }
        if let Some(gossiped_height) = self.cluster.gossiped() {
            if signed > gossiped_height {
                self.reached(Situation::CrashBetweenSignAndGossip);
            }
            if gossiped_height > posted {
                self.reached(Situation::CrashBetweenGossipAndDa);
            }
        }
        if posted > self.cluster.reader(index).da_progress().headers {
            self.reached(Situation::CrashBetweenDaAndRecord);
        }
    }

    pub(super) fn deed(&mut self, what: &What) {
        if self.act(what).is_some() {
            self.note(None, EventKind::Done { what: what.clone() });
        }
    }

    /// Applies a deed. Returns `None` if the deed does not apply in the current state.
    fn act(&mut self, what: &What) -> Option<()> {
        match what {
            What::Crash { node, left, down_ms } => {
                let index = self.up(*node)?;
                self.crash(index, *left, *down_ms, "crash");
            }
            What::CrashAt { node, among, after, left, down_ms } => {
                let index = self.up(*node)?;
                let prefix = match among {
                    Among::All => "",
                    Among::Disk => "disk.",
                    Among::Guard => "guard.",
                    Among::Da => "da.",
                };
                self.cluster.host(index).power().cut_at(prefix, *after);
                // A guard record fills only the first bytes of its slot in the guard file. Tear the write
                // within those bytes, so that the record is damaged.
                let torn_bytes = usize::try_from(self.now_ms() % GUARD_RECORD_BYTES).unwrap_or_default();
                self.cluster.machine(index).guard.tear_at(torn_bytes);
                self.pending_crashes.insert(index, (*left, *down_ms));
            }
            What::Blackout { left, down_ms, apart_ms } => {
                let all: Vec<usize> = self.cluster.up().collect();
                for (count, index) in (0..).zip(all) {
                    self.crash(index, *left, down_ms + apart_ms * count, "power lost everywhere");
                }
                self.reached(Situation::Blackout);
            }
            What::Apart { for_ms } => {
                let all: Vec<usize> = (0..self.cluster.len()).collect();
                for index in &all {
                    self.cluster.partition(&[*index]);
                }
                if *for_ms > 150 {
                    self.reached(Situation::Apart);
                }
                for index in all {
                    self.schedule(*for_ms, Action::Rejoin(vec![index]));
                }
            }
            What::Partition { away, for_ms } => {
                let mut away: Vec<usize> = away.iter().filter_map(|who| self.who(*who)).collect();
                away.sort_unstable();
                away.dedup();
                if away.is_empty() {
                    return None;
                }
                let led = self.cluster.leader().is_some_and(|leader| away.contains(&leader));
                if led && away.len() * 2 < self.voters && *for_ms > 100 {
                    self.reached(Situation::LeaderInMinority);
                }
                self.cluster.partition(&away);
                self.schedule(*for_ms, Action::Rejoin(away));
            }
            What::CutOneWay { from, to, for_ms } => {
                let (from, to) = self.pair(*from, *to)?;
                self.cluster.cut_one_way(from, to);
                self.schedule(*for_ms, Action::RejoinOneWay(from, to));
            }
            What::Hold { from, to, for_ms } => {
                let (from, to) = self.pair(*from, *to)?;
                self.cluster.hold(from, to);
                self.schedule(*for_ms, Action::Release(from, to));
            }
            What::Weather { storm, for_ms } => {
                self.cluster.net().set_weather(storm.weather());
                self.schedule(*for_ms, Action::Weather);
            }
            What::Freeze { node, for_ms } => {
                let index = self.up(*node)?;
                self.cluster.freeze(index, true);
                if *for_ms > 150 {
                    self.reached(Situation::Slept);
                }
                self.schedule(*for_ms, Action::Thaw(index));
            }
            What::Clock { node, by_ms } => {
                let index = self.who(*node)?;
                self.cluster.jump_clock(index, *by_ms);
            }
            What::Disk { node, fault, for_ms } => {
                let index = self.up(*node)?;
                self.disk(index, *fault);
                self.schedule(*for_ms, Action::Disk(index, *fault));
            }
            What::Flip { .. } | What::Wipe { .. } | What::Restore { .. } => return self.damage(what),
            What::Engine { node, fault, for_ms } => {
                let index = self.up(*node)?;
                let script = self.cluster.script(index);
                match fault {
                    EngineFault::Slow(ms) => script.slow(Duration::from_millis(*ms)),
                    EngineFault::Hang => script.hang(),
                    EngineFault::Picky => script.picky(true),
                    EngineFault::Away => script.unavailable(&CALLS),
                    EngineFault::Lost => script.restart(Keep::Prefix(self.rng.index(12))),
                }
                self.schedule(*for_ms, Action::Engine(index));
            }
            What::Da { fault, for_ms } => {
                let ledger = self.cluster.ledger();
                match fault {
                    DaFault::Away => ledger.set_away(true),
                    DaFault::Slow(ms) => ledger.set_slow(Duration::from_millis(*ms)),
                    DaFault::FalseError => ledger.set_false_error(true),
                    DaFault::Late(ms) => ledger.set_late(Duration::from_millis(*ms)),
                }
                self.schedule(*for_ms, Action::Da);
            }
            What::DaOf { node, for_ms } => {
                let index = self.who(*node)?;
                self.cluster.cut_da(index, true);
                self.schedule(*for_ms, Action::DaOf(index));
            }
            What::Guard { node, for_ms } => {
                let index = self.up(*node)?;
                self.cluster.machine(index).guard.fail(true);
                self.schedule(*for_ms, Action::Guard(index));
            }
            What::Join => {
                if self.joined >= MAX_JOINED {
                    return None;
                }
                self.joined += 1;
                self.cluster.join();
            }
            What::Promote { .. } | What::Demote { .. } | What::Remove { .. } | What::Replace { .. } => {
                return self.members(what);
            }
            What::Transfer { to } => {
                let (leader, to) = (self.cluster.leader()?, self.up(*to)?);
                if leader == to {
                    return None;
                }
                drop(self.cluster.begin_transfer(leader, to));
            }
            What::HandOff { to } => {
                let (leader, to) = (self.cluster.leader()?, self.who(*to)?);
                let request = HandOff { to: Some(name(to)), reason: "scripted".to_owned() };
                let answer = self.cluster.begin(leader, move |node| async move {
                    node.ports().hand_off.send(request).timeout(Duration::from_secs(10)).await
                });
                let term = Term(self.cluster.host(leader).vote().map_or(0, |vote| vote.leader_id.term));
                self.handing_off.push(HandingOff {
                    to,
                    term,
                    starts: self.cluster.host(to).starts(),
                    answer,
                });
            }
            What::Pause { for_ms } => {
                let leader = self.cluster.leader()?;
                drop(self.cluster.begin(leader, |node| async move {
                    node.ports().pause.do_send(Pause { reason: "scripted".to_owned() });
                }));
                self.schedule(*for_ms, Action::Resume);
            }
            What::Upgrade { node, down_ms } => {
                let index = self.up(*node)?;
                let stopping = self.cluster.begin_shutdown(index);
                self.schedule(20, Action::Stopped(index, stopping, *down_ms));
            }
            What::Twin { .. } | What::Stray { .. } | What::WrongCluster { .. } => return self.mistake(what),
            What::Full(deed) => return self.full_deed(deed),
            What::Stale => {
                let leader = self.cluster.leader()?;
                self.send_invalid_requests(leader)?;
            }
            &What::On { trigger, after_ms, strike, for_ms } => {
                self.triggers.armed.push(Armed { trigger, after_ms, strike, for_ms });
            }
            What::Delay { node, port, by_ms, for_ms } => {
                let index = self.up(*node)?;
                self.cluster.host(index).delay(*port, Duration::from_millis(*by_ms));
                self.schedule(*for_ms, Action::Delay(index, *port));
            }
            What::Burst { node, txs, bytes } => {
                let index = self.serving(*node)?;
                self.clients.burst(&mut self.cluster, index, *txs, *bytes);
            }
            What::ForcedBurst { txs, bytes } => self.users.burst(&self.cluster, *txs, *bytes)?,
            What::Broadcast { apart_ms } => {
                self.clients.broadcast(&mut self.cluster, *apart_ms, &mut self.rng)
            }
            What::PostedAndForced { node } => {
                let index =
                    self.serving(*node).filter(|index| self.cluster.machine(*index).app.is_key_value())?;
                let tx = Tx(format!("both={}", self.now_ms()).into());
                self.users.force_posted(&self.cluster, &tx)?;
                drop(self.cluster.post(index, tx));
            }
            What::LowSpace { node, for_ms } => {
                let index = self.up(*node)?;
                self.cluster.report_low_space(index, true);
                self.schedule(*for_ms, Action::SpaceFreed(index));
            }
            What::Record(deed) => return self.record_deed(*deed),
            What::Key { node, fault, for_ms } => return self.key_deed(*node, *fault, *for_ms),
            What::Rejected { node } => {
                let index =
                    self.serving(*node).filter(|index| self.cluster.machine(*index).app.is_key_value())?;
                drop(self.cluster.post(index, Tx(format!("{REJECTED}{}", self.now_ms()).into())));
            }
        }
        Some(())
    }

    fn pair(&self, from: Who, to: Who) -> Option<(usize, usize)> {
        let (from, to) = (self.who(from)?, self.who(to)?);
        (from != to).then_some((from, to))
    }

    fn disk(&mut self, index: usize, fault: DiskFault) {
        let (power, disk) = (self.cluster.host(index).power(), self.cluster.machine(index).disk);
        let left = Keep::Prefix(self.rng.index(4));
        if fault == DiskFault::Sync {
            disk.keep_at_reopen(left);
        }
        fail(&power, fault);
        match fault {
            DiskFault::Hang => self.cluster.hang_disk(index),
            DiskFault::Slow(ms) => self.cluster.slow_disk(index, Some(Duration::from_millis(ms))),
            _ => {}
        }
    }

    fn damage(&mut self, what: &What) -> Option<()> {
        let (node, down_ms) = match what {
            What::Flip { node, down_ms, .. } | What::Wipe { node, down_ms } => (*node, *down_ms),
            What::Restore { node, down_ms, .. } => (*node, *down_ms),
            _ => return None,
        };
        let index = self.spare(node)?;
        if let What::Wipe { .. } = what {
            self.crash(index, Left::Nothing, u64::MAX / 2, "its disk is lost");
            self.cluster.write_off(index);
            self.schedule(down_ms, Action::Reinstall(index));
            return Some(());
        }
        let image = self.cluster.host(index).image();
        if let What::Restore { .. } = what {
            // Skip an empty copy. The node must return with its old identity, and an empty disk stores no
            // identity.
            image.as_ref().filter(|image| image.holds_anything())?;
        }
        self.crash(index, Left::All, down_ms, "down");
        self.cluster.write_off(index);
        let disk = self.cluster.machine(index).disk;
        match what {
            What::Flip { pick, .. } => {
                let (family, key) = disk.damage(*pick)?;
                let text = format!("{} {:02x?} is damaged", family.name(), &key[..]);
                self.note(Some(index), EventKind::Trouble { text: Some(text) });
                self.cluster.expect_damage(index, true);
            }
            _ => self.cluster.replace_disk(index, image?),
        }
        self.schedule(down_ms + REINSTALL_AFTER_MS, Action::Reinstall(index));
        Some(())
    }

    fn members(&mut self, what: &What) -> Option<()> {
        let leader = self.cluster.leader()?;
        // Do not change the membership while the nodes run different releases. A change can turn a voter with
        // the older release into a learner. The remaining voters then switch to the newer command version,
        // and that learner stops. The stop is correct behaviour, but the checks report it as a failure.
        if self.operator.is_busy() || !self.command_versions.is_empty() {
            return None;
        }
        // The other two voters must stay, to outvote an old disk.
        if matches!(self.rewound, Some(Rewound::Disk(_))) {
            return None;
        }
        let change = match what {
            What::Promote { node } => MemberChange::Promote(vec![name(self.who(*node)?)]),
            What::Demote { node } => MemberChange::Demote(name(self.who(*node)?)),
            What::Remove { node } => MemberChange::Remove(name(self.who(*node)?)),
            What::Replace { node } => {
                let (old, membership) = (self.who(*node)?, self.cluster.membership()?);
                let voters: BTreeSet<_> = membership.membership().voter_ids().collect();
                let learner = membership.nodes().find(|(id, _)| !voters.contains(id));
                MemberChange::Replace { old: name(old), new: learner?.1.name.clone() }
            }
            _ => return None,
        };
        self.operator.change(leader, change, false, &mut self.cluster);
        Some(())
    }

    fn mistake(&mut self, what: &What) -> Option<()> {
        match what {
            What::Twin { node, for_ms } => {
                let index = self.spare(*node)?;
                // The twin is a second machine that runs on a copy of the node's disk. Start it only if every
                // member has seen the original node. A member that sees the twin first mistakes the original
                // for the copy, until the original restarts (found by seed 2477).
                let mut others = (0..self.cluster.len()).filter(|other| *other != index);
                if !others
                    .all(|other| self.operator.retired.contains(&other) || self.cluster.has_met(other, index))
                {
                    return None;
                }
                let guest = self.cluster.start_twin(index)?;
                self.schedule(*for_ms, Action::Guest(guest));
            }
            What::Stray { for_ms } => {
                let guest = self.cluster.start_stray(self.cluster.leader()?)?;
                self.schedule(*for_ms, Action::Guest(guest));
            }
            What::WrongCluster { for_ms } => {
                let leader = self.cluster.leader()?;
                let guest = self.cluster.start_stray(leader)?;
                self.schedule((*for_ms).max(400), Action::WrongCluster(guest));
            }
            _ => return None,
        }
        Some(())
    }

    pub(super) fn run_action(&mut self, action: Action) {
        match action {
            Action::SpaceFreed(index) => self.cluster.report_low_space(index, false),
            Action::Deed(what) => self.deed(&what),
            Action::Arm(aim) => moments::arm(aim, self.cluster.host(0).power()),
            Action::Read => self.read_everywhere(),
            Action::SlowBlock(time) => {
                self.coverage.injected("slow block");
                self.cluster.slow_down_next_block(time);
            }
            Action::WatchKeys { index, executed, strikes } => self.watch_keys(index, executed, strikes),
            Action::AddKeys => self.add_keys(),
            Action::Rewind(step) => self.rewind(step),
            Action::Delay(index, port) => self.cluster.host(index).delay(port, Duration::ZERO),
            Action::Start(index) => {
                if !self.cluster.is_up(index) && !self.operator.retired.contains(&index) {
                    self.start(index);
                }
            }
            Action::Reinstall(index) => self.reinstall(index),
            Action::Rejoin(away) => self.cluster.rejoin(&away),
            Action::RejoinOneWay(from, to) => self.cluster.rejoin_one_way(from, to),
            Action::Release(from, to) => self.cluster.release(from, to),
            Action::Weather => self.cluster.net().set_weather(self.usual),
            Action::Thaw(index) => self.cluster.freeze(index, false),
            Action::Disk(index, fault) => self.heal_disk(index, fault),
            Action::Engine(index) => self.heal_engine(index),
            Action::Da => self.cluster.ledger().heal(),
            Action::DaOf(index) => self.cluster.cut_da(index, false),
            Action::Guard(index) => self.cluster.machine(index).guard.fail(false),
            Action::Key(index) => self.cluster.machine(index).key_service.set_fault(None),
            Action::Record(node) => {
                self.cluster.vote_store().iter().for_each(|store| store.set_fault(node, None))
            }
            Action::Resume => {
                self.resume();
                // The request has no effect while there is no leader, so the operator repeats it.
                if self.is_paused() {
                    self.schedule(RESUME_AGAIN_MS, Action::Resume);
                }
            }
            Action::Stopped(index, stopping, down_ms) => {
                if !self.cluster.is_up(index) {
                    return;
                }
                if stopping.borrow().is_none() {
                    return self.schedule(20, Action::Stopped(index, stopping, down_ms));
                }
                if !self.command_versions.is_empty() {
                    self.command_versions.insert(index, self.newer_version);
                }
                self.crash(index, Left::All, down_ms, "told to stop");
            }
            Action::Guest(guest) => self.cluster.end_guest(guest),
            Action::FullStarts => self.cluster.start_full(),
            Action::FullThaws => self.cluster.freeze_full(false),
            Action::FullDisk => self.heal_full_disk(),
            Action::FullJoins(ways) => self.cut_full(ways, false),
            Action::Lie { id, lie, until_ms } => self.send_forgeries(id, lie, until_ms),
            Action::WrongCluster(guest) => {
                if let Some(leader) = self.cluster.leader() {
                    let (name, address) = (name(guest), address(guest));
                    let change = MemberChange::Add { name, address };
                    self.operator.change(leader, change, false, &mut self.cluster);
                }
                self.schedule(400, Action::Guest(guest));
            }
        }
    }

    pub(super) fn start(&mut self, index: usize) {
        match self.command_versions.get(&index).copied() {
            Some(version) => self.cluster.restart_knowing(index, version),
            None => self.cluster.restart(index),
        }
    }

    pub(super) fn heal_disk(&mut self, index: usize, fault: DiskFault) {
        let power = self.cluster.host(index).power();
        match fault {
            DiskFault::Full if power.failed() > 0 => self.reached(Situation::DiskFull),
            DiskFault::Hang if self.cluster.hung(index) > 0 => self.reached(Situation::DiskHung),
            _ => {}
        }
        power.heal();
        self.cluster.slow_disk(index, None);
        self.cluster.release_disk(index);
    }

    pub(super) fn heal_engine(&mut self, index: usize) {
        let script = self.cluster.script(index);
        script.slow(Duration::ZERO);
        script.slow_block(None);
        script.picky(false);
        script.unavailable(&[]);
        script.release();
    }

    /// Returns whether block production is paused according to any running node.
    pub(super) fn is_paused(&self) -> bool {
        let mut nodes = self.cluster.up().filter_map(|index| self.cluster.host(index).node());
        nodes.any(|node| node.reader().pause().is_some())
    }

    pub(super) fn resume(&mut self) {
        for index in self.cluster.up().collect::<Vec<_>>() {
            drop(self.cluster.begin(index, |node| async move { node.ports().resume.do_send(Resume) }));
        }
    }

    /// Wipes and restarts a node, as an operator would after finding its disk lost, damaged or outdated.
    fn reinstall(&mut self, index: usize) {
        self.check_damage_reported(index);
        if self.cluster.is_up(index) {
            self.crash(index, Left::All, u64::MAX / 2, "a person sets it up anew");
        }
        self.operator.wipe_and_readmit(index, &mut self.cluster);
        if !self.command_versions.is_empty() {
            // The operator installs the newest release.
            self.command_versions.insert(index, self.newer_version);
        }
        self.start(index);
    }

    /// Checks that a node has reported the damage if it has read a damaged record (P8).
    fn check_damage_reported(&mut self, index: usize) {
        let host = self.cluster.host(index);
        if !host.has_read_damage() {
            return;
        }
        let reported = host.node().is_some_and(|node| !node.alarms().is_empty() || node.trouble().is_some());
        let refused = self.cluster.refused_to_start(index);
        assert!(
            reported || refused || !host.is_up(),
            "P8: n{index} read a damaged record and says nothing; {}",
            self.cluster.describe()
        );
        if reported || refused {
            self.reached(Situation::DamageRefused);
        }
    }

    /// Checks that the target of a hand-off had executed every block (F2).
    fn check_hand_off_target(&self, to: usize, request_term: Term, starts: u64, handed: &HandedOff) {
        // A successful hand-off makes the target the leader of the very next term. Any other outcome comes
        // from an ordinary election, which this check does not cover.
        if handed.to != name(to) || handed.term != Term(request_term.0 + 1) {
            return;
        }
        let Some(elected) = self.cluster.elected_in(handed.term).filter(|elected| elected.node == to) else {
            return;
        };
        // The target may have crashed after the old leader chose it, and the crash may have lost executed
        // blocks. So if the target has restarted, use the highest height that it executed in any boot. The
        // loss is harmless, because the target gets no grant until it has caught up again (P6).
        let executed = if elected.starts == starts { elected.executed } else { elected.ever_executed };
        assert!(
            executed >= elected.tip,
            "F2: leadership was handed to n{to}, whose engine had executed {executed} of {} blocks",
            elected.tip
        );
    }

    /// Processes the replies to hand-offs and invalid requests that have arrived.
    pub(super) fn answers(&mut self) {
        let mut answered = vec![];
        self.handing_off.retain(|request| match request.answer.borrow_mut().take() {
            Some(answer) => {
                answered.push((request.to, request.term, request.starts, answer));
                false
            }
            None => true,
        });
        for (to, term, starts, answer) in answered {
            let Ok(answer) = answer else { continue };
            if let Ok(handed) = &answer {
                self.check_hand_off_target(to, term, starts, handed);
            }
            match &answer {
                Ok(_) => self.reached(Situation::HandedOff),
                Err(HandOffError::Aborted(_)) => self.reached(Situation::HandOffAborted),
                Err(_) => {}
            }
            let (ok, text) = (answer.is_ok(), format!("{answer:?}"));
            self.note(None, EventKind::HandedOff { ok, text });
        }
        self.check_invalid_request_replies();
    }
}
