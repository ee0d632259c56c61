//! Tests the compression of responses.

use std::io::Read;

use flate2::read::GzDecoder;
use serde_json::{Value, json};

use super::Node;
use super::limits::{call_returning, exchange, post, request};
use crate::Server;

#[tokio::test]
async fn large_answers_are_compressed_on_request() {
    let server = Server::Embedded(Node::at(10).reads());
    let receipts = request("eth_getBlockReceipts", json!(["0xa"]));
    for (body, accepted, is_compressed) in [
        (&receipts, "gzip", true),
        (&receipts, "br, GZip ; q=0.5", true),
        (&receipts, "gzip;q=0", false),
        (&receipts, "gzip;", false),
        (&receipts, "identity", false),
        (&call_returning(500_000), "gzip", true),
        (&call_returning(32), "gzip", false),
    ] {
        let response = post(&server, 1, &[("accept-encoding", accepted)], body.to_string().into()).await;
        assert_eq!(response.headers().contains_key("content-encoding"), is_compressed, "{accepted}");
        let sent = axum::body::to_bytes(response.into_body(), usize::MAX).await.unwrap();
        let mut text = Vec::new();
        if is_compressed {
            GzDecoder::new(&sent[..]).read_to_end(&mut text).unwrap();
            assert!(sent.len() * 6 < text.len(), "{} of {} bytes", sent.len(), text.len());
        } else {
            text = sent.to_vec();
        }
        assert_eq!(serde_json::from_slice::<Value>(&text).unwrap(), exchange(&server, 1, body).await);
    }
}
