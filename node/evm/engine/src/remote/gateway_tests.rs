//! Runs the calls to an Ethereum client through the replies that gateways send in its place.

use std::sync::Arc;
use std::time::Duration;

use alloy_primitives::{Address, B256, Bytes};
use gateway::{Gateway, table};
use serde_json::Value;

use super::client::CallError;
use super::driver::{BuildError, Driver, Fault};
use super::durability::NotDurable;
use super::payload::BlockAttributes;
use super::token::Secret;
use super::{Config, Dialect, code_limit};

fn driver(gateway: &Gateway, dialect: Dialect) -> Driver {
    let config = Config {
        eth_url: gateway.url(),
        engine_url: gateway.url(),
        secret: Secret::read(&"07".repeat(32)).unwrap(),
        genesis: B256::ZERO,
        fee_recipient: Address::ZERO,
        dialect,
        within: Duration::from_secs(60),
        block_bytes: 1 << 10,
        follows: false,
        clock: Arc::new(|| 0),
    };
    Driver::new(&config).unwrap()
}

/// Returns whether callers conclude nothing from the error. After `Unreadable`, they assume default forks.
fn is_no_reply(error: &CallError) -> bool {
    matches!(error, CallError::NoAnswer { .. } | CallError::Http { .. })
}

#[tokio::test]
async fn a_gateway_answers_no_read_of_an_ethereum_client() {
    let (gateway, mut wrong) = (Gateway::start(), Vec::new());
    let driver = driver(&gateway, Dialect::Testing);
    let eth = driver.eth();
    for reply in table() {
        gateway.inject(reply);
        let results = [
            ("block", driver.block(7).await.map(drop)),
            ("latest", driver.latest().await.map(drop)),
            ("request size", driver.check_request_size(1).await),
            ("code limit", code_limit::allows(eth, 1).await.map(drop)),
            ("receipt", eth.call::<Value>("eth_getTransactionReceipt", [B256::ZERO]).await.map(drop)),
            (
                "batch",
                eth.call_each::<_, Value>("eth_getRawTransactionByHash", &[[B256::ZERO]]).await.map(drop),
            ),
        ];
        for (call, result) in results {
            if !result.as_ref().is_err_and(is_no_reply) {
                wrong.push(format!("{call}, {reply}: {result:?}"));
            }
        }
    }
    assert!(wrong.is_empty(), "{} wrong:\n{}", wrong.len(), wrong.join("\n"));
}

#[tokio::test]
async fn a_gateway_proves_no_state_on_disk() {
    let gateway = Gateway::start();
    let driver = driver(&gateway, Dialect::Testing);
    for reply in table() {
        gateway.inject(reply);
        let result = driver.check_durable(B256::ZERO).await;
        assert!(matches!(&result, Err(NotDurable::Call(error)) if is_no_reply(error)), "{reply}: {result:?}");
    }
}

#[tokio::test]
async fn a_gateway_refuses_no_transaction_and_moves_no_head() {
    let (gateway, mut wrong) = (Gateway::start(), Vec::new());
    let wanted = BlockAttributes {
        number: 1,
        time: 1,
        parent: B256::ZERO,
        gas_limit: 1,
        fee_recipient: Address::ZERO,
    };
    let txs = [Bytes::from_static(b"tx")];
    for dialect in [Dialect::Testing, Dialect::Evolve] {
        let driver = driver(&gateway, dialect);
        for reply in table() {
            gateway.inject(reply);
            let results = [
                ("build", driver.build(&wanted, &txs, B256::ZERO).await.map(drop)),
                (
                    "set_head",
                    driver.set_head(B256::ZERO, B256::ZERO).await.map(drop).map_err(BuildError::Fault),
                ),
                ("unwind", driver.unwind(0, B256::ZERO).await.map(drop).map_err(BuildError::Fault)),
            ];
            for (call, result) in results {
                if !matches!(&result, Err(BuildError::Fault(Fault::Call(error))) if is_no_reply(error)) {
                    wrong.push(format!("{dialect:?} {call}, {reply}: {result:?}"));
                }
            }
        }
    }
    assert!(wrong.is_empty(), "{} wrong:\n{}", wrong.len(), wrong.join("\n"));
}
