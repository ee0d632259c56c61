//! Tests of single actors, with probes in place of the other actors.
//!
//! A probe is a scripted actor that records the messages it receives. A `Stage` is an in-memory store with a
//! chain that the test controls.

mod da_retriever;
mod da_submitter;
mod executor;
mod inbox;
mod notary;
mod raft;
mod readers;
mod reaper;
mod sequencer;
mod supervisor;
mod syncer;
mod timekeeper;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, Addr, Context, Handler, Recipient, ResponseFuture};
use baton_actors::leadership::child::{self, Child};
use baton_messages::chain::Block;
use baton_messages::cluster::{
    BroadcastCondition, Campaign, CollectDaHeads, Condition, ConditionReceived, FetchBlocks, FetchError,
    FetchedBlock, ForwardError, ForwardTxs, ForwardedTxs, HandOff, HandOffError, HandedOff, Heartbeats,
    MembersChanged, PrepareStop, StartElection, StopRefused, TransferError, TransferLeadership,
};
use baton_messages::command::{Command, Lane, Refusal, Submitted};
use baton_messages::da::DaStateChanged;
use baton_messages::engine::{
    BlockExecuted, EngineError, EngineHealthChanged, EnginePosition, ExecuteBlock, Executed, FilterStatus,
    FilterTxs, GetPosition, InitChain, PendingTxs, Rollback, SetFinal, TxResult,
};
use baton_messages::executor::ProductionChanged;
use baton_messages::forced::AwaitForced;
use baton_messages::raft::{
    Applied, LeadershipChanged, LeaseChanged, ProposeBlock, ProposeError, Record, Settle, TermApplied,
};
use baton_messages::sequencer::{
    AwaitError, AwaitTx, AwaitTxs, Batch, DropTxs, Level, NextBatch, Outcome, PostTxs, Posted, Receipt,
    SubmitError, SubmitTxs,
};
use baton_messages::signer::{
    CheckGuard, GetSignerView, NoteSigned, SignAgain, SignError, SignHeader, SignerView,
};
use baton_messages::supervisor::{
    CheckAgain, GetSupervisorView, IntegrityStop, LeadershipAudited, Shutdown, StopProducing, SupervisorView,
};
use baton_messages::syncer::{ExecutionFollowed, ExecutionTrouble};
use baton_messages::types::{
    DaHeight, Hash, Height, Member, MemberId, Place, Role, StateRoot, Term, Timestamp, Tip, Tx,
};
use baton_ports::key::{FileKey, Key};
use baton_ports::world::{Clock, World};
use baton_storage::Backfill;
use baton_storage::backend::SyncContinuation;
use baton_storage::memory::{Disk, EffectOutcome, Keep};
use bytes::Bytes;
use parking_lot::Mutex;
use rand::{RngExt, SeedableRng};
use sim::{GRANT, Probe, SimClock, Stage, bare, is_alone, probe, root_of, sim_run, tx};

const REPLY: Duration = Duration::from_secs(5);

async fn pass(milliseconds: u64) {
    tokio::time::sleep(Duration::from_millis(milliseconds)).await;
}

/// A clock that never advances.
struct FrozenClock;

impl Clock for FrozenClock {
    fn now(&self) -> Timestamp {
        Timestamp(1_700_000_000_000_000_000)
    }
}

fn world() -> World {
    World::new(Arc::new(FrozenClock), 1)
}

/// An actor that never replies.
struct NeverReplies;

impl Actor for NeverReplies {
    type Context = Context<Self>;
}

impl actix::Handler<AwaitTxs> for NeverReplies {
    type Result = actix::ResponseFuture<()>;

    fn handle(&mut self, _: AwaitTxs, _: &mut Context<Self>) -> Self::Result {
        Box::pin(std::future::pending())
    }
}

impl actix::Handler<AwaitForced> for NeverReplies {
    type Result = actix::ResponseFuture<()>;

    fn handle(&mut self, _: AwaitForced, _: &mut Context<Self>) -> Self::Result {
        Box::pin(std::future::pending())
    }
}

/// Returns two stages of the same ten-block chain. The first stage has a gap: it holds only blocks 1 to 3 and
/// a Raft snapshot at height 10. The second stage holds all ten blocks.
async fn with_a_gap() -> (Stage, Stage) {
    let (whole, stage) = (Stage::new(), Stage::new());
    whole.grow(10);
    stage.grow(3);
    install(&stage, &whole).await;
    (stage, whole)
}

/// Installs a snapshot of `whole` on `stage`.
async fn install(stage: &Stage, whole: &Stage) {
    let head = whole.store.writer(Box::new(|_| {})).build_head().expect("a snapshot");
    stage.store.writer(Box::new(|_| {})).install_head(head).await.expect("the same chain");
}

async fn fill(stage: &Stage, whole: &Stage, heights: std::ops::RangeInclusive<u64>) {
    let block = |height| whole.reader().block(Height(height)).expect("readable").expect("whole");
    let fill = |height| Backfill { block: block(height), signature: None, da: None };
    let blocks: Vec<Backfill> = heights.rev().map(fill).collect();
    stage.store.filler().backfill(&blocks).await.expect("the wanted blocks");
}

/// Checks that a clone of a `Disk` shares its contents with the original. The other tests rely on this.
#[test]
fn a_stage_keeps_its_chain_on_its_disk() {
    let stage = Stage::new();
    stage.grow(3);
    let disk: Disk = stage.machine.disk.clone();
    drop(stage);
    assert!(disk.writes() > 3);
}
