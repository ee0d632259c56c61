//! Reads the Ethereum client's chain id and fork schedule, which the node needs to validate transactions.

use alloy_primitives::{B256, U64};
use serde::Deserialize;
use serde_json::json;

use super::client::{CallError, Client, code};
use super::payload::ClientBlock;
use crate::rules::chain::{Chain, GenesisError};

/// The precompile that the Osaka fork introduces. `eth_config` lists each fork's precompiles, but not its
/// name. A fork that has this precompile is Osaka or a later one.
const OSAKA: &str = "P256VERIFY";

/// The response to `eth_config` (EIP-7910).
#[derive(Clone, Debug, Default, Deserialize)]
pub struct Forks {
    current: Option<Fork>,
    #[serde(default)]
    next: Option<Fork>,
    #[serde(default)]
    last: Option<Fork>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Fork {
    activation_time: u64,
    #[serde(default)]
    precompiles: serde_json::Map<String, serde_json::Value>,
}

impl Forks {
    /// Returns Osaka's activation time, if it is scheduled.
    fn osaka(&self) -> Option<u64> {
        let all = [&self.current, &self.next, &self.last].into_iter().flatten();
        all.filter(|fork| fork.precompiles.contains_key(OSAKA)).map(|fork| fork.activation_time).min()
    }
}

/// Reads the chain rules from the client.
///
/// # Errors
///
/// Returns `Err` if a request fails, and `Ok(Err(_))` if Baton does not support the client's rules.
pub async fn read(eth: &Client, first: &ClientBlock) -> Result<Result<Chain, GenesisError>, CallError> {
    let id: U64 = eth.call("eth_chainId", [(); 0]).await?;
    let forks = match eth.call::<Forks>("eth_config", [(); 0]).await {
        Ok(forks) => forks,
        // Older clients do not support `eth_config`.
        Err(error) if error.code() == Some(code::NO_METHOD) => Forks::default(),
        Err(error @ CallError::Unreadable { .. }) => {
            tracing::warn!(%error, "cannot read the forks of the chain: checking transactions by the rules of Prague");
            Forks::default()
        }
        Err(error) => return Err(error),
    };
    Ok(chain(id.to(), first.hash, &forks))
}

/// Builds the rules for chain `id`. Prague is always active, because ev-node chains start at Prague or later.
fn chain(id: u64, first: B256, forks: &Forks) -> Result<Chain, GenesisError> {
    let genesis = json!({
        "config": {
            "chainId": id,
            "homesteadBlock": 0, "eip150Block": 0, "eip155Block": 0, "eip158Block": 0, "byzantiumBlock": 0,
            "constantinopleBlock": 0, "petersburgBlock": 0, "istanbulBlock": 0, "berlinBlock": 0, "londonBlock": 0,
            "terminalTotalDifficulty": 0, "terminalTotalDifficultyPassed": true,
            "shanghaiTime": 0, "cancunTime": 0, "pragueTime": 0, "osakaTime": forks.osaka(),
        },
        "gasLimit": 30_000_000, "difficulty": "0x0", "extraData": first, "alloc": {}
    });
    Chain::read(&genesis.to_string())
}

#[cfg(test)]
mod tests {
    use alloy_hardforks::EthereumHardforks;

    use super::*;

    #[test]
    fn forks_are_known_by_their_precompiles() {
        let fork = |time: u64, precompile: &str| json!({ "activationTime": time, "precompiles": { precompile: "0x1" } });
        let forks = json!({ "current": fork(0, "BLS12_G1ADD"), "next": fork(900, OSAKA), "last": fork(2_000, OSAKA) });
        let forks: Forks = serde_json::from_value(forks).unwrap();
        let rules = chain(7, B256::ZERO, &forks).unwrap();
        assert_eq!(rules.id(), 7);
        assert!(rules.is_prague_active_at_timestamp(0));
        assert!(!rules.is_osaka_active_at_timestamp(899) && rules.is_osaka_active_at_timestamp(900));
        let unknown = chain(7, B256::ZERO, &Forks::default()).unwrap();
        assert!(!unknown.is_osaka_active_at_timestamp(u64::MAX));
    }
}
