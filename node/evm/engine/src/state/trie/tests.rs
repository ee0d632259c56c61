//! Tests the trie's roots, proofs, stored nodes and memory use.

use std::collections::BTreeMap;

use alloy_trie::HashBuilder;
use alloy_trie::proof::verify_proof;
use baton_messages::sync::Mutex;
use proptest::prelude::*;

use super::*;

/// An in-memory node store.
#[derive(Debug, Default)]
struct Disk(Mutex<BTreeMap<Nibbles, Bytes>>);

impl Nodes for Disk {
    fn node(&self, path: &Nibbles) -> Result<Option<Bytes>, StoreError> {
        Ok(self.0.lock().get(path).cloned())
    }
}

impl Disk {
    fn store(&self, changes: Changes) {
        let mut nodes = self.0.lock();
        changes.removed.iter().for_each(|path| drop(nodes.remove(path)));
        nodes.extend(changes.written.into_iter().map(|(path, node)| (path, Bytes::from(node))));
    }
}

/// Computes the expected root from scratch with `alloy-trie`.
fn root_of(entries: &BTreeMap<B256, Vec<u8>>) -> B256 {
    let mut builder = HashBuilder::default();
    for (key, value) in entries {
        builder.add_leaf(Nibbles::unpack(key), value);
    }
    builder.root()
}

/// Maps `choice` to one key out of a small set. The keys share long prefixes, so that the test creates and
/// removes every kind of node.
fn key(choice: u16) -> B256 {
    let mut key = B256::ZERO;
    key[0] = (choice & 0x13) as u8;
    key[1] = ((choice >> 4) & 0x11) as u8;
    key[31] = ((choice >> 8) & 0x13) as u8;
    key
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]

    #[test]
    fn roots_and_stored_nodes_match_a_trie_built_from_scratch(
        blocks in prop::collection::vec(
            prop::collection::vec((any::<u16>(), prop::option::weighted(0.6, 1..80usize)), 1..12), 1..12
        ),
        keep in any::<bool>(),
    ) {
        let disk = Disk::default();
        let (mut trie, mut entries, mut root) = (Trie::new(EMPTY_ROOT_HASH), BTreeMap::new(), EMPTY_ROOT_HASH);
        for block in blocks {
            if !keep {
                trie = Trie::new(root);
            }
            for (choice, value) in block {
                let key = key(choice);
                match value {
                    Some(length) => {
                        let value = vec![choice as u8; length];
                        trie.set(&disk, key, value.clone()).unwrap();
                        entries.insert(key, value);
                    }
                    None => {
                        trie.remove(&disk, key).unwrap();
                        entries.remove(&key);
                    }
                }
            }
            let (new, changes) = trie.commit();
            disk.store(changes);
            prop_assert_eq!(new, root_of(&entries));
            root = new;
            trie.forget_below(1);

            let mut fresh = Trie::new(root);
            for choice in [0u16, 0x0110, 0xffff] {
                let key = key(choice);
                let proof: Vec<_> = fresh.prove(&disk, key).unwrap().into_iter().map(Into::into).collect();
                let value = entries.get(&key).cloned();
                prop_assert!(verify_proof(root, Nibbles::unpack(key), value, &proof).is_ok());
            }
        }
        // No stale nodes remain: a trie built from the final entries stores exactly the same nodes.
        let (mut anew, all) = (Trie::new(EMPTY_ROOT_HASH), Disk::default());
        for (key, value) in &entries {
            anew.set(&all, *key, value.clone()).unwrap();
        }
        all.store(anew.commit().1);
        prop_assert_eq!(&*disk.0.lock(), &*all.0.lock());
    }
}

#[test]
fn a_damaged_trie_node_is_reported_as_corruption() {
    let disk = Disk::default();
    let mut trie = Trie::new(EMPTY_ROOT_HASH);
    for choice in 0..16 {
        trie.set(&disk, key(choice), vec![7; 40]).unwrap();
    }
    let (root, changes) = trie.commit();
    disk.store(changes);
    disk.0.lock().insert(Nibbles::default(), Bytes::from_static(b"\x80"));
    let error = Trie::new(root).set(&disk, key(1), vec![1]).unwrap_err();
    assert!(matches!(error, StoreError::Corrupt(_)), "{error}");
}

fn in_memory(link: &Link) -> usize {
    match &link.node {
        None => 0,
        Some(Node::Empty | Node::Leaf { .. }) => 1,
        Some(Node::Extension { child, .. }) => 1 + in_memory(child),
        Some(Node::Branch(children)) => 1 + children.iter().flatten().map(in_memory).sum::<usize>(),
    }
}

#[test]
fn only_the_top_of_the_tree_stays_in_memory() {
    let (disk, mut trie) = (Disk::default(), Trie::new(EMPTY_ROOT_HASH));
    for block in 0u64..200 {
        for number in 0..5 {
            trie.set(&disk, keccak256((block * 5 + number).to_be_bytes()), vec![7; 40]).unwrap();
        }
        disk.store(trie.commit().1);
        trie.forget_below(2);
        assert!(in_memory(&trie.root) <= 1 + 16, "{} nodes after block {block}", in_memory(&trie.root));
    }
}

#[test]
fn an_update_stores_the_same_nodes_on_any_number_of_threads() {
    // Each block sets one range of keys and removes another. The second fills empty subtrees; the last removes the root.
    let blocks = [(0..3, 0..0), (2..500, 0..0), (400..900, 0..300), (900..1_300u32, 300..900)];
    let run = |threads| {
        let (disk, mut trie, mut entries) = (Disk::default(), Trie::new(EMPTY_ROOT_HASH), BTreeMap::new());
        for (block, (written, removed)) in (1..).zip(blocks.clone()) {
            let values = written.map(|key| (key, Some(vec![block]))).chain(removed.map(|key| (key, None)));
            let values: Vec<_> = values.map(|(key, value)| (keccak256(key.to_be_bytes()), value)).collect();
            for (key, value) in values.clone() {
                entries.remove(&key);
                entries.extend(value.map(|value| (key, value)));
            }
            let (root, changes) = trie.update(&disk, values, threads).unwrap();
            assert_eq!(root, root_of(&entries), "block {block} on {threads} threads");
            disk.store(changes);
            trie.forget_below(1);
        }
        disk.0.into_inner()
    };
    let alone = run(1);
    assert!([2, 64].into_iter().all(|threads| run(threads) == alone));
}
