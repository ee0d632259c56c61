//! Turns the names of forks and rules into an amendment, and creates the system contracts that Amsterdam needs.

use alloy_primitives::{Address, B256, Bytes, b256, hex};
use serde_json::{Value, json};

use crate::rules::genesis::{AMSTERDAM_CONTRACTS, CREATE2_PROXY};

const FORKS: [&str; 8] = ["prague", "osaka", "amsterdam", "bpo1", "bpo2", "bpo3", "bpo4", "bpo5"];

/// Each key of an activation height in `config.evolve`, with the keys that it applies to.
const RULES: [(&str, &[&str]); 15] = [
    ("baseFeeParamsActivationHeight", &["baseFeeMaxChangeDenominator", "baseFeeElasticityMultiplier"]),
    ("baseFeeRedirectActivationHeight", &["baseFeeSink"]),
    ("batchTransactionsActivationHeight", &["batchTransactions"]),
    ("contractSizeLimitActivationHeight", &["contractSizeLimit"]),
    ("deployAllowlistActivationHeight", &["deployAllowlist"]),
    ("deployAllowlistAdminActivationHeight", &["deployAllowlistAdmin"]),
    ("evReth05BatchesActivationHeight", &["evReth05Batches"]),
    ("feeRulesActivationHeight", &["minBaseFee", "gasPerByte", "feeRecipient", "parameterAdmin"]),
    ("freeGasActivationHeight", &["freeGas"]),
    ("mintPrecompileActivationHeight", &["mintAdmin"]),
    ("pendingRotationsActivationHeight", &["pendingRotations"]),
    ("proposerControlActivationHeight", &["proposerControlAdmin", "initialNextProposer"]),
    ("provenRotationsActivationHeight", &["provenRotations"]),
    ("senderListActivationHeight", &["senderListAdmin", "senderListMode", "senderList"]),
    ("strictPrecompilesActivationHeight", &["strictPrecompiles"]),
];

/// The salts of EIP-8282's contracts, in the order of [`AMSTERDAM_CONTRACTS`].
const SALTS: [B256; 2] = [
    b256!("0x1f4f2c41c28e816e259b621c58b94b37309c8dec42c8f6e400001a46c9d96bf7"),
    b256!("0x89abb1878437213f971f849327423ed1d9c5cdb03970cd8f0000318b3ff10119"),
];

/// Their constructors, which return the code that follows them. The second also fills slot 0, which refuses requests
/// until the fork.
const CONSTRUCTORS: [&[u8]; 2] = [
    &hex!("61027480600a5f395ff3"),
    &hex!("7fffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff5f55" "6101ca80602d5f395ff3"),
];

/// The reason why names make no amendment.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error("{0} is a fork, which begins at a time: set --at")]
    NeedsTime(String),
    #[error("{0} is a rule, which begins at a block: set --height")]
    NeedsHeight(String),
    #[error("{0:?} is neither a fork ({forks}) nor a rule of docs/ethereum/extensions.md", forks = FORKS.join(", "))]
    Unknown(String),
}

/// The beginning of forks or rules.
#[derive(Clone, Copy, Debug)]
pub enum When {
    /// In seconds since the Unix epoch.
    Time(u64),
    Height(u64),
}

/// Returns the amendment for forks like `amsterdam`, or for rules like `freeGas` and `contractSizeLimit=65536`.
///
/// # Errors
///
/// Returns an error if a name is unknown, or does not fit `when`.
pub fn amendment(items: &[String], when: When) -> Result<Value, Error> {
    let mut config = json!({});
    for item in items {
        let (name, value) = item.split_once('=').unwrap_or((item, "true"));
        let fork = FORKS.iter().find(|fork| fork.eq_ignore_ascii_case(item));
        let rule = RULES.iter().find(|(_, keys)| keys.contains(&name));
        match (fork, rule, when) {
            (Some(fork), _, When::Time(time)) => config[format!("{fork}Time")] = json!(time),
            (_, Some((height_key, _)), When::Height(height)) => {
                // An address or a word needs no quotes.
                config["evolve"][name] = serde_json::from_str(value).unwrap_or_else(|_| json!(value));
                config["evolve"][*height_key] = json!(height);
            }
            (Some(_), _, When::Height(_)) => return Err(Error::NeedsTime(name.to_owned())),
            (_, Some(_), When::Time(_)) => return Err(Error::NeedsHeight(name.to_owned())),
            (None, None, _) => return Err(Error::Unknown(item.clone())),
        }
    }
    Ok(json!({ "config": config }))
}

/// Returns the call that creates the system contract at `address`, if it is one of Amsterdam's. Any account can make it.
#[must_use]
pub fn creation(address: Address) -> Option<(Address, Bytes)> {
    let index = AMSTERDAM_CONTRACTS.iter().position(|(known, _)| *known == address)?;
    let input = [SALTS[index].as_slice(), CONSTRUCTORS[index], &AMSTERDAM_CONTRACTS[index].1[..]].concat();
    Some((CREATE2_PROXY, input.into()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rules::chain::{Chain, Draft};
    use crate::rules::genesis;

    #[test]
    fn each_creation_has_the_address_of_its_contract() {
        for (address, _) in AMSTERDAM_CONTRACTS {
            let (factory, input) = creation(address).unwrap();
            assert_eq!(factory.create2_from_code(B256::from_slice(&input[..32]), &input[32..]), address);
        }
    }

    #[test]
    fn every_rule_begins_at_its_height() {
        let mut file: Value = serde_json::from_str(&genesis::new(7, &[])).unwrap();
        file["config"]["evolve"] = json!({});
        let chain = Chain::read(&file.to_string()).unwrap();
        let one = Address::repeat_byte(1);
        let lines = format!(
            "baseFeeElasticityMultiplier=4;baseFeeSink={one};batchTransactions=false;contractSizeLimit=9;\
             deployAllowlist=[\"{one}\"];deployAllowlistAdmin={one};evReth05Batches;minBaseFee=5;freeGas;mintAdmin={one};\
             pendingRotations;proposerControlAdmin={one};provenRotations;senderListAdmin={one} senderListMode=deny;\
             strictPrecompiles"
        );
        assert_eq!(lines.split(';').count(), RULES.len());
        for line in lines.split(';') {
            let items: Vec<_> = line.split(' ').map(str::to_owned).collect();
            let text = amendment(&items, When::Height(9)).unwrap().to_string();
            let amended = chain.amended(&[Draft::read(&text, 0).unwrap()]).unwrap();
            assert_eq!(amended.rules_at(8, 0), chain.rules_at(8, 0), "{line}");
            assert_ne!(amended.rules_at(9, 0), chain.rules_at(9, 0), "{line}");
        }
    }
}
