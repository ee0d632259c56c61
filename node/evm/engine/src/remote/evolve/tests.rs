//! Tests the execution of committed blocks against a fake of ev-reth.

use std::sync::Arc;
use std::time::Duration;

use alloy_consensus::{SignableTransaction, TxEip1559, TxEip4844, TxEnvelope};
use alloy_eips::eip2718::Encodable2718;
use alloy_primitives::{Address, Signature, TxKind};
use baton_messages::chain::{Block, Data, Header};
use baton_messages::engine::{BuildBlock, Executed, FilterStatus, FilterTxs, InitChain, TxResult};
use baton_messages::sync::Mutex;
use baton_messages::types::{Hash, Height, Timestamp};
use baton_ports::engine::{Execution, Sharing};
use baton_storage::memory::Disk;

use super::fake::{CHAIN_ID, EvReth};
use super::*;
use crate::dev::Key;
use crate::fixtures::ev_tx::{as_sent_by_wallets, sign, transfer as ev_transfer, with_high_s};
use crate::remote::token::Secret;
use crate::remote::{Config, Dialect, RemoteHandle};

/// The address of the chain's proposer.
const PROPOSER: B256 = B256::repeat_byte(0xaa);

/// An engine with its client and its store.
pub(super) struct Node {
    pub(super) client: EvReth,
    pub(super) engine: Remote,
    pub(super) shared: RemoteHandle,
    pub(super) url: String,
    disk: Disk,
}

impl Node {
    pub(super) async fn start() -> Self {
        let (client, url) = EvReth::start().await;
        Self::open(client, url, Disk::new()).await
    }

    async fn open(client: EvReth, url: String, disk: Disk) -> Self {
        let genesis = client.chain().blocks[0].0.hash_slow();
        let config = Config {
            eth_url: url.clone(),
            engine_url: url.clone(),
            secret: Secret::read(&"07".repeat(32)).unwrap(),
            genesis,
            fee_recipient: Address::ZERO,
            dialect: Dialect::Evolve,
            within: Duration::from_secs(60),
            block_bytes: 1 << 20,
            follows: false,
            clock: Arc::new(|| 0),
        };
        let shared = RemoteHandle::default();
        let mut engine = Remote::new(config, Arc::new(disk.attach()), shared.clone()).unwrap();
        let shared = RemoteHandle { senders: engine.senders.clone(), ..shared };
        let init = InitChain { time: Timestamp(0), initial_height: Height(1), chain_id: "chain".to_owned() };
        engine.init_chain(init).await.unwrap();
        Self { client, engine, shared, url, disk }
    }

    pub(super) async fn execute(&mut self, number: u64, txs: &[Raw]) -> Result<Executed, EngineError> {
        self.engine.execute_block(block(number, txs)).await
    }

    /// Returns the leader's choice among `txs`, of which the first `forced` are forced.
    pub(super) async fn choose(
        &mut self,
        txs: &[Raw],
        forced: usize,
    ) -> Result<Vec<FilterStatus>, EngineError> {
        let candidates = FilterTxs { txs: listed(txs), max_bytes: 1 << 20, forced };
        let request = BuildBlock { candidates, time: Timestamp(0), budget: Duration::from_secs(1) };
        Ok(self.engine.build_block(request).await?.statuses)
    }
}

pub(super) fn listed(txs: &[Raw]) -> Vec<Tx> {
    txs.iter().map(|tx| Tx(tx.0.clone())).collect()
}

/// Returns a block. All blocks have the same second, as ev-reth allows.
fn block(number: u64, txs: &[Raw]) -> Arc<Block> {
    let header = Header { height: Height(number), time: Timestamp(101_000_000_000), ..Header::default() };
    Block::shared(header, Data { metadata: None, txs: listed(txs) })
}

#[actix::test]
async fn a_block_with_an_announced_rule_is_refused() {
    let mut node = Node::start().await;
    let chain =
        crate::fixtures::extensions::extended(crate::fixtures::extensions::with_sender_list("deny", &[]));
    let header = Header { validator_hash: chain.rules().notice(Height(1)), ..block(1, &[]).header().clone() };
    let error = node.engine.execute_block(Block::shared(header, Data::default())).await.unwrap_err();
    assert!(error.to_string().contains("an external Ethereum client cannot apply"), "{error}");
}

