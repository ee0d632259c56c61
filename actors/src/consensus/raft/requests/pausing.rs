//! Records an operator's pause or resume command in the log.
//!
//! Any member accepts the command and forwards it to the leader. A pause stays in effect across leader
//! changes, until another log entry resumes production. A resume that needs DA while DA is unavailable is recorded as a
//! pause that the leader ends by itself (ADR 55).

use std::time::Duration;

use baton_messages::cluster::ChangeError;
use baton_messages::command::{Command, MAX_PAUSE_REASON, PAUSE_VERSION, SHARED_VERSION, Verdict};
use baton_messages::tips::{CheckResume, PauseKind, awaits_da};
use baton_messages::types::{LogIndex, Term};
use tokio::time::{Instant, sleep};
use tracing::warn;

use crate::consensus::members::ask::LeaderError;
use crate::consensus::members::pausing::{Refusal, check};
use crate::consensus::members::question;
use crate::consensus::members::shared::{ClusterState, Openraft, View};
use crate::consensus::members::transport::CallError;
use crate::consensus::raft::proposing::confirmed;
use crate::consensus::raft::{change, settings_record};

/// Interval between checks for missing status reports.
const REPORT_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Records the command if this node is the leader, and forwards it otherwise. A `reason` of `None` means
/// resume.
pub(crate) async fn send(shared: &ClusterState, reason: Option<String>) -> Result<LogIndex, ChangeError> {
    // Wait longer than the leader's own timeout, so that its reply arrives first.
    let question = question::pause(reason.clone()).within(shared.times.request_timeout * 2);
    match shared.ask_leader(None, &question).await {
        Ok(recorded) => recorded,
        Err(LeaderError::Unknown | LeaderError::Local) => record(shared, None, reason).await,
        Err(error @ LeaderError::Call(_, CallError::Unreachable(_) | CallError::TimedOut(_))) => {
            Err(ChangeError::Unconfirmed(error.to_string()))
        }
        Err(error) => Err(ChangeError::Refused(error.to_string())),
    }
}

/// Appends a pause entry, or a resume entry if `reason` is `None`. This node must be the leader, in the `expected`
/// term if there is one.
pub(crate) async fn record(
    shared: &ClusterState,
    expected: Option<Term>,
    mut reason: Option<String>,
) -> Result<LogIndex, ChangeError> {
    let (raft, view) = change::leading(shared)?;
    if expected.is_some_and(|term| term.0 != view.current_term) {
        return Err(ChangeError::NotLeader(shared.hint()));
    }
    let refused = |refusal: Refusal| ChangeError::Refused(refusal.to_string());
    let term = Term(view.current_term);
    let active = shared.reader().command_version();
    // A new cluster activates its version only at the leader's next maintenance run. Do it now instead.
    let supported = if active < PAUSE_VERSION {
        supported_version(shared, &view).await.map_err(refused)?.max(active)
    } else {
        active
    };
    check(reason.as_deref(), supported).map_err(refused)?;
    reason = reason.map(|text| shortened(PauseKind::Ordinary.encode(&text)));
    let resumes = reason.is_none() && shared.reader().pause().is_some();
    if resumes {
        settings_record::check_resume(shared, &view).await?;
        match check_tip(shared).await {
            Ok(()) => {}
            Err(ChangeError::Unconfirmed(cause)) => reason = Some(waiting_reason(&cause)),
            Err(error) => return Err(error),
        }
    }
    if supported > active {
        confirmed(shared, &raft, term, Command::Activate(supported)).await?;
    }
    let _turn = shared.pausing.lock().await;
    append(shared, &raft, term, reason).await
}

/// Ends a pause that waits for DA if the tip is now confirmed, and makes it an ordinary pause if the tip is refuted.
pub(crate) async fn finish_resume(shared: &ClusterState) -> Result<(), ChangeError> {
    let (raft, view) = change::leading(shared)?;
    let term = Term(view.current_term);
    let reason = match check_tip(shared).await {
        Ok(()) => None,
        Err(ChangeError::Refused(refusal)) => {
            warn!("{refusal}");
            Some(shortened(PauseKind::Refuted.encode(&refusal)))
        }
        // The cause changes, and each leader has its own code.
        Err(ChangeError::Unconfirmed(cause)) => Some(waiting_reason(&cause)),
        Err(error) => return Err(error),
    };
    // An operator may have paused the chain again: during the check, or in an entry that is not applied yet.
    let _turn = shared.pausing.lock().await;
    let reader = shared.reader();
    let has_applied_term = reader.applied().is_some_and(|(_, applied)| applied == term);
    if !has_applied_term || !reader.pause().is_some_and(|pause| awaits_da(&pause)) {
        return Ok(());
    }
    if reader.pause().as_deref() == reason.as_deref() {
        return Ok(());
    }
    append(shared, &raft, term, reason).await.map(drop)
}

fn waiting_reason(cause: &str) -> String {
    shortened(PauseKind::AwaitsDa.encode(cause))
}

/// Cuts a reason to the length that the log takes. The tip verifier's reasons quote the DA node.
fn shortened(mut reason: String) -> String {
    while reason.len() > MAX_PAUSE_REASON {
        reason.pop();
    }
    reason
}

/// Returns the tip verifier's reply to [`CheckResume`].
async fn check_tip(shared: &ClusterState) -> Result<(), ChangeError> {
    let Some(tip_verifier) = shared.check_resume.get() else { return Ok(()) };
    let check = CheckResume { within: shared.times.request_timeout * 3 / 4 };
    // The next request gets the result, or finds another leader if this node is stopping.
    tip_verifier
        .send(check)
        .timeout(shared.times.request_timeout)
        .await
        .unwrap_or(Err(ChangeError::InProgress))
}

async fn append(
    shared: &ClusterState,
    raft: &Openraft,
    term: Term,
    reason: Option<String>,
) -> Result<LogIndex, ChangeError> {
    match confirmed(shared, raft, term, Command::Pause(reason)).await? {
        (index, Verdict::Recorded) => Ok(index),
        (index, verdict) => {
            Err(ChangeError::Unconfirmed(format!("unexpected result of entry {index}: {verdict}")))
        }
    }
}

/// Returns the newest command version that every voter supports, below the roster's.
/// Waits briefly for missing status reports.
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
    let others = view.membership_config.membership().voter_ids().filter(|id| *id != shared.id());
    let versions = others.map(|id| shared.reported_version(id).unwrap_or(0));
    Ok(versions.fold(shared.store.known_command_version().min(SHARED_VERSION), u8::min))
}
