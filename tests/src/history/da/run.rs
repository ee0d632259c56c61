//! Runs a history with a DA node per member, and judges it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use baton_actors::signing::signer::audit::Event as Audit;
use baton_messages::da::Namespace;
use baton_messages::types::{DaHeight, Hash, Height};
use baton_storage::memory::Keep;

use super::{DaHistory, Loss, Plot};
use crate::cluster::{ClusterPlan, DaCluster, DaState};

/// Number of DA blocks in which a member notices another one, or a change of its DA node.
const NOTICE_BLOCKS: u64 = 12;
/// Number of DA blocks for which an outdated cluster is watched.
const WATCH_BLOCKS: u64 = 40;
/// Number of DA blocks after which a resume needs DA.
const LONG_PAUSE_BLOCKS: u64 = 130;
const FAST_CLOCK_MS: i64 = 8 * 3_600_000;

/// The part of the chain that an outdated cluster lacks.
struct Lost {
    /// The highest block in any outdated log.
    end: Height,
    hashes: BTreeMap<Height, Hash>,
    /// The DA blocks with headers above `end`.
    places: Vec<DaHeight>,
    /// The sources that could show it, each with the tick from which the cluster must heed it.
    sources: Vec<(u64, String)>,
}

pub(super) struct Run<'a> {
    history: &'a DaHistory,
    pub(super) sim: DaCluster,
    /// The machine of each of the history's members.
    machines: Vec<usize>,
    /// Number of DA block times since the faults began.
    ticks: u64,
    lost: Option<Lost>,
    /// Whether a height was signed again that nothing could have shown. That ends the history.
    has_forked: bool,
    reached: BTreeSet<String>,
}

impl<'a> Run<'a> {
    pub(super) fn start(history: &'a DaHistory, plan: ClusterPlan) -> Self {
        let mut sim = DaCluster::start_with(history.voters, history.seed, true, plan);
        let leader = sim.cluster.wait_for_leader();
        let machines = (0..history.members.len()).map(|place| (leader + place) % history.voters).collect();
        let reached = BTreeSet::from([format!("{:?}", history.plot)]);
        Self { history, sim, machines, ticks: 0, lost: None, has_forked: false, reached }
    }

    pub(super) fn elapsed(&self) -> Duration {
        self.sim.cluster.elapsed()
    }

    pub(super) fn go(&mut self) -> BTreeSet<String> {
        let history = self.history;
        self.sim.cluster.submit(self.machines[0], "key=value");
        for _ in 0..history.congestion / 2 {
            self.sim.run_halted();
            if self.sim.seal(true) {
                self.reach("Expiry");
            }
        }
        if history.has_short_log && matches!(history.plot, Plot::PowerCut | Plot::OldDisks) {
            self.sim.cluster.kill(self.machines[1]);
        }
        self.sim.pass(3);
        if history.is_paused {
            self.sim.pause();
            self.reach("Pause");
        }
        match history.plot {
            Plot::Running => {
                let mark = self.sim.head();
                self.sim.pass(history.before.min(8));
                self.set_states(mark);
                self.recover();
            }
            Plot::PowerCut => {
                self.sim.cut_power();
                let mark = self.sim.head();
                self.sim.pass(history.before + history.after);
                self.restart(mark);
                self.recover();
            }
            Plot::OldDisks => self.old_disks(),
            Plot::PausedCopy => self.paused_copy(),
            Plot::StaleMajority => self.stale_majority(),
        }
        if !self.sim.cluster.ledger().places_of(Namespace::of("baton-marker")).is_empty() {
            self.reach("Marker");
        }
        std::mem::take(&mut self.reached)
    }

    fn reach(&mut self, situation: &str) {
        self.reached.insert(situation.to_owned());
    }

    fn set_states(&self, mark: DaHeight) {
        for (index, member) in self.machines.iter().zip(&self.history.members) {
            self.sim.set(*index, member.da, mark);
            self.sim.take_requests(*index);
        }
    }

    /// Starts the members one after another.
    fn restart(&mut self, mark: DaHeight) {
        let history = self.history;
        self.set_states(mark);
        // The members that elect a leader must all be heard. A later one may come too late.
        let needed = history.voters / 2 + 1;
        for (place, (index, member)) in self.machines.clone().into_iter().zip(&history.members).enumerate() {
            self.pass(if place == 0 { 0 } else { member.delay }, true);
            self.sim.cluster.jump_clock(index, if history.has_fast_clocks { FAST_CLOCK_MS } else { 0 });
            self.sim.cluster.restart(index);
            self.note_source(index, if place < needed { 0 } else { NOTICE_BLOCKS });
        }
    }

    /// Records whether a member's DA node can show the lost blocks.
    fn note_source(&mut self, index: usize, within: u64) {
        if let Some(lost) = &mut self.lost
            && !self.sim.cluster.host(index).is_witness()
            && let Some(place) = lost.places.iter().find(|place| self.sim.serves(index, **place))
        {
            lost.sources
                .push((self.ticks + within, format!("the DA node of n{index} serves DA block {place}")));
        }
    }

