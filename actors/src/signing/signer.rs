//! The signer actor, which signs committed headers and DA blobs with the sequencer key.
//!
//! Before the signer signs a header, it records the header's height and hash in the guard file and syncs that
//! file (P2). The recorded header is called the *guarded* header. After any crash, the same header gets the
//! same signature, and no other header at that height can be signed. If the guard is missing, damaged or
//! inconsistent with the chain, the signer refuses to sign and reports the reason.
//!
//! The signer holds several keys during a rotation, and uses the one that a header names. One guard covers all
//! of them. The signer runs on its own thread, because a disk sync is a blocking call. It does not wait for
//! an external key (`signing.rs`).

pub mod audit;
mod availability;
pub mod guard;
mod guard_memory;
mod held_key;
pub mod key_file;
mod metrics;
mod signing;

use std::fmt;
use std::sync::Arc;

use actix::{Actor, Context, Handler, MessageResult, Recipient};
use baton_messages::chain::{Block, Header, SignedHeader};
use baton_messages::mutation::{Mutation, planted};
use baton_messages::pace::{Step, StepTimed};
use baton_messages::signer::{CheckGuard, GetSignerView, NoteSigned, SignError, SignerView};
use baton_messages::types::{Grant, Hash, Height, Timestamp};
use baton_ports::key;
use baton_ports::signer::guard::{GuardIo, GuardStore};
use baton_ports::signer::{files, slot};
use bytes::Bytes;
use key::Key;
use slot::{ChainId, Record};
use tokio::time::Instant;
use tracing::{error, info, warn};

use self::audit::{Audit, Event, Line};
use self::guard::{Decision, Guard, Progress, Refusal};
pub use self::guard_memory::{Effects, MemoryGuard};
use self::held_key::{HeldKey, Verifier};
pub use self::metrics::Metrics;
use self::signing::{Approved, Purpose, Request};

/// The chain to sign for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// The chain's name and genesis hash.
    pub chain: ChainId,
    /// The height of the first block.
    pub initial_height: Height,
}

/// The signer's injected dependencies.
pub struct Parts {
    pub key: Box<dyn Key>,
    /// Further keys, of earlier or future proposers.
    pub other_keys: Vec<Box<dyn Key>>,
    /// Storage for the guard.
    pub guard: Box<dyn GuardStore>,
    /// The audit log.
    pub audit: Box<dyn Audit>,
    /// Wall clock for audit log timestamps.
    pub now: Arc<dyn Fn() -> Timestamp + Send + Sync>,
    pub metrics: Metrics,
}

impl fmt::Debug for Parts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Parts").field("guard", &self.guard.place()).finish_non_exhaustive()
    }
}

pub struct Signer {
    config: Config,
    /// At least one key.
    keys: Vec<HeldKey>,
    guard_store: Box<dyn GuardStore>,
    audit: Box<dyn Audit>,
    now: Arc<dyn Fn() -> Timestamp + Send + Sync>,
    metrics: Metrics,
    timed: Option<Recipient<StepTimed>>,
    /// The guard, once it has been read successfully.
    guard: Option<Guard>,
    /// The reason why the guard check failed. Nothing is signed while this is set.
    refusal: Option<String>,
    /// The last failure of the guard storage, the audit log or a local key. It may be transient.
    last_error: Option<String>,
    /// Whether the refusal may be temporary. There are three such causes: an I/O error, a guard that is
    /// behind the chain, and a store that is behind the guard.
    recoverable: bool,
    /// Whether this process started with an empty chain and no guard. If so, this node has never signed
    /// before.
    is_new: bool,
    /// The chain progress used in the last guard check.
    progress: Progress,
    /// The last refusal in the audit log. Repeats are not written, so that retries cannot fill the disk.
    last_refused: Option<(Option<Height>, SignError)>,
}

impl fmt::Debug for Signer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Signer").field("view", &self.view()).finish_non_exhaustive()
    }
}

