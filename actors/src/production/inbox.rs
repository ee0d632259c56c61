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

mod moving;
mod owed;
mod pruned;
mod restart;
pub mod stream;
mod switching;

use std::time::Duration;

use actix::{
    Actor, ActorFutureExt, AsyncContext, Context, Handler, MessageResult, Recipient, ResponseFuture,
    WrapFuture,
};
use baton_messages::command::ForcedPosition;
use baton_messages::da::{Blob, DaError, DaHead, GetBlobs, GetDaHead, Namespace};
use baton_messages::epoch::Epochs;
use baton_messages::forced::{AwaitForced, Forced, NextForced};
use baton_messages::forced_network::ForcedNetwork;
use baton_messages::mutation::{Mutation, planted};
use baton_messages::types::{DaHeight, Timestamp};
use baton_ports::world::World;
use baton_storage::Reader;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use tokio::sync::oneshot;
use tokio::time::Instant;
use tracing::{info, warn};

use self::stream::Stream;
use crate::availability::da_pace::BlockTimeEstimator;
use crate::availability::da_reader::{self, DaBlock, DaReader, Gap, Scan};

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

/// The inbox's outgoing messages.
#[derive(Clone, Debug)]
pub struct Links {
    /// Reads blobs.
    pub get: Recipient<GetBlobs>,
    /// Returns the DA head.
    pub head: Recipient<GetDaHead>,
}

baton_ports::metrics! {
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
    network: ForcedNetwork,
    /// The first position on that network, for as long as the log's is on a former one.
    arrival: Option<ForcedPosition>,
    sample: Option<restart::Sample>,
    restart: Option<restart::Restart>,
    stream: Stream,
    /// The position after the last batch given to the executor.
    shown: ForcedPosition,
    /// A position in the log whose DA blocks are pruned or were never forced, and the position that replaces it.
    skipped: Option<(ForcedPosition, ForcedPosition)>,
    /// The operator has given up the pruned DA heights below this one.
    start: DaHeight,
    /// The DA height at which forced inclusion was switched on, or zero. Blocks wait for no epoch that ends before it.
    switched_at: DaHeight,
    owed: owed::Owed,
    head: Option<Head>,
    block_time_estimator: BlockTimeEstimator,
    /// Upper bound on how far the local clock is ahead of the DA layer's clock. Whenever a DA head arrives,
    /// its age is measured with the local clock. The bound is the smallest such age.
    clock_lead: Duration,
    /// Reply channels of requests that wait until all due epochs are read.
    waiting: Vec<oneshot::Sender<()>>,
    /// The last DA error, while reads are failing.
    da_error: Option<String>,
    /// Dropping it ends the pause before the next round.
    pause: Option<oneshot::Sender<()>>,
}

impl Inbox {
    /// Creates an inbox. Once started, it reads from the position in the log. It gives up the pruned DA heights below
    /// `start`.
    #[must_use]
    pub fn new(
        config: Config,
        links: Links,
        metrics: Metrics,
        world: World,
        reader: Reader,
        start: DaHeight,
    ) -> Self {
        let logged = reader.forced();
        let network = ForcedNetwork::of(logged, Epochs::of(reader.genesis()));
        let stream =
            Stream::new(network.epochs, network.read(logged).unwrap_or_default(), config.max_tx_bytes);
        Self {
            config,
            links,
            metrics,
            world,
            network,
            arrival: None,
            sample: None,
            restart: None,
            stream,
            shown: ForcedPosition::default(),
            skipped: None,
            start,
            switched_at: DaHeight(0),
            owed: owed::Owed::default(),
            head: None,
            block_time_estimator: BlockTimeEstimator::default(),
            clock_lead: MAX_CLOCK_LEAD,
            waiting: vec![],
            da_error: None,
            pause: None,
            reader,
        }
    }

    /// Returns the forced inclusion position from the log, which is the only source of truth.
    fn position(&self) -> ForcedPosition {
        let logged = if planted(Mutation::LocalForcedPosition) {
            self.shown
        } else {
            self.logged().unwrap_or_default()
        };
        self.skipped.filter(|(pruned, _)| *pruned == logged).map_or(logged, |(_, next)| next)
    }

