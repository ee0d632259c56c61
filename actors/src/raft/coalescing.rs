//! Combines a commit index update and the next log entries into one append request.
//!
//! openraft sends each new commit index immediately. If there is no new entry, openraft sends an empty
//! request. At high block rates, the next entry arrives within a millisecond, and must then wait until the
//! empty request has finished. This module avoids that wait: it delays the update briefly, so that one
//! request carries both the update and the entry.
//!
//! The commit of a block with transactions is not delayed, because followers' clients wait for its receipts.

use std::time::Duration;

use baton_messages::command::Command;
use baton_storage::raft_types::{Entry, Payload, TypeConfig};
use futures::{Stream, StreamExt, stream};
use openraft::raft::AppendEntriesRequest;
use tokio::sync::watch;
use tokio::time::timeout;

/// Maximum time that a commit index update waits for a new entry.
const COMMIT_WITHIN: Duration = Duration::from_millis(2);

/// Paces a stream of append requests. After a request that reaches the end of the log, the next request waits
/// up to `COMMIT_WITHIN` for a new entry. `last` watches the last log index.
pub(super) fn gathered<S>(
    requests: S,
    last: watch::Receiver<u64>,
) -> impl Stream<Item = AppendEntriesRequest<TypeConfig>> + Send + Unpin + 'static
where
    S: Stream<Item = AppendEntriesRequest<TypeConfig>> + Send + Unpin + 'static,
{
    Box::pin(stream::unfold((requests, last, None), |(mut requests, mut last, sent)| async move {
        if let Some(sent) = sent {
            // Ignore errors: if the store is closed, the request stream ends anyway.
            let _ = timeout(COMMIT_WITHIN, last.wait_for(|last| *last > sent)).await;
        }
        let request = requests.next().await?;
        let end = request.entries.last().map(|entry| entry.log_id).or(request.prev_log_id);
        let sent = (!request.entries.last().is_some_and(has_txs)).then(|| end.map_or(0, |end| end.index));
        Some((request, (requests, last, sent)))
    }))
}

fn has_txs(entry: &Entry) -> bool {
    matches!(&entry.payload, Payload::Normal(Command::Block(entry)) if !entry.block.txs().is_empty())
}

#[cfg(test)]
mod tests {
    use baton_messages::chain::{Block, Data, Header};
    use baton_messages::command::BlockEntry;
    use baton_messages::types::{MemberId, Term, Tx};
    use baton_storage::raft_types::{Vote, log_id};
    use tokio::time::Instant;

    use super::*;

    /// Returns an empty request for a follower whose log ends at `index`.
    fn request(index: u64) -> AppendEntriesRequest<TypeConfig> {
        let vote = Vote::new(1, MemberId::default());
        let prev_log_id = Some(log_id(1, index));
        AppendEntriesRequest { vote, prev_log_id, leader_commit: None, entries: vec![] }
    }

    #[tokio::test(start_paused = true)]
    async fn a_commit_update_waits_briefly_for_a_new_entry() {
        let (log, last) = watch::channel(7);
        let mut requests = gathered(stream::iter([3, 7, 7, 8, 8]).map(request), last);
        let began = Instant::now();
        assert!(requests.next().await.is_some());
        assert!(requests.next().await.is_some());
        assert_eq!(began.elapsed(), Duration::ZERO, "a follower that lags gets one request after the other");
        assert!(requests.next().await.is_some());
        assert_eq!(began.elapsed(), COMMIT_WITHIN, "there is no further entry");
        log.send_replace(8);
        assert!(requests.next().await.is_some());
        assert_eq!(began.elapsed(), COMMIT_WITHIN, "one was appended");
    }

    #[tokio::test(start_paused = true)]
    async fn the_commit_of_a_block_with_transactions_does_not_wait() {
        for (txs, delay) in [(vec![], COMMIT_WITHIN), (vec![Tx("a=1".into())], Duration::ZERO)] {
            let block = Block::shared(Header::default(), Data { metadata: None, txs });
            let block = BlockEntry { term: Term(1), block, tail: None, forced: Default::default() };
            let entries =
                vec![Entry { log_id: log_id(1, 7), payload: Payload::Normal(Command::Block(block)) }];
            let ((_log, last), began) = (watch::channel(7), Instant::now());
            let requests = stream::iter([AppendEntriesRequest { entries, ..request(6) }, request(7)]);
            assert_eq!(gathered(requests, last).take(2).count().await, 2);
            assert_eq!(began.elapsed(), delay);
        }
    }
}
