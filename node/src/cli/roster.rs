//! `baton cluster roster`.

use std::path::PathBuf;

use baton_base::exit::ExitError;
use baton_base::logging::{note, print};
use baton_messages::roster::{Roster, STATEMENTS};
use baton_messages::text::decode_lossy;
use baton_ports::signer::files;
use baton_runtime::config::{Flags, table};
use baton_runtime::place::{NodeArgs, StoppedNode};
use baton_web::admin::protocol::{Answer, Command, MAX_LINE_BYTES};
use baton_web::control::access_file::AccessList;
use clap::Args;

use crate::cli::remote::RemoteArgs;
use crate::cli::running::{RunningNodeArgs, after_forwarding, refused, reply, unexpected_reply};

#[derive(Clone, Debug, Args)]
pub(crate) struct RosterArgs {
    #[arg(value_name = "STATEMENT", help = format!("One of: {STATEMENTS}"))]
    words: Vec<String>,

    /// Apply the statements in this file, one per line, in one step.
    #[arg(long, value_name = "FILE", conflicts_with = "words")]
    file: Option<PathBuf>,

    /// The reason for a change, shown in the audit events.
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,

    /// The home directory of the running node [env: BATON_HOME] [default: ~/.baton].
    #[arg(long, value_name = "DIR")]
    pub home: Option<PathBuf>,

    #[command(flatten)]
    remote: RemoteArgs,
}

pub(super) async fn run(args: RosterArgs) -> Result<(), ExitError> {
    let text = match &args.file {
        Some(path) => {
            let bytes = files::read_public(path, MAX_LINE_BYTES as u64).map_err(ExitError::usage)?;
            decode_lossy(&bytes).into_owned()
        }
        None => args.words.join(" "),
    };
    let statements = text.lines().filter(|line| !line.starts_with('#')).map(str::to_owned).collect();
    let command = Command::Roster { statements, reason: args.reason.unwrap_or_default() };
    let node = RunningNodeArgs::at(args.home, args.remote);
    let report = match reply(&node, command).await? {
        Answer::Roster(report) => *report,
        Answer::Refused(refusal) => return Err(refused(&after_forwarding(refusal))),
        other => return Err(unexpected_reply(&other)),
    };
    let operators = match node.client()? {
        Some(_) => report.operators,
        None => Some(local_operators(node.home).unwrap_or_default()),
    };
    for name in operators.map(|names| unknown(&text, &report.roster, &names)).unwrap_or_default() {
        note(&format!(
            "warning: {name} is revoked, but is neither a named member nor an operator: check the spelling"
        ));
    }
    print(&report.roster.to_string())
}

fn local_operators(home: Option<PathBuf>) -> Option<Vec<String>> {
    let node = StoppedNode::of(&NodeArgs { home, flags: Flags::default() }).ok()?;
    let path = node.files.root().join(node.settings.value(table::CONTROL_ACCESS));
    Some(AccessList::load(&path).ok()?.names())
}

/// Returns the names that `statements` revoke, and that belong to no member or operator.
fn unknown(statements: &str, roster: &Roster, operators: &[String]) -> Vec<String> {
    let given = Roster::default().edited(&statements.lines().collect::<Vec<_>>()).unwrap_or_default();
    let is_known = |label: &String| {
        roster.members.contains_key(label)
            || operators.contains(label)
            || baton_runtime::keys::parse_address(label).is_ok()
    };
    given.revoked.into_iter().filter(|label| !is_known(label)).collect()
}
