//! Tests the policy with every combination of effects.

use super::*;

const WAIT: Duration = Duration::from_secs(1);

/// Returns a member whose state has lasted.
fn member(id: u64, harm: Harm) -> Standing {
    let time = |holds: bool| if holds { WAIT } else { Duration::ZERO };
    let (sick, healthy) = (time(harm != Harm::NONE), time(harm == Harm::NONE));
    let ages = Ages { sick, healthy, usable: time(!harm.is_grave()), ..Ages::default() };
    Standing {
        id: MemberId(id),
        votes: true,
        harm,
        defect: harm,
        priority: Some(0),
        ages,
        ..Standing::default()
    }
}

fn as_leader(member: &Standing) -> Leader {
    let harm = member.harm.without(Effect::TakesOver).without(Effect::Votes);
    let harm = if member.is_witness { harm.with(Effect::Produces) } else { harm };
    Leader { harm, priority: member.rank(), prefer_after: Some(WAIT), ..Leader::default() }
}

/// Returns every subset of `effects`.
fn combinations(effects: &[Effect]) -> Vec<Harm> {
    effects
        .iter()
        .fold(vec![Harm::NONE], |all, effect| all.iter().flat_map(|it| [*it, it.with(*effect)]).collect())
}

/// Lets each leader decide until one stays, and checks that no member is better.
fn settle(all: &[Standing; 3], first: usize) {
    // The order in the manual, stated without `RANKING`.
    let faults = |harm: Harm| {
        use Effect::{Advisory, Pace, Posts, Produces, Stalls, TakesOver, Unproven};
        [Produces, Stalls, TakesOver, Posts, Unproven, Pace, Advisory].map(|effect| harm.has(effect))
    };
    let others = |of: usize| [all[(of + 1) % 3], all[(of + 2) % 3]];
    let (mut leader, mut hand_overs) = (first, 0);
    while let Some(next) = decide(&as_leader(&all[leader]), &others(leader)).successor {
        (leader, hand_overs) = (next.0 as usize, hand_overs + 1);
        assert!(hand_overs <= 2, "the lead circles from {first}: {all:?}");
        assert!(!all[leader].is_witness && !all[leader].harm.has(Effect::Produces), "{all:?}");
    }
    let last = as_leader(&all[leader]);
    for other in others(leader).iter().filter(|it| !it.is_witness && !it.harm.has(Effect::Produces)) {
        assert!(faults(last.harm) <= faults(other.harm), "{leader} leads {all:?}");
        assert!(other.harm != Harm::NONE || other.rank() <= last.priority, "{leader} leads {all:?}");
    }
    let is_shared = all.iter().all(|it| it.is_witness || (it.harm == all[0].harm && it.harm != Harm::NONE));
    assert!(!is_shared || hand_overs == 0 || all[first].is_witness, "a shared cause moves the lead: {all:?}");
}

fn settle_with_priorities(mut all: [Standing; 3], first: usize) {
    for priorities in [[0, 0, 0], [2, 1, 0], [0, 1, 2], [1, 2, 0]] {
        all.iter_mut().zip(priorities).for_each(|(member, priority)| member.priority = Some(priority));
        settle(&all, first);
    }
}

#[test]
fn a_best_of_three_members_leads_and_stays() {
    // A member that cannot produce is no successor whatever else it has, as the next test shows.
    let mut harms = combinations(&RANKING[..6]);
    harms.extend(&combinations(&RANKING[6..])[1..]);
    for &a in &harms {
        for &b in &harms {
            for &c in &harms {
                settle_with_priorities([member(0, a), member(1, b), member(2, c)], 0);
            }
        }
    }
}

