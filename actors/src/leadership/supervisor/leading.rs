//! Carries out the supervisor's leadership decisions: candidacy, hand-offs and pausing heartbeats.

use std::time::Duration;

use actix::{ActorFutureExt, AsyncContext, Context, MailboxError, WrapFuture};
use baton_messages::cluster::{
    Campaign, HandOffError, HandedOff, Heartbeats, StartElection, TransferError, TransferLeadership,
};
use baton_messages::mutation::{Mutation, planted};
use baton_messages::reason::{Effect, Kind};
use baton_messages::signer::GetSignerView;
use baton_messages::supervisor::{Failover, StopProducing};
use baton_messages::types::{MemberId, Term};
use tracing::{debug, info, warn};

use super::handoff::{Action, HandOver, View, Why};
use super::metrics::ByOutcome;
use super::peers::Unfit;
use super::plan::{Halt, Part};
use super::policy::Harm;
use super::timeline::{Cause, Ended};
use super::watchdog::{ABDICATION_PAUSE, Scene, others_can_elect};
use super::{Supervisor, election};

/// Grace period before an ineligible leader warns that no member can take over.
const STARTUP_GRACE: Duration = Duration::from_secs(3);

impl Supervisor {
    pub(super) fn review_election(&mut self) {
        let (_, role) = self.plan.role();
        let view = election::View {
            now: self.now(),
            peers: &self.peers,
            eligible: self.is_in_order(),
            // A sole voter's election replaces no other member's entries.
            closing: self.closing || (self.doubt.abstains && !self.peers.is_sole_voter()),
            role,
            position: self.position(),
        };
        let actions = self.gate.look(&view);
        let cluster = &self.links.cluster;
        for action in actions {
            match action {
                election::Action::Campaign(allowed) => {
                    debug!(allowed, "this node can become leader");
                    cluster.campaign.do_send(Campaign { allowed });
                }
                election::Action::Stand => {
                    match self.stranger_to {
                        Some(_) => debug!("no leader, and this node is not a member"),
                        None => {
                            info!("no leader: this node is a candidate, and leads until a fit member can")
                        }
                    }
                    cluster.stand.do_send(StartElection);
                }
            }
        }
    }

    /// Returns the current term if this node leads and may start a hand-off.
    pub(super) fn may_hand_over(&self) -> Result<Term, HandOffError> {
        let Some(term) = self.leads() else {
            let (term, _) = self.plan.role();
            return Err(HandOffError::NotLeader(self.leader.map(|leader| self.peers.hint(leader, term))));
        };
        if self.hand_over.is_some() || self.plan.is_given_away() {
            return Err(HandOffError::InProgress);
        }
        Ok(term)
    }

    /// Starts a hand-off to `to`, or to the best available voter if `to` is `None`.
    pub(super) fn begin_hand_over(
        &mut self,
        to: Option<MemberId>,
        why: Why,
        ctx: &mut Context<Self>,
    ) -> Result<(), HandOffError> {
        let term = self.may_hand_over()?;
        let (now, times) = (self.now(), self.config.times);
        let to = self.choose_target(to, why)?;
        let within =
            if self.storage.is_in_trouble() { times.election_max * 2 } else { self.config.hand_over_within };
        let name = self.peers.name(to);
        match why {
            Why::Unfit | Why::Da => {
                info!(to = %name, term = term.0, reasons = %self.plan.reasons().join("; "), "handing leadership over")
            }
            Why::Operator | Why::Shutdown => {
                info!(to = %name, term = term.0, why = why.name(), "handing leadership over");
            }
        }
        self.peers.chosen(to);
        self.hand_overs += 1;
        self.hand_over = Some(HandOver::new((to, name), term, why, times, now, within));
        self.review_hand_over(ctx);
        Ok(())
    }

