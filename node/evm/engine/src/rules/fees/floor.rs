//! The gas floor, with which a transaction pays for its bytes.

use revm::context::{CfgEnv, TxEnv};
use revm::context_interface::cfg::GasId;

use crate::rules::envelope::Batch;

/// The entry of `revm`'s gas table that holds the price of a byte. `revm` numbers its own entries from the low end.
/// The table is part of the environment, so every EVM of a block gets the price.
const PRICE: GasId = GasId::new(u8::MAX);

/// The gas of a transfer, which pays for the fields that every transaction has.
const ENVELOPE_GAS: u64 = 21_000;

/// Upper bounds of encoded sizes, in bytes. Unlike the sizes themselves, they are known before a transaction is signed.
const ADDRESS_BYTES: usize = 29;
const STORAGE_KEY_BYTES: usize = 33;
const AUTHORIZATION_BYTES: usize = 133;
const CALL_BYTES: usize = 64;
const SPONSOR_BYTES: usize = 67;

pub(crate) fn set_price(cfg: &mut CfgEnv, gas_per_byte: u64) {
    cfg.gas_params.override_gas([(PRICE, gas_per_byte)]);
}

/// Returns the price of a byte, in gas.
pub fn price(cfg: &CfgEnv) -> u64 {
    cfg.gas_params.get(PRICE)
}

/// Returns the least gas that a transaction uses, or zero if bytes have no price.
pub(crate) fn gas(cfg: &CfgEnv, tx: &TxEnv, batch: Option<&Batch>) -> u64 {
    match price(cfg) {
        0 => 0,
        price => price.saturating_mul(data_bytes(tx, batch) as u64).saturating_add(ENVELOPE_GAS),
    }
}

fn data_bytes(tx: &TxEnv, batch: Option<&Batch>) -> usize {
    let accessed =
        tx.access_list.iter().map(|item| ADDRESS_BYTES + STORAGE_KEY_BYTES * item.storage_keys.len());
    // `tx` has the first call of a batch.
    let later_calls = batch.into_iter().flat_map(|batch| batch.calls().iter().skip(1));
    let has_sponsor = batch.is_some_and(|batch| batch.signed().sponsor_signature.is_some());
    tx.data.len()
        + accessed.sum::<usize>()
        + AUTHORIZATION_BYTES * tx.authorization_list.len()
        + later_calls.map(|call| CALL_BYTES + call.input.len()).sum::<usize>()
        + SPONSOR_BYTES * usize::from(has_sponsor)
}

#[cfg(test)]
mod tests {
    use alloy_consensus::TxEip7702;
    use alloy_eips::eip2930::AccessListItem;
    use alloy_eips::eip7702::{Authorization, SignedAuthorization};
    use alloy_primitives::{Address, B256, Bytes, TxKind, U256};
    use baton_messages::types::Tx;
    use revm::primitives::hardfork::SpecId;

    use super::*;
    use crate::dev::Key;
    use crate::rules::ev_tx::{Call, EvTx, SignedEvTx};
    use crate::rules::fees::DEFAULT_GAS_PER_BYTE;
    use crate::rules::runnable::Runnable;
    use crate::rules::senders::Senders;

    fn assert_covered(raw: Bytes, tx: &Runnable) {
        let mut cfg = CfgEnv::new_with_spec(SpecId::OSAKA);
        set_price(&mut cfg, DEFAULT_GAS_PER_BYTE);
        let (floor, bytes) = (gas(&cfg, tx, tx.batch.as_deref()), Tx(raw.0).encoded_len() as u64);
        assert!(floor >= DEFAULT_GAS_PER_BYTE * bytes, "{floor} gas for {bytes} bytes");
    }

    #[test]
    fn revm_does_not_use_the_entry_of_the_price() {
        for spec in [SpecId::CANCUN, SpecId::PRAGUE, SpecId::OSAKA, SpecId::AMSTERDAM] {
            assert_eq!(price(&CfgEnv::new_with_spec(spec)), 0);
        }
    }

    #[test]
    fn the_floor_covers_the_largest_encoding_of_every_field() {
        let (key, address, most) = (Key::of(0), Address::repeat_byte(1), U256::MAX);
        let authorization = Authorization { chain_id: most, address, nonce: u64::MAX };
        let authorization = SignedAuthorization::new_unchecked(authorization, u8::MAX, most, most);
        for (count, keys, data) in [(0, 0, 0), (1, 1, 70_000), (300, 0, 0), (100, 9, 300)] {
            let item = AccessListItem { address, storage_keys: vec![B256::ZERO; keys] };
            let tx = TxEip7702 {
                chain_id: u64::MAX,
                nonce: u64::MAX,
                gas_limit: u64::MAX,
                max_fee_per_gas: u128::MAX,
                max_priority_fee_per_gas: u128::MAX,
                to: address,
                value: most,
                access_list: vec![item; count].into(),
                authorization_list: vec![authorization.clone(); count],
                input: vec![0; data].into(),
            };
            let raw = key.raw(tx.clone());
            assert_covered(raw.clone(), &Runnable::of(&Senders::default().read(&raw).unwrap()));

            let TxEip7702 { chain_id, nonce, gas_limit, max_fee_per_gas, access_list, input, .. } = tx;
            let calls = vec![Call { to: TxKind::Call(address), value: most, input }; count + 1];
            let max_priority_fee_per_gas = max_fee_per_gas;
            let tx = EvTx {
                chain_id,
                nonce,
                max_priority_fee_per_gas,
                max_fee_per_gas,
                gas_limit,
                calls,
                access_list,
            };
            let signature = key.sign_hash(B256::ZERO);
            let batch = SignedEvTx { tx, signature, sponsor_signature: Some(signature) };
            assert_covered(batch.encoded(), &Runnable::of(&Batch::new(batch, address).into_sent()));
        }
    }
}
