//! Reports sync progress through `Applied` notifications, logs, metrics and `GetSyncView`.

use actix::{ActorFutureExt, AsyncContext, Context, Handler, MessageResult, WrapFuture};
use baton_messages::follow::{DaRead, GetSyncView, SyncView};
use baton_messages::raft::Applied;
use baton_messages::types::{Height, Timestamp, Tip};
use tokio::time::Instant;
use tracing::{info, warn};

use super::Follower;
use crate::following::catch_up::{Change, Trigger};

/// Returns the height at which a catch-up ends.
///
/// Before a rotation, only headers of another key show the chain's end. Anyone can sign those, so they count only until
/// the node has a block that was made after its start.
fn goal(tip: Tip, trusted: Height, claimed: Option<Height>, started_at: Timestamp) -> Height {
    match claimed {
        Some(claimed) if tip.time < started_at => trusted.max(claimed),
        Some(_) | None => trusted,
    }
}

impl Follower {
    /// Updates the catch-up state after a block or header was stored, and optionally notifies subscribers.
    pub(super) fn on_stored(&mut self, tip: Tip, notify: bool) {
        if self.catch_up.is_on() && tip.height >= self.highest {
            self.update_catch_up(Trigger::Meanwhile);
        }
        if notify {
            self.notify(tip);
        }
    }

    fn notify(&mut self, tip: Tip) {
        self.notified_height = tip.height;
        for link in &self.links.applied {
            link.do_send(Applied { tip });
        }
    }

    /// Returns whether the node has caught up. If it has, also notifies subscribers of the tip, unless they
    /// already know it.
    fn flush_notifications(&mut self) -> bool {
        let caught_up = !self.catch_up.is_on();
        let tip = self.tip();
        if caught_up && tip.height > self.notified_height {
            self.notify(tip);
        }
        caught_up
    }

    const fn pending_bytes(&self) -> usize {
        self.candidates.bytes() + self.standby.bytes()
    }

    fn update_metrics(&self) {
        let whole = |number: u64| i64::try_from(number).unwrap_or(i64::MAX);
        self.metrics.pending.set(whole(self.candidates.len() as u64));
        self.metrics.pending_bytes.set(whole(self.pending_bytes() as u64));
        // An undecided conflict raises the alert too, because the peers may withhold the headers that decide it.
        self.metrics
            .forks
            .set(whole((self.store.reader().evidence().len() + self.skipped_conflicts()) as u64));
        self.metrics.highest.set(whole(self.highest.0));
        let view = self.catch_up.view();
        self.metrics.blocks_left.set(whole(view.map_or(0, |view| view.blocks_left)));
        self.metrics.da_left.set(whole(view.map_or(0, |view| view.da_left)));
        let seconds = view.map_or(Some(0), |view| view.seconds_left);
        self.metrics.seconds_left.set(seconds.map_or(-1, whole));
    }

    /// Updates the catch-up state, and reports it in the log and the metrics.
    pub(super) fn update_catch_up(&mut self, trigger: Trigger) {
        let now = Instant::now();
        let tip = self.tip().height;
        let since = now.duration_since(self.began);
        let claimed = self.catch_up.is_on().then(|| self.highest_claimed());
        let goal = goal(self.tip(), self.highest_trusted(), claimed, self.started_at);
        match self.catch_up.look(trigger, since, (tip, goal), self.read) {
            Change::None => {}
            Change::Began => {
                self.logged = now;
                let view = self.catch_up.view().unwrap_or_default();
                info!(tip = tip.0, blocks_left = view.blocks_left, da_left = view.da_left, "catching up");
            }
            Change::Done(blocks, spent) => {
                let blocks_per_second = Change::rate(blocks, spent);
                info!(tip = tip.0, blocks, ?spent, blocks_per_second, "caught up");
            }
        }
        if let Some(view) = self.catch_up.view()
            && now.duration_since(self.logged) >= self.config.log_every
        {
            self.logged = now;
            info!(
                tip = tip.0,
                blocks_left = view.blocks_left,
                da_left = view.da_left,
                blocks_per_second = view.milliblocks_per_second / 1000,
                seconds_left = view.seconds_left,
                "catching up"
            );
        }
        self.update_metrics();
    }

    /// Reports progress, and stores any progress that was not written together with a block. Runs once per
    /// second.
    pub(super) fn on_progress_tick(&mut self, ctx: &mut Context<Self>) {
        self.update_catch_up(Trigger::Now);
        self.confirm_chain_end_by_da();
        // A failing store is reported by the write below.
        let _ = self.review_gap();
        if let Some(check) = &mut self.check {
            check.search_late(&self.store.reader());
        }
        let proven = std::mem::take(&mut self.links_proven).then(|| self.writer.clone());
        if self.flush_notifications() {
            self.driver.flush_notifications();
        }
        if let Some(writer) = proven {
            let recorded = async move { writer.prove_links().await };
            ctx.spawn(recorded.into_actor(self).map(|recorded, _, _| {
                if let Err(error) = recorded {
                    // No retry is needed. The next signed data found on DA confirms the stored blocks again,
                    // and this write is then repeated.
                    warn!(%error, "failed to record that the blocks since the last snapshot are verified");
                }
            }));
        }
        self.begin_tracing_skipped(ctx);
        self.begin_fetching_base_link(ctx);
        self.begin_stranding_check(ctx);
        self.write_progress(ctx);
        self.begin_flush(ctx);
        self.resume(ctx);
    }
}

impl Handler<GetSyncView> for Follower {
    type Result = MessageResult<GetSyncView>;

    fn handle(&mut self, _: GetSyncView, _: &mut Context<Self>) -> Self::Result {
        MessageResult(SyncView {
            highest: self.highest.max(self.highest_future).max(self.store.reader().tip().height),
            proposer: self.is_confirmed(self.next_height()).then(|| self.proposer.expected.clone()),
            pending: self.candidates.len(),
            pending_bytes: self.pending_bytes(),
            read: self
                .read
                .map(|read| DaRead { next: read.next.min(self.rewind.unwrap_or(read.next)), ..read }),
            catch_up: self.catch_up.view(),
            evidence: self.store.reader().evidence().len(),
            confirmed_ago: self.chain_end.confirmed_ago(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_catch_up_does_not_end_at_a_rotation() {
        for (case, time, claimed, expected) in [
            ("the new key has later headers", 99, Some(700), 700),
            ("a stranger cannot hold a node on the live chain", 100, Some(700), 253),
            ("or begin a catch-up", 99, None, 253),
        ] {
            let tip = Tip { height: Height(253), time: Timestamp(time), ..Tip::default() };
            assert_eq!(
                goal(tip, Height(253), claimed.map(Height), Timestamp(100)),
                Height(expected),
                "{case}"
            );
        }
    }
}
