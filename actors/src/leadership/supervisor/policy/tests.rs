//! Tests the policy with every combination of effects.

use super::*;

const WAIT: Duration = Duration::from_secs(1);

/// Returns a member whose state has lasted.
fn member(id: u64, impairment: Impairment) -> Candidate {
    let time = |holds: bool| if holds { WAIT } else { Duration::ZERO };
    let sick = time(impairment != Impairment::NONE);
    let healthy = time(impairment == Impairment::NONE);
    let ages = Ages { sick, healthy, usable: time(!impairment.is_grave()), ..Ages::default() };
    Candidate {
        id: MemberId(id),
        votes: true,
        impairment,
        defect: impairment,
        priority: Some(0),
        ages,
        ..Candidate::default()
    }
}

fn as_leader(member: &Candidate) -> Leader {
    let impairment = member.impairment.without(Effect::TakesOver).without(Effect::Votes);
    let impairment = if member.is_witness { impairment.with(Effect::Produces) } else { impairment };
    Leader { impairment, priority: member.rank(), prefer_after: Some(WAIT), ..Leader::default() }
}

/// Returns every subset of `effects`.
fn combinations(effects: &[Effect]) -> Vec<Impairment> {
    effects.iter().fold(vec![Impairment::NONE], |all, effect| {
        all.iter().flat_map(|subset| [*subset, subset.with(*effect)]).collect()
    })
}

/// Lets each leader decide until one stays, and checks that no member is better.
fn settle(all: &[Candidate; 3], first: usize) {
    // The order in the manual, stated without `RANKING`.
    let faults = |impairment: Impairment| {
        use Effect::{Advisory, Pace, Posts, Produces, Stalls, TakesOver, Unproven};
        [Produces, Stalls, TakesOver, Posts, Unproven, Pace, Advisory].map(|effect| impairment.has(effect))
    };
    let others = |of: usize| [all[(of + 1) % 3], all[(of + 2) % 3]];
    let mut leader = first;
    let mut hand_offs = 0;
    while let Some(next) = decide(&as_leader(&all[leader]), &others(leader)).successor {
        leader = next.0 as usize;
        hand_offs += 1;
        assert!(hand_offs <= 2, "the lead circles from {first}: {all:?}");
        assert!(!all[leader].is_witness && !all[leader].impairment.has(Effect::Produces), "{all:?}");
    }
    let last = as_leader(&all[leader]);
    for other in
        others(leader).iter().filter(|member| !member.is_witness && !member.impairment.has(Effect::Produces))
    {
        assert!(faults(last.impairment) <= faults(other.impairment), "{leader} leads {all:?}");
        assert!(
            other.impairment != Impairment::NONE || other.rank() <= last.priority,
            "{leader} leads {all:?}"
        );
    }
    let is_shared = all.iter().all(|member| {
        member.is_witness || (member.impairment == all[0].impairment && member.impairment != Impairment::NONE)
    });
    assert!(!is_shared || hand_offs == 0 || all[first].is_witness, "a shared cause moves the lead: {all:?}");
}

fn settle_with_priorities(mut all: [Candidate; 3], first: usize) {
    for priorities in [[0, 0, 0], [2, 1, 0], [0, 1, 2], [1, 2, 0]] {
        all.iter_mut().zip(priorities).for_each(|(member, priority)| member.priority = Some(priority));
        settle(&all, first);
    }
}

#[test]
fn a_best_of_three_members_leads_and_stays() {
    // A member that cannot produce is no successor whatever else it has, as the next test shows.
    let mut impairments = combinations(&RANKING[..6]);
    impairments.extend(&combinations(&RANKING[6..])[1..]);
    for &a in &impairments {
        for &b in &impairments {
            for &c in &impairments {
                settle_with_priorities([member(0, a), member(1, b), member(2, c)], 0);
            }
        }
    }
}

