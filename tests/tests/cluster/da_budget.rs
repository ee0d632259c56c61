//! The byte budget spares chains that DA can carry, and keeps a flooded one from the pause (P11).

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use async_trait::async_trait;
use baton_messages::da::{Blob, DaError, DaHead, Namespace};
use baton_messages::types::{DaHeight, Height};
use baton_ports::da::DaLayer;
use baton_wiring::wiring::Wiring;
use sim::evm::EvmChain;
use sim::history::History;
use sim::{ChainApp, Cluster, ClusterPlan, SimApp, cluster_run};

use super::lowered_limits::call;

/// The block time of the chain and of DA.
const TICK: Duration = Duration::from_millis(500);
const FAR_PAUSE: u64 = 100_000;

#[derive(Clone, Copy)]
enum Speed {
    Halted,
    Latency(Duration),
    BytesPerSecond(f64),
}

/// A DA node that delays submissions.
struct Delayed {
    inner: Rc<dyn DaLayer>,
    speed: Rc<Cell<Speed>>,
}

#[async_trait(?Send)]
impl DaLayer for Delayed {
    async fn submit(&self, blobs: &[Blob]) -> Result<DaHeight, DaError> {
        let bytes: usize = blobs.iter().map(|blob| blob.data.len()).sum();
        let delay = loop {
            match self.speed.get() {
                Speed::Halted => tokio::time::sleep(TICK).await,
                Speed::Latency(latency) => break latency,
                Speed::BytesPerSecond(rate) => break Duration::from_secs_f64(bytes as f64 / rate),
            }
        };
        tokio::time::sleep(delay).await;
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

/// Three members of an Ethereum chain. Clients use a follower.
struct Chain {
    cluster: Cluster,
    speed: Rc<Cell<Speed>>,
    leader: usize,
    entry: usize,
    /// The number of transactions that can run, and of those in blocks up to `scanned`.
    sent: u64,
    mined: u64,
    scanned: Height,
}

impl Chain {
    fn start(seed: u64, speed: Speed, max_backlog: u64) -> Self {
        let speed = Rc::new(Cell::new(speed));
        let shared = speed.clone();
        let adjust = move |_, wiring: &mut Wiring| {
            let inner = wiring.parts.da.take().expect("a member has a DA node");
            wiring.parts.da = Some(Rc::new(Delayed { inner, speed: shared.clone() }));
            let settings = &mut wiring.settings;
            settings.sequencer.max_tx_bytes = 1 << 17;
            settings.sequencer.quorum_within = TICK * 10;
            settings.executor.max_bytes = 1 << 20;
            settings.executor.max_da_backlog = max_backlog;
            settings.da.request_timeout = TICK * 240;
            settings.supervisor.da_limit = TICK * 240;
            settings.da_submitter.max_bytes = 2 << 20;
            settings.da_submitter.max_blobs = 4_096;
            settings.da_submitter.da_block_time = TICK;
            settings.da_submitter.submit_within = TICK * 244;
        };
        let history = History::calm(0);
        let plan = ClusterPlan {
            block_time: TICK,
            adjust: Some(Rc::new(adjust)),
            app: ChainApp::new(EvmChain),
            pools: EvmChain.pools(&history),
            ..ClusterPlan::default()
        };
        let mut cluster = Cluster::start_with(3, seed, plan);
        let leader = cluster.wait_for_leader();
        cluster.machine(0).ledger.use_mempool(2, u64::MAX);
        let entry = (leader + 1) % 3;
        let mut chain = Self { cluster, speed, leader, entry, sent: 0, mined: 0, scanned: Height(0) };
        for _ in 0..12 {
            chain.tick(0, 0);
        }
        chain
    }

    /// Sends `count` transactions of this size, and lets a tick pass. Returns the number of those that wait.
    fn tick(&mut self, count: usize, bytes: usize) -> u64 {
        for _ in 0..count {
            self.cluster.submit_tx(self.entry, call(0, self.sent, bytes));
            self.sent += 1;
        }
        sim::evm::pass(&mut self.cluster, TICK);
        self.cluster.machine(0).ledger.seal_block(false);
        let reader = self.cluster.reader(self.entry);
        while self.scanned < reader.tip().height {
            self.scanned = self.scanned.next();
            let block = reader.block(self.scanned).expect("it is readable").expect("it is stored");
            self.mined += block.txs().len() as u64;
        }
        self.sent - self.mined
    }
}

#[test]
fn a_burst_in_an_outage_delays_no_ordinary_traffic() {
    for burst_at in [16, 40] {
        cluster_run(1, move |seed| {
            let fast = Speed::Latency(Duration::ZERO);
            let mut chain = Chain::start(seed, fast, FAR_PAUSE);
            for tick in 0..110 {
                chain.speed.set(if (12..90).contains(&tick) { Speed::Halted } else { fast });
                if tick == burst_at {
                    chain.tick(7, 100_000);
                }
                let waiting = chain.tick(1, 2_500);
                assert!(waiting <= 3, "P11: {waiting} transactions wait at tick {tick}");
            }
        });
    }
}

#[test]
fn transactions_behind_a_nonce_gap_start_no_limit() {
    for fails_over in [false, true] {
        cluster_run(1, move |seed| {
            let mut chain = Chain::start(seed, Speed::Latency(TICK * 9 / 2), FAR_PAUSE);
            for tick in 0..90 {
                // They expire after four ticks.
                chain.cluster.submit_tx(chain.entry, call(1, 1 + tick, 70_000));
                if fails_over && tick == 40 {
                    chain.cluster.kill(chain.leader);
                }
                let waiting = chain.tick(1, if tick < 60 { 10_000 } else { 30_000 });
                assert!(waiting <= 4, "P11: {waiting} transactions wait at tick {tick}");
            }
        });
    }
}

#[test]
fn a_failover_in_a_flood_reaches_no_pause() {
    const MAX_BACKLOG: u64 = 70;
    for failover_at in [20, 32, 44, 50] {
        cluster_run(1, move |seed| {
            let mut chain = Chain::start(seed, Speed::BytesPerSecond(10_000.0), MAX_BACKLOG);
            let mut waiting = 0;
            for tick in 0..110 {
                if tick == failover_at {
                    chain.cluster.kill(chain.leader);
                }
                waiting = chain.tick(if waiting < 100 { 5 } else { 0 }, 4_000);
                let backlog = chain.scanned.0 - chain.cluster.reader(chain.entry).da_progress().included.0;
                assert!(backlog < MAX_BACKLOG, "P11: a failover at tick {failover_at} pauses at tick {tick}");
            }
            assert!(chain.mined > 90, "blocks took only {} transactions", chain.mined);
        });
    }
}
