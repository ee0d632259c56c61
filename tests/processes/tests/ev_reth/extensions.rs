//! Compares the embedded EVM with ev-reth, for random transactions under the extensions that both have.
//!
//! Seed 0 has every extension from block 0, and seed 1 from random heights. Later seeds have a random part of them.

use std::sync::Arc;

use alloy_eips::eip2930::{AccessList, AccessListItem};
use alloy_primitives::{Address, B256, U256, address, keccak256};
use baton_actors::execution::engine::Execution;
use baton_evm_engine::dev::Key;
use baton_evm_engine::dev::blocks::Blocks;
use baton_evm_engine::fixtures::extensions::{
    self as chain, PAYEE, PENNILESS, SINK, batch, call, create, pay, unsigned,
};
use baton_evm_engine::rules::ev_tx::Call;
use baton_evm_engine::state::records;
use baton_evm_engine::{Chain, Evm, EvmHandle};
use baton_messages::types::{Height, Tx};
use baton_storage::memory::Disk;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};
use sim::process::quantity;

use crate::engine_api::{Client, block, config, engine, init, skipped};

const BLOCKS: u64 = 40;
/// Number of first blocks that have Ethereum's own kinds of transactions.
const ETHEREUM_BLOCKS: u64 = 6;
const MINT: Address = address!("0x000000000000000000000000000000000000F100");
const PROPOSER: Address = address!("0x000000000000000000000000000000000000F101");
/// The numbers of the senders' keys. The first is the admin of both precompiles.
const SENDERS: [u64; 4] = [0, 1, 2, PENNILESS];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ev_reth_and_the_embedded_evm_agree_on_extensions() {
    let Some(client) = super::ev_reth("extensions::ev_reth_and_the_embedded_evm_agree_on_extensions", &[])
    else {
        return;
    };
    let number = |name| std::env::var(name).ok().map(|text| text.parse::<u64>().expect("a number"));
    for seed in number("BATON_SEED").map_or(0..number("BATON_SEEDS").unwrap_or(3), |seed| seed..seed + 1) {
        compare(&client, seed).await;
    }
}

async fn compare(client: &Client, seed: u64) {
    let mut draw = Draw(StdRng::seed_from_u64(seed));
    let evolve = draw.extensions(seed);
    println!("BATON_SEED={seed}: {evolve}");
    let mut genesis = chain::extended_genesis(evolve);
    if seed % 2 == 1 {
        genesis["config"]["osakaTime"] = json!(1_700_000_000 + BLOCKS / 2);
    }
    if !genesis["config"]["evolve"]["initialBaseFeePerGas"].is_null() {
        genesis.as_object_mut().expect("an object").remove("baseFeePerGas");
    }
    let (genesis, home, disk) =
        (genesis.to_string(), tempfile::tempdir().expect("a temporary directory"), Disk::new());
    let reth = client.started(home.path(), &genesis).await;
    let mut theirs = engine(config(&reth, None, &reth.hash(0).await.expect("block 0")), &Disk::new());
    let handle = EvmHandle::new(Arc::new(Chain::read(&genesis).expect("a genesis")));
    let mut ours =
        Evm::open(Arc::new(disk.attach()), handle, baton_evm_engine::Config::default()).expect("a new store");
    assert_eq!(theirs.init_chain(init()).await, ours.init_chain(init()).await);
    let (mut ethereum, mut sent, mut mined, mut proposer) = (Blocks::default(), 0, 0, None);
    for number in 1..=BLOCKS {
        let mut txs = vec![];
        if number <= ETHEREUM_BLOCKS {
            txs.extend(ethereum.next().into_iter().flatten().map(|tx| Tx(tx.0)));
        }
        for sender in SENDERS.into_iter().filter(|_| number > ETHEREUM_BLOCKS) {
            let nonce =
                reth.ask("eth_getTransactionCount", json!([Key::of(sender).address(), "latest"])).await;
            let nonce: u64 = quantity(&nonce.expect("a nonce"));
            txs.extend((nonce..nonce + if sender == 0 { 4 } else { 2 }).map(|nonce| draw.tx(sender, nonce)));
        }
        let left = theirs.execute_block(block(number, &txs)).await.expect("ev-reth executes it");
        let right = ours.execute_block(block(number, &txs)).await.expect("the EVM executes it");
        let record =
            records::block_record(&disk.attach(), number).expect("a store").expect("it was executed");
        assert_eq!(
            (skipped(&left.results), left.root, reth.hash(number).await),
            (skipped(&right.results), right.root, Some(record.hash.to_string())),
            "block {number}: {:#?}\n{:?}\n{:?}\n{:?}",
            txs.iter().map(|tx| hex::encode(&tx.0)).collect::<Vec<_>>(),
            right.results,
            record.header,
            reth.ask("eth_getBlockByNumber", json!(["latest", false])).await.map(|block| block.to_string()),
        );
        // One engine names a proposer when it changes, and the other from then on.
        proposer = theirs.next_proposer(Height(number)).await.expect("ev-reth replies").or(proposer);
        assert_eq!(ours.next_proposer(Height(number)).await, Ok(proposer));
        (sent, mined) = (sent + txs.len(), mined + record.included.len());
    }
    println!("{mined} of {sent} transactions were mined");
    assert!(mined > sent / 4 && mined < sent);
}

