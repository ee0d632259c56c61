//! Shapes `--help`: commands by task, and for each its own flags and an example. Only `start` lists the settings.

use std::ffi::OsString;
use std::fmt::Write;

use baton_runtime::config::table;
use clap::error::ErrorKind;
use clap::{Command, CommandFactory, FromArgMatches, Parser};

use super::args::Cli;

/// The top-level commands by task.
const TASKS: [(&str, &[&str]); 6] = [
    ("Setup", &["init", "import", "config", "doctor", "tls", "profile"]),
    ("Operation", &["start", "stop", "cluster", "handoff", "pause", "resume", "log-level", "net-info"]),
    ("Chain", &["chain", "keys", "signer", "queue", "force", "da", "replay"]),
    ("Recovery", &["bundle", "backup", "snapshot", "recover", "rollback", "store", "unsafe-clean"]),
    ("Development", &["devnet", "load"]),
    ("Other", &["version", "completions"]),
];

const BEGINNING: &str = "\
Try it:       baton devnet --engine evm --nodes 3
Deploy it:    baton cluster new --owner 0xYOUR_ADDRESS 10.0.0.1 10.0.0.2 10.0.0.3
Look at it:   baton status --home DIR
An exploit:   baton pause --reason exploit, then follow docs/operate/exploit.md";

const NO_RESTORE: &str = "there are several ways back: `baton backup restore` for a backup or an archive, \
                          `baton cluster run restore` with a plan, and `baton snapshot restore` for the state of one node\n";

/// The arguments of one example per line.
const EXAMPLES: &str = include_str!("examples.txt");

const SETTINGS: &str = "\n\nEvery setting is also a flag of this command: see `baton start --help`.";

/// Parses a command line. Shaping visits every setting of every command, so it is left to a line that prints help or an
/// error.
///
/// # Errors
///
/// Returns the usage error, or the requested help.
pub(super) fn parse(words: &[OsString]) -> Result<Cli, clap::Error> {
    let mut words = words.to_vec();
    let position = match words.get(1).and_then(|word| word.to_str()) {
        Some("--home") => 3,
        Some(word) if word.starts_with("--home=") => 2,
        _ => 1,
    };
    match words.get(position).and_then(|word| word.to_str()) {
        Some("status") => words.insert(position, "cluster".into()),
        Some("restore") => return Err(clap::Error::raw(ErrorKind::InvalidSubcommand, NO_RESTORE)),
        _ => {}
    }
    Cli::try_parse_from(&words).or_else(|_| Cli::from_arg_matches(&command().try_get_matches_from(&words)?))
}

fn command() -> Command {
    let command = Cli::command();
    let mut template = format!("{{about}}\n\n{BEGINNING}\n\nUsage: {{usage}}\n");
    for (task, names) in TASKS {
        let _ = writeln!(template, "\n{task} commands:");
        for one in names.iter().filter_map(|name| command.find_subcommand(name)) {
            let _ = writeln!(template, "  {:<12}  {}", one.get_name(), one.get_about().unwrap_or_default());
        }
    }
    command.help_template(template + "\nOptions:\n{options}").mut_subcommands(|one| shaped(one, ""))
}

/// `above` has the words between `baton` and the command, each followed by a space.
fn shaped(command: Command, above: &str) -> Command {
    let path = format!("{above}{} ", command.get_name());
    let is_hidden = |arg: &clap::Arg| path != "start " && table::find(arg.get_id().as_str()).is_some();
    let settings = if command.get_arguments().any(is_hidden) { SETTINGS } else { "" };
    let example = EXAMPLES.lines().find(|line| format!("{line} ").starts_with(&path)).unwrap_or_default();
    command
        .after_help(format!("Example:\n  baton {example}{settings}"))
        .mut_args(|arg| if is_hidden(&arg) { arg.hide(true) } else { arg })
        .mut_subcommands(|one| shaped(one, &path))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::args;
    use crate::cli::cluster::ClusterCommand;

    #[test]
    fn every_command_has_a_task_and_a_short_help_with_an_example() {
        let (mut top, mut left) = (command(), vec![]);
        let overview = top.render_help().to_string();
        assert!(overview.contains("baton pause --reason exploit"), "{overview}");
        for one in command().get_subcommands() {
            assert!(overview.contains(&format!("\n  {} ", one.get_name())), "{}", one.get_name());
            left.push((format!("baton {}", one.get_name()), one.clone()));
        }
        while let Some((path, mut one)) = left.pop() {
            left.extend(one.get_subcommands().map(|sub| (format!("{path} {}", sub.get_name()), sub.clone())));
            let help = one.render_long_help().to_string();
            assert!(help.contains(&format!("Example:\n  {path}")), "{help}");
            assert_eq!(help.contains("--audit.keep"), path == "baton start", "{help}");
        }
    }

    #[test]
    fn status_works_and_restore_names_its_commands() {
        let parse = |line: &str| parse(&line.split(' ').map(OsString::from).collect::<Vec<_>>());
        for home in ["", "--home status ", "--home=h "] {
            let parsed = parse(&format!("baton {home}status --json")).unwrap().command;
            let args::Command::Cluster(cluster) = parsed else { panic!("{parsed:?}") };
            assert!(matches!(cluster.command, ClusterCommand::Status { json: true, .. }), "{cluster:?}");
            let refusal = parse(&format!("baton {home}restore")).unwrap_err().to_string();
            assert!(refusal.contains("`baton backup restore`") && !refusal.contains("recover"), "{refusal}");
        }
    }

    #[test]
    fn every_example_is_accepted() {
        let hex = "ab".repeat(32);
        for line in EXAMPLES.replace("ADDRESS", &hex).replace("HASH", &hex).lines() {
            let parsed = command().try_get_matches_from(["baton"].into_iter().chain(line.split(' ')));
            assert!(parsed.is_ok(), "{line}: {}", parsed.unwrap_err());
        }
    }
}
