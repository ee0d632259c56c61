//! Benchmarks Ethereum chains of Baton and geth as local processes, over JSON-RPC: `make bench-peers`.
//!
//! Each part prints Markdown tables to stdout, and its progress to stderr. `benches/README.md` describes the
//! method and the environment variables. A failed measurement panics.

#![allow(clippy::disallowed_methods, reason = "a client of real processes, outside of the simulation")]

mod accounts;
mod backup;
mod bandwidth;
#[allow(dead_code, reason = "only `peers` uses the key-value app")]
#[path = "../peers/client.rs"]
mod client;
mod counts;
mod floor;
mod gas;
mod genesis;
mod hour;
mod idle;
mod latency;
mod load;
mod long_chain;
mod network;
#[path = "../peers/numbers.rs"]
mod numbers;
mod options;
mod overload;
#[path = "../peers/process.rs"]
mod process;
mod reads;
mod relay;
mod requests;
mod rpc;
mod single;
mod site;
#[path = "../../../tests/src/process/stacks.rs"]
mod stacks;
mod state;
mod stored;
mod stores;
mod subscribers;
mod sync;
mod table;
mod threads;
mod txs;
mod usage;
mod wallets;
mod workloads;

use std::env;
use std::process::ExitCode;

use crate::genesis::Genesis;
use crate::options::Options;

/// The floor uses the node's allocator.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

type Part = fn(&Options, &Genesis);

const PARTS: &[(&str, Part)] = &[
    ("workloads", workloads::print),
    ("single", single::print_saturated),
    ("paced", single::print_paced),
    ("wallets", wallets::print_loopback),
    ("distance", wallets::print_distance),
    ("gas", gas::print),
    ("state", state::print),
    ("backup", backup::print),
    ("sync", sync::print),
    ("stored", stored::print),
    ("bandwidth", bandwidth::print),
    ("hour", hour::print),
    ("overload", overload::print),
    ("latency", latency::print),
    ("idle", idle::print),
    ("accounts", accounts::print),
    ("reads", reads::print),
    ("requests", requests::print),
    ("subscribers", subscribers::print),
    ("prepare-accounts", |options, genesis| drop(accounts::prepare(options, genesis))),
    ("prepare-reads", |options, genesis| drop(long_chain::prepare(options, genesis))),
];

fn run() -> Result<(), String> {
    let parts = options::choices("PARTS", "workloads single paced overload latency idle", PARTS)?;
    let options = Options::read()?;
    let genesis = Genesis::deploy(&options.uniswap);
    for part in parts {
        part(&options, &genesis);
    }
    Ok(())
}

fn main() -> ExitCode {
    // `cargo test --benches` and `make bench` run every benchmark, but do not set these variables.
    if ["BATON_BIN", "BATON_UNISWAP"].iter().any(|name| env::var_os(name).is_none()) {
        println!("ethereum: skipped, `make bench-peers` runs it");
    } else if let Err(reason) = run() {
        eprintln!("ethereum: {reason}");
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}
