//! Runs each call to a consensus node through the table of gateway replies.

use baton_messages::types::DaHeight;
use baton_ports::da::json::SubmitOptions;
use gateway::{Gateway, Reply, table};

use super::*;
use crate::address::Address;
use crate::proto::{
    AllowanceRequest, AllowanceResponse, BroadcastRequest, TxStatusRequest, TxStatusResponse,
};
use crate::verdict::{self, Verdict};
use crate::{funds, poster};

const NETWORK: &str = "private";

fn targets(gateway: &Gateway) -> Vec<Target> {
    Target::list(&gateway.url(), "", false).unwrap()
}

/// Returns a client whose connection has passed the check of its network. The gateway then sends only `reply`.
async fn connected(gateway: &Gateway, reply: Reply) -> Endpoint {
    let node = Endpoint::new(targets(gateway).remove(0));
    let socket = tokio::net::TcpStream::connect(gateway.address()).await.unwrap();
    socket.set_nodelay(true).unwrap();
    let channel = Channel::open(socket, Scheme::HTTP, &node.target.authority).await.unwrap();
    *node.idle() = Some(Connection { channel, network: NETWORK.to_owned() });
    gateway.inject(reply);
    node
}

/// Returns whether a query failed without a statement about the account. A demand for a token is none.
fn is_unanswered<T>(reply: Reply, result: &Result<T, DaError>) -> bool {
    match result {
        Err(DaError::NotSent(_)) => true,
        Err(DaError::Rejected(text)) => matches!(reply.status, 401 | 403) && text.contains("grpc_auth_token"),
        _ => false,
    }
}

#[tokio::test]
async fn a_gateway_reply_leaves_a_broadcast_open() {
    let gateway = Gateway::start();
    let mut wrong = vec![];
    for reply in table() {
        let node = connected(&gateway, reply).await;
        let verdict = match node.call(NETWORK, method::BROADCAST, BroadcastRequest::default()).await {
            Ok(response) => verdict::of_reply(response.into_inner()),
            Err(status) => verdict::of_failure(&node, &status),
        };
        match verdict {
            Verdict::Unknown(_) => {}
            // Only a smaller batch passes a gateway's size limit.
            Verdict::Refused(DaError::TooBig(_)) if reply.status == 413 => {}
            verdict => wrong.push(format!("{reply}: {verdict:?}")),
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[tokio::test]
async fn a_gateway_reply_is_no_account_balance_or_price() {
    let gateway = Gateway::start();
    let address = Address::of(b"signer");
    for reply in table() {
        let account = funds::account(&connected(&gateway, reply).await, NETWORK, DaHeight(1), &address).await;
        assert!(is_unanswered(reply, &account), "{reply}: {account:?}");
        let funds = funds::read(&connected(&gateway, reply).await, NETWORK, &address, None).await;
        assert!(is_unanswered(reply, &funds), "{reply}: {funds:?}");
        let options = SubmitOptions::default();
        let price = poster::gas_price(&connected(&gateway, reply).await, NETWORK, &options).await;
        assert!(is_unanswered(reply, &price), "{reply}: {price:?}");
    }
}

#[tokio::test]
async fn a_gateway_reply_is_no_status_grant_or_network() {
    let gateway = Gateway::start();
    let address = Address::of(b"signer");
    for reply in table() {
        let node = connected(&gateway, reply).await;
        let status: Result<Response<TxStatusResponse>, _> =
            node.query(NETWORK, method::TX_STATUS, TxStatusRequest::default()).await;
        assert!(status.is_err(), "{reply}: {status:?}");
        assert!(node.idle().is_none(), "{reply}: the connection was kept");

        let node = connected(&gateway, reply).await;
        let grant: Result<Response<AllowanceResponse>, _> =
            node.query(NETWORK, method::ALLOWANCE, AllowanceRequest::default()).await;
        assert!(grant.is_err_and(|status| !status.message().contains("not found")), "{reply}");

        let end = funds::grant_end(&targets(&gateway), &address, &Address::of(b"granter")).await;
        assert!(is_unanswered(reply, &end), "{reply}: {end:?}");
        assert!(node.network().await.is_err(), "{reply}");
    }
}

#[tokio::test]
async fn a_gateway_that_demands_a_token_names_the_setting() {
    let gateway = Gateway::start();
    let address = Address::of(b"signer");
    let mut wrong = vec![];
    for reply in table() {
        // A broken transfer may lose the status.
        if !matches!(reply.status, 401 | 403) || reply.body == gateway::Body::Cut {
            continue;
        }
        let account = funds::account(&connected(&gateway, reply).await, NETWORK, DaHeight(1), &address).await;
        let error = account.unwrap_err().to_string();
        if !error.contains("grpc_auth_token") {
            wrong.push(format!("{reply}: {error}"));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}
