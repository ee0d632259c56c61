//! The inbox reads forced transactions from DA and provides them to the executor.
//!
//! Users post forced transactions directly to DA, where they are grouped into *epochs*: fixed ranges of DA
//! heights. Each block's log entry records a *position*: how far the chain has consumed these transactions.
//! Every member reads ahead from that position, so a new leader continues exactly where the previous one
//! stopped (hazards E7, I8).
//!
//! An unreadable DA height is retried, and skipped only if it is gone for good (`pruned`). When an epoch ends, blocks may omit its transactions
//! for another half epoch. After that time the epoch is *due*. Full nodes enforce a later deadline, which
//! leaves time for the block with those transactions to reach DA. While a due epoch is unread, this node puts
//! only forced transactions into blocks.

mod owed;
mod pruned;
pub mod stream;

use std::time::Duration;

use actix::{
    Actor, ActorFutureExt, AsyncContext, Context, Handler, MailboxError, MessageResult, Recipient,
    ResponseFuture, WrapFuture,
};
use baton_messages::command::ForcedPosition;
use baton_messages::da::{DaError, DaHead, GetBlobs, GetDaHead, Namespace};
use baton_messages::epoch::Epochs;
use baton_messages::forced::{AwaitForced, Forced, NextForced};
use baton_messages::mutation::{Mutation, planted};
use baton_messages::types::{DaHeight, Timestamp};
use baton_storage::Reader;
use bytes::Bytes;
use futures::StreamExt;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use tokio::sync::oneshot;
use tokio::time::Instant;
use tracing::{debug, info, warn};

use crate::da_pace::Pace;
use crate::da_reader::DaReader;
use crate::timer::Timer;
use crate::world::World;
use stream::Stream;

/// Inbox settings.
#[derive(Clone, Debug)]
pub struct Config {
    /// DA namespace of forced transactions.
    pub namespace: Namespace,
    /// Maximum transaction size, in bytes. Larger transactions are skipped, because their block would not fit
    /// into a blob.
    pub max_tx_bytes: usize,
    /// Number of buffered bytes at which reading pauses.
    pub max_bytes: usize,
    /// Number of buffered transactions at which reading pauses.
    pub max_txs: usize,
    /// The DA layer's configured block time. The inbox polls the DA head at this interval. Until the real
    /// block time has been measured, the inbox also uses this value to estimate the current DA height.
    pub da_block_time: Duration,
    /// Timeout for one DA request.
    pub reply_within: Duration,
}

/// Maximum number of DA heights read concurrently.
const IN_FLIGHT: usize = 4;
/// Maximum number of DA heights read per round.
const HEIGHTS_PER_ROUND: u64 = 32;
/// A DA head is considered current if its age is at most this many DA block times.
const MAX_HEAD_AGE_BLOCKS: u128 = 3;
/// Maximum time by which the local clock is assumed to be ahead of the DA layer's clock.
const MAX_CLOCK_LEAD: Duration = Duration::from_secs(120);
/// Initial backoff after a failure.
const FIRST_PAUSE: Duration = Duration::from_millis(100);

/// The inbox's outgoing messages.
#[derive(Clone, Debug)]
pub struct Links {
    /// Reads blobs.
    pub get: Recipient<GetBlobs>,
    /// Returns the DA head.
    pub head: Recipient<GetDaHead>,
}

crate::metrics! {
    /// Inbox metrics.
    pub struct Metrics {
        prefix "forced_inclusion" {
            pub position: Gauge => "position", "DA height up to which all forced transactions are in blocks";
            pub next: Gauge => "next", "The next DA height to read";
            pub head: Gauge => "da_head", "The highest known DA height";
            pub waiting: Gauge => "waiting", "Forced transactions waiting for a block";
            pub waiting_bytes: Gauge => "waiting_bytes", "Bytes of forced transactions waiting for a block";
            pub skipped: Counter => "skipped", "Forced transactions too large for a block";
            pub failures: Counter => "failures", "Failed attempts to read forced transactions";
            /// The value is also 1 if an unread epoch may be due, according to the estimated DA height. While
            /// the value is 1, blocks contain only forced transactions.
            pub behind: Gauge => "behind", "1 while an epoch is due that this node has not read";
            pub grace_used: Gauge
                => "grace_used_percent", "Share of its grace that the oldest forced transaction has used without its block reaching DA";
        }
    }
}

