//! Plain `POST /tx` requests, answered straight from the socket.
//!
//! The HTTP library and the router cost more than accepting a transaction, and they read a pipelined request only after
//! the reply to the one before. Here all posts of one read share a sync and a write. At the first request of any other
//! form the library takes the connection over, with the bytes that were read: it alone handles slow clients, large
//! bodies and malformed requests (`docs/adr/0025-direct-posts.md`).

use std::io::Write;
use std::mem::MaybeUninit;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use axum::response::Response;
use baton_messages::types::{Height, Tx};
use bytes::{Buf, Bytes, BytesMut};
use futures::future::{BoxFuture, OptionFuture, join_all};
use httpdate::HttpDate;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout};

use super::answer::{ACCEPTED, PLAIN, SINCE};
use super::{Admitted, Api};
use crate::rpc::serve::{Front, Pace};

/// Most bytes of one request, and of the requests of one read.
const BUFFER: usize = 16 << 10;
/// Most headers of a plain request.
const HEADERS: usize = 32;
/// A request whose rest takes longer to arrive goes to the library, which has the limits for slow clients.
const REST_WITHIN: Duration = Duration::from_millis(250);

/// What the unread bytes of a connection begin with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Next {
    /// A plain post: its head and its body have so many bytes.
    Post {
        head: usize,
        body: usize,
    },
    /// Nothing, or a part of what may be a plain post.
    Incomplete,
    Other,
}

/// Whatever could change the framing of a request or the life of its connection makes it `Other`.
fn next(bytes: &[u8], max_tx_bytes: usize) -> Next {
    const LINE: &[u8] = b"POST /tx HTTP/1.1\r\n";
    if !bytes.starts_with(LINE) {
        return if LINE.starts_with(bytes) { Next::Incomplete } else { Next::Other };
    }
    let mut headers = [const { MaybeUninit::uninit() }; HEADERS];
    let mut request = httparse::Request::new(&mut []);
    let head = match request.parse_with_uninit_headers(bytes, &mut headers) {
        Ok(httparse::Status::Complete(head)) => head,
        Ok(httparse::Status::Partial) if bytes.len() < BUFFER => return Next::Incomplete,
        Ok(httparse::Status::Partial) | Err(_) => return Next::Other,
    };
    let mut length = None;
    for header in request.headers {
        let is = |name: &str| header.name.eq_ignore_ascii_case(name);
        let is_plain = match () {
            () if is("content-length") => length.replace(header.value).is_none(),
            () if is("connection") => header.value.eq_ignore_ascii_case(b"keep-alive"),
            () => !["transfer-encoding", "expect", "upgrade"].into_iter().any(is),
        };
        if !is_plain {
            return Next::Other;
        }
    }
    let digits = length.filter(|digits| digits.iter().all(u8::is_ascii_digit));
    match digits.and_then(|digits| str::from_utf8(digits).ok()?.parse::<usize>().ok()) {
        Some(body) if body == 0 || body > max_tx_bytes.min(BUFFER.saturating_sub(head)) => Next::Other,
        Some(body) if head + body > bytes.len() => Next::Incomplete,
        Some(body) => Next::Post { head, body },
        None => Next::Other,
    }
}

/// The replies of one write.
#[derive(Default)]
struct Replies {
    bytes: Vec<u8>,
    /// The last reply to an accepted post: it changes with each block and each second.
    accepted: (Option<(Height, HttpDate)>, Vec<u8>),
}

impl Replies {
    async fn add(&mut self, reply: Result<Height, Response>, date: HttpDate) {
        const WRITTEN: &str = "a vector takes every byte";
        let Self { bytes, accepted: (key, accepted) } = self;
        match reply {
            Ok(since) => {
                if key.replace((since, date)) != Some((since, date)) {
                    accepted.clear();
                    let length = ACCEPTED.len();
                    write!(
                        accepted,
                        "HTTP/1.1 202 Accepted\r\ncontent-type: {PLAIN}\r\n{SINCE}: {since}\r\n\
                         content-length: {length}\r\ndate: {date}\r\n\r\n{ACCEPTED}"
                    )
                    .expect(WRITTEN);
                }
                bytes.extend_from_slice(accepted);
            }
            Err(refusal) => {
                let (head, body) = refusal.into_parts();
                let body = axum::body::to_bytes(body, usize::MAX).await.unwrap_or_default();
                write!(bytes, "HTTP/1.1 {}\r\n", head.status).expect(WRITTEN);
                for (name, value) in &head.headers {
                    bytes.extend([name.as_str().as_bytes(), b": ", value.as_bytes(), b"\r\n"].concat());
                }
                write!(bytes, "content-length: {}\r\ndate: {date}\r\n\r\n", body.len()).expect(WRITTEN);
                bytes.extend_from_slice(&body);
            }
        }
    }

