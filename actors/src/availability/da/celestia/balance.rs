//! Reads the balance of the accounts that pay for submissions. These methods need only the `read` permission.

use std::collections::BTreeSet;

use baton_messages::da::DaError;
use baton_ports::da::DaLayer;
use baton_ports::da::funds::{Balance, Budget, Source};
use serde::Deserialize;

use super::{Celestia, Config, Purpose};

/// JSON-RPC's error code for an unknown method.
const METHOD_NOT_FOUND: i64 = -32601;

/// Maximum length of an address in Bech32.
const MAX_ADDRESS_BYTES: usize = 90;

/// The reason why a balance is unknown.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BalanceError {
    #[error("the DA node has no balance method")]
    Unsupported,
    #[error("da.submit_options has only a key_name: add its signer_address")]
    NoAddress,
    #[error("the DA node's reply is not an amount of utia")]
    Malformed,
    #[error(transparent)]
    Failed(DaError),
}

/// The accounts that celestia-node charges.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Funds {
    DefaultAccount,
    Addresses(BTreeSet<String>),
    /// A key of the DA node. The API does not reveal its address.
    NamedKey,
}

impl Funds {
    pub(super) fn of(config: &Config) -> Self {
        let options = &config.submit_options;
        if !options.fee_granter_address.is_empty() {
            Self::Addresses([options.fee_granter_address.clone()].into())
        } else if !config.signing_addresses.is_empty() {
            Self::Addresses(config.signing_addresses.iter().cloned().collect())
        } else if !options.signer_address.is_empty() {
            Self::Addresses([options.signer_address.clone()].into())
        } else if options.key_name.is_empty() {
            Self::DefaultAccount
        } else {
            Self::NamedKey
        }
    }
}

#[derive(Deserialize)]
struct Coin {
    denom: String,
    amount: String,
}

impl Celestia {
    /// Returns the total balance of the paying accounts, in utia.
    ///
    /// # Errors
    ///
    /// Returns an error if the balance of any of them is unknown.
    pub async fn balance(&self) -> Result<u64, BalanceError> {
        if let Some(signer) = &self.signer {
            return Ok(self.funds_of(signer.as_ref()).await.map_err(BalanceError::Failed)?.utia);
        }
        match &self.funds {
            Funds::DefaultAccount => utia(self.call("state.Balance", &[(); 0], Purpose::Read).await),
            Funds::Addresses(addresses) => {
                let mut total = 0_u64;
                for address in addresses {
                    let reply = self.call("state.BalanceForAddress", &(address,), Purpose::Read).await;
                    total = total.saturating_add(utia(reply)?);
                }
                Ok(total)
            }
            Funds::NamedKey => Err(BalanceError::NoAddress),
        }
    }

    /// Like [`Celestia::balance`], with the account or grant that sets the limit.
    ///
    /// # Errors
    ///
    /// Returns the errors of [`Celestia::balance`].
    pub async fn named_balance(&self) -> Result<Balance, BalanceError> {
        if let Some(signer) = &self.signer {
            return self.funds_of(signer.as_ref()).await.map_err(BalanceError::Failed);
        }
        let utia = self.balance().await?;
        let granter = &self.submit_options.fee_granter_address;
        let source = match &self.funds {
            Funds::Addresses(_) if !granter.is_empty() => Source::Granter(granter.clone()),
            Funds::Addresses(addresses) => {
                Source::Account(addresses.iter().map(String::as_str).collect::<Vec<_>>().join(", "))
            }
            Funds::DefaultAccount | Funds::NamedKey => {
                self.default_address().await.map_or(Source::Unnamed, Source::Account)
            }
        };
        Ok(Balance { utia, source })
    }

    async fn default_address(&self) -> Option<String> {
        let address: String = self.call("state.AccountAddress", &[(); 0], Purpose::Read).await.ok()?;
        let is_plain = address.bytes().all(|letter| letter.is_ascii_alphanumeric());
        (is_plain && (1..=MAX_ADDRESS_BYTES).contains(&address.len())).then_some(address)
    }

    /// Returns the funds and the present price. A DA node that signs does not report its price.
    pub(super) async fn read_budget(&self) -> Option<Budget> {
        let utia = self.balance().await.ok()?;
        let mut pricing = self.pricing();
        if let Some(signer) = &self.signer {
            pricing.gas_price = signer.gas_price(&self.network().unwrap_or_default()).await;
        }
        Some(Budget { utia, pricing })
    }
}

fn utia(reply: Result<Coin, DaError>) -> Result<u64, BalanceError> {
    match reply {
        Ok(Coin { denom, amount }) if denom == "utia" => amount.parse().map_err(|_| BalanceError::Malformed),
        Ok(_) => Err(BalanceError::Malformed),
        Err(DaError::NotCalled { code: METHOD_NOT_FOUND, .. }) => Err(BalanceError::Unsupported),
        Err(error) => Err(BalanceError::Failed(error)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::availability::da::rpc::response;

    #[test]
    fn only_an_amount_of_utia_is_a_balance() {
        let read = |text: &str| {
            let text = text.replacen('{', r#"{"jsonrpc":"2.0","id":1,"#, 1);
            utia(response("state.Balance", text.as_bytes()))
        };
        assert_eq!(read(r#"{"result":{"denom":"utia","amount":"42"}}"#), Ok(42));
        assert_eq!(read(r#"{"result":{"denom":"utia","amount":"-1"}}"#), Err(BalanceError::Malformed));
        assert_eq!(read(r#"{"result":{"denom":"wei","amount":"42"}}"#), Err(BalanceError::Malformed));
        assert_eq!(
            read(r#"{"error":{"code":-32601,"message":"not found"}}"#),
            Err(BalanceError::Unsupported)
        );
        assert!(matches!(read(r#"{"result":null}"#), Err(BalanceError::Failed(_))));
    }
}
