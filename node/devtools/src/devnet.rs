//! `baton devnet`: runs a DA server and nodes as child processes, for experiments and tests.
//!
//! The devnet starts the processes, polls them and reports changes. It does not restart a process that exits.
//! Instead it prints the restart command and keeps the other processes running. `docs/reference/devnet.md` describes
//! the output.
#![allow(clippy::disallowed_methods, reason = "a tool around processes, outside of the simulation")]

#[cfg(feature = "evm")]
mod accounts;
mod existing;
mod fleet;
mod front;
pub mod home;
pub(crate) mod member_state;
pub mod plan;
pub(crate) mod printer;
pub mod probe;
pub mod process;
mod readiness;
pub mod report;
pub mod sample;
pub mod succession;
pub mod table;

use std::io;
use std::net::TcpListener;
use std::path::PathBuf;
use std::time::Duration;

use baton_base::exit::{ExitCode, ExitError};
use clap::Args as ClapArgs;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::time::Instant;

use crate::devnet::fleet::Fleet;
use crate::devnet::front::Front;
use crate::devnet::plan::{Member, Options, Role, http_url, loopback};
use crate::devnet::printer::Printer;
use crate::devnet::probe::Probe;
pub use crate::devnet::process::die_with_parent;
use crate::devnet::report::Detail;

/// The stop reason when the duration of `--for` has elapsed.
pub const TIME_OVER: &str = "the time of --for is over";

/// Starts a chain to try things out: a dev DA server and nodes, as child processes.
#[derive(Clone, Debug, ClapArgs)]
pub struct Args {
    /// Nodes to start, from 1 to 7; all are voters of one cluster. An existing devnet keeps its number [default: 1].
    #[arg(long, value_name = "N")]
    pub nodes: Option<u16>,

    /// The app that executes the blocks: `kv`, `evm`, or another one in this program. An existing Ethereum devnet keeps `evm` [default: kv].
    #[arg(long, value_name = "NAME")]
    pub engine: Option<String>,

    /// `engine.options`, given once for each node in order; with `--engine grpc` the address of its engine.
    #[arg(long, value_name = "TEXT")]
    pub engine_options: Vec<String>,

    /// With `--engine evm` or `--fork`: the Ethereum chain id of a new devnet [default: 31337].
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u64).range(1..))]
    pub eth_chain_id: Option<u64>,

    /// With `--engine evm`: a file from which a new devnet gets Multicall3 and Permit2, as with `baton init`.
    #[arg(long, value_name = "FILE")]
    pub standard_contracts: Option<PathBuf>,

    /// With `--engine evm`: the account that may rotate the sequencer key of a new devnet.
    #[arg(long, value_name = "ADDRESS")]
    pub proposer_admin: Option<String>,

    /// Use TLS between nodes, with certificates made for this devnet.
    #[arg(long)]
    pub tls: bool,

    /// Directory of the devnet; an existing one resumes its chain [default: ~/.baton-devnet].
    #[arg(long, value_name = "DIR")]
    pub home: Option<PathBuf>,

    /// Port of the DA server; the next one is the URL of the whole devnet. Node 1 uses four ports from this one plus 10, node 2 from this one plus 20, and so on.
    #[arg(long, value_name = "P", default_value_t = 27000)]
    pub base_port: u16,

    /// Block time of the chain.
    #[arg(long, value_name = "D", default_value = "100ms", value_parser = humantime::parse_duration)]
    pub block_time: Duration,

    /// Block time of the DA server.
    #[arg(long, value_name = "D", default_value = "1s", value_parser = humantime::parse_duration)]
    pub da_block_time: Duration,

    /// Stop after this time instead of running until Ctrl-C.
    #[arg(long = "for", value_name = "D", value_parser = humantime::parse_duration)]
    pub run_for: Option<Duration>,

    /// Post one transaction when all nodes are listening, and show its block.
    #[arg(long)]
    pub sample: bool,

    /// Write JSON to stdout, one object per line.
    #[arg(long)]
    pub json: bool,

    /// With `--engine evm`: a new devnet begins with Ethereum's Amsterdam fork.
    #[arg(long)]
    pub amsterdam: bool,

    /// Delete the chain in --home, and start a new one.
    #[arg(long)]
    pub reset: bool,

    /// Run a sandbox with anvil's methods on a copy of an Ethereum chain: a plan, an archive, a backup, a peer's address, or a genesis file. Its --home is ~/.baton-fork, and --reset copies the source again.
    #[arg(long, value_name = "SOURCE", conflicts_with_all = NODE_ARGUMENTS)]
    pub fork: Option<String>,

    /// Flags for every node, after `--`.
    #[arg(last = true, value_name = "NODE FLAGS")]
    pub node_flags: Vec<String>,
}

