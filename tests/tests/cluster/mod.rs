//! Tests of whole clusters in virtual time.

mod archive;
mod archive_evidence;
mod archive_storage;
mod basics;
mod building_ahead;
mod celestia;
mod censorship;
mod chaos;
mod clocks;
mod corner_cases;
mod da;
mod da_budget;
mod da_calls;
mod da_hiccups;
mod da_move;
mod da_network;
mod da_nodes;
mod da_timeouts;
mod damage;
mod distance;
mod failover;
mod firewall;
mod floods;
mod floor;
mod forced;
mod forced_switch;
mod founding;
mod gossip;
mod handoff;
mod hints;
mod history;
mod holds;
mod keys;
mod links;
mod log;
mod lowered_limits;
mod membership;
mod openraft;
mod pause;
mod policy;
mod pruned_da;
mod quiet;
mod reads;
mod record;
mod recovery;
mod regressions;
mod releases;
mod removal;
mod restore;
mod resume;
mod roots;
mod roster;
mod rounds;
mod rule_heights;
mod rules;
mod settings;
mod shared_queue;
mod sick;
mod silence;
mod snapshots;
mod stale_majority;
mod status;
mod succession;
mod timing;
mod tips;
mod trailing;
mod transactions;
mod transfers;
mod upstream_bugs;
mod wire;

use baton_messages::command::PREVIOUS_VERSION;
use baton_messages::types::Height;
use sim::{Cluster, ClusterPlan};

/// Starts three members, and waits until each has five blocks.
fn running_cluster(seed: u64) -> Cluster {
    let mut cluster = Cluster::start(3, seed);
    cluster.reach_everywhere(5);
    cluster
}

/// Returns a plan whose members all write the formats of the previous release.
fn unfinalized(plan: ClusterPlan) -> ClusterPlan {
    ClusterPlan { command_versions: (0..8).map(|index| (index, PREVIOUS_VERSION)).collect(), ..plan }
}

/// Returns the highest tip of any member.
fn highest_tip(cluster: &Cluster) -> Height {
    cluster.heights().into_iter().max().expect("a cluster has members")
}
