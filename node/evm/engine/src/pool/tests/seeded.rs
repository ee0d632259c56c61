//! Random clients against a small pool. No accepted transaction may vanish without a recorded fate (P3).

use std::collections::BTreeSet;
use std::time::Duration;

use alloy_consensus::TxEip1559;
use alloy_primitives::U256;
use baton_messages::sequencer::Receipt;
use baton_messages::types::Tx;
use proptest::prelude::*;

use super::rig::{ETHER, FUNDED, GWEI, Rig, by_tip, signed, transfer};
use crate::dev::Key;
use crate::fixtures::queue::FakeQueue;
use crate::pool::run::Totals;
use crate::pool::{Config, Counts, Order, Status};

#[derive(Clone, Debug)]
enum Step {
    /// Transactions that arrive at once from clients, from a member, or through DA.
    Send(Vec<Draft>),
    Forward(Vec<Draft>),
    Force(Draft),
    Mine,
    SetBroken(bool),
    Wait(u64),
}

#[derive(Clone, Debug)]
struct Draft {
    from: u64,
    /// The distance from the sender's pending nonce.
    offset: i64,
    tip: u128,
    max_fee: u128,
    ether: u128,
}

fn step() -> impl Strategy<Value = Step> {
    let offset = prop_oneof![3 => Just(0), 2 => -2..3i64];
    let fees = prop::sample::select(vec![
        (0, 0),
        (1, GWEI / 2),
        (1, 2 * GWEI),
        (GWEI, 3 * GWEI),
        (2 * GWEI, 9 * GWEI),
    ]);
    let draft = (FUNDED - 3..=FUNDED, offset, fees, prop_oneof![6 => Just(0), 1 => Just(45)])
        .prop_map(|(from, offset, (tip, max_fee), ether)| Draft { from, offset, tip, max_fee, ether });
    prop_oneof![
        8 => prop::collection::vec(draft.clone(), 1..4).prop_map(Step::Send),
        3 => prop::collection::vec(draft.clone(), 1..4).prop_map(Step::Forward),
        1 => draft.prop_map(Step::Force),
        2 => Just(Step::Mine),
        1 => prop::bool::weighted(0.3).prop_map(Step::SetBroken),
        1 => (0..8u64).prop_map(Step::Wait),
    ]
}

async fn run(order: Order, steps: Vec<Step>) {
    let config = Config { order, sender_txs: 4, lifetime: Duration::from_secs(10), ..by_tip(8) };
    let mut rig = Rig::new(config).await;
    let (mut accepted, mut mined_nonces) = (Vec::<Tx>::new(), [0; FUNDED as usize + 1]);
    for step in steps {
        let sign = |draft: &Draft| {
            let next = rig.pool.next_nonce(Key::of(draft.from).address(), mined_nonces[draft.from as usize]);
            let tx = transfer(next.saturating_add_signed(draft.offset), draft.tip);
            signed(
                draft.from,
                TxEip1559 { max_fee_per_gas: draft.max_fee, value: U256::from(draft.ether * ETHER), ..tx },
            )
        };
        match step {
            Step::Send(drafts) => {
                let txs: Vec<Tx> = drafts.iter().map(sign).collect();
                let results = futures::future::join_all(txs.iter().map(|tx| rig.send(tx))).await;
                accepted.extend(
                    txs.into_iter().zip(results).filter(|(_, result)| result.is_ok()).map(|(tx, _)| tx),
                );
            }
            Step::Forward(drafts) => {
                let txs: Vec<Tx> = drafts.iter().map(sign).collect();
                let receipts = rig.forward(&txs).await.unwrap_or_default();
                let queued = txs
                    .into_iter()
                    .zip(receipts)
                    .filter(|(_, receipt)| matches!(receipt, Receipt::Queued(_)));
                accepted.extend(queued.map(|(tx, _)| tx));
            }
            Step::Force(draft) => {
                let forced = vec![sign(&draft)];
                rig.mine_with(forced).await;
            }
            Step::Mine => drop(rig.mine().await),
            Step::SetBroken(is_broken) => {
                FakeQueue::visit(&rig.queue, move |queue| queue.is_broken = is_broken).await
            }
            Step::Wait(seconds) => tokio::time::sleep(Duration::from_secs(seconds)).await,
        }
        mined_nonces = std::array::from_fn(|from| rig.mined_nonce(from as u64));
        let queued: BTreeSet<_> = rig.queued().await.into_iter().collect();
        let indexed: BTreeSet<_> = rig.pool.index().entries().map(|entry| entry.tx.id).collect();
        assert_eq!(indexed, queued, "the index mirrors the queue");
        assert_eq!(rig.pool.index().queued_txs, queued.len());
        let content = rig.pool.content(None);
        let gapless = content.values().map(|txs| txs.gapless.len()).sum();
        assert_eq!(
            rig.pool.counts(),
            Counts { gapless, gapped: content.values().map(|txs| txs.gapped.len()).sum() }
        );
        for sender in rig.pool.index().senders.values() {
            let (from, kept) =
                (sender.account().map_or(0, |account| account.nonce), sender.totals_before(u64::MAX));
            let gapless = sender.slots().range(from..sender.first_missing());
            let counted = gapless.map(|(_, slot)| slot.current()).fold(Totals::NONE, Totals::with);
            assert_eq!(
                (kept.cost, kept.min_fee, kept.min_tip),
                (counted.cost, counted.min_fee, counted.min_tip)
            );
            assert!(!sender.slots().contains_key(&sender.first_missing()));
        }
        for tx in &accepted {
            assert!(
                rig.is_mined(tx) || rig.status(tx) != Status::Unknown,
                "an accepted transaction has vanished"
            );
        }
    }
    while !rig.mine().await.is_empty() {}
    assert!(accepted.iter().all(|tx| rig.status(tx) != Status::Ready) || !rig.mine().await.is_empty());
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(ProptestConfig::default().cases / 8))]

    #[test]
    fn accepted_txs_are_mined_pending_or_accounted_for(by_tip: bool, steps in prop::collection::vec(step(), 1..60)) {
        let order = if by_tip { Order::Tip } else { Order::Arrival };
        actix::System::new().block_on(run(order, steps));
    }
}