/// The ids of the arguments that concern nodes or the DA server. A sandbox has neither.
const NODE_ARGUMENTS: [&str; 11] = [
    "nodes",
    "engine",
    "engine_options",
    "standard_contracts",
    "proposer_admin",
    "tls",
    "block_time",
    "da_block_time",
    "sample",
    "amsterdam",
    "node_flags",
];

impl Args {
    fn engine(&self) -> &str {
        self.engine.as_deref().unwrap_or(baton_base::engines::KV)
    }
}

/// An error that prevents a devnet from starting.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    /// The number of nodes is unsupported.
    #[error("--nodes {0}: a devnet has from 1 to 7 nodes")]
    Nodes(u16),
    /// The engine is not built into this binary.
    #[error("--engine {asked} is unknown: choose one of {known}")]
    Engine {
        /// The requested engine.
        asked: String,
        /// The available engines.
        known: String,
    },
    /// The number of `--engine-options` differs from the number of nodes.
    #[error("--engine-options is given {given} time(s) for {nodes} node(s): give it once for each node")]
    EngineOptions {
        /// Number of `--engine-options` flags.
        given: usize,
        /// Number of nodes.
        nodes: u16,
    },
    /// A flag for Ethereum is set for another engine.
    #[error("--eth-chain-id, --standard-contracts and --proposer-admin need --engine evm")]
    NoEthereum,
    /// The devnet's directory holds a chain with another id than `--eth-chain-id`.
    #[error(
        "--eth-chain-id is {requested}, but the chain in {home} has id {found}: add --reset to delete it, or choose another --home"
    )]
    OtherChainId {
        /// The value of the flag.
        requested: u64,
        /// The id in the existing genesis.
        found: u64,
        /// The devnet's directory.
        home: String,
    },
    /// A block time is zero. Holds the name of the flag.
    #[error("{0} must be longer than zero")]
    NoTime(&'static str),
    /// The ports would exceed 65535.
    #[error(transparent)]
    NoRoom(#[from] plan::NoRoom),
    /// A required port is unavailable.
    #[error(
        "port {port} ({what} of {name}) is not available: {source}; stop the process that uses it, or choose another --base-port"
    )]
    PortTaken {
        port: u16,
        /// The port's purpose, such as `rpc`.
        what: &'static str,
        /// The name of the process that needs the port.
        name: String,
        /// The error from the operating system.
        source: io::Error,
    },
    /// Neither `--home` nor `HOME` is set.
    #[error("HOME is not set: choose a directory for the devnet with --home DIR")]
    NoHome,
    /// A node could not be initialised.
    #[error(transparent)]
    Init(#[from] home::Error),
    /// A process could not be started.
    #[error("cannot start {name} ({executable}): {source}")]
    Start {
        /// The name of the process.
        name: String,
        /// The path of the executable.
        executable: String,
        /// The error from the operating system.
        source: io::Error,
    },
    /// A process exited during startup, before it opened its ports.
    #[error("{name} did not start: see its log {log}")]
    NeverListened {
        /// The name of the process.
        name: String,
        /// The path of its log file.
        log: String,
        /// Its exit code.
        code: Option<i32>,
    },
    /// Creating the HTTP client failed.
    #[error("cannot create an HTTP client: {0}")]
    Client(reqwest::Error),
    /// An operating system call failed.
    #[error("{what}: {source}")]
    System {
        /// A description of the failed operation.
        what: &'static str,
        /// The error from the operating system.
        source: io::Error,
    },
}

