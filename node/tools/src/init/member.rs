//! The parts of `baton init` that set up a home for an existing chain. The home is for a cluster member
//! (`--member`), a full node, or a restored sequencer, which replaces a sequencer whose store was lost.
//!
//! These functions copy the chain's files, and prevent the new home from starting a second chain.

use std::path::Path;

use baton_actors::signing::signer::guard::{Guard, Refusal};
use baton_base::exit::ExitError;
use baton_base::genesis;
use baton_base::home::Home;
use baton_base::logging::note;
use baton_messages::genesis::Genesis;
use baton_messages::types::{Hash, Height};
use baton_ports::signer::FileGuard;
use baton_ports::signer::files::{self, Overwrite};
use baton_ports::signer::slot::ChainId;
use baton_runtime::config::Config;
use baton_runtime::import::record::Record;
use baton_runtime::init::args::InitArgs;
use baton_runtime::keys;
use baton_runtime::keys::Keyring;
use baton_runtime::place::put_file;

use crate::init::adopt::Adopted;

/// Maximum size of a guard file, in bytes.
const LIMIT: u64 = 64 << 10;

/// Checks that the arguments and settings fit the kind of node, before any file is created.
pub(super) fn check(config: &Config, args: &InitArgs, adopted: Option<&Adopted>) -> Result<(), ExitError> {
    let files = &config.files;
    let has_genesis = adopted.is_some() || args.genesis.is_some() || files.genesis().exists();
    if config.raft.witness && !args.member {
        return Err(ExitError::usage("a witness must join a cluster: add --member"));
    }
    if config.raft.witness && args.signer_from.is_some() {
        return Err(ExitError::usage("a witness has no key: remove --signer-from"));
    }
    if !args.member && config.node.catch_up.is_none() {
        crate::import::refuse_init(files)?;
    }
    if !config.node.aggregator {
        return check_follows(config, args, has_genesis);
    }
    if !args.member {
        return refuse_used_key(config, args);
    }
    if !has_genesis {
        return Err(ExitError::usage(format!(
            "a member needs the chain's genesis: set --join to a running member or --genesis to a member's \
             config/genesis.json, or copy that file to {}",
            files.genesis().display()
        )));
    }
    let has_key = args.signer_from.is_some() || keys::has_key(files) || keys::is_external(&config.settings);
    if !config.raft.witness && !has_key {
        return Err(ExitError::usage(format!(
            "the members of a cluster share one sequencer key: set --signer-from to another member's config directory, \
             give its --signer.* flags, or copy its signer.json to {}; never copy its guard",
            files.signer().display()
        )));
    }
    if !config.raft.witness && config.da.namespace.is_empty() {
        return Err(ExitError::config(
            "da.namespace is not set: use the other members' value (`baton config show` there prints it)",
        ));
    }
    Ok(())
}

/// Refuses to start a new chain with a key that may already have signed blocks. The key would sign those
/// heights again (P2, hazard A12).
///
/// An existing key is known to be unused if its guard records no block, or if an interrupted init created it
/// in this home. Otherwise the operator must pass `--new-chain`.
fn refuse_used_key(config: &Config, args: &InitArgs) -> Result<(), ExitError> {
    let files = &config.files;
    let origin = super::key::origin(config, args)?;
    let genesis = args.genesis.clone().or_else(|| files.genesis().exists().then(|| files.genesis()));
    // An external key always exists before its chain, so only a genesis or an earlier home indicates use.
    let may_be_used = keys::has_key(&origin) || (keys::is_external(&config.settings) && genesis.is_some());
    if config.node.catch_up.is_some() || !may_be_used {
        return Ok(());
    }
    let (ring, signer) = (Keyring::of(&origin, &config.settings)?, origin.signer());
    let (key, address) = (&ring.entries()[0], ring.entries()[0].address());
    let genesis = genesis.map(|path| genesis::load(&path)).transpose()?;
    // A genesis with another proposer is refused later, with a more specific error.
    if genesis.as_ref().is_some_and(|genesis| ring.check_proposer(genesis).is_err()) {
        return Ok(());
    }
    let guard = genesis.as_ref().map(|genesis| guard_of(&signer, genesis)).transpose()?.flatten();
    let signed = guard.as_ref().and_then(Guard::guarded).map(|(height, _)| height);
    let record = match &args.signer_from {
        Some(directory) => Record::read_beside(directory)?,
        None => Record::read(files)?,
    };
    let is_this = |record: &Record| {
        genesis.as_ref().is_some_and(|genesis| record.genesis == genesis.hash().to_string())
    };
    let taken_over =
        record.filter(is_this).and_then(|record| record.finished).map(|finished| finished.height);
    let remedy = "add --node.catchup_timeout 2m to restore the sequencer, or --member to join its cluster";
    if let Some(height) = signed.max(taken_over) {
        return Err(ExitError::usage(format!(
            "{key} has signed block {height} of this chain, and a new home would start a second chain: {remedy}"
        )));
    }
    let made_here = || {
        let made = std::fs::read_to_string(files.beginning_mark()).unwrap_or_default();
        args.signer_from.is_none() && made.trim() == address.to_string()
    };
    if guard.is_some() || args.new_chain || made_here() {
        return Ok(());
    }
    Err(ExitError::usage(format!(
        "{key} already existed, so its chain may have blocks, and a new home would start a second chain: \
         {remedy}; if the chain has no block yet, add --new-chain"
    )))
}

