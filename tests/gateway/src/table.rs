//! The replies that proxies, balancers and API gateways send in place of a service.

use std::fmt;

use serde_json::{Value, json};

const STATUSES: [u16; 16] = [200, 202, 204, 302, 400, 401, 403, 404, 408, 409, 413, 429, 500, 502, 503, 504];

const BODIES: [Body; 8] = [
    Body::Message,
    Body::ErrorObject,
    Body::EmptyObject,
    Body::Html,
    Body::Empty,
    Body::Cut,
    Body::HalfJson,
    Body::OtherId,
];

/// The body of a gateway's reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Body {
    /// `{"message":"Internal server error"}`.
    Message,
    /// `{"error":{"code":404,"message":"not found"}}` with the reply's status, which resembles a JSON-RPC error.
    ErrorObject,
    /// `{}`.
    EmptyObject,
    /// An error page.
    Html,
    /// No bytes.
    Empty,
    /// The start of a JSON-RPC reply. The transfer then breaks before the announced length.
    Cut,
    /// The start of a JSON-RPC reply, as a complete HTTP message.
    HalfJson,
    /// A well-formed JSON-RPC reply with the result `null`, for another request.
    OtherId,
}

/// One row of [`table`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reply {
    /// The HTTP status.
    pub status: u16,
    /// The kind of body.
    pub body: Body,
}

/// Returns every status with every body that HTTP allows for it. No client may take a row for its service's answer.
#[must_use]
pub fn table() -> Vec<Reply> {
    let mut rows = Vec::new();
    for status in STATUSES {
        for body in BODIES {
            if status != 204 || body == Body::Empty {
                rows.push(Reply { status, body });
            }
        }
    }
    rows
}

impl Reply {
    pub(crate) fn content_type(self) -> Option<&'static str> {
        match self.body {
            Body::Html => Some("text/html"),
            Body::Empty => None,
            _ => Some("application/json"),
        }
    }

    /// Returns the text of this reply to a request with the given body.
    #[must_use]
    pub fn text(self, request: &[u8]) -> String {
        let request: Value = serde_json::from_slice(request).unwrap_or_default();
        let id = &request["id"];
        match self.body {
            Body::Message => json!({"message": "Internal server error"}).to_string(),
            Body::ErrorObject => json!({"error": {"code": self.status, "message": "not found"}}).to_string(),
            Body::EmptyObject => "{}".to_owned(),
            Body::Html => {
                format!("<html><head><title>{}</title></head><body>Not Found</body></html>\n", self.status)
            }
            Body::Empty => String::new(),
            Body::Cut | Body::HalfJson => format!(r#"{{"jsonrpc":"2.0","id":{id},"result":["#),
            Body::OtherId => {
                let other = id.as_u64().unwrap_or_default().wrapping_add(1_000_003);
                json!({"jsonrpc": "2.0", "id": other, "result": null}).to_string()
            }
        }
    }
}

impl fmt::Display for Reply {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} {:?}", self.status, self.body)
    }
}
