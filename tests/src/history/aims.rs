//! Aims faults at the rare transitions of queue, reads, vote record, keys, rules and restores (`moments.rs`).
//!
//! Like the trials, these faults follow from the seed, and are not among the deeds. Hand-written histories have none.

use std::time::Duration;

use baton_messages::reads::Stage;
use baton_messages::types::Height;

use super::deeds::Action;
use super::draw::{self, SeededRng};
use super::drive::Driver;
use super::swarm::Swarm;
use super::{DiskFault, EngineFault, EventKind, FullDeed, History, Left, What, Who};
use crate::engine::SLOW_BLOCKS_MS;
use crate::key::KeyFault;
use crate::moments::{self, Aim, Moment, Reply};

/// The frequency of a moment in the histories that reach it.
#[derive(Clone, Copy)]
enum Occurs {
    /// Aims wait from the start.
    Rarely,
    /// Aims wait from a random time.
    Often,
}

/// A moment, the percentage of histories that aim at it, and the possible fates of its reply.
type Target = (Moment, Occurs, u64, &'static [Reply]);

const NO_REPLY: &[Reply] = &[Reply::Intact];
const CALL: &[Reply] = &[Reply::Intact, Reply::Lost, Reply::Lost, Reply::Late(120), Reply::Late(450)];
const ENGINE: &[Reply] = &[Reply::Intact, Reply::Lost, Reply::Lost];
const DATA: &[Reply] = &[Reply::Intact, Reply::Lost, Reply::Forged, Reply::Forged];

/// The fewer histories reach a moment, the more of them aim at it.
const TARGETS: &[Target] = &[
    (Moment::AdditionStored, Occurs::Often, 35, CALL),
    (Moment::DropStored, Occurs::Often, 50, CALL),
    (Moment::ActivationStored, Occurs::Rarely, 15, CALL),
    (Moment::SettingsStored, Occurs::Rarely, 8, CALL),
    (Moment::PauseStored, Occurs::Rarely, 30, CALL),
    (Moment::MembershipStored, Occurs::Rarely, 15, CALL),
    (Moment::PostsAdmitted, Occurs::Often, 50, CALL),
    (Moment::TxsForwarded, Occurs::Often, 25, CALL),
    (Moment::Acknowledged, Occurs::Often, 20, NO_REPLY),
    (Moment::TxDropped, Occurs::Often, 35, NO_REPLY),
    (Moment::ReadIndexServed, Occurs::Often, 70, CALL),
    (Moment::RecordClaimed, Occurs::Rarely, 40, CALL),
    (Moment::RecordVotes, Occurs::Rarely, 50, CALL),
    (Moment::RecordAsked, Occurs::Rarely, 50, CALL),
    (Moment::RecordAdvanced, Occurs::Often, 50, CALL),
    (Moment::RecordCheckpointed, Occurs::Rarely, 25, CALL),
    (Moment::RecordFoundRestored, Occurs::Rarely, 70, CALL),
    (Moment::RotationDue, Occurs::Rarely, 45, NO_REPLY),
    (Moment::ProposerNamed, Occurs::Rarely, 70, &[Reply::Lost]),
    (Moment::Rotated, Occurs::Rarely, 45, NO_REPLY),
    (Moment::KeysServed, Occurs::Rarely, 25, CALL),
    (Moment::JoinAnswered, Occurs::Rarely, 20, CALL),
    (Moment::RaftSnapshotInstalled, Occurs::Rarely, 25, CALL),
    (Moment::BlocksServed, Occurs::Rarely, 40, DATA),
    (Moment::ChunkServed, Occurs::Rarely, 50, CALL),
    (Moment::PeerChunkServed, Occurs::Rarely, 30, DATA),
    (Moment::PeerHistoryServed, Occurs::Rarely, 90, &[Reply::Forged]),
    (Moment::StateImported, Occurs::Rarely, 60, ENGINE),
    (Moment::HistoryStored, Occurs::Rarely, 60, ENGINE),
    (Moment::RolledBack, Occurs::Rarely, 60, ENGINE),
    (Moment::Built, Occurs::Often, 15, ENGINE),
    (Moment::Executed, Occurs::Often, 15, ENGINE),
];

const ROLLOUT_TARGETS: &[Target] = &[
    (Moment::SettingsServed, Occurs::Rarely, 60, CALL),
    (Moment::SettingsStored, Occurs::Rarely, 60, CALL),
    (Moment::RuleDue, Occurs::Rarely, 60, NO_REPLY),
];

/// Maximum duration of a blow. It spans an election and a few blocks.
pub(super) const LONGEST_BLOW_MS: u64 = 800;

/// The state of a history's aimed faults.
pub(super) struct Aims {
    pub(super) rng: SeededRng,
    pub(super) is_on: bool,
    /// The member that holds only the chain's first key, or only the later ones.
    lacks_keys: Option<usize>,
}

impl Aims {
    pub(super) fn new(history: &History, is_adjusted: bool) -> Self {
        let is_on = !is_adjusted && draw::has_aims(history);
        Self { rng: SeededRng::new(history.seed ^ 0x6169_6d73), is_on, lacks_keys: None }
    }
}

impl Driver {
    /// Schedules the aimed faults. No node may have run yet.
    pub(super) fn begin_aims(&mut self, history: &History) {
        if !self.aims.is_on {
            return;
        }
        self.aim_at(TARGETS);
        self.let_peers_lie(history);
        self.plan_rewind();
        self.plan_plots(history);
        self.plan_slow_block(history.seed);
        if !history.shape.keys.rotations.is_empty() && self.aims.rng.percent(35) {
            // The first member is also the first leader.
            self.cluster.machine(0).key_service.hold_only(&[0]);
            self.aims.lacks_keys = Some(0);
            let in_ms = self.aims.rng.between(draw::SPAN_MS / 4, draw::SPAN_MS);
            self.schedule(in_ms, Action::AddKeys);
        } else if !history.shape.keys.rotations.is_empty() && self.voters > 1 && self.aims.rng.percent(50) {
            let machine = self.cluster.machine(1);
            machine.key_service.hold_only(&Vec::from_iter(1..machine.keys.all().len()));
            self.aims.lacks_keys = Some(1);
        }
        if let Some(index) = self.aims.lacks_keys {
            self.schedule(0, Action::WatchKeys { index, executed: Height(0), strikes: 0 });
        }
    }

    /// Makes one block slow on every engine, early enough for all to finish it before the faults end.
    fn plan_slow_block(&mut self, seed: u64) {
        let Some(ms) = Swarm::of(seed).and_then(|swarm| swarm.pick("slow block", &SLOW_BLOCKS_MS)) else {
            return;
        };
        let in_ms = SeededRng::new(seed ^ 0x736c_6f77).between(1_000, draw::SPAN_MS * 3 / 4);
        self.schedule(in_ms, Action::SlowBlock(Duration::from_millis(ms)));
    }

    pub(super) fn aim_at_rollout(&mut self) {
        if self.aims.is_on {
            self.aim_at(ROLLOUT_TARGETS);
        }
    }

    fn aim_at(&mut self, targets: &[Target]) {
        for &(moment, occurs, percent, replies) in targets {
            let count = if self.aims.rng.percent(percent) { self.aims.rng.between(1, 3) } else { 0 };
            for _ in 0..count {
                let rng = &mut self.aims.rng;
                let (in_ms, skip) = match occurs {
                    Occurs::Rarely => (0, rng.pick(&[0, 0, 0, 0, 1, 3])),
                    Occurs::Often => (rng.below(draw::SPAN_MS), 0),
                };
                let aim = Aim { moment, skip, reply: rng.pick(replies) };
                self.schedule(in_ms, Action::Arm(aim));
            }
        }
    }

    /// Restarts the member that lacks keys with all of them.
    pub(super) fn add_keys(&mut self) {
        let Some(index) = self.aims.lacks_keys.take() else { return };
        let machine = self.cluster.machine(index);
        self.crash(index, Left::All, 0, "it gets the other keys");
        machine.key_service.hold_only(&Vec::from_iter(0..machine.keys.all().len()));
    }

    /// Follows up on the aims that have struck since the last call.
    pub(super) fn strike_hits(&mut self) {
        for (Aim { moment, reply, .. }, member) in moments::take_hits() {
            self.note(None, EventKind::Trouble { text: Some(format!("aimed at {moment:?}: {reply:?}")) });
            let for_ms = self.aims.rng.pick(&[20, 150, 400, 400, LONGEST_BLOW_MS]);
            // A blow could hide the effect of a spoilt reply.
            if reply == Reply::Intact || self.aims.rng.percent(35) {
                let (blow, in_ms) = (self.blow(moment, member, for_ms), self.aims.rng.pick(&[0, 0, 0, 2, 6]));
                self.schedule(in_ms, Action::Deed(blow));
            }
            if moment == Moment::RotationDue {
                self.plot_rotation();
            }
            if self.cluster.readers().is_some() {
                let end_ms = if let Reply::Late(ms) = reply { ms } else { for_ms };
                for in_ms in [1, end_ms - 1, end_ms + 2] {
                    self.schedule(in_ms, Action::Read);
                }
            }
        }
    }

    fn blow(&mut self, moment: Moment, member: Option<usize>, for_ms: u64) -> What {
        let rng = &mut self.aims.rng;
        let (node, left) = (rng.pick(&[Who::Leader, member.map_or(Who::Leader, Who::Node)]), draw::left(rng));
        let follower = Who::Follower(rng.index(self.voters));
        match (moment, rng.below(12)) {
            (Moment::PeerChunkServed | Moment::PeerHistoryServed, _) => {
                What::Full(FullDeed::CrashAt { after: rng.between(1, 6), left, down_ms: for_ms })
            }
            (Moment::RotationDue, 0 | 3) => What::Key {
                node: Some(node),
                fault: rng.pick(&[KeyFault::Away, KeyFault::LosesReplies]),
                for_ms,
            },
            (_, 0..=2) => What::Crash { node, left, down_ms: for_ms },
            (_, 3 | 4) => What::Partition { away: vec![node], for_ms },
            (_, 5) if self.voters >= 5 => What::Partition { away: vec![Who::Leader, follower], for_ms },
            (_, 5..=7) => What::Transfer { to: follower },
            (_, 8) => What::Freeze { node, for_ms },
            (_, 9) => What::Disk { node, fault: rng.pick(&[DiskFault::Sync, DiskFault::Written]), for_ms },
            _ => What::Engine { node, fault: rng.pick(&[EngineFault::Away, EngineFault::Lost]), for_ms },
        }
    }

    /// Begins a checked read on every running member.
    pub(super) fn read_everywhere(&mut self) {
        for index in Vec::from_iter(self.cluster.up()) {
            drop(self.cluster.begin_read(index, self.aims.rng.pick(&[Stage::Applied, Stage::Executed])));
        }
    }
}
