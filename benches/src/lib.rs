//! Shared code of the benchmarks: a node of real actors that runs in real time, and generators for its input.
//!
//! The node is wired as in `baton start`, with three differences: the DA layer is a stub, there is no RPC
//! server, and the block time is zero.

mod da;
pub mod feed;
pub mod node;
pub mod place;
mod timings;

pub use da::Accepting;
pub use timings::Timings;
