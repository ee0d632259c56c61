//! Records the replies that clients received, and checks them against the chain.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use baton_messages::engine::Executed;
use baton_messages::sequencer::Results;
use baton_messages::types::{Hash, Place, StateRoot, Tx};
use baton_storage::Reader;
use parking_lot::{Mutex, MutexGuard};

use crate::moments::{self, Moment};

/// The strongest acknowledgement that a client received for a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ack {
    /// No acknowledgement. The transaction may or may not be in the chain.
    Unknown,
    /// The transaction is in a durable queue.
    Accepted,
    /// The transaction is committed at this position.
    Committed(Place),
}

/// Stands for a node in an acknowledgement by quorum, which no loss of a minority excuses.
pub(crate) const QUORUM: usize = usize::MAX;

/// Classifies a node's acknowledgement as a sole member's or a quorum's. Create it before the request.
#[derive(Debug)]
pub(crate) struct Voucher {
    node: usize,
    reader: Reader,
    /// `None` if the node had no membership yet.
    was_shared: Option<bool>,
}

impl Voucher {
    pub(crate) fn new(node: usize, reader: &Reader) -> Self {
        let was_shared = reader.applied().map(|_| reader.has_other_members());
        Self { node, reader: reader.clone(), was_shared }
    }

    /// Records an acknowledgement. One whose kind is unknown, because the cluster changed meanwhile, promises nothing.
    pub(crate) fn record(&self, oracle: &Oracle, tx: &Tx, ack: Ack) {
        let is_shared = self.reader.has_other_members();
        match (self.was_shared.unwrap_or(is_shared), is_shared) {
            (true, true) if ack == Ack::Accepted => {
                oracle.told_by(QUORUM, tx, ack);
                oracle.lock().quorum_acks.push((self.node, tx.clone()));
                moments::reach(Moment::Acknowledged, Some(self.node));
            }
            (true, false) | (false, true) if ack == Ack::Accepted => {}
            _ => oracle.told_by(self.node, tx, ack),
        }
    }
}

/// The record of one transaction.
#[derive(Debug)]
struct Attempt {
    tx: Tx,
    ack: Ack,
    /// The nodes that acknowledged the transaction as accepted.
    accepted_by: BTreeSet<usize>,
    /// The nodes whose pools have dropped the transaction for a permitted reason.
    dropped_by: BTreeSet<usize>,
    /// Whether a committed log entry has dropped the transaction from the shared queue.
    is_drop_committed: bool,
    /// Whether the reason for a drop has passed the checks on any node.
    is_drop_justified: bool,
    /// The nodes on which the transaction is due to expire.
    expires_on: BTreeSet<usize>,
    /// Whether the transaction was submitted more than once. If so, its order is not checked, because any of
    /// the submissions may be the committed one.
    repeated: bool,
    /// Whether the transaction was both posted to a node and forced through DA. The chain must include the
    /// forced copy even if an earlier block has the posted copy. The transaction may therefore be in two
    /// blocks.
    also_forced: bool,
    /// The number of calls of [`Oracle::attempt`].
    submissions: u64,
}

impl Attempt {
    /// Returns whether a drop releases `node` from its acknowledgement. Only the log releases a quorum.
    fn is_dropped_by(&self, node: usize) -> bool {
        match node {
            QUORUM => self.is_drop_committed && self.is_drop_justified,
            node => self.dropped_by.contains(&node),
        }
    }
}

#[derive(Debug, Default)]
struct Records {
    attempts: BTreeMap<Hash, Attempt>,
    /// The results of each block, by its hash, from the first engine that executed it.
    results: BTreeMap<Hash, Results>,
    /// The roots of the states that a fault has made wrong.
    wrong_roots: BTreeSet<StateRoot>,
    /// The node and the transactions of each sitting. A sitting is a client's session with one node during
    /// one boot. The client submits each transaction after the previous one was accepted.
    sittings: BTreeMap<u64, (usize, Vec<Hash>)>,
    /// The positions reported to clients, in the order of the replies.
    places: Vec<Place>,
    /// The acknowledgements by quorum that are not checked yet, each with its node.
    quorum_acks: Vec<(usize, Tx)>,
}

impl Records {
    fn attempt(&mut self, tx: &Tx) -> &mut Attempt {
        let fresh = || Attempt {
            tx: tx.clone(),
            ack: Ack::Unknown,
            accepted_by: BTreeSet::new(),
            dropped_by: BTreeSet::new(),
            is_drop_committed: false,
            is_drop_justified: false,
            expires_on: BTreeSet::new(),
            repeated: false,
            also_forced: false,
            submissions: 0,
        };
        self.attempts.entry(tx.hash()).or_insert_with(fresh)
    }
}

/// A shared record of all client submissions and their acknowledgements.
#[derive(Clone, Debug, Default)]
pub struct Oracle(Arc<Mutex<Records>>);

