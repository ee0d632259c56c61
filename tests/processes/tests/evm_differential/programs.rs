//! Draws random contracts from a seed, and transactions that meet Amsterdam's rules at their edges.
//!
//! A program has no loop, and calls only contracts with a higher index. Traces therefore stay small.

use alloy_consensus::{TxEip1559, TxEip7702};
use alloy_eips::eip2930::{AccessList, AccessListItem};
use alloy_primitives::{Address, B256, Bytes, TxKind, U256, hex};
use baton_evm_engine::dev::Key;
use baton_evm_engine::rules::genesis::AMSTERDAM_CONTRACTS;
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};
use sim::process::EthCluster;

use super::users::authorization;

/// Each sender has one transaction per block. Its key has its number.
const SENDERS: u64 = 32;

/// The keys that sign only authorisations. The genesis does not fund them.
const WALLETS: std::ops::Range<u64> = 100..108;

const CONTRACTS: u8 = 12;

/// The first contract that calls no wallet. Only such contracts become delegates.
const FIRST_DELEGATE: u8 = 8;

const OSAKAS_CAP: u64 = 1 << 24;

const ETHER: u128 = 1_000_000_000_000_000_000;

/// The transactions with which a block begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Load {
    Random,
    /// They fill the block with gas for execution.
    Execution,
    /// They fill the block with gas for new state.
    State,
}

fn contract(index: u8) -> Address {
    Address::repeat_byte(0xc0 + index)
}

/// Returns the instruction that pushes these bytes.
fn push(bytes: &[u8]) -> Vec<u8> {
    [&[0x5f + u8::try_from(bytes.len()).expect("at most a word")], bytes].concat()
}

/// Returns init code for a contract of `size` zeros.
fn zeros(size: u32) -> Vec<u8> {
    [push(&size.to_be_bytes()), hex!("5ff3").into()].concat()
}

pub struct Programs {
    rng: StdRng,
}

impl Programs {
    pub fn new(seed: u64) -> Self {
        Self { rng: StdRng::seed_from_u64(seed) }
    }

    /// Returns a genesis with funded senders and random contracts.
    pub fn genesis(&mut self) -> Value {
        let mut genesis = EthCluster::genesis((0..SENDERS).map(|number| Key::of(number).address()));
        for index in 0..CONTRACTS {
            let code = hex::encode_prefixed(self.program(index + 1, true));
            let storage = json!({ B256::ZERO.to_string(): B256::with_last_byte(1) });
            genesis["alloc"][contract(index).to_string()] =
                json!({ "balance": "0x100", "nonce": "0x1", "code": code, "storage": storage });
        }
        genesis
    }

    fn choose<T: Copy>(&mut self, options: &[T]) -> T {
        *options.choose(&mut self.rng).expect("there are options")
    }

    fn code(&mut self, options: &[&[u8]]) -> Vec<u8> {
        self.choose(options).to_vec()
    }

    /// Draws an account that a program may call, if it may call the contracts from `first` on.
    fn account(&mut self, first: u8) -> Address {
        match self.rng.random_range(0..10) {
            0..5 if first < CONTRACTS => contract(self.rng.random_range(first..CONTRACTS)),
            5 | 6 if first <= FIRST_DELEGATE => Key::of(self.rng.random_range(WALLETS)).address(),
            // The fee recipient and some precompiles.
            7 => Address::with_last_byte(self.choose(&[0, 2, 4, 9])),
            _ => Address::from(self.rng.random::<[u8; 20]>()),
        }
    }

    /// Draws code that pushes an account. Some accounts are new in every block.
    fn target(&mut self, first: u8) -> Vec<u8> {
        if self.rng.random_bool(0.15) {
            return [push(&self.rng.random::<[u8; 8]>()), hex!("4301").into()].concat();
        }
        push(self.account(first).as_slice())
    }

    /// Draws code that pushes an amount. No contract has the last one.
    fn amount(&mut self) -> Vec<u8> {
        self.code(&[&hex!("5f"), &hex!("5f"), &hex!("6001"), &hex!("6001"), &hex!("34"), &hex!("5f19")])
    }

