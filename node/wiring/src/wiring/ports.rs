//! The ports of each actor. A port is the `Recipient` for one message type, so a test can substitute any
//! actor that handles the same messages.

use std::fmt;
use std::rc::Rc;

use actix::dev::ToEnvelope;
use actix::{Actor, Addr, Handler, Message, Recipient};
use baton_actors::consensus::messenger::Messenger;
use baton_messages::cluster::{
    BroadcastCondition, Campaign, ChangeMembers, CompareSettings, ConditionReceived, FetchBlocks, ForwardTxs,
    ForwardedTxs, GetCluster, HandOff, Heartbeats, MembersChanged, MembershipDenialChanged, Pause,
    PlanChange, PrepareStop, Resume, StartElection, TransferLeadership,
};
use baton_messages::control::{HandOffInTerm, PlanHandOff};
use baton_messages::da::{DaStateChanged, GetBlobs, GetDaHead, SubmitBlobs};
use baton_messages::da_limit::{DaLimitChanged, GetHeldBytes};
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
use baton_messages::relay::AdmitPosts;
use baton_messages::roots::RootVerifierConnected;
use baton_messages::sequencer::{
    AwaitTx, AwaitTxs, CheckBacklog, CheckQueued, CountAccepted, DropTxs, FindTxs, GetQueueView, HoldTxs,
    NextBatch, PostEach, PostTxs, QueueChanged, SubmitTxs, TxsProposed,
};
use baton_messages::settings::AdoptSettings;
use baton_messages::signer::{
    CheckGuard, GetSignerView, NoteSigned, SignAgain, SignData, SignEnvelope, SignHeader,
};
use baton_messages::supervisor::{DiskHealthChanged, GetSupervisorView, Shutdown};
use baton_messages::syncer::{ExecutionFollowed, ExecutionTrouble};

use super::addresses::RaftAddress;

