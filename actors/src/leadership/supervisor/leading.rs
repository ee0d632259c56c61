//! Carries out hand-offs. Their state machine is in [`handoff`](super::handoff).

use std::time::Duration;

use actix::{
    ActorFutureExt, AsyncContext, Context, Handler, MailboxError, Recipient, ResponseFuture, WrapFuture,
};
use baton_messages::cluster::{HandOff, HandOffError, HandedOff, TransferError, TransferLeadership};
use baton_messages::reason;
use baton_messages::relay::HoldQueue;
use baton_messages::supervisor::{HoldSubmissions, StopProducing};
use baton_messages::types::{MemberId, Term};
use tokio::sync::oneshot;
use tracing::{debug, info};

use super::handoff::{Action, HandOffCause, HandOffMachine, View};
use super::metrics::ByOutcome;
use super::peers::Unfit;
use super::plan::Halt;
use super::watchdog::ABDICATION_PAUSE;
use super::{Supervisor, log_target};

/// The hand-offs that this node starts as leader.
#[derive(Debug, Default)]
pub(super) struct HandOffs {
    current: Option<HandOffMachine>,
    /// Number of hand-offs started, used to ignore replies that belong to an earlier hand-off.
    generation: u64,
    /// Reply channel for the operator's hand-off request.
    reply: Option<oneshot::Sender<Result<HandedOff, HandOffError>>>,
    last_block: LastBlock,
    /// Whether the hand-off waits for the DA submitter to send the submissions that it has announced.
    awaits_submitter: bool,
    /// Keeps the DA submitter from announcing others.
    submitter_hold: Option<Box<dyn std::fmt::Debug + Send>>,
    hold_queue: Option<Recipient<HoldQueue>>,
    /// Whether the active hand-off has sent `HoldQueue`.
    holds_queue: bool,
}

/// Progress of the last block before a hand-off.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum LastBlock {
    /// The producers have received no request to finish.
    #[default]
    NotRequested,
    /// The producers are still working on the block.
    Pending,
    /// The producers completed the block in time.
    Finished,
    /// A producer timed out or stopped before it replied.
    Unfinished,
}

impl HandOffs {
    pub(super) fn new(hold_queue: Option<Recipient<HoldQueue>>) -> Self {
        Self { hold_queue, ..Self::default() }
    }

    /// Holds the queue's entries for at most `limit` once the target must match the log, and until the hand-off ends.
    fn review_queue_hold(&mut self, limit: Duration) {
        let holds = self.current.as_ref().is_some_and(|hand_off| self.holds_queue || hand_off.is_matching());
        if holds == self.holds_queue {
            return;
        }
        self.holds_queue = holds;
        if let Some(sequencer) = &self.hold_queue {
            sequencer.do_send(HoldQueue(if holds { limit } else { Duration::ZERO }));
        }
    }

    pub(super) fn is_active(&self) -> bool {
        self.current.is_some()
    }

    /// Describes the step of the active hand-off.
    pub(super) fn current_step(&self) -> Option<String> {
        self.current.as_ref().map(HandOffMachine::waits_for)
    }

    pub(super) fn is_last_block_requested(&self) -> bool {
        self.last_block != LastBlock::NotRequested
    }

    pub(super) fn forget_last_block(&mut self) {
        self.last_block = LastBlock::NotRequested;
    }
}

impl Supervisor {
    /// Returns the current term if this node leads and may start a hand-off.
    pub(super) fn may_hand_off(&self) -> Result<Term, HandOffError> {
        let Some(term) = self.leads() else {
            let (term, _) = self.plan.role();
            return Err(HandOffError::NotLeader(
                self.role.leader().map(|leader| self.peers.hint(leader, term)),
            ));
        };
        if self.hand_offs.is_active() || self.plan.is_given_away() {
            return Err(HandOffError::InProgress);
        }
        Ok(term)
    }

