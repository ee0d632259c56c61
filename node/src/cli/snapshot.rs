//! `baton snapshot` creates, lists and restores snapshots of the engine's state.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use baton_actors::execution::engine::{Execution, Importer};
use baton_actors::support::planner::{self, History, Node, Offers, Role, Snapshot, Source};
use baton_actors::support::rules;
use baton_base::exit::ExitError;
use baton_base::logging::{note, print};
use baton_messages::chain::Header;
use baton_messages::engine::{EnginePosition, InitChain};
use baton_messages::genesis::Genesis;
use baton_messages::snapshot::{ImportError, Manifest, Offer};
use baton_messages::types::{Hash, Height, Timestamp};
use baton_runtime::app;
use baton_runtime::config::table;
use baton_runtime::place::{NodeArgs, StoppedNode};
use baton_storage::snapshots::{Directory, Folder, StoredSnapshot};
use baton_storage::{Base, Reader, Snapshots, Store};
use baton_web::admin::protocol::{Answer, Command};
use clap::{Args, Subcommand};
use futures::executor::block_on;
use tokio::time::sleep;

use crate::cli::members;
use crate::cli::remote::RemoteArgs;
use crate::cli::running::{RunningNodeArgs, ask, unexpected_reply};

/// Interval for polling a snapshot that is being written.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Arguments of `snapshot`.
#[derive(Clone, Debug, Args)]
pub(crate) struct SnapshotArgs {
    /// The subcommand.
    #[command(subcommand)]
    pub command: SnapshotCommand,
}

/// Subcommands of `snapshot`.
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum SnapshotCommand {
    /// Take a snapshot of a running node's engine state, and print its folder once it is complete.
    Create {
        /// Return as soon as the snapshot has begun.
        #[arg(long)]
        no_wait: bool,
        /// The node's home directory and settings.
        #[command(flatten)]
        node: Box<NodeArgs>,
        /// The control API of a running node.
        #[command(flatten)]
        remote: RemoteArgs,
    },
    /// List the snapshots of a node.
    List(Box<NodeArgs>),
    /// Restore a snapshot's state into the store of a stopped node. Blocks, log, vote, identity and double-sign guard
    /// are not changed.
    Restore {
        /// The folder of the snapshot, or a copy of it.
        #[arg(value_name = "DIR")]
        from: PathBuf,
        /// The node's home directory and settings.
        #[command(flatten)]
        node: Box<NodeArgs>,
    },
}

impl SnapshotCommand {
    /// Applies `change` to the subcommand's node arguments.
    #[must_use]
    pub(crate) fn map_node(mut self, change: &dyn Fn(NodeArgs) -> NodeArgs) -> Self {
        let (Self::Create { node, .. } | Self::List(node) | Self::Restore { node, .. }) = &mut self;
        **node = change((**node).clone());
        self
    }
}

/// Runs `baton snapshot list` or `baton snapshot restore`.
///
/// # Errors
///
/// Returns an error if files cannot be read or the snapshot is rejected.
pub(crate) fn run(command: &SnapshotCommand) -> Result<(), ExitError> {
    match command {
        SnapshotCommand::Create { .. } => Err(ExitError::usage("this command is for a running node")),
        SnapshotCommand::List(args) => {
            let place = StoppedNode::of(args)?;
            for (height, stored) in open(&place)?.list().map_err(ExitError::other)? {
                let description = match stored {
                    Ok(StoredSnapshot { manifest, is_complete }) => {
                        let state = if is_complete { "complete" } else { "waiting until its block is final" };
                        format!("{} bytes\troot {}\t{state}", manifest.bytes, manifest.root)
                    }
                    Err(error) => format!("unusable: {error}"),
                };
                print(&format!("{height}\t{description}\n"))?;
            }
            Ok(())
        }
        SnapshotCommand::Restore { from, node } => restore(from, node),
    }
}

fn open(place: &StoppedNode) -> Result<Snapshots, ExitError> {
    let files = Arc::new(Directory::new(place.files.snapshots(), 0));
    Snapshots::open(files, place.genesis()?.hash(), usize::MAX).map_err(ExitError::other)
}

/// Runs `baton snapshot create`.
///
/// # Errors
///
/// Returns an error if the node cannot take a snapshot now, or deletes the snapshot before it is complete.
pub(crate) async fn create(no_wait: bool, args: &NodeArgs, remote: RemoteArgs) -> Result<(), ExitError> {
    let mut running = RunningNodeArgs::at(args.home.clone(), remote);
    if let Some(member) = members::choose(&running).await? {
        note(&format!("taking the snapshot on {}", member.url));
        running = member.node;
    }
    let place = running.client()?.is_none().then(|| StoppedNode::of(args)).transpose()?;
    let height = match ask(&running, Command::TakeSnapshot).await? {
        Answer::SnapshotBegun { height } => Height(height),
        other => return Err(unexpected_reply(&other)),
    };
    let Some(place) = place else {
        return print(&format!("the node is writing the snapshot of block {height}\n"));
    };
    let path = place.files.snapshots().join(height.to_string());
    if no_wait {
        return print(&format!("{}\n", path.display()));
    }
    let snapshots = open(&place)?;
    let (mut written, mut polls) = (false, 0_u32);
    loop {
        let kept = snapshots.kept(height).map_err(ExitError::other)?;
        match kept {
            Some(kept) if kept.is_complete => return print(&format!("{}\n", path.display())),
            Some(_) if !std::mem::replace(&mut written, true) => {
                note(&format!(
                    "the snapshot of block {height} is written: waiting until that block is final"
                ));
            }
            None if written || (polls > 40 && !path.exists()) => {
                let message =
                    format!("the node removed the snapshot of block {height}: see its log for the reason");
                return Err(ExitError::other(message));
            }
            Some(_) | None => {}
        }
        polls = polls.saturating_add(1);
        sleep(POLL_INTERVAL).await;
    }
}