impl Signer {
    /// Opens the guard and checks it against the chain. Creates a missing guard if the chain has no blocks.
    ///
    /// A failed check does not stop the node. The signer starts, refuses to sign, and reports the reason in
    /// `SignerView::refusal`.
    #[must_use]
    pub fn open(config: Config, parts: Parts, progress: &Progress) -> Self {
        let Parts { key, other_keys, guard: guard_store, audit, now, metrics } = parts;
        let mut signer = Self {
            config,
            keys: std::iter::once(key).chain(other_keys).map(HeldKey::new).collect(),
            guard_store,
            audit,
            now,
            metrics,
            timed: None,
            guard: None,
            refusal: None,
            last_error: None,
            recoverable: false,
            is_new: false,
            progress: *progress,
            last_refused: None,
        };
        if let Err(error) = signer.check(progress) {
            error!(%error, "guard check failed: this node signs nothing");
        }
        signer
    }

    /// Reports the times of the guard and of external keys to `timed`.
    #[must_use]
    pub fn timed_by(mut self, timed: Option<Recipient<StepTimed>>) -> Self {
        self.timed = timed;
        self
    }

    fn check(&mut self, progress: &Progress) -> Result<(), SignError> {
        self.progress = *progress;
        let height = self.open_guard(progress).map(|guard| guard.record().height);
        let place = self.guard_store.place();
        let checked = match height {
            Ok(height) => {
                info!(
                    height = height.0,
                    guard = place,
                    "guard check passed: this node may sign later blocks"
                );
                Ok(())
            }
            Err(error) => {
                let reason = format!("{place}: {error}");
                self.refusal = Some(reason.clone());
                let recoverable =
                    |refusal: &Refusal| matches!(refusal, Refusal::Older { .. } | Refusal::Ahead { .. });
                // An I/O error may be transient.
                self.recoverable = error.downcast_ref().is_some_and(recoverable) || error.is::<GuardIo>();
                let contradicts = |refusal: &Refusal| {
                    matches!(refusal, Refusal::Contradiction { .. } | Refusal::OtherChain { .. })
                };
                if error.downcast_ref().is_some_and(contradicts) {
                    Err(SignError::Contradiction(reason))
                } else {
                    Err(SignError::Refused(reason))
                }
            }
        };
        if checked.is_ok() {
            self.refusal = None;
        }
        self.metrics.refusing.set(i64::from(self.refusal.is_some() || self.last_error.is_some()));
        checked
    }

    fn open_guard(&mut self, progress: &Progress) -> Result<&Guard, Box<dyn std::error::Error>> {
        if self.guard.is_none() {
            let slots = self.guard_store.read()?;
            self.guard = match Guard::open(&slots, &self.config.chain)? {
                Some(guard) => Some(guard),
                None if progress.last_block > Height(0) && !self.is_new => {
                    return Err(Refusal::Missing(progress.last_block).into());
                }
                None => {
                    self.is_new = true;
                    Some(self.create_guard()?)
                }
            };
        }
        let guard = self.guard.as_ref().expect("it was just opened");
        guard.check(progress)?;
        Ok(guard)
    }

    fn create_guard(&mut self) -> Result<Guard, Box<dyn std::error::Error>> {
        let guard = Guard::new(&self.config.chain, self.config.initial_height)?;
        self.record(Event::GuardCreated { height: guard.record().height })?;
        self.guard_store.create(&guard.record().encode())?;
        Ok(guard)
    }

    fn guard(&mut self) -> Result<&mut Guard, SignError> {
        match (&self.refusal, &mut self.guard) {
            (None, Some(guard)) => Ok(guard),
            (reason, _) => {
                Err(SignError::Refused(reason.clone().unwrap_or_else(|| "the guard is not open".into())))
            }
        }
    }

