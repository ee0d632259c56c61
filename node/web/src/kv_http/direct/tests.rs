//! Plain posts over real connections, beside the same requests to the HTTP library.

use std::cell::RefCell;
use std::net::SocketAddr;
use std::rc::Rc;

use actix::{Actor, Context, Handler, ResponseFuture};
use baton_messages::sequencer::{
    AwaitError, AwaitTx, Outcome, PostEach, PostTxs, Posted, Receipt, SubmitError,
};
use futures::FutureExt;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::sync::{Semaphore, oneshot};
use tokio::task::LocalSet;

use super::*;
use crate::kv_http::{Config, Gather, KvHttp, Metrics};
use crate::rpc::serve::{self, Limits, Listener};

const MAX_TX: usize = 20_000;

/// Refuses `full` and `away`, records each message, and replies when it has a permit.
#[derive(Clone)]
struct Sequencer {
    groups: Rc<RefCell<Vec<Vec<Tx>>>>,
    syncs: Arc<Semaphore>,
}

impl Actor for Sequencer {
    type Context = Context<Self>;
}

impl Handler<PostEach> for Sequencer {
    type Result = ResponseFuture<Vec<Result<Posted, SubmitError>>>;

    fn handle(&mut self, PostEach(posts): PostEach, _: &mut Context<Self>) -> Self::Result {
        let txs: Vec<Tx> = posts.into_iter().flat_map(|post| post.txs).collect();
        let result = |tx: &Tx| match &tx.0[..] {
            b"full" => Err(SubmitError::QueueFull { txs: 1, bytes: 2 }),
            b"away" => Err(SubmitError::NotReady("away".to_owned())),
            bytes => Ok(Posted::new(vec![Receipt::Queued(tx.hash())], Height(bytes.len() as u64))),
        };
        let results = txs.iter().map(result).collect();
        self.groups.borrow_mut().push(txs);
        Box::pin(self.syncs.clone().acquire_owned().map(|_| results))
    }
}

impl Handler<PostTxs> for Sequencer {
    type Result = Result<Posted, SubmitError>;

    fn handle(&mut self, _: PostTxs, _: &mut Context<Self>) -> Self::Result {
        panic!("single posts are gathered");
    }
}

impl Handler<AwaitTx> for Sequencer {
    type Result = Result<Outcome, AwaitError>;

    fn handle(&mut self, _: AwaitTx, _: &mut Context<Self>) -> Self::Result {
        Err(AwaitError::Unknown)
    }
}

struct Port {
    address: SocketAddr,
    sequencer: Sequencer,
    stop: Option<oneshot::Sender<()>>,
}

impl Port {
    async fn open(is_direct: bool, limits: Limits, config: Config) -> Self {
        let sequencer = Sequencer { groups: Rc::default(), syncs: Arc::new(Semaphore::new(1)) };
        let started = sequencer.clone().start();
        let api = KvHttp {
            post: started.clone().recipient(),
            gather: Some(Gather::to(started.clone().recipient())),
            await_tx: started.recipient(),
            pooled: None,
            cluster: None,
            view: None,
            admit: None,
            config: Config { max_tx_bytes: MAX_TX, ..config },
            metrics: Metrics::default(),
        };
        let listener = Listener::bind("127.0.0.1:0", limits, serve::Metrics::default()).await.unwrap();
        let (address, (router, front), (stop, stopped)) =
            (listener.local_addr(), api.served(), oneshot::channel());
        tokio::spawn(listener.serve_behind(front.filter(|_| is_direct), router, stopped.map(drop)));
        Self { address, sequencer, stop: Some(stop) }
    }

    async fn usual(is_direct: bool) -> Self {
        Self::open(is_direct, Limits::default(), Config::default()).await
    }

    async fn send(&self, bytes: &str) -> TcpStream {
        let mut stream = TcpStream::connect(self.address).await.unwrap();
        stream.set_nodelay(true).unwrap();
        stream.write_all(bytes.as_bytes()).await.unwrap();
        stream
    }

    fn txs(&self) -> Vec<Tx> {
        self.sequencer.groups.borrow().concat()
    }
}

fn post(headers: &str, body: &str) -> String {
    format!("POST /tx HTTP/1.1\r\nHost: node\r\n{headers}Content-Length: {}\r\n\r\n{body}", body.len())
}

