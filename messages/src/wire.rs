//! ev-node's wire formats: protobuf encoding, hashing, signature payloads and validation.
//!
//! See `docs/reference/wire.md` for an overview of the formats.

pub mod control;
mod convert;
pub mod exchange;
pub mod executor;
mod hash;
mod invalid;
mod json;
pub mod keys;
pub mod lenient;
pub mod p2p;
pub mod proto;
pub mod records;
pub mod rpc;
mod sequence;
mod signature_cache;
pub mod validate;

use prost::Message;

use crate::chain::{
    DaHeaderEnvelope, Data, Header, P2pData, P2pSignedHeader, SignedData, SignedHeader, State,
};

/// An error from decoding a wire message.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WireError {
    /// The bytes cannot be decoded.
    #[error("malformed {what}: {reason}")]
    Malformed {
        /// The name of the message type.
        what: &'static str,
        /// A description of the defect.
        reason: String,
    },
    /// The message exceeds a limit. No honest node creates such a message.
    ///
    /// ev-node does not enforce the limit when it forwards a message, so the forwarding peer may still be
    /// honest.
    #[error("implausible {what}: {reason}")]
    Excessive {
        /// The name of the message type.
        what: &'static str,
        /// A description of the exceeded limit.
        reason: String,
    },
}

impl WireError {
    pub(crate) const fn malformed(what: &'static str, reason: String) -> Self {
        Self::Malformed { what, reason }
    }

    pub(crate) const fn excessive(what: &'static str, reason: String) -> Self {
        Self::Excessive { what, reason }
    }
}

macro_rules! wire {
    ($($type:ident),*) => {$(
        impl $type {
            /// Returns the canonical protobuf encoding.
            #[must_use]
            pub fn encode(&self) -> Vec<u8> {
                proto::$type::from(self).encode_to_vec()
            }

            /// Decodes ev-node's protobuf encoding.
            ///
            /// # Errors
            ///
            /// Returns an error if the input is malformed.
            #[allow(clippy::useless_conversion, reason = "some of the types convert without failing")]
            pub fn decode(bytes: &[u8]) -> Result<Self, WireError> {
                let message = proto::$type::decode(bytes)
                    .map_err(|error| WireError::malformed(stringify!($type), error.to_string()))?;
                Self::try_from(message).map_err(Into::into)
            }
        }
    )*};
}
wire!(Header, SignedHeader, Data, SignedData, DaHeaderEnvelope, P2pSignedHeader, P2pData, State);

impl From<std::convert::Infallible> for WireError {
    fn from(never: std::convert::Infallible) -> Self {
        match never {}
    }
}
