//! Watchdogs for a leader that produces no blocks, because its storage hangs or its production has stalled.
//!
//! Each watchdog has hysteresis. A leader steps down only in favour of a healthier member, and stays if all
//! members have the same problem (hazards E3, L3, S5, S6).

use std::time::Duration;

use baton_messages::mutation::{Mutation, planted};
use baton_messages::types::Height;

use super::peers::{Moment, Peers, Times, can_produce, hangs};

/// A stall, with the limit that it exceeded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Stuck {
    /// The storage thread is blocked on the disk.
    #[error("the disk has not responded for {0:?}")]
    Disk(Duration),
    /// A block is due but has not been produced.
    #[error("no block for {0:?} although one is due")]
    Blocks(Duration),
}

/// A watchdog's result: `None` for no change, `Some(Some(_))` for a new stall, and `Some(None)` for a
/// recovery.
pub(crate) type Change = Option<Option<Stuck>>;

/// Detects a storage thread that is blocked on the disk.
#[derive(Debug)]
pub(crate) struct StorageWatch {
    limit: Duration,
    is_stalled: bool,
    healthy_since: Option<Moment>,
}

/// Time that storage must stay responsive to count as recovered, as a multiple of the stall limit.
const RECOVERY_FACTOR: u32 = 4;

impl StorageWatch {
    /// Creates a watch that reports operations taking longer than `limit`.
    #[must_use]
    pub(crate) const fn new(limit: Duration) -> Self {
        Self { limit, is_stalled: false, healthy_since: None }
    }

    /// Returns whether storage is stalled or has not been responsive long enough since a stall.
    #[must_use]
    pub(crate) const fn is_in_trouble(&self) -> bool {
        self.is_stalled
    }

    /// Updates the watch with the duration of the storage thread's current operation.
    pub(crate) fn look(&mut self, now: Moment, busy_for: Option<Duration>) -> Change {
        let busy_for = busy_for.unwrap_or_default();
        if busy_for > self.limit && !planted(Mutation::SpeakWhileDiskHangs) {
            self.healthy_since = None;
            let before = std::mem::replace(&mut self.is_stalled, true);
            return (!before).then_some(Some(Stuck::Disk(self.limit)));
        }
        if !self.is_stalled {
            return None;
        }
        if busy_for > self.limit / 2 {
            self.healthy_since = None;
            return None;
        }
        let since = *self.healthy_since.get_or_insert(now);
        if now.saturating_sub(since) < self.limit * RECOVERY_FACTOR {
            return None;
        }
        self.is_stalled = false;
        Some(None)
    }

    /// Ends the stall as soon as the disk responds, without the usual recovery period.
    ///
    /// Used when no other member can take over. In that case the chain is halted for the whole recovery
    /// period. The period may never end if clients keep a slow disk busy.
    pub(crate) fn answers(&mut self, busy_for: Option<Duration>) -> Change {
        let passed = self.is_stalled && busy_for.unwrap_or_default() <= self.limit;
        if !passed {
            return None;
        }
        self.is_stalled = false;
        self.healthy_since = None;
        Some(None)
    }
}

/// Detects that blocks are due but not produced.
#[derive(Debug)]
pub(crate) struct StallWatch {
    limit: Duration,
    /// Time for which a stall is still reported after this node stops producing.
    hold: Duration,
    tip: Height,
    due_since: Option<Moment>,
    is_stalled: bool,
    released: Option<Moment>,
}

impl StallWatch {
    /// Creates a watch that reports a stall after `limit` without a block.
    #[must_use]
    pub(crate) const fn new(limit: Duration, hold: Duration) -> Self {
        Self { limit, hold, tip: Height(0), due_since: None, is_stalled: false, released: None }
    }

    /// Returns whether production is stalled or was stalled recently.
    #[must_use]
    pub(crate) const fn is_in_trouble(&self) -> bool {
        self.is_stalled
    }

