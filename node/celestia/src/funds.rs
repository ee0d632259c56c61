//! Reads an account's state, and the amount that it can spend on fees.

use baton_messages::da::DaError;
use baton_messages::types::DaHeight;
use baton_ports::da::funds::{Balance, Source};
use futures::future::join_all;
use tonic::{Code, Response};

use crate::address::Address;
use crate::endpoint::{Endpoint, Target};
use crate::proto::{
    AccountInfoRequest, AccountInfoResponse, AllowanceRequest, AllowanceResponse, AllowedMsgAllowance, Any,
    BalanceRequest, BalanceResponse, BasicAllowance, Coin, DENOM, HEIGHT_HEADER, PeriodicAllowance, method,
    type_url,
};

/// An account in a committed state.
#[derive(Clone, Copy, Debug)]
pub struct Account {
    pub number: u64,
    pub sequence: u64,
    /// The height of that state. `None` if a proxy has removed the header.
    pub height: Option<u64>,
}

/// The amount that an account can spend on fees.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Funds {
    pub utia: u64,
    /// The end of the fee grant, in seconds since the Unix epoch.
    pub expires: Option<i64>,
}

/// Everything that limits an account's fees.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Limits {
    /// The balance of the granter, or else of the account itself.
    pub payer: Balance,
    /// The rest of the fee grant, if the account has a granter.
    pub grant: Option<Balance>,
    /// The end of the fee grant, in seconds since the Unix epoch.
    pub expires: Option<i64>,
}

impl Limits {
    /// Returns the limit that ends the spending first.
    #[must_use]
    pub fn lowest(&self) -> &Balance {
        self.grant.as_ref().filter(|grant| grant.utia < self.payer.utia).unwrap_or(&self.payer)
    }
}

/// Reads an account. `head` is the DA node's height.
///
/// # Errors
///
/// Returns an error if the account does not exist, or if the node fails, lags or is on another network.
pub async fn account(
    node: &Endpoint,
    network: &str,
    head: DaHeight,
    address: &Address,
) -> Result<Account, DaError> {
    node.raise_head(head);
    let request = AccountInfoRequest { address: address.to_string() };
    let reply: Response<AccountInfoResponse> = match node.query(network, method::ACCOUNT_INFO, request).await
    {
        Ok(reply) => reply,
        // A gateway may use the same code, but only the SDK names the account.
        Err(status) if status.code() == Code::NotFound && status.message().contains(&address.to_string()) => {
            return Err(DaError::Rejected(format!(
                "account {address} not found: give it a fee grant if da.submit_options names a granter, and otherwise \
                 send it TIA"
            )));
        }
        Err(status) => return Err(node.error(&status)),
    };
    let height =
        reply.metadata().get(HEIGHT_HEADER).and_then(|value| value.to_str().ok()?.parse::<u64>().ok());
    let info = reply.into_inner().info.ok_or_else(|| malformed(node, "account"))?;
    Ok(Account { number: info.account_number, sequence: info.sequence, height })
}

/// Reads the signer's balance or, with a granter, the lower of the granter's balance and the rest of the grant.
///
/// # Errors
///
/// Returns an error if the node fails, lags or is on another network. A missing grant is no error: its amount is zero.
pub(crate) async fn read(
    node: &Endpoint,
    network: &str,
    signer: &Address,
    granter: Option<&Address>,
) -> Result<Funds, DaError> {
    let limits = limits(node, network, signer, granter).await?;
    Ok(Funds { utia: limits.lowest().utia, expires: limits.expires })
}

/// Reads the payer's balance and, with a granter, the grant.
///
/// # Errors
///
/// Returns the errors of `read`.
pub async fn limits(
    node: &Endpoint,
    network: &str,
    signer: &Address,
    granter: Option<&Address>,
) -> Result<Limits, DaError> {
    let payer = granter.unwrap_or(signer);
    let request = BalanceRequest { address: payer.to_string(), denom: DENOM.to_owned() };
    let reply = node.query(network, method::BALANCE, request).await;
    let reply: BalanceResponse = reply.map_err(|status| node.error(&status))?.into_inner();
    let balance = reply.balance.as_ref().and_then(Coin::utia).ok_or_else(|| malformed(node, "balance"))?;
    if payer == signer {
        let payer = Balance { utia: balance, source: Source::Account(signer.to_string()) };
        return Ok(Limits { payer, grant: None, expires: None });
    }
    let Funds { utia, expires } = read_grant(node, network, signer, payer).await?;
    let source = Source::Grant { granter: payer.to_string(), grantee: signer.to_string() };
    Ok(Limits {
        payer: Balance { utia: balance, source: Source::Granter(payer.to_string()) },
        grant: Some(Balance { utia, source }),
        expires,
    })
}

