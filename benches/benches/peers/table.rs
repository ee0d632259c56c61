//! Prints the comparison table. Each row measures Baton, ev-node and the floor (the cost of the bare system
//! calls) in turn.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use crate::fleet::{Fleet, Kind};
use crate::load::Load;
use crate::{Options, floor, quantile};

/// Maximum number of attempts per measurement.
const ATTEMPTS: usize = 5;

/// A cluster setup and its workload. Yields one or two lines of the table.
struct Row {
    name: &'static str,
    nodes: u16,
    block_time: &'static str,
    work: Work,
}

#[derive(Clone, Copy)]
enum Work {
    /// Empty blocks. The value is the highest rate, in blocks per second, that the block time allows.
    Blocks(f64),
    /// Transactions posted to the leader only, because ev-node's followers do not forward them.
    Posts(Load),
    /// Transactions posted to every member.
    Spread(Load),
    Kill,
}

#[rustfmt::skip]
const ROWS: [Row; 9] = [
    Row { name: "one node, empty blocks of 1 ms", nodes: 1, block_time: "1ms", work: Work::Blocks(1e3) },
    Row { name: "one node, empty blocks, no pause", nodes: 1, block_time: "10us", work: Work::Blocks(1e5) },
    Row { name: "three nodes, empty blocks of 1 ms", nodes: 3, block_time: "1ms", work: Work::Blocks(1e3) },
    Row { name: "one node, single posts", nodes: 1, block_time: "100ms", work: Work::Posts(Load::SINGLE) },
    Row { name: "three nodes, single posts", nodes: 3, block_time: "100ms", work: Work::Posts(Load::SINGLE) },
    Row { name: "three nodes, posts to all members", nodes: 3, block_time: "100ms", work: Work::Spread(Load::SINGLE) },
    Row { name: "three nodes, batches of 1 000", nodes: 3, block_time: "100ms", work: Work::Spread(Load::BATCHES) },
    Row { name: "SIGKILL of the leader, blocks of 10 ms", nodes: 3, block_time: "10ms", work: Work::Kill },
    Row { name: "SIGKILL of the leader, blocks of 100 ms", nodes: 3, block_time: "100ms", work: Work::Kill },
];

impl Row {
    /// Returns the unit of each table line of this row. For rates per second, higher is better. For the other
    /// units, lower is better.
    const fn units(&self) -> &'static [&'static str] {
        match self.work {
            Work::Blocks(_) => &["blocks/s", "CPU us/block"],
            Work::Posts(_) | Work::Spread(_) => &["tx/s", "CPU us/tx"],
            Work::Kill => &["ms"],
        }
    }

    /// Measures the row. If an ev-node process exits during the run, its counters are lost, so the run is
    /// repeated.
    fn measure(&self, kind: &Kind, time: Duration) -> Vec<f64> {
        for _ in 0..ATTEMPTS {
            if let Some(figures) = self.attempt(kind, time) {
                let system = if matches!(kind, Kind::Baton) { "Baton" } else { "ev-node" };
                for (value, unit) in figures.iter().zip(self.units()) {
                    eprintln!("{system}: {}: {} {unit}", self.name, figure(*value));
                }
                return figures;
            }
            assert!(matches!(kind, Kind::EvNode(_)), "{}: a node of Baton ended under the load", self.name);
            eprintln!("{}: a node of ev-node ended under the load: repeating the run", self.name);
        }
        panic!("{}: ev-node ended in each of {ATTEMPTS} runs", self.name);
    }

    fn attempt(&self, kind: &Kind, time: Duration) -> Option<Vec<f64>> {
        let fleet = Fleet::start(kind, self.nodes, self.block_time);
        let intakes: Vec<String> = fleet.nodes.iter().map(|node| node.intake.clone()).collect();
        let leader = fleet.leader();
        let (before, cpu, since) = (fleet.stats(), fleet.cpu(), Instant::now());
        match self.work {
            Work::Blocks(_) => std::thread::sleep(time),
            Work::Kill => return Some(vec![fleet.kill(leader).as_secs_f64() * 1e3]),
            Work::Posts(load) => _ = load.flood(&intakes[leader..=leader], time),
            Work::Spread(load) => _ = load.flood(&intakes, time),
        }
        let (after, took, cpu) = (fleet.stats(), since.elapsed(), fleet.cpu().saturating_sub(cpu));
        let done = match self.work {
            Work::Blocks(_) => after.blocks.checked_sub(before.blocks)?,
            _ => after.executed.checked_sub(before.executed)?,
        } as f64;
        fleet.is_whole().then(|| vec![done / took.as_secs_f64(), cpu.as_secs_f64() * 1e6 / done])
    }

    fn floor(&self) -> Vec<f64> {
        match self.work {
            Work::Blocks(most) => {
                let (time, cpu) = floor::block(self.nodes);
                vec![time.as_secs_f64().recip().min(most), cpu.as_secs_f64() * 1e6]
            }
            Work::Posts(load) | Work::Spread(load) => <[f64; 2]>::from(floor::intake(load)).to_vec(),
            // A failover needs three commits: the vote, the term's first entry, and the block.
            Work::Kill => vec![3e3 * floor::commit(self.nodes - 1, 512, Duration::ZERO).as_secs_f64()],
        }
    }
}

fn figure(value: f64) -> String {
    let decimals = usize::from(value < 100.0) + usize::from(value < 1.0);
    format!("{value:.decimals$}")
}

pub fn print(options: &Options) {
    let rows: Vec<&Row> = ROWS.iter().filter(|row| row.name.contains(&options.rows)).collect();
    assert!(!rows.is_empty(), "ROWS is a part of none of {:?}", ROWS.map(|row| row.name));
    let ev_node = std::env::var_os("BATON_EVNODE").map(PathBuf::from).map(Kind::EvNode);
    if ev_node.is_none() {
        println!(
            "ev-node is not measured: BATON_EVNODE does not name its testapp (docs/internals/interop.md)"
        );
    }
    println!("median (range) of {} runs of {:?}", options.rounds, options.time);
    println!("{:<53} {:>24} {:>26} {:>9} {:>7}", "", "ev-node", "Baton", "floor", "ratio");
    for row in rows {
        let ev_node = ev_node.as_ref().filter(|_| !matches!(row.work, Work::Spread(_)));
        let (mut own, mut peer, mut floor) = (vec![], vec![], vec![]);
        for _ in 0..options.rounds {
            floor.push(row.floor());
            own.push(row.measure(&Kind::Baton, options.time));
            peer.extend(ev_node.map(|kind| row.measure(kind, options.time)));
        }
        for (line, unit) in row.units().iter().enumerate() {
            let at = |runs: &[Vec<f64>], share| quantile(runs.iter().map(|run| run[line]), share);
            let spread = |runs: &[Vec<f64>]| {
                let [median, least, most] = [0.5, 0.0, 1.0].map(|share| figure(at(runs, share)));
                format!("{median} ({least} to {most})")
            };
            let (mut of_peer, mut ratio) = ("–".to_owned(), "–".to_owned());
            if !peer.is_empty() {
                let times = at(&own, 0.5) / at(&peer, 0.5);
                ratio = format!("{:.1} x", if unit.ends_with("/s") { times } else { times.recip() });
                of_peer = spread(&peer);
            }
            let (name, floor) = (row.name, figure(at(&floor, 0.5)));
            println!("{name:<40} {unit:<12} {of_peer:>24} {:>26} {floor:>9} {ratio:>7}", spread(&own));
        }
    }
}