/// Defines a struct with one `Recipient` per message type.
macro_rules! ports {
    ($(#[$doc:meta])* $name:ident { $($port:ident: $message:ty,)* } $(and { $($(#[$about:meta])* $other:ident: $type:ty,)* })?) => {
        $(#[$doc])*
        #[derive(Clone, Debug)]
        pub struct $name {
            $(pub $port: Recipient<$message>,)*
            $($($(#[$about])* pub $other: $type,)*)?
        }

        impl $name {
            /// Returns the ports of an actor that handles all of these messages.
            pub fn of<A>(actor: &Addr<A>) -> Self
            where
                A: $(Handles<$message> +)*
            {
                Self::at(actor)
            }
        }

        impl<T> PortsAt<T> for $name
        where
            T: $(HasPort<$message> +)*
        {
            fn at(address: &T) -> Self {
                Self { $($port: port(address),)* $($($other: Default::default(),)*)? }
            }
        }
    };
}

ports! {
    /// The ports of the engine actor.
    EnginePorts {
        init_chain: InitChain,
        position: GetPosition,
        pending_txs: PendingTxs,
        filter: FilterTxs,
        execute: ExecuteBlock,
        rollback: Rollback,
        set_final: SetFinal,
    } and {
        /// Adds transactions to the engine's own pool, if it has one.
        pool: Option<Recipient<SubmitTxs>>,
    }
}

ports! {
    /// The ports of the sequencer.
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
    /// The sequencer's remaining ports: events, and the requests that are not in [`SequencerPorts`].
    SequencerEvents {
        applied: Applied,
        executed: BlockExecuted,
        followed: ExecutionFollowed,
        leadership: LeadershipChanged,
        standing: MembershipDenialChanged,
        disk: DiskHealthChanged,
        hold_txs: HoldTxs,
        count_accepted: CountAccepted,
        post_each: PostEach,
        which_wait: CheckQueued,
        shutdown: Shutdown,
    }
}

ports! {
    /// The ports of an app's pool.
    PoolPorts {
        submit_txs: SubmitTxs,
        post_txs: PostTxs,
        post_each: PostEach,
        forwarded: ForwardedTxs,
        next_batch: NextBatch,
        hold_txs: HoldTxs,
        drop_txs: DropTxs,
        admit: AdmitPosts,
        changed: QueueChanged,
        executed: BlockExecuted,
    } and {
        /// Reports whether the backlog waits for empty blocks, if the pool can tell.
        check_backlog: Option<Recipient<CheckBacklog>>,
        /// Offers transactions whose queue entry is in flight, if the pool can.
        proposed: Option<Recipient<TxsProposed>>,
        /// Makes the pool prefer the highest fee per byte, if it can.
        da_limit: Option<Recipient<DaLimitChanged>>,
        /// Reports the bytes that no block can take yet, if the pool can tell.
        held_bytes: Option<Recipient<GetHeldBytes>>,
        /// Makes the pool confirm a state before it drops what that state rules out, if it can.
        root_verifier: Option<Recipient<RootVerifierConnected>>,
    }
}

ports! {
    /// The Raft actor's ports for block production.
    RaftPorts {
        propose: ProposeBlock,
        settle: Settle,
        record: Record,
        view: GetRaftView,
    }
}

/// The ports of the Raft actor and the messenger for cluster management.
#[derive(Clone, Debug)]
pub struct ClusterPorts {
    pub view: Recipient<GetCluster>,
    pub change: Recipient<ChangeMembers>,
    pub pause: Recipient<Pause>,
    pub resume: Recipient<Resume>,
    pub transfer: Recipient<TransferLeadership>,
    pub tell: Recipient<BroadcastCondition>,
    pub campaign: Recipient<Campaign>,
    pub stand: Recipient<StartElection>,
    pub heartbeats: Recipient<Heartbeats>,
    pub forward: Recipient<ForwardTxs>,
    pub fetch: Recipient<FetchBlocks>,
    pub plan: Recipient<PlanChange>,
    pub settings: Recipient<CompareSettings>,
    pub adopt: Recipient<AdoptSettings>,
}

impl ClusterPorts {
    pub(super) fn of(raft: &RaftAddress, messenger: &Addr<Messenger>) -> Self {
        Self {
            view: port(raft),
            change: port(raft),
            pause: port(raft),
            resume: port(raft),
            transfer: port(raft),
            tell: port(raft),
            campaign: port(raft),
            stand: port(raft),
            heartbeats: port(raft),
            forward: port(messenger),
            fetch: port(messenger),
            plan: port(raft),
            settings: port(messenger),
            adopt: port(raft),
        }
    }
}

ports! {
    /// The ports of the signer.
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
    /// The ports of the DA adapter.
    DaPorts {
        submit: SubmitBlobs,
        get: GetBlobs,
        head: GetDaHead,
    }
}

ports! {
    /// The ports of the peer-to-peer actor.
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
    /// The ports of the supervisor.
    SupervisorPorts {
        leadership: LeadershipChanged,
        term_applied: TermApplied,
        lease: LeaseChanged,
        applied: Applied,
        raft_health: RaftHealthChanged,
        told: ConditionReceived,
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
        plan_hand_off: PlanHandOff,
        hand_off_in_term: HandOffInTerm,
        prepare_stop: PrepareStop,
        standing: MembershipDenialChanged,
        shutdown: Shutdown,
    }
}

ports! {
    /// The ports of the syncer.
    SyncerPorts {
        applied: Applied,
        term_applied: TermApplied,
    }
}

ports! {
    /// The peer-to-peer actor's ports that a full or light node syncs through.
    PeerPorts {
        head: FetchHead,
        headers: FetchHeaders,
        data: FetchData,
        report: ReportPeer,
    }
}

/// An actor that handles the message `M`, regardless of its context type.
pub trait Handles<M>: Actor<Context: ToEnvelope<Self, M>> + Handler<M>
where
    M: Message + Send + 'static,
    M::Result: Send,
{
}

impl<A, M> Handles<M> for A
where
    A: Actor<Context: ToEnvelope<A, M>> + Handler<M>,
    M: Message + Send + 'static,
    M::Result: Send,
{
}

/// An address that accepts the message `M`.
pub(super) trait HasPort<M>
where
    M: Message + Send + 'static,
    M::Result: Send,
{
    fn port(&self) -> Recipient<M>;
}

impl<A, M> HasPort<M> for Addr<A>
where
    A: Handles<M>,
    M: Message + Send + 'static,
    M::Result: Send,
{
    fn port(&self) -> Recipient<M> {
        self.clone().recipient()
    }
}

impl<T, M> HasPort<M> for Rc<T>
where
    T: HasPort<M> + ?Sized,
    M: Message + Send + 'static,
    M::Result: Send,
{
    fn port(&self) -> Recipient<M> {
        <T as HasPort<M>>::port(&**self)
    }
}

/// A set of ports that all lead to an address of type `T`.
pub(super) trait PortsAt<T> {
    fn at(address: &T) -> Self;
}

pub(super) fn port<T, M>(address: &T) -> Recipient<M>
where
    T: HasPort<M>,
    M: Message + Send + 'static,
    M::Result: Send,
{
    address.port()
}

/// An interceptor for an actor's messages. The function receives the real actor's ports and returns the ports
/// that senders use instead.
pub struct Between<T>(pub Box<dyn FnOnce(T) -> T>);

impl<T> Between<T> {
    /// Creates an interceptor from a function.
    pub fn new(between: impl FnOnce(T) -> T + 'static) -> Self {
        Self(Box::new(between))
    }
}

impl<T> fmt::Debug for Between<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Between(..)")
    }
}
