//! Tests which voters can read from DA what a leader needs: blobs, and the forced transactions that are due.

use std::collections::BTreeMap;
use std::time::Duration;

use baton_messages::da::{DaError, DaReading, GetBlobs, GetDaHead};
use baton_messages::forced::NextForced;
use baton_messages::types::MemberId;
use tokio::time::Instant;

use super::{Services, da_heads};
use crate::consensus::members::question;

/// Tests this member, and the other voters unless this member passes. Omits those without a result.
pub(crate) async fn collect(services: &Services) -> BTreeMap<MemberId, DaReading> {
    let shared = &services.cluster;
    // This member gets more time than the others, so that a slow DA node that all share makes no difference.
    let Some(own) = test(services, shared.times.request_timeout * 9 / 10).await else {
        return BTreeMap::new();
    };
    let mut readings = BTreeMap::from([(shared.id(), own)]);
    if own == DaReading::Works {
        return readings;
    }
    let replies = shared.ask_all(da_heads::other_voters(services), &question::da_reading()).await;
    readings.extend(replies.filter_map(|(voter, reading)| Some((MemberId::of(voter.storage), reading?))));
    readings
}

/// Serves another member's request, before that member's timeout.
pub(crate) async fn answer(services: &Services) -> Option<DaReading> {
    let _slot = services.load.da_reads.take()?;
    test(services, services.cluster.times.request_timeout / 2).await
}

/// Returns `None` if the DA node reports no head, or the read was not sent.
async fn test(services: &Services, within: Duration) -> Option<DaReading> {
    let probe = &services.links.da_reads;
    let began = Instant::now();
    let left = || within.saturating_sub(began.elapsed());
    let height = services.links.da_head.as_ref()?.send(GetDaHead).timeout(left()).await.ok()?.ok()?.height;
    let read = probe.get.send(GetBlobs { height, namespaces: vec![probe.namespace] }).timeout(left()).await;
    match read {
        // Behind a load balancer, the head may be another DA node's.
        Ok(Ok(_) | Err(DaError::FromTheFuture(_))) => {}
        // This member's own searches can use up its request slots or its rate limit, and a successor's would too.
        Ok(Err(DaError::NotSent(_))) => return None,
        Ok(Err(_)) | Err(_) => return Some(DaReading::Fails),
    }
    let Some(inbox) = &probe.inbox else { return Some(DaReading::Works) };
    let forced = inbox.send(NextForced { max_bytes: 0 }).timeout(left()).await.ok()?;
    Some(if forced.behind.is_some() { DaReading::Behind } else { DaReading::Works })
}
