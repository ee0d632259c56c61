//! Jobs that fetch headers and block data from peers on behalf of other actors.
//!
//! A job fetches a range of heights, the peers' newest headers (*heads*), or a single item by hash. It sends
//! one or more requests to peers, validates the replies, and updates the peers' scores.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use baton_messages::chain::{P2pData, P2pSignedHeader};
use baton_messages::p2p::{FetchError, Fetched, FromPeer, Item, MAX_FETCH, MAX_HEADS, PeerId};
use baton_messages::types::{Height, Timestamp};
use baton_messages::wire::exchange::{HeaderRequest, HeaderResponse};
use baton_messages::wire::p2p::Service;
use bytes::Bytes;
use tokio::sync::oneshot;
use tokio::time::Instant;
use tracing::{debug, warn};

use super::answers::{Carried, Expected, Wrong};
use super::network::{AskFailure, AskId, Command};
use super::peers::PeerBehaviour;
use super::range::{self, Range};
use super::{P2p, RequestIds, gauge, metrics};

/// Timeout for a head request. Slower peers are omitted from the result.
const HEAD_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum number of peers tried for a request by hash.
const HASH_TRIES: usize = 4;

type Reply<T> = oneshot::Sender<Result<T, FetchError>>;

struct RangeJob<T> {
    range: Range<T>,
    /// The peer that must serve the request, or `None` for any peer.
    only: Option<PeerId>,
    reply: Reply<Fetched<T>>,
}

struct HeadJob {
    open: BTreeMap<AskId, PeerId>,
    asked: usize,
    found: Fetched<P2pSignedHeader>,
    until: Instant,
    reply: Reply<Fetched<P2pSignedHeader>>,
}

struct HashJob {
    service: Service,
    hash: Bytes,
    open: Option<(AskId, PeerId, Instant)>,
    tried: Vec<PeerId>,
    reply: Reply<(PeerId, Item)>,
}

enum Job {
    Headers(RangeJob<P2pSignedHeader>),
    Data(RangeJob<P2pData>),
    Head(HeadJob),
    Hash(HashJob),
}

/// Identifies a fetch job.
type JobId = u64;

/// The running fetch jobs and their requests to peers.
pub(super) struct Fetches {
    config: range::Config,
    limit: usize,
    chain_id: String,
    /// Whether the network adapter fails a reply that has stopped moving.
    detects_stalls: bool,
    ids: RequestIds,
    next: JobId,
    jobs: BTreeMap<JobId, Job>,
    in_flight: BTreeMap<AskId, PendingRequest>,
    /// Number of head jobs started so far, used to rotate the queried peers.
    heads: usize,
}

/// A request whose outcome the network adapter has not reported yet. The request may outlive its job.
struct PendingRequest {
    job: JobId,
    peer: PeerId,
}

/// A request to send to a peer.
struct OutgoingRequest {
    id: AskId,
    peer: PeerId,
    service: Service,
    request: HeaderRequest,
}

/// The outcome of a request, used for peer scoring and metrics.
struct Report {
    peer: PeerId,
    service: Service,
    behaviour: PeerBehaviour,
    items: usize,
    outcome: &'static str,
    wrong: Option<Wrong>,
}

impl Fetches {
    pub(super) fn new(config: range::Config, limit: usize, chain_id: &str, detects_stalls: bool) -> Self {
        Self {
            config,
            limit,
            chain_id: chain_id.to_owned(),
            detects_stalls,
            ids: RequestIds::default(),
            next: 0,
            jobs: BTreeMap::new(),
            in_flight: BTreeMap::new(),
            heads: 0,
        }
    }

    pub(super) fn len(&self) -> usize {
        self.jobs.len()
    }

    fn add<T>(&mut self, reply: Reply<T>, job: impl FnOnce(Reply<T>) -> Job) -> Option<JobId> {
        if self.jobs.len() >= self.limit {
            let _ = reply.send(Err(FetchError::Busy { limit: self.limit }));
            return None;
        }
        self.next += 1;
        self.jobs.insert(self.next, job(reply));
        Some(self.next)
    }

    fn range<T>(&self, from: Height, count: u64) -> Range<T> {
        Range::new(self.config, from, count.clamp(1, MAX_FETCH), Instant::now())
            .with_stall_detection(self.detects_stalls)
    }

