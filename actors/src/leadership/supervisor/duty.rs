//! The last line of defence, which needs no diagnosis: a leader that owes a block makes one or gives way (ADR 74).
//!
//! ```text
//! a block is owed -> `held_back`: not producing -> `progress`: hands over -> `stalled`: has failed at this height
//! ```
//!
//! The time belongs to the height. A lapsed lease, a new grant or a new term does not reset it.

use std::time::Duration;

use actix::Context;
use baton_messages::reason::{Effect, Kind};
use baton_messages::types::Height;
use baton_ports::health::Part;

use super::peers::Moment;
use super::watchdog::{ABDICATION_PAUSE, StallWatch, Stuck};
use super::{Config, Supervisor};

/// Time without a block after which a wait is reported to the other members.
const REPORT_AFTER: Duration = Duration::from_secs(5);
/// Number of block times after which an owed block is reported, if that is later.
const REPORT_AFTER_BLOCKS: u32 = 10;
/// Number of stall limits that a transfer to the quorum may take. A hand-off would have to wait for it too.
const TRANSFER_LIMITS: u32 = 4;
/// Number of stall limits after which a member that has stalled gets another turn, although no block has followed.
const STALL_MEMORY_LIMITS: u32 = 10;
/// Maximum number of times that this wait doubles at one height.
const MAX_MEMORY_DOUBLINGS: u32 = 6;

/// This member's obligation to produce the next block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Obligation {
    /// No block is due: production is paused, waits for DA, or is lazy.
    None,
    /// The member does not lead, is handing over, or has a reason that rules out a grant.
    Suspended,
    /// A block is due, but no quorum acknowledges the leader, so that no hand-off is possible.
    WithoutQuorum,
    /// A block is due, and log entries are on their way to the quorum.
    InTransfer,
    Owed,
}

impl Obligation {
    /// Returns the part of `elapsed` that counts towards the stall limit.
    fn counted(self, elapsed: Duration) -> Duration {
        match self {
            Self::None | Self::Suspended | Self::WithoutQuorum => Duration::ZERO,
            Self::InTransfer => elapsed / TRANSFER_LIMITS,
            Self::Owed => elapsed,
        }
    }
}

/// This member's history since the chain last grew.
#[derive(Debug, Default)]
struct AtTip {
    height: Height,
    /// The start of lazy mode's wait for transactions.
    idle_since: Option<Moment>,
    /// The start of the executor's wait for DA or the genesis time.
    held_since: Option<Moment>,
    owed_since: Option<Moment>,
    /// The last time at which this member was a stalled leader.
    stalled_at: Option<Moment>,
    /// Number of stalls whose memory has expired.
    retries: u32,
}

/// The block schedule, and this member's progress against it.
#[derive(Debug)]
pub(super) struct Duty {
    block_time: Duration,
    lazy_interval: Option<Duration>,
    reviewed_at: Moment,
    tip: AtTip,
    stall: StallWatch,
}

impl Duty {
    pub(super) fn new(config: &Config, block_time: Duration, lazy_interval: Option<Duration>) -> Self {
        Self {
            block_time,
            lazy_interval,
            reviewed_at: Moment::ZERO,
            tip: AtTip::default(),
            stall: StallWatch::new(config.stalled_after, config.times.election_max * ABDICATION_PAUSE),
        }
    }

    pub(super) fn is_stalled(&self) -> bool {
        self.stall.is_in_trouble()
    }

    /// Restarts the stall limit, because the delay so far was necessary work.
    pub(super) fn excuse_delay(&mut self) {
        self.stall.excuse();
    }
}