/// Refuses a reused home whose guard belongs to another chain, because its node could never sign.
pub(super) fn refuse_foreign_guard(files: &Home, genesis: &Genesis) -> Result<(), ExitError> {
    let guard = keys::show_guard(files)?;
    if guard.genesis.is_none_or(|guarded| guarded == genesis.hash().to_string()) {
        return Ok(());
    }
    let remedy =
        if guard.hash.is_none() { "it records no block, so remove it" } else { "choose another --home" };
    Err(ExitError::config(format!(
        "the double-sign guard {} belongs to another chain: {remedy}",
        guard.path.display()
    )))
}

/// Reads the double-sign guard next to a key file. Returns `None` if the guard is missing or belongs to
/// another chain.
fn guard_of(signer: &Path, genesis: &Genesis) -> Result<Option<Guard>, ExitError> {
    guard_at(&signer.with_file_name("guard"), genesis)
}

/// Reads the double-sign guard at `path`. Returns `None` if the guard is missing or belongs to another chain.
fn guard_at(path: &Path, genesis: &Genesis) -> Result<Option<Guard>, ExitError> {
    let chain = ChainId { name: genesis.chain_id.clone(), genesis: genesis.hash() };
    match Guard::open(&FileGuard::peek(path).map_err(ExitError::retry_later)?, &chain) {
        Ok(guard) => Ok(guard),
        Err(Refusal::OtherChain { .. }) => Ok(None),
        Err(error) => Err(ExitError::config(format!("{}: {error}", path.display()))),
    }
}

/// Checks the arguments and settings of a full or light node.
fn check_follows(config: &Config, args: &InitArgs, has_genesis: bool) -> Result<(), ExitError> {
    if args.member || args.signer_from.is_some() {
        return Err(ExitError::usage(
            "node.aggregator is false, and a full node has no key and is not a cluster member: remove --member and \
             --signer-from",
        ));
    }
    if !has_genesis {
        return Err(ExitError::usage(format!(
            "a full node needs the chain's genesis: set --p2p.peers to one of its nodes or --genesis to such a node's \
             config/genesis.json, or copy that file to {}",
            config.files.genesis().display()
        )));
    }
    let only_peers = config.da.address.is_empty() && config.node.asks_peers;
    if config.da.namespace.is_empty() && !only_peers {
        return Err(ExitError::config(
            "da.namespace is not set: use the chain's value (`baton config show` on one of its nodes prints it); to follow \
             peers only, set p2p.peers instead, without da.address",
        ));
    }
    Ok(())
}

