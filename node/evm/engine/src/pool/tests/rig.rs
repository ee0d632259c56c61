//! A leader's pool, queue and engine, and a follower's engine that checks every block.

use std::sync::Arc;
use std::time::Duration;

use actix::Addr;
use alloy_consensus::TxEip1559;
use alloy_primitives::{Address, B256, TxKind, U256, keccak256};
use baton_messages::chain::{Block, Data, Header, Metadata};
use baton_messages::cluster::{ForwardError, ForwardedTxs};
use baton_messages::engine::{BlockExecuted, BuildBlock, FilterTxs, InitChain, TxResult};
use baton_messages::sequencer::{DropTxs, HoldTxs, NextBatch, QueueChanged, Receipt};
use baton_messages::types::{Hash, Height, MemberId, Timestamp, Tx};
use baton_ports::build;
use baton_ports::engine::Execution;
use baton_storage::memory::Disk;
use serde_json::Value;

use crate::dev::Key;
use crate::fixtures::queue::{FakeQueue, start_measured};
use crate::pool::{Config, Mempool, Metrics, Order, Pool, Status};
use crate::rules::admission;
use crate::rules::genesis::{self, Fund};
use crate::rules::tx::Refusal;
use crate::rules::upcoming::Clock;
use crate::state::{self, records};
use crate::{Chain, Evm, EvmHandle};

pub(super) const CHAIN: u64 = 4242;
pub(super) const GWEI: u128 = 1_000_000_000;
pub(super) const ETHER: u128 = 1_000_000_000 * GWEI;

/// The accounts below this number have 100 ether.
pub(super) const FUNDED: u64 = 8;

/// Returns the settings of a new chain, with room for `max_txs` transactions.
pub(super) fn by_tip(max_txs: usize) -> Config {
    Config { order: Order::Tip, min_tip: 1, max_txs, ..Config::default() }
}

/// Returns a transfer of nothing with a fee cap of 10 gwei above its tip.
pub(super) fn transfer(nonce: u64, tip: u128) -> TxEip1559 {
    TxEip1559 {
        chain_id: CHAIN,
        nonce,
        gas_limit: 21_000,
        max_fee_per_gas: 10 * GWEI + tip,
        max_priority_fee_per_gas: tip,
        to: TxKind::Call(Address::repeat_byte(9)),
        ..TxEip1559::default()
    }
}

pub(super) fn signed(from: u64, tx: TxEip1559) -> Tx {
    Tx(Key::of(from).raw(tx).0)
}

pub(super) fn hash(tx: &Tx) -> B256 {
    keccak256(&tx.0)
}

pub(super) struct Rig {
    pub(super) pool: Pool,
    pub(super) mempool: Addr<Mempool>,
    pub(super) queue: Addr<FakeQueue>,
    pub(super) metrics: Metrics,
    /// The time for building a block.
    pub(super) budget: Duration,
    shared: EvmHandle,
    disk: Disk,
    leader: Evm,
    follower: (Evm, EvmHandle),
    height: Height,
}

impl Rig {
    pub(super) async fn new(config: Config) -> Self {
        Self::with_genesis(config, |_| {}).await
    }

    pub(super) async fn with_genesis(config: Config, edit: impl FnOnce(&mut Value)) -> Self {
        Self::with_clock(config, Clock::default(), edit).await
    }

    /// The clock is the pool's. Block `n` always has the time 1 700 000 000 + `n`.
    pub(super) async fn with_clock(config: Config, clock: Clock, edit: impl FnOnce(&mut Value)) -> Self {
        tokio::time::pause();
        let fund = |number| Fund { address: Key::of(number).address(), balance: U256::from(100 * ETHER) };
        let mut genesis: Value =
            serde_json::from_str(&genesis::new(CHAIN, &Vec::from_iter((0..FUNDED).map(fund)))).unwrap();
        edit(&mut genesis);
        let chain = Arc::new(Chain::read(&genesis.to_string()).unwrap());
        let open = async |disk: &Disk, pool| {
            let mut shared = EvmHandle::new(Arc::clone(&chain));
            shared.pool = pool;
            shared.clock = clock.clone();
            let mut engine =
                Evm::open(Arc::new(disk.attach()), shared.clone(), crate::Config::default()).unwrap();
            let init =
                InitChain { time: Timestamp(0), initial_height: Height(1), chain_id: "test".to_owned() };
            engine.init_chain(init).await.unwrap();
            (engine, shared)
        };
        let (disk, pool, metrics) = (Disk::new(), Pool::new(config), Metrics::default());
        let ((leader, shared), follower) =
            (open(&disk, pool.clone()).await, open(&Disk::new(), Pool::default()).await);
        let queue = FakeQueue::with_room_for(config.max_txs);
        let mempool = start_measured(&shared, Arc::new(disk.attach()), Some(&queue), metrics.clone()).await;
        Self {
            pool,
            mempool,
            queue,
            metrics,
            budget: Duration::from_secs(1),
            shared,
            disk,
            leader,
            follower,
            height: Height(0),
        }
    }