struct Draw(StdRng);

impl Draw {
    fn one<T: Clone>(&mut self, all: &[T]) -> T {
        all[self.0.random_range(0..all.len())].clone()
    }

    fn extensions(&mut self, seed: u64) -> Value {
        let admin = Key::of(0).address();
        let mut evolve = json!({ "evReth05Batches": true });
        for (key, value, height_key) in [
            ("baseFeeSink", json!(SINK), Some("baseFeeRedirectActivationHeight")),
            ("mintAdmin", json!(admin), Some("mintPrecompileActivationHeight")),
            ("proposerControlAdmin", json!(admin), Some("proposerControlActivationHeight")),
            (
                "contractSizeLimit",
                json!(self.one(&[1_000, 26_000])),
                Some("contractSizeLimitActivationHeight"),
            ),
            (
                "deployAllowlist",
                json!([admin, Key::of(1).address()]),
                Some("deployAllowlistActivationHeight"),
            ),
            ("baseFeeMaxChangeDenominator", json!(self.one(&[4, 5_000])), None),
            ("baseFeeElasticityMultiplier", json!(self.one(&[1, 4])), None),
            ("initialBaseFeePerGas", json!(self.one(&[7, 500_000_000])), None),
        ] {
            if seed < 2 || self.0.random_bool(0.6) {
                evolve[key] = value;
                if let Some(height_key) = height_key.filter(|_| seed > 0) {
                    evolve[height_key] = json!(self.0.random_range(0..BLOCKS / 2));
                }
            }
        }
        if !evolve["proposerControlAdmin"].is_null() && seed.is_multiple_of(2) {
            evolve["initialNextProposer"] = json!(B256::repeat_byte(1));
        }
        evolve
    }

    fn tx(&mut self, sender: u64, nonce: u64) -> Tx {
        let count = self.one(&[1, 1, 1, 2, 3]);
        let mut calls: Vec<Call> = (0..count).map(|_| self.call()).collect();
        if self.0.random_bool(0.15) {
            calls[0] = create(self.one(&[1, 1_000, 1_001, 24_576, 24_577, 26_000, 26_001]));
        }
        let mut tx = unsigned(nonce, &calls);
        if !calls[0].to.is_create() {
            tx.gas_limit =
                if self.0.random_bool(0.15) { self.0.random_range(20_000..90_000) } else { 400_000 };
        }
        if self.0.random_bool(0.2) {
            let address = self.one(&[MINT, chain::CLEARS_SLOT]);
            tx.access_list = AccessList(vec![AccessListItem { address, storage_keys: vec![B256::ZERO] }]);
        }
        if count == 1 && self.0.random_bool(0.6) {
            chain::as_eip1559(sender, &tx)
        } else {
            batch(sender, self.one(&[None, None, Some(1), Some(2), Some(sender)]), tx)
        }
    }

    fn call(&mut self) -> Call {
        let input = |signature: &str, words: &[B256]| [&keccak256(signature)[..4], &words.concat()].concat();
        let user = Key::of(self.one(&SENDERS)).address();
        let account =
            self.one(&[user, user, user, PAYEE, SINK, MINT, PROPOSER, chain::CALLS_STATICALLY]).into_word();
        let amount = B256::from(self.one(&[U256::ZERO, U256::ONE, U256::ONE, U256::from(1_u64 << 48)]));
        let mint = self.one(&[MINT, MINT, MINT, chain::DELEGATES, chain::CALLS_STATICALLY]);
        let proposer =
            self.one(&[PROPOSER, PROPOSER, chain::DELEGATES_TO_F101, chain::CALLS_F101_STATICALLY]);
        let value = self.one(&[0, 0, 0, 1]);
        let contracts =
            [chain::REVERTS, chain::CLEARS_SLOT, chain::WRITES_MEMORY, chain::STORES_MEMORY, chain::FACTORY];
        match self.0.random_range(0..14) {
            0 | 1 => call(mint, value, input("mint(address,uint256)", &[account, amount])),
            2 => call(mint, value, input("burn(address,uint256)", &[account, amount])),
            3 | 4 => call(mint, value, input("addToAllowList(address)", &[account])),
            5 => call(
                mint,
                value,
                input(self.one(&["removeFromAllowList(address)", "allowlist(address)"]), &[account]),
            ),
            6 => call(
                proposer,
                value,
                input("setNextProposer(bytes32)", &[B256::repeat_byte(self.one(&[0, 1, 2, 3]))]),
            ),
            7 => {
                call(self.one(&[proposer, mint]), value, input(self.one(&["nextProposer()", "admin()"]), &[]))
            }
            8 => pay(self.one(&[0, 1, u64::MAX])),
            _ => call(self.one(&contracts), value, []),
        }
    }
}
