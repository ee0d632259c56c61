//! Finds out how much init code an ev-reth chain accepts.
//!
//! The limit is twice `config.evolve.contractSizeLimit`, from an activation height on. No method reports it, but
//! `eth_call` enforces it.

use alloy_consensus::Transaction;
use alloy_primitives::Bytes;
use baton_messages::types::Tx;
use revm::primitives::eip3860::MAX_INITCODE_SIZE;
use serde::de::IgnoredAny;
use serde_json::json;

use super::client::{CallError, Client, ServerText};
use crate::rules::tx;

/// The error message of Ethereum clients for too much init code.
const TOO_LARGE: &str = "max initcode size exceeded";

/// Returns the lowest of these init code sizes that exceeds the chain's limit, if any. Sizes within Ethereum's
/// limit cost no request.
pub(super) async fn first_excess(
    eth: &Client,
    sizes: impl Iterator<Item = usize>,
) -> Result<Option<usize>, CallError> {
    let mut sizes: Vec<usize> = sizes.filter(|size| *size > MAX_INITCODE_SIZE).collect();
    sizes.sort_unstable();
    sizes.dedup();
    let (mut low, mut high) = (0, sizes.len());
    while low < high {
        let middle = usize::midpoint(low, high);
        if allows(eth, sizes[middle]).await? {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    Ok(sizes.get(low).copied())
}

/// Returns whether the client accepts init code of this size. In doubt it does, because ev-reth omits a
/// deployment that cannot run.
pub(super) async fn allows(eth: &Client, size: usize) -> Result<bool, CallError> {
    // The code consists of `STOP`, so the call executes nothing.
    let creation = json!({ "data": Bytes::from(vec![0; size]) });
    match eth.call::<IgnoredAny>("eth_call", (creation, "latest")).await {
        Ok(_) => Ok(true),
        Err(error) => match error.verdict() {
            Some(message) => Ok(!message.contains(TOO_LARGE)),
            None => Err(error),
        },
    }
}

/// Returns whether the client's pool has refused, with `message`, a deployment that the chain accepts.
pub async fn is_only_pools_limit(eth: &Client, tx: &Tx, message: &ServerText) -> bool {
    match tx::decode(&tx.0).ok().filter(|_| message.contains(TOO_LARGE)) {
        Some(tx) => allows(eth, tx.input().len()).await.unwrap_or(false),
        None => false,
    }
}
