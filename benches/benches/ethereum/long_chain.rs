//! Builds the same long chain in Baton and geth: `baton store generate`, `debug_getRawBlock`, `geth import`.
//!
//! Most blocks are empty. The chain has Cancun's rules and no system contracts, so an empty block changes no
//! state and is cheap to build.

use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::path::PathBuf;
use std::time::Duration;

use alloy_consensus::TxEip1559;
use alloy_primitives::{Address, hex};
use baton_benches::place;
use jiff::Timestamp;
use serde_json::{Value, json};

use crate::genesis::Genesis;
use crate::options::{Kind, Options, System};
use crate::rpc::quantity;
use crate::site::Site;
use crate::stores;
use crate::txs::{self, SENDERS, Workload};

/// Number of blocks with one transfer of the frequent token.
const FREQUENT_BLOCKS: u64 = 10_000;
/// Number of full blocks. Each has a transfer of the frequent token per sender, and one of the rare token.
const FULL_BLOCKS: u64 = 10;
/// The recipient of the rare token.
pub const RARE_RECIPIENT: Address = Address::repeat_byte(0xaa);
/// Blocks per request of the export.
const EXPORT_BATCH: u64 = 1_000;
/// Maximum starts of geth until it reports a complete log index.
const MAX_STARTS: usize = 10;

/// Returns up to `count` evenly spaced heights.
fn spread(blocks: u64, count: u64) -> impl Iterator<Item = u64> {
    let step = blocks.div_ceil(count);
    (step..=blocks).step_by(step as usize)
}

pub fn full_blocks(blocks: u64) -> impl Iterator<Item = u64> {
    spread(blocks, FULL_BLOCKS)
}

/// Returns each selected single node and geth, with its store.
pub fn prepare<'a>(options: &'a Options, genesis: &Genesis) -> Vec<(&'a System, PathBuf)> {
    let (preparer, file) = (&System::preparer(), genesis_file(genesis));
    let baton = options.stores.get(&format!("blocks-{}-baton", options.blocks), |directory| {
        let site = Site { options, system: preparer, directory };
        assert!(preparer.has_flag("store generate", "--txs-from"), "prepare STORES with a newer version");
        init_in_the_past(&site, &file).and_then(|()| generate(&site, genesis)).expect("the disk has room");
    });
    let mut chains: Vec<_> = options.systems_of(Kind::One).map(|system| (system, baton.clone())).collect();
    for system in options.systems_of(Kind::Geth) {
        let store = options.stores.get(&format!("blocks-{}-geth", options.blocks), |directory| {
            let (copy, blocks) = (stores::temporary_copy(&baton), directory.join("blocks.rlp"));
            let source = Site { options, system: preparer, directory: copy.path() };
            File::create(&blocks).and_then(|file| export(&source, file)).expect("the disk has room");
            let site = Site { options, system, directory };
            site.init(&file, "");
            site.run("import --datadir ./node0 ./blocks.rlp");
            fs::remove_file(blocks).expect("the file was created");
            index_logs(&site);
        });
        chains.push((system, store));
    }
    chains
}

fn genesis_file(genesis: &Genesis) -> Value {
    let mut file = genesis.file();
    file["alloc"] = genesis.alloc().into();
    let config = file["config"].as_object_mut().expect("a genesis has a configuration");
    config.retain(|key, _| key != "pragueTime" && key != "osakaTime");
    file
}

/// Creates a home whose chain begins one second per block ago, because geth requires rising timestamps. A
/// draft home provides the key and the genesis.
fn init_in_the_past(site: &Site, file: &Value) -> io::Result<()> {
    let directory = place::directory();
    let draft = Site { directory: directory.path(), ..*site };
    draft.init(file, "");
    let (from, to) = (draft.home(0).join("config"), site.home(0).join("config"));
    let mut chain: Value = serde_json::from_slice(&fs::read(from.join("genesis.json"))?)?;
    chain["start_time"] = (Timestamp::now() - Duration::from_secs(site.options.blocks)).to_string().into();
    fs::create_dir_all(&to)?;
    fs::write(to.join("genesis.json"), chain.to_string())?;
    fs::copy(from.join("signer.json"), to.join("signer.json"))?;
    site.init(file, "--new-chain");
    Ok(())
}

fn generate(site: &Site, genesis: &Genesis) -> io::Result<()> {
    let blocks = site.options.blocks;
    let mut planned: Vec<_> = spread(blocks, FREQUENT_BLOCKS).zip((0..SENDERS).cycle()).collect();
    planned.extend(full_blocks(blocks).flat_map(|height| (0..=SENDERS).map(move |sender| (height, sender))));
    planned.sort_unstable();
    let (mut file, mut nonces) =
        (BufWriter::new(File::create(site.directory.join("txs"))?), [0; SENDERS + 1]);
    for (height, sender) in planned {
        let tx = match sender {
            SENDERS => txs::token_transfer(genesis.tokens[1], RARE_RECIPIENT),
            _ => Workload::Erc20.tx(genesis, sender, nonces[sender]),
        };
        writeln!(
            file,
            "{height} {}",
            genesis.senders[sender].0.raw(TxEip1559 { nonce: nonces[sender] as u64, ..tx })
        )?;
        nonces[sender] += 1;
    }
    file.flush()?;
    site.run(&format!("store generate --home ./node0 --blocks {blocks} --interval 1s --txs-from ./txs"));
    // Earlier binaries can open this home as long as it is never started and has no newer settings.
    let settings = json!({
        "node": { "aggregator": true },
        "engine": { "kind": "evm" },
        "da": { "namespace": "bench" },
        "p2p": { "listen_address": "" },
        "kv": { "listen": "" },
    });
    fs::write(site.home(0).join("config/evnode.yaml"), settings.to_string())
}

fn export(site: &Site, file: File) -> io::Result<()> {
    let (network, blocks) = (site.start_for_reads(), site.options.blocks);
    network.await_executed(blocks);
    let (mut rpc, mut file) = (network.client(0), BufWriter::new(file));
    for first in (1..=blocks).step_by(EXPORT_BATCH as usize) {
        let heights = first..=blocks.min(first + EXPORT_BATCH - 1);
        for block in rpc.call_each("debug_getRawBlock", heights.map(|height| json!([quantity(height)]))) {
            file.write_all(
                &block.as_str().and_then(|block| hex::decode(block).ok()).expect("a block in hex"),
            )?;
        }
    }
    file.flush()
}

/// Runs geth until its log index covers the chain. geth reports the index's range only in its log, at a start.
fn index_logs(site: &Site) {
    for _ in 0..MAX_STARTS {
        let network = site.start_for_reads();
        assert_eq!(network.height(), site.options.blocks, "geth's import is incomplete");
        network.await_quiet();
        network.stop();
        let log = fs::read_to_string(site.log()).expect("geth has a log");
        if log.lines().any(|line| line.contains("firstblock=0 ") && line.contains("headindexed=true")) {
            return;
        }
    }
    panic!("geth's log index is incomplete after {MAX_STARTS} starts");
}
