//! Tests what a wallet's user sees through the devnet's one URL: links, a failure's reason, tokens, and a phone.

use alloy_consensus::TxLegacy;
use alloy_primitives::{Address, B256, TxKind, U256, keccak256};
use baton_evm_engine::dev::blocks::creation;
use baton_evm_engine::dev::{FIRST_KEY, Key};
use serde_json::{Value, json};
use sim::process::Browser;

use super::{Net, browser, field, picture, until};

/// The token's name and symbol.
const NAME: &str = "<img>\u{202e}USD";
const NAME_SHOWN: &str = "<img>\u{fffd}USD";
const REASON: &str = "<script>alert(1)</script> too little output";

/// Returns the code of a token with six decimals, whose `transfer` only logs. Its function `0xdeadbeef` reverts with
/// its arguments, and all others return the name.
fn token() -> Vec<u8> {
    let name = hex::encode(B256::right_padding_from(NAME.as_bytes()));
    let topic = hex::encode(keccak256("Transfer(address,address,uint256)"));
    let parts = [
        "600035 60e01c 80 63313ce567 14 604d57 80 63a9059cbb 14 605857 80 63deadbeef 14 608a57",
        &format!("7f{name} 600052 60206000f3"),
        "5b 6006 600052 60206000f3",
        &format!("5b 602435 600052 600435 33 7f{topic} 60206000a3 00"),
        "5b 60043603 80 6004600037 6000fd",
    ];
    hex::decode(parts.concat().replace(' ', "")).expect("the code is hexadecimal")
}

fn word(number: usize) -> [u8; 32] {
    U256::from(number).to_be_bytes()
}

/// A devnet on which a token was created and sent, and on which a call to it reverted.
struct Chain {
    net: Net,
    url: String,
    recipient: Address,
    /// The receipts of the transfer and of the reverted call.
    sent: Value,
    failed: Value,
}

impl Chain {
    async fn start() -> Self {
        let net = Net::start("evm", 1).await;
        let (url, recipient) = (net.one_url.clone(), Key::of(7).address());
        let key = Key::new(FIRST_KEY).expect("a constant is a key");
        let contract = TxKind::Call(key.address().create(0));
        let to = recipient.into_word();
        let transfer = [&[0xa9, 0x05, 0x9c, 0xbb][..], to.as_slice(), &word(1_500_000)];
        let error = [&[0xde, 0xad, 0xbe, 0xef, 0x08, 0xc3, 0x79, 0xa0][..], &word(32), &word(REASON.len())];
        let mut error = [&error.concat(), REASON.as_bytes()].concat();
        error.resize(8 + 4 * 32, 0);
        let calls = [
            (TxKind::Create, creation(&token())),
            (contract, transfer.concat().into()),
            (contract, error.into()),
        ];
        let mut receipts = vec![];
        for ((to, input), nonce) in calls.into_iter().zip(0..) {
            let (gas_price, gas_limit) = (10_000_000_000, 1_000_000);
            let tx = TxLegacy {
                chain_id: Some(31_337),
                nonce,
                gas_price,
                gas_limit,
                to,
                input,
                value: U256::ZERO,
            };
            let params = json!([key.raw(tx), "0xea60"]);
            let request = json!({ "jsonrpc": "2.0", "id": 1, "method": "eth_sendRawTransactionSync", "params": params });
            let answer =
                sim::process::http_client().post(&url).json(&request).send().await.expect("it answers");
            let answer: Value = answer.json().await.expect("JSON");
            assert!(answer["result"].is_object(), "{answer}");
            receipts.push(answer["result"].clone());
        }
        Self { net, url, recipient, sent: receipts[1].clone(), failed: receipts[2].clone() }
    }

    async fn sheet(&self, path: &str) -> Value {
        let answer =
            sim::process::http_get(format!("{}/explorer/{path}", self.url)).await.expect("it answers");
        answer.json().await.unwrap_or_default()
    }
}

fn text<'a>(receipt: &'a Value, name: &str) -> &'a str {
    receipt[name].as_str().expect("a receipt has this field")
}