pub(super) fn unsigned(nonce: u64) -> TxEip1559 {
    let to = TxKind::Call(Address::ZERO);
    TxEip1559 {
        chain_id: CHAIN_ID,
        nonce,
        gas_limit: 21_000,
        max_fee_per_gas: 10,
        to,
        ..TxEip1559::default()
    }
}

fn transfer(nonce: u64) -> Raw {
    Key::of(1).raw(unsigned(nonce))
}

/// Returns a transfer that decodes, but has no sender.
pub(super) fn without_sender() -> Raw {
    with_signature(Signature::new(U256::ZERO, U256::ZERO, false))
}

fn with_signature(signature: Signature) -> Raw {
    TxEnvelope::from(unsigned(0).into_signed(signature)).encoded_2718().into()
}

pub(super) fn with_blob() -> Raw {
    let blob_versioned_hashes = vec![B256::repeat_byte(1)];
    Key::of(2).raw(TxEip4844 {
        chain_id: CHAIN_ID,
        gas_limit: 21_000,
        blob_versioned_hashes,
        ..TxEip4844::default()
    })
}

fn skipped(executed: &Executed) -> Vec<usize> {
    let is_skipped = |index: &usize| matches!(executed.results[*index], TxResult::Skipped(_));
    (0..executed.results.len()).filter(is_skipped).collect()
}

#[tokio::test]
async fn fatal_transactions_are_skipped_without_a_search() {
    let key = Key::of(2);
    let mut ev_tx = sign(ev_transfer(CHAIN_ID, 0, 1), &key, None);
    ev_tx.signature = Signature::new(U256::ZERO, U256::ZERO, false);
    let mut overflowing = ev_transfer(CHAIN_ID, 0, 1);
    overflowing.calls[0].value = U256::MAX;
    let fatal = [
        without_sender(),
        with_signature(with_high_s(key.sign_hash(unsigned(0).signature_hash()))),
        ev_tx.encoded(),
        key.raw(TxEip1559 { value: U256::MAX, ..unsigned(0) }),
        key.raw(TxEip1559 { max_fee_per_gas: u128::MAX, max_priority_fee_per_gas: u128::MAX, ..unsigned(0) }),
        // This cost overflows only with the base fee added.
        key.raw(TxEip1559 {
            max_fee_per_gas: u128::MAX,
            max_priority_fee_per_gas: u128::MAX / 21_000,
            ..unsigned(0)
        }),
        sign(overflowing, &key, None).encoded(),
        with_blob(),
        Raw::from_static(&[0xc0, 1]),
        Raw::from_static(&[0x76, 1]),
        Raw::new(),
    ];
    let txs = [&[transfer(0)], &fatal[..], &[transfer(1)]].concat();
    let (mut leader, mut follower) = (Node::start().await, Node::start().await);
    for node in [&leader, &follower] {
        node.client.chain().fatal = fatal.iter().cloned().collect();
    }
    let shared = Arc::new(Mutex::new(None));
    let sender = Arc::clone(&shared);
    let mut sharing = Sharing::leading(move |hint| *sender.lock() = hint);
    let executed = leader.engine.execute_shared(block(1, &txs), &mut sharing).await.unwrap();
    assert_eq!(skipped(&executed), (1..=fatal.len()).collect::<Vec<_>>());
    assert_eq!(executed.results[1], TxResult::Skipped(Refusal::bad_signature().to_string()));
    let head = leader.client.chain().head();
    assert_eq!((&head.1[..], leader.client.chain().builds), (&[transfer(0), transfer(1)][..], 1));

    let mut sharing = Sharing::following(shared.lock().take());
    assert_eq!(follower.engine.execute_shared(block(1, &txs), &mut sharing).await, Ok(executed));
    assert!(sharing.is_used());
    assert_eq!(follower.client.chain().head(), head);
}

#[tokio::test]
async fn transactions_that_ev_reth_can_run_are_not_withheld() {
    let key = Key::of(2);
    let mut high_s = sign(ev_transfer(CHAIN_ID, 0, 1), &key, None);
    high_s.signature = with_high_s(high_s.signature);
    let generous = key.raw(TxEip1559 { max_fee_per_gas: u128::MAX, ..unsigned(1) });
    let txs = [high_s.encoded(), generous, Raw::from_static(&[0x77, 0xc0])];
    let mut node = Node::start().await;
    node.execute(1, &txs).await.unwrap();
    assert_eq!(node.client.chain().head().1, txs);
}

