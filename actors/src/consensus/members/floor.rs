//! Derives the floor from the members' reports (ADR 81). This module does no I/O.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use baton_messages::command::Lane;
use baton_messages::floor::{Claim, Floor};
use baton_messages::holds::window_below;
use baton_messages::types::{Height, LogIndex, MemberId};
use baton_storage::Namespaces;
use serde::{Deserialize, Serialize};

/// Maximum number of windows in the record, which must fit into the value of an idempotency key.
const MAX_WINDOWS: usize = 128;

/// One member's report on its old blocks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Holdings {
    pub(crate) claim: Claim,
    pub(crate) is_witness: bool,
    pub(crate) applied: LogIndex,
    pub(crate) tip: Height,
    /// The inclusive ranges of its blocks.
    pub(crate) stored: Vec<(Height, Height)>,
    pub(crate) namespaces: Option<Namespaces>,
    /// The lanes in which it has nothing to post again. Empty unless it produces blocks.
    pub(crate) settled: Vec<Lane>,
}

impl Holdings {
    /// Returns whether this leader will post none of the blocks that a follower has noted as lost in a lane.
    pub(crate) fn settles(&self, lane: Lane, follower: &Self) -> bool {
        let has_same_namespaces = follower.is_witness || self.namespaces == follower.namespaces;
        self.applied >= follower.applied && has_same_namespaces && self.settled.contains(&lane)
    }
}

/// The report of each member. It is `None` if the member is away, or has no report yet.
pub(crate) type Survey = BTreeMap<MemberId, Option<Holdings>>;

/// Returns the record that follows `old`. `tip` is the leader's.
pub(crate) fn next(old: &Floor, survey: &Survey, tip: Height) -> Floor {
    let reports = || survey.values().flatten();
    // An engine without snapshots needs its next blocks from the other members.
    let replayed = reports().filter(|report| report.claim.replays).map(|report| report.claim.released).min();
    let mut kept = vec![];
    for (id, report) in survey {
        let Some(Holdings { claim, stored, .. }) = report else {
            kept.push((presumed_first(old, *id, tip), tip));
            continue;
        };
        let released = claim.released.min(replayed.unwrap_or(tip));
        kept.extend(stored.iter().map(|(first, last)| (released.next().max(*first), *last)));
    }
    // Only a member with an engine knows that a block is final, below a snapshot and in the archive.
    let proven = reports().filter(|report| !report.is_witness).map(|report| report.claim.released).max();
    let height = complete_from(kept, tip).min(proven.unwrap_or_default().next()).max(old.height);

    let lowest_tip = survey.values().map(|report| report.as_ref().map(|report| report.tip)).min().flatten();
    let windows = survey.iter().filter_map(|(id, report)| match report {
        Some(report) => Some((*id, report.claim.window?)),
        None => Some((*id, *old.windows.get(id)?)),
    });
    Floor {
        height,
        first_header: height.min(lowest_tip.unwrap_or_default()).max(old.first_header),
        windows: windows.take(MAX_WINDOWS).collect(),
    }
}

/// Returns the highest block that only the member `id` has. An absent member may have every block in its window.
pub(crate) fn last_copy(floor: &Floor, survey: &Survey, id: MemberId, tip: Height) -> Option<Height> {
    let others = survey.iter().filter(|(other, _)| **other != id).filter_map(|(_, report)| report.as_ref());
    let lacked =
        complete_from(others.flat_map(|report| report.stored.iter().copied()).collect(), tip).previous();
    let stored = match survey.get(&id) {
        Some(Some(report)) => report.stored.clone(),
        _ => vec![(presumed_first(floor, id, tip), tip)],
    };
    stored.into_iter().filter(|(first, _)| *first <= lacked).map(|(_, last)| last.min(lacked)).max()
}

/// Returns the lowest block that a member with an engine, other than `id`, is still fetching for its retention.
pub(crate) fn fetched_from(floor: &Floor, survey: &Survey, id: MemberId, tip: Height) -> Option<Height> {
    let others = survey.iter().filter(|(other, _)| **other != id).filter_map(|(_, report)| report.as_ref());
    let wanted = others.filter(|report| !report.is_witness).filter_map(|report| {
        let from = window_below(tip, report.claim.window).max(report.claim.released.next()).max(floor.height);
        (complete_from(report.stored.clone(), report.tip) > from).then_some(from)
    });
    wanted.min()
}

/// Returns the lowest block that an absent member would keep if it returned now.
fn presumed_first(floor: &Floor, id: MemberId, tip: Height) -> Height {
    window_below(tip, floor.windows.get(&id).copied()).max(floor.height)
}

