//! The inquiry with which a stopped node's commands request the end of a full node's chain.

use baton_messages::chain::SignedHeader;
use baton_messages::types::Height;
use baton_storage::{Reader, StoreError};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// Maximum number of headers in a reply.
const MAX_HEADERS: usize = 2;

/// Requests the signed header at a height, or else the oldest above it, and the newest. Earlier versions refuse it.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Request {
    pub(super) headers_from: u64,
}

/// Returns the reply: a JSON list of encoded headers in hex.
pub(super) fn reply(reader: &Reader, request: Request) -> Result<Bytes, String> {
    // A member has signatures of blocks that it has not executed, and those must not leave the cluster (P10).
    let signer = reader.follow().ok_or("it is not a full node")?.signer;
    let tip = reader.tip().height;
    let next = Height(request.headers_from).max(reader.first_header()).min(tip);
    let heights: [Height; MAX_HEADERS] = [next, tip];
    let headers: Result<Vec<_>, StoreError> =
        heights.into_iter().map(|height| reader.signed_header(height, &signer)).collect();
    let headers = headers.map_err(|_| "its store has failed")?;
    let encoded: Vec<_> = headers.into_iter().flatten().map(|signed| hex::encode(signed.encode())).collect();
    Ok(serde_json::to_vec(&encoded).expect("texts are valid JSON").into())
}

/// Decodes a reply, without verifying its headers. Returns `None` if it is malformed.
pub(super) fn read(reply: &[u8]) -> Option<Vec<SignedHeader>> {
    let encoded: Vec<String> = serde_json::from_slice(reply).ok()?;
    encoded.iter().take(MAX_HEADERS).map(|text| SignedHeader::decode(&hex::decode(text).ok()?).ok()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_request_is_stable_and_a_foreign_reply_is_refused() {
        assert_eq!(serde_json::to_string(&Request { headers_from: 7 }).unwrap(), r#"{"headers_from":7}"#);
        assert_eq!(read(b"[]").map(|headers| headers.len()), Some(0));
        for reply in ["", "{}", r#"["x"]"#, r#"["ff"]"#] {
            assert!(read(reply.as_bytes()).is_none(), "{reply}");
        }
    }
}
