//! An in-memory DA layer that panics on protocol violations. It can simulate outages, delays and *false
//! errors*, in which a submission returns an error although its blobs are included.
//!
//! By default it makes a block for each submission. `mempool` makes it behave like Celestia.

mod mempool;
mod refusing;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use baton_messages::chain::{DaHeaderEnvelope, SignedData};
use baton_messages::da::{Blob, DaError, DaHead, DaReceipt, Namespace, SubmitFailure};
use baton_messages::types::{DaHeight, Hash, Height, Timestamp};
use baton_ports::da::{DaLayer, Proof};
use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;
use uuid::Uuid;

pub(crate) use self::refusing::Failing;
use crate::key::Keys;
use crate::power::Power;

/// A header that was included on DA.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Posted {
    pub height: Height,
    pub hash: Hash,
    /// Storage UUID of the machine that posted the header, or nil if unknown.
    pub poster: Uuid,
}

#[derive(Debug)]
struct PendingSubmission {
    at: Instant,
    number: u64,
    poster: Uuid,
    blobs: Vec<Blob>,
}

#[derive(Debug, Default)]
struct Inner {
    blocks: Vec<Vec<Blob>>,
    headers: BTreeMap<Height, Hash>,
    /// Every header in the order of arrival, duplicates included.
    posted: Vec<Posted>,
    /// Hash of the blob for each namespace and block height. A repeated post must have the same bytes.
    bytes: BTreeMap<(Namespace, Height), Hash>,
    /// Submissions that were received but are not in a DA block yet.
    pending: Vec<PendingSubmission>,
    /// DA height of each included submission, keyed by submission number.
    included: BTreeMap<u64, DaHeight>,
    /// The keys against which submitted blobs are verified.
    keys: Option<Arc<Keys>>,
    /// The indices of the blocks from `append_forged`.
    forged: BTreeSet<usize>,
    /// The time of the head. Zero unless a test sets it.
    time: Timestamp,
    /// The machines whose accounts are empty.
    poor: BTreeSet<Uuid>,
    submissions: u64,
    unavailable: bool,
    slow: Duration,
    late: Duration,
    false_error: bool,
    false_errors: u64,
    refusal: Option<refusing::Refusal>,
    mempool: Option<mempool::Mempool>,
    /// The lowest height that is not pruned, and its time.
    tail: DaHead,
    /// The heights that are wrongly reported as empty.
    hidden: BTreeSet<DaHeight>,
    /// The ledger that also checks and records the blobs of this one.
    reports_to: Option<Ledger>,
}

impl Inner {
    fn keeps(&self, height: DaHeight) -> Result<(), DaError> {
        if height < self.tail.height { Err(DaError::Pruned(height.to_string())) } else { Ok(()) }
    }

    /// Returns each block with its index, except those from `append_forged`.
    fn genuine_blocks(&self) -> impl Iterator<Item = (usize, &Vec<Blob>)> {
        self.blocks.iter().enumerate().filter(|(index, _)| !self.forged.contains(index))
    }

    /// Creates a DA block for each pending submission that is due.
    fn include_due(&mut self, now: Instant) {
        let (due, pending) =
            std::mem::take(&mut self.pending).into_iter().partition(|pending| pending.at <= now);
        self.pending = pending;
        let due: Vec<PendingSubmission> = due;
        for PendingSubmission { number, poster, blobs, .. } in due {
            self.include(number, poster, blobs);
        }
    }

    fn include(&mut self, number: u64, poster: Uuid, blobs: Vec<Blob>) {
        for blob in &blobs {
            self.check_blob(poster, blob);
            if let Some(first) = &self.reports_to {
                first.lock().check_blob(poster, blob);
            }
        }
        self.blocks.push(blobs);
        self.included.insert(number, DaHeight(self.blocks.len() as u64));
    }

