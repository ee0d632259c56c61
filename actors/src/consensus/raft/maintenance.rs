//! Periodic maintenance in the Raft actor, and the status reports sent to other members.
//!
//! A timer drives the maintenance and fires every heartbeat interval. The tasks are:
//!
//! - Update the metrics.
//! - Purge the log.
//! - Activate a newer command version once all voters support it, and an upgrade is due to be finalized.
//! - Write a displaced fact again.
//! - Keep the record of the cluster's settings current.
//! - Read the vote record, or add it to the membership.
//! - Complete interrupted membership changes.
//! - Notify the leader if this node's address has changed.
//! - Repeat the leader's report of a DA problem.
//!
//! A status report (`Condition`) describes this node's health and progress. The replies to it reveal whether
//! the other members still accept this node as a member.

use std::collections::BTreeMap;
use std::time::Duration;

use actix::{ActorFutureExt, AsyncContext, Context, WrapFuture};
use baton_messages::cluster::{Condition, MembershipDenialChanged};
use baton_messages::command::{Command, PREVIOUS_VERSION, SHARED_VERSION};
use baton_messages::pace::Step;
use baton_messages::types::{MemberId, Term};
use baton_ports::health::NOT_A_VOTER;
use baton_ports::transport::CallError;
use baton_storage::raft_types::TypeConfig;
use openraft::ServerState;
use openraft::errors::Fatal;
use tokio::time::Instant;
use tracing::{debug, info, warn};

use super::finalization::Observed;
use super::report_pace::{ReportPace, SentReport};
use super::retention::{self, Holder, Limits, Situation};
use super::round_trips::RoundTrips;
use super::trailing::{self, Trailing};
use super::{Raft, change, joining};
use crate::consensus::members::admit::Denial;
use crate::consensus::members::question;
use crate::consensus::members::services::reporting;
use crate::consensus::members::shared::View;

/// Age at which a status report is ignored, in heartbeat intervals.
const REPORT_MAX_AGE_BEATS: u32 = 100;
/// Interval between maintenance runs, in heartbeat intervals.
const MAINTENANCE_INTERVAL_BEATS: u32 = 16;
/// The log target for changes of this node's role. Operators' log filters name it.
const ROLE_LOG: &str = "baton_actors::leadership::supervisor::handlers";

/// State carried between maintenance runs.
#[derive(Debug, Default)]
pub(crate) struct Maintenance {
    beats: u32,
    pace: ReportPace,
    round_trips: RoundTrips,
    activating: bool,
    /// Whether a displaced fact is being written.
    restoring: bool,
    /// Whether an address update to the leader is in flight.
    announcing: bool,
    /// Whether any member has accepted a status report from this node since it started.
    is_accepted: bool,
    /// Members that reject this node because its disk was rolled back or copied. Each entry has the member's
    /// reason and the time of its reply.
    reverted: BTreeMap<MemberId, (String, Instant)>,
    /// Whether a task is completing an interrupted membership change.
    finishing: bool,
}

impl Raft {
    pub(crate) fn run_maintenance(&mut self, ctx: &mut Context<Self>) {
        let Some(view) = self.shared.view() else { return };
        if view.running_state.is_ok() {
            self.publish_changes(&view, ctx);
        }
        let last = view.last_log_index.unwrap_or(0);
        let membership = view.membership_config.membership();
        if view.state == ServerState::Leader {
            for (id, matched) in view.replication.iter().flatten() {
                if let Some(member) = membership.get_node(id)
                    && *id != self.shared.id()
                {
                    self.metrics.progress(&member.name, matched.map_or(0, |id| id.index), last);
                }
            }
        }
        self.metrics.age_contacts(|name| membership.nodes().any(|(_, member)| member.name == name));
        self.metrics.command_version.set(i64::from(self.shared.reader().command_version()));
        // A new log begins with its activation.
        let is_active = self.shared.reader().command_version() >= SHARED_VERSION;
        let led = self
            .notified_term
            .filter(|term| is_active && view.state == ServerState::Leader && term.0 == view.current_term);
        self.review_settings(&view, led, ctx);
        self.begin_activation(&view, ctx);
        if let Some(term) = led {
            self.begin_restoring(term, ctx);
        }
        self.maintain_record(&view, led, ctx);
        self.maintenance.beats = self.maintenance.beats.wrapping_add(1);
        if self.maintenance.beats.is_multiple_of(MAINTENANCE_INTERVAL_BEATS) {
            self.begin_purge(&view, ctx);
            self.begin_announcing(&view, ctx);
            reporting::repeat_da_error(&self.services, &view);
            if let Some(took) = self.maintenance.round_trips.take(membership.voter_ids()) {
                Step::Link.report(took, Some(&self.services.links.timed));
            }
            let leads = view.state == ServerState::Leader;
            let unfinished = change::is_joint(&view) || self.shared.has_moved(&view);
            if leads && self.notified_term == Some(Term(view.current_term)) && unfinished {
                self.begin_finishing(ctx);
            }
        }
    }

