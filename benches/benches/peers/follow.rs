//! Measures how fast a new full node executes a chain from one peer, beside an earlier binary.

use std::env;
use std::path::PathBuf;
use std::time::Instant;

use crate::client::Connection;
use crate::figures::Table;
use crate::homes::{Homes, Node, sequencer_flags};
use crate::process::{self, baton};
use crate::{Options, stores};

const SOURCE: Node = Node(1);
const FOLLOWER: Node = Node(2);

/// Each chain's name, and its flags for `init` and `store generate`.
const CHAINS: [(&str, &str, &str); 3] = [
    ("kv-empty", "", "--txs 0"),
    ("kv-1kB", "", "--txs 1 --tx-bytes 1000"),
    ("evm-empty", "--engine.kind evm --fund-dev-accounts", "--txs 0"),
];

fn listen_address(node: Node) -> String {
    format!("/ip4/127.0.0.1/tcp/{}", node.port())
}

/// Returns the blocks per second, and the CPU microseconds per block of the full node and of its peer. No DA server
/// runs, so the peer is the only source. The peer makes no blocks meanwhile.
fn measure(homes: &Homes, blocks: u64) -> [f64; 3] {
    let address = listen_address(SOURCE);
    let mut source = homes.start(&format!(
        "start {} {} --p2p.listen_address {address}",
        SOURCE.flags(),
        sequencer_flags()
    ));
    homes.until(&mut source, "the peer", || SOURCE.number("/supervisor/executed") >= blocks);
    homes.run(&format!(
        "init {} --genesis ./node1/config/genesis.json --node.aggregator=false --da.address= --da.namespace bench \
         --snapshot.join_blocks 0 --p2p.listen_address {} --p2p.peers {address}/p2p/{}",
        FOLLOWER.flags(),
        listen_address(FOLLOWER),
        peer_id(SOURCE)
    ));
    let mut follower = homes.start("start --home ./node2");
    let executed = || FOLLOWER.number("/follow/executed");
    homes.until(&mut follower, "the first block", || executed() > 0);
    let pids = [follower.0.id(), source.0.id()];
    let from = executed();
    let before = pids.map(process::cpu);
    let since = Instant::now();
    homes.until(&mut follower, "the last block", || executed() >= blocks);
    let count = blocks.saturating_sub(from) as f64;
    let micros = |node: usize| (process::cpu(pids[node]) - before[node]).as_secs_f64() * 1e6 / count;
    let figures = [count / since.elapsed().as_secs_f64(), micros(0), micros(1)];
    follower.kill();
    source.kill();
    figures
}

fn peer_id(node: Node) -> String {
    let request = b"POST /evnode.v1.P2PService/GetNetInfo HTTP/1.1\r\nHost: localhost\r\n\
                    Content-Type: application/json\r\nContent-Length: 2\r\n\r\n{}";
    let (_, body) =
        Connection::to(&node.rpc()).and_then(|mut to| to.exchange(request)).expect("the node replies");
    let reply: serde_json::Value = serde_json::from_slice(&body).expect("the reply is JSON");
    reply["netInfo"]["id"].as_str().expect("the node has a peer id").to_owned()
}

pub fn print(options: &Options) {
    let before = env::var_os("BATON_BEFORE").map(|path| ("before", PathBuf::from(path)));
    let programs: Vec<_> = before.into_iter().chain([("now", baton())]).collect();
    let blocks = options.blocks;
    let mut table = Table::default();
    for (name, init, contents) in CHAINS.into_iter().filter(|(name, ..)| name.contains(&options.rows)) {
        let store = options.stores.get(&format!("follow-{name}-{blocks}"), |directory| {
            // Both binaries can open a home of the earlier one.
            let homes = Homes { program: &programs[0].1, directory };
            homes.init(SOURCE, init);
            homes.run(&format!("store generate --home ./node1 --blocks {blocks} {contents}"));
        });
        for (column, program) in (0..options.rounds).flat_map(|_| &programs) {
            let copy = stores::temporary_copy(&store);
            let figures = measure(&Homes { program, directory: copy.path() }, blocks);
            for (row, figure) in ["blocks/s", "CPU µs", "the peer's CPU µs"].into_iter().zip(figures) {
                table.add(&format!("{name}, {row}"), column, figure);
            }
        }
    }
    table.with_ratios(&[("now", "before")]).print(&format!("Following {blocks} blocks"));
}
