//! Reads JSON as Go does: a field's name may have any letter case, `null` means absent, and the last value counts.
//!
//! The parameters' types expect one spelling and mostly skip other names. Many flatten their fields, which hides the
//! names from a deserialiser, so the names are listed here.

use std::fmt;

use serde::Deserializer;
use serde::de::{DeserializeSeed, Error, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Value};

/// The fields of all parameters. Other names, such as addresses and the tracers of `muxTracer`, stay as they are.
#[rustfmt::skip]
const FIELDS: &[&str] = &[
    // Transactions
    "from", "to", "data", "input", "value", "gas", "gasPrice", "maxFeePerGas", "maxPriorityFeePerGas", "nonce", "type",
    "chainId", "accessList", "address", "storageKeys", "authorizationList", "yParity", "v", "r", "s", "maxFeePerBlobGas",
    "blobVersionedHashes", "blobs", "commitments", "proofs", "cellProofs",
    // Blocks and filters
    "blockNumber", "blockHash", "requireCanonical", "fromBlock", "toBlock", "topics", "transactionHashes", "fromAddress",
    "toAddress", "mode", "after", "count",
    // Overrides
    "stateOverrides", "balance", "code", "state", "stateDiff", "movePrecompileToAddress", "blockOverrides", "number",
    "difficulty", "time", "timestamp", "gasLimit", "feeRecipient", "coinbase", "prevRandao", "random", "baseFeePerGas",
    "baseFee", "blobBaseFee", "beaconRoot", "parentBeaconBlockRoot", "withdrawals", "index", "validatorIndex", "amount",
    // Simulations
    "blockStateCalls", "calls", "traceTransfers", "validation", "returnFullTransactions",
    // Tracers
    "tracer", TRACER_CONFIG, "timeout", "txIndex", "enableMemory", "disableMemory", "disableStack", "disableStorage",
    "enableReturnData", "disableReturnData", "debug", "limit", "onlyTopCall", "withLog", "diffMode", "disableCode",
    "includeEmpty", "includePrecompiles", "convertParityErrors", "ignoredOpcodes", "stackTopItemsSize",
];

const TRACER_CONFIG: &str = "tracerConfig";

/// Parses JSON, gives each field its usual name, and omits the fields that are `null`.
///
/// # Errors
///
/// Returns an error if `json` is malformed or nested too deeply.
pub(super) fn parse(json: &str) -> serde_json::Result<Value> {
    let mut reader = serde_json::Deserializer::from_str(json);
    let value = Reader::Parameters.deserialize(&mut reader)?;
    reader.end()?;
    Ok(value)
}

fn is_built_in_tracer(name: &str) -> bool {
    name.ends_with("Tracer")
}

/// Returns whether a `null` under this name is an empty value: a tracer without options, or an account without slots.
fn keeps_null(name: &str) -> bool {
    is_built_in_tracer(name) || name == "storageKeys"
}

/// The deserialiser of one part of a request.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Reader {
    Parameters,
    TracerConfig,
}

impl<'de> DeserializeSeed<'de> for Reader {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Value, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Reader {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON value")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Value, A::Error> {
        let mut fields = Map::new();
        while let Some(mut name) = entries.next_key::<String>()? {
            if let Some(usual) = FIELDS.iter().find(|field| field.eq_ignore_ascii_case(&name)) {
                name.replace_range(.., usual);
            }
            // The options of an external client's JavaScript tracer must stay as they are.
            let value: Value =
                if name == TRACER_CONFIG { entries.next_value()? } else { entries.next_value_seed(self)? };
            if value.is_null() && !keeps_null(&name) {
                fields.remove(&name);
            } else {
                fields.insert(name, value);
            }
        }
        if self == Self::Parameters
            && fields.get("tracer").and_then(Value::as_str).is_some_and(is_built_in_tracer)
            && let Some(config) = fields.get_mut(TRACER_CONFIG)
        {
            *config = Self::TracerConfig.deserialize(config.take()).map_err(A::Error::custom)?;
        }
        // Go has one struct for both kinds of block, and reads this field only with a hash.
        if fields.contains_key("blockNumber") {
            fields.remove("requireCanonical");
        }
        Ok(Value::Object(fields))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<Value, A::Error> {
        std::iter::from_fn(|| elements.next_element_seed(self).transpose()).collect()
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_i64<E>(self, value: i64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_u64<E>(self, value: u64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_f64<E>(self, value: f64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_str<E>(self, value: &str) -> Result<Value, E> {
        Ok(value.into())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_last_spelling_of_a_field_counts() {
        assert_eq!(parse(r#"{"to":1,"TO":2,"Gas":3,"gas":null}"#).unwrap(), json!({ "to": 2 }));
    }

    #[test]
    fn meaningful_nulls_and_foreign_names_stay() {
        for kept in [
            json!([null, { "topics": [null], "0xAb": 1.5, "storageKeys": null }]),
            json!({ "tracer": "muxTracer", "tracerConfig": { "callTracer": null } }),
            json!({ "tracer": "{ result() {} }", "tracerConfig": { "Limit": -1, "to": null } }),
        ] {
            assert_eq!(parse(&kept.to_string()).unwrap(), kept);
        }
    }

    #[test]
    fn deep_nesting_is_refused() {
        let deep = r#"{"tracer":"muxTracer","tracerConfig":"#.repeat(10_000) + "1" + &"}".repeat(10_000);
        assert!(parse(&deep).is_err());
    }
}
