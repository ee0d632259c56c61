//! Tests the restore of a sequencer from a peer that has pruned, after DA has pruned too.
//!
//! A member of the paused cluster stands in for the surviving full node.

use std::collections::BTreeMap;
use std::time::Duration;

use baton_messages::command::Command;
use baton_messages::snapshot::SnapshotAnswer;
use baton_messages::types::{Height, Timestamp};
use baton_messages::wire::exchange::{HeaderRequest, HeaderResponse};
use baton_messages::wire::p2p::Service;
use bytes::Bytes;
use sim::{Cluster, ClusterPlan, Neighbours, P2pNet, Sources, cluster_run, name};

use super::highest_tip;

const ALL: Sources = Sources { peers: true, da: true };
/// The restore's replay window, which reaches below the newest snapshot.
const WINDOW: u64 = 50;
const LIAR: &str = "liar";

/// Pauses the chain until its last block is signed and final, and returns that height.
pub(super) fn end_chain(cluster: &mut Cluster) -> Height {
    let leader = cluster.wait_for_leader();
    cluster.record(leader, Command::Pause(Some("the end".to_owned()))).expect("it leads");
    cluster.pass(Duration::from_secs(5));
    highest_tip(cluster)
}

/// Waits until the restored node has executed `tip`, and stores the `window` blocks up to it.
pub(super) fn wait_for_restore(cluster: &mut Cluster, tip: Height, window: u64) {
    cluster.until("the restore", |cluster| {
        let first = cluster.full_node().map(|node| node.reader().first_height_with_body());
        cluster.full_is_level(tip) && first.is_some_and(|first| first.0 + window <= tip.0 + 1)
    });
}

pub(super) fn imports(cluster: &Cluster) -> u64 {
    cluster.full_node().map_or(0, |node| node.metrics.driver.snapshot.taken.get())
}

/// Returns an idle chain, so that DA has no signed data that would prove a link.
fn pruned_chain(seed: u64) -> (Cluster, P2pNet, Height) {
    let net = P2pNet::new(seed);
    let plan = ClusterPlan {
        p2p: Some(net.clone()),
        snapshots_every: Some(40),
        keep_blocks: Some(60),
        replay_window: 10,
        snapshot_after: 20,
        keep_entries: 10,
        ..ClusterPlan::default()
    };
    let mut cluster = Cluster::start_with(3, seed, plan);
    let leader = cluster.wait_for_leader();
    cluster.submit(leader, "old=1");
    cluster.reach(60);
    let ledger = cluster.machine(0).ledger;
    ledger.prune(ledger.head(), Timestamp(0));
    cluster.until("pruning", |cluster| (0..3).all(|index| cluster.reader(index).pruned() > Height(70)));
    let tip = end_chain(&mut cluster);
    (cluster, net, tip)
}

/// Adds a peer that is faster than all others, and serves the true blocks with false but consistent links.
fn add_liar(cluster: &Cluster, net: &P2pNet) {
    add_peer(cluster, net, LIAR);
}

/// Adds a peer with the blocks of the first member.
fn add_peer(cluster: &Cluster, net: &P2pNet, peer: &str) {
    let reader = cluster.reader(0);
    let honest = Neighbours::of(reader.clone(), cluster.machine(0).signer(), None);
    let mut link = Bytes::from_static(&[7; 32]);
    let mut blocks = BTreeMap::new();
    for height in (reader.first_height_with_body().0..=reader.tip().height.0).map(Height) {
        let mut item = honest.data(height);
        if peer == LIAR {
            item.data.metadata.as_mut().expect("a block has metadata").last_data_hash = link;
        }
        link = item.data.hash().to_bytes();
        blocks.insert(height, (Bytes::from(honest.header(height).encode()), Bytes::from(item.encode())));
    }
    net.script(peer, move |service, request| {
        let mut replies = vec![];
        if let HeaderRequest::Range { from, amount } = request {
            for (header, data) in (from.0..from.0 + amount).map_while(|height| blocks.get(&Height(height))) {
                let item = if service == Service::Headers { header } else { data };
                replies.push(HeaderResponse::item(item.clone()));
            }
        }
        if replies.is_empty() {
            replies.push(HeaderResponse::not_found());
        }
        Some((Duration::ZERO, Ok(replies)))
    });
}

#[test]
fn a_restore_continues_the_true_data_beside_a_liar() {
    for is_configured in [false, true] {
        cluster_run(61, move |seed| {
            let (mut cluster, net, tip) = pruned_chain(seed);
            add_liar(&cluster, &net);
            let peers = if is_configured { vec![name(0), LIAR.to_owned()] } else { vec![name(0)] };
            cluster.start_restore(ALL, peers, WINDOW);
            cluster.until("the start", |cluster| cluster.full_node().is_some());
            if !is_configured {
                net.connect(LIAR, "full");
            }
            cluster.until("a snapshot", |cluster| imports(cluster) > 0);
            let reader = cluster.full_node().expect("it runs").reader();
            if is_configured {
                cluster.pass(Duration::from_secs(10));
                assert!(
                    reader.expected_base().is_some(),
                    "it has continued, but the configured peers disagree"
                );
                net.leave(LIAR);
            }
            wait_for_restore(&mut cluster, tip, WINDOW);
            for height in (reader.first_height_with_body().0..=tip.0).map(Height) {
                assert_eq!(reader.block(height), cluster.reader(0).block(height), "block {height}");
            }
            drop(reader);

            let mut cluster = cluster.finish_restore(None);
            cluster.reach(tip.0 + 1);
            cluster.submit(0, "new=1");
            cluster.until("finality", |cluster| cluster.reader(0).da_progress().included.0 > tip.0 + 20);
        });
    }
}

#[test]
fn a_restore_takes_snapshots_only_from_configured_peers() {
    cluster_run(62, |seed| {
        let (mut cluster, net, tip) = pruned_chain(seed);
        net.meddle(&name(0), |_, _| Some(SnapshotAnswer::Offers(vec![])));
        cluster.start_restore(ALL, vec![name(0)], WINDOW);
        cluster.until("the start", |cluster| cluster.full_node().is_some());
        net.connect(&name(1), "full");
        cluster.pass(Duration::from_secs(15));
        assert!(net.are_connected(&name(1), "full") && imports(&cluster) == 0);
        net.meddle(&name(0), |_, answer| Some(answer));
        wait_for_restore(&mut cluster, tip, WINDOW);
    });
}

#[test]
fn a_restored_member_fetches_its_old_blocks_from_an_honest_peer() {
    cluster_run(63, |seed| {
        let (mut cluster, net, tip) = pruned_chain(seed);
        add_liar(&cluster, &net);
        add_peer(&cluster, &net, "honest");
        let first = cluster.reader(0).first_height_with_body();
        let oldest = cluster.reader(0).block(first);
        cluster.start_restore(ALL, vec![name(0)], 10);
        wait_for_restore(&mut cluster, tip, 10);
        let mut cluster = cluster.finish_restore(Some(first));
        cluster.reach(tip.0 + 1);
        cluster.record(0, Command::Pause(Some("keep the blocks".to_owned()))).expect("it leads");
        let gaps = cluster.reader(0).gaps();
        assert_eq!(gaps.len(), 1);

        net.connect(LIAR, &name(0));
        cluster.pass(Duration::from_secs(20));
        assert_eq!(cluster.reader(0).gaps(), gaps, "false links are refused");
        net.connect("honest", &name(0));
        cluster.until("the old blocks", |cluster| cluster.reader(0).gaps().is_empty());
        assert_eq!(cluster.reader(0).block(first), oldest);
    });
}
