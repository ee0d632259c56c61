//! The pool's rules, one scenario each.

use std::time::Duration;

use alloy_consensus::{TxEip1559, TxEip7702};
use alloy_eips::eip7702::Authorization;
use alloy_primitives::{Address, TxKind, U256};
use baton_messages::cluster::{ForwardError, ForwardedTxs};
use baton_messages::relay::{AdmitPosts, RelayedPost, Repeats};
use baton_messages::sequencer::{PostTxs, Posted, QueueChanged, Receipt, SubmitError, SubmitTxs};
use baton_messages::types::{Height, MemberId, Tx};
use serde_json::json;

use super::rig::{CHAIN, ETHER, FUNDED, GWEI, Rig, by_tip, hash, signed, transfer};
use crate::dev::Key;
use crate::fixtures::queue::FakeQueue;
use crate::pool::relayed::STEP_TXS;
use crate::pool::{Config, Fate, Obstacle, Order, Status};
use crate::rules::tx::Refusal;

fn free(nonce: u64) -> TxEip1559 {
    TxEip1559 { max_fee_per_gas: 0, ..transfer(nonce, 0) }
}

fn paying(to: u64, wei: u128, nonce: u64) -> TxEip1559 {
    TxEip1559 {
        to: TxKind::Call(Key::of(to).address()),
        value: U256::from(wei),
        gas_limit: 100_000,
        ..transfer(nonce, 1)
    }
}

fn declaring(gas_limit: u64, nonce: u64, tip: u128) -> TxEip1559 {
    TxEip1559 { gas_limit, ..transfer(nonce, tip) }
}

#[actix::test]
async fn blocks_take_the_highest_tip_first_then_the_oldest() {
    for (order, expected) in [(Order::Tip, [2, 1, 3, 0, 4]), (Order::Arrival, [0, 1, 2, 3, 4])] {
        let mut rig = Rig::new(Config { order, ..Config::default() }).await;
        let mut sent = vec![];
        for (from, nonce, tip) in [(0, 0, 1), (1, 0, 5), (2, 0, 9), (3, 0, 5), (0, 1, 100)] {
            sent.push(rig.accepted(from, transfer(nonce, tip)).await);
        }
        assert_eq!(rig.mine().await, expected.map(|index| sent[index].clone()));
        assert!(rig.pool.is_empty());
        tokio::time::resume();
    }
}

#[actix::test]
async fn generous_gas_limits_do_not_fill_a_block() {
    let mut rig = Rig::new(Config::default()).await;
    for nonce in 0..60 {
        rig.accepted(0, declaring(16_000_000, nonce, 1)).await;
    }
    rig.accepted(1, transfer(0, 1)).await;
    assert_eq!(rig.mine().await.len(), 61);
}

#[actix::test]
async fn declaring_a_whole_block_does_not_hide_cheaper_txs() {
    let limit = |genesis: &mut serde_json::Value| genesis["gasLimit"] = json!("0x30d40");
    let mut rig = Rig::with_genesis(by_tip(100), limit).await;
    for nonce in 0..20 {
        rig.accepted(0, declaring(200_000, nonce, GWEI)).await;
    }
    let honest = rig.accepted(1, transfer(0, 1)).await;
    assert_eq!(rig.mine().await[1..], [honest]);
}

#[actix::test]
async fn senders_take_turns_where_only_declared_gas_is_known() {
    let rig = Rig::new(by_tip(100)).await;
    let mut sent = vec![];
    for (from, nonce, tip) in [(0, 0, 9), (0, 1, 9), (0, 2, 9), (1, 0, 1), (2, 0, 2)] {
        sent.push(rig.accepted(from, declaring(15_000_000, nonce, tip)).await);
    }
    let chosen: Vec<Tx> = rig.pool.index().candidates(usize::MAX, true).map(|tx| tx.raw.clone()).collect();
    assert_eq!(chosen, [0, 4, 3, 1].map(|index| sent[index].clone()), "four fill 60 million gas");
}

#[actix::test]
async fn txs_that_the_balance_covers_in_turn_all_run() {
    let mut rig = Rig::new(by_tip(100)).await;
    rig.accepted(0, paying(FUNDED, ETHER / 100, 0)).await;
    rig.mine().await;
    let mut sent = vec![];
    for nonce in (0..10).rev() {
        sent.push(
            rig.accepted(FUNDED, TxEip1559 { max_fee_per_gas: 100 * GWEI, ..transfer(nonce, 1) }).await,
        );
    }
    assert_eq!(rig.status(&sent[0]), Status::Waiting(Obstacle::Funds));
    for _ in 0..3 {
        rig.mine().await;
    }
    assert!(sent.iter().all(|tx| rig.is_mined(tx)));
}

