//! Starts an election immediately after the leader's process ends, or its machine becomes silent.
//!
//! When a process ends, the operating system closes its connections, so the other members notice at once.
//! Once all of a voter's connections to the leader are closed, that voter grants votes without waiting for
//! the leader's lease to expire. A candidate needs a quorum of such voters, so a single broken link has no
//! effect. If the leader was in fact still running, the only cost is one unnecessary election.
//!
//! Each voter supports one candidate (see `pledge`), and the early election is only for the term after the lost
//! one. A slow candidate therefore cannot depose the winner.
//!
//! The vote record has no connection to the leader. In its place, the candidate waits whether the leader connects
//! again.
//!
//! A machine that vanishes closes no connections. `silence` detects that case, and starts the same election. If the
//! early election fails, the normal election timeouts apply.

use std::cell::RefCell;
use std::sync::Arc;
use std::time::Duration;

use actix::{AsyncContext, Context, Handler, Message, WrapFuture};
use baton_messages::cluster::{Condition, ConditionReceived};
use baton_messages::mutation::{Mutation, planted};
use baton_messages::types::{Member, MemberId};
use baton_ports::transport::Gone;
use baton_storage::raft_types::TypeConfig;
use baton_storage::{LogIdRecord, VoteRecord};
use openraft::raft::{VoteRequest, VoteResponse};
use tokio::time::{Instant, sleep};
use tracing::{debug, info};

use super::{Openraft, Raft};
use crate::consensus::members::question;
use crate::consensus::members::shared::{ClusterState, View, is_quorum};
use crate::consensus::members::wire::Ballot;

/// Delay between the early elections of successive voters, so that the first one usually has no rival.
const STAGGER: Duration = Duration::from_millis(10);
/// Delay between pre-vote attempts. A retry can succeed because other voters may notice the leader's exit
/// slightly later than this node.
const RETRY_DELAY: Duration = Duration::from_millis(2);

/// Time without the leader before the vote record is asked, in heartbeat intervals.
const RECORD_DELAY_BEATS: u32 = 2;

/// A member's process ended: the remote side closed all of its connections to this node.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "()")]
pub(crate) struct MemberGone(MemberId);

/// The evidence that the leader is lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Loss {
    Ended,
    Silent,
}

/// Returns the callback that the transport invokes when a member's process ends.
pub(crate) fn watch(shared: &Arc<ClusterState>, ctx: &Context<Raft>) -> Gone {
    let shared = Arc::downgrade(shared);
    let raft = ctx.address().downgrade();
    Arc::new(move |storage| {
        let member = MemberId::of(storage);
        let Some((shared, raft)) = shared.upgrade().zip(raft.upgrade()) else { return };
        shared.gone(member);
        shared.pledges.release(member);
        // If the mailbox is full, the normal election timeouts apply.
        let _ = raft.try_send(MemberGone(member));
    })
}

/// Returns whether Raft's rules allow a pre-vote. `answer` is openraft's reply to the pre-vote.
///
/// openraft refuses pre-votes while the leader's lease lasts. This function overrides such a refusal if the
/// leader is lost. The candidate still needs an up-to-date log and a higher term.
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

impl Handler<MemberGone> for Raft {
    type Result = ();

    fn handle(&mut self, MemberGone(gone): MemberGone, ctx: &mut Context<Self>) {
        let condition = Condition { member: gone, has_ended: true, ..Condition::default() };
        // If the mailbox is full, the member's last report ages out instead.
        let ended = ConditionReceived { condition, leads: false };
        let _ = self.services.links.roots.status.try_send(ended.clone());
        let _ = self.services.links.status.try_send(ended);
        self.begin_succession(gone, Loss::Ended, ctx);
    }
}

impl Raft {
    /// Starts an early election, if `gone` is the leader and this node can be a candidate.
    pub(super) fn begin_succession(&mut self, gone: MemberId, loss: Loss, ctx: &mut Context<Self>) {
        let (Some(raft), Some(view)) = (self.raft.clone(), self.shared.view()) else { return };
        let own = self.shared.id();
        let leader = view.current_leader;
        let membership = view.membership_config.membership();
        let is_voter = membership.voter_ids().any(|voter| voter == own);
        if leader != Some(gone) || gone == own || !is_voter || !self.may_campaign || self.closing {
            return;
        }
        let conditions = self.shared.conditions();
        let can_lead = |id: &MemberId| conditions.get(id).is_some_and(|(report, _)| report.is_eligible());
        let first = membership.voter_ids().filter(|id| *id < own && *id != gone && can_lead(id)).count();
        let stagger = match loss {
            Loss::Ended => STAGGER,
            // The voters have received their last bytes at different times, up to one beacon interval apart.
            Loss::Silent => STAGGER.max(self.config.heartbeat_interval / 2),
        };
        let turn = stagger * u32::try_from(first).unwrap_or(u32::MAX);
        let beats = super::third_vote::record_of(&view).map_or(0, |_| RECORD_DELAY_BEATS);
        let election = Succession {
            shared: self.shared.clone(),
            raft,
            gone,
            loss,
            view,
            until: Instant::now() + self.config.election_timeout_min + self.config.heartbeat_interval * beats,
        };
        // Run one early election at a time, even if the leader's connections break repeatedly.
        if let Some(before) = self.succession.take() {
            ctx.cancel_future(before);
        }
        self.succession = Some(ctx.spawn(election.run(turn).into_actor(self)));
    }
}

/// An early election to replace a lost leader.
struct Succession {
    shared: Arc<ClusterState>,
    raft: Openraft,
    gone: MemberId,
    loss: Loss,
    /// Raft's state when the leader was lost.
    view: View,
    /// Deadline after which the normal election timeouts apply.
    until: Instant,
}

