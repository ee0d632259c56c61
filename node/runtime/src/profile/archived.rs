//! Reads a profile from an archive, in the form in which a running node sends it.

use baton_actors::retention::archive::{self, Archive, MAX_TEXT_BYTES, PROFILE, file_name};
use baton_transport::inquiry::InquiryError;
use bytes::Bytes;

use super::{FileDigest, History, Reply, Standing};

fn failed(error: archive::Error) -> InquiryError {
    match error {
        archive::Error::Unavailable { .. } => InquiryError::Unreachable(error.to_string()),
        _ => InquiryError::Refused(error.to_string()),
    }
}

/// Returns an encoded [`Reply`].
pub(super) async fn reply(archive: &Archive) -> Result<Bytes, InquiryError> {
    let head = archive.head().await.map_err(failed)?;
    let profile =
        String::from_utf8_lossy(&archive.get(PROFILE, MAX_TEXT_BYTES).await.map_err(failed)?).into_owned();
    let snapshot = head.snapshots.last().map(|listed| listed.height.0);
    let history = History { tip: head.last.0, pruned: head.first.previous().0, snapshot };
    let reply = Reply { profile, standing: Standing::Established, history, proposer: Some(head.proposer) };
    Ok(serde_json::to_vec(&reply).expect("a reply is valid JSON").into())
}

pub(super) async fn file(archive: &Archive, digest: &FileDigest) -> Result<Vec<u8>, InquiryError> {
    let hash = crate::keys::parse_address(&digest.sha256).unwrap_or_default();
    let file =
        archive.get(&file_name(hash), usize::try_from(digest.bytes).unwrap_or(0)).await.map_err(failed)?;
    if FileDigest::of(&file) == *digest {
        Ok(file.into())
    } else {
        Err(failed(archive::Error::damaged(&file_name(hash), "it has another hash")))
    }
}