/// Copies the genesis and the key into the home.
///
/// A member gets no copy of the guard. With another member's guard, it could sign conflicting headers
/// (hazards A11, A15).
///
/// A restored sequencer does get the guard. This node replaces a lost machine, and that machine's guard is
/// the best record of what the key has signed.
pub(super) fn copy_chain_files(config: &Config, args: &InitArgs) -> Result<(), ExitError> {
    let files = &config.files;
    if let Some(from) = &args.genesis {
        // Validate the genesis before copying it.
        genesis::load(from)?;
        let bytes = files::read_public(from, 1 << 20).map_err(keys::KeysError::from)?;
        put_file(&files.genesis(), &bytes, from)?;
    }
    if let Some(directory) = &args.signer_from {
        crate::import::bring_record(directory, files)?;
        let origin = super::key::origin(config, args)?;
        keys::copy_keys(&origin, files, &config.settings)?;
        let from = Some(origin.signer()).filter(|file| file.exists());
        let from = from.unwrap_or_else(|| origin.signer_directory().join(keys::layout::PUBLIC_FILE));
        if !args.member {
            return copy_guard(&from, files);
        }
        note(&format!(
            "copied the key {}, but not its double-sign guard {}: this member gets its own",
            from.display(),
            from.with_file_name("guard").display()
        ));
    }
    Ok(())
}

/// Copies the guard along with the key, if the guard belongs to this chain.
fn copy_guard(signer: &Path, files: &Home) -> Result<(), ExitError> {
    let from = signer.display();
    let genesis = files.genesis().exists().then(|| genesis::load(&files.genesis())).transpose()?;
    let guard = genesis.as_ref().map(|genesis| guard_of(signer, genesis)).transpose()?.flatten();
    let Some((genesis, guard)) = genesis.zip(guard) else {
        note(&format!(
            "copied the key {from}; it has no double-sign guard for this chain, so it gets a new one"
        ));
        return Ok(());
    };
    let path = signer.with_file_name("guard");
    let bytes = files::read_public(&path, LIMIT).map_err(keys::KeysError::from)?;
    let here = files.guard();
    if !here.exists() || std::fs::read(&here).is_ok_and(|there| there == bytes) {
        put_file(&here, &bytes, &path)?;
        note(&format!("copied the key {from} and its double-sign guard"));
        return Ok(());
    }
    // Both homes have a guard. The guard with the greater height must be used, because only that guard
    // records the latest signatures (P2).
    let (shown, other) = (here.display(), path.display());
    let Some(own) = guard_at(&here, &genesis)? else {
        return Err(ExitError::config(format!(
            "the double-sign guard {shown} belongs to another chain: choose another --home"
        )));
    };
    let (own, there) = (own.guarded(), guard.guarded());
    let height = |guarded: Option<(Height, Hash)>| guarded.map_or(0, |(height, _)| height.0);
    if height(own) == height(there) && own != there {
        return Err(ExitError::integrity(format!(
            "the double-sign guards {shown} and {other} have different headers of block {}: the key signed two chains; stop \
             every node with this key and find out which chain is right",
            height(own)
        )));
    }
    if height(own) < height(there) {
        return Err(ExitError::config(format!(
            "the double-sign guard {other} is at block {}, but {shown} only at block {}: move {shown} away, never the other",
            height(there),
            height(own)
        )));
    }
    note(&format!(
        "copied the key {from}, but kept the double-sign guard {shown}: it is at block {}, {other} at block {}",
        height(own),
        height(there)
    ));
    Ok(())
}

/// Writes or removes the marker files that prevent this home from forming a cluster alone or starting a new
/// chain.
pub(super) fn mark_kind(config: &Config, args: &InitArgs) -> Result<(), ExitError> {
    let files = &config.files;
    if args.member {
        let text = "Created with `baton init --member`: this node never forms a cluster alone.";
        mark(&files.member_mark(), text)?;
        return unmark(&files.restored_mark());
    }
    if config.node.aggregator && config.node.catch_up.is_some() {
        let text = "Created with node.catchup_timeout: this node never starts a new chain.";
        mark(&files.restored_mark(), text)
    } else {
        unmark(&files.restored_mark())
    }
}

pub(crate) fn mark(path: &Path, text: &str) -> Result<(), ExitError> {
    files::write_private(path, format!("{text}\n").as_bytes(), Overwrite::Replace)
        .map_err(keys::KeysError::from)?;
    Ok(())
}

pub(super) fn unmark(path: &Path) -> Result<(), ExitError> {
    match std::fs::remove_file(path) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            Err(ExitError::retry_later(format!("{}: {error}", path.display())))
        }
        _ => Ok(()),
    }
}