/// The result of the requests for pledges.
enum Tally {
    /// These voters have pledged so far.
    Open(Vec<MemberId>),
    /// A quorum has pledged, and the election has started.
    Won,
}

impl Succession {
    /// Collects pledges once this node supports no other candidate, and starts an election if a quorum
    /// pledges.
    async fn run(self, turn: Duration) {
        sleep(turn).await;
        let own = self.shared.id();
        let ballot = loop {
            let Some(ballot) = self.ballot().await else { return };
            if !self.is_vacant() {
                return;
            }
            if self.shared.pledges.collect(&ballot) {
                break ballot;
            }
            sleep(RETRY_DELAY).await;
        };
        if planted(Mutation::ElectUnasked) {
            return self.elect().await;
        }
        let tally = RefCell::new(Tally::Open(vec![own]));
        let membership = self.view.membership_config.membership();
        let voters = membership.voter_ids().filter(|id| *id != own && *id != self.gone);
        let voters = voters.filter_map(|id| Some((id, membership.get_node(&id)?)));
        futures::future::join_all(voters.map(|(id, member)| self.canvass(id, member, ballot, &tally))).await;
    }

    /// Returns whether the early election is still needed and its deadline has not passed.
    fn is_vacant(&self) -> bool {
        let is_same_term = self.shared.view().is_some_and(|now| now.current_term == self.view.current_term);
        is_same_term && self.shared.is_gone(self.gone) && Instant::now() < self.until
    }

    /// Returns this node's ballot for the next term, or `None` if that term has begun.
    ///
    /// openraft's metrics can be stale and lack the last log id. Its reply to a local pre-vote has both the
    /// current vote and that id.
    async fn ballot(&self) -> Option<Ballot> {
        let lost_term = self.view.current_term;
        let vote = VoteRecord { term: lost_term + 1, voted_for: self.shared.id(), committed: false };
        let here = self.raft.pre_vote(VoteRequest::new(vote.into(), None)).await.ok()?;
        let last = here.last_log_id.map(LogIdRecord::from);
        (VoteRecord::from(here.vote).term == lost_term).then_some(Ballot { vote, last, transfer: true })
    }

    /// Requests one voter's pledge until it is granted, and withdraws the request if this node does not stand.
    ///
    /// Each voter is handled separately, so that a slow voter does not delay the election.
    async fn canvass(&self, id: MemberId, member: &Member, ballot: Ballot, tally: &RefCell<Tally>) {
        let pledges = &self.shared.pledges;
        let term = ballot.vote.term;
        let mut is_pledged = false;
        while pledges.is_collecting(term) && self.is_vacant() {
            let within = self.until.saturating_duration_since(Instant::now());
            if !is_pledged && self.pre_vote(member, ballot, within).await {
                is_pledged = true;
                if self.count(id, tally) && self.ballot().await.is_some() && pledges.stand(term) {
                    tally.replace(Tally::Won);
                    return self.elect().await;
                }
            }
            sleep(RETRY_DELAY).await;
        }
        if matches!(*tally.borrow(), Tally::Won) {
            return;
        }
        // Give up before the withdrawal, so that a late reply of another voter cannot complete the quorum.
        pledges.release(ballot.vote.voted_for);
        // No voter grants a pre-vote for the lost term, and a refused pre-vote releases the pledge.
        let withdrawal =
            Ballot { vote: VoteRecord { term: self.view.current_term, ..ballot.vote }, ..ballot };
        self.pre_vote(member, withdrawal, self.shared.times.election_max).await;
    }

    /// Counts a voter's pledge, and returns whether a quorum has pledged.
    fn count(&self, id: MemberId, tally: &RefCell<Tally>) -> bool {
        let Tally::Open(pledged) = &mut *tally.borrow_mut() else { return false };
        pledged.push(id);
        is_quorum(self.view.membership_config.membership(), pledged) && self.shared.is_gone(self.gone)
    }

    async fn elect(&self) {
        let leader = self.view.membership_config.membership().get_node(&self.gone).map(|member| &member.name);
        let lost_term = self.view.current_term;
        match self.loss {
            Loss::Ended => info!(leader, lost_term, "the leader's process ended: starting an election"),
            Loss::Silent => info!(leader, lost_term, "the leader is silent: starting an election"),
        }
        if let Err(fatal) = self.raft.trigger().elect(false).await {
            debug!(%fatal, "cannot start an election");
        }
    }

    /// Returns whether the leader stays away and the record would vote for this node.
    async fn record_pre_vote(&self, record: &Member, ballot: Ballot, within: Duration) -> bool {
        // The record keeps no pledge that would have to be withdrawn.
        if ballot.vote.term == self.view.current_term {
            return false;
        }
        sleep(self.shared.times.heartbeat * RECORD_DELAY_BEATS).await;
        // A silent leader may only be cut off from this node. It then renews the record, and stays.
        let ballot = Ballot { transfer: self.loss == Loss::Ended, ..ballot };
        let reply = self.shared.record.pre_vote(record.storage, &ballot, within);
        self.is_vacant() && reply.await.is_ok_and(|reply| reply.granted) && self.is_vacant()
    }

    /// Requests a pre-vote, and returns whether the voter granted it.
    async fn pre_vote(&self, member: &Member, ballot: Ballot, within: Duration) -> bool {
        if member.is_record() {
            return self.record_pre_vote(member, ballot, within).await;
        }
        let Some(cluster) = self.shared.store.cluster() else { return false };
        let granted = self.shared.ask(member, &question::pre_vote(cluster, ballot).within(within)).await;
        granted.inspect_err(|error| debug!(name = member.name, %error, "no reply to a pre-vote")) == Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use baton_storage::raft_types::{Membership, Vote, log_id};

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
