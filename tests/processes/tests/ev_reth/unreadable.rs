//! After a restart, ev-reth 0.5.2 cannot read a block that has a transaction of EIP-7702.

use alloy_consensus::Transaction;
use alloy_primitives::{Address, U256};
use baton_actors::execution::engine::Execution;
use baton_evm_engine::dev::Key;
use baton_evm_engine::dev::blocks::{Blocks, CHAIN_ID, funds};
use baton_evm_engine::remote;
use baton_evm_engine::rules::genesis;
use baton_evm_engine::rules::senders::Senders;
use baton_messages::engine::FilterTxs;
use baton_messages::types::Tx;
use baton_storage::memory::Disk;

use crate::engine_api::{Client, block, config, engine, init};

const EIP7702: u8 = 4;

/// Replaces a generated transaction of EIP-7702 with a transfer that uses its nonce.
pub fn make_readable(tx: &mut Tx) {
    if tx.0[0] == EIP7702 {
        let sent = Senders::default().read(&tx.0).expect("it is signed");
        let key =
            (0..256).map(Key::of).find(|key| key.address() == sent.signer()).expect("a generated sender");
        tx.0 = key.transfer(CHAIN_ID, sent.nonce(), Address::ZERO, U256::ONE, sent.max_fee_per_gas()).0;
    }
}

/// A node continues on top of such a block, and a new node adopts it.
pub(super) async fn check(client: &Client) {
    let (home, disk) = (tempfile::tempdir().expect("a temporary directory"), Disk::new());
    let mut process = client.started(home.path(), &genesis::new(CHAIN_ID, &funds())).await;
    let first = process.hash(0).await.expect("block 0");
    let proxy = match client {
        Client::Geth(_) => Some(sim::process::EvReth::before(&process).await),
        Client::EvReth(_) => None,
    };
    let mut node = engine(config(&process, proxy.as_ref(), &first), &disk);
    node.init_chain(init()).await.expect("the same chain");
    let mut chain = vec![];
    for (number, txs) in (1..).zip(Blocks::default().filter(|txs| !txs.is_empty())) {
        let txs: Vec<Tx> = txs.into_iter().map(|tx| Tx(tx.0)).collect();
        let block = block(number, &txs);
        chain.push((block.clone(), node.execute_block(block).await.expect("it is valid")));
        if txs.iter().any(|tx| tx.0[0] == EIP7702) {
            break;
        }
    }
    match &proxy {
        Some(proxy) => proxy.restart_at(chain.len() as u64),
        None => {
            process.terminate().await;
            process.start().await;
        }
    }

    let follows = remote::Config { follows: true, ..config(&process, proxy.as_ref(), &first) };
    let mut follower = engine(follows, &Disk::new());
    follower.init_chain(init()).await.expect("the same chain");
    for (known, executed) in &chain {
        let other = block(known.height().0, &known.txs()[1..]);
        follower.execute_block(other).await.expect_err("the client's block has one more transaction");
        assert_eq!(follower.execute_block(known.clone()).await.as_ref(), Ok(executed));
    }
    node.filter_txs(FilterTxs { txs: vec![], max_bytes: 1 << 20, forced: 0 }).await.expect("it can lead");
    node.execute_block(block(chain.len() as u64 + 1, &[])).await.expect("the chain continues");
}
