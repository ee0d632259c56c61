//! Runs a cluster at half its capacity, and compares the last sixth of the time with the first.

use std::thread::scope;

use alloy_consensus::TxEip1559;

use crate::genesis::Genesis;
use crate::load::{self, Traffic};
use crate::network::{BLOCKS_OF_100_MS, Network};
use crate::options::{Kind, Options};
use crate::process;
use crate::table::Table;
use crate::txs::{self, SENDERS, Sender};

const PERIODS: [&str; 6] = ["first sixth", "second", "third", "fourth", "fifth", "last"];
/// Seconds of load that are signed at once. A period has one slice for each minute of the whole run.
const SLICE_SECONDS: f64 = 10.0;

/// Returns a transfer to the sender's fixed recipient. New accounts would measure the growth of the state.
fn transfer(sender: usize, _nonce: usize) -> TxEip1559 {
    txs::transfer(txs::recipient(sender, 0))
}

pub fn print(options: &Options, genesis: &Genesis) {
    let probe = txs::sign(genesis, 0..SENDERS, options.txs_per_sender, transfer);
    for system in options.systems_of(Kind::Quorum) {
        let start = || Network::temporary(options, system, genesis, BLOCKS_OF_100_MS);
        let saturated = Traffic { connections: options.connections, batch: options.batch, rate: None };
        let rate = load::run_with(&start(), &probe, options.window, saturated).rate / 2.0;
        let table = measure(options, genesis, &start(), rate).with_ratios(&[(PERIODS[5], PERIODS[0])]);
        table.print(&format!(
            "{}: {} minutes at {rate:.0} transfers per second",
            system.name, options.minutes
        ));
    }
}

fn measure(options: &Options, genesis: &Genesis, network: &Network, rate: f64) -> Table {
    let count = ((rate * SLICE_SECONDS) as usize).div_ceil(SENDERS);
    let traffic = Traffic { connections: options.connections, batch: options.batch, rate: Some(rate) };
    let (mut senders, mut table) = (txs::sign(genesis, 0..SENDERS, count, transfer), Table::default());
    for period in PERIODS {
        let (mut txs, mut seconds, cpu) = (0.0, 0.0, network.cpu());
        for _ in 0..options.minutes {
            let (run, next) = scope(|scope| {
                let run = scope.spawn(|| load::run_with(network, &senders, options.window, traffic));
                let next: Vec<Sender> =
                    senders.iter().map(|sender| sender.continued(genesis, transfer)).collect();
                (run.join().expect("the load succeeds"), next)
            });
            run.log(period);
            txs += run.txs;
            seconds += run.txs / run.rate;
            senders = next;
        }
        let memory = network.nodes.iter().map(|node| process::memory(node.pid(), "VmRSS"));
        table.add("tx/s", period, txs / seconds);
        table.add("CPU per transaction, µs", period, (network.cpu() - cpu).as_secs_f64() * 1e6 / txs);
        table.add("memory of the largest member, MiB", period, memory.fold(0.0, f64::max));
    }
    table
}
