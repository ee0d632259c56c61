//! Tests what a store gives up below the floor.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::sync::Arc;

use baton_messages::chain::{Block, Header};
use baton_messages::command::{Command, DaNote, Lane, NoteEntry, Submitted, TYPED_VERSION, Verdict};
use baton_messages::da_move::{DaMove, PerLane};
use baton_messages::facts::Fact;
use baton_messages::types::{DaHeight, Height, Tip};
use baton_storage::memory::{Disk, Keep};
use baton_storage::raft_types::Entry;
use baton_storage::verdict::WINDOW;
use baton_storage::{Backfill, Store};
use bytes::Bytes;

use crate::common::*;

/// Stores signed blocks that are on DA in ranges of ten.
fn store_of(disk: &Disk, chain: &[Arc<Block>]) -> Store {
    let mut commands = vec![];
    for block in chain {
        commands.extend([Command::Block(block_entry(1, block)), Command::Signature(signature(block))]);
        let to = block.height();
        if to.0.is_multiple_of(10) {
            let range = |lane| Submitted { lane, from: Height(to.0 - 9), to, da_height: DaHeight(to.0) };
            commands.extend([Lane::Header, Lane::Data].map(range).map(Command::Submitted));
        }
    }
    let entries: Vec<Entry> = (1..).zip(commands).map(|(index, command)| normal(1, index, command)).collect();
    let store = create(disk);
    store.writer(no_notify()).import(&entries).unwrap();
    store
}

fn lose(store: &Store, lane: Lane, to: u64) {
    let note = Command::Note(NoteEntry { lane, blocks: (Height(1), Height(to)), note: DaNote::Lost });
    store.writer(no_notify()).commit(&[normal(1, 9_000, store.reader().in_active_version(note))]).unwrap();
}

#[test]
fn a_typed_note_needs_its_version_and_submitted_blocks() {
    let store = store_of(&Disk::new(), &blocks(25));
    let note =
        |to| Command::Note(NoteEntry { lane: Lane::Data, blocks: (Height(1), to), note: DaNote::Lost });
    let posted = store.reader().da_progress().data;
    let commands = [note(posted), Command::Activate(TYPED_VERSION), note(posted.next()), note(Height(10))];
    let entries: Vec<_> = (9_000..).zip(commands).map(|(index, command)| normal(1, index, command)).collect();
    let verdicts = store.writer(no_notify()).commit(&entries).unwrap();
    let recorded: Vec<_> = verdicts.iter().map(|verdict| *verdict == Verdict::Recorded).collect();
    assert_eq!(recorded, [false, true, false, true]);
    assert_eq!(store.reader().da_notes(Lane::Data).lost, [(Height(1), Height(10))]);
}

fn signed(block: &Arc<Block>) -> Backfill {
    Backfill { block: block.clone(), signature: Some(signature(block).signature), da: None }
}

#[tokio::test]
async fn headers_go_with_their_indexes_and_never_before_their_bodies() {
    let disk = Disk::new();
    let chain = blocks(500);
    let store = store_of(&disk, &chain);
    assert_eq!(store.filler().prune_headers(Height(500)).await, Ok(Height(0)));
    store.filler().prune(Height(105)).await.unwrap();
    assert_eq!(store.filler().prune_headers(Height(500)).await, Ok(Height(104)));
    store.sync().await.unwrap();
    disk.crash(Keep::None);

    let store = reopen(&disk);
    let reader = store.reader();
    for block in &chain {
        let height = block.height();
        let found =
            [reader.header(height).unwrap().is_some(), reader.height_of(&block.hash()).unwrap().is_some()];
        assert_eq!(found, [height >= Height(105); 2], "{height}");
        assert_eq!(reader.da_heights(height).unwrap().is_some(), height > Height(100), "{height}");
    }
    lose(&store, Lane::Header, 500);
    assert_eq!(reader.first_lost(Lane::Header), Ok(Some((Height(105), Height(500)))));

    let restored: Vec<_> = chain[99..105].iter().rev().map(signed).collect();
    assert_eq!(store.filler().restore(&restored), Ok(true));
    assert_eq!(reader.first_header(), Height(100));
    store.filler().prune(Height(499)).await.unwrap();
    assert_eq!(
        store.filler().prune_headers(Height(500)).await,
        Ok(Height(500 - WINDOW)),
        "verdicts read these"
    );
    assert_eq!(reader.header(Height(100)), Ok(None));
}

