//! Breaks down the time per block into stages, using the metrics of the leader of a three-node cluster.

use std::time::Duration;

use crate::fleet::{Fleet, Kind};
use crate::load::Load;
use crate::{Options, client, floor};

const BLOCK_TIME: Duration = Duration::from_millis(10);
const LOAD: Load = Load { txs_per_request: 100, ..Load::SINGLE };

/// The text of a node's `/metrics` page before and after a measurement.
struct Scrapes(String, String);

impl Scrapes {
    /// Returns the total increase of the series with this name and label.
    fn rise(&self, name: &str, label: &str) -> f64 {
        let name = format!("evnode_{name}{{");
        let sum = |text: &str| {
            let lines = text.lines().filter(|line| line.starts_with(&name) && line.contains(label));
            lines.filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok()).reduce(|a, b| a + b)
        };
        let after = sum(&self.1).unwrap_or_else(|| panic!("the node has no metric {name}{label}}}"));
        after - sum(&self.0).unwrap_or_default()
    }

    /// Returns a histogram's mean over the measurement.
    fn mean(&self, name: &str, label: &str) -> f64 {
        self.rise(&format!("{name}_sum"), label) / self.rise(&format!("{name}_count"), label)
    }
}

pub fn print(options: &Options) {
    let floor = floor::commit(3, 100 * LOAD.bytes, BLOCK_TIME).as_secs_f64();
    let fleet = Fleet::start(&Kind::Baton, 3, "10ms");
    let leader = &fleet.nodes[fleet.leader()];
    let before = client::get(&leader.rpc, "/metrics");
    LOAD.pace(&leader.intake, BLOCK_TIME, options.time);
    let metrics = Scrapes(before, client::get(&leader.rpc, "/metrics"));

    let blocks = metrics.rise("sequencer_blocks_produced_total", "");
    let operation = |name: &str| metrics.rise("sequencer_operation_duration_seconds_sum", name) / blocks;
    let storage = |name: &str| metrics.rise(&format!("storage_{name}_seconds_total"), "") / blocks;
    let [choose, filter, encode, all] =
        ["block_choose", "block_filter", "block_encode", "block_production"].map(operation);
    let [commit, execute, sign] = ["commit", "execution", "signing"]
        .map(|name| metrics.mean(&format!("sequencer_block_{name}_seconds"), ""));
    let stages = [
        ("choose", choose),
        ("filter", filter),
        ("encode", encode),
        ("commit", commit),
        ("  append", storage("append")),
        ("  sync", storage("append_sync")),
        ("  replicate, beside both", metrics.mean("raft_append_seconds", "")),
        ("  apply", storage("apply")),
        ("execute", execute),
        ("  sign, beside it", sign),
        ("rest", all - choose - filter - encode - commit - execute),
        ("the block", all),
        ("floor of a commit", floor),
    ];
    let txs = metrics.rise("sequencer_total_txs", "") / blocks;
    println!("three nodes, mean of {blocks} blocks of {txs:.0} transactions");
    for (name, seconds) in stages {
        println!("{name:<26} {:>6.0} us", seconds * 1e6);
    }
    println!("a commit takes {:.1} x its floor", commit / floor);
}
