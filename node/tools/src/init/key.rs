//! The part of `baton init` that creates, finds and tests the sequencer's keys.

use std::path::Path;

use baton_actors::signing::signer::key_file::Kdf;
use baton_base::exit::ExitError;
use baton_base::genesis;
use baton_base::home::Home;
use baton_base::logging::note;
use baton_messages::types::Height;
use baton_runtime::config::{Config, signer};
use baton_runtime::init::args::InitArgs;
use baton_runtime::keys;
use baton_runtime::keys::{Entry, Keyring, layout};
use baton_runtime::profile::Role;

use super::adopt::Adopted;
use super::{CHAIN_ID, member};

/// Returns the new home, with its keys at the place that they are taken from.
pub(super) fn origin(config: &Config, args: &InitArgs) -> Result<Home, ExitError> {
    let home = &config.files;
    args.signer_from.as_deref().map_or_else(|| Ok(home.clone()), |from| layout::with_keys_of(home, from))
}

/// Checks the passphrase and the external signer, so that wrong values are not written to a new configuration.
pub(super) fn check(config: &Config, args: &InitArgs, adopted: Option<&Adopted>) -> Result<(), ExitError> {
    if Role::of(config) != Role::Member {
        return Ok(());
    }
    let origin = origin(config, args)?;
    if !keys::is_external(&config.settings) {
        return match &config.passphrase_file {
            Some(file) => Ok(check_passphrase(file)?),
            None if keys::has_key(&origin) => Ok(()),
            None => Err(no_key()),
        };
    }
    let ring = Keyring::of(&origin, &config.settings)?;
    let path = args.genesis.clone().unwrap_or_else(|| config.files.genesis());
    let genesis = match adopted {
        Some(adopted) => Some(adopted.genesis().clone()),
        None => (args.genesis.is_some() || path.exists()).then(|| genesis::load(&path)).transpose()?,
    };
    let chain_id =
        genesis.as_ref().map_or(args.chain_id.as_deref().unwrap_or(CHAIN_ID), |known| &known.chain_id);
    match &genesis {
        Some(genesis) => ring.check(genesis)?,
        None => check_first(config, &ring.entries()[0], chain_id)?,
    }
    ring.external().try_for_each(|entry| keys::ring::probe_for(&*entry.open(None)?, chain_id).map(drop))
}

/// Checks that the first key of a new chain can sign from the first block on.
pub(super) fn check_first(config: &Config, entry: &Entry, chain_id: &str) -> Result<(), ExitError> {
    entry.check_data_key(&config.settings, chain_id)?;
    match entry.exceeded_limit(&config.settings, chain_id) {
        Some(limit) if signer::data_key_from(&config.settings) != Some(Height(1)) => Err(ExitError::config(
            format!("{entry} signs at most {limit} bytes, so a new chain needs signer.data_key_from 1"),
        )),
        Some(_) | None => Ok(()),
    }
}

fn test_external(ring: &Keyring) -> Result<(), ExitError> {
    ring.external().try_for_each(|entry| keys::probe(&*entry.open(None)?).map(drop))
}

/// Checks the passphrase file. A pipe is skipped, because its only read is needed for the key.
fn check_passphrase(file: &Path) -> Result<(), keys::KeysError> {
    let is_pipe = file == Path::new("-") || file.metadata().is_ok_and(|file| !file.is_file());
    if is_pipe { Ok(()) } else { keys::read_passphrase(file).map(drop) }
}

fn no_key() -> ExitError {
    ExitError::config(
        "signer.passphrase_file is not set: a node that produces blocks needs a key, encrypted with a passphrase; set \
         --signer.passphrase_file to a file with one, readable by its owner only",
    )
}

/// Returns the home's keys. Creates a key file if the home has neither a key nor an external signer.
pub(crate) fn provide_key(config: &Config, insecure_fast_kdf: bool) -> Result<Keyring, ExitError> {
    let (files, had_key) = (&config.files, keys::has_key(&config.files));
    let creates = !had_key && !keys::is_external(&config.settings);
    if creates {
        let passphrase = keys::read_passphrase(config.passphrase_file.as_deref().ok_or_else(no_key)?)?;
        keys::create(files, &passphrase, if insecure_fast_kdf { Kdf::INSECURE } else { Kdf::EVNODE })?;
    }
    let ring = Keyring::of(files, &config.settings)?;
    if let Some(file) = config.passphrase_file.as_deref().filter(|_| !creates && ring.needs_passphrase()) {
        // Detects a wrong passphrase now instead of at the first start.
        ring.open(Some(&keys::read_passphrase(file)?))?;
    }
    match test_external(&ring) {
        // A prepared home, such as a pod's, can be completed while its signer is down.
        Err(error) if had_key => note(&format!("warning: {error}")),
        tested => tested?,
    }
    if creates || !(had_key || files.genesis().exists()) {
        member::mark(&files.beginning_mark(), &ring.entries()[0].address().to_string())?;
    }
    ring.leftovers().iter().for_each(|leftover| note(&format!("warning: {leftover}")));
    Ok(ring)
}
