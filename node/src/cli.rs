//! Parses the command line and dispatches to the subcommands.
//!
//! Commands write data to stdout and all other output to stderr.

mod args;
mod bundle;
mod cluster;
mod da;
mod da_account;
mod finalize;
mod force;
mod help;
mod members;
mod net_info;
mod owner;
mod profile;
mod prove;
mod queue;
mod remote;
mod remote_backup;
mod resume;
mod roster;
mod rotation;
mod running;
mod snapshot;
mod timing;
mod tools;
mod trust_root;
mod wait;

use std::ffi::OsString;
use std::future::Future;
use std::io;

use baton_base::exit::{ExitCode, ExitError};
use baton_base::logging::{self, print};
use baton_devtools::{dev_da, devnet, load};
use baton_runtime::config::{Env, Flags, Settings};
use baton_runtime::place::NodeArgs;
use baton_runtime::{run, start, this_thread};
use baton_tools::backup::BackupCommand;
use baton_tools::chain_tool::ChainCommand;
use baton_tools::signer_service::args::SignerArgs;
use baton_tools::{
    backup, chain_tool, doctor, import, init, recover, replay, signer_service, store_tool, tls_tool,
};
use clap::CommandFactory;
use tokio::signal::unix::{SignalKind, signal};

use crate::cli::args::{Cli, Command, DaArgs, KeysCommand, StoreCommand};
use crate::cli::cluster::{ClusterArgs, ClusterCommand};
use crate::cli::da::DaCommand;
use crate::cli::snapshot::SnapshotCommand;

/// Runs the command given on the process's command line. On failure, the last line on stderr states the cause
/// and the remedy.
#[must_use]
pub(crate) fn main() -> ExitCode {
    let words: Vec<OsString> = std::env::args_os().map(expand_tilde).collect();
    let ended = match help::parse(&words) {
        Ok(cli) => run(cli),
        Err(error) => return refuse(&error),
    };
    logging::end();
    match ended {
        Ok(()) => ExitCode::Clean,
        Err(error) => {
            logging::note_failure(&format!("baton: {error}"));
            error.code
        }
    }
}

/// Expands the `~` in an argument like `--home=~/x`, which shells leave unexpanded.
fn expand_tilde(argument: OsString) -> OsString {
    let flag = argument.to_str().filter(|text| text.starts_with("--")).and_then(|text| text.split_once('='));
    let Some((name, value)) = flag else { return argument };
    let home = || std::env::home_dir()?.into_os_string().into_string().ok();
    format!("{name}={}", shellexpand::tilde_with_context(value, home)).into()
}

/// Returns the version of this release, followed by the Git commit if the build recorded one.
#[must_use]
pub(crate) fn version() -> String {
    let commit = option_env!("BATON_COMMIT").map(|commit| format!(" ({commit})")).unwrap_or_default();
    format!("{}{commit}", baton_runtime::version())
}

/// Prints a clap error and returns the exit code. clap also reports `--help` and `--version` as errors. For
/// these two flags, the exit code is 0.
fn refuse(error: &clap::Error) -> ExitCode {
    // Ignore a closed output stream. The exit code still reports the result.
    let _ = error.print();
    if !error.use_stderr() {
        return ExitCode::Clean;
    }
    let text = error.to_string();
    let cause = text.lines().find_map(|line| line.strip_prefix("error: ")).unwrap_or("no command given");
    logging::note_failure(&format!("baton: {}; run `baton --help`", cause.trim_end_matches(':')));
    ExitCode::Usage
}

