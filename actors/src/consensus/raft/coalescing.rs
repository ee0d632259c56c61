//! Holds back append requests for which no client waits, so that a later request replaces them.
//!
//! openraft sends a *notice*, a new commit index without an entry, to every member after each commit. The next append
//! or heartbeat carries the index too. Likewise, a [trailing member](super::trailing) gets queue entries
//! with the next block.

use std::sync::Arc;
use std::time::Duration;

use baton_messages::command::Command;
use baton_messages::sync::Mutex;
use baton_messages::types::MemberId;
use baton_storage::raft_types::{Entry, Payload, TypeConfig};
use futures::{Stream, StreamExt, stream};
use openraft::raft::AppendEntriesRequest;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

use super::pipeline::{last_id, tx_bytes};
use super::trailing::{Replies, Trailing};
use crate::consensus::members::awaited::Indexes;

type Request = AppendEntriesRequest<TypeConfig>;

/// How long the notice of an entry waits for a later request, by the entry's `class`.
const HOLDS: [Duration; 3] = [Duration::ZERO, Duration::from_millis(2), Duration::from_millis(250)];

/// Number of held entries at which they are sent. With more, the member could count as lagging.
const MAX_HELD_ENTRIES: usize = 8;

/// Size of the held transactions, in bytes, at which they are sent. More would delay the next block.
const MAX_HELD_BYTES: usize = 32 << 10;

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

fn can_wait(entries: &[Entry]) -> bool {
    entries.len() < MAX_HELD_ENTRIES
        && entries.iter().all(|entry| matches!(entry.payload, Payload::Normal(Command::Queue(_))))
        && entries.iter().map(tx_bytes).sum::<usize>() < MAX_HELD_BYTES
}

fn last_index(request: &Request) -> u64 {
    last_id(request).map_or(0, |id| id.index)
}

/// Returns the index up to which a request lets its receiver apply entries.
fn commit_index(request: &Request) -> u64 {
    request.leader_commit.map_or(0, |id| id.index).min(last_index(request))
}

fn has_uncommitted_entries(request: &Request) -> bool {
    !request.entries.is_empty() && commit_index(request) < last_index(request)
}

/// The signals that end a wait for one member.
#[derive(Clone, Debug)]
pub(super) struct Demand {
    pub(super) member: MemberId,
    pub(super) awaited: watch::Receiver<Indexes>,
    pub(super) trailing: watch::Receiver<Trailing>,
    pub(super) replies: Arc<Mutex<Replies>>,
}

/// The requests to one member.
struct Coalescer<S> {
    requests: S,
    demand: Demand,
    /// The commit index in the last request. `None` before the first, which may be a probe.
    sent_commit: Option<u64>,
    /// The last sent entry of each class.
    last: [u64; HOLDS.len()],
}

impl<S: Stream<Item = Request> + Unpin> Coalescer<S> {
    async fn next(&mut self) -> Option<Request> {
        let mut request = self.requests.next().await?;
        match self.sent_commit {
            Some(sent_commit) => self.hold(&mut request, sent_commit).await?,
            // The kinds of the entries that an earlier stream has sent are unknown.
            None => self.last[0] = request.prev_log_id.map_or(0, |id| id.index),
        }
        request.entries.iter().for_each(|entry| self.last[class(entry)] = entry.log_id.index);
        self.sent_commit = Some(commit_index(&request));
        Some(request)
    }

    /// Adds later requests to `request` until it must be sent. Returns `None` if the stream ends meanwhile.
    async fn hold(&mut self, request: &mut Request, sent_commit: u64) -> Option<()> {
        let Demand { member, awaited, trailing, replies } = &mut self.demand;
        let member = *member;
        let hold =
            self.last.iter().position(|last| *last > sent_commit).map_or(HOLDS[2], |class| HOLDS[class]);
        let mut uncommitted_since = Instant::now();
        let latest = uncommitted_since + hold;
        while !hold.is_zero() && can_wait(&request.entries) {
            let has_entries = !request.entries.is_empty();
            let patience = replies.lock().patience();
            if has_entries && (patience.is_none() || !trailing.borrow().contains(&member)) {
                break;
            }
            let is_open = has_uncommitted_entries(request);
            let late = patience.filter(|_| is_open).map(|patience| uncommitted_since + patience);
            let is_awaited = |all: &Indexes| all.get(&member).is_some_and(|index| *index > sent_commit);
            let later = tokio::select! {
                biased;
                later = self.requests.next() => later?,
                _ = awaited.wait_for(is_awaited) => break,
                _ = trailing.wait_for(|trailing| !trailing.contains(&member)), if has_entries => break,
                () = sleep_until(late.unwrap_or(latest).min(latest)) => {
                    if late.is_some_and(|late| late <= latest) {
                        replies.lock().step_in();
                    }
                    break;
                }
            };
            request.leader_commit = later.leader_commit;
            if !has_uncommitted_entries(request) {
                uncommitted_since = Instant::now();
            }
            // Each request of a stream begins where its predecessor ends.
            request.entries.extend(later.entries);
        }
        Some(())
    }
}

