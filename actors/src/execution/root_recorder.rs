//! The root recorder keeps the evidence of a disputed state root for a bug report. It runs on members with a journal.
//!
//! ```text
//! KeepEvidence -> read this engine's record -> reply, and the engine is rolled back
//!                                           -> fetch another member's record -> compare -> an audit event
//! ```
//!
//! The event names the block by height and hash, because the chain has its content.

use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, ActorFutureExt, AsyncContext, Context, Handler, Recipient, ResponseFuture, WrapFuture};
use baton_messages::history::{
    EngineHistory, FetchHistory, GetEngineHistory, HistorySource, Parts, ReadHistory,
};
use baton_messages::roots::{KeepEvidence, RootDisputeAudited};
use baton_messages::types::Height;
use baton_storage::Reader;
use bytes::Bytes;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};
use tracing::warn;

use crate::support::blocking::blocking;

/// Time in which another member's record must arrive.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(5);
/// Number of requests for a record. Each starts with another member, so they reach all of seven voters.
const MAX_ATTEMPTS: u32 = 8;
/// Pause between two requests, in which the other side of a tie can execute its block again.
const ATTEMPT_INTERVAL: Duration = Duration::from_millis(250);
/// Maximum length of an engine's description of a difference.
const MAX_DESCRIPTION_BYTES: usize = 2 << 10;

/// The root recorder's outgoing messages.
#[derive(Clone, Debug)]
pub struct Links {
    /// `None` without the built-in engine actor.
    pub history: Option<Recipient<GetEngineHistory>>,
    /// Fetches another member's record.
    pub fetch: Recipient<FetchHistory>,
    pub journal: Recipient<RootDisputeAudited>,
}

/// The reason why an event names no receipt.
#[derive(Debug, thiserror::Error)]
enum Error {
    #[error("the engine keeps no receipts")]
    NoHistory,
    #[error("an earlier block was still being compared")]
    Busy,
    #[error("this node cannot read the block or its receipts")]
    NoRecord,
    #[error("no other member sent a different result")]
    NoOtherRecord,
}

#[derive(Debug)]
pub struct RootRecorder {
    links: Links,
    reader: Reader,
    /// `None` until the engine has replied, and if it keeps no history.
    history: Option<Arc<dyn EngineHistory>>,
    /// Whether a comparison runs. Only one does at a time, because it holds two records.
    is_comparing: bool,
}

impl RootRecorder {
    #[must_use]
    pub const fn new(links: Links, reader: Reader) -> Self {
        Self { links, reader, history: None, is_comparing: false }
    }

    /// Compares the block's records. `on_read` is dropped once the engine may be rolled back.
    fn begin_comparison(
        &mut self,
        evidence: KeepEvidence,
        on_read: oneshot::Sender<()>,
        ctx: &mut Context<Self>,
    ) {
        let Some(history) = self.history.clone() else { return self.record(evidence, Err(Error::NoHistory)) };
        if self.is_comparing {
            return self.record(evidence, Err(Error::Busy));
        }
        self.is_comparing = true;
        let comparison =
            compare(history, self.reader.clone(), self.links.fetch.clone(), evidence.height, on_read);
        ctx.spawn(comparison.into_actor(self).map(|difference, this, _| {
            this.is_comparing = false;
            this.record(evidence, difference);
        }));
    }

    fn record(&self, evidence: KeepEvidence, difference: Result<String, Error>) {
        let KeepEvidence { height, own, others } = evidence;
        let hash = self.reader.hash(height).ok().flatten();
        let difference = difference.unwrap_or_else(|error| format!("unknown: {error}"));
        if let Err(error) =
            self.links.journal.try_send(RootDisputeAudited { height, hash, own, others, difference })
        {
            warn!(%error, height = height.0, "cannot record a disputed state root in the audit events");
        }
    }
}

impl Actor for RootRecorder {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        let Some(engine) = &self.links.history else { return };
        // The request has no timeout, because opening an engine may take long and is not repeated.
        ctx.spawn(engine.send(GetEngineHistory).into_actor(self).map(|history, this, _| {
            this.history = history.ok().flatten();
        }));
    }
}

impl Handler<KeepEvidence> for RootRecorder {
    type Result = ResponseFuture<()>;

    fn handle(&mut self, evidence: KeepEvidence, ctx: &mut Context<Self>) -> Self::Result {
        let (on_read, read) = oneshot::channel();
        self.begin_comparison(evidence, on_read, ctx);
        Box::pin(async move {
            let _ = read.await;
        })
    }
}

/// Describes the first difference between this engine's record of a block and another member's.
async fn compare(
    history: Arc<dyn EngineHistory>,
    reader: Reader,
    fetch: Recipient<FetchHistory>,
    height: Height,
    on_read: oneshot::Sender<()>,
) -> Result<String, Error> {
    let completion = reader.completion();
    let engine = history.clone();
    let own = blocking(completion, move || engine.record(height)).await;
    drop(on_read);
    let own = own.ok().flatten().ok_or(Error::NoRecord)?;
    let (member, other) = find_other_record(&fetch, height, &own).await.ok_or(Error::NoOtherRecord)?;
    blocking(completion, move || {
        let block = reader.block(height).ok().flatten().ok_or(Error::NoRecord)?;
        let description = history.describe_difference(&block, &own, &other);
        let description = description.as_deref().unwrap_or("the results differ");
        let kept = &description[..description.floor_char_boundary(MAX_DESCRIPTION_BYTES)];
        Ok(format!("compared with {member}: {kept}"))
    })
    .await
}

/// Returns the first record that differs from `own`. Another member may share this node's fault.
async fn find_other_record(
    fetch: &Recipient<FetchHistory>,
    height: Height,
    own: &Bytes,
) -> Option<(HistorySource, Bytes)> {
    let wanted = ReadHistory { from: height, down_to: height, parts: Parts::Records };
    let deadline = Instant::now() + SEARCH_TIMEOUT;
    for attempt in 0..MAX_ATTEMPTS {
        let time_left = deadline.checked_duration_since(Instant::now())?;
        if let Some(mut fetched) =
            fetch.send(FetchHistory { wanted, attempt }).timeout(time_left).await.ok()?
            && let Some(item) = fetched.items.pop()
            && item.record != *own
        {
            return Some((fetched.source, item.record));
        }
        sleep(ATTEMPT_INTERVAL).await;
    }
    None
}

#[cfg(test)]
mod tests;
