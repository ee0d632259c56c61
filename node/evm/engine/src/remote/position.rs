//! Locates the Ethereum client's head on the recorded chain, and rolls the client back.
//!
//! For each executed Baton block, the node's store holds a *record* with the hash of the client's
//! corresponding block. These client blocks form the *recorded chain*.

use std::time::Duration;

use alloy_consensus::proofs::ordered_trie_root_with_encoder;
use alloy_primitives::B256;
use baton_messages::engine::EngineError;
use baton_messages::types::Tx;
use tokio::time::{Instant, sleep};
use tracing::{info, warn};

use super::driver::Fault;
use super::outcome::{BlockOutcome, LEFT_OUT};
use super::payload::{BlockAttributes, ClientBlock, taken};
use super::record::{Head, Record};
use super::verdict::Verdict;
use super::{Dialect, Remote, evolve, unavailable};
use crate::rules::ev_tx;

const REMOVAL_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The client's position relative to the recorded chain.
pub(super) struct ClientPosition {
    /// The last recorded block that the client has.
    pub(super) at: ClientBlock,
    /// The record of `at`, or `None` for block 0.
    pub(super) record: Option<Record>,
    /// The client's head.
    pub(super) latest: ClientBlock,
}

impl ClientPosition {
    pub(super) const fn number(&self) -> u64 {
        self.at.header.number
    }
}

impl Remote {
    /// Returns the client's hash of a recorded block.
    pub(super) fn hash_of(&self, head: &Head, number: u64) -> Result<B256, EngineError> {
        match number {
            0 => Ok(head.genesis),
            _ => match self.records.get(number)? {
                Some(record) => Ok(record.engine),
                None => Err(EngineError::Corrupt(format!("the record of block {number} is missing"))),
            },
        }
    }

    /// Returns the hash to send as the finalized block in a fork choice update.
    ///
    /// `number` is the block that the update makes the head. The returned block is never above `number`.
    /// Returns the zero hash if no block is final. The zero hash leaves the client's finalized block
    /// unchanged.
    pub(super) fn finalized(&self, head: &Head, number: u64) -> Result<B256, EngineError> {
        match head.finalized.min(number) {
            0 => Ok(B256::ZERO),
            finalized => self.hash_of(head, finalized),
        }
    }

    /// Finds the last recorded block on the client's canonical chain.
    pub(super) async fn locate(&self, head: &Head) -> Result<ClientPosition, EngineError> {
        let latest = self.driver.latest().await?;
        let top = head.number.min(latest.header.number);
        if let Some((at, record)) = self.common(head, top, &latest).await? {
            return Ok(ClientPosition { at, record, latest });
        }
        // The client's chain has diverged from the recorded chain. Find their last common block. A binary
        // search works, because chains that share a block also share all its ancestors.
        let oldest = self.records.oldest()?;
        let (mut common, mut other) = (oldest, top);
        while other > common + 1 {
            let middle = u64::midpoint(common, other);
            match self.common(head, middle, &latest).await? {
                Some(_) => common = middle,
                None => other = middle,
            }
        }
        let Some((at, record)) = self.common(head, common, &latest).await? else {
            if oldest > 0 {
                return Err(unavailable(format!(
                    "the engine lacks block {oldest}, and this node has pruned the blocks up to it: restore the \
                     engine from a newer copy, such as another member's"
                )));
            }
            return Err(unavailable(format!(
                "the engine's chain does not begin with block {}",
                head.genesis
            )));
        };
        warn!(
            common,
            latest = latest.header.number,
            "the engine has other blocks than it executed for this node"
        );
        Ok(ClientPosition { at, record, latest })
    }

    /// Returns the client's block at `number` and the record for that number. Returns `None` unless the
    /// client's block has the recorded hash.
    pub(super) async fn common(
        &self,
        head: &Head,
        number: u64,
        latest: &ClientBlock,
    ) -> Result<Option<(ClientBlock, Option<Record>)>, EngineError> {
        let record = if number == 0 { None } else { self.records.get(number)? };
        let ours = match (number, record) {
            (0, _) => head.genesis,
            (_, Some(record)) => record.engine,
            (_, None) => return Ok(None),
        };
        let seen = if latest.header.number == number {
            Some(latest.clone())
        } else {
            self.driver.block(number).await?
        };
        Ok(seen.filter(|seen| seen.hash == ours).map(|seen| (seen, record)))
    }

