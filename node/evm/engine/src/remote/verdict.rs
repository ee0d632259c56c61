//! Predicts which transactions of a block are valid, using only the state before the block.
//!
//! This is needed for Ethereum clients that reject a whole block if one transaction is invalid. A transaction
//! is *uncertain* (`Verdict::Doubtful`) if its validity depends on earlier transactions in the same block.
//! Every other transaction is predicted to be either valid or invalid.

use std::collections::HashMap;

use alloy_consensus::transaction::Transaction;
use alloy_consensus::{Header, Typed2718};
use alloy_primitives::{Address, U256};

use super::accounts::Sender;
use crate::rules::chain::Chain;
use crate::rules::checks;
use crate::rules::envelope::{self, Sent};
use crate::rules::tx::{Refusal, Rules};
use crate::rules::upcoming::Upcoming;
use crate::state::tables::Account;

/// Maximum number of uncertain transactions per block. Further ones are skipped.
pub(crate) const MAX_UNCERTAIN_TXS: usize = 8;

/// The predicted validity of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Runs,
    /// Validity depends on the effects of earlier transactions in the block.
    Doubtful,
    /// The transaction is invalid.
    Fails(Refusal),
}

/// The state before a block.
#[derive(Debug)]
pub(crate) struct Before<'a> {
    pub chain: &'a Chain,
    /// The parent's header.
    pub head: &'a Header,
    /// The base fee of the block.
    pub base_fee: u64,
    pub senders: &'a HashMap<Address, Sender>,
}

/// A sender's projected nonce and balance after its earlier transactions in the block.
struct Projected {
    nonce: u64,
    balance: U256,
    /// Whether other transactions in the block can make the projection wrong.
    is_uncertain: bool,
}

impl Before<'_> {
    /// Returns a verdict for each transaction, in order.
    #[must_use]
    pub(crate) fn judge(&self, txs: &[Result<Sent, Refusal>]) -> Vec<Verdict> {
        let mut accounts: HashMap<Address, Projected> = HashMap::new();
        let (mut gas, mut authorizes, mut uncertain) = (self.head.gas_limit, false, 0);
        let judge = |tx: &Result<Sent, Refusal>| {
            let tx = match tx {
                Ok(tx) => tx,
                Err(refusal) => return Verdict::Fails(refusal.clone()),
            };
            let unknown = Sender { account: Account::EMPTY, is_delegated: false };
            let sender = self.senders.get(&tx.signer()).unwrap_or(&unknown);
            let projected = accounts.entry(tx.signer()).or_insert(Projected {
                nonce: sender.account.nonce,
                balance: sender.account.balance,
                is_uncertain: sender.is_delegated,
            });
            let verdict = self.judge_one(tx, sender, projected, gas, authorizes);
            if matches!(verdict, Verdict::Fails(_)) {
                return verdict;
            }
            if verdict == Verdict::Doubtful {
                uncertain += 1;
                if uncertain > MAX_UNCERTAIN_TXS {
                    let reason = "too many transactions of this block depend on earlier ones in it";
                    return Verdict::Fails(Refusal::Other(reason.to_owned()));
                }
                // The sender's later transactions depend on this one, so they are uncertain too.
                projected.is_uncertain = true;
            }
            projected.nonce = tx.nonce().saturating_add(1);
            projected.balance = projected.balance.saturating_sub(envelope::cost(tx).unwrap_or(U256::MAX));
            gas = gas.saturating_sub(tx.gas_limit());
            authorizes |= tx.is_eip7702();
            verdict
        };
        txs.iter().map(judge).collect()
    }

    fn judge_one(
        &self,
        tx: &Sent,
        sender: &Sender,
        projected: &Projected,
        gas: u64,
        authorizes: bool,
    ) -> Verdict {
        // These verdicts decide the contents of blocks, so they depend on the parent alone.
        let block = Upcoming::at(Rules::Ethereum, self.chain, self.head, self.head.timestamp);
        if let Err(refusal) = checks::check(&block, tx) {
            return Verdict::Fails(refusal);
        }
        if sender.is_contract() {
            let (sender, code) = (tx.signer(), sender.account.code_hash);
            return Verdict::Fails(Refusal::Contract { sender, code });
        }
        let fee = tx.max_fee_per_gas();
        if fee < u128::from(self.base_fee) {
            return Verdict::Fails(Refusal::FeeTooLow { sender: tx.signer(), fee, base: self.base_fee });
        }
        let nonce = tx.nonce();
        if nonce != projected.nonce {
            // A nonce mismatch makes the transaction invalid only if the projected nonce is reliable. The
            // projected nonce is unreliable in two cases:
            //
            // - An EIP-7702 authorisation earlier in the block may have incremented this sender's nonce.
            // - An earlier transaction of this sender is uncertain, so it may be skipped.
            return match (authorizes || projected.is_uncertain, nonce < projected.nonce) {
                (true, _) => Verdict::Doubtful,
                (false, true) => Verdict::Fails(Refusal::NonceTooLow { next: projected.nonce, nonce }),
                (false, false) => Verdict::Fails(Refusal::NonceGap { next: projected.nonce, nonce }),
            };
        }
        // A transaction that seems to lack funds or block gas is only uncertain, not invalid. The sender may
        // receive funds earlier in this block, and earlier transactions may use less gas than their limits.
        let pays = envelope::cost(tx).is_some_and(|cost| cost <= projected.balance);
        if projected.is_uncertain || !pays || tx.gas_limit() > gas {
            return Verdict::Doubtful;
        }
        Verdict::Runs
    }
}

