//! Tests the way of ev-reth's transactions through admission, the pool and the filter.

use std::time::Duration;

use actix::{Actor, Addr};
use alloy_consensus::TxEip1559;
use alloy_primitives::{Bytes as Raw, Signature, TxKind, U256};
use baton_messages::cluster::SurveyKeys;
use baton_messages::engine::FilterStatus::{self, At, Hold, Later, Remove};
use baton_messages::engine::FilterTxs;
use baton_messages::sequencer::{HoldTxs, NextBatch, PostTxs, Receipt};
use baton_messages::types::{Height, Tx};
use baton_ports::engine::Execution;

use super::fake::{CHAIN_ID, GAS_LIMIT};
use super::tests::{Node, listed, unsigned, with_blob, without_sender};
use crate::dev::Key;
use crate::fixtures::ev_tx::{as_sent_by_wallets, sign, transfer};
use crate::fixtures::queue::{FakeQueue, start_on};
use crate::fixtures::voter::Voter;
use crate::pool::{Mempool, Metrics, Obstacle, Status};
use crate::remote::client::Client;
use crate::remote::ledger::ClientLedger;
use crate::rules::admission;
use crate::rules::ev_tx::{Call, EvTx, SignedEvTx};
use crate::rules::proposer::{PRECOMPILE, set_next_proposer};
use crate::rules::senders::Senders;
use crate::rules::tx::Refusal;

/// The maximum cost of the gas of `transfer`.
const GAS_COST: u64 = 100_000 * 1_000_000_000;

/// The number of the sponsor's key.
const SPONSOR: u64 = 9;

fn sponsored(from: u64, tx: EvTx) -> SignedEvTx {
    sign(tx, &Key::of(from), Some(&Key::of(SPONSOR)))
}

impl Node {
    fn fund(&self, key: u64, wei: u64) {
        self.client.chain().balances.insert(Key::of(key).address(), U256::from(wei));
    }

    async fn start_pool(&self) -> Addr<Mempool> {
        let (shared, eth) = (&self.shared, Client::new(&self.url, None, Duration::from_secs(60)).unwrap());
        let (ledger, queue) = (ClientLedger::new(eth, shared.clone()), FakeQueue::with_room_for(100));
        start_on(&shared.pool, ledger, Some(&queue), Metrics::default()).await
    }

    /// Submits a transaction as `eth_sendRawTransaction` does.
    async fn send(&self, raw: Raw) -> Result<(), Refusal> {
        let shared = &self.shared;
        shared.pool.submit(vec![admission::read(&shared.senders, &Tx(raw.0))?]).await.pop().unwrap()
    }

