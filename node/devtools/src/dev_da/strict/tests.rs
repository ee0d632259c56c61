//! Tests of Baton's poster against the strict server. Each test makes its own blocks.

use std::future::pending;
use std::net::SocketAddr;
use std::pin::pin;
use std::time::Duration;

use baton_celestia::address::Address;
use baton_celestia::endpoint::{Endpoint, Target};
use baton_celestia::key::AccountKey;
use baton_celestia::poster::{self, Poster};
use baton_celestia::probe::{self, Obstacle};
use baton_celestia::tx::{self, Decoded, Terms};
use baton_messages::da::{Blob, DaError, DaReceipt, Namespace, SubmitFailure};
use baton_messages::types::DaHeight;
use baton_ports::da::json::SubmitOptions;
use baton_ports::da::signer::{TxSigner, TxTracker, Window};
use rand::SeedableRng;
use rand::rngs::StdRng;
use serde_json::Value;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Instant, sleep, timeout};

use super::*;
use crate::dev_da::{DevDaConfig, answer, bind, make_block};

const PATIENCE: Duration = Duration::from_secs(60);
const TICK: Duration = Duration::from_millis(10);
const FUNDS_UTIA: u64 = 1_000_000;
/// A timeout height that no test reaches.
const FAR: u64 = 1 << 40;

struct Network {
    shared: Arc<ServerState>,
    address: SocketAddr,
}

impl Network {
    async fn start() -> Self {
        let config = DevDaConfig {
            listen: SocketAddr::from(([127, 0, 0, 1], 0)),
            block_time: Duration::from_secs(3600),
            balance_utia: FUNDS_UTIA,
            mode: StrictConfig {
                strict: true,
                grpc_token: Some("token".to_owned()),
                ..StrictConfig::default()
            },
            ..DevDaConfig::default()
        };
        let server = bind(config).await.unwrap();
        let network = Self { shared: server.shared.clone(), address: server.local_addr() };
        tokio::spawn(server.serve(pending()));
        network
    }

    fn mempool(&self) -> MutexGuard<'_, Mempool> {
        self.shared.strict.as_ref().unwrap().mempool()
    }

    fn poster(&self) -> Poster {
        poster(&self.address.to_string(), "token", None)
    }

    async fn call(&self, method: &str, params: Value) -> Value {
        let request = json!({ "jsonrpc": "2.0", "id": 1, "method": method, "params": params });
        let (_, reply) = answer(&self.shared, Permission::Write, request.to_string().into()).await;
        serde_json::from_str(&reply.unwrap()).unwrap()
    }

    async fn committed(&self) -> usize {
        self.call("dev.Transactions", json!([])).await.as_array().unwrap().len()
    }

    /// Makes blocks until `work` ends, and one more for whatever it has left in the mempool.
    async fn producing<T>(&self, work: impl Future<Output = T>) -> T {
        let mut work = pin!(work);
        loop {
            let ended = timeout(TICK, &mut work).await;
            make_block(&self.shared).await;
            if let Ok(output) = ended {
                return output;
            }
        }
    }

    async fn await_broadcast(&self) {
        let began = Instant::now();
        while self.mempool().waiting().count() == 0 {
            assert!(began.elapsed() < PATIENCE, "no transaction has arrived");
            sleep(TICK).await;
        }
    }
}

fn key() -> AccountKey {
    AccountKey::from_bytes(&[7; 32]).unwrap()
}

fn poster(addresses: &str, tokens: &str, granter: Option<Address>) -> Poster {
    let fee_granter_address = granter.as_ref().map(Address::to_string).unwrap_or_default();
    let options = SubmitOptions { fee_granter_address, ..SubmitOptions::default() };
    let targets = Target::list(addresses, tokens, false).unwrap();
    Poster::new(poster::Config { targets, options, granter, block_time: TICK }, key())
}

