//! The Ethereum genesis used by ev-node's example setups.

use serde_json::json;

/// Hash of block 0. The example setups pass it to ev-node as `--evm.genesis-hash`.
pub const GENESIS_HASH: &str = "0x2b8bbb1ea1e04f9c9809b4b278a8687806edc061a356c7dbc491930d8e922503";

/// Returns a genesis file with the values of ev-node's `apps/evm/chain/genesis.json`.
#[must_use]
pub fn genesis() -> String {
    let zero = format!("0x{}", "0".repeat(64));
    let account = json!({ "balance": "0x4a47e3c12448f4ad000000" });
    let genesis = json!({
        "config": {
            "chainId": 1234,
            "homesteadBlock": 0, "eip150Block": 0, "eip155Block": 0, "eip158Block": 0, "byzantiumBlock": 0,
            "constantinopleBlock": 0, "petersburgBlock": 0, "istanbulBlock": 0, "berlinBlock": 0, "londonBlock": 0,
            "mergeNetsplitBlock": 0, "terminalTotalDifficulty": 0, "terminalTotalDifficultyPassed": true,
            "shanghaiTime": 0, "cancunTime": 0, "pragueTime": 0
        },
        "nonce": "0x0",
        "timestamp": "0x0",
        "extraData": "0x",
        "gasLimit": "0x1c9c38000",
        "difficulty": "0x0",
        "mixHash": zero,
        "coinbase": "0x0000000000000000000000000000000000000000",
        "alloc": {
            "0xd143C405751162d0F96bEE2eB5eb9C61882a736E": account,
            "0x944fDcD1c868E3cC566C78023CcB38A32cDA836E": account,
            "0x4567BF59F76c18cEa2131BDA24A7b70744308f54": account
        },
        "number": "0x0",
        "gasUsed": "0x0",
        "parentHash": zero,
        "baseFeePerGas": "0x3b9aca00"
    });
    genesis.to_string()
}
