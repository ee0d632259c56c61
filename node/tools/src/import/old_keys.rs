//! Verifies the old sequencer's key, which is a key file or a key in an external service.

use baton_base::exit::ExitError;
use baton_base::genesis;
use baton_base::logging::note;
use baton_runtime::config::{Config, table};
use baton_runtime::keys::{self, Keyring};

use super::proposers::can_rotate;
use super::{ImportArgs, OldHome, configure};

/// Makes a test signature with each key, and writes nothing. Returns the configuration, with
/// `signer.rotated_address` if the key is not that of the genesis.
pub(super) fn verify(mut config: Config, old: &OldHome, args: &ImportArgs) -> Result<Config, ExitError> {
    let mut ring = keyring(&config, old)?;
    if ring.check_proposer(&old.genesis).is_err() {
        let address = ring.entries()[0].address();
        if can_rotate(&config.settings) {
            note(&format!(
                "the key {address} is not the proposer of the genesis: assuming that the chain has rotated to it, which \
                 --finish verifies"
            ));
            let mut args = args.clone();
            args.node.flags.0.insert(table::SIGNER_ROTATED_ADDRESS.name, address.to_string());
            config = configure(config.files.root(), old, &args)?.0;
            ring = keyring(&config, old)?;
        } else if !keys::is_external(&config.settings) {
            genesis::check_proposer(&old.files.genesis(), &old.genesis, &old.files.signer(), address)?;
        }
    }
    ring.check(&old.genesis)?;
    for key in ring.open(ring.read_passphrase()?.as_ref())? {
        keys::probe(key.as_ref())?;
    }
    Ok(config)
}

fn keyring(config: &Config, old: &OldHome) -> Result<Keyring, ExitError> {
    // The old home may still have a key file from before its rotation to the service.
    if keys::is_external(&config.settings) {
        return Keyring::of(&config.files, &config.settings);
    }
    if !keys::has_key(&old.files) {
        return Err(ExitError::config(format!(
            "{} does not exist: the chain continues with the sequencer's key, so --from must be the sequencer's home. If \
             its key is in a KMS, repeat its signer flags",
            old.files.signer().display()
        )));
    }
    Keyring::of(&old.files, &config.settings)
}
