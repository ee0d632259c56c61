//! Publicly known keys and transaction signing for devnets, tests and benchmarks.

pub mod blocks;
pub mod evnode;
pub mod slowest;

use alloy_consensus::{SignableTransaction, TxEip1559, TxEnvelope};
use alloy_eips::eip2718::Encodable2718;
use alloy_primitives::{Address, B256, Bytes, Signature, TxKind, U256, b256, keccak256};
use secp256k1::ecdsa::{RecoverableSignature, RecoveryId};
use secp256k1::{Message, SecretKey};

/// Private key of the first default account of Ethereum development tools.
pub const FIRST_KEY: B256 = b256!("0xac0974bec39a17e36ba4a6b4d238ff944bacb478cbed5efcae784d7bf4f2ff80");

/// A private key.
#[derive(Clone, Debug)]
pub struct Key(SecretKey);

impl Key {
    /// Creates a key from raw bytes. Returns `None` if they are not a valid secp256k1 key.
    #[must_use]
    pub fn new(bytes: B256) -> Option<Self> {
        SecretKey::from_secret_bytes(bytes.0).ok().map(Self)
    }

    /// Derives a deterministic key from `number`, for tests that need many accounts.
    ///
    /// # Panics
    ///
    /// Panics if the hash of `number` is not a valid key, which is practically impossible.
    #[must_use]
    pub fn of(number: u64) -> Self {
        Self::new(keccak256(number.to_be_bytes())).expect("a hash is a key")
    }

    /// Returns the address of this key.
    #[must_use]
    pub fn address(&self) -> Address {
        let public = self.0.public_key().serialize_uncompressed();
        Address::from_slice(&keccak256(&public[1..])[12..])
    }

    #[must_use]
    pub fn sign_hash(&self, hash: B256) -> Signature {
        let message = Message::from_digest(hash.0);
        let (id, bytes) = RecoverableSignature::sign_ecdsa_recoverable(message, &self.0).serialize_compact();
        Signature::from_bytes_and_parity(&bytes, id == RecoveryId::One)
    }

    /// Signs a transaction.
    #[must_use]
    pub fn sign<T>(&self, tx: T) -> TxEnvelope
    where
        T: SignableTransaction<Signature>,
        TxEnvelope: From<alloy_consensus::Signed<T>>,
    {
        let signature = self.sign_hash(tx.signature_hash());
        tx.into_signed(signature).into()
    }

    /// Returns a signed EIP-1559 transfer in its EIP-2718 encoding.
    #[must_use]
    pub fn transfer(&self, chain_id: u64, nonce: u64, to: Address, value: U256, max_fee: u128) -> Bytes {
        let tx = TxEip1559 {
            chain_id,
            nonce,
            gas_limit: 21_000,
            max_fee_per_gas: max_fee,
            max_priority_fee_per_gas: max_fee.min(1_000_000),
            to: TxKind::Call(to),
            value,
            ..TxEip1559::default()
        };
        self.raw(tx)
    }

    /// Signs a transaction and returns its EIP-2718 encoding.
    #[must_use]
    pub fn raw<T>(&self, tx: T) -> Bytes
    where
        T: SignableTransaction<Signature>,
        TxEnvelope: From<alloy_consensus::Signed<T>>,
    {
        self.sign(tx).encoded_2718().into()
    }
}
