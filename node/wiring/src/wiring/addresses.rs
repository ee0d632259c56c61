//! The messages that each long-lived core actor receives, and addresses that hide the actor's type.
//!
//! The wiring links other actors to such an address, so it connects a replacement exactly like the built-in actor.

use std::rc::Rc;

use actix::{Actor, Addr, Context, Handler};
use baton_messages::clock::ClockHealthChanged;
use baton_messages::cluster::{
    BroadcastCondition, Campaign, ChangeMembers, ConditionReceived, GetCluster, HandOff, Heartbeats,
    MembersChanged, MembershipDenialChanged, Pause, PlanChange, PrepareStop, Repost, Resume, StartElection,
    TransferLeadership,
};
use baton_messages::control::{HandOffInTerm, PauseInTerm, PlanHandOff, WriteKey};
use baton_messages::da::{DaStateChanged, MempoolWaitChanged};
use baton_messages::da_network::DaNetworkSeen;
use baton_messages::engine::{BlockExecuted, EngineHealthChanged, EngineWorked};
use baton_messages::executor::ProductionChanged;
use baton_messages::floor::ReviewFloor;
use baton_messages::pace::{GetStepTimes, StepTimed};
use baton_messages::raft::{
    Applied, GetRaftView, LeadershipChanged, LeaseChanged, ProposeBlock, RaftHealthChanged, Record, Settle,
    TermApplied,
};
use baton_messages::reads::GetReadIndex;
use baton_messages::reason::ReasonsFound;
use baton_messages::relay::{ProposeQueue, SendToLeader};
use baton_messages::repair::RepairMembers;
use baton_messages::settings::AdoptSettings;
use baton_messages::supervisor::{DiskHealthChanged, GetSupervisorView, IntegrityStop, Shutdown};
use baton_messages::syncer::{ExecutionFollowed, ExecutionTrouble};
use baton_messages::tips::{FinishResume, TipDoubted};

use super::ports::HasPort;

/// Defines a trait for the actors that handle these messages, and the type of their addresses.
macro_rules! receives {
    ($(#[$doc:meta])* $actor:ident, $ports:ident, $address:ident { $($message:ty,)* }) => {
        $(#[$doc])*
        pub trait $actor: Actor<Context = Context<Self>> $(+ Handler<$message>)* {}

        impl<A> $actor for A where A: Actor<Context = Context<A>> $(+ Handler<$message>)* {}

        pub(super) trait $ports: 'static $(+ HasPort<$message>)* {}

        impl<A: $actor> $ports for Addr<A> {}

        pub(super) type $address = Rc<dyn $ports>;
    };
}

receives! {
    /// An actor that can replace the Raft actor.
    RaftActor, HasRaftPorts, RaftAddress {
        AdoptSettings, BroadcastCondition, Campaign, ChangeMembers, DaNetworkSeen, FinishResume, GetCluster,
        GetRaftView, GetReadIndex, Heartbeats, Pause, PauseInTerm, PlanChange, ProposeBlock, ProposeQueue,
        Record, RepairMembers, Repost, Resume, ReviewFloor, SendToLeader, Settle, Shutdown, StartElection,
        TransferLeadership, WriteKey,
    }
}

receives! {
    /// An actor that can replace the supervisor.
    SupervisorActor, HasSupervisorPorts, SupervisorAddress {
        Applied, BlockExecuted, ClockHealthChanged, ConditionReceived, DaStateChanged,
        DiskHealthChanged, EngineHealthChanged, EngineWorked, ExecutionFollowed, ExecutionTrouble,
        GetStepTimes, GetSupervisorView, HandOff, HandOffInTerm, IntegrityStop, LeadershipChanged,
        LeaseChanged, MembersChanged, MembershipDenialChanged, MempoolWaitChanged, PlanHandOff, PrepareStop,
        ProductionChanged, RaftHealthChanged, ReasonsFound, Shutdown, StepTimed, TermApplied, TipDoubted,
    }
}

receives! {
    /// An actor that can replace a member's syncer.
    SyncerActor, HasSyncerPorts, SyncerAddress {
        Applied, TermApplied,
    }
}
