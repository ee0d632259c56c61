//! Completes a full node that is set up like ev-node's: a bare `init`, a copied genesis, and flags at every start.

use std::path::Path;

use baton_messages::genesis::Genesis;
use baton_storage::Store;
use baton_storage::rocks::Rocks;
use tracing::warn;

use crate::config::{Config, Env, Flags, table};
use crate::exit::ExitError;
use crate::genesis;

/// Returns whether the next start creates the store. A sequencer's never does, because it could begin a second chain.
#[must_use]
pub fn creates_store(config: &Config) -> bool {
    !config.node.aggregator && config.files.bare_mark().exists() && !Rocks::exists(&config.files.store())
}

/// Chooses the engine of a bare home that names none. ev-node has one program per engine, and so no such setting.
pub(super) fn with_engine(config: Config, root: &Path, flags: &Flags) -> Result<Config, ExitError> {
    if !config.files.bare_mark().exists() || config.settings.setting(table::ENGINE_KIND).is_set() {
        return Ok(config);
    }
    let (kind, reason) = if config.settings.non_empty(table::EVM_JWT_SECRET_FILE).is_some() {
        ("engine-api", "evm.jwt_secret_file is set")
    } else if root.join("config/eth-genesis.json").exists() {
        ("evm", "config/eth-genesis.json exists")
    } else {
        return Ok(config);
    };
    warn!(kind, reason, "assuming engine.kind: set it in evnode.yaml, so that other commands use it too");
    let mut flags = flags.clone();
    flags.0.insert(table::ENGINE_KIND.name, kind.to_owned());
    Ok(Config::load(root, &flags, &Env::of_process())?.0)
}

/// Loads the genesis, and logs its repeated keys.
///
/// Scripts append `da_start_height` to set where a full node begins to read. An existing store keeps its own value,
/// which is part of its identity and places the epochs of forced inclusion. The new one then acts as `da.start_height`.
pub(super) fn load_genesis(config: &mut Config) -> Result<Genesis, ExitError> {
    let path = config.files.genesis();
    let (file, repeats) = (genesis::load(&path)?, genesis::repeats(&path));
    for repeat in &repeats {
        warn!("{repeat}");
    }
    if config.node.aggregator || (repeats.is_empty() && !config.files.bare_mark().exists()) {
        return Ok(file);
    }
    let Some(stored) = Store::peek_genesis(&config.files.store()) else { return Ok(file) };
    let moved = Genesis { da_start_height: file.da_start_height, ..stored.clone() };
    if file == stored || file != moved {
        return Ok(file);
    }
    warn!(
        in_file = file.da_start_height.0,
        in_store = stored.da_start_height.0,
        "da_start_height has changed: keeping the store's genesis, and reading DA from the higher value"
    );
    config.da.start_height = config.da.start_height.max(file.da_start_height.0);
    Ok(stored)
}
