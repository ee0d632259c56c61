//! Tests admission under the fee rules, and pending transactions after the admin changes them.

use std::sync::Arc;

use alloy_consensus::{TxEip1559, TxLegacy};
use alloy_primitives::{Address, TxKind};
use baton_messages::sequencer::CheckBacklog;
use baton_messages::types::{Height, Tx};
use baton_storage::memory::Disk;

use super::rig::{FUNDED, GWEI, Rig, by_tip, signed, transfer};
use crate::EvmHandle;
use crate::dev::Key;
use crate::fixtures::ev_tx::{self, with_high_s};
use crate::fixtures::extensions::{MINIMUM, extended, owned_by};
use crate::pool::{Fate, Ledger, Obstacle, Signatures, Status, StoreLedger};
use crate::rules::admission;
use crate::rules::ev_tx::SignedEvTx;
use crate::rules::fees::{Change, PRECOMPILE, Parameters};
use crate::rules::tx::Refusal;

async fn rig() -> Rig {
    Rig::with_genesis(by_tip(100), |file| file["config"]["evolve"] = owned_by(Key::of(0).address())).await
}

fn zeros(gas_limit: u64) -> TxEip1559 {
    TxEip1559 { gas_limit, input: vec![0; 100].into(), ..transfer(0, 1) }
}

fn capped(max_fee_per_gas: u128) -> TxEip1559 {
    TxEip1559 { max_fee_per_gas, ..transfer(0, 1) }
}

/// Returns the admin's transaction.
fn change(nonce: u64, change: Change) -> Tx {
    let (to, input) = (TxKind::Call(PRECOMPILE), change.calldata().unwrap());
    signed(0, TxEip1559 { gas_limit: 100_000, to, input, ..transfer(nonce, 1) })
}

#[actix::test]
async fn a_tx_below_the_minimum_fee_or_the_floor_is_refused() {
    let rig = rig().await;
    let cheap = signed(1, capped(u128::from(MINIMUM) - 1));
    assert!(matches!(rig.send(&cheap).await, Err(Refusal::FeeTooLow { base: MINIMUM, .. })));
    assert_eq!(
        rig.send(&signed(2, zeros(30_999))).await,
        Err(Refusal::FloorGas { have: 30_999, want: 31_000 })
    );
    rig.accepted(2, zeros(31_000)).await;
    rig.accepted(3, capped(MINIMUM.into())).await;
    // Another member has acknowledged this one, and the minimum can fall.
    rig.forward(std::slice::from_ref(&cheap)).await.unwrap();
    assert_eq!(rig.status(&cheap), Status::Waiting(Obstacle::BaseFee(MINIMUM)));
}

#[actix::test]
async fn after_a_change_pending_txs_wait_or_are_dropped() {
    let mut rig = rig().await;
    let mined = rig.accepted(4, zeros(31_000)).await;
    // Each of these waits behind a missing nonce until the change is made.
    let later = |tx| TxEip1559 { nonce: 1, ..tx };
    let cheap = rig.accepted(1, later(capped(2 * GWEI))).await;
    let short = rig.accepted(2, later(zeros(31_000))).await;
    let large = rig.accepted(3, later(zeros(6_000_000))).await;
    let (min_base_fee, fee_recipient) = (3_000_000_000, Address::ZERO);
    let new = Parameters { gas_limit: 5_000_000, min_base_fee, gas_per_byte: 101, fee_recipient };
    rig.mine_with(vec![change(0, new.into())]).await;
    assert!(matches!(rig.send(&mined).await, Err(Refusal::NonceTooLow { .. })), "a repetition");
    assert_eq!(rig.send(&cheap).await, Err(Refusal::Known));

    for sender in 1..=3 {
        rig.accepted(sender, transfer(0, 1)).await;
    }
    rig.mine().await;
    rig.mine().await;
    assert_eq!(rig.status(&cheap), Status::Waiting(Obstacle::BaseFee(min_base_fee)));
    for (tx, reason) in
        [(&short, Refusal::FloorGas { have: 31_000, want: 31_100 }), (&large, Refusal::BlockGas)]
    {
        assert_eq!(rig.status(tx), Status::Dropped(Fate::Invalid(reason.to_string())));
    }
    rig.mine_with(vec![change(1, Change { min_base_fee: Some(0), ..Change::default() })]).await;
    for _ in 0..5 {
        rig.mine().await;
    }
    assert!(rig.is_mined(&cheap));
}

