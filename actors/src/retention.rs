//! Keeps old blocks available after nodes have pruned them.
//!
//! - [`keeper`]: fetches the old blocks that a node lacks, and prunes those that nothing holds. [`keeping`] has its types.
//! - `old_blocks`: verifies the old blocks that `keeper` and `history` fetch.
//! - `import`: the steps that replace the engine's state by a snapshot.
//! - `archiver`: copies blocks and snapshots to an object store, and reads them back.
//! - `archive`: the format of that store.
//! - [`history`]: fetches and serves the engine's records of the blocks below a snapshot.
//!
//! These actors work in rounds, and block production never waits for them.
//!
//! **Promises.** A node reports a missing old block as an error (P12). An archive counts as complete only after it
//! was read back (P14). Pruning never removes the last way back (P15).

pub mod archive;
pub mod archiver;
pub mod history;
pub(crate) mod import;
pub mod keeper;
pub mod keeping;
mod old_blocks;
