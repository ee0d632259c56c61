//! Measures wallets that each await the acknowledgement of a transfer before they send the next one.

use std::ops::Range;
use std::thread::{scope, sleep};
use std::time::{Duration, Instant};

use baton_benches::place;
use serde_json::json;

use crate::client;
use crate::counts::Counts;
use crate::genesis::Genesis;
use crate::load;
use crate::network::{BLOCKS_OF_100_MS, Network};
use crate::numbers::quantile;
use crate::options::{Kind, Options, System};
use crate::process::until;
use crate::relay::Relay;
use crate::rpc::Rpc;
use crate::site::Site;
use crate::table::Table;
use crate::txs::{self, Workload};

/// Number of wallets in each case of the part `distance`.
const DISTANT_WALLETS: usize = 8;

/// A case of the part `distance`.
struct Case {
    name: &'static str,
    /// The member that the wallets use. The first one is the leader.
    member: usize,
    /// Whether all members are apart. Otherwise only the wallets' member is distant.
    are_all_apart: bool,
}

const CASES: [Case; 3] = [
    Case { name: "one distant follower", member: 1, are_all_apart: false },
    Case { name: "all apart, follower", member: 1, are_all_apart: true },
    Case { name: "all apart, leader", member: 0, are_all_apart: true },
];

/// The relay through which one member dials another.
struct Link {
    from: String,
    to: String,
    relay: Relay,
}

struct Wallets {
    /// The wallets' indices among the senders. They have sent nothing yet.
    senders: Range<usize>,
    /// The node of all wallets, or `None` to spread them.
    node: Option<usize>,
    time: Duration,
}

/// The result of a run.
struct Acknowledgements {
    millis: Vec<f64>,
    /// Number of refusals, after each of which the transaction was repeated.
    refusals: usize,
}

impl Wallets {
    /// Sends transfers, and waits until all are mined.
    fn run(&self, network: &Network, genesis: &Genesis) -> Acknowledgements {
        scope(|scope| {
            let mut clients = vec![];
            for sender in self.senders.clone() {
                let rpc = network.client(self.node.unwrap_or(sender));
                clients.push(scope.spawn(move || self.run_one(rpc, genesis, sender)));
            }
            let mut all = Acknowledgements { millis: vec![], refusals: 0 };
            for client in clients {
                let wallet = client.join().expect("the wallet succeeds");
                all.millis.extend(wallet.millis);
                all.refusals += wallet.refusals;
            }
            all
        })
    }

    fn run_one(&self, mut rpc: Rpc, genesis: &Genesis, index: usize) -> Acknowledgements {
        let make = |sender, nonce| Workload::Transfer.tx(genesis, sender, nonce);
        let mut sender = txs::sign(genesis, index..index + 1, 0, make).remove(0);
        let (mut millis, mut refusals, start) = (vec![], 0, Instant::now());
        while start.elapsed() < self.time {
            let nonce = millis.len();
            sender.sign_up_to(genesis, nonce + 1, make);
            let since = Instant::now();
            refusals += load::deliver(&mut rpc, &sender, vec![nonce]);
            millis.push(since.elapsed().as_secs_f64() * 1e3);
        }
        let params = json!([sender.address, "latest"]);
        until("the acknowledged transfers in blocks", || {
            sleep(Duration::from_millis(50));
            rpc.try_number("eth_getTransactionCount", &params) == Some(millis.len() as u64)
        });
        Acknowledgements { millis, refusals }
    }
}

