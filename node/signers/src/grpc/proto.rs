//! The methods and messages of `evnode.v1.SignerService`.

use baton_messages::codec::MAX_ENCODED;
use bytes::Bytes;
use prost::Message;

pub(crate) const SIGN: &str = "/evnode.v1.SignerService/Sign";
/// The request of this method has no fields.
pub(crate) const GET_PUBLIC: &str = "/evnode.v1.SignerService/GetPublic";

/// Maximum size of a request in bytes. The data of the largest block fits.
pub(crate) const MAX_REQUEST_BYTES: usize = MAX_ENCODED;

#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct SignRequest {
    #[prost(bytes = "bytes", tag = "1")]
    pub message: Bytes,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct SignResponse {
    #[prost(bytes = "bytes", tag = "1")]
    pub signature: Bytes,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct GetPublicResponse {
    /// The protocol does not define the encoding. Baton sends libp2p's, and also accepts the raw key.
    #[prost(bytes = "bytes", tag = "1")]
    pub public_key: Bytes,
}
