//! Reads the benchmark's options from the environment.

use std::env;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use crate::numbers::number;
use crate::process;
use crate::stores::Stores;
use crate::txs::{SENDERS, Workload};

/// Prefix of the names of the systems that run `BATON_BASELINE`.
const BASELINE: &str = "baseline ";

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// A single Baton node.
    One,
    /// A cluster of Baton nodes.
    Quorum,
    Geth,
}

/// A system under test.
#[derive(Clone)]
pub struct System {
    /// The entry of `SYSTEMS`: a kind, optionally followed by `@` and the path of a program.
    pub name: String,
    pub kind: Kind,
    pub nodes: usize,
    pub program: PathBuf,
}

impl System {
    /// Returns whether the help text of `command` lists `flag`.
    pub fn has_flag(&self, command: &str, flag: &str) -> bool {
        let help = Command::new(&self.program).args(command.split(' ')).arg("--help").output();
        let help = help.unwrap_or_else(|error| panic!("{}: {error}", self.program.display()));
        String::from_utf8_lossy(&help.stdout).contains(flag)
    }

    /// Returns the single node that prepares the stores. A baseline may be unable to open those of a later version.
    pub fn preparer() -> Self {
        let program = text("BATON_BASELINE").map_or_else(process::baton, PathBuf::from);
        Self { name: "one".to_owned(), kind: Kind::One, nodes: 1, program }
    }
}

pub struct Options {
    pub systems: Vec<System>,
    pub workloads: Vec<Workload>,
    pub overload_workloads: Vec<Workload>,
    pub rounds: u64,
    /// Duration of each timed measurement.
    pub time: Duration,
    /// Duration of the timed measurements that count a chain's costs. The default spans two DA batches.
    pub time_with_da: Duration,
    /// Duration of the part `hour`.
    pub minutes: u64,
    /// Transactions per request in the part `hour`.
    pub batch: usize,
    /// Number of connections that submit transactions in a closed loop.
    pub connections: usize,
    pub txs_per_sender: usize,
    /// Maximum number of transactions that are sent and not mined.
    pub window: u64,
    pub accounts: u64,
    pub blocks: u64,
    /// Sizes of the state in the part `state`.
    pub slots: Vec<u64>,
    /// Round trips between members in the part `distance`, in ms.
    pub round_trips: Vec<u64>,
    /// The first of the ports that the nodes listen on.
    pub first_port: u64,
    pub init_flags: String,
    pub start_flags: String,
    /// The directory of the npm packages `v2-core` and `v2-periphery`.
    pub uniswap: PathBuf,
    pub stores: Stores,
}

impl Options {
    /// Reads all options. The error is a message for the user.
    pub fn read() -> Result<Self, String> {
        let workloads = Workload::ALL.map(|workload| (workload.name(), workload));
        let connections = number("CONNECTIONS", 16)? as usize;
        if connections > SENDERS {
            return Err(format!(
                "CONNECTIONS is {connections}, but must be at most {SENDERS}, one per sender"
            ));
        }
        Ok(Self {
            connections,
            systems: systems()?,
            workloads: choices("WORKLOADS", "transfer erc20 swap", &workloads)?,
            overload_workloads: choices("WORKLOADS", "erc20", &workloads)?,
            rounds: number("ROUNDS", 3)?,
            time: Duration::from_secs(number("SECONDS", 10)?),
            time_with_da: Duration::from_secs(number("SECONDS", 60)?),
            minutes: number("MINUTES", 60)?,
            batch: number("BATCH", 1)? as usize,
            txs_per_sender: (number("TXS", 120_000)? as usize).div_ceil(SENDERS),
            window: number("WINDOW", 12_000)?,
            accounts: number("ACCOUNTS", 10_000_000)?,
            blocks: number("BLOCKS", 1_000_000)?,
            slots: numbers("SLOTS", "200000 2000000")?,
            round_trips: numbers("ROUND_TRIPS", "80 160")?,
            // The default is below the range for outgoing connections, which could take a port before its node
            // listens.
            first_port: number("FIRST_PORT", 29_000)?,
            init_flags: text("INIT_FLAGS").unwrap_or_default(),
            start_flags: text("START_FLAGS").unwrap_or_default(),
            uniswap: text("BATON_UNISWAP").ok_or("BATON_UNISWAP is empty")?.into(),
            stores: Stores::new(text("STORES").map(PathBuf::from)),
        })
    }

