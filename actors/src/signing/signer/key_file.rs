//! Reads and writes the key file `signer.json`, in ev-node's format.
//!
//! Argon2id derives an encryption key from the passphrase. AES-256-GCM encrypts the 64-byte key pair, which
//! is the seed followed by the public key.
//!
//! The optional `kdf` field selects weaker Argon2id parameters and is meant for tests. ev-node cannot open a
//! file that has this field.

pub mod account;

use std::fmt;
use std::io::Read;
use std::path::{Path, PathBuf};

use aes_gcm::Aes256Gcm;
use aes_gcm::aead::{Aead, KeyInit};
use argon2::{Algorithm, Argon2, Params, Version};
use baton_messages::text::decode;
use serde::{Deserialize, Serialize};
use serde_with::base64::Base64;
use serde_with::serde_as;
use zeroize::Zeroizing;

use super::files::{self, FileError, Overwrite};
use super::key::{FileKey, Key};

/// Maximum size of a passphrase or key file, in bytes.
const LIMIT: u64 = 64 * 1024;

/// Failure to load or store a key.
#[derive(Debug, thiserror::Error)]
pub enum KeyFileError {
    /// The file could not be read or written.
    #[error(transparent)]
    File(#[from] FileError),
    /// The passphrase could not be read from its input.
    #[error("cannot read the passphrase: {0}")]
    Passphrase(std::io::Error),
    /// The passphrase is empty or contains only whitespace.
    #[error("the passphrase is empty")]
    EmptyPassphrase,
    /// The passphrase exceeds the size limit.
    #[error("the passphrase is longer than {LIMIT} bytes")]
    LongPassphrase,
    /// The file is not a valid key file.
    #[error("{} is damaged: {reason}; restore it from a backup", path.display())]
    Damaged { path: PathBuf, reason: String },
    /// The file has ev-node's early format without a salt.
    #[error(
        "{} has no salt: an early version of ev-node wrote it, with weak encryption; \
         to convert it, export the key with ev-node (`keys export`), then run `baton keys import --force`",
        path.display()
    )]
    NoSalt { path: PathBuf },
    /// Decryption with this passphrase failed.
    #[error("wrong passphrase for {}, or the file is damaged", path.display())]
    WrongPassphrase { path: PathBuf },
    /// The key derivation parameters are invalid or exceed the limits.
    #[error("the parameters of the key derivation exceed the limits: {0}")]
    Kdf(Kdf),
}

/// The passphrase of a key file. It is zeroed on drop, and `Debug` does not show it.
pub struct Passphrase(Zeroizing<Vec<u8>>);

impl Passphrase {
    /// Creates a passphrase, trimming surrounding whitespace as ev-node does.
    ///
    /// # Errors
    ///
    /// Returns `EmptyPassphrase` if the trimmed passphrase is empty.
    pub fn new(bytes: &[u8]) -> Result<Self, KeyFileError> {
        let trimmed = trimmed(bytes);
        if trimmed.is_empty() {
            return Err(KeyFileError::EmptyPassphrase);
        }
        Ok(Self(Zeroizing::new(trimmed.to_vec())))
    }

    /// Returns the passphrase as an editor displays it: in UTF-8, without a byte-order mark. Bytes that are not text
    /// stay as they are. Key files are encrypted with the result, so it must never change.
    fn visible(&self) -> Zeroizing<Vec<u8>> {
        let bytes = &self.0[..];
        let text = if let [0xff, 0xfe, ..] | [0xfe, 0xff, ..] = bytes {
            // Trimming may have cut the last unit of UTF-16 in half.
            let units = &bytes[..bytes.len() - bytes.len() % 2];
            decode(units).map_or_else(|_| bytes.to_vec(), |text| text.into_owned().into_bytes())
        } else {
            bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(bytes).to_vec()
        };
        Zeroizing::new(trimmed(&Zeroizing::new(text)).to_vec())
    }

