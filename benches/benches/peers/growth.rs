//! Measures how one node scales. Each case runs at a baseline size and at ten times that size. The cases vary
//! the number of keys, stored blocks, queued transactions or bytes per block.

use std::process::Stdio;
use std::time::Instant;

use baton_benches::place;

use crate::load::Load;
use crate::process::{self, Process, baton, run, until};
use crate::{Options, client};

const DA: &str = "127.0.0.1:28500";
const RPC: &str = "127.0.0.1:28510";
const INTAKE: &str = "127.0.0.1:28511";
/// The DA server's blob size limit, enough for the largest block.
const BLOB_BYTES: &str = "52428800";

#[derive(Clone, Copy)]
struct Case {
    /// The transactions to post. Every key in their key space is written once before the measurement starts.
    load: Load,
    /// Number of transactions in the measurement.
    txs: u64,
    stored_blocks: u64,
    queued: u64,
    block_bytes: u64,
    block_ms: u64,
}

const USUAL: Case = Case {
    load: Load::BATCHES,
    txs: 2_000_000,
    stored_blocks: 1,
    queued: 100_000,
    block_bytes: 4 << 20,
    block_ms: 100,
};

/// Returns the cases, each scaled to `times` its baseline size.
fn cases(times: u64) -> [(&'static str, Case); 4] {
    let keys = Case { load: Load { keys: times * 1_000_000, ..USUAL.load }, txs: 1_000_000, ..USUAL };
    let queue = Case { queued: times * 10_000, block_bytes: 500_000, block_ms: 20, ..USUAL };
    let load = Load { bytes: 1_000, ..USUAL.load };
    let (queued, block_bytes, block_ms) = (times * 6_000, times * 5_000_000, times * 200);
    [
        ("1 and 10 million keys", keys),
        ("100 000 and 1 million stored blocks", Case { stored_blocks: times * 100_000, ..USUAL }),
        ("10 000 and 100 000 queued", queue),
        ("blocks of 5 and 50 MB", Case { load, txs: 300_000, queued, block_bytes, block_ms, ..USUAL }),
    ]
}

/// Waits until the node produces a block.
fn await_block() {
    until("production", || client::json(RPC, "/raft/node")["producing"] == true);
    let blocks = client::stats(INTAKE).blocks;
    until("a block", || client::stats(INTAKE).blocks > blocks);
}

/// Waits until DA has included all current blocks. Times out only if inclusion stalls.
fn await_da() {
    let included = || client::json(RPC, "/status")["da"]["included"].as_u64().unwrap_or_default();
    until("a block", || client::stats(INTAKE).blocks > 0);
    let (tip, mut reached) = (client::stats(INTAKE).blocks, included());
    while reached < tip {
        until("the DA layer", || included() > reached);
        reached = included();
    }
}

impl Case {
    /// Runs the case and returns three figures:
    ///
    /// 1. CPU microseconds per transaction, including DA submission
    /// 2. peak memory in MiB
    /// 3. seconds from a restart to the first block
    fn measure(self) -> [f64; 3] {
        let directory = place::directory();
        let (log, passphrase) = (directory.path().join("log"), process::passphrase(directory.path()));
        let _da = Process::da(directory.path(), DA, "1s", &["--max-blob-size", BLOB_BYTES]);
        let home = directory.path().join("node").display().to_string();
        let node = ["--home", &home, "--signer.passphrase_file", &passphrase, "--node.aggregator"];
        let command = |words: &str| run(&baton(), &log, &words.split(' ').chain(node).collect::<Vec<_>>());
        let Self { load, txs, stored_blocks, queued, block_bytes, block_ms } = self;
        command("init --chain_id growth");
        command(&format!("store generate --txs 0 --blocks {stored_blocks}"));
        let start = format!(
            "start --rpc.address {RPC} --kv-endpoint {INTAKE} --p2p.listen_address= --log.level warn \
             --da.address http://{DA} --da.namespace growth --da.block_time 1s --da.mempool_ttl 1 \
             --da.max_blob_bytes {} --block.max_bytes {block_bytes} --node.block_time {block_ms}ms",
            block_bytes.max(USUAL.block_bytes) + (1 << 20)
        );
        let start: Vec<&str> = start.split(' ').chain(node).collect();

        let filling = Process::start(&baton(), &log, Stdio::null(), &start);
        await_da();
        load.feed(INTAKE, load.keys, queued);
        await_da();
        drop(filling);

        let since = Instant::now();
        let node = Process::start(&baton(), &log, Stdio::null(), &start);
        await_block();
        let (start_up, pid) = (since.elapsed(), node.0.id());
        let before = process::cpu(pid);
        load.feed(INTAKE, txs, queued);
        await_da();
        let cpu = (process::cpu(pid) - before).as_secs_f64() * 1e6 / txs as f64;
        let peak = process::memory(pid, "VmHWM");
        eprintln!("{cpu:.1} CPU us/tx, peak {peak:.1} MiB, start-up {start_up:.2?}");
        [cpu, peak, start_up.as_secs_f64()]
    }
}

pub fn print(options: &Options) {
    println!("{:<36} {:>24} {:>24} {:>14}", "one node", "CPU us/tx", "peak MiB", "start-up s");
    let pairs = cases(1).into_iter().zip(cases(10));
    for ((name, small), (_, large)) in pairs.filter(|((name, _), _)| name.contains(&options.rows)) {
        let (small, large) = (small.measure(), large.measure());
        let both = |at: usize| format!("{:.1}, {:.1}: {:.2} x", small[at], large[at], large[at] / small[at]);
        println!("{name:<36} {:>24} {:>24} {:>8.2}, {:.2}", both(0), both(1), small[2], large[2]);
    }
}
