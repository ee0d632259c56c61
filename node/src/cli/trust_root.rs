//! `baton cluster trust-root`, which ends a tie of state roots.

use baton_base::exit::ExitError;
use baton_base::logging::print;
use baton_messages::reason::Kind;
use baton_web::admin::protocol::{Answer, Command};

use crate::cli::running::{RunningNodeArgs, refused, reply, unexpected_reply};

/// Names the state root of one member as the right one.
///
/// # Errors
///
/// Returns an error if the member is unreachable or in no tie, or if the choice is not confirmed.
pub(super) async fn run(node: RunningNodeArgs, is_confirmed: bool) -> Result<(), ExitError> {
    if !is_confirmed {
        return Err(ExitError::usage(describe_choice(&node).await?));
    }
    match reply(&node, Command::TrustRoot).await? {
        Answer::RootTrusted { height, root } => print(&format!(
            "the state root after block {height} is {root}; keep this member running until the next block\n"
        )),
        Answer::Refused(refusal) => Err(refused(&refusal)),
        other => Err(unexpected_reply(&other)),
    }
}

/// Returns what a confirmation would choose.
async fn describe_choice(node: &RunningNodeArgs) -> Result<String, ExitError> {
    let status = match reply(node, Command::Status).await? {
        Answer::Status(status) => status,
        Answer::Refused(refusal) => return Err(refused(&refusal)),
        other => return Err(unexpected_reply(&other)),
    };
    let name = &status.node;
    let mut notes = status.members.iter().filter(|line| line.name == *name).flat_map(|line| &line.notes);
    Ok(match notes.find(|note| note.kind == Kind::RootTie) {
        Some(tie) => format!(
            "nothing was changed. {name}: {}. If a full node has the same root for that block, run the command again \
             with --yes. That cannot be undone",
            tie.text
        ),
        None => format!(
            "{name} is in no tie of state roots: choose a member for which `baton cluster status` lists `root_tie`"
        ),
    })
}