#[tokio::test]
async fn a_search_finds_other_transactions_that_fail_a_payload() {
    let txs: Vec<Raw> = (0..9).map(transfer).collect();
    let mut node = Node::start().await;
    node.client.chain().fatal = [transfer(2), transfer(7)].into();
    node.client.chain().dropped = [transfer(4)].into();
    assert_eq!(skipped(&node.execute(1, &txs).await.unwrap()), [2, 4, 7]);
    assert_eq!(node.client.chain().head().1, [0, 1, 3, 5, 6, 8].map(transfer));
}

#[tokio::test]
async fn a_lost_payload_is_not_blamed_on_a_transaction() {
    let txs = [transfer(0), transfer(1)];
    let mut node = Node::start().await;
    // The first request is lost, and so is the first request of the search.
    node.client.chain().lost = [1, 2].into();
    assert_eq!(skipped(&node.execute(1, &txs).await.unwrap()), [0; 0]);

    node.client.chain().lost = (0..100).collect();
    assert!(matches!(node.execute(2, &txs).await, Err(EngineError::Unavailable(_))));
    assert_eq!(node.client.chain().blocks.len(), 2);
}

#[tokio::test]
async fn a_gateways_error_is_not_blamed_on_a_transaction() {
    let txs = [transfer(0), transfer(1)];
    let mut node = Node::start().await;
    node.client.chain().blocked = [transfer(1)].into();
    assert!(matches!(node.execute(1, &txs).await, Err(EngineError::Unavailable(_))));
    node.client.chain().blocked.clear();
    assert_eq!(skipped(&node.execute(1, &txs).await.unwrap()), [0; 0]);
}

#[tokio::test]
async fn a_sponsored_transaction_is_known_by_its_canonical_hash() {
    let tx = sign(ev_transfer(CHAIN_ID, 0, 1), &Key::of(1), Some(&Key::of(2)));
    let txs = [as_sent_by_wallets(&tx)];
    let mut node = Node::start().await;
    node.client.chain().canonical = [(txs[0].clone(), tx.encoded())].into();
    let executed = node.execute(1, &txs).await.unwrap();
    assert_eq!(executed.results[..], [TxResult::Applied(tx.hash().to_vec().into())]);

    // A node without records recognises the client's block.
    let mut node = Node::open(node.client, node.url, Disk::new()).await;
    assert_eq!(node.execute(1, &txs).await, Ok(executed));
    assert_eq!(node.client.chain().builds, 1);
}

#[tokio::test]
async fn a_block_that_changes_the_proposer_names_it() {
    let other = B256::repeat_byte(0xbb);
    let mut node = Node::start().await;
    node.client.chain().proposers = vec![PROPOSER, PROPOSER, other, other, PROPOSER];
    assert_eq!(node.engine.next_proposer(Height(0)).await, Ok(None));
    for (number, named) in (1..).zip([None, Some(Hash(other.0)), None, Some(Hash(PROPOSER.0))]) {
        node.execute(number, &[]).await.unwrap();
        assert_eq!(node.engine.next_proposer(Height(number)).await, Ok(named), "block {number}");
        node = Node::open(node.client, node.url, node.disk).await;
        assert_eq!(node.engine.next_proposer(Height(number)).await, Ok(named), "restart at block {number}");
    }
    node.execute(5, &[]).await.unwrap();
    node.client.chain().blocks.truncate(3);
    assert!(node.engine.next_proposer(Height(5)).await.is_err(), "the client has lost the block");
    assert_eq!(node.engine.position().await.unwrap().height, Height(2));
    assert_eq!(node.engine.next_proposer(Height(2)).await, Ok(Some(Hash(other.0))));
}

#[tokio::test]
async fn an_initial_or_zero_proposer_is_no_change() {
    let other = B256::repeat_byte(0xbb);
    let mut node = Node::start().await;
    // Before each block, the client restarts with another genesis.
    let zero_at_4 = vec![other, other, other, other, B256::ZERO];
    for (number, proposers) in (1..).zip([vec![], vec![PROPOSER], vec![other], zero_at_4]) {
        node.client.chain().proposers = proposers;
        node.execute(number, &[]).await.unwrap();
        assert_eq!(node.engine.next_proposer(Height(number)).await, Ok(None), "block {number}");
    }
}
