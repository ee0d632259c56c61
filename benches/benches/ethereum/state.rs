//! Measures the costs that grow with the state: updates of slots, and a snapshot's import by a new full node.
//!
//! One contract holds all slots. Their keys are hashes, like those of a token's balances.

use std::ops::Range;
use std::path::PathBuf;
use std::thread::sleep;
use std::time::{Duration, Instant};

use alloy_consensus::TxEip1559;
use alloy_primitives::{Address, hex, keccak256};
use serde_json::{Value, json};

use crate::client;
use crate::genesis::{Genesis, word};
use crate::network::{BACKGROUND_TIMEOUT, Network};
use crate::options::{Kind, Options, System};
use crate::process::{self, until};
use crate::rpc::{self, quantity};
use crate::site::Site;
use crate::stored::{GETH_UNWRITTEN_BLOCKS, file_bytes};
use crate::table::Table;
use crate::usage::Usage;
use crate::{counts, stores, txs};

const WRITER: Address = Address::repeat_byte(0xfb);
/// Writes one slot for each number from the first word of the input up to the second, exclusively. The values
/// have eight bytes, and depend on the third word.
const WRITER_CODE: &str = concat!(
    "0x602035",         // number = input[1]
    "5b60019003",       // loop: number -= 1
    "805f5260205f20",   // key = keccak(number)
    "6040358160c01c18", // value = input[2] ^ key >> 192
    "9055",             // sstore(key, value)
    "5f358111600357",   // if number > input[0], jump to loop
);
/// Gas of a new slot, with the loop around it.
const GAS_PER_SLOT: u64 = 22_300;
/// New slots per block during growth. Large blocks rewrite the upper trie nodes less often.
const GROWTH_SLOTS: u64 = 200_000;
/// A block stays below half of this limit, so the base fee does not rise.
const GAS_LIMIT: u64 = 10_000_000_000;
/// Number of blocks whose states and trie checkpoints are kept. The measurement begins once they are pruned.
const KEPT_BLOCKS: u64 = 300;
/// A shorter run would leave many of its compactions to the time after it.
const UPDATE_BLOCKS: u64 = 600;
const UPDATES_PER_BLOCK: u64 = 1_000;

/// Few empty blocks, no automatic snapshots, and no limits for a transaction. A snapshot is complete once its block
/// is final, so blocks are posted at once.
const FLAGS: &str = "--node.lazy_mode --node.lazy_block_interval 3s --node.block_time 10ms \
    --snapshot.interval 0 --eth.max_tx_tip 0 --eth.max_tx_gas 0 --engine.call_timeout 600s \
    --da.batching_strategy immediate";

pub fn print(options: &Options, genesis: &Genesis) {
    for slots in &options.slots {
        let mut table = Table::default();
        let systems = (0..options.rounds).flat_map(|_| &options.systems);
        for system in systems.filter(|system| matches!(system.kind, Kind::One | Kind::Geth)) {
            let copy = stores::temporary_copy(&prepare(options, system, genesis, *slots));
            let site = Site { options, system, directory: copy.path() };
            measure_updates(&site, genesis, *slots, &mut table);
            if system.kind == Kind::One {
                measure_import(&site, &mut table);
            }
        }
        table.with_ratios(&options.comparisons()).print(&format!("{slots} slots in one contract"));
    }
}

/// Returns the store for a system. All versions of Baton share one.
pub fn prepare(options: &Options, system: &System, genesis: &Genesis, slots: u64) -> PathBuf {
    let preparer = System::preparer();
    let is_geth = system.kind == Kind::Geth;
    let (name, system) = if is_geth { ("geth", system) } else { ("baton", &preparer) };
    options.stores.get(&format!("slots-{slots}-{name}"), |directory| {
        let site = Site { options, system, directory };
        site.init(&genesis_file(genesis), "");
        let mut network = start(&site, if is_geth { "--cache.gc 0" } else { "--eth.proof_changes 0" });
        for first in (0..slots).step_by(GROWTH_SLOTS as usize) {
            write(&mut network, genesis, first..slots.min(first + GROWTH_SLOTS), 0);
        }
        if is_geth {
            // These blocks change no slot. They move the state from geth's memory into its database.
            for _ in 0..GETH_UNWRITTEN_BLOCKS {
                write(&mut network, genesis, 0..1, 0);
            }
        }
        network.await_quiet();
        network.stop();
        // A restart moves the write-ahead log into tables. Otherwise each measurement would replay it.
        start(&site, "").stop();
    })
}

/// Returns a genesis with Prague's rules, because Osaka limits a transaction to about 750 new slots.
fn genesis_file(genesis: &Genesis) -> Value {
    let mut file = genesis.file();
    file["config"].as_object_mut().expect("a genesis has a configuration").remove("osakaTime");
    file["gasLimit"] = quantity(GAS_LIMIT).into();
    file["alloc"][WRITER.to_string()] = json!({ "balance": "0x0", "nonce": "0x1", "code": WRITER_CODE });
    file
}

/// Starts a node that makes a block for each transaction, and waits for its background work.
fn start(site: &Site<'_>, flags: &str) -> Network {
    let network = if site.system.kind == Kind::Geth {
        site.start_geth(&format!("--dev.period 0 --verbosity 2 {flags}"))
    } else {
        site.start(&format!("{FLAGS} {flags}"))
    };
    network.await_quiet();
    network
}