    pub(super) fn headers(&mut self, from: Height, count: u64, reply: Reply<Fetched<P2pSignedHeader>>) {
        let range = self.range(from, count);
        self.add(reply, |reply| Job::Headers(RangeJob { range, only: None, reply }));
    }

    pub(super) fn data(&mut self, from: Height, count: u64, reply: Reply<Fetched<P2pData>>) {
        let range = self.range(from, count);
        self.add(reply, |reply| Job::Data(RangeJob { range, only: None, reply }));
    }

    /// Fetches one block's data from one peer. The caller bounds the number of these jobs, so that no peer is left out.
    pub(super) fn data_of_peer(&mut self, peer: PeerId, height: Height, reply: Reply<Fetched<P2pData>>) {
        let job = RangeJob { range: self.range(height, 1), only: Some(peer), reply };
        self.next += 1;
        self.jobs.insert(self.next, Job::Data(job));
    }

    /// Returns the requests to send for a job, given the available peers.
    fn questions(&mut self, job: JobId, peers: &[(PeerId, usize)], now: Instant) -> Vec<OutgoingRequest> {
        let Some(found) = self.jobs.get_mut(&job) else { return vec![] };
        let ids = &mut self.ids;
        let outgoing = match found {
            Job::Headers(RangeJob { range, .. }) => {
                ranges(Service::Headers, range.questions(peers, now, || ids.next()))
            }
            Job::Data(RangeJob { range, only, .. }) => {
                let mut peers = peers.to_vec();
                peers.retain(|(peer, _)| only.as_ref().is_none_or(|only| only == peer));
                ranges(Service::Data, range.questions(&peers, now, || ids.next()))
            }
            Job::Hash(hash) if hash.open.is_none() && hash.tried.len() < HASH_TRIES => {
                let fit = peers.iter().find(|(peer, room)| *room > 0 && !hash.tried.contains(peer));
                fit.map(|(peer, _)| hash.ask(ids.next(), peer, now)).into_iter().collect()
            }
            Job::Head(_) | Job::Hash(_) => vec![],
        };
        for OutgoingRequest { id, peer, .. } in &outgoing {
            self.in_flight.insert(*id, PendingRequest { job, peer: peer.clone() });
        }
        outgoing
    }

    /// Completes the jobs that can make no more progress.
    fn end(&mut self, now: Instant, peers: &[(PeerId, usize)]) {
        let over = |job: &Job| match job {
            // A closed reply channel means that the caller has stopped waiting.
            Job::Headers(job) => job.reply.is_closed() || job.range.is_over(now),
            Job::Data(job) => job.reply.is_closed() || job.range.is_over(now),
            Job::Head(job) => job.reply.is_closed() || job.open.is_empty() || job.until <= now,
            Job::Hash(job) => {
                let more = peers.iter().any(|(peer, _)| !job.tried.contains(peer));
                let given_up = job.tried.len() >= HASH_TRIES || !more;
                job.reply.is_closed() || (job.open.is_none() && given_up)
            }
        };
        let over: Vec<JobId> = self.jobs.iter().filter(|(_, job)| over(job)).map(|(id, _)| *id).collect();
        for id in over {
            match self.jobs.remove(&id) {
                Some(Job::Headers(RangeJob { range, reply, .. })) => drop(reply.send(range.end())),
                Some(Job::Data(RangeJob { range, reply, .. })) => drop(reply.send(range.end())),
                Some(Job::Head(head)) => head.end(),
                Some(Job::Hash(HashJob { tried, reply, .. })) => {
                    let error = match tried.len() {
                        0 => FetchError::NoPeers,
                        asked => FetchError::NotFound { asked },
                    };
                    let _ = reply.send(Err(error));
                }
                None => {}
            }
        }
    }

    /// Passes a reply to its job. Returns a report on the peer, or `None` if the job no longer waits for this
    /// reply.
    fn answered(
        &mut self,
        job_id: JobId,
        id: AskId,
        outcome: &Result<Vec<HeaderResponse>, AskFailure>,
        took: Duration,
        now: Timestamp,
    ) -> Option<Report> {
        let job = self.jobs.get_mut(&job_id)?;
        let expected = Expected { chain_id: &self.chain_id, now };
        match job {
            Job::Headers(RangeJob { range, .. }) => {
                answered_range(range, Service::Headers, id, outcome, took, expected)
            }
            Job::Data(RangeJob { range, .. }) => {
                answered_range(range, Service::Data, id, outcome, took, expected)
            }
            Job::Head(head) => head.answered(id, outcome, took, expected),
            Job::Hash(hash) => {
                let (report, found) = hash.answered(id, outcome, took, expected)?;
                if let Some(found) = found
                    && let Some(Job::Hash(HashJob { reply, .. })) = self.jobs.remove(&job_id)
                {
                    let _ = reply.send(Ok((report.peer.clone(), found)));
                }
                Some(report)
            }
        }
    }

