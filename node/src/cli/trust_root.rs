//! `baton cluster trust-root`, which ends a tie of state roots.

use baton_base::exit::ExitError;
use baton_base::logging::print;
use baton_messages::reason;
use baton_web::admin::protocol::{Answer, Command, Kind, Refusal};

use crate::cli::running::{RunningNodeArgs, refused, reply, unexpected_reply};

/// Names the state root of one member as the right one.
///
/// # Errors
///
/// Returns an error if the member is unreachable, or in no tie.
pub(super) async fn run(node: RunningNodeArgs) -> Result<(), ExitError> {
    match reply(&node, Command::TrustRoot).await? {
        Answer::RootTrusted { height, root } => print(&format!(
            "the state root after block {height} is {root}; keep this member running until the next block\n"
        )),
        Answer::Refused(refusal) if refusal.kind == Kind::BadRequest => Err(explain(&node, &refusal).await),
        Answer::Refused(refusal) => Err(refused(&refusal)),
        other => Err(unexpected_reply(&other)),
    }
}

/// Explains a bad request. A member of 0.6.0 cannot parse the command, and only lists those that it knows.
async fn explain(node: &RunningNodeArgs, refusal: &Refusal) -> ExitError {
    let Ok(Answer::Status(status)) = reply(node, Command::Status).await else { return refused(refusal) };
    let mut notes =
        status.members.iter().filter(|line| line.name == status.node).flat_map(|line| &line.notes);
    if notes.any(|note| note.kind == reason::Kind::RootTie) {
        return refused(refusal);
    }
    ExitError::usage(format!(
        "{} is in no tie of state roots (a member of 0.6.0 never is, and lacks this command): run it on a member \
         for which `baton cluster status` lists `root_tie`",
        status.node
    ))
}
