//! Parses the command line and dispatches to the subcommands.
//!
//! Commands write data to stdout and all other output to stderr.

mod added;
pub mod args;
mod bundle;
pub mod cluster;
pub mod da;
mod da_account;
pub mod force;
mod help;
mod members;
pub mod net_info;
mod owner;
mod profile;
mod prove;
pub mod queue;
mod remote;
mod remote_backup;
mod resume;
mod roster;
pub mod rotation;
mod running;
pub mod snapshot;
pub mod timing;
pub mod tools;
pub mod wait;

use std::ffi::OsString;
use std::future::Future;
use std::io;

pub use baton_core::place;
use baton_core::signer_service::{self, args::SignerArgs};
use baton_core::{start, this_thread};
use clap::FromArgMatches;
use tokio::signal::unix::{SignalKind, signal};

use crate::cli::added::Added;
use crate::cli::args::{Cli, Command, DaArgs, KeysCommand, NodeArgs, StoreCommand};
use crate::cli::cluster::{ClusterArgs, ClusterCommand};
use crate::cli::da::DaCommand;
use crate::cli::snapshot::SnapshotCommand;
use crate::config::{Env, Flags, Settings, text};
use crate::exit::{ExitCode, ExitError};
use crate::logging::{self, print};
use crate::{
    backup, chain_tool, dev_da, devnet, doctor, import, init, load, recover, run, store_tool, tls_tool,
};

/// Runs the command given on the process's command line. On failure, the last line on stderr states the cause
/// and the remedy.
#[must_use]
pub fn main() -> ExitCode {
    let words: Vec<OsString> = std::env::args_os().map(expand_tilde).collect();
    let matches = help::parse(&words);
    let ended = matches.and_then(|matches| match Added::of(&matches)? {
        Some(command) => Ok(command.run(matches.get_one("home_before").cloned())),
        None => Ok(run(Cli::from_arg_matches(&matches)?, &matches)),
    });
    let ended = match ended {
        Ok(ended) => ended,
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
    match flag.filter(|(_, value)| *value == "~" || value.starts_with("~/")) {
        Some((name, value)) => format!("{name}={}", text::path(value).display()).into(),
        None => argument,
    }
}

/// Returns the version of this release, followed by the Git commit if the build recorded one.
#[must_use]
pub fn version() -> String {
    let commit = option_env!("BATON_COMMIT").map(|commit| format!(" ({commit})")).unwrap_or_default();
    format!("{}{commit}", baton_core::version())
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

fn run(cli: Cli, matches: &clap::ArgMatches) -> Result<(), ExitError> {
    let before = cli.home;
    refuse_home(before.is_some(), &cli.command)?;
    let with_home = |mut args: NodeArgs| {
        args.home = args.home.or(before.clone());
        args
    };
    match cli.command {
        Command::Init(mut args) => {
            args.node = with_home(args.node);
            let flags = matches.subcommand_matches("init").expect("the command is `init`");
            init::run_with(&args, &init::AddedArgs::from_arg_matches(flags).map_err(ExitError::usage)?)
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
            run::run(start::prepare_build(&with_home(*args), &version())?)
        }
        Command::Doctor(mut args) => {
            args.node = with_home(args.node);
            doctor::run(&args)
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
        Command::Resume(mut node) => {
            node.home = node.home.or(before);
            let flags = matches.subcommand_matches("resume").expect("the command is `resume`");
            run_client(resume::run(node, flags))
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
            let flags = matches.subcommand_matches("force").expect("the command is `force`");
            let port = force::port::PortArgs::from_arg_matches(flags).map_err(ExitError::usage)?;
            if port.listen.is_some() {
                force::port::run(port, &args.node)
            } else {
                run_client(force::run(*args))
            }
        }
        Command::Chain(mut args) => {
            args.home = args.home.or(before);
            run_client(chain_tool::run(&args))
        }
        Command::Cluster(args) => run_cluster(args.command.with_home(before), matches),
        Command::Da(DaArgs { command: Some(DaCommand::Repost { blocks, mut node }), .. }) => {
            node.home = node.home.or(before);
            run_client(da::repost(blocks, node))
        }
        Command::Da(DaArgs { command: Some(DaCommand::Move { yes, node }), .. }) => {
            da::move_chain(yes, &with_home(*node))
        }
        Command::Da(args) => serve_da(args, matches),
        Command::Devnet(mut args) => {
            log_from_env()?;
            let is_given = |id: &str| {
                let source = matches.subcommand_matches("devnet").and_then(|flags| flags.value_source(id));
                source == Some(clap::parser::ValueSource::CommandLine)
            };
            devnet::existing::adopt_shape(&mut args, is_given)?;
            let amsterdam = is_given(help::AMSTERDAM);
            if amsterdam && args.engine != "evm" {
                return Err(ExitError::usage("--amsterdam needs --engine evm"));
            }
            if is_given(help::RESET) {
                devnet::existing::reset(&args, &crate::app::names())?;
            }
            block_on(devnet::run_with(args, &crate::app::names(), amsterdam))
        }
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
        Command::Backup(args) => {
            let remote =
                remote_backup::flags(matches).map_or(Ok(None), |flags| flags.client(before.as_deref()))?;
            match (args.command, remote) {
                (backup::BackupCommand::Create(args), Some(remote)) => remote_backup::run(&args, &remote),
                (command, _) => backup::run(command, before),
            }
        }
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
            clap_complete::generate(shell, &mut help::unshaped(), "baton", &mut script);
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
    let env = Env::of_process();
    let about_logs = env.0.into_iter().filter(|(name, _)| name.starts_with("BATON_LOG_")).collect();
    let settings = Settings::gather(None, &Flags::default(), &Env(about_logs))?;
    logging::start(&settings.log())
}

fn run_cluster(command: ClusterCommand, matches: &clap::ArgMatches) -> Result<(), ExitError> {
    match command {
        ClusterCommand::Wait(args) => run_client(wait::wait_from(wait::TimeoutStart::of(matches), args)),
        command => run_client(cluster::cluster(command)),
    }
}

fn serve_da(args: DaArgs, matches: &clap::ArgMatches) -> Result<(), ExitError> {
    ignore_hangup()?;
    let flags = matches.subcommand_matches("da").expect("the command is `da`");
    let mode = dev_da::StrictConfig::from_arg_matches(flags).map_err(ExitError::usage)?;
    log_from_env()?;
    block_on(async {
        let stop = stop_signal()?;
        let server = dev_da::bind_with(args.into(), mode).await?;
        server.serve(stop).await;
        Ok(())
    })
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
        crate::exit::leave_soon(ExitCode::Clean);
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
    use clap::{CommandFactory, Parser};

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