    /// Abandons timed-out requests and returns their services and peers.
    fn expire(&mut self, now: Instant) -> Vec<(Service, PeerId)> {
        let mut silent = vec![];
        let within = self.config.answer_within;
        for job in self.jobs.values_mut() {
            let (service, expired) = match job {
                Job::Headers(RangeJob { range, .. }) => (Service::Headers, range.expired(now)),
                Job::Data(RangeJob { range, .. }) => (Service::Data, range.expired(now)),
                Job::Head(head) if head.until <= now => {
                    (Service::Headers, std::mem::take(&mut head.open).into_iter().collect())
                }
                Job::Hash(hash) => {
                    let late = hash.open.take_if(|(.., since)| *since + within <= now);
                    (hash.service, late.map(|(id, peer, _)| (id, peer)).into_iter().collect())
                }
                Job::Head(_) => continue,
            };
            silent.extend(expired.into_iter().map(|(_, peer)| (service, peer)));
        }
        silent
    }
}

fn ranges(service: Service, questions: Vec<range::Question>) -> Vec<OutgoingRequest> {
    let outgoing = |question: range::Question| OutgoingRequest {
        id: question.id,
        peer: question.peer,
        service,
        request: HeaderRequest::Range { from: question.from, amount: question.amount },
    };
    questions.into_iter().map(outgoing).collect()
}

/// Selects the peers for a head request from a list sorted best first.
///
/// Half of the selection is taken from the top of the list. Those peers are fast, but may lack the newest
/// blocks. The other half is therefore taken from the remaining peers, in rotation.
fn heads_of(mut peers: Vec<PeerId>, round: usize) -> Vec<PeerId> {
    const BEST: usize = MAX_HEADS / 2;
    if peers.len() > MAX_HEADS {
        let mut rest = peers.split_off(BEST);
        // Sort by peer ID for a stable rotation, because ranks change with every reply.
        rest.sort();
        let turn = (round % rest.len()) * BEST % rest.len();
        rest.rotate_left(turn);
        peers.extend(rest.into_iter().take(MAX_HEADS - BEST));
    }
    peers
}

fn bytes_of(responses: &[HeaderResponse]) -> usize {
    responses.iter().map(|response| response.body.len()).sum()
}

/// Maps a request failure to its effect on the peer's score.
const fn behaviour_of(failure: &AskFailure) -> PeerBehaviour {
    match failure {
        AskFailure::Unsupported => PeerBehaviour::HadNothing,
        AskFailure::Closed | AskFailure::Timeout => PeerBehaviour::Silent,
        AskFailure::Malformed(_) => PeerBehaviour::Lied,
    }
}

fn answered_range<T: Carried>(
    range: &mut Range<T>,
    service: Service,
    id: AskId,
    outcome: &Result<Vec<HeaderResponse>, AskFailure>,
    took: Duration,
    expected: Expected<'_>,
) -> Option<Report> {
    let (peer, from, amount) = range.asked(id)?;
    let report = |behaviour, items, outcome, wrong| {
        Some(Report { peer: peer.clone(), service, behaviour, items, outcome, wrong })
    };
    let responses = match outcome {
        Ok(responses) => responses,
        Err(failure) => {
            range.failed(id, &format!("{failure:?}"));
            return report(behaviour_of(failure), 0, "failed", None);
        }
    };
    match expected.range::<T>(from, amount, responses) {
        Ok(items) if items.is_empty() => {
            range.answered(id, items, 0);
            report(PeerBehaviour::HadNothing, 0, "nothing", None)
        }
        Ok(items) => {
            let count = items.len();
            let bytes = bytes_of(responses);
            let weight = items.iter().map(|item| item.weight()).sum();
            range.answered(id, items, weight);
            report(PeerBehaviour::Served { bytes, took }, count, "items", None)
        }
        // The first item has a future timestamp, so treat the reply as empty.
        Err(early) if early.is_excusable() => {
            range.answered(id, vec![], 0);
            report(PeerBehaviour::HadNothing, 0, "early", Some(early))
        }
        Err(wrong) => {
            range.failed(id, &wrong.to_string());
            report(PeerBehaviour::Lied, 0, "wrong", Some(wrong))
        }
    }
}