    /// Returns the systems other than geth.
    pub fn batons(&self) -> impl Iterator<Item = &System> {
        self.systems.iter().filter(|system| system.kind != Kind::Geth)
    }

    /// Returns the names of the systems to compare: each Baton system with its baseline and with geth.
    pub fn comparisons(&self) -> Vec<(&str, &str)> {
        let mut pairs = vec![];
        for system in self.batons().filter(|system| !system.name.starts_with(BASELINE)) {
            for other in &self.systems {
                if other.kind == Kind::Geth || other.name.strip_prefix(BASELINE) == Some(system.name.as_str())
                {
                    pairs.push((system.name.as_str(), other.name.as_str()));
                }
            }
        }
        pairs
    }

    pub fn systems_of(&self, kind: Kind) -> impl Iterator<Item = &System> {
        self.systems.iter().filter(move |system| system.kind == kind)
    }
}

fn text(variable: &str) -> Option<String> {
    env::var(variable).ok().filter(|text| !text.trim().is_empty())
}

/// Reads a list of positive numbers from an environment variable. The error is a message for the user.
fn numbers(variable: &str, default: &str) -> Result<Vec<u64>, String> {
    let words = text(variable).unwrap_or_else(|| default.to_owned());
    let parse = |word: &str| {
        let number = word.parse::<u64>().ok().filter(|number| *number > 0);
        number.ok_or_else(|| format!("{variable} has {word:?}, but must have numbers above zero"))
    };
    words.split_whitespace().map(parse).collect()
}

fn choice<T: Copy>(variable: &str, word: &str, known: &[(&str, T)]) -> Result<T, String> {
    known.iter().find(|(name, _)| *name == word).map(|(_, value)| *value).ok_or_else(|| {
        let names: Vec<&str> = known.iter().map(|(name, _)| *name).collect();
        format!("{variable} has {word:?}, but the choices are {}", names.join(", "))
    })
}

/// Looks up each word of an environment variable in `known`. The error is a message for the user.
pub fn choices<T: Copy>(variable: &str, default: &str, known: &[(&str, T)]) -> Result<Vec<T>, String> {
    let words = text(variable).unwrap_or_else(|| default.to_owned());
    words.split_whitespace().map(|word| choice(variable, word, known)).collect()
}

/// Returns the selected systems that can run, and prints the names of the others.
fn systems() -> Result<Vec<System>, String> {
    let kinds = [
        ("one", (Kind::One, 1)),
        ("quorum", (Kind::Quorum, 3)),
        ("five", (Kind::Quorum, 5)),
        ("seven", (Kind::Quorum, 7)),
        ("geth", (Kind::Geth, 1)),
    ];
    let mut systems = vec![];
    for name in text("SYSTEMS").as_deref().unwrap_or("one quorum geth").split_whitespace() {
        let (kind, path) = name.split_once('@').map_or((name, None), |(kind, path)| (kind, Some(path)));
        let (kind, nodes) = choice("SYSTEMS", kind, &kinds)?;
        let variable = if kind == Kind::Geth { "BATON_GETH" } else { "BATON_BIN" };
        let Some(program) = path.map(str::to_owned).or_else(|| text(variable)) else {
            println!("{name}: skipped, {variable} is not set\n");
            continue;
        };
        let system = System { name: name.to_owned(), kind, nodes, program: program.into() };
        let baseline = text("BATON_BASELINE").filter(|_| kind != Kind::Geth && path.is_none());
        let baseline = baseline.map(|path| System {
            name: format!("{BASELINE}{name}"),
            kind,
            nodes,
            program: path.into(),
        });
        systems.push(system);
        systems.extend(baseline);
    }
    Ok(systems)
}
