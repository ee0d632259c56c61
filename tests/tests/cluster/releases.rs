//! Tests that nodes older than 0.6.0 are refused by name, and that the other members continue.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use baton_actors::consensus::members::denial::Denial;
use baton_actors::consensus::members::wire::{self, Answer, Identity, Request};
use baton_actors::consensus::raft::Bootstrap;
use baton_messages::cluster::{ChangeError, MemberChange, VERSION_KEY};
use baton_messages::reason::describe;
use baton_wiring::wiring::Wiring;
use sim::{Cluster, ClusterPlan, address, cluster_run, member, name};

use super::{highest_tip, running_cluster};

/// The release that each member reports from its next start on.
type Releases = Rc<Cell<[&'static str; 3]>>;

/// Starts three members of 0.6.0, with `n0` as the leader.
fn start(seed: u64) -> (Cluster, Releases) {
    let releases = Releases::new(Cell::new(["0.6.0"; 3]));
    let installed = releases.clone();
    let adjust = move |index: usize, wiring: &mut Wiring| {
        wiring.settings.raft.settings.insert(VERSION_KEY.to_owned(), installed.get()[index].to_owned());
    };
    let plan = ClusterPlan { adjust: Some(Rc::new(adjust)), ..ClusterPlan::default() };
    let mut cluster = Cluster::start_with(3, seed, plan);
    cluster.elect(0);
    cluster.reach_everywhere(5);
    (cluster, releases)
}

/// Returns the reasons that a member's status shows for that member.
fn own_reasons(cluster: &mut Cluster, index: usize) -> String {
    let own = cluster.view(index).members.into_iter().find(|line| line.member.name == name(index));
    describe(&own.and_then(|line| line.condition).expect("it reports").reasons)
}

#[test]
fn an_older_member_is_refused_until_it_is_upgraded() {
    cluster_run(1, |seed| {
        let (mut cluster, releases) = start(seed);
        releases.set(["0.6.0", "0.6.0", "0.5.0"]);
        cluster.kill(2);
        cluster.restart(2);
        cluster.pass(Duration::from_secs(10));
        for index in [0, 1] {
            let reasons = own_reasons(&mut cluster, index);
            assert!(reasons.contains("n2 runs 0.5.0: upgrade to 0.6.0 first"), "n{index}: {reasons}");
        }
        let left_at = cluster.reader(2).tip().height;
        cluster.reach(highest_tip(&cluster).0 + 20);
        assert_eq!(cluster.reader(2).tip().height, left_at, "it gets no entries");
        assert_eq!(cluster.leader(), Some(0));

        releases.set(["0.6.0"; 3]);
        cluster.kill(2);
        cluster.restart(2);
        cluster.reach_everywhere(highest_tip(&cluster).0 + 20);
        assert!(!own_reasons(&mut cluster, 0).contains("upgrade"));
        cluster.come_to_rest();
    });
}

#[test]
fn an_older_member_makes_no_quorum() {
    cluster_run(2, |seed| {
        let (mut cluster, releases) = start(seed);
        releases.set(["0.6.0", "0.6.0", "0.5.0"]);
        cluster.kill(2);
        cluster.restart(2);
        cluster.pass(Duration::from_secs(3));
        cluster.kill(1);
        cluster.pass(Duration::from_secs(1));
        let tip = highest_tip(&cluster);
        cluster.pass(Duration::from_secs(5));
        assert_eq!(highest_tip(&cluster), tip);
        cluster.restart(1);
        cluster.reach(tip.0 + 5);
    });
}

#[test]
fn an_older_node_is_not_added() {
    cluster_run(3, |seed| {
        let mut cluster = running_cluster(seed);
        let leader = cluster.wait_for_leader();
        let old = cluster.add_machine(Bootstrap::Join(vec![]));
        let (machine, net) = (cluster.machine(old), cluster.net().clone());
        let _endpoint = cluster.ask(leader, move |_| async move {
            let identity = Identity { member: member(old, &machine), ..Identity::default() };
            let chain = (machine.genesis.chain_id.as_str(), machine.genesis.hash());
            let endpoint = net.attach(&identity.member, chain, 1, machine.lives.clone());
            endpoint.serve(Some(Arc::new(move |_, _, request| {
                let reply = match wire::request(&request) {
                    Ok(Request::Identify) => Ok(wire::encode(&Answer::Identity(identity.clone()))),
                    Ok(_) | Err(_) => Err(Denial::Malformed.to_string()),
                };
                Box::pin(std::future::ready(reply))
            })));
            endpoint
        });
        let add = MemberChange::Add { name: name(old), address: address(old) };
        let refusal = "n3 runs an older release: upgrade to 0.6.0 first".to_owned();
        assert_eq!(cluster.change(leader, add, false), Err(ChangeError::Refused(refusal)));
        assert_eq!(cluster.view(leader).members.len(), 3);
    });
}