    /// Returns the variants of the passphrase to try, most likely first:
    ///
    /// 1. the exact bytes, as ev-node uses them
    /// 2. the text without a byte-order mark
    /// 3. that text without surrounding quotes
    fn variants(&self) -> Vec<Zeroizing<Vec<u8>>> {
        let visible = self.visible();
        let unquoted = match &visible[..] {
            [b'"', inside @ .., b'"'] | [b'\'', inside @ .., b'\''] => Zeroizing::new(inside.to_vec()),
            _ => visible.clone(),
        };
        let mut variants = vec![self.0.clone(), visible, unquoted];
        variants.dedup();
        variants
    }

    /// Reads a passphrase from a private file.
    ///
    /// # Errors
    ///
    /// Returns an error if the file is missing, accessible to other users, or empty.
    pub fn from_file(path: &Path) -> Result<Self, KeyFileError> {
        Self::new(&files::read_private(path, LIMIT)?)
    }

    /// Reads a passphrase up to the end of an input such as stdin.
    ///
    /// # Errors
    ///
    /// Returns an error if reading fails, or the input is empty or too long.
    pub fn from_reader(input: impl Read) -> Result<Self, KeyFileError> {
        // Allocate the full size up front, because a growing vector leaves copies of the secret in memory.
        let mut bytes = Zeroizing::new(Vec::with_capacity(LIMIT as usize + 2));
        input.take(LIMIT + 1).read_to_end(&mut bytes).map_err(KeyFileError::Passphrase)?;
        if bytes.len() as u64 > LIMIT {
            return Err(KeyFileError::LongPassphrase);
        }
        Self::new(&bytes)
    }
}

/// Trims surrounding whitespace in the same way as Go.
fn trimmed(bytes: &[u8]) -> &[u8] {
    match std::str::from_utf8(bytes) {
        Ok(text) => text.trim().as_bytes(),
        Err(_) => bytes.trim_ascii(),
    }
}

impl fmt::Debug for Passphrase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Passphrase(...)")
    }
}

/// Parameters of Argon2id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Kdf {
    /// Number of passes over the memory.
    pub time: u32,
    pub memory_kib: u32,
    pub lanes: u32,
}

impl Kdf {
    /// ev-node's parameters.
    pub const EVNODE: Self = Self { time: 3, memory_kib: 32 * 1024, lanes: 4 };
    /// Fast parameters that offer no protection. For tests only.
    pub const INSECURE: Self = Self { time: 1, memory_kib: 32, lanes: 1 };

    fn derive(self, passphrase: &[u8], salt: &[u8]) -> Result<Zeroizing<[u8; 32]>, KeyFileError> {
        // Limit the parameters, so that a key file cannot exhaust the memory.
        if self.time > 64 || self.memory_kib > 1024 * 1024 || self.lanes > 64 {
            return Err(KeyFileError::Kdf(self));
        }
        let params = Params::new(self.memory_kib, self.time, self.lanes, Some(32))
            .map_err(|_| KeyFileError::Kdf(self))?;
        let mut derived = Zeroizing::new([0; 32]);
        Argon2::new(Algorithm::Argon2id, Version::V0x13, params)
            .hash_password_into(passphrase, salt, &mut *derived)
            .map_err(|_| KeyFileError::Kdf(self))?;
        Ok(derived)
    }
}

impl fmt::Display for Kdf {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "time {}, memory {} KiB, lanes {}", self.time, self.memory_kib, self.lanes)
    }
}

#[serde_as]
#[derive(Serialize, Deserialize)]
struct Json {
    #[serde_as(as = "Base64")]
    priv_key_encrypted: Vec<u8>,
    #[serde_as(as = "Base64")]
    nonce: Vec<u8>,
    #[serde_as(as = "Base64")]
    pub_key: Vec<u8>,
    #[serde_as(as = "Option<Base64>")]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    salt: Option<Vec<u8>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    kdf: Option<Kdf>,
}

