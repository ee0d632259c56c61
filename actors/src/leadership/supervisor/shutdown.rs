//! Checks whether this node may stop, and hands off leadership before it does.

use actix::{ActorFutureExt, Context, Handler, ResponseActFuture, WrapFuture};
use baton_messages::cluster::{PrepareStop, StopRefused};
use baton_messages::supervisor::{Drain, Shutdown};
use futures::future::join_all;
use tokio::sync::oneshot;
use tracing::{debug, info};

use super::handoff::HandOffCause;
use super::{Supervisor, log_target};
use crate::leadership::child::Child;

/// The phases of a shutdown, in order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Phase {
    #[default]
    Running,
    /// The producers complete their requests to other services, and blocks continue.
    Draining,
    /// The node hands off leadership and stops its producers.
    Closing,
}

/// The progress of a shutdown.
#[derive(Debug, Default)]
pub(super) struct ShutdownState {
    phase: Phase,
    /// Reply channels of pending shutdown requests.
    replies: Vec<oneshot::Sender<()>>,
}

impl ShutdownState {
    /// Returns whether the node is going to exit. No member may rely on it from then on.
    pub(super) fn has_begun(&self) -> bool {
        self.phase != Phase::Running
    }

    /// Returns whether the node gives up production.
    pub(super) fn is_closing(&self) -> bool {
        self.phase == Phase::Closing
    }
}

impl Supervisor {
    /// Checks whether the cluster can continue without this node.
    fn can_be_spared(&self) -> Result<(), StopRefused> {
        if self.role.removed_by().is_some() {
            return Ok(());
        }
        let now = self.now();
        let within = self.config.times.election_max * 2;
        let eligible = self.plan.parts().next().is_none();
        self.peers.can_spare_own(&self.position(), self.settings(), eligible, now, within)
    }

    /// Hands off leadership first if this node leads and another member can take over.
    fn begin_shutdown(&mut self, ctx: &mut Context<Self>) -> ResponseActFuture<Self, ()> {
        if !self.shutdown.is_closing()
            && !self.peers.is_sole_voter()
            && let Err(needed) = self.can_be_spared()
        {
            info!(
                target: log_target::HANDLERS,
                "stopping although this node is needed, restart it soon: {needed}"
            );
        }
        let may_hand_off =
            !self.shutdown.is_closing() && !self.hand_offs.is_active() && self.leads().is_some();
        if may_hand_off && let Err(error) = self.begin_hand_off(None, HandOffCause::Shutdown, ctx) {
            info!(target: log_target::HANDLERS, "stopping without a hand-off: {error}");
        }
        self.shutdown.phase = Phase::Closing;
        let (ended, end) = oneshot::channel();
        self.shutdown.replies.push(ended);
        self.review(ctx);
        self.end_shutdown(ctx);
        let ended = async move {
            let _ = end.await;
        };
        Box::pin(
            ended
                .into_actor(self)
                .map(|(), _, _| debug!(target: log_target::HANDLERS, "the supervisor has stopped")),
        )
    }

    /// Continues a shutdown, and replies to the shutdown requests once the hand-off and all producers have
    /// ended.
    pub(super) fn end_shutdown(&mut self, ctx: &mut Context<Self>) {
        if !self.shutdown.is_closing() || self.hand_offs.is_active() {
            return;
        }
        let actions = self.plan.close();
        self.act(actions, ctx);
        if self.producers.running().is_empty() && !self.plan.is_stopping() {
            for waiting in self.shutdown.replies.drain(..) {
                let _ = waiting.send(());
            }
        }
    }
}

impl Handler<PrepareStop> for Supervisor {
    type Result = Result<(), StopRefused>;

    fn handle(&mut self, message: PrepareStop, _: &mut Context<Self>) -> Self::Result {
        // A successor would have to execute or build the slow block first.
        let idle = match self.producers.work().filter(|work| work.is_overdue() && self.leads().is_some()) {
            Some(work) => Err(StopRefused::NobodyProduces(format!("a hand-off must wait, because {work}"))),
            None => Ok(()),
        };
        match self.can_be_spared().and(idle) {
            Err(refused) if !message.force => Err(refused),
            Ok(()) | Err(_) => Ok(()),
        }
    }
}

impl Handler<Shutdown> for Supervisor {
    type Result = ResponseActFuture<Self, ()>;

    /// Drains the producers before the hand-off, so that the chain does not pause for that.
    fn handle(&mut self, _: Shutdown, ctx: &mut Context<Self>) -> Self::Result {
        let links = self.producers.running().iter().filter_map(Child::drain);
        let drains: Vec<_> = links.map(|link| link.send(Drain).timeout(self.config.stop_within)).collect();
        if drains.is_empty() {
            return self.begin_shutdown(ctx);
        }
        if !self.shutdown.has_begun() {
            self.shutdown.phase = Phase::Draining;
            self.review(ctx);
        }
        Box::pin(join_all(drains).into_actor(self).then(|_, this, ctx| this.begin_shutdown(ctx)))
    }
}
