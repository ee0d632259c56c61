//! Sends append requests to a distant member without waiting for the previous reply.
//!
//! The transport does not keep the order of calls: the receiver runs each in its own task, and a connection can
//! break between two. A request that overtakes its predecessor is refused as a conflict, although the member's log
//! is intact. The stream then ends without reporting it, and openraft starts another from the last acknowledged entry.

use std::collections::VecDeque;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use baton_messages::command::Command;
use baton_storage::raft_types::{Entry, LogId, Payload, TypeConfig};
use futures::future::BoxFuture;
use futures::stream::FuturesOrdered;
use futures::{FutureExt, Stream, StreamExt};
use openraft::errors::RPCError;
use openraft::raft::{AppendEntriesRequest, AppendError, AppendResult};
use tokio::time::{Instant, Sleep, sleep_until};

use crate::support::send_window::{SendWindow, Turn};

type Request = AppendEntriesRequest<TypeConfig>;

/// The outcome of one append request.
pub(super) type Reply = Result<AppendResult<TypeConfig>, RPCError<TypeConfig>>;

/// A request without a reply.
struct Sent {
    at: Instant,
    bytes: usize,
    /// The entry that a full acknowledgement names.
    last: Option<LogId>,
    /// Whether an earlier request was in flight when this one was sent.
    may_overtake: bool,
}

/// The replies to a stream of requests, in order. It ends after the first reply that is not a full acknowledgement.
pub(super) struct Pipeline<'a, S> {
    /// `None` once no further request is sent.
    requests: Option<S>,
    call: Box<dyn Fn(Request) -> BoxFuture<'a, Reply> + Send + 'a>,
    window: SendWindow,
    sent: VecDeque<Sent>,
    replies: FuturesOrdered<BoxFuture<'a, Reply>>,
    timer: Option<Pin<Box<Sleep>>>,
}

/// Returns the entry that a full acknowledgement of a request names.
pub(super) fn last_id(request: &Request) -> Option<LogId> {
    request.entries.last().map(|entry| entry.log_id).or(request.prev_log_id)
}

pub(super) fn tx_bytes(entry: &Entry) -> usize {
    match &entry.payload {
        Payload::Normal(Command::Block(entry)) => entry.block.tx_bytes(),
        Payload::Normal(Command::Queue(entry)) => entry.added.iter().map(|tx| tx.0.len()).sum(),
        _ => 0,
    }
}

impl<'a, S> Pipeline<'a, S> {
    pub(super) fn new(requests: S, call: impl Fn(Request) -> BoxFuture<'a, Reply> + Send + 'a) -> Self {
        Self {
            requests: Some(requests),
            call: Box::new(call),
            window: SendWindow::default(),
            sent: VecDeque::new(),
            replies: FuturesOrdered::new(),
            timer: None,
        }
    }

    fn begin_request(&mut self, request: Request) {
        let sent = Sent {
            at: Instant::now(),
            bytes: request.entries.iter().map(tx_bytes).sum(),
            last: last_id(&request),
            may_overtake: !self.sent.is_empty(),
        };
        self.sent.push_back(sent);
        self.replies.push_back((self.call)(request));
        self.window.begin_interval();
        self.timer = None;
    }

    /// Handles the reply to the oldest request. Returns `None` if openraft must not see it.
    fn end_request(&mut self, reply: Reply) -> Option<Reply> {
        let sent = self.sent.pop_front().expect("each reply has a request");
        if matches!(&reply, Ok(Ok(matching)) if *matching == sent.last) {
            self.window.record_reply(sent.at.elapsed());
            return Some(reply);
        }
        self.requests = None;
        self.sent.clear();
        self.replies = FuturesOrdered::new();
        // openraft would take this conflict for the loss of an acknowledged entry. A real one recurs in the next stream.
        if sent.may_overtake && matches!(reply, Ok(Err(AppendError::Conflict { .. }))) {
            return None;
        }
        Some(reply)
    }
}