const LAST: &str = "GET /last HTTP/1.1\r\nHost: node\r\nConnection: close\r\n\r\n";

/// All replies until the connection ends, without the values of their dates.
async fn replies(mut stream: TcpStream) -> String {
    let mut all = vec![];
    // A refusal of malformed input may end with a reset.
    let _ = stream.read_to_end(&mut all).await;
    let undated = |line: &str| match line.strip_prefix("date: ") {
        Some(date) => date.parse::<HttpDate>().map(|_| "date".to_owned()).expect("a date"),
        None => line.to_owned(),
    };
    String::from_utf8_lossy(&all).split("\r\n").map(undated).collect::<Vec<_>>().join("\n")
}

fn statuses(replies: &str) -> Vec<&str> {
    replies.split("HTTP/1.1 ").skip(1).map(|reply| &reply[..3]).collect()
}

async fn local(test: impl Future<Output = ()>) {
    LocalSet::new().run_until(test).await;
}

#[tokio::test]
async fn pipelined_posts_share_a_sync_and_keep_their_order() {
    local(async {
        let port = Port::usual(true).await;
        let mut bodies: Vec<String> = (0..100).map(|number| format!("k{number}=v")).collect();
        bodies[40] = "full".to_owned();
        let requests: String = bodies.iter().map(|body| post("", body)).collect();
        let replies = replies(port.send(&(requests + LAST)).await).await;
        let expected = [&["202"; 40][..], &["429"], &["202"; 59], &["404"]].concat();
        assert_eq!(statuses(&replies), expected);
        let txs: Vec<Tx> = bodies.into_iter().map(|body| Tx(body.into())).collect();
        assert_eq!(*port.sequencer.groups.borrow(), [txs]);
    })
    .await;
}

/// Requests that are plain, nearly plain, and malformed.
fn samples() -> Vec<String> {
    let raw =
        |headers: &str, rest: &str| format!("POST /tx HTTP/1.1\r\nHost: node\r\n{headers}\r\n\r\n{rest}");
    let many: String = (0..HEADERS).map(|number| format!("x-{number}: y\r\n")).collect();
    vec![
        post("", "a=1"),
        post("", "longer=12345"),
        post("", "full"),
        post("", "away"),
        post("", ""),
        post("", &post("", "inner=1")),
        post("", &"x".repeat(BUFFER)),
        post("CONNECTION: Keep-Alive\r\nUser-Agent: Go-http-client/1.1\r\n", "b=2"),
        post("Connection: close\r\n", "c=3"),
        post("Connection: Upgrade\r\nUpgrade: h2c\r\n", "d=4"),
        post("Content-Length: 3\r\n", "e=5"),
        post("Content-Length: 1\r\n", "f=6"),
        post("Transfer-Encoding: chunked\r\n", "3\r\ng=7\r\n0\r\n\r\n"),
        post("Transfer-Encoding : chunked\r\n", "h=8"),
        post("X: folded\r\n line\r\n", "i=9"),
        post(&many, "j=10"),
        post(&format!("X: {}\r\n", "y".repeat(BUFFER)), "k=11"),
        raw("Content-Length:   003  ", "l=1"),
        raw("Content-Length: +3", "m=1"),
        raw("Content-Length: 3, 3", "n=1"),
        raw("Content-Length: 99999999999999999999", "o=1"),
        raw("Content-Length:", ""),
        raw("X: no length", ""),
        "POST /tx HTTP/1.1\r\nHost: node\nContent-Length: 3\n\np=1".to_owned(),
        post("", "q=1").replace("/tx", "/tx?wait=accepted"),
        post("", "r=1").replace("1.1", "1.0"),
        post("", "s=1").replace("POST", "PUT"),
        format!("\r\n{}", post("", "t=1")),
    ]
}