impl HeadJob {
    fn answered(
        &mut self,
        id: AskId,
        outcome: &Result<Vec<HeaderResponse>, AskFailure>,
        took: Duration,
        expected: Expected<'_>,
    ) -> Option<Report> {
        let peer = self.open.remove(&id)?;
        let service = Service::Headers;
        let (report, head) = single(peer, service, outcome, took, |responses| expected.head(responses));
        let behaviour = if matches!(report.behaviour, PeerBehaviour::Served { .. }) {
            PeerBehaviour::Told
        } else {
            report.behaviour
        };
        let report = Report { behaviour, ..report };
        let peer = report.peer.clone();
        self.found.extend(head.map(|head| FromPeer { peer, item: Arc::new(head) }));
        Some(report)
    }

    fn end(mut self) {
        self.found.sort_by_key(|given| std::cmp::Reverse(given.item.height()));
        let answer = match (self.found.is_empty(), self.asked) {
            (false, _) => Ok(self.found),
            (true, 0) => Err(FetchError::NoPeers),
            (true, asked) => Err(FetchError::NotFound { asked }),
        };
        let _ = self.reply.send(answer);
    }
}

impl HashJob {
    fn ask(&mut self, id: AskId, peer: &PeerId, now: Instant) -> OutgoingRequest {
        self.open = Some((id, peer.clone(), now));
        self.tried.push(peer.clone());
        let request = HeaderRequest::ByHash(self.hash.clone());
        OutgoingRequest { id, peer: peer.clone(), service: self.service, request }
    }

    fn answered(
        &mut self,
        id: AskId,
        outcome: &Result<Vec<HeaderResponse>, AskFailure>,
        took: Duration,
        expected: Expected<'_>,
    ) -> Option<(Report, Option<Item>)> {
        let (_, peer, _) = self.open.take_if(|(open, ..)| *open == id)?;
        let hash = &self.hash[..];
        Some(match self.service {
            Service::Headers => {
                let (report, found) = single(peer, self.service, outcome, took, |responses| {
                    expected.with_hash(hash, responses).or_else(|wrong| match expected.head(responses) {
                        Ok(Some(header)) if header.signed.header.proposer_address == hash => Ok(Some(header)),
                        _ => Err(wrong),
                    })
                });
                (report, found.map(|header: P2pSignedHeader| Item::Header(Arc::new(header))))
            }
            Service::Data => {
                let (report, found) = single(peer, self.service, outcome, took, |responses| {
                    expected.with_hash(hash, responses)
                });
                (report, found.map(|data: P2pData| Item::Data(Arc::new(data))))
            }
        })
    }
}

fn single<T>(
    peer: PeerId,
    service: Service,
    outcome: &Result<Vec<HeaderResponse>, AskFailure>,
    took: Duration,
    check: impl FnOnce(&[HeaderResponse]) -> Result<Option<T>, Wrong>,
) -> (Report, Option<T>) {
    let report =
        |behaviour, items, outcome, wrong| Report { peer, service, behaviour, items, outcome, wrong };
    match outcome {
        Err(failure) => (report(behaviour_of(failure), 0, "failed", None), None),
        Ok(responses) => match check(responses) {
            Ok(None) => (report(PeerBehaviour::HadNothing, 0, "nothing", None), None),
            Ok(Some(item)) => (
                report(PeerBehaviour::Served { bytes: bytes_of(responses), took }, 1, "items", None),
                Some(item),
            ),
            Err(wrong) => {
                let behaviour =
                    if wrong.is_excusable() { PeerBehaviour::HadNothing } else { PeerBehaviour::Lied };
                (report(behaviour, 0, "wrong", Some(wrong)), None)
            }
        },
    }
}

impl P2p {
    /// Sends all requests that can be sent now, and completes finished jobs.
    pub(super) fn drive_fetches(&mut self) {
        let now = Instant::now();
        let jobs: Vec<JobId> = self.fetches.jobs.keys().copied().collect();
        for job in jobs {
            let peers = self.peers.to_ask();
            for outgoing in self.fetches.questions(job, &peers, now) {
                self.ask(outgoing);
            }
        }
        self.fetches.end(now, &self.peers.to_ask());
        self.metrics.fetches.set(gauge(self.fetches.len()));
    }

