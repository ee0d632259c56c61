//! Tests that wallets on a distant follower do not wait for each other, and that each keeps its order (P3).

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

use alloy_primitives::{Address, U256};
use baton_actors::leadership::supervisor::peers::Times;
use baton_evm_engine::dev::Key;
use baton_messages::cluster::{HandOff, Pause, Resume};
use baton_messages::types::{Hash, Height, Tx};
use baton_wiring::wiring::Wiring;
use futures::future::join_all;
use sim::evm::{EvmChain, WalletPools};
use sim::{ChainApp, Cluster, ClusterPlan, Weather, address, cluster_run, name};
use tokio::time::{Instant, sleep};

const WALLETS: u64 = 8;

const fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

/// Returns the seeds of a test with faults. `BATON_SEEDS` overrides their number.
fn seeds() -> Range<u64> {
    0..std::env::var("BATON_SEEDS").ok().and_then(|seeds| seeds.parse().ok()).unwrap_or(3)
}

fn with_round_trip(millis: u64) -> Weather {
    Weather { min_ms: millis / 2, max_ms: millis / 2, ..Weather::default() }
}

/// Three members of an Ethereum chain, one of which serves the wallets.
struct Site {
    cluster: Cluster,
    pools: Rc<WalletPools>,
    leader: usize,
    follower: usize,
    /// The transfers of each wallet, by nonce.
    transfers: Vec<Vec<Tx>>,
}

impl Site {
    fn start(seed: u64, weather: Weather, transfers: u64) -> Self {
        let times = Times { heartbeat: ms(400), election_min: ms(2_000), election_max: ms(3_000) };
        let adjust = move |_, wiring: &mut Wiring| {
            let settings = &mut wiring.settings;
            settings.raft.heartbeat_interval = times.heartbeat;
            settings.raft.election_timeout_min = times.election_min;
            settings.raft.election_timeout_max = times.election_max;
            settings.supervisor.times = times;
            settings.supervisor.disk_limit = times.election_max * 3;
            settings.sequencer.quorum_within = times.election_max * 4;
        };
        let pools = Rc::new(WalletPools::default());
        let plan = ClusterPlan {
            app: ChainApp::new(EvmChain),
            pools: Some(pools.clone()),
            adjust: Some(Rc::new(adjust)),
            block_time: ms(250),
            fsync: ms(2),
            weather,
            ..ClusterPlan::default()
        };
        let mut cluster = Cluster::start_with(3, seed, plan);
        cluster.reach_everywhere(8);
        let leader = cluster.wait_for_leader();
        let follower = (leader + 1) % 3;
        let of_wallet = |wallet| -> Vec<Tx> {
            let key = Key::of(wallet);
            let transfer = |nonce| key.transfer(31_337, nonce, Address::ZERO, U256::ONE, 100_000_000_000);
            (0..transfers).map(|nonce| Tx(transfer(nonce).0)).collect()
        };
        let transfers: Vec<Vec<Tx>> = (0..WALLETS).map(of_wallet).collect();
        for tx in transfers.iter().flatten() {
            cluster.machine(follower).oracle.attempt(tx);
        }
        Self { cluster, pools, leader, follower, transfers }
    }

    /// Lets each wallet send a transfer up to `max_pause_ms` after the reply to its last. Returns the mean time of a
    /// reply, without each wallet's first half.
    fn send_in_turn(&mut self, max_pause_ms: u64) -> Duration {
        let mut wallets = Vec::new();
        for (wallet, txs) in (0..WALLETS).zip(self.transfers.clone()) {
            let (pools, follower) = (self.pools.clone(), self.follower);
            wallets.push(self.cluster.begin(follower, move |_| async move {
                let mut times = Vec::new();
                for (nonce, tx) in (0..u64::MAX).zip(&txs) {
                    sleep(ms((wallet * 37 + nonce * nonce * (wallet + 3)) % (max_pause_ms + 1))).await;
                    let began = Instant::now();
                    assert_eq!(pools.submit(follower, tx).await, Ok(()));
                    times.push(began.elapsed());
                }
                times.split_off(txs.len() / 2)
            }));
        }
        self.cluster.until("all replies", |_| wallets.iter().all(|wallet| wallet.borrow().is_some()));
        let times: Vec<Duration> = wallets.iter().filter_map(|wallet| wallet.take()).flatten().collect();
        times.iter().sum::<Duration>() / u32::try_from(times.len()).expect("they are few")
    }

