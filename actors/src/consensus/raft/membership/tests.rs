//! Tests of the rules for membership changes.

use super::checks::MAX_LOG_LAG;
use super::*;

fn id(number: u64) -> MemberId {
    MemberId::of(storage(number))
}

fn storage(number: u64) -> Uuid {
    Uuid::from_u64_pair(number, 0)
}

fn member(number: u64) -> Member {
    Member {
        name: format!("n{number}"),
        address: format!("h:{number}"),
        storage: storage(number),
        witness: false,
    }
}

/// Returns a cluster led by the first member, in which every member is reachable and caught up.
fn situation(voters: u64, learners: u64) -> Situation {
    let nodes: BTreeMap<_, _> = (1..=voters + learners).map(|n| (id(n), member(n))).collect();
    let config: BTreeSet<_> = (1..=voters).map(id).collect();
    let condition = Condition { first_body: Height(1), ..Condition::default() };
    Situation {
        own: id(1),
        cluster: Some(Uuid::from_u128(1)),
        membership: Membership::new(vec![config], nodes.clone()).expect("coherent"),
        last_log: 1000,
        matched: nodes.keys().map(|id| (*id, 1000)).collect(),
        reachable: nodes.keys().copied().collect(),
        conditions: nodes.keys().map(|id| (*id, condition.clone())).collect(),
        first_body: Height(1),
        holds: None,
        adds_record: false,
    }
}

fn planned(now: &Situation, change: &MemberChange) -> Result<Option<Change>, Refusal> {
    now.plan(change, false, None)
}

fn promote(names: &[&str]) -> MemberChange {
    MemberChange::Promote(names.iter().map(|name| (*name).to_owned()).collect())
}

fn add(number: u64) -> MemberChange {
    MemberChange::Add { name: format!("n{number}"), address: format!("h:{number}") }
}

fn identity(number: u64) -> Identity {
    Identity { member: member(number), ..Identity::default() }
}

/// A dry run predicts the result of the real change.
#[test]
fn a_dry_run_lists_the_members_after_the_change() {
    let now = names(&situation(3, 1).membership);
    let members = |voters: &str, learners: &str| {
        let names = |names: &str| names.split_whitespace().map(str::to_owned).collect();
        MemberNames { voters: names(voters), learners: names(learners) }
    };
    assert_eq!(now, members("n1 n2 n3", "n4"));
    let replace = MemberChange::Replace { old: "n2".into(), new: "n4".into() };
    for (change, expected) in [
        (promote(&["n4"]), members("n1 n2 n3 n4", "")),
        (MemberChange::Demote("n3".into()), members("n1 n2", "n3 n4")),
        (MemberChange::Remove("n4".into()), members("n1 n2 n3", "")),
        (replace, members("n1 n3 n4", "")),
        (add(5), members("n1 n2 n3", "n4 n5")),
    ] {
        assert_eq!(after(&now, &change), expected, "{change}");
    }
}

#[test]
fn an_empty_node_is_added_once() {
    let now = situation(1, 0);
    let planned = now.plan(&add(2), false, Some(&identity(2))).expect("an empty node");
    let nodes = BTreeMap::from([(id(2), member(2))]);
    assert_eq!(planned, Some(Change { change: ChangeMembers::AddNodes(nodes), retain: true }));
    let now = situation(1, 1);
    assert_eq!(now.plan(&add(2), false, Some(&identity(2))), Ok(None));
}

#[test]
fn a_member_that_moved_gets_its_new_address() {
    let now = situation(2, 0);
    let moved = MemberChange::Add { name: "n2".into(), address: "elsewhere:2".into() };
    let planned = now.plan(&moved, false, Some(&identity(2))).expect("the same storage");
    let change = planned.expect("another address").change;
    let ChangeMembers::SetNodes(nodes) = change else { panic!("{change:?}") };
    assert_eq!(nodes[&id(2)].address, "elsewhere:2");
}

