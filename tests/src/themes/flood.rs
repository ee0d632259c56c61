//! Histories in which one sender offers more bytes than DA takes, while DA's rate changes and leaders fail (P11).

use std::cell::Cell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use alloy_consensus::TxEip1559;
use alloy_primitives::Address;
use async_trait::async_trait;
use baton_actors::availability::da_backlog::bytes_in_time;
use baton_actors::availability::da_submitter::batching::Strategy;
use baton_evm_engine::dev::Key;
use baton_messages::da::{Blob, DaError, DaHead, Namespace};
use baton_messages::epoch::Epochs;
use baton_messages::types::{DaHeight, Hash, Height, Tx};
use baton_ports::da::DaLayer;
use baton_wiring::wiring::Wiring;

use crate::evm::EvmChain;
use crate::history::faults::Faults;
use crate::history::{History, background};
use crate::{ChainApp, Cluster, ClusterPlan, SimApp};

/// The block time of the chain and of DA. Other times are counted in it, and rates in bytes per tick.
const TICK: Duration = Duration::from_millis(500);
pub const HIGH_RATE: usize = 50_000;
/// Two of the longest periods, and the delay of the headers' batch.
const LEVEL_LAG: u64 = 40;
const EPOCH: u64 = 200;
const SUBMISSION_BYTES: usize = 2 << 20;
/// The flood keeps less than this in the queue, so that nothing is refused.
const QUEUED_BYTES: usize = 800_000;
const GWEI: u128 = 1_000_000_000;

/// The accounts of the senders.
pub const FLOOD: usize = 0;
pub const WALLET: usize = 1;
pub const DEPLOYER: usize = 2;
const FORCING: usize = 3;

/// A DA node whose uploads share one rate.
struct Narrow {
    inner: Rc<dyn DaLayer>,
    rate: Rc<Cell<usize>>,
    /// Each upload holds a clone.
    uploads: Rc<()>,
}

#[async_trait(?Send)]
impl DaLayer for Narrow {
    async fn submit(&self, blobs: &[Blob]) -> Result<DaHeight, DaError> {
        let (upload, mut left) =
            (self.uploads.clone(), blobs.iter().map(|blob| blob.data.len()).sum::<usize>());
        while left > 0 {
            tokio::time::sleep(TICK / 25).await;
            left = left.saturating_sub(self.rate.get() / 25 / (Rc::strong_count(&upload) - 1));
        }
        drop(upload);
        self.inner.submit(blobs).await
    }

    async fn get_all(&self, height: DaHeight, namespaces: &[Namespace]) -> Result<Vec<Blob>, DaError> {
        self.inner.get_all(height, namespaces).await
    }

    async fn head(&self) -> Result<DaHead, DaError> {
        self.inner.head().await
    }

    async fn header(&self, height: DaHeight) -> Result<DaHead, DaError> {
        self.inner.header(height).await
    }

    fn has_mempool(&self) -> bool {
        self.inner.has_mempool()
    }
}

#[derive(Clone, Copy, Debug)]
pub struct Shape {
    pub members: usize,
    pub is_ethereum: bool,
    pub is_batched: bool,
    pub has_inbox: bool,
    pub max_backlog: u64,
    pub tx_bytes: usize,
}

pub const SINGLE: Shape = Shape {
    members: 1,
    is_ethereum: true,
    is_batched: false,
    has_inbox: false,
    max_backlog: 60,
    tx_bytes: 20_000,
};

/// The observations of some ticks.
#[derive(Debug, Default)]
pub struct Seen {
    pub missed_blocks: u64,
    /// The most blocks that were not final.
    pub lag: u64,
    /// The bytes that reached DA, in percent of its rate.
    pub used: usize,
    /// The longest wait of each sender, in ticks.
    pub waits: [u64; 4],
}

pub struct Flood {
    cluster: Cluster,
    shape: Shape,
    rate: Rc<Cell<usize>>,
    /// The member that the clients use.
    entry: usize,
    tick: u64,
    nonces: [u64; 4],
    /// Sender, tick and size of each transaction that is in no block.
    waiting: BTreeMap<Hash, (usize, u64, usize)>,
    scanned: Height,
    forced_in: Option<Height>,
}

