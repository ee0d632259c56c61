//! `baton keys add` and `baton keys list`.

use std::fs::File;
use std::path::PathBuf;

use baton_actors::signing::signer::audit::Event;
use baton_actors::signing::signer::key_file::{self, Kdf};
use baton_base::exit::ExitError;
use baton_base::home::Home;
use baton_base::logging::{note, print};
use baton_messages::types::Hash;
use baton_ports::key::{FileKey, Key};
use baton_ports::signer::files::{self, Overwrite};
use baton_runtime::config::{Settings, signer, table};
use baton_runtime::keys::layout::{self, KEY_FILE, PublicRecord, SETTINGS_FILE};
use baton_runtime::keys::ring::{probe_for, service_error};
use baton_runtime::keys::{Entry, Keyring, KeysError, Source, probe, read_passphrase, record, system_random};
use baton_runtime::place::{NodeArgs, StoppedNode, absolute_paths};
use clap::Args;
use serde_json::json;

/// Maximum number of keys in a home.
const MAX_KEYS: usize = 8;

/// Arguments of `keys add`.
#[derive(Clone, Debug, Args)]
pub struct AddArgs {
    /// Generate a key file, encrypted with the node's passphrase.
    #[arg(long, conflicts_with = "signer_from")]
    pub generate: bool,

    /// Copy the signer.json in this directory, such as another member's config/keys/ADDRESS.
    #[arg(long, value_name = "DIR")]
    pub signer_from: Option<PathBuf>,

    /// Use a fast, insecure key derivation for `signer.json`. For tests only.
    #[arg(long, hide = true)]
    pub insecure_fast_kdf: bool,
}

/// Registers a further key, and prints its address. Adding a key again replaces its location.
///
/// # Errors
///
/// Returns an error if the key cannot sign, or if the node could not start with it. Nothing is changed then.
pub fn add(args: &AddArgs, node: &NodeArgs) -> Result<(), ExitError> {
    // These flags describe the new key, so the existing keys are read without them.
    let mut own = node.clone();
    own.flags.0.retain(|name, _| !signer::locates_key(name));
    let place = StoppedNode::to_write(&own)?;
    let chain_id = place.genesis()?.chain_id;
    if place.settings.value(table::RAFT_WITNESS) {
        return Err(ExitError::usage("a witness has no key: add it on the other members"));
    }
    let _lock = lock(&place.files)?;
    let ring = place.keyring()?;
    let mut given = node.clone();
    absolute_paths(&mut given.flags)?;
    let settings = StoppedNode::of(&given)?.settings;
    let names_service = own.flags != node.flags && signer::is_external(&settings);
    let entry = match (
        args.generate || args.signer_from.is_some(),
        Source::of(&settings, place.files.root())?,
    ) {
        (true, _) if !names_service => add_file(args, &place, &ring)?,
        (false, Source::Service(service)) if names_service => {
            let public = baton_signers::public_key(&service).map_err(service_error)?;
            let entry = admit(&place.files, &ring, public, Source::Service(service))?;
            check_version(&entry, ring.entries())?;
            // Checked without this command's flags, which the node will not have.
            own.flags.0.remove(table::SIGNER_DATA_KEY_FROM.name);
            entry.check_data_key(&StoppedNode::of(&own)?.settings, &chain_id)?;
            probe_for(&*entry.open(None)?, &chain_id)?;
            add_service(&place.files, &entry, &settings)?;
            entry
        }
        _ => {
            return Err(ExitError::usage(
                "name one key: --generate, --signer-from DIR, or --signer.signer_type with that signer's flags",
            ));
        }
    };
    place.keyring()?.leftovers().iter().for_each(|leftover| note(&format!("warning: {leftover}")));
    if let Some(warning) = entry.exposed_token() {
        note(&format!("warning: {warning}"));
    }
    note(&format!("added {entry}; restart the node to load it"));
    print(&format!("{}\n", entry.address()))
}

/// Excludes other changes of the home's keys until the result is dropped.
pub(super) fn lock(home: &Home) -> Result<File, ExitError> {
    let path = home.signer_directory();
    let directory = File::open(path)
        .map_err(|error| ExitError::config(format!("cannot open {}: {error}", path.display())))?;
    directory.try_lock().map_err(|error| {
        ExitError::retry_later(format!(
            "cannot lock {} ({error}): another `baton keys` is running",
            path.display()
        ))
    })?;
    Ok(directory)
}

/// Checks that the home can take this key, and returns its entry.
fn admit(home: &Home, ring: &Keyring, public: [u8; 32], source: Source) -> Result<Entry, ExitError> {
    let address = Hash::of(&public);
    if ring.configured == Some(address) {
        return Err(ExitError::usage(format!(
            "{address} is already the configured key: to move it to another signer, change `signer` in {}",
            home.config().display()
        )));
    }
    if ring.get(address).is_none() && ring.entries().len() >= MAX_KEYS {
        return Err(ExitError::usage(format!("a home has at most {MAX_KEYS} keys: retire one first")));
    }
    Ok(Entry { public, source, is_added: true, directory: layout::added_directory(home, address) })
}

