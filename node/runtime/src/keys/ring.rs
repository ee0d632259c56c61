//! All sequencer keys of a home: the *configured* key, which `signer.*` names, and the keys that were *added* for
//! a rotation.

use std::fmt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use baton_actors::signing::signer::key_file::{self, Passphrase};
use baton_base::exit::ExitError;
use baton_base::genesis;
use baton_base::home::Home;
use baton_messages::chain::Signer;
use baton_messages::genesis::Genesis;
use baton_messages::types::{Hash, Height};
use baton_messages::wire::keys::PublicKey;
use baton_ports::key::{Key, PROBE, chain_probe};
use baton_signers::{Provider, Vault};
use bytes::Bytes;
use tokio::time::Instant;

use super::layout::{self, KEY_FILE, PUBLIC_FILE, PublicRecord, SETTINGS_FILE};
use super::{KeysError, Source, parse_address, read_passphrase};
use crate::config::{Env, Flags, Settings, signer, table};

/// Upper bound for the metadata of a block's data, in bytes, without the chain id.
const METADATA_BYTES: u64 = 128;

/// One key of a home. `Display` describes its location.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The raw public key.
    pub public: [u8; 32],
    pub source: Source,
    /// Whether `baton keys add` registered the key.
    pub is_added: bool,
    pub directory: PathBuf,
}

impl Entry {
    /// Returns the SHA-256 hash of the public key.
    #[must_use]
    pub fn address(&self) -> Hash {
        Hash::of(&self.public)
    }

    /// Decrypts a key file, or prepares an external key without contacting its service.
    ///
    /// # Errors
    ///
    /// Returns an error if a key file's passphrase is missing or wrong, or if a service's settings are invalid.
    pub fn open(&self, passphrase: Option<&Passphrase>) -> Result<Box<dyn Key>, ExitError> {
        Ok(self.open_shared(passphrase)?)
    }

    /// Like [`Self::open`], for a key that signs on several threads at once.
    pub fn open_shared(&self, passphrase: Option<&Passphrase>) -> Result<Box<dyn Key + Sync>, ExitError> {
        match (&self.source, passphrase) {
            (Source::Service(service), _) => {
                Ok(Box::new(baton_signers::open(service, self.public).map_err(service_error)?))
            }
            (Source::File, Some(passphrase)) => Ok(Box::new(
                key_file::read(&self.directory.join(KEY_FILE), passphrase).map_err(KeysError::from)?,
            )),
            (Source::File, None) => Err(ExitError::config(format!(
                "signer.passphrase_file is not set, but {self} is encrypted: set it to a file, or to - for stdin"
            ))),
        }
    }

    /// Returns the key's settings, if it is in Vault.
    pub fn vault(&self) -> Option<&Vault> {
        let Source::Service(service) = &self.source else { return None };
        let Provider::Vault(vault) = &service.provider else { return None };
        Some(vault)
    }

    /// Returns a warning if every user can read the key's token file.
    pub fn exposed_token(&self) -> Option<String> {
        let file = self.vault()?.token_file.as_ref()?;
        (file.metadata().ok()?.mode() & 0o004 != 0)
            .then(|| format!("every user can read the token in {}", file.display()))
    }

    /// Returns the key's message limit, if the data of a block can exceed it.
    pub fn exceeded_limit(&self, settings: &Settings, chain_id: &str) -> Option<usize> {
        let Source::Service(service) = &self.source else { return None };
        let largest = match settings.non_empty(table::DA_FORCED_INCLUSION_NAMESPACE) {
            // A forced transaction can exceed `block.max_bytes`.
            Some(_) => settings.value(table::DA_MAX_BLOB_BYTES),
            None => settings.value(table::BLOCK_MAX_BYTES) + METADATA_BYTES + chain_id.len() as u64,
        };
        service.provider.max_message_bytes().filter(|limit| (*limit as u64) < largest)
    }

    /// Requires the data key if this key cannot sign every block's data.
    pub fn check_data_key(&self, settings: &Settings, chain_id: &str) -> Result<(), ExitError> {
        match self.exceeded_limit(settings, chain_id) {
            Some(limit) if signer::data_key_from(settings).is_none() => Err(ExitError::config(format!(
                "{self} signs at most {limit} bytes, so larger blocks would never reach DA: set signer.data_key_from, \
                 to 1 for a new chain; for a running chain, read \"The data key\" in docs/operate/signers.md"
            ))),
            Some(_) | None => Ok(()),
        }
    }
}

