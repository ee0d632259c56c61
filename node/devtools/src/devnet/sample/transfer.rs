//! The sample transaction for an Ethereum chain: a transfer of one ether from the first development account
//! to the second.

use alloy_primitives::{Address, U256};
use baton_evm_engine::dev::{FIRST_KEY, Key};
use baton_evm_engine::rules::genesis::dev_accounts;
use reqwest::Client;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::{EXECUTION_TIMEOUT, Error, POLL, da_height};
use crate::devnet::plan::Member;
use crate::devnet::report::Detail;

/// The maximum fee per gas, in wei: ten times the base fee of a new chain.
const MAX_FEE: u128 = 10_000_000_000;

/// Sends the transfer and waits until its block is on the DA layer.
pub(super) async fn follow(client: &Client, node: &Member, eth: &str, front: &str) -> Result<Detail, Error> {
    let key = Key::new(FIRST_KEY).expect("a constant is a key");
    let to: Address = dev_accounts()[1].address;
    let ether = U256::from(10).pow(U256::from(18));
    let until = Instant::now() + EXECUTION_TIMEOUT;
    let (chain_id, receipt) = loop {
        let sent = async {
            let chain_id = number(client, eth, "eth_chainId", json!([])).await?;
            let nonce =
                number(client, eth, "eth_getTransactionCount", json!([key.address(), "pending"])).await?;
            let raw = key.transfer(chain_id, nonce, to, ether, MAX_FEE);
            Ok((chain_id, call(client, eth, "eth_sendRawTransactionSync", json!([raw])).await?))
        };
        match sent.await {
            Ok(sent) => break sent,
            // Retry while a new cluster is still electing its leader.
            Err(Error::Refused { .. }) if Instant::now() < until => sleep(POLL.0).await,
            Err(error) => return Err(error),
        }
    };
    let number = receipt["blockNumber"].as_str().unwrap_or_default();
    let height = u64::from_str_radix(number.trim_start_matches("0x"), 16);
    let height = height.map_err(|_| Error::NoHeight(receipt.to_string()))?;
    let da_height = da_height(client, node, height).await?;
    let hash = receipt["transactionHash"].as_str().unwrap_or_default();
    let request =
        json!({ "jsonrpc": "2.0", "id": 1, "method": "eth_getTransactionReceipt", "params": [hash] });
    let curl = format!("curl -H 'content-type: application/json' --data '{request}' {front}");
    Ok(Detail::Sample {
        tx: format!("1 ether to {to}"),
        height,
        da_height,
        curl,
        receipt: Some(receipt),
        chain_id: Some(chain_id),
        kill: None,
    })
}

/// Calls a method that returns a hex quantity.
async fn number(client: &Client, eth: &str, method: &str, params: Value) -> Result<u64, Error> {
    let result = call(client, eth, method, params).await?;
    let number = result.as_str().and_then(|text| u64::from_str_radix(text.trim_start_matches("0x"), 16).ok());
    number.ok_or_else(|| Error::NoNumber(result.to_string()))
}

async fn call(client: &Client, eth: &str, method: &str, params: Value) -> Result<Value, Error> {
    let request = json!({ "jsonrpc": "2.0", "id": 1, "method": method, "params": params });
    let answer = client.post(eth).json(&request).send().await?;
    let status = answer.status().as_u16();
    let mut answer: Value = answer.json().await?;
    match answer.get_mut("result") {
        Some(result) => Ok(result.take()),
        None => Err(Error::Refused { status, body: answer["error"]["message"].to_string() }),
    }
}