/// Reason why a read from DA failed.
#[derive(Debug, thiserror::Error)]
enum Error {
    #[error("no reply from the DA layer: {0}")]
    NoReply(#[from] MailboxError),
    #[error(transparent)]
    Da(#[from] DaError),
}

/// The result of one round.
#[derive(Debug)]
enum Round {
    /// The blobs at consecutive DA heights, and the error that ended the read early, if any.
    Read(Vec<(DaHeight, Vec<Bytes>)>, Option<Error>),
    /// The current DA head.
    Head(DaHead),
    /// The next height is pruned, and this is the DA node's oldest.
    Pruned(DaHeight),
}

/// The newest DA block known.
#[derive(Clone, Copy, Debug)]
struct Head {
    height: DaHeight,
    /// The block's timestamp, or zero if the DA layer does not report one.
    time: Timestamp,
    /// Time when DA last reported this head. `since` is the time when DA first reported it.
    at: Instant,
    since: Instant,
}

#[derive(Debug)]
pub struct Inbox {
    config: Config,
    links: Links,
    metrics: Metrics,
    world: World,
    reader: Reader,
    epochs: Epochs,
    stream: Stream,
    /// The position after the last batch given to the executor.
    shown: ForcedPosition,
    /// A position in the log whose DA blocks are pruned, and the position that replaces it.
    skipped: Option<(ForcedPosition, ForcedPosition)>,
    /// The operator has given up the pruned DA heights below this one.
    start: DaHeight,
    owed: owed::Owed,
    head: Option<Head>,
    pace: Pace,
    /// Upper bound on how far the local clock is ahead of the DA layer's clock. Whenever a DA head arrives,
    /// its age is measured with the local clock. The bound is the smallest such age.
    clock_lead: Duration,
    /// Reply channels of requests that wait until all due epochs are read.
    waiting: Vec<oneshot::Sender<()>>,
    /// The last DA error, while reads are failing.
    trouble: Option<String>,
    failures: u32,
    busy: bool,
    /// Timer of the next round.
    pause: Option<Timer>,
}

impl Inbox {
    /// Creates an inbox. Once started, it reads from the position in the log.
    #[must_use]
    pub fn new(config: Config, links: Links, metrics: Metrics, world: World, reader: Reader) -> Self {
        let epochs = Epochs::of(reader.genesis());
        let stream = Stream::new(epochs, reader.forced(), config.max_tx_bytes);
        Self {
            config,
            links,
            metrics,
            world,
            epochs,
            stream,
            shown: ForcedPosition::default(),
            skipped: None,
            start: DaHeight(0),
            owed: owed::Owed::default(),
            head: None,
            pace: Pace::default(),
            clock_lead: MAX_CLOCK_LEAD,
            waiting: vec![],
            trouble: None,
            failures: 0,
            busy: false,
            pause: None,
            reader,
        }
    }

    /// Returns the forced inclusion position from the log, which is the only source of truth.
    fn position(&self) -> ForcedPosition {
        let logged = if planted(Mutation::LocalForcedPosition) { self.shown } else { self.reader.forced() };
        self.skipped.filter(|(pruned, _)| *pruned == logged).map_or(logged, |(_, next)| next)
    }

    /// Drops buffered transactions that the log records as consumed.
    fn follow_log(&mut self) {
        let position = self.position();
        if !self.stream.taken(position) {
            info!(from = self.stream.next().0, "reading forced transactions from another DA height");
        }
    }

    /// Returns the next range of DA heights to read, or `None` if there is no new height or the buffer is
    /// full.
    fn to_read(&self) -> Option<(DaHeight, DaHeight)> {
        let head = self.head?.height;
        let next = self.stream.next();
        let has_room = self.stream.bytes() < self.config.max_bytes && self.stream.len() < self.config.max_txs;
        let last = DaHeight(head.0.min(next.0.saturating_add(HEIGHTS_PER_ROUND - 1)));
        (has_room && next <= head).then_some((next, last))
    }

    fn begin_round(&mut self, ctx: &mut Context<Self>) {
        if self.busy {
            return;
        }
        if let Some(pause) = self.pause.take() {
            pause.cancel(ctx);
        }
        self.follow_log();
        self.busy = true;
        let round: futures::future::LocalBoxFuture<'static, Result<Round, Error>> = match self.to_read() {
            Some((from, to)) => {
                // After a failure, read one height at a time. If the concurrent reads caused the failure,
                // repeating them could fail forever.
                let at_once = if self.failures > 0 { 1 } else { IN_FLIGHT };
                Box::pin(read(self.links.clone(), self.config.clone(), (from, to), at_once))
            }
            None => Box::pin(fetch_head(self.links.clone(), self.config.reply_within)),
        };
        ctx.spawn(round.into_actor(self).map(|round, this, ctx| this.end_round(round, ctx)));
    }

    fn end_round(&mut self, round: Result<Round, Error>, ctx: &mut Context<Self>) {
        self.busy = false;
        let error = match round {
            Ok(Round::Read(read, error)) => {
                for (height, blobs) in read {
                    // The stream may have been reset to another position during the read.
                    if height == self.stream.next() {
                        self.buffer_blobs(height, blobs);
                    }
                }
                error
            }
            Ok(Round::Head(head)) => {
                self.follow_head(head);
                None
            }
            Ok(Round::Pruned(tail)) => self.skip_pruned(tail),
            Err(error) => Some(error),
        };
        match error {
            None => {
                self.clear_failures();
                let pause = if self.to_read().is_some() { Duration::ZERO } else { self.config.da_block_time };
                self.pause_for(pause, ctx);
            }
            // The DA node that replied does not have this height yet. The DA address may serve several nodes,
            // and a node that is further ahead reported the head.
            Some(Error::Da(DaError::FromTheFuture(_))) => {
                let last = DaHeight(self.stream.next().0.saturating_sub(1));
                self.head = self.head.map(|head| Head { height: last, ..head });
                self.pause_for(self.config.da_block_time, ctx);
            }
            Some(error) => self.end_in_failure(&error, ctx),
        }
        self.update_metrics();
        if self.behind().is_none() {
            for waiting in self.waiting.drain(..) {
                // The caller may have timed out.
                let _ = waiting.send(());
            }
        }
    }

    fn follow_head(&mut self, DaHead { height, time }: DaHead) {
        self.pace.observe(DaHead { height, time });
        let at = Instant::now();
        let since = self.head.filter(|head| head.height == height).map_or(at, |head| head.since);
        self.head = Some(Head { height, time, at, since });
        if time != Timestamp(0) {
            self.clock_lead = self.clock_lead.min(self.age(time));
        }
    }

    fn age(&self, time: Timestamp) -> Duration {
        Duration::from_nanos(self.world.now().0.saturating_sub(time.0))
    }

    /// Estimates the current DA height.
    ///
    /// A DA node that is cut off from its network keeps reporting its last block as the head, without an
    /// error. The estimate therefore starts at the reported head and adds the number of DA block times that
    /// have passed since that block.
    ///
    /// This chain's submissions may still succeed while the reported head is stale. The log records the DA
    /// height of those submissions. With a stale head, the estimate is at least that recorded height.
    fn estimated(&self, head: Head) -> DaHeight {
        let age = match head.time {
            Timestamp(0) => head.at.elapsed(),
            time => (self.age(time).saturating_sub(self.clock_lead)).max(head.since.elapsed()),
        };
        let block_time = self.pace.block_time().unwrap_or(self.config.da_block_time);
        let passed = age.as_nanos() / block_time.as_nanos().max(1);
        let estimated = head.height.0.saturating_add(u64::try_from(passed).unwrap_or(u64::MAX));
        // Ignore the DA height in the log while the reported head is recent. The height in the log may be too
        // high, because the DA layer may have been reset since.
        let is_fresh = passed <= MAX_HEAD_AGE_BLOCKS;
        DaHeight(if is_fresh { estimated } else { estimated.max(self.reader.da_progress().da_height.0) })
    }

    fn buffer_blobs(&mut self, height: DaHeight, blobs: Vec<Bytes>) {
        let (count, skipped) = (blobs.len(), self.stream.push(blobs));
        if count > 0 {
            info!(da_height = height.0, blobs = count, "read forced transactions");
            self.owed.add(self.epochs.at(height).end);
        }
        if skipped > 0 {
            let limit = self.config.max_tx_bytes;
            warn!(
                da_height = height.0,
                skipped, limit, "skipping forced transactions: too large for a block"
            );
            self.metrics.skipped.inc_by(skipped);
        }
    }

    fn end_in_failure(&mut self, error: &Error, ctx: &mut Context<Self>) {
        self.failures += 1;
        self.metrics.failures.inc();
        let pause = FIRST_PAUSE * 2u32.pow(self.failures.min(16) - 1);
        let pause = pause.min(self.config.da_block_time.max(FIRST_PAUSE));
        if self.trouble.replace(error.to_string()).is_none() {
            warn!(%error, next = self.stream.next().0, "cannot read forced transactions: retrying");
        } else {
            debug!(%error, failures = self.failures, ?pause, "cannot read forced transactions yet: retrying");
        }
        self.pause_for(pause, ctx);
    }

    fn clear_failures(&mut self) {
        self.failures = 0;
        if self.trouble.take().is_some() {
            info!("forced transactions are readable again");
        }
    }

    fn pause_for(&mut self, pause: Duration, ctx: &mut Context<Self>) {
        let timer = Timer::start(ctx, pause, |this: &mut Self, ctx| {
            this.pause = None;
            this.begin_round(ctx);
        });
        self.pause = Some(timer);
    }

    /// Returns a description of the problem if this node has not read an epoch that may be due. Uses the
    /// estimated DA height to decide whether the epoch is due.
    fn behind(&self) -> Option<String> {
        let detail = self.trouble.as_deref().map_or_else(String::new, |trouble| format!(" ({trouble})"));
        let Some(head) = self.head else {
            return Some(format!("the DA layer has not reported its height yet{detail}"));
        };
        let estimated = self.estimated(head).0;
        let epoch = self.stream.waits_for(head.height);
        let due = epoch.end.0.saturating_add(self.epochs.size() / 2);
        (estimated > due).then(|| {
            format!(
                "DA heights {} to {} may contain forced transactions, and this node has not read them; the DA layer \
                 is at about {estimated}, the DA node at {}{detail}",
                epoch.start, epoch.end, head.height
            )
        })
    }

    fn update_metrics(&mut self) {
        let whole = |number: u64| i64::try_from(number).unwrap_or(i64::MAX);
        self.metrics.position.set(whole(self.epochs.position(self.position()).da_height.0));
        self.metrics.next.set(whole(self.stream.next().0));
        self.metrics.head.set(whole(self.head.map_or(0, |head| head.height.0)));
        self.metrics.waiting.set(whole(self.stream.len() as u64));
        self.metrics.waiting_bytes.set(whole(self.stream.bytes() as u64));
        let (position, included) = (self.position().da_height, self.reader.da_progress().included);
        let oldest = self.owed.oldest(position, self.reader.tip().height, included).zip(self.head);
        let late = oldest.map_or(0, |(end, head)| head.height.0.saturating_sub(end.0));
        self.metrics.grace_used.set(whole(late.saturating_mul(100) / self.epochs.size().max(1)));
        self.metrics.behind.set(i64::from(self.behind().is_some()));
    }
}

impl Actor for Inbox {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        info!(from = self.stream.next().0, namespace = %self.config.namespace, "reading forced transactions");
        self.begin_round(ctx);
    }
}

