//! Tests of `POST /tx` over TCP connections: pipelining, timeouts and shutdown.

use std::cell::RefCell;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, Context, Handler, ResponseFuture};
use baton_messages::sequencer::{
    AwaitError, AwaitTx, Outcome, PostEach, PostTxs, Posted, Receipt, SubmitError,
};
use baton_messages::types::{Height, Tx};
use futures::FutureExt;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::{Semaphore, oneshot};
use tokio::task::LocalSet;

use super::{Config, KvHttp, Metrics, PostBatcher};
use crate::da_limit::Meter;
use crate::rpc::serve::{self, Limits, Listener};

/// A fake sequencer that records all transactions. It replies with `QueueFull` if a transaction's content is
/// `full`.
#[derive(Clone)]
struct Sequencer {
    received: Rc<RefCell<Vec<Tx>>>,
    /// A semaphore with one permit, which each reply needs. A test delays the replies by holding the permit.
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
            bytes => Ok(Posted::new(vec![Receipt::Queued(tx.hash())], Height(bytes.len() as u64))),
        };
        let results = txs.iter().map(result).collect();
        self.received.borrow_mut().extend(txs);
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
    async fn open(limits: Limits, config: Config) -> Self {
        let sequencer = Sequencer { received: Rc::default(), syncs: Arc::new(Semaphore::new(1)) };
        let started = sequencer.clone().start();
        let api = KvHttp {
            post: started.clone().recipient(),
            gather: Some(PostBatcher::to(started.clone().recipient())),
            await_tx: started.recipient(),
            cluster: None,
            view: None,
            admit: None,
            reads: baton_ports::barrier::Reads::default(),
            config,
            metrics: Metrics::default(),
        };
        let listener = Listener::bind("127.0.0.1:0", limits, serve::Metrics::default()).await.unwrap();
        let address = listener.local_addr();
        let (stop, stopped) = oneshot::channel::<()>();
        tokio::spawn(listener.with_half_close().serve(api.router(Meter::default()), stopped.map(drop)));
        Self { address, sequencer, stop: Some(stop) }
    }

    async fn usual() -> Self {
        Self::open(Limits::default(), Config::default()).await
    }

    async fn send(&self, bytes: &str) -> TcpStream {
        let mut stream = TcpStream::connect(self.address).await.unwrap();
        stream.set_nodelay(true).unwrap();
        stream.write_all(bytes.as_bytes()).await.unwrap();
        stream
    }

    fn txs(&self) -> Vec<Tx> {
        self.sequencer.received.borrow().clone()
    }
}

fn post(body: &str) -> String {
    format!("POST /tx HTTP/1.1\r\nHost: node\r\nContent-Length: {}\r\n\r\n{body}", body.len())
}

/// A request that returns 404 and closes the connection.
const LAST: &str = "GET /last HTTP/1.1\r\nHost: node\r\nConnection: close\r\n\r\n";

/// Reads all responses until the server closes the connection.
async fn replies(mut stream: TcpStream) -> String {
    let mut all = vec![];
    // Ignore a read error, because the server may close the connection with a reset.
    let _ = stream.read_to_end(&mut all).await;
    String::from_utf8_lossy(&all).into_owned()
}

fn statuses(replies: &str) -> Vec<&str> {
    replies.split("HTTP/1.1 ").skip(1).map(|reply| &reply[..3]).collect()
}

async fn local(test: impl Future<Output = ()>) {
    LocalSet::new().run_until(test).await;
}

#[tokio::test]
async fn pipelined_posts_are_accepted_and_answered_in_order() {
    local(async {
        let port = Port::usual().await;
        let mut bodies: Vec<String> = (0..100).map(|number| format!("k{number}=v")).collect();
        bodies[40] = "full".to_owned();
        let requests: String = bodies.iter().map(|body| post(body)).collect();
        let replies = replies(port.send(&(requests + LAST)).await).await;
        let expected = [&["202"; 40][..], &["429"], &["202"; 59], &["404"]].concat();
        assert_eq!(statuses(&replies), expected);
        let txs: Vec<Tx> = bodies.into_iter().map(|body| Tx(body.into())).collect();
        assert_eq!(port.txs(), txs);
    })
    .await;
}

#[tokio::test]
async fn posts_are_answered_after_the_client_stops_sending() {
    local(async {
        let port = Port::usual().await;
        let mut stream = port.send(&(post("a=1") + &post("b=2"))).await;
        stream.shutdown().await.unwrap();
        assert_eq!(statuses(&replies(stream).await), ["202", "202"]);
        assert_eq!(port.txs().len(), 2);
    })
    .await;
}

#[tokio::test]
async fn an_incomplete_body_gets_408() {
    local(async {
        let config = Config { request_timeout: Duration::from_millis(100), ..Config::default() };
        let port = Port::open(Limits::default(), config).await;
        let half = post("a=1").replace("a=1", "a");
        assert_eq!(statuses(&replies(port.send(&half).await).await), ["408"]);
        assert!(port.txs().is_empty());
    })
    .await;
}

#[tokio::test]
async fn silent_and_idle_connections_are_closed() {
    local(async {
        let (long, short) = (Duration::from_secs(3_600), Duration::from_millis(50));
        let limits = Limits { first_request: short, idle: long, ..Limits::default() };
        let port = Port::open(limits, Config::default()).await;
        assert_eq!(replies(port.send("").await).await, "");
        assert_eq!(replies(port.send("POST /tx HTTP/1.1\r\nHo").await).await, "");

        let limits = Limits { first_request: long, idle: short, ..Limits::default() };
        let port = Port::open(limits, Config::default()).await;
        assert_eq!(statuses(&replies(port.send(&post("a=1")).await).await), ["202"]);
    })
    .await;
}

#[tokio::test]
async fn a_client_that_reads_no_replies_loses_its_connection() {
    local(async {
        let limits = Limits { idle: Duration::from_millis(200), ..Limits::default() };
        let port = Port::open(limits, Config::default()).await;
        let (mut stream, posts) = (port.send("").await, post("a=1").repeat(1_000));
        while stream.write_all(posts.as_bytes()).await.is_ok() {
            port.sequencer.received.borrow_mut().clear();
        }
    })
    .await;
}

#[tokio::test]
async fn a_stop_answers_waiting_posts_and_closes_connections() {
    local(async {
        let mut port = Port::usual().await;
        let sync = port.sequencer.syncs.clone().acquire_owned().await.unwrap();
        let (idle, waiting) = (port.send("").await, port.send(&post("a=1").repeat(2)).await);
        while port.txs().is_empty() {
            tokio::task::yield_now().await;
        }
        port.stop.take();
        assert_eq!(replies(idle).await, "");
        drop(sync);
        assert_eq!(statuses(&replies(waiting).await), ["202"]);
        assert_eq!(port.txs().len(), 1, "the second pipelined post is neither answered nor queued");
    })
    .await;
}
