//! The sequencer's keys, their guard, and the peer-to-peer key.
//!
//! Secrets are read from files or stdin, never from the command line. The audit log records every key export,
//! change of keys and guard replacement.

pub mod layout;
pub mod ring;

use std::fmt;
use std::io::Read;
use std::path::{Path, PathBuf};

use baton_actors::signing::signer::audit::{Audit, AuditIo, Event, FileAudit, Line};
use baton_actors::signing::signer::guard::{Guard, Progress, Refusal};
use baton_actors::signing::signer::key_file::{self, Kdf, KeyFileError, Passphrase};
use baton_base::exit::{ExitCode, ExitError};
use baton_base::home::Home;
use baton_messages::genesis::Genesis;
use baton_messages::text::decode;
use baton_messages::types::{Hash, Height, Term, Timestamp, Tip};
use baton_ports::key::{FileKey, Key};
use baton_ports::signer::FileGuard;
use baton_ports::signer::files::{self, FileError, Overwrite};
use baton_ports::signer::guard::{GuardIo, GuardStore};
use baton_ports::signer::slot::{self, ChainId, Verdict};
use baton_storage::Reader;
use baton_transport::p2p;
use bytes::Bytes;
use serde::Serialize;
use zeroize::Zeroizing;

pub use self::layout::{copy_keys, has_key};
pub use self::ring::{Entry, Keyring, probe};
use crate::config::Settings;
pub use crate::config::signer::{Source, is_external, parse_address};

/// Maximum size of key input, in bytes. A private key in hex has only 128 digits.
pub(crate) const LIMIT: u64 = 4096;

/// The reason why a key command failed.
#[derive(Debug, thiserror::Error)]
pub enum KeysError {
    /// The key file or the passphrase is invalid.
    #[error(transparent)]
    KeyFile(#[from] KeyFileError),
    /// A file could not be read or written.
    #[error(transparent)]
    File(#[from] FileError),
    /// Stdin could not be read.
    #[error("cannot read the private key from stdin: {0}")]
    Stdin(std::io::Error),
    /// The input is not a private key. The message omits the input, which may be secret.
    #[error("the private key must be 128 hex digits (seed, then public key), as `keys export` prints it")]
    NotAKey,
    /// The peer-to-peer key file is damaged.
    #[error("{} is damaged: {reason}; restore it, or remove it to get a new peer identity", path.display())]
    NodeKey {
        path: PathBuf,
        /// A description of the damage.
        reason: String,
    },
    /// The guard could not be read or written.
    #[error(transparent)]
    Guard(#[from] GuardIo),
    /// The guard's state does not allow this replacement.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// The store is empty although the key has signed blocks.
    #[error(
        "the key has signed blocks up to {0}, but the store is empty: put the newest store back, or restore the chain \
         (`baton unsafe-clean --yes`, then `baton init --node.catchup_timeout 2m`); with a new guard, the key would sign those \
         heights again"
    )]
    Emptied(Height),
    /// The guard is valid, so it needs no replacement.
    #[error("the guard {place} is valid at height {height}: it was not replaced")]
    GuardInOrder {
        /// The guard's location.
        place: String,
        /// The guard's height.
        height: Height,
    },
    /// The operator has not confirmed the replacement of the guard.
    #[error("{0}\nNothing was changed: run the command again with --yes to continue.")]
    Confirm(Box<Plan>),
    /// The audit log could not be written, so the command did nothing.
    #[error(transparent)]
    Audit(#[from] AuditIo),
}

impl From<KeysError> for ExitError {
    fn from(error: KeysError) -> Self {
        let code = match &error {
            KeysError::KeyFile(_)
            | KeysError::File(_)
            | KeysError::NotAKey
            | KeysError::NodeKey { .. }
            | KeysError::Emptied(_)
            | KeysError::Refused(_) => ExitCode::Config,
            KeysError::Confirm(_) => ExitCode::Usage,
            // Another process has locked the guard, or the disk is full.
            KeysError::Guard(_) | KeysError::Audit(_) => ExitCode::RetryLater,
            KeysError::Stdin(_) | KeysError::GuardInOrder { .. } => ExitCode::Other,
        };
        Self::new(code, error)
    }
}

/// The public information about a key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Shown {
    /// The address in hex: SHA-256 of the public key.
    pub address: String,
    /// The raw public key in hex.
    pub public_key: String,
}

impl Shown {
    /// Describes a raw public key.
    #[must_use]
    pub fn of(public: &[u8; 32]) -> Self {
        Self { address: Hash::of(public).to_string(), public_key: hex::encode(public) }
    }
}

/// Reads a passphrase from a file, or from stdin if `file` is `-`.
///
/// # Errors
///
/// Returns an error if the file is missing, empty or accessible to other users.
pub fn read_passphrase(file: &Path) -> Result<Passphrase, KeysError> {
    Ok(if file == Path::new("-") {
        Passphrase::from_reader(std::io::stdin().lock())?
    } else {
        Passphrase::from_file(file)?
    })
}

/// Reads a private key in hex from a file, or from stdin if `file` is `-`.
///
/// # Errors
///
/// Returns an error if the file is missing, too long or accessible to other users.
pub fn read_private_hex(file: &Path) -> Result<Zeroizing<Vec<u8>>, KeysError> {
    if file != Path::new("-") {
        return Ok(files::read_private(file, LIMIT)?);
    }
    let mut bytes = Zeroizing::new(Vec::with_capacity(LIMIT as usize + 1));
    std::io::stdin().lock().take(LIMIT).read_to_end(&mut bytes).map_err(KeysError::Stdin)?;
    Ok(bytes)
}

/// Decrypts the sequencer's key.
///
/// # Errors
///
/// Returns an error if the key file is missing, damaged or accessible to other users, or if the passphrase is
/// wrong.
pub fn open(home: &Home, passphrase: &Passphrase) -> Result<FileKey, KeysError> {
    Ok(key_file::read(&home.signer(), passphrase)?)
}

/// Generates a sequencer key and stores it, encrypted with the passphrase.
///
/// # Errors
///
/// Returns an error if a key already exists or the file cannot be written.
pub fn create(home: &Home, passphrase: &Passphrase, kdf: Kdf) -> Result<Shown, KeysError> {
    let key = FileKey::generate(&mut system_random());
    key_file::write(&home.signer(), &key, passphrase, kdf, Overwrite::Refuse, &mut system_random())?;
    Ok(Shown::of(&key.public()))
}

/// Returns the unencrypted private key in hex. The caller must keep it secret.
///
/// # Errors
///
/// Returns an error if `open` fails or the export cannot be written to the audit log.
pub fn export(home: &Home, passphrase: &Passphrase) -> Result<Zeroizing<String>, KeysError> {
    let key = open(home, passphrase)?;
    record(home, Event::KeyExported { address: key.address() })?;
    Ok(Zeroizing::new(hex::encode(key.to_pair().as_slice())))
}

/// Options for importing a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Import {
    /// Whether to replace an existing key.
    pub force: bool,
    /// The key derivation function for the passphrase; `Kdf::INSECURE` is for tests.
    pub kdf: Kdf,
}

