//! The connections that a full port cannot admit. Health checks among them are answered (P8), and the others refused.
//!
//! A connection waits until its first bytes arrive, its time is up, or a newer connection needs its place. Idle
//! clients therefore cannot keep a health check out.

use std::collections::VecDeque;
use std::io::{Read, Write};
use std::net::SocketAddr;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use tokio::io::ReadBuf;
use tokio::net::TcpStream;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;
use tracing::debug;

/// Time that a connection has to send its request. It covers a retransmission, and delays only silent clients.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// Number of bytes of a request that are examined.
const HEAD_BYTES: usize = 4 << 10;

/// The response to a connection above the limit.
const FULL: &[u8] = b"HTTP/1.1 503 Service Unavailable\r\nconnection: close\r\ncontent-type: text/plain\r\n\
    content-length: 21\r\n\r\ntoo many connections\n";

/// A connection that was not admitted.
pub(super) struct Excess {
    stream: TcpStream,
    pub(super) peer: SocketAddr,
    deadline: Instant,
}

/// The excess connections of one listener, oldest first.
pub(super) struct Overflow {
    waiting: VecDeque<Excess>,
    capacity: usize,
    checks: Arc<Semaphore>,
}

impl Overflow {
    /// Creates room for `capacity` waiting connections and as many health checks. Zero refuses all at once.
    pub(super) fn new(capacity: usize) -> Self {
        Self { waiting: VecDeque::new(), capacity, checks: Arc::new(Semaphore::new(capacity)) }
    }

    /// Adds a connection. Returns the oldest one if it has lost its place.
    pub(super) fn push(&mut self, stream: TcpStream, peer: SocketAddr) -> Option<Excess> {
        self.waiting.push_back(Excess { stream, peer, deadline: Instant::now() + REQUEST_TIMEOUT });
        if self.waiting.len() > self.capacity { self.waiting.pop_front() } else { None }
    }

    /// Returns the next connection that is readable or has timed out. Cancel-safe.
    pub(super) async fn next_due(&mut self) -> Option<Excess> {
        let deadline = self.waiting.front()?.deadline;
        let readable = std::future::poll_fn(|context| {
            // Readiness alone is not enough: the runtime assumes that a new connection is readable.
            let index = self
                .waiting
                .iter()
                .position(|excess| excess.stream.poll_peek(context, &mut ReadBuf::new(&mut [0])).is_ready());
            index.map_or(Poll::Pending, Poll::Ready)
        });
        let index = tokio::time::timeout_at(deadline, readable).await.unwrap_or(0);
        self.waiting.remove(index)
    }

    /// Returns the connection and its place if it is a health check. Otherwise sends 503 and closes it.
    pub(super) fn screen(&self, excess: Excess) -> Option<(TcpStream, OwnedSemaphorePermit)> {
        // The runtime may not have noticed yet that the socket is readable, so query the kernel.
        let mut stream = excess.stream.into_std().ok()?;
        let mut head = [0; HEAD_BYTES];
        let length = stream.peek(&mut head).unwrap_or(0);
        if is_health_check(&head[..length])
            && let Ok(place) = self.checks.clone().try_acquire_owned()
        {
            return Some((TcpStream::from_std(stream).ok()?, place));
        }
        // Closing a socket with unread data resets the connection, which can discard the response.
        let _ = stream.read(&mut head);
        if let Err(error) = stream.write_all(FULL) {
            debug!(%error, "closed a connection without a reply");
        }
        None
    }
}

/// Returns whether `head` holds the complete header of a health check. A slow client thus cannot occupy a place.
fn is_health_check(head: &[u8]) -> bool {
    (head.starts_with(b"GET /health/") || head.starts_with(b"HEAD /health/"))
        && head.windows(4).any(|window| window == b"\r\n\r\n")
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use tokio::io::AsyncWriteExt;
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn a_connection_waits_for_its_request() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (stream, peer) = listener.accept().await.unwrap();
        let mut overflow = Overflow::new(1);
        assert!(overflow.push(stream, peer).is_none());
        assert!(overflow.next_due().now_or_never().is_none());
        client.write_all(b"GET /health/live HTTP/1.1\r\n\r\n").await.unwrap();
        let excess = overflow.next_due().await.unwrap();
        assert!(overflow.screen(excess).is_some());
    }

    #[test]
    fn only_a_complete_health_check_passes() {
        for (head, passes) in [
            ("GET /health/live HTTP/1.1\r\nhost: node\r\n\r\n", true),
            ("HEAD /health/ready HTTP/1.0\r\n\r\n", true),
            ("GET /health/live HTTP/1.1\r\nhost: no", false),
            ("POST /health/live HTTP/1.1\r\n\r\n", false),
            ("GET /status HTTP/1.1\r\n\r\n", false),
            ("", false),
        ] {
            assert_eq!(is_health_check(head.as_bytes()), passes, "{head}");
        }
    }
}
