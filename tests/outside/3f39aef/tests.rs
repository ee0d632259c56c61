//! A user's simulation tests: an engine of their own, and the examples of the manual.

use std::sync::Arc;

use async_trait::async_trait;
use baton::wiring::{DaPorts, Wiring};
use baton_actors::engine::Execution;
use baton_actors::engine::kv::{self, Kv};
use baton_messages::chain::Block;
use baton_messages::engine::{ExecutionInfo, TxResult};
use baton_messages::types::{Hash, Tx};
use baton_storage::memory::{Disk, Keep};
use sim::history::{Deed, DiskFault, History, What, Who};
use sim::prelude::*;

/// An engine in memory. Its state root is the hash of the last block.
#[derive(Default)]
struct HashChain {
    blocks: Vec<Hash>,
    final_height: Height,
}

impl HashChain {
    fn height(&self) -> Height {
        Height(self.blocks.len() as u64)
    }

    fn root(&self) -> StateRoot {
        StateRoot(self.blocks.last().copied().unwrap_or_default().to_bytes())
    }
}

#[async_trait(?Send)]
impl Execution for HashChain {
    async fn init_chain(&mut self, _: InitChain) -> Result<StateRoot, EngineError> {
        Ok(Self::default().root())
    }

    async fn pending_txs(&mut self, _: PendingTxs) -> Result<Vec<Tx>, EngineError> {
        Ok(vec![])
    }

    async fn filter_txs(&mut self, request: FilterTxs) -> Result<Vec<FilterStatus>, EngineError> {
        Ok(vec![FilterStatus::Ok; request.txs.len()])
    }

    async fn execute_block(&mut self, block: Arc<Block>) -> Result<Executed, EngineError> {
        let (height, hash) = (block.height(), block.hash());
        if height == self.height().next() {
            self.blocks.push(hash);
        } else if self.blocks.last() != Some(&hash) {
            return Err(EngineError::NotNext { asked: height, at: self.height() });
        }
        let results = block.txs().iter().map(|tx| TxResult::Applied(tx.0.clone())).collect();
        Ok(Executed { height, hash, root: self.root(), results: Arc::new(results) })
    }

    async fn set_final(&mut self, height: Height) -> Result<(), EngineError> {
        self.final_height = self.final_height.max(height);
        Ok(())
    }

    async fn execution_info(&mut self) -> Result<ExecutionInfo, EngineError> {
        Ok(ExecutionInfo::default())
    }

    async fn position(&mut self) -> Result<EnginePosition, EngineError> {
        let (hash, final_height) = (self.blocks.last().copied(), self.final_height);
        Ok(EnginePosition { height: self.height(), hash, root: self.root(), final_height })
    }

    async fn rollback(&mut self, height: Height) -> Result<EnginePosition, EngineError> {
        self.blocks.truncate(height.0 as usize);
        self.position().await
    }

    async fn prune(&mut self, _: Height) -> Result<(), EngineError> {
        Ok(())
    }
}

#[test]
fn an_own_engine_survives_hostile_histories() {
    for seed in 0..20 {
        let history = History::of(seed);
        // A full node runs the key-value app, so the members need its state roots.
        let has_full_node = history.shape.full.is_some();
        let outcome = history.run_with(move |_, wiring| {
            if wiring.parts.execution.is_some() {
                wiring.parts.execution = Some(Box::new(move || match has_full_node {
                    true => {
                        Box::new(Kv::open(Arc::new(Disk::new().attach()), kv::Config::default()).unwrap())
                    }
                    false => Box::new(HashChain::default()),
                }));
            }
        });
        assert_eq!(outcome.broken, None, "seed {seed}");
    }
}

#[test]
fn a_written_history_is_reproducible() {
    let hang = What::Disk { node: Who::Leader, fault: DiskFault::Hang, for_ms: 2_000 };
    let history =
        History { deeds: vec![Deed { at_ms: 1_000, what: hang }], span_ms: 5_000, ..History::calm(7) };
    let outcome = history.run();
    assert_eq!(outcome.broken, None, "{}", sim::story::story(&history, &outcome));
    assert_eq!(outcome.trace, history.run().trace);
}

#[test]
fn an_idle_executor_breaks_liveness() {
    let outcome = History::calm(7).run_with(|_, wiring| wiring.executor = Some(producer("idle", |_| Idle)));
    assert_eq!(outcome.broken.unwrap().promise, "L1");
}

#[test]
fn a_scenario_crashes_the_leader() {
    cluster_run(7, |seed| {
        let mut cluster = Cluster::start(3, seed);
        let leader = cluster.wait_for_leader();
        cluster.submit(leader, "a=1");
        cluster.crash(leader, Keep::None);
        cluster.reach(10);
        cluster.restart(leader);
        cluster.come_to_rest();
    });
}

#[test]
fn a_replaced_da_adapter_pauses_production() {
    sim_run(7, || async {
        let swap = |wiring: &mut Wiring| {
            let (submit, _) = probe(|_: &SubmitBlobs| Err(DaError::Other("no funds".into())));
            let (get, _) = probe(|_: &GetBlobs| Ok(vec![]));
            let (head, _) = probe(|_: &GetDaHead| Ok(DaHead::default()));
            wiring.da = Some(DaPorts { submit, get, head });
        };
        let plan = Plan::on(Machine::new(7), Power::default());
        let node = Node::start(&Plan { max_da_backlog: 10, adjust: Some(Box::new(swap)), ..plan });
        node.reach(10).await;
        tokio::time::sleep(Duration::from_secs(60)).await;
        assert_eq!(node.tip().height, Height(10));
        assert!(node.supervisor().await.da_trouble.unwrap().contains("no funds"));
    });
}
