//! Writes the idempotency keys of operators' commands, the roster and the amendments to the log.

use baton_messages::amendment::AmendEntry;
use baton_messages::cluster::ChangeError;
use baton_messages::command::{Command, ROSTER_VERSION, Verdict};
use baton_messages::control::{KeyEntry, WriteKey};
use baton_messages::facts::Fact;
use baton_messages::roster::Roster;
use baton_messages::types::Term;
use bytes::Bytes;

use crate::consensus::members::shared::ClusterState;
use crate::consensus::raft::proposing::confirmed;
use crate::consensus::raft::{change, roster};

pub(crate) async fn write(shared: &ClusterState, request: WriteKey) -> Result<Option<Bytes>, ChangeError> {
    match request {
        WriteKey::Key(entry) => write_key(shared, entry).await,
        WriteKey::Roster(edited) => write_roster(shared, edited).await.map(|()| None),
        WriteKey::Amend(entry) => write_amendment(shared, entry).await.map(|()| None),
    }
}

async fn write_key(shared: &ClusterState, entry: KeyEntry) -> Result<Option<Bytes>, ChangeError> {
    let (raft, view) = change::leading(shared)?;
    let (_, verdict) = confirmed(shared, &raft, Term(view.current_term), Command::Key(entry.clone())).await?;
    match (verdict, entry) {
        // The key is missing only if a concurrent command has released it since.
        (Verdict::Refused(..), KeyEntry::Claim(key, _)) => {
            shared.reader().idempotency_keys().get(&key).cloned().map(Some).ok_or(ChangeError::InProgress)
        }
        _ => Ok(None),
    }
}

/// Stores an edited roster as the revision after its own. Fails with `InProgress` if the log has another one.
pub(crate) async fn write_roster(shared: &ClusterState, mut edited: Roster) -> Result<(), ChangeError> {
    let (raft, view) = change::leading(shared)?;
    let term = Term(view.current_term);
    roster::check_revocations(shared, &view, &edited)?;
    if shared.reader().command_version() < ROSTER_VERSION {
        confirmed(shared, &raft, term, Command::Activate(ROSTER_VERSION)).await?;
    }
    edited.revision = edited.revision.saturating_add(1);
    match confirmed(shared, &raft, term, Command::Fact(Fact::Roster(edited))).await? {
        (_, Verdict::Refused(..)) => Err(ChangeError::InProgress),
        _ => Ok(()),
    }
}

async fn write_amendment(shared: &ClusterState, entry: AmendEntry) -> Result<(), ChangeError> {
    let (raft, view) = change::leading(shared)?;
    if !shared.reader().is_finalized() {
        return Err(ChangeError::NotFinalized);
    }
    let (_, verdict) = confirmed(shared, &raft, Term(view.current_term), Command::Amend(entry)).await?;
    if verdict == Verdict::Recorded { Ok(()) } else { Err(ChangeError::InProgress) }
}
