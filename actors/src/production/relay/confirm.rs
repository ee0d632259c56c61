//! Delays a reply until this node has applied the leader's entry, so that the client finds its transaction here.

use std::time::Duration;

use actix::{ActorFutureExt, AsyncContext, Context, WrapFuture};
use baton_messages::relay::ALREADY_KNOWN;
use baton_messages::sequencer::{CheckQueued, FindTxs, Posted, Receipt, SubmitError};
use baton_messages::types::{Hash, Height, LogIndex};
use baton_storage::Reader;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::{Links, Relay, Waiting};

/// Maximum delay of a reply. The transactions are durable, so a member that lags more replies without knowing them.
const CONFIRM_WITHIN: Duration = Duration::from_secs(2);

/// Interval at which the sequencer is asked again while its scan lags.
const SCAN_POLL: Duration = Duration::from_millis(5);

/// Posts with their results.
pub(super) type Decided = Vec<(Waiting, Result<Posted, SubmitError>)>;

impl Relay {
    /// Replies once this node has reached the leader's log index and tip.
    pub(super) fn begin_confirm(
        &mut self,
        mut posts: Decided,
        at: (LogIndex, Height),
        ctx: &mut Context<Self>,
    ) {
        let count = posts.len();
        let links = self.links.clone();
        let reader = self.reader.clone();
        let applied = self.applied.subscribe();
        self.confirming += count;
        // The transactions no longer count towards the relay's size limit.
        posts.iter_mut().for_each(|(waiting, _)| waiting.post.txs.clear());
        accept_known_retries(&mut posts);
        let confirmed = async move {
            if posts.iter().any(|(_, result)| result.is_ok()) {
                let confirm = async {
                    reach(&links, &reader, applied, at).await?;
                    recognise_repeats(&links, &mut posts).await
                };
                let _ = timeout(CONFIRM_WITHIN, confirm).await;
            }
            reply(posts);
        };
        ctx.spawn(confirmed.into_actor(self).map(move |(), this, _| {
            this.confirming -= count;
            this.review();
        }));
    }
}

pub(super) fn reply(posts: Decided) {
    for (waiting, result) in posts {
        // The client may have disconnected.
        let _ = waiting.reply.send(result);
    }
}

/// Waits until the sequencer has the log up to `index` and the blocks up to `tip`. Returns `None` if the node stops.
async fn reach(
    links: &Links,
    reader: &Reader,
    mut applied: watch::Receiver<()>,
    (index, tip): (LogIndex, Height),
) -> Option<()> {
    applied
        .wait_for(|()| reader.applied().map(|(index, _)| index).unwrap_or_default() >= index)
        .await
        .ok()?;
    while links.find.send(FindTxs(Vec::new())).await.ok()?.seen < tip {
        sleep(SCAN_POLL).await;
    }
    Some(())
}

/// Returns the receipts of the posts that were sent more than once.
fn retried_receipts(posts: &mut Decided) -> impl Iterator<Item = &mut Receipt> {
    let retried = posts.iter_mut().filter(|(waiting, _)| waiting.is_retry);
    retried.filter_map(|(_, result)| result.as_mut().ok()).flat_map(|posted| &mut posted.receipts)
}

/// Takes the leader's "already known" for the acceptance of an earlier attempt. This node cannot check that itself: it
/// may lag, and the transaction may be replaced before it has caught up.
fn accept_known_retries(posts: &mut Decided) {
    for receipt in retried_receipts(posts) {
        if let Receipt::Dropped(hash, reason) = receipt
            && reason == ALREADY_KNOWN
        {
            *receipt = Receipt::Queued(*hash);
        }
    }
}

/// Corrects the other refusals that only an earlier attempt of the same request has caused, such as "nonce too low".
async fn recognise_repeats(links: &Links, posts: &mut Decided) -> Option<()> {
    let refused = retried_receipts(posts).filter_map(|receipt| match *receipt {
        Receipt::Dropped(hash, _) => Some((hash, receipt)),
        Receipt::Queued(_) | Receipt::InChain(..) => None,
    });
    let (hashes, receipts): (Vec<Hash>, Vec<&mut Receipt>) = refused.unzip();
    if hashes.is_empty() {
        return Some(());
    }
    // A transaction moves from the queue to the chain, so it is in one of the replies if they come in this order.
    let queued = links.check_queued.send(CheckQueued(hashes.clone())).await.ok()?;
    let places = links.find.send(FindTxs(hashes.clone())).await.ok()?.places;
    for (((hash, receipt), is_queued), place) in hashes.into_iter().zip(receipts).zip(queued).zip(places) {
        match place {
            Some(place) => *receipt = Receipt::InChain(hash, place),
            None if is_queued => *receipt = Receipt::Queued(hash),
            None => {}
        }
    }
    Some(())
}
