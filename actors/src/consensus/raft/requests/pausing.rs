//! Records an operator's pause or resume command in the log.
//!
//! Any member accepts the command and forwards it to the leader. A pause stays in effect across leader
//! changes, until another log entry resumes production. A resume that needs DA while DA is unavailable is recorded as a
//! pause that the leader ends by itself (ADR 55).

use baton_messages::cluster::ChangeError;
use baton_messages::command::{Command, MAX_PAUSE_REASON, Verdict};
use baton_messages::facts::{Fact, Paused};
use baton_messages::pause::{Pause, PauseKind};
use baton_messages::tips::CheckResume;
use baton_messages::types::{LogIndex, Term};
use baton_ports::transport::CallError;
use tracing::warn;

use crate::consensus::members::ask::LeaderError;
use crate::consensus::members::question;
use crate::consensus::members::shared::{ClusterState, Openraft};
use crate::consensus::raft::proposing::confirmed;
use crate::consensus::raft::{change, settings_record};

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
///
/// The entry is written whether or not production is paused. A second pause may be a retry after a lost reply, and this
/// leader may not have applied the pause that a resume ends.
pub(crate) async fn record(
    shared: &ClusterState,
    expected: Option<Term>,
    reason: Option<String>,
) -> Result<LogIndex, ChangeError> {
    let (raft, view) = change::leading(shared)?;
    if expected.is_some_and(|term| term.0 != view.current_term) {
        return Err(ChangeError::NotLeader(shared.hint()));
    }
    if reason.as_ref().is_some_and(|reason| reason.len() > MAX_PAUSE_REASON) {
        return Err(ChangeError::Refused(format!("the reason is longer than {MAX_PAUSE_REASON} bytes")));
    }
    let term = Term(view.current_term);
    let mut pause = reason.map(|text| paused(PauseKind::Ordinary, &text));
    let resumes = pause.is_none() && shared.reader().pause().is_some();
    if resumes {
        check_proposal(shared)?;
        settings_record::check_resume(shared, &view).await?;
        match check_tip(shared).await {
            Ok(()) => {}
            Err(ChangeError::Unconfirmed(cause)) => pause = Some(paused(PauseKind::AwaitsDa, &cause)),
            Err(error) => return Err(error),
        }
    }
    let _turn = shared.pausing.lock().await;
    append(shared, &raft, term, pause).await
}

/// Refuses a resume while an amendment of the next block awaits approval. That block would be produced without it.
fn check_proposal(shared: &ClusterState) -> Result<(), ChangeError> {
    let reader = shared.reader();
    match &reader.amendments().proposal {
        Some(proposal) if proposal.start.height == Some(reader.tip().height.next()) => {
            Err(ChangeError::Refused(format!(
                "{} has proposed an amendment for the next block: let a second amender accept the same file, or run \
                 `baton chain withdraw {}`",
                proposal.certificate, proposal.hash
            )))
        }
        Some(_) | None => Ok(()),
    }
}

/// Ends a pause that waits for DA if the tip is now confirmed, and makes it an ordinary pause if the tip is refuted.
pub(crate) async fn finish_resume(shared: &ClusterState) -> Result<(), ChangeError> {
    let (raft, view) = change::leading(shared)?;
    let term = Term(view.current_term);
    let pause = match check_tip(shared).await {
        Ok(()) => None,
        Err(ChangeError::Refused(refusal)) => {
            warn!("{refusal}");
            Some(paused(PauseKind::Refuted, &refusal))
        }
        // The cause changes, and each leader has its own code.
        Err(ChangeError::Unconfirmed(cause)) => Some(paused(PauseKind::AwaitsDa, &cause)),
        Err(error) => return Err(error),
    };
    // An operator may have paused the chain again: during the check, or in an entry that is not applied yet.
    let _turn = shared.pausing.lock().await;
    let reader = shared.reader();
    let has_applied_term = reader.applied().is_some_and(|(_, applied)| applied == term);
    if !has_applied_term || !reader.pause().is_some_and(|pause| pause.kind() == PauseKind::AwaitsDa) {
        return Ok(());
    }
    if reader.facts().pause == pause {
        return Ok(());
    }
    append(shared, &raft, term, pause).await.map(drop)
}

/// Returns a pause whose reason is cut to the length that the log takes. The tip verifier's reasons quote the DA node.
fn paused(kind: PauseKind, text: &str) -> Paused {
    let mut paused = Paused::from(Pause::new(kind, text));
    paused.reason.truncate(paused.reason.floor_char_boundary(MAX_PAUSE_REASON));
    paused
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
    pause: Option<Paused>,
) -> Result<LogIndex, ChangeError> {
    match confirmed(shared, raft, term, Command::Fact(Fact::Pause(pause))).await? {
        (index, Verdict::Recorded) => Ok(index),
        (index, verdict) => {
            Err(ChangeError::Unconfirmed(format!("unexpected result of entry {index}: {verdict}")))
        }
    }
}
