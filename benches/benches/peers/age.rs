//! Measures what a chain's age costs: two chains with the same state and retention, one ten times as long.
//!
//! `store generate` writes the blocks. A node then posts, archives and prunes them once, and each measurement starts
//! from a copy of the result.

use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use alloy_primitives::{hex, keccak256};

use crate::client::Connection;
use crate::figures::Table;
use crate::homes::{Homes, Node, da_address, sequencer_flags};
use crate::process::{Process, baton};
use crate::{Options, client, stores};

const FIRST: Node = Node(1);
const JOINING: Node = Node(2);
const RESTORED: Node = Node(3);

/// The retention, and the blocks between two snapshots.
const KEEP_BLOCKS: u64 = 1_000;
const SNAPSHOT_INTERVAL_BLOCKS: u64 = 500;
/// Size of the key-value state. An Ethereum chain's state is its genesis and the hashes of its last 8 191 blocks.
const KEYS: u64 = 10_000;
/// The store counts as compacted once its tables have kept their size for this time.
const SETTLE_TIME: Duration = Duration::from_secs(20);

/// A new member reads the chain's first DA blocks. These limits make them equally full on both chains, although each
/// chain is posted at once.
const SIZE_LIMITS: &str = "--da.max_blob_bytes 300000 --block.max_bytes 200000";

/// Each chain's name, and its flags for `init` and `store generate`.
const CHAINS: [(&str, &str, &str); 3] = [
    ("kv", "--node.prune_headers", "--txs-from ./txs"),
    ("evm", "--node.prune_headers --engine.kind evm --fund-dev-accounts", "--txs 0"),
    ("headers-kept", "", "--txs-from ./txs"),
];

fn member_flags(node: Node) -> String {
    format!(
        "{} {} --p2p.listen_address= --archive.url ./archive --raft.enable --raft.tls.insecure_loopback --raft.roster= \
         --raft.node_id node{} --raft.raft_addr 127.0.0.1:{}",
        node.flags(),
        sequencer_flags(),
        node.0,
        node.port()
    )
}

/// Returns the size of the files below `directory` that `counts` selects.
fn bytes(directory: &Path, counts: fn(&Path) -> bool) -> u64 {
    let size = |entry: fs::DirEntry| match entry.metadata() {
        Ok(metadata) if metadata.is_dir() => bytes(&entry.path(), counts),
        Ok(metadata) if counts(&entry.path()) => metadata.len(),
        // A compaction may have removed the file.
        _ => 0,
    };
    fs::read_dir(directory).into_iter().flatten().flatten().map(size).sum()
}

fn is_table(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == "sst" || extension == "blob")
}

