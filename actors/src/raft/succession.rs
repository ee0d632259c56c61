//! Starts an election immediately after the leader's process ends.
//!
//! When a process ends, the operating system closes its connections, so the other members notice at once.
//! Once all of a voter's connections to the leader are closed, that voter grants votes without waiting for
//! the leader's lease to expire. A candidate needs a quorum of such voters, so a single broken link has no
//! effect. If the leader was in fact still running, the only cost is one unnecessary election.
//!
//! A machine that vanishes closes no connections. In that case, or if the early election fails, the normal
//! election timeouts apply.

use std::sync::Arc;
use std::time::Duration;

use actix::{AsyncContext, Context, Handler, Message, WrapFuture};
use baton_messages::mutation::{Mutation, planted};
use baton_messages::types::{Member, MemberId};
use baton_storage::VoteRecord;
use baton_storage::raft_types::{Membership, TypeConfig};
use openraft::raft::{VoteRequest, VoteResponse};
use tokio::time::{Instant, sleep};
use tracing::{debug, info};

use super::{Openraft, Raft};
use crate::members::shared::{ClusterState, View};
use crate::members::transport::{Class, Gone};
use crate::members::wire::{Answer, Ballot, Call, RaftCall, Request};

/// Delay between the early elections of successive voters. The voters start one after another to avoid split
/// votes.
const STAGGER: Duration = Duration::from_millis(10);
/// Time to wait after starting an election, before trying again. It lets the candidate and the voters sync
/// their votes to disk.
const VOTE_WAIT: Duration = Duration::from_millis(20);
/// Delay between pre-vote attempts. A retry can succeed because other voters may notice the leader's exit
/// slightly later than this node.
const RETRY_DELAY: Duration = Duration::from_millis(2);

/// A member's process ended: the remote side closed all of its connections to this node.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "()")]
pub(crate) struct MemberGone(MemberId);

/// Returns the callback that the transport invokes when a member's process ends.
pub(crate) fn watch(shared: &Arc<ClusterState>, ctx: &Context<Raft>) -> Gone {
    let (shared, raft) = (Arc::downgrade(shared), ctx.address().downgrade());
    Arc::new(move |storage| {
        let member = MemberId::of(storage);
        let Some((shared, raft)) = shared.upgrade().zip(raft.upgrade()) else { return };
        shared.gone(member);
        // If the mailbox is full, the normal election timeouts apply.
        let _ = raft.try_send(MemberGone(member));
    })
}

/// Returns whether this voter grants a pre-vote. `answer` is openraft's reply to the pre-vote.
///
/// openraft refuses pre-votes while the leader's lease lasts. This function overrides such a refusal if the
/// leader's process has ended. The candidate still needs an up-to-date log and a higher term.
pub(crate) fn grants(
    ballot: &Ballot,
    answer: &VoteResponse<TypeConfig>,
    is_gone: impl Fn(MemberId) -> bool,
) -> bool {
    let own = VoteRecord::from(answer.vote);
    let is_free = own.committed && is_gone(own.voted_for);
    let last = answer.last_log_id.map(Into::into);
    answer.vote_granted || (is_free && ballot.last >= last && ballot.vote.term > own.term)
}

/// Returns whether `granted` contains a majority of every active configuration.
fn is_quorum(membership: &Membership, granted: &[MemberId]) -> bool {
    let joint = membership.get_joint_config();
    !joint.is_empty()
        && joint.iter().all(|voters| {
            let count = voters.iter().filter(|voter| granted.contains(voter)).count();
            count * 2 > voters.len()
        })
}

impl Handler<MemberGone> for Raft {
    type Result = ();

    fn handle(&mut self, MemberGone(gone): MemberGone, ctx: &mut Context<Self>) {
        let (Some(raft), Some(view)) = (self.raft.clone(), self.shared.view()) else { return };
        let (own, leader) = (self.shared.id(), view.current_leader);
        let membership = view.membership_config.membership();
        let is_voter = membership.voter_ids().any(|voter| voter == own);
        if leader != Some(gone) || gone == own || !is_voter || !self.may_campaign || self.closing {
            return;
        }
        let conditions = self.shared.conditions();
        let can_lead = |id: &MemberId| conditions.get(id).is_some_and(|(report, _)| report.is_eligible());
        let first = membership.voter_ids().filter(|id| *id < own && *id != gone && can_lead(id)).count();
        let turn = STAGGER * u32::try_from(first).unwrap_or(u32::MAX);
        let election = Succession {
            shared: self.shared.clone(),
            raft,
            gone,
            until: Instant::now() + self.config.election_timeout_min,
        };
        // Run one early election at a time, even if the leader's connections break repeatedly.
        if let Some(before) = self.succession.take() {
            ctx.cancel_future(before);
        }
        self.succession = Some(ctx.spawn(election.run(turn).into_actor(self)));
    }
}

/// An early election to replace a leader whose process ended.
struct Succession {
    shared: Arc<ClusterState>,
    raft: Openraft,
    gone: MemberId,
    /// Deadline after which the normal election timeouts apply.
    until: Instant,
}

