//! The commands that came after the release of `Command` and its groups, which other programs match exhaustively.

use std::path::PathBuf;

use clap::{ArgMatches, Command, FromArgMatches, Subcommand};

use super::{bundle, da_account, owner, prove, roster, run_client};
use crate::backup::drill::{self, DrillArgs};
use crate::chain_tool::added::{self as chain, AcceptArgs, SendersArgs};
use crate::exit::ExitError;
use crate::plan::operations::{self, Operation};
use crate::plan::starter::{self, StarterArgs};

#[derive(Debug, Subcommand)]
pub(super) enum Added {
    /// Collect status, events, warnings and settings of all nodes into one file, without secrets.
    Bundle(bundle::BundleArgs),
    Drill(DrillArgs),
    New(StarterArgs),
    /// Show or change the named members, self-repair, preferred leaders and revoked certificates.
    Roster(roster::RosterArgs),
    #[command(subcommand)]
    Run(Operation),
    /// Create, import, show or export the Celestia account with which this node signs.
    #[command(subcommand)]
    Account(da_account::AccountCommand),
    /// Print the call with which another operator's admin hands the chain over to a key of this home.
    Prove(prove::ProveArgs),
    Senders(SendersArgs),
    Accept(AcceptArgs),
}

/// Returns the command below which an added one is listed, or `None` for the top level.
fn group_of(name: &str) -> Option<&'static str> {
    match name {
        "drill" => Some("backup"),
        "new" | "roster" | "run" => Some("cluster"),
        "account" => Some("da"),
        "accept" | "senders" => Some("chain"),
        "prove" => Some("keys"),
        _ => None,
    }
}

impl Added {
    /// Puts each command into its group.
    pub(super) fn add_to(mut baton: Command) -> Command {
        for command in Self::augment_subcommands(Command::new("added")).get_subcommands().cloned() {
            baton = match group_of(command.get_name()) {
                Some(group) => baton.mut_subcommand(group, |group| group.subcommand(command)),
                None => baton.subcommand(command),
            };
        }
        baton
    }

    /// Returns the command, if it is one of these.
    pub(super) fn of(matches: &ArgMatches) -> Result<Option<Self>, clap::Error> {
        let Some((first, below)) = matches.subcommand() else { return Ok(None) };
        let parent = match below.subcommand_name() {
            Some(second) if group_of(second) == Some(first) => below,
            _ if group_of(first).is_none() && Self::has_subcommand(first) => matches,
            _ => return Ok(None),
        };
        Self::from_arg_matches(parent).map(Some)
    }

    /// Runs the command. `before` is the `--home` in front of it.
    pub(super) fn run(self, before: Option<PathBuf>) -> Result<(), ExitError> {
        match self {
            Self::New(_) | Self::Run(_) if before.is_some() => {
                Err(ExitError::usage("`cluster new` and `cluster run` accept no --home"))
            }
            Self::Bundle(args) => run_client(bundle::run(args, before)),
            Self::Drill(args) => drill::run(args, before),
            Self::New(args) => starter::run(&args),
            Self::Roster(args) => run_client(roster::run(args, before)),
            Self::Run(operation) => operations::run(&operation),
            Self::Account(command) => da_account::run(command, before),
            Self::Prove(args) => prove::run(args, before),
            Self::Senders(mut args) => {
                args.home = args.home.or(before);
                run_client(chain::senders(&args))
            }
            Self::Accept(mut args) => {
                args.home = args.home.or(before);
                if args.plan.is_none() {
                    owner::switch_with_file(args.home.as_deref(), Some(("--stdin", &args.file)))?;
                }
                chain::accept(&args)
            }
        }
    }
}
