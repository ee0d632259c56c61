//! An engine's link to the pool. The engine knows neither the pool's actor nor its index.

use std::collections::HashMap;
use std::sync::{Arc, OnceLock, PoisonError};

use actix::{Message, Recipient};
use baton_messages::cluster::SurveyKeys;
use baton_messages::sequencer::DropTxs;
use baton_messages::sync::{Mutex, MutexGuard};
use baton_messages::types::{Hash, Tx};

use crate::rules::pending::PendingTx;

/// Offer at most this many candidates per block. Sent by the engine, which has no time to examine a whole backlog.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub(crate) struct LimitCandidates(pub(crate) usize);

/// The part of a pool that an engine uses.
#[derive(Clone, Debug)]
pub struct PoolLink {
    /// Whether a block ends at the first candidate that does not fit.
    pub(crate) is_strict: bool,
    pub(crate) decoded: DecodeCache,
    /// Connected when the pool's actor starts.
    pub(crate) limit_candidates: Arc<OnceLock<Recipient<LimitCandidates>>>,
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
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn find(&self, txs: &[Tx]) -> Vec<Option<Arc<PendingTx>>> {
        let ids: Vec<Hash> = txs.iter().map(Tx::hash).collect();
        let entries = self.entries();
        ids.iter().map(|id| entries.get(id).cloned()).collect()
    }
}