/// Returns whether the node serves its last final block, but not this block.
fn is_pruned(node: Node, height: u64) -> bool {
    let Ok(mut connection) = Connection::to(&node.rpc()) else { return false };
    let mut has = |height: u64| {
        connection.call("GetBlock", &format!(r#"{{"height":"{height}"}}"#))["block"].is_object()
    };
    has(node.number("/da/included")) && !has(height)
}

fn await_production(homes: &Homes, node: Node, process: &mut Process) {
    homes.until(process, "production", || client::json(&node.rpc(), "/raft/node")["producing"] == true);
    // The term of the tip shows that this start has made a block.
    let term = node.number("/raft/term");
    homes.until(process, "a block", || node.number("/tip/term") >= term);
}

fn prepare(homes: &Homes, blocks: u64, init: &str, contents: &str) {
    let directory = homes.directory;
    let tx = |key: u64| {
        format!(
            "{} 0x{}\n",
            1 + key / 1_000,
            hex::encode(format!("key{key}={}", keccak256(key.to_be_bytes())))
        )
    };
    fs::write(directory.join("txs"), (0..KEYS).map(tx).collect::<String>()).expect("the disk has room");
    for name in ["archive", "key"] {
        fs::create_dir(directory.join(name)).expect("the disk has room");
    }
    let _da = Process::da(directory, &da_address(), "1s", &[]);
    let retention = format!(
        "--node.keep_blocks {KEEP_BLOCKS} --sequencer.replay_window 100 --snapshot.interval {SNAPSHOT_INTERVAL_BLOCKS} \
         --archive.snapshot_interval 1s"
    );
    homes.init(FIRST, &format!("{retention} {SIZE_LIMITS} {init}"));
    fs::copy(directory.join("node1/config/signer.json"), directory.join("key/signer.json"))
        .expect("there is a key");
    homes.run(&format!("store generate --home ./node1 --blocks {blocks} {contents}"));

    let start = |flags: &str| homes.start(&format!("start {} {flags}", member_flags(FIRST)));
    let mut node = start("");
    homes.until(&mut node, "DA", || FIRST.number("/da/included") >= blocks);
    node.kill();
    // A restore needs a snapshot below the retained blocks. Both chains end at the same distance from a snapshot.
    let goal = (blocks + 2 * KEEP_BLOCKS).next_multiple_of(SNAPSHOT_INTERVAL_BLOCKS);
    let mut node = start("--node.block_time 4ms");
    homes.until(&mut node, "snapshots", || FIRST.number("/tip/height") > goal);
    node.kill();
    let mut node = start("");
    homes.until(&mut node, "pruning", || is_pruned(FIRST, blocks));
    let mut last_change = (0, Instant::now());
    homes.until(&mut node, "compaction", || {
        let size = bytes(&directory.join("node1"), is_table);
        // The pruning of new blocks continues, and changes little.
        if size.abs_diff(last_change.0) > size / 10 {
            last_change = (size, Instant::now());
        }
        last_change.1.elapsed() > SETTLE_TIME
    });
}

/// Measures a member's disk, start and backup, and the joining of another.
fn measure_member(homes: &Homes, add: &mut dyn FnMut(&str, f64)) {
    let megabytes =
        |path: &str, counts: fn(&Path) -> bool| bytes(&homes.directory.join(path), counts) as f64 / 1e6;
    let _da = Process::da(homes.directory, &da_address(), "1s", &[]);
    let since = Instant::now();
    let mut first = homes.start(&format!("start {}", member_flags(FIRST)));
    await_production(homes, FIRST, &mut first);
    add("start to the first block, s", since.elapsed().as_secs_f64());
    // The start has moved the write-ahead log into tables.
    add(
        "tables and snapshots, MB",
        megabytes("node1", is_table) + megabytes("node1/data/snapshots", |_| true),
    );

    let since = Instant::now();
    homes.run("backup create ./backup --home ./node1");
    add("backup, s", since.elapsed().as_secs_f64());
    add("backup, MB", megabytes("backup", |_| true));

    homes.run(&format!(
        "init {} --member --join 127.0.0.1:{} --signer-from ./key --insecure-fast-kdf",
        member_flags(JOINING),
        FIRST.port()
    ));
    let tip = FIRST.number("/tip/height");
    let since = Instant::now();
    let mut joining = homes.start("start --home ./node2");
    homes.until(&mut joining, "an eligible member", || {
        let supervisor = JOINING.status("/supervisor");
        supervisor["eligible"] == true && supervisor["executed"].as_u64() >= Some(tip)
    });
    add("until a new member can lead, s", since.elapsed().as_secs_f64());
    joining.kill();
    first.kill();
}

/// Returns the time from the start of a restore from the archive to the first new block.
fn measure_restore(homes: &Homes) -> Duration {
    let _da = Process::da(homes.directory, &da_address(), "1s", &[]);
    let since = Instant::now();
    homes.run(&format!(
        "backup restore ./archive {} {} --p2p.listen_address= --others-are-gone --signer-from ./key \
         --archive.restore_without_peers",
        RESTORED.flags(),
        sequencer_flags()
    ));
    let mut restored = homes.start("start --home ./node3");
    await_production(homes, RESTORED, &mut restored);
    let took = since.elapsed();
    restored.kill();
    took
}

pub fn print(options: &Options) {
    let program = &baton();
    for (name, init, contents) in CHAINS.into_iter().filter(|(name, ..)| name.contains(&options.rows)) {
        let chains = [options.blocks, 10 * options.blocks].map(|blocks| {
            let store = options.stores.get(&format!("age-{name}-{blocks}"), |directory| {
                prepare(&Homes { program, directory }, blocks, init, contents);
            });
            (format!("{blocks} blocks"), store)
        });
        let mut table = Table::default();
        for (column, store) in (0..options.rounds).flat_map(|_| &chains) {
            let copy = stores::temporary_copy(store);
            let homes = Homes { program, directory: copy.path() };
            measure_member(&homes, &mut |row, figure| table.add(row, column, figure));
        }
        // A restore consists mostly of fixed waits, so it runs once.
        for (column, store) in &chains {
            let copy = stores::temporary_copy(store);
            let took = measure_restore(&Homes { program, directory: copy.path() });
            table.add("restore from the archive, s", column, took.as_secs_f64());
        }
        table.with_ratios(&[(chains[1].0.as_str(), chains[0].0.as_str())]).print(&format!("Age, {name}"));
    }
}