#[test]
fn three_members_settle_with_every_combination_of_effects() {
    let harms = combinations(&RANKING);
    // A running leader ignores two effects, and followers of equal priority are interchangeable.
    for &a in harms.iter().filter(|it| !it.has(Effect::TakesOver) && !it.has(Effect::Votes)) {
        for (index, &b) in harms.iter().enumerate() {
            let (leader, follower) = (member(0, a), member(1, b));
            for &c in &harms[index..] {
                settle(&[leader, follower, member(2, c)], 0);
            }
        }
    }
}

#[test]
fn a_best_of_two_members_with_a_witness_leads_and_stays() {
    let (harms, witness) = (combinations(&RANKING), Standing { is_witness: true, ..member(2, Harm::NONE) });
    for &a in &harms {
        for &b in &harms {
            for first in [0, 2] {
                settle_with_priorities([member(0, a), member(1, b), witness], first);
            }
        }
    }
}

fn repairs(leader: Harm, others: &[Standing]) -> Vec<Repair> {
    decide(&Leader { repair_after: Some(WAIT), ..as_leader(&member(0, leader)) }, others).changes
}

fn spare(id: u64, harm: Harm) -> Standing {
    Standing { votes: false, ..member(id, harm) }
}

#[test]
fn a_vote_moves_only_to_a_better_spare() {
    let harms = combinations(&RANKING);
    for &old in &harms {
        for &new in &harms {
            let moves = !repairs(Harm::NONE, &[member(1, old), spare(2, new)]).is_empty();
            assert!(!moves || (new < old && !new.is_grave()), "{old:?} to {new:?}");
            assert!(moves || old == Harm::NONE || new != Harm::NONE, "{old:?} stays");
        }
    }
}

#[test]
fn a_voter_keeps_its_vote_through_brief_and_shared_trouble() {
    let (slow, healthy) = (Harm::of([Kind::Slow]), spare(2, Harm::NONE));
    assert_eq!(repairs(slow, &[member(1, slow), healthy]), []);
    assert_eq!(repairs(Harm::NONE, &[Standing { ages: Ages::default(), ..member(1, slow) }, healthy]), []);
    for unsuited in [Standing { is_witness: true, ..healthy }, Standing { priority: None, ..healthy }] {
        assert_eq!(repairs(Harm::NONE, &[member(1, slow), unsuited]), []);
    }
}

#[test]
fn a_reason_that_ends_unaided_costs_no_vote() {
    use Kind::{Da, DaNode, Execution, Refused, Slow, Stalled, Unproven};
    for (kinds, moves) in [(&[Execution, Refused, Stalled, Unproven][..], false), (&[Da, DaNode, Slow], true)]
    {
        for &kind in kinds {
            let voter = Standing { defect: Harm::of_defects([kind]), ..member(1, Harm::of([kind])) };
            let changes = repairs(Harm::NONE, &[voter, spare(2, Harm::NONE)]);
            assert_eq!(changes.len(), usize::from(moves), "{kind:?}");
        }
    }
}

#[test]
fn only_a_vote_that_was_taken_returns() {
    let voters = [member(1, Harm::NONE), member(2, Harm::NONE)];
    for (priority, stand_in, old) in
        [(1, Some(2), Some(2)), (1, Some(0), Some(1)), (1, None, None), (0, Some(2), None)]
    {
        let new =
            Standing { priority: Some(priority), stand_in: stand_in.map(MemberId), ..spare(3, Harm::NONE) };
        let expected = old.map(|old| Repair::Relieve { old: MemberId(old), new: new.id });
        assert_eq!(repairs(Harm::NONE, &[voters[0], voters[1], new]), Vec::from_iter(expected));
    }
}

#[test]
fn no_reason_that_all_members_have_moves_the_lead() {
    let pairs = Kind::ALL.iter().map(|kind| (*kind, *kind)).chain([(Kind::Progress, Kind::Stalled)]);
    for (own, other) in pairs {
        let leader = Leader { harm: Harm::of_leader([own]), ..Leader::default() };
        assert_eq!(decide(&leader, &[member(1, Harm::of([other]))]).successor, None, "{own:?}");
    }
}