fn run(cli: Cli) -> Result<(), ExitError> {
    let before = cli.home;
    refuse_home(before.is_some(), &cli.command)?;
    let with_home = |mut args: NodeArgs| {
        args.home = args.home.or(before.clone());
        args
    };
    match cli.command {
        Command::Init(mut args) => {
            args.node = with_home(args.node);
            init::run(&args)
        }
        Command::Import(mut args) => {
            args.node = with_home(args.node);
            import::run(&args)
        }
        Command::Recover(mut args) => {
            args.node = with_home(args.node);
            recover::run(&args)
        }
        Command::Start(args) => {
            ignore_hangup()?;
            run::run(start::prepare(&with_home(*args), &version())?)
        }
        Command::Doctor(mut args) => {
            args.node = with_home(args.node);
            doctor::run(&args)
        }
        Command::Replay(mut args) => {
            args.node = with_home(args.node);
            replay::run(&args)
        }
        Command::Handoff(mut args) => {
            args.node.home = args.node.home.or(before);
            run_client(cluster::hand_off(args))
        }
        Command::Stop(mut args) => {
            args.node.home = args.node.home.or(before);
            run_client(cluster::stop(args))
        }
        Command::Pause(mut args) => {
            args.node.home = args.node.home.or(before);
            run_client(cluster::pause(args))
        }
        Command::Resume(mut args) => {
            args.node.home = args.node.home.or(before);
            run_client(resume::run(args))
        }
        Command::LogLevel(mut args) => {
            args.node.home = args.node.home.or(before);
            run_client(cluster::log_level(args))
        }
        Command::NetInfo(mut args) => {
            args.node = with_home(args.node);
            run_client(net_info::run(*args))
        }
        Command::Profile(mut args) => {
            args.node = with_home(args.node);
            run_client(profile::run(&args))
        }
        Command::Force(mut args) => {
            args.node = with_home(args.node);
            if args.port.listen.is_some() {
                force::port::run(args.port, &args.node)
            } else {
                run_client(force::run(*args))
            }
        }
        Command::Chain(mut args) => {
            args.home = args.home.or(before);
            let home = args.home.as_deref();
            if args.command.amend_args().is_some_and(|amend| amend.plan.is_none() && !amend.is_remote(home)) {
                let input = match &args.command {
                    ChainCommand::Accept(accept) if !accept.reads_stdin() => {
                        Some(("--stdin", accept.file.as_path()))
                    }
                    ChainCommand::Schedule(schedule) => {
                        let file = schedule.key_file.as_deref().filter(|file| file.is_file());
                        file.map(|file| ("--stdin", file))
                    }
                    _ => None,
                };
                owner::switch_with_file(home, input)?;
            }
            chain_tool::run(&args, running::ask_leader)
        }
        Command::Cluster(args) => cluster::run(args.command.with_home(before)),
        Command::Da(DaArgs { command: Some(DaCommand::Repost { blocks, mut node }), .. }) => {
            node.home = node.home.or(before);
            run_client(da::repost(blocks, node))
        }
        Command::Da(DaArgs { command: Some(DaCommand::Move { yes, node }), .. }) => {
            da::move_chain(yes, &with_home(*node))
        }
        Command::Da(DaArgs { command: Some(DaCommand::Account(command)), .. }) => {
            da_account::run(command, before)
        }
        Command::Da(args) => serve_da(args),
        Command::Devnet(args) => match args.fork.clone() {
            Some(source) => {
                // The engine's notes are about a node's own store, and would mislead on a copy.
                log_with_default("warn")?;
                run_fork(source, args)
            }
            None => {
                log_from_env()?;
                block_on(devnet::run(args, &baton_runtime::engines::names()))
            }
        },
        Command::Load(args) => {
            log_from_env()?;
            block_on(load::run(args))
        }
        Command::Version => print(&format!("baton {}\n", version())),
        Command::Keys(args) => {
            let command = args.command.map_node(&with_home);
            if let KeysCommand::Add { node, .. }
            | KeysCommand::Retire { node, .. }
            | KeysCommand::Export(node) = &command
            {
                owner::switch(node)?;
            }
            tools::keys(command)
        }
        Command::Signer(mut args) => {
            let node = args.node_mut();
            node.home = node.home.take().or(before);
            run_signer(&args)
        }
        Command::Config(args) => tools::config(args.command.map_node(&with_home)),
        Command::Store(args) => match args.command {
            StoreCommand::Inspect(args) => tools::inspect(&with_home(*args)),
            StoreCommand::Generate(mut args) => {
                args.node = with_home(args.node);
                store_tool::run_generate(&args)
            }
        },
        Command::Snapshot(args) => match args.command.map_node(&with_home) {
            SnapshotCommand::Create { no_wait, node, remote } => {
                run_client(snapshot::create(no_wait, &node, remote))
            }
            command => snapshot::run(&command),
        },
        Command::Backup(args) => match args.command {
            BackupCommand::Create(args) => match remote_backup::source(&args, before.as_deref())? {
                Some(members) => remote_backup::run(&args, members),
                None => backup::run(BackupCommand::Create(args), before),
            },
            command => backup::run(command, before),
        },
        Command::Bundle(args) => run_client(bundle::run(*args, before)),
        Command::Queue(args) => run_client(queue::run(args.command, before)),
        Command::Tls(args) => tls_tool::run(&args.command),
        Command::Rollback(mut args) => {
            args.node = with_home(args.node);
            tools::rollback(&args)
        }
        Command::UnsafeClean(mut args) => {
            args.node = with_home(args.node);
            tools::unsafe_clean(&args)
        }
        Command::Completions { shell } => {
            let mut script = vec![];
            clap_complete::generate(shell, &mut Cli::command(), "baton", &mut script);
            print(&String::from_utf8_lossy(&script))
        }
    }
}

