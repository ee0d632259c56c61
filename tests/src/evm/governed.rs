//! An Ethereum chain with a list of senders and state changes. The genesis may have one, and amendments the others.

mod model;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;

use alloy_consensus::TxEip1559;
use alloy_primitives::{Address, Bytes, U256, address, keccak256};
use baton_actors::execution::engine::Execution;
use baton_evm_engine::pool::{Config, Metrics, Pool};
use baton_evm_engine::rules::amendment::{LiveChain, Planner};
use baton_evm_engine::rules::genesis::{self, Fund};
use baton_evm_engine::{Chain, EvmHandle, state};
use baton_messages::amendment::{Amender, Amendments};
use baton_messages::engine::EngineError;
use baton_messages::sync::Mutex;
use baton_messages::types::Tx;
use baton_storage::{Backend, Reader};
use baton_wiring::wiring;
use serde_json::{Value, json};

use super::files::Files;
use super::pools::{Boot, ObservedLedger};
use super::work::BURNS;
use super::{CHAIN_ID, EvmChain, keys, open_with};
use crate::app::{ChainApp, RuleFiles, Sender, SimApp, SimPools};
use crate::cluster::Cluster;
use crate::history::Coverage;
use crate::node::Machine;

/// The accounts that come and go on the list. Accounts are indices of keys.
pub(crate) const USERS: [usize; 4] = [0, 1, 2, 3];
/// The accounts that can be the list's admin. The genesis names the first.
pub(crate) const ADMINS: [usize; 2] = [4, 5];
/// Two accounts that may always send.
pub(crate) const HONEST: usize = 6;
pub(crate) const SPENDER: usize = 7;

const LIST: Address = address!("0x000000000000000000000000000000000000ba71");
/// The account that each state change rewrites. No transaction touches it.
const TARGET: Address = Address::repeat_byte(0xcc);
/// The gas that a transaction of [`Call::Burn`] uses. A block holds only a few.
const BURNT_GAS: u64 = 16_000_000;
/// The remainder of a gas limit by this number is the sender, so that the model need not recover a signature.
const GAS_UNIT: u64 = 1_000;

fn address(account: usize) -> Address {
    keys()[account].1
}

fn addresses(accounts: &[usize]) -> Vec<Address> {
    accounts.iter().copied().map(address).collect()
}

/// The action of a transaction.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Call {
    Transfer,
    Burn,
    Add(usize),
    Remove(usize),
}

impl Call {
    fn input(self) -> Bytes {
        let (signature, account) = match self {
            Self::Transfer | Self::Burn => return Bytes::new(),
            Self::Add(account) => ("add(address)", account),
            Self::Remove(account) => ("remove(address)", account),
        };
        [&keccak256(signature)[..4], address(account).into_word().as_slice()].concat().into()
    }

    /// Signs the call. `serial` gives two transactions with one nonce different hashes.
    pub(crate) fn sign(self, sender: usize, nonce: u64, serial: u64) -> Tx {
        let (to, gas_limit) = match self {
            Self::Transfer => (Address::ZERO, 21_000),
            Self::Burn => (BURNS, BURNT_GAS),
            Self::Add(_) | Self::Remove(_) => (LIST, 200_000),
        };
        let tx = TxEip1559 {
            chain_id: CHAIN_ID,
            nonce,
            to: to.into(),
            gas_limit: gas_limit + sender as u64,
            max_fee_per_gas: 100_000_000_000,
            max_priority_fee_per_gas: 1_000_000_000 + u128::from(serial),
            input: self.input(),
            ..TxEip1559::default()
        };
        Tx(keys()[sender].0.raw(tx).0)
    }
}

/// A state change. It also writes its height into the code, the balance and a slot of [`TARGET`].
#[derive(Clone, Debug)]
pub(crate) struct Change {
    pub(crate) height: u64,
    pub(crate) admin: Option<usize>,
    pub(crate) added: Vec<usize>,
    pub(crate) removed: Vec<usize>,
}

impl Change {
    fn code(&self) -> Bytes {
        self.height.to_be_bytes().into()
    }

    pub(crate) fn to_json(&self) -> Value {
        let word = format!("{:#066x}", self.height);
        let target =
            json!({ "code": self.code(), "balance": U256::from(self.height), "storage": { &word: word } });
        let mut change = json!({
            "height": self.height,
            "accounts": { TARGET.to_string(): target },
            "senders": { "add": addresses(&self.added), "remove": addresses(&self.removed) },
        });
        if let Some(admin) = self.admin {
            change["admins"] = json!({ "senderListAdmin": address(admin) });
        }
        change
    }
}

/// The list of senders and the state changes of a chain.
#[derive(Clone, Debug)]
pub(crate) struct Rules {
    /// Whether the list names the barred accounts, instead of the permitted ones.
    pub(crate) denies: bool,
    /// The list's first block.
    pub(crate) from: u64,
    /// The users on the initial list.
    pub(crate) listed: Vec<usize>,
    pub(crate) changes: Vec<Change>,
}

