//! A WebSocket connection with bounded buffers and timeouts.
//!
//! The connection ends if the client does not read, does not answer a ping, or leaves a message unfinished.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use futures::{SinkExt, StreamExt};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadBuf};
use tokio::time::{Instant, timeout, timeout_at};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::error::{CapacityError, ProtocolError};
use tokio_tungstenite::tungstenite::protocol::frame::Frame;
use tokio_tungstenite::tungstenite::protocol::frame::coding::{CloseCode, Data, OpCode};
use tokio_tungstenite::tungstenite::protocol::{CloseFrame, Role, WebSocketConfig};
use tokio_tungstenite::tungstenite::{Error, Message};

use super::memory::Reservation;

/// Time without a request after which the client is pinged, and the time that it has to answer. Matches geth.
const PING_INTERVAL: Duration = Duration::from_secs(30);

/// Time that the client has to make room for one frame, and for all frames of a message.
const FRAME_TIMEOUT: Duration = Duration::from_secs(10);
const MESSAGE_TIMEOUT: Duration = Duration::from_secs(120);

/// Maximum size of a sent frame. tungstenite copies each frame into a buffer that never shrinks.
const FRAME_BYTES: usize = 32 << 10;

/// Number of bytes that are read from the stream at a time.
const READ_BYTES: usize = 8 << 10;

/// Size of the header of a client's control frame.
const CONTROL_HEADER_BYTES: usize = 6;

/// Maximum size of the reason in a close frame (RFC 6455).
const MAX_REASON_BYTES: usize = 123;

/// Maximum size of the input that is discarded after a close frame.
const MAX_DISCARDED_BYTES: u64 = 128 << 20;

/// The connection has ended or must be dropped.
#[derive(Debug)]
pub(super) struct Ended;

/// The server's side of a WebSocket connection.
pub(super) struct Wire<S> {
    socket: WebSocketStream<Metered<S>>,
    /// The time of the next call to `check`.
    check_at: Instant,
    awaits_pong: bool,
    /// Whether the last check found an unfinished message that is still unfinished.
    has_stale_message: bool,
    /// The frame that `finish` sends.
    close_frame: Option<CloseFrame>,
}

impl<S: AsyncRead + AsyncWrite + Unpin> Wire<S> {
    /// Wraps a stream after the handshake. The receive buffer is charged to `reservation`.
    pub(super) async fn new(stream: S, max_message_bytes: usize, reservation: Reservation) -> Self {
        let config = WebSocketConfig::default()
            .read_buffer_size(READ_BYTES)
            .write_buffer_size(FRAME_BYTES)
            .max_write_buffer_size(4 * FRAME_BYTES)
            .max_frame_size(Some(max_message_bytes))
            .max_message_size(Some(max_message_bytes));
        let stream = Metered { stream, unfinished: 0, reservation };
        let socket = WebSocketStream::from_raw_socket(stream, Role::Server, Some(config)).await;
        Self {
            socket,
            check_at: Instant::now() + PING_INTERVAL,
            awaits_pong: false,
            has_stale_message: false,
            close_frame: None,
        }
    }

    /// Receives the next message. Returns `None` when `check` is due. This method is cancel safe.
    ///
    /// # Errors
    ///
    /// Returns an error if the connection has ended, a frame is invalid, or the message exceeds the size limit or the
    /// budget.
    pub(super) async fn receive(&mut self) -> Result<Option<Bytes>, Ended> {
        loop {
            let Ok(message) = timeout_at(self.check_at, self.socket.next()).await else { return Ok(None) };
            let unfinished = &mut self.socket.get_mut().unfinished;
            match message {
                Some(Ok(message @ (Message::Text(_) | Message::Binary(_)))) => {
                    (*unfinished, self.awaits_pong, self.has_stale_message) = (0, false, false);
                    self.check_at = Instant::now() + PING_INTERVAL;
                    return Ok(Some(message.into_data()));
                }
                Some(Ok(message @ (Message::Ping(_) | Message::Pong(_)))) => {
                    *unfinished = unfinished.saturating_sub(CONTROL_HEADER_BYTES + message.len());
                    self.awaits_pong &= !message.is_pong();
                }
                Some(Ok(Message::Close(_))) => {
                    // Send the close frame that tungstenite has queued in reply.
                    let _ = timeout(FRAME_TIMEOUT, self.socket.flush()).await;
                    return Err(Ended);
                }
                Some(Err(Error::Capacity(CapacityError::MessageTooLong { max_size, .. }))) => {
                    return Err(self.end(CloseCode::Size, &format!("the message exceeds {max_size} bytes")));
                }
                Some(Err(Error::Utf8(_))) => {
                    return Err(self.end(CloseCode::Invalid, "the text is not UTF-8"));
                }
                Some(Err(Error::Protocol(error))) if error != ProtocolError::ResetWithoutClosingHandshake => {
                    return Err(self.end(CloseCode::Protocol, &error.to_string()));
                }
                Some(Ok(Message::Frame(_)) | Err(_)) | None => return Err(Ended),
            }
        }
    }