    pub(super) fn review_hand_over(&mut self, ctx: &mut Context<Self>) {
        let (now, leads, position) = (self.now(), self.leads(), self.position());
        let within = self.config.times.election_max;
        let Some(fit) = self.hand_over.as_ref().map(|order| self.fit(order.to, order.why)) else { return };
        let Some(hand_over) = &mut self.hand_over else { return };
        let target = match &fit {
            Ok(()) => self.peers.recent(hand_over.to, now, within).ok_or(&Unfit::Unreachable),
            Err(reason) => Err(reason),
        };
        let producing = !self.running.is_empty();
        let actions = hand_over.look(&View { now, leads, producing, position, target });
        self.run_hand_over_actions(actions, ctx);
    }

    fn run_hand_over_actions(&mut self, actions: Vec<Action>, ctx: &mut Context<Self>) {
        for action in actions {
            match action {
                Action::Close => self.begin_close(ctx),
                Action::Transfer { term, to } => self.begin_transfer(term, to, ctx),
                Action::End(end) => self.end_hand_over(end, ctx),
            }
        }
    }

    /// Requests that the producers finish their current block, and stops them once all have replied or timed
    /// out.
    fn begin_close(&mut self, ctx: &mut Context<Self>) {
        let Some(hand_over) = &self.hand_over else { return };
        let reason = Halt::HandingOver(hand_over.name.clone()).to_string();
        let generation = self.hand_overs;
        self.plan.hand_over(hand_over.name.clone());
        self.finishing = Some(None);
        let within = self.config.stop_within;
        let finish_requests = self.running.iter().filter_map(|child| child.finish()).map(|finish| {
            let stop = StopProducing { reason: reason.clone() };
            finish.send(stop).timeout(within)
        });
        let finished = futures::future::join_all(finish_requests);
        ctx.spawn(finished.into_actor(self).map(move |answers, this, ctx| {
            let finished = answers.iter().all(Result::is_ok);
            if this.hand_overs != generation || this.finishing != Some(None) {
                return;
            }
            this.finishing = Some(Some(finished));
            if this.running.is_empty() {
                // The producers have already been stopped for another reason.
                this.end_close(ctx)
            } else {
                this.plan.producers_stopping();
                this.begin_stop(&reason, ctx);
            }
        }));
    }

    /// Advances the hand-off once the producers have both replied and stopped.
    pub(super) fn end_close(&mut self, ctx: &mut Context<Self>) {
        let Some(Some(finished)) = self.finishing else { return };
        if !self.running.is_empty() {
            return;
        }
        self.finishing = None;
        let now = self.now();
        let Some(hand_over) = &mut self.hand_over else { return };
        let actions = hand_over.closed(finished, now);
        self.run_hand_over_actions(actions, ctx);
    }

    fn begin_transfer(&mut self, term: Term, to: MemberId, ctx: &mut Context<Self>) {
        let cluster = &self.links.cluster;
        debug!(term = term.0, to = %self.peers.name(to), "asking raft to transfer leadership");
        self.plan.give_away(term);
        // This timeout must be longer than Raft's own timeout for the transfer, which is two maximum election
        // timeouts.
        let within = self.config.times.election_max * 4 + self.config.reply_within;
        let transfer = cluster.transfer.send(TransferLeadership { term, to }).timeout(within);
        ctx.spawn(transfer.into_actor(self).map(|answer, this, ctx| this.end_transfer(answer, ctx)));
    }

    fn end_transfer(
        &mut self,
        answer: Result<Result<(Term, MemberId), TransferError>, MailboxError>,
        ctx: &mut Context<Self>,
    ) {
        let now = self.now();
        let Self { hand_over, peers, .. } = self;
        let Some(hand_over) = hand_over else { return };
        let actions = hand_over.transferred(now, answer.ok(), |id| peers.name(id));
        if !hand_over.is_transferring() {
            ctx.run_later(hand_over.rest(), Self::review_hand_over);
        }
        self.run_hand_over_actions(actions, ctx);
        self.review(ctx);
    }