    /// Lets each wallet send a transfer every 150 ms, without waiting for replies. The result lists the acknowledged
    /// ones, once all have a reply.
    fn send_without_waiting(&mut self) -> Rc<RefCell<Option<BTreeSet<Hash>>>> {
        let (pools, follower, transfers) = (self.pools.clone(), self.follower, self.transfers.clone());
        self.cluster.begin(follower, move |_| async move {
            let pools = &pools;
            let mut sends = Vec::new();
            for (wallet, txs) in (0..WALLETS).zip(&transfers) {
                for (nonce, tx) in (0..u64::MAX).zip(txs) {
                    // The wallets begin one after another, so that they end up in different batches.
                    let sent = sleep(ms(wallet * 430 + nonce * 150));
                    sends.push(async move {
                        sent.await;
                        pools.submit(follower, tx).await.ok().map(|()| tx.hash())
                    });
                }
            }
            join_all(sends).await.into_iter().flatten().collect()
        })
    }

    fn pause(&mut self) {
        let pause = Pause { reason: "scripted".to_owned() };
        let paused =
            self.cluster.ask(self.leader, |node| async move { node.ports().pause.send(pause).await });
        paused.expect("it runs").expect("raft replies").expect("it leads");
        self.cluster.pass(ms(1_000));
    }

    fn resume(&mut self) {
        let leader = self.cluster.wait_for_leader();
        let resumed = self.cluster.ask(leader, |node| async move { node.ports().resume.send(Resume).await });
        resumed.expect("it runs").expect("raft replies").expect("it leads");
    }

    /// Ends the faults, and checks that the leader's queue has each wallet's acknowledged transfers in order.
    fn check_queue(&mut self, acknowledged: &BTreeSet<Hash>) {
        self.cluster.net().set_weather(with_round_trip(80));
        self.cluster.pass(ms(8_000));
        let leader = self.cluster.wait_for_leader();
        let queue = self.cluster.node(leader).store().queue().load().expect("it is readable");
        for txs in &self.transfers {
            let expected: Vec<Hash> =
                txs.iter().map(Tx::hash).filter(|hash| acknowledged.contains(hash)).collect();
            let queued = queue.iter().map(|(_, tx)| tx.hash()).filter(|hash| expected.contains(hash));
            assert_eq!(queued.collect::<Vec<_>>(), expected);
        }
    }

    /// Repeats the transfers without an acknowledgement, and checks that the chain has every transfer once.
    fn finish(mut self, acknowledged: &BTreeSet<Hash>) {
        let mut expected: Vec<Tx> = self.transfers.concat();
        let (pools, follower, mut open) = (self.pools.clone(), self.follower, expected.clone());
        open.retain(|tx| !acknowledged.contains(&tx.hash()));
        // A repetition is refused if the first attempt has succeeded after all.
        self.cluster.begin(follower, move |_| async move {
            join_all(open.iter().map(|tx| pools.submit(follower, tx))).await.len()
        });
        self.cluster
            .until("all transfers are mined", |cluster| mined(cluster, follower).len() >= expected.len());
        self.cluster.pass(ms(1_000));
        let mut found = mined(&self.cluster, follower);
        found.sort_by_cached_key(Tx::hash);
        expected.sort_by_cached_key(Tx::hash);
        assert_eq!(found, expected);
        self.cluster.check();
    }

    fn log_index(&self) -> u64 {
        self.cluster.reader(self.leader).applied().expect("it has a log").0.0
    }
}

fn mined(cluster: &Cluster, member: usize) -> Vec<Tx> {
    let reader = cluster.reader(member);
    let blocks = (1..=reader.tip().height.0).filter_map(|height| reader.block(Height(height)).ok().flatten());
    blocks.flat_map(|block| block.txs().to_vec()).collect()
}

