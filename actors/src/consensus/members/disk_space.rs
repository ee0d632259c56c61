//! Checks whether a quorum has disk space for more blocks.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use baton_messages::cluster::{Condition, DiskSpace};
use baton_messages::types::MemberId;
use baton_storage::raft_types::Membership;

/// Time without a status report after which an unreachable member is considered down. Long enough to cover a
/// restart.
const DOWN_AFTER: Duration = Duration::from_secs(60);

/// Returns the names of the live voters that are low on disk space, if a quorum depends on them.
///
/// A quorum depends on them if the other live voters are too few. Returns `None` if all live voters together
/// are too few for a quorum.
///
/// Block production must stop if names are returned. More blocks would fill those disks completely, and a
/// store on a full disk cannot be reopened. The cluster would then lose its quorum.
pub(crate) fn without(
    membership: &Membership,
    conditions: &BTreeMap<MemberId, (Condition, Duration)>,
    reachable: &BTreeSet<MemberId>,
    own: MemberId,
) -> Option<String> {
    let voters: Vec<_> = membership.voter_ids().collect();
    let report =
        |id: &MemberId| conditions.get(id).filter(|(_, age)| *age < DOWN_AFTER).map(|(report, _)| report);
    let live: Vec<_> = voters.iter().filter(|id| report(id).is_some() || reachable.contains(id)).collect();
    let is_full = |report: &Condition| report.space == DiskSpace::Low;
    let full: Vec<_> = live.iter().copied().filter(|id| report(id).is_some_and(is_full)).copied().collect();
    let quorum = voters.len() / 2 + 1;
    // Ignore the case that only this node is low on disk space, because the supervisor handles that case.
    let needed = full.iter().any(|id| *id != own) && live.len() >= quorum && live.len() - full.len() < quorum;
    needed.then(|| {
        let name = |id| membership.get_node(id).map_or_else(|| id.to_string(), |member| member.name.clone());
        full.iter().map(name).collect::<Vec<_>>().join(", ")
    })
}

#[cfg(test)]
mod tests {
    use baton_messages::types::Member;

    use super::*;

    /// Runs the check as member 1 of a cluster with three voters.
    fn without(report: &[(u64, &str, u64)]) -> Option<String> {
        let member = |id: u64| (MemberId(id), Member { name: format!("n{id}"), ..Member::default() });
        let ids = (1..=3).map(MemberId).collect();
        let membership = Membership::new(vec![ids], (1..=3).map(member).collect::<BTreeMap<_, _>>());
        let condition = |reason: &str| {
            let reasons = if reason.is_empty() { vec![] } else { vec![reason.to_owned().into()] };
            Condition {
                space: if reason.contains("bytes are free") { DiskSpace::Low } else { DiskSpace::Enough },
                reasons,
                ..Condition::default()
            }
        };
        let report =
            report.iter().map(|(id, reason, age)| (*id, condition(reason), Duration::from_secs(*age)));
        let conditions = report.map(|(id, condition, age)| (MemberId(id), (condition, age))).collect();
        super::without(&membership.expect("coherent"), &conditions, &[MemberId(1)].into(), MemberId(1))
    }

    #[test]
    fn full_disks_are_named_if_a_quorum_depends_on_them() {
        const FULL: &str = "disk: 7 bytes are free";
        assert_eq!(without(&[(1, "", 0), (2, FULL, 0), (3, "", 0)]), None);
        assert_eq!(without(&[(1, "", 0), (2, FULL, 0), (3, FULL, 0)]).as_deref(), Some("n2, n3"));
        assert_eq!(
            without(&[(1, "", 0), (2, FULL, 0), (3, "engine: away", 5)]),
            None,
            "it is being restarted"
        );
        assert_eq!(
            without(&[(1, "", 0), (2, FULL, 0), (3, "", 99)]).as_deref(),
            Some("n2"),
            "the third is gone"
        );
        assert_eq!(without(&[(1, FULL, 0), (2, FULL, 0), (3, "", 0)]).as_deref(), Some("n1, n2"));
        assert_eq!(without(&[(1, FULL, 0)]), None, "nobody is heard: that is another trouble");
    }
}
