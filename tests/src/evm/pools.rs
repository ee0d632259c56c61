//! Runs the real pool on every member, and checks it once the cluster is at rest.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use alloy_consensus::Header;
use alloy_primitives::{Address, B256};
use async_trait::async_trait;
use baton_actors::execution::engine::Execution;
use baton_evm_engine::EvmHandle;
use baton_evm_engine::pool::{Config, Ledger, Metrics, Order, Pool, Reading, StoreLedger};
use baton_evm_engine::rules::amendment::LiveChain;
use baton_evm_engine::rules::pending::PendingTx;
use baton_evm_engine::rules::tx::Refusal;
use baton_evm_engine::state::records;
use baton_messages::engine::EngineError;
use baton_messages::types::{Hash, Tx};
use baton_storage::{Backend, Reader};
use baton_wiring::wiring;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::broadcast::error::RecvError;
use tokio::time::Instant;

use super::abuse::Abuse;
use super::careless::Careless;
use super::fates::Fates;
use super::files::Files;
use super::{EvmChain, chain, open_with};
use crate::app::{ChainApp, RuleFiles, Sender, SimApp, SimPools};
use crate::cluster::{Cluster, HEARTBEAT};
use crate::history::{Coverage, History};
use crate::moments::{self, Moment};
use crate::node::{Machine, QUEUE_BYTES};

/// Lifetime of a waiting transaction. It is shorter than many faults and than the interval of resends.
const LIFETIME: Duration = Duration::from_secs(2);

/// Time limit for a pool to equal its queue once no client sends.
const EQUAL_WITHIN: Duration = Duration::from_secs(1);

/// Time limit for all pools to become empty. A transaction can wait one lifetime on the member that accepted it,
/// and another one on the leader.
const EMPTY_WITHIN: Duration = Duration::from_secs(10);

/// One boot of a member: its pool, and the state of its engine. Clones share both.
#[derive(Clone)]
pub(super) struct Boot {
    node: usize,
    pub(super) shared: EvmHandle,
    /// Replaced whenever the engine restarts. `None` until it is opened.
    state: Arc<Mutex<Option<Arc<dyn Backend>>>>,
    /// The source of the settings record, in a history with a rollout.
    record: Option<Reader>,
}

impl Boot {
    pub(super) fn new(node: usize, chain: impl Into<LiveChain>, pool: Pool, record: Option<Reader>) -> Self {
        let mut shared = EvmHandle::new(chain);
        shared.pool = pool;
        Self { node, shared, state: Arc::default(), record }
    }

    pub(super) const fn pool(&self) -> &Pool {
        &self.shared.pool
    }

    pub(super) fn opened(&self) -> Option<Arc<dyn Backend>> {
        self.state.lock().clone()
    }

    pub(super) fn state(&self) -> Arc<dyn Backend> {
        self.opened().expect("the engine is opened before the node starts")
    }

    pub(super) fn ledger(&self) -> StoreLedger {
        StoreLedger::new(self.shared.rules.clone(), self.shared.senders.clone(), self.state())
    }
}

impl SimApp for Boot {
    fn open(&self, state: Arc<dyn Backend>) -> Result<Box<dyn Execution>, EngineError> {
        *self.state.lock() = Some(Arc::clone(&state));
        open_with(self.node, state, self.shared.clone(), self.record.clone())
    }

    fn tx(&self, sender: Sender, number: u64, text: String) -> Tx {
        EvmChain.tx(sender, number, text)
    }
}

#[derive(Clone)]
struct SharedFates(Arc<Mutex<Fates>>);

impl SharedFates {
    fn lock(&self) -> MutexGuard<'_, Fates> {
        self.0.lock()
    }
}

/// The real ledger, which also reports each transaction that is offered to the pool.
pub(super) struct ObservedLedger {
    boot: Boot,
    /// `None` if the history does not check fates.
    fates: Option<SharedFates>,
}

