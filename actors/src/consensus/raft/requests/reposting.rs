//! Records in the log that the DA layer has lost blocks. The current leader or a later leader then posts
//! those blocks again.

use baton_messages::cluster::{ChangeError, Repost};
use baton_messages::command::{Command, DaNote, Lane, NoteEntry, Verdict};
use baton_messages::types::{Height, Term};
use tokio::time::timeout;

use crate::consensus::members::shared::ClusterState;
use crate::consensus::raft::change;
use crate::consensus::raft::proposing::write;

pub(crate) async fn note(
    shared: &ClusterState,
    Repost { from, to }: Repost,
) -> Result<(Height, Height), ChangeError> {
    let (raft, view) = change::leading(shared)?;
    let reader = shared.reader();
    let progress = reader.da_progress();
    let on_da = progress.headers.min(progress.data);
    let range = within(from, to, reader.first_header(), on_da);
    let range = range.map_err(|error| ChangeError::Refused(error.to_string()))?;
    for lane in [Lane::Header, Lane::Data] {
        // The log records posted blocks in ranges, with one entry per range. If the first lost block is in
        // the middle of such a range, mark the blocks as lost from the start of that range.
        let begins = reader.range_begins(lane, range.0);
        let from = begins.map_err(|error| ChangeError::Refused(error.to_string()))?.unwrap_or(range.0);
        let command = Command::Note(NoteEntry { lane, blocks: (from, range.1), note: DaNote::Lost });
        let written = write(raft.clone(), Term(view.current_term), reader.in_active_version(command));
        match timeout(shared.times.request_timeout, written).await {
            Ok(Ok((_, Verdict::Recorded))) => {}
            Ok(Ok((index, verdict))) => {
                return Err(ChangeError::Unconfirmed(format!(
                    "unexpected result of entry {index}: {verdict}"
                )));
            }
            Ok(Err(error)) => return Err(ChangeError::Unconfirmed(error.to_string())),
            Err(_) => return Err(ChangeError::Unconfirmed("no quorum stored it in time".to_owned())),
        }
    }
    Ok(range)
}

/// Error for a range that contains no previously posted block.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "blocks {from} to {to} were not posted before: the chain starts at block {first}, and blocks up to {on_da} were \
     posted"
)]
struct NotPosted {
    from: Height,
    to: Height,
    /// The first block whose header is kept.
    first: Height,
    /// The last posted block.
    on_da: Height,
}

/// Clamps a range to the blocks that were posted before.
///
/// # Errors
///
/// Returns an error if the range contains no such block.
fn within(from: Height, to: Height, first: Height, on_da: Height) -> Result<(Height, Height), NotPosted> {
    let range = (from.max(first), to.min(on_da));
    if range.0 <= range.1 { Ok(range) } else { Err(NotPosted { from, to, first, on_da }) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repost_is_clamped_to_previously_posted_blocks() {
        let within = |from, to| within(Height(from), Height(to), Height(5), Height(20));
        assert_eq!(within(1, 9), Ok((Height(5), Height(9))));
        assert_eq!(within(9, 99), Ok((Height(9), Height(20))));
        let refused = NotPosted { from: Height(21), to: Height(30), first: Height(5), on_da: Height(20) };
        assert_eq!(within(21, 30), Err(refused));
    }
}