    /// Draws one of the four kinds of call, with ample or little gas.
    fn call(&mut self, first: u8) -> Vec<u8> {
        let opcode = self.choose(&[0xf1, 0xf1, 0xf1, 0xf2, 0xf4, 0xf4, 0xfa]);
        let amount = if opcode <= 0xf2 { self.amount() } else { vec![] };
        let gas =
            push(&self.choose(&[0_u32, 3_000, 15_000, 60_000, 150_000, 400_000, u32::MAX]).to_be_bytes());
        let input_size = self.code(&[&hex!("5f"), &hex!("6001"), &hex!("36")]);
        [hex!("5f5f").into(), input_size, vec![0x5f], amount, self.target(first), gas, vec![opcode, 0x50]]
            .concat()
    }

    /// Draws `CREATE` or `CREATE2`. Some call the new contract, or pay it.
    fn create(&mut self, first: u8) -> Vec<u8> {
        let (init, mut code) = (self.program(first, false), vec![]);
        for (offset, chunk) in (0_u16..).step_by(32).zip(init.chunks(32)) {
            code.extend(push(B256::right_padding_from(chunk).as_slice()));
            code.extend(push(&offset.to_be_bytes()));
            code.push(0x52);
        }
        let size = push(&u16::try_from(init.len()).expect("a short program").to_be_bytes());
        let (salt, opcode) = if self.rng.random_bool(0.5) { (vec![0x36], 0xf5) } else { (vec![], 0xf0) };
        let then = self.code(&[&[], &hex!("5f5f5f5f5f855af150"), &hex!("5f5f5f5f6001855af150")]);
        [code, salt, size, vec![0x5f], self.amount(), vec![opcode], then, vec![0x50]].concat()
    }

    /// Draws code that leaves the stack as it is.
    fn statement(&mut self, first: u8, may_create: bool) -> Vec<u8> {
        let slot = self.code(&[&hex!("5f"), &hex!("5f"), &hex!("6001"), &hex!("6001"), &hex!("43")]);
        match self.rng.random_range(0..40) {
            0..13 => [self.code(&[&hex!("5f"), &hex!("6001"), &hex!("36")]), slot, vec![0x55]].concat(),
            13..15 => [slot, hex!("5450").into()].concat(),
            // `BALANCE`, `EXTCODESIZE`, `EXTCODEHASH` and `EXTCODECOPY`.
            15..18 => [self.target(first), vec![self.choose(&[0x31, 0x3b, 0x3f]), 0x50]].concat(),
            18 => [hex!("60205f5f").into(), self.target(first), vec![0x3c]].concat(),
            // Logs the remaining gas.
            19..22 => hex!("5a5f5fa1").into(),
            // `SLOTNUM`, and `EXCHANGE`.
            22 => self.code(&[&hex!("4b5f5fa1"), &hex!("435a33e88e5f5fa3")]),
            23..28 if may_create => self.create(first),
            _ => self.call(first),
        }
    }

    /// Draws a program, which can also serve as init code.
    fn program(&mut self, first: u8, may_create: bool) -> Vec<u8> {
        let mut code = vec![];
        for _ in 0..self.rng.random_range(0..if may_create { 6 } else { 3 }) {
            code.extend(self.statement(first, may_create));
        }
        code.extend(match self.rng.random_range(0..20) {
            0 | 1 => hex!("5f5ffd").into(),
            2 => vec![0xfe],
            3 | 4 => hex!("30ff").into(),
            5 | 6 => [self.target(first), vec![0xff]].concat(),
            // Returns code that destroys itself, in favour of itself or of the caller.
            7..10 => [vec![0x61, self.choose(&[0x30, 0x33])], hex!("ff5f526002601ef3").into()].concat(),
            // Returns code that is forbidden (EIP-3541).
            10 => hex!("60ef5f5360015ff3").into(),
            11..14 => zeros(self.choose(&[1, 40, 200])),
            _ => vec![],
        });
        code
    }

    fn gas_limit(&mut self) -> u64 {
        match self.rng.random_range(0..20) {
            // The prices of transfers: to oneself, without value, with value, and to a new account.
            0 | 1 => self.choose(&[12_000, 15_000, 21_000, 204_600]) - self.rng.random_range(0..2),
            2..5 => self.rng.random_range(12_000..70_000),
            5..10 => self.rng.random_range(70_000..500_000),
            10..16 => self.rng.random_range(500_000..2_000_000),
            // The reservoir is empty, runs out, or lasts.
            _ => OSAKAS_CAP + self.choose(&[0, 1, 50_000, 150_000, 300_000, 5_000_000]),
        }
    }