/// Combines the requests to a member that can wait with the later ones.
pub(super) fn gathered<S>(requests: S, demand: Demand) -> impl Stream<Item = Request> + Send + Unpin + 'static
where
    S: Stream<Item = Request> + Send + Unpin + 'static,
{
    let paced = Coalescer { requests, demand, sent_commit: None, last: [0; HOLDS.len()] };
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
        let demand = Demand { awaited, ..demand(watch::channel(Trailing::new()).1) };
        let paced = gathered(stream::iter(requests).chain(stream::pending()), demand);
        let request = paced.skip(1).next().await.expect("a request");
        (began.elapsed(), request.entries.len())
    }

    /// Returns the signals of member 1, whose patience is 4 ms.
    fn demand(trailing: watch::Receiver<Trailing>) -> Demand {
        let mut replies = Replies::default();
        replies.record_reply(Duration::from_millis(1), true);
        let awaited = watch::channel(Indexes::new()).1;
        Demand { member: MemberId(1), awaited, trailing, replies: Arc::new(Mutex::new(replies)) }
    }

    /// Returns the time in ms at which a trailing member gets `requests`, the indexes in its first append, and
    /// whether it has stepped in. It trails for `trailing_ms`, and its clients wait for the entry `index`.
    async fn to_trailing(requests: Vec<Request>, index: u64, trailing_ms: u64) -> (u128, Vec<u64>, bool) {
        let (_waiting, awaited) = watch::channel([(MemberId(1), index)].into());
        let (leader, trailing) = watch::channel([MemberId(1)].into());
        tokio::spawn(async move {
            tokio::time::sleep(Duration::from_millis(trailing_ms)).await;
            leader.send_replace(Trailing::new());
        });
        let demand = Demand { awaited, ..demand(trailing) };
        let began = Instant::now();
        let requests =
            stream::iter([request(6, vec![])]).chain(stream::iter(requests)).chain(stream::pending());
        let sent = gathered(requests, demand.clone()).skip(1).next().await.expect("a request");
        assert_eq!(sent.prev_log_id, Some(log_id(1, 6)));
        let indexes = sent.entries.iter().map(|entry| entry.log_id.index).collect();
        (began.elapsed().as_millis(), indexes, demand.replies.lock().patience().is_none())
    }

    #[tokio::test(start_paused = true)]
    async fn a_trailing_member_gets_queue_entries_when_it_needs_them() {
        let committed = || vec![request(6, vec![queue()]), request(7, vec![])];
        let with_block = [committed(), vec![request(7, vec![queue(), block(1)])]].concat();
        assert_eq!(to_trailing(with_block, 0, 1_000).await, (0, vec![7, 8, 9], false));
        assert_eq!(to_trailing(committed(), 0, 1_000).await, (250, vec![7], false));
        assert_eq!(to_trailing(committed(), 7, 1_000).await, (0, vec![7], false), "a client waits");
        assert_eq!(to_trailing(committed(), 0, 30).await, (30, vec![7], false), "a hand-off begins");
        let many = (6..30).map(|index| request(index, vec![queue()])).collect();
        assert_eq!(to_trailing(many, 0, 1_000).await, (0, (7..15).collect(), false));
    }

    #[tokio::test(start_paused = true)]
    async fn a_trailing_member_steps_in_if_the_commit_is_late() {
        assert_eq!(to_trailing(vec![request(6, vec![queue()])], 0, 1_000).await, (4, vec![7], true));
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
