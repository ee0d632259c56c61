//! `baton import --finish`: takes over the chain at the old sequencer's last block. The node stops following
//! and becomes a single-voter cluster.
//!
//! The steps are, in order:
//!
//! 1. Write the import record.
//! 2. Set the guard, so that the key never signs lower heights.
//! 3. Convert the store, in one batch.
//! 4. Update the peer-to-peer key and the configuration.
//!
//! Every step is idempotent. To complete an interrupted takeover, run the command again with the same height.

use std::path::{Path, PathBuf};

use baton_actors::availability::da_network;
use baton_base::exit::ExitError;
use baton_base::genesis;
use baton_base::home::Home;
use baton_base::logging::{note, print};
use baton_messages::da::Namespace;
use baton_messages::genesis::Genesis;
use baton_messages::types::Height;
use baton_ports::signer::files::{self, Overwrite};
use baton_runtime::config::cluster::is_loopback;
use baton_runtime::config::template::template;
use baton_runtime::config::value::reachable;
use baton_runtime::config::{Config, Env, Flags, Settings, config_file, table};
use baton_runtime::da;
use baton_runtime::import::check_guard;
use baton_runtime::import::record::{Finished, Record, parse_hash_flag};
use baton_runtime::keys::{self, KeysError};
use baton_runtime::place::open_options;
use baton_runtime::run::takeover;
use baton_runtime::{app, this_thread};
use baton_storage::{Reader, Store};

use super::facts::{self, Old};
use super::judge::{Facts, Refusal, Seen, Waived, judge};
use super::old_members;
use super::proposers::Proposers;
use super::sources::highest_headers;
use crate::import::ImportArgs;

/// Takes over the chain at height `at`.
pub(super) fn run(root: &Path, at: u64, args: &ImportArgs) -> Result<(), ExitError> {
    let hash = parse_hash_flag(args.hash.as_deref())?;
    let (config, _) = Config::load(root, &args.node.flags, &Env::of_process())?;
    let files = &config.files;
    let genesis = genesis::load(&files.genesis())?;
    let mut record = match Record::read(files)? {
        Some(record) => record,
        // A restored sequencer is a sequencer that has lost its store and fetches the chain again. It has no
        // import record, so build one. With this command, an operator can then make that node stop waiting
        // and take over the chain.
        None if config.node.catch_up.is_some() => Record {
            from: root.to_owned(),
            chain_id: genesis.chain_id.clone(),
            genesis: genesis.hash().to_string(),
            old_rpc: String::new(),
            old_data: vec![],
            old_key: PathBuf::new(),
            finished: None,
        },
        None => {
            return Err(ExitError::config(format!(
                "{} was not created by `baton import --from`: there is nothing to finish",
                root.display()
            )));
        }
    };
    if let Some(address) = &args.old_rpc {
        record.old_rpc = reachable(address);
    }
    let store = Store::open(open_options(files, &genesis))?;
    let done = take_over(&config, &genesis, &store, &mut record, Height(at), hash, args);
    store.close();
    let finished = done?;
    produce_from_now_on(root, files, &record)?;
    print(&format!(
        "took over the chain at height {} with block {}: start the node with `baton start --home {}`. Never start the old \
         sequencer again\n",
        finished.height,
        finished.hash,
        root.display()
    ))
}

/// Maximum number of blocks that this node may have in its store without having found them on DA. Above this
/// number, the operator must confirm the takeover. Some lag is normal, because the old sequencer posts its
/// blocks a few seconds late.
const MAX_BLOCKS_AHEAD_OF_DA: u64 = 1_000;

