//! Serves blocks to nodes outside the cluster, and finds them on such nodes.
//!
//! - [`p2p`]: gossip and requests between peers. It also runs on members, as does `archive_source`.
//! - [`peer_sync`], [`da_retriever`], `archive_source`: fetch blocks from peers, the DA layer and an archive.
//! - [`follower`]: verifies, stores and executes them.
//! - `candidates`, `standby`: buffer received headers and data until they can be stored.
//! - `inclusion`, `catch_up`: track which stored blocks are on DA, and how far the node is behind.
//! - [`header_verifier`]: verifies the signatures of headers, on its own thread.
//! - [`health_observer`]: tracks the health of a full or light node.
//!
//! **Receives** `PublishBlock` from the executor. **Sends** the blocks that it finds to the follower.
//!
//! **Promises.** Only executed blocks are published (P10). Two blocks for one height raise an alert (P13).

pub mod archive_source;
pub mod candidates;
pub mod catch_up;
pub mod da_retriever;
pub mod follower;
pub mod header_verifier;
pub mod health_observer;
pub mod inclusion;
pub mod p2p;
pub mod peer_sync;
pub(crate) mod standby;