    /// Checks that the client has made progress since the last check, and pings it.
    ///
    /// # Errors
    ///
    /// Returns an error if the client has not answered the last ping or has not finished its message.
    pub(super) async fn check(&mut self) -> Result<(), Ended> {
        let is_unfinished = self.socket.get_ref().unfinished > 0;
        if self.awaits_pong || (self.has_stale_message && is_unfinished) {
            return Err(Ended);
        }
        (self.awaits_pong, self.has_stale_message) = (true, is_unfinished);
        self.check_at = Instant::now() + PING_INTERVAL;
        in_time(self.socket.send(Message::Ping(Bytes::new()))).await
    }

    /// Sends text messages.
    ///
    /// # Errors
    ///
    /// Returns an error if the connection has ended or the client reads too slowly.
    pub(super) async fn send(&mut self, messages: Vec<Bytes>) -> Result<(), Ended> {
        let all = async {
            for mut message in messages {
                let mut kind = Data::Text;
                while !message.is_empty() {
                    let part = message.split_to(message.len().min(FRAME_BYTES));
                    let frame = Frame::message(part, OpCode::Data(kind), message.is_empty());
                    in_time(self.socket.feed(Message::Frame(frame))).await?;
                    kind = Data::Continue;
                }
            }
            in_time(self.socket.flush()).await
        };
        timeout(MESSAGE_TIMEOUT, all).await.unwrap_or(Err(Ended))
    }

    /// Records the code and the reason with which the server ends the connection.
    pub(super) fn end(&mut self, code: CloseCode, reason: &str) -> Ended {
        let reason = &reason[..reason.floor_char_boundary(MAX_REASON_BYTES)];
        self.close_frame = Some(CloseFrame { code, reason: reason.into() });
        Ended
    }

    /// Drops the connection after it has ended. If `end` was called, first sends a close frame.
    pub(super) async fn finish(mut self) {
        let Some(frame) = self.close_frame.take() else { return };
        let _ = in_time(async {
            self.socket.close(Some(frame)).await.map_err(io::Error::other)?;
            // Unread input would reset the connection before the client has read the frame.
            let stream = &mut self.socket.get_mut().stream;
            stream.shutdown().await?;
            tokio::io::copy(&mut stream.take(MAX_DISCARDED_BYTES), &mut tokio::io::sink()).await.map(drop)
        })
        .await;
    }
}

async fn in_time<E>(write: impl Future<Output = Result<(), E>>) -> Result<(), Ended> {
    timeout(FRAME_TIMEOUT, write).await.map_err(|_| Ended)?.map_err(|_| Ended)
}

/// A stream that charges received bytes to a budget before they form a message.
struct Metered<S> {
    stream: S,
    /// Number of bytes received since the last complete message.
    unfinished: usize,
    /// Covers the largest message so far, because tungstenite's receive buffer never shrinks.
    reservation: Reservation,
}

impl<S: AsyncRead + Unpin> AsyncRead for Metered<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let (this, before) = (&mut *self, buf.filled().len());
        ready!(Pin::new(&mut this.stream).poll_read(cx, buf))?;
        this.unfinished += buf.filled().len() - before;
        Poll::Ready(this.reservation.grow_to(this.unfinished).map_err(io::Error::other))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Metered<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