#[test]
fn a_wiped_disk_is_a_new_member_whatever_its_name() {
    let now = situation(3, 0);
    let mut wiped = identity(3);
    wiped.member.storage = storage(99);
    assert_eq!(now.plan(&add(3), false, Some(&wiped)), Err(Refusal::OtherStorage("n3".into())));
}

#[test]
fn a_node_of_another_cluster_or_name_is_not_added() {
    let now = situation(1, 0);
    let address = "h:2".to_owned();
    let cluster = Uuid::from_u128(2);
    let other = Identity { cluster: Some(cluster), ..identity(2) };
    let refusal = Refusal::OtherCluster { address: address.clone(), cluster };
    assert_eq!(now.plan(&add(2), false, Some(&other)), Err(refusal));
    let formed = Identity { initialised: true, ..identity(2) };
    assert_eq!(now.plan(&add(2), false, Some(&formed)), Err(Refusal::OwnMembership(address.clone())));
    let refusal = Refusal::OtherName { address: address.clone(), found: "n3".into(), name: "n2".into() };
    assert_eq!(now.plan(&add(2), false, Some(&identity(3))), Err(refusal));
    assert_eq!(now.plan(&add(2), false, None), Err(Refusal::NoReply(address)));
}

#[test]
fn two_voters_require_force() {
    let now = situation(1, 2);
    assert_eq!(planned(&now, &promote(&["n2"])), Err(Refusal::TwoVoters));
    assert!(now.plan(&promote(&["n2"]), true, None).is_ok());
    let both = planned(&now, &promote(&["n2", "n3"])).expect("three voters").expect("a change");
    assert_eq!(both.change, ChangeMembers::AddVoterIds(BTreeSet::from([id(2), id(3)])));
    let now = situation(3, 0);
    assert_eq!(planned(&now, &MemberChange::Remove("n3".into())), Err(Refusal::TwoVoters));
}

#[test]
fn a_learner_is_promoted_only_once_it_has_caught_up() {
    let both = promote(&["n2", "n3"]);
    let mut now = situation(1, 2);
    let matched = 1000 - MAX_LOG_LAG - 1;
    now.matched.insert(id(3), matched);
    let behind = Refusal::LogBehind { name: "n3".into(), matched, last: 1000 };
    assert_eq!(planned(&now, &both), Err(behind));
    let mut now = situation(1, 2);
    now.conditions.get_mut(&id(2)).expect("there").first_body = Height(5);
    assert!(planned(&now, &both).is_ok(), "it has the blocks that a leader needs");
    now.conditions.get_mut(&id(2)).expect("there").reasons =
        vec!["bodies: fetching old blocks".to_owned().into()];
    let missing = Refusal::BodiesMissing { name: "n2".into(), first: Height(5), wanted: Height(1) };
    assert_eq!(planned(&now, &both), Err(missing));
    assert!(now.plan(&both, true, None).is_ok(), "forced");
    now.conditions.get_mut(&id(3)).expect("there").first_body = Height(5);
    let few = Refusal::FewBodies { voters: 3, complete: 1, first: Height(1) };
    assert_eq!(now.plan(&both, true, None), Err(few), "even by force");
    let mut now = situation(1, 2);
    now.conditions.remove(&id(2));
    assert_eq!(planned(&now, &both), Err(Refusal::NoReport("n2".into())));
}

#[test]
fn a_learner_that_lags_in_execution_is_not_promoted() {
    let mut now = situation(3, 1);
    let behind = Condition { tip: Height(3_795), executed: Height(51), ..now.conditions[&id(4)].clone() };
    now.conditions.insert(id(4), behind.clone());
    let replace = MemberChange::Replace { old: "n3".into(), new: "n4".into() };
    for change in [replace.clone(), promote(&["n4"])] {
        let executed = Height(51);
        let tip = Height(3_795);
        let behind = Refusal::NotExecuted { name: "n4".into(), executed, tip };
        assert_eq!(planned(&now, &change), Err(behind));
        assert!(now.plan(&change, true, None).is_ok(), "forced");
    }
    now.conditions.insert(id(4), Condition { witness: true, ..behind.clone() });
    assert!(planned(&now, &replace).is_ok(), "a witness executes nothing");
    now.conditions.insert(id(4), Condition { executed: Height(3_790), ..behind });
    assert!(planned(&now, &replace).is_ok());
}

