//! Carries requests between the app's servers on different members.

use std::time::Duration;

use actix::{Context, Handler, ResponseFuture};
use baton_messages::app_calls::{AppCallError, CallApp, ServeApp};
use baton_messages::command::SHARED_VERSION;
use bytes::Bytes;

use crate::members::admit::Denial;
use crate::members::shared::ClusterState;
use crate::members::transport::Class;
use crate::members::wire::{Answer, Request};
use crate::raft::Raft;

/// Minimum time without a status report after which a member is considered lost. Requests to a lost member
/// fail at once, so that they do not occupy the sender's slots.
const LOST_AFTER: Duration = Duration::from_secs(3);

impl Handler<CallApp> for Raft {
    type Result = ResponseFuture<Result<Bytes, AppCallError>>;

    fn handle(&mut self, request: CallApp, _: &mut Context<Self>) -> Self::Result {
        let shared = self.shared.clone();
        Box::pin(async move { send(&shared, request).await })
    }
}

impl Handler<ServeApp> for Raft {
    type Result = ();

    fn handle(&mut self, ServeApp(handler): ServeApp, _: &mut Context<Self>) {
        self.shared.app_handler.get_or_init(|| handler);
    }
}

async fn send(shared: &ClusterState, request: CallApp) -> Result<Bytes, AppCallError> {
    let CallApp { to, request, timeout } = request;
    if shared.reader().command_version() < SHARED_VERSION {
        return Err(AppCallError::Inactive);
    }
    let member = shared.reader().member(to).filter(|_| to != shared.id()).ok_or(AppCallError::NoMember)?;
    let lost_after = LOST_AFTER.max(shared.times.election_max);
    if shared.conditions().get(&to).is_some_and(|(_, age)| *age > lost_after) {
        return Err(AppCallError::NoReply("it sends no status reports".to_owned()));
    }
    match shared.send_request(member, Class::Bulk, &Request::App(request), timeout).await {
        Ok(Answer::App(response)) => Ok(response),
        Ok(_) => Err(AppCallError::NoReply("it replied to another request".to_owned())),
        Err(error) => Err(AppCallError::NoReply(error.to_string())),
    }
}

/// Passes another member's request to this member's server.
pub(crate) async fn answer(shared: &ClusterState, request: Bytes) -> Result<Answer, Denial> {
    let handler = shared.app_handler.get().ok_or(Denial::Stopped)?;
    handler(request).await.map(Answer::App).ok_or(Denial::Malformed)
}
