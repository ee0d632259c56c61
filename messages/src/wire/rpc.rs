//! The messages of ev-node's RPC services, in protobuf (through prost) and protojson (through serde).
//!
//! In JSON, field names are written in lowerCamelCase and are also accepted in snake case. 64-bit numbers are
//! decimal strings, and bytes are base64. Default values are omitted, and unknown fields are ignored.

use bytes::Bytes;
use prost::{Message, Oneof};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use super::json;
use super::proto::{Data, SignedHeader, State, Timestamp};
use crate::chain;
use crate::da::Namespace;
use crate::types::{DaHeight, Height};

/// `google.protobuf.Empty`, the request of methods without arguments.
#[derive(Clone, Copy, PartialEq, Eq, Message, Serialize, Deserialize)]
pub struct Empty {}

/// A block as returned by the store service.
#[derive(Clone, PartialEq, Eq, Message, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Block {
    #[prost(message, optional, tag = "1")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub header: Option<SignedHeader>,
    #[prost(message, optional, tag = "2")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub data: Option<Data>,
}

/// The selector of a requested block.
#[derive(Clone, PartialEq, Eq, Oneof)]
pub enum Identifier {
    /// The block's height. Zero selects the latest block.
    #[prost(uint64, tag = "1")]
    Height(u64),
    /// The block's hash. ev-node indexes blocks by the SHA-256 of the encoded signed header.
    #[prost(bytes = "bytes", tag = "2")]
    Hash(Bytes),
}

/// A request for a block.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct GetBlockRequest {
    /// The block to return. `None` is an invalid argument.
    #[prost(oneof = "Identifier", tags = "1, 2")]
    pub identifier: Option<Identifier>,
}

/// The JSON form of `GetBlockRequest`, with the oneof flattened into two optional fields.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct GetBlockRequestJson {
    #[serde(skip_serializing_if = "Option::is_none")]
    height: Option<JsonNumber>,
    #[serde(skip_serializing_if = "Option::is_none")]
    hash: Option<JsonBytes>,
}

#[derive(Serialize, Deserialize)]
struct JsonNumber(#[serde(with = "json::u64")] u64);

#[derive(Serialize, Deserialize)]
struct JsonBytes(#[serde(with = "json::bytes")] Bytes);

impl Serialize for GetBlockRequest {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let (height, hash) = match self.identifier.clone() {
            Some(Identifier::Height(height)) => (Some(JsonNumber(height)), None),
            Some(Identifier::Hash(hash)) => (None, Some(JsonBytes(hash))),
            None => (None, None),
        };
        GetBlockRequestJson { height, hash }.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for GetBlockRequest {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let GetBlockRequestJson { height, hash } = Deserialize::deserialize(deserializer)?;
        let identifier = match (height, hash) {
            (Some(_), Some(_)) => return Err(de::Error::custom("height and hash exclude each other")),
            (Some(JsonNumber(height)), None) => Some(Identifier::Height(height)),
            (None, Some(JsonBytes(hash))) => Some(Identifier::Hash(hash)),
            (None, None) => None,
        };
        Ok(Self { identifier })
    }
}

/// A block and its DA heights.
#[derive(Clone, PartialEq, Eq, Message, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct GetBlockResponse {
    #[prost(message, optional, tag = "1")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub block: Option<Block>,
    /// The DA height of the header, or zero if unknown.
    #[prost(uint64, tag = "2")]
    #[serde(with = "json::u64", skip_serializing_if = "json::is_zero", alias = "header_da_height")]
    pub header_da_height: u64,
    /// The DA height of the data, or zero if unknown.
    #[prost(uint64, tag = "3")]
    #[serde(with = "json::u64", skip_serializing_if = "json::is_zero", alias = "data_da_height")]
    pub data_da_height: u64,
}

impl GetBlockResponse {
    /// Creates the response for a block. Pass `None` for an unknown DA height.
    #[must_use]
    pub fn of(
        signed: &chain::SignedHeader,
        data: &chain::Data,
        header_da_height: Option<DaHeight>,
        data_da_height: Option<DaHeight>,
    ) -> Self {
        Self {
            block: Some(Block { header: Some(signed.into()), data: Some(data.into()) }),
            header_da_height: header_da_height.unwrap_or_default().0,
            data_da_height: data_da_height.unwrap_or_default().0,
        }
    }

    /// Creates a response without block data, for nodes that store only headers.
    #[must_use]
    pub fn of_header(signed: &chain::SignedHeader) -> Self {
        let block = Some(Block { header: Some(signed.into()), data: None });
        Self { block, header_da_height: 0, data_da_height: 0 }
    }
}

/// The chain's state.
#[derive(Clone, PartialEq, Eq, Message, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct GetStateResponse {
    #[prost(message, optional, tag = "1")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub state: Option<State>,
}

