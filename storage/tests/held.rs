//! Tests of additions to the shared queue that are written with a later apply.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::sync::Arc;

use baton_messages::chain::Signer;
use baton_messages::command::{Command, QueueEntry};
use baton_messages::types::{Height, Tip, Tx};
use baton_storage::memory::{Disk, Effect, EffectOutcome, Keep};
use baton_storage::raft_types::{Entry, log_id};
use baton_storage::{Completion, FIRST_SHARED, OpenOptions, Store, StoreError};
use bytes::Bytes;
use openraft::storage::{RaftLogReader, RaftStateMachine};
use uuid::Uuid;

use crate::common::*;

fn tx(bytes: &[u8]) -> Tx {
    Tx(Bytes::copy_from_slice(bytes))
}

/// Returns an entry that adds one transaction. Every earlier entry must have done the same.
fn adding(index: u64, bytes: &[u8]) -> Entry {
    let (after, added) = (Tip::default().hash, vec![tx(bytes)]);
    normal(1, index, Command::Queue(QueueEntry { after, added_before: index, dropped: vec![], added }))
}

async fn apply(store: &Store, entry: Entry) -> std::io::Result<()> {
    let entries = vec![Ok((entry, None))];
    store.state_machine(no_notify()).apply(futures::stream::iter(entries)).await
}

/// Logs and applies two additions.
async fn hold_two(store: &Store) {
    let entries = vec![adding(0, b"a"), adding(1, b"b")];
    append(&mut store.log(), entries.clone()).await.unwrap();
    for entry in entries {
        apply(store, entry).await.unwrap();
    }
}

async fn holding() -> (Disk, Store) {
    let disk = Disk::new();
    let store = create(&disk);
    hold_two(&store).await;
    (disk, store)
}

/// Returns the applied index and the length of the shared queue.
fn state(store: &Store) -> (Option<u64>, usize) {
    let state = store.reader().replicated();
    (state.log.map(|(index, _)| index.0), state.shared_queue.0)
}

/// Returns the state after a `kill -9`.
fn stored(disk: &Disk) -> (Option<u64>, usize) {
    state(&reopen(&disk.after_crash(Keep::All)))
}

#[tokio::test]
async fn additions_share_the_write_of_the_next_block() {
    let (disk, store) = holding().await;
    let writes = disk.writes();
    apply(&store, adding(2, b"c")).await.unwrap();
    assert_eq!((disk.writes(), state(&store), stored(&disk)), (writes, (Some(2), 3), (None, 0)));
    apply(&store, entry(1, 3, &next_block(&Tip::default(), &[b"a"]))).await.unwrap();
    assert_eq!((disk.writes(), stored(&disk)), (writes + 1, (Some(3), 2)));
}

#[tokio::test]
async fn drops_refusals_and_large_additions_are_not_held() {
    let dropped = vec![(tx(b"a").hash(), "why".to_owned())];
    let dropping = normal(1, 2, Command::Queue(QueueEntry { dropped, ..QueueEntry::default() }));
    let refused = Entry { log_id: log_id(1, 2), ..adding(7, b"c") };
    for (entry, queued) in [(dropping, 1), (refused, 2), (adding(2, &vec![0; 256 << 10]), 3)] {
        let (disk, store) = holding().await;
        apply(&store, entry).await.unwrap();
        assert_eq!(stored(&disk), (Some(2), queued));
    }
}

#[tokio::test]
async fn reads_of_the_queue_include_held_additions() {
    let (disk, store) = holding().await;
    let queue = store.queue();
    queue.append(vec![tx(b"local")], Height(0)).await.unwrap();
    let all = [(0, tx(b"local")), (FIRST_SHARED, tx(b"a")), (FIRST_SHARED + 1, tx(b"b"))];
    assert_eq!(queue.load().unwrap(), all);
    assert_eq!(queue.page(0, 2).unwrap(), all[..2]);
    assert_eq!(queue.page(FIRST_SHARED + 1, 2).unwrap(), all[2..]);
    assert_eq!(stored(&disk), (None, 0));
}

#[tokio::test]
async fn held_additions_return_from_the_log_after_a_crash() {
    for keep in [Keep::None, Keep::All] {
        let (disk, store) = holding().await;
        let before = store.reader().replicated();
        disk.crash(keep);
        let store = reopen(&disk);
        assert_eq!((state(&store), store.accepted().unwrap().txs.len()), ((None, 0), 2));
        for entry in store.log().try_get_log_entries(..).await.unwrap() {
            apply(&store, entry).await.unwrap();
        }
        assert_eq!(store.reader().replicated(), before);
    }
}

#[tokio::test]
async fn snapshots_and_closing_write_held_additions() {
    for step in 0..3 {
        let (disk, store) = holding().await;
        match step {
            0 => assert!(store.writer(no_notify()).build_head().is_ok()),
            1 => assert_eq!(store.rests_on(log_id(1, 1)).await, Ok(true)),
            _ => {
                store.close();
                assert!(apply(&store, adding(2, b"c")).await.is_err());
            }
        }
        assert_eq!(stored(&disk), (Some(1), 2), "{step}");
    }
}

#[tokio::test]
async fn an_installed_snapshot_supersedes_held_additions() {
    let ((_, leader), (disk, store)) = (holding().await, holding().await);
    apply(&leader, adding(2, b"c")).await.unwrap();
    let writer = leader.writer(no_notify());
    writer.build_head().unwrap();
    store.writer(no_notify()).install_head(writer.whole_head().unwrap().unwrap()).await.unwrap();
    store.close();
    assert_eq!(stored(&disk), (Some(2), 3));
}

#[tokio::test]
async fn no_snapshot_covers_additions_that_a_failed_write_lost() {
    let (disk, store) = holding().await;
    disk.set_hook(Some(Arc::new(|_: Effect| EffectOutcome::Fail(StoreError::Io("scripted".into())))));
    assert!(apply(&store, blank(1, 2)).await.is_err());
    disk.set_hook(None);
    assert!(store.writer(no_notify()).build_head().is_err());
    assert_eq!(disk.snapshot(), None);
}

#[tokio::test]
async fn a_reopen_discards_held_additions() {
    let (disk, store) = holding().await;
    store.reopen().await.unwrap();
    assert_eq!(state(&store), (None, 0));
    store.close();
    assert_eq!(stored(&disk), (None, 0));
}

#[tokio::test]
async fn leaving_the_cluster_keeps_held_additions_as_local() {
    let (disk, store) = holding().await;
    store.leave_cluster(Uuid::from_u128(7), Signer::default(), vec![]).await.unwrap();
    let store = reopen(&disk);
    assert_eq!(state(&store), (None, 0));
    assert_eq!(store.queue().load().unwrap(), [(0, tx(b"a")), (1, tx(b"b"))]);
}

#[tokio::test]
async fn a_checkpoint_has_the_held_additions() {
    let directory = tempfile::tempdir().unwrap();
    let at = |name: &str| OpenOptions { path: directory.path().join(name), ..options(Completion::Thread) };
    let store = Store::create(at("store"), STORAGE).unwrap();
    hold_two(&store).await;
    store.checkpoint(&at("copy").path).unwrap();
    assert_eq!(state(&Store::open_checkpoint(at("copy"), None).unwrap()), (Some(1), 2));
}
