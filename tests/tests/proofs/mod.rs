//! Proofs and witnesses of old blocks, from one EVM on a simulated disk. `alloy-trie` verifies the proofs.

#![cfg(test)]

mod cost;
mod meter;
mod random;

use std::sync::Arc;

use alloy_consensus::{Header, TxEip1559};
use alloy_primitives::{Address, TxKind, U256, keccak256};
use alloy_trie::Nibbles;
use alloy_trie::proof::verify_proof;
use baton_actors::execution::engine::Execution;
use baton_evm_engine::dev::Key;
use baton_evm_engine::rules::genesis::{self, Fund};
use baton_evm_engine::state::proof::{Keys, Proof, Trees, TrieCache, slot_key};
use baton_evm_engine::state::tables::{self, Account, Head};
use baton_evm_engine::state::{self, checkpoints, records};
use baton_evm_engine::{Chain, Config, Evm, EvmHandle};
use baton_messages::chain::{self, Block, Data};
use baton_messages::engine::{EngineError, InitChain};
use baton_messages::types::{Height, Timestamp, Tx};
use baton_storage::Backend;
use baton_storage::memory::Disk;
use bytes::Bytes;
use futures::executor::block_on;
use serde_json::{Value, json};

use self::meter::Meter;

const CHAIN_ID: u64 = 7;

/// A contract that pays one wei to each address above its input's first word, until its gas ends.
const PAYER: Address = Address::repeat_byte(0x22);

/// Contracts that store their input's second word in each slot above its first word, until their gas ends.
const WRITERS: [Address; 2] = [Address::repeat_byte(0x33), Address::repeat_byte(0x44)];

/// The contract, the two words of the input, and the gas.
type Call = (Address, [u64; 2], u64);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mode {
    Checkpoints(checkpoints::Config),
    Disabled,
    /// A release that neither reads nor changes the records of checkpoints.
    OldRelease,
}

struct Node {
    disk: Disk,
    meter: Arc<Meter>,
    engine: Evm,
}

fn rules() -> Chain {
    let fund = Fund { address: Key::of(0).address(), balance: U256::from(u128::MAX) };
    let mut file: Value = serde_json::from_str(&genesis::new(CHAIN_ID, &[fund])).unwrap();
    file["gasLimit"] = json!("0x20000000");
    let mut deploy = |address: Address, body: &str| {
        let code = format!("0x5f355b600101{body}5a61c0001060025700");
        file["alloc"][address.to_string()] = json!({ "balance": "0xffffffff", "nonce": "0x1", "code": code });
    };
    deploy(PAYER, "5f5f5f5f6001855af150");
    for writer in WRITERS {
        deploy(writer, "6020358155");
    }
    Chain::read(&file.to_string()).unwrap()
}

fn numbered(number: u64) -> Address {
    Address::left_padding_from(&number.to_be_bytes())
}

impl Node {
    fn open(disk: &Disk, mode: Mode, keep_states: u64) -> Self {
        let meter = Arc::new(Meter::new(disk, mode));
        let engine =
            Evm::open(meter.clone(), EvmHandle::new(Arc::new(rules())), Config { keep_states }).unwrap();
        let mut engine = match mode {
            Mode::Checkpoints(config) => engine.with_checkpoints(Some(config)),
            Mode::Disabled | Mode::OldRelease => engine,
        };
        let genesis = InitChain { time: Timestamp(0), initial_height: Height(1), chain_id: "proofs".into() };
        block_on(engine.init_chain(genesis)).unwrap();
        meter.sync().unwrap();
        Self { disk: disk.clone(), meter, engine }
    }

    fn head(&self) -> Head {
        records::head(&self.disk.attach()).unwrap().unwrap()
    }

    fn header(&self, number: u64) -> Header {
        records::block_record(&self.disk.attach(), number).unwrap().unwrap().header
    }

