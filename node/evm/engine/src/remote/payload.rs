//! Payload attributes sent to the Ethereum client, and the payloads and blocks that it returns.

use std::fmt;

use alloy_consensus::Header;
use alloy_primitives::{Address, B256, Bytes, U64, U256};
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};

use super::Dialect;

/// A block as returned by the client's `eth_getBlockByNumber`.
#[derive(Clone, Debug, Deserialize)]
pub struct ClientBlock {
    pub hash: B256,
    #[serde(flatten)]
    pub header: Header,
    /// The hashes of its transactions. Empty if the client can read only the header.
    #[serde(default)]
    pub transactions: Vec<B256>,
}

/// The attributes of a block to be built.
///
/// ev-node uses the same values, so Baton and ev-node build the same block from the same transactions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BlockAttributes {
    pub number: u64,
    /// The timestamp, in seconds.
    pub time: u64,
    /// The parent's hash.
    pub parent: B256,
    /// The gas limit. It is copied from the parent, because it never changes on this chain.
    pub gas_limit: u64,
    /// The account that receives the fees.
    pub fee_recipient: Address,
}

impl BlockAttributes {
    /// Returns the attributes for the child of `parent`. The timestamp is `seconds`, or the earliest
    /// timestamp that the client allows, whichever is later.
    #[must_use]
    pub(crate) fn after(
        parent: &ClientBlock,
        seconds: u64,
        dialect: Dialect,
        fee_recipient: Address,
    ) -> Self {
        let earliest = parent.header.timestamp + u64::from(dialect.needs_rising_seconds());
        Self {
            number: parent.header.number + 1,
            time: seconds.max(earliest),
            parent: parent.hash,
            gas_limit: parent.header.gas_limit,
            fee_recipient,
        }
    }

    /// Returns the `prevRandao` value, which is the block number.
    pub(super) fn randao(&self) -> B256 {
        U256::from(self.number).into()
    }

    /// Returns the standard payload attributes.
    #[must_use]
    pub fn attributes(&self) -> Value {
        json!({
            // geth requires a hex string, not a JSON number.
            "timestamp": U64::from(self.time),
            "prevRandao": self.randao(),
            "suggestedFeeRecipient": self.fee_recipient,
            "withdrawals": [],
            "parentBeaconBlockRoot": B256::ZERO,
        })
    }

    /// Returns the payload attributes with ev-reth's extensions: the transactions and the gas limit.
    #[must_use]
    pub fn evolve_attributes(&self, txs: &[Bytes]) -> Value {
        let mut attributes = self.attributes();
        attributes["transactions"] = json!(txs);
        // ev-reth requires a JSON number, not a hex string.
        attributes["gasLimit"] = json!(self.gas_limit);
        attributes
    }

    /// Returns whether a block of the client has these attributes. Transactions are not compared.
    #[must_use]
    pub fn is(&self, seen: &ClientBlock) -> bool {
        let header = &seen.header;
        // If the requested fee recipient is the zero address, ev-reth may use another address. In that case,
        // accept any recipient.
        let recipient = self.fee_recipient.is_zero() || header.beneficiary == self.fee_recipient;
        header.parent_hash == self.parent
            && header.timestamp == self.time
            && header.mix_hash == self.randao()
            && header.gas_limit == self.gas_limit
            && recipient
    }
}

/// The client's response to a payload request.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Envelope {
    execution_payload: Box<RawValue>,
    #[serde(default)]
    execution_requests: Option<Vec<Bytes>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Fields {
    parent_hash: B256,
    block_hash: B256,
    state_root: B256,
    block_number: U64,
    timestamp: U64,
    gas_limit: U64,
    transactions: Vec<Bytes>,
    #[serde(default)]
    slot_number: Option<serde::de::IgnoredAny>,
    #[serde(default)]
    block_access_list: Option<serde::de::IgnoredAny>,
}

/// A block that has been built but not yet validated with `newPayload`.
#[derive(Clone)]
pub struct Payload {
    pub hash: B256,
    /// The state root after the block.
    pub root: B256,
    pub txs: Vec<Bytes>,
    pub gas_limit: u64,
    /// The parent hash, block number and timestamp.
    pub place: (B256, u64, u64),
    /// Whether the payload has fields of the Amsterdam fork.
    pub is_amsterdam: bool,
    /// The client's original JSON, which preserves the fields of future forks.
    pub raw: Box<RawValue>,
    /// Execution requests for the beacon chain (EIP-7685). A rollup has none.
    pub requests: Vec<Bytes>,
}

impl fmt::Debug for Payload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Payload")
            .field("hash", &self.hash)
            .field("txs", &self.txs.len())
            .finish_non_exhaustive()
    }
}

