//! Measures the *floor*: one signature recovery plus revm on state in memory.
//!
//! The floor excludes decoding, transaction hashes, receipts and the state root.

use alloy_consensus::{Transaction, TxEnvelope};
use alloy_primitives::Address;
use revm::ExecuteCommitEvm;
use revm::context::TxEnv;
use secp256k1::Message;
use secp256k1::ecdsa::{RecoverableSignature, RecoveryId};

use crate::genesis::{self, Genesis};
use crate::threads::own_micros;
use crate::txs::Sender;

/// Maximum number of timed recoveries. Their cost does not depend on the state.
const RECOVERIES: usize = 5_000;

/// CPU time per transaction, in µs.
pub struct Floor {
    pub recovery: f64,
    pub execution: f64,
}

impl Floor {
    pub fn measure(genesis: &Genesis, senders: &[Sender]) -> Self {
        let txs = || senders.iter().flat_map(|sender| sender.txs.iter().map(|tx| (sender.address, tx)));
        let signed = txs().take(RECOVERIES).map(|(from, tx)| (from, tx.signature_hash(), tx.signature()));
        let recovery = mean_micros(signed.collect(), |(from, hash, signature)| {
            let id = if signature.v() { RecoveryId::One } else { RecoveryId::Zero };
            let key = RecoverableSignature::from_compact(&signature.as_bytes()[..64], id)
                .and_then(|signature| signature.recover_ecdsa(Message::from_digest(hash.0)))
                .expect("the signature is valid");
            assert_eq!(Address::from_raw_public_key(&key.serialize_uncompressed()[1..]), from);
        });
        let mut evm = genesis::evm(genesis.state.clone());
        let execution = mean_micros(txs().map(|(from, tx)| environment(from, tx)).collect(), |tx| {
            assert!(evm.transact_commit(tx).expect("the transaction is valid").is_success());
        });
        Self { recovery, execution }
    }

    pub fn total(&self) -> f64 {
        self.recovery + self.execution
    }
}

fn mean_micros<T>(inputs: Vec<T>, step: impl FnMut(T)) -> f64 {
    let (count, before) = (inputs.len(), own_micros());
    inputs.into_iter().for_each(step);
    (own_micros() - before) / count as f64
}

fn environment(caller: Address, tx: &TxEnvelope) -> TxEnv {
    TxEnv {
        tx_type: tx.tx_type().into(),
        caller,
        chain_id: tx.chain_id(),
        nonce: tx.nonce(),
        gas_limit: tx.gas_limit(),
        gas_price: tx.max_fee_per_gas(),
        gas_priority_fee: tx.max_priority_fee_per_gas(),
        kind: tx.kind(),
        value: tx.value(),
        data: tx.input().clone(),
        ..TxEnv::default()
    }
}