impl fmt::Display for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.source {
            Source::File => write!(f, "the key {}", self.directory.join(KEY_FILE).display()),
            Source::Service(service) => write!(f, "the {}", service.provider),
        }
    }
}

/// The public keys of a home, and the locations of their private keys.
#[derive(Clone, Debug)]
pub struct Keyring {
    home: Home,
    settings: Settings,
    entries: Vec<Entry>,
    /// The address of the configured key, unless it is retired.
    pub configured: Option<Hash>,
    /// The service's reply, if the home does not store it yet.
    fetched: Option<PublicRecord>,
}

impl Keyring {
    /// Lists a home's keys. A service is contacted only if the home does not store its public key.
    ///
    /// # Errors
    ///
    /// Returns an error if the home has no key, a file is damaged, a needed service is unavailable, or the settings
    /// name another key than before.
    pub fn of(home: &Home, settings: &Settings) -> Result<Self, ExitError> {
        let added = layout::added(home)?.into_iter().map(|address| read_added(home, settings, address));
        Self::with_added(home, settings, added.collect::<Result<_, _>>()?)
    }

    /// Like [`Keyring::of`], but leaves out the added keys that cannot be read, and returns their errors.
    ///
    /// # Errors
    ///
    /// Returns the other errors of [`Keyring::of`].
    pub fn readable(home: &Home, settings: &Settings) -> Result<(Self, Vec<ExitError>), ExitError> {
        let mut entries = vec![];
        let mut errors = vec![];
        for address in layout::added(home)? {
            match read_added(home, settings, address) {
                Ok(entry) => entries.push(entry),
                Err(error) => errors.push(error),
            }
        }
        Ok((Self::with_added(home, settings, entries)?, errors))
    }

    fn with_added(home: &Home, settings: &Settings, entries: Vec<Entry>) -> Result<Self, ExitError> {
        let mut ring =
            Self { home: home.clone(), settings: settings.clone(), entries, configured: None, fetched: None };
        let (source, directory) = (Source::of(settings, home.root())?, home.signer_directory().to_owned());
        let public = match &source {
            Source::File if layout::uses_key_file(home, settings)? => Some(layout::file_public(&directory)?),
            Source::File => None,
            Source::Service(service) => ring.external_public(service)?,
        };
        if let Some(public) = public {
            // The settings take precedence over an added key with the same address.
            let is_added = ring.get(Hash::of(&public)).is_some();
            ring.entries.retain(|entry| entry.public != public);
            ring.entries.insert(0, Entry { public, source, is_added, directory });
            ring.configured = Some(Hash::of(&public));
        }
        if ring.entries.is_empty() {
            return Err(ExitError::config(format!(
                "the configured key is retired, and {} has no other: copy that directory from another member",
                home.signer_directory().join(layout::ADDED).display()
            )));
        }
        Ok(ring)
    }

    /// Returns the public key of the configured service, or `None` if the key is retired.
    fn external_public(&mut self, service: &baton_signers::Settings) -> Result<Option<[u8; 32]>, ExitError> {
        let (directory, name) = (self.home.signer_directory(), signer::key_name(&self.settings));
        let (known, was_retired) = match PublicRecord::read(directory)? {
            Some(record) if record.name == name => return Ok((!record.retired).then_some(record.public_key)),
            Some(record) => (Some(record.public_key), record.retired),
            None => (self.home.signer().exists().then(|| layout::file_public(directory)).transpose()?, false),
        };
        let in_use = known.filter(|_| !was_retired);
        let public_key = match baton_signers::public_key(service) {
            Ok(public) => public,
            // The node verifies every signature, so assuming the previous key is safe.
            Err(error) if error.is_transient() && known.is_some() => return Ok(in_use),
            Err(error) => return Err(service_error(error)),
        };
        let address = Hash::of(&public_key);
        if let Some(old) = in_use.filter(|old| *old != public_key && self.rotated_address() != Some(address))
        {
            return Err(ExitError::config(format!(
                "the {} has address {address}, but this home's key has address {}: correct the settings; to change the \
                 key, use `baton keys add` and `baton keys rotate`, and then set signer.rotated_address",
                service.provider,
                Hash::of(&old)
            )));
        }
        let retired = was_retired && known == Some(public_key);
        self.fetched = Some(PublicRecord { public_key, name, retired });
        Ok((!retired).then_some(public_key))
    }

