//! A member uses only the DA network that holds the chain.

use std::cell::{Cell, OnceCell};
use std::rc::Rc;
use std::time::Duration;

use async_trait::async_trait;
use baton_messages::command::{Command, Lane};
use baton_messages::da::{Blob, DaError, DaHead, Namespace};
use baton_messages::types::{DaHeight, Height};
use baton_ports::da::DaLayer;
use baton_storage::Reader;
use futures::executor::block_on;
use sim::{Cluster, ClusterPlan, FakeDa, FollowPlan, FollowingNode, Ledger, Power, cluster_run, sim_run};

use super::highest_tip;
use super::tips::{assert_refuses, restart_all};

const SECOND: Duration = Duration::from_secs(1);
/// Time for which a light node searches for a block.
const HANG: Duration = Duration::from_secs(45);
const PUBLIC: [&str; 2] = ["celestia", "mocha-4"];
const DEVELOPMENT: [&str; 2] = ["local-da-1", "local-da-2"];

/// The chain's network and a second one.
#[derive(Default)]
struct Networks {
    /// `None` stands for a release that knows no ids.
    ids: Cell<Option<[&'static str; 2]>>,
    on_second: [Cell<bool>; 3],
    second: Ledger,
    /// Number of requests for forced transactions on the second network.
    forced_reads: Cell<u64>,
    /// A DA block whose reads take `HANG`, and whether they then fail.
    hanging: Cell<Option<(DaHeight, bool)>>,
    /// A store whose first final block puts every DA node on the second network.
    switches_with: OnceCell<Reader>,
}

struct DaNode {
    networks: Rc<Networks>,
    index: usize,
    layers: [Rc<dyn DaLayer>; 2],
    id: Cell<Option<&'static str>>,
}

impl DaNode {
    fn side(&self) -> usize {
        let store = self.networks.switches_with.get();
        let has_switched = store.is_some_and(|store| store.da_progress().included > Height(0));
        usize::from(has_switched || self.networks.on_second[self.index].get())
    }
}

#[async_trait(?Send)]
impl DaLayer for DaNode {
    async fn submit(&self, blobs: &[Blob]) -> Result<DaHeight, DaError> {
        // The simulation checks finality against the first network.
        let first = self.layers[0].submit(blobs);
        if self.side() == 0 { first.await } else { first.await.and(self.layers[1].submit(blobs).await) }
    }

    async fn get_all(&self, height: DaHeight, namespaces: &[Namespace]) -> Result<Vec<Blob>, DaError> {
        if let Some((_, fails)) =
            self.networks.hanging.get().filter(|(at, _)| *at == height && !namespaces.is_empty())
        {
            tokio::time::sleep(HANG).await;
            if fails {
                return Err(DaError::Unavailable("no blob found".to_owned()));
            }
        }
        let is_forced = self.side() == 1 && namespaces.contains(&Namespace::of("forced"));
        self.networks.forced_reads.set(self.networks.forced_reads.get() + u64::from(is_forced));
        self.layers[self.side()].get_all(height, namespaces).await
    }

    async fn head(&self) -> Result<DaHead, DaError> {
        let side = self.side();
        self.layers[side].head().await.inspect(|_| self.id.set(self.networks.ids.get().map(|ids| ids[side])))
    }

    fn network(&self) -> Option<String> {
        self.id.get().map(str::to_owned)
    }

