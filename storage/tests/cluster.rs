//! Tests of the store's cluster state: cluster ID, command versions, snapshots and log size.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::collections::{BTreeMap, BTreeSet};

use baton_messages::command::{
    BlockEntry, COMMAND_VERSION, Command, ForcedPosition, Lane, PREVIOUS_VERSION, Submitted, Verdict,
};
use baton_messages::control::KeyEntry;
use baton_messages::settings::{ClusterSettings, SettingsEntry};
use baton_messages::types::{DaHeight, Hash, Height, Member, MemberId};
use baton_storage::memory::{Disk, Keep};
use baton_storage::raft_types::{Entry, Membership, Payload, log_id};
use baton_storage::{ClusterError, Completion, Head, HeadError, OpenError, Replicated, Store, StoreError};
use openraft::storage::RaftLogStorage;
use uuid::Uuid;

use crate::common::*;

#[tokio::test]
async fn a_store_belongs_to_one_cluster_for_ever() {
    let disk = Disk::new();
    let store = create(&disk);
    assert_eq!(store.cluster(), None);
    let (ours, other) = (Uuid::from_u128(1), Uuid::from_u128(2));
    store.join_cluster(ours).await.unwrap();
    store.join_cluster(ours).await.unwrap();
    disk.crash(Keep::None);
    let store = reopen(&disk);
    assert_eq!(store.cluster(), Some(ours), "it is durable");
    let refused = store.join_cluster(other).await;
    assert_eq!(refused, Err(ClusterError::Other { here: ours, asked: other }));
    store.reopen().await.unwrap();
    assert_eq!(store.cluster(), Some(ours));
}

#[tokio::test]
async fn a_crashed_cluster_formation_resumes_but_a_joiner_forms_none() {
    let disk = Disk::new();
    let store = create(&disk);
    let (ours, other) = (Uuid::from_u128(1), Uuid::from_u128(2));
    assert_eq!(store.make_cluster(ours).await, Ok(ours));
    disk.crash(Keep::None);
    let store = reopen(&disk);
    assert_eq!(
        store.make_cluster(other).await,
        Ok(ours),
        "the next start has another random identity for it"
    );

    let disk = Disk::new();
    let store = create(&disk);
    assert_eq!(store.was_given(), Ok(false));
    store.join_cluster(ours).await.unwrap();
    disk.crash(Keep::None);
    let store = reopen(&disk);
    assert_eq!(store.was_given(), Ok(true));
    assert_eq!(store.make_cluster(other).await, Err(ClusterError::Given(ours)));
}

#[tokio::test]
async fn a_failed_join_leaves_the_store_without_a_cluster() {
    let disk = Disk::new();
    let store = create(&disk);
    disk.crash(Keep::None);
    let failed = store.join_cluster(Uuid::from_u128(1)).await;
    assert!(matches!(failed, Err(ClusterError::Store(_))), "{failed:?}");
    assert_eq!(store.cluster(), None);
}

#[test]
fn an_activation_is_applied_if_known_and_stops_older_versions() {
    let disk = Disk::new();
    let store = create(&disk);
    let newer = COMMAND_VERSION + 1;
    let activate = [normal(1, 1, Command::Activate(newer))];
    let stopped = store.writer(no_notify()).commit(&activate);
    assert_eq!(stopped, Err(StoreError::newer(newer, COMMAND_VERSION)));
    assert_eq!(store.reader().applied(), None, "nothing of it is applied");

    disk.crash(Keep::None);
    let store = reopen(&disk);
    store.pretend_to_know(newer);
    let again = [normal(1, 1, Command::Activate(newer)), normal(1, 2, Command::Activate(COMMAND_VERSION))];
    assert_eq!(store.writer(no_notify()).commit(&again), Ok(vec![Verdict::Recorded; 2]));
    assert_eq!(store.reader().command_version(), newer, "it never goes back");

    let refused = Store::in_memory(&disk, options(Completion::Inline)).map(drop);
    assert!(
        matches!(&refused, Err(OpenError::NewerEntries(_))),
        "an older version does not open it: {refused:?}"
    );
    let reader = Store::in_memory_knowing(&disk, options(Completion::Inline), newer).unwrap().reader();
    assert_eq!(reader.command_version(), newer);
}