/// Runs `baton snapshot restore`.
fn restore(from: &Path, args: &NodeArgs) -> Result<(), ExitError> {
    let place = StoppedNode::to_write(args)?;
    let kind = place.settings.value(table::ENGINE_KIND);
    if !app::keeps_state_in_store(&kind) {
        let message = format!("engine.kind {kind} keeps its state outside the store: restore it there");
        return Err(ExitError::config(message));
    }
    if place.settings.value(table::NODE_ARCHIVE) {
        return Err(ExitError::config("a snapshot has no earlier states: unset node.archive to restore it"));
    }
    let genesis = place.genesis()?;
    let folder =
        Folder::open(from).map_err(|error| ExitError::config(format!("{}: {error}", from.display())))?;
    expect_committed(&genesis, folder.offer())
        .map_err(|reason| ExitError::config(format!("{}: {reason}", from.display())))?;
    if place.settings.wrong_roots()?.contains(folder.offer().manifest.height) {
        return Err(ExitError::config(
            "node.wrong_roots lists the snapshot's block, so its state is wrong: use another one",
        ));
    }
    let follows = !place.settings.value(table::NODE_AGGREGATOR);
    if follows && place.settings.value(table::NODE_LIGHT) {
        return Err(ExitError::config("a light node has no state to restore"));
    }
    if follows && !place.settings.value(table::DA_FORCED_INCLUSION_NAMESPACE).is_empty() {
        let message = "a full node that verifies forced inclusion needs every block: unset da.forced_inclusion_namespace";
        return Err(ExitError::config(message));
    }
    let trusted = place.settings.trusted_proposer()?;
    let store = place.open_store(&genesis)?;
    // A full node that has blocks of the configured key knows that key's successor, if there is one.
    let trusted = trusted.filter(|key| !follows || store.reader().signer_of(&key.0).is_none());
    let restored = expect_trusted(&store.reader(), trusted, &folder.offer().next.header).and_then(|()| {
        if follows || is_restoring(&place, &store)? {
            take_with_base(&place, &genesis, &store, &folder)
        } else {
            expect_way(&store.reader(), folder.offer().manifest.height)?;
            take(&place, &genesis, &store, &folder)
        }
    });
    let base = store.reader().expected_base();
    store.close();
    let position = restored?;
    if let Some(base) = base {
        note(&format!("p2p.peers, archive.url or DA must still have the blocks from {} on", base.height));
    }
    print(&format!(
        "the engine is at height {} with root {}; the next start continues from there\n",
        position.height, position.root
    ))
}

/// Returns whether the node is a restored sequencer, which follows the chain until it takes over.
fn is_restoring(place: &StoppedNode, store: &Store) -> Result<bool, ExitError> {
    let is_restoring = !place.settings.value(table::NODE_CATCHUP_TIMEOUT).is_zero()
        && store.cluster().is_none()
        && store.reader().last_log().is_none();
    if is_restoring && store.restore_point()?.height > Height(0) {
        return Err(ExitError::config(
            "a restored backup checks its queue against every later block: restore into an empty home instead",
        ));
    }
    Ok(is_restoring)
}

/// Checks that a member has the blocks after the snapshot, or still fetches them.
fn expect_way(reader: &Reader, height: Height) -> Result<(), ExitError> {
    let mut offers = Offers::stored_in(reader);
    for (first, last) in reader.gaps() {
        offers.add_blocks(Source::Members, first, last);
    }
    offers.snapshots.push(Snapshot::at(Source::Local, height));
    let node = Node {
        role: Role::Member,
        executed: height.previous(),
        goal: reader.tip().height,
        needs_from: None,
        min_gain: Some(1),
        history: History::Free,
        room: None,
    };
    planner::plan(&node, &offers).map(drop).map_err(|_| {
        ExitError::config(format!(
            "nothing was changed: this member has pruned the blocks after the snapshot; it needs one of block {} or later, \
             from `baton snapshot create` on another node",
            reader.pruned()
        ))
    })
}

