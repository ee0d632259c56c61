//! Determines the cluster's commit index in one round trip, for consistent reads (ADR 28).
//!
//! This is Raft's ReadIndex, except that the reading member collects the confirmations. It requests the leader's
//! commit index and, concurrently, the terms of the voters. If a quorum is in no later term than the leader, no
//! later leader existed when the round began. The argument does not depend on clocks.

mod quickest;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use actix::{Context, Handler, ResponseFuture};
use baton_messages::mutation::{Mutation, planted};
use baton_messages::reads::{GetReadIndex, ReadError};
use baton_messages::types::{LogIndex, Member, MemberId};
use baton_ports::transport::Class;
use baton_storage::{LogIdRecord, VoteRecord};
use futures::future::LocalBoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use openraft::ServerState;
use openraft::raft::AppendEntriesRequest;
use tokio::time::{Instant, sleep, timeout};

use self::quickest::{Participants, Quickest};
use crate::consensus::members::admit::Denial;
use crate::consensus::members::shared::{ClusterState, View, record};
use crate::consensus::members::validate::{self, Known};
use crate::consensus::members::wire::{self, Answer, Append, Call, Commit, ReadReport, Request};
use crate::consensus::raft::Raft;

/// Maximum number of unanswered requests per member. Rounds proceed at the speed of the fastest quorum, and
/// must not fill the connection that also carries a slow member's heartbeats.
const MAX_CALLS_PER_MEMBER: usize = 16;

/// The state that rounds share.
#[derive(Debug, Default)]
pub(crate) struct ReadRounds {
    /// One token per member. Each unanswered request holds a clone.
    calls: BTreeMap<MemberId, Rc<()>>,
    /// The highest commit index that a round has passed to openraft.
    passed_on: Rc<Cell<u64>>,
    quickest: Rc<RefCell<Option<Quickest>>>,
}

/// A member's id and its report, or `None` if it sent none in time.
type Reply = (MemberId, Option<ReadReport>);

/// A request, which is sent when it is first polled.
type Query = LocalBoxFuture<'static, Reply>;

/// The requests of one round.
struct Round {
    leader: MemberId,
    first: Vec<Query>,
    /// The requests that are sent if one of `first` fails, or takes longer than `late_after`.
    spare: Vec<Query>,
    late_after: Duration,
}

/// The result of a successful round.
#[derive(Debug)]
struct Confirmed {
    vote: VoteRecord,
    /// The leader's last committed entry.
    committed: LogIdRecord,
    /// `None` if the round left out its spare members.
    quickest: Option<Quickest>,
}

/// Serves another member's request.
pub(crate) async fn answer(shared: &ClusterState, caller: MemberId) -> Result<Answer, Denial> {
    let mut report = report(shared).await?;
    // The only member of a cluster reads locally until it has applied the addition of a second one. That second
    // member must not serve reads any earlier.
    report.commit.take_if(|_| shared.reader().member(caller).is_none());
    report.commit.iter().for_each(|commit| shared.awaited.note(caller, commit.id.index));
    Ok(Answer::ReadIndex(report))
}

/// Reads this member's report from openraft's core. openraft's metrics would not do, because they are published
/// after a vote or a commit has taken effect.
async fn report(shared: &ClusterState) -> Result<ReadReport, Denial> {
    let raft = shared.raft()?;
    let report = raft.with_raft_state(|state| {
        let vote = VoteRecord::from(*state.vote_ref());
        // A new leader knows the commits of earlier terms only once it has committed an entry of its own.
        let id = record(state.local_committed().copied())
            .filter(|id| state.server_state == ServerState::Leader && id.term == vote.term);
        let voters = state.membership_state.effective().membership().get_joint_config();
        ReadReport { vote, commit: id.map(|id| Commit { id, voters: voters.clone() }) }
    });
    report.await.map_err(|_| Denial::Stopped)
}

impl Handler<GetReadIndex> for Raft {
    type Result = ResponseFuture<Result<LogIndex, ReadError>>;