    /// Spawns `change::finish` unless it is already running. That task completes an interrupted membership
    /// change, or updates this leader's name and address in the membership.
    pub(crate) fn begin_finishing(&mut self, ctx: &mut Context<Self>) {
        if std::mem::replace(&mut self.maintenance.finishing, true) {
            return;
        }
        let finished = change::finish(self.shared.clone());
        ctx.spawn(finished.into_actor(self).map(|(), this, _| this.maintenance.finishing = false));
    }

    /// Purges the log as far as the retention limits and the members' latest status reports allow.
    fn begin_purge(&mut self, view: &View, ctx: &mut Context<Self>) {
        let Some(raft) = self.raft.clone() else { return };
        let Some(to) = retention::purge_to(&self.limits(), &self.log_situation(view)) else { return };
        let purge = async move { raft.trigger().purge_log(to).await };
        ctx.spawn(purge.into_actor(self).map(
            move |purged: Result<(), Fatal<TypeConfig>>, _, _| match purged {
                Ok(()) => debug!(to, "purging the log"),
                Err(error) => debug!(%error, "cannot purge the log"),
            },
        ));
    }

    const fn limits(&self) -> Limits {
        Limits { entries: self.config.keep_entries, bytes: self.config.keep_bytes }
    }

    fn log_situation(&self, view: &View) -> Situation {
        let log = self.store.log();
        let (purged, newest_within) = log.newest_within(self.config.keep_bytes);
        let reader = self.shared.reader();
        let own = self.shared.id();
        let last = view.last_log_index.unwrap_or(0);
        let conditions = self.shared.conditions();
        let fresh = self.config.heartbeat_interval * REPORT_MAX_AGE_BEATS;
        let membership = view.membership_config.membership();
        let members = membership.nodes().map(|(id, _)| {
            let voter = membership.voter_ids().any(|voter| voter == *id);
            if *id == own {
                let first_body = reader.complete_from();
                let tip = reader.tip().height;
                return Holder { voter, last_log: Some(last), first_body, tip };
            }
            let report = conditions.get(id).filter(|(_, age)| *age < fresh);
            report.map_or(Holder { voter, last_log: None, ..Holder::default() }, |(condition, _)| Holder {
                voter,
                last_log: Some(condition.last_log.0),
                first_body: condition.first_body,
                tip: condition.tip,
            })
        });
        Situation {
            purged,
            last,
            snapshot: view.snapshot.map_or(0, |id| id.index),
            newest_within,
            lowest_block: log.lowest_block(),
            tip: reader.tip().height,
            members: members.collect(),
        }
    }

    /// Returns the members according to their status reports. The vote record applies no entries.
    fn observed_members(&self, view: &View) -> Vec<Observed> {
        let conditions = self.shared.conditions();
        let fresh = self.config.heartbeat_interval * REPORT_MAX_AGE_BEATS;
        let membership = view.membership_config.membership();
        let machines = membership.nodes().filter(|(_, member)| !member.is_record());
        let observed = machines.map(|(id, member)| {
            let (version, boot, is_running) = match conditions.get(id) {
                _ if *id == self.shared.id() => (Some(self.store.known_command_version()), 0, true),
                Some((report, age)) => (
                    Some(report.command_version),
                    report.boot,
                    *age < fresh && !report.closing && !report.has_ended,
                ),
                None => (None, 0, false),
            };
            let is_voter = membership.voter_ids().any(|voter| voter == *id);
            Observed { id: *id, name: member.name.clone(), is_voter, version, boot, is_running }
        });
        observed.collect()
    }

    /// Reviews an upgrade and, on the leader, activates the newest command version that is safe (hazard A25).
    fn begin_activation(&mut self, view: &View, ctx: &mut Context<Self>) {
        let (active, known) = (self.shared.reader().command_version(), self.store.known_command_version());
        if active >= known {
            return self.shared.set_upgrade(None);
        }
        let members = self.observed_members(view);
        let is_founding = view.membership_config.log_id().is_some_and(|id| id.index == 0);
        self.finalization.review(self.shared.id(), &members, is_founding, Instant::now());
        self.shared.set_upgrade(Some(self.finalization.upgrade()));
        let term = Term(view.current_term);
        if view.state != ServerState::Leader
            || self.notified_term != Some(term)
            || self.maintenance.activating
        {
            return;
        }
        let version = if self.finalization.is_due() {
            known
        } else {
            let voters = members.iter().filter(|member| member.is_voter);
            let versions =
                voters.map(|voter| voter.version.filter(|_| voter.is_running).unwrap_or(SHARED_VERSION));
            versions.fold(PREVIOUS_VERSION, u8::min)
        };
        if version <= active {
            return;
        }
        debug!(version, "every voter knows log entries of this version: activating it");
        self.maintenance.activating = true;
        let written = self.write(term, Command::Activate(version));
        ctx.spawn(written.into_actor(self).map(move |written, this, _| {
            this.maintenance.activating = false;
            match written {
                Ok(_) => info!(version, "activated a new version of log entries"),
                // The next leader will activate the version.
                Err(error) => debug!(version, %error, "cannot activate this version of log entries yet"),
            }
        }));
    }

