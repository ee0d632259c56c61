//! Measures the bytes that members send to each other, without the headers of TLS, TCP and IP.

use std::time::Instant;

use alloy_eips::eip2718::Encodable2718;

use crate::client;
use crate::genesis::Genesis;
use crate::load::{self, BATCH, Traffic};
use crate::network::{BLOCKS_OF_100_MS, Network};
use crate::options::{Kind, Options, System};
use crate::table::Table;
use crate::txs::Workload;

const SECONDS_PER_DAY: f64 = 86_400.0;

/// The names and flags of the idle chains.
const IDLE_CHAINS: [(&str, &str); 3] = [
    ("blocks of 100 ms", BLOCKS_OF_100_MS),
    ("blocks of 1 s", "--node.block_time 1s"),
    ("lazy blocks", "--node.block_time 1s --node.lazy_mode"),
];

pub fn print(options: &Options, genesis: &Genesis) {
    print_loaded(options, genesis);
    print_idle(options, genesis);
}

fn print_loaded(options: &Options, genesis: &Genesis) {
    let mut table = Table::default();
    let senders = Workload::Transfer.sign(genesis, options.txs_per_sender);
    let size = senders[0].txs[0].encode_2718_len();
    for system in clusters(options) {
        for (name, batch) in [("single requests", 1), ("batches", BATCH)] {
            let network = Network::temporary(options, system, genesis, BLOCKS_OF_100_MS);
            let before = Sent::of(&network);
            let traffic = Traffic { connections: options.connections, batch, rate: None };
            let run = load::run_with(&network, &senders, options.window, traffic);
            run.log(&system.name);
            Sent::of(&network).since(&before).add_to(&mut table, name, system, 1.0 / run.txs);
        }
    }
    let title = format!("Bytes between the members per transfer of {size} bytes");
    table.with_ratios(&options.comparisons()).print(&title);
}

fn print_idle(options: &Options, genesis: &Genesis) {
    let mut table = Table::default();
    for system in clusters(options) {
        for (name, flags) in IDLE_CHAINS {
            let network = Network::temporary(options, system, genesis, flags);
            let before = Sent::of(&network);
            let since = Instant::now();
            std::thread::sleep(options.time_with_da);
            let sent = Sent::of(&network).since(&before);
            sent.add_to(&mut table, name, system, SECONDS_PER_DAY / since.elapsed().as_secs_f64() / 1e6);
        }
    }
    table.with_ratios(&options.comparisons()).print("MB between the members per idle day");
}

/// Returns the systems with several members, once per round.
fn clusters(options: &Options) -> impl Iterator<Item = &System> {
    (0..options.rounds).flat_map(|_| options.batons()).filter(|system| system.kind != Kind::One)
}

/// The bytes that each member has sent, beginning with the leader.
struct Sent(Vec<f64>);

impl Sent {
    fn of(network: &Network) -> Self {
        Self(network.nodes.iter().flat_map(|node| node.rpc.as_deref()).map(sent_bytes).collect())
    }

    fn since(&self, earlier: &Self) -> Self {
        Self(self.0.iter().zip(&earlier.0).map(|(now, before)| now - before).collect())
    }

    fn add_to(&self, table: &mut Table, row: &str, system: &System, scale: f64) {
        table.add(&format!("{row}: from all members"), &system.name, self.0.iter().sum::<f64>() * scale);
        table.add(&format!("{row}: from the leader"), &system.name, self.0[0] * scale);
    }
}

fn sent_bytes(rpc: &str) -> f64 {
    client::get(rpc, "/metrics")
        .lines()
        .filter(|line| {
            line.starts_with("evnode_cluster_transport_bytes_total{") && line.contains(r#"way="out""#)
        })
        .filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok())
        .reduce(|sum, bytes| sum + bytes)
        .expect("a member counts the bytes that it sends")
}
