//! Posts blocks to the data availability (DA) layer, and reads them back.
//!
//! - [`da_submitter`]: posts signed and executed blocks, and records its progress in the log.
//! - [`da`]: the actor that owns the connection to the DA layer, and the Celestia client.
//! - `da_reader`, `da_tail`: read a range of DA blocks, or report the part that the DA node has pruned.
//! - `da_network`: keeps a node on the DA network that holds its chain.
//! - [`da_pace`], [`da_backlog`], [`da_cost`]: measure the DA block time, the unposted blocks and the fees.
//!
//! **Receives** `GetBlobs` from every reader of DA. The supervisor starts the submitter, and a timer drives it.
//! **Sends** `Record` to Raft, and `DaStateChanged` to the supervisor.
//!
//! **Promises.** Posting and finality survive a failover (P7). Only executed blocks are posted (P10).

pub mod da;
pub mod da_backlog;
pub mod da_cost;
pub mod da_network;
pub mod da_pace;
pub mod da_reader;
pub mod da_submitter;
pub mod da_tail;
