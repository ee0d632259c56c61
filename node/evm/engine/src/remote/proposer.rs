//! Detects a change of proposer, which ev-reth's proposer control can order from inside the chain.
//!
//! The rule is ev-node's: if the client's next proposer after a block is not zero and differs from the one
//! before it, the new proposer must sign the following block.

use std::collections::BTreeMap;

use alloy_consensus::Transaction;
use alloy_primitives::{B256, Bytes, TxKind, U64};
use alloy_sol_types::SolCall;
use baton_messages::engine::EngineError;
use baton_messages::types::Hash;
use serde_json::json;

use super::client::{CallError, Client, code};
use super::{Dialect, Remote};
use crate::rules::ev_tx::SignedEvTx;
use crate::rules::pending::PendingTx;
use crate::rules::proposer::{self, IProposerControl, PRECOMPILE};

/// The client's next proposer before and after a block. `None` if the client has no proposer control.
#[derive(Clone, Copy, Debug)]
pub(super) struct Observed {
    block: B256,
    before: Option<B256>,
    after: Option<B256>,
}

impl Observed {
    fn change(self) -> Option<Hash> {
        let (before, after) = (self.before?, self.after?);
        (!after.is_zero() && after != before).then_some(Hash(after.0))
    }
}

impl Remote {
    /// Returns the new proposer, if block `number` has named one. Fails if the client has lost that block.
    pub(super) async fn proposer_change(&mut self, number: u64) -> Result<Option<Hash>, EngineError> {
        if self.config.dialect != Dialect::Evolve {
            return Ok(None);
        }
        let head = self.head()?;
        let Some(previous) = number.checked_sub(1) else { return Ok(None) };
        if number > head.number {
            return Err(EngineError::Unavailable(format!("block {number} has not been executed")));
        }
        let (block, parent) = (self.hash_of(&head, number)?, self.hash_of(&head, previous)?);
        if let Some(cached) = self.proposer.filter(|last| last.block == block) {
            return Ok(cached.change());
        }
        let eth = self.driver.eth();
        let after = next_proposer(eth, number).await?;
        let mut before = self.proposer.filter(|last| last.block == parent).and_then(|last| last.after);
        // A restart of the client with another genesis can change the values of earlier blocks, so a change
        // is never derived from the cache.
        if after.is_some() && before != after {
            before = next_proposer(eth, previous).await?;
        }
        Ok(self.proposer.insert(Observed { block, before, after }).change())
    }
}

/// Reads the next proposer after a block.
async fn next_proposer(eth: &Client, number: u64) -> Result<Option<B256>, CallError> {
    match eth.call("evolve_getNextProposer", [U64::from(number)]).await {
        // ev-reth has this method only with `proposerControlAdmin`.
        Err(error) if error.code() == Some(code::NO_METHOD) => Ok(None),
        proposer => proposer.map(Some),
    }
}

/// Returns the proposers that the admin's own calls name, by the transaction's id. The client executes a block only
/// after its commit, so a call through a contract is not found.
pub(super) async fn named_by_admin(
    eth: &Client,
    txs: impl Iterator<Item = &PendingTx>,
) -> Result<BTreeMap<Hash, Hash>, CallError> {
    let mut calls: Vec<_> = txs.filter_map(|tx| Some((tx, named_by(tx)?))).collect();
    if !calls.is_empty() {
        let call = json!({ "to": PRECOMPILE, "data": proposer::admin() });
        // The output is empty without the precompile.
        let admin: Bytes = eth.call("eth_call", (call, "latest")).await?;
        calls.retain(|(tx, _)| admin[..] == tx.sender.into_word()[..]);
    }
    Ok(calls.into_iter().map(|(tx, proposer)| (tx.id, proposer)).collect())
}

/// Returns the address in a transaction's last direct call of `setNextProposer`.
fn named_by(tx: &PendingTx) -> Option<Hash> {
    let named = |to: TxKind, input: &[u8]| {
        let input = (to == TxKind::Call(PRECOMPILE)).then_some(input)?;
        Some(Hash(IProposerControl::setNextProposerCall::abi_decode(input).ok()?.proposer.0))
    };
    match &tx.decoded {
        Some(sent) => named(sent.kind(), sent.input()),
        None => SignedEvTx::decode(&tx.raw.0)
            .ok()?
            .tx
            .calls
            .iter()
            .rev()
            .find_map(|call| named(call.to, &call.input)),
    }
}