/// Polls for work whose duration grows with the state.
fn await_work(what: &str, pause: Duration, mut is_done: impl FnMut() -> bool) {
    let since = Instant::now();
    while !is_done() {
        assert!(since.elapsed() < BACKGROUND_TIMEOUT, "waited {BACKGROUND_TIMEOUT:?} for {what}");
        sleep(pause);
    }
}

/// Writes the slots of `numbers` in one transaction, and waits for its receipt.
fn write(network: &mut Network, genesis: &Genesis, numbers: Range<u64>, version: u64) {
    let (key, sender) = &genesis.senders[0];
    let (mut rpc, mut nonce) = (network.client(0), 0);
    until("the nonce", || {
        let count = rpc.try_number("eth_getTransactionCount", &json!([sender, "latest"]));
        count.map(|count| nonce = count).is_some()
    });
    let words = [numbers.start, numbers.end, version].map(|number| word(number.into()));
    let gas = 50_000 + GAS_PER_SLOT * (numbers.end - numbers.start);
    let raw = key.raw(TxEip1559 { nonce, ..txs::call(WRITER, gas, words.into_iter().flatten().collect()) });
    let submit = [rpc::request(0, "eth_sendRawTransaction", &json!([hex::encode_prefixed(&raw)]))];
    until("the pool", || rpc.submit(&submit, &[0]).is_empty());
    let request = rpc::request(0, "eth_getTransactionReceipt", &json!([keccak256(raw)]));
    await_work("a receipt", Duration::from_millis(20), || {
        assert!(network.nodes[0].process.runs(), "the node has exited");
        let reply: Value = serde_json::from_str(&rpc.post(&request).unwrap_or_default()).unwrap_or_default();
        let status = rpc::number(&reply["result"]["status"]);
        assert_ne!(status, Some(0), "the transaction failed");
        status.is_some()
    });
}

/// Makes one block for each number in `blocks`, and returns the number of updated slots.
fn update(network: &mut Network, genesis: &Genesis, slots: u64, blocks: Range<u64>) -> u64 {
    let mut updates = 0;
    for block in blocks {
        let first = block * UPDATES_PER_BLOCK % slots;
        let end = slots.min(first + UPDATES_PER_BLOCK);
        write(network, genesis, first..end, block + 1);
        updates += end - first;
    }
    updates
}

fn measure_updates(site: &Site<'_>, genesis: &Genesis, slots: u64, table: &mut Table) {
    let pruning = match site.system.kind {
        Kind::Geth => format!("--history.state {KEPT_BLOCKS}"),
        _ => format!("--eth.keep_states {KEPT_BLOCKS} --eth.proof_blocks {KEPT_BLOCKS}"),
    };
    let mut network = start(site, &pruning);
    update(&mut network, genesis, slots, 0..KEPT_BLOCKS);
    network.await_quiet();
    let before = Usage::of(&network.nodes[0]);
    let updates = update(&mut network, genesis, slots, KEPT_BLOCKS..KEPT_BLOCKS + UPDATE_BLOCKS);
    network.await_quiet();
    let running = Usage::of(&network.nodes[0]).since(before);
    let peak = process::memory(network.nodes[0].pid(), "VmHWM");
    // A node may defer its writes until it stops.
    let stopped = Usage::until_exit(network.nodes.remove(0)).since(before);
    let (column, updates) = (site.system.name.as_str(), updates as f64);
    for (row, usage) in [("one update", running), ("one update, with the next stop", stopped)] {
        table.add(&format!("{row}: CPU, µs"), column, usage.cpu.as_secs_f64() * 1e6 / updates);
        table.add(&format!("{row}: written, bytes"), column, usage.written / updates);
    }
    table.add("updates: peak memory, MiB", column, peak);
}

fn measure_import(site: &Site<'_>, table: &mut Table) {
    let listen_address = site.free_multiaddr();
    let source = start(site, &format!("--p2p.listen_address {listen_address}"));
    site.run("snapshot create --home ./node0");
    let bytes = file_bytes(&site.home(0).join("data/snapshots"), "").expect("the snapshot is complete");
    let (column, height) = (site.system.name.as_str(), source.height());
    table.add("snapshot, MB", column, bytes as f64 / 1e6);
    // A node accepts a snapshot only with two later blocks. Until then it executes blocks, which would count as import.
    source.await_executed(height + 2);

    let peer = format!("{listen_address}/p2p/{}", source.peer_id());
    // A node that has executed this many blocks keeps its history, and takes no snapshot.
    let mut node = site
        .start_full_node(&format!("--da.address= --p2p.peers {peer} --snapshot.join_blocks {KEPT_BLOCKS}"));
    let rpc = node.rpc.clone().expect("Baton has an RPC address");
    await_work("the import", Duration::from_secs(1), || {
        assert!(node.process.runs(), "the full node has exited");
        counts::sum(&client::get(&rpc, "/metrics"), &["evnode_snapshot_taken_total"]) >= Some(1.0)
    });
    let joined = Network::new(vec![node], None, site.log());
    joined.await_quiet();
    let usage = Usage::of(&joined.nodes[0]);
    table.add("import: CPU, s", column, usage.cpu.as_secs_f64());
    table.add("import: written, MB", column, usage.written / 1e6);
    table.add("import: peak memory, MiB", column, process::memory(joined.nodes[0].pid(), "VmHWM"));

    // A block's hash covers its state root.
    let next = height + 1;
    joined.await_executed(next);
    assert_eq!(joined.client(0).block_hash(next), source.client(0).block_hash(next));
}