#[cfg(test)]
mod tests {
    use baton_messages::types::Tx;

    use super::*;
    use crate::dev::Key;
    use crate::dev::blocks::{CHAIN_ID, funds};
    use crate::rules::genesis;
    use crate::rules::senders::Senders;

    const ETHER: u128 = 1_000_000_000_000_000_000;

    fn transfer(from: u64, nonce: u64, ether: u128) -> Tx {
        let raw =
            Key::of(from).transfer(CHAIN_ID, nonce, Address::ZERO, U256::from(ether * ETHER), 10_000_000_000);
        Tx(raw.0)
    }

    fn judge(txs: &[Tx], base_fee: u64, gas_limit: u64) -> Vec<Verdict> {
        let chain = Chain::read(&genesis::new(CHAIN_ID, &funds())).unwrap();
        let head = Header { gas_limit, ..chain.first_header(alloy_primitives::B256::ZERO) };
        let sender = |nonce: u64, is_delegated: bool| Sender {
            account: Account { nonce, balance: U256::from(10 * ETHER), ..Account::EMPTY },
            is_delegated,
        };
        let senders = [(1, sender(5, false)), (2, sender(0, true))]
            .map(|(key, sender)| (Key::of(key).address(), sender));
        let senders = HashMap::from(senders);
        let txs = Senders::default().read_all(&txs.iter().collect::<Vec<_>>());
        Before { chain: &chain, head: &head, base_fee, senders: &senders }.judge(&txs)
    }

    #[test]
    fn each_sender_is_judged_in_the_order_of_the_block() {
        let txs =
            [transfer(1, 5, 4), transfer(1, 5, 1), transfer(1, 6, 4), transfer(1, 9, 1), transfer(1, 7, 4)];
        let verdicts = judge(&txs, 7, 30_000_000);
        let too_low = Verdict::Fails(Refusal::NonceTooLow { next: 6, nonce: 5 });
        let gap = Verdict::Fails(Refusal::NonceGap { next: 7, nonce: 9 });
        assert_eq!(
            verdicts,
            [Verdict::Runs, too_low, Verdict::Runs, gap, Verdict::Doubtful],
            "the last has 2 ether left"
        );
    }

    #[test]
    fn dependent_transactions_are_uncertain_and_limited_per_block() {
        assert_eq!(
            judge(&[transfer(2, 0, 1)], 7, 30_000_000),
            [Verdict::Doubtful],
            "contracts may spend its money"
        );
        assert_eq!(
            judge(&[transfer(1, 5, 1), transfer(1, 6, 1)], 7, 30_000),
            [Verdict::Runs, Verdict::Doubtful]
        );
        let txs: Vec<Tx> = (100..110).map(|poor| transfer(poor, 0, 1)).collect();
        let verdicts = judge(&txs, 7, 30_000_000);
        assert_eq!(
            verdicts.iter().filter(|verdict| **verdict == Verdict::Doubtful).count(),
            MAX_UNCERTAIN_TXS
        );
        assert!(matches!(verdicts[9], Verdict::Fails(_)));
    }

    #[test]
    fn underpriced_and_malformed_transactions_are_predicted_invalid() {
        let base = 10_000_000_001;
        let verdict = Refusal::FeeTooLow { sender: Key::of(1).address(), fee: 10_000_000_000, base };
        assert_eq!(judge(&[transfer(1, 5, 1)], base, 30_000_000), [Verdict::Fails(verdict)]);
        let verdicts = judge(&[Tx(vec![1, 2, 3].into())], 7, 30_000_000);
        assert!(matches!(verdicts[0], Verdict::Fails(Refusal::Malformed(_))), "{verdicts:?}");
    }
}