    fn end_hand_over(&mut self, end: Result<HandedOff, HandOffError>, ctx: &mut Context<Self>) {
        let Some(hand_over) = self.hand_over.take() else { return };
        let outcome = match &end {
            Ok(_) => "done",
            Err(HandOffError::Failed(_)) => "failed",
            Err(_) => "aborted",
        };
        match &end {
            Ok(done) => info!(to = %done.to, term = done.term.0, "hand-off complete"),
            Err(error) => info!(to = %hand_over.name, %error, "hand-off failed"),
        }
        let by = ByOutcome { why: hand_over.why.name(), outcome };
        self.metrics.hand_overs.get_or_create(&by).inc();
        if end.is_err() {
            // Avoid this target for a while. Use a short cooldown if the hand-off ended while it was still
            // waiting for the target to catch up.
            let turns = if hand_over.was_tried() { ABDICATION_PAUSE } else { 1 };
            self.peers.failed(hand_over.to, self.now() + self.config.times.election_max * turns);
        }
        let closing = self.finishing.take().is_some();
        let actions = match &end {
            _ if self.closing => self.plan.close(),
            Ok(_) | Err(HandOffError::Failed(_)) => self.plan.handed_over(),
            Err(_) => {
                if closing && !self.running.is_empty() {
                    // These producers were already instructed to finish and will build no further block.
                    // Replace them immediately.
                    self.plan.producers_stopping();
                    self.begin_stop("restarting the producers after an aborted hand-off", ctx);
                }
                self.plan.keep()
            }
        };
        self.act(actions, ctx);
        if let Some(hand_off_reply) = self.hand_off_reply.take() {
            let _ = hand_off_reply.send(end);
        }
        self.end_shutdown(ctx);
    }

    /// Handles a leader whose reasons have effects (P6, hazard L3).
    ///
    /// The leader hands off to the policy's choice. If no hand-off is possible, the leader can pause its
    /// heartbeats to cause an election. It does so only if an election could help, and otherwise remains
    /// leader.
    pub(super) fn review_fitness(&mut self, ctx: &mut Context<Self>) {
        let (now, harm) = (self.now(), self.harm());
        let unfit = self.leads().is_some()
            && harm != Harm::NONE
            && !self.closing
            && self.peers.own().is_some()
            && !self.peers.is_sole_voter();
        self.metrics.caretaker.set(i64::from(unfit && harm.is_grave() && self.plan.grant().is_none()));
        if !unfit {
            self.unfit_since = None;
            self.waits_for = None;
            self.obstacle_log.is_over();
            return self.review_silence(true);
        }
        let since = *self.unfit_since.get_or_insert(now);
        // If execution is the only problem, the engine may just not have reported its height yet. Likewise,
        // the confirmation of a new leader's rules or tip may be on its way. Wait briefly before handing off.
        let is_starting = harm.is_grave()
            && self.plan.parts().all(|part| matches!(part, Part::Execution | Part::Rules | Part::Takeover));
        let patience = if is_starting { self.config.times.election_max } else { Default::default() };
        if self.hand_over.is_some() || now.saturating_sub(since) < patience {
            return;
        }
        let why = if harm.has(Effect::Posts) && !harm.is_grave() && !harm.has(Effect::Pace) {
            Why::Da
        } else {
            Why::Unfit
        };
        let obstacle = match self.best(why) {
            Err(reason) => Some(reason),
            // Never start a second transfer in the same term (F1).
            Ok(_) if self.plan.is_given_away() => Some("a hand-off in this term has failed".to_owned()),
            Ok(to) if self.peers.is_cooling(to, now) => {
                Some(format!("{}: {}", self.peers.name(to), Unfit::Cooling))
            }
            Ok(to) => {
                self.metrics.abdicates(self.kinds());
                if let Err(error) = self.begin_hand_over(Some(to), why, ctx) {
                    debug!(%error, "hand-off not started");
                }
                None
            }
        };
        let is_blocked = obstacle.is_some();
        match &obstacle {
            None => self.obstacle_log.is_over(),
            // Do not warn yet, because other members may still be starting.
            Some(_) if now.saturating_sub(since) < STARTUP_GRACE => {}
            Some(_) if !harm.is_grave() => {}
            Some(reason) if self.obstacle_log.should_log(reason) => {
                warn!("this leader is not eligible, and no other member can take over: {reason}");
            }
            Some(_) => {}
        }
        self.waits_for = obstacle;
        self.review_silence(is_blocked);
    }