    /// Updates the watch. `due` is true if this node holds a grant and should produce a block.
    pub(crate) fn look(&mut self, now: Moment, due: bool, tip: Height) -> Change {
        let grew = std::mem::replace(&mut self.tip, tip) < tip;
        if !due {
            self.due_since = None;
            // Keep reporting the stall for a while, so that this node is not immediately chosen as leader
            // again.
            let released = *self.released.get_or_insert(now);
            return self.passed(now.saturating_sub(released) >= self.hold);
        }
        self.released = None;
        if grew {
            self.due_since = Some(now);
            return self.passed(true);
        }
        let since = *self.due_since.get_or_insert(now);
        if now.saturating_sub(since) < self.limit {
            return None;
        }
        let before = std::mem::replace(&mut self.is_stalled, true);
        (!before).then_some(Some(Stuck::Blocks(self.limit)))
    }

    /// Restarts the time limit, because the delay so far was necessary work.
    pub(super) const fn excuse(&mut self) {
        self.due_since = None;
    }

    /// Extends the time limit by a time that does not count.
    pub(super) fn postpone(&mut self, by: Duration) {
        self.due_since = self.due_since.map(|since| since + by);
    }

    fn passed(&mut self, passed: bool) -> Change {
        (passed && std::mem::take(&mut self.is_stalled)).then_some(None)
    }
}

/// Pause after a stall, a failed hand-off or paused heartbeats, in maximum election timeouts.
pub(crate) const ABDICATION_PAUSE: u32 = 10;

/// Time for which a voter must be unreachable before the leader first pauses heartbeats because of that
/// voter. The unit is the duration of one pause.
const PROBE_WAIT_FACTOR: u32 = 4;
/// Maximum number of times that the wait in `PROBE_WAIT_FACTOR` doubles.
const MAX_PROBE_DOUBLINGS: u32 = 5;

/// Inputs to the decision whether to pause heartbeats.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct PauseInputs {
    pub leads: bool,
    /// Whether this node's storage is stalled.
    pub hangs: bool,
    /// Whether this node's block production is stalled.
    pub stalls: bool,
    /// Whether a hand-off has no target or has already failed.
    pub transfer_is_vain: bool,
    /// Whether the other voters can elect a better leader on their own.
    pub others_can: bool,
    /// Whether a non-witness voter is unreachable while this node holds no grant. Other members may still be
    /// able to reach that voter.
    pub misses_somebody: bool,
    /// This node's tip.
    pub tip: Height,
}

/// Decides when a leader pauses its heartbeats so that the other voters elect a new leader.
///
/// Replication also stops during the pause. The other voters may need an entry from this leader before they
/// can hold an election, such as the entry that ends a joint configuration. If no leader is elected,
/// heartbeats therefore resume for as long as the pause lasted.
///
/// A leader that produces no blocks also pauses its heartbeats occasionally while a non-witness voter is
/// unreachable. That voter may be healthy and able to win an election. For example, two sites may have lost
/// their link while both still reach a witness. But the voter may also be dead, in which case the pauses are
/// useless. The wait between the pauses therefore doubles each time, until a block is produced (hazard S5).
#[derive(Debug)]
pub(crate) struct HeartbeatPause {
    longest: Duration,
    on: bool,
    /// Time since which a voter has been unreachable.
    missing: Option<Moment>,
    /// Number of pauses made because of an unreachable voter, and the tip at which counting started. A new
    /// block resets the count.
    probes: (u32, Height),
    /// Time at which the last pause began or ended.
    since: Option<Moment>,
}

impl HeartbeatPause {
    /// Creates the state with heartbeats enabled.
    #[must_use]
    pub(crate) fn new(times: Times) -> Self {
        Self {
            longest: times.election_max * ABDICATION_PAUSE,
            on: false,
            missing: None,
            probes: (0, Height(0)),
            since: None,
        }
    }

    /// Returns whether heartbeats are paused.
    #[must_use]
    pub(crate) const fn is_on(&self) -> bool {
        self.on
    }

