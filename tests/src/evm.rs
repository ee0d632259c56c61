//! An Ethereum app for simulated histories. Clients send transfers, and the final check verifies that no coin
//! is lost and no nonce is skipped.
//!
//! Every member runs the real pool (`pools.rs`). Further clients misuse it (`careless.rs`), and each transaction that
//! a pool drops is checked (`fates.rs`). Execution takes virtual time (`work.rs`), which a last sender abuses (`abuse.rs`).

mod abuse;
mod careless;
mod fates;
mod files;
pub(crate) mod governed;
pub(crate) mod plain;
mod pools;
mod wallets;
mod work;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::Range;
use std::rc::Rc;
use std::sync::{Arc, LazyLock, OnceLock};

use alloy_consensus::Transaction;
use alloy_primitives::{Address, B256, U256};
use baton_actors::execution::engine::Execution;
use baton_evm_engine::dev::Key;
use baton_evm_engine::rules::genesis::{self, Fund};
use baton_evm_engine::rules::{ev_tx, tx};
use baton_evm_engine::state::tables::{Account, ReceiptRecord};
use baton_evm_engine::state::{self, records};
use baton_evm_engine::{Chain, Config, Evm, EvmHandle, OpenError};
use baton_messages::engine::EngineError;
use baton_messages::sync::Mutex;
use baton_messages::types::{Height, Tx};
use baton_storage::{Backend, Reader, StoreError};
use futures::FutureExt;

pub use self::pools::pass;
pub use self::wallets::WalletPools;
use crate::app::{Sender, SimApp, SimPools};
use crate::history::{Form, History, Limits, add_late_full_node};

const CHAIN_ID: u64 = 31_337;

/// Number of funded accounts. Exceeds the number of senders in any history.
const ACCOUNTS: u64 = 1_024;

/// Initial balance of each account, in wei.
const BALANCE: u128 = 1_000_000_000_000_000_000;

/// First account reserved for senders other than `Sender::Sitting`.
const FIRST_RESERVED: u64 = ACCOUNTS - 64;

/// The accounts of the clients that misbehave.
const CARELESS: Range<usize> = 1_000..1_016;

/// Queue limit that a flood reaches.
const SMALL_QUEUE_TXS: u64 = 40;

/// A nonce that no account ever reaches. Transactions at or above it cannot execute.
const UNREACHABLE_NONCE: u64 = 1 << 40;

thread_local! {
    /// The receipts of each block, from the first node that was checked.
    static RECEIPTS: RefCell<BTreeMap<B256, Vec<ReceiptRecord>>> = RefCell::default();
}

/// An app in which every node runs the EVM and every client sends transfers.
#[derive(Clone, Copy, Debug, Default)]
pub struct EvmChain;

/// Generates the history of a seed for this app. Two in three have queues so small that floods fill them.
#[must_use]
pub fn history(seed: u64) -> History {
    history_with(Form::USUAL, seed)
}

pub(crate) fn history_with(form: Form, seed: u64) -> History {
    let mut history = History::with(form, seed);
    if !seed.is_multiple_of(3) {
        history.shape.limits.queue_txs = history.shape.limits.queue_txs.min(SMALL_QUEUE_TXS);
    }
    if seed % 5 < 2 && history.shape.limits.epoch == Limits::default().epoch {
        history.shape.limits.epoch = abuse::LONG_EPOCH;
    }
    add_late_full_node(&mut history);
    history
}

fn keys() -> &'static [(Key, Address)] {
    static KEYS: OnceLock<Vec<(Key, Address)>> = OnceLock::new();
    KEYS.get_or_init(|| {
        let keys = (0..ACCOUNTS).map(Key::of);
        keys.map(|key| (key.clone(), key.address())).collect()
    })
}

fn genesis_file() -> String {
    let funds: Vec<Fund> =
        keys().iter().map(|(_, address)| Fund { address: *address, balance: U256::from(BALANCE) }).collect();
    work::extend(&genesis::new(CHAIN_ID, &funds))
}

fn chain() -> Arc<Chain> {
    type Rules = (bool, Option<u64>);
    static CHAINS: LazyLock<Mutex<BTreeMap<Rules, Arc<Chain>>>> = LazyLock::new(Mutex::default);
    let read = || Arc::new(Chain::read(&genesis_file()).expect("the genesis is valid"));
    let mut chains = CHAINS.lock();
    Arc::clone(chains.entry((work::HAS_FEES.get(), work::AMSTERDAM.get())).or_insert_with(read))
}

fn account(sender: Sender) -> usize {
    let number = match sender {
        Sender::Sitting(number) => {
            assert!(number < FIRST_RESERVED, "a history has more than {FIRST_RESERVED} sittings");
            number
        }
        Sender::Asking(node) => FIRST_RESERVED + node as u64 % 32,
        Sender::Forcing => ACCOUNTS - 2,
        Sender::Refused => ACCOUNTS - 1,
    };
    usize::try_from(number).expect("it is small")
}

fn open_with(
    node: usize,
    state: Arc<dyn Backend>,
    shared: EvmHandle,
    record: Option<Reader>,
) -> Result<Box<dyn Execution>, EngineError> {
    match Evm::open(state, shared, Config::default()) {
        Ok(evm) => Ok(Box::new(evm.with_settings_record(record).with_virtual_time(work::time_on(node)))),
        Err(OpenError::Store(StoreError::Io(reason) | StoreError::Full(reason))) => {
            Err(EngineError::Unavailable(reason))
        }
        Err(OpenError::Store(StoreError::Down(state))) => Err(EngineError::Unavailable(state.to_string())),
        Err(error) => Err(EngineError::Corrupt(error.to_string())),
    }
}

