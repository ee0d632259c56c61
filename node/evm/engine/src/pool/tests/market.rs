//! Tests the pool while DA limits blocks.

use alloy_consensus::TxEip1559;
use baton_messages::da_limit::{DaLimit, DaLimitChanged};

use super::rig::{GWEI, Rig, by_tip, signed, transfer};
use crate::pool::{Config, Fate, Status};
use crate::rules::tx::Refusal;

fn call(nonce: u64, tip: u128, bytes: usize) -> TxEip1559 {
    TxEip1559 { gas_limit: 3_000_000, input: vec![1; bytes].into(), ..transfer(nonce, tip) }
}

async fn limit(rig: &Rig, is_limited: bool) {
    rig.mempool.send(DaLimitChanged(is_limited.then_some(DaLimit::new(10_000, 5_000, 0)))).await.unwrap();
}

#[actix::test]
async fn only_scarce_bytes_in_tip_order_go_by_fee_per_byte() {
    for (config, is_limited, place) in
        [(by_tip(9), true, 0), (by_tip(9), false, 1), (Config::default(), true, 1)]
    {
        let mut rig = Rig::new(config).await;
        rig.accepted(0, call(0, 2 * GWEI, 20_000)).await;
        let small = rig.accepted(1, transfer(0, GWEI)).await;
        limit(&rig, true).await;
        limit(&rig, is_limited).await;
        assert_eq!(rig.mine().await[place], small);
        tokio::time::resume();
    }
}

#[actix::test]
async fn the_suggested_tip_is_the_lowest_that_overtakes_a_flood() {
    for bytes in [0, 300, 60_000] {
        let mut rig = Rig::new(by_tip(9)).await;
        let flood = rig.accepted(0, call(0, 100 * GWEI, 20_000)).await;
        assert_eq!(rig.pool.tip_for_bytes(bytes), 0);
        limit(&rig, true).await;
        let tip = rig.pool.tip_for_bytes(signed(1, call(0, 100 * GWEI, bytes)).0.len() + 4);
        let lower = rig.accepted(2, call(0, tip - tip / 100, bytes)).await;
        let suggested = rig.accepted(1, call(0, tip, bytes)).await;
        assert_eq!(rig.mine().await, [suggested, flood, lower], "{bytes} bytes");
        tokio::time::resume();
    }
}

#[actix::test]
async fn a_pool_full_of_calldata_makes_room_for_a_transfer() {
    let rig = Rig::new(by_tip(2)).await;
    rig.accepted(0, call(0, GWEI, 20_000)).await;
    let last = rig.accepted(0, transfer(1, GWEI)).await;
    let small = signed(1, transfer(0, GWEI));
    assert_eq!(rig.send(&small).await, Err(Refusal::Full));
    limit(&rig, true).await;
    assert_eq!(rig.send(&small).await, Ok(()));
    assert_eq!(rig.status(&last), Status::Dropped(Fate::Evicted), "a small last nonce shields nothing");
}
