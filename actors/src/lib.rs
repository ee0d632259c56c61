//! Baton's actors: a cluster of them sequences one chain, and never signs two blocks for one height.
//!
//! A *member* is a node of the cluster. The *engine* executes transactions, for example the EVM. P1 to P17 are the
//! promises in `docs/internals/promises.md`.
//!
//! # The six core actors
//!
//! | actor | job | runs on |
//! | --- | --- | --- |
//! | [`production::reaper`] | moves transactions from the engine's own pool, if it has one, to the queue | the leader |
//! | [`production::executor`] | builds blocks, and has them committed, executed and signed | the leader |
//! | [`consensus::raft`] | commits a block once a majority has stored it | every member |
//! | [`execution::syncer`] | has the engine execute and finalize committed blocks | every member |
//! | [`availability::da_submitter`] | posts blocks to the data availability (DA) layer | the leader |
//! | [`leadership::supervisor`] | starts and stops the actors that run on the leader, the *producers* | every member |
//!
//! A full or light node runs none of these. Its [`following::follower`] verifies, stores and executes the chain. On every
//! node, [`retention::keeper`] fetches missing blocks and prunes old ones.
//!
//! # A block
//!
//! 1. A server in `node/` sends a client's transaction (`PostTxs`) to the queue, [`production::sequencer`]. On an
//!    Ethereum chain it passes the mempool first (`node/evm/engine`). A follower passes it on to the leader.
//! 2. The executor reads the queue (`NextBatch`), and the engine selects a block from it (`BuildBlock`). The
//!    header holds the state root after the last block, so the executor waits until [`execution::root_verifier`] has
//!    that root from a majority of the engines (`ConfirmRoot`).
//! 3. Raft replicates the block (`ProposeBlock`). On each member, `storage/src/writer.rs` then stores it, and a
//!    callback in `raft/opening.rs` notifies the actors (`Applied`).
//! 4. The executor has the block executed (`ExecuteBlock`) and, at the same time, signed (`SignHeader`). Every
//!    member's syncer sends `ExecuteBlock` too; an engine executes a block only once. Each voter reports its root
//!    to the leader (`SendRootReport`).
//! 5. The DA submitter finds the block in the store, posts it (`SubmitBlobs`), and logs `Command::Included`.
//! 6. After that entry's `Applied`, the syncer reads the included height from the store, and sends `SetFinal`.
//!
//! # A failover
//!
//! 1. The followers notice closed connections (`raft/succession.rs`) or a silent leader (`raft/silence.rs`), or
//!    their election timeout passes.
//! 2. Raft elects a leader (`LeadershipChanged`), which applies the entries of earlier terms (`TermApplied`).
//! 3. The supervisor waits until the last block is executed (`ExecutionFollowed`); usually it already is.
//!    `supervisor/plan.rs` has all conditions.
//! 4. It creates the producers with a *grant*, which is valid for this term (`supervisor/producers.rs`).
//! 5. The executor waits for this node's own earlier proposal, if any (`Settle`). It checks the clock, and the
//!    signer's record of its last header (`CheckGuard`). Then it continues with step 2 of a block.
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
//! Actors communicate through the typed messages in `baton-messages`, and read the chain from the store through a
//! `Reader`. An actor's `Links` list the messages that it must be able to send; a core actor's `Setup` adds the rest.
//! To find a receiver, search for `Handler<ProposeBlock>`, or see the tables in `raft/delegating.rs` and
//! [`consensus::messenger`], which takes requests to other members. `node/wiring` connects senders and receivers.
//!
//! Skip every branch under `planted(…)`. It is a deliberate bug that only the simulation switches on, to test its checks.
//!
//! No actor imports another, and the groups form no import cycle; `tests/tests/layering.rs` checks both.

#![warn(unreachable_pub)]

pub mod availability;
pub mod consensus;
pub mod execution;
pub mod following;
pub mod leadership;
pub mod production;
pub mod retention;
pub mod signing;
pub mod support;

#[cfg(test)]
mod test_chain;
