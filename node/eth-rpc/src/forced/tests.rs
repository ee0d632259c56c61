//! Tests the ledger's limits in virtual time.

use alloy_primitives::U256;
use baton_evm_engine::dev::Key;
use baton_evm_engine::rules::pending::PendingTx;
use tokio::time::advance;

use super::checks::Account;
use super::ledger::{Admitted, SENDER_RATE, TOTAL_RATE};
use super::*;

const MINUTE: Duration = Duration::from_secs(60);
const RICH: Account = Account { nonce: 0, balance: U256::MAX };

/// Returns a ledger whose budget pays for this many transfers.
fn ledger(transfers: u64) -> Ledger {
    let began = tokio::time::Instant::now();
    Ledger::new(&Options {
        origins: vec![],
        clients: crate::clients::ClientLimits::default(),
        blob_bytes: usize::MAX,
        pricing: Pricing::default(),
        budget_utia: transfers * Pricing::default().fee([1]),
        inclusion_time: 10 * MINUTE,
        clock: Clock::new(move || began.elapsed().as_secs()),
    })
}

fn transfer(sender: usize, nonce: usize) -> Arc<PendingTx> {
    let raw = Key::of(sender as u64).transfer(1, nonce as u64, Address::ZERO, U256::ONE, 1);
    Arc::new(checks::read(&Senders::default(), raw, 1, usize::MAX).unwrap())
}

/// Admits and confirms a transfer, and returns the refusal, if there is one.
fn post(ledger: &mut Ledger, sender: usize, nonce: usize) -> String {
    let tx = transfer(sender, nonce);
    match ledger.admit(&tx, RICH, 0) {
        Ok(admitted) => {
            assert_eq!(admitted, Admitted::New);
            ledger.confirm(&tx);
            String::new()
        }
        Err(refusal) => refusal.message,
    }
}

#[tokio::test(start_paused = true)]
async fn rates_apply_per_sender_and_in_total() {
    let mut ledger = ledger(10_000);
    for nonce in 0..SENDER_RATE {
        assert_eq!(post(&mut ledger, 0, nonce), "");
    }
    assert!(post(&mut ledger, 0, SENDER_RATE).starts_with("a sender may force"));
    for sender in SENDER_RATE..TOTAL_RATE {
        assert_eq!(post(&mut ledger, sender, 0), "");
    }
    assert!(post(&mut ledger, 1, 0).starts_with("this port forces"));
    advance(MINUTE).await;
    assert_eq!([post(&mut ledger, 0, SENDER_RATE), post(&mut ledger, 1, 0)], ["", ""]);
}

#[tokio::test(start_paused = true)]
async fn the_budget_lasts_a_day_and_no_sender_takes_it_all() {
    let mut ledger = ledger(3);
    assert_eq!(post(&mut ledger, 0, 0), "");
    assert!(post(&mut ledger, 0, 1).contains("its tenth"));
    assert_eq!([post(&mut ledger, 1, 0), post(&mut ledger, 2, 0)], ["", ""]);
    advance((24 * 60 - 1) * MINUTE).await;
    assert!(post(&mut ledger, 3, 0).contains("what is left"));
    advance(MINUTE).await;
    assert_eq!([post(&mut ledger, 3, 0), post(&mut ledger, 0, 1)], ["", ""]);
}

#[tokio::test(start_paused = true)]
async fn only_a_tx_that_surely_failed_costs_nothing() {
    for may_be_paid in [false, true] {
        let (mut ledger, tx) = (ledger(1), transfer(0, 0));
        ledger.admit(&tx, RICH, 0).unwrap();
        assert!(ledger.posted(tx.hash).is_none());
        ledger.cancel(&tx, may_be_paid);
        assert_eq!(ledger.next_nonce(tx.sender, 0), 0);
        assert_eq!(ledger.admit(&tx, RICH, 0).is_err(), may_be_paid);
    }
}

#[tokio::test(start_paused = true)]
async fn a_tx_is_overdue_only_by_both_clocks() {
    let (mut ledger, tx) = (ledger(100), transfer(0, 0));
    assert_eq!(post(&mut ledger, 0, 0), "");
    ledger.forget_overdue(601);
    advance(11 * MINUTE).await;
    ledger.forget_overdue(600);
    assert_eq!(ledger.admit(&tx, RICH, 0), Ok(Admitted::OnDa));
    ledger.forget_overdue(601);
    assert_eq!(ledger.admit(&tx, RICH, 0), Ok(Admitted::New));
}

#[tokio::test(start_paused = true)]
async fn stored_payments_count_for_a_day_even_if_the_clock_went_back() {
    let stored = r#"[{"time":4000000000,"hash":"0x0101010101010101010101010101010101010101010101010101010101010101",
        "sender":"0x0202020202020202020202020202020202020202","utia":1000000}]"#;
    let mut ledger = ledger(3);
    ledger.restore(serde_json::from_str(stored).unwrap());
    assert!(post(&mut ledger, 0, 0).contains("what is left"));
    advance(24 * 60 * MINUTE).await;
    assert_eq!(post(&mut ledger, 0, 0), "");
}
