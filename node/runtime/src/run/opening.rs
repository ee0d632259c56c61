//! The part of a start that judges the home: clients -> store -> role -> engine -> other files.
//!
//! The checks run this code too (`rehearsal`), so every refusal that depends on the home alone belongs here. It writes
//! only to the store, starts no actor, and sends requests only in [`Mode::Real`].

use std::sync::Arc;

use baton_actors::availability::da::accounts;
use baton_actors::availability::da::celestia::Celestia;
use baton_actors::execution::engine::SnapshotPlan;
use baton_base::exit::ExitError;
use baton_base::failpoints;
use baton_messages::chain::Signer;
use baton_messages::genesis::Genesis;
use baton_messages::types::{Hash, Height};
use baton_ports::key::Key;
use baton_ports::signer::files::read_public;
use baton_ports::world::World;
use baton_storage::memory::Disk;
use baton_storage::{FollowError, Store};
use baton_transport::cluster::boots::BootStore;
use baton_transport::cluster::{FileBootStore, ListenError};
use baton_transport::p2p;
use baton_wiring::following::ReadArchive;
use tracing::info;
use uuid::Uuid;

use super::execution::Engine;
use super::newcomer::Newcomer;
use super::{archive, blob_limit, catch_up, cluster_settings, signing, snapshots, takeover};
use crate::clock::SystemClock;
use crate::config::celestia::celestia_config;
use crate::config::rules::TX_FRAME;
use crate::config::{Config, table};
use crate::place::open_options;
use crate::profile::publish::Publisher;
use crate::start::{self, Mode, Start, assumed};
use crate::{app, da, da_account, import, keys, namespaces};

/// The opened parts that every kind of node has.
pub(super) struct OpenHome {
    pub(super) config: Config,
    pub(super) genesis: Genesis,
    pub(super) store: Store,
    /// The identity of the key that signs the chain.
    pub(super) signer: Signer,
    pub(super) world: World,
    pub(super) engine: Engine,
    pub(super) snapshots: Option<SnapshotPlan>,
    pub(super) publisher: Arc<Publisher>,
}

/// The kind of node that settings and store call for.
pub(super) enum Role {
    Member(Member),
    Follower(Follower),
}

/// The parts of a cluster member, which may be the only one.
pub(super) struct Member {
    pub(super) keys: Vec<Box<dyn Key>>,
    pub(super) da: Option<da::Client>,
    pub(super) accounts: accounts::Metrics,
    /// The last block of the sequencer whose chain this home has taken over.
    pub(super) begins_after: Option<(Height, Hash)>,
}

/// The parts of a full node, a light node, or a restored sequencer that catches up.
pub(super) struct Follower {
    pub(super) da: Option<da::Client>,
    pub(super) archive: Option<ReadArchive>,
}

impl Follower {
    /// Returns the node's mode in its log and status.
    pub(super) fn mode(config: &Config) -> &'static str {
        if config.node.aggregator { "catch-up" } else { config.node.mode() }
    }
}

