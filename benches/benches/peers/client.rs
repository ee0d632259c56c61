//! A minimal HTTP client with low CPU overhead.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use serde_json::Value;

/// Timeout for each read and write.
const IO_TIMEOUT: Duration = Duration::from_secs(60);

pub struct Connection(BufReader<TcpStream>);

impl Connection {
    pub fn to(address: &str) -> io::Result<Self> {
        let stream = TcpStream::connect(address)?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(IO_TIMEOUT))?;
        stream.set_write_timeout(Some(IO_TIMEOUT))?;
        Ok(Self(BufReader::new(stream)))
    }

    /// Sends a request and returns the response's status and body.
    pub fn exchange(&mut self, request: &[u8]) -> io::Result<(u16, Vec<u8>)> {
        self.0.get_mut().write_all(request)?;
        let mut head = vec![];
        while !head.ends_with(b"\r\n\r\n") {
            if self.0.read_until(b'\n', &mut head)? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        let Head { status, body, chunked, .. } = Head::of(&head).ok_or(io::ErrorKind::InvalidData)?;
        if chunked {
            return Ok((status, self.read_chunks()?));
        }
        let mut body = vec![0; body];
        self.0.read_exact(&mut body)?;
        Ok((status, body))
    }

    /// Reads a chunked body without trailers.
    fn read_chunks(&mut self) -> io::Result<Vec<u8>> {
        let mut body = vec![];
        loop {
            let mut line = String::new();
            self.0.read_line(&mut line)?;
            let size = u64::from_str_radix(line.trim(), 16).map_err(io::Error::other)?;
            self.0.by_ref().take(size).read_to_end(&mut body)?;
            self.0.read_exact(&mut [0; 2])?;
            if size == 0 {
                return Ok(body);
            }
        }
    }

    /// Calls a method of ev-node's `StoreService`. Returns `Null` on failure.
    pub fn call(&mut self, method: &str, body: &str) -> Value {
        self.call_service("StoreService", method, body)
    }

    /// Calls a method of one of ev-node's services. Returns `Null` on failure.
    pub fn call_service(&mut self, service: &str, method: &str, body: &str) -> Value {
        let request = format!(
            "POST /evnode.v1.{service}/{method} HTTP/1.1\r\nHost: localhost\r\n\
             Content-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        );
        let reply = self.exchange(request.as_bytes());
        reply.ok().and_then(|(_, body)| serde_json::from_slice(&body).ok()).unwrap_or_default()
    }
}

/// The parsed head of an HTTP request or response.
pub struct Head {
    /// The status code. Zero in a request.
    pub status: u16,
    bytes: usize,
    body: usize,
    chunked: bool,
}

impl Head {
    fn of(message: &[u8]) -> Option<Self> {
        let mut head = Self { status: 0, bytes: 0, body: 0, chunked: false };
        for line in message.split_inclusive(|byte| *byte == b'\n') {
            head.bytes += line.len();
            if line == b"\r\n" {
                return Some(head);
            } else if let Some(rest) = line.strip_prefix(b"HTTP/1.1 ") {
                head.status = str::from_utf8(rest.get(..3)?).ok()?.parse().ok()?;
            } else if line.eq_ignore_ascii_case(b"transfer-encoding: chunked\r\n") {
                head.chunked = true;
            } else if let Some((name, value)) = line.split_at_checked(15)
                && name.eq_ignore_ascii_case(b"content-length:")
            {
                head.body = str::from_utf8(value.trim_ascii()).ok()?.parse().ok()?;
            }
        }
        None
    }

    /// Reads one whole message into `buffer`. The connection must not use pipelining.
    pub async fn read(from: &mut tokio::net::TcpStream, buffer: &mut Vec<u8>) -> io::Result<Self> {
        buffer.clear();
        buffer.reserve(4096);
        while tokio::io::AsyncReadExt::read_buf(from, buffer).await? > 0 {
            if let Some(head) = Self::of(buffer).filter(|head| buffer.len() >= head.bytes + head.body) {
                return Ok(head);
            }
        }
        Err(io::ErrorKind::UnexpectedEof.into())
    }
}

/// Sends a GET request and returns the response body, or an empty string on failure.
pub fn get(address: &str, path: &str) -> String {
    let request = format!("GET {path} HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n");
    let reply = Connection::to(address).and_then(|mut to| to.exchange(request.as_bytes()));
    reply.map(|(_, body)| String::from_utf8_lossy(&body).into_owned()).unwrap_or_default()
}

/// Like [`get`], but parses the body as JSON. Returns `Null` on failure.
pub fn json(address: &str, path: &str) -> Value {
    serde_json::from_str(&get(address, path)).unwrap_or_default()
}

/// Counters of a node's key-value app.
#[derive(Clone, Copy, Debug, Default)]
pub struct Stats {
    /// Executed transactions.
    pub executed: u64,
    pub blocks: u64,
}

pub fn stats(address: &str) -> Stats {
    let json = json(address, "/stats");
    let of = |name: &str| json[name].as_u64().unwrap_or_default();
    Stats { executed: of("executed_txs"), blocks: of("blocks_produced") }
}