/// Returns the height from which the ranges cover every block up to `tip`.
fn complete_from(mut ranges: Vec<(Height, Height)>, tip: Height) -> Height {
    ranges.sort_by_key(|(_, last)| Reverse(*last));
    let mut from = tip.next();
    for (first, last) in ranges {
        if last >= from.previous() {
            from = from.min(first);
        }
    }
    from
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIP: Height = Height(1_000);

    fn member(released: u64, stored: &[(u64, u64)]) -> Option<Holdings> {
        Some(Holdings {
            claim: Claim { released: Height(released), ..Claim::default() },
            tip: Height(stored.last()?.1),
            stored: stored.iter().map(|(first, last)| (Height(*first), Height(*last))).collect(),
            ..Holdings::default()
        })
    }

    fn pruned(to: u64) -> Option<Holdings> {
        member(to, &[(to + 1, TIP.0)])
    }

    fn external(released: u64, tip: u64) -> Option<Holdings> {
        let mut report = member(released, &[(1, tip)])?;
        report.claim.replays = true;
        Some(report)
    }

    fn witness(released: u64) -> Option<Holdings> {
        Some(Holdings { is_witness: true, ..member(released, &[(1, TIP.0)])? })
    }

    fn survey(reports: [Option<Holdings>; 2]) -> Survey {
        (0..).map(MemberId).zip(reports).collect()
    }

    /// Returns a record in which only the first member has a window.
    fn old() -> Floor {
        Floor { height: Height(10), first_header: Height(5), windows: [(MemberId(0), 400)].into() }
    }

    #[test]
    fn the_floor_passes_only_blocks_that_no_member_keeps() {
        for (case, reports, height, first_header) in [
            ("the longest retention counts", [pruned(800), pruned(700)], 701, 701),
            ("it never falls", [pruned(800), pruned(0)], 10, 10),
            ("a new member", [pruned(800), member(0, &[(990, 1_000)])], 801, 801),
            ("ranges add up", [pruned(800), member(49, &[(50, 800), (990, 1_000)])], 50, 50),
            (
                "a member below the floor keeps its tip's header",
                [pruned(800), member(0, &[(1, 99)])],
                801,
                99,
            ),
            ("an absent member keeps its window", [None, pruned(800)], 601, 5),
            ("an unknown member keeps all", [pruned(800), None], 10, 5),
            ("a gap releases nothing", [None, member(0, &[(990, 1_000)])], 10, 5),
            ("a witness follows", [witness(900), pruned(800)], 801, 801),
            ("a witness proves nothing", [witness(900), member(0, &[(990, 1_000)])], 10, 10),
            ("external engines", [external(800, 1_000), external(700, 1_000)], 701, 701),
            ("a lagging external engine", [external(800, 1_000), external(40, 99)], 41, 41),
        ] {
            let floor = next(&old(), &survey(reports), TIP);
            assert_eq!((floor.height.0, floor.first_header.0), (height, first_header), "{case}");
        }
    }

    #[test]
    fn a_window_lasts_until_its_member_reports_another() {
        assert_eq!(next(&old(), &survey([None, pruned(800)]), TIP).windows, old().windows);
        assert!(next(&old(), &survey([pruned(0), None]), TIP).windows.is_empty());
    }

    #[test]
    fn an_absent_member_may_have_the_last_copy_in_its_window() {
        let lacked = |reports, id| last_copy(&old(), &survey(reports), MemberId(id), TIP);
        assert_eq!(lacked([None, pruned(600)], 0), None);
        assert_eq!(lacked([None, pruned(601)], 0), Some(Height(601)));
        assert_eq!(lacked([pruned(9), None], 1), None);
        assert_eq!(lacked([member(0, &[(1, 20), (90, 1_000)]), None], 1), Some(Height(89)));
    }

    #[test]
    fn a_running_member_has_the_last_copy_of_what_the_others_lack() {
        let new = || member(0, &[(900, 1_000)]);
        for (case, reports, copy, fetched) in [
            ("a second copy", [pruned(600), pruned(600)], None, None),
            ("it has pruned less", [pruned(500), pruned(600)], Some(600), None),
            ("a new member fetches down to the floor", [pruned(0), new()], Some(899), Some(10)),
            ("its own gap is no copy", [member(0, &[(1, 50), (950, 1_000)]), new()], Some(50), Some(10)),
        ] {
            let survey = survey(reports);
            assert_eq!(last_copy(&old(), &survey, MemberId(0), TIP), copy.map(Height), "{case}");
            assert_eq!(fetched_from(&old(), &survey, MemberId(0), TIP), fetched.map(Height), "{case}");
        }
    }

    #[test]
    fn only_a_leader_that_knows_of_a_loss_settles_it() {
        let follower = Holdings { applied: LogIndex(7), ..Holdings::default() };
        let leader = Holdings { settled: vec![Lane::Data], ..follower.clone() };
        let names = Namespaces { header: "new".to_owned(), data: "new".to_owned(), forced: None };
        let moved = Holdings { namespaces: Some(names), ..follower.clone() };
        assert!(leader.settles(Lane::Data, &follower));
        assert!(!leader.settles(Lane::Header, &follower), "it still posts that lane");
        assert!(!leader.settles(Lane::Data, &Holdings { applied: LogIndex(8), ..follower }), "an old report");
        assert!(!leader.settles(Lane::Data, &moved), "it has not moved yet");
        assert!(leader.settles(Lane::Data, &Holdings { is_witness: true, ..moved }));
    }

    #[test]
    fn the_encoding_of_holdings_is_stable() {
        let mut report = member(3, &[(4, 9)]).expect("it has blocks");
        report.claim.window = Some(6);
        report.settled = vec![Lane::Data];
        assert_eq!(baton_messages::codec::encode(&report), [1, 3, 1, 6, 0, 0, 0, 9, 1, 4, 9, 0, 1, 1]);
    }
}
