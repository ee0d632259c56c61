//! Generates the Ethereum genesis file for a new chain.

pub mod preinstalled;
pub mod safe;
pub mod standard;
pub(crate) mod text;

use std::str::FromStr;

use alloy_eips::{eip2935, eip4788, eip7002, eip7251, eip8282};
use alloy_primitives::utils::parse_ether;
use alloy_primitives::{Address, Bytes, U256, address, bytes};
use serde_json::{Map, Value, json};

use super::fees::units::parse_address;

/// An account that is funded in the genesis.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fund {
    pub address: Address,
    /// Initial balance, in wei.
    pub balance: U256,
}

/// Default balance of a funded account, in ether.
const DEFAULT_ETHER: u64 = 10_000;

impl FromStr for Fund {
    type Err = String;

    /// Parses `ADDRESS` or `ADDRESS=ETHER`.
    fn from_str(text: &str) -> Result<Self, String> {
        let (address, ether) = text.split_once('=').unwrap_or((text, ""));
        let address = parse_address(address)?;
        let balance = match ether.trim() {
            "" => U256::from(DEFAULT_ETHER) * U256::from(10).pow(U256::from(18)),
            ether => {
                parse_ether(ether).map_err(|error| format!("{ether:?} is no amount of ether: {error}"))?
            }
        };
        Ok(Self { address, balance })
    }
}

/// Hardhat's default accounts. Their keys derive from the mnemonic "test test test test test test test test test test
/// test junk".
const PUBLIC_ACCOUNTS: [Address; 20] = [
    address!("0xf39Fd6e51aad88F6F4ce6aB8827279cffFb92266"),
    address!("0x70997970C51812dc3A010C7d01b50e0d17dc79C8"),
    address!("0x3C44CdDdB6a900fa2b585dd299e03d12FA4293BC"),
    address!("0x90F79bf6EB2c4f870365E785982E1f101E93b906"),
    address!("0x15d34AAf54267DB7D7c367839AAf71A00a2C6A65"),
    address!("0x9965507D1a55bcC2695C58ba16FB37d819B0A4dc"),
    address!("0x976EA74026E726554dB657fA54763abd0C3a0aa9"),
    address!("0x14dC79964da2C08b23698B3D3cc7Ca32193d9955"),
    address!("0x23618e81E3f5cdF7f54C3d65f7FBc0aBf5B21E8f"),
    address!("0xa0Ee7A142d267C1f36714E4a8F75612F20a79720"),
    address!("0xBcd4042DE499D14e55001CcbB24a551F3b954096"),
    address!("0x71bE63f3384f5fb98995898A86B02Fb2426c5788"),
    address!("0xFABB0ac9d68B0B445fB7357272Ff202C5651694a"),
    address!("0x1CBd3b2770909D4e10f157cABC84C7264073C9Ec"),
    address!("0xdF3e18d64BC6A983f673Ab319CCaE4f1a57C7097"),
    address!("0xcd3B766CCDd6AE721141F452C550Ca635964ce71"),
    address!("0x2546BcD3c84621e976D8185a91A922aE77ECEc30"),
    address!("0xbDA5747bFD65F08deb54cb465eB87D40e51B197E"),
    address!("0xdD2FD4581271e230360230F9337D5c0430Bf44C0"),
    address!("0x8626f6940E2eb28930eFb4CeF49B2d1F2C9C1199"),
];

/// Returns the ten accounts that anvil and a devnet fund. Their keys are public.
#[must_use]
pub fn dev_accounts() -> Vec<Fund> {
    let balance = U256::from(DEFAULT_ETHER) * U256::from(10).pow(U256::from(18));
    PUBLIC_ACCOUNTS.into_iter().take(10).map(|address| Fund { address, balance }).collect()
}

/// Returns whether an account is a default one of anvil, Hardhat or a devnet.
#[must_use]
pub fn has_public_key(address: Address) -> bool {
    PUBLIC_ACCOUNTS.contains(&address)
}