    /// Applies the flags for credentials, endpoints and limits to the added external keys. Returns their settings.
    pub fn apply_flags(&mut self) -> Result<Vec<(Hash, Settings)>, ExitError> {
        let mut locations = vec![];
        for entry in &mut self.entries {
            if entry.source != Source::File && self.configured != Some(entry.address()) {
                let mut settings = located_by(&entry.directory.join(SETTINGS_FILE), &self.settings)?;
                let flags = self.settings.iter().filter(|one| signer::is_access_flag(one));
                flags.for_each(|one| settings.put(one.clone()));
                entry.source = Source::of(&settings, self.home.root())?;
                locations.push((entry.address(), settings));
            }
        }
        Ok(locations)
    }

    fn rotated_address(&self) -> Option<Hash> {
        parse_address(&self.settings.value(table::SIGNER_ROTATED_ADDRESS)).ok()
    }

    /// Returns the keys, beginning with the configured one. There is at least one.
    #[must_use]
    pub fn entries(&self) -> &[Entry] {
        &self.entries
    }

    /// Returns the key with this address.
    #[must_use]
    pub fn get(&self, address: Hash) -> Option<&Entry> {
        self.entries.iter().find(|entry| entry.address() == address)
    }

    /// Checks that the configured key is the proposer of the genesis, or the one in `signer.rotated_address`.
    ///
    /// The store is not consulted, because it may predate a rotation. Added keys need not have proposed yet.
    ///
    /// # Errors
    ///
    /// Returns an error that names the key and both addresses.
    pub fn check_proposer(&self, genesis: &Genesis) -> Result<(), ExitError> {
        let entry = &self.entries[0];
        if entry.is_added || self.rotated_address() == Some(entry.address()) {
            return Ok(());
        }
        let hint = entry
            .vault()
            .map_or("", |_| "; if the key was rotated inside Vault, set signer.vault.key_version");
        if let Some(proposer) =
            self.rotated_address().filter(|_| entry.address().to_bytes() != genesis.proposer_address)
        {
            return Err(ExitError::config(format!(
                "the chain has rotated to {proposer} (signer.rotated_address), but {entry} has address {}: use the \
                 proposer's key{hint}",
                entry.address()
            )));
        }
        let file = entry.directory.join(KEY_FILE);
        let key = match &entry.source {
            Source::File => file,
            Source::Service(service) => format!("\"{}\"", service.provider).into(),
        };
        genesis::check_proposer(&self.home.genesis(), genesis, &key, entry.address()).map_err(|error| {
            ExitError::config(format!(
                "{error}{hint}; if the chain has rotated to this key, set signer.rotated_address"
            ))
        })
    }

    /// Checks that the keys belong to this chain, and can sign its blocks.
    ///
    /// # Errors
    ///
    /// Returns an error if [`Self::check_proposer`] fails, or if a key requires `signer.data_key_from`.
    pub fn check(&self, genesis: &Genesis) -> Result<(), ExitError> {
        self.check_proposer(genesis)?;
        self.entries.iter().try_for_each(|entry| entry.check_data_key(&self.settings, &genesis.chain_id))
    }

    /// Stores the service's public key, so that the node starts while the service is down.
    ///
    /// # Errors
    ///
    /// Returns an error if the file cannot be written.
    pub fn remember(&self) -> Result<(), ExitError> {
        self.fetched.as_ref().map_or(Ok(()), |record| record.write(self.home.signer_directory()))
    }

    /// Returns whether any key is a key file. All key files of a home have the same passphrase.
    #[must_use]
    pub fn needs_passphrase(&self) -> bool {
        self.entries.iter().any(|entry| entry.source == Source::File)
    }

