//! ev-node's format of the peer-to-peer key, `node_key.json`.

use baton_ports::key::{FileKey, Key};
use serde::{Deserialize, Serialize};
use serde_with::base64::Base64;
use serde_with::serde_as;
use zeroize::{Zeroize, Zeroizing};

#[serde_as]
#[derive(Serialize, Deserialize)]
struct NodeKeyJson {
    #[serde_as(as = "Base64")]
    priv_key: Vec<u8>,
    #[serde_as(as = "Base64")]
    pub_key: Vec<u8>,
}

impl Drop for NodeKeyJson {
    fn drop(&mut self) {
        self.priv_key.zeroize();
    }
}

/// Parses the file's contents.
///
/// # Errors
///
/// Returns a description of the damage.
pub fn decode(bytes: &[u8]) -> Result<FileKey, String> {
    let json: NodeKeyJson = serde_json::from_slice(bytes).map_err(|error| error.to_string())?;
    let pair = json.priv_key.as_slice().try_into().map_err(|_| "priv_key must have 64 bytes")?;
    let key = FileKey::from_pair(pair).ok_or("priv_key is not an Ed25519 key")?;
    if key.public().as_slice() != json.pub_key {
        return Err("pub_key is not the public key of priv_key".into());
    }
    Ok(key)
}

/// Returns the file's contents.
#[must_use]
pub fn encode(key: &FileKey) -> Zeroizing<Vec<u8>> {
    let json = NodeKeyJson { priv_key: key.to_pair().to_vec(), pub_key: key.public().to_vec() };
    Zeroizing::new(serde_json::to_vec(&json).expect("bytes are valid JSON"))
}