#[actix::test]
async fn only_a_reachable_fee_cap_asks_for_empty_blocks() {
    let edit =
        |file: &mut serde_json::Value| file["config"]["evolve"] = serde_json::json!({ "minBaseFee": 1_000 });
    let rig = Rig::with_genesis(by_tip(100), edit).await;
    let has_backlog = async |tip| rig.mempool.send(CheckBacklog::after(Height(tip))).await.unwrap();
    let gapped = TxEip1559 { nonce: 1, ..capped(1_000) };
    rig.forward(&[signed(1, capped(999)), signed(2, gapped), signed(FUNDED, capped(1_000))]).await.unwrap();
    assert!(!has_backlog(0).await);
    rig.accepted(3, capped(1_000)).await;
    assert_eq!([has_backlog(0).await, has_backlog(1).await], [true, false]);
}

#[test]
fn a_tx_without_a_chain_id_needs_the_switch() {
    let shared = EvmHandle::new(extended(serde_json::Value::Null));
    let ledger = StoreLedger::new(shared.chain(), shared.senders.clone(), Arc::new(Disk::new().attach()));
    let raw = Key::of(0).raw(TxLegacy { gas_limit: 100_000, gas_price: GWEI, ..TxLegacy::default() });
    let tx = admission::read(&shared.senders, &Tx(raw.0)).unwrap();
    let head = shared.chain().first_header(Default::default());
    assert_eq!(ledger.check_new(&head, &tx), Err(Refusal::Unprotected));
    assert_eq!(ledger.check(&head, &tx), Ok(()), "another member has acknowledged it");
    assert_eq!(ledger.accepting(Signatures::Any).check_new(&head, &tx), Ok(()));
}

#[actix::test]
async fn gas_above_the_cap_is_refused_from_clients_and_members() {
    use baton_messages::sequencer::Receipt;
    let rig = Rig::new(by_tip(100)).await;
    drop(rig.pool.clone().with_max_tx_gas(50_000));
    let tx = |gas_limit| signed(0, alloy_consensus::TxEip1559 { gas_limit, ..transfer(0, 1) });
    let refusal = crate::rules::tx::Refusal::GasCap { cap: 50_000, gas: 50_001 };
    let dropped = Receipt::Dropped(tx(50_001).hash(), refusal.to_string());
    assert_eq!(rig.forward(&[tx(50_001)]).await, Ok(vec![dropped]));
    assert_eq!((rig.send(&tx(50_001)).await, rig.send(&tx(50_000)).await), (Err(refusal), Ok(())));
}

#[test]
fn a_new_batch_needs_its_type_and_low_signatures() {
    let check = |is_on: bool, edit: fn(&mut SignedEvTx)| {
        let EvmHandle { rules, senders, .. } =
            EvmHandle::new(extended(serde_json::json!({ "batchTransactions": is_on })));
        let chain = rules.get();
        let mut signed = ev_tx::sign(ev_tx::transfer(chain.id(), 0, 1), &Key::of(0), Some(&Key::of(1)));
        edit(&mut signed);
        let (head, raw) = (chain.first_header(Default::default()), Tx(signed.encoded().0));
        let ledger = StoreLedger::new(chain, senders, Arc::new(Disk::new().attach()));
        let tx = ledger.decode(&[&raw]).remove(0).unwrap();
        assert_eq!(ledger.check(&head, &tx).is_ok(), is_on, "another member has acknowledged it");
        ledger.check_new(&head, &tx)
    };
    assert_eq!([check(true, |_| {}), check(false, |_| {})], [Ok(()), Err(Refusal::Type(0x76))]);
    assert_eq!(check(true, |tx| tx.signature = with_high_s(tx.signature)), Err(Refusal::bad_signature()));
    assert_eq!(
        check(true, |tx| tx.sponsor_signature = tx.sponsor_signature.map(with_high_s)),
        Err(Refusal::Sponsor)
    );
}