/// Requires an explicit version if the name of a Vault key resolves to more than one address.
fn check_version(entry: &Entry, held: &[Entry]) -> Result<(), ExitError> {
    let Some(new) = entry.vault().filter(|vault| vault.key_version.is_none()) else { return Ok(()) };
    let has_name = |other: &Entry| {
        other.vault().is_some_and(|old| {
            old.key == new.key && old.mount.trim_matches('/') == new.mount.trim_matches('/')
        })
    };
    match held.iter().find(|other| other.public != entry.public && has_name(other)) {
        Some(other) => Err(ExitError::usage(format!(
            "this home has {other} with address {}, but the latest version has address {}: set \
             --signer.vault.key_version to the earlier version to change its settings, or to the latest to add it",
            other.address(),
            entry.address()
        ))),
        None => Ok(()),
    }
}

fn add_file(args: &AddArgs, place: &StoppedNode, ring: &Keyring) -> Result<Entry, ExitError> {
    let (home, passphrase) = (&place.files, read_passphrase(&place.passphrase_file()?)?);
    // The node decrypts all key files with one passphrase.
    if let Some(other) = ring.entries().iter().find(|entry| entry.source == Source::File) {
        other.open(Some(&passphrase))?;
    }
    let from =
        args.signer_from.as_deref().map(|directory| layout::with_keys_of(home, directory)).transpose()?;
    let key = match &from {
        Some(from) => baton_runtime::keys::open(from, &passphrase)?,
        None => FileKey::generate(&mut system_random()),
    };
    probe(&key)?;
    let entry = admit(home, ring, key.public(), Source::File)?;
    begin(home, &entry)?;
    let path = entry.directory.join(KEY_FILE);
    match from {
        Some(from) => {
            layout::write(
                &path,
                &files::read_private(&from.signer(), layout::MAX_BYTES).map_err(KeysError::from)?,
            )?;
        }
        None => {
            let kdf = if args.insecure_fast_kdf { Kdf::INSECURE } else { Kdf::EVNODE };
            key_file::write(&path, &key, &passphrase, kdf, Overwrite::Refuse, &mut system_random())
                .map_err(KeysError::from)?;
        }
    }
    layout::remove(&entry.directory.join(SETTINGS_FILE))?;
    if !ring.needs_passphrase() {
        note("warning: from now on, the node needs signer.passphrase_file to start");
    }
    Ok(entry)
}

fn add_service(home: &Home, entry: &Entry, settings: &Settings) -> Result<(), ExitError> {
    begin(home, entry)?;
    PublicRecord { public_key: entry.public, name: signer::key_name(settings), retired: false }
        .write(&entry.directory)?;
    layout::write_location(home, entry.address(), settings)
}

/// Audits the change, and creates the key's directory durably.
fn begin(home: &Home, entry: &Entry) -> Result<(), ExitError> {
    record(home, Event::KeyAdded { address: entry.address() })?;
    files::create_directory(&entry.directory).map_err(KeysError::from)?;
    let mut parents = entry.directory.ancestors().skip(1).take(2);
    parents
        .try_for_each(|parent| File::open(parent)?.sync_all())
        .map_err(|error| ExitError::other(format!("cannot sync {}: {error}", entry.directory.display())))
}

/// Prints the home's keys.
///
/// # Errors
///
/// Returns an error if [`Keyring::of`] would fail. An unreadable added key does not hide the others.
pub fn list(node: &NodeArgs, as_json: bool) -> Result<(), ExitError> {
    let place = StoppedNode::of(node)?;
    let (ring, mut unreadable) = Keyring::readable(&place.files, &place.settings)?;
    print_keys(&ring, as_json)?;
    let last = unreadable.pop();
    unreadable.iter().for_each(|error| note(&format!("warning: {error}")));
    last.map_or(Ok(()), Err)
}

fn print_keys(ring: &Keyring, as_json: bool) -> Result<(), ExitError> {
    ring.leftovers().iter().for_each(|leftover| note(&format!("warning: {leftover}")));
    let entries = ring.entries().iter();
    if !as_json {
        return print(
            &entries.map(|entry| format!("{}  {entry}\n", entry.address())).collect::<Vec<_>>().concat(),
        );
    }
    let shown = entries.map(|entry| {
        json!({
            "address": entry.address().to_string(),
            "public_key": hex::encode(entry.public),
            "external": entry.source != Source::File,
            "location": entry.to_string(),
        })
    });
    print(&format!("{}\n", shown.collect::<serde_json::Value>()))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use baton_signers::{Limits, Provider, Vault};

    use super::*;

    fn entry(seed: u8, vault: Vault) -> Entry {
        let service = baton_signers::Settings { provider: Provider::Vault(vault), limits: Limits::default() };
        Entry {
            public: [seed; 32],
            source: Source::Service(Box::new(service)),
            is_added: true,
            directory: PathBuf::new(),
        }
    }

    #[test]
    fn a_second_version_of_a_vault_key_must_be_named() {
        let key = |seed, name: &str, key_version| {
            entry(seed, Vault { key: name.into(), key_version, ..Vault::default() })
        };
        let added = [key(1, "a", None), key(2, "a", None), key(2, "a", Some(2)), key(2, "b", None)];
        assert!(added[2].to_string().ends_with("/a (version 2)"));
        assert_eq!(
            added.map(|new| check_version(&new, &[key(1, "a", None)]).is_ok()),
            [true, false, true, true]
        );
    }

    #[test]
    fn a_token_that_every_user_can_read_causes_a_warning() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let key = entry(1, Vault { token_file: Some(file.path().into()), ..Vault::default() });
        for (mode, warns) in [(0o640, false), (0o644, true)] {
            file.as_file().set_permissions(std::fs::Permissions::from_mode(mode)).unwrap();
            assert_eq!(key.exposed_token().is_some(), warns);
        }
    }
}
