//! The JSON types of Celestia's JSON-RPC API.
//!
//! Decoding tolerates the differences between servers: lowercase or capitalised keys, numbers as strings,
//! `null` for an empty list, and unknown keys. Encoding matches ev-node exactly.

use baton_messages::da::{Blob, DaHead, Namespace, blob_commitment};
use baton_messages::types::{DaHeight, Hash, Timestamp};
use bytes::Bytes;
use serde::{Deserialize, Serialize, Serializer};
use serde_with::base64::Base64;
use serde_with::{DisplayFromStr, PickFirst, serde_as};

/// Returns whether `text` starts like a JSON object. Successful decoding does not prove this, because serde
/// also decodes a struct from a JSON array.
#[must_use]
pub fn is_object(text: &[u8]) -> bool {
    text.trim_ascii_start().first() == Some(&b'{')
}

/// A namespace: base64 of its 29 bytes.
#[serde_as]
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct NamespaceJson(#[serde_as(as = "Base64")] pub [u8; 29]);

impl From<Namespace> for NamespaceJson {
    fn from(namespace: Namespace) -> Self {
        Self(namespace.0)
    }
}

/// A blob commitment: base64 of its 32 bytes.
#[serde_as]
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct CommitmentJson(#[serde_as(as = "Base64")] pub [u8; 32]);

impl From<Hash> for CommitmentJson {
    fn from(commitment: Hash) -> Self {
        Self(commitment.0)
    }
}

#[serde_as]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlobJson {
    #[serde(alias = "Namespace")]
    pub namespace: NamespaceJson,
    /// The payload. Go encodes a nil slice as `null`.
    #[serde_as(as = "Option<Base64>")]
    #[serde(default, alias = "Data")]
    pub data: Option<Vec<u8>>,
    /// The blob's format version: 1 if the blob includes its signer, otherwise 0.
    #[serde(default, alias = "ShareVersion")]
    pub share_version: u8,
    /// The commitment to the data.
    #[serde(default, alias = "Commitment")]
    pub commitment: Option<CommitmentJson>,
    /// The position in the DA block of the blob's first share (Celestia's unit of storage). A submission sets
    /// it to -1.
    #[serde(default = "no_index", alias = "Index")]
    pub index: i64,
    /// The signer of a version 1 blob. Omitted otherwise, because ev-node refuses an empty signer.
    #[serde_as(as = "Option<Base64>")]
    #[serde(default, skip_serializing_if = "Option::is_none", alias = "Signer")]
    pub signer: Option<Vec<u8>>,
}

const fn no_index() -> i64 {
    -1
}

impl From<&Blob> for BlobJson {
    fn from(blob: &Blob) -> Self {
        Self {
            namespace: blob.namespace.into(),
            data: Some(blob.data.to_vec()),
            share_version: 0,
            commitment: Some(blob_commitment(&blob.namespace, &blob.data).into()),
            index: no_index(),
            signer: None,
        }
    }
}

/// Blobs to submit. Converted and encoded one at a time.
#[derive(Clone, Copy, Debug)]
pub struct SubmissionJson<'a>(pub &'a [Blob]);

impl Serialize for SubmissionJson<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.0.iter().map(BlobJson::from))
    }
}

impl BlobJson {
    /// Converts to a `Blob`. Returns `None` if the data is empty, since no DA layer stores empty blobs.
    #[must_use]
    pub fn into_blob(self) -> Option<Blob> {
        let data = self.data.filter(|data| !data.is_empty())?;
        Some(Blob { namespace: Namespace(self.namespace.0), data: Bytes::from(data) })
    }
}

/// The fields of a DA block header that Baton uses. Depending on the server, the height appears in up to
/// three places, as a number or a string.
#[serde_as]
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
pub struct HeaderJson {
    #[serde(default, alias = "Header")]
    header: Option<InnerHeaderJson>,
    #[serde(default, alias = "Commit")]
    commit: Option<CommitJson>,
    #[serde_as(as = "Option<PickFirst<(_, DisplayFromStr)>>")]
    #[serde(default, alias = "Height")]
    height: Option<u64>,
    #[serde(default, alias = "Time")]
    time: Option<jiff::Timestamp>,
    #[serde(default, alias = "ChainID")]
    chain_id: Option<String>,
}