impl ObservedLedger {
    pub(super) const fn without_fates(boot: Boot) -> Self {
        Self { boot, fates: None }
    }
}

#[async_trait(?Send)]
impl Ledger for ObservedLedger {
    fn decode(&self, txs: &[&Tx]) -> Vec<Result<PendingTx, Refusal>> {
        let decoded = self.boot.ledger().decode(txs);
        if let Some(fates) = &self.fates {
            fates.lock().offered(self.boot.node, decoded.iter().flatten());
        }
        decoded
    }

    fn check(&self, head: &Header, tx: &PendingTx) -> Result<(), Refusal> {
        if let Some(fates) = &self.fates {
            fates.lock().offered(self.boot.node, [tx]);
        }
        self.boot.ledger().check(head, tx)
    }

    async fn read(&self, addresses: &BTreeSet<Address>) -> Result<Reading, String> {
        if let Some(fates) = &self.fates {
            fates.lock().note_time(self.boot.node);
            fates.lock().note_mined(self.boot.node);
        }
        self.boot.ledger().read_now(addresses)
    }

    fn changed(&self, from: u64, to: u64) -> Option<Vec<Address>> {
        self.boot.ledger().changed(from, to)
    }

    fn is_external(&self) -> bool {
        false
    }
}

/// The pools of one history, and the clients that misuse them.
pub(super) struct Pools {
    abuse: Abuse,
    config: Config,
    fates: SharedFates,
    clients: RefCell<Careless>,
    files: Option<Files>,
}

impl Pools {
    pub(super) fn new(history: &History) -> Self {
        super::work::HAS_FEES.set(history.seed % 7 >= 4);
        super::work::AMSTERDAM.set(super::work::draw_amsterdam(history));
        let config = Config {
            // Not the lowest bits of the seed, because those select the trial.
            order: if history.seed.count_ones().is_multiple_of(2) { Order::Tip } else { Order::Arrival },
            min_tip: 1,
            sender_txs: 0,
            lifetime: LIFETIME,
            max_txs: usize::try_from(history.shape.limits.queue_txs).unwrap_or(usize::MAX),
            max_bytes: QUEUE_BYTES,
            max_waiting: usize::MAX,
        };
        let fates = SharedFates(Arc::new(Mutex::new(Fates::new(config))));
        Self {
            abuse: Abuse::of(history),
            config,
            fates,
            files: Files::draw(history),
            clients: RefCell::new(Careless::new(history, config.max_txs)),
        }
    }

    fn boot(&self, node: usize) -> Boot {
        self.fates.lock().boot(node).clone()
    }

    /// Waits for the departure of each transaction that the pool stores, and checks its fate at that moment.
    fn watch(&self, node: usize, pool: &Pool) {
        let (mut feed, pool, fates) = (pool.subscribe(), pool.clone(), self.fates.clone());
        let watch_one = move |hash: B256| {
            let (pool, fates) = (pool.clone(), fates.clone());
            actix::spawn(async move {
                if let Ok(Some(fate)) = pool.departure(hash).await {
                    fates.lock().dropped(node, hash, &fate, Some(Instant::now()));
                    moments::reach(Moment::TxDropped, Some(node));
                }
            })
        };
        actix::spawn(async move {
            loop {
                match feed.recv().await {
                    Ok(tx) => drop(watch_one(*tx.tx_hash())),
                    Err(RecvError::Lagged(count)) => panic!("the checks missed {count} transactions"),
                    Err(RecvError::Closed) => return,
                }
            }
        });
    }

    /// Returns the transactions in a member's pool, and those in the queue on its disk.
    fn pending(&self, cluster: &Cluster, node: usize) -> [BTreeSet<Hash>; 2] {
        let content = self.boot(node).pool().content(None).into_values();
        let shown = content.flat_map(|content| content.gapless.into_iter().chain(content.gapped));
        let queued = cluster.node(node).store().queue().load().expect("the faults have ended");
        [shown.map(|tx| tx.id).collect(), queued.iter().map(|(_, tx)| tx.hash()).collect()]
    }