impl Oracle {
    fn lock(&self) -> MutexGuard<'_, Records> {
        self.0.lock()
    }

    /// Records that a client is about to submit `tx`.
    pub fn attempt(&self, tx: &Tx) {
        self.lock().attempt(tx).submissions += 1;
    }

    /// Returns how often clients have submitted `tx`.
    #[cfg(feature = "evm")]
    pub(crate) fn submissions(&self, tx: &Tx) -> u64 {
        self.lock().attempt(tx).submissions
    }

    /// Records an acknowledgement from node 0.
    ///
    /// # Panics
    ///
    /// Panics if the transaction was acknowledged earlier as committed at a different position.
    pub fn told(&self, tx: &Tx, ack: Ack) {
        self.told_by(0, tx, ack);
    }

    /// Records an acknowledgement from `node`.
    ///
    /// # Panics
    ///
    /// Panics if the transaction was acknowledged earlier as committed at a different position.
    pub fn told_by(&self, node: usize, tx: &Tx, ack: Ack) {
        let mut records = self.lock();
        let attempt = records.attempt(tx);
        if let (Ack::Committed(before), Ack::Committed(now)) = (attempt.ack, ack) {
            assert_eq!(before, now, "P3: a transaction was said to be committed in two places");
        }
        if ack == Ack::Accepted {
            attempt.accepted_by.insert(node);
        }
        if !matches!(attempt.ack, Ack::Committed(_)) {
            attempt.ack = ack;
        }
        if let Ack::Committed(place) = ack {
            records.places.push(place);
        }
    }

    /// Returns the acknowledgements by quorum since the last call.
    pub(crate) fn take_quorum_acks(&self) -> Vec<(usize, Tx)> {
        std::mem::take(&mut self.lock().quorum_acks)
    }

    /// Records that a client submits `tx` again.
    pub fn repeats(&self, tx: &Tx) {
        self.lock().attempt(tx).repeated = true;
    }

    /// Appends `tx` to a sitting, which is a client's session with `node`. All earlier transactions of the
    /// sitting must have been accepted.
    pub fn sat(&self, sitting: u64, node: usize, tx: &Tx) {
        self.lock().sittings.entry(sitting).or_insert((node, vec![])).1.push(tx.hash());
    }

    /// Records the loss of a node's disk and queue. Transactions that only this node had accepted are no
    /// longer required to be in the chain.
    pub fn lost(&self, node: usize) {
        let mut records = self.lock();
        for attempt in records.attempts.values_mut() {
            attempt.accepted_by.remove(&node);
            if attempt.ack == Ack::Accepted && attempt.accepted_by.is_empty() {
                attempt.ack = Ack::Unknown;
            }
        }
        records.sittings.retain(|_, (at, _)| *at != node);
    }

    /// Records that the pool of `node` has dropped a transaction for a permitted reason. That node's
    /// acknowledgement no longer requires the transaction to be in the chain.
    pub fn dropped_by(&self, node: usize, hash: &Hash) {
        if let Some(attempt) = self.lock().attempts.get_mut(hash) {
            attempt.dropped_by.insert(node);
            attempt.is_drop_justified = true;
        }
    }

    /// Records that a committed log entry has dropped a transaction from the shared queue.
    pub(crate) fn drop_committed(&self, hash: &Hash) {
        if let Some(attempt) = self.lock().attempts.get_mut(hash) {
            attempt.is_drop_committed = true;
        }
    }

    /// Returns the transactions whose committed drop has not been checked on any node.
    #[cfg(feature = "evm")]
    pub(crate) fn unchecked_drops(&self) -> BTreeSet<Hash> {
        let is_unchecked = |attempt: &Attempt| attempt.is_drop_committed && !attempt.is_drop_justified;
        self.lock()
            .attempts
            .iter()
            .filter(|(_, attempt)| is_unchecked(attempt))
            .map(|(hash, _)| *hash)
            .collect()
    }

    /// Records whether a transaction in the pool of `node` is due to expire.
    #[cfg(feature = "evm")]
    pub(crate) fn set_expiring(&self, node: usize, hash: &Hash, is_due: bool) {
        if let Some(attempt) = self.lock().attempts.get_mut(hash) {
            attempt.expires_on.remove(&node);
            attempt.expires_on.extend(is_due.then_some(node));
        }
    }

    /// Returns whether a transaction has rightly left the queue of `node` without a fate, and then counts it as dropped.
    ///
    /// Either the member has skipped a justified and committed drop with a snapshot, or its sequencer has yet to
    /// confirm an expiry to the pool.
    pub(crate) fn excuse_absence(&self, node: usize, hash: &Hash) -> bool {
        let mut records = self.lock();
        let Some(attempt) = records.attempts.get_mut(hash) else { return false };
        let is_dropped = attempt.is_dropped_by(QUORUM) || attempt.expires_on.contains(&node);
        if is_dropped {
            tracing::debug!(node, %hash, "dropped without a fate");
            attempt.dropped_by.insert(node);
        }
        is_dropped
    }

    /// Records that `node` has queued a transaction, which cancels an earlier `dropped_by`.
    pub fn queued_again(&self, node: usize, hash: &Hash) {
        if let Some(attempt) = self.lock().attempts.get_mut(hash) {
            attempt.dropped_by.remove(&node);
        }
    }

    /// Returns whether a transaction belongs to a sitting with `node`, and that node has dropped no earlier
    /// transaction of the sitting.
    #[must_use]
    pub fn is_in_unbroken_sitting(&self, node: usize, hash: &Hash) -> bool {
        let records = self.lock();
        let is_kept = |earlier: &Hash| !records.attempts[earlier].dropped_by.contains(&node);
        records.sittings.values().filter(|(at, _)| *at == node).any(|(_, txs)| {
            txs.iter().position(|tx| tx == hash).is_some_and(|place| txs[..place].iter().all(is_kept))
        })
    }

    /// Records the results of a block.
    ///
    /// # Panics
    ///
    /// Panics if an earlier execution of the block had other results. All members must give a client the same
    /// result.
    pub(crate) fn record_results(&self, Executed { height, hash, results, .. }: &Executed) {
        let first = self.lock().results.entry(*hash).or_insert_with(|| results.clone()).clone();
        assert!(first == *results, "P3: two executions of block {height} gave {first:?} and {results:?}");
    }

    /// Records the root of a state that no correct execution gives.
    pub(crate) fn record_wrong_root(&self, root: StateRoot) {
        self.lock().wrong_roots.insert(root);
    }

    pub(crate) fn is_wrong_root(&self, root: &StateRoot) -> bool {
        self.lock().wrong_roots.contains(root)
    }

    /// Records that a posted transaction is also forced through DA.
    pub(crate) fn also_forced(&self, tx: &Tx) {
        self.lock().attempt(tx).also_forced = true;
    }

    /// Returns the transactions that `node` has accepted and not dropped, and that no client has seen committed.
    pub(crate) fn accepted_by(&self, node: usize) -> Vec<Hash> {
        let is_open = |attempt: &Attempt| {
            attempt.ack == Ack::Accepted
                && attempt.accepted_by.contains(&node)
                && !attempt.is_dropped_by(node)
        };
        self.lock().attempts.iter().filter(|(_, attempt)| is_open(attempt)).map(|(hash, _)| *hash).collect()
    }

    /// Returns the positions reported to clients, skipping the first `seen`.
    #[must_use]
    pub fn places_since(&self, seen: usize) -> Vec<Place> {
        self.lock().places.get(seen..).unwrap_or_default().to_vec()
    }

    /// Returns every submitted transaction with its acknowledgement.
    #[must_use]
    pub fn all(&self) -> Vec<(Tx, Ack)> {
        self.lock().attempts.values().map(|attempt| (attempt.tx.clone(), attempt.ack)).collect()
    }

    /// Checks the recorded replies against `places`, the positions of all transactions in the chain.
    ///
    /// # Panics
    ///
    /// Panics if a transaction was never submitted, or is duplicated, lost, misplaced or out of order.
    pub fn check(&self, places: &BTreeMap<Hash, Vec<Place>>) {
        let records = self.lock();
        for hash in places.keys() {
            assert!(records.attempts.contains_key(hash), "P3: the chain holds {hash}, nobody sent it");
        }
        for (hash, attempt @ Attempt { tx, ack, also_forced, accepted_by, .. }) in &records.attempts {
            let found = places.get(hash).map_or(&[][..], Vec::as_slice);
            let is_in_two_blocks = matches!(found, [first, second] if first.height != second.height);
            assert!(
                found.len() <= 1 || (*also_forced && is_in_two_blocks),
                "P3: {tx:?} is in the chain {} times: {found:?}",
                found.len()
            );
            match ack {
                Ack::Unknown => {}
                Ack::Accepted if accepted_by.iter().all(|node| attempt.is_dropped_by(*node)) => {}
                Ack::Accepted => assert_eq!(found.len(), 1, "P3: {tx:?} was accepted and is lost"),
                Ack::Committed(place) => {
                    assert_eq!(found, [*place], "P3: {tx:?} was said to be committed elsewhere");
                }
            }
        }
        for (node, sitting) in records.sittings.values() {
            let once = |hash: &&Hash| records.attempts.get(*hash).is_some_and(|attempt| !attempt.repeated);
            let placed = |hash: &Hash| Some((places.get(hash)?.first()?, &records.attempts.get(hash)?.tx));
            let placed: Vec<(&Place, &Tx)> = sitting.iter().filter(once).filter_map(placed).collect();
            for pair in placed.windows(2) {
                let [(before, first), (after, second)] = pair else { continue };
                assert!(
                    (before.height, before.index) < (after.height, after.index),
                    "B7: n{node} accepted {first:?} before {second:?}, and it stands behind it: {before:?}, {after:?}"
                );
            }
        }
    }
}
