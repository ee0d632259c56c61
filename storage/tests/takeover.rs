//! Tests of converting a full node's store into the store of a single-voter cluster.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::sync::Arc;

use baton_messages::chain::{Block, SignedHeader};
use baton_messages::command::{Command, HeaderSignature, Lane, Submitted, Verdict};
use baton_messages::types::{DaHeight, Hash, Height, LogIndex, Member, MemberId, Term};
use baton_storage::backend::StoreError;
use baton_storage::memory::{Disk, Effect, EffectOutcome, Keep};
use baton_storage::raft_types::log_id;
use baton_storage::{Backfill, Base, Completion, Evidence, FollowRecord, Store, TakeOverError};
use openraft::storage::{RaftLogReader, RaftLogStorage, RaftStateMachine};
use uuid::Uuid;

use crate::common::*;

const CLUSTER: Uuid = Uuid::from_u128(7);

fn record(cursor: u64) -> FollowRecord {
    FollowRecord { cursor: DaHeight(cursor), ..FollowRecord::default() }
}

/// Creates a full node's store with `count` blocks. The last block has a signature only if `last_is_signed`
/// is set.
async fn followed(count: u64, last_is_signed: bool) -> (Disk, Store, Vec<Arc<Block>>) {
    let disk = Disk::new();
    let store = create(&disk);
    let writer = store.writer(no_notify());
    writer.begin_follow(DaHeight(1)).await.unwrap();
    let chain = blocks(count);
    for (number, block) in (1..).zip(&chain) {
        let mut commands = vec![Command::Block(block_entry(0, block))];
        if number < count || last_is_signed {
            commands.push(Command::Signature(signature(block)));
        }
        let verdicts = writer.follow(&commands, &record(number)).unwrap();
        assert!(matches!(verdicts[0], Verdict::Committed(_)), "{verdicts:?}");
    }
    (disk, store, chain)
}

fn member() -> Member {
    Member { name: "a".into(), storage: STORAGE, ..Member::default() }
}

async fn take_over(store: &Store, block: &Block) -> Result<(), TakeOverError> {
    store
        .writer(no_notify())
        .take_over(block.height(), block.hash(), member(), CLUSTER, Term(0), Default::default())
        .await
}

#[tokio::test]
async fn a_takeover_turns_a_full_nodes_store_into_a_sole_voters_store() {
    let (disk, store, chain) = followed(5, true).await;
    take_over(&store, &chain[4]).await.unwrap();
    // The complete takeover survives a power loss.
    disk.crash(Keep::None);
    let store = reopen(&disk);
    let reader = store.reader();
    assert_eq!((reader.follow(), store.cluster()), (None, Some(CLUSTER)));
    assert_eq!(reader.tip().hash, chain[4].hash());
    assert_eq!(
        (reader.applied(), reader.last_log()),
        (Some((LogIndex(0), Term(0))), Some((Term(0), LogIndex(0))))
    );
    assert!(reader.is_sole_voter());
    assert_eq!(reader.membership().membership().voter_ids().collect::<Vec<_>>(), [MemberId::of(STORAGE)]);
    assert_eq!(reader.first_height_with_body(), Height(1), "nothing is missing");

    // The log starts after the full node's last block, and new entries extend the chain.
    let mut log = store.log();
    let state = log.get_log_state().await.unwrap();
    assert_eq!((state.last_purged_log_id, state.last_log_id), (Some(log_id(0, 0)), Some(log_id(0, 0))));
    assert_eq!(log.read_vote().await.unwrap(), None);
    let next = next_block(&reader.tip(), &[b"next"]);
    append(&mut log, vec![entry(1, 1, &next)]).await.unwrap();
    let verdicts = store.writer(no_notify()).commit(&[entry(1, 1, &next)]).unwrap();
    assert!(matches!(verdicts[0], Verdict::Committed(tip) if tip.height == Height(6)), "{verdicts:?}");
}

/// The guard file may be older than this store, so it may record a term that the store has never seen. The
/// guard refuses to sign in any lower term. The new cluster therefore starts above the guard's term.
#[tokio::test]
async fn terms_begin_above_the_one_in_which_the_guard_signed_last() {
    let (disk, store, chain) = followed(5, true).await;
    let writer = store.writer(no_notify());
    writer
        .take_over(Height(5), chain[4].hash(), member(), CLUSTER, Term(7), Default::default())
        .await
        .unwrap();
    disk.crash(Keep::None);
    let vote = reopen(&disk).log().read_vote().await.unwrap().expect("one is there");
    assert_eq!((vote.leader_id.term, vote.committed), (7, false));
}

