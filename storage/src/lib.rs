//! Persistent storage of a node.
//!
//! The Raft log and vote, the blocks, the chain state, the queue and the DA progress share one RocksDB and
//! one write-ahead log (WAL). An in-memory backend simulates crashes for tests.
//!
//! `Store` opens the database and hands out all other handles. Only the [`Writer`] adds blocks to the
//! chain. Each function that writes documents whether its changes are durable on return.

#![warn(unreachable_pub)]

mod accepted;
mod amendments;
pub mod backend;
mod base;
mod budget;
mod chain;
mod checkpoint;
mod da_move;
mod da_network;
mod da_notes;
mod da_searched;
mod facts;
mod filler;
mod floor;
pub mod follow;
pub mod head;
mod headers;
mod jobs;
mod log;
mod log_store;
pub mod memory;
pub(crate) mod migrate;
mod namespaces;
mod queue;
pub mod raft_types;
mod reader;
mod record_counter;
mod records;
mod recover;
mod rehearsal;
mod replicated;
mod restore;
pub mod rocks;
mod roster;
mod rotations;
pub mod runtime;
mod shared_queue;
mod signers;
pub mod snapshots;
pub mod staging;
pub mod state;
mod state_machine;
mod stats;
mod store;
mod takeover;
pub mod verdict;
mod writer;
mod wrong_roots;

pub use accepted::Accepted;
pub use backend::{Backend, Batch, Direction, Family, StoreError, View};
pub use base::Base;
pub use budget::Budget;
pub use checkpoint::RestorePoint;
pub use da_notes::{LaneNotes, Submitting};
pub use filler::Filler;
pub use follow::{Evidence, FollowError, FollowRecord, LeftOut, MAX_EVIDENCE};
pub use head::{Head, HeadError};
pub use jobs::Completion;
pub use log_store::LogStore;
pub use namespaces::Namespaces;
pub use queue::QueueStore;
pub use raft_types::TypeConfig;
pub use reader::Reader;
pub use records::{LogIdRecord, MembersRecord, VoteRecord};
pub use recover::{RecoverError, SurvivorState};
pub use rehearsal::{ForkedStore, Savepoint};
pub use replicated::Replicated;
pub use shared_queue::{FIRST_SHARED, MAX_SHARED_BYTES, SharedChange, SharedTx};
pub use signers::MAX_SIGNERS;
pub use snapshots::Snapshots;
pub use staging::Staging;
pub use state::{KeyRange, Record, StateExport};
pub use state_machine::{Snapshot, StateMachine};
pub use stats::{Stats, Usage};
pub use store::{ClusterError, Identity, OpenError, OpenOptions, Store};
pub use takeover::{Continuation, TakeOverError};
pub use writer::{AppliedEvent, Backfill, BackfillError, Notify, Writer};
