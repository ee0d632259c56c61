//! Tests a full node that reads DA through a gateway.

use baton_messages::da::Namespace;
use gateway::{Body, Gateway, Reply};
use serde_json::{Value, json};
use sim::process::{Follower, Site};

const DA_BLOCK_TIME: [&str; 2] = ["--evnode.da.block_time", "1s"];

/// Returns the first DA height that has block data.
async fn first_data_place(site: &Site) -> Option<u64> {
    let namespace = Namespace::of("chaos-data").to_base64();
    for height in 1..=site.da_height().await {
        let blobs = site.da_call("blob.GetAll", json!([height, [namespace]])).await;
        if blobs.as_array().is_some_and(|blobs| !blobs.is_empty()) {
            return Some(height);
        }
    }
    None
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_gateway_error_does_not_stop_a_full_node() {
    let site = Site::new(&[&DA_BLOCK_TIME[..], &["--evnode.node.block_time", "100ms"]].concat()).await;
    let node = site.started().await;
    let (code, why) = site.post("key=1", "executed").await;
    assert_eq!(code, 200, "{why}");
    site.until("the data on DA", || async { first_data_place(&site).await.is_some() }).await;
    let mut failing = first_data_place(&site).await;

    let gateway = Gateway::before(site.da_url().trim_start_matches("http://").parse().expect("an address"));
    gateway.inject_with(move |request| {
        let call: Value = serde_json::from_str(&request.body).ok()?;
        failing.take_if(|height| call["method"] == "blob.GetAll" && call["params"][0] == *height)?;
        Some(Reply { status: 500, body: Body::Message })
    });
    let mut follower = Follower::new(&site.home.genesis(), &gateway.url(), &DA_BLOCK_TIME).await;
    follower.start();
    follower.reach(site.height().await + 3).await;
    assert_eq!(gateway.injected(), 1);
    assert_eq!(follower.kv("/kv?key=key").await, (200, "1".to_owned()));
    follower.terminate().await;
    node.terminate().await;
}