#[tokio::test]
async fn after_a_takeover_a_joining_member_backfills_the_old_chain() {
    let (disk, store, chain) = followed(5, true).await;
    take_over(&store, &chain[4]).await.unwrap();
    disk.crash(Keep::None);
    let store = reopen(&disk);
    let head = store.writer(no_notify()).current_head().unwrap().expect("the state machine begins at one");
    assert_eq!(head.meta().unwrap().last_log_id, Some(log_id(0, 0)));
    assert!(store.state_machine(no_notify()).get_current_snapshot().await.unwrap().is_some());

    let other = Disk::new();
    let joins = Store::create_in_memory(&other, options(Completion::Inline), Uuid::from_u128(9)).unwrap();
    let writer = joins.writer(no_notify());
    writer.install_head(head).await.unwrap();
    let reader = joins.reader();
    assert_eq!((reader.tip().hash, reader.gaps()), (chain[4].hash(), vec![(Height(1), Height(5))]));
    let down = chain.iter().rev().map(|block| Backfill { block: block.clone(), signature: None, da: None });
    assert_eq!(writer.backfill(&down.collect::<Vec<_>>()).await.unwrap(), None);
    assert_eq!(reader.block(Height(1)).unwrap().unwrap().hash(), chain[0].hash());
}

#[tokio::test]
async fn power_loss_leaves_a_takeover_either_undone_or_complete() {
    let (disk, store, chain) = followed(5, true).await;
    disk.crash(Keep::None);
    let failed = take_over(&store, &chain[4]).await;
    assert!(matches!(failed, Err(TakeOverError::Store(_))), "{failed:?}");
    let store = reopen(&disk);
    assert!(store.reader().follow().is_some());
    assert_eq!((store.cluster(), store.reader().applied()), (None, None));
}

#[tokio::test]
async fn a_store_with_a_possibly_written_takeover_stops_following() {
    let (disk, store, chain) = followed(5, true).await;
    disk.set_hook(Some(Arc::new(|effect| match effect {
        Effect::BeforeSync => EffectOutcome::Fail(StoreError::Io("scripted".into())),
        _ => EffectOutcome::Continue,
    })));
    assert!(matches!(take_over(&store, &chain[4]).await, Err(TakeOverError::Store(_))));
    disk.set_hook(None);
    store.reopen().await.unwrap();
    assert_eq!((store.reader().follow(), store.cluster()), (None, Some(CLUSTER)));
    assert!(store.writer(no_notify()).follow(&[], &record(6)).is_err());
}

#[tokio::test]
async fn a_takeover_requires_the_signed_tip_of_an_unforked_chain() {
    let (_, store, chain) = followed(5, true).await;
    let refused = take_over(&store, &chain[3]).await;
    assert!(matches!(refused, Err(TakeOverError::OtherTip { .. })), "{refused:?}");
    let writer = store.writer(no_notify());
    let refused =
        writer.take_over(Height(5), Hash([8; 32]), member(), CLUSTER, Term(0), Default::default()).await;
    assert!(matches!(refused, Err(TakeOverError::OtherTip { .. })), "{refused:?}");

    let first = SignedHeader { header: chain[2].header().clone(), ..SignedHeader::default() };
    let evidence = Evidence {
        height: Height(3),
        second: first.clone(),
        first,
        first_from: "here".into(),
        second_from: "there".into(),
        found: chain[2].header().time,
    };
    writer.keep_evidence(evidence).await.unwrap();
    assert_eq!(take_over(&store, &chain[4]).await, Err(TakeOverError::Forked(Height(3))));

    let (_, store, chain) = followed(5, false).await;
    assert_eq!(take_over(&store, &chain[4]).await, Err(TakeOverError::Unsigned(Height(5))));
}

