//! Combines concurrent transaction submissions (posts) into one message to the sequencer.
//!
//! Batching saves time, because waking the sequencer's thread costs more than processing a transaction.

use std::sync::Arc;
use std::time::Duration;

use actix::{MailboxError, Recipient};
use baton_messages::sequencer::{PostEach, PostTxs, Posted, SubmitError};
use baton_messages::sync::{Mutex, MutexGuard};
use tokio::sync::oneshot;

type Reply = Result<Result<Posted, SubmitError>, MailboxError>;

/// Collects the posts that arrive during one pass of the runtime's scheduler.
///
/// A batch is sent right after that pass, without waiting for a timer. Its size is bounded by
/// `Config::max_requests`. Several batches may be in flight at once, because waiting for the previous batch
/// gives no measurable gain.
#[derive(Debug)]
pub struct PostBatcher {
    sequencer: Recipient<PostEach>,
    waiting: Mutex<Vec<(PostTxs, oneshot::Sender<Reply>)>>,
}

impl PostBatcher {
    #[must_use]
    pub fn to(sequencer: Recipient<PostEach>) -> Arc<Self> {
        Arc::new(Self { sequencer, waiting: Mutex::default() })
    }

    fn waiting(&self) -> MutexGuard<'_, Vec<(PostTxs, oneshot::Sender<Reply>)>> {
        self.waiting.lock()
    }

    /// Adds a post to the current batch and waits for its result, like `Recipient::send` with a timeout.
    pub(super) async fn post(self: &Arc<Self>, post: PostTxs, within: Duration) -> Reply {
        let (reply, replied) = oneshot::channel();
        let is_first = {
            let mut waiting = self.waiting();
            waiting.push((post, reply));
            waiting.len() == 1
        };
        if is_first {
            // The first post of a batch triggers the send. Use a separate task, because the client of that
            // post may disconnect and cancel this future.
            tokio::spawn(self.clone().send(within));
        }
        replied.await.unwrap_or(Err(MailboxError::Closed))
    }

    async fn send(self: Arc<Self>, within: Duration) {
        tokio::task::yield_now().await;
        let (posts, replies): (Vec<_>, Vec<_>) = self.waiting().drain(..).unzip();
        // Send errors are ignored, because a client may have disconnected.
        match self.sequencer.send(PostEach(posts)).timeout(within).await {
            Ok(results) => replies.into_iter().zip(results).for_each(|(to, result)| _ = to.send(Ok(result))),
            Err(error) => replies.into_iter().for_each(|to| _ = to.send(Err(error))),
        }
    }
}

#[cfg(test)]
mod tests {
    use actix::{Actor, Context, Handler, ResponseFuture};
    use baton_messages::types::Height;
    use futures::FutureExt;
    use futures::future::join_all;
    use tokio::task::LocalSet;

    use super::*;

    const SYNC: Duration = Duration::from_secs(1);

    /// A fake sequencer that rejects every post. The error contains the post's `since` and the size of its
    /// batch.
    struct Sequencer;

    impl Actor for Sequencer {
        type Context = Context<Self>;
    }

    impl Handler<PostEach> for Sequencer {
        type Result = ResponseFuture<Vec<Result<Posted, SubmitError>>>;

        fn handle(&mut self, PostEach(posts): PostEach, _: &mut Context<Self>) -> Self::Result {
            let results =
                posts.iter().map(|post| result(post.since.unwrap().0, posts.len() as u64)).collect();
            Box::pin(tokio::time::sleep(SYNC).map(|()| results))
        }
    }

    fn result(number: u64, group: u64) -> Result<Posted, SubmitError> {
        Err(SubmitError::TooOld { since: Height(number), window: Height(group) })
    }

    #[tokio::test(start_paused = true)]
    async fn posts_share_a_message_and_keep_their_results() {
        let test = async {
            let gather = PostBatcher::to(Sequencer.start().recipient());
            let post =
                |number, within| gather.post(PostTxs { txs: vec![], since: Some(Height(number)) }, within);
            assert!(post(0, SYNC * 2).now_or_never().is_none(), "the first client leaves");
            let replies = join_all([1, 2].map(|number| post(number, SYNC * 2))).await;
            assert_eq!(replies, [Ok(result(1, 3)), Ok(result(2, 3))]);
            let late = join_all([3, 4].map(|number| post(number, SYNC / 2))).await;
            assert_eq!(late, [Err(MailboxError::Timeout), Err(MailboxError::Timeout)]);
            assert_eq!(post(5, SYNC * 2).await, Ok(result(5, 1)));
        };
        LocalSet::new().run_until(test).await;
    }
}
