//! `baton start` for a restored sequencer, which has the chain's key but has lost its store. The node follows
//! the chain, takes it over, and then restarts to produce blocks.

use std::os::unix::process::CommandExt;
use std::process::Command;
use std::time::Duration;

use baton_actors::da_submitter::batching::Strategy;
use baton_actors::signer::FileGuard;
use baton_actors::world::World;
use baton_messages::genesis::Genesis;
use baton_messages::types::{Hash, Height, Member};
use baton_storage::Store;
use tracing::info;
use uuid::Uuid;

use crate::catch_up::plan::Plan;
use crate::catch_up::{CatchUp, Links};
use crate::config::Config;
use crate::exit::ExitError;
use crate::following::FullNode;
use crate::import;
use crate::import::record::{Finished, Record};
use crate::place::open_options;
use crate::start::Start;

/// Number of block times without a new block after which the chain counts as idle. The wait is at least
/// `MIN_IDLE_TIME`.
const IDLE_BLOCK_TIMES: u32 = 10;
const MIN_IDLE_TIME: Duration = Duration::from_secs(5);

/// Returns whether a sequencer must catch up before it produces: `node.catchup_timeout` is set and the store
/// belongs to no cluster.
///
/// Returns `false` while a `baton import` is unfinished, because the operator then takes over the chain with
/// `--finish`. A finished import has no effect on the result.
///
/// # Errors
///
/// Returns an error if the store or the import record cannot be read.
pub(super) fn is_due(start: &Start) -> Result<bool, ExitError> {
    let config = &start.config;
    let imports = Record::read(&config.files)?.is_some_and(|record| record.finished.is_none());
    if config.node.catch_up.is_none() || imports {
        return Ok(false);
    }
    let store = Store::open(open_options(&config.files, &start.genesis))?;
    let reader = store.reader();
    let belongs = store.cluster().is_some()
        || reader.applied().is_some()
        || reader.last_log().is_some()
        || reader.membership().membership().voter_ids().next().is_some();
    store.close();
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
    world: World,
) -> Result<Option<impl Future<Output = (Height, Hash)> + use<>>, ExitError> {
    let Some(patience) = config.node.catch_up.filter(|_| config.node.aggregator) else { return Ok(None) };
    let between = match config.node.lazy_mode {
        true => config.node.lazy_block_interval * 2,
        false => config.node.block_time * IDLE_BLOCK_TIMES,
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
    Ok(Some(catch_up.done_with_keys(move |address| held.contains(address))))
}

/// Makes this node the sequencer for all blocks above the given block.
///
/// The guard is updated first, so that the key never signs below that block. The store is then updated in one
/// batch. If the node crashes between these steps, it repeats the takeover.
///
/// # Errors
///
/// Returns an error if the guard or the store refuses the takeover. The store then remains a full node's
/// store, and the takeover can be retried.
pub(super) async fn take_over(
    config: &Config,
    genesis: &Genesis,
    store: &Store,
    (height, hash): (Height, Hash),
) -> Result<(), ExitError> {
    let seen = import::guard(&config.files, genesis, &store.reader(), Finished { height, hash })?;
    let member =
        Member { name: config.raft.node_id.clone(), storage: store.identity().storage, ..Member::default() };
    let writer = store.writer(Box::new(|_| {}));
    writer.take_over(height, hash, member, Uuid::new_v4(), seen).await.map_err(ExitError::retry_later)?;
    info!(height = height.0, %hash, "took over the chain: restarting the node to produce");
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
