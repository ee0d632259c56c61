//! Holds back *notices*: append requests that carry a new commit index and no entry.
//!
//! openraft sends one to every member after each commit. The next append or heartbeat carries the index too, so a notice
//! is worth its round trip only if someone waits for it on that member.

use std::time::Duration;

use baton_messages::command::Command;
use baton_messages::types::MemberId;
use baton_storage::raft_types::{Entry, Payload, TypeConfig};
use futures::{Stream, StreamExt, stream};
use openraft::raft::AppendEntriesRequest;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

use crate::consensus::members::awaited::Indexes;

type Request = AppendEntriesRequest<TypeConfig>;

/// How long the notice of an entry waits for a later request, by the entry's `class`.
const HOLDS: [Duration; 3] = [Duration::ZERO, Duration::from_millis(2), Duration::from_millis(250)];

fn class(entry: &Entry) -> usize {
    match &entry.payload {
        // The next block waits for the members' state roots, and clients of any member may wait for receipts.
        Payload::Normal(Command::Block(_)) => 0,
        Payload::Normal(
            Command::Queue(_) | Command::Submitted(_) | Command::Note(_) | Command::Included(_),
        ) => 2,
        // At high block rates, the next entry would otherwise wait behind the notice.
        _ => 1,
    }
}

/// The requests to one member.
struct Coalescer<S> {
    requests: S,
    member: MemberId,
    awaited: watch::Receiver<Indexes>,
    /// The commit index in the last request. `None` before the first, which may be a probe.
    sent_commit: Option<u64>,
    /// The last sent entry of each class.
    last: [u64; HOLDS.len()],
}

impl<S: Stream<Item = Request> + Unpin> Coalescer<S> {
    async fn next(&mut self) -> Option<Request> {
        let mut request = self.requests.next().await?;
        let since = Instant::now();
        while let Some(sent_commit) = self.sent_commit
            && request.entries.is_empty()
        {
            let hold =
                self.last.iter().position(|last| *last > sent_commit).map_or(HOLDS[2], |class| HOLDS[class]);
            if hold.is_zero() {
                break;
            }
            let is_awaited = |all: &Indexes| all.get(&self.member).is_some_and(|index| *index > sent_commit);
            tokio::select! {
                biased;
                later = self.requests.next() => request = later?,
                _ = self.awaited.wait_for(is_awaited) => break,
                () = sleep_until(since + hold) => break,
            }
        }
        if self.sent_commit.is_none() {
            // The kinds of the entries that an earlier stream has sent are unknown.
            self.last[0] = request.prev_log_id.map_or(0, |id| id.index);
        }
        request.entries.iter().for_each(|entry| self.last[class(entry)] = entry.log_id.index);
        self.sent_commit = Some(request.leader_commit.map_or(0, |id| id.index));
        Some(request)
    }
}

/// Omits from the requests to `member` the notices that a later request replaces in time.
pub(super) fn gathered<S>(
    requests: S,
    member: MemberId,
    awaited: watch::Receiver<Indexes>,
) -> impl Stream<Item = Request> + Send + Unpin + 'static
where
    S: Stream<Item = Request> + Send + Unpin + 'static,
{
    let paced = Coalescer { requests, member, awaited, sent_commit: None, last: [0; HOLDS.len()] };
    Box::pin(stream::unfold(paced, |mut paced| async move { Some((paced.next().await?, paced)) }))
}

#[cfg(test)]
mod tests {
    use baton_messages::chain::{Block, Data, Header};
    use baton_messages::command::{BlockEntry, QueueEntry};
    use baton_messages::types::{Term, Tx};
    use baton_storage::raft_types::{Vote, log_id};

    use super::*;

    /// Returns a request that commits `index`, and appends the commands after it.
    fn request(index: u64, commands: Vec<Command>) -> Request {
        let vote = Vote::new(1, MemberId::default());
        let id = Some(log_id(1, index));
        let entry = |(index, command)| Entry { log_id: log_id(1, index), payload: Payload::Normal(command) };
        let entries = (index + 1..).zip(commands).map(entry).collect();
        Request { vote, prev_log_id: id, leader_commit: id, entries }
    }

    fn block(txs: usize) -> Command {
        let block =
            Block::shared(Header::default(), Data { metadata: None, txs: vec![Tx("a=1".into()); txs] });
        Command::Block(BlockEntry { term: Term(1), block, tail: None, forced: Default::default() })
    }

    fn queue() -> Command {
        Command::Queue(QueueEntry::default())
    }

    /// Returns the time at which member 1 gets its second request, and that request's number of entries.
    async fn second(requests: Vec<Request>, (waiting, index): (u64, u64)) -> (Duration, usize) {
        let (_sender, awaited) = watch::channel([(MemberId(waiting), index)].into());
        let began = Instant::now();
        let paced = gathered(stream::iter(requests).chain(stream::pending()), MemberId(1), awaited);
        let request = paced.skip(1).next().await.expect("a request");
        (began.elapsed(), request.entries.len())
    }

    #[tokio::test(start_paused = true)]
    async fn a_notice_waits_unless_a_client_of_its_member_does() {
        for (commands, awaited, hold) in [
            (vec![block(1), queue()], (2, 7), HOLDS[0]),
            (vec![block(0), queue()], (2, 7), HOLDS[0]),
            (vec![Command::Activate(2), queue()], (2, 7), HOLDS[1]),
            (vec![queue()], (2, 7), HOLDS[2]),
            (vec![queue()], (1, 6), HOLDS[2]),
            (vec![queue()], (1, 7), Duration::ZERO),
        ] {
            assert_eq!(second(vec![request(6, commands), request(7, vec![])], awaited).await, (hold, 0));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn an_entry_replaces_a_notice_and_a_probe_never_waits() {
        let requests = vec![request(6, vec![]), request(7, vec![]), request(7, vec![queue()])];
        assert_eq!(second(requests, (2, 7)).await, (Duration::ZERO, 1));
    }
}