    fn approve_header(&mut self, grant: Grant, block: &Arc<Block>) -> Result<Approved, SignError> {
        let header = block.header();
        let height = block.height();
        let hash = block.hash();
        let key = self.key_for(header)?;
        if header.hash() != hash {
            return Err(SignError::Invalid(format!("the header of block {hash} has another hash")));
        }
        if self.refusal.is_some() && height > self.progress.last_block {
            // After a crash, the store may not yet have applied all of its log. The last guard check may have
            // failed for that reason alone. This block is committed, so the store has now reached the block's
            // height. Repeat the check with that height.
            self.check(&Progress { last_block: height, ..self.progress })?;
        }
        let mut late = None;
        match self.guard()?.authorize(grant, height, hash, &header.last_header_hash) {
            Decision::Guard(record) if planted(Mutation::GuardAfterSignature) => late = Some(record),
            Decision::Guard(record) => {
                fail::fail_point!("signer.before_guard");
                self.write_guard(*record)?;
                fail::fail_point!("signer.after_guard_before_sign");
            }
            Decision::Sign => {}
            Decision::AlreadySigned(signature) => return Ok(Approved::Cached(signature)),
            Decision::Refuse(reason) => return Err(reason),
        }
        let purpose = Purpose::Header { grant, block: block.clone(), late };
        Ok(Approved::Sign(Request { key, payload: header.encode().into(), purpose }))
    }

    /// Records a header's signature before it is released.
    fn header_signed(
        &mut self,
        grant: Grant,
        block: &Block,
        late: Option<Box<Record>>,
        signature: &Bytes,
    ) -> Result<(), SignError> {
        let header = block.header();
        let height = block.height();
        let hash = block.hash();
        // An external key can reply after the term has ended (I5).
        self.guard()?.check_grant(grant)?;
        if late.is_none() && self.guard()?.guarded() != Some((height, hash)) {
            // A retry or another member was faster. The guard must not cache this signature for a later header.
            return Err(SignError::Invalid(format!("the guard passed height {height} while the key signed")));
        }
        fail::fail_point!("signer.before_audit");
        // A signature is released only after it is in the audit log. If this write fails, a retry signs
        // again.
        let line = Line { time: (self.now)(), event: Event::Signed { height, hash, term: grant.term } };
        let recorded = match block.txs() {
            [] => self.audit.record_empty_block(&line, &header.last_header_hash),
            _ => self.audit.record(&line),
        };
        recorded.map_err(|error| SignError::Guard(error.to_string()))?;
        fail::fail_point!("signer.after_audit");
        if let Some(record) = late {
            self.write_guard(*record)?;
        }
        self.guard()?.signed(signature.clone());
        self.metrics.signed.inc();
        Ok(())
    }

    fn write_guard(&mut self, record: Record) -> Result<(), SignError> {
        let begun = Instant::now();
        let mut written = self.guard_store.write(record.slot(), &record.encode());
        if !planted(Mutation::GuardWithoutSync) {
            written = written.and_then(|()| self.guard_store.sync());
        }
        written.map_err(|error| SignError::Guard(error.to_string()))?;
        Step::Guard.report(begun.elapsed(), self.timed.as_ref());
        self.metrics.guard_write.observe(begun.elapsed().as_secs_f64());
        self.guard()?.written(record);
        Ok(())
    }

    fn note_signed(&mut self, signed: &SignedHeader, last_block: Height) -> Result<(), SignError> {
        let height = signed.header.height;
        let hash = signed.header.hash();
        self.expect_signed(signed)?;
        if self.refusal.is_some() && self.recoverable {
            // The chain is now known to reach at least this header, so repeat the failed guard check. Pass no
            // `last_signed`, because the check treats a guard below `last_signed` as an outdated copy. Here a
            // lower guard is legitimate: another member may have signed the header.
            let last_block = self.progress.last_block.max(height).max(last_block);
            self.check(&Progress { last_block, last_signed: None })?;
        }
        if let Some(record) = self.guard()?.note(height, hash, &signed.signature)? {
            self.write_guard(record)?;
            self.record(Event::Noted { height, hash })?;
        }
        Ok(())
    }

