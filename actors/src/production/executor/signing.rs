//! The executor's signing pipeline.
//!
//! The executor checks the guard before its first block. It then signs committed blocks in order, records
//! each signature in the log, and publishes the signed blocks.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use actix::{ActorFutureExt, AsyncContext, Context, MailboxError, WrapFuture};
use baton_messages::chain::{Block, SignedHeader, Signer};
use baton_messages::command::{Command, HeaderSignature};
use baton_messages::engine::GetPosition;
use baton_messages::p2p::{NotPublished, PublishBlock, PublishTail};
use baton_messages::raft::Record;
use baton_messages::signer::{CheckGuard, GetSignerView, NoteSigned, SignAgain, SignError, SignHeader};
use baton_messages::supervisor::IntegrityStop;
use baton_messages::types::Height;
use baton_storage::backend::StoreError;
use bytes::Bytes;
use tokio::time::Instant;
use tracing::{debug, error, warn};

use super::{Executor, MAX_SIGNATURE_WAIT};

/// The state of the signing pipeline.
pub(super) struct Signatures {
    /// Blocks committed but not signed, oldest first.
    pub(super) unsigned: VecDeque<Arc<Block>>,
    /// Signatures that are not in the log yet, oldest first.
    pub(super) unrecorded: VecDeque<HeaderSignature>,
    /// Highest block that is signed or queued for signing.
    queued_to: Height,
    /// Highest block that this executor knows to be committed.
    pub(super) committed_to: Height,
    signer: SignerState,
    /// Start of the last signing attempt.
    attempt_started_at: Instant,
    /// The height in the guard at the time of the guard check.
    guarded: Option<Height>,
    /// Error from the last signing attempt.
    pub(super) error: Option<String>,
    /// Whether a signature is being appended to the log.
    recording: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SignerState {
    /// The guard has not been compared with the chain under this grant.
    Unchecked,
    Idle,
    /// A request is in flight, or a failed one waits for its retry.
    Busy,
}

impl Signatures {
    pub(super) fn new() -> Self {
        Self {
            unsigned: VecDeque::new(),
            unrecorded: VecDeque::new(),
            queued_to: Height(0),
            committed_to: Height(0),
            signer: SignerState::Unchecked,
            attempt_started_at: Instant::now(),
            guarded: None,
            error: None,
            recording: false,
        }
    }
}

impl Executor {
    /// Compares the guard with the chain, which is fully applied at this point (P2).
    ///
    /// Other members may have signed blocks since this node last led. The guard is therefore first advanced
    /// to the last signature in the log.
    pub(super) fn begin_guard_check(&mut self, ctx: &mut Context<Self>) {
        let last_signed = match self.find_unsigned() {
            Ok(last_signed) => last_signed,
            Err(error) => return self.end_in_failed_check(&error.to_string(), ctx),
        };
        let own_above = self.reader.signs_alone_above();
        let note =
            last_signed.clone().filter(|signed| own_above.is_none_or(|above| signed.header.height <= above));
        let last_block = self.reader.tip().height;
        let note = note
            .map(|signed| self.links.note_signed.send(NoteSigned { signed: Arc::new(signed), last_block }));
        let last_signed = last_signed.map(|signed| (signed.header.height, signed.header.hash()));
        let check = CheckGuard { last_block, last_signed };
        let check_guard = self.links.check_guard.clone();
        let reply_timeout = self.config.reply_within;
        // A block proposed under an earlier grant may have been committed after this grant was issued. That
        // block must not be published before this node has executed it (P10), so fetch the engine's height.
        let position = self.links.position.send(GetPosition).timeout(reply_timeout);
        let view = self.links.signer_view.clone();
        let checking = async move {
            if let Some(note) = note {
                // The signer may refuse `NoteSigned`. End the check here only if the error requires manual
                // intervention. Log any other error and continue. If the cause of that error persists,
                // `CheckGuard` below reports it.
                match note.timeout(reply_timeout).await? {
                    Err(error) if needs_operator(&error) => return Ok(Err(error)),
                    Err(error) => warn!(%error, "cannot update the guard"),
                    Ok(()) => {}
                }
            }
            let checked = check_guard.send(check).timeout(reply_timeout).await?;
            let view = view.send(GetSignerView).timeout(reply_timeout).await?;
            Ok::<_, MailboxError>(checked.and(Ok((position.await?, view))))
        };
        ctx.spawn(checking.into_actor(self).map(|reply, this, ctx| match reply {
            Ok(Ok((Err(error), _))) => this.end_in_failed_check(&error.to_string(), ctx),
            Ok(Ok((Ok(position), view))) => {
                this.signatures.signer = SignerState::Idle;
                this.signatures.guarded = view.guarded.map(|(height, _)| height);
                // A replacement for the signer may list no keys.
                if !view.keys.is_empty() {
                    this.keys = view.keys.into_iter().map(|key| key.signer).collect();
                }
                this.publish_queue.executed(position.height);
                this.begin_publishing_tail(ctx);
                this.begin_signing(ctx);
                this.begin_clock_check(ctx);
            }
            Ok(Err(error)) if needs_operator(&error) => {
                error!(%error, "the guard refuses");
                this.links.integrity_stop.do_send(IntegrityStop { reason: error.to_string() });
            }
            Ok(Err(refusal)) => this.end_in_failed_check(&refusal.to_string(), ctx),
            Err(error) => this.end_in_failed_check(&error.to_string(), ctx),
        }));
    }