#[test]
fn three_members_settle_with_every_combination_of_effects() {
    let impairments = combinations(&RANKING);
    // A running leader ignores two effects, and followers of equal priority are interchangeable.
    for &a in impairments
        .iter()
        .filter(|impairment| !impairment.has(Effect::TakesOver) && !impairment.has(Effect::Votes))
    {
        for (index, &b) in impairments.iter().enumerate() {
            let leader = member(0, a);
            let follower = member(1, b);
            for &c in &impairments[index..] {
                settle(&[leader, follower, member(2, c)], 0);
            }
        }
    }
}

#[test]
fn a_best_of_two_members_with_a_witness_leads_and_stays() {
    let impairments = combinations(&RANKING);
    let witness = Candidate { is_witness: true, ..member(2, Impairment::NONE) };
    for &a in &impairments {
        for &b in &impairments {
            for first in [0, 2] {
                settle_with_priorities([member(0, a), member(1, b), witness], first);
            }
        }
    }
}

fn repairs(leader: Impairment, others: &[Candidate]) -> Vec<Repair> {
    decide(&Leader { repair_after: Some(WAIT), ..as_leader(&member(0, leader)) }, others).changes
}

fn spare(id: u64, impairment: Impairment) -> Candidate {
    Candidate { votes: false, ..member(id, impairment) }
}

#[test]
fn a_vote_moves_only_to_a_better_spare() {
    let impairments = combinations(&RANKING);
    for &old in &impairments {
        for &new in &impairments {
            let moves = !repairs(Impairment::NONE, &[member(1, old), spare(2, new)]).is_empty();
            assert!(!moves || (new < old && !new.is_grave()), "{old:?} to {new:?}");
            assert!(moves || old == Impairment::NONE || new != Impairment::NONE, "{old:?} stays");
        }
    }
}

#[test]
fn a_voter_keeps_its_vote_through_brief_and_shared_trouble() {
    let slow = Impairment::of([Kind::Slow]);
    let healthy = spare(2, Impairment::NONE);
    assert_eq!(repairs(slow, &[member(1, slow), healthy]), []);
    assert_eq!(
        repairs(Impairment::NONE, &[Candidate { ages: Ages::default(), ..member(1, slow) }, healthy]),
        []
    );
    for unsuited in [Candidate { is_witness: true, ..healthy }, Candidate { priority: None, ..healthy }] {
        assert_eq!(repairs(Impairment::NONE, &[member(1, slow), unsuited]), []);
    }
}

#[test]
fn a_reason_that_ends_unaided_costs_no_vote() {
    use Kind::{Da, DaNode, Execution, Refused, Slow, Stalled, Unproven};
    for (kinds, moves) in [(&[Execution, Refused, Stalled, Unproven][..], false), (&[Da, DaNode, Slow], true)]
    {
        for &kind in kinds {
            let voter =
                Candidate { defect: Impairment::of_defects([kind]), ..member(1, Impairment::of([kind])) };
            let changes = repairs(Impairment::NONE, &[voter, spare(2, Impairment::NONE)]);
            assert_eq!(changes.len(), usize::from(moves), "{kind:?}");
        }
    }
}

#[test]
fn only_a_vote_that_was_taken_returns() {
    let voters = [member(1, Impairment::NONE), member(2, Impairment::NONE)];
    for (priority, stand_in, old) in
        [(1, Some(2), Some(2)), (1, Some(0), Some(1)), (1, None, None), (0, Some(2), None)]
    {
        let new = Candidate {
            priority: Some(priority),
            stand_in: stand_in.map(MemberId),
            ..spare(3, Impairment::NONE)
        };
        let expected = old.map(|old| Repair::Relieve { old: MemberId(old), new: new.id });
        assert_eq!(repairs(Impairment::NONE, &[voters[0], voters[1], new]), Vec::from_iter(expected));
    }
}

#[test]
fn no_reason_that_all_members_have_moves_the_lead() {
    let pairs = Kind::ALL.iter().map(|kind| (*kind, *kind)).chain([(Kind::Progress, Kind::Stalled)]);
    for (own, other) in pairs {
        let leader = Leader { impairment: Impairment::of_leader([own]), ..Leader::default() };
        assert_eq!(decide(&leader, &[member(1, Impairment::of([other]))]).successor, None, "{own:?}");
    }
}
