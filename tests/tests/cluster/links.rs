//! Tests of links with little bandwidth, and of connections that die without closing.

use std::rc::Rc;
use std::time::Duration;

use baton_messages::reason::Kind;
use baton_messages::types::Height;
use baton_wiring::wiring::Wiring;
use sim::{Cluster, ClusterPlan, P2pNet, Sources, cluster_run};

use super::{highest_tip, running_cluster};

const TX_BYTES: usize = 120_000;
/// One Mbit/s, in bytes per second.
const MBIT: u64 = 125_000;

/// Starts three members that take large transactions and blocks.
fn with_large_blocks(seed: u64) -> Cluster {
    let adjust = |_, wiring: &mut Wiring| {
        let settings = &mut wiring.settings;
        settings.sequencer.max_bytes = 64 << 20;
        settings.sequencer.max_tx_bytes = 1 << 20;
        settings.executor.max_bytes = 4 << 20;
        settings.da_submitter.max_bytes = 5 << 20;
    };
    let block_time = Duration::from_millis(500);
    let plan = ClusterPlan { block_time, adjust: Some(Rc::new(adjust)), ..ClusterPlan::default() };
    let mut cluster = Cluster::start_with(3, seed, plan);
    limit_all(&cluster, None);
    cluster.reach_everywhere(3);
    cluster
}

fn limit_all(cluster: &Cluster, rate: Option<u64>) {
    for index in 0..cluster.len() {
        cluster.limit_bandwidth(index, rate);
    }
}

fn submit_large(cluster: &mut Cluster, index: usize, count: usize) {
    let (prefix, value) = (cluster.elapsed().as_millis(), "v".repeat(TX_BYTES));
    for number in 0..count {
        cluster.submit(index, &format!("k{prefix}-{number}={value}"));
    }
}

/// Waits for `count` transactions in new blocks. Returns the number in each block that has any.
fn mine(cluster: &mut Cluster, index: usize, count: usize) -> Vec<usize> {
    let (mut next, mut sizes) = (highest_tip(cluster).next(), vec![]);
    cluster.until("the transactions are in blocks", |cluster| {
        while let Some(block) = cluster.reader(index).block(next).expect("the store is readable") {
            sizes.push(block.txs().len());
            next = next.next();
        }
        sizes.iter().sum::<usize>() == count
    });
    sizes.retain(|size| *size > 0);
    sizes
}

/// Lets the queue take transactions right after a block, and limits all links before the next one.
fn burst(cluster: &mut Cluster, count: usize, rate: Option<u64>) -> Vec<usize> {
    limit_all(cluster, None);
    let leader = cluster.wait_for_leader();
    cluster.reach(highest_tip(cluster).0 + 3);
    submit_large(cluster, leader, count);
    cluster.pass(Duration::from_millis(200));
    limit_all(cluster, rate);
    mine(cluster, leader, count)
}

#[test]
fn blocks_follow_what_the_links_carry() {
    cluster_run(1, |seed| {
        let mut cluster = with_large_blocks(seed);
        let (leader, began) = (cluster.wait_for_leader(), cluster.elapsed());
        let sizes = burst(&mut cluster, 34, Some(8 * MBIT));
        assert!(sizes[1..].iter().all(|size| *size <= 4), "a block time carries four: {sizes:?}");
        assert!(cluster.elapsed() - began < Duration::from_secs(8), "nothing is sent twice");
        assert_eq!(cluster.leader(), Some(leader));
        let sizes = burst(&mut cluster, 60, None);
        assert!(sizes.contains(&34), "blocks are full again: {sizes:?}");
        cluster.come_to_rest();
    });
}

#[test]
fn a_block_that_outlasts_every_timeout_is_committed() {
    cluster_run(2, |seed| {
        let mut cluster = with_large_blocks(seed);
        burst(&mut cluster, 42, None);
        assert_eq!(burst(&mut cluster, 34, Some(MBIT)), [34]);
        let committed = cluster.elapsed();
        cluster.reach_everywhere(highest_tip(&cluster).0 + 3);
        assert!(cluster.elapsed() - committed < Duration::from_secs(10), "the block is sent once");
        cluster.come_to_rest();
    });
}