    fn end_in_failed_check(&mut self, error: &str, ctx: &mut Context<Self>) {
        warn!(%error, "the guard does not allow this node to sign");
        self.set_pause(Some(error.to_owned()), true);
        ctx.run_later(self.config.retry_after * 8, Self::begin_guard_check);
    }

    /// Queues the unsigned blocks left by earlier leaders for signing, and returns the last header with a
    /// recorded signature.
    fn find_unsigned(&mut self) -> Result<Option<SignedHeader>, StoreError> {
        self.signatures.unsigned.clear();
        let tip = self.reader.tip().height;
        // There is nothing to sign below the initial height.
        self.signatures.queued_to = tip.max(self.reader.initial_height().previous());
        self.signatures.committed_to = tip;
        let mut height = tip;
        while height >= self.reader.initial_height() {
            if let Some(signed) = self.reader.signed_header(height, &self.keys[0])? {
                return Ok(Some(signed));
            }
            let Some(block) = self.reader.block(height)? else { break };
            debug!(height = height.0, "not signed yet");
            self.signatures.unsigned.push_front(block);
            height = height.previous();
        }
        Ok(None)
    }

    /// Returns the maximum number of signatures that may be missing from the log.
    ///
    /// A crash loses the signatures that are not in the log, so their headers must be signed again. The
    /// signer signs only two headers again: the header in the guard, and that header's parent. The signer
    /// recognises the parent by its hash, which the header in the guard contains.
    fn max_unrecorded(&self) -> usize {
        1 + usize::from(self.config.signs_ahead)
    }

    /// Returns the number of committed blocks whose signature is not in the log.
    fn outstanding(&self) -> usize {
        self.signatures.unsigned.len() + self.signatures.unrecorded.len()
    }

    /// Returns how much longer the next proposal should wait so that it can carry a pending signature.
    pub(super) fn remaining_signature_wait(&self) -> Option<Duration> {
        let is_signing = self.signatures.signer == SignerState::Busy
            || (self.signatures.recording && !self.signatures.unsigned.is_empty());
        let left = MAX_SIGNATURE_WAIT.saturating_sub(self.signatures.attempt_started_at.elapsed());
        // `max_unrecorded` limits how many signatures may be missing from the log. Exceeding the limit would
        // delay the signature of the proposed block. Wait for the pending signature only to avoid that delay.
        let is_needed =
            self.outstanding() + usize::from(self.signatures.unrecorded.is_empty()) > self.max_unrecorded();
        (is_signing && is_needed && self.signatures.error.is_none() && !left.is_zero()).then_some(left)
    }

    /// Queues all committed blocks for signing without gaps, including blocks that another executor proposed.
    ///
    /// If a block cannot be read, the executor's periodic timer causes a retry.
    fn queue_for_signing(&mut self) {
        while self.signatures.queued_to < self.signatures.committed_to {
            let height = self.signatures.queued_to.next();
            match self.reader.block(height) {
                Ok(Some(block)) => self.signatures.unsigned.push_back(block),
                Ok(None) => {
                    return warn!(
                        height = height.0,
                        "cannot sign a committed block yet: its body is missing"
                    );
                }
                Err(error) => return warn!(%error, height = height.0, "not signed yet"),
            }
            self.signatures.queued_to = height;
        }
    }