    /// Writes a fact again that idempotency keys have displaced, which ends with command version 6.
    fn begin_restoring(&mut self, term: Term, ctx: &mut Context<Self>) {
        if self.maintenance.restoring {
            return;
        }
        let Some(command) = self.shared.reader().displaced_fact() else { return };
        self.maintenance.restoring = true;
        // After a failure, the next heartbeat finds the fact again.
        let written = self.write(term, command);
        ctx.spawn(written.into_actor(self).map(|_, this, _| this.maintenance.restoring = false));
    }

    /// Asks the leader to update this node's address if it differs from the one in the membership (hazard
    /// S17). A leader updates its own entry directly.
    ///
    /// The update is sent as a join request. If this node was removed while it was down, a join request would
    /// add it again. The node therefore first waits until another member has accepted one of its status
    /// reports, which proves that it was not removed.
    fn begin_announcing(&mut self, view: &View, ctx: &mut Context<Self>) {
        let is_member = self.maintenance.is_accepted && self.notified_denial.stranger_to.is_none();
        if view.state == ServerState::Leader
            || self.maintenance.announcing
            || !is_member
            || !self.shared.has_moved(view)
        {
            return;
        }
        self.maintenance.announcing = true;
        let announced = joining::announce(self.shared.clone());
        ctx.spawn(announced.into_actor(self).map(|announced, this, _| {
            this.maintenance.announcing = false;
            match announced {
                Ok(()) => {
                    info!(address = %this.config.member.address, "updated this node's address in the membership")
                }
                Err(reason) => warn!(%reason, "cannot update this node's address in the membership yet: retrying"),
            }
        }));
    }

    /// Sends this node's status report to every other member, with at most one report in flight per member.
    pub(crate) fn broadcast_status(&mut self, mut condition: Condition, ctx: &mut Context<Self>) {
        let view = self.shared.view();
        // The followers that this leader still reaches must not conclude that it has a quorum.
        condition.silent |= view.as_ref().is_some_and(|view| self.shared.leads_without_quorum(view));
        self.shared.record_status(condition.clone());
        let Some(view) = view else { return };
        self.review_trailing(&view, &condition);
        let own = self.shared.id();
        let membership = view.membership_config.membership();
        self.removal.retain(|id| membership.get_node(&id).is_some());
        self.maintenance.reverted.retain(|id, _| membership.get_node(id).is_some());
        self.maintenance.pace.retain(|id| membership.get_node(&id).is_some());
        self.full = if self.shared.any_disk_is_full() {
            let reachable = super::change::reachable(&self.shared, &view);
            crate::consensus::members::disk_space::without(
                membership,
                &self.shared.conditions(),
                &reachable,
                own,
            )
        } else {
            None
        };
        self.notify_denial(view.state == ServerState::Leader);
        let is_steady = view.current_leader.is_some_and(|leader| self.shared.is_producing(leader));
        let committed = view.local_committed.map(|id| id.index);
        for (id, member) in membership.nodes() {
            if *id == own {
                continue;
            }
            if member.is_record() {
                self.report_for_record(*id, &condition);
                continue;
            }
            let report = SentReport { condition: condition.clone(), committed, at: Instant::now() };
            if is_steady && self.maintenance.pace.can_omit(*id, &report, self.shared.times) {
                continue;
            }
            if !self.reports_in_flight.insert(*id) {
                self.metrics.conditions_dropped.inc();
                continue;
            }
            let shared = self.shared.clone();
            let member = member.clone();
            let id = *id;
            let within = self.config.election_timeout_max.max(Duration::from_millis(50));
            let question = question::status(condition.clone()).within(within);
            // No retry is needed, because the next report supersedes this one.
            let sent = async move { (member.name.clone(), shared.ask(&member, &question).await) };
            ctx.spawn(sent.into_actor(self).map(move |(name, answer), this, _| {
                this.reports_in_flight.remove(&id);
                this.observe_status_reply(id, &name, report.at.elapsed(), answer.as_ref().err());
                this.maintenance.pace.on_reply(id, report, matches!(answer, Ok(None)));
                this.on_status_reply(id, &name, answer);
            }));
        }
    }
}

