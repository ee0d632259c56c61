//! The history actor fetches the engine's records of the blocks below a state snapshot, and serves this node's
//! records to other nodes.
//!
//! A round handles one batch: plan -> fetch -> verify -> store. Rounds move downwards until they reach the
//! retention limit. The stored watermarks are the only progress, so a restart continues where the node stopped.
//!
//! Only the last write of a round runs on the engine's thread. The backfill does not affect eligibility.

mod large;
mod plan;
pub mod replay;
mod round;
mod serving;

use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, ActorFutureExt, AsyncContext, Context, Handler, Recipient, ResponseFuture, WrapFuture};
use baton_messages::chain::Signer;
use baton_messages::history::{
    EngineHistory, FetchHistory, GetEngineHistory, GetHistoryView, HistoryItem, HistorySource, HistoryView,
    ReadHistory, StoreHistory,
};
use baton_messages::p2p::{FetchHeaders, Offence, ReportPeer};
use baton_messages::supervisor::{DiskHealthChanged, IntegrityStop};
use baton_storage::{Filler, Reader, Store};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use tokio::sync::Semaphore;
use tokio::time::Instant;
use tracing::{debug, error, info, warn};

use self::replay::{EndReplay, ReplayHistory};
use self::round::{Cause, Error, Local, Outcome, Sources};
use crate::support::blocking::blocking;
use crate::support::history_pieces::Requested;
use crate::support::log_throttle::LogThrottle;

/// Interval between rounds while there is nothing to fetch. A snapshot import can create a gap at any time.
const IDLE_INTERVAL: Duration = Duration::from_secs(1);
/// Minimum pause between two rounds, which keeps the requests below a peer's rate limit.
const MIN_PAUSE: Duration = Duration::from_millis(50);
/// Maximum backoff after failures.
const MAX_BACKOFF: Duration = Duration::from_secs(10);
/// Interval between progress logs.
const LOG_INTERVAL: Duration = Duration::from_secs(30);
/// Number of consecutive failures after which the backfill counts as stuck. The first ones may be harmless, such
/// as a search before any peer has connected.
const FAILURES_UNTIL_STUCK: u32 = 8;
/// Number of consecutive failures after which a node turns to its reserves.
const FAILURES_UNTIL_RESERVES: u32 = 5;
/// Maximum number of concurrent reads for other nodes.
const MAX_READS: usize = 2;

#[derive(Clone, Debug)]
pub struct Config {
    /// Number of recent blocks to keep; `None` keeps all.
    pub keep_blocks: Option<u64>,
    /// A proposer's key, in addition to the store's table of keys.
    pub signer: Signer,
    /// Whether the node is a restored sequencer that has not taken over yet.
    pub is_restore: bool,
}

/// The history actor's outgoing messages.
#[derive(Clone, Debug)]
pub struct Links {
    /// `None` on a node without an engine.
    pub engine: Option<EngineLinks>,
    /// Fetches history from other nodes. `None` on a full node without a network.
    pub fetch: Option<Recipient<FetchHistory>>,
    /// Receives reports of peers that sent invalid history. `None` on a member.
    pub report: Option<Recipient<ReportPeer>>,
    /// Fetches headers for the keys of earlier proposers, which a full node lacks after a snapshot. `None` on a member.
    pub headers: Option<Recipient<FetchHeaders>>,
    /// The sources that a node with an archive uses once `fetch` has failed.
    pub reserves: Option<Reserves>,
    pub integrity_stop: Recipient<IntegrityStop>,
}

/// The history actor's messages to the engine.
#[derive(Clone, Debug)]
pub struct EngineLinks {
    pub get: Recipient<GetEngineHistory>,
    pub store: Recipient<StoreHistory>,
}

/// The sources for the history that the members, or a full node's peers, lack.
#[derive(Clone, Debug)]
pub struct Reserves {
    /// A member's peers.
    pub peers: Option<Recipient<FetchHistory>>,
    pub replay: Recipient<ReplayHistory>,
    pub end_replay: Recipient<EndReplay>,
}

baton_ports::metrics! {
    pub struct Metrics {
        prefix "history" {
            pub first: Gauge => "first_height", "Lowest height from which this node has all blocks and receipts";
            pub left: Gauge => "blocks_left", "Blocks within the retention limit whose receipts are still missing";
            pub blocks: Counter => "blocks", "Old blocks whose receipts were verified and stored";
            pub failures: Family<Cause, Counter> => "failures", "Failed attempts to fetch history, by cause";
        }
    }
}

