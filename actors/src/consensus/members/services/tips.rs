//! Exchanges reports about the members' chains.

use std::collections::BTreeMap;
use std::time::Duration;

use baton_messages::tips::{DaEvidence, GetDaEvidence, MemberTip, TipReport, TipSurvey};
use baton_messages::types::{Height, Member, MemberId};
use baton_ports::transport::CallError;
use baton_storage::LogIdRecord;
use futures::future::join_all;
use openraft::{Instant, ServerState};

use super::Services;
use crate::consensus::members::admit::MemberStatus;
use crate::consensus::members::denial::Denial;
use crate::consensus::members::question;
use crate::consensus::members::shared::{ClusterState, View};

const REPLY_WITHIN: Duration = Duration::from_millis(500);

pub(crate) async fn survey(shared: &ClusterState, own: TipReport) -> Option<TipSurvey> {
    let had_leader = shared.view().is_some_and(|view| leads(shared, &view) || follows(shared, &view));
    let others = shared.others();
    let question = question::tip(own).within(REPLY_WITHIN);
    let replies = join_all(others.iter().map(|member| shared.ask(member, &question))).await;
    let is_outlived = replies.iter().any(|reply| matches!(reply, Err(CallError::Outlived(_))));
    let (members, reports): (Vec<_>, Vec<_>) =
        others.into_iter().zip(replies).filter_map(|(member, reply)| Some((member, reply.ok()??))).unzip();
    let mut evidence = BTreeMap::new();
    if shared.reader().pause().is_some() || !(own.vouches || reports.iter().any(|report| report.vouches)) {
        let replies = join_all(members.iter().map(|member| evidence_of(shared, member))).await;
        evidence
            .extend(members.iter().zip(replies).filter_map(|(member, shown)| Some((member.storage, shown?))));
    }
    let view = shared.view()?;
    let mut survey = TipSurvey::default();
    for (member, report) in members.iter().zip(reports) {
        let status = ClusterState::member_status(Some(&view), MemberId::of(member.storage));
        let mut tip = member_tip(&member.name, status, report);
        tip.is_witness = member.witness;
        tip.evidence = evidence.remove(&member.storage);
        survey.members.push(tip);
    }
    let membership = view.membership_config.membership();
    let has_record = membership.nodes().any(|(_, member)| member.is_record());
    let replied = 1
        + usize::from(has_record && shared.record.is_usable())
        + survey.members.iter().filter(|member| member.is_voter).count();
    // A reply may be late, but a leader shows that the voters were running.
    survey.lacks_voters = !had_leader && !(1..replied * 2).contains(&membership.voter_ids().count());
    survey.leads = leads(shared, &view);
    survey.follows = follows(shared, &view);
    let record = &shared.record;
    let last = shared.reader().last_log();
    let last = last.map(|(term, index)| LogIdRecord { term: term.0, index: index.0 });
    // A leader with a quorum has the cluster's log, whatever a damaged member sends.
    survey.is_contradicted = shared.stale_logs.is_contradicted() && !survey.leads;
    survey.is_outlived = is_outlived;
    survey.is_record_unread = has_record && !record.is_usable() && record.error().is_none();
    survey.is_record_ahead = record.refusal(last).is_some();
    survey.removal = shared.removal();
    Some(survey)
}

async fn evidence_of(shared: &ClusterState, member: &Member) -> Option<DaEvidence> {
    let question = question::evidence_and_tip().within(REPLY_WITHIN);
    let (mut evidence, voters_tip) = shared.ask(member, &question).await.ok()??;
    evidence.voters_tip = voters_tip;
    Some(evidence)
}

/// Returns whether a member reports another block at this node's tip. That member compares the two blocks as well.
pub(crate) async fn has_other_block(shared: &ClusterState, id: MemberId) -> bool {
    let Some(member) = shared.others().into_iter().find(|member| MemberId::of(member.storage) == id) else {
        return false;
    };
    let tip = shared.reader().tip();
    if tip.height == Height(0) {
        return false;
    }
    let own = TipReport { tip: tip.height, block: Some((tip.height, tip.hash)), ..TipReport::default() };
    let Ok(Some(report)) = shared.ask(&member, &question::tip(own).within(REPLY_WITHIN)).await else {
        return false;
    };
    report.block.is_some_and(|(height, hash)| height == tip.height && hash != tip.hash)
}

fn leads(shared: &ClusterState, view: &View) -> bool {
    let has_quorum = view.membership_config.membership().voter_ids().eq([shared.id()])
        || view.last_quorum_acked.as_ref().is_some_and(|at| at.elapsed() < shared.times.request_timeout);
    view.state == ServerState::Leader && has_quorum
}

fn follows(shared: &ClusterState, view: &View) -> bool {
    shared.live_leader(view).is_some_and(|leader| leader != shared.id())
}

/// Passes a member's report to the tip verifier, and returns this node's.
pub(crate) async fn compare(
    services: &Services,
    name: &str,
    status: MemberStatus,
    report: TipReport,
) -> Result<TipReport, Denial> {
    let tip_verifier = &services.links.tip_verifier.as_ref().ok_or(Denial::Stopped)?.member_tip;
    tip_verifier.send(member_tip(name, status, report)).timeout(REPLY_WITHIN).await.map_err(|_| Denial::Busy)
}

pub(crate) async fn evidence(services: &Services) -> Result<DaEvidence, Denial> {
    let tip_verifier = &services.links.tip_verifier.as_ref().ok_or(Denial::Stopped)?.evidence;
    tip_verifier.send(GetDaEvidence).timeout(REPLY_WITHIN).await.map_err(|_| Denial::Busy)
}

fn member_tip(name: &str, status: MemberStatus, report: TipReport) -> MemberTip {
    MemberTip {
        name: name.to_owned(),
        is_voter: status == MemberStatus::Voter,
        report,
        ..MemberTip::default()
    }
}
