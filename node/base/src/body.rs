//! Size, time and memory limits for HTTP request and response bodies.
//!
//! A connection needs little memory, but its buffered bodies can need a lot. All bodies therefore draw on a
//! shared byte budget. Some clients never finish their request, or never read their response. Such clients
//! can exhaust the budget, but cannot make the node use more memory than the budget allows. A request is
//! charged only for the bytes received so far.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use axum::body::Body;
use axum::response::Response;
use baton_messages::sync::{Mutex, MutexGuard};
use bytes::{Bytes, BytesMut};
use futures::StreamExt;
use hyper::body::{Body as HttpBody, Frame, SizeHint};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;

/// A shared limit on the number of bytes held in memory.
#[derive(Clone, Debug)]
pub struct Budget {
    room: Arc<Semaphore>,
    bytes: usize,
}

/// A reservation from a budget, released on drop.
#[derive(Debug)]
pub struct Held(Vec<OwnedSemaphorePermit>);

/// Reason why a request body could not be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unread {
    /// The client disconnected mid-body or violated the protocol.
    #[error("the request body is incomplete")]
    Broken,
    /// The body exceeds the size limit.
    #[error("the request body exceeds the limit of {0} bytes")]
    TooLarge(usize),
    /// The body did not arrive in time.
    #[error("the request body did not arrive within {0:?}")]
    TooSlow(Duration),
    /// Concurrent requests have exhausted the budget.
    #[error("concurrent request bodies exceed {0} bytes: try again later")]
    NoRoom(usize),
}

impl Budget {
    /// Creates a budget of `bytes`, capped at 4 GiB.
    #[must_use]
    pub fn new(bytes: usize) -> Self {
        let bytes = bytes.min(u32::MAX as usize);
        Self { room: Arc::new(Semaphore::new(bytes)), bytes }
    }

    fn take(&self, bytes: usize) -> Option<OwnedSemaphorePermit> {
        let bytes = u32::try_from(bytes).ok()?;
        Arc::clone(&self.room).try_acquire_many_owned(bytes).ok()
    }

    /// Reads a body within a size limit and a timeout. The bytes count against the budget until the returned
    /// `Held` is dropped.
    ///
    /// # Errors
    ///
    /// Returns an error if the body is incomplete, too large or too slow, or the budget is exhausted.
    pub async fn read(&self, body: Body, limit: usize, within: Duration) -> Result<(Bytes, Held), Unread> {
        let mut parts = body.into_data_stream();
        let all = async {
            let (mut all, mut held) = (BytesMut::new(), Held(vec![]));
            while let Some(part) = parts.next().await {
                let part = part.map_err(|_| Unread::Broken)?;
                if all.len() + part.len() > limit {
                    return Err(Unread::TooLarge(limit));
                }
                let permit = self.take(part.len()).ok_or(Unread::NoRoom(self.bytes))?;
                match held.0.first_mut() {
                    Some(first) => first.merge(permit),
                    None => held.0.push(permit),
                }
                all.extend_from_slice(&part);
            }
            Ok((all.freeze(), held))
        };
        tokio::time::timeout(within, all).await.unwrap_or(Err(Unread::TooSlow(within)))
    }
}

/// Unsent response bytes that each connection may hold without drawing on the budget.
///
/// Thanks to this allowance, small responses are still sent when other clients have exhausted the budget.
/// Every health check response is far smaller than the allowance.
const FREE_ALLOWANCE: usize = 128 << 10;

/// Tracks the unsent responses of one connection.
#[derive(Debug)]
pub struct Unsent {
    budget: Budget,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    bytes: usize,
    next: u64,
    /// The time at which each unsent response was queued, by sequence number.
    since: BTreeMap<u64, Instant>,
}

