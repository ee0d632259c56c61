//! Shapes `--help`: commands by task, and for each its own flags and an example. Only `start` lists the settings.

use std::ffi::OsString;
use std::fmt::Write;

use clap::{ArgMatches, Command, CommandFactory};

use super::args::Cli;
use crate::config::table;

/// The top-level commands by task.
const TASKS: [(&str, &[&str]); 6] = [
    ("Setup", &["init", "import", "config", "doctor", "tls", "profile"]),
    ("Operation", &["start", "stop", "cluster", "handoff", "pause", "resume", "log-level", "net-info"]),
    ("Chain", &["chain", "keys", "signer", "queue", "force", "da"]),
    ("Recovery", &["bundle", "backup", "snapshot", "recover", "rollback", "store", "unsafe-clean"]),
    ("Development", &["devnet", "load"]),
    ("Other", &["version", "completions"]),
];

/// The arguments of one example per line.
const EXAMPLES: &str = include_str!("examples.txt");

const SETTINGS: &str = "\n\nEvery setting is also a flag of this command: see `baton start --help`.";

/// Parses a command line. Shaping visits every setting of every command, so it is left to a line that prints help or an
/// error.
///
/// # Errors
///
/// Returns the usage error, or the requested help.
pub(super) fn parse(words: &[OsString]) -> Result<ArgMatches, clap::Error> {
    unshaped().try_get_matches_from(words).or_else(|_| command().try_get_matches_from(words))
}

pub(super) fn unshaped() -> Command {
    let command = super::bundle::add_to(super::da_account::add_to(Cli::command()));
    super::operations::add_to(super::prove::add_to(super::roster::add_to(command)))
}

pub(super) fn command() -> Command {
    let command = unshaped();
    let mut template = "{about}\n\nUsage: {usage}\n".to_owned();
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

    #[test]
    fn every_command_has_a_task_and_a_short_help_with_an_example() {
        let (mut top, mut left) = (command(), vec![]);
        let overview = top.render_help().to_string();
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
    fn every_example_is_accepted() {
        let hex = "ab".repeat(32);
        for line in EXAMPLES.replace("ADDRESS", &hex).replace("HASH", &hex).lines() {
            let parsed = command().try_get_matches_from(["baton"].into_iter().chain(line.split(' ')));
            assert!(parsed.is_ok(), "{line}: {}", parsed.unwrap_err());
        }
    }
}
