//! Tests an account's sheet on a node with the index by address.

use alloy_consensus::TxEip1559;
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
    genesis["config"]["evolve"] =
        json!({ "mintAdmin": key.address(), "strictPrecompiles": false, "batchTransactions": true });
    let file = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(&file, genesis.to_string()).expect("it is written");
    let (path, address) =
        (format!("--eth.genesis={}", file.path().display()), format!("--eth.address={}", eth.server()));
    let flags = [
        "--engine.kind=evm",
        "--node.block_time=100ms",
        "--eth.address_index=calls",
        "--eth.min_tip=1",
        &path,
        &address,
    ];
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
        let answer =
            sim::process::http_get(format!("{}/explorer/{path}", site.rpc_url())).await.expect("it answers");
        let table = answer.json::<Value>().await.expect("JSON")["tables"][0].take();
        amounts.extend(table["rows"].as_array().expect("rows").iter().map(|row| row[4]["text"].clone()));
        next = table["more"]["link"].as_str().map(str::to_owned);
    }
    assert_eq!(amounts, ["1 ether"; 31]);
    node.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transfer_that_is_forced_twice_shows_as_paid_once() {
    let (key, eth) = (Key::of(0), Eth::new(free_ports(1)));
    let (fund, address) = (format!("--fund={}=9", key.address()), format!("--eth.address={}", eth.server()));
    let flags = [
        "--engine.kind=evm",
        "--node.block_time=100ms",
        "--da.block_time=100ms",
        "--da.forced_inclusion_namespace=forced",
        &address,
    ];
    let site = Site::made_with(&flags, &[&fund, "--eth-chain-id=7", "--forced-inclusion-epoch=2"]).await;
    let node = site.started().await;
    let tx =
        TxEip1559 { chain_id: 7, max_fee_per_gas: 10_000_000_000, gas_limit: 21_000, ..TxEip1559::default() };
    let raw = key.raw(TxEip1559 { to: Address::ZERO.into(), value: U256::ONE, ..tx });
    let text = hex::encode_prefixed(&raw);
    assert_eq!(site.command("force", &[&text, &text]).await, Some(0), "{}", site.tail());

    let receipt =
        async || eth.get("eth_getTransactionReceipt", json!([alloy_primitives::keccak256(&raw)])).await;
    site.until("the receipt", || async { receipt().await.is_object() }).await;
    let number: U256 = serde_json::from_value(receipt().await["blockNumber"].take()).expect("a number");
    let sheet = sim::process::http_get(format!("{}/explorer/block/{number}", site.rpc_url()))
        .await
        .expect("it answers");
    let sheet = sheet.text().await.expect("JSON");
    assert_eq!(["transfer", "skipped"].map(|word| sheet.matches(word).count()), [1, 1], "{sheet}");
    node.terminate().await;
}
