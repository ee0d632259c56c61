//! Reads and writes the file of a DA account: its address, and its key under the encryption of `signer.json`.

use std::path::Path;

use aes_gcm::aead::{Aead, Payload};
use baton_messages::text::decode;
use serde::{Deserialize, Serialize};
use serde_with::base64::Base64;
use serde_with::serde_as;
use zeroize::Zeroizing;

use super::{Kdf, KeyFileError, LIMIT, Overwrite, Passphrase, cipher, damaged, files};

const VERSION: u32 = 1;

#[serde_as]
#[derive(Serialize, Deserialize)]
struct Json {
    version: u32,
    /// The encryption authenticates it, so an edited address cannot divert funds from a node that starts.
    address: String,
    #[serde_as(as = "Base64")]
    priv_key_encrypted: Vec<u8>,
    #[serde_as(as = "Base64")]
    nonce: [u8; 12],
    #[serde_as(as = "Base64")]
    salt: [u8; 16],
    kdf: Kdf,
}

/// Writes a new file with mode 0600. The file is durable on return.
///
/// # Errors
///
/// Returns an error if the file exists, or an I/O operation fails.
pub fn write(
    path: &Path,
    address: &str,
    key: &[u8; 32],
    passphrase: &Passphrase,
    kdf: Kdf,
    random: &mut dyn rand::CryptoRng,
) -> Result<(), KeyFileError> {
    let visible = passphrase.visible();
    if visible.is_empty() {
        return Err(KeyFileError::EmptyPassphrase);
    }
    let mut salt = [0; 16];
    let mut nonce = [0; 12];
    random.fill_bytes(&mut salt);
    random.fill_bytes(&mut nonce);
    let derived = kdf.derive(&visible, &salt)?;
    let priv_key_encrypted = cipher(&derived)
        .encrypt(&nonce.into(), Payload { msg: key, aad: address.as_bytes() })
        .expect("32 bytes are not too long for AES-GCM");
    let json = Json { version: VERSION, address: address.to_owned(), priv_key_encrypted, nonce, salt, kdf };
    let bytes = serde_json::to_vec(&json).expect("texts and numbers are valid JSON");
    Ok(files::write_private(path, &bytes, Overwrite::Refuse)?)
}

/// Decrypts the key.
///
/// # Errors
///
/// Returns an error if the passphrase is wrong, or the file is missing, damaged or accessible to other users.
pub fn read(path: &Path, passphrase: &Passphrase) -> Result<Zeroizing<Vec<u8>>, KeyFileError> {
    let json = parse(path)?;
    for variant in passphrase.variants() {
        let derived =
            json.kdf.derive(&variant, &json.salt).map_err(|error| damaged(path, &error.to_string()))?;
        let payload = Payload { msg: &json.priv_key_encrypted, aad: json.address.as_bytes() };
        if let Ok(key) = cipher(&derived).decrypt(&json.nonce.into(), payload) {
            return Ok(Zeroizing::new(key));
        }
    }
    Err(KeyFileError::WrongPassphrase { path: path.to_path_buf() })
}

/// Reads the address. No passphrase is required.
///
/// # Errors
///
/// Returns an error if the file is missing, damaged or accessible to other users.
pub fn read_address(path: &Path) -> Result<String, KeyFileError> {
    parse(path).map(|json| json.address)
}

fn parse(path: &Path) -> Result<Json, KeyFileError> {
    let bytes = files::read_private(path, LIMIT)?;
    let text = decode(&bytes).map_err(|error| damaged(path, &error.to_string()))?;
    let json: Json = serde_json::from_str(&text).map_err(|error| damaged(path, &error.to_string()))?;
    if json.version != VERSION {
        return Err(damaged(path, &format!("this release does not know its version {}", json.version)));
    }
    Ok(json)
}