impl Handler<NextForced> for Inbox {
    type Result = MessageResult<NextForced>;

    fn handle(&mut self, message: NextForced, ctx: &mut Context<Self>) -> Self::Result {
        self.follow_log();
        let head = self.head.map_or(DaHeight(0), |head| head.height);
        let forced = Forced { behind: self.behind(), ..self.stream.show(head, message.max_bytes) };
        self.shown = forced.end;
        // Consumed transactions may have freed buffer space.
        if self.trouble.is_none() && self.to_read().is_some() {
            self.begin_round(ctx);
        }
        self.update_metrics();
        MessageResult(forced)
    }
}

impl Handler<AwaitForced> for Inbox {
    type Result = ResponseFuture<()>;

    fn handle(&mut self, _: AwaitForced, _: &mut Context<Self>) -> Self::Result {
        if self.behind().is_none() {
            return Box::pin(std::future::ready(()));
        }
        // The executor repeats this request after a timeout. Drop the reply channels of requests that have
        // timed out.
        self.waiting.retain(|waiting| !waiting.is_closed());
        let (reply, read) = oneshot::channel();
        self.waiting.push(reply);
        let longest = self.config.reply_within;
        Box::pin(async move {
            // Without a timeout, this future would leak if the caller has gone away.
            let _ = tokio::time::timeout(longest, read).await;
        })
    }
}