    /// Starts a hand-off to `to`, or to the best available voter if `to` is `None`.
    pub(super) fn begin_hand_off(
        &mut self,
        to: Option<MemberId>,
        cause: HandOffCause,
        ctx: &mut Context<Self>,
    ) -> Result<(), HandOffError> {
        let term = self.may_hand_off()?;
        let now = self.now();
        let times = self.config.times;
        let to = self.choose_target(to, cause)?;
        let within = if self.step_down.is_storage_stalled() {
            times.election_max * 2
        } else {
            self.config.hand_over_within
        };
        let name = self.peers.name(to);
        match cause {
            HandOffCause::Unfit | HandOffCause::Da => {
                info!(to = %name, term = term.0, reasons = %reason::describe(&self.plan.reasons()), "handing leadership over")
            }
            HandOffCause::Operator | HandOffCause::Shutdown => {
                info!(to = %name, term = term.0, why = cause.name(), "handing leadership over");
            }
        }
        self.peers.chosen(to);
        self.hand_offs.generation += 1;
        self.hand_offs.current = Some(HandOffMachine::new((to, name), term, cause, times, now, within));
        // An unfit leader may be unable to commit anything.
        if cause != HandOffCause::Unfit {
            self.begin_hold(ctx);
        }
        self.review_hand_off(ctx);
        Ok(())
    }

    /// Lets the DA submitter end its announcements while blocks continue, for at most an election timeout.
    fn begin_hold(&mut self, ctx: &mut Context<Self>) {
        let Some(submitter) = self.producers.running().iter().find_map(|child| child.hold()) else { return };
        let within = self.config.times.election_max.min(self.config.hand_over_within / 4);
        let held = submitter.send(HoldSubmissions).timeout(within);
        self.hand_offs.awaits_submitter = true;
        ctx.spawn(held.into_actor(self).map(|hold, this, ctx| {
            this.hand_offs.awaits_submitter = false;
            if this.hand_offs.is_active() {
                this.hand_offs.submitter_hold = hold.ok();
            }
            this.review_hand_off(ctx);
        }));
    }

    pub(super) fn review_hand_off(&mut self, ctx: &mut Context<Self>) {
        if self.hand_offs.awaits_submitter {
            return;
        }
        let now = self.now();
        let leads = self.leads();
        let position = self.position();
        let within = self.config.times.election_max;
        let Some(hand_off) = &self.hand_offs.current else { return };
        let fitness = self.check_target(hand_off.to, hand_off.why);
        let Some(hand_off) = &mut self.hand_offs.current else { return };
        let target = match &fitness {
            Ok(()) => self.peers.recent(hand_off.to, now, within).ok_or(&Unfit::Unreachable),
            Err(reason) => Err(reason),
        };
        let producing = !self.producers.running().is_empty();
        let has_applied_term = self.plan.has_applied_term();
        let actions = hand_off.look(&View { now, leads, has_applied_term, producing, position, target });
        self.run_hand_off_actions(actions, ctx);
    }

    fn run_hand_off_actions(&mut self, actions: Vec<Action>, ctx: &mut Context<Self>) {
        for action in actions {
            match action {
                Action::Close => self.begin_close(ctx),
                Action::Transfer { term, to } => self.begin_transfer(term, to, ctx),
                Action::End(end) => self.end_hand_off(end, ctx),
            }
        }
        self.hand_offs.review_queue_hold(self.config.times.election_max * 2);
    }