impl Unsent {
    /// Creates the tracker for a new connection. All connections of a port share `budget`.
    #[must_use]
    pub fn new(budget: Budget) -> Arc<Self> {
        Arc::new(Self { budget, state: Mutex::default() })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Counts a response as unsent until the client has read it.
    ///
    /// Returns `None` if the budget is exhausted. Also returns `None` if this connection's unsent responses
    /// would exceed a quarter of the budget. A connection's only unsent response may exceed that quarter.
    #[must_use]
    pub fn hold(self: &Arc<Self>, answer: Response) -> Option<Response> {
        let Some(bytes) = answer.body().size_hint().exact() else { return Some(answer) };
        let bytes = usize::try_from(bytes).ok()?;
        let mut state = self.state();
        let permit = if state.bytes + bytes <= FREE_ALLOWANCE {
            None
        } else if state.bytes > 0 && state.bytes + bytes > self.budget.bytes / 4 {
            return None;
        } else {
            // A response above the whole budget takes all of it. Otherwise it could never be sent.
            Some(self.budget.take(bytes.min(self.budget.bytes))?)
        };
        let number = state.next;
        state.next += 1;
        state.bytes += bytes;
        state.since.insert(number, Instant::now());
        drop(state);
        let held = Arc::new(UnsentEntry { unsent: self.clone(), number, bytes, _permit: permit });
        Some(answer.map(|body| Body::new(Answer { body, held })))
    }

    /// Returns the time at which the oldest unsent response was queued.
    #[must_use]
    pub fn oldest(&self) -> Option<Instant> {
        self.state().since.values().next().copied()
    }
}

/// The accounting entry of one unsent response, removed on drop.
struct UnsentEntry {
    unsent: Arc<Unsent>,
    number: u64,
    bytes: usize,
    _permit: Option<OwnedSemaphorePermit>,
}

impl Drop for UnsentEntry {
    fn drop(&mut self) {
        let mut state = self.unsent.state();
        state.bytes -= self.bytes;
        state.since.remove(&self.number);
    }
}

/// A response body that holds its accounting entry.
struct Answer {
    body: Body,
    held: Arc<UnsentEntry>,
}

/// A chunk of a response body. The server takes the chunks out of the body immediately, and buffers them
/// until the client reads them. Each chunk therefore holds the accounting entry too, so that the response
/// counts as unsent until its last chunk is dropped.
struct Part {
    bytes: Bytes,
    _held: Arc<UnsentEntry>,
}

impl AsRef<[u8]> for Part {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl HttpBody for Answer {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let frame = std::task::ready!(Pin::new(&mut self.body).poll_frame(context));
        let part = |bytes| Bytes::from_owner(Part { bytes, _held: self.held.clone() });
        Poll::Ready(frame.map(|frame| frame.map(|frame| frame.map_data(part))))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use super::*;

    const SOON: Duration = Duration::from_secs(1);

    /// Returns a body that yields `bytes` and then stalls forever.
    fn stuck(bytes: &'static [u8]) -> Body {
        let first = futures::stream::once(async move { Ok::<_, Infallible>(Bytes::from_static(bytes)) });
        Body::from_stream(first.chain(futures::stream::pending()))
    }

    #[tokio::test(start_paused = true)]
    async fn a_body_is_bounded_in_size_and_in_time() {
        let budget = Budget::new(100);
        let (read, _held) = budget.read(Body::from("12345"), 5, SOON).await.unwrap();
        assert_eq!(&read[..], b"12345");
        assert_eq!(budget.read(Body::from("123456"), 5, SOON).await.unwrap_err(), Unread::TooLarge(5));
        assert_eq!(budget.read(stuck(b"1"), 5, SOON).await.unwrap_err(), Unread::TooSlow(SOON));
        let broken = futures::stream::once(async { Err::<Bytes, _>("gone") });
        let broken = budget.read(Body::from_stream(broken), 5, SOON).await;
        assert_eq!(broken.unwrap_err(), Unread::Broken);
    }