/// Encrypts a private key given in hex, and stores it as the sequencer's key.
///
/// # Errors
///
/// Returns an error if the input is not a key, a key already exists and `force` is not set, or a file cannot
/// be written.
pub fn import(
    home: &Home,
    private_hex: &[u8],
    passphrase: &Passphrase,
    how: Import,
) -> Result<Shown, KeysError> {
    let mut pair = Zeroizing::new([0; 64]);
    let private_hex = Zeroizing::new(decode(private_hex).map_err(|_| KeysError::NotAKey)?.into_owned());
    hex::decode_to_slice(private_hex.trim_ascii(), &mut *pair).map_err(|_| KeysError::NotAKey)?;
    let key = FileKey::from_pair(&pair).ok_or(KeysError::NotAKey)?;
    let overwrite = if how.force { Overwrite::Replace } else { Overwrite::Refuse };
    if overwrite == Overwrite::Refuse && home.signer().exists() {
        return Err(FileError::Exists { path: home.signer() }.into());
    }
    record(home, Event::KeyImported { address: key.address() })?;
    key_file::write(&home.signer(), &key, passphrase, how.kdf, overwrite, &mut system_random())?;
    Ok(Shown::of(&key.public()))
}

/// Returns the address and the public key of the sequencer's key. No passphrase is needed.
///
/// # Errors
///
/// Returns an error if the key file is missing, damaged or accessible to other users.
#[cfg(test)]
pub(crate) fn show(home: &Home) -> Result<Shown, KeysError> {
    Ok(Shown::of(&key_file::read_public(&home.signer())?))
}

/// Returns the address of the sequencer's key. No passphrase is needed.
///
/// # Errors
///
/// Returns an error if the key file is missing, damaged or accessible to other users.
pub fn address(home: &Home) -> Result<Hash, KeysError> {
    Ok(Hash::of(&key_file::read_public(&home.signer())?))
}

