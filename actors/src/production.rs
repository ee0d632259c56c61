//! Turns transactions into proposed blocks.
//!
//! - [`reaper`]: moves transactions from an engine's own pool to the queue.
//! - [`relay`]: takes clients' transactions to the leader.
//! - [`sequencer`]: the durable queue of accepted transactions.
//! - [`inbox`]: reads forced transactions from the DA layer. `forced_switch` has the rules for switching that on.
//! - `da_meter`: derives the byte budget of a block from the DA layer's rate.
//! - [`executor`]: builds each block, proposes it, and has it executed and signed.
//!
//! **Receives** `PostTxs` from the servers, and `Applied` from Raft. The supervisor starts reaper and executor.
//! **Sends** `BuildBlock` and `ExecuteBlock` to the engine, `ProposeBlock` to Raft, and `SignHeader` to the signer.
//!
//! **Promises.** An accepted transaction stays queued until a committed block holds it, or its removal is
//! recorded (P3). No client can stop the others (P11).

pub mod da_meter;
pub mod executor;
mod forced_switch;
pub mod inbox;
pub mod reaper;
pub mod relay;
pub mod sequencer;
