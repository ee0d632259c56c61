//! Repair of header signatures that a member missed because it resumed from a Raft snapshot.
//!
//! A signature is replicated through the Raft log, either in the entry of a later block or as a separate
//! record. A member that resumes from a snapshot skips the earlier log entries. Instead, it fetches the
//! blocks and their signatures from another member. If the sender has not applied a signature yet, it sends
//! the block unsigned. The fetching member thus gets the signature neither from the log nor with the block.
//!
//! A member needs the signature to post the block to DA (P7). Its peers need the signature to sync past the
//! block (L1). The keeper therefore requests the signature from other members. If no member has it, the
//! signer signs the header again.

use std::sync::Arc;
use std::time::Duration;

use actix::{ActorFutureExt, AsyncContext, Context, MailboxError, WrapFuture};
use baton_messages::chain::{Header, SignedHeader};
use baton_messages::cluster::{FetchBlocks, FetchError};
use baton_messages::command::HeaderSignature;
use baton_messages::signer::{SignAgain, SignError};
use baton_messages::types::{Hash, Height};
use baton_ports::transport::progress::LONGEST_TRANSFER;
use baton_storage::{BackfillError, Reader, StoreError};
use bytes::Bytes;
use tokio::time::Instant;
use tracing::{debug, info};

use super::Keeper;
use crate::retention::keeping::BackfillLinks;
use crate::retention::old_blocks::{is_forged, signer_of};

/// Number of blocks above an unsigned block that are searched for a later signature.
const DEPTH: u64 = 64;

/// Returns the next block to post to DA, or else the one after `repaired`, if this member has missed that block's signature.
///
/// Signatures are recorded in height order. If a later block has a signature, the missing one will therefore
/// not arrive through the log.
fn find_skipped_signature(
    reader: &Reader,
    repaired: Option<Height>,
) -> Result<Option<(Height, Hash)>, StoreError> {
    let done = reader.da_progress();
    let initial = reader.initial_height();
    let tip = reader.tip().height;
    let repaired = repaired.filter(|height| *height > done.headers);
    for done in [done.headers, done.data].into_iter().chain(repaired) {
        let height = done.next().max(initial);
        if height >= tip || reader.signature(height)?.is_some() {
            continue;
        }
        let mut above = height.next();
        while above <= tip && above.0 - height.0 <= DEPTH {
            if reader.signature(above)?.is_some() {
                return Ok(reader.hash(height)?.map(|hash| (height, hash)));
            }
            above = above.next();
        }
    }
    Ok(None)
}

/// Returns whether `signature` is the proposer's signature of `header`. A witness knows only the proposer's
/// address and cannot verify signatures, so it accepts any signature.
///
/// So does a new member for a key that it has not learnt yet. The sender is a member, or the archive's reader, which has
/// verified the signature. Once the block is pruned and the key retired, nobody could supply it again.
pub(super) fn is_valid(source: &BackfillLinks, reader: &Reader, header: &Header, signature: &Bytes) -> bool {
    source.signer.pub_key.is_empty() || !is_forged(&source.signer, reader, header, signature)
}

/// Maximum number of heights per scan.
const SCAN_BATCH: u64 = 512;

/// Maximum number of members queried for one signature.
const MEMBERS: u32 = 3;

/// Maximum number of signatures waiting for a retry.
const MAX_RETRIES_PENDING: usize = 64;

/// Maximum number of times that the retry delay doubles.
const MAX_DOUBLINGS: u32 = 7;