#[tokio::test]
async fn rotations_are_kept_also_between_two_steps() {
    let mut chain = vec![];
    let mut tip = Tip::default();
    for height in 1..=1_400 {
        let block = next_block(&tip, &[]);
        let key = [50, 1_025, 1_026].into_iter().map(|from| u8::from(height >= from)).sum::<u8>();
        let header = Header { proposer_address: Bytes::from(vec![key; 32]), ..block.header().clone() };
        let block = Block::shared(header, block.data().clone());
        tip = tip_of(&block, 1);
        chain.push(block);
    }
    let store = store_of(&Disk::new(), &chain);
    store.filler().prune(Height(1_100)).await.unwrap();
    for reached in [1_024, 1_099, 1_099] {
        assert_eq!(store.filler().prune_headers(Height(1_400)).await, Ok(Height(reached)));
    }
    let kept = store.reader().rotations().unwrap();
    let heights: Vec<u64> = kept.iter().map(|signed| signed.header.height.0).collect();
    assert_eq!(heights, [49, 50, 1_024, 1_025, 1_026]);

    let other = create(&Disk::new());
    other.filler().keep_rotations(kept).await.unwrap();
    assert_eq!(other.reader().rotations(), Ok(vec![]), "these signatures are invalid");
}

#[tokio::test]
async fn an_abandoned_gap_deletes_nothing_until_the_retention_does() {
    let chain = blocks(100);
    let head = store_of(&Disk::new(), &chain).writer(no_notify()).build_head().unwrap();
    let disk = Disk::new();
    let store = store_of(&disk, &chain[..20]);
    store.writer(no_notify()).install_head(head).await.unwrap();
    let recent: Vec<_> = chain[60..].iter().rev().map(signed).collect();
    store.filler().backfill(&recent).await.unwrap();
    assert_eq!(store.reader().stored_ranges(), [(Height(1), Height(20)), (Height(61), Height(100))]);
    lose(&store, Lane::Data, 100);
    assert_eq!(store.reader().first_lost(Lane::Data), Ok(None), "the repost waits for the backfill");

    assert_eq!(store.filler().abandon_gaps(Height(60)).await, Ok(false), "a member has block 60");
    assert_eq!(store.filler().abandon_gaps(Height(70)).await, Ok(true));
    store.sync().await.unwrap();
    disk.crash(Keep::None);
    let store = reopen(&disk);
    let reader = store.reader();
    assert_eq!((reader.gaps(), reader.pruned()), (vec![], Height(60)));
    assert_eq!(reader.first_lost(Lane::Data), Ok(Some((Height(61), Height(100)))));
    assert!(reader.block(Height(1)).unwrap().is_some());
    store.filler().prune(Height(65)).await.unwrap();
    assert_eq!(reader.block(Height(1)), Ok(None));
}

#[tokio::test]
async fn a_snapshot_carries_the_move_and_recent_blocks_go_first() {
    let store = store_of(&Disk::new(), &blocks(1_100));
    let record = DaMove {
        namespace_moves: 1,
        network_arrival: Some(DaHeight(7)),
        last_moved: Height(1_095),
        pending: PerLane::from_fn(|_| vec![(Height(1), Height(1_100))]),
        unsigned: PerLane::from_fn(|_| vec![(Height(1), Height(40))]),
        ..DaMove::default()
    };
    let reader = store.reader();
    let writer = store.writer(no_notify());
    writer
        .commit(&[normal(
            1,
            9_000,
            reader.in_active_version(Command::Fact(Fact::DaMove(Box::new(record.clone())))),
        )])
        .unwrap();
    // The last 1 000 blocks begin in the recorded range from block 91.
    let recent = (Height(91), Height(1_100));
    assert_eq!(reader.next_repost(Lane::Data, &[]), Ok(Some(recent)));
    assert_eq!(reader.next_repost(Lane::Data, &[recent]), Ok(Some((Height(1), Height(90)))));

    let newcomer = create(&Disk::new());
    newcomer.writer(no_notify()).install_head(writer.build_head().unwrap()).await.unwrap();
    let held = [Lane::Header, Lane::Data].map(|lane| (lane, Height(41), Height(1_100)));
    assert_eq!(newcomer.reader().lost_ranges(), held);
    assert_eq!(newcomer.reader().da_arrival(), Ok(Some(DaHeight(7))));
}
