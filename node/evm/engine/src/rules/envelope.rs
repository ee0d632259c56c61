//! A transaction of any type that the embedded EVM executes: one of Ethereum's, or ev-reth's type `0x76`.

mod json;

use std::sync::{Arc, OnceLock};

use alloy_consensus::transaction::Recovered;
use alloy_consensus::{Transaction, TransactionEnvelope, TxEip1559, TxEnvelope};
use alloy_eips::Typed2718;
use alloy_eips::eip2718::Encodable2718;
use alloy_eips::eip2930::AccessList;
use alloy_eips::eip7702::SignedAuthorization;
use alloy_primitives::{Address, B256, Bytes, TxKind, U256, keccak256};
use alloy_rlp::{BufMut, Encodable};

use super::ev_tx::{self, Call, SignedEvTx};
use super::tx::{self, Refusal};

/// A signed transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(clippy::large_enum_variant, reason = "the large variant is the common one")]
pub enum Envelope {
    Ethereum(TxEnvelope),
    Batch(Arc<Batch>),
}

/// A transaction of type `0x76` whose sender is known.
#[derive(Debug)]
pub struct Batch {
    signed: SignedEvTx,
    sender: Address,
    /// The canonical encoding.
    encoded: Bytes,
    hash: B256,
    terms: TxEip1559,
    /// Recovered on demand, because most readers of stored blocks do not need it.
    sponsor: OnceLock<Result<Option<Address>, Refusal>>,
}

impl Batch {
    /// Wraps a transaction. `sender` must have signed it.
    #[must_use]
    pub fn new(signed: SignedEvTx, sender: Address) -> Arc<Self> {
        let (encoded, terms) = (signed.encoded(), signed.tx.terms());
        Arc::new(Self { hash: keccak256(&encoded), signed, sender, encoded, terms, sponsor: OnceLock::new() })
    }

    #[must_use]
    pub const fn signed(&self) -> &SignedEvTx {
        &self.signed
    }

    #[must_use]
    pub fn calls(&self) -> &[Call] {
        &self.signed.tx.calls
    }

    /// Returns the transaction's [terms](ev_tx::EvTx::terms).
    #[must_use]
    pub(crate) const fn terms(&self) -> &TxEip1559 {
        &self.terms
    }

    /// Returns the account that has signed to pay the gas, if any.
    ///
    /// # Errors
    ///
    /// Returns an error if the sponsor's signature is invalid.
    pub fn sponsor(&self) -> Result<Option<Address>, Refusal> {
        self.sponsor.get_or_init(|| self.signed.sponsor(self.sender)).clone()
    }

    /// Returns the transaction with its sender.
    #[must_use]
    pub(crate) fn into_sent(self: Arc<Self>) -> Sent {
        let sender = self.sender;
        Recovered::new_unchecked(Envelope::Batch(self), sender)
    }
}

impl PartialEq for Batch {
    fn eq(&self, other: &Self) -> bool {
        self.hash == other.hash
    }
}

impl Eq for Batch {}

/// Decodes a transaction that a block has executed. Its sender is recovered, unless the caller knows it.
///
/// # Errors
///
/// Returns an error if the transaction is malformed, or its sender cannot be recovered.
pub fn executed(raw: &[u8], sender: Option<Address>) -> Result<Sent, Refusal> {
    if ev_tx::is_ev_tx(raw) {
        let signed = SignedEvTx::decode(raw)?;
        let sender = sender.map_or_else(|| signed.sender(), Ok)?;
        return Ok(Batch::new(signed, sender).into_sent());
    }
    let tx = tx::decode(raw)?;
    let sender = sender.map_or_else(|| tx::recover(&tx), Ok)?;
    Ok(Recovered::new_unchecked(Envelope::Ethereum(tx), sender))
}

impl Envelope {
    #[must_use]
    pub fn tx_hash(&self) -> &B256 {
        match self {
            Self::Ethereum(tx) => tx.tx_hash(),
            Self::Batch(batch) => &batch.hash,
        }
    }