impl Succession {
    /// Repeats pre-votes and elections until a new leader is known or the deadline passes. One attempt may
    /// not be enough, for example if a voter with a shorter log became a candidate first.
    async fn run(self, turn: Duration) {
        sleep(turn).await;
        let mut highest = 0;
        while Instant::now() < self.until {
            let Some(view) = self.shared.view() else { return };
            let is_led = view.current_leader.is_some_and(|leader| leader != self.gone);
            if is_led || !self.shared.is_gone(self.gone) {
                return;
            }
            highest = highest.max(view.current_term);
            if self.wins_pre_vote(&view, &mut highest).await || planted(Mutation::ElectUnasked) {
                let leader =
                    view.membership_config.membership().get_node(&self.gone).map(|member| &member.name);
                info!(
                    leader,
                    lost_term = view.current_term,
                    "the leader's process ended: starting an election"
                );
                if let Err(fatal) = self.raft.trigger().elect(false).await {
                    return debug!(%fatal, "cannot start an election");
                }
                sleep(VOTE_WAIT + turn).await;
            }
            sleep(RETRY_DELAY).await;
        }
    }

    /// Runs a pre-vote, and returns whether a quorum would elect this node in the term after `highest`.
    /// Raises `highest` to the highest term in the replies. Nothing is written to disk.
    async fn wins_pre_vote(&self, view: &View, highest: &mut u64) -> bool {
        let own = self.shared.id();
        let vote = VoteRecord { term: *highest + 1, voted_for: own, committed: false };
        // The ballot needs this node's last log id. Obtain it by sending a pre-vote to the local openraft
        // instance, whose reply contains that id.
        let pending = self.raft.pre_vote(VoteRequest::new(vote.into(), None)).await;
        let (Ok(here), Some(cluster)) = (pending, self.shared.store.cluster()) else { return false };
        let ballot = Ballot { vote, last: here.last_log_id.map(Into::into), transfer: false };
        let membership = view.membership_config.membership();
        let voters = membership.voter_ids().filter(|id| *id != own && *id != self.gone);
        let voters = voters.filter_map(|id| Some((id, membership.get_node(&id)?.clone())));
        let request = Request::Raft(RaftCall { cluster, call: Call::PreVote(ballot) });
        let pending = voters.map(|(id, member)| self.send_request(id, member, &request));
        let mut granted = vec![own];
        for (id, term, is_granted) in futures::future::join_all(pending).await.into_iter().flatten() {
            *highest = (*highest).max(term);
            if is_granted {
                granted.push(id);
            }
        }
        is_quorum(membership, &granted)
    }

    /// Requests a pre-vote, and returns the voter's id, its term and whether it granted the pre-vote.
    async fn send_request(
        &self,
        id: MemberId,
        member: Member,
        request: &Request,
    ) -> Option<(MemberId, u64, bool)> {
        let within = self.until.saturating_duration_since(Instant::now());
        match self.shared.send_request(member, Class::Urgent, request, within).await {
            Ok(Answer::Vote { vote, granted, .. }) => Some((id, vote.term, granted)),
            Ok(_) => None,
            Err(error) => {
                debug!(%id, %error, "no reply to a pre-vote");
                None
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use baton_storage::LogIdRecord;
    use baton_storage::raft_types::{Vote, log_id};

    use super::*;

    const LEADER: MemberId = MemberId(1);

    fn ballot(term: u64, last: u64) -> Ballot {
        let vote = VoteRecord { term, voted_for: MemberId(2), committed: false };
        Ballot { vote, last: Some(LogIdRecord { term: 3, index: last }), transfer: false }
    }

    /// Returns openraft's reply while the leader of term 3 still holds its lease.
    fn refused() -> VoteResponse<TypeConfig> {
        VoteResponse::new(Vote::new_committed(3, LEADER), Some(log_id(3, 10)), false)
    }

    #[test]
    fn a_voter_grants_pre_votes_once_the_leaders_process_has_ended() {
        let gone = |id: MemberId| id == LEADER;
        assert!(!grants(&ballot(4, 10), &refused(), |_| false), "its lease counts");
        assert!(!grants(&ballot(4, 10), &refused(), |id| id == MemberId(3)), "another member is gone");
        assert!(grants(&ballot(4, 10), &refused(), gone));
        assert!(!grants(&ballot(4, 9), &refused(), gone), "it lacks an entry");
        assert!(!grants(&ballot(3, 10), &refused(), gone), "its term is over");
    }

    #[test]
    fn a_majority_of_both_configurations_is_needed() {
        let ids = |ids: &[u64]| ids.iter().map(|id| MemberId(*id)).collect::<BTreeSet<_>>();
        let nodes: BTreeMap<_, _> = (1..=5).map(|id| (MemberId(id), Member::default())).collect();
        let joint = Membership::new(vec![ids(&[1, 2, 3]), ids(&[3, 4, 5])], nodes).expect("coherent");
        assert!(is_quorum(&joint, &[MemberId(2), MemberId(3), MemberId(4)]));
        assert!(!is_quorum(&joint, &[MemberId(2), MemberId(3)]));
    }
}
