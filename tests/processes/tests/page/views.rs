//! Tests the explorer's views on a phone, through a devnet's one URL, while the chain changes.

use alloy_consensus::TxLegacy;
use alloy_primitives::{Bytes, TxKind, U256, keccak256};
use baton_evm_engine::dev::blocks::creation;
use baton_evm_engine::dev::{FIRST_KEY, Key};
use serde_json::{Value, json};
use sim::process::Browser;

use super::wallets::shows;
use super::{Net, browser, picture, until};

/// A wallet that applies the rules of EIP-3085. The page's own origin stands in for the RPC URL.
const STRICT_WALLET: &str = r"window.ethereum = { request: async ({ method, params }) => {
    const require = (holds, message) => { if (!holds) throw { code: -32602, message }; };
    const [{ chainId, chainName, nativeCurrency: coin, rpcUrls, blockExplorerUrls, ...others }] = params;
    require(method === 'wallet_addEthereumChain' && params.length === 1 && !Object.keys(others).length, 'request');
    require(/^0x[1-9a-f][0-9a-f]*$/.test(chainId) && typeof chainName === 'string', 'chain');
    require(coin.name && coin.symbol && Number.isInteger(coin.decimals) && coin.decimals >= 0, 'coin');
    for (const urls of [rpcUrls, blockExplorerUrls].filter((urls) => urls !== undefined)) {
        require(urls.length > 0 && urls.every((url) => new URL(url).protocol === 'https:'), 'URL');
    }
    const body = JSON.stringify({ jsonrpc: '2.0', id: 1, method: 'eth_chainId' });
    const reply = await fetch('/', { method: 'POST', headers: { 'content-type': 'application/json' }, body });
    require(rpcUrls && (await reply.json()).result === chainId, 'chain id');
    return null;
} }; 0";

fn signed(nonce: u64, to: TxKind, ether: u64, input: Bytes) -> Bytes {
    let value = U256::from(ether) * U256::from(10_u64.pow(18));
    let (gas_price, gas_limit) = (10_000_000_000, 200_000);
    let tx = TxLegacy { chain_id: Some(31_337), nonce, gas_price, gas_limit, to, value, input };
    Key::new(FIRST_KEY).expect("a constant is a key").raw(tx)
}

async fn send(net: &Net, raw: &Bytes) {
    let request = json!({ "jsonrpc": "2.0", "id": 1, "method": "eth_sendRawTransaction", "params": [raw] });
    let reply =
        sim::process::http_client().post(&net.one_url).json(&request).send().await.expect("it answers");
    let reply: Value = reply.json().await.expect("JSON");
    assert!(reply["result"].is_string(), "{reply}");
}

async fn search(browser: &mut Browser, text: &str) {
    browser.evaluate(&format!("$('query').value = {}; $('search').requestSubmit()", json!(text))).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_view_follows_the_chain_on_a_phone() {
    let Some(program) = browser("every_view_follows_the_chain_on_a_phone") else { return };
    let net = Net::start("evm", 1).await;
    let mut browser = Browser::start(&program).await;
    browser.size(390, 844).await;
    let sender = Key::new(FIRST_KEY).expect("a constant is a key").address();
    let contract = sender.create(0);

    // The contract always reverts. Its deployment waits during a pause.
    assert_eq!(net.command("node1", "pause").await.0, Some(0));
    browser.open(&format!("{}/address/{sender}", net.one_url)).await;
    shows(&mut browser, "state", "Paused").await;
    send(&net, &signed(0, TxKind::Create, 0, creation(&[0x60, 0, 0x60, 0, 0xfd]))).await;
    shows(&mut browser, "sheet-tables", "Waiting transactions").await;
    shows(&mut browser, "sheet-fields", "10000 ether").await;
    assert_eq!(net.command("node1", "resume").await.0, Some(0));
    shows(&mut browser, "sheet-fields", "9999.99").await;
    shows(&mut browser, "sheet-fields", "none on this node").await;

    let payment = signed(1, contract.into(), 5, Bytes::new());
    search(&mut browser, &keccak256(&payment).to_string()).await;
    shows(&mut browser, "sheet-title", "Search").await;
    // Without the next refresh, only the second search can find it.
    browser.evaluate("clearTimeout(again)").await;
    send(&net, &payment).await;
    search(&mut browser, &keccak256(&payment).to_string()).await;
    shows(&mut browser, "sheet-fields", "not paid: 5 ether").await;
    picture(&mut browser, "phone-reverted").await;

    search(&mut browser, &contract.to_string()).await;
    shows(&mut browser, "sheet-tables", "new contract").await;
    shows(&mut browser, "sheet-tables", "not paid: 5 ether").await;
    let is_indexed =
        r"/^Transactions in blocks 1 to \d+$/.test($('sheet-tables').querySelector('h3').textContent)";
    until(&mut browser, "one page from the index by address", is_indexed).await;

    // A sheet that the node no longer confirms is dimmed, although the status arrives.
    browser
        .evaluate(
            "window.realFetch = fetch; window.fetch = (url, options) =>
        (url.startsWith('/explorer') ? Promise.reject() : realFetch(url, options)); 0",
        )
        .await;
    until(&mut browser, "a dimmed sheet", "getComputedStyle($('sheet')).opacity < 1 && !isOld()").await;
    browser.evaluate("window.fetch = realFetch; location.hash = ''").await;

    shows(&mut browser, "latest-txs", "not paid: 5 ether").await;
    let is_visible = "[...$('latest-txs').querySelectorAll('.failed')]
        .filter((cell) => cell.offsetWidth > 0 && cell.getBoundingClientRect().right <= 390).length";
    assert_eq!(browser.evaluate(is_visible).await, 2, "the amount and the failure");
    browser.evaluate("$('transactions').scrollIntoView()").await;
    picture(&mut browser, "phone-latest").await;

    going_back_keeps_the_position(&mut browser).await;
    a_strict_wallet_adds_the_chain(&mut browser).await;
    browser.close().await;
}

async fn going_back_keeps_the_position(browser: &mut Browser) {
    browser.evaluate("location.hash = '#/blocks'").await;
    until(browser, "a long list", "$('sheet-tables').querySelectorAll('tbody tr').length >= 30").await;
    let link = "$('sheet-tables').querySelectorAll('td a')[20]";
    let place = format!("{link}?.textContent + ' at ' + Math.round({link}?.getBoundingClientRect().top)");
    let leave = format!("{link}.scrollIntoView(); window.before = {place}; {link}.click()");
    browser.evaluate(&leave).await;
    shows(browser, "sheet-title", "Block ").await;
    browser.evaluate("history.back()").await;
    until(browser, "the same row at the same place", &format!("scrollY > 0 && {place} === before")).await;
}

async fn a_strict_wallet_adds_the_chain(browser: &mut Browser) {
    browser.evaluate(STRICT_WALLET).await;
    browser.evaluate("$('to-wallet').click()").await;
    shows(browser, "wallet-buttons", "Add to").await;
    let click = "$('wallet-buttons').firstChild.click()";
    browser.evaluate(click).await;
    shows(browser, "wallet-result", "HTTPS, which the operator sets in eth.public_url").await;
    // The page itself still has plain HTTP.
    browser.evaluate(&format!("known.status.wallet.url = 'https://rpc.invalid'; {click}")).await;
    shows(browser, "wallet-result", "The network is in your wallet").await;
}