#[test]
fn a_link_that_is_slow_but_moves_is_not_stalled() {
    cluster_run(8, |seed| {
        let mut cluster = with_large_blocks(seed);
        let leader = cluster.wait_for_leader();
        limit_all(&cluster, Some(MBIT / 3));
        submit_large(&mut cluster, leader, 2);
        for _ in 0..60 {
            cluster.pass(Duration::from_millis(250));
            assert_eq!(cluster.leader(), Some(leader));
            let view = cluster.view(leader);
            let mut reports = view.members.iter().filter_map(|member| member.condition.as_ref());
            assert!(!reports.any(|report| report.kinds().any(|kind| kind == Kind::Link)), "{view:?}");
        }
        limit_all(&cluster, None);
        cluster.come_to_rest();
    });
}

#[test]
fn one_slow_member_neither_limits_blocks_nor_stays_behind() {
    cluster_run(3, |seed| {
        let mut cluster = with_large_blocks(seed);
        let leader = cluster.wait_for_leader();
        cluster.limit_bandwidth((leader + 1) % 3, Some(2 * MBIT));
        submit_large(&mut cluster, leader, 34);
        let sizes = mine(&mut cluster, leader, 34);
        assert!(sizes.len() <= 3, "{sizes:?}");
        cluster.come_to_rest();
    });
}

#[test]
fn old_blocks_are_fetched_over_a_slow_link() {
    cluster_run(4, |seed| {
        let mut cluster = with_large_blocks(seed);
        let away = (cluster.wait_for_leader() + 1) % 3;
        cluster.kill(away);
        burst(&mut cluster, 34, None);
        cluster.reach(highest_tip(&cluster).0 + 100);
        cluster.limit_bandwidth(away, Some(MBIT / 3));
        cluster.restart(away);
        cluster.reach_everywhere(highest_tip(&cluster).0);
        assert!(cluster.reader(away).bodies_missing() > 0, "the log no longer has the large blocks");
        cluster.until("all blocks", |cluster| cluster.reader(away).bodies_missing() == 0);
        cluster.come_to_rest();
    });
}

#[test]
fn blocks_continue_while_clients_overload_the_links() {
    cluster_run(5, |seed| {
        let mut cluster = with_large_blocks(seed);
        limit_all(&cluster, Some(2 * MBIT));
        for _ in 0..3 {
            let before = highest_tip(&cluster);
            for second in 0..15 {
                submit_large(&mut cluster, second % 3, 6);
                cluster.pass(Duration::from_secs(1));
            }
            assert!(highest_tip(&cluster) > before);
        }
        limit_all(&cluster, None);
        cluster.come_to_rest();
    });
}

#[test]
fn members_replace_dead_connections() {
    cluster_run(6, |seed| {
        let mut cluster = running_cluster(seed);
        for index in 0..3 {
            cluster.silence(index, (index + 1) % 3);
        }
        let began = cluster.elapsed();
        cluster.reach_everywhere(highest_tip(&cluster).0 + 5);
        let took = cluster.elapsed() - began;
        assert!((1..10).contains(&took.as_secs()), "{took:?}");
        cluster.come_to_rest();
    });
}

#[test]
fn a_full_node_replaces_dead_connections() {
    cluster_run(7, |seed| {
        let net = P2pNet::new(seed);
        let plan = ClusterPlan { p2p: Some(net.clone()), ..ClusterPlan::default() };
        let mut cluster = Cluster::start_with(3, seed, plan);
        cluster.add_full(Sources { peers: true, da: false }, false);
        cluster.start_full();
        cluster.until("the full node follows", |cluster| cluster.full_is_level(Height(50)));
        net.silence_connections();
        let goal = Height(highest_tip(&cluster).0 + 10);
        cluster.pass(Duration::from_secs(5));
        assert!(!cluster.full_is_level(goal));
        cluster.until("the full node follows again", |cluster| cluster.full_is_level(goal));
    });
}