    /// Returns the transaction, if it has type `0x76`.
    #[must_use]
    pub const fn batch(&self) -> Option<&Arc<Batch>> {
        match self {
            Self::Ethereum(_) => None,
            Self::Batch(batch) => Some(batch),
        }
    }

    /// Returns the value that clients see beside `to`, whereas `value` is the total that the sender must hold.
    ///
    /// It is zero for several calls. Traces show those as internal calls, which deposit scanners add to this value.
    pub fn recipient_value(&self) -> U256 {
        if self.batch().is_some_and(|batch| batch.calls().len() > 1) { U256::ZERO } else { self.value() }
    }

    /// Returns the sponsor of a transaction of type `0x76`, if it has a valid one.
    #[must_use]
    pub fn fee_payer(&self) -> Option<Address> {
        self.batch()?.sponsor().ok()?
    }
}

/// Implements methods of `Transaction`. A batch answers with its terms.
macro_rules! by_terms {
    ($(fn $name:ident($($argument:ident: $kind:ty)?) -> $output:ty;)*) => {$(
        fn $name(&self $(, $argument: $kind)?) -> $output {
            match self {
                Self::Ethereum(tx) => Transaction::$name(tx $(, $argument)?),
                Self::Batch(batch) => Transaction::$name(&batch.terms $(, $argument)?),
            }
        }
    )*};
}

impl Transaction for Envelope {
    by_terms! {
        fn chain_id() -> Option<u64>;
        fn nonce() -> u64;
        fn gas_limit() -> u64;
        fn gas_price() -> Option<u128>;
        fn max_fee_per_gas() -> u128;
        fn max_priority_fee_per_gas() -> Option<u128>;
        fn max_fee_per_blob_gas() -> Option<u128>;
        fn priority_fee_or_price() -> u128;
        fn effective_gas_price(base_fee: Option<u64>) -> u128;
        fn is_dynamic_fee() -> bool;
        fn kind() -> TxKind;
        fn is_create() -> bool;
        fn value() -> U256;
        fn input() -> &Bytes;
        fn access_list() -> Option<&AccessList>;
        fn blob_versioned_hashes() -> Option<&[B256]>;
        fn authorization_list() -> Option<&[SignedAuthorization]>;
    }
}

/// An EIP-2718 transaction type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TxType(pub u8);

impl Typed2718 for TxType {
    fn ty(&self) -> u8 {
        self.0
    }
}

impl TransactionEnvelope for Envelope {
    type TxType = TxType;

    fn tx_type(&self) -> TxType {
        TxType(self.ty())
    }
}

impl Typed2718 for Envelope {
    fn ty(&self) -> u8 {
        match self {
            Self::Ethereum(tx) => tx.ty(),
            Self::Batch(_) => ev_tx::TYPE,
        }
    }
}

impl Encodable2718 for Envelope {
    fn encode_2718_len(&self) -> usize {
        match self {
            Self::Ethereum(tx) => tx.encode_2718_len(),
            Self::Batch(batch) => batch.encoded.len(),
        }
    }

    fn encode_2718(&self, out: &mut dyn BufMut) {
        match self {
            Self::Ethereum(tx) => tx.encode_2718(out),
            Self::Batch(batch) => out.put_slice(&batch.encoded),
        }
    }

    fn trie_hash(&self) -> B256 {
        *self.tx_hash()
    }
}

/// The encoding within a block's body.
impl Encodable for Envelope {
    fn encode(&self, out: &mut dyn BufMut) {
        self.network_encode(out);
    }

    fn length(&self) -> usize {
        self.network_len()
    }
}

/// A transaction with its recovered sender.
pub type Sent = Recovered<Envelope>;

/// Returns the maximum cost of a transaction to its sender, or `None` on overflow.
#[must_use]
pub fn cost(tx: &Envelope) -> Option<U256> {
    U256::from(tx.max_fee_per_gas()).checked_mul(U256::from(tx.gas_limit()))?.checked_add(tx.value())
}
