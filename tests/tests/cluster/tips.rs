//! A node looks before it signs (P13).

use std::rc::Rc;
use std::time::Duration;

use baton_actors::following::p2p;
use baton_messages::chain::{DaHeaderEnvelope, Header, P2pSignedHeader, SignedHeader};
use baton_messages::da::{Blob, Namespace};
use baton_messages::p2p::PeerId;
use baton_messages::reads::{ReadError, Stage};
use baton_messages::types::{Height, Timestamp};
use baton_messages::wire::exchange::{HeaderRequest, HeaderResponse};
use baton_wiring::wiring::Wiring;
use sim::{Cluster, ClusterPlan, FakeVoteStore, Machine, P2pNet, Readers, cluster_run};

use super::highest_tip;

const SECOND: Duration = Duration::from_secs(1);

pub(super) fn start(count: usize, seed: u64, plan: ClusterPlan) -> Cluster {
    let mut cluster = Cluster::of(count, seed, plan);
    (0..count).for_each(|index| cluster.restart(index));
    cluster.reach_everywhere(20);
    cluster
}

pub(super) fn restart_all(cluster: &mut Cluster) {
    (0..cluster.len()).for_each(|index| cluster.kill(index));
    (0..cluster.len()).for_each(|index| cluster.restart(index));
}

fn make_blocks(cluster: &mut Cluster) {
    cluster.reach(highest_tip(cluster).0 + 20);
}

/// Asserts that a node makes no blocks because of `words`, and returns its code.
pub(super) fn assert_refuses(cluster: &mut Cluster, index: usize, words: &str) -> String {
    cluster.pass(5 * SECOND);
    let tip = cluster.reader(index).tip();
    cluster.pass(5 * SECOND);
    let view = cluster.ask(index, async |node| node.supervisor().await).expect("it runs");
    assert_eq!((view.grant, cluster.reader(index).tip()), (None, tip));
    let reason = view.eligibility.reasons.iter().find(|reason| reason.to_string().contains(words));
    let reason = reason.unwrap_or_else(|| panic!("{words}: {view:?}"));
    let code = reason.text.split_once("(code ").and_then(|(_, code)| code.split(')').next());
    code.expect("a lasting refusal has a code").to_owned()
}

pub(super) fn signed_by(machine: &Machine, height: u64) -> SignedHeader {
    let (signer, time) = (machine.signer(), machine.genesis.start_time);
    let (chain_id, proposer_address) = (machine.genesis.chain_id.clone(), signer.address.clone());
    let header = Header { chain_id, proposer_address, time, height: Height(height), ..Header::default() };
    SignedHeader { signature: machine.sign(&header.signature_payloads()[0]), header, signer }
}

/// Posts a header of the cluster's chain that `thief` has signed.
pub(super) fn forge(cluster: &Cluster, thief: &Machine, height: u64) {
    let (machine, signed) = (cluster.machine(0), signed_by(thief, height));
    let envelope = DaHeaderEnvelope { envelope_signature: thief.sign(&signed.encode()), signed };
    machine.ledger.append(vec![Blob { namespace: Namespace::of("headers"), data: envelope.encode().into() }]);
}

#[test]
fn a_restored_record_does_not_elect_the_machine_that_is_behind() {
    for is_restarted in [true, false] {
        cluster_run(1, move |seed| {
            let store = FakeVoteStore::default();
            let mut cluster =
                start(2, seed, ClusterPlan { vote_store: Some(store.clone()), ..ClusterPlan::default() });
            make_blocks(&mut cluster);
            let (leader, backup) = (cluster.wait_for_leader(), store.object().expect("the record exists"));
            if is_restarted {
                cluster.kill(1 - leader);
            } else {
                cluster.freeze(1 - leader, true);
            }
            cluster.pass(if is_restarted { 5 * SECOND } else { 35 * SECOND });
            cluster.kill(leader);
            cluster.pass(SECOND);
            store.put(&backup.value);
            if is_restarted {
                cluster.restart(1 - leader);
            } else {
                // Drop what the leader had sent to the frozen machine.
                cluster.break_line(0, 1);
                cluster.freeze(1 - leader, false);
            }
            assert_refuses(&mut cluster, 1 - leader, "DA has block");
            cluster.restart(leader);
            cluster.reach_everywhere(cluster.machine(0).ledger.tip().0 + 20);
        });
    }
}

#[test]
fn emptied_hosts_do_not_vouch_for_each_other() {
    for count in [3, 1] {
        cluster_run(2, move |seed| {
            let mut cluster = Cluster::of(count, seed, ClusterPlan::default());
            forge(&cluster, &cluster.machine(0), 1);
            (0..count).for_each(|index| cluster.restart(index));
            assert_refuses(&mut cluster, 0, "DA has block 1,");
            cluster.machine(0).ledger.set_away(true);
            assert_refuses(&mut cluster, 0, "DA has block 1,");
            assert_eq!(highest_tip(&cluster), Height(0));
        });
    }
}