    fn begin_signing(&mut self, ctx: &mut Context<Self>) {
        if self.signatures.signer != SignerState::Idle
            || self.signatures.unrecorded.len() >= self.max_unrecorded()
        {
            return;
        }
        let Some(block) = self.signatures.unsigned.front().cloned() else { return };
        self.signatures.signer = SignerState::Busy;
        let started = Instant::now();
        self.signatures.attempt_started_at = started;
        ctx.spawn(self.signature(&block).into_actor(self).map(move |reply, this, ctx| {
            this.metrics.signing.observe(started.elapsed().as_secs_f64());
            this.end_signing(block, reply, ctx);
        }));
    }

    /// Requests the signature of the first unsigned block.
    ///
    /// After a crash, the guard may already hold the header of that block's child. In that case the child is
    /// signed first. The signed child contains its parent's hash, which proves to the signer that the parent
    /// may be signed again.
    fn signature(
        &self,
        block: &Arc<Block>,
    ) -> impl Future<Output = Result<Result<Bytes, SignError>, MailboxError>> + use<> {
        let guarded = self
            .signatures
            .unsigned
            .get(1)
            .filter(|child| Some(child.height()) == self.signatures.guarded)
            .cloned();
        let first = guarded.as_ref().unwrap_or(block).clone();
        let reply_timeout = self.config.reply_within;
        let signed =
            self.links.sign.send(SignHeader { grant: self.grant, block: first }).timeout(reply_timeout);
        let again = guarded.map(|child| (self.signer_of(&child), child, self.links.sign_again.clone()));
        let block = block.clone();
        async move {
            match (signed.await?, again) {
                (Ok(signature), Some((signer, child, sign_again))) => {
                    let child = Arc::new(SignedHeader { header: child.header().clone(), signature, signer });
                    let header = Arc::new(block.header().clone());
                    sign_again.send(SignAgain { header, child }).timeout(reply_timeout).await
                }
                (signed, _) => Ok(signed),
            }
        }
    }

    /// Returns the public key of a block's proposer. It is empty if the signer lacks the key, and therefore
    /// refuses the block.
    fn signer_of(&self, block: &Block) -> Signer {
        self.keys
            .iter()
            .find(|key| key.address == block.header().proposer_address)
            .cloned()
            .unwrap_or_default()
    }

    fn end_signing(
        &mut self,
        block: Arc<Block>,
        reply: Result<Result<Bytes, SignError>, MailboxError>,
        ctx: &mut Context<Self>,
    ) {
        self.signatures.signer = SignerState::Idle;
        match reply {
            Ok(Ok(signature)) => {
                debug!(height = block.height().0, "signed");
                baton_ports::step!(
                    "block.sign",
                    [Trace::Block(block.height())],
                    self.signatures.attempt_started_at.elapsed()
                );
                self.signatures.unsigned.pop_front();
                self.signatures.error = None;
                let height = block.height();
                let hash = block.hash();
                let ready = self.publish_queue.signed(block, signature.clone());
                self.begin_publishing(ready, ctx);
                self.signatures.unrecorded.push_back(HeaderSignature { height, hash, signature });
                self.sign_and_record(ctx);
                self.check_again(ctx);
            }
            // Another leader has signed this block, and the guard has moved past it.
            Ok(Err(error @ (SignError::BelowGuard { .. } | SignError::Gap { .. })))
                if matches!(self.reader.signature(block.height()), Ok(Some(_))) =>
            {
                debug!(%error, height = block.height().0, "signed by another leader");
                self.signatures.unsigned.pop_front();
                self.signatures.error = None;
                self.begin_signing(ctx);
                self.check_again(ctx);
            }
            Ok(Err(error)) if needs_operator(&error) => {
                error!(%error, "the guard refuses");
                self.links.integrity_stop.do_send(IntegrityStop { reason: error.to_string() });
            }
            Ok(Err(error)) => self.retry_signing(&block, &error.to_string(), ctx),
            Err(error) => self.retry_signing(&block, &format!("no reply from the signer: {error}"), ctx),
        }
    }

