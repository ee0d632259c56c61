//! Tests of the chain's amendments in the store.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::sync::Arc;

use baton_messages::amendment::{AmendEntry, Amendment, Amendments, Edit, Start};
use baton_messages::chain::{Block, Header};
use baton_messages::command::{Command, TYPED_VERSION, Verdict};
use baton_messages::settings::Rules;
use baton_messages::types::Height;
use baton_storage::Head;
use baton_storage::memory::{Disk, Keep};
use openraft::storage::{RaftSnapshotBuilder, RaftStateMachine};

use crate::common::*;

/// Returns the edit that adds an announced rule to block 2.
fn adding() -> Edit {
    let rules = [("a (announced) from block 2".to_owned(), Some(u64::MAX))].into();
    let start = Start { height: Some(Height(2)), time: None };
    Edit {
        remove: vec![],
        add: Some(Arc::new(Amendment { hash: "a".into(), start, rules, text: "{}".into() })),
    }
}

#[tokio::test]
async fn a_block_and_an_edit_cannot_overtake_each_other() {
    let amend = |after, edit| Command::Amend(AmendEntry { after, edit, proposal: None });
    let removing = || Edit { remove: vec!["a".to_owned()], add: None };
    let chain = blocks(2);
    let validator_hash = Amendments::default().edited(&adding()).notice(&Rules::default(), Height(2));
    let announcing =
        Block::shared(Header { validator_hash, ..chain[1].header().clone() }, chain[1].data().clone());
    let block = |block| Command::Block(block_entry(1, block));
    let cases = [
        (block(&chain[0]), true),
        (amend(0, adding()), false),
        (Command::Activate(TYPED_VERSION), true),
        (amend(0, adding()), true),
        (block(&chain[1]), false),
        (amend(0, removing()), false),
        (amend(1, removing()), true),
        (block(&announcing), false),
        (amend(2, adding()), true),
        (block(&announcing), true),
        (amend(3, removing()), false),
    ];
    let entries: Vec<_> =
        (1..).zip(&cases).map(|(index, (command, _))| normal(1, index, command.clone())).collect();
    // The verdicts must not depend on how the log is split into batches.
    for batch in [1, entries.len()] {
        let disk = Disk::new();
        let store = create(&disk);
        let writer = store.writer(no_notify());
        let verdicts = entries.chunks(batch).flat_map(|batch| writer.import(batch).unwrap());
        let accepted: Vec<bool> = verdicts.map(|verdict| !matches!(verdict, Verdict::Refused(..))).collect();
        assert_eq!(accepted, cases.each_ref().map(|(_, is_accepted)| *is_accepted));
        assert_eq!(store.adopt_amendments(Amendments { revision: 9, ..Amendments::default() }), Ok(false));
        disk.crash(Keep::All);
        let stored = reopen(&disk).reader().amendments();
        assert_eq!((stored.revision, stored.list.first()), (3, adding().add.as_ref()));
    }
}

#[tokio::test]
async fn a_node_without_a_log_adopts_only_later_revisions() {
    let disk = Disk::new();
    let (store, first) = (create(&disk), Amendments::default().edited(&adding()));
    assert_eq!(store.adopt_amendments(first.clone()), Ok(true));
    assert_eq!(store.adopt_amendments(Amendments { revision: 1, ..Amendments::default() }), Ok(false));
    disk.crash(Keep::All);
    assert_eq!(*reopen(&disk).reader().amendments(), first);
}

#[tokio::test]
async fn a_sent_snapshot_carries_the_amendments() {
    let leader = create(&Disk::new());
    let amend = Command::Amend(AmendEntry { after: 0, edit: adding(), proposal: None });
    let entries = [normal(1, 1, Command::Activate(TYPED_VERSION)), normal(1, 2, amend)];
    leader.writer(no_notify()).commit(&entries).unwrap();
    let mut machine = leader.state_machine(no_notify());
    machine.build_snapshot().await.unwrap();
    let sent = machine.get_current_snapshot().await.unwrap().unwrap().snapshot.encode();

    let disk = Disk::new();
    let follower = create(&disk);
    follower.writer(no_notify()).install_head(Head::decode(&sent).unwrap()).await.unwrap();
    assert_eq!(follower.reader().amendments().list, [adding().add.unwrap()]);
    disk.crash(Keep::None);
    assert_eq!(reopen(&disk).reader().amendments(), leader.reader().amendments());
}