impl SimApp for EvmChain {
    fn open(&self, state: Arc<dyn Backend>) -> Result<Box<dyn Execution>, EngineError> {
        open_with(0, state, EvmHandle::new(files::common()), None)
    }

    fn pools(&self, history: &History) -> Option<Rc<dyn SimPools>> {
        Some(Rc::new(pools::Pools::new(history)))
    }

    fn tx(&self, sender: Sender, number: u64, _: String) -> Tx {
        let from = account(sender);
        // Every third forced transaction cannot execute, but is still included in its block.
        let (nonce, runs) = match sender {
            Sender::Forcing => (number - number / 3, number % 3 != 2),
            _ => (number, true),
        };
        let nonce = if runs { nonce } else { UNREACHABLE_NONCE + number };
        let to = keys()[(from * 7 + 1 + usize::try_from(number % 13).expect("it is small")) % keys().len()].1;
        let value = U256::from(1_000 + number);
        Tx(keys()[from].0.transfer(CHAIN_ID, nonce, to, value, 100_000_000_000).0)
    }

    fn check(&self, whole: Arc<dyn Backend>, chain: &Reader) {
        let state = whole.as_ref();
        let Some(head) = records::head(state).expect("the state can be read") else { return };
        let (mut nonces, mut burnt) = (BTreeMap::<Address, u64>::new(), U256::ZERO);
        // A snapshot brings only the blocks that `BLOCKHASH` can access.
        let first = records::first_block(state).expect("it can be read");
        assert!(
            first == 1 || first + records::HISTORY <= head.number + 1,
            "P5: blocks below {first} are missing"
        );
        for number in first..=head.number {
            let block = records::block_record(state, number).expect("it can be read").expect("it is kept");
            let is_amsterdam = work::AMSTERDAM.get().is_some_and(|time| time <= block.header.timestamp);
            assert_eq!(
                block.header.slot_number,
                is_amsterdam.then_some(number),
                "P5: a block has other rules"
            );
            let mut paid_gas = block.header.gas_used;
            if let Some(own) = records::receipts(state, number).expect("it can be read") {
                if is_amsterdam {
                    paid_gas = own.last().map_or(0, |receipt| receipt.cumulative_gas_used);
                }
                let is_same = RECEIPTS
                    .with_borrow_mut(|all| *all.entry(block.hash).or_insert_with(|| own.clone()) == own);
                assert!(is_same, "P12: two nodes have different receipts of block {number}");
            }
            burnt += U256::from(paid_gas) * U256::from(block.header.base_fee_per_gas.unwrap_or(0));
            for (at, (sender, hash)) in block.senders.iter().zip(&block.txs).enumerate() {
                *nonces.entry(*sender).or_default() += 1;
                let place = records::place(state, hash).expect("it can be read");
                let place = place.map(|place| (place.number, place.index));
                assert_eq!(place, Some((number, at as u64)), "P5: {hash} is executed twice or has no place");
            }
            // A node that started from a snapshot lacks older block bodies.
            if let Ok(Some(agreed)) = chain.block(Height(number)) {
                // Only forced transactions have an unreachable nonce or that input, so no queued one may be skipped.
                let runs = agreed.txs().iter().filter(|raw| match tx::decode(&raw.0) {
                    Ok(tx) if tx.input()[..] == *abuse::BACKLOG_INPUT => block.txs.contains(tx.tx_hash()),
                    Ok(tx) => tx.nonce() < UNREACHABLE_NONCE,
                    Err(_) => ev_tx::is_ev_tx(&raw.0),
                });
                let runs: Vec<_> = runs.map(|raw| ev_tx::hash_of(&raw.0)).collect();
                assert_eq!(block.txs, runs, "P3: block {number} lists other transactions than were executed");
            }
        }
        if first > 1 {
            return;
        }
        let mut sum = if work::HAS_FEES.get() { U256::ZERO } else { burnt };
        for address in keys().iter().map(|(_, address)| *address).chain([
            Address::ZERO,
            work::STORES,
            work::FEE_RECIPIENT,
        ]) {
            let account = state::account(state, address).expect("it can be read").unwrap_or(Account::EMPTY);
            let sent = nonces.remove(&address).unwrap_or(0);
            assert_eq!(account.nonce, sent, "P5: {address} has sent {sent} transactions that ran");
            sum += account.balance;
        }
        let all = U256::from(BALANCE) * U256::from(ACCOUNTS);
        assert_eq!(sum, all, "P5: {} coins were there, and {sum} are left at block {}", all, head.number);
        self.check_rollback(&whole, head.number);
    }
}

impl EvmChain {
    /// Rolls back the last three blocks and checks that their receipts are removed.
    fn check_rollback(self, state: &Arc<dyn Backend>, head: u64) {
        let to = head.saturating_sub(3);
        let mut engine = self.open(Arc::clone(state)).expect("it was open before");
        let position = engine.rollback(Height(to)).now_or_never().expect("it waits for nobody");
        assert_eq!(
            position.map(|position| position.height),
            Ok(Height(to)),
            "P5: blocks cannot be taken back"
        );
        for number in to + 1..=head {
            let left = records::receipts(state.as_ref(), number).expect("it can be read");
            assert!(left.is_none(), "P5: there are receipts of block {number}, which was taken back");
        }
    }
}