    /// Updates the state. Returns `Some(false)` to pause heartbeats, `Some(true)` to resume them, or `None`
    /// for no change.
    pub(crate) fn look(&mut self, now: Moment, inputs: PauseInputs) -> Option<bool> {
        let is_stalled = inputs.leads && (inputs.hangs || inputs.stalls);
        let misses = inputs.leads && inputs.transfer_is_vain && inputs.misses_somebody;
        if inputs.tip > self.probes.1 {
            self.probes = (0, inputs.tip);
        }
        let wait_factor = PROBE_WAIT_FACTOR << self.probes.0.min(MAX_PROBE_DOUBLINGS);
        self.missing = misses.then(|| self.missing.unwrap_or(now));
        let lasts = |since: Moment, turns: u32| now.saturating_sub(since) >= self.longest * turns;
        let period_elapsed = self.since.is_none_or(|since| lasts(since, 1));
        let on = if self.on {
            (is_stalled || misses) && !period_elapsed
        } else if is_stalled {
            period_elapsed && inputs.transfer_is_vain && inputs.others_can
        } else {
            self.missing.max(self.since).is_some_and(|since| misses && lasts(since, wait_factor))
        };
        if self.on == on {
            return None;
        }
        if on && !is_stalled {
            self.probes.0 += 1;
        }
        self.on = on;
        self.since = Some(now);
        Some(!on)
    }
}

/// Returns whether the other voters can elect a better leader without this node's vote.
///
/// This requires a quorum of reachable voters with responsive disks, and one of them must be a better leader.
/// If this node's disk hangs, any of them counts as better. Otherwise a voter counts as better only if it is
/// eligible, ignoring differences in settings.
#[must_use]
pub(crate) fn others_can_elect(peers: &Peers, now: Moment, times: Times, own_disk_hangs: bool) -> bool {
    let able: Vec<_> = peers
        .recent_voters(now, times.election_max)
        .filter(|report| !hangs(report) && !report.closing && !report.silent)
        .collect();
    let better = own_disk_hangs || able.iter().any(|report| can_produce(report));
    better && able.len() >= peers.quorum()
}

#[cfg(test)]
mod tests {
    use super::super::peers::tests::{at, cluster, fit, unfit};
    use super::*;

    const MS: fn(u64) -> Duration = Duration::from_millis;

    #[test]
    fn a_disk_stall_is_reported_once_and_ends_after_steady_health() {
        let mut watch = StorageWatch::new(MS(500));
        assert_eq!(watch.look(at(0), Some(MS(500))), None);
        let hangs = watch.look(at(30), Some(MS(501)));
        assert_eq!(hangs, Some(Some(Stuck::Disk(MS(500)))));
        assert_eq!(watch.look(at(60), Some(MS(531))), None);
        assert_eq!(watch.look(at(1_000), None), None);
        assert_eq!(watch.look(at(2_000), Some(MS(400))), None, "slow is not well");
        assert_eq!(watch.look(at(2_100), Some(MS(10))), None);
        assert_eq!(watch.look(at(4_099), Some(MS(10))), None);
        assert_eq!(watch.look(at(4_100), Some(MS(10))), Some(None));
        assert!(!watch.is_in_trouble());
    }

    #[test]
    fn back_to_back_short_operations_are_not_a_disk_stall() {
        let mut watch = StorageWatch::new(MS(500));
        for now in 0..1_000 {
            assert_eq!(watch.look(at(now * 30), Some(MS(now % 500))), None, "S6");
        }
    }

    fn stall_watch() -> StallWatch {
        StallWatch::new(MS(1_000), MS(1_500))
    }

    #[test]
    fn an_overdue_block_is_a_stall_until_a_block_is_produced() {
        let mut watch = stall_watch();
        assert_eq!(watch.look(at(0), true, Height(5)), None);
        assert_eq!(watch.look(at(999), true, Height(5)), None);
        assert_eq!(watch.look(at(1_000), true, Height(5)), Some(Some(Stuck::Blocks(MS(1_000)))));
        assert_eq!(watch.look(at(1_500), true, Height(5)), None, "once");
        assert_eq!(watch.look(at(1_600), true, Height(6)), Some(None));
    }

    #[test]
    fn waiting_for_transactions_or_da_is_not_a_stall() {
        let mut watch = stall_watch();
        for now in 0..100 {
            let due = now % 10 == 0;
            assert_eq!(watch.look(at(now * 200), due, Height(5)), None, "S6");
        }
    }

    #[test]
    fn a_stall_is_still_reported_for_a_while_after_the_grant_ends() {
        let mut watch = stall_watch();
        watch.look(at(0), true, Height(5));
        assert!(watch.look(at(1_000), true, Height(5)).is_some());
        assert_eq!(watch.look(at(1_100), false, Height(5)), None);
        assert_eq!(watch.look(at(2_000), false, Height(9)), None, "those are another leader's blocks");
        assert!(watch.is_in_trouble());
        assert_eq!(watch.look(at(2_600), false, Height(9)), Some(None));
    }

