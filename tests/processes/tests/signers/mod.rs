//! Tests external signers and key rotation with real processes.

mod commands;
mod kms;
mod old_key;
mod pending;
mod rotation;
mod takeover;
mod vault;

use std::path::{Path, PathBuf};

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Value, json};
use sim::process::{CALM_FLAGS, Members, Wish};

fn wish(members: usize, flags: &[&str]) -> Wish {
    Wish::of(members, &[&CALM_FLAGS[..], &["--node.block_time=200ms", "--da.block_time=1s"], flags].concat())
}

/// Runs a command that must succeed, and returns its first line.
async fn run(members: &Members, number: usize, words: &[&str]) -> String {
    let (code, output) = members.command(number, words).await;
    assert_eq!(code, Some(0), "{words:?}: {output}");
    output.lines().next().unwrap_or_default().to_owned()
}

/// Calls a method of ev-node's services.
async fn call(url: &str, method: &str, request: Value) -> Value {
    let answer =
        sim::process::http_client().post(format!("{url}/evnode.v1.{method}")).json(&request).send().await;
    answer.expect("the node replies").json().await.expect("the reply is JSON")
}

async fn block(url: &str, height: u64) -> Value {
    let mut reply = call(url, "StoreService/GetBlock", json!({"height": height.to_string()})).await;
    assert!(reply["block"].is_object(), "block {height}: {reply}");
    reply["block"].take()
}

/// Converts a field of bytes to hex.
fn hex_of(field: &Value) -> String {
    hex::encode(BASE64_STANDARD.decode(field.as_str().expect("a field of bytes")).expect("it is base64"))
}

/// Returns the address of a block's signer in hex.
async fn signer_at(url: &str, height: u64) -> String {
    hex_of(&block(url, height).await["header"]["signer"]["address"])
}

/// Lists the sequencer's key files below a directory.
fn key_files(path: &Path) -> Vec<PathBuf> {
    match std::fs::read_dir(path) {
        Ok(entries) => entries.flatten().flat_map(|entry| key_files(&entry.path())).collect(),
        Err(_) if path.to_string_lossy().contains("/signer.json") => vec![path.to_owned()],
        Err(_) => vec![],
    }
}

/// Starts a member, and waits until it is eligible.
async fn start(members: &mut Members, number: usize, env: &[(&str, String)]) {
    members.start(number, env);
    let is_eligible = || async {
        let node = members.get(number, "/raft/node").await.unwrap_or_default();
        node["eligible"] == true && node["applied"] == node["last_log"]
    };
    members.until("an eligible member", is_eligible).await;
}
