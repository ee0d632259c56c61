//! Draws random user behaviour from a seed, and signs its transactions.

use std::collections::BTreeSet;

use alloy_consensus::{TxEip1559, TxEip2930, TxEip7702, TxLegacy};
use alloy_eips::eip2930::{AccessList, AccessListItem};
use alloy_eips::eip7702::{Authorization, SignedAuthorization};
use alloy_primitives::{Address, B256, Bytes, TxKind, U256};
use baton_evm_engine::dev::Key;
use baton_evm_engine::dev::blocks::{WRITER, creation};
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{RngExt, SeedableRng};
use sim::process::EthCluster;

use super::pair::{BASE_FEE, MIN_TIP, View};

/// The amount that the sponsor gives to a poor user, in wei.
const ALLOWANCE: u128 = 100_000_000_000_000_000;

/// Number of different first topics of events.
pub const TOPICS: u8 = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// Funds poor users and submits the wallets' authorisations. Its transactions are always ready.
    Sponsor,
    /// Can pay for anything.
    Rich,
    /// Delegates its account to a contract (EIP-7702).
    Wallet,
    /// Spends large parts of a small balance.
    Poor,
}

const ROLES: [Role; 9] = {
    use Role::{Poor, Rich, Sponsor, Wallet};
    [Sponsor, Rich, Rich, Rich, Wallet, Wallet, Poor, Poor, Poor]
};

#[derive(Clone, Debug)]
pub struct User {
    pub role: Role,
    pub address: Address,
    /// The index of the node that receives all of this user's transactions.
    pub member: usize,
    key: Key,
    sent: Vec<Bytes>,
}

/// Returns an EIP-1559 transfer of nothing.
pub fn transfer(nonce: u64, tip: u128) -> TxEip1559 {
    TxEip1559 {
        chain_id: EthCluster::CHAIN_ID,
        nonce,
        gas_limit: 21_000,
        max_fee_per_gas: 2 * tip + BASE_FEE,
        max_priority_fee_per_gas: tip,
        to: TxKind::Call(Address::repeat_byte(0x22)),
        ..TxEip1559::default()
    }
}

/// Signs the delegation of `authority`'s account to the code at `address`.
pub fn authorization(authority: &Key, nonce: u64, address: Address) -> SignedAuthorization {
    let authorization = Authorization { chain_id: U256::from(EthCluster::CHAIN_ID), address, nonce };
    let signature = authority.sign_hash(authorization.signature_hash());
    authorization.into_signed(signature)
}

/// Returns an EIP-7702 transaction that calls `to` as if it had the emitter's code.
pub fn set_code(nonce: u64, tip: u128, to: Address, list: Vec<SignedAuthorization>) -> TxEip7702 {
    let TxEip1559 { chain_id, max_fee_per_gas, max_priority_fee_per_gas, .. } = transfer(nonce, tip);
    let (input, gas_limit) = (EthCluster::emit(1, 0), 200_000);
    let tx = TxEip7702 { chain_id, nonce, gas_limit, to, input, ..TxEip7702::default() };
    TxEip7702 { max_fee_per_gas, max_priority_fee_per_gas, authorization_list: list, ..tx }
}

fn legacy(tx: TxEip1559, chain_id: Option<u64>) -> TxLegacy {
    let TxEip1559 { nonce, gas_limit, max_fee_per_gas: gas_price, to, value, input, .. } = tx;
    TxLegacy { chain_id, nonce, gas_price, gas_limit, to, value, input }
}

/// One request of one user: a transaction, or a batch.
pub struct Step {
    pub name: &'static str,
    pub user: usize,
    pub txs: Vec<Bytes>,
}

/// The users of one seed. The first is the sponsor.
pub struct Users {
    pub all: Vec<User>,
    pub rng: StdRng,
    next_key: u64,
    /// The wallets that have signed an authorisation in this round. The effect of a second one would depend on
    /// where blocks end.
    authorized: BTreeSet<usize>,
}

impl Users {
    pub fn new(seed: u64) -> Self {
        let rng = StdRng::seed_from_u64(seed);
        let mut users = Self { all: vec![], rng, next_key: (seed + 1) << 20, authorized: BTreeSet::new() };
        users.all = ROLES.iter().enumerate().map(|(index, role)| users.create(*role, index % 3)).collect();
        users
    }

    fn create(&mut self, role: Role, member: usize) -> User {
        self.next_key += 1;
        let key = Key::of(self.next_key);
        User { role, address: key.address(), member, key, sent: vec![] }
    }

