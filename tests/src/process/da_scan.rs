//! Reads all blobs of a test chain from a DA server.

use std::ops::RangeInclusive;

use baton_messages::da::Namespace;
use serde_json::{Value, json};

/// The DA namespaces for headers and for data.
pub(super) const NAMESPACES: [&str; 2] = ["chaos-headers", "chaos-data"];

/// Returns the flags that select the mode of a test's `baton da`. Strict blocks are short, because posting waits for them.
pub(super) const fn mode(is_strict: bool) -> &'static [&'static str] {
    if is_strict { &["--strict", "--block-time", "100ms"] } else { &["--block-time", "1s"] }
}

/// Returns all header blobs and all data blobs, each in DA order.
pub(super) async fn on_da(http: &reqwest::Client, url: &str) -> [Vec<Vec<u8>>; 2] {
    let head = ask(http, url, None, "header.LocalHead", &json!([])).await.expect("the DA server answers");
    let mut found = [vec![], vec![]];
    scan(http, url, None, 1..=height(&head), &mut found).await;
    found
}

/// Appends the header blobs and the data blobs at `heights` to `found`.
pub(super) async fn scan(
    http: &reqwest::Client,
    url: &str,
    token: Option<&str>,
    heights: RangeInclusive<u64>,
    found: &mut [Vec<Vec<u8>>; 2],
) {
    for height in heights {
        for (name, found) in NAMESPACES.iter().zip(&mut *found) {
            let params = json!([height, [Namespace::of(name).to_base64()]]);
            let blobs = match ask(http, url, token, "blob.GetAll", &params).await {
                Err(reason) if !reason.contains("blob: not found") => {
                    panic!("blob.GetAll {params}: {reason}")
                }
                reply => reply.unwrap_or_default(),
            };
            for blob in blobs.as_array().map_or(&[][..], Vec::as_slice) {
                let data = blob["data"].as_str().expect("a blob has data");
                found.push(base64::Engine::decode(&base64::prelude::BASE64_STANDARD, data).expect("base64"));
            }
        }
    }
}

/// Returns the height in a header of either mode, or zero if it has none.
pub(super) fn height(header: &Value) -> u64 {
    let text = header["height"].as_str().or(header["header"]["height"].as_str());
    text.map_or(0, |height| height.parse().expect("a height is a number"))
}

/// Calls a method of the DA server.
pub(super) async fn ask(
    http: &reqwest::Client,
    url: &str,
    token: Option<&str>,
    method: &str,
    params: &Value,
) -> Result<Value, String> {
    let mut request =
        http.post(url).json(&json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": params}));
    if let Some(token) = token {
        request = request.bearer_auth(token);
    }
    let reply = request.send().await.map_err(|error| error.to_string())?;
    let status = reply.status();
    let mut reply: Value = reply.json().await.map_err(|_| status.to_string())?;
    match reply["error"]["message"].as_str() {
        Some(message) => Err(message.to_owned()),
        None => Ok(reply["result"].take()),
    }
}