    #[tokio::test(start_paused = true)]
    async fn request_bodies_share_a_budget_and_slow_ones_keep_their_share() {
        let budget = Budget::new(10);
        let (slow, other) = (budget.clone(), budget.clone());
        let slow = tokio::spawn(async move { slow.read(stuck(b"1234"), 100, SOON).await.map(|_| ()) });
        tokio::time::sleep(SOON / 2).await;
        assert_eq!(other.read(Body::from("1234567"), 100, SOON).await.unwrap_err(), Unread::NoRoom(10));
        let (_, held) = other.read(Body::from("123456"), 100, SOON).await.unwrap();
        assert_eq!(other.read(Body::from("1"), 100, SOON).await.unwrap_err(), Unread::NoRoom(10));
        drop(held);
        assert_eq!(slow.await.unwrap(), Err(Unread::TooSlow(SOON)));
        assert!(other.read(Body::from("1234567890"), 100, SOON).await.is_ok());
    }

    fn answer(bytes: usize) -> Response {
        Response::new(Body::from(vec![7; bytes]))
    }

    #[tokio::test]
    async fn a_response_counts_against_the_budget_until_it_is_sent() {
        let unsent = Unsent::new(Budget::new(10 * FREE_ALLOWANCE));
        assert_eq!(unsent.oldest(), None);
        let unread = unsent.hold(answer(FREE_ALLOWANCE + 1)).unwrap();
        assert_eq!(unread.body().size_hint().exact(), Some(FREE_ALLOWANCE as u64 + 1));
        // Chunks taken from the body still count as unsent.
        let parts: Vec<_> = unread.into_body().into_data_stream().collect().await;
        assert_eq!(parts.len(), 1);
        assert_eq!(parts[0].as_deref().unwrap().len(), FREE_ALLOWANCE + 1);
        assert!(unsent.oldest().is_some() && unsent.budget.room.available_permits() < 9 * FREE_ALLOWANCE);
        drop(parts);
        assert_eq!((unsent.oldest(), unsent.budget.room.available_permits()), (None, 10 * FREE_ALLOWANCE));
    }

    #[test]
    fn unread_replies_of_one_client_do_not_starve_other_clients() {
        let budget = Budget::new(10 * FREE_ALLOWANCE);
        let strangers: Vec<_> = (0..5).map(|_| Unsent::new(budget.clone())).collect();
        let unread: Vec<_> =
            strangers.iter().map(|stranger| stranger.hold(answer(2 * FREE_ALLOWANCE))).collect();
        assert!(unread.iter().all(Option::is_some) && budget.take(1).is_none(), "the budget is used up");
        let client = Unsent::new(budget.clone());
        assert!(client.hold(answer(2 * FREE_ALLOWANCE)).is_none(), "large answers have to wait");
        let small: Vec<_> = (0..4).map(|_| client.hold(answer(FREE_ALLOWANCE / 4))).collect();
        assert!(small.iter().all(Option::is_some), "those of health and metrics do not");
        assert!(client.hold(answer(1)).is_none(), "unless the client leaves them unread too");
    }

    #[test]
    fn a_reply_above_the_budget_is_sent_alone() {
        let budget = Budget::new(2 * FREE_ALLOWANCE);
        let hold = || Unsent::new(budget.clone()).hold(answer(3 * FREE_ALLOWANCE));
        let first = hold();
        assert!(first.is_some() && hold().is_none());
    }

    #[test]
    fn a_connection_may_hold_one_reply_or_a_quarter_of_the_budget() {
        let unsent = Unsent::new(Budget::new(8 * FREE_ALLOWANCE));
        let first = unsent.hold(answer(3 * FREE_ALLOWANCE));
        assert!(first.is_some(), "one alone may be larger");
        assert!(unsent.hold(answer(FREE_ALLOWANCE)).is_none());
        drop(first);
        let both = (unsent.hold(answer(FREE_ALLOWANCE + 1)), unsent.hold(answer(FREE_ALLOWANCE - 1)));
        assert!(both.0.is_some() && both.1.is_some());
        assert!(unsent.hold(answer(1)).is_none());
    }
}
