//! Tests the pool at the start of Amsterdam.

use alloy_consensus::TxEip1559;

use super::rig::{Rig, by_tip, signed, transfer};
use crate::dev::Key;
use crate::pool::{Config, Fate, Order, Status};
use crate::rules::genesis::add_amsterdam;
use crate::rules::tx::Refusal;
use crate::rules::upcoming::Clock;

/// Returns a pool on a chain whose block 1 is the first of Amsterdam.
async fn before_fork(config: Config) -> Rig {
    Rig::with_genesis(config, |file| add_amsterdam(file, 1_700_000_001)).await
}

async fn drops_what_the_fork_invalidates(order: Order) {
    let mut rig = before_fork(Config { order, ..by_tip(100) }).await;
    // The floor for a zero byte rises from 10 gas to 64.
    let outdated = TxEip1559 { gas_limit: 31_000, input: vec![0; 1_000].into(), ..transfer(0, 9) };
    let stale = rig.accepted(0, outdated.clone()).await;
    let (later, other) = (rig.accepted(0, transfer(1, 9)).await, rig.accepted(1, transfer(0, 1)).await);
    assert_eq!(rig.mine().await, [other]);
    assert_eq!(rig.mine().await, []);
    let refusal = Refusal::FloorGas { have: 31_000, want: 79_000 };
    assert_eq!(rig.status(&stale), Status::Dropped(Fate::Invalid(refusal.to_string())));
    assert_eq!(rig.send(&stale).await, Err(refusal));

    let corrected = rig.accepted(0, TxEip1559 { gas_limit: 79_000, ..outdated }).await;
    assert_eq!(rig.mine().await, [corrected, later]);
}

#[actix::test]
async fn the_fork_drops_an_outdated_tx_in_tip_order() {
    drops_what_the_fork_invalidates(Order::Tip).await;
}

#[actix::test]
async fn the_fork_drops_an_outdated_tx_in_order_of_arrival() {
    drops_what_the_fork_invalidates(Order::Arrival).await;
}

#[actix::test]
async fn the_fork_admits_lower_and_higher_gas_limits() {
    let mut rig = before_fork(by_tip(100)).await;
    let txs = [
        signed(0, TxEip1559 { gas_limit: 12_000, to: Key::of(0).address().into(), ..transfer(0, 3) }),
        signed(1, TxEip1559 { gas_limit: 15_000, ..transfer(0, 2) }),
        signed(2, TxEip1559 { gas_limit: 50_000_000, ..transfer(0, 1) }),
    ];
    for tx in &txs {
        assert!(rig.send(tx).await.is_err());
    }
    rig.mine().await;
    for tx in &txs {
        assert_eq!(rig.send(tx).await, Ok(()));
    }
    assert_eq!(rig.mine().await, txs);
}

/// Returns a pool whose clock has reached the fork, which begins with block `first`.
async fn with_clock_at_fork(first: u64) -> Rig {
    let fork = 1_700_000_000 + first;
    Rig::with_clock(by_tip(100), Clock::new(move || fork), |file| add_amsterdam(file, fork)).await
}

#[actix::test]
async fn an_idle_chain_admits_by_the_rules_of_its_next_block() {
    let mut rig = with_clock_at_fork(1).await;
    let outdated = signed(1, TxEip1559 { gas_limit: 31_000, input: vec![0; 1_000].into(), ..transfer(0, 9) });
    assert_eq!(rig.send(&outdated).await, Err(Refusal::FloorGas { have: 31_000, want: 79_000 }));
    let cheap = rig.accepted(0, TxEip1559 { gas_limit: 15_000, ..transfer(0, 2) }).await;
    assert_eq!(rig.mine().await, [cheap]);
}

#[actix::test]
async fn a_tx_admitted_by_an_early_clock_waits_for_the_fork() {
    let mut rig = with_clock_at_fork(3).await;
    let cheap = rig.accepted(0, TxEip1559 { gas_limit: 15_000, ..transfer(0, 2) }).await;
    assert_eq!([rig.mine().await, rig.mine().await, rig.mine().await], [vec![], vec![], vec![cheap]]);
}
