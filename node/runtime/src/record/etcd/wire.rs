//! The messages of etcd's `KV` and `Maintenance` services, reduced to the fields that the record uses.
//!
//! A field of a `oneof` is declared as optional, which has the same encoding.

use prost::Message;

pub(super) const RANGE: &str = "/etcdserverpb.KV/Range";
pub(super) const TXN: &str = "/etcdserverpb.KV/Txn";
pub(super) const STATUS: &str = "/etcdserverpb.Maintenance/Status";

#[derive(Clone, PartialEq, Message)]
pub(super) struct ResponseHeader {
    #[prost(uint64, tag = "1")]
    pub(super) cluster_id: u64,
    /// The revision of the store after the request.
    #[prost(int64, tag = "3")]
    pub(super) revision: i64,
}

/// A linearizable read of one key.
#[derive(Clone, PartialEq, Message)]
pub(super) struct RangeRequest {
    #[prost(bytes = "vec", tag = "1")]
    pub(super) key: Vec<u8>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct RangeResponse {
    #[prost(message, optional, tag = "1")]
    pub(super) header: Option<ResponseHeader>,
    #[prost(message, repeated, tag = "2")]
    pub(super) kvs: Vec<KeyValue>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct KeyValue {
    #[prost(int64, tag = "2")]
    pub(super) create_revision: i64,
    #[prost(int64, tag = "3")]
    pub(super) mod_revision: i64,
    #[prost(bytes = "vec", tag = "5")]
    pub(super) value: Vec<u8>,
}

/// A condition that a property of a key equals the given one.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Compare {
    #[prost(int32, tag = "2")]
    target: i32,
    #[prost(bytes = "vec", tag = "3")]
    key: Vec<u8>,
    #[prost(int64, optional, tag = "5")]
    create_revision: Option<i64>,
    #[prost(int64, optional, tag = "6")]
    mod_revision: Option<i64>,
    #[prost(bytes = "vec", optional, tag = "7")]
    value: Option<Vec<u8>>,
}

impl Compare {
    /// Holds if the key was created at `revision`. A key that does not exist has revision 0.
    pub(super) fn created_at(key: &str, revision: i64) -> Self {
        Self { target: 1, key: key.into(), create_revision: Some(revision), ..Self::default() }
    }

    /// Holds if the key was last written at `revision`.
    pub(super) fn modified_at(key: &str, revision: i64) -> Self {
        Self { target: 2, key: key.into(), mod_revision: Some(revision), ..Self::default() }
    }

    /// Holds if the key exists and has this value.
    pub(super) fn has_value(key: &str, value: &[u8]) -> Self {
        Self { target: 3, key: key.into(), value: Some(value.to_vec()), ..Self::default() }
    }
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct PutRequest {
    #[prost(bytes = "vec", tag = "1")]
    pub(super) key: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    pub(super) value: Vec<u8>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct RequestOp {
    #[prost(message, optional, tag = "2")]
    pub(super) put: Option<PutRequest>,
}

/// Applies `success` atomically if all of `compare` hold.
#[derive(Clone, PartialEq, Message)]
pub(super) struct TxnRequest {
    #[prost(message, repeated, tag = "1")]
    pub(super) compare: Vec<Compare>,
    #[prost(message, repeated, tag = "2")]
    pub(super) success: Vec<RequestOp>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct TxnResponse {
    #[prost(message, optional, tag = "1")]
    pub(super) header: Option<ResponseHeader>,
    #[prost(bool, tag = "2")]
    pub(super) succeeded: bool,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct StatusResponse {
    #[prost(int64, tag = "3")]
    db_size: i64,
    /// The active alarms, as text.
    #[prost(string, repeated, tag = "8")]
    errors: Vec<String>,
    /// Zero before etcd 3.6, and negative if the quota is disabled.
    #[prost(int64, tag = "12")]
    db_size_quota: i64,
}

impl StatusResponse {
    /// Returns the room below the quota, if the status shows it.
    pub(super) fn free_bytes(&self) -> Option<f64> {
        if self.errors.iter().any(|alarm| alarm.contains("NOSPACE")) {
            return Some(0.0);
        }
        (self.db_size_quota > 0).then_some(self.db_size_quota as f64 - self.db_size as f64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_status_shows_the_room_by_its_quota_or_its_alarm() {
        let free = |bytes: &[u8]| StatusResponse::decode(bytes).unwrap().free_bytes();
        assert_eq!(free(b"\x18\x0a\x60\x64"), Some(90.0));
        assert_eq!(free(b"\x18\x0a\x42\x0dalarm:NOSPACE"), Some(0.0));
        assert_eq!(free(b"\x18\x0a"), None);
    }
}