    /// Drops buffered transactions that the log records as consumed.
    fn follow_log(&mut self) {
        // The store reports its own failures.
        let _ = self.follow_network();
        if let Some(head) = self.head {
            let _ = self.arrive(head.height);
        }
        let position = self.position();
        if !self.stream.taken(position) {
            info!(from = self.stream.next().0, "reading forced transactions from another DA height");
        }
    }

    /// Returns the DA head, if it is unread and the buffer has room.
    fn to_read(&self) -> Option<DaHeight> {
        let has_room = self.stream.bytes() < self.config.max_bytes && self.stream.len() < self.config.max_txs;
        Some(self.head?.height).filter(|head| has_room && self.stream.next() <= *head)
    }

    fn begin_round(&mut self, mut scan: Scan, ctx: &mut Context<Self>) {
        self.follow_log();
        scan.seek(self.stream.next());
        let link = self.links.head.clone();
        let Config { max_bytes, reply_within, .. } = self.config.clone();
        if let Some(head) = self.to_read() {
            ctx.spawn(read(scan, head, max_bytes).into_actor(self).map(|(scan, read, gap), this, ctx| {
                read.into_iter().for_each(|(height, blobs)| this.buffer_blobs(height, blobs));
                let error = gap.and_then(|gap| this.handle_gap(gap));
                this.end_round(error, scan, ctx);
            }));
        } else {
            let head = async move { da_reader::head(&link, reply_within).await };
            ctx.spawn(head.into_actor(self).map(|head, this, ctx| {
                let error = head.map(|head| this.follow_head(head)).err();
                this.end_round(error, scan, ctx);
            }));
        }
    }

    fn end_round(&mut self, error: Option<DaError>, mut scan: Scan, ctx: &mut Context<Self>) {
        if self.follow_network().is_err() {
            // Every request checks its network against the store, so a closed store looks like a failure of DA.
            ctx.run_later(self.config.da_block_time, |this, ctx| this.begin_round(scan, ctx));
            return;
        }
        self.metrics.failures.inc_by(u64::from(error.is_some()));
        let next = self.stream.next().0;
        match (std::mem::replace(&mut self.da_error, error.map(|error| error.to_string())), &self.da_error) {
            (None, Some(error)) => warn!(%error, next, "cannot read forced transactions: retrying"),
            (Some(_), None) => info!("forced transactions are readable again"),
            _ => {}
        }
        let pause = match self.to_read() {
            _ if self.da_error.is_some() => scan.back_off(self.config.da_block_time),
            Some(_) => Duration::ZERO,
            None => self.config.da_block_time,
        };
        let (wake, woken) = oneshot::channel();
        self.pause = Some(wake);
        let paused = tokio::time::timeout(pause, woken).into_actor(self);
        ctx.spawn(paused.map(|_, this, ctx| this.begin_round(scan, ctx)));
        self.update_metrics();
        if self.behind().is_none() {
            for waiting in self.waiting.drain(..) {
                // The caller may have timed out.
                let _ = waiting.send(());
            }
        }
    }

    /// Returns the error if the gap is a failure.
    fn handle_gap(&mut self, gap: Gap) -> Option<DaError> {
        match gap {
            Gap::Pruned(tail) => self.skip_pruned(tail),
            Gap::Unreadable(error) => Some(error),
            Gap::Lagging => {
                self.head.as_mut()?.height = DaHeight(self.stream.next().0.saturating_sub(1));
                None
            }
        }
    }

    fn follow_head(&mut self, DaHead { height, time }: DaHead) {
        let followed = self.follow_network().and_then(|()| self.detect_restart(height));
        if followed.and_then(|()| self.arrive(height)).is_err() {
            return;
        }
        if self.head.is_none() {
            self.skip_unforced(height);
        }
        self.block_time_estimator.observe(DaHead { height, time });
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
        let block_time = self.block_time_estimator.block_time().unwrap_or(self.config.da_block_time);
        let passed = age.as_nanos() / block_time.as_nanos().max(1);
        let estimated = head.height.0.saturating_add(u64::try_from(passed).unwrap_or(u64::MAX));
        // Ignore the DA height in the log while the reported head is recent. The height in the log may be too
        // high, because the DA layer may have been reset since.
        let is_fresh = passed <= MAX_HEAD_AGE_BLOCKS;
        DaHeight(if is_fresh { estimated } else { estimated.max(self.last_posted().0) })
    }