    /// Approves another signature of a header below the guarded height. `child` is the signed header that follows it.
    ///
    /// This cannot double-sign. The child is the guarded header or one of its committed ancestors, so it is
    /// part of the chain. Its parent hash identifies the only header that can be signed here.
    fn approve_again(&mut self, header: &Header, child: &SignedHeader) -> Result<Approved, SignError> {
        let height = header.height;
        let hash = header.hash();
        let key = self.key_for(header)?;
        self.expect_signed(child)?;
        if child.header.height != height.next() || *child.header.last_header_hash != hash.0 {
            let above = child.header.hash();
            return Err(SignError::Invalid(format!(
                "header {above} is not a child of header {hash} at height {height}"
            )));
        }
        self.expect_guarded(child.header.height, child.header.hash())?;
        Ok(Approved::Sign(Request {
            key,
            payload: header.encode().into(),
            purpose: Purpose::Again(height, hash),
        }))
    }

    fn approve_envelope(&mut self, signed: &SignedHeader) -> Result<Approved, SignError> {
        let key = self.key_for(&signed.header)?;
        self.expect_signed(signed)?;
        self.expect_guarded(signed.header.height, signed.header.hash())?;
        Ok(Approved::Sign(Request { key, payload: signed.encode().into(), purpose: Purpose::Blob }))
    }

    fn approve_data(&mut self, block: &Block) -> Result<Approved, SignError> {
        let header = block.header();
        let data = block.data();
        let key = self.key_for(header)?;
        if header.data_hash != block.commitment().0.as_slice() {
            return Err(SignError::Invalid(format!("the data does not match header {}", block.hash())));
        }
        let actual = data.metadata.as_ref().map(|metadata_fields| {
            (metadata_fields.chain_id.as_str(), metadata_fields.height, metadata_fields.time)
        });
        if actual != Some((header.chain_id.as_str(), header.height, header.time)) {
            return Err(SignError::Invalid(format!("the metadata does not match header {}", block.hash())));
        }
        self.expect_guarded(block.height(), block.hash())?;
        Ok(Approved::Sign(Request { key, payload: data.encode().into(), purpose: Purpose::Blob }))
    }

    fn expect_own_chain(&self, header: &Header) -> Result<(), SignError> {
        if header.chain_id != self.config.chain.name {
            let theirs = &header.chain_id;
            let ours = &self.config.chain.name;
            return Err(SignError::Invalid(format!("the header is of chain {theirs:?}, not {ours:?}")));
        }
        Ok(())
    }

    /// Returns the index of the key that a header of this chain names as its proposer.
    fn key_for(&self, header: &Header) -> Result<usize, SignError> {
        self.expect_own_chain(header)?;
        self.keys.iter().position(|key| key.identity.address == header.proposer_address).ok_or_else(|| {
            let proposer = hex::encode(&header.proposer_address);
            SignError::Invalid(format!("the proposer is {proposer}, and this node lacks that key"))
        })
    }

    /// Checks that a header of this chain is signed by its proposer. Around a rotation, this node may lack that
    /// key.
    fn expect_signed(&self, signed: &SignedHeader) -> Result<(), SignError> {
        self.expect_own_chain(&signed.header)?;
        let held = self.keys.iter().find(|key| key.identity == signed.signer);
        let verifier = held.map_or_else(|| Verifier::new(&signed.signer), |key| key.verifier.clone());
        if signed.signer.address != signed.header.proposer_address {
            return Err(SignError::Invalid("the header names another signer".into()));
        }
        if !verifier.verifies(&signed.header.encode(), &signed.signature) {
            return Err(SignError::Invalid("the header was not signed with this key".into()));
        }
        Ok(())
    }