pub fn print_loopback(options: &Options, genesis: &Genesis) {
    let (count, time) = (options.connections, options.time_with_da);
    let wallets = Wallets { senders: 0..count, node: None, time };
    let mut table = Table::default();
    for system in (0..options.rounds).flat_map(|_| &options.systems) {
        let network = Network::temporary(options, system, genesis, BLOCKS_OF_100_MS);
        let (counts, threads, cpu) = (Counts::of(&network), network.threads(), network.cpu());
        let Acknowledgements { millis, refusals } = wallets.run(&network, genesis);
        let (cpu, threads) = (network.cpu() - cpu, network.threads_since(&threads));
        let (column, txs) = (system.name.as_str(), millis.len() as f64);
        table.add("tx/s", column, txs / time.as_secs_f64());
        table.add("CPU per transaction, µs", column, cpu.as_secs_f64() * 1e6 / txs);
        table.add("busy cores", column, cpu.div_duration_f64(time));
        table.add_quantiles("acknowledgement", column, &millis);
        table.add("refusals", column, refusals as f64);
        Counts::of(&network).since(&counts, &threads).add_to(&mut table, column, "transaction", txs);
        for node in &threads {
            eprintln!("    {}", node.describe(txs));
        }
    }
    table.with_ratios(&options.comparisons()).print(&format!("{count} wallets on loopback for {time:?}"));
}

pub fn print_distance(options: &Options, genesis: &Genesis) {
    for round_trip_millis in &options.round_trips {
        let mut table = Table::default();
        let systems = (0..options.rounds).flat_map(|_| options.batons());
        for system in systems.filter(|system| system.kind != Kind::One) {
            measure_distance(options, system, genesis, *round_trip_millis, &mut table);
        }
        let title = format!("{DISTANT_WALLETS} wallets, and a round trip of {round_trip_millis} ms");
        table.with_ratios(&options.comparisons()).print(&title);
    }
}

/// Returns the times that `baton cluster timing` proposes, with room for syncs of 3 ms or more.
fn timing_flags(round_trip_millis: u64) -> String {
    let heartbeat_interval = (2 * (round_trip_millis + 3) + 25).next_multiple_of(50);
    let block_time = (2 * (round_trip_millis + 6)).next_multiple_of(100);
    format!("--raft.heartbeat_timeout {}ms --node.block_time {block_time}ms", 5 * heartbeat_interval)
}

/// Starts a relay from each member to each other one. The leader is not known before the start.
fn link_members(site: &Site<'_>, addresses: &[String]) -> Vec<Link> {
    let mut links = vec![];
    for (to, address) in addresses.iter().enumerate() {
        for from in (0..addresses.len()).filter(|from| *from != to) {
            let relay = Relay::start(site.free_address(), address.clone());
            links.push(Link { from: format!("node{from}"), to: format!("node{to}"), relay });
        }
    }
    links
}

fn measure_distance(
    options: &Options,
    system: &System,
    genesis: &Genesis,
    round_trip_millis: u64,
    table: &mut Table,
) {
    let directory = place::directory();
    let site = Site { options, system, directory: directory.path() };
    let addresses = site.init(&genesis.file(), &timing_flags(round_trip_millis));
    let links = link_members(&site, &addresses);
    let network = site.start_each(&|node| {
        let own = links.iter().filter(|link| link.from == format!("node{node}"));
        let dial: Vec<String> = own.map(|link| format!("{}@{}", link.to, link.relay.address)).collect();
        format!("--raft.dial {}", dial.join(","))
    });
    let column = system.name.as_str();
    for (number, Case { name, member, are_all_apart }) in CASES.into_iter().enumerate() {
        let rpc = network.nodes[member].rpc.as_ref().expect("Baton has an RPC address");
        let status = client::json(rpc, "/raft/node");
        let id = status["node_id"].as_str().expect("a member has a name");
        for link in &links {
            let is_distant = are_all_apart || link.from == id || link.to == id;
            link.relay.set_round_trip_millis(if is_distant { round_trip_millis } else { 0 });
        }
        let senders = number * DISTANT_WALLETS..(number + 1) * DISTANT_WALLETS;
        let wallets = Wallets { senders, node: Some(member), time: options.time };
        let Acknowledgements { millis, refusals } = wallets.run(&network, genesis);
        for (label, share) in [("p50", 0.5), ("p90", 0.9)] {
            let round_trips = quantile(millis.iter().copied(), share) / round_trip_millis as f64;
            table.add(&format!("{name}: acknowledgement, {label}, round trips"), column, round_trips);
        }
        table.add(&format!("{name}: refusals"), column, refusals as f64);
    }
    let slowest = links.iter().map(|link| link.relay.round_trip_millis()).fold(0.0, f64::max);
    table.add("mean round trip of the slowest relay, ms", column, slowest);
}