    /// Returns the accounts that the genesis must fund.
    pub fn funded(self) -> impl Iterator<Item = Address> {
        self.all.into_iter().filter(|user| user.role != Role::Poor).map(|user| user.address)
    }

    /// Gives a user a new, empty account.
    pub fn renew(&mut self, user: usize) {
        self.all[user] = self.create(self.all[user].role, self.all[user].member);
    }

    pub fn end_round(&mut self) {
        self.authorized.clear();
    }

    /// Draws a tip. The range is wide, so that no two senders tie and the order of arrival does not matter.
    fn tip(&mut self) -> u128 {
        self.rng.random_range(1_000_000..10_000_000_000)
    }

    fn choose<T: Copy>(&mut self, options: &[T]) -> T {
        *options.choose(&mut self.rng).expect("there are options")
    }

    /// Draws a valid transaction that a user may send at any time.
    fn ordinary(&mut self, user: usize, view: &View, nonce: u64) -> TxEip1559 {
        let tx = transfer(nonce, self.tip());
        if self.all[user].role == Role::Poor {
            return TxEip1559 { value: U256::from(view.balance / 100 * self.rng.random_range(20..70)), ..tx };
        }
        let input = EthCluster::emit(self.rng.random_range(0..5), self.rng.random_range(0..TOPICS));
        let call =
            TxEip1559 { to: TxKind::Call(EthCluster::EMITTER), input, gas_limit: 100_000, ..tx.clone() };
        match self.rng.random_range(0..10) {
            0 | 1 => TxEip1559 { value: U256::from(self.tip()), ..tx },
            2 => TxEip1559 { gas_limit: 16_000_000, ..tx },
            3 => TxEip1559 { gas_limit: 16_000_000, ..call },
            // Runs out of gas.
            4 => TxEip1559 { gas_limit: 24_000, ..call },
            5 => TxEip1559 { to: TxKind::Create, input: creation(WRITER), ..call },
            6 if self.all[user].role == Role::Rich => {
                let wallets = self.all.iter().filter(|user| user.role == Role::Wallet);
                let wallets: Vec<Address> = wallets.map(|user| user.address).collect();
                TxEip1559 { to: TxKind::Call(self.choose(&wallets)), ..call }
            }
            _ => call,
        }
    }

    /// Signs a transaction as one of the types 0, 1 and 2.
    fn sign(&mut self, user: usize, tx: TxEip1559) -> Bytes {
        let key = &self.all[user].key;
        match self.rng.random_range(0..6) {
            0 => key.raw(legacy(tx, Some(EthCluster::CHAIN_ID))),
            1 if tx.gas_limit >= 100_000 => {
                let TxEip1559 {
                    chain_id,
                    nonce,
                    gas_limit,
                    max_fee_per_gas: gas_price,
                    to,
                    value,
                    input,
                    ..
                } = tx;
                let item = AccessListItem { address: EthCluster::EMITTER, storage_keys: vec![B256::ZERO] };
                let access_list = AccessList(vec![item]);
                key.raw(TxEip2930 { chain_id, nonce, gas_price, gas_limit, to, value, access_list, input })
            }
            _ => key.raw(tx),
        }
    }

    /// Signs a transaction that breaks exactly one rule.
    fn invalid(&mut self, user: usize, nonce: u64) -> Bytes {
        let (tx, key) = (transfer(nonce, self.tip()), &self.all[user].key);
        match self.rng.random_range(0..9) {
            0 => key.raw(TxEip1559 { chain_id: 1, ..tx }),
            1 => key.raw(legacy(tx, None)),
            2 => key.raw(TxEip1559 { gas_limit: 20_999, ..tx }),
            3 => key.raw(TxEip1559 { gas_limit: (1 << 24) + 1, ..tx }),
            4 => key.raw(TxEip1559 { max_fee_per_gas: tx.max_priority_fee_per_gas - 1, ..tx }),
            5 => key.raw(TxEip1559 { max_priority_fee_per_gas: MIN_TIP - 1, ..tx }),
            // The gas covers the standard price of the calldata, but not its floor (EIP-7623).
            6 => key.raw(TxEip1559 { input: vec![1; 100].into(), gas_limit: 23_000, ..tx }),
            7 => key.raw(TxEip1559 { input: vec![0; 129 << 10].into(), gas_limit: 2_000_000, ..tx }),
            _ => key.raw(set_code(nonce, tx.max_priority_fee_per_gas, Address::ZERO, vec![])),
        }
    }