/// The reason why a signature could not be obtained.
#[derive(Debug, thiserror::Error)]
enum Error {
    #[error("no reply: {0}")]
    NoReply(#[from] MailboxError),
    #[error(transparent)]
    Fetch(#[from] FetchError),
    #[error(transparent)]
    Sign(#[from] SignError),
    #[error("received block {0} without a valid signature")]
    Unsigned(Height),
    #[error("no block above {0} is signed")]
    NothingAbove(Height),
    #[error(transparent)]
    Backfill(#[from] BackfillError),
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// A missing signature that waits for a retry.
#[derive(Clone, Copy, Debug)]
struct Retry {
    height: Height,
    hash: Hash,
    tries: u32,
    due: Instant,
}

/// The search for missing signatures among the headers already posted to DA. It scans newly posted heights
/// first, then older heights in descending order.
#[derive(Debug, Default)]
pub(super) struct SignatureRepair {
    busy: bool,
    /// The height of the last repair. A snapshot can skip the signatures of consecutive blocks.
    repaired: Option<Height>,
    /// The inclusive range of scanned heights. `None` before the first scan.
    seen: Option<(Height, Height)>,
    /// Signatures waiting for a retry, each with exponential backoff.
    retries: Vec<Retry>,
}

impl SignatureRepair {
    /// Restarts the search, because newly backfilled blocks may lack signatures.
    pub(super) fn restart_scan(&mut self) {
        self.seen = None;
        self.retries.clear();
    }

    /// Returns the next block without a signature, and the number of earlier attempts for it.
    fn next(&mut self, reader: &Reader) -> Result<Option<(Height, Hash, u32)>, StoreError> {
        if let Some((height, hash)) = find_skipped_signature(reader, self.repaired.take())?
            && self.retries.iter().all(|retry| retry.height != height)
        {
            return Ok(Some((height, hash, 0)));
        }
        let now = Instant::now();
        self.retries.retain(|retry| retry.height >= reader.first_header());
        if let Some(due) = self.retries.iter().position(|retry| retry.due <= now) {
            let Retry { height, hash, tries, .. } = self.retries.swap_remove(due);
            return Ok(Some((height, hash, tries)));
        }
        if self.retries.len() >= MAX_RETRIES_PENDING {
            return Ok(None);
        }
        let found =
            self.scan(reader)?.filter(|(height, _)| self.retries.iter().all(|retry| retry.height != *height));
        Ok(found.map(|(height, hash)| (height, hash, 0)))
    }

    /// Scans the next batch of heights and returns the first block without a signature.
    fn scan(&mut self, reader: &Reader) -> Result<Option<(Height, Hash)>, StoreError> {
        let lowest = reader.first_header();
        let on_da = reader.da_progress().headers;
        let (mut first, mut last) = self.seen.unwrap_or((on_da.next(), on_da));
        for _ in 0..SCAN_BATCH {
            let height = if last < on_da {
                last = last.next();
                last
            } else if first > lowest {
                first = first.previous();
                first
            } else {
                break;
            };
            self.seen = Some((first, last));
            if reader.signature(height)?.is_none()
                && let Some(hash) = reader.hash(height)?
            {
                return Ok(Some((height, hash)));
            }
        }
        Ok(None)
    }
}

/// A task that obtains and stores one missing signature.
struct RepairTask {
    source: BackfillLinks,
    reader: Reader,
    height: Height,
    hash: Hash,
    reply_timeout: Duration,
}

impl RepairTask {
    async fn get(self) -> Result<(), Error> {
        let signature = match self.fetch_from_members().await {
            Ok(signature) => signature,
            Err(error) => {
                debug!(%error, height = self.height.0, "no member has sent a missing signature: retrying");
                self.sign_again().await?
            }
        };
        let signature = HeaderSignature { height: self.height, hash: self.hash, signature };
        Ok(self.source.filler.sign(&signature).await?)
    }

    /// Requests the signature from up to `MEMBERS` members in turn, because another member may lack it too.
    async fn fetch_from_members(&self) -> Result<Bytes, Error> {
        let Self { height, hash, .. } = *self;
        for attempt in 0..MEMBERS {
            let request = FetchBlocks { from: height, hash, max_bytes: 1, down_to: height, attempt };
            let blocks =
                self.source.fetch.send(request).timeout(self.reply_timeout + LONGEST_TRANSFER).await??;
            let fetched = blocks.into_iter().find(|fetched| fetched.block.hash() == hash);
            let signature = fetched.and_then(|fetched| {
                fetched.signature.filter(|signature| {
                    is_valid(&self.source, &self.reader, fetched.block.header(), signature)
                })
            });
            if let Some(signature) = signature {
                return Ok(signature);
            }
        }
        Err(Error::Unsigned(height))
    }

    /// Requests a new signature from the signer.
    ///
    /// The signer signs a header again only if it is shown the signed header of the next block. If several
    /// consecutive signatures are missing, this function therefore restores the highest one first and works
    /// downwards.
    async fn sign_again(&self) -> Result<Bytes, Error> {
        let Self { source, reader, height, .. } = self;
        let nothing_above = || Error::NothingAbove(*height);
        let signed = |at: u64| reader.signed_header(Height(at), &source.signer).transpose();
        let top = height.0.saturating_add(SCAN_BATCH).min(reader.tip().height.0);
        let mut child = (height.0 + 1..=top).find_map(signed).ok_or_else(nothing_above)??;
        loop {
            let below = child.header.height.previous();
            let header = reader.header(below)?.ok_or_else(nothing_above)?;
            let unsigned = Arc::new(header.clone());
            let above = Arc::new(child);
            let again = source.sign_again.send(SignAgain { header: unsigned, child: above });
            let signature = again.timeout(self.reply_timeout).await??;
            if below == *height {
                return Ok(signature);
            }
            let hash = header.hash();
            source
                .filler
                .sign(&HeaderSignature { height: below, hash, signature: signature.clone() })
                .await?;
            let signer = signer_of(&source.signer, reader, &header).unwrap_or_default();
            child = SignedHeader { header, signature, signer };
        }
    }
}

impl Keeper {
    /// Starts to repair the next missing signature, unless a repair is already running.
    pub(super) fn begin_signature_repair(&mut self, ctx: &mut Context<Self>) {
        let Some(source) = self.setup.members.clone() else { return };
        if self.signature_repair.busy || !self.has_engine() {
            return;
        }
        let (height, hash, tries) = match self.signature_repair.next(&self.setup.reader) {
            Ok(Some(missing)) => missing,
            Ok(None) => return,
            Err(error) => return debug!(%error, "cannot check for missing signatures"),
        };
        self.signature_repair.busy = true;
        let reader = self.setup.reader.clone();
        let reply_timeout = self.setup.config.reply_within;
        let pause = self.setup.config.longest_pause * 2u32.pow(tries.min(MAX_DOUBLINGS));
        let wanted = RepairTask { source, reader, height, hash, reply_timeout };
        ctx.spawn(wanted.get().into_actor(self).map(move |got, this, ctx| {
            this.signature_repair.busy = false;
            match got {
                Ok(()) => {
                    info!(height = height.0, "fetched a signature that was missing after a snapshot");
                    this.signature_repair.repaired = Some(height);
                    this.begin_signature_repair(ctx);
                }
                Err(error) => {
                    debug!(%error, height = height.0, "failed to fetch a missing signature: retrying");
                    this.signature_repair.retries.push(Retry {
                        height,
                        hash,
                        tries: tries + 1,
                        due: Instant::now() + pause,
                    });
                }
            }
        }));
    }
}
