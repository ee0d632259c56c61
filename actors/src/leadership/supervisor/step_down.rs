//! Makes an impaired leader step down: by a hand-off, or else by pausing its heartbeats.

use std::time::Duration;

use actix::Context;
use baton_messages::cluster::Heartbeats;
use baton_messages::reason::{self, Effect, Kind};
use baton_ports::health::Part;
use tracing::{debug, info, warn};

use super::handoff::HandOffCause;
use super::peers::{Moment, Times, Unfit};
use super::policy::{Candidate, Impairment};
use super::watchdog::{HeartbeatPause, PauseInputs, StorageWatch, others_can_elect};
use super::{Supervisor, log_target};
use crate::support::log_throttle::LogThrottle;

/// Grace period before an ineligible leader warns that no member can take over.
const STARTUP_GRACE: Duration = Duration::from_secs(3);

/// An impaired leader's attempts to step down.
#[derive(Debug)]
pub(super) struct StepDown {
    storage: StorageWatch,
    heartbeat_pause: HeartbeatPause,
    /// Time since which this node has been leader without being eligible.
    unfit_since: Option<Moment>,
    /// Reason why this ineligible leader cannot hand off.
    obstacle: Option<String>,
    /// Throttles the warning that no member can take over.
    obstacle_log: LogThrottle,
}

impl StepDown {
    pub(super) fn new(disk_limit: Duration, times: Times) -> Self {
        Self {
            storage: StorageWatch::new(disk_limit),
            heartbeat_pause: HeartbeatPause::new(times),
            unfit_since: None,
            obstacle: None,
            obstacle_log: LogThrottle::default(),
        }
    }

    /// Returns whether this node leads without being eligible.
    pub(super) fn is_pending(&self) -> bool {
        self.unfit_since.is_some()
    }

    pub(super) fn obstacle(&self) -> Option<&str> {
        self.obstacle.as_deref()
    }

    pub(super) fn is_storage_stalled(&self) -> bool {
        self.storage.is_in_trouble()
    }

    pub(super) fn pauses_heartbeats(&self) -> bool {
        self.heartbeat_pause.is_on()
    }
}

impl Supervisor {
    /// Detects a stalled disk. A leader without a successor skips the recovery period.
    pub(super) fn check_storage(&mut self, now: Moment, ctx: &mut Context<Self>) {
        let busy_for = (self.sources.busy_for)();
        let mut change = self.step_down.storage.look(now, busy_for);
        let is_recovering = change.is_none() && self.step_down.storage.is_in_trouble();
        if is_recovering && self.leads().is_some() && self.best_target(HandOffCause::Unfit).is_err() {
            change = self.step_down.storage.answers(busy_for);
        }
        self.set_health_if_changed(Part::Storage, change, ctx);
    }