    /// Requests that the producers finish their current block, and stops them once all have replied or timed
    /// out.
    fn begin_close(&mut self, ctx: &mut Context<Self>) {
        let Some(hand_off) = &self.hand_offs.current else { return };
        let reason = Halt::HandingOver(hand_off.name.clone()).to_string();
        let generation = self.hand_offs.generation;
        self.plan.hand_over(hand_off.name.clone());
        self.hand_offs.last_block = LastBlock::Pending;
        let within = self.config.stop_within;
        let finish_requests =
            self.producers.running().iter().filter_map(|child| child.finish()).map(|finish| {
                let stop = StopProducing { reason: reason.clone() };
                finish.send(stop).timeout(within)
            });
        let finished = futures::future::join_all(finish_requests);
        ctx.spawn(finished.into_actor(self).map(move |answers, this, ctx| {
            let finished = answers.iter().all(Result::is_ok);
            if this.hand_offs.generation != generation || this.hand_offs.last_block != LastBlock::Pending {
                return;
            }
            this.hand_offs.last_block = if finished { LastBlock::Finished } else { LastBlock::Unfinished };
            if this.producers.running().is_empty() {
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
        let finished = match self.hand_offs.last_block {
            LastBlock::NotRequested | LastBlock::Pending => return,
            LastBlock::Finished => true,
            LastBlock::Unfinished => false,
        };
        if !self.producers.running().is_empty() {
            return;
        }
        self.hand_offs.forget_last_block();
        let now = self.now();
        let Some(hand_off) = &mut self.hand_offs.current else { return };
        let actions = hand_off.closed(finished, now);
        self.run_hand_off_actions(actions, ctx);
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
        let Some(hand_off) = &mut self.hand_offs.current else { return };
        let actions = hand_off.transferred(now, answer.ok(), |id| self.peers.name(id));
        if !hand_off.is_transferring() {
            ctx.run_later(hand_off.rest(), Self::review_hand_off);
        }
        self.run_hand_off_actions(actions, ctx);
        self.review(ctx);
    }

    fn end_hand_off(&mut self, end: Result<HandedOff, HandOffError>, ctx: &mut Context<Self>) {
        let Some(hand_off) = self.hand_offs.current.take() else { return };
        drop(self.hand_offs.submitter_hold.take());
        let outcome = match &end {
            Ok(_) => "done",
            Err(HandOffError::Failed(_)) => "failed",
            Err(_) => "aborted",
        };
        match &end {
            Ok(done) => info!(to = %done.to, term = done.term.0, "hand-off complete"),
            Err(error) => info!(to = %hand_off.name, %error, "hand-off failed"),
        }
        let by = ByOutcome { why: hand_off.why.name(), outcome };
        self.metrics.hand_overs.get_or_create(&by).inc();
        if end.is_err() {
            // Avoid this target for a while. Use a short cooldown if the hand-off ended while it was still
            // waiting for the target to catch up.
            let turns = if hand_off.was_tried() { ABDICATION_PAUSE } else { 1 };
            self.peers.failed(hand_off.to, self.now() + self.config.times.election_max * turns);
        }
        let was_finishing = self.hand_offs.is_last_block_requested();
        self.hand_offs.forget_last_block();
        let actions = match &end {
            _ if self.shutdown.is_closing() => self.plan.close(),
            Ok(_) | Err(HandOffError::Failed(_)) => self.plan.handed_over(),
            Err(_) => {
                if was_finishing && !self.producers.running().is_empty() {
                    // These producers were already instructed to finish and will build no further block.
                    // Replace them immediately.
                    self.plan.producers_stopping();
                    self.begin_stop("restarting the producers after an aborted hand-off", ctx);
                }
                self.plan.keep()
            }
        };
        self.act(actions, ctx);
        if let Some(hand_off_reply) = self.hand_offs.reply.take() {
            let _ = hand_off_reply.send(end);
        }
        self.end_shutdown(ctx);
    }
}

impl Handler<HandOff> for Supervisor {
    type Result = ResponseFuture<Result<HandedOff, HandOffError>>;

    fn handle(&mut self, message: HandOff, ctx: &mut Context<Self>) -> Self::Result {
        debug!(
            target: log_target::HANDLERS,
            to = message.to.as_deref(),
            reason = %message.reason,
            "received a request for a hand-off"
        );
        let to = match &message.to {
            None => Ok(None),
            Some(name) => match self.peers.voter_named(name) {
                Some(to) => Ok(Some(to)),
                None => Err(HandOffError::NoTarget(format!("{name}: {}", Unfit::NotVoter))),
            },
        };
        if self.shutdown.is_closing() {
            return ready(Err(HandOffError::InProgress));
        }
        let to = match to {
            Ok(to) => to,
            // `NotLeader` and `InProgress` take precedence over an unknown target.
            Err(error) => return ready(Err(self.may_hand_off().err().unwrap_or(error))),
        };
        // The target is this node, which already leads. The request is probably a retry after a lost reply,
        // so report success.
        if let (Some(own), Ok(term)) = (to.filter(|to| self.peers.own() == Some(*to)), self.may_hand_off()) {
            let name = message.to.unwrap_or_else(|| own.to_string());
            return ready(Ok(HandedOff { to: name, term }));
        }
        let (ended, end) = oneshot::channel();
        let before = self.hand_offs.reply.replace(ended);
        if let Err(error) = self.begin_hand_off(to, HandOffCause::Operator, ctx) {
            self.hand_offs.reply = before;
            return ready(Err(error));
        }
        Box::pin(async move {
            let gone = || Err(HandOffError::Failed("the node is shutting down".to_owned()));
            end.await.unwrap_or_else(|_| gone())
        })
    }
}

fn ready<T: 'static>(answer: T) -> ResponseFuture<T> {
    Box::pin(std::future::ready(answer))
}
