//! Transaction decoding, sender recovery and stateless validation.
//!
//! Error messages use geth's wording, because wallets and libraries match on it.

use std::num::NonZeroUsize;
use std::sync::{Arc, Mutex, PoisonError};

use alloy_consensus::transaction::{Recovered, Transaction};
use alloy_consensus::{Header, TxEnvelope, Typed2718};
use alloy_eips::eip2718::{Decodable2718, Eip2718Error, Encodable2718};
use alloy_evm::EvmEnv;
use alloy_primitives::{Address, B256, Signature, TxKind, U256, keccak256};
use baton_messages::types::Tx;
use revm::context::result::InvalidTransaction;
use revm::handler::validation::validate_initial_tx_gas;
use secp256k1::ecdsa::{RecoverableSignature, RecoveryId};
use secp256k1::{Message, SECP256K1};

use crate::chain::Chain;
use crate::envelope::Envelope;
use crate::ev_tx;
use crate::fees::floor;
use crate::machine::Runnable;

/// A transaction with its recovered sender.
pub type Sent = Recovered<Envelope>;

/// Maximum size of a transaction submitted by a user.
pub const MAX_TX_BYTES: usize = 128 * 1024;

/// Capacity of the sender cache, in transactions.
const SENDER_CACHE_SIZE: NonZeroUsize = NonZeroUsize::new(1 << 17).expect("not zero");

/// Reason for rejecting or skipping a transaction.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The transaction cannot be decoded.
    #[error("{0}")]
    Malformed(String),
    /// The transaction type is unknown or unsupported, such as a blob transaction.
    #[error("transaction type not supported: tx type {0} not supported by this pool")]
    Type(u8),
    /// The transaction exceeds the pool's size limit.
    #[error("oversized data: transaction size {size}, limit {limit}")]
    Oversized { size: usize, limit: usize },
    /// The signature is invalid or made for a different chain id.
    #[error("invalid sender: {0}")]
    Sender(String),
    /// The signature has no chain id, so it could be replayed on any chain.
    #[error("only replay-protected (EIP-155) transactions allowed over RPC")]
    Unprotected,
    /// The gas limit exceeds the block gas limit.
    #[error("exceeds block gas limit")]
    BlockGas,
    /// The gas limit exceeds the cap per transaction.
    #[error("transaction gas limit too high (cap: {cap}, tx: {gas})")]
    GasCap { cap: u64, gas: u64 },
    /// The gas limit is below the intrinsic gas.
    #[error("intrinsic gas too low: have {have}, want {want}")]
    IntrinsicGas {
        /// The transaction's gas limit.
        have: u64,
        /// The required minimum.
        want: u64,
    },
    /// The gas limit is below the floor cost of the data: that of EIP-7623, or the chain's own.
    #[error("insufficient gas for floor data gas cost: have {have}, want {want}")]
    FloorGas {
        /// The transaction's gas limit.
        have: u64,
        /// The required minimum.
        want: u64,
    },
    /// The priority fee exceeds the maximum fee.
    #[error("max priority fee per gas higher than max fee per gas")]
    TipAboveFee,
    /// The maximum fee is below the base fee of the next block.
    #[error(
        "max fee per gas less than block base fee: address {sender}, maxFeePerGas: {fee}, baseFee: {base}"
    )]
    FeeTooLow {
        sender: Address,
        /// The transaction's maximum fee per gas.
        fee: u128,
        /// The base fee.
        base: u64,
    },
    /// The init code of a contract creation is too long.
    #[error("max initcode size exceeded: code size {size} limit {limit}")]
    InitCode { size: usize, limit: usize },
    /// The nonce is `u64::MAX` and cannot be incremented.
    #[error("nonce has max value")]
    NonceMax,
    /// An EIP-7702 transaction has an empty authorisation list.
    #[error("EIP-7702 transaction with empty auth list")]
    NoAuthorizations,
    /// The nonce has already been used.
    #[error("nonce too low: next nonce {next}, tx nonce {nonce}")]
    NonceTooLow {
        /// The sender's next nonce.
        next: u64,
        nonce: u64,
    },
    /// An earlier nonce is missing.
    #[error("nonce too high: tx nonce {nonce}, gapped nonce {next}")]
    NonceGap {
        /// The first missing nonce.
        next: u64,
        nonce: u64,
    },
    /// The sender's balance does not cover the transaction.
    #[error("insufficient funds for gas * price + value: balance {balance}, tx cost {cost}, overshot {over}")]
    Funds {
        balance: U256,
        /// Maximum cost of the transaction.
        cost: U256,
        /// The shortfall.
        over: U256,
    },
    /// The sender's balance does not cover both this transaction and its other pending ones.
    #[error(
        "insufficient funds for gas * price + value: balance {balance}, queued cost {queued}, tx cost {cost}, overshot {over}"
    )]
    QueuedFunds {
        balance: U256,
        /// Maximum cost of the sender's other pending transactions.
        queued: U256,
        /// Maximum cost of this transaction.
        cost: U256,
        /// The shortfall.
        over: U256,
    },
    /// The sender is a contract.
    #[error("sender not an eoa: address {sender}, codehash: {code}")]
    Contract { sender: Address, code: B256 },
    /// The transaction is already in the pool.
    #[error("already known")]
    Known,
    /// The fee increase is too small to replace a pending transaction with the same nonce.
    #[error("replacement transaction underpriced")]
    ReplacementUnderpriced,
    /// The tip is below this node's minimum.
    #[error("transaction gas price below minimum: gas tip cap {tip}, minimum needed {min}")]
    TipTooLow { tip: u128, min: u128 },
    /// The sender already has the given maximum number of pending transactions.
    #[error("txpool is full: a sender may have {0} pending transactions")]
    SenderLimit(usize),
    /// The pool has no room for the transaction.
    #[error("txpool is full")]
    Full,
    /// This node cannot accept transactions at the moment, but another one might.
    #[error("{0}")]
    Unavailable(String),
    /// The transaction emitted a malformed deposit event (EIP-6110).
    #[error("the deposit contract's event has an invalid layout")]
    Deposit,
    /// The transaction's cost is too large to compute.
    #[error("insufficient funds for gas * price + value: the cost overflows")]
    CostOverflow,
    /// A transaction of type `0x76` has no calls. This and the next two messages are ev-reth's.
    #[error("evnode transaction must include at least one call")]
    NoCalls,
    /// A transaction of type `0x76` creates a contract after its first call.
    #[error("only the first call may be CREATE")]
    LateCreation,
    /// The sponsor's signature of a transaction of type `0x76` is invalid.
    #[error("invalid sponsor signature")]
    Sponsor,
    /// The sponsor's balance does not cover the gas of this transaction and of its other pending ones.
    #[error(
        "insufficient funds for gas * price + value: sponsor {sponsor}, balance {balance}, queued cost {queued}, tx cost {cost}"
    )]
    SponsorFunds {
        sponsor: Address,
        balance: U256,
        /// Maximum cost of the other pending transactions that the sponsor pays for.
        queued: U256,
        /// Maximum cost of this transaction's gas.
        cost: U256,
    },
    /// The transaction creates a contract, but its sender is not on the chain's list of deployers.
    #[error("contract deployment not allowed: address {0} is not on the chain's deploy allow-list")]
    Deployer(Address),
    /// Any other validation error reported by the EVM.
    #[error("{0}")]
    Other(String),
}