/// Encrypts a key and writes it to a file with mode 0600. The file is durable on return.
///
/// # Errors
///
/// Returns an error if the file exists and must not be replaced, or an I/O operation fails.
pub fn write(
    path: &Path,
    key: &FileKey,
    passphrase: &Passphrase,
    kdf: Kdf,
    overwrite: Overwrite,
    random: &mut dyn rand::CryptoRng,
) -> Result<(), KeyFileError> {
    let mut salt = vec![0; 16];
    let mut nonce = vec![0; 12];
    random.fill_bytes(&mut salt);
    random.fill_bytes(&mut nonce);
    let json = seal(key, passphrase, kdf, salt, nonce)?;
    Ok(files::write_private(path, &json, overwrite)?)
}

fn seal(
    key: &FileKey,
    passphrase: &Passphrase,
    kdf: Kdf,
    salt: Vec<u8>,
    nonce: Vec<u8>,
) -> Result<Vec<u8>, KeyFileError> {
    let visible = passphrase.visible();
    if visible.is_empty() {
        return Err(KeyFileError::EmptyPassphrase);
    }
    let derived = kdf.derive(&visible, &salt)?;
    let priv_key_encrypted = cipher(&derived)
        .encrypt(
            nonce.as_slice().try_into().expect("the nonce has the cipher's length"),
            key.to_pair().as_slice(),
        )
        .expect("64 bytes are not too long for AES-GCM");
    let kdf = (kdf != Kdf::EVNODE).then_some(kdf);
    let json = Json { priv_key_encrypted, nonce, pub_key: key.public().to_vec(), salt: Some(salt), kdf };
    Ok(serde_json::to_vec(&json).expect("bytes and numbers are valid JSON"))
}

/// Reads a key file and decrypts the key. Takes about 0.1 s and 32 MiB with ev-node's parameters.
///
/// # Errors
///
/// Returns an error if the passphrase is wrong, or the file is missing, accessible to other users, damaged or
/// has no salt.
pub fn read(path: &Path, passphrase: &Passphrase) -> Result<FileKey, KeyFileError> {
    let json = parse(path)?;
    let salt = json.salt.as_deref().unwrap_or_default();
    let mut opened = None;
    for variant in passphrase.variants() {
        let derived = json.kdf.unwrap_or(Kdf::EVNODE).derive(&variant, salt);
        // The parameters come from the file, so invalid ones mean that the file is damaged.
        let derived = derived.map_err(|error| damaged(path, &error.to_string()))?;
        let nonce = json.nonce.as_slice().try_into().expect("the length was checked");
        if let Ok(plain) = cipher(&derived).decrypt(nonce, json.priv_key_encrypted.as_slice()) {
            opened = Some(Zeroizing::new(plain));
            break;
        }
    }
    let plain = opened.ok_or_else(|| KeyFileError::WrongPassphrase { path: path.to_path_buf() })?;
    let damaged = |reason: &str| damaged(path, reason);
    let pair = plain.as_slice().try_into().map_err(|_| damaged("the private key does not have 64 bytes"))?;
    let key = FileKey::from_pair(pair).ok_or_else(|| damaged("the private key is invalid"))?;
    if key.public().as_slice() != json.pub_key {
        return Err(damaged("pub_key is not the public key of the private key"));
    }
    Ok(key)
}

/// Reads the public key from a key file. No passphrase is required.
///
/// # Errors
///
/// Returns an error if the file is missing, accessible to other users, damaged or has no salt.
pub fn read_public(path: &Path) -> Result<[u8; 32], KeyFileError> {
    let json = parse(path)?;
    json.pub_key.as_slice().try_into().map_err(|_| damaged(path, "pub_key does not have 32 bytes"))
}