impl Raft {
    /// Chooses the trailing members. A leader that does not produce has none, because the target of a hand-off needs
    /// the whole log.
    fn review_trailing(&self, view: &View, own: &Condition) {
        let max_age = self.shared.times.silent_after();
        let can_lead = |id| self.shared.recent_report(id, max_age).is_some_and(|report| report.is_eligible());
        let chosen = if own.producing {
            trailing::choose(view.membership_config.membership(), self.shared.id(), can_lead)
        } else {
            Trailing::new()
        };
        if *self.trailing.borrow() != chosen {
            self.trailing.send_replace(chosen);
        }
    }

    /// Records what a reply shows about the link.
    fn observe_status_reply(&mut self, id: MemberId, name: &str, took: Duration, error: Option<&CallError>) {
        self.observe_link(id, error);
        match error {
            None => self.record_round_trip(id, name, took),
            // The link is slow, not broken, if the member's own reports arrive, and so do the replies to probes.
            Some(CallError::TimedOut(_))
                if self.shared.report_age(id).is_some_and(|age| age < took * 2)
                    && self.shared.links().has_replied(id, Instant::now()) =>
            {
                self.record_round_trip(id, name, took);
            }
            Some(_) => {}
        }
    }

    fn record_round_trip(&mut self, id: MemberId, name: &str, took: Duration) {
        self.maintenance.round_trips.record(id, took);
        self.metrics.record_round_trip(name, took);
    }

    fn on_status_reply(
        &mut self,
        id: MemberId,
        name: &str,
        answer: Result<Option<(Denial, String)>, CallError>,
    ) {
        let (denial, reason) = match answer {
            Ok(Some((denial, reason))) => (Some(denial), CallError::Denied(reason).to_string()),
            Ok(None) => (None, String::new()),
            Err(error @ CallError::Outlived(_)) => (Some(Denial::Reverted), error.to_string()),
            Err(_) => return,
        };
        let denied = match denial {
            None => false,
            Some(Denial::Stranger) => true,
            Some(Denial::Reverted) => {
                self.maintenance.reverted.insert(id, (format!("{name}: {reason}"), Instant::now()));
                let leads = self.shared.view().is_some_and(|view| view.state == ServerState::Leader);
                return self.notify_denial(leads);
            }
            // Other failures reveal nothing about this node's membership.
            Some(_) => return,
        };
        self.maintenance.reverted.remove(&id);
        self.maintenance.is_accepted |= !denied;
        self.removal.answered(id, name, denied, Instant::now());
        let leads = self.shared.view().is_some_and(|view| view.state == ServerState::Leader);
        self.notify_denial(leads);
    }

    fn notify_denial(&mut self, leads: bool) {
        let led_by = self.shared.last_leader_contact();
        let removed_by = self.removal.by(led_by, Instant::now(), self.config.election_timeout_max);
        self.shared.set_removed_by(if leads { None } else { removed_by });
        // A member may also reject this node because its disk has lost acknowledged entries. Treat that like
        // a rejection as a non-member, until this node has caught up.
        let max_age = self.config.election_timeout_max * ROLLBACK_REPORT_TIMEOUTS;
        let is_recent = |(_, received_at): &&(String, Instant)| received_at.elapsed() < max_age;
        let by = removed_by.or(self
            .maintenance
            .reverted
            .values()
            .find(is_recent)
            .map(|(reason, _)| reason.as_str()));
        let stranger_to = if leads { None } else { by.map(str::to_owned) };
        let denial = MembershipDenialChanged { stranger_to };
        // Notify only when this node starts or stops being rejected. It does not matter which member rejects
        // it.
        if denial.stranger_to.is_some() != self.notified_denial.stranger_to.is_some() {
            match &denial.stranger_to {
                _ if self.shared.is_closing() => {}
                Some(by) if removed_by.is_some() => {
                    warn!(target: ROLE_LOG, according_to = by, "removed from the cluster: stop this node")
                }
                Some(rollback) => warn!(target: ROLE_LOG, "{NOT_A_VOTER}: stop it. {rollback}"),
                None => info!(target: ROLE_LOG, "this node is a member of the cluster again"),
            }
            self.notified_denial = denial.clone();
            for link in &self.links.standing {
                link.do_send(denial.clone());
            }
        }
    }
}

/// Time for which a rejection because of a rolled-back disk stays in effect, in maximum election timeouts.
/// While the rejecting member runs, it repeats the rejection every heartbeat interval.
const ROLLBACK_REPORT_TIMEOUTS: u32 = 10;
