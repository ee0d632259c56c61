//! Lazy mode: a block starts when a transaction arrives, but no sooner than one block time after the previous one.
//! Empty blocks continue while they bring a queued transaction closer to running.

use std::time::Duration;

use actix::{ActorFutureExt, AsyncContext, Context, WrapFuture};
use baton_messages::sequencer::{AwaitTxs, CheckBacklog};
use futures::future::OptionFuture;
use tokio::time::Instant;

use super::{Executor, Phase};

/// Interval between rounds while the queue holds only transactions that cannot go into a block yet. `AwaitTxs` then
/// replies at once.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

impl Executor {
    /// Returns whether the next block is produced even if it has no transactions.
    pub(super) fn may_be_empty(&self) -> bool {
        !self.config.lazy
            || self.idle_for() >= self.config.lazy_interval
            || self.pool_backlog_at == Some(self.reader.tip().height)
    }

    /// Waits until transactions arrive, the lazy interval ends, or the inbox must be polled.
    pub(super) fn begin_waiting(&mut self, ctx: &mut Context<Self>) {
        self.phase.enter(Phase::Scheduled);
        if !self.stop_requests.is_empty() {
            return self.close();
        }
        let idle = self.idle_for();
        let tip = self.reader.tip().height;
        let max_wait = self.config.lazy_interval.saturating_sub(idle);
        let inbox_interval = self.links.inbox.as_ref().map_or(Duration::MAX, |inbox| inbox.every);
        let max_wait = max_wait.min(inbox_interval).max(Duration::from_millis(1));
        let available = self.links.await_txs.send(AwaitTxs).timeout(max_wait);
        let min_wait = if self.waited_at.replace(tip) == Some(tip) { POLL_INTERVAL } else { Duration::ZERO };
        let not_before = Instant::now() + self.config.block_time.saturating_sub(idle).max(min_wait);
        let backlog =
            self.check_backlog.as_ref().map(|pool| pool.send(CheckBacklog::after(tip)).timeout(max_wait));
        let waiting = async move {
            let has_backlog = OptionFuture::from(backlog).await == Some(Ok(true));
            let _ = available.await;
            // Even an expired timer can wait for the next millisecond.
            if Instant::now() < not_before {
                tokio::time::sleep_until(not_before).await;
            }
            has_backlog
        };
        ctx.spawn(waiting.into_actor(self).map(move |has_backlog, this, ctx| {
            this.pool_backlog_at = has_backlog.then_some(tip);
            this.slot = Instant::now();
            this.begin_round(ctx);
        }));
    }
}