/// Rejects `baton --home DIR <subcommand>` if the subcommand would silently ignore that flag.
///
/// Such a subcommand either uses no home directory, or has its own `--home` flag with a different meaning.
fn refuse_home(home_given: bool, command: &Command) -> Result<(), ExitError> {
    let name = match command {
        Command::Da(DaArgs { command: None, .. }) => "da",
        Command::Cluster(ClusterArgs { command: ClusterCommand::Plan(_) }) => "cluster plan",
        Command::Cluster(ClusterArgs { command: ClusterCommand::New(_) }) => "cluster new",
        Command::Cluster(ClusterArgs { command: ClusterCommand::Run(_) }) => "cluster run",
        Command::Devnet(_) => "devnet",
        Command::Load(_) => "load",
        Command::Version => "version",
        Command::Tls(_) => "tls",
        Command::Completions { .. } => "completions",
        Command::Init(_)
        | Command::Import(_)
        | Command::Recover(_)
        | Command::NetInfo(_)
        | Command::Profile(_)
        | Command::Force(_)
        | Command::Start(_)
        | Command::Doctor(_)
        | Command::Replay(_)
        | Command::Da(_)
        | Command::Handoff(_)
        | Command::Stop(_)
        | Command::Pause(_)
        | Command::Resume(_)
        | Command::LogLevel(_)
        | Command::Chain(_)
        | Command::Cluster(_)
        | Command::Keys(_)
        | Command::Signer(_)
        | Command::Config(_)
        | Command::Store(_)
        | Command::Snapshot(_)
        | Command::Backup(_)
        | Command::Bundle(_)
        | Command::Queue(_)
        | Command::Rollback(_)
        | Command::UnsafeClean(_) => return Ok(()),
    };
    if home_given {
        Err(ExitError::usage(format!("`{name}` accepts no --home before it: see `baton {name} --help`")))
    } else {
        Ok(())
    }
}

/// Starts logging from the `BATON_LOG_*` environment variables, for commands that have no home.
fn log_from_env() -> Result<(), ExitError> {
    log_with_default("info")
}

fn log_with_default(level: &str) -> Result<(), ExitError> {
    let mut env = Env::of_process();
    env.0.retain(|name, _| name.starts_with("BATON_LOG_"));
    env.0.entry("BATON_LOG_LEVEL".to_owned()).or_insert_with(|| level.to_owned());
    let settings = Settings::gather(None, &Flags::default(), &env)?;
    logging::start(&settings.log(), None)
}

fn serve_da(args: DaArgs) -> Result<(), ExitError> {
    ignore_hangup()?;
    log_from_env()?;
    block_on(async {
        let stop = stop_signal()?;
        let server = dev_da::bind(args.into()).await?;
        server.serve(stop).await;
        Ok(())
    })
}

#[cfg(feature = "evm")]
fn run_fork(source: String, args: devnet::Args) -> Result<(), ExitError> {
    use baton_tools::fork::{Fork, Options};

    let devnet::Args { home, base_port, eth_chain_id: chain_id, reset, json, run_for, .. } = args;
    let port = base_port.checked_add(1).ok_or_else(|| ExitError::usage("--base-port must be below 65535"))?;
    let fork = Fork::open(Options { source, home, port, chain_id, reset, json })?;
    // Changes run one at a time anyway, and waking a second thread would take longer than a revert.
    this_thread()?.block_on(async {
        let (signal, limit) = (stop_signal()?, run_for.unwrap_or(std::time::Duration::MAX));
        fork.serve(async { drop(tokio::time::timeout(limit, signal).await) }).await
    })
}

#[cfg(not(feature = "evm"))]
fn run_fork(_: String, _: devnet::Args) -> Result<(), ExitError> {
    Err(ExitError::usage("--fork needs a build with the feature `evm`"))
}