    /// Announces in the reply that begins at this offset that the connection ends.
    fn close_with(&mut self, reply: usize) {
        let line = memchr::memchr(b'\n', &self.bytes[reply..]).map_or(0, |end| end + 1);
        self.bytes.splice(reply + line..reply + line, *b"connection: close\r\n");
    }
}

/// Answers plain posts in front of the router of the same API.
pub(super) struct Direct(pub(super) Arc<Api>);

impl Direct {
    async fn post(&self, tx: Tx) -> Result<Height, Response> {
        let api = Admitted::to(&self.0)?;
        Ok(api.accept(vec![tx], None).await?.since)
    }

    /// Accepts posts in their order, and adds a reply for each. Returns where the last one begins.
    async fn answer(&self, txs: &mut Vec<Tx>, replies: &mut Replies) -> usize {
        #[allow(clippy::disallowed_methods, reason = "the HTTP server is no part of the simulation")]
        let today = || HttpDate::from(SystemTime::now());
        let mut last = 0;
        if let [_] = txs[..] {
            let reply = self.post(txs.remove(0)).await;
            replies.add(reply, today()).await;
        } else {
            let (all, date) = (join_all(txs.drain(..).map(|tx| self.post(tx))).await, today());
            for reply in all {
                last = replies.bytes.len();
                replies.add(reply, date).await;
            }
        }
        last
    }

    async fn converse(
        &self,
        stream: &mut TcpStream,
        pace: &Arc<Pace>,
        mut stopping: watch::Receiver<bool>,
    ) -> Option<Bytes> {
        let (mut unread, mut txs, mut replies) = (BytesMut::new(), vec![], Replies::default());
        let is_stopping = stopping.clone();
        // Both outlive a request: registering them again for each would cost more than parsing it.
        let (stopped, idle) = (stopping.changed(), sleep_until(pace.due()));
        tokio::pin!(stopped, idle);
        let mut incomplete_since = None;
        loop {
            let following = loop {
                match next(&unread, self.0.config.max_tx_bytes) {
                    Next::Post { head, body } => {
                        // Copied: a slice would keep the whole buffer in memory as long as its transaction.
                        txs.push(Tx(Bytes::copy_from_slice(&unread[head..head + body])));
                        unread.advance(head + body);
                    }
                    other => break other,
                }
            };
            if !txs.is_empty() {
                let busy = pace.begin();
                let last = self.answer(&mut txs, &mut replies).await;
                drop(busy);
                let is_last = *is_stopping.borrow();
                if is_last {
                    replies.close_with(last);
                }
                send(stream, &replies.bytes, pace).await.filter(|()| !is_last)?;
                replies.bytes.clear();
                replies.bytes.shrink_to(BUFFER);
                incomplete_since = None;
                if pace.due() < idle.deadline() {
                    idle.as_mut().reset(pace.due());
                }
            }
            if following == Next::Other {
                return Some(unread.freeze());
            }
            let since = (!unread.is_empty()).then(|| *incomplete_since.get_or_insert_with(Instant::now));
            let late = OptionFuture::from(since.map(|since| sleep_until(since + REST_WITHIN)));
            unread.reserve(BUFFER - unread.len());
            let is_over = tokio::select! {
                biased;
                read = stream.read_buf(&mut unread) => read.ok()? == 0,
                Some(()) = late => return Some(unread.freeze()),
                _ = &mut stopped => return Some(unread.freeze()),
                () = &mut idle => {
                    idle.as_mut().reset(pace.due());
                    pace.is_over()
                }
            };
            if is_over {
                return (!unread.is_empty()).then(|| unread.freeze());
            }
        }
    }
}

/// Writes replies; `None` when the client has gone, or does not read them.
async fn send(stream: &mut TcpStream, replies: &[u8], pace: &Pace) -> Option<()> {
    let rest = &replies[stream.try_write(replies).unwrap_or(0)..];
    match rest.is_empty() {
        true => Some(()),
        false => timeout(pace.due().duration_since(Instant::now()), stream.write_all(rest)).await.ok()?.ok(),
    }
}

impl Front for Direct {
    fn serve<'a>(
        &'a self,
        stream: &'a mut TcpStream,
        pace: &'a Arc<Pace>,
        stopping: watch::Receiver<bool>,
    ) -> BoxFuture<'a, Option<Bytes>> {
        Box::pin(self.converse(stream, pace, stopping))
    }
}

#[cfg(test)]
mod tests;
