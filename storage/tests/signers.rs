//! Tests of the table of public keys.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use baton_messages::chain::{Block, Header, Signer};
use baton_messages::command::{BlockEntry, Command};
use baton_messages::types::{Hash, Height, Member, Term, Tip};
use baton_storage::memory::{Disk, Keep};
use baton_storage::{Completion, MAX_SIGNERS, OpenOptions, Store};
use bytes::Bytes;
use uuid::Uuid;

use crate::common::*;

/// Returns a secp256k1 key, whose encoding is valid without curve arithmetic.
fn key(number: usize) -> Signer {
    let raw = [&[2][..], &Hash::of(&number.to_be_bytes()).0].concat();
    Signer { address: Hash::of(&raw).to_bytes(), pub_key: [&[8, 2, 0x12, 33][..], &raw].concat().into() }
}

/// Stores a signed first block of `proposer`.
fn commit(store: &Store, proposer: &Signer) {
    let block = next_block(&Tip::default(), &[]);
    let header = Header { proposer_address: proposer.address.clone(), ..block.header().clone() };
    let block = Block::shared(header, block.data().clone());
    let command = Command::Block(BlockEntry { tail: Some(signature(&block)), ..block_entry(1, &block) });
    store.writer(no_notify()).import(&[normal(1, 1, command)]).unwrap();
}

#[tokio::test]
async fn a_header_gets_the_key_of_its_own_proposer() {
    let store = create(&Disk::new());
    commit(&store, &key(1));
    let signer = |given| store.reader().signed_header(Height(1), &key(given)).unwrap().unwrap().signer;
    assert_eq!(signer(1), key(1));
    store.remember_signers(vec![Signer { address: key(1).address, ..key(2) }]).await.unwrap();
    assert_eq!(signer(2), Signer { pub_key: Bytes::new(), ..key(1) });
    store.remember_signers(vec![key(1), key(1)]).await.unwrap();
    assert_eq!((signer(2), store.reader().signers()), (key(1), vec![key(1)]));
}

#[tokio::test]
async fn a_full_table_drops_its_oldest_key() {
    let store = create(&Disk::new());
    store.remember_signers((0..=MAX_SIGNERS).map(key).collect()).await.unwrap();
    assert!(store.reader().signers().into_iter().eq((1..=MAX_SIGNERS).map(key)));
}

#[tokio::test]
async fn keys_survive_crashes_raft_snapshots_and_pruning() {
    let (disk, leader) = (Disk::new(), create(&Disk::new()));
    let entries: Vec<_> = (1..).zip(&blocks(9)).map(|(index, block)| entry(1, index, block)).collect();
    leader.writer(no_notify()).import(&entries).unwrap();
    let store = create(&disk);
    store.remember_signers(vec![key(1)]).await.unwrap();
    disk.crash(Keep::None);
    let store = reopen(&disk);
    let writer = store.writer(no_notify());
    writer.import(&entries[..4]).unwrap();
    writer.prune(Height(2)).await.unwrap();
    writer.install_head(leader.writer(no_notify()).build_head().unwrap()).await.unwrap();
    assert_eq!(store.reader().signers(), [key(1)]);
    disk.crash(Keep::All);
    assert_eq!(reopen(&disk).reader().signers(), [key(1)]);
}

#[tokio::test]
async fn keys_survive_a_checkpoint_and_a_takeover() {
    let directory = tempfile::tempdir().unwrap();
    let at = |name| OpenOptions { path: directory.path().join(name), ..options(Completion::Thread) };
    let store = Store::create(at("store"), STORAGE).unwrap();
    commit(&store, &key(1));
    store.remember_signers(vec![key(2)]).await.unwrap();
    store.checkpoint(&at("copy").path).unwrap();
    Store::open_checkpoint(at("copy"), None).unwrap().leave_cluster(STORAGE, key(1), vec![]).await.unwrap();
    let restored = Store::open(at("copy")).unwrap();
    let (tip, own) = (restored.reader().tip(), Member { storage: STORAGE, ..Member::default() });
    restored
        .writer(no_notify())
        .take_over(tip.height, tip.hash, own, Uuid::nil(), Term(1), Default::default())
        .await
        .unwrap();
    restored.close();
    assert_eq!(Store::open(at("copy")).unwrap().reader().signers(), [key(1), key(2)]);
}