    async fn header(&self, height: DaHeight) -> Result<DaHead, DaError> {
        self.layers[self.side()].header(height).await
    }
}

fn start(count: usize, ids: Option<[&'static str; 2]>, plan: ClusterPlan) -> (Cluster, Rc<Networks>) {
    let networks = Rc::new(Networks { ids: Cell::new(ids), ..Networks::default() });
    (0..300).for_each(|_| networks.second.make_block());
    let shared = networks.clone();
    let own_adjust = plan.adjust.clone();
    let adjust = move |index: usize, wiring: &mut sim::prelude::Wiring| {
        if let Some(adjust) = &own_adjust {
            adjust(index, wiring);
        }
        let second: Rc<dyn DaLayer> =
            Rc::new(FakeDa::new(shared.second.clone(), Default::default(), SECOND / 100));
        let layers = [wiring.parts.da.take().expect("it is no witness"), second];
        wiring.parts.da =
            Some(Rc::new(DaNode { networks: shared.clone(), index, layers, id: Cell::default() }));
    };
    (Cluster::start_with(count, 1, ClusterPlan { adjust: Some(Rc::new(adjust)), ..plan }), networks)
}

fn forcing() -> ClusterPlan {
    ClusterPlan { forced_epoch: Some(20), ..ClusterPlan::default() }
}

/// Waits until every running member has a new final block, and this network in its log.
fn finalize_on(cluster: &mut Cluster, id: &str) {
    let tip = highest_tip(cluster);
    cluster.reach_everywhere(tip.0 + 1);
    cluster.until(&format!("finality on {id}"), |cluster| {
        let mut readers = cluster.up().map(|index| cluster.reader(index));
        readers.all(|it| it.da_progress().included > tip && it.logged_da_network().as_deref() == Some(id))
    });
}

/// Acts as the operator of a single node whose DA node cannot confirm its last block.
fn overrule(cluster: &mut Cluster) {
    let code = assert_refuses(cluster, 0, "(code ");
    cluster.machine(0).confirm_tips(true, &code);
    restart_all(cluster);
}

fn assert_unused(networks: &Networks) {
    assert_eq!((networks.second.blobs(), networks.forced_reads.get()), (0, 0), "blobs and forced reads");
}

fn await_whole_chain(cluster: &mut Cluster, networks: &Networks) {
    let tip = highest_tip(cluster).0;
    cluster
        .until("all headers", |_| (1..=tip).all(|height| networks.second.header(Height(height)).is_some()));
}

#[test]
fn a_leader_on_another_network_hands_over() {
    for ids in [PUBLIC, DEVELOPMENT] {
        cluster_run(1, move |_| {
            let (mut cluster, networks) = start(3, Some(ids), forcing());
            finalize_on(&mut cluster, ids[0]);
            let odd = cluster.wait_for_leader();
            cluster.cut_da(odd, true);
            cluster.pass(SECOND * 2);
            networks.on_second[odd].set(true);
            cluster.cut_da(odd, false);
            finalize_on(&mut cluster, ids[0]);
            assert_ne!(cluster.leader(), Some(odd));
            assert_unused(&networks);
        });
    }
}

#[test]
fn the_voters_overrule_the_network_of_any_first_leader() {
    for odd in 0..3 {
        cluster_run(1, move |_| {
            let (mut cluster, networks) = start(3, Some(PUBLIC), forcing());
            networks.on_second[odd].set(true);
            finalize_on(&mut cluster, PUBLIC[0]);
            assert_unused(&networks);
        });
    }
}

#[test]
fn a_new_chain_finalizes_with_one_da_node() {
    cluster_run(1, |_| {
        let (mut cluster, _) = start(3, Some(PUBLIC), ClusterPlan::default());
        (1..3).for_each(|index| cluster.cut_da(index, true));
        finalize_on(&mut cluster, PUBLIC[0]);
    });
}

#[test]
fn an_older_chain_records_the_network_with_its_header() {
    cluster_run(1, |_| {
        let (mut cluster, networks) = start(3, None, forcing());
        cluster.reach_everywhere(15);
        let right = (cluster.wait_for_leader() + 1) % 3;
        (0..3).for_each(|index| cluster.kill(index));
        networks.ids.set(Some(PUBLIC));
        for (index, on_second) in networks.on_second.iter().enumerate().take(3) {
            on_second.set(index != right);
            cluster.restart(index);
        }
        finalize_on(&mut cluster, PUBLIC[0]);
        assert_unused(&networks);
    });
}

/// Upgrades a sole voter, whose DA node hangs on the block with the last final header.
fn upgrade_with_a_hanging_block(fails: bool, is_on_second: bool) -> (Cluster, Rc<Networks>) {
    let (mut cluster, networks) = start(1, None, ClusterPlan::default());
    cluster.reach(5);
    cluster.until("finality", |cluster| cluster.reader(0).da_progress().included >= Height(5));
    cluster.cut_da(0, true);
    cluster.pass(SECOND * 2);
    let place = cluster.reader(0).da_height(Lane::Header, cluster.reader(0).da_progress().included);
    networks.hanging.set(Some((place.ok().flatten().expect("a final header has a DA height"), fails)));
    cluster.kill(0);
    networks.ids.set(Some(PUBLIC));
    networks.on_second[0].set(is_on_second);
    cluster.restart(0);
    cluster.cut_da(0, false);
    (cluster, networks)
}

#[test]
fn an_older_chain_posts_although_its_last_da_block_hangs() {
    cluster_run(1, |_| {
        let (mut cluster, _) = upgrade_with_a_hanging_block(true, false);
        overrule(&mut cluster);
        cluster.pass(HANG * 5);
        finalize_on(&mut cluster, PUBLIC[0]);
    });
}

#[test]
fn a_slow_da_node_on_another_network_is_not_recorded() {
    cluster_run(1, |_| {
        let (mut cluster, networks) = upgrade_with_a_hanging_block(false, true);
        cluster.pass(HANG * 3);
        assert_eq!(cluster.reader(0).da_network(), Ok(None));
        assert_unused(&networks);
    });
}

#[test]
fn a_da_node_that_may_only_lag_starts_no_move() {
    cluster_run(1, |_| {
        let (mut cluster, networks) = start(1, None, ClusterPlan::default());
        (0..400).for_each(|_| cluster.machine(0).ledger.make_block());
        cluster.reach(15);
        cluster.kill(0);
        networks.ids.set(Some(DEVELOPMENT));
        networks.on_second[0].set(true);
        cluster.restart(0);
        overrule(&mut cluster);
        cluster.pass(SECOND * 12);
        assert_eq!(cluster.reader(0).da_network(), Ok(None));
        assert_unused(&networks);

        let all = baton_messages::cluster::Repost { from: Height(1), to: Height(u64::MAX) };
        cluster.ask(0, async move |node| node.ports().repost.send(all).await).unwrap().unwrap().unwrap();
        finalize_on(&mut cluster, DEVELOPMENT[1]);
    });
}

#[test]
fn another_network_confirms_no_tip() {
    cluster_run(1, |_| {
        let (mut cluster, networks) = start(1, Some(PUBLIC), ClusterPlan::default());
        finalize_on(&mut cluster, PUBLIC[0]);
        let end = highest_tip(&cluster).next();
        cluster.kill(0);
        networks.on_second[0].set(true);
        cluster.restart(0);
        cluster.pass(SECOND * 15);
        assert!(highest_tip(&cluster) <= end, "{}", cluster.describe());
        networks.on_second[0].set(false);
        finalize_on(&mut cluster, PUBLIC[0]);
    });
}

#[test]
fn the_record_outlasts_displacement_and_reaches_a_newcomer() {
    cluster_run(1, |_| {
        let plan = ClusterPlan { snapshot_after: 20, keep_entries: 5, ..ClusterPlan::default() };
        let (mut cluster, networks) = start(2, Some(PUBLIC), super::unfinalized(plan));
        finalize_on(&mut cluster, PUBLIC[0]);
        cluster.displace_keys();
        cluster.reach(40);
        networks.on_second[2].set(true);
        cluster.join();
        finalize_on(&mut cluster, PUBLIC[0]);
    });
}

#[test]
fn the_chain_moves_once_most_voters_are_moved() {
    cluster_run(1, |_| {
        let (mut cluster, networks) = start(3, Some(PUBLIC), ClusterPlan::default());
        finalize_on(&mut cluster, PUBLIC[0]);
        cluster.elect(2);
        cluster.pass(SECOND);
        for index in 0..3 {
            let stop = baton_messages::cluster::PrepareStop { force: false };
            let verdict = cluster.ask(index, async move |node| node.ports().prepare_stop.send(stop).await);
            assert_eq!(verdict, Some(Ok(Ok(()))), "n{index} can stop");
            cluster.kill(index);
            // Like `baton da move`, allow nothing on a member whose log already has the move.
            let store = cluster.machine(index).open();
            if store.reader().da_network().unwrap().as_deref() != Some(PUBLIC[1]) {
                block_on(store.allow_da_move(PUBLIC[1])).unwrap();
            }
            drop(store);
            networks.on_second[index].set(true);
            cluster.restart(index);
            cluster.pass(SECOND * 3);
            if index == 0 {
                assert_unused(&networks);
            }
        }
        finalize_on(&mut cluster, PUBLIC[1]);
        await_whole_chain(&mut cluster, &networks);
        cluster.until("the end of the move on every member", |cluster| {
            (0..3).all(|index| cluster.reader(index).da_destination() == Ok(None))
        });
    });
}

#[test]
fn only_a_development_server_is_replaced_without_a_move() {
    for ids in [PUBLIC, DEVELOPMENT] {
        cluster_run(1, move |_| {
            let (mut cluster, networks) = start(3, Some(ids), ClusterPlan::default());
            finalize_on(&mut cluster, ids[0]);
            cluster.machine(0).ledger.set_away(true);
            cluster.pass(SECOND * 2);
            networks.on_second.iter().for_each(|it| it.set(true));
            cluster.machine(0).ledger.set_away(false);
            if ids == PUBLIC {
                cluster.pass(SECOND * 15);
                return assert_unused(&networks);
            }
            finalize_on(&mut cluster, ids[1]);
            await_whole_chain(&mut cluster, &networks);
        });
    }
}

#[test]
fn forced_inclusion_continues_after_a_move() {
    // The second network begins at height 300.
    for (first_height, ids) in [(0, DEVELOPMENT), (900, DEVELOPMENT), (900, ["private"; 2])] {
        cluster_run(1, move |_| {
            let (mut cluster, networks) = start(3, Some(ids), forcing());
            let machine = cluster.machine(0);
            (0..first_height + 40).for_each(|_| machine.ledger.make_block());
            finalize_on(&mut cluster, ids[0]);
            cluster
                .until("the position", |cluster| cluster.reader(0).forced().da_height.0 > first_height + 1);
            machine.ledger.set_away(true);
            cluster.pass(SECOND * 2);
            networks.on_second.iter().for_each(|is_moved| is_moved.set(true));
            machine.ledger.set_away(false);
            finalize_on(&mut cluster, ids[1]);

            let txs = ["first=1", "second=2"].map(sim::tx);
            let count = |cluster: &Cluster, tx| {
                let reader = cluster.reader(0);
                let blocks =
                    (1..=reader.tip().height.0).filter_map(|height| reader.block(Height(height)).unwrap());
                blocks.filter(|block| block.txs().contains(tx)).count()
            };
            for tx in &txs {
                machine.oracle.attempt(tx);
                networks.second.append(vec![Blob { namespace: Namespace::of("forced"), data: tx.0.clone() }]);
                (0..20).for_each(|_| networks.second.make_block());
                cluster.until("the forced transaction", |cluster| count(cluster, tx) > 0);
                (0..3).for_each(|index| cluster.kill(index));
                (0..3).for_each(|index| cluster.restart(index));
                cluster.pass(SECOND);
                finalize_on(&mut cluster, ids[1]);
            }
            assert_eq!([count(&cluster, &txs[0]), count(&cluster, &txs[1])], [1, 1]);
        });
    }
}

#[test]
fn a_paused_move_without_old_headers_skips_no_forced_tx() {
    cluster_run(1, |_| {
        let plan = ClusterPlan {
            snapshots_every: Some(20),
            keep_blocks: Some(24),
            replay_window: 10,
            snapshot_after: 20,
            keep_entries: 10,
            ..forcing()
        };
        let (mut cluster, networks) = start(1, Some(DEVELOPMENT), plan);
        let machine = cluster.machine(0);
        machine.prune_headers();
        (1..=8).for_each(|step| cluster.reach(step * 40));
        cluster.until("deleted headers", |cluster| cluster.reader(0).first_header() > Height(1));
        cluster.record(0, Command::Pause(Some("move".to_owned()))).unwrap();
        cluster.pass(SECOND * 3);
        cluster.kill(0);
        networks.on_second[0].set(true);
        cluster.restart(0);
        cluster.until("the repost", |_| networks.second.blobs() > 0);
        cluster.pass(SECOND * 3);

        let tx = sim::tx("paused=1");
        machine.oracle.attempt(&tx);
        networks.second.append(vec![Blob { namespace: Namespace::of("forced"), data: tx.0.clone() }]);
        (0..60).for_each(|_| networks.second.make_block());
        cluster.kill(0);
        cluster.restart(0);
        cluster.pass(SECOND * 3);
        cluster.record(0, Command::Pause(None)).unwrap();
        cluster.until("the forced transaction", |cluster| {
            let reader = cluster.reader(0);
            let heights = reader.pruned().next().0..=reader.tip().height.0;
            let mut blocks = heights.filter_map(|height| reader.block(Height(height)).unwrap());
            blocks.any(|block| block.txs().contains(&tx))
        });
    });
}

#[test]
fn a_lower_network_confirms_the_tip_during_the_repost() {
    cluster_run(1, |_| {
        let adjust = |_, wiring: &mut sim::prelude::Wiring| wiring.settings.da_submitter.max_blobs = 2;
        let plan = ClusterPlan { adjust: Some(Rc::new(adjust)), ..ClusterPlan::default() };
        let (mut cluster, networks) = start(1, Some(DEVELOPMENT), plan);
        let machine = cluster.machine(0);
        cluster.reach(5);
        (0..900).for_each(|_| machine.ledger.make_block());
        cluster.reach(40);
        finalize_on(&mut cluster, DEVELOPMENT[0]);
        machine.ledger.set_away(true);
        cluster.pass(SECOND * 2);
        networks.on_second[0].set(true);
        networks.second.set_late(SECOND);
        machine.ledger.set_away(false);
        cluster.until("the start of the repost", |_| networks.second.header(Height(4)).is_some());
        let tip = highest_tip(&cluster);
        cluster.kill(0);
        cluster.restart(0);
        cluster.reach(tip.0 + 3);
        assert_eq!(networks.second.header(Height(40)), None, "the repost is not complete");
    });
}

/// The server is reset before the request that would record the network, and keeps its id.
#[test]
fn a_reset_at_the_first_final_block_stops_no_full_node() {
    let machine = crate::following::produced(2, 12);
    let goal = machine.open().reader().da_progress().included;
    let plan = FollowPlan::on(machine.another(1), Power::default());
    sim_run(3, move || async move {
        let networks = Rc::new(Networks { ids: Cell::new(Some(["private"; 2])), ..Networks::default() });
        (0..300).for_each(|_| networks.second.make_block());
        for namespace in ["headers", "data"].map(Namespace::of) {
            let blobs = machine.ledger.places_of(namespace).into_iter();
            networks.second.append(blobs.map(|(data, _)| Blob { namespace, data }).collect());
        }
        let node = FollowingNode::start_with(&plan, |following| {
            let second: Rc<dyn DaLayer> =
                Rc::new(FakeDa::new(networks.second.clone(), Power::default(), SECOND / 100));
            let layers = [following.parts.da.take().expect("it reads DA"), second];
            networks.switches_with.get_or_init(|| following.parts.store.reader());
            following.parts.da = Some(Rc::new(DaNode { networks, index: 0, layers, id: Cell::default() }));
        });
        let node = node.await.expect("the power stays on");
        assert!(node.until("the record", |node| node.reader().da_network().unwrap().is_some()).await);
        assert!(node.reach(goal).await);
    });
}
