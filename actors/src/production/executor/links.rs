//! The executor's outgoing messages.

use std::time::Duration;

use actix::Recipient;
use baton_messages::engine::{BuildBlock, ExecuteBlock, FilterTxs, GetNextProposer, GetPosition};
use baton_messages::executor::ProductionChanged;
use baton_messages::forced::{AwaitForced, NextForced};
use baton_messages::p2p::{PublishBlock, PublishTail};
use baton_messages::raft::{ProposeBlock, Record, Settle};
use baton_messages::sequencer::{AwaitTxs, DropTxs, HoldTxs, NextBatch};
use baton_messages::signer::{CheckGuard, GetSignerView, NoteSigned, SignAgain, SignHeader};
use baton_messages::supervisor::IntegrityStop;

/// The executor's outgoing messages.
#[derive(Clone, Debug)]
pub struct Links {
    /// Returns the next batch without removing it from the queue.
    pub next_batch: Recipient<NextBatch>,
    /// Replies once the queue has transactions.
    pub await_txs: Recipient<AwaitTxs>,
    /// Removes transactions that can never be executed from the queue.
    pub drop_txs: Recipient<DropTxs>,
    /// Marks queued transactions that cannot be executed yet.
    pub hold_txs: Recipient<HoldTxs>,
    /// Returns the engine's verdict on each transaction of a batch.
    pub filter: Recipient<FilterTxs>,
    /// Lets the engine choose the block's transactions. If it is `None`, the executor uses `filter`.
    pub build: Option<Recipient<BuildBlock>>,
    /// Returns the engine's height and state root.
    pub position: Recipient<GetPosition>,
    /// Returns the key that signs the next block. If it is `None`, the key never changes.
    pub next_proposer: Option<Recipient<GetNextProposer>>,
    /// Executes a committed block.
    pub execute: Recipient<ExecuteBlock>,
    /// Replies once all earlier proposals are decided.
    pub settle: Recipient<Settle>,
    /// Replicates a block.
    pub propose: Recipient<ProposeBlock>,
    /// Appends a signature to the log.
    pub record: Recipient<Record>,
    /// Advances the guard to the last header that another member signed.
    pub note_signed: Recipient<NoteSigned>,
    /// Compares the guard with the chain before anything is signed.
    pub check_guard: Recipient<CheckGuard>,
    /// Signs a committed header.
    pub sign: Recipient<SignHeader>,
    /// Signs a header again if a crash lost its signature before the signature reached the log. The header
    /// must be the parent of the header in the guard.
    pub sign_again: Recipient<SignAgain>,
    /// Returns the header that the guard holds.
    pub signer_view: Recipient<GetSignerView>,
    /// Notifies the supervisor when production pauses or resumes.
    pub production: Recipient<ProductionChanged>,
    /// Ends the process when manual intervention is required.
    pub integrity_stop: Recipient<IntegrityStop>,
    /// Publishes blocks to peers. `None` if p2p is disabled.
    pub publish: Option<Publish>,
    /// Provides forced transactions from DA. `None` if forced inclusion is disabled.
    pub inbox: Option<Inbox>,
}

/// Messages to the inbox, which reads forced transactions from DA.
#[derive(Clone, Debug)]
pub struct Inbox {
    /// Returns the next forced transactions.
    pub next: Recipient<NextForced>,
    /// Replies once all completed DA epochs have been read.
    pub read: Recipient<AwaitForced>,
    /// Interval at which the inbox is polled in lazy mode.
    pub every: Duration,
}

/// Messages to the p2p actor.
#[derive(Clone, Debug)]
pub struct Publish {
    /// Publishes a block that is signed and executed.
    pub block: Recipient<PublishBlock>,
    /// Republishes the latest blocks, which the previous leader may not have published.
    pub tail: Recipient<PublishTail>,
}