    /// Publishes blocks without retrying. Peers can request any block that they miss.
    pub(super) fn begin_publishing(&self, ready: Vec<(Arc<Block>, Bytes)>, ctx: &mut Context<Self>) {
        let Some(publish) = &self.links.publish else { return };
        for (block, signature) in ready {
            let header = block.header().clone();
            let signer = self.signer_of(&block);
            let signed = Arc::new(SignedHeader { header, signature, signer });
            let published = publish.block.send(PublishBlock { grant: self.grant, signed, block });
            let published = published.timeout(self.config.reply_within).into_actor(self);
            ctx.spawn(published.map(|reply, _, _| end_publishing(reply)));
        }
    }

    fn begin_publishing_tail(&self, ctx: &mut Context<Self>) {
        let Some(publish) = &self.links.publish else { return };
        let published = publish.tail.send(PublishTail { grant: self.grant });
        let published = published.timeout(self.config.reply_within).into_actor(self);
        ctx.spawn(published.map(|reply, _, _| end_publishing(reply)));
    }

    /// Schedules a retry after a signing failure. The signer counts as busy until then.
    fn retry_signing(&mut self, block: &Block, reason: &str, ctx: &mut Context<Self>) {
        if self.signing_log.should_log(reason) {
            warn!(reason, height = block.height().0, "not signed");
        } else {
            debug!(reason, height = block.height().0, "not signed");
        }
        self.signatures.error = Some(reason.to_owned());
        self.signatures.signer = SignerState::Busy;
        ctx.run_later(self.config.retry_after, |this, ctx| {
            this.signatures.signer = SignerState::Idle;
            this.begin_signing(ctx);
        });
    }

    /// Starts signing the next block, and appends the oldest pending signature to the log if necessary.
    ///
    /// Normally the next proposal carries that signature. The signature gets its own log entry if the chain
    /// is idle, or if another block cannot be signed until this signature is in the log.
    pub(super) fn sign_and_record(&mut self, ctx: &mut Context<Self>) {
        if self.phase.is_closed() {
            // The executor has stopped for a hand-off. The next leader can take over only once it has the
            // whole log, so any further entry would delay the hand-off.
            return;
        }
        self.forget_recorded();
        self.queue_for_signing();
        self.begin_signing(ctx);
        let idle = self.last_block_at.is_none_or(|at| at.elapsed() >= self.config.record_signature_after);
        let due = idle || self.outstanding() > self.max_unrecorded();
        if self.signatures.recording || !due {
            return;
        }
        let Some(signature) = self.signatures.unrecorded.front().cloned() else { return };
        self.signatures.recording = true;
        let record = Record { grant: self.grant, command: Command::Signature(signature) };
        let recorded = self.links.record.send(record).timeout(self.config.reply_within).into_actor(self);
        ctx.spawn(recorded.map(|reply, this, ctx| {
            this.signatures.recording = false;
            match reply {
                Ok(Ok(())) => {
                    this.forget_recorded();
                    this.begin_signing(ctx);
                    this.check_again(ctx);
                }
                Ok(Err(error)) => debug!(%error, "signature not recorded yet"),
                Err(error) => debug!(%error, "no reply from raft when recording a signature"),
            }
        }));
    }

    /// Drops pending signatures that are now in the log.
    pub(super) fn forget_recorded(&mut self) {
        while let Some(first) = self.signatures.unrecorded.front() {
            if !matches!(self.reader.signature(first.height), Ok(Some(_))) {
                break;
            }
            self.signatures.unrecorded.pop_front();
        }
    }
}

fn end_publishing(reply: Result<Result<(), NotPublished>, MailboxError>) {
    match reply {
        Ok(Ok(())) => {}
        Ok(Err(error @ NotPublished::StaleGrant { .. })) => debug!(%error, "block not gossiped"),
        Ok(Err(error)) => warn!(%error, "block not gossiped"),
        Err(error) => warn!(%error, "no reply from the p2p actor"),
    }
}

/// Returns whether the error requires manual intervention, because the guard conflicts with the chain.
const fn needs_operator(error: &SignError) -> bool {
    match error {
        SignError::DoubleSign { .. }
        | SignError::BelowGuard { .. }
        | SignError::Gap { .. }
        | SignError::Contradiction(_) => true,
        SignError::Refused(_)
        | SignError::StaleGrant { .. }
        | SignError::Guard(_)
        | SignError::Invalid(_)
        | SignError::NotFollowed { .. }
        | SignError::Key(_) => false,
    }
}
