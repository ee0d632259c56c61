//! Reads an archive for the requests of a sync. Caches the head and one run, and logs what it cannot read.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use baton_messages::chain::{Block, P2pSignedHeader};
use baton_messages::cluster::{self, FetchBlocks, FetchedBlock};
use baton_messages::p2p::{FetchError, Fetched, FromPeer};
use baton_messages::snapshot::{FetchChunk, Offer};
use baton_messages::types::Height;
use baton_storage::Reader;
use bytes::Bytes;
use tokio::sync::Mutex;
use tokio::time::Instant;
use tracing::warn;

use crate::retention::archive::{Archive, Error, Head, Run};
use crate::support::ARCHIVE_PEER;
use crate::support::log_throttle::LogThrottle;

const HEAD_LIFETIME: Duration = Duration::from_millis(900);
/// Time after an invalid block for which the peers are asked first.
const SUSPECT_FOR: Duration = Duration::from_secs(10);
/// Maximum number of runs beyond the head that one request reads, and of snapshots that it offers.
const MAX_EXTRA_RUNS: usize = 8;
const MAX_OFFERS: usize = 8;

#[derive(Debug)]
pub(super) struct Reading {
    archive: Archive,
    reader: Reader,
    /// Whether to look for the blocks of an upload that ended before it wrote the head.
    reads_past_head: bool,
    head: Mutex<Option<(Instant, Rc<Head>)>>,
    run: Mutex<Option<Rc<Run>>>,
    newest: RefCell<Option<P2pSignedHeader>>,
    /// The snapshots that lack a chunk.
    broken: RefCell<BTreeSet<Height>>,
    suspected: Cell<Option<Instant>>,
    throttle: RefCell<LogThrottle>,
}

fn from_archive<T>(item: T) -> FromPeer<T> {
    FromPeer { peer: ARCHIVE_PEER.into(), item: Arc::new(item) }
}

impl Reading {
    pub(super) fn new(archive: Archive, reader: Reader, reads_past_head: bool) -> Self {
        let (head, run, newest, broken, suspected, throttle) = Default::default();
        Self { archive, reader, reads_past_head, head, run, newest, broken, suspected, throttle }
    }

    fn failed(&self, error: &Error) -> FetchError {
        if self.throttle.borrow_mut().should_log(if error.is_loss() { "lost" } else { "unusable" }) {
            warn!(%error, "cannot read the archive: continuing with the other sources");
        }
        FetchError::Failed(error.to_string())
    }

    /// Records that the follower has refused something from the archive.
    pub(super) fn suspect(&self, reason: &str) {
        self.failed(&Error::damaged("a block", reason));
        self.suspected.set(Some(Instant::now()));
    }

    pub(super) fn is_suspect(&self) -> bool {
        self.suspected.get().is_some_and(|since| since.elapsed() < SUSPECT_FOR)
    }

    pub(super) fn is_stored(&self, P2pSignedHeader { signed, .. }: &P2pSignedHeader) -> bool {
        self.reader.hash(signed.header.height) == Ok(Some(signed.header.hash()))
    }

    async fn head(&self) -> Result<Rc<Head>, Error> {
        let mut cached = self.head.lock().await;
        if let Some((_, head)) = cached.as_ref().filter(|(read, _)| read.elapsed() < HEAD_LIFETIME) {
            return Ok(head.clone());
        }
        let head = Rc::new(self.archive.head().await?.of(self.reader.genesis())?);
        Ok(cached.insert((Instant::now(), head)).1.clone())
    }

    async fn run_with(&self, height: Height, head: &Head) -> Result<Rc<Run>, Error> {
        let mut cached = self.run.lock().await;
        match cached.as_ref().filter(|run| run.has(height) && !self.is_suspect()) {
            Some(run) => Ok(run.clone()),
            None => Ok(cached.insert(Rc::new(self.archive.run_with(height, head).await?)).clone()),
        }
    }

    /// Returns up to `count` headers or data from `from` on, to the end of their run.
    pub(super) async fn items<T>(
        self: Rc<Self>,
        from: Height,
        count: u64,
        decode: fn(&Run, Height) -> Option<T>,
    ) -> Result<Fetched<T>, FetchError> {
        let head = self.head().await.map_err(|error| self.failed(&error))?;
        let none = FetchError::NotFound { asked: 1 };
        if from > head.last && !self.reads_past_head {
            return Err(none);
        }
        let run = match self.run_with(from, &head).await {
            Err(Error::Missing(_)) if !(head.first..=head.last).contains(&from) => {
                if from < head.first && self.throttle.borrow_mut().should_log("lost") {
                    warn!(
                        block = from.0,
                        first = head.first.0,
                        "the archive begins after the next block: this node needs a snapshot (snapshot.join_blocks), or \
                         a peer with old blocks"
                    );
                }
                return Err(none);
            }
            run => run.map_err(|error| self.failed(&error))?,
        };
        let heights = (from.0..from.0.saturating_add(count)).map(Height);
        let items: Vec<_> = heights.map_while(|height| decode(&run, height)).map(from_archive).collect();
        if items.is_empty() {
            *self.run.lock().await = None;
            return Err(self.failed(&Error::damaged(&format!("block {from}"), "it is malformed")));
        }
        Ok(items)
    }

