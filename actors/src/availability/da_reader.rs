//! Reads ranges of DA blocks, for every part of Baton that searches DA.
//!
//! Each height yields its blobs or a *gap*, and a gap is never reported as an empty block:
//!
//! - [`DaError::Pruned`]: the DA node has deleted the block. [`DaReader::tail`] finds the end of that range.
//! - [`DaError::FromTheFuture`]: it lacks the block so far. Behind a load balancer, the head may be another node's.
//! - Any other error: the block is unreadable for now.
//!
//! A `Scan` reads upwards, and keeps the position, the pace and the backoff.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use actix::Recipient;
use baton_messages::da::{Blob, DaError, DaHead, GetBlobs, GetDaHead, Namespace};
use baton_messages::types::DaHeight;
use baton_ports::da::DaLayer;
use futures::stream::{self, LocalBoxStream, StreamExt};
use tokio::time::{Instant, sleep, timeout};
use tracing::debug;

use crate::availability::da_tail;

/// Number of retries of a failed read, and the pause between them, with which a backoff begins too.
const RETRIES: u32 = 5;
const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// Time for which a DA node must keep failing on one block before it counts as lacking it, and the pause between reads.
const LACKING_AFTER: Duration = Duration::from_secs(30);
const LACKING_PAUSE: Duration = Duration::from_secs(1);
/// Size of a large block's blobs. DA blocks can hold 128 MB (CIP-38), and filling them is cheap.
const LARGE_BLOCK_BYTES: usize = 8 << 20;
/// Number of heights that a scan reads one at a time after a large block, or a failure that concurrency may have caused.
const SERIAL_BLOCKS: u64 = 64;

pub(crate) type DaBlock = (DaHeight, Vec<Blob>);
/// Heights, each with its blobs or its gap.
pub(crate) type Blocks<'a> = LocalBoxStream<'a, (DaHeight, Result<Vec<Blob>, DaError>)>;

#[derive(Clone)]
enum Source<'a> {
    Actor(Recipient<GetBlobs>),
    Layer(&'a dyn DaLayer),
}

/// A reader of some namespaces.
#[derive(Clone)]
pub struct DaReader<'a> {
    source: Source<'a>,
    namespaces: Vec<Namespace>,
    /// Timeout of one request. No retry begins after half of it.
    within: Duration,
    retries: u32,
}

impl<'a> DaReader<'a> {
    /// Reads through the DA actor.
    pub(crate) fn new(get: &Recipient<GetBlobs>, namespaces: &[Namespace], within: Duration) -> Self {
        Self::of(Source::Actor(get.clone()), namespaces, within)
    }

    /// Reads from a DA layer, where no actors run.
    #[must_use]
    pub fn direct(layer: &'a dyn DaLayer, namespaces: &[Namespace], within: Duration) -> Self {
        Self::of(Source::Layer(layer), namespaces, within)
    }

    fn of(source: Source<'a>, namespaces: &[Namespace], within: Duration) -> Self {
        let mut namespaces = namespaces.to_vec();
        namespaces.dedup();
        Self { source, namespaces, within, retries: RETRIES }
    }

    /// Reports the first failure, for a caller that backs off and continues at that height.
    pub(crate) fn without_retries(self) -> Self {
        Self { retries: 0, ..self }
    }

