//! Raises the external client's suggested fees to `eth.min_tip`, which that client does not know.

use alloy_primitives::U128;
use serde_json::value::{RawValue, to_raw_value};
use serde_json::{Value, json};

use super::Gateway;
use crate::capacity::Cost;
use crate::table::Answer;

impl Gateway {
    /// Returns the client's `result`, without any suggestion that the pool would refuse.
    pub(super) async fn with_min_tip(&self, cost: Cost, method: &str, result: Box<RawValue>) -> Answer {
        let min_tip = self.shared.pool.min_tip();
        if min_tip == 0 || !matches!(method, "eth_maxPriorityFeePerGas" | "eth_gasPrice" | "eth_feeHistory") {
            return Ok(result);
        }
        let Ok(mut answer) = serde_json::from_str::<Value>(result.get()) else { return Ok(result) };
        let latest: Value = self.read(cost, "eth_feeHistory", json!(["0x1", "latest", []])).await?;
        // A price must be valid in the latest block, where calls run, and in the next one.
        let base_fees = latest["baseFeePerGas"].as_array().into_iter().flatten();
        let base_fee = base_fees.filter_map(wei).max().unwrap_or_default();
        raise(method, &mut answer, base_fee, min_tip);
        Ok(to_raw_value(&answer).unwrap_or(result))
    }
}

fn raise(method: &str, answer: &mut Value, base_fee: u128, min_tip: u128) {
    // The minimum does not apply without a base fee, and the users of such a chain may have no coins.
    if base_fee == 0 {
        return;
    }
    match method {
        "eth_gasPrice" => raise_to(answer, base_fee.saturating_add(min_tip)),
        "eth_feeHistory" => {
            let blocks = answer.get_mut("reward").and_then(Value::as_array_mut).into_iter().flatten();
            for reward in blocks.filter_map(Value::as_array_mut).flatten() {
                raise_to(reward, min_tip);
            }
        }
        _ => raise_to(answer, min_tip),
    }
}

fn raise_to(fee: &mut Value, lowest: u128) {
    if wei(fee).is_some_and(|fee| fee < lowest) {
        *fee = json!(U128::from(lowest));
    }
}

fn wei(fee: &Value) -> Option<u128> {
    Some(fee.as_str()?.parse::<U128>().ok()?.to::<u128>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_suggestion_is_below_the_minimum_tip() {
        let history = |rewards: Value| json!({ "oldestBlock": "0x1", "reward": rewards });
        for (method, base_fee, mut answer, expected) in [
            ("eth_maxPriorityFeePerGas", 7, json!("0x1"), json!("0x5")),
            ("eth_maxPriorityFeePerGas", 7, json!("0x9"), json!("0x9")),
            ("eth_maxPriorityFeePerGas", 0, json!("0x0"), json!("0x0")),
            ("eth_gasPrice", 7, json!("0x8"), json!("0xc")),
            ("eth_gasPrice", 7, json!("0xd"), json!("0xd")),
            ("eth_feeHistory", 7, history(json!([["0x0", "0x9"]])), history(json!([["0x5", "0x9"]]))),
            ("eth_feeHistory", 7, json!({ "oldestBlock": "0x1" }), json!({ "oldestBlock": "0x1" })),
        ] {
            raise(method, &mut answer, base_fee, 5);
            assert_eq!(answer, expected, "{method} at a base fee of {base_fee}");
        }
    }
}
