//! Probes the other members while a link fails, and reports the cuts to the supervisor. `members::links` decides.

use actix::{ActorFutureExt, AsyncContext, Context, WrapFuture};
use baton_messages::cluster::Condition;
use baton_messages::mutation::{Mutation, planted};
use baton_messages::reason::{Kind, Reason, ReasonsFound};
use baton_messages::types::{Member, MemberId};
use baton_ports::transport::{CallError, Class};
use tokio::time::Instant;
use tracing::{debug, info, warn};

use super::{Raft, serve};
use crate::consensus::members::links::{KINDS, LinkReport, Roles};
use crate::consensus::members::question;
use crate::consensus::members::shared::ClusterState;
use crate::consensus::members::stalls::{self, Notice};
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

/// Serves another member's notice that its padded probes fail.
pub(super) fn on_stall(shared: &ClusterState, from: MemberId, is_confirmed: bool) {
    if is_confirmed {
        shared.links().on_inbound_stall(from, Instant::now());
    } else {
        shared.links().suspect_all();
    }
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
        if !planted(Mutation::SmallReplySuffices) {
            self.begin_padded_probes(ctx);
        }
        self.report_links(reasons);
    }

    fn begin_padded_probes(&self, ctx: &mut Context<Self>) {
        let probes = self.shared.links().begin_padded_probes(Instant::now());
        for (member, class) in probes {
            let shared = self.shared.clone();
            // Only the bulk connection has large replies.
            let question =
                if class == Class::Bulk { question::padded_bulk() } else { question::padded_append() };
            let question = question.within(stalls::probe_timeout(shared.silent_after()));
            let probe = async move {
                // 0.6.0 denies the probe, which shows that it has arrived.
                let is_lost =
                    shared.ask(&member, &question).await.is_err_and(|error| stalls::is_lost(&error));
                (member, is_lost)
            };
            ctx.spawn(
                probe
                    .into_actor(self)
                    .map(move |(member, is_lost), this, _| this.end_padded_probe(member, class, is_lost)),
            );
        }
    }

    fn end_padded_probe(&self, member: Member, class: Class, is_lost: bool) {
        let id = MemberId::of(member.storage);
        let notice = self.shared.links().end_padded_probe(id, class, is_lost, Instant::now());
        let within = self.shared.silent_after();
        match notice {
            Some(Notice::Warning) => {
                self.shared.links().suspect_all();
                for other in self.shared.others() {
                    self.shared.notify(other, &question::stall(false).within(within), drop);
                }
            }
            Some(Notice::Stall) => self.shared.notify(member, &question::stall(true).within(within), drop),
            None => {}
        }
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
        let link = &self.services.links.reasons;
        for kind in KINDS {
            let reasons = now.iter().filter(|reason| reason.kind == kind).cloned().collect();
            link.do_send(ReasonsFound { kind, reasons });
        }
    }
}