#[derive(Debug)]
pub struct History {
    config: Config,
    links: Links,
    metrics: Metrics,
    reader: Reader,
    filler: Filler,
    /// Whether the other nodes have failed, so that rounds use the reserves until the history is complete.
    uses_reserves: bool,
    /// Whether the last round failed on a peer's false reply, which must not keep the replay from its turn.
    skips_peers: bool,
    /// Whether a scratch store may exist. One may be left from before the start.
    may_have_scratch: bool,
    /// `None` until the engine has replied, and if it keeps no history.
    local: Option<Local>,
    /// Number of failed rounds. It selects the first source to try, so a working source is kept.
    attempt: u32,
    /// Number of consecutive failed rounds.
    failures: u32,
    /// The reason why the backfill is stuck.
    fetch_error: Option<String>,
    disk_error: Option<String>,
    /// The time of the last progress log. `None` while the history is complete.
    logged_at: Option<Instant>,
    invalid_throttle: LogThrottle,
    reads: Arc<Semaphore>,
    large: Option<large::Cached>,
}

impl History {
    /// Creates the actor. It stays idle if the engine keeps no history.
    #[must_use]
    pub fn new(config: Config, links: Links, metrics: Metrics, store: &Store) -> Self {
        Self {
            config,
            links,
            metrics,
            reader: store.reader(),
            filler: store.filler(),
            uses_reserves: false,
            skips_peers: false,
            may_have_scratch: true,
            local: None,
            attempt: 0,
            failures: 0,
            fetch_error: None,
            disk_error: None,
            logged_at: None,
            invalid_throttle: LogThrottle::default(),
            reads: Arc::new(Semaphore::new(MAX_READS)),
            large: None,
        }
    }

    fn sources(&self) -> Sources {
        let reserves = self.links.reserves.as_ref().filter(|_| self.uses_reserves);
        // A full node's peers are its first source.
        let skips_nodes = self.skips_peers && reserves.is_some_and(|reserves| reserves.peers.is_none());
        Sources {
            nodes: self.links.fetch.clone().filter(|_| !skips_nodes),
            peers: reserves.and_then(|reserves| reserves.peers.clone()).filter(|_| !self.skips_peers),
            replay: reserves.map(|reserves| reserves.replay.clone()),
        }
    }

    fn end_replay(&mut self) {
        if let Some(reserves) = &self.links.reserves
            && std::mem::take(&mut self.may_have_scratch)
        {
            reserves.end_replay.do_send(EndReplay);
        }
    }

    fn open(&mut self, engine: Arc<dyn EngineHistory>, ctx: &mut Context<Self>) {
        let config = self.config.clone();
        let reader = self.reader.clone();
        let filler = self.filler.clone();
        self.local = Some(Local { config, engine, reader, filler, is_restore: self.config.is_restore });
        self.begin_round(ctx);
    }

    fn begin_round(&mut self, ctx: &mut Context<Self>) {
        let (Some(local), Some(engine)) = (self.local.clone(), &self.links.engine) else { return };
        if self.disk_error.is_some() {
            self.end_replay();
            ctx.run_later(IDLE_INTERVAL, Self::begin_round);
            return;
        }
        let store = engine.store.clone();
        let sources = self.sources();
        self.may_have_scratch |= sources.replay.is_some();
        let attempt = self.attempt;
        let headers = self.links.headers.clone();
        let round = async move {
            let outcome = round::run(local.clone(), sources, headers, store, attempt).await;
            (outcome, local.view().await)
        };
        ctx.spawn(round.into_actor(self).map(|(outcome, view), this, ctx| {
            if let Some(view) = view {
                this.show_progress(&view);
            }
            if let Some(pause) = this.end_round(outcome) {
                ctx.run_later(pause, Self::begin_round);
            }
        }));
    }

    /// Returns the pause before the next round, or `None` if the node must stop.
    fn end_round(&mut self, outcome: Result<Outcome, Error>) -> Option<Duration> {
        self.skips_peers = false;
        let pause = match outcome {
            Ok(Outcome::Idle) => IDLE_INTERVAL,
            Ok(Outcome::Stored { blocks, worked }) => {
                self.metrics.blocks.inc_by(blocks);
                // Rest for as long as the work took, so that the backfill uses at most half of a core.
                worked.max(MIN_PAUSE)
            }
            Err(error) => return self.on_round_failure(&error),
        };
        self.failures = 0;
        self.fetch_error = None;
        Some(pause)
    }