    fn review_silence(&mut self, transfer_is_vain: bool) {
        let (now, times) = (self.now(), self.config.times);
        let hangs = self.storage.is_in_trouble();
        // A slow disk or link can make every hand-off fail.
        let is_late = self.stall.is_in_trouble() || self.harm().has(Effect::Pace);
        let scene = Scene {
            leads: self.leads().is_some() && !self.peers.is_sole_voter(),
            hangs,
            stalls: is_late && self.leads().is_some() && self.best(Why::Unfit).is_ok(),
            transfer_is_vain,
            others_can: others_can_elect(&self.peers, now, times, hangs),
            misses_somebody: self.plan.grant().is_none()
                && self.peers.has_unreachable_voter(now, times.election_max),
            tip: self.position().tip,
        };
        let Some(enabled) = self.silence.look(now, scene) else { return };
        if enabled {
            info!("resuming heartbeats");
        } else {
            let reasons = self.plan.reasons().join("; ");
            warn!(%reasons, "this leader produces no blocks: pausing heartbeats so that another member is elected");
            self.metrics.abdicates(self.kinds());
        }
        self.metrics.silent.set(i64::from(!enabled));
        self.links.cluster.heartbeats.do_send(Heartbeats { enabled });
    }

    /// Continues a shutdown, and replies to the shutdown requests once the hand-off and all producers have
    /// ended.
    pub(super) fn end_shutdown(&mut self, ctx: &mut Context<Self>) {
        if !self.closing || self.hand_over.is_some() {
            return;
        }
        let actions = self.plan.close();
        self.act(actions, ctx);
        if self.running.is_empty() && !self.plan.is_stopping() {
            for waiting in self.shutdown.drain(..) {
                let _ = waiting.send(());
            }
        }
    }

    pub(super) fn begin_signer_check(&mut self, ctx: &mut Context<Self>) {
        let Some(signer_view) = &self.links.signer_view else { return };
        let view = signer_view.send(GetSignerView).timeout(self.config.reply_within);
        ctx.spawn(view.into_actor(self).map(|view, this, ctx| {
            let (key, refusal) = match view {
                Ok(view) => (view.key_trouble(), view.refusal),
                Err(_) => (None, Some("the signer does not respond".to_owned())),
            };
            let refusal = refusal.filter(|_| !planted(Mutation::LeadWithoutGuard));
            this.found(Kind::Guard, refusal, ctx);
            this.found(Kind::Key, key, ctx);
        }));
    }

    /// Records metrics and logs for completed failover stages. Callers enter the failover span first.
    pub(super) fn end_stage(&self, ended: impl IntoIterator<Item = Ended>) {
        for ended in ended {
            self.metrics.ended(&ended);
            self.trace_stage(ended);
            let (stage, cause) = (ended.stage.name(), ended.cause.name());
            debug!(stage, cause, term = ended.term.0, took = ?ended.took, "failover");
        }
    }

    /// Logs the end of a failover, after the new leader's first block is applied.
    pub(super) fn log_failover(&self) {
        let Some(Failover { term, cause, took_ms }) = self.timeline.last().cloned() else { return };
        if cause != Cause::Start.name() {
            let leader = self.timeline.known().map(|(_, leader)| self.peers.name(leader)).unwrap_or_default();
            info!(%leader, term = term.0, cause, took_ms, "failover complete: the new leader produces blocks");
        }
    }
}