#[test]
fn the_last_member_with_all_bodies_stays_until_others_have_them() {
    let mut now = situation(3, 1);
    now.first_body = Height(5);
    for number in [1, 2, 4] {
        now.conditions.get_mut(&id(number)).expect("there").first_body = Height(5);
    }
    let replace = MemberChange::Replace { old: "n3".into(), new: "n4".into() };
    for change in [replace.clone(), MemberChange::Remove("n3".into())] {
        let refused = now.plan(&change, true, None);
        assert!(
            matches!(refused, Err(Refusal::FewBodies { first: Height(1), complete: 0, .. })),
            "{change:?}: {refused:?}"
        );
    }
    // A dead member's blocks are lost either way, so they do not prevent the change.
    now.reachable.remove(&id(3));
    assert!(now.plan(&replace, true, None).is_ok());
}

#[test]
fn a_change_that_loses_the_quorum_is_refused_even_with_force() {
    let mut now = situation(3, 0);
    now.reachable = BTreeSet::from([id(1), id(2)]);
    let remove = MemberChange::Remove("n2".into());
    assert_eq!(now.plan(&remove, true, None), Err(Refusal::NoMajority { voters: 2, reachable: 1 }));
    let mut now = situation(1, 2);
    now.reachable = BTreeSet::from([id(1)]);
    let refused = now.plan(&promote(&["n2", "n3"]), true, None);
    assert_eq!(refused, Err(Refusal::Unreachable("n2".into())));
}

#[test]
fn a_dead_voter_is_replaced_in_one_change() {
    let mut now = situation(3, 1);
    now.reachable.remove(&id(3));
    let replace = MemberChange::Replace { old: "n3".into(), new: "n4".into() };
    let change = planned(&now, &replace).expect("a majority answers").expect("a change");
    assert!(!change.retain, "the dead one is no member afterwards");
    let ChangeMembers::Batch(steps) = change.change else { panic!("one joint change") };
    assert_eq!(steps.len(), 2);
}

#[test]
fn the_leader_cannot_be_removed_or_demoted() {
    let now = situation(3, 0);
    for change in [MemberChange::Remove("n1".into()), MemberChange::Demote("n1".into())] {
        assert_eq!(planned(&now, &change), Err(Refusal::Leader("n1".into())));
    }
}

#[test]
fn a_leader_that_is_a_learner_cannot_be_removed() {
    let mut now = situation(2, 1);
    now.own = id(3);
    assert_eq!(planned(&now, &MemberChange::Remove("n3".into())), Err(Refusal::Leader("n3".into())));
}

#[test]
fn demotion_keeps_a_voter_as_a_learner_but_removal_does_not() {
    let now = situation(5, 1);
    let demoted = planned(&now, &MemberChange::Demote("n5".into())).expect("four").expect("a change");
    assert!(demoted.retain);
    let removed = planned(&now, &MemberChange::Remove("n5".into())).expect("four").expect("a change");
    assert!(!removed.retain);
    let learner = planned(&now, &MemberChange::Remove("n6".into())).expect("a learner").expect("a change");
    assert_eq!(learner.change, ChangeMembers::RemoveNodes(BTreeSet::from([id(6)])));
}