#[tokio::test]
async fn a_snapshot_with_an_unknown_command_version_is_refused() {
    let newer = COMMAND_VERSION + 1;
    let leader = create(&Disk::new());
    let plain = leader.writer(no_notify()).build_head().unwrap();
    assert_eq!(baton_messages::codec::encode(&plain), plain.encode(), "the first version has its old bytes");
    leader.pretend_to_know(newer);
    leader.writer(no_notify()).commit(&[normal(1, 1, Command::Activate(newer))]).unwrap();
    let head = leader.writer(no_notify()).build_head().unwrap();
    let sent = Head::decode(&head.encode()).unwrap();
    assert_eq!(sent, head);

    let older = create(&Disk::new());
    let refused = older.writer(no_notify()).install_head(sent.clone()).await;
    assert!(matches!(refused, Err(HeadError::Store(StoreError::Newer(_)))), "{refused:?}");

    let disk = Disk::new();
    let follower = create(&disk);
    follower.pretend_to_know(newer);
    follower.writer(no_notify()).install_head(sent).await.unwrap();
    disk.crash(Keep::None);
    let follower = Store::in_memory_knowing(&disk, options(Completion::Inline), newer).unwrap();
    assert_eq!(follower.reader().command_version(), newer);
    assert_eq!(follower.writer(no_notify()).current_head().unwrap(), Some(head));
}

#[tokio::test]
async fn a_pause_survives_restarts_and_snapshots_until_it_is_lifted() {
    for version in [PREVIOUS_VERSION, COMMAND_VERSION] {
        pause_and_resume(version).await;
    }
}

async fn pause_and_resume(version: u8) {
    let paused = |reason: &str| Command::Pause(Some(reason.to_owned()));
    let disk = Disk::new();
    let store = create(&disk);
    let entries = [normal(1, 1, Command::Activate(version)), normal(1, 2, paused("da"))];
    assert_eq!(store.writer(no_notify()).commit(&entries), Ok(vec![Verdict::Recorded; 2]));
    assert_eq!(store.reader().pause().map(String::from).as_deref(), Some("da"));
    let head = store.writer(no_notify()).build_head().unwrap();
    disk.crash(Keep::All);
    let store = reopen(&disk);
    assert_eq!(
        store.reader().pause().map(String::from).as_deref(),
        Some("da"),
        "it is part of what is stored"
    );

    let other = Disk::new();
    let follower = create(&other);
    let sent = Head::decode(&head.encode()).unwrap();
    assert_eq!(sent, head);
    follower.writer(no_notify()).install_head(sent).await.unwrap();
    assert_eq!(follower.reader().pause().map(String::from).as_deref(), Some("da"), "a snapshot carries it");

    store
        .writer(no_notify())
        .commit(&[normal(1, 3, paused("again")), normal(1, 4, Command::Pause(None))])
        .unwrap();
    assert_eq!(store.reader().pause(), None);
    let lifted = store.writer(no_notify()).build_head().unwrap();
    follower.writer(no_notify()).install_head(Head::decode(&lifted.encode()).unwrap()).await.unwrap();
    assert_eq!(follower.reader().pause(), None, "and its end");
    other.crash(Keep::None);
    assert_eq!(reopen(&other).reader().pause(), None);
}

/// Returns entries that set every snapshot field to a non-default value. Different values of `mark` produce
/// different field values.
fn non_default_entries(term: u64, mark: u64) -> Vec<Entry> {
    let chain = blocks(3);
    let forced = |block| ForcedPosition { da_height: DaHeight(10 * mark + block), tx_index: mark };
    let carried = (1..).zip(&chain).map(|(number, block)| {
        Command::Block(BlockEntry { forced: forced(number), ..block_entry(term, block) })
    });
    let on_da = |lane, to| {
        let da_height = DaHeight(100 * mark);
        Command::Submitted(Submitted { lane, from: Height(1), to: Height(to), da_height })
    };
    let mut commands = vec![Command::Activate(COMMAND_VERSION)];
    commands.extend(carried);
    commands.extend([on_da(Lane::Header, 2 + mark % 2), on_da(Lane::Data, 2)]);
    commands
        .extend([Command::Included(Height(1 + mark % 2)), Command::Pause(Some(format!("reason {mark}")))]);
    let values = [("mark".to_owned(), mark.to_string())].into();
    let settings = ClusterSettings { values, ..ClusterSettings::default() };
    commands.push(Command::Settings(SettingsEntry::after(None, settings)));
    commands.push(Command::Key(KeyEntry::Claim(Hash::of(&mark.to_be_bytes()), "begun".into())));
    let id = MemberId(mark);
    let members = BTreeMap::from([(id, Member { name: format!("node{mark}"), ..Member::default() })]);
    let membership = Membership::new(vec![BTreeSet::from([id])], members).unwrap();
    let membership = Entry { log_id: log_id(term, 0), payload: Payload::Membership(membership) };
    let commands = (1..).zip(commands).map(|(index, command)| normal(term, index, command));
    std::iter::once(membership).chain(commands).collect()
}

