//! Runs forwarding, and reads of an external engine, through the replies that gateways send.

use std::time::Duration;

use ::gateway::{Reply, table};
use baton_evm_engine::remote::RemoteHandle;
use baton_evm_engine::remote::client::Client;

use super::*;

/// A gateway in place of a member. The HTTP client passes on only the bodies of successful responses.
struct Foreign(Reply);

impl Member for Foreign {
    fn name(&self) -> &str {
        "gateway"
    }

    fn post(&self, request: Vec<u8>) -> Answered<'_> {
        Box::pin(std::future::ready(Ok(self.0.text(&request).into_bytes())))
    }
}

#[actix::test]
async fn a_gateway_accepts_and_denies_no_forwarded_tx() {
    let raw = Key::of(0).transfer(CHAIN_ID, 0, Address::ZERO, U256::ONE, 2_000_000_000);
    let mut wrong = Vec::new();
    for reply in table().into_iter().filter(|reply| reply.status == 200) {
        let node = Node::at(0);
        let api = node.full_node(vec![Box::new(Foreign(reply))]).await;
        for (method, params) in [
            ("eth_sendRawTransaction", json!([raw])),
            ("eth_getTransactionByHash", json!([alloy_primitives::B256::ZERO])),
            ("eth_getTransactionCount", json!([Address::ZERO, "pending"])),
        ] {
            let result = api.answer(method, params).await;
            if !result.as_ref().is_err_and(|error| error.code == crate::error::RpcError::UNAVAILABLE) {
                wrong.push(format!("{method}, {reply}: {result:?}"));
            }
        }
    }
    assert!(wrong.is_empty(), "{} wrong:\n{}", wrong.len(), wrong.join("\n"));
}

#[tokio::test]
async fn a_gateway_before_the_engine_hides_no_receipt() {
    let (proxy, mut wrong) = (::gateway::Gateway::start(), Vec::new());
    let client = Client::new(&proxy.url(), None, Duration::from_secs(60)).unwrap();
    let engine = crate::gateway::Gateway::new(crate::Config::default(), client, RemoteHandle::default());
    for reply in table() {
        proxy.inject(reply);
        let hash = [alloy_primitives::B256::ZERO];
        let result = engine.call(crate::capacity::Cost::Read, "eth_getTransactionReceipt", hash).await;
        if !result.as_ref().is_err_and(|error| error.code == crate::error::RpcError::UNAVAILABLE) {
            wrong.push(format!("{reply}: {result:?}"));
        }
    }
    assert!(wrong.is_empty(), "{} wrong:\n{}", wrong.len(), wrong.join("\n"));
}
