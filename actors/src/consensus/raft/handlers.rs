//! Handlers for the supervisor's control of elections and heartbeats, and for the view of the cluster.

use actix::{AsyncContext, Context, Handler, MessageResult, WrapFuture};
use baton_messages::cluster::{BroadcastCondition, Campaign, GetCluster, Heartbeats, StartElection};
use tracing::{debug, warn};

use super::Raft;

impl Handler<BroadcastCondition> for Raft {
    type Result = ();

    fn handle(&mut self, message: BroadcastCondition, ctx: &mut Context<Self>) {
        self.broadcast_status(message.0, ctx);
    }
}

impl Handler<Campaign> for Raft {
    type Result = ();

    fn handle(&mut self, message: Campaign, _: &mut Context<Self>) {
        if self.may_campaign != message.allowed {
            debug!(allowed = message.allowed, "changed whether this node can start elections");
        }
        self.may_campaign = message.allowed;
        if let Some(raft) = &self.raft {
            raft.runtime_config().elect(message.allowed);
        }
    }
}

impl Handler<StartElection> for Raft {
    type Result = ();

    fn handle(&mut self, _: StartElection, ctx: &mut Context<Self>) {
        let Some(raft) = self.raft.clone() else { return };
        debug!("starting an election");
        let stood = async move {
            if let Err(fatal) = raft.trigger().elect(true).await {
                warn!(%fatal, "cannot start an election");
            }
        };
        ctx.spawn(stood.into_actor(self));
    }
}

impl Handler<Heartbeats> for Raft {
    type Result = ();

    fn handle(&mut self, message: Heartbeats, _: &mut Context<Self>) {
        if self.heartbeats != message.enabled {
            debug!(enabled = message.enabled, "switched heartbeats");
        }
        self.heartbeats = message.enabled;
        // Log entries reset the followers' election timers just as heartbeats do. `check_lease` therefore
        // pauses and resumes log entries together with heartbeats.
        self.check_lease();
        if let Some(raft) = &self.raft {
            raft.runtime_config().heartbeat(message.enabled);
        }
    }
}

impl Handler<GetCluster> for Raft {
    type Result = MessageResult<GetCluster>;

    fn handle(&mut self, _: GetCluster, _: &mut Context<Self>) -> Self::Result {
        MessageResult(self.shared.cluster_view())
    }
}
