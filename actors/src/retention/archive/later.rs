//! Reads the headers with which an archive can show that a chain continues after a node's last block.
//!
//! The head is unsigned and may be outdated, so it neither proves nor hides a block. The caller verifies the signatures.

use std::time::Duration;

use baton_messages::chain::SignedHeader;
use baton_messages::types::Height;
use tokio::time::{Instant, sleep, timeout_at};

use super::{Archive, Error, HEAD, Head, NEWEST, Run};

/// Time after which a search gives up an unreachable archive, and the pause between its attempts.
const SEARCH_WITHIN: Duration = Duration::from_secs(10);
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// The result of [`Archive::later_headers`].
#[derive(Clone, Debug, Default)]
pub struct Later {
    /// Unverified headers, from the height of the node's last block on.
    pub headers: Vec<SignedHeader>,
    /// The DA network that the head names.
    pub da_network: Option<String>,
    /// The head and the oldest header, if retention has removed the blocks between the node's last one and that header.
    pub after_gap: Option<(Head, SignedHeader)>,
    /// The reason why the archive may have further headers. A lost object is not an error.
    pub error: Option<Error>,
}

impl Archive {
    /// Reads the newest header and the one at `next`, or else the oldest above it. After a rotation, a node can judge
    /// only the key of the lower one. Returns within ten seconds, with whatever was read by then.
    pub async fn later_headers(&self, next: Height) -> Later {
        let deadline = Instant::now() + SEARCH_WITHIN;
        let all_sealed = Head { sealed: next, ..Head::default() };
        let by_head = async {
            let head = match retry(HEAD, deadline, || self.head()).await {
                Ok(Some(head)) => head,
                other => return (None, other.map(|_| None)),
            };
            if head.first <= next {
                return (Some(head), Ok(None));
            }
            let oldest = retry("the oldest block", deadline, || self.run_with(head.first, &head)).await;
            (Some(head), oldest)
        };
        let (newest, sealed, (head, oldest)) = futures::join!(
            retry(NEWEST, deadline, || self.run_in(NEWEST)),
            retry("the next block", deadline, || self.run_with(next, &all_sealed)),
            by_head,
        );
        let mut later = Later::default();
        if let Some(head) = head {
            later.da_network = head.named_da_network();
            if let Ok(Some(run)) = &oldest {
                later.after_gap = run.header(head.first).map(|item| (head, item.signed));
            }
        }
        for read in [newest, sealed, oldest] {
            match read {
                Ok(run) => later.headers.extend(run.iter().flat_map(|run| ends_from(run, next))),
                Err(error) => later.error = Some(error),
            }
        }
        later
    }
}

/// Returns a run's first header from `next` on, and its last one unless that is below the node's last block.
fn ends_from(run: &Run, next: Height) -> Vec<SignedHeader> {
    if run.end() < next {
        return vec![];
    }
    let heights = [run.first().max(next), run.end().previous()];
    heights.into_iter().filter_map(|height| run.header(height)).map(|item| item.signed).collect()
}

/// Repeats a read while the archive is unreachable. Returns `None` if the object is missing or damaged.
async fn retry<T, F>(name: &str, deadline: Instant, read: impl Fn() -> F) -> Result<Option<T>, Error>
where
    F: Future<Output = Result<T, Error>>,
{
    loop {
        let Ok(result) = timeout_at(deadline, read()).await else {
            let reason = format!("no reply within {SEARCH_WITHIN:?}");
            return Err(Error::Unavailable { name: name.to_owned(), reason });
        };
        match result {
            Err(error) if error.is_loss() => return Ok(None),
            Err(Error::Unavailable { .. }) if Instant::now() + RETRY_PAUSE < deadline => {}
            result => return result.map(Some),
        }
        sleep(RETRY_PAUSE).await;
    }
}
