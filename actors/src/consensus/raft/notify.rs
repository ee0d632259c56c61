//! Notifies other actors of changes to the term, the role, the membership and the leader's lease.

use std::sync::atomic::Ordering;
use std::time::Duration;

use actix::{ActorFutureExt, AsyncContext, Context, WrapFuture};
use baton_messages::cluster::MembersChanged;
use baton_messages::mutation::{Mutation, planted};
use baton_messages::raft::{LeadershipChanged, LeaseChanged, TermApplied};
use baton_messages::types::{MemberId, Role, Term};
use baton_storage::raft_types::TypeConfig;
use openraft::async_runtime::WatchReceiver;
use openraft::{Instant, RaftMetrics, ServerState};
use tokio::sync::watch;
use tracing::debug;

use super::Raft;
use crate::consensus::members::record::duty::Need;
use crate::consensus::members::shared;

impl Raft {
    /// Publishes the changes in openraft's metrics, then waits for the next signal of `state_watch`.
    pub(crate) fn observe(
        &mut self,
        mut changes: watch::Receiver<()>,
        instance: u64,
        ctx: &mut Context<Self>,
    ) {
        if self.closing || self.instance != instance {
            return;
        }
        let Some(metrics) = self.shared.view() else { return };
        if let Err(fatal) = &metrics.running_state {
            return self.end_in_fatal(fatal, ctx);
        }
        self.publish_changes(&metrics, ctx);
        let changed = async move {
            let alive = changes.changed().await.is_ok();
            (changes, alive)
        };
        ctx.spawn(changed.into_actor(self).map(move |(changes, alive), this, ctx| {
            if alive {
                this.observe(changes, instance, ctx);
            } else if this.raft.is_some() && this.instance == instance {
                this.begin_reopen("raft ended unexpectedly".to_owned(), ctx);
            }
        }));
    }

    /// Runs on each signal of `state_watch`, and once per heartbeat interval.
    pub(super) fn publish_changes(&mut self, metrics: &RaftMetrics<TypeConfig>, ctx: &mut Context<Self>) {
        let term = Term(metrics.current_term);
        let role = role(metrics.state);
        self.notify_members(metrics);
        self.review_record(metrics, ctx);
        let leader = metrics.current_leader;
        let handed_over = self.shared.was_handed_over(term, leader);
        self.notify_leadership(LeadershipChanged { term, role, leader, handed_over });
        let own_entry_applied =
            metrics.last_applied.is_some_and(|id| id.committed_leader_id().term == term.0)
                || planted(Mutation::LeadBeforeOwnEntry);
        if role == Role::Leader && own_entry_applied && self.notified_term != Some(term) {
            self.notified_term = Some(term);
            let applied = TermApplied { term, tip: self.store.reader().tip() };
            for link in &self.links.term_applied {
                link.do_send(applied);
            }
            self.begin_finishing(ctx);
        }
    }

    fn notify_leadership(&mut self, leadership: LeadershipChanged) {
        if self.notified_leadership.as_ref() == Some(&leadership) {
            return;
        }
        let before = self.notified_leadership.replace(leadership.clone());
        if before.as_ref().and_then(|notified| notified.leader) != leadership.leader
            && leadership.leader.is_some()
        {
            self.metrics.leader_changes.inc();
        }
        if leadership.role == Role::Candidate {
            self.metrics.elections.inc();
        }
        if leadership.role != Role::Leader {
            self.metrics.forget_progress();
        }
        for link in &self.links.leadership {
            link.do_send(leadership.clone());
        }
    }

    fn notify_members(&mut self, metrics: &RaftMetrics<TypeConfig>) {
        let membership = metrics.membership_config.membership();
        let version = shared::version(metrics);
        let joint = membership.get_joint_config().len() > 1;
        let notified = self.notified_members.as_ref();
        if !shared::is_initialised(metrics)
            || notified.is_some_and(|notified| notified.version == version && notified.joint == joint)
        {
            return;
        }
        let known = |id: MemberId| (id, membership.get_node(&id).cloned().unwrap_or_default());
        let changed = MembersChanged {
            own: self.shared.id(),
            version,
            joint,
            voters: membership.voter_ids().map(known).collect(),
            learners: membership.non_write_voter_ids().map(known).collect(),
        };
        let gauge = |count: usize| i64::try_from(count).unwrap_or(i64::MAX);
        self.metrics.voters.set(gauge(changed.voters.len()));
        self.metrics.learners.set(gauge(changed.learners.len()));
        self.shared.forget_strangers(membership);
        self.shared.awaited.retain(|id| membership.get_node(id).is_some());
        self.notified_members = Some(changed.clone());
        for link in &self.links.members {
            link.do_send(changed.clone());
        }
    }

