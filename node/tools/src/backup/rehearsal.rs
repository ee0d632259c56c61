//! Rehearses a restore: builds the new home's settings and store, opens them as a start does, and looks for the keys.
//!
//! A rehearsal writes no file, opens no connection and decrypts no key.

use std::collections::BTreeSet;

use baton_actors::signing::signer::guard::Guard;
use baton_base::exit::{ExitCode, ExitError};
use baton_messages::types::Height;
use baton_runtime::config::{Env, Flags, Settings, table};
use baton_runtime::keys;
use baton_runtime::keys::layout;
use baton_runtime::place::open_options;
use baton_runtime::run::rehearsal::of_restore;
use baton_storage::{OpenOptions, Store};
use futures::executor::block_on;

use super::manifest::STORE;
use super::settings::configure;
use super::verify::Contents;

/// Checks that a restored home would start from the backup. Returns notes on the settings that it would lack.
pub(super) fn check_start(contents: &Contents) -> Result<Vec<String>, ExitError> {
    let (flags, notes) = placeholders(&contents.settings);
    // The backup has the same files as a home that was just restored.
    let root = std::path::absolute(contents.files.root()).map_err(ExitError::other)?;
    let refused = |error: ExitError| match error.code {
        ExitCode::Integrity => error,
        _ => ExitError::config(format!(
            "a restore needs flags that correct the backup's settings, or corrected files: {error}"
        )),
    };
    let (config, disabled) = configure(&root, flags, &Env::default(), contents).map_err(refused)?;
    let options = OpenOptions { path: root.join(STORE), ..open_options(&contents.files, &contents.genesis) };
    let signed = contents.guard.as_ref().and_then(Guard::guarded).map(|(_, hash)| hash);
    let store = block_on(Store::rehearse_restore(options, signed))?;
    of_restore(&config, store).map_err(refused)?;
    Ok([notes, disabled].concat())
}

/// Returns a placeholder and a note for each required setting that a backup withholds.
fn placeholders(settings: &Settings) -> (Flags, Vec<String>) {
    let mut flags = Flags::default();
    // A remote backup omits an address that may hold credentials.
    if !settings.setting(table::DA_ADDRESS).is_set() {
        flags.0.insert(table::DA_ADDRESS.name, "http://localhost".to_owned());
    }
    // No backup has a secret from the environment.
    if settings.non_empty(table::ARCHIVE_ACCESS_KEY_ID).is_some()
        && settings.non_empty(table::ARCHIVE_SECRET_ACCESS_KEY).is_none()
    {
        flags.0.insert(table::ARCHIVE_SECRET_ACCESS_KEY.name, "withheld".to_owned());
    }
    let notes = flags.0.keys().map(|name| format!("not included: {name}. Give it to the restore")).collect();
    (flags, notes)
}

/// Describes everything that a restored node needs beside the backup. Fails if a backup with private keys lacks one.
pub(super) fn omissions(contents: &Contents) -> Result<Vec<String>, ExitError> {
    let Contents { files, settings, .. } = contents;
    if !settings.value(table::NODE_AGGREGATOR) {
        return Ok(contents.external_state().into_iter().collect());
    }
    let has_key_file = layout::key_files(files, settings).iter().any(|file| file.exists());
    let secrets = match missing_keys(contents)?.join(" and ").as_str() {
        "" if has_key_file => "not included: the key's passphrase. Keep it in another place".to_owned(),
        "" => "not included: any private key, and the credentials for the external signer".to_owned(),
        missing if has_key_file || files.node_key().exists() => {
            return Err(ExitError::config(format!(
                "the backup cannot continue the chain, because its keys do not include {missing}: back up a member that \
                 has that key (`baton keys status`), or restore with --signer-from"
            )));
        }
        missing => format!(
            "not included: the sequencer's key {missing} and its passphrase. Keep its signer.json, or add --with-key"
        ),
    };
    let account = super::account::omission(files.root(), settings);
    Ok([secrets].into_iter().chain(account).chain(contents.external_state()).collect())
}

/// Returns the addresses that must sign the next block or an unsigned one, and whose keys the backup lacks.
fn missing_keys(contents: &Contents) -> Result<Vec<String>, ExitError> {
    let reader = contents.store.reader();
    let signed = keys::committed(&reader)?.last_signed;
    let first = signed.map_or(reader.initial_height(), |(height, _)| height.next());
    let mut needed = BTreeSet::from([contents.next_proposer()?]);
    for height in (first.0..=reader.tip().height.0).map(Height) {
        needed.extend(reader.header(height)?.map(|header| header.proposer_address));
    }
    let is_held = |address: &str| {
        keys::parse_address(address).is_ok_and(|address| layout::holds(&contents.files, address))
    };
    Ok(needed.iter().map(hex::encode).filter(|address| !is_held(address)).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_withheld_archive_secret_is_a_note() {
        let saved = [
            ("da.address", "http://localhost"),
            ("archive.url", "s3://bucket"),
            ("archive.endpoint", "http://localhost"),
            ("archive.access_key_id", "id"),
        ];
        let mut flags = Flags(saved.map(|(key, value)| (key, value.to_owned())).into());
        let settings = |flags: &Flags| Settings::gather(None, flags, &Env::default()).unwrap();
        assert!(baton_runtime::archive::open(&settings(&flags)).is_err());
        let (added, notes) = placeholders(&settings(&flags));
        assert_eq!(notes, ["not included: archive.secret_access_key. Give it to the restore"]);
        flags.0.extend(added.0);
        assert!(baton_runtime::archive::open(&settings(&flags)).is_ok());
        assert!(placeholders(&settings(&flags)).1.is_empty());
    }
}