impl GetStateResponse {
    /// Creates the response for a state. Like ev-node, it omits the last header hash.
    #[must_use]
    pub fn of(state: &chain::State) -> Self {
        Self { state: Some(State { last_header_hash: Bytes::new(), ..state.into() }) }
    }
}

/// A request for a metadata value.
#[derive(Clone, PartialEq, Eq, Message, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct GetMetadataRequest {
    /// The key in ev-node's metadata store.
    #[prost(string, tag = "1")]
    #[serde(with = "json::string", skip_serializing_if = "String::is_empty")]
    pub key: String,
}

/// A metadata value.
#[derive(Clone, PartialEq, Eq, Message, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct GetMetadataResponse {
    /// The value. Numbers are encoded as eight little-endian bytes.
    #[prost(bytes = "bytes", tag = "1")]
    #[serde(with = "json::bytes", skip_serializing_if = "Bytes::is_empty")]
    pub value: Bytes,
}

/// The DA height at which the chain begins.
#[derive(Clone, Copy, PartialEq, Eq, Message, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct GetGenesisDaHeightResponse {
    /// The DA height. ev-node gives this field the tag 3 instead of 1.
    #[prost(uint64, tag = "3")]
    #[serde(with = "json::u64", skip_serializing_if = "json::is_zero")]
    pub height: u64,
}

/// The newest or oldest item in one of ev-node's two P2P stores, which hold headers and block data.
#[derive(Clone, PartialEq, Eq, Message, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct P2pStoreEntry {
    #[prost(uint64, tag = "1")]
    #[serde(with = "json::u64", skip_serializing_if = "json::is_zero")]
    pub height: u64,
    #[prost(bytes = "bytes", tag = "2")]
    #[serde(with = "json::bytes", skip_serializing_if = "Bytes::is_empty")]
    pub hash: Bytes,
    #[prost(message, optional, tag = "3")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time: Option<Timestamp>,
}

#[derive(Clone, PartialEq, Eq, Message, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct P2pStoreSnapshot {
    /// `Header Store` or `Data Store`.
    #[prost(string, tag = "1")]
    #[serde(with = "json::string", skip_serializing_if = "String::is_empty")]
    pub label: String,
    #[prost(uint64, tag = "2")]
    #[serde(with = "json::u64", skip_serializing_if = "json::is_zero")]
    pub height: u64,
    /// The newest item.
    #[prost(message, optional, tag = "4")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub head: Option<P2pStoreEntry>,
    /// The oldest item.
    #[prost(message, optional, tag = "6")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tail: Option<P2pStoreEntry>,
}

#[derive(Clone, PartialEq, Eq, Message, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct GetP2pStoreInfoResponse {
    /// The header store and the data store.
    #[prost(message, repeated, tag = "1")]
    #[serde(deserialize_with = "json::repeated", skip_serializing_if = "Vec::is_empty")]
    pub stores: Vec<P2pStoreSnapshot>,
}

/// A connected peer.
#[derive(Clone, PartialEq, Eq, Message, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct PeerInfo {
    /// The peer id.
    #[prost(string, tag = "1")]
    #[serde(with = "json::string", skip_serializing_if = "String::is_empty")]
    pub id: String,
    /// Go's `AddrInfo` as text: `{id: [addresses]}`.
    #[prost(string, tag = "2")]
    #[serde(with = "json::string", skip_serializing_if = "String::is_empty")]
    pub address: String,
}