impl From<Error> for ExitError {
    fn from(error: Error) -> Self {
        let code = match &error {
            Error::Nodes(_)
            | Error::Engine { .. }
            | Error::EngineOptions { .. }
            | Error::NoEthereum
            | Error::OtherChainId { .. }
            | Error::NoTime(_)
            | Error::NoRoom(_)
            | Error::NoHome => ExitCode::Usage,
            Error::PortTaken { .. } => ExitCode::RetryLater,
            Error::NeverListened { code, .. } => code_of_child(*code),
            Error::Init(_) | Error::Start { .. } | Error::Client(_) | Error::System { .. } => ExitCode::Other,
        };
        Self::new(code, error)
    }
}

/// Returns the exit code of the devnet after a child has failed to start. If the child exited with one of
/// Baton's specific exit codes, the devnet uses the same code.
fn code_of_child(code: Option<i32>) -> ExitCode {
    let codes = [ExitCode::Usage, ExitCode::Integrity, ExitCode::RetryLater, ExitCode::Config];
    codes.into_iter().find(|known| code == Some(*known as i32)).unwrap_or(ExitCode::Other)
}

/// Runs a devnet until a signal arrives or `--for` elapses. All processes have exited when this returns.
///
/// `engines` lists the engines that are built into this binary.
///
/// # Errors
///
/// Returns an error if an argument is invalid or contradicts the existing chain, or if a process fails to start.
pub async fn run(mut args: Args, engines: &[&str]) -> Result<(), ExitError> {
    existing::adopt_shape(&mut args)?;
    if args.amsterdam && args.engine() != plan::EVM {
        return Err(ExitError::usage("--amsterdam needs --engine evm"));
    }
    if args.reset {
        existing::reset(&args, engines)?;
    }
    if args.amsterdam {
        existing::require_amsterdam(&args)?;
    }
    let mut stop =
        StopSignals::new().map_err(|source| Error::System { what: "cannot listen for signals", source })?;
    let deadline = args.run_for.map(|run_for| Instant::now() + run_for);
    let mut fleet = prepare(&args, engines)?;
    let outcome = fleet.run(&mut stop, deadline).await;
    let reason = match &outcome {
        Ok(reason) => reason,
        Err(_) => "a process did not start",
    };
    fleet.stop(reason, &mut stop).await;
    outcome?;
    Ok(())
}

/// Validates the arguments and ports before any file is created or any process is started.
fn prepare(args: &Args, engines: &[&str]) -> Result<Fleet, Error> {
    let options = wish(args, engines)?;
    let mut members = plan::members(&options)?;
    // The first node creates the genesis.
    if args.amsterdam
        && let Some(first) = members.iter_mut().find(|member| member.role == Role::Node)
    {
        first.init.push("--amsterdam".to_owned());
    }
    check_chain_id(&options, &members)?;
    check_ports(&members)?;
    let executable = std::env::current_exe()
        .map_err(|source| Error::System { what: "cannot find this program", source })?;
    let probe = Probe::new().map_err(Error::Client)?;
    let nodes = members.iter().filter(|member| member.role == Role::Node).map(|node| node.ports).collect();
    let front = Front::start(options.base_port + 1, nodes)
        .map_err(|source| Error::System { what: "cannot open the devnet's URL", source })?;
    members.iter_mut().for_each(|member| member.offer_to_wallets(&http_url(front.port)));
    let mut printer = Printer::new(args.json);
    let ws = (options.engine == plan::EVM).then(|| format!("ws://{}", loopback(front.port)));
    printer.event("url", "devnet", Detail::Url { url: http_url(front.port), ws });
    Ok(Fleet::new(executable, members, printer, probe, front, args.sample))
}

