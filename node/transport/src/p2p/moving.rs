//! A stream that fails when its transfer stalls. libp2p's own timeouts count from the start of a request.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures::{AsyncRead, AsyncWrite};
use tokio::time::{Sleep, sleep};

/// The bytes that count as progress. A peer cannot hold a stream by sending single bytes.
const PROGRESS_BYTES: usize = 16 << 10;

/// Fails with `TimedOut` after waiting for `limit` without progress.
pub(super) struct Moving<'a, T> {
    stream: &'a mut T,
    limit: Duration,
    /// The bytes since the last progress.
    bytes: usize,
    timer: Option<Pin<Box<Sleep>>>,
}

impl<'a, T> Moving<'a, T> {
    pub(super) const fn new(stream: &'a mut T, limit: Duration) -> Self {
        Self { stream, limit, bytes: 0, timer: None }
    }

    fn watch(
        &mut self,
        polled: Poll<io::Result<usize>>,
        context: &mut Context<'_>,
    ) -> Poll<io::Result<usize>> {
        let Poll::Ready(bytes) = polled? else {
            ready!(self.timer.get_or_insert_with(|| Box::pin(sleep(self.limit))).as_mut().poll(context));
            return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
        };
        self.bytes += bytes;
        if self.bytes >= PROGRESS_BYTES {
            self.bytes = 0;
            self.timer = None;
        }
        Poll::Ready(Ok(bytes))
    }
}

impl<T: AsyncRead + Unpin> AsyncRead for Moving<'_, T> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        let polled = Pin::new(&mut *self.stream).poll_read(context, buffer);
        self.watch(polled, context)
    }
}

impl<T: AsyncWrite + Unpin> AsyncWrite for Moving<'_, T> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &[u8],
    ) -> Poll<io::Result<usize>> {
        let polled = Pin::new(&mut *self.stream).poll_write(context, buffer);
        self.watch(polled, context)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let polled = Pin::new(&mut *self.stream).poll_flush(context);
        self.watch(polled.map_ok(|()| 0), context).map_ok(drop)
    }

    fn poll_close(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.stream).poll_close(context)
    }
}
