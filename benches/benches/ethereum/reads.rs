//! Times reads of the same long chain in Baton and geth, and compares the answers.
//!
//! Each round restarts the node, so a first query finds the node's caches cold and the page cache warm.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use alloy_primitives::keccak256;
use serde_json::{Value, json};

use crate::genesis::{Genesis, calldata, word};
use crate::long_chain::{self, RARE_RECIPIENT};
use crate::numbers::quantile;
use crate::options::Options;
use crate::rpc::{self, Rpc, quantity};
use crate::site::Site;
use crate::stores;
use crate::table::Table;
use crate::txs::AMOUNT;

/// A query is repeated until it reaches one of these limits.
const MAX_REPETITIONS: usize = 200;
const REPETITION_TIME: Duration = Duration::from_secs(1);

/// Returns the method, the description and the parameters of each query.
fn queries(genesis: &Genesis, blocks: u64) -> [(&'static str, &'static str, Value); 7] {
    let [frequent, rare] = genesis.tokens;
    let call = |to, input| json!([{ "to": to, "data": input }, "latest"]);
    let balance = calldata("balanceOf(address)", &[genesis.senders[0].1.into_word()]);
    let quote = calldata(
        "getAmountsOut(uint256,address[])",
        &[word(AMOUNT), word(2 * 32), word(2), frequent.into_word(), rare.into_word()],
    );
    let logs =
        |key: &str, value: Value| json!([{ "fromBlock": "0x1", "toBlock": quantity(blocks), key: value }]);
    let transfer = keccak256("Transfer(address,address,uint256)");
    let full_block = long_chain::full_blocks(blocks).next().expect("the chain has a block");
    [
        ("eth_call", "token balance", call(frequent, balance)),
        ("eth_call", "swap quote", call(genesis.router, quote)),
        ("eth_getBlockReceipts", "old block", json!([quantity(full_block)])),
        ("eth_getLogs", "rare address", logs("address", json!(rare))),
        ("eth_getLogs", "rare topic", logs("topics", json!([transfer, null, RARE_RECIPIENT.into_word()]))),
        ("eth_getLogs", "frequent address", logs("address", json!(frequent))),
        ("eth_getLogs", "frequent topic", logs("topics", json!([transfer]))),
    ]
}

pub fn print(options: &Options, genesis: &Genesis) {
    let chains = long_chain::prepare(options, genesis);
    let copies: Vec<_> =
        chains.iter().map(|(system, store)| (system, stores::temporary_copy(store))).collect();
    let (mut table, mut answers) = (Table::default(), BTreeMap::new());
    for (system, copy) in (0..options.rounds).flat_map(|_| &copies) {
        let network = Site { options, system, directory: copy.path() }.start_for_reads();
        network.await_executed(options.blocks);
        network.await_quiet();
        let mut rpc = network.client(0);
        let mut compare = |name, answer: Value| {
            let expected = answers.entry(name).or_insert_with(|| answer.clone());
            assert!(
                answer == *expected,
                "{}, {name}: {:.2000} differs from {:.2000}",
                system.name,
                answer.to_string(),
                expected.to_string()
            );
        };
        compare("last block", rpc.block_hash(options.blocks));
        for (method, name, params) in queries(genesis, options.blocks) {
            let request = rpc::request(1, method, &params);
            let (first, reply) = timed(&mut rpc, &request);
            if reply.contains("\"error\"") {
                println!("{}, {method}, {name}: failed after {first:.0} ms: {}\n", system.name, reply.trim());
                continue;
            }
            let answer = rpc::result(&reply);
            assert!(answer != json!([]) && !answer.is_null(), "{name}: the answer is empty");
            let count = answer.as_array().map(|results| format!(" ({} results)", results.len()));
            let row = format!("`{method}`, {name}{}", count.unwrap_or_default());
            compare(name, answer);
            table.add(&format!("{row}: first"), &system.name, first);
            table.add(&format!("{row}: repeated"), &system.name, repeated(&mut rpc, &request, &reply));
        }
        network.stop();
    }
    table.print(&format!("Reads of a chain of {} blocks, in ms", options.blocks));
}

fn timed(rpc: &mut Rpc, request: &str) -> (f64, String) {
    let since = Instant::now();
    let reply = rpc.post(request).expect("the node replies");
    (since.elapsed().as_secs_f64() * 1e3, reply)
}

/// Returns the median time of a repeated query, in ms.
fn repeated(rpc: &mut Rpc, request: &str, expected: &str) -> f64 {
    let (since, mut times) = (Instant::now(), vec![]);
    while times.len() < MAX_REPETITIONS && since.elapsed() < REPETITION_TIME {
        let (millis, reply) = timed(rpc, request);
        assert!(reply == expected, "a repeated query has another answer: {reply:.300}");
        times.push(millis);
    }
    quantile(times.into_iter(), 0.5)
}
