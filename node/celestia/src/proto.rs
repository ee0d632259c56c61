//! The protobuf messages of celestia-app and the Cosmos SDK, reduced to the fields that Baton uses.
//!
//! Error texts are `bytes`, although their schema says `string`: the SDK puts raw addresses into them.

use bytes::Bytes;
use prost::Message;

/// The paths of the gRPC methods.
pub mod method {
    pub const NODE_INFO: &str = "/cosmos.base.tendermint.v1beta1.Service/GetNodeInfo";
    pub const ACCOUNT_INFO: &str = "/cosmos.auth.v1beta1.Query/AccountInfo";
    pub const BALANCE: &str = "/cosmos.bank.v1beta1.Query/Balance";
    pub const ALLOWANCE: &str = "/cosmos.feegrant.v1beta1.Query/Allowance";
    pub const GAS_PRICE: &str = "/celestia.core.v1.gas_estimation.GasEstimator/EstimateGasPrice";
    pub const BROADCAST: &str = "/cosmos.tx.v1beta1.Service/BroadcastTx";
    pub const TX_STATUS: &str = "/celestia.core.v1.tx.Tx/TxStatus";
}

/// The names of the messages inside an `Any`.
pub mod type_url {
    pub(crate) const PAY_FOR_BLOBS: &str = "/celestia.blob.v1.MsgPayForBlobs";
    pub(crate) const PUBLIC_KEY: &str = "/cosmos.crypto.secp256k1.PubKey";
    pub const BASIC_ALLOWANCE: &str = "/cosmos.feegrant.v1beta1.BasicAllowance";
    pub(crate) const PERIODIC_ALLOWANCE: &str = "/cosmos.feegrant.v1beta1.PeriodicAllowance";
    pub(crate) const ALLOWED_MSG_ALLOWANCE: &str = "/cosmos.feegrant.v1beta1.AllowedMsgAllowance";
}

/// The error codes of the codespace `sdk`.
pub mod code {
    pub const TX_DECODE: u32 = 2;
    pub const UNAUTHORIZED: u32 = 4;
    pub const INSUFFICIENT_FUNDS: u32 = 5;
    pub const UNKNOWN_ADDRESS: u32 = 9;
    pub(crate) const INSUFFICIENT_FEE: u32 = 13;
    pub(crate) const IN_MEMPOOL: u32 = 19;
    pub(crate) const MEMPOOL_FULL: u32 = 20;
    pub const TX_TOO_LARGE: u32 = 21;
    pub const TIMEOUT_HEIGHT: u32 = 30;
    pub const WRONG_SEQUENCE: u32 = 32;
    pub const NOT_FOUND: u32 = 38;
}

pub const DENOM: &str = "utia";
pub const TOKEN_HEADER: &str = "x-token";
/// The response header with the height of the state that a query has read.
pub const HEIGHT_HEADER: &str = "x-cosmos-block-height";
/// The mode in which a broadcast returns the verdict of the node's mempool.
pub const BROADCAST_MODE_SYNC: i32 = 2;

#[derive(Clone, PartialEq, Message)]
pub struct Any {
    #[prost(string, tag = "1")]
    pub type_url: String,
    #[prost(bytes = "vec", tag = "2")]
    pub value: Vec<u8>,
}

impl Any {
    #[must_use]
    pub fn pack(type_url: &str, message: &impl Message) -> Self {
        Self { type_url: type_url.to_owned(), value: message.encode_to_vec() }
    }

    /// Returns the message, if it is well-formed and has this name.
    #[must_use]
    pub(crate) fn unpack<M: Message + Default>(&self, type_url: &str) -> Option<M> {
        if self.type_url == type_url { M::decode(self.value.as_slice()).ok() } else { None }
    }
}

#[derive(Clone, PartialEq, Message)]
pub struct Coin {
    #[prost(string, tag = "1")]
    pub denom: String,
    #[prost(string, tag = "2")]
    pub amount: String,
}