    /// Checks I7: there is one header per height, and all posts for a height have the same bytes.
    fn check_blob(&mut self, poster: Uuid, blob: &Blob) {
        assert!(!blob.data.is_empty(), "an empty blob was submitted");
        let height = match DaHeaderEnvelope::decode(&blob.data) {
            Ok(envelope) if !envelope.envelope_signature.is_empty() => {
                let header = &envelope.signed.header;
                let (height, hash) = (header.height, header.hash());
                if let Some(keys) = &self.keys {
                    keys.check_header(&envelope.signed, "on DA");
                    assert!(envelope.verify(true).is_ok(), "P7: envelope {height} has a bad signature");
                }
                self.posted.push(Posted { height, hash, poster });
                let before = self.headers.insert(height, hash);
                assert!(
                    before.is_none_or(|before| before == hash),
                    "P7: two headers of height {height} on DA"
                );
                Some(height)
            }
            _ => SignedData::decode(&blob.data).ok().and_then(|signed| {
                let height = signed.data.metadata.as_ref()?.height;
                self.keys.iter().for_each(|keys| keys.check_data(&signed, height));
                Some(height)
            }),
        };
        if let Some(height) = height {
            let hash = Hash::of(&blob.data);
            let before = self.bytes.insert((blob.namespace, height), hash);
            assert!(before.is_none_or(|before| before == hash), "I7: other bytes of height {height} on DA");
        }
    }
}

/// The contents and fault settings of the DA layer. Shared by all nodes, and unaffected by their crashes.
#[derive(Clone, Debug, Default)]
pub struct Ledger(Arc<Mutex<Inner>>);