    /// Checks whether the client already has a child of `position.at` that was built from the attributes
    /// `wanted` and from `txs`. If so, returns the outcome of that block.
    pub(super) async fn known(
        &self,
        position: &ClientPosition,
        wanted: &BlockAttributes,
        txs: &[Tx],
    ) -> Result<Option<BlockOutcome>, EngineError> {
        if position.latest.header.number < wanted.number {
            return Ok(None);
        }
        let Some(mut seen) = self.driver.block(wanted.number).await?.filter(|seen| wanted.is(seen)) else {
            return Ok(None);
        };
        if seen.transactions.is_empty() && seen.header.gas_used > 0 {
            // The client has returned only the header, which proves the list if nothing was omitted.
            let listed = evolve::requested(&evolve::screen(&self.senders, txs));
            if ordered_trie_root_with_encoder(&listed, |tx, out| out.extend_from_slice(tx))
                != seen.header.transactions_root
            {
                return Err(unavailable(format!(
                    "the engine cannot read its own block {}: give this node an engine with an empty data directory",
                    wanted.number
                )));
            }
            seen.transactions = listed.iter().map(|tx| ev_tx::hash_of(tx)).collect();
        }
        let tx_hashes: Vec<B256> = txs.iter().map(|tx| ev_tx::hash_of(&tx.0)).collect();
        let Some(taken) = taken(&tx_hashes, &seen.transactions) else { return Ok(None) };
        if taken.contains(&false) && !self.is_plausible(&position.at, txs, &taken).await {
            return Ok(None);
        }
        let skipped = taken.into_iter().map(|taken| (!taken).then(|| LEFT_OUT.to_owned())).collect();
        Ok(Some(BlockOutcome { hash: seen.hash, root: seen.header.state_root, skipped, is_known: true }))
    }

    /// Returns whether the client's block is a plausible result of executing `txs`. `taken` marks the
    /// transactions that the block contains. The block must contain every transaction that is certainly
    /// valid, and none that is certainly invalid.
    ///
    /// This is a heuristic. The state root in the next Baton header is the definitive check.
    pub(super) async fn is_plausible(&self, parent: &ClientBlock, txs: &[Tx], taken: &[bool]) -> bool {
        if self.config.dialect == Dialect::Evolve {
            return true;
        }
        match self.verdicts(parent, txs).await {
            Ok(verdicts) => verdicts.iter().zip(taken).all(|(verdict, taken)| match verdict {
                Verdict::Runs => *taken,
                Verdict::Doubtful => true,
                Verdict::Fails(_) => !taken,
            }),
            Err(error) => {
                info!(%error, "the engine no longer has the state before a block: accepting the block as the engine has it");
                true
            }
        }
    }

    /// Waits until the client no longer has a block that was rolled back.
    ///
    /// reth deletes such blocks in the background, and crashes if it is given one of them again meanwhile.
    async fn until_removed(&self, number: u64) -> Result<(), Fault> {
        let deadline = Instant::now() + self.config.within;
        while !matches!(self.driver.block(number).await, Ok(None)) {
            if Instant::now() >= deadline {
                return Err(Fault::Other(format!(
                    "the engine has not deleted block {number} after a roll-back"
                )));
            }
            sleep(REMOVAL_POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Rolls the client back to an earlier block. Tries a fork choice update first, and `debug_setHead` if
    /// that fails.
    pub(super) async fn roll_back_client(
        &self,
        number: u64,
        hash: B256,
        finalized: B256,
    ) -> Result<ClientBlock, Fault> {
        let fault = match self.driver.set_head(hash, finalized).await {
            Ok(seen) => return self.until_removed(number + 1).await.map(|()| seen),
            Err(fault) => fault,
        };
        info!(number, %fault, "cannot roll the engine back by fork choice: trying debug_setHead");
        match self.driver.unwind(number, hash).await {
            Ok(seen) => Ok(seen),
            Err(other) => {
                warn!(%other, "cannot roll the engine back with debug_setHead");
                Err(fault)
            }
        }
    }
}
