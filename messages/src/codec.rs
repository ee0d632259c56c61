//! The versioned binary codec for cluster messages and stored values.
//!
//! If you change an encoded type, also update its golden bytes (`tests/golden`), `FORMAT_VERSION` and the
//! changelog.

use bincode::config::{Configuration, Limit, LittleEndian, Varint};
use bincode::enc::write::SizeWriter;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// The format version. `encode` writes it as the first byte of every value.
pub const FORMAT_VERSION: u8 = 1;

/// Maximum size of a decoded value, in bytes.
///
/// A length prefix in hostile input cannot make the decoder allocate more than this. A full block with its
/// header and signatures is well below the limit.
pub const MAX_ENCODED: usize = 64 * 1024 * 1024;

/// Hard limit on the transaction bytes in a block, including forced transactions. No setting overrides it.
///
/// The limit is far enough below `MAX_ENCODED` to leave room for encoding overhead, even in a block with the
/// maximum number of transactions. Every member can therefore decode every block.
pub const MAX_BLOCK_BYTES: usize = 48 * 1024 * 1024;

/// An error from decoding a value.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CodecError {
    /// The first byte is an unknown format version, such as a newer one.
    #[error("format version {0} is not known to this version of baton")]
    Version(u8),
    /// The bytes are not a valid encoding of the type.
    #[error("malformed: {0}")]
    Malformed(String),
}

const fn configuration<const LIMIT: usize>() -> Configuration<LittleEndian, Varint, Limit<LIMIT>> {
    bincode::config::standard().with_limit::<LIMIT>()
}

/// Encodes a value as the format version byte followed by bincode.
///
/// # Panics
///
/// Panics if serialisation fails, which cannot happen for the types of this crate.
#[must_use]
pub fn encode<T: Serialize>(value: &T) -> Vec<u8> {
    // Compute the size first, so that the vector is allocated once. That is cheaper than copying the vector
    // each time it grows.
    let mut size = SizeWriter::default();
    bincode::serde::encode_into_writer(value, &mut size, configuration::<MAX_ENCODED>())
        .expect("the types of this crate serialise");
    let mut bytes = Vec::with_capacity(1 + size.bytes_written);
    bytes.push(FORMAT_VERSION);
    bincode::serde::encode_into_std_write(value, &mut bytes, configuration::<MAX_ENCODED>())
        .expect("the types of this crate serialise, and a vector takes every byte");
    bytes
}

/// Decodes a value written by `encode`.
///
/// # Errors
///
/// Returns an error if the version is unknown, the bytes are not a `T`, or there are trailing bytes.
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, CodecError> {
    decode_within::<T, MAX_ENCODED>(bytes)
}

/// Decodes a prefix of a value written by `encode`, such as the first field of a struct.
///
/// # Errors
///
/// Returns an error if the version is unknown or the bytes do not begin with a `T`.
pub fn decode_first<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, CodecError> {
    read::<T, MAX_ENCODED>(bytes).map(|(first, _)| first)
}

/// Decodes untrusted input like `decode`, but allocates at most `LIMIT` bytes.
///
/// # Errors
///
/// Returns an error if the version is unknown or the bytes are not a `T` of at most `LIMIT` bytes.
pub fn decode_within<T: DeserializeOwned, const LIMIT: usize>(bytes: &[u8]) -> Result<T, CodecError> {
    match read::<T, LIMIT>(bytes)? {
        (value, 0) => Ok(value),
        (_, left) => Err(CodecError::Malformed(format!("{left} bytes too many"))),
    }
}

/// Decodes a value and returns it with the number of trailing bytes.
fn read<T: DeserializeOwned, const LIMIT: usize>(bytes: &[u8]) -> Result<(T, usize), CodecError> {
    match bytes.split_first() {
        None => Err(CodecError::Malformed("no bytes".to_owned())),
        Some((&FORMAT_VERSION, body)) => {
            let (value, read) = bincode::serde::decode_from_slice(body, configuration::<LIMIT>())
                .map_err(|error| CodecError::Malformed(error.to_string()))?;
            Ok((value, body.len() - read))
        }
        Some((&version, _)) => Err(CodecError::Version(version)),
    }
}