    fn on_round_failure(&mut self, error: &Error) -> Option<Duration> {
        self.metrics.failures.get_or_create(&error.cause()).inc();
        self.attempt = self.attempt.wrapping_add(1);
        self.failures = self.failures.saturating_add(1);
        self.uses_reserves |= self.failures >= FAILURES_UNTIL_RESERVES;
        match error {
            Error::Invalid { from, .. } | Error::OtherBlock { from, .. }
                if *from == round::replay_source() =>
            {
                self.end_replay();
            }
            Error::Invalid { from, .. } | Error::OtherBlock { from, .. } => {
                self.skips_peers = matches!(from, HistorySource::Peer(_));
            }
            Error::NoSource(_) | Error::Replay(..) | Error::Forged(_) | Error::Local(_) => {}
        }
        match error {
            Error::Forged(_) => {
                let reason = format!("{error}: start with an empty store and snapshot.join_blocks 0");
                error!("{reason}");
                self.links.integrity_stop.do_send(IntegrityStop { reason });
                return None;
            }
            Error::Invalid { from, reason } => {
                if self.invalid_throttle.should_log(&from.to_string()) {
                    warn!(%from, reason, "a node sent invalid history: trying another one");
                }
                if let (HistorySource::Peer(peer), Some(report)) = (from, &self.links.report) {
                    let peer = peer.clone();
                    let reason = reason.clone();
                    report.do_send(ReportPeer { peer, offence: Offence::Lie, reason });
                }
            }
            Error::NoSource(_) | Error::Replay(..) | Error::OtherBlock { .. } | Error::Local(_) => {
                debug!(%error, failures = self.failures, "failed to fetch history: retrying");
            }
        }
        if self.failures == FAILURES_UNTIL_STUCK {
            warn!(%error, "cannot fetch history: retrying; connect a node that has it, or set node.keep_blocks");
        }
        self.fetch_error = (self.failures >= FAILURES_UNTIL_STUCK).then(|| error.to_string());
        Some((MIN_PAUSE * 2_u32.pow(self.failures.min(16))).min(MAX_BACKOFF))
    }

    fn show_progress(&mut self, view: &HistoryView) {
        let first = view.first.0;
        let left = view.left();
        let now = Instant::now();
        self.metrics.first.set(i64::try_from(first).unwrap_or(i64::MAX));
        self.metrics.left.set(i64::try_from(left).unwrap_or(i64::MAX));
        if left == 0 {
            self.uses_reserves = false;
            self.end_replay();
            if self.logged_at.take().is_some() {
                info!(first, "fetched all history: old receipts and logs are available");
            }
        } else if self.fetch_error.is_none() && self.logged_at.is_none_or(|at| now - at >= LOG_INTERVAL) {
            self.logged_at = Some(now);
            info!(first, left, "fetching history: older receipts and logs are not available yet");
        }
    }
}

impl Actor for History {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        let Some(engine) = &self.links.engine else { return };
        // The request has no timeout, because opening an engine may take long and is not repeated.
        ctx.spawn(engine.get.send(GetEngineHistory).into_actor(self).map(|engine, this, ctx| {
            if let Ok(Some(engine)) = engine {
                this.open(engine, ctx);
            }
        }));
    }
}

impl Handler<GetHistoryView> for History {
    type Result = ResponseFuture<Option<HistoryView>>;

    fn handle(&mut self, _: GetHistoryView, _: &mut Context<Self>) -> Self::Result {
        let local = self.local.clone();
        let error = self.disk_error.clone().or(self.fetch_error.clone());
        // Read the watermarks anew. A cached view could claim history that a snapshot has just replaced.
        Box::pin(async move {
            let view = local?.view().await?;
            Some(HistoryView { trouble: if view.left() > 0 { error } else { None }, ..view })
        })
    }
}

impl Handler<ReadHistory> for History {
    type Result = ResponseFuture<Vec<HistoryItem>>;

    fn handle(&mut self, wanted: ReadHistory, ctx: &mut Context<Self>) -> Self::Result {
        let (Some(local), Ok(permit)) = (self.local.clone(), self.reads.clone().try_acquire_owned()) else {
            return Box::pin(std::future::ready(vec![]));
        };
        if let Requested::Piece { index } = Requested::of(wanted) {
            let pieces = self.large_item(local, wanted, permit, ctx);
            return Box::pin(
                async move { Vec::from_iter(pieces.await.and_then(|pieces| pieces.get(index))) },
            );
        }
        Box::pin(blocking(self.reader.completion(), move || {
            let _permit = permit;
            serving::read(&local, wanted).unwrap_or_else(|error| {
                debug!(%error, from = wanted.from.0, "cannot read history for another node");
                vec![]
            })
        }))
    }
}

impl Handler<DiskHealthChanged> for History {
    type Result = ();

    fn handle(&mut self, message: DiskHealthChanged, _: &mut Context<Self>) {
        self.disk_error = message.trouble;
    }
}