#[test]
fn a_distant_follower_acknowledges_in_under_2_5_round_trips() {
    for (round_trip_ms, max_pause_ms) in [(80, 5), (80, 100), (160, 5), (160, 200)] {
        cluster_run(1, move |seed| {
            let mut site = Site::start(seed, with_round_trip(round_trip_ms), 30);
            let round_trips = site.send_in_turn(max_pause_ms).div_duration_f64(ms(round_trip_ms));
            println!("{round_trip_ms} ms, pauses up to {max_pause_ms} ms: {round_trips:.2} round trips");
            assert!((2.0..2.5).contains(&round_trips), "{round_trips} round trips of {round_trip_ms} ms");
            site.cluster.check();
        });
    }
}

#[test]
fn a_follower_far_from_the_quorum_needs_one_round_trip() {
    cluster_run(2, |seed| {
        let mut site = Site::start(seed, Weather::default(), 60);
        site.cluster.net().slow_down(&address(site.follower), ms(80));
        let round_trips = site.send_in_turn(100).div_duration_f64(ms(160));
        println!("{round_trips:.2} round trips");
        assert!((1.0..1.4).contains(&round_trips), "{round_trips} round trips");
    });
}

#[test]
fn wallets_on_a_fast_link_still_share_log_entries() {
    cluster_run(3, |seed| {
        let mut site = Site::start(seed, with_round_trip(2), 30);
        site.pause();
        let before = site.log_index();
        site.send_in_turn(3);
        let entries = site.log_index() - before;
        println!("{entries} entries");
        assert!(entries <= 2 * 30 + 10, "{entries} entries for 30 transfers from each wallet");
    });
}

/// Returns conditions in which messages overtake each other and are duplicated, and `lost` in a thousand are lost.
fn storm(lost: u64) -> Weather {
    Weather { min_ms: 20, max_ms: 90, lost, twice: 50, late: 20 }
}

#[test]
fn a_senders_order_survives_loss_and_reordering() {
    for seed in seeds() {
        for lost in [0, 20] {
            cluster_run(seed, move |seed| {
                let mut site = Site::start(seed, with_round_trip(80), 25);
                site.pause();
                site.cluster.net().set_weather(storm(lost));
                let replies = site.send_without_waiting();
                site.cluster.until("all replies", |_| replies.borrow().is_some());
                let acknowledged = replies.take().expect("all have a reply");
                assert!(acknowledged.len() >= 100, "seed {seed}: {} acknowledgements", acknowledged.len());
                site.check_queue(&acknowledged);
                site.resume();
                site.finish(&acknowledged);
            });
        }
    }
}

#[test]
fn a_senders_order_survives_a_hand_off_under_load() {
    for seed in seeds() {
        cluster_run(seed, |seed| {
            let mut site = Site::start(seed, with_round_trip(80), 25);
            site.pause();
            // A duplicate that overtakes its original makes the leader reply `already known`.
            site.cluster.net().set_weather(Weather { late: 0, twice: 0, ..storm(0) });
            let replies = site.send_without_waiting();
            site.cluster.pass(ms(2_500 + seed * 37));
            let hand_off = HandOff { to: Some(name((site.leader + 2) % 3)), reason: "scripted".to_owned() };
            let handed_off = site
                .cluster
                .ask(site.leader, |node| async move { node.ports().hand_off.send(hand_off).await });
            handed_off.expect("it runs").expect("the supervisor replies").expect("the target takes over");
            assert!(replies.borrow().is_none(), "the hand-off does not wait for the wallets to stop");
            site.cluster.until("all replies", |_| replies.borrow().is_some());
            let acknowledged = replies.take().expect("all have a reply");
            assert_eq!(acknowledged.len(), 200, "seed {seed}");
            site.check_queue(&acknowledged);
            site.resume();
            site.finish(&acknowledged);
        });
    }
}

#[test]
fn transfers_in_flight_are_mined_once_if_the_leader_dies() {
    for seed in seeds() {
        cluster_run(seed, |seed| {
            let mut site = Site::start(seed, with_round_trip(80), 25);
            site.cluster.net().set_weather(storm(5));
            let replies = site.send_without_waiting();
            site.cluster.pass(ms(2_500 + seed * 37));
            site.cluster.kill(site.leader);
            site.cluster.until("all replies", |_| replies.borrow().is_some());
            site.cluster.net().set_weather(with_round_trip(80));
            site.cluster.pass(ms(8_000));
            site.finish(&replies.take().expect("all have a reply"));
        });
    }
}