    /// Reports changes of the leader's lease, and pauses or resumes appends while the quorum is lost.
    ///
    /// openraft itself refuses proposals once the lease has expired. `LeaseChanged` lets the supervisor
    /// report why production has paused.
    pub(crate) fn check_lease(&mut self) {
        let Some(raft) = &self.raft else { return };
        let longest = self.config.election_timeout_max;
        let (term, leads, sole, age) = {
            let watch = raft.metrics();
            let metrics = watch.borrow_watched();
            let leads = metrics.state == ServerState::Leader;
            let sole = metrics.membership_config.membership().voter_ids().eq([metrics.id]);
            let age = metrics.last_quorum_acked.as_ref().map(|at| at.elapsed());
            (Term(metrics.current_term), leads, sole, age)
        };
        let held = leads && (sole || age.is_some_and(|age| age < longest));
        let now = tokio::time::Instant::now();
        self.leads_since = leads.then(|| match self.leads_since {
            Some((known, since)) if known == term => (term, since),
            Some(_) | None => (term, now),
        });
        // If no quorum has acknowledged this leader yet, use the time since it became leader.
        let last_ack =
            if sole { None } else { self.leads_since.map(|(_, since)| age.unwrap_or(now - since)) };
        let appends_paused = !self.heartbeats || last_ack.is_some_and(|age| should_pause(age, longest));
        if self.appends_paused.swap(appends_paused, Ordering::Relaxed) != appends_paused {
            let change = if appends_paused { "paused" } else { "resumed" };
            debug!(?last_ack, "{change} heartbeats and log entries");
        }
        if held != self.lease_held {
            self.lease_held = held;
            self.services.links.roots.lease.do_send(LeaseChanged { term, held });
            self.links.lease.do_send(LeaseChanged { term, held });
        }
    }

    pub(crate) fn notify_no_leader(&mut self) {
        self.shared.record.set_need(Need::default());
        let term = self.notified_leadership.as_ref().map_or(Term(0), |notified| notified.term);
        self.notify_leadership(LeadershipChanged {
            term,
            role: Role::Learner,
            leader: None,
            handed_over: false,
        });
    }
}

/// Returns whether a leader should withhold appends, given the time since a quorum last acknowledged it.
///
/// In a one-way partition, the leader receives no replies, but the followers still receive its heartbeats.
/// These heartbeats keep the followers from electing a new leader (hazard S9). A leader without a quorum
/// therefore alternates between pausing and sending. Each pause is followed by a sending phase of the same
/// length.
///
/// Followers wait up to two maximum election timeouts before they start an election, so the first pause lasts
/// three such timeouts. Later pauses double in length, because the followers may have extended their timeouts
/// (see `election_backoff`).
///
/// openraft's `quorum_loss_probe_interval` is not enough, because it pauses only heartbeats. Retried log
/// entries also reset the followers' election timers.
fn should_pause(since_ack: Duration, longest: Duration) -> bool {
    let Some(mut since) = since_ack.checked_sub(longest) else { return false };
    for phase in (0..MAX_DOUBLINGS).map(|phase| longest * 3 * 2u32.pow(phase)) {
        if since < phase * 2 {
            return since < phase;
        }
        since -= phase * 2;
    }
    let phase = (longest * 3 * 2u32.pow(MAX_DOUBLINGS)).as_nanos().max(1);
    (since.as_nanos() / phase).is_multiple_of(2)
}

/// Number of times that the phase length doubles.
const MAX_DOUBLINGS: u32 = 3;

pub(crate) const fn role(state: ServerState) -> Role {
    match state {
        ServerState::Learner | ServerState::Shutdown => Role::Learner,
        ServerState::Follower => Role::Follower,
        ServerState::Candidate => Role::Candidate,
        ServerState::Leader => Role::Leader,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leader_without_a_quorum_alternately_pauses_and_sends() {
        let longest = Duration::from_millis(100);
        let at = |millis| should_pause(Duration::from_millis(millis), longest);
        assert!(!at(0) && !at(99), "its lease holds");
        assert!(at(100) && at(399), "long enough for an election");
        assert!(!at(400) && !at(699), "somebody may hear it again");
        assert!(at(700) && at(1_299), "others may wait for longer");
        assert!(!at(1_300) && !at(1_899) && at(1_900) && at(3_099) && !at(3_100));
        assert!(at(4_300) && at(6_699) && !at(6_700) && !at(9_099) && at(9_100) && at(11_499) && !at(11_500));
    }
}
