//! Replicates the log, and elects the leader.
//!
//! - [`raft`]: the actor that owns openraft, its store and its connections.
//! - [`messenger`]: the actor that takes other actors' requests to the other members.
//! - [`members`]: the protocol between members. It has no actor.
//!
//! **Receives** `ProposeBlock`, `ProposeQueue` and `Record` from the leader's actors, and `Campaign` and
//! `TransferLeadership` from the supervisor. **Sends** `Applied` for committed entries, and `LeadershipChanged` and
//! `TermApplied` after an election.
//!
//! **Promises.** At most one block is committed per height (P1). The log and the chain share one store (P4).

pub mod members;
pub mod messenger;
pub mod raft;
