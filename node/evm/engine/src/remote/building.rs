//! Makes the Ethereum client build and validate a block from a committed list of transactions.

use std::collections::BTreeSet;

use alloy_primitives::{B256, Bytes as Raw};
use baton_messages::engine::EngineError;
use baton_messages::types::Tx;
use baton_ports::engine::Sharing;
use tracing::{info, warn};

use super::client::CallError;
use super::driver::{BuildError, Fault};
use super::evolve::{self, Screened, requested};
use super::outcome::{BlockOutcome, LEFT_OUT, SearchError};
use super::payload::{BlockAttributes, ClientBlock, Payload};
use super::position::ClientPosition;
use super::record::Head;
use super::search::search;
use super::verdict::{Before, Verdict};
use super::{Dialect, Remote, accounts, hint};
use crate::rules::tx;

/// Returns one entry per transaction: the skip reason if it is withheld, otherwise `None`.
fn withheld(txs: &[Screened]) -> Vec<Option<String>> {
    txs.iter().map(|tx| tx.as_ref().err().cloned()).collect()
}

impl Remote {
    /// Makes the client execute a block, without making that block the head.
    ///
    /// Uses the payload that the leader shared (the *hint*) if it is valid. Otherwise the client builds the
    /// payload itself.
    pub(super) async fn make(
        &self,
        head: &Head,
        position: &ClientPosition,
        wanted: &BlockAttributes,
        txs: &[Tx],
        sharing: &mut Sharing,
    ) -> Result<BlockOutcome, EngineError> {
        let finalized = self.finalized(head, position.number())?;
        if position.latest.hash != position.at.hash {
            self.roll_back_client(position.number(), position.at.hash, finalized).await?;
        }
        let screened = self.screen(txs);
        if let Some(hint) = sharing.hint()
            && let Some(outcome) = self.verify(&hint, wanted, &screened).await?
        {
            sharing.used();
            return Ok(outcome);
        }
        let mut invalid = None;
        for _ in 0..2 {
            let (payload, skipped) = match self.config.dialect {
                Dialect::Evolve => self.build_evolve(wanted, &screened, finalized).await?,
                Dialect::Testing => self.build_strictly(&position.at, wanted, txs).await?,
            };
            // A hint does not list its transactions. Followers take them from the committed block and screen
            // them. Followers cannot identify a transaction that was skipped for any other reason, so such a
            // payload is not shared.
            if sharing.is_wanted() && skipped == withheld(&screened) {
                match hint::write(&payload) {
                    Ok(hint) => sharing.share(hint),
                    Err(error) => warn!(%error, "cannot share the engine's payload with the members"),
                }
            }
            match self.driver.accept(&payload).await {
                Ok(()) => {
                    return Ok(BlockOutcome {
                        hash: payload.hash,
                        root: payload.root,
                        skipped,
                        is_known: false,
                    });
                }
                // The client rejected its own payload. A second build may succeed.
                Err(fault @ Fault::Invalid { .. }) => invalid = Some(fault),
                Err(fault) => return Err(fault.into()),
            }
        }
        let reason = invalid.expect("there were two attempts").to_string();
        Err(EngineError::Corrupt(format!("{reason}, although the engine built that block itself, twice")))
    }

    /// Makes the client execute the leader's payload. Returns `None` if the payload is invalid or belongs to
    /// a different block.
    async fn verify(
        &self,
        hint: &[u8],
        wanted: &BlockAttributes,
        txs: &[Screened],
    ) -> Result<Option<BlockOutcome>, EngineError> {
        let skipped = withheld(txs);
        let reason = match hint::read(hint, wanted, &requested(txs), self.config.dialect) {
            Err(reason) => reason,
            Ok(payload) => match self.driver.accept(&payload).await {
                Ok(()) => {
                    let Payload { hash, root, .. } = payload;
                    return Ok(Some(BlockOutcome { hash, root, skipped, is_known: false }));
                }
                // The client is unreachable, so it cannot build the block either. Return the error instead of
                // falling back to a local build.
                Err(fault @ Fault::Call(CallError::NoAnswer { .. })) => return Err(fault.into()),
                Err(fault) => fault.to_string(),
            },
        };
        info!(number = wanted.number, %reason, "cannot use the leader's payload: building the block here");
        Ok(None)
    }

    /// Withholds the transactions that the client must not receive. The result does not depend on the state.
    fn screen(&self, txs: &[Tx]) -> Vec<Screened> {
        let well_formed = |tx: &Tx| match tx::decode(&tx.0) {
            Ok(_) => Ok(Raw(tx.0.clone())),
            Err(refusal) => Err(refusal.to_string()),
        };
        match self.config.dialect {
            Dialect::Evolve => evolve::screen(&self.senders, txs),
            Dialect::Testing => txs.iter().map(well_formed).collect(),
        }
    }

    /// Builds a payload with a client that rejects the whole list if one transaction is invalid (geth).
    pub(super) async fn build_strictly(
        &self,
        parent: &ClientBlock,
        wanted: &BlockAttributes,
        txs: &[Tx],
    ) -> Result<(Payload, Vec<Option<String>>), EngineError> {
        let build = async |list: &[usize]| {
            let list: Vec<Raw> = list.iter().map(|index| Raw(txs[*index].0.clone())).collect();
            match self.driver.build(wanted, &list, B256::ZERO).await {
                Ok(payload) if payload.txs == list => Ok(Ok(payload)),
                // reth may omit transactions instead of rejecting the list. The omitted ones may include
                // valid transactions, so treat an incomplete payload as a rejection.
                Ok(_) => Ok(Err(LEFT_OUT.to_owned())),
                Err(BuildError::Refused(reason)) => Ok(Err(reason)),
                Err(BuildError::Fault(fault)) => Err(SearchError(fault.into())),
            }
        };
        let mut skipped = withheld(&self.screen(txs));
        let list: Vec<usize> = (0..txs.len()).filter(|index| skipped[*index].is_none()).collect();
        // Try the whole list first. That normally succeeds, because the leader has already filtered the
        // transactions.
        match build(&list).await.map_err(|failure| failure.0)? {
            Ok(payload) => return Ok((payload, skipped)),
            Err(reason) => {
                info!(number = wanted.number, %reason, "some transactions of the block cannot run: looking for them")
            }
        }
        let verdicts = self.verdicts(parent, txs).await?;
        let mut uncertain = BTreeSet::new();
        for (index, verdict) in verdicts.into_iter().enumerate() {
            match verdict {
                Verdict::Runs => {}
                Verdict::Doubtful => drop(uncertain.insert(index)),
                Verdict::Fails(refusal) => skipped[index] = Some(refusal.to_string()),
            }
        }
        let list: Vec<usize> = (0..txs.len()).filter(|index| skipped[*index].is_none()).collect();
        let found = search(list, &uncertain, build).await.map_err(|failure| failure.0)?;
        for (index, reason) in found.left_out {
            skipped[index] = Some(reason);
        }
        Ok((found.payload, skipped))
    }

    pub(super) async fn verdicts(
        &self,
        parent: &ClientBlock,
        txs: &[Tx],
    ) -> Result<Vec<Verdict>, EngineError> {
        let (chain, eth) = (self.chain()?, self.driver.eth());
        let txs = self.senders.read_all(&txs.iter().collect::<Vec<_>>());
        let addresses = txs.iter().flatten().map(|tx| tx.signer()).collect();
        let senders = accounts::read_with_code(eth, &addresses, parent.header.number).await?;
        let base_fee = chain.next_base_fee(&parent.header);
        Ok(Before { chain: &chain, head: &parent.header, base_fee, senders: &senders }.judge(&txs))
    }
}