impl Refusal {
    /// Returns the refusal of a signature from which no sender can be recovered.
    pub(crate) fn bad_signature() -> Self {
        Self::Sender("invalid transaction v, r, s values".to_owned())
    }
}

/// A refusal that an earlier submission of the same transaction can cause.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub(crate) enum Duplicate {
    Pending,
    NonceUsed,
}

impl Duplicate {
    /// Decodes the refusal of another member or of an Ethereum client. Both send only geth's text.
    pub(crate) fn decode(refusal: &str) -> Option<Self> {
        match refusal {
            "already known" => Some(Self::Pending),
            _ => refusal.starts_with("nonce too low").then_some(Self::NonceUsed),
        }
    }
}

/// Decodes a transaction of one of Ethereum's types from its EIP-2718 encoding.
///
/// # Errors
///
/// Returns an error if the encoding is malformed or the transaction type is unsupported.
pub fn decode(raw: &[u8]) -> Result<TxEnvelope, Refusal> {
    if raw.is_empty() {
        return Err(Refusal::Malformed("typed transaction too short".to_owned()));
    }
    let tx = TxEnvelope::decode_2718_exact(raw).map_err(|error| match error {
        Eip2718Error::UnexpectedType(kind) => Refusal::Type(kind),
        error => Refusal::Malformed(format!("rlp: {error}")),
    })?;
    if tx.is_eip4844() {
        return Err(Refusal::Type(tx.ty()));
    }
    // Accept only the canonical encoding, because the transaction hash is computed from it.
    if tx.encode_2718_len() != raw.len() {
        return Err(Refusal::Malformed("rlp: non-canonical encoding".to_owned()));
    }
    Ok(tx)
}

/// Minimum number of signatures per thread. For fewer signatures, starting a thread takes longer than
/// recovering the senders.
const MIN_TXS_PER_THREAD: usize = 32;

/// The rules by which a chain accepts transactions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rules {
    Ethereum,
    /// Ethereum's rules, plus type `0x76`, and with a limit of init code that only the client knows.
    EvReth,
    /// The embedded EVM with `config.evolve`, which executes type `0x76` itself.
    Extended,
}

