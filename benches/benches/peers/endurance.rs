//! Three nodes with blocks of 10 ms over minutes: undisturbed, and with one leader killed after the other.

use std::time::Duration;

use crate::client::{self, Connection};
use crate::fleet::{Fleet, Kind};
use crate::{Options, floor, process, quantile};

const SLOT: Duration = Duration::from_millis(10);

pub fn kills(options: &Options) {
    let mut fleet = Fleet::start(&Kind::Baton, 3, "10ms");
    let kill = |number| {
        // Each kill meets another moment of blocks and heartbeats.
        std::thread::sleep(Duration::from_millis(300 + number * 37 % 100));
        fleet.kill_and_restart().as_secs_f64() * 1e3
    };
    let took: Vec<f64> = (0..options.kills).map(kill).collect();
    let [p50, p90, p99, most] = [0.5, 0.9, 0.99, 1.0].map(|share| quantile(took.iter().copied(), share));
    println!(
        "{} leaders killed, ms to the next block: p50 {p50:.0}, p90 {p90:.0}, p99 {p99:.0}, at most {most:.0}",
        took.len()
    );
}

pub fn cadence(options: &Options) {
    let fleet = Fleet::start(&Kind::Baton, 3, "10ms");
    let (leader, first) = (&fleet.nodes[fleet.leader()], fleet.stats().blocks);
    for minute in 1..=options.minutes {
        let late = floor::late_slots(SLOT, Duration::from_secs(60));
        let memory: Vec<f64> = fleet.nodes.iter().map(|node| process::memory(node.pid, "VmRSS")).collect();
        let backlog = &client::json(&leader.rpc, "/status")["da"]["backlog"];
        println!(
            "minute {minute}: {memory:.0?} MiB, DA is {backlog} blocks behind; the floor was late {late} times"
        );
    }
    let mut rpc = Connection::to(&leader.rpc).expect("the leader listens");
    let time = |height: u64| {
        let block = rpc.call("GetBlock", &format!(r#"{{"height":"{height}"}}"#));
        let time = block["block"]["header"]["header"]["time"].as_str();
        time.and_then(|time| time.parse().ok()).expect("a signed block has a time")
    };
    let times: Vec<u64> = (first..fleet.stats().blocks).map(time).collect();
    let gaps = times.windows(2).map(|pair| (pair[1] - pair[0]) as f64 / 1e6);
    let [p50, p999, most] = [0.5, 0.999, 1.0].map(|share| quantile(gaps.clone(), share));
    let late = gaps.filter(|gap| *gap > 2e3 * SLOT.as_secs_f64()).count();
    println!(
        "{} blocks, {late} late by more than a slot; ms between two: p50 {p50:.1}, p99.9 {p999:.1}, at most {most:.1}",
        times.len()
    );
}