    fn handle(&mut self, _: GetReadIndex, _: &mut Context<Self>) -> Self::Result {
        let Some(view) = self.shared.view() else {
            return Box::pin(std::future::ready(Err(ReadError::RaftStopped)));
        };
        let Some(leader) = view.current_leader else {
            return Box::pin(std::future::ready(Err(ReadError::NoLeader)));
        };
        let membership = view.membership_config.membership();
        self.read_rounds.calls.retain(|_, token| Rc::strong_count(token) > 1);
        let Participants { first, spare, late_after } = Participants::choose(
            self.shared.id(),
            leader,
            membership.get_joint_config(),
            self.read_rounds.quickest.borrow().as_ref(),
            Instant::now(),
        );
        let mut query = |id| self.request_report(id, membership.get_node(&id).cloned());
        let first = first.into_iter().map(&mut query).collect();
        let spare = spare.into_iter().map(&mut query).collect();
        let round = Round { leader, first, spare, late_after };
        let shared = self.shared.clone();
        let passed_on = self.read_rounds.passed_on.clone();
        let last_full_round = self.read_rounds.quickest.clone();
        Box::pin(async move {
            let Confirmed { vote, committed, quickest } = confirm(round).await?;
            if quickest.is_some() {
                last_full_round.replace(quickest);
            }
            if planted(Mutation::ReadBeforeCommitIsKnown) {
                return Ok(LogIndex(view.local_committed.map_or(0, |id| id.index)));
            }
            pass_on(&shared, &view, vote, committed, &passed_on);
            Ok(LogIndex(committed.index))
        })
    }
}

impl Raft {
    fn request_report(&mut self, id: MemberId, member: Option<Member>) -> Query {
        let shared = self.shared.clone();
        let token = self.read_rounds.calls.entry(id).or_default().clone();
        let has_room = Rc::strong_count(&token) <= 1 + MAX_CALLS_PER_MEMBER;
        let report = async move {
            let _token = has_room.then_some(token)?;
            if id == shared.id() {
                timeout(shared.times.election_max, report(&shared)).await.ok()?.ok()
            } else {
                match member? {
                    record if record.is_record() => record_report(&shared, &record).await,
                    member => remote_report(&shared, member).await,
                }
            }
        };
        report.map(move |report| (id, report)).boxed_local()
    }
}

/// Reads the vote record, but only while a voting machine is silent. Otherwise reads would load the store.
async fn record_report(shared: &ClusterState, record: &Member) -> Option<ReadReport> {
    let view = shared.view()?;
    let record_id = MemberId::of(record.storage);
    let is_silent = |id: MemberId| shared.report_age(id).is_none_or(|age| age > shared.times.election_max);
    let mut others =
        view.membership_config.membership().voter_ids().filter(|id| ![record_id, shared.id()].contains(id));
    if !shared.record.is_asked() && !others.any(is_silent) {
        return None;
    }
    let state = shared.record.request(record.storage, None).await.ok()?;
    Some(ReadReport { vote: state.vote, commit: None })
}

/// Requests another member's report. Failures are not recorded, because status reports already reveal them.
async fn remote_report(shared: &Arc<ClusterState>, member: Member) -> Option<ReadReport> {
    let member = shared.moved.find(member);
    let request = wire::encode(&Request::ReadIndex);
    let call = shared.transport.call(member, Class::Urgent, request, shared.times.election_max);
    let (responder, answer) = call.await.ok()?;
    // A member whose disk was rolled back may have forgotten a vote.
    shared.rollbacks.check(responder.id, responder.boot).ok()?;
    match wire::answer(&answer) {
        Ok(Answer::ReadIndex(report)) => Some(report),
        Ok(_) | Err(_) => None,
    }
}

