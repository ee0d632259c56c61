//! What can be said to each actor: the messages it handles, one address for each, so that a test can put another
//! actor in its place.

use std::fmt;

use actix::dev::ToEnvelope;
use actix::{Actor, Addr, Handler, Message, Recipient};
use baton_messages::cluster::{
    Campaign, ChangeMembers, CompareSettings, FetchBlocks, ForwardTxs, ForwardedTxs, GetCluster, HandOff,
    Heartbeats, MemberTold, MembersChanged, Pause, PlanChange, PrepareStop, Resume, Stand, StandingChanged,
    TellCondition, TransferLeadership,
};
use baton_messages::da::{DaStateChanged, GetBlobs, GetDaHead, SubmitBlobs};
use baton_messages::engine::{
    BlockExecuted, EngineHealthChanged, ExecuteBlock, FilterTxs, GetPosition, InitChain, PendingTxs,
    Rollback, SetFinal,
};
use baton_messages::executor::ProductionChanged;
use baton_messages::p2p::{
    FetchByHash, FetchData, FetchHead, FetchHeaders, GetNetInfo, PublishBlock, PublishTail, ReportPeer,
};
use baton_messages::raft::{
    Applied, GetRaftView, LeadershipChanged, LeaseChanged, ProposeBlock, RaftHealthChanged, Record, Settle,
    TermApplied,
};
use baton_messages::sequencer::{
    AwaitTx, AwaitTxs, CountAccepted, DropTxs, FindTxs, GetQueueView, HoldTxs, NextBatch, PostEach, PostTxs,
    SubmitTxs, WhichWait,
};
use baton_messages::signer::{
    CheckGuard, GetSignerView, NoteSigned, SignAgain, SignData, SignEnvelope, SignHeader,
};
use baton_messages::supervisor::{DiskHealthChanged, GetSupervisorView, Shutdown};
use baton_messages::syncer::{ExecutionFollowed, ExecutionTrouble};

/// The ports of an actor: for each message, where it goes.
macro_rules! ports {
    ($(#[$doc:meta])* $name:ident { $($port:ident: $message:ty,)* } $(and { $(#[$about:meta])* $other:ident: $type:ty, })?) => {
        $(#[$doc])*
        #[derive(Clone, Debug)]
        pub struct $name {
            $(pub $port: Recipient<$message>,)*
            $($(#[$about])* pub $other: $type,)?
        }

        impl $name {
            /// The ports of an actor that handles all of it.
            pub fn of<A>(actor: &Addr<A>) -> Self
            where
                A: $(Hears<$message> +)*
            {
                Self { $($port: port(actor),)* $($other: Default::default(),)? }
            }
        }
    };
}

ports! {
    /// What can be said to an engine.
    EnginePorts {
        init_chain: InitChain,
        position: GetPosition,
        pending_txs: PendingTxs,
        filter: FilterTxs,
        execute: ExecuteBlock,
        rollback: Rollback,
        set_final: SetFinal,
    } and {
        /// Takes transactions into the engine's own pool, where it has one.
        pool: Option<Recipient<SubmitTxs>>,
    }
}

ports! {
    /// What can be said to a sequencer.
    SequencerPorts {
        submit_txs: SubmitTxs,
        post_txs: PostTxs,
        forwarded: ForwardedTxs,
        next_batch: NextBatch,
        await_txs: AwaitTxs,
        drop_txs: DropTxs,
        await_tx: AwaitTx,
        find: FindTxs,
        view: GetQueueView,
    }
}

ports! {
    /// The sequencer's events, and its requests that are not in [`SequencerPorts`].
    SequencerEvents {
        applied: Applied,
        executed: BlockExecuted,
        followed: ExecutionFollowed,
        leadership: LeadershipChanged,
        standing: StandingChanged,
        disk: DiskHealthChanged,
        hold_txs: HoldTxs,
        count_accepted: CountAccepted,
        post_each: PostEach,
        which_wait: WhichWait,
        shutdown: Shutdown,
    }
}

ports! {
    /// What can be said to Raft.
    RaftPorts {
        propose: ProposeBlock,
        settle: Settle,
        record: Record,
        view: GetRaftView,
    }
}

ports! {
    /// What can be said to Raft about the cluster.
    ClusterPorts {
        view: GetCluster,
        change: ChangeMembers,
        pause: Pause,
        resume: Resume,
        transfer: TransferLeadership,
        tell: TellCondition,
        campaign: Campaign,
        stand: Stand,
        heartbeats: Heartbeats,
        forward: ForwardTxs,
        fetch: FetchBlocks,
        plan: PlanChange,
        settings: CompareSettings,
    }
}

ports! {
    /// What can be said to a signer.
    SignerPorts {
        check_guard: CheckGuard,
        note_signed: NoteSigned,
        sign: SignHeader,
        sign_again: SignAgain,
        sign_envelope: SignEnvelope,
        sign_data: SignData,
        view: GetSignerView,
    }
}

ports! {
    /// What can be said to a DA adapter.
    DaPorts {
        submit: SubmitBlobs,
        get: GetBlobs,
        head: GetDaHead,
    }
}

ports! {
    /// What can be said to the peer-to-peer actor.
    P2pPorts {
        publish: PublishBlock,
        publish_tail: PublishTail,
        fetch_headers: FetchHeaders,
        fetch_data: FetchData,
        fetch_head: FetchHead,
        fetch_by_hash: FetchByHash,
        report: ReportPeer,
        net_info: GetNetInfo,
    }
}

ports! {
    /// What can be said to a supervisor.
    SupervisorPorts {
        leadership: LeadershipChanged,
        term_applied: TermApplied,
        lease: LeaseChanged,
        applied: Applied,
        raft_health: RaftHealthChanged,
        told: MemberTold,
        members: MembersChanged,
        executed: BlockExecuted,
        engine_health: EngineHealthChanged,
        followed: ExecutionFollowed,
        execution_trouble: ExecutionTrouble,
        production: ProductionChanged,
        da_state: DaStateChanged,
        disk: DiskHealthChanged,
        view: GetSupervisorView,
        hand_off: HandOff,
        prepare_stop: PrepareStop,
        standing: StandingChanged,
        shutdown: Shutdown,
    }
}

ports! {
    /// What can be said to a syncer.
    SyncerPorts {
        applied: Applied,
        term_applied: TermApplied,
    }
}

ports! {
    /// What can be said to a peer-to-peer actor by a node that follows.
    PeerPorts {
        head: FetchHead,
        headers: FetchHeaders,
        data: FetchData,
        report: ReportPeer,
    }
}

/// An actor that hears a message, wherever it runs.
pub trait Hears<M>: Actor<Context: ToEnvelope<Self, M>> + Handler<M>
where
    M: Message + Send + 'static,
    M::Result: Send,
{
}

impl<A, M> Hears<M> for A
where
    A: Actor<Context: ToEnvelope<A, M>> + Handler<M>,
    M: Message + Send + 'static,
    M::Result: Send,
{
}

pub(crate) fn port<A, M>(actor: &Addr<A>) -> Recipient<M>
where
    A: Hears<M>,
    M: Message + Send + 'static,
    M::Result: Send,
{
    actor.clone().recipient()
}

/// Puts something between an actor and those who talk to it: it is given the ports of the real one
/// and returns those that the others get.
pub struct Between<T>(pub Box<dyn FnOnce(T) -> T>);

impl<T> Between<T> {
    /// By this function.
    pub fn new(between: impl FnOnce(T) -> T + 'static) -> Self {
        Self(Box::new(between))
    }
}

impl<T> fmt::Debug for Between<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Between(..)")
    }
}
