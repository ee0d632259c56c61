//! Tests that an owner changes a running chain's parameters, and that its fees cover the cost of DA.

use std::cell::{Cell, RefCell};
use std::io::Write;

use alloy_consensus::TxEip1559;
use alloy_eips::eip2930::AccessListItem;
use alloy_primitives::{Address, B256, Bytes, TxKind, U256, keccak256};
use baton_evm_engine::dev::{FIRST_KEY, Key};
use baton_messages::types::Tx;
use serde_json::{Value, json};
use sim::process::{CALM_FLAGS, Eth, Follower, Members, Wish, free_ports, quantity};

const CHAIN_ID: u64 = 4_747;
const RECIPIENT: Address = Address::repeat_byte(0xfe);

/// The minimum base fee before and after the change, in wei.
const FEES: [u128; 2] = [350_000_000, 450_000_000];

/// The exchange rate: one TIA costs one coin of 18 decimals.
const WEI_PER_UTIA: u128 = 1_000_000_000_000;

/// Returns the cost of a transaction's bytes on Celestia, in wei. A share of 512 bytes holds 482 bytes of a blob, and
/// each of its bytes costs 8 gas of 0.004 utia.
fn da_cost(raw: &Bytes) -> u128 {
    Tx(raw.0.clone()).encoded_len() as u128 * 512 * 8 * (WEI_PER_UTIA * 4 / 1_000) / 482
}

/// A mined transaction.
#[derive(Debug)]
struct Paid {
    block: u64,
    gas: u64,
    fee: u128,
    da_cost: u128,
}

/// Sends a transaction with the estimated gas, as a wallet does, and waits for its receipt.
async fn send(members: &Members, node: &Eth, key: &Key, nonce: u64, input: Bytes) -> Paid {
    let to = Address::repeat_byte(0xde);
    let request = json!([{ "from": key.address(), "to": to, "value": "0x1", "data": input }]);
    let gas_limit = quantity(&eventually(members, || node.ask("eth_estimateGas", request.clone())).await);
    let raw = key.raw(TxEip1559 {
        chain_id: CHAIN_ID,
        nonce,
        gas_limit,
        max_fee_per_gas: 2 * FEES[1],
        max_priority_fee_per_gas: 1,
        to: TxKind::Call(to),
        value: U256::ONE,
        input,
        ..TxEip1559::default()
    });
    let receipt = eventually(members, || async {
        // A repetition is refused, and makes up for an attempt that fell into an election.
        let _ = node.ask("eth_sendRawTransaction", json!([raw])).await;
        node.ask("eth_getTransactionReceipt", json!([keccak256(&raw)])).await
    });
    let receipt = receipt.await;
    let gas: u64 = quantity(&receipt["gasUsed"]);
    let fee = u128::from(gas) * quantity::<u128>(&receipt["effectiveGasPrice"]);
    Paid { block: quantity(&receipt["blockNumber"]), gas, fee, da_cost: da_cost(&raw) }
}