/// The signals that stop a devnet.
struct StopSignals {
    interrupt: Signal,
    terminate: Signal,
    hangup: Signal,
}

impl StopSignals {
    fn new() -> io::Result<Self> {
        Ok(Self {
            interrupt: signal(SignalKind::interrupt())?,
            terminate: signal(SignalKind::terminate())?,
            hangup: signal(SignalKind::hangup())?,
        })
    }

    async fn next(&mut self) -> &'static str {
        tokio::select! {
            biased;
            _ = self.interrupt.recv() => "interrupted",
            _ = self.terminate.recv() => "received SIGTERM",
            _ = self.hangup.recv() => "the terminal was closed",
        }
    }
}

fn wish(args: &Args, engines: &[&str]) -> Result<Options, Error> {
    let (nodes, engine) = (args.nodes.unwrap_or(1), args.engine());
    if !(1..=7).contains(&nodes) {
        return Err(Error::Nodes(nodes));
    }
    if !engines.contains(&engine) {
        return Err(Error::Engine { asked: engine.to_owned(), known: engines.join(", ") });
    }
    if (args.eth_chain_id.is_some() || args.standard_contracts.is_some() || args.proposer_admin.is_some())
        && engine != plan::EVM
    {
        return Err(Error::NoEthereum);
    }
    let given = args.engine_options.len();
    if (given > 0 || engine == baton_base::engines::GRPC) && given != usize::from(nodes) {
        return Err(Error::EngineOptions { given, nodes });
    }
    for (what, time) in [("--block-time", args.block_time), ("--da-block-time", args.da_block_time)] {
        if time.is_zero() {
            return Err(Error::NoTime(what));
        }
    }
    Ok(Options {
        nodes,
        home: directory(args)?,
        base_port: args.base_port,
        block_time: args.block_time,
        da_block_time: args.da_block_time,
        tls: args.tls,
        engine: engine.to_owned(),
        engine_options: args.engine_options.clone(),
        eth_chain_id: args.eth_chain_id,
        standard_contracts: args.standard_contracts.clone(),
        proposer_admin: args.proposer_admin.clone(),
        node_flags: args.node_flags.clone(),
    })
}

/// Returns the devnet's directory. It is absolute, so that printed commands work from any directory.
fn directory(args: &Args) -> Result<PathBuf, Error> {
    let home = match &args.home {
        Some(home) => home.clone(),
        None => std::env::home_dir().ok_or(Error::NoHome)?.join(".baton-devnet"),
    };
    std::path::absolute(&home)
        .map_err(|source| Error::System { what: "cannot find the current directory", source })
}

/// Checks that a resumed chain has the requested Ethereum chain id.
fn check_chain_id(options: &Options, members: &[Member]) -> Result<(), Error> {
    let Some(requested) = options.eth_chain_id else { return Ok(()) };
    let found = members.iter().filter_map(home::eth_chain_id).find(|found| *found != requested);
    let home = options.home.display().to_string();
    found.map_or(Ok(()), |found| Err(Error::OtherChainId { requested, found, home }))
}