async fn fetch_head(links: Links, within: Duration) -> Result<Round, Error> {
    Ok(Round::Head(links.head.send(GetDaHead).timeout(within).await??))
}

/// Reads a range of DA heights in order, and stops early at the first error or at the byte limit.
async fn read(
    links: Links,
    config: Config,
    (from, to): (DaHeight, DaHeight),
    at_once: usize,
) -> Result<Round, Error> {
    let da = DaReader::new(&links.get, &[config.namespace], config.reply_within).without_retries();
    let mut answers = da.blocks(from.0..=to.0, at_once);
    let (mut read, mut bytes) = (vec![], 0);
    while let Some((height, blobs)) = answers.next().await {
        let blobs: Vec<Bytes> = match blobs {
            Ok(blobs) => blobs.into_iter().map(|blob| blob.data).collect(),
            Err(DaError::Pruned(_)) if read.is_empty() => {
                let head = links.head.send(GetDaHead).timeout(config.reply_within).await??.height;
                return Ok(Round::Pruned(da.tail(from, head).await?));
            }
            Err(error) => return Ok(Round::Read(read, Some(error.into()))),
        };
        bytes += blobs.iter().map(Bytes::len).sum::<usize>();
        read.push((height, blobs));
        if bytes >= config.max_bytes {
            break;
        }
    }
    Ok(Round::Read(read, None))
}