/// Cache of recovered senders, shared by block execution, `FilterTxs` and the JSON-RPC server.
#[derive(Clone, Debug)]
pub struct Senders {
    known: Arc<Mutex<lru::LruCache<B256, Address>>>,
    threads: usize,
    rules: Rules,
}

impl Default for Senders {
    fn default() -> Self {
        Self {
            known: Arc::new(Mutex::new(lru::LruCache::new(SENDER_CACHE_SIZE))),
            threads: 1,
            rules: Rules::Ethereum,
        }
    }
}

impl Senders {
    /// Sets the number of threads that recover senders, and that an engine with this cache uses for hashing. With one,
    /// all work stays on the calling thread, as the simulation requires.
    #[must_use]
    pub const fn on_threads(mut self, threads: usize) -> Self {
        self.threads = threads;
        self
    }

    pub(crate) const fn threads(&self) -> usize {
        self.threads
    }

    /// Sets the rules by which `admission` reads and checks transactions. The default is Ethereum's.
    #[must_use]
    pub const fn with_rules(mut self, rules: Rules) -> Self {
        self.rules = rules;
        self
    }

    #[must_use]
    pub const fn rules(&self) -> Rules {
        self.rules
    }

    /// Returns the sender of a transaction, recovering it on a cache miss.
    ///
    /// # Errors
    ///
    /// Returns an error if the signature is invalid.
    pub fn of(&self, tx: &TxEnvelope) -> Result<Address, Refusal> {
        let hash = *tx.tx_hash();
        if let Some(known) = self.known.lock().unwrap_or_else(PoisonError::into_inner).get(&hash) {
            return Ok(*known);
        }
        let sender = recover(tx)?;
        self.known.lock().unwrap_or_else(PoisonError::into_inner).put(hash, sender);
        Ok(sender)
    }

    /// Decodes a transaction and recovers its sender.
    ///
    /// # Errors
    ///
    /// Returns an error if the transaction cannot be decoded or its signature is invalid.
    pub fn read(&self, raw: &[u8]) -> Result<Sent, Refusal> {
        let tx = decode(raw)?;
        let sender = self.of(&tx)?;
        Ok(Recovered::new_unchecked(Envelope::Ethereum(tx), sender))
    }

    /// Calls `read` on each transaction, in parallel, and returns the results in input order.
    #[must_use]
    pub fn read_all(&self, txs: &[&Tx]) -> Vec<Result<Sent, Refusal>> {
        let read = |txs: &[&Tx]| txs.iter().map(|tx| self.read(&tx.0)).collect::<Vec<_>>();
        let share = txs.len().div_ceil(self.threads.max(1)).max(MIN_TXS_PER_THREAD);
        crate::workers::each(txs.chunks(share), read).into_iter().flatten().collect()
    }
}

pub(crate) fn recover(tx: &TxEnvelope) -> Result<Address, Refusal> {
    signer(tx.signature(), tx.signature_hash()).ok_or_else(Refusal::bad_signature)
}

/// Recovers the address that signed `hash`. Returns `None` if the signature is invalid.
pub(crate) fn signer(signature: &Signature, hash: B256) -> Option<Address> {
    // EIP-2 allows only signatures with a low `s` value.
    if signature.normalize_s().is_some() {
        return None;
    }
    let id = if signature.v() { RecoveryId::One } else { RecoveryId::Zero };
    let signature = RecoverableSignature::from_compact(&signature.as_bytes()[..64], id).ok()?;
    let key = SECP256K1.recover_ecdsa(Message::from_digest(hash.0), &signature).ok()?;
    Some(Address::from_slice(&keccak256(&key.serialize_uncompressed()[1..])[12..]))
}

/// Returns the maximum cost of a transaction to its sender, or `None` on overflow.
#[must_use]
pub fn cost(tx: &Envelope) -> Option<U256> {
    U256::from(tx.max_fee_per_gas()).checked_mul(U256::from(tx.gas_limit()))?.checked_add(tx.value())
}

/// Runs the stateless checks for including a transaction in the block after `head`.
///
/// The transaction's fee is not compared with the base fee. The base fee can fall, so a fee that is too low
/// now may be enough later.
///
/// # Errors
///
/// Returns an error for the first check that fails.
pub fn check(chain: &Chain, head: &Header, tx: &Sent) -> Result<(), Refusal> {
    check_in(chain, head, tx, &chain.next(head, head.timestamp))
}

/// Like `check`, but accepts init code of any size, for chains that set their own limit.
///
/// # Errors
///
/// Returns an error for the first check that fails.
pub fn check_without_code_limit(chain: &Chain, head: &Header, tx: &Sent) -> Result<(), Refusal> {
    let mut env = chain.next(head, head.timestamp);
    env.cfg_env.limit_contract_initcode_size = Some(usize::MAX);
    check_in(chain, head, tx, &env)
}

