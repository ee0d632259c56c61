//! Reads an account's state, and the amount that it can spend on fees.

use baton_messages::da::DaError;
use baton_messages::types::DaHeight;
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
pub struct Funds {
    pub utia: u64,
    /// The end of the fee grant, in seconds since the Unix epoch.
    pub expires: Option<i64>,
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
                "account {address} not found: send it TIA, or give it a fee grant"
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
pub async fn read(
    node: &Endpoint,
    network: &str,
    signer: &Address,
    granter: Option<&Address>,
) -> Result<Funds, DaError> {
    let payer = granter.unwrap_or(signer);
    let request = BalanceRequest { address: payer.to_string(), denom: DENOM.to_owned() };
    let reply = node.query(network, method::BALANCE, request).await;
    let reply: BalanceResponse = reply.map_err(|status| node.error(&status))?.into_inner();
    let balance = reply.balance.as_ref().and_then(Coin::utia).ok_or_else(|| malformed(node, "balance"))?;
    if payer == signer {
        return Ok(Funds { utia: balance, expires: None });
    }
    let request = AllowanceRequest { granter: payer.to_string(), grantee: signer.to_string() };
    let reply: AllowanceResponse = match node.query(network, method::ALLOWANCE, request).await {
        Ok(reply) => reply.into_inner(),
        // The SDK gives this error the code `Internal`.
        Err(status) if status.message().contains("fee-grant not found") => return Ok(Funds::default()),
        Err(status) => return Err(node.error(&status)),
    };
    let grant = reply
        .grant
        .and_then(|grant| granted(grant.allowance?))
        .ok_or_else(|| malformed(node, "fee grant"))?;
    Ok(Funds { utia: grant.utia.min(balance), ..grant })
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