/// The state of the guard, for display.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct GuardShown {
    pub path: PathBuf,
    /// `missing`, `damaged`, `newer`, `fresh` (nothing was signed) or `set`.
    pub state: &'static str,
    /// A description of any damage. The guard file has two slots for its record. Damage is reported even if
    /// it affects only the slot that is not in use.
    pub trouble: Option<String>,
    pub chain_id: Option<String>,
    /// The genesis hash in hex.
    pub genesis: Option<String>,
    /// The height of the guarded header.
    pub height: Option<u64>,
    /// The guarded header's hash in hex.
    pub hash: Option<String>,
    /// The highest term that the guard has recorded.
    pub term: Option<u64>,
}

impl fmt::Display for GuardShown {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "guard {}: {}", self.path.display(), self.state)?;
        if let (Some(chain), Some(height), Some(term)) = (&self.chain_id, self.height, self.term) {
            write!(f, ", chain {chain:?}, height {height}, term {term}")?;
        }
        if let Some(hash) = &self.hash {
            write!(f, ", header {hash}")?;
        }
        self.trouble.as_ref().map_or(Ok(()), |trouble| write!(f, " ({trouble})"))
    }
}

/// Reads the guard's state. This also works while a node is using the guard.
///
/// # Errors
///
/// Returns an error if the guard file cannot be read.
pub fn show_guard(home: &Home) -> Result<GuardShown, KeysError> {
    let path = home.guard();
    let verdict = slot::judge(&FileGuard::peek(&path)?);
    let mut shown = GuardShown {
        path,
        state: "missing",
        trouble: None,
        chain_id: None,
        genesis: None,
        height: None,
        hash: None,
        term: None,
    };
    match verdict {
        Verdict::Missing => {}
        Verdict::Damaged(reason) => (shown.state, shown.trouble) = ("damaged", Some(reason)),
        Verdict::Newer(version) => {
            (shown.state, shown.trouble) = ("newer", Some(format!("format version {version}")));
        }
        Verdict::Rules { record, torn } => {
            let signed = record.hash != Hash::default();
            shown.state = if signed { "set" } else { "fresh" };
            shown.trouble = torn.map(|reason| format!("one slot was torn: {reason}"));
            shown.chain_id = Some(record.chain.name);
            shown.genesis = Some(record.chain.genesis.to_string());
            shown.height = Some(record.height.0);
            shown.hash = signed.then(|| record.hash.to_string());
            shown.term = Some(record.term.0);
        }
    }
    Ok(shown)
}

/// The chain's progress according to the store.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Committed {
    /// The last committed block.
    pub tip: Tip,
    /// The last block whose signature is in the store.
    pub last_signed: Option<(Height, Hash)>,
}

/// A description of a guard replacement, for the operator to confirm.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan {
    /// The path of the guard.
    pub path: PathBuf,
    /// A description of the current guard.
    pub before: String,
    /// The new guard's height.
    pub height: Height,
    /// The new guard's header hash; all zeroes if nothing was signed.
    pub hash: Hash,
    /// The store's last block.
    pub tip: Height,
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (path, height) = (self.path.display(), self.height);
        writeln!(f, "{}", self.before)?;
        writeln!(
            f,
            "The guard {path} will be replaced: it will hold height {height}, header {}.",
            self.hash
        )?;
        write!(
            f,
            "The key will then sign later blocks, up to the store's last block {} and beyond. If it has already signed blocks \
             above height {height} that are not in the store, it can sign those heights twice. Make sure that only members \
             of this cluster use this key, and that this is the newest store of this machine.",
            self.tip
        )
    }
}

