//! Tests the server's metrics.

use prometheus_client::encoding::text::encode;
use prometheus_client::registry::Registry;
use serde_json::json;

use super::Node;
use super::limits::{call_returning, exchange, post, request, server};
use crate::{Config, Metrics};

#[tokio::test]
async fn requests_are_counted_by_known_method_and_outcome() {
    let (metrics, mut registry, mut text) = (Metrics::default(), Registry::default(), String::new());
    metrics.register(&mut registry);
    let config = Config { answer_bytes: 2_000, request_bytes: 2_000, ..Config::default() };
    let server = server(&Node::at(0), config).with_metrics(metrics);
    let [id, first, second, balance] =
        ["eth_chainId", "made_up", "eth_made_up", "eth_getBalance"].map(|method| request(method, json!([])));
    exchange(
        &server,
        1,
        json!([{ "method": "eth_chainId" }, first, id, second, balance, call_returning(2_000), id]),
    )
    .await;
    post(&server, 1, &[], " ".repeat(2_001).into()).await;
    encode(&mut text, &registry).unwrap();
    for series in [
        r#"requests_total{method="eth_chainId",outcome="ok"} 2"#,
        r#"requests_total{method="eth_chainId",outcome="refused"} 1"#,
        r#"requests_total{method="eth_getBalance",outcome="error"} 1"#,
        r#"requests_total{method="other",outcome="error"} 2"#,
        r#"duration_seconds_count{method="eth_call"} 1"#,
        r#"http_refusals_total{status="413"} 1"#,
    ] {
        assert!(text.contains(&format!("eth_rpc_{series}\n")), "{series}\n{text}");
    }
    assert!(!text.contains("made_up"));
}
