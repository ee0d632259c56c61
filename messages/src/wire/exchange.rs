//! Requests, responses and framing of the exchange protocol, which peers use to fetch headers and block data.
//!
//! Each stream carries one request. Every message is sent as a frame: a varint length followed by the
//! message.

use bytes::Bytes;
use prost::encoding;
use prost::{Message, Oneof};

use super::WireError;
use crate::types::{Hash, Height};

/// Maximum size of a message in bytes.
pub const MAX_MESSAGE: usize = 10_485_760;
/// Maximum number of items in one request.
pub const MAX_AMOUNT: u64 = 64;

/// A request for headers or block data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HeaderRequest {
    /// The newest item.
    Head,
    /// A range of items with ascending heights.
    Range {
        /// The first height, which must not be zero.
        from: Height,
        /// The number of items. The server resets the stream if this is zero or exceeds `MAX_AMOUNT`.
        amount: u64,
    },
    /// The item with this hash.
    ByHash(Bytes),
}

impl HeaderRequest {
    /// Creates a request for the item with this hash.
    #[must_use]
    pub fn by_hash(hash: Hash) -> Self {
        Self::ByHash(hash.to_bytes())
    }
}

/// The status of a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Status {
    /// A missing or unknown status code. Correct servers never send it.
    Invalid,
    /// The body contains an item.
    Ok,
    /// The server does not have the item.
    NotFound,
}

/// A response with one item or an error status.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HeaderResponse {
    pub status: Status,
    /// An encoded `P2pSignedHeader` or `P2pData`. Empty if there is no item.
    pub body: Bytes,
}

impl HeaderResponse {
    /// Creates a response with one encoded item.
    #[must_use]
    pub const fn item(body: Bytes) -> Self {
        Self { status: Status::Ok, body }
    }

    /// Creates the response for an item that the server does not have.
    #[must_use]
    pub const fn not_found() -> Self {
        Self { status: Status::NotFound, body: Bytes::new() }
    }
}

#[derive(Clone, PartialEq, Eq, Message)]
struct RequestMessage {
    #[prost(oneof = "Origin", tags = "1, 2")]
    origin: Option<Origin>,
    #[prost(uint64, tag = "3")]
    amount: u64,
}

#[derive(Clone, PartialEq, Eq, Oneof)]
enum Origin {
    /// The first height. Zero requests the newest item, and is encoded explicitly.
    #[prost(uint64, tag = "1")]
    Height(u64),
    #[prost(bytes = "bytes", tag = "2")]
    Hash(Bytes),
}

#[derive(Clone, PartialEq, Eq, Message)]
struct ResponseMessage {
    #[prost(bytes = "bytes", tag = "1")]
    body: Bytes,
    #[prost(int32, tag = "2")]
    status: i32,
}

impl HeaderRequest {
    /// Encodes the message without a length prefix.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let (origin, amount) = match self {
            Self::Head => (Origin::Height(0), 1),
            Self::Range { from, amount } => (Origin::Height(from.0), *amount),
            Self::ByHash(hash) => (Origin::Hash(hash.clone()), 1),
        };
        RequestMessage { origin: Some(origin), amount }.encode_to_vec()
    }

    /// Decodes a message without a length prefix.
    ///
    /// # Errors
    ///
    /// Returns an error if the message is malformed or has neither a height nor a hash. The caller should
    /// reset the stream.
    pub fn decode(bytes: &[u8]) -> Result<Self, WireError> {
        let message = RequestMessage::decode(bytes).map_err(|error| malformed(REQUEST, &error))?;
        match message.origin {
            Some(Origin::Height(0)) => Ok(Self::Head),
            Some(Origin::Height(from)) => Ok(Self::Range { from: Height(from), amount: message.amount }),
            Some(Origin::Hash(hash)) => Ok(Self::ByHash(hash)),
            None => Err(malformed(REQUEST, &"neither a height nor a hash")),
        }
    }

    /// Encodes the message with its length prefix.
    #[must_use]
    pub fn to_frame(&self) -> Vec<u8> {
        frame(&self.encode())
    }
}

impl HeaderResponse {
    /// Encodes the message without a length prefix.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let status = match self.status {
            Status::Invalid => 0,
            Status::Ok => 1,
            Status::NotFound => 2,
        };
        ResponseMessage { body: self.body.clone(), status }.encode_to_vec()
    }

    /// Decodes a message without a length prefix. Unknown status codes become `Status::Invalid`.
    ///
    /// # Errors
    ///
    /// Returns an error if the message is malformed. The caller should disconnect the peer.
    pub fn decode(bytes: &[u8]) -> Result<Self, WireError> {
        let message = ResponseMessage::decode(bytes).map_err(|error| malformed(RESPONSE, &error))?;
        let status = match message.status {
            1 => Status::Ok,
            2 => Status::NotFound,
            _ => Status::Invalid,
        };
        Ok(Self { status, body: message.body })
    }

    /// Encodes the message with its length prefix.
    #[must_use]
    pub fn to_frame(&self) -> Vec<u8> {
        frame(&self.encode())
    }
}

const REQUEST: &str = "HeaderRequest";
const RESPONSE: &str = "HeaderResponse";

fn malformed(what: &'static str, reason: &impl ToString) -> WireError {
    WireError::malformed(what, reason.to_string())
}

/// Prefixes a message with its length as a varint.
#[must_use]
pub fn frame(message: &[u8]) -> Vec<u8> {
    let length = message.len() as u64;
    let mut frame = Vec::with_capacity(encoding::encoded_len_varint(length) + message.len());
    encoding::encode_varint(length, &mut frame);
    frame.extend_from_slice(message);
    frame
}

/// A message split off the front of a receive buffer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Framed<'a> {
    pub message: &'a [u8],
    /// The bytes after the message's frame.
    pub rest: &'a [u8],
}

/// Splits the first message off `received`. Returns `None` if its frame is still incomplete.
///
/// # Errors
///
/// Returns an error if the length prefix is malformed or exceeds `MAX_MESSAGE`. The caller should reset the
/// stream.
pub fn split_frame(received: &[u8]) -> Result<Option<Framed<'_>>, WireError> {
    const FRAME: &str = "frame";
    let mut rest = received;
    let length = match encoding::decode_varint(&mut rest) {
        Ok(length) => length,
        // A varint has up to ten bytes and ends with a byte below 0x80. No such byte has arrived yet, so the
        // varint may just be incomplete. Wait for more bytes.
        Err(_) if received.len() < 10 && received.iter().all(|byte| byte & 0x80 != 0) => return Ok(None),
        Err(error) => return Err(malformed(FRAME, &error)),
    };
    match usize::try_from(length).ok().filter(|length| *length <= MAX_MESSAGE) {
        None => Err(malformed(FRAME, &format!("{length} bytes, the limit is {MAX_MESSAGE}"))),
        Some(length) => Ok(rest.split_at_checked(length).map(|(message, rest)| Framed { message, rest })),
    }
}