#[actix::test]
async fn a_tx_whose_funds_are_swept_waits_instead_of_being_listed() {
    let sweeper = Address::repeat_byte(0x22);
    // With input, this code sends its whole balance to the caller.
    let code = json!({ "balance": "0x0", "nonce": "0x1", "code": "0x3615600d575f5f5f5f47335af15b00" });
    let mut rig =
        Rig::with_genesis(by_tip(100), |genesis| genesis["alloc"][sweeper.to_string()] = code).await;
    let authorization = Authorization { chain_id: U256::from(CHAIN), address: sweeper, nonce: 0 };
    let signature = Key::of(0).sign_hash(authorization.signature_hash());
    let delegate = TxEip7702 {
        chain_id: CHAIN,
        gas_limit: 100_000,
        max_fee_per_gas: 10 * GWEI,
        max_priority_fee_per_gas: 1,
        authorization_list: vec![authorization.into_signed(signature)],
        ..TxEip7702::default()
    };
    rig.send(&Tx(Key::of(1).raw(delegate).0)).await.unwrap();
    rig.mine().await;
    let sweep = rig.accepted(1, TxEip1559 { input: vec![1].into(), ..paying(0, 0, 1) }).await;
    let swept = rig.accepted(0, paying(2, ETHER, 1)).await;
    assert_eq!(rig.mine().await, [sweep]);
    assert_eq!(rig.status(&swept), Status::Waiting(Obstacle::Funds));
    rig.accepted(1, paying(0, 10 * ETHER, 2)).await;
    rig.mine().await;
    assert_eq!(rig.mine().await, [swept]);
}

#[actix::test]
async fn the_minimum_tip_applies_on_every_path() {
    let rig = Rig::new(by_tip(100)).await;
    let (tx, refusal) = (signed(FUNDED, free(0)), Refusal::TipTooLow { tip: 0, min: 1 });
    let dropped = vec![Receipt::Dropped(tx.hash(), refusal.to_string())];
    assert_eq!(rig.send(&tx).await, Err(refusal));
    assert_eq!(rig.forward(std::slice::from_ref(&tx)).await.unwrap(), dropped);
    assert_eq!(rig.mempool.send(SubmitTxs { txs: vec![tx.clone()] }).await.unwrap().unwrap(), dropped);
    let posted = rig.mempool.send(PostTxs { txs: vec![tx], since: None }).await.unwrap();
    assert_eq!((posted.unwrap().receipts, rig.queued().await), (dropped, vec![]));
}

#[actix::test]
async fn a_chain_without_a_base_fee_stays_free() {
    let edit = |genesis: &mut serde_json::Value| {
        (genesis["baseFeePerGas"], genesis["gasLimit"]) = (json!("0x0"), json!("0x33450"));
    };
    let mut rig = Rig::with_genesis(by_tip(100), edit).await;
    for nonce in 0..12 {
        rig.accepted(FUNDED, free(nonce)).await;
    }
    for expected in [5, 5, 2] {
        assert_eq!((rig.mine().await.len(), rig.base_fee()), (expected, 0));
    }
    let above_target = signed(FUNDED, TxEip1559 { gas_limit: 105_001, ..free(12) });
    assert_eq!(rig.send(&above_target).await, Err(Refusal::GasCap { cap: 105_000, gas: 105_001 }));
}

#[actix::test]
async fn a_scheduled_rule_frees_a_chain_whatever_its_blocks_use() {
    let edit = |genesis: &mut serde_json::Value| {
        (genesis["baseFeePerGas"], genesis["gasLimit"]) = (json!("0x1"), json!("0x33450"));
        genesis["config"]["evolve"] = json!({ "freeGas": true, "freeGasActivationHeight": 3 });
    };
    let mut rig = Rig::with_genesis(by_tip(100), edit).await;
    for expected in [1, 0] {
        rig.mine().await;
        assert_eq!(rig.base_fee(), expected);
    }
    let burner =
        |nonce| TxEip1559 { to: TxKind::Create, gas_limit: 210_000, input: vec![0xfe].into(), ..free(nonce) };
    let queued = rig.accepted(FUNDED, burner(0)).await;
    assert_eq!((rig.mine().await, rig.base_fee()), (vec![queued], 0));
    rig.mine_with(vec![signed(FUNDED, burner(1))]).await;
    assert_eq!((rig.mined_nonce(FUNDED), rig.base_fee()), (2, 0));
}

