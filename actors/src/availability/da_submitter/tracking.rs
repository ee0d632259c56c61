//! Records the id of a submission's transaction in the log, so that any leader can request its status (ADR 79).
//!
//! Only an inclusion is evidence. Without an id, or with any other status, the lane searches DA.

use std::time::Duration;

use actix::Recipient;
use baton_messages::command::{Command, Submitted};
use baton_messages::da::{GetTxHeight, GetTxId};
use baton_messages::da_deadline::DaTransaction;
use baton_messages::facts::Fact;
use baton_messages::types::{DaHeight, Hash, Height};
use tracing::debug;

use super::posting::{Error, Posting};

/// Interval of the requests for an id, until the transaction is signed.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The links to a DA layer that tracks its transactions.
#[derive(Clone, Debug)]
pub struct Tracking {
    tx_id: Recipient<GetTxId>,
    tx_height: Recipient<GetTxHeight>,
}

impl Tracking {
    #[must_use]
    pub const fn new(tx_id: Recipient<GetTxId>, tx_height: Recipient<GetTxHeight>) -> Self {
        Self { tx_id, tx_height }
    }
}

/// An announced submission, whose transaction may not be signed yet.
pub(super) struct Tracked {
    pub(super) request: GetTxId,
    pub(super) since: DaHeight,
    pub(super) from: Height,
    pub(super) to: Height,
}

impl Posting {
    /// Waits for the reply to a submission, and records its transaction meanwhile.
    pub(super) async fn track<T>(&self, tracked: Option<&Tracked>, reply: impl Future<Output = T>) -> T {
        let Some(tracked) = tracked else { return reply.await };
        let recording = async {
            loop {
                tokio::time::sleep(POLL_INTERVAL).await;
                if self.record_transaction(tracked).await {
                    break;
                }
            }
        };
        let mut reply = std::pin::pin!(reply);
        tokio::select! {
            biased;
            output = &mut reply => return output,
            () = recording => {}
        }
        reply.await
    }

    /// Records a submission's transaction, unless the log has it. Returns whether it is signed.
    pub(super) async fn record_transaction(&self, tracked: &Tracked) -> bool {
        let Some(tracking) = &self.tracking else { return false };
        let reply = tracking.tx_id.send(tracked.request.clone()).timeout(self.config.reply_within).await;
        let Ok(Some(id)) = reply else { return false };
        let Tracked { since, from, to, .. } = *tracked;
        let after = self.block_before();
        let transaction = DaTransaction { after, since, from, to, id, namespace: self.namespace_hash() };
        if self.reader.facts().transaction(self.lane, after, since) != Some(transaction)
            && let Err(error) = self.record(Command::Fact(Fact::Transaction(self.lane, transaction))).await
        {
            debug!(%error, "the transaction of a submission is not recorded: only a search can find it");
        }
        true
    }

    /// Requests the status of the submission that began at `since`. If DA has included it, records that and returns
    /// the number of its blocks.
    pub(super) async fn find_transaction(&self, since: DaHeight) -> Result<Option<u64>, Error> {
        let Some(tracking) = &self.tracking else { return Ok(None) };
        let logged = self.reader.facts().transaction(self.lane, self.block_before(), since);
        let Some(DaTransaction { from, to, id, namespace, .. }) = logged else { return Ok(None) };
        if namespace != self.namespace_hash() {
            return Ok(None);
        }
        let reply = tracking.tx_height.send(GetTxHeight(id)).timeout(self.config.submit_within).await;
        let Ok(Some(da_height)) = reply else { return Ok(None) };
        self.record(Command::Submitted(Submitted { lane: self.lane, from, to, da_height })).await?;
        self.include().await?;
        Ok(Some(to.next().0.saturating_sub(from.0)))
    }

    fn namespace_hash(&self) -> Hash {
        Hash::of(&self.namespace().0)
    }
}