impl Payload {
    /// Parses the client's response to a payload request.
    ///
    /// # Errors
    ///
    /// Returns an error if a required field is missing or malformed.
    pub(crate) fn read(answer: &RawValue) -> Result<Self, serde_json::Error> {
        let Envelope { execution_payload, execution_requests } = serde_json::from_str(answer.get())?;
        Self::of(execution_payload, execution_requests.unwrap_or_default())
    }

    /// Parses an execution payload.
    pub(super) fn of(raw: Box<RawValue>, requests: Vec<Bytes>) -> Result<Self, serde_json::Error> {
        let fields: Fields = serde_json::from_str(raw.get())?;
        Ok(Self {
            hash: fields.block_hash,
            root: fields.state_root,
            txs: fields.transactions,
            gas_limit: fields.gas_limit.to(),
            place: (fields.parent_hash, fields.block_number.to(), fields.timestamp.to()),
            is_amsterdam: fields.slot_number.is_some() || fields.block_access_list.is_some(),
            raw,
            requests,
        })
    }
}

/// Returns, for each item of `asked`, whether `block` includes it. Returns `None` if `block` is not a
/// subsequence of `asked`.
#[must_use]
pub(crate) fn taken<T: PartialEq>(asked: &[T], block: &[T]) -> Option<Vec<bool>> {
    let mut left = block.iter().peekable();
    let taken = asked.iter().map(|item| left.next_if_eq(&item).is_some()).collect();
    left.next().is_none().then_some(taken)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seen(time: u64) -> ClientBlock {
        let header = Header { number: 6, timestamp: time, gas_limit: 30_000_000, ..Header::default() };
        ClientBlock { hash: B256::repeat_byte(9), header, transactions: vec![] }
    }

    #[test]
    fn omitted_transactions_are_found_by_subsequence_matching() {
        assert_eq!(taken(&[1, 2, 3], &[1, 3]), Some(vec![true, false, true]));
        assert_eq!(taken(&[1, 1, 2], &[1, 2]), Some(vec![true, false, true]));
        assert_eq!(taken(&[1, 2], &[]), Some(vec![false, false]));
        assert_eq!(taken(&[1, 2], &[2, 1]), None, "another order is another list");
        assert_eq!(taken(&[1], &[1, 4]), None, "nobody asked for 4");
    }

    #[test]
    fn timestamps_strictly_increase_only_in_the_testing_dialect() {
        let after =
            |seconds, dialect| BlockAttributes::after(&seen(100), seconds, dialect, Address::ZERO).time;
        assert_eq!([99, 100, 105].map(|time| after(time, Dialect::Testing)), [101, 101, 105]);
        assert_eq!([99, 100, 105].map(|time| after(time, Dialect::Evolve)), [100, 100, 105]);
    }

    /// ev-reth needs `gasLimit` as a JSON number, and geth needs `timestamp` as a hex string.
    #[test]
    fn attributes_use_the_number_formats_that_clients_expect() {
        let wanted = BlockAttributes::after(&seen(100), 255, Dialect::Evolve, Address::repeat_byte(1));
        let attributes = wanted.evolve_attributes(&[Bytes::from_static(&[2, 1])]).to_string();
        assert!(attributes.contains(r#""timestamp":"0xff""#), "{attributes}");
        assert!(attributes.contains(r#""gasLimit":30000000"#), "{attributes}");
        assert!(attributes.contains(r#""transactions":["0x0201"]"#), "{attributes}");
        let randao = format!(r#""prevRandao":"0x{:064x}""#, 7);
        assert!(attributes.contains(&randao), "{attributes}");
        assert!(wanted.attributes().get("transactions").is_none(), "geth would ignore them");
    }

    #[test]
    fn a_block_matches_only_if_it_has_the_wanted_attributes() {
        let wanted = BlockAttributes::after(&seen(100), 101, Dialect::Testing, Address::repeat_byte(1));
        let header = Header {
            parent_hash: wanted.parent,
            number: 7,
            timestamp: 101,
            gas_limit: 30_000_000,
            mix_hash: U256::from(7).into(),
            beneficiary: Address::repeat_byte(1),
            ..Header::default()
        };
        let of = |header: Header| ClientBlock { header, ..seen(0) };
        assert!(wanted.is(&of(header.clone())));
        assert!(!wanted.is(&of(Header { timestamp: 102, ..header.clone() })));
        assert!(!wanted.is(&of(Header { beneficiary: Address::ZERO, ..header.clone() })));
        assert!(!wanted.is(&of(Header { parent_hash: B256::ZERO, ..header })));
    }
}
