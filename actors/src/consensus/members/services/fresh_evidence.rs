//! Has each member read DA anew before a resume. A read from before the command confirms nothing.

use std::time::Duration;

use baton_messages::tips::{CollectFreshEvidence, DaEvidence, GetFreshEvidence};
use baton_messages::types::{Hash, Member, MemberId};
use baton_ports::transport::CallError;
use futures::future::join_all;
use tokio::time::{Instant, sleep};

use super::Services;
use crate::consensus::members::denial::Denial;
use crate::consensus::members::question;
use crate::consensus::members::shared::ClusterState;

const REPLY_WITHIN: Duration = Duration::from_millis(500);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

pub(crate) async fn collect(shared: &ClusterState, request: CollectFreshEvidence) -> Vec<DaEvidence> {
    let mut members = shared.others();
    members.retain(|member| !member.witness && !member.is_record());
    let shown = join_all(members.iter().map(|member| poll(shared, member, request))).await;
    shown.into_iter().flatten().collect()
}

/// Returns a member's evidence once its read has ended or the time is over, and `None` if the member is down.
async fn poll(shared: &ClusterState, member: &Member, request: CollectFreshEvidence) -> Option<DaEvidence> {
    let began = Instant::now();
    let id = MemberId::of(member.storage);
    let question = question::fresh_evidence(request.check).within(REPLY_WITHIN);
    while began.elapsed() < request.within {
        match shared.ask(member, &question).await {
            Ok(Some(evidence)) if evidence.is_pending => {}
            Ok(evidence) => return evidence,
            // A lost call must not hide a member that runs.
            Err(CallError::TimedOut(_) | CallError::Unreachable(_))
                if shared.report_age(id).is_some_and(|age| age < shared.silent_after()) => {}
            Err(_) => return None,
        }
        sleep(POLL_INTERVAL).await;
    }
    let unfinished = DaEvidence { is_pending: true, ..DaEvidence::default() };
    Some(unfinished)
}

pub(crate) async fn answer(services: &Services, check: Hash) -> Result<DaEvidence, Denial> {
    let tip_verifier = &services.links.tip_verifier.as_ref().ok_or(Denial::Stopped)?.fresh_evidence;
    tip_verifier.send(GetFreshEvidence { check }).timeout(REPLY_WITHIN).await.map_err(|_| Denial::Busy)
}
