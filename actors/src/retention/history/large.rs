//! Caches the item that is being served in pieces, so that it is not read again for each piece.

use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use actix::{ActorFutureExt, AsyncContext, Context, ResponseFuture, WrapFuture};
use baton_messages::history::{Parts, ReadHistory};
use baton_messages::types::Height;
use tokio::sync::{OwnedSemaphorePermit, oneshot};
use tracing::debug;

use super::round::Local;
use super::{History, serving};
use crate::support::blocking::blocking;
use crate::support::history_pieces::Pieces;
use crate::support::timer::Timer;

/// Time for which an item stays in memory.
const LIFETIME: Duration = Duration::from_secs(30);

#[derive(Debug)]
pub(super) struct Cached {
    key: (Height, Parts),
    pieces: Arc<Pieces>,
    expiry: Timer,
}

impl History {
    /// Returns the pieces of the wanted item, from the cache or else from the store.
    pub(super) fn large_item(
        &self,
        local: Local,
        wanted: ReadHistory,
        permit: OwnedSemaphorePermit,
        ctx: &mut Context<Self>,
    ) -> ResponseFuture<Option<Arc<Pieces>>> {
        let key = (wanted.from, wanted.parts);
        if let Some(cached) = self.large.as_ref().filter(|cached| cached.key == key) {
            return Box::pin(ready(Some(Arc::clone(&cached.pieces))));
        }
        let read = blocking(self.reader.completion(), move || {
            let _permit = permit;
            serving::read_large(&local, wanted).unwrap_or_else(|error| {
                debug!(%error, from = wanted.from.0, "cannot read history for another node");
                None
            })
        });
        let (reply, replied) = oneshot::channel();
        ctx.spawn(read.into_actor(self).map(move |pieces, this, ctx| {
            let Some(pieces) = pieces.map(Arc::new) else { return };
            // The request may have timed out. Its retry then finds the item in the cache.
            let _ = reply.send(Arc::clone(&pieces));
            let expiry = Timer::start(ctx, LIFETIME, |this: &mut Self, _| this.large = None);
            if let Some(old) = this.large.replace(Cached { key, pieces, expiry }) {
                old.expiry.cancel(ctx);
            }
        }));
        Box::pin(async move { replied.await.ok() })
    }
}