    const HANGS: PauseInputs = PauseInputs {
        leads: true,
        hangs: true,
        stalls: false,
        transfer_is_vain: true,
        others_can: true,
        misses_somebody: false,
        tip: Height(7),
    };

    #[test]
    fn heartbeats_stop_as_a_last_resort_and_resume_with_health() {
        let mut pause = HeartbeatPause::new(Times::default());
        assert_eq!(pause.look(at(0), PauseInputs { transfer_is_vain: false, ..HANGS }), None);
        assert_eq!(pause.look(at(30), HANGS), Some(false));
        assert_eq!(
            pause.look(at(60), PauseInputs { others_can: false, ..HANGS }),
            None,
            "not before it is healthy"
        );
        assert_eq!(pause.look(at(90), PauseInputs { hangs: false, ..HANGS }), Some(true));
        assert_eq!(pause.look(at(1_589), PauseInputs { hangs: false, stalls: true, ..HANGS }), None, "S6");
        assert_eq!(pause.look(at(1_590), PauseInputs { hangs: false, stalls: true, ..HANGS }), Some(false));
        assert_eq!(pause.look(at(1_620), PauseInputs { leads: false, ..HANGS }), Some(true));
    }

    #[test]
    fn heartbeats_alternately_pause_and_resume_until_a_new_leader_appears() {
        let mut pause = HeartbeatPause::new(Times::default());
        let mut poll = |now| pause.look(at(now), HANGS);
        assert_eq!(
            [0, 1_499, 1_500, 2_999, 3_000].map(&mut poll),
            [Some(false), None, Some(true), None, Some(false)]
        );
    }

    #[test]
    fn an_unreachable_voter_causes_heartbeat_pauses_with_backoff() {
        let misses = PauseInputs { hangs: false, others_can: false, misses_somebody: true, ..HANGS };
        let mut pause = HeartbeatPause::new(Times::default());
        let mut poll = |now| pause.look(at(now), misses);
        assert_eq!(
            [0, 5_999, 6_000, 7_499, 7_500, 19_499, 19_500].map(&mut poll),
            [None, None, Some(false), None, Some(true), None, Some(false)],
            "after twice as long each time"
        );
        let heard = PauseInputs { misses_somebody: false, ..misses };
        assert_eq!(pause.look(at(19_600), heard), Some(true));
        assert_eq!(pause.look(at(99_000), misses), None, "counted from when it is missed");
        assert_eq!(pause.look(at(104_999), PauseInputs { tip: Height(8), ..misses }), None);
        assert_eq!(
            pause.look(at(105_000), PauseInputs { tip: Height(8), ..misses }),
            Some(false),
            "a block came"
        );
    }

    #[test]
    fn when_everybody_is_in_the_same_trouble_the_leader_stays() {
        let mut pause = HeartbeatPause::new(Times::default());
        for now in 0..10 {
            assert_eq!(pause.look(at(now * 1_000), PauseInputs { others_can: false, ..HANGS }), None, "S5");
        }
    }

    #[test]
    fn electing_another_leader_needs_a_quorum_with_responsive_disks() {
        let mut peers = cluster(3);
        let times = Times::default();
        let can = |peers: &Peers, hangs| others_can_elect(peers, at(100), times, hangs);
        peers.on_status(fit(2, 9), at(100));
        assert!(!can(&peers, true), "one of three is no quorum");
        peers.on_status(unfit(3, 9, "storage: hangs"), at(100));
        assert!(!can(&peers, true), "that one cannot vote");
        peers.on_status(unfit(3, 9, "engine: away"), at(100));
        assert!(can(&peers, true));
        peers.on_status(unfit(2, 9, "engine: away"), at(100));
        assert!(can(&peers, true), "a caretaker is better than a disk that hangs");
        assert!(!can(&peers, false), "and no better than a leader without progress");
        peers.on_status(unfit(2, 9, "settings: differ"), at(100));
        assert!(can(&peers, false), "who only has other settings makes blocks");
    }
}