async fn read_grant(
    node: &Endpoint,
    network: &str,
    signer: &Address,
    granter: &Address,
) -> Result<Funds, DaError> {
    let request = AllowanceRequest { granter: granter.to_string(), grantee: signer.to_string() };
    let reply: AllowanceResponse = match node.query(network, method::ALLOWANCE, request).await {
        Ok(reply) => reply.into_inner(),
        // The SDK gives this error the code `Internal`.
        Err(status) if status.message().contains("fee-grant not found") => return Ok(Funds::default()),
        Err(status) => return Err(node.error(&status)),
    };
    reply.grant.and_then(|grant| granted(grant.allowance?)).ok_or_else(|| malformed(node, "fee grant"))
}

/// Returns the end of a fee grant in seconds since the Unix epoch, if it has one.
///
/// The earliest end on any node counts, so a node that lags or is on another network cannot hide it.
///
/// # Errors
///
/// Returns an error if every node fails.
pub async fn grant_end(
    targets: &[Target],
    signer: &Address,
    granter: &Address,
) -> Result<Option<i64>, DaError> {
    let nodes = targets.iter().cloned().map(Endpoint::new);
    let mut replies = join_all(nodes.map(|node| read_on_its_network(node, signer, granter))).await;
    if replies.iter().all(Result::is_err)
        && let Some(Err(error)) = replies.pop()
    {
        return Err(error);
    }
    Ok(replies.into_iter().flatten().filter_map(|funds| funds.expires).min())
}

async fn read_on_its_network(node: Endpoint, signer: &Address, granter: &Address) -> Result<Funds, DaError> {
    let network = node.network().await.map_err(|status| node.error(&status))?;
    read(&node, &network, signer, Some(granter)).await
}

/// Returns the total that a grant still allows for blobs. A limit per period renews itself, so it does not count.
fn granted(mut allowance: Any) -> Option<Funds> {
    if let Some(filter) = allowance.unpack::<AllowedMsgAllowance>(type_url::ALLOWED_MSG_ALLOWANCE) {
        if !filter.allowed_messages.iter().any(|name| name == type_url::PAY_FOR_BLOBS) {
            return Some(Funds::default());
        }
        allowance = filter.allowance?;
    }
    let basic: BasicAllowance = match allowance.unpack::<PeriodicAllowance>(type_url::PERIODIC_ALLOWANCE) {
        Some(periodic) => periodic.basic.unwrap_or_default(),
        None => allowance.unpack(type_url::BASIC_ALLOWANCE)?,
    };
    let limit = &basic.spend_limit;
    let utia = if limit.is_empty() { u64::MAX } else { limit.iter().find_map(Coin::utia).unwrap_or(0) };
    Some(Funds { utia, expires: basic.expiration.map(|time| time.seconds) })
}

fn malformed(node: &Endpoint, subject: &str) -> DaError {
    DaError::NotSent(format!("consensus node {node} sent a malformed {subject}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::proto::Timestamp;

    fn only_for(message: &str, allowance: Any) -> Any {
        let filter =
            AllowedMsgAllowance { allowance: Some(allowance), allowed_messages: vec![message.to_owned()] };
        Any::pack(type_url::ALLOWED_MSG_ALLOWANCE, &filter)
    }

    #[test]
    fn every_kind_of_grant_yields_its_limit() {
        let unlimited = Any::pack(type_url::BASIC_ALLOWANCE, &BasicAllowance::default());
        assert_eq!(granted(unlimited.clone()), Some(Funds { utia: u64::MAX, expires: None }));
        assert_eq!(granted(only_for("/other", unlimited)), Some(Funds::default()));
        let basic =
            BasicAllowance { spend_limit: vec![Coin::of(9)], expiration: Some(Timestamp { seconds: 5 }) };
        let periodic = Any::pack(type_url::PERIODIC_ALLOWANCE, &PeriodicAllowance { basic: Some(basic) });
        assert_eq!(
            granted(only_for(type_url::PAY_FOR_BLOBS, periodic)),
            Some(Funds { utia: 9, expires: Some(5) })
        );
        assert_eq!(granted(Any::default()), None);
    }

    proptest::proptest! {
        #[test]
        fn a_filter_for_blobs_changes_no_grant(value: Vec<u8>) {
            for name in [type_url::BASIC_ALLOWANCE, type_url::PERIODIC_ALLOWANCE] {
                let allowance = Any { type_url: name.to_owned(), value: value.clone() };
                assert_eq!(granted(allowance.clone()), granted(only_for(type_url::PAY_FOR_BLOBS, allowance)));
            }
        }
    }
}