    /// Yields the blocks in the order of `heights`, also after a gap. At most `in_flight` requests run at once.
    pub fn blocks(&self, heights: impl Iterator<Item = u64> + 'a, in_flight: usize) -> Blocks<'a> {
        let reads = heights.map(DaHeight).zip(std::iter::repeat(self.clone()));
        let reads = reads.map(|(height, da)| async move { (height, da.block(height).await) });
        stream::iter(reads).buffered(in_flight).boxed_local()
    }

    /// Reads one block.
    ///
    /// # Errors
    ///
    /// Returns the gap at this height.
    pub async fn block(&self, height: DaHeight) -> Result<Vec<Blob>, DaError> {
        let began = Instant::now();
        for _ in 0..self.retries {
            match self.request(height).await {
                gap @ Err(DaError::Pruned(_) | DaError::FromTheFuture(_)) => return gap,
                Err(error) if began.elapsed() < self.within / 2 => {
                    debug!(%error, %height, "cannot read a DA block: retrying");
                }
                result => return result,
            }
            sleep(RETRY_PAUSE).await;
        }
        self.request(height).await
    }

    /// Returns whether a block that was [`DaError::Unavailable`] stays so while the DA node serves its header. A light
    /// node that cannot find a block times out, and only this distinguishes it from one that is away.
    pub(crate) async fn lacks(&self, height: DaHeight) -> bool {
        let probe = Self::of(self.source.clone(), &[], self.within);
        let mut since = None;
        while probe.request(height).await.is_ok() {
            if since.get_or_insert_with(Instant::now).elapsed() >= LACKING_AFTER {
                return true;
            }
            let Err(DaError::Unavailable(_)) = self.request(height).await else { break };
            sleep(LACKING_PAUSE).await;
        }
        false
    }

    /// Returns the height at which reading continues above `pruned`; at most the one after `head`.
    ///
    /// # Errors
    ///
    /// Returns an error if the DA node keeps failing.
    pub async fn tail(&self, pruned: DaHeight, head: DaHeight) -> Result<DaHeight, DaError> {
        // A light node may search its peers for minutes for the blobs of its oldest blocks, so request none.
        let probe = Self::of(self.source.clone(), &[], self.within);
        // Some layers report pruning only for blobs. Their probes would show a tail that is far too low.
        let shows_pruning = matches!(probe.block(pruned).await, Err(DaError::Pruned(_)));
        let reader = if shows_pruning { &probe } else { self };
        da_tail::find(pruned, head, async |height| reader.block(height).await).await
    }

    async fn request(&self, height: DaHeight) -> Result<Vec<Blob>, DaError> {
        let reply = match &self.source {
            Source::Actor(get) => {
                let request = GetBlobs { height, namespaces: self.namespaces.clone() };
                get.send(request).timeout(self.within).await.ok()
            }
            Source::Layer(layer) => timeout(self.within, read(*layer, height, &self.namespaces)).await.ok(),
        };
        let mut blobs = reply.ok_or_else(silent)??;
        blobs.retain(|blob| self.namespaces.contains(&blob.namespace));
        Ok(blobs)
    }
}

/// Reads one block from a layer. Without namespaces, a success shows that the DA node serves the block's header.
pub(crate) async fn read(
    layer: &dyn DaLayer,
    height: DaHeight,
    namespaces: &[Namespace],
) -> Result<Vec<Blob>, DaError> {
    // Headers and data can share a namespace. The DA node would return its blobs once for each mention.
    let mut seen = BTreeSet::new();
    let distinct: Vec<Namespace> =
        namespaces.iter().copied().filter(|namespace| seen.insert(*namespace)).collect();
    let blobs = layer.get_all(height, &distinct).await?;
    if namespaces.is_empty() {
        // The layer may have replied without contacting its DA node.
        layer.header(height).await?;
    }
    Ok(blobs)
}

/// Requests the newest block from the DA actor.
pub(crate) async fn head(link: &Recipient<GetDaHead>, within: Duration) -> Result<DaHead, DaError> {
    link.send(GetDaHead).timeout(within).await.map_err(|_| silent())?
}

/// Returns the error for a request without a reply.
pub(crate) fn silent() -> DaError {
    DaError::Unavailable("the DA node does not reply".to_owned())
}

/// The reason why a scan stays at its height. It retries that height, unless the caller seeks past it.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Gap {
    /// The DA node's blocks begin at this height.
    Pruned(DaHeight),
    /// The DA node lacks the block so far.
    Lagging,
    Unreadable(DaError),
}

/// An ascending read of DA.
pub(crate) struct Scan {
    pub(crate) da: DaReader<'static>,
    in_flight: usize,
    next: DaHeight,
    /// The requests from `next` on.
    ahead: Option<Blocks<'static>>,
    serial: Range<u64>,
    failures: u32,
}

impl Scan {
    pub(crate) fn new(da: DaReader<'static>, next: DaHeight, in_flight: usize) -> Self {
        Self { da, in_flight, next, ahead: None, serial: 0..0, failures: 0 }
    }

    /// Returns the first unread height.
    pub(crate) const fn position(&self) -> DaHeight {
        self.next
    }

    pub(crate) fn seek(&mut self, next: DaHeight) {
        self.next = next;
        self.ahead = None;
    }

