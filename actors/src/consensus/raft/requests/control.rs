//! Writes the idempotency keys of operators' commands, and the roster, to the log.

use baton_messages::cluster::ChangeError;
use baton_messages::command::{Command, ROSTER_VERSION, Verdict};
use baton_messages::control::KeyEntry;
use baton_messages::roster::ROSTER_KEY;
use baton_messages::types::Term;
use bytes::Bytes;

use crate::consensus::members::shared::ClusterState;
use crate::consensus::raft::proposing::confirmed;
use crate::consensus::raft::{change, roster};

pub(crate) async fn write_key(shared: &ClusterState, entry: KeyEntry) -> Result<Option<Bytes>, ChangeError> {
    let (raft, view) = change::leading(shared)?;
    let term = Term(view.current_term);
    let mut commands = vec![Command::Key(entry.clone())];
    if let KeyEntry::Claim(ROSTER_KEY, value) = &entry {
        roster::check_revocations(shared, &view, value)?;
        if shared.reader().command_version() < ROSTER_VERSION {
            commands.insert(0, Command::Activate(ROSTER_VERSION));
        }
    }
    let mut verdict = Verdict::Recorded;
    for command in commands {
        let (_, outcome) = confirmed(shared, &raft, term, command).await?;
        verdict = outcome;
    }
    match (verdict, entry) {
        // The key is missing only if a concurrent command has released it since.
        (Verdict::Refused(..), KeyEntry::Claim(key, _)) => {
            shared.reader().idempotency_keys().get(&key).cloned().map(Some).ok_or(ChangeError::InProgress)
        }
        _ => Ok(None),
    }
}
