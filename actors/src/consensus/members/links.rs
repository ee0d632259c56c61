//! Finds the links between members that are cut although both ends run (ADR 100).
//!
//! Each member opens its own connections, so a firewall can stop the calls in one direction only.
//!
//! ```text
//! a call fails, or a member's calls stop -> probe the members -> a cut that lasts -> reasons
//! ```
//!
//! The reply to a probe lists the members that the responder reaches, and carries its status report. A member that nobody
//! can call therefore still knows the others, and can hand over. A member that nobody reaches is silent, not cut off.
//!
//! A link that carries only small calls is cut too. `stalls` finds that.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::pin::pin;
use std::time::Duration;

use baton_messages::reason::{Kind, Reason};
use baton_messages::sync::Mutex;
use baton_messages::types::{Member, MemberId};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, timeout};

use super::stalls::{self, Connection, Notice, Outcome};
use super::transport::{CallError, Class};
use super::wire::StatusReport;

/// The kinds of reason that this module finds.
pub(crate) const KINDS: [Kind; 4] = [Kind::Inbound, Kind::Outbound, Kind::LeaderLink, Kind::Link];

/// The reply to a probe.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LinkReport {
    /// The responder's status report, if it is current.
    pub(crate) status: Option<StatusReport>,
    /// The members that have replied to the responder's last call.
    pub(crate) reached: Vec<MemberId>,
    /// The members that have not.
    pub(crate) failed: Vec<MemberId>,
}

/// The membership, as far as the reasons depend on it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Roles<'a> {
    pub(crate) own: &'a Member,
    pub(crate) leader: Option<MemberId>,
    /// All voters. One without a link, which is this node or the vote record, counts as connected.
    pub(crate) voters: &'a [MemberId],
}

/// The connections to and from one member.
#[derive(Debug)]
struct Link {
    member: Member,
    /// The error of this node's last call.
    error: Option<String>,
    replied_at: Option<Instant>,
    /// The arrival of the member's last status report or probe, or else the creation of the link.
    called_at: Instant,
    has_called: bool,
    /// The member's last reply to a probe, without its status report.
    report: Option<(LinkReport, Instant)>,
    probed_at: Option<Instant>,
    is_probing: bool,
    /// The time since which this node's calls fail although the member runs, and the first error.
    outbound_cut: Option<(Instant, String)>,
    /// The time since which the member reports that its calls to this node fail.
    inbound_cut: Option<Instant>,
    /// This node's connections for large calls.
    connections: BTreeMap<Class, Connection>,
    /// The time until which the member's report of a stalled connection to this node is current.
    inbound_stall: Option<Instant>,
}

impl Link {
    fn is_stalled(&self, class: Class) -> bool {
        self.connections.get(&class).is_some_and(Connection::is_stalled)
    }

    fn is_stalled_inbound(&self, now: Instant) -> bool {
        self.inbound_stall.is_some_and(|until| now < until)
    }

    /// Describes a stall of this node's connections.
    fn stall(&self) -> Option<String> {
        let class = Class::ALL.into_iter().find(|class| self.is_stalled(*class))?;
        Some(format!("large {} messages stall, small ones pass; check the MTU", class.name()))
    }
}

/// The links of this node.
#[derive(Debug)]
pub(crate) struct Links {
    /// The time for which a cut must last. Evidence is current for half of it.
    limit: Duration,
    links: BTreeMap<MemberId, Link>,
}

impl Links {
    pub(crate) const fn new(limit: Duration) -> Self {
        Self { limit, links: BTreeMap::new() }
    }

