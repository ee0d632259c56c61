//! Probes the other members while a link fails, and reports the cuts to the supervisor. `members::links` decides.

use actix::{ActorFutureExt, AsyncContext, Context, WrapFuture};
use baton_messages::cluster::Condition;
use baton_messages::reason::{Kind, Reason, ReasonsFound};
use baton_messages::types::{Member, MemberId};
use baton_ports::transport::CallError;
use tokio::time::Instant;
use tracing::{debug, info, warn};

use super::{Raft, serve};
use crate::consensus::members::links::{KINDS, LinkReport, Roles};
use crate::consensus::members::question;
use crate::consensus::members::shared::ClusterState;
use crate::consensus::members::wire::StatusReport;

/// The Raft actor's state of the probes.
#[derive(Debug, Default)]
pub(super) struct Probing {
    reported: Vec<Reason>,
}

/// Serves another member's probe.
pub(super) fn answer(shared: &ClusterState) -> LinkReport {
    // A member whose supervisor hangs must look silent.
    let status = shared.recent_report(shared.id(), shared.times.election_max).map(StatusReport);
    LinkReport { status, ..shared.links().report(Instant::now()) }
}

impl Raft {
    /// Runs once per heartbeat interval.
    pub(super) fn review_links(&mut self, ctx: &mut Context<Self>) {
        let Some(view) = self.shared.view() else { return };
        let now = Instant::now();
        let membership = view.membership_config.membership();
        let members = membership.nodes().map(|(_, member)| member);
        let others: Vec<&Member> = members
            .filter(|member| member.storage != self.shared.own.storage && !member.is_record())
            .collect();
        let voters: Vec<MemberId> = membership.voter_ids().collect();
        let roles = Roles { own: &self.shared.own, leader: view.current_leader, voters: &voters };
        let (probed, reasons) = {
            let mut links = self.shared.links();
            links.set_members(others.into_iter(), now);
            (links.begin_probes(now), links.review(roles, now))
        };
        for member in probed {
            let shared = self.shared.clone();
            let id = MemberId::of(member.storage);
            let question = question::links().within(shared.silent_after());
            let probe = async move { shared.ask(&member, &question).await };
            ctx.spawn(probe.into_actor(self).map(move |reply, this, _| this.end_probe(id, reply)));
        }
        self.report_links(reasons);
    }

    /// Records whether a call has reached a member.
    pub(super) fn observe_link(&self, id: MemberId, error: Option<&CallError>) {
        let refusal = self.shared.outdated.check_callee(id).err();
        let error = match refusal.as_ref().or(error) {
            // A copied or rolled-back disk has its own reason.
            None | Some(CallError::Denied(_) | CallError::Outlived(_) | CallError::TooLarge { .. }) => None,
            Some(error) => Some(error.to_string()),
        };
        self.shared.links().on_reply(id, error, Instant::now());
    }

    fn end_probe(&mut self, id: MemberId, reply: Result<Option<LinkReport>, CallError>) {
        self.observe_link(id, reply.as_ref().err());
        let mut report = reply.ok().flatten();
        let status = report.as_mut().and_then(|report| report.status.take());
        self.shared.links().on_probed(id, report, Instant::now());
        let is_overdue = self.shared.links().is_overdue(id, Instant::now());
        if let Some(StatusReport(condition)) = status
            && is_overdue
        {
            self.accept_fetched_status(id, condition);
        }
    }

    /// Applies the checks of a status report that the member has sent itself.
    fn accept_fetched_status(&self, from: MemberId, condition: Condition) {
        let Some(view) = self.shared.view() else { return };
        if condition.member != from || view.membership_config.membership().get_node(&from).is_none() {
            return;
        }
        match self.shared.check_rollback(&condition, Some(&view)) {
            Ok(()) => serve::accept_status(&self.services, condition),
            Err(error) => debug!(%error, "ignoring a fetched status report"),
        }
    }

    fn report_links(&mut self, reasons: Vec<Reason>) {
        let before = std::mem::replace(&mut self.probing.reported, reasons);
        let now = &self.probing.reported;
        if before == *now {
            return;
        }
        // The supervisor logs the other two kinds.
        let is_link = |reason: &&Reason| matches!(reason.kind, Kind::Link | Kind::LeaderLink);
        for Reason { text, .. } in now.iter().filter(is_link) {
            if before.iter().all(|known| known.text != *text) {
                warn!("a link to a running member is cut; check its address and the firewalls: {text}");
            }
        }
        if before.iter().any(|reason| is_link(&reason)) && !now.iter().any(|reason| is_link(&reason)) {
            info!("no link to a running member is cut any more");
        }
        let link = &self.services.registered.reasons;
        for kind in KINDS {
            let reasons = now.iter().filter(|reason| reason.kind == kind).cloned().collect();
            link.do_send(ReasonsFound { kind, reasons });
        }
    }
}
