//! Records the stages of a failover in metrics, logs and spans.

use std::time::Duration;

use baton_messages::raft::LeadershipChanged;
use baton_messages::supervisor::{Failover, LeadershipAudited};
use baton_messages::types::{Role, Term};
use baton_ports::step;
use tracing::{Span, debug, info, info_span};

use super::metrics::ByCause;
use super::peers::Moment;
use super::timeline::{Cause, Ended, Stage, Timeline};
use super::{Supervisor, log_target};

/// The stages of the current or last failover.
#[derive(Debug)]
pub(super) struct FailoverTrace {
    timeline: Timeline,
    /// Tracing span of the failover in progress.
    span: Span,
}

impl FailoverTrace {
    pub(super) fn new() -> Self {
        Self { timeline: Timeline::default(), span: Span::none() }
    }

    pub(super) fn span(&self) -> Span {
        self.span.clone()
    }

    pub(super) fn last(&self) -> Option<Failover> {
        self.timeline.last().cloned()
    }

    pub(super) fn on_leader_activity(&mut self, now: Moment) {
        self.timeline.sign(now);
    }

    /// Ends the failover without a first block, so that an operator's pause does not count as failover time.
    pub(super) fn on_pause(&mut self) {
        if self.timeline.expects_no_block() {
            self.span = Span::none();
        }
    }
}

impl Supervisor {
    /// Determines the cause of a leader change.
    ///
    /// A voter recognises a hand-off from the candidate's vote request. A learner receives no vote requests,
    /// so it checks whether the previous leader reported that it had stopped producing.
    fn cause(&self, message: &LeadershipChanged) -> Cause {
        let now = self.now();
        let within = self.config.times.election_max;
        let Some((term, before)) = self.failover.timeline.known() else { return Cause::Start };
        let is_silent = if before == self.sources.member {
            self.step_down.pauses_heartbeats()
        } else {
            self.peers.recent(before, now, within).is_some_and(|report| report.silent)
        };
        let is_learner = self.peers.own().is_some() && !self.peers.is_voter();
        if message.handed_over {
            Cause::HandOff
        } else if is_silent {
            Cause::Silent
        } else if is_learner && self.peers.has_stopped_producing(before, term, now, within) {
            Cause::HandOff
        } else {
            Cause::Lost
        }
    }

    pub(super) fn follow_failover(&mut self, message: &LeadershipChanged) {
        let now = self.now();
        let cause = self.cause(message);
        let known = self.failover.timeline.known();
        let ended =
            self.failover.timeline.leadership_changed(now, message.term, message.role, message.leader, cause);
        if ended.is_empty() {
            return;
        }
        if self.failover.span.is_none() {
            self.failover.span =
                info_span!(target: log_target::HANDLERS, "failover", term = tracing::field::Empty);
        }
        // Record the term in the span only once an election has produced a leader.
        if message.leader.is_some() {
            self.failover.span.record("term", message.term.0);
        }
        self.failover.span.clone().in_scope(|| self.end_stage(ended));
        let now_known = self.failover.timeline.known();
        if let Some((term, leader)) = now_known
            && now_known != known
        {
            let cause = self.failover.timeline.cause().name();
            self.metrics.transitions.get_or_create(&ByCause { cause }).inc();
            for audit in &self.links.audit {
                audit.do_send(LeadershipAudited { term, leader, cause });
            }
        }
    }

    /// Logs the start of production, and ends the stage that waits for the grant.
    pub(super) fn record_grant(&mut self, term: Term) {
        let granted = self.failover.timeline.granted(self.now(), term);
        self.failover.span.clone().in_scope(|| {
            info!(target: log_target::SUPERVISOR, term = term.0, "starting to produce blocks");
            self.end_stage(granted);
        });
    }

    /// Ends the failover if the block is the new leader's first.
    pub(super) fn record_applied_block(&mut self, term: Term) {
        if let Some(ended) = self.failover.timeline.applied(self.now(), term) {
            let failover = std::mem::replace(&mut self.failover.span, Span::none());
            failover.in_scope(|| {
                self.end_stage([ended]);
                self.log_failover();
            });
        }
    }

    /// Records metrics and logs for completed failover stages. Callers enter the failover span first.
    fn end_stage(&self, ended: impl IntoIterator<Item = Ended>) {
        for ended in ended {
            self.metrics.ended(&ended);
            self.trace_stage(ended);
            let stage = ended.stage.name();
            let cause = ended.cause.name();
            debug!(
                target: log_target::LEADING,
                stage,
                cause,
                term = ended.term.0,
                took = ?ended.took,
                "failover"
            );
        }
    }

    /// Logs the end of a failover, after the new leader's first block is applied.
    fn log_failover(&self) {
        let Some(Failover { term, cause, took_ms }) = self.failover.timeline.last().cloned() else { return };
        if cause != Cause::Start.name() {
            let leader =
                self.failover.timeline.known().map(|(_, leader)| self.peers.name(leader)).unwrap_or_default();
            info!(
                target: log_target::LEADING,
                %leader,
                term = term.0,
                cause,
                took_ms,
                "failover complete: the new leader produces blocks"
            );
        }
    }

    fn trace_stage(&self, Ended { stage, term, cause, took }: Ended) {
        match stage {
            // The trace belongs to the new leader's term, which is known only after the election.
            Stage::Detected => {}
            Stage::Elected => {
                let detection = self.now().saturating_sub(self.failover.timeline.last_sign() + took);
                step!("failover.detect", [Trace::Failover(term)], detection, ago_ns = took.as_nanos());
                step!("failover.elect", [Trace::Failover(term)], took);
            }
            Stage::Granted => step!("failover.grant", [Trace::Failover(term)], took),
            Stage::FirstBlock => {
                step!("failover.first_block", [Trace::Failover(term)], took);
                if let Some(whole) = self.failover.timeline.last()
                    && self.plan.role() == (term, Role::Leader)
                {
                    let took = Duration::from_millis(whole.took_ms);
                    step!("failover", [Trace::Failover(term)], took, term = term.0, cause = cause.name());
                }
            }
        }
    }
}