/// Opens the home.
///
/// # Errors
///
/// Returns an error if a file is damaged, or if settings, files and store contradict each other.
pub(super) async fn open(start: Start, mode: &Mode) -> Result<(OpenHome, Newcomer, Role), ExitError> {
    let Start { mut config, genesis, mut keys } = start;
    let accounts = accounts::Metrics::default();
    let mut da = start::clients(&config)?;
    let store = open_store(&config, &genesis, mode)?;
    let mut newcomer = Newcomer::Settled;
    let (role, signer) = if config.node.aggregator && !catch_up::is_due(&config, &store)? {
        if mode.is_real()
            && let Some(client) = &da
        {
            blob_limit::apply(&mut config, client.layer().as_ref()).await;
            da = Some(posting_client(&config, accounts.clone())?);
        }
        let begins_after = check_store(&store, &config).await?;
        store.begin_roster(crate::config::cluster::first_roster(&config.settings)?)?;
        if mode.is_real() {
            failpoints::pass("node.store_opened");
            newcomer = Newcomer::member(&config, &genesis, &store)?;
            newcomer.compare().await?;
        }
        let signer = signing::register(&config, &store, &mut keys).await?;
        (Role::Member(Member { keys, da, accounts, begins_after }), signer)
    } else {
        if da.is_some() {
            let role =
                if config.node.aggregator { namespaces::Role::Sequencer } else { namespaces::Role::FullNode };
            namespaces::check(&store, role, namespaces::configured(&config.settings)).await?;
        }
        let identity = store.identity();
        info!(chain = %identity.chain_id, storage = %identity.storage, boot = identity.boot,
            tip = store.reader().tip().height.0, mode = Follower::mode(&config), "opened the store to follow the chain");
        if mode.is_real() {
            failpoints::pass("node.store_opened");
            takeover::network::check(&config, &genesis, store.reader().da_network()?).await?;
            newcomer = Newcomer::follower(&config, &genesis, &store)?;
            newcomer.compare().await?;
        }
        crate::amendments::adopt(&config.files, &store)?;
        let archive = archive::reading(&config, &store, mode).await?;
        if mode.is_real() {
            super::last_moved::ask_peers(&config, &genesis, &store).await?;
        }
        (Role::Follower(Follower { da, archive }), followed_signer(&store, &genesis))
    };
    let world = World::bounded(
        Arc::new(SystemClock(failpoints::clock_offset())),
        seed(),
        config.node.max_clock_drift,
    );
    let engine = if opens_engine(&config, mode) {
        Engine::open(&config, &genesis, &store, &world)?
    } else {
        Engine::default()
    };
    let snapshots = if has_snapshots(&config, &store, &role)? {
        Some(snapshots::plan(&config, &genesis, &store, &signer, matches!(role, Role::Member(_)))?)
    } else {
        None
    };
    let rules = cluster_settings::of(&config, engine.app.as_ref()).rules;
    let snapshot_files = snapshots.as_ref().map(|plan| plan.snapshots.clone());
    let publisher = Publisher::open(&config, &genesis, rules, &store, snapshot_files)?;
    read_network_files(&config, &role, mode)?;
    Ok((OpenHome { config, genesis, store, signer, world, engine, snapshots, publisher }, newcomer, role))
}

/// Returns a DA client that pays from the member's own account, if it has one.
fn posting_client(config: &Config, accounts: accounts::Metrics) -> Result<da::Client, ExitError> {
    da::Client::new(&config.settings, || {
        let client = Celestia::counted(celestia_config(config)?, accounts).map_err(ExitError::config)?;
        da_account::attach(client, config.files.root(), &config.settings)
    })
}

fn open_store(config: &Config, genesis: &Genesis, mode: &Mode) -> Result<Store, ExitError> {
    let options = open_options(&config.files, genesis);
    let is_new = assumed::creates_store(config);
    let wrong_roots = config.settings.wrong_roots()?;
    let store = match mode {
        Mode::Real if is_new => Store::create(options, Uuid::new_v4())?,
        Mode::Real => Store::open(options)?,
        Mode::Rehearsal if is_new => Store::create_in_memory(&Disk::new(), options, Uuid::new_v4())?,
        Mode::Rehearsal => Store::rehearse_open(options)?,
        Mode::RehearsedRestore(store) => store.clone(),
    };
    Ok(store.with_wrong_roots(wrong_roots))
}

/// Returns whether the node executes blocks. Witnesses and light nodes do not.
pub(super) fn has_engine(config: &Config) -> bool {
    !config.raft.witness && !config.node.light
}

fn opens_engine(config: &Config, mode: &Mode) -> bool {
    let may_open = |app: &dyn app::App| match mode {
        Mode::Real => true,
        Mode::Rehearsal => app.opens_without_effects(),
        // A backup lacks the secrets of an external engine.
        Mode::RehearsedRestore(_) => app.opens_without_effects() && app.keeps_state_in_store(),
    };
    has_engine(config) && app::find(&config.settings.value(table::ENGINE_KIND)).is_none_or(may_open)
}

fn has_snapshots(config: &Config, store: &Store, role: &Role) -> Result<bool, ExitError> {
    // A backup's queue is checked against every later block.
    if matches!(role, Role::Follower(_))
        && config.node.aggregator
        && store.restore_point()?.height > Height(0)
    {
        return Ok(false);
    }
    Ok(has_engine(config) && app::keeps_state_in_store(&config.settings.value(table::ENGINE_KIND)))
}