impl Rules {
    fn initial_list(&self) -> Vec<usize> {
        let mut listed = self.listed.clone();
        if !self.denies {
            listed.extend(ADMINS.into_iter().chain([HONEST, SPENDER]));
        }
        listed
    }

    /// Returns the amender of a chain whose genesis has these rules.
    pub(crate) fn amender(&self) -> Arc<dyn Amender> {
        Arc::new(Planner(self.file()))
    }

    fn file(&self) -> Arc<Chain> {
        let funds =
            (0..=SPENDER).map(|account| Fund { address: address(account), balance: U256::from(u128::MAX) });
        let file = genesis::new(CHAIN_ID, &Vec::from_iter(funds));
        let mut file: Value = serde_json::from_str(&file).expect("the genesis is JSON");
        file["alloc"][BURNS.to_string()] = json!({ "balance": "0x0", "code": "0xfe" });
        file["config"]["evolve"] = json!({
            "senderListAdmin": address(ADMINS[0]),
            "senderListMode": if self.denies { "deny" } else { "allow" },
            "senderList": addresses(&self.initial_list()),
            "senderListActivationHeight": self.from,
            "stateChanges": Vec::from_iter(self.changes.iter().map(Change::to_json)),
        });
        Arc::new(Chain::read(&file.to_string()).expect("the genesis is valid"))
    }
}

/// The app of the full node, and the final check of every node. Clones share their state.
#[derive(Clone)]
pub(crate) struct GovernedChain {
    file: Arc<Chain>,
    /// The rules of the genesis, and the changes that the operator has made since.
    intended: Arc<Mutex<Rules>>,
    amendments: Arc<Mutex<Arc<Amendments>>>,
}

impl GovernedChain {
    pub(crate) fn new(genesis: &Rules) -> Self {
        Self {
            file: genesis.file(),
            intended: Arc::new(Mutex::new(genesis.clone())),
            amendments: Arc::default(),
        }
    }

    /// Adds a change that every node must run.
    pub(crate) fn expect(&self, change: Change) {
        self.intended.lock().changes.push(change);
    }

    /// Replaces the full node's amendments.
    pub(crate) fn give(&self, amendments: Arc<Amendments>) {
        *self.amendments.lock() = amendments;
    }
}

impl SimApp for GovernedChain {
    fn open(&self, state: Arc<dyn Backend>) -> Result<Box<dyn Execution>, EngineError> {
        let amendments = self.amendments.clone();
        let rules = LiveChain::new(self.file.clone(), Arc::new(move || amendments.lock().clone()));
        open_with(0, state, EvmHandle::new(rules.expect("the amendments fit")), None)
    }

    fn tx(&self, sender: Sender, number: u64, text: String) -> Tx {
        EvmChain.tx(sender, number, text)
    }

    fn check(&self, state: Arc<dyn Backend>, chain: &Reader) {
        let intended = self.intended.lock().clone();
        model::check(&intended, state.as_ref(), chain);
    }
}

/// The members' files and pools.
#[derive(Default)]
pub(crate) struct GovernedPools {
    files: Files,
    boots: RefCell<BTreeMap<usize, Boot>>,
}

impl GovernedPools {
    /// Replaces the file that a member reads at its next start.
    pub(crate) fn give(&self, member: usize, rules: &Rules) {
        self.files.give(member, rules.file());
    }

    /// Returns an account's nonce in the state of a running member, or `None` while its engine is not open.
    pub(crate) fn nonce(&self, member: usize, account: usize) -> Option<u64> {
        let state = self.boots.borrow().get(&member)?.opened()?;
        Some(state::account(state.as_ref(), address(account)).ok()??.nonce)
    }
}

impl SimPools for GovernedPools {
    fn start(&self, node: usize, _: &Machine) -> (ChainApp, wiring::Pool) {
        let (file, record) = self.files.loaded.take().expect("a member loads its file first");
        let pool = Pool::new(Config::default());
        let rules = LiveChain::new(file, record.amendment_source()).expect("the amendments fit");
        let boot = Boot::new(node, rules, pool.clone(), Some(record));
        self.boots.borrow_mut().insert(node, boot.clone());
        let ledger = ObservedLedger::without_fates(boot.clone());
        (ChainApp::new(boot), baton_wiring::mempool::actor(pool, ledger, Metrics::default()))
    }

    fn report_drops(&self, _: usize) {}

    fn next_ms(&self) -> u64 {
        u64::MAX
    }

    fn step(&self, _: u64, _: &mut Cluster) {}

    fn settle(&self, _: &mut Cluster, _: &[usize]) {}

    fn coverage(&self) -> Coverage {
        Coverage::default()
    }

    fn rule_files(&self) -> Option<&dyn RuleFiles> {
        Some(&self.files)
    }
}
