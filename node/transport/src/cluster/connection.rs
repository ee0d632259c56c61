//! The parts that established inbound and outbound connections have in common: the writer task and liveness
//! tracking.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use baton_messages::sync::{Mutex, MutexGuard};
use baton_ports::transport::progress::unless_stalled;
use baton_ports::transport::{Caller, Class};
use bytes::Bytes;
use prometheus_client::metrics::counter::Counter;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt, ReadBuf, ReadHalf, WriteHalf};
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_util::codec::FramedRead;
use uuid::Uuid;

use crate::cluster::breakage;
use crate::cluster::frame::{Frame, Frames};
use crate::cluster::gate::Admission;

/// A byte stream, with or without TLS.
pub(super) trait Wire: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Wire for T {}

/// Body size above which a frame is assumed not to fit into the socket buffer, in bytes.
const LARGE_BODY_BYTES: usize = 64 << 10;

/// The read half of a connection, decoded into frames.
pub(super) type Reader = FramedRead<Counted<ReadHalf<Box<dyn Wire>>>, Frames>;
/// The write half of a connection.
pub(super) type Writer = Counted<WriteHalf<Box<dyn Wire>>>;

/// A connection that has completed its handshake.
pub(super) struct Connection {
    pub(super) reader: Reader,
    pub(super) writer: Writer,
    pub(super) peer: Caller,
    pub(super) class: Class,
    pub(super) admission: Admission,
    pub(super) liveness: Arc<Liveness>,
    pub(super) address: String,
    /// The cluster id that this node announced in the handshake.
    pub(super) announced_cluster: Option<Uuid>,
}

/// A stream wrapper that counts transferred bytes and reports activity to the `Liveness`.
#[derive(Debug)]
pub(super) struct Counted<T> {
    inner: T,
    liveness: Arc<Liveness>,
    pub(super) count: Option<Counter>,
}

impl<T> Counted<T> {
    pub(super) const fn new(inner: T, liveness: Arc<Liveness>) -> Self {
        Self { inner, liveness, count: None }
    }

    fn add(&self, bytes: usize) {
        if let Some(count) = &self.count {
            count.inc_by(bytes as u64);
        }
    }
}

impl<T: AsyncRead + Unpin> AsyncRead for Counted<T> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        let polled = Pin::new(&mut self.inner).poll_read(context, buffer);
        let read = buffer.filled().len() - before;
        if read > 0 {
            self.liveness.record_received();
            self.add(read);
        }
        polled
    }
}

impl<T: AsyncWrite + Unpin> AsyncWrite for Counted<T> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &[u8],
    ) -> Poll<io::Result<usize>> {
        let polled = Pin::new(&mut self.inner).poll_write(context, buffer);
        if let Poll::Ready(Ok(written)) = polled {
            self.liveness.sent();
            self.add(written);
        }
        polled
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_shutdown(context)
    }
}

/// Tracks traffic on a connection to detect an unresponsive peer.
#[derive(Debug)]
pub(super) struct Liveness(Mutex<Activity>);

#[derive(Clone, Copy, Debug)]
struct Activity {
    /// The time of the last received byte.
    last_received: Instant,
    /// The arrival of the last beacon, and its silence limit.
    last_beacon: Option<(Instant, Duration)>,
    /// The time of the last written byte.
    last_sent: Instant,
    /// The time at which this node began to wait for a reply, or `None` if it is not waiting. Sending a call
    /// or ping starts the wait, and receiving any byte ends it. Each successful write of a large frame
    /// restarts the wait, unless an earlier frame began it.
    awaiting_since: Option<Instant>,
    /// Whether a large frame is being sent.
    large: bool,
    /// Whether the wait began before the frame that is being sent.
    awaits_earlier: bool,
}

impl Liveness {
    pub(super) fn new() -> Arc<Self> {
        Arc::new(Self(Mutex::new(Activity {
            last_received: Instant::now(),
            last_beacon: None,
            last_sent: Instant::now(),
            awaiting_since: None,
            large: false,
            awaits_earlier: false,
        })))
    }