impl<S: Stream<Item = Request> + Unpin> Stream for Pipeline<'_, S> {
    type Item = Reply;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Reply>> {
        let this = self.get_mut();
        loop {
            if let Poll::Ready(Some(reply)) = this.replies.poll_next_unpin(cx) {
                return Poll::Ready(this.end_request(reply));
            }
            let Some(requests) = &mut this.requests else {
                return if this.sent.is_empty() { Poll::Ready(None) } else { Poll::Pending };
            };
            // openraft builds a request when it is polled, so entries that arrive during the wait share it.
            match this.window.turn(this.sent.iter().map(|sent| sent.bytes)) {
                Turn::Now => {}
                Turn::At(time) => ready!(this.timer.insert(Box::pin(sleep_until(time))).poll_unpin(cx)),
                Turn::AfterReply => return Poll::Pending,
            }
            match ready!(requests.poll_next_unpin(cx)) {
                Some(request) => this.begin_request(request),
                None => this.requests = None,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use baton_messages::types::MemberId;
    use baton_storage::raft_types::{Vote, log_id};
    use futures::stream;

    use super::*;

    /// Returns a request with the one entry `index`.
    fn request(index: u64) -> Request {
        let entries = vec![Entry { log_id: log_id(1, index), payload: Payload::Blank }];
        let vote = Vote::new(1, MemberId::default());
        Request { vote, prev_log_id: Some(log_id(1, index - 1)), leader_commit: None, entries }
    }

    fn stored(index: u64) -> AppendResult<TypeConfig> {
        Ok(Some(log_id(1, index)))
    }

    fn conflict(index: u64) -> AppendResult<TypeConfig> {
        Err(AppendError::Conflict { log_id: log_id(1, index - 1), hint: None })
    }

    /// Sends the entries 1 to 20 to a member that has a delay in milliseconds and a reply for each. Returns the
    /// acknowledged index of each reply, and the total time in milliseconds.
    async fn replicate(member: fn(u64) -> (u64, AppendResult<TypeConfig>)) -> (Vec<Option<u64>>, u128) {
        let call = move |request: Request| -> BoxFuture<'static, Reply> {
            let (millis, result) = member(request.entries[0].log_id.index);
            tokio::time::sleep(Duration::from_millis(millis)).map(move |()| Ok(result)).boxed()
        };
        let began = Instant::now();
        let mut pipeline = Pipeline::new(stream::iter((1..=20).map(request)), call);
        let mut indexes = Vec::new();
        while let Some(reply) = pipeline.next().await {
            indexes.push(reply.unwrap().ok().flatten().map(|id| id.index));
        }
        (indexes, began.elapsed().as_millis())
    }

    fn up_to(last: u64) -> Vec<Option<u64>> {
        (1..=last).map(Some).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn only_requests_to_a_distant_member_overlap() {
        assert_eq!(replicate(|index| (10, stored(index))).await, (up_to(20), 20 * 10));
        assert_eq!(replicate(|index| (80, stored(index))).await, (up_to(20), 4 * 80 + 15 * 10 + 80));
    }

    #[tokio::test(start_paused = true)]
    async fn replies_keep_the_order_of_the_requests() {
        let late_sixth = |index| (if index == 6 { 500 } else { 80 }, stored(index));
        assert_eq!(replicate(late_sixth).await.0, up_to(20));
    }

    #[tokio::test(start_paused = true)]
    async fn a_conflict_counts_only_if_the_request_was_sent_alone() {
        let alone = |index| (80, if index == 2 { conflict(index) } else { stored(index) });
        assert_eq!(replicate(alone).await.0, [Some(1), None]);
        let overtaking = |index| (80, if index == 7 { conflict(index) } else { stored(index) });
        assert_eq!(replicate(overtaking).await.0, up_to(6));
    }

    #[tokio::test(start_paused = true)]
    async fn a_partial_acknowledgement_ends_the_stream() {
        let partial = |index: u64| (80, stored(index.min(6)));
        assert_eq!(replicate(partial).await.0, [up_to(6), vec![Some(6)]].concat());
    }
}
