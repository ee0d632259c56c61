//! The supervisor's message handlers.

use actix::{ActorFutureExt, Context, Handler, MessageResult, ResponseActFuture, ResponseFuture, WrapFuture};
use baton_messages::cluster::{
    ConditionReceived, HandOff, HandOffError, HandedOff, MembersChanged, MembershipDenialChanged,
    PrepareStop, StopRefused,
};
use baton_messages::da::DaStateChanged;
use baton_messages::engine::{BlockExecuted, EngineHealthChanged, EngineWorked};
use baton_messages::executor::ProductionChanged;
use baton_messages::raft::{Applied, LeadershipChanged, LeaseChanged, RaftHealthChanged, TermApplied};
use baton_messages::reason::Kind;
use baton_messages::supervisor::{
    DiskHealthChanged, Eligibility, GetSupervisorView, IntegrityStop, LeadershipAudited, Shutdown,
    SupervisorView,
};
use baton_messages::syncer::{ExecutionFollowed, ExecutionTrouble};
use baton_messages::types::{Member, MemberId, Role};
use tokio::sync::oneshot;
use tracing::{Span, debug, info, info_span};

use super::Supervisor;
use super::handoff::Why;
use super::metrics::ByCause;
use super::peers::Unfit;
use super::plan::{Halt, Part};
use super::timeline::Cause;
use crate::leadership::child::Child;

