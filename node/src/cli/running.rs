//! Sends commands to a running node over its admin socket, and maps failures to exit codes.

use std::path::PathBuf;

use clap::Args;

use crate::admin::client;
use crate::admin::protocol::{Answer, Command, Kind, Refusal};
use crate::cli::place::home;
use crate::exit::{ExitCode, ExitError};
use crate::home::Home;

/// The location of a running node.
#[derive(Clone, Debug, Default, Args)]
pub struct RunningNodeArgs {
    /// The home directory of the running node [env: BATON_HOME] [default: ~/.baton].
    #[arg(long, value_name = "DIR")]
    pub home: Option<PathBuf>,
}

/// Sends a command, and converts a refusal into an error with the matching exit code.
pub(super) async fn ask(node: &RunningNodeArgs, command: Command) -> Result<Answer, ExitError> {
    match reply(node, command).await? {
        Answer::Refused(refusal) => Err(refused(&refusal)),
        answer => Ok(answer),
    }
}

/// Sends a command. Unlike `ask`, returns a refusal as an `Answer` instead of an error.
pub(super) async fn reply(node: &RunningNodeArgs, command: Command) -> Result<Answer, ExitError> {
    let root = home(node.home.as_deref())?;
    let socket = Home::new(&root).admin_socket();
    let is_read_only = !command.is_mutating();
    match client::ask(&root, &socket, command).await {
        Ok(answer) => Ok(answer),
        Err(error) => {
            let code = match &error {
                client::Error::NotRunning { .. } => ExitCode::RetryLater,
                // The node may already have executed the command, so the exit code must not suggest a retry.
                client::Error::Broken(_) | client::Error::TimedOut(_) if !is_read_only => ExitCode::Other,
                client::Error::Broken(_) | client::Error::TimedOut(_) => ExitCode::RetryLater,
                client::Error::Forbidden { .. } => ExitCode::Usage,
                client::Error::OtherVersion(_) => ExitCode::Other,
            };
            Err(ExitError::new(code, error))
        }
    }
}

pub(super) fn unexpected_reply(answer: &Answer) -> ExitError {
    ExitError::other(format!("the node sent an unexpected reply: {}", answer.words()))
}

/// Converts a refusal into an error. The exit code indicates the next step:
///
/// - 64: change the command.
/// - 75: retry later or on another member.
/// - 1: check the cluster status, because the outcome is unknown.
pub(super) fn refused(refusal: &Refusal) -> ExitError {
    let code = match refusal.kind {
        Kind::BadRequest | Kind::Forbidden | Kind::Refused => ExitCode::Usage,
        Kind::Busy
        | Kind::NotLeader
        | Kind::Version
        | Kind::InProgress
        | Kind::Aborted
        | Kind::Unavailable => ExitCode::RetryLater,
        Kind::Unconfirmed => ExitCode::Other,
    };
    let leader_hint = refusal.leader.as_ref().map(|leader| {
        let at = |what: &str, address: &str| match address {
            "" => String::new(),
            address => format!(", {what} {address}"),
        };
        let (cluster, rpc) = (at("cluster address", &leader.address), at("rpc", &leader.rpc));
        format!(": {} leads in term {}{cluster}{rpc}; run the command there", leader.name, leader.term)
    });
    ExitError::new(code, format!("{}{}", refusal.message, leader_hint.unwrap_or_default()))
}

#[cfg(test)]
mod tests {
    use baton_messages::cluster::LeaderHint;
    use baton_messages::types::Term;

    use super::*;

    #[test]
    fn a_refusal_says_where_to_run_the_command_instead() {
        let leader = LeaderHint {
            name: "node2".to_owned(),
            address: "10.0.0.2:5001".to_owned(),
            rpc: "10.0.0.2:7331".to_owned(),
            term: Term(7),
            ..LeaderHint::default()
        };
        let refusal =
            Refusal { leader: Some(leader), ..Refusal::new(Kind::NotLeader, "this node does not lead") };
        let error = refused(&refusal);
        assert_eq!(error.code, ExitCode::RetryLater);
        for named in [&*refusal.message, "node2", "term 7", "10.0.0.2:5001", "10.0.0.2:7331"] {
            assert!(error.message.contains(named), "{error}");
        }
        assert_eq!(refused(&Refusal::new(Kind::Refused, "two voters")).code, ExitCode::Usage);
        assert_eq!(refused(&Refusal::new(Kind::Unconfirmed, "no quorum")).code, ExitCode::Other);
    }
}
