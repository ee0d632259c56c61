//! The vote record: a voter whose whole state is one object in an external store (ADR 35).
//!
//! openraft -> `voter` -> `link` -> `worker` -> store. The record has no process. The member that needs a vote or
//! an acknowledgement applies Raft's rules to the record itself:
//!
//! 1. Read, decide, write with compare-and-set, and read again after a conflict. One request at a time (`worker`).
//! 2. A vote needs a log that is at least as new as the record's last entry (`rules`).
//! 3. A leader records only an entry of its own term that it has synced (`rules`, `voter`).
//! 4. The record is asked last: only while the machines alone do not commit (`duty`).
//! 5. A leader that depends on the record renews it, which keeps other members from starting an election (`rules`).
//! 6. A record that is missing, replaced or restored does not vote (`rules`).

pub(crate) mod duty;
pub mod fence;
pub(crate) mod link;
pub(crate) mod rules;
#[cfg(test)]
mod search;
pub(crate) mod voter;
pub(crate) mod worker;
