//! Tests the backfill of a block whose receipts exceed the size limit of a reply.

use alloy_consensus::TxEip1559;
use alloy_primitives::{U256, hex};
use baton_actors::execution::engine::Execution;
use baton_evm_engine::dev::Key;
use baton_evm_engine::rules::genesis::{self, Fund};
use baton_evm_engine::state::records;
use baton_evm_engine::{Chain, Config, Evm, EvmHandle};
use baton_messages::engine::EngineError;
use baton_messages::snapshot::MAX_SNAPSHOT_ANSWER;
use baton_messages::types::Tx;
use baton_storage::{Backend, Reader};
use serde_json::{Value, json};
use sim::SimApp;

use super::*;

const CHAIN_ID: u64 = 4242;
const GAS: u64 = 200_000_000;

/// A chain whose transactions emit 17 logs of 1 MiB each.
struct LargeLogs;

impl SimApp for LargeLogs {
    fn open(&self, state: Arc<dyn Backend>) -> Result<Box<dyn Execution>, EngineError> {
        let fund = Fund { address: Key::of(0).address(), balance: U256::from(u64::MAX) };
        let mut file: Value = serde_json::from_str(&genesis::new(CHAIN_ID, &[fund])).expect("it is JSON");
        file["gasLimit"] = json!(format!("{GAS:#x}"));
        // Osaka caps the gas of a transaction.
        file["config"].as_object_mut().expect("it is an object").remove("osakaTime");
        let chain = Arc::new(Chain::read(&file.to_string()).expect("the genesis is valid"));
        Ok(Box::new(Evm::open(state, EvmHandle::new(chain), Config::default()).expect("the disk works")))
    }

    fn tx(&self, _: Sender, nonce: u64, _: String) -> Tx {
        let creation = TxEip1559 {
            chain_id: CHAIN_ID,
            nonce,
            gas_limit: GAS,
            max_fee_per_gas: 2_000_000_000,
            input: hex!("62100000 5f a0").repeat(17).into(),
            ..TxEip1559::default()
        };
        Tx(Key::of(0).raw(creation).0)
    }

    fn check(&self, state: Arc<dyn Backend>, _: &Reader) {
        let below_snapshot = 1..SNAPSHOT - 255;
        let receipts = below_snapshot
            .flat_map(|number| records::receipts(state.as_ref(), number).expect("readable").expect("stored"));
        let bytes: usize = receipts.flat_map(|receipt| receipt.logs).map(|log| log.data.data.len()).sum();
        assert!(bytes > MAX_SNAPSHOT_ANSWER, "{bytes} bytes of logs");
    }
}

#[test]
fn members_and_full_nodes_fetch_a_block_in_pieces() {
    cluster_run(55, |seed| {
        let net = P2pNet::new(seed);
        let plan = ClusterPlan { p2p: Some(net.clone()), ..ClusterPlan::default() };
        let mut cluster = with_a_snapshot_of(ChainApp::new(LargeLogs), seed, plan);
        cluster.add_trusting_full(Sources { peers: true, da: false }, Height(SNAPSHOT));
        cluster.start_full();
        let late = join(&mut cluster);
        wait_for_history(&mut cluster, late);
        cluster.until("fetched history", |cluster| {
            cluster.full_node().is_some_and(|node| is_complete(&node.metrics.history))
        });
        assert_eq!(net.bans(), []);
        cluster.check();
    });
}
