//! The member's Celestia account in a backup and in a restore.

use std::path::{Path, PathBuf};

use baton_base::exit::ExitError;
use baton_base::logging::note;
use baton_ports::signer::files;
use baton_runtime::backup::DA_ACCOUNT;
use baton_runtime::config::{Settings, table};
use baton_runtime::da_account;
use baton_runtime::keys::layout;

/// Describes the part of the account that a sequencer's backup lacks.
pub(super) fn omission(backup: &Path, settings: &Settings) -> Option<String> {
    if !settings.value(table::DA_TX_SIGNER_ENABLED) {
        return None;
    }
    Some(match da_account::address(&backup.join(DA_ACCOUNT)) {
        Ok(address) => format!("not included: the passphrase of the Celestia account {address}"),
        Err(_) => "not included: the Celestia account. Keep its file, or fund a new account after a restore"
            .to_owned(),
    })
}

/// Gives the home at `root` its account, and never replaces one.
///
/// The account beside the keys of `signer_from` precedes the backup's, because it has their passphrase.
pub(super) fn restore(
    root: &Path,
    settings: &Settings,
    signer_from: Option<&Path>,
    in_backup: Option<PathBuf>,
) -> Result<(), ExitError> {
    let target = da_account::file(root, settings);
    if target.exists() {
        return Ok(());
    }
    // `signer_from` is a home, or its directory `config`.
    let home =
        signer_from.map(|from| if from.ends_with("config") { from.join("..") } else { from.to_owned() });
    let beside_keys = home.map(|home| da_account::file(&home, settings));
    if let Some(source) = beside_keys.filter(|path| path.exists()).or(in_backup) {
        layout::write(&target, &files::read_public(&source, layout::MAX_BYTES).map_err(ExitError::config)?)?;
        note(&format!("restored the Celestia account {}", da_account::address(&target)?));
    } else if settings.value(table::DA_TX_SIGNER_ENABLED) && settings.value(table::NODE_AGGREGATOR) {
        note(&format!(
            "warning: the node needs a Celestia account: copy one to {}, or run `baton da account create` and fund it",
            target.display()
        ));
    }
    Ok(())
}
