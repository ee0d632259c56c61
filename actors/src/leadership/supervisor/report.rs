//! Reports this node's status to the other members, the operator, the metrics and the log.

use actix::{Context, Handler, MessageResult};
use baton_messages::cluster::{BroadcastCondition, Condition, DiskSpace};
use baton_messages::reason::{self, Kind, Reason};
use baton_messages::supervisor::{DiskHealthChanged, Eligibility, GetSupervisorView, SupervisorView};
use baton_messages::types::LogIndex;
use baton_ports::health::Part;
use tracing::{info, warn};

use super::eligibility_log::{EligibilityChange, EligibilityLog};
use super::peers::Moment;
use super::plan::Halt;
use super::{Supervisor, log_target};

/// Maximum number of reasons in a status report.
const MAX_REASONS: usize = 8;

/// The last reported values.
#[derive(Debug, Default)]
pub(super) struct Reporting {
    /// The kinds that the metrics show.
    exported: Option<Vec<Kind>>,
    /// The disk space that the disk watch last reported.
    space: DiskSpace,
    /// Decides when to log changes of this node's eligibility.
    eligibility_log: EligibilityLog,
    /// Summary of the last status report sent to the other members.
    last_summary: Option<StatusSummary>,
}

/// The parts of the status report that are urgent. When one of them changes, a report is sent immediately.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct StatusSummary {
    eligible: bool,
    producing: bool,
    closing: bool,
    silent: bool,
    /// Whether the leader has stopped producing. The leader may then be waiting to hand off to this node,
    /// once this node has caught up.
    leader_stopped: bool,
    /// This node's last log index. Set only if the leader has stopped producing and this node has executed
    /// the tip. A leader that is handing off thus learns immediately that this node has caught up.
    caught_up_at: Option<LogIndex>,
}

impl Supervisor {
    pub(super) fn export_kinds(&mut self) {
        let kinds: Vec<_> = self.kinds().collect();
        if self.reporting.exported.as_ref() != Some(&kinds) {
            self.metrics.set_reasons(&kinds);
            self.reporting.exported = Some(kinds);
        }
    }

    pub(super) fn log_eligibility(&mut self, now: Moment) {
        if self.shutdown.has_begun() {
            return;
        }
        let Some(change) = self.reporting.eligibility_log.look(now, self.plan.parts()) else { return };
        let reasons = reason::describe(&self.plan.reasons());
        match change {
            // Removal from the cluster is logged separately.
            EligibilityChange::Unfit { .. } if self.role.removed_by().is_some() => {}
            EligibilityChange::Unfit { .. } if self.leads().is_some() && self.differs_in_settings_only() => {
                info!(
                    target: log_target::SUPERVISOR,
                    "this leader produces blocks until a member with the cluster's settings can: {reasons}"
                )
            }
            EligibilityChange::Unfit { .. } if self.plan.grant().is_some() => {
                warn!(
                    target: log_target::SUPERVISOR,
                    "this leader is not eligible, and hands over if another member is: {reasons}"
                )
            }
            EligibilityChange::Unfit { .. } if self.leads().is_some() => {
                warn!(target: log_target::SUPERVISOR, "this leader cannot produce blocks: {reasons}")
            }
            EligibilityChange::Unfit { by_itself: true } => {
                info!(target: log_target::SUPERVISOR, "this node cannot take over leadership yet: {reasons}")
            }
            EligibilityChange::Unfit { by_itself: false } => {
                warn!(target: log_target::SUPERVISOR, "this node cannot take over leadership: {reasons}")
            }
            EligibilityChange::Fit => {
                info!(target: log_target::SUPERVISOR, "this node can take over leadership")
            }
        }
    }

