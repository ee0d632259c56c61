//! `baton keys retire`: removes a key that the node no longer needs.
//!
//! The node starts after a crash at any step, and repeating the command completes it.

use baton_actors::signing::signer::audit::Event;
use baton_base::exit::ExitError;
use baton_base::logging::{note, print};
use baton_messages::chain::Signer;
use baton_messages::control::Options;
use baton_messages::types::{Hash, Height};
use baton_runtime::config::signer;
use baton_runtime::keys::layout::{self, KEY_FILE, PublicRecord, SETTINGS_FILE};
use baton_runtime::keys::{Entry, Keyring, Source, record};
use baton_runtime::place::{NodeArgs, StoppedNode};
use baton_runtime::{app, this_thread};
use baton_storage::Store;
use baton_web::admin::client;
use baton_web::admin::keys::KeysStatus;
use baton_web::admin::protocol::{Answer, Command};

/// The reason why a key must stay.
#[derive(Debug, thiserror::Error)]
enum Need {
    #[error("it is the proposer: run `baton keys rotate` first, or let this node catch up")]
    Proposer,
    #[error("DA has not included its block {0} yet: run the node until it has")]
    Block(Height),
    #[error(
        "{0} needs it for the next block, or for blocks that DA has not included: see `baton keys status`"
    )]
    Member(String),
}

/// Removes a key from a running or stopped node's home.
///
/// # Errors
///
/// Returns an error if the key is unknown, the only one, or still needed, or if that cannot be determined.
pub fn retire(address: Hash, node: &NodeArgs) -> Result<(), ExitError> {
    let place = StoppedNode::to_write(node)?;
    let _lock = super::add::lock(&place.files)?;
    let (ring, directory) = (place.keyring()?, place.files.signer_directory());
    let added = layout::added_directory(&place.files, address);
    let is_recorded = PublicRecord::read(directory)?.is_some_and(|old| Hash::of(&old.public_key) == address);
    let has_file = layout::has_file_of(directory, address);
    if ring.get(address).is_none() && !is_recorded && !has_file && !added.exists() {
        return Err(ExitError::usage(format!("this home has no key {address}: see `baton keys list`")));
    }
    if ring.entries().iter().all(|entry| entry.address() == address) {
        return Err(ExitError::usage(format!(
            "{address} is this node's only key: add and rotate to another first"
        )));
    }
    if let Some(need) = need(&place, &ring, address)? {
        return Err(ExitError::usage(format!("key {address} was not retired, because {need}")));
    }
    record(&place.files, Event::KeyRetired { address })?;
    if ring.configured == Some(address) {
        let name = signer::key_name(&place.settings);
        PublicRecord { public_key: ring.entries()[0].public, name, retired: true }.write(directory)?;
    }
    if has_file {
        layout::remove(&place.files.signer())?;
    }
    // Without its settings, an unused key file would become the key again.
    [added.join(KEY_FILE), added.join(SETTINGS_FILE), added]
        .iter()
        .try_for_each(|path| layout::remove(path))?;
    note(
        "the key stays in memory until the node restarts; copies, backups and external keys are not deleted",
    );
    if place.files.guard().exists() {
        note(
            "a plan or chart hands out this key until you repeat `keys add` and `keys retire` on its directory",
        );
    }
    let is_other_file = |entry: &Entry| entry.source == Source::File && entry.address() != address;
    if ring.needs_passphrase() && !ring.entries().iter().any(is_other_file) {
        note("the node no longer needs a passphrase");
    }
    print(&format!("retired {address}\n"))
}

fn need(place: &StoppedNode, ring: &Keyring, address: Hash) -> Result<Option<Need>, ExitError> {
    let (files, runtime) = (&place.files, this_thread()?);
    match runtime.block_on(client::ask(
        files.root(),
        &files.admin_socket(),
        Command::Keys,
        Options::default(),
    )) {
        Ok(Answer::Keys(status)) => need_of_cluster(&status, address),
        Ok(answer) => {
            Err(ExitError::retry_later(format!("the node does not report its keys: {}", answer.words())))
        }
        // No node has run in the directory of a plan or chart. Its members keep their own copies.
        Err(client::Error::NotRunning { .. }) if !files.data().exists() && !files.guard().exists() => {
            Ok(None)
        }
        Err(client::Error::NotRunning { .. }) => {
            let store = place.open_store(&place.genesis()?)?;
            let need = need_of_store(place, ring, &store, address);
            store.close();
            need
        }
        Err(error @ client::Error::Forbidden { .. }) => Err(ExitError::usage(error)),
        Err(error) => Err(ExitError::retry_later(error)),
    }
}

/// Considers all members, because this one may not have executed the latest rotation.
fn need_of_cluster(status: &KeysStatus, address: Hash) -> Result<Option<Need>, ExitError> {
    if status.signing.proposer.0 == address.0 {
        return Ok(Some(Need::Proposer));
    }
    if status.members.iter().all(|member| member.keys.is_empty()) {
        return Err(ExitError::retry_later("no member reports its keys: see `baton keys status`"));
    }
    let mut members = status.members.iter();
    let needing =
        members.find(|member| member.keys.iter().any(|key| key.needed && key.address.0 == address.0));
    Ok(needing.map(|member| Need::Member(member.name.clone())))
}

fn need_of_store(
    place: &StoppedNode,
    ring: &Keyring,
    store: &Store,
    address: Hash,
) -> Result<Option<Need>, ExitError> {
    let (reader, runtime) = (store.reader(), this_thread()?);
    // The node still serves the key's headers, which include the public key.
    let signers = ring.entries().iter().map(|entry| Signer::ed25519(&entry.public));
    runtime.block_on(store.remember_signers(signers.collect()))?;
    if reader.tip_proposer()? == address.to_bytes() {
        return Ok(Some(Need::Proposer));
    }
    let tip = reader.tip().height;
    if tip < reader.initial_height() {
        return Ok(None);
    }
    for height in (reader.da_progress().included.next().0..=tip.0).rev().map(Height) {
        let Some(header) = reader.header(height)? else { break };
        if header.proposer_address == address.to_bytes() {
            return Ok(Some(Need::Block(height)));
        }
    }
    // Only the engine knows of a rotation in the last block.
    let mut engine = app::stopped_engine(&place.files, &place.settings, reader.genesis(), store)?.engine;
    if runtime.block_on(engine.position())?.height != tip {
        return Err(ExitError::retry_later(format!(
            "the engine is not at block {tip}, so the next proposer is unknown: retire the key while the node runs"
        )));
    }
    Ok((runtime.block_on(engine.next_proposer(tip))? == Some(address)).then_some(Need::Proposer))
}