#[tokio::test]
async fn replies_and_transactions_are_those_of_the_library() {
    local(async {
        let (samples, mut random) = (samples(), StdRng::seed_from_u64(1));
        let (direct, library) = (Port::usual(true).await, Port::usual(false).await);
        for round in 0..10 * samples.len() {
            let plain = (0..random.random_range(0..3)).map(|_| &*samples[random.random_range(0..4)]);
            let mut requests: String = plain.collect();
            requests += &samples[round % samples.len()];
            requests += &(post("", "after=1") + LAST);
            let (first, rest) = requests.split_at(random.random_range(0..requests.len()));
            let mut parted = direct.send(first).await;
            for _ in 0..3 {
                tokio::task::yield_now().await;
            }
            // The connection may have ended after the first part.
            let _ = parted.write_all(rest.as_bytes()).await;
            let expected = replies(library.send(&requests).await).await;
            assert_eq!(replies(parted).await, expected, "{requests:.500}");
            assert_eq!(direct.txs(), library.txs(), "{requests:.500}");
        }
    })
    .await;
}

#[test]
fn damaged_requests_are_never_read_past_their_end() {
    let (samples, mut random) = (samples(), StdRng::seed_from_u64(2));
    for _ in 0..20_000 {
        let mut bytes = samples[random.random_range(0..samples.len())].clone().into_bytes();
        for _ in 0..random.random_range(0..3) {
            let at = random.random_range(0..bytes.len().min(100));
            bytes[at] =
                if random.random() { random.random() } else { b"\r\n: 09"[random.random_range(0..6)] };
        }
        bytes.truncate(random.random_range(0..2 * bytes.len()));
        match next(&bytes, 10) {
            Next::Post { head, body } => assert!((1..=10).contains(&body) && head + body <= bytes.len()),
            Next::Incomplete => assert!(bytes.len() < BUFFER, "the buffer has room for the rest"),
            Next::Other => {}
        }
    }
}

#[tokio::test]
async fn the_limits_of_the_router_hold() {
    local(async {
        let config =
            Config { max_requests: 2, request_timeout: Duration::from_millis(500), ..Config::default() };
        let port = Port::open(true, Limits::default(), config).await;
        let three = ["a=1", "b=1", "c=1"].map(|body| post("", body)).concat() + LAST;
        assert_eq!(statuses(&replies(port.send(&three).await).await), ["202", "202", "429", "404"]);
        let half = post("", "a=1").replace("a=1", "a");
        assert_eq!(statuses(&replies(port.send(&half).await).await), ["408"]);
        assert_eq!(next(post("", "a=1").as_bytes(), 2), Next::Other, "the router refuses it as too large");
    })
    .await;
}

#[tokio::test]
async fn silent_and_idle_connections_are_closed() {
    local(async {
        let (long, short) = (Duration::from_secs(3_600), Duration::from_millis(50));
        let limits = Limits { first_request: short, idle: long, ..Limits::default() };
        let port = Port::open(true, limits, Config::default()).await;
        assert_eq!(replies(port.send("").await).await, "");
        assert_eq!(replies(port.send("POST /tx HTTP/1.1\r\nHo").await).await, "");

        let limits = Limits { first_request: long, idle: short, ..Limits::default() };
        let port = Port::open(true, limits, Config::default()).await;
        assert_eq!(statuses(&replies(port.send(&post("", "a=1")).await).await), ["202"]);
    })
    .await;
}

#[tokio::test]
async fn a_client_that_reads_no_replies_loses_its_connection() {
    local(async {
        let limits = Limits { idle: Duration::from_millis(200), ..Limits::default() };
        let port = Port::open(true, limits, Config::default()).await;
        let (mut stream, posts) = (port.send("").await, post("", "a=1").repeat(1_000));
        while stream.write_all(posts.as_bytes()).await.is_ok() {
            port.sequencer.groups.borrow_mut().clear();
        }
    })
    .await;
}

#[tokio::test]
async fn a_stop_answers_waiting_posts_and_closes_connections() {
    local(async {
        let mut port = Port::usual(true).await;
        let sync = port.sequencer.syncs.clone().acquire_owned().await.unwrap();
        let (idle, waiting) = (port.send("").await, port.send(&post("", "a=1").repeat(2)).await);
        while port.txs().is_empty() {
            tokio::task::yield_now().await;
        }
        port.stop.take();
        assert_eq!(replies(idle).await, "");
        drop(sync);
        let replies = replies(waiting).await;
        assert_eq!(statuses(&replies), ["202", "202"]);
        let closes: Vec<bool> =
            replies.split("HTTP/1.1 ").map(|reply| reply.contains("connection: close")).collect();
        assert_eq!(closes, [false, false, true]);
    })
    .await;
}
