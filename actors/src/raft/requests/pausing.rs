//! Records an operator's pause or resume command in the log.
//!
//! Any member accepts the command and forwards it to the leader. A pause stays in effect across leader
//! changes, until another log entry resumes production.

use std::sync::Arc;
use std::time::Duration;

use actix::{Context, Handler, ResponseFuture};
use baton_messages::cluster::{ChangeError, Pause, Resume};
use baton_messages::command::{Command, PAUSE_VERSION, Verdict};
use baton_messages::raft::ProposeError;
use baton_messages::types::{LogIndex, Term};
use tokio::time::{Instant, sleep, timeout};

use crate::members::pausing::{Refusal, check};
use crate::members::shared::{ClusterState, View};
use crate::members::transport::{CallError, Class};
use crate::members::wire::{Answer, Request};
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
        Err(
            error @ (CallError::Denied(_)
            | CallError::Refused(_)
            | CallError::Outlived(_)
            | CallError::TooLarge { .. }),
        ) => Err(ChangeError::Refused(format!("{}: {error}", hint.name))),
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
    record_in(shared, None, reason).await
}

/// Like [`record`], but only in the `expected` term, if there is one.
pub(crate) async fn record_in(
    shared: &Arc<ClusterState>,
    expected: Option<Term>,
    reason: Option<String>,
) -> Result<LogIndex, ChangeError> {
    let (raft, view) = change::leading(shared)?;
    if expected.is_some_and(|term| term.0 != view.current_term) {
        return Err(ChangeError::NotLeader(shared.hint()));
    }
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
