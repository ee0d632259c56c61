//! Deterministic simulation of Baton: nodes run in one thread, on virtual time, from one seed.
//!
//! The actors, openraft and the storage logic are the real ones. Everything outside the process is replaced
//! by a strict fake: the disk, the guard file, the key service, the DA layer, the clock and the clients. A power
//! failure can strike just before any disk write, sync or DA submission. The failure loses unsynced data, and
//! can leave the guard file partly written.
//!
//! ```
//! use sim::{Node, Plan, sim_run};
//! use std::time::Duration;
//!
//! sim_run(7, || async {
//!     let mut node = Node::start(&Plan::default());
//!     node.submit("a=1").await.expect("accepted");
//!     node.reach(3).await;
//!     assert!(node.tip().height.0 >= 3);
//! });
//! ```
//!
//! Any actor can be replaced before the node starts:
//!
//! ```
//! use actix::{Actor, Context};
//! use sim::prelude::producer;
//! use sim::{Node, Plan, sim_run};
//!
//! struct Idle;
//! impl Actor for Idle {
//!     type Context = Context<Self>;
//! }
//!
//! sim_run(7, || async {
//!     let adjust: sim::Adjust = Box::new(|wiring| wiring.executor = Some(producer("idle", |_| Idle)));
//!     let node = Node::start(&Plan { adjust: Some(adjust), ..Plan::default() });
//!     node.submit("a=1").await.expect("accepted, although nobody makes blocks");
//!     tokio::time::sleep(std::time::Duration::from_secs(5)).await;
//!     assert_eq!(node.tip().height.0, 0);
//! });
//! ```

mod ahead;
mod alone;
mod app;
pub mod bare;
mod bucket;
pub mod campaign;
mod client;
mod cluster;
mod da;
mod deadline;
mod engine;
#[cfg(feature = "evm")]
pub mod evm;
mod following;
pub mod history;
mod key;
pub mod kind;
mod moments;
#[cfg(feature = "mutations")]
pub mod mutants;
mod neighbours;
mod net;
mod node;
mod p2p_net;
mod power;
pub mod prelude;
mod probe;
pub mod process;
mod rate;
mod run;
pub mod shrink;
mod skip;
mod stage;
pub mod story;
mod tap;
pub mod themes;
pub mod threads;
mod vote_store;
mod worked;
#[cfg(feature = "mutations")]
mod worlds;

pub use ahead::sign_ahead;
pub use alone::is_alone;
pub use app::{ChainApp, RuleFiles, Sender, SimApp, SimPools};
pub use bucket::{Bucket, Contents as BucketContents};
pub use client::{Ack, Oracle};
pub use cluster::log_position;
pub use cluster::{
    AdjustNode, Cluster, ClusterPlan, DaCall, DaCluster, DaState, HEARTBEAT, Hardship, Mishap, Readers,
    Reading, Sources, Way, address, cluster_run, member, name,
};
pub use da::{FakeDa, Ledger};
pub use engine::{CALLS, FakeEngine, RootFault, Script};
pub use following::{FollowPlan, FollowingNode, check_follows};
pub use key::{KeyFault, KeyPlan, KeyService, Keys, Rotation, SimKey};
pub use neighbours::Neighbours;
pub use net::{Net, SeenLives, Weather};
pub use node::settings::recommended as recommended_options;
pub use node::{Adjust, MAX_CLOCK_DRIFT, Machine, MakeEngine, Node, Plan, check_chain, check_chains};
pub use p2p_net::{P2pNet, Peering, Script as PeerScript};
pub use power::{Cut, Power, Touched};
pub use probe::{Probe, probe};
pub use rate::Rate;
pub use run::{SimClock, is_sampling, listed, listed_seeds, sample, seeds, sim_run};
pub use skip::skip;
pub use stage::{GRANT, Stage, root_of, tx};
pub use vote_store::{FakeVoteStore, RECORD_ADDRESS, RecordFault};
