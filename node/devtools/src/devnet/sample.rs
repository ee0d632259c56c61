//! Posts one sample transaction and follows it until its block is on the DA layer. `make run` shows the
//! result as a first demonstration.

use std::time::Duration;

use baton_ports::http;
use reqwest::{Client, StatusCode};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use crate::devnet::plan::{Member, http_url};
use crate::devnet::report::Detail;

#[cfg(feature = "evm")]
mod transfer;

/// Time allowed for the transaction to be executed.
const EXECUTION_TIMEOUT: Duration = Duration::from_secs(60);

/// The polling interval, and the maximum number of polls for inclusion on the DA layer.
const POLL: (Duration, u32) = (Duration::from_millis(500), 240);

/// The sample transaction for the key-value app.
const SAMPLE: &str = "hello=world";

/// The reason why the sample transaction failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The node did not reply.
    #[error("no reply: {0}")]
    NoAnswer(#[from] reqwest::Error),
    /// The node refused the transaction.
    #[error("refused with {status}: {body}")]
    Refused {
        /// The HTTP status.
        status: u16,
        /// The node's error message.
        body: String,
    },
    /// The reply contains no block height.
    #[error("the reply has no height: {0}")]
    NoHeight(String),
    /// The reply is not a hex quantity.
    #[error("the reply is no number: {0}")]
    NoNumber(String),
    /// The block did not reach the DA layer in time.
    #[error("block {0} did not reach the DA layer in time")]
    NotIncluded(u64),
}

/// Posts the sample to a node and waits until its block is on the DA layer. The suggested command uses `front`,
/// the URL of the whole devnet.
pub async fn follow(node: Member, front: String) -> Result<Detail, Error> {
    let client = http::for_tool(EXECUTION_TIMEOUT).build()?;
    #[cfg(feature = "evm")]
    if let Some(eth) = node.ports.eth {
        return transfer::follow(&client, &node, &http_url(eth), &front).await;
    }
    let kv = http_url(node.ports.kv.expect("a node has a port for the key-value app"));
    let url = format!("{kv}/tx?wait=executed");
    let until = Instant::now() + EXECUTION_TIMEOUT;
    let (status, body) = loop {
        let answer = client.post(&url).body(SAMPLE).send().await?;
        let (status, body) = (answer.status(), answer.text().await?);
        // Retry while a new cluster is still electing its leader.
        if status != StatusCode::SERVICE_UNAVAILABLE || Instant::now() >= until {
            break (status, body);
        }
        sleep(POLL.0).await;
    };
    if !status.is_success() {
        return Err(Error::Refused { status: status.as_u16(), body });
    }
    let height = height(&body).ok_or(Error::NoHeight(body))?;
    let da_height = da_height(&client, &node, height).await?;
    let curl = format!("curl -X POST --data 'key=value' '{front}/tx?wait=executed'");
    Ok(Detail::Sample {
        tx: SAMPLE.to_owned(),
        height,
        da_height,
        curl,
        receipt: None,
        chain_id: None,
        kill: None,
    })
}

/// Waits until a block's header and data are on the DA layer, and returns the DA height.
async fn da_height(client: &Client, node: &Member, height: u64) -> Result<u64, Error> {
    let url = format!("{}/evnode.v1.StoreService/GetBlock", http_url(node.ports.rpc));
    for _ in 0..POLL.1 {
        let answer = client.post(&url).json(&json!({ "height": height.to_string() })).send().await?;
        if let Some(da_height) = answer.json().await.ok().as_ref().and_then(later_da_height) {
            return Ok(da_height);
        }
        sleep(POLL.0).await;
    }
    Err(Error::NotIncluded(height))
}

fn height(body: &str) -> Option<u64> {
    number(serde_json::from_str::<Value>(body).ok()?.get("height")?)
}

/// A block's header and its data each have a DA height. Returns the higher one, or `None` if either is
/// missing. An empty block would post no data, but the sample's block is never empty.
fn later_da_height(block: &Value) -> Option<u64> {
    let of = |field: &str| block.get(field).and_then(number).filter(|height| *height > 0);
    Some(of("headerDaHeight")?.max(of("dataDaHeight")?))
}

/// Reads a number or a numeric string. Protobuf's JSON format encodes 64-bit integers as strings.
fn number(value: &Value) -> Option<u64> {
    value.as_u64().or_else(|| value.as_str()?.parse().ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_block_is_on_the_da_layer_once_header_and_data_are() {
        assert_eq!(later_da_height(&json!({ "block": {} })), None);
        assert_eq!(later_da_height(&json!({ "headerDaHeight": "7" })), None);
        assert_eq!(later_da_height(&json!({ "headerDaHeight": "7", "dataDaHeight": "0" })), None);
        assert_eq!(later_da_height(&json!({ "headerDaHeight": "7", "dataDaHeight": "9" })), Some(9));
    }

    #[test]
    fn the_height_is_read_from_the_answer() {
        assert_eq!(height(r#"{"height":3,"index":0}"#), Some(3));
        assert_eq!(height("Transaction accepted"), None);
    }
}