    async fn until_status(&self, tx: &SignedEvTx, status: Status) {
        let reached = async {
            while self.shared.pool.status(&tx.hash()) != status {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(60), reached).await.unwrap();
    }
}

async fn candidates(mempool: &Addr<Mempool>) -> Vec<Raw> {
    let batch = mempool.send(NextBatch { height: Height(1), max_bytes: 1 << 20 }).await.unwrap();
    batch.txs.into_iter().map(|tx| Raw(tx.0)).collect()
}

/// Posts a transaction as `POST /tx` does.
async fn post(mempool: &Addr<Mempool>, raw: Raw) -> Receipt {
    let posted = mempool.send(PostTxs { txs: vec![Tx(raw.0)], since: None }).await.unwrap();
    posted.unwrap().receipts.remove(0)
}

#[actix::test]
async fn type_0x76_reaches_a_block_in_nonce_order() {
    let mut node = Node::start().await;
    let mempool = node.start_pool().await;
    node.fund(1, 2 * GAS_COST);
    node.fund(SPONSOR, GAS_COST);
    let own = sign(transfer(CHAIN_ID, 0, 1), &Key::of(1), None).encoded();
    let plain = Key::of(1).raw(unsigned(1));
    let free = sponsored(2, transfer(CHAIN_ID, 0, 0));
    node.send(plain.clone()).await.unwrap();
    assert!(matches!(post(&mempool, own.clone()).await, Receipt::Queued(_)));
    node.send(as_sent_by_wallets(&free)).await.unwrap();

    let txs = candidates(&mempool).await;
    assert_eq!(txs, [own, plain, free.encoded()]);
    assert_eq!(node.choose(&txs, 0).await.unwrap(), [At(0), At(1), At(2)]);
    node.execute(1, &txs).await.unwrap();
    assert_eq!(node.client.chain().head().1, txs);
}

#[actix::test]
async fn a_second_encoding_is_not_queued() {
    let node = Node::start().await;
    let mempool = node.start_pool().await;
    node.fund(SPONSOR, 2 * GAS_COST);
    let tx = sponsored(2, transfer(CHAIN_ID, 0, 0));
    assert!(matches!(post(&mempool, as_sent_by_wallets(&tx)).await, Receipt::Queued(_)));
    let second = post(&mempool, tx.encoded()).await;
    assert!(
        matches!(&second, Receipt::Dropped(_, reason) if reason.starts_with("already known")),
        "{second:?}"
    );
    assert_eq!(node.shared.pool.status(&tx.hash()), Status::Ready);
    assert_eq!(candidates(&mempool).await, [as_sent_by_wallets(&tx)]);
}

#[actix::test]
async fn admission_checks_signatures_gas_and_both_balances() {
    let node = Node::start().await;
    let _mempool = node.start_pool().await;
    node.fund(SPONSOR, 2 * GAS_COST);
    let (valid, invalid) = (|| transfer(CHAIN_ID, 0, 0), Signature::new(U256::ZERO, U256::ZERO, false));
    let send = async |tx: SignedEvTx| node.send(tx.encoded()).await;
    assert_eq!(
        send(SignedEvTx { signature: invalid, ..sponsored(1, valid()) }).await,
        Err(Refusal::bad_signature())
    );
    assert_eq!(
        send(SignedEvTx { sponsor_signature: Some(invalid), ..sponsored(1, valid()) }).await,
        Err(Refusal::Sponsor)
    );
    let little_gas = send(sponsored(1, EvTx { gas_limit: 20_999, ..valid() })).await;
    assert_eq!(little_gas, Err(Refusal::IntrinsicGas { have: 20_999, want: 21_000 }));
    assert!(matches!(send(sign(valid(), &Key::of(1), None)).await, Err(Refusal::Funds { .. })));
    let with_value = send(sponsored(1, transfer(CHAIN_ID, 0, 1))).await;
    assert!(matches!(with_value, Err(Refusal::Funds { .. })), "the sponsor pays only the gas");

    // The sponsor's balance must cover all its pending transactions, except a replaced one.
    send(sponsored(1, valid())).await.unwrap();
    let dearer = EvTx { max_fee_per_gas: 1_500_000_000, max_priority_fee_per_gas: 2, ..valid() };
    send(sponsored(1, dearer)).await.unwrap();
    assert!(matches!(send(sponsored(2, valid())).await, Err(Refusal::SponsorFunds { .. })));
    send(sponsored(2, EvTx { gas_limit: 50_000, ..valid() })).await.unwrap();
}

#[test]
fn ethereums_rules_refuse_type_0x76() {
    let tx = Tx(sponsored(1, transfer(CHAIN_ID, 0, 0)).encoded().0);
    let refusal = crate::rules::tx::decode(&tx.0).unwrap_err();
    assert_eq!(admission::read(&Senders::default(), &tx).unwrap_err(), crate::rules::tx::Refusal::Type(0x76));
    assert_eq!(admission::read_all(&Senders::default(), &[&tx]).remove(0).unwrap_err(), refusal);
}

#[actix::test]
async fn a_transaction_waits_while_its_sponsor_cannot_pay() {
    let mut node = Node::start().await;
    let mempool = node.start_pool().await;
    node.fund(SPONSOR, GAS_COST);
    node.fund(2, GAS_COST);
    let (tx, other) = (sponsored(1, transfer(CHAIN_ID, 0, 0)), Key::of(2).raw(unsigned(0)));
    node.send(tx.encoded()).await.unwrap();
    node.send(other.clone()).await.unwrap();
    let held = || HoldTxs(vec![Tx(tx.encoded().0).hash()]);

    node.fund(SPONSOR, GAS_COST - 1);
    node.execute(1, &[]).await.unwrap();
    assert_eq!(node.choose(&[tx.encoded(), other.clone()], 0).await.unwrap(), [Hold, At(1)]);
    mempool.do_send(held());
    node.until_status(&tx, Status::Waiting(Obstacle::SponsorFunds)).await;
    assert_eq!(candidates(&mempool).await, std::slice::from_ref(&other));

    node.fund(SPONSOR, GAS_COST);
    node.execute(2, &[]).await.unwrap();
    mempool.do_send(held());
    node.until_status(&tx, Status::Ready).await;
    assert_eq!(candidates(&mempool).await, [tx.encoded(), other]);
}

#[tokio::test]
async fn a_block_spends_a_sponsors_balance_only_once() {
    let mut node = Node::start().await;
    node.fund(SPONSOR, 3 * GAS_COST - 1);
    node.fund(2, GAS_COST);
    let txs = [
        sponsored(1, transfer(CHAIN_ID, 0, 0)).encoded(),
        sponsored(SPONSOR, transfer(CHAIN_ID, 0, 0)).encoded(),
        sponsored(2, transfer(CHAIN_ID, 0, 0)).encoded(),
        Key::of(2).raw(unsigned(1)),
        sponsored(3, EvTx { gas_limit: 21_000, ..transfer(CHAIN_ID, 0, 0) }).encoded(),
    ];
    assert_eq!(node.choose(&txs, 0).await.unwrap(), [At(0), At(1), Hold, Hold, At(4)]);
}

#[actix::test]
async fn deployments_are_limited_by_the_chains_own_limit() {
    let deploy = |from: u64, size: usize| {
        let input = vec![0; size].into();
        Key::of(from).raw(TxEip1559 { to: TxKind::Create, gas_limit: 2_000_000, input, ..unsigned(0) })
    };
    let calls = vec![Call { input: vec![0; 80_001].into(), ..Call::default() }];
    let batch = EvTx { calls, gas_limit: 2_000_000, max_fee_per_gas: 10, ..transfer(CHAIN_ID, 0, 0) };
    let txs = [
        deploy(1, 49_152),
        deploy(2, 60_000),
        deploy(3, 80_000),
        deploy(4, 100_000),
        sign(batch, &Key::of(5), None).encoded(),
    ];
    let mut node = Node::start().await;
    (1..=5).for_each(|key| node.fund(key, GAS_COST));
    let _mempool = node.start_pool().await;
    node.send(txs[1].clone()).await.unwrap();
    for (limit, expected) in [
        (None, [At(0), Remove, Remove, Remove, Remove]),
        (Some(40_000), [At(0), At(1), At(2), Remove, Remove]),
        (Some(131_072), [At(0), At(1), At(2), At(3), At(4)]),
    ] {
        node.client.chain().contract_size_limit = limit;
        assert_eq!(node.choose(&txs, 0).await.unwrap(), expected, "{limit:?}");
    }
}

#[tokio::test]
async fn a_creation_by_an_unlisted_sender_takes_no_block_space() {
    let deploy =
        |from| Key::of(from).raw(TxEip1559 { to: TxKind::Create, gas_limit: 100_000, ..unsigned(0) });
    let batch = EvTx { calls: vec![Call::default()], ..transfer(CHAIN_ID, 0, 0) };
    let txs = [deploy(1), Key::of(2).raw(unsigned(0)), deploy(3), sign(batch, &Key::of(4), None).encoded()];
    let mut node = Node::start().await;
    (1..=100).for_each(|key| node.fund(key, GAS_COST));
    assert_eq!(node.choose(&txs[..3], 0).await.unwrap(), [At(0), At(1), At(2)], "there is no list");
    node.client.chain().deployers = Some(vec![Key::of(1).address()]);
    assert_eq!(node.choose(&txs, 0).await.unwrap(), [At(0), At(1), Remove, Remove]);

    let flood: Vec<Raw> = (2..=100).map(deploy).collect();
    assert_eq!(node.choose(&flood, 0).await.unwrap(), [vec![Remove; 64], vec![Later; 35]].concat());
}

/// Full nodes of earlier versions halt unless every forced transaction with the status `Ok` is in a block.
#[tokio::test]
async fn the_statuses_of_forced_transactions_are_stable() {
    let with_gas = |gas_limit| Key::of(1).raw(TxEip1559 { gas_limit, ..unsigned(0) });
    let (txs, statuses): (Vec<Raw>, Vec<FilterStatus>) = [
        (without_sender(), FilterStatus::Ok),
        (Raw::from_static(&[0xc0, 1]), FilterStatus::Ok),
        (Raw::from_static(&[0, 1]), FilterStatus::Ok),
        (Raw::from_static(&[2, 1]), Remove),
        (Raw::from_static(&[0x77, 0xc0]), Remove),
        (with_blob(), Remove),
        (sign(transfer(CHAIN_ID, 0, 0), &Key::of(1), None).encoded(), Remove),
        (with_gas(GAS_LIMIT + 1), Remove),
        (with_gas(GAS_LIMIT - 21_000), FilterStatus::Ok),
        (with_gas(21_000), FilterStatus::Postpone),
    ]
    .into_iter()
    .unzip();
    let mut node = Node::start().await;
    let request = FilterTxs { txs: listed(&txs), max_bytes: 1 << 20, forced: txs.len() };
    assert_eq!(node.engine.filter_txs(request).await.unwrap(), statuses);
    assert_eq!(node.choose(&txs, txs.len()).await.unwrap(), statuses);
    assert_eq!(node.choose(&txs[..6], 0).await.unwrap(), [Remove; 6], "a queued one is not owed");
}

#[test]
fn only_the_admins_rotation_to_an_unknown_key_is_removed() {
    let call = Call { to: PRECOMPILE.into(), value: U256::ZERO, input: set_next_proposer([7; 32].into()) };
    let tx = EvTx { calls: vec![call], ..transfer(CHAIN_ID, 0, 0) };
    for admins in [Key::of(0).raw(tx.terms()), sign(tx.clone(), &Key::of(0), None).encoded()] {
        actix::System::new().block_on(async {
            let (mut node, voter) = (Node::start().await, Voter.start());
            node.shared.pool.check_rotations(voter.clone().recipient());
            node.client.chain().proposer_admin = Key::of(0).address();
            (0..2).for_each(|key| node.fund(key, GAS_COST));
            let txs = [admins, Key::of(1).raw(tx.terms())];
            assert_eq!(node.choose(&txs, 0).await, Ok(vec![Later, At(1)]));
            // The engine's survey precedes this one.
            voter.send(SurveyKeys).await.unwrap();
            assert_eq!(node.choose(&txs, 0).await, Ok(vec![Remove, At(1)]));
        });
    }
}
