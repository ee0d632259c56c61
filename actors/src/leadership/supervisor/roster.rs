//! Carries out the roster's orders on the leader: repairs, and hand-offs to a preferred member.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use actix::{ActorFutureExt, AsyncContext, Context, Recipient, WrapFuture};
use baton_messages::cluster::{ChangeError, CommandAudited, MembersChanged};
use baton_messages::control::Principal;
use baton_messages::mutation::{Mutation, planted};
use baton_messages::reason::Effect;
use baton_messages::repair::{Repair, RepairMembers};
use baton_messages::types::MemberId;
use tracing::{info, warn};

use super::Supervisor;
use super::handoff::HandOffCause;
use super::peers::Moment;
use super::policy::{self, Ages, Candidate, Decision, Impairment, Leader};
use crate::support::log_throttle::LogThrottle;

/// Pause after a round of repairs.
const REPAIR_INTERVAL: Duration = Duration::from_millis(500);
/// Number of times that the wait for a preferred leader doubles.
const MAX_DOUBLINGS: u32 = 6;

/// The supervisor's state for the roster's orders.
#[derive(Debug, Default)]
pub(super) struct RosterState {
    members: MembersChanged,
    audit: Option<(Recipient<CommandAudited>, Principal)>,
    ages: BTreeMap<MemberId, Ages>,
    /// The voters of the last membership that was not joint.
    voters: BTreeSet<MemberId>,
    /// For each learner whose vote this node has seen move, the voter that got it.
    stand_ins: BTreeMap<MemberId, MemberId>,
    /// The number of recent hand-offs to a preferred member, and the time of the last one.
    returns: (u32, Moment),
    /// The earliest start of the next round. `Moment::MAX` while a round is in flight.
    next_round: Moment,
    obstacle_log: LogThrottle,
}

impl RosterState {
    pub(super) fn new(audit: Option<(Recipient<CommandAudited>, Principal)>) -> Self {
        Self { audit, ..Self::default() }
    }

    pub(super) fn members_changed(&mut self, members: &MembersChanged) {
        self.members = members.clone();
        if members.joint {
            return;
        }
        let before = std::mem::replace(&mut self.voters, members.voters.iter().map(|(id, _)| *id).collect());
        let left = Vec::from_iter(&before - &self.voters);
        let joined = Vec::from_iter(&self.voters - &before);
        if let ([old], [new]) = (&left[..], &joined[..]) {
            for stand_in in self.stand_ins.values_mut() {
                if *stand_in == *old {
                    *stand_in = *new;
                }
            }
            self.stand_ins.insert(*old, *new);
        }
        self.stand_ins
            .retain(|old, new| members.learners.iter().any(|(id, _)| id == old) && self.voters.contains(new));
    }

    /// Adds this leader's memory to the candidates, after a further `elapsed`. Returns whether a majority of the voters
    /// stores the log. Time without that majority does not count.
    fn observe(&mut self, others: &mut [Candidate], elapsed: Duration) -> bool {
        // Open connections carry the log, even if new ones fail.
        let is_out = |member: &Candidate| {
            member.is_far_behind
                || (member.impairment.has(Effect::Votes) && member.impairment.has(Effect::Produces))
        };
        let storing = 1 + others.iter().filter(|member| member.votes && !is_out(member)).count();
        let has_majority = storing > self.members.voters.len() / 2;
        let counted = if has_majority { elapsed } else { Duration::ZERO };
        let age = |holds: bool, before: Duration| if holds { before + counted } else { Duration::ZERO };
        for member in others.iter_mut() {
            let before = self.ages.get(&member.id).copied().unwrap_or_default();
            member.stand_in = self.stand_ins.get(&member.id).copied();
            member.ages = Ages {
                silent: age(member.is_silent, before.silent),
                // A slow link makes a sick member silent at times. One that returns from a reboot starts from zero.
                sick: if member.is_silent {
                    before.sick
                } else {
                    age(member.defect != Impairment::NONE, before.sick)
                },
                usable: age(member.is_usable(), before.usable),
                healthy: age(member.is_healthy(), before.healthy),
            };
        }
        self.ages = others.iter().map(|member| (member.id, member.ages)).collect();
        has_majority
    }

    /// A member can be healthy as a follower and fail as leader, so each recent return doubles the next wait.
    fn doublings(&self, prefer_after: Duration, now: Moment) -> u32 {
        let (count, last) = self.returns;
        let is_recent = now.saturating_sub(last) < prefer_after * (4_u32 << MAX_DOUBLINGS);
        if is_recent { count.min(MAX_DOUBLINGS) } else { 0 }
    }
}

impl Supervisor {
    /// Runs once per heartbeat interval. It counts its runs, so that a frozen leader takes no member for lost.
    pub(super) fn review_roster(&mut self, ctx: &mut Context<Self>) {
        let Some(roster) = self.sources.reader.roster().filter(|roster| roster.revision > 0) else { return };
        self.peers.priorities.clone_from(&roster.members);
        self.peers.priorities.retain(|name, _| roster.names(name));
        if self.leads().is_none() || roster.in_maintenance {
            return self.roster.ages.clear();
        }
        let mut others = self.candidates();
        let now = self.now();
        let has_majority = self.roster.observe(&mut others, self.config.times.heartbeat);
        let is_busy = self.roster.members.joint
            || self.shutdown.has_begun()
            || self.hand_offs.is_active()
            || now < self.roster.next_round;
        // The grant proves that this leader's tip is confirmed (P13).
        if !has_majority || is_busy || self.plan.grant().is_none() || self.lease_lapsed() {
            return;
        }
        let doublings = self.roster.doublings(roster.prefer_after, now);
        let leader = Leader {
            impairment: self.impairment(),
            priority: roster.priority(&self.peers.name(self.sources.member)),
            prefer_after: Some(roster.prefer_after * (1_u32 << doublings)),
            repair_after: roster.repair_after,
            ..Leader::default()
        };
        let Decision { successor, changes } = policy::decide(&leader, &others);
        if planted(Mutation::SickLeaderRepairsNothing) && leader.impairment != Impairment::NONE {
            return;
        }
        // A leader with an impairment hands over without the roster.
        let to = match successor {
            Some(to) if leader.impairment == Impairment::NONE => to,
            _ => return self.begin_repair(changes, ctx),
        };
        self.roster.returns = (doublings + 1, now);
        self.roster.ages.remove(&to);
        let begun = self.begin_hand_off(Some(to), HandOffCause::Operator, ctx);
        let outcome = begun.map_or_else(|error| format!("refused: {error}"), |()| "begun".to_owned());
        self.audit_order(format!("handoff to the preferred {}", self.peers.name(to)), outcome);
    }

    fn begin_repair(&mut self, steps: Vec<Repair>, ctx: &mut Context<Self>) {
        if steps.is_empty() {
            return;
        }
        let raft = self.links.cluster.repair.clone();
        let version = self.roster.members.version;
        let within = self.config.reply_within + self.config.times.election_max * 4;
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
                warn!(
                    obstacles,
                    "a member cannot be replaced: repair or reinstall its machine, or remove it"
                );
            }
            Err(_) => {}
        }
    }

    fn describe(&self, step: Repair) -> String {
        let name = |id: MemberId| format!("{} ({id})", self.peers.name(id));
        match step {
            Repair::Readmit(id) => format!("add another disk of {}", name(id)),
            Repair::Swap { old, new } | Repair::Relieve { old, new } => {
                format!("give the vote of {} to {}", name(old), name(new))
            }
            Repair::Forget(id) => format!("remove the lost disk of {}", name(id)),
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