    pub(super) async fn send(&self, tx: &Tx) -> Result<(), Refusal> {
        self.pool.submit(vec![admission::read(&self.shared.senders, tx)?]).await.pop().unwrap()
    }

    /// Submits a transaction that must be accepted, and returns it.
    pub(super) async fn accepted(&self, from: u64, tx: TxEip1559) -> Tx {
        let tx = signed(from, tx);
        self.send(&tx).await.unwrap();
        tx
    }

    pub(super) async fn forward(&self, txs: &[Tx]) -> Result<Vec<Receipt>, ForwardError> {
        let message = ForwardedTxs { from: MemberId(2), txs: txs.to_vec(), checked: self.height };
        self.mempool.send(message).await.unwrap()
    }

    pub(super) fn status(&self, tx: &Tx) -> Status {
        self.pool.status(&hash(tx))
    }

    pub(super) fn is_mined(&self, tx: &Tx) -> bool {
        records::place(&self.disk.attach(), &hash(tx)).unwrap().is_some()
    }

    pub(super) fn mined_nonce(&self, from: u64) -> u64 {
        state::account(&self.disk.attach(), Key::of(from).address())
            .unwrap()
            .map_or(0, |account| account.nonce)
    }

    pub(super) fn base_fee(&self) -> u64 {
        self.shared.chain().next_base_fee(&self.shared.newest().unwrap())
    }

    /// Returns the ids in the sequencer's queue, once all actors are idle.
    pub(super) async fn queued(&self) -> Vec<Hash> {
        tokio::time::sleep(Duration::from_millis(1)).await;
        FakeQueue::visit(&self.queue, |queue| queue.txs.clone()).await
    }

    pub(super) async fn mine(&mut self) -> Vec<Tx> {
        self.mine_with(vec![]).await
    }

    /// Produces a block as the executor does, and returns its list.
    pub(super) async fn mine_with(&mut self, forced: Vec<Tx>) -> Vec<Tx> {
        self.height = self.height.next();
        let (height, max_bytes, count) = (self.height, 4 << 20, forced.len());
        let batch = self.mempool.send(NextBatch { height, max_bytes }).await.unwrap();
        assert!(batch.current);
        let queued: Vec<Tx> = batch.txs.into_iter().filter(|tx| !forced.contains(tx)).collect();
        let (txs, time) = ([forced, queued].concat(), Timestamp((1_700_000_000 + height.0) * 1_000_000_000));
        let candidates = FilterTxs { txs: txs.clone(), max_bytes, forced: count };
        let built = self.leader.build_block(BuildBlock { candidates, time, budget: self.budget }).await;
        let chosen = build::filtered(txs, &built.unwrap().statuses, count);
        self.mempool.do_send(HoldTxs(chosen.hold));
        self.mempool.do_send(DropTxs { hashes: chosen.remove, reason: "rejected by the engine".to_owned() });
        self.leader.finish_build().await;

        let committed: Vec<Hash> = chosen.take.iter().map(Tx::hash).collect();
        let data =
            Data { metadata: Some(Metadata { height, time, ..Metadata::default() }), txs: chosen.take };
        let validator_hash = self.shared.chain().rules().notice(height);
        let block = Block::shared(Header { height, time, validator_hash, ..Header::default() }, data);
        let executed = self.leader.execute_block(Arc::clone(&block)).await.unwrap();
        assert_eq!(self.follower.0.execute_block(Arc::clone(&block)).await.unwrap(), executed);
        assert_eq!(self.follower.1.newest(), self.shared.newest());
        let mut queued_results = executed.results.iter().skip(chosen.forced - chosen.forced_out);
        assert!(
            queued_results.all(|result| matches!(result, TxResult::Applied(_))),
            "a queued transaction is skipped"
        );

        // The two events reach a pool in either order.
        let executed = BlockExecuted(executed);
        if height.0.is_multiple_of(2) {
            self.mempool.do_send(executed.clone());
            self.queued().await;
        }
        let scan = move |queue: &mut FakeQueue| {
            queue.txs.retain(|id| !committed.contains(id));
            queue.notify(QueueChanged::Scanned { height, committed });
        };
        FakeQueue::visit(&self.queue, scan).await;
        if !height.0.is_multiple_of(2) {
            self.mempool.do_send(executed);
        }
        self.queued().await;
        block.txs().to_vec()
    }
}
