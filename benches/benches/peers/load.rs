//! The load generator. One thread drives all connections. Each request is built once. Only the keys and
//! values of its transactions are rewritten for each post.

use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::runtime::{Builder, Runtime};
use tokio::task::JoinSet;

use crate::client::{self, Connection, Head};
use crate::process::until;

/// The number of the next transaction. It makes every transaction of a run unique.
static NEXT: AtomicU64 = AtomicU64::new(0);
/// The distance between the keys of consecutive transactions. It is a large prime, so the transactions are
/// scattered across the key space and still reach every key.
const STRIDE: u64 = 1_234_577;
/// Backoff of a connection after a refused request.
const REFUSED_PAUSE: Duration = Duration::from_millis(20);

/// The shape of the load.
#[derive(Clone, Copy)]
pub struct Load {
    pub connections: usize,
    /// Transactions per request.
    pub txs_per_request: u64,
    /// Number of distinct keys.
    pub keys: u64,
    /// Size of a transaction, in bytes.
    pub bytes: usize,
}

impl Load {
    pub const SINGLE: Self = Self { connections: 128, txs_per_request: 1, keys: 1_000, bytes: 100 };
    pub const BATCHES: Self = Self { connections: 16, txs_per_request: 1_000, ..Self::SINGLE };

    /// Posts to all addresses as fast as they reply. Returns the number of accepted transactions.
    pub fn flood(self, addresses: &[String], time: Duration) -> u64 {
        let end = Instant::now() + time;
        runtime().block_on(async {
            let mut connections = JoinSet::new();
            for address in addresses.iter().cloned().cycle().take(self.connections) {
                connections.spawn(async move {
                    let mut accepted = 0;
                    let posting = async {
                        while self.post(&address, &mut accepted).await.is_err() {
                            tokio::time::sleep(REFUSED_PAUSE).await;
                        }
                    };
                    let _ = tokio::time::timeout_at(end.into(), posting).await;
                    accepted
                });
            }
            connections.join_all().await.into_iter().sum()
        })
    }

    /// Posts until the connection breaks.
    async fn post(self, address: &str, accepted: &mut u64) -> io::Result<()> {
        let mut stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        let (mut request, mut reply) = (Request::new(self), vec![]);
        loop {
            stream.write_all(request.renewed()).await?;
            match Head::read(&mut stream, &mut reply).await?.status {
                200..300 => *accepted += self.txs_per_request,
                _ => tokio::time::sleep(REFUSED_PAUSE).await,
            }
        }
    }

    /// Posts requests at a fixed interval, `every`, until `time` has passed.
    pub fn pace(self, address: &str, every: Duration, time: Duration) {
        let (mut post, began) = (self.poster(address), Instant::now());
        for due in (1..).map(|turn| every * turn).take_while(|due| *due <= time) {
            post();
            std::thread::sleep(due.saturating_sub(began.elapsed()));
        }
    }

    /// Posts `count` transactions, with at most `depth` pending at a time. Returns once all are executed.
    pub fn feed(self, address: &str, count: u64, depth: u64) {
        let (mut post, before, mut executed) = (self.poster(address), client::stats(address).executed, 0);
        let mut reach = |wanted: u64| {
            until("executed transactions", || {
                if executed < wanted {
                    executed = client::stats(address).executed.saturating_sub(before);
                }
                executed >= wanted
            });
        };
        for request in 1..=count.div_ceil(self.txs_per_request) {
            reach((request * self.txs_per_request).saturating_sub(depth));
            post();
        }
        reach(count);
    }

    /// Returns a closure that posts one request and retries until it is accepted.
    fn poster(self, address: &str) -> impl FnMut() + use<> {
        let (mut to, mut request) = (Connection::to(address).expect("the node listens"), Request::new(self));
        move || {
            let request = request.renewed();
            until("room in the queue", || to.exchange(request).expect("the node replies").0 / 100 == 2);
        }
    }
}

/// Creates a single-threaded runtime.
pub fn runtime() -> Runtime {
    Builder::new_current_thread().enable_all().build().expect("the system has file descriptors")
}

struct Request {
    load: Load,
    bytes: Vec<u8>,
    body_at: usize,
}

impl Request {
    fn new(load: Load) -> Self {
        let tx = format!("{:.<1$}", "k00000000=000000000000", load.bytes);
        let body =
            vec![tx; usize::try_from(load.txs_per_request).expect("a request fits into memory")].join("\n");
        let path = if load.txs_per_request == 1 { "/tx" } else { "/tx/batch" };
        let head =
            format!("POST {path} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {}\r\n\r\n", body.len());
        Self { load, body_at: head.len(), bytes: [head, body].concat().into_bytes() }
    }

    /// Fills in the next transactions and returns the request's bytes.
    fn renewed(&mut self) -> &[u8] {
        let first = NEXT.fetch_add(self.load.txs_per_request, Ordering::Relaxed);
        for (number, tx) in (first..).zip(self.bytes[self.body_at..].chunks_mut(self.load.bytes + 1)) {
            write_digits(&mut tx[1..9], number * STRIDE % self.load.keys);
            write_digits(&mut tx[10..22], number);
        }
        &self.bytes
    }
}

/// Writes a number with leading zeros.
fn write_digits(into: &mut [u8], mut number: u64) {
    for digit in into.iter_mut().rev() {
        *digit = b'0' + u8::try_from(number % 10).expect("one digit");
        number /= 10;
    }
}
