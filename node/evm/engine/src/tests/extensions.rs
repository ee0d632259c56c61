//! Tests the rules under `config.evolve` in blocks. The expected values follow from ev-reth's source.

mod amsterdam;
mod batches;
mod deployers;
mod fees;
mod minting;
mod proposers;
mod replay;
mod review;
mod schedule;
mod sender_list;
mod state_changes;
mod wrapped_coin;

use std::time::Duration;

use baton_messages::engine::BuildBlock;
use serde_json::{Value, json};

use super::*;
use crate::dev::blocks::{CHAIN_ID, funds};
use crate::fixtures::extensions::*;
use crate::rules::ev_tx::{Call, EvTx};
use crate::state::tables::BlockRecord;

fn address(key: u64) -> Address {
    Key::of(key).address()
}

impl Rig {
    pub(super) fn of(chain: Arc<Chain>) -> Self {
        let (disk, shared) = (Disk::new(), EvmHandle::new(chain));
        let engine = Evm::open(Arc::new(disk.attach()), shared.clone(), Config::default()).unwrap();
        let mut rig = Self { disk, shared, engine, blocks: vec![] };
        rig.begin();
        rig
    }

    fn last(&self) -> BlockRecord {
        records::block_record(&self.disk.attach(), self.blocks.len() as u64).unwrap().unwrap()
    }

    fn base_fee(&self) -> u64 {
        self.last().header.base_fee_per_gas.unwrap()
    }

    fn nonce(&self, key: u64) -> u64 {
        state::account(&self.disk.attach(), address(key)).unwrap().map_or(0, |account| account.nonce)
    }

    fn slot(&self, contract: Address, slot: U256) -> U256 {
        state::slot(&self.disk.attach(), contract, slot).unwrap()
    }

    /// Executes a block with one transaction. Returns its success and its gas, or the reason why it was skipped.
    fn run(&mut self, tx: Tx) -> Result<(bool, u64), String> {
        if let TxResult::Skipped(reason) = &self.execute(vec![tx]).results[0] {
            return Err(reason.clone());
        }
        let receipts = records::receipts(&self.disk.attach(), self.blocks.len() as u64).unwrap().unwrap();
        Ok((receipts[0].success, receipts[0].cumulative_gas_used))
    }

    /// Runs the sender's next transaction, and returns whether it succeeds.
    fn send(&mut self, sender: u64, call: Call) -> bool {
        self.run(single(sender, self.nonce(sender), call)).unwrap().0
    }

    /// Returns the statuses with which the engine filters the candidates, and those with which it builds a block.
    fn judge(&mut self, forced: &[Tx], queued: &[Tx]) -> [Vec<FilterStatus>; 2] {
        let candidates =
            FilterTxs { txs: [forced, queued].concat(), max_bytes: 1 << 20, forced: forced.len() };
        let filtered = now(self.engine.filter_txs(candidates.clone())).unwrap();
        let (time, budget) = (self.block(vec![]).header().time, Duration::from_secs(3_600));
        [filtered, now(self.engine.build_block(BuildBlock { candidates, time, budget })).unwrap().statuses]
    }
}

#[test]
fn the_sink_receives_the_base_fee_from_its_height() {
    let mut rig = Rig::of(extended(json!({ "baseFeeSink": SINK, "baseFeeRedirectActivationHeight": 2 })));
    assert!(rig.send(0, pay(1)));
    assert_eq!((rig.balance(SINK), rig.last().header.beneficiary), (U256::ZERO, Address::ZERO));
    let (_, gas) = rig.run(single(0, 1, call(CLEARS_SLOT, 0, []))).unwrap();
    assert_eq!(gas, 21_000 + 5_004 - 4_800, "the sink receives nothing for refunded gas");
    let fees = (u128::from(rig.base_fee()) + TIP) * u128::from(gas);
    assert_eq!((rig.balance(SINK), rig.last().header.beneficiary), (U256::from(fees), SINK));
}

#[test]
fn a_named_fee_recipient_keeps_the_tips() {
    let mut genesis = extended(json!({ "baseFeeSink": SINK })).genesis().clone();
    genesis.coinbase = PAYEE;
    let mut rig = Rig::of(Arc::new(Chain::new(genesis).unwrap()));
    assert!(rig.send(0, pay(0)));
    assert_eq!(
        [rig.balance(SINK), rig.balance(PAYEE)],
        [rig.base_fee().into(), TIP].map(|it| U256::from(it * 21_000))
    );
}

