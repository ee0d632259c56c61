//! Sends commands to a running node over its admin socket or its control API, and maps failures to exit codes.

use std::path::{Path, PathBuf};
use std::time::Duration;

use baton_base::exit::{ExitCode, ExitError};
use baton_base::home::Home;
use baton_messages::control::Options;
use baton_runtime::place::home;
use baton_runtime::this_thread;
use baton_tools::chain_tool::AmendArgs;
use baton_web::admin::protocol::{Answer, Command, Kind, Refusal};
use baton_web::admin::{client, retention};
use clap::Args;
use tokio::time::timeout;

use crate::cli::remote::{Remote, RemoteArgs};

/// Timeout for the part of the status that reports pruning and snapshots.
const RETENTION_WITHIN: Duration = Duration::from_secs(5);

/// The location of a running node.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct RunningNodeArgs {
    /// The home directory of the running node [env: BATON_HOME] [default: ~/.baton].
    #[arg(long, value_name = "DIR")]
    pub home: Option<PathBuf>,

    /// The control API of a running node.
    #[command(flatten)]
    pub remote: RemoteArgs,

    /// On a follower, send a cluster-wide command to the leader instead of refusing it. --remote always does.
    #[arg(long)]
    pub forward: bool,

    /// Change nothing unless this is the current term (see `cluster status`).
    #[arg(long, value_name = "N")]
    pub term: Option<u64>,

    /// Make a change at most once: a repetition with this key gets the first result, also after a failover.
    #[arg(long, value_name = "KEY", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub idempotency_key: Option<String>,

    /// The reason for a change, shown in the audit events. With --remote, --force and trust-root require it.
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    pub reason: String,
}

impl RunningNodeArgs {
    /// Returns the arguments for a node at this home or control API.
    pub(super) fn at(home: Option<PathBuf>, remote: RemoteArgs) -> Self {
        Self { home, remote, ..Self::default() }
    }

    /// Returns the client of the control API, or `None` for a local node.
    pub(super) fn client(&self) -> Result<Option<Remote>, ExitError> {
        self.remote.client(self.home.as_deref())
    }

    /// Returns the report on pruning and snapshots, or `None` if the node does not reply or has none.
    pub(super) async fn retention(&self) -> Option<retention::Report> {
        match timeout(RETENTION_WITHIN, send(self, Command::Retention)).await {
            Ok(Ok(Answer::Retention(report))) => Some(*report),
            _ => None,
        }
    }

    /// Refuses several URLs, for a command whose node only the operator can choose.
    pub(super) fn require_one_node(&self) -> Result<(), ExitError> {
        self.client()?.map_or(Ok(()), |remote| remote.require_one_url())
    }

    /// Returns the options of a command. The queries that precede a change get none.
    fn options(&self, command: &Command) -> Options {
        if !command.is_mutating() && !command.is_cluster_wide() {
            return Options::default();
        }
        let mut idempotency_key = self.idempotency_key.clone().unwrap_or_default();
        // A long drop consists of several commands, and each needs its own key.
        if let (Command::QueueDrop { ids, .. }, Some(_)) = (command, &self.idempotency_key) {
            idempotency_key.extend(ids.first().map(|id| format!("/{}", hex::encode(&id.0))));
        }
        let reason = if command.has_reason() { String::new() } else { self.reason.clone() };
        Options { forward: self.forward, term: self.term, idempotency_key, reason, ..Options::default() }
    }
}

/// Sends a command, and converts a refusal into an error with the matching exit code.
pub(super) async fn ask(node: &RunningNodeArgs, command: Command) -> Result<Answer, ExitError> {
    match reply(node, command).await? {
        Answer::Refused(refusal) => Err(refused(&refusal)),
        answer => Ok(answer),
    }
}

/// Like [`ask`], for the commands of `baton chain`, which the leader runs.
pub(super) fn ask_leader(
    home: Option<&Path>,
    args: &AmendArgs,
    command: Command,
) -> Result<Answer, ExitError> {
    let remote = RemoteArgs { remote: args.remote.clone(), remote_tls: args.remote_tls.clone() };
    let reason = args.reason.clone().unwrap_or_default();
    let node =
        RunningNodeArgs { forward: true, reason, ..RunningNodeArgs::at(home.map(Path::to_owned), remote) };
    this_thread()?.block_on(ask(&node, command))
}

/// Sends a command. Unlike `ask`, returns a refusal as an `Answer` instead of an error.
pub(super) async fn reply(node: &RunningNodeArgs, command: Command) -> Result<Answer, ExitError> {
    Ok(match send(node, command).await? {
        Answer::Refused(refusal) if node.forward => Answer::Refused(after_forwarding(refusal)),
        answer => answer,
    })
}

/// Moves the leader's name into the message, so that [`refused`] does not recommend `--forward`.
pub(super) fn after_forwarding(mut refusal: Refusal) -> Refusal {
    if let Some(leader) = refusal.leader.take() {
        refusal.message +=
            &format!(": {} leads in term {}; try again, or run the command there", leader.name, leader.term);
    }
    refusal
}

async fn send(node: &RunningNodeArgs, command: Command) -> Result<Answer, ExitError> {
    let options = node.options(&command);
    if let Some(remote) = node.client()? {
        return remote.send(&command, &options).await;
    }
    let root = home(node.home.as_deref())?;
    let socket = Home::new(&root).admin_socket();
    // A repeated edit of the roster or the amendments changes nothing.
    let is_repeatable =
        !command.is_mutating() || matches!(command, Command::Roster { .. } | Command::Amend { .. });
    match client::ask(&root, &socket, command, options).await {
        Ok(answer) => Ok(answer),
        Err(error) => {
            let code = match &error {
                client::Error::NotRunning { .. } => ExitCode::RetryLater,
                // The node may already have executed the command, so the exit code must not suggest a retry.
                client::Error::Broken(_) | client::Error::TimedOut(_) if !is_repeatable => ExitCode::Other,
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
        | Kind::Term
        | Kind::RateLimited
        | Kind::Unrecorded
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
        format!(
            ": {} leads in term {}{cluster}{rpc}; run the command there, or add --forward",
            leader.name, leader.term
        )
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
        let forwarded = refused(&after_forwarding(refusal)).message;
        assert!(forwarded.contains("node2") && !forwarded.contains("--forward"), "{forwarded}");
        assert_eq!(refused(&Refusal::new(Kind::Refused, "two voters")).code, ExitCode::Usage);
        assert_eq!(refused(&Refusal::new(Kind::Unconfirmed, "no quorum")).code, ExitCode::Other);
    }
}
