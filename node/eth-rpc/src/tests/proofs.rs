//! Tests proofs and witnesses of earlier blocks. `alloy-trie` verifies the proofs.

use alloy_eips::eip2935::HISTORY_STORAGE_ADDRESS;
use alloy_eips::{eip4788, eip7002, eip7251};
use alloy_primitives::{Address, B256, U256, keccak256};
use alloy_rpc_types_eth::EIP1186AccountProofResponse;
use alloy_trie::proof::verify_proof;
use alloy_trie::{Nibbles, TrieAccount};
use baton_evm_engine::Chain;
use baton_evm_engine::dev::blocks::{CHAIN_ID, funds};
use baton_evm_engine::rules::genesis;
use baton_messages::types::{Height, Tx};
use baton_ports::engine::Execution;
use serde_json::{Value, json};

use super::Node;
use super::budgets::{AMPLE, limited};
use super::calls::get;
use crate::budget::Work;
use crate::{Api, CallLimits};

/// Verifies the proof of an account that exists, and of two of its slots.
pub(super) async fn verify(api: &Api, address: Address, tag: &str) {
    let header = get(api, "eth_getHeaderByNumber", json!([tag])).await;
    let root: B256 = serde_json::from_value(header["stateRoot"].clone()).unwrap();
    let proof = get(api, "eth_getProof", json!([address, ["0x1", "0x50"], tag])).await;
    let proof: EIP1186AccountProofResponse = serde_json::from_value(proof).unwrap();
    let leaf =
        alloy_rlp::encode(TrieAccount::new(proof.nonce, proof.balance, proof.storage_hash, proof.code_hash));
    verify_proof(root, Nibbles::unpack(keccak256(address)), Some(leaf), &proof.account_proof).unwrap();
    for slot in proof.storage_proof {
        let leaf = (!slot.value.is_zero()).then(|| alloy_rlp::encode(slot.value));
        verify_proof(proof.storage_hash, Nibbles::unpack(keccak256(slot.key.as_b256())), leaf, &slot.proof)
            .unwrap();
    }
}

#[tokio::test]
async fn the_window_for_proofs_ends_below_the_final_block() {
    let mut node = Node::at(5);
    let witness = get(&node.reads(), "debug_executionWitness", json!(["latest"])).await;
    (0..300).for_each(|_| node.execute(vec![]));
    node.engine.set_final(Height(5)).await.unwrap();
    let (api, sender) = (node.reads().with_proof_blocks(2), funds()[0].address);
    for (address, tag) in [(HISTORY_STORAGE_ADDRESS, "finalized"), (sender, "finalized"), (sender, "0x3")] {
        verify(&api, address, tag).await;
    }
    assert_eq!(get(&api, "debug_executionWitness", json!(["finalized"])).await, witness);
    assert_eq!(get(&api, "eth_capabilities", json!([])).await["stateproofs"]["oldestBlock"], "0x3");

    let small = limited(node.reads(), CallLimits { memory_bytes: 20_000, ..AMPLE });
    for (api, method, params, reason) in [
        (&api, "eth_getProof", json!([sender, [], "0x2"]), "eth.proof_blocks"),
        (&api, "debug_executionWitness", json!(["0x3"]), "eth.proof_blocks"),
        (&api, "debug_executionWitness", json!(["0x0"]), "genesis"),
        (&api, "debug_executionWitness", json!(["pending"]), "not found"),
        (&small, "eth_getProof", json!([sender, [], "0x2"]), "eth.call_memory"),
        (&small, "debug_executionWitness", json!(["0x7"]), "eth.call_memory"),
    ] {
        let error = api.answer(method, params).await.unwrap_err();
        assert!(error.message.contains(reason), "{method}: {error}");
    }
    verify(&api.with_proof_blocks(0), sender, "0x0").await;
}

#[tokio::test]
async fn a_simulation_on_an_old_block_has_the_true_root_or_none() {
    let simulate = async |api: Api| {
        let request = json!([{ "blockStateCalls": [{}] }, "0x3"]);
        get(&limited(api, AMPLE), "eth_simulateV1", request).await[0].take()
    };
    let mut node = Node::at(5);
    let recent = simulate(node.reads()).await;
    assert_ne!(recent["stateRoot"], json!(B256::ZERO));
    (0..130).for_each(|_| node.execute(vec![]));
    node.engine.set_final(Height(5)).await.unwrap();
    assert_eq!(simulate(node.reads().with_proof_blocks(2)).await, recent);
    let older = simulate(node.reads().with_proof_blocks(1)).await;
    assert_eq!((&older["number"], older.get("stateRoot")), (&json!("0x4"), None));
}

#[tokio::test]
async fn a_repeated_proof_needs_no_budget_for_the_changes() {
    let mut node = Node::at(2);
    (0..100).for_each(|_| node.execute(vec![]));
    let (api, sender) = (node.reads(), funds()[0].address);
    let small = limited(api.clone(), CallLimits { memory_bytes: 5_000, ..AMPLE });
    let error = small.answer("eth_getProof", json!([sender, [], "0x2"])).await.unwrap_err();
    assert!(error.message.contains("eth.call_memory"), "{error}");
    verify(&api, sender, "0x2").await;
    verify(&small, sender, "0x2").await;
}

#[tokio::test]
async fn new_blocks_do_not_disturb_a_proof() {
    let mut node = Node::at(3);
    let (api, address) = (node.reads(), HISTORY_STORAGE_ADDRESS);
    let (header, slots) = (api.stored_header(1).unwrap(), [U256::ZERO]);
    let calm = api
        .with_trees(&header, &api.budget(Work::Proof), |trees, allow| trees.prove(address, &slots, allow))
        .unwrap();
    let disturbed = api.with_trees(&header, &api.budget(Work::Proof), |trees, allow| {
        let txs = node.next.next().unwrap().into_iter().map(|tx| Tx(tx.0)).collect();
        node.execute(txs);
        trees.prove(address, &slots, allow)
    });
    assert_eq!(disturbed.map(|proof| (proof.nodes, proof.slots)), Ok((calm.nodes, calm.slots)));
}

#[test]
fn only_system_contracts_change_an_empty_blocks_state() {
    let keeps_root = |file: &Value| {
        let mut node = Node::of(Chain::read(&file.to_string()).unwrap().into());
        node.execute(vec![]);
        let [before, after] = [0, 1].map(|number| node.reads().stored_header(number).unwrap().state_root);
        before == after
    };
    let mut file: Value = serde_json::from_str(&genesis::new(CHAIN_ID, &funds())).unwrap();
    assert!(!keeps_root(&file));
    for address in [
        HISTORY_STORAGE_ADDRESS,
        eip4788::BEACON_ROOTS_ADDRESS,
        eip7002::WITHDRAWAL_REQUEST_PREDEPLOY_ADDRESS,
        eip7251::CONSOLIDATION_REQUEST_PREDEPLOY_ADDRESS,
    ] {
        file["alloc"].as_object_mut().unwrap().remove(&address.to_string());
    }
    assert!(keeps_root(&file));
}
