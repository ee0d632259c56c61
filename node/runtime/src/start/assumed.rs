//! Completes a full node that is set up like ev-node's: a bare `init`, a copied genesis, and flags at every start.

use baton_base::exit::ExitError;
use baton_base::genesis;
use baton_messages::genesis::Genesis;
use baton_storage::rocks::Rocks;
use tracing::warn;

use crate::config::Config;
use crate::place::republished;

/// Returns whether the next start creates the store. A sequencer's never does, because it could begin a second chain.
#[must_use]
pub(crate) fn creates_store(config: &Config) -> bool {
    !config.node.aggregator && config.files.bare_mark().exists() && !Rocks::exists(&config.files.store())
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
    let genesis = republished::in_force(file.clone(), &config.files.store(), &config.files, &config.settings);
    if file.da_start_height != genesis.da_start_height && republished::sets_first_read(&config.files) {
        warn!("da_start_height has changed: reading DA from the higher value");
        config.da.start_height = config.da.start_height.max(file.da_start_height.0);
    }
    if file != genesis {
        warn!(
            in_file = file.fields_unlike(&genesis).join(", "),
            in_store = genesis.fields_unlike(&file).join(", "),
            "the genesis file has changed: keeping the store's genesis"
        );
    }
    Ok(genesis)
}
