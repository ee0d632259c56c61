//! Transactions that will not run take no room from those that will.

use alloy_consensus::TxEip1559;
use alloy_primitives::U256;
use baton_messages::types::Tx;
use serde_json::json;

use super::rig::{CHAIN, ETHER, GWEI, Rig, by_tip, signed, transfer};
use crate::dev::Key;
use crate::fixtures::extensions::{batch, pay, unsigned};
use crate::pool::{Config, Obstacle, Order, Status};
use crate::rules::ev_tx::EvTx;

const SPONSOR: u64 = 1;
const PRICE: u128 = 5 * GWEI;
const COST: u128 = 21_000 * PRICE;

/// Starts a chain with sponsors, whose blocks hold `transfers` transfers.
async fn rig(order: Order, transfers: u64) -> Rig {
    Rig::with_genesis(Config { order, ..by_tip(1_000) }, |genesis| {
        genesis["gasLimit"] = json!(format!("{:#x}", transfers * 21_000));
        genesis["config"]["evolve"] = json!({ "minBaseFee": 1 });
    })
    .await
}

async fn sponsored(rig: &Rig, from: u64, nonce: u64) -> Tx {
    let fees = EvTx { max_fee_per_gas: PRICE, max_priority_fee_per_gas: PRICE, ..unsigned(nonce, &[pay(0)]) };
    let tx = batch(from, Some(SPONSOR), EvTx { chain_id: CHAIN, gas_limit: 21_000, ..fees });
    rig.send(&tx).await.unwrap();
    tx
}

/// Returns an account's first transaction, after which it has `left` wei.
fn drain(from: u64, left: u128) -> Tx {
    let value = U256::from(100 * ETHER - COST - left);
    signed(from, TxEip1559 { max_fee_per_gas: PRICE, value, ..transfer(0, PRICE) })
}

#[actix::test]
async fn a_sponsors_balance_counts_once() {
    let mut rig = rig(Order::Tip, 10).await;
    sponsored(&rig, 4, 1).await;
    let mut txs = vec![];
    for nonce in (1..30).rev() {
        txs.insert(0, sponsored(&rig, 0, nonce).await);
    }
    rig.mine_with(vec![drain(SPONSOR, COST), signed(0, transfer(0, 1))]).await;
    assert_eq!(rig.status(&txs[0]), Status::Ready, "neither a gap nor a later nonce takes its funds");
    assert_eq!(rig.status(&txs[1]), Status::Waiting(Obstacle::SponsorFunds));

    let refill =
        TxEip1559 { to: Key::of(SPONSOR).address().into(), value: U256::from(ETHER), ..transfer(0, 1) };
    let refill = rig.accepted(2, refill).await;
    assert_eq!(rig.mine().await, [txs[0].clone(), refill]);
    assert_eq!(rig.mine().await, txs[1..11]);
}

/// A sender and a sponsor lose their funds in the block itself. Each has several blocks of candidates.
async fn drained_accounts_displace_nothing(order: Order) {
    let mut rig = rig(order, 10).await;
    for number in 0..30 {
        rig.accepted(0, transfer(number, PRICE)).await;
        sponsored(&rig, 100 + number, 0).await;
    }
    let mut paying = vec![];
    for (from, nonce) in [(2, 0), (2, 1), (3, 0)] {
        paying.push(rig.accepted(from, transfer(nonce, 1)).await);
    }
    assert_eq!(rig.mine_with(vec![drain(0, 0), drain(SPONSOR, 0)]).await[2..], paying);
}

#[actix::test]
async fn drained_accounts_displace_nothing_by_tip() {
    drained_accounts_displace_nothing(Order::Tip).await;
}

#[actix::test]
async fn drained_accounts_displace_nothing_by_arrival() {
    drained_accounts_displace_nothing(Order::Arrival).await;
}

#[actix::test]
async fn a_tx_that_never_fits_displaces_no_other_large_one() {
    let mut rig = rig(Order::Tip, 10).await;
    rig.accepted(0, TxEip1559 { gas_limit: 189_000, ..transfer(0, GWEI) }).await;
    for nonce in 1..30 {
        rig.accepted(0, transfer(nonce, GWEI)).await;
    }
    let wedge = TxEip1559 { gas_limit: 21_100, input: vec![1].into(), ..transfer(0, 2 * GWEI) };
    let large = TxEip1559 { gas_limit: 100_000, ..transfer(0, 1) };
    let expected = [rig.accepted(1, wedge).await, rig.accepted(2, large).await];
    assert_eq!(rig.mine().await, expected);
}

#[actix::test]
async fn no_substitute_overtakes_a_tx_that_can_run() {
    let mut rig = rig(Order::Arrival, 10).await;
    let first = rig.accepted(0, transfer(0, 1)).await;
    rig.accepted(0, TxEip1559 { gas_limit: 210_000, ..transfer(1, 1) }).await;
    rig.accepted(1, transfer(0, 1)).await;
    assert_eq!(rig.mine().await, [first]);
}

#[actix::test]
async fn failing_txs_do_not_use_up_the_limit_of_candidates() {
    let mut rig = rig(Order::Tip, 1_000).await;
    for (from, count) in [(3, 1), (0, 70), (1, 200)] {
        for nonce in 0..count {
            rig.accepted(from, transfer(nonce, GWEI)).await;
        }
    }
    let paying = rig.accepted(2, transfer(0, 1)).await;
    let budget = std::mem::take(&mut rig.budget);
    rig.mine().await;
    rig.budget = budget;
    rig.mine_with(vec![drain(0, 0)]).await;
    rig.mine_with(vec![drain(1, 0)]).await;
    assert!(rig.is_mined(&paying));
}
