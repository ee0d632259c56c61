//! Records an operator's pause or resume command in the log.
//!
//! Any member accepts the command and forwards it to the leader. A pause stays in effect across leader
//! changes, until another log entry resumes production.

use std::sync::Arc;
use std::time::Duration;

use actix::{Context, Handler, ResponseFuture};
use baton_messages::cluster::{ChangeError, Pause, Resume};
use baton_messages::command::{Command, MAX_PAUSE_REASON, PAUSE_VERSION, Verdict};
use baton_messages::raft::ProposeError;
use baton_messages::types::{LogIndex, Term};
use tokio::time::{Instant, sleep, timeout};

use super::shared::{ClusterState, View};
use super::transport::{CallError, Class};
use super::wire::{Answer, Request};
use crate::raft::Raft;
use crate::raft::change;
use crate::raft::proposing::write;

/// Interval between checks for missing status reports.
const REPORT_POLL_INTERVAL: Duration = Duration::from_millis(10);

impl Handler<Pause> for Raft {
    type Result = ResponseFuture<Result<LogIndex, ChangeError>>;

    fn handle(&mut self, message: Pause, _: &mut Context<Self>) -> Self::Result {
        let shared = self.shared.clone();
        Box::pin(async move { send_request(&shared, Some(message.reason)).await })
    }
}

impl Handler<Resume> for Raft {
    type Result = ResponseFuture<Result<LogIndex, ChangeError>>;

    fn handle(&mut self, _: Resume, _: &mut Context<Self>) -> Self::Result {
        let shared = self.shared.clone();
        Box::pin(async move { send_request(&shared, None).await })
    }
}

/// Records the command if this node is the leader, and forwards it otherwise. A `reason` of `None` means
/// resume.
async fn send_request(shared: &Arc<ClusterState>, reason: Option<String>) -> Result<LogIndex, ChangeError> {
    let elsewhere = shared.leader().filter(|(_, hint)| hint.id != shared.id());
    let Some((leader, hint)) = elsewhere else { return record(shared, reason).await };
    // Wait longer than the leader's own timeout, so that its reply arrives first.
    let within = shared.times.request_timeout * 2;
    match shared.send_request(leader, Class::Bulk, &Request::Pause { reason }, within).await {
        Ok(Answer::Pause(recorded)) => recorded,
        Ok(other) => Err(ChangeError::Unconfirmed(format!("{}: unexpected reply: {other:?}", hint.name))),
        Err(error @ (CallError::Denied(_) | CallError::Refused(_) | CallError::TooLarge { .. })) => {
            Err(ChangeError::Refused(format!("{}: {error}", hint.name)))
        }
        Err(error @ (CallError::Unreachable(_) | CallError::TimedOut(_))) => {
            Err(ChangeError::Unconfirmed(format!("{}: {error}", hint.name)))
        }
    }
}

/// Appends a pause entry, or a resume entry if `reason` is `None`. This node must be the leader.
pub(crate) async fn record(
    shared: &Arc<ClusterState>,
    reason: Option<String>,
) -> Result<LogIndex, ChangeError> {
    let (raft, view) = change::leading(shared)?;
    let refused = |refusal: Refusal| ChangeError::Refused(refusal.to_string());
    let (term, active) = (Term(view.current_term), shared.reader().command_version());
    // A new cluster activates its version only at the leader's next maintenance run. Do it now instead.
    let supported = match active < PAUSE_VERSION {
        true => supported_version(shared, &view).await.map_err(refused)?.max(active),
        false => active,
    };
    check(reason.as_deref(), supported).map_err(refused)?;
    let written = async {
        if supported > active {
            write(raft.clone(), term, Command::Activate(supported)).await?;
        }
        write(raft, term, Command::Pause(reason)).await
    };
    let within = shared.times.request_timeout;
    match timeout(within, written).await {
        Ok(Ok((index, Verdict::Recorded))) => Ok(index),
        Ok(Ok((index, verdict))) => {
            Err(ChangeError::Unconfirmed(format!("unexpected result of entry {index}: {verdict}")))
        }
        Ok(Err(ProposeError::NotLeader { .. })) => Err(ChangeError::NotLeader(shared.hint())),
        Ok(Err(error)) => Err(ChangeError::Unconfirmed(error.to_string())),
        Err(_) => Err(ChangeError::Unconfirmed(format!("no quorum stored it within {within:?}"))),
    }
}

/// Returns the newest command version that every voter supports. Waits briefly for missing status reports.
pub(super) async fn supported_version(shared: &ClusterState, view: &View) -> Result<u8, Refusal> {
    let deadline = Instant::now() + shared.silent_after().min(shared.times.request_timeout / 2);
    loop {
        let silent = shared.quorum(view).map(|quorum| quorum.silent).unwrap_or_default();
        if silent.is_empty() {
            break;
        }
        if Instant::now() >= deadline {
            return Err(Refusal::Unreported(silent.join(", ")));
        }
        sleep(REPORT_POLL_INTERVAL).await;
    }
    let reports = shared.conditions();
    let others = view.membership_config.membership().voter_ids().filter(|id| *id != shared.id());
    let versions = others.map(|id| reports.get(&id).map_or(0, |(report, _)| report.command_version));
    Ok(versions.fold(shared.store.known_command_version(), u8::min))
}

/// The reason why a pause or resume command is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// A voter supports only this command version, which has no pauses.
    #[error(
        "a pause requires log entries of version {PAUSE_VERSION}, but a voter supports only version {0}: upgrade every voter, \
         then retry after a moment"
    )]
    Version(u8),
    /// The command version of these voters is unknown.
    #[error(
        "a pause requires log entries of version {PAUSE_VERSION}, and {0} did not report a version: start every voter"
    )]
    Unreported(String),
    /// The reason text is too long.
    #[error("the reason is longer than {MAX_PAUSE_REASON} bytes")]
    TooLong,
}

/// Checks that the entry can be appended.
///
/// The check deliberately ignores whether production is currently paused. A second pause must succeed,
/// because it may be a retry after a lost reply. A resume must succeed even if production seems to be
/// running, because this leader may not have applied the pause yet.
fn check(reason: Option<&str>, version: u8) -> Result<(), Refusal> {
    if version < PAUSE_VERSION {
        return Err(Refusal::Version(version));
    }
    match reason {
        Some(reason) if reason.len() > MAX_PAUSE_REASON => Err(Refusal::TooLong),
        Some(_) | None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pause_requires_a_log_entry_version_that_supports_it() {
        for asked in [Some("da"), None] {
            assert_eq!(check(asked, PAUSE_VERSION - 1), Err(Refusal::Version(PAUSE_VERSION - 1)));
            assert_eq!(check(asked, PAUSE_VERSION), Ok(()));
        }
    }

    #[test]
    fn the_length_of_a_reason_is_limited() {
        let long = "x".repeat(MAX_PAUSE_REASON + 1);
        assert_eq!(check(Some(&long), PAUSE_VERSION), Err(Refusal::TooLong));
        assert_eq!(check(Some(&long[1..]), PAUSE_VERSION), Ok(()));
    }
}
