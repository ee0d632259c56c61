//! Tests of recovering one member after the other members are permanently lost.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use baton_messages::types::{Height, LogIndex, Member, MemberId, Term};
use baton_storage::memory::{Disk, Keep};
use baton_storage::raft_types::{Entry, Membership, Payload, log_id};
use baton_storage::{RecoverError, Store, SurvivorState};
use openraft::storage::{RaftLogReader, RaftLogStorage};
use uuid::Uuid;

use crate::common::*;

const OLD: Uuid = Uuid::from_u128(1);
const NEW: Uuid = Uuid::from_u128(2);

fn member(name: &str, storage: Uuid) -> (MemberId, Member) {
    (MemberId::of(storage), Member { name: name.into(), storage, ..Member::default() })
}

fn members(term: u64, index: u64, those: &[(MemberId, Member)]) -> Entry {
    let voters = [those.iter().map(|(id, _)| *id).collect()];
    let membership =
        Membership::new(voters.into(), those.iter().cloned().collect::<std::collections::BTreeMap<_, _>>());
    Entry { log_id: log_id(term, index), payload: Payload::Membership(membership.unwrap()) }
}

/// Creates the store of one of three members. Its log has three blocks, and the last is not known to be
/// committed.
async fn surviving_member(disk: &Disk) -> Store {
    let store = create(disk);
    store.join_cluster(OLD).await.unwrap();
    let chain = blocks(3);
    let three =
        [member("a", STORAGE), member("b", Uuid::from_u128(8 << 64)), member("c", Uuid::from_u128(9 << 64))];
    let mut entries = vec![members(3, 0, &three)];
    entries.extend((1..).zip(&chain).map(|(index, block)| entry(3, index, block)));
    append(&mut store.log(), entries.clone()).await.unwrap();
    store.writer(no_notify()).commit(&entries[..3]).unwrap();
    store
}

#[tokio::test]
async fn the_survivor_votes_alone_in_a_new_cluster_and_keeps_its_log() {
    let disk = Disk::new();
    let store = surviving_member(&disk).await;
    let chain = blocks(3);
    let rest = store.go_on_alone(NEW).await.unwrap();
    let others = vec![member("b", Uuid::from_u128(8 << 64)).1, member("c", Uuid::from_u128(9 << 64)).1];
    let last = (Height(3), chain[2].hash());
    let (above, log) = (vec![last], (Term(3), LogIndex(3)));
    assert_eq!(
        rest,
        SurvivorState { last, committed: Height(2), above, log, own: member("a", STORAGE).1, others }
    );
    // The complete recovery survives a power loss.
    disk.crash(Keep::None);
    let store = reopen(&disk);
    assert_eq!((store.cluster(), store.was_given()), (Some(NEW), Ok(false)));
    let mut log = store.log();
    let entries = log.try_get_log_entries(3..).await.unwrap();
    assert_eq!(entries, [entry(3, 3, &chain[2]), members(4, 4, &[member("a", STORAGE)])]);
    assert_eq!(log.get_log_state().await.unwrap().last_log_id, Some(log_id(4, 4)));
    assert_eq!(store.reader().tip().term, Term(3), "what was applied stays");
    // A second recovery fails, because the node is now the only member.
    assert_eq!(store.go_on_alone(OLD).await, Err(RecoverError::Alone));
    assert_eq!(store.cluster(), Some(NEW));
}

#[tokio::test]
async fn recovery_is_refused_without_a_cluster_or_a_membership() {
    let store = create(&Disk::new());
    assert_eq!(store.rest(), Err(RecoverError::NoCluster));
    store.join_cluster(OLD).await.unwrap();
    assert_eq!(store.go_on_alone(NEW).await, Err(RecoverError::NoMember));
    assert_eq!(store.cluster(), Some(OLD));
}