fn run_signer(args: &SignerArgs) -> Result<(), ExitError> {
    if let Some(command) = &args.command {
        return signer_service::run(command);
    }
    ignore_hangup()?;
    let (config, key) = signer_service::prepare(&args.serve)?;
    block_on(async {
        signer_service::serve(config, key, stop_signal()?).await?;
        // The runtime waits for its threads, and one may be blocked on a stalled disk.
        baton_base::exit::leave_soon(ExitCode::Clean);
        Ok(())
    })
}

/// Lets a server survive SIGHUP, which log rotation and certificate hooks send.
fn ignore_hangup() -> Result<(), ExitError> {
    // tokio's handler stays installed after its listener and its runtime are dropped.
    let listener = this_thread()?.block_on(async { signal(SignalKind::hangup()) });
    listener.map(drop).map_err(|error| ExitError::other(format!("cannot listen for signals: {error}")))
}

/// Returns a future that completes on SIGTERM or SIGINT.
fn stop_signal() -> Result<impl Future<Output = ()>, ExitError> {
    let failed = |error: io::Error| ExitError::other(format!("cannot listen for signals: {error}"));
    let mut terminate = signal(SignalKind::terminate()).map_err(failed)?;
    let mut interrupt = signal(SignalKind::interrupt()).map_err(failed)?;
    Ok(async move {
        tokio::select! {
            biased;
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
    })
}

/// Runs a client command on a single-threaded runtime.
fn run_client(question: impl Future<Output = Result<(), ExitError>>) -> Result<(), ExitError> {
    let runtime = this_thread()?;
    runtime.block_on(question)
}

fn block_on(work: impl Future<Output = Result<(), ExitError>>) -> Result<(), ExitError> {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build()
        .map_err(|error| ExitError::other(format!("cannot start a runtime: {error}")))?;
    runtime.block_on(work)
}

#[cfg(test)]
mod tests {
    use baton_actors::signing::signer::guard::Refusal;
    use baton_messages::types::Height;
    use clap::Parser;

    use super::*;

    #[test]
    fn the_command_line_is_consistent() {
        Cli::command().debug_assert();
    }

    fn flags(words: &[&str]) -> Flags {
        let words = ["baton", "start"].iter().chain(words);
        match Cli::try_parse_from(words).unwrap().command {
            Command::Start(args) => args.flags,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn flag_aliases_are_accepted_and_the_last_value_wins() {
        for name in ["--node.block_time", "--evnode.node.block_time", "--rollkit.node.block_time"] {
            assert_eq!(flags(&[name, "3s"]).0["node.block_time"], "3s");
        }
        let twice = flags(&["--evnode.node.block_time", "3s", "--node.block_time=4s"]);
        assert_eq!(twice.0["node.block_time"], "4s");
        assert_eq!(flags(&["--kv-endpoint", "127.0.0.1:1"]).0["kv.listen"], "127.0.0.1:1");
        let joins = flags(&["--join", "10.0.0.1:5001", "--witness"]);
        assert_eq!((&*joins.0["raft.join"], &*joins.0["raft.witness"]), ("10.0.0.1:5001", "true"));
    }

    #[test]
    fn a_switch_without_a_value_means_yes() {
        let given = flags(&["--evnode.node.aggregator", "--node.lazy_mode=false"]);
        assert_eq!((&*given.0["node.aggregator"], &*given.0["node.lazy_mode"]), ("true", "false"));
    }

    #[test]
    fn a_tilde_after_an_equals_sign_is_the_users_home() {
        let user = std::env::home_dir().unwrap();
        assert_eq!(
            expand_tilde("--home=~/x".into()),
            OsString::from(format!("--home={}", user.join("x").display()))
        );
        for other in ["--home=x", "~/x", "--home", "--da.namespace=~x"] {
            assert_eq!(expand_tilde(other.into()), other);
        }
    }

    #[test]
    fn node_and_run_are_aliases_of_start() {
        for name in ["start", "node", "run"] {
            let cli = Cli::try_parse_from(["baton", "--home", "/h", name]).unwrap();
            assert!(matches!(cli.command, Command::Start(_)), "{name}");
            assert_eq!(cli.home.as_deref(), Some(std::path::Path::new("/h")));
        }
    }
    #[test]
    fn the_missing_guard_error_suggests_a_valid_command() {
        let advice = Refusal::Missing(Height(1)).to_string();
        let command = advice.split('`').nth(1).expect("a command in backticks");
        let cli = Cli::try_parse_from(command.split(' ')).unwrap();
        assert!(matches!(cli.command, Command::Keys(_)), "{command}");
    }
}