    /// Reads the passphrase from the file that the settings name, if a key needs it.
    ///
    /// # Errors
    ///
    /// Returns an error if the file cannot be read.
    pub fn read_passphrase(&self) -> Result<Option<Passphrase>, ExitError> {
        let file = self.settings.passphrase_file().filter(|_| self.needs_passphrase());
        Ok(file.as_deref().map(read_passphrase).transpose()?)
    }

    /// Opens all keys, in the order of [`Self::entries`].
    ///
    /// # Errors
    ///
    /// Returns the errors of [`Entry::open`].
    pub fn open(&self, passphrase: Option<&Passphrase>) -> Result<Vec<Box<dyn Key>>, ExitError> {
        self.entries.iter().map(|entry| entry.open(passphrase)).collect()
    }

    /// Returns the external keys.
    pub fn external(&self) -> impl Iterator<Item = &Entry> {
        self.entries.iter().filter(|entry| entry.source != Source::File)
    }

    /// Describes each private key file that the node does not use.
    #[must_use]
    pub fn leftovers(&self) -> Vec<String> {
        let added = self.entries.iter().map(|entry| layout::added_directory(&self.home, entry.address()));
        let is_used = |directory: &Path| {
            self.entries.iter().any(|entry| entry.source == Source::File && entry.directory == directory)
        };
        let unused = added.chain([self.home.signer_directory().to_owned()]).filter(|place| !is_used(place));
        let files = unused.map(|directory| directory.join(KEY_FILE)).filter(|file| file.exists());
        files
            .map(|file| format!("{} holds a private key that the node does not use", file.display()))
            .collect()
    }
}

/// Returns `settings` with the key's location taken from a `signer.yaml`.
fn located_by(file: &Path, settings: &Settings) -> Result<Settings, ExitError> {
    let (own, mut settings) =
        (Settings::gather(Some(file), &Flags::default(), &Env::default())?, settings.clone());
    own.iter().filter(|one| signer::locates_key(one.key.name)).for_each(|one| settings.put(one.clone()));
    Ok(settings)
}

fn read_added(home: &Home, settings: &Settings, address: Hash) -> Result<Entry, ExitError> {
    let directory = layout::added_directory(home, address);
    let file = directory.join(SETTINGS_FILE);
    let (source, public) = if file.exists() {
        (
            Source::of(&located_by(&file, settings)?, home.root())?,
            PublicRecord::read(&directory)?.map(|record| record.public_key),
        )
    } else {
        (Source::File, Some(layout::file_public(&directory)?))
    };
    match public.filter(|public| Hash::of(public) == address) {
        Some(public) => Ok(Entry { public, source, is_added: true, directory }),
        None => Err(ExitError::config(format!(
            "{} has no {KEY_FILE} or {PUBLIC_FILE} with that address: move the directory away, and add the key again",
            directory.display()
        ))),
    }
}

pub fn service_error(error: baton_signers::Error) -> ExitError {
    if error.is_transient() { ExitError::retry_later(error) } else { ExitError::config(error) }
}

/// Makes and verifies a test signature, which is valid for no header or data. Returns the time that this took.
///
/// # Errors
///
/// Returns an error if the key does not sign, or if the signature is that of another key.
pub fn probe(key: &dyn Key) -> Result<Duration, ExitError> {
    let began = Instant::now();
    sign_verified(key, PROBE)?;
    Ok(began.elapsed())
}

/// Like [`probe`], with a message that the signer service of another chain refuses.
pub fn probe_for(key: &dyn Key, chain_id: &str) -> Result<Duration, ExitError> {
    let began = Instant::now();
    // The chain's height is unknown here, and this one passes every guard.
    sign_verified(key, &chain_probe(chain_id, Height(u64::MAX)))?;
    Ok(began.elapsed())
}

/// Signs a message, and verifies the signature.
pub fn sign_verified(key: &dyn Key, message: &[u8]) -> Result<Bytes, ExitError> {
    let address = Hash::of(&key.public());
    let signature = key
        .sign(message)
        .map_err(|error| ExitError::retry_later(format!("key {address} does not sign: {error}")))?;
    let public = PublicKey::parse(&Signer::ed25519(&key.public()).pub_key);
    public.and_then(|public| public.verify(message, &signature)).map_err(|_| {
        ExitError::config(format!("the signature does not match key {address}: the signer uses another key"))
    })?;
    Ok(signature)
}
