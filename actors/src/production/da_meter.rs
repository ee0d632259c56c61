//! The DA meter measures how fast DA takes transactions, and derives the byte budget of blocks (P11).
//!
//! It runs on every member and reads only the applied log: blocks, and the start and end of each submission. A new
//! leader therefore continues with the same budget, and every member can report it. `rule.rs` decides.

mod rule;

use std::time::Duration;

use actix::{Actor, ActorFutureExt, AsyncContext, Context, Handler, Recipient, WrapFuture};
use baton_messages::command::Lane;
use baton_messages::da_limit::{DaLimit, DaLimitChanged, GetDaLimit, GetHeldBytes};
use baton_messages::raft::Applied;
use baton_messages::reason::{Kind, ReasonsFound};
use baton_messages::sequencer::GetQueueView;
use baton_messages::types::{DaHeight, Height, Timestamp};
use baton_storage::{Reader, Submitting};
use prometheus_client::metrics::gauge::Gauge;
use tokio::time::Instant;
use tracing::{debug, info};

use self::rule::{Bounds, Rule};

/// Maximum number of blocks, and of bytes, that one pass reads. The other actors of the thread wait meanwhile.
const SCAN_BLOCKS: usize = 256;
const SCAN_BYTES: usize = 8 << 20;

/// Interval of reports while there is a limit, and minimum interval between readings of the queue.
const REPORT_INTERVAL: Duration = Duration::from_millis(250);

const WARNING: &str = "the DA layer limits blocks, because users send more bytes than it takes";

/// The settings of block production and of DA.
#[derive(Clone, Copy, Debug)]
pub struct Config {
    pub block_time: Duration,
    pub da_block_time: Duration,
    /// The blocks and the bytes waiting for DA at which production pauses. Zero disables a limit.
    pub max_da_backlog: u64,
    pub max_da_bytes: usize,
    /// The epoch in DA blocks, with forced inclusion.
    pub forced_epoch: Option<u64>,
    /// Maximum size of a submission.
    pub submission_bytes: usize,
    pub reply_within: Duration,
}

impl Config {
    fn bounds(&self) -> Bounds {
        let block_time = self.block_time.as_secs_f64();
        let da_block_time = self.da_block_time.as_secs_f64();
        let or_unlimited = |limit: f64| if limit > 0.0 { limit } else { f64::INFINITY };
        let deadline = or_unlimited(self.forced_epoch.unwrap_or(0) as f64 * da_block_time);
        Bounds {
            block_time,
            da_block_time,
            max_lag: or_unlimited(self.max_da_backlog as f64 * block_time).min(deadline),
            max_bytes: or_unlimited(self.max_da_bytes as f64),
            submission_bytes: self.submission_bytes as f64,
        }
    }
}

/// The meter's outgoing messages.
#[derive(Clone, Debug)]
pub struct Links {
    /// Takes the warning for the status.
    pub reasons: Recipient<ReasonsFound>,
    pub queue_view: Recipient<GetQueueView>,
    /// Reports the transactions that cannot run, which are no demand.
    pub held_bytes: Recipient<GetHeldBytes>,
    /// The app's pool, if it orders transactions by their price.
    pub changed: Option<Recipient<DaLimitChanged>>,
}

baton_ports::metrics! {
    /// Metrics of the DA meter.
    pub struct Metrics {
        prefix "" {
            pub rate: Gauge => "da_limit_bytes_per_second", "Measured rate of the DA layer while it limits blocks, otherwise 0";
        }
    }
}

#[derive(Debug)]
pub struct DaMeter {
    config: Config,
    links: Links,
    metrics: Metrics,
    reader: Reader,
    rule: Rule,
    /// The rule's time zero.
    began: Instant,
    /// The last block that the rule knows.
    counted: Height,
    /// Whether a limit has been reported, and the next report is scheduled.
    is_reporting: bool,
    /// The earliest time for the next reading of the queue. `None` during a reading.
    next_queue_reading: Option<Instant>,
    /// The DA height at which the last observed submission began.
    announced: Option<DaHeight>,
}

impl DaMeter {
    #[must_use]
    pub fn new(config: Config, links: Links, metrics: Metrics, reader: Reader) -> Self {
        let rule = Rule::new(config.bounds());
        let began = Instant::now();
        let counted = reader.initial_height().previous();
        Self {
            config,
            links,
            metrics,
            reader,
            rule,
            began,
            counted,
            is_reporting: false,
            next_queue_reading: Some(began),
            announced: None,
        }
    }

    fn is_submitting(&self) -> bool {
        matches!(self.reader.da_notes(Lane::Data).submitting, Submitting::Since(_))
    }

    /// Returns the height, time and transaction bytes of blocks, up to the limits of a pass. A block that this
    /// node lacks counts as empty.
    fn scan(&self, heights: impl Iterator<Item = u64>) -> Vec<(u64, Timestamp, usize)> {
        let read = |total: &mut usize, height| {
            if *total >= SCAN_BYTES {
                return None;
            }
            let block = self.reader.block(Height(height)).ok().flatten();
            let (time, bytes) =
                block.map_or((Timestamp(0), 0), |block| (block.header().time, block.tx_bytes()));
            *total += bytes;
            Some((height, time, bytes))
        };
        heights.take(SCAN_BLOCKS).scan(0, read).collect()
    }

