//! Common imports for tests that replace an actor.

pub use std::time::Duration;

pub use actix::{Actor, Context, Handler, Recipient};
pub use baton_messages::cluster::{ForwardError, ForwardedTxs};
pub use baton_messages::da::{DaError, DaHead, GetBlobs, GetDaHead, SubmitBlobs};
pub use baton_messages::engine::{
    EngineError, EnginePosition, ExecuteBlock, Executed, FilterStatus, FilterTxs, GetNextProposer,
    GetPosition, InitChain, PendingTxs, Rollback, SetFinal,
};
pub use baton_messages::p2p::{
    FetchByHash, FetchData, FetchError, FetchHead, FetchHeaders, GetNetInfo, NetView, PublishBlock,
    PublishTail, ReportPeer,
};
pub use baton_messages::raft::{
    Applied, GetRaftView, LeadershipChanged, ProposeBlock, ProposeError, RaftView, Record, Settle,
    TermApplied,
};
pub use baton_messages::sequencer::{
    AwaitError, AwaitTx, AwaitTxs, Batch, DropTxs, FindTxs, Found, GetQueueView, NextBatch, PostTxs,
    QueueView, SubmitError, SubmitTxs,
};
pub use baton_messages::signer::{
    CheckGuard, GetSignerView, NoteSigned, SignAgain, SignData, SignEnvelope, SignError, SignHeader,
    SignerView,
};
pub use baton_messages::supervisor::DiskHealthChanged;
pub use baton_messages::types::{DaHeight, Height, StateRoot};
pub use baton_wiring::wiring::{
    Between, DaPorts, EnginePorts, P2pPorts, RaftPorts, SequencerEvents, SequencerPorts, SignerPorts,
    SupervisorPorts, SyncerPorts, Wiring, finishing_producer, producer,
};
pub use bytes::Bytes;

pub use crate::{Cluster, ClusterPlan, Machine, Node, Plan, Power, cluster_run, probe, sim_run, tx};

/// A producer that does nothing.
#[derive(Clone, Copy, Debug)]
pub struct Idle;

impl Actor for Idle {
    type Context = Context<Self>;
}
