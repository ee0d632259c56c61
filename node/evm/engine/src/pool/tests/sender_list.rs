//! Tests the pool under a list of senders.

use std::time::Duration;

use baton_messages::sequencer::QueueChanged;
use serde_json::{Value, json};

use super::rig::{Rig, by_tip};
use crate::dev::Key;
use crate::fixtures::extensions::{batch, call, delegation, pay, single, unsigned, with_sender_list};
use crate::pool::{Fate, Status};
use crate::rules::sender_list::{PRECOMPILE, add, remove};
use crate::rules::tx::Refusal;

async fn leader(evolve: Value) -> Rig {
    let rig = Rig::with_genesis(by_tip(100), |file| file["config"]["evolve"] = evolve).await;
    rig.mempool.send(QueueChanged::Leads(true)).await.unwrap();
    rig
}

fn barred(key: u64) -> String {
    format!("sender not allowed: address {} is barred by the chain's list of senders", Key::of(key).address())
}

#[actix::test]
async fn a_barred_signer_is_refused_until_it_is_freed() {
    let mut rig = leader(with_sender_list("deny", &[1])).await;
    let txs = [single(1, 0, pay(1)), batch(2, Some(1), unsigned(0, &[pay(1)])), delegation(3, 0, &[1])];
    for tx in &txs {
        assert_eq!(rig.send(tx).await, Err(Refusal::Other(barred(1))));
    }
    let refusal = rig.send(&delegation(3, 0, &[4; 65])).await.unwrap_err();
    assert!(refusal.to_string().contains("too many authorizations"), "{refusal}");

    rig.send(&single(0, 0, call(PRECOMPILE, 0, remove(Key::of(1).address())))).await.unwrap();
    rig.mine().await;
    for tx in &txs {
        assert_eq!(rig.send(tx).await, Ok(()));
    }
}

#[actix::test]
async fn waiting_transactions_of_a_barred_signer_are_dropped() {
    let mut rig = leader(with_sender_list("deny", &[])).await;
    let [mined, ready, gapped] = [0, 1, 5].map(|nonce| single(1, nonce, pay(1)));
    let sponsored = batch(2, Some(1), unsigned(0, &[pay(1)]));
    for tx in [&mined, &ready, &gapped, &sponsored] {
        rig.send(tx).await.unwrap();
    }
    let bar = single(0, 0, call(PRECOMPILE, 0, add(Key::of(1).address())));
    assert_eq!(rig.mine_with(vec![mined.clone(), bar]).await.len(), 2);
    assert!(rig.mine().await.is_empty());
    // A transaction that is no candidate goes when the pool rereads its sender. The time is virtual.
    tokio::time::sleep(Duration::from_secs(2)).await;
    for tx in [&ready, &gapped, &sponsored] {
        assert_eq!(rig.status(tx), Status::Dropped(Fate::Invalid(barred(1))));
    }
    assert!(rig.queued().await.is_empty());
    assert!(rig.is_mined(&mined) && !matches!(rig.status(&mined), Status::Dropped(_)));
}

#[actix::test]
async fn the_entries_of_the_next_blocks_change_count_already() {
    let mut evolve = with_sender_list("deny", &[2]);
    let [one, two] = [1, 2].map(|key| Key::of(key).address());
    evolve["stateChanges"] = json!([{ "height": 1, "senders": { "add": [one], "remove": [two] } }]);
    let mut rig = leader(evolve).await;
    assert_eq!(rig.send(&single(1, 0, pay(1))).await, Err(Refusal::Other(barred(1))));
    rig.send(&single(2, 0, pay(1))).await.unwrap();
    assert_eq!(rig.mine().await.len(), 1);
}