    /// Replaces the list of the other members.
    pub(crate) fn set_members<'a>(
        &mut self,
        members: impl Iterator<Item = &'a Member> + Clone,
        now: Instant,
    ) {
        self.links.retain(|_, link| members.clone().any(|member| *member == link.member));
        for member in members {
            self.links.entry(MemberId::of(member.storage)).or_insert_with(|| Link {
                member: member.clone(),
                error: None,
                replied_at: None,
                called_at: now,
                has_called: false,
                report: None,
                probed_at: None,
                is_probing: false,
                outbound_cut: None,
                inbound_cut: None,
                connections: [Class::Append, Class::Bulk].map(|class| (class, Connection::default())).into(),
                inbound_stall: None,
            });
        }
    }

    /// Records the arrival of a member's status report or probe.
    pub(crate) fn on_call(&mut self, from: MemberId, now: Instant) {
        if let Some(link) = self.links.get_mut(&from) {
            link.called_at = now;
            link.has_called = true;
            link.inbound_cut = None;
        }
    }

    /// Records the end of a call to a member. `error` is `None` after any reply, also a denial.
    pub(crate) fn on_reply(&mut self, from: MemberId, error: Option<String>, now: Instant) {
        let Some(link) = self.links.get_mut(&from) else { return };
        if error.is_none() {
            link.replied_at = Some(now);
            link.outbound_cut = None;
        }
        link.error = error;
    }

    /// Records the end of a probe.
    pub(crate) fn on_probed(&mut self, from: MemberId, report: Option<LinkReport>, now: Instant) {
        if let Some(link) = self.links.get_mut(&from) {
            link.is_probing = false;
            link.report = report.map(|report| (report, now));
        }
    }

    /// Returns whether a member has replied to any call for which a probe would still wait.
    pub(crate) fn has_replied(&self, member: MemberId, now: Instant) -> bool {
        let replied_at = self.links.get(&member).and_then(|link| link.replied_at);
        replied_at.is_some_and(|at| now - at <= self.limit)
    }

    /// Returns whether a member's own calls have stopped, so that only probes bring its status reports.
    pub(crate) fn is_overdue(&self, member: MemberId, now: Instant) -> bool {
        self.links.get(&member).is_some_and(|link| now - link.called_at > self.limit / 2)
    }

    /// Returns the members to probe now. Each must be followed by [`Self::on_probed`].
    ///
    /// A healthy cluster sends no probes. A link that works in one direction is probed at once, and any other at times.
    pub(crate) fn begin_probes(&mut self, now: Instant) -> Vec<Member> {
        let interval = self.limit / 2;
        let is_overdue = |link: &Link| now - link.called_at > interval;
        if !self.links.values().any(|link| is_overdue(link) || link.error.is_some()) {
            return vec![];
        }
        let mut members = vec![];
        for link in self.links.values_mut() {
            let is_one_way = is_overdue(link) != link.error.is_some();
            let is_due = is_one_way || link.probed_at.is_none_or(|at| now - at >= interval);
            if is_due && !link.is_probing {
                link.is_probing = true;
                link.probed_at = Some(now);
                members.push(link.member.clone());
            }
        }
        members
    }

    fn update_connection(&mut self, to: MemberId, class: Class, update: impl FnOnce(&mut Connection)) {
        if let Some(connection) = self.links.get_mut(&to).and_then(|link| link.connections.get_mut(&class)) {
            update(connection);
        }
    }

    /// Schedules a padded probe on every connection.
    pub(crate) fn suspect_all(&mut self) {
        self.links.values_mut().flat_map(|link| link.connections.values_mut()).for_each(Connection::suspect);
    }

    /// Records a member's report that one of its connections to this node is stalled. It repeats that after each probe.
    pub(crate) fn on_inbound_stall(&mut self, from: MemberId, now: Instant) {
        if let Some(link) = self.links.get_mut(&from) {
            link.inbound_stall = Some(now + self.limit + stalls::probe_timeout(self.limit));
        }
    }

    /// Returns the connections that get a padded probe now. Each must be followed by [`Self::end_padded_probe`].
    pub(crate) fn begin_padded_probes(&mut self, now: Instant) -> Vec<(Member, Class)> {
        let timeout = stalls::probe_timeout(self.limit);
        let mut probes = vec![];
        for link in self.links.values_mut() {
            let is_running = link.replied_at.is_some_and(|at| now - at <= self.limit);
            for (class, connection) in &mut link.connections {
                if !is_running {
                    connection.forget_failures();
                } else if link.error.is_none() && connection.begin_probe(timeout, now) {
                    probes.push((link.member.clone(), *class));
                }
            }
        }
        probes
    }

    pub(crate) fn end_padded_probe(
        &mut self,
        to: MemberId,
        class: Class,
        is_lost: bool,
        now: Instant,
    ) -> Option<Notice> {
        let link = self.links.get_mut(&to)?;
        let outcome = match (is_lost, &link.error) {
            (false, _) => Outcome::Passed,
            (true, None) => Outcome::Failed,
            (true, Some(_)) => Outcome::Unclear,
        };
        link.connections.get_mut(&class)?.end_probe(outcome, stalls::probe_timeout(self.limit), now)
    }

    /// Returns this node's reply to a probe, without a status report.
    pub(crate) fn report(&self, now: Instant) -> LinkReport {
        let mut report = LinkReport::default();
        for (id, link) in &self.links {
            if link.error.is_some() {
                report.failed.push(*id);
            } else if link.replied_at.is_some_and(|at| now - at <= self.limit / 2) {
                report.reached.push(*id);
            }
        }
        report
    }

    /// Updates the cuts, and returns the reasons that follow from those that have lasted.
    pub(crate) fn review(&mut self, roles: Roles<'_>, now: Instant) -> Vec<Reason> {
        self.update_cuts(MemberId::of(roles.own.storage), now);
        let mut reasons = self.outbound_reasons(roles, now);
        reasons.extend(self.inbound_reason(roles, now));
        reasons
    }

    fn update_cuts(&mut self, own: MemberId, now: Instant) {
        let limit = self.limit;
        let is_current = |(_, at): &&(LinkReport, Instant)| now - *at <= limit;
        let reports = self.links.values().filter_map(|link| link.report.as_ref().filter(is_current));
        let reached_by_others: Vec<MemberId> =
            reports.flat_map(|(report, _)| report.reached.clone()).collect();
        for (id, link) in &mut self.links {
            let is_calling = link.has_called && now - link.called_at <= limit / 2;
            let is_running = is_calling || reached_by_others.contains(id);
            match &link.error {
                Some(error) if is_running => {
                    link.outbound_cut.get_or_insert_with(|| (now, error.clone()));
                }
                Some(_) | None => link.outbound_cut = None,
            }
            let report = link.report.as_ref().filter(is_current);
            if !is_calling && report.is_some_and(|(report, _)| report.failed.contains(&own)) {
                link.inbound_cut.get_or_insert(now);
            } else {
                link.inbound_cut = None;
            }
        }
    }

    /// Returns whether the voters whose links pass `works` are a majority.
    fn is_majority(&self, roles: Roles<'_>, works: impl Fn(&Link) -> bool) -> bool {
        let connected = roles.voters.iter().filter(|voter| self.links.get(voter).is_none_or(&works));
        connected.count() * 2 > roles.voters.len()
    }

    fn outbound_reasons(&self, roles: Roles<'_>, now: Instant) -> Vec<Reason> {
        let mut reasons = vec![];
        let mut voters = vec![];
        let stalled_inbound = self.links.values().filter(|link| link.is_stalled_inbound(now)).count();
        for (id, link) in &self.links {
            let member = &link.member;
            let is_leader = roles.leader == Some(*id);
            let cut = link.outbound_cut.as_ref().filter(|(since, _)| now - *since >= self.limit);
            let Some(error) = cut.map(|(_, error)| error.clone()).or_else(|| link.stall()) else {
                // Unlike `Inbound`, this leaves the member a candidate, because the leader may be the one at fault.
                if is_leader && link.is_stalled_inbound(now) {
                    let Member { name, address, .. } = member;
                    let text = format!("large messages from {name} at {address} stall; check the MTU");
                    reasons.push(Kind::LeaderLink.because(text));
                } else if is_leader && stalled_inbound * 2 > self.links.len() {
                    // A new leader needs a further second to find that out about its own link.
                    reasons.push(
                        Kind::LeaderLink.because("large messages from most members stall; check the MTU"),
                    );
                }
                continue;
            };
            let kind = if is_leader { Kind::LeaderLink } else { Kind::Link };
            reasons.push(Reason::cut_link(kind, member, &error));
            if roles.voters.contains(id) {
                voters.push(member.name.as_str());
            }
        }
        // A leader commits without the bulk connections.
        let replies = |link: &Link| {
            link.replied_at.is_some_and(|at| now - at < self.limit) && !link.is_stalled(Class::Append)
        };
        if !voters.is_empty() && !self.is_majority(roles, replies) {
            voters.sort_unstable();
            reasons.push(
                Kind::Outbound.because(format!("reaches no majority without {}", voters.join(" and "))),
            );
        }
        reasons
    }

    fn inbound_reason(&self, roles: Roles<'_>, now: Instant) -> Option<Reason> {
        let is_cut = |link: &Link| link.inbound_cut.is_some_and(|since| now - since >= self.limit);
        let voters = || self.links.iter().filter(|(id, _)| roles.voters.contains(id));
        let failing = voters().filter(|(_, link)| is_cut(link) || link.is_stalled_inbound(now));
        let mut names: Vec<&str> = failing.map(|(_, link)| link.member.name.as_str()).collect();
        let lacks_leader = voters().any(|(id, link)| is_cut(link) && roles.leader == Some(*id));
        // A leader can serve only the members that it calls too.
        let calls = |link: &Link| {
            let is_stalled = link.is_stalled_inbound(now) || link.is_stalled(Class::Append);
            now - link.called_at < self.limit && link.outbound_cut.is_none() && !is_stalled
        };
        if names.is_empty() || (!lacks_leader && self.is_majority(roles, calls)) {
            return None;
        }
        names.sort_unstable();
        let Member { name, address, .. } = roles.own;
        Some(Kind::Inbound.because(format!("{} cannot call {name} at {address}", names.join(" and "))))
    }
}

/// Runs a call, and records its progress on its connection. Status reports already test the urgent one.
pub(crate) async fn observe<T>(
    links: &Mutex<Links>,
    to: MemberId,
    class: Class,
    call: impl Future<Output = Result<T, CallError>>,
) -> Result<T, CallError> {
    if class == Class::Urgent {
        return call.await;
    }
    let mut call = pin!(call);
    let reply = match timeout(stalls::SLOW_CALL, &mut call).await {
        Ok(reply) => reply,
        Err(_) => {
            links.lock().update_connection(to, class, Connection::suspect);
            call.await
        }
    };
    links.lock().update_connection(to, class, |connection| connection.end_call(reply.as_ref().err()));
    reply
}
