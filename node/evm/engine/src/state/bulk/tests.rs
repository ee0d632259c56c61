//! Compares the loader with the writer of blocks, and tests its checks.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use baton_storage::memory::{Disk, options};
use baton_storage::{Direction, OpenOptions, Store};
use proptest::prelude::*;

use super::*;
use crate::state::trie::Trie;
use crate::state::{AccountChange, State, StoredNodes};

type Records = Vec<(Bytes, Bytes)>;

const SMALL: Limits = Limits { run_leaves: 700, part_leaves: 333, table_bytes: 40_000 };

fn records(store: &dyn Backend, family: Family) -> Records {
    store.scan(family, (Bound::Unbounded, Bound::Unbounded), Direction::Forward, usize::MAX).unwrap()
}

/// Writes accounts with these numbers of slots as a block does. Returns the root, the values and the nodes.
fn written(sizes: impl Iterator<Item = u64>) -> (B256, Records, Records) {
    let account = |(number, size): (u64, u64)| {
        let slots = (0..size).map(|slot| (U256::from(slot), U256::from(slot * number + 1))).collect();
        let account = Some(Account { nonce: number, ..Account::EMPTY });
        (Address::from_word(keccak256(number.to_be_bytes())), AccountChange { account, slots })
    };
    let changes: BTreeMap<Address, AccountChange> = (0_u64..).zip(sizes).map(account).collect();
    let (store, mut batch) = (Disk::new().attach(), Batch::default());
    let root = State::new(EMPTY_ROOT_HASH).change(&store, &mut batch, 0, &changes).unwrap();
    store.write(batch).unwrap();
    let mut values = records(&store, Family::KvState);
    values.retain(|(key, _)| key[0].is_ascii_lowercase());
    (root, values, records(&store, Family::KvTree))
}

fn load(mut loader: Loader, store: &dyn Backend, values: &Records) -> Result<B256, StoreError> {
    let of_kind = |kind: u8| values.iter().filter(move |(key, _)| key[0] == kind);
    for (key, value) in of_kind(b's') {
        let (address, slot) = (Address::from_slice(&key[1..21]), U256::from_be_slice(&key[21..]));
        loader.add_slot(store, address, slot, tables::read_slot(value)?)?;
    }
    for (key, value) in of_kind(b'a') {
        loader.add_account(store, Address::from_slice(&key[1..]), &Account::read(value)?.unwrap())?;
    }
    loop {
        if let Some(root) = loader.build(store)? {
            return Ok(root);
        }
    }
}

#[test]
fn runs_and_tables_yield_the_records_that_a_block_writes() {
    let sizes = [3_000, 1, 700].into_iter().chain((0..1_000).map(|number| number % 4));
    let (root, values, nodes) = written(sizes);
    for threads in [1, 3] {
        let directory = tempfile::tempdir().unwrap();
        let options = OpenOptions { path: directory.path().to_owned(), ..options("bulk") };
        let store = Store::create(options, uuid::Uuid::nil()).unwrap();
        let engine: Arc<dyn Backend> = store.backend();
        let is_replaced = engine.replace_state(&mut |staged| {
            assert_eq!(load(Loader::with_limits(threads, SMALL), staged, &values)?, root);
            Ok(())
        });
        assert_eq!(is_replaced, Ok(true));
        assert!(records(&*engine, Family::KvState) == values, "{threads} threads");
        assert!(records(&*engine, Family::KvTree) == nodes, "{threads} threads");
    }
}

#[test]
fn an_empty_state_has_the_empty_root() {
    assert_eq!(load(Loader::new(1), &Disk::new().attach(), &vec![]), Ok(EMPTY_ROOT_HASH));
}

#[test]
fn accounts_must_agree_with_their_slots_and_code() {
    type Forge = fn(&mut Records);
    // One account is followed by its two slots.
    let cases: [(&str, Forge); 6] = [
        ("an account that is not there", |values| drop(values.remove(0))),
        ("another root than its account", |values| values.truncate(2)),
        ("another root than its account", |values| values[0].1 = Account::EMPTY.bytes()),
        ("the storage of an account is missing", |values| values.truncate(1)),
        ("a slot that is zero", |values| values[1].1 = Bytes::new()),
        ("the code of", |values| values[0].1 = Account { code_hash: B256::ZERO, ..Account::EMPTY }.bytes()),
    ];
    for (reason, forge) in cases {
        let (_, mut values, _) = written([2].into_iter());
        forge(&mut values);
        let refused = load(Loader::new(1), &Disk::new().attach(), &values);
        assert!(matches!(&refused, Err(StoreError::Corrupt(why)) if why.contains(reason)), "{refused:?}");
    }
}

proptest! {
    /// Keys with few distinct nibbles yield extensions and inlined nodes, which hashed keys hardly do.
    #[test]
    fn any_division_into_parts_yields_the_same_nodes(
        seeds in prop::collection::btree_set(any::<u8>(), 1..60),
        part_leaves in 1..20_usize,
    ) {
        let key = |seed: &u8| {
            let mut key = B256::ZERO;
            (key[0], key[9], key[31]) = (seed & 0xc0, seed & 0x30, seed & 0xf);
            key
        };
        let (store, mut trie) = (Disk::new().attach(), Trie::new(EMPTY_ROOT_HASH));
        for seed in &seeds {
            trie.set(&StoredNodes { backend: &store, owner: None }, key(seed), vec![1]).unwrap();
        }
        let (root, changes) = trie.commit();
        let stored = |(path, node)| (tables::node_key(None, &path).to_vec(), node);
        let mut expected: Vec<(Vec<u8>, Vec<u8>)> = changes.written.into_iter().map(stored).collect();
        expected.sort();

        let items: Vec<Item> =
            seeds.iter().map(|seed| Item::from(Leaf { owner: None, key: key(seed), value: vec![1] })).collect();
        let (mut tables, mut carried) = (vec![], vec![]);
        for part in items.chunks(part_leaves) {
            let mut built = Built::of(part, Open { left: true, right: true });
            tables.push(built.take_table());
            carried.extend(built.unfinished);
            let mut built = Built::of(&carried, Open { left: false, right: true });
            tables.push(built.take_table());
            carried = built.unfinished;
        }
        let mut built = Built::of(&carried, Open { left: false, right: false });
        tables.push(built.take_table());
        let mut found: Vec<(Vec<u8>, Vec<u8>)> =
            tables.iter().flat_map(Table::records).map(|(key, node)| (key.to_vec(), node.to_vec())).collect();
        found.sort();
        prop_assert_eq!(built.roots, vec![(None::<Address>, root)]);
        prop_assert_eq!(found, expected);
    }
}
