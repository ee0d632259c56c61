//! `baton cluster run` and `baton backup drill`. They are in no enum of commands, because other programs match those
//! exhaustively.

use std::path::PathBuf;

use clap::{ArgMatches, Args, Command, FromArgMatches, Subcommand};

use crate::backup::drill::{self, DrillArgs};
use crate::exit::ExitError;
use crate::plan::operations::{self, Operation};

pub(super) fn add_to(baton: Command) -> Command {
    let run = Operation::augment_subcommands(Command::new("run")).subcommand_required(true);
    let drill = DrillArgs::augment_args(Command::new("drill"));
    baton
        .mut_subcommand("cluster", |it| it.subcommand(run))
        .mut_subcommand("backup", |it| it.subcommand(drill))
}

/// Runs the command if it is one of these.
pub(super) fn run(matches: &ArgMatches) -> Option<Result<Result<(), ExitError>, clap::Error>> {
    let before = matches.get_one::<PathBuf>("home_before").cloned();
    let (group, commands) = matches.subcommand()?;
    match (group, commands.subcommand()?) {
        ("cluster", ("run", _)) if before.is_some() => {
            Some(Ok(Err(ExitError::usage("`cluster run` accepts no --home"))))
        }
        ("cluster", ("run", given)) => {
            Some(Operation::from_arg_matches(given).map(|it| operations::run(&it)))
        }
        ("backup", ("drill", given)) => {
            Some(DrillArgs::from_arg_matches(given).map(|args| drill::run(args, before)))
        }
        _ => None,
    }
}