    /// Returns the sponsor's transfer to a poor user.
    pub fn allowance(&mut self, user: usize, views: &[View]) -> Step {
        let (to, value) = (TxKind::Call(self.all[user].address), U256::from(ALLOWANCE));
        let tx = TxEip1559 { to, value, ..transfer(views[0].pending_nonce, self.tip()) };
        Step { name: "allowance", user: 0, txs: vec![self.sign(0, tx)] }
    }

    /// Draws a wallet's authorisation, which the wallet or the sponsor submits. Some have a wrong nonce.
    fn delegation(&mut self, wallet: usize, views: &[View]) -> Step {
        let user = self.choose(&[0, 0, wallet]);
        let nonce = if user == wallet {
            views[wallet].pending_nonce + 1
        } else {
            self.choose(&[views[wallet].nonce, views[wallet].pending_nonce])
        };
        let nonce = nonce + self.choose(&[0, 0, 0, 0, 7]);
        let code = self.choose(&[EthCluster::EMITTER, EthCluster::EMITTER, Address::ZERO]);
        let list = vec![authorization(&self.all[wallet].key, nonce, code)];
        let tx = set_code(views[user].pending_nonce, self.tip(), self.all[wallet].address, list);
        Step { name: "delegation", user, txs: vec![self.all[user].key.raw(tx)] }
    }

    /// Draws a transaction for a pending nonce. Its fees are around the minimum increase of 10 %.
    fn replacement(&mut self, user: usize, view: &View) -> Bytes {
        let nonce = self.choose(&view.pool.keys().copied().collect::<Vec<_>>());
        let (old, mut tx) = (view.pool[&nonce], self.ordinary(user, view, nonce));
        if old.max_fee >= BASE_FEE {
            let percent = [(100, 100), (109, 110), (110, 109), (110, 110), (110, 110), (200, 150)];
            let (fee, tip) = self.choose(&percent);
            (tx.max_fee_per_gas, tx.max_priority_fee_per_gas) =
                (old.max_fee * fee / 100, old.tip * tip / 100);
        }
        self.all[user].key.raw(tx)
    }

    /// Draws a batch of consecutive nonces, in order or shuffled.
    fn burst(&mut self, user: usize, view: &View) -> Vec<Bytes> {
        let mut txs = vec![];
        for nonce in view.pending_nonce..view.pending_nonce + self.rng.random_range(5..40) {
            let tx = self.ordinary(user, view, nonce);
            txs.push(self.sign(user, tx));
        }
        if self.rng.random_bool(0.5) {
            txs.shuffle(&mut self.rng);
        }
        txs
    }

    /// Draws the next step. `views` has each user's current account.
    pub fn step(&mut self, views: &[View]) -> Step {
        let user = self.rng.random_range(1..self.all.len());
        let (role, view) = (self.all[user].role, &views[user]);
        let next = self.ordinary(user, view, view.pending_nonce);
        let (name, raw) = match (self.rng.random_range(0..20), role) {
            (0..=1, Role::Rich) => return Step { name: "burst", user, txs: self.burst(user, view) },
            (0..=5, Role::Wallet) if self.authorized.insert(user) => return self.delegation(user, views),
            (0, Role::Poor) => return self.allowance(user, views),
            (2, Role::Rich) => {
                let tx =
                    TxEip1559 { max_fee_per_gas: BASE_FEE - 1, max_priority_fee_per_gas: MIN_TIP, ..next };
                ("fee below the base fee", self.sign(user, tx))
            }
            (3 | 4, Role::Rich) => ("invalid", self.invalid(user, next.nonce)),
            (1..=3, Role::Poor) | (6..=8, _) => {
                let nonce = next.nonce + self.choose(&[1, 1, 1, 2, 3]);
                ("gap", self.sign(user, TxEip1559 { nonce, ..next }))
            }
            (9..=12, _) if !view.pool.is_empty() => ("replacement", self.replacement(user, view)),
            (13, _) if !self.all[user].sent.is_empty() => {
                ("repetition", self.all[user].sent.choose(&mut self.rng).expect("it is not empty").clone())
            }
            (14, _) if view.nonce > 0 => {
                ("used nonce", self.sign(user, TxEip1559 { nonce: view.nonce - 1, ..next }))
            }
            (15, _) => ("overdraft", self.sign(user, TxEip1559 { value: U256::from(view.balance), ..next })),
            _ => ("next nonce", self.sign(user, next)),
        };
        if name != "invalid" {
            self.all[user].sent.push(raw.clone());
        }
        Step { name, user, txs: vec![raw] }
    }
}
