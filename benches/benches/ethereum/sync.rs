//! Measures a new full node that executes a whole chain from each source, beside `geth import`.

use std::fs;
use std::thread::sleep;
use std::time::{Duration, Instant};

use baton_benches::place;

use crate::genesis::Genesis;
use crate::load::{self, Run, Traffic};
use crate::network::Network;
use crate::options::{Kind, Options};
use crate::site::Site;
use crate::table::Table;
use crate::txs::Sender;
use crate::usage::Usage;

const SOURCES: [&str; 3] = ["a peer", "the archive", "DA"];

/// Transactions per request, and so about per block, in a chain of small blocks.
const SMALL_BLOCK_TXS: usize = 10;

/// Longer than `archive.interval`, after which the archive has every signed block.
const ARCHIVE_DELAY: Duration = Duration::from_secs(3);

/// The size of a chain's blocks.
#[derive(Clone, Copy)]
enum Blocks {
    Small,
    Full,
}

pub fn print(options: &Options, genesis: &Genesis) {
    for workload in &options.workloads {
        let senders = workload.sign(genesis, options.txs_per_sender);
        for (blocks, name) in [(Blocks::Small, "small"), (Blocks::Full, "full")] {
            let mut table = Table::default();
            for system in (0..options.rounds).flat_map(|_| &options.systems) {
                let directory = place::directory();
                let site = Site { options, system, directory: directory.path() };
                match system.kind {
                    Kind::One => measure_baton(&site, genesis, &senders, blocks, &mut table),
                    Kind::Geth => measure_geth(&site, genesis, &senders, blocks, &mut table),
                    Kind::Quorum => {}
                }
            }
            let title = format!("A new full node: {} in {name} blocks", workload.name());
            table.with_ratios(&options.comparisons()).print(&title);
        }
    }
}

/// Mines all transactions of `senders`.
fn fill(site: &Site<'_>, network: &Network, senders: &[Sender], blocks: Blocks, table: &mut Table) -> Run {
    let Options { window, connections, .. } = *site.options;
    let run = match blocks {
        Blocks::Small => {
            let traffic = Traffic { connections: 1, batch: SMALL_BLOCK_TXS, rate: Some(1_000.0) };
            load::run_with(network, senders, window, traffic)
        }
        Blocks::Full => load::run(network, senders, window, connections),
    };
    table.add("transactions per block", &site.system.name, run.txs / run.blocks.clone().count() as f64);
    run
}

fn add_times(table: &mut Table, column: &str, source: &str, (elapsed, cpu): (Duration, Duration), txs: f64) {
    for (row, time) in [("time", elapsed), ("CPU", cpu)] {
        table.add(
            &format!("from {source}: {row} per transaction, µs"),
            column,
            time.as_secs_f64() * 1e6 / txs,
        );
    }
}

fn measure_baton(site: &Site<'_>, genesis: &Genesis, senders: &[Sender], blocks: Blocks, table: &mut Table) {
    let block_time = match blocks {
        Blocks::Small => "5ms",
        Blocks::Full => "100ms",
    };
    fs::create_dir(site.directory.join("archive")).expect("the directory is writable");
    site.init(&genesis.file(), "");
    let listen_address = site.free_multiaddr();
    let source = site.start(&format!(
        "--node.lazy_mode --node.lazy_block_interval 1s --node.block_time {block_time} --snapshot.interval 0 \
         --da.batching_strategy immediate --archive.url ./archive --p2p.listen_address {listen_address}"
    ));
    let run = fill(site, &source, senders, blocks, table);
    let last = *run.blocks.end();
    let began = Instant::now();
    source.await_da();
    sleep(ARCHIVE_DELAY.saturating_sub(began.elapsed()));
    let all_flags = [
        format!("--da.address= --p2p.peers {listen_address}/p2p/{}", source.peer_id()),
        "--da.address= --archive.url ./archive".to_owned(),
        format!("--da.address http://{}", source.da_address()),
    ];
    for (name, flags) in SOURCES.into_iter().zip(all_flags) {
        let node = site.start_full_node(&format!("--snapshot.join_blocks 0 {flags}"));
        let began = Instant::now();
        let joined = Network::new(vec![node], None, site.log());
        joined.await_executed(last);
        add_times(table, &site.system.name, name, (began.elapsed(), joined.cpu()), run.txs);
        assert_eq!(joined.client(0).block_hash(last), source.client(0).block_hash(last));
        drop(joined);
        fs::remove_dir_all(site.home(1)).expect("the node has ended");
    }
}

/// geth imports a chain of its own, because it refuses two blocks within a second.
fn measure_geth(site: &Site<'_>, genesis: &Genesis, senders: &[Sender], blocks: Blocks, table: &mut Table) {
    site.init(&genesis.file(), "");
    let period = match blocks {
        Blocks::Small => 0,
        Blocks::Full => 1,
    };
    let source = site.start_geth(&format!("--dev.period {period} --verbosity 2"));
    let run = fill(site, &source, senders, blocks, table);
    source.stop();
    site.run("export --datadir ./node0 ./blocks");
    site.run("init --datadir ./node1 ./node0/config/eth-genesis.json");
    let began = Instant::now();
    let usage = Usage::of_children(|| site.run("import --nocompaction --datadir ./node1 ./blocks"));
    let times = (began.elapsed(), usage.cpu);
    for name in SOURCES {
        add_times(table, &site.system.name, name, times, run.txs);
    }
}
