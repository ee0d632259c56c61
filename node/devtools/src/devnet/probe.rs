//! Reads the status and block times of devnet nodes over HTTP.

use std::time::Duration;

use baton_ports::http;
use baton_web::public_status::PublicStatus;
use serde_json::{Value, json};

use crate::devnet::plan::{Member, http_url};

/// Request timeout. The table shows "no reply" for a node that exceeds it.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

const UNKNOWN_ROLE: &str = "unknown";

/// The fields of a node's status that the devnet uses.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeView {
    /// The node's Raft role.
    pub role: String,
    /// The Raft term.
    pub term: Option<u64>,
    /// The height of the tip.
    pub height: Option<u64>,
    /// The term of the log entry that contains the tip.
    pub tip_term: Option<u64>,
    /// The height of the last executed block.
    pub executed: Option<u64>,
    /// The height of the last block included on the DA layer.
    pub included: Option<u64>,
    /// Number of queued transactions.
    pub queue: Option<u64>,
    /// Whether the node reports itself as ready.
    pub ready: Option<bool>,
    /// The reasons why the node is not ready.
    pub reasons: Vec<String>,
}

/// An HTTP client for polling nodes.
#[derive(Clone, Debug)]
pub(crate) struct Probe {
    client: reqwest::Client,
}

impl Probe {
    /// Creates a client with a short timeout.
    pub(crate) fn new() -> reqwest::Result<Self> {
        Ok(Self { client: http::for_tool(REQUEST_TIMEOUT).build()? })
    }

    /// Requests a node's status. Returns `None` if the request fails or the reply is not JSON.
    pub(crate) async fn ask(&self, member: &Member) -> Option<NodeView> {
        let url = format!("{}/status", http_url(member.ports.rpc));
        let answer = self.client.get(url).send().await.ok()?;
        Some(view(&answer.json().await.ok()?))
    }

    /// Returns the time in a block's header, in nanoseconds since the Unix epoch.
    pub(crate) async fn time_of(&self, member: &Member, height: u64) -> Option<u64> {
        let url = format!("{}/evnode.v1.StoreService/GetBlock", http_url(member.ports.rpc));
        let answer =
            self.client.post(url).json(&json!({ "height": height.to_string() })).send().await.ok()?;
        time(&answer.json().await.ok()?)
    }
}

/// Parses the reply of `/status`. If one of the node's components did not reply in time, the node reports
/// `null` for it. The corresponding fields are then `None`.
pub fn view(reply: &Value) -> NodeView {
    let Ok(status) = PublicStatus::read(reply) else {
        return NodeView { role: UNKNOWN_ROLE.to_owned(), ..NodeView::default() };
    };
    let raft = status.raft.as_ref();
    NodeView {
        role: raft.map_or_else(|| UNKNOWN_ROLE.to_owned(), |raft| format!("{:?}", raft.role).to_lowercase()),
        term: raft.map(|raft| raft.term.0),
        height: Some(status.tip.height.0),
        tip_term: Some(status.tip.term.0),
        executed: status.supervisor.map(|supervisor| supervisor.executed.0),
        included: Some(status.da.included.0),
        queue: status.queue.map(|queue| queue.txs as u64),
        ready: Some(status.ready),
        reasons: status.reasons,
    }
}

/// Returns a block's time. Protobuf's JSON format encodes 64-bit integers as strings.
fn time(block: &Value) -> Option<u64> {
    block.pointer("/block/header/header/time")?.as_str()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_status_fields_are_parsed_as_none() {
        let status = json!({
            "ready": false, "reasons": ["not producing: DA backlog"],
            "tip": { "height": 9, "term": 2 }, "da": { "included": 4 }, "supervisor": { "executed": 8 },
            "raft": { "role": "leader", "term": 2 }, "queue": null,
        });
        let wanted = NodeView {
            role: "leader".to_owned(),
            term: Some(2),
            height: Some(9),
            tip_term: Some(2),
            executed: Some(8),
            included: Some(4),
            queue: None,
            ready: Some(false),
            reasons: vec!["not producing: DA backlog".to_owned()],
        };
        assert_eq!(view(&status), wanted);
    }

    #[test]
    fn the_time_of_a_block_is_in_its_header() {
        let block = json!({ "block": { "header": { "header": { "time": "1735787047123456789" } } } });
        assert_eq!(time(&block), Some(1_735_787_047_123_456_789));
        assert_eq!(time(&json!({ "code": "internal" })), None);
    }

    #[test]
    fn an_invalid_status_reply_gives_the_role_unknown() {
        assert_eq!(view(&json!([])).role, "unknown");
    }
}