fn blobs(bytes: usize) -> [Blob; 1] {
    [Blob { namespace: Namespace::of("a"), data: vec![1; bytes].into() }]
}

fn until(height: u64) -> Window {
    Window { network: "private".to_owned(), head: DaHeight(1), timeout_height: DaHeight(height) }
}

async fn post(poster: &Poster, bytes: usize, window: Window) -> Result<DaReceipt, SubmitFailure> {
    timeout(PATIENCE, poster.post(&blobs(bytes), &window, Box::pin(pending()))).await.unwrap()
}

#[tokio::test]
async fn evictions_and_lost_replies_cost_one_fee() {
    let network = Network::start().await;
    let poster = network.poster();
    let mut paid = 0;
    for (evictions, lost_replies) in [(0, 0), (2, 0), (0, 1), (2, 3)] {
        network.call("dev.Evict", json!([evictions])).await;
        network.call("dev.LoseReplies", json!([lost_replies])).await;
        let receipt = network.producing(post(&poster, 1_000, until(FAR))).await.unwrap();
        assert_eq!(network.shared.store.blobs(receipt.height.0).unwrap().len(), 1);
        paid += receipt.fee.unwrap();
    }
    assert_eq!(network.committed().await, 4);
    assert_eq!(poster.balance("private").await, Ok(FUNDS_UTIA - paid));
}

#[tokio::test]
async fn two_processes_share_an_account_without_a_repeat() {
    let network = Network::start().await;
    let posters = [network.poster(), network.poster()];
    let posts = (1..=8).map(|bytes: usize| post(&posters[bytes % 2], bytes, until(FAR)));
    network.producing(futures::future::try_join_all(posts)).await.unwrap();
    assert_eq!(network.committed().await, 8);
}

#[tokio::test]
async fn an_expired_transaction_is_never_included() {
    let network = Network::start().await;
    let poster = network.poster();
    network.call("dev.Congest", json!([true])).await;
    let (posted, ()) = tokio::join!(post(&poster, 1, until(2)), async {
        network.await_broadcast().await;
        make_block(&network.shared).await;
    });
    let failure = posted.unwrap_err();
    assert!(failure.is_open && failure.fee.is_some(), "{failure:?}");
    network.call("dev.Congest", json!([false])).await;
    network.producing(post(&poster, 1, until(FAR))).await.unwrap();
    assert_eq!(network.committed().await, 1);
}

#[tokio::test]
async fn an_open_submission_takes_no_new_sequence() {
    let network = Network::start().await;
    let poster = network.poster();
    let mut open = pin!(post(&poster, 1, until(40)));
    futures::future::select(&mut open, pin!(network.await_broadcast())).await;
    network.call("dev.Evict", json!([1])).await;
    make_block(&network.shared).await;
    let rival = Decoded::new(&tx::sign(&key(), "private", number(), terms(), &blobs(2)).bytes).unwrap();
    network.mempool().admit_signed(&rival, 500, 2).unwrap();
    assert!(network.producing(open).await.unwrap_err().is_open);
    assert_eq!(network.committed().await, 1);
}

#[tokio::test]
async fn a_deadline_leaves_a_broadcast_open() {
    let network = Network::start().await;
    let posted = network.poster().post(&blobs(1), &until(2), Box::pin(network.await_broadcast())).await;
    assert!(posted.unwrap_err().is_open);
    make_block(&network.shared).await;
    assert_eq!(network.committed().await, 1);
}

