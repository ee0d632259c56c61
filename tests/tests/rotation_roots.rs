//! Tests that rotations keep their state roots, which running chains have in their blocks.

#![allow(clippy::unwrap_used, reason = "a failure ends the test")]

use std::sync::Arc;

use baton_evm_engine::dev::Key;
use baton_evm_engine::fixtures::extensions::{call, extended, single};
use baton_evm_engine::rules::proposer::{PRECOMPILE, set_next_proposer, set_proven_proposer};
use baton_evm_engine::{Config, Evm, EvmHandle};
use baton_messages::chain::{Block, Data, Header};
use baton_messages::engine::InitChain;
use baton_messages::key_proof::{self, KeyProof};
use baton_messages::types::{Hash, Height, Timestamp};
use baton_ports::engine::Execution;
use baton_ports::key::{FileKey, Key as _};
use baton_storage::memory::Disk;
use serde_json::json;

const PLAIN: Hash = Hash([7; 32]);

fn proven_key() -> FileKey {
    FileKey::from_seed(&[1; 32])
}

/// Executes a plain rotation, a proven one and a read of the admin. Returns the proposer after each, and the last root.
fn rotate(needs_proof: bool) -> (Vec<Option<Hash>>, String) {
    sim::sim_run(1, move || async move {
        let admin = Key::of(0).address();
        let chain = extended(
            json!({ "proposerControlAdmin": admin, "strictPrecompiles": true, "provenRotations": needs_proof }),
        );
        let words = [&[0; 24][..], &chain.id().to_be_bytes(), &chain.fingerprint().0, &[0; 32]].concat();
        let key = proven_key();
        let signature = key.sign(&key_proof::message(Hash(alloy_primitives::keccak256(words).0))).unwrap();
        let inputs = [
            set_next_proposer(PLAIN.0.into()),
            set_proven_proposer(key.address().0.into(), KeyProof::new(key.public(), &signature).unwrap()),
            baton_evm_engine::rules::proposer::admin(),
        ];

        let disk = Disk::new();
        let mut engine =
            Evm::open(Arc::new(disk.attach()), EvmHandle::new(chain), Config::default()).unwrap();
        let genesis = InitChain { time: Timestamp(0), initial_height: Height(1), chain_id: "own".to_owned() };
        let mut root = engine.init_chain(genesis).await.unwrap();
        let mut proposers = vec![];
        for (nonce, input) in (0..).zip(inputs) {
            let height = Height(nonce + 1);
            let header = Header { height, time: Timestamp(1_700_000_000_000_000_000), ..Header::default() };
            let data = Data { metadata: None, txs: vec![single(0, nonce, call(PRECOMPILE, 0, input))] };
            root = engine.execute_block(Block::shared(header, data)).await.unwrap().root;
            proposers.push(engine.next_proposer(height).await.unwrap());
        }
        (proposers, alloy_primitives::hex::encode(&root.0))
    })
}

#[test]
fn a_chain_without_proofs_keeps_its_root() {
    let (proposers, root) = rotate(false);
    assert_eq!(proposers, [Some(PLAIN); 3]);
    assert_eq!(root, "41ffac8a5edec0b51a3c439ed71165ecea90ad55238bd4c7116469015110e0bc");
}

#[test]
fn a_chain_with_proofs_keeps_its_root() {
    let (proposers, root) = rotate(true);
    let proven = Some(proven_key().address());
    assert_eq!(proposers, [None, proven, proven]);
    assert_eq!(root, "97c3885cc344c202ba3d1914e57354cb49470478c44ff287db8948a5e7fe82ed");
}