/// The connected peers.
#[derive(Clone, PartialEq, Eq, Message, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct GetPeerInfoResponse {
    #[prost(message, repeated, tag = "1")]
    #[serde(deserialize_with = "json::repeated", skip_serializing_if = "Vec::is_empty")]
    pub peers: Vec<PeerInfo>,
}

/// This node's peer id and addresses.
#[derive(Clone, PartialEq, Eq, Message, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct NetInfo {
    /// The peer id.
    #[prost(string, tag = "1")]
    #[serde(with = "json::string", skip_serializing_if = "String::is_empty")]
    pub id: String,
    /// The listen addresses, each ending in `/p2p/<id>`.
    #[prost(string, repeated, tag = "2")]
    #[serde(
        deserialize_with = "json::repeated",
        skip_serializing_if = "Vec::is_empty",
        alias = "listen_addresses"
    )]
    pub listen_addresses: Vec<String>,
    /// Always empty in ev-node.
    #[prost(string, repeated, tag = "3")]
    #[serde(
        deserialize_with = "json::repeated",
        skip_serializing_if = "Vec::is_empty",
        alias = "connected_peers"
    )]
    pub connected_peers: Vec<String>,
}

/// The reply to `GetNetInfo`.
#[derive(Clone, PartialEq, Eq, Message, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct GetNetInfoResponse {
    #[prost(message, optional, tag = "1")]
    #[serde(skip_serializing_if = "Option::is_none", alias = "net_info")]
    pub net_info: Option<NetInfo>,
}

/// The DA namespaces.
#[derive(Clone, PartialEq, Eq, Message, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct GetNamespaceResponse {
    /// The header namespace, as `0x` and 58 hex digits.
    #[prost(string, tag = "1")]
    #[serde(with = "json::string", skip_serializing_if = "String::is_empty", alias = "header_namespace")]
    pub header_namespace: String,
    /// The data namespace, as `0x` and 58 hex digits.
    #[prost(string, tag = "2")]
    #[serde(with = "json::string", skip_serializing_if = "String::is_empty", alias = "data_namespace")]
    pub data_namespace: String,
}

impl GetNamespaceResponse {
    /// Creates the response for these namespaces.
    #[must_use]
    pub fn of(header: Namespace, data: Namespace) -> Self {
        Self { header_namespace: header.to_string(), data_namespace: data.to_string() }
    }
}

/// A node's health. ev-node removed the health service in v1.2, but clients still call it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, prost::Enumeration)]
#[repr(i32)]
pub enum HealthStatus {
    /// The health is unknown.
    Unknown = 0,
    /// The node is healthy.
    Pass = 1,
    /// The node works but is degraded.
    Warn = 2,
    /// The node does not work.
    Fail = 3,
}

/// The reply of the health service.
#[derive(Clone, PartialEq, Eq, Message, Serialize)]
pub struct GetHealthResponse {
    /// A [`HealthStatus`].
    #[prost(enumeration = "HealthStatus", tag = "1")]
    #[serde(serialize_with = "by_name")]
    pub status: i32,
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
fn by_name<S: Serializer>(status: &i32, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(match HealthStatus::try_from(*status) {
        Ok(HealthStatus::Pass) => "PASS",
        Ok(HealthStatus::Warn) => "WARN",
        Ok(HealthStatus::Fail) => "FAIL",
        Ok(HealthStatus::Unknown) | Err(_) => "UNKNOWN",
    })
}

impl GetHealthResponse {
    /// Creates the response for this status.
    #[must_use]
    pub fn of(status: HealthStatus) -> Self {
        Self { status: status.into() }
    }
}

/// The identity of the chain's signer.
#[derive(Clone, PartialEq, Eq, Message, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct GetSignerInfoResponse {
    /// The proposer address from the genesis.
    #[prost(bytes = "bytes", tag = "1")]
    #[serde(with = "json::bytes", skip_serializing_if = "Bytes::is_empty")]
    pub address: Bytes,
}

impl P2pStoreEntry {
    /// Creates an entry for a header or for block data.
    #[must_use]
    pub fn of(height: Height, hash: crate::types::Hash, time: crate::types::Timestamp) -> Self {
        Self { height: height.0, hash: hash.to_bytes(), time: Some(time.into()) }
    }
}