impl Supervisor {
    /// Updates the reasons `Progress`, `Stalled` and `HeldBack`.
    pub(super) fn review_duty(&mut self, ctx: &mut Context<Self>) {
        let height = self.plan.tip();
        let now = self.now();
        if self.duty.tip.height != height {
            self.duty.tip = AtTip { height, ..AtTip::default() };
        }
        let has_grant = self.plan.grant().is_some();
        let is_idle = has_grant && !self.producers.is_block_due() && self.producers.pause().is_none();
        self.duty.tip.idle_since = is_idle.then(|| self.duty.tip.idle_since.unwrap_or(now));
        self.duty.tip.held_since =
            (has_grant && self.is_held_up()).then(|| self.duty.tip.held_since.unwrap_or(now));
        let obligation = self.obligation();
        self.duty.tip.owed_since = match obligation {
            Obligation::None => None,
            Obligation::Suspended => self.duty.tip.owed_since,
            Obligation::WithoutQuorum | Obligation::InTransfer | Obligation::Owed => {
                self.duty.tip.owed_since.or(Some(now))
            }
        };

        let elapsed = now - std::mem::replace(&mut self.duty.reviewed_at, now);
        self.duty.stall.postpone(elapsed - obligation.counted(elapsed));
        let is_due = match obligation {
            Obligation::None => false,
            // A stall that is already reported runs out, so that the member's next turn gets the whole limit.
            Obligation::Suspended | Obligation::WithoutQuorum => !self.duty.stall.is_in_trouble(),
            Obligation::InTransfer | Obligation::Owed => true,
        };
        let change = self.duty.stall.look(now, is_due, height);
        self.remember_stall(ctx);
        self.set_health_if_changed(Part::Progress, change, ctx);

        // The other members otherwise see only that this leader has a grant.
        let is_late = self.has_lasted(self.duty.tip.held_since, REPORT_AFTER) || self.overdue().is_some();
        let text = if is_late && self.plan.grant().is_some() { self.delay() } else { None };
        self.set_reasons(Kind::HeldBack, text, ctx);
    }

    /// Returns the reason why a leader with a grant makes no block, apart from an operator's pause.
    pub(super) fn delay(&self) -> Option<String> {
        if self.lease_lapsed() {
            return Some("no quorum acknowledges this leader".to_owned());
        }
        let work = self.producers.work().filter(|work| work.is_overdue()).map(|work| work.to_string());
        work.or_else(|| self.producers.pause().map(str::to_owned))
            .or_else(|| self.overdue().map(|stuck| stuck.to_string()))
    }

    fn overdue(&self) -> Option<Stuck> {
        let limit =
            REPORT_AFTER.max(self.duty.block_time * REPORT_AFTER_BLOCKS).min(self.config.stalled_after);
        let is_overdue =
            self.duty.tip.height == self.plan.tip() && self.has_lasted(self.duty.tip.owed_since, limit);
        is_overdue.then_some(Stuck::Blocks(limit))
    }

    fn has_lasted(&self, since: Option<Moment>, limit: Duration) -> bool {
        since.is_some_and(|since| self.now().saturating_sub(since) >= limit)
    }

    fn obligation(&self) -> Obligation {
        let has_grant = self.plan.grant().is_some();
        let has_overslept =
            self.duty.lazy_interval.is_some_and(|limit| self.has_lasted(self.duty.tip.idle_since, limit));
        if self.plan.pause().is_some() || (has_grant && !self.producers.is_block_due() && !has_overslept) {
            return Obligation::None;
        }
        let is_excused = if has_grant {
            self.hand_offs.is_last_block_requested()
        } else {
            self.shutdown.has_begun()
                || self.hand_offs.is_active()
                || self.kinds().any(|kind| kind.has(Effect::Stops))
        };
        if self.leads().is_none() || is_excused {
            return Obligation::Suspended;
        }
        if self.lease_lapsed() {
            return Obligation::WithoutQuorum;
        }
        let position = self.position();
        let voters = self.peers.recent_voters(self.now(), self.config.times.election_max);
        let copies = 1 + voters.filter(|report| position.is_matched_by(report)).count();
        if copies < self.peers.quorum() && !self.cannot_replicate() {
            Obligation::InTransfer
        } else {
            Obligation::Owed
        }
    }

    /// Reports an earlier stall until the chain grows, so that a cause that stops every leader moves the lead only once
    /// to each member. Only another turn can show that the cause has ended, so the report expires, ever later.
    fn remember_stall(&mut self, ctx: &mut Context<Self>) {
        let stalls = self.duty.stall.is_in_trouble();
        let memory = self.config.stalled_after * (STALL_MEMORY_LIMITS << self.duty.tip.retries);
        if self.leads().is_some() {
            // A leader that pauses its heartbeats loses its lease, and its stall may run out before its term.
            if stalls {
                self.duty.tip.stalled_at = Some(self.now());
            } else if !self.lease_lapsed() {
                self.duty.tip.stalled_at = None;
            }
        } else if self.has_lasted(self.duty.tip.stalled_at, memory) {
            self.duty.tip.stalled_at = None;
            self.duty.tip.retries = MAX_MEMORY_DOUBLINGS.min(self.duty.tip.retries + 1);
        }
        let has_failed = self.duty.tip.stalled_at.is_some() && !stalls;
        let text = has_failed.then(|| format!("it produced no block after {}", self.duty.tip.height));
        self.set_reasons(Kind::Stalled, text, ctx);
    }
}
