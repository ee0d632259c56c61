//! Simulates users that force transactions through DA, and checks forced inclusion (E7).
//!
//! Each forced transaction must appear in the chain exactly once, in DA order.

use std::collections::{BTreeMap, BTreeSet};

use baton_messages::da::{Blob, Namespace};
use baton_messages::epoch::Epoch;
use baton_messages::types::{DaHeight, Hash, Height, Tx};
use baton_storage::{LeftOut, Reader};

use super::clients::padded;
use crate::app::Sender;
use crate::cluster::Cluster;
use crate::da::Ledger;

/// Default number of DA blocks per epoch. The fake DA layer makes one block per submission, up to twenty per
/// second.
pub(super) const EPOCH: u64 = 20;

/// The users that force transactions in a history.
pub(super) struct Users {
    every_ms: u64,
    next_ms: u64,
    posted: Vec<Hash>,
    /// The leader's term and the DA height at the last post.
    last: (u64, DaHeight),
    /// The forced transactions that were found in the blocks up to `scanned`.
    found: BTreeSet<Hash>,
    scanned: Height,
}

impl Users {
    /// Creates users that post one transaction every `every_ms`. Zero disables posting.
    pub(super) fn new(every_ms: u64) -> Self {
        let next_ms = if every_ms == 0 { u64::MAX } else { every_ms };
        Self {
            every_ms,
            next_ms,
            posted: vec![],
            last: (0, DaHeight(0)),
            found: BTreeSet::new(),
            scanned: Height(0),
        }
    }

    /// Returns the time of the next post.
    pub(super) const fn next_ms(&self) -> u64 {
        self.next_ms
    }

    /// Stops posting.
    pub(super) const fn end(&mut self) {
        self.next_ms = u64::MAX;
    }

    /// Posts a transaction if one is due. Returns `true` if the previous transaction is still pending and the
    /// leader has changed since it was posted.
    pub(super) fn step(&mut self, now_ms: u64, cluster: &Cluster) -> bool {
        if now_ms < self.next_ms {
            return false;
        }
        self.next_ms = now_ms + self.every_ms;
        let blob = self.next_blob(cluster, |number| format!("f{number}=v{now_ms}"));
        let at = cluster.ledger().append(vec![blob]);
        let Some(leader) = cluster.leader() else { return false };
        let term = cluster.host(leader).vote().map_or(0, |vote| vote.leader_id.term);
        let (before, last) = std::mem::replace(&mut self.last, (term, at));
        // `last` is the DA height of the previous transaction. The chain contains only the forced
        // transactions below `forced().da_height`, so a transaction at or above that height is still pending.
        before > 0 && term > before && cluster.reader(leader).forced().da_height <= last
    }

    /// Forces `count` transactions in one DA block. Returns `None` if the chain has no forced inclusion.
    pub(super) fn burst(&mut self, cluster: &Cluster, count: u64, bytes: u64) -> Option<()> {
        (self.every_ms > 0).then(|| {
            let blobs = (0..count)
                .map(|_| self.next_blob(cluster, |number| padded(format!("forced={number}"), bytes)));
            cluster.ledger().append(blobs.collect());
        })
    }

    /// Forces a transaction that a client also posts. Returns `None` if the chain has no forced inclusion.
    pub(super) fn force_posted(&self, cluster: &Cluster, tx: &Tx) -> Option<()> {
        (self.every_ms > 0).then(|| {
            cluster.machine(0).oracle.also_forced(tx);
            cluster.ledger().append(vec![Blob { namespace: Namespace::of("forced"), data: tx.0.clone() }]);
        })
    }

    fn next_blob(&mut self, cluster: &Cluster, text: impl FnOnce(u64) -> String) -> Blob {
        let (machine, number) = (cluster.machine(0), self.posted.len() as u64);
        let tx = machine.app.tx(Sender::Forcing, number, text(number));
        // Record the transaction in the oracle, which tracks all submissions. The oracle's final check panics
        // if the transaction appears in the chain twice.
        machine.oracle.attempt(&tx);
        self.posted.push(tx.hash());
        Blob { namespace: Namespace::of("forced"), data: tx.0 }
    }

