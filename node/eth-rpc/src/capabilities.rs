//! `eth_capabilities`: reports the oldest block for each kind of data, so that a router can choose a node.

use alloy_primitives::{B256, U64};
use baton_evm_engine::state::records::HISTORY;
use serde::Serialize;

use super::Api;
use super::error::RpcError;

/// The result of `eth_capabilities`.
#[derive(Debug, Serialize)]
pub(super) struct Capabilities {
    head: Head,
    state: Resource,
    tx: Resource,
    logs: Resource,
    receipts: Resource,
    blocks: Resource,
    stateproofs: Resource,
}

#[derive(Debug, Serialize)]
struct Head {
    number: U64,
    hash: B256,
}

#[derive(Clone, Copy, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Resource {
    disabled: bool,
    oldest_block: U64,
    #[serde(skip_serializing_if = "Option::is_none")]
    delete_strategy: Option<DeleteStrategy>,
}

#[derive(Clone, Copy, Debug, Serialize)]
#[serde(tag = "type", rename_all = "camelCase", rename_all_fields = "camelCase")]
enum DeleteStrategy {
    Window { retention_blocks: U64 },
}

impl Resource {
    /// Describes data that is available from block `oldest` on, and is kept for `window` blocks if set.
    fn new(oldest: u64, window: Option<u64>) -> Self {
        let strategy = window.map(|blocks| DeleteStrategy::Window { retention_blocks: U64::from(blocks) });
        Self { disabled: false, oldest_block: U64::from(oldest), delete_strategy: strategy }
    }
}

impl Api {
    /// Handles `eth_capabilities`.
    pub(super) fn capabilities(&self) -> Result<Capabilities, RpcError> {
        let (oldest_state, head) = (self.position()?.oldest, self.stored_header(self.head())?);
        let config = &self.config.history;
        let block_window = (config.keep_blocks > 0).then_some(config.keep_blocks);
        // The engine keeps its records for as long as `BLOCKHASH` can read them.
        let record_window = block_window.map(|blocks| blocks.max(HISTORY));
        let state_window = (config.keep_states > 0).then(|| config.keep_states.saturating_add(1));
        let state_window = state_window.into_iter().chain(record_window).min();
        let proof_window = state_window.into_iter().chain(self.proof_blocks.checked_add(1)).min();
        let oldest_proof = oldest_state.max(self.oldest_proof()?);
        // Block 0 is always stored, but it extends the range only if block 1 is stored too.
        let oldest = |first: u64| if first <= 1 { 0 } else { first };
        let bodies = Resource::new(oldest(self.first_body()?), block_window);
        Ok(Capabilities {
            head: Head { number: U64::from(head.number), hash: head.hash() },
            state: Resource::new(oldest_state, state_window),
            tx: bodies,
            logs: Resource::new(oldest(self.first_block()?), record_window),
            receipts: bodies,
            blocks: bodies,
            stateproofs: Resource::new(oldest_proof, proof_window),
        })
    }
}
