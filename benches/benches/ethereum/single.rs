//! Measures wallets' traffic: one transfer per request.

use crate::genesis::Genesis;
use crate::load::{self, Traffic};
use crate::network::{BLOCKS_OF_100_MS, Network};
use crate::options::Options;
use crate::table::Table;
use crate::txs::{SENDERS, Workload};

/// Transfers per second of the part `paced`.
const RATE: f64 = 100.0;

pub fn print_saturated(options: &Options, genesis: &Genesis) {
    measure(options, genesis, options.txs_per_sender, None).print("One transfer per request, saturated");
}

pub fn print_paced(options: &Options, genesis: &Genesis) {
    let count = ((options.time_with_da.as_secs_f64() * RATE) as usize).div_ceil(SENDERS);
    measure(options, genesis, count, Some(RATE))
        .print(&format!("One transfer per request, {RATE} per second"));
}

fn measure(options: &Options, genesis: &Genesis, txs_per_sender: usize, rate: Option<f64>) -> Table {
    let (senders, mut table) = (Workload::Transfer.sign(genesis, txs_per_sender), Table::default());
    for system in (0..options.rounds).flat_map(|_| &options.systems) {
        let network = Network::temporary(options, system, genesis, BLOCKS_OF_100_MS);
        let run = load::run_with(
            &network,
            &senders,
            options.window,
            Traffic { connections: options.connections, batch: 1, rate },
        );
        run.log(&system.name);
        run.add_to(&mut table, &system.name);
    }
    table.with_ratios(&options.comparisons())
}
