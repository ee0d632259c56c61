//! Measures the CPU time per gas of each family of opcodes and of each precompile, in a call and in a block.

#[path = "../../../tests/processes/tests/evm_abuse/workloads.rs"]
mod contracts;

use std::thread::sleep;
use std::time::Duration;

use alloy_consensus::TxEip1559;
use alloy_primitives::{Address, hex};
use baton_benches::place;
use serde_json::{Value, json};

use self::contracts::Workload;
use crate::genesis::Genesis;
use crate::network::{BLOCKS_OF_100_MS, Network};
use crate::options::Options;
use crate::process::until;
use crate::rpc::{self, quantity};
use crate::site::Site;
use crate::table::Table;
use crate::txs;

/// The gas of each transaction, just below Osaka's cap.
const GAS: u64 = 16_000_000;

/// The slots that this much gas can read.
const SLOTS: u64 = 8_000;

/// Number of copies of a cheap body in one turn of its loop.
const COPIES: usize = 20;

/// Interval between two requests for a receipt. They count towards the block.
const POLL: Duration = Duration::from_millis(100);

/// Returns the loops over opcodes that [`Workload::all`] lacks. Each body leaves a counter on the stack.
fn opcode_loops(callee: Address) -> Vec<Workload> {
    let divisor = [&hex!("77")[..], &[0xb7; 24]].concat();
    let cheap: [(&str, &[u8]); 13] = [
        ("stack", &hex!("809050")),
        ("jumps", &hex!("58600601" "5600" "5b")),
        ("addition and bits", &hex!("80800180181950")),
        ("shifts", &hex!("5f1960471b60091d50")),
        ("MUL", &hex!("5f19800250")),
        ("DIV", &[&divisor[..], &hex!("5f190450")].concat()),
        ("MULMOD", &[&divisor[..], &hex!("5f19800950")].concat()),
        ("EXP", &hex!("5f19800a50")),
        ("memory", &hex!("805f525f5150")),
        ("MCOPY of 1 kB", &hex!("6104005f6104005e")),
        ("environment", &hex!("335042504750" "600143034050")),
        ("transient slots", &hex!("80805d805c50" "600101")),
        ("calls of a contract", &[&hex!("5f5f5f5f73")[..], callee.as_slice(), &hex!("5afa50")].concat()),
    ];
    let dear: [(&str, &[u8]); 2] =
        [("missing accounts", &hex!("8062010000013150" "600101")), ("CREATE", &hex!("5f5f5ff050"))];
    let cheap = cheap.map(|(name, body)| (name, body.repeat(COPIES)));
    let bodies = cheap.into_iter().chain(dear.map(|(name, body)| (name, body.to_vec())));
    (0x80..).zip(bodies).map(|(byte, (name, body))| Workload::counting(name, byte, &body)).collect()
}

pub fn print(options: &Options, genesis: &Genesis) {
    let mut workloads = opcode_loops(genesis.tokens[0]);
    workloads.extend(Workload::all());
    let mut file = genesis.file();
    workloads.iter().for_each(|workload| workload.deploy(&mut file, SLOTS));
    let (mut calls, mut blocks) = (Table::default(), Table::default());
    for system in (0..options.rounds).flat_map(|_| &options.systems).filter(|system| system.nodes == 1) {
        let directory = place::directory();
        let site = Site { options, system, directory: directory.path() };
        site.init(&file, BLOCKS_OF_100_MS);
        let network = site.start("");
        let mut slowest = Nanos::default();
        for (nonce, workload) in (0..).zip(&workloads) {
            let Nanos { call, block } = measure(&network, genesis, workload, nonce);
            let row = format!("{} ({:x})", workload.name, workload.address[0]);
            calls.add(&row, &system.name, call);
            blocks.add(&row, &system.name, block);
            slowest = Nanos { call: slowest.call.max(call), block: slowest.block.max(block) };
        }
        calls.add("the slowest", &system.name, slowest.call);
        blocks.add("the slowest", &system.name, slowest.block);
    }
    calls.with_ratios(&options.comparisons()).print("CPU time per gas in `eth_call`, ns");
    blocks.with_ratios(&options.comparisons()).print("CPU time per gas in a block, ns");
}

/// CPU time per gas.
#[derive(Default)]
struct Nanos {
    call: f64,
    block: f64,
}

fn measure(network: &Network, genesis: &Genesis, workload: &Workload, nonce: u64) -> Nanos {
    let (key, sender) = &genesis.senders[0];
    let mut client = network.client(0);
    let input = workload.input(0);
    let call =
        json!([{ "from": sender, "to": workload.address, "gas": quantity(GAS), "data": input }, "latest"]);
    let call_nanos = nanos_of(network, || {
        let reply = client.post(&rpc::request(1, "eth_call", &call)).expect("the node replies");
        // The loops over precompiles end only with their gas.
        assert!(reply.contains("\"result\"") || reply.contains("out of gas"), "{}: {reply}", workload.name);
    });
    let raw = key.raw(TxEip1559 { nonce, ..txs::call(workload.address, GAS, input) });
    let mut receipt = Value::Null;
    let block_nanos = nanos_of(network, || {
        let hash = client.call("eth_sendRawTransaction", &json!([raw]));
        until("a receipt", || {
            sleep(POLL);
            receipt = client.call("eth_getTransactionReceipt", &json!([hash]));
            !receipt.is_null()
        });
    });
    let gas = rpc::number(&receipt["gasUsed"]).expect("a receipt has its gas");
    assert!(gas > GAS * 3 / 4, "{} has used only {gas} gas", workload.name);
    Nanos { call: call_nanos / gas as f64, block: block_nanos / gas as f64 }
}

fn nanos_of(network: &Network, work: impl FnOnce()) -> f64 {
    let before = network.threads();
    work();
    network.threads_since(&before)[0].total() * 1e3
}
