//! Baton's actors, and their adapters for the engine, the DA layer and the signing key.
//!
//! Each actor has its own module, and no actor imports another. Actors communicate only through the typed
//! messages in `baton-messages`, using `actix::Recipient`s that the node's wiring provides. Code that
//! several actors need is in a module without an actor, such as `rules`. `tests/tests/layering.rs` checks this.

#[doc(hidden)]
pub mod archive;
#[doc(hidden)]
pub mod archive_source;
#[doc(hidden)]
pub mod archiver;
pub mod barrier;
mod blocking;
pub mod checker;
pub mod child;
pub mod da;
pub mod da_backlog;
mod da_clock;
pub mod da_cost;
#[doc(hidden)]
pub mod da_meter;
#[doc(hidden)]
pub mod da_network;
pub mod da_pace;
#[doc(hidden)]
pub mod da_reader;
pub mod da_retriever;
pub mod da_submitter;
#[doc(hidden)]
pub mod da_tail;
pub mod engine;
pub mod executor;
mod forced_switch;
pub mod history;
mod history_pieces;
pub mod inbox;
pub mod journal;
pub mod key_tracker;
pub mod log_throttle;
pub mod lookout;
pub mod members;
#[doc(hidden)]
pub mod monitor;
pub mod notary;
pub mod observer;
pub mod p2p;
#[doc(hidden)]
pub mod patience;
pub mod peer_sync;
pub mod raft;
pub mod reaper;
pub mod record_file;
pub mod relay;
pub mod rules;
pub mod sequencer;
pub mod signer;
pub mod snapshot_plan;
pub mod supervisor;
pub mod syncer;
pub mod tally;
#[cfg(test)]
mod test_chain;
pub mod timekeeper;
mod timer;

use baton_ports::serde_formats;
pub use baton_ports::{key, metrics, vote_store, world};
