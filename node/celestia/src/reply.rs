//! Decides from its metadata whether a reply is the current answer of a consensus node.

use baton_base::grpc::Foreign;
use http::StatusCode;
use tonic::Status;
use tonic::metadata::MetadataMap;

use crate::proto::HEIGHT_HEADER;

/// Number of blocks by which a consensus node may lag behind the DA node.
pub(crate) const MAX_LAG_BLOCKS: u64 = 4;

/// A reply that proves nothing, because its node lags. Its connection counts as failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("it lags at height {height} of {head}")]
pub(crate) struct Stale {
    height: u64,
    head: u64,
}

/// Checks a reply. `head` is the DA node's height before the request.
pub(crate) fn check(metadata: &MetadataMap, head: u64) -> Result<(), Stale> {
    match metadata.get(HEIGHT_HEADER).and_then(|value| value.to_str().ok()?.parse::<u64>().ok()) {
        Some(height) if head.saturating_sub(height) > MAX_LAG_BLOCKS => Err(Stale { height, head }),
        _ => Ok(()),
    }
}

/// Returns the HTTP status of a call that a gateway has answered.
pub(crate) fn gateway_status(status: &Status) -> Option<StatusCode> {
    Foreign::of(status).map(|Foreign(status)| status)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_current_reply_is_usable() {
        let stale = Err(Stale { height: 5, head: 10 });
        for (height, expected) in
            [(Some(6_u64), Ok(())), (Some(11), Ok(())), (None, Ok(())), (Some(5), stale)]
        {
            let mut metadata = MetadataMap::new();
            if let Some(height) = height {
                metadata.insert(HEIGHT_HEADER, height.into());
            }
            assert_eq!(check(&metadata, 10), expected);
        }
    }
}