    fn condition(&self) -> Condition {
        let (term, _) = self.plan.role();
        let position = self.position();
        // Report only log entries that survive a power loss. Other members remember the reported end of the
        // log. They treat a shorter log in a later report as proof that this node's disk was rolled back.
        let (last_log_term, last_log) = self.sources.reader.durable_log().unwrap_or_default();
        let mut reasons = self.reasons();
        reasons.truncate(MAX_REASONS);
        reasons.iter_mut().for_each(Reason::shorten);
        Condition {
            member: self.sources.member,
            boot: self.sources.boot,
            term,
            reasons,
            witness: self.config.witness,
            closing: self.shutdown.has_begun(),
            silent: self.step_down.pauses_heartbeats(),
            producing: self.plan.grant().is_some(),
            tip: position.tip,
            executed: self.plan.executed(),
            last_log,
            last_log_term,
            first_body: self.sources.reader.complete_from(),
            command_version: self.sources.command_version,
            config: self.reported_settings(),
            rpc: self.config.rpc.clone(),
            intake: self.config.intake.clone(),
            space: self.reporting.space,
            has_ended: false,
        }
    }

    fn summary(&self) -> StatusSummary {
        let within = self.config.times.election_max;
        let leader = self.role.leader().filter(|leader| *leader != self.sources.member);
        let report = leader.and_then(|leader| self.peers.recent(leader, self.now(), within));
        let leader_stopped = report.is_some_and(|report| !report.producing);
        let position = self.position();
        let is_caught_up = leader_stopped && self.plan.executed() == position.tip;
        StatusSummary {
            eligible: self.is_in_order(),
            producing: self.plan.grant().is_some(),
            closing: self.shutdown.has_begun(),
            silent: self.step_down.pauses_heartbeats(),
            leader_stopped,
            caught_up_at: is_caught_up.then_some(position.last_log.1),
        }
    }

    pub(super) fn report_if_changed(&mut self) {
        if self.reporting.last_summary != Some(self.summary()) {
            self.report_status();
        }
    }

    pub(super) fn report_status(&mut self) {
        self.reporting.last_summary = Some(self.summary());
        // If the mailbox is full, drop the report. The next one follows after a heartbeat interval.
        let _ = self.links.cluster.tell.try_send(BroadcastCondition(self.condition()));
    }
}

impl Handler<DiskHealthChanged> for Supervisor {
    type Result = ();

    fn handle(&mut self, message: DiskHealthChanged, ctx: &mut Context<Self>) {
        self.reporting.space = message.space;
        self.set_health(Part::Disk, message.trouble, ctx);
    }
}

impl Handler<GetSupervisorView> for Supervisor {
    type Result = MessageResult<GetSupervisorView>;

    fn handle(&mut self, _: GetSupervisorView, _: &mut Context<Self>) -> Self::Result {
        let caretaker =
            self.step_down.is_pending() && self.impairment().is_grave() && self.plan.grant().is_none();
        let waits = self.plan.waiting_for().map(|halt| halt.to_string());
        let pause = match self.plan.grant() {
            Some(_) if self.lease_lapsed() => self.delay(),
            Some(_) => waits.or_else(|| self.delay()),
            None if self.shutdown.has_begun() => Some(Halt::Closing.to_string()),
            None => waits.map(|waits| match self.step_down.obstacle() {
                Some(reasons) => format!("{waits}; no other member can take over: {reasons}"),
                None => waits,
            }),
        };
        let hand_over = self.hand_offs.current_step();
        let unreadable = self.plan.grant().and(self.plan.reasons_of(Kind::DaRead).first());
        let silent = self.step_down.pauses_heartbeats().then(|| reason::describe(&self.plan.reasons()));
        MessageResult(SupervisorView {
            grant: self.plan.grant(),
            executed: self.plan.executed(),
            // The view has its own field for a pause.
            eligibility: Eligibility { reasons: self.reasons_without(Some(Kind::HeldBack)) },
            pause,
            paused: self.plan.pause().cloned(),
            lease_lapsed: self.lease_lapsed(),
            caretaker,
            silent,
            hand_over,
            last_failover: self.failover.last(),
            tip_search: self.doubt.search.clone(),
            da_trouble: self
                .da
                .submit_error()
                .map(str::to_owned)
                .or(unreadable.map(|reason| reason.text.clone())),
        })
    }
}
