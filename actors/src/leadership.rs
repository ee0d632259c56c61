//! Decides whether this node produces blocks, and which member should lead.
//!
//! - [`supervisor`]: starts and stops the producers, and hands the lead over when another member would do better.
//! - [`child`]: the supervisor's handle to one producer.
//! - [`tip_verifier`]: confirms after a start that the stored chain is not outdated, and watches for forks.
//! - [`timekeeper`]: compares this node's clock with the other members and the DA layer (`da_clock`).
//!
//! **Receives** `LeadershipChanged` and `TermApplied` from Raft, `ExecutionFollowed` from the syncer, and health
//! reports on engine, disk, clock and DA. **Sends** `StopProducing` to the executor, and `Campaign` and
//! `TransferLeadership` to Raft.
//!
//! **Promises.** Only an eligible node produces (P6). Losing the lead never ends the process (P8). A node with an
//! outdated disk never replaces a final block (P13).

pub mod child;
mod da_clock;
pub mod supervisor;
pub mod timekeeper;
pub mod tip_verifier;