fn parse(path: &Path) -> Result<Json, KeyFileError> {
    let bytes = files::read_private(path, LIMIT)?;
    let text = decode(&bytes).map_err(|error| damaged(path, &error.to_string()))?;
    let json: Json = serde_json::from_str(&text).map_err(|error| damaged(path, &error.to_string()))?;
    if json.salt.as_ref().is_none_or(Vec::is_empty) {
        return Err(KeyFileError::NoSalt { path: path.to_path_buf() });
    }
    for (field, length, expected) in [
        ("nonce", json.nonce.len(), 12),
        ("pub_key", json.pub_key.len(), 32),
        ("priv_key_encrypted", json.priv_key_encrypted.len(), 64 + 16),
    ] {
        if length != expected {
            return Err(damaged(path, &format!("{field} has {length} bytes instead of {expected}")));
        }
    }
    if json.salt.as_ref().is_none_or(|salt| salt.len() < 8) {
        return Err(damaged(path, "salt has fewer than 8 bytes"));
    }
    Ok(json)
}

fn cipher(derived: &[u8; 32]) -> Aes256Gcm {
    Aes256Gcm::new(derived.into())
}

fn damaged(path: &Path, reason: &str) -> KeyFileError {
    KeyFileError::Damaged { path: path.to_path_buf(), reason: reason.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A key file generated from the specification by an independent program. It uses the test key
    /// `keys-ed25519-sequencer`, the passphrase "correct horse", salt a0..af and nonce b0..bb.
    const EVNODE_FILE: &str = include_str!("testdata/signer.json");

    fn passphrase() -> Passphrase {
        Passphrase::new(b"correct horse").unwrap()
    }

    fn key() -> FileKey {
        FileKey::from_seed(&std::array::from_fn(|i| u8::try_from(i).unwrap()))
    }

    fn random() -> rand::rngs::StdRng {
        rand::SeedableRng::seed_from_u64(7)
    }

    struct Fixture(tempfile::TempDir);

    impl Fixture {
        fn new(content: &str) -> Self {
            let fixture = Self(tempfile::tempdir().unwrap());
            files::write_private(&fixture.path(), content.as_bytes(), Overwrite::Refuse).unwrap();
            fixture
        }

        fn path(&self) -> PathBuf {
            self.0.path().join("signer.json")
        }
    }

    fn edited(edit: impl FnOnce(&mut serde_json::Value)) -> Fixture {
        let mut json = serde_json::from_str(EVNODE_FILE).unwrap();
        edit(&mut json);
        Fixture::new(&json.to_string())
    }

    #[test]
    fn an_independently_generated_key_file_can_be_read() {
        let file = Fixture::new(EVNODE_FILE);
        let opened = read(&file.path(), &passphrase()).unwrap();
        assert_eq!(opened.to_pair(), key().to_pair());
        assert_eq!(read_public(&file.path()).unwrap(), key().public());
        assert_eq!(
            opened.address().to_string(),
            "56475aa75463474c0285df5dbf2bcab73da651358839e9b77481b2eab107708c"
        );
    }

    #[test]
    fn the_same_key_salt_and_nonce_give_the_same_file() {
        let sealed = seal(&key(), &passphrase(), Kdf::EVNODE, (0xa0..0xb0).collect(), (0xb0..0xbc).collect());
        assert_eq!(String::from_utf8(sealed.unwrap()).unwrap(), EVNODE_FILE.trim_end());
    }

    #[test]
    fn a_written_file_opens_again_and_has_only_evnodes_fields() {
        let home = tempfile::tempdir().unwrap();
        let path = home.path().join("signer.json");
        write(&path, &key(), &passphrase(), Kdf::EVNODE, Overwrite::Refuse, &mut random()).unwrap();
        assert_eq!(read(&path, &passphrase()).unwrap().to_pair(), key().to_pair());
        let json: serde_json::Map<String, serde_json::Value> =
            serde_json::from_slice(&std::fs::read(&path).unwrap()).unwrap();
        let fields: Vec<_> = json.keys().map(String::as_str).collect();
        assert_eq!(fields, ["nonce", "priv_key_encrypted", "pub_key", "salt"]);
    }

    #[test]
    fn weak_kdf_parameters_are_stored_in_the_file_and_used_to_read_it() {
        let home = tempfile::tempdir().unwrap();
        let path = home.path().join("signer.json");
        write(&path, &key(), &passphrase(), Kdf::INSECURE, Overwrite::Refuse, &mut random()).unwrap();
        assert!(std::fs::read_to_string(&path).unwrap().contains("\"kdf\""));
        assert_eq!(read(&path, &passphrase()).unwrap().to_pair(), key().to_pair());
    }

    #[test]
    fn a_passphrase_is_trimmed_as_go_trims() {
        for bytes in ["correct horse\n", "\t correct horse\r\n", "\u{b}\u{c}correct horse\u{a0}\u{85}"] {
            assert_eq!(*Passphrase::new(bytes.as_bytes()).unwrap().0, b"correct horse");
        }
        assert_eq!(*Passphrase::new(b" \xff\xfe\n").unwrap().0, b"\xff\xfe");
        assert!(matches!(Passphrase::new(b" \n"), Err(KeyFileError::EmptyPassphrase)));
    }

    #[test]
    fn a_passphrase_is_never_shown() {
        assert_eq!(format!("{:?}", passphrase()), "Passphrase(...)");
    }

    #[test]
    fn an_oversized_passphrase_is_rejected() {
        assert!(Passphrase::from_reader(&b"correct horse\n"[..]).is_ok());
        assert!(matches!(Passphrase::from_reader(std::io::repeat(b'a')), Err(KeyFileError::LongPassphrase)));
    }

    #[test]
    fn a_wrong_passphrase_is_refused() {
        let file = Fixture::new(EVNODE_FILE);
        let wrong = Passphrase::new(b"incorrect horse").unwrap();
        assert!(matches!(read(&file.path(), &wrong), Err(KeyFileError::WrongPassphrase { .. })));
    }

    #[test]
    fn a_passphrase_opens_the_key_however_its_file_was_saved() {
        let home = tempfile::tempdir().unwrap();
        let sealed = |name: &str, typed: &[u8]| {
            let path = home.path().join(name);
            let typed = Passphrase::new(typed).unwrap();
            write(&path, &key(), &typed, Kdf::INSECURE, Overwrite::Refuse, &mut random()).unwrap();
            path
        };
        let utf16: Vec<u8> = "\u{feff}correct horse\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
        let marked = "\u{feff}correct horse\r\n".as_bytes();
        let clean = sealed("clean", b"correct horse");
        let saved = sealed("saved", marked);
        for typed in [&b"correct horse"[..], b"correct horse\r\n", marked, &utf16, b"\"correct horse\"\n"] {
            for path in [&clean, &saved] {
                assert!(read(path, &Passphrase::new(typed).unwrap()).is_ok(), "{typed:?}");
            }
        }
        let quoted = sealed("quoted", b"'correct horse'");
        assert!(read(&quoted, &Passphrase::new(b"'correct horse'").unwrap()).is_ok());
        assert!(read(&quoted, &passphrase()).is_err(), "quotes may be meant");
    }

    #[test]
    fn the_visible_passphrase_has_fixed_bytes() {
        let cases: [(&[u8], &[u8]); 5] = [
            (b"\xff\xfep\0\r\0\n\0", b"p"),
            (b"\xfe\xff\0p\0\r\0\n", b"p"),
            (b"\xff\xfe\0\xd8", b"\xff\xfe\0\xd8"),
            (b"\xef\xbb\xbfcaf\xe9\n", b"caf\xe9"),
            (b"caf\xe9\n", b"caf\xe9"),
        ];
        for (saved, visible) in cases {
            assert_eq!(*Passphrase::new(saved).unwrap().visible(), visible);
        }
    }

    /// ev-node treats a byte-order mark in the passphrase file as part of the passphrase. A key file that was
    /// encrypted in this way must still open.
    #[test]
    fn a_key_whose_passphrase_includes_a_byte_order_mark_can_be_read() {
        let typed = "\u{feff}correct horse".as_bytes();
        let salt = vec![1; 16];
        let nonce = vec![2; 12];
        let derived = Kdf::INSECURE.derive(typed, &salt).unwrap();
        let sealed = cipher(&derived)
            .encrypt(nonce.as_slice().try_into().unwrap(), key().to_pair().as_slice())
            .unwrap();
        let json = Json {
            priv_key_encrypted: sealed,
            nonce,
            pub_key: key().public().to_vec(),
            salt: Some(salt),
            kdf: Some(Kdf::INSECURE),
        };
        let file = Fixture::new(&format!("\u{feff}{}\r\n", serde_json::to_string(&json).unwrap()));
        assert_eq!(read(&file.path(), &Passphrase::new(typed).unwrap()).unwrap().to_pair(), key().to_pair());
    }

    #[test]
    fn a_file_without_salt_is_refused_with_conversion_advice() {
        let without = edited(|json| {
            json.as_object_mut().unwrap().remove("salt");
        });
        let refused = read(&without.path(), &passphrase()).unwrap_err();
        assert!(matches!(refused, KeyFileError::NoSalt { .. }));
        assert!(refused.to_string().contains("baton keys import --force"), "{refused}");
    }

    #[test]
    fn damaged_files_cause_an_error_and_no_panic() {
        let damages: [(&str, serde_json::Value); 6] = [
            ("nonce", "AAAA".into()),
            ("pub_key", "AAAA".into()),
            ("priv_key_encrypted", "AAAA".into()),
            ("salt", "AAAA".into()),
            ("nonce", "not base64!".into()),
            ("pub_key", 7.into()),
        ];
        for (field, value) in damages {
            let file = edited(|json| json[field] = value.clone());
            let refused = read(&file.path(), &passphrase()).unwrap_err();
            assert!(matches!(refused, KeyFileError::Damaged { .. }), "{field} {value}: {refused}");
        }
        for content in ["", "{", "[]", "{}", "\0\0\0\0", "{\"nonce\":"] {
            let file = Fixture::new(content);
            assert!(
                matches!(read(&file.path(), &passphrase()), Err(KeyFileError::Damaged { .. })),
                "{content}"
            );
        }
    }

    #[test]
    fn changing_any_byte_of_a_key_file_is_detected() {
        let sealed = seal(&key(), &passphrase(), Kdf::INSECURE, vec![1; 16], vec![2; 12]).unwrap();
        for flip in 0..sealed.len() {
            let mut bytes = sealed.clone();
            bytes[flip] = if bytes[flip] == b'A' { b'B' } else { b'A' };
            let file = Fixture::new(&String::from_utf8(bytes).unwrap());
            assert!(read(&file.path(), &passphrase()).is_err(), "byte {flip}");
        }
    }

    #[test]
    fn a_mismatched_public_key_counts_as_damage() {
        use base64::Engine;
        let other = base64::engine::general_purpose::STANDARD.encode(FileKey::from_seed(&[9; 32]).public());
        let file = edited(|json| json["pub_key"] = other.into());
        let refused = read(&file.path(), &passphrase()).unwrap_err();
        assert!(matches!(refused, KeyFileError::Damaged { .. }), "{refused}");
    }

    #[test]
    fn an_excessive_kdf_memory_parameter_is_rejected() {
        let greedy = Kdf { time: 1, memory_kib: u32::MAX, lanes: 1 };
        let file = edited(|json| json["kdf"] = serde_json::to_value(greedy).unwrap());
        let refused = read(&file.path(), &passphrase()).unwrap_err();
        let expected = KeyFileError::Kdf(greedy).to_string();
        assert!(matches!(&refused, KeyFileError::Damaged { reason, .. } if *reason == expected), "{refused}");
    }

    #[test]
    fn a_key_or_passphrase_file_others_can_read_is_refused() {
        use std::os::unix::fs::PermissionsExt;
        let file = Fixture::new(EVNODE_FILE);
        std::fs::set_permissions(file.path(), std::fs::Permissions::from_mode(0o644)).unwrap();
        let refusals =
            [read(&file.path(), &passphrase()).map(|_| ()), Passphrase::from_file(&file.path()).map(|_| ())];
        for refused in refusals {
            let refused = refused.unwrap_err();
            assert!(matches!(refused, KeyFileError::File(FileError::Permissions { .. })), "{refused}");
        }
    }
}
