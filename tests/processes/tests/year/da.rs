//! A DA network: a `baton da` server, and the relay through which the nodes reach it.
//!
//! Closing the relay takes DA away from the nodes, while the network makes blocks and the checks still read it. All
//! strict servers have one network id, so a chain alternates between a strict and a lenient server when it moves.

use std::cell::{Cell, RefCell};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use serde_json::json;
use sim::process::{Child, Eth, PATIENCE, baton};
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::hosts::{Host, Network, POLL_INTERVAL, Port, Role};
use crate::shell::Shell;

pub const DA_BLOCK_TIME: Duration = Duration::from_millis(500);
/// The account that pays for the members' own accounts.
pub const TREASURY: &str = "celestia1zzzzzzzzzzzzzzzzzzzzzzzzzzzzzzzz8m0p4r";
const FUNDS_UTIA: u64 = 1_000_000_000_000;
/// The first host number of DA machines. Each network takes two.
const FIRST_HOST: u8 = 100;

pub struct Da {
    /// The number of networks that the chain has used before this one.
    pub number: u8,
    /// Whether the server has Celestia's rules. Only such a server accepts signed transactions.
    pub is_strict: bool,
    /// The address for nodes.
    pub address: SocketAddr,
    /// A client that bypasses the relay.
    pub client: Eth,
    pub scanned_height: Cell<u64>,
    has_funds: Cell<bool>,
    server: RefCell<Option<Child>>,
    relay: RefCell<JoinSet<()>>,
}

impl Da {
    pub async fn start(sh: &Shell, network: &Network, number: u8, is_strict: bool) -> Self {
        let [address, server] = [0, 1].map(|offset| {
            network.address(Host { number: FIRST_HOST + 2 * number + offset, role: Role::Full }, Port::Da)
        });
        let da = Self {
            number,
            is_strict,
            address,
            client: Eth::at(server),
            scanned_height: Cell::new(0),
            has_funds: Cell::new(true),
            server: RefCell::default(),
            relay: RefCell::default(),
        };
        da.start_server(sh, FUNDS_UTIA).await;
        da.connect().await;
        da
    }

    async fn start_server(&self, sh: &Shell, balance_utia: u64) {
        // A lenient server also makes a block for each submission.
        let (mode, block_time) =
            if self.is_strict { ("--strict", DA_BLOCK_TIME) } else { ("", 2 * DA_BLOCK_TIME) };
        let name = format!("da{}", self.number);
        let line = format!(
            "'{}' da {mode} --listen {} --home {name} --block-time {block_time:?} --balance {balance_utia}",
            baton().canonicalize().expect("the program exists").display(),
            self.client.server()
        );
        self.server.replace(Some(sh.spawn(&name, &line)));
        let deadline = Instant::now() + PATIENCE;
        while self.client.ask("header.LocalHead", json!([])).await.is_err() {
            assert!(Instant::now() < deadline, "{name} does not start: {}", sh.read(&format!("{name}.log")));
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Lets the nodes reach the server, unless they already can.
    pub async fn connect(&self) {
        let is_closed = self.relay.borrow().is_empty();
        if is_closed {
            let listener = TcpListener::bind(self.address).await.expect("the relay's port is free");
            self.relay.borrow_mut().spawn(relay(listener, self.client.server()));
        }
    }

    /// Closes the nodes' connections, and refuses new ones.
    pub async fn disconnect(&self) {
        let mut relay = self.relay.take();
        relay.shutdown().await;
    }

    pub async fn height(&self) -> u64 {
        let head = self.client.get("header.LocalHead", json!([])).await;
        let height = if self.is_strict { &head["header"]["height"] } else { &head["height"] };
        height.as_str().map_or(0, |height| height.parse().expect("a number"))
    }

    /// Empties or refills the accounts that pay for the chain.
    pub async fn set_funded(&self, sh: &Shell, has_funds: bool) {
        if self.has_funds.replace(has_funds) == has_funds {
            return;
        }
        let utia = if has_funds { FUNDS_UTIA } else { 0 };
        if self.is_strict {
            for payer in [json!(TREASURY), self.client.get("state.AccountAddress", json!([])).await] {
                self.client.get("dev.SetBalance", json!([payer, utia])).await;
            }
        } else {
            // A lenient server sets its balances only at a start.
            let server = self.server.take().expect("the server runs");
            server.terminate().await;
            self.start_server(sh, utia).await;
        }
    }

    /// Lets the treasury pay an account's fees.
    pub async fn grant(&self, account: &str) {
        self.client.get("dev.SetGrant", json!([TREASURY, account, FUNDS_UTIA])).await;
    }
}

/// Forwards connections to `server`. Dropping the future closes them.
async fn relay(listener: TcpListener, server: SocketAddr) {
    let mut connections = JoinSet::new();
    loop {
        let (mut client, _) = listener.accept().await.expect("the relay accepts connections");
        while connections.try_join_next().is_some() {}
        connections.spawn(async move {
            let mut server = TcpStream::connect(server).await?;
            client.set_nodelay(true)?;
            server.set_nodelay(true)?;
            copy_bidirectional(&mut client, &mut server).await
        });
    }
}