impl Coin {
    #[must_use]
    pub fn of(utia: u64) -> Self {
        Self { denom: DENOM.to_owned(), amount: utia.to_string() }
    }

    /// Returns the amount, if it is one of utia. An amount above `u64::MAX` saturates.
    #[must_use]
    pub(crate) fn utia(&self) -> Option<u64> {
        let is_number = !self.amount.is_empty() && self.amount.bytes().all(|byte| byte.is_ascii_digit());
        (self.denom == DENOM && is_number).then(|| self.amount.parse().unwrap_or(u64::MAX))
    }
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct BlobTx {
    #[prost(bytes = "vec", tag = "1")]
    pub tx: Vec<u8>,
    #[prost(message, repeated, tag = "2")]
    pub blobs: Vec<BlobProto>,
    #[prost(string, tag = "3")]
    pub type_id: String,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct BlobProto {
    #[prost(bytes = "vec", tag = "1")]
    pub namespace_id: Vec<u8>,
    #[prost(bytes = "bytes", tag = "2")]
    pub data: Bytes,
    #[prost(uint32, tag = "3")]
    pub share_version: u32,
    #[prost(uint32, tag = "4")]
    pub namespace_version: u32,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct TxRaw {
    #[prost(bytes = "vec", tag = "1")]
    pub body: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    pub auth_info: Vec<u8>,
    #[prost(bytes = "vec", repeated, tag = "3")]
    pub signatures: Vec<Vec<u8>>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct SignDoc {
    #[prost(bytes = "vec", tag = "1")]
    pub body: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    pub auth_info: Vec<u8>,
    #[prost(string, tag = "3")]
    pub chain_id: String,
    #[prost(uint64, tag = "4")]
    pub account_number: u64,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct TxBody {
    #[prost(message, repeated, tag = "1")]
    pub messages: Vec<Any>,
    #[prost(uint64, tag = "3")]
    pub timeout_height: u64,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct MsgPayForBlobs {
    #[prost(string, tag = "1")]
    pub signer: String,
    #[prost(bytes = "vec", repeated, tag = "2")]
    pub namespaces: Vec<Vec<u8>>,
    #[prost(uint32, repeated, tag = "3")]
    pub blob_sizes: Vec<u32>,
    #[prost(bytes = "vec", repeated, tag = "4")]
    pub share_commitments: Vec<Vec<u8>>,
    #[prost(uint32, repeated, tag = "8")]
    pub share_versions: Vec<u32>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct AuthInfo {
    #[prost(message, repeated, tag = "1")]
    pub signer_infos: Vec<SignerInfo>,
    #[prost(message, optional, tag = "2")]
    pub fee: Option<Fee>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct SignerInfo {
    #[prost(message, optional, tag = "1")]
    pub public_key: Option<Any>,
    #[prost(message, optional, tag = "2")]
    pub mode_info: Option<ModeInfo>,
    #[prost(uint64, tag = "3")]
    pub sequence: u64,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct PubKey {
    #[prost(bytes = "vec", tag = "1")]
    pub key: Vec<u8>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct ModeInfo {
    #[prost(message, optional, tag = "1")]
    pub single: Option<SingleMode>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct SingleMode {
    #[prost(int32, tag = "1")]
    pub mode: i32,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Fee {
    #[prost(message, repeated, tag = "1")]
    pub amount: Vec<Coin>,
    #[prost(uint64, tag = "2")]
    pub gas_limit: u64,
    #[prost(string, tag = "4")]
    pub granter: String,
}

#[derive(Clone, PartialEq, Message)]
pub struct NodeInfoResponse {
    #[prost(message, optional, tag = "1")]
    pub info: Option<NodeInfo>,
}

#[derive(Clone, PartialEq, Message)]
pub struct NodeInfo {
    #[prost(string, tag = "4")]
    pub network: String,
}

#[derive(Clone, PartialEq, Message)]
pub struct AccountInfoRequest {
    #[prost(string, tag = "1")]
    pub address: String,
}

#[derive(Clone, PartialEq, Message)]
pub struct AccountInfoResponse {
    #[prost(message, optional, tag = "1")]
    pub info: Option<BaseAccount>,
}

#[derive(Clone, PartialEq, Message)]
pub struct BaseAccount {
    #[prost(uint64, tag = "3")]
    pub account_number: u64,
    #[prost(uint64, tag = "4")]
    pub sequence: u64,
}

#[derive(Clone, PartialEq, Message)]
pub struct BalanceRequest {
    #[prost(string, tag = "1")]
    pub address: String,
    #[prost(string, tag = "2")]
    pub denom: String,
}

#[derive(Clone, PartialEq, Message)]
pub struct BalanceResponse {
    #[prost(message, optional, tag = "1")]
    pub balance: Option<Coin>,
}

#[derive(Clone, PartialEq, Message)]
pub struct AllowanceRequest {
    #[prost(string, tag = "1")]
    pub granter: String,
    #[prost(string, tag = "2")]
    pub grantee: String,
}

#[derive(Clone, PartialEq, Message)]
pub struct AllowanceResponse {
    #[prost(message, optional, tag = "1")]
    pub grant: Option<Grant>,
}

#[derive(Clone, PartialEq, Message)]
pub struct Grant {
    #[prost(message, optional, tag = "3")]
    pub allowance: Option<Any>,
}

#[derive(Clone, PartialEq, Message)]
pub struct BasicAllowance {
    #[prost(message, repeated, tag = "1")]
    pub spend_limit: Vec<Coin>,
    #[prost(message, optional, tag = "2")]
    pub expiration: Option<Timestamp>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct PeriodicAllowance {
    #[prost(message, optional, tag = "1")]
    pub basic: Option<BasicAllowance>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct AllowedMsgAllowance {
    #[prost(message, optional, tag = "1")]
    pub allowance: Option<Any>,
    #[prost(string, repeated, tag = "2")]
    pub allowed_messages: Vec<String>,
}

#[derive(Clone, PartialEq, Message)]
pub struct Timestamp {
    #[prost(int64, tag = "1")]
    pub seconds: i64,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct GasPriceRequest {
    #[prost(int32, tag = "1")]
    pub tx_priority: i32,
}

#[derive(Clone, PartialEq, Message)]
pub struct GasPriceResponse {
    #[prost(double, tag = "1")]
    pub estimated_gas_price: f64,
}

#[derive(Clone, PartialEq, Message)]
pub struct BroadcastRequest {
    #[prost(bytes = "bytes", tag = "1")]
    pub tx_bytes: Bytes,
    #[prost(int32, tag = "2")]
    pub mode: i32,
}

#[derive(Clone, PartialEq, Message)]
pub struct BroadcastResponse {
    #[prost(message, optional, tag = "1")]
    pub tx_response: Option<TxResponse>,
}

#[derive(Clone, PartialEq, Message)]
pub struct TxResponse {
    #[prost(string, tag = "3")]
    pub codespace: String,
    #[prost(uint32, tag = "4")]
    pub code: u32,
    #[prost(bytes = "vec", tag = "6")]
    pub raw_log: Vec<u8>,
}

#[derive(Clone, PartialEq, Message)]
pub struct TxStatusRequest {
    #[prost(string, tag = "1")]
    pub tx_id: String,
}

#[derive(Clone, PartialEq, Message)]
pub struct TxStatusResponse {
    #[prost(int64, tag = "1")]
    pub height: i64,
    #[prost(uint32, tag = "3")]
    pub execution_code: u32,
    #[prost(bytes = "vec", tag = "4")]
    pub error: Vec<u8>,
    #[prost(string, tag = "5")]
    pub status: String,
}