/// Refuses damaged files of the two transports, which create missing ones when they begin to listen.
fn read_network_files(config: &Config, role: &Role, mode: &Mode) -> Result<(), ExitError> {
    let path = config.files.node_key();
    if !config.p2p.listen_address.is_empty() && path.exists() {
        if matches!(mode, Mode::RehearsedRestore(_)) {
            // The file gets its owner and mode from the restore.
            let bytes = read_public(&path, keys::LIMIT).map_err(ExitError::config)?;
            p2p::node_key::decode(&bytes).map_err(|reason| keys::KeysError::NodeKey { path, reason })?;
        } else {
            keys::node_key(&config.files).map_err(ExitError::config)?;
        }
    }
    if matches!(role, Role::Member(_)) && config.raft.cluster.is_some() {
        FileBootStore::new(config.files.lives()).load().map_err(ListenError::Lives)?;
    }
    Ok(())
}

/// Gives a store's refusal to follow a chain its exit code.
pub(super) fn cannot_follow(error: FollowError) -> ExitError {
    match error {
        FollowError::HasLog | FollowError::HeadersOnly | FollowError::WholeBlocks => ExitError::config(error),
        FollowError::Store(error) => ExitError::from(error),
    }
}

/// Checks that this node may produce blocks on the store. If `baton import` took the chain over from ev-node,
/// returns the last imported block.
async fn check_store(store: &Store, config: &Config) -> Result<Option<(Height, Hash)>, ExitError> {
    check_queue(store, config.max_block_bytes)?;
    if !config.raft.witness {
        namespaces::check(store, namespaces::Role::Sequencer, namespaces::configured(&config.settings))
            .await?;
    }
    let (identity, reader) = (store.identity(), store.reader());
    info!(chain = %identity.chain_id, storage = %identity.storage, boot = identity.boot,
        tip = reader.tip().height.0, "opened the store");
    let begins = import::begins_at(&config.files, &reader, config.da.forced_namespace.is_some())?;
    start::check_produces(store)?;
    start::check_first(config, reader.membership().membership().voter_ids().next().is_some())?;
    Ok(begins.map(|finished| (finished.height, finished.hash)))
}

/// Refuses to start a single sequencer if a queued transaction no longer fits into a block, so that the operator can
/// still have it mined. A cluster needs its member, and the leader's limit decides there.
fn check_queue(store: &Store, max_block_bytes: usize) -> Result<(), ExitError> {
    if store.reader().has_other_members() {
        return Ok(());
    }
    let room = max_block_bytes.saturating_sub(TX_FRAME);
    let largest = store.queue().load()?.into_iter().map(|(_, tx)| tx.0.len()).max().unwrap_or(0);
    if largest > room {
        Err(ExitError::config(format!(
            "the queue has an accepted transaction of {largest} bytes, but block.max_bytes {max_block_bytes} allows only \
             {room}: set block.max_bytes to at least {} until a block includes it",
            largest + TX_FRAME
        )))
    } else {
        Ok(())
    }
}

/// Returns the identity of the chain's signer. The public key comes from the headers, so it is empty until
/// the store has a header.
fn followed_signer(store: &Store, genesis: &Genesis) -> Signer {
    let known = store.reader().follow().map(|follow| follow.signer);
    known
        .filter(|signer| !signer.pub_key.is_empty())
        .unwrap_or_else(|| Signer { address: genesis.proposer_address.clone(), ..Signer::default() })
}

/// Returns the random seed for this run.
#[allow(clippy::disallowed_methods)] // The only place that reads entropy.
fn seed() -> u64 {
    rand::random()
}

#[cfg(test)]
mod tests {
    use baton_messages::types::Tx;
    use baton_storage::memory::options;
    use bytes::Bytes;

    use super::*;

    #[tokio::test]
    async fn startup_fails_while_a_queued_transaction_fits_no_block() {
        let store =
            Store::create_in_memory(&Disk::new(), options("chain"), uuid::Uuid::from_u128(1)).unwrap();
        assert!(check_queue(&store, 0).is_ok(), "nothing waits");
        store.queue().append(vec![Tx(Bytes::from(vec![7; 1000]))], Height(0)).await.unwrap();
        assert!(check_queue(&store, 1000 + TX_FRAME).is_ok());
        let refused = check_queue(&store, 999 + TX_FRAME).unwrap_err();
        assert!(refused.to_string().contains("1016"), "{refused}");
        assert_eq!(refused.code, baton_base::exit::ExitCode::Config);
    }
}
