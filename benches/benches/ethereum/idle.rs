//! Measures the CPU time of members that produce empty blocks.

use std::time::Instant;

use crate::counts::Counts;
use crate::genesis::Genesis;
use crate::network::{BLOCKS_OF_100_MS, Network};
use crate::options::Options;
use crate::table::Table;
use crate::threads::Threads;

pub fn print(options: &Options, genesis: &Genesis) {
    let mut table = Table::default();
    for system in (0..options.rounds).flat_map(|_| options.batons()) {
        let network = Network::temporary(options, system, genesis, BLOCKS_OF_100_MS);
        let counts = Counts::of(&network);
        let (first, before, since) = (network.height(), network.threads(), Instant::now());
        std::thread::sleep(options.time_with_da);
        let (nodes, seconds) = (network.threads_since(&before), since.elapsed().as_secs_f64());
        let counts = Counts::of(&network).since(&counts, &nodes);
        let blocks = (network.height() - first) as f64;
        table.add("blocks per second", &system.name, blocks / seconds);
        counts.add_to(&mut table, &system.name, "empty block", blocks);
        for (role, nodes) in [("mean member", &nodes[..]), ("leader", &nodes[..1]), ("follower", &nodes[1..])]
        {
            if !nodes.is_empty() {
                let micros = nodes.iter().map(Threads::total).sum::<f64>() / nodes.len() as f64;
                table.add(&format!("{role}: CPU, ms per second"), &system.name, micros / 1e3 / seconds);
            }
        }
        for node in &nodes {
            eprintln!("{}, idle: {}", system.name, node.describe(seconds * 1e3));
        }
    }
    table.with_ratios(&options.comparisons()).print("Idle members, blocks of 100 ms");
}