/// Panics if a field has the same value as in an empty store. The test can detect that a snapshot lost a
/// field only if the two values differ.
fn expect_nothing_empty(state: &Replicated) {
    let empty = create(&Disk::new()).reader().replicated();
    let Replicated {
        log,
        tip,
        da,
        forced,
        command_version,
        settings,
        keys,
        facts,
        membership,
        shared_queue: _,
        amendments: _,
    } = state;
    assert!(*settings != empty.settings && *keys != empty.keys);
    assert!(*log != empty.log && *tip != empty.tip && *membership != empty.membership);
    assert!(*forced != empty.forced && *command_version != empty.command_version && *facts != empty.facts);
    assert!(da.headers != empty.da.headers && da.data != empty.da.data);
    assert!(da.included != empty.da.included && da.da_height != empty.da.da_height);
}

#[tokio::test]
async fn a_snapshot_carries_all_state_that_follows_from_the_log() {
    let leader = create(&Disk::new());
    leader.writer(no_notify()).commit(&non_default_entries(2, 3)).unwrap();
    let state = leader.reader().replicated();
    expect_nothing_empty(&state);
    let head = leader.writer(no_notify()).build_head().unwrap();
    let sent = Head::decode(&head.encode()).unwrap();

    // Install into an empty store and into a store with other values. None of the old values may remain.
    for before in [vec![], non_default_entries(1, 4)] {
        let disk = Disk::new();
        let follower = create(&disk);
        follower.writer(no_notify()).commit(&before).unwrap();
        follower.writer(no_notify()).install_head(sent.clone()).await.unwrap();
        assert_eq!(state.difference(&follower.reader().replicated()), None);
        disk.crash(Keep::None);
        let follower = reopen(&disk);
        assert_eq!(state.difference(&follower.reader().replicated()), None, "after a loss of power");
        let next = follower.writer(no_notify()).build_head().unwrap();
        assert!(next.agrees_with(&head), "and its own snapshot carries the same: {next:?}, {head:?}");
    }
}

#[tokio::test]
async fn log_byte_counts_stay_right_after_truncate_purge_and_reopen() {
    let disk = Disk::new();
    let store = create(&disk);
    let mut log = store.log();
    let chain = blocks(6);
    let entries: Vec<_> = (1..).zip(&chain).map(|(index, block)| entry(1, index, block)).collect();
    append(&mut log, vec![blank(1, 0)]).await.unwrap();
    append(&mut log, entries.clone()).await.unwrap();
    assert_eq!(log.newest_within(u64::MAX), (0, 7));
    assert_eq!(log.newest_within(0), (0, 0));
    let (_, some) = log.newest_within(500);
    assert!(some > 0 && some < 7, "{some}");
    assert_eq!(log.lowest_block(), Some(Height(1)));

    log.truncate_after(Some(log_id(1, 4))).await.unwrap();
    assert_eq!(log.newest_within(u64::MAX), (0, 5));
    append(&mut log, vec![entry(2, 5, &chain[4])]).await.unwrap();
    assert_eq!(log.newest_within(u64::MAX), (0, 6));
    log.purge(log_id(1, 2)).await.unwrap();
    assert_eq!(log.newest_within(u64::MAX), (2, 3));
    assert_eq!(log.lowest_block(), Some(Height(3)));
    let (_, before) = log.newest_within(500);

    drop((log, store));
    let mut log = reopen(&disk).log();
    assert_eq!(log.newest_within(u64::MAX), (2, 3));
    assert_eq!(log.newest_within(500), (2, before));
    log.purge(log_id(2, 5)).await.unwrap();
    assert_eq!(log.newest_within(u64::MAX), (5, 0));
    assert_eq!(log.lowest_block(), None);
}
