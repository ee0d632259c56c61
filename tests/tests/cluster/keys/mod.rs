//! Tests external signers and key rotation.

mod following;
mod precompile;
mod rotation;
mod signers;

use std::collections::BTreeSet;
use std::time::Duration;

use baton_messages::chain::P2pSignedHeader;
use baton_messages::supervisor::SupervisorView;
use baton_messages::types::Height;
use baton_messages::wire::p2p::Service;
use sim::{Cluster, ClusterPlan, KeyFault, KeyPlan, P2pNet, Rotation};

use super::highest_tip;

const BLOCK_TIME: Duration = Duration::from_millis(100);

/// Returns external keys with these rotations, each a first height and a key's number.
fn external(rotations: &[(u64, usize)]) -> KeyPlan {
    let rotations = rotations.iter().map(|&(from, key)| Rotation { from, key }).collect();
    KeyPlan { external_ms: Some(5), rotations, ..KeyPlan::default() }
}

/// Returns the plan of a cluster that gossips, and its network.
fn gossiping(seed: u64, keys: KeyPlan) -> (ClusterPlan, P2pNet) {
    let net = P2pNet::new(seed);
    (ClusterPlan { keys, p2p: Some(net.clone()), ..ClusterPlan::default() }, net)
}

/// Starts three members that gossip, and waits until each has three blocks.
fn start(seed: u64, keys: KeyPlan) -> (Cluster, P2pNet) {
    let (plan, net) = gossiping(seed, keys);
    let mut cluster = Cluster::start_with(3, seed, plan);
    cluster.reach_everywhere(3);
    (cluster, net)
}

fn set_fault_everywhere(cluster: &Cluster, fault: Option<KeyFault>) {
    (0..cluster.len()).for_each(|index| cluster.machine(index).key_service.set_fault(fault));
}

/// Verifies the headers that were gossiped since the last call, and returns their heights.
fn published(cluster: &Cluster, net: &P2pNet) -> BTreeSet<u64> {
    let mut heights = BTreeSet::new();
    for (.., bytes) in net.published().into_iter().filter(|(_, service, _)| *service == Service::Headers) {
        let signed = P2pSignedHeader::decode(&bytes).expect("a header").signed;
        cluster.machine(0).keys.check_header(&signed, "in gossip");
        heights.insert(signed.header.height.0);
    }
    heights
}

/// Produces blocks up to `height`, and posts a transaction before each, so that they have data blobs.
fn fill_to(cluster: &mut Cluster, height: u64) {
    for next in highest_tip(cluster).0 + 1..=height {
        let leader = cluster.wait_for_leader();
        cluster.submit(leader, &format!("k{next}=v"));
        cluster.reach(next);
    }
}

/// Waits until DA has the blocks up to `height`. The fake DA layer verifies the signer of each blob.
fn include(cluster: &mut Cluster, height: u64) {
    cluster.until("inclusion on DA", |cluster| {
        cluster.leader().is_some_and(|leader| cluster.reader(leader).da_progress().included >= Height(height))
    });
}

fn view(cluster: &mut Cluster, index: usize) -> SupervisorView {
    cluster.ask(index, |node| async move { node.supervisor().await }).expect("the node runs")
}

fn term(cluster: &Cluster) -> u64 {
    cluster
        .up()
        .filter_map(|index| cluster.node(index).vote())
        .map(|vote| vote.leader_id.term)
        .max()
        .expect("a member has voted")
}
