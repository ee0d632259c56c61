//! Carries out the roster's orders on the leader: repairs, and hand-offs to a preferred member.

use std::time::Duration;

use actix::{ActorFutureExt, AsyncContext, Context, Recipient, WrapFuture};
use baton_messages::cluster::{ChangeError, CommandAudited, MembersChanged};
use baton_messages::control::Principal;
use baton_messages::repair::{Repair, RepairMembers};
use baton_messages::types::MemberId;
use tracing::{info, warn};

use super::handoff::Why;
use super::peers::{Moment, hangs};
use super::plan::Part;
use super::repair::{Health, Seen, Watch};
use super::{Check, Supervisor};
use crate::log_throttle::LogThrottle;

/// Pause after a round of repairs.
const REPAIR_INTERVAL: Duration = Duration::from_millis(500);

/// The supervisor's state for the roster's orders.
#[derive(Debug, Default)]
pub(super) struct Upkeep {
    pub(super) members: MembersChanged,
    repair: Option<Recipient<RepairMembers>>,
    audit: Option<(Recipient<CommandAudited>, Principal)>,
    watch: Watch,
    /// The earliest start of the next round. `Moment::MAX` while a round is in flight.
    next_round: Moment,
    obstacle_log: LogThrottle,
}

impl Supervisor {
    /// Enables the repairs that a roster asks for. `audit` has the journal and the node's user.
    #[must_use]
    pub fn repairing(
        mut self,
        repair: Recipient<RepairMembers>,
        audit: Option<(Recipient<CommandAudited>, Principal)>,
    ) -> Self {
        (self.roster.repair, self.roster.audit) = (Some(repair), audit);
        self
    }

    /// Runs once per heartbeat interval. It counts its runs, so that a frozen leader takes no member for lost.
    pub(super) fn review_roster(&mut self, ctx: &mut Context<Self>) {
        let Some(roster) = self.sources.reader.roster().filter(|roster| roster.revision > 0) else { return };
        self.peers.priorities.clone_from(&roster.members);
        if self.leads().is_none() || roster.in_maintenance {
            return self.roster.watch.reset();
        }
        let (members, now) = (self.roster.members.clone(), self.now());
        let all =
            members.voters.iter().map(|it| (it, true)).chain(members.learners.iter().map(|it| (it, false)));
        let all: Vec<_> = all
            .map(|((id, member), votes)| Seen { id: *id, member, votes, health: self.health_of(*id, votes) })
            .collect();
        let is_healthy = self.roster.watch.look(&all, self.config.times.heartbeat);
        let is_busy =
            members.joint || self.closing || self.hand_over.is_some() || now < self.roster.next_round;
        // The grant proves that this leader's tip is confirmed (P13).
        if !is_healthy || is_busy || self.plan.grant().is_none() || self.lease_lapsed() {
            return;
        }
        if let Some(to) = self.roster.watch.preferred(&roster, &all, &self.peers.name(members.own), now) {
            let begun = self.begin_hand_over(Some(to), Why::Operator, ctx);
            let outcome = begun.map_or_else(|error| format!("refused: {error}"), |()| "begun".to_owned());
            return self.audit_order(format!("handoff to the preferred {}", self.peers.name(to)), outcome);
        }
        let steps = self.roster.watch.repairs(&roster, &all);
        self.begin_repair(steps, ctx);
    }

    fn health_of(&self, id: MemberId, votes: bool) -> Health {
        // A spare without DA still restores the quorum's margin.
        let is_minor = |reason: &String| !votes && Check::of_reason(reason) == Some(Check::Da);
        let is_witness =
            |reason: &String| matches!(Part::of_reason(reason), Some(Part::Witness | Part::Execution));
        match self.peers.recent(id, self.now(), self.config.times.election_max) {
            _ if id == self.sources.member => Health::Storing,
            None => Health::Silent,
            Some(it) if it.closing || it.has_ended || hangs(it) || !self.position().is_near(it) => {
                Health::Weak
            }
            Some(it) if it.witness && it.reasons.iter().all(is_witness) => Health::Fit,
            Some(it)
                if !it.witness && it.reasons.iter().all(is_minor) && self.settings() == Some(it.config) =>
            {
                Health::Fit
            }
            Some(_) => Health::Storing,
        }
    }

    fn begin_repair(&mut self, steps: Vec<Repair>, ctx: &mut Context<Self>) {
        let Some(raft) = self.roster.repair.clone().filter(|_| !steps.is_empty()) else { return };
        let (version, within) =
            (self.roster.members.version, self.config.reply_within + self.config.times.election_max * 4);
        let steps: Vec<_> = steps.into_iter().map(|step| (step, self.describe(step))).collect();
        self.roster.next_round = Moment::MAX;
        let round = async move {
            let mut obstacles = vec![];
            for (step, words) in steps {
                let reply = raft.send(RepairMembers::new(step, version)).timeout(within).await;
                match reply.unwrap_or_else(|error| Err(ChangeError::Unconfirmed(error.to_string()))) {
                    Ok(version) => return Ok((words, format!("changed: version {version}"))),
                    // The next leader may complete the change.
                    Err(error @ (ChangeError::Unconfirmed(_) | ChangeError::NotLeader(_))) => {
                        return Ok((words, error.to_string()));
                    }
                    Err(error) => obstacles.push(format!("{words}: {error}")),
                }
            }
            Err(obstacles.join("; "))
        };
        ctx.spawn(round.into_actor(self).map(|round, this, _| this.end_repair(round)));
    }

    fn end_repair(&mut self, round: Result<(String, String), String>) {
        self.roster.next_round = self.now() + REPAIR_INTERVAL;
        match round {
            Ok((command, outcome)) => self.audit_order(command, outcome),
            Err(obstacles) if self.roster.obstacle_log.should_log(&obstacles) => {
                warn!(obstacles, "a member is lost: reinstall its machine, or remove it");
            }
            Err(_) => {}
        }
    }

    fn describe(&self, step: Repair) -> String {
        let name = |id: MemberId| format!("{} ({id})", self.peers.name(id));
        match step {
            Repair::Readmit(id) => format!("add another disk of {}", name(id)),
            Repair::Swap { old, new } => format!("give the vote of {} to {}", name(old), name(new)),
            Repair::Forget(id) => format!("remove the lost disk of {}", name(id)),
            _ => format!("{step:?}"),
        }
    }

    fn audit_order(&self, command: String, outcome: String) {
        info!(command, outcome, "following the roster");
        if let Some((journal, principal)) = self.roster.audit.clone() {
            journal.do_send(CommandAudited {
                command,
                principal,
                via: None,
                requester: "roster".to_owned(),
                outcome,
            });
        }
    }
}
