//! `baton start` for a restored sequencer, which has the chain's key but has lost its store. The node follows
//! the chain, takes it over, and then restarts to produce blocks.

use std::os::unix::process::CommandExt;
use std::process::Command;
use std::time::Duration;

use baton_actors::availability::da_submitter::batching::Strategy;
use baton_base::exit::ExitError;
use baton_messages::command::ForcedPosition;
use baton_messages::follow::ProductionWaits;
use baton_messages::types::Height;
use baton_ports::signer::FileGuard;
use baton_ports::world::World;
use baton_storage::Store;
use baton_wiring::catch_up::plan::Plan;
use baton_wiring::catch_up::{CatchUp, Links};
use baton_wiring::following::FullNode;
use tokio::sync::watch;
use tracing::{info, warn};

use super::takeover;
use crate::config::Config;
use crate::import::record::{Finished, Record};

/// Number of block times without a new block after which the chain counts as idle. The wait is at least
/// `MIN_IDLE_TIME`.
const IDLE_BLOCK_TIMES: u32 = 10;
const MIN_IDLE_TIME: Duration = Duration::from_secs(5);

/// The chain's last block, and the forced-inclusion position after it.
type CaughtUp = (Finished, Option<ForcedPosition>);

/// Returns whether a sequencer must catch up before it produces: `node.catchup_timeout` is set and the store
/// belongs to no cluster.
///
/// Returns `false` while a `baton import` is unfinished, because the operator then takes over the chain with
/// `--finish`. A finished import has no effect on the result.
///
/// # Errors
///
/// Returns an error if the import record cannot be read.
pub(super) fn is_due(config: &Config, store: &Store) -> Result<bool, ExitError> {
    let imports = Record::read(&config.files)?.is_some_and(|record| record.finished.is_none());
    if config.node.catch_up.is_none() || imports {
        return Ok(false);
    }
    let reader = store.reader();
    let belongs = store.cluster().is_some()
        || reader.applied().is_some()
        || reader.last_log().is_some()
        || reader.membership().membership().voter_ids().next().is_some();
    Ok(!belongs)
}

/// Builds the task that waits until a restored sequencer may produce. Returns `None` for any other node.
///
/// # Errors
///
/// Returns an error if the guard or the keys cannot be read.
pub(super) fn begin(
    config: &Config,
    node: &FullNode,
    store: &Store,
    world: World,
    wanted: watch::Sender<Option<Height>>,
) -> Result<Option<impl Future<Output = Result<CaughtUp, ExitError>> + use<>>, ExitError> {
    let Some(patience) = config.node.catch_up.filter(|_| config.node.aggregator) else { return Ok(None) };
    let between = if config.node.lazy_mode {
        config.node.lazy_block_interval * 2
    } else {
        config.node.block_time * IDLE_BLOCK_TIMES
    };
    // The old sequencer may hold back its blobs to fill a batch. The chain must stay idle for longer than
    // that delay before this node takes over.
    let posts = match config.da.batching.strategy {
        Strategy::Immediate => config.da.block_time,
        Strategy::Size | Strategy::Time | Strategy::Adaptive => {
            config.da.batching.max_delay.max(config.da.block_time)
        }
    };
    let quiet = between.max(posts * 2).max(MIN_IDLE_TIME);
    info!(?quiet, ?patience, "restored sequencer: catching up with the chain before producing");
    let held = crate::keys::held(&config.files, &config.settings)?;
    let catch_up = CatchUp {
        plan: Plan::new(quiet, patience),
        links: Links {
            observer: node.observer.clone(),
            sync: node.sync.clone(),
            heads: node.heads.clone(),
            waits: node.waits.clone(),
        },
        reader: node.reader.clone(),
        guard: FileGuard::open(&config.files.guard()).map_err(ExitError::retry_later)?,
        world,
    };
    let (filter, waits, store) = (node.engine.filter.clone(), node.waits.clone(), store.clone());
    let config = config.clone();
    Ok(Some(async move {
        let obstacle = || {
            super::restoring::skipped_window(&config, &store).unwrap_or_else(|error| Some(error.to_string()))
        };
        let (height, hash) = catch_up.done(move |address| held.contains(address), obstacle).await;
        let reason = "looking for the forced transactions that the chain has included";
        waits.do_send(ProductionWaits {
            reasons: config.da.forced_namespace.iter().map(|_| reason.to_owned()).collect(),
        });
        let within = config.engine.call_timeout * 2;
        let filter =
            async |txs| Ok(filter.send(txs).timeout(within).await.map_err(ExitError::retry_later)??);
        Ok((Finished { height, hash }, takeover::search_forced(&config, &store, Some(wanted), filter).await?))
    }))
}

/// Takes over the chain of a node that has caught up and stopped.
pub(super) async fn take_over(
    config: &Config,
    store: &Store,
    (last, forced): CaughtUp,
) -> Result<(), ExitError> {
    for note in takeover::take_over(config, store, last, forced, ExitError::retry_later).await? {
        warn!("{note}");
    }
    info!(height = last.height.0, hash = %last.hash, "took over the chain: restarting the node to produce");
    Ok(())
}

/// Replaces this process with a new run of the same command, so that production begins through the normal
/// startup path. Returns only if that is not possible.
pub(super) fn restart() -> ExitError {
    // The node has already notified systemd that it is stopping. systemd would kill the process if it kept
    // running, so exit and let systemd restart the node.
    if std::env::var_os("NOTIFY_SOCKET").is_some() {
        return ExitError::retry_later("caught up: the service manager must start the node again to produce");
    }
    let program = match std::env::current_exe() {
        Ok(program) => program,
        Err(error) => return restart_failed(&error),
    };
    let error = Command::new(program).args(std::env::args_os().skip(1)).exec();
    restart_failed(&error)
}

fn restart_failed(error: &std::io::Error) -> ExitError {
    ExitError::retry_later(format!(
        "caught up, but the node cannot restart itself: {error}; start it again to produce"
    ))
}
