//! The part of the follower that runs on the engine's thread: it stores and executes a run of blocks (ADR 82).
//!
//! Each block is stored after its parent was executed, and executed after it was stored, as outside a run. The run
//! ends before a block with another state root or proposer than the engine's, and the follower then decides about it.

use std::rc::Rc;
use std::time::Duration;

use actix::{Actor, Context, Handler, Message, Recipient, ResponseFuture};
use baton_messages::chain::Header;
use baton_messages::command::{BlockEntry, Verdict};
use baton_messages::engine::{ExecuteBlock, Executed, GetNextProposer, PrepareBlocks};
use baton_messages::types::Hash;
use baton_storage::Writer;
use tokio::time::Instant;

use crate::execution::driver::Error;
use crate::support::patience::Patience;

/// A run begins no further block after this time, because finality and a shutdown wait for its end.
const RUN_TIME: Duration = Duration::from_millis(100);

/// The engine's results for its last block.
#[derive(Clone, Debug)]
pub struct Reached {
    pub(super) executed: Executed,
    /// The proposer of the next block, if the engine names one.
    pub(super) proposer: Option<Hash>,
}

impl Reached {
    /// Returns whether the engine agrees with the next header, which has the same proposer as its parent.
    fn allows(&self, next: &Header) -> bool {
        next.app_hash == self.executed.root.0
            && self.proposer.is_none_or(|named| next.proposer_address == named.0[..])
    }
}

/// Store and execute as many of these blocks as the engine agrees with.
///
/// Sent by the follower to its runner. After an error, the store's tip shows how many blocks were stored.
#[derive(Debug, Message)]
#[rtype(result = "Result<Reached, Error>")]
pub struct ExecuteRun {
    /// The results for the tip.
    pub(super) reached: Reached,
    /// The blocks after the tip, all of the tip's proposer.
    pub(super) entries: Vec<BlockEntry>,
    pub(super) writer: Writer,
    pub(super) patience: Patience,
    /// Timeout for each engine call.
    pub(super) reply_timeout: Duration,
}

#[derive(Debug)]
struct Links {
    prepare: Recipient<PrepareBlocks>,
    execute: Recipient<ExecuteBlock>,
    next_proposer: Recipient<GetNextProposer>,
}

#[derive(Debug)]
pub struct Runner {
    links: Rc<Links>,
}

impl Runner {
    /// Creates the actor. Start it on the engine's thread, where its requests wake no other thread.
    #[must_use]
    pub fn new(
        prepare: Recipient<PrepareBlocks>,
        execute: Recipient<ExecuteBlock>,
        next_proposer: Recipient<GetNextProposer>,
    ) -> Self {
        Self { links: Rc::new(Links { prepare, execute, next_proposer }) }
    }
}

impl Actor for Runner {
    type Context = Context<Self>;
}

impl Handler<ExecuteRun> for Runner {
    type Result = ResponseFuture<Result<Reached, Error>>;

    fn handle(&mut self, run: ExecuteRun, _: &mut Context<Self>) -> Self::Result {
        Box::pin(execute_run(self.links.clone(), run))
    }
}

async fn execute_run(links: Rc<Links>, run: ExecuteRun) -> Result<Reached, Error> {
    let ExecuteRun { mut reached, entries, writer, patience, reply_timeout } = run;
    let began = Instant::now();
    // The announcement only saves time, so a full mailbox may drop it.
    let _ = links.prepare.try_send(PrepareBlocks(entries.iter().map(|entry| entry.block.clone()).collect()));
    for entry in entries {
        let block = entry.block.clone();
        if began.elapsed() >= RUN_TIME || !reached.allows(block.header()) {
            break;
        }
        let Verdict::Committed(tip) = writer.follow_block(entry)? else { break };
        let executed = patience.wait(links.execute.send(ExecuteBlock { block }), reply_timeout).await??;
        let named = links.next_proposer.send(GetNextProposer { after: tip.height });
        reached = Reached { executed, proposer: patience.wait(named, reply_timeout).await?? };
    }
    Ok(reached)
}