/// Collects replies until they decide the round.
async fn confirm(Round { leader, first, mut spare, late_after }: Round) -> Result<Confirmed, ReadError> {
    let mut calls: FuturesUnordered<Query> = first.into_iter().collect();
    let mut replies: Vec<Reply> = Vec::with_capacity(calls.len());
    let mut late = pin!(sleep(late_after));
    let mut last_sent = Instant::now();
    loop {
        // No spare voter can replace the leader.
        let awaits_only_leader = calls.len() == 1 && replies.iter().all(|(id, _)| *id != leader);
        let reply = tokio::select! {
            biased;
            reply = calls.next() => reply,
            () = &mut late, if !spare.is_empty() && !awaits_only_leader => None,
        };
        let needs_spares = reply.as_ref().is_none_or(|(_, report)| report.is_none());
        replies.extend(reply);
        if let Some(verdict) = verdict(leader, &replies) {
            if !calls.is_empty() {
                // The remaining requests count against their member's limit until they end.
                actix::spawn(calls.count());
            }
            let (vote, committed) = verdict?;
            let quickest = spare.is_empty().then(|| Quickest {
                members: replies.iter().filter(|reply| confirms(reply, vote)).map(|(id, _)| *id).collect(),
                took: last_sent.elapsed(),
                ended: Instant::now(),
            });
            return Ok(Confirmed { vote, committed, quickest });
        }
        if needs_spares && !spare.is_empty() {
            calls.extend(spare.drain(..));
            last_sent = Instant::now();
        }
        if calls.is_empty() && spare.is_empty() {
            return Err(ReadError::NoQuorum);
        }
    }
}

/// Notifies this node's openraft of the commit, which it would otherwise learn with the leader's next append.
///
/// The notification is the heartbeat that the leader would have sent. It therefore resets the election timer, and
/// is made once per index: reads must not keep a leader in office that has paused its heartbeats.
fn pass_on(shared: &ClusterState, view: &View, vote: VoteRecord, id: LogIdRecord, passed_on: &Cell<u64>) {
    let known = Known { term: view.current_term, committed: record(view.local_committed) };
    let is_news = id.index > passed_on.get() && known.committed < Some(id);
    if !is_news || vote.voted_for == shared.id() || vote != VoteRecord::from(view.vote) {
        return;
    }
    let heartbeat = Append { vote, previous: None, committed: Some(id), entries: vec![] };
    if validate::call(&Call::Append(heartbeat.clone()), &known).is_ok()
        && let (Ok(raft), Ok(request)) = (shared.raft(), AppendEntriesRequest::try_from(heartbeat))
    {
        passed_on.set(id.index);
        // The reply waits for the disk, and is of no interest.
        actix::spawn(timeout(shared.times.election_max, async move { raft.append_entries(request).await }));
    }
}

fn is_quorum(voters: &[BTreeSet<MemberId>], counts: impl Fn(&MemberId) -> bool) -> bool {
    !voters.is_empty() && voters.iter().all(|set| set.iter().filter(|id| counts(id)).count() * 2 > set.len())
}

/// Returns whether a member is in no later term than the leader, which has this vote.
fn confirms((_, report): &Reply, leader: VoteRecord) -> bool {
    report.as_ref().is_some_and(|report| report.vote.term <= leader.term)
}

