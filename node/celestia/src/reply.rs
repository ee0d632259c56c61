//! Decides from its HTTP head whether a reply is the current answer of a consensus node.
//!
//! tonic turns a gateway's HTTP status into a gRPC code, so this check runs before tonic sees the reply.

use http::header::CONTENT_TYPE;
use http::{HeaderMap, StatusCode};
use tonic::Status;

use crate::proto::HEIGHT_HEADER;

/// Number of blocks by which a consensus node may lag behind the DA node.
pub(crate) const MAX_LAG_BLOCKS: u64 = 4;

/// The reason why a reply proves nothing. Its connection counts as failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Unusable {
    #[error("the reply is not gRPC: HTTP status {0}")]
    Foreign(StatusCode),
    #[error("it lags at height {height} of {head}")]
    Stale { height: u64, head: u64 },
}

/// Checks a reply. `head` is the DA node's height before the request.
pub(crate) fn check(status: StatusCode, headers: &HeaderMap, head: u64) -> Result<(), Unusable> {
    let is_grpc =
        headers.get(CONTENT_TYPE).is_some_and(|value| value.as_bytes().starts_with(b"application/grpc"));
    if status != StatusCode::OK || !is_grpc {
        return Err(Unusable::Foreign(status));
    }
    match headers.get(HEIGHT_HEADER).and_then(|value| value.to_str().ok()?.parse::<u64>().ok()) {
        Some(height) if head.saturating_sub(height) > MAX_LAG_BLOCKS => Err(Unusable::Stale { height, head }),
        _ => Ok(()),
    }
}

/// Returns the HTTP status of a call that a gateway has answered.
pub(crate) fn gateway_status(status: &Status) -> Option<StatusCode> {
    match std::error::Error::source(status)?.downcast_ref::<Unusable>()? {
        Unusable::Foreign(status) => Some(*status),
        Unusable::Stale { .. } => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_current_grpc_reply_is_usable() {
        for (status, content_type, height, expected) in [
            (200, "application/grpc", Some(6_u64), Ok(())),
            (200, "application/grpc+proto", Some(11), Ok(())),
            (200, "application/grpc", None, Ok(())),
            (200, "application/grpc", Some(5), Err(Unusable::Stale { height: 5, head: 10 })),
            (200, "application/json", Some(10), Err(Unusable::Foreign(StatusCode::OK))),
            (404, "application/grpc", None, Err(Unusable::Foreign(StatusCode::NOT_FOUND))),
        ] {
            let mut headers = HeaderMap::new();
            headers.insert(CONTENT_TYPE, content_type.parse().unwrap());
            if let Some(height) = height {
                headers.insert(HEIGHT_HEADER, height.into());
            }
            assert_eq!(check(StatusCode::from_u16(status).unwrap(), &headers, 10), expected);
        }
    }
}