    /// Advances time under the network's faults. With `resumes`, an operator keeps trying to end a pause.
    fn pass(&mut self, blocks: u64, resumes: bool) {
        let history = self.history;
        for _ in 0..blocks {
            if self.has_forked {
                break;
            }
            if resumes && self.ticks.is_multiple_of(4) {
                self.sim.request_resume();
            }
            self.sim.run_halted();
            self.check_signatures();
            if self.ticks < history.halt {
                self.reach("Halt");
            } else if !self.has_forked && self.sim.seal(self.ticks < history.halt + history.congestion) {
                self.reach("Expiry");
            }
            self.ticks += 1;
        }
        for (index, member) in self.machines.iter().zip(&history.members) {
            if self.sim.take_requests(*index) > 0 {
                self.reached.extend(format!("{:?}", member.da).split('(').next().map(str::to_owned));
            }
        }
    }

    /// Returns the headers that the present machines have signed.
    fn signed(&self) -> Vec<(Height, Hash)> {
        let lines = (0..self.history.voters).flat_map(|index| self.sim.cluster.machine(index).audit.since(0));
        lines
            .filter_map(|line| match line.event {
                Audit::Signed { height, hash, .. } => Some((height, hash)),
                _ => None,
            })
            .collect()
    }

    fn check_signatures(&mut self) {
        let Some(lost) = &self.lost else { return };
        let is_second =
            |(height, hash): &(Height, Hash)| lost.hashes.get(height).is_some_and(|first| first != hash);
        let Some((height, _)) = self.signed().into_iter().find(is_second) else { return };
        if let Some((_, source)) = lost.sources.iter().find(|(from, _)| *from <= self.ticks) {
            panic!(
                "P13: block {height} was signed again in tick {}, although {source}; the logs ended at {}; members {:?} {}",
                self.ticks,
                lost.end,
                self.machines,
                self.sim.cluster.describe()
            );
        }
        self.has_forked = true;
        self.reach("BlindFork");
    }

    /// Lets the network's faults pass, and requires progress with one current DA node.
    fn recover(&mut self) {
        let history = self.history;
        self.pass((history.halt + history.congestion).saturating_sub(self.ticks) + NOTICE_BLOCKS, true);
        if history.members.iter().all(|member| member.da != DaState::Current) {
            self.sim.set(self.machines[self.machines.len() - 1], DaState::Current, DaHeight(0));
            self.reach("Repair");
        }
        self.sim.finalize();
    }

    fn old_disks(&mut self) {
        let (history, end, mark) = (self.history, self.sim.cut_power(), self.sim.head());
        let machines = (0..history.voters).map(|index| self.sim.cluster.machine(index));
        let images: Vec<_> =
            machines.map(|machine| machine.twin(machine.disk.after_crash(Keep::All))).collect();
        self.sim.pass(history.before);
        (0..history.voters).for_each(|index| self.sim.cluster.restart(index));
        self.continue_beyond(end);
        let intact = history.has_intact_disk.then_some(self.machines[0]);
        if let Some((lost, index)) = self.lost.as_mut().zip(intact) {
            lost.sources.push((0, format!("n{index} has it")));
        }
        for (index, image) in images.into_iter().enumerate().filter(|(index, _)| Some(*index) != intact) {
            self.sim.cluster.restore_image(index, image);
        }
        self.restart(mark);
        self.pass(WATCH_BLOCKS, true);
        self.overrule(true);
    }

    /// Lets the history's operator overrule each member that finds no evidence. `resumes` is as in `pass`.
    fn overrule(&mut self, resumes: bool) {
        if !self.history.is_overruled() {
            return;
        }
        for index in self.machines.clone() {
            if !self.has_forked && self.sim.overrule_if_blind(index) {
                // An intact disk lacks no block, so nothing can refute it.
                let is_intact = self.history.plot == Plot::OldDisks
                    && self.history.has_intact_disk
                    && index == self.machines[0];
                let mut sources = self.lost.iter().flat_map(|lost| &lost.sources);
                if let Some((_, source)) = sources.find(|(from, _)| *from <= self.ticks && !is_intact) {
                    panic!("P13: n{index} reports no evidence, although {source}");
                }
                self.pass(WATCH_BLOCKS, resumes);
            }
        }
    }

    /// Strikes a member whose DA node has served it a lost header, and later starts the absent voters without DA. The other
    /// members must not forget that header.
    pub(super) fn strike_informed_member(&mut self, loss: Loss) {
        let Some(lost) = &self.lost else { return };
        let is_informed = |index: &usize| lost.places.iter().any(|place| self.sim.has_served(*index, *place));
        let Some(index) = self.machines.iter().copied().find(is_informed) else { return };
        self.pass(NOTICE_BLOCKS, true);
        match loss {
            Loss::Power => self.sim.cluster.crash(index, Keep::None),
            Loss::Links => self.sim.cluster.partition(&[index]),
            Loss::DaNode => self.sim.set(index, DaState::Away, DaHeight(0)),
        }
        self.pass(NOTICE_BLOCKS, true);
        for absent in (0..self.history.voters).filter(|index| !self.machines.contains(index)) {
            self.sim.set(absent, DaState::Away, DaHeight(0));
            self.sim.cluster.restart(absent);
        }
        self.pass(WATCH_BLOCKS, true);
        self.overrule(true);
    }

