//! Attempts to keep other senders out of the pool or out of blocks.

use alloy_consensus::TxEip1559;
use baton_messages::sequencer::{PostTxs, Receipt, SubmitError};
use baton_messages::types::Height;
use serde_json::{Value, json};

use super::rig::{FUNDED, GWEI, Rig, by_tip, signed, transfer};
use crate::execution::filter;
use crate::fixtures::queue::FakeQueue;
use crate::pool::{Config, Fate, Status};
use crate::rules::senders::Senders;
use crate::rules::tx::Refusal;

#[actix::test]
async fn txs_behind_one_that_never_fits_displace_no_others() {
    let mut rig = Rig::with_genesis(by_tip(100), |genesis| genesis["gasLimit"] = json!("0x33450")).await;
    rig.accepted(0, TxEip1559 { gas_limit: 189_000, ..transfer(0, GWEI) }).await;
    for nonce in 1..20 {
        rig.accepted(0, transfer(nonce, GWEI)).await;
    }
    let wedge = TxEip1559 { gas_limit: 21_100, input: vec![1].into(), ..transfer(0, 2 * GWEI) };
    let expected = [rig.accepted(1, wedge).await, rig.accepted(2, transfer(0, 1)).await];
    assert_eq!(rig.mine().await, expected);
}

#[actix::test]
async fn on_a_free_chain_a_large_tx_does_not_close_the_block() {
    let edit = |genesis: &mut Value| {
        (genesis["baseFeePerGas"], genesis["gasLimit"]) = (json!("0x0"), json!("0x33450"))
    };
    let mut rig = Rig::with_genesis(by_tip(100), edit).await;
    rig.accepted(0, TxEip1559 { gas_limit: 105_000, input: vec![1; 2_000].into(), ..transfer(0, 5) }).await;
    let expected = [rig.accepted(1, transfer(0, 9)).await, rig.accepted(2, transfer(0, 0)).await];
    assert_eq!(rig.mine().await, expected);
}

#[actix::test]
async fn a_distant_nonce_does_not_lift_the_senders_limit() {
    let rig = Rig::new(Config { sender_txs: 3, ..by_tip(100) }).await;
    for nonce in [1_000_000, 0, 1, 2] {
        rig.accepted(0, transfer(nonce, 1)).await;
    }
    assert_eq!(rig.send(&signed(0, transfer(3, 1))).await, Err(Refusal::SenderLimit(3)));
}

#[actix::test]
async fn a_paying_tx_behind_a_small_gap_outranks_junk() {
    let rig = Rig::new(Config { max_txs: 2, ..Config::default() }).await;
    let unpaid = rig.accepted(FUNDED, TxEip1559 { max_fee_per_gas: 0, ..transfer(0, 0) }).await;
    let distant = rig.accepted(0, transfer(500, GWEI)).await;
    for (from, junk) in [(1, unpaid), (2, distant)] {
        let early = signed(from, transfer(1, 1));
        assert_eq!(rig.forward(std::slice::from_ref(&early)).await, Ok(vec![Receipt::Queued(early.hash())]));
        assert_eq!(rig.status(&junk), Status::Dropped(Fate::Evicted));
    }
}

#[actix::test]
async fn nothing_is_evicted_for_a_tx_that_may_not_be_stored() {
    let rig = Rig::new(by_tip(1)).await;
    let dear = signed(1, transfer(0, 9));
    FakeQueue::visit(&rig.queue, |queue| queue.is_broken = true).await;
    assert!(matches!(rig.send(&dear).await, Err(Refusal::Unavailable(_))));
    let cheap = signed(0, transfer(0, 1));
    let stored = cheap.clone();
    let restore = move |queue: &mut FakeQueue| {
        queue.is_broken = false;
        queue.store(vec![stored]).unwrap();
        queue.is_broken = true;
    };
    FakeQueue::visit(&rig.queue, restore).await;
    assert!(matches!(rig.send(&dear).await, Err(Refusal::Unavailable(_))));
    FakeQueue::visit(&rig.queue, |queue| queue.is_broken = false).await;
    let repeated =
        rig.mempool.send(PostTxs { txs: vec![dear.clone()], since: Some(Height(0)) }).await.unwrap();
    assert!(matches!(repeated, Err(SubmitError::QueueFull { .. })), "{repeated:?}");
    assert_eq!(rig.status(&cheap), Status::Ready);
    rig.send(&dear).await.unwrap();
}

#[actix::test]
async fn a_block_that_runs_out_of_time_limits_the_candidates_for_a_while() {
    let mut rig = Rig::new(by_tip(1_000)).await;
    for nonce in 0..150 {
        rig.accepted(0, transfer(nonce, 1)).await;
    }
    let budget = std::mem::take(&mut rig.budget);
    assert_eq!(rig.mine().await.len(), 1);
    rig.budget = budget;
    assert_eq!([rig.mine().await.len(), rig.mine().await.len()], [66, 83]);
}

#[actix::test]
async fn the_engine_reuses_decoded_txs_while_the_index_is_locked() {
    let mut rig = Rig::new(by_tip(10)).await;
    rig.accepted(0, transfer(0, GWEI)).await;
    let (tx, link) = (rig.accepted(0, transfer(0, 9 * GWEI)).await, rig.pool.link());
    {
        let (index, id) = (rig.pool.index_mut(), tx.hash());
        let read = filter::read(&link, &Senders::default(), &[tx]).remove(0).unwrap();
        assert!(std::sync::Arc::ptr_eq(&read, &index.entry(&id).unwrap().tx));
    }
    rig.mine().await;
    assert!(link.decoded.entries().is_empty(), "a replaced or mined transaction stays cached");
}
