//! Tests an account's sheet on a node with the index by address.

use alloy_primitives::{Address, U256, hex};
use baton_evm_engine::dev::Key;
use baton_evm_engine::execution::machine::mint;
use baton_evm_engine::rules::ev_tx::{Call, EvTx, SignedEvTx};
use serde_json::{Value, json};
use sim::process::{Eth, EthCluster, Site, free_ports};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_account_lists_mints_and_its_share_of_a_batch() {
    let (key, shop, eth) = (Key::of(0), Address::repeat_byte(0x55), Eth::new(free_ports(1)));
    let mut genesis = EthCluster::genesis([key.address()]);
    genesis["config"]["evolve"] = json!({ "mintAdmin": key.address() });
    let file = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(&file, genesis.to_string()).expect("it is written");
    let (path, address) =
        (format!("--eth.genesis={}", file.path().display()), format!("--eth.address={}", eth.server()));
    let flags =
        ["--engine.kind=evm", "--node.block_time=100ms", "--eth.address_index=calls", &path, &address];
    let site = Site::new(&flags).await;
    let node = site.started().await;

    let coin = U256::from(10_u64.pow(18));
    let pay =
        |to: Address, coins: u64| Call { to: to.into(), value: coin * U256::from(coins), input: [].into() };
    let input = [&hex!("40c10f19")[..], &shop.into_word()[..], &coin.to_be_bytes::<32>()[..]].concat().into();
    let minted = Call { input, ..pay(mint::ADDRESS, 0) };
    for nonce in 0..=30 {
        let (method, calls) = match nonce {
            30 => ("eth_sendRawTransactionSync", vec![pay(shop, 1), pay(key.address(), 50)]),
            _ => ("eth_sendRawTransaction", vec![minted.clone()]),
        };
        let tx = EvTx {
            chain_id: EthCluster::CHAIN_ID,
            nonce,
            max_priority_fee_per_gas: 1_000_000,
            max_fee_per_gas: 10_000_000_000,
            gas_limit: 100_000,
            calls,
            access_list: Default::default(),
        };
        let tx = SignedEvTx { signature: key.sign_hash(tx.signature_hash()), sponsor_signature: None, tx };
        eth.get(method, json!([tx.encoded()])).await;
    }
    let is_indexed = || async {
        eth.ask("baton_getAddressIndex", json!([])).await.is_ok_and(|index| index["firstBlock"] == "0x1")
    };
    site.until("the index", is_indexed).await;

    let (mut next, mut amounts) = (Some(format!("address/{shop}")), vec![]);
    while let Some(path) = next {
        let answer = reqwest::get(format!("{}/explorer/{path}", site.rpc_url())).await.expect("it answers");
        let table = answer.json::<Value>().await.expect("JSON")["tables"][0].take();
        amounts.extend(table["rows"].as_array().expect("rows").iter().map(|row| row[4]["text"].clone()));
        next = table["more"]["link"].as_str().map(str::to_owned);
    }
    assert_eq!(amounts, ["1 ether"; 31]);
    node.terminate().await;
}