impl Supervisor {
    /// Determines the cause of a leader change.
    ///
    /// A voter recognises a hand-off from the candidate's vote request. A learner receives no vote requests,
    /// so it checks whether the previous leader reported that it had stopped producing.
    fn cause(&self, message: &LeadershipChanged) -> Cause {
        let (now, within) = (self.now(), self.config.times.election_max);
        let Some((term, before)) = self.timeline.known() else { return Cause::Start };
        let is_silent = if before == self.sources.member {
            self.silence.is_on()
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

    /// Logs each new leader once, by name.
    fn log_leader(&mut self, message: &LeadershipChanged) {
        let Some(leader) = message.leader else {
            return debug!(term = message.term.0, role = ?message.role, "no known leader");
        };
        if self.logged_leader.replace((message.term, leader)) == Some((message.term, leader)) {
            return;
        }
        if leader == self.sources.member {
            info!(term = message.term.0, "this node leads")
        } else {
            info!(term = message.term.0, "{} leads", self.peers.name(leader))
        }
    }

    fn follow_failover(&mut self, message: &LeadershipChanged) {
        let (now, cause) = (self.now(), self.cause(message));
        let known = self.timeline.known();
        let ended = self.timeline.leadership_changed(now, message.term, message.role, message.leader, cause);
        if ended.is_empty() {
            return;
        }
        if self.failover.is_none() {
            self.failover = info_span!("failover", term = tracing::field::Empty);
        }
        // Record the term in the span only once an election has produced a leader.
        if message.leader.is_some() {
            self.failover.record("term", message.term.0);
        }
        self.failover.clone().in_scope(|| self.end_stage(ended));
        let now_known = self.timeline.known();
        if let Some((term, leader)) = now_known.filter(|_| now_known != known) {
            let cause = self.timeline.cause().name();
            self.metrics.transitions.get_or_create(&ByCause { cause }).inc();
            for audit in &self.links.audit {
                audit.do_send(LeadershipAudited { term, leader, cause });
            }
        }
    }
}

impl Handler<LeadershipChanged> for Supervisor {
    type Result = ();

    fn handle(&mut self, message: LeadershipChanged, ctx: &mut Context<Self>) {
        if self.last_seen != Some((message.term, message.role)) {
            self.last_seen = Some((message.term, message.role));
            self.metrics.leadership_changes.inc();
            if message.role == Role::Leader {
                self.forget_last_term(ctx);
            }
        }
        self.log_leader(&message);
        self.metrics.leader.set(i64::from(message.role == Role::Leader));
        self.metrics.term.set(i64::try_from(message.term.0).unwrap_or(i64::MAX));
        self.follow_failover(&message);
        self.leader = message.leader;
        if message.role == Role::Leader {
            self.leader_settings = None;
        }
        self.review_settings(ctx);
        self.gate.leader_changed(message.leader, self.now());
        let actions = self.plan.leadership_changed(message.term, message.role);
        self.act(actions, ctx);
        self.review(ctx);
    }
}

impl Handler<TermApplied> for Supervisor {
    type Result = ();

    fn handle(&mut self, message: TermApplied, ctx: &mut Context<Self>) {
        // The entries of earlier terms may have changed the record.
        self.review_settings(ctx);
        let actions = self.plan.term_applied(message.term, message.tip.height);
        self.act(actions, ctx);
        self.report_if_changed();
    }
}

impl Handler<Applied> for Supervisor {
    type Result = ();

    fn handle(&mut self, message: Applied, ctx: &mut Context<Self>) {
        if let Some(ended) = self.timeline.applied(self.now(), message.tip.term) {
            let failover = std::mem::replace(&mut self.failover, Span::none());
            failover.in_scope(|| {
                self.end_stage([ended]);
                self.log_failover();
            });
        }
        self.follow_pause();
        let actions = self.plan.applied(message.tip.height);
        self.act(actions, ctx);
        self.check_again();
        self.report_if_changed();
    }
}

impl Handler<ExecutionFollowed> for Supervisor {
    type Result = ();

    fn handle(&mut self, message: ExecutionFollowed, ctx: &mut Context<Self>) {
        let actions = self.plan.executed_to(message.height);
        self.act(actions, ctx);
        self.check_again();
        self.report_if_changed();
    }
}

impl Handler<BlockExecuted> for Supervisor {
    type Result = ();

    fn handle(&mut self, message: BlockExecuted, ctx: &mut Context<Self>) {
        let actions = self.plan.block_executed(message.0.height);
        self.act(actions, ctx);
        self.check_again();
        self.report_if_changed();
    }
}

impl Handler<ExecutionTrouble> for Supervisor {
    type Result = ();

    fn handle(&mut self, message: ExecutionTrouble, ctx: &mut Context<Self>) {
        if message.integrity {
            let reason = message.trouble.clone().unwrap_or_default();
            self.links.integrity_stop.do_send(IntegrityStop { reason });
        }
        self.health(Part::Execution, message.trouble, ctx);
    }
}

impl Handler<LeaseChanged> for Supervisor {
    type Result = ();

    /// Records whether the leader's lease has lapsed. The leader keeps its grant: without a lease, Raft
    /// rejects proposals before it appends them, so the executor simply pauses.
    fn handle(&mut self, message: LeaseChanged, _: &mut Context<Self>) {
        self.lapsed = (!message.held).then_some(message.term);
        self.check_again();
    }
}

impl Handler<RaftHealthChanged> for Supervisor {
    type Result = ();

    fn handle(&mut self, message: RaftHealthChanged, ctx: &mut Context<Self>) {
        // A restarted openraft instance has lost the last `Campaign` setting, so it must be sent again.
        self.gate.forget();
        self.health(Part::Raft, message.trouble, ctx);
        self.review_election();
    }
}

impl Handler<EngineHealthChanged> for Supervisor {
    type Result = ();

    fn handle(&mut self, message: EngineHealthChanged, ctx: &mut Context<Self>) {
        self.health(Part::Engine, message.trouble, ctx);
    }
}

impl Handler<EngineWorked> for Supervisor {
    type Result = ();

    /// Excuses a late block, unless another voter has executed it already. The delay is then this node's own.
    fn handle(&mut self, EngineWorked(work): EngineWorked, _: &mut Context<Self>) {
        self.work = work;
        let mut voters = self.peers.recent_voters(self.now(), self.config.times.election_max);
        if work.is_some_and(|work| !voters.any(|voter| !voter.witness && voter.executed >= work.height)) {
            self.stall.excuse();
        }
    }
}

impl Handler<DiskHealthChanged> for Supervisor {
    type Result = ();

    fn handle(&mut self, message: DiskHealthChanged, ctx: &mut Context<Self>) {
        self.space = message.space;
        self.health(Part::Disk, message.trouble, ctx);
    }
}

impl Handler<ProductionChanged> for Supervisor {
    type Result = ();

    fn handle(&mut self, message: ProductionChanged, _: &mut Context<Self>) {
        if self.plan.grant().is_some_and(|grant| grant.term == message.term) {
            self.pause = message.pause;
            self.due = message.due;
        }
    }
}

impl Handler<DaStateChanged> for Supervisor {
    type Result = ();

    fn handle(&mut self, message: DaStateChanged, _: &mut Context<Self>) {
        self.da_trouble = message.trouble;
        // A new submitter reports no limit. If DA still refuses the block, the next attempt restores the limit.
        if message.max_block_bytes != self.max_block_bytes {
            self.max_block_bytes = message.max_block_bytes;
            self.notify_producers();
        }
    }
}

impl Handler<IntegrityStop> for Supervisor {
    type Result = ();

    fn handle(&mut self, message: IntegrityStop, ctx: &mut Context<Self>) {
        self.health(Part::Signer, Some(message.reason.clone()), ctx);
        self.links.integrity_stop.do_send(message);
    }
}

impl Handler<MembersChanged> for Supervisor {
    type Result = ();

    fn handle(&mut self, message: MembersChanged, ctx: &mut Context<Self>) {
        let names = |members: &[(MemberId, Member)]| {
            let mut names: Vec<&str> = members.iter().map(|(_, member)| member.name.as_str()).collect();
            names.sort_unstable();
            names.join(" ")
        };
        let (voters, learners) = (names(&message.voters), names(&message.learners));
        if message.joint {
            // A joint configuration is temporary, so log it at debug level only.
            debug!(version = message.version.0, voters, learners, "membership change in progress");
        } else {
            info!(version = message.version.0, voters, learners, "membership");
        }
        self.roster.members_changed(&message);
        self.peers.changed(message);
        self.metrics.heard.clear();
        self.review_settings(ctx);
        self.review(ctx);
    }
}

impl Handler<ConditionReceived> for Supervisor {
    type Result = ();

    fn handle(&mut self, message: ConditionReceived, ctx: &mut Context<Self>) {
        let ConditionReceived { condition, leads } = message;
        if condition.has_ended {
            return self.peers.on_end(condition.member);
        }
        // The member's own tip is the measure, so the age of the report does not count as lag.
        if !condition.witness && condition.tip.0.saturating_sub(condition.executed.0) > 1 {
            self.running.iter().for_each(Child::follower_lagged);
        }
        let now = self.now();
        if self.leader == Some(condition.member) {
            if leads && !condition.silent {
                self.timeline.sign(now);
                self.gate.on_leader_activity(condition.member, now);
            }
            // A witness produces no blocks, so its settings hash is not compared.
            self.leader_settings = (!condition.witness).then_some(condition.config);
        }
        self.peers.on_status(condition, now);
        self.review_settings(ctx);
        self.review(ctx);
    }
}

impl Handler<HandOff> for Supervisor {
    type Result = ResponseFuture<Result<HandedOff, HandOffError>>;

    fn handle(&mut self, message: HandOff, ctx: &mut Context<Self>) -> Self::Result {
        debug!(to = message.to.as_deref(), reason = %message.reason, "received a request for a hand-off");
        let to = match &message.to {
            None => Ok(None),
            Some(name) => match self.peers.voter_named(name) {
                Some(to) => Ok(Some(to)),
                None => Err(HandOffError::NoTarget(format!("{name}: {}", Unfit::NotVoter))),
            },
        };
        if self.closing {
            return ready(Err(HandOffError::InProgress));
        }
        let to = match to {
            Ok(to) => to,
            // `NotLeader` and `InProgress` take precedence over an unknown target.
            Err(error) => return ready(Err(self.may_hand_over().err().unwrap_or(error))),
        };
        // The target is this node, which already leads. The request is probably a retry after a lost reply,
        // so report success.
        if let (Some(own), Ok(term)) = (to.filter(|to| self.peers.own() == Some(*to)), self.may_hand_over()) {
            let name = message.to.unwrap_or_else(|| own.to_string());
            return ready(Ok(HandedOff { to: name, term }));
        }
        let (ended, end) = oneshot::channel();
        let before = self.hand_off_reply.replace(ended);
        if let Err(error) = self.begin_hand_over(to, Why::Operator, ctx) {
            self.hand_off_reply = before;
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

impl Supervisor {
    /// Checks whether the cluster can continue without this node.
    fn can_be_spared(&self) -> Result<(), StopRefused> {
        if self.stranger_to.is_some() {
            return Ok(());
        }
        let (now, within) = (self.now(), self.config.times.election_max * 2);
        let eligible = self.plan.parts().next().is_none();
        self.peers.can_spare_own(&self.position(), self.settings(), eligible, now, within)
    }
}

impl Handler<MembershipDenialChanged> for Supervisor {
    type Result = ();

    fn handle(&mut self, message: MembershipDenialChanged, _: &mut Context<Self>) {
        self.stranger_to = message.stranger_to;
    }
}

impl Handler<PrepareStop> for Supervisor {
    type Result = Result<(), StopRefused>;

    fn handle(&mut self, message: PrepareStop, _: &mut Context<Self>) -> Self::Result {
        // A successor would have to execute or build the slow block first.
        let idle = match self.work.filter(|work| work.is_overdue() && self.leads().is_some()) {
            Some(work) => Err(StopRefused::NobodyProduces(format!("a hand-off must wait, because {work}"))),
            None => Ok(()),
        };
        match self.can_be_spared().and(idle) {
            Err(refused) if !message.force => Err(refused),
            Ok(()) | Err(_) => Ok(()),
        }
    }
}

impl Handler<Shutdown> for Supervisor {
    type Result = ResponseActFuture<Self, ()>;

    /// Hands off leadership first if this node leads and another member can take over.
    fn handle(&mut self, _: Shutdown, ctx: &mut Context<Self>) -> Self::Result {
        if !self.closing
            && !self.peers.is_sole_voter()
            && let Err(needed) = self.can_be_spared()
        {
            info!("stopping although this node is needed, restart it soon: {needed}");
        }
        let may_hand_over = !self.closing && self.hand_over.is_none() && self.leads().is_some();
        if may_hand_over && let Err(error) = self.begin_hand_over(None, Why::Shutdown, ctx) {
            info!("stopping without a hand-off: {error}");
        }
        self.closing = true;
        let (ended, end) = oneshot::channel();
        self.shutdown.push(ended);
        self.review(ctx);
        self.end_shutdown(ctx);
        let ended = async move {
            let _ = end.await;
        };
        Box::pin(ended.into_actor(self).map(|(), _, _| debug!("the supervisor has stopped")))
    }
}

impl Handler<GetSupervisorView> for Supervisor {
    type Result = MessageResult<GetSupervisorView>;

    fn handle(&mut self, _: GetSupervisorView, _: &mut Context<Self>) -> Self::Result {
        let caretaker = self.unfit_since.is_some() && self.harm().is_grave() && self.plan.grant().is_none();
        let waits = self.plan.waiting_for().map(|halt| halt.to_string());
        let pause = match self.plan.grant() {
            Some(_) if self.lease_lapsed() => self.delay(),
            Some(_) => waits.or_else(|| self.delay()),
            None if self.closing => Some(Halt::Closing.to_string()),
            None => waits.map(|waits| match &self.waits_for {
                Some(reasons) => format!("{waits}; no other member can take over: {reasons}"),
                None => waits,
            }),
        };
        let hand_over = self.hand_over.as_ref().map(|hand_over| hand_over.waits_for());
        let unreadable = self.plan.grant().and(self.plan.texts(Kind::DaRead).first()).cloned();
        let silent = self.silence.is_on().then(|| self.plan.reasons().join("; "));
        MessageResult(SupervisorView {
            grant: self.plan.grant(),
            executed: self.plan.executed(),
            // The view has its own field for a pause.
            eligibility: Eligibility { reasons: self.reasons_without(Some(Kind::HeldBack)) },
            pause,
            paused: self.plan.pause().map(str::to_owned),
            lease_lapsed: self.lease_lapsed(),
            caretaker,
            silent,
            hand_over,
            last_failover: self.timeline.last().cloned(),
            da_trouble: self.da_trouble.clone().or(unreadable),
        })
    }
}