    /// Returns the next block, or `None` at `end` or above `head`. The limits may change after that, a gap or a seek.
    pub(crate) async fn read(&mut self, end: u64, head: DaHeight) -> Option<Result<DaBlock, Gap>> {
        let next = self.next.0;
        let end = end.min(head.0.saturating_add(1));
        let in_flight = if self.serial.contains(&next) { 1 } else { self.in_flight };
        let mut ahead = self.ahead.take().unwrap_or_else(|| self.da.blocks(next..end, in_flight));
        let (height, blobs) = ahead.next().await?;
        let serial_end = next.saturating_add(SERIAL_BLOCKS);
        Some(match blobs {
            Ok(blobs) => {
                if blobs.iter().map(|blob| blob.data.len()).sum::<usize>() > LARGE_BLOCK_BYTES {
                    self.serial = next..serial_end;
                }
                self.ahead = (!self.serial.contains(&next)).then_some(ahead);
                self.next = DaHeight(next + 1);
                self.failures = 0;
                Ok((height, blobs))
            }
            Err(DaError::Pruned(_)) => {
                Err(self.da.tail(height, head).await.map_or_else(Gap::Unreadable, Gap::Pruned))
            }
            Err(DaError::FromTheFuture(_)) => Err(Gap::Lagging),
            Err(error) => {
                self.serial = next..serial_end.min(end);
                Err(Gap::Unreadable(error))
            }
        })
    }

    /// Returns the pause after a failure. It doubles up to the DA block time, until a block is read.
    pub(crate) fn back_off(&mut self, block_time: Duration) -> Duration {
        self.failures = (self.failures + 1).min(16);
        (RETRY_PAUSE * 2u32.pow(self.failures - 1)).min(block_time.max(RETRY_PAUSE))
    }
}

#[cfg(test)]
mod shortcut_tests;

#[cfg(test)]
mod tests {
    use actix::{Actor, Context, Handler};

    use super::*;

    /// A light node that lacks the blobs of its 50 oldest blocks, and refuses every third request.
    struct LightNode {
        requests: u32,
    }

    impl Actor for LightNode {
        type Context = Context<Self>;
    }

    impl Handler<GetBlobs> for LightNode {
        type Result = Result<Vec<Blob>, DaError>;

        fn handle(&mut self, request: GetBlobs, _: &mut Context<Self>) -> Self::Result {
            self.requests += 1;
            match request.height.0 {
                _ if self.requests.is_multiple_of(3) => Err(DaError::NotSent("429".to_owned())),
                ..100 => Err(DaError::Pruned(String::new())),
                100..150 if !request.namespaces.is_empty() => Err(DaError::Unavailable(String::new())),
                _ => Ok(vec![]),
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn gaps_are_not_empty_and_do_not_hide_the_tail() {
        let test = async {
            let node = LightNode { requests: 0 }.start().recipient();
            let da = DaReader::new(&node, &[Namespace::of("headers")], Duration::from_secs(60));
            assert_eq!(da.tail(DaHeight(1), DaHeight(1_000)).await, Ok(DaHeight(100)));
            let blocks = da.blocks([99, 149, 150, 151, 152].into_iter(), 1);
            let gaps: Vec<_> = blocks.map(|(_, blobs)| blobs.err().map(|gap| gap.reason())).collect().await;
            assert_eq!(gaps, [Some("pruned"), Some("timeout"), None, None, None]);
            assert!(!da.lacks(DaHeight(149)).await, "a DA node that also fails otherwise proves nothing");
        };
        tokio::task::LocalSet::new().run_until(test).await;
    }

    #[tokio::test(start_paused = true)]
    async fn a_scan_stays_at_a_gap_and_backs_off_until_it_advances() {
        let test = async {
            let node = LightNode { requests: 0 }.start().recipient();
            let head = DaHeight(1_000);
            let da = DaReader::new(&node, &[Namespace::of("headers")], Duration::from_secs(60));
            let mut scan = Scan::new(da, DaHeight(1), 1);
            let block_time = Duration::from_millis(300);
            assert_eq!(scan.read(151, head).await, Some(Err(Gap::Pruned(DaHeight(100)))));
            assert_eq!(scan.position(), DaHeight(1));
            scan.seek(DaHeight(149));
            for pause in [100, 200, 300, 300] {
                assert!(matches!(scan.read(151, head).await, Some(Err(Gap::Unreadable(_)))));
                assert_eq!(scan.back_off(block_time).as_millis(), pause);
            }
            scan.seek(DaHeight(150));
            assert_eq!(scan.read(151, head).await, Some(Ok((DaHeight(150), vec![]))));
            assert_eq!(scan.read(151, head).await, None);
            assert_eq!(scan.back_off(block_time), RETRY_PAUSE);
        };
        tokio::task::LocalSet::new().run_until(test).await;
    }
}
