//! An engine's link to the pool. The engine knows neither the pool's actor nor its index.

use std::collections::HashMap;
use std::sync::{Arc, OnceLock};

use actix::{Message, Recipient};
use baton_messages::cluster::SurveyKeys;
use baton_messages::sequencer::DropTxs;
use baton_messages::sync::{Mutex, MutexGuard};
use baton_messages::types::{Hash, Tx};

use crate::rules::pending::PendingTx;
use crate::rules::proposer::confirmation;

/// Offer at most this many candidates per block. Sent by the engine, which has no time to examine a whole backlog.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub(crate) struct LimitCandidates(pub(crate) usize);

/// Add the confirmations of these keys to each block's candidates. Sent by the engine; it replaces the previous one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub(crate) struct OfferConfirmations {
    /// The pending key of the state.
    pub(crate) pending: Option<Hash>,
    /// The keys that queued calls name.
    pub(crate) queued: Vec<Hash>,
}

impl OfferConfirmations {
    /// Extends the candidates of block `number`. The executor cuts that list at its end, so a confirmation that is due
    /// goes first, and one that depends on a candidate goes last.
    pub(crate) fn add_to(&self, candidates: &mut Vec<Tx>, number: u64) {
        if !candidates.is_empty() {
            let others = self.queued.iter().filter(|proposer| self.pending != Some(**proposer));
            candidates.extend(others.map(|proposer| confirmation(number, *proposer)));
        }
        if let Some(proposer) = self.pending {
            candidates.insert(0, confirmation(number, proposer));
        }
    }
}

/// The part of a pool that an engine uses.
#[derive(Clone, Debug)]
pub(crate) struct PoolLink {
    /// Whether a block ends at the first candidate that does not fit.
    pub(crate) is_strict: bool,
    pub(crate) decoded: DecodeCache,
    /// Connected when the pool's actor starts.
    pub(crate) limit_candidates: Arc<OnceLock<Recipient<LimitCandidates>>>,
    /// Connected when the pool's actor starts.
    pub(crate) offer_confirmations: Arc<OnceLock<Recipient<OfferConfirmations>>>,
    /// Drops transactions with a reason of the engine's own. Connected when the pool's actor starts.
    pub(crate) drop_txs: Arc<OnceLock<Recipient<DropTxs>>>,
    /// Connected on a member of a cluster.
    pub(crate) survey_keys: Arc<OnceLock<Recipient<SurveyKeys>>>,
    /// The key to which the chain may rotate although the members lack it.
    pub(crate) announced_proposer: Arc<OnceLock<Hash>>,
}

/// Decoded transactions, by the hash of their bytes. An entry follows from those bytes, so it only saves time.
#[derive(Clone, Debug, Default)]
pub(crate) struct DecodeCache(Arc<Mutex<HashMap<Hash, Arc<PendingTx>>>>);

impl DecodeCache {
    pub(crate) fn entries(&self) -> MutexGuard<'_, HashMap<Hash, Arc<PendingTx>>> {
        self.0.lock()
    }

    pub(crate) fn find(&self, txs: &[Tx]) -> Vec<Option<Arc<PendingTx>>> {
        let ids: Vec<Hash> = txs.iter().map(Tx::hash).collect();
        let entries = self.entries();
        ids.iter().map(|id| entries.get(id).cloned()).collect()
    }
}
