//! Keeps old blocks available after nodes have pruned them.
//!
//! - `archiver`: copies blocks and snapshots to an object store, and reads them back.
//! - `archive`: the format of that store.
//! - [`history`]: fetches and serves the engine's records of the blocks below a snapshot.
//!
//! These actors work in rounds, and block production never waits for them.
//!
//! **Promises.** A node reports a missing old block as an error (P12). An archive counts as complete only after it
//! was read back (P14).

#[doc(hidden)]
pub mod archive;
#[doc(hidden)]
pub mod archiver;
pub mod history;