#[test]
fn only_a_restart_of_all_members_needs_da() {
    cluster_run(3, |seed| {
        let mut cluster = start(3, seed, ClusterPlan::default());
        let machine = cluster.machine(0);
        machine.ledger.set_away(true);
        for index in 0..3 {
            cluster.kill(index);
            cluster.restart(index);
            cluster.pass(SECOND);
            cluster.reach_everywhere(highest_tip(&cluster).0 + 3);
        }
        restart_all(&mut cluster);
        assert_refuses(&mut cluster, 0, "the DA layer is not available");
        machine.ledger.make_block_at(Timestamp(1));
        machine.ledger.heal();
        assert_refuses(&mut cluster, 0, "the DA node's newest block is of");
        machine.ledger.make_block_at(Timestamp(0));
        make_blocks(&mut cluster);
    });
}

#[test]
fn a_thief_raises_the_alert_but_stops_no_rolling_restart() {
    cluster_run(5, |seed| {
        let mut cluster = start(3, seed, ClusterPlan::default());
        let (machine, leader) = (cluster.machine(0), cluster.wait_for_leader());
        forge(&cluster, &machine, 30);
        cluster.until("evidence", |cluster| cluster.reader(leader).evidence().len() == 1);
        assert_eq!(cluster.reader(leader).evidence()[0].height, Height(30));
        for index in 0..3 {
            cluster.kill(index);
            [3, 1_000].into_iter().for_each(|height| forge(&cluster, &machine, height));
            cluster.restart(index);
            cluster.pass(SECOND);
            cluster.reach_everywhere(highest_tip(&cluster).0 + 3);
        }
    });
}

#[test]
fn a_stranger_delays_no_start_and_an_operator_overrules_a_thief_once() {
    cluster_run(6, |seed| {
        let mut cluster = start(1, seed, ClusterPlan::default());
        let machine = cluster.machine(0);
        [3, 1_000].into_iter().for_each(|height| forge(&cluster, &Machine::new(99), height));
        restart_all(&mut cluster);
        cluster.reach(40);
        for goal in [60, 80] {
            forge(&cluster, &machine, 1_000);
            restart_all(&mut cluster);
            machine.confirm_tips(true, &assert_refuses(&mut cluster, 0, "DA has block 1000"));
            restart_all(&mut cluster);
            cluster.reach(goal);
        }
    });
}

#[test]
fn an_old_disk_serves_no_client_and_a_code_for_an_outage_overrules_no_evidence() {
    cluster_run(7, |seed| {
        let readers = Some(Readers::every(SECOND));
        let mut cluster = start(1, seed, ClusterPlan { readers, ..ClusterPlan::default() });
        let machine = cluster.machine(0);
        machine.ledger.set_away(true);
        restart_all(&mut cluster);
        machine.confirm_tips(true, &assert_refuses(&mut cluster, 0, "not available"));
        forge(&cluster, &machine, 1_000);
        machine.ledger.heal();
        restart_all(&mut cluster);
        let is_accepted = cluster.ask(0, async |node| node.submit("early=1").await.is_ok());
        assert_ne!(is_accepted, Some(true), "before the verdict");
        assert_refuses(&mut cluster, 0, "has another code");
        let served = cluster.ask(0, async |node| {
            (node.submit("a=1").await.is_ok(), node.ports().reads.wait(Stage::Executed).await)
        });
        assert_eq!(served, Some((false, Err(ReadError::TipNotConfirmed))));
    });
}

#[test]
fn a_peer_counts_even_if_its_newest_header_has_a_later_key() {
    cluster_run(8, |seed| {
        let (net, first, newest) =
            (P2pNet::new(seed), signed_by(&Machine::new(seed), 1), signed_by(&Machine::new(99), 5));
        net.script("full", move |_, request| {
            let signed = if matches!(request, HeaderRequest::Head) { newest.clone() } else { first.clone() };
            let body = P2pSignedHeader { signed, da_height_hint: 0 }.encode().into();
            Some((Duration::ZERO, Ok(vec![HeaderResponse::item(body)])))
        });
        let adjust = move |_: usize, wiring: &mut Wiring| {
            wiring.parts.p2p = Some(net.join("n0"));
            net.connect("full", "n0");
            let config = p2p::Config::new(PeerId::from("n0"), wiring.settings.da_submitter.signer.clone());
            let seeds = vec![(PeerId::from("full"), "/memory/full".to_owned())];
            wiring.settings.p2p = Some(p2p::Config { seeds, ..config });
        };
        let mut cluster =
            Cluster::of(1, seed, ClusterPlan { adjust: Some(Rc::new(adjust)), ..ClusterPlan::default() });
        cluster.restart(0);
        assert_refuses(&mut cluster, 0, "a peer has block 1,");
    });
}