impl Ledger {
    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.0.lock()
    }

    /// Requires that submitted blobs are signed with the due keys.
    pub(crate) fn expect_signers(&self, keys: Arc<Keys>) {
        self.lock().keys = Some(keys);
    }

    /// Makes this a second network of the chain on `first`. The checks then find its blobs in `first`, but nodes do
    /// not.
    pub(crate) fn report_to(&self, first: Self) {
        self.lock().reports_to = Some(first);
    }

    /// Appends an empty DA block.
    pub fn make_block(&self) {
        self.lock().blocks.push(vec![]);
    }

    /// Appends an empty DA block, and gives the head this time from now on.
    pub fn make_block_at(&self, time: Timestamp) {
        self.make_block();
        self.lock().time = time;
    }

    /// Returns the height of the newest DA block.
    #[must_use]
    pub fn head(&self) -> DaHeight {
        DaHeight(self.lock().blocks.len() as u64)
    }

    /// Hides the blocks below `height` from the nodes. `time` is that block's, or zero if the layer reports none.
    pub fn prune(&self, height: DaHeight, time: Timestamp) {
        self.lock().tail = DaHead { height, time };
    }

    /// Empties the blocks above `height`. The checks still know their blobs.
    pub(crate) fn lose_blobs_above(&self, height: DaHeight) {
        for (block, number) in self.lock().blocks.iter_mut().zip(1..) {
            if DaHeight(number) > height {
                block.clear();
            }
        }
    }

    /// Removes the blocks above `height`, so that later blocks reuse their heights. The checks still know their blobs.
    pub(crate) fn roll_back_to(&self, height: DaHeight) {
        let (mut inner, kept) = (self.lock(), usize::try_from(height.0).unwrap_or(usize::MAX));
        inner.blocks.truncate(kept);
        inner.forged.retain(|index| *index < kept);
    }

    /// Sets the heights for which a read succeeds, but wrongly finds no blobs.
    pub fn set_hidden(&self, heights: impl IntoIterator<Item = DaHeight>) {
        self.lock().hidden = heights.into_iter().collect();
    }

    /// Sets whether the DA layer is unavailable.
    pub fn set_away(&self, unavailable: bool) {
        self.lock().unavailable = unavailable;
    }

    /// Sets the machines whose accounts are empty, by their storage UUIDs.
    pub fn set_poor(&self, machines: impl IntoIterator<Item = Uuid>) {
        self.lock().poor = machines.into_iter().collect();
    }

    /// Adds `more` to the latency of every request.
    pub fn set_slow(&self, more: Duration) {
        self.lock().slow = more;
    }

    /// Delays the inclusion of each submission by `late`. The blobs are included even if the submitter stops
    /// waiting.
    pub fn set_late(&self, late: Duration) {
        self.lock().late = late;
    }

    /// Sets whether submissions return an error even though their blobs are included (hazard D4).
    pub fn set_false_error(&self, report_error: bool) {
        self.lock().false_error = report_error;
    }

    /// Clears all injected faults.
    pub fn heal(&self) {
        let mut inner = self.lock();
        (inner.unavailable, inner.false_error) = (false, false);
        (inner.slow, inner.late) = (Duration::ZERO, Duration::ZERO);
    }

    /// Returns the highest block height whose header is on DA.
    #[must_use]
    pub fn tip(&self) -> Height {
        self.lock().headers.last_key_value().map_or(Height(0), |(height, _)| *height)
    }

    /// Returns the number of false errors so far.
    #[must_use]
    pub fn false_errors(&self) -> u64 {
        self.lock().false_errors
    }

    /// Returns the included headers in order of arrival, skipping the first `seen`.
    #[must_use]
    pub fn posted_since(&self, seen: usize) -> Vec<Posted> {
        self.lock().posted.get(seen..).unwrap_or_default().to_vec()
    }

    /// Returns the hash of each header on DA, by block height.
    #[must_use]
    pub fn headers(&self) -> BTreeMap<Height, Hash> {
        self.lock().headers.clone()
    }

    /// Returns the non-empty block data on DA, by block height.
    #[must_use]
    pub fn data(&self) -> BTreeMap<Height, SignedData> {
        let inner = self.lock();
        let all = inner.genuine_blocks().flat_map(|(_, block)| block);
        let signed = all.filter_map(|blob| SignedData::decode(&blob.data).ok());
        let named = signed.filter_map(|signed| Some((signed.data.metadata.as_ref()?.height, signed)));
        named.filter(|(_, signed)| !signed.data.txs.is_empty()).collect()
    }

    /// Returns the hash of the header on DA for `height`.
    #[must_use]
    pub fn header(&self, height: Height) -> Option<Hash> {
        self.lock().headers.get(&height).copied()
    }

    /// Returns whether a block's data is on DA.
    pub(crate) fn has_data(&self, height: Height) -> bool {
        self.lock().bytes.contains_key(&(Namespace::of("data"), height))
    }

    /// Returns the DA height of the first copy of each header.
    #[must_use]
    pub fn header_places(&self) -> BTreeMap<Height, DaHeight> {
        let mut places = BTreeMap::new();
        for (height, place) in self.header_copies() {
            places.entry(height).or_insert(place);
        }
        places
    }

    /// Returns the height and DA height of every header on DA, including duplicates.
    pub(crate) fn header_copies(&self) -> BTreeSet<(Height, DaHeight)> {
        let mut copies = BTreeSet::new();
        for (index, block) in self.lock().genuine_blocks() {
            for envelope in block.iter().filter_map(|blob| DaHeaderEnvelope::decode(&blob.data).ok()) {
                if !envelope.envelope_signature.is_empty() {
                    copies.insert((envelope.signed.header.height, DaHeight(index as u64 + 1)));
                }
            }
        }
        copies
    }

    /// Returns the DA height of the first copy of each block's data.
    #[must_use]
    pub fn data_places(&self) -> BTreeMap<Height, DaHeight> {
        let mut places = BTreeMap::new();
        for (index, block) in self.lock().genuine_blocks() {
            let signed = block.iter().filter_map(|blob| SignedData::decode(&blob.data).ok());
            for metadata in signed.filter_map(|signed| signed.data.metadata) {
                places.entry(metadata.height).or_insert(DaHeight(index as u64 + 1));
            }
        }
        places
    }

    /// Returns all blobs in `namespace`, each with its DA height.
    #[must_use]
    pub fn places_of(&self, namespace: Namespace) -> Vec<(bytes::Bytes, DaHeight)> {
        let inner = self.lock();
        let blocks = inner.blocks.iter().enumerate();
        let all = blocks.flat_map(|(index, block)| block.iter().map(move |blob| (index, blob)));
        all.filter(|(_, blob)| blob.namespace == namespace)
            .map(|(index, blob)| (blob.data.clone(), DaHeight(index as u64 + 1)))
            .collect()
    }

    /// Inserts a DA block at the lowest DA height. Its blobs simulate posts of a third party, and are not
    /// checked.
    pub fn prepend(&self, blobs: Vec<Blob>) {
        self.lock().blocks.insert(0, blobs);
    }

    /// Appends a DA block and returns its DA height. Its blobs simulate posts of a third party, and are not
    /// checked.
    pub fn append(&self, blobs: Vec<Blob>) -> DaHeight {
        let mut inner = self.lock();
        inner.blocks.push(blobs);
        DaHeight(inner.blocks.len() as u64)
    }

    /// Appends a DA block of forgeries, which nodes read and the checks ignore.
    pub(crate) fn append_forged(&self, blobs: Vec<Blob>) {
        let inner = &mut *self.lock();
        inner.forged.insert(inner.blocks.len());
        inner.blocks.push(blobs);
    }

    /// Returns a new ledger with the same blobs in shuffled order, one per DA block.
    #[must_use]
    pub fn shuffled(&self, seed: u64) -> Self {
        let inner = self.lock();
        let mut blobs: Vec<Blob> = inner.blocks.iter().flatten().cloned().collect();
        blobs.sort_by_key(|blob| Hash::of(&[&seed.to_le_bytes()[..], &blob.data].concat()));
        let blocks = blobs.into_iter().map(|blob| vec![blob]).collect();
        Self(Arc::new(Mutex::new(Inner { blocks, headers: inner.headers.clone(), ..Inner::default() })))
    }

    /// Returns the number of blobs, including duplicates.
    #[must_use]
    pub fn blobs(&self) -> usize {
        self.lock().blocks.iter().map(Vec::len).sum()
    }
}