fn check_in(chain: &Chain, head: &Header, tx: &Sent, env: &EvmEnv) -> Result<(), Refusal> {
    let (spec, cap) = (env.cfg_env.spec, revm::context::Cfg::tx_gas_limit_cap(&env.cfg_env));
    let (number, batch) = (head.number + 1, tx.batch());
    let extensions = chain.extensions_at(number);
    if let Some(batch) = batch {
        extensions.ok_or(Refusal::Type(ev_tx::TYPE))?;
        batch.signed().tx.check_calls()?;
    }
    check_chain_id(chain, tx.inner())?;
    if tx.is_create() && extensions.is_some_and(|extensions| !extensions.may_deploy(tx.signer(), number)) {
        return Err(Refusal::Deployer(tx.signer()));
    }
    if tx.is_eip7702() {
        if !spec.is_enabled_in(revm::primitives::hardfork::SpecId::PRAGUE) {
            return Err(Refusal::Type(tx.ty()));
        }
        if tx.authorization_list().is_none_or(<[_]>::is_empty) {
            return Err(Refusal::NoAuthorizations);
        }
    }
    let limit = revm::context::Cfg::max_initcode_size(&env.cfg_env);
    if tx.kind() == TxKind::Create && tx.input().len() > limit {
        return Err(Refusal::InitCode { size: tx.input().len(), limit });
    }
    check_bounds(env, tx.inner())?;
    let (as_run, have) = (Runnable::of(tx).env, tx.gas_limit());
    let want = floor::gas(&env.cfg_env, &as_run, batch.map(Arc::as_ref));
    if have < want {
        return Err(Refusal::FloorGas { have, want });
    }
    if let Some(batch) = batch {
        return batch.signed().tx.check_gas(spec);
    }
    match validate_initial_tx_gas(&as_run, spec, false, false, cap, None) {
        Ok(_) => Ok(()),
        Err(InvalidTransaction::CallGasCostMoreThanGasLimit { initial_gas: want, gas_limit: have }) => {
            Err(Refusal::IntrinsicGas { have, want })
        }
        Err(InvalidTransaction::GasFloorMoreThanGasLimit { gas_floor: want, gas_limit: have }) => {
            Err(Refusal::FloorGas { have, want })
        }
        Err(other) => Err(Refusal::Other(other.to_string())),
    }
}

/// Checks that a transaction is signed for this chain, or for every chain.
pub(crate) fn check_chain_id(chain: &Chain, tx: &impl Transaction) -> Result<(), Refusal> {
    let want = chain.id();
    match tx.chain_id().filter(|id| *id != want) {
        Some(id) => Err(Refusal::Sender(format!("invalid chain id for signer: have {id} want {want}"))),
        None => Ok(()),
    }
}

/// Checks the upper bounds of a transaction's gas limit, tip and nonce.
pub(crate) fn check_bounds(env: &EvmEnv, tx: &impl Transaction) -> Result<(), Refusal> {
    let cap = revm::context::Cfg::tx_gas_limit_cap(&env.cfg_env);
    if tx.gas_limit() > cap {
        return Err(Refusal::GasCap { cap, gas: tx.gas_limit() });
    }
    if tx.gas_limit() > env.block_env.gas_limit {
        return Err(Refusal::BlockGas);
    }
    if tx.max_priority_fee_per_gas().is_some_and(|tip| tip > tx.max_fee_per_gas()) {
        return Err(Refusal::TipAboveFee);
    }
    if tx.nonce() == u64::MAX {
        return Err(Refusal::NonceMax);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::dev::Key;

    #[test]
    fn duplicates_are_recognised_in_sent_refusals() {
        let refusals = [Refusal::Known, Refusal::NonceTooLow { next: 1, nonce: 0 }, Refusal::Full];
        let decoded = refusals.map(|refusal| Duplicate::decode(&refusal.to_string()));
        assert_eq!(decoded, [Some(Duplicate::Pending), Some(Duplicate::NonceUsed), None]);
    }

    #[test]
    fn senders_are_the_same_on_any_number_of_threads() {
        let sent = |nonce: u64| Key::of(nonce % 7).transfer(1, nonce, Address::ZERO, U256::ONE, 1);
        let mut txs: Vec<Tx> = (0..300).map(|nonce| Tx(sent(nonce).0)).collect();
        txs[150] = Tx(bytes::Bytes::from_static(b"no transaction"));
        let txs: Vec<&Tx> = txs.iter().collect();
        let alone = Senders::default().read_all(&txs);
        assert!(alone[150].is_err());
        for threads in [2, 3, 64] {
            assert_eq!(Senders::default().on_threads(threads).read_all(&txs), alone);
        }
    }
}