#[serde_as]
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
struct InnerHeaderJson {
    #[serde_as(as = "Option<PickFirst<(_, DisplayFromStr)>>")]
    #[serde(default, alias = "Height")]
    height: Option<u64>,
    #[serde(default, alias = "Time")]
    time: Option<jiff::Timestamp>,
    #[serde(default, alias = "ChainID")]
    chain_id: Option<String>,
}

#[serde_as]
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
struct CommitJson {
    #[serde_as(as = "Option<PickFirst<(_, DisplayFromStr)>>")]
    #[serde(default, alias = "Height")]
    height: Option<u64>,
}

impl HeaderJson {
    /// Returns the id of the DA network, if the header has one.
    #[must_use]
    pub fn network(&self) -> Option<&str> {
        let inner = self.header.as_ref().and_then(|inner| inner.chain_id.as_deref());
        [inner, self.chain_id.as_deref()].into_iter().flatten().find(|id| !id.is_empty())
    }

    /// Returns whether validators have committed the block, as on Celestia. Development servers send no commit.
    #[must_use]
    pub fn has_commit(&self) -> bool {
        self.commit.as_ref().is_some_and(|commit| commit.height > Some(0))
    }

    /// Returns the height and the time of the DA block. Prefers the values in the nested `header` field,
    /// unless they are missing or zero. The returned time is zero if no field has a time.
    #[must_use]
    pub fn head(&self) -> DaHead {
        let inner = self.header.clone().unwrap_or_default();
        let commit = self.commit.as_ref().and_then(|commit| commit.height);
        let heights = [inner.height, self.height, commit];
        let height = heights.into_iter().flatten().find(|height| *height != 0).unwrap_or(0);
        let times = [inner.time, self.time];
        let time = times.into_iter().flatten().find_map(nanoseconds).unwrap_or_default();
        DaHead { height: DaHeight(height), time }
    }
}

/// Converts a time to a `Timestamp`. Returns `None` for a time at or before the Unix epoch, such as Go's zero
/// time in the year 1.
fn nanoseconds(time: jiff::Timestamp) -> Option<Timestamp> {
    i64::try_from(time.as_nanosecond())
        .ok()
        .and_then(|nanos| u64::try_from(nanos).ok())
        .filter(|nanos| *nanos != 0)
        .map(Timestamp)
}

/// A subscription's event for one DA block. celestia-node capitalises the keys.
#[derive(Clone, Debug, Deserialize)]
pub struct SubscriptionJson {
    /// The blobs of the namespace; `null` when there are none.
    #[serde(default, alias = "Blobs")]
    pub blobs: Option<Vec<BlobJson>>,
    /// The height of the block.
    #[serde(alias = "Height")]
    pub height: u64,
    /// The header, if the server sends it.
    #[serde(default, alias = "Header")]
    pub header: Option<HeaderJson>,
}

/// The second parameter of `blob.Submit`. Fields with zero values are omitted.
///
/// Also parses ev-node's `da.submit_options` setting. Unknown keys are refused.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct SubmitOptions {
    /// The price per gas, in utia; only honoured together with `is_gas_price_set`.
    #[serde(skip_serializing_if = "is_zero")]
    pub gas_price: f64,
    /// Whether `gas_price` applies.
    #[serde(skip_serializing_if = "is_false")]
    pub is_gas_price_set: bool,
    /// The highest estimated price per gas to accept, in utia.
    #[serde(skip_serializing_if = "is_zero")]
    pub max_gas_price: f64,
    /// The gas limit; 0 lets the node estimate it.
    #[serde(skip_serializing_if = "is_none_gas")]
    pub gas: u64,
    /// 1 for low, 2 for medium, 3 for high. With 0, the DA node chooses.
    #[serde(skip_serializing_if = "is_no_priority")]
    pub tx_priority: i64,
    /// The name of the key in the DA node's keyring.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub key_name: String,
    /// The account that signs.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub signer_address: String,
    /// The account that pays.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub fee_granter_address: String,
}