#[actix::test]
async fn a_minimum_base_fee_overrides_free_gas() {
    let edit = |genesis: &mut serde_json::Value| {
        genesis["baseFeePerGas"] = json!("0x0");
        genesis["config"]["evolve"] = json!({ "freeGas": true, "minBaseFee": 5 });
    };
    let rig = Rig::with_genesis(by_tip(100), edit).await;
    assert!(matches!(rig.send(&signed(FUNDED, free(0))).await, Err(Refusal::FeeTooLow { base: 5, .. })));
}

#[actix::test]
async fn txs_that_cannot_run_give_way_under_any_settings() {
    let mut rig = Rig::new(Config { max_txs: 10, ..Config::default() }).await;
    let mut junk = vec![];
    for nonce in 0..10 {
        junk.push(rig.accepted(FUNDED, free(nonce)).await);
    }
    assert_eq!(rig.send(&signed(FUNDED, free(10))).await, Err(Refusal::Full));
    let paid = rig.accepted(0, transfer(0, 0)).await;
    assert_eq!(rig.status(&junk[9]), Status::Dropped(Fate::Evicted));
    assert_eq!((rig.mine().await, rig.queued().await.len()), (vec![paid], 9));
}

#[actix::test]
async fn a_full_pool_evicts_the_cheapest_last_transaction() {
    let rig = Rig::new(by_tip(4)).await;
    let mut sent = vec![];
    // The high tip behind a low one protects neither.
    for (from, nonce, tip) in [(0, 0, 1), (0, 1, 100), (1, 0, 5), (2, 0, 5)] {
        sent.push(rig.accepted(from, transfer(nonce, tip)).await);
    }
    assert_eq!(rig.send(&signed(3, transfer(0, 1))).await, Err(Refusal::Full), "an equal tip evicts nothing");
    assert_eq!(rig.send(&signed(3, transfer(1, GWEI))).await, Err(Refusal::Full), "nor does a nonce gap");
    for (nonce, victim) in [(0, 1), (1, 0), (2, 3)] {
        rig.accepted(3, transfer(nonce, 6)).await;
        assert_eq!(rig.status(&sent[victim]), Status::Dropped(Fate::Evicted));
    }
    assert_eq!(rig.queued().await.len(), 4);
}

#[actix::test]
async fn a_full_leader_holds_up_a_member_only_in_arrival_order() {
    for order in [Order::Arrival, Order::Tip] {
        let rig = Rig::new(Config { order, ..by_tip(1) }).await;
        let first = rig.accepted(0, transfer(0, 5)).await;
        let txs = [signed(1, transfer(0, 1)), signed(2, transfer(0, 9))];
        let (replies, status) = match order {
            Order::Arrival => (Err(ForwardError::Full), Status::Ready),
            Order::Tip => {
                let evicted = Receipt::Dropped(txs[0].hash(), Fate::Evicted.to_string());
                (Ok(vec![evicted, Receipt::Queued(txs[1].hash())]), Status::Dropped(Fate::Evicted))
            }
        };
        assert_eq!((rig.forward(&txs).await, rig.status(&first)), (replies, status));
        tokio::time::resume();
    }
}

#[actix::test]
async fn a_forwarded_tx_is_not_refused_for_what_can_pass() {
    let rig = Rig::new(Config { sender_txs: 1, ..by_tip(3) }).await;
    let txs = [signed(FUNDED, transfer(0, 1)), signed(0, transfer(0, 9)), signed(0, transfer(1, 9))];
    assert_eq!(rig.forward(&txs).await.unwrap(), txs.each_ref().map(|tx| Receipt::Queued(tx.hash())));
    assert_eq!(rig.send(&signed(0, transfer(2, 9))).await, Err(Refusal::SenderLimit(1)));
    // Despite its tip, the transaction beyond its sender's limit gives way, as the one without funds does.
    rig.accepted(1, transfer(0, 1)).await;
    rig.accepted(2, transfer(0, 1)).await;
    let evicted = Status::Dropped(Fate::Evicted);
    assert_eq!(txs.map(|tx| rig.status(&tx)), [evicted.clone(), Status::Ready, evicted]);
}