#[tokio::test]
async fn a_transaction_is_followed_after_its_call_has_ended() {
    let network = Network::start().await;
    let poster = network.poster();
    let posted = poster.post(&blobs(1), &until(FAR), Box::pin(network.await_broadcast())).await;
    let fee = posted.unwrap_err().fee.unwrap();
    assert_eq!([poster.tx_id(&blobs(2), DaHeight(FAR)), poster.tx_id(&blobs(1), DaHeight(9))], [None; 2]);
    let id = poster.tx_id(&blobs(1), DaHeight(FAR)).unwrap();
    assert_eq!((poster.tx_height("private", id).await, poster.take_fees("private").await), (None, 0));
    make_block(&network.shared).await;
    let height = DaHeight(network.shared.store.height());
    assert_eq!(network.poster().tx_height("private", id).await, Some(height));
    assert_eq!([poster.take_fees("private").await, poster.take_fees("private").await], [fee, 0]);
    let receipt = network.producing(post(&poster, 2, until(FAR))).await.unwrap();
    assert_eq!(Some(poster.take_fees("private").await), receipt.fee);
}

#[tokio::test]
async fn a_probe_finds_the_limits_and_costs_nothing() {
    let network = Network::start().await;
    let node = Endpoint::new(Target::list(&network.address.to_string(), "token", false).unwrap().remove(0));
    let mut random = StdRng::seed_from_u64(1);
    let usual = SubmitOptions::default();
    let cheap = SubmitOptions { gas_price: 0.001, is_gas_price_set: true, ..SubmitOptions::default() };
    assert_eq!(probe::broadcast(&node, "private", &usual, 100_000, &mut random).await, Ok(()));
    let priced = probe::broadcast(&node, "private", &cheap, 1, &mut random).await;
    assert!(matches!(priced, Err(Obstacle::Price { .. })), "{priced:?}");
    let sized = probe::broadcast(&node, "private", &usual, 8 << 20, &mut random).await;
    assert!(matches!(sized, Err(Obstacle::Size(_))), "{sized:?}");
    make_block(&network.shared).await;
    assert_eq!(network.committed().await, 0);
}

#[tokio::test]
async fn silent_refusing_and_stuck_endpoints_are_passed_over() {
    let network = Network::start().await;
    let stuck = Network::start().await;
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let addresses = [silent.local_addr().unwrap(), network.address, stuck.address, network.address];
    let poster = poster(&addresses.map(|address| address.to_string()).join(","), ",wrong,token,token", None);
    assert!(!poster.post(&blobs(1), &until(FAR), Box::pin(sleep(TICK))).await.unwrap_err().is_open);
    drop(silent);
    network.producing(post(&poster, 1, until(FAR))).await.unwrap();
    stuck.await_broadcast().await;
    assert_eq!(network.committed().await, 1);
}

#[tokio::test]
async fn a_submission_that_was_never_sent_is_settled() {
    let network = Network::start().await;
    for (token, bytes, window, text) in [
        ("wrong", 1, until(FAR), "grpc_auth_token"),
        ("token", 1, Window { network: "mocha".to_owned(), ..until(FAR) }, "on the network \"private\""),
        ("token", 1, Window { head: DaHeight(9), ..until(FAR) }, "at height 1 of 9"),
        ("token", 1, until(0), "no broadcast"),
        ("token", 8 << 20, until(FAR), "too big"),
    ] {
        let failure =
            post(&poster(&network.address.to_string(), token, None), bytes, window).await.unwrap_err();
        assert!(!failure.is_open && failure.to_string().contains(text), "{text}: {failure:?}");
    }
    let largest = baton_ports::da_cost::MAX_CELESTIA_BLOB_BYTES;
    network.producing(post(&network.poster(), largest, until(FAR))).await.unwrap();
    assert_eq!(network.committed().await, 1);
}

#[tokio::test]
async fn a_stale_connection_is_not_used_again() {
    let stuck = Network::start().await;
    let network = Network::start().await;
    for _ in 0..8 {
        make_block(&network.shared).await;
    }
    let balancer = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let poster = poster(&balancer.local_addr().unwrap().to_string(), "token", None);
    let mut backend = stuck.address;
    let sound = network.address;
    // Only the first connection reaches the stuck node.
    tokio::spawn(async move {
        while let Ok((mut client, _)) = balancer.accept().await {
            let mut server = TcpStream::connect(std::mem::replace(&mut backend, sound)).await.unwrap();
            tokio::spawn(async move { tokio::io::copy_bidirectional(&mut client, &mut server).await });
        }
    });
    let window = Window { head: DaHeight(9), ..until(FAR) };
    let failure = post(&poster, 1, window.clone()).await.unwrap_err();
    assert!(!failure.is_open && failure.to_string().contains("at height 1 of 9"), "{failure:?}");
    network.producing(post(&poster, 1, window)).await.unwrap();
    assert_eq!(stuck.mempool().waiting().count(), 0);
}