    fn activity(&self) -> MutexGuard<'_, Activity> {
        self.0.lock()
    }

    /// Records that bytes were received.
    fn record_received(&self) {
        let mut activity = self.activity();
        activity.last_received = Instant::now();
        activity.awaiting_since = None;
        activity.awaits_earlier = false;
    }

    /// Records that bytes were written, and restarts the wait for a reply if they belong to a large frame.
    ///
    /// Progress on a large frame suggests that the peer is reading. Writing a small frame proves nothing,
    /// because it fits into the socket buffer even if the peer is dead. Retries prove nothing either: a broken
    /// proxy can discard any number of them.
    fn sent(&self) {
        let mut activity = self.activity();
        activity.last_sent = Instant::now();
        if activity.large && !activity.awaits_earlier {
            activity.awaiting_since = Some(activity.last_sent);
        }
    }

    fn start_frame(&self, bytes: usize) {
        let mut activity = self.activity();
        activity.large = bytes > LARGE_BODY_BYTES;
        activity.awaits_earlier = activity.awaiting_since.is_some();
    }

    pub(super) fn record_beacon(&self, limit: Duration) {
        self.activity().last_beacon = Some((Instant::now(), limit));
    }

    pub(super) fn last_beacon(&self) -> Option<(Instant, Duration)> {
        self.activity().last_beacon
    }

    pub(super) fn last_received(&self) -> Instant {
        self.activity().last_received
    }

    pub(super) fn last_sent(&self) -> Instant {
        self.activity().last_sent
    }

    /// Starts the reply timer, unless it is already running.
    pub(super) fn expect_reply(&self) {
        self.activity().awaiting_since.get_or_insert_with(Instant::now);
    }

    /// Returns how long this node has waited for a reply without receiving any data. Returns zero if it is
    /// not waiting.
    pub(super) fn silence(&self) -> Duration {
        self.activity().awaiting_since.map_or(Duration::ZERO, |since| since.elapsed())
    }

    /// Returns the time since the last received byte.
    pub(super) fn idle_time(&self) -> Duration {
        self.activity().last_received.elapsed()
    }
}

/// An entry in the writer task's queue.
pub(super) enum Item<Hold> {
    /// A frame, with an optional guard that is dropped once the frame is written.
    Frame(Frame, Option<Hold>),
    /// A call. The writer skips it if it has expired or was cancelled.
    Call {
        /// The call id.
        id: u64,
        /// The call's timeout.
        within: Duration,
        /// The encoded request.
        body: Bytes,
    },
}

impl<Hold> Item<Hold> {
    pub(super) const fn bare(frame: Frame) -> Self {
        Self::Frame(frame, None)
    }
}

/// The reason why the writer task failed.
#[derive(Debug)]
pub(super) struct WriteFailure {
    pub(super) reason: String,
    /// Whether the peer closed or reset the connection.
    pub(super) closed_by_peer: bool,
}

/// Writes queued items until the channel closes, then shuts the stream down and returns `None`.
///
/// Returns a `WriteFailure` if a write fails, or if a frame makes no progress for `stall`.
pub(super) async fn write_all<Hold>(
    mut writer: Writer,
    mut items: mpsc::Receiver<Item<Hold>>,
    liveness: Arc<Liveness>,
    stall: Duration,
    is_wanted: impl Fn(u64) -> bool,
) -> Option<WriteFailure> {
    while let Some(item) = items.recv().await {
        let (frame, _hold) = match item {
            Item::Frame(frame, hold) => (frame, hold),
            Item::Call { id, within, body } => {
                if !is_wanted(id) {
                    continue;
                }
                // Round up, so that the peer still handles a call with a timeout below 1 ms.
                let within = u32::try_from(within.as_millis()).unwrap_or(u32::MAX).saturating_add(1);
                (Frame::Call { id, within, body }, None)
            }
        };
        let body = if let Frame::Call { body, .. } = &frame { body.len() } else { 0 };
        liveness.start_frame(body);
        if matches!(frame, Frame::Call { .. } | Frame::Ping) {
            liveness.expect_reply();
        }
        let written = unless_stalled(stall, || Some(liveness.last_sent()), frame.write(&mut writer)).await;
        liveness.start_frame(0);
        match written {
            Some(Ok(())) => {}
            Some(Err(error)) => {
                let reason = breakage::describe(&error);
                return Some(WriteFailure { reason, closed_by_peer: true });
            }
            None => {
                let reason = format!("sending a frame made no progress for {stall:?}");
                return Some(WriteFailure { reason, closed_by_peer: false });
            }
        }
    }
    // A failed shutdown means that the peer has already disconnected.
    let _ = tokio::time::timeout(Duration::from_secs(1), writer.shutdown()).await;
    None
}

/// A task handle that aborts the task when dropped.
#[derive(Debug)]
pub(super) struct AbortOnDrop<T>(pub(super) tokio::task::JoinHandle<T>);

impl<T> Drop for AbortOnDrop<T> {
    fn drop(&mut self) {
        self.0.abort();
    }
}