#[test]
fn the_base_fee_follows_the_chains_parameters() {
    let params = json!({
        "baseFeeMaxChangeDenominator": 5_000, "baseFeeElasticityMultiplier": 10, "baseFeeParamsActivationHeight": 2,
    });
    let chain = extended(params);
    for (number, fee, gas_used, next) in [
        (0, 1_000_000, 0, 875_000),
        (1, 1_000_000, 0, 999_800),
        (1, 1_000_000, 5_000_000, 1_000_000),
        (1, 1_000_000, 50_000_000, 1_001_800),
        (1, 10, 5_000_001, 11),
        (1, u64::MAX - 1, 50_000_000, u64::MAX),
    ] {
        let (gas_limit, base_fee_per_gas) = (50_000_000, Some(fee));
        let parent =
            alloy_consensus::Header { number, gas_limit, gas_used, base_fee_per_gas, ..Default::default() };
        assert_eq!(chain.next(&parent, 0).block_env.basefee, next, "{number} {fee} {gas_used}");
    }
}

#[test]
fn the_size_limit_covers_code_and_init_code() {
    let mut rig =
        Rig::of(extended(json!({ "contractSizeLimit": 30_000, "contractSizeLimitActivationHeight": 2 })));
    let padded = |size| single(1, 0, Call { input: vec![0; size].into(), ..create(0) });
    assert_eq!(rig.filter(&[padded(60_000)]), [FilterStatus::Remove]);
    assert_eq!([30_000, 30_001, 30_000].map(|size| rig.send(0, create(size))), [false, false, true]);
    assert_eq!(rig.filter(&[padded(60_001), padded(60_000)]), [FilterStatus::Remove, FilterStatus::At(1)]);
    assert!(rig.run(padded(60_001)).is_err());
    assert!(rig.run(padded(60_000)).unwrap().0);
}

#[test]
fn only_listed_senders_create_contracts_directly() {
    let mut rig =
        Rig::of(extended(json!({ "deployAllowlist": [address(1)], "deployAllowlistActivationHeight": 2 })));
    assert!(rig.send(0, create(1)));
    let [forced, queued, batched, listed] = [
        single(2, 0, create(1)),
        single(3, 0, create(1)),
        batch(4, Some(1), unsigned(0, &[create(1), pay(1)])),
        single(1, 0, create(1)),
    ];
    let expected = vec![FilterStatus::Ok, FilterStatus::Remove, FilterStatus::Remove, FilterStatus::At(3)];
    let statuses = rig.judge(std::slice::from_ref(&forced), &[queued, batched.clone(), listed.clone()]);
    assert_eq!(statuses, [expected.clone(), expected]);
    let results = rig.execute(vec![forced, listed]).results;
    let refusal = TxResult::Skipped(Refusal::Deployer(address(2)).to_string());
    assert_eq!((&results[..], rig.nonce(2)), (&[refusal, TxResult::Applied(Bytes::new())][..], 0));
    assert_eq!(rig.run(batched), Err(Refusal::Deployer(address(4)).to_string()));
    assert!(rig.send(2, call(FACTORY, 0, [])));
    assert!(state::account(&rig.disk.attach(), FACTORY.create(0)).unwrap().is_some());
}

#[test]
fn a_sender_needs_funds_for_the_effective_price_only() {
    let tx = |max_fee_per_gas, max_priority_fee_per_gas| {
        let tx = EvTx { max_fee_per_gas, max_priority_fee_per_gas, ..unsigned(0, &[pay(1)]) };
        Tx(Key::of(0).raw(tx.terms()).0)
    };
    assert!(Rig::of(extended(Value::Null)).run(tx(u128::MAX, 1)).is_err());
    let mut rig = Rig::of(extended(json!({})));
    assert!(rig.run(tx(ETHER, ETHER)).unwrap_err().contains("lack of funds"));
    assert!(rig.run(tx(u128::MAX, u128::MAX)).unwrap_err().contains("overflow"), "ev-reth panics");
    assert_eq!(rig.run(tx(u128::MAX, 1)), Ok((true, 21_000)));
}

#[test]
fn extensions_that_no_block_uses_keep_ethereums_hashes() {
    let [plain, other] =
        [Value::Null, json!({ "mintAdmin": PAYEE, "strictPrecompiles": true })].map(|evolve| {
            let mut rig = Rig::of(extended(evolve));
            for txs in crate::dev::blocks::Blocks::default().take(10) {
                rig.execute(txs.into_iter().map(|tx| Tx(tx.0)).collect());
            }
            rig.last()
        });
    assert_eq!((other.txs.len(), other.hash), (60, plain.hash));
}