    /// Advances time until `holds` is true for the pool and the queue of every member.
    fn wait(
        &self,
        cluster: &mut Cluster,
        members: &[usize],
        (problem, within): (&str, Duration),
        holds: impl Fn(&[BTreeSet<Hash>; 2]) -> bool,
    ) {
        let deadline = cluster.elapsed() + within;
        loop {
            let mut pending = members.iter().map(|node| (node, self.pending(cluster, *node)));
            let Some((node, [pool, queue])) = pending.find(|(_, pending)| !holds(pending)) else { return };
            assert!(cluster.elapsed() < deadline, "P3: n{node} {problem}: pool {pool:?}, queue {queue:?}");
            pass(cluster, HEARTBEAT);
        }
    }

    /// Checks that the members have the same Ethereum block at their lowest height. Its hash covers all earlier
    /// blocks and states, so a result that was built but not committed has left no trace.
    fn check_same_blocks(&self, members: &[usize]) {
        let states: Vec<_> = members.iter().map(|node| self.boot(*node).state()).collect();
        let head = |state: &Arc<dyn Backend>| records::head(state.as_ref()).expect("it can be read");
        let Some(number) = states.iter().filter_map(head).map(|head| head.number).min() else { return };
        let block = |state: &Arc<dyn Backend>| records::block_record(state.as_ref(), number);
        let blocks = states.iter().filter_map(|state| block(state).expect("it can be read"));
        let hashes: BTreeSet<B256> = blocks.map(|block| block.hash).collect();
        assert_eq!(hashes.len(), 1, "P5: the members have {hashes:?} as Ethereum block {number}");
    }
}

/// Like `Cluster::pass`, but skips idle time.
pub fn pass(cluster: &mut Cluster, time: Duration) {
    cluster.advance(time);
}

impl SimPools for Pools {
    fn start(&self, node: usize, machine: &Machine) -> (ChainApp, wiring::Pool) {
        let (file, record) = self.files.as_ref().and_then(|files| files.loaded.take()).unzip();
        let pool = Pool::new(self.config);
        let boot = Boot::new(node, file.unwrap_or_else(chain), pool.clone(), record);
        self.fates.lock().started(node, boot.clone(), machine.oracle.clone());
        self.watch(node, &pool);
        let ledger = ObservedLedger { boot: boot.clone(), fates: Some(self.fates.clone()) };
        (ChainApp::new(boot), baton_wiring::mempool::actor(pool, ledger, Metrics::default()))
    }

    fn report_drops(&self, node: usize) {
        self.fates.lock().sweep(node);
    }

    fn next_ms(&self) -> u64 {
        self.clients.borrow().next_ms()
    }

    fn step(&self, now_ms: u64, cluster: &mut Cluster) {
        self.clients.borrow_mut().step(now_ms, cluster, |node| self.boot(node));
    }

    fn settle(&self, cluster: &mut Cluster, members: &[usize]) {
        // Equal sets prove little if they are empty, so leave a waiting transaction with each member.
        for node in members {
            self.clients.borrow_mut().leave_waiting(cluster, *node, self.boot(*node));
        }
        pass(cluster, HEARTBEAT * 10);
        let differs = ("has a pool that differs from its queue", EQUAL_WITHIN);
        self.wait(cluster, members, differs, |[pool, queue]| pool == queue);
        let keeps = ("keeps transactions that are mined, dropped or too old", EMPTY_WITHIN);
        self.wait(cluster, members, keeps, |pending| pending.iter().all(BTreeSet::is_empty));
        self.abuse.run(cluster, members, |node| self.boot(node));
        self.check_same_blocks(members);
    }

    fn rule_files(&self) -> Option<&dyn RuleFiles> {
        Some(self.files.as_ref()?)
    }

    fn coverage(&self) -> Coverage {
        self.fates.lock().coverage.clone()
    }
}
