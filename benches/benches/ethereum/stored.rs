//! Measures the disk space of a transaction on one node, after a full compaction.

use std::path::Path;
use std::{fs, io};

use baton_benches::place;
use baton_storage::Family;
use rocksdb::{BottommostLevelCompaction, Cache, CompactOptions, DB, Env};

use crate::genesis::Genesis;
use crate::load;
use crate::network::BLOCKS_OF_100_MS;
use crate::options::{Kind, Options};
use crate::process::until;
use crate::site::Site;
use crate::table::Table;
use crate::txs::{self, ALL_SENDERS, SENDERS, Workload};

/// Number of recent blocks whose state geth keeps in memory, and in a journal while it is stopped.
pub const GETH_UNWRITTEN_BLOCKS: usize = 128;

const CACHE_BYTES: usize = 16 << 20;

pub fn print(options: &Options, genesis: &Genesis) {
    let mut table = Table::default();
    for workload in &options.workloads {
        let senders = workload.sign(genesis, options.txs_per_sender);
        for system in (0..options.rounds).flat_map(|_| &options.systems) {
            let directory = place::directory();
            let site = Site { options, system, directory: directory.path() };
            site.init(&genesis.file(), BLOCKS_OF_100_MS);
            let network = site.start("");
            let run = load::run(&network, &senders, options.window, options.connections);
            workload.check(genesis, &mut network.client(0), &senders);
            network.await_da();
            network.stop();
            let bytes = if system.kind == Kind::Geth {
                write_geth_state(&site, genesis, *workload);
                geth_bytes(&site)
            } else {
                baton_bytes(&site)
            };
            let name = workload.name();
            table.add(&format!("{name}: bytes"), &system.name, bytes as f64 / run.txs);
            let blocks = run.blocks.count() as f64;
            table.add(&format!("{name}: transactions per block"), &system.name, run.txs / blocks);
        }
    }
    table.with_ratios(&options.comparisons()).print("Stored per transaction on one node, after compaction");
}

/// Returns the size of a store without Raft's log, which keeps a bounded number of entries.
fn baton_bytes(site: &Site<'_>) -> u64 {
    let path = site.home(0).join("data/baton");
    let db = open_with_stored_options(&path).expect("the node has left a store");
    let mut total = 0;
    for family in Family::ALL {
        let bytes = compacted_bytes(&db, family).expect("the disk has room");
        eprintln!("    {}: {bytes} bytes", family.name());
        if family != Family::Log {
            total += bytes;
        }
    }
    total
}

/// Opens a database with the options of its last run, so that a compaction writes the same files as the node's.
fn open_with_stored_options(path: &Path) -> Result<DB, rocksdb::Error> {
    let cache = Cache::new_lru_cache(CACHE_BYTES);
    let (options, families) = rocksdb::Options::load_latest(path, Env::new()?, false, cache)?;
    DB::open_cf_descriptors(&options, path, families)
}

/// Rewrites a whole column family, and returns the bytes in its table and blob files.
fn compacted_bytes(db: &DB, family: Family) -> Result<u64, rocksdb::Error> {
    let handle = db.cf_handle(family.name()).expect("the node creates every family");
    db.flush_cf(handle)?;
    let mut options = CompactOptions::default();
    // Otherwise RocksDB only moves a lone file down, with its deleted records.
    options.set_bottommost_level_compaction(BottommostLevelCompaction::Force);
    db.compact_range_cf_opt(handle, None::<&[u8]>, None::<&[u8]>, &options);
    let mut bytes = 0;
    for property in ["rocksdb.live-sst-files-size", "rocksdb.live-blob-file-size"] {
        bytes += db.property_int_value_cf(handle, property)?.unwrap_or_default();
    }
    Ok(bytes)
}

/// Moves the workload's state into geth's database: runs geth without a write buffer, and adds small blocks.
fn write_geth_state(site: &Site<'_>, genesis: &Genesis, workload: Workload) {
    let unused = (workload as usize + 1) * SENDERS % ALL_SENDERS;
    let to_self = |sender: usize, _| txs::transfer(genesis.senders[sender].1);
    let senders = txs::sign(genesis, unused..unused + 1, GETH_UNWRITTEN_BLOCKS, to_self);
    let network = site.start_geth("--dev.period 0 --cache.gc 0 --verbosity 2");
    let mut rpc = network.client(0);
    for nonce in 0..GETH_UNWRITTEN_BLOCKS {
        until("geth's pool", || rpc.submit(&senders[0].requests, &[nonce]).is_empty());
        until("geth's block", || txs::nonces(&mut rpc, &senders)[0] > nonce);
    }
    network.stop();
}

/// Returns the size of geth's table files, and of its flat files with old blocks and states.
fn geth_bytes(site: &Site<'_>) -> u64 {
    site.run("db compact --datadir ./node0");
    let data = site.home(0).join("geth");
    let size = |directory, suffix| file_bytes(&data.join(directory), suffix).expect("geth has stopped");
    let tables = size("chaindata", ".sst");
    let ancient = size("chaindata/ancient", "");
    eprintln!("    tables: {tables}, ancient: {ancient}, journal: {} bytes", size("triedb", ""));
    tables + ancient
}

/// Adds up the files below `directory` whose names end with `suffix`.
pub fn file_bytes(directory: &Path, suffix: &str) -> io::Result<u64> {
    let mut bytes = 0;
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let metadata = entry.metadata()?;
        if metadata.is_dir() {
            bytes += file_bytes(&entry.path(), suffix)?;
        } else if entry.file_name().to_string_lossy().ends_with(suffix) {
            bytes += metadata.len();
        }
    }
    Ok(bytes)
}
