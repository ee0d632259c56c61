//! Executes committed blocks, on every node that has an engine.
//!
//! - [`syncer`]: has a member's engine execute and finalize the applied blocks.
//! - [`driver`]: the steps that keep an engine on the stored chain. The syncer and the follower each have one.
//! - [`engine`]: calls the execution engine, one call at a time, on its own thread.
//! - `slow_block_monitor`: distinguishes a slow block from an engine that hangs.
//! - [`root_verifier`]: has the members' engines agree on each state root before it enters a header.
//! - [`root_recorder`]: keeps the evidence of a disputed root.
//! - [`barrier`]: delays a read until this node has caught up with the cluster.
//!
//! **Receives** `Applied` and `TermApplied` from Raft, and `BuildBlock` and `ExecuteBlock` from the executor.
//! **Sends** `BlockExecuted` to the sequencer and the supervisor, and `ExecutionFollowed` to the supervisor.
//!
//! **Promises.** No result of an uncommitted block is stored, and a different state root is detected before the node
//! signs or leads (P5). No single engine decides the state (P17). No stale state is presented as current (P12).

pub mod barrier;
pub mod driver;
pub mod engine;
pub mod root_recorder;
pub mod root_verifier;
pub mod slow_block_monitor;
pub mod syncer;
