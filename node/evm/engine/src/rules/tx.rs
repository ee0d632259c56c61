//! Transaction decoding, signatures, and the reasons for refusing a transaction.
//!
//! Error messages use geth's wording, because wallets and libraries match on it.

use alloy_consensus::{TxEnvelope, Typed2718};
use alloy_eips::eip2718::{Decodable2718, Eip2718Error, Encodable2718};
use alloy_primitives::{Address, B256, Signature, U256, keccak256};
use revm::context::{Cfg, CfgEnv};
use secp256k1::Message;
use secp256k1::ecdsa::{RecoverableSignature, RecoveryId};

/// Maximum size of a transaction submitted by a user.
pub(crate) const MAX_TX_BYTES: usize = 128 * 1024;

/// Returns the highest gas limit of a transaction. With EIP-8037, gas above Osaka's cap pays for new state.
#[must_use]
pub fn max_gas_limit(cfg: &CfgEnv) -> u64 {
    if cfg.enable_amsterdam_eip8037 { u32::MAX.into() } else { cfg.tx_gas_limit_cap() }
}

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
pub enum Duplicate {
    Pending,
    NonceUsed,
}

impl Duplicate {
    /// geth's texts for the variants, in order.
    pub const PHRASES: [&str; 2] = ["already known", "nonce too low"];

    /// Decodes the refusal of another member or of an Ethereum client. Both send only geth's text.
    pub fn decode(refusal: &str) -> Option<Self> {
        let [pending, nonce_used] = Self::PHRASES;
        if refusal == pending {
            return Some(Self::Pending);
        }
        refusal.starts_with(nonce_used).then_some(Self::NonceUsed)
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

/// The rules by which a chain accepts transactions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rules {
    Ethereum,
    /// Ethereum's rules, plus type `0x76`, and with a limit of init code that only the client knows.
    EvReth,
    /// The embedded EVM with `config.evolve`, which executes type `0x76` itself.
    Extended,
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
    let key = signature.recover_ecdsa(Message::from_digest(hash.0)).ok()?;
    Some(Address::from_slice(&keccak256(&key.serialize_uncompressed()[1..])[12..]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn duplicates_are_recognised_in_sent_refusals() {
        let refusals = [Refusal::Known, Refusal::NonceTooLow { next: 1, nonce: 0 }, Refusal::Full];
        let decoded = refusals.map(|refusal| Duplicate::decode(&refusal.to_string()));
        assert_eq!(decoded, [Some(Duplicate::Pending), Some(Duplicate::NonceUsed), None]);
    }
}