    fn execute(&mut self, calls: &[Call]) -> Result<(), EngineError> {
        let (key, number) = (Key::of(0), self.head().number + 1);
        let first = state::account(&self.disk.attach(), key.address()).unwrap().unwrap().nonce;
        let txs = (first..).zip(calls).map(|(nonce, &(to, words, gas_limit))| {
            let input = words.map(|word| U256::from(word).to_be_bytes::<32>()).concat().into();
            let tx = TxEip1559 { nonce, gas_limit, input, to: TxKind::Call(to), ..TxEip1559::default() };
            Tx(key.raw(TxEip1559 { chain_id: CHAIN_ID, max_fee_per_gas: 1 << 40, ..tx }).0)
        });
        let time = Timestamp((1_700_000_000 + number) * 1_000_000_000);
        let header = chain::Header { height: Height(number), time, ..chain::Header::default() };
        block_on(
            self.engine.execute_block(Block::shared(header, Data { metadata: None, txs: txs.collect() })),
        )?;
        let receipts = records::receipts(&self.disk.attach(), number).unwrap().unwrap();
        assert_eq!(receipts.iter().filter(|receipt| receipt.success).count(), calls.len(), "{calls:?}");
        Ok(())
    }

    fn finalize(&mut self, number: u64) {
        block_on(self.engine.set_final(Height(number))).unwrap();
    }
}

fn trees<'a>(backend: &'a Meter, header: &Header) -> Trees<'a> {
    Trees::after(backend, None, header, &|_| true).unwrap()
}

fn cached_trees<'a>(backend: &'a Meter, header: &Header, cache: &'a TrieCache) -> Trees<'a> {
    Trees::cached(backend, None, header, cache).unwrap()
}

/// Verifies a proof's nodes and values against a block's state root.
fn verify(header: &Header, address: Address, slots: &[U256], proof: &Proof) {
    let check = |root, key: alloy_primitives::B256, leaf, nodes: &[Bytes]| {
        let nodes: Vec<alloy_primitives::Bytes> = nodes.iter().cloned().map(Into::into).collect();
        let verdict = verify_proof(root, Nibbles::unpack(key), leaf, &nodes);
        verdict.unwrap_or_else(|error| panic!("{address} in block {}: {error}", header.number));
    };
    let leaf = (proof.account != Account::EMPTY).then(|| proof.account.leaf());
    check(header.state_root, keccak256(address), leaf, &proof.nodes);
    assert_eq!(proof.slots.len(), slots.len());
    for (slot, (value, nodes)) in slots.iter().zip(&proof.slots) {
        let leaf = (!value.is_zero()).then(|| tables::encode(value).to_vec());
        check(proof.account.storage_root, slot_key(*slot), leaf, nodes);
    }
}

/// Opens the tries of block 1, which is a checkpoint, and calls `check` after later blocks have pruned it.
fn overtaken(keep_states: u64, check: impl Fn(&Header, &Trees<'_>)) {
    let mut config = checkpoints::Config::keeping(1);
    config.max_changes = 0;
    let mut node = Node::open(&Disk::new(), Mode::Checkpoints(config), keep_states);
    let calls = |value: u64| [(WRITERS[0], [value, value], 500_000)];
    (1..=2).for_each(|value| node.execute(&calls(value)).unwrap());
    let (meter, header) = (Arc::clone(&node.meter), node.header(1));
    let frozen = meter.freeze(&mut |view| {
        let trees = Trees::after(meter.as_ref(), Some(view), &header, &|_| true)?;
        for number in 3..9 {
            node.execute(&calls(number)).unwrap();
            node.finalize(number);
        }
        assert!(meter.recorded_blocks().first() > Some(&3));
        check(&header, &trees);
        Ok(())
    });
    frozen.unwrap();
}

#[test]
fn a_running_proof_outlives_its_checkpoint() {
    let slots: Vec<U256> = (0..40_u64).map(U256::from).collect();
    overtaken(0, |header, trees| {
        for address in [WRITERS[0], PAYER] {
            verify(header, address, &slots, &trees.prove(address, &slots, &|_| true).unwrap());
        }
    });
}

#[test]
fn a_state_that_is_pruned_meanwhile_has_no_proof() {
    overtaken(1, |_, trees| {
        trees.prove(Key::of(0).address(), &[], &|_| true).unwrap_err();
        trees.witness(&mut Keys::new(), &|_| true).unwrap_err();
        trees.check_retained().unwrap_err();
    });
}