    /// Both followers return from images. If they could know that, starting the intact member must repair the cluster.
    fn stale_majority(&mut self) {
        let history = self.history;
        let intact = self.sim.cluster.wait_for_leader();
        self.machines = vec![(intact + 1) % 3, (intact + 2) % 3];
        let mark = self.sim.head();
        let mut images = vec![];
        for index in self.machines.clone() {
            self.sim.pass(u64::from(history.has_short_log) * 2);
            let machine = self.sim.cluster.machine(index);
            images.push((index, machine.twin(machine.disk.after_crash(Keep::All))));
        }
        let end = self.sim.tip().next();
        self.sim.make_blocks(history.before);
        self.continue_beyond(end);
        for (index, image) in images {
            self.sim.cluster.restore_image(index, image);
        }
        self.restart(mark);
        self.pass(WATCH_BLOCKS, false);
        self.overrule(false);
        if self.lost.take().is_some_and(|lost| !lost.sources.is_empty()) {
            self.sim.cluster.restart(intact);
            self.recover();
        }
    }

    /// Lets the chain grow beyond `end`, cuts the power, and records what logs with that last block lack.
    fn continue_beyond(&mut self, end: Height) {
        while self.sim.cluster.ledger().tip() <= end.next() {
            self.sim.finalize();
        }
        self.sim.cut_power();
        self.sim.pass(self.history.after);
        let copies = self.sim.cluster.ledger().header_copies().into_iter();
        let places = copies.filter(|(height, _)| *height > end).map(|(_, place)| place).collect();
        let source =
            (!self.history.is_overruled()).then(|| (0, "DA has it, and the members wait for DA".to_owned()));
        let hashes = self.signed().into_iter().collect();
        self.lost = Some(Lost { end, hashes, places, sources: Vec::from_iter(source) });
    }

    fn repair_da_nodes(&self) {
        for index in &self.machines {
            self.sim.set(*index, DaState::Current, DaHeight(0));
        }
    }

    /// Posts a second header for the tip. A member must keep the evidence, and the chain must continue (P13).
    pub(super) fn steal_key(&mut self) {
        self.repair_da_nodes();
        self.sim.finalize();
        self.sim.continue_elsewhere(self.sim.tip());
        self.sim.pass(WATCH_BLOCKS);
        let cluster = &self.sim.cluster;
        let has_evidence = cluster.up().any(|index| !cluster.reader(index).evidence().is_empty());
        assert!(has_evidence, "P13: no member has noticed two headers of one height; {}", cluster.describe());
        self.sim.finalize();
    }

    /// Returns whether the running members have signed a height again, which nothing could have shown them.
    pub(super) const fn has_forked(&self) -> bool {
        self.has_forked
    }

    /// Starts the intact member beside a stale majority that has forked. All members must stop (P13).
    ///
    /// With `is_warned`, the majority has found the first chain on DA before. DA stays halted, because its checks refuse
    /// a second header.
    pub(super) fn meet_after_fork(&mut self, is_warned: bool) {
        if is_warned {
            self.repair_da_nodes();
        }
        for _ in 0..WATCH_BLOCKS {
            self.sim.run_halted();
        }
        let stopped: Vec<usize> =
            (0..self.history.voters).filter(|index| !self.machines.contains(index)).collect();
        for index in stopped {
            self.sim.cluster.restart(index);
        }
        for _ in 0..WATCH_BLOCKS {
            self.sim.run_halted();
        }
        let cluster = &self.sim.cluster;
        for index in cluster.up().filter(|index| !cluster.host(*index).is_witness()) {
            let has_stopped = !cluster.node(index).alarms().is_empty();
            assert!(has_stopped, "P13: n{index} continues beside another chain; {}", cluster.describe());
        }
    }

    /// Repairs the DA nodes of a paused copy, whose resume may be waiting for them.
    pub(super) fn show_copy_da(&mut self) {
        self.repair_da_nodes();
        self.pass(WATCH_BLOCKS, false);
    }

    fn paused_copy(&mut self) {
        let (history, end, mark) = (self.history, self.sim.tip(), self.sim.head());
        self.sim.make_blocks(history.before);
        let places = vec![self.sim.continue_elsewhere(end.next())];
        self.set_states(mark);
        let is_long = history.after >= LONG_PAUSE_BLOCKS;
        let sources = Vec::from_iter(is_long.then(|| (0, "DA has it, and the pause was long".to_owned())));
        self.lost =
            Some(Lost { end, hashes: BTreeMap::from([(end.next(), Hash::default())]), places, sources });
        self.machines.clone().into_iter().for_each(|index| self.note_source(index, 0));
        self.pass(if is_long { LONG_PAUSE_BLOCKS } else { NOTICE_BLOCKS }, false);
        self.pass(WATCH_BLOCKS / 2, true);
    }
}