    fn ask(&mut self, outgoing: OutgoingRequest) {
        let OutgoingRequest { id, peer, service, request } = outgoing;
        self.peers.asked(&peer);
        let sent = self.send_command(Command::Ask { id, peer: peer.clone(), service, request });
        if !sent && let Some(PendingRequest { job, .. }) = self.fetches.in_flight.remove(&id) {
            // The network adapter dropped the command. Fail the request without penalizing the peer.
            self.peers.answered(&peer);
            self.fetches.answered(job, id, &Err(AskFailure::Closed), Duration::ZERO, self.world.wall());
        }
    }

    pub(super) fn begin_head(&mut self, reply: Reply<Fetched<P2pSignedHeader>>) {
        let now = Instant::now();
        let fit = self.peers.to_ask().into_iter().filter(|(_, room)| *room > 0);
        let fit = heads_of(fit.map(|(peer, _)| peer).collect(), self.fetches.heads);
        self.fetches.heads = self.fetches.heads.wrapping_add(1);
        let open: BTreeMap<AskId, PeerId> =
            fit.into_iter().map(|peer| (self.fetches.ids.next(), peer)).collect();
        let questions = open.clone();
        let job = |reply| {
            Job::Head(HeadJob { asked: open.len(), open, found: vec![], until: now + HEAD_TIMEOUT, reply })
        };
        let Some(job) = self.fetches.add(reply, job) else { return };
        for (id, peer) in questions {
            self.fetches.in_flight.insert(id, PendingRequest { job, peer: peer.clone() });
            let request = HeaderRequest::Head;
            self.ask(OutgoingRequest { id, peer, service: Service::Headers, request });
        }
        self.drive_fetches();
    }

    pub(super) fn begin_hash(&mut self, service: Service, hash: Bytes, reply: Reply<(PeerId, Item)>) {
        let job = |reply| Job::Hash(HashJob { service, hash, open: None, tried: vec![], reply });
        self.fetches.add(reply, job);
        self.drive_fetches();
    }

    pub(super) fn on_reply(
        &mut self,
        id: AskId,
        outcome: Result<Vec<HeaderResponse>, AskFailure>,
        took: Duration,
    ) {
        let Some(PendingRequest { job, peer }) = self.fetches.in_flight.remove(&id) else { return };
        self.peers.answered(&peer);
        let report = self.fetches.answered(job, id, &outcome, took, self.world.wall());
        // Ignore the reply to an abandoned request.
        let Some(Report { peer, service, behaviour, items, outcome: name, wrong }) = report else { return };
        self.metrics.asked(service, name);
        let of = metrics::ServiceLabel { service: metrics::name(service) };
        self.metrics.fetched.get_or_create(&of).inc_by(items as u64);
        if outcome == Err(AskFailure::Unsupported) {
            self.peers.does_not_serve(&peer);
        }
        match wrong {
            Some(wrong) if behaviour == PeerBehaviour::Lied => {
                warn!(%peer, reason = %wrong, "a peer sent a wrong response")
            }
            Some(wrong) => debug!(%peer, reason = %wrong, "ignoring a useless response"),
            None => {}
        }
        self.score_peer(&peer, behaviour);
    }

    pub(super) fn expire_requests(&mut self, now: Instant) {
        for (service, peer) in self.fetches.expire(now) {
            // The request still counts against the limit of requests in flight to this peer. It stops
            // counting when the network adapter reports its outcome.
            debug!(%peer, "a peer has not responded in time");
            self.metrics.asked(service, "failed");
            self.score_peer(&peer, PeerBehaviour::Silent);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn everybody_has_a_turn_to_say_how_far_the_chain_is() {
        for count in 1..12 {
            let all: Vec<_> = (0..count).map(|number| PeerId::from(&*format!("peer {number:02}"))).collect();
            let mut asked = BTreeSet::new();
            for round in 0..all.len() {
                let heads = heads_of(all.clone(), round);
                assert_eq!(heads.len(), all.len().min(MAX_HEADS));
                assert_eq!(heads.iter().collect::<BTreeSet<_>>().len(), heads.len(), "nobody twice");
                assert!(heads.contains(&all[0]), "the best is always asked");
                asked.extend(heads);
            }
            assert_eq!(asked.len(), all.len(), "{count} peers");
        }
    }
}
