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

use super::Supervisor;
use super::peers::Moment;
use super::plan::Part;
use super::watchdog::Stuck;

/// Time without a block after which a wait is reported to the other members.
const REPORT_AFTER: Duration = Duration::from_secs(5);
/// Number of block times after which an owed block is reported, if that is later.
const REPORT_AFTER_BLOCKS: u32 = 10;
/// Number of stall limits that a transfer to the quorum may take. A hand-over would have to wait for it too.
const TRANSFER_LIMITS: u32 = 4;
/// Number of stall limits after which a member that has stalled gets another turn, although no block has followed.
const STALL_MEMORY_LIMITS: u32 = 10;
/// Maximum number of times that this wait doubles at one height.
const MAX_MEMORY_DOUBLINGS: u32 = 6;

/// This member's obligation to produce the next block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Debt {
    /// No block is due: production is paused, waits for DA, or is lazy.
    None,
    /// The member does not lead, is handing over, or has a reason that rules out a grant.
    Suspended,
    /// A block is due, but no quorum acknowledges the leader, so that no hand-over is possible.
    WithoutQuorum,
    /// A block is due, and the quorum lacks log entries.
    InTransfer,
    Owed,
}

impl Debt {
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

#[derive(Debug, Default)]
pub(super) struct Duty {
    block_time: Duration,
    lazy_interval: Option<Duration>,
    reviewed_at: Moment,
    tip: AtTip,
}

impl Supervisor {
    /// Sets the schedule of blocks. With a `lazy_interval`, a block is owed after that time even if the executor
    /// reports none as due.
    #[doc(hidden)]
    #[must_use]
    pub fn with_schedule(self, block_time: Duration, lazy_interval: Option<Duration>) -> Self {
        Self { duty: Duty { block_time, lazy_interval, ..Duty::default() }, ..self }
    }

    /// Updates the reasons `Progress`, `Stalled` and `HeldBack`.
    pub(super) fn review_duty(&mut self, ctx: &mut Context<Self>) {
        let (height, now) = (self.plan.tip(), self.now());
        if self.duty.tip.height != height {
            self.duty.tip = AtTip { height, ..AtTip::default() };
        }
        let has_grant = self.plan.grant().is_some();
        let is_idle = has_grant && !self.due && self.pause.is_none();
        self.duty.tip.idle_since = is_idle.then(|| self.duty.tip.idle_since.unwrap_or(now));
        self.duty.tip.held_since =
            (has_grant && self.is_held_up()).then(|| self.duty.tip.held_since.unwrap_or(now));
        let debt = self.debt();
        self.duty.tip.owed_since = match debt {
            Debt::None => None,
            Debt::Suspended => self.duty.tip.owed_since,
            Debt::WithoutQuorum | Debt::InTransfer | Debt::Owed => self.duty.tip.owed_since.or(Some(now)),
        };

        let elapsed = now - std::mem::replace(&mut self.duty.reviewed_at, now);
        self.stall.postpone(elapsed - debt.counted(elapsed));
        let is_due = match debt {
            Debt::None => false,
            // A stall that is already reported runs out, so that the member's next turn gets the whole limit.
            Debt::Suspended | Debt::WithoutQuorum => !self.stall.is_in_trouble(),
            Debt::InTransfer | Debt::Owed => true,
        };
        let change = self.stall.look(now, is_due, height);
        self.remember_stall(ctx);
        self.health_if_changed(Part::Progress, change, ctx);

        // The other members otherwise see only that this leader has a grant.
        let is_late = self.has_lasted(self.duty.tip.held_since, REPORT_AFTER) || self.overdue().is_some();
        let text = if is_late && self.plan.grant().is_some() { self.delay() } else { None };
        self.found(Kind::HeldBack, text, ctx);
    }

    /// Returns the reason why a leader with a grant makes no block, apart from an operator's pause.
    pub(super) fn delay(&self) -> Option<String> {
        if self.lease_lapsed() {
            return Some("no quorum acknowledges this leader".to_owned());
        }
        let work = self.work.filter(|work| work.is_overdue()).map(|work| work.to_string());
        work.or_else(|| self.pause.clone()).or_else(|| self.overdue().map(|stuck| stuck.to_string()))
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

    fn debt(&self) -> Debt {
        let has_grant = self.plan.grant().is_some();
        let has_overslept =
            self.duty.lazy_interval.is_some_and(|limit| self.has_lasted(self.duty.tip.idle_since, limit));
        if self.plan.pause().is_some() || (has_grant && !self.due && !has_overslept) {
            return Debt::None;
        }
        let is_excused = if has_grant {
            self.finishing.is_some()
        } else {
            self.closing || self.hand_over.is_some() || self.kinds().any(|kind| kind.has(Effect::Stops))
        };
        if self.leads().is_none() || is_excused {
            return Debt::Suspended;
        }
        if self.lease_lapsed() {
            return Debt::WithoutQuorum;
        }
        let position = self.position();
        let voters = self.peers.recent_voters(self.now(), self.config.times.election_max);
        let copies = 1 + voters.filter(|report| position.is_matched_by(report)).count();
        if copies < self.peers.quorum() { Debt::InTransfer } else { Debt::Owed }
    }

    /// Reports an earlier stall until the chain grows, so that a cause that stops every leader moves the lead only once
    /// to each member. Only another turn can show that the cause has ended, so the report expires, ever later.
    fn remember_stall(&mut self, ctx: &mut Context<Self>) {
        let stalls = self.stall.is_in_trouble();
        let memory = self.config.stalled_after * (STALL_MEMORY_LIMITS << self.duty.tip.retries);
        if self.leads().is_some() {
            // A leader that pauses its heartbeats loses its lease, and its stall may run out before its term.
            let kept = self.duty.tip.stalled_at.filter(|_| self.lease_lapsed());
            self.duty.tip.stalled_at = if stalls { Some(self.now()) } else { kept };
        } else if self.has_lasted(self.duty.tip.stalled_at, memory) {
            self.duty.tip.stalled_at = None;
            self.duty.tip.retries = MAX_MEMORY_DOUBLINGS.min(self.duty.tip.retries + 1);
        }
        let has_failed = self.duty.tip.stalled_at.is_some() && !stalls;
        let text = has_failed.then(|| format!("it produced no block after {}", self.duty.tip.height));
        self.found(Kind::Stalled, text, ctx);
    }
}
