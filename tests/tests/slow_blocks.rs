//! One transaction takes longer than every watchdog, on a chain before Osaka with the gas limit of ev-node's genesis.

use std::sync::Arc;
use std::time::Duration;

use alloy_consensus::TxEip1559;
use alloy_primitives::{U256, keccak256};
use baton_actors::execution::engine::Execution;
use baton_evm_engine::dev::Key;
use baton_evm_engine::rules::genesis::{self, Fund};
use baton_evm_engine::{Chain, Config, Evm, EvmHandle};
use baton_messages::da::{Blob, Namespace};
use baton_messages::engine::EngineError;
use baton_messages::types::Tx;
use baton_storage::Backend;
use serde_json::{Value, json};
use sim::history::Sources;
use sim::{ChainApp, Cluster, ClusterPlan, Sender, SimApp, cluster_run};

const GAS_LIMIT: u64 = 7_680_000_000;

/// MODEXP's time per gas before Osaka.
const NANOS_PER_GAS: u64 = 117;

const DA_BLOCK_TIME: Duration = Duration::from_millis(200);

struct Prague;

impl SimApp for Prague {
    fn open(&self, state: Arc<dyn Backend>) -> Result<Box<dyn Execution>, EngineError> {
        let fund = Fund { address: Key::of(0).address(), balance: U256::from(u128::MAX) };
        let mut file: Value = serde_json::from_str(&genesis::new(1, &[fund])).expect("it is JSON");
        (file["gasLimit"], file["config"]["osakaTime"]) = (json!(GAS_LIMIT), Value::Null);
        let chain = Arc::new(Chain::read(&file.to_string()).expect("it is valid"));
        let evm = Evm::open(state, EvmHandle::new(chain), Config::default()).expect("it opens");
        Ok(Box::new(evm.with_virtual_time(|_, gas| Duration::from_nanos(gas * NANOS_PER_GAS))))
    }

    /// Returns a creation that uses up `gas_limit`.
    fn tx(&self, _: Sender, gas_limit: u64, _: String) -> Tx {
        let tx = TxEip1559 { chain_id: 1, max_fee_per_gas: 1_000_000_000, ..TxEip1559::default() };
        Tx(Key::of(0).raw(TxEip1559 { gas_limit, input: [0xfe].into(), ..tx }).0)
    }
}

fn is_mined_by_one_leader(gas: u64, is_forced: bool) {
    cluster_run(1, move |seed| {
        let plan =
            ClusterPlan { app: ChainApp::new(Prague), forced_epoch: Some(20), ..ClusterPlan::default() };
        let mut cluster = Cluster::start_with(3, seed, plan);
        cluster.add_full(Sources { peers: false, da: true }, false);
        cluster.start_full();
        cluster.reach_everywhere(5);
        let (leader, machine) = (cluster.wait_for_leader(), cluster.machine(0));
        let (tx, term) = (Prague.tx(Sender::Forcing, gas, String::new()), cluster.reader(leader).tip().term);
        if is_forced {
            machine.oracle.attempt(&tx);
            machine.ledger.append(vec![Blob { namespace: Namespace::of("forced"), data: tx.0.clone() }]);
        } else {
            cluster.submit_tx(leader, tx.clone());
        }
        let pass = |cluster: &mut Cluster, time: Duration| {
            for _ in 0..time.as_millis() / DA_BLOCK_TIME.as_millis() {
                machine.ledger.make_block();
                cluster.pass(DA_BLOCK_TIME);
            }
        };
        pass(&mut cluster, Duration::from_secs(6));
        let view = cluster.ask(leader, |node| async move { node.supervisor().await }).expect("it runs");
        assert!(
            view.pause.as_ref().is_some_and(|pause| pause.contains(&keccak256(&tx.0).to_string())),
            "{view:?}"
        );
        let slow = cluster.reader(leader).tip().height.next();
        // The followers and the full node begin when the leader has finished.
        pass(&mut cluster, Duration::from_nanos(2 * gas * NANOS_PER_GAS));
        cluster.until("a final block on the full node", |cluster| cluster.full_is_level(slow.next()));
        for node in 0..3 {
            let (reader, metrics) = (cluster.reader(node), cluster.metrics(node));
            assert_eq!(
                reader.block(slow).ok().flatten().expect("it is stored").txs(),
                std::slice::from_ref(&tx)
            );
            assert!(metrics.engine.height.get().unsigned_abs() > slow.0);
            assert_eq!((reader.tip().term, metrics.syncer.failures.get()), (term, 0));
        }
    });
}

#[test]
fn a_slow_queued_transaction_costs_no_leader() {
    is_mined_by_one_leader(130_000_000, false);
}

#[test]
fn a_slow_forced_transaction_halts_no_full_node() {
    is_mined_by_one_leader(130_000_000, true);
}

#[test]
#[ignore = "simulates an hour; `make nightly` runs it"]
fn a_transaction_with_the_whole_gas_limit_is_mined() {
    for is_forced in [false, true] {
        is_mined_by_one_leader(GAS_LIMIT, is_forced);
    }
}