/// One node's connection to the simulated DA layer.
#[derive(Clone, Debug)]
pub struct FakeDa {
    ledger: Ledger,
    power: Power,
    latency: Duration,
    poster: Uuid,
    /// Whether this node is disconnected from the DA layer.
    cut: Arc<AtomicBool>,
}

impl FakeDa {
    /// Creates a connection to `ledger`. Submissions fail once `power` is off.
    #[must_use]
    pub fn new(ledger: Ledger, power: Power, latency: Duration) -> Self {
        Self { ledger, power, latency, poster: Uuid::nil(), cut: Arc::default() }
    }

    /// Makes all requests fail while `cut` is set.
    #[must_use]
    pub fn over(self, cut: Arc<AtomicBool>) -> Self {
        Self { cut, ..self }
    }

    /// Sets the storage UUID that is recorded with each posted header.
    #[must_use]
    pub fn by(self, poster: Uuid) -> Self {
        Self { poster, ..self }
    }

    async fn round_trip(&self) -> Result<(), DaError> {
        let slow = self.ledger.lock().slow;
        tokio::time::sleep(self.latency + slow).await;
        let mut inner = self.ledger.lock();
        inner.include_due(Instant::now());
        if inner.unavailable || self.cut.load(Ordering::Relaxed) {
            Err(DaError::Unavailable("away".to_owned()))
        } else {
            Ok(())
        }
    }
}