    /// Passes the log's new events to the rule.
    fn read_log(&mut self) {
        let done = self.reader.da_progress().data;
        let tip = self.reader.tip();
        self.rule.advance(self.began.elapsed().as_secs_f64());
        for (height, time, bytes) in self.scan(self.counted.max(done).next().0..=tip.height.0) {
            self.counted = Height(height);
            if bytes > 0 {
                self.rule.committed(height, seconds_between(time, tip.time), bytes as f64);
            }
        }
        self.rule.posted(done.0);
        if let Submitting::Since(since) = self.reader.da_notes(Lane::Data).submitting {
            if self.announced.replace(since) != Some(since) {
                self.rule.resubmitting();
            }
            self.rule.submitting();
        }
    }

    /// Returns the bytes of the last recorded submission, and the seconds in which its blocks were produced.
    fn last_submission(&self) -> Option<(f64, f64)> {
        let done = self.reader.da_progress().data;
        let first = self.reader.range_begins(Lane::Data, done).ok()??;
        let blocks = self.scan((first.previous().0..=done.0).rev());
        let ((_, before, _), blocks) = blocks.split_last()?;
        let bytes: usize = blocks.iter().map(|(.., bytes)| bytes).sum();
        let took = seconds_between(*before, blocks.first()?.1);
        (bytes > 0 && before.0 > 0 && took > 0.0).then_some((bytes as f64, took))
    }

    fn limit(&mut self) -> Option<DaLimit> {
        self.read_log();
        let budget = self.rule.decide()?;
        // The cast turns a debt into zero.
        let mut limit =
            DaLimit::new(budget.da_rate.ceil() as usize, budget.assured as usize, budget.credit as usize);
        limit.submission_bytes = budget.submission_bytes as usize;
        Some(limit)
    }

    fn review(&mut self, ctx: &mut Context<Self>) -> Option<DaLimit> {
        let limit = self.limit();
        if !self.is_reporting
            && let Some(DaLimit { bytes_per_second, .. }) = limit
        {
            info!(bytes_per_second, "{WARNING}");
            self.links.reasons.do_send(Kind::DaLimit.found([WARNING.to_owned()]));
            self.report(ctx);
        }
        self.begin_queue_reading(Some(self.links.held_bytes.clone()), ctx);
        limit
    }

    /// Passes the queue's bytes, less the held ones, to the rule if it needs them.
    fn begin_queue_reading(&mut self, held: Option<Recipient<GetHeldBytes>>, ctx: &mut Context<Self>) {
        if !self.rule.needs_queue() || self.next_queue_reading.is_none_or(|next| Instant::now() < next) {
            return;
        }
        self.next_queue_reading = None;
        let reading = ready_bytes(self.links.queue_view.clone(), held, self.config.reply_within);
        ctx.spawn(reading.into_actor(self).map(|bytes, this, _| {
            this.next_queue_reading = Some(Instant::now() + REPORT_INTERVAL);
            if let Some(bytes) = bytes {
                this.rule.queued(bytes as f64);
            }
        }));
    }

    /// Reports the limit until it has ended. The timer also ends it on a lazy chain, whose log may be idle.
    fn report(&mut self, ctx: &mut Context<Self>) {
        let limit = self.limit();
        self.is_reporting = limit.is_some();
        self.metrics
            .rate
            .set(limit.map_or(0, |limit| i64::try_from(limit.bytes_per_second).unwrap_or(i64::MAX)));
        if let Some(pool) = &self.links.changed {
            pool.do_send(DaLimitChanged(limit));
        }
        if self.is_reporting {
            debug!(?limit, "DA limits blocks");
            ctx.run_later(REPORT_INTERVAL, Self::report);
        } else {
            info!("the DA layer keeps up: blocks have their full size again");
            self.links.reasons.do_send(Kind::DaLimit.found([]));
        }
    }
}

impl Actor for DaMeter {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        if self.is_submitting()
            && let Some((bytes, took)) = self.last_submission()
        {
            self.read_log();
            self.rule.resume(bytes, took);
            // The pool is still loading, and the first block must not take the whole queue meanwhile.
            self.begin_queue_reading(None, ctx);
            self.review(ctx);
        }
    }
}

impl Handler<Applied> for DaMeter {
    type Result = ();

    fn handle(&mut self, _: Applied, ctx: &mut Context<Self>) {
        self.review(ctx);
    }
}

impl Handler<GetDaLimit> for DaMeter {
    type Result = Option<DaLimit>;

    fn handle(&mut self, _: GetDaLimit, ctx: &mut Context<Self>) -> Self::Result {
        let limit = self.review(ctx);
        self.rule.producing();
        limit
    }
}

/// Returns the bytes of the queued transactions that are not known to be held, or `None` if the queue does not reply.
async fn ready_bytes(
    queue: Recipient<GetQueueView>,
    held: Option<Recipient<GetHeldBytes>>,
    reply_within: Duration,
) -> Option<usize> {
    let queued = queue.send(GetQueueView).timeout(reply_within).await.ok()?.bytes;
    let Some(held) = held else { return Some(queued) };
    Some(queued.saturating_sub(held.send(GetHeldBytes).timeout(reply_within).await.unwrap_or(0)))
}

fn seconds_between(earlier: Timestamp, later: Timestamp) -> f64 {
    Duration::from_nanos(later.0.saturating_sub(earlier.0)).as_secs_f64()
}