#[tokio::test]
async fn a_takeover_is_refused_unless_the_store_belongs_to_a_full_node() {
    let disk = Disk::new();
    let store = create(&disk);
    let chain = blocks(1);
    assert_eq!(take_over(&store, &chain[0]).await, Err(TakeOverError::NotFollowing));
    append(&mut store.log(), vec![entry(1, 0, &chain[0])]).await.unwrap();
    store.writer(no_notify()).commit(&[entry(1, 0, &chain[0])]).unwrap();
    assert_eq!(take_over(&store, &chain[0]).await, Err(TakeOverError::HasLog));
}

#[tokio::test]
async fn skipped_blocks_become_a_gap_that_the_backfill_closes() {
    let (disk, store, chain) = followed(6, true).await;
    store.filler().prune(Height(4)).await.unwrap();
    let continuation = baton_storage::Continuation { refetches_from: Some(Height(3)), ..Default::default() };
    let writer = store.writer(no_notify());
    writer.take_over(Height(6), chain[5].hash(), member(), CLUSTER, Term(0), continuation).await.unwrap();
    disk.crash(Keep::None);
    let store = reopen(&disk);
    assert_eq!((store.reader().pruned(), store.reader().gaps()), (Height(2), vec![(Height(3), Height(4))]));
    let fetched = [3, 2].map(|index| Backfill { block: chain[index].clone(), signature: None, da: None });
    store.filler().backfill(&fetched).await.unwrap();
    assert_eq!(store.reader().first_height_with_body(), Height(3));
}

#[tokio::test]
async fn blocks_that_return_after_a_takeover_change_no_verdict() {
    let (disk, store, _) = followed(2, true).await;
    let (chain, writer) = (blocks(6), store.writer(no_notify()));
    let last = &chain[5];
    writer.expect_base(Base { height: last.height(), hash: last.hash() }).await.unwrap();
    writer.follow_base(last, signature(last).signature, &record(6)).unwrap();
    let continuation = baton_storage::Continuation { refetches_from: Some(Height(4)), ..Default::default() };
    writer.take_over(Height(6), last.hash(), member(), CLUSTER, Term(0), continuation).await.unwrap();
    disk.crash(Keep::None);
    let store = reopen(&disk);
    let restored = store.writer(no_notify());
    let other =
        Store::create_in_memory(&Disk::new(), options(Completion::Inline), Uuid::from_u128(9)).unwrap();
    let joined = other.writer(no_notify());
    joined.install_head(restored.current_head().unwrap().unwrap()).await.unwrap();
    let fetched = [4, 3].map(|index| Backfill { block: chain[index].clone(), signature: None, da: None });
    store.filler().backfill(&fetched).await.unwrap();

    let mut index = 0;
    for block in &chain {
        let misplaced = HeaderSignature { height: Height(4), ..signature(block) };
        let commands = [
            Command::Block(block_entry(1, block)),
            Command::Signature(signature(block)),
            Command::Signature(misplaced),
        ];
        for command in commands {
            index += 1;
            let log = [normal(1, index, command)];
            assert_eq!(restored.commit(&log).unwrap(), joined.commit(&log).unwrap(), "entry {index}");
        }
    }
    assert_eq!(store.reader().signature(Height(4)).unwrap(), Some(signature(&chain[3]).signature));
    assert!(restored.build_head().unwrap().agrees_with(&joined.build_head().unwrap()));
}

#[tokio::test]
async fn a_new_member_gets_no_da_height_of_a_former_network() {
    let (disk, store, chain) = followed(5, true).await;
    let post = |from, to, da_height| {
        let (from, to, da_height) = (Height(from), Height(to), DaHeight(da_height));
        let posted = Command::Submitted(Submitted { lane: Lane::Header, from, to, da_height });
        store.writer(no_notify()).follow(&[posted], &record(5)).unwrap();
    };
    post(1, 3, 400);
    store.allow_da_move("second").await.unwrap();
    post(4, 5, 30);
    take_over(&store, &chain[4]).await.unwrap();
    disk.crash(Keep::None);
    let head = reopen(&disk).writer(no_notify()).current_head().unwrap().expect("a takeover writes one");

    let other = Disk::new();
    let joins = Store::create_in_memory(&other, options(Completion::Inline), Uuid::from_u128(9)).unwrap();
    joins.writer(no_notify()).install_head(head).await.unwrap();
    assert_eq!(joins.reader().last_da_height(), Ok(DaHeight(30)));
}
