//! Tests a node with ev-node's Rust client and with its stress client.
//!
//! `BATON_EV_CLIENT` must name the program that `scripts/ev-client.sh` builds, and `BATON_EV_STRESS` must
//! name ev-node's `stress-test`. Otherwise the tests are skipped.

use std::path::PathBuf;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::{Value, json};
use sim::process::{Child, Follower, Site, baton};
use sim::skip;
use tokio::process::Command;

/// Returns the program named by an environment variable, or records a skip.
fn named(variable: &str, check: &str, capability: &str) -> Option<PathBuf> {
    let program = std::env::var_os(variable).map(PathBuf::from).filter(|path| path.exists());
    if program.is_none() {
        skip(check, capability, &format!("{variable} names no program (docs/internals/interop.md)"));
    }
    program
}

/// Calls a method of the node's JSON API.
async fn call(site: &Site, method: &str, request: &Value) -> Value {
    let url = format!("{}/evnode.v1.{method}", site.rpc_url());
    let answer = sim::process::http_client().post(url).json(request).send().await.expect("the node answers");
    assert!(answer.status().is_success(), "{method}: {}", answer.status());
    answer.json().await.expect("the answer is JSON")
}

/// Runs every client call against a node, and compares the results with the JSON API.
async fn ask_everything(probe: PathBuf) {
    let site = Site::new(&["--evnode.node.block_time", "500ms", "--evnode.da.block_time", "1s"]).await;
    let node = site.started().await;
    let address = site.peer_address().await;
    let mut follower = Follower::of(&site.home.genesis(), &[("--p2p.peers", &address)], &[]).await;
    follower.start();
    let (code, why) = site.post("a=1", "executed").await;
    assert_eq!(code, 200, "{why}");
    let place: Value = serde_json::from_str(&why).expect("the answer is JSON");
    let height = place["height"].as_u64().unwrap_or_else(|| panic!("{place}"));
    site.drain().await;
    site.until("a peer", || async {
        call(&site, "P2PService/GetPeerInfo", &json!({})).await["peers"].is_array()
    })
    .await;

    let block = call(&site, "StoreService/GetBlock", &json!({"height": height.to_string()})).await;
    let hash = place["header_hash"].as_str().expect("an executed transaction has a block").to_owned();
    let key = format!("rhb/{height}/h");
    // The state changes with every block, so the results are comparable only in a pause.
    let paused = Command::new(baton()).arg("pause").arg("--home").arg(site.home.root()).output().await;
    assert!(paused.as_ref().is_ok_and(|paused| paused.status.success()), "{paused:?}");
    site.until("every block on DA", || async {
        site.status().await.is_some_and(|status| status["da"]["included"] == status["tip"]["height"])
    })
    .await;
    let state = call(&site, "StoreService/GetState", &json!({})).await["state"].clone();
    let mut asked = Command::new(&probe);
    asked.arg(site.rpc_url()).args([&height.to_string(), &hash, &key]);
    let output = asked.output().await.expect("the program runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let printed: Value = serde_json::from_slice(&output.stdout).expect("it prints JSON");
    assert_eq!(printed["block"], block);
    assert_eq!(printed["block by hash"], block);
    assert_eq!(printed["block"]["block"]["data"]["txs"], json!([BASE64_STANDARD.encode("a=1")]));
    assert_eq!([&printed["no block"], &printed["no metadata"]], ["Internal", "NotFound"]);
    for field in ["version", "chainId", "initialHeight", "lastBlockHeight", "daHeight", "appHash"] {
        assert_eq!(printed["state"][field], state[field], "{field}");
    }
    let last = json!({"height": state["lastBlockHeight"]});
    let last = site.store_service("GetBlock", &last).await;
    let time = last["block"]["header"]["header"]["time"].as_str().expect("nanoseconds");
    assert_eq!(Some(&*printed["state"]["lastBlockSeconds"].to_string()), time.get(..time.len() - 9));
    let metadata = call(&site, "StoreService/GetMetadata", &json!({"key": key})).await;
    assert_eq!(printed["metadata"], metadata["value"]);
    assert_eq!(printed["peers"], call(&site, "P2PService/GetPeerInfo", &json!({})).await["peers"]);
    assert_eq!(printed["net info"], call(&site, "P2PService/GetNetInfo", &json!({})).await["netInfo"]);
    // Baton does not serve the signer service. ev-node does not serve it either, although its protobuf files
    // declare it.
    assert_eq!([&printed["sign"], &printed["public key"]], ["Unimplemented", "Unimplemented"]);
    assert_eq!(printed["health"], "PASS");
    follower.terminate().await;
    node.terminate().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ev_nodes_crates_io_client_agrees_with_the_json_api() {
    let check = "ev_nodes_crates_io_client_agrees_with_the_json_api";
    let Some(probe) = named("BATON_EV_CLIENT", check, "ev-client") else { return };
    ask_everything(probe).await;
}

/// The stress client posts one transaction repeatedly, as fast as it can.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ev_nodes_stress_client_is_served_without_a_failure() {
    let check = "ev_nodes_stress_client_is_served_without_a_failure";
    let Some(program) = named("BATON_EV_STRESS", check, "ev-stress") else { return };
    let site = Site::new(&["--evnode.node.block_time", "100ms"]).await;
    let node = site.started().await;
    let address = site.kv_url().replace("http://", "");
    let args = ["-addr", &address, "-duration", "3s", "-workers", "100"].map(str::to_owned);
    let log = site.log().with_file_name("stress");
    let ended = Child::of(&program, "stress-test", &args, &[], &log).ended(Duration::from_secs(60)).await;
    let printed = std::fs::read_to_string(&log).expect("it says what it did");
    assert!(ended.is_some_and(|status| status.success()), "{printed}");
    // The output ends with a table of rows such as `| Failed | 1,234 |`.
    let number = |name: &str| -> u64 {
        let mut rows = printed.lines().map(|line| line.split('|').map(str::trim).collect::<Vec<_>>());
        let row =
            rows.find(|cells| cells.get(1) == Some(&name)).unwrap_or_else(|| panic!("{name}: {printed}"));
        row[2].replace(',', "").parse().unwrap_or_else(|_| panic!("{row:?}"))
    };
    let (succeeded, failed) = (number("Successful (202)"), number("Failed"));
    assert!(succeeded > 100 && failed == 0, "{printed}");
    site.until("its transaction", || site.kv_has("s")).await;
    node.terminate().await;
}
