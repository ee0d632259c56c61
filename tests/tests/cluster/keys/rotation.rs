//! Tests the members during a rotation. The simulation's checks verify the key of each block and blob.

use baton_actors::consensus::raft::Bootstrap;
use baton_messages::cluster::MemberChange;
use baton_messages::types::Height;
use baton_storage::memory::Keep;
use sim::{Cluster, KeyFault, KeyPlan, P2pNet, Sources, address, cluster_run, name};

use super::{external, fill_to, gossiping, include, published, start, term, view};
use crate::cluster::handoff::longest_gap;
use crate::cluster::highest_tip;

/// The first height of the new key.
const ROTATION: u64 = 10;

/// Checks that a new full node gets the whole chain from `member` alone.
fn assert_serves_all_headers(cluster: &mut Cluster, net: &P2pNet, member: usize) {
    for other in (0..cluster.len()).filter(|other| *other != member) {
        net.set_away(&name(other), true);
    }
    let goal = highest_tip(cluster).previous().previous();
    assert!(goal.0 >= ROTATION);
    cluster.add_full(Sources { peers: true, da: false }, false);
    cluster.start_full();
    cluster.until("the full node", |cluster| cluster.full_is_level(goal));
    assert_eq!(net.bans(), []);
}

#[test]
fn rotations_miss_no_slot() {
    for (external_ms, repeats_proposer) in [(None, false), (Some(20), true)] {
        cluster_run(11, move |seed| {
            let keys = KeyPlan { external_ms, repeats_proposer, ..external(&[(6, 1), (7, 2), (10, 0)]) };
            let (mut cluster, net) = start(seed, keys);
            let before = term(&cluster);
            fill_to(&mut cluster, 12);
            include(&mut cluster, 12);
            assert!(published(&cluster, &net).is_superset(&(4..=12).collect()));
            assert!(longest_gap(&cluster, 3) <= 1.2);
            assert_eq!(term(&cluster), before);
            let proposer =
                |height| cluster.reader(0).header(Height(height)).unwrap().unwrap().proposer_address.clone();
            let changes: Vec<u64> =
                (2..=12).filter(|height| proposer(*height) != proposer(height - 1)).collect();
            assert_eq!((changes, proposer(10)), (vec![6, 7, 10], proposer(1)));
            cluster.come_to_rest();
        });
    }
}

#[test]
fn a_killed_leaders_backlog_keeps_the_old_key() {
    for killed_at in ROTATION - 2..=ROTATION + 1 {
        cluster_run(killed_at, move |seed| {
            let (mut cluster, net) = start(seed, external(&[(ROTATION, 1)]));
            let (leader, machine) = (cluster.wait_for_leader(), cluster.machine(0));
            cluster.cut_da(leader, true);
            fill_to(&mut cluster, ROTATION - 3);
            cluster.machine(leader).key_service.set_fault(Some(KeyFault::LosesReplies));
            fill_to(&mut cluster, killed_at);
            assert_eq!(cluster.reader(leader).signature(Height(ROTATION - 2)), Ok(None));
            assert!(machine.ledger.tip().0 <= 3);
            cluster.crash(leader, if killed_at % 2 == 0 { Keep::All } else { Keep::None });
            include(&mut cluster, ROTATION + 2);
            assert!(published(&cluster, &net).is_superset(&(4..=ROTATION + 2).collect()));
            assert_eq!(machine.ledger.data()[&Height(ROTATION - 2)].signer, machine.signer());
            cluster.come_to_rest();
        });
    }
}

#[test]
fn a_leader_without_the_new_key_hands_over_and_serves_headers() {
    cluster_run(13, |seed| {
        let (plan, net) = gossiping(seed, external(&[(ROTATION, 1)]));
        let mut cluster = Cluster::of(3, seed, plan);
        cluster.machine(0).key_service.hold_only(&[0]);
        (0..3).for_each(|index| cluster.restart(index));
        cluster.reach_everywhere(2);
        cluster.elect(0);
        assert!(highest_tip(&cluster).0 < ROTATION - 1);
        let before = term(&cluster);
        include(&mut cluster, ROTATION + 10);
        assert_ne!(cluster.leader(), Some(0));
        assert_eq!(term(&cluster), before + 1);
        let reasons = view(&mut cluster, 0).eligibility.reasons;
        assert!(reasons.iter().any(|reason| reason.to_string().contains("key")), "{reasons:?}");
        assert_serves_all_headers(&mut cluster, &net, 0);
        cluster.come_to_rest();
    });
}

#[test]
fn a_new_member_without_the_old_key_serves_old_headers() {
    cluster_run(14, |seed| {
        let (mut cluster, net) = start(seed, external(&[(ROTATION, 1)]));
        fill_to(&mut cluster, ROTATION + 10);
        let joined = cluster.add_machine(Bootstrap::Join((0..3).map(address).collect()));
        cluster.machine(joined).key_service.hold_only(&[1]);
        cluster.restart(joined);
        cluster.reach_everywhere(ROTATION + 20);
        assert_serves_all_headers(&mut cluster, &net, joined);

        cluster.change_at_leader(&MemberChange::Replace { old: name(follower(&cluster)), new: name(joined) });
        cluster.elect(joined);
        let height = highest_tip(&cluster).0 + 5;
        include(&mut cluster, height);
        assert_eq!(cluster.leader(), Some(joined), "the new key is enough to lead");
        cluster.check();
    });
}

fn follower(cluster: &Cluster) -> usize {
    cluster.up().find(|index| Some(*index) != cluster.leader()).expect("a follower runs")
}