    /// Returns the newest header. If that is lost, it returns an older one, or fails if `is_strict` and the node lacks it.
    pub(super) async fn newest(
        &self,
        is_strict: bool,
    ) -> Result<Option<FromPeer<P2pSignedHeader>>, FetchError> {
        self.find_newest(is_strict).await.map_err(|error| self.failed(&error))?;
        Ok(self.newest.borrow().clone().map(from_archive))
    }

    async fn find_newest(&self, is_strict: bool) -> Result<(), Error> {
        let head = match self.head().await {
            // An empty archive knows no later block.
            Err(Error::Missing(_)) if is_strict => return Ok(()),
            head => head?,
        };
        let is_behind = self.reader.tip().height < head.last;
        let known = || self.newest.borrow().as_ref().map_or(Height(0), |newest| newest.signed.header.height);
        let advance = async |height| {
            let run = self.run_with(height, &head).await?;
            let header = run.header(run.end().previous());
            self.newest
                .replace(Some(header.ok_or_else(|| Error::damaged("the last header", "it is malformed"))?));
            Ok::<(), Error>(())
        };
        if known() < head.last && (is_behind || self.reads_past_head) {
            match advance(head.last).await {
                Err(error) if error.is_loss() && !(is_strict && is_behind) => {
                    self.failed(&error);
                    return advance(head.sealed).await;
                }
                found => found?,
            }
        }
        if !self.reads_past_head {
            return Ok(());
        }
        for _ in 0..MAX_EXTRA_RUNS {
            match advance(known().next()).await {
                Err(Error::Missing(_)) => break,
                found => found?,
            }
        }
        Ok(())
    }

    /// Returns the blocks from `from` downwards, to the start of their run.
    pub(super) async fn blocks(
        self: Rc<Self>,
        FetchBlocks { from, down_to, .. }: FetchBlocks,
    ) -> Result<Vec<FetchedBlock>, cluster::FetchError> {
        match self.read_down(from, down_to).await {
            Ok(blocks) => Ok(blocks),
            Err(Error::Missing(_)) => Err(cluster::FetchError::Missing(from)),
            Err(error) => {
                self.failed(&error);
                let is_away = matches!(error, Error::Unavailable { .. });
                Err(if is_away {
                    cluster::FetchError::Nobody(from)
                } else {
                    cluster::FetchError::Missing(from)
                })
            }
        }
    }

    async fn read_down(&self, from: Height, down_to: Height) -> Result<Vec<FetchedBlock>, Error> {
        let head = self.head().await?;
        // The cache is bypassed, because the requester reports no false block, and reads each run once.
        let run = self.archive.run_with(from, &head).await?;
        let fetched = |height| -> Result<FetchedBlock, Error> {
            let (signed, data) = run.signed_block(Height(height))?;
            // The member may lack a retired proposer's public key, so it could not check the signature itself.
            let signature = signed.verify_signer().is_ok().then(|| signed.signature.clone());
            Ok(FetchedBlock { block: Block::shared(signed.header, data), signature, da: None })
        };
        (run.first().max(down_to).0..=from.0).rev().map(fetched).collect()
    }

    /// Returns the snapshots from height `from`.
    pub(super) async fn offers(self: Rc<Self>, from: Height) -> Vec<Offer> {
        let Ok(head) = self.head().await.map_err(|error| self.failed(&error)) else { return vec![] };
        let heights = head.snapshots_below(0).map(|listed| listed.height);
        let is_wanted = |height: &Height| *height >= from && !self.broken.borrow().contains(height);
        let read = heights.filter(is_wanted).take(MAX_OFFERS).map(|height| self.archive.offer(height));
        let offers = futures::future::join_all(read).await.into_iter();
        let offers: Vec<_> =
            offers.filter_map(|offer| offer.map_err(|error| self.failed(&error)).ok()).collect();
        // Once none is left, the broken ones get another chance: they may have been repaired.
        let is_listed = |height: &Height| head.snapshots.iter().any(|listed| listed.height == *height);
        self.broken.borrow_mut().retain(|height| !offers.is_empty() && is_listed(height));
        offers
    }

    pub(super) async fn chunk(
        self: Rc<Self>,
        FetchChunk { height, index, hash, .. }: FetchChunk,
    ) -> Option<Bytes> {
        let failed = |error: Error| {
            self.broken.borrow_mut().extend(error.is_loss().then_some(height));
            self.failed(&error)
        };
        self.archive.chunk(height, index, hash).await.map_err(failed).ok()
    }
}