#[actix::test]
async fn a_sender_at_its_limit_can_fill_a_gap_and_replace() {
    let mut rig = Rig::new(Config { sender_txs: 2, ..by_tip(100) }).await;
    rig.accepted(0, transfer(1, 1)).await;
    rig.accepted(0, transfer(2, 1)).await;
    assert_eq!(rig.send(&signed(0, transfer(3, 1))).await, Err(Refusal::SenderLimit(2)));
    rig.accepted(0, transfer(2, 2 * GWEI)).await;
    rig.accepted(0, transfer(0, 1)).await;
    assert_eq!(rig.mine().await.len(), 3);
}

#[actix::test]
async fn a_replaced_tx_stays_until_its_replacement_is_stored() {
    let mut rig = Rig::new(by_tip(100)).await;
    let (old, new) = (rig.accepted(0, transfer(0, 1)).await, signed(0, transfer(0, 2 * GWEI)));
    assert_eq!(rig.send(&signed(0, transfer(0, 2))).await, Err(Refusal::ReplacementUnderpriced));
    FakeQueue::visit(&rig.queue, |queue| queue.is_broken = true).await;
    assert!(matches!(rig.send(&new).await, Err(Refusal::Unavailable(_))));
    assert_eq!((rig.status(&old), rig.status(&new)), (Status::Ready, Status::Unknown));
    FakeQueue::visit(&rig.queue, |queue| queue.is_broken = false).await;
    let (departure, sent) = tokio::join!(rig.pool.departure(hash(&old)), rig.send(&new));
    assert_eq!((departure, sent), (Ok(Some(Fate::Replaced(hash(&new)))), Ok(())));
    assert_eq!(rig.queued().await, [new.hash()]);
    assert!(
        matches!(rig.forward(&[old]).await.unwrap()[..], [Receipt::Dropped(..)]),
        "its member must drop it too"
    );
    assert_eq!(rig.mine().await, [new]);
}

#[actix::test]
async fn a_forwarded_tx_outlives_a_rival_that_is_not_stored() {
    let mut rig = Rig::new(by_tip(100)).await;
    let (old, new) = (signed(0, transfer(0, 1)), signed(0, transfer(0, 2 * GWEI)));
    FakeQueue::visit(&rig.queue, |queue| queue.too_large = Some(signed(0, transfer(0, 2 * GWEI)))).await;
    let (sent, forwarded) = tokio::join!(rig.send(&new), rig.forward(std::slice::from_ref(&old)));
    assert!(matches!(sent, Err(Refusal::Oversized { .. })), "{sent:?}");
    assert_eq!(forwarded, Ok(vec![Receipt::Queued(old.hash())]));
    assert_eq!(rig.mine().await, [old]);
}

#[actix::test]
async fn cheap_txs_being_stored_do_not_cost_a_dear_one_its_place() {
    let rig = Rig::new(by_tip(1)).await;
    let txs = [signed(0, transfer(0, 1)), signed(1, transfer(0, 9))];
    assert_eq!(rig.forward(&txs).await, Err(ForwardError::Full));
    let evicted = Receipt::Dropped(txs[0].hash(), Fate::Evicted.to_string());
    assert_eq!(rig.forward(&txs).await, Ok(vec![evicted, Receipt::Queued(txs[1].hash())]));
    assert_eq!(txs.map(|tx| rig.status(&tx)), [Status::Dropped(Fate::Evicted), Status::Ready]);
}

#[actix::test]
async fn a_leader_behind_its_member_drops_nothing_for_a_gap() {
    let mut rig = Rig::new(Config { max_txs: 1, ..Config::default() }).await;
    // The member has seen both senders' first nonces in block 1, which the leader has not executed.
    let txs = [signed(0, transfer(1, 1)), signed(1, transfer(1, 1))];
    let message = ForwardedTxs { from: MemberId(2), txs: txs.to_vec(), checked: Height(1) };
    assert_eq!(rig.mempool.send(message).await.unwrap(), Err(ForwardError::Full));
    assert_eq!(rig.send(&signed(2, transfer(0, 1))).await, Err(Refusal::Full));
    rig.mine_with(vec![signed(0, transfer(0, 1))]).await;
    assert_eq!(rig.mine().await, txs[..1]);
}