impl Flood {
    pub fn start(seed: u64, shape: Shape) -> Self {
        let rate = Rc::new(Cell::new(HIGH_RATE));
        let shared = rate.clone();
        let adjust = move |_, wiring: &mut Wiring| {
            let inner = wiring.parts.da.take().expect("a member has a DA node");
            wiring.parts.da = Some(Rc::new(Narrow { inner, rate: shared.clone(), uploads: Rc::default() }));
            let it = &mut wiring.settings;
            (it.sequencer.max_tx_bytes, it.sequencer.quorum_within) = (1 << 17, TICK * 10);
            (it.executor.max_bytes, it.executor.max_da_backlog) = (1 << 20, shape.max_backlog);
            (it.da.request_timeout, it.supervisor.da_limit) = (TICK * 240, TICK * 240);
            it.supervisor.stalled_after = TICK * 10;
            let submitter = &mut it.da_submitter;
            (submitter.max_bytes, submitter.max_blobs) = (SUBMISSION_BYTES, 4_096);
            (submitter.da_block_time, submitter.submit_within) = (TICK, TICK * 244);
            if shape.is_batched {
                (submitter.batching.strategy, submitter.batching.max_delay) = (Strategy::Adaptive, TICK * 8);
            }
            if let Some(inbox) = &mut it.inbox {
                (inbox.da_block_time, it.executor.max_da_bytes) =
                    (TICK, bytes_in_time(EPOCH, SUBMISSION_BYTES));
            }
        };
        let mut plan = ClusterPlan {
            block_time: TICK,
            forced_epoch: shape.has_inbox.then_some(EPOCH),
            adjust: Some(Rc::new(adjust)),
            ..ClusterPlan::recommended()
        };
        if shape.is_ethereum {
            // The pools of this history order by tip.
            (plan.app, plan.pools) = (ChainApp::new(EvmChain), EvmChain.pools(&History::calm(0)));
        }
        let cluster = Cluster::start_initialised(shape.members, seed, plan);
        cluster.machine(0).ledger.use_mempool(2, u64::MAX);
        let (nonces, waiting, scanned) = Default::default();
        let mut flood =
            Self { cluster, shape, rate, entry: 0, tick: 0, nonces, waiting, scanned, forced_in: None };
        (0..8).for_each(|_| flood.pass_tick());
        flood
    }

    fn tx(&mut self, sender: usize, bytes: usize) -> Tx {
        let (nonce, tip) = (self.nonces[sender], if sender == DEPLOYER { 8 * GWEI } else { GWEI });
        let call = TxEip1559 {
            chain_id: 31_337,
            nonce,
            to: Address::ZERO.into(),
            gas_limit: 21_000 + 10 * bytes as u64,
            max_fee_per_gas: 10 * GWEI,
            max_priority_fee_per_gas: tip,
            input: vec![0; bytes].into(),
            ..TxEip1559::default()
        };
        let tx = Tx(if self.shape.is_ethereum {
            Key::of(sender as u64).raw(call).0
        } else {
            format!("key{sender}={nonce}{}", "x".repeat(bytes)).into()
        });
        self.nonces[sender] += 1;
        self.waiting.insert(tx.hash(), (sender, self.tick, bytes));
        tx
    }

    pub fn send(&mut self, sender: usize, bytes: usize) {
        let tx = self.tx(sender, bytes);
        self.cluster.submit_tx(self.entry, tx);
    }

    /// Forces a large transaction, and returns its deadline.
    fn force(&mut self) -> DaHeight {
        let (tx, machine) = (self.tx(FORCING, 14_000), self.cluster.machine(0));
        machine.oracle.attempt(&tx);
        let at = machine.ledger.append(vec![Blob { namespace: Namespace::of("forced"), data: tx.0 }]);
        DaHeight(Epochs::of(self.cluster.reader(self.entry).genesis()).at(at).end.0 + EPOCH)
    }

    fn pass_tick(&mut self) {
        self.cluster.advance(TICK);
        self.cluster.machine(0).ledger.seal_block(false);
        self.tick += 1;
    }

    /// Kills the leader, and starts it again.
    pub fn fail_over(&mut self) {
        let leader = self.cluster.wait_for_leader();
        self.entry = (leader + 1) % self.shape.members;
        self.cluster.kill(leader);
        (0..2).for_each(|_| self.pass_tick());
        self.cluster.restart(leader);
        self.cluster.wait_for_leader();
        self.pass_tick();
    }

