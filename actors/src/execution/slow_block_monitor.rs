//! The slow block monitor observes the engine from outside its thread, and reports work on a slow block.
//!
//! Every leader would need as long for that block, so neither a timeout nor a failover helps. See
//! `docs/adr/0051-slow-blocks.md`.

use std::time::Duration;

use actix::{Actor, ActorFutureExt, AsyncContext, Context, Handler, Recipient, WrapFuture};
use baton_messages::engine::{EngineWorked, GetLastWork, Work};
use baton_messages::types::{Hash, Height};
use baton_ports::engine::Activity;
use tokio::time::{Instant, timeout};
use tracing::warn;

use crate::support::patience::OBSERVATION_INTERVAL;

/// Timeout of one check that the engine is alive.
const CHECK_WITHIN: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub struct SlowBlockMonitor {
    activity: Activity,
    /// `None` on a node without a supervisor.
    worked: Option<Recipient<EngineWorked>>,
    /// The result of the last check.
    current: Option<Work>,
    last: Option<(Work, Instant)>,
    logged: Option<(Height, Option<Hash>)>,
}

impl SlowBlockMonitor {
    #[must_use]
    pub const fn new(activity: Activity, worked: Option<Recipient<EngineWorked>>) -> Self {
        Self { activity, worked, current: None, last: None, logged: None }
    }

    fn begin_check(&mut self, ctx: &mut Context<Self>) {
        if self.activity.work().is_none_or(|work| work.elapsed < OBSERVATION_INTERVAL) {
            return self.end_check(None, ctx);
        }
        let activity = self.activity.clone();
        let check = async move { timeout(CHECK_WITHIN, activity.confirmed()).await.ok().flatten() };
        ctx.spawn(check.into_actor(self).map(|work, this, ctx| this.end_check(work, ctx)));
    }

    fn end_check(&mut self, work: Option<Work>, ctx: &mut Context<Self>) {
        let before = std::mem::replace(&mut self.current, work);
        if let Some(work) = work {
            self.last = Some((work, Instant::now()));
            self.log(work, before);
        }
        if let Some(worked) = &self.worked
            && (work.is_some() || before.is_some())
        {
            worked.do_send(EngineWorked(work));
        }
        ctx.run_later(OBSERVATION_INTERVAL, Self::begin_check);
    }

    /// Logs each transaction that two checks in a row have found running, or else an overdue block.
    fn log(&mut self, work: Work, before: Option<Work>) {
        let height = work.height.0;
        let is_same_tx = before.is_some_and(|before| before.tx == work.tx);
        let tx = if is_same_tx { work.tx } else { None };
        match tx {
            Some(hash) if self.logged != Some((work.height, tx)) => {
                warn!(height, tx = %format_args!("0x{hash}"), "a slow transaction delays a block");
            }
            None if work.is_overdue() && self.logged.is_none_or(|(logged, _)| logged != work.height) => {
                warn!(height, "the engine is working on a slow block");
            }
            Some(_) | None => return,
        }
        self.logged = Some((work.height, tx));
    }
}

impl Actor for SlowBlockMonitor {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        self.begin_check(ctx);
    }
}

impl Handler<GetLastWork> for SlowBlockMonitor {
    type Result = Option<(Work, Duration)>;

    fn handle(&mut self, _: GetLastWork, _: &mut Context<Self>) -> Self::Result {
        self.last.map(|(work, at)| (work, at.elapsed()))
    }
}