/// Returns the predeployed contracts: Ethereum's system contracts and the `CREATE2` factory.
fn contracts() -> [(Address, Bytes); 5] {
    [
        (eip4788::BEACON_ROOTS_ADDRESS, eip4788::BEACON_ROOTS_CODE.clone()),
        (eip2935::HISTORY_STORAGE_ADDRESS, eip2935::HISTORY_STORAGE_CODE.clone()),
        (eip7002::WITHDRAWAL_REQUEST_PREDEPLOY_ADDRESS, eip7002::WITHDRAWAL_REQUEST_PREDEPLOY_CODE.clone()),
        (
            eip7251::CONSOLIDATION_REQUEST_PREDEPLOY_ADDRESS,
            eip7251::CONSOLIDATION_REQUEST_PREDEPLOY_CODE.clone(),
        ),
        (CREATE2_PROXY, FACTORY.clone()),
    ]
}

pub(crate) const CREATE2_PROXY: Address = address!("0x4e59b44847b379578588920cA78FbF26c0B4956C");

/// Code of the standard `CREATE2` factory, which tools use to deploy a contract at the same address on every
/// chain.
static FACTORY: Bytes = bytes!(
    "7fffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffe03601600081602082378035828234f58015156039578182fd5b8082525050506014600cf3"
);

/// The system contracts that every block calls from Amsterdam on (EIP-8282).
pub static AMSTERDAM_CONTRACTS: [(Address, &Bytes); 2] = [
    (eip8282::BUILDER_DEPOSIT_CONTRACT_ADDRESS, &eip8282::BUILDER_DEPOSIT_CONTRACT_CODE),
    (eip8282::BUILDER_EXIT_CONTRACT_ADDRESS, &eip8282::BUILDER_EXIT_CONTRACT_CODE),
];

/// Schedules Amsterdam in the genesis of a new chain, and adds its system contracts.
pub fn add_amsterdam(file: &mut Value, time: u64) {
    file["config"]["amsterdamTime"] = json!(time);
    for (address, code) in AMSTERDAM_CONTRACTS {
        file["alloc"][address.to_string()] = json!({ "balance": "0x0", "nonce": "0x1", "code": code });
    }
}

/// Returns a genesis file in geth's format, with Osaka active and the system contracts predeployed.
#[must_use]
pub fn new(chain_id: u64, funds: &[Fund]) -> String {
    let mut alloc: Map<String, Value> = funds
        .iter()
        .map(|fund| (fund.address.to_string(), json!({ "balance": format!("{:#x}", fund.balance) })))
        .collect();
    for (address, code) in contracts() {
        alloc.insert(address.to_string(), json!({ "balance": "0x0", "nonce": "0x1", "code": code }));
    }
    let genesis = json!({
        "config": {
            "chainId": chain_id,
            "homesteadBlock": 0, "eip150Block": 0, "eip155Block": 0, "eip158Block": 0, "byzantiumBlock": 0,
            "constantinopleBlock": 0, "petersburgBlock": 0, "istanbulBlock": 0, "berlinBlock": 0, "londonBlock": 0,
            "mergeNetsplitBlock": 0, "terminalTotalDifficulty": 0, "terminalTotalDifficultyPassed": true,
            "shanghaiTime": 0, "cancunTime": 0, "pragueTime": 0, "osakaTime": 0,
            "depositContractAddress": "0x0000000000000000000000000000000000000000",
            "blobSchedule": {
                "cancun": { "target": 3, "max": 6, "baseFeeUpdateFraction": 3338477 },
                "prague": { "target": 6, "max": 9, "baseFeeUpdateFraction": 5007716 },
                "osaka": { "target": 6, "max": 9, "baseFeeUpdateFraction": 5007716 }
            }
        },
        "nonce": "0x0",
        "timestamp": "0x0",
        "extraData": "0x",
        "gasLimit": "0x3938700",
        "difficulty": "0x0",
        "mixHash": "0x0000000000000000000000000000000000000000000000000000000000000000",
        "coinbase": "0x0000000000000000000000000000000000000000",
        "baseFeePerGas": "0x3b9aca00",
        "alloc": alloc
    });
    serde_json::to_string_pretty(&genesis).expect("texts and numbers are valid JSON") + "\n"
}