/// Briefly binds every port, so that a conflict is reported before any process starts.
fn check_ports(members: &[Member]) -> Result<(), Error> {
    for member in members {
        for (what, port) in member.ports.all() {
            let taken = |source| Error::PortTaken { port, what, name: member.name.clone(), source };
            TcpListener::bind(loopback(port)).map_err(taken)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Cli {
        #[command(flatten)]
        args: Args,
    }

    const ENGINES: [&str; 3] = ["kv", "evm", "grpc"];

    fn parse(words: &[&str]) -> Args {
        Cli::try_parse_from(std::iter::once(&"devnet").chain(words)).unwrap().args
    }

    #[test]
    fn zero_or_over_seven_nodes_are_refused_before_any_change() {
        let dir = tempfile::tempdir().unwrap();
        let home = dir.path().join("net");
        for nodes in ["0", "8"] {
            let args = parse(&["--nodes", nodes, "--home", home.to_str().unwrap()]);
            assert!(matches!(prepare(&args, &ENGINES), Err(Error::Nodes(_))));
        }
        assert!(!home.exists());
    }

    #[test]
    fn each_node_has_an_engine_of_its_own() {
        let one = ["--nodes", "2", "--engine-options", "http://127.0.0.1:1"];
        let error = wish(&parse(&one), &ENGINES).unwrap_err();
        assert!(matches!(error, Error::EngineOptions { given: 1, nodes: 2 }), "{error}");
        let both = [&one[..], &["--engine-options", "http://127.0.0.1:2"]].concat();
        let members = plan::members(&wish(&parse(&both), &ENGINES).unwrap()).unwrap();
        for (member, port) in members[1..].iter().zip(1..) {
            let given = ["--engine.options".to_owned(), format!("http://127.0.0.1:{port}")];
            for args in [&member.args, &member.init] {
                assert!(args.windows(2).any(|pair| pair == given), "{args:?}");
            }
        }
    }

    #[test]
    fn the_chain_id_flag_sets_the_id_of_a_new_chain_only() {
        let dir = tempfile::tempdir().unwrap();
        let plan = |flags: &[&str]| {
            let words = [&["--engine", "evm", "--home", dir.path().to_str().unwrap()], flags].concat();
            let options = wish(&parse(&words), &ENGINES)?;
            let members = plan::members(&options)?;
            check_chain_id(&options, &members).map(|()| members[1].init.clone())
        };
        assert!(plan(&[]).unwrap().contains(&"--eth-chain-id=31337".to_owned()));
        assert!(plan(&["--eth-chain-id", "7"]).unwrap().contains(&"--eth-chain-id=7".to_owned()));

        let config = dir.path().join("node1/config");
        std::fs::create_dir_all(&config).unwrap();
        std::fs::write(config.join("eth-genesis.json"), r#"{"config":{"chainId":7}}"#).unwrap();
        assert!(plan(&[]).is_ok() && plan(&["--eth-chain-id", "7"]).is_ok());
        let error = plan(&["--eth-chain-id", "8"]).unwrap_err();
        assert!(matches!(error, Error::OtherChainId { requested: 8, found: 7, .. }), "{error}");
        assert!(matches!(wish(&parse(&["--eth-chain-id", "7"]), &ENGINES), Err(Error::NoEthereum)));
    }

    #[test]
    fn what_follows_the_dashes_goes_to_the_node() {
        let args = parse(&["--for", "90s", "--", "--evnode.log.level", "debug"]);
        assert_eq!(args.run_for, Some(Duration::from_secs(90)));
        assert_eq!(args.node_flags, ["--evnode.log.level", "debug"]);
    }

    #[test]
    fn a_taken_port_is_named_with_what_it_is_for() {
        let holder = TcpListener::bind(loopback(0)).unwrap();
        let port = holder.local_addr().unwrap().port();
        let wish = Options { base_port: port, ..wish(&parse(&[]), &ENGINES).unwrap() };
        let error = check_ports(&plan::members(&wish).unwrap()[..1]).unwrap_err().to_string();
        assert!(error.contains(&format!("port {port} (rpc of da)")), "{error}");
    }

    #[test]
    fn the_end_of_a_child_is_the_end_of_the_devnet() {
        let ended = |code| Error::NeverListened { name: "node1".to_owned(), log: "/l".to_owned(), code };
        assert_eq!(ExitError::from(ended(Some(78))).code, ExitCode::Config);
        assert_eq!(ExitError::from(ended(Some(70))).code, ExitCode::Integrity);
        assert_eq!(ExitError::from(ended(Some(101))).code, ExitCode::Other);
        assert_eq!(ExitError::from(ended(None)).code, ExitCode::Other);
        assert_eq!(ExitError::from(Error::Nodes(8)).code, ExitCode::Usage);
    }

    #[test]
    fn a_relative_home_is_made_absolute() {
        let wish = wish(&parse(&["--home", "net"]), &ENGINES).unwrap();
        assert!(wish.home.is_absolute());
    }
}