#[async_trait(?Send)]
impl DaLayer for FakeDa {
    async fn submit(&self, blobs: &[Blob]) -> Result<DaHeight, DaError> {
        self.round_trip().await?;
        self.ledger.admit(Failing::Submissions)?;
        if self.ledger.lock().poor.contains(&self.poster) {
            return Err(DaError::Rejected("insufficient funds".to_owned()));
        }
        if !self.power.effect("da.submit") {
            return Err(DaError::Unavailable("no power".to_owned()));
        }
        if self.has_mempool() {
            return self.ledger.broadcast(self.poster, blobs, None).await;
        }
        let (number, late, report_error) = {
            let mut inner = self.ledger.lock();
            inner.submissions += 1;
            let (number, late) = (inner.submissions, inner.late);
            if late.is_zero() {
                inner.include(number, self.poster, blobs.to_vec());
            } else {
                // The blobs will be included even if the submitter crashes.
                let (at, blobs) = (Instant::now() + late, blobs.to_vec());
                inner.pending.push(PendingSubmission { at, number, poster: self.poster, blobs });
            }
            let report_error = inner.false_error;
            inner.false_errors += u64::from(report_error);
            (number, late, report_error)
        };
        // A power failure here loses the reply, but not the blobs.
        if !self.power.effect("da.submitted") {
            return Err(DaError::Unavailable("no power".to_owned()));
        }
        self.ledger.admit(Failing::StoredSubmissions)?;
        if report_error {
            return Err(DaError::Unavailable("a false error".to_owned()));
        }
        if !late.is_zero() {
            tokio::time::sleep(late).await;
        }
        let mut inner = self.ledger.lock();
        inner.include_due(Instant::now());
        let height = inner.included.get(&number).copied();
        height.ok_or_else(|| DaError::Unavailable("in no block yet".to_owned()))
    }

    /// Needs the mempool. A wrapper decides whether the node uses this method.
    async fn submit_until(
        &self,
        blobs: &[Blob],
        timeout_height: DaHeight,
    ) -> Result<DaReceipt, SubmitFailure> {
        self.round_trip().await?;
        if !self.power.effect("da.submit") {
            return Err(DaError::Unavailable("no power".to_owned()).into());
        }
        match self.ledger.broadcast(self.poster, blobs, Some(timeout_height)).await {
            Ok(height) => Ok(DaReceipt::at(height)),
            Err(error @ DaError::NotIncluded(_)) => Err(SubmitFailure::settled(error)),
            Err(error) => Err(error.into()),
        }
    }

    async fn get_all(&self, height: DaHeight, namespaces: &[Namespace]) -> Result<Vec<Blob>, DaError> {
        self.round_trip().await?;
        self.ledger.admit(Failing::Reads)?;
        let inner = self.ledger.lock();
        inner.keeps(height)?;
        let index = usize::try_from(height.0).ok().and_then(|height| height.checked_sub(1));
        let block = index.and_then(|index| inner.blocks.get(index));
        let block = block.ok_or_else(|| DaError::FromTheFuture(height.to_string()))?;
        if inner.hidden.contains(&height) {
            return Ok(vec![]);
        }
        Ok(block.iter().filter(|blob| namespaces.contains(&blob.namespace)).cloned().collect())
    }

    async fn get(
        &self,
        height: DaHeight,
        namespace: Namespace,
        commitment: Hash,
    ) -> Result<Option<Blob>, DaError> {
        let blobs = self.get_all(height, &[namespace]).await?;
        let is_it =
            |blob: &Blob| baton_messages::da::blob_commitment(&blob.namespace, &blob.data) == commitment;
        Ok(blobs.into_iter().find(is_it))
    }

    async fn proof(
        &self,
        height: DaHeight,
        namespace: Namespace,
        commitment: Hash,
    ) -> Result<Option<Proof>, DaError> {
        let blob = self.get(height, namespace, commitment).await?;
        Ok(blob.map(|_| Proof(serde_json::Value::from(height.0))))
    }

    async fn included(
        &self,
        height: DaHeight,
        namespace: Namespace,
        proof: &Proof,
        commitment: Hash,
    ) -> Result<bool, DaError> {
        let blob = self.get(height, namespace, commitment).await?;
        Ok(blob.is_some() && proof.0 == height.0)
    }

    async fn header(&self, height: DaHeight) -> Result<DaHead, DaError> {
        let (head, inner) = (self.head().await?, self.ledger.lock());
        inner.keeps(height)?;
        Ok(if height == inner.tail.height { inner.tail } else { DaHead { height, ..head } })
    }

    fn has_mempool(&self) -> bool {
        self.ledger.lock().mempool.is_some()
    }

    async fn head(&self) -> Result<DaHead, DaError> {
        self.round_trip().await?;
        self.ledger.admit(Failing::Heads)?;
        let height = DaHeight(self.ledger.lock().blocks.len() as u64);
        Ok(DaHead { height, time: self.ledger.lock().time })
    }
}
