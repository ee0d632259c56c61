//! A full node receives two headers of the first key for one height, and then skips that height with a snapshot.

use std::sync::atomic::Ordering;

use sim::P2pNet;

use super::*;

const SNAPSHOT: u64 = 20;

/// The first key is retired from 6 to 11.
const THERE_AND_BACK: [(u64, usize); 2] = [(6, 1), (12, 0)];

/// Returns a node that has just skipped conflicts at these heights and lost its peer, and the network.
async fn after_skipping(chain: &Chain, heights: &[u64]) -> (FollowingNode, P2pNet) {
    chain.post_headers(1..=LAST);
    chain.post_data(1..=LAST);
    let net = P2pNet::new(1);
    let plan = |name| FollowPlan {
        snapshots_every: Some(SNAPSHOT),
        network: Some((net.clone(), name)),
        ..chain.plan()
    };
    let peer = FollowingNode::start(&FollowPlan { machine: chain.machine.another(2), ..plan("peer") })
        .await
        .expect("on");
    peer.until("a snapshot", |peer| peer.metrics.engine.snapshot.get() > 0).await;
    let plan = plan("node");
    plan.da_cut.store(true, Ordering::Relaxed);
    let node = FollowingNode::start(&plan).await.expect("on");
    for height in heights {
        for (variant, status) in [(0, PieceStatus::New), (1, PieceStatus::Fork)] {
            assert_eq!(
                offer_header(&node, sign(chain.key(1), &chain.sibling(*height, variant))).await,
                status
            );
        }
    }
    net.connect("node", "peer");
    node.until("a snapshot", |node| node.metrics.driver.snapshot.taken.get() > 0).await;
    net.set_away("peer", true);
    plan.da_cut.store(false, Ordering::Relaxed);
    (node, net)
}

async fn reconnect(net: &P2pNet) {
    net.set_away("peer", false);
    net.connect("node", "peer");
    pass(5_000).await;
}

#[test]
fn a_retired_keys_conflict_below_a_snapshot_stops_nothing() {
    Chain::new(&THERE_AND_BACK).run(async |chain| {
        let (node, net) = after_skipping(&chain, &[6]).await;
        chain.check(&node, SNAPSHOT).await;
        pass(2_000).await;
        assert_eq!(node.metrics.follow.forks.get(), 1, "an undecided conflict raises the alert");
        reconnect(&net).await;
        chain.check(&node, SNAPSHOT).await;
        assert_eq!(node.metrics.follow.forks.get(), 0);
    });
}

#[test]
fn the_proposers_fork_below_a_snapshot_is_reported() {
    for (rotations, forks) in [(&THERE_AND_BACK[..], &[4][..]), (&[][..], &[7, 4][..])] {
        Chain::new(rotations).run(async move |chain| {
            let (node, net) = after_skipping(&chain, &[4, 7]).await;
            reconnect(&net).await;
            let found: Vec<u64> = node.reader().evidence().iter().map(|evidence| evidence.height.0).collect();
            assert_eq!(found, forks);
            assert!(node.observer().await.reasons.concat().contains("signed two chains"));
        });
    }
}
