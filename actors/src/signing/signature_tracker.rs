//! The signature tracker advances this node's guard to the signatures made by other members.
//!
//! A follower signs nothing, so without the tracker its guard falls behind the chain. The tracker periodically
//! reads the newest signed header from the store and sends it to the signer. The signer verifies the header
//! and advances the guard.
//!
//! On a sole voter, the tracker skips the blocks signed since the node became the sole voter. The node signed
//! those blocks itself, so its guard must already have recorded them. If the guard lacks them, the guard file
//! is an old copy and must not be advanced (`docs/adr/0007-double-sign-guard.md`).

use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, ActorFutureExt, AsyncContext, Context, MailboxError, Recipient, WrapFuture};
use baton_messages::chain::{SignedHeader, Signer};
use baton_messages::signer::{MAX_UNSIGNED_TAIL, NoteSigned, SignError};
use baton_messages::supervisor::IntegrityStop;
use baton_messages::types::Height;
use baton_storage::Reader;
use baton_storage::backend::StoreError;
use tracing::{debug, error, warn};

/// SignatureTracker settings.
#[derive(Clone, Copy, Debug)]
pub struct Config {
    /// Interval between guard updates. Each update is written and synced.
    pub interval: Duration,
    /// Timeout for the signer's reply.
    pub reply_within: Duration,
}

impl Default for Config {
    fn default() -> Self {
        Self { interval: Duration::from_secs(1), reply_within: Duration::from_secs(5) }
    }
}

/// Recipients of the tracker's outgoing messages.
#[derive(Clone, Debug)]
pub struct Links {
    /// Verifies a signed header and advances the guard.
    pub note_signed: Recipient<NoteSigned>,
    /// Ends the process when manual intervention is required.
    pub integrity_stop: Recipient<IntegrityStop>,
}

#[derive(Debug)]
pub struct SignatureTracker {
    config: Config,
    links: Links,
    reader: Reader,
    signer: Signer,
    /// Height of the last header that the signer accepted from the tracker.
    noted: Height,
    busy: bool,
    /// The last logged failure, used to suppress repeated log lines.
    failed: Option<String>,
}

impl SignatureTracker {
    /// Creates a signature tracker for the chain signed by `signer`.
    #[must_use]
    pub const fn new(config: Config, links: Links, reader: Reader, signer: Signer) -> Self {
        Self { config, links, reader, signer, noted: Height(0), busy: false, failed: None }
    }

    fn poll(&mut self, ctx: &mut Context<Self>) {
        if self.busy {
            return;
        }
        match self.newest() {
            // The key tracker has yet to fetch the public key of a new proposer.
            Ok(Some(signed)) if signed.signer.pub_key.is_empty() => {}
            Ok(Some(signed)) => self.begin_note(signed, ctx),
            Ok(None) => {}
            // The store is closed because the node is stopping.
            Err(error) if error.is_closed() => {}
            Err(error) => self.warn(error.to_string()),
        }
    }

    /// Returns the newest signed header above `noted`, if any.
    fn newest(&self) -> Result<Option<SignedHeader>, StoreError> {
        let tip = self.reader.tip().height;
        let tip = self.reader.signs_alone_above().map_or(tip, |above| tip.min(above));
        let lowest = self.noted.next().max(Height(tip.0.saturating_sub(MAX_UNSIGNED_TAIL)));
        let mut height = tip;
        while height >= lowest && height >= self.reader.initial_height() {
            if let Some(signed) = self.reader.signed_header(height, &self.signer)? {
                return Ok(Some(signed));
            }
            height = height.previous();
        }
        Ok(None)
    }

    fn begin_note(&mut self, signed: SignedHeader, ctx: &mut Context<Self>) {
        self.busy = true;
        let height = signed.header.height;
        let note = self
            .links
            .note_signed
            .send(NoteSigned { signed: Arc::new(signed), last_block: self.reader.tip().height });
        let noted = note.timeout(self.config.reply_within).into_actor(self);
        ctx.spawn(noted.map(move |reply, this, _| this.end_note(height, reply)));
    }

    fn end_note(&mut self, height: Height, reply: Result<Result<(), SignError>, MailboxError>) {
        self.busy = false;
        match reply {
            Ok(Ok(())) => {
                debug!(height = height.0, "the guard follows the chain");
                self.noted = height;
                self.failed = None;
            }
            Ok(Err(error @ (SignError::DoubleSign { .. } | SignError::Contradiction(_)))) => {
                error!(%error, "the guard contradicts the chain: manual intervention required");
                self.links.integrity_stop.do_send(IntegrityStop { reason: error.to_string() });
            }
            Ok(Err(error)) => self.warn(error.to_string()),
            Err(error) => self.warn(format!("no reply from the signer: {error}")),
        }
    }

    fn warn(&mut self, reason: String) {
        if self.failed.as_ref() != Some(&reason) {
            warn!(%reason, "cannot update the guard");
            self.failed = Some(reason);
        }
    }
}

impl Actor for SignatureTracker {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        ctx.run_interval(self.config.interval, Self::poll);
    }
}
