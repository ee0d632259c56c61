//! Tests of the status page, the explorer and ev-node's DA routes.

use serde_json::{Value, json};

use super::node::{Node, START, Setup, blocks, log};

async fn sheet(node: &Node, path: &str) -> Value {
    let (status, body) = node.get(&format!("/explorer/{path}")).await;
    assert_eq!(status, 200, "{path}: {body}");
    serde_json::from_str(&body).unwrap()
}

fn field<'a>(sheet: &'a Value, name: &str) -> &'a Value {
    let fields = sheet["fields"].as_array().unwrap();
    &fields.iter().find(|field| field[0] == name).unwrap_or_else(|| panic!("no {name} in {sheet}"))[1]
}

#[tokio::test]
async fn the_page_allows_its_own_script_and_nothing_else() {
    Setup::new(log())
        .run(async |node| {
            let answer = baton_ports::http::bare().build().unwrap().get(node.url("/")).send().await.unwrap();
            let policy = answer.headers()["content-security-policy"].to_str().unwrap().to_owned();
            assert!(policy.starts_with("default-src 'none'; script-src 'sha256-"), "{policy}");
            assert!(!policy.contains("unsafe"), "{policy}");
            assert!(answer.text().await.unwrap().starts_with("<!doctype html>"));
            // `/da` redirects to `/#da`. The fragment matters only to a browser, so check just the path.
            assert_eq!(
                baton_ports::http::bare()
                    .build()
                    .unwrap()
                    .get(node.url("/da"))
                    .send()
                    .await
                    .unwrap()
                    .url()
                    .path(),
                "/"
            );
        })
        .await;
}

#[tokio::test]
async fn a_block_and_its_transaction_have_sheets() {
    Setup::new(log())
        .run(async |node| {
            let list = sheet(&node, "blocks").await;
            let heights: Vec<_> =
                list["tables"][0]["rows"].as_array().unwrap().iter().map(|row| &row[0]["text"]).collect();
            assert_eq!(heights, ["3", "2", "1"]);
            let block = sheet(&node, "block/2").await;
            assert_eq!(field(&block, "Hash")["text"], json!(blocks()[1].hash().to_string()));
            assert_eq!(field(&block, "Data on DA")["text"], json!("in DA block 8"));
            let row = &block["tables"][0]["rows"][0];
            assert_eq!((&row[0]["link"], &row[2]["text"]), (&json!("tx/2/0"), &json!("a=b")));
            assert_eq!(field(&sheet(&node, "tx/2/0").await, "Content")["text"], json!("a=b"));
            for nothing in ["block/9", "block/x", "tx/2/7", "tx/9/0", "tx/zz", "nothing", "block"] {
                assert_eq!(node.get(&format!("/explorer/{nothing}")).await.0, 404, "{nothing}");
            }
        })
        .await;
}

#[tokio::test]
async fn the_latest_transactions_skip_empty_blocks() {
    Setup::new(log())
        .run(async |node| {
            let all = blocks();
            let heights =
                all.iter().rev().flat_map(|block| block.txs().iter().map(|_| block.height().to_string()));
            let expected: Vec<_> = heights.collect();
            assert!(!expected.is_empty() && all.iter().any(|block| block.txs().is_empty()));
            for _ in 0..2 {
                let list = sheet(&node, "latest/txs").await;
                let rows = list["tables"][0]["rows"].as_array().unwrap();
                assert_eq!(
                    rows.iter().map(|row| row[0]["text"].as_str().unwrap()).collect::<Vec<_>>(),
                    expected
                );
            }
        })
        .await;
}

#[tokio::test]
async fn wallets_links_get_the_page() {
    Setup::new(log())
        .run(async |node| {
            let page = node.get("/").await;
            for link in ["/tx/0xAb", "/address/0xAb", "/token/0xAb?a=0xCd", "/block/2", "/block/2/"] {
                assert_eq!(node.get(link).await, page, "{link}");
            }
            assert_eq!(node.get("/tx").await.0, 404);
            let by_hash = sheet(&node, &format!("block/0x{}", blocks()[1].hash())).await;
            assert_eq!(by_hash["go"], "block/2");
            let unknown = sheet(&node, &format!("tx/0x{}", "7".repeat(64))).await;
            assert_eq!(unknown["live"], true, "the transaction may still arrive");
        })
        .await;
}

#[tokio::test]
async fn the_chart_gets_the_blocks_of_past_seconds() {
    Setup::new(log())
        .run(async |node| {
            let first = START / 1_000_000_000 - 1;
            let minute = sheet(&node, &format!("latest/since/{first}")).await;
            assert_eq!(minute, json!({ "first": first, "blocks": [0, 1, 1, 1] }));
            assert_eq!(node.get("/explorer/latest/since/x").await.0, 404);
        })
        .await;
}

#[tokio::test]
async fn a_search_finds_heights_blocks_and_transactions() {
    Setup::new(log())
        .run(async |node| {
            let (block, tx) = (blocks()[1].clone(), blocks()[1].txs()[0].hash());
            for (text, found) in [
                ("2".to_owned(), "block/2"),
                ("0x2".to_owned(), "block/2"),
                ("%232".to_owned(), "block/2"),
                ("Block%200%E2%80%AF002".to_owned(), "block/2"),
                (block.hash().to_string(), "block/2"),
                (format!("0x{}", block.hash()), "block/2"),
                (tx.to_string(), "tx/2/0"),
            ] {
                assert_eq!(sheet(&node, &format!("find/{text}")).await["go"], json!(found), "{text}");
            }
            let nothing = sheet(&node, "find/%3Cb%3E").await;
            assert!(field(&nothing, "Result")["text"].as_str().unwrap().contains("<b>"), "{nothing}");
            let address = sheet(&node, &format!("find/0x{:040x}", 2)).await;
            assert!(address["go"].is_null() && address["live"] == true, "{address}");
            let hash = "7".repeat(64);
            let nothing = sheet(&node, &format!("find/{hash}")).await;
            assert!(field(&nothing, "Result")["text"].as_str().unwrap().contains(&hash), "{nothing}");
        })
        .await;
}

#[tokio::test]
async fn a_node_with_silent_actors_still_knows_its_height() {
    Setup { is_silent: true, ..Setup::new(log()) }
        .run(async |node| {
            let status: Value = serde_json::from_str(&node.get("/status").await.1).unwrap();
            assert_eq!((&status["silent"], &status["tip"]["height"]), (&json!(true), &json!(3)));
        })
        .await;
}

#[tokio::test]
async fn da_routes_of_a_node_that_never_posts_match_ev_node() {
    Setup::new(log())
        .run(async |node| {
            for (path, part, value) in [
                ("/da/submissions", "total", json!(0)),
                ("/da/stats", "total_submissions", json!(0)),
                ("/da/health", "status", json!("n/a")),
            ] {
                let (status, body) = node.get(path).await;
                let body: Value = serde_json::from_str(&body).unwrap();
                assert_eq!((status, &body["is_aggregator"], &body[part]), (200, &json!(false), &value));
            }
            assert_eq!(node.get("/da/blob").await.0, 400);
            assert_eq!(node.get("/da/blob?id=xyz").await.0, 400);
        })
        .await;
}
