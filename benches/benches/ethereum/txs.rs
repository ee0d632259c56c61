//! Defines the workloads, signs their transactions, and checks their effects.

use std::ops::Range;

use alloy_consensus::{TxEip1559, TxEnvelope};
use alloy_eips::eip2718::Encodable2718;
use alloy_primitives::{Address, Bytes, U256, hex, keccak256};
use serde_json::json;

use crate::genesis::{CHAIN_ID, FUNDS, Genesis, calldata, word};
use crate::rpc::{self, Rpc};

/// Number of senders of one workload.
pub const SENDERS: usize = 200;
pub const ALL_SENDERS: usize = Workload::ALL.len() * SENDERS;
/// Token units that a token transfer or a swap spends.
pub const AMOUNT: u128 = 1_000_000_000_000_000_000;

/// Returns a transaction without value, and with nonce zero.
pub fn call(to: Address, gas_limit: u64, input: Bytes) -> TxEip1559 {
    TxEip1559 {
        chain_id: CHAIN_ID,
        max_fee_per_gas: 1_000_000_000_000,
        max_priority_fee_per_gas: 1_000_000_000,
        to: to.into(),
        gas_limit,
        input,
        ..TxEip1559::default()
    }
}

pub fn transfer(to: Address) -> TxEip1559 {
    TxEip1559 { value: U256::ONE, ..call(to, 21_000, Bytes::new()) }
}

pub fn token_transfer(token: Address, to: Address) -> TxEip1559 {
    call(token, 60_000, calldata("transfer(address,uint256)", &[to.into_word(), word(AMOUNT)]))
}

/// Returns a pseudorandom address that is unique to a transaction.
pub fn recipient(sender: usize, nonce: usize) -> Address {
    Address::from_word(keccak256([sender.to_be_bytes(), nonce.to_be_bytes()].as_flattened()))
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Workload {
    /// Transfers of ether to new accounts.
    Transfer,
    /// Token transfers to new holders.
    Erc20,
    /// Swaps in one pool, through the router.
    Swap,
}

impl Workload {
    pub const ALL: [Self; 3] = [Self::Transfer, Self::Erc20, Self::Swap];

    pub fn name(self) -> &'static str {
        match self {
            Self::Transfer => "transfer",
            Self::Erc20 => "erc20",
            Self::Swap => "swap",
        }
    }

    pub fn tx(self, genesis: &Genesis, sender: usize, nonce: usize) -> TxEip1559 {
        match self {
            Self::Transfer => transfer(recipient(sender, nonce)),
            Self::Erc20 => token_transfer(genesis.tokens[0], recipient(sender, nonce)),
            Self::Swap => {
                let [sold, bought] = genesis.tokens.map(|token| token.into_word());
                let (to, deadline) = (genesis.senders[sender].1.into_word(), word(u64::MAX.into()));
                let input = calldata(
                    "swapExactTokensForTokens(uint256,uint256,address[],address,uint256)",
                    &[word(AMOUNT), word(0), word(5 * 32), to, deadline, word(2), sold, bought],
                );
                call(genesis.router, 200_000, input)
            }
        }
    }

    /// Signs `count` transactions per sender. Workloads have disjoint senders, so they can share a chain.
    pub fn sign(self, genesis: &Genesis, count: usize) -> Vec<Sender> {
        let first = self as usize * SENDERS;
        sign(genesis, first..first + SENDERS, count, |sender, nonce| self.tx(genesis, sender, nonce))
    }

    /// Checks that every mined transaction succeeded: the tokens that each sender has spent match its nonce.
    /// A mined transfer of ether to an account without code cannot fail.
    pub fn check(self, genesis: &Genesis, rpc: &mut Rpc, senders: &[Sender]) {
        if self == Self::Transfer {
            return;
        }
        // Transactions whose reply was a timeout may still be mined meanwhile.
        let block = rpc::quantity(rpc.height().expect("the node replies"));
        let inputs =
            senders.iter().map(|sender| calldata("balanceOf(address)", &[sender.address.into_word()]));
        let calls = inputs.map(|input| json!([{ "to": genesis.tokens[0], "data": input }, block]));
        for (balance, nonce) in
            rpc.call_each("eth_call", calls).into_iter().zip(nonces_at(rpc, senders, &block))
        {
            assert_eq!(balance, json!(word(FUNDS - nonce as u128 * AMOUNT)), "a transaction reverted");
        }
    }
}

/// An account's signed transactions, in the order of their nonces. A request's id is its index.
pub struct Sender {
    pub index: usize,
    pub address: Address,
    pub first_nonce: usize,
    pub txs: Vec<TxEnvelope>,
    /// The transactions as `eth_sendRawTransaction` requests.
    pub requests: Vec<String>,
}

impl Sender {
    /// Signs as many transactions again, with the following nonces.
    pub fn continued(&self, genesis: &Genesis, make: impl Fn(usize, usize) -> TxEip1559) -> Self {
        let first_nonce = self.first_nonce + self.txs.len();
        let mut next = Self { first_nonce, txs: vec![], requests: vec![], ..*self };
        next.sign_up_to(genesis, self.txs.len(), make);
        next
    }

    /// Signs further transactions until there are `count`. `make` takes the sender's index and the nonce.
    pub fn sign_up_to(&mut self, genesis: &Genesis, count: usize, make: impl Fn(usize, usize) -> TxEip1559) {
        for id in self.txs.len()..count {
            let nonce = self.first_nonce + id;
            let tx = genesis.senders[self.index]
                .0
                .sign(TxEip1559 { nonce: nonce as u64, ..make(self.index, nonce) });
            let params = json!([hex::encode_prefixed(tx.encoded_2718())]);
            self.requests.push(rpc::request(id as u64, "eth_sendRawTransaction", &params));
            self.txs.push(tx);
        }
    }
}

/// Signs `count` transactions for each of `senders`.
pub fn sign(
    genesis: &Genesis,
    senders: Range<usize>,
    count: usize,
    make: impl Fn(usize, usize) -> TxEip1559,
) -> Vec<Sender> {
    let signed = |index: usize| {
        let mut sender = Sender {
            index,
            address: genesis.senders[index].1,
            first_nonce: 0,
            txs: vec![],
            requests: vec![],
        };
        sender.sign_up_to(genesis, count, &make);
        sender
    };
    senders.map(signed).collect()
}

/// Returns the number of mined transactions of each sender.
pub fn nonces(rpc: &mut Rpc, senders: &[Sender]) -> Vec<usize> {
    nonces_at(rpc, senders, "latest")
}

fn nonces_at(rpc: &mut Rpc, senders: &[Sender], block: &str) -> Vec<usize> {
    let params = senders.iter().map(|sender| json!([sender.address, block]));
    let nonces = rpc.call_each("eth_getTransactionCount", params);
    nonces.iter().map(|nonce| rpc::number(nonce).expect("a nonce is a quantity") as usize).collect()
}
