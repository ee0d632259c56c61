//! Carries requests between the app's servers, and between the admin services, of different members.

use std::time::Duration;

use baton_messages::app_calls::{AppCallError, AppHandler, CallApp};
use baton_messages::control::{CallControl, ControlCallError};
use baton_ports::transport::CallError;
use bytes::Bytes;

use crate::consensus::members::denial::Denial;
use crate::consensus::members::question;
use crate::consensus::members::shared::ClusterState;

/// Minimum time without a status report after which a member is considered lost. Requests to a lost member
/// fail at once, so that they do not occupy the sender's slots.
const LOST_AFTER: Duration = Duration::from_secs(3);

pub(crate) async fn call_app(shared: &ClusterState, request: CallApp) -> Result<Bytes, AppCallError> {
    let CallApp { to, request, timeout } = request;
    if to == shared.id() {
        return Err(AppCallError::NoMember);
    }
    let member = shared.reader().member(to).ok_or(AppCallError::NoMember)?;
    let lost_after = LOST_AFTER.max(shared.times.election_max);
    if shared.report_age(to).is_some_and(|age| age > lost_after) {
        return Err(AppCallError::NoReply("it sends no status reports".to_owned()));
    }
    let reply = shared.ask(&member, &question::app(request).within(timeout)).await;
    reply.map_err(|error| AppCallError::NoReply(error.to_string()))
}

pub(crate) async fn call_control(
    shared: &ClusterState,
    call: CallControl,
) -> Result<Bytes, ControlCallError> {
    let CallControl { to, request, timeout } = call;
    let not_executed = |reason: &str| ControlCallError::NotExecuted(reason.to_owned());
    let member = shared.reader().member(to).ok_or_else(|| not_executed("it is not a member"))?;
    match shared.ask(&member, &question::control(request).within(timeout)).await {
        Ok(response) => Ok(response),
        Err(error @ (CallError::Unreachable(_) | CallError::TimedOut(_))) => {
            Err(ControlCallError::NoReply(error.to_string()))
        }
        Err(error) => Err(not_executed(&error.to_string())),
    }
}

/// Passes another member's request to a server of this member.
pub(crate) async fn answer(server: Option<&AppHandler>, request: Bytes) -> Result<Bytes, Denial> {
    server.ok_or(Denial::Stopped)?(request).await.ok_or(Denial::Malformed)
}
