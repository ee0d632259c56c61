//! Exchanges reports on old blocks, and the headers of key rotations.

use std::collections::BTreeSet;
use std::time::Duration;

use baton_messages::command::Lane;
use baton_messages::floor::{Claim, LostRange};
use baton_messages::sync::MutexGuard;
use baton_messages::types::MemberId;
use tokio::time::Instant;
use tracing::debug;

use super::Services;
use crate::consensus::members::floor::{Holdings, Survey};
use crate::consensus::members::question;
use crate::support::log_throttle::LogThrottle;

/// Interval between requests for the other members' rotations.
const ROTATIONS_INTERVAL: Duration = Duration::from_secs(60);

#[derive(Default)]
pub(crate) struct State {
    /// `None` until the keeper has sent one.
    pub(crate) claim: Option<Claim>,
    /// Limits the leader's reports of members that hold the floor.
    pub(crate) throttle: LogThrottle,
    /// Whether the chain had an archive at the last review.
    pub(crate) had_archive: bool,
    rotations_due: Option<Instant>,
}

pub(crate) fn state(services: &Services) -> MutexGuard<'_, State> {
    services.load.holdings.lock()
}

/// Returns this member's report, or `None` if it has none now.
pub(crate) fn own(services: &Services) -> Option<Holdings> {
    let shared = &services.cluster;
    let claim = state(services).claim?;
    let reader = shared.reader();
    let (applied, _) = reader.applied()?;
    let can_repost = shared.is_producing(shared.id()) && reader.bodies_missing() == 0;
    let mut settled = vec![Lane::Header, Lane::Data];
    settled.retain(|lane| can_repost && reader.first_lost(*lane) == Ok(None));
    Some(Holdings {
        claim,
        is_witness: shared.own.witness,
        applied,
        tip: reader.tip().height,
        stored: reader.stored_ranges(),
        namespaces: shared.store.namespaces().ok()?,
        settled,
    })
}

/// Collects the reports of all members. Those outside `reachable` count as absent.
pub(crate) async fn survey(services: &Services, reachable: &BTreeSet<MemberId>) -> Survey {
    let shared = &services.cluster;
    let mut others = shared.others();
    let mut survey: Survey = others.iter().map(|member| (MemberId::of(member.storage), None)).collect();
    others.retain(|member| reachable.contains(&MemberId::of(member.storage)));
    let replies = shared.ask_all(others, &question::holdings()).await;
    survey.extend(replies.map(|(member, report)| (MemberId::of(member.storage), report)));
    survey.insert(shared.id(), own(services));
    survey
}

/// Returns this follower's lost ranges that the leader will not post again.
///
/// Each member notes a move to another namespace at its own height, and the leader posts only the blocks that it has.
/// No log entry ends the rest of such a note.
pub(crate) async fn settled_ranges(services: &Services) -> Vec<LostRange> {
    let mut lost = services.cluster.reader().lost_ranges();
    if lost.is_empty() {
        return lost;
    }
    let Some(own) = own(services) else { return vec![] };
    let Ok(Some(leader)) = services.cluster.ask_leader(None, &question::holdings()).await else {
        return vec![];
    };
    lost.retain(|(lane, ..)| leader.settles(*lane, &own));
    lost
}

/// Copies the other members' rotations at intervals, because a new member never sees the headers below the floor.
pub(crate) async fn learn_rotations(services: &Services) {
    let shared = &services.cluster;
    let reader = shared.reader();
    let now = Instant::now();
    if reader.floor() == reader.initial_height() || state(services).rotations_due > Some(now) {
        return;
    }
    for (_, headers) in shared.ask_all(shared.others(), &question::rotations()).await {
        state(services).rotations_due = Some(now + ROTATIONS_INTERVAL);
        if let Err(error) = shared.store.filler().keep_rotations(headers).await {
            debug!(%error, "failed to store the headers of key rotations");
        }
    }
}
