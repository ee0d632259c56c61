//! Prepares a member's keys, guard and audit log for the signer actor.

use std::sync::Arc;

use baton_actors::signing::key_tracker::StoredKeys;
use baton_actors::signing::signer;
use baton_actors::signing::signer::audit::{FileAudit, RunAudit};
use baton_base::exit::ExitError;
use baton_messages::chain::Signer;
use baton_ports::key::Key;
use baton_ports::signer::FileGuard;
use baton_storage::Store;
use tracing::warn;

use super::resources::rotation;
use crate::config::Config;
use crate::config::signer::data_key_from;
use crate::keys::layout::HomeKeys;

/// Stores the public keys, and moves the key of the last block's proposer to the front. Returns the first key's
/// identity.
pub(super) async fn register(
    config: &Config,
    store: &Store,
    keys: &mut [Box<dyn Key>],
) -> Result<Signer, ExitError> {
    let reader = store.reader();
    let proposer = reader.tip_proposer()?;
    keys.sort_by_key(|key| Signer::ed25519(&key.public()).address != proposer);
    // A witness knows the proposer's address, but not its public key.
    let Some(first) = keys.first() else { return Ok(Signer { address: proposer, ..Signer::default() }) };
    if let Some((max_bytes, from)) = first.max_message_bytes().zip(data_key_from(&config.settings))
        && max_bytes < config.max_block_bytes
        && reader.tip().height >= reader.initial_height()
        && reader.da_progress().data.next().max(reader.initial_height()) < from
    {
        warn!(
            max_bytes,
            data_key_from = from.0,
            "the key cannot sign larger block data below signer.data_key_from: if DA submission stalls, lower that \
             setting on every member"
        );
    }
    store.remember_signers(keys.iter().map(|key| Signer::ed25519(&key.public())).collect()).await?;
    Ok(Signer::ed25519(&first.public()))
}

/// Returns the home, if it has several keys. An only key cannot be retired.
pub(super) fn stored_keys(config: &Config, parts: Option<&signer::Parts>) -> Option<Arc<dyn StoredKeys>> {
    parts.filter(|parts| !parts.other_keys.is_empty())?;
    Some(Arc::new(HomeKeys(config.files.clone())))
}

/// Opens the guard and the audit log. Returns `None` for a node without keys.
pub(super) fn parts(
    config: &Config,
    keys: Vec<Box<dyn Key>>,
    now: baton_ports::journal::Now,
    metrics: signer::Metrics,
) -> Result<Option<signer::Parts>, ExitError> {
    let mut keys = keys.into_iter();
    let Some(key) = keys.next() else { return Ok(None) };
    let guard = FileGuard::open(&config.files.guard()).map_err(ExitError::retry_later)?;
    let audit =
        FileAudit::open_rotating(&config.files.audit(), rotation(config)).map_err(ExitError::retry_later)?;
    let audit = RunAudit::open(audit, config.audit.empty_blocks_per_line).map_err(ExitError::retry_later)?;
    let (guard, audit) = (Box::new(guard), Box::new(audit));
    Ok(Some(signer::Parts { key, other_keys: keys.collect(), guard, audit, now, metrics }))
}