#[actix::test]
async fn nothing_expires_until_a_restarted_engine_has_caught_up() {
    let mut rig = Rig::new(Config { lifetime: Duration::from_secs(1), ..by_tip(100) }).await;
    let (next, gapped) = (signed(0, transfer(1, 1)), signed(1, transfer(1, 1)));
    let loaded = vec![next.clone(), gapped.clone()];
    let load = move |queue: &mut FakeQueue| {
        queue.txs = loaded.iter().map(Tx::hash).collect();
        queue.notify(QueueChanged::Loaded(loaded));
    };
    FakeQueue::visit(&rig.queue, load).await;
    // The scan waits for a block body.
    tokio::time::sleep(Duration::from_secs(3)).await;
    // Block 1 is committed, and the engine takes longer than a lifetime to execute it. The second report only lets
    // the rig build that block.
    for height in [1, 0] {
        rig.mempool.do_send(QueueChanged::Scanned { height: Height(height), committed: vec![] });
    }
    tokio::time::sleep(Duration::from_secs(3)).await;
    rig.mine_with(vec![signed(0, transfer(0, 1))]).await;
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert_eq!((rig.status(&next), rig.status(&gapped)), (Status::Ready, Status::Dropped(Fate::Expired)));
}

#[actix::test]
async fn a_queue_that_is_down_is_not_ready_and_drops_nothing() {
    let rig = Rig::new(by_tip(100)).await;
    FakeQueue::visit(&rig.queue, |queue| queue.is_broken = true).await;
    // The pool learns of the fault from the first request, and refuses the second one itself.
    for _ in 0..2 {
        let submitted = rig.mempool.send(SubmitTxs { txs: vec![signed(0, transfer(0, 1))] }).await.unwrap();
        assert_eq!(submitted, Err(SubmitError::NotReady("the disk is broken".to_owned())));
    }
}

#[actix::test]
async fn a_refused_post_evicts_nothing() {
    let rig = Rig::new(by_tip(2)).await;
    let cheap = [rig.accepted(0, transfer(0, 1)).await, rig.accepted(1, transfer(0, 1)).await];
    let txs: Vec<Tx> = (0..3).map(|nonce| signed(2, transfer(nonce, 9))).collect();
    let posted = rig.mempool.send(PostTxs { txs, since: None }).await.unwrap();
    assert!(matches!(posted, Err(SubmitError::QueueFull { txs: 2, .. })), "{posted:?}");
    assert_eq!(cheap.each_ref().map(|tx| rig.status(tx)), [Status::Ready, Status::Ready]);
    assert_eq!(rig.queued().await, cheap.map(|tx| tx.hash()));
}

#[actix::test]
async fn only_waiting_txs_expire_counted_from_their_arrival() {
    let rig = Rig::new(Config { lifetime: Duration::from_secs(100), ..by_tip(100) }).await;
    let (ready, gapped) = (rig.accepted(0, transfer(0, 1)).await, rig.accepted(1, transfer(1, 1)).await);
    tokio::time::sleep(Duration::from_secs(70)).await;
    let later = rig.accepted(2, transfer(1, 1)).await;
    tokio::time::sleep(Duration::from_secs(2)).await;
    let metrics = &rig.metrics;
    assert_eq!(
        [&metrics.ready, &metrics.waiting, &metrics.stuck_senders].map(|gauge| gauge.get()),
        [1, 2, 1]
    );
    assert!((70..=72).contains(&metrics.oldest_ready.get()));
    tokio::time::sleep(Duration::from_secs(30)).await;
    assert_eq!(rig.status(&gapped), Status::Dropped(Fate::Expired));
    assert_eq!(rig.queued().await, [ready.hash(), later.hash()]);
    rig.send(&gapped).await.unwrap();
    assert_eq!(rig.status(&gapped), Status::Waiting(Obstacle::NonceGap(0)));
}

#[actix::test]
async fn a_shared_tx_expires_on_a_follower_only_through_the_log() {
    let rig = Rig::new(Config { lifetime: Duration::from_secs(1), ..by_tip(100) }).await;
    FakeQueue::visit(&rig.queue, |queue| queue.is_shared = true).await;
    let tx = rig.accepted(0, transfer(1, 1)).await;
    tokio::time::sleep(Duration::from_secs(5)).await;
    assert_eq!(rig.status(&tx), Status::Waiting(Obstacle::NonceGap(0)));
    rig.mempool.send(QueueChanged::Removed(vec![(tx.hash(), Fate::Expired.to_string())])).await.unwrap();
    assert_eq!(rig.status(&tx), Status::Dropped(Fate::Expired));
}