    fn access_list(&mut self) -> AccessList {
        let mut items = vec![];
        for _ in 0..self.choose(&[0, 0, 0, 1, 3]) {
            let storage_keys = (0..self.rng.random_range(0..3)).map(B256::with_last_byte).collect();
            items.push(AccessListItem { address: self.account(0), storage_keys });
        }
        AccessList(items)
    }

    /// Draws the recipient, the value and the input of a transaction.
    fn message(&mut self, sender: Address) -> (TxKind, u128, Vec<u8>) {
        let value = self.choose(&[0, 7]);
        let input = vec![self.choose(&[0, 1]); self.choose(&[0, 0, 0, 1, 2, 600])];
        let [(deposits, _), (exits, _)] = AMSTERDAM_CONTRACTS;
        match self.rng.random_range(0..40) {
            0..12 => (TxKind::Create, value, self.program(0, true)),
            12 | 13 => (sender.into(), value, input),
            14 | 15 => (Key::of(self.rng.random_range(0..SENDERS)).address().into(), value, input),
            16 => (
                deposits.into(),
                2 * ETHER,
                [&[1; 80][..], &1_000_000_000_u64.to_be_bytes(), &[2; 96]].concat(),
            ),
            17 => (exits.into(), 1_000, vec![3; 48]),
            _ => (self.account(0).into(), value, input),
        }
    }

    /// Adds authorisations of wallets and of the sender. Some have a wrong nonce.
    fn delegating(
        &mut self,
        sender: u64,
        tx: TxEip1559,
        to: Address,
        nonce_of: impl Fn(u64) -> u64,
    ) -> TxEip7702 {
        let mut authorization_list = vec![];
        for _ in 0..self.rng.random_range(1..4) {
            let wallet = self.rng.random_range(WALLETS);
            let new = self.rng.random_range(1_000..u64::MAX);
            let key = self.choose(&[wallet, wallet, wallet, new, sender]);
            let delegate = contract(self.rng.random_range(FIRST_DELEGATE..CONTRACTS));
            let other = self.choose(&[Address::ZERO, Address::with_last_byte(4), Key::of(wallet).address()]);
            let code = self.choose(&[delegate, delegate, other]);
            let nonce = nonce_of(key) + u64::from(key == sender) + self.choose(&[0, 0, 0, 1]);
            authorization_list.push(authorization(&Key::of(key), nonce, code));
        }
        TxEip7702 {
            chain_id: tx.chain_id,
            nonce: tx.nonce,
            gas_limit: tx.gas_limit,
            max_fee_per_gas: tx.max_fee_per_gas,
            max_priority_fee_per_gas: tx.max_priority_fee_per_gas,
            to,
            value: tx.value,
            access_list: tx.access_list,
            authorization_list,
            input: tx.input,
        }
    }

    /// Draws the list of a block, with some invalid transactions. `nonce_of` returns the nonce of a key.
    pub fn block(&mut self, load: Load, nonce_of: impl Fn(u64) -> u64) -> Vec<Bytes> {
        let (mut senders, mut txs) = (Vec::from_iter(0..SENDERS), vec![]);
        senders.shuffle(&mut self.rng);
        for (place, sender) in senders.into_iter().enumerate() {
            let key = Key::of(sender);
            let (gas_limit, (to, value, input)) = match load {
                Load::Execution if place < 5 => (14_500_000, (TxKind::Create, 0, vec![0xfe])),
                // The first contract is above Osaka's limit of size.
                Load::State if place == 0 => (45_000_000, (TxKind::Create, 0, zeros(25_000))),
                Load::State if place < 5 => (7_000_000, (TxKind::Create, 0, zeros(4_000))),
                _ => (self.gas_limit(), self.message(key.address())),
            };
            let tx = TxEip1559 {
                chain_id: EthCluster::CHAIN_ID,
                nonce: nonce_of(sender),
                gas_limit,
                max_fee_per_gas: 1_000_000_000_000,
                max_priority_fee_per_gas: self.choose(&[0, 3]),
                to,
                value: U256::from(value),
                access_list: self.access_list(),
                input: input.into(),
            };
            txs.push(match to {
                TxKind::Call(to) if self.rng.random_bool(0.25) => {
                    key.raw(self.delegating(sender, tx, to, &nonce_of))
                }
                _ => key.raw(tx),
            });
        }
        txs
    }
}
