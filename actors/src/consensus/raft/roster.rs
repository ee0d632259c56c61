//! Checks a new roster against the members, and requests of other nodes against the roster. Withdraws the name of a
//! removed member.

use std::collections::BTreeSet;

use baton_messages::cluster::ChangeError;
use baton_messages::roster::{Admission, Roster};
use baton_messages::types::MemberId;
use baton_ports::transport::Caller;
use baton_storage::raft_types::Membership;
use tracing::info;

use super::change::reachable;
use super::membership::Change;
use super::requests::control::write_roster;
use crate::consensus::members::admit::MemberStatus;
use crate::consensus::members::shared::{ClusterState, View};
use crate::consensus::members::wire::Request;

/// Refuses revocations that would cut off the leader or the quorum, because no later entry could undo them.
pub(super) fn check_revocations(
    shared: &ClusterState,
    view: &View,
    roster: &Roster,
) -> Result<(), ChangeError> {
    let refuse = |reason: &str| Err(ChangeError::Refused(reason.to_owned()));
    if roster.revoked.is_subset(&shared.reader().facts().roster.revoked) {
        return Ok(());
    }
    let names =
        view.membership_config.membership().nodes().map(|(_, member)| (member.storage, member.name.clone()));
    let revoked = names.chain(shared.transport.certificates()).filter(|(_, label)| roster.revokes(label));
    let revoked: BTreeSet<_> = revoked.map(|(storage, _)| MemberId::of(storage)).collect();
    if revoked.contains(&shared.id()) {
        return refuse("the leader uses this certificate: give it a new one, or run `baton handoff` first");
    }
    if !revoked.is_empty() && !is_quorum(view, &(&reachable(shared, view) - &revoked)) {
        return refuse(
            "no majority would be left without the voters that use this certificate: give them new ones, and restart \
             them one at a time",
        );
    }
    Ok(())
}

fn is_quorum(view: &View, members: &BTreeSet<MemberId>) -> bool {
    let configs = view.membership_config.membership().get_joint_config();
    configs.iter().all(|voters| voters.intersection(members).count() > voters.len() / 2)
}

/// Takes `leaver` out of the roster, if the `planned` change leaves no member with that name.
///
/// The roster changes first, so that an interrupted removal leaves no machine that could join again.
pub(super) async fn withdraw(
    shared: &ClusterState,
    view: &View,
    leaver: &str,
    planned: &Change,
) -> Result<(), ChangeError> {
    // Without TLS, any node can claim any name.
    if shared.transport.certificates().iter().all(|(storage, _)| MemberId::of(*storage) != shared.id()) {
        return Ok(());
    }
    let current = view.membership_config.membership();
    let goal = planned.goal(current)?;
    let remaining = machines(&goal);
    // The vote record is no machine, and a name can have two disks during a repair.
    if !machines(current).contains(&leaver) || remaining.contains(&leaver) {
        return Ok(());
    }
    let before = shared.reader().roster().unwrap_or_default();
    let after = before.clone().without(leaver, &remaining);
    if after == before {
        return Ok(());
    }
    write_roster(shared, after).await?;
    info!(name = leaver, "withdrew a name from the roster: only named nodes can join");
    Ok(())
}

/// Returns the names of the members, without the vote record.
fn machines(membership: &Membership) -> Vec<&str> {
    let members = membership.nodes().map(|(_, member)| member);
    members.filter(|member| !member.is_record()).map(|member| member.name.as_str()).collect()
}

/// Returns the reason if a request needs a name in the roster, and the caller has none.
pub(super) fn refusal(
    shared: &ClusterState,
    view: Option<&View>,
    caller: &Caller,
    request: &Request,
) -> Option<String> {
    let name = &caller.name;
    let is_allowed = match (request, ClusterState::member_status(view, caller.id)) {
        // Only the leader's roster is certain to be current.
        (Request::Join { .. }, MemberStatus::Stranger) => {
            view?.current_leader != Some(shared.id()) || shared.reader().roster()?.admits(name)
        }
        (Request::Control(_) | Request::Pause { .. }, MemberStatus::Learner) => {
            let roster = shared.reader().roster()?;
            if roster.admission == Admission::Auto { roster.admits(name) } else { roster.names(name) }
        }
        // A member without a leader may have missed the entries that named and added the caller.
        (Request::Raft(_), MemberStatus::Stranger) => {
            shared.reader().roster()?.admits(name) || !has_other_leader(shared, view?, caller.id)
        }
        _ => true,
    };
    (!is_allowed).then(|| format!("{name} is not in the roster: run `baton cluster roster admit {name}`"))
}

fn has_other_leader(shared: &ClusterState, view: &View, caller: MemberId) -> bool {
    view.current_leader.is_some_and(|leader| {
        if leader == shared.id() {
            is_quorum(view, &reachable(shared, view))
        } else {
            leader != caller && shared.is_active_leader(leader)
        }
    })
}

/// Returns whether the caller is the new disk of a member, which a repair adds instead of a join.
pub(super) fn awaits_repair(shared: &ClusterState, caller: &Caller) -> bool {
    let (Some(view), Some(roster)) = (shared.view(), shared.reader().roster()) else { return false };
    let membership = view.membership_config.membership();
    roster.repair_after.is_some()
        && roster.names(&caller.name)
        && membership.get_node(&caller.id).is_none()
        && membership.nodes().any(|(_, member)| member.name == caller.name)
}