    fn buffer_blobs(&mut self, height: DaHeight, blobs: Vec<Blob>) {
        // The stream may have been reset to another position during the read.
        if height != self.stream.next() || self.head.is_none() {
            return;
        }
        let count = blobs.len();
        let skipped = self.stream.push(blobs.into_iter().map(|blob| blob.data));
        if count > 0 {
            info!(da_height = height.0, blobs = count, "read forced transactions");
            self.owed.add(self.network.epochs.at(height).end);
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

    /// Returns a description of the problem if this node has not read an epoch that may be due. Uses the
    /// estimated DA height to decide whether the epoch is due.
    fn behind(&self) -> Option<String> {
        let detail = self.da_error.as_deref().map_or_else(String::new, |error| format!(" ({error})"));
        let Some(head) = self.head else {
            return Some(format!("the DA layer has not reported its height yet{detail}"));
        };
        let estimated = self.estimated(head).0;
        let epoch = self.stream.waits_for(head.height);
        let due = self
            .network
            .epochs
            .at(epoch.end.max(self.switched_at))
            .end
            .0
            .saturating_add(self.network.epochs.size() / 2);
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
        self.metrics.position.set(whole(self.network.epochs.position(self.position()).da_height.0));
        self.metrics.next.set(whole(self.stream.next().0));
        self.metrics.head.set(whole(self.head.map_or(0, |head| head.height.0)));
        self.metrics.waiting.set(whole(self.stream.len() as u64));
        self.metrics.waiting_bytes.set(whole(self.stream.bytes() as u64));
        let position = self.position().da_height;
        let included = self.reader.da_progress().included;
        let oldest = self.owed.oldest(position, self.reader.tip().height, included).zip(self.head);
        let late = oldest.map_or(0, |(end, head)| head.height.0.saturating_sub(end.0));
        self.metrics.grace_used.set(whole(late.saturating_mul(100) / self.network.epochs.size().max(1)));
        self.metrics.behind.set(i64::from(self.behind().is_some()));
    }
}

impl Actor for Inbox {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        info!(from = self.stream.next().0, namespace = %self.config.namespace, "reading forced transactions");
        let da = DaReader::new(&self.links.get, &[self.config.namespace], self.config.reply_within);
        self.begin_round(Scan::new(da.without_retries(), self.stream.next(), IN_FLIGHT), ctx);
    }
}

impl Handler<NextForced> for Inbox {
    type Result = MessageResult<NextForced>;

    fn handle(&mut self, message: NextForced, _: &mut Context<Self>) -> Self::Result {
        self.follow_log();
        let head = self.head.map_or(DaHeight(0), |head| head.height);
        let mut forced = Forced { behind: self.behind(), ..self.stream.show(head, message.max_bytes) };
        self.stamp(&mut forced);
        if self.is_switching() || self.logged().is_none() {
            forced.from = self.reader.forced();
            forced.end = forced.from;
        }
        self.shown = forced.end;
        // Consumed transactions may have freed buffer space.
        if self.da_error.is_none() && self.to_read().is_some() {
            self.pause.take();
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

/// Reads the next DA heights, and stops early at a gap or at the byte limit.
async fn read(mut scan: Scan, head: DaHeight, max_bytes: usize) -> (Scan, Vec<DaBlock>, Option<Gap>) {
    let end = scan.position().0.saturating_add(HEIGHTS_PER_ROUND);
    let mut read = vec![];
    let mut bytes = 0;
    while bytes < max_bytes
        && let Some(block) = scan.read(end, head).await
    {
        let Ok((height, blobs)) = block else { return (scan, read, block.err()) };
        bytes += blobs.iter().map(|blob| blob.data.len()).sum::<usize>();
        read.push((height, blobs));
    }
    (scan, read, None)
}