#[actix::test]
async fn a_forwarded_tx_expires_after_the_members_copy() {
    let rig = Rig::new(Config { lifetime: Duration::from_secs(10), ..by_tip(100) }).await;
    let tx = signed(0, transfer(1, 1));
    rig.forward(std::slice::from_ref(&tx)).await.unwrap();
    for (wait, status) in [(11, Status::Waiting(Obstacle::NonceGap(0))), (3, Status::Dropped(Fate::Expired))]
    {
        tokio::time::sleep(Duration::from_secs(wait)).await;
        assert_eq!(rig.status(&tx), status);
    }
}

#[actix::test]
async fn forced_txs_decide_the_fate_of_queued_ones() {
    let mut rig = Rig::new(by_tip(100)).await;
    let (outrun, gapped) = (rig.accepted(0, transfer(0, 1)).await, rig.accepted(1, transfer(1, 1)).await);
    let forced = vec![signed(0, transfer(0, 7)), gapped.clone()];
    assert_eq!(rig.mine_with(forced.clone()).await, forced);
    assert_eq!(rig.status(&outrun), Status::Dropped(Fate::NonceUsed));
    assert_eq!(rig.status(&gapped), Status::Dropped(Fate::Skipped(1)));
    assert_eq!(rig.queued().await, []);
}

#[actix::test]
async fn a_loaded_queue_is_indexed_and_cleaned() {
    let mut rig = Rig::new(by_tip(100)).await;
    let txs = vec![
        signed(0, transfer(0, 1)),
        Tx("junk".into()),
        signed(0, transfer(0, 2 * GWEI)),
        signed(0, transfer(1, 0)),
    ];
    let loaded = txs.clone();
    let load = move |queue: &mut FakeQueue| {
        queue.txs = loaded.iter().map(Tx::hash).collect();
        queue.notify(QueueChanged::Loaded(loaded));
    };
    rig.pool.expect_actor();
    assert!(tokio::time::timeout(Duration::from_secs(1), rig.pool.loaded()).await.is_err());
    FakeQueue::visit(&rig.queue, load).await;
    rig.pool.loaded().await;
    assert_eq!(rig.pool.len(), 2);
    assert_eq!(rig.queued().await, [txs[2].hash(), txs[3].hash()]);
    assert_eq!(rig.pool.next_nonce(Key::of(0).address(), 0), 2);
    assert_eq!(rig.mine().await, txs[2..], "the minimum tip does not apply to accepted transactions");
}

#[actix::test]
async fn waiting_for_receipts_is_bounded() {
    let rig = Rig::new(Config { max_waiting: 1, ..by_tip(100) }).await;
    let tx = hash(&rig.accepted(0, transfer(1, 1)).await);
    let wait = || tokio::time::timeout(Duration::from_secs(5), rig.pool.departure(tx));
    let (first, second) = tokio::join!(wait(), wait());
    assert!(first.is_err() && matches!(second, Ok(Err(Refusal::Unavailable(_)))));
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert!(wait().await.is_err(), "the place of a client that has left is free again");
}

#[actix::test]
async fn a_relayed_batch_is_admitted_in_steps_and_keeps_its_order() {
    let mut rig = Rig::new(Config::default()).await;
    let valid: Vec<Tx> = (0..=2 * STEP_TXS as u64).map(|nonce| signed(0, transfer(nonce, 1))).collect();
    let mut txs = valid.clone();
    txs.insert(STEP_TXS, Tx("no transaction".into()));
    txs.push(signed(0, declaring(22_000, 0, 1)));
    let post = |tx: &Tx| RelayedPost { txs: vec![tx.clone()], since: None, repeats: Repeats::Refuse };
    let results = rig.mempool.send(AdmitPosts { posts: txs.iter().map(post).collect(), checked: None });
    let is_queued =
        |(tx, result): (&Tx, Result<Posted, _>)| result.unwrap().receipts == [Receipt::Queued(tx.hash())];
    let queued: Vec<bool> = txs.iter().zip(results.await.unwrap()).map(is_queued).collect();
    assert_eq!(queued, txs.iter().map(|tx| valid.contains(tx)).collect::<Vec<_>>());
    assert_eq!(FakeQueue::take_writes(&rig.queue).await, [STEP_TXS, STEP_TXS - 1, 2]);
    rig.budget = Duration::from_secs(600);
    assert_eq!(rig.mine().await, valid);
}
