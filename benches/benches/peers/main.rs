//! Benchmarks Baton as local processes: `make bench-peers`.
//!
//! Baton is compared with two references. The first is testapp, ev-node's example application. The second is
//! the *floor*: the cost of the bare system calls on this machine.
//!
//! `benches/README.md` describes the method and the environment variables. A failed measurement panics.

#![allow(clippy::disallowed_methods, reason = "a client of real processes, outside of the simulation")]

mod age;
mod client;
mod endurance;
mod ev_node;
#[allow(dead_code, reason = "only `ethereum` prints quantiles")]
#[path = "../ethereum/table.rs"]
mod figures;
mod fleet;
mod floor;
mod follow;
mod growth;
mod homes;
mod load;
mod numbers;
mod process;
#[path = "../../../tests/src/process/stacks.rs"]
mod stacks;
mod stages;
#[path = "../ethereum/stores.rs"]
mod stores;
mod table;

use std::env;
use std::process::ExitCode;
use std::time::Duration;

use crate::numbers::{number, quantile};
use crate::stores::Stores;

struct Options {
    rounds: u64,
    /// Duration of each measurement.
    time: Duration,
    /// A substring that selects rows by name.
    rows: String,
    kills: u64,
    minutes: u64,
    /// Length of the chain in `follow`, and of the shorter one in `age`.
    blocks: u64,
    stores: Stores,
}

fn part(name: &str) -> Result<fn(&Options), String> {
    match name {
        "table" => Ok(table::print),
        "stages" => Ok(stages::print),
        "kills" => Ok(endurance::kills),
        "cadence" => Ok(endurance::cadence),
        "growth" => Ok(growth::print),
        "age" => Ok(age::print),
        "follow" => Ok(follow::print),
        _ => Err(format!(
            "PARTS has {name:?}, but the parts are table, stages, kills, cadence, growth, age and follow"
        )),
    }
}

fn run() -> Result<(), String> {
    let options = Options {
        rounds: number("ROUNDS", 3)?,
        time: Duration::from_secs(number("SECONDS", 10)?),
        rows: env::var("ROWS").unwrap_or_default(),
        kills: number("KILLS", 100)?,
        minutes: number("MINUTES", 10)?,
        blocks: number("BLOCKS", 10_000)?,
        stores: Stores::new(env::var_os("STORES").filter(|path| !path.is_empty()).map(Into::into)),
    };
    let parts = env::var("PARTS").unwrap_or_else(|_| "table stages".to_owned());
    for part in parts.split_whitespace().map(part).collect::<Result<Vec<_>, _>>()? {
        part(&options);
        println!();
    }
    Ok(())
}

fn main() -> ExitCode {
    // `cargo test --benches` and `make bench` run every benchmark, but do not set `BATON_BIN`. This benchmark
    // is skipped in those runs, because it starts other processes and takes minutes.
    if env::var_os("BATON_BIN").is_none() {
        println!("peers: skipped, `make bench-peers` runs it");
    } else if let Err(reason) = run() {
        eprintln!("peers: {reason}");
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}