/// Runs all checks and then takes over the chain, which cannot be undone. Also completes an interrupted
/// takeover.
fn take_over(
    config: &Config,
    genesis: &Genesis,
    store: &Store,
    record: &mut Record,
    height: Height,
    hash: Option<baton_messages::types::Hash>,
    args: &ImportArgs,
) -> Result<Finished, ExitError> {
    let (files, reader) = (&config.files, store.reader());
    if reader.follow().is_none() {
        return verify_earlier_takeover(record, &reader, height);
    }
    let tip = reader.tip();
    let proposers = Proposers::read(config, store, (tip.height, tip.hash))?;
    let members = if has_old_sequencer(record) { old_members::listed(&config.settings) } else { vec![] };
    let runtime = this_thread()?;
    let facts = runtime.block_on(async {
        let unknown_members = old_members::require_stopped(&members).await?;
        let on_da = scan_da(config, genesis, &reader, &proposers).await?;
        let mut others: Vec<_> = on_da.into_iter().map(|seen| ("DA", seen)).collect();
        others.extend(unknown_members);
        // The peers of an imported chain run ev-node, which answers no inquiry.
        if config.node.catch_up.is_some() {
            let elsewhere = highest_headers(config, genesis, &proposers).await;
            others.extend(elsewhere.into_iter().map(|(origin, header)| (origin, Seen::Highest(Some(header)))));
        }
        if let Some(why) = facts::hidden(record.old_data.iter().chain([&record.old_key])) {
            others.push(("the old home", Seen::Silent(why)));
        }
        let progress = reader.da_progress();
        if !config.da.address.is_empty() && tip.height.0 > progress.included.0.saturating_add(MAX_BLOCKS_AHEAD_OF_DA) {
            others.push(("DA", Seen::Silent(format!(
                "this node is at block {}, but found blocks only up to {} in DA's namespace {}: da.namespace may be wrong, or \
                 da.start_height too high",
                tip.height, progress.included, config.da.namespace
            ))));
        }
        let old = match record.old_rpc.as_str() {
            "" => Old::Unknown("a restored home does not know its address: set --old-rpc".to_owned()),
            address => facts::old_sequencer(address).await,
        };
        // The old home may have been copied from another machine. A loopback address in its configuration
        // then refers to the original machine, but the connection attempt went to the local machine. So a
        // refused connection does not prove that the old sequencer has stopped.
        let old = match old {
            Old::Stopped if record.old_data.is_empty() && is_loopback(&record.old_rpc) => Old::Unknown(format!(
                "nothing listens at {} on this machine, but the old sequencer may run on another one: set --old-rpc to its \
                 address",
                record.old_rpc
            )),
            old => old,
        };
        let answers = (old == Old::Answers).then(|| record.old_rpc.clone());
        if let Old::Unknown(why) = old {
            others.push(("the old sequencer", Seen::Silent(why)));
        }
        Ok::<_, ExitError>(Facts {
            height,
            hash,
            tip: (tip.height, tip.hash),
            in_use: facts::in_use(&record.old_data),
            answers,
            key: Some(record.old_key.clone()).filter(|path| path.exists()),
            others,
        })
    })?;
    let waived = Waived { key_stays: args.old_key_stays, silence: args.unreachable_ok };
    let notes = judge(&facts, waived).map_err(ExitError::config)?;
    if let Some(address) = proposers.missing_key() {
        return Err(ExitError::config(Refusal::MissingKey(hex::encode(address))));
    }
    if has_old_sequencer(record) && keys::is_external(&config.settings) && !args.old_key_stays {
        return Err(ExitError::config(Refusal::SharedKey));
    }
    notes.iter().for_each(|warning| note(&format!("warning: {warning}")));
    let finished = Finished { height: tip.height, hash: tip.hash };
    check_guard(files, genesis, &reader, finished)?;
    let mut forced = None;
    if config.node.catch_up.is_some() && config.da.forced_namespace.is_some() {
        let mut engine = app::engine(files, &config.settings, genesis, store)?;
        let filter = async |txs| Ok(engine.filter_txs(txs).await?);
        forced = runtime.block_on(takeover::forced_position(config, store, filter))?;
    }
    record.finished = Some(finished);
    record.write(files, Overwrite::Replace)?;
    let notes = runtime.block_on(takeover::take_over(config, store, finished, forced, ExitError::config))?;
    notes.iter().for_each(|text| note(text));
    Ok(finished)
}

/// Returns `false` for a restored sequencer, whose record names no old key.
fn has_old_sequencer(record: &Record) -> bool {
    !record.old_key.as_os_str().is_empty()
}

async fn scan_da(
    config: &Config,
    genesis: &Genesis,
    reader: &Reader,
    proposers: &Proposers,
) -> Result<Vec<Seen>, ExitError> {
    if config.da.address.is_empty() {
        return Ok(vec![Seen::Nobody("da.address is not set".to_owned())]);
    }
    let da = da::Client::of(config)?.layer();
    let mut seen = facts::seen_on_da(config, genesis, da.as_ref(), facts::cursor(reader)?, proposers).await;
    let checked = da_network::check(da.as_ref(), reader, Namespace::of(&config.da.namespace)).await;
    seen.extend(checked.err().map(|error| Seen::Silent(error.to_string())));
    Ok(seen)
}

/// Handles a store that an earlier run of this command has already converted. Checks that the earlier run
/// took over at the same block. That run either finished, or was interrupted after it converted the store.
fn verify_earlier_takeover(record: &Record, reader: &Reader, height: Height) -> Result<Finished, ExitError> {
    let Some(finished) = record.finished else {
        return Err(ExitError::config(
            "the import of this home is not finished, but its store follows no chain: it belongs to another home",
        ));
    };
    if finished.height != height {
        return Err(ExitError::config(format!(
            "this home already took over the chain, at height {}, not {height}",
            finished.height
        )));
    }
    if reader.hash(finished.height)? != Some(finished.hash) {
        return Err(ExitError::integrity(format!(
            "the chain was taken over at height {} with block {}, but this store has another block there",
            finished.height, finished.hash
        )));
    }
    Ok(finished)
}

/// Installs the old node's peer-to-peer key and enables production in the configuration. Called after the
/// store is converted.
fn produce_from_now_on(root: &Path, files: &Home, record: &Record) -> Result<(), ExitError> {
    let old = files.old_node_key();
    if old.exists() {
        let bytes = files::read_private(&old, 64 << 10).map_err(KeysError::from)?;
        files::write_private(&files.node_key(), &bytes, Overwrite::Replace).map_err(KeysError::from)?;
    }
    let path = config_file(root);
    let mut flags = Flags([("node.aggregator", "true".to_owned())].into());
    let mut settings = Settings::gather(Some(&path), &flags, &Env::default())?;
    // The old cluster's members must not count as this node's peers once it enables Raft.
    if has_old_sequencer(record) && !old_members::listed(&settings).is_empty() {
        flags.0.insert(table::RAFT_PEERS.name, String::new());
        settings = Settings::gather(Some(&path), &flags, &Env::default())?;
    }
    files::write_private(&path, template(&settings).as_bytes(), Overwrite::Replace)
        .map_err(KeysError::from)?;
    Ok(())
}
