//! Tests of checkpoints, and of their conversion into the store of a full node.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::collections::BTreeMap;
use std::path::Path;

use baton_messages::chain::Signer;
use baton_messages::command::{Command, QueueEntry};
use baton_messages::types::{Height, Member, MemberId, Term, Tip, Tx};
use baton_storage::memory::Disk;
use baton_storage::raft_types::{Entry, Membership, Payload, Vote, log_id};
use baton_storage::{Completion, OpenError, OpenOptions, Store};
use bytes::Bytes;
use openraft::storage::{RaftLogReader, RaftLogStorage};
use uuid::Uuid;

use crate::common::*;

const NEW_STORAGE: Uuid = Uuid::from_u128(77 << 64);

fn at(path: &Path) -> OpenOptions {
    OpenOptions { path: path.to_owned(), ..options(Completion::Thread) }
}

fn tx(bytes: &'static [u8]) -> Tx {
    Tx(Bytes::from_static(bytes))
}

/// Creates a member that has voted, and has applied two of the four blocks in its log. It knows that the third is committed.
async fn member(path: &Path) -> Store {
    let store = Store::create(at(path), STORAGE).unwrap();
    store.join_cluster(Uuid::from_u128(1)).await.unwrap();
    let id = MemberId::of(STORAGE);
    let nodes = BTreeMap::from([(id, Member { storage: STORAGE, ..Member::default() })]);
    let membership = Membership::new(vec![[id].into()], nodes).unwrap();
    let mut entries = vec![Entry { log_id: log_id(3, 0), payload: Payload::Membership(membership) }];
    entries.extend((1..).zip(&blocks(4)).map(|(index, block)| entry(3, index, block)));
    let mut log = store.log();
    log.save_vote(&Vote::new_committed(3, id)).await.unwrap();
    append(&mut log, entries.clone()).await.unwrap();
    log.save_committed(Some(log_id(3, 3))).await.unwrap();
    store.writer(no_notify()).commit(&entries[..3]).unwrap();
    store.queue().append(vec![tx(b"waits")], Height(2)).await.unwrap();
    store
}

fn contents(path: &Path) -> BTreeMap<std::ffi::OsString, Vec<u8>> {
    let files = std::fs::read_dir(path).unwrap().map(|file| file.unwrap());
    files.map(|file| (file.file_name(), std::fs::read(file.path()).unwrap())).collect()
}

#[tokio::test]
async fn a_checkpoint_can_be_read_but_not_started() {
    let directory = tempfile::tempdir().unwrap();
    let (from, to) = (directory.path().join("store"), directory.path().join("copy"));
    let store = member(&from).await;
    assert_eq!(Store::checkpoint_closed(&from, &to), Err(OpenError::InUse(from.clone())));
    store.checkpoint(&to).unwrap();
    assert!(store.checkpoint(&to).is_err() && store.trouble().is_none());
    store.queue().append(vec![tx(b"later")], Height(2)).await.unwrap();

    let before = contents(&to);
    assert_eq!(Store::open(at(&to)).unwrap_err(), OpenError::Checkpoint(to.clone()));
    let copy = Store::open_read_only(at(&to)).unwrap();
    assert_eq!(
        (copy.reader().tip().height, copy.accepted().unwrap().txs),
        (Height(2), vec![(0, tx(b"waits"))])
    );
    copy.close();
    assert!(contents(&to) == before);

    store.close();
    Store::checkpoint_closed(&from, &directory.path().join("second")).unwrap();
    assert_eq!(Store::open(at(&from)).unwrap().identity().boot, store.identity().boot + 1);
}

#[tokio::test]
async fn a_converted_checkpoint_has_the_chain_and_no_vote() {
    let directory = tempfile::tempdir().unwrap();
    let (store, chain) = (member(&directory.path().join("store")).await, blocks(4));
    for (signed, tip) in [(None, &chain[2]), (Some(chain[3].hash()), &chain[3])] {
        let to = directory.path().join(tip.height().to_string());
        store.checkpoint(&to).unwrap();
        let copy = Store::open_checkpoint(at(&to), signed).unwrap();
        copy.leave_cluster(NEW_STORAGE, Signer::default(), vec![signature(tip)]).await.unwrap();

        let restored = Store::open(at(&to)).unwrap();
        let reader = restored.reader();
        assert_eq!((restored.identity().storage, restored.cluster()), (NEW_STORAGE, None));
        assert_eq!((reader.applied(), reader.last_log()), (None, None));
        assert_eq!(restored.log().read_vote().await.unwrap(), None);
        assert_eq!(reader.membership().membership().nodes().count(), 0);
        assert!(reader.follow().is_some());
        assert_eq!(reader.block(reader.tip().height).unwrap().as_ref(), Some(tip));
        assert_eq!(restored.queue().load().unwrap(), [(0, tx(b"waits"))]);
        let point = baton_messages::codec::encode(&restored.restore_point().unwrap());
        assert_eq!(point[..], [1, u8::try_from(tip.height().0).unwrap(), 0, 0, 0], "the encoding is stable");
        let own = Member { storage: NEW_STORAGE, ..Member::default() };
        let writer = restored.writer(no_notify());
        writer
            .take_over(tip.height(), tip.hash(), own, Uuid::from_u128(2), Term(3), Default::default())
            .await
            .unwrap();
    }
}

#[tokio::test]
async fn committed_transactions_do_not_count_as_accepted() {
    let store = create(&Disk::new());
    store.queue().append(vec![tx(b"a"), tx(b"b"), tx(b"c"), tx(b"c")], Height(0)).await.unwrap();
    let block = next_block(&Tip::default(), &[b"b"]);
    store.writer(no_notify()).import(&[entry(1, 1, &block)]).unwrap();
    let accepted = store.accepted().unwrap();
    assert_eq!((accepted.txs, accepted.checked), (vec![(0, tx(b"a")), (2, tx(b"c"))], Height(1)));
    assert_eq!(store.queue().page(1, 2).unwrap(), [(1, tx(b"b")), (2, tx(b"c"))]);
}

#[tokio::test]
async fn unapplied_changes_of_the_queue_count_as_accepted() {
    let (store, chain) = (create(&Disk::new()), blocks(2));
    let change = |index, after: usize, dropped: &[Tx], added: Vec<Tx>| {
        let dropped = dropped.iter().map(|tx| (tx.hash(), String::new())).collect();
        normal(
            1,
            index,
            Command::Queue(QueueEntry { after: chain[after].hash(), dropped, added, added_before: 0 }),
        )
    };
    let entries = vec![
        entry(1, 0, &chain[0]),
        entry(1, 1, &chain[1]),
        change(2, 0, &[], vec![tx(b"overtaken")]),
        change(3, 1, &[], vec![tx(b"replaced"), tx(b"kept")]),
        change(4, 1, &[tx(b"replaced")], vec![tx(b"replacement")]),
    ];
    append(&mut store.log(), entries.clone()).await.unwrap();
    store.writer(no_notify()).commit(&entries[..2]).unwrap();
    let txs: Vec<_> = store.accepted().unwrap().txs.into_iter().map(|(_, tx)| tx).collect();
    assert_eq!(txs, [tx(b"kept"), tx(b"replacement")]);
}
