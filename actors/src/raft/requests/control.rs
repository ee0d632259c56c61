//! Carries operators' commands between members, and writes their idempotency keys to the log.

use std::sync::Arc;

use actix::{Context, Handler, ResponseFuture};
use baton_messages::cluster::ChangeError;
use baton_messages::command::{Command, SHARED_VERSION, Verdict};
use baton_messages::control::{CallControl, ControlCallError, KeyEntry, PauseInTerm, ServeControl, WriteKey};
use baton_messages::raft::ProposeError;
use baton_messages::types::{LogIndex, Term};
use bytes::Bytes;
use tokio::time::timeout;

use super::pausing;
use crate::members::admit::Denial;
use crate::members::shared::ClusterState;
use crate::members::transport::{CallError, Class};
use crate::members::wire::{Answer, Request};
use crate::raft::Raft;
use crate::raft::change;
use crate::raft::proposing::write;

impl Handler<CallControl> for Raft {
    type Result = ResponseFuture<Result<Bytes, ControlCallError>>;

    fn handle(&mut self, call: CallControl, _: &mut Context<Self>) -> Self::Result {
        let shared = self.shared.clone();
        Box::pin(async move { send(&shared, call).await })
    }
}

impl Handler<ServeControl> for Raft {
    type Result = ();

    fn handle(&mut self, ServeControl(handler): ServeControl, _: &mut Context<Self>) {
        self.shared.control_handler.get_or_init(|| handler);
    }
}

impl Handler<WriteKey> for Raft {
    type Result = ResponseFuture<Result<Option<Bytes>, ChangeError>>;

    fn handle(&mut self, WriteKey(entry): WriteKey, _: &mut Context<Self>) -> Self::Result {
        let shared = self.shared.clone();
        Box::pin(async move { write_key(&shared, entry).await })
    }
}

impl Handler<PauseInTerm> for Raft {
    type Result = ResponseFuture<Result<LogIndex, ChangeError>>;

    fn handle(&mut self, PauseInTerm { term, reason }: PauseInTerm, _: &mut Context<Self>) -> Self::Result {
        let shared = self.shared.clone();
        Box::pin(async move { pausing::record_in(&shared, Some(term), reason).await })
    }
}

async fn send(shared: &ClusterState, call: CallControl) -> Result<Bytes, ControlCallError> {
    let CallControl { to, request, timeout } = call;
    let not_executed = |reason: &str| ControlCallError::NotExecuted(reason.to_owned());
    let member = shared.reader().member(to).ok_or_else(|| not_executed("it is not a member"))?;
    // The member's own report suffices, so that forwarding works before a new cluster activates its version.
    let supports = shared.reader().command_version() >= SHARED_VERSION
        || shared.conditions().get(&to).is_some_and(|(report, _)| report.command_version >= SHARED_VERSION);
    if !supports {
        return Err(not_executed("its version of baton accepts no forwarded commands"));
    }
    match shared.send_request(member, Class::Bulk, &Request::Control(request), timeout).await {
        Ok(Answer::Control(response)) => Ok(response),
        Ok(_) => Err(ControlCallError::NoReply("it replied to another request".to_owned())),
        Err(error @ (CallError::Unreachable(_) | CallError::TimedOut(_))) => {
            Err(ControlCallError::NoReply(error.to_string()))
        }
        Err(error) => Err(not_executed(&error.to_string())),
    }
}

/// Passes another member's request to this member's admin service.
pub(crate) async fn answer(shared: &ClusterState, request: Bytes) -> Result<Answer, Denial> {
    let handler = shared.control_handler.get().ok_or(Denial::Stopped)?;
    handler(request).await.map(Answer::Control).ok_or(Denial::Malformed)
}

async fn write_key(shared: &Arc<ClusterState>, entry: KeyEntry) -> Result<Option<Bytes>, ChangeError> {
    let (raft, view) = change::leading(shared)?;
    let term = Term(view.current_term);
    let mut commands = vec![Command::Key(entry.clone())];
    if shared.reader().command_version() < SHARED_VERSION {
        let supported = pausing::supported_version(shared, &view).await.ok();
        let version = supported.filter(|version| *version >= SHARED_VERSION).ok_or_else(|| {
            ChangeError::Refused(format!(
                "idempotency keys require log entries of version {SHARED_VERSION}: upgrade and start every voter"
            ))
        })?;
        commands.insert(0, Command::Activate(version));
    }
    let (mut verdict, within) = (Verdict::Recorded, shared.times.request_timeout);
    for command in commands {
        verdict = match timeout(within, write(raft.clone(), term, command)).await {
            Ok(Ok((_, verdict))) => verdict,
            Ok(Err(ProposeError::NotLeader { .. })) => return Err(ChangeError::NotLeader(shared.hint())),
            Ok(Err(error)) => return Err(ChangeError::Unconfirmed(error.to_string())),
            Err(_) => return Err(ChangeError::Unconfirmed(format!("no quorum stored it within {within:?}"))),
        };
    }
    match (verdict, entry) {
        // The key is missing only if a concurrent command has released it since.
        (Verdict::Refused(..), KeyEntry::Claim(key, _)) => {
            shared.reader().idempotency_keys().get(&key).cloned().map(Some).ok_or(ChangeError::InProgress)
        }
        _ => Ok(None),
    }
}
