//! The criteria of log queries, filters and subscriptions.

use alloy_consensus::{Header, Sealed};
use alloy_eips::BlockNumberOrTag;
use alloy_primitives::{Address, B256, Bloom};
use alloy_rpc_types_eth::Filter;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// The criteria of a log query.
#[derive(Clone, Debug, Default)]
pub(crate) struct LogQuery {
    pub(super) filter: Filter,
    /// Minimum number of topics that a log must have to match. It equals the length of the query's topic
    /// list, including trailing `null` entries. A `null` matches any topic, but not a missing one.
    topics: usize,
}

impl<'de> Deserialize<'de> for LogQuery {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut fields = serde_json::Map::deserialize(deserializer)?;
        // Ignore unknown fields, as geth does.
        fields.retain(|name, _| {
            ["fromBlock", "toBlock", "blockHash", "address", "topics"].contains(&name.as_str())
        });
        let topics = fields.get("topics").and_then(Value::as_array).map_or(0, Vec::len);
        let filter = serde_json::from_value(Value::Object(fields)).map_err(serde::de::Error::custom)?;
        Ok(Self { filter, topics })
    }
}

impl Serialize for LogQuery {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let (from, to) = self.bounds();
        let fields = match self.filter.get_block_hash() {
            Some(hash) => self.with_terms(json!({ "blockHash": hash })),
            None => self.to_json_between(from, to),
        };
        fields.serialize(serializer)
    }
}

impl LogQuery {
    /// Returns the parameter of `eth_getLogs` for the same addresses and topics in another range.
    pub(super) fn to_json_between(&self, from: BlockNumberOrTag, to: BlockNumberOrTag) -> Value {
        self.with_terms(json!({ "fromBlock": from, "toBlock": to }))
    }

    /// Adds the addresses and topics to an object. `Filter`'s own serialisation drops trailing `null` topics.
    fn with_terms(&self, mut fields: Value) -> Value {
        let addresses: Vec<_> = self.filter.address.iter().collect();
        let positions = self.filter.topics.iter().take(self.topics);
        let topics: Vec<Option<Vec<_>>> =
            positions.map(|set| (!set.is_empty()).then(|| set.iter().collect())).collect();
        fields["address"] = json!(addresses);
        fields["topics"] = json!(topics);
        fields
    }

    /// Returns the first and the last block of the query. A missing bound means `latest`.
    pub(super) fn bounds(&self) -> (BlockNumberOrTag, BlockNumberOrTag) {
        let (from, to) = self.filter.block_option.as_range();
        (from.copied().unwrap_or_default(), to.copied().unwrap_or_default())
    }

    /// Returns the number of addresses, followed by the number of alternatives at each topic position.
    pub(super) fn term_counts(&self) -> impl Iterator<Item = usize> {
        std::iter::once(self.filter.address.len()).chain(self.filter.topics.iter().map(|topic| topic.len()))
    }

    /// Returns `false` if the block certainly has no matching log.
    pub(super) fn may_match(&self, header: &Sealed<Header>) -> bool {
        header.logs_bloom != Bloom::ZERO
            && self.filter.get_block_hash().is_none_or(|hash| hash == header.hash())
            && self.filter.matches_bloom(header.logs_bloom)
    }

    pub(super) fn matches(&self, address: Address, topics: &[B256]) -> bool {
        topics.len() >= self.topics
            && self.filter.matches_address(address)
            && self.filter.matches_topics(topics)
    }

    /// Applies `term` to the addresses, and to the alternatives at each topic position. Wildcards are omitted.
    pub(super) fn conditions<T>(&self, term: impl Fn(&[u8]) -> T) -> Vec<Vec<T>> {
        let addresses: Vec<_> = self.filter.address.iter().map(|address| term(address.as_slice())).collect();
        let topics =
            self.filter.topics.iter().map(|set| set.iter().map(|topic| term(topic.as_slice())).collect());
        // Later topics tend to be the most selective.
        topics.rev().chain([addresses]).filter(|terms| !terms.is_empty()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn trailing_null_topics_count_and_unknown_fields_are_ignored() {
        let query = |value| serde_json::from_value::<LogQuery>(value).map(|query| query.topics);
        assert_eq!(query(json!({})).unwrap(), 0);
        assert_eq!(query(json!({ "topics": [null, null], "limit": 1 })).unwrap(), 2);
        assert!(query(json!({ "topics": "x" })).is_err());
        assert!(query(json!([])).is_err());
    }

    #[test]
    fn a_query_survives_its_serialisation() {
        let (address, topic) = (Address::repeat_byte(1), B256::repeat_byte(2));
        for criteria in [
            json!({ "address": [address], "topics": [null, [topic], null], "fromBlock": "0x5", "toBlock": "finalized" }),
            json!({ "address": [], "topics": [], "blockHash": topic }),
        ] {
            assert_eq!(json!(serde_json::from_value::<LogQuery>(criteria.clone()).unwrap()), criteria);
        }
    }
}
