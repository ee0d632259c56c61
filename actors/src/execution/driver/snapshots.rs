//! Runs the steps of a snapshot import (`retention::import`) in place of execution, and handles their failures.

mod other_rules;
mod search;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::time::Duration;

use actix::fut::wrap_future;
use actix::{ActorFutureExt, AsyncContext, Context};
use baton_messages::engine::EnginePosition;
use baton_messages::holds::{ImportPhase, ImportView};
use baton_messages::snapshot::{FetchChunk, ImportError, ImportState, SnapshotRefused};
use baton_messages::types::{Hash, Height};
use futures::future::LocalBoxFuture;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use tokio::time::Instant;
use tracing::{debug, info, warn};

use self::search::Age;
use super::{Driver, Drives, Effect, Horizon, Outlook};
use crate::retention::import::progress::Tracker;
pub(crate) use crate::retention::import::step::StepOutcome;
use crate::retention::import::step::{Download, Error, Step};
pub use crate::retention::import::{Config, Source};
use crate::support::blocking::blocking;
use crate::support::log_throttle::LogThrottle;
use crate::support::planner::Missing;

baton_ports::metrics! {
    pub struct Metrics {
        prefix "snapshot" {
            pub left: Gauge => "chunks_left", "Chunks still missing from the snapshot that is being fetched";
            pub taken: Counter => "taken", "Imported snapshots";
            pub refused: Counter => "refused", "Rejected snapshots: their state differs from the chain's";
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct State {
    /// `None` while a step runs.
    download: Option<Box<Download>>,
    progress: Option<Tracker>,
    /// The snapshot that the sources should hold: from the start of its download until the node has caught up.
    held: Option<Height>,
    /// The time of the last renewal of that hold.
    renewed: Option<Instant>,
    is_renewing: bool,
    /// Earliest time for the next search after an unsuccessful one.
    next_search: Option<Instant>,
    empty_searches: u32,
    /// What no source had at the last search or check, with the engine's height at that time.
    missing: Option<(Height, Missing)>,
    /// IDs of rejected snapshots.
    refused: BTreeSet<Hash>,
    other_rules: other_rules::State,
    /// The number of times that each snapshot was given up.
    failures: BTreeMap<Hash, u32>,
    age: Age,
    /// Whether the engine keeps records of old blocks. `None` until it has replied.
    keeps_records: Option<bool>,
    throttle: LogThrottle,
}

impl State {
    pub(crate) const fn is_importing(&self) -> bool {
        self.download.is_some()
    }

    /// Returns whether the running import has downloaded its last chunk.
    pub(crate) fn has_all_chunks(&self) -> bool {
        self.download.as_ref().is_some_and(|download| download.has_all_chunks())
    }

    /// Returns the height of the snapshot that is being imported.
    pub(super) fn importing(&self) -> Option<Height> {
        self.download.as_ref().map(|download| download.offer.manifest.height)
    }

    /// Returns the progress of the running import.
    pub(crate) fn view(&self) -> Option<ImportView> {
        self.progress.as_ref().map(Tracker::view)
    }

    /// Returns whether the import has yet to fetch chunks.
    pub(super) fn is_downloading(&self) -> bool {
        self.view().is_some_and(|view| view.phase == ImportPhase::Download)
    }

    /// Records the progress of a step, and keeps the download for the next one.
    fn continue_with(&mut self, download: Box<Download>) {
        let manifest = &download.offer.manifest;
        let progress = self.progress.get_or_insert_with(|| {
            let (height, chunks) = (manifest.height.0, manifest.chunks.len());
            info!(height, chunks, "far behind: importing a snapshot of the engine's state");
            Tracker::new(manifest)
        });
        let (phase, done) = download.position();
        progress.record(phase, done);
        // The chunks of an earlier download show nothing about the network.
        if phase == ImportPhase::Download && download.last_fetch.is_none() {
            progress.restart_rate();
        }
        self.held = Some(manifest.height);
        self.download = Some(download);
    }

    /// Delays the next search with exponential backoff. The first delays are short, because other nodes may
    /// still be connecting after startup.
    fn back_off(&mut self, longest: Duration) {
        let pause = FIRST_PAUSE * 2u32.pow(self.empty_searches.min(16));
        self.empty_searches += 1;
        self.next_search = Some(Instant::now() + pause.min(longest));
    }
}

/// Delay before the second search.
const FIRST_PAUSE: Duration = Duration::from_secs(1);

/// Maximum wait for the sources of a running download, in multiples of `look_every`.
const SOURCE_WAIT_FACTOR: u32 = 10;

/// Number of renewals that a receiver sends within the minimum lease.
const RENEWALS_PER_LEASE: u32 = 6;

/// Maximum number of remembered rejected snapshots, and of failed ones.
const MAX_REFUSED: usize = 64;

impl Driver {
    /// Returns the next import step, or `None` if the engine should execute blocks instead.
    pub(super) fn snapshot_step(
        &mut self,
        at: Height,
        tip: Height,
        outlook: Option<Outlook>,
    ) -> Option<LocalBoxFuture<'static, StepOutcome>> {
        let mut source = self.links.snapshots.clone()?;
        // A full node stores a block only after executing its parent, so its own tip does not show how far
        // behind it is. Use the highest header that it has received instead.
        let tip = outlook.as_ref().map_or(tip, |outlook| outlook.trusted.max(tip));
        let Some(download) = self.snapshot.download.take() else {
            return Some(Box::pin(self.plan_search(&source, at, tip, outlook)?.run()));
        };
        if let Some(reserve) = &self.links.reserve
            && download.is_reserve
        {
            source.fetch = reserve.fetch.clone();
        }
        let require_trial = match outlook.and_then(|outlook| outlook.proofs) {
            Some(proofs) => Some(proofs.require_trial),
            None => self.links.reserve.as_ref().map(|reserve| reserve.require_trial.clone()),
        };
        let writer = self.writer.clone();
        let reader = self.reader.clone();
        let patience = self.patience.clone();
        Some(Box::pin(Step { source, reader, writer, require_trial, patience }.run(download)))
    }

    /// Returns what the node lacks to catch up, if no source has it.
    pub(super) fn missing_source(&self) -> Option<String> {
        if let Some(advice) = self.lacking_rule() {
            return Some(advice.clone());
        }
        let (height, _) = self.position.as_ref()?;
        let (reported_at, missing) = self.snapshot.missing?;
        (reported_at == *height).then(|| missing.to_string())
    }

    /// Shows in the log and in the status what the node lacks, until its engine advances or a search finds a way.
    pub(crate) fn report_missing(&mut self, missing: Missing) {
        self.snapshot.missing = self.position.as_ref().map(|(height, _)| (*height, missing));
        if self.snapshot.throttle.should_log("missing") {
            warn!("cannot catch up: {}", self.missing_source().unwrap_or_else(|| missing.to_string()));
        }
    }

    /// Processes the outcome of a step. Breaks with the engine's new position when the import is complete.
    pub(super) fn end_snapshot_step<A: Drives>(
        &mut self,
        outcome: StepOutcome,
        ctx: &mut Context<A>,
    ) -> ControlFlow<EnginePosition, Effect> {
        let Some(source) = self.links.snapshots.clone() else {
            return ControlFlow::Continue(Effect::Importing);
        };
        let config = source.config;
        let now = Instant::now();
        self.snapshot.missing = None;
        ControlFlow::Continue(match outcome {
            StepOutcome::NoOffer => {
                self.snapshot.back_off(config.look_every);
                Effect::Importing
            }
            StepOutcome::Untrusted(key) => {
                if self.snapshot.throttle.should_log("untrusted") {
                    warn!(
                        key = hex::encode(key),
                        "refusing a snapshot that an untrusted key has signed: executing blocks instead; if the \
                         proposer's key was rotated, get its address from the chain's operator and set \
                         snapshot.trusted_proposer"
                    );
                }
                self.snapshot.back_off(config.look_every);
                Effect::Untrusted
            }
            StepOutcome::Missing(missing) => {
                self.report_missing(missing);
                self.snapshot.back_off(config.look_every);
                Effect::Stuck
            }
            StepOutcome::InProgress(download) => {
                self.metrics.snapshot.left.set(i64::try_from(download.left()).unwrap_or(i64::MAX));
                self.snapshot.continue_with(download);
                Effect::Importing
            }
            StepOutcome::AwaitingHeader(download) => {
                self.snapshot.continue_with(download);
                self.retry_later(ctx);
                Effect::Importing
            }
            StepOutcome::Failed(download, error) => self.on_import_failure(download, &error, source, ctx),
            StepOutcome::Done(download, position) => {
                let height = position.height.0;
                let took = now.duration_since(download.began);
                info!(height, ?took, "imported a snapshot");
                self.snapshot.progress = None;
                self.snapshot.other_rules.clear();
                self.snapshot.age.has_state = true;
                self.snapshot.empty_searches = 0;
                self.metrics.snapshot.taken.inc();
                self.metrics.snapshot.left.set(0);
                return ControlFlow::Break(position);
            }
        })
    }

    fn on_import_failure<A: Drives>(
        &mut self,
        mut download: Box<Download>,
        error: &Error,
        source: Source,
        ctx: &mut Context<A>,
    ) -> Effect {
        let height = download.offer.manifest.height;
        download.attempts += 1;
        let lacks_source = matches!(error, Error::NoChunk(_));
        let may_retry = if error.is_engine_error() {
            download.may_load_again(error)
        } else {
            download.attempts < source.config.attempts
                || (lacks_source && download.is_worth_waiting(source.config.look_every * SOURCE_WAIT_FACTOR))
        };
        // The next search prefers a begun download. One that has gained nothing is discarded, so that a source cannot
        // keep the node with an offer that it does not serve.
        let keeps_chunks = lacks_source && download.last_fetch.is_some();
        let has_other_rules = matches!(error, Error::Import(ImportError::OtherRules));
        if has_other_rules {
            warn!(height = height.0, "passing over a snapshot: {error}");
            self.set_aside(download.offer.manifest.id());
            self.snapshot.back_off(source.config.look_every);
        } else if error.is_refusal() {
            warn!(height = height.0, %error, "rejected a snapshot: trying another one");
            self.metrics.snapshot.refused.inc();
            if self.snapshot.refused.len() >= MAX_REFUSED {
                self.snapshot.refused.pop_first();
            }
            let id = download.offer.manifest.id();
            self.snapshot.refused.insert(id);
            if let Some(report) = &source.report {
                report.do_send(SnapshotRefused { id, reason: error.to_string() });
            }
        } else if may_retry {
            debug!(height = height.0, %error, attempts = download.attempts, "no progress with a snapshot");
            // The engine may have been reopened and lost the imported chunks. Restart the import, because
            // that is the only way to return the engine to a known state.
            if error.is_engine_error() {
                download.restart_loading();
            }
            self.snapshot.continue_with(download);
            self.retry_later(ctx);
            return Effect::Importing;
        } else if keeps_chunks {
            warn!(height = height.0, %error, "interrupting the download of a snapshot: keeping its chunks, and searching again");
            self.snapshot.empty_searches = 0;
            self.snapshot.back_off(source.config.look_every);
        } else {
            warn!(height = height.0, %error, "giving up a snapshot: searching again later");
            // Sources that have removed a damaged snapshot soon offer another.
            if lacks_source {
                self.snapshot.back_off(source.config.look_every);
            } else {
                self.snapshot.next_search = Some(Instant::now() + source.config.look_every);
            }
            if self.snapshot.failures.len() >= MAX_REFUSED {
                self.snapshot.failures.pop_first();
            }
            *self.snapshot.failures.entry(download.offer.manifest.id()).or_default() += 1;
        }
        // The start of an import deletes the loaded part of the last one, which may have filled the disk.
        let unload = error.is_engine_error().then(|| {
            let begin = ImportState::Begin(Box::new(download.offer.manifest.clone()));
            source.import.send(begin).timeout(source.config.reply_within)
        });
        self.snapshot.progress = None;
        self.snapshot.held = keeps_chunks.then_some(height);
        self.metrics.snapshot.left.set(0);
        let writer = self.writer.clone();
        // An engine at an unknown position may hold an earlier snapshot. The store is settled when it is located.
        let engine = self.executed_height();
        let removed = async move {
            if let Some(unload) = unload {
                // The next import repeats it.
                let _ = unload.await;
            }
            if let Some((writer, engine)) = writer.zip(engine)
                && let Err(error) = writer.settle_base(engine).await
            {
                warn!(%error, height = height.0, "failed to reset the store after a rejected snapshot");
            }
            if keeps_chunks {
                return;
            }
            // The files may have caused the failure.
            let removed = blocking(source.completion, move || source.snapshots.remove(height)).await;
            if let Err(error) = removed {
                warn!(%error, height = height.0, "cannot remove the files of a snapshot");
            }
        };
        ctx.wait(wrap_future(removed));
        Effect::Abandoned { has_other_rules }
    }

    /// Logs the progress of an import, and renews or ends the hold at its sources. Runs at intervals, also during a step.
    pub(super) fn review_import<A: Drives>(&mut self, horizon: Horizon, ctx: &mut Context<A>) {
        self.review_lacking_rule();
        if let Some(progress) = &mut self.snapshot.progress {
            progress.log_if_due();
        }
        let Some(height) = self.snapshot.held else { return };
        let Some(source) = self.links.snapshots.clone() else { return };
        let executed = self.executed_height().unwrap_or_default();
        let goal = horizon.trusted.max(self.reader.tip().height);
        if executed < height || goal.0.saturating_sub(executed.0) > source.config.min_gain {
            return self.begin_renewal(height, &source, ctx);
        }
        self.snapshot.held = None;
        // The node may have caught up without the snapshot, after an interrupted download.
        let removed = async move {
            let removed = blocking(source.completion, move || source.snapshots.remove_download(height)).await;
            if let Err(error) = removed {
                warn!(%error, height = height.0, "cannot remove the files of a snapshot");
            }
        };
        ctx.spawn(wrap_future(removed));
    }

    fn begin_renewal<A: Drives>(&mut self, height: Height, source: &Source, ctx: &mut Context<A>) {
        let is_recent = self
            .snapshot
            .renewed
            .is_some_and(|at| at.elapsed() < self.config.min_lease() / RENEWALS_PER_LEASE);
        if is_recent || self.snapshot.is_renewing {
            return;
        }
        self.snapshot.renewed = Some(Instant::now());
        self.snapshot.is_renewing = true;
        let renewal = source.fetch.send(FetchChunk::renewal(height)).timeout(source.config.reply_within);
        // The reply is always `NoChunk`, and the next renewal makes up for a lost one.
        ctx.spawn(
            wrap_future::<_, A>(renewal).map(|_, actor, _| actor.driver().snapshot.is_renewing = false),
        );
    }
}
