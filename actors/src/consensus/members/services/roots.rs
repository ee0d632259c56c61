//! Carries the members' reports of their state roots.

use std::time::Duration;

use baton_messages::roots::{ReportError, RootReport, RootReported, Ruling, SendRootReport};
use baton_messages::types::MemberId;

use super::Services;
use crate::consensus::members::denial::Denial;
use crate::consensus::members::shared::ClusterState;
use crate::consensus::members::{legacy, question};

/// Timeout of a report. A second attempt still fits into the leader's wait.
const TIMEOUT: Duration = Duration::from_millis(900);

pub(crate) async fn send(shared: &ClusterState, message: SendRootReport) -> Result<Ruling, ReportError> {
    let member = shared.reader().member(message.to).ok_or(ReportError::Unreachable)?;
    match shared.ask(&member, &question::root(message.report).within(TIMEOUT)).await {
        Ok(ruling) => ruling.ok_or(ReportError::Unreachable),
        Err(error) if legacy::is_unknown_request(&error) => Err(ReportError::Unsupported),
        Err(_) => Err(ReportError::Unreachable),
    }
}

pub(crate) async fn answer(
    services: &Services,
    from: MemberId,
    report: RootReport,
) -> Result<Ruling, Denial> {
    let verifier = &services.links.roots.reported;
    verifier.send(RootReported { from, report }).timeout(TIMEOUT).await.map_err(|_| Denial::Busy)
}
