//! Handles reports about the chain, the engine and the other members.

use actix::{Context, Handler};
use baton_messages::cluster::{ConditionReceived, MembersChanged};
use baton_messages::engine::{BlockExecuted, EngineHealthChanged};
use baton_messages::raft::{Applied, TermApplied};
use baton_messages::supervisor::IntegrityStop;
use baton_messages::syncer::{ExecutionFollowed, ExecutionTrouble};
use baton_messages::types::{Member, MemberId};
use baton_ports::health::Part;
use tracing::{debug, info};

use super::Supervisor;
use crate::leadership::child::Child;

impl Handler<TermApplied> for Supervisor {
    type Result = ();

    fn handle(&mut self, message: TermApplied, ctx: &mut Context<Self>) {
        // The entries of earlier terms may have changed the record.
        self.review_settings(ctx);
        let actions = self.plan.term_applied(message.term, message.tip.height);
        self.act(actions, ctx);
        self.review_hand_off(ctx);
        self.report_if_changed();
    }
}

impl Handler<Applied> for Supervisor {
    type Result = ();

    fn handle(&mut self, message: Applied, ctx: &mut Context<Self>) {
        self.record_applied_block(message.tip.term);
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
        self.set_health(Part::Execution, message.trouble, ctx);
    }
}

impl Handler<EngineHealthChanged> for Supervisor {
    type Result = ();

    fn handle(&mut self, message: EngineHealthChanged, ctx: &mut Context<Self>) {
        self.set_health(Part::Engine, message.trouble, ctx);
    }
}

impl Handler<IntegrityStop> for Supervisor {
    type Result = ();

    fn handle(&mut self, message: IntegrityStop, ctx: &mut Context<Self>) {
        self.set_health(Part::Signer, Some(message.reason.clone()), ctx);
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
        let voters = names(&message.voters);
        let learners = names(&message.learners);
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
            self.producers.running().iter().for_each(Child::follower_lagged);
        }
        let now = self.now();
        if self.role.leader() == Some(condition.member) {
            if leads && !condition.silent {
                self.failover.on_leader_activity(now);
                self.role.on_leader_activity(condition.member, now);
            }
            // A witness produces no blocks, so its settings hash is not compared.
            self.settings_check.set_leader_hash((!condition.witness).then_some(condition.config));
        }
        self.peers.on_status(condition, now);
        self.review_settings(ctx);
        self.review(ctx);
    }
}
