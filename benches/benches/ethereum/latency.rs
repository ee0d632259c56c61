//! Measures the time to a receipt at a low, steady rate, in lazy mode.

use std::fs::File;
use std::io::Write;
use std::thread::{scope, sleep};
use std::time::{Duration, Instant};

use baton_benches::place;

use crate::counts::Counts;
use crate::genesis::Genesis;
use crate::network::{Network, Node};
use crate::numbers::quantile;
use crate::options::Options;
use crate::rpc::{self, Rpc};
use crate::table::Table;
use crate::txs::{self, Sender, Workload};

/// Time between two transactions.
const INTERVAL: Duration = Duration::from_millis(10);
/// Number of senders, which take turns on their own connections.
const CONNECTIONS: usize = 20;
const IDLE_TIME: Duration = Duration::from_secs(2);

pub fn print(options: &Options, genesis: &Genesis) {
    let count = options.time_with_da.div_duration_f64(INTERVAL) as usize / CONNECTIONS;
    let make = |sender, nonce| Workload::Transfer.tx(genesis, sender, nonce);
    let senders = txs::sign(genesis, 0..2 * CONNECTIONS, count, make);
    let mut table = Table::default();
    for system in (0..options.rounds).flat_map(|_| options.batons()) {
        let network = Network::temporary(options, system, genesis, "--node.lazy_mode --node.block_time 1ms");
        let roles = [("leader", &network.nodes[..1]), ("followers", &network.nodes[1..])];
        for ((role, nodes), senders) in roles.into_iter().zip(senders.chunks(CONNECTIONS)) {
            if nodes.is_empty() {
                continue;
            }
            let column = system.name.as_str();
            let first = network.height();
            let (counts, threads) = (Counts::of(&network), network.threads());
            let millis = receipt_millis(nodes, senders);
            let counts = Counts::of(&network).since(&counts, &network.threads_since(&threads));
            table.add_quantiles(&format!("{role}: receipt"), column, &millis);
            let last = network.height();
            table.add(
                &format!("{role}: blocks per transaction"),
                column,
                (last - first) as f64 / millis.len() as f64,
            );
            counts.add_to(&mut table, column, &format!("transaction to the {role}"), millis.len() as f64);
            let since = Instant::now();
            table.add("sync of 512 bytes, p50, ms", column, sync_millis());
            sleep(IDLE_TIME.saturating_sub(since.elapsed()));
            table.add(
                &format!("{role}: blocks in {IDLE_TIME:?} without load"),
                column,
                (network.height() - last) as f64,
            );
        }
    }
    table
        .with_ratios(&options.comparisons())
        .print("`eth_sendRawTransactionSync` at 100 transfers per second, lazy blocks of 1 ms");
}

fn receipt_millis(nodes: &[Node], senders: &[Sender]) -> Vec<f64> {
    let start = Instant::now() + Duration::from_millis(100);
    let send = |number: usize| {
        let mut rpc = Rpc::to(&nodes[number % nodes.len()].eth);
        rpc.height().expect("the connection opens before the measurement");
        let mut millis = vec![];
        for (nonce, request) in senders[number].requests.iter().enumerate() {
            let request = request.replace("eth_sendRawTransaction", "eth_sendRawTransactionSync");
            let due = start + INTERVAL * (nonce * senders.len() + number) as u32;
            // The wait for a late earlier reply counts as latency.
            let overdue = due.elapsed();
            sleep(due - Instant::now());
            let since = Instant::now();
            let reply = rpc.post(&request).expect("the node replies");
            millis.push((overdue + since.elapsed()).as_secs_f64() * 1e3);
            assert_eq!(rpc::result(&reply)["status"], "0x1", "the transfer failed");
        }
        millis
    };
    scope(|scope| {
        let clients: Vec<_> = (0..senders.len()).map(|number| scope.spawn(move || send(number))).collect();
        clients.into_iter().flat_map(|client| client.join().expect("the client succeeds")).collect()
    })
}

/// Returns the median time to append to a file and sync it, at the rate of the transactions.
fn sync_millis() -> f64 {
    let directory = place::directory();
    let mut file = File::create(directory.path().join("log")).expect("a new file");
    let timed = |_| {
        sleep(INTERVAL);
        let since = Instant::now();
        file.write_all(&[7; 512]).and_then(|()| file.sync_data()).expect("the disk has room");
        since.elapsed().as_secs_f64() * 1e3
    };
    quantile((0..100).map(timed), 0.5)
}
