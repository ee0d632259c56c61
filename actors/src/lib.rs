//! Baton's actors: a cluster of them sequences one chain, and never signs two blocks for one height.
//!
//! # The six core actors
//!
//! | actor | job | runs on |
//! | --- | --- | --- |
//! | [`production::reaper`] | moves transactions from the engine's pool to the queue | the leader |
//! | [`production::executor`] | builds blocks from the queue, and proposes them | the leader |
//! | [`consensus::raft`] | commits a block once a majority has stored it | every member |
//! | [`execution::syncer`] | has the engine execute committed blocks | every node |
//! | [`availability::da_submitter`] | posts blocks to the data availability (DA) layer | the leader |
//! | [`leadership::supervisor`] | starts and stops the leader's three actors, the *producers* | every member |
//!
//! # A block
//!
//! 1. The reaper or a client adds transactions to the queue, which is [`production::sequencer`].
//! 2. The executor reads them (`NextBatch`), and the engine selects a block from them (`BuildBlock`).
//! 3. Raft replicates the block (`ProposeBlock`). Each member stores it, and notifies its actors (`Applied`).
//! 4. The executor has it executed (`ExecuteBlock`) and signed (`SignHeader`). On a follower, the syncer sends
//!    `ExecuteBlock`.
//! 5. The DA submitter posts it (`SubmitBlobs`) and logs that (`Record`). The syncer finalizes it (`SetFinal`).
//!
//! # A failover
//!
//! 1. Raft elects a leader (`LeadershipChanged`), which applies the entries of earlier terms (`TermApplied`).
//! 2. The syncer reports that the engine has executed the last block (`ExecutionFollowed`).
//! 3. The supervisor starts the producers with a *grant*, which is valid for this term (`StartProducing`).
//! 4. The executor waits for earlier proposals (`Settle`), checks the guard (`CheckGuard`), and continues the chain.
//!
//! # The groups
//!
//! | group | job |
//! | --- | --- |
//! | [`consensus`] | replicates the log, and elects the leader |
//! | [`leadership`] | decides whether this node produces |
//! | [`production`] | turns transactions into proposed blocks |
//! | [`execution`] | executes committed blocks |
//! | [`signing`] | signs them |
//! | [`availability`] | posts them to the DA layer |
//! | [`following`] | brings them to nodes outside the cluster |
//! | [`retention`] | keeps old blocks available |
//! | [`support`] | code that several groups share |
//!
//! # How to follow a message
//!
//! Actors communicate only through the typed messages in `baton-messages`. An actor's `Links` list the messages that
//! it sends, and a search for `Handler<ProposeBlock>` finds a message's receiver. `node/wiring` connects the two.
//! No actor imports another, and the groups form no import cycle; `tests/tests/layering.rs` checks both.

pub mod availability;
pub mod consensus;
pub mod execution;
pub mod following;
pub mod leadership;
pub mod production;
pub mod retention;
pub mod signing;
pub mod support;

mod released_paths;
#[cfg(test)]
mod test_chain;

use baton_ports::serde_formats;
pub use baton_ports::{key, metrics, vote_store, world};
#[doc(hidden)]
pub use released_paths::*;