/// Sets the guard to the last signature in the store. An operator uses this if the guard is lost, damaged or
/// outdated.
///
/// The store may have unsigned blocks above that signature. The node signs them later, as it does after any
/// crash. That is safe: the blocks are committed, so only one header is possible at each of these heights.
///
/// The node must be stopped. The change is audited, and is durable when this returns.
///
/// # Errors
///
/// Returns `Confirm` with the plan if `yes` is not set. Returns `GuardInOrder` if the guard is valid. Returns
/// another error if the guard is in use, belongs to another chain or has a newer format.
pub fn guard_from_committed(
    home: &Home,
    genesis: &Genesis,
    committed: &Committed,
    yes: bool,
) -> Result<Plan, KeysError> {
    let chain = ChainId { name: genesis.chain_id.clone(), genesis: genesis.hash() };
    let mut store = FileGuard::open(&home.guard())?;
    let progress = Progress { last_block: committed.tip.height, last_signed: committed.last_signed };
    let before = match Guard::open(&store.read()?, &chain) {
        Ok(None) if committed.tip.height == Height(0) => {
            "There is no guard and no block: the node creates the guard when it starts.".to_owned()
        }
        Ok(None) => Refusal::Missing(committed.tip.height).to_string(),
        Ok(Some(guard)) => match guard.check(&progress) {
            Ok(()) => {
                let (place, height) = (store.place(), guard.record().height);
                return Err(KeysError::GuardInOrder { place, height });
            }
            // The key has signed blocks, but the store is empty. Resetting the guard to match this store
            // would let the key sign the whole chain again.
            Err(Refusal::Ahead { guarded, last_block: Height(0) }) => {
                return Err(KeysError::Emptied(guarded));
            }
            Err(reason) => format!("{reason}\n{}", show_guard(home)?),
        },
        Err(reason @ (Refusal::OtherChain { .. } | Refusal::Newer(_))) => return Err(reason.into()),
        Err(reason) => reason.to_string(),
    };
    let unsigned = (genesis.initial_height.previous(), Hash::default());
    let (height, hash) = committed.last_signed.unwrap_or(unsigned);
    let term = if hash == Hash::default() { Term(0) } else { committed.tip.term };
    let guard = Guard::at(&chain, height, hash, term)?;
    let plan = Plan { path: home.guard(), before, height, hash, tip: committed.tip.height };
    if !yes {
        return Err(KeysError::Confirm(Box::new(plan)));
    }
    record(home, Event::GuardSet { height, hash, before: plan.before.clone() })?;
    store.create(&guard.record().encode())?;
    Ok(plan)
}

/// Loads the peer-to-peer key, and creates it if it is missing. This key is distinct from the sequencer's
/// key, and its file has ev-node's format.
///
/// # Errors
///
/// Returns an error if the file is damaged, accessible to other users, or cannot be written.
pub fn node_key(home: &Home) -> Result<FileKey, KeysError> {
    let path = home.node_key();
    let bytes = match files::read_private(&path, LIMIT) {
        Ok(bytes) => bytes,
        Err(FileError::Missing { .. }) => return create_node_key(&path),
        Err(error) => return Err(error.into()),
    };
    p2p::node_key::decode(&bytes).map_err(|reason| KeysError::NodeKey { path, reason })
}

fn create_node_key(path: &Path) -> Result<FileKey, KeysError> {
    let key = FileKey::generate(&mut system_random());
    files::write_private(path, &p2p::node_key::encode(&key), Overwrite::Refuse)?;
    Ok(key)
}

pub fn record(home: &Home, event: Event) -> Result<(), KeysError> {
    Ok(open_audit(home)?.record(&line(event))?)
}

/// Records an event of the key of a Celestia account.
///
/// # Errors
///
/// Returns an error if the audit log cannot be written.
pub fn record_for_account(home: &Home, event: Event, account: &str) -> Result<(), KeysError> {
    Ok(open_audit(home)?.record_for_account(&line(event), account)?)
}

fn open_audit(home: &Home) -> Result<FileAudit, KeysError> {
    files::create_directory(home.root())?;
    Ok(FileAudit::open(&home.audit())?)
}

fn line(event: Event) -> Line {
    let time = u64::try_from(jiff::Timestamp::now().as_nanosecond()).unwrap_or(0);
    Line { time: Timestamp(time), event }
}

#[allow(
    clippy::disallowed_methods,
    reason = "keys are made of the system's randomness, outside of any simulation"
)]
pub fn system_random() -> impl rand::CryptoRng {
    rand::rng()
}

/// Reads the tip and the last signed block from the store.
///
/// # Errors
///
/// Returns an error if the store cannot be read.
pub fn committed(reader: &Reader) -> Result<Committed, ExitError> {
    let tip = reader.tip();
    let mut height = tip.height;
    let mut last_signed = None;
    // Only the last few blocks can be unsigned, so this search is short. If no block is signed, the search
    // ends at the chain's first block.
    while height >= reader.initial_height() && height > Height(0) {
        if reader.signature(height)?.is_some() {
            let hash = reader.hash(height)?;
            last_signed = Some((height, hash.unwrap_or_else(Hash::default)));
            break;
        }
        height = height.previous();
    }
    Ok(Committed { tip, last_signed })
}

/// Returns the addresses of a home's keys. Witnesses and full nodes have none.
///
/// # Errors
///
/// Returns an error if the keys cannot be listed.
pub fn held(files: &Home, settings: &Settings) -> Result<Vec<Bytes>, ExitError> {
    if !has_key(files) {
        return Ok(vec![]);
    }
    Ok(Keyring::of(files, settings)?.entries().iter().map(|entry| entry.address().to_bytes()).collect())
}

#[cfg(test)]
mod tests;
