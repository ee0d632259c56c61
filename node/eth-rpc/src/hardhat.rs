//! `hardhat_metadata`, which Hardhat Ignition requires of every chain with Hardhat's own chain id.

use alloy_primitives::B256;
use serde_json::{Value, json};

use super::Api;
use super::error::RpcError;

/// The chain id of Hardhat's development node.
const HARDHAT_CHAIN_ID: u64 = 31_337;

impl Api {
    /// Identifies this instance of a development chain.
    ///
    /// Ignition discards its record of deployments when `instanceId` changes. The id is therefore the hash of
    /// Baton's genesis: equal on all nodes and after a restart, and different for a new chain. Other chains
    /// lack the method, because tools take it as the mark of a disposable chain.
    pub(super) fn hardhat_metadata(&self) -> Result<Value, RpcError> {
        if self.shared.chain().id() != HARDHAT_CHAIN_ID {
            return Err(RpcError::no_method("hardhat_metadata"));
        }
        let head = self.block_with_state(None)?;
        Ok(json!({
            "clientVersion": concat!("Baton/v", env!("CARGO_PKG_VERSION"), "/rust"),
            "chainId": HARDHAT_CHAIN_ID,
            "instanceId": B256::from(self.reader.genesis().hash().0),
            "latestBlockNumber": head.header.number,
            "latestBlockHash": head.hash,
        }))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use baton_evm_engine::rules::genesis;
    use baton_evm_engine::{Chain, Evm, EvmHandle};
    use baton_messages::engine::InitChain;
    use baton_messages::types::{Height, Timestamp};
    use baton_ports::engine::Execution;
    use baton_storage::Store;
    use baton_storage::memory::{Disk, options};
    use uuid::Uuid;

    use super::*;
    use crate::forward::Forward;
    use crate::{Config, Submission};

    /// Requests the metadata from node number `node` of the chain that began at time `start`.
    async fn metadata(chain_id: u64, start: u64, node: u128) -> Result<Value, RpcError> {
        let mut options = options("test");
        options.genesis.start_time = Timestamp(start);
        let store = Store::create_in_memory(&Disk::new(), options, Uuid::from_u128(node)).unwrap();
        let shared = EvmHandle::new(Arc::new(Chain::read(&genesis::new(chain_id, &[])).unwrap()));
        let mut engine =
            Evm::open(store.backend(), shared.clone(), baton_evm_engine::Config::default()).unwrap();
        let first =
            InitChain { time: Timestamp(start), initial_height: Height(1), chain_id: "test".to_owned() };
        engine.init_chain(first).await.unwrap();
        let submission = Submission::Forward(Forward::new(vec![]));
        let api = Api::new(Config::default(), shared, store.backend(), store.reader(), submission);
        api.answer("hardhat_metadata", json!([])).await
    }

    #[tokio::test]
    async fn the_instance_id_changes_only_with_the_chain() {
        let first = metadata(31_337, 1, 1).await.unwrap();
        assert_eq!((&first["chainId"], &first["latestBlockNumber"]), (&json!(31_337), &json!(0)));
        assert_eq!(first["instanceId"], metadata(31_337, 1, 2).await.unwrap()["instanceId"]);
        assert_ne!(first["instanceId"], metadata(31_337, 2, 1).await.unwrap()["instanceId"]);
    }

    #[tokio::test]
    async fn other_chains_lack_the_method() {
        assert_eq!(json!(metadata(4242, 1, 1).await.unwrap_err())["code"], -32601);
    }
}