impl SubmitOptions {
    /// Returns the options that determine the fee.
    #[must_use]
    pub fn pricing(&self) -> crate::da_cost::Pricing {
        crate::da_cost::Pricing {
            gas_price: (self.is_gas_price_set && self.gas_price >= 0.0).then_some(self.gas_price),
            gas_limit: (self.gas > 0).then_some(self.gas),
        }
    }
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "the signature serde asks for")]
fn is_zero(value: &f64) -> bool {
    *value == 0.0
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "the signature serde asks for")]
const fn is_false(value: &bool) -> bool {
    !*value
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "the signature serde asks for")]
const fn is_none_gas(value: &u64) -> bool {
    *value == 0
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "the signature serde asks for")]
const fn is_no_priority(value: &i64) -> bool {
    *value == 0
}

#[cfg(test)]
mod tests {
    use super::*;

    fn head(json: &str) -> DaHead {
        serde_json::from_str::<HeaderJson>(json).unwrap().head()
    }

    #[test]
    fn a_header_of_local_da_has_its_height_at_the_top_as_a_string() {
        let json = r#"{"header":{"chain_id":"","height":0,"time":"0001-01-01T00:00:00Z"},"commit":{"height":0},
            "dah":{"row_roots":null,"column_roots":null},"height":"7","chain_id":"local-da",
            "time":"2025-01-02T03:04:05.000000006Z"}"#;
        let time = Timestamp(1_735_787_045_000_000_006);
        assert_eq!(head(json), DaHead { height: DaHeight(7), time });
    }

    #[test]
    fn a_header_of_celestia_has_its_height_nested_as_a_string() {
        let json = r#"{"header":{"chain_id":"mocha-4","height":"8000000","time":"2025-01-02T03:04:05Z"},
            "commit":{"height":"8000000"},"dah":{"row_roots":["AA=="],"column_roots":["AA=="]},"validator_set":{}}"#;
        let time = Timestamp(1_735_787_045_000_000_000);
        assert_eq!(head(json), DaHead { height: DaHeight(8_000_000), time });
    }

    #[test]
    fn a_header_of_ev_node_has_its_heights_nested_as_numbers() {
        assert_eq!(head(r#"{"header":{"height":9,"time":"1970-01-01T00:00:01Z"}}"#).height, DaHeight(9));
        assert_eq!(head(r#"{"commit":{"height":10}}"#).height, DaHeight(10));
        assert_eq!(head(r#"{"Height":11}"#).height, DaHeight(11));
        assert_eq!(head("{}"), DaHead::default());
    }

    #[test]
    fn a_blob_is_written_as_ev_node_writes_it() {
        let namespace = Namespace([0; 29]);
        let blob = Blob { namespace, data: Bytes::from_static(b"hello") };
        let commitment =
            serde_json::to_value(CommitmentJson::from(blob_commitment(&namespace, b"hello"))).unwrap();
        let expected = serde_json::json!({
            "namespace": "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=",
            "data": "aGVsbG8=",
            "share_version": 0,
            "commitment": commitment,
            "index": -1,
        });
        assert_eq!(serde_json::to_value(BlobJson::from(&blob)).unwrap(), expected);
    }

    #[test]
    fn an_event_of_celestia_has_capitalised_keys() {
        let json = r#"{"Blobs":[{"namespace":"AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=","data":"AQ==","share_version":0,
            "commitment":null,"index":4,"signer":null}],"Height":12,"Header":{"height":12}}"#;
        let event: SubscriptionJson = serde_json::from_str(json).unwrap();
        assert_eq!(event.height, 12);
        assert_eq!(event.header.unwrap().head().height, DaHeight(12));
        assert_eq!(event.blobs.unwrap().remove(0).into_blob().unwrap().data.as_ref(), [1]);
        let empty: SubscriptionJson = serde_json::from_str(r#"{"blobs":null,"height":13}"#).unwrap();
        assert!(empty.blobs.is_none() && empty.header.is_none());
    }

    #[test]
    fn submit_options_omit_unset_fields() {
        assert_eq!(serde_json::to_string(&SubmitOptions::default()).unwrap(), "{}");
        let json = r#"{"gas_price":0.002,"is_gas_price_set":true,"tx_priority":2,"key_name":"da"}"#;
        let options: SubmitOptions = serde_json::from_str(json).unwrap();
        assert_eq!(serde_json::to_string(&options).unwrap(), json);
        assert!(serde_json::from_str::<SubmitOptions>(r#"{"gas_prise":1}"#).is_err());
    }
}