/// Checks that the snapshot's header is in the stored chain or signed with the trusted key. By default, that is the key
/// of the last stored block.
fn expect_trusted(reader: &Reader, trusted: Option<Hash>, header: &Header) -> Result<(), ExitError> {
    let trusted = trusted.map_or_else(|| reader.tip_proposer(), |key| Ok(key.to_bytes()))?;
    if header.proposer_address == trusted || reader.hash(header.height)? == Some(header.hash()) {
        return Ok(());
    }
    Err(ExitError::config(format!(
        "the snapshot is signed by key {}, but this node trusts {}: if the proposer's key was rotated, get its address \
         from the chain's operator and set snapshot.trusted_proposer",
        hex::encode(&header.proposer_address),
        hex::encode(trusted)
    )))
}

/// Verifies that a signed header of this chain commits to the snapshot's state.
fn expect_committed(genesis: &Genesis, offer: &Offer) -> Result<(), String> {
    let Offer { manifest, next } = offer;
    if manifest.genesis != genesis.hash() {
        return Err("the snapshot belongs to another chain".to_owned());
    }
    rules::header_of_any_key(genesis, next, Timestamp(u64::MAX)).map_err(|wrong| wrong.to_string())?;
    if manifest.precedes(&next.header) {
        Ok(())
    } else {
        Err("the snapshot's header commits to another state".to_owned())
    }
}

/// Restores a snapshot on a full node.
///
/// Calls [`take`] to import the state, and also records the snapshot's block as the *base*. The stored chain
/// continues from the base. A full node needs a base because it never receives the blocks below the snapshot.
/// A member receives those blocks, so it needs no base.
fn take_with_base(
    place: &StoppedNode,
    genesis: &Genesis,
    store: &Store,
    folder: &Folder,
) -> Result<EnginePosition, ExitError> {
    let Manifest { height, hash, .. } = folder.offer().manifest;
    let writer = store.writer(Box::new(|_| {}));
    // Record the base before replacing the state. An interruption between the two steps is safe. The next
    // start then finds that the engine is not at the base's height, and discards the base.
    block_on(writer.expect_base(Base { height, hash }))?;
    let restored = take(place, genesis, store, folder);
    if restored.is_err() {
        let mut engine = app::engine(&place.files, &place.settings, genesis, store)?;
        let at = block_on(engine.position())?.height;
        block_on(writer.settle_base(at))?;
    }
    restored
}

fn take(
    place: &StoppedNode,
    genesis: &Genesis,
    store: &Store,
    folder: &Folder,
) -> Result<EnginePosition, ExitError> {
    let (manifest, reader) = (&folder.offer().manifest, store.reader());
    let differs = |what: &str| ExitError::config(format!("the chain in this store has another {what}"));
    if reader.hash(manifest.height)?.is_some_and(|hash| hash != manifest.hash) {
        return Err(differs("block at the snapshot's height"));
    }
    if reader.header(manifest.height.next())?.is_some_and(|next| !manifest.precedes(&next)) {
        return Err(differs("state after the snapshot's block"));
    }
    let mut engine = app::engine(&place.files, &place.settings, genesis, store)?;
    let engine = engine.as_mut();
    block_on(engine.init_chain(InitChain {
        time: genesis.start_time,
        initial_height: genesis.initial_height,
        chain_id: genesis.chain_id.clone(),
    }))?;
    let at = block_on(engine.position())?.height;
    if at >= manifest.height {
        let message = format!("the engine is already at height {at}: to go back, run `baton rollback` first");
        return Err(ExitError::config(message));
    }
    let position = block_on(import(engine, store, folder)).map_err(|error| match error {
        ImportError::Refused(_) | ImportError::OtherRules => ExitError::config(error),
        ImportError::Engine(error) => error.into(),
    })?;
    store.backend().sync()?;
    Ok(position)
}

async fn import(
    engine: &mut dyn Execution,
    store: &Store,
    folder: &Folder,
) -> Result<EnginePosition, ImportError> {
    let manifest = folder.offer().manifest.clone();
    let chunks = manifest.chunks.len();
    let mut importer = Importer::begin(engine, store.staging(), manifest).await?;
    for index in 0..chunks {
        let chunk =
            folder.chunk(index).map_err(|error| ImportError::Refused(format!("chunk {index}: {error}")))?;
        importer.take(engine, &chunk).await?;
    }
    loop {
        if let Some(position) = importer.finish(engine).await? {
            return Ok(position);
        }
    }
}

#[cfg(test)]
mod tests {
    use baton_storage::memory::{Disk, options};

    use super::*;

    #[test]
    fn only_the_trusted_key_vouches_for_a_snapshot() {
        let (first, later, mut options) = (Hash([1; 32]), Hash([2; 32]), options("chain"));
        options.genesis.proposer_address = first.to_bytes();
        let store =
            Store::create_in_memory(&Disk::new(), options, Default::default()).expect("an empty disk");
        let check = |trusted, key: Hash| {
            let header = Header { height: Height(9), proposer_address: key.to_bytes(), ..Header::default() };
            expect_trusted(&store.reader(), trusted, &header)
        };
        assert_eq!((check(None, first), check(Some(later), later)), (Ok(()), Ok(())));
        for refused in [check(None, later), check(Some(later), first)] {
            assert!(refused.is_err_and(|error| error.to_string().contains("snapshot.trusted_proposer")));
        }
    }
}