/// Waits until an element contains a text.
pub(super) async fn shows(browser: &mut Browser, id: &str, text: &str) {
    until(browser, text, &format!("document.getElementById('{id}')?.innerText.includes({})", json!(text)))
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn direct_links_show_results_reasons_and_tokens() {
    let chain = Chain::start().await;
    let failed = chain.sheet(&format!("tx/{}", text(&chain.failed, "transactionHash"))).await;
    assert_eq!(failed["fields"][0], json!(["Result", { "text": "reverted", "state": "failed" }]));
    assert_eq!(failed["fields"][1], json!(["Reason", { "text": REASON, "state": "failed" }]));
    assert_eq!(field(&failed, "Nonce")["text"], "2");
    assert_eq!(field(&failed, "Gas price")["text"], "10 gwei");

    let hash = text(&chain.sent, "transactionHash");
    let sent = chain.sheet(&format!("tx/0x{}", hash[2..].to_uppercase())).await;
    assert_eq!(field(&sent, "Ethereum hash")["text"], hash);
    let amount = format!("1.5 {NAME_SHOWN}");
    assert_eq!(sent["tables"][0]["rows"][0][3]["text"], amount);
    assert_eq!(sent["tables"][1]["title"], "Log 0: Transfer");

    let block = chain.sheet(&format!("block/{}", text(&chain.failed, "blockHash"))).await;
    let block = chain.sheet(block["go"].as_str().expect("the block's height")).await;
    assert_eq!(block["fields"][0][1]["text"], chain.failed["blockHash"]);
    assert_eq!(block["tables"][0]["rows"][0][5]["text"], "reverted: call 0xdeadbeef");

    // One request searches for a limited time, so follow the pages until the transfer appears.
    let mut account = chain.sheet(&format!("address/{}", chain.recipient)).await;
    while let (Value::Null, Some(older)) =
        (&account["tables"][1], account["tables"][0]["more"]["link"].as_str())
    {
        account = chain.sheet(older).await;
    }
    assert_eq!(account["tables"][1]["rows"][0][5]["text"], amount, "{account}");
    let contract = chain.sheet(&format!("token/{}", text(&chain.sent, "to"))).await;
    assert_eq!(field(&contract, "Name")["text"], NAME_SHOWN);
    assert_eq!(chain.sheet("address/0x12").await, Value::Null, "a malformed address has no sheet");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn wallets_links_open_on_a_phone() {
    let Some(program) = browser("wallets_links_open_on_a_phone") else { return };
    let chain = Chain::start().await;
    let mut browser = Browser::start(&program).await;
    browser.size(360, 740).await;
    let height = u64::from_str_radix(&text(&chain.failed, "blockNumber")[2..], 16).expect("a number");
    for (link, id, shown) in [
        (format!("tx/{}", text(&chain.failed, "transactionHash")), "sheet-result", REASON.to_owned()),
        (format!("tx/{}", text(&chain.sent, "transactionHash")), "sheet-tables", format!("1.5 {NAME_SHOWN}")),
        (format!("address/{}", chain.recipient), "sheet-fields", chain.recipient.to_string()),
        (format!("block/{height}"), "sheet-tables", "reverted".to_owned()),
    ] {
        browser.open(&format!("{}/{link}", chain.url)).await;
        shows(&mut browser, id, &shown).await;
        let fits = "[document.documentElement, ...document.querySelectorAll('#sheet .scroll')]
            .every((box) => box.scrollWidth <= Math.min(box.clientWidth, 360))";
        assert_eq!(browser.evaluate(fits).await, true, "{link}");
        assert_eq!(browser.evaluate("document.querySelectorAll('img, #sheet script').length").await, 0);
    }
    picture(&mut browser, "phone").await;

    browser.evaluate("window.ethereum = { request: async (request) => { window.asked = request; } }").await;
    browser.evaluate("document.getElementById('to-wallet').click()").await;
    shows(&mut browser, "wallet-buttons", "Add to").await;
    browser.evaluate("document.querySelector('#wallet-buttons button').click()").await;
    let asked = browser.evaluate("asked").await;
    assert_eq!(asked["method"], "wallet_addEthereumChain");
    let network = &asked["params"][0];
    assert_eq!(
        (&network["chainId"], &network["nativeCurrency"]["symbol"]),
        (&json!("0x7a69"), &json!("ETH"))
    );
    assert_eq!([&network["rpcUrls"], &network["blockExplorerUrls"]], [&json!([chain.url]); 2]);

    // With production paused, the chart can only show blocks from before the page was loaded.
    assert_eq!(chain.net.command("node1", "pause").await.0, Some(0));
    browser.open(&chain.url).await;
    let bars = "[...document.querySelectorAll('#minute rect')].some((bar) => bar.getAttribute('height') > 0)";
    until(&mut browser, "the chart shows the past", bars).await;
    let events = "distinct([
        { event: 'command', command: 'pause', outcome: 'done', time: 6 },
        { event: 'leadership', term: 1, leader: 'a', cause: 'start', time: 5 },
        { event: 'command', command: 'pause', outcome: 'done', time: 4 },
        { event: 'members', version: 2, joint: false, voters: ['a'], learners: [], time: 3 },
        { event: 'members', version: 1, joint: true, voters: ['a'], learners: [], time: 2 },
        { event: 'leadership', term: 1, leader: 'a', cause: 'lost', time: 1 },
    ]).map((entry) => [entry.time, entry.times])";
    assert_eq!(browser.evaluate(events).await, json!([[6, 2], [3, 1], [1, 1]]));
    assert_eq!(browser.problems, [""; 0]);
    browser.close().await;
}
