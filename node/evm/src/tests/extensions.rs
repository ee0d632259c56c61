//! Tests the rules under `config.evolve` in blocks. The expected values follow from ev-reth's source.

mod batches;
pub(crate) mod fees;
mod minting;
mod proposers;
mod schedule;
mod wrapped_coin;

use std::time::Duration;

use baton_messages::engine::BuildBlock;
use serde_json::{Value, json};

use super::*;
use crate::dev::blocks::{CHAIN_ID, funds};
use crate::ev_tx::{Call, EvTx};
use crate::tables::BlockRecord;

pub(crate) const SINK: Address = Address::repeat_byte(0x51);

/// An account that the genesis does not fund.
pub(crate) const PAYEE: Address = Address::repeat_byte(0x77);

/// The number of a key whose account the genesis does not fund.
pub(crate) const PENNILESS: u64 = 500;

/// The tip of all transactions, in wei.
pub(crate) const TIP: u128 = 7;

/// Contracts in the genesis. Each has the value 1 in slot 0.
pub(crate) const REVERTS: Address = Address::repeat_byte(0xc0);
const CLEARS_SLOT: Address = Address::repeat_byte(0xc1);
const WRITES_MEMORY: Address = Address::repeat_byte(0xc2);
const STORES_MEMORY: Address = Address::repeat_byte(0xc3);
/// These two pass their input to the mint precompile, and fail if that call fails.
const DELEGATES: Address = Address::repeat_byte(0xc4);
const CALLS_STATICALLY: Address = Address::repeat_byte(0xc5);
const FACTORY: Address = Address::repeat_byte(0xc6);
/// These two pass their input to the proposer precompile.
const DELEGATES_TO_F101: Address = Address::repeat_byte(0xc7);
const CALLS_F101_STATICALLY: Address = Address::repeat_byte(0xc8);

/// Returns a chain with this value of `config.evolve`, or without the field for `null`.
pub(crate) fn extended(evolve: Value) -> Arc<Chain> {
    let mut file: Value = serde_json::from_str(&genesis::new(CHAIN_ID, &funds())).unwrap();
    if !evolve.is_null() {
        file["config"]["evolve"] = evolve;
    }
    for (address, code) in [
        (REVERTS, "5f5ffd"),
        (CLEARS_SLOT, "5f5f55"),
        (WRITES_MEMORY, "60ff5f52"),
        (STORES_MEMORY, "5f515f55"),
        (DELEGATES, "365f5f375f5f365f61f1005af4601157fe5b"),
        (CALLS_STATICALLY, "365f5f375f5f365f61f1005afa601157fe5b"),
        (FACTORY, "5f5f5ff0"),
        (DELEGATES_TO_F101, "365f5f375f5f365f61f1015af4601157fe5b"),
        (CALLS_F101_STATICALLY, "365f5f375f5f365f61f1015afa601157fe5b"),
    ] {
        file["alloc"][address.to_string()] =
            json!({ "balance": 0, "code": code, "storage": { "0x0": "0x1" } });
    }
    Arc::new(Chain::read(&file.to_string()).unwrap())
}

pub(crate) fn call(to: Address, value: u64, input: impl Into<alloy_primitives::Bytes>) -> Call {
    Call { to: to.into(), value: U256::from(value), input: input.into() }
}

pub(crate) fn pay(value: u64) -> Call {
    call(PAYEE, value, [])
}

/// Returns a creation of a contract with `size` bytes of code.
pub(crate) fn create(size: u16) -> Call {
    let input = [&[0x61][..], &size.to_be_bytes(), &hex!("5ff3")].concat().into();
    Call { to: TxKind::Create, value: U256::ZERO, input }
}

pub(crate) fn unsigned(nonce: u64, calls: &[Call]) -> EvTx {
    EvTx {
        chain_id: CHAIN_ID,
        nonce,
        max_priority_fee_per_gas: TIP,
        max_fee_per_gas: FEE,
        gas_limit: 7_000_000,
        calls: calls.to_vec(),
        access_list: Default::default(),
    }
}

/// Returns a transaction of EIP-1559.
pub(crate) fn single(sender: u64, nonce: u64, call: Call) -> Tx {
    Tx(Key::of(sender).raw(unsigned(nonce, &[call]).terms()).0)
}

/// Returns a transaction of type `0x76`.
pub(crate) fn batch(sender: u64, sponsor: Option<u64>, tx: EvTx) -> Tx {
    Tx(crate::ev_tx::tests::sign(tx, &Key::of(sender), sponsor.map(Key::of).as_ref()).encoded().0)
}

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
        execution::block_record(&self.disk.attach(), self.blocks.len() as u64).unwrap().unwrap()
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
        let receipts = execution::receipts(&self.disk.attach(), self.blocks.len() as u64).unwrap().unwrap();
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