    /// Checks that a header is not above the guard and does not conflict with the guarded header.
    ///
    /// The guard stores no hashes for lower heights, so the callers need other evidence that a lower header
    /// is in the chain:
    ///
    /// - An envelope (the DA blob of a header) already contains this key's signature of the header.
    /// - Block data is submitted only for committed headers, and must match its header.
    fn expect_guarded(&mut self, height: Height, hash: Hash) -> Result<(), SignError> {
        let guard = self.guard()?.record();
        if height > guard.height {
            return Err(SignError::NotFollowed { asked: height, guarded: guard.height });
        }
        if height == guard.height && hash != guard.hash {
            return Err(SignError::DoubleSign { height, guarded: guard.hash, asked: hash });
        }
        Ok(())
    }

    fn record(&mut self, event: Event) -> Result<(), SignError> {
        let line = Line { time: (self.now)(), event };
        self.audit.record(&line).map_err(|error| SignError::Guard(error.to_string()))
    }

    /// Updates the signer's health from a result and returns the result. A refusal is counted, logged and
    /// written to the audit log.
    fn answer<T>(
        &mut self,
        what: &'static str,
        height: Height,
        hash: Hash,
        answer: Result<T, SignError>,
    ) -> Result<T, SignError> {
        self.last_error = match &answer {
            Err(error @ (SignError::Guard(_) | SignError::Key(_))) => Some(error.to_string()),
            Ok(_) => None,
            Err(_) => self.last_error.take(),
        };
        self.metrics.refusing.set(i64::from(self.refusal.is_some() || self.last_error.is_some()));
        let Err(reason) = &answer else {
            self.last_refused = None;
            return answer;
        };
        // Do not report `NotFollowed` (the header is above the guard) as a refusal, because it is expected on
        // a new leader. The new leader's DA submitter may request a signature before the executor has updated
        // the guard.
        if matches!(reason, SignError::NotFollowed { .. }) {
            return answer;
        }
        self.metrics.refused.inc();
        // A missing key fails every height of a DA batch alike, so record that refusal once.
        let refused = Some(((!matches!(reason, SignError::Invalid(_))).then_some(height), reason.clone()));
        if self.last_refused != refused {
            self.last_refused = refused;
            warn!(what, height = height.0, %hash, %reason, "refused to sign");
            let event = Event::Refused { what: what.into(), height, hash, reason: reason.to_string() };
            if let Err(error) = self.record(event) {
                warn!(%error, "cannot write the refusal to the audit log");
            }
        }
        answer
    }

    fn view(&self) -> SignerView {
        let guarded = self.guard.as_ref().and_then(Guard::guarded);
        SignerView {
            signer: self.keys[0].identity.clone(),
            keys: self.keys.iter().map(HeldKey::view).collect(),
            guarded,
            refusal: self.refusal.clone().or_else(|| self.last_error.clone()),
        }
    }
}

impl Actor for Signer {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        self.start_probing(ctx);
    }
}

impl Handler<NoteSigned> for Signer {
    type Result = Result<(), SignError>;

    fn handle(&mut self, asked: NoteSigned, _: &mut Context<Self>) -> Self::Result {
        let answer = self.note_signed(&asked.signed, asked.last_block);
        self.answer("note", asked.signed.header.height, asked.signed.header.hash(), answer)
    }
}

impl Handler<CheckGuard> for Signer {
    type Result = Result<(), SignError>;

    fn handle(&mut self, asked: CheckGuard, _: &mut Context<Self>) -> Self::Result {
        self.check(&Progress { last_block: asked.last_block, last_signed: asked.last_signed })
    }
}

impl Handler<GetSignerView> for Signer {
    type Result = MessageResult<GetSignerView>;

    fn handle(&mut self, _: GetSignerView, _: &mut Context<Self>) -> Self::Result {
        MessageResult(self.view())
    }
}

#[cfg(test)]
mod tests;
