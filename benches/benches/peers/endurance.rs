//! Long runs of three nodes with a block time of 10 ms. `cadence` measures the gaps between blocks without
//! faults. `kills` measures the failover time by killing the leader repeatedly.

use std::time::{Duration, UNIX_EPOCH};

use crate::client::{self, Connection};
use crate::fleet::{Fleet, Kind};
use crate::{Options, floor, process, quantile};

const SLOT: Duration = Duration::from_millis(10);

pub fn kills(options: &Options) {
    let mut fleet = Fleet::start(&Kind::Baton, 3, "10ms");
    let kill = |number| {
        // Vary the delay, so that the kills hit different phases of the block and heartbeat cycles.
        std::thread::sleep(Duration::from_millis(300 + number * 37 % 100));
        let millis = fleet.kill_and_restart().as_secs_f64() * 1e3;
        eprintln!("failover {number}: {millis:.0} ms");
        millis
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
    let mut stalls = vec![];
    for minute in 1..=options.minutes {
        stalls.extend(floor::late_slots(SLOT, Duration::from_secs(60)));
        let memory: Vec<f64> = fleet.nodes.iter().map(|node| process::memory(node.pid, "VmRSS")).collect();
        let backlog = &client::json(&leader.rpc, "/status")["da"]["backlog"];
        println!("minute {minute}: {memory:.0?} MiB, DA is {backlog} blocks behind");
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
    println!("{} blocks; ms between two: p50 {p50:.1}, p99.9 {p999:.1}, at most {most:.1}", times.len());
    let mut late = 0;
    for (height, pair) in (first + 1..).zip(times.windows(2)) {
        let [before, at] = [pair[0], pair[1]].map(|nanos| UNIX_EPOCH + Duration::from_nanos(nanos));
        let gap = Duration::from_nanos(pair[1] - pair[0]);
        if gap > SLOT * 2 {
            late += 1;
            let shared = stalls.iter().any(|stall| stall.start < at && before < stall.end);
            let floor = if shared { "late too" } else { "on time" };
            println!(
                "block {height} came after {gap:.0?} ({}); the floor was {floor}",
                jiff::Timestamp::try_from(at).expect("a time of this run")
            );
        }
    }
    println!("late by more than a slot: {late} blocks; the floor {} times", stalls.len());
}
