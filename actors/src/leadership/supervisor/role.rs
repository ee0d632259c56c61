//! Tracks this node's role in Raft, and controls its candidacy.

use actix::{Context, Handler};
use baton_messages::cluster::{Campaign, MembershipDenialChanged, StartElection};
use baton_messages::raft::{LeadershipChanged, LeaseChanged, RaftHealthChanged};
use baton_messages::reason::Kind;
use baton_messages::types::{MemberId, Role, Term};
use baton_ports::health::Part;
use tracing::{debug, info};

use super::election::Gate;
use super::peers::{Moment, Times};
use super::{Supervisor, election, log_target};

/// Raft's last reports about leadership and membership.
#[derive(Debug)]
pub(super) struct RoleState {
    gate: Gate,
    leader: Option<MemberId>,
    last_role: Option<(Term, Role)>,
    /// Term and leader of the last log line about leadership.
    logged_leader: Option<(Term, MemberId)>,
    /// Term in which a quorum stopped acknowledging this leader.
    lapsed: Option<Term>,
    /// Name of a member that considers this node removed from the cluster.
    removed_by: Option<String>,
}

impl RoleState {
    pub(super) fn new(times: Times) -> Self {
        Self {
            gate: Gate::new(times),
            leader: None,
            last_role: None,
            logged_leader: None,
            lapsed: None,
            removed_by: None,
        }
    }

    pub(super) fn leader(&self) -> Option<MemberId> {
        self.leader
    }

    pub(super) fn removed_by(&self) -> Option<&str> {
        self.removed_by.as_deref()
    }

    pub(super) fn on_leader_activity(&mut self, leader: MemberId, now: Moment) {
        self.gate.on_leader_activity(leader, now);
    }
}

impl Supervisor {
    /// Returns the current term if this node is the leader.
    pub(super) fn leads(&self) -> Option<Term> {
        let (term, role) = self.plan.role();
        (role == Role::Leader).then_some(term)
    }

    /// Returns whether this node leads but no quorum acknowledges it.
    pub(super) fn lease_lapsed(&self) -> bool {
        self.role.lapsed.is_some() && self.role.lapsed == self.leads()
    }

    pub(super) fn review_election(&mut self) {
        let (_, role) = self.plan.role();
        let view = election::View {
            now: self.now(),
            peers: &self.peers,
            // A broken link to the last leader is no obstacle to replacing it.
            eligible: self.kinds().all(|kind| kind.is_warning() || kind == Kind::LeaderLink),
            // A sole voter's election replaces no other member's entries.
            closing: self.shutdown.has_begun() || (self.doubt.abstains && !self.peers.is_sole_voter()),
            role,
            position: self.position(),
        };
        let actions = self.role.gate.look(&view);
        let cluster = &self.links.cluster;
        for action in actions {
            match action {
                election::Action::Campaign(allowed) => {
                    debug!(target: log_target::LEADING, allowed, "this node can become leader");
                    cluster.campaign.do_send(Campaign { allowed });
                }
                election::Action::Stand => {
                    match self.role.removed_by {
                        Some(_) => {
                            debug!(target: log_target::LEADING, "no leader, and this node is not a member")
                        }
                        None => {
                            info!(
                                target: log_target::LEADING,
                                "no leader: this node is a candidate, and leads until a fit member can"
                            )
                        }
                    }
                    cluster.stand.do_send(StartElection);
                }
            }
        }
    }

    /// Logs each new leader once, by name.
    fn log_leader(&mut self, message: &LeadershipChanged) {
        let Some(leader) = message.leader else {
            return debug!(target: log_target::HANDLERS, term = message.term.0, role = ?message.role, "no known leader");
        };
        if self.role.logged_leader.replace((message.term, leader)) == Some((message.term, leader)) {
            return;
        }
        if leader == self.sources.member {
            info!(target: log_target::HANDLERS, term = message.term.0, "this node leads")
        } else {
            info!(target: log_target::HANDLERS, term = message.term.0, "{} leads", self.peers.name(leader))
        }
    }
}

impl Handler<LeadershipChanged> for Supervisor {
    type Result = ();

    fn handle(&mut self, message: LeadershipChanged, ctx: &mut Context<Self>) {
        if self.role.last_role != Some((message.term, message.role)) {
            self.role.last_role = Some((message.term, message.role));
            self.metrics.leadership_changes.inc();
            if message.role == Role::Leader {
                self.forget_last_term(ctx);
            }
        }
        self.log_leader(&message);
        self.metrics.leader.set(i64::from(message.role == Role::Leader));
        self.metrics.term.set(i64::try_from(message.term.0).unwrap_or(i64::MAX));
        self.follow_failover(&message);
        self.role.leader = message.leader;
        if message.role == Role::Leader {
            self.settings_check.set_leader_hash(None);
        }
        self.review_settings(ctx);
        self.role.gate.leader_changed(message.leader, self.now());
        let actions = self.plan.leadership_changed(message.term, message.role);
        self.act(actions, ctx);
        self.review(ctx);
    }
}

impl Handler<LeaseChanged> for Supervisor {
    type Result = ();

    /// Records whether the leader's lease has lapsed. The leader keeps its grant: without a lease, Raft
    /// rejects proposals before it appends them, so the executor simply pauses.
    fn handle(&mut self, message: LeaseChanged, _: &mut Context<Self>) {
        self.role.lapsed = (!message.held).then_some(message.term);
        self.check_again();
    }
}

impl Handler<RaftHealthChanged> for Supervisor {
    type Result = ();

    fn handle(&mut self, message: RaftHealthChanged, ctx: &mut Context<Self>) {
        // A restarted openraft instance has lost the last `Campaign` setting, so it must be sent again.
        self.role.gate.forget();
        self.set_health(Part::Raft, message.trouble, ctx);
        self.review_election();
    }
}

impl Handler<MembershipDenialChanged> for Supervisor {
    type Result = ();

    fn handle(&mut self, message: MembershipDenialChanged, _: &mut Context<Self>) {
        self.role.removed_by = message.stranger_to;
    }
}