/// Decides a round, or returns `None` if it needs further replies.
fn verdict(leader: MemberId, replies: &[Reply]) -> Option<Result<(VoteRecord, LogIdRecord), ReadError>> {
    let reply_of = |member: MemberId| replies.iter().find(|(id, _)| *id == member).map(|(_, report)| report);
    let Some(ReadReport { vote, commit: Some(commit) }) = reply_of(leader)? else {
        return Some(Err(ReadError::NoLeader));
    };
    let counts = |id: &MemberId| replies.iter().any(|reply| reply.0 == *id && confirms(reply, *vote));
    let is_confirmed = is_quorum(&commit.voters, counts) || planted(Mutation::ReadFromDeposedLeader);
    is_confirmed.then_some(Ok((*vote, commit.id)))
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEADER: MemberId = MemberId(1);
    const COMMITTED: LogIdRecord = LogIdRecord { term: 5, index: 9 };

    fn sets(voters: &[&[u64]]) -> Vec<BTreeSet<MemberId>> {
        voters.iter().map(|set| set.iter().copied().map(MemberId).collect()).collect()
    }

    fn vote(term: u64) -> VoteRecord {
        VoteRecord { term, voted_for: LEADER, committed: true }
    }

    fn in_term(member: u64, term: u64) -> Reply {
        (MemberId(member), Some(ReadReport { vote: vote(term), commit: None }))
    }

    fn leading(voters: &[&[u64]]) -> Reply {
        let commit = Some(Commit { id: COMMITTED, voters: sets(voters) });
        (LEADER, Some(ReadReport { vote: vote(5), commit }))
    }

    #[test]
    fn a_quorum_in_no_later_term_confirms_the_leader() {
        let three = || leading(&[&[1, 2, 3]]);
        let five = || leading(&[&[1, 2, 3, 4, 5]]);
        let joint = || leading(&[&[1, 2, 3], &[1, 4, 5]]);
        for (case, replies, is_confirmed) in [
            ("a sole voter", vec![leading(&[&[1]])], true),
            ("the leader alone", vec![three()], false),
            ("no reply of the leader yet", vec![in_term(2, 5), in_term(3, 5)], false),
            ("the same term", vec![in_term(2, 5), three()], true),
            ("an earlier term", vec![three(), in_term(2, 4)], true),
            ("a later term", vec![three(), in_term(2, 6)], false),
            ("a later term in a minority", vec![three(), in_term(2, 6), in_term(3, 5)], true),
            ("a failed request", vec![three(), (MemberId(2), None)], false),
            ("a learner", vec![three(), in_term(7, 5)], false),
            ("two of five", vec![five(), in_term(2, 5)], false),
            ("three of five", vec![five(), in_term(2, 5), in_term(5, 5)], true),
            ("half a joint quorum", vec![joint(), in_term(2, 5), in_term(3, 5)], false),
            ("a joint quorum", vec![joint(), in_term(2, 5), in_term(4, 5)], true),
            ("no voters", vec![leading(&[])], false),
        ] {
            assert_eq!(verdict(LEADER, &replies), is_confirmed.then_some(Ok((vote(5), COMMITTED))), "{case}");
        }
    }

    #[test]
    fn a_round_fails_at_once_without_the_leaders_commit() {
        for reply in [(LEADER, None), in_term(1, 5)] {
            assert_eq!(verdict(LEADER, &[reply]), Some(Err(ReadError::NoLeader)));
        }
    }

    const LATE_AFTER: Duration = Duration::from_millis(10);

    fn after(millis: u64, reply: Reply) -> Query {
        async move {
            sleep(Duration::from_millis(millis)).await;
            reply
        }
        .boxed_local()
    }

    /// Runs a round of five voters in which 2 reads, 3 is queried first, and 4 and 5 are spare.
    /// Returns its duration in milliseconds, and the members that it found quickest.
    fn round(third: Query, spare: [Query; 2]) -> Result<(u128, Option<Vec<u64>>), ReadError> {
        let first = vec![after(0, in_term(2, 5)), after(1, leading(&[&[1, 2, 3, 4, 5]])), third];
        let round = Round { leader: LEADER, first, spare: spare.into(), late_after: LATE_AFTER };
        actix::System::new().block_on(async {
            tokio::time::pause();
            let began = Instant::now();
            let quickest = confirm(round).await?.quickest;
            let members = quickest.map(|quickest| quickest.members.iter().map(|id| id.0).collect());
            // Timers have a resolution of one millisecond.
            Ok((began.elapsed().as_millis() / 10 * 10, members))
        })
    }

    #[test]
    fn spare_voters_are_not_queried_in_a_timely_round() {
        let unused = || async { panic!("a spare voter was queried") }.boxed_local();
        assert_eq!(round(after(2, in_term(3, 5)), [unused(), unused()]), Ok((0, None)));
    }

    #[test]
    fn spare_voters_replace_one_that_is_late_or_fails() {
        let spare = || [after(3, in_term(4, 5)), after(2, in_term(5, 5))];
        let quickest = Some(vec![2, 1, 5]);
        assert_eq!(round(after(400, in_term(3, 5)), spare()), Ok((10, quickest.clone())), "silent");
        assert_eq!(round(after(0, (MemberId(3), None)), spare()), Ok((0, quickest.clone())), "refused");
        assert_eq!(round(after(2, in_term(3, 6)), spare()), Ok((0, quickest)), "a later term");
    }

    #[test]
    fn a_round_fails_once_every_voter_has_failed() {
        let failed = |member| after(2, (MemberId(member), None));
        assert_eq!(round(failed(3), [failed(4), failed(5)]), Err(ReadError::NoQuorum));
    }
}
