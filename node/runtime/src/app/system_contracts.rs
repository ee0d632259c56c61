//! Finds the system contracts that an Ethereum chain's current or scheduled forks call, and that have no code.
//!
//! geth refuses a block if a contract for requests has no code, so the chain halts at the fork. The embedded EVM
//! treats such a call as one without effect.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use alloy_primitives::{Address, Bytes, KECCAK256_EMPTY, U64, address};
use baton_evm_engine::remote::client::{Client, code};
use baton_evm_engine::rules::genesis::AMSTERDAM_CONTRACTS;
use baton_evm_engine::state;
use baton_messages::settings::Rules;
use baton_storage::{Backend, StoreError};
use serde::Deserialize;

/// The next step for an operator.
pub const REMEDY: &str = "see \"System contracts\" in docs/ethereum/genesis.md";

const REPLY_TIMEOUT: Duration = Duration::from_secs(5);

/// Age of a client's last block above which it may be catching up, and may not have reached a deployment yet.
const MAX_HEAD_AGE_SECS: u64 = 3_600;

/// The name in `eth_config` of a contract whose logs a block reads. No block calls it.
const DEPOSIT_CONTRACT: &str = "DEPOSIT_CONTRACT_ADDRESS";

/// The contract of EIP-4788.
const CANCUN_CONTRACT: Address = address!("0x000F3df6D732807Ef1319fB7B8bB8522d0Beac02");

/// The contracts of EIP-2935, EIP-7002 and EIP-7251.
const PRAGUE_CONTRACTS: [Address; 3] = [
    address!("0x0000F90827F1C53a10cb7A02335B175320002935"),
    address!("0x00000961Ef480Eb55e80D19ad83579A64c007002"),
    address!("0x0000BBdDc7CE488642fb579F8B00f3a590007251"),
];

/// A system contract without code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Missing {
    pub address: Address,
    /// The time of the first fork that calls it, in seconds since the Unix epoch.
    pub fork_time: u64,
    /// Whether the engine refuses that fork's blocks without it.
    pub halts: bool,
}

impl fmt::Display for Missing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { address, fork_time, halts } = *self;
        let date = i64::try_from(fork_time).ok().and_then(|time| jiff::Timestamp::from_second(time).ok());
        let fork = match date {
            _ if fork_time == 0 => "the genesis".to_owned(),
            Some(date) => format!("the fork at {fork_time} ({date})"),
            None => format!("the fork at {fork_time}"),
        };
        if halts {
            write!(
                f,
                "system contract {address} has no code, so the client refuses all blocks from {fork} on"
            )
        } else {
            write!(f, "system contract {address} has no code, and blocks call it from {fork} on")
        }
    }
}

/// Returns the contracts that the embedded EVM calls under `rules`, and for which `has_code` is false.
///
/// # Errors
///
/// Returns the error of `has_code`.
pub fn of_embedded<E>(
    rules: &Rules,
    has_code: impl Fn(Address) -> Result<bool, E>,
) -> Result<Vec<Missing>, E> {
    let time_of = |name: &str| rules.forks.get(name).copied().flatten();
    let mut called = vec![(CANCUN_CONTRACT, 0)];
    if let Some(time) = time_of("eth.pragueTime") {
        called.extend(PRAGUE_CONTRACTS.map(|address| (address, time)));
    }
    if let Some(time) = time_of("eth.amsterdamTime") {
        called.extend(AMSTERDAM_CONTRACTS.map(|(address, _)| (address, time)));
    }
    let mut missing = vec![];
    for (address, fork_time) in called {
        if !has_code(address)? {
            missing.push(Missing { address, fork_time, halts: false });
        }
    }
    Ok(missing)
}

/// Like [`of_embedded`], for the state in a store. Returns `None` if the store has no state yet.
///
/// # Errors
///
/// Returns an error if the store cannot be read.
pub fn of_store(rules: &Rules, store: &dyn Backend) -> Result<Option<Vec<Missing>>, StoreError> {
    if state::records::head(store)?.is_none() {
        return Ok(None);
    }
    let has_code = |address| {
        let account = state::account(store, address)?;
        Ok(account.is_some_and(|account| account.code_hash != KECCAK256_EMPTY))
    };
    of_embedded(rules, has_code).map(Some)
}