#[test]
fn removing_a_member_with_accepted_txs_requires_force() {
    let remove = MemberChange::Remove("n3".into());
    let learner = MemberChange::Remove("n5".into());
    let replace = MemberChange::Replace { old: "n3".into(), new: "n5".into() };
    for change in [&remove, &learner, &replace] {
        let mut now = situation(4, 1);
        now.holds = Some(QueueLength::Known(7));
        let name = leaver(change).expect("a member leaves").to_owned();
        assert_eq!(planned(&now, change), Err(Refusal::HasTxs { name: name.clone(), count: 7 }));
        assert!(now.plan(change, true, None).is_ok(), "forced");
        let reason = "it is reopening its store".to_owned();
        now.holds = Some(QueueLength::Unknown(reason.clone()));
        assert_eq!(planned(&now, change), Err(Refusal::TxsUnknown { name, reason }));
        for nothing in [Some(QueueLength::Known(0)), None] {
            now.holds = nothing;
            assert!(planned(&now, change).is_ok());
        }
    }
    let demote = MemberChange::Demote("n3".into());
    let mut now = situation(4, 0);
    now.holds = Some(QueueLength::Known(7));
    assert!(leaver(&demote).is_none() && planned(&now, &demote).is_ok(), "learners hand on what they hold");
}

#[test]
fn repeating_a_completed_change_is_a_no_op() {
    let now = situation(3, 1);
    for done in [promote(&["n2"]), MemberChange::Demote("n4".into()), MemberChange::Remove("n9".into())] {
        assert_eq!(planned(&now, &done), Ok(None), "{done:?}");
    }
    let change = planned(&now, &promote(&["n2", "n4"])).expect("one of them is a learner").expect("a change");
    assert_eq!(change.change, ChangeMembers::AddVoterIds(BTreeSet::from([id(4)])));
    let replace = |old: &str| MemberChange::Replace { old: old.into(), new: "n2".into() };
    assert_eq!(planned(&now, &replace("n9")), Ok(None), "n2 has its place");
    assert_eq!(planned(&now, &replace("n3")), Err(Refusal::Voter("n2".into())));
    let swapped = planned(&now, &replace("n4"));
    assert_eq!(swapped, Err(Refusal::Learner("n4".into())), "the names are the wrong way round");
}

#[test]
fn unknown_members_and_empty_promotions_are_refused() {
    let now = situation(3, 1);
    let unknown = Err(Refusal::Unknown("n9".into()));
    assert_eq!(planned(&now, &promote(&["n9"])), unknown);
    assert_eq!(planned(&now, &promote(&[])), Err(Refusal::NoNames));
    assert_eq!(planned(&now, &MemberChange::Demote("n9".into())), unknown);
}

#[test]
fn one_change_at_a_time() {
    let mut now = situation(3, 1);
    let nodes: BTreeMap<_, _> = (1..=4).map(|n| (id(n), member(n))).collect();
    let configs = vec![(1..=3).map(id).collect(), (1..=4).map(id).collect()];
    now.membership = Membership::new(configs, nodes).expect("coherent");
    assert_eq!(planned(&now, &promote(&["n4"])), Err(Refusal::InProgress));
}

#[test]
fn two_machines_need_no_force_if_they_get_a_record() {
    let mut now = situation(1, 1);
    assert_eq!(planned(&now, &promote(&["n2"])), Err(Refusal::TwoVoters));
    now.adds_record = true;
    assert!(planned(&now, &promote(&["n2"])).is_ok());
    let record = Member { address: "etcd://h:1/k".to_owned(), witness: true, ..member(3) };
    let nodes = BTreeMap::from([(id(1), member(1)), (id(2), member(2)), (id(3), record)]);
    let membership = Membership::new(vec![nodes.keys().copied().collect()], nodes).expect("coherent");
    let now = Situation { membership, adds_record: true, ..situation(3, 0) };
    assert!(planned(&now, &MemberChange::Remove("n3".to_owned())).is_ok());
    assert_eq!(planned(&now, &MemberChange::Remove("n2".to_owned())), Err(Refusal::TwoVoters));
    assert_eq!(planned(&now, &MemberChange::Demote("n3".to_owned())), Err(Refusal::RecordLearner));
}