    /// Handles a leader whose reasons have effects (P6, hazard L3).
    ///
    /// The leader hands off to the policy's choice. If no hand-off is possible, the leader can pause its
    /// heartbeats to cause an election. It does so only if an election could help, and otherwise remains
    /// leader.
    pub(super) fn review_fitness(&mut self, ctx: &mut Context<Self>) {
        let now = self.now();
        let impairment = self.impairment();
        let unfit = self.leads().is_some()
            && impairment != Impairment::NONE
            && !self.shutdown.is_closing()
            && self.peers.own().is_some()
            && !self.peers.is_sole_voter();
        self.metrics.caretaker.set(i64::from(unfit && impairment.is_grave() && self.plan.grant().is_none()));
        if !unfit {
            self.step_down.unfit_since = None;
            self.step_down.obstacle = None;
            self.step_down.obstacle_log.is_over();
            return self.review_heartbeat_pause(true);
        }
        // A hand-off would wait for entries that cannot arrive.
        if self.should_yield_links() {
            return self.review_heartbeat_pause(true);
        }
        let since = *self.step_down.unfit_since.get_or_insert(now);
        // If execution is the only problem, the engine may just not have reported its height yet. Likewise,
        // the confirmation of a new leader's rules or tip may be on its way. Wait briefly before handing off.
        let is_starting = impairment.is_grave()
            && self.plan.parts().all(|part| matches!(part, Part::Execution | Part::Rules | Part::Takeover));
        let patience = if is_starting { self.config.times.election_max } else { Default::default() };
        if self.hand_offs.is_active() || now.saturating_sub(since) < patience {
            return;
        }
        let cause =
            if impairment.has(Effect::Posts) && !impairment.is_grave() && !impairment.has(Effect::Pace) {
                HandOffCause::Da
            } else {
                HandOffCause::Unfit
            };
        let obstacle = match self.best_target(cause) {
            Err(reason) => Some(reason),
            // Never start a second transfer in the same term (F1).
            Ok(_) if self.plan.is_given_away() => Some("a hand-off in this term has failed".to_owned()),
            Ok(to) if self.peers.is_cooling(to, now) => {
                Some(format!("{}: {}", self.peers.name(to), Unfit::Cooling))
            }
            Ok(to) => {
                self.metrics.abdicates(self.kinds());
                if let Err(error) = self.begin_hand_off(Some(to), cause, ctx) {
                    debug!(target: log_target::LEADING, %error, "hand-off not started");
                }
                None
            }
        };
        let is_blocked = obstacle.is_some();
        match &obstacle {
            None => self.step_down.obstacle_log.is_over(),
            // Do not warn yet, because other members may still be starting.
            Some(_) if now.saturating_sub(since) < STARTUP_GRACE => {}
            Some(_) if !impairment.is_grave() || self.shutdown.has_begun() => {}
            Some(reason) if self.step_down.obstacle_log.should_log(reason) => {
                warn!(
                    target: log_target::LEADING,
                    "this leader is not eligible, and no other member can take over: {reason}"
                );
            }
            Some(_) => {}
        }
        self.step_down.obstacle = obstacle;
        self.review_heartbeat_pause(is_blocked);
    }

    /// Returns whether this node's log entries reach no majority.
    pub(super) fn cannot_replicate(&self) -> bool {
        self.kinds().any(|kind| kind == Kind::Outbound)
    }

    /// Returns whether only its heartbeats keep this leader in place of a voter that could replicate (ADR 107).
    fn should_yield_links(&self) -> bool {
        let holds_lead =
            self.leads().is_some() && (!self.lease_lapsed() || self.step_down.pauses_heartbeats());
        let can_lead =
            |member: &Candidate| member.votes && !member.is_witness && !member.impairment.is_grave();
        holds_lead && self.cannot_replicate() && self.candidates().iter().any(can_lead)
    }

    fn review_heartbeat_pause(&mut self, transfer_is_vain: bool) {
        let now = self.now();
        let times = self.config.times;
        let hangs = self.step_down.storage.is_in_trouble();
        // A slow disk or link can make every hand-off fail.
        let is_late = self.duty.is_stalled() || self.impairment().has(Effect::Pace);
        let has_successor =
            is_late && self.leads().is_some() && self.best_target(HandOffCause::Unfit).is_ok();
        let inputs = PauseInputs {
            leads: self.leads().is_some() && !self.peers.is_sole_voter(),
            hangs,
            stalls: has_successor || self.should_yield_links(),
            transfer_is_vain,
            others_can: others_can_elect(&self.peers, now, times, hangs),
            misses_somebody: self.plan.grant().is_none()
                && self.peers.has_unreachable_voter(now, times.election_max),
            tip: self.position().tip,
        };
        let Some(enabled) = self.step_down.heartbeat_pause.look(now, inputs) else { return };
        if enabled {
            info!(target: log_target::LEADING, "resuming heartbeats");
        } else {
            let reasons = reason::describe(&self.plan.reasons());
            warn!(
                target: log_target::LEADING,
                %reasons,
                "this leader produces no blocks: pausing heartbeats so that another member is elected"
            );
            self.metrics.abdicates(self.kinds());
        }
        self.metrics.silent.set(i64::from(!enabled));
        self.links.cluster.heartbeats.do_send(Heartbeats { enabled });
    }
}
