//! Exchanges reports about the members' chains. A member of an earlier version denies the request, and is omitted.

use std::time::Duration;

use baton_messages::codec;
use baton_messages::tips::{MemberTip, TipReport, TipSurvey};
use baton_messages::types::MemberId;
use baton_storage::LogIdRecord;
use bytes::Bytes;
use openraft::{Instant, ServerState};

use super::Services;
use crate::members::admit::MemberStatus;
use crate::members::denial::Denial;
use crate::members::question;
use crate::members::shared::ClusterState;
use crate::members::wire::{self, Request};

const REPLY_WITHIN: Duration = Duration::from_millis(500);

pub(crate) async fn survey(shared: &ClusterState, own: TipReport) -> Option<TipSurvey> {
    let replies = shared.ask_all(shared.others(), &question::tip(own).within(REPLY_WITHIN)).await;
    let (view, mut survey) = (shared.view()?, TipSurvey::default());
    for (member, report) in replies {
        let status = ClusterState::member_status(Some(&view), MemberId::of(member.storage));
        survey.members.extend(report.map(|report| member_tip(&member.name, status, report)));
    }
    let membership = view.membership_config.membership();
    let has_quorum = membership.voter_ids().eq([shared.id()])
        || view.last_quorum_acked.as_ref().is_some_and(|at| at.elapsed() < shared.times.request_timeout);
    survey.leads = view.state == ServerState::Leader && has_quorum;
    survey.follows = shared.live_leader(&view).is_some_and(|leader| leader != shared.id());
    let (record, last) = (&shared.record, shared.reader().last_log());
    let last = last.map(|(term, index)| LogIdRecord { term: term.0, index: index.0 });
    let has_record = membership.nodes().any(|(_, member)| member.is_record());
    survey.is_record_unread = has_record && !record.is_usable() && record.trouble().is_none();
    survey.is_record_ahead = record.refusal(last).is_some();
    Some(survey)
}

/// Decodes a request, which is [`Request::Reserved`] followed by the caller's report.
pub(crate) fn request(bytes: &[u8]) -> Option<TipReport> {
    codec::decode(bytes)
        .ok()
        .and_then(|(request, report): (Request, _)| (request == Request::Reserved).then_some(report))
}

pub(crate) async fn answer(
    services: &Services,
    name: &str,
    status: MemberStatus,
    report: TipReport,
) -> Result<Bytes, Denial> {
    if status == MemberStatus::Stranger {
        return Err(Denial::Stranger);
    }
    let lookout = services.registered.tips.get().ok_or(Denial::Stopped)?;
    let own = lookout.send(member_tip(name, status, report)).timeout(REPLY_WITHIN).await;
    Ok(wire::encode(&own.map_err(|_| Denial::Busy)?))
}

fn member_tip(name: &str, status: MemberStatus, report: TipReport) -> MemberTip {
    let mut tip = MemberTip::default();
    (tip.name, tip.is_voter, tip.report) = (name.to_owned(), status == MemberStatus::Voter, report);
    tip
}