/// The reply to `eth_config` (EIP-7910).
#[derive(Deserialize)]
struct Forks {
    current: Fork,
    next: Option<Fork>,
    last: Option<Fork>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Fork {
    activation_time: u64,
    #[serde(default)]
    system_contracts: BTreeMap<String, Address>,
}

#[derive(Deserialize)]
struct Head {
    number: U64,
    timestamp: U64,
}

/// Returns the missing contracts of the Ethereum client at `url`, or `None` if it has no `eth_config`. `now` is in seconds
/// since the Unix epoch.
///
/// # Errors
///
/// Returns an error if a request fails.
pub async fn of_client(url: &str, now: u64) -> Result<Option<Vec<Missing>>, String> {
    let client = Client::new(url, None, REPLY_TIMEOUT)?;
    let Forks { current, next, last } = match client.call("eth_config", [(); 0]).await {
        Ok(forks) => forks,
        Err(error) if error.code() == Some(code::NO_METHOD) => return Ok(None),
        Err(error) => return Err(error.to_string()),
    };
    let head = client.call::<Head>("eth_getBlockByNumber", ("latest", false)).await;
    let head = head.map_err(|error| error.to_string())?;
    let (mut checked, mut missing) = (BTreeSet::new(), vec![]);
    for fork in [Some(current), next, last].into_iter().flatten() {
        for (name, address) in fork.system_contracts {
            if name == DEPOSIT_CONTRACT || !checked.insert(address) {
                continue;
            }
            let code = client.call::<Bytes>("eth_getCode", (address, "latest")).await;
            if code.map_err(|error| error.to_string())?.is_empty() {
                let fork_time = fork.activation_time;
                missing.push(Missing { address, fork_time, halts: halts(&name, fork_time, &head, now) });
            }
        }
    }
    Ok(Some(missing))
}

/// Returns whether a client will refuse a fork's blocks because the contract `name` has no code at `head`.
fn halts(name: &str, fork_time: u64, head: &Head, now: u64) -> bool {
    let head_time: u64 = head.timestamp.to();
    let takes_requests = name.contains("_REQUEST_") || name.starts_with("BUILDER_");
    // A client that has executed a block of the fork without the contract does not need it.
    let has_passed = !head.number.is_zero() && head_time >= fork_time;
    // The last block of a halted chain is old too, but it is close to the fork.
    let is_caught_up = head_time.saturating_add(MAX_HEAD_AGE_SECS) >= now.min(fork_time);
    takes_requests && !has_passed && is_caught_up
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use baton_evm_engine::Chain;
    use baton_evm_engine::rules::genesis;
    use gateway::{Gateway, table};

    use super::*;

    #[test]
    fn the_embedded_evm_calls_the_contracts_of_its_forks() {
        let missing = |file: &serde_json::Value| {
            let chain = Chain::read(&file.to_string()).unwrap();
            let has_code = |address| Ok::<_, Infallible>(chain.genesis().alloc.contains_key(&address));
            of_embedded(&chain.rules(), has_code).unwrap()
        };
        let mut file = serde_json::from_str(&genesis::new(7, &[])).unwrap();
        assert_eq!(missing(&file), []);
        file["config"]["amsterdamTime"] = 900.into();
        let expected =
            AMSTERDAM_CONTRACTS.map(|(address, _)| Missing { address, fork_time: 900, halts: false });
        assert_eq!(missing(&file), expected);
        genesis::add_amsterdam(&mut file, 900);
        assert_eq!(missing(&file), []);
        file["alloc"] = serde_json::json!({});
        assert_eq!(missing(&file).len(), 6);
    }

    #[test]
    fn only_a_caught_up_client_before_the_fork_halts() {
        const NOW: u64 = 1_800_000_000;
        const DAY: u64 = 86_400;
        let (exit, withdrawal) = ("BUILDER_EXIT_CONTRACT_ADDRESS", "WITHDRAWAL_REQUEST_PREDEPLOY_ADDRESS");
        for (case, name, fork_time, number, time, expected) in [
            ("before the fork", exit, NOW + DAY, 9, NOW, true),
            ("halted", exit, NOW - DAY, 9, NOW - DAY - 1, true),
            ("no first block", withdrawal, 0, 0, 0, true),
            ("a tolerant client", withdrawal, 0, 9, NOW, false),
            ("catching up", exit, NOW + DAY, 9, NOW - DAY, false),
            ("an empty client", exit, NOW - DAY, 0, 0, false),
            ("an optional contract", "HISTORY_STORAGE_ADDRESS", NOW + DAY, 9, NOW, false),
        ] {
            let head = Head { number: U64::from(number), timestamp: U64::from(time) };
            assert_eq!(halts(name, fork_time, &head, NOW), expected, "{case}");
        }
    }

    #[tokio::test]
    async fn a_gateway_proves_nothing_about_contracts() {
        let gateway = Gateway::start();
        for reply in table() {
            gateway.inject(reply);
            let found = of_client(&gateway.url(), 0).await;
            assert!(found.is_err(), "{reply}: {found:?}");
        }
    }
}
