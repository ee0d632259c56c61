//! Tests of a light node's store, which holds signed headers but no block bodies.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::sync::Arc;

use baton_messages::chain::{Block, Header, SignedHeader, Signer};
use baton_messages::types::{DaHeight, Hash, Height, Member, Term, Timestamp};
use baton_storage::memory::{Disk, Keep};
use baton_storage::{FollowError, FollowRecord, Store, StoreError, TakeOverError};
use bytes::Bytes;
use uuid::Uuid;

use crate::common::*;

fn signer() -> Signer {
    Signer { address: genesis().proposer_address, pub_key: Bytes::from_static(b"key") }
}

fn record(cursor: u64) -> FollowRecord {
    FollowRecord { cursor: DaHeight(cursor), signer: signer(), headers_only: true, strict_from: None }
}

fn signed(header: Header) -> (Arc<SignedHeader>, Hash) {
    let hash = header.hash();
    let signature = Bytes::copy_from_slice(&hash.0);
    (Arc::new(SignedHeader { header, signature, signer: signer() }), hash)
}

fn headers(chain: &[Arc<Block>]) -> Vec<(Arc<SignedHeader>, Hash)> {
    chain.iter().map(|block| signed(block.header().clone())).collect()
}

async fn light(disk: &Disk) -> Store {
    let store = create(disk);
    store.writer(no_notify()).begin_follow_headers(DaHeight(1)).await.unwrap();
    store
}

#[tokio::test]
async fn a_header_only_store_keeps_signatures_and_lacks_all_bodies() {
    let disk = Disk::new();
    let store = light(&disk).await;
    let chain = blocks(5);
    let all = headers(&chain);
    let writer = store.writer(no_notify());
    assert_eq!(writer.follow_headers(&all[..2], &record(3)).unwrap().height, Height(2));
    assert_eq!(writer.follow_headers(&all[2..], &record(4)).unwrap().hash, chain[4].hash());
    disk.crash(Keep::All);
    let store = reopen(&disk);
    let reader = store.reader();
    assert!(reader.is_headers_only());
    assert_eq!((reader.tip().hash, reader.follow()), (chain[4].hash(), Some(record(4))));
    for (block, (signed, hash)) in chain.iter().zip(&all) {
        let height = block.height();
        assert_eq!(reader.signed_header(height, &signer()).unwrap().as_ref(), Some(&**signed));
        assert_eq!(reader.height_of(hash).unwrap(), Some(height));
        assert_eq!(reader.block(height).unwrap(), None);
    }
    assert_eq!((reader.gaps(), reader.first_height_with_body()), (vec![(Height(1), Height(5))], Height(6)));
    let member = Member { name: "a".into(), storage: STORAGE, ..Member::default() };
    let taken = store
        .writer(no_notify())
        .take_over(Height(5), chain[4].hash(), member, Uuid::from_u128(7), Term(0), Default::default())
        .await;
    assert_eq!(taken, Err(TakeOverError::Missing(Height(1))), "a chain does not go on without its blocks");
}

#[tokio::test]
async fn a_batch_with_a_header_that_breaks_the_chain_is_refused_whole() {
    let chain = blocks(4);
    let good = headers(&chain);
    let other = |change: &dyn Fn(&mut Header)| {
        let mut header = chain[2].header().clone();
        change(&mut header);
        signed(header)
    };
    for wrong in [
        other(&|header| header.last_header_hash = Bytes::from_static(&[9; 32])),
        other(&|header| header.last_header_hash = Bytes::new()),
        other(&|header| header.time = Timestamp(chain[1].header().time.0 - 1)),
        other(&|header| header.chain_id = "another".to_owned()),
        other(&|header| header.height = Height(4)),
    ] {
        let store = light(&Disk::new()).await;
        let writer = store.writer(no_notify());
        writer.follow_headers(&good[..1], &record(1)).unwrap();
        let refused = writer.follow_headers(&[good[1].clone(), wrong], &record(2));
        assert!(matches!(refused, Err(StoreError::Corrupt(_))), "{refused:?}");
        let reader = store.reader();
        assert_eq!((reader.tip().height, reader.follow()), (Height(1), Some(record(1))));
    }
    let store = light(&Disk::new()).await;
    let second_first = store.writer(no_notify()).follow_headers(&good[1..2], &record(1));
    assert!(second_first.is_err(), "the first header stands at the initial height, on nothing");
}

#[tokio::test]
async fn a_store_holds_headers_or_blocks_for_good() {
    let disk = Disk::new();
    let store = light(&disk).await;
    assert_eq!(store.writer(no_notify()).begin_follow(DaHeight(1)).await, Err(FollowError::HeadersOnly));
    disk.crash(Keep::None);
    let store = reopen(&disk);
    assert_eq!(store.writer(no_notify()).begin_follow(DaHeight(1)).await, Err(FollowError::HeadersOnly));
    let again = store.writer(no_notify()).begin_follow_headers(DaHeight(9)).await;
    assert_eq!(again.unwrap().cursor, DaHeight(1));

    let store = create(&Disk::new());
    let writer = store.writer(no_notify());
    let whole = writer.begin_follow(DaHeight(1)).await.unwrap();
    assert_eq!(writer.begin_follow_headers(DaHeight(1)).await, Err(FollowError::WholeBlocks));
    let refused = writer.follow_headers(&headers(&blocks(1)), &whole);
    assert!(matches!(refused, Err(StoreError::Corrupt(_))), "{refused:?}");
}