    /// Returns whether this chain contains every forced transaction.
    ///
    /// # Panics
    ///
    /// Panics if a forced transaction appears twice or out of DA order.
    pub(super) fn are_in(&mut self, reader: &Reader) -> bool {
        let order: BTreeMap<Hash, usize> =
            self.posted.iter().enumerate().map(|(index, hash)| (*hash, index)).collect();
        while self.scanned < reader.tip().height {
            let Ok(Some(block)) = reader.block(self.scanned.next()) else { break };
            self.scanned = self.scanned.next();
            for hash in block.txs().iter().map(Tx::hash) {
                let Some(index) = order.get(&hash) else { continue };
                let at = self.scanned;
                assert!(self.found.insert(hash), "E7: {hash} was forced once and stands twice, also at {at}");
                let next = self.found.len() - 1;
                assert!(*index == next, "E7: forced transaction {index} stands at {at} instead of {next}");
            }
        }
        self.found.len() == self.posted.len()
    }
}

/// An independent implementation of ev-node's forced inclusion rule, against which full nodes are checked.
///
/// DA blocks are grouped into epochs. A transaction that is forced in one epoch has a deadline at the end of
/// the next epoch. If a block reaches DA later than this deadline, the transaction must be in that block or
/// in an earlier one.
pub(super) struct Rule {
    da_start: DaHeight,
    /// Number of DA blocks per epoch.
    length: u64,
    /// The DA height of each forced transaction.
    forced: BTreeMap<Hash, DaHeight>,
    /// The height of the first block that contains each transaction.
    first_heights: BTreeMap<Hash, Height>,
    /// For each block, the DA height by which both its header and its data had reached DA.
    places: BTreeMap<Height, DaHeight>,
}

impl Rule {
    pub(super) fn of(reader: &Reader, ledger: &Ledger, da_start: DaHeight) -> Self {
        let forced = ledger.places_of(Namespace::of("forced")).into_iter();
        let (mut first_heights, mut places) = (BTreeMap::new(), BTreeMap::new());
        let (headers, data) = (ledger.header_places(), ledger.data_places());
        for height in (reader.initial_height().0..=reader.tip().height.0).map(Height) {
            // Skip a block that the node lacks. The node installed a snapshot, and has not fetched the block
            // yet.
            let Ok(Some(block)) = reader.block(height) else { continue };
            for hash in block.txs().iter().map(Tx::hash) {
                first_heights.entry(hash).or_insert(height);
            }
            let own = headers.get(&height).copied();
            let whole = if block.txs().is_empty() { own } else { own.max(data.get(&height).copied()) };
            places.extend(whole.map(|at| (height, at)));
        }
        let forced = forced.map(|(data, at)| (Tx(data).hash(), at)).collect();
        Self { da_start, length: reader.genesis().da_epoch_forced_inclusion, forced, first_heights, places }
    }

    fn epoch(&self, at: DaHeight) -> Epoch {
        Epoch::of(at, self.da_start, self.length)
    }

    /// Returns whether the block at `height` violates the rule for the forced transaction `tx`. `da` is the
    /// DA height at which the block reached DA.
    fn is_left_out(&self, tx: &Hash, height: Height, da: DaHeight) -> bool {
        let late = self.forced.get(tx).is_some_and(|at| da.0 > self.epoch(*at).end.0 + self.length);
        late && !self.is_in_by(tx, height)
    }

    /// Returns whether the block at `height`, or an earlier one, has the transaction.
    pub(super) fn is_in_by(&self, tx: &Hash, height: Height) -> bool {
        self.first_heights.get(tx).is_some_and(|first| *first <= height)
    }

    /// Checks an omission that a full node has reported.
    ///
    /// # Panics
    ///
    /// Panics if the rule does not confirm the omission.
    pub(super) fn check_found(&self, found: &LeftOut) {
        for tx in &found.txs {
            let epoch = self.forced.get(tx).map(|at| self.epoch(*at));
            let named = epoch.is_some_and(|epoch| (epoch.start, epoch.end) == (found.from, found.to));
            assert!(
                named && self.is_left_out(tx, found.height, found.da_height),
                "E7: a full node holds the proposer guilty of {tx}, which stands at {:?}: {found:?}",
                self.first_heights.get(tx)
            );
        }
        let at = self.places.get(&found.height);
        assert!(
            at.is_some_and(|at| *at <= found.da_height),
            "E7: block {} is not there: {found:?}",
            found.height
        );
    }

    /// Checks the blocks up to `up_to`, which a full node considers final.
    ///
    /// # Panics
    ///
    /// Panics if one of these blocks omits a forced transaction that no block up to `amended_by` has.
    pub(super) fn check_final(&self, up_to: Height, amended_by: Height) {
        for (height, at) in self.places.range(..=up_to) {
            let left_out = self
                .forced
                .keys()
                .find(|tx| self.is_left_out(tx, *height, *at) && !self.is_in_by(tx, amended_by));
            assert!(
                left_out.is_none(),
                "E7: block {height}, at DA height {at}, leaves {left_out:?} out and is final"
            );
        }
    }
}
