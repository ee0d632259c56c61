use alloy_consensus::Header;
use alloy_eips::eip2930::AccessListItem;
use alloy_primitives::b256;
use proptest::prelude::*;

use super::*;
use crate::dev::blocks::{CHAIN_ID, funds};
use crate::dev::{FIRST_KEY, Key};
use crate::fixtures::ev_tx::{ORDER, as_sent_by_wallets, sign, transfer, with_high_s};
use crate::rules::chain::Chain;
use crate::rules::genesis;
use crate::rules::tx::Rules;
use crate::rules::upcoming::Upcoming;

fn check(tx: &EvTx) -> Result<(), Refusal> {
    let chain = Chain::read(&genesis::new(CHAIN_ID, &funds())).unwrap();
    let head = Header { gas_limit: 10_000_000, ..chain.first_header(B256::ZERO) };
    tx.check(&Upcoming::at(Rules::EvReth, &chain, &head, head.timestamp), None)
}

/// The expected hashes were computed with ev-reth's TypeScript client.
#[test]
fn hashes_equal_those_of_ev_reths_client() {
    let sender = Key::new(FIRST_KEY).unwrap();
    let sponsor =
        Key::new(b256!("0x59c6995e998f97a5a0044966f0945389dc9e86dae88c7a8412f4603b6b78690d")).unwrap();
    let signed = sign(transfer(1234, 0, 1), &sender, Some(&sponsor));
    let hash = b256!("0x3b1faecd78efe134e797820e33ec88ba3a45c3f4d12b0f1b3bb130f4e8da3413");
    assert_eq!(
        [signed.tx.signature_hash(), signed.tx.sponsor_hash(sender.address()), signed.hash()],
        [
            b256!("0x2cadb7364880b4a585e0b293d6e0f6fe26e0ca4f9b010e5ac17b6cae7934e82e"),
            b256!("0x7a992b0a48a1719b593931d7ba14d00a00c27faf3430ee057888efc7831329c0"),
            hash,
        ]
    );
    let raw = as_sent_by_wallets(&signed);
    assert_ne!(keccak256(&raw), hash);
    assert_eq!((SignedEvTx::decode(&raw), hash_of(&raw)), (Ok(signed.clone()), hash));
    assert_eq!(signed.sender(), Ok(sender.address()));
    assert_eq!(signed.sponsor(sender.address()), Ok(Some(sponsor.address())));
}

#[test]
fn signatures_may_have_a_high_s_but_must_recover() {
    let (sender, sponsor) = (Key::of(1), Key::of(2));
    let mut tx = sign(transfer(1, 0, 1), &sender, Some(&sponsor));
    (tx.signature, tx.sponsor_signature) = (with_high_s(tx.signature), tx.sponsor_signature.map(with_high_s));
    assert_eq!(tx.sender(), Ok(sender.address()));
    assert_eq!(tx.sponsor(sender.address()), Ok(Some(sponsor.address())));
    assert_ne!(tx.sponsor(Key::of(3).address()), Ok(Some(sponsor.address())), "it is bound to the sender");
    for (r, s) in [(U256::ZERO, U256::ONE), (U256::ONE, U256::ZERO), (ORDER, U256::ONE), (U256::ONE, ORDER)] {
        let invalid = Signature::new(r, s, false);
        (tx.signature, tx.sponsor_signature) = (invalid, Some(invalid));
        assert_eq!(tx.sender(), Err(Refusal::bad_signature()));
        assert_eq!(tx.sponsor(sender.address()), Err(Refusal::Sponsor));
    }
    tx.signature = Signature::new(U256::ONE, U256::MAX, false);
    assert_eq!(tx.sender(), Err(Refusal::bad_signature()));
}

#[test]
fn each_call_pays_intrinsic_gas_and_the_access_list_once() {
    let mut tx = transfer(CHAIN_ID, 0, 1);
    tx.calls = vec![tx.calls[0].clone(); 3];
    tx.access_list =
        vec![AccessListItem { address: Address::ZERO, storage_keys: vec![B256::ZERO; 2] }].into();
    let want = 3 * 21_000 + 2_400 + 2 * 1_900;
    assert_eq!(check(&EvTx { gas_limit: want, ..tx.clone() }), Ok(()));
    tx.gas_limit = want - 1;
    assert_eq!(check(&tx), Err(Refusal::IntrinsicGas { have: want - 1, want }));

    tx.calls[2].input = vec![1; 1_000].into();
    let want = 3 * 21_000 + 40 * 1_000;
    assert_eq!(check(&EvTx { gas_limit: want, ..tx.clone() }), Ok(()));
    tx.gas_limit = want - 1;
    assert_eq!(check(&tx), Err(Refusal::FloorGas { have: want - 1, want }));
}

#[test]
fn transactions_that_can_never_run_are_refused() {
    let valid = || transfer(CHAIN_ID, 0, 1);
    let (call, creation) = (valid().calls.remove(0), Call::default());
    assert_eq!(check(&EvTx { calls: vec![creation.clone(), call.clone()], ..valid() }), Ok(()));
    for (tx, refusal) in [
        (EvTx { calls: vec![], ..valid() }, Refusal::NoCalls),
        (EvTx { calls: vec![call, creation], ..valid() }, Refusal::LateCreation),
        (EvTx { gas_limit: 10_000_001, ..valid() }, Refusal::BlockGas),
        (EvTx { max_priority_fee_per_gas: u128::MAX, ..valid() }, Refusal::TipAboveFee),
        (EvTx { nonce: u64::MAX, ..valid() }, Refusal::NonceMax),
    ] {
        assert_eq!(check(&tx), Err(refusal));
    }
    assert!(matches!(check(&EvTx { chain_id: 1, ..valid() }), Err(Refusal::Sender(_))));
    assert!(matches!(check(&EvTx { gas_limit: 1 << 25, ..valid() }), Err(Refusal::GasCap { .. })));
}

#[test]
fn truncated_and_extended_encodings_are_malformed() {
    let raw = sign(transfer(1, 0, 1), &Key::of(1), Some(&Key::of(2))).encoded();
    let extra_field = typed_list(&[&raw[3..], &[1]].concat());
    let others = [[&raw[..], &[0]].concat(), extra_field];
    for bad in (0..raw.len()).map(|length| raw[..length].to_vec()).chain(others) {
        assert!(matches!(SignedEvTx::decode(&bad), Err(Refusal::Malformed(_))), "{bad:?}");
    }
}

proptest! {
    /// Apart from the sponsor's `v`, a transaction has one encoding.
    #[test]
    fn a_changed_byte_is_refused_or_encoded_again(at: prop::sample::Index, byte: u8) {
        let signature = Signature::test_signature();
        let mut raw = SignedEvTx { tx: transfer(1, 0, 1), signature, sponsor_signature: None }.encoded().to_vec();
        *at.get_mut(&mut raw) = byte;
        if let Ok(tx) = SignedEvTx::decode(&raw) {
            prop_assert_eq!(tx.encoded().to_vec(), raw);
        }
    }
}
