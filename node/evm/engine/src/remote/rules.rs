//! Reads the Ethereum client's chain id and fork schedule, which the node needs to validate transactions.

use std::sync::Arc;

use alloy_primitives::{Address, B256, Bytes, U64, U256};
use baton_messages::engine::EngineError;
use serde::Deserialize;
use serde_json::json;

use super::client::{CallError, Client, code};
use super::payload::ClientBlock;
use super::{Dialect, Remote, unavailable};
use crate::rules::chain::{Chain, GenesisError};

/// The precompile that the Osaka fork introduces. `eth_config` lists each fork's precompiles, but not its
/// name. A fork that has this precompile is Osaka or a later one.
const OSAKA: &str = "P256VERIFY";

/// The response to `eth_config` (EIP-7910).
#[derive(Clone, Debug, Default, Deserialize)]
pub(crate) struct Forks {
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

/// Returns whether the client's last block has Osaka's rules, by running that fork's instruction `CLZ`.
async fn runs_osaka(eth: &Client) -> Result<bool, CallError> {
    // The code returns the number of leading zeros of zero.
    let to = Address::repeat_byte(0xee).to_string();
    let params = json!([{ "to": to }, "latest", { &to: { "code": "0x5f1e5f5260205ff3" } }]);
    match eth.call::<Bytes>("eth_call", params).await {
        Ok(output) => Ok(U256::try_from_be_slice(&output) == Some(U256::from(256))),
        Err(error) if error.verdict().is_some() => Ok(false),
        Err(error) => Err(error),
    }
}

impl Remote {
    /// Switches to Osaka's rules if ev-reth has reached that fork. It has no `eth_config` to announce one.
    pub(super) async fn detect_osaka(&self) -> Result<(), EngineError> {
        let known = self.chain()?;
        let is_open = self.config.dialect == Dialect::Evolve && known.genesis().config.osaka_time.is_none();
        if is_open && runs_osaka(self.driver.eth()).await? {
            let chain = chain(known.id(), self.config.genesis, Some(0)).map_err(unavailable)?;
            self.chain.send_replace(Some(Arc::new(chain)));
        }
        Ok(())
    }
}

/// Reads the chain rules from the client.
///
/// # Errors
///
/// Returns `Err` if a request fails, and `Ok(Err(_))` if Baton does not support the client's rules.
pub(crate) async fn read(
    eth: &Client,
    first: &ClientBlock,
) -> Result<Result<Chain, GenesisError>, CallError> {
    let id: U64 = eth.call("eth_chainId", [(); 0]).await?;
    let forks = match eth.call::<Forks>("eth_config", [(); 0]).await {
        Ok(forks) => forks,
        // ev-reth and older clients do not support `eth_config`.
        Err(error) if error.code() == Some(code::NO_METHOD) => Forks::default(),
        Err(error @ CallError::Unreadable { .. }) => {
            tracing::warn!(%error, "cannot read the forks of the chain: checking transactions by the rules of Prague");
            Forks::default()
        }
        Err(error) => return Err(error),
    };
    Ok(chain(id.to(), first.hash, forks.osaka()))
}

/// Builds the rules for chain `id`. Prague is always active, because ev-node chains start at Prague or later.
fn chain(id: u64, first: B256, osaka: Option<u64>) -> Result<Chain, GenesisError> {
    let genesis = json!({
        "config": {
            "chainId": id,
            "homesteadBlock": 0, "eip150Block": 0, "eip155Block": 0, "eip158Block": 0, "byzantiumBlock": 0,
            "constantinopleBlock": 0, "petersburgBlock": 0, "istanbulBlock": 0, "berlinBlock": 0, "londonBlock": 0,
            "terminalTotalDifficulty": 0, "terminalTotalDifficultyPassed": true,
            "shanghaiTime": 0, "cancunTime": 0, "pragueTime": 0, "osakaTime": osaka,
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
        let rules = chain(7, B256::ZERO, forks.osaka()).unwrap();
        assert_eq!(rules.id(), 7);
        assert!(rules.is_prague_active_at_timestamp(0));
        assert!(!rules.is_osaka_active_at_timestamp(899) && rules.is_osaka_active_at_timestamp(900));
        let unknown = chain(7, B256::ZERO, Forks::default().osaka()).unwrap();
        assert!(!unknown.is_osaka_active_at_timestamp(u64::MAX));
    }
}