#[tokio::test]
async fn a_lagging_node_reports_no_balance() {
    let network = Network::start().await;
    let poster = network.poster();
    for (head, is_current) in [(5, true), (6, false), (1, true)] {
        poster.observe_head(DaHeight(head));
        assert_eq!(poster.balance("private").await.is_ok(), is_current, "{head}");
    }
}

#[tokio::test]
async fn the_grant_and_the_granter_both_limit_the_funds() {
    let network = Network::start().await;
    let granter = Address::of(b"granter");
    let poster = poster(&network.address.to_string(), "token", Some(granter.clone()));
    let empty = format!("the granter {granter} ");
    for (grant, balance, funds, blamed) in
        [(None, 900, 0, "fee grant"), (Some(5), 900, 5, "fee grant"), (Some(800), 7, 7, empty.as_str())]
    {
        network.call("dev.SetGrant", json!([granter.to_string(), key().address().to_string(), grant])).await;
        network.call("dev.SetBalance", json!([granter.to_string(), balance])).await;
        assert_eq!(poster.balance("private").await, Ok(funds));
        let failure = post(&poster, 1, until(FAR)).await.unwrap_err();
        assert!(!failure.is_open && matches!(failure.error, DaError::Rejected(_)), "{failure:?}");
        assert_eq!(failure.error.reason(), "insufficient_funds");
        for text in [failure.error.to_string(), poster.funds("private").await.unwrap().to_string()] {
            assert!(text.contains(blamed), "{text}");
        }
    }
    network.call("dev.SetBalance", json!([granter.to_string(), 900])).await;
    let fee = network.producing(post(&poster, 1, until(FAR))).await.unwrap().fee.unwrap();
    assert_eq!(poster.balance("private").await, Ok(800 - fee));
    assert_eq!(network.poster().balance("private").await, Ok(FUNDS_UTIA));
}

const fn terms() -> Terms {
    Terms { sequence: 0, gas: 100_000, fee_utia: 400, granter: None, timeout_height: 5 }
}

fn number() -> u64 {
    Mempool::new(FUNDS_UTIA).account(&key().address().to_string()).unwrap().account_number
}

#[test]
fn the_server_checks_signature_sequence_fee_and_timeout() {
    let mut mempool = Mempool::new(FUNDS_UTIA);
    for (chain, account, terms, code) in [
        ("mocha", number(), terms(), 4),
        ("private", number() + 1, terms(), 4),
        ("private", number(), Terms { sequence: 1, ..terms() }, 32),
        ("private", number(), Terms { fee_utia: 399, ..terms() }, 13),
        ("private", number(), Terms { fee_utia: u64::MAX, ..terms() }, 5),
        ("private", number(), Terms { gas: 1, ..terms() }, 11),
        ("private", number(), Terms { gas: u64::MAX, ..terms() }, 13),
        ("private", number(), Terms { timeout_height: 4, ..terms() }, 30),
        ("private", number(), terms(), 0),
        ("private", number(), terms(), 32),
        ("private", number(), Terms { sequence: 1, ..terms() }, 0),
    ] {
        let tx = Decoded::new(&tx::sign(&key(), chain, account, terms, &blobs(1)).bytes).unwrap();
        assert_eq!(
            mempool.admit_signed(&tx, 500, 5).err().unwrap_or_default().code,
            code,
            "{chain} {:?}",
            tx.terms
        );
    }
}
