//! `baton cluster finalize`, which ends the time in which an upgrade can be undone.

use baton_base::exit::ExitError;
use baton_base::logging::print;
use baton_messages::command::COMMAND_VERSION;
use baton_web::admin::protocol::{Answer, Command};

use crate::cli::running::{RunningNodeArgs, ask, unexpected_reply};

/// Finalizes the upgrade through any member.
///
/// # Errors
///
/// Returns an error if the member is unreachable, or if the cluster is not upgraded.
pub(super) async fn run(node: RunningNodeArgs) -> Result<(), ExitError> {
    // The leader checks this too, but one of the previous release does not know the command.
    if let Answer::Status(status) = ask(&node, Command::Status).await?
        && status.command_version < COMMAND_VERSION
    {
        let voters = status.members.iter().filter(|line| line.voter && line.role != "record");
        let old = voters.filter(|line| line.command_version.is_some_and(|known| known < COMMAND_VERSION));
        let names: Vec<&str> = old.map(|line| line.name.as_str()).collect();
        if !names.is_empty() {
            return Err(ExitError::usage(format!("upgrade {} first", names.join(", "))));
        }
    }
    match ask(&RunningNodeArgs { forward: true, ..node }, Command::Finalize).await? {
        Answer::Finalized => print("the upgrade is finalized\n"),
        other => Err(unexpected_reply(&other)),
    }
}