    fn bytes_on_da(&self) -> usize {
        let ledger = self.cluster.machine(0).ledger;
        let blobs = ["headers", "data"].into_iter().flat_map(|name| ledger.places_of(Namespace::of(name)));
        blobs.map(|(blob, _)| blob.len()).sum()
    }

    /// Offers `demand` and a transfer in each tick.
    pub fn run(&mut self, ticks: u64, demand: usize, rate: usize) -> Seen {
        self.rate.set(rate);
        let (reader, mut seen) = (self.cluster.reader(self.entry), Seen::default());
        let (tip, posted) = (reader.tip().height, self.bytes_on_da());
        for _ in 0..ticks {
            let room = QUEUED_BYTES.saturating_sub(self.waiting.values().map(|(.., bytes)| bytes).sum());
            for _ in 0..demand.min(room) / self.shape.tx_bytes {
                self.send(FLOOD, self.shape.tx_bytes);
            }
            self.send(WALLET, 0);
            self.pass_tick();
            for (sender, sent, _) in self.waiting.values() {
                seen.waits[*sender] = seen.waits[*sender].max(self.tick - sent);
            }
            while self.scanned < reader.tip().height {
                self.scanned = self.scanned.next();
                let block = reader.block(self.scanned).expect("it is readable").expect("it is stored");
                for tx in block.txs() {
                    if let Some((FORCING, ..)) = self.waiting.remove(&tx.hash()) {
                        self.forced_in = Some(self.scanned);
                    }
                }
            }
            seen.lag = seen.lag.max(self.scanned.0 - reader.da_progress().included.0);
        }
        seen.missed_blocks = (tip.0 + ticks).saturating_sub(self.scanned.0);
        seen.used = (self.bytes_on_da() - posted) * 100 / (rate * ticks as usize).max(1);
        tracing::info!("{:?} until tick {}, at rate {rate}: {seen:?}", self.shape, self.tick);
        assert!(seen.missed_blocks <= 1, "P11: blocks lost their time: {seen:?}");
        // The key-value app's queue is in order of arrival.
        assert!(!self.shape.is_ethereum || seen.waits[WALLET] <= 5, "P11: a transfer waited: {seen:?}");
        seen
    }
}

pub(super) fn play(seed: u64, faults: &mut Faults) {
    let draws = Hash::of(&seed.to_le_bytes()).0;
    let shape = Shape {
        members: 3,
        is_ethereum: seed.is_multiple_of(2),
        is_batched: seed.is_multiple_of(3),
        has_inbox: true,
        max_backlog: 300,
        tx_bytes: 8_000 + 50 * usize::from(draws[0]),
    };
    let (mut flood, demand) = (Flood::start(seed, shape), HIGH_RATE * 5 / 2);
    background::worsen_network(&mut flood.cluster, seed, faults);
    let deadline = flood.force();
    for (phase, (rate, settling)) in
        [(HIGH_RATE, 60), (HIGH_RATE / 10, 160), (HIGH_RATE, 110)].into_iter().enumerate()
    {
        let is_changed = faults.inject(flood.cluster.elapsed(), "DA rate", format!("{rate} bytes per block"));
        let rate = if is_changed { rate } else { flood.rate.get() };
        let (posted, began) = (flood.bytes_on_da(), flood.tick);
        flood.run(settling + u64::from(draws[1 + phase] % 16), demand, rate);
        let has_drained = (0..14).any(|_| flood.run(10, demand, rate).lag <= LEVEL_LAG);
        assert!(has_drained, "P11: the backlog of phase {phase} does not drain");
        if faults.inject(flood.cluster.elapsed(), "kill", "the leader") {
            flood.fail_over();
        }
        let level = flood.run(50, demand, rate);
        // The failover loses an upload, which adds a third period.
        assert!(level.lag <= LEVEL_LAG * 3 / 2, "P11: the lag of finality does not level off: {level:?}");
        let used = (flood.bytes_on_da() - posted) * 100 / rate / (flood.tick - began) as usize;
        tracing::info!("phase {phase} used {used} % of DA's rate");
        assert!(used >= 70, "P11: phase {phase} used {used} % of DA's rate");
    }
    let forced_in = flood.forced_in.expect("E7: the forced transaction is in no block");
    assert!(flood.cluster.machine(0).ledger.data_places()[&forced_in] <= deadline, "E7: it came late");
    // The check requires each accepted transaction in a block.
    flood.run(40, 0, HIGH_RATE);
    (0..4).for_each(|_| flood.pass_tick());
    flood.cluster.check();
}