/// Repeats a request until it has a result other than null.
async fn eventually<E, F: Future<Output = Result<Value, E>>>(
    members: &Members,
    request: impl Fn() -> F,
) -> Value {
    let result = RefCell::new(Value::Null);
    let has_result = || async {
        result.replace(request().await.unwrap_or_default());
        !result.borrow().is_null()
    };
    members.until("a result", has_result).await;
    result.take()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_owner_changes_fees_under_load_and_they_cover_da() {
    let (admin, users) = (Key::new(FIRST_KEY).expect("a constant is a key"), [0, 1, 2].map(Key::of));
    let mut wish =
        Wish::of(3, &[&CALM_FLAGS[..], &["--node.block_time=100ms", "--engine.kind=evm"]].concat());
    wish.genesis_flags = vec![
        format!("--eth-chain-id={CHAIN_ID}"),
        format!("--parameter-admin={}", admin.address()),
        format!("--fee-recipient={RECIPIENT}"),
        "--fund-dev-accounts".to_owned(),
        "--gas-per-byte=100".to_owned(),
        "--min-base-fee=0.35gwei".to_owned(),
        "--initial-base-fee=0.35gwei".to_owned(),
    ];
    wish.genesis_flags.extend(users.iter().chain([&admin]).map(|key| format!("--fund={}=10", key.address())));
    let (mut members, eth) = (Members::new(wish).await, [(); 4].map(|()| Eth::new(free_ports(1))));
    let address = |number: usize| format!("--eth.address={}", eth[number].server());
    (0..3).for_each(|number| members.set_flags(number, &[&address(number)]));
    members.start_all().await;
    members.reach_everywhere(1).await;
    let (peer, forward) =
        (members.peer_address(members.leader().await).await, format!("http://{}", eth[0].server()));
    let place = [("--p2p.peers", &*peer), ("--eth.forward", &forward)];
    let mut full =
        Follower::of(&members.home(0).genesis(), &place, &["--engine.kind=evm", &address(3)]).await;
    full.start();
    full.execute(1).await;

    // Three streams run until the change is made: transfers, random calldata and zeros.
    let (members, sent, is_changed) = (&members, Cell::new(0), Cell::new(false));
    let stream = async |number: usize, input: fn(u64) -> Vec<u8>| {
        let mut paid = vec![];
        for nonce in 0.. {
            let is_last = is_changed.get();
            paid.push(send(members, &eth[number], &users[number], nonce, input(nonce).into()).await);
            sent.set(sent.get() | 1 << number);
            if is_last {
                break;
            }
        }
        paid
    };
    let owner = async {
        members.until("a mined transaction of each stream", || async { sent.get() == 0b111 }).await;
        let mut key = tempfile::NamedTempFile::new().expect("a temporary file");
        write!(key, "{FIRST_KEY}\r\n").expect("a key is written");
        let (key, url) = (key.path().display().to_string(), format!("--rpc-url=http://{}", eth[3].server()));
        let set =
            ["chain", "set", "--gas-limit=120000000", "--min-base-fee=0.45gwei", "--key-file", &key, &url];
        let (code, output) = members.command(0, &set).await;
        assert_eq!(code, Some(0), "{output}");
        assert!(output.contains("minimum base fee  0.45 gwei"), "{output}");
        is_changed.set(true);
    };
    let random = |nonce: u64| -> Vec<u8> {
        (0..256_u64).flat_map(|word| keccak256((nonce << 8 | word).to_be_bytes()).0).collect()
    };
    let (transfers, random, zeros, ()) =
        tokio::join!(stream(0, |_| vec![]), stream(1, random), stream(2, |_| vec![0; 8_192]), owner);

    let all = || [&transfers, &random, &zeros].into_iter().flatten();
    all().for_each(|paid| assert!(paid.fee > paid.da_cost, "{paid:?}"));
    for paid in &transfers {
        assert!(paid.gas == 21_000 && paid.fee <= 3 * paid.da_cost, "{paid:?}");
    }
    for (name, stream) in [("transfers", &transfers), ("random", &random), ("zeros", &zeros)] {
        let [first, last] = [&stream[0], &stream[stream.len() - 1]];
        assert_eq!([first, last].map(|paid| paid.fee / u128::from(paid.gas) - 1), FEES, "{name}");
        let ratios = [first, last].map(|paid| paid.fee as f64 / paid.da_cost as f64);
        println!("{name}: {} transactions, fee / DA cost {ratios:.2?}", stream.len());
    }

    // Every node has the same chain without a restart, and the recipient has all that was paid.
    let height = all().map(|paid| paid.block).max().expect("every stream has sent");
    let at = format!("{height:#x}");
    let mut blocks = vec![];
    for node in &eth {
        blocks.push(eventually(members, || node.ask("eth_getBlockByNumber", json!([at, false]))).await);
    }
    assert!(blocks.iter().all(|block| *block == blocks[0]), "{blocks:?}");
    assert_eq!(
        (quantity::<u64>(&blocks[0]["gasLimit"]), &blocks[0]["miner"]),
        (120_000_000, &json!(RECIPIENT))
    );
    let balance = async |account| quantity::<u128>(&eth[3].get("eth_getBalance", json!([account, at])).await);
    let by_admin = 10_u128.pow(19) - balance(admin.address()).await;
    assert_eq!(balance(RECIPIENT).await, by_admin + all().map(|paid| paid.fee).sum::<u128>());
    full.terminate().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_recommended_fee_covers_da_with_ethereums_gas() {
    const FEE: u128 = 4_500_000_000;
    let (key, eth) = (Key::of(0), Eth::new(free_ports(1)));
    let mut wish =
        Wish::of(1, &[&CALM_FLAGS[..], &["--node.block_time=100ms", "--engine.kind=evm"]].concat());
    wish.genesis_flags = vec![
        format!("--eth-chain-id={CHAIN_ID}"),
        format!("--fund={}=10", key.address()),
        format!("--fee-recipient={RECIPIENT}"),
    ];
    let mut members = Members::new(wish).await;
    members.set_flags(0, &[&format!("--eth.address={}", eth.server())]);
    members.start_all().await;
    members.reach_everywhere(2).await;
    // In the last one, an access list fills the gas between the calldata's standard cost and its floor.
    let shapes = [(0, 0, 0), (b'a', 388, 0), (b'a', 10_000, 0), (0, 100_000, 0), (0, 100_000, 314)];
    for (nonce, (byte, size, keys)) in (0..).zip(shapes) {
        let gas_limit = 21_000 + size as u64 * if byte == 0 { 10 } else { 40 };
        let accessed = AccessListItem { address: RECIPIENT, storage_keys: vec![B256::ZERO; keys] };
        let raw = key.raw(TxEip1559 {
            chain_id: CHAIN_ID,
            nonce,
            gas_limit,
            max_fee_per_gas: FEE + 1,
            max_priority_fee_per_gas: 1,
            to: TxKind::Call(RECIPIENT),
            input: vec![byte; size].into(),
            access_list: Vec::from_iter((keys > 0).then_some(accessed)).into(),
            ..TxEip1559::default()
        });
        let receipt = eth.get("eth_sendRawTransactionSync", json!([raw])).await;
        let [gas, price] = ["gasUsed", "effectiveGasPrice"].map(|name| quantity::<u128>(&receipt[name]));
        assert!(gas == u128::from(gas_limit) && gas * price > da_cost(&raw), "{receipt}");
    }

    // A wallet's "send all" leaves nothing.
    let balance =
        async || quantity::<u128>(&eth.get("eth_getBalance", json!([key.address(), "latest"])).await);
    let all = U256::from(balance().await - 21_000 * FEE);
    eth.get("eth_sendRawTransactionSync", json!([key.transfer(CHAIN_ID, 5, RECIPIENT, all, FEE)])).await;
    assert_eq!(balance().await, 0);
}
